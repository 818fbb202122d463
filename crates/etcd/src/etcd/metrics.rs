//! The metrics of etcd's API, and the page `/metrics` with the names that etcd's alerts and dashboards read.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::maintenance::{CLUSTER_VERSION, VERSION};
use super::router::ROUTES;
use super::status::GrpcCode;
use super::{EtcdService, short_id};
use crate::api::metrics::Labels;
use crate::meter::LatencyMeter;
use crate::state::State;
use crate::sync::{Mutex, MutexExt};
use crate::telemetry::metrics::MetricValue::{self, Counter, Gauge, Times};
use crate::telemetry::metrics::{MetricFamily, process, to_prometheus};

#[derive(Default)]
pub(super) struct EtcdCounters {
    calls: CallCounters,
    events: AtomicU64,
    /// The term of the last leader that this server has seen, and how many it has seen.
    term: AtomicU64,
    leaders: AtomicU64,
    /// Each open watch holds a reference.
    watches: Arc<()>,
}

/// In the order of [`ROUTES`].
struct CallCounters(Vec<RouteCounters>);

impl Default for CallCounters {
    fn default() -> Self {
        CallCounters(ROUTES.iter().map(|_| RouteCounters::default()).collect())
    }
}

/// A call counts when its response begins.
#[derive(Default)]
struct RouteCounters {
    succeeded: AtomicU64,
    failed: Mutex<BTreeMap<GrpcCode, u64>>,
    times: LatencyMeter,
}

/// A watch counts as open until this is dropped.
pub(super) type OpenWatch = Arc<()>;

impl EtcdCounters {
    pub fn count(&self, route: usize, failure: Option<GrpcCode>, took: Duration) {
        let calls = &self.calls.0[route];
        calls.times.add(took);
        match failure {
            Some(code) => *calls.failed.locked().entry(code).or_default() += 1,
            None => _ = calls.succeeded.fetch_add(1, Relaxed),
        }
    }

    pub fn sent(&self, events: usize) {
        self.events.fetch_add(events as u64, Relaxed);
    }

    /// Counts a change of leader if `applied`, the term of the last applied entry, is new. Each leader begins its term
    /// with an entry.
    pub fn note_term(&self, applied: u64) {
        self.leaders.fetch_add((self.term.swap(applied, Relaxed) != applied).into(), Relaxed);
    }

    pub fn open_watch(&self) -> OpenWatch {
        self.watches.clone()
    }
}

pub(super) fn collect(service: &EtcdService) -> Vec<MetricFamily> {
    let (keys, counters) = (service.store().read_local(|state| state.etcd().clone()), &service.counters);
    let calls = ROUTES.iter().zip(&counters.calls.0).flat_map(|(route, calls)| {
        let labels = |result: &str| Labels::from([("call", route.name.into()), ("result", result.into())]);
        let failed = calls.failed.locked().values().sum();
        [(labels("error"), Counter(failed)), (labels("ok"), Counter(calls.succeeded.load(Relaxed)))]
    });
    let calls =
        MetricFamily { name: "quorate_etcd_calls_total", help: "Calls of etcd's API.", samples: calls.collect() };
    let others = [
        ("quorate_etcd_revision", "The revision of etcd's key space.", Gauge(keys.revision())),
        ("quorate_etcd_compacted_revision", "The oldest readable etcd revision.", Gauge(keys.compacted())),
        ("quorate_etcd_keys", "Keys in etcd's key space.", Gauge(keys.key_count() as u64)),
        ("quorate_etcd_leases", "Leases in etcd's key space.", Gauge(keys.lease_count() as u64)),
        (
            "quorate_etcd_history_bytes",
            "Size of the etcd history, up to the free quota or etcd.history_bytes.",
            Gauge(keys.history().bytes()),
        ),
        (
            "quorate_etcd_watches",
            "Open etcd watches on this server.",
            Gauge(Arc::strong_count(&counters.watches) as u64 - 1),
        ),
        ("quorate_etcd_events_total", "Watch events sent to clients.", Counter(counters.events.load(Relaxed))),
    ];
    others.into_iter().map(|(name, help, value)| MetricFamily::one(name, help, value)).chain([calls]).collect()
}

/// In the text format of Prometheus.
pub(super) fn page(service: &EtcdService) -> String {
    to_prometheus(with_names_of_etcd(service))
}

fn with_names_of_etcd(service: &EtcdService) -> Vec<MetricFamily> {
    let (store, counters) = (service.store(), &service.counters);
    let (raft, size) = (store.metrics().raft, store.read_local(State::stored_bytes));
    let (revision, compacted) = store.read_local(|state| (state.etcd().revision(), state.etcd().compacted()));
    let diagnostics = store.raft().diagnostics();
    let plain = [
        (
            "etcd_server_has_leader",
            "1 if this server is in contact with a leader, else 0.",
            Gauge(raft.knows_leader.into()),
        ),
        (
            "etcd_server_is_leader",
            "1 if this server is the leader and has a quorum, else 0.",
            Gauge((raft.leads && raft.knows_leader).into()),
        ),
        ("etcd_server_leader_changes_seen_total", "Leader changes seen.", Counter(counters.leaders.load(Relaxed))),
        (
            "etcd_server_proposals_committed_total",
            "Index of the last committed log entry.",
            Counter(raft.committed.index),
        ),
        ("etcd_server_proposals_applied_total", "Index of the last applied log entry.", Counter(raft.applied.index)),
        ("etcd_server_proposals_failed_total", "Failed Raft proposals.", Counter(diagnostics.failed_proposals)),
        ("etcd_disk_wal_fsync_duration_seconds", "Raft log fsync latency.", Times(diagnostics.log_syncs.into())),
        ("etcd_disk_backend_commit_duration_seconds", "Checkpoint duration.", Times(diagnostics.checkpoints.into())),
        // Alerts divide it by the quota. The history would raise false ones, because it fills what the data leave.
        ("etcd_mvcc_db_total_size_in_bytes", "The size of the data that the quota counts.", Gauge(size)),
        ("etcd_mvcc_db_total_size_in_use_in_bytes", "Equals etcd_mvcc_db_total_size_in_bytes.", Gauge(size)),
        ("etcd_debugging_mvcc_current_revision", "The revision of the key space.", Gauge(revision)),
        ("etcd_debugging_mvcc_compact_revision", "The oldest readable etcd revision.", Gauge(compacted)),
    ];
    let quota = store.read_local(State::storage_quota);
    let quota = quota.map(|quota| ("etcd_server_quota_backend_bytes", "The storage quota.", Gauge(quota)));
    let versions = [
        ("etcd_server_version", "server_version", VERSION),
        ("etcd_cluster_version", "cluster_version", CLUSTER_VERSION.trim_end_matches(".0")),
    ];
    let versions = versions.map(|(name, label, version)| MetricFamily {
        name,
        help: "The version of etcd that this server reports.",
        samples: vec![(Labels::from([(label, version.into())]), Gauge(1))],
    });
    let plain = plain.into_iter().chain(quota).map(|(name, help, value)| MetricFamily::one(name, help, value));
    let to = |server| Labels::from([("To", format!("{:x}", short_id(server)))]);
    let peers = [
        MetricFamily {
            name: "etcd_network_peer_round_trip_time_seconds",
            help: "Round trips of a periodic call to each other server.",
            samples: diagnostics.round_trips.into_iter().map(|(id, times)| (to(id), Times(times.into()))).collect(),
        },
        MetricFamily {
            name: "etcd_network_peer_sent_failures_total",
            help: "Failed periodic calls to each other server.",
            samples: diagnostics.failed_calls.into_iter().map(|(id, count)| (to(id), Counter(count))).collect(),
        },
    ];
    plain.chain(versions).chain(peers).chain(grpc(counters)).chain(process::collect(&service.world)).collect()
}

/// The calls, with the names and labels of gRPC's middleware for Prometheus.
fn grpc(counters: &EtcdCounters) -> [MetricFamily; 2] {
    let mut handled = Vec::new();
    let mut times = Vec::new();
    for (route, calls) in ROUTES.iter().zip(&counters.calls.0) {
        let labels = route.grpc_labels();
        let failed = calls.failed.locked().clone().into_iter().map(|(code, count)| (format!("{code:?}"), count));
        for (code, count) in failed.chain([("OK".into(), calls.succeeded.load(Relaxed))]) {
            handled.push((labels.clone().into_iter().chain([("grpc_code", code)]).collect(), Counter(count)));
        }
        if calls.times.read().times > 0 {
            times.push((labels, MetricValue::times(&calls.times)));
        }
    }
    [
        MetricFamily {
            name: "grpc_server_handled_total",
            help: "gRPC calls, by their initial status.",
            samples: handled,
        },
        MetricFamily {
            name: "grpc_server_handling_seconds",
            help: "The time until a response begins.",
            samples: times,
        },
    ]
}
