//! Two datacenters that an earlier version has joined, with revoked hosts, rotated CAs, contexts and an encrypted backup.
//!
//! `write_two_datacenters` in `tests/upgrade/directories.py` tells their story. As in `managed.rs`, all certificates of hosts
//! have expired, and every host gets new ports. The overlap of `old-ca.pem` with `new-ca.pem` ends in 2114.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use serde_json::Value;

use super::managed::{admin_token, send, spawn, token_in};
use super::{CHECKPOINT, keep_in_place, unpack, versions_from};
use crate::support::datacenter::{retry, wait_for};
use crate::support::{Agent, free_port, program, request, stderr, stdout, wait_until};

const ARCHIVE: &str = "datacenters.tar.gz";
/// The address in the file of contexts.
const SAVED_ADDRESS: &str = "127.0.0.1:11804";

/// The only server of dc1.
struct Primary<'a> {
    /// The unpacked archive.
    dir: &'a Path,
    agent: Agent,
    token: String,
    server_port: u16,
    wan_port: u16,
    https_port: u16,
}

impl<'a> Primary<'a> {
    fn start(dir: &'a Path) -> Primary<'a> {
        let [server_port, wan_port, https_port] = [(); 3].map(|()| free_port());
        let data = dir.join("primary");
        keep_in_place(&data);
        let flags = [
            format!("-server-port={server_port}"),
            format!("-serf-wan-port={wan_port}"),
            format!("-hcl=ports {{ https = {https_port} }}"),
        ];
        let agent = spawn(&data, &flags);
        agent.wait_for_leader();
        Primary { dir, agent, token: admin_token(&data), server_port, wan_port, https_port }
    }

    /// Starts another host of dc1.
    fn start_host(&self, name: &str) -> Agent {
        spawn(&self.dir.join(name), &[format!("-retry-join=127.0.0.1:{}", self.server_port)])
    }

    /// Starts another server, which looks for this one on the WAN port.
    fn start_server(&self, name: &str, flags: &[String]) -> Agent {
        keep_in_place(&self.dir.join(name));
        let wan = [format!("-serf-wan-port={}", free_port()), format!("-retry-join-wan=127.0.0.1:{}", self.wan_port)];
        spawn(&self.dir.join(name), &[flags, &wan].concat())
    }

    fn get(&self, path: &str) -> Value {
        send(&self.agent, &self.token, "GET", path).json()
    }

    /// Reads a key by HTTPS, with these flags and with no contexts but those of the archive.
    fn read_by_https(&self, flags: &[&str]) -> Output {
        let mut command = Command::new(program());
        command.env_clear().env("QUORATE_CONTEXTS", "contexts.json").current_dir(self.dir);
        command.args(["kv", "get"]).args(flags).arg("log").output().unwrap()
    }
}

fn status(agent: &Agent, token: &str, path: &str) -> u16 {
    request(agent.http, "GET", path, &[("X-Consul-Token", token)], b"").map_or(0, |response| response.status)
}

fn names(list: &Value, field: &str) -> Vec<String> {
    let mut names = Vec::from_iter(list.as_array().unwrap().iter().map(|it| it[field].as_str().unwrap().to_owned()));
    names.sort();
    names
}

fn check_both_datacenters(dir: &Path) {
    let primary = Primary::start(dir);
    let secondary = primary.start_server("secondary", &[]);
    let former_token = token_in(&dir.join("former-admin.env"));
    for server in [&primary.agent, &secondary] {
        for (key, datacenter) in [("checkpoint", "dc1"), ("checkpoint", "dc2"), ("log", "dc1"), ("log", "dc2")] {
            let path = format!("/v1/kv/{key}?raw&dc={datacenter}");
            assert_eq!(send(server, &primary.token, "GET", &path).text(), datacenter);
        }
        assert_eq!(status(server, &former_token, "/v1/kv/log"), 403, "the rotation has replaced this token");
    }
    assert_eq!(names(&primary.get("/v1/operator/hosts"), "Node"), ["member", "primary"]);

    // dc2 forwards this write to dc1, and replicates its result.
    let created = retry("a new token", || {
        let response =
            request(secondary.http, "PUT", "/v1/acl/token", &[("X-Consul-Token", &primary.token)], b"{}").unwrap();
        if response.status == 200 { Ok(response.json()) } else { Err(response.text()) }
    });
    wait_until("the new token in dc2", || {
        let tokens = send(&secondary, &primary.token, "GET", "/v1/acl/tokens").json();
        tokens.as_array().unwrap().iter().any(|token| token["AccessorID"] == created["AccessorID"])
    });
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
        let primary = Primary::start(dir.path());
        let (member, client) = (primary.start_host("member"), primary.start_host("revoked-client"));
        let join = format!("-retry-join=127.0.0.1:{}", primary.server_port);
        let server = primary.start_server("revoked-server", &[join]);
        send(&member, &primary.token, "PUT", "/v1/kv/later");
        for revoked in [&client, &server] {
            wait_until("the refusal", || revoked.log().contains("this host was revoked"));
            assert_ne!(status(revoked, &primary.token, "/v1/kv/later?stale"), 200);
        }
        wait_for("the members", ["member", "primary"], || names(&primary.get("/v1/agent/members"), "Name"));
        assert_eq!(names(&primary.get("/v1/operator/raft/configuration")["Servers"], "Node"), ["primary"]);
    }
}

#[test]
fn the_contexts_of_an_earlier_version_work_with_the_old_ca_and_the_new_one() {
    for &(version, _) in versions_from(11) {
        let dir = unpack(version, ARCHIVE);
        let primary = Primary::start(dir.path());
        let read = |name: &str| fs::read_to_string(dir.path().join(name)).unwrap();
        let address = format!("127.0.0.1:{}", primary.https_port);
        fs::write(dir.path().join("contexts.json"), read("contexts.json").replace(SAVED_ADDRESS, &address)).unwrap();

        wait_until("the end of the first CA's overlap", || !read("primary/tls/ca.pem").contains(&read("first-ca.pem")));
        assert_eq!(read("primary/tls/ca.pem"), read("new-ca.pem") + &read("old-ca.pem"));
        // Each context trusts one CA. The current one is new-ca.
        for flags in [&[][..], &["-context=new-ca"], &["-context=old-ca"]] {
            wait_for("the key", "dc1\n", || {
                let output = primary.read_by_https(flags);
                stdout(&output) + &stderr(&output)
            });
        }
        wait_until("the refusal of a client with the first CA", || {
            stderr(&primary.read_by_https(&["-ca-file=first-ca.pem"])).contains("certificate")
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
        wait_until("the new cluster", || dir.join("new/admin.env").exists());
        let token = admin_token(&dir.join("new"));
        let token_flag = format!("-token={token}");
        assert!(!server.run(&["snapshot", "restore", &token_flag, &backup]).status.success(), "it needs the identity");
        let restore = server.run(&["snapshot", "restore", &token_flag, "-identity", &identity, &backup]);
        assert!(restore.status.success(), "{}", stderr(&restore));

        assert_eq!(send(&server, &token, "GET", "/v1/kv/checkpoint?raw").text(), "dc1");
        assert_eq!(status(&server, &token, "/v1/kv/log"), 404);
        let hosts = names(&send(&server, &token, "GET", "/v1/operator/hosts").json(), "Node");
        assert!(hosts.contains(&"member".into()) && !hosts.contains(&"revoked-client".into()), "{hosts:?}");
        let read = |name: &str| fs::read_to_string(dir.join(name)).unwrap();
        wait_for("both CAs", read("new-ca.pem") + &read("old-ca.pem"), || read("new/tls/ca.pem"));
    }
}
