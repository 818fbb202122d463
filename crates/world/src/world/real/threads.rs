//! Threads with their own tasks: the first thread of a world, and its pools. Each has its own runtime, so the tasks and
//! sockets of one never wait for those of another.

use std::cell::Cell;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use async_trait::async_trait;
use tokio::runtime::{Builder, Handle, RuntimeFlavor};
use tokio::sync::oneshot;

use super::{RealSpawn, TokioTask, platform, trim, wake};
use crate::world::{Abort, BoxTask, Given, Machine, Pool, Program, Spawn, Usage};

/// How long the end of a pool waits for its threads to drop their tasks.
const SHUTDOWN: Duration = Duration::from_secs(1);

thread_local! {
    /// The number of this thread's pool, or 0.
    pub(super) static POOL: Cell<usize> = const { Cell::new(0) };
}

pub(super) struct RuntimeThreads {
    runtime: Handle,
    /// Dropping the sender ends the pool.
    pool: Option<(Pool, oneshot::Sender<()>)>,
}

impl RuntimeThreads {
    pub fn of(runtime: Handle) -> RuntimeThreads {
        RuntimeThreads { runtime, pool: None }
    }
}

#[async_trait]
impl Spawn for RuntimeThreads {
    fn spawn(&self, task: BoxTask) -> Box<dyn Abort> {
        Box::new(TokioTask(match self.runtime.runtime_flavor() {
            RuntimeFlavor::CurrentThread => self.runtime.spawn(wake::batched(task)),
            _ => self.runtime.spawn(task),
        }))
    }

    fn blocking(&self, work: Box<dyn FnOnce() + Send>) {
        match self.pool {
            Some((Pool::Background, _)) => drop(self.runtime.spawn(async { work() })),
            _ => drop(self.runtime.spawn_blocking(work)),
        }
    }

    fn pool(&self, pool: Pool, threads: usize) -> io::Result<Option<Arc<dyn Spawn>>> {
        static POOLS: AtomicUsize = AtomicUsize::new(1);
        let number = POOLS.fetch_add(1, Ordering::Relaxed);
        // This scheduler runs tasks in their order, so more responses share a write. The other prefers the newest task.
        let is_alone = pool == Pool::Workers && threads == 1;
        let mut builder = if is_alone { Builder::new_current_thread() } else { Builder::new_multi_thread() };
        match pool {
            Pool::Workers => builder.thread_name("worker").on_thread_start(move || POOL.set(number)),
            Pool::Background => builder.thread_name("background").on_thread_start(platform::lower_thread_priority),
        };
        let runtime = builder.worker_threads(threads).thread_stack_size(super::THREAD_STACK).enable_all().build()?;
        let (handle, (stop, stopped), (alive, dropped)) =
            (runtime.handle().clone(), oneshot::channel(), oneshot::channel());
        let thread = thread::Builder::new().name(if is_alone { "worker" } else { "pool" }.into()).spawn(move || {
            POOL.set(number);
            let _ = runtime.block_on(stopped);
            runtime.shutdown_timeout(SHUTDOWN);
        })?;
        let owner = RuntimeOwner(Some((stop, thread)));
        let trimming = trim::serve(handle.clone(), threads);
        self.runtime.spawn(async move {
            tokio::select! {
                biased;
                _ = dropped => {}
                () = trimming => {}
            }
            drop(owner);
        });
        Ok(Some(Arc::new(RuntimeThreads { runtime: handle, pool: Some((pool, alive)) })))
    }

    fn processors(&self) -> usize {
        RealSpawn.processors()
    }

    async fn program(&self, words: &[String], given: &Given) -> io::Result<Box<dyn Program>> {
        RealSpawn.program(words, given).await
    }

    async fn machine(&self, dir: &Path) -> io::Result<Machine> {
        RealSpawn.machine(dir).await
    }

    fn memory_limit(&self) -> Option<u64> {
        RealSpawn.memory_limit()
    }

    fn memory_used(&self, limit: u64) -> Option<u64> {
        RealSpawn.memory_used(limit)
    }

    fn memory_available(&self) -> Option<u64> {
        RealSpawn.memory_available()
    }

    fn trim_memory(&self) {
        RealSpawn.trim_memory();
    }

    fn usage(&self) -> Option<Usage> {
        RealSpawn.usage()
    }

    fn variable(&self, name: &str) -> Option<String> {
        RealSpawn.variable(name)
    }
}

/// Ends a runtime. Its tasks can hold ports and files, which the next node of this process may want.
struct RuntimeOwner(Option<(oneshot::Sender<()>, thread::JoinHandle<()>)>);

impl Drop for RuntimeOwner {
    fn drop(&mut self) {
        let Some((stop, thread)) = self.0.take() else { return };
        drop(stop);
        let _ = thread.join();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;
    use crate::world::real::block_on;

    #[test]
    fn tasks_run_in_the_world_that_starts_them_and_end_with_the_first_one() {
        let (held, dropped) = mpsc::channel::<()>();
        let run = block_on(async |world| {
            let (workers, first) = (world.pool(Pool::Workers, 1).unwrap(), thread::current().id());
            let ids = async move { (thread::current().id(), world.spawn(async { thread::current().id() }).await) };
            let (worker, back) = workers.spawn(ids).await.unwrap();
            assert!(worker != first && back == Ok(first));
            let keeps = (workers.clone(), held);
            workers.spawn(async move { drop((std::future::pending::<()>().await, keeps)) });
        });
        run.unwrap();
        assert_eq!(dropped.recv_timeout(Duration::from_secs(60)), Err(mpsc::RecvTimeoutError::Disconnected));
    }

    #[test]
    fn a_stream_that_has_moved_does_not_need_the_thread_that_accepted_it() {
        let run = block_on(async |world| {
            let listener = world.net.listen(([127, 0, 0, 1], 0).into()).await.unwrap();
            let mut client = world.net.connect(listener.local_addr().unwrap()).await.unwrap();
            let (mut server, _) = listener.accept().await.unwrap();
            let (workers, (send, received)) = (world.pool(Pool::Workers, 1).unwrap(), mpsc::channel());
            workers.spawn(async move {
                let (byte, _) = tokio::join!(server.read_u8(), client.write_u8(7));
                send.send(byte.unwrap())
            });
            // Blocks this thread and its event queue.
            assert_eq!(received.recv_timeout(Duration::from_secs(60)), Ok(7));
        });
        run.unwrap();
    }
}
