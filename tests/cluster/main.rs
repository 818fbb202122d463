//! Three real servers on this machine. Every server serves all requests, the loss of one server loses no data, and new
//! servers get all of it.

#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "tests drive real processes from outside")]

mod access_mode;
mod autopilot;
mod backups;
mod closed;
mod datacenters;
mod expiry;
mod failover;
mod federation;
mod forgotten;
mod gossip;
mod hosts;
mod leadership;
mod life;
mod lifecycle;
mod lost_primary;
mod quota;
mod recovery;
mod restores;
mod secondaries;
mod sessions;
#[path = "../support/mod.rs"]
mod support;
mod waits;

use std::net::SocketAddr;
use std::thread;

use support::cluster::{get, put, stat};
use support::witness::Witness;
use support::{Cluster, request, wait_until};

#[test]
fn what_one_server_acknowledges_every_server_reads_at_once() {
    let cluster = Cluster::bootstrap();
    let (leader, follower) = (cluster.leader(), cluster.follower());
    for round in 0..40 {
        let value = round.to_string();
        let through = if round % 2 == 0 { leader } else { follower };
        assert!(put(cluster.http(through), "k", &value), "any server takes writes");
        // The stopped server has missed this write. It continues with a waiting read, which must return the write.
        let value = format!("{value} again");
        cluster[follower].signal("STOP");
        assert!(put(cluster.http(leader), "k", &value), "a majority is enough");
        let http = cluster.http(follower);
        let read = thread::spawn(move || get(http, "k"));
        cluster[follower].signal("CONT");
        assert_eq!(read.join().unwrap(), Some(value), "round {round}");
    }
    let peers = cluster[follower].get("/v1/status/peers").json();
    assert_eq!(peers.as_array().unwrap().len(), 3);
    let read = cluster[follower].get("/v1/kv/k?stale");
    assert_eq!(read.header("X-Consul-KnownLeader"), Some("true"));
    cluster.wait_for_one_truth();
}

#[test]
fn leaders_killed_in_turn_and_then_all_at_once_lose_nothing_and_no_reader_sees_time_go_back() {
    let mut cluster = Cluster::bootstrap();
    let witness = Witness::start(cluster.all(), 4);
    for _ in 0..3 {
        witness.wait_for(200);
        let leader = cluster.leader();
        cluster.kill(leader);
        // The clients notice the loss by themselves.
        witness.wait_for(200);
        cluster.start(leader);
    }
    witness.wait_for(200);
    for number in cluster.kill_all() {
        cluster.start(number);
    }
    witness.wait_for(200);
    cluster.wait_for_leader();
    witness.finish();
    cluster.wait_for_one_truth();
}

#[test]
fn a_majority_lost_is_said_and_a_majority_back_serves_again() {
    let mut cluster = Cluster::bootstrap();
    assert!(put(cluster.http(0), "k", "before"));
    let survivor = cluster.leader();
    for number in (0..3).filter(|number| *number != survivor) {
        cluster.kill(number);
    }
    let http = cluster.http(survivor);
    let write = thread::spawn(move || request(http, "PUT", "/v1/kv/k", &[], b"during").unwrap().status);
    let status = write.join().unwrap();
    assert!(status == 500 || status == 504, "no majority, no acknowledgement: {status}");
    let stale = request(http, "GET", "/v1/kv/k?stale&raw", &[], b"").unwrap();
    assert_eq!(stale.text(), "before");
    says_that_it_is_alone(http);
    for number in (0..3).filter(|number| *number != survivor) {
        cluster.start(number);
    }
    wait_until("writes again", || put(http, "k", "after"));
    assert_eq!(get(http, "k").as_deref(), Some("after"));
    cluster.wait_for_leader();
    cluster.wait_for_one_truth();
}

/// Without a leader, a server reports this with its responses, and how old they can be.
fn says_that_it_is_alone(http: SocketAddr) {
    let contact = |read: &support::Response| read.header("X-Consul-LastContact").unwrap().parse::<u64>().unwrap();
    let stale = || request(http, "GET", "/v1/kv/k?stale", &[], b"").unwrap();
    wait_until("it to notice", || stale().header("X-Consul-KnownLeader") == Some("false"));
    let first = contact(&stale());
    assert!(first > 0);
    wait_until("the time to grow", || contact(&stale()) > first);
    let patient = request(http, "GET", "/v1/kv/k?raw&max_stale=100h", &[], b"").unwrap();
    assert_eq!((patient.status, patient.text().as_str()), (200, "before"));
    let impatient = request(http, "GET", "/v1/kv/k?raw&max_stale=1ms", &[], b"").unwrap();
    assert_eq!(impatient.status, 500, "too old, and nobody can say better: {}", impatient.text());
    assert!(impatient.text().starts_with("No cluster leader"), "{}", impatient.text());
}

#[test]
fn a_follower_without_its_leader_answers_stale_reads_and_says_so() {
    let mut cluster = Cluster::bootstrap();
    assert!(put(cluster.http(0), "k", "before"));
    cluster.wait_for_one_truth();
    let follower = cluster.follower();
    for number in (0..3).filter(|number| *number != follower) {
        cluster.kill(number);
    }
    let http = cluster.http(follower);
    says_that_it_is_alone(http);
    let consistent = request(http, "GET", "/v1/kv/k?consistent", &[], b"").unwrap();
    assert_eq!(consistent.status, 500, "{}", consistent.text());
    assert!(consistent.text().starts_with("No cluster leader"), "{}", consistent.text());
}

#[test]
fn any_server_says_who_is_alive() {
    let mut cluster = Cluster::bootstrap();
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let members = |cluster: &Cluster, from: usize, flag: &str| {
        let output = cluster[from].run(&["members", flag]);
        (support::stdout(&output), output.status.code())
    };
    let third = (0..3).find(|number| ![leader, follower].contains(number)).unwrap();
    for from in 0..3 {
        wait_until("three that live", || members(&cluster, from, "-status=alive").0.lines().count() == 4);
        assert_eq!(members(&cluster, from, "-status=failed"), (String::new(), Some(2)));
    }
    cluster.kill(third);
    for from in [leader, follower] {
        wait_until("the killed one to be missed", || members(&cluster, from, "-status=failed").0.lines().count() == 2);
        let (text, code) = members(&cluster, from, "-status=alive|failed");
        let row =
            |number: usize| text.lines().find(|line| line.starts_with(&format!("s{number} "))).unwrap().to_string();
        assert!(row(third).contains("failed  server") && row(leader).contains("alive   server"), "{text}");
        assert_eq!((text.lines().next().unwrap().split_whitespace().last(), code), (Some("Segment"), Some(0)));
    }
    let list = cluster[follower].get("/v1/agent/members").json();
    let names: Vec<&str> = list.as_array().unwrap().iter().map(|member| member["Name"].as_str().unwrap()).collect();
    assert_eq!(names, ["s0", "s1", "s2"]);
    assert_eq!(list[third]["Status"], 4);
    let info = support::stdout(&cluster[follower].run(&["info"]));
    assert!(info.contains("consul:\n") && info.contains("\n\tleader = false\n"), "{info}");
}

#[test]
fn a_new_server_joins_by_snapshot_and_a_stopped_leader_hands_over() {
    let mut cluster = Cluster::bootstrap();
    let http = cluster.http(0);
    // So much data that the servers delete the log before the checkpoint. Then a new server needs a snapshot.
    let value = "v".repeat(400_000);
    for number in 0..150 {
        assert!(put(http, &format!("big/{number}"), &value));
    }
    wait_until("a checkpoint that lets the log go", || {
        (0..3).all(|n| stat(cluster.http(n), "raft", "log_bytes").parse::<u64>().is_ok_and(|bytes| bytes < 50_000_000))
    });
    cluster.start_another(&[]);
    wait_until("four voters", || {
        let peers = request(cluster.http(3), "GET", "/v1/status/peers", &[], b"");
        peers.is_ok_and(|peers| peers.json().as_array().is_some_and(|peers| peers.len() == 4))
    });
    wait_until("the data at the new server", || get(cluster.http(3), "big/0").as_deref() == Some(&*value));
    assert!(cluster[3].log().contains("receiving a snapshot"));
    cluster.wait_for_one_truth();

    let leader = cluster.leader();
    let stopped = cluster.stop(leader);
    assert!(stopped.log().contains("handing over the lead"), "{}", stopped.log());
    assert!(!stopped.log().contains("could not hand over"), "{}", stopped.log());
    let other = *cluster.agents.keys().next().unwrap();
    assert!(put(cluster.http(other), "k", "1"), "the new leader takes writes at once");
}

#[test]
fn an_operator_sees_moves_the_lead_and_removes_a_server_from_any_server() {
    let mut cluster = Cluster::bootstrap();
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let agent = &cluster[follower];
    let peers = support::stdout(&agent.run(&["operator", "raft", "list-peers"]));
    assert_eq!(peers.lines().count(), 4, "{peers}");
    assert_eq!(peers.lines().filter(|line| line.contains("  leader  ")).count(), 1, "{peers}");

    let servers = agent.get("/v1/operator/raft/configuration").json()["Servers"].as_array().unwrap().clone();
    let id = |node: usize| {
        let server = servers.iter().find(|server| server["Node"] == format!("s{node}")).unwrap();
        server["ID"].as_str().unwrap().to_string()
    };
    let moved = agent.run(&["operator", "raft", "transfer-leader", &format!("-id={}", id(follower))]);
    assert!(moved.status.success(), "{}", support::stderr(&moved));
    // The new leader has responded, and the old one may not have heard of it yet.
    wait_until("the old leader to follow", || cluster.leader() == follower);
    assert_eq!(
        agent.request("POST", "/v1/operator/raft/transfer-leader?id=00000000-0000-0000-0000-000000000001", b"").status,
        500
    );

    let third = (0..3).find(|number| *number != leader && *number != follower).unwrap();
    cluster.kill(third);
    let removed = cluster[leader].run(&["operator", "raft", "remove-peer", &format!("-id={}", id(third))]);
    assert_eq!(
        support::stdout(&removed),
        format!("Removed peer with id \"{}\"\n", id(third)),
        "{}",
        support::stderr(&removed)
    );
    assert_eq!(cluster[leader].get("/v1/status/peers").json().as_array().unwrap().len(), 2);
    assert!(put(cluster.http(leader), "k", "1"));
    assert_eq!(cluster[leader].request("DELETE", "/v1/operator/raft/peer", b"").status, 400);
}

#[test]
fn a_backup_of_any_server_is_restored_through_any_other_and_all_have_the_same_then() {
    let mut cluster = Cluster::bootstrap();
    assert!(put(cluster.http(0), "k", "before"));
    let leader = cluster.leader();
    let followers: Vec<usize> = (0..3).filter(|number| *number != leader).collect();
    let (first, second) = (cluster.http(followers[0]), cluster.http(followers[1]));
    // The backup contains everything that the leader has acknowledged.
    assert!(put(cluster.http(leader), "k", "at the backup"));
    let backup = request(first, "GET", "/v1/snapshot", &[], b"").unwrap();
    assert_eq!(backup.status, 200);
    assert!(put(cluster.http(leader), "k", "after") && put(cluster.http(leader), "more", "after"));
    let highest = request(second, "GET", "/v1/kv/?keys", &[], b"").unwrap().index();

    let restored = request(second, "PUT", "/v1/snapshot", &[], &backup.body).unwrap();
    assert_eq!((restored.status, restored.text().as_str()), (200, ""));
    assert!(restored.index() > highest && restored.index() < highest + (1 << 40), "it is the cluster's own");
    for http in cluster.all() {
        assert_eq!((get(http, "k").as_deref(), get(http, "more")), (Some("at the backup"), None));
    }
    cluster.wait_for_one_truth();
    for number in cluster.kill_all() {
        cluster.start(number);
    }
    cluster.wait_for_leader();
    assert_eq!(get(cluster.http(0), "k").as_deref(), Some("at the backup"));
    cluster.wait_for_one_truth();

    // The last server returns its own data if the client accepts stale data.
    (0..2).for_each(|number| cluster.kill(number));
    let http = cluster.http(2);
    let stale = || request(http, "GET", "/v1/snapshot?stale", &[], b"").unwrap();
    wait_until("it to notice", || stale().header("X-Consul-KnownLeader") == Some("false"));
    assert_eq!(stale().status, 200);
    let fresh = request(http, "GET", "/v1/snapshot", &[], b"").unwrap();
    assert_eq!(fresh.status, 500, "it cannot know whether it is behind");
}
