//! A checkpoint store in fjall, an LSM tree. Changed rows are written as one sorted file and merged later.
//!
//! **Layout.** Each generation of the checkpoint is a database of its own, in a directory with the generation's number.
//! It has one keyspace: first the row with the meta bytes, then the rows of the state. `install` builds the next
//! generation as `<n>.new`, renames it to `<n>`, and removes the old one. The highest number is the current generation.
//!
//! **Ingestion.** This module does not use fjall's journal and memtables. Rows arrive in order, so fjall can *ingest*
//! them: it writes them into a sorted file, syncs the file, and makes it visible in one atomic step. The meta bytes are
//! in the same keyspace, so this step covers them, too. Compared with a batch through the journal, ingestion
//!
//! - holds one block in memory, not the whole batch,
//! - writes a row once, not twice, and leaves no journals of 64 MiB,
//! - leaves no torn journal, which fjall would take for damage,
//! - never trusts bytes whose sync failed, because a retry writes a new file.
//!
//! **Merges.** Each ingestion adds a *run* to level 0, and fjall's format has room for 255. fjall's worker would merge
//! them, but no ingestion waits for it or learns of its errors. So fjall gets no worker, and `write` merges first when
//! there are many runs. If the merge fails, the checkpoint is still written, up to a limit far below that of the format.
//! A merge holds a block of each run in memory, and a block is at least one row. So large rows make it come sooner.
//!
//! **Compaction in place.** A merge or an install can need as much space as all rows. `compact` copies the live rows in
//! the order of their keys instead, in small *pieces*, each an ingestion. After each piece it removes the old tables
//! that the pieces cover. A table with tombstones stays to the end, because they may hide rows in a table that is not
//! covered yet. So every step leaves an ordinary database with the same rows, and a crash needs no repair.
//!
//! **Why not one keyspace for each generation?** When fjall 3.1 opens a database, it ignores the sequence numbers in
//! its list of keyspaces. A new keyspace can get the id of a removed one, and a number below that of the removal. Then
//! it is gone at the next start. The contract test found this.
//!
//! This module never uses a database after an error. It closes the database and opens it again. That removes
//! what the failed call has left behind, which may have filled the disk. `verify.rs` looks at the files before fjall does.
//!
//! fjall opens files itself. So this file and `verify.rs` are the only ones outside `world::real` that use the
//! operating system directly. They do so on [`World::blocking`] threads.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::io;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use fjall::config::{BlockSizePolicy, FilterPolicy};
use fjall::{AbstractTree, Database, Keyspace, KeyspaceCreateOptions, SeqNo, Slice};
use serde::{Deserialize, Serialize};

use super::verify::{self, VerificationDepth};
use super::{CheckpointRow, CheckpointRowSource, CheckpointStore};
use crate::codec::{self, CodecError, stored};
use crate::error::{Error, Result};
use crate::limits;
use crate::limits::MIB;
use crate::storage::{CURE, is_out_of_space};
use crate::sync::MutexExt;
use crate::world::World;
use crate::world::real::sync_dir;

/// Cache of the checkpoint's database, in bytes. A checkpoint is read once, from start to end, so more would not help.
const CHECKPOINT_CACHE_BYTES: u64 = MIB as u64;
/// Files that the checkpoint's database keeps open. It opens further ones for each read.
const CHECKPOINT_OPEN_FILES: usize = 64;
/// Each checkpoint adds a run of sorted files, and this many runs are merged. A merge delays its checkpoint, so it is
/// rare: a server under full load has written as much as the default quota by then.
const CHECKPOINT_MERGE_RUNS: usize = 64;
/// A failed merge is retried after this many checkpoints, because each attempt can fill the disk for a moment.
const CHECKPOINT_MERGE_RETRY_RUNS: usize = 8;
/// With this many sorted runs, a checkpoint fails unless they can be merged. The storage engine, fjall, allows 255
/// runs, and a merge opens a file of each run.
const CHECKPOINT_MAX_RUNS: usize = 128;

/// The only keyspace of a generation.
const ROWS: &str = "rows";
/// The ending of an incomplete generation's name.
const NEW: &str = ".new";
/// The key of the meta row. It must come before all rows, because ingestion needs ascending keys.
const META: &[u8] = &[0];
/// The first byte of a row's key. The table and the key follow.
const ROW: u8 = 1;

/// The meta bytes of the caller.
#[derive(Serialize, Deserialize)]
struct StoredCheckpointMeta {
    bytes: Vec<u8>,
}

stored!(StoredCheckpointMeta, "checkpoint meta row", version 1);

/// A checkpoint in its own directory. Only one process at a time can use it. Dropping it closes the database.
pub struct FjallCheckpoint {
    world: World,
    dir: Arc<PathBuf>,
    /// Empty after a failure, and while a call uses the database.
    slot: Arc<Mutex<Option<CheckpointGenerations>>>,
    failures: AtomicU64,
}

impl FjallCheckpoint {
    /// Opens the checkpoint in `dir`, or creates it. Removes what an interrupted install has left behind.
    ///
    /// # Errors
    /// [`Error::Operator`] if the directory cannot be written, is locked by another process, or is damaged. A damaged
    /// checkpoint stays as it is.
    pub async fn open(world: &World, dir: &Path) -> Result<Self> {
        let path = dir.to_path_buf();
        let open = world.blocking(move || CheckpointGenerations::open(&path, VerificationDepth::Blocks)).await;
        let open = open.unwrap_or(Err(CheckpointFailure::Lost)).map_err(|failure| failure.explain("open", dir))?;
        let (dir, slot) = (Arc::new(dir.to_path_buf()), Arc::new(Mutex::new(Some(open))));
        Ok(Self { world: world.clone(), dir, slot, failures: AtomicU64::new(0) })
    }

    /// Runs `work` with the open database on a blocking thread.
    async fn with_open<T: Send + 'static>(
        &self,
        doing: &'static str,
        work: impl FnOnce(&mut CheckpointGenerations) -> Result<T, CheckpointFailure> + Send + 'static,
    ) -> Result<T> {
        let (slot, dir) = (self.slot.clone(), self.dir.clone());
        let done = self.world.blocking(move || {
            // After a panic the slot is empty.
            let mut slot = slot.locked();
            let mut open = match slot.take() {
                Some(open) => open,
                None => CheckpointGenerations::open(&dir, VerificationDepth::Manifests)?,
            };
            let output = work(&mut open);
            *slot = if output.is_ok() {
                Some(open)
            } else {
                drop(open);
                // If this fails too, the next call tries again and reports it.
                CheckpointGenerations::open(&dir, VerificationDepth::Manifests).ok()
            };
            output
        });
        done.await.unwrap_or(Err(CheckpointFailure::Lost)).map_err(|failure| {
            self.failures.fetch_add(1, Ordering::Relaxed);
            failure.explain(doing, &self.dir)
        })
    }

    /// Merges the runs if that is due. Fails only if there must not be another run.
    async fn limit_runs(&self) -> Result<()> {
        let unmerged = |open: &mut CheckpointGenerations| {
            Ok((open.current.as_ref().map_or(0, CheckpointGeneration::runs), open.largest_rows))
        };
        let (runs, largest_rows) = self.with_open("write", unmerged).await?;
        let is_required = runs >= CHECKPOINT_MAX_RUNS;
        let is_due = runs >= CHECKPOINT_MERGE_RUNS && runs.is_multiple_of(CHECKPOINT_MERGE_RETRY_RUNS);
        if !is_required && !is_due && largest_rows < limits::CHECKPOINT_MERGE_MEMORY {
            return Ok(());
        }
        // A merge needs room for a copy of the checkpoint, and for the log, which grows meanwhile. With less free
        // space, compact in place.
        let needed = self.disk_bytes().await.unwrap_or(0) + 2 * limits::MAX_LOG_BYTES;
        let tight = self.free_bytes().await.filter(|free| *free < needed);
        let merge = move |open: &mut CheckpointGenerations| match tight {
            Some(free) => open.compact(free),
            None => open.merge(),
        };
        match self.with_open("merge the files of", merge).await {
            Err(error) if !is_required => {
                let remaining = CHECKPOINT_MAX_RUNS - runs;
                tracing::warn!(%error, remaining, "without a merge, only a limited number of checkpoints can follow");
                Ok(())
            }
            merged => merged,
        }
    }

    async fn free_bytes(&self) -> Option<u64> {
        self.world.disk.available_bytes(&self.dir).await.ok()?
    }
}

#[async_trait]
impl CheckpointStore for FjallCheckpoint {
    async fn load(&self, mut sink: Box<dyn FnMut(CheckpointRow) + Send>) -> Result<Option<Vec<u8>>> {
        self.with_open("load", move |open| open.load(&mut sink)).await
    }

    async fn write(&self, meta: Vec<u8>, changes: Box<dyn CheckpointRowSource>) -> Result<()> {
        self.limit_runs().await?;
        self.with_open("write", move |open| match &open.current {
            Some(current) => current.ingest(meta, changes.as_ref()).map(|largest| open.largest_rows += largest),
            None => open.install(meta, changes.as_ref()),
        })
        .await
    }

    async fn install(&self, meta: Vec<u8>, rows: Box<dyn CheckpointRowSource>) -> Result<()> {
        self.with_open("install", move |open| open.install(meta, rows.as_ref())).await
    }

    async fn disk_bytes(&self) -> Option<u64> {
        let dir = self.dir.clone();
        self.world.blocking(move || size_of_dir(&dir)).await.ok()
    }

    async fn space(&self) -> Option<(u64, u64)> {
        let needed = |open: &mut CheckpointGenerations| {
            Ok(open.current.as_ref().map_or(0, CheckpointGeneration::compaction_bytes))
        };
        let needed = self.with_open("read", needed).await.ok()?;
        Some((self.free_bytes().await?, needed))
    }

    async fn compact(&self) -> Result<()> {
        let free = self.free_bytes().await.unwrap_or(u64::MAX);
        self.with_open("compact", move |open| open.compact(free)).await
    }

    async fn meta(&self) -> Option<Vec<u8>> {
        // After a failed call the database was opened again, which syncs it. So what is visible is on disk.
        let read = |open: &mut CheckpointGenerations| match &open.current {
            Some(current) => Ok(current.rows.get(META)?),
            None => Ok(None),
        };
        let encoded = self.with_open("read", read).await.ok()??;
        codec::decode::<StoredCheckpointMeta>(&encoded).ok().map(|meta| meta.bytes)
    }

    fn failures(&self) -> u64 {
        self.failures.load(Ordering::Relaxed)
    }
}

/// Syncs a directory and all directories in it. fjall leaves out some of them, and on Windows all.
fn sync_dirs(dir: &Path) -> io::Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            sync_dirs(&entry.path())?;
        }
    }
    sync_dir(dir)
}

/// The size of all files in a directory. fjall's own count has only the files that it still reads.
fn size_of_dir(dir: &Path) -> u64 {
    let size = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(meta) if meta.is_dir() => size_of_dir(&entry.path()),
        // A journal has space reserved, and stays empty.
        Ok(meta) if entry.path().extension().is_none_or(|ending| ending != "jnl") => meta.len(),
        _ => 0,
    };
    std::fs::read_dir(dir).into_iter().flatten().flatten().map(size).sum()
}

/// The open directory. All methods from here on block.
struct CheckpointGenerations {
    dir: PathBuf,
    current: Option<CheckpointGeneration>,
    /// The sum of the largest rows of the runs that were added since the last merge, and since this was opened.
    largest_rows: u64,
}

/// What a compaction must know about a table.
struct TableInfo {
    id: u64,
    bytes: u64,
    last_key: Slice,
    has_tombstones: bool,
}

struct CheckpointGeneration {
    number: u64,
    db: Database,
    rows: Keyspace,
}

impl CheckpointGenerations {
    fn open(dir: &Path, depth: VerificationDepth) -> Result<Self, CheckpointFailure> {
        std::fs::create_dir_all(dir)?;
        // Otherwise a power loss can take the whole directory, after the log before its checkpoint was deleted.
        sync_dir(&dir.join(".."))?;
        let (mut complete, mut leftovers) = (Vec::new(), Vec::new());
        for entry in std::fs::read_dir(dir)? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            if let Ok(number) = name.parse::<u64>() {
                complete.push(number);
            } else if name.strip_suffix(NEW).is_some_and(|number| number.parse::<u64>().is_ok()) {
                leftovers.push(name);
            }
        }
        let number = complete.iter().copied().max();
        // Opening locks the database. So nothing is removed that another process uses.
        let current = number.map(|number| CheckpointGeneration::open(dir, number, depth)).transpose()?;
        let old = complete.into_iter().filter(|other| Some(*other) != number);
        // The last rename may not be on disk yet, and the old generation is removed next.
        sync_dir(dir)?;
        for name in old.map(|number| number.to_string()).chain(leftovers) {
            std::fs::remove_dir_all(dir.join(name))?;
        }
        Ok(CheckpointGenerations { dir: dir.to_path_buf(), current, largest_rows: 0 })
    }

    fn merge(&mut self) -> Result<(), CheckpointFailure> {
        let Some(current) = self.current.take() else { return Ok(()) };
        current.merge()?;
        // fjall ignores it if it cannot delete a merged table. When it opens the database, that is an error.
        let number = current.number;
        drop(current);
        self.current = Some(CheckpointGeneration::open(&self.dir, number, VerificationDepth::Manifests)?);
        self.largest_rows = 0;
        Ok(())
    }

    /// Compacts in place within `free` bytes. If they do not suffice, it fails while `DELETION_RESERVE` is still left,
    /// so that deletions can still be checkpointed.
    fn compact(&mut self, free: u64) -> Result<(), CheckpointFailure> {
        let piece_bytes = self.current.as_ref().map_or(0, CheckpointGeneration::piece_bytes);
        self.compact_in_pieces(piece_bytes, free.saturating_sub(limits::DELETION_RESERVE + piece_bytes), &mut || Ok(()))
    }

    /// Copies the live rows in pieces, and removes each old table once the pieces cover it. Fails if the directory
    /// grows by more than `space`. Tests use `step` to look at each step, and to interrupt it.
    fn compact_in_pieces(
        &mut self,
        piece_bytes: u64,
        space: u64,
        step: &mut dyn FnMut() -> Result<(), CheckpointFailure>,
    ) -> Result<(), CheckpointFailure> {
        let Some(mut current) = self.current.take() else { return Ok(()) };
        let mut old = Vec::from_iter(current.tables().into_iter().flatten());
        // The last key that was copied. `None` before the first piece, and after the last one.
        let mut copied = None;
        let max = size_of_dir(&self.dir).saturating_add(space);
        while !old.is_empty() {
            if copied.is_some() && size_of_dir(&self.dir) > max {
                return Err(io::Error::from(io::ErrorKind::StorageFull).into());
            }
            copied = current.copy_piece(copied, piece_bytes)?;
            step()?;
            // Tombstones may hide rows in other old tables, so their tables stay until the last piece.
            let is_covered = |table: &mut TableInfo| {
                copied.as_ref().is_none_or(|last| !table.has_tombstones && table.last_key <= *last)
            };
            let covered = BTreeSet::from_iter(old.extract_if(.., is_covered).map(|table| table.id));
            if !covered.is_empty() {
                let number = current.number;
                drop(current);
                verify::remove_tables(&self.dir.join(number.to_string()), &covered)?;
                step()?;
                current = CheckpointGeneration::open(&self.dir, number, VerificationDepth::Manifests)?;
            }
        }
        (self.current, self.largest_rows) = (Some(current), 0);
        Ok(())
    }

    fn load(&self, sink: &mut dyn FnMut(CheckpointRow)) -> Result<Option<Vec<u8>>, CheckpointFailure> {
        let Some(current) = &self.current else { return Ok(None) };
        let mut rows = current.rows.iter();
        let first = rows.next().map(fjall::Guard::into_inner).transpose()?;
        let meta: StoredCheckpointMeta = match first {
            Some((key, bytes)) if &*key == META => codec::decode(&bytes)?,
            _ => return Err(CheckpointFailure::Damaged("its meta row is missing".into())),
        };
        for row in rows {
            let (key, bytes) = row.into_inner()?;
            let [ROW, table, key @ ..] = &*key else {
                return Err(CheckpointFailure::Damaged(format!("it has a row under the unknown key {key:?}")));
            };
            sink(CheckpointRow { table: *table, key: key.to_vec(), row: Some(bytes.to_vec()) });
        }
        Ok(Some(meta.bytes))
    }

    fn install(&mut self, meta: Vec<u8>, rows: &dyn CheckpointRowSource) -> Result<(), CheckpointFailure> {
        let number = self.current.as_ref().map_or(1, |current| current.number + 1);
        let new = self.dir.join(format!("{number}{NEW}"));
        let created = CheckpointGeneration::create(number, &new)?;
        created.ingest(meta, rows)?;
        // Only moves the one run to the last level, where later merges need not rewrite all of it.
        created.merge()?;
        // fjall remembers its paths, so the database must be closed before it is renamed.
        drop(created);
        std::fs::rename(&new, self.dir.join(number.to_string()))?;
        sync_dir(&self.dir)?;
        // From here on this generation is the checkpoint, also after a power loss.
        let next = CheckpointGeneration::open(&self.dir, number, VerificationDepth::Manifests)?;
        self.largest_rows = 0;
        if let Some(old) = self.current.replace(next) {
            let path = self.dir.join(old.number.to_string());
            drop(old);
            std::fs::remove_dir_all(path)?;
        }
        Ok(())
    }
}

impl CheckpointGeneration {
    fn open(dir: &Path, number: u64, depth: VerificationDepth) -> Result<Self, CheckpointFailure> {
        let path = dir.join(number.to_string());
        verify::prepare(&path, depth)?;
        // A manifest can be visible but not on disk, after a kill or a failed sync. fjall deletes what the one before it
        // needs.
        sync_dirs(&path)?;
        let db = open_database(&path)?;
        if !db.keyspace_exists(ROWS) {
            return Err(CheckpointFailure::Damaged(format!("generation {number} has no rows")));
        }
        let rows = db.keyspace(ROWS, keyspace_options)?;
        Ok(CheckpointGeneration { number, db, rows })
    }

    /// Creates an empty database. Everything but its own name is on disk.
    fn create(number: u64, path: &Path) -> Result<Self, CheckpointFailure> {
        let db = open_database(path)?;
        let rows = db.keyspace(ROWS, keyspace_options)?;
        sync_dirs(path)?;
        Ok(CheckpointGeneration { number, db, rows })
    }

    fn runs(&self) -> usize {
        self.rows.tree.l0_run_count()
    }

    /// The tables of each run.
    fn tables(&self) -> Vec<Vec<TableInfo>> {
        let mut runs = Vec::new();
        for level in self.rows.tree.current_version().iter_levels() {
            for run in level.iter() {
                runs.push(Vec::from_iter(run.iter().map(|table| TableInfo {
                    id: table.id(),
                    bytes: table.metadata.file_size,
                    last_key: table.metadata.key_range.max().clone(),
                    has_tombstones: table.tombstone_count() > 0,
                })));
            }
        }
        runs
    }

    fn piece_bytes(&self) -> u64 {
        let share = self.rows.disk_space() / limits::COMPACTION_PIECES;
        share.clamp(limits::COMPACTION_PIECE_BYTES, limits::CHECKPOINT_TABLE_BYTES)
    }

    /// The most space that a compaction takes: a piece, and a copy of the tables that it has begun and cannot remove
    /// yet.
    fn compaction_bytes(&self) -> u64 {
        // Of each run, all tables with tombstones stay to the end, and one other table can be partly copied.
        let lingering = |run: Vec<TableInfo>| {
            let sizes = |tombstones| run.iter().filter(move |it| it.has_tombstones == tombstones).map(|it| it.bytes);
            sizes(true).sum::<u64>() + sizes(false).max().unwrap_or(0)
        };
        self.tables().into_iter().map(lingering).sum::<u64>() + self.piece_bytes()
    }

    /// Ingests the next live rows again. Returns the last key, or `None` if no rows follow it.
    fn copy_piece(&self, after: Option<Slice>, piece_bytes: u64) -> Result<Option<Slice>, CheckpointFailure> {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut rows = self.rows.range::<Slice, _>((start, Bound::Unbounded)).peekable();
        let mut ingestion = self.rows.start_ingestion()?;
        let (mut bytes, mut last) = (0, None);
        while bytes < piece_bytes
            && let Some(row) = rows.next()
        {
            let (key, value) = row.into_inner()?;
            bytes += (key.len() + value.len()) as u64;
            // A key can share its memory with a whole block.
            last = Some(Slice::from(&key[..]));
            ingestion.write(key, value)?;
        }
        let last = last.filter(|_| rows.peek().is_some());
        drop(rows);
        ingestion.finish()?;
        sync_dirs(self.rows.path())?;
        Ok(last)
    }

    /// Merges until fjall's strategy finds nothing to do.
    fn merge(&self) -> Result<(), CheckpointFailure> {
        let tree = &self.rows.tree;
        loop {
            let before = tree.current_version();
            // Nobody reads old values, so the merge may drop them all. The manifest before this step and its tables
            // stay until the new one is synced below.
            let watermark = self.db.seqno();
            // The strategy expects one run in each lower level. A repaired manifest can have more.
            if before.iter_levels().skip(1).any(|level| level.run_count() > 1) {
                tree.major_compact(limits::CHECKPOINT_TABLE_BYTES, watermark)?;
            } else {
                tree.compact(self.rows.config.compaction_strategy.clone(), watermark)?;
            }
            if tree.current_version().id() == before.id() {
                break;
            }
            sync_dirs(self.rows.path())?;
            tree.get_version_history_lock().maintenance(self.rows.path(), SeqNo::MAX)?;
        }
        match self.runs() {
            runs if runs < CHECKPOINT_MERGE_RUNS => Ok(()),
            runs => Err(CheckpointFailure::Bug(format!("fjall has left {runs} runs"))),
        }
    }

    /// Writes the meta bytes and ascending rows. They become visible together, and are on disk when this returns.
    /// Returns the size of the largest row.
    fn ingest(&self, meta: Vec<u8>, rows: &dyn CheckpointRowSource) -> Result<u64, CheckpointFailure> {
        let meta = codec::encode(&StoredCheckpointMeta { bytes: meta })?;
        let mut ingestion = self.rows.start_ingestion()?;
        ingestion.write(META, meta)?;
        let mut put = |key: &[u8], row: Option<Vec<u8>>| match row {
            Some(row) => ingestion.write(key, row),
            None => ingestion.write_tombstone(key),
        };
        let (mut last, mut largest, mut result) = (META.to_vec(), 0, Ok(()));
        rows.each(&mut |row| {
            largest = largest.max(row.row.as_ref().map_or(0, Vec::len));
            // The visit cannot be stopped, but it can skip the remaining rows.
            if result.is_ok() {
                result = put_row(&mut put, &mut last, row);
            }
        });
        result?;
        ingestion.finish()?;
        sync_dirs(self.rows.path())?;
        Ok(largest as u64)
    }
}

/// Opens a database without workers, and with small caches, because it is read only once, at the start.
fn open_database(path: &Path) -> fjall::Result<Database> {
    Database::builder(path)
        .worker_threads_unchecked(0)
        .cache_size(CHECKPOINT_CACHE_BYTES)
        .max_cached_files(Some(CHECKPOINT_OPEN_FILES))
        .open()
}

/// Large blocks and no filters, because rows are only read all at once.
fn keyspace_options() -> KeyspaceCreateOptions {
    KeyspaceCreateOptions::default()
        .data_block_size_policy(BlockSizePolicy::all(limits::CHECKPOINT_BLOCK_BYTES))
        .filter_policy(FilterPolicy::disabled())
}

type PutRowFn<'a> = dyn FnMut(&[u8], Option<Vec<u8>>) -> fjall::Result<()> + 'a;

/// Writes a row under its key in the keyspace. `last` is the previous key, which it must follow.
fn put_row(put: &mut PutRowFn<'_>, last: &mut Vec<u8>, row: CheckpointRow) -> Result<(), CheckpointFailure> {
    let CheckpointRow { table, key, row } = row;
    if key.len() > limits::MAX_CHECKPOINT_KEY {
        return Err(CheckpointFailure::Bug(format!("a key of table {table} has {} bytes", key.len())));
    }
    let key = [&[ROW, table], key.as_slice()].concat();
    // fjall panics if keys are not ascending.
    if key <= *last {
        return Err(CheckpointFailure::Bug(format!("the rows of table {table} are not in ascending order")));
    }
    put(&key, row)?;
    *last = key;
    Ok(())
}

enum CheckpointFailure {
    Fjall(fjall::Error),
    Damaged(String),
    Newer(String),
    Bug(String),
    /// The work ended without a result. Either the node is stopping, or fjall has panicked because of damage.
    Lost,
}

impl From<fjall::Error> for CheckpointFailure {
    fn from(error: fjall::Error) -> Self {
        CheckpointFailure::Fjall(error)
    }
}

impl From<fjall::LsmError> for CheckpointFailure {
    fn from(error: fjall::LsmError) -> Self {
        CheckpointFailure::Fjall(error.into())
    }
}

impl From<io::Error> for CheckpointFailure {
    fn from(error: io::Error) -> Self {
        CheckpointFailure::Fjall(if error.kind() == io::ErrorKind::WouldBlock {
            fjall::Error::Locked
        } else {
            error.into()
        })
    }
}

impl From<CodecError> for CheckpointFailure {
    fn from(error: CodecError) -> Self {
        match error {
            CodecError::TooLarge(..) => CheckpointFailure::Bug(error.to_string()),
            CodecError::Version { .. } | CodecError::Unknown(..) => CheckpointFailure::Newer(error.to_string()),
            _ => CheckpointFailure::Damaged(error.to_string()),
        }
    }
}

impl CheckpointFailure {
    /// The message for the operator.
    fn explain(self, doing: &str, dir: &Path) -> Error {
        let dir = dir.display();
        let reason = match self {
            CheckpointFailure::Bug(what) => {
                return Error::Bug(format!("cannot {doing} the checkpoint in {dir}: {what}"));
            }
            CheckpointFailure::Damaged(what) => damaged(what),
            CheckpointFailure::Newer(what) => format!("{what}; nothing in it is damaged"),
            CheckpointFailure::Lost => {
                format!("it stopped half-way. If it does so at every start, it is damaged. {CURE}")
            }
            CheckpointFailure::Fjall(error) => match &error {
                fjall::Error::Io(io) | fjall::Error::Storage(fjall::LsmError::Io(io)) => explain_io(io),
                fjall::Error::Locked => {
                    "another process has it open; stop that process, or use another data directory".into()
                }
                fjall::Error::InvalidVersion(_) => {
                    "it has another format; start the version of quorate that wrote it".into()
                }
                fjall::Error::Poisoned => format!("the disk failed earlier; {RETRIED}"),
                damage => damaged(damage),
            },
        };
        Error::Operator(format!("cannot {doing} the checkpoint in {dir}: {reason}"))
    }
}

const RETRIED: &str = "it is tried again, so nothing is lost once the disk works";

fn damaged(cause: impl Display) -> String {
    format!("it is damaged: {cause}. {CURE}")
}

fn explain_io(error: &io::Error) -> String {
    let cure = match error.kind() {
        _ if is_out_of_space(error) => "free some space: it is tried again",
        io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
            "let the user that runs quorate write there"
        }
        // lsm-tree reports a truncated file with these errors, and a damaged reference to a file.
        io::ErrorKind::UnexpectedEof | io::ErrorKind::InvalidData | io::ErrorKind::NotFound => return damaged(error),
        _ => RETRIED,
    };
    format!("{error}; {cure}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn succeeds<T>(result: Result<T, CheckpointFailure>) -> T {
        result.map_err(|failure| failure.explain("use", Path::new("the test"))).unwrap()
    }

    /// Ingests without a limit, as earlier releases did while their merges failed.
    #[test]
    fn a_checkpoint_with_more_runs_than_its_format_counts_is_loaded_and_merged() {
        let row = |key: u16, value: u16| CheckpointRow {
            table: 1,
            key: key.to_be_bytes().into(),
            row: Some(value.to_be_bytes().into()),
        };
        for runs in [255, 256, 260] {
            let dir = tempfile::tempdir().unwrap();
            let mut open = succeeds(CheckpointGenerations::open(dir.path(), VerificationDepth::Blocks));
            succeeds(open.install(Vec::new(), &vec![row(999, 999)]));
            for run in 1..=runs {
                // Each run replaces a row of the one before.
                let rows = vec![row(run, run), row(run + 1, 0)];
                succeeds(open.current.as_ref().unwrap().ingest(run.to_be_bytes().into(), &rows));
            }
            assert_eq!(open.current.as_ref().unwrap().runs(), usize::from(runs));
            drop(open);
            let expected = Vec::from_iter((1..=runs).map(|run| row(run, run)).chain([row(runs + 1, 0), row(999, 999)]));
            let mut open = succeeds(CheckpointGenerations::open(dir.path(), VerificationDepth::Blocks));
            for _ in ["before the merge", "after it"] {
                let mut rows = Vec::new();
                assert_eq!(succeeds(open.load(&mut |row| rows.push(row))), Some(runs.to_be_bytes().into()));
                assert_eq!(rows, expected);
                succeeds(open.merge());
                assert_eq!(open.current.as_ref().unwrap().runs(), 0);
            }
        }
    }

    /// 200 rows of 5 kB in 20 pieces, and above them runs that replace, delete and bring back rows.
    fn layered(dir: &Path) -> (CheckpointGenerations, Vec<CheckpointRow>) {
        let row = |key: u8, value: Option<u8>| CheckpointRow {
            table: 1,
            key: vec![key],
            row: value.map(|it| vec![it; 5_000]),
        };
        let mut open = succeeds(CheckpointGenerations::open(dir, VerificationDepth::Blocks));
        succeeds(open.install(Vec::new(), &Vec::from_iter((0..200).map(|key| row(key, Some(0))))));
        succeeds(open.compact_in_pieces(PIECE, u64::MAX, &mut || Ok(())));
        let runs = [
            vec![row(3, Some(1)), row(4, Some(1)), row(190, Some(1))],
            // It is covered long before the run with the rows that it hides.
            vec![row(3, None), row(5, None)],
            vec![row(5, Some(3)), row(100, None), row(199, None)],
        ];
        for run in runs {
            succeeds(open.current.as_ref().unwrap().ingest(vec![7], &run));
        }
        let rows = loaded(&open);
        assert_eq!(rows.len(), 197);
        (open, rows)
    }

    const PIECE: u64 = 50_000;

    fn loaded(open: &CheckpointGenerations) -> Vec<CheckpointRow> {
        let mut rows = Vec::new();
        assert_eq!(succeeds(open.load(&mut |row| rows.push(row))), Some(vec![7]));
        rows
    }

    #[test]
    fn a_compaction_needs_room_for_a_few_pieces_and_no_more_than_it_says() {
        let dir = tempfile::tempdir().unwrap();
        let (mut open, rows) = layered(dir.path());
        let announced = open.current.as_ref().unwrap().compaction_bytes() - limits::COMPACTION_PIECE_BYTES + PIECE;
        let before = size_of_dir(dir.path());
        let mut peak = 0;
        succeeds(open.compact_in_pieces(PIECE, u64::MAX, &mut || {
            peak = size_of_dir(dir.path()).max(peak);
            Ok(())
        }));
        // Manifests and the indexes of tables come on top.
        assert!(peak - before < announced + 20_000 && announced < before / 5, "{before} {peak} {announced}");
        assert!(size_of_dir(dir.path()) < before);
        assert_eq!(open.current.as_ref().unwrap().runs(), 0);
        assert!(loaded(&open) == rows);
    }

    #[test]
    fn a_compaction_that_does_not_fit_stops_at_its_room() {
        let dir = tempfile::tempdir().unwrap();
        let mut open = succeeds(CheckpointGenerations::open(dir.path(), VerificationDepth::Blocks));
        let rows = (0..200).map(|key| CheckpointRow { table: 1, key: vec![key], row: Some(vec![0; 5_000]) });
        succeeds(open.install(vec![7], &Vec::from_iter(rows)));
        let before = size_of_dir(dir.path());
        assert!(open.compact_in_pieces(PIECE, 2 * PIECE, &mut || Ok(())).is_err());
        assert!(size_of_dir(dir.path()) < before + 4 * PIECE);
        assert_eq!(loaded(&succeeds(CheckpointGenerations::open(dir.path(), VerificationDepth::Blocks))).len(), 200);
    }

    #[test]
    fn an_interrupted_compaction_keeps_the_rows_and_takes_later_changes() {
        for steps in [0, 1, 2, 3, 20, 37, 38, 39] {
            let dir = tempfile::tempdir().unwrap();
            let (mut open, mut rows) = layered(dir.path());
            let mut left = 0..steps;
            let _ =
                open.compact_in_pieces(PIECE, u64::MAX, &mut || left.next().map(drop).ok_or(CheckpointFailure::Lost));
            drop(open);
            let mut open = succeeds(CheckpointGenerations::open(dir.path(), VerificationDepth::Blocks));
            assert!(loaded(&open) == rows, "after {steps} steps");
            let removal = CheckpointRow { row: None, ..rows.remove(0) };
            succeeds(open.current.as_ref().unwrap().ingest(vec![7], &vec![removal]));
            succeeds(if steps % 2 == 0 { open.merge() } else { open.compact(u64::MAX) });
            assert!(loaded(&open) == rows, "after {steps} steps and a change");
        }
    }

    #[test]
    fn runs_with_large_rows_are_merged_before_their_blocks_fill_the_memory() {
        let dir = tempfile::tempdir().unwrap();
        let testing = async |world: World| {
            let store = FjallCheckpoint::open(&world, dir.path()).await.unwrap();
            let size = limits::CHECKPOINT_MERGE_MEMORY as usize / 5 + 1;
            for number in 0..8 {
                let row = CheckpointRow { table: 1, key: Vec::new(), row: Some(vec![number; size]) };
                store.write(vec![number], Box::new(vec![row])).await.unwrap();
                assert!(store.slot.locked().as_ref().unwrap().current.as_ref().unwrap().runs() <= 5);
                assert_eq!(store.meta().await, Some(vec![number]));
            }
        };
        crate::world::real::block_on(testing).unwrap();
    }

    #[test]
    fn nobody_is_told_to_remove_what_a_newer_version_wrote() {
        let error = CodecError::Version { name: "checkpoint pointer", found: 2, known: 1 };
        let text = CheckpointFailure::from(error).explain("open", Path::new("data")).to_string();
        assert!(text.contains("start the version that wrote it") && !text.contains("remove"), "{text}");
    }
}
