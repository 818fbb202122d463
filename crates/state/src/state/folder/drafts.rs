//! Changes of a whole folder: pushes, rollbacks and drafts (C2, C4).
//!
//! A change is a list of [`KeyEdit`]s. What does not fit into one entry is staged first, as an upload. One entry then
//! commits it: it writes all keys in one revision, or stores them as a draft, which a later entry publishes. Each of
//! them skips the keys of locks (`locks.rs`).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::merge::Base;
use super::{AuthorStamp, FlaggedValue, FolderCommitOutcome, check_name, count, escaped, row, row_key};
use crate::limits::{DRAFTS_PER_CLIENT, FILTER_TEXT, MAX_DRAFTS, MAX_UPLOADS, MAX_VALUE_CEILING, UPLOADS_PER_CLIENT};
use crate::state::index::OrdMap;
use crate::state::kv::{check_key, check_length};
use crate::state::lifecycle::RestoreContext;
use crate::state::refusal::{Entity, Refusal, Result};
use crate::state::table::Table;
use crate::state::{CommandExecution, Key, LogTime, State, WatchSubject};

/// A staged part of a push is dropped after this time, in log time.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(120);

/// Writes a key, or deletes it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyEdit {
    pub key: Key,
    pub value: Option<FlaggedValue>,
}

row!(KeyEdit, DRAFT_KEYS, "key of a draft");

impl KeyEdit {
    /// At least its encoded size in bytes.
    pub fn size(&self) -> usize {
        self.key.as_bytes().len() + self.value.as_ref().map_or(0, |value| value.bytes.len()) + 32
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FolderCommit {
    pub prefix: Key,
    /// Nothing is done if the folder has changed after this revision.
    pub base: Option<u64>,
    /// The upload whose edits come first, with the number of its parts.
    pub upload: Option<(Uuid, u32)>,
    pub edits: Vec<KeyEdit>,
    /// Stores the change, in place of a draft of that name.
    pub draft: Option<NewDraft>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewDraft {
    pub name: String,
    /// A filter over hosts, or empty.
    pub canary: String,
    /// Nothing is done unless the draft of this name has this revision. 0 stands for no draft.
    pub cas: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FolderDraft {
    pub prefix: Key,
    pub name: String,
    /// The revision that stored it.
    pub id: u64,
    /// The revision of its last change.
    pub revision: u64,
    /// The revision of the folder that it changes.
    pub base: u64,
    /// The number of keys that the folder had then. If it has as many, and none is newer, nothing has changed.
    base_keys: u64,
    pub canary: String,
    pub stamp: AuthorStamp,
    /// The clients that have stored it, or the drafts that it has replaced.
    authors: Vec<String>,
}

row!(FolderDraft, DRAFTS, "draft");

impl FolderDraft {
    /// A restore gives all keys its revision. A draft that could be published before still can.
    pub(super) fn restored(&self, at: &RestoreContext<'_>) -> Option<FolderDraft> {
        Some(FolderDraft { base: if at.backup.is_base_of(self) { at.revision } else { self.base }, ..self.clone() })
    }
}

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct DraftTables {
    /// By prefix and name.
    pub heads: Table<FolderDraft>,
    /// By the id of the draft and the key.
    pub edits: Table<KeyEdit>,
    /// The same.
    pub bases: Table<Base>,
    /// The number of drafts by their last author. Derived from the rows, not stored.
    counts: OrdMap<Option<String>, usize>,
}

impl DraftTables {
    pub fn load(&mut self, key: Key, draft: FolderDraft) {
        self.remove_head(&key);
        *self.counts.entry(draft.authors.first().cloned()).or_default() += 1;
        self.heads.insert(key, draft);
    }

    fn remove_head(&mut self, key: &Key) -> Option<Arc<FolderDraft>> {
        self.heads.remove(key.as_bytes()).inspect(|draft| self.counts.decrement(&draft.authors.first().cloned()))
    }
}

pub(super) fn edit_key(draft: u64, key: &Key) -> Key {
    Key::from(&[&draft.to_be_bytes(), key.as_bytes()].concat()[..])
}

/// A part of an upload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::state) struct Part {
    pub edits: Vec<KeyEdit>,
    pub bytes: u64,
    client: String,
    /// The upload is dropped at this moment.
    until: LogTime,
}

row!(Part, UPLOADS, "part of a push");

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct DraftUploads {
    /// By upload and number. Parts are large and their bytes are bounded, so they are few.
    pub parts: Table<Part>,
}

impl DraftUploads {
    pub fn edits(&self, upload: Uuid) -> impl Iterator<Item = &KeyEdit> {
        self.parts.prefix(upload.as_bytes(), None).flat_map(|(_, part)| &part.edits)
    }

    pub fn take(&mut self, upload: Uuid) -> Vec<Arc<Part>> {
        let keys = Vec::from_iter(self.parts.prefix(upload.as_bytes(), None).map(|(key, _)| key.clone()));
        keys.iter().filter_map(|key| self.parts.remove(key.as_bytes())).collect()
    }

    /// Drops the parts that have a key with this prefix. The commits of their uploads fail, and drop the other parts.
    pub fn drop_under(&mut self, prefix: &[u8]) {
        self.drop_if(&|part| part.edits.iter().any(|edit| edit.key.as_bytes().starts_with(prefix)));
    }

    pub fn next_end(&self) -> Option<LogTime> {
        self.parts.prefix(b"", None).map(|(_, part)| part.until).min()
    }

    pub fn drop_due(&mut self, now: LogTime) {
        self.drop_if(&|part| part.until <= now);
    }

    fn drop_if(&mut self, is_due: &dyn Fn(&Part) -> bool) {
        let due = self.parts.prefix(b"", None).filter(|(_, part)| is_due(part));
        for key in Vec::from_iter(due.map(|(key, _)| key.clone())) {
            self.parts.remove(key.as_bytes());
        }
    }
}

impl State {
    pub fn draft(&self, prefix: &Key, name: &str) -> Option<&FolderDraft> {
        self.folders.drafts.heads.get(row_key(prefix.as_bytes(), name.as_bytes()).as_bytes()).map(|draft| &**draft)
    }

    /// The drafts of all folders under a prefix.
    pub fn drafts<'a>(&'a self, prefix: &[u8]) -> impl Iterator<Item = &'a FolderDraft> + use<'a> {
        self.folders.drafts.heads.prefix(&escaped(prefix), None).map(|(_, draft)| &**draft)
    }

    /// The place of a client among the authors of a draft. Whoever has stored it last is at 0.
    pub fn author_position(&self, draft: &FolderDraft, stamp: &AuthorStamp) -> Option<usize> {
        let principal = self.principal(stamp);
        draft.authors.iter().position(|author| *author == principal)
    }

    /// The edits of a draft, by key.
    pub fn edits_of<'a>(&'a self, draft: &FolderDraft) -> impl Iterator<Item = &'a KeyEdit> + use<'a> {
        self.folders.drafts.edits.prefix(&draft.id.to_be_bytes(), None).map(|(_, edit)| &**edit)
    }

    pub(super) fn is_base_of(&self, draft: &FolderDraft) -> bool {
        let (rows, prefix) = (&self.kv.rows, draft.prefix.as_bytes());
        rows.newest(prefix).unwrap_or(0) <= draft.base && count(rows, prefix) as u64 == draft.base_keys
    }

    pub(in crate::state) fn draft_count(&self) -> usize {
        self.folders.drafts.heads.len()
    }

    /// The positions of the drafts whose base is older than one of the keys of `part` in their folder.
    pub(in crate::state) fn drafts_outdated_by(&self, part: &State) -> impl Iterator<Item = u32> {
        let is_outdated = |draft: &FolderDraft| part.kv.rows.newest(draft.prefix.as_bytes()) > Some(draft.base);
        let drafts = (0..).zip(self.folders.drafts.heads.prefix(b"", None));
        drafts.filter_map(move |(position, (_, draft))| is_outdated(draft).then_some(position))
    }

    /// All keys have got this revision. It becomes the base of the drafts that were current before.
    pub(in crate::state) fn rebase_drafts(&mut self, revision: u64, is_outdated: impl Fn(u32) -> bool) {
        let heads = self.folders.drafts.heads.clone();
        for (position, (key, draft)) in (0..).zip(heads.prefix(b"", None)) {
            let rebased = FolderDraft { base: revision, ..FolderDraft::clone(draft) };
            if !is_outdated(position) && self.is_base_of(&rebased) {
                self.folders_mut().drafts.load(key.clone(), rebased);
            }
        }
    }

    pub(super) fn stage(
        &mut self,
        upload: Uuid,
        part: u32,
        edits: &[KeyEdit],
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        let (client, parts) = (step.stamp.clone().unwrap_or_default().client(), &self.folders.uploads.parts);
        let bytes = edits.iter().map(KeyEdit::size).sum::<usize>() as u64;
        let staged = || parts.prefix(b"", None).map(|(_, part)| part);
        let of_client: u64 = staged().filter(|part| part.client == client).map(|part| part.bytes).sum();
        if of_client + bytes > UPLOADS_PER_CLIENT || staged().map(|part| part.bytes).sum::<u64>() + bytes > MAX_UPLOADS
        {
            return Err(Refusal::TooManyUploads);
        }
        let (key, until) = ([&upload.as_bytes()[..], &part.to_be_bytes()].concat(), step.time + UPLOAD_TIMEOUT);
        self.wake_at(until, step);
        self.folders_mut()
            .uploads
            .parts
            .insert(Key::from(&key[..]), Part { edits: edits.to_vec(), bytes, client, until });
        Ok(())
    }

    pub(super) fn take_upload(&mut self, upload: Option<(Uuid, u32)>) -> Result<Vec<Arc<Part>>> {
        let staged = upload.map_or(Vec::new(), |(upload, _)| self.folders_mut().uploads.take(upload));
        if staged.len() != upload.map_or(0, |(_, parts)| parts as usize) {
            return Err(Refusal::UploadLost);
        }
        Ok(staged)
    }

    pub(super) fn commit(
        &mut self,
        commit: &FolderCommit,
        step: &mut CommandExecution<'_>,
    ) -> Result<FolderCommitOutcome> {
        let FolderCommit { prefix, base, upload, edits, draft } = commit;
        check_length(prefix)?;
        let staged = self.take_upload(*upload)?;
        if let Some(base) = base.filter(|base| !self.is_unchanged(prefix.as_bytes(), *base)) {
            return Err(self.outdated(prefix, base));
        }
        let edits = Vec::from_iter(staged.iter().flat_map(|part| &part.edits).chain(edits));
        for KeyEdit { key, value } in edits.iter().copied() {
            check_key(key)?;
            self.check_own_key(key)?;
            if !key.as_bytes().starts_with(prefix.as_bytes()) {
                return Err(Refusal::KeyOutsideFolder { key: key.clone(), prefix: prefix.clone() });
            }
            if value.as_ref().is_some_and(|value| value.bytes.len() > MAX_VALUE_CEILING) {
                return Err(Refusal::EditTooLarge { key: key.clone() });
            }
            let is_lossy = str::from_utf8(key.as_bytes()).is_ok_and(|name| name.contains(char::REPLACEMENT_CHARACTER));
            if is_lossy && self.kv.get(key.as_bytes()).is_none() {
                return Err(Refusal::LossyKey { key: key.clone() });
            }
            if draft.is_none() {
                self.check_unreviewed(key)?;
            }
        }
        match draft {
            None => self.write_edits(prefix, edits, step),
            Some(draft) => self.store_draft(prefix, draft, edits, step),
        }
    }

    fn outdated(&self, prefix: &Key, base: u64) -> Refusal {
        Refusal::FolderChanged { prefix: prefix.clone(), base, current: self.folder_revision(prefix.as_bytes()) }
    }

    fn write_edits(
        &mut self,
        prefix: &Key,
        mut edits: Vec<&KeyEdit>,
        step: &mut CommandExecution<'_>,
    ) -> Result<FolderCommitOutcome> {
        let skipped = self.leave_out(&mut edits, State::skips);
        for KeyEdit { key, value } in edits {
            match value {
                Some(FlaggedValue { bytes, flags }) => self.kv.set(key, bytes, *flags, None, step)?,
                None => self.kv.delete(key, None, step)?,
            };
            // A former holder may have left the same value, and the hosts must get it now.
            self.kv.adopt(key, step);
        }
        Ok(skipped.outcome(self.folder_revision(prefix.as_bytes())))
    }

    fn store_draft(
        &mut self,
        prefix: &Key,
        new: &NewDraft,
        mut edits: Vec<&KeyEdit>,
        step: &mut CommandExecution<'_>,
    ) -> Result<FolderCommitOutcome> {
        check_name(Entity::Draft, &new.name)?;
        if new.canary.len() > FILTER_TEXT {
            return Err(Refusal::CanaryFilterTooLong);
        }
        let current = self.draft(prefix, &new.name).map_or(0, |old| old.revision);
        if new.cas.is_some_and(|cas| cas != current) {
            return Err(Refusal::DraftChanged { name: new.name.clone() });
        }
        let stamp = AuthorStamp::clone(&step.stamp.clone().unwrap_or_default());
        let mut authors = self.draft(prefix, &new.name).map_or(Vec::new(), |old| old.authors.clone());
        let principal = self.principal(&stamp);
        authors.retain(|author| *author != principal);
        authors.insert(0, principal);
        authors.truncate(DRAFTS_PER_CLIENT);
        self.discard(prefix, &new.name, step);
        let DraftTables { heads, counts, .. } = &self.folders.drafts;
        let of_client = counts.get(&authors.first().cloned()).copied().unwrap_or(0);
        if heads.len() >= MAX_DRAFTS || of_client >= DRAFTS_PER_CLIENT {
            return Err(Refusal::TooManyDrafts);
        }
        let skipped = self.leave_out(&mut edits, State::skips_in_draft);
        let id = step.revision;
        // Taking a lock can have written a row after the folder's revision.
        let base = self.folder_revision(prefix.as_bytes()).max(self.kv.rows.newest(prefix.as_bytes()).unwrap_or(0));
        let base_keys = count(&self.kv.rows, prefix.as_bytes()) as u64;
        let NewDraft { name, canary, .. } = new.clone();
        let draft =
            FolderDraft { prefix: prefix.clone(), name, id, revision: id, base, base_keys, canary, stamp, authors };
        let drafts = &mut self.folders_mut().drafts;
        drafts.load(row_key(prefix.as_bytes(), new.name.as_bytes()), draft);
        for &edit in &edits {
            drafts.edits.insert(edit_key(id, &edit.key), KeyEdit::clone(edit));
        }
        self.store_bases(id, &edits);
        step.touch(WatchSubject::Folder, prefix.clone());
        Ok(skipped.outcome(id))
    }

    /// The draft with a name, which must have this revision.
    pub(super) fn reviewed(&self, prefix: &Key, name: &str, revision: u64) -> Result<Option<FolderDraft>> {
        let Some(draft) = self.draft(prefix, name).cloned() else { return Ok(None) };
        if draft.revision != revision {
            return Err(Refusal::DraftNotAsReviewed { name: name.into(), current: draft.revision, revision });
        }
        Ok(Some(draft))
    }

    pub(super) fn publish(
        &mut self,
        prefix: &Key,
        name: &str,
        revision: u64,
        step: &mut CommandExecution<'_>,
    ) -> Result<FolderCommitOutcome> {
        let Some(draft) = self.reviewed(prefix, name, revision)? else { return Ok(FolderCommitOutcome::NoDraft) };
        let has_same_files =
            || self.semantics().folders_spare_locks() && self.is_unchanged(prefix.as_bytes(), draft.base.max(draft.id));
        if !self.is_base_of(&draft) && !has_same_files() {
            return Err(self.outdated(prefix, draft.base));
        }
        let edits = Vec::from_iter(self.edits_of(&draft).cloned());
        self.write_draft(&draft, &edits, step)
    }

    /// Writes these edits in place of a draft, if the client may publish it.
    pub(super) fn write_draft(
        &mut self,
        draft: &FolderDraft,
        edits: &[KeyEdit],
        step: &mut CommandExecution<'_>,
    ) -> Result<FolderCommitOutcome> {
        let FolderDraft { prefix, name, .. } = draft;
        let publisher = step.stamp.clone().unwrap_or_default();
        let is_own = self.author_position(draft, &publisher).is_some();
        if is_own && edits.iter().any(|edit| self.check_unreviewed(&edit.key).is_err()) {
            return Ok(FolderCommitOutcome::OwnDraft);
        }
        edits.iter().try_for_each(|edit| self.may_publish(publisher.accessor, &edit.key))?;
        edits.iter().try_for_each(|edit| self.check_own_key(&edit.key))?;
        // The versions name who wrote the change, and their message who let it pass.
        let by = if publisher.author.is_empty() { publisher.client() } else { publisher.author.clone() };
        let note = if is_own { String::new() } else { format!("(draft {name}, published by {by})") };
        let parts = [&draft.stamp.message, &publisher.message, &note];
        let message = Vec::from_iter(parts.into_iter().map(String::as_str).filter(|part| !part.is_empty())).join(" ");
        step.stamp = Some(AuthorStamp { time: publisher.time, message, ..draft.stamp.clone() }.into());
        self.discard(prefix, name, step);
        self.write_edits(prefix, edits.iter().collect(), step)
    }

    pub(super) fn discard(&mut self, prefix: &Key, name: &str, step: &mut CommandExecution<'_>) {
        let drafts = &mut self.folders_mut().drafts;
        let Some(draft) = drafts.remove_head(&row_key(prefix.as_bytes(), name.as_bytes())) else { return };
        for key in Vec::from_iter(drafts.edits.prefix(&draft.id.to_be_bytes(), None).map(|(key, _)| key.clone())) {
            drafts.edits.remove(key.as_bytes());
            drafts.bases.remove(key.as_bytes());
        }
        step.touch(WatchSubject::Folder, prefix.clone());
    }

    /// Discards the drafts that have these keys. The rest of a draft would be a change that nobody has written.
    pub(super) fn erase_drafts(&mut self, keys: &[(Key, u64)], step: &mut CommandExecution<'_>) {
        let DraftTables { heads, edits, .. } = self.folders.drafts.clone();
        let found = keys.iter().filter(|(key, id)| edits.get(edit_key(*id, key).as_bytes()).is_some());
        let ids = BTreeSet::from_iter(found.map(|(_, id)| *id));
        for (_, draft) in heads.prefix(b"", None).filter(|(_, draft)| ids.contains(&draft.id)) {
            self.discard(&draft.prefix, &draft.name, step);
        }
    }
}
