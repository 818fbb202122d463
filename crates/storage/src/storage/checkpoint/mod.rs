//! The checkpoint: the rows of a state on disk. With it, a restart does not have to apply the whole log.
//!
//! A checkpoint consists of rows (table, key, bytes) and of meta bytes. The meta bytes say which state it is: the last
//! applied entry, the membership, the digest. Two methods change it. Both are atomic, and the result is on disk when
//! they return:
//!
//! - [`CheckpointStore::write`] writes the rows that have changed. The cost depends on the changes, not on the size.
//! - [`CheckpointStore::install`] replaces everything with a state from another server.
//!
//! Rows and meta bytes must change together, because the log before the checkpoint is deleted when the meta bytes say
//! so.
//!
//! After an error, the caller cannot tell whether the change was done. So it keeps the changes, adds newer ones, and
//! writes again. Writing a row twice does no harm.
//!
//! This module never looks into rows or meta bytes. The layer above has checksums for them.
//!
//! Start with [`CheckpointStore`]. The product uses [`FjallCheckpoint`], and `-dev` uses [`MemoryCheckpoint`]. Every
//! store must pass the test in `tests/checkpoint.rs`.

mod fjall;
mod memory;
mod verify;

use async_trait::async_trait;

use crate::error::Result;

pub use fjall::FjallCheckpoint;
pub use memory::MemoryCheckpoint;

/// A row to write or to remove.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckpointRow {
    pub table: u8,
    /// At most [`MAX_CHECKPOINT_KEY`](crate::limits::MAX_CHECKPOINT_KEY) bytes. Can be empty.
    pub key: Vec<u8>,
    /// `None` removes the row.
    pub row: Option<Vec<u8>>,
}

/// Rows that a blocking thread can visit: a state, or the difference of two states.
pub trait CheckpointRowSource: Send + Sync {
    /// Visits each row once, in the order of (table, key).
    fn each(&self, visit: &mut dyn FnMut(CheckpointRow));
}

/// The rows must already be in order.
impl CheckpointRowSource for Vec<CheckpointRow> {
    fn each(&self, visit: &mut dyn FnMut(CheckpointRow)) {
        self.iter().cloned().for_each(visit);
    }
}

/// A place for checkpoints. It executes one call at a time.
///
/// # Errors
/// All methods return [`Error::Operator`](crate::error::Error::Operator) if the disk fails or its data is damaged, and
/// [`Error::Bug`](crate::error::Error::Bug) if rows come out of order or are too large. After an error the store still
/// works: the next call opens again what it needs.
#[async_trait]
pub trait CheckpointStore: Send + Sync {
    /// Reads the current checkpoint. Passes each row to `sink`, in the order of (table, key), and returns the meta
    /// bytes. Returns `None` if there is no checkpoint. After an error, the caller must drop the rows that `sink` got.
    async fn load(&self, sink: Box<dyn FnMut(CheckpointRow) + Send>) -> Result<Option<Vec<u8>>>;
    /// Changes rows and meta bytes of the current checkpoint. Atomic, and on disk when it returns. If there is no
    /// checkpoint, the changes become the first one.
    async fn write(&self, meta: Vec<u8>, changes: Box<dyn CheckpointRowSource>) -> Result<()>;
    /// Replaces the whole checkpoint. Atomic, and on disk when it returns. Until then the old one stays current, so
    /// both need space on the disk.
    async fn install(&self, meta: Vec<u8>, rows: Box<dyn CheckpointRowSource>) -> Result<()>;
    /// The space that the checkpoint takes, with replaced rows that only an install or a compaction removes for
    /// certain. `None` if the store has no such rows, or does not know.
    async fn disk_bytes(&self) -> Option<u64> {
        None
    }
    /// The free bytes on the store's disk, and how many of them [`CheckpointStore::compact`] needs at most. `None` if the store
    /// cannot compact itself, or does not know.
    async fn space(&self) -> Option<(u64, u64)> {
        None
    }
    /// Removes replaced rows without space for a second checkpoint. Rows and meta bytes stay the same, also if it fails
    /// or is interrupted.
    async fn compact(&self) -> Result<()> {
        Ok(())
    }
    /// The meta bytes of the checkpoint that is on disk, which show whether a failed change was done. `None` if there is no
    /// checkpoint, or if the store cannot tell.
    async fn meta(&self) -> Option<Vec<u8>> {
        None
    }
    /// How often the store has failed since it was opened, also in work of its own that no call has reported.
    fn failures(&self) -> u64 {
        0
    }
}
