//! A draft as its reviewer sees it: merged with the later changes of its folder, or in conflict with them.

use std::collections::BTreeSet;
use std::io::{self, Write};

use anyhow::{bail, ensure};
use serde_json::{Value, json};

use super::changes::{DiffDetailFlags, FolderDiff, FolderValues, SecretKeyRules, values};
use super::printable;
use crate::api::folder::{Content, Entry, Preview, PreviewKey, Push};
use crate::cli::context::CliContext;
use crate::client::http::Http;
use crate::client::kv::ReadOptions;

const NOT_FOUND: u16 = 404;

pub struct DraftReview<'a> {
    prefix: &'a str,
    pub preview: Preview,
    old: FolderValues,
    new: FolderValues,
    secrets: SecretKeyRules,
}

impl<'a> DraftReview<'a> {
    pub async fn read(
        client: &Http,
        prefix: &'a str,
        name: &str,
        options: &ReadOptions,
    ) -> anyhow::Result<DraftReview<'a>> {
        let preview = client.folder_preview(prefix, name).await?;
        let (old, new) = (side(&preview, |key| key.before.clone()), side(&preview, with_markers));
        let secrets = SecretKeyRules::read(client, &old, options).await?;
        Ok(DraftReview { prefix, preview, old: values(prefix, &old), new: values(prefix, &new), secrets })
    }

    pub fn changes(&self) -> FolderDiff<'_> {
        FolderDiff::between(self.prefix, &self.old, &self.new)
    }

    pub fn print(&self, out: &mut dyn Write, detail: &DiffDetailFlags) -> io::Result<()> {
        self.changes().print(out, detail, &self.secrets)?;
        for PreviewKey { key, merged, conflict, skipped, .. } in &self.preview.keys {
            if *skipped {
                writeln!(out, "Publishing skips this key while a lock uses it: {}", printable(key))?;
            } else if *merged {
                writeln!(out, "Merged with a later change: {}", printable(key))?;
            } else if !conflict.is_empty() {
                writeln!(out, "Conflict in {}: {conflict}", printable(key))?;
            }
        }
        Ok(())
    }

    /// Whether a person must have seen exactly this result: a rule demands a review, or a merge has made it.
    pub fn needs_approval(&self) -> bool {
        !self.preview.merge.is_empty() || self.preview.keys.iter().any(|key| self.secrets.needs_review(&key.key))
    }

    /// The flags with which `kv draft publish` publishes exactly this result.
    pub fn approval(&self) -> String {
        let Preview { draft_revision, merge, .. } = &self.preview;
        if merge.is_empty() {
            format!("-revision={draft_revision}")
        } else {
            format!("-revision={draft_revision} -merge={merge}")
        }
    }

    pub fn has_conflict(&self) -> bool {
        self.preview.keys.iter().any(|key| !key.conflict.is_empty())
    }

    /// The keys that publishing would skip now.
    pub fn skipped(&self) -> Vec<&String> {
        self.preview.keys.iter().filter(|key| key.skipped).map(|key| &key.key).collect()
    }

    /// What [`DraftReview::print`] shows, for `-format=json`. The preview itself has the values of secrets.
    pub fn json(&self, detail: &DiffDetailFlags, changes: &FolderDiff<'_>) -> Value {
        let Preview { draft_revision, merge, keys, .. } = &self.preview;
        let merged = Vec::from_iter(keys.iter().filter(|key| key.merged).map(|key| &key.key));
        let conflicts = keys.iter().filter(|key| !key.conflict.is_empty());
        let conflicts = Vec::from_iter(conflicts.map(|key| json!({ "Key": key.key, "Conflict": key.conflict })));
        json!({
            "Prefix": self.prefix,
            "Changes": changes.listed(detail, &self.secrets),
            "DraftRevision": draft_revision,
            "Merge": merge,
            "Merged": merged,
            "Conflicts": conflicts,
        })
    }
}

fn side(preview: &Preview, entry: fn(&PreviewKey) -> Option<Entry>) -> Content {
    Content { keys: preview.keys.iter().filter_map(entry).collect(), ..Content::default() }
}

/// A key as the draft would leave it. For a conflict, its value is the text with the conflict's markers.
fn with_markers(key: &PreviewKey) -> Option<Entry> {
    let after = key.after.clone()?;
    Some(if key.marked.is_empty() { after } else { Entry { value: key.marked.clone(), ..after } })
}

/// The revision of the caller's own draft with this name, which a push may replace, or 0 if there is no such draft.
/// Fails if somebody else has stored it. Warns of keys that have changed since it was stored.
pub async fn replaceable(
    cx: &mut CliContext,
    client: &Http,
    prefix: &str,
    now: &Content,
    change: &Push,
) -> anyhow::Result<u64> {
    let name = &change.draft;
    let preview = match client.folder_preview(prefix, name).await {
        Ok(preview) => preview,
        Err(error) if error.http_status() == Some(NOT_FOUND) => return Ok(0),
        Err(error) => bail!(error),
    };
    ensure!(
        preview.own,
        "somebody else has stored a draft {name:?} (author: {:?}). Nothing was written: choose another name, or use -replace",
        preview.author
    );
    let diverged = preview.keys.iter().filter(|key| key.merged || !key.conflict.is_empty()).map(|key| &key.key);
    // A stale checkout also undoes the changes of files that were not in the draft.
    let written = BTreeSet::from_iter(change.set.iter().map(|set| &set.key).chain(&change.delete));
    let newer = now.keys.iter().filter(|entry| entry.modify_index > preview.draft_revision).map(|entry| &entry.key);
    for key in BTreeSet::from_iter(diverged.chain(newer.filter(|key| written.contains(key)))) {
        writeln!(cx.err, "Warning: {key:?} has changed since your last draft: check that the diff does not undo that")?;
    }
    Ok(preview.draft_revision)
}
