//! Starting on a data directory of Consul. `tests/system/programs/migrate.py` has a real Consul.

use std::fs;
use std::path::Path;

use serde_json::json;

use crate::support::{Agent, free_port, quorate, stderr, wait_until};

const NODE: &str = "20000000-0000-4000-8000-000000000001";

fn write(dir: &Path, files: &[(&str, String)]) {
    for (name, text) in files {
        fs::create_dir_all(dir.join(name).parent().unwrap()).unwrap();
        fs::write(dir.join(name), text).unwrap();
    }
}

#[test]
fn a_server_names_the_way_and_keeps_its_node_id() {
    let dir = tempfile::tempdir().unwrap();
    write(
        dir.path(),
        &[("raft/raft.db", "log".into()), ("node-id", NODE.into()), ("serf/local.snapshot", String::new())],
    );
    let args = ["-server", "-bootstrap", "-bind=127.0.0.1", &format!("-data-dir={}", dir.path().display())];
    let said = stderr(&quorate(&[&["agent"], &args[..]].concat()));
    assert!(said.contains("the data of a Consul server") && said.contains("raft.consul"), "{said}");
    fs::rename(dir.path().join("raft"), dir.path().join("raft.consul")).unwrap();
    assert_eq!(Agent::start(&args).get("/v1/agent/self").json()["Config"]["NodeID"], NODE);
    assert_eq!(fs::read(dir.path().join("raft.consul/raft.db")).unwrap(), b"log");
}

#[test]
fn an_agent_takes_over_services_and_checks_once_and_leaves_the_files() {
    let dir = tempfile::tempdir().unwrap();
    let check = json!({"Check": {"CheckID": "alive", "Name": "alive", "ServiceID": "web-1"}, "ChkType": {"TTL": 3_600_000_000_000_u64}});
    let files = [
        ("node-id", NODE.into()),
        ("serf/local.snapshot", "clock: 3\n".into()),
        ("services/0a", json!({"Service": {"ID": "web-1", "Service": "web", "Port": 80, "Later": 1}}).to_string()),
        ("checks/0b", check.to_string()),
        (
            "checks/state/0b",
            json!({"CheckID": "alive", "Status": "passing", "Output": "ok", "Expires": u32::MAX}).to_string(),
        ),
    ];
    write(dir.path(), &files);
    let start = || {
        let agent = Agent::spawn(&["-bind=127.0.0.1", &format!("-data-dir={}", dir.path().display())]);
        wait_until("the agent", || agent.run(&["members"]).status.success());
        agent
    };
    let agent = start();
    assert_eq!(agent.get("/v1/agent/service/web-1").json()["Port"], 80);
    let check = &agent.get("/v1/agent/checks").json()["alive"];
    assert_eq!((&check["Status"], &check["Output"]), (&json!("passing"), &json!("ok")));
    assert_eq!(agent.put("/v1/agent/service/deregister/web-1", "").status, 200);
    drop(agent);
    assert_eq!(start().get("/v1/agent/services").json(), json!({}));
    for (name, text) in files {
        assert_eq!(fs::read_to_string(dir.path().join(name)).unwrap(), text);
    }
    // Consul has run again.
    write(dir.path(), &[("serf/local.snapshot", "clock: 9\n".into())]);
    assert_eq!(start().get("/v1/agent/service/web-1").json()["Port"], 80);
}

#[test]
fn a_server_takes_over_the_servers_of_other_datacenters() {
    let imported = |remote: &str| {
        let dir = tempfile::tempdir().unwrap();
        let remote = format!("alive: s.1.dc1 127.0.0.1:1\nalive: s2.dc1 127.0.0.1:2\n{remote}clock: 1\n");
        write(dir.path(), &[("serf/local.snapshot", String::new()), ("serf/remote.snapshot", remote)]);
        let data = format!("-data-dir={}", dir.path().display());
        let _server = Agent::start(&["-server", "-bootstrap", "-bind=127.0.0.1", "-serf-wan-port=-1", &data]);
        fs::read_to_string(dir.path().join("gossip-wan")).ok()
    };
    let remote = "alive: a.dc2 127.0.0.1:3\nalive: b.dc2 127.0.0.1:4\nnot-alive: b.dc2\n";
    assert_eq!(imported(remote).as_deref(), Some("127.0.0.1:3\n"));
    assert_eq!(imported(""), None, "without another datacenter the port stays closed");
}

#[test]
fn the_first_sync_after_a_move_makes_no_healthy_check_critical() {
    let gossip = free_port();
    let server = Agent::start(&["-dev", &format!("-serf-lan-port={gossip}")]);
    let dir = tempfile::tempdir().unwrap();
    let report = json!({"CheckID": "ttl", "Status": "passing", "Expires": u32::MAX});
    let checks = json!([{"id": "ttl", "ttl": "1h"}, {"id": "tcp", "tcp": server.http, "interval": "1h"}]);
    let config = json!({
        "node_name": "moved", "bind_addr": "127.0.0.1", "data_dir": dir.path(), "retry_join": [format!("127.0.0.1:{gossip}")],
        "service": {"name": "web", "checks": checks},
    });
    write(
        dir.path(),
        &[
            ("serf/local.snapshot", String::new()),
            ("checks/state/0", report.to_string()),
            ("a.json", config.to_string()),
        ],
    );
    let _agent = Agent::spawn(&[&format!("-config-file={}/a.json", dir.path().display())]);
    let checks = || server.get("/v1/health/checks/web").json().as_array().unwrap().clone();
    wait_until("the sync", || checks().len() == 2);
    for check in checks() {
        assert!(check["Status"] == "passing" && check["CreateIndex"] == check["ModifyIndex"], "{check}");
    }
}
