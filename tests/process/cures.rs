//! An operator who does what `doctor` and `status` say ends the problem, with join tokens and without.
//! `suggestions.rs` runs the commands of all other cures.

use std::fs;

use serde_json::{Value, json};

use super::encrypted_backups::RECIPIENTS;
use crate::support::cluster::root_as;
use crate::support::{Agent, Client, Cluster, retry, stderr, stdout, wait_for, wait_until};

const QUICK_FAILURES: &str = r#"-hcl=gossip_lan { probe_interval = "300ms", probe_timeout = "200ms" }"#;

/// What `status` says about backups.
fn backup(cluster: &Cluster) -> Value {
    let output = cluster[0].run(&["status", "-format=json", "-token", &cluster.token]);
    serde_json::from_slice::<Value>(&output.stdout).unwrap_or_default()["Backup"].clone()
}

fn wait_for_voters(client: &Client, count: usize) {
    wait_for("the voters", count, || client.get("/v1/status/peers").as_array().unwrap().len());
}

/// Runs the commands of the cure for the dead server `s2`, the last one first, and waits until nothing is left of it.
fn cure_dead_server(client: &Client) {
    let failure = || {
        let problems = client.get("/v1/operator/problems")["Problems"].clone();
        problems.as_array()?.iter().find(|problem| problem["Kind"] == "member_failed").cloned()
    };
    let cure = retry("the failure", || failure().ok_or("none".into()))["Cure"].as_str().unwrap().to_owned();
    let address = retry("its address", || {
        let servers = client.get("/v1/operator/raft/configuration")["Servers"].as_array().cloned().unwrap_or_default();
        let server = servers.into_iter().find(|server| server["Node"] == "s2").ok_or("none")?;
        Ok(server["Address"].as_str().unwrap().to_owned())
    });
    for command in Vec::from_iter(cure.split("run quorate ").skip(1)).into_iter().rev() {
        let command = command.split(". ").next().unwrap().replace("NODE", "s2").replace("HOST:8300", &address);
        client.must_run(&command);
    }
    wait_for_voters(client, 2);
    wait_for("the end of the problem", None::<Value>, failure);
}

#[test]
fn the_cure_removes_a_dead_server() {
    let mut dc = Cluster::primary(3, &[QUICK_FAILURES]);
    dc.stop(2);
    cure_dead_server(&dc.client());
}

#[test]
fn the_cure_removes_a_dead_server_with_a_join_token() {
    let cluster = Cluster::init(&[QUICK_FAILURES]);
    let (_second, mut third) = (cluster.enroll("s1", "-server"), cluster.enroll("s2", "-server"));
    wait_for_voters(&cluster.client(), 3);
    third.kill();
    cure_dead_server(&cluster.client());
    assert!(!cluster.client().run("join-token hosts").unwrap().contains("s2"));
}

#[test]
fn status_follows_the_backup_files_through_a_rotation() {
    let cluster = Cluster::init(&[]);
    let current =
        || Some(backup(&cluster)).filter(|it| it["Level"] == "ok").ok_or_else(|| backup(&cluster).to_string());
    let before = retry("the first backup", current);
    cluster.client().run("rotate ca").unwrap();
    // From here on, the first backup is never called well.
    let after = retry("a backup with the new CA", current);
    assert_ne!(after["Name"], before["Name"]);

    let file = |backup: &Value| cluster.data(0).join("backups").join(backup["Name"].as_str().unwrap());
    fs::remove_file(file(&after)).unwrap();
    wait_for("the older file", json!(true), || backup(&cluster)["Outdated"].clone());
    for entry in fs::read_dir(cluster.data(0).join("backups")).unwrap() {
        fs::remove_file(entry.unwrap().path()).unwrap();
    }
    wait_until("no file", || backup(&cluster)["Summary"].to_string().contains("no server has a file"));
}

#[test]
fn a_server_that_does_not_encrypt_its_backups_is_named() {
    let mut cluster = Cluster::init(&[&format!("-hcl=backup {{ recipients = [{:?}] }}", RECIPIENTS[0])]);
    cluster.flags.clear();
    let _second = cluster.enroll("s1", "-server");
    wait_until("the problem", || cluster.client().run("doctor").is_err_and(|text| text.contains("backup.recipients")));
    wait_for("the server", json!(["s1"]), || backup(&cluster)["UnencryptedServers"].clone());
    assert_eq!(backup(&cluster)["Level"], "warning");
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
fn a_reload_names_the_settings_that_need_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let agent = Agent::start(&["-dev", &format!("-config-dir={}", dir.path().display())]);
    fs::write(dir.path().join("a.hcl"), "session_ttl_min = \"7s\"\ndomain = \"example\"").unwrap();
    let said = stderr(&agent.run(&["reload"]));
    assert!(said.ends_with("only after a restart of the agent: session_ttl_min\n"), "{said}");
    assert!(stdout(&agent.run(&["status"])).contains("a changed setting needs a restart"));
    fs::write(dir.path().join("a.hcl"), "").unwrap();
    assert_eq!(stderr(&agent.run(&["reload"])), "");
}

#[test]
fn a_move_to_join_tokens_can_be_given_up_until_a_host_has_moved() {
    let key = format!("-encrypt={}=", "A".repeat(43));
    let mut cluster =
        Cluster::new(1, &["-hcl=acl { enabled = true }", &root_as("initial_management"), &root_as("agent"), &key]);
    cluster.start(0);
    let client = cluster.client();
    let advice = client.must_run("join-token enable");
    assert!(advice.contains("For servers: quorate join-token create -server\n"), "{advice}");
    client.run("join-token create -server").unwrap();
    assert!(client.run("rotate gossip").unwrap_err().contains("join-token disable"));

    client.run("join-token disable").unwrap();
    assert_eq!(client.get("/v1/operator/enrollment")["Enabled"], false);
    client.run("rotate gossip").unwrap();

    client.run("join-token enable").unwrap();
    assert_eq!(client.get("/v1/operator/join-tokens"), json!([]));
    let token = client.run("join-token create -server").unwrap();
    cluster.kill(0);
    cluster.start_with(0, &["-bootstrap-expect=1", "-join-token", token.trim()]);
    retry("the host", || client.run("join-token hosts").and_then(|text| text.find("All hosts").ok_or(text)));
    assert!(client.run("join-token disable").unwrap_err().contains("s0 has already joined"));
    client.run("join-token enforce").unwrap();
    assert!(client.run("join-token disable").unwrap_err().contains("cannot go back"));
}
