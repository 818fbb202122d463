//! `cargo sim regressions`: seeds that once found something, which must stay good.
//!
//! They are kept in `sim/regressions.txt`, a line each. A seed means another run as soon as the simulator draws otherwise,
//! so whatever a seed found has a test of its own beside the code as well.

use std::io;

use crate::engines::{self, ENGINES};
use crate::workspace::{self, BuildProfile, Workspace};

/// Runs all of them; returns whether all are good.
///
/// # Errors
/// If the list cannot be read, or an engine does not build.
pub fn main(mut arguments: Vec<String>) -> io::Result<bool> {
    let profile = BuildProfile::take(&mut arguments, BuildProfile::Optimized)?;
    if let Some(unknown) = arguments.first() {
        return Err(io::Error::other(format!("regressions takes only --build, and not {unknown:?}")));
    }
    let list = std::fs::read_to_string(workspace::simulator().join("regressions.txt"))?;
    let programs = Workspace::original().engines(profile, ENGINES)?;
    let mut good = true;
    for line in list.lines().filter(|line| !line.starts_with('#') && !line.trim().is_empty()) {
        let (run, found) = line.split_once('#').unwrap_or((line, ""));
        let mut words = run.split_whitespace();
        let name = words.next().unwrap_or_default();
        let engine = ENGINES.iter().find(|engine| engine.name == name);
        let engine = engine.ok_or_else(|| io::Error::other(format!("regressions.txt names no engine: {line:?}")))?;
        let output = engines::program(&programs, engine).args(words).output()?;
        let passed = output.status.success();
        println!("{}  {:<32} {}", if passed { "ok  " } else { "FAIL" }, run.trim(), found.trim());
        if !passed {
            print!("{}", String::from_utf8_lossy(&output.stdout));
        }
        good &= passed;
    }
    Ok(good)
}
