//! Locks are no configuration: what a folder takes for the key of a lock, and which edits its changes skip (C2).
//!
//! A key of a folder is a *file*, or it [belongs to a lock](KvRow::belongs_to_lock). Only files have versions, count as
//! changes of the folder, and reach its hosts. A program can also lock a file. That stays a file, but no change of the
//! folder touches it while the lock is in use.

use serde::{Deserialize, Serialize};

use super::{FolderCommitOutcome, KeyEdit};
use crate::limits::MIB;
use crate::state::history::KeyChange;
use crate::state::{Key, KvRow, State};

/// The bytes of the names in the response to a change of a folder that has skipped keys. Further keys are only counted.
const SKIPPED_NAMES: usize = MIB;

/// The flags that Consul's clients give the key of a lock, and the keys of a semaphore.
const LOCK_FLAGS: [u64; 2] = [0x2ddc_cbc0_58a5_0c18, 0xe0f6_9a2b_aa41_4de0];

pub(super) fn is_lock_flags(flags: u64) -> bool {
    LOCK_FLAGS.contains(&flags)
}

impl KvRow {
    /// Whether the key exists only for a lock: it has the flags of one, or taking the lock has created it.
    pub(in crate::state) fn belongs_to_lock(&self) -> bool {
        self.is_made_by_lock || is_lock_flags(self.flags)
    }

    /// Gives the flags of a lock to a key that a lock has created. Clients of locks refuse a value without them, because
    /// it may be somebody's data.
    pub(in crate::state) fn mark_as_lock(&mut self) {
        if self.is_made_by_lock && self.flags == 0 {
            self.flags = LOCK_FLAGS[0];
        }
    }
}

/// The keys of the edits that a change has left out.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SkippedKeys {
    /// At most `SKIPPED_NAMES` bytes.
    pub keys: Vec<Key>,
    /// The number of further keys.
    pub more: u64,
}

impl SkippedKeys {
    pub(super) fn outcome(self, revision: u64) -> FolderCommitOutcome {
        if self.keys.is_empty() {
            FolderCommitOutcome::Written(revision)
        } else {
            FolderCommitOutcome::WrittenInPart(revision, self)
        }
    }
}

impl State {
    /// Whether a row is no file of its folder.
    pub fn is_lock_key(&self, row: &KvRow) -> bool {
        self.semantics().folders_spare_locks() && row.belongs_to_lock()
    }

    /// Whether a key exists, and is not that of a lock.
    pub(super) fn is_file(&self, key: &Key) -> bool {
        self.kv.get(key.as_bytes()).is_some_and(|row| !self.is_lock_key(row))
    }

    /// Whether a change has written or removed a file. Taking or releasing its lock does neither.
    pub(super) fn changes_file(&self, change: &KeyChange) -> bool {
        let [before, after] = [&change.before, &change.after]
            .map(|row| row.as_ref().filter(|row| !row.belongs_to_lock()).map(|row| (row.flags, &row.value)));
        before != after || !self.semantics().folders_spare_locks()
    }

    /// Whether a change of a folder would leave out this edit now.
    pub fn skips(&self, edit: &KeyEdit) -> bool {
        let has_flags = self.kv.get(edit.key.as_bytes()).is_some_and(|row| is_lock_flags(row.flags));
        self.semantics().folders_spare_locks()
            && (has_flags || edit.sets_lock_flags() || self.is_lock_in_use(&edit.key))
    }

    /// Whether a draft would not even store this edit. It keeps that of a locked file, which may be free by its review.
    pub fn skips_in_draft(&self, edit: &KeyEdit) -> bool {
        let is_lock_key = self.kv.get(edit.key.as_bytes()).is_some_and(|row| row.belongs_to_lock());
        (is_lock_key || edit.sets_lock_flags()) && self.skips(edit)
    }

    /// Whether a change would have to leave out a new value of a file, and so would apply only in part.
    pub fn meets_locked_file(&self, edit: &KeyEdit) -> bool {
        edit.value.is_some() && self.is_file(&edit.key) && self.skips(edit) && self.would_change(edit)
    }

    /// Whether writing an edit would change its key. Even the same value turns a key that a lock has created into a file.
    pub fn would_change(&self, edit: &KeyEdit) -> bool {
        edit.value != self.published(&edit.key)
            || self.kv.get(edit.key.as_bytes()).is_some_and(|row| row.is_made_by_lock)
    }

    /// Removes the edits that are to be skipped, and returns those of them that would have changed their keys.
    pub(super) fn leave_out(&self, edits: &mut Vec<&KeyEdit>, skips: fn(&State, &KeyEdit) -> bool) -> SkippedKeys {
        let mut skipped = SkippedKeys::default();
        let mut size = 0;
        for edit in edits.extract_if(.., |edit| skips(self, edit)) {
            if !self.would_change(edit) {
                continue;
            }
            size += edit.key.as_bytes().len();
            if size <= SKIPPED_NAMES {
                skipped.keys.push(edit.key.clone());
            } else {
                skipped.more += 1;
            }
        }
        skipped
    }
}

impl KeyEdit {
    fn sets_lock_flags(&self) -> bool {
        self.value.as_ref().is_some_and(|value| is_lock_flags(value.flags))
    }
}
