//! Decides which terms a server believes.
//!
//! A term counts elections. Anybody who reaches the server port can claim any term. If one server believes it, soon all
//! do, and no term ever goes back. After the largest number, no election would be possible. A large jump alone is no
//! sign of a lie, because a server can have missed many elections. So the limit is the number of elections that can
//! have happened at all ([`newest`]).
//!
//! Every term below [`UNDOUBTED`] is believed. No cluster reaches this number by itself. Above it, the limit rises with
//! the wall clock, and faster than elections can happen. So even after the highest possible lie, the next election is
//! possible at once. A server whose clock is behind takes part again as soon as its clock has reached that time.

use std::sync::Arc;

use crate::error::{Error, Result};
use crate::raft::types::Vote;
use crate::storage::Wal;
use crate::storage::wal::{self, LogPosition};
use crate::world::{Clock, WallTime};

/// With a thousand elections a second, a cluster would reach this in 34 years.
const UNDOUBTED: u64 = 1 << 40;
/// No server believes more than this, whatever its clock says. Old versions believed any term, and may have stored one.
const END: u64 = 1 << 62;
/// If a server's own term is above the limit, it may have missed this number of elections. It is small, so that
/// repeated lies cannot outrun the clock.
const MISSED: u64 = 64;

/// The newest term that a server in `local_term` believes. It is [`UNDOUBTED`] plus one for each microsecond since
/// 1970, and at least `MISSED` above the server's own.
fn newest(local_term: u64, wall: WallTime) -> u64 {
    let possible = UNDOUBTED.saturating_add(wall.0.saturating_mul(1000)).min(END);
    possible.max(local_term.saturating_add(MISSED))
}

/// Checks the terms in messages of other servers.
#[derive(Clone)]
pub(crate) struct TermValidator {
    clock: Arc<dyn Clock>,
    wal: Wal,
}

impl TermValidator {
    pub fn new(clock: Arc<dyn Clock>, wal: Wal) -> Self {
        TermValidator { clock, wal }
    }

    /// Refuses a vote with an impossible term. Every message to openraft contains a vote, and nothing in it has a later
    /// term.
    pub(crate) fn believe(&self, vote: &Vote) -> Result<()> {
        let (term, local_term) = (vote.leader_id.term, self.wal.vote().map_or(0, |vote| vote.term));
        if term <= newest(local_term, self.clock.wall()) {
            return Ok(());
        }
        Err(Error::Request(format!("term {term} is impossible, there were never so many elections: check the clocks")))
    }
}

/// The vote that a server uses after a restart. If its term is impossible, and the log has no such term, it was a lie.
/// There was no election in that term, so the server can forget the vote. The vote that replaces it must be later than
/// all true ones.
pub(crate) fn remembered(stored: wal::WalVote, last: Option<LogPosition>) -> wal::WalVote {
    let last = last.map_or(0, |last| last.term);
    if stored.term <= END || last > END {
        return stored;
    }
    tracing::warn!(term = stored.term, "forgets a vote in an impossible term");
    wal::WalVote { term: last + UNDOUBTED, candidate: 0, committed: false }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: WallTime = WallTime(1_800_000_000_000);

    #[test]
    fn a_server_that_was_away_for_any_time_believes_the_others_whatever_its_clock_says() {
        for wall in [WallTime(0), NOW, WallTime(u64::MAX)] {
            assert!(newest(1, wall) >= 1 << 40);
        }
    }

    #[test]
    fn after_the_highest_term_that_is_believed_there_is_room_for_every_election() {
        let mut term = newest(1, NOW);
        for millis in 1..1000 {
            assert!(term < u64::MAX >> 10);
            term += 1;
            let late = WallTime(NOW.0 + millis);
            assert!(newest(1, late) >= term, "a server that missed all of them");
            assert!(newest(term - 1, WallTime(0)) >= term, "one whose clock is wrong");
        }
    }

    #[test]
    fn only_a_vote_that_no_election_can_have_been_for_is_forgotten() {
        let vote = |term| wal::WalVote { term, candidate: 7, committed: false };
        let last = |term| Some(LogPosition { term, index: 9 });
        for (stored, log) in [(vote(3), last(3)), (vote(END), last(3)), (vote(u64::MAX), last(u64::MAX - 1))] {
            assert_eq!(remembered(stored, log), stored);
        }
        let instead = remembered(vote(u64::MAX), last(3));
        assert!(instead.term >= UNDOUBTED && instead.term < newest(0, WallTime(1)), "{instead:?}");
    }
}
