//! Random numbers. A simulated world returns the same ones for the same seed.

use std::time::Duration;

use uuid::Uuid;

use super::{FaultPoint, InjectedFault};

/// What a simulated network does to one call between nodes. A real network can do all of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallFault {
    /// The peer does not get the call.
    RequestLost,
    /// The peer executes the call, and its response does not arrive.
    ResponseLost,
    /// The response arrives later by this time.
    ResponseDelayed(Duration),
}

/// The bytes must be good enough for secrets.
pub trait Entropy: Send + Sync {
    fn fill(&self, buffer: &mut [u8]);

    fn u64(&self) -> u64 {
        let mut bytes = [0; 8];
        self.fill(&mut bytes);
        u64::from_le_bytes(bytes)
    }

    /// A random number below `bound`, or 0 if the bound is 0. The remainder prefers small numbers by less than 2^-32,
    /// which does not matter here.
    fn below(&self, bound: u64) -> u64 {
        if bound == 0 { 0 } else { self.u64() % bound }
    }

    /// The size of a batch, a chunk, a window or a cache, where every size from 1 to `max` is correct. The real world
    /// takes the largest. A simulated one can draw a small size, so that its small states reach the bound.
    fn portion(&self, max: usize) -> usize {
        max
    }

    /// How long to try before giving up, where giving up earlier is correct, too. The real world takes the whole time.
    /// A simulated one can shorten it, so that the code behind a long timeout runs.
    fn timeout(&self, longest: Duration) -> Duration {
        longest
    }

    /// What happens to the next call of this kind to another node. The real world leaves that to its network.
    fn call_fault(&self, _kind: u8) -> Option<CallFault> {
        None
    }

    /// The time to add to a long computation. In the real world it takes its own time, and in a simulated one none.
    fn computation_time(&self) -> Duration {
        Duration::ZERO
    }

    /// What happens to the task that passes this point now. In the real world, nothing.
    #[doc(hidden)]
    fn fault_at(&self, _point: FaultPoint) -> Option<InjectedFault> {
        None
    }

    /// A random UUID, version 4.
    fn uuid(&self) -> Uuid {
        let mut bytes = [0; 16];
        self.fill(&mut bytes);
        uuid::Builder::from_random_bytes(bytes).into_uuid()
    }
}
