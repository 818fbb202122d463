//! The ledger: a summary of the segments on disk, which tells which of them are still needed.
//!
//! The writer adds each record that it writes, and recovery adds each record that it reads. At the beginning of a new
//! segment, the writer repeats the ledger's summary ([`SegmentLedger::head`]). So older segments without a live entry
//! are no longer needed.

use std::collections::VecDeque;

use quorate_base::probe::expensive_check;

use super::record::WalRecord;
use super::{DurableLogState, LogPosition, WalVote};

#[derive(Debug, Clone, Default)]
pub(super) struct SegmentLedger {
    vote: Option<WalVote>,
    purged: Option<LogPosition>,
    pub(super) committed: Option<LogPosition>,
    /// The highest index that the log ever had, purged entries included.
    last_index: Option<u64>,
    /// The last purge record says that no segment before this one is needed. They can be removed only when this record
    /// is on disk, because recovery needs them until then.
    oldest_on_record: u64,
    /// Without gaps. The last segment is the one that is being written.
    segments: VecDeque<SegmentCoverage>,
}

/// The content of a segment.
#[derive(Debug, Clone, Copy)]
struct SegmentCoverage {
    sequence: u64,
    /// The segment has no live entry above this index.
    highest: Option<u64>,
}

/// The largest size of the records of [`SegmentLedger::head`].
pub(super) const HEAD_BYTES: usize = 128;

impl SegmentLedger {
    /// The next records are in this new segment.
    pub(super) fn begin(&mut self, sequence: u64) {
        debug_assert!(
            self.segments.back().is_none_or(|last| last.sequence + 1 == sequence),
            "segment {sequence} leaves a gap"
        );
        self.segments.push_back(SegmentCoverage { sequence, highest: None });
    }

    /// Adds the next record of the newest segment.
    pub(super) fn note(&mut self, record: &WalRecord) {
        match record {
            WalRecord::Entry(entry) => {
                self.last_index = Some(entry.at.index);
                if let Some(newest) = self.segments.back_mut() {
                    newest.highest = Some(entry.at.index);
                }
            }
            WalRecord::Vote(vote) => self.vote = Some(*vote),
            // The log now ends at `after`, but never before its purged entries. `None` is less than every index, so
            // `min` covers the removal of all entries too.
            WalRecord::Truncate(after) => {
                self.last_index = self.last_index.min(*after).max(self.purged.map(|purged| purged.index));
                self.segments.iter_mut().for_each(|segment| segment.highest = segment.highest.min(*after));
            }
            WalRecord::Purge { upto, oldest } => {
                self.oldest_on_record = self.oldest_on_record.max(*oldest);
                if upto.map(|upto| upto.index) > self.purged.map(|purged| purged.index) {
                    self.purged = *upto;
                    self.last_index = self.last_index.max(upto.map(|upto| upto.index));
                }
            }
            WalRecord::Committed(at) => self.committed = Some(*at),
        }
    }

    /// The state that is durable once this batch, with all records noted so far, is synced.
    pub(super) fn durable(&self, batch: u64) -> DurableLogState {
        DurableLogState { batch, vote: self.vote, last: self.last_index }
    }

    /// Whether the log contains this committed entry.
    pub(super) fn holds(&self, at: LogPosition) -> bool {
        Some(at.index) <= self.last_index
    }

    /// The first segment with a live entry, or the newest segment if there is none. Older segments are not needed.
    pub(super) fn oldest(&self) -> u64 {
        let purged = self.purged.map(|purged| purged.index);
        let needed = self.segments.iter().find(|segment| segment.highest > purged);
        needed.or(self.segments.back()).map_or(0, |segment| segment.sequence)
    }

    /// The first segment that was not released yet.
    pub(super) fn first(&self) -> u64 {
        self.segments.front().map_or(0, |segment| segment.sequence)
    }

    /// The purge as a record. It says which segments are no longer needed, now that all earlier records are written.
    pub(super) fn purge(&self) -> WalRecord {
        WalRecord::Purge { upto: self.purged, oldest: self.oldest() }
    }

    /// The records at the beginning of each segment.
    pub(super) fn head(&self) -> Vec<WalRecord> {
        let vote = self.vote.map(WalRecord::Vote);
        let committed = self.committed.map(WalRecord::Committed);
        vote.into_iter().chain([self.purge()]).chain(committed).collect()
    }

    /// Removes from the ledger the segments that are not needed, and returns their numbers. Their files can be removed
    /// when all records so far are on disk.
    pub(super) fn release(&mut self) -> Vec<u64> {
        let count = self.segments.iter().take_while(|segment| segment.sequence < self.oldest_on_record).count();
        // Only tests check this, because forged files can break it and must not make a server panic.
        expensive_check(|| {
            let purged = self.purged.map(|purged| purged.index);
            assert!(
                self.segments.range(..count).all(|segment| segment.highest <= purged),
                "a segment with a live entry is released"
            );
            assert!(count < self.segments.len(), "the segment that is being written is released");
        });
        self.segments.drain(..count).map(|segment| segment.sequence).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::wal::{EntryKind, LogEntry};

    fn at(index: u64) -> LogPosition {
        LogPosition { term: 1, index }
    }

    fn append(ledger: &mut SegmentLedger, indexes: std::ops::Range<u64>) {
        for index in indexes {
            let bytes = bytes::Bytes::new();
            ledger.note(&WalRecord::Entry(LogEntry { at: at(index), kind: EntryKind::Blank, bytes }));
        }
    }

    /// Segment 1 has the entries 0..10, segment 2 has 10..20, segment 3 has 20..30.
    fn three() -> SegmentLedger {
        let mut ledger = SegmentLedger::default();
        for sequence in 1..=3 {
            ledger.begin(sequence);
            append(&mut ledger, (sequence - 1) * 10..sequence * 10);
        }
        ledger
    }

    fn purge(ledger: &mut SegmentLedger, upto: u64) -> Vec<u64> {
        ledger.note(&WalRecord::Purge { upto: Some(at(upto)), oldest: 0 });
        ledger.note(&ledger.purge());
        ledger.release()
    }

    #[test]
    fn a_segment_is_needed_until_its_last_live_entry_is_purged() {
        let mut ledger = three();
        assert_eq!(purge(&mut ledger, 8), [0; 0]);
        assert_eq!(purge(&mut ledger, 9), [1]);
        assert_eq!(purge(&mut ledger, 29), [2]);
        assert_eq!(ledger.oldest(), 3);
    }

    #[test]
    fn truncated_entries_need_no_segment_but_it_stays_until_a_record_says_so() {
        let mut ledger = three();
        ledger.note(&WalRecord::Truncate(None));
        append(&mut ledger, 0..2);
        assert_eq!((ledger.oldest(), ledger.release()), (3, vec![]));
        ledger.note(&ledger.purge());
        assert_eq!(ledger.release(), [1, 2]);
    }

    #[test]
    fn a_segment_between_needed_ones_is_kept() {
        let mut ledger = three();
        ledger.note(&WalRecord::Truncate(Some(9)));
        append(&mut ledger, 10..12);
        assert_eq!((purge(&mut ledger, 3), ledger.oldest()), (vec![], 1));
    }

    #[test]
    fn a_head_never_outgrows_its_room() {
        let mut ledger = three();
        ledger.note(&WalRecord::Vote(WalVote::default()));
        ledger.note(&WalRecord::Committed(at(3)));
        ledger.note(&WalRecord::Purge { upto: Some(at(2)), oldest: 0 });
        let head = ledger.head();
        assert_eq!(head.len(), 3);
        assert!(head.iter().map(WalRecord::size).sum::<usize>() <= HEAD_BYTES);
    }
}
