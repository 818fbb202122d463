//! Autopilot gives votes, removes dead servers, and reports their health (N6).

use std::time::Duration;

use futures_util::future::join;
use quorate_model::{ExpectedResponse, list, ok, status, text};
use quorate_testkit::machine::Link;
use serde_json::{Value, json};

use crate::testbed::{THREE, Testbed, ip};
use crate::{Checked, ensure};

const RAFT: &str = "GET /v1/operator/raft/configuration";
const HEALTH: &str = "GET /v1/operator/autopilot/health";
const READY: &str = "GET /v1/status/ready";
const SETTINGS: &str = "/v1/operator/autopilot/configuration";
const STABILIZATION: &str = r#"autopilot { server_stabilization_time = "8s" }"#;

/// Exactly these servers. Those with a minus have no vote.
fn servers(names: &str) -> ExpectedResponse {
    let row = |name: &str| json!({"Node": name.trim_start_matches('-'), "Voter": !name.starts_with('-')});
    ok(json!({"Servers": Value::from_iter(names.split(' ').map(row))})).unordered()
}

async fn configure(t: &Testbed, field: &str, value: Value) -> Checked {
    let mut settings = t.at("s1").get(SETTINGS).await?;
    settings[field] = value;
    t.at("s1").put(SETTINGS, settings).await.map(drop)
}

pub async fn votes_and_removals(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[STABILIZATION]).await?;
    let client = t.at("s1");
    // The fourth vote raises the majority, and the fifth does not.
    t.join("s4", &[]).await?;
    client.stays(4.0, RAFT, servers("s1 s2 s3 -s4")).await?;
    client.soon(5.0, RAFT, servers("s1 s2 s3 s4")).await?;
    t.join("s5", &[]).await?;
    client.soon(0.0, RAFT, servers("s1 s2 s3 s4 s5")).await?;

    t.kill("s5").await;
    client.stays(12.0, RAFT, servers("s1 s2 s3 s4 s5")).await?;
    client.soon(12.0, RAFT, servers("s1 s2 s3 s4")).await?;
    let members = client.get("/v1/agent/members").await?;
    ensure!(list(&members).iter().all(|member| member["Status"] != 4), "a removed server has not left: {members}")?;

    // At `min_quorum`, a dead server stays until another one replaces it.
    configure(t, "MinQuorum", 4.into()).await?;
    t.kill("s4").await;
    client.stays(22.0, RAFT, servers("s1 s2 s3 s4")).await?;
    t.join("s6", &[]).await?;
    client.soon(0.0, RAFT, servers("s1 s2 s3 s6")).await?;

    configure(t, "MinQuorum", 3.into()).await?;
    configure(t, "CleanupDeadServers", false.into()).await?;
    t.kill("s6").await;
    client.stays(22.0, RAFT, servers("s1 s2 s3 s6")).await?;
    configure(t, "CleanupDeadServers", true.into()).await?;
    client.soon(2.0, RAFT, servers("s1 s2 s3")).await.map(drop)
}

pub async fn health_of_servers(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[STABILIZATION, "autopilot { min_quorum = 0 }"]).await?;
    let [leader, follower, other] = t.roles().await?;
    let client = t.at(follower);
    let report = |is_healthy: bool, status: &str| {
        let row = |name| json!({"Name": name, "Leader": name == leader, "Healthy": is_healthy || name != other, "SerfStatus": if name == other { status } else { "alive" }});
        let body = json!({"Healthy": is_healthy, "FailureTolerance": u8::from(is_healthy), "Servers": THREE.map(row)});
        ExpectedResponse { status: if is_healthy { 200 } else { 429 }, ..ok(body) }
    };
    let since =
        |report: &Value| Vec::from_iter(list(&report["Servers"]).iter().map(|it| text(&it["StableSince"]).to_string()));
    let before = since(&client.soon(0.0, HEALTH, report(true, "alive")).await?);

    // A server stays healthy through one second of silence. If only the leader misses it, it is unhealthy but not dead.
    t.cut(&[leader], &[other]);
    client.stays(1.0, HEALTH, report(true, "alive")).await?;
    let after = since(&client.soon(3.0, HEALTH, report(false, "alive")).await?);
    let seconds = |time: &str| time[11..19].split(':').fold(0, |sum, part| sum * 60 + part.parse::<u64>().unwrap());
    let changed = THREE
        .into_iter()
        .zip(before.iter().zip(&after))
        .filter(|(_, (old, new))| seconds(old).abs_diff(seconds(new)) > 1);
    ensure!(changed.map(|(name, _)| name).eq([other]), "StableSince was {before:?}, and is {after:?}")?;
    client.stays(18.0, HEALTH, report(false, "alive")).await?;
    t.heal();
    client.soon(5.0, HEALTH, report(true, "alive")).await?;

    // A server that responds in time can lack too many entries.
    configure(t, "LastContactThreshold", "10s".into()).await?;
    t.set_links(&[leader], &[other], Link::Slow(Duration::from_millis(900)));
    for (trailing, is_healthy) in [(250, true), (2, false)] {
        configure(t, "MaxTrailingLogs", trailing.into()).await?;
        let writes = async {
            for _ in 0..40 {
                t.at(leader).send("PUT /v1/kv/a", Value::Null).await;
                t.sleep(0.1).await;
            }
        };
        let poll = async {
            t.sleep(3.8).await;
            client.soon(0.0, HEALTH, report(is_healthy, "alive")).await
        };
        join(writes, poll).await.1?;
    }
    t.heal();
    configure(t, "MaxTrailingLogs", 250.into()).await?;
    configure(t, "LastContactThreshold", "60s".into()).await?;
    t.kill(other).await;
    client.soon(15.0, HEALTH, report(false, "failed")).await?;
    client.soon(15.0, RAFT, servers(&format!("{leader} {follower}"))).await.map(drop)
}

pub async fn read_replicas(t: &Testbed) -> Checked {
    let (replica, client) = ("read_replica = true", t.at("s1"));
    t.bootstrap(&["s1"], &[r#"autopilot { server_stabilization_time = "2s" }"#]).await?;
    t.join("s2", &[]).await?;
    t.join("s3", &[replica]).await?;
    client.stays(4.0, RAFT, servers("s1 s2 -s3")).await?;
    let state = client.get("/v1/operator/autopilot/state").await?;
    ensure!(list(&state["ReadReplicas"]).len() == 1, "autopilot has the state {state}")?;
    t.join("s4", &[]).await?;
    t.start("s2", &[replica]).await?;
    client.soon(20.0, RAFT, servers("s1 -s2 -s3 s4")).await?;
    t.kill("s3").await;
    client.soon(20.0, RAFT, servers("s1 -s2 s4")).await.map(drop)
}

/// A server that could not leave is a server like any other.
pub async fn failed_leave(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &["autopilot { cleanup_dead_servers = false }"]).await?;
    let [leader, follower, other] = t.roles().await?;
    t.cut(&[other], &[leader, follower]);
    ensure!(t.leave(other).await.is_err(), "a server leaves without the others")?;
    let all = t.at(leader).get("/v1/operator/raft/configuration").await?;
    let own = list(&all["Servers"]).iter().find(|server| server["Node"] == other).ok_or("it is missing")?;
    t.at(leader).delete(&format!("/v1/operator/raft/peer?id={}", text(&own["ID"]))).await?;
    t.sleep(10.0).await;
    t.heal();
    t.at(leader).soon(60.0, RAFT, servers(&THREE.join(" "))).await.map(drop)
}

async fn id_of(t: &Testbed, name: &'static str) -> String {
    t.read_file(name, "node-id").await.trim().into()
}

/// No command of an operator takes the majority away, or reports a change that it has not made.
pub async fn commands_beside_a_dead_voter(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    let [leader, follower, dead] = t.roles().await?;
    t.kill(dead).await;
    let remove = format!("DELETE /v1/operator/raft/peer?id={}", id_of(t, follower).await);
    t.at(leader).refuses(&remove, Value::Null, "no majority").await?;
    t.sleep(5.0).await;
    let (client, before) = (t.at(follower), t.at(follower).get("/v1/status/leader").await?);
    let transfer = format!("POST /v1/operator/raft/transfer-leader?id={}", id_of(t, dead).await);
    client.refuses(&transfer, Value::Null, "does not answer the leader").await?;
    client.shows("/v1/status/leader", before).await?;
    for name in [follower, leader] {
        let remove = format!("DELETE /v1/operator/raft/peer?id={}", id_of(t, name).await);
        client.refuses(&remove, Value::Null, "no majority").await?;
        let left = t.leave(name).await;
        ensure!(left.as_ref().is_err_and(|reason| reason.contains(&format!("({dead})"))), "{name} leaves: {left:?}")?;
        client.within(1.0, "PUT /v1/kv/a", Value::Null, ok(true)).await?;
    }
    client.delete(&format!("/v1/operator/raft/peer?id={}", id_of(t, dead).await)).await?;
    t.leave(leader).await?;
    client.soon(5.0, RAFT, servers(follower)).await.map(drop)
}

pub async fn servers_that_come_back_changed(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[STABILIZATION, "autopilot { min_quorum = 0 }"]).await?;
    let client = t.at("s2");
    // Only the first server has no `retry_join`.
    t.leave("s1").await?;
    t.start("s1", &[]).await?;
    client.stays(10.0, RAFT, servers("s2 s3")).await?;
    t.at("s1").put(&format!("/v1/agent/join/{}", ip("s2")), Value::Null).await?;
    client.soon(20.0, RAFT, servers("s1 s2 s3")).await?;

    t.start("s3", &[r#"node_name = "s2""#]).await?;
    client.stays(10.0, RAFT, servers("s1 s2 s3")).await?;
    t.start_without("s3", r#"node_name = "s2""#).await?;
    t.sleep(5.0).await;

    t.join("s3", &["server = false bootstrap_expect = 0"]).await?;
    t.sleep(3.0).await;
    let session = client.create("/v1/session/create", json!({"Node": "s3"})).await?;
    client.soon(20.0, RAFT, servers("s1 s2")).await?;
    client.shows(&format!("/v1/session/info/{session}"), json!([{}])).await?;
    t.is_at_rest("s2", 5.0).await
}

pub async fn readiness_of_each_role(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[STABILIZATION]).await?;
    t.join("a1", &[]).await?;
    t.join("s5", &["read_replica = true"]).await?;
    for name in ["s1", "s2", "s3", "s5", "a1"] {
        t.at(name).soon(5.0, READY, ok(true)).await?;
    }
    t.join("s4", &[]).await?;
    t.at("s4").refuses(READY, Value::Null, "no vote").await?;
    t.at("s4").soon(10.0, READY, ok(true)).await?;

    // A server that is cut off could relay the probe to another one, but must answer for itself.
    let [leader, follower, other] = t.roles().await?;
    t.cut(&[other], &[leader]);
    t.sleep(8.0).await;
    t.at(other).soon(0.0, READY, status(503)).await?;
    t.heal();
    t.at(other).soon(10.0, READY, ok(true)).await?;

    t.kill(follower).await;
    t.kill(other).await;
    t.sleep(5.0).await;
    t.at(leader).soon(0.0, READY, status(503)).await?;
    t.at("a1").soon(60.0, READY, status(503)).await.map(drop)
}

/// Once the replacement of a server is ready, the cluster can spare the next one.
pub async fn readiness_after_a_lost_disk(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    t.destroy("s3").await;
    t.start("s4", &[r#"node_name = "s3""#]).await?;
    t.at("s4").soon(0.0, READY, status(503)).await?;
    while t.at("s4").send(READY, Value::Null).await.status != 200 {
        t.sleep(0.1).await;
    }
    t.stop("s2").await;
    t.at("s1").soon(10.0, "PUT /v1/kv/a", ok(true)).await.map(drop)
}
