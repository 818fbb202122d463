//! This version reads the data of earlier versions: the data directory of a killed server, and a backup.
//! `tests/upgrade/make` has created them.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use quorate::state::STATE_FORMAT;
use serde_json::Value;

use crate::support::{Agent, stderr, stdout, wait_until};

/// The versions with stored data. After each of them, a stored format has changed.
const VERSIONS: &[&str] = &["d675fcd", "6d5a829"];

/// Access control as in `tests/upgrade/make`.
const ACL: &str = r#"-hcl=acl { enabled = true, tokens {
    initial_management = "00000000-0000-4000-8000-00000000000a", default = "00000000-0000-4000-8000-00000000000a" } }"#;

/// The cluster version, and whether agents need tokens.
fn settings(agent: &Agent) -> (Value, Value) {
    let status = agent.get("/v1/operator/cluster").json();
    (status["Version"].clone(), status["EnforceAgentTokens"].clone())
}

fn kept(version: &str, ending: &str) -> PathBuf {
    Path::new("tests/upgrade").join(format!("{version}.{ending}"))
}

/// The answers of the old version about its data, by path.
fn answers(version: &str) -> serde_json::Map<String, Value> {
    serde_json::from_str(&fs::read_to_string(kept(version, "json")).unwrap()).unwrap()
}

/// Whether an answer still contains everything that the old one had. New fields are allowed, and null equals an empty
/// value.
fn still_says(now: &Value, then: &Value) -> bool {
    let nothing = |value: &Value| match value {
        Value::Null => true,
        Value::Object(fields) => fields.is_empty(),
        Value::Array(elements) => elements.is_empty(),
        _ => false,
    };
    match (now, then) {
        _ if nothing(now) && nothing(then) => true,
        // After a restart every check counts as registered alone, and then shows a missing interval as zero.
        _ if now == "0s" && then == "" => true,
        (Value::Object(now), Value::Object(then)) => {
            then.iter().all(|(name, value)| still_says(now.get(name).unwrap_or(&Value::Null), value))
        }
        (Value::Array(now), Value::Array(then)) => {
            now.len() == then.len() && now.iter().zip(then).all(|(now, then)| still_says(now, then))
        }
        _ => now == then,
    }
}

#[test]
fn a_data_directory_of_an_earlier_version_is_read_whole() {
    for version in VERSIONS {
        let dir = tempfile::tempdir().unwrap();
        let unpacked = flate2::read::GzDecoder::new(File::open(kept(version, "tar.gz")).unwrap());
        tar::Archive::new(unpacked).unpack(dir.path()).unwrap();
        // An upgrade keeps the directory in place. With this mark the server would notice the copy, and raise all indexes.
        let mark = quorate::storage::original::file(&dir.path().join("raft/wal"));
        if mark.exists() {
            fs::remove_file(mark).unwrap();
        }
        let agent =
            Agent::start(&["-server", "-bootstrap", "-node=old", ACL, "-data-dir", dir.path().to_str().unwrap()]);
        for (path, then) in answers(version) {
            let now = agent.get(&format!("/v1/{path}")).json();
            assert!(still_says(&now, &then), "{version} {path}\nthen {then:#}\nnow {now:#}");
        }
        assert_eq!(agent.put("/v1/kv/new", "x").text().trim(), "true");
        wait_until("the upgrade, with the old defaults", || settings(&agent) == (STATE_FORMAT.into(), false.into()));
    }
}

#[test]
fn a_backup_of_an_earlier_version_is_restored() {
    for version in VERSIONS {
        let agent = Agent::start(&["-dev", ACL]);
        assert_eq!(settings(&agent), (STATE_FORMAT.into(), true.into()));
        let restore = agent.run(&["snapshot", "restore", kept(version, "snap").to_str().unwrap()]);
        assert_eq!(stdout(&restore), "Restored snapshot\n", "{}", stderr(&restore));
        assert_eq!(agent.get("/v1/kv/checkpoint/changed?raw").text(), "second");
        assert_eq!(agent.get("/v1/kv/checkpoint/lock").status, 404, "its session ended, and its key with it");
        let node = agent.get("/v1/catalog/node/checkpoint").json();
        assert_eq!(node["Services"]["checkpoint-1"]["Weights"]["Passing"], 3);
        let has_tokens = answers(version).contains_key("acl/tokens");
        assert_eq!(agent.get("/v1/acl/role/name/checkpoint").status == 200, has_tokens);
        assert_eq!(settings(&agent), (STATE_FORMAT.into(), (!has_tokens).into()), "its agents may have no tokens");
    }
}
