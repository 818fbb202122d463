//! Executes a prepared query in other datacenters, if its own has no instance.
//!
//! Queries are not replicated. So the call has the whole query, with the name of a template filled in.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Wan;
use super::instances::{self, find_instances};
use crate::acl::{AccessControl, Authorizer};
use crate::api::query::{Execution, Query};
use crate::codec::stored;
use crate::error::{Error, Result};
use crate::forward::RetryPolicy;
use crate::limits;
use crate::prepared_query::near::QuerySource;
use crate::rpc::call::TypedCall;
use crate::rpc::table::CallType;
use crate::secret::Secret;
use crate::state::State;
use crate::store::{AccessError, AuthorizedStore, Caller, ReadConsistency, ReadOptions, Store};

struct ExecuteQuery;

impl TypedCall for ExecuteQuery {
    const TYPE: CallType = CallType::ExecuteQuery;
    type Request = ExecuteQueryRequest;
    type Response = ExecuteQueryResponse;
}

#[derive(Serialize, Deserialize)]
struct ExecuteQueryRequest {
    /// As JSON.
    query: String,
    token: Secret,
    limit: u64,
    stale: bool,
    max_stale: Option<std::time::Duration>,
}

#[derive(Serialize, Deserialize)]
struct ExecuteQueryResponse {
    /// As JSON.
    nodes: Vec<u8>,
    filtered: bool,
}

stored!(ExecuteQueryRequest, "request to execute a prepared query", version 1);

stored!(ExecuteQueryResponse, "result of a prepared query", version 1);

/// In a secondary datacenter without a copy of the tokens: asks the primary one about the token of a query.
/// `find` returns that token.
///
/// # Errors
/// The primary datacenter does not respond.
pub async fn resolve_token(
    (store, access): (&Store, &AccessControl),
    find: &(dyn Fn(&State) -> Option<String> + Sync),
) -> Result<()> {
    let unresolved = |state: &State| {
        let secret = find(state).filter(|secret| !secret.is_empty() && access.needs_primary(state, secret))?;
        Some((access.resolver_for(state, &secret)?.clone(), secret))
    };
    match access.primary.as_ref().and_then(|_| store.read_local(unresolved)) {
        Some((resolver, secret)) => resolver.resolve(&secret).await,
        None => Ok(()),
    }
}

/// Asks the datacenters of a query until one has an instance. One that fails is passed over.
pub async fn fail_over(
    wan: &Wan,
    store: &AuthorizedStore,
    caller: &Caller,
    mut query: Query,
    limit: usize,
    options: &ReadOptions,
    result: &mut Execution,
) {
    // A local token must not leave this datacenter, so the anonymous token takes its place.
    let exported = |secret: &str| if wan.is_local_token(store.access(), secret) { "" } else { secret }.to_owned();
    query.token = exported(&query.token);
    let request = ExecuteQueryRequest {
        query: serde_json::to_string(&query).unwrap_or_default(),
        token: Secret(exported(caller.token())),
        limit: limit as u64,
        stale: options.consistency == ReadConsistency::Stale,
        max_stale: options.max_stale,
    };
    for (datacenter, link) in wan.failover(&query.service.failover) {
        result.failovers += 1;
        let pending = link.invoke::<ExecuteQuery>(&request, limits::WAN_FAILOVER, RetryPolicy::EachServerOnce);
        let response = match store.unchecked().world().timeout(limits::WAN_FAILOVER, pending).await {
            Some(Ok(response)) => response,
            failed => {
                let error = failed.and_then(Result::err).map_or("no answer in time".into(), |error| error.to_string());
                tracing::debug!(query = query.name, datacenter, error, "a prepared query passes over a datacenter");
                continue;
            }
        };
        if response.filtered {
            caller.filtered().set(true);
        }
        (result.nodes, result.datacenter) = (serde_json::from_slice(&response.nodes).unwrap_or_default(), datacenter);
        if !result.nodes.is_empty() {
            return;
        }
    }
}

/// Handles [`CallType::ExecuteQuery`].
pub async fn handle(store: &AuthorizedStore, request: &[u8]) -> Result<Bytes> {
    store.unchecked().require_data().await?;
    let ExecuteQueryRequest { query, token, limit, stale, max_stale } = ExecuteQuery::decode_request(request)?;
    let query: Query =
        serde_json::from_str(&query).map_err(|error| Error::Request(format!("invalid query: {error}")))?;
    let caller = Caller::client(token, None, "".into(), "".into());
    store.wait_for_token(&caller).await?;
    resolve_token((store.unchecked(), store.access()), &|_| Some(query.token.clone())).await?;
    let consistency = if stale { ReadConsistency::Stale } else { ReadConsistency::Default };
    // The client is not near any node here.
    let order = (QuerySource { agent: "", client: None }, store.unchecked().world().entropy.u64(), limit as usize);
    let find = |state: &State, authorizer: &Authorizer| {
        let rows = find_instances((state, store.access()), (&caller, authorizer), &query, order)?;
        // No larger response fits into a frame.
        Ok::<_, AccessError>(instances::encode(state.catalog(), &rows, limits::RPC_BODY)?)
    };
    let response =
        store.read_once(&caller, &ReadOptions { consistency, max_stale, ..ReadOptions::default() }, find).await;
    let response = response.map_err(|error| match error {
        AccessError::Failed(error) => error,
        refused => Error::Request(refused.to_string()),
    })?;
    let nodes = response.value.unwrap_or_default();
    ExecuteQuery::encode_response(&ExecuteQueryResponse { nodes, filtered: caller.filtered().get() })
}
