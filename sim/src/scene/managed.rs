//! The scenario of a cluster that `init` and join tokens make. Its operator adds and revokes hosts, rotates secrets, and
//! restores backups from before that.
//!
//! A host has no power during half of these errands. A later restore uses a backup from before the first of them. In
//! calm, a new machine joins under the name of each revoked host. The scenario has only the workloads `registers` and
//! `revocations`, and no disk errors.

use std::collections::BTreeSet;
use std::time::Duration;

use super::scenario::Scenario;
use super::{Scene, SceneOptions, small};
use crate::nemesis::{Fault, FaultKind, PlannedFault};
use crate::node::Autopilot;
use crate::rng::Rng;
use crate::workload::registers::RegistersWorkload;
use crate::workload::revocations;
use crate::world::entropy::Limits;

pub const NAME: &str = "managed";
/// Of a thousand seeds that are not small, so many draw it.
const PER_MILLE: u64 = 50;
/// By then the first hosts have joined and vote, unless faults keep them from it.
pub(super) const BOOTSTRAPPED: Duration = Duration::from_secs(8);

pub const SCENARIO: Scenario = Scenario {
    name: NAME,
    about: "in a cluster of init and join tokens, hosts join and are revoked, secrets rotate, and older backups return",
    nodes: Some(3),
    features: &["agents"],
    faults: &[
        FaultKind::Power,
        FaultKind::Brownout,
        FaultKind::Outage,
        FaultKind::Kill,
        FaultKind::Restart,
        FaultKind::Leave,
        FaultKind::Pause,
        FaultKind::Partition,
        FaultKind::Hold,
        FaultKind::Reset,
        FaultKind::Latency,
        FaultKind::Loss,
        FaultKind::Clock,
        FaultKind::Transfer,
        FaultKind::Trap,
        FaultKind::Restore,
        FaultKind::Join,
        FaultKind::Revoke,
        FaultKind::Rotate,
    ],
    only: &["registers", revocations::NAME],
    shape,
    aim: spare_the_bootstrap,
    weight: 0,
};

/// The scenario, if this seed has it. It has a random stream of its own, so all other seeds draw as they would without it.
pub(super) fn draw(seed: u64, options: &SceneOptions) -> Option<&'static Scenario> {
    let fits = !small::asks_for_more(options, SCENARIO.faults) && !options.features.contains_key("gossip");
    (fits && Rng::named(seed, NAME).chance(PER_MILLE)).then_some(&SCENARIO)
}

/// One server bootstraps the cluster, and all others join it.
pub(super) fn shape(scene: &mut Scene) {
    let mut rng = Rng::named(scene.seed, "managed/shape");
    scene.spare += scene.initial_servers - 1;
    (scene.initial_servers, scene.setup.initial_servers) = (1, 1);
    (scene.setup.managed, scene.setup.gossip) = (true, true);
    scene.agents = rng.between(1, 3) as usize;
    // A new server votes after this time.
    let stabilization = Duration::from_secs(2);
    scene.setup.autopilot = Some(Autopilot { cleanup: rng.chance(500), min_quorum: 3, stabilization });
    let registers = scene.the::<RegistersWorkload>();
    (registers.clients, registers.padding, registers.pause) = (2, 0, Duration::from_millis(200));
    (scene.span, scene.sites) = (Duration::from_secs(45), 1);
    (scene.tick, scene.limits) = (Duration::from_millis(10), Limits::Real);
}

/// Most runs need their time for what follows the bootstrap.
fn spare_the_bootstrap(scene: &mut Scene) {
    if Rng::named(scene.seed, "managed/founding").chance(700) {
        scene.draw.plan.retain(|planned| planned.at > BOOTSTRAPPED);
    }
}

/// Plans the operator's errands, as far as their kinds are allowed. A host is off during half of them.
pub(super) fn plan(scene: &mut Scene, allowed: &BTreeSet<FaultKind>) {
    let mut rng = Rng::named(scene.seed, "managed/plan");
    let (servers, nodes) = (scene.servers() as u64, scene.nodes() as u64);
    scene.setup.latecomer = (nodes > 1).then(|| rng.between(1, nodes - 1) as usize);
    let join = scene.setup.latecomer.map(|node_index| Fault::of(FaultKind::Join, node_index));
    let mut errands = Vec::from_iter(join);
    for (kind, among) in
        [(FaultKind::Revoke, servers), (FaultKind::Revoke, nodes), (FaultKind::Rotate, 1), (FaultKind::Rotate, 1)]
    {
        errands.push(Fault { size: rng.below(42) as i64, ..Fault::of(kind, rng.below(among) as usize) });
    }
    // The restore comes late, and has a backup from before the first of these.
    let (first, time) = (BOOTSTRAPPED, scene.span.saturating_sub(BOOTSTRAPPED));
    let restore = first + time / 2 + rng.within(time / 3);
    let mut plan = vec![PlannedFault { at: restore, until: restore, fault: Fault::of(FaultKind::Restore, 0) }];
    for fault in errands {
        let at = first + rng.within(if fault.kind == FaultKind::Join { time / 4 } else { time / 2 });
        plan.push(PlannedFault { at, until: at, fault });
        if rng.chance(500) {
            let fault = Fault::of(FaultKind::Power, rng.below(nodes) as usize);
            let away = rng.within(Duration::from_secs(if fault.node_index < servers as usize { 12 } else { 40 }));
            plan.push(PlannedFault { at: at - Duration::from_secs(1), until: at + away, fault });
        }
    }
    scene.draw.plan.extend(plan.into_iter().filter(|planned| allowed.contains(&planned.fault.kind)));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_sweep_revokes_and_rotates_in_every_way() {
        let scenes = (1..=1_000).map(|seed| Scene::draw(seed, &SceneOptions::of_everything()));
        let (mut revoked, mut rotated) = (BTreeSet::new(), BTreeSet::new());
        for scene in scenes {
            for PlannedFault { fault, .. } in &scene.draw.plan {
                assert!(
                    scene.setup.managed
                        || ![FaultKind::Join, FaultKind::Revoke, FaultKind::Rotate].contains(&fault.kind)
                );
                match fault.kind {
                    FaultKind::Revoke => revoked.insert((fault.revoked() as u8, fault.node_index < scene.servers())),
                    FaultKind::Rotate => rotated.insert(fault.rotated()),
                    _ => false,
                };
            }
        }
        assert_eq!((revoked.len(), rotated.len()), (6, 10));
    }
}
