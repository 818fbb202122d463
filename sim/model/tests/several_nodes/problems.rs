//! Lasting faults enter the register of problems and leave it, and hosts that start or die together are found in time.

use quorate_model::{ok, status, text};
use quorate_node::state::OLDEST_RUNNING_FORMAT;
use serde_json::{Value, json};

use crate::pressure::MEMORY;
use crate::testbed::{AGENT_TOKEN, DEFAULT_DENY, THREE, Testbed};
use crate::{Checked, ensure};

/// Waits until a node collects exactly these problems. The ports of every testbed are unsafe.
pub async fn finds(t: &Testbed, node: &'static str, seconds: u32, expected: &[&str]) -> Checked {
    let mut found = Vec::new();
    for _ in 0..seconds {
        let diagnosis = t.at(node).get("/v1/operator/problems").await?;
        let problems = diagnosis["Problems"].as_array().unwrap().iter().filter(|it| it["Kind"] != "unsafe_setting");
        found = problems.map(|it| format!("{} {}", text(&it["Node"]), text(&it["Kind"]))).collect();
        found.sort();
        found.dedup();
        if found == expected {
            break;
        }
        t.sleep(1.0).await;
    }
    ensure!(found == expected, "{node} finds {found:?} instead of {expected:?}")
}

pub async fn wrong_clocks_are_named(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    t.join("a1", &[]).await?;
    finds(t, "s1", 1, &[]).await?;
    for (offset, expected) in [(600, &["a1 clock_skew", "s2 clock_skew"][..]), (0, &[])] {
        t.set_clock_offset("a1", offset);
        t.set_clock_offset("s2", offset);
        finds(t, "s1", 15, expected).await?;
    }
    Ok(())
}

pub async fn a_lost_majority_is_named_until_it_returns(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    let [leader, other, last] = t.roles().await?;
    t.kill(other).await;
    t.kill(leader).await;
    let expected = ["member_failed", "no_leader", "server_unreachable"].map(|kind| format!("{last} {kind}"));
    finds(t, last, 30, &expected.each_ref().map(String::as_str)).await?;
    let follower = json!({"Leader": false});
    t.at(last).shows("/v1/operator/raft/configuration?stale", json!({"Servers": vec![follower; 3]})).await?;
    t.start(other, &[]).await?;
    t.start(leader, &[]).await?;
    finds(t, last, 15, &[]).await
}

pub async fn only_refusals_of_valid_writes_are_named(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[]).await?;
    let client = t.at("s1");
    let stale = json!([{"KV": {"Verb": "check-index", "Key": "k", "Index": 1}}]);
    for _ in 0..3 {
        client.expect("PUT /v1/txn", stale.clone(), status(409)).await?;
        client.refuses("PUT /v1/session/create", json!({"Node": "nobody"}), "nobody").await?;
        t.sleep(10.0).await;
    }
    finds(t, "s1", 1, &[]).await?;
    client.put("/v1/operator/cluster", json!({"QuotaBytes": 1})).await?;
    client.refuses("PUT /v1/kv/k", Value::Null, "quota").await?;
    finds(t, "s1", 10, &["s1 limit_near", "s1 limit_reached"]).await?;
    client.put("/v1/operator/cluster", json!({"QuotaBytes": 0})).await?;
    finds(t, "s1", 70, &[]).await
}

pub async fn blocked_locks_are_named_without_a_request(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[]).await?;
    let client = t.at("s1");
    client.put("/v1/operator/cluster", json!({"LockDelay": "1h"})).await?;
    finds(t, "s1", 10, &["s1 locks_delayed"]).await?;
    client.put("/v1/operator/cluster", json!({"LockDelay": "0s"})).await?;
    finds(t, "s1", 10, &[]).await?;

    // No entry follows the restore, so the log time of the state stands still.
    let session = client.create("/v1/session/create", json!({"TTL": "50s"})).await?;
    client.put(&format!("/v1/kv/lock?acquire={session}"), Value::Null).await?;
    client.restore(&client.backup().await?).await?;
    finds(t, "s1", 10, &["s1 locks_delayed"]).await?;
    finds(t, "s1", 60, &[]).await
}

pub async fn a_feature_of_a_newer_version_is_named(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[]).await?;
    let backup = t.at("s1").backup().await?;
    t.destroy("s1").await;
    t.set_version("s1", OLDEST_RUNNING_FORMAT);
    t.bootstrap(&["s1"], &[]).await?;
    finds(t, "s1", 1, &[]).await?;
    let response = t.at("s1").try_restore(&backup).await;
    ensure!(response.status == 400, "a backup of a newer version is answered {response:?}")?;
    finds(t, "s1", 1, &["s1 upgrade_unfinished"]).await
}

pub async fn overload_is_named_if_it_hits_two_clients(t: &Testbed) -> Checked {
    t.set_memory_used("s1", 1);
    t.bootstrap(&["s1"], &[DEFAULT_DENY, AGENT_TOKEN]).await?;
    let client = t.at("s1");
    let (other, _) = client.create_token(r#"key_prefix "" { policy = "write" }"#).await?;
    t.set_memory_used("s1", MEMORY / 100 * 99);
    t.sleep(1.5).await;
    for (client, is_named) in [(&client, false), (&client, false), (&client.with(&other), true)] {
        client.refuses("PUT /v1/kv/a", Value::Null, "limits.memory").await?;
        let problems = t.at("s1").get("/v1/agent/problems").await?.to_string();
        ensure!(problems.contains("overloaded") == is_named, "the register has {problems}")?;
    }
    Ok(())
}

/// `a2` runs, but never joins again. Only the dead `a1` loses the long grace of an unknown node (N1, N5).
pub async fn a_host_that_died_with_the_servers_fails_in_time(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[]).await?;
    t.join("a1", &[]).await?;
    t.join("a2", &[]).await?;
    for node in ["s1", "a1", "a2"] {
        t.kill(node).await;
    }
    t.start("a2", &[r#"datacenter = "elsewhere""#]).await?;
    t.start("s1", &[]).await?;
    t.at("s1").soon(15.0, "GET /v1/health/node/a1", ok(json!([{"Status": "critical"}]))).await?;
    t.at("s1").stays(30.0, "GET /v1/health/node/a2", ok(json!([{"Status": "passing"}]))).await
}

pub async fn an_agent_that_starts_first_joins_soon(t: &Testbed) -> Checked {
    t.start("a1", &[r#"retry_interval = "30s""#]).await?;
    t.sleep(4.0).await;
    t.bootstrap(&["s1"], &[]).await?;
    t.at("s1").soon(3.0, "GET /v1/agent/members", ok(json!([{}, {}]))).await?;
    t.at("a1").soon(1.0, "GET /v1/catalog/services", status(200)).await?;
    finds(t, "a1", 1, &[]).await
}
