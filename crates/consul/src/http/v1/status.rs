//! `/v1/status`: the cluster, its leader and its voters, as this server sees them, and whether this agent is ready.

use http::{HeaderMap, Method, StatusCode};
use serde::de::IgnoredAny;

use crate::api::json;
use crate::error::Error;
use crate::http::routes::{Handler, HttpRoute, RequestBodyKind, ServedBy, boxed};
use crate::http::server::reply::{self, HttpError};
use crate::http::{HandlerResult, HttpCall, ServerCall};

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/status/leader",
        docs: "Shows the leader's address, or an empty string if there is none.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(leader(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/status/peers",
        docs: "Lists the addresses of the voting servers.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(peers(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/status/ready",
        docs: "Returns status 200 if this server votes and has caught up, or if this client agent can read from a server.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(ready(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/status/cluster-id",
        docs: "Shows the id of the cluster, which its backups also have.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(cluster_id(call))),
    },
];

/// `GET /v1/status/leader`
pub async fn leader(call: ServerCall) -> HandlerResult {
    let style = call.style();
    let store = call.store.unchecked();
    // A server without a majority is no leader.
    let leader = store.leader().filter(|_| store.metrics().raft.knows_leader).unwrap_or_default();
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&leader, style)))
}

/// `GET /v1/status/peers`
pub async fn peers(call: ServerCall) -> HandlerResult {
    let style = call.style();
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&call.store.unchecked().peers(), style)))
}

/// `GET /v1/status/cluster-id`
async fn cluster_id(call: ServerCall) -> HandlerResult {
    let id = call.store.unchecked().cluster_id();
    let id = id.ok_or_else(|| Error::Retry("this server belongs to no cluster yet".into()))?;
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&id, call.style())))
}

/// `GET /v1/status/ready`
async fn ready(call: HttpCall) -> HandlerResult {
    let obstacle = match call.context.backend.store() {
        Some(store) => store.require_ready().await.err().map(HttpError::from),
        None => {
            let read = call.subrequest::<IgnoredAny>(Method::GET, "/v1/catalog/service/consul?consistent", Vec::new());
            // A server that refuses the token has responded, too.
            read.await.err().filter(|failure| !failure.is_forbidden())
        }
    };
    match obstacle {
        Some(failure) => Err(failure.with_status(StatusCode::SERVICE_UNAVAILABLE)),
        None => Ok(reply::done(true)),
    }
}
