//! `quorate kv sync`: whole revisions, foreign files, outages, and kills.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate::client::lock::LOCK_FLAGS;
use serde_json::json;

use super::{Desk, has};
use crate::support::{Agent, wait_until};

type Files = BTreeMap<String, String>;

/// What a program can open below a directory.
fn visible(dir: &Path) -> Files {
    let mut files = Files::new();
    for name in names(dir).into_iter().filter(|name| !name.starts_with("..")) {
        let path = dir.join(&name);
        match fs::read_to_string(&path) {
            Ok(text) => drop(files.insert(name, text)),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(_) => files.extend(visible(&path).into_iter().map(|(below, text)| (format!("{name}/{below}"), text))),
        }
    }
    files
}

fn names(dir: &Path) -> Vec<String> {
    fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

/// Each round changes files, keeps one, adds and deletes one, and turns a file into a directory or back.
fn round(number: usize) -> Files {
    let shape = if number.is_multiple_of(2) { "shape" } else { "shape/inside" };
    let changing = (0..6).map(|n| format!("dir{}/file{n}", n % 2)).chain([format!("only{number}"), shape.into()]);
    changing.map(|name| (name, number.to_string())).chain([("same".into(), "same".into())]).collect()
}

fn push(desk: &Desk, old: &Files, new: &Files) {
    let set = new.iter().map(|(name, text)| json!({"Key": format!("app/{name}"), "Value": STANDARD.encode(text)}));
    let delete = old.keys().filter(|name| !new.contains_key(*name)).map(|name| format!("app/{name}"));
    let body = json!({"Set": Vec::from_iter(set), "Delete": Vec::from_iter(delete)});
    let response = desk.agent.put("/v1/folder/content/app/", body.to_string());
    assert_eq!(response.status, 200, "{}", response.text());
}

/// Changes with each step of a switch: all names below a directory, and the targets of links.
fn layout(dir: &Path) -> String {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let entry = |entry: fs::DirEntry| match entry.file_type().is_ok_and(|found| found.is_dir()) {
        true => format!("{:?}({})", entry.file_name(), layout(&entry.path())),
        false => format!("{:?}{:?}", entry.file_name(), fs::read_link(entry.path()).ok()),
    };
    entries.map(entry).collect()
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_sync_that_is_killed_at_any_point_leaves_one_whole_revision() {
    let desk = Desk::new();
    let out = desk.path("out");
    let (mut before, mut after) = (0, 0);
    push(&desk, &Files::new(), &round(0));
    desk.kv("sync -once app out");
    desk.write("out/dir0/foreign", "mine");
    let own = |mut files: Files| {
        files.remove("dir0/foreign");
        files
    };
    // Each round lets the process change the directory once more than the one before.
    for number in 1..=48 {
        let (old, new) = (round(number - 1), round(number));
        push(&desk, &old, &new);
        let (mut seen, mut steps) = (layout(&out), 0);
        let mut running = desk.spawn("sync -once app out");
        while steps < number && !running.has_ended() {
            let now = layout(&out);
            steps += usize::from(now != seen);
            seen = now;
        }
        drop(running);
        let left = own(visible(&out));
        assert!(left == old || left == new, "a mix after {steps} steps: {left:?}");
        *(if left == old { &mut before } else { &mut after }) += 1;

        desk.kv("sync -once app out");
        assert_eq!(own(visible(&out)), new);
        assert_eq!(desk.read("out/dir0/foreign").as_deref(), Some("mine"));
        let names = names(&out);
        assert_eq!(names.iter().filter(|name| name.starts_with("..gen-")).count(), 4, "two generations: {names:?}");
        assert_eq!(names.iter().filter(|name| name.starts_with("only")).count(), 1, "{names:?}");
    }
    assert!(before > 0 && after > 0, "{before} kills before the switch, and {after} after it");
}

#[test]
fn foreign_files_stay_and_no_key_leaves_the_directory() {
    let desk = Desk::new();
    desk.write("out/mine", "mine");
    desk.kv("put app/sub/a 1");
    desk.kv("put app/empty/");
    desk.kv("sync -once -host=h app out");
    desk.write("out/sub/mine", "mine");
    let good = visible(&desk.path("out"));
    for (name, reason) in [
        ("../escaped", "is not the name of a file"),
        ("..data", "belong to kv sync"),
        ("sub/a/b", "its directory is the key"),
        ("mine", "was not written by kv sync"),
        ("sub/mine", "was not written by kv sync"),
    ] {
        let bad = Files::from([(name.into(), "x".into())]);
        push(&desk, &Files::new(), &bad);
        has(&desk.exits(1, "sync -once -host=h app out"), reason);
        has(&desk.exits(2, "status app"), reason);
        assert_eq!(visible(&desk.path("out")), good);
        push(&desk, &bad, &Files::new());
    }
    has(&desk.exits(1, "sync -once other out"), "has the files of \"app/\"");
    desk.kv("put app/taken 1");
    desk.kv("sync -once app out");
    desk.kv("delete app/taken");
    fs::remove_file(desk.path("out/taken")).unwrap();
    desk.write("out/taken", "mine");
    desk.kv("sync -once app out");
    assert_eq!(desk.read("out/taken").unwrap(), "mine");
    fs::remove_file(desk.path("out/taken")).unwrap();
    desk.kv("delete -recurse app/");
    has(&desk.exits(1, "sync -once app out"), "the folder is empty");
    assert_eq!(visible(&desk.path("out")), good);
    desk.kv("sync -once -allow-empty app out");
    assert_eq!(Vec::from_iter(visible(&desk.path("out")).into_keys()), ["mine", "sub/mine"]);
}

#[test]
fn the_command_runs_until_it_has_succeeded_once_for_these_files() {
    let desk = Desk::new();
    let sync = "sync -once app out echo_run_>>runs;_cat_out/a;_test_-e_ready";
    desk.kv("put app/a quoted");
    has(&desk.exits(1, sync), "the command exited with 1: quoted");
    desk.write("ready", "");
    desk.kv(sync);
    desk.kv(sync);
    assert_eq!(desk.read("runs").unwrap(), "run\nrun\n");
    desk.write("out/a", "edited");
    desk.kv(sync);
    assert_eq!(desk.read("out/a").unwrap(), "quoted");
    assert!(Command::new("sed").args(["-i", "s/quoted/edited/"]).arg(desk.path("out/a")).status().unwrap().success());
    desk.kv(sync);
    assert_eq!(desk.read("out/a").unwrap(), "quoted");
    assert_eq!(desk.read("runs").unwrap(), "run\n".repeat(4));
    has(&desk.exits(1, "sync -once -command-timeout=10ms app out sleep 600"), "was killed after 10ms");

    desk.kv("rule set -secret app/");
    fs::remove_file(desk.path("ready")).unwrap();
    desk.exits(1, sync);
    assert_eq!(fs::metadata(desk.path("out/a")).unwrap().mode() & 0o077, 0);
    fs::set_permissions(desk.path("out/a"), fs::Permissions::from_mode(0o644)).unwrap();
    desk.exits(1, sync);
    assert_eq!(fs::metadata(desk.path("out/a")).unwrap().mode() & 0o077, 0);
    let status = desk.exits(2, "status app");
    assert!(!status.contains("quoted"), "{status}");
}

#[test]
fn the_last_files_stay_without_a_cluster_and_with_an_empty_one() {
    let mut desk = Desk::new();
    let logged = |desk: &Desk, text: &str| wait_until(text, || desk.read("log").unwrap().contains(text));
    // The new cluster has a lower revision.
    for value in 0..30 {
        desk.agent.put("/v1/kv/app/a", value.to_string());
    }
    let mut running = desk.spawn("sync -host=h app out");
    desk.kv("status -wait app");
    has(&desk.exits(1, "sync -once app out"), "another kv sync");
    desk.kv("put app/b 2");
    desk.kv("status -wait app");
    let good = Files::from([("a".into(), "29".into()), ("b".into(), "2".into())]);
    assert_eq!(visible(&desk.path("out")), good);

    desk.agent.kill();
    logged(&desk, "the files stay");
    drop(running);
    has(&desk.exits(2, "sync -once app out"), "the files of revision");
    desk.exits(1, "sync -once app fresh");
    running = desk.spawn("sync -host=h app out");
    logged(&desk, "the files stay");

    desk.agent.restart();
    logged(&desk, "the folder is empty");
    assert_eq!(visible(&desk.path("out")), good);
    desk.kv("put app/c 3");
    wait_until("the new folder", || desk.read("out/c").is_some());
    desk.kv("status -wait app");
    assert_eq!(visible(&desk.path("out")), Files::from([("c".into(), "3".into())]));

    running.signal("TERM");
    assert_eq!(running.wait(), Some(0));
    has(&desk.kv("status app"), "No host reports");
}

#[test]
fn a_wait_fails_if_its_change_is_undone_and_not_for_another_one() {
    let desk = Desk::new();
    let report = |revision| {
        let report = json!({"Host": "h", "Revision": revision}).to_string();
        assert_eq!(desk.agent.put("/v1/folder/report/app/", report).status, 200);
    };
    desk.kv("put app/a old");
    let backup = desk.agent.get("/v1/snapshot").body;
    let changes: [(&dyn Fn(), i32); 3] = [
        (&|| drop(desk.kv("put app/other 1")), 0),
        (&|| drop(desk.kv("put app/a old")), 1),
        (&|| assert_eq!(desk.agent.put("/v1/snapshot", backup.clone()).status, 200), 1),
    ];
    for (round, (change, code)) in changes.into_iter().enumerate() {
        desk.write("in/a", &round.to_string());
        let mut push = desk.spawn("push -wait in app");
        wait_until("the push", || desk.read("log").unwrap().contains("Waiting"));
        change();
        report(desk.revision());
        assert_eq!(push.wait(), Some(code), "{:?}", desk.read("log"));
        assert_eq!(desk.read("log").unwrap().contains("\"app/a\" differs"), code == 1);
    }
    let future = json!({"Host": "h", "Revision": desk.revision() + 1_000}).to_string();
    has(&desk.agent.put("/v1/folder/report/app/", future).text(), "there is no revision");
}

#[test]
fn the_wait_of_a_repeated_push_fails_if_the_files_are_replaced() {
    let desk = Desk::new();
    desk.write("in/a", "1");
    desk.kv("push in app");
    let mut push = desk.spawn("push -wait in app");
    wait_until("the push", || desk.read("log").unwrap().contains("Waiting"));
    desk.kv("put app/a 2");
    desk.agent.put("/v1/folder/report/app/", json!({"Host": "h", "Revision": desk.revision()}).to_string());
    assert_eq!(push.wait(), Some(1), "{:?}", desk.read("log"));
}

#[test]
fn a_wait_names_a_canary_that_has_failed() {
    let desk = Desk::new();
    desk.write("in/a", "1");
    desk.kv("push -draft=d -canary=Host_==_canary in app");
    desk.kv("put app/b 1");
    desk.exits(1, "sync -once -host=canary app canary false");
    desk.kv("sync -once -host=other app other");
    has(&desk.kv("status -wait app"), "Warning: the canary canary has failed with the draft \"d\"");
}

#[test]
fn a_sync_takes_a_new_token_from_its_file() {
    let acl = r#"-hcl=acl { enabled = true, default_policy = "deny", tokens { initial_management = "root" } }"#;
    let desk = Desk { agent: Agent::start(&["-dev", acl]), dir: tempfile::tempdir().unwrap() };
    desk.kv("put -token=root app/a 1");
    desk.write("token", "expired");
    let _running = desk.spawn("sync -token-file=token -partial app out");
    wait_until("the refusal", || desk.read("log").unwrap().contains("403"));

    let rules = r#"key_prefix "app/" { policy = "read" } key "app/a" { policy = "deny" }"#;
    desk.agent.put("/v1/acl/policy?token=root", json!({"Name": "host", "Rules": rules}).to_string());
    let token = desk.agent.put("/v1/acl/token?token=root", json!({"Policies": [{"Name": "host"}]}).to_string()).json();
    desk.kv("put -token=root app/b 1");
    desk.write("token", token["SecretID"].as_str().unwrap());
    wait_until("the file", || desk.read("out/b").is_some());
    assert_eq!(desk.read("out/a"), None);

    desk.write("token", "root");
    let path = format!("/v1/acl/token/{}?token=root", token["AccessorID"].as_str().unwrap());
    assert_eq!(desk.agent.request("DELETE", &path, b"").status, 200);
    desk.kv("put -token=root app/b 2");
    wait_until("the file that only the new token may read", || desk.read("out/a").is_some());
}

#[test]
fn a_host_that_began_as_a_canary_keeps_the_published_files() {
    let desk = Desk::new();
    let backup = desk.agent.get("/v1/snapshot").body;
    desk.kv("put app/b published");
    desk.write("in/a", "1");
    desk.kv("push -draft=d -canary=Host_==_canary in app");
    let _running = desk.spawn("sync -host=canary app out");
    wait_until("the draft", || desk.read("out/a").is_some());
    assert_eq!(desk.agent.put("/v1/snapshot", backup).status, 200);
    wait_until("the refusal", || desk.read("log").unwrap().contains("the folder is empty"));
    assert_eq!(desk.read("out/b").unwrap(), "published");
}

#[test]
fn the_canary_of_a_first_draft_returns_to_an_empty_folder() {
    let desk = Desk::new();
    desk.agent.put("/v1/kv/app/", "");
    desk.write("in/a", "1");
    let _running = desk.spawn("sync -host=canary app out");
    desk.kv("push -draft=d -canary=Host_==_canary -wait in app");
    assert_eq!(desk.read("out/a").unwrap(), "1");
    desk.kv("draft discard app d");
    wait_until("the file to go", || desk.read("out/a").is_none());

    desk.kv("put app/a published");
    desk.kv("status -wait app");
    let backup = Desk::new().agent.get("/v1/snapshot").body;
    desk.kv("push -draft=d -canary=Host_==_canary -wait in app");
    assert_eq!(desk.agent.put("/v1/snapshot?overwrite", backup).status, 200);
    wait_until("the refusal", || desk.read("log").unwrap().contains("the folder is empty"));
    assert_eq!(desk.read("out/a").unwrap(), "1");
}

#[test]
fn the_keys_of_locks_are_no_files() {
    let desk = Desk::new();
    let (sync, lock) = ("sync -once app out echo_run_>>runs", format!("put -flags={LOCK_FLAGS} app/a/.lock"));
    desk.kv("put app/a 1");
    desk.kv(sync);
    desk.kv(&lock);
    desk.kv(sync);
    assert_eq!(desk.read("runs").unwrap(), "run\n");
    desk.kv("delete app/a");
    has(&desk.exits(1, sync), "the folder is empty");
}

#[test]
fn foreign_directories_keep_their_modes_and_a_new_secret_is_private_in_both_generations() {
    let desk = Desk::new();
    let mode = |path: &Path| fs::metadata(path).unwrap().mode() & 0o777;
    desk.kv("put app/conf/a 0");
    desk.kv("sync -once app out");
    desk.write("out/conf/private/key", "mine");
    fs::set_permissions(desk.path("out/conf/private"), fs::Permissions::from_mode(0o700)).unwrap();
    fs::create_dir(desk.path("out/conf/empty")).unwrap();
    for value in 1..4 {
        desk.kv(&format!("put app/conf/a {value}"));
        desk.kv("sync -once app out");
    }
    assert_eq!(
        (mode(&desk.path("out/conf/private")), desk.read("out/conf/private/key").unwrap()),
        (0o700, "mine".into())
    );
    assert!(desk.path("out/conf/empty").is_dir());

    let previous = fs::canonicalize(desk.path("out/conf/a")).unwrap();
    desk.kv("rule set -secret app/");
    desk.kv("sync -once app out");
    assert_eq!([mode(&previous), mode(&desk.path("out/conf/a"))], [0o600; 2]);
}

#[test]
fn a_new_secret_hides_the_old_name_of_its_value_and_no_file_behind_a_link() {
    let desk = Desk::new();
    let mode = |path: &Path| fs::metadata(path).unwrap().mode() & 0o777;
    desk.kv("put app/conf/password x");
    desk.kv("put app/conf/linked x");
    desk.kv("sync -once app out");
    let previous = fs::canonicalize(desk.path("out/conf/password")).unwrap();
    desk.write("outside", "x");
    let before = mode(&desk.path("outside"));
    fs::remove_file(desk.path("out/conf/linked")).unwrap();
    std::os::unix::fs::symlink(desk.path("outside"), desk.path("out/conf/linked")).unwrap();

    desk.kv("delete app/conf/password");
    desk.kv("rule set -secret app/");
    desk.kv("put app/secret/password x");
    desk.kv("sync -once app out");
    assert_eq!([mode(&previous), mode(&desk.path("outside"))], [0o600, before]);
}

#[test]
fn a_wait_for_a_draft_counts_a_canary_that_still_has_an_older_one() {
    let desk = Desk::new();
    desk.write("in/a", "1");
    desk.kv("push -draft=old -canary=Host_==_slow in app");
    desk.kv("sync -once -host=slow app slow");
    desk.kv("sync -once -allow-empty -host=fast app fast");
    let _running = desk.spawn("sync -host=fast app fast");
    has(&desk.exits(1, "push -draft=new -canary=Host_!=_none -wait -timeout=3s in app"), "of 2 canaries");
}
