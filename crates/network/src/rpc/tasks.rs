//! Running tasks with numbers, so that they can be counted and stopped.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex};

use super::hold;
use crate::world::{Task, World};

/// The running tasks. `None` after [`ConnectionTasks::stop`].
pub(super) struct ConnectionTasks(Mutex<Option<BTreeMap<u64, Task<()>>>>);

impl ConnectionTasks {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(ConnectionTasks(Mutex::new(Some(BTreeMap::new()))))
    }

    /// Runs a task with a number that is not in use. Does nothing after [`ConnectionTasks::stop`].
    pub(super) fn spawn(
        self: &Arc<Self>,
        world: &World,
        number: u64,
        future: impl Future<Output = ()> + Send + 'static,
    ) {
        // The lock is held until the task is in the map, so that a task which ends at once finds its number.
        let mut running = hold(&self.0);
        if let Some(running) = running.as_mut() {
            let tasks = self.clone();
            let task = world.spawn(async move {
                // Created inside of the task. A world that is ending may drop the task while this function holds the
                // lock.
                let _forget = TaskRemovalGuard { tasks, number };
                future.await;
            });
            running.insert(number, task);
        }
    }

    pub(super) fn len(&self) -> usize {
        hold(&self.0).as_ref().map_or(0, BTreeMap::len)
    }

    pub(super) fn contains(&self, number: u64) -> bool {
        hold(&self.0).as_ref().is_some_and(|running| running.contains_key(&number))
    }

    /// Aborts a task, if it is running.
    pub(super) fn abort(&self, number: u64) {
        let task = hold(&self.0).as_mut().and_then(|running| running.remove(&number));
        if let Some(task) = task {
            task.abort();
        }
    }

    /// Aborts all tasks and allows no new ones. Returns them, to wait for their end.
    pub(super) fn stop(&self) -> Vec<Task<()>> {
        let stopped: Vec<_> = hold(&self.0).take().unwrap_or_default().into_values().collect();
        stopped.iter().for_each(Task::abort);
        stopped
    }
}

/// Removes the number of a task when the task ends.
struct TaskRemovalGuard {
    tasks: Arc<ConnectionTasks>,
    number: u64,
}

impl Drop for TaskRemovalGuard {
    fn drop(&mut self) {
        let ended = hold(&self.tasks.0).as_mut().and_then(|running| running.remove(&self.number));
        // Dropped after the lock is released, because dropping a task may run any code of the world.
        drop(ended);
    }
}

/// Stops the tasks when it is dropped, so that no call outlives its connection.
pub(super) struct StopOnDrop(pub(super) Arc<ConnectionTasks>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.stop();
    }
}
