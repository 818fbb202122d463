//! Connects openraft with the write-ahead log.
//!
//! `append` returns at once, and calls openraft when the batch is on disk. `save_vote` returns only when the vote is on
//! disk, because openraft then sends the vote to a candidate.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use quorate_base::probe;
use quorate_base::probe::expensive_check;
use tokio::sync::oneshot;

use super::integrity::terms;
use super::integrity::unreadable::UnreadableEntrySlot;
use super::retention::LogRetention;
use super::types::{
    LogId, RaftEntry, TypeConfig, Vote, to_log_entry, to_log_id, to_position, to_raft_entry, to_stored_vote, to_vote,
};
use crate::error::{Error, Result};
use crate::limits;
use crate::storage::Wal;
use crate::storage::wal::{EntryKind, LogEntry, WalWriteCallback};

#[derive(Clone)]
pub(super) struct LogStore {
    wal: Wal,
    unreadable: UnreadableEntrySlot,
    /// The most bytes of entries in one message.
    message_bytes: usize,
    retention: Arc<LogRetention>,
    /// Evicted entries that were read, and did not fit into the last message. They are committed, so they stay valid.
    read_ahead: VecDeque<LogEntry>,
}

impl LogStore {
    pub(super) fn new(
        wal: Wal,
        unreadable: UnreadableEntrySlot,
        message_bytes: usize,
        retention: Arc<LogRetention>,
    ) -> Self {
        LogStore { wal, unreadable, message_bytes, retention, read_ahead: VecDeque::new() }
    }

    fn decode(&self, entry: LogEntry) -> io::Result<RaftEntry> {
        let at = to_log_id(entry.at);
        to_raft_entry(entry).map_err(|e| self.unreadable.note(&at, e))
    }

    /// Raft gets the entries that it has requested, with their bytes, wherever they were read.
    fn assert_whole(entries: &[LogEntry], start: u64, end: u64) {
        for (entry, index) in entries.iter().zip(start..) {
            assert!(
                entry.at.index == index && index < end,
                "{:?} is read as entry {index} of {start}..{end}",
                entry.at
            );
            assert!(
                entry.kind == EntryKind::Blank || !entry.bytes.is_empty(),
                "entry {index} is read without its bytes"
            );
        }
        assert!(entries.is_sorted_by_key(|entry| entry.at.term), "a read has a truncated entry");
    }

    /// Reads entries that openraft knows of. A failed log has refused the last entries, and openraft may request them
    /// before it learns of the failure. This must be an error, and not a log without these entries.
    fn read(&self, start: u64, end: u64) -> io::Result<Vec<LogEntry>> {
        let entries = self.wal.entries(start, end);
        let whole = entries.len() as u64 == end.saturating_sub(start);
        match self.wal.failure() {
            Some(error) if !whole => Err(io::Error::other(error)),
            _ => Ok(entries),
        }
    }

    /// Reads entries of which the first ones are unloaded, as for the replay at a start.
    async fn read_unloaded(&mut self, start: u64, end: u64) -> io::Result<Vec<LogEntry>> {
        let mut entries: Vec<LogEntry> = Vec::new();
        loop {
            // Read from the disk while the next entry is not in memory. A pass that adds nothing reads the rest from
            // the log.
            let next = entries.last().map_or(start, |last| last.at.index + 1);
            let count = entries.len();
            if next < end && self.wal.is_absent(next) {
                entries.extend(self.read_disk(next, end).await.map_err(io::Error::other)?);
            }
            if entries.len() == count {
                entries.extend(self.wal.read(next, end).await.map_err(io::Error::other)?);
                return Ok(entries);
            }
        }
    }

    /// Reads some entries of `start..end` from the disk, beginning at `start`. `read_ahead` keeps them for the next
    /// call.
    async fn read_disk(&mut self, start: u64, end: u64) -> Result<Vec<LogEntry>> {
        self.read_ahead.drain(..self.read_ahead.partition_point(|entry| entry.at.index < start));
        if self.read_ahead.front().is_none_or(|first| first.at.index != start) {
            self.read_ahead = self.wal.read_evicted(start).await?.into();
        }
        Ok(self.read_ahead.iter().take_while(|entry| entry.at.index < end).cloned().collect())
    }

    /// Reads entries that are only on disk. An error would stop this server, although only a follower needs them. So
    /// there are no entries then, until [`LogRetention`] has purged them and the follower gets a snapshot.
    async fn read_evicted(&mut self, start: u64, end: u64) -> Vec<LogEntry> {
        let read = self.read_disk(start, end).await;
        read.inspect_err(|error| self.retention.read_failed(start, error)).unwrap_or_default()
    }

    /// Must run before openraft reads the vote. See [`terms::remembered`].
    pub(super) async fn forget_impossible_vote(&self) -> Result<()> {
        let Some(stored) = self.wal.vote() else { return Ok(()) };
        let vote = terms::remembered(stored, self.wal.last());
        if vote != stored {
            let saved = self.synced(|wal, done| wal.save_vote(vote, done)).await;
            saved.map_err(|e| Error::io("cannot write the log", &e))?;
        }
        Ok(())
    }

    /// Runs an operation, and waits until it is on disk.
    async fn synced(&self, start: impl FnOnce(&Wal, WalWriteCallback)) -> io::Result<()> {
        let (send, durable) = oneshot::channel();
        start(&self.wal, Box::new(move |result| drop(send.send(result))));
        match durable.await {
            Ok(result) => result.map_err(io::Error::other),
            Err(_) => Err(io::Error::other(Error::Bug("the log dropped an operation".into()))),
        }
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<RaftEntry>> {
        let start = match range.start_bound() {
            Bound::Included(index) => *index,
            Bound::Excluded(index) => index + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(index) => index + 1,
            Bound::Excluded(index) => *index,
            Bound::Unbounded => u64::MAX,
        };
        let mut entries = self.read(start, end)?;
        if entries.is_empty() {
            let start = start.max(self.wal.purged().map_or(0, |purged| purged.index.saturating_add(1)));
            entries = Box::pin(self.read_unloaded(start, end)).await?;
        }
        expensive_check(|| {
            Self::assert_whole(&entries, entries.first().map_or(start, |first| first.at.index.max(start)), end)
        });
        entries.into_iter().map(|entry| self.decode(entry)).collect()
    }

    /// Returns as many entries as fit into a message, and at least one. Only this function reads entries before the
    /// checkpoint, and it returns none if they cannot be read.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<RaftEntry>> {
        let mut entries = if self.wal.is_absent(start) {
            self.read_evicted(start, end).await
        } else {
            self.read_ahead = VecDeque::new();
            self.read(start, end)?
        };
        let mut bytes = 0;
        let fits = |entry: &LogEntry| {
            bytes += entry.bytes.len();
            bytes <= self.message_bytes
        };
        let count = entries.iter().take(limits::APPEND_ENTRIES).map(fits).take_while(|fits| *fits).count();
        probe!(count.max(1) < entries.len(), "the entries for a follower need several messages");
        entries.truncate(count.max(1));
        expensive_check(|| Self::assert_whole(&entries, start, end));
        debug_assert!(
            entries.len() < 2 || entries.iter().map(|entry| entry.bytes.len()).sum::<usize>() <= self.message_bytes,
            "a message has too many bytes of entries"
        );
        entries.into_iter().map(|entry| self.decode(entry)).collect()
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.wal.vote().map(to_vote))
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        Ok(LogState {
            last_purged_log_id: self.wal.purged().map(to_log_id),
            last_log_id: self.wal.last().map(to_log_id),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        debug_assert!(self.wal.vote().is_none_or(|stored| to_vote(stored) <= *vote), "the vote goes back to {vote}");
        let vote = to_stored_vote(vote);
        self.synced(|wal, done| wal.save_vote(vote, done)).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        expensive_check(|| assert!(self.wal.committed().map(to_log_id) <= committed, "the commit goes back"));
        self.wal.save_committed(committed.as_ref().map(to_position));
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.wal.committed().map(to_log_id))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = RaftEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = entries.into_iter().map(to_log_entry).collect::<io::Result<Vec<_>>>()?;
        self.wal.append(entries, Box::new(move |result| callback.io_completed(result.map_err(io::Error::other))));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        debug_assert!(self.wal.committed().map(to_log_id) <= last, "committed entries after {last:?} are removed");
        probe!(self.wal.last().map(to_log_id) > last, "a follower truncates its log");
        self.synced(|wal, done| wal.truncate_after(last.map(|log_id| log_id.index), done)).await
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        probe!(self.wal.last().map(|last| last.index) < Some(log_id.index), "a snapshot replaces the whole log");
        // Does not wait: if a crash undoes the purge, it is simply repeated.
        self.wal.purge(to_position(&log_id), Box::new(|_| ()));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::storage::wal::{EntryKind, LogPosition};
    use crate::world::{MemoryDisk, real};

    /// The simulator found this bug. openraft applied entries that a failed log had refused, and found none.
    #[test]
    fn a_log_that_has_failed_does_not_pass_for_one_without_the_entries() {
        real::block_on(|mut world| async move {
            world.disk = Arc::new(MemoryDisk::default());
            let wal = Wal::open(&world, Path::new("wal"), crate::limits::SEGMENT_BYTES).await.unwrap();
            let mut log = LogStore::new(
                wal.clone(),
                UnreadableEntrySlot::default(),
                limits::APPEND_BYTES,
                LogRetention::new(&world).into(),
            );
            let entry = |index| LogEntry {
                at: LogPosition { term: 1, index },
                kind: EntryKind::Blank,
                bytes: Vec::new().into(),
            };
            log.synced(|wal, done| wal.append(vec![entry(1)], done)).await.unwrap();
            log.synced(|wal, done| wal.append(vec![entry(7)], done)).await.expect_err("a gap ends the log");
            log.synced(|wal, done| wal.append(vec![entry(2)], done)).await.expect_err("it takes no more");
            assert_eq!(log.try_get_log_entries(1..2).await.unwrap().len(), 1, "what it has can be read");
            let error = log.try_get_log_entries(1..3).await.unwrap_err();
            assert!(error.to_string().contains("out of order"), "{error}");
            log.limited_get_log_entries(2, 3).await.unwrap_err();
        })
        .unwrap();
    }
}
