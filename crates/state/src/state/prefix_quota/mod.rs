//! Quotas for prefixes, which let teams share a cluster: once the data under a prefix has reached its quota, only that
//! prefix stops growing.
//!
//! No counter belongs to a quota. The trees of the tables know the footprint under every prefix, so a quota is only a
//! number to compare with, and setting one visits no rows.
//!
//! This file has the table of quotas. `usage.rs` says what counts, and `enforcement.rs` which commands are refused.
//! ZooKeeper's writes meet the quotas one by one, in `zookeeper/write.rs`.

mod enforcement;
mod usage;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::declared::TableDeclaration;
use super::digest::RowHash;
use super::lifecycle::{
    AtQuota, OnBackup, OnConsulImport, OnPromotion, OnReplication, OnRestore, RebuiltBy, RestoreContext, TableLifecycle,
};
use super::refusal::{Refusal, Result};
use super::table::{self, Table, TableRow};
use super::zookeeper::path;
use super::{Key, State};
use crate::codec::stored;
use crate::limits::{MAX_PREFIX_QUOTAS, MAX_QUOTA_PREFIX, MIN_PREFIX_RESERVE, PREFIX_RESERVE_DIVISOR};

pub use crate::api::quota::KeySpace;
pub use usage::PrefixUsage;

/// The cluster version from which on a prefix can have a quota.
pub const FIRST_VERSION: u8 = 13;

/// A quota with the usage of its prefix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PrefixQuotaUsage {
    pub space: KeySpace,
    /// In ZooKeeper's key space, the path of a subtree.
    pub prefix: Key,
    /// In bytes.
    pub limit: u64,
    pub usage: PrefixUsage,
}

/// The row of a quota. Its key is [`row_key`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PrefixQuota {
    /// The usage at which data stops growing.
    pub limit: u64,
    /// The usage at which the rows of locks stop growing too. It is above the usage at which the quota was set, so a
    /// quota that is exceeded from the start stops no lock.
    pub ceiling: u64,
}

stored!(PrefixQuota, "quota of a prefix", version 13);

impl TableRow for PrefixQuota {
    const TABLE: u8 = table::id::PREFIX_QUOTAS;

    // Every quota has the same size, so a full cluster can change one.
    fn fields(&self, hash: &mut RowHash) -> bool {
        hash.number(self.limit);
        hash.number(self.ceiling);
        true
    }
}

pub(super) static PREFIX_QUOTAS: TableDeclaration<PrefixQuota> = TableDeclaration {
    name: "quotas of prefixes",
    kind: "PrefixQuota",
    of: |state| &state.prefix_quotas.rows,
    load: |state, key, row| drop(Arc::make_mut(&mut state.prefix_quotas).rows.insert(key, row)),
    lifecycle: TableLifecycle {
        backup: OnBackup::Saved,
        restore: OnRestore::ReplaceUnless(keeps_prefix_quotas, |row, _| Some(*row)),
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

/// The quotas of prefixes stay if the backup cannot have any, because it is a snapshot of Consul or from a cluster
/// version before 13.
fn keeps_prefix_quotas(at: &RestoreContext<'_>) -> bool {
    !at.backup.semantics().has_prefix_quotas()
}

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct PrefixQuotaTable {
    rows: Table<PrefixQuota>,
}

/// A quota with the keys that it covers.
#[derive(Debug, Clone, Copy)]
pub(super) struct ScopedQuota<'a> {
    pub space: KeySpace,
    pub prefix: &'a [u8],
    pub quota: PrefixQuota,
}

impl PrefixQuotaTable {
    pub fn is_empty(&self) -> bool {
        self.rows.len() == 0
    }

    /// Visits the quotas that apply to a key or a path, from the outermost on. Every write calls it, so it costs about
    /// one lookup, and builds its [`row_key`] on the stack.
    pub fn visit_covering<'a>(&'a self, space: KeySpace, name: &[u8], visit: impl FnMut(ScopedQuota<'a>)) {
        if self.is_empty() {
            return;
        }
        // One byte more than the longest prefix tells all names apart that a quota can tell apart.
        let name = &name[..name.len().min(MAX_QUOTA_PREFIX + 1)];
        let mut key = [b'/'; MAX_QUOTA_PREFIX + 3];
        key[0] = space as u8;
        key[1..=name.len()].copy_from_slice(name);
        let length = 1 + name.len() + usize::from(space == KeySpace::ZooKeeper);
        self.rows.prefixes_of(&key[..length]).filter_map(scoped).for_each(visit);
    }

    /// The quotas of a prefix of Consul's keys, and of all longer ones.
    fn within<'a>(&'a self, prefix: &[u8]) -> impl Iterator<Item = ScopedQuota<'a>> + use<'a> {
        self.rows.under(row_key(KeySpace::Consul, prefix)).filter_map(scoped)
    }
}

/// The number of the key space, and the prefix. A path ends with a slash here, so that `/team` does not cover
/// `/teammate`.
fn row_key(space: KeySpace, prefix: &[u8]) -> Key {
    match space {
        KeySpace::Consul | KeySpace::Etcd => Key::joined(&[&[space as u8], prefix]),
        KeySpace::ZooKeeper => Key::joined(&[&[space as u8], prefix.strip_suffix(b"/").unwrap_or(prefix), b"/"]),
    }
}

/// The opposite of [`row_key`].
fn scoped<'a>((key, quota): (&'a Key, &Arc<PrefixQuota>)) -> Option<ScopedQuota<'a>> {
    let (number, prefix) = key.as_bytes().split_first()?;
    let space = *KeySpace::ALL.get(usize::from(*number))?;
    let prefix = if space == KeySpace::ZooKeeper { subtree(prefix) } else { prefix };
    Some(ScopedQuota { space, prefix, quota: **quota })
}

/// The path that a prefix of ZooKeeper's key space stands for. It may end with a slash, and the empty one is the root.
fn subtree(prefix: &[u8]) -> &[u8] {
    match prefix.strip_suffix(b"/").unwrap_or(prefix) {
        b"" => path::ROOT.as_bytes(),
        path => path,
    }
}

/// Refuses a prefix that covers no key, which would be a quota without any effect.
fn check_prefix(space: KeySpace, prefix: &[u8]) -> Result<()> {
    let is_valid = match space {
        KeySpace::Consul => str::from_utf8(prefix).is_ok_and(|prefix| !prefix.starts_with('/')),
        KeySpace::Etcd => str::from_utf8(prefix).is_ok(),
        KeySpace::ZooKeeper => !prefix.starts_with(b"//") && str::from_utf8(subtree(prefix)).is_ok_and(path::is_valid),
    };
    if is_valid && prefix.len() <= MAX_QUOTA_PREFIX { Ok(()) } else { Err(Refusal::InvalidQuotaPrefix { space }) }
}

impl State {
    /// All quotas, by key space and prefix.
    pub fn prefix_quotas(&self) -> impl Iterator<Item = PrefixQuotaUsage> + use<'_> {
        self.prefix_quotas.rows.prefix(b"", None).filter_map(scoped).map(|ScopedQuota { space, prefix, quota }| {
            let usage = self.prefix_usage(space, prefix);
            PrefixQuotaUsage { space, prefix: prefix.into(), limit: quota.limit, usage }
        })
    }

    /// The quota of exactly this prefix, in bytes.
    pub fn prefix_quota(&self, space: KeySpace, prefix: &[u8]) -> Option<u64> {
        self.prefix_quotas.rows.get(row_key(space, prefix).as_bytes()).map(|quota| quota.limit)
    }

    /// Sets a quota, or removes it. Like the cluster's quota, it takes no revision.
    pub(super) fn set_prefix_quota(&mut self, space: KeySpace, prefix: &Key, bytes: Option<u64>) -> Result<bool> {
        let prefix = prefix.as_bytes();
        check_prefix(space, prefix)?;
        let Some(limit) = bytes else {
            Arc::make_mut(&mut self.prefix_quotas).rows.remove(row_key(space, prefix).as_bytes());
            return Ok(true);
        };
        if self.prefix_quotas.rows.len() >= MAX_PREFIX_QUOTAS && self.prefix_quota(space, prefix).is_none() {
            return Err(Refusal::TooManyPrefixQuotas);
        }
        let reserve = (limit / PREFIX_RESERVE_DIVISOR).max(MIN_PREFIX_RESERVE);
        let ceiling = limit.max(self.prefix_usage(space, prefix).bytes).saturating_add(reserve);
        Arc::make_mut(&mut self.prefix_quotas).rows.insert(row_key(space, prefix), PrefixQuota { limit, ceiling });
        Ok(true)
    }
}
