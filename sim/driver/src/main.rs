//! `cargo sim`: builds the engines and runs them, as they are or with a known bug planted.
//!
//! What an engine understands is in its own command line (`sim/src/cli/mod.rs`); here are only the verbs that need more than
//! one engine, or another build of it.

#![expect(clippy::disallowed_methods, reason = "a tool of the developer's, outside of every world")]

mod copy;
mod coverage;
mod engines;
mod hunt;
mod mutants;
mod pages;
mod parallel;
mod patch;
mod planted;
mod real;
mod regressions;
mod seeds;
mod sweep;
mod workspace;

use std::io;
use std::process::{Command, ExitCode};

use engines::{ENGINES, Engine};
use workspace::{BuildProfile, Workspace};

fn main() -> ExitCode {
    let mut arguments: Vec<String> = std::env::args().skip(1).collect();
    let done = match arguments.first().map(String::as_str) {
        Some("coverage") => coverage::main(arguments.split_off(1)),
        Some("mutants") => mutants::main(arguments.split_off(1)),
        Some("pages") => pages::main(&arguments[1..]),
        Some("planted") => planted::main(arguments.split_off(1)),
        Some("regressions") => regressions::main(arguments.split_off(1)),
        Some("list") => list(),
        _ => {
            let all = [ENGINES, &[real::REAL]].concat();
            match take_engine(&mut arguments, &all) {
                None => return ExitCode::from(2),
                Some(wanted) if wanted == [real::REAL] => real::main(&arguments),
                Some(wanted) => each(&wanted, arguments),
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
    Ok(each(&ENGINES[..1], vec!["list".into()])? && {
        print!("{}", planted::list()?);
        true
    })
}

fn each(wanted: &[&Engine], mut arguments: Vec<String>) -> io::Result<bool> {
    let usual = usual_profile(&arguments);
    let profile = BuildProfile::take(&mut arguments, usual)?;
    // It stays among the arguments, because an engine repeats it where it says how to replay a run.
    let sabotage = take(&mut arguments.clone(), "--sabotage");
    let workspace = sabotage.as_deref().map_or_else(|| Ok(Workspace::original()), planted::copy_with)?;
    if let Some(name) = take(&mut arguments.clone(), "--example") {
        if wanted != &ENGINES[..1] {
            return Err(io::Error::other("an example runs only on turmoil: leave out --engine"));
        }
        let mut run = Command::new(workspace.example(profile, &name)?);
        run.envs(engines::ENVIRONMENT).envs(sabotage.map(|bug| (planted::SWITCH, bug)));
        return Ok(run.args(arguments).status()?.success());
    }
    let programs = workspace.engines(profile, wanted)?;
    let compares_builds = profile == BuildProfile::Optimized && arguments.iter().any(|argument| argument == "meta");
    let unoptimized = compares_builds.then(|| workspace.engines(BuildProfile::Dev, wanted)).transpose()?;
    for engine in wanted {
        let mut run = engines::program(&programs, engine);
        run.envs(sabotage.as_ref().map(|bug| (planted::SWITCH, bug))).args(&arguments);
        if let Some(programs) = &unoptimized {
            run.arg("--other-build").arg(programs.join(engine.package));
        }
        if !run.status()?.success() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Only many runs repay an optimized build. Those of an example are short.
fn usual_profile(arguments: &[String]) -> BuildProfile {
    let has = |words: &[&str]| arguments.iter().any(|it| words.contains(&it.split('=').next().unwrap_or_default()));
    if has(&["--seeds", "meta", "minimize"]) && !has(&["--help", "-h", "--example"]) {
        BuildProfile::Optimized
    } else {
        BuildProfile::Dev
    }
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
    let position = arguments.iter().position(|argument| argument.split('=').next() == Some(flag))?;
    let argument = arguments.remove(position);
    match argument.split_once('=') {
        Some((_, value)) => Some(value.to_owned()),
        None if position < arguments.len() => Some(arguments.remove(position)),
        None => Some(String::new()),
    }
}

/// The same for a number.
fn take_number(arguments: &mut Vec<String>, flag: &str, default: u64) -> io::Result<u64> {
    let parse =
        |text: String| text.parse().map_err(|_| io::Error::other(format!("{flag} needs a number, not {text:?}")));
    take(arguments, flag).map_or(Ok(default), parse)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_many_runs_get_an_optimized_build() {
        let profile = |line: &str| {
            let mut arguments = Vec::from_iter(line.split_whitespace().map(String::from));
            let usual = usual_profile(&arguments);
            BuildProfile::take(&mut arguments, usual).ok()
        };
        for line in ["", "--seed 7", "list", "--sabotage a --seed 35", "meta --help", "--seeds 9 --build dev"] {
            assert_eq!(profile(line), Some(BuildProfile::Dev), "{line}");
        }
        assert_eq!(profile("--example a --seeds 9"), Some(BuildProfile::Dev));
        for line in ["--seeds 9", "--seeds=9", "meta", "minimize --seed 7", "--seed 7 --build=optimized"] {
            assert_eq!(profile(line), Some(BuildProfile::Optimized), "{line}");
        }
        assert_eq!(profile("--build release"), None);
    }
}
