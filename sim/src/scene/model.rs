//! The seeds in which only the model's clients play. They check the most responses in a CPU second.
//!
//! Their runs omit the features that they cannot use. `model-under-faults` has a few kinds of faults, a few scripted
//! clients, and often services on its agents.
//!
//! In the scenario `model`, all clients stop sending for a while, and leave their lock requests and blocking queries
//! waiting. In one run of twenty, this pause lasts 16 minutes. A fifth of these runs include the serial models.

use std::time::Duration;

use quorate_model::{LONG_IDLE, RouteFocus};

use super::features::{FEATURES, SLOW_FOLLOWER};
use super::scenario::Scenario;
use super::{Scene, SceneOptions, lasting, short};
use crate::nemesis::{FaultKind, PlannedFault};
use crate::rng::Rng;
use crate::workload::datacenters;
use crate::workload::generated::{AFTERMATH, GeneratedWorkload, Mode};

/// The feature that draws one of the two scenarios.
pub const FEATURE: &str = "model-first";
/// The scenario with one server and no faults.
pub const ALONE: &str = "model";
/// The scenario with a cluster and faults.
pub const UNDER_FAULTS: &str = "model-under-faults";

/// Longer than a server tries to commit or to forward a request.
const STALL: Duration = Duration::from_secs(22);

/// The scenario of a seed with [`FEATURE`]. `None` if the options request something that neither scenario has.
pub(super) fn draw(seed: u64, options: &SceneOptions) -> Option<&'static Scenario> {
    FEATURES.iter().find(|feature| feature.name == FEATURE && feature.draw(seed, options).0)?;
    let fits = |name: &&str| options.features.iter().all(|(feature, is_on)| !is_on || admits(name, feature));
    let wants_faults = !options.faults.is_empty() && options.faults != SceneOptions::of_everything().faults;
    let is_alone = Rng::named(seed, ALONE).chance(500) && options.nodes.is_none() && !wants_faults;
    Scenario::find(is_alone.then_some(ALONE).into_iter().chain([UNDER_FAULTS]).find(fits)?).ok()
}

/// Whether a seed that has drawn a scenario can have a feature.
pub(super) fn admits(scenario: &str, feature: &str) -> bool {
    match scenario {
        // The others can fail a request, or need more nodes.
        ALONE => [FEATURE, short::LONG, "acl", "lease-reads", "max-stale", "short-timeouts"].contains(&feature),
        // These bring clients of their own, which take more time than the model.
        UNDER_FAULTS => ![datacenters::NAME, SLOW_FOLLOWER, lasting::FEATURE, lasting::IDLE].contains(&feature),
        _ => feature != FEATURE,
    }
}

/// The tables of the serial models are the same in each run, so few seeds of a sweep try them. Only client agents have
/// caches and views, so most runs with agents focus on these.
pub(super) fn enable(scene: &mut Scene, rng: &mut Rng) {
    scene.audits_isolation = false;
    scene.the::<GeneratedWorkload>().runs_serial_models &= rng.chance(200);
    let focus = if scene.agents > 0 { RouteFocus::Discovery } else { RouteFocus::Etcd };
    let per_mille = if scene.agents > 0 { 600 } else { 300 };
    let focus = rng.chance(per_mille).then_some(focus);
    scene.the::<GeneratedWorkload>().focus = focus.or(rng.chance(400).then_some(RouteFocus::Locks));
}

/// The generated workload runs alone, so nothing can excuse a failed request. After the start of the cluster, the
/// clients are busy, then idle, sometimes for a quarter of an hour, and then busy again.
pub(super) fn alone(scene: &mut Scene) {
    let mut rng = Rng::named(scene.seed, "model/shape");
    let busy_time = Duration::from_secs(if scene.is_short { 3 } else { 10 });
    // 5% of the runs have the long one.
    let idle_time = if rng.chance(50) { LONG_IDLE } else { Duration::from_secs(12) };
    // `AFTERMATH` is how long the start of the cluster can delay responses.
    let idle_from = AFTERMATH + busy_time;
    let idle_until = idle_from + idle_time;

    let workload = scene.the::<GeneratedWorkload>();
    workload.mode = Mode::Alone;
    workload.runs_serial_models = true;
    workload.senders = *rng.pick(&[6, 9, 12]);
    // The longest pause between requests, in milliseconds.
    workload.pause = 20;
    workload.idle = idle_from..idle_until;

    scene.span = idle_until + busy_time;
    // No server joins later, and all clients share one host.
    scene.spare = 0;
    scene.sites = 1;
    scene.latency = Duration::from_millis(2);
    scene.tick = Duration::from_millis(5);
}

/// A cluster costs time at each step, so many clients share it, on a fast network.
pub(super) fn under_faults(scene: &mut Scene) {
    let mut rng = Rng::named(scene.seed, "model/shape");
    let senders = *rng.pick(if scene.is_short { &[6, 9, 12] } else { &[12, 18, 24] });
    let generated = scene.the::<GeneratedWorkload>();
    generated.mode = Mode::UnderFaults;
    generated.senders = senders;
    generated.pause = 20;
    if !scene.is_short || stalls(scene) {
        scene.span = Duration::from_secs(35);
    }
    scene.sites = scene.sites.min(2);
    scene.latency = Duration::from_millis(rng.between(2, 8));
    scene.tick = scene.tick.max(Duration::from_millis(5));
}

/// Whether one fault outlasts the timeouts.
fn stalls(scene: &Scene) -> bool {
    Rng::named(scene.seed, "model/stall").chance(if scene.is_short { 80 } else { 333 })
}

/// Keeps few kinds of faults, so that most requests succeed.
pub(super) fn few_faults(scene: &mut Scene) {
    let has_stall = stalls(scene);
    let plan = &mut scene.draw.plan;
    plan.retain(|planned| Rng::named(scene.seed, &format!("model/{}", planned.fault.kind)).chance(400));
    let stalls = [FaultKind::Pause, FaultKind::Hold, FaultKind::Stuck, FaultKind::Partition];
    if has_stall && let Some(first) = plan.iter().find(|planned| stalls.contains(&planned.fault.kind)).cloned() {
        plan.retain(|planned| planned.fault.kind != first.fault.kind);
        plan.push(PlannedFault { until: first.at + STALL, ..first });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_seeds_belong_to_the_model_and_have_all_protocols() {
        let scenes = Vec::from_iter((1..=400).map(|seed| Scene::draw(seed, &SceneOptions::of_everything())));
        for name in [ALONE, UNDER_FAULTS] {
            let drawn = scenes.iter().filter(|scene| scene.scenario.is_some_and(|scenario| scenario.name == name));
            assert!(drawn.clone().count() > 45, "{name}");
            assert_eq!(drawn.clone().all(|scene| scene.draw.plan.is_empty()), name == ALONE);
        }
        assert!(scenes.iter().filter(|scene| scene.setup.etcd && scene.setup.zookeeper).count() > 150);
    }

    #[test]
    fn no_scenario_of_the_model_takes_away_a_feature_that_was_asked_for() {
        for (seed, feature) in (1..=30).flat_map(|seed| [(seed, "agents"), (seed, lasting::FEATURE)]) {
            let options = SceneOptions { features: [(feature, true)].into(), ..SceneOptions::of_everything() };
            assert!(Scene::draw(seed, &options).features.contains(&feature), "seed {seed}: {feature}");
        }
    }
}
