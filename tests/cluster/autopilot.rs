//! The leader removes dead servers and takes back servers that return. It removes nobody without a majority.

use serde_json::Value;

use crate::support::cluster::{get, put};
use crate::support::{Agent, Cluster, request, stderr, stdout, wait_until};

/// The servers as the leader sees them, sorted by name. Waits until there are `count`.
fn servers(agent: &Agent, count: usize) -> Vec<(String, Value)> {
    let mut found = Vec::new();
    wait_until("the servers", || {
        let state = request(agent.http, "GET", "/v1/operator/autopilot/state", &[], b"").unwrap();
        let servers = if state.status == 200 { state.json()["Servers"].clone() } else { Value::Null };
        let named = |server: &Value| (server["Name"].as_str().unwrap().to_string(), server.clone());
        found = servers.as_object().map(|servers| servers.values().map(named).collect()).unwrap_or_default();
        found.len() == count
    });
    found.sort_by(|a, b| a.0.cmp(&b.0));
    found
}

fn names(agent: &Agent, count: usize) -> Vec<String> {
    servers(agent, count).into_iter().map(|(name, _)| name).collect()
}

fn set(agent: &Agent, flag: &str) {
    let set = agent.run(&["operator", "autopilot", "set-config", flag]);
    assert_eq!(stdout(&set), "Configuration updated!\n", "{}", stderr(&set));
}

#[test]
fn nobody_is_removed_while_two_of_three_are_dead() {
    let mut cluster = Cluster::bootstrap();
    set(&cluster[0], "-min-quorum=0");
    cluster.wait_for_one_truth();
    let survivor = cluster.leader();
    let dead: Vec<usize> = (0..3).filter(|number| *number != survivor).collect();
    dead.iter().for_each(|number| cluster.kill(*number));
    let members = |agent: &Agent, flag| stdout(&agent.run(&["members", flag])).lines().count();
    wait_until("both deaths to be seen", || members(&cluster[survivor], "-status=failed") == 3);
    // Autopilot would act after the stabilization time of 1 s.
    std::thread::sleep(std::time::Duration::from_secs(3));
    assert!(!cluster[survivor].log().contains("a server is removed"), "there was no majority");

    // With one of them back, there is a majority, and the other one may be removed.
    cluster.start(dead[0]);
    cluster.wait_for_leader();
    wait_until("the third to be removed", || cluster.peers().len() == 2);
    cluster.start(dead[1]);
    wait_until("the third to be back", || cluster.peers().len() == 3);
    assert_eq!(names(&cluster[survivor], 3), ["s0", "s1", "s2"]);
    cluster.wait_for_one_truth();
}

/// A paused server gets no message about its removal, and still believes that it has a vote.
#[test]
fn a_server_that_was_away_for_long_is_removed_and_comes_back_by_itself() {
    let cluster = Cluster::bootstrap();
    set(&cluster[0], "-min-quorum=0");
    let away = cluster.follower();
    cluster[away].signal("STOP");
    let other = cluster.agents.iter().find(|(number, _)| **number != away).unwrap().1;
    let voters = || other.get("/v1/status/peers").json().as_array().unwrap().len();
    wait_until("it to be removed", || voters() == 2);
    assert!(put(other.http, "k", "while it was away"));

    cluster[away].signal("CONT");
    wait_until("it to vote again", || voters() == 3);
    wait_until("it to serve again", || get(cluster.http(away), "k").as_deref() == Some("while it was away"));
    let alive = || stdout(&other.run(&["members", "-status=alive"])).lines().count() == 4;
    wait_until("all to know that it lives", alive);
    cluster.wait_for_one_truth();
}

#[test]
fn a_read_replica_answers_reads_and_never_votes() {
    let mut cluster = Cluster::bootstrap();
    assert!(put(cluster.http(0), "k", "1"));
    let replica = cluster.start_another(&["-read-replica"]);
    wait_until("it to answer", || get(cluster.http(replica), "k").as_deref() == Some("1"));
    assert!(put(cluster.http(replica), "k", "2"), "it takes writes to the leader");
    // A server that joined later already has a vote.
    let later = cluster.add();
    let (replica_name, later_name) = (format!("s{replica}"), format!("s{later}"));
    let status = |name: &str| {
        let servers = servers(&cluster[0], 5);
        let server = &servers.iter().find(|(found, _)| found == name).unwrap().1;
        ["NodeType", "Status"].map(|field| server[field].as_str().unwrap().to_string())
    };
    wait_until("the leader to say so", || status(&later_name) == ["voter", "voter"]);
    assert_eq!(status(&replica_name), ["read-replica", "non-voter"]);

    // Two of four voters are not a majority, and the replica has no vote. The leader lives and still reaches the replica,
    // but the replica must know that this leader is alone.
    let leader = cluster.leader();
    let dead: Vec<usize> = (0..=later).filter(|number| ![replica, leader].contains(number)).take(2).collect();
    dead.iter().for_each(|number| cluster.kill(*number));
    let http = cluster.http(replica);
    let stale = || request(http, "GET", "/v1/kv/k?stale&raw", &[], b"").unwrap();
    wait_until("the leader to be missed", || stale().header("X-Consul-KnownLeader") == Some("false"));
    assert_eq!(stale().text(), "2");
    assert!(!cluster[replica].log().contains("gets a vote"));

    // A voter that restarts as a read replica loses its vote.
    dead.iter().for_each(|number| cluster.start(*number));
    cluster.wait_for_leader();
    let follower = cluster.agents.keys().copied().find(|number| ![replica, cluster.leader()].contains(number)).unwrap();
    cluster.kill(follower);
    cluster.start_with(follower, &[&cluster.join(), "-read-replica"]);
    let is_replica =
        |(name, server): &(String, Value)| *name == format!("s{follower}") && server["Status"] == "non-voter";
    wait_until("its vote to be gone", || servers(&cluster[replica], 5).iter().any(is_replica));
    cluster.wait_for_one_truth();
}
