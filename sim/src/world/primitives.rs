//! What an engine gives to the machines of a host: time, sockets and tasks.

use std::sync::Arc;
use std::time::Duration;

use quorate::world::{Abort, BoxTask, Network, Sleep};

/// The primitives of one host, valid for one start of its process.
#[derive(Clone)]
pub struct Primitives {
    /// Virtual time.
    pub time: Arc<dyn Time>,
    /// Simulated TCP.
    pub net: Arc<dyn Network>,
    /// Runs a task on this host; its crash drops it.
    pub spawn: fn(BoxTask) -> Box<dyn Abort>,
}

/// True virtual time, the same for all hosts.
pub trait Time: Send + Sync {
    /// Since the run began.
    fn elapsed(&self) -> Duration;
    /// Sleeps this long.
    fn sleep(&self, duration: Duration) -> Sleep;
}

/// Time for tests: none passes, and no sleep takes any.
#[cfg(test)]
pub(crate) struct StandingStill;

#[cfg(test)]
impl Time for StandingStill {
    fn elapsed(&self) -> Duration {
        Duration::ZERO
    }

    fn sleep(&self, _: Duration) -> Sleep {
        Box::pin(std::future::ready(()))
    }
}
