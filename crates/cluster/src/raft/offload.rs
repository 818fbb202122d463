//! Takes long work off raft's thread: applying a heavy entry, and freeing the rows of an old state.

use std::io;
use std::time::Duration;

use crate::limits;
use crate::sync::{Mutex, MutexExt};
use crate::world::{FaultPoint, Instant, World};

/// Runs the heavy steps of the state machine, one at a time.
pub(super) struct Offload {
    world: World,
    busy: Mutex<Busy>,
}

#[derive(Default)]
struct Busy {
    /// The time of the steps that have ended.
    total: Duration,
    /// The start of the running one.
    since: Option<Instant>,
}

impl Offload {
    pub(super) fn new(world: &World) -> Self {
        Offload { world: world.clone(), busy: Mutex::default() }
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
        *self.busy.locked() = Busy { total, since: None };
        result.map_err(io::Error::other)
    }

    /// The time of all steps so far.
    pub(super) fn busy_time(&self) -> Duration {
        let busy = self.busy.locked();
        busy.total + busy.since.map_or(Duration::ZERO, |since| self.world.clock.now().since(since))
    }

    /// Frees a state that is no longer published, after its readers have let go of it.
    pub(super) fn retire(&self, state: impl Send + 'static) {
        let state = Large::new(&self.world, state);
        let readers = self.world.sleep(limits::RETIRED_STATE);
        self.world.spawn(async move {
            readers.await;
            drop(state);
        });
    }
}

/// A value that can be the last owner of millions of rows. However it is dropped, a blocking thread frees them.
pub(super) struct Large<T: Send + 'static> {
    world: World,
    value: Option<Box<T>>,
}

impl<T: Send + 'static> Large<T> {
    pub(super) fn new(world: &World, value: T) -> Self {
        Large { world: world.clone(), value: Some(Box::new(value)) }
    }

    pub(super) fn into_inner(mut self) -> T {
        *self.value.take().expect("only this and `drop` take the value")
    }
}

impl<T: Send + 'static> Drop for Large<T> {
    fn drop(&mut self) {
        if let Some(value) = self.value.take() {
            self.world.spawn.blocking(Box::new(move || drop(value)));
        }
    }
}
