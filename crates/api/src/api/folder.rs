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
    /// One of [`FORMATS`], or empty if any value is valid.
    pub format: String,
    /// A JSON Schema, or empty.
    pub schema: String,
    /// Whether clients mask the values.
    pub secret: bool,
    /// Whether the keys change only by a draft that somebody else publishes.
    pub review: bool,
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
    pub keys: Vec<Entry>,
    /// The keys that were deleted after `since`.
    pub deleted: Vec<String>,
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
    pub set: Vec<Set>,
    /// Full names of keys.
    pub delete: Vec<String>,
    /// With a name, the change is only stored.
    pub draft: String,
    /// A filter over [`Host`]. The hosts that it selects get the draft at once.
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
    /// That of the folder, or of the draft if one was stored.
    pub revision: u64,
}

/// An element of `GET /v1/folder/log/:prefix`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct LogEntry {
    pub revision: u64,
    pub time: String,
    /// The description of the token, or the address of the client. Empty for what the servers did.
    pub author: String,
    /// That of the token, or empty.
    pub accessor: String,
    pub message: String,
    pub keys: Vec<LogKey>,
}

/// A key that a revision has changed.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct LogKey {
    pub key: String,
    pub deleted: bool,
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
    pub canary: String,
    /// The number of keys that it writes or deletes.
    pub keys: u64,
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

/// The body of `PUT /v1/folder/report/:prefix`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
pub struct Report {
    pub host: String,
    /// That of the folder, or of the draft.
    pub revision: u64,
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
    pub hosts: Vec<HostStatus>,
}

/// The last [`Report`] of a host.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct HostStatus {
    pub host: String,
    pub revision: u64,
    pub draft: String,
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
    pub erased: bool,
}
