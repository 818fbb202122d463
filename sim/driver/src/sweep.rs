//! `cargo sim planted --sweep`: does the default sweep find the known bugs, without their arguments?

use std::io;
use std::ops::Range;
use std::path::Path;

use crate::hunt;
use crate::planted::PlantedBug;
use crate::seeds::{BugFinding, Run, Seeds};
use crate::workspace::BuildProfile;

/// Hunts the bugs, prints a table, and records each find. Returns whether no seed fails by itself.
///
/// # Errors
/// If the engine cannot be started, or the finds cannot be written.
pub fn main(
    programs: &Path,
    profile: BuildProfile,
    bugs: &[&PlantedBug],
    seeds: Range<u64>,
    mut finds: Seeds,
) -> io::Result<bool> {
    let names = Vec::from_iter(bugs.iter().map(|bug| bug.name.clone()));
    let (outcomes, is_sound) =
        hunt::hunt(&names, seeds.clone(), &|seed, bugs| hunt::run(programs, profile, seed, bugs))?;
    for (bug, outcome) in &outcomes {
        println!("{bug:<40} {outcome}");
        if let Some((seed, checker)) = outcome.found.clone() {
            finds.record(bug, BugFinding { run: Run::Sweep, seed, checker })?;
        }
    }
    let found = outcomes.values().filter(|outcome| outcome.found.is_some()).count();
    println!("\n{found} of {} bugs were found in {} seeds", bugs.len(), seeds.count());
    Ok(is_sound)
}
