//! An operator who does what `doctor` and `status` say ends the problem, with join tokens and without.
//! `suggestions.rs` runs the commands of all other cures.

use std::fs;
use std::path::Path;

use regex::Regex;
use serde_json::{Value, json};

use super::encrypted_backups::RECIPIENTS;
use crate::support::datacenter::{Datacenter, retry, wait_for};
use crate::support::{Agent, free_port, stderr, stdout, wait_until};

const QUICK_FAILURES: &str = r#"gossip_lan { probe_interval = "300ms", probe_timeout = "200ms" }"#;

/// A cluster with join tokens, whose first server is `s1`.
struct Managed {
    first: Agent,
    token: String,
    dir: tempfile::TempDir,
}

impl Managed {
    fn start(flags: &[&str]) -> Managed {
        let dir = tempfile::tempdir().unwrap();
        let first = spawn(dir.path(), "s1", &[&["-init"], flags].concat());
        let pattern = Regex::new("TOKEN='(.+)'").unwrap();
        let token = retry("admin.env", || {
            let text = fs::read_to_string(dir.path().join("s1/admin.env")).map_err(|error| error.to_string())?;
            Ok(pattern.captures(&text).ok_or("no token")?[1].to_owned())
        });
        Managed { first, token, dir }
    }

    fn add_server(&self, name: &str) -> Agent {
        let token = retry("a join token", || self.run("join-token create -server"));
        spawn(self.dir.path(), name, &["-join-token", token.trim()])
    }

    fn run(&self, line: &str) -> Result<String, String> {
        let mut words = Vec::from_iter(line.split(' '));
        let token = format!("-token={}", self.token);
        words.insert(words.iter().position(|word| word.starts_with('-')).unwrap_or(words.len()), &token);
        let output = self.first.run(&words);
        if output.status.success() { Ok(stdout(&output)) } else { Err(stdout(&output) + &stderr(&output)) }
    }

    fn get(&self, path: &str) -> Value {
        let response = self.first.get(&format!("{path}?token={}", self.token));
        serde_json::from_slice(&response.body).unwrap_or_default()
    }

    /// What `status` says about backups.
    fn backup(&self) -> Value {
        let output = self.first.run(&["status", "-format=json", "-token", &self.token]);
        serde_json::from_slice::<Value>(&output.stdout).unwrap_or_default()["Backup"].clone()
    }
}

fn spawn(dir: &Path, name: &str, flags: &[&str]) -> Agent {
    let own = [
        format!("-node={name}"),
        format!("-data-dir={}", dir.join(name).display()),
        format!("-hcl={QUICK_FAILURES}"),
        "-hcl=ports { https = -1, etcd = -1, zookeeper = -1, serf_wan = -1 }".into(),
        "-bind=127.0.0.1".into(),
    ];
    let port = format!("-server-port={}", free_port());
    let mut all = [&own.each_ref().map(String::as_str)[..], flags].concat();
    if !flags.iter().any(|flag| flag.starts_with("-server-port=")) {
        all.push(&port);
    }
    Agent::spawn(&all)
}

/// Runs the commands of the cure for the dead server `s3`, the last one first, and waits until nothing is left of it.
fn cure_dead_server(get: impl Fn(&str) -> Value, run: impl Fn(&str) -> Result<String, String>) {
    let failure = || {
        let problems = get("/v1/operator/problems")["Problems"].clone();
        problems.as_array()?.iter().find(|problem| problem["Kind"] == "member_failed").cloned()
    };
    let cure = retry("the failure", || failure().ok_or("none".into()))["Cure"].as_str().unwrap().to_owned();
    let address = retry("its address", || {
        let servers = get("/v1/operator/raft/configuration")["Servers"].as_array().cloned().unwrap_or_default();
        let server = servers.into_iter().find(|server| server["Node"] == "s3").ok_or("none")?;
        Ok(server["Address"].as_str().unwrap().to_owned())
    });
    for command in Vec::from_iter(cure.split("run quorate ").skip(1)).into_iter().rev() {
        let command = command.split(". ").next().unwrap().replace("NODE", "s3").replace("HOST:8300", &address);
        retry(&command, || run(&command));
    }
    wait_for("the voters", Some(2), || get("/v1/status/peers").as_array().map(Vec::len));
    wait_for("the end of the problem", None::<Value>, failure);
}

#[test]
fn the_cure_removes_a_dead_server() {
    let mut dc = Datacenter::primary(3, &[QUICK_FAILURES]);
    let client = dc.at("s1");
    wait_for("the voters", Some(3), || client.get("/v1/status/peers").as_array().map(Vec::len));
    dc.stop("s3");
    let get = |path: &str| serde_json::from_slice(&client.send("GET", path, "").body).unwrap_or_default();
    cure_dead_server(get, |command| client.run(command));
}

#[test]
fn the_cure_removes_a_dead_server_with_a_join_token() {
    let cluster = Managed::start(&[]);
    let (_second, mut third) = (cluster.add_server("s2"), cluster.add_server("s3"));
    wait_for("the voters", Some(3), || cluster.get("/v1/status/peers").as_array().map(Vec::len));
    third.kill();
    cure_dead_server(|path| cluster.get(path), |command| cluster.run(command));
    assert!(!cluster.run("join-token hosts").unwrap().contains("s3"));
}

#[test]
fn status_follows_the_backup_files_through_a_rotation() {
    let cluster = Managed::start(&[]);
    let current =
        || Some(cluster.backup()).filter(|it| it["Level"] == "ok").ok_or_else(|| cluster.backup().to_string());
    let before = retry("the first backup", current);
    cluster.run("rotate ca").unwrap();
    // From here on, the first backup is never called well.
    let after = retry("a backup with the new CA", current);
    assert_ne!(after["Name"], before["Name"]);

    let file = |backup: &Value| cluster.dir.path().join("s1/backups").join(backup["Name"].as_str().unwrap());
    fs::remove_file(file(&after)).unwrap();
    wait_for("the older file", json!(true), || cluster.backup()["Outdated"].clone());
    for entry in fs::read_dir(cluster.dir.path().join("s1/backups")).unwrap() {
        fs::remove_file(entry.unwrap().path()).unwrap();
    }
    wait_until("no file", || cluster.backup()["Summary"].to_string().contains("no server has a file"));
}

#[test]
fn a_server_that_does_not_encrypt_its_backups_is_named() {
    let cluster = Managed::start(&[&format!("-hcl=backup {{ recipients = [{:?}] }}", RECIPIENTS[0])]);
    let _second = cluster.add_server("s2");
    wait_until("the problem", || cluster.run("doctor").is_err_and(|text| text.contains("backup.recipients")));
    wait_for("the server", json!(["s2"]), || cluster.backup()["UnencryptedServers"].clone());
    assert_eq!(cluster.backup()["Level"], "warning");
}

#[test]
fn a_refused_reload_is_a_problem_until_one_succeeds() {
    let dir = tempfile::tempdir().unwrap();
    let agent = Agent::start(&["-dev", &format!("-config-dir={}", dir.path().display())]);
    fs::write(dir.path().join("web.json"), r#"{"service": {"name": "web","#).unwrap();
    agent.signal("HUP");
    wait_until("the problem", || stdout(&agent.run(&["doctor"])).contains("web.json"));
    assert!(stdout(&agent.run(&["status"])).contains("the last reload of the configuration has failed"));
    fs::write(dir.path().join("web.json"), "{}").unwrap();
    assert!(agent.run(&["reload"]).status.success());
    assert!(!stdout(&agent.run(&["doctor"])).contains("reload_failed"));
}

#[test]
fn a_move_to_join_tokens_can_be_given_up_until_a_host_has_moved() {
    let dir = tempfile::tempdir().unwrap();
    let acl = r#"-hcl=acl { enabled = true, tokens { initial_management = "root", agent = "root" } }"#;
    let key = format!("-encrypt={}=", "A".repeat(43));
    let port = format!("-server-port={}", free_port());
    let flags = ["-server", "-bootstrap-expect=1", acl, &key, &port];
    let mut cluster = Managed { first: spawn(dir.path(), "s1", &flags), token: "root".into(), dir };
    let advice = retry("the move", || cluster.run("join-token enable"));
    assert!(advice.contains("For servers: quorate join-token create -server\n"), "{advice}");
    cluster.run("join-token create -server").unwrap();
    assert!(cluster.run("rotate gossip").unwrap_err().contains("join-token disable"));

    cluster.run("join-token disable").unwrap();
    assert_eq!(cluster.get("/v1/operator/enrollment")["Enabled"], false);
    cluster.run("rotate gossip").unwrap();

    cluster.run("join-token enable").unwrap();
    assert_eq!(cluster.get("/v1/operator/join-tokens"), json!([]));
    let token = cluster.run("join-token create -server").unwrap();
    cluster.first.kill();
    cluster.first = spawn(cluster.dir.path(), "s1", &[&flags[..], &["-join-token", token.trim()]].concat());
    retry("the host", || cluster.run("join-token hosts").and_then(|text| text.find("All hosts").ok_or(text)));
    assert!(cluster.run("join-token disable").unwrap_err().contains("s1 has already joined"));
    cluster.run("join-token enforce").unwrap();
    assert!(cluster.run("join-token disable").unwrap_err().contains("cannot go back"));
}
