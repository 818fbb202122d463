//! Recovery: reads the log from the files in a directory, or says why it cannot.
//!
//! The [module above](super) explains why the result is correct. This code checks every length, number and name before
//! it uses them. It changes nothing on disk before it has read and checked everything.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use futures_util::future::BoxFuture;
use quorate_base::probe;

use super::Wal;
use super::extents::LogExtentIndex;
use super::frame::{self, ALIGN, FIRST_FRAME, FrameHeader, HeaderFault, SegmentHeader};
use super::ledger::SegmentLedger;
use super::record::WalRecord;
use super::segment::{WalFileName, WalSegment};
use super::tail::InMemoryLog;
use crate::error::{Error, Result};
use crate::limits;
use crate::storage::{CURE, is_out_of_space};
use crate::world::{OpenMode, World};

/// What recovery does if the disk has no space to write the last batch again.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OnFullDisk {
    Fail,
    Wait,
}

/// Like [`Wal::open`], but if the disk has no space to make the last batch durable, it logs that and waits for space.
///
/// # Errors
/// The others of [`Wal::open`].
pub fn open_server_log<'a>(world: &'a World, dir: &'a Path, segment_bytes: usize) -> BoxFuture<'a, Result<Wal>> {
    Box::pin(Wal::recover_and_start(world, dir, segment_bytes, OnFullDisk::Wait))
}

/// The content of a directory.
pub(super) struct RecoveredFiles {
    /// `None` if there is no log yet.
    pub(super) log: Option<RecoveredLog>,
    /// Segments that are no longer needed.
    pub(super) unneeded: Vec<u64>,
    /// Files that can be reused.
    pub(super) spares: Vec<u64>,
}

/// A log, and the position where the writer continues.
pub(super) struct RecoveredLog {
    pub(super) tail: InMemoryLog,
    pub(super) ledger: SegmentLedger,
    pub(super) extents: LogExtentIndex,
    pub(super) segment: WalSegment,
    pub(super) end: u64,
    pub(super) batch: u64,
}

/// Reads a directory. The whole log that it returns is on disk.
///
/// # Errors
/// [`Error::Operator`] if the disk cannot be read, or if its data is damaged.
pub(super) async fn recover(world: &World, dir: &Path, on_full: OnFullDisk) -> Result<RecoveredFiles> {
    let names = world.disk.list(dir).await.map_err(|error| Error::io(dir.display(), &error))?;
    let (mut segments, mut spares) = (Vec::new(), Vec::new());
    for name in names.iter().filter_map(|name| WalFileName::parse(name)) {
        match name {
            WalFileName::Segment(sequence) => segments.push(sequence),
            WalFileName::Spare(sequence) => spares.push(sequence),
            WalFileName::New => {
                probe!("a start finds a half-made segment");
                let path = name.in_dir(dir);
                world.disk.remove(&path).await.map_err(|error| Error::io(path.display(), &error))?;
            }
        }
    }
    segments.sort_unstable();
    let reader = WalRecoveryReader { world, dir, segments, on_full };
    let Some(newest) = reader.newest().await? else {
        return Ok(RecoveredFiles { log: None, unneeded: reader.segments, spares });
    };
    let log = reader.log(newest).await?;
    let needed = log.ledger.first()..=log.segment.header.sequence;
    let unneeded = reader.segments.into_iter().filter(|sequence| !needed.contains(sequence)).collect();
    Ok(RecoveredFiles { log: Some(log), unneeded, spares })
}

struct WalRecoveryReader<'a> {
    world: &'a World,
    dir: &'a Path,
    /// Ascending.
    segments: Vec<u64>,
    on_full: OnFullDisk,
}

impl WalRecoveryReader<'_> {
    /// The newest segment with a frame, or `None` if no frame was ever written.
    async fn newest(&self) -> Result<Option<SegmentContents>> {
        let Some(&last) = self.segments.last() else { return Ok(None) };
        let contents = self.read(last).await?;
        if !contents.frames.is_empty() {
            return Ok(Some(contents));
        }
        if self.segments == [1] {
            return Ok(None);
        }
        // The last segment is empty: it was not used yet, or its first batch was interrupted (torn). Either way, the
        // segment before it must have a frame. A torn batch with a number above the next one proves that a synced batch
        // is lost. A lower number is harmless: an earlier start has dropped that batch, and the power has failed before
        // its file was gone.
        let before = self.read(last.saturating_sub(1)).await?;
        let next = before.next_batch();
        if next.is_none() || contents.torn.is_some_and(|torn| Some(torn) > next) {
            return Err(damaged(&before.segment.path, before.end, "a synced batch cannot be read"));
        }
        Ok(Some(before))
    }

    /// Rebuilds the log: replays all needed segments in order, up to the `newest` one, and makes the last batch
    /// durable.
    async fn log(&self, newest: SegmentContents) -> Result<RecoveredLog> {
        let sequence = newest.segment.header.sequence;
        let damage = |what| Err(damaged(&newest.segment.path, FIRST_FRAME, what));
        // The last purge record names the oldest segment that is needed. Every segment's first frame has one.
        let oldest = newest.frames.iter().flat_map(|frame| &frame.records).rev().find_map(|record| match record {
            WalRecord::Purge { oldest, .. } => Some(*oldest),
            _ => None,
        });
        let Some(oldest) = oldest.filter(|oldest| (1..=sequence).contains(oldest)) else {
            return damage("it does not say which segments belong to it");
        };
        let (mut tail, mut ledger) = (InMemoryLog::default(), SegmentLedger::default());
        let mut extents = LogExtentIndex::default();
        let mut before: Option<SegmentContents> = None;
        for sequence in oldest..sequence {
            let contents = self.read(sequence).await?;
            contents.follows(before.as_ref())?;
            contents.replay(&mut tail, &mut ledger, &mut extents)?;
            before = Some(contents.without_records());
            // Unload committed entries on the way, so that a long log fits into memory.
            if let Some(committed) = tail.committed {
                tail.unload(committed.index, super::memory_limit(self.world) / limits::LOADED_LOG_DIVISOR);
            }
        }
        newest.follows(before.as_ref())?;
        newest.replay(&mut tail, &mut ledger, &mut extents)?;
        let purged = tail.purged.map(|purged| purged.index);
        // The first entry must directly follow the last purged one.
        if tail.first_index().is_some_and(|first| purged.is_some_and(|purged| purged.checked_add(1) != Some(first))) {
            return damage("the entries after the last purge are missing");
        }
        // Forget the committed position if the log was truncated below it. A lower position is always safe.
        let last = tail.last().map(|last| last.index);
        tail.committed = tail.committed.filter(|committed| Some(committed.index) <= last);
        let Some(batch) = newest.next_batch() else { return damage("it holds no batch") };
        probe!(oldest < sequence, "a start reads a log of several segments");
        self.settle(&newest).await?;
        if let Some(upto) = purged {
            extents.discard(upto);
        }
        Ok(RecoveredLog { tail, ledger, extents, end: newest.end, batch, segment: newest.segment })
    }

    /// Syncs the last batch again, because it may be only in the page cache. Writing the same bytes again is safe.
    /// After the batch comes an empty header, so that the rest of a removed batch cannot mix with a later one.
    async fn settle(&self, newest: &SegmentContents) -> Result<()> {
        let SegmentContents { segment, frames, end, last_frame, torn, .. } = newest;
        let doing = || format!("{}: making the last batch durable", segment.path.display());
        if torn.is_some() {
            probe!("a server finds a torn write in its log");
            tracing::warn!(segment = %segment.path.display(), offset = end, "a crash has interrupted the last batch; it is removed");
        }
        let Some(last) = frames.last() else { return Ok(()) };
        let mut bytes = last_frame.clone();
        if end + ALIGN <= segment.header.capacity {
            bytes.resize(bytes.len() + ALIGN as usize, 0);
        }
        let mut has_waited = false;
        while let Err(error) = self.write_durably(segment, last.offset, bytes.clone()).await {
            if !is_out_of_space(&error) || self.on_full == OnFullDisk::Fail {
                return Err(Error::io(doing(), &error));
            }
            if !std::mem::replace(&mut has_waited, true) {
                tracing::error!("{}", segment.out_of_space(&error));
            }
            self.world.sleep(limits::FULL_DISK_RETRY).await;
        }
        Ok(())
    }

    async fn write_durably(&self, segment: &WalSegment, offset: u64, bytes: Vec<u8>) -> io::Result<()> {
        segment.file.write_and_sync(offset, bytes).await?;
        self.world.disk.sync_dir(self.dir).await
    }

    /// Reads and checks one segment.
    async fn read(&self, sequence: u64) -> Result<SegmentContents> {
        let path = WalFileName::Segment(sequence).in_dir(self.dir);
        if self.segments.binary_search(&sequence).is_err() {
            return Err(Error::Operator(format!("the log segment {} is missing. {CURE}", path.display())));
        }
        let io_error = |error: io::Error| Error::io(format!("{}: reading the log", path.display()), &error);
        let file = self.world.disk.open(&path, OpenMode::Write).await.map_err(io_error)?;
        let block = file.read_at(0, FIRST_FRAME as usize).await.map_err(io_error)?;
        let header = SegmentHeader::decode(&block).map_err(|fault| match fault {
            HeaderFault::Damaged => damaged(&path, 0, "the segment's header is not what was written"),
            HeaderFault::Version(version) => Error::Operator(format!(
                "{} has log format {version}; this quorate reads up to format {}: start the version that wrote it",
                path.display(),
                frame::VERSION
            )),
        })?;
        if header.sequence != sequence {
            return Err(damaged(&path, 0, "it is another segment under this name"));
        }
        let len = file.size().await.map_err(io_error)?;
        if len != header.capacity || len > limits::MAX_SEGMENT_BYTES as u64 {
            let what = format!("the file has {len} bytes and was made with {}", header.capacity);
            return Err(damaged(&path, len.min(header.capacity), &what));
        }
        let size = usize::try_from(len).map_err(|error| io_error(io::Error::other(error)))?;
        let bytes = file.read_at(0, size).await.map_err(io_error)?;
        SegmentContents::parse(WalSegment { header, file, path }, &bytes)
    }
}

/// The content of a segment.
struct SegmentContents {
    segment: WalSegment,
    frames: Vec<RecoveredFrame>,
    /// The end of the last valid frame.
    end: u64,
    /// The number of an incomplete batch.
    torn: Option<u64>,
    /// The bytes of the last frame, with its padding.
    last_frame: Vec<u8>,
}

struct RecoveredFrame {
    offset: u64,
    batch: u64,
    records: Vec<WalRecord>,
}

impl SegmentContents {
    /// Reads the frames up to the first invalid one, which must be the last frame of the log. Any sign of a later frame
    /// proves damage.
    fn parse(segment: WalSegment, bytes: &[u8]) -> Result<SegmentContents> {
        let salt = segment.header.salt;
        let (mut frames, mut end, mut torn) = (Vec::<RecoveredFrame>::new(), FIRST_FRAME, None);
        let mut last: Range<usize> = 0..0;
        while let Some(header) = FrameHeader::read(bytes, end, salt) {
            if frames.last().is_some_and(|before| before.batch.checked_add(1) != Some(header.batch)) {
                return Err(damaged(&segment.path, end, "a batch is missing"));
            }
            let Some(body) = header.body(bytes, end) else {
                torn = Some(header.batch);
                break;
            };
            let Some(records) = frame::records(&bytes[body.clone()]) else {
                return Err(damaged(&segment.path, end, "a batch with a good checksum makes no sense"));
            };
            let offset = end;
            end = (body.end as u64).next_multiple_of(ALIGN).min(bytes.len() as u64);
            last = body.start - frame::FRAME_HEADER..usize::try_from(end).unwrap_or(bytes.len());
            frames.push(RecoveredFrame { offset, batch: header.batch, records });
        }
        // Search the rest of the file. A later frame is written only after this one was synced.
        let behind = (end + ALIGN..bytes.len() as u64).step_by(ALIGN as usize);
        if behind.into_iter().any(|offset| FrameHeader::read(bytes, offset, salt).is_some()) {
            return Err(damaged(&segment.path, end, "a synced batch cannot be read: a later one stands behind it"));
        }
        Ok(SegmentContents { last_frame: bytes[last].to_vec(), segment, frames, end, torn })
    }

    fn next_batch(&self) -> Option<u64> {
        self.frames.last().and_then(|last| last.batch.checked_add(1))
    }

    /// Checks that nothing is missing between this segment and the one before.
    fn follows(&self, before: Option<&SegmentContents>) -> Result<()> {
        let Some(before) = before else { return Ok(()) };
        if before.next_batch().is_some() && before.next_batch() == self.frames.first().map(|first| first.batch) {
            return Ok(());
        }
        Err(damaged(&before.segment.path, before.end, "a synced batch cannot be read: the next segment begins later"))
    }

    /// Applies the records of this segment to the log in memory, the ledger and the extents.
    fn replay(&self, tail: &mut InMemoryLog, ledger: &mut SegmentLedger, extents: &mut LogExtentIndex) -> Result<()> {
        ledger.begin(self.segment.header.sequence);
        // Each frame ends where the next one begins.
        let ends = self.frames.iter().skip(1).map(|next| next.offset).chain([self.end]);
        for (frame, end) in self.frames.iter().zip(ends) {
            extents.add(self.segment.header, frame.offset..end, &frame.records);
            for record in &frame.records {
                ledger.note(record);
                let gap = |_| damaged(&self.segment.path, frame.offset, "an entry does not follow the one before it");
                tail.apply(record).map_err(gap)?;
            }
        }
        Ok(())
    }

    /// Drops the entries, because the tail has them.
    fn without_records(mut self) -> SegmentContents {
        self.frames.iter_mut().for_each(|frame| frame.records = Vec::new());
        self
    }
}

fn damaged(path: &Path, offset: u64, what: &str) -> Error {
    let path: PathBuf = path.into();
    Error::Operator(format!("the log is damaged in {} at byte {offset}: {what}. {CURE}", path.display()))
}
