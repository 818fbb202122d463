//! The disk of a node: the simulator's disk, mounted with FUSE.
//!
//! So a real process meets the disk faults of the simulator. When its machine loses power, what was not synced is lost.
//! The kernel caches nothing: all files are open for direct access, and it asks again for each name and size.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, SystemTime};

use fuser::{
    BackgroundSession, Config, Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo,
    LockOwner, Mode, MountOption, OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory,
    ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs, ReplyStatx, ReplyWrite, Request, SecurityContext, SetAttr,
    StatxAttr, StatxMask, WriteFlags,
};
use quorate::world::{Disk as _, File as _, OpenMode, Sleep};
use quorate_sim::world::disk::{Inode, Mounted, OpenFile, SimDisk, moved};
use quorate_sim::world::primitives::Time;

/// How many requests are served at a time. A sync that does not return must not hold up the others.
const THREADS: usize = 16;
/// Files have inode numbers from here on, and directories have smaller ones.
const FILES: u64 = 1 << 32;
/// How long the kernel may cache a response. The content of the disk can change between two processes.
const FORGET: Duration = Duration::ZERO;
/// The size that the disk reports, in blocks of [`BLOCK`] bytes.
const BLOCKS: u64 = 1 << 20;
const BLOCK: u32 = 4096;

/// Mounts a disk until the session is dropped.
pub fn mount(disk: SimDisk, at: &Path) -> io::Result<BackgroundSession> {
    let mut config = Config::default();
    config.mount_options = vec![MountOption::FSName("simulated".into())];
    config.n_threads = Some(THREADS);
    let directories = Mutex::new(vec![PathBuf::from("/")]);
    fuser::spawn_mount(Files { disk, directories, listings: Mutex::default(), opened: AtomicU64::new(1) }, at, &config)
}

/// Waits by blocking the thread. Each request has its own thread.
struct Blocking;

impl Time for Blocking {
    fn elapsed(&self) -> Duration {
        Duration::ZERO
    }

    #[expect(clippy::disallowed_methods, reason = "this is where a disk's sleep comes from")]
    fn sleep(&self, duration: Duration) -> Sleep {
        std::thread::sleep(duration);
        Box::pin(std::future::ready(()))
    }
}

/// Runs a future that waits only with [`Blocking`].
fn done<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return output;
        }
    }
}

/// The entries of a directory.
type Listing = Vec<(INodeNo, FileType, String)>;

struct Files {
    disk: SimDisk,
    /// All directories that had a number. The place of a directory is its number.
    directories: Mutex<Vec<PathBuf>>,
    /// What each open directory had in it when it was opened. So a process can remove files while it reads.
    listings: Mutex<BTreeMap<u64, Listing>>,
    opened: AtomicU64,
}

fn hold<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The kernel's number for an error of the simulated disk.
fn number(error: &io::Error) -> Errno {
    match error.kind() {
        ErrorKind::NotFound => Errno::ENOENT,
        ErrorKind::AlreadyExists => Errno::EEXIST,
        ErrorKind::StorageFull => Errno::ENOSPC,
        ErrorKind::QuotaExceeded => Errno::EDQUOT,
        ErrorKind::IsADirectory => Errno::EISDIR,
        ErrorKind::NotADirectory => Errno::ENOTDIR,
        ErrorKind::DirectoryNotEmpty => Errno::ENOTEMPTY,
        _ => Errno::EIO,
    }
}

impl Files {
    fn mounted(&self) -> Mounted {
        self.disk.mount(Arc::new(Blocking))
    }

    fn file(&self, inode: INodeNo) -> io::Result<OpenFile> {
        let number = inode.0.checked_sub(FILES).ok_or(ErrorKind::IsADirectory)?;
        Ok(self.mounted().file(number as usize))
    }

    fn directory(&self, inode: INodeNo) -> io::Result<PathBuf> {
        let path = hold(&self.directories).get(inode.0 as usize - 1).cloned();
        path.ok_or_else(|| ErrorKind::NotADirectory.into())
    }

    fn path(&self, parent: INodeNo, name: &OsStr) -> io::Result<PathBuf> {
        Ok(self.directory(parent)?.join(name))
    }

    /// The inode number behind a name.
    fn inode(&self, path: &Path) -> io::Result<INodeNo> {
        Ok(INodeNo(match self.mounted().find(path)? {
            Inode::File(number) => FILES + number as u64,
            Inode::Directory => {
                let mut directories = hold(&self.directories);
                let position = directories.iter().position(|known| known == path).unwrap_or_else(|| {
                    directories.push(path.into());
                    directories.len() - 1
                });
                position as u64 + 1
            }
        }))
    }

    fn attributes(&self, inode: INodeNo) -> io::Result<FileAttr> {
        let is_file = inode.0 >= FILES;
        let (size, created) = if is_file {
            let file = self.file(inode)?;
            (done(file.size())?, file.created()?)
        } else {
            (0, 0)
        };
        let time = SystemTime::UNIX_EPOCH + Duration::from_millis(created);
        Ok(FileAttr {
            ino: inode,
            size,
            blocks: size.div_ceil(512),
            atime: time,
            mtime: time,
            ctime: time,
            crtime: time,
            kind: kind(inode),
            perm: if is_file { 0o600 } else { 0o700 },
            nlink: 1,
            uid: 0,
            gid: 0,
            rdev: 0,
            blksize: BLOCK,
            flags: 0,
        })
    }

    fn entry(&self, path: &Path) -> io::Result<FileAttr> {
        self.attributes(self.inode(path)?)
    }
}

fn kind(inode: INodeNo) -> FileType {
    if inode.0 >= FILES { FileType::RegularFile } else { FileType::Directory }
}

/// Handles a request that has no result.
fn send_reply(reply: ReplyEmpty, outcome: io::Result<()>) {
    match outcome {
        Ok(()) => reply.ok(),
        Err(error) => reply.error(number(&error)),
    }
}

/// Handles a request whose result is a file or a directory.
fn reply_entry(reply: ReplyEntry, attributes: io::Result<FileAttr>) {
    match attributes {
        Ok(attributes) => reply.entry(&FORGET, &attributes, Generation(0)),
        Err(error) => reply.error(number(&error)),
    }
}

impl Filesystem for Files {
    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        reply_entry(reply, self.path(parent, name).and_then(|path| self.entry(&path)));
    }

    fn getattr(&self, _: &Request, inode: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        match self.attributes(inode) {
            Ok(attributes) => reply.attr(&FORGET, &attributes),
            Err(error) => reply.error(number(&error)),
        }
    }

    /// The product compares the time at which a file was created, and so notices a copied data directory.
    fn statx(&self, _: &Request, inode: INodeNo, _: Option<FileHandle>, _: StatxMask, reply: ReplyStatx) {
        match self.attributes(inode) {
            Ok(attributes) => reply.statx(&FORGET, &StatxAttr { btime: Some(attributes.crtime), ..attributes.into() }),
            Err(error) => reply.error(number(&error)),
        }
    }

    /// Changes the size. Permissions and times always stay the same.
    fn setattr(&self, _: &Request, inode: INodeNo, changes: SetAttr, _: Option<FileHandle>, _: bool, reply: ReplyAttr) {
        let resized = changes.size.map_or(Ok(()), |size| self.file(inode)?.resize(size));
        match resized.and_then(|()| self.attributes(inode)) {
            Ok(attributes) => reply.attr(&FORGET, &attributes),
            Err(error) => reply.error(number(&error)),
        }
    }

    fn mkdir(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        _: Mode,
        _: Mode,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let made = self.path(parent, name).and_then(|path| {
            self.mounted().create_dir(&path)?;
            self.entry(&path)
        });
        reply_entry(reply, made);
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        send_reply(reply, self.path(parent, name).and_then(|path| done(self.mounted().remove(&path))));
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        send_reply(reply, self.path(parent, name).and_then(|path| self.mounted().remove_dir(&path)));
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let rename = || {
            let (from, to) = (self.path(parent, name)?, self.path(new_parent, new_name)?);
            let disk = self.mounted();
            if flags.contains(RenameFlags::RENAME_NOREPLACE) && disk.find(&to).is_ok() {
                return Err(ErrorKind::AlreadyExists.into());
            }
            done(disk.rename(&from, &to))?;
            // A directory keeps its number.
            hold(&self.directories).iter_mut().for_each(|dir| *dir = moved(std::mem::take(dir), &from, &to));
            Ok(())
        };
        send_reply(reply, rename());
    }

    fn create(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        _: Mode,
        _: Mode,
        _: OpenFlags,
        _: bool,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let created = self.path(parent, name).and_then(|path| {
            done(self.mounted().open(&path, OpenMode::Create))?;
            self.entry(&path)
        });
        match created {
            Ok(attributes) => {
                reply.created(&FORGET, &attributes, Generation(0), FileHandle(0), FopenFlags::FOPEN_DIRECT_IO);
            }
            Err(error) => reply.error(number(&error)),
        }
    }

    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        reply.opened(FileHandle(0), FopenFlags::FOPEN_DIRECT_IO);
    }

    fn read(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        match self.file(inode).and_then(|file| done(file.read_at(offset, size as usize))) {
            Ok(bytes) => reply.data(&bytes),
            Err(error) => reply.error(number(&error)),
        }
    }

    fn write(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        match self.file(inode).and_then(|file| done(file.write_at(offset, data.to_vec()))) {
            Ok(()) => reply.written(data.len() as u32),
            Err(error) => reply.error(number(&error)),
        }
    }

    fn fsync(&self, _: &Request, inode: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        send_reply(reply, self.file(inode).and_then(|file| done(file.sync())));
    }

    fn opendir(&self, _: &Request, inode: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        let list = || {
            let dir = self.directory(inode)?;
            let names = done(self.mounted().list(&dir))?;
            let entries = names.into_iter().filter_map(|name| {
                // It may have been removed since.
                let inode = self.inode(&dir.join(&name)).ok()?;
                Some((inode, kind(inode), name))
            });
            Ok(entries.collect())
        };
        match list() {
            Ok(entries) => {
                let handle = self.opened.fetch_add(1, Ordering::Relaxed);
                hold(&self.listings).insert(handle, entries);
                reply.opened(FileHandle(handle), FopenFlags::empty());
            }
            Err(error) => reply.error(number(&error)),
        }
    }

    fn readdir(&self, _: &Request, _: INodeNo, handle: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        let listings = hold(&self.listings);
        let entries = listings.get(&handle.0).map(Vec::as_slice).unwrap_or_default();
        for ((inode, kind, name), next) in entries.iter().zip(1..).skip(offset as usize) {
            if reply.add(*inode, next, *kind, name) {
                break;
            }
        }
        reply.ok();
    }

    fn releasedir(&self, _: &Request, _: INodeNo, handle: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        hold(&self.listings).remove(&handle.0);
        reply.ok();
    }

    fn fsyncdir(&self, _: &Request, inode: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        send_reply(reply, self.directory(inode).and_then(|dir| done(self.mounted().sync_dir(&dir))));
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let free = if self.mounted().is_full() { 0 } else { BLOCKS / 2 };
        reply.statfs(BLOCKS, free, free, BLOCKS, free, BLOCK, 255, BLOCK);
    }
}
