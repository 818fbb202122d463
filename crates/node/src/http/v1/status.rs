//! `/v1/status`: the leader and the voters, as this server sees them.

use http::{HeaderMap, Method};

use crate::api::json;
use crate::http::routes::{By, Content, Handler, Route, boxed};
use crate::http::server::reply;
use crate::http::{Outcome, ServerCall};

pub static ROUTES: &[Route] = &[
    Route {
        method: Method::GET,
        path: "/v1/status/leader",
        docs: "Shows the leader's address, or an empty string if there is none.",
        parameters: &[],
        body: Content::Nothing,
        needs: &[],
        by: By::Server,
        handler: Handler::Server(|call, _| boxed(leader(call))),
    },
    Route {
        method: Method::GET,
        path: "/v1/status/peers",
        docs: "Lists the addresses of the voting servers.",
        parameters: &[],
        body: Content::Nothing,
        needs: &[],
        by: By::Server,
        handler: Handler::Server(|call, _| boxed(peers(call))),
    },
];

/// `GET /v1/status/leader`
pub async fn leader(call: ServerCall) -> Outcome {
    let style = call.style();
    let store = call.store.unchecked();
    // A server without a majority is no leader.
    let leader = store.leader().filter(|_| store.figures().raft.knows_leader).unwrap_or_default();
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&leader, style)))
}

/// `GET /v1/status/peers`
pub async fn peers(call: ServerCall) -> Outcome {
    let style = call.style();
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&call.store.unchecked().peers(), style)))
}
