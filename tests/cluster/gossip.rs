//! Membership on bad days: dead hosts, cloned hosts, and servers that are replaced under their client agents.

use serde_json::Value;

use crate::support::cluster::{Ports, get, local, put};
use crate::support::{Agent, Cluster, free_port, quorate, stderr, stdout, wait_until};

/// Failures are detected in about a second.
const FAST: &str = "-hcl=gossip_lan { probe_interval = \"200ms\", gossip_interval = \"50ms\" }";
const ID: &str = "-node-id=11111111-2222-3333-4444-555555555555";

/// Starts a server that is a cluster by itself, with this gossip port.
fn server(site: &Cluster, name: &str, port: u16) -> Agent {
    let server = site.spawn(name, &["-server", "-bootstrap", &format!("-serf-lan-port={port}")]);
    server.wait_for_leader();
    server
}

fn join(port: u16) -> String {
    format!("-retry-join=127.0.0.1:{port}")
}

fn column(agent: &Agent, path: &str, field: &str) -> Vec<Value> {
    agent.get(path).json().as_array().unwrap().iter().map(|row| row[field].clone()).collect()
}

fn members(agent: &Agent) -> Vec<Value> {
    column(agent, "/v1/agent/members", "Name")
}

fn register(host: &Agent) {
    host.wait_for_leader();
    let web = r#"{"Name": "web", "Check": {"TTL": "1h", "Status": "passing"}}"#;
    assert_eq!(host.put("/v1/agent/service/register", web).status, 200);
}

fn wait_for_failure(observer: &Agent, name: &str) {
    wait_until("a failure", || stdout(&observer.run(&["members", "-status=failed"])).contains(name));
}

#[test]
fn a_dead_host_is_removed_after_reconnect_timeout_and_no_exchange_brings_it_back() {
    let mut cluster = Cluster::new(1, &[FAST]);
    cluster.start_with(0, &["-bootstrap", r#"-hcl=reconnect_timeout = "2s""#]);
    let (server, [mut dies, stays]) = (&cluster[0], ["dies", "stays"].map(|name| cluster.host(name, &[])));
    register(&dies);
    wait_until("all members", || members(&stays).len() == 3);
    dies.kill();
    wait_for_failure(&stays, "dies");
    wait_until("the member to go", || members(server) == ["s0", "stays"]);
    wait_until("the node to go", || column(server, "/v1/catalog/nodes", "Node") == ["s0", "stays"]);
    assert!(stays.run(&["join", &local(cluster.ports[0].lan).to_string()]).status.success());
    assert_eq!(members(server), ["s0", "stays"]);
}

#[test]
fn the_first_of_two_hosts_with_one_id_keeps_its_services_and_locks() {
    let cluster = Cluster::alone();
    let (server, mut first) = (&cluster[0], cluster.host("first", &[ID]));
    register(&first);
    wait_until("a session", || first.put("/v1/session/create", "").status == 200);
    let session = column(server, "/v1/session/list", "ID");
    first.put(&format!("/v1/kv/lock?acquire={}", session[0].as_str().unwrap()), "");
    for name in ["second", "first"] {
        let elsewhere = Cluster::new(0, &[]);
        let mut clone = elsewhere.spawn(name, &[ID, &cluster.join(), "-retry-interval=300ms", "-log-level=debug"]);
        wait_until("several attempts", || clone.log().matches("node id conflict").count() > 3);
        assert!(first.log().contains("node id conflict"));
        clone.signal("INT");
        clone.wait();
        assert_eq!(members(server), ["first", "s0"]);
        assert_eq!(column(server, "/v1/catalog/service/web", "Node"), ["first"]);
        assert_eq!(column(server, "/v1/kv/lock", "Session"), session);
    }

    // The same id at a new address is no conflict if the old one is silent.
    first.kill();
    let moved = cluster.host("first", &[ID]);
    wait_until("its new address", || column(server, "/v1/agent/members", "Port")[0] == moved.port("serf-lan"));
    assert!(!moved.log().contains("conflict"));
}

#[test]
fn servers_and_hosts_join_at_the_port_for_servers() {
    let mut cluster = Cluster::new(2, &[&format!("-encrypt={}", stdout(&quorate(&["keygen"])).trim())]);
    let joins = [0, 1].map(|number| join(cluster.ports[number].server));
    (0..2).for_each(|number| cluster.start_with(number, &["-bootstrap-expect=2", &joins[0], &joins[1]]));
    let address = cluster.address(1);
    let retries = cluster.spawn("retries", &[&joins[0]]);
    let starts = cluster.spawn("starts", &[&format!("-join={address}")]);
    let told = cluster.spawn("told", &[]);
    wait_until("the command to join", || told.run(&["join", &address]).status.success());
    cluster.agents.values().chain([&retries, &starts, &told]).for_each(Agent::wait_for_leader);
}

#[test]
fn a_running_host_follows_servers_that_are_rebuilt_from_a_snapshot() {
    let mut cluster = Cluster::bootstrap();
    let host = cluster.host("web1", &[FAST]);
    register(&host);
    assert!(put(host.http, "k", "saved"));
    let snapshot = host.get("/v1/snapshot").body;
    cluster.lose_servers();
    assert_eq!(host.put("/v1/agent/check/fail/service:web", "").status, 200);
    cluster.start_servers();
    cluster.wait_for_leader();
    let server = &cluster[0];
    wait_until("the restore", || server.put("/v1/snapshot", &snapshot).status == 200);
    wait_until("a read on the host", || get(host.http, "k").as_deref() == Some("saved"));
    wait_until("its check", || column(server, "/v1/health/checks/web", "Status") == ["critical"]);
}

#[test]
fn a_host_without_a_server_tries_retry_join_again() {
    let (site, [old, new]) = (Cluster::new(0, &[]), [free_port(), free_port()]);
    let mut first = server(&site, "s", old);
    let host = site.spawn("web1", &[FAST, &join(old), &join(new)]);
    register(&host);
    first.kill();
    // So only the host can find the other one.
    let _ = std::fs::remove_file(site.dir().join("s/gossip"));
    let mut moved = server(&site, "s", new);
    wait_until("the moved server", || put(host.http, "k", "1"));

    // A new cluster without a snapshot gets the services of the host, too.
    moved.kill();
    let empty = server(&site, "renamed", old);
    wait_until("its service", || column(&empty, "/v1/catalog/service/web", "Node") == ["web1"]);
}

#[test]
fn servers_with_new_addresses_tell_the_hosts_that_they_knew() {
    let mut cluster = Cluster::bootstrap();
    let host = cluster.host("web1", &[]);
    let (known, port) = (cluster.data(2).join("gossip"), host.port("serf-lan"));
    wait_until("the host to be stored", || {
        std::fs::read_to_string(&known).is_ok_and(|known| known.contains(&format!(":{port}\n")))
    });
    cluster.kill_all();
    cluster.ports.fill_with(Ports::free);
    for number in [0, 1] {
        let _ = std::fs::remove_file(cluster.data(number).join("gossip"));
        cluster.start(number);
    }
    // The only server that remembers the host finds the others at its first attempt.
    cluster.wait_for_leader();
    cluster.start(2);
    wait_until("a write on the host", || put(host.http, "k", "1"));
}

#[test]
fn a_host_that_is_told_to_join_two_clusters_stays_in_one() {
    let (site, ports) = (Cluster::new(0, &[]), [free_port(), free_port()]);
    let mut servers = [0, 1].map(|number| server(&site, &format!("s{number}"), ports[number]));
    let host = site.spawn("web1", &[FAST, &join(ports[0]), &join(ports[1])]);
    wait_until("it to join", || host.log().contains("joined other nodes"));
    host.wait_for_leader();
    let own = usize::from(members(&host)[0] == "s1");
    assert_eq!((members(&host).len(), members(&servers[1 - own]).len()), (2, 1));
    // The other cluster is no replacement either, because it ran beside this one.
    servers[own].kill();
    wait_for_failure(&host, &format!("s{own}"));
    assert!(!host.run(&["join", &format!("127.0.0.1:{}", ports[1 - own])]).status.success());
    assert_eq!(members(&servers[1 - own]).len(), 1);
}

#[test]
fn a_wrong_key_of_gossip_lan_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let validate = |keys: &str| {
        let file = dir.path().join("agent.hcl");
        std::fs::write(&file, format!("data_dir = \"d\"\nbind_addr = \"127.0.0.1\"\ngossip_lan {{ {keys} }}")).unwrap();
        let output = quorate(&["validate", file.to_str().unwrap()]);
        (output.status.success(), (stdout(&output) + &stderr(&output)).contains("gossip_lan"))
    };
    let all = r#"gossip_interval = "100ms", gossip_nodes = 4, probe_interval = "100ms", probe_timeout = "100ms",
                 retransmit_mult = 2, suspicion_mult = 3"#;
    assert_eq!(validate(all), (true, false));
    for wrong in ["probe_timeout = \"2s\"", "suspicion_mult = 0", "gossip_interval = \"1ns\"", "probes = 1"] {
        assert_eq!(validate(wrong), (false, true), "{wrong}");
    }
}

/// A server, and a host with a session that ends with its node.
fn host_with_session() -> (Cluster, Agent, Vec<Value>) {
    let cluster = Cluster::alone();
    let host = cluster.host("host", &[]);
    register(&host);
    wait_until("a session", || host.put("/v1/session/create", "").status == 200);
    let sessions = column(&host, "/v1/session/list", "ID");
    (cluster, host, sessions)
}

/// Returns after the leader has compared the catalog with the members.
fn wait_for_reconciliation(cluster: &Cluster, name: &str) {
    let _late = cluster.host(name, &[]);
    let path = format!("/v1/health/node/{name}");
    wait_until("a new host to be registered", || !column(&cluster[0], &path, "CheckID").is_empty());
}

#[test]
fn force_leave_ends_no_session_of_a_host_that_answers() {
    let (cluster, _host, sessions) = host_with_session();
    let server = &cluster[0];
    assert!(server.run(&["force-leave", "host"]).status.success());
    wait_for_reconciliation(&cluster, "late");
    wait_until("the host to refute", || stdout(&server.run(&["members", "-status=alive"])).contains("host"));
    assert_eq!(column(server, "/v1/session/list", "ID"), sessions);
}

#[test]
fn a_service_with_the_name_of_the_servers_removes_no_node() {
    let (cluster, host, sessions) = host_with_session();
    let server = &cluster[0];
    assert_eq!(host.put("/v1/agent/service/register", r#"{"Name": "consul", "Port": 8500}"#).status, 200);
    let external = r#"{"Node": "db", "Address": "127.0.0.9", "Service": {"Service": "consul"}}"#;
    assert_eq!(server.put("/v1/catalog/register", external).status, 200);
    wait_for_reconciliation(&cluster, "late");
    assert_eq!(column(server, "/v1/catalog/service/consul", "Node"), ["db", "host", "s0"]);
    let copied = r#"{"Name": "consul", "Meta": {"raft_version": "3"}}"#;
    assert_eq!(host.put("/v1/agent/service/register", copied).status, 200);
    wait_for_reconciliation(&cluster, "later");
    assert_eq!(column(server, "/v1/session/list", "ID"), sessions);
}
