//! The settings of autopilot: when servers get a vote, and when dead servers are removed.
//!
//! They are replicated, so every leader uses the same settings. The first leader copies them from its own
//! configuration. After that, an operator changes them. `leader/autopilot` acts on them.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::lifecycle::RestoreContext;
use super::table::{self, Table, TableRow};
use super::{CommandExecution, Key, WatchSubject};
use crate::codec::stored;

/// When servers get a vote, and when dead servers are removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutopilotConfig {
    /// Whether dead servers are removed.
    pub cleanup_dead_servers: bool,
    /// A healthy server responds to a heartbeat within this time.
    pub last_contact_threshold: Duration,
    /// A healthy server is at most this many log entries behind the leader.
    pub max_trailing_logs: u64,
    /// At least this many voters are left when dead servers are removed.
    pub min_quorum: u64,
    /// How long a server must be healthy to get a vote, or dead to be removed.
    pub server_stabilization_time: Duration,
}

/// The stored settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutopilotRow {
    pub config: AutopilotConfig,
    /// The revision of the first settings.
    pub create_index: u64,
    /// The revision of the last change.
    pub modify_index: u64,
}

impl AutopilotRow {
    /// The backup may be of a smaller cluster, whose minimum would let autopilot remove a voter that this one needs.
    pub(super) fn restored(&self, at: &RestoreContext<'_>) -> Option<AutopilotRow> {
        let current = at.current.autopilot.config().filter(|_| at.current.semantics().restore_keeps_safeguards());
        let min_quorum = self.config.min_quorum.max(current.map_or(0, |current| current.config.min_quorum));
        let config = AutopilotConfig { min_quorum, ..self.config };
        Some(AutopilotRow { config, create_index: at.revision, modify_index: at.revision })
    }
}

stored!(AutopilotRow, "settings of autopilot", version 1);

impl TableRow for AutopilotRow {
    const TABLE: u8 = table::id::AUTOPILOT;
}

/// The settings. Missing until a leader has stored them.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AutopilotTable {
    /// At most one row. Its key is empty.
    pub(super) rows: Table<AutopilotRow>,
}

impl AutopilotTable {
    pub fn config(&self) -> Option<&AutopilotRow> {
        self.rows.get(b"").map(|row| &**row)
    }

    /// Changes the settings. With `cas`, only if their ModifyIndex is this one. If it is 0, only if there are none.
    pub(super) fn set(&mut self, config: AutopilotConfig, cas: Option<u64>, step: &mut CommandExecution<'_>) -> bool {
        let old = self.config().copied();
        if cas.is_some_and(|cas| cas != old.map_or(0, |old| old.modify_index)) {
            return false;
        }
        if old.is_none_or(|old| old.config != config) {
            let create_index = old.map_or(step.revision, |old| old.create_index);
            self.load(Key::from(""), AutopilotRow { config, create_index, modify_index: step.revision });
            step.touch(WatchSubject::Autopilot, Key::from(""));
        }
        true
    }

    pub(super) fn load(&mut self, key: Key, row: AutopilotRow) {
        self.rows.insert(key, row);
    }
}
