//! `cargo sim planted`: is the simulator good enough? Each known bug is planted, and must be found.
//!
//! A bug is a patch under `sim/planted/`, whose head says what it is. Its new code asks a switch, so one build has all
//! bugs, and a process runs with one of them or with none. The switch and the bugs exist only in a copy of the sources
//! under the target directory, never in the product. A seed counts only if it fails with the bug and passes without it.
//! `--sabotage NAME` takes the same build for whatever else engines can do.
//!
//! A patch that cannot be applied is a failure, and so is a bug that is not found.
//!
//! As a control, the command first runs each set of arguments that the bugs need with all bugs off, unless specific
//! bugs are named. Those runs must pass. Then it tries seeds for each bug, for up to two CPU minutes (`--seconds`).

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::Path;
use std::process::Output;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use crate::copy;
use crate::engines::{self, ENGINES, Engine};
use crate::parallel::check_all;
use crate::patch::SourceTree;
use crate::seeds::{BugFinding, Run, Seeds};
use crate::sweep;
use crate::workspace::{self, BuildProfile, Workspace};

/// Seconds that each bug gets, on one core.
const SECONDS: u64 = 120;
/// Seconds that the control gives each set of arguments. There are dozens of sets, and each uses all its time.
const CONTROL_SECONDS: u64 = 20;
/// What the switch is set to when no bug is planted.
pub const NO_BUG: &str = "(none)";
/// The variable of the environment that `planted/switch.rs` reads: names of bugs, with commas between them.
pub const SWITCH: &str = "SIM_PLANTED";
/// The switch is a module of the lowest crate, and `crate::planted` in all others.
const IMPORT: &str = "pub use quorate_base::planted;\n";
const CRATES: [&str; 17] = [
    "crates/world",
    "crates/api",
    "crates/client",
    "crates/state",
    "crates/budget",
    "crates/storage",
    "crates/network",
    "crates/cluster",
    "crates/store",
    "crates/agent",
    "crates/serve",
    "crates/consul",
    "crates/etcd",
    "crates/zookeeper",
    "crates/xds",
    "crates/node",
    ".",
];

/// One bug.
pub struct PlantedBug {
    pub name: String,
    what: String,
    after: String,
    /// For the engine: `--nodes 1`.
    arguments: Vec<String>,
    patch: String,
}

/// One hunt's end.
#[derive(Clone)]
pub struct HuntOutcome {
    /// The seed that fails, and the workload and the checker that say so.
    pub found: Option<(u64, String)>,
    pub runs: u64,
    /// CPU time.
    pub seconds: f64,
}

/// Hunts the bugs that are named, or all; returns whether each was found. With `--sweep`, hunts them together and without
/// their arguments. With `--check`, only finds out whether all of them can be planted, and have their seeds.
///
/// # Errors
/// If a name is unknown, a bug cannot be planted, a file cannot be read or written, or the copy does not build.
pub fn main(mut arguments: Vec<String>) -> io::Result<bool> {
    let bugs = all()?;
    let sources = plant(&bugs)?;
    let seeds = Seeds::read(workspace::simulator().join("planted/seeds.txt"))?;
    if arguments == ["--check"] {
        seeds.check(&Vec::from_iter(bugs.iter().map(|bug| bug.name.as_str())))?;
        println!("{} known bugs can be planted together", bugs.len());
        return Ok(true);
    }
    let profile = BuildProfile::take(&mut arguments, BuildProfile::Optimized)?;
    if arguments.iter().any(|argument| argument == "--sweep") {
        arguments.retain(|argument| argument != "--sweep");
        let count = crate::take_number(&mut arguments, "--seeds", crate::hunt::SEEDS)?;
        let from = crate::take_number(&mut arguments, "--from", 1)?;
        let chosen = choose(&bugs, &arguments)?;
        let programs = make_copy(&sources)?.engines(profile, &ENGINES[..1])?;
        return sweep::main(&programs, profile, &chosen, from..from + count, seeds);
    }
    let seconds = crate::take_number(&mut arguments, "--seconds", SECONDS)?;
    let starts = crate::take_number(&mut arguments, "--starts", 1)?.max(1);
    let Some(wanted) = crate::take_engine(&mut arguments, ENGINES) else { return Ok(false) };
    let chosen = choose(&bugs, &arguments)?;
    let programs = make_copy(&sources)?.engines(profile, &wanted)?;

    println!("{:<30} {:<8} {:<28} {:>6} {:>8} {:>7}  after", "bug", "engine", "found by", "seeds", "seconds", "seed");
    // A hunt of all bugs also tests the product itself, in every kind of run that the bugs request.
    let kinds: BTreeSet<&[String]> =
        chosen.iter().filter(|_| arguments.is_empty()).map(|bug| bug.arguments.as_slice()).collect();
    let runs = wanted.iter().flat_map(|engine| kinds.iter().map(move |kind| (engine, kind)));
    let is_sound = check_all(runs, |(engine, kind)| {
        let quiet = [hunt(NO_BUG, engine, &programs, kind, 1, seconds.min(CONTROL_SECONDS))?];
        row(NO_BUG, engine, &quiet, &format!("must not be found {}", kind.join(" ")));
        Ok(quiet[0].found.is_none())
    })?;
    if !is_sound {
        return Ok(false);
    }
    let chosen = Vec::from_iter(chosen.into_iter().map(|bug| (bug, seeds.get(&bug.name))));
    let seeds = Mutex::new(seeds);
    let runs = chosen.iter().flat_map(|(bug, last)| wanted.iter().map(move |engine| (bug, last, engine)));
    check_all(runs, |(bug, last, engine)| {
        if last.run == Run::Sweep && starts == 1 {
            let again = prove(&bug.name, last.seed, 0, |planted, from, seconds| {
                hunt(planted, engine, &programs, &[], from, seconds)
            })?;
            if again.found.is_some() {
                row(&bug.name, engine, &[again], "the default sweep finds it");
                return Ok(true);
            }
        }
        let hunts = (0..starts).map(|start| {
            prove(&bug.name, last.seed + start * 100_000, seconds, |planted, from, seconds| {
                hunt(planted, engine, &programs, &bug.arguments, from, seconds)
            })
        });
        let outcomes = hunts.collect::<io::Result<Vec<_>>>()?;
        row(&bug.name, engine, &outcomes, &format!("{}: {}", bug.after, bug.what));
        // A seed is another run on each engine. The file has those of the default engine.
        if *engine == ENGINES[0]
            && let Some((seed, checker)) = outcomes.iter().find_map(|outcome| outcome.found.as_ref())
        {
            let find = BugFinding { run: Run::Hinted, seed: *seed, checker: checker.clone() };
            seeds.lock().unwrap_or_else(PoisonError::into_inner).record(&bug.name, find)?;
        }
        Ok(outcomes.iter().all(|outcome| outcome.found.is_some()))
    })
}

/// The copy of the sources with all bugs, if there is one of this name.
///
/// # Errors
/// As [`main`].
pub fn copy_with(name: &str) -> io::Result<Workspace> {
    let bugs = all()?;
    choose(&bugs, &[name.to_owned()])?;
    make_copy(&plant(&bugs)?)
}

fn make_copy(sources: &SourceTree) -> io::Result<Workspace> {
    copy::make("planted", sources, &[])
}

/// All bugs, a line each.
///
/// # Errors
/// If they cannot be read.
pub fn list() -> io::Result<String> {
    let line = |bug: &PlantedBug| {
        let arguments = bug.arguments.join(" ");
        format!("  {:<30}{}: {}  {arguments}", bug.name, bug.after, bug.what).trim_end().to_owned() + "\n"
    };
    let lines: String = all()?.iter().map(line).collect();
    Ok(format!("planted bugs (--sabotage NAME), and the arguments with which they are hunted\n{lines}"))
}

/// The medians over the starts, whoever found it first, and the seed that shows it.
fn row(name: &str, engine: &Engine, outcomes: &[HuntOutcome], about: &str) {
    let median = |mut values: Vec<u64>| {
        values.sort_unstable();
        values[values.len() / 2]
    };
    let found = outcomes.iter().find_map(|outcome| outcome.found.as_ref());
    let missed = outcomes.iter().filter(|outcome| outcome.found.is_none()).count();
    let by = match found {
        Some((_, checker)) if missed == 0 => checker.clone(),
        Some((_, checker)) => format!("{checker}, {missed} missed"),
        None if name == NO_BUG => "nothing".into(),
        None => "MISSED".into(),
    };
    let seed = found.map_or_else(|| "-".into(), |(seed, _)| seed.to_string());
    let runs = median(outcomes.iter().map(|outcome| outcome.runs).collect());
    let seconds = median(outcomes.iter().map(|outcome| outcome.seconds as u64).collect());
    println!("{name:<30} {:<8} {by:<28} {runs:>6} {seconds:>8} {seed:>7}  {about}", engine.name);
}

/// Hunts a bug, and runs the failing seed again without the bug. The bug counts as missed if this run fails, too.
fn prove(
    bug: &str,
    from: u64,
    seconds: u64,
    hunt: impl Fn(&str, u64, u64) -> io::Result<HuntOutcome>,
) -> io::Result<HuntOutcome> {
    let outcome = hunt(bug, from, seconds)?;
    let Some((seed, _)) = outcome.found else { return Ok(outcome) };
    // An engine that died has not named its last seed, so the whole search is repeated.
    let again = if outcome.runs == 0 { outcome.seconds as u64 + 1 } else { 0 };
    let Some((seed, checker)) = hunt(NO_BUG, seed, again)?.found else { return Ok(outcome) };
    println!("{bug}: seed {seed} also fails without the bug ({checker}). Fix the product or the checker first.");
    Ok(HuntOutcome { found: None, ..outcome })
}

/// Runs seeds until one fails or the time is over, and at least one.
///
/// # Errors
/// If the engine cannot be started.
pub fn hunt(
    bug: &str,
    engine: &Engine,
    programs: &Path,
    arguments: &[String],
    from: u64,
    seconds: u64,
) -> io::Result<HuntOutcome> {
    let began = Instant::now();
    let mut run = engines::program(programs, engine);
    run.env(SWITCH, bug).args(["--hunt", &seconds.to_string(), "--from", &from.to_string()]).args(arguments);
    Ok(outcome(&run.output()?, from, began))
}

/// Reads what an engine has printed for `--hunt`.
pub fn outcome(output: &Output, from: u64, began: Instant) -> HuntOutcome {
    let text = String::from_utf8_lossy(&output.stdout);
    let words: Vec<&str> = text.split_whitespace().collect();
    let number = |position: usize| words.get(position).and_then(|word| word.parse().ok()).unwrap_or(0);
    let time = |position: usize| words.get(position).and_then(|word| word.parse().ok()).unwrap_or(0.0);
    match words.first() {
        Some(&"found") => {
            let checker = words.get(4..).unwrap_or_default().join(" ");
            HuntOutcome { found: Some((number(1), checker)), runs: number(2), seconds: time(3) }
        }
        Some(&"missed") => HuntOutcome { found: None, runs: number(1), seconds: time(2) },
        // A bug may take the engine's whole process with it: that is found, too.
        _ => {
            let checker = format!("engine died ({})", output.status);
            HuntOutcome { found: Some((from, checker)), runs: 0, seconds: began.elapsed().as_secs_f64() }
        }
    }
}

/// All bugs, by name.
fn all() -> io::Result<Vec<PlantedBug>> {
    let mut bugs = Vec::new();
    for file in fs::read_dir(workspace::simulator().join("planted"))? {
        let path = file?.path();
        if path.extension().is_some_and(|extension| extension == "patch") {
            let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
            bugs.push(PlantedBug::new(name, fs::read_to_string(&path)?)?);
        }
    }
    bugs.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(bugs)
}

/// The bugs with these names, or all if there are no names.
fn choose<'a>(bugs: &'a [PlantedBug], names: &[String]) -> io::Result<Vec<&'a PlantedBug>> {
    if let Some(unknown) = names.iter().find(|name| bugs.iter().all(|bug| bug.name != **name)) {
        let known: Vec<&str> = bugs.iter().map(|bug| bug.name.as_str()).collect();
        return Err(io::Error::other(format!("no planted bug is named {unknown:?}; there are: {}", known.join(", "))));
    }
    Ok(bugs.iter().filter(|bug| names.is_empty() || names.contains(&bug.name)).collect())
}

/// The sources with all bugs.
fn plant(bugs: &[PlantedBug]) -> io::Result<SourceTree> {
    let mut sources = SourceTree::new(workspace::root());
    let planted = bugs.iter().map(|bug| bug.plant(&mut sources).map_err(|reason| format!("\n{}: {reason}", bug.name)));
    let refused: Vec<String> = planted.filter_map(Result::err).collect();
    if !refused.is_empty() {
        let text = format!("{} known bugs cannot be planted any more:{}", refused.len(), refused.concat());
        return Err(io::Error::other(text));
    }
    add_switch(&mut sources)?;
    Ok(sources)
}

/// Makes the switch the module `planted` of all crates.
///
/// # Errors
/// If a file cannot be read.
pub fn add_switch(sources: &mut SourceTree) -> io::Result<()> {
    let module = "#[path = \"../../../sim/planted/switch.rs\"]\npub mod planted;\n";
    sources.append("crates/base/src/lib.rs", module)?;
    CRATES.iter().try_for_each(|folder| sources.append(&format!("{folder}/src/lib.rs"), IMPORT))
}

impl PlantedBug {
    fn new(name: String, patch: String) -> io::Result<Self> {
        let head =
            |key: &str| patch.lines().find_map(|line| line.strip_prefix(key)).map(|value| value.trim().to_owned());
        let must = |key: &str| head(key).ok_or_else(|| io::Error::other(format!("{name}.patch has no line {key:?}")));
        let arguments = head("Arguments:").unwrap_or_default();
        // Without a scenario, the hunt for one bug needs all clients. The model's are among them.
        let has_chosen = arguments.contains("--scenario") || arguments.contains("model-first");
        let all_clients = if has_chosen { "" } else { "--disable model-first" };
        let arguments = arguments.split_whitespace().chain(all_clients.split_whitespace()).map(str::to_owned).collect();
        Ok(PlantedBug { what: must("What:")?, after: must("After:")?, arguments, name, patch })
    }

    fn plant(&self, sources: &mut SourceTree) -> Result<(), String> {
        let switch = format!("planted::on({:?})", self.name);
        let hunks: Vec<&str> = self.patch.split("\n@@ ").skip(1).collect();
        // A hunk without it would change the product for all other bugs, too.
        if hunks.is_empty() || hunks.iter().any(|hunk| !hunk.contains(&switch)) {
            return Err(format!("each of its hunks must ask {switch}"));
        }
        sources.apply(&self.patch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_switch_reads_what_the_driver_sets() {
        assert!(include_str!("../../planted/switch.rs").contains(&format!("{SWITCH:?}")));
    }

    #[test]
    fn no_hunt_draws_a_small_run() {
        for bug in all().unwrap() {
            let arguments = bug.arguments.join(" ");
            assert!(arguments.contains("--scenario") || arguments.contains("model-first"), "{}", bug.name);
        }
    }

    #[test]
    fn a_seed_that_also_fails_without_the_bug_proves_nothing() {
        for (always_fails, proven) in [(7, false), (8, true)] {
            let hunt = |bug: &str, from, _| {
                let seed = if bug == NO_BUG { (from == always_fails).then_some(from) } else { Some(7) };
                Ok(HuntOutcome { found: seed.map(|seed| (seed, "locks".into())), runs: 1, seconds: 1.0 })
            };
            assert_eq!(prove("mine", 1, SECONDS, hunt).unwrap().found.is_some(), proven);
        }
    }

    #[test]
    fn a_bug_without_its_own_switch_is_named_and_refused() {
        let [old, new] = ["mod proxy;", "mod proxies;"];
        let plant = |code: &str| {
            let patch = format!(
                "What: -\nAfter: -\n\ndiff --git a/src/lib.rs b/src/lib.rs\n+++ b/src/lib.rs\n@@ -1 +1 @@\n-{old}\n+{new}{code}\n"
            );
            plant(&[PlantedBug::new("mine".into(), patch).unwrap()]).map(drop).map_err(|error| error.to_string())
        };
        plant(" // planted::on(\"mine\")").unwrap();
        for code in ["", " // planted::on(\"other\")"] {
            assert!(plant(code).unwrap_err().contains("\nmine: each of its hunks must ask planted::on(\"mine\")"));
        }
    }
}
