//! Two datacenters of real processes, made with the commands of the manual.

use std::fs;
use std::net::UdpSocket;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::support::datacenter::{retry, wait_for};
use crate::support::{Agent, free_port, program, stderr, stdout, wait_until};

const MANUAL: &str = include_str!("../../docs/operate/datacenters.md");

struct Host {
    agent: Agent,
    dns: u16,
}

/// All hosts share one machine, so each needs its own ports.
fn start(dir: &Path, name: &str, flags: &[&str]) -> Host {
    let (dns, data_dir) = (free_port(), dir.join(name));
    let ports = format!("-hcl=ports {{ https = -1, etcd = -1, zookeeper = -1, serf_wan = {} }}", free_port());
    let own = [format!("-node={name}"), format!("-dns-port={dns}"), format!("-server-port={}", free_port()), ports];
    let common = ["-bind=127.0.0.1", "-data-dir", data_dir.to_str().unwrap()];
    Host { agent: Agent::spawn(&[flags, &common, &own.each_ref().map(String::as_str)].concat()), dns }
}

/// Types a command of the manual on a host, with the administrator's token.
fn run(dir: &Path, host: &Host, line: &str) -> String {
    assert!(MANUAL.contains(line), "the manual lacks `{line}`");
    let script = format!(r#". ./s1/admin.env && CONSUL_HTTP_ADDR={} "$0" {line}"#, host.agent.http);
    retry(line, || {
        let output = Command::new("/bin/sh").args(["-c", &script]).arg(program()).current_dir(dir).output().unwrap();
        if output.status.success() { Ok(stdout(&output)) } else { Err(stderr(&output)) }
    })
}

/// The number of addresses that DNS has for a name.
fn count_addresses(host: &Host, name: &str) -> u8 {
    let labels = name.split('.').flat_map(|label| [label.len() as u8].into_iter().chain(label.bytes()));
    let query = Vec::from_iter([0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0].into_iter().chain(labels).chain([0, 0, 1, 0, 1]));
    let (socket, mut response) = (UdpSocket::bind("127.0.0.1:0").unwrap(), [0; 512]);
    socket.set_read_timeout(Some(Duration::from_secs(2))).unwrap();
    socket.send_to(&query, ("127.0.0.1", host.dns)).unwrap();
    socket.recv(&mut response).map_or(0, |_| response[7])
}

#[test]
fn the_manual_makes_two_datacenters_that_find_each_others_services() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let first = start(dir, "s1", &["-init"]);
    wait_until("admin.env", || fs::exists(dir.join("s1/admin.env")).unwrap());
    let token = run(dir, &first, "join-token create -server -datacenter=dc2");
    let _servers = ["t1", "t2", "t3"].map(|name| start(dir, name, &["-join-token", token.trim()]));
    wait_for("all servers", 4, || run(dir, &first, "members -wan").matches("alive").count());

    let token = run(dir, &first, "join-token create -datacenter=dc2");
    let client = start(dir, "a1", &["-join-token", token.trim()]);
    run(dir, &client, "services register -name=web -port=80");
    wait_until("the service", || run(dir, &first, "catalog services -datacenter=dc2").contains("web"));
    assert!(MANUAL.contains("web.service.dc2.consul"));
    wait_for("the service in DNS", 1, || count_addresses(&first, "web.service.dc2.consul"));
    wait_for("the primary's server in DNS", 1, || count_addresses(&client, "consul.service.dc1.consul"));

    // A theft in dc2 also ends the join token that dc1 has issued for it.
    assert!(run(dir, &first, "join-token list").contains("unlimited"));
    let rotated = run(dir, &client, "rotate gossip -compromised");
    assert!(rotated.starts_with("In the primary datacenter, dc1:\nReplaced the gossip key."), "{rotated}");
    assert!(!run(dir, &first, "join-token list").contains("unlimited"));

    assert_eq!(run(dir, &first, "join-token revoke -whole-datacenter=dc2"), "Revoked dc2\n");
    wait_until("dc2 to be out", || !run(dir, &first, "members -wan").contains("dc2"));
    assert_eq!(count_addresses(&first, "web.service.dc2.consul"), 0);
}
