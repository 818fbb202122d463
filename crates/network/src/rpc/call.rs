//! Typed calls: binds a row of the [table](super::table) to its messages, and encodes and decodes them.

use std::time::Duration;

use bytes::Bytes;

use super::{CallType, RpcClient, RpcError};
use crate::codec::{self, Stored};
use crate::error::{Error, Result};

/// A row of the table with its messages. The module that owns the messages implements it.
pub trait TypedCall {
    const TYPE: CallType;
    type Request: Stored;
    type Response: Stored;

    /// # Errors
    /// [`Error::TooLarge`].
    fn encode_request(request: &Self::Request) -> Result<Bytes> {
        encode(request)
    }

    /// # Errors
    /// [`Error::Request`] if the bytes are no such request.
    fn decode_request(body: &[u8]) -> Result<Self::Request> {
        decode_request(body)
    }

    /// # Errors
    /// [`Error::TooLarge`].
    fn encode_response(response: &Self::Response) -> Result<Bytes> {
        encode(response)
    }

    /// # Errors
    /// [`Error::Unknown`] if the bytes are no such response, because the call was executed.
    fn decode_response(body: &[u8]) -> Result<Self::Response> {
        decode_response(body)
    }
}

pub(super) fn decode_request<T: Stored>(body: &[u8]) -> Result<T> {
    codec::decode(body).map_err(|error| Error::Request(format!("a node sent an invalid request: {error}")))
}

pub(super) fn decode_response<T: Stored>(body: &[u8]) -> Result<T> {
    codec::decode(body).map_err(|error| Error::Unknown(format!("a server sent an invalid response: {error}")))
}

pub(super) fn encode(message: &impl Stored) -> Result<Bytes> {
    codec::encode(message).map(Bytes::from).map_err(|error| Error::TooLarge(error.to_string()))
}

/// Why a typed call has no response.
#[derive(Debug)]
pub enum CallError {
    /// The request cannot be encoded, so nothing was done.
    Encode(Error),
    Rpc(RpcError),
    /// The call was executed, but its response cannot be decoded.
    Decode(Error),
}

impl From<CallError> for Error {
    fn from(error: CallError) -> Error {
        match error {
            CallError::Encode(error) | CallError::Decode(error) => error,
            CallError::Rpc(error) => error.into(),
        }
    }
}

impl RpcClient {
    /// [`RpcClient::call`] with the messages of a row.
    pub async fn request<C: TypedCall>(
        &self,
        request: &C::Request,
        deadline: Duration,
    ) -> Result<C::Response, CallError> {
        let body = C::encode_request(request).map_err(CallError::Encode)?;
        let response = self.call(C::TYPE.number(), body, deadline).await.map_err(CallError::Rpc)?;
        C::decode_response(&response).map_err(CallError::Decode)
    }
}
