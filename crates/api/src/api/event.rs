//! The bodies of `/v1/event`.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct UserEvent {
    #[serde(rename = "ID")]
    pub id: Uuid,
    pub name: String,
    /// In base64, or null.
    pub payload: Option<String>,
    /// A regular expression for the names of nodes.
    pub node_filter: String,
    /// A regular expression for the name of a service on the node.
    pub service_filter: String,
    /// A regular expression for a tag of this service.
    pub tag_filter: String,
    /// The version of this format.
    pub version: u32,
    /// Rises with every event. 0 for an event that was just sent.
    #[serde(rename = "LTime")]
    pub time: u64,
}
