//! What clients did with locks and believed of them, in true time: what `check::locks` checks.

use std::fmt;
use std::time::Duration;

use super::player::RecordedClient;

/// What clients did with locks, and believed.
#[derive(Debug, Default)]
pub struct LockHistory {
    /// Every hold, from the response that granted it to the end of the belief.
    pub claims: Vec<LockBelief>,
    /// Every fenced write that was done.
    pub writes: Vec<FencedWrite>,
    /// Every acquisition of a client of whom no earlier request for the lock may still be on its way.
    pub grants: Vec<LockGrant>,
    /// Who was seen waiting.
    pub glimpses: Vec<QueueObservation>,
}

impl LockHistory {
    /// The largest fence that a lock was held under.
    pub fn last_fence(&self, lock: &str) -> u64 {
        self.claims.iter().filter(|claim| claim.lock == lock).map(|claim| claim.fence).max().unwrap_or(0)
    }
}

/// A request for a lock that was granted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockGrant {
    /// The lock.
    pub lock: String,
    /// Who asked.
    pub session: String,
    /// When it asked.
    pub sent: Duration,
    /// When it was completed.
    pub completed: Duration,
    /// The fence.
    pub fence: u64,
}

impl fmt::Display for LockGrant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LockGrant { lock, session, sent, completed, fence, .. } = self;
        write!(f, "the request of session {session} for {lock} ({sent:.3?} to {completed:.3?}, fence {fence})")
    }
}

/// A look at a lock's queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueObservation {
    /// The lock.
    pub lock: String,
    /// When it was looked at, from the request to the response.
    pub seen: (Duration, Duration),
    /// The sessions that waited.
    pub queue: Vec<String>,
}

/// A client's belief that it holds a lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockBelief {
    /// Who.
    pub client: RecordedClient,
    /// What.
    pub lock: String,
    /// Under which fence.
    pub fence: u64,
    /// Since when.
    pub from: Duration,
    /// Until when.
    pub until: Duration,
}

impl fmt::Display for LockBelief {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (from, until) = (self.from.as_secs_f64(), self.until.as_secs_f64());
        write!(f, "{} held {} under fence {} from {from:.3} to {until:.3} s", self.client, self.lock, self.fence)
    }
}

/// A write that was allowed because a lock was held under a fence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FencedWrite {
    /// The lock.
    pub lock: String,
    /// The fence.
    pub fence: u64,
    /// The revision of the write.
    pub revision: u64,
}

impl fmt::Display for FencedWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "fence {} of {} at revision {}", self.fence, self.lock, self.revision)
    }
}
