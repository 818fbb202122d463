//! Removes replaced rows from the checkpoint while the disk still has space for that, and says how much log the rest
//! can take.
//!
//! ```text
//! free space:  | what a compaction needs | the reserve for deletions | spare |
//! ```
//! Growth may use only the spare space (`backpressure.rs`), so a compaction and the checkpoint of deletions still fit
//! after it. Each checkpoint takes from the spare space twice: for its files, and for their copy during the next
//! compaction. On a tight disk, a compaction runs when it would double the spare space.

use std::time::Duration;

use super::backpressure::DiskCapacity;
use super::checkpointer::Checkpointer;
use super::types::LogId;
use super::{Raft, RaftInner};
use crate::error::{Error, Result};
use crate::limits;
use crate::state::history::HistoryLimits;
use crate::state::{Command, State, etcd};
use crate::world::Instant;

/// A leader whose disk stays full for this long, or up to twice as long, drops the histories of keys if that makes enough room.
const HISTORY_TRIM_DELAY: Duration = Duration::from_secs(5);
/// What each history keeps then, for the watches that are running.
const TRIMMED_HISTORY_BYTES: u64 = crate::limits::MIB as u64;
/// A compaction for lack of room must gain at least this much. After a failure, so much new room makes it try again.
const COMPACTION_GAIN: u64 = 4 * crate::limits::MIB as u64;
/// Pause after a failed compaction, unless there is new room. Each attempt can fill the disk for a moment.
const COMPACTION_RETRY: Duration = Duration::from_secs(60);

/// The sizes of a checkpoint.
#[derive(Debug, Clone, Copy, Default)]
struct CheckpointSizes {
    /// The bytes on disk, including replaced rows.
    files: u64,
    /// The bytes of the stored state.
    rows: u64,
    /// The space that a compaction in place needs.
    compaction: u64,
    /// The space for growth, as in the diagram above. `None` if the store does not know its free space.
    spare: Option<u64>,
    free: u64,
    /// How much more the compaction and the reserve need.
    deficit: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CompactionMethod {
    /// From the memory into a second checkpoint, which reads nothing.
    Rewrite,
    InPlace,
}

#[derive(Default)]
pub(super) struct CheckpointCompactor {
    /// The sizes after the last compaction.
    compacted: CheckpointSizes,
    /// When it has failed, and the sizes then.
    failed: Option<(Instant, CheckpointSizes)>,
    /// When to measure again, unless there is another checkpoint than this.
    next: (Instant, Option<LogId>),
}

impl CheckpointCompactor {
    /// Measures the disk, and compacts if that is due. No checkpoint may be under way.
    pub(super) async fn run(&mut self, server: &RaftInner, checkpointer: &Checkpointer, is_failing: bool) {
        let (now, checkpoint) = (server.world.clock.now(), checkpointer.stored().applied);
        if now < self.next.0 && checkpoint == self.next.1 {
            return;
        }
        let Some(mut sizes) = measure(server, checkpointer).await else { return };
        if let Some(method) = self.due(sizes, now, server.links.retention.limits.max, is_failing) {
            // Report no fault during the compaction, so that writers wait for its result and are not refused.
            server.backpressure.set_disk(
                &server.world,
                DiskCapacity {
                    fault: None,
                    missing: 0,
                    reclaimable: self.reclaimable(sizes),
                    ..disk_capacity(server, sizes, checkpoint)
                },
            );
            let result = match method {
                CompactionMethod::Rewrite => checkpointer.rewrite().await,
                CompactionMethod::InPlace => checkpointer.store.compact().await,
            };
            sizes = measure(server, checkpointer).await.unwrap_or(sizes);
            match result {
                Ok(()) => {
                    // A rewrite makes large files, which a compaction in place would split.
                    let compaction = if method == CompactionMethod::InPlace { sizes.compaction } else { 0 };
                    (self.compacted, self.failed) = (CheckpointSizes { compaction, ..sizes }, None);
                }
                Err(error) => {
                    self.failed = Some((server.world.clock.now(), sizes));
                    tracing::warn!(%error, "cannot compact the checkpoint");
                }
            }
        }
        server.backpressure.set_disk(
            &server.world,
            DiskCapacity { reclaimable: self.reclaimable(sizes), ..disk_capacity(server, sizes, checkpoint) },
        );
        self.next = (server.world.clock.now() + limits::DISK_POLL, checkpoint);
    }

    /// About how large the files would be after a compaction: the rows, plus the overhead that the last one left.
    fn live_bytes(&self, sizes: CheckpointSizes) -> u64 {
        (sizes.rows + self.compacted.files).saturating_sub(self.compacted.rows)
    }

    fn reclaimable(&self, sizes: CheckpointSizes) -> u64 {
        sizes.files.saturating_sub(self.live_bytes(sizes))
    }

    /// How to compact now, if at all. `is_failing` says that checkpoints fail. That is a reason to compact, because the
    /// next checkpoint may need more space than any reserve.
    fn due(&self, sizes: CheckpointSizes, now: Instant, max_log: u64, is_failing: bool) -> Option<CompactionMethod> {
        // After a failure, wait for `COMPACTION_RETRY` and for the space that a compaction needs. Try earlier only if
        // new free space and deleted rows add up to `COMPACTION_GAIN`.
        let is_hopeless = |(at, then): (Instant, CheckpointSizes)| {
            (now.since(at) < COMPACTION_RETRY || sizes.free < sizes.compaction)
                && sizes.free + then.rows < then.free + sizes.rows + COMPACTION_GAIN
        };
        if self.failed.is_some_and(is_hopeless) {
            return None;
        }
        let live = self.live_bytes(sizes);
        // Waiting until the files are twice their data means that compactions at most double what is written.
        let is_bloated = sizes.files > 2 * live.max(sizes.rows) + limits::CHECKPOINT_SLACK;
        // With space for the longest log and a second checkpoint, only bloat is a reason, and a rewrite fits.
        let ample = limits::LOG_DISK_FACTOR * max_log;
        let Some(spare) = sizes.spare.filter(|spare| *spare < ample + live.max(sizes.rows)) else {
            return is_bloated.then_some(CompactionMethod::Rewrite);
        };
        // The disk is tight. A compaction gains the replaced rows, and the growth of its own reserve since the last
        // one.
        let gain = self.reclaimable(sizes) + sizes.compaction.saturating_sub(self.compacted.compaction);
        // It is needed if checkpoints fail, if growth is refused, or if it would double a scarce spare space.
        let is_needed =
            is_failing || log_capacity(spare) < limits::MIN_LOG_CAPACITY || (spare < ample && gain >= spare);
        (is_bloated || (is_needed && gain >= COMPACTION_GAIN)).then_some(CompactionMethod::InPlace)
    }
}

/// Measures the checkpoint and the space around it. `None` if the store has no files.
async fn measure(server: &RaftInner, checkpointer: &Checkpointer) -> Option<CheckpointSizes> {
    let files = checkpointer.store.disk_bytes().await?;
    let sizes =
        CheckpointSizes { files, rows: checkpointer.stored().state.total_bytes(), ..CheckpointSizes::default() };
    let Some((free, compaction)) = checkpointer.store.space().await else { return Some(sizes) };
    // The log beyond the trailing entries counts as spare space, because the log's bounds are computed from that space.
    let log = server.wal.disk_bytes_from(0).saturating_sub(server.links.retention.limits.trailing);
    let reserve = deletion_reserve(server);
    let deficit = (compaction + reserve).saturating_sub(free + log);
    Some(CheckpointSizes {
        compaction,
        free,
        deficit,
        spare: Some((free + log).saturating_sub(compaction + reserve)),
        ..sizes
    })
}

/// The free space that is reserved for deletions: for their log, and for their checkpoint.
pub(super) fn deletion_reserve(server: &RaftInner) -> u64 {
    server.wal.segment_bytes() as u64 + deletion_bytes(&server.published.view().state)
}

/// What deletions can add to a checkpoint before a compaction removes their rows.
fn deletion_bytes(state: &State) -> u64 {
    let etcd = state.etcd().history();
    // etcd's history can be as large as the data. A reserve of that size would make compactions far too frequent.
    let etcd = if etcd.is_empty() { 0 } else { etcd.bounds().bytes.min(limits::ETCD_HISTORY_BYTES) };
    let histories = state.kv().history().bounds().bytes.saturating_add(etcd);
    limits::DELETION_RESERVE + histories.min(state.total_bytes())
}

/// The bytes of log that fit into the spare space, with the checkpoint and the compaction that they cause.
fn log_capacity(spare: u64) -> u64 {
    spare / limits::LOG_DISK_FACTOR
}

/// Turns the measured sizes into the bounds for backpressure. The caller fills in `reclaimable`.
fn disk_capacity(server: &RaftInner, sizes: CheckpointSizes, checkpoint: Option<LogId>) -> DiskCapacity {
    let Some(spare) = sizes.spare else { return DiskCapacity::default() };
    let log_limits = server.links.retention.limits;

    // How much new log fits before the next checkpoint. With too little, the server refuses growth.
    let new_log_bytes = log_capacity(spare);
    let fault = (new_log_bytes < limits::MIN_LOG_CAPACITY).then(|| {
        Error::Operator(format!(
            "the disk of the data directory is nearly full: its last {} MiB are kept for deletions and for compacting the \
             checkpoint. Free some space or delete data; writes go on by themselves",
            sizes.free / limits::MIB as u64
        ))
    });

    // How much must be freed to allow growth: the deficit, and the space that the smallest allowed log takes.
    let needed_for_growth = sizes.deficit + limits::LOG_DISK_FACTOR * limits::MIN_LOG_CAPACITY;
    let missing = needed_for_growth.saturating_sub(spare);

    // How much log may stay on disk: the trailing log, and the spare space that checkpoints and compactions do not
    // need. The factor counts the log's own bytes once, and the rest of it is theirs.
    let reserved_for_checkpoints = (limits::LOG_DISK_FACTOR - 1) * new_log_bytes.min(log_limits.max);
    let retainable = log_limits.trailing + spare - reserved_for_checkpoints;

    DiskCapacity {
        checkpoint: checkpoint.map_or(0, |log_id| log_id.index),
        log: Some(new_log_bytes),
        retainable: Some(retainable),
        missing,
        reclaimable: 0,
        compaction: sizes.compaction,
        fault,
    }
}

/// Drops the histories if the leader's disk stays full because of them. Deleted values move there, and only further writes
/// would push them out. Runs until the node stops.
pub(super) async fn trim_histories(raft: Raft) {
    let mut before = None;
    loop {
        raft.inner.world.sleep(HISTORY_TRIM_DELAY).await;
        let missing = raft.inner.backpressure.missing_disk_bytes();
        let term = raft.leads_in().filter(|_| missing > 0 && raft.is_last_resort() && raft.is_writable());
        // Trim only if the condition has held in two rounds in a row.
        if let Some(term) = std::mem::replace(&mut before, term).filter(|_| term.is_some())
            && let Err(error) = trim(&raft, term, missing).await
        {
            tracing::debug!(%error, "cannot trim the histories");
        }
    }
}

/// Drops old history by lowering its bounds and then restoring them. It does nothing if that cannot free the `missing`
/// bytes. If the leader changes in between, the next one stores its own bounds.
async fn trim(raft: &Raft, term: u64, missing: u64) -> Result<()> {
    let keep_etcd = |bytes| Command::Etcd(etcd::EtcdChange::KeepHistory(bytes).into());
    let (mut bytes, mut commands) = (0, Vec::new());
    {
        let state = &raft.view().state;
        let (keys, etcd, retained) = (state.kv().history(), state.etcd().history(), TRIMMED_HISTORY_BYTES);
        if keys.bytes() > retained {
            bytes += keys.bytes() - retained;
            commands
                .extend([HistoryLimits { bytes: retained, ..keys.bounds() }, keys.bounds()].map(Command::KeepHistory));
        }
        if etcd.bytes() > retained {
            bytes += etcd.bytes() - retained;
            commands.extend([retained, etcd.bounds().bytes].map(keep_etcd));
        }
    }
    // Each dropped byte can count twice, because the reserve for deletions can shrink by as much.
    if 2 * bytes < missing {
        return Ok(());
    }
    tracing::warn!(bytes, "the disk is full, so the old values of keys are dropped");
    for command in commands {
        raft.propose_in(term, command).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {

    use super::*;

    const MIB: u64 = limits::MIB as u64;

    /// 200 MiB of rows with so many MiB of changes on top, and of spare space.
    fn sizes(changes: u64, spare: u64) -> CheckpointSizes {
        let [files, rows, compaction, free] = [200 + changes, 200, 16 + changes, 100 + spare].map(|mib| mib * MIB);
        CheckpointSizes { files, rows, compaction, free, deficit: 0, spare: Some(spare * MIB) }
    }

    #[test]
    fn a_compaction_comes_while_it_has_room_and_only_if_it_gains_some() {
        let compactor = CheckpointCompactor { compacted: sizes(0, 0), ..CheckpointCompactor::default() };
        let due = |changes, spare| compactor.due(sizes(changes, spare), Instant::default(), 256 * MIB, false);
        assert_eq!([due(200, 9_000), due(250, 9_000)], [None, Some(CompactionMethod::Rewrite)]);
        assert_eq!([due(20, 50), due(30, 50)], [None, Some(CompactionMethod::InPlace)]);
        assert_eq!([due(1, 9), due(2, 9)], [None, Some(CompactionMethod::InPlace)]);
    }

    #[test]
    fn a_failed_compaction_is_repeated_once_there_is_room_or_time_has_passed() {
        let failed = Some((Instant::default(), sizes(30, 0)));
        let compactor = CheckpointCompactor { compacted: sizes(0, 0), failed, ..CheckpointCompactor::default() };
        let due =
            |spare, after| compactor.due(sizes(30, spare), Instant::default() + after, 256 * MIB, false).is_some();
        assert_eq!([due(1, Duration::ZERO), due(5, Duration::ZERO), due(0, COMPACTION_RETRY)], [false, true, true]);
    }
}
