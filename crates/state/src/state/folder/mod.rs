//! Folders: what the keys under a prefix can have beside their values (C1 to C6).
//!
//! A [`FolderRule`] says what a folder keeps and demands. Versions and expiries follow every change of a key, so they
//! live in the table of keys (`KeyChangeTracking`). Drafts and reports only refer to keys (`FolderTables`). Nothing
//! here parses a value: the store validates before the log.
//!
//! Start at [`FolderChange`]. `revision.rs` has the reads of a whole folder, and `locks.rs` the keys that are none of its
//! files.

mod drafts;
mod erasures;
mod expiry;
mod incidents;
mod instances;
mod locks;
mod merge;
mod protection;
mod reports;
mod review;
mod revision;
mod rollouts;
mod rule_log;
mod rules;
mod stamp;
pub(super) mod tables;
mod trims;
mod usage;
mod versions;

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::table::{Table, TableRow};
use super::{CommandExecution, CommandReply, Key, KvRow, LogTime, State};
use crate::limits::{MAX_DRAFTS, MAX_NAME, MAX_REPORTS, MAX_UPLOADS, MIB, UPLOADS_PER_CLIENT};
use crate::state::refusal::{Entity, Refusal, Result};

pub use drafts::{FolderCommit, FolderDraft, KeyEdit, NewDraft};
pub(super) use erasures::key_of_value;
pub use erasures::{ErasedPrefixes, ErasureRecords};
pub(super) use incidents::Incident;
pub use locks::SkippedKeys;
pub use protection::ReplicatedKeyProtection;
pub use reports::{ReportRow, RolloutReport};
pub use review::{KeyWrite, REVIEW_REQUIRED};
pub use revision::RevisionUnavailable;
pub use rollouts::ExpectedHost;
pub use rule_log::RuleChange;
pub(super) use rules::RuleRow;
pub use rules::{AppliedRule, FileRule, FolderRule, FolderRuleTable, INVALID_VALUE, RuleExtension, ValueFormat};
pub use stamp::{AuthorStamp, StampedCommand};
pub(super) use versions::Displaced;
pub use versions::{FlaggedValue, KeyVersionContent, KeyVersionRow, KeyVersionTable, VersionErasure};

/// At the storage quota, a draft that only deletes keys is accepted while all drafts together are smaller than this. A
/// folder that requires review needs a draft to free space.
const DRAFTS_BEYOND_QUOTA: u64 = 8 * MIB as u64;

/// Add new changes at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FolderChange {
    /// Sets the rule of a prefix, or removes it.
    SetRule {
        prefix: Key,
        rule: Option<FolderRule>,
    },
    /// Stages a part of a change that is too large for one entry. The parts count from 0.
    Stage {
        upload: Uuid,
        part: u32,
        edits: Vec<KeyEdit>,
    },
    /// Drops the staged parts.
    Abandon {
        upload: Uuid,
    },
    /// Writes a change as one revision, or stores it as a draft.
    Commit(FolderCommit),
    /// Writes a draft as one revision, if it is still the one of this revision.
    Publish {
        prefix: Key,
        name: String,
        revision: u64,
    },
    Discard {
        prefix: Key,
        name: String,
    },
    /// Removes old values of keys under the prefix.
    Erase {
        prefix: Key,
        recurse: bool,
        erasure: VersionErasure,
    },
    /// Stores what a host has applied, or removes its report.
    Report {
        prefix: Key,
        host: String,
        report: Option<RolloutReport>,
    },
    /// Sets a rule that has more settings than [`FolderChange::SetRule`] can carry.
    SetExtendedRule {
        prefix: Key,
        rule: FolderRule,
        extension: RuleExtension,
    },
    /// Removes the report of a host, and all that rollouts remember of it.
    RetireHost {
        prefix: Key,
        host: String,
    },
    /// Publishes a draft whose folder may have changed.
    Merge {
        name: String,
        revision: u64,
        /// The results for the keys that [have diverged](State::has_diverged), as they were at its base.
        merged: FolderCommit,
    },
    /// Carries an erasure to the copies of these keys in other datacenters, and to the bases of drafts.
    EraseCopies {
        keys: Vec<Key>,
        /// Keys, with the [`id`](FolderDraft::id) of the draft.
        bases: Vec<(Key, u64)>,
    },
    /// [`FolderChange::Report`] of a host that may share its name with others.
    InstanceReport {
        prefix: Key,
        host: String,
        /// Identifies the process. It is not 0.
        instance: u64,
        /// The instance of the host's last report, if the host knows one.
        previous: Option<u64>,
        report: Option<RolloutReport>,
    },
}

impl FolderChange {
    /// The rule that it sets, with its file patterns.
    pub fn new_rule(&self) -> Option<(&FolderRule, &[FileRule])> {
        match self {
            FolderChange::SetRule { rule: Some(rule), .. } => Some((rule, &[])),
            FolderChange::SetExtendedRule { rule, extension, .. } => Some((rule, &extension.files)),
            _ => None,
        }
    }
}

/// The response to a commit and to publishing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FolderCommitOutcome {
    /// The revision of the folder, or of the stored draft.
    Written(u64),
    /// The same for a change that has left the keys of locks alone.
    WrittenInPart(u64, SkippedKeys),
    /// The draft needs a review, and the client is one of its authors.
    OwnDraft,
    NoDraft,
}

/// What follows each change of a key.
#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct KeyChangeTracking {
    pub rules: FolderRuleTable,
    pub versions: KeyVersionTable,
    expiries: expiry::KeyExpiryTable,
    trims: Table<trims::Trim>,
}

impl KeyChangeTracking {
    /// Notes that a key has another value or other flags, or is deleted.
    pub fn changed(this: &mut Arc<KeyChangeTracking>, key: &Key, row: Option<&KvRow>, step: &mut CommandExecution<'_>) {
        KeyChangeTracking::clear_expiry(this, key);
        this.note_change(key, step);
        let max = this.rules.versions_of(key.as_bytes());
        if max > 0 {
            Arc::make_mut(this).versions.record(key, row, max, step);
        }
    }

    /// Notes that the rows with a prefix are deleted. Without a rule, only those with an expiry matter.
    pub fn deleted_tree(
        this: &mut Arc<KeyChangeTracking>,
        prefix: &Key,
        rows: &Table<KvRow>,
        step: &mut CommandExecution<'_>,
    ) {
        if KeyWrite::DeleteTree(prefix).has_rule(&this.rules) {
            rows.under(prefix.clone()).for_each(|(key, _)| KeyChangeTracking::changed(this, key, None, step));
        } else {
            let expiries = this.expiries.rows.clone();
            let expiring = expiries.under(prefix.clone()).filter(|(key, _)| rows.get(key.as_bytes()).is_some());
            expiring.for_each(|(key, _)| KeyChangeTracking::changed(this, key, None, step));
        }
    }

    /// Notes that a write has left a key as it was. That still ends its expiry.
    pub fn rewritten(this: &mut Arc<KeyChangeTracking>, key: &Key, step: &mut CommandExecution<'_>) {
        if KeyChangeTracking::clear_expiry(this, key) {
            this.note_change(key, step);
        }
    }

    /// Notes the first changed key that needs a review, for which `dispatch_reviewed` refuses a direct write.
    fn note_change(&self, key: &Key, step: &mut CommandExecution<'_>) {
        if self.rules.review_of(key.as_bytes()).is_some() {
            step.under_review.get_or_insert_with(|| key.clone());
        }
    }
}

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct FolderTables {
    rule_log: rule_log::RuleLog,
    drafts: drafts::DraftTables,
    uploads: drafts::DraftUploads,
    reports: reports::RolloutReportTable,
    incidents: incidents::RolloutIncidentTable,
}

impl FolderTables {
    pub(super) fn is_full_of_drafts(&self) -> bool {
        self.drafts.heads.len() >= MAX_DRAFTS
    }

    /// Whether the staged uploads leave less room than one client's share, so that a client within its share can be
    /// refused.
    pub(super) fn is_full_of_uploads(&self) -> bool {
        self.uploads.parts.prefix(b"", None).map(|(_, part)| part.bytes).sum::<u64>() + UPLOADS_PER_CLIENT > MAX_UPLOADS
    }

    pub(super) fn is_full_of_reports(&self) -> bool {
        self.reports.rows.len() >= MAX_REPORTS
    }
}

impl State {
    pub fn rules(&self) -> &FolderRuleTable {
        &self.kv.tracking.rules
    }

    pub fn versions(&self) -> &KeyVersionTable {
        &self.kv.tracking.versions
    }

    fn tracking_mut(&mut self) -> &mut KeyChangeTracking {
        Arc::make_mut(&mut self.kv.tracking)
    }

    fn folders_mut(&mut self) -> &mut FolderTables {
        Arc::make_mut(&mut self.folders)
    }

    pub(super) fn change_folder(
        &mut self,
        change: &FolderChange,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        if !self.semantics().has_folders() {
            return Err(Refusal::FoldersNeedUpgrade);
        }
        self.all_or_nothing(step, |state, step| {
            match change {
                FolderChange::Commit(commit) => return state.commit(commit, step).map(CommandReply::Folder),
                FolderChange::Publish { prefix, name, revision } => {
                    return state.publish(prefix, name, *revision, step).map(CommandReply::Folder);
                }
                FolderChange::SetRule { prefix, rule } => {
                    state.set_rule(prefix, rule.as_ref().zip(Some(&RuleExtension::default())), step)?
                }
                FolderChange::SetExtendedRule { prefix, rule, extension } => {
                    state.set_rule(prefix, Some((rule, extension)), step)?
                }
                FolderChange::Merge { name, revision, merged } => {
                    return state.merge(name, *revision, merged, step).map(CommandReply::Folder);
                }
                FolderChange::EraseCopies { keys, bases } => {
                    state.erase_bases(bases, step);
                    state.record_erasures(keys, step);
                }
                FolderChange::Stage { upload, part, edits } => state.stage(*upload, *part, edits, step)?,
                FolderChange::Abandon { upload } => drop(state.folders_mut().uploads.take(*upload)),
                FolderChange::Discard { prefix, name } => state.discard(prefix, name, step),
                FolderChange::Erase { erasure, .. } => state.erase(erasure, step),
                FolderChange::Report { prefix, host, report } => {
                    state.report(prefix, host, 0, report.as_ref(), step)?
                }
                FolderChange::InstanceReport { prefix, host, instance, previous, report } => {
                    state.report_instance(prefix, host, (*instance, *previous), report.as_ref(), step)?
                }
                FolderChange::RetireHost { prefix, host } => {
                    state.report(prefix, host, 0, None, step)?;
                    state.forget_incidents(prefix, host, step);
                }
            }
            Ok(CommandReply::Done(true))
        })
    }

    /// Whether the quota can refuse a change. It accepts one that only deletes keys, also as a draft while all drafts
    /// together are below `DRAFTS_BEYOND_QUOTA`.
    pub(super) fn folder_may_grow(&self, change: &FolderChange) -> bool {
        let writes = |edit: &KeyEdit| edit.value.is_some();
        match change {
            FolderChange::SetRule { rule, .. } => rule.is_some(),
            FolderChange::SetExtendedRule { .. } => true,
            FolderChange::Commit(commit) => {
                let is_full = commit.draft.is_some() && self.folders.drafts.edits.bytes() >= DRAFTS_BEYOND_QUOTA;
                is_full || commit.edits.iter().any(writes) || self.staged_edits(commit).any(writes)
            }
            FolderChange::Publish { prefix, name, .. }
            | FolderChange::Merge { merged: FolderCommit { prefix, .. }, name, .. } => {
                self.draft(prefix, name).is_some_and(|draft| self.edits_of(draft).any(writes))
            }
            _ => false,
        }
    }

    /// The edits of the upload that a commit names.
    pub(super) fn staged_edits<'a>(&'a self, commit: &'a FolderCommit) -> impl Iterator<Item = &'a KeyEdit> {
        commit.upload.iter().flat_map(|(id, _)| self.folders.uploads.edits(*id))
    }

    /// When [`State::pass_folders`] has something to do.
    pub(super) fn folders_due(&self) -> Option<LogTime> {
        let FolderTables { uploads, reports, .. } = &*self.folders;
        [self.next_expiry(), self.next_trim(), uploads.next_end(), reports.next_end()].into_iter().flatten().min()
    }

    /// Ends the keys, uploads and reports whose time is over.
    pub(super) fn pass_folders(&mut self, step: &mut CommandExecution<'_>) {
        if self.folders_due().is_some_and(|due| due <= step.time) {
            self.expire_keys(step);
            self.continue_trim(step);
            self.folders_mut().uploads.drop_due(step.time);
            self.expire_reports(step);
        }
    }

    /// Tells the leader of something that is due, unless it wakes before that anyway.
    fn wake_at(&self, due: LogTime, step: &mut CommandExecution<'_>) {
        if self.folders_due().is_none_or(|next| due < next) {
            self.wake_timekeeper(step);
        }
    }
}

fn check_name(what: Entity, name: &str) -> Result<()> {
    if name.is_empty() || name.len() > MAX_NAME || name.contains(char::is_control) {
        return Err(Refusal::InvalidName { what });
    }
    Ok(())
}

/// The beginning of the [`row_key`]s of all keys with a prefix. A 1 follows each zero byte, so that two zero bytes can
/// separate the parts of a row key.
fn escaped(prefix: &[u8]) -> Vec<u8> {
    prefix.iter().flat_map(|byte| [*byte].into_iter().chain((*byte == 0).then_some(1))).collect()
}

/// A key of two parts. The rows of one first part stand together, and in the order of the first parts.
fn row_key(first: &[u8], second: &[u8]) -> Key {
    Key::from(&[&escaped(first), &[0, 0][..], second].concat()[..])
}

/// The parts of a [`row_key`].
fn split(key: &Key) -> (Key, &[u8]) {
    let (mut first, mut rest) = (Vec::new(), key.as_bytes());
    loop {
        // Two zero bytes end the first part. Any other zero byte is followed by the 1 that `escaped` has added.
        rest = match rest {
            [0, 0, second @ ..] => return (Key::from(&first[..]), second),
            [] => return (Key::from(&first[..]), rest),
            [byte @ 0, _, more @ ..] | [byte, more @ ..] => {
                first.push(*byte);
                more
            }
        };
    }
}

fn number_of(bytes: &[u8]) -> u64 {
    u64::from_be_bytes(bytes.last_chunk().copied().unwrap_or_default())
}

/// The number of rows with a prefix. The cost does not depend on it.
fn count<R: TableRow>(table: &Table<R>, prefix: &[u8]) -> usize {
    // Subtracts the rows from the first key beyond the prefix on, which is the prefix with its last byte raised.
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX);
    let beyond = last.map_or(0, |last| table.count_from(&[&prefix[..last], &[prefix[last] + 1]].concat()));
    table.count_from(prefix) - beyond
}

/// Declares the stored type of a table's rows.
macro_rules! row {
    ($type:ty, $table:ident, $name:literal) => {
        impl crate::codec::Stored for $type {
            const NAME: &'static str = $name;
            const VERSION: u8 = 9;
        }

        impl crate::state::table::TableRow for $type {
            const TABLE: u8 = crate::state::table::id::$table;
        }
    };
}
use row;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn keys_of_two_parts_keep_their_parts_and_their_order(
            [a, b, second] in prop::array::uniform3(prop::collection::vec(0..3u8, 0..4))
        ) {
            let key = row_key(&a, &second);
            prop_assert_eq!(split(&key), (Key::from(&a[..]), &second[..]));
            prop_assert_eq!(key.as_bytes().starts_with(&escaped(&b)), a.starts_with(&b));
            prop_assert!(a == b || key.cmp(&row_key(&b, b"")) == a.cmp(&b));
        }
    }
}
