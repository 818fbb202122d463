//! Where the entries are on disk, so that they can be read after they have left the memory.
//!
//! An *extent* is a run of frames in one segment. The index has one row for each, and none for each entry, so it is
//! thousands of times smaller than the log. A segment stays as long as the index has an extent in it.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Range;
use std::path::Path;

use quorate_base::probe::expensive_check;

use super::frame::{self, ALIGN, FrameHeader, SegmentHeader};
use super::record::WalRecord;
use super::segment::WalFileName;
use super::{LogEntry, LogPosition};
use crate::error::{Error, Result};
use crate::limits::KIB;
use crate::world::{OpenMode, World};

/// Read size for log entries that are no longer in memory. A larger batch is read whole.
const LOG_EXTENT_BYTES: u64 = 256 * KIB as u64;

#[derive(Default)]
pub(super) struct LogExtentIndex {
    /// In the order of their entries.
    extents: VecDeque<LogExtent>,
    /// The last entry on disk. `None` after a truncation.
    pub(super) written: Option<LogPosition>,
    /// Nobody reads the entries below this index any more.
    floor: u64,
    /// The segments that recovery no longer needs, and whose files are still there.
    released: VecDeque<u64>,
}

#[derive(Clone)]
pub(super) struct LogExtent {
    segment: SegmentHeader,
    offsets: Range<u64>,
    /// Its frames can also have entries that were truncated since.
    indexes: Range<u64>,
    /// The size of all extents before it. So the size of a range is one subtraction.
    bytes_before: u64,
}

impl LogExtentIndex {
    /// Adds a frame that is on disk.
    pub(super) fn add(&mut self, segment: SegmentHeader, frame: Range<u64>, records: &[WalRecord]) {
        for record in records {
            match record {
                WalRecord::Entry(entry) => self.add_entry(segment, frame.clone(), entry.at),
                WalRecord::Truncate(after) => {
                    let end = after.map_or(0, |index| index.saturating_add(1));
                    self.extents.truncate(self.extents.partition_point(|extent| extent.indexes.start < end));
                    if let Some(last) = self.extents.back_mut() {
                        last.indexes.end = last.indexes.end.min(end);
                    }
                    self.written = None;
                }
                _ => {}
            }
        }
    }

    /// Adds an entry to the last extent if it continues that one, and otherwise begins a new extent. `offsets` are
    /// those of the entry's frame.
    fn add_entry(&mut self, segment: SegmentHeader, offsets: Range<u64>, at: LogPosition) {
        let indexes = at.index..at.index.saturating_add(1);
        // The entries of one frame stay together. A further frame must fit within the size of an extent.
        let fits =
            |last: &LogExtent| last.offsets.end == offsets.end || offsets.end - last.offsets.start <= LOG_EXTENT_BYTES;
        let bytes_before = self.total_bytes();
        match self.extents.back_mut() {
            Some(last) if last.segment == segment && last.indexes.end == at.index && fits(last) => {
                last.offsets.end = offsets.end;
                last.indexes.end = indexes.end;
            }
            _ => self.extents.push_back(LogExtent { segment, offsets, indexes, bytes_before }),
        }
        self.written = Some(at);
    }

    /// Gives up the entries up to this index.
    pub(super) fn discard(&mut self, upto: u64) {
        self.floor = self.floor.max(upto.saturating_add(1));
    }

    /// Takes segments that recovery no longer needs. Returns those that no reader needs either.
    pub(super) fn release(&mut self, segments: Vec<u64>) -> Vec<u64> {
        self.released.extend(segments);
        self.extents.drain(..self.count_below(self.floor));
        expensive_check(|| self.assert_ordered());
        let needed = self.extents.front().map_or(u64::MAX, |extent| extent.segment.sequence);
        self.released.drain(..self.released.partition_point(|sequence| *sequence < needed)).collect()
    }

    /// What the binary searches and the subtractions rely on.
    fn assert_ordered(&self) {
        assert!(self.released.iter().is_sorted_by(|a, b| a < b), "a segment is released twice, or out of order");
        for extent in &self.extents {
            assert!(extent.indexes.start.max(self.floor) < extent.indexes.end, "an extent has no entry to read");
        }
        for (before, after) in self.extents.iter().zip(self.extents.iter().skip(1)) {
            assert!(before.indexes.end <= after.indexes.start, "two extents have the same entry");
            assert!(before.segment.sequence <= after.segment.sequence, "the extents are out of order");
            let size = before.offsets.end - before.offsets.start;
            assert_eq!(before.bytes_before + size, after.bytes_before, "the size of the extents is wrong");
        }
    }

    pub(super) fn find(&self, index: u64) -> Option<LogExtent> {
        self.extents
            .get(self.count_below(index))
            .filter(|extent| index >= extent.indexes.start.max(self.floor))
            .cloned()
    }

    /// The size of the extents with the entries from this index on.
    pub(super) fn bytes_from(&self, index: u64) -> u64 {
        self.extents.get(self.count_below(index)).map_or(0, |extent| self.total_bytes() - extent.bytes_before)
    }

    /// Where to purge so that at most `bytes` bytes stay. `None` if all extents together are not larger.
    pub(super) fn index_retaining(&self, bytes: u64) -> Option<u64> {
        // The number of extents that must go. The purge ends with the last entry of the last of them.
        let excess = self.extents.partition_point(|extent| self.total_bytes() - extent.bytes_before > bytes);
        Some(self.extents[excess.checked_sub(1)?].indexes.end - 1)
    }

    fn total_bytes(&self) -> u64 {
        self.extents.back().map_or(0, |last| last.bytes_before + last.offsets.end - last.offsets.start)
    }

    /// The number of extents whose entries are all below this index.
    fn count_below(&self, index: u64) -> usize {
        self.extents.partition_point(|extent| extent.indexes.end <= index)
    }
}

impl LogExtent {
    /// Reads this extent from its segment, and returns its entries with the `wanted` indexes. A blocking thread
    /// verifies and decodes them.
    pub(super) async fn read(self, world: &World, dir: &Path, wanted: Range<u64>) -> Result<Vec<LogEntry>> {
        let path = WalFileName::Segment(self.segment.sequence).in_dir(dir);
        let reading = async {
            let file = world.disk.open(&path, OpenMode::Read).await?;
            let bytes = file.read_at(self.offsets.start, (self.offsets.end - self.offsets.start) as usize).await?;
            let entries = world.blocking(move || self.decode(&bytes, wanted)).await;
            entries.map_err(io::Error::other)?.ok_or_else(|| io::Error::other("a synced batch is damaged"))
        };
        reading.await.map_err(|error| Error::io(format!("{}: reading the log", path.display()), &error))
    }

    /// The `wanted` entries in the bytes of this extent's frames. `None` if a frame is damaged.
    fn decode(&self, bytes: &[u8], wanted: Range<u64>) -> Option<Vec<LogEntry>> {
        let mut entries = BTreeMap::new();
        let mut offset = self.offsets.start;
        while offset < self.offsets.end {
            let rest = bytes.get((offset - self.offsets.start) as usize..)?;
            let body = FrameHeader::decode(rest, offset, self.segment.salt)?.body(rest, 0)?;
            offset += (body.end as u64).next_multiple_of(ALIGN);
            for record in frame::records(&rest[body])? {
                // Of two entries with one index, the first was truncated.
                if let WalRecord::Entry(entry) = record {
                    entries.insert(entry.at.index, entry);
                }
            }
        }
        entries.retain(|index, _| wanted.contains(index) && self.indexes.contains(index));
        Some(entries.into_values().collect())
    }
}
