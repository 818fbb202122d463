//! Wakes the tasks of another thread in batches.
//!
//! The first thread and a single worker hand each other work for every request. If each wake crossed at once, the other
//! thread would wake up, do one request, and sleep again. So a thread first runs the tasks that it has ready, and then
//! sends their wakes together. More requests share a round of raft and a sync.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};

use tokio::runtime::Handle;

use super::threads::POOL;
use crate::world::BoxTask;

thread_local! {
    /// Whether this thread polls a task of [`batched`] now.
    static IS_POLLING: Cell<bool> = const { Cell::new(false) };
    /// The tasks of other threads that it has woken. While there are any, its runtime has a task with a
    /// [`WakeBatchGuard`].
    static BATCH: RefCell<Vec<Arc<BatchedWaker>>> = const { RefCell::new(Vec::new()) };
}

/// A task whose wakes from and to other threads are batched. Its runtime must have only one thread.
pub(super) fn batched(mut task: BoxTask) -> impl Future<Output = ()> {
    let mut waker = None;
    poll_fn(move |cx| {
        // A task keeps its waker and its thread.
        let new = || Arc::new(BatchedWaker { waker: cx.waker().clone(), pool: POOL.get(), runtime: Handle::current() });
        let _polling = PollingFlagGuard(IS_POLLING.replace(true));
        task.as_mut().poll(&mut Context::from_waker(waker.get_or_insert_with(|| Waker::from(new()))))
    })
}

/// Restores [`IS_POLLING`], also after a panic.
struct PollingFlagGuard(bool);

impl Drop for PollingFlagGuard {
    fn drop(&mut self) {
        IS_POLLING.set(self.0);
    }
}

struct BatchedWaker {
    waker: Waker,
    pool: usize,
    runtime: Handle,
}

impl Wake for BatchedWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if POOL.get() == self.pool || !IS_POLLING.get() {
            return self.waker.wake_by_ref();
        }
        let is_first = BATCH.with_borrow_mut(|batch| {
            batch.push(self.clone());
            batch.len() == 1
        });
        if is_first {
            let flush = WakeBatchGuard;
            // It runs after the tasks that are ready now.
            tokio::spawn(async move { drop(flush) });
        }
    }
}

/// Sends the batch when it is dropped. So a runtime that ends sends it, too.
struct WakeBatchGuard;

impl Drop for WakeBatchGuard {
    fn drop(&mut self) {
        for tasks in BATCH.take().chunk_by(|one, other| one.pool == other.pool) {
            if let [only] = tasks {
                only.waker.wake_by_ref();
            } else {
                // tokio makes a system call for each task that another thread wakes.
                let (runtime, tasks) = (&tasks[0].runtime, tasks.to_vec());
                runtime.spawn(async move { tasks.iter().for_each(|task| task.waker.wake_by_ref()) });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::future::join_all;
    use tokio::sync::oneshot;

    use crate::world::real::block_on;
    use crate::world::{Pool, Task, World};

    /// Tasks that wait for a number each, in turns of three on these worlds.
    async fn waiting(worlds: &[World]) -> (Vec<oneshot::Sender<usize>>, Vec<Task<usize>>) {
        let wait = |number: usize| {
            let (sender, receiver) = oneshot::channel();
            (sender, worlds[number / 3 % worlds.len()].spawn(async { receiver.await.unwrap() }))
        };
        let all = (0..10).map(wait).unzip();
        // Each runs its tasks in their order, so all of them wait after this.
        join_all(worlds.iter().map(|world| world.spawn(async {}))).await;
        all
    }

    async fn assert_woken(world: &World, tasks: Vec<Task<usize>>) {
        let woken = world.timeout(Duration::from_secs(60), join_all(tasks)).await.unwrap();
        assert!(woken.into_iter().map(Result::unwrap).eq(0..10));
    }

    #[test]
    fn every_thread_wakes_the_tasks_of_all_threads_also_in_a_poll_that_panics() {
        let run = block_on(async |world| {
            let [one, other] = [1, 1].map(|threads| world.pool(Pool::Workers, threads).unwrap());
            let worlds = [world.clone(), one, other];
            for waking in &worlds {
                let (senders, tasks) = waiting(&worlds).await;
                let sent = waking.spawn(async move {
                    (0..).zip(senders).for_each(|(number, sender)| sender.send(number).unwrap());
                    panic!("after all wakes");
                });
                assert!(sent.await.is_err());
                assert_woken(&world, tasks).await;
            }
        });
        run.unwrap();
    }
}
