//! Backups as an operator uses them: saved during writes, inspected, restored into the same and into another cluster,
//! and refused if incomplete.

use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread;

use crate::support::{Agent, Connection, noise, quorate, stderr, stdout, wait_until};

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

fn saved(agent: &Agent, file: &Path) {
    let save = agent.run(&["snapshot", "save", text(file)]);
    let said = stdout(&save);
    assert!(said.starts_with("Saved and verified snapshot to index "), "{said}{}", stderr(&save));
}

fn restored(agent: &Agent, file: &Path) {
    let restore = agent.run(&["snapshot", "restore", "-overwrite", text(file)]);
    assert_eq!(stdout(&restore), "Restored snapshot\n", "{}", stderr(&restore));
}

/// The description in a backup.
fn meta(file: &Path) -> serde_json::Value {
    let inspect = quorate(&["snapshot", "inspect", "-format=json", text(file)]);
    let shown: serde_json::Value = serde_json::from_slice(&inspect.stdout).unwrap_or_else(|_| panic!("{inspect:?}"));
    shown["Meta"].clone()
}

fn session(agent: &Agent, ttl: &str) -> String {
    let body = format!(r#"{{"TTL": "{ttl}", "LockDelay": "0s"}}"#);
    agent.put("/v1/session/create", body).json()["ID"].as_str().unwrap().to_string()
}

fn acquired(agent: &Agent, lock: &str, session: &str) -> bool {
    agent.put(&format!("/v1/kv/{lock}?acquire={session}"), "").text().trim() == "true"
}

fn stat(agent: &Agent, name: &str) -> u64 {
    agent.get("/v1/agent/self").json()["Stats"]["state"][name].as_str().unwrap().parse().unwrap()
}

/// Runs `work` while writers change the cluster. Each writer repeatedly writes a number to two keys in one transaction,
/// and counts its writes.
fn while_others_write(agent: &Agent, work: impl FnOnce(&[AtomicU64])) {
    let (stop, written) = (AtomicBool::new(false), (0..4).map(|_| AtomicU64::new(0)).collect::<Vec<_>>());
    thread::scope(|scope| {
        for (number, written) in written.iter().enumerate() {
            let stop = &stop;
            scope.spawn(move || {
                let mut connection = Connection::open(agent.http).unwrap();
                for round in 1_u64.. {
                    let set = |key: &str| {
                        let value = "x".repeat(10_000) + &round.to_string();
                        let value = base64::Engine::encode(&base64::engine::general_purpose::STANDARD, value);
                        format!(r#"{{"KV": {{"Verb": "set", "Key": "{key}/{number}", "Value": "{value}"}}}}"#)
                    };
                    let both = format!("[{}, {}]", set("a"), set("b"));
                    assert_eq!(connection.request("PUT", "/v1/txn", both.as_bytes()).unwrap().status, 200);
                    written.store(round, SeqCst);
                    if stop.load(SeqCst) {
                        return;
                    }
                }
            });
        }
        work(&written);
        stop.store(true, SeqCst);
    });
}

/// The number in a writer's key.
fn number(agent: &Agent, key: &str) -> u64 {
    agent.get(&format!("/v1/kv/{key}?raw")).text().trim_start_matches('x').parse().unwrap()
}

#[test]
fn a_backup_that_was_saved_under_writes_comes_back_as_one_state_and_nothing_goes_back_in_time() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("backup.snap");
    let agent = Agent::start(&["-dev"]);
    let (long, short) = (session(&agent, "60s"), session(&agent, "1s"));
    assert!(acquired(&agent, "locks/long", &long) && acquired(&agent, "locks/short", &short));
    let (mut before, mut after) = (Vec::new(), Vec::new());
    while_others_write(&agent, |written| {
        let now = || written.iter().map(|round| round.load(SeqCst)).collect::<Vec<_>>();
        wait_until("every writer to write", || now().iter().all(|round| *round > 3));
        before = now();
        saved(&agent, &file);
        after = now();
        wait_until("more", || now().iter().zip(&after).all(|(now, then)| now > then));
    });
    assert!(fs::metadata(&file).unwrap().permissions().mode() & 0o077 == 0, "it is nobody else's to read");
    assert!(fs::read_dir(dir.path()).unwrap().all(|file| !text(&file.as_ref().unwrap().path()).contains("unverified")));
    agent.put("/v1/kv/later", "1");
    let highest = agent.get("/v1/kv/?keys").index();
    assert!(meta(&file)["Revision"].as_u64().unwrap() < highest);

    thread::scope(|scope| {
        let waiting = scope.spawn(|| agent.get(&format!("/v1/kv/locks/?recurse&index={highest}&wait=300s")));
        wait_until("a blocking query", || stat(&agent, "blocked_queries") > 0);
        restored(&agent, &file);
        assert!(waiting.join().unwrap().index() > highest, "it is woken by the restore");
    });
    for (writer, (before, after)) in before.iter().zip(&after).enumerate() {
        let (a, b) = (number(&agent, &format!("a/{writer}")), number(&agent, &format!("b/{writer}")));
        assert_eq!(a, b, "a transaction is in a backup as a whole or not at all");
        // The next write may already have been in the backup.
        assert!((*before..=after + 1).contains(&a), "{before} {a} {after}");
    }
    assert_eq!(agent.get("/v1/kv/later").status, 404, "it was written after the backup");
    let keys = agent.get("/v1/kv/?keys");
    assert!(keys.index() > highest);
    let epoch: u64 = keys.header("X-Quorate-Epoch").unwrap().parse().unwrap();
    assert!((highest + 1..=keys.index()).contains(&epoch), "clients see that time has been turned back");

    assert_eq!(agent.get("/v1/session/list").json(), serde_json::json!([]), "sessions end");
    assert_eq!(agent.put(&format!("/v1/session/renew/{long}"), "").status, 404);
    let next = session(&agent, "60s");
    assert!(!acquired(&agent, "locks/long", &next), "its holder may still believe in it");
    wait_until("the end of the shorter delay", || acquired(&agent, "locks/short", &next));
    let fence: u64 = agent.get("/v1/kv/locks/short").header("X-Quorate-Fence").unwrap().parse().unwrap();
    assert!(fence > highest, "no fence goes back");
}

#[test]
fn a_backup_of_another_cluster_is_restored_far_above_its_own_indexes_and_outlives_a_restart() {
    let (dir, data) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let file = dir.path().join("backup.snap");
    let from = Agent::start(&["-dev"]);
    from.put("/v1/kv/a", "1");
    saved(&from, &file);
    let revision = meta(&file)["Revision"].as_u64().unwrap();

    let args = ["-server", "-bootstrap", "-data-dir", text(data.path())];
    let mut to = Agent::start(&args);
    to.put("/v1/kv/b", "2");
    restored(&to, &file);
    assert_eq!(to.get("/v1/kv/a?raw").text(), "1");
    assert_eq!(to.get("/v1/kv/b").status, 404);
    let index = to.get("/v1/kv/a").index();
    assert!(index > revision + (1 << 40), "{index} {revision}");
    to.kill();
    let to = Agent::start(&args);
    assert_eq!(to.get("/v1/kv/a?raw").text(), "1");
    assert_eq!(to.get("/v1/kv/a").index(), index);

    // The cluster's own backup does not raise the indexes far.
    saved(&to, &file);
    restored(&to, &file);
    assert!(to.get("/v1/kv/a").index() < index + 1_000);
}

#[test]
fn a_backup_that_is_not_whole_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("backup.snap");
    let agent = Agent::start(&["-dev"]);
    agent.put("/v1/kv/a", "1");
    saved(&agent, &file);
    let whole = fs::read(&file).unwrap();
    agent.put("/v1/kv/a", "2");
    let index = agent.get("/v1/kv/?keys").index();

    let mut damaged = whole.clone();
    // Some bits of compressed data mean nothing. The checksums are not compressed.
    damaged[whole.windows(11).position(|text| text == b"  meta.json").unwrap() - 1] ^= 1;
    for (content, says) in [
        (&damaged[..], "the backup is damaged"),
        (&whole[..whole.len() / 2], "the backup is damaged: it ends early"),
        (b"[]", "it does not begin as gzip does"),
        (b"", "it is empty"),
    ] {
        let says = |text: String| text.contains(says);
        fs::write(&file, content).unwrap();
        let refused = agent.run(&["snapshot", "restore", text(&file)]);
        assert_eq!(refused.status.code(), Some(1));
        assert!(says(stderr(&refused)) && stderr(&refused).contains(text(&file)), "{}", stderr(&refused));
        let inspect = quorate(&["snapshot", "inspect", text(&file)]);
        assert_eq!((inspect.status.code(), says(stderr(&inspect))), (Some(1), true));
        // The server checks the file itself.
        let response = agent.put("/v1/snapshot", content);
        assert_eq!((response.status, says(response.text())), (400, true), "{}", response.text());
    }

    let mut upload = TcpStream::connect(agent.http).unwrap();
    let head = format!("PUT /v1/snapshot HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n", whole.len());
    upload.write_all(&[head.as_bytes(), &whole[..whole.len() - 1]].concat()).unwrap();
    upload.shutdown(std::net::Shutdown::Write).unwrap();
    // The server may respond, or close the connection.
    let mut response = String::new();
    let _ = upload.read_to_string(&mut response);
    assert!(!response.starts_with("HTTP/1.1 200"), "{response}");

    assert_eq!(agent.get("/v1/kv/a?raw").text(), "2");
    assert_eq!(agent.get("/v1/kv/?keys").index(), index);
    assert_eq!(stat(&agent, "epoch"), 0);
    // A complete backup still works after the refused ones.
    assert_eq!(agent.put("/v1/snapshot", &whole).status, 200);
    assert_eq!(agent.get("/v1/kv/a?raw").text(), "1");
}

#[test]
fn a_good_file_is_never_replaced_by_a_bad_one() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("backup.snap");
    let agent = Agent::start(&["-dev"]);
    saved(&agent, &file);
    let good = fs::read(&file).unwrap();

    // An agent that sends only half of the file, with a correct `Content-Length`.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let http = format!("-http-addr={}", listener.local_addr().unwrap());
    let cut = good[..good.len() / 2].to_vec();
    let liar = thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        assert!(stream.read(&mut [0; 4096]).unwrap() > 0, "a request");
        let head = format!("HTTP/1.1 200 OK\r\nX-Consul-Index: 9\r\nContent-Length: {}\r\n\r\n", cut.len());
        stream.write_all(&[head.as_bytes(), &cut].concat()).unwrap();
    });
    let refused = quorate(&["snapshot", "save", &http, text(&file)]);
    liar.join().unwrap();
    assert_eq!(refused.status.code(), Some(1));
    assert!(stderr(&refused).contains("the backup is damaged: it ends early"), "{}", stderr(&refused));
    assert_eq!(fs::read(&file).unwrap(), good);
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "nothing is left beside it");

    // The file of a killed `save` does not disturb the next one.
    fs::write(dir.path().join("backup.snap.unverified"), "half").unwrap();
    fs::write(dir.path().join("backup.snap.unverified-0123456789abcdef"), "half").unwrap();
    saved(&agent, &file);
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    let nowhere = agent.run(&["snapshot", "save", text(&dir.path().join("none/backup.snap"))]);
    assert!(stderr(&nowhere).contains("cannot write"), "{}", stderr(&nowhere));
}

#[test]
fn a_download_that_breaks_off_is_an_error_at_every_call() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let agent = thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        assert!(stream.read(&mut [0; 4096]).unwrap() > 0, "a request");
        stream.write_all(b"HTTP/1.1 200 OK\r\nX-Consul-Index: 9\r\nContent-Length: 8\r\n\r\nhalf").unwrap();
    });
    let run = quorate::world::real::block_on(async |world| {
        let client = quorate::client::http::Http::new(world, address.parse().unwrap(), None).unwrap();
        let mut download = client.snapshot_download(false, None).await.unwrap();
        assert_eq!((download.index(), download.size()), (9, Some(8)));
        assert_eq!(download.next().await.unwrap().unwrap(), "half");
        for _ in 0..2 {
            assert!(download.next().await.unwrap_err().to_string().contains("broke off"));
        }
    });
    run.unwrap();
    agent.join().unwrap();
}

#[test]
fn an_upload_is_refused_by_its_token_and_by_the_quota_before_its_body() {
    let acl = r#"-hcl=acl { enabled = true default_policy = "deny" tokens { initial_management = "root" } }"#;
    let agent = Agent::start(&["-dev", acl]);
    wait_until("the quota", || {
        agent.run(&["operator", "cluster", "set", "-token=root", "-quota-bytes=1000000"]).status.success()
    });
    let announce = |token: &str| {
        let head = format!("PUT /v1/snapshot?token={token} HTTP/1.1\r\nHost: x\r\nContent-Length: 100000000\r\n\r\n");
        crate::support::raw_request(agent.http, head.as_bytes()).unwrap()
    };
    assert_eq!(announce("").status, 403);
    let refused = announce("root");
    assert!(refused.status == 413 && refused.text().contains("-quota-bytes"), "{}", refused.text());

    let run = quorate::world::real::block_on(async |world| {
        let client = quorate::client::http::Http::new(world, agent.http.to_string().parse().unwrap(), Some("root"));
        let mut upload = client.unwrap().snapshot_upload(100_000_000, None).await.unwrap();
        loop {
            if let Err(error) = upload.send(vec![0; 100_000].into()).await {
                return error.to_string();
            }
        }
    });
    let refusal = run.unwrap();
    assert!(refusal.contains("-quota-bytes"), "{refusal}");
}

#[test]
fn a_backup_in_a_pipe_is_inspected_and_restored() {
    let agent = Agent::start(&["-dev"]);
    agent.put("/v1/kv/a", noise(1, 400_000));
    let backup = agent.get("/v1/snapshot").body;
    agent.put("/v1/kv/a", "later");
    assert!(stdout(&agent.run_with(&["snapshot", "inspect", "/dev/stdin"], &backup)).contains("KVS"));
    let restore = agent.run_with(&["snapshot", "restore", "/dev/stdin"], &backup);
    assert_eq!(stdout(&restore), "Restored snapshot\n", "{}", stderr(&restore));
    assert!(agent.get("/v1/kv/a?raw").body == noise(1, 400_000));
}

#[test]
fn inspect_shows_what_is_in_it_and_save_names_its_file() {
    let dir = tempfile::tempdir().unwrap();
    let agent = Agent::start(&["-dev"]);
    for key in ["web/a/1", "web/a/2", "web/b", "db/x"] {
        agent.put(&format!("/v1/kv/{key}"), "some value");
    }
    let save = ["snapshot", "save", "-stale", "-append-filename=version,dc", text(&dir.path().join("b.snap"))]
        .map(String::from);
    let done = agent.run(&save.iter().map(String::as_str).collect::<Vec<_>>());
    assert!(done.status.success(), "{}", stderr(&done));
    let file = dir.path().join(format!("b-{}-dc1.snap", env!("CARGO_PKG_VERSION")));

    let inspect = |args: &[&str]| stdout(&quorate(&[&["snapshot", "inspect"], args, &[text(&file)]].concat()));
    let shown = inspect(&["-kvdetails", "-kvfilter=web/"]);
    let lines: Vec<Vec<&str>> = shown.lines().map(|line| line.split_whitespace().collect()).collect();
    for name in ["ID", "Size", "Index", "Term", "Version", "Cluster", "Revision", "Epoch", "Total"] {
        assert!(lines.iter().any(|line| line.first() == Some(&name)), "{name}: {shown}");
    }
    let row = |name: &str| lines.iter().find(|line| line.first() == Some(&name)).map(|line| line[1]);
    assert_eq!(
        (row("KVS"), row("web/a"), row("web/b"), row("db/x")),
        (Some("4"), Some("2"), Some("1"), None),
        "{shown}"
    );
    assert!(!inspect(&[]).contains("Key Name"));
    let json: serde_json::Value =
        serde_json::from_str(&inspect(&["-format=json", "-kvdetails", "-kvdepth=1"])).unwrap();
    assert_eq!(json["StatsKV"][0], serde_json::json!({"Name": "web", "Sum": json["StatsKV"][0]["Sum"], "Count": 3}));
    let index: u64 = stdout(&done).trim().rsplit(' ').next().unwrap().parse().unwrap();
    assert_eq!(json["Meta"]["Index"], index);

    let wrong = agent.run(&["snapshot", "save", "-append-filename=colour", text(&file)]);
    assert!(stderr(&wrong).contains("version, dc"), "{}", stderr(&wrong));
}

#[test]
fn the_file_comes_with_the_headers_that_clients_read() {
    let agent = Agent::start(&["-dev"]);
    agent.put("/v1/kv/a", "1");
    let response = agent.get("/v1/snapshot");
    assert_eq!(response.header("Content-Type"), Some("application/x-gzip"));
    assert_eq!(response.header("X-Consul-KnownLeader"), Some("true"));
    assert_eq!(response.header("Content-Length").unwrap().parse::<usize>().unwrap(), response.body.len());
    assert!(response.header("Content-Encoding").is_none(), "it is a file that is compressed, not an answer");
    assert!(response.index() >= agent.get("/v1/kv/a").index());
    let restored = agent.put("/v1/snapshot", &response.body);
    assert_eq!((restored.status, restored.body.len()), (200, 0));
    assert_eq!(restored.index(), agent.get("/v1/kv/a").index());
}

/// Found by the simulator: the agent responded to a report while the restored catalog did not have its service yet.
#[test]
fn a_report_after_a_restore_is_answered_when_the_catalog_has_the_service_again() {
    let agent = Agent::start(&["-dev"]);
    let backup = agent.get("/v1/snapshot").body;
    let service = r#"{"Name": "web", "Check": {"CheckID": "web", "TTL": "1h"}}"#;
    assert_eq!(agent.put("/v1/agent/service/register", service).status, 200);
    assert_eq!(agent.put("/v1/snapshot", backup).status, 200);
    assert_eq!(agent.put("/v1/agent/check/pass/web", "").status, 200);
    assert_eq!(agent.get("/v1/health/service/web?passing").json().as_array().unwrap().len(), 1);
}

#[test]
fn save_replaces_no_pipe_and_no_link_to_one() {
    let (agent, dir) = (Agent::start(&["-dev"]), tempfile::tempdir().unwrap());
    let [pipe, link, latest] = ["pipe", "link", "latest"].map(|name| dir.path().join(name));
    assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    std::os::unix::fs::symlink(&pipe, &link).unwrap();
    for path in [&pipe, &link] {
        let refusal = stderr(&agent.run(&["snapshot", "save", text(path)]));
        assert!(refusal.contains("is a pipe or a device") && !path.is_file(), "{refusal}");
    }
    // A link to an older backup is replaced, as by Consul.
    fs::write(dir.path().join("older"), "older").unwrap();
    std::os::unix::fs::symlink("older", &latest).unwrap();
    saved(&agent, &latest);
    assert_eq!(fs::read_to_string(dir.path().join("older")).unwrap(), "older");
}
