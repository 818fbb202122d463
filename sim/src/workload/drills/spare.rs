//! The drill: a fork on the spare machine, which the network does not separate from the running cluster.
//!
//! It starts from a backup with `init_from`, or from the copy of a server's disk with the configuration of that server. If the
//! copy refuses to start, the operator recovers it.

use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_base::probe;
use serde_json::{Value, json};

use super::{AGAIN, DrillsWorkload, FORK, LOCK_DELAY, SIDE, admin_of, grants_no_lock, servers, spare};
use crate::node::{DATA, DataDirPreparation, SimNode};
use crate::trace;
use crate::workload::backups::{restore_into, save};
use crate::workload::operator::managed::admin_token;
use crate::workload::{MachineAction, WorkloadClient};

const BACKUP: &str = "drill.snap";

/// A drill that has started.
pub struct Fork {
    client: WorkloadClient,
    /// No later than the beginning of its delay of all locks.
    began: Duration,
}

/// Takes the data at the time that the seed drew, and starts the drill some seconds later.
pub async fn start(drills: &DrillsWorkload, client: &WorkloadClient) -> Fork {
    client.world.sleep(drills.drill_at.saturating_sub(trace::now())).await;
    // A successor can call only the hosts that it knows.
    while drills.declares && !drills.has_all_hosts.load(Ordering::Relaxed) {
        client.world.sleep(AGAIN).await;
    }
    if drills.from_backup && client.shared.setup.managed {
        from_backup(client).await
    } else {
        Fork { client: from_disk(client).await, began: trace::now().saturating_sub(AGAIN * 5) }
    }
}

/// Marks the data of the drill as soon as it serves, and checks that it delays its locks.
pub async fn watch(Fork { mut client, began }: Fork) {
    let locker = admin_of(&client, spare(&client.shared));
    let time = (began + LOCK_DELAY).saturating_sub(trace::now());
    let mark = async {
        while client.put(SIDE, FORK.into()).await.is_err() {
            client.world.sleep(AGAIN).await;
        }
    };
    tokio::join!(mark, grants_no_lock(locker, time));
}

async fn from_backup(client: &WorkloadClient) -> Fork {
    let (shared, mut client) = (&client.shared, client.beside("backup", &client.shared.nodes[..1]));
    let backup = loop {
        match save(&mut client, "").await {
            Ok((backup, _)) => break backup,
            Err(_) => client.world.sleep(AGAIN).await,
        }
    };
    let spare = spare(shared);
    spare.prepare(DataDirPreparation::Write(BACKUP, backup.to_vec()));
    spare.edit(&[("init_from", json!(format!("{DATA}/{BACKUP}")))]);
    switch_on(&mut client, spare).await;
    client.http.switch_to(spare.http_addr());
    client.http.token = admin_token(&client, spare).await;
    let began = trace::now();
    while restore_into(&mut client, backup.clone()).await.is_err() {
        client.world.sleep(AGAIN).await;
    }
    probe!("a drill starts from a backup");
    Fork { client, began }
}

async fn from_disk(client: &WorkloadClient) -> WorkloadClient {
    let (shared, spare) = (&client.shared, spare(&client.shared));
    let mut client = client.beside("disk", &shared.nodes[..1]);
    // A server that is just joining has nothing to recover.
    let source = *client.rng.pick(&Vec::from_iter(servers(shared)));
    let votes = |servers: Value| {
        let mut servers = servers["Servers"].as_array().into_iter().flatten();
        servers.any(|server| server["Node"] == source.machine.name && server["Voter"] == true)
    };
    let mut there = admin_of(&client, source);
    while !there.get("/v1/operator/raft/configuration?stale").await.is_ok_and(votes) {
        there = admin_of(&client, source);
        client.pause(20, 100).await;
    }
    let id = source.id();
    spare.insert_disk(source.machine.image(), true);
    spare.configure_like(source);
    switch_on(&mut client, spare).await;

    client.world.sleep(AGAIN * 3).await;
    // A second boot means that the copy has refused to start, so the operator recovers it.
    if spare.machine.boots() > 1 {
        shared.machines.switch(spare.ip, MachineAction::Off);
        spare.recover_with(json!([{"id": id, "address": spare.rpc_addr()}]).to_string());
        client.world.sleep(AGAIN).await;
        shared.machines.switch(spare.ip, MachineAction::On);
        probe!("a drill recovers the copy of a disk");
    }
    admin_of(&client, spare)
}

async fn switch_on(client: &mut WorkloadClient, spare: &SimNode) {
    client.pause(1, 15_000).await;
    spare.enlist();
    client.shared.machines.switch(spare.ip, MachineAction::On);
}
