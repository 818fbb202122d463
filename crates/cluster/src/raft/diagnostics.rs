//! What a server measures of its disk, its peers and its proposals.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use uuid::Uuid;

use super::{Raft, RaftServerInfo};
use crate::meter::{LatencyMeter, MeterDistribution};
use crate::sync::{Mutex, MutexExt};

/// The measurements since the server's start.
#[non_exhaustive]
pub struct RaftDiagnostics {
    /// The writes of the log, each with its sync.
    pub log_syncs: MeterDistribution,
    pub checkpoints: MeterDistribution,
    /// The writes through this server that got no result from the log.
    pub failed_proposals: u64,
    /// The round trips of the periodic call to each other server.
    pub round_trips: BTreeMap<Uuid, MeterDistribution>,
    /// How often that call has failed.
    pub failed_calls: BTreeMap<Uuid, u64>,
}

#[derive(Default)]
pub(super) struct DiagnosticsRecorder {
    checkpoints: Arc<LatencyMeter>,
    failed_proposals: AtomicU64,
    peers: Mutex<BTreeMap<Uuid, PeerMeasurements>>,
}

#[derive(Default)]
struct PeerMeasurements {
    round_trips: LatencyMeter,
    failures: u64,
}

impl DiagnosticsRecorder {
    pub fn new(checkpoints: Arc<LatencyMeter>) -> DiagnosticsRecorder {
        DiagnosticsRecorder { checkpoints, ..DiagnosticsRecorder::default() }
    }

    pub fn count_failed_proposal(&self) {
        self.failed_proposals.fetch_add(1, Relaxed);
    }

    /// A call that has failed has no round trip.
    pub fn record_call(&self, server: Uuid, round_trip: Option<Duration>) {
        let mut peers = self.peers.locked();
        let peer = peers.entry(server).or_default();
        match round_trip {
            Some(time) => peer.round_trips.add(time),
            None => peer.failures += 1,
        }
    }

    /// Forgets all other servers.
    pub fn retain(&self, servers: &[RaftServerInfo]) {
        self.peers.locked().retain(|id, _| servers.iter().any(|server| server.id == *id));
    }
}

impl Raft {
    pub fn diagnostics(&self) -> RaftDiagnostics {
        let recorder = &self.inner.diagnostics;
        let log_syncs = self.inner.wal.sync_times();
        let peers = recorder.peers.locked();
        RaftDiagnostics {
            log_syncs,
            checkpoints: recorder.checkpoints.distribution(),
            failed_proposals: recorder.failed_proposals.load(Relaxed),
            round_trips: peers.iter().map(|(id, peer)| (*id, peer.round_trips.distribution())).collect(),
            failed_calls: peers.iter().map(|(id, peer)| (*id, peer.failures)).collect(),
        }
    }
}
