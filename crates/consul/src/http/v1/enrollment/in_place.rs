//! `/v1/operator/enrollment`: the first and the last step of a running cluster's move to join tokens.
//!
//! Each step is one entry, and can be repeated. Between them, the operator restarts the hosts. The first step can
//! be taken back until a host has enrolled.

use std::collections::BTreeSet;

use axum::body::Body;
use http::{HeaderMap, Method, StatusCode};

use crate::acl::Authorizer;
use crate::api::decode::Unknown;
use crate::api::join_token::{EnrollmentRequest, EnrollmentStatus};
use crate::api::json;
use crate::http::parameters::FRESH;
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::body::{self, BodyLimit};
use crate::http::server::reply::{self, HttpError};
use crate::http::server_call::no_state;
use crate::http::{HandlerResult, ServerCall};
use crate::limits;
use crate::secret::Secret;
use crate::state::enrollment::EnrollmentBookkeepingChange;
use crate::state::enrollment::roll::{RebuildKey, RollChange};
use crate::state::enrollment::view::EnrollmentView;
use crate::state::{AclMode, State};
use crate::store::ReadOptions;
use crate::tls::cluster_ca;
use crate::tls::enrollment::host::HostKey;
use crate::wan::Wan;

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute::summary(
        "/v1/operator/enrollment",
        "Returns whether the cluster has join tokens, and which hosts have yet to move to them.",
        &[FRESH],
        &[Permission::Acl(AccessLevel::Read)],
        |call, _| boxed(async move { show(&call, &call.query.freshness()?).await }),
    ),
    HttpRoute {
        method: Method::PUT,
        path: "/v1/operator/enrollment",
        docs: "Gives a running cluster a CA and join tokens, or ends that move.",
        parameters: &[],
        body: RequestBodyKind::Json("`Enforce`, which is optional."),
        needs: &[Permission::Acl(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(change(call, body))),
    },
    HttpRoute {
        method: Method::DELETE,
        path: "/v1/operator/enrollment",
        docs: "Gives up a move to join tokens, unless a host has already joined with one.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Acl(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(disable(call))),
    },
];

async fn snapshot(call: &ServerCall, options: &ReadOptions) -> Result<State, HttpError> {
    call.read_once(options, |state: &State, _: &Authorizer| Ok(state.clone())).await?.value.ok_or_else(no_state)
}

async fn show(call: &ServerCall, options: &ReadOptions) -> HandlerResult {
    let status = describe(call, &snapshot(call, options).await?).await?;
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&status, call.style())))
}

async fn describe(call: &ServerCall, state: &State) -> Result<EnrollmentStatus, HttpError> {
    let mut status = EnrollmentStatus::default();
    status.enabled = state.cluster_ca().is_some();
    status.enforced = status.enabled && !EnrollmentView::of(state).is_moving();
    if EnrollmentView::of(state).is_moving() {
        // The catalog can lack a server that Raft counts on.
        let mut servers = call.store.unchecked().servers(true).await?;
        servers.retain(|it| {
            EnrollmentView::of(state).proven_host(&it.member.name).is_none_or(|row| !row.server || row.id != it.id)
        });
        let nodes = EnrollmentView::of(state).unenrolled_nodes().map(|node| &node.name);
        let missing = BTreeSet::from_iter(servers.iter().map(|server| &server.member.name).chain(nodes));
        status.missing_count = missing.len() as u64;
        status.missing = missing.into_iter().take(limits::UNENROLLED_NAMES).cloned().collect();
    }
    Ok(status)
}

fn conflict(text: impl Into<String>) -> HttpError {
    HttpError::new(StatusCode::CONFLICT, text.into())
}

async fn change(call: ServerCall, body: Body) -> HandlerResult {
    let limit = BodyLimit::new("Request body", call.context.config.max_body, "limits.txn_max_req_len");
    let body = call.read_body(body, &limit).await?;
    let request: EnrollmentRequest =
        if body.is_empty() { Default::default() } else { body::json(&call, &body, Unknown::Refused)? };
    let state = snapshot(&call, &ReadOptions::default()).await?;
    let change = match (state.cluster_ca().is_some(), request.enforce) {
        (false, false) => Some(enable(&call, &state).await?),
        (false, true) => return Err(conflict("This cluster has no join tokens yet: run quorate join-token enable")),
        (true, true) if EnrollmentView::of(&state).is_moving() => Some(enforce(&call, &state).await?),
        (true, _) => None,
    };
    if let Some(change) = change {
        call.write(change.into()).await?;
    }
    show(&call, &ReadOptions::default()).await
}

async fn disable(call: ServerCall) -> HandlerResult {
    // The state machine decides, because a host may enroll at this moment.
    call.write(EnrollmentBookkeepingChange::CancelMove.into()).await?;
    let state = snapshot(&call, &ReadOptions::default()).await?;
    if state.cluster_ca().is_none() {
        return show(&call, &ReadOptions::default()).await;
    }
    Err(conflict(match state.enrolled_hosts().next().filter(|_| EnrollmentView::of(&state).is_moving()) {
        Some(host) => format!(
            "The move cannot be given up, because {} has already joined with a token. To see which hosts have not, run \
             quorate join-token hosts",
            host.name
        ),
        None => "This cluster admits only hosts with join tokens, and cannot go back".into(),
    }))
}

/// Refuses the move in a cluster that is joined with other datacenters. They recognize it by the credentials that the
/// move replaces.
fn require_one_datacenter(call: &ServerCall, state: &State) -> Result<(), HttpError> {
    let has_others = call.context.node.wan.as_ref().is_some_and(Wan::has_others);
    match has_others || call.context.access.is_secondary() || state.replicas().iter().next().is_some() {
        true => Err(conflict("A cluster that is joined with other datacenters cannot move to join tokens in place")),
        false => Ok(()),
    }
}

async fn enable(call: &ServerCall, state: &State) -> Result<RollChange, HttpError> {
    require_one_datacenter(call, state)?;
    if state.acl_mode() == AclMode::Off {
        return Err(conflict("Join tokens need ACLs: first set acl.enabled on all agents"));
    }
    let keys = match &call.context.node.gossip {
        Some(gossip) => gossip.keys().await,
        None => Vec::new(),
    };
    if !keys.iter().any(|(_, held)| held.as_ref().is_ok_and(|keys| !keys.is_empty())) {
        return Err(conflict("Join tokens need a gossip key: first give all agents one (encrypt)"));
    }
    let ca = cluster_ca::create(&call.store.unchecked().raft().world_with_cluster_time())?;
    Ok(RollChange::BeginInPlace { certificate: ca.certificate, key: Secret(ca.key) })
}

async fn enforce(call: &ServerCall, state: &State) -> Result<RollChange, HttpError> {
    require_one_datacenter(call, state)?;
    let status = describe(call, state).await?;
    if status.missing_count > 0 {
        return Err(conflict(format!(
            "This would lock out hosts that have not enrolled ({}): {}. Restart each with a join token, or remove it with \
             quorate force-leave",
            status.missing_count,
            status.missing.join(", ")
        )));
    }
    let key = HostKey::generate(&call.context.world);
    Ok(RollChange::Start(RebuildKey { public: key.public(), private: Secret(key.pem()) }))
}
