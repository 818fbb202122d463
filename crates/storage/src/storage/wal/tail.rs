//! The log in memory.
//!
//! Callers and recovery use the same [`InMemoryLog::apply`]. So the log after a restart is the same as before.

use std::collections::VecDeque;

use quorate_base::probe;
use quorate_base::probe::expensive_check;

use super::record::{ENTRY_OVERHEAD, WalRecord};
use super::{EntryKind, LogEntry, LogPosition, WalVote};

#[derive(Debug, Clone, Default)]
pub(super) struct InMemoryLog {
    entries: VecDeque<InMemoryLogEntry>,
    /// `through` of the last purged entry.
    base: u64,
    /// So many of the first entries have their bytes only on disk.
    unloaded: usize,
    pub(super) vote: Option<WalVote>,
    pub(super) purged: Option<LogPosition>,
    pub(super) committed: Option<LogPosition>,
}

/// An entry, and the total size of all entries up to it. So the size of a range is one subtraction.
#[derive(Debug, Clone)]
struct InMemoryLogEntry {
    entry: LogEntry,
    through: u64,
}

/// The index of an entry does not follow the last one.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct LogIndexGap;

/// The size of an entry: its payload and its overhead.
pub(super) fn weight(entry: &LogEntry) -> u64 {
    (entry.bytes.len() + ENTRY_OVERHEAD) as u64
}

impl InMemoryLog {
    /// Changes the log. An entry must follow the last one, if there is one.
    pub(super) fn apply(&mut self, record: &WalRecord) -> Result<(), LogIndexGap> {
        match record {
            WalRecord::Entry(entry) => {
                if self.entries.back().is_some_and(|last| last.entry.at.index.checked_add(1) != Some(entry.at.index)) {
                    return Err(LogIndexGap);
                }
                let through = self.through() + weight(entry);
                self.entries.push_back(InMemoryLogEntry { entry: entry.clone(), through });
            }
            WalRecord::Vote(vote) => self.vote = Some(*vote),
            WalRecord::Truncate(after) => {
                let retained = after.map_or(0, |index| self.count_through(index));
                self.entries.truncate(retained);
                self.unloaded = self.unloaded.min(retained);
                debug_assert!(self.entries.back().map(|last| last.entry.at.index) <= *after, "a truncated entry stays");
                expensive_check(|| self.assert_sizes());
            }
            WalRecord::Purge { upto: Some(upto), .. } if self.purged.is_none_or(|purged| purged.index < upto.index) => {
                let gone = self.count_through(upto.index);
                if let Some(last) = self.entries.drain(..gone).next_back() {
                    self.base = last.through;
                }
                self.unloaded = self.unloaded.saturating_sub(gone);
                self.purged = Some(*upto);
                debug_assert!(self.first_index().is_none_or(|first| first > upto.index), "a purged entry stays");
                expensive_check(|| self.assert_sizes());
            }
            WalRecord::Purge { .. } => {}
            WalRecord::Committed(at) => self.committed = Some(*at),
        }
        Ok(())
    }

    /// The running totals equal a recount.
    fn assert_sizes(&self) {
        assert!(self.unloaded <= self.entries.len(), "more entries are unloaded than the log has");
        let loaded: u64 = self.entries.range(self.unloaded..).map(|held| weight(&held.entry)).sum();
        assert_eq!(self.loaded_bytes(), loaded, "the size of the loaded entries is wrong");
        for InMemoryLogEntry { entry, .. } in self.entries.range(..self.unloaded) {
            assert_eq!(entry.bytes.is_empty(), entry.kind != EntryKind::Membership, "only a membership stays loaded");
        }
    }

    /// The last entry, even if it is purged.
    pub(super) fn last(&self) -> Option<LogPosition> {
        self.entries.back().map(|held| held.entry.at).or(self.purged)
    }

    pub(super) fn first_index(&self) -> Option<u64> {
        self.entries.front().map(|held| held.entry.at.index)
    }

    pub(super) fn position(&self, index: u64) -> Option<LogPosition> {
        let offset = usize::try_from(index.checked_sub(self.first_index()?)?).ok()?;
        self.entries.get(offset).map(|held| held.entry.at)
    }

    /// Frees the bytes of entries up to this index, until at most `retained` are left. They must be committed and on
    /// disk.
    pub(super) fn unload(&mut self, upto: u64, retained: u64) {
        let count = self.count_through(upto);
        while self.unloaded < count && self.loaded_bytes() > retained {
            let entry = &mut self.entries[self.unloaded].entry;
            debug_assert!(entry.at.index <= upto, "an entry is unloaded before it is committed and on disk");
            probe!("an entry leaves the memory before its checkpoint");
            // Memberships keep their bytes, because a start looks for the newest one in memory.
            if entry.kind != EntryKind::Membership {
                entry.bytes = bytes::Bytes::new();
            }
            self.unloaded += 1;
        }
    }

    /// The last entry that is not in memory.
    pub(super) fn last_absent(&self) -> Option<LogPosition> {
        self.unloaded.checked_sub(1).map(|last| self.entries[last].entry.at).or(self.purged)
    }

    pub(super) fn last_membership(&self) -> Option<LogEntry> {
        self.entries.iter().map(|held| &held.entry).rfind(|entry| entry.kind == EntryKind::Membership).cloned()
    }

    /// The entries with `start <= index < end`. Empty if one of them is unloaded.
    pub(super) fn range(&self, start: u64, end: u64) -> Vec<LogEntry> {
        // Turn both indexes into positions in `entries`, by counting the entries below them.
        let from = start.checked_sub(1).map_or(0, |before| self.count_through(before));
        let to = end.checked_sub(1).map_or(0, |last| self.count_through(last));
        if from < self.unloaded {
            return Vec::new();
        }
        debug_assert!(
            from >= to || (start <= self.entries[from].entry.at.index && self.entries[to - 1].entry.at.index < end),
            "a read exceeds its range"
        );
        self.entries.range(from..to.max(from)).map(|held| held.entry.clone()).collect()
    }

    /// The size of all entries.
    pub(super) fn bytes(&self) -> u64 {
        self.through() - self.base
    }

    /// The size of the entries that are not unloaded.
    pub(super) fn loaded_bytes(&self) -> u64 {
        self.bytes_after_first(self.unloaded)
    }

    /// About how much memory the entries take. An unloaded one still has its slot in `entries`.
    pub(super) fn memory(&self) -> u64 {
        self.loaded_bytes() + (self.entries.len() * size_of::<InMemoryLogEntry>()) as u64
    }

    pub(super) fn bytes_after(&self, index: u64) -> u64 {
        self.bytes_after_first(self.count_through(index))
    }

    /// The size of the entries without the first `count` ones.
    fn bytes_after_first(&self, count: usize) -> u64 {
        self.through() - count.checked_sub(1).map_or(self.base, |last| self.entries[last].through)
    }

    /// The lowest index to purge up to so that at most `bytes` bytes stay. `None` if the log is not larger.
    pub(super) fn index_retaining(&self, bytes: u64) -> Option<u64> {
        let over = self.bytes().checked_sub(bytes).filter(|over| *over > 0)?;
        let at = self.entries.partition_point(|held| held.through - self.base < over);
        debug_assert!(
            self.bytes_after_first(at + 1) <= bytes && bytes < self.bytes_after_first(at),
            "a purge would keep too much or too little"
        );
        self.entries.get(at).map(|held| held.entry.at.index)
    }

    /// The running total of the sizes, up to and including the last entry.
    fn through(&self) -> u64 {
        self.entries.back().map_or(self.base, |last| last.through)
    }

    /// The number of entries up to this index. Indexes have no gaps, so no search is needed.
    fn count_through(&self, index: u64) -> usize {
        let Some(first) = self.first_index() else { return 0 };
        let count = index.checked_sub(first).map_or(0, |above| above.saturating_add(1));
        usize::try_from(count).unwrap_or(usize::MAX).min(self.entries.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(index: u64, len: usize) -> WalRecord {
        let at = LogPosition { term: 1, index };
        WalRecord::Entry(LogEntry { at, kind: EntryKind::Command, bytes: vec![7; len].into() })
    }

    fn tail_of(indexes: std::ops::Range<u64>) -> InMemoryLog {
        let mut tail = InMemoryLog::default();
        indexes.for_each(|index| tail.apply(&entry(index, 100 - ENTRY_OVERHEAD)).unwrap());
        tail
    }

    fn indexes(tail: &InMemoryLog, start: u64, end: u64) -> Vec<u64> {
        tail.range(start, end).iter().map(|entry| entry.at.index).collect()
    }

    #[test]
    fn a_range_is_cut_to_what_is_there() {
        let tail = tail_of(10..15);
        assert_eq!(indexes(&tail, 0, u64::MAX), [10, 11, 12, 13, 14]);
        assert_eq!(indexes(&tail, 11, 13), [11, 12]);
        assert_eq!(indexes(&tail, 13, 11), [0; 0]);
        assert_eq!(indexes(&tail, 0, 10), [0; 0]);
        assert_eq!(indexes(&tail, 15, 20), [0; 0]);
    }

    #[test]
    fn an_entry_that_does_not_follow_is_refused() {
        let mut tail = tail_of(10..15);
        assert_eq!(tail.apply(&entry(16, 1)), Err(LogIndexGap));
        assert_eq!(tail.apply(&entry(14, 1)), Err(LogIndexGap));
        assert_eq!(tail.apply(&entry(15, 1)), Ok(()));
    }

    #[test]
    fn index_keeping_names_the_last_entry_that_may_go() {
        let mut tail = tail_of(10..15);
        tail.apply(&WalRecord::Purge { upto: Some(LogPosition { term: 1, index: 10 }), oldest: 1 }).unwrap();
        assert_eq!((tail.bytes(), tail.index_retaining(400)), (400, None));
        assert_eq!(tail.index_retaining(399), Some(11));
        assert_eq!(tail.index_retaining(200), Some(12));
        assert_eq!(tail.index_retaining(0), Some(14));
    }

    #[test]
    fn truncation_and_purge_count_the_bytes_that_stay() {
        let mut tail = tail_of(10..15);
        tail.apply(&WalRecord::Truncate(Some(12))).unwrap();
        assert_eq!((tail.bytes(), tail.last().unwrap().index), (300, 12));
        tail.apply(&entry(13, 0)).unwrap();
        tail.apply(&WalRecord::Purge { upto: Some(LogPosition { term: 1, index: 12 }), oldest: 1 }).unwrap();
        assert_eq!((tail.bytes(), indexes(&tail, 0, 99)), (ENTRY_OVERHEAD as u64, vec![13]));
        tail.apply(&WalRecord::Purge { upto: Some(LogPosition { term: 2, index: 90 }), oldest: 1 }).unwrap();
        assert_eq!((tail.bytes(), tail.last().unwrap().index), (0, 90));
    }
}
