//! `cargo sim coverage`: which lines of the distributed code and which obligations does a sweep reach?
//!
//! It builds a copy of the sources in which the product counts its lines, and runs one engine for each core.
//!
//! It runs 500 seeds on turmoil, without unit tests, and writes pages of annotated source. The true coverage is
//! slightly higher than reported, because the tool misses a few async functions that the simulator calls directly, such
//! as `Gossip::leave`.

mod report;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::copy;
use crate::engines::{self, ENGINES};
use crate::patch::SourceTree;
use crate::workspace::{self, BuildProfile};

/// Seeds, unless `--seeds` says otherwise.
const SEEDS: u64 = 500;
/// The name of the copy of the sources, and of the directory with the results.
const COPY: &str = "coverage";
/// The crates that count their lines. The engine is among them because it links the code that writes the counts.
const COUNTED: [&str; 14] = [
    "quorate_state",
    "quorate_budget",
    "quorate_storage",
    "quorate_network",
    "quorate_cluster",
    "quorate_store",
    "quorate_agent",
    "quorate_serve",
    "quorate_consul",
    "quorate_etcd",
    "quorate_zookeeper",
    "quorate_xds",
    "quorate_node",
    "quorate_sim_turmoil",
];

/// Runs the sweep and prints the report; returns whether all seeds passed. Other arguments go to the engine.
///
/// # Errors
/// If a tool is missing or fails, or the copy does not build.
pub fn main(mut arguments: Vec<String>) -> io::Result<bool> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from) as u64;
    let seeds = crate::take_number(&mut arguments, "--seeds", SEEDS)?;
    let from = crate::take_number(&mut arguments, "--from", 1)?;
    let jobs = crate::take_number(&mut arguments, "--jobs", cores)?.clamp(1, seeds.max(1));
    let (profdata, cov) = (llvm_tool("llvm-profdata")?, llvm_tool("llvm-cov")?);
    let build = BuildProfile::take(&mut arguments, BuildProfile::Optimized)?;
    let flags = COUNTED.map(|name| (name, "-Cinstrument-coverage"));
    let copy = copy::make(COPY, &SourceTree::new(workspace::root()), &flags)?;
    let programs = copy.engines(build, &ENGINES[..1])?;
    let home = workspace::target()?.join(COPY);
    let (raw, profile, pages) = (home.join("raw"), home.join("profile"), home.join("pages"));
    if raw.exists() {
        fs::remove_dir_all(&raw)?;
    }
    fs::create_dir_all(&raw)?;

    // Processes, because threads would wait for each other at every counter.
    let start = |job: u64| {
        let (first, end) = (seeds * job / jobs, seeds * (job + 1) / jobs);
        let mut run = engines::program(&programs, ENGINES[0]);
        run.args(["--jobs", "1", "--from", &(from + first).to_string(), "--seeds", &(end - first).to_string()]);
        run.arg("--reached").arg(raw.join(format!("{job}.tsv"))).args(&arguments);
        run.env("LLVM_PROFILE_FILE", raw.join(format!("{job}.profraw"))).spawn()
    };
    let mut passed = true;
    for mut run in (0..jobs).map(start).collect::<io::Result<Vec<_>>>()? {
        passed &= run.wait()?.success();
    }
    let files = |extension: &'static str| (0..jobs).map(move |job| PathBuf::from(format!("{job}.{extension}")));
    output(
        Command::new(profdata).arg("merge").args(files("profraw").map(|file| raw.join(file))).arg("-o").arg(&profile),
    )?;
    let tree = copy.root;
    let cov = |verb: &str| {
        let mut command = Command::new(&cov);
        command.arg(verb).arg(programs.join(ENGINES[0].package)).arg("-instr-profile").arg(&profile);
        command.args(report::paths().map(|path| tree.join(path)));
        command
    };
    let lines = output(cov("export").args(["-format=lcov", "-skip-functions"]))?;
    output(cov("show").args(["-format=html", "-show-instantiations=false", "-output-dir"]).arg(&pages))?;
    let reached = files("tsv").map(|file| fs::read_to_string(raw.join(file))).collect::<io::Result<String>>()?;
    print!("{}{}", report::unreached(&reached), report::lines(&lines, &tree));
    println!("\n{seeds} seeds. The sources with their counts: {}", Path::new(&pages).join("index.html").display());
    Ok(passed)
}

/// One of the compiler's own tools for profiles. Those of another version may not be able to read them.
fn llvm_tool(name: &str) -> io::Result<PathBuf> {
    let libraries = output(Command::new("rustc").args(["--print", "target-libdir"]))?;
    let tool = Path::new(libraries.trim()).with_file_name("bin").join(name);
    if tool.exists() {
        Ok(tool)
    } else {
        Err(io::Error::other(format!("this needs {name}: rustup component add llvm-tools")))
    }
}

/// What a tool prints.
fn output(command: &mut Command) -> io::Result<String> {
    let output = command.stderr(Stdio::inherit()).output()?;
    if !output.status.success() {
        return Err(io::Error::other(format!("{} has failed", command.get_program().display())));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
