//! `/v1/agent/metrics`: the metrics of this node, with their names and descriptions.

use std::collections::BTreeMap;

use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method};

use crate::agent::local::Local;
use crate::api::json;
use crate::api::metrics::{self, Family, Figure, Labels, Metrics};
use crate::convert::to_api;
use crate::forward::Data;
use crate::http::parameters::text;
use crate::http::routes::{Access, By, Content, Right, Route, boxed};
use crate::http::server::reply;
use crate::http::{Call, Edge, Outcome, extract};
use crate::state::catalog::Status;
use crate::store::Figures;
use crate::telemetry::log;
use crate::tls::expiry::Role;

use Figure::{Age, Counter, Gauge, Time};

pub static ROUTES: &[Route] = &[Route {
    method: Method::GET,
    path: "/v1/agent/metrics",
    docs: "Shows the metrics of this node, as JSON or in the format of Prometheus.",
    parameters: &[&[text(
        "format",
        "`prometheus` for its text format. By default, the client's `Accept` header decides.",
    )]],
    body: Content::Nothing,
    needs: &[Right::Agent(Access::Read)],
    by: By::Node,
    handler: |call, _| boxed(get(call)),
}];

/// `GET /v1/agent/metrics`
pub async fn get(call: Call) -> Outcome {
    let families = families(&call.edge);
    if call.query.text("format").as_deref() == Some("prometheus") || is_prometheus(&call.head.headers) {
        let headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static(metrics::PROMETHEUS))]);
        return Ok(reply::whole(&call.head.headers, headers, metrics::prometheus(&families).into()));
    }
    // `2006-01-02 15:04:05 +0000 UTC`, as Go prints a time.
    let now = log::timestamp(call.edge.world.clock.wall()).replace('T', " ");
    let now = format!("{} +0000 UTC", now.split('.').next().unwrap_or_default());
    let body = json::to_vec(&Metrics::new(now, &families), call.style());
    Ok(reply::json(&call.head.headers, HeaderMap::new(), body))
}

/// Whether the client wants the format of Prometheus. Other clients accept plain text too, but without a version.
fn is_prometheus(headers: &HeaderMap) -> bool {
    extract::listed(headers, ACCEPT).any(|kind| {
        let (kind, parameters) = kind.split_once(';').unwrap_or((kind, ""));
        let versioned = parameters.split(';').any(|parameter| parameter.trim().starts_with("version="));
        kind.trim() == "application/openmetrics-text" || (kind.trim() == "text/plain" && versioned)
    })
}

/// All metrics of the node.
fn families(edge: &Edge) -> Vec<Family> {
    let mut families = match &edge.data {
        Data::Here(store) => of_server(&store.figures()),
        Data::Elsewhere(carrier) => {
            let help = "Servers that this agent can ask.";
            vec![Family::one("quorate_known_servers", help, Gauge(carrier.servers() as u64))]
        }
    };
    let help = "Time that answers to DNS questions took.";
    families.push(Family::one("quorate_dns_question_seconds", help, Time(edge.dns.read())));
    let now = edge.world.clock.now();
    let (services, checks, flapping) = edge.agent.look(|local| {
        let mut checks = BTreeMap::from([(Status::Passing, 0), (Status::Warning, 0), (Status::Critical, 0)]);
        local.checks().for_each(|own| *checks.entry(own.check.status).or_default() += 1);
        (local.services().count(), checks, local.checks().filter(|own| Local::flaps(own, now)).count())
    });
    families.push(Family::one("quorate_agent_services", "Services of this node.", Gauge(services as u64)));
    families.push(Family {
        name: "quorate_agent_checks",
        help: "Checks of this node, by their status.",
        figures: checks
            .into_iter()
            .map(|(status, count)| (Labels::from([("status", to_api::status(status).to_string())]), Gauge(count)))
            .collect(),
    });
    let help = "Checks of this node whose status has changed six times and more within the last hour.";
    families.push(Family::one("quorate_agent_flapping_checks", help, Gauge(flapping as u64)));
    let help = "Bytes of large answers that their clients have not read yet.";
    families.push(Family::one("quorate_http_held_bytes", help, Gauge(edge.held.bytes() as u64)));
    families.extend(edge.traffic.families());
    families.extend(of_certificates(edge));
    families
}

/// The time that the files with certificates have left.
fn of_certificates(edge: &Edge) -> impl Iterator<Item = Family> {
    let expiries = edge.expiry.get().map(|monitor| monitor.expiries()).unwrap_or_default();
    let family = |wanted, name, help| {
        let files = expiries.remaining(edge.world.clock.wall()).filter(|(role, ..)| *role == wanted);
        let figures = files.map(|(_, file, left)| (Labels::from([("file", file.display().to_string())]), Age(left)));
        Family { name, help, figures: figures.collect() }
    };
    let families = [
        family(Role::Certificate, "quorate_agent_tls_cert_expiry_seconds", "Time until a certificate expires."),
        family(Role::Authority, "quorate_agent_tls_ca_expiry_seconds", "Time until a CA certificate expires."),
    ];
    families.into_iter().filter(|family| !family.figures.is_empty())
}

/// The metrics of a server: its log, its state and raft.
fn of_server(figures: &Figures) -> Vec<Family> {
    let (raft, catalog) = (&figures.raft, figures.catalog);
    let mut families: Vec<Family> = [
        ("quorate_raft_leads", "1 if this server leads, else 0.", Gauge(raft.leads.into())),
        (
            "quorate_raft_knows_leader",
            "1 if there is a leader that this server hears, else 0.",
            Gauge(raft.knows_leader.into()),
        ),
        ("quorate_raft_term", "Raft's term.", Gauge(raft.term)),
        ("quorate_raft_voters", "Servers that vote.", Gauge(raft.voters as u64)),
        ("quorate_raft_committed_index", "The last entry that a majority has.", Gauge(raft.committed.index)),
        ("quorate_raft_applied_index", "The last entry that is in this server's state.", Gauge(raft.applied.index)),
        ("quorate_log_last_index", "The last entry of this server's log.", Gauge(raft.last.index)),
        ("quorate_log_bytes", "Bytes of the entries in the log. A checkpoint removes them.", Gauge(raft.log_bytes)),
        ("quorate_log_appended_bytes_total", "Bytes of all entries appended.", Counter(raft.appended_bytes)),
        ("quorate_log_sync_seconds", "Time of the log's writes, each synced to the disk.", Time(raft.syncs)),
        ("quorate_checkpoint_index", "The last entry that the checkpoint on disk holds.", Gauge(raft.checkpoint.index)),
        ("quorate_index", "The newest index that clients can see.", Gauge(figures.index)),
        ("quorate_blocking_queries", "Blocking queries and streams that wait.", Gauge(figures.waiting as u64)),
        ("quorate_keys", "Keys.", Gauge(figures.keys as u64)),
        ("quorate_sessions", "Sessions.", Gauge(figures.sessions as u64)),
        (
            "quorate_leases",
            "Leases of sessions that this server keeps: only a leader keeps any.",
            Gauge(figures.leases as u64),
        ),
        ("quorate_lock_waiters", "Sessions that wait in the queues of locks.", Gauge(figures.lock_waiters as u64)),
        ("quorate_catalog_nodes", "Nodes in the catalog.", Gauge(catalog.nodes as u64)),
        ("quorate_catalog_instances", "Instances of services in the catalog.", Gauge(catalog.instances as u64)),
        ("quorate_catalog_checks", "Checks in the catalog.", Gauge(catalog.checks as u64)),
    ]
    .map(|(name, help, figure)| Family::one(name, help, figure))
    .into();
    if let Some(silence) = raft.last_contact {
        let help = "How old the data of this server can be: 0 on a leader with a majority.";
        families.push(Family::one("quorate_raft_last_contact_seconds", help, Age(silence)));
    }
    families
}
