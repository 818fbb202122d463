//! The body of `PUT /v1/snapshot?report`.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// What a restore has done to the ACL tokens.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RestoreReport {
    /// Whether the restore has deleted the token of the request.
    pub caller_deleted: bool,
    /// The number of tokens that were deleted, and are valid again.
    pub revived_count: usize,
    /// The first 1,000 of these tokens.
    pub revived: Vec<RevivedToken>,
    /// The first 1,000 users of etcd that have an earlier password again, or were deleted.
    pub revived_users: Vec<String>,
    /// Whether the backup is of another cluster, whose tokens are now valid here.
    pub other_cluster: bool,
    /// Whether the server could not compare the tokens. The other fields are empty then.
    pub unknown: bool,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RevivedToken {
    /// The public id of the token.
    #[serde(rename = "AccessorID")]
    pub accessor_id: Uuid,
    /// The first 200 characters of the token's description.
    pub description: String,
}
