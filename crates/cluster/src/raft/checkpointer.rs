//! Writes checkpoints.
//!
//! A checkpoint contains the rows that have changed since the last one. Both states are immutable, so comparing them
//! skips the parts that they share. openraft deletes the log before a checkpoint only when the checkpoint is on disk.
//!
//! If a checkpoint fails, openraft would stop the node. But a full disk is no reason to stop. So a checkpoint is
//! repeated until it succeeds. Meanwhile the log grows until its own limit refuses writes (`backpressure.rs`).
//!
//! When obsolete rows take up most of the checkpoint, it is rewritten from scratch. That happens at once after a
//! restore, or after most rows are deleted. The rewrite also frees memory, because the old rows are held until the next
//! checkpoint.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::Duration;

use arc_swap::ArcSwap;
use openraft::async_runtime::WatchReceiver;
use quorate_base::probe;
use tokio::sync::Mutex;

use super::compaction::CheckpointCompactor;
use super::retention::LogTrimmer;
use super::types::{SnapshotMeta, decode_kept, encode_kept};
use super::view::StateView;
use super::{Raft, RaftInner};
use crate::error::{Error, Result};
use crate::limits;
use crate::meter::LatencyMeter;
use crate::state::{State, StateLoader, StoredRow};
use crate::storage::checkpoint::{CheckpointRow, CheckpointRowSource, CheckpointStore};
use crate::storage::{CURE, Wal};
use crate::world::{ProblemKind, World};

/// Pause after a failed checkpoint.
const CHECKPOINT_RETRY: Duration = Duration::from_secs(1);

/// When to write checkpoints, besides after [`limits::CHECKPOINT_LOG_BYTES`] of log, and how much of the log to keep.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Checkpoints {
    /// The time between two checkpoints, if anything was written.
    pub interval: Duration,
    /// The number of entries that a checkpoint leaves in the log, as far as the disk has space. With `i64::MAX` or
    /// more, it leaves [`limits::TRAILING_LOG_BYTES`].
    pub trailing: u64,
}

impl Default for Checkpoints {
    fn default() -> Self {
        Checkpoints { interval: limits::CHECKPOINT_INTERVAL, trailing: u64::MAX }
    }
}

pub(super) struct Checkpointer {
    world: World,
    pub(super) store: Arc<dyn CheckpointStore>,
    wal: Wal,
    /// The state that the store has on disk.
    stored: ArcSwap<StateView>,
    /// Allows only one install, checkpoint or compaction at a time.
    write_lock: Mutex<()>,
    /// Whether the last attempt to write has failed.
    is_failing: AtomicBool,
    /// How long the changes of each checkpoint took to reach the disk.
    pub(super) times: Arc<LatencyMeter>,
}

impl Checkpointer {
    /// Loads the store's checkpoint, or starts with an empty state.
    ///
    /// # Errors
    /// [`Error::Operator`] if the checkpoint cannot be read, if its digest is wrong, or if it is newer than the log.
    pub(super) async fn open(world: &World, store: Arc<dyn CheckpointStore>, wal: Wal) -> Result<Self> {
        let (send, mut loaded) = tokio::sync::mpsc::unbounded_channel();
        let mut loading = CheckpointLoader { loader: Some(State::loader()), failed: None, send };
        let meta = store.load(Box::new(move |row| loading.row(row))).await?;
        let stored = match meta {
            None => StateView::default(),
            Some(meta) => {
                let (meta, batch) = decode_kept(&meta).map_err(|e| Error::Operator(e.to_string()))?;
                let newest = wal.durable().batch;
                if newest < batch {
                    return Err(Error::Operator(format!(
                        "the log is older than the checkpoint: the log ends with batch {newest}, and had batch {batch} \
                         when the checkpoint was made. If the log was restored from a copy, restore the whole data \
                         directory. {CURE}"
                    )));
                }
                let state =
                    loaded.recv().await.ok_or_else(|| Error::Bug("the checkpoint's rows were lost".into()))??;
                probe!(
                    wal.last().map(|last| last.index) < meta.last_log_id.map(|last| last.index),
                    "a start finds a checkpoint beyond the end of the log"
                );
                StateView { state, applied: meta.last_log_id, membership: meta.last_membership }
            }
        };
        let stored = ArcSwap::from_pointee(stored);
        let (write_lock, is_failing, times) = Default::default();
        Ok(Checkpointer { world: world.clone(), store, wal, stored, write_lock, is_failing, times })
    }

    /// Takes a state for the one before the first entry. The store gets only the later changes, so the server must never
    /// start from it again.
    pub(super) fn begin_with(&self, state: State) {
        assert!(self.stored().applied.is_none(), "a state replaces that of a checkpoint");
        self.stored.store(Arc::new(StateView { state, ..StateView::default() }));
    }

    /// The state that the store has on disk. It survives a crash.
    pub(super) fn stored(&self) -> Arc<StateView> {
        self.stored.load_full()
    }

    /// Writes `view`, unless the store already has a newer state. Returns the state that the store has on disk then,
    /// which can be the old one after a failure.
    pub(super) async fn checkpoint(&self, view: &StateView) -> Arc<StateView> {
        let _guard = self.write_lock.lock().await;
        self.rewrite_if_obsolete(view).await;
        let stored = self.stored();
        // A snapshot may have been installed since this view was taken. Never replace a newer state with an older one.
        if stored.applied < view.applied {
            let rows = ChangedStateRows { older: stored.state.clone(), newer: view.state.clone() };
            let began = self.world.clock.now();
            while !self.attempt(view, |meta| self.store.write(meta, Box::new(rows.clone()))).await {
                // Give way to a later checkpoint, which may fit because clients delete data. That is safe only if the
                // store still has exactly `stored`, because the later changes are computed against it.
                if self.is_on_disk(&stored).await {
                    probe!("a failed checkpoint gives way to a newer one");
                    return stored;
                }
            }
            self.times.add(self.world.clock.now().since(began));
            drop((rows, stored));
            self.replace(view).await;
        }
        debug_assert!(self.stored().applied >= view.applied, "a checkpoint ends without its state");
        self.stored()
    }

    /// Replaces the stored state in memory by `view` if both are at the same entry, and returns whether they are. This
    /// frees the old allocations after a relocation, without a write.
    pub(super) async fn adopt(&self, view: Arc<StateView>) -> bool {
        let _guard = self.write_lock.lock().await;
        if self.stored().applied != view.applied {
            return false;
        }
        debug_assert_eq!(self.stored().state.digest(), view.state.digest(), "two states of one entry differ");
        let older = self.stored.swap(view);
        let _ = self.world.blocking(move || drop(older)).await;
        true
    }

    /// Writes `view` whole if its changes would mostly remove rows. It tries once, because the changes can need less
    /// space.
    async fn rewrite_if_obsolete(&self, view: &StateView) {
        if self.stored().applied >= view.applied || !is_obsolete(&self.stored().state, &view.state) {
            return;
        }
        let Ok(meta) = self.meta(view) else { return };
        match self.store.install(meta, Box::new(AllStateRows(view.state.clone()))).await {
            Ok(()) => self.replace(view).await,
            // The store has the old rows or the new ones. The changes turn both into the new ones.
            Err(error) => tracing::warn!(%error, "cannot rewrite the checkpoint; writing its changes instead"),
        }
    }

    /// Writes the stored state anew, beside the old checkpoint. After an error, the store has the same rows either way.
    pub(super) async fn rewrite(&self) -> Result<()> {
        debug_assert!(self.write_lock.try_lock().is_err(), "a rewrite can overlap a checkpoint");
        let view = self.stored();
        self.store.install(self.meta(&view)?, Box::new(AllStateRows(view.state.clone()))).await
    }

    /// Whether the store is known to have exactly this view.
    async fn is_on_disk(&self, view: &StateView) -> bool {
        let meta = self.store.meta().await.and_then(|meta| decode_kept(&meta).ok());
        meta.is_some_and(|(meta, _)| meta.last_log_id == view.applied)
    }

    /// Replaces the state in the store with `view`. It is on disk when this returns.
    pub(super) async fn install(&self, view: &StateView) {
        let _guard = self.write_lock.lock().await;
        let rows = AllStateRows(view.state.clone());
        // The snapshot is written beside the old checkpoint. Compact first unless one and a half times its size is
        // free.
        if self.store.space().await.is_some_and(|(free, _)| free < view.state.total_bytes() * 3 / 2) {
            // An error is ignored: the snapshot may fit anyway, and `attempt` reports it if not.
            let _ = self.store.compact().await;
        }
        while !self.attempt(view, |meta| self.store.install(meta, Box::new(rows.clone()))).await {}
        drop(rows);
        self.replace(view).await;
    }

    /// Records that `view` is on disk now, and frees the state that was stored before.
    async fn replace(&self, view: &StateView) {
        probe!(self.is_failing.load(Relaxed), "a checkpoint succeeds after failures");
        self.is_failing.store(false, Relaxed);
        self.world.problems().resolve(ProblemKind::WriteFailed, "checkpoint");
        let older = self.stored.swap(Arc::new(view.clone()));
        debug_assert!(older.applied <= view.applied, "a checkpoint is replaced by an older one");
        // Freeing the rows that only the old state holds can take long. This fails only while the process ends.
        let _ = self.world.blocking(move || drop(older)).await;
    }

    /// Encodes the meta bytes of a checkpoint of `view`. That fails only for a membership of megabytes, which is
    /// impossible.
    fn meta(&self, view: &StateView) -> Result<Vec<u8>> {
        let meta = SnapshotMeta { last_log_id: view.applied, last_membership: view.membership.clone() };
        encode_kept(&meta, self.wal.durable().batch).map_err(|e| Error::Bug(e.to_string()))
    }

    /// Tries to write once. After a failure it reports the problem, pauses, and returns `false`.
    async fn attempt<F>(&self, view: &StateView, write: impl FnOnce(Vec<u8>) -> F) -> bool
    where
        F: Future<Output = Result<()>>,
    {
        debug_assert!(self.write_lock.try_lock().is_err(), "two checkpoints can be written at once");
        assert!(self.stored().applied <= view.applied, "an older checkpoint would overwrite a newer one");
        let result = match self.meta(view) {
            Ok(meta) => write(meta).await,
            Err(error) => Err(error),
        };
        let Err(error) = result else { return true };
        probe!("a checkpoint fails");
        self.is_failing.store(true, Relaxed);
        self.world.problems().report(ProblemKind::WriteFailed, "checkpoint", format!("checkpoint failed: {error}"));
        self.world.sleep(CHECKPOINT_RETRY).await;
        false
    }
}

/// Whether a state is large, and a restore or deletions have removed most of its rows since.
fn is_obsolete(stored: &State, newer: &State) -> bool {
    // A restore begins a new epoch, which keeps none of the stored rows.
    let remaining = if stored.epoch() == newer.epoch() { newer.total_bytes() } else { 0 };
    stored.total_bytes() > 2 * remaining + limits::CHECKPOINT_SLACK
}

/// Writes checkpoints when the log grows, and deletes the log before them. Runs until the node stops.
///
/// The sizes come from the log and the newest checkpoint, not from a counter. A counter would start again with each
/// restart. A server that restarts often would then never write a checkpoint.
pub(super) async fn run(server: Raft, checkpointer: Weak<Checkpointer>, settings: Checkpoints) {
    let inner = &*server.inner;
    let RaftInner { world, raft, backpressure, .. } = inner;
    let mut requested_at = world.clock.now();
    let mut epoch = server.view().state.epoch();
    let mut trimmer = LogTrimmer::new(&server, settings.trailing);
    let mut compactor = CheckpointCompactor::default();
    // The newest checkpoint, and since when the log has been long with it.
    let mut last_checkpoint = None;
    let mut log_long_since = requested_at;
    loop {
        backpressure.pause(world).await;
        let Some(checkpointer) = checkpointer.upgrade() else { return };

        // Trim the log before the newest checkpoint, which openraft calls its snapshot.
        let newest_checkpoint = raft.data_metrics().borrow_watched().snapshot;
        debug_assert!(
            newest_checkpoint <= checkpointer.stored().applied,
            "the log is trimmed for a checkpoint that is not on disk"
        );
        if let Some(checkpoint) = newest_checkpoint
            && !trimmer.trim(checkpoint).await
        {
            return;
        }

        // Tell backpressure whether checkpoints are stuck: they fail, or the log stays long without a new one.
        let now = world.clock.now();
        if last_checkpoint != newest_checkpoint || !inner.has_long_log() {
            last_checkpoint = newest_checkpoint;
            log_long_since = now;
        }
        let is_failing = checkpointer.is_failing.load(Relaxed);
        inner.check_log(is_failing || now.since(log_long_since) >= limits::CHECKPOINT_STALL);

        // Compact the store if it needs that. While a checkpoint is being written, the round ends here.
        let Ok(guard) = checkpointer.write_lock.try_lock() else { continue };
        tokio::select! {
            biased;
            () = compactor.run(inner, &checkpointer, is_failing) => {}
            () = report_long_compaction(inner) => {}
        }
        drop(guard);

        // The content from before a restore stays in memory until the next checkpoint.
        if server.view().state.epoch() != epoch {
            probe!("a restore causes a checkpoint");
            epoch = server.view().state.epoch();
            server.request_checkpoint();
        }

        // Begin a checkpoint if one is due. Deleted rows are a reason too, because they also stay in memory until then.
        let (stored, view) = (checkpointer.stored(), server.view());
        let has_shrunk = is_obsolete(&stored.state, &view.state);
        let waited = world.clock.now().since(requested_at);
        let is_needed = inner.needs_checkpoint(stored.applied_index(), waited);
        let is_due = is_needed || waited >= settings.interval || has_shrunk || is_failing;
        if view.applied > stored.applied && is_due {
            requested_at = world.clock.now();
            // openraft ignores this while it writes a checkpoint.
            if raft.trigger().snapshot().await.is_err() {
                return;
            }
        }
    }
}

/// Tells backpressure that checkpoints are stuck, once a compaction has held them up for too long. Never returns.
async fn report_long_compaction(inner: &RaftInner) {
    inner.world.sleep(limits::CHECKPOINT_STALL).await;
    loop {
        inner.check_log(true);
        inner.world.sleep(limits::DISK_POLL).await;
    }
}

/// Collects the rows of a checkpoint into a state. The store drops this value after the last row, and then the state is
/// complete.
struct CheckpointLoader {
    loader: Option<StateLoader>,
    failed: Option<Error>,
    send: tokio::sync::mpsc::UnboundedSender<Result<State>>,
}

impl CheckpointLoader {
    fn row(&mut self, row: CheckpointRow) {
        if let (None, Some(loader)) = (&self.failed, &mut self.loader) {
            let row = StoredRow { table: row.table, key: row.key, row: row.row };
            self.failed = loader.row(row).err();
        }
    }
}

impl Drop for CheckpointLoader {
    fn drop(&mut self) {
        let state = match (self.failed.take(), self.loader.take()) {
            (Some(error), _) => Err(error),
            (None, Some(loader)) => loader
                .check_version()
                .and_then(|()| loader.finish().map_err(|damage| Error::Operator(format!("{damage}. {CURE}")))),
            (None, None) => return,
        };
        // Nobody listens if the store has failed.
        let _ = self.send.send(state);
    }
}

fn checkpoint_row(row: StoredRow) -> CheckpointRow {
    CheckpointRow { table: row.table, key: row.key, row: row.row }
}

#[derive(Clone)]
struct ChangedStateRows {
    older: State,
    newer: State,
}

impl CheckpointRowSource for ChangedStateRows {
    fn each(&self, visit: &mut dyn FnMut(CheckpointRow)) {
        self.newer.changes_since(&self.older, &mut |row| visit(checkpoint_row(row)));
    }
}

#[derive(Clone)]
struct AllStateRows(State);

impl CheckpointRowSource for AllStateRows {
    fn each(&self, visit: &mut dyn FnMut(CheckpointRow)) {
        self.0.rows(&mut |row| visit(checkpoint_row(row)));
    }
}
