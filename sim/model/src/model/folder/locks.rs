//! Locks are no configuration: which keys of a folder are no files, and which edits its changes skip (C2).

use std::sync::Arc;

use serde_json::{Value, json};

use super::content;
use super::routes::edits;
use crate::model::{Model, SEMAPHORE_FLAGS, replace};
use crate::request::{list, number, text};

/// The first cluster version whose folders spare locks.
const SINCE: u8 = 13;
const LOCK_FLAGS: u64 = 0x2ddc_cbc0_58a5_0c18;

pub(super) fn has_lock_flags(row: &Value) -> bool {
    [LOCK_FLAGS, SEMAPHORE_FLAGS].contains(&number(&row["Flags"]))
}

impl Model {
    pub(super) fn spares_locks(&self) -> bool {
        self.version >= SINCE
    }

    /// Whether a row of this key is that of a lock, at any cluster version.
    pub(super) fn belongs_to_lock(&self, key: &str, row: &Value) -> bool {
        has_lock_flags(row) || self.tables.folders.made_by_locks.contains(key)
    }

    pub(super) fn is_lock_key(&self, key: &str) -> bool {
        self.spares_locks() && self.tables.keys.get(key).is_some_and(|row| self.belongs_to_lock(key, row))
    }

    /// The row of a key, unless it is that of a lock.
    pub(super) fn file(&self, key: &str) -> Option<&Arc<Value>> {
        if self.is_lock_key(key) { None } else { self.tables.keys.get(key) }
    }

    /// Follows each change of a key. `old` is the row that it had.
    pub(super) fn track_file(&mut self, key: &str, old: Option<&Arc<Value>>) {
        let new = self.tables.keys.get(key).cloned();
        let before = content(old.filter(|row| !self.belongs_to_lock(key, row)));
        let is_held = |row: &Value| row["Session"] != "";
        let is_made_by_lock = match (old, &new) {
            (_, None) => false,
            (None, Some(new)) => self.spares_locks() && is_held(new),
            (Some(old), Some(new)) => {
                let is_plain_write = !is_held(old) && !is_held(new) && content(Some(old)) != content(Some(new));
                self.tables.folders.made_by_locks.contains(key) && !is_plain_write
            }
        };
        if is_made_by_lock {
            self.tables.folders.made_by_locks.insert(key.into());
        } else {
            self.tables.folders.made_by_locks.remove(key);
        }
        if before != content(new.as_ref().filter(|row| !self.belongs_to_lock(key, row))) {
            self.tables.folders.changed_files.insert(key.into(), self.revision);
        }
    }

    /// A change of a folder turns the free key of a lock into a file, even if it writes the same value.
    pub(super) fn adopt(&mut self, key: &str) {
        if self.tables.folders.made_by_locks.remove(key) {
            let row = Value::clone(&self.tables.keys[key]);
            replace(&mut self.tables.keys, key, row, self.revision);
            self.tables.folders.changed_files.insert(key.into(), self.revision);
            self.record_version(key);
        }
    }

    /// Whether a change leaves out the edit that gives a key this row, or with null deletes it.
    pub(super) fn skips(&self, key: &str, row: &Value) -> bool {
        let has_flags = has_lock_flags(row) || self.tables.keys.get(key).is_some_and(|now| has_lock_flags(now));
        let is_in_use = self.users_of(key).next().is_some() || self.has_own_delay(key) || self.has_slots(key);
        self.spares_locks() && (has_flags || is_in_use)
    }

    /// A draft keeps the edit of a locked file.
    pub(super) fn skips_in_draft(&self, key: &str, row: &Value) -> bool {
        (self.is_lock_key(key) || has_lock_flags(row)) && self.skips(key, row)
    }

    pub(super) fn would_change(&self, key: &str, row: &Value) -> bool {
        super::merge::side(row) != self.published(key) || self.tables.folders.made_by_locks.contains(key)
    }

    /// A change without the edits that it skips, and the keys that its response names.
    pub(super) fn leave_out(&self, change: &Value, skips: fn(&Model, &str, &Value) -> bool) -> (Value, Value) {
        let named = edits(change).filter(|(key, row)| skips(self, key, row) && self.would_change(key, row));
        let set = list(&change["Set"]).iter().filter(|row| !skips(self, text(&row["Key"]), row));
        let delete = list(&change["Delete"]).iter().filter(|key| !skips(self, text(key), &Value::Null));
        let mut rest = change.clone();
        rest["Set"] = set.cloned().collect();
        rest["Delete"] = delete.cloned().collect();
        (rest, named.map(|(key, _)| json!(key)).collect())
    }
}
