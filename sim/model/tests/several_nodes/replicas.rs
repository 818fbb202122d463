//! Copies of the keys of another datacenter (D3, D5).

use std::collections::BTreeMap;

use quorate_model::{list, number, ok, status, text};
use serde_json::{Value, json};

use crate::testbed::Testbed;
use crate::{Checked, ensure};

const COPY: &str = r#"replication { prefixes = { "g/" = "dc1" } }"#;
pub const OVERWRITE: &str = "replication { overwrite = true }";
const KEYS: &str = "GET /v1/kv/g/?recurse";
const STATUS: &str = "/v1/operator/datacenters";
pub const WAN: &str = "ports { serf_wan = 8302 }";

/// Soon the last error of a replica contains these words. With an empty text, it has no error.
pub async fn reports(t: &Testbed, server: &'static str, kind: &str, words: &str) -> Checked {
    let mut shown = Value::Null;
    for _ in 0..60 {
        shown = t.at(server).get(STATUS).await?["Replicas"].take();
        let errors =
            list(&shown).iter().filter(|replica| replica["Kind"] == kind).map(|replica| text(&replica["Error"]));
        if errors.into_iter().any(|error| error.contains(words) && error.is_empty() == words.is_empty()) {
            return Ok(());
        }
        t.sleep(0.5).await;
    }
    Err(format!("{server} does not report {words:?}: {shown}"))
}

/// A datacenter of one server is built anew.
pub async fn rebuild(t: &Testbed, settings: &[&str]) -> Checked {
    t.destroy("s1").await;
    t.at("t1").put("/v1/agent/force-leave/s1.dc1?wan=1", Value::Null).await?;
    t.bootstrap(&["s1"], settings).await?;
    t.at("t1").soon(30.0, &format!("PUT /v1/agent/join/{}?wan=1", crate::testbed::ip("s1")), status(200)).await?;
    t.sleep(5.0).await;
    Ok(())
}

/// The model is a map from keys to flags. Random writes meet each fault in turn, and only changed keys get a new index.
pub async fn copies_follow_their_source(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[WAN, "history { revisions = 12 }"]).await?;
    t.bootstrap(&["t1"], &[COPY]).await?;
    let (source, copy) = (t.at("s1"), t.at("t1"));
    source.put("/v1/kv/g/still", Value::Null).await?;
    let mut model = BTreeMap::from([("g/still", 0)]);
    let mut index = copy.soon(10.0, KEYS, ok(json!([{}]))).await?[0]["ModifyIndex"].take();
    let faults = ["none", "cut", "long cut", "restart", "source restarts", "restore", "source restores", "large"];
    for (round, fault) in faults.into_iter().enumerate() {
        let (saved, backups) = (model.clone(), [source.backup().await?, copy.backup().await?]);
        match fault {
            "cut" | "long cut" | "large" => t.cut(&["s1"], &["t1"]),
            "restart" => t.kill("t1").await,
            "source restarts" => t.join("s1", &[]).await?,
            _ => {}
        }
        for step in 0..if fault == "none" || fault == "cut" { 6 } else { 20 } {
            let (key, flags) = (t.pick(&["g/a", "g/b", "g/c/d", "g/e", "g/f", "g", "h"]), round * 100 + step);
            let value = "x".repeat(if fault == "large" { 400_000 } else { 1 });
            let deletes = t.pick(&[false, false, true]) && fault != "large";
            source
                .expect(
                    &if deletes { format!("DELETE /v1/kv/{key}") } else { format!("PUT /v1/kv/{key}?flags={flags}") },
                    value.into(),
                    ok(true),
                )
                .await?;
            model.insert(key, flags);
            model.retain(|own, _| own.starts_with("g/") && !(deletes && *own == key));
        }
        match fault {
            "long cut" | "large" => t.sleep(10.0).await,
            "restart" => t.start("t1", &[]).await?,
            "restore" => copy.restore(&backups[1]).await?,
            "source restores" => model = source.restore(&backups[0]).await.map(|()| saved)?,
            _ => {}
        }
        t.heal();
        let rows = Value::from_iter(model.iter().map(|(key, flags)| json!({"Key": key, "Flags": flags})));
        let seconds = if fault == "none" { 0.3 } else { 15.0 };
        let rows = copy.soon(seconds, KEYS, ok(rows)).await.map_err(|reason| format!("after {fault}: {reason}"))?;
        let before = std::mem::replace(&mut index, list(&rows).last().unwrap()["ModifyIndex"].clone());
        ensure!(before == index || fault == "restore", "after {fault}, a key that has not changed has a new index")?;
        reports(t, "t1", "keys", "").await?;
    }
    let lag = async || {
        Ok::<_, String>(copy.get(STATUS).await?["Replicas"].as_array().unwrap().last().unwrap()["LagSeconds"].as_f64())
    };
    t.is_at_rest("t1", 4.0).await?;
    let well = lag().await?;
    t.cut(&["s1"], &["t1"]);
    t.sleep(8.0).await;
    let cut = lag().await?;
    ensure!(well.is_some_and(|lag| lag < 1.5) && cut > Some(8.0), "the lag is {well:?}, and {cut:?} after a cut")?;
    copy.within(0.1, "PUT /v1/kv/a?dc=dc1", Value::Null, status(500)).await?;
    copy.shows(STATUS, json!({"Links": [{"Reachable": false, "QueuedRequests": 0}]})).await.map(drop)
}

pub async fn beginning_and_end_of_a_copy(t: &Testbed) -> Checked {
    for server in ["s1", "t1", "u1"] {
        t.bootstrap(&[server], &[WAN]).await?;
        t.at(server).put(&format!("/v1/kv/g/{server}"), Value::Null).await?;
    }
    let (copy, has) = (t.at("t1"), |key: &str| ok(json!([{"Key": key}])));
    let session = copy.create("/v1/session/create", json!({"TTL": "600s", "LockDelay": "0s"})).await?;
    t.start("t1", &[COPY]).await?;
    reports(t, "t1", "keys", "replication.overwrite").await?;
    copy.put(&format!("/v1/kv/g/t1?acquire={session}"), Value::Null).await?;
    t.start("t1", &[OVERWRITE]).await?;
    reports(t, "t1", "keys", "in use as a lock").await?;
    copy.put(&format!("/v1/kv/g/t1?release={session}"), Value::Null).await?;
    copy.soon(5.0, KEYS, has("g/s1")).await?;

    let fence = copy.send(&format!("PUT /v1/lock/own?session={session}"), Value::Null).await.fence.unwrap();
    let verb = |verb: &str, key: &str| json!([{"KV": {"Verb": verb, "Key": key}}]);
    for (line, body) in [
        ("PUT /v1/kv/g/a".into(), Value::Null),
        (format!("PUT /v1/kv/g/a?acquire={session}"), Value::Null),
        (format!("PUT /v1/lock/g/a?session={session}"), Value::Null),
        (format!("PUT /v1/kv/g/a?lock=own&fence={fence}"), Value::Null),
        (format!("DELETE /v1/kv/g?recurse&lock=own&fence={fence}"), Value::Null),
        ("DELETE /v1/kv/g?recurse".into(), Value::Null),
        ("DELETE /v1/kv/g/s?recurse".into(), Value::Null),
        ("PUT /v1/txn".into(), verb("delete-tree", "g")),
        ("PUT /v1/txn".into(), verb("set", "g/a")),
        ("PUT /v1/folder/content/".into(), json!({"Delete": ["g/s1"]})),
    ] {
        copy.refuses(&line, body, "read-only copy").await?;
    }
    copy.put("/v1/kv/g", Value::Null).await?;
    copy.put(&format!("/v1/kv/g?lock=own&fence={fence}"), Value::Null).await?;
    copy.put("/v1/txn", json!([verb("get", "g/s1")[0], verb("delete", "g")[0]])).await?;
    copy.delete("/v1/kv/h?recurse").await?;

    // A forgotten line ends nothing. Another source replaces the copy only if the operator allows it.
    t.start_without("t1", "replication").await?;
    t.at("s1").put("/v1/kv/g/s1?flags=1", Value::Null).await?;
    copy.soon(10.0, KEYS, ok(json!([{"Flags": 1}]))).await?;
    t.start("t1", &[r#"replication { prefixes = { "g/a/" = "dc3" } }"#]).await?;
    reports(t, "t1", "keys", "overlap").await?;
    t.start_without("t1", "replication").await?;
    t.start("t1", &[&COPY.replace("dc1", "dc3")]).await?;
    reports(t, "t1", "keys", "do not descend").await?;
    copy.soon(0.0, KEYS, has("g/s1")).await?;
    t.start("t1", &[OVERWRITE]).await?;
    copy.soon(10.0, KEYS, has("g/u1")).await?;
    t.start("t1", &[&COPY.replace("dc1", "")]).await?;
    copy.soon(10.0, "PUT /v1/kv/g/u1?flags=2", status(200)).await?;
    t.is_at_rest("t1", 2.0).await?;

    // Its data descend from those of dc3 now, so dc3 may copy them without `replication.overwrite`.
    t.start("u1", &[&COPY.replace("dc1", "dc2")]).await?;
    t.at("u1").soon(10.0, KEYS, ok(json!([{"Flags": 2}]))).await.map(drop)
}

pub async fn copy_above_the_quota(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[WAN]).await?;
    t.bootstrap(&["t1"], &[]).await?;
    let (source, copy) = (t.at("s1"), t.at("t1"));
    for number in 0..8 {
        source.put(&format!("/v1/kv/g/{number}"), "x".repeat(400_000).into()).await?;
    }
    copy.put("/v1/operator/cluster", json!({"QuotaBytes": 1_000_000})).await?;
    t.start("t1", &[COPY]).await?;
    reports(t, "t1", "keys", "storage quota").await?;
    copy.stays(40.0, "GET /v1/kv/g/?keys", status(404)).await?;
    reports(t, "t1", "keys", "storage quota").await?;
    // The source's last write may end above the same quota.
    copy.put("/v1/operator/cluster", json!({"QuotaBytes": 3_000_000})).await?;
    let keys = copy.soon(1.5, "GET /v1/kv/g/?keys", status(200)).await?;
    ensure!(list(&keys).len() == 8, "a part of a copy can be seen: {keys}")?;
    reports(t, "t1", "keys", "").await?;
    source.delete("/v1/kv/g/?recurse").await?;
    t.sleep(1.0).await;
    let stored = number(&copy.get("/v1/operator/cluster").await?["StoredBytes"]);
    ensure!(stored < 10_000, "an empty copy leaves {stored} bytes")?;

    // A revision that is too large holds up the copy only until its keys are deleted.
    copy.put("/v1/operator/cluster", json!({"QuotaBytes": 100_000})).await?;
    source.put("/v1/kv/g/large", "x".repeat(400_000).into()).await?;
    reports(t, "t1", "keys", "storage quota").await?;
    source.delete("/v1/kv/g/large").await?;
    source.put("/v1/kv/g/small", Value::Null).await?;
    copy.soon(10.0, "GET /v1/kv/g/?keys", ok(json!(["g/small"]))).await.map(drop)
}

/// dc2 is promoted, and then dc1 again. dc3 copies only a part.
pub async fn failback_of_keys(t: &Testbed) -> Checked {
    let part = COPY.replace("g/", "g/a/");
    for (server, settings) in [("s1", WAN), ("t1", COPY), ("u1", &part)] {
        t.bootstrap(&[server], &[settings]).await?;
    }
    let unchanged = || ok(json!([{"Key": "g/a/x"}]));
    t.at("s1").put("/v1/kv/g/a/x?expire=60s", Value::Null).await?;
    t.sleep(5.0).await;
    for (owner, other, name) in [("t1", "s1", "dc2"), ("s1", "t1", "dc1")] {
        t.join(owner, &[&COPY.replace("dc1", "")]).await?;
        t.join(other, &[&COPY.replace("dc1", name)]).await?;
        t.join("u1", &[&part.replace("dc1", name)]).await?;
        t.at(owner).put("/v1/kv/g/a/y", Value::Null).await?;
        t.at("u1").soon(10.0, "GET /v1/kv/g/a/y", status(200)).await?;
        t.at(owner).delete("/v1/kv/g/a/y").await?;
        t.at("u1").soon(2.0, KEYS, unchanged()).await?;
    }
    // The key had no expiry in dc2.
    t.at("s1").stays(60.0, KEYS, unchanged()).await
}

pub async fn lost_source(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[WAN]).await?;
    t.bootstrap(&["t1"], &[COPY]).await?;
    let (source, copy, has) = (t.at("s1"), t.at("t1"), |flags: u64| ok(json!([{"Flags": flags}])));
    source.put("/v1/kv/g/a?flags=1", Value::Null).await?;
    let backup = source.backup().await?;
    source.put("/v1/kv/g/a?flags=2", Value::Null).await?;
    copy.soon(5.0, KEYS, has(2)).await?;
    let own_backup = copy.backup().await?;
    rebuild(t, &[WAN]).await?;
    reports(t, "t1", "keys", "is now the cluster").await?;
    copy.restore(&own_backup).await?;
    reports(t, "t1", "keys", "dc1 has none").await?;
    source.put("/v1/kv/g/a?flags=3", Value::Null).await?;
    reports(t, "t1", "keys", "do not descend").await?;
    copy.stays(2.0, KEYS, has(2)).await?;
    source.restore_with("overwrite", &backup).await?;
    copy.soon(5.0, KEYS, has(1)).await?;

    // A secondary that is rebuilt from its backup has a copy again, also while its source is away.
    t.destroy("t1").await;
    t.cut(&["s1"], &["t1"]);
    t.bootstrap(&["t1"], &[]).await?;
    copy.restore(&own_backup).await?;
    t.join("t1", &[COPY]).await?;
    copy.refuses("PUT /v1/kv/g/a", Value::Null, "read-only copy").await?;
    copy.soon(0.0, KEYS, has(2)).await.map(drop)
}
