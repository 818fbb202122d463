//! `cargo sim mutants`: which small changes of the product does the simulator miss?
//!
//! It draws mutants from all that the rules allow, and builds one copy of the sources with a switch for each. Then it
//! runs the model's tests, on one node and on several, and the default sweep. A mutant is only in the runs in which it
//! would compute another value than the product. It runs alone at first, and then with all others that have survived.

mod rules;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use self::rules::{Mutation, NUMBER};
use crate::engines::{self, ENGINES};
use crate::groups::Groups;
use crate::patch::Sources;
use crate::planted::{self, Outcome};
use crate::workspace::{self, Profile};
use crate::{copy, parallel, take, take_number};

const HELP: &str = "\
Makes mutants of the product by rule, and lists those that no seed finds.

  --draw N    another number draws other mutants, and builds again (1). A draw has 1,500
  --count N   how many of them to run (100)
  --skip N    begins after so many, for a sample that you have not looked at (0)
  --model N   seeds of the scenario `model` (8)
  --seeds N   seeds of the default sweep (60)
  --in PATH   only files whose path contains this
  --build dev shares the build of `cargo run`, and runs more slowly
  --list      prints the mutants, and builds nothing

Example: cargo sim mutants --in state/queue.rs --count 20 --seeds 20";

/// Files and folders below `crates/`. The last three are anti-entropy.
const AREAS: [&str; 9] = [
    "state/src/state",
    "state/src/acl",
    "cluster/src/store",
    "cluster/src/leader",
    "agent/src/replication",
    "agent/src/forward",
    "agent/src/agent/tell.rs",
    "agent/src/agent/resync.rs",
    "agent/src/agent/sync_service.rs",
];
/// The mutants of one build, as in `planted/mutant.rs`.
const BUILT: usize = 1_500;
/// A run that takes longer is in an endless loop, which counts as found.
const TIMEOUT: Duration = Duration::from_secs(150);
/// The model's test with several nodes.
const CASES: &str = "several_nodes";

struct Mutant {
    path: String,
    mutation: Mutation,
}

impl Mutant {
    fn position(&self) -> (&str, usize) {
        (&self.path, self.mutation.bytes.start)
    }
}

#[derive(Default)]
struct Progress {
    /// The number of runs that have begun.
    begun: usize,
    /// How many runs have reached each mutant.
    reached: BTreeMap<String, u64>,
    /// The mutants whose own run has begun, and those that have survived it.
    claimed: BTreeSet<String>,
    tried: BTreeSet<String>,
    /// The checker and the arguments that have found each mutant.
    found: BTreeMap<String, String>,
    /// Whether a seed fails without a mutant.
    fails: bool,
}

/// Returns whether all seeds pass without a mutant. Survivors are no failure: many change nothing for a client.
///
/// # Errors
/// If an argument is unknown, a file cannot be read, or the copy does not build.
pub fn main(mut arguments: Vec<String>) -> io::Result<bool> {
    let mut number = |flag, default| take_number(&mut arguments, flag, default);
    let (count, draw) = (number("--count", 100)? as usize, number("--draw", 1)?);
    let skip = number("--skip", 0)? as usize;
    let (of_model, of_sweep) = (number("--model", 8)?, number("--seeds", 60)?);
    let profile = Profile::take(&mut arguments, Profile::Optimized)?;
    let within = take(&mut arguments, "--in").unwrap_or_default();
    if !arguments.is_empty() && arguments != ["--list"] {
        println!("{HELP}");
        return Ok(arguments == ["--help"]);
    }
    let mutants = choose(all(&within)?, draw);
    let mut sample = Vec::from_iter((0..mutants.len()).skip(skip).take(count));
    sample.sort_by_key(|number| mutants[*number].position());
    let row = |number: usize, result: &str| {
        let Mutant { path, mutation } = &mutants[number];
        println!("{number:>4}  {result:<42} {path}:{}  {}", mutation.line, mutation.what);
    };
    if arguments == ["--list"] {
        sample.iter().for_each(|number| row(*number, ""));
        return Ok(true);
    }
    let copy = copy::make("mutants", &mutate(&mutants)?, &[])?;
    let programs = Programs { engines: copy.engines(profile, &ENGINES[..1])?, cases: copy.test(profile, CASES)? };
    let cases = programs.list_cases()?.into_iter();
    let with_access = |seed: u64| if seed.is_multiple_of(4) { "--disable acl " } else { "" };
    let alone = (1..=of_model).map(|seed| format!("--scenario model {}--from {seed}", with_access(seed)));
    let runs = Vec::from_iter(alone.chain(cases).chain((1..=of_sweep).map(|seed| format!("--from {seed}"))));
    let wanted = sample.iter().map(usize::to_string).collect();
    let Progress { reached, found, fails, .. } =
        Hunt { programs, runs, wanted, groups: Groups::default(), progress: Mutex::default() }.finish()?;

    for number in sample.iter().copied() {
        match (found.get(&number.to_string()), reached.get(&number.to_string())) {
            (Some(how), _) => row(number, how),
            (None, Some(runs)) => row(number, &format!("SURVIVED {runs} runs")),
            (None, None) => row(number, "NOT REACHED"),
        }
    }
    let (survived, missed) = (reached.len() - found.len(), sample.len() - reached.len());
    println!("\n{} mutants were found, {survived} survived, and {missed} were not reached", found.len());
    Ok(!fails)
}

/// All mutants of the files whose paths contain a text.
fn all(within: &str) -> io::Result<Vec<Mutant>> {
    let (mut paths, mut mutants) = (Vec::from(AREAS.map(|area| format!("crates/{area}"))), Vec::new());
    while let Some(path) = paths.pop() {
        let file = workspace::root().join(&path);
        if file.is_dir() {
            for entry in fs::read_dir(file)? {
                paths.push(format!("{path}/{}", entry?.file_name().to_string_lossy()));
            }
        } else if path.ends_with(".rs") && path.contains(within) && !path.contains("/tests") {
            let found =
                rules::of(&fs::read_to_string(file)?).map_err(|why| io::Error::other(format!("{path}: {why}")))?;
            mutants.extend(found.into_iter().map(|mutation| Mutant { path: path.clone(), mutation }));
        }
    }
    Ok(mutants)
}

/// Draws mutants that do not overlap. Their order depends on their texts, so a small change of the sources keeps most.
fn choose(mut all: Vec<Mutant>, draw: u64) -> Vec<Mutant> {
    eprintln!("drawing {BUILT} of {} mutants", all.len());
    all.sort_by_cached_key(|Mutant { path, mutation }| {
        let mut hasher = DefaultHasher::new();
        (draw, path, &mutation.what).hash(&mut hasher);
        hasher.finish()
    });
    let mut chosen: Vec<Mutant> = Vec::new();
    for mutant in all {
        let (path, bytes) = (&mutant.path, &mutant.mutation.bytes);
        let overlaps = |other: &Mutant| {
            other.path == *path && other.mutation.bytes.start < bytes.end && bytes.start < other.mutation.bytes.end
        };
        if chosen.len() < BUILT && !chosen.iter().any(overlaps) {
            chosen.push(mutant);
        }
    }
    chosen
}

/// The sources with these mutants. They are inserted from the end of each file, so that the positions stay right.
fn mutate(mutants: &[Mutant]) -> io::Result<Sources> {
    let (mut sources, mut texts) = (Sources::new(workspace::root()), BTreeMap::new());
    let mut numbered = Vec::from_iter(mutants.iter().enumerate());
    numbered.sort_by_key(|(_, mutant)| mutant.position());
    for (number, Mutant { path, mutation }) in numbered.into_iter().rev() {
        let original = fs::read_to_string(sources.root.join(path))?;
        let code = mutation.code.replace(NUMBER, &number.to_string());
        texts.entry(path).or_insert(original).replace_range(mutation.bytes.clone(), &code);
    }
    texts.into_iter().for_each(|(path, text)| sources.replace(path, &text));
    planted::add_switch(&mut sources, "mutant.rs")?;
    Ok(sources)
}

/// What was built with the mutants.
struct Programs {
    /// The directory of the engines.
    engines: PathBuf,
    /// The program of [`CASES`].
    cases: PathBuf,
}

impl Programs {
    /// Leaves out the tests in modules, which measure costs and judge no response.
    fn list_cases(&self) -> io::Result<Vec<String>> {
        let output = Command::new(&self.cases).args(["--list", "--format=terse"]).output()?;
        let list = String::from_utf8_lossy(&output.stdout);
        let names = list.lines().filter_map(|line| line.strip_suffix(": test"));
        let cases = Vec::from_iter(names.filter(|name| !name.contains("::")).map(String::from));
        if cases.is_empty() { Err(io::Error::other(format!("{CASES} lists no test"))) } else { Ok(cases) }
    }
}

struct Hunt {
    programs: Programs,
    /// The arguments of each run.
    runs: Vec<String>,
    /// The numbers of the mutants to look for.
    wanted: BTreeSet<String>,
    groups: Groups,
    progress: Mutex<Progress>,
}

impl Hunt {
    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn finish(self) -> io::Result<Progress> {
        parallel::on_all_cores(&|| {
            while let Some(arguments) = self.next() {
                self.hunt(arguments)?;
            }
            Ok(())
        })?;
        Ok(self.progress.into_inner().unwrap_or_else(PoisonError::into_inner))
    }

    fn next(&self) -> Option<&str> {
        let mut progress = self.progress();
        progress.begun += 1;
        let arguments = self.runs.get(progress.begun - 1)?;
        eprintln!("run {} of {}; {} mutants are found", progress.begun, self.runs.len(), progress.found.len());
        Some(arguments)
    }

    fn hunt(&self, arguments: &str) -> io::Result<()> {
        let run = |mutants: &[&str]| run(&self.programs, arguments, mutants);
        let is_alive = |mutant: &&String| !self.progress().found.contains_key(*mutant);
        let note = |found: Vec<(&str, String)>| {
            for (mutant, checker) in found {
                let how = format!("{checker}: {}", arguments.replace("--from", "--seed"));
                eprintln!("mutant {mutant} is found by {how}");
                self.progress().found.entry(mutant.into()).or_insert(how);
            }
        };
        let (plain, mut reached) = run(&[])?;
        if let Some((_, checker)) = plain.found {
            println!("{arguments} fails without a mutant ({checker}). Fix the product or the checker first.");
            self.progress().fails = true;
            return Ok(());
        }
        let (tried, outcome) = (self.progress().tried.clone(), |mutants: &[&str]| Ok(run(mutants)?.0));
        let survivors = Vec::from_iter(tried.intersection(&reached).filter(is_alive).map(String::as_str));
        for group in self.groups.next(&survivors) {
            note(self.groups.culprits(&group, outcome(&group)?, &outcome)?);
        }
        reached.retain(|mutant| self.wanted.contains(mutant));
        for mutant in &reached {
            *self.progress().reached.entry(mutant.clone()).or_default() += 1;
        }
        for mutant in reached.iter().filter(is_alive) {
            if !self.progress().claimed.insert(mutant.clone()) {
                continue;
            }
            match run(&[mutant])?.0.found {
                Some((_, checker)) => note(vec![(mutant, checker)]),
                None => drop(self.progress().tried.insert(mutant.clone())),
            }
        }
        Ok(())
    }
}

/// Runs one seed or case with these mutants. Also returns all mutants that it has reached.
fn run(programs: &Programs, arguments: &str, mutants: &[&str]) -> io::Result<(Outcome, BTreeSet<String>)> {
    let is_case = !arguments.starts_with('-');
    let (mut engine, mode) = match is_case {
        true => (Command::new(&programs.cases), ["--exact", "--nocapture"]),
        false => (engines::program(&programs.engines, ENGINES[0]), ["--hunt", "0"]),
    };
    engine.env(planted::SWITCH, mutants.join(",")).args(arguments.split(' ')).args(mode);
    let (mut child, began) = (engine.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?, Instant::now());
    while child.try_wait()?.is_none() {
        if began.elapsed() > TIMEOUT {
            child.kill()?;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    let output = child.wait_with_output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    let reached = errors.lines().filter_map(|line| line.strip_prefix("reached ")).map(String::from).collect();
    let mut outcome = planted::outcome(&output, 0, began);
    if is_case {
        outcome.found =
            (!output.status.success()).then(|| (0, output.status.code().map_or("killed", |_| CASES).into()));
    }
    Ok((outcome, reached))
}
