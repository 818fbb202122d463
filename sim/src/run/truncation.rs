//! Entries that a new leader has overwritten stay lost, also after a restart (R2, R6).
//!
//! Under load, new entries soon cover the end of a truncated log, so no random crash meets it. Here a leader that is cut
//! off appends many small entries, while the majority commits a few large ones. The former leader truncates its log, purges
//! it, and restarts before the next write. It must then have the same keys as the majority.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use hyper::Method;
use quorate::limits;
use serde_json::Value;

use super::isolation;
use crate::workload::{CalmCluster, MachineAction, WorkloadClient, rows};

const UNCOMMITTED: usize = 48;
/// More entries than a server keeps before its checkpoint. Each is larger than the scaled log in memory.
const COMMITTED: usize = 6;
const VALUE_BYTES: usize = 200_000;
const KEYS: &str = "/v1/kv/truncation/?keys&consistent";
/// For an election, or for a checkpoint.
const PAUSE: Duration = Duration::from_secs(3);
const DEADLINE: Duration = Duration::from_secs(60);

pub async fn audit(calm: &CalmCluster) -> Result<(), String> {
    let nodes = isolation::settle(calm, &mut calm.client()).await?;
    let [deposed, other, ..] = nodes[..] else { return Err("the cluster has no follower".into()) };
    let node = calm.shared.hosts.iter().find(|node| node.ip == deposed.ip()).ok_or("the leader is no node")?;
    let mut majority = calm.client_of(other);

    calm.shared.machines.switch(node.ip, MachineAction::Isolate);
    join_all((0..UNCOMMITTED).map(|number| abandon_write(calm.client_of(deposed), number))).await;
    // After another audit, the others may lack a voter, and commit nothing. Then this audit tests only the restart.
    for number in 0..COMMITTED {
        if majority.put(&format!("/v1/kv/truncation/{number}"), "x".repeat(VALUE_BYTES).into()).await.is_err() {
            break;
        }
    }
    calm.shared.machines.switch(node.ip, MachineAction::Reconnect);
    await_same_keys(calm, deposed, &mut majority).await?;
    calm.world.sleep(PAUSE).await;

    calm.power_cycle(node).await;
    let retry = calm.retry(DEADLINE);
    while retry.again(majority.put("/v1/kv/truncation/last", Value::Null).await).await? {}
    await_same_keys(calm, deposed, &mut majority).await?;
    // The connections that the cut has broken must not count as leaks.
    calm.world.sleep(limits::RPC_SILENCE).await;
    Ok(())
}

/// Sends a write to the isolated leader, and then disconnects, so that the server does not repeat it at the next
/// leader.
async fn abandon_write(mut client: WorkloadClient, number: usize) {
    client.send(Method::PUT, &format!("/v1/kv/truncation/lost-{number}"), "", PAUSE).await;
}

async fn await_same_keys(calm: &CalmCluster, server: SocketAddr, majority: &mut WorkloadClient) -> Result<(), String> {
    let mut local = calm.client_of(server);
    let retry = calm.retry(DEADLINE);
    while retry.again(compare(&mut local, majority).await).await? {}
    Ok(())
}

async fn compare(local: &mut WorkloadClient, majority: &mut WorkloadClient) -> Result<(), String> {
    let what = format!("R6: after a truncation of its log, {}", local.http.server());
    rows::compare(&what, &rows::read(local, KEYS).await?, &rows::read(majority, KEYS).await?, &[])
}
