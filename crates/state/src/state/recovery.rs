//! The state of a server that continues without the majority of its cluster (R4, G1.9).
//!
//! The lost servers may have acknowledged writes that this state lacks. So it is restored like the backup of another
//! cluster: indexes and fences jump ahead, and all sessions end. The missing writes can have granted any lock, so all
//! locks are delayed, and not only those that are held here.

use std::time::Duration;

use uuid::Uuid;

use super::facts::RestoreOrigin;
use super::formats::RECOVERED_FORMAT;
use super::{Key, LogTime, State, Step, Subject};
use crate::error::Result;
use crate::limits::MIN_RECOVERY_DELAY;

impl State {
    /// How long a recovery delays all locks: as long as the holder of any known session or lock may rely on it.
    pub fn recovery_delay(&self) -> Duration {
        let sessions = self.sessions.iter().map(|(_, row)| row.session.life() + row.session.lock_delay);
        let delays = self.delays.iter().filter(|(key, _)| !self.is_claim_delay(key));
        let delays = delays.map(|(_, until)| remaining(until, self.log_time));
        let semantics = self.semantics();
        let etcd = semantics.protects_etcd_holders().then(|| self.etcd.reliance());
        let zookeeper = self.zookeeper.reliance(self.log_time, semantics);
        sessions.chain(delays).chain(etcd).chain([zookeeper]).fold(MIN_RECOVERY_DELAY, Duration::max)
    }

    /// Makes this state the first one of a recovered cluster.
    ///
    /// # Errors
    /// If no indexes are left.
    pub fn recover(&mut self) -> Result<()> {
        self.recover_at(0)
    }

    /// The same at a time, in milliseconds since 1970. A later recovery from the same data then gives out higher fences.
    ///
    /// # Errors
    /// If no indexes are left.
    pub fn recover_at(&mut self, time: u64) -> Result<()> {
        let (delay, mut touched) = (self.recovery_delay(), Vec::new());
        let mut step = Step::new(self.revision + 1, 0, self.log_time, &mut touched);
        let origin = RestoreOrigin { id: Uuid::nil(), time, cluster: None };
        self.replace(&self.backup(), true, Some(origin), None, &mut step)?;
        self.revision = step.revision;
        // The delay of all locks covers the others.
        self.delays = self.delays.filtered(|key| self.is_claim_delay(key));
        self.upgrade(RECOVERED_FORMAT, false);
        self.delay_all_locks(delay, &mut step);
        Ok(())
    }

    /// How much longer all locks, or some of etcd's, are delayed, counted from the last entry.
    pub fn lock_delay(&self) -> Duration {
        self.delays
            .all()
            .max(self.claims_delayed_until())
            .map_or(Duration::ZERO, |until| remaining(until, self.log_time))
    }

    /// Grants no lock for this long. Holders keep theirs. Zero also ends the delays of etcd's locks, which can be long.
    pub(super) fn delay_all_locks(&mut self, delay: Duration, step: &mut Step<'_>) {
        if delay.is_zero() {
            self.delays = self.delays.filtered(|key| !self.is_claim_delay(key));
        }
        self.delays.set_all(step.time + delay);
        self.park_loaded();
        step.touch(Subject::Lock, Key::from(""));
    }
}

fn remaining(until: LogTime, now: LogTime) -> Duration {
    Duration::from_millis(until.0.saturating_sub(now.0))
}
