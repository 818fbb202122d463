//! Calls of etcd's API. The first byte chooses the call and its format, and the rest is its request, or the frames of a
//! connection with HTTP/2.

#![no_main]

use std::cell::RefCell;

use libfuzzer_sys::fuzz_target;
use quorate_fuzz::{ETCD, Node};

/// Each call by its path in gRPC and in the gateway.
const CALLS: [(&str, &str); 24] = [
    ("etcdserverpb.KV/Range", "kv/range"),
    ("etcdserverpb.KV/Put", "kv/put"),
    ("etcdserverpb.KV/DeleteRange", "kv/deleterange"),
    ("etcdserverpb.KV/Txn", "kv/txn"),
    ("etcdserverpb.KV/Compact", "kv/compaction"),
    ("etcdserverpb.Watch/Watch", "watch"),
    ("etcdserverpb.Lease/LeaseGrant", "lease/grant"),
    ("etcdserverpb.Lease/LeaseRevoke", "lease/revoke"),
    ("etcdserverpb.Lease/LeaseKeepAlive", "lease/keepalive"),
    ("etcdserverpb.Lease/LeaseTimeToLive", "lease/timetolive"),
    ("etcdserverpb.Auth/Authenticate", "auth/authenticate"),
    ("etcdserverpb.Maintenance/HashKV", "maintenance/hashkv"),
    ("v3lockpb.Lock/Lock", "lock/lock"),
    ("v3lockpb.Lock/Unlock", "lock/unlock"),
    ("v3electionpb.Election/Campaign", "election/campaign"),
    ("v3electionpb.Election/Proclaim", "election/proclaim"),
    ("v3electionpb.Election/Leader", "election/leader"),
    ("v3electionpb.Election/Observe", "election/observe"),
    ("v3electionpb.Election/Resign", "election/resign"),
    ("etcdserverpb.Auth/UserAdd", "auth/user/add"),
    ("etcdserverpb.Auth/UserGrantRole", "auth/user/grant"),
    ("etcdserverpb.Auth/RoleAdd", "auth/role/add"),
    ("etcdserverpb.Auth/RoleGrantPermission", "auth/role/grant"),
    ("etcdserverpb.Auth/RoleDelete", "auth/role/delete"),
];

thread_local! {
    static NODE: RefCell<Node> = RefCell::new(Node::start());
}

fuzz_target!(|data: &[u8]| {
    let _bound = quorate_fuzz::Bound::NODE.enforce(data.len());
    let Some((choice, request)) = data.split_first() else { return };
    let (grpc, gateway) = CALLS[usize::from(choice % 32) % CALLS.len()];
    let post = |path: &str, kind: &str, body: &[u8]| {
        let headers =
            format!("Host: fuzz\r\nConnection: close\r\nGrpc-Encoding: gzip\r\nContent-Type: application/{kind}");
        let head = format!("POST /{path} HTTP/1.1\r\n{headers}\r\nContent-Length: {}\r\n\r\n", body.len());
        [head.as_bytes(), body].concat()
    };
    let framed = |is_compressed: u8| [&[is_compressed], &(request.len() as u32).to_be_bytes()[..], request].concat();
    let bytes = match choice / 32 {
        0 => post(grpc, "grpc", request),
        1 | 2 => post(grpc, "grpc", &framed(0)),
        6 => post(grpc, "grpc", &framed(1)),
        // The preface, and empty settings.
        7 => [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0", request].concat(),
        _ => post(&format!("v3/{gateway}"), "json", request),
    };
    NODE.with_borrow_mut(|node| {
        node.ask_at(ETCD, &bytes);
        node.must_run();
    });
});
