//! Who may make each call after `auth enable`, and the status of each refusal.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::Etcd;
use crate::support::grpc::{field, framed};
use crate::support::request;

/// Who is the first to be allowed. Each has the permissions of those before it.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
enum Least {
    Stranger,
    /// A user without any permission.
    Login,
    /// A user who may read the keys `shop/`.
    Reader,
    /// A user who may also write them.
    Writer,
    Root,
}
use Least::{Login, Reader, Root, Stranger, Writer};

/// Each call with its path at the gateway, and what its request has beside [`fields`]. The lease 1 has the key `shop/a`,
/// and the lease 2 has none. The permissions are those in the source of etcd 3.7, but for the list of members.
const CALLS: &[(&str, &str, &str, Least)] = &[
    ("KV/Range", "kv/range", "", Reader),
    ("KV/RangeStream", "/etcdserverpb.KV/RangeStream", "", Reader),
    ("KV/Put", "kv/put", r#""lease": 1"#, Writer),
    ("KV/Txn", "kv/txn", r#""compare": [{"key": "c2hvcC9h"}]"#, Reader),
    ("KV/Txn", "kv/txn", r#""failure": [{"request_put": {"key": "c2hvcC9h"}}]"#, Writer),
    ("KV/DeleteRange", "kv/deleterange", r#""key": "c2hvcC9i""#, Writer),
    ("KV/Compact", "kv/compaction", r#""revision": 1"#, Root),
    ("Watch/Watch", "watch", r#""create_request": {"key": "c2hvcC9h"}"#, Reader),
    ("Lease/LeaseGrant", "lease/grant", r#""TTL": 600"#, Login),
    ("Lease/LeaseKeepAlive", "lease/keepalive", r#""ID": 1"#, Writer),
    ("Lease/LeaseKeepAlive", "lease/keepalive", r#""ID": 2"#, Login),
    ("Lease/LeaseTimeToLive", "lease/timetolive", r#""ID": 1"#, Login),
    ("Lease/LeaseTimeToLive", "lease/timetolive", r#""ID": 1, "keys": true"#, Reader),
    ("Lease/LeaseLeases", "lease/leases", "", Reader),
    ("Lock/Lock", "lock/lock", r#""name": "c2hvcC9s", "lease": 1"#, Writer),
    ("Lock/Unlock", "lock/unlock", r#""key": "c2hvcC9i""#, Writer),
    ("Election/Campaign", "election/campaign", r#""name": "c2hvcC9s", "lease": 1"#, Writer),
    ("Election/Leader", "election/leader", r#""name": "c2hvcC9s""#, Reader),
    ("Election/Observe", "election/observe", r#""name": "c2hvcC9s""#, Reader),
    ("Election/Proclaim", "election/proclaim", r#""leader": {"key": "c2hvcC9h", "rev": 2}"#, Writer),
    ("Election/Resign", "election/resign", r#""leader": {"key": "c2hvcC9i", "rev": 2}"#, Writer),
    ("Lease/LeaseRevoke", "lease/revoke", r#""ID": 1"#, Writer),
    ("Lease/LeaseRevoke", "lease/revoke", r#""ID": 2"#, Login),
    ("Cluster/MemberList", "cluster/member/list", "", Stranger),
    ("Maintenance/Status", "maintenance/status", "", Stranger),
    ("Maintenance/Alarm", "maintenance/alarm", "", Login),
    ("Maintenance/Alarm", "maintenance/alarm", r#""action": "DEACTIVATE""#, Root),
    ("Maintenance/Defragment", "maintenance/defragment", "", Root),
    ("Maintenance/MoveLeader", "maintenance/transfer-leadership", "", Root),
    ("Maintenance/Hash", "maintenance/hash", "", Root),
    ("Maintenance/HashKV", "maintenance/hashkv", "", Root),
    ("Maintenance/Snapshot", "maintenance/snapshot", "", Root),
    ("Health/Check", "/grpc.health.v1.Health/Check", "", Stranger),
    ("Health/Watch", "/grpc.health.v1.Health/Watch", "", Stranger),
    ("Auth/Authenticate", "auth/authenticate", r#""name": "shop", "password": "secret""#, Stranger),
    ("Auth/AuthStatus", "auth/status", "", Stranger),
    ("Auth/AuthEnable", "auth/enable", "", Root),
    ("Auth/UserAdd", "auth/user/add", "", Root),
    ("Auth/UserChangePassword", "auth/user/changepw", "", Root),
    ("Auth/UserGet", "auth/user/get", "", Root),
    ("Auth/UserGet", "auth/user/get", r#""name": "shop""#, Writer),
    ("Auth/UserList", "auth/user/list", "", Root),
    ("Auth/RoleAdd", "auth/role/add", "", Root),
    ("Auth/RoleGet", "auth/role/get", "", Root),
    ("Auth/RoleGet", "auth/role/get", r#""role": "shop""#, Writer),
    ("Auth/RoleList", "auth/role/list", "", Root),
    ("Auth/RoleGrantPermission", "auth/role/grant", r#""perm": {"key": "c2hvcC9h"}"#, Root),
    ("Auth/RoleRevokePermission", "auth/role/revoke", "", Root),
    ("Auth/UserGrantRole", "auth/user/grant", "", Root),
    ("Auth/UserRevokeRole", "auth/user/revoke", "", Root),
    ("Auth/RoleDelete", "auth/role/delete", "", Root),
    ("Auth/UserDelete", "auth/user/delete", "", Root),
    ("Auth/AuthDisable", "auth/disable", "", Root),
];

/// Each call takes the fields that it knows.
fn fields(own: &str, leader: &Value) -> Value {
    let mut all =
        json!({"key": STANDARD.encode("shop/a"), "name": "new", "user": "new", "role": "new", "targetID": leader});
    let own: serde_json::Map<String, Value> = serde_json::from_str(&format!("{{{own}}}")).unwrap();
    all.as_object_mut().unwrap().extend(own);
    all
}

/// The code of gRPC. At the gateway, the HTTP status must fit it.
fn code(etcd: &Etcd, path: &str, body: &Value) -> u64 {
    let headers = [("Grpc-Metadata-Token", etcd.token.as_str()), ("Content-Type", "application/grpc")];
    if path.starts_with('/') {
        let message = if path.contains("Health") { Vec::new() } else { field(1, b"shop/a") };
        // This stream ends only at its deadline.
        let deadline = path.ends_with("Watch").then_some(("Grpc-Timeout", "1S"));
        let headers = Vec::from_iter(headers.into_iter().chain(deadline));
        let response = request(etcd.port, "POST", path, &headers, &framed(&message)).unwrap();
        return response.header("Grpc-Status").map_or(0, |code| code.parse().unwrap());
    }
    if ["watch", "election/observe"].contains(&path) {
        let first = etcd.begin(path, std::slice::from_ref(body)).next().unwrap();
        // As in etcd, a refused watch leaves its stream open.
        return match first["result"]["cancel_reason"].as_str() {
            Some(reason) if reason.contains("code = InvalidArgument") => 3,
            Some(reason) if reason.contains("code = PermissionDenied") => 7,
            Some(reason) => panic!("{reason}"),
            None => first["code"].as_u64().unwrap_or(0),
        };
    }
    let response = request(etcd.port, "POST", &format!("/v3/{path}"), &headers[..1], body.to_string().as_bytes());
    let response = response.unwrap();
    match response.status {
        200 if !response.text().contains("\"error\"") => 0,
        400 if response.json()["message"] == "etcdserver: user name is empty" => 3,
        403 => response.json()["code"].as_u64().unwrap(),
        status => panic!("{path}: {status} {}", response.text()),
    }
}

#[test]
fn every_call_needs_the_permission_that_it_needs_in_etcd() {
    let mut etcd = Etcd::with_users();
    etcd.log_in("root", "secret");
    let metrics = etcd.agent.get("/v1/agent/metrics?format=prometheus").text();
    let calls =
        metrics.lines().filter_map(|line| line.strip_prefix("quorate_etcd_calls_total{call=\"")?.split('"').next());
    assert_eq!(BTreeSet::from_iter(calls), BTreeSet::from_iter(CALLS.iter().map(|(call, ..)| *call)));

    for name in ["nobody", "reader"] {
        etcd.add_user(name, "READ");
    }
    etcd.auth("user/revoke", json!({"name": "nobody", "role": "nobody"}));
    let perm = json!({"key": STANDARD.encode("shop/"), "range_end": STANDARD.encode("shop0")});
    etcd.auth("role/grant", json!({"name": "reader", "perm": perm}));
    for id in [1, 2] {
        etcd.call("lease/grant", json!({"ID": id, "TTL": 600}));
    }
    etcd.call("kv/put", json!({"key": STANDARD.encode("shop/a"), "lease": 1}));
    let leader = etcd.call("maintenance/status", json!({}))["leader"].take();
    let mut tokens = vec![(Stranger, String::new())];
    for (who, name) in [(Login, "nobody"), (Reader, "reader"), (Writer, "shop"), (Root, "root")] {
        etcd.log_in(name, "secret");
        tokens.push((who, etcd.token.clone()));
    }
    for (call, path, own, min) in CALLS {
        for (who, token) in tokens.iter().filter(|(who, _)| who <= min) {
            etcd.token.clone_from(token);
            let expected = match who {
                _ if who == min => 0,
                Stranger => 3,
                _ => 7,
            };
            assert_eq!(code(&etcd, path, &fields(own, &leader)), expected, "{call} with {own} by {who:?}");
        }
    }
}
