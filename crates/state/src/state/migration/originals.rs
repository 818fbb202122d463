//! What a cancelled import from ZooKeeper undoes besides its copy.
//!
//! The copy overwrites the nodes that both sides [share](MigrationScope::shares), so the import saves them when it
//! begins. It also saves the missing ancestors of its root as it creates them, to tell later whether a client has
//! changed them.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_128;

use super::{MigratedKeyOrZnode, MigrationProtocol, MigrationScope, MigrationTransaction};
use crate::codec::stored;
use crate::state::declared::TableDeclaration;
use crate::state::footprint::CollectionFootprint;
use crate::state::lifecycle::{
    AtQuota, OnBackup, OnConsulImport, OnPromotion, OnReplication, OnRestore, RebuiltBy, TableLifecycle,
};
use crate::state::refusal::{Refusal, Result};
use crate::state::table::{TableRow, id};
use crate::state::zookeeper::{Znode, ZnodeKind};
use crate::state::{CommandExecution, Key, State};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::state) struct Original(Znode);

stored!(Original, "node saved by an import", version 11);

impl TableRow for Original {
    const TABLE: u8 = id::ORIGINALS;

    fn overhead(&self) -> u64 {
        self.0.acl.overhead()
    }
}

pub(in crate::state) static ORIGINALS: TableDeclaration<Original> = TableDeclaration {
    name: "nodes that a cancelled import puts back",
    kind: "ImportOriginal",
    of: |state| &state.originals,
    load: |state, key, row| drop(Arc::make_mut(&mut state.originals).insert(key, row)),
    lifecycle: TableLifecycle {
        backup: OnBackup::Saved,
        restore: OnRestore::Replace(|row, _| Some(row.clone())),
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

/// It begins with the hash of the root, because a root can be as long as all of its ancestors' paths.
fn key(scope: &MigrationScope, path: &[u8]) -> Vec<u8> {
    [&XxHash3_128::oneshot(scope.root.as_bytes()).to_be_bytes()[..], path].concat()
}

impl State {
    fn saves_originals(&self, scope: &MigrationScope) -> bool {
        scope.protocol == MigrationProtocol::ZooKeeper && self.semantics().import_saves_originals()
    }

    fn save_original(&mut self, scope: &MigrationScope, path: &Key, node: Znode) {
        Arc::make_mut(&mut self.originals).insert(Key::from(&key(scope, path.as_bytes())[..]), Original(node));
    }

    /// Saves the nodes of a vacant scope. A node that can end by itself is refused, because it could not be put back.
    pub(super) fn save_shared_nodes(&mut self, scope: &MigrationScope, step: &mut CommandExecution<'_>) -> Result<()> {
        if !self.saves_originals(scope) {
            return Ok(());
        }
        // This creates `/` in an unused key space.
        Arc::make_mut(&mut self.zookeeper).raise_zxid(0, step);
        let records = self.zookeeper.records(&scope.root, None);
        for (name, record) in Vec::from_iter(records.filter(|(name, _)| scope.covers(name.as_bytes()))) {
            match record {
                MigratedKeyOrZnode::Node(node) if node.kind == ZnodeKind::Persistent => {
                    self.save_original(scope, &name, node)
                }
                _ => return Err(Refusal::ImportConflict { name }),
            }
        }
        Ok(())
    }

    /// Writes a transaction of the source. If it deletes a node that this cluster had, that one is put back.
    pub(super) fn apply_migrated_nodes(
        &mut self,
        scope: &MigrationScope,
        transaction: &MigrationTransaction,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        let names = transaction.updates.iter().map(|(name, _)| name);
        let is_missing = |name: &&Key| self.zookeeper.get(&name.to_string()).is_none();
        let ancestors = Vec::from_iter(names.filter(|name| scope.is_below(name.as_bytes())).filter(is_missing));
        let originals = &self.originals;
        let original = |path: &str| originals.get(&key(scope, path.as_bytes())).map(|row| row.0.clone());
        Arc::make_mut(&mut self.zookeeper).apply_migrated(scope, transaction, &original, step)?;
        for name in ancestors {
            if let Some(node) = self.zookeeper.get(&name.to_string()).filter(|_| self.saves_originals(scope)).cloned() {
                self.save_original(scope, name, Znode::clone(&node));
            }
        }
        Ok(())
    }

    /// Removes the rows of an import, and returns them with their paths. A node follows its parent.
    pub(super) fn take_originals(&mut self, scope: &MigrationScope) -> Vec<(String, Znode)> {
        if !self.saves_originals(scope) {
            return Vec::new();
        }
        let prefix = key(scope, b"");
        let rows = Vec::from_iter(self.originals.prefix(&prefix, None).map(|(key, row)| (key.clone(), row.0.clone())));
        let table = Arc::make_mut(&mut self.originals);
        let take = |(key, node): (Key, Znode)| {
            table.remove(key.as_bytes());
            (String::from_utf8_lossy(&key.as_bytes()[prefix.len()..]).into_owned(), node)
        };
        rows.into_iter().map(take).collect()
    }

    /// Puts back the shared nodes, and deletes the ancestors that nothing but this import has needed.
    pub(super) fn restore_originals(&mut self, scope: &MigrationScope, step: &mut CommandExecution<'_>) {
        for (path, node) in self.take_originals(scope).into_iter().rev() {
            let name = path.as_bytes();
            let needs = |other: &MigrationScope| other != scope && (other.covers(name) || other.is_below(name));
            if scope.covers(name) {
                Arc::make_mut(&mut self.zookeeper).put_back(&path, &node, step);
            } else if !self.migrations(MigrationProtocol::ZooKeeper).any(|other| needs(&other.scope)) {
                Arc::make_mut(&mut self.zookeeper).remove_if_unused(&path, &node, step);
            }
        }
    }
}
