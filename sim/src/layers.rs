//! Keeps the top-level modules free of circles: each uses only those above it in the table of `lib.rs`.

use std::fs;
use std::path::{Path, PathBuf};

/// The modules of the table, from its first row to its last.
fn layers() -> Vec<&'static str> {
    let rows = include_str!("lib.rs").lines().filter_map(|line| line.strip_prefix("//! | [`"));
    rows.filter_map(|row| row.split('`').next()).collect()
}

fn files(path: &Path) -> Vec<PathBuf> {
    if !path.is_dir() {
        return vec![path.to_owned()];
    }
    fs::read_dir(path).unwrap().flat_map(|entry| files(&entry.unwrap().path())).collect()
}

/// The names in the crate's root that a file uses. The file is in a module `depth` levels below the root. A group in
/// braces or a `*` gives an empty name, which is no layer, so neither can hide a module.
fn used(text: &str, mut depth: usize) -> Vec<&str> {
    let mut names = Vec::new();
    for line in text.lines().filter(|line| !line.trim_start().starts_with("//")) {
        // Tests are the last item of a file.
        depth += usize::from(line == "mod tests {");
        let upwards = "super::".repeat(depth);
        let paths = line.split("crate::").skip(1).chain(line.split(&upwards).skip(1));
        names.extend(paths.filter_map(|path| path.split(|c: char| !c.is_alphanumeric() && c != '_').next()));
    }
    // The macro `event!` is exported at the root.
    names.into_iter().map(|name| if name == "event" { "trace" } else { name }).collect()
}

#[test]
fn a_module_uses_only_those_above_it() {
    let layers = layers();
    let root = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").unwrap()).join("src");
    let mut wrong = Vec::new();
    for file in files(&root) {
        let name = file.strip_prefix(&root).unwrap().to_str().unwrap();
        let Some(module) = name.strip_suffix(".rs").filter(|module| !["lib", "layers"].contains(module)) else {
            continue;
        };
        let path: Vec<&str> = module.trim_end_matches("/mod").split('/').collect();
        let layer = layers.iter().position(|layer| *layer == path[0]);
        let allowed = &layers[..=layer.unwrap_or_else(|| panic!("{name} is not in the table of lib.rs"))];
        let text = fs::read_to_string(&file).unwrap();
        let below = used(&text, path.len()).into_iter().filter(|other| !allowed.contains(other));
        wrong.extend(below.map(|other| format!("{name} uses `{other}`, which is not above `{}`", path[0])));
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

#[test]
fn every_way_to_the_root_is_seen() {
    let text =
        "use crate::run::Report;\n/// [`crate::cli`]\nuse super::http;\nuse super::super::scene;\nuse crate::{a, b};";
    assert_eq!(used(text, 2), ["run", "scene", ""]);
    assert_eq!(used("use super::node;\nmod tests {\n    use super::*;\n    crate::event!();", 1), ["node", "trace"]);
}
