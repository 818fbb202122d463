//! A disk that fails like disks do.
//!
//! Each file has two contents: what a reader sees, and what the platter keeps. A sync carries the written sectors from one
//! to the other; a power loss carries a random half of them, so that writes are lost, kept and torn at sectors. Names are
//! kept the same way, change by change: a created file whose directory was not synced may be gone, and with a directory
//! all that is in it. A failed sync carries some sectors, forgets about the others, and the next one succeeds.
//!
//! The disk outlives the processes that mount it. Handles of an earlier process are dead.

mod kernel;
mod pages;
mod tamper;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use quorate_world::world::{Disk, File, Lock, OpenMode, WallTime};

use self::pages::Pages;
pub use self::pages::SECTOR;
use crate::hold;
use crate::rng::Rng;
use crate::time::{Time, yield_now};

/// A machine's disk. Clones share it.
#[derive(Clone)]
pub struct SimDisk(Arc<Mutex<Platter>>);

struct Platter {
    rng: Rng,
    names: Names,
    durable_names: Names,
    /// Changes of names since their directory was synced, oldest first.
    changes: Vec<Change>,
    contents: Vec<Contents>,
    locks: BTreeSet<PathBuf>,
    /// Handles of an earlier process are dead.
    process: u64,
    faults: DiskFaults,
    syncs: u64,
    /// Files that were ever created on it.
    created: u64,
}

/// What a disk holds at some moment.
pub struct Image {
    names: Names,
    contents: Vec<Contents>,
}

/// What is wrong with a disk, until it is set right again.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DiskFaults {
    /// Every sync takes this much longer.
    pub slow_sync: Duration,
    /// No sync returns.
    pub stuck: bool,
    /// Every write takes this much longer.
    pub slow_write: Duration,
    /// After this many syncs of files, one fails and loses what it should have kept.
    pub fail_sync_in: Option<u64>,
    /// After this many calls the machine stops, and all further calls fail.
    pub stop_in: Option<u64>,
    /// Every write fails with an I/O error.
    pub fail_writes: bool,
    /// Zeros that extend a file are torn like other data. Otherwise a power loss keeps all or none of them, which is
    /// much faster for large files.
    pub tear_zeros: bool,
    /// Of a thousand calls, so many fail with an I/O error and do nothing.
    pub errors_per_mille: u64,
    /// Nothing grows.
    pub full: bool,
    /// What else fails while it is `full`.
    pub overwrite: Overwrite,
    /// A write fails if it would grow all files together beyond this many bytes.
    pub capacity: Option<u64>,
    /// Whether a sync has failed. The disk sets it; a process that ends has had its reason.
    pub sync_failed: bool,
}

/// What a full disk does with a write into blocks that a file has already.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Overwrite {
    /// It succeeds, as on ext4.
    #[default]
    InPlace,
    /// It needs new blocks, as on btrfs. A part of it may be written, and then it fails with ENOSPC.
    FailsAtWrite,
    /// It needs new blocks, and that shows late, as on NFS. Its sync loses sectors and fails with EDQUOT. The sync of a
    /// changed directory fails too.
    FailsAtSync,
}

impl DiskFaults {
    fn refuses(&self, overwrite: Overwrite) -> bool {
        self.full && self.overwrite == overwrite
    }
}

type Names = BTreeMap<PathBuf, Inode>;

/// What a name leads to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Inode {
    /// A directory.
    Directory,
    /// The file with this number.
    File(usize),
}

#[derive(Clone, Default)]
struct Contents {
    /// Which of the files that were ever created on this disk it is.
    created: u64,
    seen: Pages,
    durable: Pages,
    /// Sectors whose last write is not known to be kept.
    dirty: BTreeSet<u64>,
    /// Sectors that the last sync kept: what is lost of these looks as if it had never been written.
    newest: BTreeSet<u64>,
}

/// What may happen to what a disk has kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Damage {
    /// A bit turns over.
    Rot,
    /// A sector's write went over another one.
    Misdirected,
}

enum Change {
    Link(PathBuf, Inode),
    /// A name is a number in a directory: the new name leads to the file that was renamed, whatever else is lost.
    Rename(PathBuf, PathBuf, Inode),
    Unlink(PathBuf),
}

impl Change {
    /// The directory whose sync makes it last.
    fn directory(&self) -> Option<&Path> {
        match self {
            Change::Link(path, _) | Change::Rename(_, path, _) | Change::Unlink(path) => path.parent(),
        }
    }

    fn apply(self, names: &mut Names) {
        match self {
            Change::Link(path, node) => drop(names.insert(path, node)),
            Change::Rename(from, to, node) => {
                if names.get(&from) == Some(&node) {
                    names.remove(&from);
                }
                if node == Inode::Directory {
                    let all = std::mem::take(names).into_iter();
                    *names = all.map(|(path, node)| (moved(path, &from, &to), node)).collect();
                }
                names.insert(to, node);
            }
            Change::Unlink(path) => drop(names.remove(&path)),
        }
    }

    /// The same change after its directory was renamed.
    fn moved(self, from: &Path, to: &Path) -> Change {
        let moved = |path| moved(path, from, to);
        match self {
            Change::Link(path, node) => Change::Link(moved(path), node),
            Change::Rename(old, new, node) => Change::Rename(moved(old), moved(new), node),
            Change::Unlink(path) => Change::Unlink(moved(path)),
        }
    }
}

/// What a path is after a directory was renamed.
pub fn moved(path: PathBuf, from: &Path, to: &Path) -> PathBuf {
    match path.strip_prefix(from) {
        Ok(rest) => to.iter().chain(rest).collect(),
        Err(_) => path,
    }
}

impl SimDisk {
    /// An empty disk with a root directory.
    pub fn new(rng: Rng) -> Self {
        let names = Names::from([(PathBuf::from("/"), Inode::Directory)]);
        SimDisk(Arc::new(Mutex::new(Platter {
            rng,
            durable_names: names.clone(),
            names,
            changes: Vec::new(),
            contents: Vec::new(),
            locks: BTreeSet::new(),
            process: 0,
            faults: DiskFaults::default(),
            syncs: 0,
            created: 0,
        })))
    }

    /// Makes a directory that lasts: what the operator prepared.
    pub fn prepare(&self, dir: &Path) {
        let mut platter = self.platter();
        platter.names.insert(dir.into(), Inode::Directory);
        platter.durable_names.insert(dir.into(), Inode::Directory);
    }

    /// The disk as a process sees it that starts now.
    pub fn mount(&self, time: Arc<dyn Time>) -> Mounted {
        Mounted { disk: self.clone(), process: self.platter().process, time }
    }

    /// Sets what is wrong from now on.
    pub fn set_faults(&self, change: impl FnOnce(&mut DiskFaults)) {
        change(&mut self.platter().faults);
    }

    /// What is wrong now.
    pub fn faults(&self) -> DiskFaults {
        self.platter().faults.clone()
    }

    /// The process has ended; the operating system goes on and keeps what was written.
    pub fn end_process(&self) {
        let mut platter = self.platter();
        platter.process += 1;
        platter.locks.clear();
    }

    /// The machine lost power: of what was not synced a random half is kept.
    pub fn lose_power(&self) {
        let platter = &mut *self.platter();
        for contents in &mut platter.contents {
            contents.carry(&mut platter.rng, |rng| rng.chance(500));
            contents.seen = contents.durable.clone();
        }
        for change in std::mem::take(&mut platter.changes) {
            if platter.rng.chance(500) {
                change.apply(&mut platter.durable_names);
            }
        }
        platter.durable_names = reachable(&platter.durable_names);
        platter.names = platter.durable_names.clone();
        platter.process += 1;
        platter.locks.clear();
    }

    /// Damages what was synced, but never what a file's last sync kept: nobody can tell that from a write that was not synced.
    /// Returns where, if there is anything to damage.
    pub fn damage(&self, damage: Damage) -> Option<String> {
        let Platter { durable_names, contents, rng, .. } = &mut *self.platter();
        let mut locations = Vec::new();
        for (path, node) in durable_names.iter() {
            let Inode::File(id) = *node else { continue };
            let Contents { durable, dirty, newest, .. } = &contents[id];
            let old = durable.written_sectors().filter(|sector| !newest.contains(sector) && !dirty.contains(sector));
            locations.extend(old.map(|sector| (path, id, sector)));
        }
        if locations.is_empty() {
            return None;
        }
        let (path, id, sector) = *rng.pick(&locations);
        let location = format!("{} sector {sector}", path.display());
        match damage {
            Damage::Rot => {
                let (byte, bit) = (rng.below(SECTOR) as usize, rng.below(8));
                contents[id].alter(sector, |bytes| {
                    let byte = byte % bytes.len();
                    bytes[byte] ^= 1 << bit;
                });
                Some(location)
            }
            Damage::Misdirected => {
                let (other_path, other, over) = *rng.pick(&locations);
                let written = contents[id].durable.read(sector * SECTOR, SECTOR as usize);
                contents[id].alter(sector, |bytes| bytes.fill(0));
                contents[other].alter(over, |bytes| bytes.iter_mut().zip(written).for_each(|(to, from)| *to = from));
                Some(format!("{location} over {} sector {over}", other_path.display()))
            }
        }
    }

    /// What would be there if the machine lost power now, and nothing were kept that is not synced.
    pub fn image(&self) -> Image {
        let platter = self.platter();
        let durable = |contents: &Contents| Contents::synced(contents.created, contents.durable.clone());
        Image { names: reachable(&platter.durable_names), contents: platter.contents.iter().map(durable).collect() }
    }

    /// Puts an older content back: the disk itself, or, `copied`, files that are new ones. No process may run.
    pub fn put_back(&self, image: Image, copied: bool) {
        let platter = &mut *self.platter();
        (platter.names, platter.durable_names) = (image.names.clone(), image.names);
        platter.contents = image.contents;
        platter.changes.clear();
        // The image can be of another disk.
        platter.created = platter.contents.iter().map(|contents| contents.created).fold(platter.created, u64::max);
        if copied {
            for contents in &mut platter.contents {
                platter.created += 1;
                contents.created = platter.created;
            }
        }
    }

    /// The disk is lost, and an empty one takes its place.
    pub fn wipe(&self) {
        let platter = &mut *self.platter();
        platter.names = Names::from([(PathBuf::from("/"), Inode::Directory)]);
        platter.durable_names = platter.names.clone();
        platter.changes.clear();
        platter.contents.clear();
        platter.process += 1;
        platter.locks.clear();
    }

    /// Syncs of files that succeeded.
    pub fn syncs(&self) -> u64 {
        self.platter().syncs
    }

    fn platter(&self) -> MutexGuard<'_, Platter> {
        hold(&self.0)
    }
}

/// The names whose directories exist.
fn reachable(names: &Names) -> Names {
    let mut durable = Names::new();
    // A directory sorts before what is in it.
    for (path, node) in names {
        let parent = path.parent().map(|parent| durable.get(parent));
        if parent.is_none_or(|parent| parent == Some(&Inode::Directory)) {
            durable.insert(path.clone(), *node);
        }
    }
    durable
}

impl Contents {
    fn synced(created: u64, pages: Pages) -> Contents {
        Contents { created, seen: pages.clone(), durable: pages, ..Contents::default() }
    }

    /// Changes a sector behind everybody's back.
    fn alter(&mut self, sector: u64, change: impl FnOnce(&mut [u8])) {
        let mut bytes = self.durable.read(sector * SECTOR, SECTOR as usize);
        change(&mut bytes);
        self.durable.write(sector * SECTOR, &bytes);
        self.seen.write(sector * SECTOR, &bytes);
    }

    /// Carries dirty sectors to the platter, as far as `keep` says; none is dirty afterwards.
    fn carry(&mut self, rng: &mut Rng, keep: impl Fn(&mut Rng) -> bool) {
        for sector in std::mem::take(&mut self.dirty) {
            if keep(rng) && sector * SECTOR < self.seen.len() {
                self.durable.copy_sector(&self.seen, sector);
            }
        }
        // Another size without the bytes: the blocks were allocated or given back, their data was not written.
        if self.durable.len() != self.seen.len() && keep(rng) {
            self.durable.resize(self.seen.len());
        }
    }
}

impl Platter {
    /// Any call to the disk by this process.
    fn call(&mut self, process: u64) -> io::Result<()> {
        self.check(process)?;
        self.faults.stop_in = self.faults.stop_in.map(|calls| calls - 1);
        Ok(())
    }

    /// Fails as a call would, but does not count as one.
    fn check(&mut self, process: u64) -> io::Result<()> {
        if process != self.process || self.faults.stop_in == Some(0) {
            return Err(io::Error::other("this process has ended"));
        }
        if self.faults.errors_per_mille > 0 && self.rng.chance(self.faults.errors_per_mille) {
            return Err(input_output());
        }
        Ok(())
    }

    fn can_grow(&self, bytes: u64) -> bool {
        let sizes = self.names.values().map(|inode| match inode {
            Inode::File(id) => self.contents[*id].seen.len(),
            Inode::Directory => 0,
        });
        !self.faults.full && self.faults.capacity.is_none_or(|capacity| sizes.sum::<u64>() + bytes <= capacity)
    }

    fn change(&mut self, change: Change) {
        self.changes.push(change);
    }

    fn file(&self, path: &Path) -> io::Result<usize> {
        match self.names.get(path) {
            Some(Inode::File(id)) => Ok(*id),
            Some(Inode::Directory) => Err(io::ErrorKind::IsADirectory.into()),
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }

    fn names_in(&self, dir: &Path) -> Vec<String> {
        let inside = self.names.keys().filter(|path| path.parent() == Some(dir));
        inside.filter_map(|path| Some(path.file_name()?.to_string_lossy().into_owned())).collect()
    }

    fn directory_of(&self, path: &Path) -> io::Result<()> {
        match path.parent().and_then(|parent| self.names.get(parent)) {
            Some(Inode::Directory) => Ok(()),
            _ => Err(io::ErrorKind::NotFound.into()),
        }
    }

    fn sync(&mut self, id: usize) -> io::Result<()> {
        let fails = self.faults.fail_sync_in == Some(0);
        self.faults.fail_sync_in = self.faults.fail_sync_in.and_then(|syncs| syncs.checked_sub(1));
        let contents = &mut self.contents[id];
        if fails {
            self.faults.sync_failed = true;
            contents.carry(&mut self.rng, |rng| rng.chance(500));
            return Err(input_output());
        }
        if self.faults.refuses(Overwrite::FailsAtSync) && !contents.dirty.is_empty() {
            contents.carry(&mut self.rng, |rng| rng.chance(500));
            return Err(io::ErrorKind::QuotaExceeded.into());
        }
        if !contents.dirty.is_empty() {
            contents.newest = contents.dirty.clone();
        }
        contents.carry(&mut self.rng, |_| true);
        self.syncs += 1;
        Ok(())
    }
}

/// EIO.
fn input_output() -> io::Error {
    io::Error::from_raw_os_error(5)
}

/// The disk as one process sees it.
pub struct Mounted {
    disk: SimDisk,
    process: u64,
    time: Arc<dyn Time>,
}

impl Mounted {
    fn call(&self) -> io::Result<MutexGuard<'_, Platter>> {
        let mut platter = self.disk.platter();
        platter.call(self.process)?;
        Ok(platter)
    }
}

#[async_trait]
impl Disk for Mounted {
    async fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let mut platter = self.call()?;
        let id = if mode == OpenMode::Create {
            platter.directory_of(path)?;
            if platter.names.contains_key(path) {
                return Err(io::ErrorKind::AlreadyExists.into());
            }
            if platter.faults.full {
                return Err(io::ErrorKind::StorageFull.into());
            }
            let id = platter.contents.len();
            platter.created += 1;
            let created = platter.created;
            platter.contents.push(Contents { created, ..Contents::default() });
            platter.names.insert(path.into(), Inode::File(id));
            platter.change(Change::Link(path.into(), Inode::File(id)));
            id
        } else {
            platter.file(path)?
        };
        Ok(Arc::new(OpenFile { disk: self.disk.clone(), process: self.process, time: self.time.clone(), id }))
    }

    async fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let platter = self.call()?;
        if platter.names.get(dir) != Some(&Inode::Directory) {
            return Err(io::ErrorKind::NotFound.into());
        }
        Ok(platter.names_in(dir))
    }

    async fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        let mut platter = self.call()?;
        let mut missing: Vec<&Path> = dir.ancestors().filter(|path| !platter.names.contains_key(*path)).collect();
        while let Some(path) = missing.pop() {
            platter.names.insert(path.into(), Inode::Directory);
            platter.change(Change::Link(path.into(), Inode::Directory));
        }
        Ok(())
    }

    async fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut platter = self.call()?;
        let node = *platter.names.get(from).ok_or(io::ErrorKind::NotFound)?;
        platter.directory_of(to)?;
        let rename = || Change::Rename(from.into(), to.into(), node);
        rename().apply(&mut platter.names);
        // What was not synced inside of a directory is still not synced under its new name.
        let is_inside = |change: &mut Change| change.directory().is_some_and(|dir| dir.starts_with(from));
        let inside: Vec<Change> = platter.changes.extract_if(.., is_inside).collect();
        platter.change(rename());
        platter.changes.extend(inside.into_iter().map(|change| change.moved(from, to)));
        Ok(())
    }

    async fn remove(&self, path: &Path) -> io::Result<()> {
        let mut platter = self.call()?;
        platter.file(path)?;
        platter.names.remove(path);
        platter.change(Change::Unlink(path.into()));
        Ok(())
    }

    async fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let (delay, _) = latency(&self.disk);
        self.time.sleep(delay).await;
        let platter = &mut *self.call()?;
        if platter.faults.refuses(Overwrite::FailsAtSync) && platter.changes.iter().any(|c| c.directory() == Some(dir))
        {
            return Err(io::ErrorKind::QuotaExceeded.into());
        }
        let (lasting, rest) =
            std::mem::take(&mut platter.changes).into_iter().partition(|c| c.directory() == Some(dir));
        platter.changes = rest;
        let lasting: Vec<Change> = lasting;
        lasting.into_iter().for_each(|change| change.apply(&mut platter.durable_names));
        Ok(())
    }

    async fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        let mut platter = self.call()?;
        if !platter.locks.insert(path.into()) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        Ok(Box::new(Locked { disk: self.disk.clone(), process: self.process, path: path.into() }))
    }

    async fn created(&self, path: &Path) -> io::Result<Option<WallTime>> {
        let platter = self.call()?;
        let id = platter.file(path)?;
        Ok(Some(WallTime(platter.contents[id].created)))
    }
}

struct Locked {
    disk: SimDisk,
    process: u64,
    path: PathBuf,
}

impl Lock for Locked {}

impl Drop for Locked {
    fn drop(&mut self) {
        let mut platter = self.disk.platter();
        // The lock of a process that has ended was released then; another may hold it now.
        if platter.process == self.process {
            platter.locks.remove(&self.path);
        }
    }
}

/// An open file of one process.
pub struct OpenFile {
    disk: SimDisk,
    process: u64,
    time: Arc<dyn Time>,
    id: usize,
}

/// Between two checks whether a sync still does not return.
const STUCK: Duration = Duration::from_millis(50);

/// How long a sync takes, and whether a write takes a turn: drawn for each call.
fn latency(disk: &SimDisk) -> (Duration, bool) {
    let platter = &mut *disk.platter();
    let usual = Duration::from_micros(platter.rng.between(100, 3000));
    (usual + platter.faults.slow_sync, platter.rng.chance(300))
}

impl OpenFile {
    fn call(&self) -> io::Result<MutexGuard<'_, Platter>> {
        let mut platter = self.disk.platter();
        platter.call(self.process)?;
        Ok(platter)
    }

    fn is_stuck(&self) -> io::Result<bool> {
        let mut platter = self.disk.platter();
        platter.check(self.process)?;
        Ok(platter.faults.stuck)
    }

    async fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        if latency(&self.disk).1 {
            yield_now().await;
        }
        let delay = self.disk.platter().faults.slow_write;
        if !delay.is_zero() {
            self.time.sleep(delay).await;
        }
        let platter = &mut *self.call()?;
        if platter.faults.fail_writes {
            return Err(input_output());
        }
        let end = offset + bytes.len() as u64;
        let growth = end.saturating_sub(platter.contents[self.id].seen.len());
        if growth > 0 && !platter.can_grow(growth) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let is_cut_short = platter.faults.refuses(Overwrite::FailsAtWrite) && !bytes.is_empty();
        let len = if is_cut_short { platter.rng.below(bytes.len() as u64) } else { bytes.len() as u64 };
        let contents = &mut platter.contents[self.id];
        let changed = contents.seen.write(offset, &bytes[..len as usize]);
        let written = if platter.faults.tear_zeros { vec![(offset, offset + len)] } else { changed };
        for (first, last) in written {
            contents.dirty.extend(first / SECTOR..last.div_ceil(SECTOR));
        }
        if is_cut_short { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }
}

#[async_trait]
impl File for OpenFile {
    async fn size(&self) -> io::Result<u64> {
        Ok(self.call()?.contents[self.id].seen.len())
    }

    async fn read_at(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        Ok(self.call()?.contents[self.id].seen.read(offset, len))
    }

    async fn write_at(&self, offset: u64, bytes: Vec<u8>) -> io::Result<()> {
        self.write(offset, &bytes).await
    }

    async fn sync(&self) -> io::Result<()> {
        let (delay, _) = latency(&self.disk);
        self.time.sleep(delay).await;
        while self.is_stuck()? {
            self.time.sleep(STUCK).await;
        }
        self.call()?.sync(self.id)
    }

    async fn write_and_sync(&self, offset: u64, bytes: Vec<u8>) -> io::Result<Vec<u8>> {
        self.write(offset, &bytes).await?;
        self.sync().await?;
        Ok(bytes)
    }
}
