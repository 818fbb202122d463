//! Most seeds are short: a small cluster, few features and workloads, and a few seconds of faults.
//!
//! A bug seldom needs more than two or three things at once. So many small combinations find more in a CPU minute than a
//! few runs with everything. The feature `long` keeps such runs as a small share.

use std::time::Duration;

use super::features::FEATURES;
use super::{Options, Scene};
use crate::rng::Rng;
use crate::workload::generated::Generated;
use crate::workload::locks::Locks;
use crate::workload::registers::Registers;

/// The feature of the seeds that are not short.
pub const LONG: &str = "long";
/// Of a thousand workloads that fit the cluster, so many play in a short run beside those of its scenario.
pub(super) const WORKLOADS_PER_MILLE: u64 = 200;
/// Of a thousand short runs, so many have each of the audits that belong to no workload.
const AUDITS_PER_MILLE: u64 = 120;

/// A scenario that is asked for by its name keeps its size.
pub(super) fn is_short(seed: u64, options: &Options) -> bool {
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
    let registers = scene.the::<Registers>();
    registers.clients = registers.clients.div_ceil(2);
    registers.pause *= 3;
    let locks = scene.the::<Locks>();
    locks.ttl = locks.ttl.div_ceil(2);
    let generated = scene.the::<Generated>();
    generated.calm = Duration::from_secs(1);
    generated.awaits_timers = rng.chance(250);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_seeds_are_long_and_the_short_ones_have_less_of_everything() {
        let scenes = (10..1_010).map(|seed| Scene::draw(seed, &Options::of_scripts()));
        let (short, long): (Vec<Scene>, Vec<Scene>) = scenes.partition(|scene| scene.is_short);
        assert!((5..50).contains(&long.len()), "{}", long.len());
        let mean = |scenes: &[Scene]| scenes.iter().map(|scene| scene.cast().len()).sum::<usize>() / scenes.len();
        assert!(3 * mean(&short) < 2 * mean(&long), "{} and {} clients", mean(&short), mean(&long));
    }
}
