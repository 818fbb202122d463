//! A client that takes too much hurts only itself, on both protocols of a real agent.

use std::io::Write;
use std::net::TcpStream;

use serde_json::json;

use crate::process::etcd::{ACL, Etcd};
use crate::support::grpc::{Grpc, field, framed};
use crate::support::{raw_request, request, wait_until};

const MIB: usize = 1 << 20;

fn metric(etcd: &Etcd, name: &str, resource: &str) -> usize {
    etcd.agent.client("root").metric(&format!("quorate_budget_{name}{{resource={resource:?}}}")).unwrap() as usize
}

fn put(key: &[u8], size: usize) -> Vec<u8> {
    [field(1, key), field(2, &vec![7; size])].concat()
}

fn watch(key: &[u8]) -> Vec<u8> {
    framed(&field(1, &field(1, key)))
}

#[test]
fn a_burst_of_renewals_or_of_new_watches_is_answered_whole() {
    let etcd = Etcd::start(&[]);
    etcd.call("lease/grant", json!({"TTL": 600, "ID": 7}));
    for (name, message) in [("Lease/LeaseKeepAlive", framed(&[8, 7])), ("Watch/Watch", watch(b"k"))] {
        let mut client = Grpc::open(etcd.port, "");
        let stream = client.begin(name);
        client.allow(stream);
        (0..10_000).for_each(|_| client.send(stream, &message));
        assert!((0..10_000).all(|_| client.message(stream).is_some()), "{name}");
    }
}

#[test]
fn a_connection_with_a_stream_for_each_of_many_watches_can_still_write() {
    let etcd = Etcd::start(&[]);
    let mut client = Grpc::open(etcd.port, "");
    client.call("KV/Put", &put(b"k", 1)).unwrap();
    let streams = Vec::from_iter((0..4_200_u32).map(|key| {
        let stream = client.begin("Watch/Watch");
        client.send(stream, &watch(&key.to_be_bytes()));
        stream
    }));
    assert!(streams.iter().all(|stream| client.message(*stream).is_some()));
    client.call("KV/Put", &put(&4_199_u32.to_be_bytes(), 9)).unwrap();
    assert!(client.message(streams[4_199]).unwrap().ends_with(&[7; 9]));
}

#[test]
fn canceled_watches_keep_no_waits_although_their_client_does_not_read() {
    let etcd = Etcd::start(&[]);
    let mut client = Grpc::open(etcd.port, "");
    let (create, cancel) = (field(1, &[field(1, b"k"), vec![7 << 3, 1]].concat()), field(2, &[1 << 3, 1]));
    let stream = client.begin("Watch/Watch");
    client.send(stream, &[framed(&create), framed(&cancel)].concat().repeat(2_300));
    assert!((0..1_000).all(|_| client.message(stream).is_some()));
    let waits = &etcd.agent.get("/v1/agent/self").json()["Stats"]["state"]["blocked_queries"];
    assert!(waits.as_str().unwrap().parse::<usize>().unwrap() < 20, "{waits}");
}

#[test]
fn a_transaction_cannot_compare_the_same_keys_thousands_of_times() {
    let etcd = Etcd::start(&[]);
    (0..200).for_each(|key| drop(etcd.put(&key.to_string(), "v")));
    let all = json!({"key": "AA==", "range_end": "AA==", "target": "VERSION", "result": "GREATER", "version": 0});
    let txn = |count| json!({"success": vec![json!({"request_txn": {"compare": vec![&all; 60]}}); count]});
    assert_eq!(etcd.call("kv/txn", txn(2))["succeeded"], true);
    let refusal = etcd.call("kv/txn", txn(60));
    assert!(refusal["message"].as_str().is_some_and(|text| text.contains("too often")), "{:.200}", refusal.to_string());
}

#[test]
fn watchers_that_do_not_read_delay_no_other_connection() {
    let etcd = Etcd::start(&[]);
    let [mut stalled, mut healthy] = [(); 2].map(|()| Grpc::open(etcd.port, ""));
    for _ in 0..300 {
        let stream = stalled.begin("Watch/Watch");
        stalled.send(stream, &watch(b"k"));
    }
    assert!((0..300).all(|number| stalled.message(1 + 2 * number).is_some()));
    let stream = healthy.begin("Watch/Watch");
    healthy.allow(stream);
    healthy.send(stream, &watch(b"k"));
    healthy.message(stream).unwrap();
    for _ in 0..2 {
        healthy.call("KV/Put", &put(b"k", MIB)).unwrap();
        assert!(healthy.message(stream).unwrap().len() > MIB);
        wait_until("the others to wait", || metric(&etcd, "waiting", "answer_bytes") > 200);
    }
    assert!(metric(&etcd, "used", "answer_bytes") <= 100 * MIB);
    drop(stalled);
    wait_until("their memory to be free", || metric(&etcd, "used", "answer_bytes") == 0);
}

#[test]
fn unfinished_requests_leave_room_for_the_writes_of_another_connection() {
    let etcd = Etcd::start(&[]);
    let (mut greedy, beginning) = (Grpc::open(etcd.port, ""), &framed(&put(b"k", MIB))[..20_000]);
    for _ in 0..200 {
        let stream = greedy.begin("KV/Put");
        greedy.send(stream, beginning);
    }
    greedy.flush();
    wait_until("some to be refused", || metric(&etcd, "refusals_total", "request_bytes") > 0);
    assert!(metric(&etcd, "used", "request_bytes") <= 48 * MIB);
    assert!(Grpc::open(etcd.port, "").call("KV/Put", &put(b"k", MIB)).is_some());
    assert_eq!(etcd.agent.put("/v1/kv/k", vec![7; MIB / 2]).status, 200);
    assert!(greedy.call("KV/Put", &put(b"k", 10)).is_some(), "its own small requests go on");
}

#[test]
fn the_watches_of_one_connection_leave_waits_for_others() {
    let etcd = Etcd::start(&[]);
    let (mut greedy, long) = (Grpc::open(etcd.port, ""), watch(&[b'k'; 16_000]));
    let stream = greedy.begin("Watch/Watch");
    greedy.allow(stream);
    let is_refused = |response: Vec<u8>| response.ends_with(b"too many requests");
    (0..2_400).for_each(|_| greedy.send(stream, &long));
    let created = (0..2_400).position(|_| is_refused(greedy.message(stream).unwrap()));
    assert_eq!(created, Some(37_500 / 16));
    assert!(!is_refused(Grpc::open(etcd.port, "").call("Watch/Watch", &long[5..]).unwrap()));
    assert_eq!(etcd.agent.get("/v1/kv/k?index=1&wait=10ms").status, 404);
}

#[test]
fn a_client_without_rights_is_refused_before_its_body_has_come() {
    let etcd = Etcd::start(&[ACL]);
    etcd.put("wait for", "the tokens");
    let head = |line: &str, token: &str| {
        let headers = format!("Host: localhost\r\nAuthorization: Bearer {token}\r\nExpect: 100-continue");
        format!("{line} HTTP/1.1\r\n{headers}\r\nContent-Length: 500000\r\n\r\n")
            .replace("Authorization: Bearer \r\n", "")
    };
    for (line, token, text) in [
        ("PUT /v1/kv/a", "", "lacks the right key:write on \"a\""),
        ("PUT /v1/txn", "", "Permission denied"),
        ("PUT /v1/catalog/register", "wrong", "ACL not found"),
        ("PUT /v1/agent/service/register", "", "Permission denied"),
    ] {
        let response = raw_request(etcd.agent.http, head(line, token).as_bytes()).unwrap();
        assert!(
            response.status == 403 && response.text().contains(text),
            "{line}: {} {}",
            response.status,
            response.text()
        );
    }
    let refused = request(etcd.port, "POST", "/v3/kv/txn", &[], &vec![b'x'; MIB]).unwrap();
    assert_eq!(refused.json()["error"], "etcdserver: user name is empty");
    let mut stranger = Grpc::open(etcd.port, "");
    let stream = stranger.begin("KV/Put");
    stranger.send(stream, &framed(&put(b"k", MIB))[..100]);
    assert_eq!(stranger.message(stream), None);
    let stream = stranger.begin("Watch/Watch");
    stranger.send(stream, &watch(b"k"));
    assert!(stranger.message(stream).unwrap().ends_with(b"user name is empty"));
    assert_eq!(stranger.message(stream), None);

    // Anybody may try to log in, so these bodies are read: within the share of one anonymous client.
    let login = head("POST /v1/acl/login", "");
    let open = |_| TcpStream::connect(etcd.agent.http).and_then(|mut it| it.write_all(login.as_bytes()).map(|()| it));
    let _unfinished: Vec<TcpStream> = (0..150).map(open).collect::<Result<_, _>>().unwrap();
    wait_until("some to wait", || metric(&etcd, "waiting", "request_bytes") > 0);
    assert!(metric(&etcd, "used", "request_bytes") <= 48 * MIB);
    assert!(Grpc::open(etcd.port, "root").call("KV/Put", &put(b"k", MIB)).is_some());
}

#[test]
fn what_would_grow_too_much_is_refused_before_it_is_built() {
    let etcd = Etcd::start(&[]);
    let refused = etcd.agent.put("/v1/catalog/register", format!(r#"{{"Checks": [{}{{}}]}}"#, "{},".repeat(170_000)));
    assert!(refused.status == 413 && refused.text().contains("too many objects"), "{}", refused.text());
    let refused = etcd.call("kv/txn", json!({"compare": vec![json!({}); 30_000]}));
    assert_eq!(refused["error"], "etcdserver: too many operations in txn request");

    etcd.put("a", &"x".repeat(MIB));
    let mut operations = vec![json!({"request_range": {"key": "YQ=="}}); 100];
    let refused = etcd.call("kv/txn", json!({"success": operations}));
    assert!(refused["error"].as_str().unwrap().contains("read no key twice"), "{refused}");
    assert_eq!(etcd.call("kv/txn", json!({"success": operations[..3]}))["responses"].as_array().unwrap().len(), 3);
    // Every server applies a write, whatever becomes of its response.
    operations.push(json!({"request_put": {"key": "Yg=="}}));
    assert_eq!(etcd.call("kv/txn", json!({"success": operations}))["error"], "etcdserver: request timed out");
    assert_eq!(etcd.call("kv/range", json!({"key": "Yg=="}))["count"], "1");
}

#[test]
fn a_waiting_query_is_charged_for_its_filter_until_it_ends() {
    let etcd = Etcd::start(&[]);
    let target = "/v1/catalog/nodes?index=999999&filter=Node+matches+%60.%7B1,1000%7D%60";
    let mut waiting = TcpStream::connect(etcd.agent.http).unwrap();
    write!(waiting, "GET {target} HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    wait_until("the charge", || (16_000..100_000).contains(&metric(&etcd, "used", "decoded_bytes")));
    drop(waiting);
    wait_until("its end", || metric(&etcd, "used", "decoded_bytes") == 0);
}
