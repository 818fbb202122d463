//! Checks the permissions for requests that read no state, on servers and on client agents. Start with
//! [`HttpCall::admit`].

use percent_encoding::percent_decode_str;

use super::HttpCall;
use super::server::reply::{HttpError, Response};
use crate::acl::{AccessLevel, AclResource, Authorizer, PermissionDenied, Permissions, TokenBearer, UnknownToken};
use crate::context::{DataBackend, remote_permissions};
use crate::secret::Secret;
use crate::store::AccessError;
use crate::store::authorized::DenialReporter;

impl HttpCall {
    /// Checks that the cluster has its data, and the permissions that the route declares, unless they depend on a key,
    /// a node or a service.
    pub async fn admit(&self) -> Result<(), HttpError> {
        if let Some(store) = self.context.backend.store()
            && !store.has_data()
            && self.route.needs_data()
            && let Err(error) = store.require_data().await
        {
            return Err(if store.awaits_restore() { HttpError::unavailable(error) } else { error.into() });
        }
        if self.context.enforces_tokens() == Some(false) && !self.context.requires_login(&self.caller) {
            return Ok(());
        }
        let (needs, agent) = (self.route.needs, &self.context.identity.name);
        // Routes that neither need a permission nor read the state, such as `/v1/status/leader`, ignore the token.
        if let DataBackend::Server(store) = &self.context.backend
            && (store.lacks_acl_state(&self.caller) || store.needs_primary(self.caller.token()))
            && (!needs.is_empty() || self.route.declares("consistent"))
        {
            // A server that cannot copy the tokens must still let an operator set its replication token. The futures
            // are boxed, so that the future of every other request stays small.
            let lacks_copy = store.lacks_acl_state(&self.caller) || self.context.access.primary_refuses();
            if lacks_copy && self.route.path.starts_with("/v1/agent/token/") && Box::pin(self.manages_primary()).await {
                return Ok(());
            }
            Box::pin(store.wait_for_token(&self.caller)).await?;
        }
        // Permissions that depend on a key, a node or a service are checked by the handler or the store.
        if needs.iter().all(|permission| permission.fixed(agent).is_none()) {
            return Ok(());
        }
        Box::pin(self.demand(&|authorizer| authorizer.authorize_endpoint(needs, agent))).await.map(drop)
    }

    /// Checks the client's permissions for a request that reads no state: one about this node, or about the cluster as
    /// a whole.
    pub async fn demand(
        &self,
        may: &(dyn Fn(&Authorizer) -> Result<(), PermissionDenied> + Sync),
    ) -> Result<Authorizer, HttpError> {
        let authorizer = self.context.authorize(&self.caller, may).await?;
        // If the primary datacenter has not confirmed the token, everything is denied. Refuse the request, because a
        // filtered list would just look empty.
        if authorizer.permissions().is_unconfirmed() {
            authorizer.authorize_endpoint(self.route.needs, &self.context.identity.name)?;
        }
        Ok(authorizer)
    }

    /// Returns a function that turns a failure of this request into its response, and reports it if access control is
    /// the cause.
    pub(super) fn refuser(&self) -> impl FnOnce(HttpError) -> Response + use<> {
        let may_deny = self.context.enforces_tokens() != Some(false) || !self.caller.token().is_empty();
        let reporter = may_deny.then(|| (self.context.clone(), DenialReporter::new(&self.caller)));
        let (route, has_token) = (self.route, !self.caller.token().is_empty());
        move |failure| {
            if let Some(((context, reporter), denial)) = reporter.zip(failure.denial.as_deref()) {
                // The path of the request itself can contain a secret.
                let operation = format!("{} {}", route.method, route.path);
                match denial {
                    AccessError::Denied(denied) => reporter.missing_permission(&context.world, &operation, denied),
                    AccessError::UnknownToken(_) if has_token => reporter.unknown_token(&context.world, &operation),
                    _ => {}
                }
            }
            failure.into_response()
        }
    }

    /// Whether this is a list without a token that may lack rows. It looks only at permissions, so a stranger does not
    /// learn whether such rows exist.
    pub(super) async fn may_hide_from_anonymous(&self) -> bool {
        let is_one_key = self.route.declares("keys") && !self.query.has("recurse") && !self.query.has("keys");
        if !self.caller.token().is_empty() || !self.route.method.is_safe() || self.route.needs.is_empty() || is_one_key
        {
            return false;
        }
        let authorizer = match &self.context.backend {
            DataBackend::Server(store) => store.local_authorizer(&self.caller).ok(),
            DataBackend::Client(_) => self.demand(&|_| Ok(())).await.ok(),
        };
        let key = super::router::prefix(self.route.path).and_then(|route| self.head.uri.path().strip_prefix(route));
        let prefix = Vec::from_iter(percent_decode_str(key.unwrap_or_default()));
        authorizer.is_some_and(|authorizer| authorizer.may_filter(self.route.needs, &prefix))
    }

    /// [`HttpCall::demand`] for a secret. A client agent relies on its cache only if no server responds soon.
    pub(super) async fn demand_fresh(
        &self,
        resource: AclResource,
        name: &str,
        wanted: AccessLevel,
    ) -> Result<(), HttpError> {
        let authorizer = self.demand(&|authorizer| authorizer.demand(resource, name, wanted)).await?;
        if let DataBackend::Client(forwarder) = &self.context.backend
            && !authorizer.is_open()
        {
            let pending = Box::pin(remote_permissions::resolve(forwarder.clone(), Secret(self.caller.token().into())));
            if let Some(Ok(resolution)) = self.context.world.timeout(crate::limits::LEAF_RETRY, pending).await {
                resolution.permissions.ok_or(UnknownToken)?.demand(resource, name, wanted)?;
            }
        }
        Ok(())
    }

    /// Whether the primary datacenter gives the client `acl:write`. With that, an operator sets the replication token of
    /// a server that cannot copy the tokens.
    async fn manages_primary(&self) -> bool {
        let primary = self.context.node.wan.as_ref().zip(self.context.access.primary.as_ref());
        let Some(link) = primary.and_then(|(wan, primary)| wan.known_link(primary)) else { return false };
        let permissions = remote_permissions::resolve(link, Secret(self.caller.token().into())).await;
        // A datacenter without access control gives that permission to anybody, so it counts only from a real token.
        let is_manager = |permissions: Permissions| {
            matches!(permissions.bearer(), TokenBearer::Token(_))
                && permissions.allows(AclResource::Acl, "", AccessLevel::Write)
        };
        permissions.ok().and_then(|resolution| resolution.permissions).is_some_and(is_manager)
    }
}
