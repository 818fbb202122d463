//! Durable data: the write-ahead log on a [`world::Disk`](crate::world::Disk), and the checkpoint.
//!
//! The log contains every change. The checkpoint saves the work of applying all of them again. Both store entries and
//! rows as bytes and do not interpret them.
//!
//! Start with [`Wal`], then read [`CheckpointStore`].

pub mod checkpoint;
mod lock;
pub mod original;
pub mod small;
pub mod wal;

pub use checkpoint::CheckpointStore;
pub use lock::lock;
pub use wal::Wal;

/// What an operator does if this server must not use its data again.
pub const CURE: &str = "This server's data cannot be trusted: remove the server from its cluster (quorate operator raft \
                        remove-peer), move its data directory away and start it again without -init, so that it joins as a new \
                        server and gets the data from the others; if it is the only server, restore a backup; if most \
                        servers are lost, see quorate operator raft recover";

/// Whether the disk, or the user's quota on it, has no space. Unlike other errors of a disk, this one passes.
fn is_out_of_space(error: &std::io::Error) -> bool {
    matches!(error.kind(), std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded)
}
