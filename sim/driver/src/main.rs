//! `cargo sim`: builds the engines and runs them, as they are or with a known bug planted.
//!
//! What an engine understands is in its own command line (`sim/src/cli/mod.rs`); here are only the verbs that need more than
//! one engine, or another build of it.

#![expect(clippy::disallowed_methods, reason = "a tool of the developer's, outside of every world")]

mod copy;
mod coverage;
mod engines;
mod fixes;
mod groups;
mod mutants;
mod parallel;
mod patch;
mod planted;
mod real;
mod regressions;
mod seeds;
mod sweep;
mod tuned;

use std::io;
use std::process::ExitCode;

use engines::{Aim, ENGINES, Engine};

/// From so many seeds on, a sweep has optimized engines.
const LONG_SWEEP: u64 = 50;

fn main() -> ExitCode {
    let mut arguments: Vec<String> = std::env::args().skip(1).collect();
    let done = match arguments.first().map(String::as_str) {
        _ if std::env::var_os(coverage::WRAPPER).is_some() => {
            coverage::rustc(&std::env::args_os().skip(1).collect::<Vec<_>>())
        }
        Some("coverage") => coverage::main(arguments.split_off(1)),
        Some("mutants") => mutants::main(arguments.split_off(1)),
        Some("planted") => planted::main(arguments.split_off(1)),
        Some("regressions") => regressions::main(),
        Some("list") => list(),
        _ => {
            let all = [ENGINES, &[real::REAL]].concat();
            match take_engine(&mut arguments, &all) {
                None => return ExitCode::from(2),
                Some(wanted) if wanted == [real::REAL] => real::main(&arguments),
                Some(wanted) => each(&wanted, &arguments),
            }
        }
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

/// What the engines know, which is the same for all of them, and the planted bugs.
fn list() -> io::Result<bool> {
    Ok(each(&ENGINES[..1], &["list".into()])? && {
        print!("{}", planted::list()?);
        true
    })
}

fn each(wanted: &[&Engine], arguments: &[String]) -> io::Result<bool> {
    // The engines' own programs do not know it, and repeat the name of a bug where they say how to run them again.
    let (tuned, arguments): (Vec<String>, Vec<String>) = arguments.iter().cloned().partition(|word| word == "--tuned");
    let sabotage = take(&mut arguments.clone(), "--sabotage");
    let seeds = take(&mut arguments.clone(), "--seeds").and_then(|count| count.parse::<u64>().ok());
    let aim = if seeds >= Some(LONG_SWEEP) { Aim::Optimized } else { Aim::Fast };
    let programs = match (&sabotage, tuned.is_empty()) {
        (None, true) => engines::build(&engines::workspace(), &engines::target()?, aim, wanted)?,
        (None, false) => tuned::build()?,
        (Some(bug), true) => planted::build(bug, wanted)?,
        (Some(_), false) => {
            return Err(io::Error::other("--tuned takes longer to build than a bug takes to be found: leave it out"));
        }
    };
    for engine in wanted {
        let mut run = engines::program(&programs, engine);
        run.envs(sabotage.as_ref().map(|bug| (planted::SWITCH, bug)));
        if !run.args(&arguments).status()?.success() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Takes `--engine NAME` out of the arguments; the engines' own programs do not know it.
fn take_engine(arguments: &mut Vec<String>, among: &[&'static Engine]) -> Option<Vec<&'static Engine>> {
    let name = take(arguments, "--engine");
    let name = name.as_deref().unwrap_or(ENGINES[0].name);
    let wanted: Vec<&Engine> = match name {
        "both" => ENGINES.to_vec(),
        _ => among.iter().copied().filter(|engine| name == engine.name).collect(),
    };
    if wanted.is_empty() {
        let names: Vec<&str> = among.iter().map(|engine| engine.name).collect();
        eprintln!("cargo sim: --engine {name:?} is not one of {}, both", names.join(", "));
        return None;
    }
    Some(wanted)
}

/// Takes `--flag VALUE` or `--flag=VALUE` out of the arguments.
fn take(arguments: &mut Vec<String>, flag: &str) -> Option<String> {
    let place = arguments.iter().position(|argument| argument.split('=').next() == Some(flag))?;
    let argument = arguments.remove(place);
    match argument.split_once('=') {
        Some((_, value)) => Some(value.to_owned()),
        None if place < arguments.len() => Some(arguments.remove(place)),
        None => Some(String::new()),
    }
}

/// The same for a number.
fn take_number(arguments: &mut Vec<String>, flag: &str, default: u64) -> io::Result<u64> {
    let parse =
        |text: String| text.parse().map_err(|_| io::Error::other(format!("{flag} needs a number, not {text:?}")));
    take(arguments, flag).map_or(Ok(default), parse)
}
