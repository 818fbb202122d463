//! What follows replicated keys into other datacenters: their secrecy, and the erasure of their old values (C7).
//!
//! Rules stay in their datacenter. A source derives the secrecy from them, and a copy stores it beside its own rules. An
//! erasure names only its key, because neither the leaked bytes nor a digest of them may be stored. So a copy erases all
//! old values of that key. Restores consult the same records (`erasures.rs`).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::rules::longest_prefix;
use super::{FolderRuleTable, VersionErasure};
use crate::codec::stored;
use crate::limits::MAX_ERASURES;
use crate::state::index::OrdMap;
use crate::state::lifecycle::{ReplicaRecordIter, RestoreContext};
use crate::state::replica::{ReplicaRecord, ReplicatedDataset};
use crate::state::revocations::rule_key;
use crate::state::table::{Table, TableRow, id, row_digest};
use crate::state::{CommandExecution, Key, State, StateDigest, WatchSubject};

/// The first bytes of the keys of rows.
const SECRECY: u8 = b's';
const ERASURE: u8 = b'e';

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ReplicatedKeyProtection {
    /// The one with the longest prefix applies to a key.
    Secrecy { prefix: Key, is_secret: bool },
    /// The revision is that of the source, and tells one erasure of a key from the next.
    Erasure { revision: u64, key: Key },
}

stored!(ReplicatedKeyProtection, "protection of keys", version 10);

impl TableRow for ReplicatedKeyProtection {
    const TABLE: u8 = id::PROTECTIONS;
}

fn row_key(kind: u8, key: &Key) -> Key {
    Key::from(&[&[kind], key.as_bytes()].concat()[..])
}

impl ReplicatedKeyProtection {
    /// The key or the prefix that it is about.
    pub(in crate::state) fn key(&self) -> &Key {
        let (ReplicatedKeyProtection::Secrecy { prefix: key, .. } | ReplicatedKeyProtection::Erasure { key, .. }) =
            self;
        key
    }

    /// The key and the revision of an erasure.
    fn as_erasure(&self) -> Option<(&Key, u64)> {
        match self {
            ReplicatedKeyProtection::Erasure { revision, key } => Some((key, *revision)),
            ReplicatedKeyProtection::Secrecy { .. } => None,
        }
    }

    fn row_key(&self) -> Key {
        row_key(if matches!(self, ReplicatedKeyProtection::Secrecy { .. }) { SECRECY } else { ERASURE }, self.key())
    }

    /// The digest of a set. That of the empty one is 0.
    pub fn digest<'a>(all: impl Iterator<Item = &'a ReplicatedKeyProtection>) -> u128 {
        let mut digest = StateDigest::default();
        all.for_each(|protection| digest.add(row_digest(protection.key(), protection)));
        digest.0
    }
}

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct KeyProtectionTable {
    pub rows: Table<ReplicatedKeyProtection>,
    /// The secrecy in a map that finds a predecessor. Not stored.
    secrecy: OrdMap<Key, bool>,
}

impl KeyProtectionTable {
    pub fn load(&mut self, key: Key, protection: ReplicatedKeyProtection) {
        if let ReplicatedKeyProtection::Secrecy { prefix, is_secret } = &protection {
            self.secrecy.insert(prefix.clone(), *is_secret);
        }
        self.rows.insert(key, protection);
    }

    pub fn is_secret(&self, key: &[u8]) -> bool {
        longest_prefix(&self.secrecy, key).is_some_and(|(_, is_secret)| *is_secret)
    }

    fn remove(&mut self, protection: &ReplicatedKeyProtection) {
        if let ReplicatedKeyProtection::Secrecy { prefix, .. } = protection {
            self.secrecy.remove(prefix);
        }
        self.rows.remove(protection.row_key().as_bytes());
    }

    fn under<'a>(&'a self, kind: u8, prefix: &Key) -> impl Iterator<Item = &'a ReplicatedKeyProtection> + use<'a> {
        self.rows.under(row_key(kind, prefix)).map(|(_, protection)| &**protection)
    }
}

impl FolderRuleTable {
    /// The protections that are stored for the keys with a prefix.
    pub fn stored_protections<'a>(
        &'a self,
        prefix: &Key,
    ) -> impl Iterator<Item = &'a ReplicatedKeyProtection> + use<'a> {
        self.protections.under(SECRECY, prefix).chain(self.protections.under(ERASURE, prefix))
    }

    /// The erasures whose keys begin with a prefix, or with which it begins.
    pub(super) fn erasures_around<'a>(&'a self, prefix: &[u8]) -> impl Iterator<Item = (&'a Key, u64)> + use<'a> {
        let (rows, inner) = (&self.protections.rows, row_key(ERASURE, &Key::from(prefix)));
        let outer = Vec::from_iter(rows.prefixes_of(inner.as_bytes()).filter(|(key, _)| **key != inner));
        outer.into_iter().chain(rows.under(inner)).filter_map(|(_, protection)| protection.as_erasure())
    }

    pub(super) fn erasure_count(&self) -> usize {
        self.protections.rows.count(&[ERASURE])
    }

    /// The secrecy that the sources of replicas have sent. The longest prefix decides.
    pub fn copied_secrecy(&self) -> impl Iterator<Item = (&Key, bool)> {
        self.protections.secrecy.iter().map(|(prefix, is_secret)| (prefix, *is_secret))
    }

    /// The protections that a copy of a prefix must store.
    pub fn exported_protections(&self, copied: &Key) -> BTreeSet<ReplicatedKeyProtection> {
        let ruled = self.under(copied.as_bytes()).map(|(prefix, _)| prefix);
        let prefixes =
            ruled.chain(self.protections.under(SECRECY, copied).map(ReplicatedKeyProtection::key)).chain([copied]);
        let boundaries = prefixes.filter_map(|prefix| {
            let is_secret = self.is_secret(prefix.as_bytes());
            let outer = prefix.as_bytes().split_last().filter(|_| prefix != copied);
            let is_boundary = is_secret != outer.is_some_and(|(_, outer)| self.is_secret(outer));
            is_boundary.then(|| ReplicatedKeyProtection::Secrecy { prefix: prefix.clone(), is_secret })
        });
        boundaries.chain(self.protections.under(ERASURE, copied).cloned()).collect()
    }

    /// It changes with each rule and each protection.
    pub fn digest(&self) -> StateDigest {
        let mut digest = self.rows.digest();
        digest.add(self.protections.rows.digest());
        digest
    }
}

impl State {
    pub(super) fn protection_records<'a>(&'a self, dataset: &ReplicatedDataset) -> Option<ReplicaRecordIter<'a>> {
        let ReplicatedDataset::Prefix(prefix) = dataset else { return None };
        Some(Box::new(self.rules().stored_protections(prefix).cloned().map(ReplicaRecord::Protection)))
    }

    /// Records that these keys were erased, so that their replicas in other datacenters erase them too. A key that is
    /// itself in a replica gets no record here: a replica passes on only the erasures of its source.
    pub(super) fn record_erasures(&mut self, keys: &[Key], step: &mut CommandExecution<'_>) {
        for key in keys {
            let is_own_key = self.check_own_key(key).is_ok();
            if is_own_key {
                let erasure = ReplicatedKeyProtection::Erasure { revision: step.revision, key: key.clone() };
                self.tracking_mut().rules.protections.load(erasure.row_key(), erasure);
            }
            step.touch(WatchSubject::Folder, key.clone());
        }
        self.forget_oldest_erasures();
    }

    /// A restore takes the protections of its backup, and forgets none of the cluster's own erasures: an older backup
    /// can still have their values.
    pub(super) fn merge_erasures(&mut self, at: &RestoreContext<'_>) {
        let saved = &at.backup.rules().protections.rows;
        for (key, protection) in saved.prefix(b"", None) {
            self.tracking_mut().rules.protections.load(key.clone(), ReplicatedKeyProtection::clone(protection));
        }
        if !self.semantics().restore_keeps_erasures() {
            return;
        }
        for (key, revision) in at.current.own_erasures(b"") {
            let erasure = ReplicatedKeyProtection::Erasure { revision, key: key.clone() };
            // Erasures sort by their revision.
            if saved.get(erasure.row_key().as_bytes()).is_none_or(|known| **known < erasure) {
                self.tracking_mut().rules.protections.load(erasure.row_key(), erasure);
            }
        }
        self.forget_oldest_erasures();
    }

    /// Keeps only the newest `MAX_ERASURES` erasures of this datacenter's own keys.
    fn forget_oldest_erasures(&mut self) {
        let protections = &self.rules().protections;
        if self.rules().erasure_count() > MAX_ERASURES {
            let any_key = Key::from("");
            let own = protections.under(ERASURE, &any_key).filter(|erasure| self.check_own_key(erasure.key()).is_ok());
            // Erasures sort by their revision.
            let oldest_first = BTreeSet::from_iter(own.cloned());
            for excess in oldest_first.iter().rev().skip(MAX_ERASURES) {
                self.tracking_mut().rules.protections.remove(excess);
            }
        }
    }

    /// The keys of a former copy stay secret, until a rule of this datacenter takes over.
    pub(super) fn take_over_secrecy(&mut self, prefix: &Key) {
        let former = self.rules().protections.under(SECRECY, prefix).filter(|it| self.check_own_key(it.key()).is_ok());
        for protection in Vec::from_iter(former.cloned()) {
            self.tracking_mut().rules.protections.remove(&protection);
        }
    }

    /// Applies the protections of a batch. Its keys are written already, so the values that they replace are old.
    pub(in crate::state) fn copy_protections(
        &mut self,
        removed: &[&ReplicatedKeyProtection],
        added: &[&ReplicatedKeyProtection],
        step: &mut CommandExecution<'_>,
    ) {
        removed.iter().for_each(|old| self.tracking_mut().rules.protections.remove(old));
        added.iter().for_each(|&new| self.tracking_mut().rules.protections.load(new.row_key(), new.clone()));
        for changed in removed.iter().chain(added) {
            step.touch(WatchSubject::Folder, changed.key().clone());
            if let ReplicatedKeyProtection::Secrecy { prefix, .. } = changed {
                step.touch(WatchSubject::Revoked, rule_key(prefix.as_bytes()));
            }
        }
        let erased = added.iter().filter(|new| matches!(new, ReplicatedKeyProtection::Erasure { .. }));
        let erased = BTreeSet::from_iter(erased.map(|erasure| erasure.key()));
        if erased.is_empty() {
            return;
        }
        let mut erasure = VersionErasure::default();
        for &key in &erased {
            erasure.versions.extend(self.versions().of(key.as_bytes()).map(|version| (key.clone(), version.revision)));
        }
        let changes = self.kv.history().after(self.kv.history().floor());
        let replacements = changes.filter(|change| change.before.is_some() && erased.contains(&change.key));
        erasure.history = replacements.map(|change| change.revision).max().unwrap_or(0);
        self.erase(&erasure, step);
    }
}
