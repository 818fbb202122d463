//! Which requests about tokens, policies and roles a secondary datacenter leaves to the primary one.

use http::Method;
use serde_json::Value;
use uuid::Uuid;

use super::TOKEN;
use crate::http::extract;
use crate::http::middleware::datacenter::SecondaryDatacenterRequest;
use crate::http::routes::Owner;
use crate::http::server::reply::HttpError;
use crate::state::State;

/// A change of a policy or a role.
pub(in crate::http) fn always(request: &SecondaryDatacenterRequest<'_>) -> Result<Owner, HttpError> {
    decide(request, |_, _| Ok(true))
}

pub(in crate::http) fn token_change(request: &SecondaryDatacenterRequest<'_>) -> Result<Owner, HttpError> {
    decide(request, |state, is_hashed| match is_local(request, state)? {
        true if is_hashed && named(request)?.is_empty() => Err(HttpError::internal(
            "Local tokens are disabled: set acl.enable_token_replication on the servers of this datacenter",
        )),
        is_local => Ok(!is_local),
    })
}

/// A read of global tokens goes to the primary datacenter if the copy here has only digests, and so no secrets to show.
pub(in crate::http) fn token_read(request: &SecondaryDatacenterRequest<'_>) -> Result<Owner, HttpError> {
    decide(request, |state, is_hashed| Ok(is_hashed && !is_local(request, state)?))
}

/// The primary datacenter shows a token that it resolves for this one.
pub(in crate::http) fn own_token(request: &SecondaryDatacenterRequest<'_>) -> Result<Owner, HttpError> {
    let is_resolved = |state: &State| {
        state.replicas().acl().is_none() && request.context.access.resolver_for(state, &request.token()).is_some()
    };
    Ok(if request.store.read_local(is_resolved) { Owner::Primary { awaits_copy: false } } else { Owner::Local })
}

pub(in crate::http) fn logout(request: &SecondaryDatacenterRequest<'_>) -> Result<Owner, HttpError> {
    decide(request, |state, _| Ok(state.acl().by_secret(&request.token()).is_none_or(|(_, row)| !row.token.local)))
}

/// Decides which datacenter serves a request. `is_for_primary` gets the state, and whether this datacenter lacks the
/// secrets of global tokens, because it has only their digests or no copy yet.
fn decide(
    request: &SecondaryDatacenterRequest<'_>,
    is_for_primary: impl Fn(&State, bool) -> Result<bool, HttpError>,
) -> Result<Owner, HttpError> {
    let Some(primary) = &request.context.access.primary else { return Ok(Owner::Local) };
    let writes = request.incoming.route.method != Method::GET;
    let is_joined =
        request.context.node.wan.as_ref().is_some_and(|wan| wan.is_joining() || wan.known_link(primary).is_some());
    let leaves = request.store.read_local(|state| match state.replicas().acl() {
        Some(replica) => is_for_primary(state, replica.source.hashed),
        // A datacenter that was bootstrapped uses its own tokens until replication begins. But once it is joined,
        // writes go to the primary, because the first copy would undo them here.
        None if state.bootstrapped() > 0 && !(writes && is_joined) => Ok(false),
        None => is_for_primary(state, true),
    })?;
    Ok(if leaves { Owner::Primary { awaits_copy: writes } } else { Owner::Local })
}

/// What the path has after [`TOKEN`], as the handlers read it.
fn named(request: &SecondaryDatacenterRequest<'_>) -> Result<String, HttpError> {
    extract::rest(&request.incoming.head.uri, TOKEN)
}

/// Whether the token that a request names or creates belongs to this datacenter.
fn is_local(request: &SecondaryDatacenterRequest<'_>, state: &State) -> Result<bool, HttpError> {
    let name = named(request)?;
    Ok(match Uuid::try_parse(name.trim_end_matches("/clone")) {
        Ok(accessor) => state.acl().token(accessor).is_some_and(|row| row.token.local),
        Err(_) => name.is_empty() && request.field("Local") == Some(Value::Bool(true)),
    })
}
