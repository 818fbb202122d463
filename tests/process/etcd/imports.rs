//! `quorate etcd import` between two agents. `tests/run programs imports` has a real etcd, and kills both sides.

use super::*;
use crate::support::importer::Importer;

fn importer<'a>(source: &Etcd, target: &'a Etcd, flags: &str) -> Importer<'a> {
    Importer { target: &target.agent, protocol: "etcd", source: format!("{flags} http://{}", source.port) }
}

fn get(etcd: &Etcd, key: &str) -> Value {
    etcd.call("kv/range", json!({"key": STANDARD.encode(key)}))["kvs"][0].clone()
}

fn is_read_only(response: &Value) -> bool {
    response["error"].as_str().is_some_and(|error| error.contains("read-only copy"))
}

#[test]
fn a_copy_follows_read_only_until_its_cutover_and_can_be_copied_back() {
    let [source, target] = [(); 2].map(|()| Etcd::start(&[]));
    let import = importer(&source, &target, "-quiet-period=0s -prefix=a/");
    source.put("a/1", "old");
    let mut first = import.follow();
    assert!(is_read_only(&target.put("a/2", "")));
    assert!(is_read_only(&target.call("kv/deleterange", json!({"key": "AA==", "range_end": "AA=="}))));
    let mut watch = target.watch(&[json!({"create_request": {"key": STANDARD.encode("a/1")}})]);
    watch.next();

    let mut second = import.follow();
    assert_eq!(first.wait(), Some(1));
    for key in ["b", "a/1", "b"] {
        source.put(key, "new");
    }
    assert_eq!(watch.next().unwrap()["events"][0]["kv"], get(&source, "a/1"));
    import.fails("-copy-back", "no cutover");
    assert_eq!(import.succeeds("-cutover"), "The copy is writable, as of revision 5. The revision is now 7\n");
    assert_eq!(second.wait(), Some(0));
    assert_eq!(import.succeeds("-verify"), "No difference in 1 keys\n");
    assert!(get(&target, "b").is_null());
    importer(&source, &target, "-prefix=/a/").fails("-verify", "neither side has keys under \"/a/\"");

    target.put("a/1", "newer");
    target.put("a/2", "own");
    source.put("a/3", "late");
    let all = "\"a/1\": differs in value, version\n\"a/2\": only in this cluster\n\"a/3\": only in the source\n";
    import.fails("-copy-back", all);
    import.fails("-verify", all);
    import.succeeds("-copy-back -overwrite-source");
    assert!(["a/1", "a/2", "a/3"].iter().all(|key| get(&source, key)["value"] == get(&target, key)["value"]));
    importer(&source, &target, "-prefix=b").fails("-copy-back -overwrite-source", "would lose all");
}

#[test]
fn a_program_that_has_moved_is_not_disturbed_by_the_next_import() {
    let [source, target] = [(); 2].map(|()| Etcd::start(&[]));
    let import = importer(&source, &target, "-quiet-period=0s");
    source.put("/new/1", "v");
    target.put("/own/1", "v");
    let mut watch = target.watch(&[json!({"create_request": {"key": "AA==", "range_end": "AA=="}})]);
    watch.next();
    let mut next_revision = || watch.next().unwrap()["events"][0]["kv"]["mod_revision"].take();
    let mut follower = import.follow();
    assert_eq!(next_revision(), "2");
    target.put("/own/2", "v");
    assert_eq!(next_revision(), "4");
    source.put("/new/1", "w");
    assert_eq!(next_revision(), "5");
    import.succeeds("-verify");

    source.put("/own/2", "conflict");
    assert_eq!(follower.wait(), Some(1));
    import.succeeds("-cancel");
    assert_eq!((get(&target, "/new/1"), &get(&target, "/own/2")["value"]), (Value::Null, &json!("dg==")));
    import.fails("", "such as \"/own/2\"");
    import.succeeds("-exclude=/own/");
}

#[test]
fn the_source_ends_leases_until_the_cutover_and_then_the_cluster_does() {
    let [source, target] = [(); 2].map(|()| Etcd::start(&[]));
    let import = importer(&source, &target, "-quiet-period=0s");
    let put_leased = |etcd: &Etcd, key: &str, lease: u64| {
        etcd.call("lease/grant", json!({"TTL": 2, "ID": lease}));
        etcd.call("kv/put", json!({"key": STANDARD.encode(key), "lease": lease}));
    };
    let progress = || target.agent.get("/v1/etcd/imports").json()["Imports"][0]["Progress"].take();
    let _follower = import.follow();
    put_leased(&source, "a", 1);
    wait_until("the end of the lease", || progress()["Position"] == 3);
    // The first copy and the put count, but not the expiry.
    assert_eq!(progress()["Writes"], 2);
    assert!(get(&target, "a").is_null() && target.call("lease/leases", json!({}))["leases"].is_null());
    put_leased(&source, "b", 2);
    import.succeeds("-cutover");
    wait_until("the end of the copied lease", || get(&target, "b").is_null());
}

#[test]
fn the_copy_promises_a_lease_no_time_before_the_cutover() {
    let [source, target] = [(); 2].map(|()| Etcd::start(&[]));
    let import = importer(&source, &target, "-quiet-period=0s");
    source.call("lease/grant", json!({"TTL": 600, "ID": 7}));
    source.call("kv/put", json!({"key": STANDARD.encode("lock"), "lease": 7}));
    let _follower = import.follow();
    let refused = target.call("lease/keepalive", json!({"ID": 7}));
    assert!(refused["result"].is_null() && refused.to_string().contains("read-only copy"), "{refused}");
    let left = target.call("lease/timetolive", json!({"ID": 7}));
    assert!(left["TTL"].is_null() && left["grantedTTL"] == "600", "{left}");
    import.succeeds("-cutover");
    assert_eq!(target.call("lease/keepalive", json!({"ID": 7}))["result"]["TTL"], "600");
}

#[test]
fn a_secured_source_is_not_followed_into_an_open_cluster() {
    let [source, closed] = [(); 2].map(|()| Etcd::start(&[ACL]));
    let open = Etcd::start(&[]);
    for etcd in [&source, &closed] {
        wait_until("the first token", || etcd.call("lease/leases", json!({}))["header"].is_string());
    }
    source.put("secret", "v");
    let import = importer(&source, &open, "-quiet-period=0s -etcd-user=root");
    import.fails("-follow", "anybody can read");
    import.succeeds("-check -allow-open");
    assert!(get(&open, "secret").is_null());
    import.fails("", "anybody can read");
    import.succeeds("-allow-open");
    let import = importer(&source, &closed, "-etcd-user=root");
    import.fails("-check", "Permission denied");
    import.succeeds("-check -token=root");

    source.put("a", "v");
    source.put("z", "v");
    let policies = closed.token_with(r#"etcd_key_prefix "s" { policy = "read" }"#)["Policies"].take();
    closed.manage("PUT", "/v1/acl/token/00000000-0000-0000-0000-000000000002", json!({"Policies": policies}));
    import.fails("-check -token=root", "anybody can read");
}

#[test]
fn the_check_finds_what_the_cluster_would_refuse_and_changes_nothing() {
    let (source, target) = (Etcd::start(&[]), Etcd::start(&[ACL]));
    let reader = target.token_with(r#"etcd_key_prefix "" { policy = "read" }"#)["SecretID"].take();
    // The source's logins are off, so it ignores the user, and is not secured.
    let import = |prefix: &str| importer(&source, &target, &format!("-etcd-user=root -prefix={prefix}"));
    for (etcd, key) in [(&source, "leased/a"), (&target, "own")] {
        etcd.call("lease/grant", json!({"TTL": 600, "ID": 7}));
        etcd.call("kv/put", json!({"key": STANDARD.encode(key), "lease": 7}));
    }
    source.put("a/1", "v");
    assert!(import("a/").succeeds("-check -token=root").starts_with("1 keys can be imported"));
    assert_eq!(target.manage("GET", "/v1/etcd/imports", Value::Null)["Imports"], json!([]));
    import("a/").fails(&format!("-check -token={}", reader.as_str().unwrap()), "Permission denied");
    import("leased/").fails("-check -token=root", "the lease 7");

    let _follower = importer(&source, &target, "-token=root -prefix=a/empty/").follow();
    import("a/").fails("-check -token=root", "overlaps this one");
}

#[test]
fn a_revision_that_comes_in_fragments_is_copied_whole() {
    let [source, target] = [(); 2].map(|()| Etcd::start(&[]));
    let import = importer(&source, &target, "-quiet-period=0s");
    for key in ["a", "b", "c"] {
        source.put(key, &"v".repeat(800_000));
    }
    source.put("d", "v");
    let _follower = import.follow();
    source.call("kv/deleterange", json!({"key": STANDARD.encode("a"), "range_end": STANDARD.encode("d")}));
    import.succeeds("-cutover");
    assert_eq!(import.succeeds("-verify"), "No difference in 1 keys\n");
}
