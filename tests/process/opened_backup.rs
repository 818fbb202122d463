//! `quorate snapshot open`: a backup is served as it was, to one token, and nothing changes it. `zookeeper/` tests the third
//! protocol.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::etcd::{ACL, Etcd};
use crate::support::{Client, Process, Response, program, request, wait_until, without_contexts};

pub struct OpenedBackup {
    process: Process,
    /// The working directory and the home of the process.
    home: TempDir,
    client: Client,
    etcd: SocketAddr,
    pub zookeeper: SocketAddr,
    pub token: String,
}

impl OpenedBackup {
    pub fn of(backup: &[u8]) -> OpenedBackup {
        OpenedBackup::with(backup, &[])
    }

    pub fn with(backup: &[u8], flags: &[&str]) -> OpenedBackup {
        let (files, home) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let [file, output] = ["backup", "output"].map(|name| files.path().join(name));
        fs::write(&file, backup).unwrap();
        let mut command = Command::new(program());
        command
            .args(["snapshot", "open", "-format=json"])
            .args(flags)
            .arg(&file)
            .stdout(File::create(&output).unwrap());
        command.current_dir(&home).env("HOME", home.path()).env("TMPDIR", home.path());
        // An agent or a client would fail with these.
        command.envs(["QUORATE_JOIN_TOKEN", "QUORATE_CONTEXT", "CONSUL_HTTP_TOKEN_FILE"].map(|name| (name, "wrong")));
        let mut process = Process::spawn(&mut command);
        let mut printed = Value::Null;
        wait_until("the addresses", || {
            assert!(!process.has_ended());
            printed = serde_json::from_slice(&fs::read(&output).unwrap()).unwrap_or_default();
            printed.is_object()
        });
        let [http, etcd, zookeeper] =
            ["Http", "Etcd", "ZooKeeper"].map(|name| printed[name].as_str().unwrap().parse::<SocketAddr>().unwrap());
        assert!([http, etcd, zookeeper].iter().all(|addr| addr.ip().is_loopback()));
        let token = printed["Token"].as_str().unwrap().to_owned();
        OpenedBackup { process, home, client: Client::new(http, &token), etcd, zookeeper, token }
    }

    fn call_etcd(&self, token: &str, path: &str, body: Value) -> Response {
        let headers = [("Authorization", token), ("Content-Type", "application/json")];
        request(self.etcd, "POST", &format!("/v3/{path}"), &headers, body.to_string().as_bytes()).unwrap()
    }
}

#[test]
fn nothing_expires_nobody_is_dialed_and_no_write_is_taken() {
    let source = Etcd::start(&[ACL, "-hcl=session_ttl_min = \"1s\""]);
    let root = source.agent.client("root");
    let target = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = target.local_addr().unwrap();
    let check = json!({"Name": "tcp", "Status": "passing", "Definition": {"TCP": address, "Interval": "1s"}});
    let service = json!({"Service": "db", "Port": address.port()});
    root.put("/v1/catalog/register", json!({"Node": "db", "Address": "127.0.0.1", "Service": service, "Check": check}));
    // On a slow machine, something can expire before the backup is saved.
    let (mut backup, mut session) = (Vec::new(), String::new());
    let reads = ["/v1/kv/?recurse", "/v1/session/list", "/v1/health/service/db"];
    let (range, mut expected) = (json!({"key": STANDARD.encode("leased")}), None);
    wait_until("a backup with all that expires", || {
        let created = root.put("/v1/session/create", json!({"TTL": "1s", "NodeChecks": [], "LockDelay": "0s"}));
        session = created["ID"].as_str().unwrap().to_owned();
        root.send("PUT", &format!("/v1/kv/lock?acquire={session}"), "held");
        root.put("/v1/kv/expiring?expire=2s", "soon");
        source.call("lease/grant", json!({"ID": 7, "TTL": 2}));
        source.call("kv/put", json!({"key": STANDARD.encode("leased"), "lease": 7}));
        backup = root.backup();
        let (consul, etcd) =
            (reads.map(|path| root.send("GET", path, "").text()), source.call("kv/range", range.clone()));
        let is_whole = consul[0].contains("expiring") && consul[0].contains(&session) && consul[1].contains(&session);
        expected = Some((consul, etcd["kvs"].clone()));
        is_whole && etcd["kvs"].is_array()
    });
    drop(source);

    let for_copying = OpenedBackup::of(&backup);
    let found = for_copying.call_etcd(&for_copying.token, "kv/range", range.clone()).json();
    assert!(found["header"].is_object() && found["kvs"].is_null(), "{found}");

    let mut opened = OpenedBackup::with(&backup, &["-ephemeral"]);
    let (client, token) = (&opened.client, &opened.token);
    let set = json!([{"KV": {"Verb": "set", "Key": "lock"}}]).to_string();
    let probe = json!({"Name": "probe", "TCP": address, "Interval": "1s"}).to_string();
    for (method, path, body) in [
        ("PUT", "/v1/kv/lock", ""),
        ("DELETE", "/v1/kv/lock", ""),
        ("PUT", "/v1/txn", &set),
        ("PUT", &format!("/v1/session/renew/{session}"), ""),
        ("PUT", "/v1/agent/check/register", &probe),
        ("PUT", &format!("/v1/agent/join/{address}"), ""),
        ("PUT", "/v1/agent/token/default", "{}"),
        ("PUT", "/v1/agent/leave", ""),
        ("GET", "/v1/snapshot", ""),
    ] {
        let response = client.send(method, path, body);
        assert!(response.status == 400 && response.text().contains("read-only"), "{path}: {}", response.text());
    }
    for (path, body) in [
        ("kv/put", range.clone()),
        ("kv/deleterange", range.clone()),
        ("lease/revoke", json!({"ID": 7})),
        ("lease/keepalive", json!({"ID": 7})),
        ("auth/role/add", json!({"name": "new"})),
    ] {
        let text = opened.call_etcd(token, path, body).text();
        assert!(text.contains("read-only"), "{path}: {text}");
    }

    // Longer than every TTL above.
    std::thread::sleep(Duration::from_secs(4));
    let kvs = opened.call_etcd(token, "kv/range", range).json()["kvs"].clone();
    assert_eq!(Some((reads.map(|path| client.send("GET", path, "").text()), kvs)), expected);
    assert_eq!(opened.call_etcd(token, "lease/timetolive", json!({"ID": 7})).json()["TTL"], "2");
    client.put("/v1/txn", json!([{"KV": {"Verb": "get", "Key": "lock"}}]));
    client.must("POST", "/v1/diff", json!({"Before": "a", "After": "b"}).to_string());
    target.set_nonblocking(true).unwrap();
    assert_eq!(target.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
    opened.process.signal("TERM");
    assert_eq!(opened.process.wait(), Some(0));
    assert_eq!(fs::read_dir(&opened.home).unwrap().count(), 0);
}

#[test]
fn only_the_printed_token_is_accepted() {
    let source = Etcd::start(&[ACL]);
    let root = source.agent.client("root");
    root.put("/v1/kv/key", "value");
    source.put("key", "value");
    let reader = json!({"Policies": [{"Name": "builtin/global-read-only"}]});
    root.put("/v1/acl/token/00000000-0000-0000-0000-000000000002", reader);
    source.call("auth/user/add", json!({"name": "root", "password": "password"}));
    source.call("auth/user/grant", json!({"user": "root", "role": "root"}));
    let login = json!({"name": "root", "password": "password"});
    let user_token = source.call("auth/authenticate", login.clone())["token"].as_str().unwrap().to_owned();
    assert_eq!(root.with("").value("key"), "value");

    let opened = OpenedBackup::of(&root.backup());
    for path in ["/v1/agent/members", "/v1/operator/autopilot/state"] {
        let text = opened.client.get(path).to_string();
        assert!(text.contains(env!("CARGO_PKG_VERSION")) && !text.contains("unknown"), "{text}");
    }
    let range = json!({"key": STANDARD.encode("key")});
    for token in ["", "anonymous", "root", &user_token] {
        assert_eq!(opened.client.with(token).value("key"), "status 403", "{token}");
        assert_ne!(opened.call_etcd(token, "kv/range", range.clone()).status, 200, "{token}");
    }
    assert_eq!(opened.client.with("root").send("GET", "/v1/acl/token/self", "").status, 403);
    assert_eq!(opened.call_etcd("", "auth/authenticate", login).status, 400);
    assert_eq!(opened.client.run("kv get key").unwrap(), "value\n");
    assert_eq!(opened.call_etcd(&opened.token, "kv/range", range).json()["count"], "1");
    let tokens = opened.client.get("/v1/acl/tokens");
    assert_eq!(tokens.as_array().unwrap().len(), 3, "the backup's tokens are listed: {tokens}");
}

#[test]
fn the_backup_of_every_release_opens_without_problems() {
    let files = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/upgrade")).unwrap();
    let mut backups = Vec::from_iter(files.map(|file| file.unwrap().path()));
    backups.retain(|path| path.extension().is_some_and(|extension| extension == "snap"));
    assert!(!backups.is_empty());
    let all = Vec::from_iter(backups.iter().map(|path| OpenedBackup::of(&fs::read(path).unwrap())));
    // A task that keeps failing becomes a problem after 10 s.
    std::thread::sleep(Duration::from_secs(12));
    for (path, opened) in backups.iter().zip(all) {
        let status = opened.client.output_of(without_contexts().args(["status", "-format=json"]));
        let status: Value = serde_json::from_slice(&status.stdout).unwrap();
        for part in ["Leader", "Servers", "Problems"] {
            assert_eq!(status[part]["Level"], "ok", "{}: {}", path.display(), status[part]);
        }
        assert_eq!(opened.client.send("GET", "/v1/kv/?keys", "").status, 200, "{}", path.display());
        assert_eq!(opened.client.with("").send("GET", "/v1/acl/tokens", "").status, 403, "{}", path.display());
    }
}
