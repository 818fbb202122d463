//! A checkpoint store in fjall, an LSM tree. Changed rows are written as one sorted file and merged in the background.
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
//! - never trusts bytes whose sync failed, because a retry writes a new file,
//! - does not hang when fjall's worker has died on a full disk.
//!
//! **Why not one keyspace for each generation?** When fjall 3.1 opens a database, it ignores the sequence numbers in
//! its list of keyspaces. A new keyspace can get the id of a removed one, and a number below that of the removal. Then
//! it is gone at the next start. The contract test found this.
//!
//! This module never uses a database after an error. It closes the database, and the next call opens it again. That
//! removes what the failed call has left behind.
//!
//! fjall opens files and starts a thread (`fjall:worker`). So this is the only place outside `world::real` that uses
//! the operating system directly. It does so on [`World::blocking`] threads.

use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use async_trait::async_trait;
use fjall::config::{BlockSizePolicy, FilterPolicy};
use fjall::{Database, Keyspace, KeyspaceCreateOptions, PersistMode};
use serde::{Deserialize, Serialize};

use super::{CheckpointRow, CheckpointStore, Rows};
use crate::codec::{self, CodecError, Stored};
use crate::error::{Error, Result};
use crate::limits;
use crate::storage::CURE;
use crate::world::World;
use crate::world::real::sync_dir;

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
struct Meta {
    bytes: Vec<u8>,
}

impl Stored for Meta {
    const NAME: &'static str = "checkpoint meta row";
    const VERSION: u8 = 1;
}

/// A checkpoint in its own directory. Only one process at a time can use it. Dropping it closes the database, which
/// waits some milliseconds for a running merge to stop.
pub struct FjallCheckpoint {
    world: World,
    dir: Arc<PathBuf>,
    /// Empty after a failure, and while a call uses the database.
    slot: Arc<Mutex<Option<Generations>>>,
}

impl FjallCheckpoint {
    /// Opens the checkpoint in `dir`, or creates it. Removes what an interrupted install has left behind.
    ///
    /// # Errors
    /// [`Error::Operator`] if the directory cannot be written, is locked by another process, or is damaged.
    pub async fn open(world: &World, dir: &Path) -> Result<Self> {
        let store = Self { world: world.clone(), dir: Arc::new(dir.to_path_buf()), slot: Arc::default() };
        store.with_open("open", |_| Ok(())).await?;
        Ok(store)
    }

    /// Runs `work` with the open database on a blocking thread. Only successful work gives the database back.
    async fn with_open<T: Send + 'static>(
        &self,
        doing: &'static str,
        work: impl FnOnce(&mut Generations) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T> {
        let (slot, dir) = (self.slot.clone(), self.dir.clone());
        let done = self.world.blocking(move || {
            // After a panic the slot is empty, as after any other failure.
            let mut slot = slot.lock().unwrap_or_else(PoisonError::into_inner);
            let mut open = match slot.take().filter(Generations::is_healthy) {
                Some(open) => open,
                None => Generations::open(&dir)?,
            };
            let output = work(&mut open)?;
            *slot = Some(open);
            Ok(output)
        });
        done.await.unwrap_or(Err(Failure::Lost)).map_err(|failure| failure.explain(doing, &self.dir))
    }
}

#[async_trait]
impl CheckpointStore for FjallCheckpoint {
    async fn load(&self, mut sink: Box<dyn FnMut(CheckpointRow) + Send>) -> Result<Option<Vec<u8>>> {
        self.with_open("load", move |open| open.load(&mut sink)).await
    }

    async fn write(&self, meta: Vec<u8>, changes: Box<dyn Rows>) -> Result<()> {
        self.with_open("write", move |open| match &open.current {
            Some(current) => current.ingest(meta, changes.as_ref()),
            None => open.install(meta, changes.as_ref()),
        })
        .await
    }

    async fn install(&self, meta: Vec<u8>, rows: Box<dyn Rows>) -> Result<()> {
        let installed = self.with_open("install", move |open| open.install(meta, rows.as_ref())).await;
        if installed.is_err() {
            // Opening removes the incomplete generation, which may have filled the disk.
            let _ = self.with_open("open", |_| Ok(())).await;
        }
        installed
    }

    async fn disk_bytes(&self) -> Option<u64> {
        let dir = self.dir.clone();
        self.world.blocking(move || size_of_dir(&dir)).await.ok()
    }
}

/// fjall counts only the files that it still reads. A merge can remove a file meanwhile.
fn size_of_dir(dir: &Path) -> u64 {
    let size = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(meta) if meta.is_dir() => size_of_dir(&entry.path()),
        // A journal has room reserved, and stays empty.
        Ok(meta) if entry.path().extension().is_none_or(|ending| ending != "jnl") => meta.len(),
        _ => 0,
    };
    std::fs::read_dir(dir).into_iter().flatten().flatten().map(size).sum()
}

/// The open directory. All methods from here on block.
struct Generations {
    dir: PathBuf,
    current: Option<Generation>,
}

struct Generation {
    number: u64,
    db: Database,
    rows: Keyspace,
}

impl Generations {
    fn open(dir: &Path) -> Result<Self, Failure> {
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
        let current = number.map(|number| Generation::open(dir, number)).transpose()?;
        let old = complete.into_iter().filter(|other| Some(*other) != number);
        // The last rename may not be on disk yet, and the old generation is removed next.
        sync_dir(dir)?;
        for name in old.map(|number| number.to_string()).chain(leftovers) {
            std::fs::remove_dir_all(dir.join(name))?;
        }
        Ok(Generations { dir: dir.to_path_buf(), current })
    }

    /// `false` if the worker has failed. It has stopped then, and nothing would be merged any more.
    fn is_healthy(&self) -> bool {
        // The journal is always empty, so this call only asks fjall whether it has failed.
        self.current.as_ref().is_none_or(|current| current.db.persist(PersistMode::Buffer).is_ok())
    }

    fn load(&self, sink: &mut dyn FnMut(CheckpointRow)) -> Result<Option<Vec<u8>>, Failure> {
        let Some(current) = &self.current else { return Ok(None) };
        let mut rows = current.rows.iter();
        let first = rows.next().map(fjall::Guard::into_inner).transpose()?;
        let meta: Meta = match first {
            Some((key, bytes)) if &*key == META => codec::open(&bytes)?,
            _ => return Err(Failure::Damaged("its meta row is missing".into())),
        };
        for row in rows {
            let (key, bytes) = row.into_inner()?;
            let [ROW, table, key @ ..] = &*key else {
                return Err(Failure::Damaged(format!("it has a row under the unknown key {key:?}")));
            };
            sink(CheckpointRow { table: *table, key: key.to_vec(), row: Some(bytes.to_vec()) });
        }
        Ok(Some(meta.bytes))
    }

    fn install(&mut self, meta: Vec<u8>, rows: &dyn Rows) -> Result<(), Failure> {
        let number = self.current.as_ref().map_or(1, |current| current.number + 1);
        let new = self.dir.join(format!("{number}{NEW}"));
        // fjall remembers its paths, so the database must be closed before it is renamed.
        Generation::create(number, &new)?.ingest(meta, rows)?;
        std::fs::rename(&new, self.dir.join(number.to_string()))?;
        sync_dir(&self.dir)?;
        // From here on this generation is the checkpoint, also after a power loss.
        let next = Generation::open(&self.dir, number)?;
        if let Some(old) = self.current.replace(next) {
            let path = self.dir.join(old.number.to_string());
            drop(old);
            std::fs::remove_dir_all(path)?;
        }
        Ok(())
    }
}

impl Generation {
    fn open(dir: &Path, number: u64) -> Result<Self, Failure> {
        let db = open_database(&dir.join(number.to_string()))?;
        if !db.keyspace_exists(ROWS) {
            return Err(Failure::Damaged(format!("generation {number} has no rows")));
        }
        let rows = db.keyspace(ROWS, keyspace_options)?;
        // A process that was killed can have left a checkpoint that is visible, but not on disk yet.
        sync_dir(rows.path())?;
        Ok(Generation { number, db, rows })
    }

    /// Creates an empty database. Everything but its own name is on disk.
    fn create(number: u64, path: &Path) -> Result<Self, Failure> {
        let db = open_database(path)?;
        let rows = db.keyspace(ROWS, keyspace_options)?;
        if let Some(parent) = rows.path().parent() {
            // fjall syncs the content of a keyspace's directory, but not its name.
            sync_dir(parent)?;
        }
        sync_dir(path)?;
        Ok(Generation { number, db, rows })
    }

    /// Writes the meta bytes and ascending rows. They become visible together, and are on disk when this returns.
    fn ingest(&self, meta: Vec<u8>, rows: &dyn Rows) -> Result<(), Failure> {
        let meta = codec::seal(&Meta { bytes: meta })?;
        let mut ingestion = self.rows.start_ingestion()?;
        ingestion.write(META, meta)?;
        let mut put = |key: &[u8], row: Option<Vec<u8>>| match row {
            Some(row) => ingestion.write(key, row),
            None => ingestion.write_tombstone(key),
        };
        let (mut last, mut result) = (META.to_vec(), Ok(()));
        rows.each(&mut |row| {
            // The visit cannot be stopped, but it can skip the remaining rows.
            if result.is_ok() {
                result = put_row(&mut put, &mut last, row);
            }
        });
        result?;
        Ok(ingestion.finish()?)
    }
}

/// With small caches: the database is read once, at the start, and its only writer keeps the rows in memory.
fn open_database(path: &Path) -> fjall::Result<Database> {
    Database::builder(path)
        .worker_threads(1)
        .cache_size(limits::CHECKPOINT_CACHE_BYTES)
        .max_cached_files(Some(limits::CHECKPOINT_OPEN_FILES))
        .open()
}

/// Large blocks and no filters, because rows are only read all at once.
fn keyspace_options() -> KeyspaceCreateOptions {
    KeyspaceCreateOptions::default()
        .data_block_size_policy(BlockSizePolicy::all(limits::CHECKPOINT_BLOCK_BYTES))
        .filter_policy(FilterPolicy::disabled())
}

type Put<'a> = dyn FnMut(&[u8], Option<Vec<u8>>) -> fjall::Result<()> + 'a;

fn put_row(put: &mut Put<'_>, last: &mut Vec<u8>, row: CheckpointRow) -> Result<(), Failure> {
    let CheckpointRow { table, key, row } = row;
    if key.len() > limits::MAX_CHECKPOINT_KEY {
        return Err(Failure::Bug(format!("a key of table {table} has {} bytes", key.len())));
    }
    let key = [&[ROW, table], key.as_slice()].concat();
    // fjall panics if keys are not ascending.
    if key <= *last {
        return Err(Failure::Bug(format!("the rows of table {table} are not in ascending order")));
    }
    put(&key, row)?;
    *last = key;
    Ok(())
}

enum Failure {
    Fjall(fjall::Error),
    Damaged(String),
    Newer(String),
    Bug(String),
    /// The work ended without a result. Either the node is stopping, or fjall has panicked because of damage.
    Lost,
}

impl From<fjall::Error> for Failure {
    fn from(error: fjall::Error) -> Self {
        Failure::Fjall(error)
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Failure::Fjall(error.into())
    }
}

impl From<CodecError> for Failure {
    fn from(error: CodecError) -> Self {
        match error {
            CodecError::TooLarge(..) => Failure::Bug(error.to_string()),
            CodecError::Version { .. } | CodecError::Unknown(..) => Failure::Newer(error.to_string()),
            _ => Failure::Damaged(error.to_string()),
        }
    }
}

impl Failure {
    /// The message for the operator.
    fn explain(self, doing: &str, dir: &Path) -> Error {
        let dir = dir.display();
        let why = match self {
            Failure::Bug(what) => return Error::Bug(format!("cannot {doing} the checkpoint in {dir}: {what}")),
            Failure::Damaged(what) => damaged(what),
            Failure::Newer(what) => format!("{what}; nothing in it is damaged"),
            Failure::Lost => format!("it stopped half-way. If it does so at every start, it is damaged. {CURE}"),
            Failure::Fjall(error) => match &error {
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
        Error::Operator(format!("cannot {doing} the checkpoint in {dir}: {why}"))
    }
}

const RETRIED: &str = "it is tried again, so nothing is lost once the disk works";

fn damaged(cause: impl Display) -> String {
    format!("it is damaged: {cause}. {CURE}")
}

fn explain_io(error: &io::Error) -> String {
    let cure = match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => "free some space: it is tried again",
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

    #[test]
    fn nobody_is_told_to_remove_what_a_newer_version_wrote() {
        let error = CodecError::Version { name: "checkpoint pointer", found: 2, known: 1 };
        let text = Failure::from(error).explain("open", Path::new("data")).to_string();
        assert!(text.contains("start the version that wrote it") && !text.contains("remove"), "{text}");
    }
}
