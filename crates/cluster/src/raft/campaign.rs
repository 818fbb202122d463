//! Breaks the tie between two servers that begin an election at the same time.
//!
//! Random timeouts separate candidates only if they differ by more than a message takes. Between distant servers, most
//! elections would end in a split vote. So when the pre-votes of two servers cross, only the better candidate gets one:
//! that with the newer log, or else with the larger id. Refusing a pre-vote is always safe.

use std::collections::BTreeMap;
use std::time::Duration;

use openraft::raft::VoteRequest;
use uuid::Uuid;

use super::types::{LogId, TypeConfig};
use crate::sync::{Mutex, MutexGuard, PoisonError};
use crate::world::Instant;

/// The pre-votes of this server that have no answer yet, by their receivers.
#[derive(Default)]
pub(super) struct Campaign(Mutex<BTreeMap<Uuid, Open>>);

#[derive(Clone, Copy, PartialEq)]
struct Open {
    term: u64,
    rank: Rank,
    /// A receiver that never answers must not be refused for ever.
    until: Instant,
}

type Rank = (Option<LogId>, Uuid);

fn rank(request: &VoteRequest<TypeConfig>) -> Rank {
    (request.last_log_id, request.vote.leader_id.voted_for)
}

/// A pre-vote is open until this is dropped.
pub(super) struct Sent<'a>(&'a Campaign, Uuid, Open);

impl Campaign {
    fn open(&self) -> MutexGuard<'_, BTreeMap<Uuid, Open>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes a pre-vote of this server. It counts for at most `time`.
    pub(super) fn send(&self, to: Uuid, request: &VoteRequest<TypeConfig>, now: Instant, time: Duration) -> Sent<'_> {
        let open = Open { term: request.vote.leader_id.term, rank: rank(request), until: now + time };
        self.open().insert(to, open);
        Sent(self, to, open)
    }

    /// Whether another server's pre-vote has crossed one of this server, and this server is the better candidate.
    pub(super) fn outranks(&self, request: &VoteRequest<TypeConfig>, now: Instant) -> bool {
        let (other, term) = (rank(request), request.vote.leader_id.term);
        self.open().get(&other.1).is_some_and(|own| own.term == term && now < own.until && own.rank > other)
    }
}

impl Drop for Sent<'_> {
    fn drop(&mut self) {
        let mut open = self.0.open();
        if open.get(&self.1) == Some(&self.2) {
            open.remove(&self.1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::message::log_id;
    use crate::raft::types::Vote;

    #[test]
    fn of_two_crossing_pre_votes_the_better_candidate_gets_one() {
        let request = |id, term, last| VoteRequest::new(Vote::new(term, Uuid::from_u128(id)), Some(log_id((1, last))));
        let (campaign, now, time) = (Campaign::default(), Instant::default(), Duration::from_secs(1));
        let sent = [1, 3].map(|to| campaign.send(Uuid::from_u128(to), &request(2, 5, 10), now, time));
        assert!(campaign.outranks(&request(1, 5, 10), now), "the same log, and a smaller id");
        assert!(campaign.outranks(&request(3, 5, 9), now), "an older log");
        assert!(!campaign.outranks(&request(3, 5, 10), now));
        assert!(!campaign.outranks(&request(1, 5, 11), now));
        assert!(!campaign.outranks(&request(1, 6, 10), now), "another term");
        assert!(!campaign.outranks(&request(1, 5, 10), now + time), "it does not answer");
        drop(sent);
        assert!(!campaign.outranks(&request(1, 5, 10), now), "it has answered");
    }
}
