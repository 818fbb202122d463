//! Which values of a backup an erasure may have removed since, so that no restore brings a leak back unasked.
//!
//! The cluster keeps the last erasure of each key or prefix (`protection.rs`), and so does each backup. An erasure that a
//! backup lacks has come after it. That holds for the backup of any cluster, because no revisions are ordered. A record
//! says neither what was erased nor whether it was recursive, so it counts for all keys that begin with its key.

use std::collections::BTreeSet;

use super::split;
use crate::limits::MAX_ERASURES;
use crate::state::table::id;
use crate::state::{Key, State};

/// The erasures that a cluster remembers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ErasureRecords {
    /// Each key or prefix, with the revision of its last erasure.
    pub erasures: Vec<(Key, u64)>,
    /// The revision of the cluster's oldest record, if it may have dropped earlier ones.
    pub floor: Option<u64>,
}

/// Sorted prefixes, of which none begins with another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ErasedPrefixes(Vec<Key>);

impl ErasureRecords {
    /// The prefixes under which a backup can have an erased value.
    pub fn since(&self, backup: &State) -> ErasedPrefixes {
        let known = BTreeSet::from_iter(backup.rules().erasures_around(b""));
        // A backup that has the oldest record is newer than all that were dropped.
        if self.floor.is_some_and(|floor| known.iter().all(|(_, revision)| *revision != floor)) {
            return ErasedPrefixes(vec![Key::from("")]);
        }
        let later = self.erasures.iter().filter(|(key, revision)| !known.contains(&(key, *revision)));
        let mut prefixes = Vec::from_iter(later.map(|(key, _)| key.clone()));
        prefixes.sort_unstable();
        prefixes.dedup_by(|inner, outer| inner.as_bytes().starts_with(outer.as_bytes()));
        ErasedPrefixes(prefixes)
    }
}

impl ErasedPrefixes {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn covers(&self, key: &[u8]) -> bool {
        let after = self.0.partition_point(|prefix| prefix.as_bytes() <= key);
        self.0[..after].last().is_some_and(|prefix| key.starts_with(prefix.as_bytes()))
    }
}

impl State {
    /// The erasures that count for a key with this prefix. Those of a replica are left out: it erases its copy again
    /// when it syncs after a restore.
    pub fn erasure_records(&self, prefix: &[u8]) -> ErasureRecords {
        let erasures = self.own_erasures(prefix).map(|(key, revision)| (key.clone(), revision)).collect();
        let is_full = self.rules().erasure_count() >= MAX_ERASURES && self.own_erasures(b"").count() >= MAX_ERASURES;
        let floor = if is_full { self.own_erasures(b"").map(|(_, revision)| revision).min() } else { None };
        ErasureRecords { erasures, floor }
    }

    pub fn has_erasures(&self) -> bool {
        self.rules().erasure_count() > 0
    }

    pub(super) fn own_erasures(&self, prefix: &[u8]) -> impl Iterator<Item = (&Key, u64)> {
        self.rules().erasures_around(prefix).filter(|(key, _)| self.check_own_key(key).is_ok())
    }
}

/// The key whose value a stored row can have: as its current one, as a version, or in a draft.
pub(in crate::state) fn key_of_value(table: u8, row_key: &[u8]) -> Option<Key> {
    match table {
        id::KV => Some(Key::from(row_key)),
        id::VERSIONS => Some(split(&Key::from(row_key)).0),
        // The id of the draft comes first.
        id::DRAFT_KEYS | id::DRAFT_BASES => row_key.get(size_of::<u64>()..).map(Key::from),
        _ => None,
    }
}
