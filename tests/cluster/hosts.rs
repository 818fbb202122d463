//! Client agents: every endpoint works there, services follow the state of their host, and the agent replaces a dead
//! server without an error for its clients.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use crate::support::cluster::{get, put};
use crate::support::{Agent, Cluster, HANG, request, stdout, wait_until};

fn register(agent: &Agent, name: &str) {
    let body = format!(r#"{{"Name": "{name}", "Port": 80, "Check": {{"TTL": "1h", "Status": "passing"}}}}"#);
    assert_eq!(agent.put("/v1/agent/service/register", body).status, 200);
}

fn instances(agent: &Agent, name: &str) -> usize {
    agent.get(&format!("/v1/health/service/{name}?passing")).json().as_array().map_or(0, Vec::len)
}

#[test]
fn a_host_without_a_server_answers_as_a_server_does() {
    let cluster = Cluster::bootstrap();
    let host = cluster.host("web1", &["-hcl=node_meta { rack = \"7\" }"]);

    // All agents see all writes.
    assert!(put(host.http, "k", "1"));
    assert_eq!(get(cluster.http(0), "k").as_deref(), Some("1"));
    assert!(put(cluster.http(1), "k", "2"));
    assert_eq!(get(host.http, "k").as_deref(), Some("2"));

    // The catalog has a registration before the response arrives.
    register(&host, "web");
    assert_eq!(instances(&cluster[0], "web"), 1);
    assert_eq!(instances(&host, "web"), 1);
    let cache = |query| host.get(&format!("/v1/health/service/web{query}")).header("X-Cache").map(String::from);
    assert_eq!(["?cached", ""].map(cache), [Some("MISS".into()), None], "nobody else is given what was kept");
    let node = cluster[1].get("/v1/catalog/nodes?node-meta=rack:7").json();
    assert_eq!(node[0]["Node"], "web1", "{node}");

    // A session without a node belongs to the host of the agent.
    let session = host.put("/v1/session/create", r#"{"TTL": "30s"}"#).json();
    let id = session["ID"].as_str().unwrap();
    assert_eq!(cluster[0].get(&format!("/v1/session/info/{id}")).json()[0]["Node"], "web1");

    // A blocking query through the client agent ends when something changes.
    let index = host.get("/v1/kv/k").header("x-consul-index").unwrap().to_string();
    let http = host.http;
    let waiting = thread::spawn(move || {
        request(http, "GET", &format!("/v1/kv/k?raw&index={index}&wait=60s"), &[], b"").unwrap().text()
    });
    assert!(put(cluster.http(2), "k", "3"));
    assert_eq!(waiting.join().unwrap(), "3");

    // The agent also serves DNS.
    let dig = Command::new("dig")
        .args(["+short", "@127.0.0.1", "-p", &host.port("dns").to_string(), "web.service.consul"])
        .output();
    if let Ok(dig) = dig {
        assert_eq!(stdout(&dig).trim(), "127.0.0.1");
    }
    let members = stdout(&host.run(&["members"]));
    assert_eq!((members.matches(" server ").count(), members.matches(" client ").count()), (3, 1), "{members}");
}

#[test]
fn a_host_reads_nodes_of_several_pages_and_restores_what_the_catalog_has_lost() {
    let cluster = Cluster::alone();
    let (server, host) = (&cluster[0], cluster.host("web1", &[]));
    for number in 10..30 {
        let (status, output) = if number < 29 { ("passing", "x".repeat(60_000)) } else { ("warning", "last".into()) };
        let check = serde_json::json!({"Name": format!("c{number}"), "Status": status, "Output": output});
        let body = serde_json::json!({"Node": "large", "Address": "127.0.0.9", "Check": check});
        assert_eq!(server.put("/v1/catalog/register", body.to_string()).status, 200);
    }
    assert_eq!(host.put("/v1/agent/check/register", r#"{"Name": "alias", "AliasNode": "large"}"#).status, 200);
    wait_until("the status of the last check", || host.get("/v1/agent/checks").json()["alias"]["Status"] == "warning");

    assert_eq!(host.put("/v1/agent/service/register", r#"{"Name": "web"}"#).status, 200);
    let registered = || server.get("/v1/catalog/service/web").json()[0]["Node"] == "web1";
    wait_until("the service", registered);
    assert_eq!(server.put("/v1/catalog/deregister", r#"{"Node": "web1", "ServiceID": "web"}"#).status, 200);
    wait_until("the service to return", registered);
}

#[test]
fn a_host_with_too_many_sessions_gets_no_more_and_other_hosts_do() {
    let cluster = Cluster::bootstrap_with(&["-hcl=limits { sessions_per_client = 2 }"]);
    // Hosts get the flags of the cluster, too, and a client agent refuses this limit.
    let [greedy, modest] =
        ["web1", "web2"].map(|name| cluster.host(name, &["-hcl=limits { sessions_per_client = 0 }"]));
    // A session needs its node in the catalog.
    register(&greedy, "web");
    register(&modest, "web");
    let create = |agent: &Agent, headers: &[(&str, &str)]| {
        request(agent.http, "PUT", "/v1/session/create", headers, br#"{"Checks": []}"#).unwrap()
    };
    let first = create(&greedy, &[]).json();
    assert_eq!(create(&greedy, &[]).status, 200);
    for forged in ["X-Forwarded-For", "X-Quorate-Client", "X-Quorate-Agent"] {
        let refused = create(&greedy, &[(forged, "192.0.2.1")]);
        assert_eq!(refused.status, 429, "{forged}");
        assert!(refused.text().contains("limits.sessions_per_client"), "{}", refused.text());
    }
    assert_eq!(create(&modest, &[]).status, 200);
    greedy.put(&format!("/v1/session/destroy/{}", first["ID"].as_str().unwrap()), "");
    assert_eq!([create(&greedy, &[]).status, create(&greedy, &[]).status], [200, 429]);
}

/// Before there were client agents, each host was a voter. So a dead one could cost the majority.
#[test]
fn a_host_that_dies_is_needed_for_nothing() {
    let cluster = Cluster::alone();
    let mut host = cluster.host("web1", &[]);
    assert!(put(host.http, "k", "1"));
    // A server without a vote would soon get one.
    let servers = cluster[0].get("/v1/operator/raft/configuration").json();
    assert_eq!(servers["Servers"].as_array().unwrap().len(), 1, "{servers}");
    host.kill();
    assert!(put(cluster.http(0), "k", "2"));
}

#[test]
fn services_go_with_a_host_that_leaves_and_stay_with_one_that_dies() {
    let cluster = Cluster::bootstrap();
    let (mut leaves, mut dies) = (cluster.host("leaves", &[]), cluster.host("dies", &[]));
    register(&leaves, "web");
    register(&dies, "web");
    let server = &cluster[0];
    assert_eq!(instances(server, "web"), 2);

    leaves.signal("INT");
    assert_eq!(leaves.wait(), Some(0), "{}", leaves.log());
    wait_until("its services to go", || instances(server, "web") == 1);
    assert_eq!(server.get("/v1/catalog/node/leaves").text().trim(), "null");

    dies.kill();
    wait_until("its death to be seen", || instances(server, "web") == 0);
    assert_eq!(server.get("/v1/catalog/service/web").json().as_array().unwrap().len(), 1, "it may come back");
    // This server may notice it a moment after the leader.
    wait_until("its failure to be listed", || stdout(&server.run(&["members", "-status=failed"])).contains("dies"));
    let back = cluster.host("dies", &[]);
    wait_until("it to be back with its services", || instances(server, "web") == 1);
    drop(back);
}

#[test]
fn a_host_changes_to_another_server_when_its_own_dies() {
    let mut cluster = Cluster::bootstrap();
    let host = cluster.host("web1", &[]);
    let http = host.http;
    assert!(put(http, "k", "1"));
    let stop = Arc::new(AtomicBool::new(false));
    let stopped = stop.clone();
    let client = thread::spawn(move || {
        let mut reads = 0;
        while !stopped.load(Ordering::Relaxed) {
            let response = request(http, "GET", "/v1/kv/k?raw", &[], b"").unwrap();
            assert_eq!((response.status, response.text().as_str()), (200, "1"), "a read is repeated elsewhere");
            reads += 1;
        }
        reads
    });
    for number in 0..3 {
        cluster.kill(number);
        wait_until("a write", || put(http, "other", "x"));
        cluster.start(number);
        cluster.wait_for_leader();
    }
    stop.store(true, Ordering::Relaxed);
    assert!(client.join().unwrap() > 0);
}

/// Before, an agent that connected to a server which was starting did not know whether its writes were applied.
#[test]
fn writes_on_a_host_get_their_answer_while_servers_restart() {
    let mut cluster = Cluster::bootstrap();
    let host = cluster.host("web1", &[]);
    let (http, over) = (host.http, Arc::new(AtomicBool::new(false)));
    let write = |over: Arc<AtomicBool>| {
        thread::spawn(move || {
            while !over.load(Ordering::Relaxed) {
                let response = request(http, "PUT", "/v1/kv/k", &[], b"1").unwrap();
                assert_eq!(response.status, 200, "{}", response.text());
            }
        })
    };
    let writers: Vec<_> = (0..8).map(|_| write(over.clone())).collect();
    for number in [0, 1, 2, 0, 1, 2] {
        let mut server = cluster.stop(number);
        // As in Consul, the status is 1 if the server does not leave.
        assert_eq!(server.wait(), Some(1), "{}", server.log());
        cluster.start(number);
        cluster.wait_for_leader();
    }
    over.store(true, Ordering::Relaxed);
    writers.into_iter().for_each(|writer| writer.join().unwrap());
}

#[test]
fn new_rights_wake_all_equal_queries_of_a_host() {
    let acl =
        r#"-hcl=acl { enabled = true default_policy = "deny" tokens { initial_management = "root" agent = "root" } }"#;
    let cluster = Cluster::dev(&[acl]);
    let (server, host) = (&cluster[0], cluster.host("host", &[]));
    wait_until("a key", || server.put("/v1/kv/k?token=root", "").status == 200);
    let token =
        server.put("/v1/acl/token?token=root", r#"{"SecretID": "20000000-0000-4000-8000-000000000002"}"#).json();
    let path = format!("/v1/kv/?keys&token={}", token["SecretID"].as_str().unwrap());
    let (http, path) = (host.http, format!("{path}&wait=10m&index={}", host.get(&path).index()));
    let wait = |path: String| thread::spawn(move || request(http, "GET", &path, &[], b"").unwrap());
    // Queries that come together are sent as one, and nothing shows that a query waits behind another.
    let waiting = [(); 3].map(|()| {
        let query = wait(path.clone());
        thread::sleep(std::time::Duration::from_secs(1));
        query
    });
    let path = format!("/v1/acl/token/{}?token=root", token["AccessorID"].as_str().unwrap());
    assert_eq!(server.put(&path, r#"{"Policies": [{"Name": "global-management"}]}"#).status, 200);
    assert_eq!(waiting.map(|query| query.join().unwrap().json()[0].take()), ["k"; 3]);
}

#[test]
fn a_host_charges_a_stream_to_its_client_until_that_has_read_it() {
    let cluster = Cluster::bootstrap();
    let host = cluster.host("web1", &[]);
    let mut stream = TcpStream::connect(host.http).unwrap();
    stream.set_read_timeout(Some(HANG)).unwrap();
    stream.write_all(b"GET /v1/watch HTTP/1.0\r\n\r\n").unwrap();
    let mut lines = BufReader::new(stream).lines().map(Result::unwrap);
    assert!(lines.next().unwrap().contains("200"));
    // More than a connection can buffer.
    (0..24).for_each(|key| assert!(put(cluster.http(0), &key.to_string(), &"v".repeat(500_000))));
    let charged = || host.client("").budget_used("answer_bytes");
    wait_until("the charge", || charged() >= 1_000_000);
    assert_eq!(lines.by_ref().filter(|line| line.len() > 500_000).take(24).count(), 24);
    wait_until("the end of the charge", || charged() == 0);
}

#[test]
fn a_query_is_never_answered_with_what_was_read_before_it_came() {
    let cluster = Cluster::bootstrap();
    let host = cluster.host("web1", &[]);
    let http = host.http;
    for round in 0..150 {
        let index = host.get("/v1/kv/k").header("x-consul-index").unwrap().to_string();
        let path = format!("/v1/kv/k?raw&index={index}&wait=60s");
        let early = {
            let path = path.clone();
            thread::spawn(move || request(http, "GET", &path, &[], b"").unwrap())
        };
        // The late query arrives while the response to the early one is on its way.
        assert!(put(cluster.http(round % 3), "k", &format!("{round} early")));
        let late = format!("{round} late");
        assert!(put(cluster.http((round + 1) % 3), "k", &late));
        assert_eq!(request(http, "GET", &path, &[], b"").unwrap().text(), late);
        early.join().unwrap();
    }
}

#[test]
fn a_host_runs_commands_and_knows_how_far_it_is() {
    let cluster = Cluster::bootstrap();
    let host = cluster.host("web1", &["-hcl=disable_remote_exec=false"]);
    let server = &cluster[0];
    let done = server.run(&["exec", "-wait=2s", "echo hello"]);
    assert_eq!(stdout(&done).lines().next(), Some("    web1: hello"), "{}", host.log());

    // Both nodes must measure distances first, and send their coordinates to the leader.
    wait_until("an estimate", || server.run(&["rtt", "s0", "web1"]).status.success());
    let nodes = host.get("/v1/catalog/nodes?near=_agent").json();
    assert_eq!(nodes[0]["Node"], "web1", "{nodes}");
    assert!(host.get("/v1/agent/self").json()["Coord"]["Vec"].is_array());
}
