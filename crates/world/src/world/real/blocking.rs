//! System calls that can hang, such as those on a network file system whose server is gone.
//!
//! Nobody can cancel such a call. A caller that gives up and tries again would leave one more thread behind each time,
//! until no thread is left for any file. So only a few calls run for one path, and the others wait without a thread.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use futures_util::future::BoxFuture;
use tokio::sync::Semaphore;

use crate::sync::MutexExt;

/// Blocking calls that run at once for one file, directory or program. Further ones wait without a thread.
const CALLS_PER_PATH: usize = 8;

/// The paths with calls that run or wait, and the number of these calls.
type BusyPaths = BTreeMap<PathBuf, (Arc<Semaphore>, usize)>;

fn paths() -> MutexGuard<'static, BusyPaths> {
    static PATHS: Mutex<BusyPaths> = Mutex::new(BTreeMap::new());
    PATHS.locked()
}

/// Keeps the semaphore of a path.
struct BlockingCallGuard(PathBuf);

impl BlockingCallGuard {
    fn begin(path: &Path) -> (BlockingCallGuard, Arc<Semaphore>) {
        let mut paths = paths();
        let new = || (Arc::new(Semaphore::new(CALLS_PER_PATH)), 0);
        let (permits, calls) = paths.entry(path.into()).or_insert_with(new);
        *calls += 1;
        (BlockingCallGuard(path.into()), permits.clone())
    }
}

impl Drop for BlockingCallGuard {
    fn drop(&mut self) {
        let mut paths = paths();
        match paths.get_mut(&self.0) {
            Some((_, calls)) if *calls > 1 => *calls -= 1,
            _ => drop(paths.remove(&self.0)),
        }
    }
}

thread_local! {
    /// Whether this thread runs [`on_one_thread`], and so may block.
    static IS_IN_BATCH: Cell<bool> = const { Cell::new(false) };
}

/// Runs a future on a thread for blocking work. Its calls of [`off_thread`] and [`on_path`] stay on that thread.
pub(super) async fn on_one_thread(calls: BoxFuture<'static, ()>) -> io::Result<()> {
    let runtime = tokio::runtime::Handle::current();
    let run = move || {
        IS_IN_BATCH.set(true);
        runtime.block_on(calls);
        IS_IN_BATCH.set(false);
    };
    Ok(tokio::task::spawn_blocking(run).await?)
}

/// Runs a system call that can block.
pub(super) async fn off_thread<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    if IS_IN_BATCH.get() {
        return work();
    }
    tokio::task::spawn_blocking(work).await.map_err(io::Error::other)?
}

/// Runs `work` with `path` on a thread for blocking work.
pub(super) async fn on_path<T: Send + 'static>(
    path: &Path,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    if IS_IN_BATCH.get() {
        return work(path);
    }
    let (call, permits) = BlockingCallGuard::begin(path);
    let permit = permits.acquire_owned().await.map_err(io::Error::other)?;
    tokio::task::spawn_blocking(move || {
        let (call, _permit) = (call, permit);
        work(&call.0)
    })
    .await?
}

#[cfg(test)]
mod tests {
    use std::sync::RwLock;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    use futures_util::FutureExt;

    use super::*;
    use crate::world::real::block_on;

    #[test]
    fn the_calls_of_a_batch_stay_on_its_thread() {
        let run = block_on(async |_| {
            let caller = std::thread::current().id();
            let calls = async move {
                let own = std::thread::current().id();
                assert_ne!(own, caller);
                assert_eq!(off_thread(|| Ok(std::thread::current().id())).await.unwrap(), own);
                assert_eq!(on_path(Path::new("a"), |_| Ok(std::thread::current().id())).await.unwrap(), own);
            };
            on_one_thread(calls.boxed()).await.unwrap();
        });
        run.unwrap();
    }

    #[test]
    fn abandoned_calls_on_a_path_that_hangs_leave_threads_for_other_paths() {
        static GATE: RwLock<()> = RwLock::new(());
        static STARTED: AtomicUsize = AtomicUsize::new(0);
        let (hung, closed) = (Path::new("a path that hangs"), GATE.write().unwrap());
        let run = block_on(async |world| {
            // More than tokio has threads.
            for _ in 0..600 {
                let hang = |_: &Path| {
                    STARTED.fetch_add(1, Ordering::Relaxed);
                    drop(GATE.read());
                    Ok(())
                };
                assert!(on_path(hung, hang).now_or_never().is_none());
                tokio::task::yield_now().await;
            }
            let other = world.timeout(Duration::from_secs(60), on_path(Path::new("another path"), |_| Ok(7))).await;
            assert_eq!(other.unwrap().unwrap(), 7);
            drop(closed);
            while paths().contains_key(hung) {
                world.sleep(Duration::from_millis(1)).await;
            }
            assert_eq!(STARTED.load(Ordering::Relaxed), CALLS_PER_PATH);
            on_path(hung, |_| Ok(())).await.unwrap();
        });
        run.unwrap();
    }
}
