//! Users and roles beside tokens. `tests/run programs logins` compares the rest with a real etcd.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::{ACL, Etcd, UNAVAILABLE};
use crate::support::{request, wait_until};

/// The password `secret`, as the C library hashes it at the lowest cost.
const HASH: &str = "$2a$04$quoratequoratequoratee3sH1r8c.OvIDeMtj4UdkcP2REBQtc6S";
const DENIED: &str = "etcdserver: permission denied";

impl Etcd {
    pub(super) fn auth(&self, path: &str, body: Value) -> Value {
        let response = self.call(&format!("auth/{path}"), body);
        assert!(response["header"].is_string(), "{path}: {response}");
        response
    }

    /// Adds a user whose role has the same name, and may use the keys with that prefix.
    pub(super) fn add_user(&self, name: &str, kind: &str) {
        let [key, end] = ["/", "0"].map(|last| STANDARD.encode(format!("{name}{last}")));
        self.auth("user/add", json!({"name": name, "hashedPassword": STANDARD.encode(HASH)}));
        self.auth("role/add", json!({"name": name}));
        self.auth("user/grant", json!({"user": name, "role": name}));
        self.auth("role/grant", json!({"name": name, "perm": {"permType": kind, "key": key, "range_end": end}}));
    }

    pub(super) fn log_in(&mut self, name: &str, password: &str) {
        let response = self.auth("authenticate", json!({"name": name, "password": password}));
        self.token = response["token"].as_str().unwrap().into();
    }

    pub(super) fn with_users() -> Etcd {
        let etcd = Etcd::start(&[]);
        etcd.add_user("root", "READ");
        etcd.add_user("shop", "READWRITE");
        etcd.add_user("inbox", "WRITE");
        etcd.auth("enable", json!({}));
        etcd
    }
}

#[test]
fn users_guard_the_usage_of_their_keys_on_the_http_port() {
    let mut etcd = Etcd::with_users();
    etcd.log_in("root", "secret");
    for key in ["shop/a", "inbox/a"] {
        assert!(etcd.put(key, "v")["header"].is_string());
    }
    let names = |etcd: &Etcd| {
        let usage = etcd.agent.client(&etcd.token).get("/v1/usage?space=etcd");
        Vec::from_iter(usage["Prefixes"].as_array().unwrap().iter().map(|row| row["Prefix"].clone()))
    };
    assert_eq!(names(&etcd).len(), 2);
    etcd.log_in("shop", "secret");
    assert_eq!(names(&etcd), ["shop/"]);
    etcd.log_in("inbox", "secret");
    assert!(names(&etcd).is_empty(), "the permission to write includes no reading");
    etcd.token.clear();
    assert!(names(&etcd).is_empty());
}

#[test]
fn auth_enable_closes_the_port_but_not_its_metrics() {
    let mut etcd = Etcd::with_users();
    etcd.token.clear();
    for path in ["kv/put", "kv/range", "lease/leases", "maintenance/snapshot", "auth/user/list", "auth/disable"] {
        assert_eq!(etcd.call(path, json!({"key": "aw=="}))["message"], "etcdserver: user name is empty", "{path}");
    }
    assert_eq!(request(etcd.port, "GET", "/metrics", &[], b"").unwrap().status, 200);
    assert_eq!(["/v1/snapshot", "/v1/etcd/keys"].map(|path| etcd.agent.get(path).status), [403; 2]);
    etcd.log_in("inbox", "secret");
    assert!(etcd.put("inbox/a", &"v".repeat(500_000))["header"].is_string());
    for path in ["kv/put", "kv/range", "kv/deleterange", "maintenance/snapshot", "auth/disable"] {
        let body = json!({"key": STANDARD.encode("inbox/a"), "prev_kv": true});
        assert_eq!(etcd.call(path, body)["message"], DENIED, "{path}");
    }
    etcd.log_in("root", "secret");
    let backup = etcd.snapshot();
    assert_eq!(etcd.agent.put("/v1/snapshot?overwrite", &backup).status, 403);
    etcd.auth("disable", json!({}));
    assert_eq!(etcd.agent.put("/v1/snapshot?undo-revocations", &backup).status, 200);
    etcd.log_in("shop", "secret");
    assert_eq!(etcd.put("other", "")["message"], DENIED);
}

#[test]
fn the_log_names_the_user_and_the_permission_of_a_refused_call_or_watch() {
    let mut etcd = Etcd::with_users();
    etcd.log_in("shop", "secret");
    assert_eq!(etcd.put("other", "")["message"], DENIED);
    etcd.log_in("inbox", "secret");
    let mut watch = etcd.watch(&[json!({"create_request": {"key": STANDARD.encode("inbox/a")}})]);
    assert_eq!(watch.next().unwrap()["canceled"], true);
    for words in
        [[r#"user "shop""#, r#"etcd_key:write on "other""#], [r#"user "inbox""#, r#"etcd_key:read on "inbox/a""#]]
    {
        wait_until(words[0], || etcd.agent.log().lines().any(|line| words.iter().all(|word| line.contains(word))));
    }
    assert!(!etcd.agent.log().contains(&etcd.token));
}

#[test]
fn a_new_password_ends_the_logins_and_watches_of_the_old_one() {
    let mut etcd = Etcd::with_users();
    etcd.log_in("shop", "secret");
    let old = etcd.token.clone();
    let mut watch = etcd.watch(&[json!({"create_request": {"key": STANDARD.encode("shop/a")}})]);
    assert_eq!(watch.next().unwrap().get("canceled"), None);
    etcd.log_in("root", "secret");
    etcd.auth("user/changepw", json!({"name": "shop", "password": "another"}));
    etcd.put("shop/a", "hidden");
    assert_eq!(watch.next().unwrap()["error"]["grpc_code"], UNAVAILABLE);
    etcd.token = old;
    let resumed = etcd.watch(&[json!({"create_request": {"key": STANDARD.encode("shop/a")}})]).next().unwrap();
    assert_eq!(resumed["cancel_reason"], "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token");
    assert_eq!(etcd.put("shop/a", "")["message"], "etcdserver: invalid auth token");
    assert_eq!(etcd.call("auth/authenticate", json!({"name": "shop", "password": "secret"}))["code"], 3);
    wait_until("the report", || etcd.agent.log().contains("wrong password of user"));
    etcd.log_in("shop", "another");
    assert!(etcd.put("shop/a", "")["header"].is_string());
}

#[test]
fn no_login_outlives_auth_disable_and_a_user_without_a_password_gets_none() {
    let mut etcd = Etcd::with_users();
    etcd.log_in("root", "secret");
    etcd.auth("user/add", json!({"name": "certified", "options": {"no_password": true}}));
    etcd.auth("user/add", json!({"name": "empty"}));
    let change = |name: &str| json!({"name": name, "hashedPassword": STANDARD.encode(HASH)});
    assert_eq!(etcd.call("auth/user/changepw", change("certified"))["code"], 9);
    for password in ["secret", "!", ""] {
        assert_eq!(etcd.call("auth/authenticate", json!({"name": "certified", "password": password}))["code"], 3);
    }
    etcd.auth("user/changepw", change("empty"));
    etcd.auth("disable", json!({}));
    etcd.auth("enable", json!({}));
    assert_eq!(etcd.put("a", "")["message"], "etcdserver: invalid auth token");
    etcd.log_in("empty", "secret");
}

#[test]
fn under_default_deny_root_neither_opens_the_cluster_nor_gets_its_tokens() {
    let mut etcd = Etcd::start(&[ACL]);
    let weak = etcd.token_with(r#"etcd_key_prefix "" { policy = "write" } acl = "read""#);
    etcd.add_user("root", "READ");
    etcd.log_in("root", weak["SecretID"].as_str().unwrap());
    assert_eq!(etcd.call("auth/role/add", json!({"name": "shop"}))["message"], DENIED);
    etcd.log_in("root", "secret");
    etcd.add_user("shop", "READ");
    etcd.auth("enable", json!({}));
    assert!(etcd.call("auth/disable", json!({}))["message"].as_str().unwrap().contains("acl.default_policy"));
    assert_eq!(etcd.call("maintenance/snapshot", json!({}))["message"], DENIED);
    let headers = [("X-Consul-Token", etcd.token.as_str())];
    assert_eq!(request(etcd.agent.http, "GET", "/v1/snapshot", &headers, b"").unwrap().status, 403);
    let slow = STANDARD.encode(HASH.replace("$04$", "$31$"));
    assert_eq!(etcd.call("auth/user/add", json!({"name": "slow", "hashedPassword": slow}))["code"], 3);
}
