//! Two datacenters of real processes, made with the commands of the manual.

use crate::support::{Agent, Client, Cluster, resolve, wait_for, wait_until};

const MANUAL: &str = include_str!("../../docs/operate/datacenters.md");

/// Types a command of the manual on a host.
fn run(host: &Client, line: &str) -> String {
    assert!(MANUAL.contains(line), "the manual lacks `{line}`");
    host.must_run(line)
}

/// The number of addresses that a host's DNS has for a name.
fn count_addresses(host: &Agent, name: &str) -> u16 {
    resolve(host.port("dns"), name).1
}

#[test]
fn the_manual_makes_two_datacenters_that_find_each_others_services() {
    let cluster = Cluster::init(&[]);
    let first = cluster.client();
    let token = run(&first, "join-token create -server -datacenter=dc2");
    let _servers = ["t1", "t2", "t3"].map(|name| cluster.spawn(name, &["-join-token", token.trim()]));
    wait_for("all servers", 4, || run(&first, "members -wan").matches("alive").count());

    let token = run(&first, "join-token create -datacenter=dc2");
    let host = cluster.spawn("a1", &["-join-token", token.trim()]);
    let client = host.client(&cluster.token);
    run(&client, "services register -name=web -port=80");
    wait_until("the service", || run(&first, "catalog services -datacenter=dc2").contains("web"));
    assert!(MANUAL.contains("web.service.dc2.consul"));
    wait_for("the service in DNS", 1, || count_addresses(&cluster[0], "web.service.dc2.consul"));
    wait_for("the primary's server in DNS", 1, || count_addresses(&host, "consul.service.dc1.consul"));

    // A theft in dc2 also ends the join token that dc1 has issued for it.
    assert!(first.must_run("join-token list").contains("unlimited"));
    let rotated = run(&client, "rotate gossip -compromised");
    assert!(rotated.starts_with("In the primary datacenter, dc1:\nReplaced the gossip key."), "{rotated}");
    assert!(!first.must_run("join-token list").contains("unlimited"));

    assert_eq!(run(&first, "join-token revoke -whole-datacenter=dc2"), "Revoked dc2\n");
    wait_until("dc2 to be out", || !run(&first, "members -wan").contains("dc2"));
    assert_eq!(count_addresses(&cluster[0], "web.service.dc2.consul"), 0);
}
