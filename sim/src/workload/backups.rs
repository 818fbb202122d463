//! A restore gives the whole saved state, in every table (R4), and so does a recovery from the loss of servers.
//!
//! In the storm a client saves backups, which must be readable. In calm it writes a row into each table, saves a backup,
//! changes each row, and restores the backup while queries wait for the rows. Then every node must show the saved rows.

mod recovery;
mod tables;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use hyper::Method;
use quorate::archive;
use quorate::state::FACTS_VERSION;
use serde_json::Value;

use self::tables::{LEFT_OUT, OF_VERSION_8, TABLES, Table};
use super::http::{Http, Reply};
use super::semaphores::Semaphore;
use super::{About, Calm, Client, Workload};
use crate::record::restores::Attempt;
use crate::rng::Rng;
use crate::trace;
use crate::world::hold;

const PATIENCE: Duration = Duration::from_secs(20);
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
pub struct Backups {
    clients: u32,
    disaster: Disaster,
    saved: AtomicU64,
}

#[async_trait]
impl Workload for Backups {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::named(seed, "backups");
        let disaster = *rng.pick(&[Disaster::None, Disaster::MajorityLost, Disaster::MajorityLost, Disaster::AllLost]);
        Backups { clients: rng.chance(400).into(), disaster, ..Backups::default() }
    }

    fn about(&self) -> About {
        let what = "save backups; in calm, restore one and compare every table, and recover from a lost majority";
        About { name: "backups", letter: "z", what, verdict: "a restore brought back every table", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "which saves backups, and at the end restores one".into()
    }

    async fn play(&self, mut client: Client) {
        while client.goes_on() {
            client.pause(2_000, 12_000).await;
            client.turn();
            let mode = *client.rng.pick(&["", "?stale"]);
            self.saved.fetch_add(save(&mut client, mode).await.is_ok().into(), Ordering::Relaxed);
        }
    }

    async fn audit(&self, calm: &Calm) -> Result<(), String> {
        let mut tables: Vec<&Table> =
            TABLES.iter().filter(|table| calm.shared.setup.access || !table.kind.starts_with("ACL")).collect();
        let (mut client, retry) = (calm.client(), calm.retry(PATIENCE * 2));
        while retry.again(client.put("/v1/kv/backups/ready", Value::Null).await).await? {}
        let version = client.version().await?;
        if version < 8 {
            tables.retain(|table| !OF_VERSION_8.contains(&table.kind));
        }
        let mut saved = Vec::new();
        for table in &tables {
            saved.push(table.create(calm, &mut client).await?);
        }
        let (backup, kinds) = save(&mut client, "").await?;
        if let Some(kind) =
            kinds.iter().find(|kind| !LEFT_OUT.contains(kind) && tables.iter().all(|it| it.kind != **kind))
        {
            return Err(format!("a backup has rows of the kind {kind}, and backups/tables.rs does not compare them"));
        }
        for (table, row) in tables.iter().zip(&saved).rev() {
            table.change(calm, &mut client, row).await?;
        }
        let semaphore = Semaphore { prefix: "restored", limit: 1 };
        semaphore.try_acquire(&mut client).await?.ok_or("a free slot is not granted")?;
        restore(calm, &mut client, backup.clone(), &tables).await?;
        if version >= FACTS_VERSION && semaphore.try_acquire(&mut client).await?.is_some() {
            return Err("G1: after a restore, a slot is granted that its holder still relies on".into());
        }
        compare(calm, &tables, &saved, SOON).await.map_err(|why| format!("R4: after a restore, {why}"))?;
        let recovered = match self.disaster {
            Disaster::None => false,
            Disaster::MajorityLost => recovery::recover(calm).await?,
            // `datacenters` rebuilds it then.
            Disaster::AllLost if calm.shared.setup.federated => recovery::recover(calm).await?,
            Disaster::AllLost => recovery::rebuild(calm, backup, version).await.map(|()| true)?,
        };
        if recovered {
            compare(calm, &tables, &saved, recovery::TIME)
                .await
                .map_err(|why| format!("R4: after a recovery, {why}"))?;
        }
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("backups saved under faults", self.saved.load(Ordering::Relaxed))]
    }
}

/// A backup, and the kinds of its rows.
pub(super) async fn save(client: &mut Client, mode: &str) -> Result<(Bytes, BTreeSet<&'static str>), String> {
    let reply = client.send(Method::GET, &format!("/v1/snapshot{mode}"), "", PATIENCE).await;
    let Reply::Answer { status: 200, body, .. } = reply else { return Err(format!("a backup is answered {reply:?}")) };
    let archive = archive::read(&mut &body[..]).map_err(|why| format!("a backup cannot be read: {why}"));
    let archive = archive.inspect_err(|why| client.shared.contradict("R4", why.clone()))?;
    let mut kinds = BTreeSet::new();
    archive.state.rows(&mut |row| kinds.extend([row.kind()]));
    Ok((body, kinds))
}

/// Restores a backup after all other clients have ended.
pub(super) async fn restore_into(client: &mut Client, backup: Bytes) -> Result<(), String> {
    match client.send(Method::PUT, "/v1/snapshot", backup, PATIENCE).await {
        Reply::Answer { status: 200, .. } => Ok(()),
        reply => Err(format!("a restore at {} is answered {reply:?}", client.http.server())),
    }
}

/// Tells the other clients that all content is about to be replaced; returns the number of the attempt.
fn announce(calm: &Calm) -> usize {
    let (content, writes) = Default::default();
    hold(&calm.shared.restores).begin(Attempt { sent: trace::now(), ended: None, revision: None, content, writes })
}

/// Restores a backup while a blocking query waits for each table, at any node. All must wake up (R8).
async fn restore(calm: &Calm, client: &mut Client, backup: Bytes, tables: &[&Table]) -> Result<(), String> {
    let mut waits = Vec::new();
    for path in tables.iter().filter(|table| table.blocks).map(|table| table.path) {
        let mut line = Http::new(&calm.world, *client.rng.pick(&calm.nodes));
        let Reply::Answer { status: 200, index, .. } = line.send(Method::GET, path, None, "", PATIENCE).await else {
            continue;
        };
        let wait = async move {
            match line.send(Method::GET, &format!("{path}&index={index}&wait=5m"), None, "", PATIENCE * 2).await {
                Reply::Answer { status: 200 | 404, index: newer, .. } if newer > index => Ok(()),
                reply => Err(format!("R8: {path} with the index {index} is answered {reply:?} after a restore")),
            }
        };
        waits.push((path, calm.world.spawn(wait)));
    }
    client.pause(50, 500).await;
    let attempt = announce(calm);
    let reply = client.send(Method::PUT, "/v1/snapshot", backup, PATIENCE).await;
    let Reply::Answer { status: 200, index, .. } = reply else {
        return Err(format!("a restore is answered {reply:?}"));
    };
    hold(&calm.shared.restores).end(attempt, trace::now(), Some(index));
    for (path, wait) in waits {
        let woken = calm.world.timeout(SOON, wait).await;
        woken
            .ok_or(format!("R8: {path} still waits {SOON:?} after a restore"))?
            .map_err(|lost| format!("{lost:?}"))??;
    }
    Ok(())
}

/// Within this time every node shows these rows.
async fn compare(calm: &Calm, tables: &[&Table], saved: &[Value], time: Duration) -> Result<(), String> {
    let retry = calm.retry(time);
    for node in &calm.nodes {
        let mut client = calm.client_of(*node);
        for (table, saved) in tables.iter().zip(saved) {
            let same = |row: Value| (row == *saved).then_some(()).ok_or(format!("{node} has {row}, and not {saved}"));
            while retry.again(table.read(&mut client).await.and_then(same)).await? {}
        }
    }
    Ok(())
}
