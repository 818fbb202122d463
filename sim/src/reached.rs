//! What a run has reached: probes, fault points, and the other obligations that it has checked.
//!
//! A check proves nothing about a situation that never happens, so sweeps count them. Each run has its own thread, so the
//! counts belong to the thread.

use std::cell::RefCell;
use std::collections::BTreeMap;

use quorate::world::FaultPoint;
use quorate_base::probe::CoverageProbe;
use quorate_model::obligations::{self, Counts, Obligation, ObligationKind, Origin};

// The probes that the simulator requests by name.
pub const SNAPSHOT: &str = "a server catches up by a snapshot";
pub const RESTORE: &str = "a backup is restored";
pub const SEALED: &str = "a restore is sealed, and has not switched yet";
pub const JOINT: &str = "a server is between the two steps of a change of the voters";
pub const SLOW_CATCH_UP: &str = "a snapshot and the log after it pass a slow link";

/// The counts of one run, or of many.
#[derive(Debug, Clone, Default)]
pub struct ProbeCounts {
    probes: BTreeMap<&'static str, u64>,
    fired: BTreeMap<FaultPoint, u64>,
    checked: Counts,
}

thread_local! {
    static REACHED: RefCell<ProbeCounts> = RefCell::default();
}

/// Counts a pass of a probe, and returns how many this run has had.
pub fn passed(probe: &'static CoverageProbe) -> u64 {
    REACHED.with_borrow_mut(|reached| *reached.probes.entry(probe.name).and_modify(|count| *count += 1).or_insert(1))
}

/// How often this run has passed a probe.
pub fn count(probe: &str) -> u64 {
    REACHED.with_borrow(|reached| reached.count(probe))
}

/// A fault was injected at this point.
pub fn fired(point: FaultPoint) {
    REACHED.with_borrow_mut(|reached| *reached.fired.entry(point).or_default() += 1);
}

/// The counts of this thread's run.
pub fn take() -> ProbeCounts {
    ProbeCounts { checked: obligations::take(), ..REACHED.take() }
}

impl ProbeCounts {
    /// Adds the counts of another run.
    pub fn add(&mut self, other: &ProbeCounts) {
        other.probes.iter().for_each(|(probe, count)| *self.probes.entry(probe).or_default() += count);
        other.fired.iter().for_each(|(point, count)| *self.fired.entry(*point).or_default() += count);
        other.checked.iter().for_each(|(item, count)| *self.checked.entry(item.clone()).or_default() += count);
    }

    /// How often a probe was passed.
    pub fn count(&self, probe: &str) -> u64 {
        self.probes.get(probe).copied().unwrap_or(0)
    }

    /// The names of all probes, with their counts.
    pub fn probes(&self) -> impl Iterator<Item = (&'static str, u64)> {
        CoverageProbe::all().into_iter().map(|probe| (probe.name, self.count(probe.name)))
    }

    /// The names of all fault points, and how often each has fired.
    pub fn fault_points(&self) -> impl Iterator<Item = (String, u64)> {
        FaultPoint::ALL.iter().map(|point| (format!("{point:?}"), self.fired.get(point).copied().unwrap_or(0)))
    }

    /// Adds the counts of the script that a seed plays after its run.
    pub fn add_script(&mut self, script: &ProbeCounts) {
        for ((item, _), count) in script.counts() {
            *self.checked.entry((item, Origin::Fixed)).or_default() += count;
        }
    }

    /// The counts of all obligations.
    pub fn counts(&self) -> Counts {
        let probes = self.probes().map(|(name, count)| (Obligation::new(ObligationKind::Probe, name), count));
        let points =
            self.fault_points().map(|(name, count)| (Obligation::new(ObligationKind::FaultPoint, name), count));
        let passed = probes.chain(points).filter(|(_, count)| *count > 0);
        self.checked.clone().into_iter().chain(passed.map(|(item, count)| ((item, Origin::Random), count))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_belongs_to_one_probe() {
        let all = CoverageProbe::all();
        for name in all.iter().map(|probe| probe.name).chain([SNAPSHOT, RESTORE, SEALED, JOINT, SLOW_CATCH_UP]) {
            assert_eq!(all.iter().filter(|probe| probe.name == name).count(), 1, "{name}");
        }
    }
}
