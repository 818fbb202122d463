//! Files. Most calls run on tokio's threads for blocking work. Synced writes of the log have their own thread.
//!
//! With one client, a write consists mostly of the sync, so each change between threads counts. A thread for synced
//! writes alone needs half as many wake-ups as the shared pool (docs/reference/performance.md).

use std::fs;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::UNIX_EPOCH;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;

use super::blocking::{off_thread, on_one_thread, on_path};
use super::platform;
use crate::world::disk::too_large;
use crate::world::{Disk, File, FileType, Lock, OpenMode, WallTime};

pub struct RealDisk {
    syncer: SyncWriteThread,
}

impl RealDisk {
    /// Starts the thread for synced writes. It ends when the disk and its files are dropped.
    #[expect(clippy::new_without_default, reason = "a default that starts a thread would surprise")]
    pub fn new() -> Self {
        RealDisk { syncer: SyncWriteThread::start() }
    }
}

/// A thread that executes synced writes in order.
#[derive(Clone)]
struct SyncWriteThread(mpsc::Sender<SyncWriteRequest>);

struct SyncWriteRequest {
    file: Arc<fs::File>,
    offset: u64,
    bytes: Vec<u8>,
    done: oneshot::Sender<io::Result<Vec<u8>>>,
}

impl SyncWriteThread {
    fn start() -> Self {
        let (send, requests) = mpsc::channel::<SyncWriteRequest>();
        std::thread::Builder::new()
            .name("disk".into())
            .spawn(move || requests.into_iter().for_each(SyncWriteRequest::run))
            // Without this thread the node cannot work.
            .expect("the operating system starts a thread");
        SyncWriteThread(send)
    }
}

impl SyncWriteRequest {
    fn run(self) {
        let written = platform::write_all_at(&self.file, &self.bytes, self.offset).and_then(|()| self.file.sync_data());
        // The caller may be gone, but the write is done.
        let _ = self.done.send(written.map(|()| self.bytes));
    }
}

fn simple_type(file_type: fs::FileType) -> FileType {
    match file_type {
        _ if file_type.is_file() => FileType::File,
        _ if file_type.is_dir() => FileType::Dir,
        _ => FileType::Other,
    }
}

#[async_trait]
impl Disk for RealDisk {
    async fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let syncer = self.syncer.clone();
        on_path(path, move |path| {
            // Logs and backups contain all values, so only their owner may read them.
            let file = Arc::new(match mode {
                OpenMode::Create => platform::create_private(path)?,
                _ => fs::File::options().read(true).write(mode == OpenMode::Write).open(path)?,
            });
            Ok(Arc::new(RealFile { file, syncer }) as Arc<dyn File>)
        })
        .await
    }

    async fn create_shared(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let (path, syncer) = (path.to_path_buf(), self.syncer.clone());
        off_thread(move || Ok(Arc::new(RealFile { file: fs::File::create_new(path)?.into(), syncer }) as Arc<dyn File>))
            .await
    }

    async fn read_all(&self, path: &Path, max_bytes: usize) -> io::Result<Vec<u8>> {
        on_path(path, move |path| {
            let (file, mut bytes) = (fs::File::open(path)?, Vec::new());
            // A pipe has no size.
            if file.metadata()?.len() > max_bytes as u64
                || file.take(max_bytes as u64 + 1).read_to_end(&mut bytes)? > max_bytes
            {
                return Err(too_large(max_bytes));
            }
            Ok(bytes)
        })
        .await
    }

    async fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        on_path(dir, |dir| {
            let mut names = Vec::new();
            for entry in fs::read_dir(dir)? {
                names.push(entry?.file_name().to_string_lossy().into_owned());
            }
            names.sort();
            Ok(names)
        })
        .await
    }

    async fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        let dir = dir.to_path_buf();
        off_thread(move || {
            let dir = Path::new(".").join(dir);
            let missing = dir.ancestors().take_while(|dir| !dir.exists()).count();
            platform::create_private_dirs(&dir)?;
            // A power loss must not take a new directory away, with files that were synced in it.
            for parent in dir.ancestors().skip(1).take(missing) {
                match platform::sync_dir(parent) {
                    Err(error) if error.kind() != io::ErrorKind::PermissionDenied => return Err(error),
                    _ => {}
                }
            }
            Ok(())
        })
        .await
    }

    async fn create_shared_dir_all(&self, dir: &Path) -> io::Result<()> {
        let dir = dir.to_path_buf();
        off_thread(move || fs::create_dir_all(dir)).await
    }

    async fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let (from, to) = (from.to_path_buf(), to.to_path_buf());
        off_thread(move || fs::rename(from, to)).await
    }

    async fn remove(&self, path: &Path) -> io::Result<()> {
        let path = path.to_path_buf();
        off_thread(move || fs::remove_file(path)).await
    }

    async fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        // The parent of a bare name is empty.
        let dir = Path::new(".").join(dir);
        off_thread(move || platform::sync_dir(&dir)).await
    }

    fn open_files(&self) -> usize {
        platform::open_files()
    }

    async fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        let path = path.to_path_buf();
        off_thread(move || {
            let file = platform::open_lock(&path)?;
            file.try_lock().map_err(io::Error::from)?;
            Ok(Box::new(RealLock(file)) as Box<dyn Lock>)
        })
        .await
    }

    async fn created(&self, path: &Path) -> io::Result<Option<WallTime>> {
        let path = path.to_path_buf();
        off_thread(move || {
            let time = platform::created(&fs::metadata(path)?);
            let since = time.map(|time| time.duration_since(UNIX_EPOCH).unwrap_or_default());
            Ok(since.map(|since| WallTime(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))))
        })
        .await
    }

    async fn available_bytes(&self, dir: &Path) -> io::Result<Option<u64>> {
        let dir = dir.to_path_buf();
        let space = off_thread(move || platform::space(&dir)).await?;
        Ok((space.total > 0).then_some(space.available))
    }

    async fn make_private(&self, path: &Path) -> io::Result<bool> {
        let path = path.to_path_buf();
        off_thread(move || platform::make_private(&path)).await
    }

    async fn file_type(&self, path: &Path) -> io::Result<FileType> {
        on_path(path, |path| Ok(simple_type(fs::symlink_metadata(path)?.file_type()))).await
    }

    async fn list_with_types(&self, dir: &Path) -> io::Result<Vec<(String, FileType)>> {
        on_path(dir, |dir| {
            let mut entries = Vec::new();
            for entry in fs::read_dir(dir)? {
                let entry = entry?;
                match entry.file_type() {
                    // It was removed meanwhile.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    found => entries.push((entry.file_name().to_string_lossy().into_owned(), simple_type(found?))),
                }
            }
            entries.sort_by(|one, other| one.0.cmp(&other.0));
            Ok(entries)
        })
        .await
    }

    async fn batch(&self, calls: BoxFuture<'static, ()>) -> io::Result<()> {
        on_one_thread(calls).await
    }

    async fn mode(&self, path: &Path) -> io::Result<Option<u32>> {
        on_path(path, platform::mode).await
    }

    async fn make_executable(&self, path: &Path) -> io::Result<()> {
        on_path(path, platform::make_executable).await
    }

    async fn canonicalize(&self, path: &Path) -> io::Result<PathBuf> {
        on_path(path, |path| fs::canonicalize(path)).await
    }

    async fn read_link(&self, link: &Path) -> io::Result<PathBuf> {
        on_path(link, |link| fs::read_link(link)).await
    }

    async fn symlink(&self, target: &Path, link: &Path, of: FileType) -> io::Result<()> {
        let target = target.to_path_buf();
        on_path(link, move |link| platform::symlink(&target, link, of)).await
    }

    async fn hard_link(&self, file: &Path, link: &Path) -> io::Result<()> {
        let file = file.to_path_buf();
        on_path(link, move |link| fs::hard_link(file, link)).await
    }

    async fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        on_path(dir, |dir| fs::remove_dir(dir)).await
    }
}

/// The lock lasts as long as the file is open.
struct RealLock(#[expect(dead_code, reason = "held, not read: the lock ends when the file is closed")] fs::File);
impl Lock for RealLock {}

struct RealFile {
    file: Arc<fs::File>,
    syncer: SyncWriteThread,
}

#[async_trait]
impl File for RealFile {
    async fn size(&self) -> io::Result<u64> {
        let file = self.file.clone();
        off_thread(move || Ok(file.metadata()?.len())).await
    }

    async fn read_at(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        let file = self.file.clone();
        off_thread(move || {
            let mut bytes = vec![0; len];
            let mut filled = 0;
            while filled < len {
                match platform::read_at(&file, &mut bytes[filled..], offset + filled as u64) {
                    Ok(0) => break,
                    Ok(n) => filled += n,
                    Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                    Err(e) => return Err(e),
                }
            }
            bytes.truncate(filled);
            Ok(bytes)
        })
        .await
    }

    async fn read_pipe(&self, len: usize) -> io::Result<Option<Vec<u8>>> {
        let file = self.file.clone();
        off_thread(move || {
            if file.metadata()?.is_file() {
                return Ok(None);
            }
            let mut bytes = Vec::with_capacity(len);
            (&*file).take(len as u64).read_to_end(&mut bytes)?;
            Ok(Some(bytes))
        })
        .await
    }

    async fn write_at(&self, offset: u64, bytes: Vec<u8>) -> io::Result<()> {
        let file = self.file.clone();
        off_thread(move || platform::write_all_at(&file, &bytes, offset)).await
    }

    async fn sync(&self) -> io::Result<()> {
        let file = self.file.clone();
        off_thread(move || file.sync_data()).await
    }

    async fn write_and_sync(&self, offset: u64, bytes: Vec<u8>) -> io::Result<Vec<u8>> {
        let (done, written) = oneshot::channel();
        let request = SyncWriteRequest { file: self.file.clone(), offset, bytes, done };
        let ended = || io::Error::other("the disk's thread has ended");
        self.syncer.0.send(request).map_err(|_| ended())?;
        written.await.map_err(|_| ended())?
    }
}
