//! Most seeds are short: a small cluster, few features and workloads, and a few seconds of faults.
//!
//! A bug seldom needs more than two or three things at once. So many small combinations find more in a CPU minute than a
//! few runs with everything. The feature `long` keeps such runs as a small share.
//!
//! A short run has one or three servers, and 12 to 20 s with a few kinds of faults. It ends as soon as the audits of
//! its own workloads have passed. A scenario or a feature can request more servers or more time.

use std::collections::BTreeSet;
use std::time::Duration;

use super::features::FEATURES;
use super::{Scene, SceneOptions};
use crate::nemesis::FaultKind;
use crate::rng::Rng;
use crate::workload::generated::GeneratedWorkload;
use crate::workload::locks::LocksWorkload;
use crate::workload::registers::RegistersWorkload;

/// The feature of the seeds that are not short.
pub const LONG: &str = "long";
/// These workloads fit every cluster, and every seed gives them clients. So they need a smaller chance than the others.
const COMMON: [&str; 6] = ["generated", "locks", "watchers", "readers", "freshness", "bystanders"];
/// By then a cluster without faults is bootstrapped, and its clients are at work.
const BOOTSTRAPPED: Duration = Duration::from_secs(4);
/// Without a scenario, a short run has at most so many kinds of faults, and traps.
const KINDS: usize = 5;
/// Of a thousand short runs, so many have each of the audits that belong to no workload.
const AUDITS_PER_MILLE: u64 = 120;

/// A scenario that is requested by its name keeps its size.
pub(super) fn is_short(seed: u64, options: &SceneOptions) -> bool {
    options.scenario.is_none() && FEATURES.iter().any(|feature| feature.name == LONG && !feature.draw(seed, options).0)
}

/// Shrinks what the seed has drawn. A scenario then sets what it needs.
pub(super) fn shape(scene: &mut Scene) {
    let mut rng = Rng::named(scene.seed, "short");
    scene.sites = *rng.pick(&[1, 1, 2]);
    // An engine visits every host at each step.
    scene.tick = Duration::from_millis(10);
    scene.audits_isolation = rng.chance(AUDITS_PER_MILLE);
    scene.tampers = rng.chance(AUDITS_PER_MILLE);
    let registers = scene.the::<RegistersWorkload>();
    registers.clients = registers.clients.div_ceil(2);
    registers.pause *= 2;
    let locks = scene.the::<LocksWorkload>();
    locks.ttl = locks.ttl.div_ceil(2);
    let generated = scene.the::<GeneratedWorkload>();
    generated.calm = Duration::from_secs(1);
    generated.awaits_timers = rng.chance(250);
}

/// Whether a workload plays that the scenario does not name. Other workloads watch what `registers` writes.
pub(super) fn plays(name: &str, rng: &mut Rng) -> bool {
    name == "registers" || rng.chance(if COMMON.contains(&name) { 250 } else { 450 })
}

/// Leaves the clients some time without faults. A cluster that is always down responds to nothing that could be wrong.
pub(super) fn thin_faults(scene: &mut Scene) {
    let plan = &mut scene.draw.plan;
    if Rng::named(scene.seed, "short/founding").chance(800) {
        plan.retain(|planned| planned.at > BOOTSTRAPPED || planned.fault.kind == FaultKind::Grow);
    }
    let mut kinds = Vec::from_iter(BTreeSet::from_iter(plan.iter().map(|planned| planned.fault.kind)));
    kinds.sort_by_cached_key(|kind| Rng::named(scene.seed, &format!("short/{kind}")).u64());
    if scene.scenario.is_none() {
        kinds.truncate(KINDS);
    }
    plan.retain(|planned| planned.fault.kind == FaultKind::Trap || kinds.contains(&planned.fault.kind));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_seeds_are_long_and_the_short_ones_have_less_of_everything() {
        let scenes = (10..1_010).map(|seed| Scene::draw(seed, &SceneOptions::of_scripts()));
        let (short, long): (Vec<Scene>, Vec<Scene>) = scenes.partition(|scene| scene.is_short);
        assert!((5..50).contains(&long.len()), "{}", long.len());
        let mean = |scenes: &[Scene]| scenes.iter().map(|scene| scene.cast().len()).sum::<usize>() / scenes.len();
        assert!(4 * mean(&short) < 3 * mean(&long), "{} and {} clients", mean(&short), mean(&long));
    }
}
