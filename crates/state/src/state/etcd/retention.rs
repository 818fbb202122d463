//! How long the history lasts: until a client compacts it, or until the data need its space.
//!
//! The history takes what the data leave of the quota, but the quota does not count it. So a cluster that nobody compacts
//! loses its oldest revisions, and refuses no write because of them.

use super::KeySpace;
use crate::limits::{DEFAULT_QUOTA, ETCD_HISTORY_RESERVE, ETCD_HISTORY_RESERVE_DIVISOR, EVICTED_ETCD_CHANGES};
use crate::state::{ISOLATION_VERSION, State};

impl KeySpace {
    /// The size in [`Change::KeepHistory`](super::Change::KeepHistory) for a history that only the quota bounds. It needs
    /// cluster version 10.
    pub const HISTORY_WITHIN_QUOTA: u64 = u64::MAX;
}

impl State {
    /// Drops the oldest revisions that have no space. It follows every command, because all data share the quota.
    pub(in crate::state) fn bound_etcd_history(&mut self) {
        let history = &self.etcd.history;
        if history.bytes() <= *ETCD_HISTORY_RESERVE.start()
            || history.bounds().bytes != KeySpace::HISTORY_WITHIN_QUOTA
            || self.cluster_version() < ISOLATION_VERSION
        {
            return;
        }
        let quota = self.storage_quota().unwrap_or(DEFAULT_QUOTA);
        let reserve =
            (quota / ETCD_HISTORY_RESERVE_DIVISOR).clamp(*ETCD_HISTORY_RESERVE.start(), *ETCD_HISTORY_RESERVE.end());
        let capacity = quota.saturating_sub(self.stored_bytes()).max(reserve);
        if history.bytes() > capacity {
            self.etcd.history.shrink_towards(capacity, EVICTED_ETCD_CHANGES);
            self.etcd.set_head(self.etcd.head());
        }
    }
}
