//! Drafts whose folder has changed: their previews and their conflicts (C4).
//!
//! Generated values have one line, so here only a value and its flags merge. `serial/drafts.rs` has files with more lines.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::routes::edits;
use crate::expected::{ExpectedResponse, Refusable, ok, require, status};
use crate::model::permissions::Level;
use crate::model::{Model, Permissions};
use crate::request::{number, text};

/// A key as drafts compare it. Null if it does not exist.
pub(super) fn side(row: &Value) -> Value {
    if row.is_null() {
        return Value::Null;
    }
    json!({"Key": row["Key"], "Value": text(&row["Value"]), "Flags": number(&row["Flags"])})
}

/// `None` for a conflict.
fn merge(base: &Value, ours: &Value, theirs: &Value) -> Option<Value> {
    if base == ours || ours == theirs {
        return Some(theirs.clone());
    }
    if [base, ours, theirs].iter().all(|side| side.is_object()) {
        let field = |name: &'static str| Some((name, merge(&base[name], &ours[name], &theirs[name])?));
        return ["Key", "Value", "Flags"].into_iter().map(field).collect();
    }
    (base == theirs).then(|| ours.clone())
}

impl Model {
    pub(super) fn published(&self, key: &str) -> Value {
        self.tables.keys.get(key).map_or(Value::Null, |row| side(row))
    }

    /// The bases that a new draft stores.
    pub(super) fn bases(&self, change: &Value) -> Value {
        let written = edits(change).filter(|(_, row)| !row.is_null());
        written.map(|(key, _)| (key, self.published(key))).collect()
    }

    pub(super) fn has_diverged(&self, draft: &Value, key: &str, row: &Value) -> bool {
        let has_old_index = self.tables.keys.get(key).is_some_and(|now| now["ModifyIndex"] == draft["Folder"][key]);
        let is_at_base = match draft["Bases"].get(key) {
            Some(base) => *base == self.published(key),
            None => {
                has_old_index
                    || draft["Folder"] == self.indexes_under(text(&draft["Prefix"]))
                    || self.was_only_locked(key, draft)
            }
        };
        !is_at_base && side(row) != self.published(key) && !self.skips(key, row)
    }

    fn was_only_locked(&self, key: &str, draft: &Value) -> bool {
        let newest = self.tables.folders.versions.get(key).and_then(|of_key| of_key.last());
        self.spares_locks()
            && self.file(key).is_some()
            && newest.is_some_and(|version| version.revision < number(&draft["Revision"]))
    }

    /// What publishing writes into a key of a draft. `None` for a conflict.
    fn merged(&self, draft: &Value, key: &str, row: &Value) -> Option<Value> {
        if !self.has_diverged(draft, key, row) {
            return Some(side(row));
        }
        merge(draft["Bases"].get(key)?, &self.published(key), &side(row)).filter(Value::is_object)
    }

    pub(super) fn preview(
        &self,
        prefix: &str,
        draft: &Value,
        permissions: &Permissions,
    ) -> Refusable<ExpectedResponse> {
        require(permissions.allows_some("key", prefix, Level::Read), 403)?;
        let rendered = |(key, row): (&str, &Value)| {
            let merged = self.merged(draft, key, row);
            let is_merged = merged.is_some() && self.has_diverged(draft, key, row);
            let after = merged.unwrap_or_else(|| side(row));
            let mut rendered = json!({"Key": key, "Before": self.published(key), "After": after, "Merged": is_merged});
            rendered["Skipped"] = (self.skips(key, row) && self.would_change(key, row)).into();
            (key.to_owned(), rendered)
        };
        let keys = BTreeMap::from_iter(
            edits(draft).filter(|(key, _)| permissions.allows("key", key, Level::Read)).map(rendered),
        );
        if draft.is_null() || keys.is_empty() && !permissions.allows("key", prefix, Level::Read) {
            return Err(status(404));
        }
        Ok(ok(json!({"DraftRevision": draft["Revision"], "Keys": Value::from_iter(keys.into_values())})))
    }
}
