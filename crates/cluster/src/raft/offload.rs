//! Takes long work off raft's thread: applying a heavy entry, and freeing the rows of an old state.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;

use crate::sync::{Mutex, MutexExt};
use crate::world::{FaultPoint, Instant, World};

/// How long the state from before a heavy entry is retained, so that no read request has to free its memory.
const RETIRED_STATE: Duration = Duration::from_secs(2);

/// Runs the heavy steps of the state machine, one at a time.
pub(super) struct HeavyWorkOffloader {
    world: World,
    busy: Mutex<OffloadBusyTime>,
    /// Retired states are freed one at a time. Hundreds can be due together, and each would get a thread with its stack.
    freeing: Arc<Semaphore>,
}

#[derive(Default)]
struct OffloadBusyTime {
    /// The time of the steps that have ended.
    total: Duration,
    /// The start of the running one.
    since: Option<Instant>,
}

impl HeavyWorkOffloader {
    pub(super) fn new(world: &World) -> Self {
        HeavyWorkOffloader { world: world.clone(), busy: Mutex::default(), freeing: Arc::new(Semaphore::new(1)) }
    }

    /// # Errors
    /// The step has panicked, or the process ends.
    pub(super) async fn run<T: Send + 'static>(&self, step: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
        let world = &self.world;
        self.busy.locked().since = Some(world.clock.now());
        let simulated = world.entropy.computation_time();
        if !simulated.is_zero() {
            world.sleep(simulated).await;
        }
        world.stall_point(FaultPoint::HeavyEntry).await;
        let result = world.blocking(step).await;
        let total = self.busy_time();
        *self.busy.locked() = OffloadBusyTime { total, since: None };
        result.map_err(io::Error::other)
    }

    /// The time of all steps so far.
    pub(super) fn busy_time(&self) -> Duration {
        let busy = self.busy.locked();
        busy.total + busy.since.map_or(Duration::ZERO, |since| self.world.clock.now().since(since))
    }

    /// Frees a state that is no longer published, after its readers have let go of it.
    pub(super) fn retire(&self, state: impl Send + 'static) {
        let state = DropInBackground::new(&self.world, state);
        let (world, freeing) = (self.world.clone(), self.freeing.clone());
        let readers = world.sleep(RETIRED_STATE);
        self.world.spawn(async move {
            readers.await;
            let _permit = freeing.acquire().await;
            let _ = world.blocking(move || drop(state.into_inner())).await;
        });
    }
}

/// A value that can be the last owner of millions of rows. However it is dropped, a blocking thread frees them.
pub(super) struct DropInBackground<T: Send + 'static> {
    world: World,
    value: Option<Box<T>>,
}

impl<T: Send + 'static> DropInBackground<T> {
    pub(super) fn new(world: &World, value: T) -> Self {
        DropInBackground { world: world.clone(), value: Some(Box::new(value)) }
    }

    pub(super) fn into_inner(mut self) -> T {
        *self.value.take().expect("only this and `drop` take the value")
    }
}

impl<T: Send + 'static> Drop for DropInBackground<T> {
    fn drop(&mut self) {
        if let Some(value) = self.value.take() {
            self.world.spawn.blocking(Box::new(move || drop(value)));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

    use super::*;
    use crate::world::real::block_on;

    #[test]
    fn states_that_are_due_together_take_one_thread() {
        static RUNNING: AtomicUsize = AtomicUsize::new(0);
        static PEAK: AtomicUsize = AtomicUsize::new(0);
        static FREED: AtomicUsize = AtomicUsize::new(0);
        struct SlowState;
        impl Drop for SlowState {
            #[allow(clippy::disallowed_methods, reason = "it stands for the work of freeing")]
            fn drop(&mut self) {
                PEAK.fetch_max(RUNNING.fetch_add(1, SeqCst) + 1, SeqCst);
                std::thread::sleep(Duration::from_millis(5));
                RUNNING.fetch_sub(1, SeqCst);
                FREED.fetch_add(1, SeqCst);
            }
        }
        block_on(async |world| {
            let offload = HeavyWorkOffloader::new(&world);
            (0..20).for_each(|_| offload.retire(SlowState));
            while FREED.load(SeqCst) < 20 {
                world.sleep(Duration::from_millis(10)).await;
            }
        })
        .unwrap();
        assert_eq!(PEAK.load(SeqCst), 1);
    }
}
