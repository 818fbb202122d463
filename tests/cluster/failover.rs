//! Client agents while servers are stopped or have no leader.

use std::thread;

use crate::support::cluster::{get, put, stat};
use crate::support::{Agent, Cluster, stderr, wait_until};

/// The server that gets the requests of a host.
fn server_of(cluster: &Cluster, host: &Agent) -> usize {
    assert_eq!(host.get("/v1/catalog/datacenters").status, 200);
    let asked = |agent: &Agent| agent.get("/v1/agent/metrics").text().contains("/v1/catalog/datacenters");
    *cluster.agents.iter().find(|(_, agent)| asked(agent)).unwrap().0
}

#[test]
fn requests_at_a_stopped_server_succeed_at_another_and_writes_are_applied_once() {
    let cluster = Cluster::bootstrap();
    let host = cluster.host("web1", &[]);
    wait_until("the host to know all servers", || stat(host.http, "consul", "known_servers") == "3");
    wait_until("the host's node", || host.get("/v1/health/node/web1").text().contains("passing"));
    let session = host.put("/v1/session/create", r#"{"TTL": "10m"}"#).json()["ID"].as_str().unwrap().to_owned();
    assert!(put(host.http, "watched", "1"));
    let index = host.get("/v1/kv/watched").index();

    let stopped = &cluster[server_of(&cluster, &host)];
    stopped.signal("STOP");
    thread::scope(|scope| {
        let query = scope.spawn(|| host.get(&format!("/v1/kv/watched?raw&wait=50s&index={index}")).text());
        let renewal = scope.spawn(|| host.put(&format!("/v1/session/renew/{session}"), "").status);
        let creation = scope.spawn(|| host.put("/v1/session/create", r#"{"TTL": "10m"}"#).status);
        assert_eq!(host.put("/v1/kv/k", "old").text(), "true");
        assert!(put(host.http, "k", "new") && put(host.http, "watched", "2"));
        assert_eq!((renewal.join().unwrap(), creation.join().unwrap()), (200, 200));
        assert_eq!(query.join().unwrap(), "2");
    });

    // The server now finds the first copies in its socket.
    stopped.signal("CONT");
    wait_until("a write at the server that was stopped", || put(stopped.http, "other", "1"));
    assert_eq!(get(stopped.http, "k").as_deref(), Some("new"));
    assert_eq!(host.get("/v1/session/list").json().as_array().unwrap().len(), 2);

    // The request ids of the host stay valid when the state is replaced.
    assert_eq!(host.put("/v1/snapshot", host.get("/v1/snapshot").body).status, 200);
    assert_eq!(host.put("/v1/kv/k", "restored").text(), "true");
}

#[test]
fn the_settings_of_a_host_count_for_forwarded_requests_or_are_warned_about() {
    let mut cluster = Cluster::bootstrap();
    let settings = ["-hcl=discovery_max_stale=\"1h\"", "-hcl=disable_coordinates=true", "-hcl=session_ttl_min=\"1s\""];
    let host = cluster.host("web1", &settings);
    assert!(host.log().contains("session_ttl_min: the servers' value counts"), "{}", host.log());
    assert_eq!(host.get("/v1/coordinate/nodes").status, 401);
    let stale = |path| host.get(path).header("X-Consul-Effective-Consistency") == Some("stale");
    for path in ["/v1/catalog/nodes?consistent", "/v1/catalog/nodes?leader", "/v1/session/list"] {
        assert!(host.get(path).status == 200 && !stale(path), "{path}");
    }
    wait_until("the host to know all servers", || stat(host.http, "consul", "known_servers") == "3");
    let survivor = cluster.leader();
    (0..3).filter(|server| *server != survivor).for_each(|server| cluster.kill(server));
    assert!(stale("/v1/catalog/nodes") && stale("/v1/health/service/consul?passing"));
    let listed = host.run(&["catalog", "services"]);
    assert!(listed.status.success(), "{}", stderr(&listed));
}
