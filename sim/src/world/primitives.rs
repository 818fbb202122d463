//! What an engine gives to the machines of a host: time, sockets and tasks.

use std::sync::Arc;

use quorate::world::{Abort, BoxTask, Network};
pub use quorate_testkit::time::{StandingStill, Time};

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
