//! Runs cargo so that it reuses what the user has built before.
//!
//! A library is built again if its flags or its features change. So no build here has flags of its own, and none selects
//! a package: `sim/features` gives the whole workspace the features of the first `cargo run`.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::engines::Engine;

/// The flags of `.cargo/config.toml`, which cargo ignores if the environment has `RUSTFLAGS`.
const FLAGS: [&str; 4] = ["--cfg", "tokio_unstable", "--cfg", "madsim"];

/// How the simulator is compiled. A seed is the same run with both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Profile {
    /// That of `cargo run` and `cargo test`.
    Dev,
    /// A build of its own, which repays its time in a sweep.
    Optimized,
}

impl Profile {
    /// Takes `--build NAME` out of the arguments.
    ///
    /// # Errors
    /// If the name is unknown.
    pub fn take(arguments: &mut Vec<String>, default: Profile) -> io::Result<Profile> {
        match crate::take(arguments, "--build").as_deref() {
            None => Ok(default),
            Some("dev") => Ok(Profile::Dev),
            Some("optimized") => Ok(Profile::Optimized),
            Some(name) => Err(io::Error::other(format!("--build {name:?} is not one of dev, optimized"))),
        }
    }

    /// Its name in `Cargo.toml`, and the directory of its programs.
    fn names(self) -> (&'static str, &'static str) {
        match self {
            Profile::Dev => ("dev", "debug"),
            Profile::Optimized => ("sim", "sim"),
        }
    }
}

/// The simulator's directory in the sources, as cargo says when it runs the driver: where the driver was built is no
/// answer, because cargo takes it for fresh in a clone that was moved, or that shares a target directory with another.
pub fn simulator() -> PathBuf {
    let driver = std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into());
    PathBuf::from(driver).parent().unwrap_or(Path::new(".")).to_path_buf()
}

/// The directory of the product.
pub fn root() -> PathBuf {
    simulator().parent().unwrap_or(Path::new(".")).to_path_buf()
}

/// The target directory. The driver itself is in it, however the user has chosen it.
///
/// # Errors
/// If the system does not tell a program's path.
pub fn target() -> io::Result<PathBuf> {
    let driver = std::env::current_exe()?;
    let target = driver.ancestors().nth(2);
    Ok(target.ok_or_else(|| io::Error::other("the driver is in no target directory: run `cargo sim`"))?.to_owned())
}

/// The sources, or a copy of them.
pub struct Workspace {
    /// The directory of its `Cargo.toml`.
    pub root: PathBuf,
    /// The directory below which its programs appear.
    target: PathBuf,
    /// For cargo.
    variables: Vec<(&'static str, PathBuf)>,
}

impl Workspace {
    /// The sources themselves.
    ///
    /// # Errors
    /// As [`target`].
    pub fn original() -> io::Result<Self> {
        Ok(Workspace { root: root(), target: target()?, variables: Vec::new() })
    }

    /// A copy that shares the libraries of the original, but has its own crates and programs.
    ///
    /// Cargo identifies a member by its path within the workspace, so it would take the crates of a copy for those of
    /// the original. It keeps them apart only if they are compiled through another `wrapper` around rustc.
    ///
    /// # Errors
    /// As [`target`].
    pub fn copy(root: PathBuf, target: PathBuf, wrapper: PathBuf) -> io::Result<Self> {
        const SHARED: &str = "CARGO_BUILD_BUILD_DIR";
        let shared = std::env::var_os(SHARED).map_or_else(self::target, |own| Ok(own.into()))?;
        let variables =
            vec![(SHARED, shared), ("CARGO_TARGET_DIR", target.clone()), ("RUSTC_WORKSPACE_WRAPPER", wrapper)];
        Ok(Workspace { root, target, variables })
    }

    /// A command of cargo. `before` is a program that runs it, with its arguments.
    ///
    /// It stays in the user's directory. In a copy below `target`, cargo would find a second configuration.
    pub fn cargo(&self, before: &[&str], verb: &str) -> Command {
        let mut command = Command::new("env");
        command.args(before).arg(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        command.args([verb, "--locked", "--manifest-path"]).arg(self.root.join("Cargo.toml"));
        // `cargo run` describes the driver's package in variables, and the build scripts of some libraries read them.
        for (name, _) in std::env::vars_os() {
            if name.to_str().is_some_and(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_")) {
                command.env_remove(name);
            }
        }
        if let Ok(flags) = std::env::var("RUSTFLAGS") {
            command.env("RUSTFLAGS", format!("{flags} {}", FLAGS.join(" ")));
        }
        command.envs(self.variables.clone());
        command
    }

    /// Builds engines; returns where they are.
    ///
    /// # Errors
    /// If they do not build.
    pub fn engines(&self, profile: Profile, engines: &[&Engine]) -> io::Result<PathBuf> {
        match profile {
            Profile::Dev => eprintln!("cargo sim: building the simulator"),
            Profile::Optimized => eprintln!(
                "cargo sim: building an optimized simulator, for many runs. The first time, this takes longer than \
                 the first `cargo run`. `--build dev` needs no such build, and runs more slowly."
            ),
        }
        self.programs(profile, &Vec::from_iter(engines.iter().map(|engine| engine.package)))
    }

    /// Builds the product's own program as its tests do; returns where it is.
    ///
    /// # Errors
    /// If it does not build.
    pub fn product(&self) -> io::Result<PathBuf> {
        Ok(self.programs(Profile::Dev, &["quorate"])?.join("quorate"))
    }

    fn programs(&self, profile: Profile, names: &[&str]) -> io::Result<PathBuf> {
        let (profile, directory) = profile.names();
        let mut build = self.cargo(&[], "build");
        build.args(["--workspace", "--profile", profile]).args(names.iter().flat_map(|name| ["--bin", name]));
        finish(build)?;
        Ok(self.target.join(directory))
    }

    /// Builds the program of an integration test; returns where it is.
    ///
    /// # Errors
    /// If it does not build.
    pub fn test(&self, profile: Profile, name: &str) -> io::Result<PathBuf> {
        let mut build = self.cargo(&[], "test");
        build.args(["--workspace", "--no-run", "--profile", profile.names().0, "--test", name]);
        build.arg("--message-format=json-render-diagnostics");
        let messages = finish(build)?;
        let program = messages.rsplit_once("\"executable\":\"").and_then(|(_, rest)| rest.split('"').next());
        program.map(PathBuf::from).ok_or_else(|| io::Error::other(format!("cargo has built no program for {name}")))
    }
}

/// Runs a build, and returns its standard output. Cargo shows its progress and its errors.
fn finish(mut build: Command) -> io::Result<String> {
    let output = build.stderr(Stdio::inherit()).output()?;
    if !output.status.success() {
        return Err(io::Error::other("it does not build"));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flags_are_those_of_the_configuration() {
        assert!(include_str!("../../../.cargo/config.toml").contains(&format!("\nrustflags = {FLAGS:?}\n")));
    }
}
