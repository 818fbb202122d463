//! A copy of the sources with patches, which is built as the sources are.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use crate::patch::SourceTree;
use crate::workspace::{self, Workspace};

/// Directories and files that make a build. The simulator includes a page of the manual.
const PARTS: [&str; 10] =
    ["src", "crates", "examples", "sim", "jepsen", "benches", "tests", "docs", "Cargo.toml", "Cargo.lock"];

/// Makes the copy of this name equal to these sources. `flags` has additional arguments of rustc, each with its crate.
///
/// # Errors
/// If a file cannot be read or written.
pub fn make(name: &str, sources: &SourceTree, flags: &[(&str, &str)]) -> io::Result<Workspace> {
    let home = workspace::target()?.join(name);
    let (tree, wrapper) = (home.join("tree"), home.join("rustc"));
    fs::create_dir_all(&tree)?;
    for part in PARTS {
        sync(sources, &sources.root.join(part), &tree.join(part))?;
    }
    let mut script = String::from("#!/bin/sh\n");
    for (name, flag) in flags {
        script += &format!("case \"$*\" in *'--crate-name {name} '*) set -- \"$@\" '{flag}' ;; esac\n");
    }
    write_if_changed(&wrapper, (script + "exec \"$@\"\n").as_bytes())?;
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755))?;
    Workspace::copy(tree, home.join("target"), wrapper)
}

fn sync(sources: &SourceTree, from: &Path, to: &Path) -> io::Result<()> {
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
    write_if_changed(to, &sources.read(from)?)
}

/// Does not touch a file that is equal, so that nothing is built again without a change.
fn write_if_changed(file: &Path, bytes: &[u8]) -> io::Result<()> {
    if fs::read(file).is_ok_and(|old| old == bytes) { Ok(()) } else { fs::write(file, bytes) }
}
