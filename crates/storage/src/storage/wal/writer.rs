//! The writer: writes all queued changes as one frame, syncs it, calls the callbacks, and continues with the next.
//!
//! It never writes a frame before the last one is synced. Recovery depends on that. It also never waits to collect more
//! changes: a batch is what arrived during the last sync, so batches grow with the load.
//!
//! If the disk has no space for a frame, the writer keeps the batch and tries again. Any other error stops the log.

use std::io;
use std::sync::Arc;

use quorate_base::probe;
use quorate_base::probe::expensive_check;
use tokio::sync::{mpsc, oneshot};

use super::LogPosition;
use super::frame::{self, ALIGN, FIRST_FRAME, FRAME_HEADER};
use super::latency::WalWriteLatency;
use super::ledger::{HEAD_BYTES, SegmentLedger};
use super::record::WalRecord;
use super::segment::{SegmentCommand, WalSegment};
use super::shared::{SharedWalState, WalWriteBatch};
use crate::error::{Error, Result};
use crate::limits;
use crate::storage::is_out_of_space;
use crate::world::Clock;

/// The largest size of a frame without the records of its batch.
const FRAME_OVERHEAD: usize = FRAME_HEADER + HEAD_BYTES + 64 + ALIGN as usize;

/// The largest record that fits into a segment of this size.
pub(super) fn max_record(capacity: u64) -> usize {
    let space = usize::try_from(capacity.saturating_sub(FIRST_FRAME)).unwrap_or(usize::MAX);
    space.saturating_sub(FRAME_OVERHEAD)
}

pub(super) struct WalWriter {
    shared: Arc<SharedWalState>,
    ledger: SegmentLedger,
    segment: WalSegment,
    /// The position of the next frame.
    end: u64,
    /// The number of the next frame.
    batch: u64,
    /// Reused for each frame.
    buffer: Vec<u8>,
    orders: mpsc::UnboundedSender<SegmentCommand>,
    /// Returns the next segment when it is ready.
    next: oneshot::Receiver<WalSegment>,
    clock: Arc<dyn Clock>,
}

impl WalWriter {
    /// Creates a writer that continues at `end` in a segment, which must be the ledger's last. It orders the next
    /// segment at once.
    ///
    /// # Errors
    /// If the first frame of an empty segment cannot be written. Every segment needs a frame before the next segment
    /// begins. Otherwise recovery could not tell a new segment from a damaged one.
    pub(super) async fn start(
        shared: Arc<SharedWalState>,
        ledger: SegmentLedger,
        segment: WalSegment,
        end: u64,
        batch: u64,
        orders: mpsc::UnboundedSender<SegmentCommand>,
        clock: Arc<dyn Clock>,
    ) -> Result<WalWriter> {
        // A placeholder. Both branches below order the next segment, which replaces it.
        let next = oneshot::channel().1;
        let mut writer = WalWriter { shared, ledger, segment, end, batch, buffer: Vec::new(), orders, next, clock };
        if end == FIRST_FRAME {
            writer.write(&[], None).await?;
        } else {
            // Recovery has synced everything that it found.
            writer.note_durable(writer.batch - 1);
            writer.order_next(0);
        }
        Ok(writer)
    }

    /// Writes until the log is closed and everything is written, or until it fails.
    pub(super) async fn run(mut self, batch_bytes: usize, latency: &WalWriteLatency) {
        let limit = max_record(self.segment.header.capacity).min(batch_bytes);
        while let Some(WalWriteBatch { records, committed, dones }) = self.shared.next_batch(limit).await {
            latency.begin();
            let written = self.write(&records, committed).await;
            latency.end();
            if let Err(error) = &written {
                tracing::error!("{error}");
                // Record the failure before the callbacks run, so that no more changes are accepted.
                self.shared.lock().failure.get_or_insert_with(|| error.clone());
            }
            debug_assert!(
                written.is_ok() || self.shared.lock().failure.is_some(),
                "the log goes on after a failed write"
            );
            for done in dones {
                done(written.clone());
            }
        }
        let failure = self.shared.lock().failure.clone();
        if let Some(error) = failure {
            self.shared.fail(&error);
        }
    }

    /// Writes a batch as one frame, in the next segment if it does not fit into this one.
    async fn write(&mut self, records: &[WalRecord], committed: Option<LogPosition>) -> Result<()> {
        let size: usize = records.iter().map(WalRecord::size).sum();
        if self.end + (FRAME_OVERHEAD + size) as u64 > self.segment.header.capacity && self.end > FIRST_FRAME {
            self.roll().await?;
        }
        if size > max_record(self.segment.header.capacity) {
            // The batch exceeds a whole segment, so it gets a larger one. An empty frame orders that segment, and gives
            // this one the frame that it needs before the writer may leave it.
            let capacity = (FIRST_FRAME + (FRAME_OVERHEAD + size) as u64).next_multiple_of(ALIGN);
            self.write_frame(&[], None, capacity).await?;
            self.roll().await?;
        }
        self.write_frame(records, committed, 0).await
    }

    /// Writes and syncs one frame, records it as durable, and retires the segments that it frees. The first frame of a
    /// segment also orders the next segment, with at least `next_capacity` bytes (0 for the usual size).
    async fn write_frame(
        &mut self,
        records: &[WalRecord],
        committed: Option<LogPosition>,
        next_capacity: u64,
    ) -> Result<()> {
        let first = self.end == FIRST_FRAME;
        // Encoding changes the ledger, so each new attempt starts from this copy.
        let ledger = self.ledger.clone();
        // A failed sync may have dropped any part of the frame, and a second sync would not tell. So each attempt encodes
        // and writes all of it again. It has the same bytes each time, so the remains of two attempts can mix.
        while let Err(error) = self.try_frame(records, committed, first).await {
            self.ledger = ledger.clone();
            self.wait_for_space(&error).await?;
        }
        self.shared.set_blocked(None);
        let len = self.buffer.len() as u64;
        probe!(first && self.batch > 1, "the first frame of a later segment is on disk");
        self.shared.lock().extents.add(self.segment.header, self.end..self.end + len, records);
        self.end += len;
        self.note_durable(self.batch);
        self.batch += 1;
        if first {
            self.order_next(next_capacity);
        }
        // The purge record is on disk now, so the files can be removed.
        let unneeded = self.shared.lock().extents.release(self.ledger.release());
        for sequence in unneeded {
            expensive_check(|| {
                assert!(sequence < self.ledger.first(), "segment {sequence} is removed while recovery needs it")
            });
            probe!("a purge is on disk, and its segment is not removed yet");
            self.order(SegmentCommand::Retire(sequence));
        }
        Ok(())
    }

    /// Encodes the next frame, writes it and syncs it. After a success, the buffer has the frame.
    async fn try_frame(
        &mut self,
        records: &[WalRecord],
        committed: Option<LogPosition>,
        first: bool,
    ) -> io::Result<()> {
        self.encode(records, committed, first);
        assert!(
            self.end + self.buffer.len() as u64 <= self.segment.header.capacity,
            "a frame would grow its segment, which recovery refuses"
        );
        debug_assert!(
            self.end >= FIRST_FRAME && self.end.is_multiple_of(ALIGN),
            "a frame is where recovery does not look"
        );
        expensive_check(|| self.assert_readable(records, first));
        let buffer = std::mem::take(&mut self.buffer);
        let begun = self.clock.now();
        self.buffer = self.segment.file.write_and_sync(self.end, buffer).await?;
        self.shared.syncs.add(self.clock.now().since(begun));
        Ok(())
    }

    /// Pauses after a write that has failed for lack of space. New writes are refused until an attempt succeeds.
    ///
    /// # Errors
    /// If the write has failed for another reason, or the log is closed meanwhile.
    async fn wait_for_space(&self, error: &io::Error) -> Result<()> {
        if !is_out_of_space(error) {
            return Err(Error::Operator(format!(
                "{}: the disk failed: {error}. Nothing written since then is acknowledged, and this node takes no more \
                 writes: look at the disk, then restart the node, which finds out what was kept",
                self.segment.path.display()
            )));
        }
        self.shared.set_blocked(Some(self.segment.out_of_space(error)));
        tokio::select! {
            biased;
            () = self.shared.hopeless() => Err(closed_without_space()),
            () = self.clock.sleep_until(self.clock.now() + limits::FULL_DISK_RETRY) => Ok(()),
        }
    }

    /// Asserts that recovery would read from the encoded frame what the callers have queued.
    fn assert_readable(&self, queued: &[WalRecord], first: bool) {
        let header = frame::FrameHeader::decode(&self.buffer, self.end, self.segment.header.salt);
        let body = header.filter(|header| header.batch == self.batch).and_then(|header| header.body(&self.buffer, 0));
        let Some(read) = body.and_then(|body| frame::records(&self.buffer[body])) else {
            panic!("frame {} cannot be read back", self.batch);
        };
        let changes_entries = |record: &&WalRecord| matches!(record, WalRecord::Entry(_) | WalRecord::Truncate(_));
        assert!(
            read.iter().filter(changes_entries).eq(queued.iter().filter(changes_entries)),
            "a frame has other entries than its batch"
        );
        let has_purge = |records: &[WalRecord]| records.iter().any(|record| matches!(record, WalRecord::Purge { .. }));
        assert_eq!(has_purge(&read), first || has_purge(queued), "a frame must say which segments are needed");
        let on_disk = self.ledger.durable(self.batch);
        assert!(
            !first || on_disk.vote.is_none_or(|vote| read.contains(&WalRecord::Vote(vote))),
            "a segment begins without the vote"
        );
        assert!(self.ledger.committed.map(|at| at.index) <= on_disk.last, "the commit on disk is beyond the log");
    }

    fn note_durable(&self, batch: u64) {
        let mut state = self.shared.lock();
        debug_assert!(
            state.durable.batch == 0 || state.durable.batch + 1 == batch,
            "batch {batch} does not follow the last one"
        );
        state.durable = self.ledger.durable(batch);
        state.segment_space = self.segment.header.capacity.saturating_sub(self.end);
    }

    /// Builds the frame, and adds its records to the ledger.
    fn encode(&mut self, records: &[WalRecord], committed: Option<LogPosition>, first: bool) {
        frame::begin(&mut self.buffer);
        if first {
            for record in self.ledger.head() {
                self.put(&record);
            }
        }
        for record in records {
            match record {
                // Write the ledger's own purge record, which also names the oldest segment that is needed.
                WalRecord::Purge { .. } => {
                    self.ledger.note(record);
                    self.put(&self.ledger.purge());
                }
                _ => self.put(record),
            }
        }
        // The committed position in memory can be ahead of the written entries. On disk it must not be, because a
        // restart would look for missing entries.
        let new_commit = committed.filter(|at| Some(*at) != self.ledger.committed && self.ledger.holds(*at));
        if let Some(at) = new_commit {
            self.put(&WalRecord::Committed(at));
        }
        frame::finish(&mut self.buffer, self.segment.header.salt, self.end, self.batch);
    }

    fn put(&mut self, record: &WalRecord) {
        record.encode(&mut self.buffer);
        self.ledger.note(record);
    }

    /// Continues in the next segment. On a full disk it waits for the segment, and keeps the batch.
    async fn roll(&mut self) -> Result<()> {
        assert!(self.end > FIRST_FRAME, "a segment is left without a frame, which recovery takes for damage");
        self.segment = tokio::select! {
            biased;
            next = &mut self.next => next.map_err(|_| closed_without_space())?,
            () = self.shared.hopeless() => return Err(closed_without_space()),
        };
        self.end = FIRST_FRAME;
        self.ledger.begin(self.segment.header.sequence);
        probe!("the log moves to its next segment");
        Ok(())
    }

    fn order_next(&mut self, least_capacity: u64) {
        let (reply, next) = oneshot::channel();
        self.next = next;
        self.order(SegmentCommand::Prepare(self.segment.header.sequence + 1, least_capacity, reply));
    }

    fn order(&self, order: SegmentCommand) {
        // If the segment manager is gone, the world has stopped, and `roll` will notice that.
        let _ = self.orders.send(order);
    }
}

fn closed_without_space() -> Error {
    Error::Retry("the log was closed before there was room for this write".into())
}
