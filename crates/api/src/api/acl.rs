//! Tokens, policies and roles in the HTTP API.

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::duration::GoDuration;

/// A link to a policy or a role.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Link {
    #[serde(rename = "ID")]
    pub id: String,
    pub name: String,
}

/// The permissions of a service's instances.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ServiceIdentity {
    pub service_name: String,
    /// The datacenters where they apply. Empty for all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub datacenters: Vec<String>,
}

/// The permissions of a node's agent.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NodeIdentity {
    pub node_name: String,
    /// The datacenter where they apply.
    pub datacenter: String,
}

/// A token: an element of `GET /v1/acl/tokens`, and the body of a request that creates one.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Token {
    /// A copy of `SecretID`, for old clients. Only the response to the bootstrap has it.
    #[serde(rename = "ID", skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// The id of the token, which gives no permissions.
    #[serde(rename = "AccessorID")]
    pub accessor_id: String,
    /// The secret that clients send.
    #[serde(rename = "SecretID")]
    pub secret_id: String,
    /// A text for people.
    pub description: String,
    /// The policies of the token, each by id or by name.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub policies: Vec<Link>,
    /// The roles of the token, each by id or by name.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<Link>,
    /// Services, with all permissions that their instances need.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub service_identities: Vec<ServiceIdentity>,
    /// Nodes, with all permissions that their agents need.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub node_identities: Vec<NodeIdentity>,
    /// Whether it belongs to one datacenter.
    pub local: bool,
    /// When it expires.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub expiration_time: String,
    /// The time until a new token expires.
    #[serde(rename = "ExpirationTTL", skip_serializing_if = "Option::is_none")]
    pub expiration_ttl: Option<GoDuration>,
    /// When it was created. Empty in a request.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub create_time: String,
    /// Changes whenever the token changes.
    pub hash: String,
    /// The revision that created it.
    pub create_index: u64,
    /// The revision that last changed it.
    pub modify_index: u64,
}

/// A token with its policies and roles in full: `GET /v1/acl/token/:accessor?expanded`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Expanded {
    #[serde(flatten)]
    pub token: Token,
    /// Its policies, and those of its roles.
    pub expanded_policies: Option<Vec<Policy>>,
    pub expanded_roles: Option<Vec<Role>>,
    /// The default access of the agent that was asked.
    #[serde(rename = "AgentACLDefaultPolicy")]
    pub agent_acl_default_policy: String,
    /// What this agent does if no server answers.
    #[serde(rename = "AgentACLDownPolicy")]
    pub agent_acl_down_policy: String,
    /// The name of this agent.
    pub resolved_by_agent: String,
    /// Always null, because there are no namespaces.
    #[serde(rename = "NamespaceDefaultPolicyIDs")]
    pub namespace_default_policy_ids: Option<()>,
    /// Always null, because there are no namespaces.
    #[serde(rename = "NamespaceDefaultRoleIDs")]
    pub namespace_default_role_ids: Option<()>,
}

/// A policy, and the body of a request that creates one.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Policy {
    /// The id. Empty in a request for a new policy.
    #[serde(rename = "ID")]
    pub id: String,
    pub name: String,
    /// A text for people.
    pub description: String,
    /// The rules, as text.
    pub rules: String,
    /// The datacenters where it applies. Missing for all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub datacenters: Option<Vec<String>>,
    /// Changes whenever the policy changes.
    pub hash: String,
    pub create_index: u64,
    pub modify_index: u64,
}

/// An element of `GET /v1/acl/policies`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PolicyHead {
    #[serde(rename = "ID")]
    pub id: String,
    pub name: String,
    /// A text for people.
    pub description: String,
    /// The datacenters where it applies. Null for all.
    pub datacenters: Option<Vec<String>>,
    /// Changes whenever the policy changes.
    pub hash: String,
    pub create_index: u64,
    pub modify_index: u64,
}

impl From<Policy> for PolicyHead {
    fn from(policy: Policy) -> PolicyHead {
        let Policy { id, name, description, datacenters, hash, create_index, modify_index, .. } = policy;
        PolicyHead { id, name, description, datacenters, hash, create_index, modify_index }
    }
}

/// A role, and the body of a request that creates one.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Role {
    /// The id. Empty in a request for a new role.
    #[serde(rename = "ID")]
    pub id: String,
    pub name: String,
    /// A text for people.
    pub description: String,
    /// The policies of the role, each by id or by name.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub policies: Vec<Link>,
    /// Services, with all permissions that their instances need.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub service_identities: Vec<ServiceIdentity>,
    /// Nodes, with all permissions that their agents need.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub node_identities: Vec<NodeIdentity>,
    /// Changes whenever the role changes.
    pub hash: String,
    pub create_index: u64,
    pub modify_index: u64,
}

/// The body of `PUT /v1/acl/token/:accessor/clone`. Clients may send back the whole token, but only the description
/// counts.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Copied {
    /// A text for people. If it is empty, that of the original is used.
    pub description: String,
}

/// The body of `PUT /v1/acl/bootstrap`.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Bootstrap {
    /// The secret for the first token.
    pub bootstrap_secret: String,
}

/// The body of `PUT /v1/agent/token/:kind`.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct AgentToken {
    /// The secret of a token. An empty one removes the token.
    pub token: String,
    /// Old clients send this.
    pub id: IgnoredAny,
}

/// `GET /v1/acl/replication`: how tokens, policies and roles come from the primary datacenter.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Replication {
    /// Whether this datacenter is set up to replicate.
    pub enabled: bool,
    /// Whether replication has begun.
    pub running: bool,
    /// The primary datacenter.
    pub source_datacenter: String,
    /// `tokens`, or `policies` if the secrets of tokens are not copied.
    pub replication_type: String,
    /// The index of the source up to which policies are copied.
    pub replicated_index: u64,
    /// The index of the source up to which roles are copied.
    pub replicated_role_index: u64,
    /// The index of the source up to which tokens are copied. 0 for the type `policies`.
    pub replicated_token_index: u64,
    /// The time of the last success, in RFC 3339. The year 1 means never.
    pub last_success: String,
    /// The time of the last failure, in RFC 3339. The year 1 means never.
    pub last_error: String,
    /// The error of the last failure.
    pub last_error_message: String,
}
