//! `/v1/agent/metrics`: shows the registry of this node, and registers the parts of the node in it.

use std::collections::BTreeMap;
use std::sync::Arc;

use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method};

use crate::agent::local::Local;
use crate::api::json;
use crate::api::metrics::{self, Labels, Metrics};
use crate::convert::to_api;
use crate::forward::Data;
use crate::http::parameters::text;
use crate::http::routes::{Access, By, Content, Handler, Right, Route, boxed};
use crate::http::server::reply;
use crate::http::{Call, Edge, Outcome, extract};
use crate::state::catalog::Status;
use crate::telemetry::log;
use crate::telemetry::metrics::Value::{Gauge, Timer};
use crate::telemetry::metrics::{Metric, server};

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
    handler: Handler::Node(|call, _| boxed(get(call))),
}];

/// `GET /v1/agent/metrics`
pub async fn get(call: Call) -> Outcome {
    let registry = &call.edge.metrics;
    if call.query.text("format").as_deref() == Some("prometheus") || is_prometheus(&call.head.headers) {
        let headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static(metrics::PROMETHEUS))]);
        return Ok(reply::whole(&call.head.headers, headers, registry.prometheus().into()));
    }
    // `2006-01-02 15:04:05 +0000 UTC`, as Go prints a time.
    let now = log::timestamp(call.edge.world.clock.wall()).replace('T', " ");
    let now = format!("{} +0000 UTC", now.split('.').next().unwrap_or_default());
    let body = json::to_vec(&Metrics::new(now, &registry.families()), call.style());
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

/// Registers the parts of the node that the API knows from its start.
pub fn register(edge: &Arc<Edge>) {
    for collect in [of_data, of_dns, of_agent, of_http, super::datacenters::metrics] {
        // Weak, because the edge owns the registry.
        let weak = Arc::downgrade(edge);
        edge.metrics.register(move || weak.upgrade().map(|edge| collect(&edge)).unwrap_or_default());
    }
}

fn of_data(edge: &Edge) -> Vec<Metric> {
    match &edge.data {
        Data::Here(store) => server::collect(&store.figures()),
        Data::Elsewhere(carrier) => {
            let help = "Servers that this agent can ask.";
            vec![Metric::one("quorate_known_servers", help, Gauge(carrier.servers() as u64))]
        }
    }
}

fn of_dns(edge: &Edge) -> Vec<Metric> {
    let help = "Time that answers to DNS questions took.";
    vec![Metric::one("quorate_dns_question_seconds", help, Timer(edge.dns.read()))]
}

fn of_agent(edge: &Edge) -> Vec<Metric> {
    let now = edge.world.clock.now();
    let (services, checks, flapping) = edge.agent.look(|local| {
        let mut checks = BTreeMap::from([(Status::Passing, 0), (Status::Warning, 0), (Status::Critical, 0)]);
        local.checks().for_each(|own| *checks.entry(own.check.status).or_default() += 1);
        (local.services().count(), checks, local.checks().filter(|own| Local::flaps(own, now)).count())
    });
    let by_status = |(status, count)| (Labels::from([("status", to_api::status(status).to_string())]), Gauge(count));
    vec![
        Metric::one("quorate_agent_services", "Services of this node.", Gauge(services as u64)),
        Metric {
            name: "quorate_agent_checks",
            help: "Checks of this node, by their status.",
            samples: checks.into_iter().map(by_status).collect(),
        },
        Metric::one(
            "quorate_agent_flapping_checks",
            "Checks of this node whose status has changed six times and more within the last hour.",
            Gauge(flapping as u64),
        ),
    ]
}

fn of_http(edge: &Edge) -> Vec<Metric> {
    let help = "Bytes of large answers that their clients have not read yet.";
    let mut metrics = vec![Metric::one("quorate_http_held_bytes", help, Gauge(edge.held.bytes() as u64))];
    metrics.extend(edge.traffic.metrics());
    metrics
}
