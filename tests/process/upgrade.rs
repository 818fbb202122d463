//! This version reads the data of earlier versions: the data directory of a killed server, and a backup.
//! `tests/upgrade/make` has created them. All keys, tokens and passwords in them are test keys.

mod checkpoints;
mod datacenters;
mod drill;
mod managed;
mod servers;

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_state::state::STATE_FORMAT;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{Agent, free_port, request, stderr, stdout, value_of, wait_until};

/// The releases, each with the format of its state.
const VERSIONS: &[(&str, u8)] = &[
    ("d675fcd", 6),
    ("6d5a829", 7),
    ("58f2a5b", 8),
    ("1e0523f", 9),
    ("6f931a25", 10),
    ("96a0d3cc", 11),
    ("0.5.0", 12),
];

/// Access control as in `tests/upgrade/make`.
const ACL: &str = r#"-hcl=acl { enabled = true, tokens {
    initial_management = "00000000-0000-4000-8000-00000000000a", default = "00000000-0000-4000-8000-00000000000a" } }"#;

const ROOTS: &str = "agent/connect/ca/roots";

/// Its place in a data directory.
const CHECKPOINT: &str = "raft/checkpoint";

fn versions_from(first_format: u8) -> impl Iterator<Item = &'static (&'static str, u8)> {
    VERSIONS.iter().filter(move |(_, format)| *format >= first_format)
}

/// The certificates of the retired roots have expired since the data was made, so the leader removes these roots.
fn keep_active_root(response: &mut Value) {
    response["Roots"].as_array_mut().unwrap().retain(|root| root["Active"] == true);
}

/// The cluster version, and whether agents need tokens.
fn settings(agent: &Agent) -> (Value, Value) {
    let status = agent.get("/v1/operator/cluster").json();
    (status["Version"].clone(), status["EnforceAgentTokens"].clone())
}

/// Starts an agent with a port for etcd.
fn start(args: &[&str]) -> (Agent, SocketAddr) {
    let port = free_port();
    (Agent::start(&[args, &[ACL, &format!("-hcl=ports {{ etcd = {port} }}")]].concat()), ([127, 0, 0, 1], port).into())
}

/// A path of Consul's API, or a path of etcd's gateway with its request.
fn call(agent: &Agent, etcd: SocketAddr, path: &str) -> Value {
    match path.split_once(' ') {
        Some((path, body)) => request(etcd, "POST", path, &[], body.as_bytes()).unwrap().json(),
        None => agent.get(&format!("/v1/{path}")).json(),
    }
}

fn kept(version: &str, ending: &str) -> PathBuf {
    Path::new("tests/upgrade").join(format!("{version}.{ending}"))
}

fn unpack(version: &str, ending: &str) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    unpack_into(dir.path(), version, ending);
    dir
}

fn unpack_into(dir: &Path, version: &str, ending: &str) {
    let unpacked = flate2::read::GzDecoder::new(File::open(kept(version, ending)).unwrap());
    tar::Archive::new(unpacked).unpack(dir).unwrap();
}

/// An upgrade keeps the directory in place. With its mark the server would notice the copy, and raise all indexes.
fn keep_in_place(dir: &Path) {
    let mark = quorate_storage::storage::original::file(&dir.join("raft/wal"));
    if mark.exists() {
        fs::remove_file(mark).unwrap();
    }
}

/// A user of etcd logs in with its second password, and may read only what its role allows.
fn check_user(agent: &Agent, etcd: SocketAddr, name: &str) {
    let login = call(agent, etcd, &format!(r#"/v3/auth/authenticate {{"name": "{name}", "password": "second"}}"#));
    let headers = [("Authorization", login["token"].as_str().unwrap())];
    for (key, status) in [("readable", 200), ("other", 403)] {
        let range = json!({"key": STANDARD.encode(key)}).to_string();
        assert_eq!(request(etcd, "POST", "/v3/kv/range", &headers, range.as_bytes()).unwrap().status, status, "{key}");
    }
}

/// A user of etcd that was added without a password can get none.
fn check_user_without_password(etcd: SocketAddr, name: &str) {
    let change = json!({"name": name, "password": "new"}).to_string();
    let headers = [("Authorization", "00000000-0000-4000-8000-00000000000a")];
    let response = request(etcd, "POST", "/v3/auth/user/changepw", &headers, change.as_bytes()).unwrap();
    assert!(response.status == 400 && response.text().contains("without a password"), "{}", response.text());
}

/// Cancels the import that has overwritten this node, and expects the empty node that the cluster had before.
fn check_overwritten_node(agent: &Agent, path: &str) {
    let data = || {
        let node = &agent.get(&format!("/v1/zookeeper/nodes?path={path}")).json()["Node"];
        assert_eq!(node["Path"], path);
        value_of(node)
    };
    assert_eq!(data(), b"copied");
    let cancel = agent.run(&["zookeeper", "import", "-cancel", &format!("127.0.0.1:18792{path}")]);
    assert!(cancel.status.success(), "{}", stderr(&cancel));
    assert_eq!(data(), b"");
}

/// Repeats the writes that had request ids, and expects their first responses. The state forgets an id by log time, which
/// has stood still since the data was made.
fn repeat_writes(agent: &Agent, writes: &Path) {
    for line in fs::read_to_string(writes).unwrap().lines() {
        let write: Value = serde_json::from_str(line).unwrap();
        let path = format!("/v1/{}", write["path"].as_str().unwrap());
        let headers = [("X-Quorate-Request-Id", write["id"].as_str().unwrap())];
        let response = request(agent.http, "PUT", &path, &headers, write["body"].to_string().as_bytes()).unwrap();
        assert_eq!(write["response"], response.text(), "{writes:?} {path}");
        assert_eq!(write["status"], response.status, "{writes:?} {path}");
    }
}

/// The responses of the old version about its data, by path.
fn responses(version: &str) -> serde_json::Map<String, Value> {
    serde_json::from_str(&fs::read_to_string(kept(version, "json")).unwrap()).unwrap()
}

/// Whether a response still contains everything that the old one had. New fields are allowed, and null equals an empty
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

fn check_data_directory(dir: &Path, version: &str, format: u8) {
    keep_in_place(dir);
    if format >= 8 {
        // The source of its replica is gone, and anybody may have that port.
        fs::remove_file(dir.join("gossip-wan")).unwrap();
    }
    let (agent, etcd) = start(&["-server", "-bootstrap", "-node=old", "-data-dir", dir.to_str().unwrap()]);
    for (path, mut then) in responses(version) {
        let mut now = call(&agent, etcd, &path);
        if format < 8 && path == ROOTS {
            // The stored root has no key. The first leader replaces it with one that can sign, in the same trust domain.
            then.as_object_mut().unwrap().retain(|name, _| name == "TrustDomain");
        }
        if format >= 8 && path == ROOTS {
            keep_active_root(&mut now);
            keep_active_root(&mut then);
        }
        assert!(still_says(&now, &then), "{version} {path}\nthen {then:#}\nnow {now:#}");
    }
    assert_eq!(agent.put("/v1/kv/new", "x").text().trim(), "true");
    wait_until("the upgrade, with the old defaults", || {
        settings(&agent) == (STATE_FORMAT.into(), (format >= 8).into())
    });
    if format >= 8 {
        assert_eq!(agent.get("/v1/operator/cluster").json()["QuotaBytes"], 3_000_000_000u64);
        assert_eq!(agent.put("/v1/kv/replica/log", "x").status, 400, "it is still a replica");
    }
    if format >= 9 {
        repeat_writes(&agent, &kept(version, "writes"));
    }
    if format >= 10 {
        check_user(&agent, etcd, "log");
    }
    if format >= 11 {
        for half in ["checkpoint", "log"] {
            check_user_without_password(etcd, &format!("{half}-certified"));
            check_overwritten_node(&agent, &format!("/{half}-overwritten"));
        }
    }
}

#[test]
fn a_data_directory_of_an_earlier_version_is_read_whole() {
    for &(version, format) in VERSIONS {
        check_data_directory(unpack(version, "tar.gz").path(), version, format);
    }
}

/// Some commands occur only at a cluster's first start, so they precede the checkpoint.
#[test]
fn the_whole_log_of_an_earlier_version_is_replayed() {
    for &(version, format) in versions_from(10) {
        let dir = unpack(version, "tar.gz");
        fs::remove_dir_all(dir.path().join(CHECKPOINT)).unwrap();
        check_data_directory(dir.path(), version, format);
    }
}

#[test]
fn an_interrupted_restore_of_an_earlier_version_changes_nothing() {
    for &(version, _) in versions_from(10) {
        for replays_all in [false, true] {
            let unpacked = unpack(version, "restoring.tar.gz");
            let dir = unpacked.path().join("restoring");
            keep_in_place(&dir);
            if replays_all {
                fs::remove_dir_all(dir.join(CHECKPOINT)).unwrap();
            }
            let agent = Agent::start(&["-server", "-bootstrap", "-node=restoring", "-data-dir", dir.to_str().unwrap()]);
            assert_eq!(agent.put("/v1/kv/new", "x").text().trim(), "true");
            assert_eq!(agent.get("/v1/kv/?keys").json(), json!(["before", "new"]));
        }
    }
}

#[test]
fn a_request_id_that_an_earlier_version_has_evicted_is_not_applied_again() {
    for &(version, _) in versions_from(11) {
        let unpacked = unpack(version, "flooded.tar.gz");
        let dir = unpacked.path().join("flooded");
        keep_in_place(&dir);
        let agent = Agent::start(&["-server", "-bootstrap", "-node=flooded", "-data-dir", dir.to_str().unwrap()]);
        let headers = [("X-Quorate-Request-Id", "00000000-0000-4000-8000-000000000001/1")];
        let retry = request(agent.http, "PUT", "/v1/kv/once", &headers, b"first").unwrap();
        assert!(retry.text().contains("too old to be remembered"), "{}", retry.text());
        assert_eq!(agent.get("/v1/kv/once?raw").text(), "second");
    }
}

#[test]
fn a_backup_of_an_earlier_version_is_restored() {
    for &(version, format) in VERSIONS {
        let (agent, etcd) = start(&["-dev"]);
        assert_eq!(settings(&agent), (STATE_FORMAT.into(), true.into()));
        let restore = agent.run(&["snapshot", "restore", kept(version, "snap").to_str().unwrap()]);
        assert_eq!(stdout(&restore), "Restored snapshot\n", "{}", stderr(&restore));
        assert_eq!(agent.get("/v1/kv/checkpoint/changed?raw").text(), "second");
        assert_eq!(agent.get("/v1/kv/checkpoint/lock").status, 404, "its session ended, and its key with it");
        let node = agent.get("/v1/catalog/node/checkpoint").json();
        assert_eq!(node["Services"]["checkpoint-1"]["Weights"]["Passing"], 3);
        let has_tokens = responses(version).contains_key("acl/tokens");
        assert_eq!(agent.get("/v1/acl/role/name/checkpoint").status == 200, has_tokens);
        assert_eq!(settings(&agent), (STATE_FORMAT.into(), (format != 7).into()), "its agents may have no tokens");
        if format >= 8 {
            assert_eq!(agent.get("/v1/config/service-defaults/checkpoint").json()["Protocol"], "http");
            assert_eq!(agent.get("/v1/connect/intentions").json()[0]["Action"], "deny");
            assert_eq!(agent.get("/v1/acl/tokens?authmethod=checkpoint").json()[0]["AuthMethod"], "checkpoint");
            // The backup is from before the second rotation.
            let then = &responses(version)[ROOTS]["Roots"];
            assert_eq!(&call(&agent, etcd, ROOTS)["ActiveRootID"], &then[1]["ID"]);
            let backup = quorate_state::archive::read(&mut File::open(kept(version, "snap")).unwrap()).unwrap();
            assert_eq!(backup.state.authority().row().retired.len(), 1, "only the leader removes it");
            let changed = call(&agent, etcd, r#"/v3/kv/range {"key": "Y2hlY2twb2ludC9jaGFuZ2Vk"}"#);
            assert_eq!(changed["kvs"][0]["value"], "c2Vjb25k", "checkpoint/changed is second");
        }
        if format >= 9 {
            let folder = agent.get("/v1/folder/content/checkpoint-folder/?host=canary").json();
            assert_eq!(folder["Draft"], "next");
            assert_eq!(folder["Rule"]["Versions"], 5);
            let log = agent.get("/v1/folder/log/checkpoint-folder/").json();
            assert!(log.as_array().unwrap().iter().any(|revision| revision["Message"] == "first"), "{log:#}");
            let znode = agent.get("/v1/zookeeper/nodes?path=/checkpoint").json();
            let persistent = ["container", "private", "sequential-0000000002", "ttl"];
            assert_eq!(znode["Children"], json!(persistent));
        }
        if format >= 10 {
            check_user(&agent, etcd, "checkpoint");
            assert_eq!(call(&agent, etcd, "/v3/auth/status {}")["enabled"], true);
            let draft = call(&agent, etcd, "folder/draft/checkpoint-merged/?name=open");
            assert_eq!(value_of(&draft["Keys"][0]["After"]), b"A\nb\nC\nd\nE\n", "the merge needs the draft's base");
            let rule = &call(&agent, etcd, "folder/rules?extended")[1];
            assert!(still_says(rule, &responses(version)["folder/rules?extended"][1]), "{rule:#}");
            assert_eq!(call(&agent, etcd, "folder/secrecy")["replica/checkpoint-secret/"], true);
            for imports in ["etcd/imports", "zookeeper/imports"] {
                let scope = &call(&agent, etcd, imports)["Imports"][0]["Scope"];
                assert!(still_says(scope, &responses(version)[imports]["Imports"][0]["Scope"]), "{scope:#}");
            }
        }
        if format >= 11 {
            check_user_without_password(etcd, "checkpoint-certified");
            check_overwritten_node(&agent, "/checkpoint-overwritten");
        }
    }
}
