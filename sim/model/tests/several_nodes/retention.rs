//! What the state keeps for a time or up to a size, and what is right after it is gone (R3 to R5, C2, C5, E2).

use futures_util::future::join_all;
use quorate_model::{list, number, ok, status};
use serde_json::{Value, json};

use crate::testbed::Testbed;
use crate::{Checked, ensure};

/// Fewer heartbeats make a long wait cheap.
const IDLE: &str = "performance { raft_multiplier = 10 } ports { serf_lan = -1 }";
const GONE: u16 = 410;

fn sets(keys: impl Iterator<Item = String>) -> Value {
    keys.map(|key| json!({"KV": {"Verb": "set", "Key": key}})).collect()
}

/// A folder with versions can be read behind the history, and one without them cannot.
pub async fn short_history(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &["history { revisions = 10 bytes = 1048576 }"]).await?;
    let client = t.at("s1");
    let write = async |key: &str, flags: u64| {
        client.put(&format!("/v1/kv/{key}?flags={flags}"), Value::Null).await?;
        Ok::<_, String>(client.index(&format!("/v1/kv/{key}")).await)
    };
    let unruled = write("v/a", 1).await?;
    client.put("/v1/folder/rule/v/", json!({"Versions": 2})).await?;
    let ruled = number(&client.get("/v1/folder/content/v/").await?["Revision"]);
    write("v/b", 1).await?;
    write("p/a", 1).await?;
    let first = write("p/b", 1).await?;
    let second = write("v/a", 2).await?;
    write("v/c", 1).await?;
    client.delete("/v1/kv/v/b").await?;
    client.delete("/v1/kv/p/b").await?;
    let deleted = client.index("/v1/kv/p/?keys").await;
    let lost = |folder: &str, is_complete: bool| json!({"Complete": is_complete, "Deleted": Vec::from_iter((!is_complete).then(|| format!("{folder}/b")))});
    client.shows(&format!("/v1/folder/content/p/?since={first}"), lost("p", false)).await?;
    let mut last = 0;
    for flags in 0..12 {
        last = write("other", flags).await?;
    }

    // The history has exactly its last revisions.
    client.shows(&format!("/v1/kv/other?at={}", last - 10), json!([{"Flags": 1}])).await?;
    client.get(&format!("/v1/watch?since={}", last - 10)).await?;
    let keys = |rows: &[(&str, u64)]| json!({"Keys": Value::from_iter(rows.iter().map(|(key, flags)| json!({"Key": key, "Flags": flags})))});
    for (target, expected) in [
        (format!("kv/other?at={}", last - 11), status(GONE)),
        (format!("watch?since={}", last - 11), status(GONE)),
        (format!("folder/content/v/?at={unruled}"), status(GONE)),
        (format!("folder/content/v/?at={ruled}"), ok(keys(&[("v/a", 1)]))),
        (format!("folder/content/v/?at={first}"), ok(keys(&[("v/a", 1), ("v/b", 1)]))),
        (format!("folder/content/v/?at={second}"), ok(keys(&[("v/a", 2), ("v/b", 1)]))),
        (format!("kv/v/a?at={first}"), ok(json!([{"Flags": 1}]))),
        (format!("folder/content/p/?at={first}"), status(GONE)),
        (format!("folder/content/p/?at={deleted}"), ok(keys(&[("p/a", 1)]))),
        (format!("folder/content/v/?since={first}"), ok(lost("v", false))),
        (format!("folder/content/v/?since={ruled}"), ok(lost("v", false))),
        (format!("folder/content/v/?since={}", last + 9), ok(lost("v", true))),
        (format!("folder/content/p/?since={first}"), ok(lost("p", true))),
        (format!("folder/content/p/?since={deleted}"), ok(json!({"Complete": false, "Keys": [], "Deleted": []}))),
    ] {
        client.expect(&format!("GET /v1/{target}"), Value::Null, expected).await?;
    }
    for (base, expected) in [(first, 409), (last + 9, 409), (deleted, 200)] {
        client.expect("PUT /v1/folder/content/p/", json!({"Base": base, "Delete": ["p/a"]}), status(expected)).await?;
    }
    write("v/a", 3).await?;
    client.expect(&format!("GET /v1/folder/content/v/?at={first}"), Value::Null, status(GONE)).await?;

    // Its bytes bound it, too.
    let small = write("other", 0).await?;
    for value in ["a", "b", "c", "d"] {
        client.put("/v1/kv/other", value.repeat(400_000).into()).await?;
    }
    client.expect(&format!("GET /v1/kv/other?at={small}"), Value::Null, status(GONE)).await?;
    client.get(&format!("/v1/kv/other?at={}", small + 3)).await.map(drop)
}

pub async fn rows_that_end(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[IDLE]).await?;
    let client = t.at("s1");
    let repeated = client.request_id(&format!("{}/1/1/0", t.world.entropy.uuid()));
    let without_born = client.request_id(&format!("{}/1", t.world.entropy.uuid()));
    let report = async |host: &str| client.put("/v1/folder/report/f/", json!({"Host": host, "Revision": 1})).await;
    for (writer, key) in [(&repeated, "a"), (&without_born, "b")] {
        writer.expect(&format!("PUT /v1/kv/{key}?cas=0"), Value::Null, ok(true)).await?;
    }
    client.put("/v1/kv/f/stays", Value::Null).await?;
    client.put("/v1/txn", sets((0..100).map(|number| format!("f/{number}")))).await?;
    for number in 0..100 {
        client.delete(&format!("/v1/kv/f/{number}")).await?;
    }
    let deleted = client.index("/v1/kv/f/?keys").await;
    report("silent").await?;
    report("repeats").await?;

    // More keys expire than one entry deletes.
    for number in 0..140 {
        client.put(&format!("/v1/kv/e/{number}?expire=100s"), Value::Null).await?;
    }
    client.stays(99.0, "GET /v1/kv/e/0", status(200)).await?;
    client.soon(1.5, "GET /v1/kv/e/?keys", status(404)).await?;
    report("repeats").await?;
    let hosts = |names: &[&str]| ok(json!({"Hosts": Value::from_iter(names.iter().map(|name| json!({"Host": name})))}));
    client.stays(190.0, "GET /v1/folder/status/f/", hosts(&["repeats", "silent"])).await?;
    client.soon(15.0, "GET /v1/folder/status/f/", hosts(&["repeats"])).await?;
    repeated.expect("PUT /v1/kv/a?cas=0", Value::Null, ok(true)).await?;
    t.sleep(620.0).await;
    client.expect("GET /v1/folder/status/f/", Value::Null, hosts(&[])).await?;
    let lost = json!({"Hosts": [{"Host": "repeats", "State": "lost"}, {"Host": "silent", "State": "lost"}]});
    client.expect("GET /v1/folder/rollout/f/?revision=2", Value::Null, ok(lost)).await?;

    // Time passes with entries. The index of a list does not go back when its tombstones end.
    for _ in 0..4 {
        client.put("/v1/kv/other", Value::Null).await?;
    }
    let index = client.index("/v1/kv/f/?keys").await;
    ensure!(index >= deleted, "the index of a list goes from {deleted} to {index}")?;
    repeated.refuses("PUT /v1/kv/a?cas=0", Value::Null, "Unknown outcome").await?;
    without_born.expect("PUT /v1/kv/b?cas=0", Value::Null, ok(false)).await?;

    // A restore gives a key the time that it had left.
    client.put("/v1/kv/brief?expire=30s", Value::Null).await?;
    t.sleep(10.0).await;
    client.put("/v1/kv/other", Value::Null).await?;
    let backup = client.backup().await?;
    client.soon(21.0, "GET /v1/kv/brief", status(404)).await?;
    client.restore(&backup).await?;
    client.stays(19.0, "GET /v1/kv/brief", status(200)).await?;
    client.soon(2.0, "GET /v1/kv/brief", status(404)).await.map(drop)
}

/// A watch goes through the history in steps, and splits no revision.
pub async fn long_history_of_etcd(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &["ports { etcd = 2379 }"]).await?;
    let client = t.at("s1");
    // Four letters of base64 are three bytes.
    let put = |number: usize| json!({"request_put": {"key": format!("AA{}{}", (b'A' + number as u8 / 10) as char, number % 10)}});
    let writes = (0..25)
        .map(|_| client.expect("POST /v3/kv/txn", json!({"success": Value::from_iter((0..90).map(put))}), status(200)));
    join_all(writes).await.into_iter().collect::<Checked<Vec<_>>>()?;
    for (range, count) in [
        (json!({"key": "AA==", "range_end": "AQ==", "start_revision": 2}), 2_250),
        (json!({"key": "AAI9", "start_revision": 2}), 25),
    ] {
        let messages = client.expect("POST /v3/watch", json!({"create_request": range}), status(200)).await?;
        let sizes = Vec::from_iter(list(&messages).iter().map(|message| list(&message["result"]["events"]).len()));
        let is_whole = sizes.iter().all(|size| size % (count / 25) == 0 && *size < 1_200);
        ensure!(is_whole && sizes.iter().sum::<usize>() == count, "a watch gets {sizes:?} events")?;
    }
    // A range without an end has its first key, and the first revision is not compacted.
    client.expect("POST /v3/kv/put", json!({"key": "eg=="}), status(200)).await?;
    let from_there = json!({"create_request": {"key": "eg==", "range_end": "AA==", "start_revision": 1}});
    client
        .expect("POST /v3/watch", from_there, ok(json!([{}, {"result": {"events": [{"kv": {"key": "eg=="}}]}}])))
        .await
        .map(drop)
}

/// An index rises only with its own rows, and a restart from a checkpoint keeps it.
pub async fn indexes_over_a_restart(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[r#"raft_snapshot_interval = "1s" raft_trailing_logs = 1"#]).await?;
    let (client, id) = (t.at("s1"), t.world.entropy.uuid().to_string());
    let node =
        |name: &str| json!({"Node": name, "Address": "a", "Service": {"Service": name}, "Check": {"Name": name}});
    let mut first = node("a");
    first["ID"] = id.clone().into();
    client.put("/v1/catalog/register", first).await?;
    client.put("/v1/kv/a/x", Value::Null).await?;
    for name in [&id, &id[..8]] {
        client.shows(&format!("/v1/catalog/node/{name}"), json!({"Node": {"Node": "a"}})).await?;
    }
    let targets =
        ["kv/a/x", "kv/a/?recurse", "kv/a/?keys", "kv/?keys", "catalog/nodes", "catalog/services", "health/service/a"];
    let indexes = async || join_all(targets.map(async |target| t.at("s1").index(&format!("/v1/{target}")).await)).await;
    let before = indexes().await;
    client.put("/v1/kv/b/y", Value::Null).await?;
    let after = indexes().await;
    let risen = Vec::from_iter(targets.iter().zip(before.iter().zip(&after)).filter(|(_, (old, new))| old != new));
    ensure!(risen.len() == 1 && *risen[0].0 == "kv/?keys", "another key changes the indexes {risen:?}")?;
    for line in ["DELETE /v1/kv/a/x", "DELETE /v1/kv/?recurse", "PUT /v1/catalog/deregister"] {
        client.expect(line, json!({"Node": "a"}), status(200)).await?;
        t.sleep(3.0).await;
        let before = indexes().await;
        t.join("s1", &[]).await?;
        let after = indexes().await;
        ensure!(before == after, "after {line} and a restart, the indexes {before:?} are {after:?}")?;
    }
    // The first bookmark of a stream has the newest revision, also if nothing of it was for the stream.
    let since = client.index("/v1/catalog/nodes").await;
    client.put("/v1/kv/b/y", Value::Null).await?;
    client.shows(&format!("/v1/watch?prefix=a/&since={since}"), json!([{"Index": since + 1}])).await.map(drop)
}
