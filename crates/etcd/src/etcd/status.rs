//! The errors of etcd's API. Clients compare the whole text of those that etcd has, so these have no hints.

use std::borrow::Cow;

use http::StatusCode;

use crate::acl::PermissionDenied;
use crate::error::Error;
use crate::limits;
pub(super) use crate::serve::grpc::GrpcCode;
use crate::state::etcd::{EtcdRefusal, InvalidTxn};
use crate::state::{refusal, users};
use crate::store::etcd::EtcdError;
use crate::store::{AccessError, WriteError};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct GrpcStatus {
    pub code: GrpcCode,
    pub message: Cow<'static, str>,
    /// The missing permission, for the operator.
    pub denied: Option<Box<PermissionDenied>>,
}

macro_rules! known {
    ($($name:ident $code:ident $text:literal,)*) => {
        $(pub(super) const $name: GrpcStatus = GrpcStatus::fixed(GrpcCode::$code, concat!("etcdserver: ", $text));)*
    };
}

known! {
    EMPTY_KEY InvalidArgument "key is not provided",
    KEY_NOT_FOUND InvalidArgument "key not found",
    VALUE_PROVIDED InvalidArgument "value is provided",
    LEASE_PROVIDED InvalidArgument "lease is provided",
    TOO_LARGE InvalidArgument "request is too large",
    TOO_MANY_OPERATIONS InvalidArgument "too many operations in txn request",
    DUPLICATE_KEY InvalidArgument "duplicate key given in txn request",
    INVALID_SORT InvalidArgument "invalid sort option",
    NO_TOKEN InvalidArgument "user name is empty",
    WRONG_PASSWORD InvalidArgument "authentication failed, invalid user ID or password",
    EMPTY_ROLE InvalidArgument "role name is empty",
    NO_PERMISSION InvalidArgument "permission not given",
    INVALID_AUTH_MANAGEMENT InvalidArgument "invalid auth management",
    LEASE_NOT_FOUND NotFound "requested lease not found",
    PERMISSION_DENIED PermissionDenied "permission denied",
    NO_SPACE ResourceExhausted "mvcc: database space exceeded",
    TOO_MANY_REQUESTS ResourceExhausted "too many requests",
    LEASE_EXISTS FailedPrecondition "lease already exists",
    NO_AUTHENTICATION FailedPrecondition "authentication is not enabled",
    USER_EXISTS FailedPrecondition "user name already exists",
    USER_NOT_FOUND FailedPrecondition "user name not found",
    ROLE_EXISTS FailedPrecondition "role name already exists",
    ROLE_NOT_FOUND FailedPrecondition "role name not found",
    ROLE_NOT_GRANTED FailedPrecondition "role is not granted to the user",
    PERMISSION_NOT_GRANTED FailedPrecondition "permission is not granted to the role",
    NO_ROOT_USER FailedPrecondition "root user does not exist",
    NO_ROOT_ROLE FailedPrecondition "root user does not have root role",
    BAD_TRANSFEREE FailedPrecondition "bad leader transferee",
    COMPACTED OutOfRange "mvcc: required revision has been compacted",
    FUTURE_REVISION OutOfRange "mvcc: required revision is a future revision",
    TTL_TOO_LARGE OutOfRange "too large lease TTL",
    NO_LEADER Unavailable "no leader",
    TIMED_OUT Unavailable "request timed out",
    STOPPED Unavailable "server stopped",
    INVALID_TOKEN Unauthenticated "invalid auth token",
}

// These have no prefix in etcd.
pub(super) const DEADLINE_EXCEEDED: GrpcStatus =
    GrpcStatus::fixed(GrpcCode::DeadlineExceeded, "context deadline exceeded");
pub(super) const SESSION_EXPIRED: GrpcStatus = GrpcStatus::fixed(GrpcCode::Unknown, "mutex: session is expired");
pub(super) const NOT_ELECTED: GrpcStatus = GrpcStatus::fixed(GrpcCode::Unknown, "election: not leader");
pub(super) const NOBODY_ELECTED: GrpcStatus = GrpcStatus::fixed(GrpcCode::Unknown, "election: no leader");
pub(super) const NO_LEADER_KEY: GrpcStatus = GrpcStatus::fixed(GrpcCode::Unknown, "\"leader\" field must be provided");

/// etcd has no such error.
pub(super) const LOCK_DELAYED: GrpcStatus = GrpcStatus::fixed(
    GrpcCode::Unavailable,
    "the lock is delayed after a restore or a recovery: wait, or stop its old holder and run \
     quorate operator cluster set -lock-delay=0s",
);
/// Not [`NO_LEADER`], after which etcd's client ends a watch instead of resuming it at another server.
pub(super) const LAGGING: GrpcStatus =
    GrpcStatus::fixed(GrpcCode::Unavailable, "this server lags behind its cluster: ask another");
/// Clients resume the watches of a stream that is unavailable, and log in first. They resume no watch that is canceled.
pub(super) const LOGIN_ENDED: GrpcStatus = GrpcStatus::fixed(
    GrpcCode::Unavailable,
    "the login of this stream has ended: log in again, and resume its watches",
);

impl GrpcStatus {
    pub const fn fixed(code: GrpcCode, message: &'static str) -> GrpcStatus {
        GrpcStatus { code, message: Cow::Borrowed(message), denied: None }
    }

    pub fn new(code: GrpcCode, message: impl Into<Cow<'static, str>>) -> GrpcStatus {
        GrpcStatus { code, message: message.into(), denied: None }
    }

    /// Whether a new login can cure it.
    pub fn lacks_login(&self) -> bool {
        *self == INVALID_TOKEN || self.message == NO_TOKEN.message
    }

    /// The status of the gateway.
    pub fn http(&self) -> StatusCode {
        match self.code {
            GrpcCode::InvalidArgument | GrpcCode::FailedPrecondition | GrpcCode::OutOfRange => StatusCode::BAD_REQUEST,
            GrpcCode::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
            GrpcCode::NotFound => StatusCode::NOT_FOUND,
            GrpcCode::PermissionDenied => StatusCode::FORBIDDEN,
            GrpcCode::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
            GrpcCode::Unimplemented => StatusCode::NOT_IMPLEMENTED,
            GrpcCode::Unknown | GrpcCode::Internal => StatusCode::INTERNAL_SERVER_ERROR,
            GrpcCode::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            GrpcCode::Unauthenticated => StatusCode::UNAUTHORIZED,
        }
    }
}

/// Clients try another server after `Unavailable`. The text is not that of `NO_LEADER`, which would end their watches.
impl From<crate::budget::admission::MemoryNearlyFull> for GrpcStatus {
    fn from(full: crate::budget::admission::MemoryNearlyFull) -> GrpcStatus {
        GrpcStatus::new(GrpcCode::Unavailable, full.to_string())
    }
}

impl From<Error> for GrpcStatus {
    fn from(error: Error) -> GrpcStatus {
        // The client gets etcd's words, so only the log has the cause.
        tracing::debug!(%error, "a call of etcd's API has failed");
        match error {
            Error::Retry(_) => NO_LEADER,
            Error::Unknown(_) => TIMED_OUT,
            Error::Busy(_) => TOO_MANY_REQUESTS,
            Error::TooLarge(_) => TOO_LARGE,
            Error::Operator(reason) => GrpcStatus::new(GrpcCode::Unavailable, reason),
            Error::Request(reason) => GrpcStatus::new(GrpcCode::FailedPrecondition, reason),
            Error::Bug(reason) => GrpcStatus::new(GrpcCode::Internal, reason),
        }
    }
}

impl From<AccessError> for GrpcStatus {
    fn from(error: AccessError) -> GrpcStatus {
        match error {
            AccessError::Denied(denied) => {
                let status = if denied.is_anonymous() { NO_TOKEN } else { PERMISSION_DENIED };
                GrpcStatus { denied: Some(denied.into()), ..status }
            }
            AccessError::UnknownToken(_) => INVALID_TOKEN,
            AccessError::Failed(error) => error.into(),
        }
    }
}

impl From<WriteError<EtcdError>> for GrpcStatus {
    fn from(error: WriteError<EtcdError>) -> GrpcStatus {
        let WriteError::Refused(refusal) = error else { return error.untyped().into() };
        tracing::debug!(%refusal, "a call of etcd's API is refused");
        match refusal {
            // Clients recognize this error by its exact text, so it cannot name the prefix or the token.
            refusal::Refusal::QuotaExceeded { .. }
            | refusal::Refusal::PrefixQuotaExceeded { .. }
            | refusal::Refusal::TokenShareExceeded { .. } => NO_SPACE,
            refusal::Refusal::InvalidUserChange { reason } => reason.into(),
            refusal::Refusal::PartlyApplied => TIMED_OUT,
            refusal::Refusal::EtcdClaimDelayed => LOCK_DELAYED,
            _ => GrpcStatus::new(GrpcCode::FailedPrecondition, refusal.to_string()),
        }
    }
}

impl From<EtcdError> for GrpcStatus {
    fn from(error: EtcdError) -> GrpcStatus {
        match error {
            EtcdError::Access(error) => error.into(),
            EtcdError::Refused(EtcdRefusal::KeyNotFound) => KEY_NOT_FOUND,
            EtcdError::Refused(EtcdRefusal::LeaseNotFound) => LEASE_NOT_FOUND,
            EtcdError::Refused(EtcdRefusal::LeaseExists) => LEASE_EXISTS,
            EtcdError::Refused(EtcdRefusal::Compacted) => COMPACTED,
            EtcdError::Refused(EtcdRefusal::FutureRevision) => FUTURE_REVISION,
            EtcdError::Invalid(InvalidTxn::EmptyKey) => EMPTY_KEY,
            EtcdError::Invalid(InvalidTxn::TooLarge) => TOO_LARGE,
            EtcdError::Invalid(InvalidTxn::TooManyOperations) => TOO_MANY_OPERATIONS,
            EtcdError::Invalid(InvalidTxn::DuplicateKey) => DUPLICATE_KEY,
            EtcdError::Invalid(InvalidTxn::KeyTooLong) => {
                GrpcStatus::new(GrpcCode::InvalidArgument, format!("a key has at most {} bytes", limits::MAX_ETCD_KEY))
            }
            EtcdError::Invalid(InvalidTxn::Malformed) => {
                GrpcStatus::new(GrpcCode::Internal, "the transaction is no tree")
            }
        }
    }
}

impl From<users::InvalidAuthChange> for GrpcStatus {
    fn from(reason: users::InvalidAuthChange) -> GrpcStatus {
        match reason {
            users::InvalidAuthChange::EmptyUserName => NO_TOKEN,
            users::InvalidAuthChange::UserExists => USER_EXISTS,
            users::InvalidAuthChange::UserNotFound => USER_NOT_FOUND,
            users::InvalidAuthChange::EmptyRoleName => EMPTY_ROLE,
            users::InvalidAuthChange::RoleExists => ROLE_EXISTS,
            users::InvalidAuthChange::RoleNotFound => ROLE_NOT_FOUND,
            users::InvalidAuthChange::RoleNotGranted => ROLE_NOT_GRANTED,
            users::InvalidAuthChange::PermissionNotGranted => PERMISSION_NOT_GRANTED,
            users::InvalidAuthChange::NoRootUser => NO_ROOT_USER,
            users::InvalidAuthChange::NoRootRole => NO_ROOT_ROLE,
            // etcd reports a success, and sets no password.
            users::InvalidAuthChange::PasswordBarred => GrpcStatus::new(
                GrpcCode::FailedPrecondition,
                "the user was added without a password, and cannot get one: delete the user, and add it again",
            ),
            _ => INVALID_AUTH_MANAGEMENT,
        }
    }
}
