//! `cargo sim planted --sweep`: does the default sweep find the known bugs, without their arguments?
//!
//! Each seed runs with all bugs that are still missing. A bug counts if it fails a seed alone (`groups.rs`). The
//! seed must pass without bugs. So a bug is found within the time that a sweep with only this bug takes up to its seed.
//!
//! Telling the bugs apart takes most of the time. So each bug first runs alone on the seed that has found it before.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use crate::engines::ENGINES;
use crate::groups::Groups;
use crate::parallel::{check_all, on_all_cores};
use crate::planted::{self, Bug, NO_BUG};
use crate::workspace;

/// CPU seconds of the sweep, unless `--seconds` says otherwise. The runs that tell the bugs apart do not count.
pub const SECONDS: u64 = 600;

#[derive(Default)]
struct Progress<'a> {
    /// The CPU seconds of each seed that has begun.
    costs: BTreeMap<u64, f64>,
    /// The first seed and the checker that have found each bug.
    found: BTreeMap<&'a str, (u64, String)>,
    /// The seeds that fail without a bug.
    fails: Vec<u64>,
}

impl<'a> Progress<'a> {
    /// The CPU seconds of the sweep before a seed begins.
    fn before(&self, seed: u64) -> f64 {
        self.costs.range(..seed).fold(0.0, |sum, (_, cost)| sum + cost)
    }

    /// Records that a seed finds a bug, also in the hints for the next hunt.
    fn note(&mut self, bug: &'a str, seed: u64, checker: &str, hints: &Path) -> io::Result<()> {
        eprintln!("seed {seed} finds {bug}");
        let first = self.found.entry(bug).or_insert((seed, checker.into()));
        *first = first.clone().min((seed, checker.into()));
        add_hint(hints, bug, &first.0.to_string())
    }
}

/// The last line of a bug counts.
fn add_hint(file: &Path, bug: &str, seed: &str) -> io::Result<()> {
    writeln!(fs::File::options().create(true).append(true).open(file)?, "{bug} {seed}")
}

/// Hunts the bugs and prints a table. Returns whether all bugs without arguments were found, and no seed fails by itself.
///
/// # Errors
/// If the engine cannot be started.
pub fn main(programs: &Path, bugs: &[&Bug], from: u64, seconds: u64) -> io::Result<bool> {
    let (progress, groups) = (Mutex::new(Progress::default()), Groups::default());
    let hold = || progress.lock().unwrap_or_else(PoisonError::into_inner);
    let run = |seed, bugs: &[&str]| planted::hunt(&bugs.join(","), ENGINES[0], programs, &[], seed, 0);
    let file = workspace::target()?.join("planted/found.txt");
    let text = fs::read_to_string(&file).unwrap_or_default();
    let hints = BTreeMap::from_iter(text.lines().filter_map(|line| line.split_once(' ')));
    let hinted = bugs.iter().filter_map(|bug| Some((&*bug.name, hints.get(&*bug.name)?.parse::<u64>().ok()?)));
    check_all(hinted.filter(|(_, seed)| *seed >= from), |(bug, seed)| {
        let Some((_, checker)) = run(seed, &[bug])?.found else { return Ok(false) };
        hold().note(bug, seed, &checker, &file).map(|()| true)
    })?;
    let work = || -> io::Result<()> {
        loop {
            let mut state = hold();
            let seed = from + state.costs.len() as u64;
            let missing: Vec<&str> =
                bugs.iter().map(|bug| &*bug.name).filter(|bug| !state.found.contains_key(bug)).collect();
            let is_over = missing.is_empty() && state.found.values().all(|(own, _)| *own < seed);
            if is_over || state.before(seed) >= seconds as f64 {
                return Ok(());
            }
            state.costs.insert(seed, 0.0);
            drop(state);
            let run = |bugs: &[&str]| run(seed, bugs);
            let plain = run(&[NO_BUG])?;
            hold().costs.insert(seed, plain.seconds);
            eprintln!("seed {seed}: {:.0} of {seconds} s; {} bugs are missing", hold().before(seed + 1), missing.len());
            if let Some((_, checker)) = plain.found {
                println!("seed {seed} fails without a bug ({checker}). Fix the product or the checker first.");
                hold().fails.push(seed);
                continue;
            }
            for group in groups.next(&missing) {
                for (bug, checker) in groups.culprits(&group, run(&group)?, &run)? {
                    hold().note(bug, seed, &checker, &file)?;
                }
            }
        }
    };
    on_all_cores(&work)?;

    let state = hold();
    let (mut found, mut good) = (0, state.fails.is_empty());
    let has_passed = |seed: &u64| state.costs.contains_key(seed) && !state.fails.contains(seed);
    println!("{:<30} {:<15} {:>6} {:>8}", "bug", "found by", "seed", "seconds");
    for bug in bugs {
        let first = state.found.get(&*bug.name).map(|(seed, checker)| (seed, checker, state.before(seed + 1)));
        match first.filter(|(seed, _, time)| *time <= seconds as f64 && has_passed(seed)) {
            Some((seed, checker, time)) => {
                found += 1;
                println!("{:<30} {checker:<15} {seed:>6} {time:>8.0}", bug.name);
            }
            None => {
                good &= !bug.arguments.is_empty();
                // A hint beyond the last seed must not keep the next hunt from looking.
                add_hint(&file, &bug.name, "none")?;
                println!("{:<30} MISSED {}", bug.name, bug.arguments.join(" "));
            }
        }
    }
    let (seeds, time) = (state.costs.len(), state.before(u64::MAX));
    println!("\n{found} of {} bugs were found in {seeds} seeds, which take {time:.0} CPU seconds", bugs.len());
    Ok(good)
}
