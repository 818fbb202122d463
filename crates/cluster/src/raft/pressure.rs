//! What a server refuses while the backstop finds its memory nearly full. It does so before the log, so that servers with
//! different memory still get the same result from each entry.

use std::sync::Arc;
use std::time::Duration;

use super::{Raft, RaftInner};
use crate::budget::gauge::{MemoryGauge, MemoryPressure};
use crate::error::{Error, Result};
use crate::state::Command;
use crate::sync::MutexExt;
use crate::{busy, limits};

/// A validation begins only if `VALIDATION_MEMORY` is free below `REFUSE_GROWTH_PERCENT`, or the memory divided by this
/// number.
const VALIDATION_MEMORY_DIVISOR: u64 = 8;
/// A server that has given up a snapshot for lack of memory begins the next one after this time, or when it has more room.
const UNFIT_SNAPSHOT_PAUSE: Duration = Duration::from_secs(60);

/// A snapshot that this server has begun to receive.
#[derive(Clone, Copy)]
pub(super) struct SnapshotAttempt {
    /// The bytes of memory that were free at its start.
    free: u64,
}

impl Raft {
    pub fn attach_gauge(&self, gauge: Arc<MemoryGauge>) {
        let _ = self.inner.gauge.set(gauge);
    }

    /// The memory that this process can have now, if the backstop knows it.
    pub fn measured_memory_limit(&self) -> Option<u64> {
        self.inner.gauge.get().map(|gauge| gauge.reading().1)
    }

    /// The size of all entries since the start.
    pub fn appended_bytes(&self) -> u64 {
        self.inner.wal.appended_bytes()
    }

    /// How often a snapshot or a restore has replaced the whole state since the start.
    pub fn replacements(&self) -> u64 {
        self.inner.published.replacements.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// Refuses a validation whose worst case does not fit. With little memory, the worst case is only a fixed part of
    /// it.
    pub fn admit_validation(&self) -> Result<()> {
        let Some(gauge) = self.inner.gauge.get() else { return Ok(()) };
        let worst = (gauge.reading().1 / VALIDATION_MEMORY_DIVISOR).min(limits::VALIDATION_MEMORY as u64);
        if gauge.has_capacity(worst as usize) { Ok(()) } else { Err(self.inner.out_of_memory(gauge, "a validation")) }
    }
}

impl RaftInner {
    /// Refuses a write that can enlarge the state. Small ones go on for longer, so that locks and health checks do.
    pub(super) fn admit_growth(&self, command: &Command, bytes: usize) -> Result<()> {
        // A restore moves into the memory that is planned for it.
        let is_restore = matches!(command, Command::Restore { .. });
        let level = if is_restore || bytes <= limits::SPARED_ENTRY {
            MemoryPressure::AbortProcedures
        } else {
            MemoryPressure::RefuseGrowth
        };
        let Some(gauge) = self.gauge.get().filter(|gauge| gauge.pressure() >= level) else { return Ok(()) };
        if !self.published.view().state.may_grow(command) {
            Ok(())
        } else if is_restore {
            // Not `Busy`, which is retried: the restore would keep holding the memory that all other writes lack.
            Err(Error::TooLarge(self.out_of_memory(gauge, "a restore, and nothing was restored").to_string()))
        } else {
            Err(self.out_of_memory(gauge, "a write"))
        }
    }

    /// Notes that a snapshot begins, unless the last one did not fit, and this one would not either.
    pub(super) fn begin_snapshot(&self) -> Result<SnapshotAttempt> {
        let Some(gauge) = self.gauge.get() else { return Ok(SnapshotAttempt { free: u64::MAX }) };
        // The free memory counts as larger only if it has grown by more than 1% of the limit.
        let (free, noise) = (gauge.free(), gauge.reading().1 / 100);
        if let Some((ended, last)) = *self.unfit_snapshot.locked()
            && self.world.clock.now().since(ended) < UNFIT_SNAPSHOT_PAUSE
            && free <= last.free + noise
        {
            return Err(self.out_of_memory(gauge, "the leader's snapshot"));
        }
        Ok(SnapshotAttempt { free })
    }

    /// Gives up a snapshot that does not fit beside the old state.
    pub(super) fn admit_snapshot_rows(&self, attempt: SnapshotAttempt) -> Result<()> {
        let Some(gauge) = self.gauge.get().filter(|gauge| gauge.pressure() >= MemoryPressure::AbortProcedures) else {
            return Ok(());
        };
        *self.unfit_snapshot.locked() = Some((self.world.clock.now(), attempt));
        Err(self.out_of_memory(gauge, "the leader's snapshot"))
    }

    fn out_of_memory(&self, gauge: &MemoryGauge, what: &str) -> Error {
        let cause = format!("refused {what}: this server {}", gauge.describe());
        let message = format!("{cause}. Repeat it later, delete data, or give the servers more memory");
        busy::limit_reached(&self.world, format_args!("memory for {what}"), cause, message)
    }
}
