//! The metrics of etcd's API, and the page `/metrics` with the names that etcd's alerts and dashboards read.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use super::Service;
use super::maintenance::{CLUSTER_VERSION, VERSION, db_size};
use super::router::ROUTES;
use crate::api::metrics::Labels;
use crate::opaque::Opaque;
use crate::state::State;
use crate::telemetry::metrics::Value::{Counter, Gauge};
use crate::telemetry::metrics::{Metric, Registry, process};

#[derive(Default)]
pub(super) struct Counters {
    /// For each route: the calls that have failed, and those that have not.
    calls: ByRoute<[AtomicU64; 2]>,
    events: AtomicU64,
    /// The term of the last leader that this server has seen, and how many it has seen.
    term: AtomicU64,
    leaders: AtomicU64,
    /// Each open watch holds a reference.
    watches: Arc<()>,
}

/// Arrays of this length have no default.
struct ByRoute<T>([T; ROUTES.len()]);

impl<T: Default> Default for ByRoute<T> {
    fn default() -> Self {
        ByRoute(std::array::from_fn(|_| T::default()))
    }
}

/// A watch counts as open until this is dropped.
pub(super) type OpenWatch = Arc<()>;

impl Counters {
    pub fn count(&self, route: usize, is_ok: bool) {
        self.calls.0[route][usize::from(is_ok)].fetch_add(1, Relaxed);
    }

    pub fn sent(&self, events: usize) {
        self.events.fetch_add(events as u64, Relaxed);
    }

    /// Each leader begins its term with an entry.
    pub fn note_term(&self, applied: u64) {
        self.leaders.fetch_add((self.term.swap(applied, Relaxed) != applied).into(), Relaxed);
    }

    pub fn open_watch(&self) -> OpenWatch {
        self.watches.clone()
    }
}

pub(super) fn collect(service: &Service) -> Vec<Metric> {
    let (keys, counters) = (service.store().here(|state| state.etcd().clone()), &service.counters);
    let calls = ROUTES.iter().zip(&counters.calls.0).flat_map(|(route, counts)| {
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
            "The size of its history, up to the free quota or etcd.history_bytes.",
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

/// In the text format of Prometheus.
pub(super) fn page(service: Opaque<Service>) -> String {
    let registry = Registry::default();
    registry.register(move || with_names_of_etcd(&service));
    registry.prometheus()
}

fn with_names_of_etcd(service: &Service) -> Vec<Metric> {
    let (store, counters) = (service.store(), &service.counters);
    let (raft, size) = (store.figures().raft, store.here(db_size));
    let (revision, compacted) = store.here(|state| (state.etcd().revision(), state.etcd().compacted()));
    let plain = [
        ("etcd_server_has_leader", "1 if this server hears a leader, else 0.", Gauge(raft.knows_leader.into())),
        ("etcd_server_is_leader", "1 if it leads a majority, else 0.", Gauge((raft.leads && raft.knows_leader).into())),
        ("etcd_server_leader_changes_seen_total", "Leaders that it has seen.", Counter(counters.leaders.load(Relaxed))),
        ("etcd_server_proposals_committed_total", "The last entry that a majority has.", Counter(raft.committed.index)),
        ("etcd_server_proposals_applied_total", "The last entry in this server's state.", Counter(raft.applied.index)),
        ("etcd_mvcc_db_total_size_in_bytes", "The size of the keys, the leases and the history.", Gauge(size)),
        ("etcd_mvcc_db_total_size_in_use_in_bytes", "The same size.", Gauge(size)),
        ("etcd_debugging_mvcc_current_revision", "The revision of the key space.", Gauge(revision)),
        ("etcd_debugging_mvcc_compact_revision", "Its oldest revision that clients can read.", Gauge(compacted)),
    ];
    let quota = store.here(State::storage_quota);
    let quota = quota.map(|quota| ("etcd_server_quota_backend_bytes", "The storage quota.", Gauge(quota)));
    let versions = [
        ("etcd_server_version", "server_version", VERSION),
        ("etcd_cluster_version", "cluster_version", CLUSTER_VERSION.trim_end_matches(".0")),
    ];
    let versions = versions.map(|(name, label, version)| Metric {
        name,
        help: "The version of etcd that this server reports.",
        samples: vec![(Labels::from([(label, version.into())]), Gauge(1))],
    });
    let plain = plain.into_iter().chain(quota).map(|(name, help, value)| Metric::one(name, help, value));
    plain.chain(versions).chain(process::collect(&service.world)).collect()
}
