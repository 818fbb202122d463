//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_budget::limits::*;

// --- The Raft log ----------------------------------------------------------------------------------------------------

/// Size of a log segment on disk. `raft_logstore.wal.segment_size_mb` changes it. Half of Consul's default, because an
/// empty log already has two segments, and two more are kept for reuse.
pub const SEGMENT_BYTES: usize = 32 * MIB;
/// Largest segment that is read. It limits how much memory a damaged file can make a server allocate.
pub const MAX_SEGMENT_BYTES: usize = 8 * SEGMENT_BYTES;
/// Pause before the next attempt to write to a full disk.
pub const FULL_DISK_RETRY: Duration = Duration::from_millis(500);
/// Longest log since the last checkpoint, with 2 GiB of `limits.memory` or more. A follower accepts twice as much.
pub const MAX_LOG_BYTES: u64 = 256 * MIB as u64;
/// Applied entries may take that memory divided by this. Older ones are read from the disk when they are needed.
pub const LOADED_LOG_DIVISOR: u64 = 4;

// --- The checkpoint --------------------------------------------------------------------------------------------------

/// Size of the files that a merge of all runs writes, in bytes. fjall's size for all other files.
pub(crate) const CHECKPOINT_TABLE_BYTES: u64 = 64 * MIB as u64;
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
