//! `acl { … }`: access control, and the tokens in the configuration.

use std::time::Duration;

use super::rules::{SettingReader, time};
use crate::acl::AccessLevel;
use crate::acl::DownPolicy;
use crate::acl::{AgentTokenPurpose, TokensByPurpose};
use crate::error::Result;
use crate::secret::Secret;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Acl {
    pub enabled: bool,
    /// The permissions where no policy matches: all or none.
    pub default_policy: AccessLevel,
    /// What a client agent does without servers, and a secondary datacenter without the primary one.
    pub down_policy: DownPolicy,
    /// Whether listing keys needs the permission `list`.
    pub key_lists: bool,
    /// Whether the agent stores tokens that it gets while it runs.
    pub persist: bool,
    /// How long a client agent caches the permissions of a token. With zero, it asks a server each time.
    pub token_ttl: Duration,
    /// The secret of a first token with all permissions, which is created with the cluster.
    pub initial_management: Option<Secret>,
    /// The tokens of this agent.
    pub tokens: TokensByPurpose,
}

/// The configuration keys of the agent's tokens, with their purposes.
const PURPOSES: [(&str, AgentTokenPurpose); 6] = [
    ("acl.tokens.default", AgentTokenPurpose::Default),
    ("acl.tokens.agent", AgentTokenPurpose::Agent),
    ("acl.tokens.agent_recovery", AgentTokenPurpose::Recovery),
    ("acl.tokens.config_file_service_registration", AgentTokenPurpose::Registration),
    ("acl.tokens.dns", AgentTokenPurpose::Dns),
    ("acl.tokens.replication", AgentTokenPurpose::Replication),
];

/// The primary datacenter, if it is not ours.
pub(super) fn other_primary(read: &SettingReader, ours: &str) -> Option<String> {
    primary(read).filter(|name| name != ours)
}

pub(super) fn primary(read: &SettingReader) -> Option<String> {
    let named = |key| read.text(key).filter(|name| !name.is_empty()).map(str::to_ascii_lowercase);
    named("primary_datacenter").or_else(|| named("acl_datacenter"))
}

pub(super) fn read(read: &SettingReader, server: bool) -> Result<Acl> {
    let secret = |key| read.text(key).filter(|text| !text.is_empty()).map(|text| Secret(text.into()));
    let allow = |text: &str| match text {
        "allow" => Ok(AccessLevel::Write),
        "deny" => Ok(AccessLevel::Deny),
        other => Err(format!("{other:?} is neither \"allow\" nor \"deny\"")),
    };
    let down = |text: &str| match text {
        "allow" => Ok(DownPolicy::Allow),
        "deny" => Ok(DownPolicy::Deny),
        "extend-cache" | "async-cache" => Ok(DownPolicy::Extend),
        other => Err(format!("{other:?} is none of \"allow\", \"deny\", \"extend-cache\" and \"async-cache\"")),
    };
    // In old configurations, the datacenter for access control switches it on.
    let old = read.text("acl_datacenter").is_some_and(|datacenter| !datacenter.is_empty());
    if server && !old && read.value("acl.enabled").is_none() && read.text("acl.default_policy") == Some("deny") {
        let reason = "denies nothing while access control is off: set acl.enabled = true, or false if you mean that";
        return Err(read.wrong("acl.default_policy", reason));
    }
    Ok(Acl {
        enabled: read.flag("acl.enabled", old),
        default_policy: read.parsed("acl.default_policy", allow)?.unwrap_or(AccessLevel::Write),
        down_policy: read.parsed("acl.down_policy", down)?.unwrap_or(DownPolicy::Extend),
        key_lists: read.flag("acl.enable_key_list_policy", false),
        persist: read.flag("acl.enable_token_persistence", false),
        token_ttl: read.parsed("acl.token_ttl", time)?.map_or(Duration::from_secs(30), Option::unwrap_or_default),
        initial_management: secret("acl.tokens.initial_management"),
        tokens: PURPOSES.into_iter().filter_map(|(key, purpose)| Some((purpose, secret(key)?))).collect(),
    })
}
