//! What a restore of a folder must know beside its values: the keys that will expire, and the erasures.

use super::prefix;
use crate::acl::{AccessLevel, AclResource, Authorizer};
use crate::api::folder as api;
use crate::http::server::document::LazyJson;
use crate::http::server::reply;
use crate::http::server_call::{BodyReuse, seen};
use crate::http::{HandlerResult, ServerCall};
use crate::state::folder::ErasureRecords;
use crate::state::{Key, State};
use crate::store::ReadOptions;

/// `GET /v1/folder/removals/:prefix`
pub async fn get(call: ServerCall) -> HandlerResult {
    let folder = prefix(&call)?;
    let authorized_state = |state: &State, authorizer: &Authorizer| {
        call.context.access.authorize_listing(authorizer, folder.as_bytes())?;
        Ok(seen(state, authorizer))
    };
    // Never stale, because a server that lags could miss an erasure.
    let response = call.read_once(&ReadOptions::default(), authorized_state).await?;
    let select = move |state: &State, authorizer: &Authorizer| Ok(removals(state, authorizer, &folder));
    let headers = reply::indexed(&response);
    call.show((response, headers), true, BodyReuse::Never, select).await
}

fn removals(state: &State, authorizer: &Authorizer, folder: &Key) -> LazyJson {
    let expiring = state.expiring_keys(folder).filter(|key| authorizer.key(key.as_bytes())).cloned();
    let ErasureRecords { mut erasures, floor } = state.erasure_records(folder.as_bytes());
    // An erasure counts for the keys under it, so whoever may read one of them must learn of it.
    let permissions = authorizer.permissions();
    erasures.retain(|(prefix, _)| permissions.allows_some(AclResource::Key, prefix.as_bytes(), AccessLevel::Read));
    let erasures = LazyJson::list(erasures, |(prefix, revision)| {
        let mut erasure = api::Erasure::default();
        erasure.prefix = prefix.to_string();
        erasure.revision = *revision;
        erasure
    });
    let mut body = api::Removals::default();
    body.erasure_floor = floor;
    LazyJson::envelope(&body, [("Expiring", LazyJson::list(expiring, Key::to_string)), ("Erasures", erasures)])
}
