//! What elections need beyond openraft's timers.
//!
//! No follower begins an election while it hears a leader. So a leader that has lost its majority, or has handed over,
//! must be silent for a while ([`is_paused`]).
//!
//! Random timeouts separate candidates only if they differ by more than a message takes. Between distant servers, most
//! elections would end in a split vote. So when the pre-votes of two servers cross, only the better candidate gets one:
//! that with the newer log, or else with the larger id. Refusing a pre-vote is always safe.

use std::collections::BTreeMap;
use std::time::Duration;

use openraft::raft::VoteRequest;
use uuid::Uuid;

use super::types::{LogId, TypeConfig, Vote};
use crate::limits;
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::Instant;

/// A leader stops its heartbeats after this time without a quorum, at `raft_multiplier` 1. Above the longest gap
/// between two responses that arrive in time.
const QUORUM_LOSS: Duration = Duration::from_millis(1_500);

/// Whether a leader must be silent now, `idle` after it last had a majority or has handed over. Its silence lets the
/// others elect a leader. But they may also need its log, which can be the newest, so it pauses and continues in turn.
pub(super) fn is_paused(idle: Duration, multiplier: u32) -> bool {
    let period = (limits::QUORUM_LOSS_PAUSE * multiplier).as_millis();
    // The time after `QUORUM_LOSS` is cut into periods. The first one is a pause, and so is every second one.
    idle.checked_sub(QUORUM_LOSS * multiplier).is_some_and(|lost| (lost.as_millis() / period).is_multiple_of(2))
}

#[derive(Default)]
pub(super) struct ElectionCampaign {
    /// The pre-votes of this server that have no response yet, by their receivers.
    open: Mutex<BTreeMap<Uuid, OpenPreVote>>,
    /// The last leader that has announced its successor, and when.
    transfer: Mutex<Option<(Vote, Instant)>>,
}

#[derive(Clone, Copy, PartialEq)]
struct OpenPreVote {
    term: u64,
    rank: CandidateRank,
    /// A receiver that never responds must not be refused for ever.
    until: Instant,
}

/// A candidate's last entry and its id. The greater pair is the better candidate.
type CandidateRank = (Option<LogId>, Uuid);

fn rank(request: &VoteRequest<TypeConfig>) -> CandidateRank {
    (request.last_log_id, request.vote.leader_id.voted_for)
}

/// A pre-vote is open until this is dropped.
pub(super) struct OpenPreVoteHandle<'a>(&'a ElectionCampaign, Uuid, OpenPreVote);

impl ElectionCampaign {
    fn open(&self) -> MutexGuard<'_, BTreeMap<Uuid, OpenPreVote>> {
        self.open.locked()
    }

    pub(super) fn note_transfer(&self, from: Vote, now: Instant) {
        *self.transfer.locked() = Some((from, now));
    }

    /// Whether to refuse the entries of a leader whose successor has not taken over. On a slow link they can arrive
    /// for minutes.
    pub(super) fn ignores(&self, leader: &Vote, now: Instant, multiplier: u32) -> bool {
        let transfer = *self.transfer.locked();
        transfer.is_some_and(|(from, at)| from == *leader && is_paused(now.since(at), multiplier))
    }

    /// Notes a pre-vote of this server. It counts for at most `time`.
    pub(super) fn send(
        &self,
        to: Uuid,
        request: &VoteRequest<TypeConfig>,
        now: Instant,
        time: Duration,
    ) -> OpenPreVoteHandle<'_> {
        let open = OpenPreVote { term: request.vote.leader_id.term, rank: rank(request), until: now + time };
        self.open().insert(to, open);
        OpenPreVoteHandle(self, to, open)
    }

    /// Whether another server's pre-vote has crossed one of this server, and this server is the better candidate.
    pub(super) fn outranks(&self, request: &VoteRequest<TypeConfig>, now: Instant) -> bool {
        let (other, term) = (rank(request), request.vote.leader_id.term);
        self.open()
            .get(&other.1)
            .is_some_and(|campaign| campaign.term == term && now < campaign.until && campaign.rank > other)
    }
}

impl Drop for OpenPreVoteHandle<'_> {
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

    #[test]
    fn a_leader_that_does_not_work_pauses_and_continues_in_turn() {
        let paused = |millis, multiplier| is_paused(Duration::from_millis(millis), multiplier);
        let pauses = [0, 1_400, 1_600, 3_900, 4_100, 6_600].map(|idle| paused(idle, 1));
        assert_eq!(pauses, [false, false, true, true, false, true]);
        assert_eq!([1_600, 3_100].map(|idle| paused(idle, 2)), [false, true]);
    }

    #[test]
    fn only_the_leader_that_has_handed_over_is_ignored() {
        let [old, new] = [1, 2].map(|term| Vote::new_committed(term, Uuid::from_u128(1)));
        let (campaign, now) = (ElectionCampaign::default(), Instant::default());
        campaign.note_transfer(old, now);
        let later = now + QUORUM_LOSS;
        assert!(!campaign.ignores(&old, now, 1), "its successor may need its last entries");
        assert!(campaign.ignores(&old, later, 1) && !campaign.ignores(&new, later, 1));
    }

    #[test]
    fn of_two_crossing_pre_votes_the_better_candidate_gets_one() {
        let request = |id, term, last| VoteRequest::new(Vote::new(term, Uuid::from_u128(id)), Some(log_id((1, last))));
        let (campaign, now, time) = (ElectionCampaign::default(), Instant::default(), Duration::from_secs(1));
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
