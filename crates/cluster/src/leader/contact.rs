//! When a leader did not hear its majority.
//!
//! To a leader that is cut off, all others seem to fail. It stays the leader if they cannot elect another one, and what
//! it has proposed is committed when they are back. So that time must count against nobody (N5).

use std::time::Duration;

use crate::limits;
use crate::raft::Raft;
use crate::sync::{Mutex, MutexExt};
use crate::world::{Instant, World};

/// A leader's contact with its majority, in one term.
pub(super) struct QuorumContact(Mutex<QuorumGaps>);

/// The times without a majority.
#[derive(Debug, Clone, Copy)]
pub(super) struct QuorumGaps {
    /// When the last one ended, or else when the term began. Probes from before prove nothing.
    pub(super) last: Instant,
    total: Duration,
}

impl QuorumGaps {
    /// `now` minus all gaps so far: a clock that stands still without a majority. A gap pauses the timeouts and does
    /// not restart them, so a majority with a slow disk only delays the detection of a dead server.
    pub(super) fn clock(&self, now: Instant) -> Instant {
        Instant::default() + now.since(Instant::default() + self.total)
    }
}

impl QuorumContact {
    pub(super) fn new(elected: Instant) -> QuorumContact {
        QuorumContact(Mutex::new(QuorumGaps { last: elected, total: Duration::ZERO }))
    }

    pub(super) fn gaps(&self) -> QuorumGaps {
        *self.0.locked()
    }

    /// Records the gaps until it is dropped.
    pub(super) async fn monitor(&self, world: &World, raft: &Raft) {
        loop {
            let before = world.clock.now();
            world.sleep(limits::RECONCILE).await;
            if !raft.hears_majority() {
                self.lose(before, world.clock.now());
            }
        }
    }

    fn lose(&self, from: Instant, until: Instant) {
        let mut gaps = self.0.locked();
        *gaps = QuorumGaps { last: until, total: gaps.total + until.since(from) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_time_with_a_majority_counts() {
        let at = |seconds| Instant::default() + Duration::from_secs(seconds);
        let contact = QuorumContact::new(at(10));
        let silent = contact.gaps().clock(at(11));
        contact.lose(at(12), at(20));
        contact.lose(at(22), at(23));
        let gaps = contact.gaps();
        assert_eq!((gaps.clock(at(25)).since(silent), gaps.last), (Duration::from_secs(5), at(23)));
    }
}
