//! gRPC as its libraries send it.

use std::io::Read;

use flate2::Compression;
use flate2::read::GzEncoder;
use serde_json::json;

use super::{ACL, Etcd};
use crate::support::grpc::{Grpc, field, framed};
use crate::support::request;

const SERVING: [u8; 2] = [8, 1];

fn compressed_put(length: usize) -> Vec<u8> {
    let (put, mut packed) = ([field(1, b"a"), field(2, &vec![b'x'; length])].concat(), Vec::new());
    GzEncoder::new(&put[..], Compression::fast()).read_to_end(&mut packed).unwrap();
    [&[1], &framed(&packed)[1..]].concat()
}

#[test]
fn any_authority_is_answered() {
    let etcd = Etcd::start(&[]);
    let mut client = Grpc::open(etcd.port, "");
    for authority in ["#initially=[127.0.0.1:2379]", "127.0.0.1:1%2C127.0.0.1:2", "http://a:2379", "etcd.example"] {
        client.authority = authority;
        assert_eq!(client.call("/grpc.health.v1.Health/Check", b""), Some(SERVING.into()), "{authority}");
    }
    assert_eq!(client.call("/grpc.health.v1.Health/Check", &field(1, b"other")), None);
    assert_eq!(client.call("/grpc.health.v1.Health/Watch", b""), Some(SERVING.into()));
}

#[test]
fn a_stream_ends_at_its_deadline() {
    let etcd = Etcd::start(&[]);
    let body = json!({"create_request": {"key": "YQ=="}}).to_string();
    let watch = request(etcd.port, "POST", "/v3/watch", &[("Grpc-Timeout", "100m")], body.as_bytes()).unwrap();
    assert!(String::from_utf8_lossy(&watch.body).contains("context deadline exceeded"));
}

#[test]
fn what_a_request_unpacks_to_has_the_limits_of_a_request() {
    let etcd = Etcd::start(&[ACL]);
    etcd.token_with("");
    let put = |token, encoding, length| {
        let headers = [("Content-Type", "application/grpc"), ("Grpc-Encoding", encoding), ("Token", token)];
        let response = request(etcd.port, "POST", "/etcdserverpb.KV/Put", &headers, &compressed_put(length)).unwrap();
        response.header("Grpc-Message").map(String::from)
    };
    assert_eq!(put("root", "gzip", 1_500_000), None);
    assert_eq!(etcd.call("kv/range", json!({"key": "YQ=="}))["kvs"][0]["value"], "eHh4".repeat(500_000));
    assert_eq!(put("root", "gzip", 1_600_000).unwrap(), "etcdserver: request is too large");
    assert_eq!(put("", "gzip", 1_500_000).unwrap(), "etcdserver: user name is empty");
    assert!(put("root", "snappy", 10).unwrap().contains("not gzip"));
}

/// Only this limit bounds the unsent refusals for a client that does not read.
#[test]
fn the_streams_of_a_connection_follow_the_memory() {
    for (memory, streams) in [("256MiB", 4_096), ("16GiB", 200_000)] {
        let etcd = Etcd::start(&[&format!("-hcl=limits {{ memory = {memory:?} }}")]);
        assert_eq!(Grpc::open(etcd.port, "").max_streams(), streams);
    }
}
