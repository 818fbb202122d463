//! Finds the permissions of a caller, and who pays for its requests.
//!
//! A server asks its store. A client agent asks a server for the permissions of the token, and caches them (A4).

use super::{DataBackend, ProtocolContext, remote_permissions};
use crate::acl::{AgentTokenPurpose, Authorizer, PermissionDenied, Permissions, TokenBearer};
use crate::budget::{BudgetClient, ClientHost};
use crate::forward::Forwarder;
use crate::secret::Secret;
use crate::store::{AccessError, Caller};

impl ProtocolContext {
    /// Checks the permissions for a request that reads no state: one about this node, or about the cluster as a whole.
    ///
    /// # Errors
    /// The token is unknown or lacks a permission, or no server can tell.
    pub async fn authorize(
        &self,
        caller: &Caller,
        may: &(dyn Fn(&Authorizer) -> Result<(), PermissionDenied> + Sync),
    ) -> Result<Authorizer, AccessError> {
        if !self.checks_tokens().await && !self.requires_login(caller) {
            return Ok(Authorizer::open());
        }
        let permissions = match &self.backend {
            _ if self.is_recovery_token(caller.token()) => Permissions::recovery(caller.agent()),
            DataBackend::Server(store) => return store.authorize(caller, may).await,
            DataBackend::Client(forwarder) => self.resolve_token(forwarder, caller.token()).await?,
        };
        let authorizer = Authorizer::new(permissions, caller.filtered().clone());
        may(&authorizer)?;
        Ok(authorizer)
    }

    /// Whether etcd's `auth enable` applies to a caller. Only servers serve such requests.
    pub fn requires_login(&self, caller: &Caller) -> bool {
        matches!(&self.backend, DataBackend::Server(store) if store.requires_login(caller))
    }

    pub fn is_recovery_token(&self, secret: &str) -> bool {
        !secret.is_empty() && secret == self.tokens.get(AgentTokenPurpose::Recovery)
    }

    /// The client whose budgets a caller's requests are charged to. A client agent knows only the tokens that it has
    /// resolved.
    pub fn client(&self, caller: &Caller) -> BudgetClient {
        let host = || ClientHost::new(caller.address(), caller.agent());
        match &self.backend {
            DataBackend::Server(store) => store.client(caller),
            DataBackend::Client(_) if self.enforces_tokens() != Some(true) => BudgetClient::Host(host()),
            DataBackend::Client(_) => match self.token_cache.bearer(caller.token()) {
                Some(TokenBearer::Token(accessor)) => BudgetClient::Token(accessor),
                _ => BudgetClient::Anonymous(host()),
            },
        }
    }

    /// On a client agent, resolves a caller's token if it is not cached, so that `client` can charge it. A token that
    /// cannot be resolved shares the budgets of its host's anonymous clients.
    pub async fn identify(&self, caller: &Caller) {
        if let DataBackend::Client(forwarder) = &self.backend
            && self.enforces_tokens() == Some(true)
            && self.token_cache.bearer(caller.token()).is_none()
        {
            let _ = Box::pin(self.resolve_token(forwarder, caller.token())).await;
        }
    }

    /// The permissions of a token, on a client agent.
    pub(super) async fn resolve_token(&self, forwarder: &Forwarder, secret: &str) -> Result<Permissions, AccessError> {
        self.token_cache.follow(forwarder.generation());
        self.token_cache
            .permissions(secret, || remote_permissions::resolve(forwarder.clone(), Secret(secret.into())))
            .await
    }
}
