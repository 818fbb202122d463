//! The purposes for which an agent has tokens of its own.

use serde::{Deserialize, Serialize};

use crate::secret::Secret;

/// The purpose of an agent's token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AgentTokenPurpose {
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

impl AgentTokenPurpose {
    /// The purpose with this name in the API. Old names work too.
    pub fn named(name: &str) -> Option<AgentTokenPurpose> {
        match name {
            "default" | "acl_token" => Some(AgentTokenPurpose::Default),
            "agent" | "acl_agent_token" => Some(AgentTokenPurpose::Agent),
            "agent_recovery" | "agent_master" | "acl_agent_master_token" => Some(AgentTokenPurpose::Recovery),
            "config_file_service_registration" => Some(AgentTokenPurpose::Registration),
            "dns" => Some(AgentTokenPurpose::Dns),
            "replication" | "acl_replication_token" => Some(AgentTokenPurpose::Replication),
            _ => None,
        }
    }
}

/// Tokens by purpose.
pub type TokensByPurpose = std::collections::BTreeMap<AgentTokenPurpose, Secret>;
