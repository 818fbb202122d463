//! Which keys or nodes a migration copies. A *name* is a key or a path, and a *root* a prefix or the path of a subtree.

use serde::{Deserialize, Serialize};

use crate::limits::{MAX_IMPORTED_ZXID, MAX_REVISION};
use crate::state::refusal::{Refusal, Result};
use crate::state::zookeeper::path;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MigrationProtocol {
    Etcd,
    ZooKeeper,
}

impl MigrationProtocol {
    /// Whether a name is a root, or under it.
    pub fn contains(self, root: &[u8], name: &[u8]) -> bool {
        let is_subtree = |rest: &[u8]| rest.is_empty() || rest.starts_with(b"/") || root.ends_with(b"/");
        name.strip_prefix(root).is_some_and(|rest| self == MigrationProtocol::Etcd || is_subtree(rest))
    }

    pub(super) fn check_position(self, position: u64) -> Result<()> {
        match self {
            MigrationProtocol::Etcd if position >= MAX_REVISION => Err(Refusal::EtcdRevisionTooHigh),
            MigrationProtocol::ZooKeeper if position >= MAX_IMPORTED_ZXID => Err(Refusal::ZxidTooHigh),
            _ => Ok(()),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct MigrationScope {
    /// The kind of the source.
    pub protocol: MigrationProtocol,
    /// The prefix, or the path of the subtree.
    pub root: String,
    /// The roots that the operator has left out.
    pub excluded: Vec<String>,
    /// The roots under which only this cluster had data when the migration began. They stay writable.
    pub local: Vec<String>,
}

impl MigrationScope {
    pub fn new(protocol: MigrationProtocol, root: &str, excluded: &[String]) -> MigrationScope {
        MigrationScope { protocol, root: root.into(), excluded: excluded.into(), local: Vec::new() }
    }

    /// Whether the source decides about a name.
    pub fn covers(&self, name: &[u8]) -> bool {
        let is_system = || {
            path::SYSTEM[1..].iter().any(|system| system.as_bytes() == name)
                || self.protocol.contains(path::QUOTA.as_bytes(), name)
        };
        self.contains(name) && !(self.protocol == MigrationProtocol::ZooKeeper && is_system())
    }

    /// [`MigrationScope::covers`], but with the nodes that every ZooKeeper has.
    pub fn contains(&self, name: &[u8]) -> bool {
        let is_under = |root: &String| self.protocol.contains(root.as_bytes(), name);
        is_under(&self.root) && !self.exceptions().any(is_under)
    }

    /// Whether a covered node may exist before the migration: the root, and the ancestors of what is left out.
    pub fn shares(&self, name: &[u8]) -> bool {
        let mut roots = self.exceptions().chain([&self.root]);
        self.protocol == MigrationProtocol::ZooKeeper && roots.any(|root| self.protocol.contains(name, root.as_bytes()))
    }

    /// Whether a node is an ancestor of the root. Such a node is copied only if it is missing.
    pub fn is_below(&self, name: &[u8]) -> bool {
        let root = self.root.as_bytes();
        self.protocol == MigrationProtocol::ZooKeeper && name != root && self.protocol.contains(name, root)
    }

    pub fn overlaps(&self, other: &MigrationScope) -> bool {
        self.contains(other.root.as_bytes()) || other.contains(self.root.as_bytes())
    }

    pub(super) fn exceptions(&self) -> impl Iterator<Item = &String> {
        self.excluded.iter().chain(&self.local)
    }
}
