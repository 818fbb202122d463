//! The scenario of `cargo sim --example`: only the processes of a user's program.

use std::time::Duration;

use super::Scene;
use super::scenario::Scenario;
use crate::nemesis::{Fault, FaultKind, PlannedFault};
use crate::rng::Rng;
use crate::workload::processes::{self, ProcessesWorkload, Program};
use crate::world::entropy::Limits;

pub(super) const NAME: &str = "example";

/// The scenario in which processes run this program.
pub fn scenario<P: Program>() -> &'static Scenario {
    const {
        &Scenario {
            name: NAME,
            about: "processes run your own code, and stand still, while servers are cut off, pause and crash",
            nodes: Some(3),
            features: &[],
            faults: &[
                FaultKind::Partition,
                FaultKind::Pause,
                FaultKind::Latency,
                FaultKind::Kill,
                FaultKind::Power,
                FaultKind::Clock,
            ],
            only: &[processes::NAME],
            shape: shape::<P>,
            aim: |_| {},
            weight: 0,
        }
    }
}

fn shape<P: Program>(scene: &mut Scene) {
    scene.the::<ProcessesWorkload>().set::<P>();
    // A freeze stops all processes of a host, so the others must be on a second one.
    (scene.spare, scene.sites, scene.limits, scene.tampers) = (0, 2, Limits::Real, false);
    (scene.span, scene.tick) = (Duration::from_secs(40), Duration::from_millis(10));
}

/// The two hosts stand still in turn. So a freeze mostly hits the processes that took over during the last one.
pub(super) fn plan_freezes(scene: &mut Scene) {
    let (mut rng, mut until) = (Rng::named(scene.seed, NAME), Duration::from_secs(2));
    for site in (0..scene.sites).cycle() {
        let at = until + rng.within(Duration::from_secs(3));
        if at >= scene.span {
            return;
        }
        until = at + rng.within(Duration::from_secs(8));
        scene.draw.plan.push(PlannedFault { at, until, fault: Fault::of(FaultKind::Freeze, site) });
    }
}
