//! The metrics of etcd's API.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use super::Service;
use super::router::ROUTES;
use crate::api::metrics::Labels;
use crate::telemetry::metrics::Metric;
use crate::telemetry::metrics::Value::{Counter, Gauge};

#[derive(Default)]
pub(super) struct Counters {
    /// For each route: the calls that have failed, and those that have not.
    calls: [[AtomicU64; 2]; ROUTES.len()],
    events: AtomicU64,
    /// Each open watch holds a reference.
    watches: Arc<()>,
}

/// A watch counts as open until this is dropped.
pub(super) type OpenWatch = Arc<()>;

impl Counters {
    pub fn count(&self, route: usize, is_ok: bool) {
        self.calls[route][usize::from(is_ok)].fetch_add(1, Relaxed);
    }

    pub fn sent(&self, events: usize) {
        self.events.fetch_add(events as u64, Relaxed);
    }

    pub fn open_watch(&self) -> OpenWatch {
        self.watches.clone()
    }
}

pub(super) fn collect(service: &Service) -> Vec<Metric> {
    let (keys, counters) = (service.store().here(|state| state.etcd().clone()), &service.counters);
    let calls = ROUTES.iter().zip(&counters.calls).flat_map(|(route, counts)| {
        let labels = |result: &str| Labels::from([("call", route.name.into()), ("result", result.into())]);
        ["error", "ok"]
            .into_iter()
            .zip(counts)
            .map(move |(result, count)| (labels(result), Counter(count.load(Relaxed))))
    });
    let calls = Metric { name: "quorate_etcd_calls_total", help: "Calls of etcd's API.", samples: calls.collect() };
    let others = [
        ("quorate_etcd_revision", "The revision of etcd's key space.", Gauge(keys.revision())),
        ("quorate_etcd_compacted_revision", "Its oldest revision that clients can read.", Gauge(keys.compacted())),
        ("quorate_etcd_keys", "Its keys.", Gauge(keys.key_count() as u64)),
        ("quorate_etcd_leases", "Its leases.", Gauge(keys.lease_count() as u64)),
        (
            "quorate_etcd_history_bytes",
            "The size of its history, up to etcd.history_bytes.",
            Gauge(keys.history().bytes()),
        ),
        (
            "quorate_etcd_watches",
            "Its open watches on this server.",
            Gauge(Arc::strong_count(&counters.watches) as u64 - 1),
        ),
        ("quorate_etcd_events_total", "Events that were sent to them.", Counter(counters.events.load(Relaxed))),
    ];
    others.into_iter().map(|(name, help, value)| Metric::one(name, help, value)).chain([calls]).collect()
}
