//! The scenario of copies and drills. One server bootstraps the cluster and the others join it, in half of the runs
//! with join tokens. Then come the faults, among which one or two nodes change their addresses. The workload `drills`
//! does the rest.

use std::collections::BTreeSet;
use std::time::Duration;

use super::managed::{self, BOOTSTRAPPED};
use super::scenario::Scenario;
use super::{Scene, SceneOptions, small};
use crate::nemesis::{Fault, FaultKind, PlannedFault};
use crate::rng::Rng;
pub(super) use crate::workload::drills::NAME;
use crate::workload::drills::{DrillsWorkload, STORM};

/// Of a thousand seeds that are neither small nor `managed`, so many draw it.
const PER_MILLE: u64 = 40;

pub const SCENARIO: Scenario = Scenario {
    name: NAME,
    about: "old copies of disks boot, a drill runs beside the cluster, addresses change, and all servers are down for long",
    nodes: None,
    features: &["agents"],
    faults: &[
        FaultKind::Power,
        FaultKind::Kill,
        FaultKind::Restart,
        FaultKind::Pause,
        FaultKind::Partition,
        FaultKind::Transfer,
        FaultKind::Move,
    ],
    only: &["registers", NAME],
    shape,
    aim: |scene| scene.draw.plan.retain(|planned| planned.at > BOOTSTRAPPED),
    weight: 0,
};

/// The scenario, if this seed has it. It has a random stream of its own, so all other seeds draw as they would without it.
pub(super) fn draw(seed: u64, options: &SceneOptions) -> Option<&'static Scenario> {
    let fits = !small::asks_for_more(options, SCENARIO.faults) && !options.features.contains_key("gossip");
    (fits && Rng::named(seed, "drills/drawn").chance(PER_MILLE)).then_some(&SCENARIO)
}

fn shape(scene: &mut Scene) {
    scene.spare = 0;
    managed::shape(scene);
    scene.setup.managed = Rng::named(scene.seed, "drills/shape").chance(500);
    (scene.setup.drills, scene.tampers, scene.span) = (true, false, STORM);
    scene.agents = scene.agents.min(2);
}

/// Plans that the other servers join, and the changes of addresses.
pub(super) fn plan(scene: &mut Scene, allowed: &BTreeSet<FaultKind>) {
    // Nobody would find an only server at its new address.
    if scene.servers() == 1 {
        return;
    }
    let mut rng = Rng::named(scene.seed, "drills/plan");
    if !scene.setup.managed {
        let at = Duration::from_millis(rng.between(1_000, 4_000));
        scene.draw.plan.push(PlannedFault { at, until: at, fault: Fault::of(FaultKind::Grow, 1) });
    }
    // A simulated node moves to other ports, but a successor expects its hosts at its own ports.
    let moves =
        allowed.contains(&FaultKind::Move) && scene.find::<DrillsWorkload>().is_some_and(|drills| !drills.declares);
    for among in [scene.servers(), scene.nodes()] {
        let at = BOOTSTRAPPED + rng.within(scene.span.saturating_sub(BOOTSTRAPPED));
        let fault = Fault::of(FaultKind::Move, rng.below(among as u64) as usize);
        if moves && rng.chance(600) {
            scene.draw.plan.push(PlannedFault { at, until: at + rng.within(Duration::from_secs(4)), fault });
        }
    }
}
