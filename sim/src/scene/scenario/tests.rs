//! The scenarios name only what exists, and plan what they say.

use super::*;
use crate::nemesis::{FaultTarget, PlannedFault};
use crate::scene::SceneOptions;
use crate::scene::features::Feature;
use crate::workload::WORKLOADS;

#[test]
fn every_workload_and_feature_that_a_scenario_names_is_there() {
    for name in SCENARIOS.iter().flat_map(|scenario| scenario.features) {
        Feature::find(name).unwrap();
    }
    let known: Vec<&str> = WORKLOADS.iter().map(|draw| draw(1).about().name).collect();
    for name in SCENARIOS.iter().flat_map(|scenario| scenario.only) {
        assert!(known.contains(name), "{name}");
    }
}

#[test]
fn what_goes_wrong_strikes_whom_there_is_while_the_storm_lasts() {
    for scenario in SCENARIOS {
        for (seed, nodes) in (1..10).flat_map(|seed| (1..=9).map(move |nodes| (seed, nodes))) {
            let options =
                SceneOptions { scenario: Some(scenario), nodes: Some(nodes), ..SceneOptions::of_everything() };
            let scene = Scene::draw(seed, &options);
            let is_there = |host: &FaultTarget| match *host {
                FaultTarget::Node(node_index) => node_index < scene.nodes(),
                FaultTarget::Site(node_index) => node_index < scene.sites,
            };
            let mut before = Duration::ZERO;
            for planned in &scene.draw.plan {
                let PlannedFault { at, until, fault } = planned;
                let struck = match fault.kind {
                    FaultKind::Trickle | FaultKind::Freeze => FaultTarget::Site(fault.node_index),
                    _ => FaultTarget::Node(fault.node_index),
                };
                assert!(is_there(&struck) && fault.cuts.iter().all(|(a, b)| is_there(a) && is_there(b)), "{planned:?}");
                assert!(before <= *at && at <= until && *until <= scene.span, "{}: {planned:?}", scenario.name);
                before = *at;
            }
        }
    }
}

#[test]
fn two_seeds_in_a_row_upgrade_in_both_orders() {
    let order = |scenario, seed| {
        let span = Some(Duration::from_secs(50));
        let scene =
            Scene::draw(seed, &SceneOptions { scenario: Some(scenario), span, ..SceneOptions::of_everything() });
        let upgrades = scene.draw.plan.iter().filter(|planned| planned.fault.kind == FaultKind::Upgrade);
        String::from_iter(upgrades.map(|planned| if planned.fault.node_index < scene.servers() { 's' } else { 'a' }))
    };
    assert_eq!([1, 2].map(|seed| order(&real::UPGRADES, seed)), ["sssa", "asss"]);
    assert_eq!([1, 2].map(|seed| order(&real::MANAGED_UPGRADES, seed)), ["sssaa", "aasss"]);
}
