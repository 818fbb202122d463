//! Two datacenters that an earlier version has joined, with revoked hosts, rotated CAs, contexts and an encrypted backup.
//!
//! `write_two_datacenters` in `tests/upgrade/directories.py` tells their story. As in `managed.rs`, all certificates of hosts
//! have expired, and every host gets new ports. The overlap of `old-ca.pem` with `new-ca.pem` ends in 2114.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use serde_json::{Value, json};

use super::managed::spawn;
use super::{CHECKPOINT, keep_in_place, unpack, versions_from};
use crate::support::{Agent, Client, admin_token, free_port, program, stderr, stdout, token_in, wait_for, wait_until};

const ARCHIVE: &str = "datacenters.tar.gz";
/// The address in the file of contexts.
const SAVED_ADDRESS: &str = "127.0.0.1:11804";

/// Starts the only server of dc1, and returns it with a client of its administrator. `dir` is the unpacked archive.
fn start_primary(dir: &Path, flags: &[String]) -> (Agent, Client) {
    let data = dir.join("primary");
    keep_in_place(&data);
    let ports = ["server", "serf-wan"].map(|name| format!("-{name}-port={}", free_port()));
    let agent = spawn(&data, &[&ports, flags].concat());
    agent.wait_for_leader();
    let admin = agent.client(&admin_token(&data));
    (agent, admin)
}

/// The flag with which a host of dc1 joins it.
fn join(primary: &Agent) -> String {
    format!("-retry-join=127.0.0.1:{}", primary.port("server"))
}

/// Starts another server, which looks for the primary on its WAN port.
fn start_server(data: &Path, primary: &Agent, flags: &[String]) -> Agent {
    keep_in_place(data);
    let wan_join = format!("-retry-join-wan=127.0.0.1:{}", primary.port("serf-wan"));
    spawn(data, &[flags, &[format!("-serf-wan-port={}", free_port()), wan_join]].concat())
}

/// Reads a key by HTTPS, with these flags and with no contexts but those of the archive.
fn read_by_https(dir: &Path, flags: &[&str]) -> Output {
    let mut command = Command::new(program());
    command.env_clear().env("QUORATE_CONTEXTS", "contexts.json").current_dir(dir);
    command.args(["kv", "get"]).args(flags).arg("log").output().unwrap()
}

fn names(list: &Value, field: &str) -> Vec<String> {
    let mut names = Vec::from_iter(list.as_array().unwrap().iter().map(|it| it[field].as_str().unwrap().to_owned()));
    names.sort();
    names
}

fn check_both_datacenters(dir: &Path) {
    let (primary, admin) = start_primary(dir, &[]);
    let secondary = start_server(&dir.join("secondary"), &primary, &[]);
    let (admin_in_dc2, former_token) = (admin.at(&secondary), token_in(&dir.join("former-admin.env")));
    for client in [&admin, &admin_in_dc2] {
        for (key, datacenter) in [("checkpoint", "dc1"), ("checkpoint", "dc2"), ("log", "dc1"), ("log", "dc2")] {
            assert_eq!(client.must("GET", &format!("/v1/kv/{key}?raw&dc={datacenter}"), "").text(), datacenter);
        }
        assert_eq!(client.with(&former_token).value("log"), "status 403", "the rotation has replaced this token");
    }
    assert_eq!(names(&admin.get("/v1/operator/hosts"), "Node"), ["member", "primary"]);

    // dc2 forwards this write to dc1, and replicates its result.
    let created = admin_in_dc2.create_token_with(json!({})).accessor;
    wait_until("the new token in dc2", || names(&admin_in_dc2.get("/v1/acl/tokens"), "AccessorID").contains(&created));
}

#[test]
fn the_datacenters_of_an_earlier_version_reach_each_other() {
    for &(version, _) in versions_from(11) {
        check_both_datacenters(unpack(version, ARCHIVE).path());
    }
}

/// The admission of dc2, the rotations and the restore precede the checkpoints.
#[test]
fn the_whole_logs_of_both_datacenters_are_replayed() {
    for &(version, _) in versions_from(11) {
        let dir = unpack(version, ARCHIVE);
        for server in ["primary", "secondary"] {
            fs::remove_dir_all(dir.path().join(server).join(CHECKPOINT)).unwrap();
        }
        check_both_datacenters(dir.path());
    }
}

/// The revoked hosts have the newest gossip key and CA, as the member has.
#[test]
fn the_hosts_that_an_earlier_version_has_revoked_stay_out() {
    for &(version, _) in versions_from(11) {
        let dir = unpack(version, ARCHIVE);
        let (primary, admin) = start_primary(dir.path(), &[]);
        let [member, client] =
            ["member", "revoked-client"].map(|name| spawn(&dir.path().join(name), &[join(&primary)]));
        let server = start_server(&dir.path().join("revoked-server"), &primary, &[join(&primary)]);
        admin.at(&member).put("/v1/kv/later", "");
        for revoked in [&client, &server] {
            wait_until("the refusal", || revoked.log().contains("this host was revoked"));
            assert_ne!(admin.at(revoked).send("GET", "/v1/kv/later?stale", "").status, 200);
        }
        wait_for("the members", ["member", "primary"], || names(&admin.get("/v1/agent/members"), "Name"));
        assert_eq!(names(&admin.get("/v1/operator/raft/configuration")["Servers"], "Node"), ["primary"]);
    }
}

#[test]
fn the_contexts_of_an_earlier_version_work_with_the_old_ca_and_the_new_one() {
    for &(version, _) in versions_from(11) {
        let dir = unpack(version, ARCHIVE);
        let https = free_port();
        let _primary = start_primary(dir.path(), &[format!("-hcl=ports {{ https = {https} }}")]);
        let read = |name: &str| fs::read_to_string(dir.path().join(name)).unwrap();
        let address = format!("127.0.0.1:{https}");
        fs::write(dir.path().join("contexts.json"), read("contexts.json").replace(SAVED_ADDRESS, &address)).unwrap();

        wait_until("the end of the first CA's overlap", || !read("primary/tls/ca.pem").contains(&read("first-ca.pem")));
        assert_eq!(read("primary/tls/ca.pem"), read("new-ca.pem") + &read("old-ca.pem"));
        // Each context trusts one CA. The current one is new-ca.
        for flags in [&[][..], &["-context=new-ca"], &["-context=old-ca"]] {
            wait_for("the key", "dc1\n", || {
                let output = read_by_https(dir.path(), flags);
                stdout(&output) + &stderr(&output)
            });
        }
        wait_until("the refusal of a client with the first CA", || {
            stderr(&read_by_https(dir.path(), &["-ca-file=first-ca.pem"])).contains("certificate")
        });
    }
}

#[test]
fn an_encrypted_backup_of_an_earlier_version_rebuilds_its_cluster() {
    for &(version, _) in versions_from(11) {
        let unpacked = unpack(version, ARCHIVE);
        let dir = unpacked.path();
        let [backup, identity] = ["backup.snap.age", "identity.txt"].map(|name| dir.join(name).display().to_string());
        let flags = [format!("-init-from={backup}"), format!("-init-identity={identity}"), "-serf-wan-port=-1".into()];
        let server = spawn(&dir.join("new"), &flags);
        let token = admin_token(&dir.join("new"));
        let token_flag = format!("-token={token}");
        assert!(!server.run(&["snapshot", "restore", &token_flag, &backup]).status.success(), "it needs the identity");
        let restore = server.run(&["snapshot", "restore", &token_flag, "-identity", &identity, &backup]);
        assert!(restore.status.success(), "{}", stderr(&restore));

        let admin = server.client(&token);
        assert_eq!(admin.must("GET", "/v1/kv/checkpoint?raw", "").text(), "dc1");
        assert_eq!(admin.value("log"), "status 404");
        let hosts = names(&admin.get("/v1/operator/hosts"), "Node");
        assert!(hosts.contains(&"member".into()) && !hosts.contains(&"revoked-client".into()), "{hosts:?}");
        let read = |name: &str| fs::read_to_string(dir.join(name)).unwrap();
        wait_for("both CAs", read("new-ca.pem") + &read("old-ca.pem"), || read("new/tls/ca.pem"));
    }
}
