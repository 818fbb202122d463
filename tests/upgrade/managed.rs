//! A cluster that the last release has made with `-init` can revoke, rotate and restore after a rolling upgrade.

use std::collections::BTreeMap;
use std::fs;

use quorate_state::state::STATE_FORMAT;

use crate::support::{Agent, Client, Cluster, admin_token, program, wait_for, wait_until};
use crate::{release, version};

const READ: &str = "/v1/kv/k?consistent";

fn status(client: &Client, host: &Agent, path: &str) -> u16 {
    client.at(host).send("GET", path, "").status
}

#[test]
fn a_cluster_of_init_revokes_rotates_and_restores_after_the_upgrade() {
    let mut cluster = Cluster::init_by(release(), &["-hcl=leave_on_terminate = false"]);
    let (dir, old_admin) = (cluster.dir().to_owned(), cluster.client());
    let read = |file: &str| fs::read_to_string(dir.join(file)).unwrap();
    let mut hosts = BTreeMap::from([("s0", cluster.agents.remove(&0).unwrap())]);
    for (name, kind) in [("s1", "-server"), ("a1", ""), ("s2", "-server"), ("a2", "")] {
        hosts.insert(name, cluster.enroll(name, kind));
    }
    wait_for("three voters", 3, || old_admin.must_run("operator raft list-peers").matches("true").count());
    hosts.values().for_each(Agent::wait_for_leader);
    let (old_ca, backup) = (read("a1/tls/ca.pem"), dir.join("old.snap"));
    old_admin.must_run("kv put k before");
    old_admin.must_run(&format!("snapshot save {}", backup.display()));

    for name in ["s0", "s1", "a1", "s2", "a2"] {
        let host = hosts.get_mut(name).unwrap();
        host.stop();
        host.restart_as(program());
        wait_until("its return", || status(&old_admin, host, READ) == 200);
    }
    wait_for("the new cluster version", u64::from(STATE_FORMAT), || version(&old_admin));
    wait_until("the roll", || hosts.keys().all(|name| read(&format!("{name}/credentials")).contains(r#""roll":""#)));
    // A client agent that is never upgraded joins these servers, and follows their rotation.
    hosts.insert("a3", cluster.enroll("a3", ""));
    wait_until("its join", || status(&old_admin, &hosts["a3"], READ) == 200);
    let revoked = ["s2", "a2"].map(|name| {
        old_admin.must_run(&format!("join-token revoke -host {name}"));
        hosts.remove(name).unwrap()
    });
    old_admin.must_run(&format!("rotate all -compromised -env-file={}", dir.join("s0/admin.env").display()));
    let admin = old_admin.with(&admin_token(&cluster.data(0)));
    admin.must_run("kv put k after");
    admin.must_run(&format!("snapshot restore {}", backup.display()));
    admin.must_run("kv put later secret");

    for mut host in revoked {
        host.stop();
        host.restart();
        wait_until("the refusal", || host.log().contains("this host was revoked"));
        assert_ne!(status(&old_admin, &host, "/v1/kv/later?stale"), 200);
        assert_ne!(status(&admin, &host, READ), 200);
    }
    for host in hosts.values() {
        wait_until("the new token", || status(&admin, host, READ) == 200);
        assert_eq!(status(&old_admin, host, READ), 403);
    }
    assert_eq!(admin.must_run("kv get k"), "before\n");
    assert!(!read("a1/tls/ca.pem").contains(&old_ca));
    let enrolled = admin.must_run("join-token hosts");
    assert_eq!(Vec::from_iter(enrolled.lines().skip(1).map(|line| &line[..2])), ["a1", "a3", "s0", "s1"]);
}
