//! `/v1/operator/autopilot`: the settings of autopilot, and the health of the servers.

use axum::body::Body;
use http::{HeaderMap, Method, StatusCode};

use super::kv;
use crate::acl::Authorizer;
use crate::api::agent::compatible_version;
use crate::api::autopilot::{Configuration, Health, ServerHealth, ServerState, State, time};
use crate::api::cluster::WithAgreement;
use crate::api::decode::Unknown;
use crate::api::json;
use crate::api::time::date;
use crate::http::parameters::{FRESH, number};
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::body::{self, BodyLimit};
use crate::http::server::reply::{self, HttpError};
use crate::http::{HandlerResult, ServerCall};
use crate::limits;
use crate::state::catalog::Node;
use crate::state::{AutopilotConfig, AutopilotRow, Command, State as ClusterState};
use crate::store::{ReadOptions, ServerHealthEntry};

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/operator/autopilot/configuration",
        docs: "Shows the settings of autopilot: when servers get a vote, and when dead servers are removed.",
        parameters: &[FRESH],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Operator(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(configuration(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/operator/autopilot/configuration",
        docs: "Replaces the settings of autopilot.",
        parameters: &[&[number("cas", "Replaces the settings only if this is their `ModifyIndex`.")]],
        body: RequestBodyKind::Json("All settings. A missing setting gets its default, but `MinQuorum` becomes 0."),
        needs: &[Permission::Operator(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(configure(call, body))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/operator/autopilot/health",
        docs: "Shows the health of each server, with status 429 if any server is unhealthy.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Operator(AccessLevel::Read)],
        by: ServedBy::Leader,
        handler: Handler::Server(|call, _| boxed(health(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/operator/autopilot/state",
        docs: "Shows the health of each server, the voters, and how many of them can fail.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Operator(AccessLevel::Read)],
        by: ServedBy::Leader,
        handler: Handler::Server(|call, _| boxed(state(call))),
    },
];

/// `GET /v1/operator/autopilot/configuration`
pub async fn configuration(call: ServerCall) -> HandlerResult {
    let read = |state: &ClusterState, _: &Authorizer| Ok(state.autopilot().config().map(to_api).unwrap_or_default());
    let response = call.read_once(&call.query.freshness()?, read).await?;
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&response.value, call.style())))
}

fn to_api(row: &AutopilotRow) -> Configuration {
    let AutopilotRow { config, create_index, modify_index } = *row;
    Configuration {
        cleanup_dead_servers: config.cleanup_dead_servers,
        last_contact_threshold: config.last_contact_threshold.into(),
        max_trailing_logs: config.max_trailing_logs,
        min_quorum: config.min_quorum,
        server_stabilization_time: config.server_stabilization_time.into(),
        create_index,
        modify_index,
        ..Configuration::default()
    }
}

/// `PUT /v1/operator/autopilot/configuration`
pub async fn configure(call: ServerCall, body: Body) -> HandlerResult {
    let wrong = |text: &str| HttpError::bad_request(format!("Invalid cas {text:?}: expected a ModifyIndex"));
    let cas = call.query.text("cas").map(|text| text.parse::<u64>().map_err(|_| wrong(&text))).transpose()?;
    let limit = BodyLimit::new("Request body", call.context.config.max_body, "limits.txn_max_req_len");
    let body = call.read_body(body, &limit).await?;
    let mut config = to_config(&body::json(&call, &body, Unknown::Refused)?).map_err(HttpError::bad_request)?;
    // Any other setting that is left out gets its default. This one protects the quorum, so it stays.
    if !body::has_field(&body, "MinQuorum") {
        let present = |state: &ClusterState| state.autopilot().config().map_or(0, |row| row.config.min_quorum);
        config.min_quorum =
            call.store.unchecked().read_once(&ReadOptions::default(), present).await?.value.unwrap_or(0);
    }
    kv::done(call.write(Command::AutopilotSet { config, cas }).await?)
}

fn to_config(wanted: &Configuration) -> Result<AutopilotConfig, String> {
    if !wanted.redundancy_zone_tag.is_empty() || !wanted.upgrade_version_tag.is_empty() {
        return Err("RedundancyZoneTag and UpgradeVersionTag belong to Consul Enterprise: leave them empty".into());
    }
    if wanted.min_quorum > limits::MAX_SERVERS as u64 {
        return Err(format!(
            "MinQuorum is {}: a cluster has at most {} servers",
            wanted.min_quorum,
            limits::MAX_SERVERS
        ));
    }
    Ok(AutopilotConfig {
        cleanup_dead_servers: wanted.cleanup_dead_servers,
        last_contact_threshold: time("LastContactThreshold", wanted.last_contact_threshold)?,
        max_trailing_logs: wanted.max_trailing_logs,
        min_quorum: wanted.min_quorum,
        server_stabilization_time: time("ServerStabilizationTime", wanted.server_stabilization_time)?,
    })
}

/// `GET /v1/operator/autopilot/health`
pub async fn health(call: ServerCall) -> HandlerResult {
    let conditions = call.store.unchecked().health().await?;
    let server = |condition: &ServerHealthEntry| {
        let ServerHealthEntry { server, healthy, last_term, .. } = condition;
        ServerHealth {
            id: server.id,
            name: server.member.name.clone(),
            address: server.member.address.clone(),
            serf_status: condition.status.clone(),
            version: version_to_api(call.store.unchecked().version(server)),
            leader: server.leader,
            last_contact: condition.last_contact.into(),
            last_term: *last_term,
            last_index: server.last_index,
            healthy: *healthy,
            voter: server.voter,
            stable_since: date(condition.since / 1000),
        }
    };
    let body = Health {
        healthy: all_healthy(&conditions),
        failure_tolerance: tolerance(&conditions),
        servers: conditions.iter().map(server).collect(),
    };
    // Conflicting settings are listed, but do not make the cluster unhealthy. They are normal during a rolling restart,
    // whose scripts wait for the status 200.
    let body = WithAgreement::new(body, None, call.store.unchecked().setting_conflicts());
    let mut response = reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&body, call.style()));
    // Load balancers and scripts look only at the status.
    if !body.base.healthy {
        *response.status_mut() = StatusCode::TOO_MANY_REQUESTS;
    }
    Ok(response)
}

/// `GET /v1/operator/autopilot/state`
pub async fn state(call: ServerCall) -> HandlerResult {
    let conditions = call.store.unchecked().health().await?;
    let ids = |which: fn(&ServerHealthEntry) -> bool| {
        conditions.iter().filter(|one| which(one)).map(|one| one.server.id).collect()
    };
    let tolerance = tolerance(&conditions);
    let body = State {
        healthy: all_healthy(&conditions),
        failure_tolerance: tolerance,
        optimistic_failure_tolerance: tolerance,
        leader: conditions.iter().find(|one| one.server.leader).map(|one| one.server.id).unwrap_or_default(),
        voters: ids(|one| one.server.voter),
        read_replicas: ids(|one| one.read_replica),
        servers: conditions.iter().map(|one| (one.server.id, server_state(&call, one))).collect(),
    };
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&body, call.style())))
}

fn server_state(call: &ServerCall, condition: &ServerHealthEntry) -> ServerState {
    let store = call.store.unchecked();
    let ServerHealthEntry { server, read_replica, .. } = condition;
    ServerState {
        id: server.id,
        name: server.member.name.clone(),
        address: server.member.address.clone(),
        node_status: condition.status.clone(),
        version: version_to_api(store.version(server)),
        last_contact: condition.last_contact.into(),
        last_term: condition.last_term,
        last_index: server.last_index,
        healthy: condition.healthy,
        stable_since: date(condition.since / 1000),
        read_replica: *read_replica,
        status: match (server.leader, server.voter) {
            (true, _) => "leader",
            (false, true) => "voter",
            (false, false) => "non-voter",
        }
        .into(),
        meta: store.node(server).map(|Node { meta, .. }| meta).unwrap_or_default(),
        node_type: if *read_replica { "read-replica" } else { "voter" }.into(),
    }
}

pub(super) fn all_healthy(conditions: &[ServerHealthEntry]) -> bool {
    conditions.iter().all(|condition| condition.healthy)
}

/// How many more voters can fail before the majority is lost.
pub(super) fn tolerance(conditions: &[ServerHealthEntry]) -> usize {
    let voters: Vec<&ServerHealthEntry> = conditions.iter().filter(|condition| condition.server.voter).collect();
    let healthy = voters.iter().filter(|condition| condition.healthy).count();
    healthy.saturating_sub(voters.len() / 2 + 1)
}

fn version_to_api(version: String) -> String {
    if version == "unknown" { version } else { compatible_version(&version) }
}
