//! The world: everything that a node uses outside itself.
//!
//! A [`World`] consists of a clock, a network, a disk, a source of randomness, and a place to run tasks. A node gets a
//! world at its start and uses nothing else. So the same code runs on a real machine ([`real`]) and in a simulator. No
//! feature, `cfg` or global variable chooses between them.
//!
//! Start with [`World`]. Each of the five traits has its own file.

mod address;
mod clock;
mod disk;
mod entropy;
mod fault_point;
#[doc(hidden)]
pub mod isolated;
mod machine;
mod memory;
mod net;
#[doc(hidden)]
pub mod problems;
pub mod real;
#[doc(hidden)]
pub mod retry;
#[doc(hidden)]
pub mod scoped;
mod spawn;
mod timeout;

use std::cell::RefCell;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use timeout::Timeout;

pub use clock::{Clock, Instant, Sleep, WallTime};
pub use disk::{Disk, File, FileType, Lock, OpenMode};
pub use entropy::{CallFault, Entropy};
pub use fault_point::{FaultPoint, InjectedFault};
pub use machine::{Machine, Space, Usage};
pub use memory::MemoryDisk;
pub use net::{
    BoxListener, BoxStream, Connection, Control, Interface, Link, Listener, Network, Requester, Socket, SocketOwner,
    Stream,
};
pub use problems::{Problem, ProblemKind, Problems, Severity};
pub use spawn::{Abort, BoxTask, Given, Pool, Program, Spawn, Task, TaskLost};

/// Cloning it copies five pointers.
#[derive(Clone)]
pub struct World {
    pub clock: Arc<dyn Clock>,
    /// Sockets and host names.
    pub net: Arc<dyn Network>,
    pub disk: Arc<dyn Disk>,
    pub entropy: Arc<dyn Entropy>,
    /// Tasks, blocking work, and other programs.
    pub spawn: Arc<dyn Spawn>,
}

thread_local! {
    /// The world of the running task. openraft's runtime consists of static functions, and `raft::runtime` finds the
    /// world here.
    static CURRENT: RefCell<Option<World>> = const { RefCell::new(None) };
}

impl World {
    /// Starts a task. Dropping the handle does not stop it, [`Task::abort`] does.
    pub fn spawn<F>(&self, future: F) -> Task<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        spawn::spawn(self, future)
    }

    /// Runs work that blocks, without blocking the tasks.
    ///
    /// # Errors
    /// [`TaskLost`] if the work panicked or the world is shutting down.
    pub async fn blocking<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, TaskLost> {
        spawn::blocking(self, work).await
    }

    /// The same world with its tasks on new threads. In a world with one thread, or for no threads, it is this one.
    ///
    /// # Errors
    /// Those of the operating system.
    pub fn pool(&self, pool: Pool, threads: usize) -> std::io::Result<World> {
        let spawn = if threads == 0 { None } else { self.spawn.pool(pool, threads)? };
        Ok(World { spawn: spawn.unwrap_or_else(|| self.spawn.clone()), ..self.clone() })
    }

    /// Runs a future on the threads of this world, for a caller on any thread. Dropping the result aborts it.
    ///
    /// # Errors
    /// [`TaskLost`] if it panicked or the world is shutting down.
    pub async fn run<T: Send + 'static>(&self, future: Pin<Box<dyn Future<Output = T> + Send>>) -> Result<T, TaskLost> {
        (&mut spawn::AbortOnDrop(self.spawn(future)).0).await
    }

    pub fn sleep(&self, duration: Duration) -> Sleep {
        self.clock.sleep(duration)
    }

    /// The result of a future, or `None` if it takes longer than `duration`.
    pub fn timeout<F: Future>(&self, duration: Duration, future: F) -> impl Future<Output = Option<F::Output>> {
        Timeout::new(&*self.clock, duration, future)
    }

    /// Makes this world the current one while the future runs. See [`World::current`].
    pub fn enter<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        InWorld { world: Some(self.clone()), future }
    }

    /// Gives `read` the world of the running task.
    ///
    /// # Panics
    /// Outside a task of [`World::spawn`] or [`World::enter`]. This is a bug in the caller.
    pub fn current<T>(read: impl FnOnce(&World) -> T) -> T {
        CURRENT
            .with_borrow(|world| read(world.as_ref().expect("raft code runs only inside World::spawn or World::enter")))
    }
}

pin_project_lite::pin_project! {
    /// Moves the world into the thread-local variable and back, so a poll needs no reference counting.
    struct InWorld<F> {
        world: Option<World>,
        #[pin]
        future: F,
    }
}

impl<F: Future> Future for InWorld<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let _exit = RestoreWorldGuard { outer: CURRENT.replace(this.world.take()), world: this.world };
        this.future.poll(cx)
    }
}

/// Restores both worlds, also after a panic.
struct RestoreWorldGuard<'a> {
    outer: Option<World>,
    world: &'a mut Option<World>,
}

impl Drop for RestoreWorldGuard<'_> {
    fn drop(&mut self) {
        *self.world = CURRENT.replace(self.outer.take());
    }
}
