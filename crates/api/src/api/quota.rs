//! Quotas for prefixes, and the usage of prefixes. Consul does not have them.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

/// The keys of one protocol. The log identifies a variant by its position, so add new ones at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum KeySpace {
    /// The keys of Consul's HTTP API, with their folders.
    #[default]
    Consul,
    /// The keys of etcd's API.
    Etcd,
    /// The nodes of ZooKeeper's protocol.
    ZooKeeper,
}

impl KeySpace {
    /// All key spaces, in their order.
    pub const ALL: [KeySpace; 3] = [KeySpace::Consul, KeySpace::Etcd, KeySpace::ZooKeeper];

    /// The name in JSON, in URLs and on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            KeySpace::Consul => "consul",
            KeySpace::Etcd => "etcd",
            KeySpace::ZooKeeper => "zookeeper",
        }
    }

    /// A prefix as responses write it. The path of a znode ends without a slash, and the empty one is the root.
    pub fn canonical(self, prefix: &[u8]) -> &[u8] {
        match (self, prefix) {
            (KeySpace::Consul | KeySpace::Etcd, _) => prefix,
            (KeySpace::ZooKeeper, b"" | b"/") => b"/",
            (KeySpace::ZooKeeper, _) => prefix.strip_suffix(b"/").unwrap_or(prefix),
        }
    }

    /// Whether all keys under `inner` are under `outer` too. The znode `/team` does not cover `/teammate`.
    pub fn covers(self, outer: &[u8], inner: &[u8]) -> bool {
        let outer = self.canonical(outer);
        let Some(rest) = self.canonical(inner).strip_prefix(outer) else { return false };
        self != KeySpace::ZooKeeper || outer == b"/" || rest.is_empty() || rest.starts_with(b"/")
    }
}

impl fmt::Display for KeySpace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for KeySpace {
    type Err = String;

    fn from_str(name: &str) -> Result<KeySpace, String> {
        let found = KeySpace::ALL.into_iter().find(|space| space.name() == name);
        found.ok_or_else(|| format!("there is no key space {name:?}: use consul, etcd or zookeeper"))
    }
}

/// From this share of a quota on, in percent, servers and commands warn.
pub const NEAR_QUOTA_PERCENT: u64 = 80;

/// The quota of a prefix, and how much of it is used.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct PrefixQuota {
    /// The key space.
    pub space: KeySpace,
    /// The prefix of keys, or the root of a subtree of znodes. A whole key space has the empty prefix, or in ZooKeeper `/`.
    pub prefix: String,
    /// The quota in bytes.
    pub limit: u64,
    /// The bytes that count against the quota.
    pub bytes: u64,
    /// The number of keys or znodes.
    pub keys: u64,
}

impl PrefixQuota {
    /// Whether this is the quota of exactly this prefix.
    pub fn has_prefix(&self, prefix: &[u8]) -> bool {
        self.prefix.as_bytes() == self.space.canonical(prefix)
    }
}

/// The response to `GET /v1/usage`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct StorageUsage {
    /// The bytes that the whole cluster stores. Missing without `operator:read`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// The cluster's storage quota in bytes. Missing if it has none, and without `operator:read`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u64>,
    /// The largest prefixes that the token may read, the largest first.
    pub prefixes: Vec<UsedPrefix>,
}

/// A prefix, and what is stored under it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct UsedPrefix {
    /// The key space.
    pub space: KeySpace,
    /// A key, a prefix up to its next slash, or the root of a subtree of znodes. A byte that is not UTF-8 appears as `\xNN`.
    pub prefix: String,
    /// The exact bytes of the prefix in base64, if they are not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix_base64: Option<String>,
    /// The bytes that a quota of this prefix would count.
    pub bytes: u64,
    /// The number of keys or znodes.
    pub keys: u64,
    /// The quota of exactly this prefix, in bytes. Missing if it has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u64>,
}

impl UsedPrefix {
    /// A prefix without keys and without a quota.
    pub fn new(space: KeySpace, prefix: &[u8]) -> UsedPrefix {
        let prefix_base64 = str::from_utf8(prefix).is_err().then(|| STANDARD.encode(prefix));
        UsedPrefix { space, prefix: prefix_text(prefix), prefix_base64, bytes: 0, keys: 0, limit: None }
    }
}

/// How much of a quota is used, in percent, rounded down. So 100 means that it is full.
pub fn percent_used(bytes: u64, limit: u64) -> u64 {
    bytes.saturating_mul(100).checked_div(limit).unwrap_or(100)
}

/// A prefix as text, with `\xNN` for each byte that is not UTF-8.
pub fn prefix_text(prefix: &[u8]) -> String {
    String::from_iter(prefix.utf8_chunks().map(|chunk| format!("{}{}", chunk.valid(), chunk.invalid().escape_ascii())))
}
