//! Faults that wait for a probe of the product. A fault at a random time seldom hits the short moment after a rare step.
//!
//! Only the 1st, 2nd, 4th, 8th and 16th pass of a probe in a run can spring a trap, so that frequent probes leave traps
//! for the rare ones.
//!
//! In the calm phase, the recovery from a lost majority and the promotion of a datacenter each set a trap at their own
//! probes. Runs with `lasting-faults` set no random traps in the storm phase, and neither do scenarios that lack the
//! fault `trap`. A scenario can aim a trap at one probe: `slow-restores` stalls the sync of the entry that ends a
//! restore.

use std::time::Duration;

use quorate_base::probe::CoverageProbe;

use super::{Fault, FaultKind};
use crate::rng::Rng;

/// Of a thousand probes, a trap waits for so many. A run passes only a few of them.
const PROBES_PER_MILLE: u64 = 150;
/// Of a thousand traps, so many have an effect until the calm phase.
const LASTING_PER_MILLE: u64 = 150;
/// Otherwise an effect lasts up to this long, which is longer than an election.
const LONGEST: Duration = Duration::from_secs(4);

/// What happens to the next node that passes one of some probes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trap {
    pub probes: Vec<&'static CoverageProbe>,
    /// A power failure, a crash, a partition, a pause, or a sync that takes the whole `duration`.
    pub effect: FaultKind,
    /// The calm phase ends it in any case.
    pub duration: Duration,
}

impl Trap {
    pub(super) fn draw(rng: &mut Rng) -> Self {
        // Each probe draws for itself, so a new one changes few seeds.
        let (stream, mut probes) = (rng.u64(), CoverageProbe::all());
        probes.retain(|probe| Rng::named(stream, probe.name).chance(PROBES_PER_MILLE));
        let effect =
            *rng.pick(&[FaultKind::Power, FaultKind::Power, FaultKind::Kill, FaultKind::Partition, FaultKind::Pause]);
        let duration = if rng.chance(LASTING_PER_MILLE) { Duration::MAX } else { rng.within(LONGEST) };
        Trap { probes, effect, duration }
    }

    /// A crash in the middle of an operator's procedure, at some probes of the modules whose paths have this word.
    pub fn in_procedure(word: &str, rng: &mut Rng) -> Self {
        let mut probes = CoverageProbe::all();
        probes.retain(|probe| probe.module.contains(word));
        assert!(!probes.is_empty(), "no module with probes has {word:?} in its path");
        probes.retain(|_| rng.chance(250));
        Trap { probes, effect: *rng.pick(&[FaultKind::Power, FaultKind::Kill]), duration: Duration::ZERO }
    }

    /// Whether it springs at the `nth` pass of a probe in a run. It lets most passes of a frequent probe go by, because
    /// these would leave no trap for the rare ones.
    pub fn springs(&self, probe: &CoverageProbe, nth: u64) -> bool {
        nth <= 16 && nth.is_power_of_two() && self.probes.contains(&probe)
    }

    /// Its effect on this one of so many nodes. A lone node has no link to cut, so it pauses.
    pub fn fault(&self, node_index: usize, nodes: usize) -> Fault {
        match self.effect {
            FaultKind::Partition if nodes == 1 => Fault::of(FaultKind::Pause, node_index),
            FaultKind::Partition => Fault::alone(node_index, nodes),
            FaultKind::Sync => Fault::slow_sync(node_index, self.duration),
            effect => Fault::of(effect, node_index),
        }
    }
}
