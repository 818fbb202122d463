//! Tasks, blocking work, and other programs.

use std::future::Future;
use std::io;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::FutureExt;
use tokio::io::AsyncRead;
use tokio::sync::oneshot;

use super::{Machine, Problems, Usage, World};

pub type BoxTask = Pin<Box<dyn Future<Output = ()> + Send>>;

pub trait Abort: Send + Sync {
    /// Drops the task's future at its next await. Does nothing if the task has ended.
    fn abort(&self);
}

/// A running program. Reading returns its output, until the program and all its children have closed it.
///
/// Dropping it kills the program, unless somebody has waited for its end.
#[async_trait]
pub trait Program: AsyncRead + Send + Unpin {
    /// Waits for the end, and returns the exit code, or `None` after a signal. Child processes continue.
    async fn end(&mut self) -> io::Result<Option<i32>>;
    /// Kills the program and everything that it has started. Does nothing if somebody has waited for its end.
    fn kill(&mut self);
    /// Discards all further output, also after this process has ended. So children that still write get no broken pipe.
    /// After a success, read no more.
    ///
    /// # Errors
    /// Those of the operating system. The output can still be read.
    fn discard_output(&mut self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// What a program gets besides its arguments.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Given {
    /// Variables in addition to those of this process.
    pub variables: Vec<(String, String)>,
    /// The variables of this process that it does not get.
    pub withheld: Vec<&'static str>,
    /// The content of its standard input.
    pub input: Bytes,
}

/// What the threads of a pool do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pool {
    /// Tasks that serve clients.
    Workers,
    /// Long computations, by [`Spawn::blocking`]. They give way to all other threads.
    Background,
}

#[async_trait]
pub trait Spawn: Send + Sync {
    fn spawn(&self, task: BoxTask) -> Box<dyn Abort>;
    /// Runs work that blocks, without blocking the tasks.
    fn blocking(&self, work: Box<dyn FnOnce() + Send>);
    /// Starts threads with their own tasks. They end with their last handle, or with this world. `None` in a world with
    /// one thread.
    ///
    /// # Errors
    /// Those of the operating system.
    fn pool(&self, _pool: Pool, _threads: usize) -> io::Result<Option<Arc<dyn Spawn>>> {
        Ok(None)
    }
    /// How many processors this process may use.
    fn processors(&self) -> usize {
        1
    }
    /// How many bytes of memory this process may use now, if the world knows it. That can change at any time.
    fn memory_limit(&self) -> Option<u64> {
        None
    }
    /// How many of `limit` bytes of memory this process really uses, if the world knows it. Unlike [`Spawn::usage`], it is
    /// cheap. Some limits of a system also count memory that is only reserved, or that the sockets of this process hold.
    fn memory_used(&self, _limit: u64) -> Option<u64> {
        None
    }
    /// How many bytes of memory this process can have beside the others in its container: its own, and the free ones.
    /// `None` outside a container.
    fn memory_available(&self) -> Option<u64> {
        None
    }
    /// Makes the allocator return the freed memory that it keeps for idle threads. It does not wait for them.
    fn trim_memory(&self) {}
    /// The register that these tasks report to. See [`World::with_problems`].
    fn problems(&self) -> Option<Problems> {
        None
    }
    /// Starts a program with its arguments. It inherits no open files. Some test worlds have no programs.
    async fn program(&self, _words: &[String], _given: &Given) -> io::Result<Box<dyn Program>> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Describes the machine, and the disk that contains a directory. Some test worlds have no description.
    async fn machine(&self, _dir: &Path) -> io::Result<Machine> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// What this process uses, if the world knows it.
    fn usage(&self) -> Option<Usage> {
        None
    }
    /// An environment variable of this process.
    fn variable(&self, _name: &str) -> Option<String> {
        None
    }
}

/// The task panicked or was aborted, or its world has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the task ended without a result")]
pub struct TaskLost;

/// A running task. Awaiting it returns the result. Dropping it does not stop the task.
pub struct Task<T> {
    result: oneshot::Receiver<T>,
    abort: Box<dyn Abort>,
}

impl<T> Task<T> {
    /// Stops the task at its next await.
    pub fn abort(&self) {
        self.abort.abort();
    }
}

impl<T> Future for Task<T> {
    type Output = Result<T, TaskLost>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.result).poll(cx).map_err(|_| TaskLost)
    }
}

/// Aborts its task when it is dropped.
pub(super) struct AbortOnDrop<T>(pub Task<T>);

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

pub(super) fn spawn<F>(world: &World, future: F) -> Task<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    let (send, result) = oneshot::channel();
    // An `async` block would hold the future twice: before its first poll, and while it runs.
    let task = world.enter(future.map(|output| {
        // The caller may be gone.
        let _ = send.send(output);
    }));
    Task { result, abort: world.spawn.spawn(Box::pin(task)) }
}

pub(super) async fn blocking<T: Send + 'static>(
    world: &World,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, TaskLost> {
    let (send, result) = oneshot::channel();
    world.spawn.blocking(Box::new(move || {
        let _ = send.send(work());
    }));
    result.await.map_err(|_| TaskLost)
}
