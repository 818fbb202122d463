//! A restore is whole or changes nothing, and lets no fence go back (R4, G1, G2).

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join;
use quorate_model::{HttpResponse, list, number, ok, status};
use quorate_testkit::machine::Link;
use serde_json::{Value, json};

use crate::client::Client;
use crate::testbed::{AGENT_TOKEN, DEFAULT_DENY, THREE, Testbed};
use crate::{Checked, ensure};

/// The smallest step of the indexes in a restore from another cluster.
const JUMP: u64 = 1 << 40;

/// Writes more than two parts of a backup.
async fn fill(client: &Client<'_>) -> Checked {
    for number in 0..6 {
        client.put(&format!("/v1/kv/large/{number}"), "x".repeat(400_000).into()).await?;
    }
    Ok(())
}

async fn session(client: &Client<'_>, fields: Value) -> Checked<String> {
    client.create("/v1/session/create", fields).await
}

/// Only another initial server expects a restore, so this server learns of it while the requests wait.
pub async fn requests_before_the_founding(t: &Testbed) -> Checked {
    t.start("s1", &["bootstrap_expect = 2"]).await?;
    let client = t.at("s1");
    client.refuses("GET /v1/catalog/services?stale", Value::Null, "No cluster leader").await?;
    let read = client.expect("GET /v1/kv/a", Value::Null, status(503));
    let write = client.expect("PUT /v1/kv/b", "v".into(), status(503));
    let bootstrap = async {
        t.sleep(0.5).await;
        t.start("s2", &["bootstrap_expect = 2", "await_restore = true"]).await
    };
    let ((read, write), bootstrapped) = join(join(read, write), bootstrap).await;
    bootstrapped.and(read).and(write).map(drop)
}

pub async fn large_restore(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &["limits { kv_max_value_size = 4000000 }"]).await?;
    let client = t.at("s1");
    fill(&client).await?;
    // Together they are more than an entry of the log can have.
    for key in ["huge/1", "huge/2"] {
        client.put(&format!("/v1/kv/{key}"), "y".repeat(3_000_000).into()).await?;
    }
    let holder = session(&client, json!({"TTL": "10s", "LockDelay": "0s"})).await?;
    let ephemeral = session(&client, json!({"Behavior": "delete", "LockDelay": "0s"})).await?;
    client.put(&format!("/v1/kv/held?acquire={holder}"), Value::Null).await?;
    client.put(&format!("/v1/kv/ephemeral?acquire={ephemeral}"), Value::Null).await?;
    let backup = client.backup().await?;
    client.put(&format!("/v1/kv/held?release={holder}"), Value::Null).await?;
    client.put(&format!("/v1/kv/later?acquire={holder}"), Value::Null).await?;
    client.delete("/v1/kv/large?recurse").await?;
    let before = client.index("/v1/kv/?keys").await;
    client.restore(&backup).await?;
    let (keys, after) = (client.get("/v1/kv/?keys").await?, client.index("/v1/kv/?keys").await);
    // Each of the six parts but one leaves revisions to other writes.
    let before = before + 5 * 4_096;
    ensure!(list(&keys).len() == 9 && (before + 1..before + 9).contains(&after), "{keys} at {before}, then {after}")?;

    // The holders of both states may still rely on their locks.
    let rival = session(&client, Value::Null).await?;
    let [held, later] = ["held", "later"].map(|key| format!("PUT /v1/kv/{key}?acquire={rival}"));
    let (first, second) = join(client.stays(19.0, &held, ok(false)), client.stays(19.0, &later, ok(false))).await;
    first.and(second)?;
    client.soon(3.0, &held, ok(true)).await?;
    client.soon(0.0, &later, ok(true)).await.map(drop)
}

pub async fn restore_into_another_cluster(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[DEFAULT_DENY, AGENT_TOKEN]).await?;
    let client = t.at("s1");
    client.put("/v1/kv/a", Value::Null).await?;
    client.put("/v1/operator/cluster", json!({"EnforceAgentTokens": false})).await?;
    let (mut backup, mut indexes) = (client.backup().await?, Vec::new());
    // Twice from the same backup, and then from one of the restored data.
    for round in 0..3 {
        t.destroy("s1").await;
        t.bootstrap(&["s1"], &[]).await?;
        client.restore(&backup).await?;
        indexes.push(client.index("/v1/kv/a").await);
        client.with("").expect("GET /v1/kv/a", Value::Null, status(403)).await?;
        client.refuses("PUT /v1/acl/bootstrap", Value::Null, "no longer allowed").await?;
        client.shows("/v1/operator/cluster", json!({"ACL": "deny", "EnforceAgentTokens": false})).await?;
        if round == 1 {
            backup = client.backup().await?;
        }
    }
    let steps = [indexes[1] - indexes[0], indexes[2] - indexes[1]];
    ensure!(indexes[0] > JUMP && steps.iter().all(|step| (100_000..JUMP).contains(step)), "rebuilds give {indexes:?}")?;

    // An operator can end the delay of all locks, and begin another one.
    client.put("/v1/operator/cluster", json!({"LockDelay": "0s"})).await?;
    client.put("/v1/catalog/register", json!({"Node": "n", "Address": "a"})).await?;
    let line = format!("PUT /v1/kv/a?acquire={}", session(&client, json!({"Node": "n", "NodeChecks": []})).await?);
    client.refuses("PUT /v1/operator/cluster", json!({"LockDelay": "49h"}), "at most").await?;
    let own = session(&client, json!({"Node": "n", "NodeChecks": []})).await?;
    let relock = json!([{"KV": {"Verb": "lock", "Key": "held", "Session": own}}]);
    client.put("/v1/txn", relock.clone()).await?;
    client.put("/v1/operator/cluster", json!({"LockDelay": "5s"})).await?;
    client.put("/v1/txn", relock).await?;
    client.shows("/v1/operator/cluster", json!({"LockDelay": "5s", "QuotaBytes": {">=": 1}})).await?;
    client.stays(4.5, &line, ok(false)).await?;
    client.soon(2.0, &line, ok(true)).await.map(drop)
}

/// Replaces the only server with an empty one.
async fn begin_anew(t: &Testbed, awaits: bool) -> Checked {
    t.destroy("s1").await;
    t.start("s1", &["bootstrap_expect = 1", &format!("await_restore = {awaits}")]).await?;
    t.at("s1").soon(10.0, "GET /v1/operator/cluster", status(200)).await.map(drop)
}

/// A new session gets no lock for so long, and then at once.
async fn expect_lock_delay(client: &Client<'_>, seconds: f64) -> Checked {
    client.put("/v1/catalog/register", json!({"Node": "n", "Address": "a"})).await?;
    let line = format!("PUT /v1/kv/job?acquire={}", session(client, json!({"Node": "n", "NodeChecks": []})).await?);
    if seconds > 0.0 {
        client.stays(seconds - 1.0, &line, ok(false)).await?;
    }
    client.soon(2.5, &line, ok(true)).await.map(drop)
}

/// The lost cluster may have granted any lock after its backup, also if the new one begins without that backup.
pub async fn a_rebuild_delays_all_locks(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[]).await?;
    let client = t.at("s1");
    let empty = client.backup().await?;
    session(&client, json!({"TTL": "45s", "LockDelay": "0s"})).await?;
    let with_session = client.backup().await?;
    for (backup, awaits, seconds, expected) in [
        (&empty, true, 60.0, json!({"Duration": "1m0s", "AssumedTTL": "30s"})),
        (&with_session, false, 90.0, json!({"Duration": "1m30s", "AssumedTTL": "45s"})),
    ] {
        begin_anew(t, awaits).await?;
        let report = client.restore_with("undo-revocations&report", backup).await?;
        ensure!(report["LockDelay"] == expected, "the restore reports {report}")?;
        expect_lock_delay(&client, seconds).await?;
    }
    begin_anew(t, true).await?;
    client.put("/v1/operator/cluster", json!({"AwaitRestore": false})).await?;
    expect_lock_delay(&client, 60.0).await
}

pub async fn only_a_choice_for_this_restore_replaces_its_delay(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[]).await?;
    let client = t.at("s1");
    let backup = client.backup().await?;
    let choose = async |delay: &str| client.put("/v1/operator/cluster", json!({"LockDelay": delay})).await;
    for (awaits, delay, seconds) in [(false, "0s", 60.0), (true, "0s", 0.0), (true, "10s", 10.0), (true, "2m", 120.0)] {
        begin_anew(t, awaits).await?;
        choose(delay).await?;
        client.restore(&backup).await?;
        expect_lock_delay(&client, seconds).await?;
    }
    // Neither the cluster nor its backup passes the choice on to the next restore.
    client.delete("/v1/kv/job").await?;
    let later = client.backup().await?;
    client.restore(&backup).await?;
    expect_lock_delay(&client, 60.0).await?;
    begin_anew(t, true).await?;
    client.restore(&later).await?;
    let status = client.get("/v1/operator/cluster").await?;
    ensure!(status["LockDelay"] != "0s", "after a backup with a choice, the status is {status}")?;
    choose("5s").await?;
    expect_lock_delay(&client, 5.0).await
}

/// Versions record the keys that a restore leaves out, and a cluster without a first token can still get one.
pub async fn restore_and_other_features(t: &Testbed) -> Checked {
    // From version 13 on, the key of a lock has no versions.
    t.set_version("s1", 12);
    t.bootstrap(&["s1"], &[]).await?;
    let client = t.at("s1");
    client.put("/v1/folder/rule/f/", json!({"Versions": 3})).await?;
    let ephemeral = session(&client, json!({"Behavior": "delete"})).await?;
    client.put(&format!("/v1/kv/f/a?acquire={ephemeral}"), Value::Null).await?;
    client.restore(&client.backup().await?).await?;
    let log = [true, false].map(|deleted| json!({"Keys": [{"Key": "f/a", "Deleted": deleted}]}));
    client.shows("/v1/folder/log/f/", log.into()).await?;
    t.join("s1", &["acl { enabled = true }"]).await?;
    client.with("").put("/v1/acl/bootstrap", Value::Null).await.map(drop)
}

/// The third of [`Testbed::roles`] restores, and dies after some entries. With a slow link, each takes a tenth of a second.
pub async fn interrupt(t: &Testbed, backup: &Bytes, entries: u64) -> Checked<HttpResponse> {
    let [leader, _, restorer] = t.roles().await?;
    t.set_links(&[restorer], &[leader], Link::Slow(Duration::from_millis(100)));
    let kill = async {
        // The last entry is on its way at the kill, and still arrives.
        await_entries(t, leader, entries - 1).await?;
        t.sleep(0.02).await;
        t.kill(restorer).await;
        t.sleep(0.1).await;
        Ok::<_, String>(())
    };
    let (response, killed) = join(t.at(restorer).try_restore(backup), kill).await;
    killed.map(|()| response)
}

async fn await_entries(t: &Testbed, leader: &'static str, count: u64) -> Checked {
    let (before, end) = (t.stat(leader, "entries").await?, t.now() + Duration::from_secs(3));
    while t.stat(leader, "entries").await? < before + count && t.now() < end {
        t.sleep(0.04).await;
    }
    Ok(())
}

pub async fn interrupted_restore(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    let [leader, _, restorer] = t.roles().await?;
    let (client, mut outcomes) = (t.at(leader), Vec::new());
    fill(&client).await?;
    let backup = client.backup().await?;
    for entries in [3, 7, 10] {
        let id = session(&client, json!({"TTL": "600s", "NodeChecks": []})).await?;
        client.delete("/v1/kv/large/0").await?;
        let response = interrupt(t, &backup, entries).await?;
        t.join(restorer, &[]).await?;
        t.sleep(4.0).await;
        let keys = list(&client.get("/v1/kv/large/?keys").await?).len();
        let renewal = client.send(&format!("PUT /v1/session/renew/{id}"), Value::Null).await.status;
        ensure!(
            [(5, 200), (6, 404)].contains(&(keys, renewal)),
            "after {entries} entries: {keys} keys, and a renewal gets {renewal}"
        )?;
        outcomes.push((response.status, keys));
    }
    ensure!(outcomes[0] == (0, 5) && outcomes[2] == (200, 6), "the restores end with {outcomes:?}")?;

    // Of two restores at a time, the later one wins, and the other one changes nothing.
    client.put("/v1/kv/a", Value::Null).await?;
    let second = client.backup().await?;
    let later = async {
        await_entries(t, leader, 3).await?;
        client.restore(&second).await
    };
    let (first, later) = join(t.at(restorer).try_restore(&backup), later).await;
    later.and(ensure!(first.status >= 500, "a restore that was overtaken is answered {first:?}"))?;
    let stored = number(&client.get("/v1/operator/cluster").await?["StoredBytes"]);
    client.get("/v1/kv/a").await.and(ensure!(stored < 3_000_000, "{stored} bytes are stored"))
}

/// Holders of a semaphore may still run after a restore or a recovery, and so may those of any lock after a recovery.
pub async fn delays_after_a_recovery(t: &Testbed) -> Checked {
    const CONTENDER: u64 = 0xe0f6_9a2b_aa41_4de0;
    t.bootstrap(&THREE, &[]).await?;
    let client = t.at("s1");
    let contend = async |ttl: &str| {
        let id = session(&client, json!({"TTL": ttl, "LockDelay": "0s"})).await?;
        client.expect(&format!("PUT /v1/kv/pool/{id}?acquire={id}&flags={CONTENDER}"), Value::Null, ok(true)).await?;
        Ok::<_, String>(id)
    };
    let list_holders = async |ids: &[&str], is_written: bool| {
        let index = number(&client.send("GET /v1/kv/pool/.lock", Value::Null).await.body[0]["ModifyIndex"]);
        client.expect(&format!("PUT /v1/kv/pool/.lock?cas={index}"), ids.join(",").into(), ok(is_written)).await
    };
    let first = contend("5s").await?;
    list_holders(&[&first], true).await?;
    client.restore(&client.backup().await?).await?;
    let second = contend("40s").await?;
    t.sleep(9.0).await;
    list_holders(&[&second], false).await?;
    list_holders(&[], true).await?;
    t.sleep(1.5).await;
    list_holders(&[&second], true).await?;

    let before = client.index("/v1/kv/pool/.lock").await;
    for server in THREE {
        t.kill(server).await;
    }
    t.prepare_recovery("s1").await;
    t.join("s1", &[]).await?;
    client.soon(10.0, "GET /v1/session/list", ok(json!([]))).await?;
    let (after, third) = (client.index("/v1/kv/pool/.lock").await, contend("600s").await?);
    ensure!(after > before + JUMP, "a recovery leads from the index {before} to {after}")?;
    list_holders(&[&third], false).await?;
    for (key, flags) in [(format!("pool/other/{third}"), 0), ("pool/other".into(), CONTENDER)] {
        client.expect(&format!("PUT /v1/kv/{key}?acquire={third}&flags={flags}"), Value::Null, ok(false)).await?;
    }
    client.stays(70.0, &format!("PUT /v1/kv/a?acquire={third}"), ok(false)).await?;
    client.expect(&format!("PUT /v1/lock/a?session={third}&wait=15s"), Value::Null, status(200)).await?;
    list_holders(&[&third], true).await.map(drop)
}

/// The default quota follows the smallest server, also after a restore and while that server is down.
pub async fn memory_of_the_smallest_server(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[r#"limits { memory = "12GiB" }"#]).await?;
    let [leader, follower, _] = t.roles().await?;
    let client = t.at(leader);
    let has_quota = async |gib: u64| {
        t.sleep(10.0).await;
        client.shows("/v1/operator/cluster", json!({"QuotaBytes": gib << 30})).await.map(drop)
    };
    has_quota(4).await?;
    let backup = client.backup().await?;
    t.join(follower, &[r#"limits { memory = "3GiB" }"#]).await?;
    has_quota(1).await?;
    t.kill(follower).await;
    client.restore(&backup).await?;
    has_quota(1).await?;
    t.join(follower, &[r#"limits { memory = "9GiB" }"#]).await?;
    has_quota(3).await
}
