//! `/v1/quota`, `/v1/quotas` and `/v1/usage`: the quotas of prefixes, and what each prefix stores.
//!
//! The store decides which prefixes a client sees (`PrefixViewer`).

use http::{HeaderMap, HeaderValue, Method};

use super::kv;
use crate::acl::Authorizer;
use crate::api::quota::{KeySpace, PrefixQuota, StorageUsage, UsedPrefix};
use crate::client::hidden::ANONYMOUS;
use crate::http::parameters::{FRESH, QueryParameterSpec, number, text};
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::document::LazyJson;
use crate::http::server::reply::{self, HttpError};
use crate::http::server_call::no_state;
use crate::http::{HandlerResult, HttpCall, ServerCall, extract};
use crate::limits::{DEFAULT_USAGE_PREFIXES, MAX_USAGE_PREFIXES};
use crate::state::prefix_quota::PrefixQuotaUsage;
use crate::state::{Command, Key, State};
use crate::store::authorized::{ChildUsage, PrefixViewer};

const TARGET: &[QueryParameterSpec] = &[
    text("space", "The key space: `consul`, `etcd` or `zookeeper`. Required."),
    text(
        "prefix",
        "The prefix of keys, or the root of a subtree of znodes. Required, and empty for the whole key space.",
    ),
];

const SELECTION: &[QueryParameterSpec] = &[
    text("space", "Only this key space: `consul`, `etcd` or `zookeeper`."),
    text("prefix", "Only what lies under this prefix of keys, or in this subtree of znodes."),
];

/// Each filters the prefixes of its key space.
const READERS: &[Permission] =
    &[Permission::Key(AccessLevel::Read), Permission::EtcdKey(AccessLevel::Read), Permission::Znode(AccessLevel::Read)];

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::PUT,
        path: "/v1/quota",
        docs: "Sets the quota of a prefix, which deletes nothing even if it is below the present use.",
        parameters: &[TARGET, &[number("bytes", "The quota in bytes, at least 1. Required.")]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Operator(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(set(call))),
    },
    HttpRoute {
        method: Method::DELETE,
        path: "/v1/quota",
        docs: "Deletes the quota of a prefix, and none of its keys.",
        parameters: &[TARGET],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Operator(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(delete(call))),
    },
    HttpRoute::summary(
        "/v1/quotas",
        "Lists the quotas, each with its use, of the prefixes under which the token may read all keys.",
        &[SELECTION, FRESH],
        READERS,
        |call, _| boxed(list(call)),
    ),
    HttpRoute::summary(
        "/v1/usage",
        "Lists the largest prefixes under a prefix whose keys the token may all read, and with `operator:read` also the \
         total of the cluster.",
        &[SELECTION, &[number("limit", "The largest number of prefixes, up to 1,000. The default is 20.")], FRESH],
        READERS,
        |call, _| boxed(usage(call)),
    ),
];

/// `PUT /v1/quota`
async fn set(call: ServerCall) -> HandlerResult {
    let (space, prefix) = target(&call)?;
    let bytes = match whole_number(&call, "bytes")? {
        None => return Err(HttpError::bad_request("Missing bytes: name the size of the quota, ?bytes=")),
        // For the cluster's quota, 0 means that there is none. Here it could also mean that nothing fits.
        Some(0) => {
            return Err(HttpError::bad_request("Invalid bytes 0: send DELETE for no quota, or 1 to stop all growth"));
        }
        bytes => bytes,
    };
    kv::done(call.write(Command::SetPrefixQuota { space, prefix, bytes }).await?)
}

/// `DELETE /v1/quota`
async fn delete(call: ServerCall) -> HandlerResult {
    let (space, prefix) = target(&call)?;
    kv::done(call.write(Command::SetPrefixQuota { space, prefix, bytes: None }).await?)
}

/// `GET /v1/quotas`
async fn list(call: ServerCall) -> HandlerResult {
    respond(&call, |viewer, spaces, under| LazyJson::list(viewer.quotas(spaces, under), quota_to_api)).await
}

/// `GET /v1/usage`
async fn usage(call: ServerCall) -> HandlerResult {
    let limit = whole_number(&call, "limit")?;
    let limit = limit.map_or(DEFAULT_USAGE_PREFIXES, |limit| limit.min(MAX_USAGE_PREFIXES as u64) as usize);
    respond(&call, move |viewer, spaces, under| {
        let mut usage = StorageUsage::default();
        if let Some((bytes, quota)) = viewer.cluster_total() {
            (usage.bytes, usage.limit) = (Some(bytes), quota);
        }
        LazyJson::envelope(&usage, [("Prefixes", LazyJson::list(viewer.largest(spaces, under, limit), child_to_api))])
    })
    .await
}

/// Responds with what `select` finds, on a background thread, in the key spaces and under the prefix of the request.
async fn respond(
    call: &ServerCall,
    select: impl FnOnce(&PrefixViewer, &[KeySpace], &[u8]) -> LazyJson + Send + 'static,
) -> HandlerResult {
    let under = extract::bounded(call.query.bytes("prefix").unwrap_or_default())?;
    let mut spaces = space(call)?.map_or(KeySpace::ALL.to_vec(), |space| vec![space]);
    // The path of a znode begins with a slash. Any other prefix selects none, so it hides none either.
    if under.as_bytes().first().is_some_and(|first| *first != b'/') {
        spaces.retain(|space| *space != KeySpace::ZooKeeper);
    }
    let view = |state: &State, _: &Authorizer| Ok(call.store.prefix_viewer(&call.caller, state)?);
    let response = call.read_once(&call.query.freshness()?, view).await?;
    let mut headers = reply::indexed(&response);
    let viewer = response.value.ok_or_else(no_state)?;

    let shows_all = spaces.iter().all(|space| viewer.shows_all(*space, under.as_bytes()));
    let document = call.offload().run(move || select(&viewer, &spaces, under.as_bytes())).await?;
    if !shows_all || call.caller.filtered().get() {
        warn_anonymous(call, &mut headers);
    }
    call.send(headers, document).await
}

/// The router warns a client without a token only if it may lack keys of Consul, and this list has two more key spaces.
fn warn_anonymous(call: &HttpCall, headers: &mut HeaderMap) {
    if call.caller.token().is_empty() && call.head.headers.contains_key(ANONYMOUS) {
        headers.insert(ANONYMOUS, HeaderValue::from_static("true"));
    }
}

/// The quota that a write names. Nothing has a default, so that a forgotten parameter cannot cap a whole key space.
fn target(call: &HttpCall) -> Result<(KeySpace, Key), HttpError> {
    let Some(space) = space(call)? else {
        return Err(HttpError::bad_request("Missing space: send ?space= with consul, etcd or zookeeper"));
    };
    let Some(prefix) = call.query.bytes("prefix") else {
        return Err(HttpError::bad_request(
            "Missing prefix: send ?prefix=, and leave it empty for the whole key space",
        ));
    };
    Ok((space, extract::bounded(prefix)?))
}

fn space(call: &HttpCall) -> Result<Option<KeySpace>, HttpError> {
    let space = call.query.text("space").map(|name| name.parse()).transpose();
    space.map_err(|reason| HttpError::bad_request(format!("Invalid space: {reason}")))
}

/// Only Consul's own endpoints respond with 500 to an invalid number.
fn whole_number(call: &HttpCall, name: &str) -> Result<Option<u64>, HttpError> {
    let Some(text) = call.query.text(name) else { return Ok(None) };
    let invalid =
        |_| HttpError::bad_request(format!("Invalid {name} {text:?}: expected a whole number without a unit"));
    text.parse().map(Some).map_err(invalid)
}

fn quota_to_api(PrefixQuotaUsage { space, prefix, limit, usage }: &PrefixQuotaUsage) -> PrefixQuota {
    let mut quota = PrefixQuota::default();
    (quota.space, quota.prefix) = (*space, prefix.to_string());
    (quota.limit, quota.bytes, quota.keys) = (*limit, usage.bytes, usage.keys);
    quota
}

fn child_to_api(ChildUsage { space, name, usage, limit }: &ChildUsage) -> UsedPrefix {
    let mut child = UsedPrefix::new(*space, name.as_bytes());
    (child.bytes, child.keys, child.limit) = (usage.bytes, usage.keys, *limit);
    child
}
