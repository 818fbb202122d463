//! The backups of one server in a directory: their names, and how they are written and removed.
//!
//! A name is `DATACENTER-NODE-CLUSTER-TIME-REVISION.snap`. Only files with exactly such a name, of this node and this
//! cluster, are ever removed. So servers can share a directory, and a cluster that was rebuilt or recovered keeps the
//! backups of the old one.
//!
//! A server cannot read the cluster's id in an encrypted backup. So its name has the whole id, and ends in `.snap.age`.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_cluster::limits::DETAIL_BACKUPS;
use time::OffsetDateTime;
use time::format_description::well_known::Iso8601;
use uuid::Uuid;

use super::space::DiskAllowance;
use super::steps::{BlockingStepper, first_pass};
use super::writing::BackupEncryptor;
use super::{AsyncBackupDecoder, FileChunkReader};
use crate::api::problem::BackupFile;
use crate::api::time::date;
use crate::archive::{self, BackupReadPurpose, BackupSizer};
use crate::config::recipients::Recipients;
use crate::error::{Error, Result};
use crate::limits::KIB;
use crate::raft::backpressure::DiskNeeds;
use crate::store::BackupSource;
use crate::telemetry::log;
use crate::world::{OpenMode, WallTime, World};

/// The bytes at the beginning of a backup that are searched for its description.
const BACKUP_HEAD: usize = 16 * KIB;

/// The name of a node can have any printable character, such as `/`.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// Is called after each step of a backup.
pub(super) type ProgressCallback<'a> = &'a (dyn Fn() + Sync);

pub(super) struct BackupDirectory {
    world: World,
    dir: PathBuf,
    /// `DATACENTER-NODE-CLUSTER`
    owner: String,
    cluster: Uuid,
    /// The keys for which new backups are encrypted. Retention counts plain and encrypted backups alike, so the plain
    /// ones go away after a change.
    recipients: Option<Recipients>,
    /// The data directory, and what the server needs on its disk.
    data: Option<(PathBuf, DiskNeeds)>,
}

/// One backup. The revision orders them, because the clock can go back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StoredBackup {
    pub revision: u64,
    /// In whole seconds.
    pub time: WallTime,
    pub is_encrypted: bool,
}

pub(super) struct BackupListing {
    /// The oldest first.
    pub entries: Vec<StoredBackup>,
    /// Whether a backup was begun and not finished.
    pub interrupted: bool,
    /// Why a file could not be read. Its cluster is unknown, so it is not among the entries.
    pub unreadable: Option<Error>,
}

impl BackupDirectory {
    pub fn new(world: &World, dir: &Path, datacenter: &str, node: &str, cluster: Uuid) -> BackupDirectory {
        let owner = format!("{datacenter}-{}-{:08x}", utf8_percent_encode(node, ESCAPED), cluster.as_fields().0);
        BackupDirectory { world: world.clone(), dir: dir.into(), owner, cluster, recipients: None, data: None }
    }

    pub fn with_recipients(self, recipients: Option<Recipients>) -> BackupDirectory {
        BackupDirectory { recipients, ..self }
    }

    /// New backups leave the server what it needs, if they are on the disk of its data.
    pub fn beside(self, data_dir: &Path, needs: DiskNeeds) -> BackupDirectory {
        BackupDirectory { data: Some((data_dir.into(), needs)), ..self }
    }

    pub fn path(&self, entry: StoredBackup) -> PathBuf {
        self.dir.join(self.name(entry))
    }

    fn name(&self, entry: StoredBackup) -> String {
        // ISO 8601 without separators and milliseconds, as in `20240131T120000Z`.
        let time = log::timestamp(entry.time).replace(['-', ':'], "").replace(".000", "");
        let (prefix, suffix) = self.affixes(entry.is_encrypted);
        format!("{prefix}{time}-{}{suffix}", entry.revision)
    }

    /// The parts of a backup's name before its time and after its revision.
    fn affixes(&self, is_encrypted: bool) -> (String, &'static str) {
        match is_encrypted {
            // `owner` ends with the first 8 digits of the cluster's id, and this adds the rest of the id.
            true => (format!("{}{}-", self.owner, &self.cluster.to_string()[8..]), ".snap.age"),
            false => (format!("{}-", self.owner), ".snap"),
        }
    }

    fn unverified(&self) -> String {
        format!("{}.unverified", self.owner)
    }

    fn parse(&self, name: &str) -> Option<StoredBackup> {
        let is_encrypted = name.ends_with(".age");
        let (prefix, suffix) = self.affixes(is_encrypted);
        let rest = name.strip_prefix(&prefix)?.strip_suffix(suffix)?;
        let (time, revision) = rest.split_once('-')?;
        let seconds = u64::try_from(OffsetDateTime::parse(time, &Iso8601::PARSING).ok()?.unix_timestamp()).ok()?;
        let entry = StoredBackup { revision: revision.parse().ok()?, time: WallTime(seconds * 1000), is_encrypted };
        // Only a name that this server would write counts, so that no other file is ever removed.
        (self.name(entry) == name).then_some(entry)
    }

    pub async fn list(&self) -> Result<BackupListing> {
        let names = self.world.disk.list(&self.dir).await.map_err(|error| self.failed("list", &self.dir, &error))?;
        let (mut entries, mut unreadable) = (Vec::new(), None);
        for entry in names.iter().filter_map(|name| self.parse(name)) {
            let path = self.path(entry);
            let is_own = if entry.is_encrypted { Ok(true) } else { self.is_of_this_cluster(&path).await };
            match is_own {
                Ok(is_ours) => entries.extend(is_ours.then_some(entry)),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => unreadable = Some(self.failed("read", &path, &error)),
            }
        }
        entries.sort();
        Ok(BackupListing { entries, interrupted: names.contains(&self.unverified()), unreadable })
    }

    /// Describes the last of these backups, the newest first. It leaves out those that cannot be opened.
    pub async fn newest(&self, entries: &[StoredBackup]) -> Vec<(StoredBackup, BackupFile)> {
        let mut files = Vec::new();
        for entry in entries.iter().rev().take(DETAIL_BACKUPS) {
            let Ok(size) = self.size(*entry).await else { continue };
            let mut file = BackupFile::default();
            (file.name, file.time, file.size) = (self.name(*entry), date(entry.time.0 / 1000), size);
            files.push((*entry, file));
        }
        files
    }

    async fn size(&self, entry: StoredBackup) -> io::Result<u64> {
        self.world.disk.open(&self.path(entry), OpenMode::Read).await?.size().await
    }

    /// `None` unless the backups are on the disk of the data.
    async fn allowance(&self) -> Option<DiskAllowance> {
        let (data_dir, needs) = self.data.as_ref()?;
        DiskAllowance::measure(&self.world, &self.dir, data_dir, *needs).await
    }

    /// Whether another backup of this size would replace older ones for lack of space.
    pub async fn is_crowded(&self, bytes: u64) -> bool {
        self.allowance().await.is_some_and(|allowance| !allowance.has_space_for(bytes))
    }

    /// The backups with their sizes, the oldest first. It leaves out those that cannot be opened.
    async fn sizes(&self) -> Result<VecDeque<(StoredBackup, u64)>> {
        let mut sizes = VecDeque::new();
        for entry in self.list().await?.entries {
            sizes.extend(self.size(entry).await.ok().map(|size| (entry, size)));
        }
        Ok(sizes)
    }

    /// Whether a plain backup is of this cluster. A recovery keeps the part of the id that is in the name, so the
    /// content decides. A damaged file goes by its name.
    async fn is_of_this_cluster(&self, path: &Path) -> io::Result<bool> {
        let head = self.world.disk.open(path, OpenMode::Read).await?.read_at(0, BACKUP_HEAD).await?;
        Ok(archive::read_meta(&head).is_none_or(|meta| meta.quorate.cluster == self.cluster))
    }

    /// Writes a backup under another name, reads it back, checks it, and then renames it. Returns it with its size.
    ///
    /// The directory is never created: if it is missing, its disk may not be mounted.
    pub async fn write(
        &self,
        backup: Box<BackupSource>,
        time: WallTime,
        progress: ProgressCallback<'_>,
    ) -> Result<(StoredBackup, u64)> {
        let is_encrypted = self.recipients.is_some();
        let entry =
            StoredBackup { revision: backup.state.revision(), time: WallTime(time.0 / 1000 * 1000), is_encrypted };
        let (disk, unverified, path) = (&self.world.disk, self.dir.join(self.unverified()), self.path(entry));
        self.remove(&unverified).await?;
        let writing = async {
            let bytes = self.write_verified(&unverified, backup, progress).await?;
            disk.rename(&unverified, &path).await.map_err(|error| self.failed("rename", &unverified, &error))?;
            disk.sync_dir(&self.dir).await.map_err(|error| self.failed("sync", &self.dir, &error))?;
            Ok((entry, bytes))
        };
        let written = writing.await;
        if written.is_err() {
            // The first error is the one to report.
            let _ = self.remove(&unverified).await;
        }
        written
    }

    /// Writes a backup to `path` piece by piece, removes old backups if it needs their space, and reads it back.
    /// Returns its size.
    async fn write_verified(
        &self,
        path: &Path,
        backup: Box<BackupSource>,
        progress: ProgressCallback<'_>,
    ) -> Result<u64> {
        let unwritten = |error: io::Error| self.failed("write", path, &error);
        let mut allowance = self.allowance().await;
        if let Some(allowance) = &mut allowance {
            allowance.offer(self.sizes().await?);
        }
        // Even an empty file can need space.
        self.make_space(&mut allowance, 0).await?;
        // Create the file before the encoding begins. If that uses up the memory, the next process finds the file, and
        // puts off its first backup.
        let file = self.world.disk.open(path, OpenMode::Create).await.map_err(unwritten)?;
        let sizer = BlockingStepper::new(&self.world, BackupSizer::new(backup.state, backup.origin));
        let (mut encoder, mut size) = (BlockingStepper::new(&self.world, first_pass(sizer, progress).await?), 0);
        let mut encryption =
            self.recipients.as_ref().map(|keys| BackupEncryptor::new(&self.world, keys)).transpose()?;
        while let Some(mut piece) = encoder.step(Iterator::next).await? {
            if let Some(encryption) = &mut encryption {
                piece = encryption.encrypt(piece.into()).await?;
            }
            let len = piece.len() as u64;
            self.make_space(&mut allowance, len).await?;
            file.write_at(size, piece).await.map_err(unwritten)?;
            size += len;
            progress();
        }
        drop(encoder);
        let mut receipt = None;
        if let Some(encryption) = encryption {
            let (last, of_file) = encryption.finish().await?;
            let len = last.len() as u64;
            self.make_space(&mut allowance, len).await?;
            file.write_at(size, last).await.map_err(unwritten)?;
            (size, receipt) = (size + len, Some(of_file));
        }
        file.sync().await.map_err(unwritten)?;
        drop(file);
        // A plain file is decoded again. The server cannot decrypt the other kind, so it compares the file's hash.
        let Some(receipt) = receipt else { return self.verify(path, progress).await.map(|()| size) };
        let matches = receipt.matches(&self.world, path, progress).await;
        let matches = matches.map_err(|error| self.failed("read", path, &error))?;
        if matches { Ok(size) } else { Err(damaged(path, "it differs from what was written")) }
    }

    /// Removes old backups until so many more bytes fit, or fails if they would take the server's reserve.
    async fn make_space(&self, allowance: &mut Option<DiskAllowance>, bytes: u64) -> Result<()> {
        let Some(allowance) = allowance else { return Ok(()) };
        while let Some(oldest) = allowance.next_to_remove(bytes) {
            let path = self.path(oldest);
            self.remove(&path).await?;
            tracing::warn!(file = %path.display(), "removed the oldest backup, to leave room for the server's data");
        }
        allowance.spend(bytes).await
    }

    async fn verify(&self, path: &Path, progress: ProgressCallback<'_>) -> Result<()> {
        let unread = |error: io::Error| self.failed("read", path, &error);
        let damaged = |reason: Error| damaged(path, reason);
        let mut reader = FileChunkReader::open(&self.world, path).await.map_err(unread)?;
        let mut decoder = AsyncBackupDecoder::new(&self.world, BackupReadPurpose::Verify);
        while let Some(piece) = reader.next().await.map_err(unread)? {
            decoder.feed(piece).await.map_err(damaged)?;
            progress();
        }
        decoder.finish().await.map(drop).map_err(damaged)
    }

    /// Removes the oldest backups until `retain` are left, but never `newest`. It goes on after a file that it cannot
    /// read or remove.
    pub async fn prune(&self, retain: usize, newest: Option<StoredBackup>) -> Result<()> {
        let BackupListing { entries, unreadable, .. } = self.list().await?;
        let mut outcome = unreadable.map_or(Ok(()), Err);
        for entry in entries.iter().filter(|entry| Some(**entry) != newest).take(entries.len().saturating_sub(retain)) {
            outcome = outcome.and(self.remove(&self.path(*entry)).await);
        }
        outcome
    }

    async fn remove(&self, path: &Path) -> Result<()> {
        match self.world.disk.remove(path).await {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(self.failed("remove", path, &error)),
            _ => Ok(()),
        }
    }

    fn failed(&self, verb: &str, path: &Path, error: &io::Error) -> Error {
        let dir = self.dir.display();
        let cure = match error.kind() {
            io::ErrorKind::NotFound => format!("create or mount {dir} (backup.dir)"),
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => "make room, or lower backup.retain".into(),
            _ => format!("the agent's user must be able to read and write in {dir} (backup.dir)"),
        };
        Error::Operator(format!("cannot {verb} {}: {error}; {cure}", path.display()))
    }
}

fn damaged(path: &Path, reason: impl std::fmt::Display) -> Error {
    Error::Operator(format!("{} was damaged when read back; check the disk: {reason}", path.display()))
}
