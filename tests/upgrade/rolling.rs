//! Three servers and two client agents go from the last release to this version under load, as docs/operate/upgrading.md says.

#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "tests drive real processes from outside")]

#[path = "../support/mod.rs"]
mod support;

mod fences;
mod managed;
mod refused;
mod rules;

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use quorate_state::state::STATE_FORMAT;
use serde_json::Value;

use refused::RefusedWrites;
use support::witness::Witness;
use support::{Agent, Client, Cluster, program, request, stderr, wait_until};

const FLAGS: &[&str] = &[
    "-encrypt=AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=",
    r#"-hcl=acl { enabled = true, default_policy = "deny", tokens {
        initial_management = "00000000-0000-4000-8000-00000000000a", default = "00000000-0000-4000-8000-00000000000a" } }"#,
    "-hcl=leave_on_terminate = false",
    // A server that was away needs a snapshot.
    r#"-hcl=raft_snapshot_interval = "1s", raft_trailing_logs = 10"#,
];

fn release() -> PathBuf {
    std::env::var_os("QUORATE_RELEASE").expect("run tests/upgrade/run").into()
}

fn version(client: &Client) -> u64 {
    client.get("/v1/operator/cluster")["Version"].as_u64().unwrap()
}

/// An operator's command works during the upgrade.
fn change_a_setting(agent: &Agent) {
    assert_eq!(stderr(&agent.run(&["operator", "cluster", "set", "-enforce-agent-tokens=true"])), "");
}

struct Upgrade {
    cluster: Cluster,
    hosts: Vec<Agent>,
    witness: Witness,
    refused: RefusedWrites,
    /// The locked keys, with their sessions and indexes.
    locks: Value,
    /// The cluster version of the release.
    from: u64,
}

impl Upgrade {
    fn begin() -> Upgrade {
        let cluster = Cluster::bootstrap_by(release(), FLAGS);
        let hosts = vec![cluster.host("h0", &[]), cluster.host("h1", &[])];
        for (number, host) in hosts.iter().enumerate() {
            assert_eq!(host.put("/v1/agent/service/register", r#"{"Name": "web"}"#).status, 200);
            wait_until("its node", || host.get(&format!("/v1/health/node/h{number}")).text().contains("serfHealth"));
            for (kind, body) in [("gossip", "{}"), ("ttl", r#"{"TTL": "10m"}"#)] {
                let session = host.put("/v1/session/create", body).json()["ID"].as_str().unwrap().to_string();
                assert_eq!(host.put(&format!("/v1/kv/locks/{kind}{number}?acquire={session}"), "").text(), "true");
            }
        }
        let (witness, locks) = (Witness::start(cluster.all(), 2), hosts[0].get("/v1/kv/locks/?recurse").json());
        let mut upgrade = Upgrade { cluster, hosts, witness, refused: RefusedWrites::default(), locks, from: 0 };
        upgrade.witness.wait_for(200);
        upgrade.from = version(&upgrade.cluster[0].client(""));
        upgrade.check();
        upgrade
    }

    fn raises_the_version(&self) -> bool {
        self.from < STATE_FORMAT.into()
    }

    /// Writes flow through all agents, refusals are remembered, all servers run and have the same digest, and every
    /// lock has its first holder.
    fn check(&mut self) {
        let agents = Vec::from_iter(self.hosts.iter().map(|host| host.http).chain(self.cluster.all()));
        self.witness.use_servers(agents.clone());
        self.witness.wait_for(200);
        self.refused.send_and_repeat(&agents);
        self.witness.paused(|| self.cluster.wait_for_one_truth());
        for host in &self.hosts {
            assert_eq!(host.get("/v1/kv/locks/?recurse").json(), self.locks);
            assert_eq!(host.get("/v1/health/service/web?passing").json().as_array().unwrap().len(), 2);
        }
    }

    /// Each client agent writes a new service, and notices when the catalog loses it.
    fn check_anti_entropy(&self) {
        for (number, host) in self.hosts.iter().enumerate() {
            let is_there = || host.get(&format!("/v1/catalog/node/h{number}")).json()["Services"]["db"].is_object();
            assert_eq!(host.put("/v1/agent/service/register", r#"{"Name": "db", "Check": {"TTL": "1h"}}"#).status, 200);
            wait_until("the service", is_there);
            let removal = format!(r#"{{"Node": "h{number}", "ServiceID": "db"}}"#);
            assert_eq!(host.put("/v1/catalog/deregister", removal).status, 200);
            wait_until("the service to return", is_there);
        }
    }

    fn restart_server(&mut self, number: usize, program: PathBuf) {
        self.cluster.stop(number);
        self.witness.wait_for(300);
        self.cluster.program = program;
        self.cluster.start(number);
        wait_until("healthy servers", || {
            let health = request(self.cluster.http(number), "GET", "/v1/operator/autopilot/health", &[], b"");
            health.is_ok_and(|health| health.status == 200)
        });
        self.check();
    }

    fn upgrade_host(&mut self, number: usize) {
        self.hosts[number].stop();
        self.hosts[number].restart_as(program());
        self.hosts[number].wait_for_leader();
        self.check();
    }

    fn lead(&self, number: usize) {
        let transfer = ["operator", "raft", "transfer-leader", &format!("-id={}", self.cluster.id(number))];
        wait_until("the transfer", || {
            self.cluster.leader() == number || self.cluster[number].run(&transfer).status.success()
        });
    }

    fn wait_for_version(&self) {
        let status = || self.cluster[0].get("/v1/operator/cluster").json();
        wait_until("the new cluster version", || status()["Version"] == STATE_FORMAT);
        assert_eq!(status()["EnforceAgentTokens"], true, "the setting of the release stays");
    }

    fn finish(mut self) -> Cluster {
        self.wait_for_version();
        change_a_setting(&self.hosts[0]);
        self.check();
        println!("{}", self.witness.finish());
        self.cluster.wait_for_one_truth();
        self.cluster
    }
}

#[test]
fn servers_first_with_a_rollback_on_the_way() {
    let mut upgrade = Upgrade::begin();
    upgrade.restart_server(0, program());
    for leader in [1, 0] {
        upgrade.lead(leader);
        upgrade.check();
        change_a_setting(&upgrade.cluster[0]);
    }
    let new = Agent::start(&["-dev"]);
    wait_until("its version", || version(&new.client("")) == u64::from(STATE_FORMAT));
    assert_eq!(new.put("/v1/kv/new", "value").status, 200);
    let backup = new.get("/v1/snapshot").body;
    if upgrade.raises_the_version() {
        let refusal = upgrade.cluster[0].put("/v1/snapshot", backup).text();
        assert!(refusal.contains("upgrade all servers"), "{refusal}");
    } else {
        let old = Agent::spawn_by(Command::new(release()), &["-dev"]);
        old.wait_for_leader();
        assert_eq!(old.put("/v1/snapshot", backup).status, 200);
        assert_eq!(old.get("/v1/kv/new?raw").text(), "value");
    }

    // The release reads the data directory, the entries and the snapshots of this version.
    upgrade.restart_server(1, program());
    wait_until("a snapshot from the new leader", || {
        upgrade.restart_server(1, release());
        upgrade.cluster[1].log().contains("receiving a snapshot")
    });
    (1..3).for_each(|number| upgrade.restart_server(number, program()));
    upgrade.wait_for_version();
    upgrade.check();
    upgrade.check_anti_entropy();
    (0..2).for_each(|number| upgrade.upgrade_host(number));
    upgrade.finish();
}

#[test]
fn client_agents_first_and_an_old_server_afterwards() {
    let mut upgrade = Upgrade::begin();
    (0..2).for_each(|number| upgrade.upgrade_host(number));
    upgrade.check_anti_entropy();
    for number in 0..3 {
        upgrade.lead(number);
        upgrade.restart_server(number, program());
    }
    if !upgrade.raises_the_version() {
        // The way back stays open.
        upgrade.restart_server(2, release());
        upgrade.lead(2);
        upgrade.finish();
        return;
    }
    let refusal = format!("supports only {}: upgrade it", upgrade.from);
    let mut cluster = upgrade.finish();

    cluster.kill(2);
    cluster.program = release();
    cluster.start(2);
    let mut old = cluster.agents.remove(&2).unwrap();
    assert_eq!(old.wait(), Some(1));
    // It meets either a row of the new format or the new cluster version first.
    let log = old.log();
    assert!(log.contains("start the version that wrote it") || log.contains("start a newer one"), "{log}");
    drop(old);
    fs::remove_dir_all(cluster.data(2)).unwrap();
    cluster.start(2);
    wait_until("the refusal", || cluster[2].log().contains(&refusal));
}
