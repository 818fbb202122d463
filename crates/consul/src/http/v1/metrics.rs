//! `/v1/agent/metrics`: shows the registry of this node, and registers the parts of the node in it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method};

use super::autopilot::{all_healthy, tolerance};
use super::named_metrics;
use crate::agent::local::LocalState;
use crate::api::json;
use crate::api::metrics::{self, Labels, Metrics};
use crate::budget;
use crate::context::DataBackend;
use crate::convert::to_api;
use crate::gossip::{Gossip, MemberStatus};
use crate::http::parameters::text;
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::reply;
use crate::http::{HandlerResult, HttpCall, HttpContext, extract};
use crate::meter::LatencyMeter;
use crate::opaque::Opaque;
use crate::state::catalog::CheckStatus;
use crate::telemetry::log;
use crate::telemetry::metrics::MetricValue::{Counter, Gauge};
use crate::telemetry::metrics::consul;
use crate::telemetry::metrics::statsd::StatsdSink;
use crate::telemetry::metrics::{MetricFamily, MetricValue, process, server, to_prometheus};

/// How often metrics are sent to statsd.
const STATSD_PERIOD: Duration = Duration::from_secs(2);
/// How long a request for the metrics waits for autopilot.
const METRICS_WAIT: Duration = Duration::from_secs(1);

pub static ROUTES: &[HttpRoute] = &[HttpRoute {
    method: Method::GET,
    path: "/v1/agent/metrics",
    docs: "Shows the metrics of this node, as JSON or in the format of Prometheus.",
    parameters: &[&[text(
        "format",
        "`prometheus` for its text format. By default, the client's `Accept` header decides.",
    )]],
    body: RequestBodyKind::Nothing,
    needs: &[Permission::Agent(AccessLevel::Read)],
    by: ServedBy::Node,
    handler: Handler::Node(|call, _| boxed(get(call))),
}];

/// `GET /v1/agent/metrics`
pub async fn get(call: HttpCall) -> HandlerResult {
    let settings = &call.context.config.telemetry;
    refresh_autopilot(&call.context).await;
    let named = named_metrics::collect(&call).await?;
    // Both formats have the registry's metrics, and then those that Consul has too, under Consul's names.
    let native = call.context.metrics.collect();
    let consul_metrics = consul::renamed(&native, settings);
    if call.query.text("format").as_deref() == Some("prometheus") || is_prometheus(&call.head.headers) {
        let headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static(metrics::PROMETHEUS))]);
        let text = consul::extend_prometheus(to_prometheus(native), consul_metrics, settings) + &to_prometheus(named);
        return Ok(reply::whole(&call.head.headers, headers, text.into()));
    }
    // `2006-01-02 15:04:05 +0000 UTC`, as Go prints a time.
    let now = log::timestamp(call.context.world.clock.wall()).replace('T', " ");
    let now = format!("{} +0000 UTC", now.split('.').next().unwrap_or_default());
    let families = Vec::from_iter(native.into_iter().chain(named).map(MetricFamily::into_json));
    let mut body = Metrics::new(now, &families);
    consul::extend_json(&mut body, &consul_metrics);
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&body, call.style())))
}

/// What autopilot last said. Only the leader has it.
#[derive(Default)]
pub struct AutopilotMetrics {
    /// Whether all servers are healthy, and how many may fail.
    health: ArcSwapOption<(bool, usize)>,
    /// How long ago each follower had responded, whenever the metrics were read.
    contacts: LatencyMeter,
}

/// Asks autopilot before the metrics are collected, because a collector must not wait.
async fn refresh_autopilot(context: &HttpContext) {
    if let Some(store) = context.backend.store() {
        let pending = async { if store.metrics().raft.leads { store.health().await.ok() } else { None } };
        let conditions = context.world.timeout(METRICS_WAIT, pending).await.flatten();
        for follower in conditions.iter().flatten().filter(|condition| !condition.server.leader) {
            context.autopilot.contacts.add(follower.last_contact);
        }
        context.autopilot.health.store(conditions.map(|all| Arc::new((all_healthy(&all), tolerance(&all)))));
    }
}

/// Sends the metrics until the server stops.
async fn push(context: Opaque<HttpContext>, mut sinks: Vec<StatsdSink>) {
    while context.world.timeout(STATSD_PERIOD, context.stopped()).await.is_none() {
        refresh_autopilot(&context).await;
        let consul_metrics = consul::renamed(&context.metrics.collect(), &context.config.telemetry);
        for sink in &mut sinks {
            sink.send(&context.world, &consul_metrics, &context.config.telemetry).await;
        }
    }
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
pub fn register(context: &Opaque<HttpContext>) {
    let sinks = StatsdSink::all(&context.config.telemetry, &context.world.net.host_name());
    if !sinks.is_empty() {
        context.world.spawn(push(context.clone(), sinks));
    }
    let of_process = |context: &HttpContext| process::collect(&context.world);
    for collect in
        [of_data, of_autopilot, of_gossip, of_dns, of_agent, of_http, super::datacenters::metrics, of_process]
    {
        // Weak, because the context holds the registry.
        let weak = Opaque::downgrade(context);
        context.metrics.register(move || weak.upgrade().map(|context| collect(&context)).unwrap_or_default());
    }
}

fn of_data(context: &HttpContext) -> Vec<MetricFamily> {
    match &context.backend {
        DataBackend::Server(store) => {
            let store = store.unchecked();
            let mut metrics = server::collect(&store.metrics());
            metrics.extend(server::activity(store.activity()).into_iter().chain(context.traffic.writes()));
            metrics.extend(store.read_local(server::storage));
            metrics.extend(server::catch_up(store.raft()));
            metrics.extend(server::fitness(store.raft(), context.relay.as_ref().map_or(0, |relay| relay.requests())));
            let (help, conflicts) =
                ("Settings and clocks in which the servers differ.", store.setting_conflicts().len());
            metrics.push(MetricFamily::one("quorate_setting_conflicts", help, Gauge(conflicts as u64)));
            metrics
        }
        DataBackend::Client(carrier) => {
            let help = "Servers that this agent can forward to.";
            let [requests, failures] = carrier.counts().map(Counter);
            let mut metrics = vec![
                MetricFamily::one("quorate_known_servers", help, Gauge(carrier.servers() as u64)),
                MetricFamily::one(
                    "quorate_forwarded_requests_total",
                    "Requests that this agent has sent to servers.",
                    requests,
                ),
                MetricFamily::one("quorate_forwarded_failures_total", "Forwarded requests that have failed.", failures),
            ];
            metrics.extend(context.views.metrics());
            metrics
        }
    }
}

fn of_autopilot(context: &HttpContext) -> Vec<MetricFamily> {
    let Some((healthy, tolerance)) = context.autopilot.health.load().as_deref().copied() else { return Vec::new() };
    let contact = "Time since the leader last heard from each follower, sampled at each scrape.";
    vec![
        MetricFamily::one("quorate_autopilot_healthy", "1 if all servers are healthy, else 0.", Gauge(healthy.into())),
        MetricFamily::one(
            "quorate_autopilot_failure_tolerance",
            "Servers that can fail without an outage.",
            Gauge(tolerance as u64),
        ),
        MetricFamily::one(
            "quorate_raft_follower_contact_seconds",
            contact,
            MetricValue::times(&context.autopilot.contacts),
        ),
    ]
}

fn of_gossip(context: &HttpContext) -> Vec<MetricFamily> {
    let Some(members) = context.node.gossip.as_ref().map(Gossip::members) else { return Vec::new() };
    let count = |wanted: fn(MemberStatus, bool) -> bool| {
        Gauge(members.iter().filter(|one| wanted(one.life, one.server_port.is_some())).count() as u64)
    };
    vec![
        MetricFamily::one(
            "quorate_gossip_servers",
            "Servers that are alive.",
            count(|life, server| life == MemberStatus::Alive && server),
        ),
        MetricFamily::one(
            "quorate_gossip_clients",
            "Client agents that are alive.",
            count(|life, server| life == MemberStatus::Alive && !server),
        ),
        MetricFamily::one(
            "quorate_gossip_failed",
            "Members that have failed.",
            count(|life, _| life == MemberStatus::Failed),
        ),
    ]
}

fn of_dns(context: &HttpContext) -> Vec<MetricFamily> {
    let help = "Latency of DNS queries.";
    vec![MetricFamily::one("quorate_dns_question_seconds", help, MetricValue::times(&context.node.dns))]
}

fn of_agent(context: &HttpContext) -> Vec<MetricFamily> {
    let now = context.world.clock.now();
    let (services, checks, flapping) = context.node.agent.read_local(|local| {
        let mut checks =
            BTreeMap::from([(CheckStatus::Passing, 0), (CheckStatus::Warning, 0), (CheckStatus::Critical, 0)]);
        local.checks().for_each(|entry| *checks.entry(entry.check.status).or_default() += 1);
        (local.services().count(), checks, local.checks().filter(|entry| LocalState::flaps(entry, now)).count())
    });
    let by_status = |(status, count)| (Labels::from([("status", to_api::status(status).to_string())]), Gauge(count));
    vec![
        MetricFamily::one("quorate_agent_services", "Services of this node.", Gauge(services as u64)),
        MetricFamily {
            name: "quorate_agent_checks",
            help: "Checks of this node, by their status.",
            samples: checks.into_iter().map(by_status).collect(),
        },
        MetricFamily::one(
            "quorate_agent_flapping_checks",
            "Checks of this node whose status has changed at least six times in the last hour.",
            Gauge(flapping as u64),
        ),
    ]
}

fn of_budgets(budgets: &budget::ClientBudgets, memory: budget::NodeMemory) -> [MetricFamily; 5] {
    let usages = budget::BudgetResource::ALL.map(|resource| (resource, budgets.usage(resource)));
    let metric = |name, help, value: &dyn Fn(budget::BudgetResource, budget::BudgetUsage) -> MetricValue| {
        let sample = |(resource, usage): (budget::BudgetResource, _)| {
            (Labels::from([("resource", resource.name().into())]), value(resource, usage))
        };
        MetricFamily { name, help, samples: usages.map(sample).into() }
    };
    [
        MetricFamily::one("quorate_memory_limit_bytes", "The value of limits.memory.", Gauge(memory.bytes())),
        metric("quorate_budget_capacity", "Capacity of each resource budget.", &|resource, _| {
            Gauge(budgets.memory().capacity(resource) as u64)
        }),
        metric("quorate_budget_used", "Usage of each resource budget.", &|_, usage| Gauge(usage.used as u64)),
        metric("quorate_budget_waiting", "Requests that wait for a budget.", &|_, usage| Gauge(usage.waiting as u64)),
        metric("quorate_budget_refusals_total", "Requests refused for exceeding their client's share.", &|_, usage| {
            Counter(usage.refusals)
        }),
    ]
}

fn of_http(context: &HttpContext) -> Vec<MetricFamily> {
    let help = "Bytes of large responses that clients have not read yet.";
    let shared = context.shared_body_capacity - context.shared_bodies.available_permits();
    let mut metrics = vec![MetricFamily::one(
        "quorate_http_held_bytes",
        help,
        Gauge((context.budgets.usage(budget::BudgetResource::Responses).used + shared) as u64),
    )];
    metrics.extend(of_budgets(&context.budgets, budget::NodeMemory::of(&context.world)));
    metrics.extend(context.traffic.metrics());
    metrics
}
