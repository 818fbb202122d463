//! A folder as a unit: its revision, what it has lost since another one, and how it was (C2).
//!
//! The index of a list rises whenever any tombstone ends. The revision of a folder with versions rises only when one of
//! its files changes. That of any other folder also rises with its locks, and [`State::is_unchanged`] looks past them.

use std::collections::BTreeSet;

use super::locks::is_lock_flags;
use super::{KeyVersionContent, KeyVersionRow, escaped, split};
use crate::state::table::Table;
use crate::state::{Key, KvRow, KvTable, State};

/// Why the keys of a revision are not known any more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RevisionUnavailable {
    /// No rule kept versions then, and the history does not reach back so far.
    Unversioned,
    /// This key has had more versions since than it keeps.
    Dropped(Key),
    Erased(Key),
}

impl State {
    /// At least the newest change of the files with a prefix, and at least 1.
    pub fn folder_revision(&self, prefix: &[u8]) -> u64 {
        let written = || self.kv.rows.newest(prefix).unwrap_or(0);
        let newest = match self.rules().versioned_since(prefix) {
            Some(since) => {
                let versioned = self.versions().rows.newest(&escaped(prefix)).unwrap_or(0).max(since);
                if self.semantics().folders_spare_locks() { versioned } else { versioned.max(written()) }
            }
            None => self.kv.tombstones.newest_around(prefix).max(written()),
        };
        newest.max(self.epoch).max(1)
    }

    /// The index of a read of a folder. Unlike its revision, it rises with every change of a lock, too.
    pub fn folder_index(&self, prefix: &[u8]) -> u64 {
        let revision = self.folder_revision(prefix);
        if !self.semantics().folders_spare_locks() {
            return revision;
        }
        revision.max(self.kv.rows.newest(prefix).unwrap_or(0)).max(self.kv.tombstones.newest_around(prefix))
    }

    /// Whether it is certain that no file with the prefix has changed after a revision.
    pub fn is_unchanged(&self, prefix: &[u8], revision: u64) -> bool {
        let history = self.kv.history();
        let newest = self.folder_revision(prefix);
        let is_quiet = |after: u64| {
            !history.after(after).any(|change| change.key.as_bytes().starts_with(prefix) && self.changes_file(change))
        };
        // `newest` is usually the revision of a change of a file. Looking there first ends the search at once.
        revision <= self.revision.max(1)
            && (newest <= revision || (revision >= history.floor() && is_quiet(newest - 1) && is_quiet(revision)))
    }

    /// The files with a prefix that were deleted after a revision, or have become keys of locks, and are no files now.
    /// `None` if that is not known.
    pub fn deleted_since(&self, prefix: &[u8], revision: u64) -> Option<BTreeSet<Key>> {
        self.deleted_within(prefix, revision, usize::MAX)
    }

    /// Like `deleted_since`, but also `None` if it would have to look at more than `max` changes.
    pub fn deleted_within(&self, prefix: &[u8], revision: u64, max: usize) -> Option<BTreeSet<Key>> {
        let is_gone = |key: &Key| key.as_bytes().starts_with(prefix) && !self.is_file(key);
        // Collects the lost files among the changes, or gives up beyond `max`. An item of `None` is a change of no
        // file.
        let gone = |changed: &mut dyn Iterator<Item = Option<Key>>| {
            let found = (&mut *changed).take(max).flatten().filter(is_gone).collect();
            changed.next().is_none().then_some(found)
        };
        let history = self.kv.history();
        if revision < self.epoch || revision > self.revision.max(1) {
            None
        } else if self.folder_revision(prefix) <= revision || self.has_lost_no_file(prefix, revision, max) {
            Some(BTreeSet::new())
        } else if self.rules().versioned_since(prefix).is_some_and(|since| since <= revision) {
            gone(&mut self.versions().rows.newer(&escaped(prefix), revision).map(|(key, _)| Some(split(key).0)))
        } else if revision >= history.floor() {
            gone(&mut history.after(revision).map(|change| self.changes_file(change).then(|| change.key.clone())))
        } else {
            None
        }
    }

    /// Whether the tombstones and the current rows alone prove that no file was lost after a revision. A file that gets
    /// the flags of a lock leaves no tombstone, so up to `max` rows written since are checked, too.
    fn has_lost_no_file(&self, prefix: &[u8], revision: u64, max: usize) -> bool {
        let mut written = self.kv.written_since(prefix, revision).enumerate();
        self.kv.tombstones.newest_around(prefix) <= revision
            && (!self.semantics().folders_spare_locks()
                || written.all(|(position, (_, row))| position < max && !is_lock_flags(row.flags)))
    }

    /// The keys with a prefix as they were at a revision, or without `recurse` only that one key. The table can have
    /// other keys too. Beyond the history, it lacks the keys of locks that have changed since.
    ///
    /// # Errors
    /// If neither the history nor the versions have them.
    pub fn keys_at(&self, prefix: &[u8], recurse: bool, revision: u64) -> Result<KvTable, RevisionUnavailable> {
        if revision >= self.kv.history().floor() || self.folder_index(prefix) <= revision {
            return Ok(self.kv.as_of(revision, prefix));
        }
        if self.rules().versioned_since(prefix).is_none_or(|since| since > revision) {
            return Err(RevisionUnavailable::Unversioned);
        }
        // The history does not reach back so far, so the keys are rebuilt from their versions. Keys of locks have none,
        // and are taken as they are if they have not changed since.
        let mut rows = Table::default();
        let current = self.kv.prefix(prefix).take_while(|(key, _)| recurse || key.as_bytes() == prefix);
        for (key, row) in current.filter(|(_, row)| self.is_lock_key(row)) {
            if row.modify_index <= revision {
                rows.insert(key.clone(), row.clone());
            } else if !recurse {
                return Err(RevisionUnavailable::Unversioned);
            }
        }
        let mut versions =
            self.versions().under(prefix).take_while(|(key, _)| recurse || key.as_bytes() == prefix).peekable();
        while let Some((key, oldest)) = versions.next() {
            // The newest version of this key up to the revision.
            let mut then: Option<&KeyVersionRow> = Some(oldest).filter(|version| version.revision <= revision);
            while let Some((_, version)) = versions.next_if(|(next, _)| *next == key) {
                then = Some(version).filter(|version| version.revision <= revision).or(then);
            }
            match then.map(|version| (version.revision, &version.content)) {
                None if !oldest.is_first => return Err(RevisionUnavailable::Dropped(key)),
                Some((_, KeyVersionContent::Erased)) => return Err(RevisionUnavailable::Erased(key)),
                None | Some((_, KeyVersionContent::Deleted)) => {}
                Some((modify_index, KeyVersionContent::Value(value))) => {
                    let (value, flags, create_index) = (value.bytes.clone(), value.flags, oldest.revision);
                    rows.insert(key, KvRow { value, flags, create_index, modify_index, ..KvRow::default() });
                }
            }
        }
        Ok(KvTable::of_rows(rows, revision))
    }
}
