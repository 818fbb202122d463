//! Small seeds are small runs, as the first cases of a property test are. A person tries them first, without optimization.
//!
//! The seeds below 10 have three servers, and a few clients of each protocol, under partitions, crashes, power failures
//! and clock jumps. Such a seed gives a full-sized run only if the options request something that this scenario lacks.

use std::collections::BTreeSet;
use std::time::Duration;

use super::scenario::Scenario;
use super::{Scene, SceneOptions, model};
use crate::nemesis::FaultKind;
use crate::workload::etcd::locks::EtcdLocks;
use crate::workload::generated::GeneratedWorkload;
use crate::workload::locks::LocksWorkload;
use crate::workload::registers::RegistersWorkload;
use crate::workload::zookeeper::{self, ZooKeeperWorkload};
use crate::world::entropy::Limits;

/// The scenario of the small seeds.
pub const NAME: &str = "small";
/// Its kinds of faults.
pub const FAULTS: &[FaultKind] = &[FaultKind::Partition, FaultKind::Kill, FaultKind::Power, FaultKind::Clock];
/// The first seed that is not small.
const END: u64 = 10;

/// The scenario of a small seed. `None` if the options request something that this scenario lacks.
pub(super) fn draw(seed: u64, options: &SceneOptions) -> Option<&'static Scenario> {
    Scenario::find(NAME).ok().filter(|_| seed < END && !asks_for_more(options, FAULTS))
}

/// Whether the options request a feature, or for other kinds of faults than these.
pub(super) fn asks_for_more(options: &SceneOptions, faults: &[FaultKind]) -> bool {
    let wants_features = options.features.iter().any(|(name, is_on)| *is_on || *name == model::FEATURE);
    // The command that replays a run without faults has no list of their kinds.
    let has_no_faults = options.only.as_ref().is_some_and(BTreeSet::is_empty);
    let has_chosen_faults = !has_no_faults && options.faults != SceneOptions::of_everything().faults;
    wants_features || (has_chosen_faults && options.faults.iter().any(|kind| !faults.contains(kind)))
}

/// A few clients of each protocol. The run grows with its seed.
pub(super) fn shape(scene: &mut Scene) {
    scene.span = Duration::from_secs(6 + 2 * scene.seed.min(END));
    let registers = scene.the::<RegistersWorkload>();
    (registers.clients, registers.padding, registers.pause) = (2, 0, Duration::from_millis(100));
    let locks = scene.the::<LocksWorkload>();
    (locks.lockers, locks.locks) = (3, 1);
    let generated = scene.the::<GeneratedWorkload>();
    (generated.senders, generated.pause) = (2, 150);
    scene.the::<EtcdLocks>().clients = 3;
    scene.the::<ZooKeeperWorkload>().clients = zookeeper::RIVALS;
    (scene.spare, scene.sites, scene.limits) = (0, 1, Limits::Real);
    // An engine visits every host at each step.
    scene.tick = Duration::from_millis(10);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_small(seed: u64, options: &SceneOptions) -> bool {
        Scene::draw(seed, options).scenario.is_some_and(|scenario| scenario.name == NAME)
    }

    #[test]
    fn the_seed_of_the_readme_has_three_servers_partitions_crashes_locks_and_all_protocols() {
        let scene = Scene::draw(7, &SceneOptions::of_everything());
        assert_eq!((scene.nodes(), scene.setup.etcd, scene.setup.zookeeper), (3, true, true));
        for kind in [FaultKind::Partition, FaultKind::Kill] {
            assert!(scene.draw.plan.iter().any(|planned| planned.fault.kind == kind), "{kind}");
        }
        for name in ["locks", "etcd-locks", "zookeeper"] {
            assert!(scene.workloads.iter().any(|workload| workload.about().name == name), "{name}");
        }
    }

    #[test]
    fn a_small_seed_stays_small_unless_the_options_ask_for_more() {
        let all = SceneOptions::of_everything;
        assert!((0..100).all(|seed| is_small(seed, &all()) == (seed < END)));
        assert!(is_small(
            7,
            &SceneOptions { faults: [FaultKind::Kill].into(), features: [("acl", false)].into(), ..all() }
        ));
        assert!(!is_small(7, &SceneOptions { faults: [FaultKind::Kill, FaultKind::Eio].into(), ..all() }));
        assert!(is_small(7, &SceneOptions { faults: [FaultKind::Eio].into(), only: Some(BTreeSet::new()), ..all() }));
        assert!(!is_small(7, &SceneOptions { features: [("acl", true)].into(), ..all() }));
        assert!(!is_small(7, &SceneOptions { features: [(model::FEATURE, false)].into(), ..all() }));
        assert!(!is_small(7, &SceneOptions { scenario: Scenario::find(model::ALONE).ok(), ..all() }));
    }
}
