//! Keeps scheduled backups from taking the space that a server needs for its data, if both are on one disk.
//!
//! ```text
//! free space:  | the reserve | the rest of what is recommended | a margin | for backups |
//! ```
//! A new backup replaces the oldest ones instead of going beyond the last part. Once only the newest is left, it may use all
//! but the reserve. On any other disk, only `backup.retain` removes backups.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};

use super::directory::StoredBackup;
use crate::error::{Error, Result};
use crate::limits;
use crate::raft::backpressure::DiskNeeds;
use crate::world::World;

/// How often the free space of two directories must differ, until they count as being on different disks.
const READINGS: usize = 5;

/// The space for one new backup on the disk of the data.
pub(super) struct DiskAllowance {
    world: World,
    dir: PathBuf,
    reserve: u64,
    /// The free space that should stay.
    wanted: u64,
    /// Counted and not measured, because btrfs, ZFS and XFS show the space of a removed file only later.
    free: u64,
    /// The backups that may go, with their sizes. The oldest comes first.
    removable: VecDeque<(StoredBackup, u64)>,
}

impl DiskAllowance {
    /// `None` if the two directories are on different disks, or if their free space is unknown.
    ///
    /// The free space itself shows that, because subvolumes and datasets share it although they are different devices.
    pub async fn measure(world: &World, dir: &Path, data_dir: &Path, needs: DiskNeeds) -> Option<DiskAllowance> {
        // The free space can change at any time. So the data's directory is read before and after the other one, and a
        // value between those two readings means the same disk.
        for _ in 0..READINGS {
            let before = available(world, data_dir).await?;
            let free = available(world, dir).await?;
            let after = available(world, data_dir).await?;
            if (before.min(after)..=before.max(after)).contains(&free) {
                let wanted = needs.reserve.max(needs.recommended) + limits::BACKUP_MARGIN;
                let (world, dir, removable) = (world.clone(), dir.into(), VecDeque::new());
                return Some(DiskAllowance { world, dir, reserve: needs.reserve, wanted, free, removable });
            }
        }
        None
    }

    /// Takes the existing backups with their sizes, the oldest first, as those that may be removed. The newest always
    /// stays.
    pub fn offer(&mut self, mut backups: VecDeque<(StoredBackup, u64)>) {
        backups.pop_back();
        // If removing them all would not even free the reserve, something else has filled the disk, and they stay.
        if self.free + backups.iter().map(|(_, size)| size).sum::<u64>() > self.reserve {
            self.removable = backups;
        }
    }

    /// The next backup that must go before so many more bytes are written.
    pub fn next_to_remove(&mut self, bytes: u64) -> Option<StoredBackup> {
        if self.has_space_for(bytes) {
            return None;
        }
        let (entry, size) = self.removable.pop_front()?;
        self.free += size;
        Some(entry)
    }

    /// Whether so many more bytes fit beside all existing backups.
    pub fn has_space_for(&self, bytes: u64) -> bool {
        self.free >= self.wanted + bytes
    }

    /// Counts bytes that are about to be written.
    ///
    /// # Errors
    /// If they would take the reserve. That is measured, because a snapshot of the disk can keep the space of a removed
    /// file.
    pub async fn spend(&mut self, bytes: u64) -> Result<()> {
        self.free = self.free.saturating_sub(bytes);
        match available(&self.world, &self.dir).await {
            Some(free) if free < self.reserve + bytes => Err(Error::Operator(format!(
                "{} has no room for a backup: the server keeps the last {} MiB of that disk for its data. Free some space, \
                 or set backup.dir to another disk",
                self.dir.display(),
                self.reserve >> 20
            ))),
            _ => Ok(()),
        }
    }
}

async fn available(world: &World, dir: &Path) -> Option<u64> {
    world.disk.available_bytes(dir).await.ok()?
}
