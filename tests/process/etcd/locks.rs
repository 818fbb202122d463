//! The services Lock and Election.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::{ACL, Etcd};
use crate::support::{request, wait_until};

fn encoded(text: &str) -> String {
    STANDARD.encode(text)
}

fn decoded(value: &Value) -> String {
    String::from_utf8(STANDARD.decode(value.as_str().unwrap_or_default()).unwrap()).unwrap()
}

fn number(value: &Value) -> u64 {
    value.as_str().unwrap().parse().unwrap()
}

impl Etcd {
    fn with_leases(settings: &[&str], leases: &[i64]) -> Etcd {
        let etcd = Etcd::start(settings);
        for lease in leases {
            wait_until("a lease", || etcd.call("lease/grant", json!({"TTL": 600, "ID": lease}))["ID"].is_string());
        }
        etcd
    }

    /// The keys below `job/`, the holder first.
    fn queue(&self) -> Vec<String> {
        let range = json!({"key": encoded("job/"), "range_end": encoded("job0"), "sort_target": "CREATE"});
        self.call("kv/range", range)["kvs"].as_array().into_iter().flatten().map(|kv| decoded(&kv["key"])).collect()
    }

    fn applied(&self) -> u64 {
        number(&self.call("maintenance/status", json!({}))["raftAppliedIndex"])
    }

    /// Begins a call for `job`, and waits until it has put or found its key.
    fn enqueue(&self, path: &str, lease: i64, value: &str) -> impl Iterator<Item = Value> + use<> {
        let (before, key) = (self.applied(), format!("job/{}{:x}", if lease < 0 { "-" } else { "" }, lease.abs()));
        let response = self.begin(path, &[json!({"name": encoded("job"), "lease": lease, "value": encoded(value)})]);
        wait_until("the key", || self.applied() > before && self.queue().contains(&key));
        response
    }

    fn lock(&self, lease: i64) -> impl Iterator<Item = Value> + use<> {
        self.enqueue("lock/lock", lease, "")
    }

    fn unlock(&self, key: &str) -> u64 {
        number(&self.call("lock/unlock", json!({"key": encoded(key)}))["header"])
    }
}

#[test]
fn waiters_follow_a_lock_of_a_client_in_their_order_and_one_whose_lease_ends_gets_nothing() {
    let etcd = Etcd::with_leases(&[], &[26, 3, -26]);
    etcd.put("job/of a client", "");
    let [mut first, mut ended, mut last] = [26, 3, -26].map(|lease| etcd.lock(lease));
    assert_eq!(etcd.queue(), ["job/of a client", "job/1a", "job/3", "job/-1a"]);
    etcd.call("lease/revoke", json!({"ID": 3}));
    assert_eq!(ended.next().unwrap()["error"], "mutex: session is expired");
    for (holder, waiter, key) in [("job/of a client", &mut first, "job/1a"), ("job/1a", &mut last, "job/-1a")] {
        let (released, granted) = (etcd.unlock(holder), waiter.next().unwrap());
        assert_eq!((decoded(&granted["key"]), number(&granted["header"]["revision"])), (key.into(), released));
    }
    assert_eq!(etcd.call("lock/lock", json!({"name": "eA==", "lease": 3}))["code"], 5);
    let key = &etcd.call("lock/lock", json!({"name": "eA=="}))["key"];
    let lease = &etcd.call("kv/range", json!({"key": key}))["kvs"][0]["lease"];
    assert_eq!(etcd.call("lease/timetolive", json!({"ID": lease}))["grantedTTL"], "60");
}

#[test]
fn a_waiter_that_leaves_or_whose_deadline_passes_leaves_the_queue() {
    let etcd = Etcd::with_leases(&[], &[1, 2]);
    etcd.lock(1).next().unwrap();
    drop(etcd.lock(2));
    wait_until("the end of the waiter", || etcd.queue() == ["job/1"]);
    let body = json!({"name": encoded("job"), "lease": 2}).to_string();
    let late = request(etcd.port, "POST", "/v3/lock/lock", &[("Grpc-Timeout", "200m")], body.as_bytes()).unwrap();
    assert_eq!(late.json()["code"], 4);
    let revision = || etcd.call("kv/range", json!({"key": "eA=="}))["header"].take();
    wait_until("its put and its deletion", || revision() == "6");
    assert_eq!(etcd.queue(), ["job/1"]);
}

#[test]
fn a_repetition_enqueues_again_when_the_first_call_gives_up() {
    let etcd = Etcd::with_leases(&[], &[1, 2, 3]);
    etcd.lock(1).next().unwrap();
    let [abandoned, mut earlier, mut repeated, _other] = [2, 2, 2, 3].map(|lease| etcd.lock(lease));
    drop(abandoned);
    wait_until("the new key", || etcd.queue() == ["job/1", "job/3", "job/2"]);
    etcd.unlock("job/1");
    etcd.unlock("job/3");
    assert_eq!([&mut earlier, &mut repeated].map(|call| decoded(&call.next().unwrap()["key"])), ["job/2"; 2]);
}

#[test]
fn an_abandoned_call_that_arrives_late_takes_nothing_from_a_waiter_or_a_holder() {
    let etcd = Etcd::with_leases(&[], &[1, 2]);
    etcd.lock(1).next().unwrap();
    let mut repeated = etcd.enqueue("election/campaign", 2, "live");
    let row = || etcd.call("kv/range", json!({"key": encoded("job/2")}))["kvs"][0].take();
    let (before, body) = (row(), json!({"name": encoded("job"), "lease": 2}).to_string());
    let late = |path| request(etcd.port, "POST", path, &[("Grpc-Timeout", "200m")], body.as_bytes()).unwrap().json();
    assert_eq!([&late("/v3/lock/lock")["code"], &late("/v3/election/campaign")["code"]], [4, 4]);
    assert_eq!(row(), before);
    etcd.unlock("job/1");
    assert_eq!(repeated.next().unwrap()["leader"]["rev"], before["create_revision"]);
    drop(etcd.lock(2));
    late("/v3/lock/lock");
    assert_eq!([&row()["create_revision"], &row()["value"]], [&before["create_revision"], &before["value"]]);
}

#[test]
fn a_campaign_whose_key_is_deleted_enqueues_its_value_again_and_a_repetition_brings_its_own() {
    let etcd = Etcd::with_leases(&[], &[1, 2]);
    etcd.lock(1).next().unwrap();
    let mut waiter = etcd.enqueue("election/campaign", 2, "two");
    etcd.unlock("job/2");
    etcd.unlock("job/1");
    assert_eq!(decoded(&waiter.next().unwrap()["leader"]["key"]), "job/2");
    let value = || decoded(&etcd.call("election/leader", json!({"name": encoded("job")}))["kv"]["value"]);
    assert_eq!(value(), "two");
    etcd.enqueue("election/campaign", 2, "new").next().unwrap();
    assert_eq!(value(), "new");
}

#[test]
fn keys_of_one_revision_do_not_hold_a_lock_together() {
    let etcd = Etcd::with_leases(&[], &[2]);
    let puts = ["job/1", "job/2"].map(|key| json!({"request_put": {"key": encoded(key)}}));
    etcd.call("kv/txn", json!({"success": puts}));
    let mut second = etcd.lock(2);
    let released = etcd.unlock("job/1");
    // A call that has not created its key puts it again for the grant.
    assert_eq!(number(&second.next().unwrap()["header"]["revision"]), released + 1);
}

#[test]
fn a_restore_that_takes_the_holder_away_grants_nothing_to_a_later_waiter() {
    let etcd = Etcd::with_leases(&[], &[1, 2]);
    let backup = etcd.snapshot();
    etcd.lock(1).next().unwrap();
    let mut waiter = etcd.lock(2);
    etcd.restore(&backup);
    assert_eq!(waiter.next().unwrap()["error"], "mutex: session is expired");
}

#[test]
fn a_waiter_needs_the_rights_to_the_whole_queue_and_ends_with_its_token() {
    let mut etcd = Etcd::with_leases(&[ACL], &[1, 2]);
    etcd.lock(1).next().unwrap();
    let narrow = etcd.token_with(r#"etcd_key "job/2" { policy = "write" }"#);
    let wide = etcd.token_with(r#"etcd_key_prefix "job/" { policy = "write" }"#);
    etcd.token = narrow["SecretID"].as_str().unwrap().into();
    for path in ["lock/lock", "election/campaign", "election/leader", "election/observe"] {
        assert_eq!(etcd.call(path, json!({"name": encoded("job"), "lease": 2}))["code"], 7, "{path}");
    }
    assert_eq!(etcd.call("lock/unlock", json!({"key": encoded("job/1")}))["code"], 7);
    etcd.token = wide["SecretID"].as_str().unwrap().into();
    let (mut waiter, mut observer) = (etcd.lock(2), etcd.begin("election/observe", &[json!({"name": encoded("job")})]));
    assert_eq!(decoded(&observer.next().unwrap()["result"]["kv"]["key"]), "job/1");
    etcd.manage("DELETE", &format!("/v1/acl/token/{}", wide["AccessorID"].as_str().unwrap()), Value::Null);
    assert_eq!(waiter.next().unwrap()["error"], "etcdserver: invalid auth token");
    assert_eq!(observer.next().unwrap()["error"]["message"], "etcdserver: invalid auth token");
    etcd.token = "root".into();
    wait_until("the end of the waiter", || etcd.queue() == ["job/1"]);
}

#[test]
fn an_observer_sees_every_leader_and_value_and_a_former_leader_changes_nothing() {
    let (etcd, name) = (Etcd::with_leases(&[], &[1, 2]), json!({"name": encoded("job")}));
    assert_eq!(etcd.call("election/leader", name.clone())["error"], "election: no leader");
    let first = etcd.enqueue("election/campaign", 1, "one").next().unwrap()["leader"].take();
    assert_eq!(first, json!({"name": encoded("job"), "key": encoded("job/1"), "rev": "2", "lease": "1"}));
    let mut seen =
        etcd.begin("election/observe", std::slice::from_ref(&name)).map(|it| decoded(&it["result"]["kv"]["value"]));
    assert_eq!(seen.next().unwrap(), "one");
    let mut second = etcd.enqueue("election/campaign", 2, "two");
    let proclaim =
        |leader: &Value, value| etcd.call("election/proclaim", json!({"leader": leader, "value": encoded(value)}));
    proclaim(&first, "new");
    etcd.call("election/resign", json!({"leader": first}));
    let second = second.next().unwrap()["leader"].take();
    assert_eq!(decoded(&etcd.call("election/leader", name)["kv"]["value"]), "two");
    etcd.call("election/resign", json!({"leader": second}));
    etcd.enqueue("election/campaign", 1, "again").next().unwrap();
    assert_eq!(Vec::from_iter(seen.take(3)), ["new", "two", "again"]);

    for former in [&first, &json!({"key": encoded("job/9")})] {
        assert_eq!(proclaim(former, "late")["error"], "election: not leader");
        etcd.call("election/resign", json!({"leader": former}));
    }
    assert_eq!(etcd.queue(), ["job/1"]);
}
