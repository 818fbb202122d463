//! The old servers return beside their declared successor. Only one of the two clusters may go on granting locks (N9).

use std::time::Duration;

use quorate_base::probe;
use serde_json::{Value, json};

use super::{SOON, SUCCESSOR, agents, lock, servers, side, spare};
use crate::node::SimNode;
use crate::workload::{CalmCluster, MachineAction};

/// How soon two clusters that both serve have met.
const MEETING: Duration = Duration::from_secs(15);

/// Switches the servers on, and asks both clusters for one lock.
pub async fn meet(calm: &CalmCluster) -> Result<(), String> {
    let shared = &calm.shared;
    shared.end_clients();
    servers(shared).for_each(|server| shared.machines.switch(server.ip, MachineAction::On));
    let retry = calm.retry(SOON);
    while retry.again(side(calm, &shared.hosts[0]).await).await? {}
    calm.world.sleep(MEETING).await;

    let grants = async |server: &SimNode| {
        let mut client = calm.client_of(server.http_addr());
        // An operator who takes the delay for that of a restore must not end it.
        let _ = client.put("/v1/operator/cluster", json!({"LockDelay": "0s"})).await;
        lock(&mut client, "rivals").await.is_ok()
    };
    probe!("old servers run beside their declared successor");
    match [grants(&shared.hosts[0]).await, grants(spare(shared)).await] {
        [true, true] => Err("N9: the old servers and their successor both grant one lock".into()),
        [false, false] => Err("N9: neither the old servers nor their successor grant a lock".into()),
        _ => Ok(()),
    }
}

/// The successor is off, and the hosts were taken back. Their return ends the yield. Without any, the operator does.
pub async fn resume(calm: &CalmCluster) -> Result<(), String> {
    let mut operator = calm.client_of(calm.shared.hosts[0].http_addr());
    if agents(&calm.shared).next().is_none() {
        let _ = operator.put(SUCCESSOR, Value::Null).await;
    }
    let retry = calm.retry(SOON);
    while retry.again(operator.put("/v1/operator/cluster", json!({"LockDelay": "0s"})).await).await? {}
    Ok(())
}
