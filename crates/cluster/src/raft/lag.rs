//! The one signal that says whether this server is current, and if not, why (R9).
//!
//! Each read brings the signal up to date, so it also rises while raft's thread is busy, and it falls without delay. A
//! timer reads it for those who only wait. This module never decides what becomes of a request.

use std::fmt;
use std::time::Duration;

use quorate_base::probe;
use tokio::sync::watch;

use super::Raft;
use crate::api::NO_LEADER;
use crate::error::Error;
use crate::limits;
use crate::world::{Instant, ProblemKind};

/// A server counts as lagging if its data can be older than this time plus two leader leases.
const LAG: Duration = Duration::from_secs(2);

/// Why a server is not current.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum LagReason {
    /// Its data is stale, because its disk is full, stalled or slow.
    Disk,
    /// Its data is stale, because it hears no leader that has a majority.
    NoLeader,
    /// Its data is stale, although it hears a leader.
    Behind,
    /// Its data is fresh, but a write that it forwarded to the leader has taken seconds.
    SlowWrites,
}

impl LagReason {
    pub const ALL: &[LagReason] = &[LagReason::Disk, LagReason::NoLeader, LagReason::Behind, LagReason::SlowWrites];

    /// Whether a client that waits at this server misses changes.
    pub fn is_stale(self) -> bool {
        self != LagReason::SlowWrites
    }

    /// Its name in the log and in metrics.
    pub fn label(self) -> &'static str {
        match self {
            LagReason::Disk => "disk",
            LagReason::NoLeader => "no_leader",
            LagReason::Behind => "behind",
            LagReason::SlowWrites => "slow_writes",
        }
    }
}

impl fmt::Display for LagReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            LagReason::Disk => "its disk is full, stalled or slow",
            LagReason::NoLeader => "it reaches no leader that has a majority",
            LagReason::Behind => "it has not caught up with the leader, so its network or its CPU may be too slow",
            LagReason::SlowWrites => "the writes that it forwards to the leader take seconds",
        })
    }
}

#[derive(Default)]
pub(super) struct LagSignal(watch::Sender<LagStatus>);

#[derive(Default)]
struct LagStatus {
    lag: Option<LagReason>,
    /// When the data last became stale. It is when that was noticed, so a pause of the process does not count.
    stale_since: Instant,
}

impl Raft {
    /// Why this server is not current. `None` if it is.
    pub fn lag(&self) -> Option<LagReason> {
        let signal = &self.inner.lag.0;
        let last = signal.borrow().lag;
        if self.measure_lag(last) == last {
            return last;
        }
        // It measures again under the lock, so that no thread publishes an older result than another.
        signal.send_if_modified(|status| self.update_lag(status));
        signal.borrow().lag
    }

    /// Whether the data of this server is [stale](LagReason::is_stale).
    pub fn lags(&self) -> bool {
        self.lag().is_some_and(LagReason::is_stale)
    }

    /// Waits until [`Raft::lag`] meets a condition.
    pub async fn wait_for_lag(&self, condition: impl Fn(Option<LagReason>) -> bool) {
        let mut signal = self.inner.lag.0.subscribe();
        // `self` holds the sender, so this cannot fail.
        while !condition(self.lag()) && signal.changed().await.is_ok() {}
    }

    /// Waits until [`Raft::lags`].
    pub async fn stale(&self) {
        self.wait_for_lag(|lag| lag.is_some_and(LagReason::is_stale)).await;
    }

    /// Waits until the data has been stale for [`limits::LEADER_WAIT`], and at least for [`limits::LAG_GRACE`] from now on.
    /// Returns the error for a read that must not miss a change for longer (R8).
    pub async fn lasting_lag(&self) -> Error {
        let world = &self.inner.world;
        loop {
            self.stale().await;
            let deadline = self.inner.lag.0.borrow().stale_since + limits::LEADER_WAIT;
            let left = deadline.since(world.clock.now()).max(limits::LAG_GRACE);
            // Boxed, because every waiting query holds this future, and few get here.
            Box::pin(world.timeout(left, self.wait_for_lag(|lag| !lag.is_some_and(LagReason::is_stale)))).await;
            if let Some(lag) = self.lag().filter(|lag| lag.is_stale())
                && self.inner.lag.0.borrow().stale_since + limits::LEADER_WAIT <= world.clock.now()
            {
                probe!("a lasting lag ends a read");
                return Error::Retry(format!(
                    "{NO_LEADER} confirms the data of this server, because {lag}. Ask another server, or accept old data \
                     with ?stale"
                ));
            }
        }
    }

    fn measure_lag(&self, last: Option<LagReason>) -> Option<LagReason> {
        let inner = &*self.inner;
        let age = self.last_contact().unwrap_or_else(|| inner.world.clock.now().since(inner.started));
        if age <= max_age(last, inner.multiplier) {
            self.has_stalled_writes().then_some(LagReason::SlowWrites)
        } else if inner.disk_fault().is_some() {
            Some(LagReason::Disk)
        } else if self.knows_leader() {
            Some(LagReason::Behind)
        } else {
            Some(LagReason::NoLeader)
        }
    }

    /// Returns whether the lag has changed.
    fn update_lag(&self, status: &mut LagStatus) -> bool {
        let lag = self.measure_lag(status.lag);
        let problems = self.inner.world.problems();
        let leaderless = lag.filter(|lag| *lag == LagReason::NoLeader);
        problems.replace(ProblemKind::NoLeader, leaderless.map(|lag| ("raft".into(), lag.to_string())));
        // Every reason other than `NoLeader` is reported as a lag.
        problems.replace(ProblemKind::ServerLags, lag.xor(leaderless).map(|lag| (lag.label().into(), lag.to_string())));
        // `stale_since` follows the clock while the data is fresh, and so stops at the update that finds it stale.
        if !status.lag.is_some_and(LagReason::is_stale) {
            status.stale_since = self.inner.world.clock.now();
        }
        std::mem::replace(&mut status.lag, lag) != lag
    }
}

/// The age above which data is stale. It outlasts an election. Stale data must get down to half of it, so that the signal
/// does not flap at a server that stays near the bound.
fn max_age(last: Option<LagReason>, multiplier: u32) -> Duration {
    // A leader's lease is twice `ELECTION`, so this adds two leases.
    let bound = LAG + limits::ELECTION * 4 * multiplier;
    if last.is_some_and(LagReason::is_stale) { bound / 2 } else { bound }
}

/// Runs until the node stops.
pub(super) async fn run(raft: Raft) {
    loop {
        raft.inner.world.sleep(limits::FITNESS_POLL).await;
        raft.lag();
    }
}
