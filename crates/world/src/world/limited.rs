//! A world whose limit of memory comes from a setting, and not from its machine.

use std::io;
use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;

use super::{Abort, BoxTask, Given, Machine, Pool, Program, Spawn, Usage, World};

impl World {
    /// The same world with another [`Spawn::memory_limit`], which its pools inherit.
    pub fn with_memory_limit(&self, bytes: u64) -> World {
        World { spawn: Limited::wrap(self.spawn.clone(), bytes), ..self.clone() }
    }
}

struct Limited {
    inner: Arc<dyn Spawn>,
    bytes: u64,
}

impl Limited {
    fn wrap(inner: Arc<dyn Spawn>, bytes: u64) -> Arc<dyn Spawn> {
        Arc::new(Limited { inner, bytes })
    }
}

#[async_trait]
#[deny(clippy::missing_trait_methods)]
impl Spawn for Limited {
    fn memory_limit(&self) -> Option<u64> {
        Some(self.bytes)
    }

    fn pool(&self, pool: Pool, threads: usize) -> io::Result<Option<Arc<dyn Spawn>>> {
        Ok(self.inner.pool(pool, threads)?.map(|pool| Limited::wrap(pool, self.bytes)))
    }

    fn spawn(&self, task: BoxTask) -> Box<dyn Abort> {
        self.inner.spawn(task)
    }

    fn blocking(&self, work: Box<dyn FnOnce() + Send>) {
        self.inner.blocking(work);
    }

    fn processors(&self) -> usize {
        self.inner.processors()
    }

    async fn program(&self, words: &[String], given: &Given) -> io::Result<Box<dyn Program>> {
        self.inner.program(words, given).await
    }

    async fn machine(&self, dir: &Path) -> io::Result<Machine> {
        self.inner.machine(dir).await
    }

    fn usage(&self) -> Option<Usage> {
        self.inner.usage()
    }

    fn variable(&self, name: &str) -> Option<String> {
        self.inner.variable(name)
    }
}
