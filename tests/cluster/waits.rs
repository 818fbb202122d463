//! Blocking queries and large lists on three real servers.

use std::net::SocketAddr;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::support::cluster::{put, stat};
use crate::support::records::Records;
use crate::support::{Cluster, Connection, HANG, Response, request, stderr, wait_until};

fn ask(http: SocketAddr, path: &str) -> Response {
    request(http, "GET", path, &[], b"").unwrap_or_else(|e| panic!("GET {path}: {e}"))
}

/// Starts a query, and returns when it waits at the server.
fn waiting(http: SocketAddr, path: String) -> JoinHandle<Response> {
    let before = stat(http, "state", "blocked_queries");
    let query = thread::spawn(move || Connection::open(http).unwrap().request("GET", &path, b"").unwrap());
    wait_until("the query to block", || stat(http, "state", "blocked_queries") != before);
    query
}

#[test]
fn b5_a_query_that_waits_at_any_server_is_answered_by_a_change_at_any_other() {
    let mut cluster = Cluster::bootstrap();
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let (at_leader, at_follower) = (cluster.http(leader), cluster.http(follower));
    put(at_leader, "web/key1", "0");
    for (waits, writes) in [(at_leader, at_follower), (at_follower, at_leader), (at_follower, at_follower)] {
        let before = ask(waits, "/v1/kv/web/key1");
        let query = waiting(waits, format!("/v1/kv/web/key1?index={}&wait=60s", before.index()));
        put(writes, "web/other", "does not wake it");
        let value = format!("after {}", before.index());
        put(writes, "web/key1", &value);
        let response = query.join().unwrap();
        assert!(response.index() > before.index());
        assert_eq!(ask(waits, "/v1/kv/web/key1?raw").text(), value);
    }

    // A wait at a follower continues after the leader has died, and the next leader never responds with a lower index.
    let before = ask(at_follower, "/v1/kv/web/key1");
    let query = waiting(at_follower, format!("/v1/kv/web/key1?index={}&wait=60s", before.index()));
    cluster.kill(leader);
    wait_until("a write under a new leader", || put(at_follower, "web/key1", "after the election"));
    let response = query.join().unwrap();
    assert!(response.status == 200 && response.index() > before.index());
    let unchanged = ask(at_follower, &format!("/v1/kv/web/key1?index={}&wait=10ms", response.index()));
    assert_eq!((unchanged.status, unchanged.index()), (200, response.index()), "time is up: the same again");
}

#[test]
fn a_server_without_a_leader_sends_bookmarks_only_to_stale_streams() {
    let mut cluster = Cluster::bootstrap();
    let alone = cluster.follower();
    let [mut fresh, mut bounded, mut stale] =
        ["", "max_stale=1s", "stale"].map(|mode| Records::open(cluster.http(alone), mode));
    (0..3).filter(|number| *number != alone).for_each(|number| cluster.kill(number));
    assert!([&mut fresh, &mut bounded, &mut stale].into_iter().all(|stream| stream.next(HANG).is_some()));
    assert_eq!(stale.next(HANG).unwrap()["Type"], "bookmark");
    assert_eq!([fresh, bounded].map(|mut stream| stream.next(Duration::from_millis(500))), [None, None]);
}

#[test]
fn b8_a_table_that_is_imported_at_one_server_is_read_cheaply_at_all() {
    let cluster = Cluster::bootstrap();
    let number = cluster.follower();
    let follower = cluster.http(number);
    let rows: Vec<_> = (0..3000)
        .map(|row| serde_json::json!({"key": format!("tables/{:02}/{row:05}", row % 20), "flags": 0, "value": "MSwyLDM="}))
        .collect();
    let agent = &cluster[number];
    let imported = agent.run_with(&["kv", "import", "-"], &serde_json::to_vec(&rows).unwrap());
    assert!(imported.status.success(), "{}", stderr(&imported));

    let tables: Vec<Response> = cluster.all().into_iter().map(|http| ask(http, "/v1/kv/tables/07/?recurse")).collect();
    for table in &tables {
        assert_eq!(table.json().as_array().unwrap().len(), 150);
        assert_eq!((table.index(), table.text()), (tables[0].index(), tables[0].text()), "the same at every server");
    }
    // A query with the index from another server waits, because nothing has changed.
    put(follower, "tables/08/x", "beside");
    for http in cluster.all() {
        let again = ask(http, &format!("/v1/kv/tables/07/?recurse&index={}&wait=5ms", tables[0].index()));
        assert_eq!(again.index(), tables[0].index(), "another table's change is not this one's");
    }
}
