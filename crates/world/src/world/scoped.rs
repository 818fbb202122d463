//! A world with what belongs to one node, and not to its machine: a configured limit of memory, and its problems.

use std::io;
use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;

use super::{Abort, BoxTask, Given, Machine, Pool, Problems, Program, Spawn, Usage, World};

impl World {
    /// The same world with another [`Spawn::memory_limit`], which its pools inherit.
    pub fn with_memory_limit(&self, bytes: u64) -> World {
        self.scoped(Some(MemoryLimit::Exactly(bytes)), None)
    }

    /// The same world with an empty register of problems, which its pools share.
    pub fn with_problems(&self) -> World {
        self.scoped(None, Some(Problems::new(self.clock.clone())))
    }

    /// The register of the node that runs in this world. Outside a node, each call returns an empty one.
    pub fn problems(&self) -> Problems {
        self.spawn.problems().unwrap_or_else(|| Problems::new(self.clock.clone()))
    }

    fn scoped(&self, memory_limit: Option<MemoryLimit>, problems: Option<Problems>) -> World {
        let overrides = ScopedOverrides { inner: self.spawn.clone(), memory_limit, problems, hides_host: false };
        World { spawn: Arc::new(overrides), ..self.clone() }
    }

    /// The same world without programs and environment variables, also in its pools.
    pub(super) fn without_host(&self) -> World {
        let overrides =
            ScopedOverrides { inner: self.spawn.clone(), memory_limit: None, problems: None, hides_host: true };
        World { spawn: Arc::new(overrides), ..self.clone() }
    }
}

/// The same world with a [`Spawn::memory_limit`] of at most so many bytes. It follows a lower limit of `world`.
pub fn cap_memory(world: &World, bytes: u64) -> World {
    world.scoped(Some(MemoryLimit::AtMost(bytes)), None)
}

#[derive(Clone, Copy)]
enum MemoryLimit {
    Exactly(u64),
    AtMost(u64),
}

/// What is `None` comes from `inner`.
#[derive(Clone)]
struct ScopedOverrides {
    inner: Arc<dyn Spawn>,
    memory_limit: Option<MemoryLimit>,
    problems: Option<Problems>,
    hides_host: bool,
}

#[async_trait]
#[deny(clippy::missing_trait_methods)]
impl Spawn for ScopedOverrides {
    fn memory_limit(&self) -> Option<u64> {
        match self.memory_limit {
            Some(MemoryLimit::Exactly(bytes)) => Some(bytes),
            Some(MemoryLimit::AtMost(bytes)) => self.inner.memory_limit().into_iter().chain([bytes]).min(),
            None => self.inner.memory_limit(),
        }
    }

    fn memory_used(&self, limit: u64) -> Option<u64> {
        self.inner.memory_used(limit)
    }

    fn memory_available(&self) -> Option<u64> {
        self.inner.memory_available()
    }

    fn trim_memory(&self) {
        self.inner.trim_memory();
    }

    fn problems(&self) -> Option<Problems> {
        self.problems.clone().or_else(|| self.inner.problems())
    }

    fn pool(&self, pool: Pool, threads: usize) -> io::Result<Option<Arc<dyn Spawn>>> {
        Ok(self
            .inner
            .pool(pool, threads)?
            .map(|inner| Arc::new(ScopedOverrides { inner, ..self.clone() }) as Arc<dyn Spawn>))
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
        if self.hides_host { Err(super::isolated::refusal()) } else { self.inner.program(words, given).await }
    }

    async fn machine(&self, dir: &Path) -> io::Result<Machine> {
        self.inner.machine(dir).await
    }

    fn usage(&self) -> Option<Usage> {
        self.inner.usage()
    }

    fn variable(&self, name: &str) -> Option<String> {
        if self.hides_host { None } else { self.inner.variable(name) }
    }
}
