//! The majority of the servers or all of them are lost, and the operator does what `docs/operate/recovery.md` says.
//!
//! It happens in calm, when the survivors have every write. So nothing may be lost, and the checkers need no exception.

use std::time::Duration;

use bytes::Bytes;
use hyper::Method;
use quorate::api::operator::RaftConfiguration;
use quorate_base::probe;
use serde_json::{Value, json};

use super::{PATIENCE, restore_into};
use crate::workload::http::Reply;
use crate::workload::semaphores::Semaphore;
use crate::workload::{Calm, Client, Switch, display};
use crate::world::traps;

/// How soon the cluster works again.
pub const TIME: Duration = Duration::from_secs(60);
const LOCK: &str = "/v1/kv/recovered";
const SEMAPHORE: Semaphore = Semaphore { prefix: "recovered-pool", limit: 1 };

/// A minority continues with `peers.json`. Returns false if this cluster has too few servers for that.
pub async fn recover(calm: &Calm) -> Result<bool, String> {
    let (shared, mut client) = (&calm.shared, calm.client());
    if shared.setup.founders < 3 {
        return Ok(false);
    }
    let raft: RaftConfiguration = client.get("/v1/operator/raft/configuration").await?;
    let (first, count) = (client.rng.below(2) as usize, *client.rng.pick(&[1, 2, 2]));
    let survivors = &shared.hosts[first..first + count];
    let survives = |name: &str| survivors.iter().any(|host| host.machine.name == name);
    let peers = raft.servers.iter().filter(|server| survives(&server.node));
    let peers: Value = peers.map(|server| json!({"id": server.id, "address": server.address})).collect();
    let before = lock(&mut client).await?.ok_or("a free lock is not granted")?;

    let attempt = shared.begin_restore(client.player, None);
    let servers = || shared.hosts.iter().filter(|host| host.is_server() && host.enlisted());
    servers().for_each(|host| shared.machines.switch(host.ip, Switch::Off));
    calm.set_trap("recovery");
    for host in survivors {
        client.pause(100, 2_000).await;
        host.recover_with(peers.to_string());
        shared.machines.switch(host.ip, Switch::On);
    }
    // It is safe to do it again after a crash.
    if client.rng.chance(400) {
        client.pause(1, 2_500).await;
        calm.power_cycle(&survivors[0]).await;
    }
    let (mut client, retry) = (calm.client_of(survivors[0].http_addr()), calm.retry(TIME));
    while retry.again(client.put("/v1/kv/recovery", Value::Null).await).await? {}
    traps::clear();
    shared.end_restore(attempt, None);

    if let Some(fence) = lock(&mut client).await? {
        return Err(format!("G1: a lock is granted with the fence {fence} just after a recovery"));
    }
    if SEMAPHORE.try_acquire(&mut client).await?.is_some() {
        return Err("G1: a slot of a semaphore is granted just after a recovery".into());
    }
    client.put("/v1/operator/cluster", json!({"LockDelay": "0s"})).await?;
    SEMAPHORE.acquire_and_release(&mut client).await?;
    let after = lock(&mut client).await?;
    // Data that have jumped before advance only with the time, by more than a run can write.
    if after < Some(before + 100_000) {
        return Err(format!("G2: the fence is {before} before a recovery, and {} after it", display::listed(after)));
    }
    for host in servers().filter(|host| !survives(&host.machine.name)) {
        [Switch::Wipe, Switch::On].into_iter().for_each(|switch| shared.machines.switch(host.ip, switch));
    }
    Ok(true)
}

/// Rebuilds the cluster from a backup. Sometimes it is lost again, and the same backup must give higher fences (G2).
pub async fn rebuild(calm: &Calm, backup: Bytes) -> Result<(), String> {
    let mut client = rebuild_once(calm, backup.clone()).await?;
    // Only the time tells two rebuilds apart.
    if calm.shared.machines.clocks_were_right() && client.rng.chance(500) {
        // The first cluster gets further than the second will.
        lock(&mut client).await?;
        let first = lock(&mut client).await?.ok_or("a free lock is not granted")?;
        let second = lock(&mut rebuild_once(calm, backup).await?).await?;
        if second <= Some(first) {
            return Err(format!(
                "G2: the fence is {first} after one rebuild, and {} after the next",
                display::listed(second)
            ));
        }
        probe!("one backup founds a second cluster");
    }
    Ok(())
}

/// New servers found a cluster, and get the backup. The client agents must follow them without a restart.
async fn rebuild_once(calm: &Calm, backup: Bytes) -> Result<Client, String> {
    let shared = &calm.shared;
    // Until the restore, they would see an empty cluster.
    shared.end_clients();
    let servers = || shared.hosts.iter().filter(|host| host.is_server() && host.enlisted());
    let awaits = calm.client().rng.chance(500);
    servers().for_each(|host| host.edit(&[("await_restore", json!(awaits))]));
    for switch in [Switch::Off, Switch::Wipe, Switch::On] {
        servers().for_each(|host| shared.machines.switch(host.ip, switch));
        calm.client().pause(100, 5_000).await;
    }
    let (mut client, retry) = (calm.client_of(shared.nodes[0]), calm.retry(TIME));
    if awaits {
        while retry.again(client.get::<Value>("/v1/operator/cluster").await.map(drop)).await? {}
        refuses_all(calm).await?;
    } else {
        while retry.again(client.put("/v1/kv/recovery", Value::Null).await).await? {}
    }
    restore_into(&mut client, backup).await.map(|()| client)
}

/// No node of a cluster that waits for its data shows an empty catalog, or acknowledges a write.
async fn refuses_all(calm: &Calm) -> Result<(), String> {
    for node in &calm.nodes {
        for (method, target) in [(Method::GET, "/v1/catalog/services?stale"), (Method::PUT, "/v1/kv/recovery")] {
            if let Reply::Answer { status: 200, .. } = calm.client_of(*node).send(method, target, "", PATIENCE).await {
                return Err(format!("{node} serves {target} before the restore"));
            }
        }
    }
    Ok(())
}

/// Tries the lock with a new session, and releases it; the fence if it was granted.
async fn lock(client: &mut Client) -> Result<Option<u64>, String> {
    let session = client.put("/v1/session/create", json!({"Node": "backups", "Checks": [], "LockDelay": "0s"})).await?;
    let id = session["ID"].as_str().unwrap_or_default();
    let reply = client.send(Method::PUT, &format!("{LOCK}?acquire={id}"), "", PATIENCE).await;
    let Reply::Answer { status: 200, fence, .. } = reply else { return Err(format!("a lock is answered {reply}")) };
    client.put(&format!("/v1/session/destroy/{id}"), Value::Null).await.map(|_| fence)
}
