//! A state that lacks the last writes of its cluster: that of a recovery, or of another cluster's backup (R4, G1.9).
//!
//! The missing writes can have granted any lock, so all locks are delayed, and not only those that are held here. The
//! delay is a guess from the sessions that the state knows, and an operator can replace it.
//!
//! A recovery continues without the majority of the servers. It restores the survivor's state like the backup of another
//! cluster: indexes and fences jump ahead, and all sessions end.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::formats::RECOVERED_FORMAT;
use super::lifecycle::RestoreContext;
use super::metadata::{ClusterMetadata, RestoreOrigin};
use super::refusal::{self, Refusal};
use super::{CommandExecution, Key, LogTime, State, WatchSubject};
use crate::error::Result;
use crate::limits::{MAX_RECOVERY_DELAY, MIN_RECOVERY_DELAY};

/// For how long no lock is granted after the restore of another cluster's backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreDelay {
    pub duration: Duration,
    /// Whether it is the rest of the delay that an operator has set for this restore.
    pub is_chosen: bool,
}

impl RestoreDelay {
    /// The cluster version from which on there is one.
    pub const FIRST_VERSION: u8 = 13;
}

impl State {
    /// How long a recovery delays all locks: as long as the holder of any known session or lock may rely on it.
    pub fn recovery_delay(&self) -> Duration {
        let sessions = self.sessions.iter().map(|(_, row)| row.session.life() + row.session.lock_delay);
        let delays = self.delays.iter().filter(|(key, _)| !self.is_claim_delay(key));
        let delays = delays.map(|(_, until)| remaining(until, self.log_time));
        let semantics = self.semantics();
        let etcd = semantics.protects_etcd_holders().then(|| self.etcd.reliance());
        let zookeeper = self.zookeeper.reliance(self.log_time, semantics);
        sessions
            .chain(delays)
            .chain(etcd)
            .chain([zookeeper, self.longest_revocation()])
            .fold(MIN_RECOVERY_DELAY, Duration::max)
    }

    /// The delay if this cluster now restored a backup of another one. `None` before [`RestoreDelay::FIRST_VERSION`].
    pub fn delay_for_restore(&self, backup: &State) -> Option<RestoreDelay> {
        if !self.semantics().foreign_restore_delays_all_locks() {
            return None;
        }
        let running = self.delays.all().map_or(Duration::ZERO, |until| remaining(until, self.log_time));
        let is_chosen = self.metadata().chosen_delay.is_some();
        let duration = if is_chosen { running } else { running.max(backup.recovery_delay()) };
        Some(RestoreDelay { duration, is_chosen })
    }

    /// The delay with which the last restore has begun, if its backup was of another cluster.
    pub fn last_restore_delay(&self) -> Option<RestoreDelay> {
        self.metadata().restore_delay
    }

    /// Whether an operator has set the delay for the restore that this cluster waits for.
    pub fn is_lock_delay_chosen(&self) -> bool {
        self.metadata().chosen_delay.is_some()
    }

    /// Sets the delay of all locks, so that the first restore keeps it. If that restore was faster, this replaces its delay.
    pub(super) fn choose_lock_delay(
        &mut self,
        delay: Duration,
        step: &mut CommandExecution<'_>,
    ) -> refusal::Result<()> {
        check_lock_delay(delay)?;
        if self.epoch == 0 {
            self.set_metadata(ClusterMetadata { chosen_delay: Some(delay), ..self.metadata() })?;
        }
        self.delay_all_locks(delay, step);
        Ok(())
    }

    /// Begins the [`RestoreDelay`], once all other delays of the restore are set.
    pub(super) fn delay_unknown_locks(&mut self, at: &RestoreContext<'_>) {
        let Some(delay) = at.delay else { return };
        // An operator's delay of zero also ends the delays of etcd's locks, as it would if it came after the restore.
        if at.current.metadata().chosen_delay == Some(Duration::ZERO) {
            self.end_claim_delays();
        }
        self.delays.set_all(at.now + delay.duration);
    }

    /// Makes this state the first one of a recovered cluster.
    ///
    /// # Errors
    /// If no indexes are left.
    pub fn recover(&mut self) -> Result<()> {
        self.recover_at(0)
    }

    /// Like `recover`, at a time in milliseconds since 1970. A later recovery from the same data then gives out higher
    /// fences.
    ///
    /// # Errors
    /// If no indexes are left.
    pub fn recover_at(&mut self, time: u64) -> Result<()> {
        let (delay, mut touched) = (self.recovery_delay(), Vec::new());
        let mut step = CommandExecution::new(self.revision + 1, 0, self.log_time, &mut touched);
        step.spares_locks = self.semantics().folders_spare_locks();
        let origin = RestoreOrigin { id: Uuid::nil(), time, cluster: None };
        self.replace(&self.backup(), true, Some(origin), None, &mut step)?;
        self.revision = step.revision;
        // The delay of all locks, set below, covers those of single locks. Only etcd's are kept, which can be longer.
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
    pub(super) fn delay_all_locks(&mut self, delay: Duration, step: &mut CommandExecution<'_>) {
        if delay.is_zero() {
            self.end_claim_delays();
        }
        self.delays.set_all(step.time + delay);
        self.park_loaded();
        step.touch(WatchSubject::Lock, Key::from(""));
    }

    fn end_claim_delays(&mut self) {
        self.delays = self.delays.filtered(|key| !self.is_claim_delay(key));
    }
}

/// Refuses a delay of all locks that no session can need.
pub(super) fn check_lock_delay(delay: Duration) -> refusal::Result<()> {
    if delay > MAX_RECOVERY_DELAY { Err(Refusal::ClusterLockDelayTooLong) } else { Ok(()) }
}

fn remaining(until: LogTime, now: LogTime) -> Duration {
    Duration::from_millis(until.0.saturating_sub(now.0))
}
