//! Why a stream ends.

use http::{HeaderMap, StatusCode};

use crate::error::Error;
use crate::serve::grpc::{self, GrpcCode};
use crate::store::AccessError;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct StreamStatus {
    pub code: GrpcCode,
    pub message: String,
}

impl StreamStatus {
    pub fn new(code: GrpcCode, message: impl Into<String>) -> StreamStatus {
        StreamStatus { code, message: message.into() }
    }

    /// Whether another stream of this client would get no updates either.
    pub fn is_refusal(&self) -> bool {
        use GrpcCode::{FailedPrecondition, NotFound, PermissionDenied, Unauthenticated};
        matches!(self.code, Unauthenticated | PermissionDenied | NotFound | FailedPrecondition)
    }

    pub fn trailers(&self) -> HeaderMap {
        grpc::trailers(Some((self.code, &self.message)))
    }

    /// For the audit log.
    pub fn http(&self) -> StatusCode {
        if self.is_refusal() { StatusCode::FORBIDDEN } else { StatusCode::SERVICE_UNAVAILABLE }
    }
}

impl From<Error> for StreamStatus {
    fn from(error: Error) -> StreamStatus {
        let code = match error {
            Error::Request(_) => GrpcCode::InvalidArgument,
            Error::TooLarge(_) | Error::Busy(_) => GrpcCode::ResourceExhausted,
            _ => GrpcCode::Unavailable,
        };
        StreamStatus::new(code, error.to_string())
    }
}

impl From<AccessError> for StreamStatus {
    fn from(error: AccessError) -> StreamStatus {
        let code = match &error {
            AccessError::Denied(_) => GrpcCode::PermissionDenied,
            AccessError::UnknownToken(_) => GrpcCode::Unauthenticated,
            AccessError::Failed(_) => GrpcCode::Unavailable,
        };
        StreamStatus::new(code, error.to_string())
    }
}
