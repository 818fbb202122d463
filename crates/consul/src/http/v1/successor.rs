//! `/v1/operator/successor`: accepts the history of a fork or of servers that were rolled back, and takes a datacenter back from a fork.

use http::{HeaderMap, Method, StatusCode};

use crate::acl::Authorizer;
use crate::api::json;
use crate::api::successor::{NO_ORIGINAL, SuccessorStatus};
use crate::http::parameters::flag;
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::reply::{self, HttpError};
use crate::http::server_call::no_state;
use crate::http::{HandlerResult, ServerCall, extract};
use crate::serve::missing::missing_agents;
use crate::state::enrollment::view::EnrollmentView;
use crate::state::fork::{ForkChange, ForkView};
use crate::state::{CommandReply, State};
use crate::store::ReadOptions;

const WRITE: &[Permission] = &[Permission::Acl(AccessLevel::Write)];

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute::summary(
        "/v1/operator/successor",
        "Returns whether this cluster is a fork, and whom it calls as the successor of its original.",
        &[],
        &[Permission::Acl(AccessLevel::Read)],
        |call, _| boxed(show(call)),
    ),
    HttpRoute {
        method: Method::PUT,
        path: "/v1/operator/successor",
        docs: "Makes hosts and datacenters use this cluster, which is a fork, was rolled back, or withholds its locks.",
        parameters: &[&[flag(
            "rolled-back",
            "Says that the servers were rolled back, although no host has noticed it.",
        )]],
        body: RequestBodyKind::Nothing,
        needs: WRITE,
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(declare(call))),
    },
    HttpRoute {
        method: Method::DELETE,
        path: "/v1/operator/successor/{*name}",
        docs: "Takes this datacenter back from the fork of another one, to the cluster that it has followed before.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: WRITE,
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(unfollow(call))),
    },
];

async fn describe(call: &ServerCall) -> Result<SuccessorStatus, HttpError> {
    let snapshot = call.read_once(&ReadOptions::default(), |state: &State, _: &Authorizer| Ok(state.clone())).await?;
    let state = snapshot.value.ok_or_else(no_state)?;
    let members = call.context.node.gossip.as_ref().map(|gossip| gossip.members()).unwrap_or_default();
    let dissenters = call.store.unchecked().dissenters();
    let serving_original = match &call.context.node.original {
        Some(original) => original.serving_original().await.map(|server| server.to_string()),
        None => None,
    };
    let status = move || {
        let datacenters = EnrollmentView::of(&state).datacenters();
        SuccessorStatus {
            fork: ForkView::of(&state).row().is_some(),
            declared: ForkView::of(&state).is_declared(),
            missing_hosts: missing_agents(&state, &members).count(),
            datacenters: datacenters.admitted().map(|row| row.datacenter.name.clone()).collect(),
            dissenters,
            serving_original,
            yields_to: state.rival().map(|rival| rival.cluster),
        }
    };
    // It visits every node of the catalog.
    call.offload().run(status).await
}

fn respond(call: &ServerCall, status: &SuccessorStatus) -> reply::Response {
    reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(status, call.style()))
}

async fn show(call: ServerCall) -> HandlerResult {
    Ok(respond(&call, &describe(&call).await?))
}

async fn declare(call: ServerCall) -> HandlerResult {
    if call.query.text("rolled-back").is_some_and(|value| !["", "true"].contains(&&*value)) {
        return Err(HttpError::bad_request(
            "Invalid query parameter: \"rolled-back\" - it takes no value; leave it out for false",
        ));
    }
    // The backup names the hosts to call, and the servers to revoke.
    call.store.unchecked().require_data().await?;
    // Before the write, because nothing may fail after it.
    let status = describe(&call).await?;
    let is_rolled_back = !status.dissenters.is_empty() || call.query.has("rolled-back");
    let needs_acceptance = is_rolled_back || status.yields_to.is_some();
    if !status.fork && !needs_acceptance {
        return Err(HttpError::new(StatusCode::CONFLICT, NO_ORIGINAL));
    }
    if let Some(reason) = status.objection() {
        return Err(HttpError::new(StatusCode::CONFLICT, reason));
    }
    // This write checks the token, and changes nothing in a cluster that is no fork.
    call.write(ForkChange::Declare { now: call.context.access.time() }.into()).await?;
    if needs_acceptance {
        Box::pin(call.store.unchecked().accept_history()).await?;
    }
    Ok(respond(&call, &SuccessorStatus { declared: true, ..status }))
}

async fn unfollow(call: ServerCall) -> HandlerResult {
    let name = extract::rest(&call.head.uri, "/v1/operator/successor/")?.to_ascii_lowercase();
    match call.write(ForkChange::Unfollow(name).into()).await? {
        CommandReply::Done(true) => Ok(reply::done(true)),
        _ => Err(HttpError::new(
            StatusCode::NOT_FOUND,
            "This datacenter has followed no fork of that one, or is back already. Without join tokens, stop the fork and restart the servers here",
        )),
    }
}
