//! The metrics of a server: its log, its state and raft.

use std::sync::atomic::Ordering::Relaxed;

use super::MetricValue::{Counter, Gauge, Seconds, Timer};
use super::{MetricFamily, MetricValue};
use crate::raft::{LagReason, Raft, RaftActivityCounters};
use crate::storage::CheckpointStore;
use crate::store::StoreMetrics;

pub fn collect(store: &StoreMetrics) -> Vec<MetricFamily> {
    let (raft, catalog) = (&store.raft, store.catalog);
    let mut metrics: Vec<MetricFamily> = [
        (
            "quorate_raft_leads",
            "1 if this server is the leader and has a quorum, else 0.",
            Gauge((raft.leads && raft.knows_leader).into()),
        ),
        (
            "quorate_raft_knows_leader",
            "1 if this server is in contact with a leader, else 0.",
            Gauge(raft.knows_leader.into()),
        ),
        ("quorate_raft_term", "Raft's term.", Gauge(raft.term)),
        ("quorate_raft_voters", "Servers that vote.", Gauge(raft.voters as u64)),
        ("quorate_raft_committed_index", "Index of the last committed log entry.", Gauge(raft.committed.index)),
        (
            "quorate_raft_applied_index",
            "Index of the last log entry applied on this server.",
            Gauge(raft.applied.index),
        ),
        ("quorate_log_last_index", "Index of this server's last Raft log entry.", Gauge(raft.last.index)),
        ("quorate_log_bytes", "Size of the recent Raft log. A checkpoint shrinks it.", Gauge(raft.log_bytes)),
        ("quorate_log_appended_bytes_total", "Bytes appended to the Raft log.", Counter(raft.appended_bytes)),
        ("quorate_log_sync_seconds", "Latency of Raft log writes, including fsync.", Timer(raft.syncs)),
        ("quorate_checkpoint_index", "Index of the last log entry in the checkpoint.", Gauge(raft.checkpoint.index)),
        ("quorate_index", "The newest index that clients can see.", Gauge(store.index)),
        ("quorate_blocking_queries", "Blocking queries and streams that wait.", Gauge(store.waiting as u64)),
        ("quorate_keys", "Keys in the key-value store.", Gauge(store.keys as u64)),
        ("quorate_sessions", "Open sessions.", Gauge(store.sessions as u64)),
        (
            "quorate_leases",
            "Session leases that this server tracks: 0 except on the leader.",
            Gauge(store.leases as u64),
        ),
        ("quorate_lock_waiters", "Sessions that wait in the queues of locks.", Gauge(store.lock_waiters as u64)),
        ("quorate_catalog_nodes", "Nodes in the catalog.", Gauge(catalog.nodes as u64)),
        ("quorate_catalog_instances", "Instances of services in the catalog.", Gauge(catalog.instances as u64)),
        ("quorate_catalog_checks", "Checks in the catalog.", Gauge(catalog.checks as u64)),
    ]
    .map(|(name, help, value)| MetricFamily::one(name, help, value))
    .into();
    if let Some(silence) = raft.last_contact {
        let help = "How stale this server's data can be: 0 on a leader with a quorum.";
        metrics.push(MetricFamily::one("quorate_raft_last_contact_seconds", help, Seconds(silence)));
    }
    metrics
}

pub fn activity(activity: &RaftActivityCounters) -> [MetricFamily; 3] {
    let (candidacies, won) = (activity.candidacies.load(Relaxed), activity.elections_won.load(Relaxed));
    [
        (
            "quorate_raft_commit_seconds",
            "Time from a write's proposal on the leader until it is applied.",
            MetricValue::times(&activity.commits),
        ),
        ("quorate_raft_candidacies_total", "Elections that this server has begun.", Counter(candidacies)),
        ("quorate_raft_elections_won_total", "Elections that this server has won.", Counter(won)),
    ]
    .map(|(name, help, value)| MetricFamily::one(name, help, value))
}

pub fn fitness(raft: &Raft, relayed: u64) -> [MetricFamily; 3] {
    [
        (
            "quorate_raft_lags",
            "1 if the data of this server is seconds out of date, else 0.",
            Gauge(raft.lags().into()),
        ),
        (
            "quorate_relayed_requests_total",
            "Requests forwarded to another server because this server lagged.",
            Counter(relayed),
        ),
        (
            "quorate_raft_resignations_total",
            "Leadership transfers caused by this server's slow disk or network.",
            Counter(raft.resignations()),
        ),
    ]
    .map(|(name, help, value)| MetricFamily::one(name, help, value))
}

/// Why this server lags, and what it does for followers that lag.
pub fn catch_up(raft: &Raft) -> Vec<MetricFamily> {
    let lag = raft.lag();
    let sample = |cause: &LagReason| ([("cause", cause.label().into())].into(), Gauge((lag == Some(*cause)).into()));
    let help = "1 if this server lags for the labelled cause, else 0.";
    let stats = raft.retention_stats();
    vec![
        MetricFamily { name: "quorate_raft_lag_cause", help, samples: LagReason::ALL.iter().map(sample).collect() },
        MetricFamily::one(
            "quorate_log_disk_bytes",
            "Size of the Raft log on disk, including entries kept for followers.",
            Gauge(stats.disk_bytes),
        ),
        MetricFamily::one(
            "quorate_log_read_failures_total",
            "Failures to read entries for a follower.",
            Counter(stats.read_failures),
        ),
        MetricFamily::one(
            "quorate_raft_snapshots_sent_total",
            "Snapshots that this server has begun to send.",
            Counter(stats.snapshots_sent),
        ),
    ]
}

pub fn checkpoint(store: &dyn CheckpointStore) -> MetricFamily {
    let help = "Failures to write the checkpoint, or to merge its files. The agent logs why.";
    MetricFamily::one("quorate_checkpoint_failures_total", help, Counter(store.failures()))
}

pub fn storage(state: &crate::state::State) -> impl Iterator<Item = MetricFamily> + use<> {
    let help = "The storage quota. Above it, writes that add data are refused.";
    let quota = state.storage_quota().map(|quota| MetricFamily::one("quorate_storage_quota_bytes", help, Gauge(quota)));
    [MetricFamily::one("quorate_stored_bytes", "The size of the data.", Gauge(state.stored_bytes()))]
        .into_iter()
        .chain(quota)
}
