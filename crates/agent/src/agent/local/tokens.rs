//! Chooses the token with which an item is synced, as Consul does.

use super::{DefinitionSource, LocalCheck, LocalState, RegistrationId};
use crate::acl::AgentTokenPurpose;
use crate::secret::Secret;
use crate::tokens::AgentTokenStore;

/// The token of a registration, and the token of the agent that counts if it has none.
#[derive(Debug, Clone)]
pub(in crate::agent) struct Credential {
    token: Secret,
    fallback: AgentTokenPurpose,
}

impl Credential {
    /// For the node itself, and for deregistrations.
    pub const AGENT: Credential = Credential { token: Secret(String::new()), fallback: AgentTokenPurpose::Agent };

    pub(super) fn new(token: &str, source: DefinitionSource) -> Credential {
        let fallback = match source {
            DefinitionSource::Program => AgentTokenPurpose::Default,
            DefinitionSource::Configuration => AgentTokenPurpose::Registration,
        };
        Credential { token: Secret(token.into()), fallback }
    }

    pub fn resolve(&self, tokens: &AgentTokenStore) -> Secret {
        if self.token.0.is_empty() { tokens.or_default(self.fallback) } else { self.token.clone() }
    }

    /// What the operator can do if the token is denied.
    pub fn cure(&self, tokens: &AgentTokenStore) -> &'static str {
        match self.fallback {
            AgentTokenPurpose::Agent if tokens.is_issued(&self.resolve(tokens)) => {
                "if `quorate join-token hosts` lacks this host, restart it with a new join token"
            }
            AgentTokenPurpose::Agent => {
                "give the agent a token with the identity of its node: acl.tokens.agent, or `quorate acl set-agent-token agent`"
            }
            AgentTokenPurpose::Registration if self.token.0.is_empty() => {
                "set `token` in the definition, or acl.tokens.config_file_service_registration, to a token with the right"
            }
            AgentTokenPurpose::Registration => "set `token` in the definition to a token with the right",
            _ => "register it again with a token that has the right",
        }
    }
}

impl LocalState {
    /// The credential for syncing an item as it is now.
    pub(in crate::agent) fn credential(&self, item: &RegistrationId) -> Credential {
        let registered = match item {
            RegistrationId::Node => None,
            RegistrationId::Service(id) => {
                self.services.get(id).map(|entry| Credential::new(&entry.definition.token, entry.source))
            }
            RegistrationId::Check(id) => {
                self.checks.get(id).map(|entry| Credential::new(&entry.definition.token, entry.source))
            }
        };
        registered.unwrap_or(Credential::AGENT)
    }

    /// The credential that a removed item had. It may remove the item if the agent's token may not.
    pub(in crate::agent) fn former_credential(&self, item: &RegistrationId) -> Option<Credential> {
        self.removed.get(item).cloned()
    }

    /// Notes that the catalog has taken an item.
    pub(in crate::agent) fn synced(&mut self, item: &RegistrationId) {
        self.verify_later(item);
        // What was kept for this sync can go, unless the item has changed again in the meantime.
        if !self.is_unsent(item) {
            self.removed.remove(item);
            if let RegistrationId::Service(id) = item {
                self.orphans.remove(id);
                self.new_tags.remove(id);
            }
        }
    }

    /// Whether an alias check may repeat the output of the service `id` on this node. The alias names that service by
    /// its id, which can pass to a service whose name the alias's token was never checked for.
    pub(super) fn may_quote(&self, alias: &LocalCheck, id: &str) -> bool {
        let checked = |name: &str| name == id || name == alias.check.service_name;
        alias.source == DefinitionSource::Configuration
            || alias.definition.token.is_empty()
            || self.service(id).is_none_or(|entry| checked(&entry.service.name))
    }
}
