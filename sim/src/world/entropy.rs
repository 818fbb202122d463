//! Randomness of one process: the same bytes for the same seed, machine and start.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate::world::{CallFault, Entropy, FaultPoint, InjectedFault};

use super::fault_points::FaultPoints;
use super::{Machine, hold};
use crate::event;
use crate::reached;
use crate::rng::Rng;
use crate::trace;

/// The size of the log, and of the batches, chunks, windows and caches of the nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limits {
    /// As in production.
    Real,
    /// 64 times smaller, but at least 16. So they keep their proportions, and a link stays busy.
    Scaled,
    /// Up to their square root, which suits counts and bytes alike: 64 messages become 1 to 8, and 1 MiB becomes 128 to
    /// 1,024 bytes.
    Tiny,
}

/// See the module.
pub struct SimEntropy {
    rng: Mutex<Rng>,
    limits: Limits,
    /// How many of a thousand calls to other nodes fail. 0 while that fault is off.
    failing_calls: Arc<AtomicU64>,
    fault_points: Arc<FaultPoints>,
}

impl SimEntropy {
    /// Draws from `rng`, and injects the faults that are set on `machine`.
    pub fn new(rng: Rng, machine: &Machine) -> Self {
        SimEntropy {
            rng: Mutex::new(rng),
            limits: machine.limits,
            failing_calls: machine.failing_calls.clone(),
            fault_points: machine.fault_points.clone(),
        }
    }
}

impl Entropy for SimEntropy {
    fn fill(&self, buffer: &mut [u8]) {
        hold(&self.rng).fill(buffer);
    }

    /// While calls fail, timeouts are much shorter, so that the code behind a long timeout runs too.
    fn timeout(&self, longest: Duration) -> Duration {
        if self.failing_calls.load(Ordering::Relaxed) > 0 { longest / 16 } else { longest }
    }

    /// A quarter of the kinds fail in every second call, so that rare calls fail, too, while heartbeats arrive.
    fn call_fault(&self, kind: u8) -> Option<CallFault> {
        let share = Some(self.failing_calls.load(Ordering::Relaxed)).filter(|share| *share > 0)?;
        // Adding `share` makes each fault choose its own quarter of the kinds.
        let mut rng = hold(&self.rng);
        rng.chance(if (u64::from(kind) + share).is_multiple_of(4) { 500 } else { share }).then(|| match rng.below(4) {
            0 => CallFault::RequestLost,
            1 => CallFault::ResponseDelayed(rng.within(Duration::from_secs(3))),
            _ => CallFault::ResponseLost,
        })
    }

    fn computation_time(&self) -> Duration {
        if self.limits == Limits::Tiny { hold(&self.rng).within(Duration::from_millis(60)) } else { Duration::ZERO }
    }

    fn fault_at(&self, point: FaultPoint) -> Option<InjectedFault> {
        let fault = self.fault_points.draw(point, trace::now(), &mut hold(&self.rng))?;
        reached::fired(point);
        event!("point", "{point:?} {fault:?}");
        Some(fault)
    }

    fn portion(&self, max: usize) -> usize {
        let root = max.isqrt() as u64;
        match self.limits {
            Limits::Real => max,
            Limits::Scaled => (max / 64).max(16).min(max),
            Limits::Tiny => hold(&self.rng).between(root.div_ceil(8), root) as usize,
        }
    }
}
