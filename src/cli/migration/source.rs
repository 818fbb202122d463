//! The store that is copied, as an importer sees it.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::anyhow;
use indicatif::ProgressBar;
use quorate_state::state::Key;
use quorate_state::state::migration::{MigratedKeyOrZnode, MigrationScope, MigrationTransaction};
use quorate_world::tls;
use quorate_world::tls::{Certificates, Files, Trust};

use super::diff::RecordDiff;
use crate::cli::context::CliContext;
use crate::client::address::Address;
use crate::limits;
use crate::world::World;

/// By name. So a node follows its parent.
pub type RecordsByName = BTreeMap<Key, MigratedKeyOrZnode>;

pub struct SourceEndpoint {
    pub addresses: Vec<Address>,
    pub logins: Vec<SourceLogin>,
    pub has_certificate: bool,
    pub scope: MigrationScope,
}

pub enum SourceLogin {
    /// A user of etcd, or of ZooKeeper's SASL.
    Password {
        user: String,
        password: String,
    },
    Digest(String),
}

/// All records of a scope. They can include changes after the position, which the next poll then repeats.
pub struct SourceSnapshot {
    pub position: u64,
    pub records: RecordsByName,
    /// What the copy will lack.
    pub warnings: Vec<String>,
}

/// What has changed up to a position.
#[derive(Default)]
pub struct SourceChanges {
    pub position: u64,
    pub transactions: Vec<MigrationTransaction>,
    /// One of the names that clients have written.
    pub written: Option<Key>,
}

/// One connection. After an error it is of no further use.
pub trait ImportSource: Sized {
    /// What its records are called.
    const RECORDS: &str;
    /// What its position is called.
    const POSITION: &str;
    /// Whether each change has an event. Otherwise a follower can pass a position before it has all changes up to there.
    const REPORTS_ALL_CHANGES: bool;

    fn show(position: u64) -> String;

    /// `follows` says that it must be fit to be polled for long.
    async fn connect(
        world: &World,
        address: &Address,
        endpoint: &SourceEndpoint,
        follows: bool,
    ) -> anyhow::Result<Self>;

    /// The same for all servers of its cluster.
    fn identity(&self) -> String;

    /// Whether only clients with a password can read any of its records.
    fn demands_password(&self) -> bool {
        false
    }

    /// A position that includes all acknowledged writes. The call also takes the events that have arrived.
    async fn head(&mut self) -> anyhow::Result<u64>;

    async fn snapshot(&mut self, bar: &ProgressBar) -> anyhow::Result<SourceSnapshot>;

    /// The records as they were at a position, if the source can still tell. Polls then go on from there.
    async fn records_at(&mut self, _position: u64, _bar: &ProgressBar) -> Option<RecordsByName> {
        None
    }

    /// The next changes after the position of the last snapshot or poll. `None` if it takes a snapshot to learn them.
    async fn poll(&mut self, after: u64) -> anyhow::Result<Option<SourceChanges>>;

    /// A name that is outdated in the copy, by a change that may have had no event.
    async fn find_outdated(&mut self, _copy: &RecordsByName) -> anyhow::Result<Option<Key>> {
        Ok(None)
    }

    /// The ephemeral nodes of the scope, as of the last snapshot or poll.
    fn ephemerals(&self) -> u64 {
        0
    }

    /// Gives a name the content that it has in the copy.
    async fn write_back(&mut self, difference: &RecordDiff<'_>) -> anyhow::Result<()>;

    /// Follows the last [`ImportSource::write_back`], for what depends on all of them. It gets both sides as they were
    /// before.
    async fn complete_write_back(&mut self, _source: &RecordsByName, _copy: &RecordsByName) -> anyhow::Result<()> {
        Ok(())
    }

    async fn close(self) {}
}

impl SourceEndpoint {
    /// Connects to the first server that responds.
    pub(super) async fn connect<S: ImportSource>(&self, world: &World, follows: bool) -> anyhow::Result<S> {
        let mut failures = Vec::new();
        for address in &self.addresses {
            match world.timeout(limits::IMPORT_CONNECT, Box::pin(S::connect(world, address, self, follows))).await {
                Some(Ok(source)) => return Ok(source),
                Some(Err(error)) => failures.push(format!("{error:#}")),
                None => failures.push(format!("{address} does not answer")),
            }
        }
        Err(anyhow!(failures.join("; ")))
    }
}

/// The TLS settings for a source. Without authorities in the files, those of the machine count.
pub async fn tls(cx: &CliContext, files: &Files) -> anyhow::Result<Arc<tls::Client>> {
    let Certificates { authorities, credential } = files.read(&cx.world).await?;
    let trust = authorities.map_or(Trust::Authorities, Trust::These);
    Ok(Arc::new(tls::Client { trust, name: None, shows: credential }))
}
