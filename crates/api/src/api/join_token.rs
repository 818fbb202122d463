//! The bodies of `/v1/operator/join-token`, `/v1/operator/host` and `/v1/operator/enrollment`.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::duration::GoDuration;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct CreateJoinTokenRequest {
    /// Whether the join token adds servers.
    pub server: bool,
    /// For how long the join token is valid.
    #[serde(rename = "TTL")]
    pub ttl: Option<GoDuration>,
    /// How many hosts it can add. Without this field, any number.
    pub uses: Option<u32>,
    /// If empty, the addresses that the servers advertise.
    pub addresses: Vec<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct JoinTokenInfo {
    #[serde(rename = "ID")]
    pub id: String,
    /// Whether the join token adds servers.
    pub server: bool,
    /// When the join token expires, in RFC 3339.
    pub expiration_time: String,
    /// How many more hosts it can add. Null for any number.
    pub uses_left: Option<u32>,
    /// Only in the response to its creation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// Only in the list: the other datacenter for whose servers the join token was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub datacenter: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct EnrolledHost {
    pub node: String,
    /// Whether the host is a server.
    pub server: bool,
    /// When the host joined, in RFC 3339.
    pub join_time: String,
    /// The accessor id of the host's ACL token.
    #[serde(rename = "AccessorID")]
    pub accessor_id: Uuid,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct EnrollmentRequest {
    /// Ends the move: from now on, only enrolled hosts are admitted. Without it, the request begins the move.
    pub enforce: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct EnrollmentStatus {
    /// Whether the cluster can create join tokens.
    pub enabled: bool,
    /// Whether every host needs one.
    pub enforced: bool,
    /// During a move, the first names of the hosts that have not enrolled.
    pub missing: Vec<String>,
    /// The number of all such hosts.
    pub missing_count: u64,
}
