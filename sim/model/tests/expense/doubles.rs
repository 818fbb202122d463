//! A disk and a checkpoint whose contents do not count as memory, and the choices of a server's world.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::FutureExt;
use quorate_node::error::Result;
use quorate_node::storage::checkpoint::{CheckpointRow, CheckpointRowSource, CheckpointStore, MemoryCheckpoint};
use quorate_node::world::{Disk, Entropy, File, Lock, MemoryDisk, OpenMode};
use quorate_testkit::memory::uncounted;

use crate::meter::aside;

fn at_once<T>(work: impl Future<Output = T>) -> T {
    work.now_or_never().expect("a store in memory does not wait")
}

#[derive(Default)]
pub struct UncountedDisk(MemoryDisk);

#[async_trait]
impl Disk for UncountedDisk {
    async fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(UncountedFile(Some(uncounted(|| at_once(self.0.open(path, mode)))?))))
    }

    async fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.0.list(dir).await
    }

    async fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.0.create_dir_all(dir).await
    }

    async fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        uncounted(|| at_once(self.0.rename(from, to)))
    }

    async fn remove(&self, path: &Path) -> io::Result<()> {
        uncounted(|| at_once(self.0.remove(path)))
    }

    async fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.0.sync_dir(dir).await
    }

    async fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        self.0.lock(path).await
    }
}

/// `None` only while it is dropped.
struct UncountedFile(Option<Arc<dyn File>>);

impl UncountedFile {
    fn file(&self) -> &dyn File {
        self.0.as_deref().unwrap()
    }
}

#[async_trait]
impl File for UncountedFile {
    async fn size(&self) -> io::Result<u64> {
        self.file().size().await
    }

    async fn read_at(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        self.file().read_at(offset, len).await
    }

    async fn write_at(&self, offset: u64, bytes: Vec<u8>) -> io::Result<()> {
        self.write_and_sync(offset, bytes).await.map(drop)
    }

    async fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    async fn write_and_sync(&self, offset: u64, bytes: Vec<u8>) -> io::Result<Vec<u8>> {
        uncounted(|| at_once(self.file().write_at(offset, bytes.clone())))?;
        Ok(bytes)
    }
}

impl Drop for UncountedFile {
    fn drop(&mut self) {
        uncounted(|| drop(self.0.take()));
    }
}

/// Like the real one, it works on a blocking thread.
#[derive(Default)]
pub struct UncountedCheckpoint(MemoryCheckpoint);

/// The original holds states, which must be freed where that counts.
fn copy(rows: &dyn CheckpointRowSource) -> Box<dyn CheckpointRowSource> {
    let mut copy = Vec::new();
    rows.each(&mut |row| copy.push(row));
    Box::new(copy)
}

#[async_trait]
impl CheckpointStore for UncountedCheckpoint {
    async fn load(&self, sink: Box<dyn FnMut(CheckpointRow) + Send>) -> Result<Option<Vec<u8>>> {
        aside(|| at_once(self.0.load(sink)))
    }

    async fn write(&self, meta: Vec<u8>, changes: Box<dyn CheckpointRowSource>) -> Result<()> {
        aside(|| uncounted(|| at_once(self.0.write(meta, copy(&*changes)))))
    }

    async fn install(&self, meta: Vec<u8>, rows: Box<dyn CheckpointRowSource>) -> Result<()> {
        aside(|| uncounted(|| at_once(self.0.install(meta, copy(&*rows)))))
    }
}

pub struct Choices {
    pub random: Arc<dyn Entropy>,
    /// Batches are so many times smaller than in a real world, so that small data fills them.
    pub batch_divisor: usize,
}

impl Entropy for Choices {
    fn fill(&self, buffer: &mut [u8]) {
        self.random.fill(buffer);
    }

    fn portion(&self, max: usize) -> usize {
        max.div_ceil(self.batch_divisor)
    }

    /// Without any time, no request could arrive while heavy entries wait.
    fn computation_time(&self) -> Duration {
        Duration::from_millis(10)
    }
}
