//! Client agents remember how far their cluster had come, and use no servers that were rolled back or cloned (N8).

use std::collections::BTreeMap;

use quorate_model::{number, ok, status};
use quorate_testkit::disk::SimDisk;
use serde_json::{Value, json};

use crate::client::Client;
use crate::managed::{Cluster, INIT};
use crate::testbed::{THREE, Testbed, ip};
use crate::{Checked, ensure};

/// A checkpoint in memory is on no disk, so it would not go back with one.
const NO_CHECKPOINTS: &str = "raft_snapshot_interval = \"1h\"";
const DECLARE: &str = "/v1/operator/successor";
const READ: &str = "GET /v1/kv/k";
const CAUSE: &str = "lack writes that this agent has seen";

type Disks = BTreeMap<&'static str, SimDisk>;

/// Takes a lock with a new session, and returns its fence.
pub async fn lock(client: &Client<'_>, key: &str) -> Checked<u64> {
    let session = client.create("/v1/session/create", json!({"Checks": [], "LockDelay": "0s"})).await?;
    Ok(number(&client.put(&format!("/v1/lock/{key}?session={session}&wait=100s"), Value::Null).await?["Fence"]))
}

/// Servers with the client agent `a1`.
async fn bootstrap(t: &Testbed, servers: &[&'static str]) -> Checked<Disks> {
    let disks = t.mount_disks(servers);
    t.bootstrap(servers, &[NO_CHECKPOINTS]).await?;
    t.join("a1", &[]).await?;
    t.sleep(10.0).await;
    Ok(disks)
}

/// What a hypervisor saves.
fn snapshots(disks: &Disks) -> Disks {
    disks.iter().map(|(server, disk)| (*server, disk.fork())).collect()
}

async fn roll_back(t: &Testbed, saved: &Disks) -> Checked {
    for (server, disk) in saved {
        t.kill(server).await;
        t.mount(server, disk);
    }
    for server in saved.keys() {
        t.start(server, &[]).await?;
    }
    t.at("s1").soon(30.0, "GET /v1/catalog/services?consistent", status(200)).await.map(drop)
}

/// Another machine boots from a snapshot of `s1`.
async fn boot_clone(t: &Testbed, saved: &Disks) -> Checked {
    t.forget_addresses("s7");
    t.mount("s7", &saved["s1"]);
    t.start("s7", &["node_name = \"s1\"", NO_CHECKPOINTS]).await
}

async fn reports_a1(t: &Testbed, node: &'static str, expected: bool) -> Checked {
    t.sleep(12.0).await;
    let problems = t.at(node).get("/v1/agent/problems").await?.to_string();
    ensure!(problems.contains("a1 has seen a later point") == expected, "{node} reports {problems}")
}

pub async fn agent_refuses_servers_that_were_rolled_back(t: &Testbed) -> Checked {
    let saved = snapshots(&bootstrap(t, &THREE).await?);
    let (agent, server) = (t.at("a1"), t.at("s1"));
    let held = lock(&agent, "job").await?;

    // The servers pass the agent's point again before it can ask.
    t.cut(&["a1"], &THREE);
    roll_back(t, &saved).await?;
    for number in 0..20 {
        server.put("/v1/kv/k", json!(number)).await?;
    }
    t.heal();
    t.sleep(20.0).await;
    agent.refuses("PUT /v1/session/create", Value::Null, CAUSE).await?;
    agent.refuses("GET /v1/kv/k?stale", Value::Null, CAUSE).await?;
    for node in ["a1", "s1"] {
        reports_a1(t, node, true).await?;
    }
    t.start("a1", &[]).await?;
    agent.refuses(READ, Value::Null, CAUSE).await?;
    server.put("/v1/kv/others", json!("go on")).await?;

    server.expect(&format!("PUT {DECLARE}"), Value::Null, ok(json!({"Dissenters": ["a1"]}))).await?;
    let declared = t.now();
    server.expect(&format!("PUT {DECLARE}"), Value::Null, status(409)).await?;
    agent.soon(5.0, READ, status(200)).await?;
    let fence = lock(&agent, "job").await?;
    let waited = t.now().since(declared);
    ensure!(fence > held && waited.as_secs() >= 59, "the fence {fence} follows {held} after {waited:?}")?;
    reports_a1(t, "s1", false).await
}

pub async fn datacenter_refuses_servers_that_were_rolled_back(t: &Testbed) -> Checked {
    const REMOTE_READ: &str = "GET /v1/kv/k?dc=dc1";
    let disks = t.mount_disks(&["s1"]);
    t.bootstrap(&["s1"], &[NO_CHECKPOINTS, &format!("retry_join_wan = [\"{}\"]", ip("t1"))]).await?;
    t.bootstrap(&["t1"], &[]).await?;
    t.at("t1").soon(60.0, "PUT /v1/kv/k?dc=dc1", status(200)).await?;
    let saved = snapshots(&disks);
    t.at("t1").put("/v1/kv/k?dc=dc1", json!("lost")).await?;
    roll_back(t, &saved).await?;
    t.sleep(30.0).await;
    t.at("t1").refuses(REMOTE_READ, Value::Null, CAUSE).await?;
    t.at("s1").expect(&format!("PUT {DECLARE}"), Value::Null, ok(json!({"Dissenters": ["t1"]}))).await?;
    t.at("t1").soon(30.0, REMOTE_READ, status(200)).await.map(drop)
}

pub async fn stopped_agent_remembers_its_last_response(t: &Testbed) -> Checked {
    let disks = bootstrap(t, &["s1"]).await?;
    // The agent stores this point at once, and then pauses.
    t.sleep(30.0).await;
    t.at("a1").put("/v1/kv/k", Value::Null).await?;
    t.sleep(1.0).await;
    let saved = snapshots(&disks);
    lock(&t.at("a1"), "job").await?;
    t.stop("a1").await;
    roll_back(t, &saved).await?;
    t.join("a1", &[]).await?;
    t.at("a1").refuses(READ, Value::Null, CAUSE).await
}

pub async fn rollback_without_a_witness(t: &Testbed) -> Checked {
    let disks = t.mount_disks(&["s1"]);
    t.bootstrap(&["s1"], &[NO_CHECKPOINTS]).await?;
    let (saved, server) = (snapshots(&disks), t.at("s1"));
    let held = lock(&server, "job").await?;
    roll_back(t, &saved).await?;
    server.refuses(&format!("PUT {DECLARE}"), Value::Null, "add -rolled-back").await?;
    server.expect(&format!("PUT {DECLARE}?rolled-back=false"), Value::Null, status(400)).await?;
    server.put(&format!("{DECLARE}?rolled-back"), Value::Null).await?;
    let fence = lock(&server, "job").await?;
    ensure!(fence > held, "the fence {fence} follows {held}")
}

pub async fn clone_of_the_only_server_takes_no_agent(t: &Testbed) -> Checked {
    let saved = snapshots(&bootstrap(t, &["s1"]).await?);
    t.at("s1").put("/v1/kv/k", json!("production")).await?;
    boot_clone(t, &saved).await?;
    t.sleep(15.0).await;
    t.stop("s1").await;
    t.at("a1").stays(60.0, READ, status(500)).await?;
    t.start("s1", &[]).await?;
    t.at("a1").soon(20.0, READ, status(200)).await.map(drop)
}

/// The clone of a stopped server has all that the agent has seen, so it looks like that server at a new address.
pub async fn agent_that_has_used_a_clone_goes_back(t: &Testbed) -> Checked {
    let disks = bootstrap(t, &["s1"]).await?;
    t.kill("s1").await;
    boot_clone(t, &snapshots(&disks)).await?;
    t.at("a1").soon(60.0, "PUT /v1/kv/k", status(200)).await?;
    let seen = lock(&t.at("a1"), "job").await?;
    t.kill("s7").await;
    t.start("s1", &[]).await?;
    t.sleep(60.0).await;
    t.at("a1").refuses(READ, Value::Null, CAUSE).await?;

    let refusal = t.unfollow("a1").await;
    ensure!(refusal.as_ref().is_err_and(|reason| reason.contains("add -from-clone")), "{refusal:?}")?;
    t.forget_clone("a1").await?;
    t.at("a1").soon(20.0, READ, status(404)).await?;
    let fence = lock(&t.at("a1"), "job").await?;
    ensure!(fence > seen, "the fence {fence} follows {seen}")
}

/// The agent has seen more than the only server that it still reaches.
pub async fn lagging_follower_is_no_rollback(t: &Testbed) -> Checked {
    bootstrap(t, &THREE).await?;
    let ([leader, other, behind], agent) = (t.roles().await?, t.at("a1"));
    t.cut(&[behind], &[leader, other, "a1"]);
    agent.soon(20.0, "PUT /v1/kv/k", status(200)).await?;
    t.heal();
    t.cut(&[behind, "a1"], &[leader, other]);
    agent.soon(20.0, "GET /v1/kv/k?stale", status(404)).await?;
    agent.refuses(READ, Value::Null, "No cluster leader").await?;
    reports_a1(t, "a1", false).await?;
    t.heal();
    agent.soon(30.0, READ, status(200)).await.map(drop)
}

pub async fn first_server_founds_no_second_cluster(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "s3"]).await?;
    cluster.at("s1").put("/v1/operator/autopilot/configuration", json!({"CleanupDeadServers": false})).await?;
    t.destroy("s1").await;
    t.start("s1", &[INIT]).await?;
    let empty = Cluster::of(t, "s1").await?.at("s1");
    t.sleep(5.0).await;
    empty.refuses(READ, Value::Null, "expect one of their own").await?;
    cluster.at("s2").soon(20.0, "PUT /v1/kv/k", status(200)).await?;
    t.cut(&["s1"], &["s2", "s3"]);
    t.start("s1", &[]).await?;
    t.sleep(5.0).await;
    empty.refuses(READ, Value::Null, "expect one of their own").await?;
    let problems = empty.get("/v1/agent/problems").await?.to_string();
    ensure!(problems.contains("expect one of their own"), "s1 reports {problems}")?;

    t.heal();
    empty.put("/v1/operator/cluster", json!({"AwaitRestore": false})).await?;
    empty.stays(10.0, READ, status(404)).await?;

    // A cluster that a client has used before the first dial goes on.
    t.destroy("s1").await;
    t.cut(&["s1"], &["s2", "s3"]);
    let used = Cluster::init(t, INIT).await?.at("s1");
    used.put("/v1/kv/k", Value::Null).await?;
    used.delete("/v1/kv/k").await?;
    t.heal();
    used.stays(20.0, READ, status(404)).await
}

pub async fn server_beside_old_backups_waits_for_a_restore(t: &Testbed) -> Checked {
    t.write_bytes("s1", "/backups/dc1-s1-c1000000-20270101T000000Z-7.snap", Vec::new()).await;
    t.start("s1", &["bootstrap_expect = 1", "backup { dir = \"/backups\" }"]).await?;
    t.sleep(5.0).await;
    t.at("s1").refuses(READ, Value::Null, "waits for its data").await
}
