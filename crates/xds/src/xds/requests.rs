//! Reads the requests of a stream, and refuses those beyond the limits.

use axum::body::Body;
use bytes::{Buf, Bytes};
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use http_body_util::BodyExt;
use prost::Message;

use super::messages::DiscoveryRequest;
use crate::budget::{BudgetAccount, BudgetResource};
use crate::error::{Error, Result};
use crate::limits::{KIB, XDS_NAME_BYTES, XDS_NAMES, XDS_REQUEST};
use crate::serve::grpc::{MessagePrefix, PREFIX};

/// It ends when the client closes its side.
pub(super) type RequestStream = BoxStream<'static, Result<Box<DiscoveryRequest>>>;

pub(super) fn read(body: Body, account: BudgetAccount) -> RequestStream {
    let reader = RequestReader { body, account, unread: Bytes::new() };
    stream::unfold(reader, |mut reader| async move { Some((reader.next().await.transpose()?, reader)) }).fuse().boxed()
}

struct RequestReader {
    body: Body,
    account: BudgetAccount,
    /// The rest of the last frame.
    unread: Bytes,
}

impl RequestReader {
    async fn next(&mut self) -> Result<Option<Box<DiscoveryRequest>>> {
        let Some(prefix) = self.take(PREFIX).await.and_then(|bytes| MessagePrefix::read(&bytes)) else {
            return Ok(None);
        };
        if prefix.is_compressed {
            return Err(Error::Request("the request is compressed: turn compression off for xDS".into()));
        }
        if prefix.length > XDS_REQUEST {
            let (length, max) = (prefix.length, XDS_REQUEST / KIB);
            return Err(Error::TooLarge(format!("the request has {length} bytes, and the limit is {max} KiB")));
        }
        let _permit = self.account.acquire_queued(BudgetResource::Requests, prefix.length).await?;
        let bytes = self.take(prefix.length).await;
        decode(&bytes.ok_or_else(|| Error::Request("the stream has ended within a request".into()))?).map(Some)
    }

    /// `None` if the body ends before so many bytes.
    async fn take(&mut self, length: usize) -> Option<Vec<u8>> {
        let mut taken = Vec::with_capacity(length);
        while taken.len() < length {
            if self.unread.is_empty() {
                self.unread = self.body.frame().await?.ok()?.into_data().ok()?;
            }
            let part = self.unread.len().min(length - taken.len());
            taken.extend_from_slice(&self.unread[..part]);
            self.unread.advance(part);
        }
        if self.unread.is_empty() {
            // An idle stream must not keep the buffer of its connection.
            self.unread = Bytes::new();
        }
        Some(taken)
    }
}

fn decode(bytes: &[u8]) -> Result<Box<DiscoveryRequest>> {
    let request = DiscoveryRequest::decode(bytes);
    let request = request.map_err(|error| Error::Request(format!("the message is no DiscoveryRequest: {error}")))?;
    if request.resource_names.len() > XDS_NAMES {
        return Err(Error::TooLarge(format!("a stream may name at most {XDS_NAMES} resources of one type")));
    }
    let mut names = request.resource_names.iter().chain(request.node.as_ref().map(|node| &node.id));
    if names.any(|name| name.len() > XDS_NAME_BYTES) {
        return Err(Error::TooLarge(format!("a name or the id of a node may have at most {XDS_NAME_BYTES} bytes")));
    }
    Ok(request.into())
}

#[cfg(test)]
mod tests;
