//! etcd's API on a real agent, through its JSON gateway. `tests/run programs etcd` compares it with a real etcd.

mod grpc;
mod imports;
mod lists;
mod locks;
mod maintenance;
mod permissions;
mod users;

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::support::grpc::{Grpc, framed};
use crate::support::{Agent, HANG, free_port, quorate, request, stderr, stdout, wait_until};

pub const ACL: &str = r#"-hcl=acl { enabled = true default_policy = "deny" tokens { initial_management = "root" } }"#;
/// The code of gRPC after which clients resume their watches.
const UNAVAILABLE: u64 = 14;

pub struct Etcd {
    pub agent: Agent,
    pub port: SocketAddr,
    token: String,
}

impl Etcd {
    pub fn start(more: &[&str]) -> Etcd {
        Etcd::start_with(&[&["-dev"], more].concat())
    }

    fn start_with(args: &[&str]) -> Etcd {
        let port = free_port();
        let agent = Agent::start(&[args, &[&format!("-hcl=ports {{ etcd = {port} }}")]].concat());
        let etcd = Etcd { agent, port: ([127, 0, 0, 1], port).into(), token: "root".into() };
        let members = etcd.call("cluster/member/list", json!({}));
        assert!(
            members["members"][0]["clientURLs"].is_array(),
            "a client that syncs its endpoints now loses all of them"
        );
        wait_until("its readiness", || request(etcd.port, "GET", "/readyz", &[], b"").unwrap().status == 200);
        etcd
    }

    fn send(&self, path: &str, kind: &str, body: &[u8]) -> crate::support::Response {
        request(self.port, "POST", path, &[("Authorization", &self.token), ("Content-Type", kind)], body).unwrap()
    }

    pub fn call(&self, path: &str, body: Value) -> Value {
        let mut response = self.send(&format!("/v3/{path}"), "application/json", body.to_string().as_bytes()).json();
        response.get_mut("header").into_iter().for_each(|header| *header = header["revision"].take());
        response
    }

    pub fn put(&self, key: &str, value: &str) -> Value {
        self.call("kv/put", json!({"key": STANDARD.encode(key), "value": STANDARD.encode(value)}))
    }

    /// Begins a call, and returns the documents of its response. Dropping them closes the connection.
    fn begin(&self, path: &str, requests: &[Value]) -> impl Iterator<Item = Value> + use<> {
        let (body, mut stream) =
            (String::from_iter(requests.iter().map(Value::to_string)), TcpStream::connect(self.port).unwrap());
        let headers = format!("Host: localhost\r\nAuthorization: {}\r\nContent-Length: {}", self.token, body.len());
        write!(stream, "POST /v3/{path} HTTP/1.1\r\nConnection: close\r\n{headers}\r\n\r\n{body}").unwrap();
        stream.set_read_timeout(Some(HANG)).unwrap();
        let lines = BufReader::new(stream).lines().map(Result::unwrap).filter(|line| line.starts_with('{'));
        lines.map(|line| serde_json::from_str(&line).unwrap())
    }

    /// The results of a stream, each with its revision in place of its header, and its error.
    fn watch(&self, requests: &[Value]) -> impl Iterator<Item = Value> + use<> {
        self.begin("watch", requests).map(|mut document| {
            let Some(mut result) = document.get_mut("result").map(Value::take) else { return document };
            result["header"] = result["header"]["revision"].take();
            result
        })
    }

    /// The file of the call Snapshot.
    fn snapshot(&self) -> Vec<u8> {
        let blob = |message: Value| STANDARD.decode(message["result"]["blob"].as_str().unwrap()).unwrap();
        self.begin("maintenance/snapshot", &[]).flat_map(blob).collect()
    }

    fn restore(&self, backup: &[u8]) {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, backup).unwrap();
        let restored = self.agent.run(&["snapshot", "restore", file.path().to_str().unwrap()]);
        assert!(restored.status.success(), "{}", stderr(&restored));
    }

    /// A new token with these rules, once the management token works.
    fn token_with(&self, rules: &str) -> Value {
        wait_until("the first token", || self.call("lease/leases", json!({}))["header"].is_string());
        let name = format!("p{}", self.manage("GET", "/v1/acl/policies", Value::Null).as_array().unwrap().len());
        self.manage("PUT", "/v1/acl/policy", json!({"Name": name, "Rules": rules}));
        self.manage("PUT", "/v1/acl/token", json!({"Policies": [{"Name": name}]}))
    }

    fn manage(&self, method: &str, path: &str, body: Value) -> Value {
        request(self.agent.http, method, path, &[("X-Consul-Token", "root")], body.to_string().as_bytes())
            .unwrap()
            .json()
    }
}

fn row(key: &str, value: &str, (created, modified, version): (u8, u8, u8)) -> Value {
    let [created, modified, version] = [created, modified, version].map(|number| number.to_string());
    json!({"key": STANDARD.encode(key), "create_revision": created, "mod_revision": modified, "version": version, "value": STANDARD.encode(value)})
}

#[test]
fn the_key_space_has_its_own_keys_and_revisions() {
    let etcd = Etcd::start(&[]);
    etcd.agent.put("/v1/kv/a", "of Consul");
    assert_eq!(
        [etcd.put("a", "1"), etcd.put("a", "1"), etcd.put("b", "2")],
        ["2", "3", "4"].map(|at| json!({"header": at}))
    );
    assert_eq!(etcd.agent.get("/v1/kv/?keys").json(), json!(["a"]));
    let page = etcd.call("kv/range", json!({"key": "AA==", "rangeEnd": "AA==", "limit": 1}));
    assert_eq!(page, json!({"header": "4", "kvs": [row("a", "1", (2, 3, 2))], "more": true, "count": "2"}));
    let txn = json!({"compare": [{"key": "YQ==", "target": "MOD", "mod_revision": "2"}], "failure": [
        {"request_delete_range": {"key": "Yg=="}}, {"request_txn": {"success": [{"request_range": {"key": "YQ==", "revision": 2}}]}}]});
    let old = json!({"response_range": {"header": {"revision": "5"}, "kvs": [row("a", "1", (2, 2, 1))], "count": "1"}});
    let nested = json!({"response_txn": {"header": {}, "succeeded": true, "responses": [old]}});
    let deleted = json!({"response_delete_range": {"header": {"revision": "5"}, "deleted": "1"}});
    assert_eq!(etcd.call("kv/txn", txn), json!({"header": "5", "responses": [deleted, nested]}));
    assert_eq!(etcd.agent.get("/v1/etcd/keys?key=a").json()["Keys"][0]["Value"], "MQ==");
}

#[test]
fn no_header_of_a_watch_is_ahead_of_its_events() {
    let etcd = Etcd::start(&[]);
    // The second value makes a fragment, and ends a batch.
    for size in [800_000, 800_000, 600_000, 10] {
        etcd.put(&format!("a{size}"), &"x".repeat(size));
    }
    for (fragment, expected) in [(false, &["1", "3", "5"][..]), (true, &["1", "1", "3", "5"])] {
        let create = json!({"key": "YQ==", "range_end": "Yg==", "start_revision": 2, "fragment": fragment});
        let messages = etcd.watch(&[json!({"create_request": create})]).take(expected.len());
        assert_eq!(Vec::from_iter(messages.map(|mut message| message["header"].take())), expected);
    }
}

#[test]
fn a_watch_gets_the_compacted_revision_then_progress_then_the_end_of_a_lease() {
    let etcd = Etcd::start(&[]);
    etcd.put("a", "1");
    etcd.call("kv/deleterange", json!({"key": "YQ=="}));
    etcd.call("kv/compaction", json!({"revision": 3}));
    let from = |start: u8| json!({"create_request": {"key": "YQ==", "start_revision": start, "prev_kv": true}});
    let deletion =
        |at: &str| json!({"header": at, "events": [{"type": "DELETE", "kv": {"key": "YQ==", "mod_revision": at}}]});
    let late = Vec::from_iter(etcd.watch(&[from(2)]).take(2));
    assert_eq!(
        late,
        [json!({"header": "1", "created": true}), json!({"header": "3", "canceled": true, "compact_revision": "3"})]
    );
    let mut watch = etcd.watch(&[from(3), json!({"progress_request": {}})]).skip(1);
    assert_eq!(
        [watch.next().unwrap(), watch.next().unwrap()],
        [deletion("3"), json!({"header": "3", "watch_id": "-1"})]
    );
    assert_eq!(etcd.call("lease/grant", json!({"TTL": 5, "ID": 7})), json!({"header": "3", "ID": "7", "TTL": "5"}));
    etcd.call("kv/put", json!({"key": "YQ==", "lease": 7}));
    let ended = &watch.nth(1).unwrap()["events"][0];
    assert_eq!([&ended["kv"]["mod_revision"], &ended["prev_kv"]["lease"]], ["5", "7"]);
    assert_eq!(etcd.call("lease/keepalive", json!({"ID": 7}))["result"].get("TTL"), None);
    assert_eq!(etcd.call("lease/timetolive", json!({"ID": 7}))["TTL"], "-1");
}

#[test]
fn a_stop_ends_a_watch_and_it_resumes_after_the_restart_without_a_gap() {
    let data = tempfile::tempdir().unwrap();
    let args = ["-server", "-bootstrap", "-data-dir", data.path().to_str().unwrap()];
    let from = |start: u8| [json!({"create_request": {"key": "YQ==", "start_revision": start}})];
    let mut etcd = Etcd::start_with(&args);
    let mut watch = etcd.watch(&from(2)).skip(1);
    etcd.put("a", "1");
    assert_eq!(watch.next().unwrap()["events"], json!([{"kv": row("a", "1", (2, 2, 1))}]));
    etcd.put("a", "2");
    etcd.agent.signal("TERM");
    assert_eq!(watch.last().unwrap()["header"], Value::Null, "the last line is an error");
    etcd.agent.wait();

    let etcd = Etcd::start_with(&args);
    etcd.put("b", "other");
    let mut watch = etcd.watch(&[&from(3)[..], &[json!({"progress_request": {}})]].concat()).skip(1);
    assert_eq!(watch.next().unwrap()["events"], json!([{"kv": row("a", "2", (2, 3, 2))}]));
    assert_eq!(watch.next().unwrap(), json!({"header": "4", "watch_id": "-1"}));
}

#[test]
fn bad_requests_get_the_words_of_etcd() {
    let etcd = Etcd::start(&[]);
    let put = json!({"request_put": {"key": "YQ=="}});
    for (path, body, code, words) in [
        ("kv/put", json!({}), 3, "etcdserver: key is not provided"),
        ("kv/put", json!({"key": "YQ==", "lease": 9}), 5, "etcdserver: requested lease not found"),
        ("kv/put", json!({"key": "YQ==", "value": "A".repeat(2_200_000)}), 3, "etcdserver: request is too large"),
        ("kv/put", json!({"key": "?"}), 3, "the request is malformed: key: expected base64"),
        ("kv/txn", json!({"success": [put, put]}), 3, "etcdserver: duplicate key given in txn request"),
        (
            "kv/range",
            json!({"key": "YQ==", "revision": 9}),
            11,
            "etcdserver: mvcc: required revision is a future revision",
        ),
        ("auth/authenticate", json!({}), 9, "etcdserver: authentication is not enabled"),
        (
            "cluster/member/add",
            json!({}),
            12,
            "quorate does not have /v3/cluster/member/add: use quorate join, and quorate operator raft remove-peer",
        ),
    ] {
        assert_eq!(etcd.call(path, body), json!({"error": words, "code": code, "message": words}));
    }
    let deep = r#"{"success":[{"request_txn":"#.repeat(1_000);
    assert_eq!(etcd.send("/v3/kv/txn", "application/json", deep.as_bytes()).status, 400);
    for body in [&[0, 0xff, 0xff, 0xff, 0xff][..], &[0, 0, 0, 0, 1, 0xff], &[0, 0, 0, 0, 9, 1]] {
        assert_eq!(etcd.send("/etcdserverpb.KV/Txn", "application/grpc", body).header("Grpc-Status"), Some("3"));
    }
}

#[test]
fn a_token_has_only_its_keys_and_its_watch_ends_with_it() {
    let mut etcd = Etcd::start(&[ACL]);
    wait_until("the first token", || etcd.put("b", "secret")["header"].is_string());
    etcd.manage("PUT", "/v1/acl/policy", json!({"Name": "a", "Rules": r#"etcd_key_prefix "a" { policy = "write" }"#}));
    let token = etcd.manage("PUT", "/v1/acl/token", json!({"Policies": [{"Name": "a"}]}));
    let login = etcd.call("auth/authenticate", json!({"name": "any", "password": token["SecretID"]}));
    for (token, words) in [
        ("", "user name is empty"),
        ("unknown", "invalid auth token"),
        (login["token"].as_str().unwrap(), "permission denied"),
    ] {
        etcd.token = token.into();
        assert_eq!(
            etcd.call("kv/range", json!({"key": "YQ==", "range_end": "Yw=="}))["error"],
            format!("etcdserver: {words}")
        );
    }
    assert_eq!(etcd.call("kv/txn", json!({"failure": [{"request_range": {"key": "Yg=="}}]}))["code"], 7);
    let mut watch = etcd.watch(&[json!({"create_request": {"key": "YQ==", "range_end": "Yg=="}})]);
    assert_eq!(watch.next().unwrap()["created"], true);
    etcd.put("a", "1");
    assert_eq!(watch.next().unwrap()["events"][0]["kv"]["value"], "MQ==");
    etcd.manage("DELETE", &format!("/v1/acl/token/{}", token["AccessorID"].as_str().unwrap()), Value::Null);
    etcd.token = "root".into();
    etcd.put("a", "2");
    assert_eq!(watch.next().unwrap()["error"]["grpc_code"], UNAVAILABLE);
}

#[test]
fn open_streams_without_a_token_follow_the_default_token() {
    let mut etcd = Etcd::start(&[ACL]);
    let [old, new] = [(); 2].map(|()| etcd.token_with(r#"etcd_key "a" { policy = "write" }"#));
    let http = etcd.agent.http;
    let set_default = |token: &Value| {
        let body = json!({"Token": token}).to_string();
        let response = request(http, "PUT", "/v1/agent/token/default?token=root", &[], body.as_bytes());
        assert_eq!(response.unwrap().status, 200);
    };
    set_default(&old["SecretID"]);
    etcd.call("lease/grant", json!({"TTL": 600, "ID": 7}));
    let mut client = Grpc::open(etcd.port, "");
    let renewals = client.begin("Lease/LeaseKeepAlive");
    let mut renew = || {
        client.send(renewals, &framed(&[8, 7]));
        client.message(renewals).is_some()
    };
    etcd.token.clear();
    let mut watch = etcd.watch(&[json!({"create_request": {"key": "YQ=="}})]);
    assert!(watch.next().unwrap()["created"] == true && renew());
    etcd.token = "root".into();

    set_default(&new["SecretID"]);
    etcd.manage("DELETE", &format!("/v1/acl/token/{}", old["AccessorID"].as_str().unwrap()), Value::Null);
    etcd.put("a", "1");
    assert_eq!((watch.next().unwrap()["events"][0]["kv"]["value"].as_str(), renew()), (Some("MQ=="), true));

    set_default(&"".into());
    etcd.put("a", "2");
    assert_eq!((watch.next().unwrap()["error"]["grpc_code"].as_u64(), renew()), (Some(UNAVAILABLE), false));
}

#[test]
fn an_import_keeps_revisions_and_leases_and_goes_on_above_the_source() {
    let (source, target) = (Etcd::start(&[]), Etcd::start(&[]));
    source.call("lease/grant", json!({"TTL": 600, "ID": 7}));
    for batch in 0..2 {
        let put =
            |number| json!({"request_put": {"key": STANDARD.encode(format!("{batch}/{number}")), "lease": 7 * batch}});
        source.call("kv/txn", json!({"success": Vec::from_iter((0..120).map(put))}));
    }
    // Its client may still want to take a lock with it.
    target.call("lease/grant", json!({"TTL": 300, "ID": 7}));
    let import = || target.agent.run(&["etcd", "import", &format!("http://{}", source.port)]);
    assert!(stderr(&import()).contains("the lease 7 exists in this cluster too"));
    target.call("lease/revoke", json!({"ID": 7}));
    assert_eq!(stdout(&import()), "Imported 240 keys and 1 leases of revision 3. The revision is now 5\n");
    let [copy, original] =
        [&target, &source].map(|etcd| etcd.call("kv/range", json!({"key": "AA==", "range_end": "AA=="})));
    assert_eq!(copy["kvs"], original["kvs"]);
    assert_eq!(target.call("lease/timetolive", json!({"ID": 7}))["grantedTTL"], "600");
    assert!(stderr(&import()).contains("has 240 keys of etcd already"));
}

#[test]
fn an_import_above_the_quota_writes_nothing() {
    let (source, target) = (Etcd::start(&[]), Etcd::start(&[]));
    for key in ["a", "b", "c"] {
        source.call("kv/put", json!({"key": STANDARD.encode(key), "value": STANDARD.encode(vec![0; 600_000])}));
    }
    assert!(target.agent.run(&["operator", "cluster", "set", "-quota-bytes=1100000"]).status.success());
    let error = stderr(&target.agent.run(&["etcd", "import", &format!("http://{}", source.port)]));
    assert!(error.contains("nothing was copied") && error.contains("the storage quota leaves"), "{error}");
    assert_eq!(target.agent.get("/v1/etcd/keys").json()["Count"], 0);
}

#[test]
fn a_full_prefix_refuses_puts_without_an_alarm_and_stops_an_import() {
    let (source, target) = (Etcd::start(&[]), Etcd::start(&[]));
    let limit = |etcd: &Etcd| assert!(etcd.agent.run(&["quota", "set", "-space=etcd", "/a/", "1"]).status.success());
    limit(&source);
    assert!(source.put("/a/1", "v")["header"].is_string());
    let refused = source.put("/a/2", "v").to_string();
    assert!(refused.contains("etcdserver: mvcc: database space exceeded"), "{refused}");
    assert!(source.call("maintenance/alarm", json!({}))["alarms"].is_null());
    assert!(source.put("/b/1", "v")["header"].is_string());

    assert!(source.agent.run(&["quota", "delete", "-space=etcd", "/a/"]).status.success());
    for key in ["/a/2", "/a/3", "/a/4"] {
        source.call("kv/put", json!({"key": STANDARD.encode(key), "value": STANDARD.encode(vec![0; 1_200_000])}));
    }
    limit(&target);
    let error = stderr(&target.agent.run(&["etcd", "import", &format!("http://{}", source.port)]));
    assert!(error.contains(r#"the prefix "/a/" of the key space etcd"#), "{error}");
}

#[test]
fn the_limit_of_operations_can_be_raised() {
    for (settings, max) in [(&[][..], 128), (&["-hcl=etcd { max_txn_ops = 512 }"], 512)] {
        let etcd = Etcd::start(settings);
        let put = |number: usize| json!({"request_put": {"key": STANDARD.encode(number.to_string())}});
        let txn = |count| etcd.call("kv/txn", json!({"success": Vec::from_iter((0..count).map(put))}));
        assert_eq!(txn(max)["succeeded"], true);
        assert_eq!(txn(max + 1)["error"], "etcdserver: too many operations in txn request");
    }
}

#[test]
fn settings_that_cannot_work_are_refused() {
    let file = tempfile::Builder::new().suffix(".hcl").tempfile().unwrap();
    for (settings, words) in [
        ("ports { etcd = 2379 }", "only servers"),
        ("server = true ports { etcd = 8500 }", "collides with ports.http"),
        ("server = true ports { etcd = 2379 } etcd { max_txn_ops = 5000 }", "not between 128 and 4096"),
        ("server = true ports { etcd = 2379 } etcd { tls = true }", "TLS needs a certificate"),
        (r#"server = true ports { etcd = 2379 } tls { etcd { ca_file = "a" } }"#, "TLS needs a certificate"),
        (
            r#"server = true ports { etcd = 2379 } etcd { tls = false } tls { etcd { ca_file = "a" } }"#,
            "protect nothing",
        ),
        (r#"server = true ports { etcd = 2379 } etcd { certificate_tokens { a = "b" } }"#, "verify_incoming"),
    ] {
        std::fs::write(&file, format!("data_dir = \"data\" bind_addr = \"127.0.0.1\" {settings}")).unwrap();
        let said = stderr(&quorate(&["validate", file.path().to_str().unwrap()]));
        assert!(said.contains(words), "{said}");
    }
}
