//! Segment files: their names, how they are created before they are needed, and how they are reused.
//!
//! ```text
//!   new.tmp ──zeros, sync──▶ new header, sync ──rename, sync dir──▶ N.wal ──purge──▶ N.spare ──┐
//!                                  ▲                                                           │
//!                                  └───────────────── sync dir ────────────────────────────────┘
//! ```
//! After a crash, a file has one of these names. `N.wal` always has the header of segment N: the header is on disk
//! before the file gets this name, and the file loses this name, also on disk, before its header is overwritten. The
//! content of the other files does not matter. If preparing a file fails, the file is removed, because after a failed
//! sync nobody knows its content.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_base::probe;
use tokio::sync::{mpsc, oneshot};

use super::frame::{FIRST_FRAME, SegmentHeader};
use super::shared::SharedWalState;
use crate::error::{Error, Result};
use crate::limits;
use crate::limits::KIB;
use crate::storage::is_out_of_space;
use crate::world::{File, OpenMode, World};

/// A new segment is filled with zeros and synced in steps of this size. A concurrent write waits for only one step.
const PREPARE_STEP_BYTES: usize = 256 * KIB;
/// Segment files that are kept for reuse after the log is compacted. The others are removed.
const SPARE_SEGMENTS: usize = 2;

/// A file that is being filled with zeros.
const NEW: &str = "new.tmp";

/// The meaning of a file name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WalFileName {
    Segment(u64),
    /// An old segment that can be reused.
    Spare(u64),
    /// A file that a crash has left behind.
    New,
}

impl WalFileName {
    /// `None` if the file does not belong to the log.
    pub(super) fn parse(name: &str) -> Option<WalFileName> {
        if name == NEW {
            return Some(WalFileName::New);
        }
        let (stem, kind) = name.split_once('.')?;
        let sequence = stem.parse().ok()?;
        let name_is = match kind {
            "wal" => WalFileName::Segment(sequence),
            "spare" => WalFileName::Spare(sequence),
            _ => return None,
        };
        // Accept only the exact spelling that the log writes, with all leading zeros.
        (name_is.to_string() == name).then_some(name_is)
    }

    pub(super) fn in_dir(self, dir: &Path) -> PathBuf {
        dir.join(self.to_string())
    }
}

impl std::fmt::Display for WalFileName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            WalFileName::Segment(sequence) => write!(f, "{sequence:012}.wal"),
            WalFileName::Spare(sequence) => write!(f, "{sequence:012}.spare"),
            WalFileName::New => f.write_str(NEW),
        }
    }
}

pub(super) struct WalSegment {
    pub(super) header: SegmentHeader,
    pub(super) file: Arc<dyn File>,
    pub(super) path: PathBuf,
}

impl WalSegment {
    /// The message for clients, if the blocks of this file cannot be overwritten for lack of space.
    pub(super) fn out_of_space(&self, error: &io::Error) -> Error {
        let dir = self.path.parent().unwrap_or(&self.path).display();
        Error::Operator(format!(
            "the disk of {dir} is full: the log cannot be written: {error}. Free some space; the server goes on by itself"
        ))
    }
}

/// The writer's orders to the segment manager.
pub(super) enum SegmentCommand {
    /// Prepare the segment with this sequence number and at least this capacity, and send it back.
    Prepare(u64, u64, oneshot::Sender<WalSegment>),
    /// This segment is no longer needed.
    Retire(u64),
}

/// Prepares and removes segments while the writer works.
pub(super) struct SegmentManager {
    world: World,
    dir: PathBuf,
    capacity: u64,
    spares: Vec<u64>,
}

impl SegmentManager {
    pub(super) fn new(world: World, dir: PathBuf, capacity: u64, spares: Vec<u64>) -> Self {
        SegmentManager { world, dir, capacity, spares }
    }

    /// Executes orders until the writer is gone. If it cannot prepare a segment, it says so and tries again. Meanwhile
    /// it removes old segments, which can free the space that it needs.
    pub(super) async fn run(
        mut self,
        mut orders: mpsc::UnboundedReceiver<SegmentCommand>,
        shared: Arc<SharedWalState>,
    ) {
        // The `Prepare` order that is still open.
        let mut wanted: Option<(u64, u64, oneshot::Sender<WalSegment>)> = None;
        loop {
            // `None` is the timeout after which an open order is tried again. `Some(None)` means that the writer is
            // gone.
            let order = match &wanted {
                None => Some(orders.recv().await),
                Some(_) => self.world.timeout(limits::FULL_DISK_RETRY, orders.recv()).await,
            };
            debug_assert!(
                wanted.is_none() || !matches!(order, Some(Some(SegmentCommand::Prepare(..)))),
                "two segments are ordered at once"
            );
            match order {
                Some(None) => return,
                Some(Some(SegmentCommand::Retire(sequence))) => self.retire(sequence).await,
                Some(Some(SegmentCommand::Prepare(sequence, min_capacity, reply))) => {
                    wanted = Some((sequence, min_capacity, reply))
                }
                None => {}
            }
            let Some((sequence, min_capacity, reply)) = wanted.take() else { continue };
            match self.prepare(sequence, self.capacity.max(min_capacity)).await {
                Ok(segment) => {
                    shared.set_full(None);
                    // If the writer has failed, the next start finds the unused segment.
                    let _ = reply.send(segment);
                }
                Err(error) => {
                    shared.set_full(Some(error));
                    wanted = Some((sequence, min_capacity, reply));
                }
            }
        }
    }

    /// Prepares segment `sequence`: a file of full size, all blocks of which have been written once, with its final
    /// name on disk.
    ///
    /// # Errors
    /// With the message for clients.
    pub(super) async fn prepare(&mut self, sequence: u64, capacity: u64) -> Result<WalSegment> {
        self.try_prepare(sequence, capacity).await.map_err(|error| {
            let dir = self.dir.display();
            match is_out_of_space(&error) {
                true => Error::Operator(format!(
                    "the disk of {dir} is full: the log needs {capacity} bytes for its next segment. Free some space; \
                     writes go on by themselves"
                )),
                false => Error::Operator(format!(
                    "the log's next segment cannot be prepared in {dir}: {error}. Writes go on by themselves once it can"
                )),
            }
        })
    }

    async fn try_prepare(&mut self, sequence: u64, capacity: u64) -> io::Result<WalSegment> {
        let spare = if capacity == self.capacity { self.take_spare().await? } else { None };
        let from = spare.unwrap_or_else(|| WalFileName::New.in_dir(&self.dir));
        let result = self.turn_into(&from, sequence, capacity).await;
        if result.is_err() {
            // The file has one of these two names. The next attempt uses another file.
            let _ = self.world.disk.remove(&from).await;
            let _ = self.world.disk.remove(&WalFileName::Segment(sequence).in_dir(&self.dir)).await;
        }
        result
    }

    /// Returns a spare file of the right size, and removes the others.
    async fn take_spare(&mut self) -> io::Result<Option<PathBuf>> {
        while let Some(spare) = self.spares.pop() {
            let path = WalFileName::Spare(spare).in_dir(&self.dir);
            let file = self.world.disk.open(&path, OpenMode::Read).await?;
            if file.size().await? == self.capacity {
                // After a power loss, the file could have its old name again. It must not have a new header then.
                self.world.disk.sync_dir(&self.dir).await?;
                probe!("an old segment is about to get a new header");
                return Ok(Some(path));
            }
            self.world.disk.remove(&path).await?;
        }
        Ok(None)
    }

    /// Turns a spare or new file into a segment.
    async fn turn_into(&self, from: &Path, sequence: u64, capacity: u64) -> io::Result<WalSegment> {
        let disk = &self.world.disk;
        let file = if from.ends_with(NEW) {
            self.create(from, capacity).await?
        } else {
            disk.open(from, OpenMode::Write).await?
        };
        let header = SegmentHeader { sequence, salt: self.world.entropy.u64(), capacity };
        file.write_and_sync(0, header.encode()).await?;
        let path = WalFileName::Segment(sequence).in_dir(&self.dir);
        disk.rename(from, &path).await?;
        probe!(sequence > 2, "a segment has its name, and the directory is not synced yet");
        disk.sync_dir(&self.dir).await?;
        Ok(WalSegment { header, file, path })
    }

    /// Creates a file of full size. It syncs in small steps, so that a batch does not have to wait for megabytes of
    /// zeros.
    async fn create(&self, path: &Path, capacity: u64) -> io::Result<Arc<dyn File>> {
        let disk = &self.world.disk;
        let file = match disk.open(path, OpenMode::Create).await {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                disk.remove(path).await?;
                disk.open(path, OpenMode::Create).await?
            }
            other => other?,
        };
        let mut zeros = Vec::new();
        let mut at = 0;
        while at < capacity {
            let step = (capacity - at).min(PREPARE_STEP_BYTES as u64);
            if zeros.len() as u64 != step {
                zeros = vec![0; usize::try_from(step).map_err(io::Error::other)?];
            }
            zeros = file.write_and_sync(at, zeros).await?;
            at += step;
        }
        Ok(file)
    }

    /// Keeps a segment for reuse, or removes it if there are enough. It does not matter if a crash undoes this:
    /// recovery ignores segments that are not needed.
    pub(super) async fn retire(&mut self, sequence: u64) {
        let from = WalFileName::Segment(sequence).in_dir(&self.dir);
        let kept = self.spares.len() < SPARE_SEGMENTS;
        let result = if kept {
            self.world.disk.rename(&from, &WalFileName::Spare(sequence).in_dir(&self.dir)).await
        } else {
            self.world.disk.remove(&from).await
        };
        match result {
            Ok(()) if kept => {
                self.spares.retain(|spare| *spare != sequence);
                self.spares.push(sequence);
                debug_assert!(self.spares.len() <= SPARE_SEGMENTS, "too many spare segments are kept");
            }
            Ok(()) => {}
            // The next start tries again.
            Err(error) => tracing::warn!(segment = %from.display(), %error, "a log segment could not be put away"),
        }
    }
}

/// The smallest useful segment: its header and some space for frames.
pub(super) const MIN_CAPACITY: u64 = FIRST_FRAME + 4096;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_own_names_are_ours() {
        for name in [WalFileName::Segment(1), WalFileName::Segment(u64::MAX), WalFileName::Spare(77), WalFileName::New]
        {
            assert_eq!(WalFileName::parse(&name.to_string()), Some(name));
        }
        for other in
            ["lost+found", "1.wal", "000000000001.wal~", "000000000001", "-00000000001.wal", "+00000000001.wal"]
        {
            assert_eq!(WalFileName::parse(other), None, "{other}");
        }
    }
}
