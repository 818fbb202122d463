//! The write-ahead log. It stores entries, the vote, and the positions of the last purged and the last committed entry,
//! and survives any crash.
//!
//! The log is in memory and on disk, and only evicted and unloaded entries are read from the disk. A change is visible at once. Its
//! callback is called when the change is on disk, in the order of the calls.
//!
//! The log never interprets an entry, never believes a sync that follows a failed one, and never guesses: if recovery cannot prove that the
//! files contain the synced log, it refuses to start and says why.
//!
//! Start with [`Wal`]. Then read `writer` (writes one frame after the other), `recover` (reads the log at the start)
//! and `segment` (creates and reuses files). `frame` and `record` are the format. `tail` is the log in memory, `ledger`
//! knows which files are needed, and `shared` connects callers and writer.
//!
//! # On disk
//! ```text
//! 000000000007.wal           000000000008.wal           000000000009.wal      000000000003.spare
//! ┌────────┬───┬───┬───┬─┐   ┌────────┬───┬───┬──────┐   ┌────────┬────────┐   an old segment
//! │ header │ 41│ 42│ 43│ │   │ header │ 44│ 45│ zeros│   │ header │  zeros │   that will be
//! └────────┴───┴───┴───┴─┘   └────────┴───┴───┴──────┘   └────────┴────────┘   reused
//!        a full segment            being written             ready for use
//!
//! segment header, a block of 4096 bytes
//!   0 "quor-wal"   8 crc of what follows   12 format version   16 sequence   24 salt   32 size of the file
//!
//! frame, one batch, at a multiple of 64
//!   0 "qwbt"   4 crc of what follows   8 salt   16 own offset   24 batch number   32 body length   36 body crc   40 body
//!
//! body, records one after the other
//!   1 entry: kind, term, index, length, bytes      2 vote: term, candidate, committed
//!   3 truncate: index                              4 purge: upto, oldest segment that is needed
//!   5 committed: upto
//! ```
//! Numbers are little-endian, and checksums are CRC-32C. The first frame of each segment repeats the vote, the purge
//! position and the committed position. So an old segment is needed only for its entries, and is removed when they are
//! purged or truncated. A file has its full size, and all its blocks have been written once, before its first frame. So
//! `fdatasync` has no metadata to write.
//!
//! # Why recovery is correct
//! These faults can happen: a crash at any moment; a power loss that keeps any part of the unsynced sectors and file
//! names; a sync that fails and loses data; bits that change. A sector is written completely or not at all.
//!
//! 1. *A valid frame is a frame that this log wrote in this place.* It contains the salt of its segment and its own
//!    position (`frame`).
//! 2. *Frame N on disk proves that all frames before N were synced.* The writer writes frame N after the sync of frame
//!    N-1 has returned. Recovery syncs the last frame again before the writer continues. After a failed sync the log
//!    stops, or writes the whole frame again if the disk was only full.
//! 3. *So only the last frame can be incomplete.* If a frame is invalid, recovery looks for signs of a later frame: a
//!    frame header after it, a skipped number, a missing segment. If there is one, synced data is damaged, and
//!    recovery refuses to start. Otherwise the invalid frame was the last. Its sync had not returned, so nobody was
//!    told that it is on disk, and recovery removes it.
//! 4. *A valid last frame can stay, even if its sync never returned*, because nobody was told that it was lost. But
//!    perhaps it is only in the page cache. So recovery writes and syncs it again.
//! 5. *A removed frame does not come back.* Recovery overwrites its header with zeros and syncs. If the segment has no
//!    other frame, it gets a new salt.
//! 6. *No needed segment is ever removed.* A purge record names the oldest segment that is needed. Older ones are
//!    removed after this record is synced, and recovery does not look for them.
//!
//! There is one limit. If bits change in exactly the last synced frame, it looks like an incomplete frame, and recovery
//! removes it. A single copy cannot tell the difference. The other servers can, because raft does not elect a server
//! whose log is behind.
//!
//! # Evicted entries
//! Entries that a checkpoint has replaced can leave the memory, and stay on disk for a follower (`extents`). On disk an
//! eviction is a purge whose files are removed later. So recovery never reads them: they cost a restart neither time
//! nor memory, and do not survive it.
//!
//! # Unloaded entries
//! If checkpoints are slow, committed entries after the checkpoint leave the memory too, also during recovery. That changes
//! nothing on disk: they are still a part of the log, and are read like evicted ones.
//!
//! # When the disk is full
//! The next segment is ready before the current one is full. If the disk has no space for the next segment,
//! [`Wal::writable`] returns an error, and the server refuses growth. Accepted writes still have space, and deletions
//! get the rest of the segment. A batch that has no space waits until there is some.
//!
//! btrfs and ZFS write each change to a new block, and XFS does so for blocks that a copy shares. There even a write into a
//! prepared segment can fail, or its sync. The batch waits then too, and the server refuses deletions as well.

mod extents;
mod frame;
mod latency;
mod ledger;
mod record;
pub mod recover;
mod segment;
mod shared;
mod tail;
#[cfg(test)]
mod tests;
mod writer;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use quorate_base::probe;
use tokio::sync::mpsc;

use self::extents::LogExtentIndex;
use self::latency::WalWriteLatency;
use self::ledger::SegmentLedger;
use self::record::WalRecord;
use self::recover::OnFullDisk;
use self::segment::{MIN_CAPACITY, SegmentCommand, SegmentManager};
use self::shared::SharedWalState;
use self::tail::InMemoryLog;
use self::writer::WalWriter;
use crate::budget::NodeMemory;
use crate::error::{Error, Result};
use crate::limits;
use crate::limits::{KIB, MIB};
use crate::meter::{MeterDistribution, MeterSummary};
use crate::sync::MutexExt;
use crate::world::{Task, World};

/// Largest record in a log with small segments. A record that exceeds a segment gets a segment of its own.
const MAX_LOG_RECORD: usize = crate::codec::MAX_ENCODED + KIB;
/// Largest batch of entries for one fsync. A larger entry is a batch by itself.
const BATCH_BYTES: usize = 4 * MIB;
/// Log entries take at most `limits.memory` divided by this, and at most `MAX_LOG_BYTES`.
const LOG_MEMORY_DIVISOR: u64 = 16;

/// The position of an entry: raft's log id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct LogPosition {
    /// The term of the leader that proposed it.
    pub term: u64,
    /// Counts from 0.
    pub index: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct WalVote {
    pub term: u64,
    /// The node that got the vote.
    pub candidate: u128,
    /// Whether a majority voted for this node.
    pub committed: bool,
}

/// What is on disk, and survives any crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DurableLogState {
    /// The number of the last batch. It rises with every write, also after a restart.
    pub batch: u64,
    pub vote: Option<WalVote>,
    /// The index of the last entry, even if it is purged.
    pub last: Option<u64>,
}

/// The sizes of the log at one moment, counted as in [`Wal::bytes`].
#[derive(Debug, Clone, Copy, Default)]
pub struct WalUsage {
    /// The entries that are not evicted, and those of them that are not unloaded either.
    pub total: u64,
    pub loaded: u64,
    /// The memory that they take.
    pub memory: u64,
    /// The entries after the index that the caller has named.
    pub recent: u64,
}

/// The most memory for the entries of a log.
pub fn memory_limit(world: &World) -> u64 {
    (NodeMemory::of(world).bytes() / LOG_MEMORY_DIVISOR).min(limits::MAX_LOG_BYTES)
}

/// What the bytes of an entry contain. The log only stores this.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EntryKind {
    /// A new leader's first entry.
    Blank,
    /// An encoded `state::Entry`.
    Command,
    /// An encoded membership.
    Membership,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogEntry {
    pub at: LogPosition,
    pub kind: EntryKind,
    /// Cloning an entry does not copy the bytes.
    pub bytes: Bytes,
}

/// Called when the change is on disk, or has failed for good. The writer calls it, or the caller itself if the log has
/// already failed. It must be short, and can call the log.
pub type WalWriteCallback = Box<dyn FnOnce(Result<()>) + Send>;

/// Cloning it returns another handle. When the last handle is dropped, the writer still writes all queued changes.
#[derive(Clone)]
pub struct Wal {
    handle: Arc<WalInner>,
}

struct WalInner {
    world: World,
    dir: PathBuf,
    /// Weak, because the segment manager ends with the writer.
    manager: mpsc::WeakUnboundedSender<SegmentCommand>,
    shared: Arc<SharedWalState>,
    segment_bytes: usize,
    max_entry: usize,
    latency: Arc<WalWriteLatency>,
    writer: Mutex<Option<Task<()>>>,
}

impl Drop for WalInner {
    fn drop(&mut self) {
        self.shared.close();
    }
}

impl Wal {
    /// Whether `dir` contains a log. After [`Wal::open`] it always does, also after a power loss.
    ///
    /// # Errors
    /// [`Error::Operator`] if the directory cannot be read.
    pub async fn exists(world: &World, dir: &Path) -> Result<bool> {
        match world.disk.list(dir).await {
            Ok(names) => Ok(names
                .iter()
                .any(|name| matches!(segment::WalFileName::parse(name), Some(segment::WalFileName::Segment(_))))),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(Error::io(format!("the log's directory {}", dir.display()), &error)),
        }
    }

    /// Recovers the log in `dir`, or creates it, and starts the writer task. New segments get this size, which can
    /// differ from older ones. No other process may use the directory: see [`lock`](super::lock()).
    ///
    /// # Errors
    /// [`Error::Operator`] if the directory cannot be read or written, or if its content is damaged.
    pub fn open<'a>(world: &'a World, dir: &'a Path, segment_bytes: usize) -> BoxFuture<'a, Result<Wal>> {
        Box::pin(Self::recover_and_start(world, dir, segment_bytes, OnFullDisk::Fail))
    }

    async fn recover_and_start(world: &World, dir: &Path, segment_bytes: usize, on_full: OnFullDisk) -> Result<Wal> {
        let capacity = segment_bytes.clamp(MIN_CAPACITY as usize, limits::MAX_SEGMENT_BYTES) as u64;
        let doing = |error| Error::io(format!("the log's directory {}", dir.display()), &error);
        world.disk.create_dir_all(dir).await.map_err(doing)?;
        if let Some(parent) = dir.parent().filter(|parent| *parent != Path::new("")) {
            world.disk.sync_dir(parent).await.map_err(doing)?;
        }
        let recovered = recover::recover(world, dir, on_full).await?;
        let mut manager = SegmentManager::new(world.clone(), dir.into(), capacity, recovered.spares);
        probe!(
            recovered.log.is_some() && recovered.unneeded.len() > 1,
            "a start finds a segment that was about to be removed"
        );
        // Finish the removals that the last run has left undone.
        for sequence in recovered.unneeded {
            manager.retire(sequence).await;
        }
        let ((orders, ordered), clock) = (mpsc::unbounded_channel(), world.clock.clone());
        let to_manager = orders.downgrade();
        let (shared, writer) = match recovered.log {
            Some(log) => {
                let shared = Arc::new(SharedWalState::new(log.tail, log.extents));
                let writer =
                    WalWriter::start(shared.clone(), log.ledger, log.segment, log.end, log.batch, orders, clock)
                        .await?;
                (shared, writer)
            }
            // A new log begins with segment 1 and batch 1.
            None => {
                let segment = manager.prepare(1, capacity).await?;
                let mut ledger = SegmentLedger::default();
                ledger.begin(1);
                let shared = Arc::new(SharedWalState::new(InMemoryLog::default(), LogExtentIndex::default()));
                let writer =
                    WalWriter::start(shared.clone(), ledger, segment, frame::FIRST_FRAME, 1, orders, clock).await?;
                (shared, writer)
            }
        };
        let manager = world.spawn(manager.run(ordered, shared.clone()));
        let batch_bytes = world.entropy.portion(BATCH_BYTES);
        let latency = Arc::new(WalWriteLatency::new(world.clock.clone()));
        let measured = latency.clone();
        let writer = world.spawn(async move {
            writer.run(batch_bytes, &measured).await;
            // The segment manager ends when nobody can send it orders. After that, the directory is free.
            let _ = manager.await;
        });
        let max_entry = writer::max_record(capacity).max(MAX_LOG_RECORD);
        let segment_bytes = usize::try_from(capacity).unwrap_or(usize::MAX);
        let writer = Mutex::new(Some(writer));
        let handle = WalInner {
            world: world.clone(),
            dir: dir.into(),
            manager: to_manager,
            shared,
            segment_bytes,
            max_entry,
            latency,
            writer,
        };
        Ok(Wal { handle: Arc::new(handle) })
    }

    pub fn segment_bytes(&self) -> usize {
        self.handle.segment_bytes
    }

    pub fn vote(&self) -> Option<WalVote> {
        self.shared().lock().tail.vote
    }

    /// The last entry, even if it is purged.
    pub fn last(&self) -> Option<LogPosition> {
        self.shared().lock().tail.last()
    }

    /// The last purged or evicted entry.
    pub fn purged(&self) -> Option<LogPosition> {
        self.shared().lock().tail.purged
    }

    /// The last entry that is known to be committed. After a restart it can be an earlier one.
    pub fn committed(&self) -> Option<LogPosition> {
        self.shared().lock().tail.committed
    }

    pub fn durable(&self) -> DurableLogState {
        self.shared().lock().durable
    }

    /// The entries with start <= index < end, also those that are not on disk yet. Empty if some of them have left the
    /// memory because the log is very long.
    pub fn entries(&self, start: u64, end: u64) -> Vec<LogEntry> {
        self.shared().lock().tail.range(start, end)
    }

    /// Appends entries. They are visible at once, and `done` is called when all are on disk. They can reach the disk
    /// one by one, in order. The first entry must follow the last one, even if that is purged. In an empty log it can
    /// have any index.
    ///
    /// `done` gets [`Error::TooLarge`] if an entry is larger than a segment and than any encoded value. Nothing is
    /// appended then. It gets
    /// [`Error::Bug`] if an entry does not follow the last one, and the log stops.
    pub fn append(&self, entries: Vec<LogEntry>, done: WalWriteCallback) {
        let largest = entries.iter().map(|entry| tail::weight(entry) as usize).max().unwrap_or(0);
        if largest > self.handle.max_entry {
            let limit = self.handle.max_entry;
            return done(Err(Error::TooLarge(format!("a log entry of {largest} bytes: the limit is {limit}"))));
        }
        self.shared().change(entries.into_iter().map(WalRecord::Entry), done);
    }

    pub fn save_vote(&self, vote: WalVote, done: WalWriteCallback) {
        self.shared().change([WalRecord::Vote(vote)], done);
    }

    /// Written with the next batch, never synced for its own sake. `None` is ignored.
    pub fn save_committed(&self, committed: Option<LogPosition>) {
        if committed.is_some() {
            self.shared().lock().tail.committed = committed;
        }
    }

    /// Removes all entries above this index, or all entries if it is `None`.
    pub fn truncate_after(&self, index: Option<u64>, done: WalWriteCallback) {
        self.shared().change([WalRecord::Truncate(index)], done);
    }

    /// Removes all entries up to this one, and releases their segments. The position can be after the last entry, when
    /// a snapshot was installed. Then the log is empty and continues after this position. If the log is already purged
    /// up to a later entry, nothing changes.
    pub fn purge(&self, upto: LogPosition, done: WalWriteCallback) {
        let unneeded = {
            let extents = &mut self.shared().lock().extents;
            extents.discard(upto.index);
            debug_assert!(extents.find(upto.index).is_none(), "a purged entry can still be read");
            extents.release(Vec::new())
        };
        // The files of evicted entries do not wait for the writer, which may be waiting for their space.
        if let Some(manager) = self.handle.manager.upgrade() {
            unneeded.into_iter().for_each(|sequence| _ = manager.send(SegmentCommand::Retire(sequence)));
        }
        // The writer fills in `oldest`.
        self.shared().change([WalRecord::Purge { upto: Some(upto), oldest: 0 }], done);
    }

    /// Frees the memory of the entries up to an index, as far as they are on disk and in a durable `checkpoint`. Until
    /// they are purged, [`Wal::read_evicted`] returns them.
    pub fn evict(&self, upto: u64, checkpoint: LogPosition) {
        let state = self.shared().lock();
        let upto = state.written_upto(checkpoint).and_then(|written| state.tail.position(upto.min(written)));
        drop(state);
        if upto.is_some() {
            debug_assert!(
                upto.is_some_and(|upto| upto.index <= checkpoint.index),
                "an entry after the checkpoint is evicted"
            );
            // Unlike `purge`, this keeps the extents, and with them the files. The writer fills in `oldest`.
            self.shared().change([WalRecord::Purge { upto, oldest: 0 }], Box::new(|_| ()));
        }
    }

    /// Frees the memory of the entries up to an `applied` one, as far as they are on disk, until `retained` bytes are
    /// left.
    pub fn unload(&self, applied: LogPosition, retained: u64) {
        let mut state = self.shared().lock();
        if let Some(upto) = state.written_upto(applied) {
            debug_assert!(upto <= applied.index, "an entry is unloaded before it is applied");
            state.tail.unload(upto, retained);
        }
    }

    /// Whether entries can leave the memory now. After a truncation they cannot, until the next one is written.
    pub fn can_evict(&self) -> bool {
        self.shared().lock().extents.written.is_some()
    }

    /// Whether this entry has left the memory.
    pub fn is_absent(&self, index: u64) -> bool {
        self.shared().lock().tail.last_absent().is_some_and(|absent| index <= absent.index)
    }

    /// The entries with start <= index < end that are not evicted, also unloaded ones.
    ///
    /// # Errors
    /// As [`Wal::read_evicted`].
    pub async fn read(&self, start: u64, end: u64) -> Result<Vec<LogEntry>> {
        let mut entries = Vec::new();
        // Read unloaded entries from the disk, an extent at a time, until the rest is in memory. More can be evicted or
        // unloaded during a read, so each round looks again.
        let mut next = start;
        loop {
            {
                let tail = &self.shared().lock().tail;
                next = next.max(tail.purged.map_or(0, |purged| purged.index.saturating_add(1)));
                if next >= end || tail.last_absent().is_none_or(|absent| absent.index < next) {
                    entries.append(&mut tail.range(next, end));
                    return Ok(entries);
                }
            }
            let read = self.read_evicted(next).await?;
            let Some(last) = read.last() else { return Ok(entries) };
            next = last.at.index + 1;
            entries.extend(read.into_iter().take_while(|entry| entry.at.index < end));
        }
    }

    /// The newest entry with a membership, unless it is evicted.
    pub fn last_membership(&self) -> Option<LogEntry> {
        self.shared().lock().tail.last_membership()
    }

    /// Some evicted or unloaded entries from this index on. Empty if that entry is in memory or purged.
    ///
    /// # Errors
    /// [`Error::Operator`] if they cannot be read. The log itself still works then.
    pub async fn read_evicted(&self, start: u64) -> Result<Vec<LogEntry>> {
        let find = || self.shared().lock().extents.find(start);
        let evicted = self.shared().lock().tail.last_absent().filter(|evicted| start <= evicted.index);
        let Some((evicted, extent)) = evicted.zip(find()) else { return Ok(Vec::new()) };
        probe!("entries that have left the memory are read from the disk");
        match extent.read(&self.handle.world, &self.handle.dir, start..evicted.index + 1).await {
            // A purge has taken the file away meanwhile.
            Err(_) if find().is_none() => Ok(Vec::new()),
            read => read,
        }
    }

    /// About how much of the disk the entries from this index on take, also evicted ones.
    pub fn disk_bytes_from(&self, index: u64) -> u64 {
        self.shared().lock().extents.bytes_from(index)
    }

    /// [`Wal::index_retaining`] for the bytes on disk.
    pub fn index_retaining_on_disk(&self, bytes: u64) -> Option<u64> {
        self.shared().lock().extents.index_retaining(bytes)
    }

    /// The free space of the log's disk, if that is known.
    pub async fn available_bytes(&self) -> Option<u64> {
        self.handle.world.disk.available_bytes(&self.handle.dir).await.ok()?
    }

    /// The size of the entries in memory: their payloads, and `ENTRY_OVERHEAD` bytes for each.
    pub fn bytes(&self) -> u64 {
        self.shared().lock().tail.loaded_bytes()
    }

    pub fn usage(&self, recent_after: u64) -> WalUsage {
        let tail = &self.shared().lock().tail;
        let (total, loaded, memory) = (tail.bytes(), tail.loaded_bytes(), tail.memory());
        WalUsage { total, loaded, memory, recent: tail.bytes_after(recent_after) }
    }

    /// The size of the entries after this index, also of unloaded ones.
    pub fn bytes_after(&self, index: u64) -> u64 {
        self.shared().lock().tail.bytes_after(index)
    }

    /// The size of the entries that were appended since the log was opened, counted as in [`Wal::bytes`].
    pub fn appended_bytes(&self) -> u64 {
        self.shared().lock().appended
    }

    /// The number of writes with a sync since the log was opened, and their time.
    pub fn syncs(&self) -> MeterSummary {
        self.shared().syncs.read()
    }

    /// The times of the synced writes, as a histogram.
    pub fn sync_times(&self) -> MeterDistribution {
        self.shared().syncs.distribution()
    }

    /// How long the current write has waited for the disk, or for space on it.
    pub fn stall(&self) -> Duration {
        self.handle.latency.stall()
    }

    /// The time of the current write so far, or that of the last one if it was longer and has ended recently.
    pub fn latency(&self) -> Duration {
        self.handle.latency.recent()
    }

    /// The time of the slowest recent write. Zero if that is below `BUSY_SYNC`.
    pub fn peak_latency(&self) -> Duration {
        self.handle.latency.peak()
    }

    /// Where to purge so that at most `bytes` bytes stay. `None` if all entries together are not larger.
    pub fn index_retaining(&self, bytes: u64) -> Option<u64> {
        self.shared().lock().tail.index_retaining(bytes)
    }

    /// An error with the message for clients, if new writes must be refused: the disk is full, or the log has failed.
    pub fn writable(&self) -> Result<()> {
        let state = self.shared().lock();
        state.failure.as_ref().or(state.blocked.as_ref()).or(state.full.as_ref()).cloned().map_or(Ok(()), Err)
    }

    /// Like `writable`, for a deletion of this size. On a full disk, a deletion may still use what is left of the last
    /// segment, except for an eighth of a segment. That stays for votes, purges and the entries of new leaders.
    pub fn writable_by_deletion(&self, size: u64) -> Result<()> {
        let state = self.shared().lock();
        let is_exhausted = |_: &&Error| {
            let queued = state.tail.bytes_after(state.durable.last.unwrap_or(0));
            state.segment_space < queued + size + self.handle.segment_bytes as u64 / 8
        };
        let full = state.full.as_ref().filter(is_exhausted);
        state.failure.as_ref().or(state.blocked.as_ref()).or(full).cloned().map_or(Ok(()), Err)
    }

    /// Waits until the log has failed.
    pub async fn failed(&self) -> Error {
        self.shared().failed().await
    }

    /// The error that stopped the log.
    pub fn failure(&self) -> Option<Error> {
        self.shared().lock().failure.clone()
    }

    /// Writes all queued changes, accepts no more, and releases the directory. Other handles can still read.
    pub async fn close(&self) {
        self.shared().close();
        let writer = self.handle.writer.locked().take();
        if let Some(writer) = writer {
            // The writer task can be gone already if its world has stopped. Then the log is closed as well.
            let _ = writer.await;
        }
    }

    fn shared(&self) -> &SharedWalState {
        &self.handle.shared
    }
}
