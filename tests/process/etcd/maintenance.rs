//! What installers, probes and the scripts of an operator ask.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{ACL, Etcd};
use crate::support::{Response, noise, request, wait_until};

impl Etcd {
    fn get(&self, path: &str) -> Response {
        request(self.port, "GET", path, &[("Authorization", &self.token)], b"").unwrap()
    }
}

#[test]
fn an_empty_cluster_has_a_size_and_a_version_that_todays_clients_accept() {
    let etcd = Etcd::start(&[]);
    let status = etcd.call("maintenance/status", json!({}));
    assert_eq!(
        [&status["dbSize"], &status["version"], &etcd.get("/version").json()["etcdserver"]],
        ["1", "3.7.5", "3.7.5"]
    );
    assert_eq!(etcd.call("auth/status", json!({})).get("enabled"), None);
    let disarm = json!({"action": "DEACTIVATE", "alarm": "NOSPACE"});
    assert_eq!(etcd.call("maintenance/alarm", disarm), json!({"header": "1"}));
    let transfer = |id: &Value| etcd.call("maintenance/transfer-leadership", json!({"targetID": id}));
    assert_eq!(transfer(&status["leader"]), json!({}));
    assert_eq!(transfer(&json!(1))["error"], "etcdserver: bad leader transferee");
    let has = |line: &str| String::from_utf8_lossy(&etcd.get("/metrics").body).lines().any(|other| other == line);
    wait_until("the first leader", || has("etcd_server_leader_changes_seen_total 1"));
    assert!(has("etcd_server_has_leader 1"));
}

#[test]
fn probes_and_metrics_are_those_of_etcd() {
    let etcd = Etcd::start(&[r#"-hcl=raft_snapshot_interval = "1s""#]);
    assert_eq!(etcd.get("/livez").text(), "ok\n");
    assert_eq!(etcd.get("/livez?verbose").text(), "[+]serializable_read ok\nok\n");
    assert_eq!(etcd.get("/health").json(), json!({"health": "true"}));
    let metric = |start: &str| -> f64 {
        let page = etcd.get("/metrics").text();
        let line = page.lines().find(|line| line.starts_with(start)).expect(start);
        line.rsplit(' ').next().unwrap().parse().unwrap()
    };
    let syncs = metric("etcd_disk_wal_fsync_duration_seconds_count");
    for key in ["a", "a", "a", ""] {
        etcd.put(key, &"v".repeat(100_000));
    }
    assert!(metric("etcd_disk_wal_fsync_duration_seconds_count") >= syncs + 3.0);
    let put = r#"grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary""#;
    let handled = |code| metric(&format!(r#"grpc_server_handled_total{{grpc_code="{code}",{put}"#));
    assert_eq!(["OK", "InvalidArgument"].map(handled), [3.0, 1.0]);
    assert_eq!(metric(&format!("grpc_server_handling_seconds_count{{{put}")), 4.0);
    assert!((1e5..2e5).contains(&metric("etcd_mvcc_db_total_size_in_bytes")), "the quota does not count the history");
    wait_until("a checkpoint", || metric("etcd_disk_backend_commit_duration_seconds_count") > 0.0);
}

#[test]
fn a_snapshot_ends_as_etcdctl_demands_and_can_be_restored() {
    let etcd = Etcd::start(&[]);
    // It does not compress, so it takes several messages.
    etcd.call("kv/put", json!({"key": "YQ==", "value": STANDARD.encode(noise(1, 200_000))}));
    let rows = || etcd.call("kv/range", json!({"key": "YQ=="}))["kvs"].take();
    let (saved, file) = (rows(), etcd.snapshot());
    let (padded, sum) = file.split_at(file.len() - 32);
    assert!(padded.len() > 100_000 && padded.len().is_multiple_of(512) && sum == &Sha256::digest(padded)[..]);
    etcd.put("a", "later");
    etcd.restore(&file);
    assert!(rows() == saved);
}

#[test]
fn a_hash_depends_only_on_the_keys_of_its_revision() {
    let (etcd, twin) = (Etcd::start(&[]), Etcd::start(&[]));
    let hash = |etcd: &Etcd, revision: u8| etcd.call("maintenance/hashkv", json!({"revision": revision}));
    for (etcd, value) in [(&etcd, "1"), (&twin, "1"), (&etcd, "2"), (&twin, "other")] {
        etcd.put("a", value);
    }
    assert!(hash(&etcd, 2)["hash"].is_u64() && hash(&etcd, 2) == hash(&twin, 2));
    assert_ne!(hash(&etcd, 0)["hash"], hash(&twin, 0)["hash"]);
    etcd.call("kv/compaction", json!({"revision": 3}));
    assert_eq!([2, 4].map(|revision| hash(&etcd, revision)["code"].take()), [11, 11]);
    assert_eq!(hash(&etcd, 3)["compact_revision"], "3");
}

#[test]
fn the_right_to_all_keys_is_not_that_to_a_backup_the_lead_or_the_metrics() {
    let mut etcd = Etcd::start(&[ACL]);
    let keys = etcd.token_with(r#"etcd_key_prefix "" { policy = "write" }"#);
    let operator = etcd.token_with(r#"operator = "write" agent_prefix "" { policy = "read" }"#);
    let leader = json!({"targetID": etcd.call("maintenance/status", json!({}))["leader"]});
    for (token, denied, metrics) in [(keys, [true, true, false], 403), (operator, [true, false, true], 200)] {
        etcd.token = token["SecretID"].as_str().unwrap().into();
        let is_denied = |call| etcd.call(&format!("maintenance/{call}"), leader.clone())["code"] == 7;
        assert_eq!(["snapshot", "transfer-leadership", "hashkv"].map(is_denied), denied);
        assert_eq!(etcd.get("/metrics").status, metrics);
    }
    etcd.token.clear();
    assert_eq!(etcd.call("auth/status", json!({}))["enabled"], true);
    assert_eq!([etcd.get("/metrics").status, etcd.get("/livez").status], [403, 200]);
}
