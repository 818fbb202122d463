//! How much of the log a server keeps.
//!
//! A leader keeps the entries that its followers still need, up to a bound. A follower that is further behind gets a
//! snapshot. openraft postpones a purge while any stream of entries is behind it, so one slow follower could fill the
//! log and stop all writes. Therefore such a stream is ended ([`Retention::has_passed`]).

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use openraft::async_runtime::WatchReceiver;
use uuid::Uuid;

use super::Raft;
use super::types::LogId;
use crate::limits;
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::World;

/// The bounds of the log in bytes. `limits.rs` explains them.
#[derive(Debug, Clone, Copy)]
pub(super) struct LogLimits {
    pub keep: u64,
    pub checkpoint: u64,
    pub follower: u64,
    pub max: u64,
}

impl LogLimits {
    /// A simulated world makes all of them smaller by one factor, but leaves room for the writes during a checkpoint.
    fn new(world: &World) -> Self {
        const WHOLE: usize = 1024;
        let share = world.entropy.portion(WHOLE).max(WHOLE / 64) as u64;
        let scaled = |bytes: u64| bytes / WHOLE as u64 * share;
        LogLimits {
            keep: scaled(limits::KEEP_LOG_BYTES),
            checkpoint: scaled(limits::CHECKPOINT_LOG_BYTES),
            follower: scaled(limits::FOLLOWER_LOG_BYTES),
            max: scaled(limits::MAX_LOG_BYTES),
        }
    }
}

pub(super) struct Retention {
    pub limits: LogLimits,
    /// The entries up to this index are purged, or are about to be.
    purged: AtomicU64,
    /// The last entry of the newest snapshot for each follower. The follower continues after it.
    snapshots: Mutex<BTreeMap<Uuid, u64>>,
}

impl Retention {
    pub(super) fn new(world: &World) -> Self {
        Retention { limits: LogLimits::new(world), purged: AtomicU64::new(0), snapshots: Mutex::default() }
    }

    fn snapshots(&self) -> MutexGuard<'_, BTreeMap<Uuid, u64>> {
        self.snapshots.locked()
    }

    /// A follower gets a snapshot that ends with this entry.
    pub(super) fn sends_snapshot(&self, to: Uuid, last: Option<LogId>) {
        self.snapshots().insert(to, last.map_or(0, |last| last.index));
    }

    /// Whether a follower with the entries up to this one needs entries that are to be purged.
    pub(super) fn has_passed(&self, matched: Option<LogId>) -> bool {
        matched.is_some_and(|matched| matched.index < self.purged.load(Ordering::Relaxed))
    }
}

impl Raft {
    /// Purges the log up to this index, or as far as the followers allow. Returns `false` if raft has stopped.
    pub(super) async fn purge(&self, wanted: u64) -> bool {
        let retention = &self.inner.links.retention;
        if wanted <= retention.purged.load(Ordering::Relaxed) {
            return true;
        }
        let too_old = self.inner.wal.index_keeping(retention.limits.follower);
        let upto = purgeable(wanted, self.follower_positions(), too_old);
        upto <= retention.purged.fetch_max(upto, Ordering::Relaxed)
            || self.inner.raft.trigger().purge_log(upto).await.is_ok()
    }

    /// The index after which each follower that answers needs entries.
    fn follower_positions(&self) -> Vec<u64> {
        let matched = self.inner.raft.data_metrics().borrow_watched().replication.clone().unwrap_or_default();
        let (alive, mut snapshots) = (self.alive(), self.inner.links.retention.snapshots());
        snapshots.retain(|id, _| matched.contains_key(id));
        let followers = matched.iter().filter(|(id, _)| **id != self.inner.joining.id && alive.contains(id));
        followers.filter_map(|(id, last)| last.map(|last| last.index).max(snapshots.get(id).copied())).collect()
    }
}

/// How far to purge. Followers before `too_old` do not count.
fn purgeable(wanted: u64, followers: Vec<u64>, too_old: Option<u64>) -> u64 {
    followers.into_iter().filter(|position| Some(*position) >= too_old).fold(wanted, u64::min)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_waits_for_a_follower_unless_it_is_too_far_behind() {
        assert_eq!(purgeable(100, vec![], None), 100);
        assert_eq!(purgeable(100, vec![120, 70], None), 70);
        assert_eq!(purgeable(100, vec![120, 70, 30], Some(50)), 70);
        assert_eq!(purgeable(100, vec![120, 30], Some(50)), 100);
    }
}
