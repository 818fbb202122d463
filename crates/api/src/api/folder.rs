//! The bodies of `/v1/folder`: rules, versions, drafts and reports for the keys under a prefix.
//!
//! Times are in RFC 3339, and empty if they are not known.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::kv::value;
use super::summary;

/// The header with the message of a write, in percent-encoded UTF-8.
pub const MESSAGE_HEADER: &str = "x-quorate-message";

/// The values of [`Rule::format`], besides the empty one.
pub const FORMATS: [&str; 6] = ["auto", "json", "yaml", "toml", "properties", "csv"];

/// What holds for the keys under a prefix. The rule with the longest prefix applies.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
pub struct Rule {
    pub prefix: String,
    /// How many versions of each key are kept, with the current one.
    pub versions: u32,
    /// `auto`, `json`, `yaml`, `toml`, `properties` or `csv`. Empty if any value is valid.
    pub format: String,
    /// A JSON Schema, or empty.
    pub schema: String,
    /// Whether clients mask the values.
    pub secret: bool,
    /// Whether the keys change only by a draft that somebody else publishes.
    pub review: bool,
}

/// A [`Rule`] with all its settings: the body of `PUT /v1/folder/rule/:prefix`, and an element of
/// `GET /v1/folder/rules?extended`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct ExtendedRule {
    pub prefix: String,
    /// How many versions of each key are kept, with the current one.
    pub versions: u32,
    /// `auto`, `json`, `yaml`, `toml`, `properties` or `csv`. Empty if any value is valid.
    pub format: String,
    /// A JSON Schema, or empty.
    pub schema: String,
    /// Whether clients mask the values.
    pub secret: bool,
    /// Whether the keys change only by a draft that somebody else publishes.
    pub review: bool,
    /// Whether its formats, schemas and versions also hold below rules with longer prefixes. Its protections always do.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub inherit: bool,
    /// The name of the role that a token needs to publish a draft, or empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub publisher: String,
    /// The first one that matches applies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<FileRule>,
    /// The prefixes of the outer rules whose secrecy and review hold here without `Inherit`. A write ignores it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub protected_by: Vec<String>,
}

impl From<Rule> for ExtendedRule {
    fn from(Rule { prefix, versions, format, schema, secret, review }: Rule) -> ExtendedRule {
        ExtendedRule { prefix, versions, format, schema, secret, review, ..ExtendedRule::default() }
    }
}

impl ExtendedRule {
    /// The settings for a key under this rule, by its full name.
    pub fn file(&self, key: &str) -> Option<&FileRule> {
        let path = key.strip_prefix(&self.prefix[..self.prefix.rfind('/').map_or(0, |slash| slash + 1)])?;
        self.files.iter().find(|file| super::glob::matches(&file.pattern, path.as_bytes()))
    }
}

/// The rules that hold for a key: the one with the longest prefix, and then the inherited ones from the inside out.
pub fn applying<'a>(rules: &'a [ExtendedRule], key: &str) -> Vec<&'a ExtendedRule> {
    let mut enclosing = Vec::from_iter(rules.iter().filter(|rule| key.starts_with(&rule.prefix)));
    enclosing.sort_by_key(|rule| std::cmp::Reverse(rule.prefix.len()));
    let longest = enclosing.first().map(|rule| rule.prefix.len());
    enclosing.retain(|rule| rule.inherit || Some(rule.prefix.len()) == longest);
    enclosing
}

/// The rules whose secrecy, review and publisher hold for a key.
pub fn protecting<'a>(rules: &'a [ExtendedRule], key: &str) -> Vec<&'a ExtendedRule> {
    let mut held = applying(rules, key);
    if let Some(&inner) = held.first() {
        held.extend(rules.iter().filter(|outer| inner.protected_by.contains(&outer.prefix)));
    }
    held
}

/// The settings of a rule for the files that match a [pattern](super::glob::matches). An empty one is as in the rule.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct FileRule {
    /// A glob pattern, such as `*.yml`.
    pub pattern: String,
    /// The format that the files must have.
    pub format: String,
    /// The character encoding that the files must have.
    pub encoding: String,
    /// A JSON Schema that the files must satisfy.
    pub schema: String,
}

/// The answer of `GET /v1/folder/content/:prefix`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Content {
    /// The newest change of the folder.
    pub revision: u64,
    /// The rule that applies to the prefix. Only a complete answer has it, and the one after its change is complete.
    pub rule: Option<Rule>,
    /// The name of the draft that is laid over the keys, or empty.
    pub draft: String,
    /// The revision of that draft, or 0.
    pub draft_revision: u64,
    /// `false` if the answer has only the changes after `since`.
    pub complete: bool,
    /// The keys, with their values. Those of locks are left out, except from the results of a search.
    pub keys: Vec<Entry>,
    /// The keys that were deleted after `since`, or have become keys of locks.
    pub deleted: Vec<String>,
}

/// A [`Content`] with all its fields.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct ExtendedContent {
    #[serde(flatten)]
    pub content: Content,
    /// The keys of locks, which `Keys` leaves out. Only a complete response has them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub locks: Vec<LockKey>,
}

/// A key that has the flags of a lock or a semaphore, or that taking a lock has created.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct LockKey {
    pub key: String,
    pub flags: u64,
}

/// A key of a folder.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Entry {
    pub key: String,
    #[serde(with = "value")]
    pub value: Vec<u8>,
    pub flags: u64,
    pub modify_index: u64,
    /// Whether clients mask the value.
    pub secret: bool,
}

/// The body of `PUT /v1/folder/content/:prefix`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
pub struct Push {
    /// Nothing is written if the folder has changed after this revision.
    pub base: Option<u64>,
    pub message: String,
    /// The keys to write.
    pub set: Vec<Set>,
    /// Full names of keys.
    pub delete: Vec<String>,
    /// If not empty, the change is only stored, as a draft with this name.
    pub draft: String,
    /// A filter over `Host` and `Meta`. The hosts that it selects get the draft at once.
    pub canary: String,
    /// Only checks the change.
    pub dry_run: bool,
}

/// A key that a push writes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
pub struct Set {
    /// The full name.
    pub key: String,
    #[serde(with = "value")]
    pub value: Vec<u8>,
    pub flags: u64,
}

/// The answer to a push, and to publishing a draft.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Written {
    /// The revision of the folder, or of the draft if one was stored.
    pub revision: u64,
}

/// A [`Written`] with all its fields.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct ExtendedWritten {
    /// The revision of the folder, or of the draft if one was stored.
    pub revision: u64,
    /// The keys that the change has left alone, because they belong to locks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub skipped: Vec<String>,
    /// The number of further skipped keys, if their names exceed 1 MiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub more_skipped: Option<u64>,
}

/// An element of `GET /v1/folder/log/:prefix`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct LogEntry {
    /// The revision of the change.
    pub revision: u64,
    pub time: String,
    /// The description of the token, or the address of the client. Empty for what the servers did.
    pub author: String,
    /// The accessor id of the token, or empty.
    pub accessor: String,
    pub message: String,
    /// The keys that the revision changed.
    pub keys: Vec<LogKey>,
}

/// An element of `GET /v1/folder/log/:prefix?rules`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct ExtendedLogEntry {
    #[serde(flatten)]
    pub entry: LogEntry,
    /// The change of a rule in this revision. Only with `?rules`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<RuleChange>,
}

/// What a revision has done to a rule.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct RuleChange {
    pub prefix: String,
    /// The settings, such as `versions=50` and `review`, with digests for schemas and file patterns. Empty for no rule.
    pub before: Vec<String>,
    /// The settings after the change, in the same form.
    pub after: Vec<String>,
}

/// A key that a revision has changed.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct LogKey {
    pub key: String,
    /// Whether the revision deleted the key.
    pub deleted: bool,
    /// Whether the value was erased later.
    pub erased: bool,
}

/// An element of `GET /v1/folder/drafts/:prefix`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Draft {
    pub prefix: String,
    pub name: String,
    /// The revision of the folder that the draft changes.
    pub base: u64,
    /// The revision that stored the draft.
    pub revision: u64,
    pub time: String,
    pub author: String,
    pub accessor: String,
    pub message: String,
    /// The filter that selects the canary hosts, or empty.
    pub canary: String,
    /// The number of keys that it writes or deletes.
    pub keys: u64,
}

/// The answer of `GET /v1/folder/draft/:prefix`: what publishing a draft would do now.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct Preview {
    /// The revision of the folder.
    pub revision: u64,
    /// The revision of the draft.
    pub draft_revision: u64,
    /// The digest of the merged values, which publishing must name. Empty if no key was merged.
    pub merge: String,
    /// Who has stored the draft last.
    pub author: String,
    /// Whether that is the client.
    pub own: bool,
    /// Whether the client is among its authors, and so cannot be its reviewer.
    pub contributed: bool,
    /// The keys that the draft changes.
    pub keys: Vec<PreviewKey>,
}

/// A key of a draft. A side is `None` where the key does not exist.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct PreviewKey {
    pub key: String,
    /// As it is published.
    pub before: Option<Entry>,
    /// As it would be. In a conflict, as the draft has it.
    pub after: Option<Entry>,
    /// Whether the key has changed since the draft was stored, and `after` has both changes.
    pub merged: bool,
    /// Why the two changes cannot be merged, or empty.
    pub conflict: String,
    /// For a conflict of lines, the merged text with conflict markers.
    #[serde(with = "value")]
    pub marked: Vec<u8>,
    /// Whether publishing would leave the key alone, because it belongs to a lock.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub skipped: bool,
}

/// What the filter of a canary can ask about.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Host {
    pub host: String,
    pub meta: BTreeMap<String, String>,
}

/// The answer of `PUT /v1/folder/erase/:key`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Erased {
    /// The number of values.
    pub erased: u64,
    /// The names of the drafts that had one of them.
    pub discarded: Vec<String>,
}

/// The answer of `GET /v1/folder/removals/:prefix`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct Removals {
    /// The keys that have an expiry.
    pub expiring: Vec<String>,
    /// The erasures that count for keys of the folder.
    pub erasures: Vec<Erasure>,
    /// The revision of the oldest erasure that the cluster remembers, if it may have forgotten earlier ones.
    pub erasure_floor: Option<u64>,
}

/// The last erasure of a key or a prefix.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct Erasure {
    /// The erasure counts for all keys that begin with it.
    pub prefix: String,
    /// The revision that has erased them.
    pub revision: u64,
}

/// The body of `PUT /v1/folder/report/:prefix`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
pub struct Report {
    pub host: String,
    /// The revision of the folder, or of the draft.
    pub revision: u64,
    /// The name of the draft, or empty.
    pub draft: String,
    /// Empty if the host has applied the revision.
    pub error: String,
}

/// The answer of `GET /v1/folder/status/:prefix`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Status {
    /// The newest change of the folder.
    pub revision: u64,
    /// The last report of each host.
    pub hosts: Vec<HostStatus>,
}

/// The last [`Report`] of a host.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct HostStatus {
    pub host: String,
    /// The revision that the host has reported.
    pub revision: u64,
    /// The name of the draft that the host has reported, or empty.
    pub draft: String,
    /// Why the host could not apply the revision, or empty.
    pub error: String,
    pub time: String,
}

/// A row of `GET /v1/versions/:key`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct KeyVersion {
    #[serde(flatten)]
    pub version: summary::Version,
    pub time: String,
    /// Whether the time is only that at which the server noticed the revision, because no rule keeps versions.
    pub estimated: bool,
    pub author: String,
    pub accessor: String,
    pub message: String,
    /// Whether the value was erased.
    pub erased: bool,
}
