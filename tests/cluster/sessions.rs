//! Sessions and locks on three real servers. Every server serves all requests, and no client loses its lock if the
//! leader dies.

use std::net::SocketAddr;
use std::thread;

use crate::support::cluster::local;
use crate::support::grpc::{Grpc, framed};
use crate::support::{Cluster, Response, free_port, request, wait_until};

/// Much longer than an election, even on a busy machine.
const TTL: &str = "10s";

fn put(http: SocketAddr, path: &str, body: &str) -> Response {
    request(http, "PUT", path, &[], body.as_bytes()).unwrap_or_else(|e| panic!("PUT {path}: {e}"))
}

fn create(http: SocketAddr, body: &str) -> (String, Option<u64>) {
    let created = put(http, "/v1/session/create", body);
    assert_eq!(created.status, 200, "{}", created.text());
    let lease = created.header("X-Quorate-Lease-Ms").map(|lease| lease.parse().unwrap());
    (created.json()["ID"].as_str().unwrap().to_string(), lease)
}

fn acquire(http: SocketAddr, key: &str, session: &str) -> (bool, Option<u64>) {
    let response = put(http, &format!("/v1/kv/{key}?acquire={session}"), session);
    assert_eq!(response.status, 200, "{}", response.text());
    (response.text() == "true", response.header("X-Quorate-Fence").map(|fence| fence.parse().unwrap()))
}

fn holder(http: SocketAddr, key: &str) -> (Option<String>, u64) {
    let entry = request(http, "GET", &format!("/v1/kv/{key}"), &[], b"").unwrap().json()[0].clone();
    (entry["Session"].as_str().map(String::from), entry["LockIndex"].as_u64().unwrap())
}

/// Renews a session at the first server that responds. Returns false if the session has ended.
fn renew(servers: &[SocketAddr], session: &str) -> bool {
    let mut renewed = None;
    wait_until("a renewal to be answered", || {
        renewed = servers.iter().find_map(|http| {
            let response = request(*http, "PUT", &format!("/v1/session/renew/{session}"), &[], b"").ok()?;
            match response.status {
                200 => Some(true),
                404 => Some(false),
                _ => None,
            }
        });
        renewed.is_some()
    });
    renewed.unwrap()
}

#[test]
fn a_lock_is_taken_renewed_and_given_up_through_any_server() {
    let cluster = Cluster::bootstrap();
    let (leader, follower) = (cluster.http(cluster.leader()), cluster.http(cluster.follower()));
    let (one, lease) = create(follower, &format!("{{\"TTL\": \"{TTL}\", \"LockDelay\": 0}}"));
    // Twice 10 s, minus 1 % for the clock of the server, 1 % for that of the client, and a margin.
    assert_eq!(lease, Some(19_593));
    let (two, _) = create(leader, "{\"LockDelay\": 0}");
    let (taken, fence) = acquire(leader, "lock", &one);
    assert!(taken && fence.is_some());
    assert_eq!(acquire(follower, "lock", &two), (false, None));
    assert_eq!(acquire(follower, "lock", &one), (true, fence), "taken again it has the same fence");
    assert!(renew(&[follower], &one));
    assert_eq!(put(follower, &format!("/v1/kv/lock?release={one}"), "").text(), "true");
    let (taken, second) = acquire(follower, "lock", &two);
    assert!(taken && second > fence, "fences rise: {fence:?}, {second:?}");
    assert_eq!(put(leader, &format!("/v1/session/destroy/{two}"), "").text(), "true");
    assert_eq!(holder(follower, "lock").0, None);
    assert!(!renew(&[follower], &two));
    let list = request(follower, "GET", "/v1/session/list", &[], b"").unwrap().json();
    assert_eq!(list.as_array().unwrap().len(), 1);
    wait_until("the session that nobody renews to end", || {
        request(leader, "GET", &format!("/v1/session/info/{one}"), &[], b"").unwrap().text().trim() == "[]"
    });
}

#[test]
fn no_holder_loses_its_lock_because_the_leader_is_killed() {
    let mut cluster = Cluster::bootstrap();
    let leader = cluster.leader();
    // Some sessions belong to the node of the killed server.
    let sessions: Vec<String> =
        (0..9).map(|number| create(cluster.http(number % 3), &format!("{{\"TTL\": \"{TTL}\"}}")).0).collect();
    let keys: Vec<String> = (0..sessions.len()).map(|number| format!("locks/{number}")).collect();
    for (key, session) in keys.iter().zip(&sessions) {
        assert!(acquire(cluster.http(leader), key, session).0);
    }
    let before: Vec<_> = keys.iter().map(|key| holder(cluster.http(leader), key)).collect();
    cluster.kill(leader);
    let left: Vec<SocketAddr> = cluster.all();
    // Longer than all leases of the killed leader.
    let holders: Vec<_> = sessions
        .iter()
        .cloned()
        .map(|session| {
            let left = left.clone();
            thread::spawn(move || {
                (0..12).all(|_| {
                    let renewed = renew(&left, &session);
                    thread::sleep(std::time::Duration::from_secs(1));
                    renewed
                })
            })
        })
        .collect();
    for holder in holders {
        assert!(holder.join().unwrap(), "a session that was renewed all the time has ended");
    }
    let after: Vec<_> = keys.iter().map(|key| holder(left[0], key)).collect();
    assert_eq!(after, before, "nobody lost a lock, and nobody took one again");
    // Without renewals, the leases end under the new leader.
    wait_until("the locks to be free", || keys.iter().all(|key| holder(left[1], key).0.is_none()));
    cluster.start(leader);
    cluster.wait_for_leader();
    cluster.wait_for_one_truth();
}

#[test]
fn a_leader_without_a_majority_renews_nothing() {
    let cluster = Cluster::bootstrap();
    let leader = cluster.leader();
    let (session, _) = create(cluster.http(leader), "{\"TTL\": \"1h\"}");
    assert!(renew(&[cluster.http(leader)], &session));
    for (number, agent) in &cluster.agents {
        if *number != leader {
            agent.signal("STOP");
        }
    }
    let response = put(cluster.http(leader), &format!("/v1/session/renew/{session}"), "");
    assert_eq!(response.status, 500, "it cannot know whether it still leads: {}", response.text());
    for (number, agent) in &cluster.agents {
        if *number != leader {
            agent.signal("CONT");
        }
    }
    wait_until("renewals again", || {
        put(cluster.http(leader), &format!("/v1/session/renew/{session}"), "").status == 200
    });
}

/// L11, G6: the holder dies, the leader dies, and a delay has to end. All waiters stay in the queue, in their order.
#[test]
fn waiters_for_a_lock_keep_their_order_though_the_leader_is_killed() {
    let mut cluster = Cluster::bootstrap();
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let http = cluster.http(follower);
    let (holder, _) = create(cluster.http(leader), "{\"TTL\": \"5s\", \"LockDelay\": \"1s\"}");
    assert!(acquire(http, "lock", &holder).0);
    let queue = || request(http, "GET", "/v1/lock/lock", &[], b"").unwrap().json()["Queue"].as_array().unwrap().len();
    let waiters: Vec<_> = (0..3)
        .map(|number| {
            let (session, _) = create(http, "{\"TTL\": \"1h\", \"LockDelay\": 0}");
            let path = format!("/v1/lock/lock?session={session}&wait=60s");
            let waiter = thread::spawn(move || {
                let granted = put(http, &path, "");
                assert_eq!(granted.status, 200, "{}", granted.text());
                let fence = granted.json()["Fence"].as_u64().unwrap();
                let path = format!("/v1/lock/lock?session={session}&fence={fence}");
                let freed = request(http, "DELETE", &path, &[], b"").unwrap();
                assert_eq!(freed.text(), "true", "it was held");
                fence
            });
            wait_until("a waiter to be in the queue", || queue() == number + 1);
            waiter
        })
        .collect();
    cluster.kill(leader);
    let fences: Vec<u64> = waiters.into_iter().map(|waiter| waiter.join().unwrap()).collect();
    assert!(fences.is_sorted_by(|one, next| one < next), "first come, first served: {fences:?}");
    assert_eq!(request(http, "GET", "/v1/lock/lock", &[], b"").unwrap().status, 404);
    cluster.start(leader);
    cluster.wait_for_leader();
    cluster.wait_for_one_truth();
}

#[test]
fn renewals_of_etcd_whose_answers_nobody_reads_leave_a_follower_its_link_to_the_leader() {
    let mut cluster = Cluster::bootstrap();
    let (follower, port) = (cluster.follower(), free_port());
    cluster.kill(follower);
    cluster.start_with(follower, &[&format!("-hcl=ports {{ etcd = {port} }}")]);
    let read = || cluster[follower].get("/v1/kv/none").status == 404;
    wait_until("the follower", read);
    let etcd = local(port);
    wait_until("a lease", || Grpc::open(etcd, "").call("Lease/LeaseGrant", &[8, 120, 16, 7]).is_some());
    let mut greedy = Grpc::open(etcd, "");
    let renewals = framed(&[8, 7]).repeat(64);
    // The first responses use up the window of the connection.
    for _ in 0..500 {
        let stream = greedy.begin("Lease/LeaseKeepAlive");
        greedy.send(stream, &renewals);
        greedy.flush();
        wait_until("a read", read);
    }
}

#[test]
fn a_follower_does_not_call_a_transaction_refused_whose_answer_is_too_large() {
    let cluster = Cluster::bootstrap();
    let follower = &cluster[cluster.follower()];
    let service = serde_json::json!({"Service": "large", "Tags": ["t".repeat(200 << 10)]});
    let registration = serde_json::json!({"Node": "n", "Address": "10.0.0.1", "Service": service}).to_string();
    wait_until("the service", || follower.put("/v1/catalog/register", &registration).status == 200);
    let get = r#"{"Service": {"Verb": "get", "Node": "n", "Service": {"ID": "large"}}}"#;
    let body = format!(r#"[{{"KV": {{"Verb": "set", "Key": "k", "Value": ""}}}}, {}]"#, [get; 80].join(", "));
    // A client agent adds such an id.
    for id in [&[][..], &[("X-Quorate-Request-Id", "6ba7b810-9dad-11d1-80b4-00c04fd430c8/1")]] {
        let response = request(follower.http, "PUT", "/v1/txn", id, body.as_bytes()).unwrap();
        assert_eq!(response.status, 504, "{:.200}", response.text());
    }
    wait_until("the key", || follower.get("/v1/kv/k").status == 200);
}
