//! Keeps the log within the memory and the disk, by making writers wait for checkpoints.
//!
//! The log has three bounds: its memory, its length since the last checkpoint, and what the disk has space for
//! (`compaction.rs`). The larger a write is, the earlier it waits, so a bulk writer stops while small writes still
//! pass. A deletion may use all of the memory and the length, and the space on the disk that is reserved for it.
//!
//! Waiting cannot help if checkpoints fail, or if the disk is full even after a compaction. That is a *fault*: growth is refused
//! at once, and a leader hands over (`fitness.rs`).

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Duration;

use quorate_base::probe;

use super::compaction::deletion_reserve;
use super::types::to_position;
use super::{Raft, RaftInner};
use crate::error::{Error, Result};
use crate::limits::{KIB, MIB};
use crate::state::Command;
use crate::storage::wal::WalUsage;
use crate::sync::{Mutex, MutexExt, Notify};
use crate::world::{ProblemKind, World};
use crate::{busy, limits};

/// How long each part of a restore waits for checkpoints before it is proposed, in addition to `LOG_ROOM_WAIT`. Far below
/// `RESTORE_PATIENCE`.
const BULK_WRITE_DELAY: Duration = Duration::from_secs(2);
/// A write of at least this size waits for a checkpoint once the log is three quarters full. A smaller one waits at seven eighths,
/// and a deletion only when the log is full.
const MEDIUM_WRITE_BYTES: usize = KIB;
/// A write of at least this size waits once the log is five eighths full.
const LARGE_WRITE_BYTES: usize = 16 * KIB;
/// Replaces [`CHECKPOINT_POLL`] while writes wait for room in the log.
const LOG_CAPACITY_POLL: Duration = Duration::from_millis(10);
/// How often the server compares the length of the log with `CHECKPOINT_LOG_BYTES`.
const CHECKPOINT_POLL: Duration = Duration::from_millis(200);
/// Free disk space in bytes that a server needs for its Raft log, in addition to the space for another checkpoint.
const DISK_HEADROOM: u64 = 256 * MIB as u64;

/// How early a write waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum BackpressureClass {
    Large,
    Medium,
    Small,
    Deletion,
}

impl BackpressureClass {
    fn of_growth(size: usize) -> BackpressureClass {
        match size {
            LARGE_WRITE_BYTES.. => BackpressureClass::Large,
            MEDIUM_WRITE_BYTES.. => BackpressureClass::Medium,
            _ => BackpressureClass::Small,
        }
    }

    /// The part of a bound that this class may fill: five eighths for `Large`, and one more for each later variant.
    fn share(self, bound: u64) -> u64 {
        bound / 8 * (5 + self as u64)
    }
}

/// What the disk has space for.
#[derive(Debug, Clone, Default)]
pub(super) struct DiskCapacity {
    /// The last entry of the checkpoint when this was measured.
    pub checkpoint: u64,
    /// The most bytes of log after that entry. `None` if the free space is unknown.
    pub log: Option<u64>,
    /// The most bytes of log on disk, with those for followers.
    pub retainable: Option<u64>,
    /// How much more free space growth needs.
    pub missing: u64,
    /// What a compaction would free.
    pub reclaimable: u64,
    /// The free space that it would need.
    pub compaction: u64,
    pub fault: Option<Error>,
}

/// How many bytes a server needs free on the disk of its data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskNeeds {
    /// With less, it may refuse growth.
    pub reserve: u64,
    /// With less, a snapshot from the leader may not fit, and the server reports that.
    pub recommended: u64,
}

#[derive(Default)]
pub(super) struct LogBackpressure {
    disk: Mutex<DiskCapacity>,
    log_fault: Mutex<Option<Error>>,
    /// For each [`BackpressureClass`].
    queues: [BackpressureQueue; 4],
    /// A checkpoint should have the entries below this index.
    requested: AtomicU64,
    wake: Notify,
}

#[derive(Default)]
struct BackpressureQueue {
    /// Only the first write looks for space.
    first: tokio::sync::Mutex<()>,
    len: AtomicUsize,
    /// The size of the writes that have passed, and have no result yet.
    reserved: AtomicU64,
}

/// Counts a write as a part of the log, which it may not have reached yet.
pub(super) struct LogSpaceReservation<'a>(&'a BackpressureQueue, u64);

impl Drop for LogSpaceReservation<'_> {
    fn drop(&mut self) {
        debug_assert!(self.0.reserved.load(Relaxed) >= self.1, "more of the log is released than was reserved");
        self.0.reserved.fetch_sub(self.1, Relaxed);
    }
}

struct BackpressureWaiter<'a>(&'a BackpressureQueue);

impl Drop for BackpressureWaiter<'_> {
    fn drop(&mut self) {
        debug_assert!(self.0.len.load(Relaxed) > 0, "a write that waits for the log is not counted");
        self.0.len.fetch_sub(1, Relaxed);
    }
}

impl LogBackpressure {
    pub(super) fn fault(&self) -> Option<Error> {
        let disk = self.disk.locked().fault.clone();
        disk.or_else(|| self.log_fault.locked().clone())
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.queues.iter().any(|queue| queue.len.load(Relaxed) > 0)
    }

    pub(super) fn retainable(&self) -> Option<u64> {
        self.disk.locked().retainable
    }

    pub(super) fn missing_disk_bytes(&self) -> u64 {
        self.disk.locked().missing
    }

    pub(super) fn set_disk(&self, world: &World, new: DiskCapacity) {
        let fault = new.fault.clone();
        let old = std::mem::replace(&mut *self.disk.locked(), new);
        report(world, "new data", old.fault, fault);
    }

    /// The pause between two checks of the log and its checkpoints.
    pub(super) async fn pause(&self, world: &World) {
        let pause = if self.is_waiting() { LOG_CAPACITY_POLL } else { CHECKPOINT_POLL };
        let _ = world.timeout(pause, self.wake.notified()).await;
    }
}

impl RaftInner {
    /// Returns the sizes of the log, and the most bytes after the checkpoint that the disk has space for. It first
    /// unloads applied entries if they take more than their part of the memory.
    fn log_usage(&self) -> (WalUsage, Option<u64>) {
        let (checkpoint, disk) = {
            let disk = self.backpressure.disk.locked();
            (disk.checkpoint, disk.log)
        };
        let retained = self.links.retention.limits.memory / limits::LOADED_LOG_DIVISOR;
        let usage = self.wal.usage(checkpoint);
        debug_assert!(
            usage.loaded <= usage.total.min(usage.memory) && usage.recent <= usage.total,
            "a part of the log is larger than the whole"
        );
        if usage.loaded > retained
            && let Some(applied) = self.published.view().applied
        {
            self.wal.unload(to_position(&applied), retained);
            return (self.wal.usage(checkpoint), disk);
        }
        (usage, disk)
    }

    /// Whether the log is below this class's share of each bound. The new write itself does not count, so that one of
    /// any size fits into an empty log.
    fn fits(&self, class: BackpressureClass) -> bool {
        let (bounds, (usage, disk)) = (self.links.retention.limits, self.log_usage());
        // Most reserved bytes are in the log already. Counting them twice only makes their own class wait a little sooner.
        let reserved = self.backpressure.queues[class as usize].reserved.load(Relaxed);
        let is_within = |bytes: u64, bound: u64| bytes + reserved <= class.share(bound);
        is_within(usage.total, bounds.max)
            && is_within(usage.memory, bounds.memory)
            && (class == BackpressureClass::Deletion || disk.is_none_or(|bound| is_within(usage.recent, bound)))
    }

    /// Whether large writes wait, and only a checkpoint can end that.
    pub(super) fn has_long_log(&self) -> bool {
        let (bounds, (usage, disk)) = (self.links.retention.limits, self.log_usage());
        // Count the memory that would remain if all entries were applied, and so could be unloaded.
        let applied_memory = usage.memory - usage.loaded + usage.loaded.min(bounds.memory / limits::LOADED_LOG_DIVISOR);
        usage.total > BackpressureClass::Large.share(bounds.max)
            || applied_memory > BackpressureClass::Large.share(bounds.memory)
            || disk.is_some_and(|bound| usage.recent > BackpressureClass::Large.share(bound))
    }

    pub(super) fn takes_deletions(&self) -> bool {
        self.writable_by_deletion(0).is_ok() && self.fits(BackpressureClass::Deletion)
    }

    /// Sets or clears the log's fault: large writes wait for a checkpoint, and checkpoints are stuck.
    pub(super) fn check_log(&self, are_checkpoints_stuck: bool) {
        let fault = (are_checkpoints_stuck && self.has_long_log()).then(|| log_is_full(self.log_usage().0.total));
        probe!(fault.is_some(), "the log is full because no checkpoint succeeds");
        let old = std::mem::replace(&mut *self.backpressure.log_fault.locked(), fault.clone());
        report(&self.world, "log", old, fault);
    }

    /// Whether the checkpoint up to this index is too far behind. Each bound requests one before any write waits.
    pub(super) fn needs_checkpoint(&self, checkpoint: Option<u64>, since_last: Duration) -> bool {
        let (bounds, (usage, disk)) = (self.links.retention.limits, self.log_usage());
        // The log has used half of its disk space. Or the disk is so full that growth is refused, and only frequent
        // checkpoints turn deletions into free space.
        let is_tight = |disk: u64| {
            usage.recent > disk.max(limits::MIN_LOG_CAPACITY) / 2
                || (disk < limits::MIN_LOG_CAPACITY && since_last >= limits::DISK_POLL)
        };
        self.wal.index_retaining(bounds.checkpoint) > checkpoint
            || usage.memory > bounds.memory / 2
            || disk.is_some_and(is_tight)
            || self.backpressure.requested.load(Relaxed) > checkpoint.map_or(0, |index| index + 1)
    }

    /// Refuses a leader's entries if this follower's log is full. Its bounds are wider than the leader's, because it
    /// cannot tell deletions from growth, and its checkpoints may be slower.
    pub(super) fn has_capacity_as_follower(&self) -> Result<()> {
        let (bounds, (usage, disk)) = (self.links.retention.limits, self.log_usage());
        // The entries of an earlier leader are committed only by further ones. So a bound counts as exceeded only if
        // committed entries, which a checkpoint can free, fill half of it.
        let uncommitted = || self.wal.bytes_after(self.wal.committed().map_or(0, |at| at.index));
        let exceeds = |bytes: u64, bound: u64| bytes > bound && bytes.saturating_sub(uncommitted()) > bound / 2;
        // However full the disk is, the leader's deletions get this much log.
        let for_deletions = (self.wal.segment_bytes() as u64 / 2).max(2 * limits::MIN_LOG_CAPACITY);
        let is_full = usage.total > 2 * limits::MAX_LOG_BYTES
            || exceeds(usage.total, 2 * bounds.max)
            || exceeds(usage.memory, bounds.memory)
            || disk.is_some_and(|bound| exceeds(usage.recent, bound.max(for_deletions)));
        // After a truncation, entries can leave the memory only once another is written, so that one must pass.
        if is_full && self.wal.can_evict() {
            probe!("a follower with a full log refuses entries");
            self.backpressure.wake.notify_one();
            return Err(log_is_full(usage.total));
        }
        Ok(())
    }
}

impl Raft {
    /// Requests a checkpoint of all that is applied now. It frees the rows that were replaced or deleted since the last
    /// one.
    pub fn request_checkpoint(&self) {
        self.inner.backpressure.requested.fetch_max(self.view().applied_index().map_or(0, |index| index + 1), Relaxed);
        self.inner.backpressure.wake.notify_one();
    }

    pub fn disk_needs(&self) -> DiskNeeds {
        let DiskCapacity { reclaimable, compaction, .. } = *self.inner.backpressure.disk.locked();
        // A snapshot is written beside the old checkpoint. The server frees replaced rows and old log by itself.
        let for_snapshot = self.view().state.total_bytes() + DISK_HEADROOM;
        DiskNeeds {
            reserve: compaction + deletion_reserve(&self.inner) + limits::LOG_DISK_FACTOR * limits::MIN_LOG_CAPACITY,
            recommended: for_snapshot.saturating_sub(reclaimable + self.inner.wal.disk_bytes_from(0)),
        }
    }

    /// Lets a writer that must not be refused wait for checkpoints a little longer than others.
    pub async fn throttle_bulk_write(&self) {
        let world = &self.inner.world;
        let deadline = world.clock.now() + BULK_WRITE_DELAY;
        while self.inner.has_long_log() && world.clock.now() < deadline {
            world.sleep(CHECKPOINT_POLL).await;
        }
    }

    /// Waits until the leader's log has space for a command with an entry of this size.
    ///
    /// # Errors
    /// [`Error::Busy`] after [`limits::LOG_ROOM_WAIT`]. Otherwise the fault that keeps this server from storing it.
    pub(super) async fn reserve_log(&self, command: &Command, size: usize) -> Result<LogSpaceReservation<'_>> {
        let (inner, backpressure) = (&*self.inner, &self.inner.backpressure);
        let mut class = BackpressureClass::of_growth(size);
        // Only a write that would have to wait or fail is checked for being a deletion, which has wider bounds.
        if backpressure.queues[class as usize].len.load(Relaxed) > 0 || inner.writable().is_err() || !inner.fits(class)
        {
            if !self.view().state.may_grow(command) {
                class = BackpressureClass::Deletion;
            }
            Box::pin(self.wait_for_capacity(class, size as u64)).await?;
        }
        let queue = &backpressure.queues[class as usize];
        queue.reserved.fetch_add(size as u64, Relaxed);
        Ok(LogSpaceReservation(queue, size as u64))
    }

    /// Waits behind the earlier writes of `class` until the log has space for it. Fails at once on a fault.
    async fn wait_for_capacity(&self, class: BackpressureClass, size: u64) -> Result<()> {
        let (inner, backpressure) = (&*self.inner, &self.inner.backpressure);
        let is_ready = || {
            let writable = match class {
                BackpressureClass::Deletion => inner.writable_by_deletion(size),
                _ => inner.writable(),
            };
            self.accepts(writable).map(|()| inner.fits(class))
        };
        let queue = &backpressure.queues[class as usize];
        if is_ready()? && queue.len.load(Relaxed) == 0 {
            return Ok(());
        }
        // The first write that waits wakes the task that begins checkpoints.
        if queue.len.fetch_add(1, Relaxed) == 0 {
            backpressure.wake.notify_one();
        }
        let _waiting = BackpressureWaiter(queue);
        probe!("a write waits for a checkpoint to shorten the log");
        let waiting = async {
            let _first = queue.first.lock().await;
            while !is_ready()? {
                inner.world.sleep(LOG_CAPACITY_POLL).await;
            }
            Ok(())
        };
        inner.world.timeout(limits::LOG_ROOM_WAIT, waiting).await.unwrap_or_else(|| {
            let reason = "write refused: writes come faster than this server's checkpoints; try again later";
            Err(busy::reported_as(ProblemKind::Overloaded, reason))
        })
    }
}

fn report(world: &World, subject: &str, old: Option<Error>, new: Option<Error>) {
    if old != new {
        world.problems().observe(ProblemKind::WriteFailed, subject, &new.map_or(Ok(()), Err));
    }
}

fn log_is_full(bytes: u64) -> Error {
    Error::Retry(format!(
        "write refused: the log holds {bytes} bytes because no checkpoint succeeds; see this server's log for why"
    ))
}
