//! The steps of one import. Any call can be repeated: after a failure it takes over, and goes on from the cluster's record.

use std::time::Duration;

use bytes::Bytes;
use hyper::Method;
use quorate::codec;
use quorate::state::Key;
use quorate::state::migration::{
    MigratedKeyOrZnode, Migration, MigrationAction, MigrationChange, MigrationPage, MigrationProgress,
    MigrationProtocol, MigrationStatus, MigrationTransaction,
};
use uuid::Uuid;

use crate::workload::WorkloadClient;
use crate::workload::http::Reply;

const TIMEOUT: Duration = Duration::from_secs(4);

#[derive(Clone, Copy)]
pub enum Ending {
    Cutover,
    Cancel,
}

pub struct Importer {
    protocol: MigrationProtocol,
    root: String,
    /// The cluster's record, while every step has succeeded.
    known: Option<Migration>,
}

pub async fn under_way(client: &mut WorkloadClient, protocol: MigrationProtocol) -> Result<Vec<Migration>, String> {
    Ok(client.get::<MigrationStatus>(route(protocol)).await?.imports)
}

fn route(protocol: MigrationProtocol) -> &'static str {
    match protocol {
        MigrationProtocol::Etcd => "/v1/etcd/imports",
        MigrationProtocol::ZooKeeper => "/v1/zookeeper/imports",
    }
}

async fn send(client: &mut WorkloadClient, method: Method, path: &str, body: Bytes) -> Result<Bytes, String> {
    match client.send(method, path, body, TIMEOUT).await {
        Reply::Response { status: 200, body, .. } => Ok(body),
        reply => Err(format!("{path} is answered {reply}")),
    }
}

impl Importer {
    pub fn new(protocol: MigrationProtocol, root: String) -> Importer {
        Importer { protocol, root, known: None }
    }

    /// Begins the import, unless it is under way. `local` has the subtrees that stay writable.
    pub async fn begin(&self, client: &mut WorkloadClient, local: &[String]) -> Result<(), String> {
        if self.find(client).await?.is_some() {
            return Ok(());
        }
        let begin = MigrationAction::Begin {
            source: "simulated".into(),
            excluded: Vec::new(),
            local: local.into(),
            leases: Vec::new(),
        };
        let importer = client.world.entropy.uuid();
        self.step(client, importer, begin).await
    }

    /// Copies the changes that the copy lacks. Each has its position in the source as its revision.
    pub async fn catch_up(
        &mut self,
        client: &mut WorkloadClient,
        changes: &[MigrationTransaction],
    ) -> Result<(), String> {
        let Some(mut migration) = self.acquire(client).await? else { return Ok(()) };
        let new = changes.iter().filter(|change| change.revision > migration.progress.position);
        let transactions = Vec::from_iter(new.cloned());
        if let Some(position) = transactions.last().map(|last| last.revision) {
            let progress = MigrationProgress { position, writes: changes.len() as u64, ephemerals: 0 };
            let apply = MigrationAction::Apply { batch: migration.batches, transactions, progress };
            self.step(client, migration.importer, apply).await?;
            migration = Migration { batches: migration.batches + 1, progress, ..migration };
        }
        // Sometimes the process dies, and another one takes over.
        self.known = client.rng.chance(900).then_some(migration);
        Ok(())
    }

    /// Ends the import, if it is still under way. The source has stopped after these changes.
    pub async fn cut_over(
        &mut self,
        client: &mut WorkloadClient,
        changes: &[MigrationTransaction],
    ) -> Result<(), String> {
        self.catch_up(client, changes).await?;
        let Some(migration) = self.acquire(client).await? else { return Ok(()) };
        self.step(client, migration.importer, MigrationAction::Cutover { writes: changes.len() as u64 }).await
    }

    /// Deletes the copy and ends the import, if it is still under way.
    pub async fn cancel(&mut self, client: &mut WorkloadClient) -> Result<(), String> {
        self.known = None;
        let Some(migration) = self.acquire(client).await? else { return Ok(()) };
        let names = self.records(client).await?.into_iter().rev().map(|(name, _)| name);
        let updates = names.filter(|name| migration.scope.covers(name.as_bytes())).map(|name| (name, None)).collect();
        let transactions = vec![MigrationTransaction { revision: None, updates }];
        let progress = MigrationProgress { position: None, ..migration.progress };
        self.step(client, migration.importer, MigrationAction::Apply { batch: 0, transactions, progress }).await?;
        self.step(client, migration.importer, MigrationAction::Cancel).await
    }

    /// All that the cluster has under the root. It fits into one page.
    pub async fn records(&self, client: &mut WorkloadClient) -> Result<Vec<(Key, MigratedKeyOrZnode)>, String> {
        let path = format!("{}/records?root={}", route(self.protocol), self.root);
        let body = send(client, Method::GET, &path, Bytes::new()).await?;
        codec::decode::<MigrationPage>(&body).map(|page| page.0).map_err(|error| error.to_string())
    }

    async fn find(&self, client: &mut WorkloadClient) -> Result<Option<Migration>, String> {
        Ok(under_way(client, self.protocol).await?.into_iter().find(|migration| migration.scope.root == self.root))
    }

    /// The record of the import, or `None` if it has ended. Unless the record is known, this takes the import over
    /// under a new id.
    async fn acquire(&mut self, client: &mut WorkloadClient) -> Result<Option<Migration>, String> {
        if self.known.is_some() {
            return Ok(self.known.take());
        }
        let Some(current) = self.find(client).await? else { return Ok(None) };
        let importer = client.world.entropy.uuid();
        self.step(client, current.importer, MigrationAction::TakeOver(importer)).await?;
        let own = self.find(client).await?.filter(|migration| migration.importer == importer);
        own.map(Some).ok_or_else(|| "another importer has taken over".into())
    }

    async fn step(&self, client: &mut WorkloadClient, importer: Uuid, action: MigrationAction) -> Result<(), String> {
        let change = MigrationChange { protocol: self.protocol, root: self.root.clone(), importer, action };
        let body = codec::encode(&change).map_err(|error| error.to_string())?;
        let reply = send(client, Method::PUT, route(self.protocol), body.into()).await?;
        if reply.trim_ascii() == b"true" { Ok(()) } else { Err("the import has changed meanwhile".into()) }
    }
}
