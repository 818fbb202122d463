//! The purposes for which an agent has tokens of its own.

use serde::{Deserialize, Serialize};

use crate::secret::Secret;

/// The purpose of an agent's token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Purpose {
    /// For requests without a token.
    Default,
    /// For the agent's own requests about its node.
    Agent,
    /// For operators of this agent. It also works if no server can be reached.
    Recovery,
    /// For services and checks in configuration files.
    Registration,
    /// For DNS.
    Dns,
    /// For other datacenters.
    Replication,
}

impl Purpose {
    /// The purpose with this name in the API. Old names work too.
    pub fn named(name: &str) -> Option<Purpose> {
        match name {
            "default" | "acl_token" => Some(Purpose::Default),
            "agent" | "acl_agent_token" => Some(Purpose::Agent),
            "agent_recovery" | "agent_master" | "acl_agent_master_token" => Some(Purpose::Recovery),
            "config_file_service_registration" => Some(Purpose::Registration),
            "dns" => Some(Purpose::Dns),
            "replication" | "acl_replication_token" => Some(Purpose::Replication),
            _ => None,
        }
    }
}

/// Tokens by purpose.
pub type Named = std::collections::BTreeMap<Purpose, Secret>;
