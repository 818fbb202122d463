//! The storage quota: once the data has reached it, commands that add more are refused.
//!
//! A full cluster must stay usable, and able to become smaller. So the quota never refuses deletions, sessions, locks,
//! semaphores, results of checks, maintenance, intentions, the registration of members, a restore or a replica. For all
//! other commands, the declaration of the tables that they add to decides ([`AtQuota`]). `ceiling.rs` and `bounds.rs`
//! limit what the quota lets through, and `prefix_quota` applies the same rule to a prefix. `token_share.rs` keeps one
//! token from filling the quota with rows that have no prefix.

use super::lifecycle::AtQuota;
use super::refusal::{Refusal, Result};
use super::session::SERF_HEALTH;
use super::tables::TABLES;
use super::txn::{KvVerb, TxnOperation};
use super::{Command, CommandExecution, CommandReply, State};
use crate::limits::LOCK_VALUE_ABOVE_QUOTA;

/// The beginning of the refusal.
pub const QUOTA_EXCEEDED: &str = "Storage quota exceeded";

impl State {
    /// The limit for [`State::stored_bytes`].
    pub fn storage_quota(&self) -> Option<u64> {
        self.cluster.map(|cluster| cluster.quota).filter(|quota| *quota > 0)
    }

    /// Executes a command. At the storage quota, one that counts against it is undone and refused if it has added data.
    pub(super) fn dispatch_within_quota(
        &mut self,
        command: &Command,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        let quota = self.storage_quota().filter(|_| self.counts_against_quota(command));
        let full = quota.map(|quota| (self.stored_bytes(), quota)).filter(|(bytes, quota)| bytes >= quota);
        let Some((bytes, quota)) = full.filter(|_| !self.is_exempt(command)) else {
            return self.dispatch_within_prefix_quotas(command, step);
        };
        let (refused, reserved) = (self.bytes_of(AtQuota::Refused), self.bytes_of(AtQuota::Reserved));
        // Whether the state after the command is acceptable. The tables of the catalog (`Reserved`) may grow until they
        // alone fill the quota. After that, their sum with the `Refused` tables must not grow.
        let fits = |state: &State| match state.semantics() {
            semantics if !semantics.quota_decides_by_table() => state.stored_bytes() <= bytes,
            _ if reserved < quota => state.bytes_of(AtQuota::Refused) <= refused,
            _ => state.bytes_of(AtQuota::Refused) + state.bytes_of(AtQuota::Reserved) <= refused + reserved,
        };
        self.all_or_nothing(step, |state, step| match state.dispatch_within_prefix_quotas(command, step)? {
            reply if fits(state) => Ok(reply),
            _ => Err(Refusal::QuotaExceeded { bytes, quota }),
        })
    }

    fn bytes_of(&self, rule: AtQuota) -> u64 {
        TABLES.iter().filter(|table| table.decisions().quota == rule).map(|table| self.counted_bytes(*table)).sum()
    }

    /// Whether a command passes even at the quota, because it changes the holders of a semaphore or begins a
    /// maintenance.
    pub(super) fn is_exempt(&self, command: &Command) -> bool {
        match command {
            Command::KvSet { key, value, cas: Some(_), .. } => self.is_list_of_holders(key, value),
            Command::Register(all) if self.semantics().quota_spares_maintenance() => {
                let is_known = |id: &str| self.catalog.check(&all.node.name, id).is_some();
                all.service.as_ref().is_none_or(|service| self.catalog.service(&all.node.name, &service.id).is_some())
                    && all.checks.iter().all(|check| check.is_maintenance() || is_known(&check.id))
            }
            _ => false,
        }
    }

    /// An operation counts as it would outside of a transaction. A deletion does not, although under a rule it adds a
    /// version, which can be larger than the key was.
    pub(super) fn operation_counts(&self, operation: &TxnOperation) -> bool {
        match operation {
            TxnOperation::Kv { verb: KvVerb::Lock { value, .. } | KvVerb::Unlock { value, .. }, .. } => {
                value.len() > LOCK_VALUE_ABOVE_QUOTA
            }
            _ if operation.only_reads() => false,
            _ if !self.semantics().quota_spares_deletions() => true,
            _ if operation.deletes() => false,
            TxnOperation::Kv { .. } => true,
            TxnOperation::Service { node, service, .. } => self.catalog.service(node, &service.id).is_none(),
            TxnOperation::Check { node, check, .. } => self.catalog.check(node, &check.id).is_none(),
            TxnOperation::Node { .. } | TxnOperation::SessionDelete(_) | TxnOperation::GetRanges(_) => false,
        }
    }

    /// Whether a full cluster must check that the command adds no data. Any other command passes the quota.
    pub(super) fn counts_against_quota(&self, command: &Command) -> bool {
        match command {
            Command::KvSet { .. } | Command::QuerySet { .. } => true,
            // The holder of a queued lock writes its value afterwards.
            Command::KvFenced { lock, key, verb: KvVerb::Set { value, .. } | KvVerb::Cas { value, .. }, .. }
                if key == lock && self.semantics().quota_spares_lock_values() =>
            {
                value.len() > LOCK_VALUE_ABOVE_QUOTA
            }
            Command::KvFenced { verb, .. } => !verb.deletes() || !self.semantics().quota_spares_deletions(),
            // A full cluster can still deny a connection.
            Command::Config(change) => change.target().0 != crate::api::config_entry::SERVICE_INTENTIONS,
            Command::Etcd(change) => change.may_add(),
            // The writes of clients meet the quota one by one.
            Command::ZooKeeper(change) => matches!(**change, super::zookeeper::ZooKeeperChange::Import(_)),
            Command::Migration(change) => change.records().next().is_some(),
            Command::Folder(change) => self.folder_may_grow(change),
            Command::Txn(operations) => operations.iter().any(|operation| self.operation_counts(operation)),
            Command::KvAcquire { value, .. } | Command::KvRelease { value, .. } => value.len() > LOCK_VALUE_ABOVE_QUOTA,
            Command::Register(all) if all.checks.iter().all(|check| check.id != SERF_HEALTH) => {
                all.service.iter().any(|service| self.catalog.service(&all.node.name, &service.id).is_none())
                    || all.checks.iter().any(|check| self.catalog.check(&all.node.name, &check.id).is_none())
            }
            _ => false,
        }
    }
}
