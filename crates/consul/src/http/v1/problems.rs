//! `/v1/agent/problems` and `/v1/operator/problems`: what is wrong with this node, or with all members.

mod names;

use http::{HeaderMap, Method};

use crate::api::json;
use crate::api::problem::Diagnosis;
use crate::gossip::diagnosis::local_details;
use crate::gossip::local_diagnosis;
use crate::http::parameters::{QueryParameterSpec, flag};
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::reply;
use crate::http::{HandlerResult, HttpCall};

pub(super) const STALE: &[QueryParameterSpec] = &[flag(
    "stale",
    "Lets a server check the token against its own data, even if it has had no leader since it started.",
)];

const DETAILS: &[QueryParameterSpec] =
    &[flag("details", "Adds the certificates and the scheduled backups of each node, and a rotation under way.")];

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/agent/problems",
        docs: "Lists the persistent problems and unsafe settings of this node, each with its cause and remedy.",
        parameters: &[STALE, DETAILS],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Agent(AccessLevel::Read)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(of_node(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/operator/problems",
        docs: "Collects the persistent problems and unsafe settings of all members, even without a leader.",
        parameters: &[STALE, DETAILS, &[flag("servers", "Leaves out the other client agents.")]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Operator(AccessLevel::Read)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(of_members(call))),
    },
];

/// `GET /v1/agent/problems`
async fn of_node(call: HttpCall) -> HandlerResult {
    let name = &call.context.identity.name;
    let mut diagnosis = local_diagnosis(&call.context.world, name);
    let source = call.context.node.details.as_deref().filter(|_| call.query.has("details"));
    diagnosis.details.extend(source.map(|source| local_details(source, name)));
    respond(&call, diagnosis).await
}

/// `GET /v1/operator/problems`
async fn of_members(call: HttpCall) -> HandlerResult {
    let only_servers = call.query.has("servers");
    match &call.context.node.gossip {
        Some(gossip) if call.query.has("details") => {
            respond(&call, gossip.diagnose_in_detail(only_servers).await).await
        }
        Some(gossip) => respond(&call, gossip.diagnose(only_servers).await).await,
        None => of_node(call).await,
    }
}

/// Every problem passes here on its way to a client.
async fn respond(call: &HttpCall, mut diagnosis: Diagnosis) -> HandlerResult {
    let reader = Box::pin(call.demand(&|_| Ok(()))).await?;
    if !reader.is_open() {
        diagnosis.problems.iter_mut().for_each(|problem| names::hide_unreadable(problem, reader.permissions()));
    }
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&diagnosis, call.style())))
}
