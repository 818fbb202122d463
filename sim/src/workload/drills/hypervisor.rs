//! A hypervisor copies whole disks, which no server can notice. Client agents and other datacenters must be witnesses (N8).

use std::time::Duration;

use quorate_base::probe;
use serde_json::{Value, json};

use super::{
    AGAIN, DrillsWorkload, FORK, LOCK_DELAY, ORIGINAL, SIDE, SOON, SUCCESSOR, agents, followers, servers, side, spare,
    two_leaders,
};
use crate::node::SimNode;
use crate::trace;
use crate::workload::{CalmCluster, MachineAction, WorkloadClient};

/// For how long the agents are asked while they must refuse.
const WATCH: Duration = Duration::from_secs(20);

pub async fn play(drills: &DrillsWorkload, calm: &CalmCluster) -> Result<(), String> {
    let Some(witness) = agents(&calm.shared).next() else { return Ok(()) };
    calm.shared.end_clients();
    if let [only] = Vec::from_iter(servers(&calm.shared))[..] {
        clone(drills, calm, only).await?;
        drills.all_show(calm, ORIGINAL).await.map_err(|reason| format!("{reason}, after a clone has run"))?;
    }
    roll_back(drills, calm, witness).await
}

/// A clone of the only server boots on the spare machine, and then the server restarts.
async fn clone(drills: &DrillsWorkload, calm: &CalmCluster, server: &SimNode) -> Result<(), String> {
    let (machines, spare) = (&calm.shared.machines, spare(&calm.shared));
    calm.world.sleep(quorate::limits::KNOWN_PAUSE + AGAIN).await;
    spare.insert_disk(server.machine.image(), false);
    spare.undo_edits();
    spare.configure_like(server);
    machines.switch(spare.ip, MachineAction::On);
    let (mut there, retry) = (calm.client_of(spare.http_addr()), calm.retry(SOON));
    while retry.again(there.put(SIDE, FORK.into()).await).await? {}
    calm.world.sleep(WATCH).await;
    // Then the clone lacks something that each of the other hosts has seen.
    calm.client_of(server.http_addr()).put("/v1/kv/drills/after-clone", Value::Null).await?;
    drills.all_show(calm, ORIGINAL).await?;

    machines.switch(server.ip, MachineAction::Off);
    for host in followers(&calm.shared) {
        refuses(calm, host).await.map_err(|reason| format!("{reason}, a clone of its server"))?;
    }
    machines.switch(spare.ip, MachineAction::Off);
    machines.switch(server.ip, MachineAction::On);
    probe!("the clone of an only server has run beside it");
    Ok(())
}

/// All servers go back to a time before a lock was granted, and the operator accepts that.
async fn roll_back(drills: &DrillsWorkload, calm: &CalmCluster, witness: &SimNode) -> Result<(), String> {
    let shared = &calm.shared;
    let images = Vec::from_iter(servers(shared).map(|server| (server, server.machine.image())));
    let mut holder = calm.client_of(witness.http_addr());
    let held = fence_of_lock(&mut holder).await?;
    two_leaders::play(calm).await?;
    servers(shared).for_each(|server| shared.machines.switch(server.ip, MachineAction::Off));
    calm.world.sleep(AGAIN).await;
    for (server, image) in images {
        server.insert_disk(image, false);
        shared.machines.switch(server.ip, MachineAction::On);
    }
    refuses(calm, witness).await.map_err(|reason| format!("{reason}, although all servers were rolled back"))?;

    let (mut operator, retry) = (calm.client_of(shared.hosts[0].http_addr()), calm.retry(SOON));
    let declared = trace::now();
    while retry.again(operator.put(SUCCESSOR, Value::Null).await).await? {}
    drills.all_show(calm, ORIGINAL).await.map_err(|reason| format!("{reason}, after a rollback was accepted"))?;
    let retry = calm.retry(SOON * 3);
    let fence = loop {
        let outcome = fence_of_lock(&mut holder).await;
        if !retry.again(outcome.clone()).await? {
            break outcome?;
        }
    };
    probe!("an operator accepts a rollback of all servers");
    let waited = trace::now() - declared;
    if fence <= held || waited < LOCK_DELAY {
        return Err(format!("N8: {waited:.1?} after a rollback was accepted, the fence {fence} follows {held}"));
    }
    Ok(())
}

/// Checks that a host serves no consistent read of dc1 for the time `WATCH`.
async fn refuses(calm: &CalmCluster, agent: &SimNode) -> Result<(), String> {
    let end = trace::now() + WATCH;
    while trace::now() < end {
        if let Ok(side) = side(calm, agent).await {
            return Err(format!("N8: {} reads from the {side}", agent.machine.name));
        }
        calm.world.sleep(AGAIN).await;
    }
    Ok(())
}

/// Acquires the lock with a new session, which never ends by itself.
async fn fence_of_lock(client: &mut WorkloadClient) -> Result<u64, String> {
    let session = client.put("/v1/session/create", json!({"Checks": [], "LockDelay": "0s"})).await?;
    let path = format!("/v1/lock/drills/witnessed?session={}&wait=1s", session["ID"].as_str().unwrap_or_default());
    client.put(&path, Value::Null).await?["Fence"].as_u64().ok_or("a granted lock has no fence".into())
}
