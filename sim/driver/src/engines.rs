//! The engines: built with the flags they need, and run.
//!
//! The flags are set here and nowhere else. In `.cargo/config.toml` they would apply to the product too, and a `RUSTFLAGS`
//! in the environment would silently replace them.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Tokio's randomness can be seeded, and madsim simulates.
const FLAGS: [&str; 4] = ["--cfg", "tokio_unstable", "--cfg", "madsim"];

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

/// The simulator's directory in the sources, as cargo says when it runs the driver: where the driver was built is no
/// answer, because cargo takes it for fresh in a clone that was moved, or that shares a target directory with another.
pub fn workspace() -> PathBuf {
    let driver = std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into());
    PathBuf::from(driver).parent().unwrap_or(Path::new(".")).to_path_buf()
}

/// The directory of the product.
pub fn root() -> PathBuf {
    workspace().parent().unwrap_or(Path::new(".")).to_path_buf()
}

/// Where builds go.
///
/// # Errors
/// If there is no current directory.
pub fn target() -> io::Result<PathBuf> {
    let target = std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| workspace().join("target"), PathBuf::from);
    std::path::absolute(target)
}

/// What to build for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Aim<'a> {
    /// Engines with a short build.
    Fast,
    /// Engines that take longer to build, and run faster.
    Optimized,
    /// Engines whose product counts the lines that it runs.
    Counted,
    /// Engines that write profiles of how they run into this directory.
    Watched(&'a Path),
    /// Engines that are fast where this profile says.
    Tuned(&'a Path),
}

/// An engine that was built, to be given arguments and run.
pub fn program(programs: &Path, engine: &Engine) -> Command {
    let mut program = Command::new(programs.join(engine.package));
    // The allocator gives memory back after a second, which in there is soon over, and then asks for it again.
    program.env("MIMALLOC_PURGE_DELAY", "-1");
    program
}

/// What the compiler says about itself.
///
/// # Errors
/// If there is none, or it is too old to know.
pub fn rustc(what: &str) -> io::Result<String> {
    let output = Command::new("rustc").args(["--print", what]).output()?;
    if !output.status.success() {
        let text = String::from_utf8_lossy(&output.stderr);
        return Err(io::Error::other(format!("rustc does not print {what}; a newer one may: {}", text.trim())));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// One of the compiler's own tools for profiles. Those of another version may not be able to read them.
///
/// # Errors
/// If it is not installed.
pub fn llvm_tool(name: &str) -> io::Result<PathBuf> {
    let tool = Path::new(&rustc("target-libdir")?).with_file_name("bin").join(name);
    if tool.exists() {
        Ok(tool)
    } else {
        Err(io::Error::other(format!("this needs {name}: rustup component add llvm-tools")))
    }
}

/// Makes an empty directory.
///
/// # Errors
/// Those of the disk.
pub fn empty(directory: &Path) -> io::Result<()> {
    if directory.exists() {
        fs::remove_dir_all(directory)?;
    }
    fs::create_dir_all(directory)
}

/// The cargo that runs this program.
pub fn cargo() -> OsString {
    std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into())
}

/// A command that runs cargo as a person would. `cargo run` describes its package in variables, and build scripts of some
/// libraries read them. With these variables, the libraries and the product would be built a second time.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os() {
        if name.to_str().is_some_and(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_")) {
            command.env_remove(name);
        }
    }
    command
}

/// Builds these engines of a workspace, at once, so that what they share is built once; returns where they are.
///
/// # Errors
/// If they do not build.
pub fn build(workspace: &Path, target: &Path, aim: Aim<'_>, engines: &[&Engine]) -> io::Result<PathBuf> {
    let mut build = command(cargo());
    // With `--workspace` the libraries have the same features for every engine, so all engines share one build of them.
    build.args(["build", "--release", "--locked", "--workspace"]);
    build.args(engines.iter().flat_map(|engine| ["--bin", engine.package]));
    build.arg("--manifest-path").arg(workspace.join("Cargo.toml"));
    build.env("CARGO_TARGET_DIR", target);
    let mut programs = target.to_owned();
    let mut flags = FLAGS.map(String::from).to_vec();
    match aim {
        Aim::Fast => {}
        Aim::Optimized => _ = build.env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "2"),
        Aim::Counted => {
            build.env("RUSTC_WRAPPER", std::env::current_exe()?).env(crate::coverage::WRAPPER, "1");
        }
        Aim::Watched(profiles) => flags.push(format!("-Cprofile-generate={}", profiles.display())),
        Aim::Tuned(profile) => flags.push(format!("-Cprofile-use={}", profile.display())),
    }
    if matches!(aim, Aim::Watched(_) | Aim::Tuned(_)) {
        // As a whole, in both builds: names in a profile are those of the parts that a program was compiled in.
        build.env("CARGO_PROFILE_RELEASE_LTO", "fat").env("CARGO_PROFILE_RELEASE_CODEGEN_UNITS", "1");
        build.env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "2");
        // With a target the flags are not those of build scripts, whose profiles nobody wants.
        let host = rustc("host-tuple")?;
        // They are for the machine that builds them.
        flags.push("-Ctarget-cpu=native".into());
        build.args(["--target", &host]);
        programs.push(host);
    }
    build.env_remove("RUSTFLAGS").env("CARGO_ENCODED_RUSTFLAGS", flags.join("\u{1f}"));
    // The copies of the sources build programs of the same names. So each workspace keeps its own, one build at a time.
    fs::create_dir_all(target)?;
    let lock = fs::File::create(target.join("engines.lock"))?;
    if lock.try_lock().is_err() {
        eprintln!("waiting for another build of the simulator in {}", target.display());
        lock.lock()?;
    }
    finish(build)?;
    let name = BuildHasherDefault::<DefaultHasher>::default().hash_one((workspace, std::mem::discriminant(&aim)));
    let (built, own) = (programs.join("release"), programs.join(format!("engines/{name:016x}")));
    fs::create_dir_all(&own)?;
    for engine in engines {
        let (new, old) = (built.join(engine.package), own.join(engine.package));
        if fs::read(&old).ok() != Some(fs::read(&new)?) {
            // A rename also replaces a program that runs.
            fs::copy(new, own.join("next"))?;
            fs::rename(own.join("next"), old)?;
        }
    }
    Ok(own)
}

/// Builds the product's own program from these sources, as its tests do; returns where it is. A debug build checks more,
/// and is often there already.
///
/// # Errors
/// If it does not build.
pub fn product(sources: &Path, target: &Path) -> io::Result<PathBuf> {
    let mut build = command(cargo());
    build.args(["build", "--locked", "--bin", "quorate"]);
    build.arg("--manifest-path").arg(sources.join("Cargo.toml")).env("CARGO_TARGET_DIR", target);
    finish(build)?;
    Ok(target.join("debug/quorate"))
}

/// Runs a build. Cargo shows its progress and its errors.
fn finish(mut build: Command) -> io::Result<()> {
    if build.status()?.success() { Ok(()) } else { Err(io::Error::other("it does not build")) }
}
