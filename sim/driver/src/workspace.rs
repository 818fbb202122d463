//! Runs cargo so that it reuses what the user has built before.
//!
//! A library is built again if its flags or its features change. So no build here has flags of its own, and none selects
//! a package: `sim/features` gives the whole workspace the features of the first `cargo run`.

use std::io::{self, BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::engines::Engine;

/// The flags of `.cargo/config.toml`, which cargo ignores if the environment has one of these variables.
const FLAGS: [&str; 4] = ["--cfg", "tokio_unstable", "--cfg", "madsim"];
/// Each with its separator.
const FLAG_VARIABLES: [(&str, &str); 2] = [("RUSTFLAGS", " "), ("CARGO_ENCODED_RUSTFLAGS", "\u{1f}")];

/// How the simulator is compiled. A seed is the same run with both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BuildProfile {
    /// That of `cargo run` and `cargo test`.
    Dev,
    /// A build of its own, which repays its time in a sweep.
    Optimized,
}

impl BuildProfile {
    /// Takes `--build NAME` out of the arguments.
    ///
    /// # Errors
    /// If the name is unknown.
    pub fn take(arguments: &mut Vec<String>, default: BuildProfile) -> io::Result<BuildProfile> {
        match crate::take(arguments, "--build").as_deref() {
            None => Ok(default),
            Some("dev") => Ok(BuildProfile::Dev),
            Some("optimized") => Ok(BuildProfile::Optimized),
            Some(name) => Err(io::Error::other(format!("--build {name:?} is not one of dev, optimized"))),
        }
    }

    /// Its name in `Cargo.toml`.
    fn name(self) -> &'static str {
        match self {
            BuildProfile::Dev => "dev",
            BuildProfile::Optimized => "sim",
        }
    }
}

/// The simulator's directory in the sources, as cargo says when it runs the driver: where the driver was built is no
/// response, because cargo takes it for fresh in a clone that was moved, or that shares a target directory with
/// another.
pub fn simulator() -> PathBuf {
    let driver = std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into());
    PathBuf::from(driver).parent().unwrap_or(Path::new(".")).to_path_buf()
}

/// The directory of the product.
pub fn root() -> PathBuf {
    simulator().parent().unwrap_or(Path::new(".")).to_path_buf()
}

/// The target directory, however the user has chosen it.
///
/// # Errors
/// If cargo cannot read the workspace.
pub fn target() -> io::Result<PathBuf> {
    directory("target_directory")
}

/// One of the directories that `cargo metadata` names.
fn directory(field: &str) -> io::Result<PathBuf> {
    let mut metadata = Workspace::original().cargo("metadata");
    metadata.args(["--no-deps", "--format-version=1"]);
    last_path(&finish(metadata)?, field)
}

/// The last path that a field has in cargo's JSON. A parser would delay the first build of the driver.
fn last_path(json: &str, field: &str) -> io::Result<PathBuf> {
    let path = json.rsplit_once(&format!("\"{field}\":\"")).and_then(|(_, rest)| rest.split('"').next());
    match path {
        Some(path) if path.contains('\\') => Err(io::Error::other(format!("{path}: use a path without \\ and \""))),
        Some(path) => Ok(path.into()),
        None => Err(io::Error::other(format!("cargo has named no {field}"))),
    }
}

/// The sources, or a copy of them.
pub struct Workspace {
    /// The directory of its `Cargo.toml`.
    pub root: PathBuf,
    /// For cargo.
    variables: Vec<(&'static str, PathBuf)>,
}

impl Workspace {
    /// The sources themselves.
    pub fn original() -> Self {
        Workspace { root: root(), variables: Vec::new() }
    }

    /// A copy that shares the libraries of the original, but has its own crates, and its own programs in `target`.
    ///
    /// Cargo identifies a member by its path within the workspace, so it would take the crates of a copy for those of
    /// the original. It keeps them apart only if they are compiled through another `wrapper` around rustc.
    ///
    /// # Errors
    /// As [`target`].
    pub fn copy(root: PathBuf, target: PathBuf, wrapper: PathBuf) -> io::Result<Self> {
        let variables = vec![
            ("CARGO_BUILD_BUILD_DIR", directory("build_directory")?),
            ("CARGO_TARGET_DIR", target),
            ("RUSTC_WORKSPACE_WRAPPER", wrapper),
            // sccache would take that wrapper for a compiler, and refuse it.
            ("RUSTC_WRAPPER", PathBuf::new()),
        ];
        Ok(Workspace { root, variables })
    }

    /// A command of cargo.
    ///
    /// It stays in the user's directory. In a copy below `target`, cargo would find a second configuration.
    pub fn cargo(&self, verb: &str) -> Command {
        let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        command.args([verb, "--locked", "--manifest-path"]).arg(self.root.join("Cargo.toml"));
        // `cargo run` describes the driver's package in variables, and the build scripts of some libraries read them.
        for (name, _) in std::env::vars_os() {
            if name.to_str().is_some_and(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_")) {
                command.env_remove(name);
            }
        }
        for (name, separator) in FLAG_VARIABLES {
            if let Ok(inherited) = std::env::var(name) {
                let flags = Some(inherited.as_str()).filter(|inherited| !inherited.is_empty()).into_iter().chain(FLAGS);
                command.env(name, Vec::from_iter(flags).join(separator));
            }
        }
        command.envs(self.variables.clone());
        command
    }

    /// Builds engines; returns where they are.
    ///
    /// # Errors
    /// If they do not build.
    pub fn engines(&self, profile: BuildProfile, engines: &[&Engine]) -> io::Result<PathBuf> {
        match profile {
            BuildProfile::Dev => eprintln!("cargo sim: building the simulator"),
            BuildProfile::Optimized => eprintln!(
                "cargo sim: building an optimized simulator, for many runs. The first time, this takes longer than \
                 the first `cargo run`. `--build dev` needs no such build, and runs more slowly."
            ),
        }
        let targets = Vec::from_iter(engines.iter().flat_map(|engine| ["--bin", engine.package]));
        Ok(self.build(profile, &targets)?.with_file_name(""))
    }

    /// Builds an example of the default engine; returns where it is.
    ///
    /// # Errors
    /// If there is none of this name, or it does not build.
    pub fn example(&self, profile: BuildProfile, name: &str) -> io::Result<PathBuf> {
        // The examples of the product are in the same workspace, and would call a real agent.
        let source = format!("sim/turmoil/examples/{name}");
        if !self.root.join(format!("{source}.rs")).exists() && !self.root.join(&source).join("main.rs").exists() {
            return Err(io::Error::other(format!("there is no {source}.rs")));
        }
        self.build(profile, &["--example", name])
    }

    /// Builds the product's own program as its tests do; returns where it is.
    ///
    /// # Errors
    /// If it does not build.
    pub fn product(&self) -> io::Result<PathBuf> {
        self.build(BuildProfile::Dev, &["--bin", "quorate"])
    }

    /// Builds an engine, and returns the file and the line of each error of the compiler.
    ///
    /// # Errors
    /// If cargo cannot be started.
    pub fn errors(&self, profile: BuildProfile, engine: &Engine) -> io::Result<Vec<(String, usize)>> {
        let mut build = self.cargo("build");
        build.args(["--workspace", "--message-format=short", "--color=never", "--profile", profile.name()]);
        let mut cargo = build.args(["--bin", engine.package]).stderr(Stdio::piped()).spawn()?;
        let mut errors = Vec::new();
        for line in cargo.stderr.take().into_iter().flat_map(|output| BufReader::new(output).lines()) {
            let line = line?;
            eprintln!("{line}");
            if let [file, number, _, level, ..] = Vec::from_iter(line.split(':'))[..]
                && level.starts_with(" error")
            {
                errors.extend(number.parse().map(|number| (file.to_owned(), number)));
            }
        }
        cargo.wait()?;
        Ok(errors)
    }

    /// Returns the last program that cargo has built.
    fn build(&self, profile: BuildProfile, targets: &[&str]) -> io::Result<PathBuf> {
        let mut build = self.cargo("build");
        build.args(["--workspace", "--message-format=json-render-diagnostics", "--profile", profile.name()]);
        build.args(targets);
        last_path(&finish(build)?, "executable")
    }
}

/// Runs cargo, and returns its standard output. Cargo shows its progress and its errors.
fn finish(mut cargo: Command) -> io::Result<String> {
    let output = cargo.stderr(Stdio::inherit()).output()?;
    if !output.status.success() {
        return Err(io::Error::other("it does not build"));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_read_whole_or_refused() {
        let json = r#"{"executable":"/a/b"} {"executable":"/a c/d"} {"executable":null} {"other":"/a\"b"}"#;
        assert_eq!(last_path(json, "executable").unwrap(), Path::new("/a c/d"));
        assert!(last_path(json, "other").is_err() && last_path(json, "none").is_err());
    }

    #[test]
    fn the_flags_are_those_of_the_configuration() {
        assert!(include_str!("../../../.cargo/config.toml").contains(&format!("\nrustflags = {FLAGS:?}\n")));
    }
}
