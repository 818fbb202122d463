//! The versions of the keys under a rule. Each key has its own, so no key can push out those of another (C1).
//!
//! The newest version of a key is its current value, or its deletion. The key of a lock counts as deleted (`locks.rs`).

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{AuthorStamp, FolderRuleTable, KeyChangeTracking, count, escaped, number_of, row_key, split};
use crate::codec::stored;
use crate::limits::VERSIONS_AT_ONCE;
use crate::state::digest::RowHash;
use crate::state::index::OrdSet;
use crate::state::refusal::{Refusal, Result};
use crate::state::relocation::{self, RelocationPortion};
use crate::state::table::{self, KeySelection, Table, TableRow};
use crate::state::{CommandExecution, Key, KvRow, State, WatchSubject};

/// What a client writes into a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlaggedValue {
    pub bytes: Bytes,
    pub flags: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyVersionContent {
    Value(FlaggedValue),
    Deleted,
    /// The key had a value, which an operator has removed.
    Erased,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyVersionRow {
    pub revision: u64,
    pub content: KeyVersionContent,
    /// Whether the key had no version before. If the oldest version is not the first, earlier ones were dropped.
    pub(super) is_first: bool,
}

stored!(KeyVersionRow, "version of a key", version 9);

impl TableRow for KeyVersionRow {
    const TABLE: u8 = table::id::VERSIONS;

    fn fields(&self, hash: &mut RowHash) -> bool {
        let value = self.value();
        hash.option(value.map(|value| &value.bytes[..]));
        hash.number(value.map_or(u64::from(self.content == KeyVersionContent::Erased), |value| value.flags));
        hash.number(self.revision);
        hash.number(self.is_first.into());
        true
    }

    fn changed(&self) -> u64 {
        self.revision
    }
}

impl KeyVersionRow {
    pub fn value(&self) -> Option<&FlaggedValue> {
        match &self.content {
            KeyVersionContent::Value(value) => Some(value),
            KeyVersionContent::Deleted | KeyVersionContent::Erased => None,
        }
    }
}

/// Old values to remove. It names them by revision, so that they do not get into the log again.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct VersionErasure {
    pub versions: Vec<(Key, u64)>,
    /// Keys of drafts, with the [`id`](super::FolderDraft::id) of the draft.
    pub drafts: Vec<(Key, u64)>,
    /// The history forgets all changes up to this revision.
    pub history: u64,
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct KeyVersionTable {
    /// By key and revision.
    pub(super) rows: Table<KeyVersionRow>,
    /// By revision, for as long as it has a version.
    pub(super) stamps: Table<AuthorStamp>,
    /// Derived from the rows, not stored.
    by_revision: OrdSet<(u64, Key)>,
}

impl KeyVersionTable {
    pub(in crate::state) fn relocate(&mut self, portion: RelocationPortion<'_>) {
        self.rows.relocate(portion, &|version| {
            let value =
                version.value().map(|value| FlaggedValue { bytes: relocation::copy(&value.bytes), ..*value })?;
            Some(KeyVersionRow { content: KeyVersionContent::Value(value), ..*version })
        });
    }
}

/// Versions that a key has lost, with their stamps.
pub(in crate::state) type Displaced = Vec<(KeyVersionRow, Option<Arc<AuthorStamp>>)>;

/// Whether a key exists as far as its versions are concerned. The key of a lock counts as deleted.
pub(super) fn is_versioned(rows: &Table<KvRow>, key: &Key, step: &CommandExecution<'_>) -> bool {
    rows.get(key.as_bytes()).is_some_and(|row| !(step.spares_locks && row.belongs_to_lock()))
}

fn version_key(key: &[u8], revision: u64) -> Key {
    row_key(key, &revision.to_be_bytes())
}

impl KeyVersionTable {
    /// The versions of a key, oldest first.
    pub fn of<'a>(&'a self, key: &[u8]) -> impl Iterator<Item = &'a KeyVersionRow> + use<'a> {
        self.rows.under(row_key(key, b"")).map(|(_, version)| &**version)
    }

    /// The versions of all keys with a prefix, by key and then oldest first.
    pub fn under<'a>(&'a self, prefix: &[u8]) -> impl Iterator<Item = (Key, &'a KeyVersionRow)> + use<'a> {
        self.rows.prefix(&escaped(prefix), None).map(|(key, version)| (split(key).0, &**version))
    }

    pub fn get(&self, key: &[u8], revision: u64) -> Option<&KeyVersionRow> {
        self.rows.get(version_key(key, revision).as_bytes()).map(|version| &**version)
    }

    pub fn stamp(&self, revision: u64) -> Option<&AuthorStamp> {
        self.stamps.get(&revision.to_be_bytes()).map(|stamp| &**stamp)
    }

    /// The revisions and keys of all versions in a range of revisions, oldest first.
    pub fn between(&self, from: u64, before: u64) -> impl DoubleEndedIterator<Item = &(u64, Key)> {
        self.by_revision.range((from.min(before), Key::from(""))..(before, Key::from("")))
    }

    /// The revisions and keys of the versions under a prefix before a revision, newest first.
    ///
    /// A busy folder is found among the newest versions of all folders. For a quiet one, it is less work to sort its own.
    pub fn newest_under(&self, prefix: &[u8], before: u64) -> impl Iterator<Item = (u64, Key)> {
        // Scan only as many of all folders' newest versions as this folder has. A caller that wants more gets the rest
        // from the folder's own versions, sorted.
        let own = count(&self.rows, &escaped(prefix));
        let recent = self.between(0, before).rev().take(own).filter(move |(_, key)| key.as_bytes().starts_with(prefix));
        let older = std::iter::once_with(move || {
            let next = self.between(0, before).nth_back(own);
            let all = self.under(prefix).map(|(key, version)| (version.revision, key));
            BTreeSet::from_iter(all.filter(|version| Some(version) <= next)).into_iter().rev()
        });
        recent.cloned().chain(older.flatten())
    }

    /// Adds a version of a key, and drops the oldest beyond `max`. A `row` of `None` records a deletion.
    pub(super) fn record(&mut self, key: &Key, row: Option<&KvRow>, max: u32, step: &mut CommandExecution<'_>) {
        let revision = step.revision;
        let is_lock_key = step.spares_locks && row.is_some_and(KvRow::belongs_to_lock);
        let row = if is_lock_key { None } else { row };
        // A key that has no value in its versions gets no deletion, so locks leave no versions behind.
        if step.spares_locks && row.is_none() && !self.ends_with_value(key) {
            return;
        }
        let value = row.map(|row| FlaggedValue { bytes: row.value.clone(), flags: row.flags });
        // A transaction can change a key twice, and only the last change is a version. So the versions that the first
        // change has pushed out come back.
        for (version, stamp) in step.displaced.remove(key).into_iter().flatten() {
            self.insert(key, version, stamp);
        }
        let is_first = self.of(key.as_bytes()).next().is_none_or(|it| it.revision == revision && it.is_first);
        let version = KeyVersionRow {
            revision,
            content: value.map_or(KeyVersionContent::Deleted, KeyVersionContent::Value),
            is_first,
        };
        self.insert(key, version, step.stamp.clone());
        step.displaced.insert(key.clone(), self.trim(key, max, row.is_some()));
    }

    fn ends_with_value(&self, key: &Key) -> bool {
        let newest = self.rows.newest(row_key(key.as_bytes(), b"").as_bytes());
        newest
            .and_then(|revision| self.get(key.as_bytes(), revision))
            .is_some_and(|it| it.content != KeyVersionContent::Deleted)
    }

    fn insert(&mut self, key: &Key, version: KeyVersionRow, stamp: Option<Arc<AuthorStamp>>) {
        let revision = version.revision;
        self.load(version_key(key.as_bytes(), revision), version);
        if let Some(stamp) = stamp.filter(|_| self.stamp(revision).is_none()) {
            self.load_stamp(Key::from(&revision.to_be_bytes()[..]), stamp);
        }
    }

    /// Drops the oldest versions of a key beyond `max`, and returns them. A deleted key keeps one more, so that its
    /// deletion can always be undone.
    pub(super) fn trim(&mut self, key: &Key, max: u32, exists: bool) -> Displaced {
        let max = max as usize + usize::from(!exists && max > 0);
        let excess = count(&self.rows, row_key(key.as_bytes(), b"").as_bytes()).saturating_sub(max);
        let stamped = |it: &KeyVersionRow| (it.clone(), self.stamps.get(&it.revision.to_be_bytes()).cloned());
        let displaced = Vec::from_iter(self.of(key.as_bytes()).take(excess).map(stamped));
        for &(KeyVersionRow { revision, .. }, _) in &displaced {
            self.rows.remove(version_key(key.as_bytes(), revision).as_bytes());
            self.by_revision.remove(&(revision, key.clone()));
            let first = self.keys_at(revision).next().cloned();
            match first {
                None => drop(self.stamps.remove(&revision.to_be_bytes())),
                Some(first) if first > *key => self.charge_stamp(revision),
                Some(_) => {}
            }
        }
        displaced
    }

    pub(super) fn load(&mut self, key: Key, version: KeyVersionRow) {
        let (name, revision) = split(&key);
        let revision = number_of(revision);
        self.by_revision.insert((revision, name.clone()));
        self.rows.insert(key, version);
        if self.stamp(revision).is_some() && self.keys_at(revision).next() == Some(&name) {
            let second = self.keys_at(revision).nth(1).map(|key| version_key(key.as_bytes(), revision));
            second.into_iter().for_each(|second| self.rows.charge(second, 0));
            self.charge_stamp(revision);
        }
    }

    pub(super) fn load_stamp(&mut self, key: Key, stamp: impl Into<Arc<AuthorStamp>>) {
        let revision = number_of(key.as_bytes());
        self.stamps.insert(key, stamp);
        self.charge_stamp(revision);
    }

    /// The keys that have a version of this revision, in their order.
    fn keys_at(&self, revision: u64) -> impl Iterator<Item = &Key> {
        self.between(revision, revision.saturating_add(1)).map(|(_, key)| key)
    }

    /// A stamp has no prefix, so it counts towards the usage of the first key of its revision.
    fn charge_stamp(&mut self, revision: u64) {
        let bytes = self.stamps.usage(KeySelection::Exact(&revision.to_be_bytes())).bytes;
        let first = self.keys_at(revision).next().map(|key| version_key(key.as_bytes(), revision));
        if let Some(first) = first.filter(|_| bytes > 0) {
            self.rows.charge(first, bytes);
        }
    }

    /// Panics unless each version counts as its own footprint, and the first of each revision as that of its stamp too.
    pub(in crate::state) fn assert_charges(&self) {
        for (key, version) in self.rows.prefix(b"", None) {
            let mut alone = Table::<KeyVersionRow>::default();
            alone.insert(key.clone(), version.clone());
            let mut expected = alone.bytes_under(b"");
            if self.keys_at(version.revision).next() == Some(&split(key).0) {
                expected += self.stamps.bytes_under(&version.revision.to_be_bytes());
            }
            let charged = self.rows.usage(KeySelection::Exact(key.as_bytes())).bytes;
            debug_assert_eq!(charged, expected, "the usage of the version {key:?} is miscounted");
        }
    }
}

/// The prefix of the rule of a key, if it is longer than `prefix`. Such a key does not follow the rule of `prefix`.
fn inner_rule_prefix<'a>(rules: &'a FolderRuleTable, key: &Key, prefix: &[u8]) -> Option<&'a [u8]> {
    let (innermost, _) = rules.of(key.as_bytes())?;
    let innermost = innermost.as_bytes();
    if innermost.len() > prefix.len() { Some(innermost) } else { None }
}

/// The keys that follow the rule of a prefix. Stops once it has more than [`VERSIONS_AT_ONCE`].
fn find_keys_of_rule(rows: &Table<KvRow>, rules: &FolderRuleTable, prefix: &[u8]) -> Vec<Key> {
    let mut keys = Vec::new();
    let mut cursor = rows.prefix(prefix, None);
    while let Some((key, _)) = cursor.next()
        && keys.len() <= VERSIONS_AT_ONCE
    {
        match inner_rule_prefix(rules, key, prefix) {
            Some(inner) => cursor.skip_alike(inner.len()),
            None => keys.push(key.clone()),
        }
    }
    keys
}

/// The keys with versions that follow the rule of a prefix. Adds to `work` the versions that each has beyond `max`, and
/// at least one. Stops once `work` exceeds [`VERSIONS_AT_ONCE`].
fn find_keys_to_trim(
    versions: &KeyVersionTable,
    rules: &FolderRuleTable,
    prefix: &[u8],
    max: u32,
    work: &mut usize,
) -> Vec<Key> {
    let mut keys = Vec::new();
    let mut cursor = versions.rows.prefix(&escaped(prefix), None);
    while let Some((row, _)) = cursor.next()
        && *work <= VERSIONS_AT_ONCE
    {
        let (key, _) = split(row);
        if let Some(inner) = inner_rule_prefix(rules, &key, prefix) {
            cursor.skip_alike(escaped(inner).len());
            continue;
        }
        // Skip the other versions of this key, and only count them.
        let rows_of_key = row_key(key.as_bytes(), b"");
        cursor.skip_alike(rows_of_key.as_bytes().len());
        *work += count(&versions.rows, rows_of_key.as_bytes()).saturating_sub(max as usize).max(1);
        keys.push(key);
    }
    keys
}

impl State {
    /// Makes the versions agree with a changed rule. The keys that follow it kept `before` versions until now. A key
    /// without versions gets its value as the first. `work` counts the versions that this entry has made or dropped.
    pub(super) fn adapt_versions(
        &mut self,
        prefix: &Key,
        before: u32,
        work: &mut usize,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        let rows = &self.kv.rows;
        let KeyChangeTracking { rules, versions, trims, .. } = Arc::make_mut(&mut self.kv.tracking);
        let max = rules.versions_of(prefix.as_bytes());
        if before == 0 && max > 0 {
            // The keys begin to keep versions. All first versions must fit into this entry.
            super::trims::check_finished(trims, prefix)?;
            let keys = find_keys_of_rule(rows, rules, prefix.as_bytes());
            *work += keys.len();
            if *work > VERSIONS_AT_ONCE {
                return Err(Refusal::TooManyFirstVersions { prefix: prefix.clone() });
            }
            for key in &keys {
                versions.record(key, rows.get(key.as_bytes()).map(|row| &**row), max, step);
            }
        } else if max < before {
            // The keys keep fewer versions. If there are too many to drop now, later entries drop them in steps.
            let keys = find_keys_to_trim(versions, rules, prefix.as_bytes(), max, work);
            if *work > VERSIONS_AT_ONCE {
                if !self.semantics().trims_versions_in_steps() {
                    return Err(Refusal::TooManyTrimmedVersions { prefix: prefix.clone() });
                }
                self.begin_trim(prefix);
                self.wake_timekeeper(step);
                return Ok(());
            }
            for key in &keys {
                versions.trim(key, max, is_versioned(rows, key, step));
            }
        }
        Ok(())
    }

    /// Records the deletion of the keys that a restore has left out, because they ended with their sessions.
    pub(in crate::state) fn record_unrestored(&mut self, backup: &State, step: &mut CommandExecution<'_>) {
        for (_, key) in backup.kv.holds() {
            if self.kv.get(key.as_bytes()).is_none() {
                KeyChangeTracking::changed(&mut self.kv.tracking, key, None, step);
            }
        }
    }

    pub(super) fn erase(&mut self, erasure: &VersionErasure, step: &mut CommandExecution<'_>) {
        let versions = &mut self.tracking_mut().versions;
        for (key, revision) in &erasure.versions {
            let (row, all) = (version_key(key.as_bytes(), *revision), row_key(key.as_bytes(), b""));
            let is_old = versions.rows.newest(all.as_bytes()).is_some_and(|newest| newest > *revision);
            if let Some(version) = versions.rows.get(row.as_bytes()).filter(|it| is_old && it.value().is_some()) {
                let erased = KeyVersionRow { content: KeyVersionContent::Erased, ..KeyVersionRow::clone(version) };
                versions.load(row, erased);
            }
        }
        self.erase_drafts(&erasure.drafts, step);
        self.kv.history.forget(erasure.history, usize::MAX);
        step.touch(WatchSubject::Folder, Key::from(""));
    }
}
