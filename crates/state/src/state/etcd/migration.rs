//! Writes the keys of a [migration](crate::state::migration), and keeps clients from writing them.
//!
//! The keys go through the history, so the watches of all programs go on. A transaction takes the revision that it has in the
//! source, or the next one if other writes have used that up.
//!
//! The keys of a lease are all inside one scope or all outside. Inside, the lease is *suspended*: only the source renews
//! and ends it.

use std::sync::Arc;

use super::{EtcdChange, EtcdKeyRow, EtcdKeySpace, EtcdLease, EtcdOp, KeySpaceHeader, check_imported, check_lease};
use crate::limits::MAX_REVISION;
use crate::state::migration::{MigratedKeyOrZnode, MigrationProtocol, MigrationScope, MigrationTransaction};
use crate::state::refusal::{Refusal, Result};
use crate::state::{CommandExecution, Key, State};

pub(in crate::state) fn check_migrated(key: &Key, row: &EtcdKeyRow, ttl: u64) -> Result<()> {
    check_imported(key, row, MAX_REVISION)?;
    if row.lease == 0 { Ok(()) } else { check_lease(row.lease, ttl.max(1)) }
}

impl EtcdKeySpace {
    pub(in crate::state) fn records(
        &self,
        prefix: &str,
        after: Option<&[u8]>,
    ) -> impl Iterator<Item = (Key, MigratedKeyOrZnode)> {
        self.rows.prefix(prefix.as_bytes(), after).map(|(key, row)| {
            let ttl = self.lease(row.lease).map_or(0, |lease| lease.ttl);
            (key.clone(), MigratedKeyOrZnode::Key { row: EtcdKeyRow::clone(row), ttl })
        })
    }

    pub(in crate::state) fn apply_migrated(
        &mut self,
        scope: &MigrationScope,
        transaction: &MigrationTransaction,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        self.raise_revision(transaction.position().saturating_sub(1));
        let mut written = Vec::new();
        for (key, record) in &transaction.updates {
            let Some(MigratedKeyOrZnode::Key { row, ttl }) = record else {
                written.extend(self.rows.remove(key.as_bytes()).map(|old| (key.clone(), Some(old), None)));
                continue;
            };
            self.adopt_lease(row.lease, *ttl, scope, step)?;
            // A watcher resumes after the mod revision of its last event, and that of a key never goes back.
            let previous = match transaction.revision {
                Some(_) => self.revision(),
                None => self.get(key).map_or(0, |old| old.mod_revision).min(self.revision()),
            };
            let row = Arc::new(EtcdKeyRow { mod_revision: row.mod_revision.max(previous + 1), ..row.clone() });
            written.push((key.clone(), self.rows.insert(key.clone(), row.clone()), Some(row)));
        }
        let former_leases = Vec::from_iter(written.iter().filter_map(|(_, old, _)| Some(old.as_ref()?.lease)));
        self.commit(written, step);
        for lease in former_leases {
            if self.keys_of(lease).next().is_none() {
                // It comes back with its next key.
                let _ = self.revoke(lease, step);
            }
        }
        Ok(())
    }

    /// Starts the leases. One revision is left out, so that no watch of the source can continue here.
    pub(in crate::state) fn cut_over(&mut self, scope: &MigrationScope, step: &mut CommandExecution<'_>) {
        for lease in Vec::from_iter(self.leases().filter(|lease| self.is_lease_within(lease.id, scope))) {
            self.regrant(lease.id, lease.ttl, step);
        }
        self.raise_and_compact(self.revision() + 2);
    }

    pub(in crate::state) fn raise_revision(&mut self, revision: u64) {
        if revision > self.revision() {
            self.set_head(KeySpaceHeader { revision, ..self.head() });
        }
    }

    pub(in crate::state) fn raise_and_compact(&mut self, revision: u64) {
        let revision = revision.max(self.revision());
        self.set_head(KeySpaceHeader { revision, compacted: revision, ..self.head() });
    }

    /// Refuses a lease with keys outside of a scope.
    pub(in crate::state) fn check_lease_within(&self, lease: i64, scope: &MigrationScope) -> Result<()> {
        let outside = self.keys_of(lease).next().filter(|key| !scope.covers(key.as_bytes()));
        outside.map_or(Ok(()), |key| Err(Refusal::ImportedLeaseInUse { lease, key: key.clone() }))
    }

    fn is_lease_within(&self, lease: i64, scope: &MigrationScope) -> bool {
        self.keys_of(lease).next().is_some_and(|key| scope.covers(key.as_bytes()))
    }

    fn adopt_lease(
        &mut self,
        id: i64,
        ttl: u64,
        scope: &MigrationScope,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        self.check_lease_within(id, scope)?;
        let is_current = self.is_lease_within(id, scope) && self.lease(id).is_some_and(|lease| lease.ttl == ttl);
        if id != 0 && !is_current {
            self.regrant(id, ttl.max(1), step);
        }
        Ok(())
    }

    /// Gives a lease a new timer, which no expiry under way can hit.
    fn regrant(&mut self, id: i64, ttl: u64, step: &mut CommandExecution<'_>) {
        let lease = EtcdLease { id, ttl, granted: step.revision };
        if let Some(old) = self.leases.insert(Key::from(&id.to_be_bytes()[..]), lease) {
            old.touch(step);
        }
        lease.touch(step);
    }

    /// Whether a change can alter the keys or the leases of a scope, in any of its branches.
    fn touches(&self, change: &EtcdChange, scope: &MigrationScope) -> bool {
        let puts = |key: &Key, lease| scope.covers(key.as_bytes()) || self.is_lease_within(lease, scope);
        match change {
            EtcdChange::Txn(txn) => txn.operations().any(|operation| match operation {
                EtcdOp::Put(put) => puts(&put.key, put.lease.unwrap_or_default()),
                EtcdOp::Delete { range, .. } => self.rows.within(range).any(|(key, _)| scope.covers(key.as_bytes())),
                EtcdOp::Range(_) | EtcdOp::Txn(_) => false,
            }),
            EtcdChange::Revoke(lease) => self.is_lease_within(*lease, scope),
            EtcdChange::Expire { timer, .. } => {
                self.lease_of(*timer).is_some_and(|it| self.is_lease_within(it.id, scope))
            }
            EtcdChange::Import(import) => import.rows.iter().any(|(key, row)| puts(key, row.lease)),
            EtcdChange::Compact(_)
            | EtcdChange::Grant { .. }
            | EtcdChange::KeepHistory(_)
            | EtcdChange::Advertise { .. } => false,
        }
    }
}

impl State {
    pub(super) fn check_etcd_writable(&self, change: &EtcdChange) -> Result<()> {
        self.check_not_migrating(MigrationProtocol::Etcd, |scope| self.etcd.touches(change, scope))
    }

    pub(super) fn is_suspended_lease(&self, lease: EtcdLease) -> bool {
        check_lease_not_copied(self, lease.id).is_err()
    }

    /// Refuses to adopt a lease that a client has granted here and not used yet. A copied lease ends with its last key,
    /// unless a restore has taken that and condemned it.
    pub(in crate::state) fn check_lease_not_idle(&self, id: i64) -> Result<()> {
        let is_live = self.etcd.lease(id).is_some_and(|lease| !self.is_condemned_lease(lease));
        if is_live && self.etcd.keys_of(id).next().is_none() && self.semantics().import_spares_idle_leases() {
            return Err(Refusal::ImportedLeaseExists { lease: id });
        }
        Ok(())
    }
}

/// Checks that this cluster decides when a lease ends. The response stays the same while the lease has its
/// [timer](EtcdLease::timer).
///
/// # Errors
/// [`Refusal::ReadOnlyImport`] if the lease belongs to the copy of an import.
pub fn check_lease_not_copied(state: &State, id: i64) -> Result<(), Refusal> {
    state.check_not_migrating(MigrationProtocol::Etcd, |scope| state.etcd.is_lease_within(id, scope))
}
