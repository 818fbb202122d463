//! The directory of backups on disks that fail, and the schedule after a restart.

#![allow(deprecated, reason = "keys of X25519 are the usual ones, see config/recipients.rs")]

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use age::secrecy::ExposeSecret;
use async_trait::async_trait;
use bytes::Bytes;
use uuid::Uuid;

use super::directory::{BackupDirectory, BackupListing, StoredBackup};
use super::first_pause;
use super::reading::{AgeIdentityFile, BackupReadError, BackupReader};
use crate::archive::{self, BackupOrigin};
use crate::config::recipients::{RecipientError, Recipients};
use crate::raft::backpressure::DiskNeeds;
use crate::state::{self, Command, Key, LogTime, State};
use crate::store::BackupSource;
use crate::world::{Disk, File, Lock, MemoryDisk, OpenMode, WallTime, World, real};

const CLUSTER: Uuid = Uuid::from_u128(0xc1 << 120);
/// 2027-01-15T08:00:00Z
const MORNING: u64 = 1_800_000_000_000;

/// A backup of a state after this many writes.
fn backup(writes: u64) -> Box<BackupSource> {
    let mut state = State::default();
    for number in 0..writes {
        let (key, value) = (Key::from(&b"k"[..]), Bytes::from(number.to_string()));
        let command = Command::KvSet { key, value, flags: 0, cas: None };
        state.apply(1, &state::CommandEntry::new(LogTime(number), command), &mut Vec::new());
    }
    let origin = BackupOrigin { cluster: CLUSTER, index: writes, term: 1, servers: Vec::new() };
    Box::new(BackupSource { state: state.backup(), origin })
}

fn directory(world: &World, disk: impl Disk + 'static) -> BackupDirectory {
    BackupDirectory::new(&World { disk: Arc::new(disk), ..world.clone() }, Path::new("/b"), "dc1", "s1", CLUSTER)
}

async fn names(disk: &MemoryDisk) -> Vec<String> {
    disk.list(Path::new("/b")).await.unwrap()
}

async fn used(disk: &MemoryDisk) -> u64 {
    let mut bytes = 0;
    for name in names(disk).await {
        bytes += disk.open(&Path::new("/b").join(name), OpenMode::Read).await.unwrap().size().await.unwrap();
    }
    bytes
}

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    Full,
    FailedSync,
    FlippedBit,
    /// Writes succeed, and the disk of `/b` and `/data` has so many bytes for the files of `/b`.
    Capacity(u64),
    /// Writes succeed, and so many bytes are free whatever is removed.
    KeepsRemoved(u64),
}

/// A disk or a file that fails when it is written.
struct Faulty<T>(T, Fault);

#[async_trait]
impl File for Faulty<Arc<dyn File>> {
    async fn size(&self) -> io::Result<u64> {
        self.0.size().await
    }
    async fn read_at(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        self.0.read_at(offset, len).await
    }
    async fn write_at(&self, offset: u64, mut bytes: Vec<u8>) -> io::Result<()> {
        let half = bytes.len() / 2;
        match self.1 {
            Fault::Full => bytes.truncate(half),
            Fault::FlippedBit if bytes.is_empty() => {}
            Fault::FlippedBit => bytes[half] ^= 1,
            Fault::FailedSync | Fault::Capacity(_) | Fault::KeepsRemoved(_) => {}
        }
        self.0.write_at(offset, bytes).await?;
        if self.1 == Fault::Full { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }
    async fn sync(&self) -> io::Result<()> {
        if self.1 == Fault::FailedSync { Err(io::Error::other("the sync failed")) } else { Ok(()) }
    }
    async fn write_and_sync(&self, _: u64, _: Vec<u8>) -> io::Result<Vec<u8>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

#[async_trait]
impl Disk for Faulty<MemoryDisk> {
    async fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(Faulty(self.0.open(path, mode).await?, self.1)))
    }
    async fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.0.list(dir).await
    }
    async fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.0.create_dir_all(dir).await
    }
    async fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.rename(from, to).await
    }
    async fn remove(&self, path: &Path) -> io::Result<()> {
        self.0.remove(path).await
    }
    async fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.0.sync_dir(dir).await
    }
    async fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        self.0.lock(path).await
    }
    async fn available_bytes(&self, dir: &Path) -> io::Result<Option<u64>> {
        Ok(match self.1 {
            _ if dir == Path::new("/another-disk") => Some(1),
            Fault::Capacity(bytes) => Some(bytes - used(&self.0).await),
            Fault::KeepsRemoved(free) => Some(free),
            _ => None,
        })
    }
}

#[test]
fn a_backup_that_fails_leaves_the_old_ones_and_no_other_file() {
    let run = real::block_on(async |world| {
        let disk = MemoryDisk::default();
        directory(&world, disk.clone()).write(backup(1), WallTime(MORNING), &|| {}).await.unwrap();
        let before = names(&disk).await;
        for (fault, text) in [
            (Fault::Full, "make room, or lower backup.retain"),
            (Fault::FailedSync, "the sync failed"),
            (Fault::FlippedBit, "was damaged when read back"),
        ] {
            let failed =
                directory(&world, Faulty(disk.clone(), fault)).write(backup(2), WallTime(MORNING), &|| {}).await;
            assert!(failed.as_ref().is_err_and(|error| error.to_string().contains(text)), "{text}: {failed:?}");
            assert_eq!(names(&disk).await, before, "{text}");
        }
    });
    run.unwrap();
}

#[test]
fn the_file_of_an_interrupted_backup_is_noticed_and_replaced() {
    let run = real::block_on(async |world| {
        let disk = MemoryDisk::default();
        let half = disk.open(Path::new("/b/dc1-s1-c1000000.unverified"), OpenMode::Create).await.unwrap();
        half.write_at(0, vec![1; 10_000]).await.unwrap();
        let directory = directory(&world, disk.clone());
        let listing = directory.list().await.unwrap();
        assert!(listing.interrupted && listing.entries.is_empty());

        let (entry, size) = directory.write(backup(3), WallTime(MORNING + 999), &|| {}).await.unwrap();
        assert_eq!(names(&disk).await, [format!("dc1-s1-c1000000-20270115T080000Z-{}.snap", entry.revision)]);
        let listing = directory.list().await.unwrap();
        assert_eq!((listing.entries, listing.interrupted), (vec![entry], false));
        let bytes = disk.read_all(&directory.path(entry), size as usize).await.unwrap();
        assert_eq!(archive::read(&mut &bytes[..]).unwrap().meta.quorate.revision, backup(3).state.revision());
    });
    run.unwrap();
}

#[test]
fn retention_removes_only_the_oldest_backups_of_this_server_and_cluster() {
    let run = real::block_on(async |world| {
        let disk = MemoryDisk::default();
        let foreign = [
            "backup.snap",
            "dc1-s1-c1000000-20200101T000000Z-01.snap",
            "dc1-s1-c1000000-20200101T000000Z-1.snap.keep",
            "dc1-s1-c1000000-before-1.snap",
            "dc1-s1-c2000000-20200101T000000Z-1.snap",
            "dc1-s10-c1000000-20200101T000000Z-1.snap",
            "dc1-s2-c1000000.unverified",
        ];
        for name in foreign {
            disk.open(&Path::new("/b").join(name), OpenMode::Create).await.unwrap();
        }
        let (directory, mut written) = (directory(&world, disk.clone()), Vec::new());
        // The clock goes back all the time.
        for writes in 6..=12 {
            let (entry, _) = directory.write(backup(writes), WallTime(MORNING - writes * 1000), &|| {}).await.unwrap();
            directory.prune(3, Some(entry)).await.unwrap();
            written.push(entry);
        }
        assert_eq!(directory.list().await.unwrap().entries, written[4..]);

        // The disk of the only server was reset to an older state.
        let (entry, _) = directory.write(backup(1), WallTime(MORNING), &|| {}).await.unwrap();
        directory.prune(1, Some(entry)).await.unwrap();
        assert_eq!(directory.list().await.unwrap().entries, [entry]);
        let mut left = names(&disk).await;
        left.retain(|name| !directory.path(entry).ends_with(name));
        assert_eq!(left, foreign);

        let odd = BackupDirectory::new(&world, Path::new("/b"), "dc1", "../x", CLUSTER);
        assert_eq!(odd.path(entry).parent(), Some(Path::new("/b")));
    });
    run.unwrap();
}

#[test]
fn retention_keeps_the_backups_from_before_a_recovery_and_those_that_it_cannot_read() {
    let run = real::block_on(async |world| {
        let dir = tempfile::tempdir().unwrap();
        let of = |cluster| BackupDirectory::new(&world, dir.path(), "dc1", "s1", cluster);
        let recovered = Uuid::from_u128(CLUSTER.as_u128() + 1);
        let (before, _) = of(CLUSTER).write(backup(1), WallTime(MORNING), &|| {}).await.unwrap();
        let directory = of(recovered);
        assert_eq!(directory.list().await.unwrap().entries, []);

        let [damaged, unreadable] = [1000, 2000]
            .map(|time| directory.path(StoredBackup { revision: 0, time: WallTime(time), is_encrypted: false }));
        world.disk.open(&damaged, OpenMode::Create).await.unwrap();
        world.disk.create_dir_all(&unreadable).await.unwrap();
        for writes in 2..5 {
            let mut backup = backup(writes);
            backup.origin.cluster = recovered;
            let (entry, _) = directory.write(backup, WallTime(MORNING), &|| {}).await.unwrap();
            let error = directory.prune(1, Some(entry)).await.unwrap_err().to_string();
            assert!(error.contains(&format!("cannot read {}", unreadable.display())), "{error}");
            assert_eq!(directory.list().await.unwrap().entries, [entry]);
        }
        assert_eq!(of(CLUSTER).list().await.unwrap().entries, [before]);
    });
    run.unwrap();
}

#[test]
fn a_backup_on_the_disk_of_the_data_replaces_the_oldest_and_never_takes_the_reserve() {
    const NEEDS: DiskNeeds = DiskNeeds { reserve: 1 << 20, recommended: 2 << 20 };
    const WANTED: u64 = NEEDS.recommended + crate::limits::BACKUP_MARGIN;
    const OLD: u64 = 100_000;
    let capacity = |free| Fault::Capacity(4 * OLD + free);
    // The disk, the data directory, the old backups that stay, and whether the new one is written.
    let cases: [(Fault, &str, &[u64], bool); 9] = [
        (capacity(WANTED + OLD), "/data", &[1, 2, 3, 4], true),
        (capacity(WANTED), "/data", &[2, 3, 4], true),
        (capacity(WANTED - OLD), "/data", &[3, 4], true),
        (Fault::KeepsRemoved(WANTED), "/data", &[2, 3, 4], true),
        (capacity(NEEDS.reserve - OLD), "/data", &[4], true),
        (capacity(NEEDS.reserve - 3 * OLD + 10), "/data", &[4], false),
        (Fault::KeepsRemoved(NEEDS.reserve + 10), "/data", &[4], false),
        (capacity(0), "/data", &[1, 2, 3, 4], false),
        (capacity(OLD), "/another-disk", &[1, 2, 3, 4], true),
    ];
    let run = real::block_on(async |world| {
        for (number, (fault, data_dir, kept, is_written)) in cases.into_iter().enumerate() {
            let disk = MemoryDisk::default();
            let directory = directory(&world, Faulty(disk.clone(), fault)).beside(Path::new(data_dir), NEEDS);
            for revision in 1..=4 {
                let path = directory.path(StoredBackup { revision, time: WallTime(1000), is_encrypted: false });
                disk.open(&path, OpenMode::Create).await.unwrap().write_at(0, vec![0; OLD as usize]).await.unwrap();
            }
            let written = directory.write(backup(9), WallTime(MORNING), &|| {}).await;
            assert_eq!(written.is_ok(), is_written, "case {number}: {written:?}");
            assert!(written.err().is_none_or(|error| error.to_string().contains("keeps the last 1 MiB")));
            let BackupListing { mut entries, interrupted, .. } = directory.list().await.unwrap();
            entries.retain(|entry| entry.time != WallTime(MORNING));
            assert_eq!(Vec::from_iter(entries.iter().map(|entry| entry.revision)), kept, "case {number}");
            assert!(!interrupted, "case {number}");
        }
    });
    run.unwrap();
}

fn some_recipients() -> Option<Recipients> {
    Some(Recipients::Classic(vec![age::x25519::Identity::generate().to_public()]))
}

#[test]
fn an_encrypted_backup_is_read_back_and_retained_by_its_name() {
    let run = real::block_on(async |world| {
        let (disk, time) = (MemoryDisk::default(), WallTime(MORNING));
        let faulty = directory(&world, Faulty(disk.clone(), Fault::Full)).with_recipients(some_recipients());
        assert!(faulty.write(backup(1), time, &|| {}).await.is_err());
        let faulty = directory(&world, Faulty(disk.clone(), Fault::FlippedBit)).with_recipients(some_recipients());
        let error = faulty.write(backup(1), time, &|| {}).await.unwrap_err().to_string();
        assert!(error.contains("was damaged when read back"), "{error}");
        assert_eq!(names(&disk).await, [""; 0]);

        let world = World { disk: Arc::new(disk.clone()), ..world.clone() };
        let of = |cluster| BackupDirectory::new(&world, Path::new("/b"), "dc1", "s1", cluster);
        let lost = of(Uuid::from_u128(CLUSTER.as_u128() + 1)).with_recipients(some_recipients());
        let (of_lost, _) = lost.write(backup(1), time, &|| {}).await.unwrap();
        of(CLUSTER).write(backup(2), time, &|| {}).await.unwrap();
        let directory = of(CLUSTER).with_recipients(some_recipients());
        directory.write(backup(3), time, &|| {}).await.unwrap();
        let (entry, size) = directory.write(backup(4), time, &|| {}).await.unwrap();
        directory.prune(1, Some(entry)).await.unwrap();
        let name =
            |cluster, entry: StoredBackup| format!("dc1-s1-{cluster}-20270115T080000Z-{}.snap.age", entry.revision);
        assert_eq!(names(&disk).await, [name(CLUSTER, entry), name(Uuid::from_u128(CLUSTER.as_u128() + 1), of_lost)]);
        assert_eq!(disk.read_all(&directory.path(entry), 1 << 20).await.unwrap().len() as u64, size);
    });
    run.unwrap();
}

async fn decrypted(world: &World, file: &[u8], identity: &str) -> Result<Vec<u8>, BackupReadError> {
    let world = World { disk: Arc::new(MemoryDisk::default()), ..world.clone() };
    for (path, bytes) in [("/file", file), ("/key", identity.as_bytes())] {
        world.disk.open(Path::new(path), OpenMode::Create).await?.write_at(0, bytes.into()).await?;
    }
    let identity = AgeIdentityFile { file: Some(Path::new("/key")), option: "-identity" };
    let (mut reader, mut plain) = (BackupReader::open(&world, Path::new("/file"), identity).await?, Vec::new());
    while let Some(piece) = reader.next().await? {
        plain.extend_from_slice(&piece);
    }
    Ok(plain)
}

#[test]
fn an_encrypted_file_is_read_to_its_true_end_or_refused() {
    const CHUNK: usize = 64 * 1024;
    let run = real::block_on(async |world| {
        let key = age::x25519::Identity::generate();
        let secret = key.to_string();
        for len in [0, 1, CHUNK, 5 * CHUNK + 1] {
            let plain = Vec::from_iter((0..len).map(|at| (at % 251) as u8));
            let file = age::encrypt(&key.to_public(), &plain).unwrap();
            assert!(decrypted(&world, &file, secret.expose_secret()).await.unwrap() == plain, "{len}");
            // 17 bytes are a whole last chunk with one byte.
            let cut = [30, file.len() - 17, file.len() - 1].map(|len| file[..len].to_vec());
            for damaged in cut.into_iter().chain([[&file[..], b"x"].concat()]) {
                let read = decrypted(&world, &damaged, secret.expose_secret()).await.map(|plain| plain.len());
                assert!(matches!(read, Err(BackupReadError::Damaged)), "{len}, {}: {read:?}", damaged.len());
            }
        }
    });
    run.unwrap();
}

#[test]
fn the_most_post_quantum_recipients_fit_into_the_header() {
    let run = real::block_on(async |world| {
        let key = age::pq::Identity::generate();
        let mut texts = vec![key.to_public().to_string(); crate::limits::MAX_RECIPIENTS];
        let disk = MemoryDisk::default();
        let directory = directory(&world, disk.clone()).with_recipients(Some(Recipients::parse(&texts).unwrap()));
        let (entry, size) = directory.write(backup(1), WallTime(MORNING), &|| {}).await.unwrap();
        let file = disk.read_all(&directory.path(entry), size as usize).await.unwrap();
        let plain = decrypted(&world, &file, key.to_string().expose_secret()).await.unwrap();
        assert_eq!(archive::read(&mut &plain[..]).unwrap().meta.quorate.revision, entry.revision);

        texts.push(age::x25519::Identity::generate().to_public().to_string());
        assert_eq!(Recipients::parse(&texts), Err(RecipientError::TooMany));
        assert_eq!(Recipients::parse(&texts[1..]), Err(RecipientError::Mixed));
    });
    run.unwrap();
}

#[test]
fn a_restart_continues_the_schedule() {
    let minutes = |count: u64| Duration::from_secs(60 * count);
    let after = |last: Option<u64>, interrupted| {
        let entries =
            Vec::from_iter(last.map(|time| StoredBackup { revision: 1, time: WallTime(time), is_encrypted: false }));
        first_pause(&BackupListing { entries, interrupted, unreadable: None }, WallTime(MORNING), minutes(60))
    };
    assert_eq!(after(None, false), (None, minutes(0)));
    assert_eq!(after(Some(MORNING - 20 * 60_000), false), (Some(minutes(20)), minutes(40)));
    assert_eq!(after(Some(MORNING - 90 * 60_000), false), (Some(minutes(90)), minutes(0)));
    assert_eq!(after(Some(MORNING + 60_000), false), (None, minutes(0)), "the clock went back");
    assert_eq!(after(Some(MORNING - 90 * 60_000), true), (Some(minutes(90)), minutes(10)), "no crash loop");
}
