//! The bodies of `/v1/operator/cluster`.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::duration::GoDuration;

/// The body of `GET /v1/operator/cluster`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ClusterStatus {
    pub version: u8,
    pub enforce_agent_tokens: bool,
    /// How much longer no lock is granted.
    pub lock_delay: GoDuration,
    /// The size of the data, and its quota. 0 for no quota.
    #[serde(default)]
    pub stored_bytes: u64,
    #[serde(default)]
    pub quota_bytes: u64,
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
