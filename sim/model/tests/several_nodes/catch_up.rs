//! A follower that was away catches up, and the leader keeps the log for it on disk.

use std::path::Path;
use std::sync::Arc;

use quorate_model::status;
use quorate_node::world::Entropy;
use quorate_testkit::machine::Link;
use serde_json::Value;

use crate::forward::STABLE;
use crate::pressure::MEMORY;
use crate::testbed::{THREE, Testbed};
use crate::{Checked, ensure};

const VALUE: usize = 50_000;
/// With [`SmallPortions`], a checkpoint is due after 512 KiB of log.
const SHORT_LOG: f64 = 900_000.0;

/// Makes all bounds of the log 64 times smaller.
struct SmallPortions(Arc<dyn Entropy>);

impl Entropy for SmallPortions {
    fn fill(&self, buffer: &mut [u8]) {
        self.0.fill(buffer);
    }

    fn portion(&self, max: usize) -> usize {
        max.div_ceil(64)
    }
}

/// Writes 3 MB while a follower is down. Returns the leader and that follower.
async fn leave_behind(t: &Testbed, settings: &[&str]) -> Checked<[&'static str; 2]> {
    for server in THREE {
        t.change_world(server, |world| world.entropy = Arc::new(SmallPortions(world.entropy.clone())));
    }
    t.bootstrap(&THREE, settings).await?;
    let [leader, _, follower] = t.roles().await?;
    t.kill(follower).await;
    for number in 0..60 {
        t.at(leader).put(&format!("/v1/kv/data/{number}"), "x".repeat(VALUE).into()).await?;
        t.sleep(0.1).await;
    }
    Ok([leader, follower])
}

async fn has_caught_up(t: &Testbed, [leader, follower]: [&'static str; 2], snapshots: f64) -> Checked {
    t.at(leader).put("/v1/kv/last", Value::Null).await?;
    t.at(follower).soon(3.0, "GET /v1/kv/last?stale", status(200)).await?;
    let sent = t.at(leader).metric("quorate_raft_snapshots_sent_total").await?;
    ensure!(sent == snapshots, "the follower has needed {sent} snapshots")
}

/// The writes take most of the link, so the log grows by most of the state during a snapshot.
pub async fn one_snapshot_beside_writes(t: &Testbed) -> Checked {
    let [leader, follower] = leave_behind(t, &[STABLE]).await?;
    let client = t.at(leader);
    for _ in 0..20 {
        client.grow_log(VALUE).await?;
    }
    t.sleep(1.0).await;
    t.set_links(&[leader], &[follower], Link::Narrow(10 * VALUE as u32));
    t.start(follower, &[]).await?;
    let mut has_grown = false;
    for _ in 0..60 {
        for _ in 0..6 {
            client.grow_log(VALUE).await?;
            t.sleep(1.0 / 6.0).await;
        }
        let in_memory = client.metric("quorate_log_bytes").await?;
        ensure!(in_memory < SHORT_LOG, "the leader has {in_memory} bytes of log in memory")?;
        let on_disk = client.metric("quorate_log_disk_bytes").await?;
        has_grown |= on_disk > 1.5 * SHORT_LOG;
        if has_grown && on_disk < SHORT_LOG {
            return has_caught_up(t, [leader, follower], 1.0).await;
        }
    }
    Err(format!("the log on disk never {}", if has_grown { "shrinks" } else { "grows" }))
}

pub async fn trailing_logs_spare_a_snapshot(t: &Testbed) -> Checked {
    let [leader, follower] = leave_behind(t, &[STABLE, "raft_trailing_logs = 100"]).await?;
    let in_memory = t.at(leader).metric("quorate_log_bytes").await?;
    ensure!(in_memory < SHORT_LOG, "the leader has {in_memory} bytes of log in memory")?;
    t.join(follower, &[]).await?;
    t.sleep(3.0).await;
    has_caught_up(t, [leader, follower], 0.0).await
}

pub async fn unreadable_log_for_a_follower(t: &Testbed) -> Checked {
    let [leader, follower] = leave_behind(t, &[STABLE, "raft_trailing_logs = 100"]).await?;
    t.damage_file(leader, Path::new("/data/raft/wal/000000000001.wal"), 1_000_000).await;
    t.join(follower, &[]).await?;
    t.sleep(3.0).await;
    has_caught_up(t, [leader, follower], 1.0).await?;
    let failures = t.at(leader).metric("quorate_log_read_failures_total").await?;
    ensure!(failures == 1.0, "the leader counts {failures} failures")
}

pub async fn snapshot_that_does_not_fit(t: &Testbed) -> Checked {
    THREE.iter().for_each(|server| t.set_memory_used(server, 1));
    let [leader, follower] = leave_behind(t, &[STABLE]).await?;
    t.set_memory_used(follower, MEMORY / 100 * 97);
    t.start(follower, &[]).await?;
    t.sleep(20.0).await;
    let problems = t.at(follower).get("/v1/agent/problems?stale").await?.to_string();
    ensure!(problems.contains("refused the leader's snapshot"), "the register has {problems}")?;
    // The next attempt does not wait for its minute.
    t.set_memory_used(follower, 1);
    t.at(leader).put("/v1/kv/last", Value::Null).await?;
    t.at(follower).soon(10.0, "GET /v1/kv/last?stale", status(200)).await.map(drop)
}
