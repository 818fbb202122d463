//! The difference between two states of a folder, and how it is printed.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::sync::Arc;

use clap::Args;
use quorate_store::validation::{diff_lines, display_text};
use serde::Serialize;
use similar::ChangeTag;

use super::locks::SkippedLockKeys;
use super::{Base64Value, printable};
use crate::api::folder::{Content, Entry, ExtendedRule, Push, Set, applying, protecting};
use crate::api::rollout::EXECUTABLE_FLAGS;
use crate::client::http::Http;
use crate::client::kv::ReadOptions;

#[derive(Clone)]
pub struct FolderValue {
    pub bytes: Vec<u8>,
    pub flags: u64,
    pub secret: bool,
}

/// By their keys without the prefix of the folder.
pub type FolderValues = BTreeMap<String, FolderValue>;

pub fn values(prefix: &str, content: &Content) -> FolderValues {
    let named = content.keys.iter().filter_map(|entry| Some((entry.key.strip_prefix(prefix)?.to_owned(), entry)));
    let value = |entry: &Entry| FolderValue { bytes: entry.value.clone(), flags: entry.flags, secret: entry.secret };
    named.map(|(name, entry)| (name, value(entry))).collect()
}

/// An empty key that ends with a slash. Tools create one to show an empty folder, and no file corresponds to it.
pub fn is_marker(name: &str, value: &[u8]) -> bool {
    value.is_empty() && (name.is_empty() || name.ends_with('/'))
}

/// How much of a difference is printed.
#[derive(Args)]
pub struct DiffDetailFlags {
    /// Print only the names of the keys that differ
    #[arg(long)]
    brief: bool,
    /// Also print the values that a folder rule marks as secret
    #[arg(long)]
    show_secrets: bool,
}

struct KeyDiff<'a> {
    key: String,
    old: Option<&'a FolderValue>,
    new: Option<&'a FolderValue>,
    /// Whether the key has an expiry, which writing it removes.
    ends_expiry: bool,
}

impl KeyDiff<'_> {
    fn is_secret(&self, secrets: &SecretKeyRules) -> bool {
        self.old.iter().chain(&self.new).any(|value| value.secret) || secrets.covers(&self.key)
    }
}

/// A difference as JSON.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct KeyDiffJson<'a> {
    key: &'a str,
    secret: bool,
    /// `None` for an added key.
    before: Option<DiffSideJson<'a>>,
    /// `None` for a deleted key.
    after: Option<DiffSideJson<'a>>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    ends_expiry: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct DiffSideJson<'a> {
    flags: u64,
    /// Left out where the text leaves it out.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Base64Value<'a>>,
}

impl<'a> DiffSideJson<'a> {
    fn new(value: &'a FolderValue, is_shown: bool) -> DiffSideJson<'a> {
        DiffSideJson { flags: value.flags, value: is_shown.then_some(Base64Value(&value.bytes)) }
    }
}

pub struct FolderDiff<'a>(Vec<KeyDiff<'a>>);

impl<'a> FolderDiff<'a> {
    pub fn between(prefix: &str, old: &'a FolderValues, new: &'a FolderValues) -> FolderDiff<'a> {
        FolderDiff::with_expiries(prefix, old, new, &BTreeSet::new())
    }

    /// `expiring` has the full names of the old keys that will expire. They differ even from a new key with their value.
    pub fn with_expiries(
        prefix: &str,
        old: &'a FolderValues,
        new: &'a FolderValues,
        expiring: &BTreeSet<String>,
    ) -> FolderDiff<'a> {
        let stored = |value: Option<&'a FolderValue>| value.map(|value| (&value.bytes, value.flags));
        let mut differences = Vec::new();
        for name in BTreeSet::from_iter(old.keys().chain(new.keys())) {
            let (key, old, new) = (format!("{prefix}{name}"), old.get(name), new.get(name));
            let ends_expiry = new.is_some() && expiring.contains(&key);
            if ends_expiry || stored(old) != stored(new) {
                differences.push(KeyDiff { key, old, new, ends_expiry });
            }
        }
        FolderDiff(differences)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Leaves out the deletions, and returns their number.
    pub fn drop_deletions(&mut self) -> usize {
        let before = self.0.len();
        self.0.retain(|difference| difference.new.is_some());
        before - self.0.len()
    }

    pub fn drop_skipped(&mut self, skipped: &SkippedLockKeys) {
        self.0.retain(|difference| !skipped.contains(&difference.key));
    }

    /// The request that turns the old state into the new one.
    pub fn request(&self) -> Push {
        let mut change = Push::default();
        for KeyDiff { key, new, .. } in &self.0 {
            match new {
                Some(new) => change.set.push(Set { key: key.clone(), value: new.bytes.clone(), flags: new.flags }),
                None => change.delete.push(key.clone()),
            }
        }
        change
    }

    /// What [`FolderDiff::print`] shows, for `-format=json`.
    pub fn listed(&self, detail: &DiffDetailFlags, secrets: &SecretKeyRules) -> Vec<KeyDiffJson<'_>> {
        Vec::from_iter(self.0.iter().map(|difference| {
            let secret = difference.is_secret(secrets);
            let is_shown = !detail.brief && (detail.show_secrets || !secret);
            let before = difference.old.map(|value| DiffSideJson::new(value, is_shown));
            let after = difference.new.map(|value| DiffSideJson::new(value, is_shown));
            KeyDiffJson { key: &difference.key, secret, before, after, ends_expiry: difference.ends_expiry }
        }))
    }

    /// Prints a unified diff, and a line with the totals.
    pub fn print(&self, out: &mut dyn Write, detail: &DiffDetailFlags, secrets: &SecretKeyRules) -> io::Result<()> {
        let mut out = io::BufWriter::new(out);
        let (mut added, mut changed, mut deleted) = (0, 0, 0);
        for difference in &self.0 {
            let KeyDiff { key, old, new, ends_expiry } = difference;
            let (verb, count) = match (old, new) {
                (None, _) => ("added", &mut added),
                (_, None) => ("deleted", &mut deleted),
                _ => ("changed", &mut changed),
            };
            *count += 1;
            writeln!(out, "{verb} {}", printable(key))?;
            if detail.brief {
                continue;
            }
            let flags = |value: &Option<&FolderValue>| value.map_or(0, |value| value.flags);
            if new.is_some() && flags(old) != flags(new) {
                let named =
                    |flags: u64| if flags == EXECUTABLE_FLAGS { "executable".into() } else { flags.to_string() };
                writeln!(out, "  flags: {} -> {}", named(flags(old)), named(flags(new)))?;
            }
            if *ends_expiry {
                writeln!(out, "  expires: yes -> no")?;
            }
            if difference.is_secret(secrets) && !detail.show_secrets {
                writeln!(out, "  (secret; -show-secrets prints it)")?;
            } else {
                lines(
                    &mut out,
                    old.map_or(&[], |value| &value.bytes),
                    new.map_or(&[], |value| &value.bytes),
                    secrets.encoding(key),
                )?;
            }
        }
        match self.is_empty() {
            true => writeln!(out, "No differences.")?,
            false => writeln!(out, "{added} added, {changed} changed, {deleted} deleted.")?,
        }
        out.flush()
    }
}

fn lines(out: &mut dyn Write, old: &[u8], new: &[u8], encoding: &str) -> io::Result<()> {
    let (Some(before), Some(after)) = (display_text(old, encoding), display_text(new, encoding)) else {
        return writeln!(out, "  (not text: {} -> {} bytes)", old.len(), new.len());
    };
    let (was, is, before, after) = (before.encoding, after.encoding, before.text, after.text);
    if was.is_none() || is.is_none() {
        writeln!(out, "  (not UTF-8; to see the letters, name the encoding in the rule)")?;
    }
    if was != is && !old.is_empty() && !new.is_empty() {
        writeln!(out, "  encoding: {} -> {}", was.unwrap_or("unknown"), is.unwrap_or("unknown"))?;
    } else if before == after && old != new {
        writeln!(out, "  (the same text in other bytes)")?;
    }
    // A carriage return is shown only if some line lacks it.
    let is_crlf = |text: &str| text.matches('\n').count() == text.matches("\r\n").count();
    let end = if is_crlf(&before) && is_crlf(&after) { "\r\n" } else { "\n" };
    let diff = diff_lines(&before, &after);
    // Most small values end without a line break. It is worth a note only if that has changed.
    let ends_differ = !before.is_empty() && !after.is_empty() && before.ends_with('\n') != after.ends_with('\n');
    for hunk in diff.unified_diff().iter_hunks() {
        writeln!(out, "  {}", hunk.header())?;
        for line in hunk.iter_changes() {
            let sign = match line.tag() {
                ChangeTag::Equal => ' ',
                ChangeTag::Delete => '-',
                ChangeTag::Insert => '+',
            };
            writeln!(out, "  {sign}{}", printable(line.value().strip_suffix(end).unwrap_or(line.value())))?;
            if ends_differ && line.missing_newline() {
                writeln!(out, "  \\ No newline at end of file")?;
            }
        }
    }
    Ok(())
}

/// Knows which keys are secret and how they are encoded, also those that do not exist yet.
pub struct SecretKeyRules(Vec<ExtendedRule>);

impl SecretKeyRules {
    pub async fn read(http: &Http, content: &Content, options: &ReadOptions) -> anyhow::Result<SecretKeyRules> {
        // The rules of other folders are no results of the command, so it must not warn that they are hidden.
        let http = http.another().noting_hidden(Arc::default());
        let mut rules = http.folder_extended_rules(options).await?.data;
        // The list can lack the rule of a folder above, which the token may not read.
        rules.extend(content.rule.clone().map(ExtendedRule::from));
        Ok(SecretKeyRules(rules))
    }

    /// The encoding that a rule names for a key, or nothing.
    fn encoding(&self, key: &str) -> &str {
        let files = applying(&self.0, key).into_iter().filter_map(|rule| rule.file(key));
        files.map(|file| file.encoding.as_str()).find(|encoding| !encoding.is_empty()).unwrap_or_default()
    }

    pub fn covers(&self, key: &str) -> bool {
        protecting(&self.0, key).iter().any(|rule| rule.secret)
    }

    pub fn needs_review(&self, key: &str) -> bool {
        protecting(&self.0, key).iter().any(|rule| rule.review)
    }
}
