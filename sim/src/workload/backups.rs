//! A restore gives the whole saved state, in every table (R4), and so does a recovery from the loss of servers.
//!
//! In the storm a client saves backups, which must be readable. In calm it reads all tables, saves a backup, changes
//! some rows, and restores the backup while queries wait for the tables. Then every node must show the saved rows.
//!
//! The servers also write scheduled backups (`schedule.rs`).
//!
//! Some runs rebuild the cluster from the backup, while a client relies on a lock that it took afterwards (L1). Some do
//! that twice, and the second cluster must give higher fencing tokens than the first (G2).

mod recovery;
mod schedule;
mod tables;

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::join_all;
use hyper::Method;
use quorate::archive;
use quorate::state::State;
use serde_json::Value;

use self::tables::{TABLES, Table};
use super::http::{Http, Reply};
use super::semaphores::Semaphore;
use super::{CalmCluster, Workload, WorkloadClient, WorkloadInfo, locks, rows};
use crate::check::{self, CheckReport};
use crate::node::NodeSetup;
use crate::record::book::LockHistory;
use crate::record::evidence::RunEvidence;
use crate::rng::Rng;
use crate::world::hold;

const TIMEOUT: Duration = Duration::from_secs(20);
/// How soon a row shows a change. The leader collects coordinates for some seconds.
const SOON: Duration = Duration::from_secs(8);

/// What happens after the restore.
#[derive(Debug, Clone, Copy, Default)]
enum Disaster {
    #[default]
    None,
    MajorityLost,
    AllLost,
}

/// What the seed drew, and what came of it.
#[derive(Debug, Default)]
pub struct BackupsWorkload {
    clients: u32,
    disaster: Disaster,
    /// `backup.retain`
    retain: usize,
    saved: AtomicU64,
    /// The holders of a lock before and after a rebuild.
    book: Mutex<LockHistory>,
}

#[async_trait]
impl Workload for BackupsWorkload {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::named(seed, "backups");
        let disaster = *rng.pick(&[Disaster::None, Disaster::MajorityLost, Disaster::MajorityLost, Disaster::AllLost]);
        BackupsWorkload {
            clients: rng.chance(400).into(),
            disaster,
            retain: *rng.pick(&[1, 3]),
            ..BackupsWorkload::default()
        }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "save backups; in calm, restore one and compare every table, and recover from a lost majority, or \
                    rebuild the cluster while a lock is held";
        WorkloadInfo {
            name: "backups",
            letter: "z",
            what,
            verdict: "a restore brought back every table",
            checkers: &[locks::CHECKER],
        }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "which saves backups, and at the end restores one".into()
    }

    fn configure(&self, setup: &mut NodeSetup) {
        setup.backups = Some((schedule::INTERVAL, self.retain));
    }

    async fn play(&self, mut client: WorkloadClient) {
        while client.goes_on() {
            client.pause(2_000, 12_000).await;
            client.switch_server();
            let mode = *client.rng.pick(&["", "?stale"]);
            self.saved.fetch_add(save(&mut client, mode).await.is_ok().into(), Ordering::Relaxed);
        }
    }

    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let (mut client, retry) = (calm.client(), calm.retry(TIMEOUT * 2));
        while retry.again(client.put("/v1/kv/backups/ready", Value::Null).await).await? {}
        schedule::audit(calm, self.retain).await?;
        // Give the tables a row (write 0), and note what they show as the backup is saved.
        let is_there = |table: &&Table| calm.shared.setup.access || !table.path.starts_with("/v1/acl");
        let tables: Vec<&Table> = TABLES.iter().filter(is_there).collect();
        for table in &tables {
            table.write(calm, &mut client, 0).await?;
        }
        let mut saved = Vec::new();
        for table in &tables {
            saved.push(table.read(&mut client).await?);
        }
        // After the backup, change the tables (write 1) and take a slot. The restore must undo the changes, but must
        // not free the slot.
        let (backup, state) = save(&mut client, "").await?;
        for table in &tables {
            table.write(calm, &mut client, 1).await?;
        }
        let semaphore = Semaphore { prefix: "restored", limit: 1 };
        semaphore.try_acquire(&mut client).await?.ok_or("a free slot is not granted")?;
        restore(calm, &mut client, (backup.clone(), state), &tables).await?;
        if semaphore.try_acquire(&mut client).await?.is_some() {
            return Err("G1: after a restore, a slot is granted that its holder still relies on".into());
        }
        compare(calm, &tables, &saved, SOON).await.map_err(|reason| format!("R4: after a restore, {reason}"))?;
        let recovered = match self.disaster {
            Disaster::None => false,
            Disaster::MajorityLost => recovery::recover(calm).await?,
            // With other datacenters, the rebuild is left to the workload `datacenters`.
            Disaster::AllLost if calm.shared.setup.federated => recovery::recover(calm).await?,
            Disaster::AllLost => recovery::rebuild(calm, backup, &self.book).await.map(|()| true)?,
        };
        if recovered {
            compare(calm, &tables, &saved, recovery::TIME)
                .await
                .map_err(|reason| format!("R4: after a recovery, {reason}"))?;
        }
        Ok(())
    }

    fn check(&self, seen: &RunEvidence, report: &mut CheckReport) {
        report.add(locks::CHECKER.0, None, check::locks::check(&hold(&self.book), &seen.restores));
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("backups saved under faults", self.saved.load(Ordering::Relaxed))]
    }
}

/// A backup, and the state in it.
pub(super) async fn save(client: &mut WorkloadClient, mode: &str) -> Result<(Bytes, State), String> {
    let reply = client.send(Method::GET, &format!("/v1/snapshot{mode}"), "", TIMEOUT).await;
    let Reply::Response { status: 200, body, .. } = reply else { return Err(format!("a backup is answered {reply}")) };
    let archive = archive::read(&mut &body[..]).map_err(|reason| format!("a backup cannot be read: {reason}"));
    let archive = archive.inspect_err(|reason| client.shared.contradict("R4", reason.clone()))?;
    Ok((body, archive.state))
}

/// Restores a backup after all other clients have ended.
pub(super) async fn restore_into(client: &mut WorkloadClient, backup: Bytes) -> Result<(), String> {
    match client.send(Method::PUT, "/v1/snapshot?overwrite", backup, TIMEOUT).await {
        Reply::Response { status: 200, .. } => Ok(()),
        reply => Err(format!("a restore at {} is answered {reply}", client.http.server())),
    }
}

/// Restores a backup while a blocking query waits for each table, at any node. All must wake up (R8).
async fn restore(
    calm: &CalmCluster,
    client: &mut WorkloadClient,
    (backup, state): (Bytes, State),
    tables: &[&Table],
) -> Result<(), String> {
    let mut waits = Vec::new();
    for path in tables.iter().map(|table| table.path) {
        let mut line = Http::new(&calm.world, *client.rng.pick(&calm.nodes));
        // Not every route can block. A table that stays empty need not wake anybody.
        let index = match line.send(Method::GET, path, None, "", TIMEOUT).await {
            Reply::Response { status: 200, index: index @ 1.., body, .. } if body.trim_ascii() != b"[]" => index,
            _ => continue,
        };
        let wait = async move {
            match line.send(Method::GET, &format!("{path}&index={index}&wait=5m"), None, "", TIMEOUT * 2).await {
                Reply::Response { status: 200 | 404, index: newer, .. } if newer > index => Ok(()),
                reply => Err(format!("R8: {path} with the index {index} is answered {reply} after a restore")),
            }
        };
        waits.push((path, calm.world.spawn(wait)));
    }
    client.pause(50, 500).await;
    let attempt = calm.shared.begin_restore(client.player, Some(state));
    let reply = client.send(Method::PUT, "/v1/snapshot?undo-revocations", backup, TIMEOUT).await;
    let Reply::Response { status: 200, index, .. } = reply else {
        return Err(format!("a restore is answered {reply}"));
    };
    calm.shared.end_restore(attempt, Some(index));
    for (path, wait) in waits {
        let woken = calm.world.timeout(SOON, wait).await;
        woken
            .ok_or(format!("R8: {path} still waits {SOON:?} after a restore"))?
            .map_err(|lost| format!("{lost:?}"))??;
    }
    Ok(())
}

/// Waits, for at most `time`, until every node shows the `saved` rows of each table.
async fn compare(calm: &CalmCluster, tables: &[&Table], saved: &[Vec<Value>], time: Duration) -> Result<(), String> {
    let at_nodes = calm.nodes.iter().map(|node| async move {
        let (mut client, retry) = (calm.client_of(*node), calm.retry(time));
        for (table, saved) in tables.iter().zip(saved) {
            let what = format!("{} at {node}", table.path);
            let is_saved = |found: Vec<Value>| rows::compare(&what, &found, saved, rows::INDEXES);
            while retry.again(table.read(&mut client).await.and_then(is_saved)).await? {}
        }
        Ok(())
    });
    join_all(at_nodes).await.into_iter().collect()
}
