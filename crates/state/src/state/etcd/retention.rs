//! How long the history lasts: until a client compacts it, or until the data need its space.
//!
//! The history takes what the data leave of the quota, but the quota does not count it. So a cluster that nobody compacts
//! loses its oldest revisions, and refuses no write because of them.

use super::EtcdKeySpace;
use crate::limits::{DEFAULT_QUOTA, ETCD_HISTORY_BYTES, EVICTED_ETCD_CHANGES, MAX_ENTRY, MIB};
use crate::state::State;

/// The history uses free storage quota only up to the smallest server's memory divided by this number. A quota can
/// exceed the memory.
const ETCD_HISTORY_MEMORY_DIVISOR: u64 = 2;
/// Even at the storage quota, the history may take the quota divided by the first value, clamped to the given range.
/// Watches read from the history.
const ETCD_HISTORY_RESERVE_DIVISOR: u64 = 8;
const ETCD_HISTORY_RESERVE: std::ops::RangeInclusive<u64> = 16 * MIB as u64..=ETCD_HISTORY_BYTES;

impl EtcdKeySpace {
    /// The size in [`EtcdChange::KeepHistory`](super::EtcdChange::KeepHistory) for a history that only the quota
    /// bounds.
    pub const HISTORY_WITHIN_QUOTA: u64 = u64::MAX;

    /// Drops the oldest revision from the history, and returns the number of its changes.
    pub(in crate::state) fn drop_oldest_revision(&mut self) -> usize {
        let changes = self.history.drop_oldest();
        self.set_head(self.head());
        changes
    }
}

impl State {
    /// Drops the oldest revisions that have no space. It follows every command, because all data share the quota.
    pub(in crate::state) fn bound_etcd_history(&mut self) {
        if let Some(capacity) = self.etcd_history_capacity().filter(|capacity| self.etcd.history.bytes() > *capacity) {
            self.etcd.history.shrink_towards(capacity, EVICTED_ETCD_CHANGES);
            self.etcd.set_head(self.etcd.head());
        }
    }

    /// Whether `bound_etcd_history` may have to drop many changes after the next command, however small that command
    /// is.
    pub(in crate::state) fn may_evict_many_etcd_changes(&self) -> bool {
        let history = &self.etcd.history;
        self.etcd_history_capacity().is_some_and(|capacity| match capacity.checked_sub(history.bytes()) {
            Some(free) => free < MAX_ENTRY as u64 && history.may_drop_large_revision(u64::MAX),
            None => true,
        })
    }

    /// The bytes that the history may take: what the data leaves of the quota, and at least a reserve. `None` if the
    /// history has a fixed size, or is so small that it fits any quota.
    fn etcd_history_capacity(&self) -> Option<u64> {
        let history = &self.etcd.history;
        let (min, max) = ETCD_HISTORY_RESERVE.into_inner();
        if history.bytes() <= min
            || history.bounds().bytes != EtcdKeySpace::HISTORY_WITHIN_QUOTA
            || !self.semantics().quota_bounds_etcd_history()
        {
            return None;
        }
        let quota = self.storage_quota().unwrap_or(DEFAULT_QUOTA);
        let quota = self.server_memory().map_or(quota, |memory| quota.min(memory / ETCD_HISTORY_MEMORY_DIVISOR));
        let reserve = (quota / ETCD_HISTORY_RESERVE_DIVISOR).clamp(min, max);
        Some(quota.saturating_sub(self.stored_bytes()).max(reserve))
    }
}
