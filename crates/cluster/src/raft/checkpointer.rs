//! Writes checkpoints.
//!
//! A checkpoint contains the rows that have changed since the last one. Both states are immutable, so comparing them
//! skips the parts that they share. openraft deletes the log before a checkpoint only when the checkpoint is on disk.
//!
//! If a checkpoint fails, openraft would stop the node. But a full disk is no reason to stop. So a checkpoint is
//! repeated until it succeeds. Meanwhile the log grows until its own limit refuses writes
//! ([`crate::limits::MAX_LOG_BYTES`]).

use std::sync::{Arc, Weak};
use std::time::Duration;

use arc_swap::ArcSwap;
use openraft::async_runtime::WatchReceiver;
use tokio::sync::Mutex;

use super::Raft;
use super::retention::Trimmer;
use super::types::{SnapshotMeta, open_kept, seal_kept};
use super::view::View;
use crate::error::{Error, Result};
use crate::limits;
use crate::meter::Meter;
use crate::state::{Loader, State, StoredRow};
use crate::storage::checkpoint::{CheckpointRow, CheckpointStore, Rows};
use crate::storage::{CURE, Wal};
use crate::world::{ProblemKind, World};

/// When to write checkpoints, besides after [`limits::CHECKPOINT_LOG_BYTES`] of log, and how much of the log to keep.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Checkpoints {
    /// The time between two checkpoints, if anything was written.
    pub interval: Duration,
    /// The number of entries that a checkpoint leaves in the log, as far as the disk has room. With `i64::MAX` or more, it
    /// leaves [`limits::KEEP_LOG_BYTES`].
    pub trailing: u64,
}

impl Default for Checkpoints {
    fn default() -> Self {
        Checkpoints { interval: limits::CHECKPOINT_INTERVAL, trailing: u64::MAX }
    }
}

pub(super) struct Checkpointer {
    world: World,
    store: Arc<dyn CheckpointStore>,
    wal: Wal,
    /// The state that the store has on disk.
    stored: ArcSwap<View>,
    /// Prevents an install and a checkpoint at the same time. It guards by how much the last compacted checkpoint was
    /// larger than its rows.
    turn: Mutex<u64>,
    /// How long the changes of each checkpoint took to reach the disk.
    pub(super) times: Arc<Meter>,
}

impl Checkpointer {
    /// Loads the store's checkpoint, or starts with an empty state.
    ///
    /// # Errors
    /// [`Error::Operator`] if the checkpoint cannot be read, if its digest is wrong, or if it is newer than the log.
    pub(super) async fn open(world: &World, store: Arc<dyn CheckpointStore>, wal: Wal) -> Result<Self> {
        let (send, mut loaded) = tokio::sync::mpsc::unbounded_channel();
        let mut loading = Loading { loader: Some(State::loader()), failed: None, send };
        let meta = store.load(Box::new(move |row| loading.row(row))).await?;
        let stored = match meta {
            None => View::default(),
            Some(meta) => {
                let (meta, batch) = open_kept(&meta).map_err(|e| Error::Operator(e.to_string()))?;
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
                View { state, applied: meta.last_log_id, membership: meta.last_membership }
            }
        };
        let stored = ArcSwap::from_pointee(stored);
        Ok(Checkpointer { world: world.clone(), store, wal, stored, turn: Mutex::new(0), times: Arc::default() })
    }

    /// The state that the store has on disk. It survives a crash.
    pub(super) fn stored(&self) -> Arc<View> {
        self.stored.load_full()
    }

    /// Writes `view`, unless the store already has a newer state. Returns the state that the store has on disk then.
    pub(super) async fn checkpoint(&self, view: &View) -> Arc<View> {
        let mut overhead = self.turn.lock().await;
        self.rewrite_if_obsolete(view).await;
        let stored = self.stored();
        // A snapshot may have been installed since this view was taken. Never replace a newer state with an older one.
        if stored.applied < view.applied {
            let rows = Changes { older: stored.state.clone(), newer: view.state.clone() };
            let began = self.world.clock.now();
            self.persist(view, |meta| self.store.write(meta, Box::new(rows.clone()))).await;
            self.times.add(self.world.clock.now().since(began));
            drop((rows, stored));
            self.replace(view).await;
            self.compact(view, &mut overhead).await;
        }
        self.stored()
    }

    /// Writes `view` whole if its changes would mostly remove rows. It tries once, because the changes can need less room.
    async fn rewrite_if_obsolete(&self, view: &View) {
        if self.stored().applied >= view.applied || !is_obsolete(&self.stored().state, &view.state) {
            return;
        }
        let meta = SnapshotMeta { last_log_id: view.applied, last_membership: view.membership.clone() };
        let Ok(meta) = seal_kept(&meta, self.wal.durable().batch) else { return };
        match self.store.install(meta, Box::new(Everything(view.state.clone()))).await {
            Ok(()) => self.replace(view).await,
            // The store has the old rows or the new ones. The changes turn both into the new ones.
            Err(error) => tracing::warn!(%error, "cannot rewrite the checkpoint; writing its changes instead"),
        }
    }

    /// Writes the checkpoint anew if most of its room is taken by replaced rows. That at most doubles what is written.
    async fn compact(&self, view: &View, overhead: &mut u64) {
        let rows = view.state.total_bytes();
        if self.store.disk_bytes().await.is_none_or(|bytes| bytes <= 2 * (rows + *overhead) + limits::CHECKPOINT_SLACK)
        {
            return;
        }
        let meta = SnapshotMeta { last_log_id: view.applied, last_membership: view.membership.clone() };
        let Ok(meta) = seal_kept(&meta, self.wal.durable().batch) else { return };
        // After an error, the store has the same rows, as the old checkpoint or as the new one.
        match self.store.install(meta, Box::new(Everything(view.state.clone()))).await {
            Ok(()) => *overhead = self.store.disk_bytes().await.unwrap_or_default().saturating_sub(rows),
            Err(error) => {
                // The next attempt comes when it has doubled.
                *overhead = self.store.disk_bytes().await.unwrap_or_default();
                tracing::warn!(%error, "cannot compact the checkpoint");
            }
        }
    }

    /// Replaces the state in the store with `view`. It is on disk when this returns.
    pub(super) async fn install(&self, view: &View) {
        let _turn = self.turn.lock().await;
        let rows = Everything(view.state.clone());
        self.persist(view, |meta| self.store.install(meta, Box::new(rows.clone()))).await;
        drop(rows);
        self.replace(view).await;
    }

    async fn replace(&self, view: &View) {
        let older = self.stored.swap(Arc::new(view.clone()));
        debug_assert!(older.applied <= view.applied, "a checkpoint is replaced by an older one");
        // Freeing the rows that only the old state holds can take long. This fails only while the process ends.
        let _ = self.world.blocking(move || drop(older)).await;
    }

    /// Repeats an attempt until it succeeds.
    async fn persist<F>(&self, view: &View, attempt: impl Fn(Vec<u8>) -> F)
    where
        F: Future<Output = Result<()>>,
    {
        let meta = SnapshotMeta { last_log_id: view.applied, last_membership: view.membership.clone() };
        loop {
            // Encoding fails only if the membership has megabytes, which is impossible. Then it is repeated as well.
            let result = match seal_kept(&meta, self.wal.durable().batch) {
                Ok(meta) => attempt(meta).await,
                Err(e) => Err(Error::Bug(e.to_string())),
            };
            let result = result.map_err(|error| format!("checkpoint failed: {error}"));
            self.world.problems().observe(ProblemKind::WriteFailed, "checkpoint", &result);
            if result.is_ok() {
                return;
            }
            self.world.sleep(limits::CHECKPOINT_RETRY).await;
        }
    }
}

/// Whether a state is large, and a restore or deletions have removed most of its rows since.
fn is_obsolete(stored: &State, newer: &State) -> bool {
    let remaining = if stored.epoch() == newer.epoch() { newer.total_bytes() } else { 0 };
    stored.total_bytes() > 2 * remaining + limits::CHECKPOINT_SLACK
}

impl Raft {
    /// Waits while checkpoints are far behind the log. A bulk writer calls this before each entry, so that it does not fill
    /// the log until all writes are refused.
    pub(crate) async fn throttle_bulk_write(&self) {
        let super::Inner { world, wal, links, .. } = &*self.inner;
        let deadline = world.clock.now() + limits::BULK_WRITE_DELAY;
        while wal.bytes() > links.retention.limits.max / 2 && world.clock.now() < deadline {
            world.sleep(limits::CHECKPOINT_POLL).await;
        }
    }
}

/// Writes checkpoints when the log grows, and deletes the log before them. Runs until the node stops.
///
/// The sizes come from the log and the newest checkpoint, not from a counter. A counter would start again with each
/// restart. A server that restarts often would then never write a checkpoint.
pub(super) async fn run(server: Raft, checkpointer: Weak<Checkpointer>, due: Checkpoints) {
    let super::Inner { world, raft, wal, links, .. } = &*server.inner;
    let bounds = links.retention.limits;
    let mut asked = world.clock.now();
    let mut epoch = server.view().state.epoch();
    let mut restored_by = None;
    let mut trimmer = Trimmer::new(&server, due.trailing);
    loop {
        world.sleep(limits::CHECKPOINT_POLL).await;
        let (snapshot, applied) = {
            let metrics = raft.data_metrics();
            let metrics = metrics.borrow_watched();
            (metrics.snapshot, metrics.last_applied)
        };
        let large = wal.index_keeping(bounds.checkpoint) > snapshot.map(|log_id| log_id.index);
        let old = world.clock.now().since(asked) >= due.interval;
        // The content from before a restore stays in memory until the next checkpoint.
        if server.view().state.epoch() != epoch {
            epoch = server.view().state.epoch();
            restored_by = server.view().applied;
        }
        // So do deleted rows.
        let has_shrunk = checkpointer.upgrade().is_some_and(|it| is_obsolete(&it.stored().state, &server.view().state));
        if applied > snapshot && (large || old || has_shrunk || restored_by > snapshot) {
            asked = world.clock.now();
            // openraft ignores this while it writes a checkpoint.
            if raft.trigger().snapshot().await.is_err() {
                return;
            }
        }
        if let Some(checkpoint) = snapshot
            && !trimmer.trim(checkpoint).await
        {
            return;
        }
    }
}

/// Collects the rows of a checkpoint into a state. The store drops this value after the last row, and then the state is
/// complete.
struct Loading {
    loader: Option<Loader>,
    failed: Option<Error>,
    send: tokio::sync::mpsc::UnboundedSender<Result<State>>,
}

impl Loading {
    fn row(&mut self, row: CheckpointRow) {
        if let (None, Some(loader)) = (&self.failed, &mut self.loader) {
            let row = StoredRow { table: row.table, key: row.key, row: row.row };
            self.failed = loader.row(row).err();
        }
    }
}

impl Drop for Loading {
    fn drop(&mut self) {
        let state = match (self.failed.take(), self.loader.take()) {
            (Some(error), _) => Err(error),
            (None, Some(loader)) => loader.finish().map_err(|damage| Error::Operator(format!("{damage}. {CURE}"))),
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
struct Changes {
    older: State,
    newer: State,
}

impl Rows for Changes {
    fn each(&self, visit: &mut dyn FnMut(CheckpointRow)) {
        self.newer.changes_since(&self.older, &mut |row| visit(checkpoint_row(row)));
    }
}

#[derive(Clone)]
struct Everything(State);

impl Rows for Everything {
    fn each(&self, visit: &mut dyn FnMut(CheckpointRow)) {
        self.0.rows(&mut |row| visit(checkpoint_row(row)));
    }
}
