//! Checks the rules of this repository that a program can check: imports between modules, file headers, and file
//! lengths.
//!
//! ARCHITECTURE.md explains the modules. Add a new module to `LAYERS`.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The modules of each crate. A module may import those before it, and what its crate's `lib.rs` imports.
const LAYERS: &[(&str, &[&str])] = &[
    (
        "crates/base",
        &[
            "limits",
            "error",
            "sync",
            "secret",
            "identity",
            "meter",
            "connection_limiter",
            "codec",
            "text",
            "coordinate",
            "backoff",
            "lru",
            "visits",
            "opaque",
            "probe",
        ],
    ),
    ("crates/world", &["limits", "world", "tls"]),
    ("crates/api", &["limits", "text", "steps", "pattern", "hcl", "api", "filter", "validate"]),
    ("crates/state", &["limits", "state", "archive", "convert", "prepared_query", "acl", "import"]),
    ("crates/budget", &["limits", "busy", "budget", "fair_queue"]),
    ("crates/storage", &["limits", "storage"]),
    ("crates/network", &["limits", "rpc", "gossip"]),
    ("crates/cluster", &["limits", "raft", "leader"]),
    ("crates/store", &["limits", "validation", "store", "backstop"]),
    (
        "crates/agent",
        &[
            "limits",
            "config",
            "telemetry",
            "forward",
            "wan",
            "tokens",
            "context",
            "agent",
            "login",
            "backup",
            "replication",
        ],
    ),
    ("crates/serve", &["limits", "lineage", "serve"]),
    ("crates/consul", &["limits", "dns", "http"]),
    ("crates/etcd", &["limits", "etcd"]),
    ("crates/zookeeper", &["limits", "zookeeper"]),
    ("crates/xds", &["limits", "xds"]),
    ("crates/node", &["limits", "enrollment", "fork", "node"]),
    (".", &["allocator", "limits", "proxy", "cli", "main"]),
];

/// The crates that serve clients.
const PROTOCOLS: [&str; 4] = ["consul", "etcd", "zookeeper", "xds"];

/// The folders with the sources of the product.
const PRODUCT: [&str; 2] = ["src", "crates"];

/// The largest number of lines in a file. A reader must be able to understand a file as a whole.
const MAX_LINES: usize = 800;

/// fjall opens files itself, so the code around it may do so, too.
const OPENS_FILES: &[&str] =
    &["crates/storage/src/storage/checkpoint/fjall.rs", "crates/storage/src/storage/checkpoint/verify.rs"];

/// Files that may contain the forbidden words.
const OUTSIDE_WORDS: &[&str] = &["tests/tidy.rs"];

/// cargo runs tests in the directory of the package.
fn root() -> PathBuf {
    std::env::current_dir().unwrap()
}

/// All files below a directory, except build results. Each has its path from the root, and its text.
fn files(dir: &str, ending: &str) -> Vec<(String, String)> {
    fn walk(path: &Path, ending: &str, paths: &mut Vec<PathBuf>) {
        let Ok(entries) = fs::read_dir(path) else { return };
        for entry in entries.map(|entry| entry.unwrap().path()) {
            if entry.is_dir() && !entry.ends_with("target") && !entry.ends_with(".git") {
                walk(&entry, ending, paths);
            } else if entry.to_string_lossy().ends_with(ending) {
                paths.push(entry);
            }
        }
    }
    let mut paths = Vec::new();
    walk(&root().join(dir), ending, &mut paths);
    paths.sort();
    let name = |path: &Path| path.strip_prefix(root()).unwrap().to_string_lossy().into_owned();
    paths.iter().map(|path| (name(path), fs::read_to_string(path).unwrap())).collect()
}

fn product_files() -> Vec<(String, String)> {
    PRODUCT.iter().flat_map(|dir| files(dir, ".rs")).collect()
}

/// The module of a file: `http` for `src/http/v1/kv.rs`. `None` for `lib.rs`, which only lists the modules.
fn module(file: &str) -> Option<&str> {
    let first = file.split_once("src/")?.1.split('/').next()?;
    let name = first.strip_suffix(".rs").unwrap_or(first);
    (name != "lib").then_some(name)
}

/// The modules of this crate that a source text imports.
fn imports(text: &str, own_modules: &[&str]) -> Vec<String> {
    let code = text.lines().map(|line| line.split("//").next().unwrap_or("")).collect::<Vec<_>>().join("\n");
    // An exported macro names paths for the crates that use it.
    let code = code.replace("$crate::", "");
    let mut imports = Vec::new();
    for start in ["crate::", "use quorate::", " quorate::"] {
        for (at, _) in code.match_indices(start) {
            let rest = &code[at + start.len()..];
            let names = match rest.strip_prefix('{') {
                Some(list) => list.split('}').next().unwrap_or("").split(',').map(str::trim).collect(),
                None => vec![rest],
            };
            let first =
                |name: &str| name.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or("").to_string();
            imports.extend(names.into_iter().map(first).filter(|name| own_modules.contains(&name.as_str())));
        }
    }
    imports
}

#[test]
fn imports_point_one_way() {
    let mut wrong = Vec::new();
    for (folder, layers) in LAYERS {
        for (file, text) in files(&format!("{folder}/src"), ".rs") {
            let Some(module) = module(&file) else { continue };
            let Some(level) = layers.iter().position(|name| *name == module) else {
                wrong.push(format!("{file}: module `{module}` is not in LAYERS"));
                continue;
            };
            let above = &layers[level + 1..];
            wrong.extend(imports(&text, above).iter().map(|name| format!("{file}: must not import `{name}`")));
        }
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

#[test]
fn no_protocol_imports_another() {
    for protocol in PROTOCOLS {
        let manifest = fs::read_to_string(root().join(format!("crates/{protocol}/Cargo.toml"))).unwrap();
        for other in PROTOCOLS {
            let depends = manifest.contains(&format!("\nquorate-{other}"));
            assert!(!depends, "{protocol} depends on {other}: move what they share to `serve` or `context`");
        }
    }
}

#[test]
fn only_the_real_world_touches_the_operating_system() {
    let forbidden =
        ["std::fs", "std::thread::spawn", "std::process::Command", "tokio::net", "tokio::fs", "SystemTime::now"];
    let mut wrong = Vec::new();
    for (file, text) in product_files() {
        // Tests may use real files, but the product may not.
        let product = text.split("#[cfg(test)]").next().unwrap_or("");
        if file.starts_with("crates/world/src/world/real/")
            || file.contains("/tests")
            || OPENS_FILES.contains(&file.as_str())
        {
            continue;
        }
        for (number, line) in product.lines().enumerate() {
            let code = line.split("//").next().unwrap_or("");
            for name in forbidden.iter().filter(|name| code.contains(**name)) {
                wrong.push(format!("{file}:{}: {name}", number + 1));
            }
        }
    }
    assert!(wrong.is_empty(), "ask World instead:\n{}", wrong.join("\n"));
}

/// The functions of `busy` say whether a refusal for load is a client's own excess, or a problem of the node.
#[test]
fn only_one_module_refuses_for_load() {
    let makes_one = |(file, text): &(String, String)| {
        let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or("");
        let is_pattern = |rest: &str| rest.starts_with("_)") || rest.starts_with("text) =>");
        !file.contains("/tests") && !product.split("Error::Busy(").skip(1).all(is_pattern)
    };
    let all =
        ["budget", "storage", "network", "cluster", "store", "agent", "serve", "node"].into_iter().chain(PROTOCOLS);
    let all = all.flat_map(|name| files(&format!("crates/{name}"), ".rs"));
    assert_eq!(Vec::from_iter(all.filter(makes_one).map(|(file, _)| file)), ["crates/budget/src/busy.rs"]);
}

#[test]
fn every_index_counts_its_visits() {
    for (file, text) in product_files() {
        let is_direct = text.lines().any(|line| line.contains("imbl::") && line.contains("Ord"));
        assert!(!is_direct || file.ends_with("state/index.rs"), "{file}: use the types of state/index.rs");
    }
}

#[test]
fn only_one_folder_knows_the_platform() {
    let forbidden = [
        "rustix",
        "libc::",
        "std::os",
        "::unix::",
        "UnixStream",
        "UnixListener",
        "\"/proc",
        "\"/dev/",
        "::windows::",
        "windows_sys",
        "cfg(windows",
        "cfg(unix",
        "cfg(target_os",
    ];
    let (mut inside, mut wrong) = (0, Vec::new());
    for (file, text) in product_files().iter().filter(|(file, _)| !file.contains("/tests")) {
        // The tests at the end of a file may use the platform. `#[cfg(test)] mod tests;` at its top ends nothing.
        let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or("");
        for (number, line) in product.lines().enumerate() {
            let code = line.split("//").next().unwrap_or("");
            for name in forbidden.iter().filter(|name| code.contains(**name)) {
                match file.starts_with("crates/world/src/world/real/platform/") {
                    true => inside += 1,
                    false => wrong.push(format!("{file}:{}: {name}", number + 1)),
                }
            }
        }
    }
    assert!(inside > 0, "the folder has moved");
    assert!(wrong.is_empty(), "move this to world/real/platform:\n{}", wrong.join("\n"));
}

#[test]
fn every_file_says_what_it_is_and_stays_short() {
    let mut wrong = Vec::new();
    for dir in ["src", "crates", "tests", "benches", "sim", "jepsen"] {
        for (file, text) in files(dir, ".rs") {
            if !text.starts_with("//!") {
                wrong.push(format!("{file}: does not begin with what it is (//!)"));
            }
            let lines = text.lines().count();
            if lines > MAX_LINES {
                wrong.push(format!("{file}: {lines} lines, the most is {MAX_LINES}"));
            }
        }
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

#[test]
fn the_binary_codec_is_named_in_one_file() {
    let named: Vec<String> = product_files()
        .into_iter()
        .filter(|(_, text)| text.lines().any(|line| line.split("//").next().unwrap_or("").contains("bincode::")))
        .map(|(file, _)| file)
        .collect();
    assert_eq!(named, ["crates/base/src/codec.rs"]);
}

/// The libraries that cargo builds for these kinds of dependencies, each with its features.
fn libraries(arguments: &[&str]) -> BTreeSet<String> {
    let mut tree = Command::new(env!("CARGO"));
    tree.args(["tree", "--offline", "--locked", "--prefix", "none", "--format", "{p} {f}"]).args(arguments);
    let output = tree.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn the_tests_and_the_simulator_build_no_library_of_the_program_again() {
    let (first_build, everything) = (libraries(&["--edges", "no-dev"]), libraries(&["--workspace"]));
    let again: Vec<&String> = first_build.difference(&everything).collect();
    assert!(again.is_empty(), "turn on the further features of these in sim/features/Cargo.toml: {again:#?}");
}

#[test]
fn packages_have_no_features_of_the_tests() {
    let can_pause_time = |arguments| libraries(arguments).iter().any(|line| line.contains("test-util"));
    assert!(can_pause_time(&["--edges", "no-dev"]));
    assert!(!can_pause_time(&["--edges", "no-dev", "--package", "quorate"]));
    for script in ["packaging/optimize", "deploy/Dockerfile"] {
        let text = fs::read_to_string(root().join(script)).unwrap();
        let build = text.lines().find(|line| line.contains("cargo build")).unwrap();
        assert!(build.contains("--package quorate ") && build.contains("RUSTFLAGS="), "{script}: {build}");
    }
}

#[test]
fn the_benchmarks_share_the_release_build() {
    assert!(!fs::read_to_string(root().join("Cargo.toml")).unwrap().contains("[profile.bench"));
}

#[test]
fn the_client_needs_no_library_of_the_server() {
    let libraries = libraries(&["--package", "quorate-client", "--edges", "no-dev"]);
    let needs = |name: &str| libraries.iter().any(|line| line.split(' ').next() == Some(name));
    assert!(needs("hyper"));
    assert_eq!(["openraft", "fjall", "clap", "foca", "axum"].map(needs), [false; 5]);
}

#[test]
fn the_repository_speaks_of_quorate_alone() {
    // In parts, so that this file does not contain the forbidden words itself.
    let forbidden = [["/wo", "rk/"].concat(), ["index.cra", "tes.io"].concat(), ["/ro", "ot/"].concat()];
    let mut wrong = Vec::new();
    for ending in [".rs", ".md", ".toml", ".sh", "run", "long"] {
        for dir in ["src", "crates", "tests", "benches", "sim", "jepsen", "docs", ".ci", ".cargo"] {
            wrong.extend(mentions(files(dir, ending), &forbidden));
        }
    }
    let top =
        ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "CHANGELOG.md", "Cargo.toml", "deny.toml", "clippy.toml"];
    let top = top.iter().map(|name| (name.to_string(), fs::read_to_string(root().join(name)).unwrap())).collect();
    wrong.extend(mentions(top, &forbidden));
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

fn mentions(files: Vec<(String, String)>, forbidden: &[String]) -> Vec<String> {
    let mut mentions = Vec::new();
    for (file, text) in files {
        if OUTSIDE_WORDS.contains(&file.as_str()) {
            continue;
        }
        for word in forbidden.iter().filter(|word| text.contains(word.as_str())) {
            mentions.push(format!("{file}: mentions {word}"));
        }
    }
    mentions
}
