//! The data that callers and the writer share: the log in memory, and the queue of changes to write.
//!
//! One lock protects both. So a change gets into memory and into the queue at the same moment, and the disk gets the
//! changes in the order of the calls. Nobody holds the lock across an await or a callback.

use std::collections::VecDeque;

use quorate_base::probe;
use quorate_base::probe::expensive_check;

use super::extents::LogExtentIndex;
use super::record::WalRecord;
use super::tail::{InMemoryLog, LogIndexGap, weight};
use super::{DurableLogState, LogPosition, WalWriteCallback};
use crate::error::{Error, Result};
use crate::meter::LatencyMeter;
use crate::sync::{Mutex, MutexExt, MutexGuard, Notify};

/// A record to write, and its callback.
struct QueuedWalRecord {
    record: WalRecord,
    done: Option<WalWriteCallback>,
}

#[derive(Default)]
pub(super) struct WalWriteBatch {
    pub(super) records: Vec<WalRecord>,
    pub(super) committed: Option<LogPosition>,
    /// The callbacks, in order.
    pub(super) dones: Vec<WalWriteCallback>,
}

pub(super) struct SharedWalState {
    state: Mutex<WalState>,
    /// Wakes the writer when something is queued, the log closes, or the disk is full.
    wake: Notify,
    /// Wakes everybody who waits for a failure.
    failed: Notify,
    /// Measures each synced write.
    pub(super) syncs: LatencyMeter,
}

pub(super) struct WalState {
    pub(super) tail: InMemoryLog,
    pub(super) extents: LogExtentIndex,
    /// What the writer has synced.
    pub(super) durable: DurableLogState,
    pub(super) appended: u64,
    pub(super) failure: Option<Error>,
    /// Why there is no next segment.
    pub(super) full: Option<Error>,
    /// Why not even the present segment can be written.
    pub(super) blocked: Option<Error>,
    /// The bytes that are left in the segment that is being written.
    pub(super) segment_space: u64,
    /// These entries are also in `tail` and share their bytes, so the limit of the log in memory also limits the queue.
    queue: VecDeque<QueuedWalRecord>,
    closing: bool,
}

impl SharedWalState {
    pub(super) fn new(tail: InMemoryLog, extents: LogExtentIndex) -> Self {
        let state = WalState {
            tail,
            extents,
            durable: DurableLogState::default(),
            appended: 0,
            failure: None,
            full: None,
            blocked: None,
            segment_space: 0,
            queue: VecDeque::new(),
            closing: false,
        };
        SharedWalState {
            state: Mutex::new(state),
            wake: Notify::new(),
            failed: Notify::new(),
            syncs: LatencyMeter::default(),
        }
    }

    /// A panic cannot leave the state half changed, so a poisoned lock is still usable.
    pub(super) fn lock(&self) -> MutexGuard<'_, WalState> {
        self.state.locked()
    }

    /// Changes the log in memory and queues the changes. Calls `done` when the last one is on disk, or at once if the
    /// log has failed. Without changes, `done` still keeps its position in the order.
    pub(super) fn change(&self, records: impl IntoIterator<Item = WalRecord>, done: WalWriteCallback) {
        if let Err((error, done)) = self.try_change(records, done) {
            done(Err(error));
        }
        self.wake.notify_one();
    }

    /// The part of `change` under the lock. On an error it hands `done` back, so that it is called without the lock.
    fn try_change(
        &self,
        records: impl IntoIterator<Item = WalRecord>,
        done: WalWriteCallback,
    ) -> Result<(), (Error, WalWriteCallback)> {
        let mut state = self.lock();
        if let Some(error) = state.refusal() {
            return Err((error, done));
        }
        for record in records {
            if let Err(LogIndexGap) = state.apply(&record) {
                let error = Error::Bug(format!("an entry was appended out of order: {:?}", state.tail.last()));
                return Err((state.failure.insert(error).clone(), done));
            }
            state.queue.push_back(QueuedWalRecord { record, done: None });
        }
        match state.queue.back_mut() {
            // Every earlier change ends with a callback, so a last record without one is the caller's own.
            Some(item) if item.done.is_none() => item.done = Some(done),
            _ => {
                // There is no change to write. A purge of nothing changes nothing, but carries the callback.
                let record = WalRecord::Purge { upto: None, oldest: 0 };
                state.queue.push_back(QueuedWalRecord { record, done: Some(done) });
            }
        }
        debug_assert!(
            state.queue.back().is_some_and(|item| item.done.is_some()),
            "a change is queued without its callback"
        );
        Ok(())
    }

    /// Waits for changes, and returns up to `limit` bytes of them. A larger record is a batch of its own. `None` if the
    /// log is closed and everything is written, or if it has failed.
    pub(super) async fn next_batch(&self, limit: usize) -> Option<WalWriteBatch> {
        loop {
            {
                let mut state = self.lock();
                if state.failure.is_some() {
                    return None;
                }
                if let Some(batch) = state.take(limit) {
                    return Some(batch);
                }
                expensive_check(|| state.assert_written());
                if state.closing {
                    return None;
                }
            }
            self.wake.notified().await;
        }
    }

    /// Stops the log. All queued and all later changes get this error.
    pub(super) fn fail(&self, error: &Error) {
        let queue = {
            let mut state = self.lock();
            state.failure.get_or_insert_with(|| error.clone());
            std::mem::take(&mut state.queue)
        };
        probe!("the log stops after a failure of its disk");
        for done in queue.into_iter().filter_map(|item| item.done) {
            done(Err(error.clone()));
        }
        self.failed.notify_waiters();
    }

    /// Waits until the log has failed.
    pub(super) async fn failed(&self) -> Error {
        loop {
            let failed = self.failed.notified();
            if let Some(error) = &self.lock().failure {
                return error.clone();
            }
            failed.await;
        }
    }

    /// Sets or clears the reason why there is no space for new writes.
    pub(super) fn set_full(&self, full: Option<Error>) {
        let mut state = self.lock();
        probe!(state.full.is_none() && full.is_some(), "the log cannot prepare its next segment");
        probe!(state.full.is_some() && full.is_none(), "the log gets its next segment after failures");
        match (&state.full, &full) {
            (None, Some(error)) => tracing::error!("{error}"),
            (Some(_), None) => tracing::info!("the log has its next segment; writes go on"),
            _ => {}
        }
        state.full = full;
        self.wake.notify_one();
    }

    /// Sets or clears the reason why there is no space for the batch that is being written. Only the writer calls this.
    pub(super) fn set_blocked(&self, blocked: Option<Error>) {
        let mut state = self.lock();
        probe!(state.blocked.is_some() && blocked.is_none(), "the log writes a batch for which the disk had no room");
        match (&state.blocked, &blocked) {
            (None, Some(error)) => tracing::error!("{error}"),
            (Some(_), None) => tracing::info!("the log can be written again"),
            _ => {}
        }
        state.blocked = blocked;
    }

    /// Accepts no more changes. Queued ones are still written.
    pub(super) fn close(&self) {
        self.lock().closing = true;
        self.wake.notify_one();
    }

    /// Waits until the log is closing and has no space. The writer uses this while it waits for space that may never
    /// come.
    pub(super) async fn hopeless(&self) {
        loop {
            {
                let state = self.lock();
                if state.closing && (state.full.is_some() || state.blocked.is_some()) {
                    return;
                }
            }
            self.wake.notified().await;
        }
    }
}

impl WalState {
    /// While the writer is idle, the ledger and the extents describe the log in memory.
    fn assert_written(&self) {
        assert!(self.queue.is_empty(), "the writer rests while changes are queued");
        assert_eq!(self.durable.vote, self.tail.vote, "the vote on disk is not that in memory");
        let last = self.tail.last();
        assert_eq!(self.durable.last, last.map(|at| at.index), "the log on disk ends elsewhere than in memory");
        if let Some((first, last)) = self.tail.first_index().zip(last) {
            assert!(self.extents.find(first).is_some(), "the first entry has no extent");
            assert!(self.extents.find(last.index).is_some(), "the last entry has no extent");
            assert!(self.extents.find(last.index + 1).is_none(), "a truncated entry has an extent");
            assert!(self.extents.written.is_none_or(|at| at == last), "another entry was written last");
        }
    }

    /// The highest index, at most that of `at`, whose entry is on disk. `None` if `at` or the last written entry is not
    /// in the log in memory.
    pub(super) fn written_upto(&self, at: LogPosition) -> Option<u64> {
        // Compare the terms too. A snapshot can end with an entry that this log lacks, and the files have replaced
        // entries while a truncation is queued.
        let is_in_log = |at: LogPosition| self.tail.position(at.index) == Some(at);
        let written = self.extents.written.filter(|written| is_in_log(*written) && is_in_log(at))?;
        Some(written.index.min(at.index))
    }

    /// Why the log accepts no change.
    fn refusal(&self) -> Option<Error> {
        let closed = || self.closing.then(|| Error::Retry("the log is closed: this node is stopping".into()));
        self.failure.clone().or_else(closed)
    }

    fn apply(&mut self, record: &WalRecord) -> Result<(), LogIndexGap> {
        if let WalRecord::Entry(entry) = record {
            // The first entry after a purge must follow it. Recovery can see older entries, so `tail` does not check
            // this.
            let last = self.tail.last();
            if last.is_some_and(|last| last.index.checked_add(1) != Some(entry.at.index)) {
                return Err(LogIndexGap);
            }
            expensive_check(|| {
                assert!(last < Some(entry.at), "the terms of the log go back");
                assert!(entry.at.term <= self.tail.vote.map_or(0, |vote| vote.term), "an entry is newer than the vote");
            });
            self.appended += weight(entry);
        }
        self.tail.apply(record)
    }

    /// Takes up to `limit` bytes of records from the queue, but at least one. `None` if the queue is empty.
    fn take(&mut self, limit: usize) -> Option<WalWriteBatch> {
        let mut batch = WalWriteBatch { committed: self.tail.committed, ..WalWriteBatch::default() };
        let mut size = 0;
        while let Some(item) = self.queue.front() {
            size += item.record.size();
            if size > limit && !batch.records.is_empty() {
                probe!("queued changes of the log need several batches");
                break;
            }
            let item = self.queue.pop_front()?;
            batch.records.push(item.record);
            batch.dones.extend(item.done);
        }
        debug_assert!(
            batch.records.len() < 2 || batch.records.iter().map(WalRecord::size).sum::<usize>() <= limit,
            "a batch exceeds its limit"
        );
        (!batch.records.is_empty()).then_some(batch)
    }
}
