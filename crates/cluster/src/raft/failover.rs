//! Replaces a leader whose process has ended, without waiting for timers.
//!
//! The kernel closes the connections of such a process, and refuses new ones. A follower that sees both, and hears nothing
//! for a moment, asks for pre-votes. The others grant one only if they have seen the same. So a follower that has merely
//! lost its own connection deposes nobody. A machine that is off or cut off refuses nothing, and is left to the timers.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::TransferLeaderRequest;
use tokio::sync::Notify;
use uuid::Uuid;

use super::types::Vote;
use super::{Inner, Raft};
use crate::limits;
use crate::sync::{Mutex, PoisonError};
use crate::world::Instant;

#[derive(Default)]
pub(super) struct Failover {
    /// Tells that a connection of the leader has ended.
    disconnected: Notify,
    /// The last leader that has refused a connection, and when it did.
    refused: Mutex<Option<(Vote, Instant)>>,
}

impl Inner {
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

    /// Whether a leader that this server took for dead is heard again. openraft would not protect it for the rest of its term.
    pub(super) fn has_leader_returned(&self) -> bool {
        let refused = *self.failover.refused.lock().unwrap_or_else(PoisonError::into_inner);
        refused.zip(self.links.contact.heard()).is_some_and(|((leader, at), silence)| {
            let limit = self.world.clock.now().since(at).min(limits::ELECTION * self.multiplier);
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
        let fresh = (limits::FAILOVER_SILENCE * self.multiplier).saturating_sub(silence);
        fresh.max(self.grants.remaining(self.world.clock.now()))
    }

    /// Ends openraft's lease of a leader, and asks for pre-votes. Does nothing while a read lease lasts.
    pub(super) async fn depose(&self, leader: Vote) {
        let now = self.world.clock.now();
        let Some(_suspended) = self.grants.suspend(now) else { return };
        let before = self.failover.refused.lock().unwrap_or_else(PoisonError::into_inner).replace((leader, now));
        if before.is_none_or(|(known, _)| known != leader) {
            tracing::info!(leader = %leader.leader_id.voted_for, "the leader refuses connections, so it is replaced at once");
        }
        // A transfer to another server does nothing else. Both calls fail only if raft has stopped.
        let transfer = TransferLeaderRequest::new(leader, leader.leader_id.voted_for, None);
        let _ = self.raft.handle_transfer_leader(transfer).await;
        if self.disk_fault().is_none() && self.followed() == Some(leader) {
            let _ = self.raft.trigger().elect(true).await;
        }
    }

    /// Repeats the attempt, because the port can close a moment after the connection, and the others can notice it later.
    async fn replace(&self, leader: Vote) {
        let clock = &self.world.clock;
        let deadline = clock.now() + self.committed_for() + limits::FAILOVER;
        let mut probes = limits::FAILOVER_PROBES;
        while probes > 0 && clock.now() < deadline && self.followed() == Some(leader) {
            if !self.refuses(leader.leader_id.voted_for).await {
                probes -= 1;
            } else if self.followed() == Some(leader) && self.committed_for().is_zero() {
                self.depose(leader).await;
            }
            // At random, so that two followers do not stay in step.
            let jitter = Duration::from_micros(self.world.entropy.below(limits::FAILOVER_RETRY.as_micros() as u64));
            self.world.sleep(limits::FAILOVER_RETRY + jitter).await;
        }
    }
}

/// Runs until the node stops.
pub(super) async fn run(raft: Raft) {
    loop {
        raft.inner.failover.disconnected.notified().await;
        if let Some(leader) = raft.inner.followed() {
            raft.inner.replace(leader).await;
        }
    }
}
