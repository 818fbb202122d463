//! The bodies of `/v1/operator/cluster`.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::duration::GoDuration;

/// The body of `GET /v1/operator/cluster`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ClusterStatus {
    /// The cluster version, which decides which features are on.
    pub version: u8,
    /// Whether agents need a token for their own writes to the catalog.
    pub enforce_agent_tokens: bool,
    /// How much longer no lock is granted.
    pub lock_delay: GoDuration,
    /// The size of the data.
    #[serde(default)]
    pub stored_bytes: u64,
    /// The largest size of the data. 0 for no quota.
    #[serde(default)]
    pub quota_bytes: u64,
    /// The newest cluster version that each server supports.
    pub servers: Vec<ServerVersion>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ServerVersion {
    #[serde(rename = "ID")]
    pub id: Uuid,
    pub node: String,
    /// `None` if the server does not answer.
    pub supported_version: Option<u8>,
}

/// The body of `PUT /v1/operator/cluster`. A missing setting keeps its value.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ClusterSettings {
    pub enforce_agent_tokens: Option<bool>,
    pub lock_delay: Option<GoDuration>,
    pub quota_bytes: Option<u64>,
}

/// [`ClusterSettings`] with all other settings.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct ClusterUpdate {
    /// Whether agents need a token for their own writes to the catalog.
    pub enforce_agent_tokens: Option<bool>,
    /// For how long no lock is granted.
    pub lock_delay: Option<GoDuration>,
    /// The largest size of the data.
    pub quota_bytes: Option<u64>,
    /// `off` or `allow`. Only the configuration of a server makes it stricter.
    #[serde(rename = "ACL", skip_serializing_if = "Option::is_none")]
    pub acl: Option<String>,
    /// Only `false`, which ends the wait for a restore without a backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub await_restore: Option<bool>,
}

/// A body about the cluster, with what its servers should agree on.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
#[non_exhaustive]
pub struct WithAgreement<T> {
    #[serde(flatten)]
    pub base: T,
    /// The access control that all servers enforce: `off`, `allow` or `deny`.
    #[serde(rename = "ACL", default, skip_serializing_if = "Option::is_none")]
    pub acl: Option<String>,
    /// The settings in which the servers differ.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub setting_conflicts: Vec<SettingConflict>,
    /// Whether the cluster serves no client until a backup is restored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub await_restore: bool,
    /// Whether an operator has set `LockDelay` during that wait, so that the restore adds no delay of its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lock_delay_chosen: bool,
}

impl<T> WithAgreement<T> {
    pub fn new(base: T, acl: Option<String>, setting_conflicts: Vec<SettingConflict>) -> Self {
        WithAgreement { base, acl, setting_conflicts, await_restore: false, lock_delay_chosen: false }
    }
}

/// A setting in which servers differ.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
#[non_exhaustive]
pub struct SettingConflict {
    /// Its key in the configuration, or `clock`.
    pub setting: String,
    /// The values of the setting, by the name of the server.
    pub values: BTreeMap<String, String>,
}

impl SettingConflict {
    pub fn new(setting: String, values: BTreeMap<String, String>) -> Self {
        SettingConflict { setting, values }
    }
}

impl fmt::Display for SettingConflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let values = Vec::from_iter(self.values.iter().map(|(server, value)| format!("{server} has {value}")));
        write!(f, "{}: {}", self.setting, values.join(", "))
    }
}
