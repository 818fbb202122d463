//! The majority of the servers or all of them are lost, and the operator does what `docs/operate/recovery.md` says.
//!
//! It happens in calm, when the survivors have every write. So nothing may be lost, and the checkers need no exception.

use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use hyper::Method;
use quorate::api::operator::RaftConfiguration;
use quorate_base::probe;
use serde_json::{Value, json};

use super::{TIMEOUT, restore_into};
use crate::record::book::{LockBelief, LockHistory};
use crate::trace;
use crate::workload::http::Reply;
use crate::workload::semaphores::Semaphore;
use crate::workload::{CalmCluster, MachineAction, WorkloadClient, display};
use crate::world::{hold, traps};

/// How soon the cluster works again.
pub const TIME: Duration = Duration::from_secs(60);
const LOCK: &str = "/v1/kv/recovered";
/// The longest lease that a rebuild covers without an operator's help, whatever the backup has.
const COVERED_LEASE: u64 = 60;
const SEMAPHORE: Semaphore = Semaphore { prefix: "recovered-pool", limit: 1 };

/// A minority continues with `peers.json`. Returns false if this cluster has too few servers for that.
pub async fn recover(calm: &CalmCluster) -> Result<bool, String> {
    let (shared, mut client) = (&calm.shared, calm.client());
    if shared.setup.initial_servers < 3 {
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
    servers().for_each(|host| shared.machines.switch(host.ip, MachineAction::Off));
    calm.set_trap("recovery");
    for host in survivors {
        client.pause(100, 2_000).await;
        host.recover_with(peers.to_string());
        shared.machines.switch(host.ip, MachineAction::On);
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

    // Holders from before the recovery may still rely on their locks, so none may be granted until the delay ends.
    if let Some(fence) = lock(&mut client).await? {
        return Err(format!("G1: a lock is granted with the fence {fence} just after a recovery"));
    }
    if SEMAPHORE.try_acquire(&mut client).await?.is_some() {
        return Err("G1: a slot of a semaphore is granted just after a recovery".into());
    }
    end_lock_delay(&mut client).await?;
    SEMAPHORE.acquire_and_release(&mut client).await?;
    let after = lock(&mut client).await?;
    // A recovery makes the fences jump. If they have jumped before, they advance only with the time, but still by more
    // than a run can write.
    if after < Some(before + 100_000) {
        return Err(format!("G2: the fence is {before} before a recovery, and {} after it", display::listed(after)));
    }
    for host in servers().filter(|host| !survives(&host.machine.name)) {
        [MachineAction::Wipe, MachineAction::On].into_iter().for_each(|switch| shared.machines.switch(host.ip, switch));
    }
    Ok(true)
}

/// Rebuilds the cluster from a backup, which lacks a lock that a client still relies on. Nobody may get that lock, although
/// the operator delays none (L1). Sometimes the cluster is lost again, and the same backup must give higher fences (G2).
pub async fn rebuild(calm: &CalmCluster, backup: Bytes, history: &Mutex<LockHistory>) -> Result<(), String> {
    let mut client = calm.client();
    // The previous release leaves the delay to the operator.
    let is_old = calm.shared.hosts.iter().any(|host| host.is_server() && host.is_old());
    let lease_end = if is_old { Duration::ZERO } else { hold_lock(&mut client, history).await? };

    // A cluster that does not wait for its data is like any other new one, so the rival comes only after the restore.
    let awaits = client.rng.chance(500);
    replace_servers(calm, awaits).await;
    let restoring = async { restore_into(&mut await_bootstrap(calm, awaits).await?, backup.clone()).await };
    if awaits {
        tokio::join!(restoring, contend(calm, history, lease_end)).0?;
    } else {
        restoring.await?;
        contend(calm, history, lease_end).await;
    }
    let mut client = calm.client_of(calm.shared.nodes[0]);
    end_lock_delay(&mut client).await?;
    let first = lock(&mut client).await?.ok_or("G1: a lock is not granted after an operator has ended the delay")?;

    // Only the time tells two rebuilds apart.
    if calm.shared.machines.clocks_were_right() && client.rng.chance(500) {
        // The first cluster gets further than the second will.
        let first = lock(&mut client).await?.unwrap_or(first);
        let second = rebuild_without_delay(calm, backup).await?;
        if second <= first {
            return Err(format!("G2: the fence is {first} after one rebuild, and {second} after the next"));
        }
        probe!("one backup founds a second cluster");
    }
    Ok(())
}

/// The operator knows that no holder is left, and says so as early as possible. Returns the first fence.
async fn rebuild_without_delay(calm: &CalmCluster, backup: Bytes) -> Result<u64, String> {
    let awaits = calm.client().rng.chance(500);
    replace_servers(calm, awaits).await;
    let mut client = await_bootstrap(calm, awaits).await?;
    if awaits {
        end_lock_delay(&mut client).await?;
    }
    restore_into(&mut client, backup).await?;
    if !awaits {
        end_lock_delay(&mut client).await?;
    }
    lock(&mut client).await?.ok_or("G1: a rebuild delays locks although an operator has set no delay".into())
}

async fn end_lock_delay(client: &mut WorkloadClient) -> Result<(), String> {
    client.put("/v1/operator/cluster", json!({"LockDelay": "0s"})).await.map(drop)
}

/// Takes the lock, with an exact lease or as Consul's clients do, and never renews it. Returns when the lease ends.
async fn hold_lock(client: &mut WorkloadClient, history: &Mutex<LockHistory>) -> Result<Duration, String> {
    // `life` is even, because a session without `exact` lives for twice its TTL.
    let life = client.rng.between(COVERED_LEASE / 4, COVERED_LEASE / 2) * 2;
    let (query, ttl) = if client.rng.chance(500) { ("?exact", life) } else { ("", life / 2) };
    let body = json!({"Node": "backups", "Checks": [], "LockDelay": "0s", "TTL": format!("{ttl}s")});
    // Less what its clock and the leader's may differ by.
    let until = trace::now() + Duration::from_secs(life).mul_f64(0.975);
    let session = client.put(&format!("/v1/session/create{query}"), body).await?;
    let fence = acquire(client, &session).await?.ok_or("a free lock is not granted")?;
    hold(history).claims.push(LockBelief {
        client: client.player,
        lock: LOCK.into(),
        fence,
        from: trace::now(),
        until,
    });
    Ok(until)
}

/// Plays a rival that asks the rebuilt cluster for the lock until `lease_end`. A client of the lost cluster relies on
/// the lock until then, so a grant goes into the history, where the checker finds two holders.
async fn contend(cluster: &CalmCluster, history: &Mutex<LockHistory>, lease_end: Duration) {
    let mut client = cluster.client().beside("rival", &cluster.shared.nodes[..1]);
    while trace::now() < lease_end {
        match lock(&mut client).await {
            Ok(Some(fence)) => {
                let (from, until) = (trace::now(), trace::now());
                let belief = LockBelief { client: client.player, lock: LOCK.into(), fence, from, until };
                hold(history).claims.push(belief);
                return;
            }
            Ok(None) => probe!("a rebuilt cluster refuses a lock that a client of the lost one relies on"),
            Err(_) => {}
        }
        client.pause(100, 2_000).await;
    }
}

/// Wipes and restarts all servers, with `await_restore` set to `awaits`. The client agents must follow them without a
/// restart.
async fn replace_servers(calm: &CalmCluster, awaits: bool) {
    let shared = &calm.shared;
    // Until the restore, the other clients would see an empty cluster.
    shared.end_clients();
    let servers = || shared.hosts.iter().filter(|host| host.is_server() && host.enlisted());
    servers().for_each(|host| host.edit(&[("await_restore", json!(awaits))]));
    for switch in [MachineAction::Off, MachineAction::Wipe, MachineAction::On] {
        servers().for_each(|host| shared.machines.switch(host.ip, switch));
        calm.client().pause(100, 5_000).await;
    }
}

/// Returns a client of the new cluster, once that has a leader.
async fn await_bootstrap(calm: &CalmCluster, awaits: bool) -> Result<WorkloadClient, String> {
    let (mut client, retry) = (calm.client_of(calm.shared.nodes[0]), calm.retry(TIME));
    if awaits {
        while retry.again(client.get::<Value>("/v1/operator/cluster").await.map(drop)).await? {}
        refuses_all(calm).await?;
    } else {
        while retry.again(client.put("/v1/kv/recovery", Value::Null).await).await? {}
    }
    Ok(client)
}

/// No node of a cluster that waits for its data shows an empty catalog, or acknowledges a write.
async fn refuses_all(calm: &CalmCluster) -> Result<(), String> {
    for node in &calm.nodes {
        for (method, target) in [(Method::GET, "/v1/catalog/services?stale"), (Method::PUT, "/v1/kv/recovery")] {
            if let Reply::Response { status: 200, .. } = calm.client_of(*node).send(method, target, "", TIMEOUT).await {
                return Err(format!("{node} serves {target} before the restore"));
            }
        }
    }
    Ok(())
}

/// Tries the lock with a new session, and releases it; the fence if it was granted.
async fn lock(client: &mut WorkloadClient) -> Result<Option<u64>, String> {
    let session = client.put("/v1/session/create", json!({"Node": "backups", "Checks": [], "LockDelay": "0s"})).await?;
    let fence = acquire(client, &session).await?;
    let id = session["ID"].as_str().unwrap_or_default();
    client.put(&format!("/v1/session/destroy/{id}"), Value::Null).await.map(|_| fence)
}

/// The fence, if the session gets the lock.
async fn acquire(client: &mut WorkloadClient, session: &Value) -> Result<Option<u64>, String> {
    let id = session["ID"].as_str().unwrap_or_default();
    match client.send(Method::PUT, &format!("{LOCK}?acquire={id}"), "", TIMEOUT).await {
        Reply::Response { status: 200, fence, .. } => Ok(fence),
        reply => Err(format!("a lock is answered {reply}")),
    }
}
