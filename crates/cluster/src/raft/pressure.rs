//! What a server refuses while the backstop finds its memory nearly full. It does so before the log, so that servers with
//! different memory still get the same result from each entry.

use std::sync::Arc;

use super::{Inner, Raft};
use crate::budget::gauge::{Gauge, Pressure};
use crate::error::{Error, Result};
use crate::state::Command;
use crate::{busy, limits};

impl Raft {
    pub(crate) fn attach_gauge(&self, gauge: Arc<Gauge>) {
        let _ = self.inner.gauge.set(gauge);
    }

    /// The size of all entries since the start.
    pub(crate) fn appended_bytes(&self) -> u64 {
        self.inner.wal.appended_bytes()
    }

    /// How often a snapshot or a restore has replaced the whole state since the start.
    pub(crate) fn replacements(&self) -> u64 {
        self.inner.published.replacements.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// Refuses a validation whose worst case does not fit. A server below the planned size assumes a milder case.
    pub(crate) fn admit_validation(&self) -> Result<()> {
        let Some(gauge) = self.inner.gauge.get() else { return Ok(()) };
        let worst = (gauge.reading().1 / limits::VALIDATION_MEMORY_DIVISOR).min(limits::VALIDATION_MEMORY as u64);
        if gauge.has_room(worst as usize) { Ok(()) } else { Err(self.inner.out_of_memory(gauge, "a validation")) }
    }
}

impl Inner {
    /// Refuses a write that can enlarge the state. Small ones go on for longer, so that locks and health checks do.
    pub(super) fn admit_growth(&self, command: &Command, bytes: usize) -> Result<()> {
        // A restore moves into the memory that is planned for it.
        let is_spared = bytes <= limits::SPARED_ENTRY || matches!(command, Command::Restore { .. });
        let level = if is_spared { Pressure::Procedures } else { Pressure::Growth };
        match self.gauge.get().filter(|gauge| gauge.pressure() >= level) {
            Some(gauge) if self.published.view().state.may_grow(command) => Err(self.out_of_memory(gauge, "a write")),
            _ => Ok(()),
        }
    }

    /// Gives up a snapshot that does not fit beside the old state.
    pub(super) fn admit_snapshot_rows(&self) -> Result<()> {
        match self.gauge.get().filter(|gauge| gauge.pressure() >= Pressure::Procedures) {
            Some(gauge) => Err(self.out_of_memory(gauge, "the leader's snapshot")),
            None => Ok(()),
        }
    }

    fn out_of_memory(&self, gauge: &Gauge, what: &str) -> Error {
        let (used, limit) = gauge.reading();
        let cause = format!(
            "refused {what}: this server uses {} of its {} MiB of memory (limits.memory)",
            used / limits::MIB as u64,
            limit / limits::MIB as u64
        );
        let message = format!("{cause}. Repeat it later, delete data, or give the servers more memory");
        busy::limit_reached(&self.world, format_args!("memory for {what}"), cause, message)
    }
}
