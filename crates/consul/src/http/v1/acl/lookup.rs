//! What the handlers of writes look up in the newest state, before and after their entry.

use crate::acl::{AccessLevel, AclResource, Authorizer};
use crate::error::Error;
use crate::http::ServerCall;
use crate::http::server::reply::HttpError;
use crate::state::{AclTables, State};
use crate::store::ReadOptions;

/// Prepares a write of an administrator. A refusal can reveal what was found, so the same state must authorize the caller (A1).
pub(super) async fn resolve<T>(call: &ServerCall, read: impl Fn(&AclTables) -> T) -> Result<T, HttpError> {
    let authorized = |state: &State, authorizer: &Authorizer| {
        authorizer.demand(AclResource::Acl, "", AccessLevel::Write)?;
        Ok::<_, HttpError>(read(state.acl()))
    };
    let response = call.store.read_once(&call.caller, &ReadOptions::default(), authorized).await?;
    Ok(response.value.ok_or_else(empty_read)?)
}

/// Looks at the newest tokens, policies and roles, without a check of permissions.
pub(super) async fn stored<T>(call: &ServerCall, read: impl Fn(&AclTables) -> T) -> Result<T, Error> {
    let response = call.store.unchecked().read_once(&ReadOptions::default(), |state| read(state.acl())).await?;
    response.value.ok_or_else(empty_read)
}

/// Shows what a change has stored. The change is done, so an error must not say that nothing was done (R3).
pub(super) async fn made<T>(call: &ServerCall, read: impl Fn(&AclTables) -> Option<T>) -> Result<T, HttpError> {
    let response = match stored(call, read).await {
        Ok(response) => response,
        Err(reason) => return Err(Error::Unknown(format!("It was changed, but cannot be shown: {reason}")).into()),
    };
    response.ok_or_else(|| {
        HttpError::internal("It was written, but cannot be read back: somebody may have deleted it since")
    })
}

fn empty_read() -> Error {
    Error::Bug("a read of the access rules returned nothing".into())
}
