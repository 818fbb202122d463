//! The cluster that gets the copy.

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use http::{Method, StatusCode};
use quorate_base::codec;
use quorate_state::state::Key;
use quorate_state::state::migration::{
    Migration, MigrationAction, MigrationChange, MigrationPage, MigrationProtocol, MigrationScope, MigrationStatus,
};
use uuid::Uuid;

use super::fatal;
use super::source::RecordsByName;
use crate::client::http::{Http, Request};
use crate::client::path::Path;

pub struct ImportTarget {
    http: Http,
    protocol: MigrationProtocol,
    root: String,
}

impl ImportTarget {
    pub fn new(http: Http, scope: &MigrationScope) -> ImportTarget {
        ImportTarget { http, protocol: scope.protocol, root: scope.root.clone() }
    }

    pub async fn status(&self) -> anyhow::Result<MigrationStatus> {
        Ok(serde_json::from_slice(&self.send(Request::new(Method::GET, self.route().into())).await?)?)
    }

    pub async fn migration(&self) -> anyhow::Result<Option<Migration>> {
        Ok(self.status().await?.imports.into_iter().find(|migration| migration.scope.root == self.root))
    }

    pub async fn change(&self, importer: Uuid, action: MigrationAction) -> anyhow::Result<()> {
        check_done(&self.send(self.step(self.route().into(), importer, action)?).await?)
    }

    /// Sends a step that changes nothing, because no migration has this importer. It needs all that a real step needs.
    pub async fn try_write(&self, importer: Uuid) -> anyhow::Result<()> {
        self.send(self.step(self.route().into(), importer, MigrationAction::TakeOver(importer))?).await.map(drop)
    }

    /// Fails if the cluster would refuse to begin an import.
    pub async fn try_begin(&self, importer: Uuid, begin: MigrationAction) -> anyhow::Result<()> {
        check_done(&self.send(self.step(format!("{}/check", self.route()), importer, begin)?).await?)
    }

    /// Fences the importer of a migration, and returns the migration as that importer has left it.
    pub async fn take_over(&self, migration: &Migration, importer: Uuid) -> anyhow::Result<Migration> {
        self.change(migration.importer, MigrationAction::TakeOver(importer)).await?;
        self.migration().await?.filter(|it| it.importer == importer).context("another importer has taken over")
    }

    pub async fn records(
        &self,
        scope: &MigrationScope,
        mut after_page: impl AsyncFnMut() -> anyhow::Result<()>,
    ) -> anyhow::Result<RecordsByName> {
        let first = Path::new(format!("{}/records", self.route())).with("root", Some(&self.root));
        let mut next = first.clone();
        let mut records = RecordsByName::new();
        loop {
            let MigrationPage(page) = codec::decode(&self.send(Request::new(Method::GET, next.into())).await?)?;
            let Some((last, _)) = page.last() else { return Ok(records) };
            next = first.clone().with_bytes("after", Some(last.as_bytes()));
            records.extend(page.into_iter().filter(|(name, _)| scope.covers(name.as_bytes())));
            after_page().await?;
        }
    }

    /// Whether a client without a token could read a name. `is_protected` says that its access list forbids it.
    pub async fn is_open(&self, datacenter: String, name: &Key, is_protected: bool) -> anyhow::Result<bool> {
        let named = |route: &str, parameter| Path::new(route.into()).with_bytes(parameter, Some(name.as_bytes()));
        let path = match self.protocol {
            MigrationProtocol::Etcd => named("/v1/etcd/keys", "key"),
            // It needs the same permission as a backup, to which no access list applies.
            MigrationProtocol::ZooKeeper if is_protected => Path::new(self.route().into()),
            MigrationProtocol::ZooKeeper => named("/v1/zookeeper/nodes", "path"),
        };
        let anonymous = self.http.anonymous()?;
        let reply = anonymous.in_datacenter(Some(datacenter)).send(Request::new(Method::GET, path.into())).await?;
        match reply.status {
            StatusCode::OK => Ok(true),
            StatusCode::FORBIDDEN | StatusCode::UNAUTHORIZED => Ok(false),
            _ => Err(reply.error(self.http.address()).into()),
        }
    }

    fn step(&self, route: String, importer: Uuid, action: MigrationAction) -> anyhow::Result<Request> {
        let body =
            codec::encode(&MigrationChange { protocol: self.protocol, root: self.root.clone(), importer, action })?
                .into();
        Ok(Request { body, ..Request::new(Method::PUT, route) })
    }

    fn route(&self) -> &'static str {
        match self.protocol {
            MigrationProtocol::Etcd => "/v1/etcd/imports",
            MigrationProtocol::ZooKeeper => "/v1/zookeeper/imports",
        }
    }

    async fn send(&self, request: Request) -> anyhow::Result<Bytes> {
        let reply = self.http.send(request).await?;
        match reply.status {
            StatusCode::OK => Ok(reply.body),
            StatusCode::NOT_FOUND => Err(fatal(
                "the target is no agent of quorate, or too old for imports: check the address, or upgrade it",
            )),
            _ => Err(reply.error(self.http.address()).into()),
        }
    }
}

fn check_done(reply: &[u8]) -> anyhow::Result<()> {
    ensure!(serde_json::from_slice::<bool>(reply)?, "the import has changed meanwhile: run the command again");
    Ok(())
}
