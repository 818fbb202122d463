//! The token of a client that presents none: that of its certificate, or else the agent's default.
//!
//! An operator can replace both while the client stays connected.

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::ArcSwap;

use crate::acl::AgentTokenPurpose;
use crate::context::ProtocolContext;
use crate::secret::Secret;
use crate::store::Caller;

/// The tokens of a port, by the common name of a certificate.
pub type CertificateTokens = ArcSwap<BTreeMap<String, Secret>>;

#[derive(Clone, Default)]
pub struct ImplicitToken {
    common_name: Option<Arc<str>>,
}

impl ImplicitToken {
    pub fn new(common_name: Option<&str>) -> ImplicitToken {
        ImplicitToken { common_name: common_name.map(Arc::from) }
    }

    pub fn current(&self, context: &ProtocolContext, tokens: &CertificateTokens) -> Secret {
        let by_name = self.common_name.as_deref().and_then(|name| tokens.load().get(name).cloned());
        by_name.unwrap_or_else(|| Secret(context.tokens.get(AgentTokenPurpose::Default)))
    }

    /// The common name, unless it has a token. It can then name a user.
    pub fn user_name(&self, tokens: &CertificateTokens) -> Option<Arc<str>> {
        self.common_name.clone().filter(|name| !tokens.load().contains_key(&**name))
    }

    /// The same caller with the current token, if that is another one.
    pub fn replacement(
        &self,
        context: &ProtocolContext,
        tokens: &CertificateTokens,
        caller: &Caller,
    ) -> Option<Caller> {
        let token = self.current(context, tokens);
        (token.0 != caller.token()).then(|| context.caller(token, caller.address()))
    }
}
