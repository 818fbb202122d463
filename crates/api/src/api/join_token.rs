//! The bodies of `/v1/operator/join-token` and `/v1/operator/host`.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::duration::GoDuration;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct CreateJoinTokenRequest {
    pub server: bool,
    #[serde(rename = "TTL")]
    pub ttl: Option<GoDuration>,
    /// `None` for any number.
    pub uses: Option<u32>,
    /// If empty, the addresses that the servers advertise.
    pub addresses: Vec<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct JoinTokenInfo {
    #[serde(rename = "ID")]
    pub id: String,
    pub server: bool,
    pub expiration_time: String,
    pub uses_left: Option<u32>,
    /// Only in the response to its creation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct EnrolledHost {
    pub node: String,
    pub server: bool,
    pub join_time: String,
    /// That of its ACL token.
    #[serde(rename = "AccessorID")]
    pub accessor_id: Uuid,
}
