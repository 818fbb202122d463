//! `cargo jepsen`: the simulator's runs with real processes.
//!
//! The engine runs in its own namespaces, as the first process of a process namespace. When it ends, however it ends,
//! the kernel ends all other processes there, and removes their networks and mounts. So nothing is left to clean up.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use crate::engines::Engine;
use crate::planted;
use crate::workspace::{self, BuildProfile, Workspace};

/// The engine. Only `cargo jepsen` builds it, because it also needs the product's own program.
pub const REAL: &Engine = &Engine { name: "real", package: "quorate-sim-real" };

/// The namespaces that the engine gets.
const NAMESPACES: [&str; 6] = ["--net", "--pid", "--fork", "--kill-child", "--mount", "--mount-proc"];
/// Users other than root need these as well, if the machine allows it at all.
const ROOTLESS: [&str; 2] = ["--user", "--map-root-user"];

/// Builds the engine and the product, and runs the engine in the place of this program. If the environment has
/// `QUORATE`, the nodes run that program.
///
/// # Errors
/// If something does not build, or this machine lacks something.
pub fn main(arguments: &[String]) -> io::Result<bool> {
    if let [verb, file] = arguments
        && verb == "judge"
    {
        return judge(file);
    }
    let mut command = unshare()?;
    let (mut arguments, original) = (arguments.to_vec(), Workspace::original());
    let profile = BuildProfile::take(&mut arguments, BuildProfile::Dev)?;
    let sabotage = crate::take(&mut arguments.clone(), "--sabotage");
    let product = match (&sabotage, std::env::var_os("QUORATE")) {
        (Some(bug), _) => planted::copy_with(bug)?.product()?,
        (None, Some(program)) => std::path::absolute(program)?,
        (None, None) => original.product()?,
    };
    let programs = original.engines(profile, &[REAL])?;
    // The nodes have the bug. The clients do not.
    command.envs(sabotage.map(|bug| (planted::SWITCH, bug)));
    Err(command.arg(programs.join(REAL.package)).args(arguments).env("QUORATE", product).exec())
}

/// Checks a history with Porcupine: see `jepsen/judge/main.go`.
fn judge(file: &str) -> io::Result<bool> {
    let file = std::path::absolute(file)?;
    let mut judge = Command::new("go");
    judge.args(["run", "."]).arg(file).current_dir(workspace::root().join("jepsen/judge"));
    let status = judge.status().map_err(|error| io::Error::other(format!("cannot run `go` ({error}): install Go")))?;
    Ok(status.success())
}

/// The command that starts a program in its own namespaces.
fn unshare() -> io::Result<Command> {
    let missing = |what: &str, cure: &str| Err(io::Error::other(format!("there is no {what} here: {cure}")));
    if Command::new("ip").arg("-V").output().is_err() {
        return missing("`ip`", "install iproute2");
    }
    if !Path::new("/dev/net/tun").exists() {
        return missing("/dev/net/tun", "`modprobe tun`, or give this container the device");
    }
    let mut reason = String::new();
    for more in [&[][..], &ROOTLESS] {
        let command = || {
            let mut command = Command::new("unshare");
            command.args(more).args(NAMESPACES);
            command
        };
        match command().arg("true").output() {
            Ok(output) if output.status.success() => return Ok(command()),
            Ok(output) => reason = String::from_utf8_lossy(&output.stderr).trim().to_owned(),
            Err(_) => return missing("`unshare`", "install util-linux"),
        }
    }
    Err(io::Error::other(format!("this machine gives you no namespaces ({reason}): try again as root")))
}
