//! The fault points that are turned on at one machine.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use quorate::world::{FaultPoint, InjectedFault};

use super::hold;
use crate::rng::Rng;

/// Longer than an election timeout.
const LONGEST_STALL: Duration = Duration::from_secs(2);

/// See the module.
#[derive(Default)]
pub struct FaultPoints(Mutex<BTreeMap<FaultPoint, Activation>>);

#[derive(Clone, Copy)]
struct Activation {
    per_mille: u64,
    until: Duration,
}

impl FaultPoints {
    /// Until the time `until`, `per_mille` of a thousand passes of `point` meet a fault.
    pub fn turn_on(&self, point: FaultPoint, per_mille: u64, until: Duration) {
        hold(&self.0).insert(point, Activation { per_mille, until });
    }

    /// The fault of one pass. No stall outlasts the activation, so the checkers know when the fault is over.
    pub fn draw(&self, point: FaultPoint, now: Duration, rng: &mut Rng) -> Option<InjectedFault> {
        let Activation { per_mille, until } = *hold(&self.0).get(&point)?;
        if now >= until || !rng.chance(per_mille) {
            return None;
        }
        // After a failure the point may not be passed again, as when a view is suspended. So only activations with an
        // even `per_mille` inject failures, and the others only stall.
        if point.can_fail() && per_mille.is_multiple_of(2) && rng.chance(600) {
            return Some(InjectedFault::Failure);
        }
        // Most stalls are short, so that a point is passed often.
        let longest = if rng.chance(250) { LONGEST_STALL } else { LONGEST_STALL / 10 };
        Some(InjectedFault::Stall(rng.within(longest).min(until - now)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_point_fires_only_while_it_is_on_and_only_as_it_may() {
        let points = FaultPoints::default();
        let until = Duration::from_millis(50);
        let mut rng = Rng::new(1);
        let mut faults = |point, now| Vec::from_iter((0..100).filter_map(|_| points.draw(point, now, &mut rng)));
        points.turn_on(FaultPoint::Proposal, 1_000, until);
        points.turn_on(FaultPoint::QueryWait, 1_000, until);

        assert!(faults(FaultPoint::Proposal, Duration::ZERO).contains(&InjectedFault::Failure));
        let stalls = faults(FaultPoint::QueryWait, Duration::ZERO);
        let ends_in_time = |fault: &&InjectedFault| matches!(fault, InjectedFault::Stall(time) if *time <= until);
        assert_eq!(stalls.iter().filter(ends_in_time).count(), 100);
        assert_eq!(faults(FaultPoint::Proposal, until), []);
        assert_eq!(faults(FaultPoint::ReadRound, Duration::ZERO), []);
    }
}
