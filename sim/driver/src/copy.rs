//! A copy of the sources with patches, which is built as the sources are.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::engines::{self, Aim, Engine};
use crate::patch::Sources;

/// Directories and files that make a build. Some tests include pages of the manual.
const PARTS: [&str; 11] =
    ["src", "crates", "examples", "sim", "jepsen", "benches", "tests", "docs", ".cargo", "Cargo.toml", "Cargo.lock"];

/// Builds engines from a copy of these sources; returns where they are.
///
/// # Errors
/// If a file cannot be read or written, or the copy does not build.
pub fn build(sources: &Sources, aim: Aim<'_>, wanted: &[&Engine]) -> io::Result<PathBuf> {
    build_in(sources, &engines::target()?.join("planted"), aim, wanted)
}

/// The same for a copy in another directory.
///
/// # Errors
/// As [`build`].
pub fn build_in(sources: &Sources, home: &Path, aim: Aim<'_>, wanted: &[&Engine]) -> io::Result<PathBuf> {
    let [tree, _] = make_in(sources, home)?;
    // The libraries are those of the plain engines. The product is outside the simulator's workspace, so cargo tells the
    // copy from the sources by its path.
    engines::build(&tree.join("sim"), &engines::target()?, aim, wanted)
}

/// Builds the product's own program from a copy of these sources; returns where it is.
///
/// # Errors
/// As [`build`].
pub fn product(sources: &Sources) -> io::Result<PathBuf> {
    let [tree, target] = make(sources)?;
    engines::product(&tree, &target)
}

/// Makes the copy equal to these sources; returns where it is, and where its builds go.
///
/// # Errors
/// If a file cannot be read or written.
pub fn make(sources: &Sources) -> io::Result<[PathBuf; 2]> {
    make_in(sources, &engines::target()?.join("planted"))
}

fn make_in(sources: &Sources, home: &Path) -> io::Result<[PathBuf; 2]> {
    let tree = home.join("tree");
    fs::create_dir_all(&tree)?;
    for part in PARTS {
        sync(sources, &sources.root.join(part), &tree.join(part))?;
    }
    Ok([tree, home.join("target")])
}

/// Does not touch files that are equal, so that nothing is built again without a change.
fn sync(sources: &Sources, from: &Path, to: &Path) -> io::Result<()> {
    if from.is_dir() {
        fs::create_dir_all(to)?;
        let mut names = Vec::new();
        for entry in fs::read_dir(from)? {
            let name = entry?.file_name();
            if name != "target" {
                sync(sources, &from.join(&name), &to.join(&name))?;
                names.push(name);
            }
        }
        for entry in fs::read_dir(to)? {
            let entry = entry?;
            if !names.contains(&entry.file_name()) {
                if entry.path().is_dir() { fs::remove_dir_all(entry.path())? } else { fs::remove_file(entry.path())? }
            }
        }
        return Ok(());
    }
    let bytes = sources.read(from)?;
    if fs::read(to).ok().as_ref() != Some(&bytes) {
        fs::write(to, bytes)?;
    }
    Ok(())
}
