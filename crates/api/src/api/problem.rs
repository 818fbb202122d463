//! The body of `GET /v1/agent/problems` and `GET /v1/operator/problems`.

use serde::{Deserialize, Serialize};

use super::duration::GoDuration;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct Diagnosis {
    /// The nodes that have responded.
    pub nodes: usize,
    /// The problems that the nodes report.
    pub problems: Vec<Problem>,
    /// The problems that did not fit into the list.
    pub omitted: usize,
    /// Only with `details`: one element for each node that has responded.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<NodeDetails>,
}

/// It carries its texts, so a reader need not know the kinds of a later release.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct Problem {
    /// The node that reports it.
    pub node: String,
    /// A stable name, such as `server_unreachable`.
    pub kind: String,
    /// `error` or `warning`.
    pub severity: String,
    /// What is wrong.
    pub summary: String,
    /// The other side or the thing at fault.
    pub subject: String,
    /// Why it happens.
    pub cause: String,
    /// What the operator can do.
    pub cure: String,
    /// For how long it has lasted, if that is known. Unlike a date, this is right on a node with a wrong clock.
    pub age_seconds: Option<u64>,
    /// Anybody could have caused it, and it has not lasted yet. The cluster still counts as healthy.
    pub transient: bool,
}

/// The certificates and the backups of a node, and the rotation that it knows of.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct NodeDetails {
    /// The name of the node.
    pub node: String,
    /// The certificates in use, in the order in which they expire. At most 8.
    pub certificates: Vec<CertificateExpiry>,
    /// Missing if the node has no scheduled backups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backups: Option<ScheduledBackups>,
    /// Only from a server, and only while a rotation is under way.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rotation: Option<RunningRotation>,
}

/// How far a rotation is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct RunningRotation {
    /// The number of enrolled hosts, with those that are off.
    pub hosts: u64,
    /// How many of them have completed the present step.
    pub hosts_done: u64,
    /// The first names of the running hosts that have not. At most 3.
    pub waiting_for: Vec<String>,
}

/// When a certificate expires.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct CertificateExpiry {
    /// `host certificate`, `CA`, `auto_encrypt certificate`, or the purpose and the path of a file.
    pub name: String,
    /// In RFC 3339. For a file with several certificates, it is the earliest time.
    pub expiration_time: String,
    /// Whether quorate renews it by itself.
    pub renewed: bool,
}

/// The backups that a server writes by itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct ScheduledBackups {
    /// The setting `backup.dir`.
    pub directory: String,
    /// The setting `backup.interval`.
    pub interval: GoDuration,
    /// Whether new backups are encrypted.
    pub encrypted: bool,
    /// Whether the newest file is older than the last rotation, or than the last revocation of a server.
    pub outdated: bool,
    /// The files that the server has found in the last seconds. The newest is first. At most 10.
    pub files: Vec<BackupFile>,
}

/// A scheduled backup.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct BackupFile {
    /// The name of the file in its directory.
    pub name: String,
    /// When the backup began, in RFC 3339.
    pub time: String,
    /// In bytes.
    pub size: u64,
}
