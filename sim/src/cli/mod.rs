//! The command line: which runs, and what to do with them.

mod export;
mod guarantees;
mod meta;
mod minimize;
mod page;
mod progress;
mod screen;
mod sweep;
mod text;

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, BufWriter};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Parser, ValueEnum};
use quorate_model::obligations::{Coverage, Lists};

use self::text::Stopwatch;
use crate::check;
use crate::nemesis::FaultKind;
use crate::run;
use crate::run::engine::Engine;
use crate::scene::features::{FEATURES, Feature};
use crate::scene::scenario::{SCENARIOS, Scenario};
use crate::scene::{Scene, SceneOptions};
use crate::trace;
use crate::workload::{WORKLOADS, WorkloadInfo};

/// Runs whole clusters in virtual time, with clients and faults, and says whether all promises were kept.
#[derive(Debug, Parser)]
#[command(name = "cargo sim", bin_name = "cargo sim", after_help = EXAMPLES)]
struct Args {
    /// Something else than running seeds
    #[arg(value_enum)]
    verb: Option<Verb>,
    /// The seed of one run
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Gives the clients other random choices, in the same cluster and under the same faults
    #[arg(long, value_name = "N", default_value_t = 0)]
    variant: u32,
    /// Runs this many seeds and prints a table
    #[arg(long)]
    seeds: Option<u64>,
    /// The first of them
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Runs at a time; as many as there are cores
    #[arg(long)]
    jobs: Option<usize>,
    /// A kind of run with a name: see `cargo sim list`
    #[arg(long, value_parser = Scenario::find)]
    scenario: Option<&'static Scenario>,
    /// Features that are on, whatever the seed draws: acl,agents
    #[arg(long, value_name = "FEATURES", value_delimiter = ',', value_parser = Feature::find)]
    enable: Vec<&'static str>,
    /// Features that are off
    #[arg(long, value_name = "FEATURES", value_delimiter = ',', value_parser = Feature::find)]
    disable: Vec<&'static str>,
    /// Servers; drawn from the seed if not set
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=9))]
    nodes: Option<u8>,
    /// Virtual seconds of faults; drawn from the seed if not set
    #[arg(long, value_parser = seconds)]
    secs: Option<Duration>,
    /// Kinds of faults that may happen, with commas between them
    #[arg(long, value_enum, value_delimiter = ',')]
    faults: Option<Vec<FaultKind>>,
    /// Nothing goes wrong
    #[arg(long, conflicts_with_all = ["faults", "only"])]
    no_faults: bool,
    /// Of the faults that were drawn, those at these places happen; the first is 0
    #[arg(long, value_delimiter = ',')]
    only: Option<Vec<usize>>,
    /// Clients that do nothing: c1,l2
    #[arg(long, value_delimiter = ',', value_parser = client)]
    without: Vec<String>,
    /// How many operations each client begins at most
    #[arg(long)]
    most: Option<u32>,
    /// The longest pause of a client of registers between two operations, in milliseconds
    #[arg(long, value_name = "N")]
    pause: Option<u64>,
    /// Runs engines into which this known bug was planted: see `cargo sim list`
    #[arg(long, value_name = "BUG")]
    sabotage: Option<String>,
    /// Runs your own code in sim/turmoil/examples/NAME.rs, in place of the simulator's clients
    #[arg(long, value_name = "NAME", conflicts_with = "scenario")]
    example: Option<String>,
    /// Writes a page with a timeline: servers, faults, operations, where it broke
    #[arg(long, value_name = "FILE.html")]
    report: Option<PathBuf>,
    /// Writes what was done to registers, for checkers by others: as EDN, or as lines of JSON
    #[arg(long, value_name = "FILE.edn|FILE.json")]
    history: Option<PathBuf>,
    /// Also prints all that the seed drew, each fault with its time, and all counts
    #[arg(long, short)]
    verbose: bool,
    /// Prints a line for each event
    #[arg(long)]
    trace: bool,
    /// Traces every message and every step of raft as well
    #[arg(long)]
    detailed: bool,
    /// Runs seeds until one fails or this many seconds are over, and prints one line: what `planted` reads
    #[arg(long, hide = true)]
    hunt: Option<u64>,
    /// Fails a sweep that misses an obligation, such as a route or a probe, unless sim/exceptions.txt names it
    #[arg(long, requires = "seeds", alias = "require-situations")]
    require_obligations: bool,
    /// Writes what a sweep has reached, in place of its table: what `coverage` reads
    #[arg(long, hide = true, requires = "seeds")]
    reached: Option<PathBuf>,
    /// Another build of this engine, whose traces `meta` also compares
    #[arg(long, hide = true)]
    other_build: Option<PathBuf>,
    /// Prints each seed's hash and number of events, and nothing else
    #[arg(long, conflicts_with = "trace")]
    hash: bool,
    /// Prints the trace and nothing else
    #[arg(long, hide = true, requires = "trace")]
    bare: bool,
}

const EXAMPLES: &str = "Examples:
  cargo sim --seed 7                            one run
  cargo sim --seed 7 --report seven.html        … and a page to look at
  cargo sim --seeds 1000 --engine both          many
  cargo sim --seeds 9 --build dev               a few, without the optimized build that many runs get
  cargo sim --scenario bad-disks --seeds 100    of one kind
  cargo sim --seeds 100 --enable acl,agents     with these features
  cargo sim coverage --seeds 100                the lines and routes that no seed reaches
  cargo sim minimize --seed 7                   the fewest faults and operations that still fail
  cargo sim --example fencing --seeds 10        your own code under faults
  cargo sim list                                features, scenarios, faults, workloads, checkers
  cargo sim planted                             is the simulator good enough?
  cargo sim --sabotage fence-restarts           a run of a product with a known bug";

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Verb {
    /// Runs seeds again and again, and compares their traces byte for byte
    Meta,
    /// Looks for the fewest faults, clients and operations with which a seed still fails
    Minimize,
    /// Prints features, scenarios, faults, workloads and checkers
    List,
}

fn client(name: &str) -> Result<String, String> {
    let letter = name.trim_end_matches(|digit: char| digit.is_ascii_digit());
    let known = letter != name && WORKLOADS.iter().any(|draw| draw(1).about().letter == letter);
    known
        .then(|| name.into())
        .ok_or_else(|| "a client is wanted, such as c1: `cargo sim list` has their letters".into())
}

fn seconds(text: &str) -> Result<Duration, String> {
    let seconds: f64 = text.parse().map_err(|_| "a number of seconds is wanted: 12, or 7.5".to_owned())?;
    Duration::try_from_secs_f64(seconds).map_err(|error| error.to_string())
}

impl Args {
    fn options(&self) -> SceneOptions {
        let faults = match (&self.faults, self.no_faults) {
            (_, true) => BTreeSet::new(),
            (Some(kinds), _) => kinds.iter().copied().collect(),
            (None, _) => FaultKind::value_variants().iter().copied().collect(),
        };
        SceneOptions {
            scenario: self.scenario,
            features: self
                .enable
                .iter()
                .map(|name| (*name, true))
                .chain(self.disable.iter().map(|name| (*name, false)))
                .collect(),
            nodes: self.nodes.map(usize::from),
            span: self.secs,
            faults,
            only: self.only.clone().map(BTreeSet::from_iter),
            without: self.without.iter().cloned().collect(),
            max_operations: self.most,
            pause: self.pause,
            sabotage: self.sabotage.clone(),
            example: self.example.clone(),
            variant: self.variant,
        }
    }
}

/// The program.
pub fn main<E: Engine>() -> ExitCode {
    execute::<E>(&Args::parse())
}

/// The same for an example, all of whose runs have this scenario.
pub fn main_of_example<E: Engine>(scenario: &'static Scenario) -> ExitCode {
    let args = Args::parse();
    if args.example.is_none() {
        eprintln!("run this program with `cargo sim --example NAME`");
        return ExitCode::from(2);
    }
    execute::<E>(&Args { scenario: Some(scenario), ..args })
}

fn execute<E: Engine>(args: &Args) -> ExitCode {
    let needs = |name: &&&str| args.disable.contains(name) || (**name == "agents" && args.disable.contains(&"gossip"));
    if let Some(name) = args.enable.iter().find(needs) {
        eprintln!("cargo sim: --enable {name} contradicts --disable {}: leave one out", args.disable.join(","));
        return ExitCode::from(2);
    }
    let mut options = args.options();
    E::adapt(&mut options);
    trace::install(args.detailed || args.verb == Some(Verb::Meta));
    run::catch_panics();
    let done = match (args.verb, args.seeds) {
        (Some(Verb::Meta), count) => meta::<E>(args, &options, count.unwrap_or(5)),
        (Some(Verb::Minimize), _) => Ok(minimize::minimize::<E>(args.seed, &options)),
        (Some(Verb::List), _) => {
            print!("{}", list());
            Ok(true)
        }
        (None, _) if args.hunt.is_some() => {
            println!("{}", hunt::<E>(args, &options, Duration::from_secs(args.hunt.unwrap_or_default())));
            Ok(true)
        }
        (None, None) => one::<E>(args, &options),
        (None, Some(count)) => many::<E>(args, &options, count),
    };
    match done {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("cargo sim: {error}");
            ExitCode::from(2)
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "a file for the driver, outside of every world")]
fn many<E: Engine>(args: &Args, options: &SceneOptions, count: u64) -> io::Result<bool> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let lists = Lists::read().map_err(io::Error::other)?;
    let totals = sweep::sweep::<E>(options, args.from, count, args.jobs.unwrap_or(cores).clamp(1, E::JOBS));
    let coverage = Coverage::new(&totals.reached.counts(), &lists);
    match &args.reached {
        Some(path) => fs::write(path, coverage.tab_separated())?,
        None if args.hash => print!("{}", totals.hashes()),
        // The tables say how well quorate is tested, and not the example.
        None if args.example.is_some() && !args.verbose => println!("\n{}", totals.verdict()),
        None => println!("{}\n\n{}\n{}", totals.table(), coverage.table(args.verbose), totals.verdict()),
    }
    let missing = if args.require_obligations { coverage.missing().count() } else { 0 };
    if missing > 0 {
        println!("FAILED: the seeds have missed {}.", text::count(missing, "obligation"));
    }
    Ok(totals.bad == 0 && missing == 0)
}

fn meta<E: Engine>(args: &Args, options: &SceneOptions, count: u64) -> io::Result<bool> {
    let replay = |seed| {
        let mut arguments = options.arguments(seed);
        arguments.extend(["--trace", "--detailed", "--bare"].map(String::from));
        arguments
    };
    meta::meta::<E>(args.from, count, options, args.other_build.as_deref(), replay)
}

/// `found SEED RUNS SECONDS CHECKER`, or `missed RUNS SECONDS`. The seconds are CPU time, so other work on the machine
/// does not hide a bug.
fn hunt<E: Engine>(args: &Args, options: &SceneOptions, max: Duration) -> String {
    let began = Stopwatch::start();
    let mut runs = 0;
    for seed in args.from.. {
        let report = run::run::<E>(seed, options, || None);
        runs += 1;
        let seconds = began.took().busy.as_secs_f64();
        if let Some(alarm) = report.alarms.first() {
            return format!("found {seed} {runs} {seconds:.2} {} {}", alarm.source.unwrap_or("-"), alarm.checker);
        }
        if began.took().busy >= max {
            break;
        }
    }
    format!("missed {runs} {:.2}", began.took().busy.as_secs_f64())
}

#[expect(clippy::disallowed_methods, reason = "a file for a person, outside of every world")]
fn one<E: Engine>(args: &Args, options: &SceneOptions) -> io::Result<bool> {
    let traced = args.trace;
    let quiet = args.hash || args.bare;
    let began = Stopwatch::start();
    let scene = Scene::draw(args.seed, options);
    if args.verbose && !quiet {
        println!("{}\n", text::drawn(E::NAME, &scene));
    }
    let sink = move || traced.then(|| Box::new(BufWriter::new(io::stdout())) as trace::TraceSink);
    let play = |scene| run::play::<E>(scene, sink);
    let played = if quiet || traced { play(scene) } else { progress::show(scene, play) };
    let report = played.unwrap_or_else(|alarms| run::failed(Scene::draw(args.seed, options), alarms));
    let replay = options.command(E::NAME, args.seed);
    if args.hash {
        println!("{}", text::hash_line(&report));
    } else if !args.bare {
        if args.verbose {
            report.film.happenings.iter().for_each(|happening| println!("{happening}"));
            println!("\n{}\n", text::summary(&report, began.took()));
        }
        println!("{}", screen::screen(E::NAME, &report, began.took(), &replay, args.verbose));
    }
    let write = |what: &str, path: &Path, text: String| {
        fs::write(path, text).map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))?;
        if !quiet {
            println!("The {what} is in {}.", path.display());
        }
        io::Result::Ok(())
    };
    if let Some(path) = &args.report {
        write("report", path, page::page(E::NAME, &report, &replay))?;
    }
    if let Some(path) = &args.history {
        if report.faults.contains_key(&FaultKind::Restore) {
            return Err(io::Error::other("this run has restored a backup, and a history cannot say so: see --faults"));
        }
        write("history", path, export::history(&report.seen.recorder, path))?;
    }
    Ok(report.alarms.is_empty())
}

/// What there is to choose from.
fn list() -> String {
    let mut text = String::new();
    let mut section = |title: &str, rows: Vec<(String, String)>| {
        text += &format!("{title}\n");
        rows.iter().for_each(|(name, about)| text += &list_entry(name, about));
        text += "\n";
    };
    let feature = |feature: &Feature| (feature.name.to_owned(), format!("{} %: {}", feature.percent, feature.about));
    section(
        "features (--enable, --disable), and the share of seeds that draw them",
        FEATURES.iter().map(feature).collect(),
    );
    let scenarios = SCENARIOS.iter().map(|scenario| (scenario.name.to_owned(), scenario.about.to_owned()));
    section("scenarios (--scenario)", scenarios.collect());
    let about = |kind: &FaultKind| kind.to_possible_value().and_then(|value| Some(value.get_help()?.to_string()));
    let faults = FaultKind::value_variants().iter().map(|kind| (kind.to_string(), about(kind).unwrap_or_default()));
    section("faults (--faults)", faults.collect());
    let workloads: Vec<WorkloadInfo> = WORKLOADS.iter().map(|draw| draw(1).about()).collect();
    let clients = |about: &WorkloadInfo| (format!("{}, {}1", about.name, about.letter), about.what.to_owned());
    section("workloads, and their first clients (--without)", workloads.iter().map(clients).collect());
    let mut checkers = check::CHECKERS.to_vec();
    checkers.extend(workloads.iter().flat_map(|about| about.checkers));
    section("checkers", checkers.iter().map(|(name, about)| (String::from(*name), String::from(*about))).collect());
    text
}

/// A name, and beside it its description in as many lines as that needs.
fn list_entry(name: &str, about: &str) -> String {
    const WIDTH: usize = 120;
    let mut entry = String::new();
    let mut line = format!("  {name:<25}");
    for word in about.split(' ') {
        if line.len() + 1 + word.len() > WIDTH {
            entry += &format!("{line}\n");
            line = format!("  {:<25}", "");
        }
        line += &format!(" {word}");
    }
    format!("{entry}{line}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_arguments_of_a_run_make_the_same_run() {
        let lines = [
            "--seed 7",
            "--seed 7 --no-faults",
            "--seed 7 --enable acl,agents --disable encryption",
            "--seed 7 --scenario bad-disks --nodes 5 --secs 6.25 --faults eio,rot --only 0,3 --without c1,l2 --most 4 --pause 9",
            "--sabotage some-bug --seed 7 --no-faults",
            "--example fencing --seed 7 --variant 2",
        ];
        for line in lines {
            let options = Args::parse_from(format!("sim {line}").split_whitespace()).options();
            assert_eq!(options.arguments(7).join(" "), line);
            assert_eq!(options.command("madsim", 7), format!("cargo sim --engine madsim {line}"));
        }
    }

    #[test]
    fn a_run_whose_last_fault_was_cut_away_can_be_replayed() {
        let mut options = Args::parse_from("sim --faults partition --only 2".split_whitespace()).options();
        options.only = Some(BTreeSet::new());
        let again = Args::parse_from(std::iter::once("sim".into()).chain(options.arguments(7))).options();
        assert!(Scene::draw(7, &again).draw.plan.is_empty());
    }
}
