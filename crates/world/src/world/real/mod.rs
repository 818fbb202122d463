//! The real world: this machine. Only this module uses the operating system.
//!
//! Each file implements one trait of [`crate::world`] with system calls, and decides nothing. What differs between
//! platforms is in the folder `platform`.

// Clippy denies these calls in all other modules.
#![allow(clippy::disallowed_methods)]

mod blocking;
pub mod child;
mod clock;
mod disk;
#[doc(hidden)]
pub mod heap;
mod net;
mod output;
pub mod owner;
mod platform;
pub mod process;
mod resolver;
pub mod shell;
mod stream;
pub mod supervise;
mod threads;
#[doc(hidden)]
pub mod trim;
mod wake;

use std::future::Future;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;

use super::{Abort, BoxTask, Entropy, Given, Machine, Program, Spawn, Usage, World};
use crate::limits::MIB;

pub use clock::RealClock;
pub use disk::RealDisk;
pub use net::RealNetwork;
#[doc(hidden)]
pub use platform::systemd;
pub use platform::{Signals, is_file_name, sync_dir};

/// Stack size of each thread in a debug build, where the deepest schema validation needs more than the default of 2 MiB.
const DEBUG_THREAD_STACK: usize = 12 * MIB;

pub fn world() -> World {
    World {
        clock: Arc::new(RealClock),
        net: Arc::new(RealNetwork),
        disk: Arc::new(RealDisk::new()),
        entropy: Arc::new(RealEntropy),
        spawn: Arc::new(RealSpawn),
    }
}

const THREAD_STACK: usize = if cfg!(debug_assertions) { DEBUG_THREAD_STACK } else { crate::limits::THREAD_STACK };

/// Runs a future on this thread. Its world starts all tasks here, whichever thread asks, and can start [pools](World::pool).
///
/// # Errors
/// If the operating system provides no event queue.
pub fn block_on<F: Future>(future: impl FnOnce(World) -> F) -> io::Result<F::Output> {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.thread_stack_size(THREAD_STACK).enable_all().build()?;
    let world = World { spawn: Arc::new(threads::RuntimeThreads::of(runtime.handle().clone())), ..world() };
    let output = runtime.block_on(world.enter(future(world.clone())));
    // Does not wait for blocking work, such as a sync. It is safe to interrupt.
    runtime.shutdown_background();
    Ok(output)
}

pub struct RealEntropy;

impl Entropy for RealEntropy {
    fn fill(&self, buffer: &mut [u8]) {
        // Without random bytes nothing is safe. This cannot fail after the boot.
        getrandom::fill(buffer).expect("the operating system has randomness");
    }
}

pub struct RealSpawn;

#[async_trait]
impl Spawn for RealSpawn {
    fn spawn(&self, task: BoxTask) -> Box<dyn Abort> {
        Box::new(TokioTask(tokio::spawn(task)))
    }

    fn blocking(&self, work: Box<dyn FnOnce() + Send>) {
        tokio::task::spawn_blocking(work);
    }

    async fn program(&self, words: &[String], given: &Given) -> io::Result<Box<dyn Program>> {
        // Starting a program can block the thread for a millisecond.
        let (words, given) = (words.to_vec(), given.clone());
        let program = PathBuf::from(words.first().map_or("", String::as_str));
        Ok(Box::new(blocking::on_path(&program, move |_| platform::Running::start(&words, &given)).await?))
    }

    async fn machine(&self, dir: &Path) -> io::Result<Machine> {
        blocking::on_path(dir, platform::describe).await
    }

    fn processors(&self) -> usize {
        // Follows the affinity and the quota of the cgroup.
        std::thread::available_parallelism().map_or(1, usize::from)
    }

    fn memory_limit(&self) -> Option<u64> {
        platform::memory_limit()
    }

    fn memory_used(&self, limit: u64) -> Option<u64> {
        platform::memory_used(limit)
    }

    fn memory_available(&self) -> Option<u64> {
        platform::memory_available()
    }

    fn trim_memory(&self) {
        trim::request();
    }

    fn usage(&self) -> Option<Usage> {
        platform::usage()
    }

    fn variable(&self, name: &str) -> Option<String> {
        std::env::var(name).ok()
    }
}

struct TokioTask(tokio::task::JoinHandle<()>);

impl Abort for TokioTask {
    fn abort(&self) {
        self.0.abort();
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Signal {
    /// Ctrl-C, and Ctrl-Break on Windows.
    Interrupt,
    /// From `kill` and systemd. On Windows: the service is stopped, or the console is closed.
    Terminate,
    /// `kill -HUP`, or `paramchange` for a Windows service: reload the configuration.
    Hangup,
}
