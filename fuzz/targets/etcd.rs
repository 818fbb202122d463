//! Calls of etcd's API. The first byte chooses the call and its format, and the rest is its request.

#![no_main]

use std::cell::RefCell;

use libfuzzer_sys::fuzz_target;
use quorate_fuzz::{ETCD, Node};

/// Each call by its path in gRPC and in the gateway.
const CALLS: [(&str, &str); 11] = [
    ("KV/Range", "kv/range"),
    ("KV/Put", "kv/put"),
    ("KV/DeleteRange", "kv/deleterange"),
    ("KV/Txn", "kv/txn"),
    ("KV/Compact", "kv/compaction"),
    ("Watch/Watch", "watch"),
    ("Lease/LeaseGrant", "lease/grant"),
    ("Lease/LeaseRevoke", "lease/revoke"),
    ("Lease/LeaseKeepAlive", "lease/keepalive"),
    ("Lease/LeaseTimeToLive", "lease/timetolive"),
    ("Auth/Authenticate", "auth/authenticate"),
];

thread_local! {
    static NODE: RefCell<Node> = RefCell::new(Node::start());
}

fuzz_target!(|data: &[u8]| {
    let Some((choice, request)) = data.split_first() else { return };
    let (grpc, gateway) = CALLS[usize::from(choice % 32) % CALLS.len()];
    let (path, kind, body) = match choice / 32 {
        0 => (format!("/etcdserverpb.{grpc}"), "grpc", request.to_vec()),
        1 | 2 => {
            let length = (request.len() as u32).to_be_bytes();
            (format!("/etcdserverpb.{grpc}"), "grpc", [&[0], &length[..], request].concat())
        }
        _ => (format!("/v3/{gateway}"), "json", request.to_vec()),
    };
    let headers = format!("Host: fuzz\r\nConnection: close\r\nContent-Type: application/{kind}");
    let head = format!("POST {path} HTTP/1.1\r\n{headers}\r\nContent-Length: {}\r\n\r\n", body.len());
    NODE.with_borrow_mut(|node| {
        node.ask_at(ETCD, &[head.as_bytes(), &body].concat());
        node.must_run();
    });
});
