//! Files, with only those guarantees that a real disk gives.
//!
//! A write survives a power loss only if [`File::sync`] has returned. A created, renamed or removed name survives only
//! if [`Disk::sync_dir`] has returned. After a failed sync, the unsynced bytes are lost, even if the file still shows
//! them.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;

use super::WallTime;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenMode {
    /// The file must exist. Only for reading.
    Read,
    /// The file must exist. For reading and writing.
    Write,
    /// The file must not exist. For reading and writing. Its name survives a power loss only after a sync of its
    /// directory.
    Create,
}

/// What a name in a directory is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileType {
    File,
    Dir,
    /// A symbolic link, a pipe, a socket or a device.
    Other,
}

/// An open file. Dropping it closes it.
#[async_trait]
pub trait File: Send + Sync {
    async fn size(&self) -> io::Result<u64>;
    /// Reads `len` bytes at `offset`, or fewer at the end of the file.
    async fn read_at(&self, offset: u64, len: usize) -> io::Result<Vec<u8>>;
    /// Reads the next `len` bytes of a pipe, or fewer at its end. `None` for a file that has offsets.
    async fn read_pipe(&self, _len: usize) -> io::Result<Option<Vec<u8>>> {
        Ok(None)
    }
    /// Writes all bytes at `offset`, and extends the file if necessary.
    async fn write_at(&self, offset: u64, bytes: Vec<u8>) -> io::Result<()>;
    /// Writes all earlier changes to the disk (`fdatasync`).
    async fn sync(&self) -> io::Result<()>;
    /// [`File::write_at`] and [`File::sync`] in one step. Returns the buffer for reuse.
    async fn write_and_sync(&self, offset: u64, bytes: Vec<u8>) -> io::Result<Vec<u8>>;
}

/// An exclusive lock on a file. It ends when it is dropped, or when the process ends.
pub trait Lock: Send + Sync {}

pub(super) fn too_large(max_bytes: usize) -> io::Error {
    io::Error::new(io::ErrorKind::FileTooLarge, format!("larger than {} MiB", max_bytes >> 20))
}

#[async_trait]
pub trait Disk: Send + Sync {
    async fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>>;
    /// [`OpenMode::Create`] for a file without secrets. The user's umask decides who else can read it.
    async fn create_shared(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.open(path, OpenMode::Create).await
    }
    /// Reads a file of a user to its end, also a pipe. `FileTooLarge` if it has more than `max` bytes.
    async fn read_all(&self, path: &Path, max_bytes: usize) -> io::Result<Vec<u8>> {
        let file = self.open(path, OpenMode::Read).await?;
        let size = usize::try_from(file.size().await?).ok().filter(|size| *size <= max_bytes);
        file.read_at(0, size.ok_or_else(|| too_large(max_bytes))?).await
    }
    /// The names in a directory, in ascending order.
    async fn list(&self, dir: &Path) -> io::Result<Vec<String>>;
    /// Creates a directory and its parents, if they do not exist.
    async fn create_dir_all(&self, dir: &Path) -> io::Result<()>;
    /// The same for files without secrets. The user's umask decides who else can enter.
    async fn create_shared_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.create_dir_all(dir).await
    }
    /// Renames a file. Replaces an existing file with the new name.
    async fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    async fn remove(&self, path: &Path) -> io::Result<()>;
    /// Writes the names in a directory to the disk.
    async fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// The number of files and connections that the process can open.
    fn open_files(&self) -> usize {
        usize::MAX
    }
    /// The bytes that can still be written in a directory. `None` if the disk does not know.
    async fn available_bytes(&self, _dir: &Path) -> io::Result<Option<u64>> {
        Ok(None)
    }
    /// Locks a file, and creates it if necessary. `WouldBlock` if another process has the lock.
    async fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>>;
    /// The creation time of a file, to the millisecond. No program can set this time, so a copy has a later one. `None`
    /// if the file system does not know it.
    async fn created(&self, _path: &Path) -> io::Result<Option<WallTime>> {
        Ok(None)
    }
    /// Removes all permissions of other users to a file or a directory, but not to the files in it. Returns whether
    /// they had any. Shared directories such as `/tmp` stay as they are.
    async fn make_private(&self, _path: &Path) -> io::Result<bool> {
        Ok(false)
    }

    // Only the command line needs the following. A disk for a node can leave them out.

    /// Does not follow a link at the end of the path.
    async fn file_type(&self, _path: &Path) -> io::Result<FileType> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// [`Disk::list`] with the [type](Disk::file_type) of each name.
    async fn list_with_types(&self, _dir: &Path) -> io::Result<Vec<(String, FileType)>> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Runs a future that only makes short calls of this disk, one after the other. A real disk runs them all on one
    /// thread, because handing a call to a thread and back costs several times as much as the call.
    async fn batch(&self, calls: futures_util::future::BoxFuture<'static, ()>) -> io::Result<()> {
        calls.await;
        Ok(())
    }
    /// The permission bits of Unix. `None` on other platforms.
    async fn mode(&self, _path: &Path) -> io::Result<Option<u32>> {
        Ok(None)
    }
    /// Lets those execute a file who may read it.
    async fn make_executable(&self, _path: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// The absolute path, without links.
    async fn canonicalize(&self, _path: &Path) -> io::Result<PathBuf> {
        Err(io::ErrorKind::Unsupported.into())
    }
    async fn read_link(&self, _link: &Path) -> io::Result<PathBuf> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Creates a symbolic link. The target need not exist, so Windows must be told its type.
    async fn symlink(&self, _target: &Path, _link: &Path, _of: FileType) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Gives a file a second name.
    async fn hard_link(&self, _file: &Path, _link: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Removes a directory, if it is empty.
    async fn remove_dir(&self, _dir: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
