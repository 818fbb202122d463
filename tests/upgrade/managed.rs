//! A cluster that the last release has made with `-init` can revoke, rotate and restore after a rolling upgrade.

use std::fs;
use std::path::Path;
use std::process::Command;

use quorate_state::state::STATE_FORMAT;

use crate::support::datacenter::{retry, wait_for};
use crate::support::{Agent, free_port, program, request, stderr, stdout, wait_until};
use crate::{release, stop};

struct Host {
    agent: Agent,
    flags: Vec<String>,
}

impl Host {
    /// All hosts share one machine, so each needs its own ports.
    fn start(dir: &Path, name: &str, role: String) -> Host {
        let port = free_port();
        let mut flags = vec!["agent".into(), role, format!("-node={name}"), "-bind=127.0.0.1".into()];
        flags.extend([format!("-data-dir={}", dir.join(name).display()), format!("-http-port={port}")]);
        flags.extend(["server", "serf-lan"].map(|name| format!("-{name}-port={}", free_port())));
        flags.push("-hcl=ports { https = -1, etcd = -1, zookeeper = -1 }\nleave_on_terminate = false".into());
        Host { agent: Agent::spawn_by(Command::new(release()), &flags, port), flags }
    }

    /// With this version of the program.
    fn restart(self) -> Host {
        let Host { mut agent, flags } = self;
        let port = agent.http.port();
        stop(&mut agent);
        // That removes the log, which the next process has too.
        drop(agent);
        Host { agent: Agent::spawn_by(Command::new(program()), &flags, port), flags }
    }

    fn status(&self, path: &str, token: &str) -> u16 {
        request(self.agent.http, "GET", path, &[("X-Consul-Token", token)], b"").map_or(0, |response| response.status)
    }
}

/// Types a command on the first server, with the administrator's token.
fn run(dir: &Path, line: &str) -> String {
    retry(line, || {
        let script = format!(r#". ./s1/admin.env && "$0" {line}"#);
        let output = Command::new("/bin/sh").args(["-c", &script]).arg(program()).current_dir(dir).output().unwrap();
        if output.status.success() { Ok(stdout(&output)) } else { Err(stderr(&output)) }
    })
}

fn cluster_version(dir: &Path) -> u64 {
    let status: serde_json::Value = serde_json::from_str(&run(dir, "operator cluster status -format=json")).unwrap();
    status["Version"].as_u64().unwrap()
}

fn admin_token(dir: &Path) -> String {
    let exports = fs::read_to_string(dir.join("s1/admin.env")).unwrap();
    exports.lines().find_map(|line| line.strip_prefix("export CONSUL_HTTP_TOKEN=")).unwrap().trim_matches('\'').into()
}

#[test]
fn a_cluster_of_init_revokes_rotates_and_restores_after_the_upgrade() {
    const READ: &str = "/v1/kv/k?consistent";
    if !stdout(&Command::new(release()).args(["agent", "-help"]).output().unwrap()).contains("-init") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut hosts = vec![Host::start(dir, "s1", "-init".into())];
    wait_until("admin.env", || dir.join("s1/admin.env").exists());
    for (name, kind) in [("s2", "-server"), ("a1", ""), ("s3", "-server"), ("a2", "")] {
        let token = run(dir, &format!("join-token create {kind}"));
        hosts.push(Host::start(dir, name, format!("-join-token={}", token.trim())));
    }
    wait_for("three voters", 3, || run(dir, "operator raft list-peers").matches("true").count());
    let (old_token, old_ca) = (admin_token(dir), fs::read_to_string(dir.join("a1/tls/ca.pem")).unwrap());
    run(dir, "kv put k before");
    run(dir, "snapshot save old.snap");
    let from = cluster_version(dir);

    let mut staying = Vec::new();
    for host in hosts.into_iter().map(Host::restart) {
        wait_until("its return", || host.status(READ, &old_token) == 200);
        staying.push(host);
    }
    let revoked = staying.split_off(3);
    wait_for("the new cluster version", u64::from(STATE_FORMAT), || cluster_version(dir));
    let has_roll = |name| fs::read_to_string(dir.join(name).join("credentials")).unwrap().contains(r#""roll":""#);
    wait_until("the roll", || ["s1", "s2", "s3", "a1", "a2"].into_iter().all(has_roll));
    let mut names = vec!["a1", "s1", "s2"];
    if from >= 11 {
        // A client agent that is never upgraded joins these servers, and follows their rotation.
        let token = run(dir, "join-token create");
        let old = Host::start(dir, "a3", format!("-join-token={}", token.trim()));
        wait_until("its join", || old.status(READ, &old_token) == 200);
        staying.push(old);
        names.insert(1, "a3");
    }
    for name in ["s3", "a2"] {
        run(dir, &format!("join-token revoke -host {name}"));
    }
    run(dir, "rotate all -compromised -env-file=s1/admin.env");
    run(dir, "kv put k after");
    run(dir, "snapshot restore old.snap");
    run(dir, "kv put later secret");

    let token = admin_token(dir);
    for host in revoked.into_iter().map(Host::restart) {
        wait_until("the refusal", || host.agent.log().contains("this host was revoked"));
        assert_ne!(host.status("/v1/kv/later?stale", &old_token), 200);
        assert_ne!(host.status(READ, &token), 200);
    }
    for host in &staying {
        wait_until("the new token", || host.status(READ, &token) == 200);
        assert_eq!(host.status(READ, &old_token), 403);
    }
    assert_eq!(run(dir, "kv get k"), "before\n");
    assert!(!fs::read_to_string(dir.join("a1/tls/ca.pem")).unwrap().contains(&old_ca));
    let enrolled = run(dir, "join-token hosts");
    assert_eq!(Vec::from_iter(enrolled.lines().skip(1).map(|line| &line[..2])), names);
}
