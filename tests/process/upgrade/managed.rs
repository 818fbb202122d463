//! A cluster that an earlier version has created with `-init` and `-join-token` starts from its directories.
//!
//! The certificates of its hosts expired in April 2025, and the server gets a new port. So on any day and on any machine,
//! the client agent returns like a host that was offline for long.

use std::fs;
use std::path::Path;

use serde_json::Value;

use super::{CHECKPOINT, checkpoints, keep_in_place, unpack, versions_from};
use crate::support::{Agent, admin_token, free_port, stdout, wait_until};

const ARCHIVE: &str = "managed.tar.gz";

pub(super) fn spawn(dir: &Path, flags: &[String]) -> Agent {
    let no_default_ports = "-hcl=ports { https = -1, etcd = -1, zookeeper = -1 }";
    let common = ["-bind=127.0.0.1", no_default_ports, "-data-dir", dir.to_str().unwrap()];
    Agent::spawn(&Vec::from_iter(common.into_iter().chain(flags.iter().map(String::as_str))))
}

fn check_cluster(dir: &Path) {
    let server_dir = dir.join("server");
    keep_in_place(&server_dir);
    let (token, port) = (admin_token(&server_dir), free_port());
    let server = spawn(&server_dir, &[format!("-server-port={port}")]);
    let get = |agent: &Agent, path: &str| agent.client(&token).must("GET", path, "");
    assert_eq!(get(&server, "/v1/catalog/service/web").json()[0]["Node"], "client");

    let client = spawn(&dir.join("client"), &[format!("-retry-join=127.0.0.1:{port}")]);
    for agent in [&server, &client] {
        for path in ["/v1/kv/checkpoint?raw", "/v1/kv/log?raw"] {
            assert_eq!(get(agent, path).text(), "value");
            assert_eq!(agent.get(path).status, 403);
            assert_eq!(agent.put(path.trim_end_matches("?raw"), "other").status, 403);
        }
    }
    wait_until("the client agent to be a member", || {
        let members = get(&server, "/v1/agent/members").json();
        members.as_array().unwrap().iter().any(|member| member["Name"] == "client" && member["Status"] == 1)
    });
    // Data of format 10 has no roll, so the leader begins one.
    wait_until("the client agent to have the roll", || {
        let credentials: Value = serde_json::from_slice(&fs::read(dir.join("client/credentials")).unwrap()).unwrap();
        !credentials["roll"].is_null()
    });
    // The check is stored as critical. Only an agent that still has the service and its token can change that.
    client.client(&token).put("/v1/agent/check/pass/service:web", "");
    wait_until("the check to pass", || get(&server, "/v1/health/service/web?passing").json()[0].is_object());

    let hosts = stdout(&server.run(&["join-token", "hosts", &format!("-token={token}")]));
    let names = Vec::from_iter(hosts.lines().skip(1).filter_map(|line| line.split(' ').next()));
    assert_eq!(names, ["client", "left", "server"], "the revoked host stays revoked");
}

#[test]
fn a_client_agent_of_an_earlier_version_returns_without_a_join_token() {
    for &(version, _) in versions_from(10) {
        check_cluster(unpack(version, ARCHIVE).path());
    }
}

/// The command that has created the cluster precedes the checkpoint.
#[test]
fn the_whole_log_of_a_managed_cluster_is_replayed() {
    for &(version, _) in versions_from(10) {
        let dir = unpack(version, ARCHIVE);
        fs::remove_dir_all(dir.path().join("server").join(CHECKPOINT)).unwrap();
        check_cluster(dir.path());
    }
}

/// They have expired, so no route lists them.
#[test]
fn the_join_tokens_of_an_earlier_version_keep_their_roles_and_uses() {
    for &(version, _) in versions_from(10) {
        let state = checkpoints::load(&unpack(version, ARCHIVE).path().join("server"));
        let mut tokens = Vec::from_iter(state.join_tokens().map(|token| (token.server, token.uses_left)));
        tokens.sort_unstable();
        assert_eq!(tokens, [(false, Some(2)), (true, None)]);
    }
}

#[test]
fn a_rebuild_takes_the_ca_from_a_backup_of_an_earlier_version() {
    for &(version, _) in versions_from(10) {
        let unpacked = unpack(version, ARCHIVE);
        let dir = unpacked.path();
        let _server = spawn(&dir.join("new"), &[format!("-init-from={}", dir.join("backup.snap").display())]);
        wait_until("the new cluster", || dir.join("new/admin.env").exists());
        let ca = |host: &str| fs::read_to_string(dir.join(host).join("tls/ca.pem")).unwrap();
        assert_eq!(ca("new"), ca("server"));
    }
}
