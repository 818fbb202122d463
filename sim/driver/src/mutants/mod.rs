//! `cargo sim mutants`: which small changes of the product does the default sweep miss?
//!
//! It draws mutants from all that `rules.rs` allows, builds one copy of the sources with a switch for each, and hunts them.
//!
//! Mutants come from every crate of the server, and with `--since` or `--in` also from the client library. The code
//! that no simulation runs is left out, and counted: the command line, the real `World`, and the adapter of the storage
//! engine. A run that takes more than 90 s or 6 GiB counts as failed.

mod changes;
mod rules;

use std::collections::BTreeMap;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::path::PathBuf;

use self::changes::ChangedLines;
use self::rules::{Mutation, NAME};
use crate::engines::ENGINES;
use crate::patch::SourceTree;
use crate::workspace::{self, BuildProfile};
use crate::{copy, hunt, planted, take, take_number};

const HELP: &str = "\
Makes mutants of the product by rule, and lists those that the default sweep does not find.

  --since COMMIT  mutates only the lines that have changed since then
  --in PATH       mutates only the files whose path contains this
  --count N       draws at most so many mutants (200)
  --draw N        another number draws other mutants (1)
  --only A,B      runs only these mutants of the draw, such as its survivors
  --seeds N       the seeds of the sweep (300)
  --build dev     shares the libraries of `cargo run`, and runs more slowly
  --list          prints the mutants, and builds nothing

Examples:
  cargo sim mutants --since HEAD~3
  cargo sim mutants --in state/queue.rs --count 20 --seeds 50";

/// What the simulator replaces, or does not contain.
const NOT_SIMULATED: [&str; 4] = [
    "src/",
    "crates/world/src/world/real/",
    "crates/storage/src/storage/checkpoint/fjall",
    "crates/storage/src/storage/checkpoint/verify",
];
/// It is no part of a server, so only `--since` and `--in` draw from it.
const CLIENT: &str = "crates/client/";
/// So many more mutants are built, in place of those that do not compile.
const SPARE: usize = 20;

struct Mutant {
    /// A hash of the path and the change, so it outlasts other changes of the sources.
    name: String,
    path: String,
    mutation: Mutation,
}

impl Mutant {
    fn position(&self) -> (&str, usize) {
        (&self.path, self.mutation.bytes.start)
    }

    fn overlaps(&self, other: &Mutant) -> bool {
        let (ours, others) = (&self.mutation.bytes, &other.mutation.bytes);
        self.path == other.path && others.start < ours.end && ours.start < others.end
    }
}

/// Returns whether no seed has failed without a mutant. Survivors are no failure: some change no behaviour.
///
/// # Errors
/// If an argument is unknown, a file cannot be read, or the copy does not build.
pub fn main(mut arguments: Vec<String>) -> io::Result<bool> {
    let count = take_number(&mut arguments, "--count", 200)? as usize;
    let draw = take_number(&mut arguments, "--draw", 1)?;
    let seeds = take_number(&mut arguments, "--seeds", hunt::SEEDS)?;
    let profile = BuildProfile::take(&mut arguments, BuildProfile::Optimized)?;
    let [since, within, only] = ["--since", "--in", "--only"].map(|flag| take(&mut arguments, flag));
    let lists = arguments == ["--list"];
    if !arguments.is_empty() && !lists {
        println!("{HELP}");
        return Ok(arguments == ["--help"]);
    }
    let mut mutants = choose(candidates(since.as_deref(), within.as_deref())?, draw, count.saturating_add(SPARE));
    let programs = if lists || mutants.is_empty() { None } else { Some(build(&mut mutants, profile)?) };
    mutants.truncate(count);
    if let Some(only) = only {
        if let Some(unknown) = only.split(',').find(|name| mutants.iter().all(|mutant| mutant.name != *name)) {
            return Err(io::Error::other(format!("this draw has no mutant {unknown:?}: `--list` shows its mutants")));
        }
        mutants.retain(|mutant| only.split(',').any(|name| name == mutant.name));
    }
    mutants.sort_by(|one, other| one.position().cmp(&other.position()));
    let Some(programs) = programs else {
        mutants.iter().for_each(|mutant| print_row(mutant, ""));
        return Ok(true);
    };

    let names = Vec::from_iter(mutants.iter().map(|mutant| mutant.name.clone()));
    let (outcomes, is_sound) = hunt::hunt(&names, 1..seeds + 1, &|seed, on| hunt::run(&programs, profile, seed, on))?;
    mutants.iter().for_each(|mutant| print_row(mutant, &format!("{:<36}", outcomes[&mutant.name])));
    let found = outcomes.values().filter(|outcome| outcome.found.is_some()).count();
    let survived = outcomes.values().filter(|outcome| outcome.found.is_none() && outcome.survived > 0).count();
    let [min, max] = wilson_interval(found, names.len());
    println!(
        "\n{found} mutants were found, {survived} survived, and {} were not reached.",
        names.len() - found - survived
    );
    println!("With 95 % confidence, these seeds find {min:.0} to {max:.0} % of such mutants.");
    Ok(is_sound)
}

fn print_row(Mutant { name, path, mutation }: &Mutant, outcome: &str) {
    println!("{name}  {outcome} {path}:{}  {}", mutation.lines.start(), mutation.what);
}

/// The confidence interval of a share, in percent.
fn wilson_interval(found: usize, all: usize) -> [f64; 2] {
    const Z: f64 = 1.96;
    let (found, all) = (found as f64, all.max(1) as f64);
    let spread = Z * (found * (all - found) / all + Z * Z / 4.0).sqrt();
    [-spread, spread].map(|offset| 100.0 * (found + Z * Z / 2.0 + offset) / (all + Z * Z))
}

/// The mutants that the options select, and that a simulation can run.
fn candidates(since: Option<&str>, within: Option<&str>) -> io::Result<Vec<Mutant>> {
    let changes = since.map(ChangedLines::since).transpose()?;
    let mut mutants = all(within.unwrap_or_default())?;
    if mutants.is_empty() {
        return Err(io::Error::other("--in names no file with code: give a part of a path, such as raft/reads.rs"));
    }
    mutants.retain(|Mutant { path, mutation, .. }| match &changes {
        Some(changes) => changes.touch(path, &mutation.lines),
        None => within.is_some() || !path.starts_with(CLIENT),
    });
    let selected = mutants.len();
    mutants.retain(|mutant| !NOT_SIMULATED.iter().any(|start| mutant.path.starts_with(start)));
    let others = selected - mutants.len();
    eprintln!("There are {} mutants, and {others} more in code that no simulation runs.", mutants.len());
    Ok(mutants)
}

/// All mutants of the files whose paths contain a text.
fn all(within: &str) -> io::Result<Vec<Mutant>> {
    let (mut paths, mut mutants) = (vec!["crates".to_owned(), "src".to_owned()], Vec::new());
    while let Some(path) = paths.pop() {
        let file = workspace::root().join(&path);
        let only_checks = ["tests", "/invariants", "base/src/probe.rs"].iter().any(|part| path.contains(part));
        if file.is_dir() {
            for entry in fs::read_dir(file)? {
                paths.push(format!("{path}/{}", entry?.file_name().to_string_lossy()));
            }
        } else if path.ends_with(".rs") && path.contains("src/") && path.contains(within) && !only_checks {
            let mut twins = BTreeMap::new();
            let mutations = rules::of(&fs::read_to_string(file)?);
            for mutation in mutations.map_err(|reason| io::Error::other(format!("{path}: {reason}")))? {
                let nth = *twins.entry(mutation.what.clone()).and_modify(|count| *count += 1).or_insert(0_u32);
                let name = format!("{:08x}", hash(&(&path, &mutation.what, nth)) >> 32);
                mutants.push(Mutant { name, path: path.clone(), mutation });
            }
        }
    }
    Ok(mutants)
}

fn hash(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Draws mutants that do not overlap. Their order depends on their names, so a small change of the sources keeps most.
fn choose(mut all: Vec<Mutant>, draw: u64, count: usize) -> Vec<Mutant> {
    all.sort_by_cached_key(|mutant| hash(&(draw, &mutant.name)));
    let mut chosen: Vec<Mutant> = Vec::new();
    for mutant in all {
        if chosen.len() < count && !chosen.iter().any(|other| other.overlaps(&mutant) || other.name == mutant.name) {
            chosen.push(mutant);
        }
    }
    chosen
}

/// Builds the engine, and returns its directory. The rules know no types, so the mutant next to an error is dropped.
/// A file remembers it, because the next build would otherwise compile its crate twice again.
fn build(mutants: &mut Vec<Mutant>, profile: BuildProfile) -> io::Result<PathBuf> {
    let file = workspace::target()?.join("mutants/unviable.txt");
    let mut unviable = fs::read_to_string(&file).unwrap_or_default();
    loop {
        mutants.retain(|mutant| !unviable.contains(&mutant.name));
        let copy = copy::make("mutants", &mutate(mutants)?, &[])?;
        let known = unviable.len();
        for (path, line) in copy.errors(profile, ENGINES[0])? {
            let of_file = mutants.iter().filter(|mutant| mutant.path == path);
            if let Some(nearest) = of_file.min_by_key(|mutant| mutant.mutation.lines.start().abs_diff(line)) {
                print_row(nearest, "DOES NOT COMPILE");
                unviable += &format!("{}\n", nearest.name);
            }
        }
        if unviable.len() == known {
            // Only a build that succeeds shows that the errors were those of mutants.
            let programs = copy.engines(profile, &ENGINES[..1])?;
            return fs::write(file, unviable).map(|()| programs);
        }
    }
}

/// The sources with these mutants. They are inserted from the end of each file, so that the positions stay right.
fn mutate(mutants: &[Mutant]) -> io::Result<SourceTree> {
    let (mut sources, mut texts) = (SourceTree::new(workspace::root()), BTreeMap::new());
    let mut sorted = Vec::from_iter(mutants);
    sorted.sort_by_key(|mutant| mutant.position());
    for Mutant { name, path, mutation } in sorted.into_iter().rev() {
        let original = fs::read_to_string(sources.root.join(path))?;
        let mut code = mutation.code.replace(NAME, &format!("{name:?}"));
        // Errors and panics must name the lines of the original.
        code += &"\n".repeat(mutation.lines.clone().count().saturating_sub(code.lines().count()));
        texts.entry(path).or_insert(original).replace_range(mutation.bytes.clone(), &code);
    }
    texts.into_iter().for_each(|(path, text)| sources.replace(path, &text));
    planted::add_switch(&mut sources)?;
    Ok(sources)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interval_is_wilsons() {
        assert_eq!(wilson_interval(80, 100).map(f64::round), [71.0, 87.0]);
        assert_eq!(wilson_interval(0, 10).map(f64::round), [0.0, 28.0]);
    }

    #[test]
    fn raft_the_log_and_http_have_mutants_and_the_real_world_has_none() {
        for path in ["raft/reads.rs", "wal/recover.rs", "http/v1/kv.rs"] {
            assert!(!candidates(None, Some(path)).unwrap().is_empty(), "{path}");
        }
        assert!(candidates(None, Some("real/resolver.rs")).unwrap().is_empty());
        assert!(candidates(None, Some("no such file")).is_err());
    }
}
