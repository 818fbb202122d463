//! The memory of the smallest server, as a fact of the cluster. The default quota and the capacity for a restore follow
//! from it, so every server decides alike, whatever memory it has itself.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::declared::TableDeclaration;
use super::lifecycle::{OnRestore, TableLifecycle};
use super::memory_plan::default_quota;
use super::table::{self, TableRow};
use super::{Key, State};
use crate::codec::stored;
use crate::limits::DEFAULT_QUOTA;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ClusterMemorySizing {
    memory: Option<u64>,
    /// No operator has chosen the quota.
    has_default_quota: bool,
}

stored!(ClusterMemorySizing, "memory of the servers", version 10);

impl TableRow for ClusterMemorySizing {
    const TABLE: u8 = table::id::SIZING;
}

pub(super) static SIZING: TableDeclaration<ClusterMemorySizing> = TableDeclaration {
    name: "memory of the servers",
    kind: "Cluster",
    of: |state| &state.sizing,
    load: |state, key, row| drop(Arc::make_mut(&mut state.sizing).insert(key, row)),
    lifecycle: TableLifecycle::unsaved(
        |state| state.sizing = Arc::default(),
        OnRestore::Keep(|state, at| state.sizing = at.current.sizing.clone()),
    ),
};

impl State {
    /// The smallest `limits.memory` among the servers, once a leader has stored it.
    pub fn server_memory(&self) -> Option<u64> {
        self.sizing().memory
    }

    /// Stores the smallest server's memory. The quota follows it, unless an operator has chosen one.
    pub(super) fn set_server_memory(&mut self, memory: u64) {
        let sizing = ClusterMemorySizing { memory: Some(memory), ..self.sizing() };
        let mut quota = self.storage_quota().unwrap_or_default();
        if sizing.has_default_quota {
            // A small server that joins does not stop the writes of a working cluster.
            quota = default_quota(memory).max(quota.min(self.sufficient_quota()));
        }
        self.store_quota(quota, sizing);
    }

    pub(super) fn set_quota(&mut self, quota: u64) {
        self.store_quota(quota, ClusterMemorySizing { has_default_quota: false, ..self.sizing() });
    }

    /// Raises the quota after an upgrade, or the restore of an older backup, has changed how data is counted. `counted`
    /// is the size by the old rules. The quota grows in the same proportion as the size, but not beyond
    /// `sufficient_quota`.
    pub(super) fn convert_quota(&mut self, counted: u64) {
        let Some(quota) = self.storage_quota() else { return };
        let scaled = u128::from(quota) * u128::from(self.stored_bytes()) / u128::from(counted.max(1));
        let converted = scaled.min(self.sufficient_quota().into()) as u64;
        if converted > quota {
            self.store_quota(converted, self.sizing());
        }
    }

    /// A quota of which the data fills two thirds, which is too little for a warning.
    fn sufficient_quota(&self) -> u64 {
        self.stored_bytes() / 2 * 3
    }

    /// The stored sizing. Without a row, a quota of exactly `DEFAULT_QUOTA` counts as not chosen by an operator.
    fn sizing(&self) -> ClusterMemorySizing {
        let unknown =
            ClusterMemorySizing { memory: None, has_default_quota: self.storage_quota() == Some(DEFAULT_QUOTA) };
        self.sizing.get(b"").map_or(unknown, |sizing| **sizing)
    }

    fn store_quota(&mut self, quota: u64, sizing: ClusterMemorySizing) {
        let Some(cluster) = &mut self.cluster else { return };
        cluster.quota = quota;
        if self.semantics().stores_sizing() {
            Arc::make_mut(&mut self.sizing).insert(Key::from(""), sizing);
        }
    }
}
