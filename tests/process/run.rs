//! Walkthrough A: starting an agent.

use std::process::Command;

use crate::support::{Agent, free_port, program, program_after, quorate, stdout, wait_until};

#[test]
fn a1_dev_is_one_node_in_memory_with_a_banner() {
    let agent = Agent::start(&["-dev"]);
    assert_eq!(agent.put("/v1/kv/web/key1", "test").text(), "true");
    let banner = agent.log();
    for part in ["Version", "Node name", "Datacenter", "dc1", &agent.http.port().to_string()] {
        assert!(banner.contains(part), "no {part:?} in\n{banner}");
    }
}

#[test]
fn a3_one_durable_server_keeps_its_keys_over_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let args = ["-server", "-bootstrap", "-data-dir", dir.path().to_str().unwrap(), "-client", "0.0.0.0", "-ui"];
    let mut agent = Agent::start(&args);
    assert_eq!(agent.put("/v1/kv/web/key1", "test").text(), "true");
    let before = agent.get("/v1/kv/web/key1");
    agent.signal("INT");
    agent.wait();
    let agent = Agent::start(&args);
    let after = agent.get("/v1/kv/web/key1");
    assert_eq!((after.text(), after.index()), (before.text(), before.index()));
    assert!(agent.put("/v1/kv/web/key2", "x").text() == "true");
    assert!(agent.get("/v1/kv/web/key2").index() > before.index(), "the index goes on where it was");
}

#[test]
fn a4_bootstrap_expect_one_is_the_same() {
    let dir = tempfile::tempdir().unwrap();
    let data = format!("-data-dir={}", dir.path().display());
    let agent = Agent::start(&[&data, "-client=127.0.0.1", "-bootstrap-expect", "1", "-server", "-ui"]);
    assert_eq!(agent.put("/v1/kv/a", "1").text(), "true");
    assert!(dir.path().join("node-id").exists());
}

#[test]
fn a5_consuls_configuration_file_starts_it_and_old_keys_are_warned_about() {
    let dir = tempfile::tempdir().unwrap();
    let port = free_port();
    let config = format!(
        r#"{{"datacenter": "east", "data_dir": "{0}/data", "ui_dir": "{0}", "log_level": "INFO", "node_name": "one",
            "server": true, "bootstrap": true, "raft_protocol": 3, "enable_syslog": true,
            "addresses": {{"https": "127.0.0.1"}},
            "ports": {{"dns": -1, "https": -1, "http": {port}, "rpc": 8400, "serf_lan": 8301, "serf_wan": 8302, "server": {1}}}}}"#,
        dir.path().display(),
        free_port(),
    );
    let file = dir.path().join("base.json");
    std::fs::write(&file, config).unwrap();
    let agent = Agent::spawn_on(Command::new(program()), &["-config-file", file.to_str().unwrap()], port);
    agent.wait_for_leader();
    let agent_self = agent.get("/v1/agent/self").json();
    assert_eq!(agent_self["Config"]["Datacenter"], "east");
    assert_eq!(agent_self["Config"]["NodeName"], "one");
    let log = agent.log();
    for key in ["ui_dir", "ports.rpc"] {
        assert_eq!(log.matches(key).count(), 1, "one warning about {key} in\n{log}");
    }
}

#[test]
fn version_is_what_test_harnesses_parse() {
    let output = quorate(&["version", "-format=json"]);
    let version: serde_json::Value = serde_json::from_str(&stdout(&output)).unwrap();
    assert_eq!(version["Version"], env!("CARGO_PKG_VERSION"));
    assert!(stdout(&quorate(&["--version"])).contains(env!("CARGO_PKG_VERSION")));
}

#[test]
fn two_dashes_and_a_link_named_consul_work_too() {
    let dir = tempfile::tempdir().unwrap();
    let link = dir.path().join("consul");
    std::os::unix::fs::symlink(crate::support::program(), &link).unwrap();
    let output = std::process::Command::new(link).args(["version", "--format", "json"]).output().unwrap();
    assert!(output.status.success());
    let agent = Agent::start(&["--dev"]);
    let address = format!("--http-addr={}", agent.http);
    assert!(agent.run(&["kv", "put", &address, "a", "1"]).status.success());
}

#[test]
fn an_interrupt_ends_it_in_order() {
    let mut agent = Agent::start(&["-dev"]);
    agent.signal("INT");
    let code = agent.wait();
    assert!(matches!(code, Some(0 | 1)), "{code:?}");
    assert!(agent.log().to_lowercase().contains("stopped"), "{}", agent.log());
}

/// The usual limit of open files is lower than the number of connections that a server needs.
#[test]
fn it_opens_as_many_files_as_the_system_allows() {
    let agent = Agent::spawn_by(program_after("ulimit -Sn 256; ulimit -Hn 1000"), &["-dev"]);
    let limits = format!("/proc/{}/limits", agent.pid());
    wait_until("the limit to be raised", || {
        let text = std::fs::read_to_string(&limits).unwrap();
        let line = text.lines().find(|line| line.starts_with("Max open files")).unwrap();
        line.split_whitespace().nth(3) == Some("1000")
    });
}

#[test]
fn a_reload_keeps_connections() {
    let agent = Agent::start(&["-dev"]);
    let mut connection = crate::support::Connection::open(agent.http).unwrap();
    assert_eq!(connection.request("GET", "/v1/status/leader", b"").unwrap().status, 200);
    agent.signal("HUP");
    wait_until("the reload to be logged", || agent.log().to_lowercase().contains("reload"));
    assert_eq!(connection.request("GET", "/v1/status/leader", b"").unwrap().status, 200);
}

#[test]
fn a6_a_server_whom_nobody_to_join_answers_ends_after_retry_max() {
    let dir = tempfile::tempdir().unwrap();
    let data = format!("-data-dir={}", dir.path().display());
    let nobody = format!("-retry-join=127.0.0.1:{}", free_port());
    let mut agent =
        Agent::spawn(&[&data, "-server", "-bind=127.0.0.1", &nobody, "-retry-max=2", "-retry-interval=100ms"]);
    assert_eq!(agent.wait(), Some(1));
    assert!(agent.log().contains("no node to join has answered in 3 rounds (retry_max"), "{}", agent.log());
}

#[test]
fn signals_without_a_meaning_end_its_programs_but_not_the_agent() {
    let agent = Agent::start(&["-dev", "-enable-script-checks"]);
    for signal in ["USR1", "USR2", "ALRM", "VTALRM", "PROF", "IO", "PWR", "XCPU", "XFSZ", "PIPE", "35", "64"] {
        agent.signal(signal);
        assert_eq!(agent.put("/v1/kv/a", signal).text(), "true");
    }
    let check = r#"{"Name": "c", "Interval": "1s", "Args": ["sh", "-c", "echo begun; kill -USR1 $$; echo survived"]}"#;
    assert_eq!(agent.put("/v1/agent/check/register", check).status, 200);
    let output = || agent.get("/v1/agent/checks").json()["c"]["Output"].clone();
    wait_until("the check to run", || output() != "");
    assert_eq!(output(), "begun\n");
}

#[test]
fn it_survives_signals_while_it_reads_its_configuration() {
    // A pipe without a writer holds up the start.
    let dir = tempfile::tempdir().unwrap();
    let pipe = dir.path().join("agent.json");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let mut agent = Agent::spawn(&["-dev", "-config-file", pipe.to_str().unwrap()]);
    wait_until("a handler for USR1", || {
        let status = std::fs::read_to_string(format!("/proc/{}/status", agent.pid())).unwrap();
        let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).unwrap();
        u64::from_str_radix(caught.trim(), 16).unwrap() & (1 << (rustix::process::Signal::USR1.as_raw() - 1)) != 0
    });
    for signal in ["USR1", "HUP", "TERM"] {
        agent.signal(signal);
    }
    assert_eq!(agent.wait(), Some(1), "a process that a signal kills has no exit code");
}
