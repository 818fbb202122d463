//! Migrations: the imports from a running etcd or ZooKeeper that are under way.
//!
//! A [`Migration`] makes its scope read-only for clients. Its position changes in the same entry as the data, so an importer
//! can resume after any crash. Only the importer that has begun last can write, and each of its batches counts once.
//!
//! Start at [`MigrationAction`]. `etcd/migration.rs` and `zookeeper/migration.rs` write the records into their key
//! spaces, and `originals.rs` has what a cancellation puts back.

mod originals;
mod record;
mod scope;
#[cfg(test)]
pub(super) mod tests;

use std::sync::Arc;

use quorate_base::probe;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::declared::TableDeclaration;
use super::lifecycle::{
    AtQuota, OnBackup, OnConsulImport, OnPromotion, OnReplication, OnRestore, RebuiltBy, TableLifecycle,
};
use super::refusal::{Refusal, Result};
use super::table::{TableRow, id};
use super::{CommandExecution, CommandReply, Key, State};
use crate::codec::stored;
use crate::limits::{MAX_MIGRATION_BYTES, MAX_MIGRATIONS, MIGRATION_BATCH, MIGRATION_BATCH_BYTES};

pub(super) use originals::{ORIGINALS, Original};
pub use record::{MigratedKeyOrZnode, MigrationPage, MigrationTransaction};
pub use scope::{MigrationProtocol, MigrationScope};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Migration {
    /// What is copied.
    pub scope: MigrationScope,
    /// Identifies the cluster that is copied.
    pub source: String,
    /// Nil after a restore.
    pub importer: Uuid,
    /// The number of batches of this importer so far.
    pub batches: u64,
    /// How far the copy is.
    pub progress: MigrationProgress,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct MigrationProgress {
    /// The copy has all changes up to this revision or zxid of the source. `None` while it is incomplete.
    pub position: Option<u64>,
    /// Rises whenever a client of the source may have written. The end of a lease does not count.
    pub writes: u64,
    /// The ephemeral nodes that the source has in the scope.
    pub ephemerals: u64,
}

stored!(Migration, "import", version 10);

impl TableRow for Migration {
    const TABLE: u8 = id::MIGRATIONS;
}

/// The first byte of the keys of the latest migrations that have had their cutover. A serial number follows. The key of a
/// migration under way is its protocol and its root.
const CUT_OVER: u8 = b'c';

/// A backup has them, so that a partial copy never comes back writable. Its importer then compares everything again.
pub(super) static MIGRATIONS: TableDeclaration<Migration> = TableDeclaration {
    name: "imports from etcd and ZooKeeper",
    kind: "Import",
    of: |state| &state.migrations,
    load: |state, key, row| drop(Arc::make_mut(&mut state.migrations).insert(key, row)),
    lifecycle: TableLifecycle {
        backup: OnBackup::Saved,
        restore: OnRestore::Replace(|row, _| {
            let progress = MigrationProgress { position: None, ..row.progress };
            Some(Migration { importer: Uuid::nil(), progress, ..row.clone() })
        }),
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

/// A change of the migration with this root. The reply is `false` if its sender has not seen the current migration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MigrationChange {
    pub protocol: MigrationProtocol,
    pub root: String,
    /// The current importer, or the first one.
    pub importer: Uuid,
    pub action: MigrationAction,
}

stored!(MigrationChange, "step of an import", version 10);

/// Add new ones at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MigrationAction {
    /// The scope must have no data, and these leases must not be in use.
    Begin { source: String, excluded: Vec<String>, local: Vec<String>, leases: Vec<i64> },
    /// Hands the migration to this importer, and so fences the current one.
    TakeOver(Uuid),
    /// The batch with this number, from 0.
    Apply { batch: u64, transactions: Vec<MigrationTransaction>, progress: MigrationProgress },
    /// Makes a complete copy writable, if [`MigrationProgress::writes`] still has this value.
    Cutover { writes: u64 },
    /// Ends a migration whose records are deleted, and puts back the nodes that it has overwritten.
    Cancel,
}

impl MigrationChange {
    /// The records that it writes.
    pub(super) fn records(&self) -> impl Iterator<Item = &MigratedKeyOrZnode> {
        let transactions =
            if let MigrationAction::Apply { transactions, .. } = &self.action { &transactions[..] } else { &[] };
        transactions.iter().flat_map(|it| &it.updates).filter_map(|(_, record)| record.as_ref())
    }

    /// See [`State::work`]. `None` for the rare changes that may visit a whole table.
    pub(super) fn work(&self) -> Option<usize> {
        let MigrationAction::Apply { transactions, .. } = &self.action else { return None };
        Some(transactions.iter().map(|transaction| transaction.updates.len()).sum())
    }
}

/// What an importer needs to know of a cluster.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct MigrationStatus {
    pub datacenter: String,
    /// The revision or the zxid of the key space.
    pub position: u64,
    /// What the data leave of the quota, if there is one.
    pub free_bytes: Option<u64>,
    /// The imports that are under way.
    pub imports: Vec<Migration>,
    /// The importers of the latest imports that have ended with a cutover, oldest first.
    pub cutovers: Vec<Uuid>,
}

impl State {
    pub fn migration_status(&self, protocol: MigrationProtocol, datacenter: String) -> MigrationStatus {
        let position = match protocol {
            MigrationProtocol::Etcd => self.etcd.revision(),
            MigrationProtocol::ZooKeeper => self.zookeeper.zxid(),
        };
        let free_bytes = self.storage_quota().map(|quota| quota.saturating_sub(self.stored_bytes()));
        let ended = self.migrations.prefix(&[CUT_OVER], None).map(|(_, row)| row);
        let cutovers = ended.filter(|row| row.scope.protocol == protocol).map(|row| row.importer).collect();
        MigrationStatus {
            datacenter,
            position,
            free_bytes,
            imports: self.migrations(protocol).cloned().collect(),
            cutovers,
        }
    }

    /// The next records under a root, after the one with this name.
    pub fn migration_page(&self, protocol: MigrationProtocol, root: &str, after: Option<&[u8]>) -> MigrationPage {
        let mut bytes = 0;
        let fits = |(name, record): &(Key, MigratedKeyOrZnode)| {
            let is_first = bytes == 0;
            bytes += name.as_bytes().len() + record.bytes();
            is_first || bytes <= MIGRATION_BATCH_BYTES
        };
        MigrationPage(self.records_under(protocol, root, after).take(MIGRATION_BATCH).take_while(fits).collect())
    }

    fn records_under<'a>(
        &'a self,
        protocol: MigrationProtocol,
        root: &'a str,
        after: Option<&'a [u8]>,
    ) -> Box<dyn Iterator<Item = (Key, MigratedKeyOrZnode)> + 'a> {
        match protocol {
            MigrationProtocol::Etcd => Box::new(self.etcd.records(root, after)),
            MigrationProtocol::ZooKeeper => Box::new(self.zookeeper.records(root, after)),
        }
    }

    pub(super) fn migrations(&self, protocol: MigrationProtocol) -> impl Iterator<Item = &Migration> {
        self.migrations.prefix(&[protocol as u8], None).map(|(_, row)| &**row)
    }

    pub(super) fn migrations_under_way(&self) -> usize {
        self.migrations.len() - self.migrations.count(&[CUT_OVER])
    }

    /// Refuses a write that touches the scope of a migration.
    pub(super) fn check_not_migrating(
        &self,
        protocol: MigrationProtocol,
        touches: impl Fn(&MigrationScope) -> bool,
    ) -> Result<()> {
        if self.migrations.len() == 0 {
            return Ok(());
        }
        let running = self.migrations(protocol).find(|migration| touches(&migration.scope));
        running.map_or(Ok(()), |migration| Err(Refusal::ReadOnlyImport { root: migration.scope.root.clone() }))
    }

    /// A refusal can leave changes behind, so the caller must undo them.
    pub(super) fn change_migration(
        &mut self,
        change: &MigrationChange,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        let key = Key::from(&[&[change.protocol as u8], change.root.as_bytes()].concat()[..]);
        let current = self.migrations.get(key.as_bytes()).map(|row| Migration::clone(row));
        let next = match (&change.action, current) {
            (MigrationAction::Begin { source, excluded, local, leases }, None) => {
                let scope = MigrationScope {
                    local: local.clone(),
                    ..MigrationScope::new(change.protocol, &change.root, excluded)
                };
                self.check_vacant(&scope, source, leases)?;
                self.save_shared_nodes(&scope, step)?;
                let progress = MigrationProgress::default();
                Some(Migration { scope, source: source.clone(), importer: change.importer, batches: 0, progress })
            }
            (_, Some(row)) if row.importer != change.importer => return Ok(CommandReply::Done(false)),
            (MigrationAction::TakeOver(importer), Some(row)) => {
                Some(Migration { importer: *importer, batches: 0, ..row })
            }
            (MigrationAction::Apply { batch, transactions, progress }, Some(row)) if *batch == row.batches => {
                transactions.iter().try_for_each(|transaction| self.apply_migrated(&row.scope, transaction, step))?;
                progress.position.into_iter().try_for_each(|position| self.advance_copy(&row, position, step))?;
                Some(Migration { batches: batch + 1, progress: *progress, ..row })
            }
            (MigrationAction::Cutover { writes }, Some(row))
                if row.progress.writes == *writes && row.progress.position.is_some() =>
            {
                match row.scope.protocol {
                    MigrationProtocol::Etcd => self.etcd.cut_over(&row.scope, step),
                    MigrationProtocol::ZooKeeper => Arc::make_mut(&mut self.zookeeper).cut_over(step),
                }
                probe!("the state makes an imported copy writable");
                self.take_originals(&row.scope);
                self.record_cutover(row);
                None
            }
            (MigrationAction::Cancel, Some(row)) => {
                self.check_empty(&row.scope)?;
                probe!("the state ends a cancelled import");
                self.restore_originals(&row.scope, step);
                None
            }
            _ => return Ok(CommandReply::Done(false)),
        };
        probe!(matches!(change.action, MigrationAction::TakeOver(_)), "another importer takes an import over");
        let table = Arc::make_mut(&mut self.migrations);
        match next {
            Some(row) => table.insert(key, row),
            None => table.remove(key.as_bytes()),
        };
        Ok(CommandReply::Done(true))
    }

    /// Lets a follower tell a cutover from a cancellation or a restore, which also remove its migration.
    fn record_cutover(&mut self, migration: Migration) {
        let key = |serial: u64| [&[CUT_OVER][..], &serial.to_be_bytes()].concat();
        let table = Arc::make_mut(&mut self.migrations);
        let last = table.prefix(&[CUT_OVER], None).last().and_then(|(key, _)| key.as_bytes().last_chunk().copied());
        let serial = last.map_or(0, |bytes| u64::from_be_bytes(bytes).saturating_add(1));
        table.insert(Key::from(&key(serial)[..]), migration);
        if let Some(oldest) = serial.checked_sub(MAX_MIGRATIONS as u64) {
            table.remove(&key(oldest));
        }
    }

    fn check_vacant(&self, scope: &MigrationScope, source: &str, leases: &[i64]) -> Result<()> {
        let bytes = source.len() + scope.root.len() + scope.exceptions().map(|root| root.len() + 1).sum::<usize>();
        if self.migrations_under_way() >= MAX_MIGRATIONS || bytes > MAX_MIGRATION_BYTES {
            return Err(Refusal::TooManyImports);
        }
        if let Some(other) = self.migrations(scope.protocol).find(|other| other.scope.overlaps(scope)) {
            return Err(Refusal::ImportsOverlap { root: other.scope.root.clone() });
        }
        leases.iter().try_for_each(|lease| self.etcd.check_lease_within(*lease, scope))?;
        leases.iter().try_for_each(|lease| self.check_lease_not_idle(*lease))?;
        self.check_empty(scope)
    }

    fn check_empty(&self, scope: &MigrationScope) -> Result<()> {
        let mut names = self.records_under(scope.protocol, &scope.root, None).map(|(name, _)| name);
        let existing = names.find(|name| scope.covers(name.as_bytes()) && !scope.shares(name.as_bytes()));
        existing.map_or(Ok(()), |name| Err(Refusal::ImportConflict { name }))
    }

    fn apply_migrated(
        &mut self,
        scope: &MigrationScope,
        transaction: &MigrationTransaction,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        for (name, record) in &transaction.updates {
            let is_inside = scope.covers(name.as_bytes()) || (record.is_some() && scope.is_below(name.as_bytes()));
            if !is_inside || record.as_ref().is_some_and(|record| record.protocol() != scope.protocol) {
                return Err(Refusal::ImportConflict { name: name.clone() });
            }
            record.iter().try_for_each(|record| record.check_by(name, self.semantics()))?;
        }
        scope.protocol.check_position(transaction.position())?;
        match scope.protocol {
            MigrationProtocol::Etcd => {
                let mut leases = transaction.updates.iter().filter_map(|(_, record)| record.as_ref()?.lease());
                leases.try_for_each(|lease| self.check_lease_not_idle(lease))?;
                self.etcd.apply_migrated(scope, transaction, step)
            }
            MigrationProtocol::ZooKeeper => self.apply_migrated_nodes(scope, transaction, step),
        }
    }

    /// Raises the counter of the key space to a position of the source, so that it goes back for no client that moves.
    fn advance_copy(&mut self, before: &Migration, position: u64, step: &mut CommandExecution<'_>) -> Result<()> {
        before.scope.protocol.check_position(position)?;
        match before.scope.protocol {
            // The earlier revisions show a partial copy.
            MigrationProtocol::Etcd if before.progress.position.is_none() => self.etcd.raise_and_compact(position),
            MigrationProtocol::Etcd => self.etcd.raise_revision(position),
            MigrationProtocol::ZooKeeper => Arc::make_mut(&mut self.zookeeper).raise_zxid(position, step),
        }
        Ok(())
    }
}
