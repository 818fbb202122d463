//! What a migration copies: keys of etcd and nodes of ZooKeeper.

use serde::{Deserialize, Serialize};

use super::MigrationProtocol;
use crate::codec::stored;
use crate::state::Key;
use crate::state::etcd::{self, EtcdKeyRow};
use crate::state::formats::Semantics;
use crate::state::refusal::{Refusal, Result};
use crate::state::table::{Table, TableRow};
use crate::state::zookeeper::{self, Znode};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MigratedKeyOrZnode {
    /// With the TTL of its lease in seconds, or 0 if it has none or that has just ended.
    Key { row: EtcdKeyRow, ttl: u64 },
    /// Its kind and its number of children are not copied.
    Node(Znode),
}

/// Updates that take one revision or zxid in the copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MigrationTransaction {
    /// The revision of the source whose events these are. `None` if they are differences between two states.
    pub revision: Option<u64>,
    /// `None` deletes. A node is created after its parent, and deleted before it.
    pub updates: Vec<(Key, Option<MigratedKeyOrZnode>)>,
}

/// A part of a listing. The last one is empty.
#[derive(Debug, Serialize, Deserialize)]
pub struct MigrationPage(pub Vec<(Key, MigratedKeyOrZnode)>);

stored!(MigrationPage, "page of records", version 10);

impl MigrationTransaction {
    /// The highest revision or zxid in it.
    pub(in crate::state) fn position(&self) -> u64 {
        let records = self.updates.iter().filter_map(|(_, record)| record.as_ref());
        records.map(MigratedKeyOrZnode::position).chain(self.revision).max().unwrap_or_default()
    }
}

impl MigratedKeyOrZnode {
    /// # Errors
    /// No cluster can store it under this name.
    pub fn check(&self, name: &Key) -> Result<(), Refusal> {
        self.check_by(name, Semantics::NEWEST)
    }

    pub(super) fn check_by(&self, name: &Key, semantics: Semantics) -> Result<(), Refusal> {
        match self {
            MigratedKeyOrZnode::Key { row, ttl } => etcd::check_migrated(name, row, *ttl),
            MigratedKeyOrZnode::Node(node) => zookeeper::check_migrated(name, node, semantics),
        }
    }

    /// The size of its content.
    pub fn bytes(&self) -> usize {
        match self {
            MigratedKeyOrZnode::Key { row, .. } => row.value.len(),
            MigratedKeyOrZnode::Node(node) => node.data_length() + node.acl.bytes(),
        }
    }

    /// What the quota counts for it.
    pub fn footprint(&self, name: &Key) -> u64 {
        fn of<R: TableRow + Clone>(name: &Key, row: &R) -> u64 {
            let mut table = Table::<R>::default();
            table.insert(name.clone(), row.clone());
            table.footprint() + table.rounding()
        }
        match self {
            MigratedKeyOrZnode::Key { row, .. } => of(name, row),
            MigratedKeyOrZnode::Node(node) => of(name, node),
        }
    }

    pub fn lease(&self) -> Option<i64> {
        if let MigratedKeyOrZnode::Key { row, .. } = self { Some(row.lease).filter(|lease| *lease != 0) } else { None }
    }

    pub(super) fn protocol(&self) -> MigrationProtocol {
        match self {
            MigratedKeyOrZnode::Key { .. } => MigrationProtocol::Etcd,
            MigratedKeyOrZnode::Node(_) => MigrationProtocol::ZooKeeper,
        }
    }

    fn position(&self) -> u64 {
        match self {
            MigratedKeyOrZnode::Key { row, .. } => row.mod_revision,
            MigratedKeyOrZnode::Node(node) => node.czxid.max(node.mzxid).max(node.pzxid),
        }
    }
}
