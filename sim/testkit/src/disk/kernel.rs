//! Calls that only a kernel makes, on the engine whose processes are real. The product's `World` does not have them.

use std::io;
use std::path::Path;

use super::{Change, Inode, Mounted, OpenFile, SECTOR};

impl Mounted {
    /// What a name leads to.
    ///
    /// # Errors
    /// If there is no such name, or the disk fails.
    pub fn find(&self, path: &Path) -> io::Result<Inode> {
        self.call()?.names.get(path).copied().ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    /// A file by its number.
    pub fn file(&self, number: usize) -> OpenFile {
        OpenFile { disk: self.disk.clone(), process: self.process, time: self.time.clone(), id: number }
    }

    /// Makes one directory.
    ///
    /// # Errors
    /// If the name is taken, its own directory is not there, or the disk fails or is full.
    pub fn create_dir(&self, dir: &Path) -> io::Result<()> {
        let mut platter = self.call()?;
        platter.directory_of(dir)?;
        if platter.names.contains_key(dir) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        if platter.faults.full {
            return Err(io::ErrorKind::StorageFull.into());
        }
        platter.names.insert(dir.into(), Inode::Directory);
        platter.change(Change::Link(dir.into(), Inode::Directory));
        Ok(())
    }

    /// Removes an empty directory.
    ///
    /// # Errors
    /// If it is no directory, is not empty, or the disk fails.
    pub fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        let mut platter = self.call()?;
        match platter.names.get(dir) {
            Some(Inode::Directory) => {}
            Some(Inode::File(_)) => return Err(io::ErrorKind::NotADirectory.into()),
            None => return Err(io::ErrorKind::NotFound.into()),
        }
        if platter.names.keys().any(|path| path.parent() == Some(dir)) {
            return Err(io::ErrorKind::DirectoryNotEmpty.into());
        }
        platter.names.remove(dir);
        platter.change(Change::Unlink(dir.into()));
        Ok(())
    }

    /// Whether nothing can grow.
    pub fn is_full(&self) -> bool {
        self.disk.platter().faults.full
    }
}

impl OpenFile {
    /// Shortens the file, or makes it longer with zeros.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn resize(&self, size: u64) -> io::Result<()> {
        let mut platter = self.call()?;
        let contents = &mut platter.contents[self.id];
        // The platter still has what was cut off. If the file grows again before a sync, there must be zeros.
        let cut: Vec<u64> = contents.seen.written_sectors().filter(|sector| (sector + 1) * SECTOR > size).collect();
        contents.dirty.extend(cut);
        contents.seen.resize(size);
        Ok(())
    }

    /// Its number among all files that were ever created on this disk.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn created(&self) -> io::Result<u64> {
        Ok(self.call()?.contents[self.id].created)
    }
}
