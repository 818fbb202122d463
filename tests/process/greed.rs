//! Greedy clients open many connections, or never read their responses. The server must still work for the others.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use quorate::world::real;
use quorate_network::rpc;
use serde_json::json;
use uuid::Uuid;

use crate::process::telemetry::metrics;
use crate::support::{Agent, Connection, free_port, program_after, request, wait_until};

/// Random bytes, which cannot be compressed.
fn noise(length: usize) -> Vec<u8> {
    let mut number = 88_172_645_463_325_252_u64;
    let mut next = || {
        number ^= number << 13;
        number ^= number >> 7;
        number ^= number << 17;
        // JSON can contain these letters and digits, too.
        b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"[(number >> 32) as usize % 64]
    };
    (0..length).map(|_| next()).collect()
}

/// About 1,000 blocking queries used to take all open files, and then the log could not continue.
#[test]
fn whoever_takes_all_connections_leaves_the_log_its_files() {
    // This test itself needs many open files.
    real::process::raise_open_files().unwrap();
    let dir = tempfile::tempdir().unwrap();
    let [server, gossip] = [(); 2].map(|()| free_port());
    let args = [
        "-server",
        "-bootstrap",
        "-bind=127.0.0.1",
        &format!("-data-dir={}", dir.path().display()),
        &format!("-server-port={server}"),
        &format!("-serf-lan-port={gossip}"),
        "-hcl=limits = { http_max_conns_per_client = 10000 }",
        "-hcl=raft_logstore = { wal = { segment_size_mb = 8 } }",
    ];
    let agent = Agent::spawn_by(program_after("ulimit -n 1024"), &args);
    agent.wait_for_leader();

    let mut writer = Connection::open(agent.http).unwrap();
    let query = b"GET /v1/kv/k?index=1000000&wait=10m HTTP/1.1\r\nHost: localhost\r\n\r\n";
    let waiting: Vec<TcpStream> = (0..1000).map_while(|_| TcpStream::connect(agent.http).ok()).collect();
    // The server closes the connections for which it has no room.
    waiting.iter().for_each(|mut stream| drop(stream.write_all(query)));
    wait_until("the queries to wait", || {
        let agent_self = writer.request("GET", "/v1/agent/self", b"").unwrap().json();
        agent_self["Stats"]["state"]["blocked_queries"].as_str().unwrap().parse::<usize>().unwrap() > 250
    });
    let writes = move || {
        let value = noise(500 * 1024);
        for number in 0..100 {
            let response = writer.request("PUT", &format!("/v1/kv/{number}"), &value).unwrap();
            assert_eq!(response.text().trim(), "true", "write {number}");
        }
    };
    real::block_on(|world| async move {
        let nodes = (0..600).map(|number| {
            let port = if number % 2 == 0 { server } else { gossip };
            let identity = rpc::RpcIdentity::new(Uuid::from_u128(number));
            rpc::RpcClient::new(&world, &identity, SocketAddr::from(([127, 0, 0, 1], port)), None)
        });
        let nodes: Vec<rpc::RpcClient> = nodes.collect();
        // Nodes respond to this unknown call with an error, and the connections stay open.
        join_all(nodes.iter().map(|node| node.call(200, Bytes::new(), Duration::from_secs(30)))).await;
        let writing = thread::spawn(writes);
        while !writing.is_finished() {
            world.sleep(Duration::from_millis(10)).await;
        }
        writing.join().unwrap();
    })
    .unwrap();
}

/// A transaction that read all keys 128 times used to take 4 GB.
#[test]
fn a_transaction_that_reads_too_much_does_nothing() {
    let agent = Agent::start(&["-dev"]);
    assert_eq!(agent.put("/v1/kv/large", noise(500 * 1024)).status, 200);
    let read = r#"{"KV": {"Verb": "get-tree", "Key": ""}}"#;
    let write = r#"{"KV": {"Verb": "set", "Key": "written", "Value": ""}}"#;
    for first in [read, write] {
        let refused = agent.put("/v1/txn", format!("[{first}, {}]", [read; 100].join(", ")));
        assert_eq!(refused.status, 413, "{first}");
        assert!(refused.text().contains("read them in parts"), "{}", refused.text());
    }
    assert_eq!(agent.get("/v1/kv/written").status, 404);
}

/// Registers a service with 200 KiB of tags.
fn register_large(agent: &Agent, checks: usize) -> crate::support::Response {
    let check = |number| json!({"CheckID": format!("c{number}"), "ServiceID": "large"});
    let service = json!({"Service": "large", "Tags": ["t".repeat(200 << 10)]});
    let all = json!({"Node": "n", "Address": "10.0.0.1", "Service": service, "Checks": Vec::from_iter((0..checks).map(check))});
    agent.put("/v1/catalog/register", all.to_string())
}

#[test]
fn an_answer_that_is_too_large_to_remember_is_given_once() {
    let agent = Agent::start(&["-dev"]);
    assert_eq!(register_large(&agent, 0).status, 200);
    let get = r#"{"Service": {"Verb": "get", "Node": "n", "Service": {"ID": "large"}}}"#;
    let body = format!(r#"[{{"KV": {{"Verb": "set", "Key": "k", "Value": ""}}}}, {}]"#, [get; 40].join(", "));
    let id = [("X-Quorate-Request-Id", "6ba7b810-9dad-11d1-80b4-00c04fd430c8/1")];
    let send = || request(agent.http, "PUT", "/v1/txn", &id, body.as_bytes()).unwrap().status;
    assert_eq!(send(), 200);
    let index = agent.get("/v1/kv/k").index();
    assert_eq!((send(), agent.get("/v1/kv/k").index()), (504, index));
}

#[test]
fn a_registration_cannot_copy_large_tags_into_thousands_of_checks() {
    let agent = Agent::start(&["-dev"]);
    assert_eq!(register_large(&agent, 20).status, 200);
    let refused = register_large(&agent, 2_000);
    assert!(refused.text().contains("register them in parts"), "{refused:?}");
}

#[test]
fn odd_checks_neither_grow_nor_stop_nor_keep_their_service_from_the_catalog() {
    let agent = Agent::start(&["-dev"]);
    let headers = serde_json::Value::from_iter((0..25_000).map(|number| (format!("h{number}"), json!([""]))));
    let url = format!("http://{}/", agent.http);
    let ttl = |id| json!({"CheckID": id, "TTL": "1h"});
    let alias = |id| json!({"CheckID": id, "AliasService": "ring"});
    for service in [
        json!({"Name": "tags", "Tags": ["t".repeat(200 << 10)], "Checks": [ttl("t1"), ttl("t2"), ttl("t3")]}),
        json!({"Name": "ring", "Checks": [alias("a1"), alias("a2")]}),
        json!({"Name": "headers", "Check": {"HTTP": url, "Interval": "1s", "Status": "passing", "Header": headers}}),
    ] {
        let response = agent.put("/v1/agent/service/register", service.to_string());
        assert_eq!(response.status, 200, "{}: {}", service["Name"], response.text());
    }
    (0..100).for_each(|_| assert_eq!(agent.put("/v1/agent/check/pass/t1", "").status, 200));
    let check = |id: &str| agent.get("/v1/agent/checks").json()[id].take();
    assert!(check("a1")["Output"].as_str().unwrap().len() <= 4_096);
    wait_until("the probe to fail", || check("service:headers")["Status"] == "critical");
}

#[test]
fn large_answers_that_nobody_reads_are_counted_until_their_clients_are_gone() {
    let agent = Agent::start(&["-dev"]);
    // More than a connection can buffer.
    let (value, output) = (noise(500 * 1024), String::from_utf8(noise(60 * 1024)).unwrap());
    for number in 0..14 {
        assert_eq!(agent.put(&format!("/v1/kv/{number}"), &value).status, 200);
    }
    for number in 0..110 {
        let check = format!(r#"{{"Name": "c", "Status": "passing", "Output": "{output}"}}"#);
        let node = format!(r#"{{"Node": "n{number}", "Address": "10.0.0.1", "Check": {check}}}"#);
        assert_eq!(agent.put("/v1/catalog/register", node).status, 200);
    }
    let held = || metrics(&agent)["quorate_http_held_bytes"];
    let transaction = r#"[{"KV": {"Verb": "get-tree", "Key": ""}}]"#;
    for (asked, body) in [("GET /v1/health/state/any", ""), ("PUT /v1/txn", transaction)] {
        let mut stream = TcpStream::connect(agent.http).unwrap();
        let length = body.len();
        let request = format!("{asked} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\n\r\n{body}");
        stream.write_all(request.as_bytes()).unwrap();
        let mut status = [0; 12];
        stream.read_exact(&mut status).unwrap();
        assert_eq!(&status, b"HTTP/1.1 200", "{asked}");
        // Chunks count only once the connection's buffers are full.
        wait_until(&format!("the response to {asked} to be counted"), || held() > 0.0);
        drop(stream);
        wait_until("the client to be missed", || held() == 0.0);
    }
}
