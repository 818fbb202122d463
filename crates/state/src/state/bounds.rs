//! The bounds in bytes for what the quota does not refuse or does not count.
//!
//! A full cluster still takes locks, sessions, tokens and more (`capacity.rs`). So each table that the quota counts has a
//! *ceiling*, at which no command may enlarge it. The ceilings are separate, so that a flood of locks stops no login.
//! `ceiling.rs` bounds their sum.
//!
//! The other tables have bounds of their own. `tests/lifecycle.rs` lists them, and fails for a table without any.

use super::declared::{DeclaredTable, LifecycleDecisions};
use super::folder::FolderChange;
use super::lifecycle::{AtQuota, OnBackup};
use super::refusal::{Refusal, Result};
use super::table::{Table, TableRow, id};
use super::tables::TABLES;
use super::{Command, CommandExecution, CommandReply, Key, State, zookeeper};
use crate::limits::{MAX_NAME, MIN_QUOTA_MARGIN, QUOTA_MARGIN_DIVISOR, TRANSIENT_TABLE_BYTES};

/// The size at which a table may no longer grow. `None` if the quota does not count the table.
pub(super) fn ceiling(table: &dyn DeclaredTable, quota: u64) -> Option<u64> {
    let margin = (quota / QUOTA_MARGIN_DIVISOR).max(MIN_QUOTA_MARGIN);
    match table.decisions() {
        LifecycleDecisions { backup: OnBackup::Omitted(_), .. } => None,
        LifecycleDecisions { quota: AtQuota::Accepted, .. } => Some(margin),
        LifecycleDecisions { quota: AtQuota::Refused | AtQuota::Reserved, .. } => Some(quota.saturating_add(margin)),
    }
}

/// Whether a command has enlarged a table.
pub(super) fn has_grown(table: &dyn DeclaredTable, before: &State, after: &State, step: &CommandExecution<'_>) -> bool {
    match table.id() {
        // A session must always be able to end, which adds delays or revoked holds. So these tables count as grown
        // earlier, when a lock is granted.
        id::DELAYS | id::REVOKED_HOLDS => !step.granted.is_empty(),
        _ => table.footprint(after) > table.footprint(before),
    }
}

impl State {
    /// [`State::dispatch`], unless the command enlarges a table at its ceiling.
    pub(super) fn dispatch_within_ceilings(
        &mut self,
        command: &Command,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        self.dispatch_without_growth(&self.tables_at_ceiling(), command, step)
    }

    /// The tables that may no longer grow. Below the quota there are none.
    pub(super) fn tables_at_ceiling(&self) -> Vec<&'static dyn DeclaredTable> {
        let quota = if self.semantics().bounds_table_bytes() { self.storage_quota() } else { None };
        let Some(quota) = quota.filter(|quota| self.stored_bytes() >= *quota) else { return Vec::new() };
        TABLES
            .iter()
            .copied()
            .filter(|table| ceiling(*table, quota).is_some_and(|max| table.footprint(self) >= max))
            .collect()
    }

    /// Executes a command, and undoes and refuses it if it has enlarged one of `tables`.
    pub(super) fn dispatch_without_growth(
        &mut self,
        tables: &[&dyn DeclaredTable],
        command: &Command,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        if tables.is_empty() || self.ignores_ceilings(command) {
            return self.dispatch(command, step);
        }
        let before = self.clone();
        self.all_or_nothing(step, |state, step| {
            let reply = state.dispatch(command, step)?;
            if tables.iter().any(|table| has_grown(*table, &before, state, step)) {
                let quota = before.storage_quota().unwrap_or_default();
                return Err(Refusal::QuotaExceeded { bytes: before.stored_bytes(), quota });
            }
            Ok(reply)
        })
    }

    /// Whether a command is executed even if it enlarges a table at its ceiling.
    pub(super) fn ignores_ceilings(&self, command: &Command) -> bool {
        match command {
            // What ends a row can add a version, or grant a lock to a waiter, but only once for that row.
            Command::KvDelete { .. }
            | Command::KvDeleteTree { .. }
            | Command::SessionDestroy { .. }
            | Command::SessionExpire { .. }
            | Command::Deregister { .. }
            | Command::LockRelease { .. }
            | Command::Resign { .. }
            | Command::ForgetRun { .. }
            | Command::LockPass => true,
            Command::KvFenced { verb, .. } => verb.deletes(),
            Command::Txn(operations) => operations.iter().all(|it| it.deletes() || it.only_reads()),
            Command::Folder(change) if matches!(&**change, FolderChange::Commit(it) if it.draft.is_some()) => false,
            Command::Folder(change) => !self.folder_may_grow(change),
            // A restore is bounded by its own capacity, and a replica by the quota of its source.
            Command::Restore { .. } | Command::Replica { .. } => true,
            // The inner command is checked against the ceilings by itself, and so is each write of a ZooKeeper batch.
            Command::Annotated(_) | Command::Fenced { .. } | Command::Conditional { .. } => true,
            Command::ZooKeeper(change) => matches!(**change, zookeeper::ZooKeeperChange::Write(_)),
            _ => false,
        }
    }

    /// Whether a table with a limited number of rows is so large that it refuses long ones. Short rows always fit, so
    /// long ones cannot crowd them out.
    pub(super) fn takes_only_short_rows<R: TableRow>(&self, table: &Table<R>) -> bool {
        table.bytes() > TRANSIENT_TABLE_BYTES && self.semantics().bounds_table_bytes()
    }

    pub(super) fn check_name_fits<R: TableRow>(&self, table: &Table<R>, name: &Key) -> Result<()> {
        if name.as_bytes().len() > MAX_NAME && self.takes_only_short_rows(table) {
            return Err(Refusal::NoSpaceForLongName);
        }
        Ok(())
    }

    pub(super) fn bound_tombstones(&mut self) {
        while self.kv.tombstones.rows.bytes() > TRANSIENT_TABLE_BYTES && self.semantics().bounds_table_bytes() {
            self.kv.tombstones.reap_oldest();
        }
    }
}
