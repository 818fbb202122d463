//! The checkpoint store of a machine: it loses power, refuses writes, and fails after it has kept them.
//!
//! The product keeps its checkpoint in a database that opens files itself and cannot run here, so this stands in for it: it
//! gives the guarantees of `CheckpointStore` and not a bit more. It also notices what no client would for a long time: a
//! checkpoint that is older than the one it replaces, behind which the log may be gone.
//!
//! The product's `tests/checkpoint.rs` includes this file, and tests it against the same contract as the real stores. So
//! this file must use no other module of the simulator.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use quorate::error::{Error, Result};
use quorate_cluster::raft::checkpoint_index;
use quorate_storage::storage::CheckpointStore;
use quorate_storage::storage::checkpoint::{CheckpointRow, CheckpointRowSource};
use quorate_testkit::hold;
use quorate_testkit::rng::Rng;
use quorate_testkit::time::Time;

/// What a machine keeps of its checkpoint. It outlives the stores that are opened on it.
pub struct CheckpointStorage {
    persisted: Mutex<Persisted>,
    on_step: fn(CheckpointStep),
}

/// A step of a store after which a power loss is most likely to show a bug.
pub enum CheckpointStep {
    /// An install has begun.
    Installing,
    /// The sync has ended, and the caller does not know its result yet.
    Synced,
}

struct Persisted {
    rng: Rng,
    synced: Option<Checkpoint>,
    /// The number of the process that runs now. A store that an earlier process opened fails every call.
    process: u64,
    /// Of a thousand writes, so many fail; of these, half were kept.
    errors_per_mille: u64,
    /// Checkpoints that were written.
    written: u64,
    /// An older checkpoint replaced a newer one: the indexes of both.
    fell: Option<(u64, u64)>,
}

/// A checkpoint as a machine keeps it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Checkpoint {
    /// The encoded metadata, such as the log index of the state in the rows.
    pub meta: Vec<u8>,
    /// By table and key.
    pub rows: BTreeMap<(u8, Vec<u8>), Vec<u8>>,
}

impl Checkpoint {
    /// Writes or removes a row.
    pub fn apply(&mut self, CheckpointRow { table, key, row }: CheckpointRow) {
        match row {
            Some(row) => drop(self.rows.insert((table, key), row)),
            None => drop(self.rows.remove(&(table, key))),
        }
    }
}

impl CheckpointStorage {
    /// No checkpoint yet. Its stores report their steps to `on_step`.
    pub fn new(rng: Rng, on_step: fn(CheckpointStep)) -> Self {
        let persisted = Persisted { rng, synced: None, process: 0, errors_per_mille: 0, written: 0, fell: None };
        CheckpointStorage { persisted: Mutex::new(persisted), on_step }
    }

    /// Opens the store for the process that runs now.
    pub fn open(self: &Arc<Self>, time: Arc<dyn Time>) -> SimCheckpoint {
        let process = self.persisted().process;
        SimCheckpoint { platter: self.clone(), process, time, write_lock: tokio::sync::Mutex::default() }
    }

    /// The process has ended, with power or without: what was under way is not kept.
    pub fn end_process(&self) {
        self.persisted().process += 1;
    }

    /// The machine is lost, and with it its checkpoint.
    pub fn wipe(&self) {
        let mut persisted = self.persisted();
        persisted.synced = None;
        persisted.process += 1;
    }

    /// What is kept now.
    pub fn image(&self) -> Option<Checkpoint> {
        self.persisted().synced.clone()
    }

    /// Replaces the checkpoint with an earlier `image`. No process may be running.
    pub fn put_back(&self, image: Option<Checkpoint>) {
        self.persisted().synced = image;
    }

    /// Sets how many of a thousand writes fail.
    pub fn set_errors(&self, per_mille: u64) {
        self.persisted().errors_per_mille = per_mille;
    }

    /// Checkpoints that were written.
    pub fn written(&self) -> u64 {
        self.persisted().written
    }

    /// The indexes of the first checkpoint that an older one replaced, and of that older one. This violates R2.
    pub fn fell(&self) -> Option<(u64, u64)> {
        self.persisted().fell
    }

    fn persisted(&self) -> MutexGuard<'_, Persisted> {
        hold(&self.persisted)
    }
}

/// See the module.
pub struct SimCheckpoint {
    platter: Arc<CheckpointStorage>,
    process: u64,
    time: Arc<dyn Time>,
    write_lock: tokio::sync::Mutex<()>,
}

impl SimCheckpoint {
    /// Locks what the machine keeps. Fails if the process that opened this store has ended.
    fn powered(&self) -> Result<MutexGuard<'_, Persisted>> {
        let persisted = self.platter.persisted();
        if persisted.process == self.process {
            Ok(persisted)
        } else {
            Err(Error::Operator("this process has ended".into()))
        }
    }

    /// Takes a random time below `max_millis`, as a disk would. Fails if the process ends meanwhile.
    async fn rest(&self, max_millis: u64) -> Result<()> {
        let millis = self.powered()?.rng.below(max_millis);
        self.time.sleep(Duration::from_millis(millis)).await;
        self.powered().map(drop)
    }

    /// Applies `rows` to `next`, and makes the result the machine's checkpoint in one atomic step.
    async fn replace(&self, mut next: Checkpoint, meta: Vec<u8>, rows: &dyn CheckpointRowSource) -> Result<()> {
        rows.each(&mut |row| next.apply(row));
        next.meta = meta;
        // Nothing of `next` is kept until the last step: that is the unsynced part.
        let slow = self.powered()?.rng.chance(200);
        self.rest(if slow { 1_500 } else { 40 }).await?;
        let failed = self.sync(next)?;
        (self.platter.on_step)(CheckpointStep::Synced);
        // The process may end after the sync and before the caller hears of it.
        self.rest(5).await?;
        if failed { Err(Error::Operator("the disk failed".into())) } else { Ok(()) }
    }

    /// Stores `next`, and returns whether the caller is to see a failure. Half of the failed writes are stored too.
    fn sync(&self, next: Checkpoint) -> Result<bool> {
        let persisted = &mut *self.powered()?;
        let failed = persisted.errors_per_mille > 0 && persisted.rng.chance(persisted.errors_per_mille);
        if !failed || persisted.rng.chance(500) {
            let index = |checkpoint: &Checkpoint| checkpoint_index(&checkpoint.meta).unwrap_or_default();
            // Remember the first time that the index goes back.
            let before = persisted.synced.as_ref().map_or(0, index);
            persisted.fell = persisted.fell.or((index(&next) < before).then_some((before, index(&next))));
            persisted.synced = Some(next);
            persisted.written += 1;
        }
        Ok(failed)
    }
}

#[async_trait]
impl CheckpointStore for SimCheckpoint {
    async fn load(&self, mut sink: Box<dyn FnMut(CheckpointRow) + Send>) -> Result<Option<Vec<u8>>> {
        let _guard = self.write_lock.lock().await;
        self.rest(10).await?;
        let Some(Checkpoint { meta, rows }) = self.powered()?.synced.clone() else { return Ok(None) };
        for ((table, key), row) in rows {
            sink(CheckpointRow { table, key, row: Some(row) });
        }
        Ok(Some(meta))
    }

    async fn write(&self, meta: Vec<u8>, changes: Box<dyn CheckpointRowSource>) -> Result<()> {
        let _guard = self.write_lock.lock().await;
        let current = self.powered()?.synced.clone().unwrap_or_default();
        self.replace(current, meta, changes.as_ref()).await
    }

    async fn install(&self, meta: Vec<u8>, rows: Box<dyn CheckpointRowSource>) -> Result<()> {
        let _guard = self.write_lock.lock().await;
        (self.platter.on_step)(CheckpointStep::Installing);
        self.replace(Checkpoint::default(), meta, rows.as_ref()).await
    }

    /// Half of the calls return `None`, because a failing disk cannot always read the metadata back.
    async fn meta(&self) -> Option<Vec<u8>> {
        let _guard = self.write_lock.lock().await;
        let mut persisted = self.powered().ok()?;
        let is_readable = persisted.rng.chance(500);
        persisted.synced.as_ref().filter(|_| is_readable).map(|checkpoint| checkpoint.meta.clone())
    }
}
