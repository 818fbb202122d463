//! Finds out which of many bugs the default sweep finds, without a sweep for each. The bugs are planted ones or mutants.
//!
//! A bug runs alone in the first seed that reaches it. After that it runs together with all others that have survived.
//! If such a run fails, the hunt bisects the bugs that the run has reached. A bug counts only if it fails a seed alone,
//! and if that seed passes without it. One survivor can mask another, so the result is a lower bound.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use crate::engines::{ENGINES, ENVIRONMENT};
use crate::parallel::check_all;
use crate::planted::{self, SWITCH};
use crate::workspace::BuildProfile;

/// The seeds of a hunt, unless `--seeds` says otherwise.
pub const SEEDS: u64 = 300;
/// Makes `planted/switch.rs` name the bugs that a run reaches.
const REPORT: &str = "SIM_REACHED";
/// For so many seeds, two halves run apart that have failed a seed only together.
const APART: u64 = 8;
/// A bug can allocate without end.
const MEMORY_KIB: u64 = 6 << 20;

/// One seed with some bugs.
pub struct HuntRun {
    /// What has found a violation.
    pub checker: Option<String>,
    pub reached: BTreeSet<String>,
}

/// What has become of a bug.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct BugOutcome {
    /// The runs that have reached it, and have passed.
    pub survived: u64,
    /// The seed and the checker.
    pub found: Option<(u64, String)>,
    has_begun: bool,
    /// Until this seed, it runs in a second group.
    apart_until: u64,
}

impl fmt::Display for BugOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&match (&self.found, self.survived) {
            (Some((seed, checker)), _) => format!("seed {seed}: {checker}"),
            (None, 0) => "NOT REACHED".into(),
            (None, runs) => format!("SURVIVED {runs} runs"),
        })
    }
}

/// Runs a seed with some bugs.
pub type HuntRunner<'a> = &'a (dyn Fn(u64, &[String]) -> io::Result<HuntRun> + Sync);

/// Returns the outcome for each bug, and whether no seed has failed without a bug.
///
/// # Errors
/// Those of `run`.
pub fn hunt(
    bugs: &[String],
    seeds: Range<u64>,
    run: HuntRunner<'_>,
) -> io::Result<(BTreeMap<String, BugOutcome>, bool)> {
    let hunt =
        Hunt { run, outcomes: Mutex::new(bugs.iter().map(|bug| (bug.clone(), BugOutcome::default())).collect()) };
    let is_sound = check_all(seeds.clone(), |seed| {
        let found = hunt.outcomes().values().filter(|outcome| outcome.found.is_some()).count();
        if found == bugs.len() {
            return Ok(true);
        }
        eprintln!("seed {seed} of {}: {found} of {} are found", seeds.end - 1, bugs.len());
        hunt.seed(seed)
    })?;
    Ok((hunt.outcomes.into_inner().unwrap_or_else(PoisonError::into_inner), is_sound))
}

/// Runs a seed of the default sweep on the default engine. An endless loop counts as a violation.
///
/// # Errors
/// If the engine cannot be started.
pub fn run(programs: &Path, profile: BuildProfile, seed: u64, bugs: &[String]) -> io::Result<HuntRun> {
    let seconds = if profile == BuildProfile::Dev { 900 } else { 90 };
    let script = format!("ulimit -v {MEMORY_KIB}; exec timeout --foreground {seconds} \"$0\" --hunt 0 --from {seed}");
    let mut engine = Command::new("sh");
    engine.args(["-c", &script]).arg(programs.join(ENGINES[0].package));
    let output = engine.envs(ENVIRONMENT).env(SWITCH, bugs.join(",")).env(REPORT, "1").output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    let reached = errors.lines().filter_map(|line| line.strip_prefix("reached ")).map(String::from).collect();
    Ok(HuntRun { checker: planted::outcome(&output, seed, Instant::now()).found.map(|(_, checker)| checker), reached })
}

struct Hunt<'a> {
    run: HuntRunner<'a>,
    outcomes: Mutex<BTreeMap<String, BugOutcome>>,
}

impl Hunt<'_> {
    fn outcomes(&self) -> MutexGuard<'_, BTreeMap<String, BugOutcome>> {
        self.outcomes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns false if the seed fails without a bug.
    fn seed(&self, seed: u64) -> io::Result<bool> {
        let ((apart, survivors), mut culprits) = (self.survivors(seed), Vec::new());
        let mut reached = self.search(seed, &survivors, &mut culprits)?.reached;
        if apart.iter().any(|bug| reached.contains(bug)) {
            self.search(seed, &apart, &mut culprits)?;
        }
        reached
            .retain(|bug| self.outcomes().get_mut(bug).is_some_and(|it| !std::mem::replace(&mut it.has_begun, true)));
        for bug in &reached {
            self.search(seed, std::slice::from_ref(bug), &mut culprits)?;
        }
        if !culprits.is_empty()
            && let Some(checker) = (self.run)(seed, &[])?.checker
        {
            println!("seed {seed} fails without a bug ({checker}). Fix the product or the checker first.");
            reached.into_iter().for_each(|bug| self.outcomes().entry(bug).or_default().has_begun = false);
            return Ok(false);
        }
        for (bug, checker) in culprits.into_iter().filter_map(|(bug, checker)| Some((bug?, checker))) {
            eprintln!("seed {seed} finds {bug}: {checker}");
            self.outcomes().entry(bug).or_default().found.get_or_insert((seed, checker));
        }
        // Without the survivors, the seed may have taken another course.
        for bug in reached {
            self.outcomes()
                .entry(bug)
                .and_modify(|outcome| outcome.has_begun = outcome.survived > 0 || outcome.found.is_some());
        }
        Ok(true)
    }

    /// Those that run apart, and the others.
    fn survivors(&self, seed: u64) -> (Vec<String>, Vec<String>) {
        let outcomes = self.outcomes();
        let alive = outcomes.iter().filter(|(_, outcome)| outcome.survived > 0 && outcome.found.is_none());
        alive.map(|(bug, _)| bug.clone()).partition(|bug| seed <= outcomes[bug].apart_until)
    }

    /// Runs bugs together, and adds those that fail the seed alone to `culprits`. A failure without a bug has no name.
    fn search(&self, seed: u64, bugs: &[String], culprits: &mut Vec<(Option<String>, String)>) -> io::Result<HuntRun> {
        let run = (self.run)(seed, bugs)?;
        let mut suspects = Vec::from_iter(bugs.iter().filter(|bug| run.reached.contains(*bug)).cloned());
        match &run.checker {
            None => suspects.into_iter().for_each(|bug| self.outcomes().entry(bug).or_default().survived += 1),
            Some(checker) if suspects.len() < 2 => culprits.push((suspects.pop(), checker.clone())),
            Some(_) => {
                let (known, others) = (culprits.len(), self.split(&mut suspects));
                let has_passed = self.search(seed, &suspects, culprits)?.checker.is_none();
                // One culprit is enough for a seed, which also bounds the cost of a seed that always fails.
                if culprits.len() == known && self.search(seed, &others, culprits)?.checker.is_none() && has_passed {
                    suspects
                        .into_iter()
                        .for_each(|bug| self.outcomes().entry(bug).or_default().apart_until = seed + APART);
                }
            }
        }
        Ok(run)
    }

    /// Splits off half of the suspicion. The fewer runs a bug has survived, the more suspect it is.
    fn split(&self, suspects: &mut Vec<String>) -> Vec<String> {
        let outcomes = self.outcomes();
        suspects.sort_by_key(|bug| outcomes[bug].survived);
        let weights = Vec::from_iter(suspects.iter().map(|bug| 1.0 / (outcomes[bug].survived + 1) as f64));
        let half = weights.iter().sum::<f64>() / 2.0;
        let last = suspects.len() - 1;
        suspects.split_off((1..last).find(|end| weights[..*end].iter().sum::<f64>() >= half).unwrap_or(last))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bugs that are found, and whether the seeds are sound. No run reaches `z`.
    fn found(fails: fn(u64, &str) -> bool) -> (String, bool) {
        let bugs = ["a", "b", "c", "d", "e", "z"].map(String::from);
        let run = |seed, on: &[String]| {
            let checker = fails(seed, &on.concat()).then(|| "locks".into());
            Ok(HuntRun { checker, reached: bugs[..5].iter().cloned().collect() })
        };
        let hunt =
            Hunt { run: &run, outcomes: Mutex::new(bugs.clone().map(|bug| (bug, BugOutcome::default())).into()) };
        let unsound = (1..=20).filter(|seed| !hunt.seed(*seed).unwrap()).count();
        let outcomes = hunt.outcomes();
        assert_eq!(outcomes["z"], BugOutcome::default());
        (outcomes.iter().filter(|(_, outcome)| outcome.found.is_some()).map(|(bug, _)| &**bug).collect(), unsound == 0)
    }

    #[test]
    fn a_bug_counts_only_if_it_fails_a_seed_alone() {
        assert_eq!(found(|seed, on| on.contains('c') || (seed == 9 && on.contains('e'))), ("ce".into(), true));
        assert_eq!(found(|_, on| on.contains('a') && on.contains('b')), (String::new(), true));
    }

    #[test]
    fn a_seed_that_fails_without_a_bug_finds_none() {
        assert_eq!(found(|seed, on| seed == 1 || seed == 5 || on.contains('d')), ("d".into(), false));
    }

    #[test]
    fn the_switch_reads_what_the_hunt_sets() {
        assert!(include_str!("../../planted/switch.rs").contains(&format!("{REPORT:?}")));
    }
}
