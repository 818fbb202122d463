//! The engines, and how to run one that was built.

use std::path::Path;
use std::process::Command;

/// What runs the hosts.
#[derive(PartialEq, Eq)]
pub struct Engine {
    /// As `--engine` names it.
    pub name: &'static str,
    /// Its package and its program.
    pub package: &'static str,
}

/// Those in virtual time. Real processes need more than an engine: see `real`.
pub const ENGINES: &[&Engine] = &[
    &Engine { name: "turmoil", package: "quorate-sim-turmoil" },
    &Engine { name: "madsim", package: "quorate-sim-madsim" },
];

/// The allocator gives memory back after a second, which in there is soon over, and then requests it again.
pub const ENVIRONMENT: [(&str, &str); 1] = [("MIMALLOC_PURGE_DELAY", "-1")];

/// An engine that was built, to be given arguments and run.
pub fn program(programs: &Path, engine: &Engine) -> Command {
    let mut program = Command::new(programs.join(engine.package));
    program.envs(ENVIRONMENT);
    program
}
