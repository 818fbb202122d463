//! An entry of `/v1/operator/join-tokens`.

use serde::{Deserialize, Serialize};

use super::join_token::JoinTokenInfo;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListedJoinToken {
    #[serde(flatten)]
    pub info: JoinTokenInfo,
    /// The other datacenter for whose servers the join token was created. Servers before cluster version 12 do not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub datacenter: Option<String>,
}
