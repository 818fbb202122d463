//! How much of the log a server keeps.
//!
//! After a checkpoint, all but the newest entries leave the memory. They stay on disk for `raft_trailing_logs`, and on a
//! leader while a follower catches up, within a budget that follows the size of the state and the free space.
//!
//! A follower that is further behind gets a snapshot. openraft postpones a purge while any stream of entries is behind it,
//! so one slow follower could fill the disk. Therefore such a stream is ended ([`LogRetention::has_passed`]).

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use quorate_base::probe;
use uuid::Uuid;

use super::Raft;
use super::types::{LogId, to_position};
use crate::budget::NodeMemory;
use crate::error::Error;
use crate::limits;
use crate::limits::MIB;
use crate::storage::wal;
use crate::sync::{Mutex, MutexExt};
use crate::world::{Instant, World};

/// Bytes of log that the leader retains for a responsive follower, even if the follower makes no progress.
const FOLLOWER_LOG_BYTES: u64 = 48 * MIB as u64;
/// For a follower that is catching up, the log on disk may grow to this multiple of the state's size. If the link is
/// faster than the write rate, the writes during a snapshot transfer are smaller than the state. The rest covers the
/// time to store the snapshot.
const RETAINED_LOG_FACTOR: u64 = 4;
/// The log on disk may have this size however small the state is.
const RETAINED_LOG_BYTES: u64 = 1024 * MIB as u64;
/// A follower counts as catching up for this long after its last progress. Long enough to survive a reconnect.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);
/// The log since the last checkpoint is also limited to `limits.memory` divided by this, because the rows that it has replaced
/// stay in memory. `CHECKPOINT_LOG_BYTES` and `TRAILING_LOG_BYTES` shrink with it.
const LOG_LENGTH_DIVISOR: u64 = 8;

/// The bounds of the log in bytes. `limits.rs` explains them.
#[derive(Debug, Clone, Copy)]
pub(super) struct LogLimits {
    pub trailing: u64,
    pub checkpoint: u64,
    pub follower: u64,
    pub retained: u64,
    pub max: u64,
    pub memory: u64,
}

impl LogLimits {
    /// A small memory or a simulated world makes the bounds smaller by one factor, but leaves space for the writes
    /// during a checkpoint.
    fn new(world: &World) -> Self {
        // `share / WHOLE` is 1 in the real world. The simulator draws a fraction, of at least 1/64.
        const WHOLE: usize = 1024;
        let share = world.entropy.portion(WHOLE).max(WHOLE / 64) as u64;
        let simulated = |bytes: u64| bytes / WHOLE as u64 * share;
        let max = (NodeMemory::of(world).bytes() / LOG_LENGTH_DIVISOR).min(limits::MAX_LOG_BYTES);
        let scaled = |bytes: u64| simulated(bytes * max / limits::MAX_LOG_BYTES);
        LogLimits {
            trailing: scaled(limits::TRAILING_LOG_BYTES),
            checkpoint: scaled(limits::CHECKPOINT_LOG_BYTES),
            follower: simulated(FOLLOWER_LOG_BYTES),
            retained: simulated(RETAINED_LOG_BYTES),
            max: simulated(max),
            memory: simulated(wal::memory_limit(world)),
        }
    }

    /// The most bytes of log on disk, for a state of `state` bytes. `space` is the free space plus what the log takes
    /// now. A checkpoint may need as much as the state, and the log leaves half of the rest to others.
    fn budget(&self, state: u64, space: Option<u64>) -> u64 {
        let affordable = space.map_or(u64::MAX, |space| space.saturating_sub(state) / 2);
        state.saturating_mul(RETAINED_LOG_FACTOR).max(self.retained).min(affordable).max(self.follower)
    }
}

pub(super) struct LogRetention {
    pub limits: LogLimits,
    /// The entries up to this index are purged, or are about to be.
    purged: AtomicU64,
    /// The entries up to this index must be purged, because one of them cannot be read.
    unreadable: AtomicU64,
    followers: Mutex<BTreeMap<Uuid, FollowerRetention>>,
    snapshots_sent: AtomicU64,
    read_failures: AtomicU64,
}

#[derive(Default)]
struct FollowerRetention {
    /// It needs the entries after this index: its last entry, or that of its newest snapshot.
    position: Option<u64>,
    /// Alive while a snapshot is on its way, or is being installed.
    transfer: Weak<()>,
    catches_up_until: Instant,
}

/// What a server does for followers that are behind.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct RetentionStats {
    /// The size of the entries on disk.
    pub disk_bytes: u64,
    pub snapshots_sent: u64,
    /// How often entries for a follower could not be read from the disk.
    pub read_failures: u64,
}

impl LogRetention {
    pub(super) fn new(world: &World) -> Self {
        LogRetention {
            limits: LogLimits::new(world),
            purged: 0.into(),
            unreadable: 0.into(),
            followers: Mutex::default(),
            snapshots_sent: 0.into(),
            read_failures: 0.into(),
        }
    }

    /// Notes that follower `to` gets a snapshot that ends with `last`. The transfer counts as running until the result
    /// is dropped.
    ///
    /// `None` if the log has moved on since the snapshot was taken, so that the follower would need another one after it.
    /// The log then stays for the next attempt.
    pub(super) fn sends_snapshot(&self, to: Uuid, last: Option<LogId>, now: Instant) -> Option<Arc<()>> {
        let mut followers = self.followers.locked();
        let follower = followers.entry(to).or_default();
        if self.has_passed(last) {
            follower.position = Some(self.purged.load(Ordering::Relaxed));
            follower.catches_up_until = now + CATCH_UP_TIMEOUT;
            return None;
        }
        let transfer = Arc::new(());
        follower.position = last.map(|last| last.index);
        follower.transfer = Arc::downgrade(&transfer);
        self.snapshots_sent.fetch_add(1, Ordering::Relaxed);
        Some(transfer)
    }

    pub(super) fn read_failed(&self, index: u64, error: &Error) {
        // `unreadable` uses 0 for "none", so entry 0 is noted as 1.
        let index = index.max(1);
        if self.unreadable.fetch_max(index, Ordering::Relaxed) < index {
            self.read_failures.fetch_add(1, Ordering::Relaxed);
            tracing::error!(%error, "cannot read old entries for a follower, which gets a snapshot; check the disk");
        }
    }

    /// Whether a follower with the entries up to this one needs entries that are to be purged.
    pub(super) fn has_passed(&self, matched: Option<LogId>) -> bool {
        matched.map_or(0, |matched| matched.index) < self.purged.load(Ordering::Relaxed)
    }
}

impl Raft {
    pub fn retention_stats(&self) -> RetentionStats {
        let retention = &self.inner.links.retention;
        RetentionStats {
            disk_bytes: self.inner.wal.disk_bytes_from(0),
            snapshots_sent: retention.snapshots_sent.load(Ordering::Relaxed),
            read_failures: retention.read_failures.load(Ordering::Relaxed),
        }
    }
}

/// Shortens the log, in memory and on disk.
pub(super) struct LogTrimmer<'a> {
    raft: &'a Raft,
    /// `raft_trailing_logs`, if it is set.
    trailing: Option<u64>,
    plan: LogPurgePlan,
}

/// What follows from a checkpoint. Each purge costs a sync, so this does not move with every write.
#[derive(Default)]
struct LogPurgePlan {
    checkpoint: Option<LogId>,
    /// The last entry that leaves the memory.
    evict: Option<u64>,
    /// The last entry that leaves the disk, unless a follower needs it.
    purge: Option<u64>,
    /// The most bytes of log for a follower that catches up.
    budget: u64,
    /// The same for a follower that is away. Up to this size, the log is cheaper to send than a snapshot.
    absent_budget: u64,
}

impl<'a> LogTrimmer<'a> {
    pub(super) fn new(raft: &'a Raft, trailing: u64) -> Self {
        LogTrimmer {
            raft,
            trailing: (trailing < i64::MAX.unsigned_abs()).then_some(trailing),
            plan: LogPurgePlan::default(),
        }
    }

    /// Evicts and purges the entries that `checkpoint`, the newest on disk, makes unnecessary. Returns `false` if raft
    /// has stopped.
    pub(super) async fn trim(&mut self, checkpoint: LogId) -> bool {
        let super::RaftInner { wal, links, raft, .. } = &*self.raft.inner;
        if self.plan.checkpoint != Some(checkpoint) {
            self.plan = self.plan_for(checkpoint).await;
        }
        if let Some(upto) = self.plan.evict {
            wal.evict(upto, to_position(&checkpoint));
        }
        debug_assert_eq!(
            self.plan.checkpoint,
            Some(checkpoint),
            "the log is trimmed by the plan of another checkpoint"
        );
        let unneeded = match wal.writable() {
            Ok(()) => self.plan.purge.unwrap_or(0).min(self.oldest_follower().unwrap_or(u64::MAX)),
            // On a full disk, keep no evicted entry for followers, because new entries need the space.
            Err(_) => self.plan.purge.max(self.plan.evict).unwrap_or(0),
        };
        // Also purge the evicted entries whose space the next checkpoints need, even if a follower lacks them.
        let excess = self.raft.inner.backpressure.retainable().and_then(|bytes| wal.index_retaining_on_disk(bytes));
        let unneeded = unneeded.max(excess.min(self.plan.evict).unwrap_or(0));
        // An unreadable entry goes too, so that followers get a snapshot. Nothing after the checkpoint may go.
        let upto = unneeded.max(links.retention.unreadable.load(Ordering::Relaxed)).min(checkpoint.index);
        // Record the new bound, and ask openraft to purge only if it has advanced.
        let already_purged = links.retention.purged.fetch_max(upto, Ordering::Relaxed);
        if upto <= already_purged {
            return true;
        }
        let requested = raft.trigger().purge_log(upto).await;
        requested.is_ok()
    }

    async fn plan_for(&self, checkpoint: LogId) -> LogPurgePlan {
        let super::RaftInner { wal, links, .. } = &*self.raft.inner;
        let space = wal.available_bytes().await.map(|free| free.saturating_add(wal.disk_bytes_from(0)));
        let view = self.raft.view();
        let state = view.state.total_bytes();
        let budget = links.retention.limits.budget(state, space);
        // A later checkpoint can find nothing more to evict, while a follower has held up the purge.
        let evict = wal.index_retaining(links.retention.limits.trailing).max(self.plan.evict);
        // `raft_trailing_logs` keeps that many entries on disk, within the budget. Without it, all evicted ones go.
        let purge = self.trailing.map_or(evict, |trailing| {
            view.applied_index()
                .and_then(|newest| newest.checked_sub(trailing))
                .max(wal.index_retaining_on_disk(budget))
        });
        let absent_budget = if self.trailing.is_some() { 0 } else { budget.min(state / 2) };
        LogPurgePlan { checkpoint: Some(checkpoint), evict, purge, budget, absent_budget }
    }

    /// Notes the progress of the followers. Returns the lowest position of those for which the log is retained.
    fn oldest_follower(&self) -> Option<u64> {
        let super::RaftInner { world, wal, links, raft, joining, .. } = &*self.raft.inner;
        let retention = &links.retention;
        let now = world.clock.now();
        let alive = self.raft.alive();
        let matched = raft.data_metrics().borrow_watched().replication.clone().unwrap_or_default();
        let mut followers = retention.followers.locked();
        followers.retain(|id, _| matched.contains_key(id));
        let retained = matched.iter().filter(|(id, _)| **id != joining.id).filter_map(|(id, last)| {
            let follower = followers.entry(*id).or_default();
            let position = follower.position.max(last.map(|last| last.index))?;
            let has_advanced = follower.position.replace(position).is_some_and(|before| before < position);
            let backlog = wal.disk_bytes_from(position + 1);
            // A follower that was catching up and now misses heartbeats may still be at it: they time out on a full
            // link.
            let is_finishing = now < follower.catches_up_until && !alive.contains(id);
            let is_behind = backlog > retention.limits.checkpoint || is_finishing;
            if follower.transfer.strong_count() > 0 || (has_advanced && is_behind) {
                probe!("a leader keeps its log for a follower that catches up");
                follower.catches_up_until = now + CATCH_UP_TIMEOUT;
            }
            // The log that is kept for it depends on whether it catches up, only responds, or is away.
            let budget = if now < follower.catches_up_until {
                self.plan.budget
            } else if alive.contains(id) {
                self.plan.absent_budget.max(retention.limits.follower)
            } else {
                self.plan.absent_budget
            };
            (position >= retention.purged.load(Ordering::Relaxed) && backlog <= budget).then_some(position)
        });
        retained.min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::real::block_on;

    #[test]
    fn a_snapshot_is_not_sent_once_the_log_after_it_is_purged() {
        block_on(async |world| {
            let retention = LogRetention::new(&world);
            retention.purged.store(134, Ordering::Relaxed);
            let now = world.clock.now();
            let send = |index| retention.sends_snapshot(Uuid::nil(), Some(LogId::new_term_index(2, index)), now);
            assert!(send(132).is_none());
            let is_retained =
                |follower: &FollowerRetention| follower.position == Some(134) && now < follower.catches_up_until;
            assert!(is_retained(&retention.followers.locked()[&Uuid::nil()]));
            assert!(send(134).is_some());
        })
        .unwrap();
    }

    #[test]
    fn the_budget_follows_the_state_and_the_free_space() {
        let limits = LogLimits { trailing: 8, checkpoint: 32, follower: 48, retained: 1_000, max: 256, memory: 256 };
        assert_eq!([1, 2_000].map(|state| limits.budget(state, None)), [1_000, 8_000]);
        assert_eq!([100_000, 6_000, 1_000].map(|space| limits.budget(2_000, Some(space))), [8_000, 2_000, 48]);
    }
}
