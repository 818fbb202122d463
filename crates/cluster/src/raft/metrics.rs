//! Metrics of raft on this server.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;

use super::Raft;
use super::types::{LogId, to_position};
use crate::meter::{LatencyMeter, MeterSummary};
use crate::storage::wal::LogPosition;

/// For a missing entry, term and index are 0.
#[derive(Debug, Clone, PartialEq)]
pub struct ConsensusMetrics {
    /// `Leader`, `Follower`, `Candidate` or `Learner`.
    pub state: String,
    /// Whether this server is the leader and ready to act.
    pub leads: bool,
    /// Whether this server can hear a leader.
    pub knows_leader: bool,
    /// See [`Raft::last_contact`].
    pub last_contact: Option<Duration>,
    pub term: u64,
    /// The number of voting servers.
    pub voters: usize,
    /// The last entry that a majority has.
    pub committed: LogPosition,
    /// The last entry in the state.
    pub applied: LogPosition,
    /// The last entry in the log.
    pub last: LogPosition,
    /// The last entry in the checkpoint.
    pub checkpoint: LogPosition,
    /// The size of all entries in the log.
    pub log_bytes: u64,
    /// The size of all entries since the node started.
    pub appended_bytes: u64,
    /// The synced writes since the node started.
    pub syncs: MeterSummary,
}

/// What raft has done on this server since its start.
#[derive(Debug, Default)]
pub struct RaftActivityCounters {
    /// From the proposal of a write on the leader until it is applied.
    pub commits: LatencyMeter,
    pub candidacies: AtomicU64,
    pub elections_won: AtomicU64,
}

/// A server's role, term and leader at one moment. Read separately, a term can come with the leader of the term before.
pub struct ElectionState {
    role: ServerState,
    term: u64,
    pub leader_address: Option<String>,
}

impl Raft {
    pub fn activity(&self) -> &RaftActivityCounters {
        &self.inner.activity
    }

    pub fn metrics(&self) -> ConsensusMetrics {
        let inner = &*self.inner;
        let (state, term) = {
            let metrics = inner.raft.metrics();
            let metrics = metrics.borrow_watched();
            (format!("{:?}", metrics.state), metrics.current_term)
        };
        let data = inner.raft.data_metrics().borrow_watched().clone();
        let position = |log_id: Option<LogId>| log_id.as_ref().map(to_position).unwrap_or_default();
        ConsensusMetrics {
            state,
            leads: self.is_leader(),
            knows_leader: self.knows_leader(),
            last_contact: self.last_contact(),
            term,
            voters: self.voters().len(),
            committed: position(data.cluster_committed),
            applied: position(data.last_applied),
            last: position(data.last_log),
            checkpoint: position(data.snapshot),
            log_bytes: inner.wal.usage(0).total,
            appended_bytes: inner.wal.appended_bytes(),
            syncs: inner.wal.syncs(),
        }
    }

    pub fn election_state(&self) -> ElectionState {
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let leader = metrics.current_leader.and_then(|id| metrics.membership_config.membership().get_node(&id));
        let leader_address = leader.map(|member| member.address.clone());
        ElectionState { role: metrics.state, term: metrics.current_term, leader_address }
    }

    /// The same metrics for people, with Consul's names where they exist.
    pub fn stats(&self) -> BTreeMap<&'static str, String> {
        self.stats_with(&self.election_state())
    }

    pub fn stats_with(&self, election: &ElectionState) -> BTreeMap<&'static str, String> {
        let metrics = self.metrics();
        BTreeMap::from([
            ("applied_index", metrics.applied.index.to_string()),
            ("commit_index", metrics.committed.index.to_string()),
            ("last_log_index", metrics.last.index.to_string()),
            ("last_log_term", metrics.last.term.to_string()),
            ("last_snapshot_index", metrics.checkpoint.index.to_string()),
            ("last_snapshot_term", metrics.checkpoint.term.to_string()),
            ("log_bytes", metrics.log_bytes.to_string()),
            ("num_peers", metrics.voters.saturating_sub(1).to_string()),
            ("state", format!("{:?}", election.role)),
            ("term", election.term.to_string()),
        ])
    }
}
