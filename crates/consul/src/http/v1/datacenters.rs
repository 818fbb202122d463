//! The links to other datacenters, and the replicas of their data: as an endpoint, in Consul's form, and as metrics.

use std::time::Duration;

use http::{HeaderMap, Method};

use crate::api::datacenter::{Federation, Link, Replica};
use crate::api::metrics::Labels;
use crate::api::{acl, json};
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::reply;
use crate::http::{HandlerResult, HttpContext, ServerCall};
use crate::replication::{ReplicaStatus, WanReplication};
use crate::state::enrollment::view::EnrollmentView;
use crate::state::replica::ReplicatedDataset;
use crate::telemetry::log::timestamp;
use crate::telemetry::metrics::MetricFamily;
use crate::telemetry::metrics::MetricValue::{self, Gauge, Seconds};
use crate::wan::{LinkStatus, Wan};

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/operator/datacenters",
        docs: "Shows the links to other datacenters, and the replication lag.",
        parameters: &[super::problems::STALE],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Operator(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(federation(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/acl/replication",
        docs: "Shows how tokens, policies and roles are replicated from the primary datacenter.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(acl_replication(call))),
    },
];

/// How Go writes that there is no time.
pub(super) const NEVER: &str = "0001-01-01T00:00:00Z";

fn links(context: &HttpContext) -> Vec<LinkStatus> {
    context.node.wan.as_ref().map(Wan::status).unwrap_or_default()
}

fn replicas(context: &HttpContext) -> Vec<ReplicaStatus> {
    context.node.replication.as_ref().map(WanReplication::status).unwrap_or_default()
}

/// The kind of a replica, and its prefix.
fn describe(replica: &ReplicaStatus) -> (String, String) {
    match &replica.dataset {
        ReplicatedDataset::Acl => (if replica.source.hashed { "policies" } else { "tokens" }.into(), String::new()),
        ReplicatedDataset::Config => ("config".into(), String::new()),
        ReplicatedDataset::Prefix(prefix) => ("keys".into(), String::from_utf8_lossy(prefix.as_bytes()).into_owned()),
    }
}

/// `GET /v1/operator/datacenters`
async fn federation(call: ServerCall) -> HandlerResult {
    let mut body = Federation::default();
    (body.datacenter, body.server) = (call.context.identity.datacenter.clone(), call.context.identity.name.clone());
    for LinkStatus { datacenter, servers, alive, reachable, round_trip, queued } in links(&call.context) {
        let mut link = Link::default();
        (link.datacenter, link.servers, link.alive_servers) = (datacenter, servers as u64, alive as u64);
        (link.reachable, link.queued_requests) = (reachable, queued);
        link.round_trip_seconds = round_trip.as_ref().map(Duration::as_secs_f64);
        body.links.push(link);
    }
    // A datacenter that has joined with a token can connect, also while gossip does not know it.
    for row in call.store.unchecked().read_local(|state| EnrollmentView::of(state).datacenters()).admitted() {
        if body.links.iter().all(|link| link.datacenter != row.datacenter.name) {
            let mut link = Link::default();
            (link.datacenter, link.servers) = (row.datacenter.name.clone(), row.datacenter.roll.servers.len() as u64);
            body.links.push(link);
        }
    }
    for status in replicas(&call.context) {
        let mut replica = Replica::default();
        (replica.kind, replica.prefix) = describe(&status);
        (replica.index, replica.lag_seconds) = (status.index, status.lag.as_ref().map(Duration::as_secs_f64));
        replica.read_only = status.running;
        replica.source_datacenter = status.source.datacenter;
        replica.error =
            status.health.last_error.filter(|_| status.health.failing).map(|(_, text)| text).unwrap_or_default();
        body.replicas.push(replica);
    }
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&body, call.style())))
}

/// `GET /v1/acl/replication`
async fn acl_replication(call: ServerCall) -> HandlerResult {
    let mut body = acl::Replication { last_success: NEVER.into(), last_error: NEVER.into(), ..Default::default() };
    if let Some(status) = replicas(&call.context).into_iter().find(|status| status.dataset == ReplicatedDataset::Acl) {
        let (last_error, last_error_message) = status.health.last_error.clone().unzip();
        body = acl::Replication {
            enabled: true,
            running: status.running,
            replication_type: describe(&status).0,
            replicated_index: status.index,
            replicated_role_index: status.index,
            replicated_token_index: if status.source.hashed { 0 } else { status.index },
            source_datacenter: status.source.datacenter,
            last_success: status.health.last_success.map_or(body.last_success, timestamp),
            last_error: last_error.map_or(body.last_error, timestamp),
            last_error_message: last_error_message.unwrap_or_default(),
        };
    }
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&body, call.style())))
}

/// The metrics of the links and of the replicas.
pub(super) fn metrics(context: &HttpContext) -> Vec<MetricFamily> {
    let links = links(context);
    let replicas = replicas(context);
    vec![
        measure_links(
            &links,
            "quorate_wan_reachable",
            "1 if a server of the other datacenter responds, else 0.",
            |link| Some(Gauge(link.reachable.into())),
        ),
        measure_links(
            &links,
            "quorate_wan_alive_servers",
            "Servers of the other datacenter that have not failed.",
            |link| Some(Gauge(link.alive as u64)),
        ),
        measure_links(&links, "quorate_wan_round_trip_seconds", "The round trip to the other datacenter.", |link| {
            link.round_trip.map(Seconds)
        }),
        measure_links(&links, "quorate_wan_queued_requests", "Requests that wait for the other datacenter.", |link| {
            Some(Gauge(link.queued))
        }),
        measure_replicas(
            &replicas,
            "quorate_replication_up",
            "1 if the source datacenter has recently confirmed this replica, else 0.",
            |replica| Some(Gauge((replica.lag.is_some() && !replica.health.failing).into())),
        ),
        measure_replicas(
            &replicas,
            "quorate_replication_lag_seconds",
            "Replication lag: the replica has all older changes.",
            |replica| replica.lag.map(Seconds),
        ),
    ]
}

/// A metric with one sample for each link that has a value.
fn measure_links(
    links: &[LinkStatus],
    name: &'static str,
    help: &'static str,
    value_of: fn(&LinkStatus) -> Option<MetricValue>,
) -> MetricFamily {
    let mut samples = Vec::new();
    for link in links {
        let Some(value) = value_of(link) else { continue };
        samples.push((Labels::from([("datacenter", link.datacenter.clone())]), value));
    }
    MetricFamily { name, help, samples }
}

/// A metric with one sample for each replica that has a value.
fn measure_replicas(
    replicas: &[ReplicaStatus],
    name: &'static str,
    help: &'static str,
    value_of: fn(&ReplicaStatus) -> Option<MetricValue>,
) -> MetricFamily {
    let mut samples = Vec::new();
    for replica in replicas {
        let Some(value) = value_of(replica) else { continue };
        let (kind, prefix) = describe(replica);
        let source = replica.source.datacenter.clone();
        samples.push((Labels::from([("kind", kind), ("prefix", prefix), ("source", source)]), value));
    }
    MetricFamily { name, help, samples }
}
