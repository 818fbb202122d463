//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_budget::limits::*;

// --- The Raft log ----------------------------------------------------------------------------------------------------

/// Size of a log segment on disk. `raft_logstore.wal.segment_size_mb` changes it. Half of Consul's default, because an
/// empty log already has two segments, and two more are kept for reuse.
pub const SEGMENT_BYTES: usize = 32 * MIB;
/// Largest segment that is read. It limits how much memory a damaged file can make a server allocate.
pub const MAX_SEGMENT_BYTES: usize = 8 * SEGMENT_BYTES;
/// Largest record in a log with small segments. A record that exceeds a segment gets a segment of its own.
pub(crate) const MAX_LOG_RECORD: usize = crate::codec::MAX_ENCODED + KIB;
/// A new segment is filled with zeros and synced in steps of this size. A concurrent write waits for only one step.
pub const PREPARE_STEP_BYTES: usize = 256 * KIB;
/// Largest batch of entries for one fsync. A larger entry is a batch by itself.
pub const BATCH_BYTES: usize = 4 * MIB;
/// Read size for log entries that are no longer in memory. A larger batch is read whole.
pub(crate) const LOG_EXTENT_BYTES: u64 = 256 * KIB as u64;
/// Segment files that are kept for reuse after the log is compacted. The others are removed.
pub const SPARE_SEGMENTS: usize = 2;
/// Pause before the next attempt to write to a full disk.
pub const FULL_DISK_RETRY: Duration = Duration::from_millis(500);
/// Longest log since the last checkpoint, with 2 GiB of `limits.memory` or more. A follower accepts twice as much.
pub const MAX_LOG_BYTES: u64 = 256 * MIB as u64;
/// Log entries take at most `limits.memory` divided by this, and at most [`MAX_LOG_BYTES`].
pub(crate) const LOG_MEMORY_DIVISOR: u64 = 16;
/// Applied entries may take that memory divided by this. Older ones are read from the disk when they are needed.
pub const LOADED_LOG_DIVISOR: u64 = 4;

// --- The checkpoint --------------------------------------------------------------------------------------------------

/// Cache of the checkpoint's database, in bytes. A checkpoint is read once, from start to end, so more would not help.
pub const CHECKPOINT_CACHE_BYTES: u64 = MIB as u64;
/// Files that the checkpoint's database keeps open. It opens further ones for each read.
pub const CHECKPOINT_OPEN_FILES: usize = 64;
/// Each checkpoint adds a run of sorted files, and this many runs are merged. A merge delays its checkpoint, so it is
/// rare: a server under full load has written as much as the default quota by then.
pub(crate) const CHECKPOINT_MERGE_RUNS: usize = 64;
/// A failed merge is retried after this many checkpoints, because each attempt can fill the disk for a moment.
pub(crate) const CHECKPOINT_MERGE_RETRY_RUNS: usize = 8;
/// With this many sorted runs, a checkpoint fails unless they can be merged. The storage engine, fjall, allows 255
/// runs, and a merge opens a file of each run.
pub(crate) const CHECKPOINT_MAX_RUNS: usize = 128;
/// Size of the files that a merge of all runs writes, in bytes. fjall's size for all other files.
pub(crate) const CHECKPOINT_TABLE_BYTES: u64 = 64 * MIB as u64;
/// Retries to lock the checkpoint's database, whose previous user may be about to close it.
pub(crate) const CHECKPOINT_LOCK_RETRIES: usize = 3;
/// Pause between attempts to lock the checkpoint's database.
pub(crate) const CHECKPOINT_LOCK_PAUSE: Duration = Duration::from_millis(100);
/// Block size of the checkpoint's files, in bytes. Large, because loading reads all blocks in order.
pub const CHECKPOINT_BLOCK_BYTES: u32 = 32 * KIB as u32;
/// Runs are merged early once their largest rows add up to this, because a merge and a start hold a row of each run.
pub(crate) const CHECKPOINT_MERGE_MEMORY: u64 = 16 * MIB as u64;
/// A compaction in place copies this much in one step, or the checkpoint divided by [`COMPACTION_PIECES`] if that is more.
pub(crate) const COMPACTION_PIECE_BYTES: u64 = 8 * MIB as u64;
/// Each piece is a file, and costs several syncs.
pub(crate) const COMPACTION_PIECES: u64 = 256;
/// Free space that growth leaves for deletions, besides a log segment and the old values that deletions add to the histories.
pub const DELETION_RESERVE: u64 = 16 * MIB as u64;

// --- Raft ------------------------------------------------------------------------------------------------------------

/// How long one slow log write makes a server unfit to lead, if no other write follows.
pub(crate) const SLOW_SYNC_MEMORY: Duration = Duration::from_secs(10);
/// A faster log write never disqualifies a server as the next leader: `SLOW_SYNC` divided by `SUCCESSOR_SPEEDUP`.
pub(crate) const BUSY_SYNC: Duration = Duration::from_millis(500);
/// How long a log write slower than [`BUSY_SYNC`] can disqualify a server as the next leader. Above
/// [`SLOW_SYNC_MEMORY`], so that the leader is the first to forget a stall of all disks.
pub(crate) const BUSY_SYNC_MEMORY: Duration = Duration::from_secs(12);

// --- The process -----------------------------------------------------------------------------------------------------

/// Largest metadata file in the data directory. The biggest holds the status and output of all checks of an agent.
pub const SMALL_FILE: usize = 64 * MIB;
