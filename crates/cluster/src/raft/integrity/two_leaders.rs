//! Stops a server if one cluster has two leaders that Raft cannot reconcile.
//!
//! A term has one leader, as long as no server forgets anything. A server forgets if its disk or its virtual machine is
//! rolled back, or if it runs on a copy. Then a term can get a second leader in two ways:
//!
//! - The server goes back to the time when it was the only voter. It elects itself at once, in the term in which the
//!   others elect its successor. `data_loss.rs` does not stop it, because it knows no member that it could ask.
//! - The server votes a second time in one term, before it has met a server that remembers the first vote.
//!
//! Neither leader gives way to the other, and their logs have different entries with the same term and index. So one
//! side must stop. [`decide`] says which.

use openraft::async_runtime::WatchReceiver;
use tokio::sync::watch;
use uuid::Uuid;

use super::data_loss::REFUSED;
use crate::error::{Error, Result};
use crate::raft::contact::LeaderProgress;
use crate::raft::types::Vote;
use crate::raft::{Raft, membership};
use crate::storage::small;

/// The reason why this server stops, once there is one.
pub(in crate::raft) type StopReason = watch::Sender<Option<Error>>;

/// Who supports the leader that a server follows. That leader can be the server itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LeaderSupport {
    /// The server leads, and its log names no other voter.
    OnlyItself,
    /// A majority of several voters has responded to the leader lately.
    Majority,
    NoMajority,
}

/// What a server does with the message of a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LeaderMessageVerdict {
    /// Raft decides as usual.
    Pass,
    /// The server ignores this leader, and continues.
    Refuse,
    Stop,
}

/// Decides for a server with `local_vote`, which has a message from `leader`.
fn decide(local_vote: &Vote, support: LeaderSupport, leader: &Vote, leader_has_majority: bool) -> LeaderMessageVerdict {
    // There is no conflict if this server follows no leader, follows the same one, or is in a later term.
    if !local_vote.committed
        || local_vote.leader_id.voted_for == leader.leader_id.voted_for
        || leader.leader_id.term < local_vote.leader_id.term
    {
        return LeaderMessageVerdict::Pass;
    }
    match support {
        // Nobody can be elected without the only voter. So the cluster has grown, and this server has forgotten it.
        LeaderSupport::OnlyItself => LeaderMessageVerdict::Stop,
        // An ordinary successor.
        _ if leader.leader_id.term > local_vote.leader_id.term => LeaderMessageVerdict::Pass,
        // One term has two leaders. The side with a majority continues, and its messages stop the other side.
        LeaderSupport::Majority => LeaderMessageVerdict::Refuse,
        LeaderSupport::NoMajority if leader_has_majority => LeaderMessageVerdict::Stop,
        // Either side may still get its majority back.
        LeaderSupport::NoMajority => LeaderMessageVerdict::Refuse,
    }
}

impl Raft {
    /// Checks the sender of entries or of a heartbeat.
    ///
    /// # Errors
    /// If it is a second leader. This server may stop then.
    pub(in crate::raft) fn check_leader(&self, leader: &Vote, progress: &LeaderProgress) -> Result<()> {
        let local_vote = self.inner.raft.server_metrics().borrow_watched().vote;
        if local_vote == *leader {
            return Ok(());
        }
        let support = match (self.leads_alone(), self.knows_leader()) {
            (true, _) => LeaderSupport::OnlyItself,
            (false, true) => LeaderSupport::Majority,
            (false, false) => LeaderSupport::NoMajority,
        };
        let has_majority = u128::from(progress.silence) <= membership::max_silence(self.inner.multiplier).as_millis();
        let finding = || {
            let [first, second] = [&local_vote, leader].map(|vote| vote.leader_id);
            format!(
                "server {} leads term {}, and server {} leads term {}",
                first.voted_for, first.term, second.voted_for, second.term
            )
        };
        match decide(&local_vote, support, leader, has_majority) {
            LeaderMessageVerdict::Pass => Ok(()),
            LeaderMessageVerdict::Refuse => Err(Error::Retry(format!("the cluster has two leaders: {}", finding()))),
            LeaderMessageVerdict::Stop => Err(self.stop_for_second_leader(&finding())),
        }
    }

    /// Takes the error for a `peer` that remembers more of this server than this server does. Usually the members are
    /// asked whether that is true. An only voter cannot ask a peer that its log lacks, and the peer's leader sends it
    /// nothing else while the two disagree. So it stops now.
    pub(in crate::raft) fn check_forgotten_member(&self, peer: Uuid, error: Error) -> Error {
        match error {
            Error::Retry(reason) if self.leads_alone() && !self.inner.links.is_member(&peer) => self
                .stop_for_second_leader(&format!(
                    "this server leads alone, but server {peer} belongs to its cluster too, and {reason}"
                )),
            error => error,
        }
    }

    /// Whether this server has elected itself as the only voter.
    fn leads_alone(&self) -> bool {
        let metrics = self.inner.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let id = self.rpc_identity().node;
        metrics.vote == Vote::new_committed(metrics.vote.leader_id.term, id)
            && metrics.membership_config.voter_ids().eq([id])
    }

    fn stop_for_second_leader(&self, finding: &str) -> Error {
        let error = Error::Operator(format!(
            "the cluster has two leaders: {finding}. The disk or the virtual machine of a server was rolled back, or a \
             server runs on a copy. This server's data cannot be trusted, and the others lack what only it has \
             acknowledged. On another server, remove this one (quorate operator raft remove-peer). Then move its data \
             directory away, and let it join as a new server, without -bootstrap or -init"
        ));
        self.inner.second_leader.send_replace(Some(error.clone()));
        error
    }

    /// Waits until this server has to stop, and the reason is on disk. Otherwise it would lead again after a restart.
    pub(in crate::raft) async fn stopped_by_second_leader(&self) -> Error {
        let mut reason = self.inner.second_leader.subscribe();
        let error = reason.wait_for(Option::is_some).await.ok().and_then(|error| error.clone());
        let Some(error) = error else { return std::future::pending().await };
        let path = self.inner.links.cluster.file(REFUSED);
        if let Err(failed) = small::replace(&self.inner.world, &path, |_| error.to_string().into_bytes()).await {
            tracing::error!(error = %failed, path = %path.display(), "cannot store that this data is refused");
        }
        error
    }
}

#[cfg(test)]
mod tests {
    use super::LeaderMessageVerdict::{Pass, Refuse, Stop};
    use super::LeaderSupport::{Majority, NoMajority, OnlyItself};
    use super::*;

    #[test]
    fn the_side_without_a_majority_of_the_real_cluster_stops() {
        let [one, two] = [1, 2].map(Uuid::from_u128);
        let leads = Vote::new_committed;
        // The server's own vote and its support, the sender and whether it has a majority, and the verdict.
        let table = [
            (leads(5, one), OnlyItself, leads(5, two), true, Stop),
            (leads(5, one), OnlyItself, leads(5, two), false, Stop),
            (leads(5, one), OnlyItself, leads(6, two), true, Stop),
            // A late message of a server that was removed.
            (leads(5, one), OnlyItself, leads(4, two), true, Pass),
            (leads(5, one), Majority, leads(5, two), true, Refuse),
            (leads(5, one), Majority, leads(5, two), false, Refuse),
            (leads(5, one), NoMajority, leads(5, two), true, Stop),
            (leads(5, one), NoMajority, leads(5, two), false, Refuse),
            // Ordinary Raft: a successor, the same leader, and a candidate that has lost.
            (leads(5, one), Majority, leads(6, two), true, Pass),
            (leads(5, one), NoMajority, leads(6, two), true, Pass),
            (leads(5, one), NoMajority, leads(5, one), true, Pass),
            (Vote::new(5, one), NoMajority, leads(5, two), true, Pass),
        ];
        for (local_vote, support, leader, has_majority, verdict) in table {
            assert_eq!(
                decide(&local_vote, support, &leader, has_majority),
                verdict,
                "{local_vote} {support:?} {leader} {has_majority}"
            );
        }
    }
}
