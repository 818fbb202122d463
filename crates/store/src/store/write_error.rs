//! The error of a write, which keeps the type of a refusal until a protocol chooses its status.

use super::AccessError;
use super::etcd::EtcdError;
use crate::error::Error;
use crate::state::refusal::Refusal;

/// Why a write has failed. `E` is the error that reads of the same store have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteError<E = AccessError> {
    /// The state has refused the command.
    Refused(Refusal),
    /// The client's permissions have changed since they were checked, at this revision or before. Nothing was done.
    PermissionsChanged(u64),
    /// The object has another [ETag](crate::state::etag) than the client has named. Nothing was done.
    Modified,
    Failed(E),
}

/// The sentence of [`WriteError::Modified`].
pub const MODIFIED: &str = "Nothing was written: somebody has changed this since you read it. Read it again";

impl<E: From<Error>> WriteError<E> {
    /// For a caller that does not decide by the refusal, which becomes [`Error::Request`].
    pub fn untyped(self) -> E {
        const PERMISSIONS_CHANGED: &str =
            "Nothing was done: the rights have changed since they were looked at; repeat the request";
        match self {
            WriteError::Refused(refusal) => Error::from(refusal).into(),
            WriteError::PermissionsChanged(_) => Error::Retry(PERMISSIONS_CHANGED.into()).into(),
            WriteError::Modified => Error::Request(MODIFIED.into()).into(),
            WriteError::Failed(error) => error,
        }
    }

    /// Converts the inner error into that of the store that wraps this one.
    pub(super) fn widen<F: From<E>>(self) -> WriteError<F> {
        match self {
            WriteError::Refused(refusal) => WriteError::Refused(refusal),
            WriteError::PermissionsChanged(revision) => WriteError::PermissionsChanged(revision),
            WriteError::Modified => WriteError::Modified,
            WriteError::Failed(error) => WriteError::Failed(error.into()),
        }
    }
}

impl From<Error> for WriteError<Error> {
    fn from(error: Error) -> Self {
        WriteError::Failed(error)
    }
}

impl<E: Into<AccessError>> From<E> for WriteError<AccessError> {
    fn from(error: E) -> Self {
        WriteError::Failed(error.into())
    }
}

impl<E: Into<EtcdError>> From<E> for WriteError<EtcdError> {
    fn from(error: E) -> Self {
        WriteError::Failed(error.into())
    }
}
