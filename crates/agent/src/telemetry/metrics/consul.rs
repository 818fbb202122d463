//! Our metrics under Consul's names and in its units, for dashboards and alerts that were made for it.
//!
//! Only a metric with the same meaning has a row in `NAMES`. docs/reference/telemetry.md lists the others.

use std::fmt::Write;
use std::time::Duration;

use super::{MetricFamily, MetricValue};
use crate::api::metrics::Metrics;
use crate::config::Telemetry;
use crate::meter::MeterDistribution;

/// Consul's name without its prefix, and ours.
const NAMES: &[(&str, &str)] = &[
    ("agent.tls.cert.expiry", "quorate_agent_tls_cert_expiry_seconds"),
    ("autopilot.failure_tolerance", "quorate_autopilot_failure_tolerance"),
    ("autopilot.healthy", "quorate_autopilot_healthy"),
    ("client.rpc", "quorate_forwarded_requests_total"),
    ("client.rpc.failed", "quorate_forwarded_failures_total"),
    ("dns.domain_query", "quorate_dns_question_seconds"),
    ("kvs.apply", "quorate_kv_write_seconds"),
    ("members.clients", "quorate_gossip_clients"),
    ("members.servers", "quorate_gossip_servers"),
    ("raft.applied_index", "quorate_raft_applied_index"),
    (APPLY, "quorate_raft_commit_seconds"),
    ("raft.commitTime", "quorate_raft_commit_seconds"),
    ("raft.last_index", "quorate_log_last_index"),
    ("raft.leader.lastContact", "quorate_raft_follower_contact_seconds"),
    ("raft.peers", "quorate_raft_voters"),
    ("raft.state.candidate", "quorate_raft_candidacies_total"),
    ("raft.state.leader", "quorate_raft_elections_won_total"),
    ("rpc.queries_blocking", "quorate_blocking_queries"),
    ("runtime.alloc_bytes", "process_anonymous_memory_bytes"),
    ("runtime.sys_bytes", "process_resident_memory_bytes"),
    ("server.isLeader", "quorate_raft_leads"),
    ("session_ttl.active", "quorate_leases"),
    ("state.kv_entries", "quorate_keys"),
    ("state.nodes", "quorate_catalog_nodes"),
    ("state.service_instances", "quorate_catalog_instances"),
    ("txn.apply", "quorate_txn_seconds"),
];

/// Counts what our metric measures.
const APPLY: &str = "raft.apply";

pub struct ConsulMetric {
    /// Without the prefix.
    pub name: &'static str,
    full_name: String,
    help: &'static str,
    pub reading: ConsulMetricValue,
}

pub enum ConsulMetricValue {
    Gauge(u64),
    Counter(u64),
    Timer(Box<MeterDistribution>),
}

/// The metrics that pass the filter of the settings.
pub fn renamed(metrics: &[MetricFamily], settings: &Telemetry) -> Vec<ConsulMetric> {
    let one = |(name, native): &(&'static str, &str)| {
        let MetricFamily { help, samples, .. } = metrics.iter().find(|metric| metric.name == *native)?;
        let reading = match &samples.first()?.1 {
            MetricValue::Gauge(number) => ConsulMetricValue::Gauge(*number),
            MetricValue::Counter(number) => ConsulMetricValue::Counter(*number),
            MetricValue::Times(times) if *name == APPLY => ConsulMetricValue::Counter(times.total.times),
            MetricValue::Times(times) => ConsulMetricValue::Timer(times.clone()),
            // Of several certificates, the first to expire.
            _ => {
                let seconds = |value: &MetricValue| {
                    if let MetricValue::Seconds(time) = value { Some(time.as_secs()) } else { None }
                };
                ConsulMetricValue::Gauge(samples.iter().filter_map(|(_, value)| seconds(value)).min()?)
            }
        };
        let full_name = prefixed(settings, name);
        settings.allows(&full_name).then_some(ConsulMetric { name, full_name, help, reading })
    };
    NAMES.iter().filter_map(one).collect()
}

pub fn prefixed(settings: &Telemetry, name: &str) -> String {
    if settings.metrics_prefix.is_empty() { name.into() } else { format!("{}.{name}", settings.metrics_prefix) }
}

fn prometheus_name(settings: &Telemetry, name: &str) -> String {
    prefixed(settings, name).replace(|c: char| !c.is_ascii_alphanumeric(), "_")
}

/// Adds them to the text of our own metrics. With some prefixes both have the same name, which may occur only once.
pub fn extend_prometheus(native: String, mut all: Vec<ConsulMetric>, settings: &Telemetry) -> String {
    all.retain(|one| !native.contains(&format!("# TYPE {} ", prometheus_name(settings, one.name))));
    native + &prometheus(&all, settings)
}

pub fn millis(time: Duration) -> f64 {
    time.as_micros() as f64 / 1000.0
}

/// A timer is a summary in milliseconds, with the quantiles of its last times. The library has no summaries.
pub fn prometheus(all: &[ConsulMetric], settings: &Telemetry) -> String {
    let mut text = String::new();
    for ConsulMetric { name, help, reading, .. } in all {
        let name = prometheus_name(settings, name);
        let mut line = |words: std::fmt::Arguments<'_>| text.write_fmt(words).expect("a String takes every text");
        line(format_args!("# HELP {name} {help}\n# TYPE {name} "));
        match reading {
            ConsulMetricValue::Gauge(number) => line(format_args!("gauge\n{name} {number}\n")),
            ConsulMetricValue::Counter(number) => line(format_args!("counter\n{name} {number}\n")),
            ConsulMetricValue::Timer(times) => {
                let mut recent = times.recent.clone();
                recent.sort_unstable();
                line(format_args!("summary\n"));
                for percent in [50, 90, 99] {
                    let value = recent.get(recent.len() * percent / 100).map_or(f64::NAN, |time| millis(*time));
                    line(format_args!("{name}{{quantile=\"{}\"}} {value}\n", percent as f64 / 100.0));
                }
                line(format_args!("{name}_sum {}\n{name}_count {}\n", millis(times.total.took), times.total.times));
            }
        }
    }
    text
}

/// Adds them to the lists of the JSON.
pub fn extend_json<'a>(document: &mut Metrics<'a>, all: &'a [ConsulMetric]) {
    for ConsulMetric { full_name, reading, .. } in all {
        match reading {
            ConsulMetricValue::Gauge(number) => document.add_consul_gauge(full_name, *number),
            ConsulMetricValue::Counter(number) => document.add_consul_counter(full_name, *number),
            ConsulMetricValue::Timer(times) => {
                let recent = times.recent.iter();
                let min = millis(recent.clone().min().copied().unwrap_or_default());
                let max = millis(recent.clone().max().copied().unwrap_or_default());
                let mean = millis(recent.sum()) / times.recent.len().max(1) as f64;
                document.add_consul_timer(full_name, times.total.times, millis(times.total.took), [min, max, mean]);
            }
        }
    }
}
