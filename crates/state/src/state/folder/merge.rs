//! Drafts whose folder has changed since they were stored (C4).
//!
//! A draft keeps the *base* of each key that it writes: the value that the key had then. The state never merges texts,
//! because servers can have different releases of the library. The server that gets the request merges, and the entry
//! carries the result, with the revision that it has read.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::drafts::edit_key;
use super::{FlaggedValue, FolderCommit, FolderCommitOutcome, FolderDraft, KeyEdit, row_key};
use crate::codec::stored;
use crate::state::refusal::{Refusal, Result};
use crate::state::table::{TableRow, id};
use crate::state::{CommandExecution, Key, State, WatchSubject};

/// `None` if the key did not exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::state) struct Base(Option<FlaggedValue>);

stored!(Base, "base of a draft", version 10);

impl TableRow for Base {
    const TABLE: u8 = id::DRAFT_BASES;
}

impl State {
    /// The value and the flags that a key has now.
    pub fn published(&self, key: &Key) -> Option<FlaggedValue> {
        self.kv.get(key.as_bytes()).map(|row| FlaggedValue { bytes: row.value.clone(), flags: row.flags })
    }

    /// The value that a key had when a draft was stored, if it had one that is still known.
    pub fn base_of(&self, draft: &FolderDraft, key: &Key) -> Option<&FlaggedValue> {
        self.folders.drafts.bases.get(edit_key(draft.id, key).as_bytes())?.0.as_ref()
    }

    /// Whether writing an edit of a draft as it is could undo a later change of its key.
    pub fn has_diverged(&self, draft: &FolderDraft, KeyEdit { key, value }: &KeyEdit) -> bool {
        let published = self.published(key);
        let is_at_base = match self.folders.drafts.bases.get(edit_key(draft.id, key).as_bytes()) {
            Some(base) => base.0 == published,
            // A deletion, a draft that was stored without bases, or an erased base.
            None => self.exists_since(key, draft.base) || self.is_base_of(draft) || self.was_only_locked(key, draft),
        };
        !is_at_base && *value != published
    }

    /// Whether a key exists, and has not changed after a revision.
    fn exists_since(&self, key: &Key, revision: u64) -> bool {
        self.kv.get(key.as_bytes()).is_some_and(|row| row.modify_index <= revision)
    }

    /// Whether the versions of a file show that no more than its lock has changed since a draft was stored.
    fn was_only_locked(&self, key: &Key, draft: &FolderDraft) -> bool {
        let newest = self.versions().rows.newest(row_key(key.as_bytes(), b"").as_bytes());
        self.semantics().folders_spare_locks()
            && self.is_file(key)
            && self.rules().versions_of(key.as_bytes()) > 0
            && newest.is_some_and(|revision| revision < draft.id)
    }

    /// Stores the current value of each key that a draft writes. A deletion gets no base, because it cannot be merged
    /// and must take no room at the quota.
    pub(super) fn store_bases(&mut self, draft: u64, edits: &[&KeyEdit]) {
        if self.semantics().stores_draft_bases() {
            for KeyEdit { key, .. } in edits.iter().filter(|edit| edit.value.is_some()) {
                let base = Base(self.published(key));
                self.folders_mut().drafts.bases.insert(edit_key(draft, key), base);
            }
        }
    }

    pub(super) fn erase_bases(&mut self, bases: &[(Key, u64)], step: &mut CommandExecution<'_>) {
        for (key, draft) in bases {
            self.folders_mut().drafts.bases.remove(edit_key(*draft, key).as_bytes());
            step.touch(WatchSubject::Folder, key.clone());
        }
    }

    /// Executes [`FolderChange::Merge`](super::FolderChange::Merge).
    pub(super) fn merge(
        &mut self,
        name: &str,
        revision: u64,
        merged: &FolderCommit,
        step: &mut CommandExecution<'_>,
    ) -> Result<FolderCommitOutcome> {
        let staged = self.take_upload(merged.upload)?;
        let Some(draft) = self.reviewed(&merged.prefix, name, revision)? else {
            return Ok(FolderCommitOutcome::NoDraft);
        };
        let results = staged.iter().flat_map(|part| &part.edits).chain(&merged.edits);
        let results = BTreeMap::from_iter(results.map(|edit| (&edit.key, edit)));
        // A merged result counts only if its key is unchanged since the server has read it. An edit without a result
        // must not have diverged.
        let resolve = |edit: &KeyEdit| match results.get(&edit.key) {
            // It is not written, so it cannot conflict.
            _ if self.skips(edit) => Ok(edit.clone()),
            Some(result) if self.exists_since(&edit.key, merged.base.unwrap_or(0)) => Ok(KeyEdit::clone(result)),
            None if !self.has_diverged(&draft, edit) => Ok(edit.clone()),
            _ => Err(Refusal::DraftNotMerged { name: name.into(), key: edit.key.clone() }),
        };
        let edits = self.edits_of(&draft).map(resolve).collect::<Result<Vec<_>>>()?;
        self.write_draft(&draft, &edits, step)
    }
}
