//! Replaces a leader whose process has ended, without waiting for timers.
//!
//! The kernel closes the connections of such a process, and refuses new ones. A follower that sees both, and hears nothing
//! for a moment, requests pre-votes. The others grant one only if they have seen the same. So a follower that has
//! merely lost its own connection deposes nobody. A machine that is off or cut off refuses nothing, and is left to the
//! timers.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::TransferLeaderRequest;
use quorate_base::probe;
use tokio::sync::{Notify, RwLock};
use uuid::Uuid;

use super::types::Vote;
use super::{Raft, RaftInner};
use crate::limits;
use crate::sync::{Mutex, MutexExt};
use crate::world::Instant;

/// How long a follower tries to replace a leader that refuses connections. Then the election timeout applies.
const FAILOVER: Duration = Duration::from_millis(500);
/// The pause between attempts to replace a leader early is one to two times this value.
const FAILOVER_RETRY: Duration = Duration::from_millis(15);
/// How many times a follower probes the leader's port after the leader's connection has closed.
const FAILOVER_PROBES: usize = 4;

#[derive(Default)]
pub(super) struct FastFailover {
    /// Tells that a connection of the leader has ended.
    disconnected: Notify,
    /// The last leader that has refused a connection, and when it did.
    refused: Mutex<Option<(Vote, Instant)>>,
    /// Held for reading while openraft handles a request for a vote, and for writing by `depose`. So a server that has
    /// just voted does not begin another election.
    pub(super) voting: RwLock<()>,
}

impl RaftInner {
    /// The vote of the other server that this one follows.
    pub(super) fn followed(&self) -> Option<Vote> {
        let vote = self.raft.server_metrics().borrow_watched().vote;
        (vote.committed && vote.leader_id.voted_for != self.joining.id).then_some(vote)
    }

    /// A connection from this server has ended.
    pub(super) fn disconnected(&self, peer: Uuid) {
        if self.followed().is_some_and(|leader| leader.leader_id.voted_for == peer) {
            self.failover.disconnected.notify_one();
        }
    }

    /// Whether a leader that this server took for dead is heard again. `depose` has ended openraft's lease of it for
    /// the rest of its term. So this server refuses votes itself, until the earliest time at which a timer begins an
    /// election.
    pub(super) fn has_leader_returned(&self) -> bool {
        let refused = *self.failover.refused.locked();
        refused.zip(self.links.contact.heard()).is_some_and(|((leader, at), silence)| {
            // The leader must have been heard after the refusal, and within its lease (twice `ELECTION`) plus one
            // timeout.
            let limit = self.world.clock.now().since(at).min(limits::ELECTION * 3 * self.multiplier);
            self.followed() == Some(leader) && silence < limit
        })
    }

    /// Whether every known address of a server refuses connections.
    async fn refuses(&self, server: Uuid) -> bool {
        let probe = async |address: SocketAddr| {
            let outcome = self.world.timeout(limits::HEARTBEAT_TIMEOUT, self.world.net.connect(address)).await;
            matches!(outcome, Some(Err(error)) if error.kind() == ErrorKind::ConnectionRefused)
        };
        let refusals = join_all(self.links.addresses(server).into_iter().map(probe)).await;
        !refusals.is_empty() && !refusals.contains(&false)
    }

    /// How long the leader may still count on this server, if no further message of it arrives.
    fn committed_for(&self) -> Duration {
        let silence = self.links.contact.heard().unwrap_or_else(|| self.world.clock.now().since(self.started));
        limits::FAILOVER_SILENCE.saturating_sub(silence).max(self.grants.remaining(self.world.clock.now()))
    }

    /// Ends openraft's lease of a leader, and requests pre-votes. Does nothing while a read lease lasts.
    pub(super) async fn depose(&self, leader: Vote) {
        let now = self.world.clock.now();
        let (Some(_suspended), Ok(_not_voting)) = (self.grants.suspend(now), self.failover.voting.try_write()) else {
            return;
        };
        debug_assert!(self.grants.remaining(now).is_zero(), "R1: a server deposes a leader that has its lease");
        let before = self.failover.refused.locked().replace((leader, now));
        if before.is_none_or(|(known, _)| known != leader) {
            probe!("a leader that refuses connections is replaced at once");
            tracing::info!(leader = %leader.leader_id.voted_for, "the leader refuses connections, so it is replaced at once");
        }
        // A transfer from the leader to itself only ends openraft's lease here. The calls fail only if raft has
        // stopped.
        let transfer = TransferLeaderRequest::new(leader, leader.leader_id.voted_for, None);
        let _ = self.raft.handle_transfer_leader(transfer).await;
        // Ask openraft itself whether it still follows `leader`, because the metrics show a new vote only after its
        // sync.
        let follows = self.raft.with_raft_state(move |state| *state.vote_ref() == leader).await;
        if matches!(follows, Ok(true)) && self.disk_fault().is_none() {
            let _ = self.raft.trigger().elect(true).await;
        }
    }

    /// Whether the process of a server has ended. It probes several times, because the port can close a moment after
    /// the connection.
    async fn has_ended(&self, server: Uuid) -> bool {
        for _ in 0..FAILOVER_PROBES {
            if self.refuses(server).await {
                return true;
            }
            self.pause().await;
        }
        false
    }

    /// Deposes a leader whose process has ended, once it no longer counts on this server. It repeats that, because the
    /// other followers can notice the end later. A process that listens again meanwhile does not lead.
    async fn replace(&self, leader: Vote) {
        let deadline = self.world.clock.now() + self.committed_for() + FAILOVER;
        while self.world.clock.now() < deadline && self.followed() == Some(leader) {
            if self.committed_for().is_zero() {
                self.depose(leader).await;
            }
            self.pause().await;
        }
    }

    /// Sleeps for a random time, so that two followers do not stay in step.
    async fn pause(&self) {
        let jitter = Duration::from_micros(self.world.entropy.below(FAILOVER_RETRY.as_micros() as u64));
        self.world.sleep(FAILOVER_RETRY + jitter).await;
    }
}

/// Runs until the node stops.
pub(super) async fn run(raft: Raft) {
    loop {
        raft.inner.failover.disconnected.notified().await;
        if let Some(leader) = raft.inner.followed()
            && raft.inner.has_ended(leader.leader_id.voted_for).await
        {
            raft.inner.replace(leader).await;
        }
    }
}
