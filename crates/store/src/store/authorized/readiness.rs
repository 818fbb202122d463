//! Waits until this server can decide about a token. Access control is on before the first tokens exist, and a secondary
//! datacenter gets them from the primary one.

use super::{AccessError, AuthorizedStore, Caller};
use crate::acl::{Authorizer, UnknownToken};
use crate::error::Error;
use crate::limits;
use crate::state::State;
use crate::state::acl::ANONYMOUS;
use crate::store::ReadOptions;
use crate::store::query::ViewWithAge;

impl AuthorizedStore {
    /// What the caller's token allows. In a state that cannot tell yet, that is [`Error::Retry`] and no refusal.
    pub(super) fn token_authorizer(&self, caller: &Caller, state: &State) -> Result<Authorizer, AccessError> {
        let access = &self.0.access;
        let result = match self.permissions_by_users(caller, state) {
            Some(permissions) => permissions.map(|permissions| Authorizer::new(permissions, caller.filtered().clone())),
            None => access.authorizer(state, caller.token(), caller.filtered()),
        };
        match result {
            Err(UnknownToken) if self.lacks_token_in(caller, state) => Err(self.not_ready().into()),
            Ok(authorizer) if authorizer.permissions().is_unconfirmed() && access.awaits_confirmation() => {
                Err(self.not_ready().into())
            }
            Err(UnknownToken) => Err(self.0.store.token_awaits_restore(state).map_or(UnknownToken.into(), Into::into)),
            result => Ok(result?),
        }
    }

    /// A state that is as fresh as `options` say. If access control was turned on after the request was admitted, it
    /// also waits for the first tokens.
    pub(in crate::store) async fn fresh_view(
        &self,
        caller: &Caller,
        options: &ReadOptions,
    ) -> Result<ViewWithAge, Error> {
        let mut waits = 0..limits::TOKEN_WAITS;
        loop {
            let fresh = self.0.store.fresh_view(options).await?;
            let state = &fresh.view.state;
            // A state is early if it cannot decide about the token yet: it lacks the first tokens, or the primary
            // datacenter has yet to confirm them.
            let may_be_early = !self.has_tokens_in(state) || self.0.access.awaits_confirmation();
            let is_early = may_be_early && matches!(self.authorizer(caller, state), Err(AccessError::Failed(_)));
            if !is_early || waits.next().is_none() {
                return Ok(fresh);
            }
            Box::pin(self.wait_for_token(caller)).await?;
        }
    }

    /// Whether the caller's token exists, or none is needed. Before it says no, it asks the leader.
    ///
    /// # Errors
    /// There is no leader, or as [`AuthorizedStore::wait_for_token`].
    pub async fn knows_token(&self, caller: &Caller) -> Result<bool, Error> {
        self.wait_for_token(caller).await?;
        if self.local_authorizer(caller).is_ok() {
            return Ok(true);
        }
        let newest = self.fresh_view(caller, &ReadOptions::default()).await?;
        match self.authorizer(caller, &newest.view.state) {
            Err(AccessError::Failed(error)) => Err(error),
            result => Ok(!matches!(result, Err(AccessError::UnknownToken(_)))),
        }
    }

    /// Whether the caller has a token that this server cannot know yet.
    pub fn lacks_acl_state(&self, caller: &Caller) -> bool {
        self.0.store.read_local(|state| self.lacks_token_in(caller, state))
    }

    fn lacks_token_in(&self, caller: &Caller, state: &State) -> bool {
        !caller.token().is_empty()
            && !self.has_tokens_in(state)
            && !self.has_recovery_token(caller)
            && !self.is_exempt(caller, state)
            && self.0.access.resolver_for(state, caller.token()).is_none()
    }

    /// Whether this server, in a secondary datacenter, must ask the primary one before it decides about a token.
    pub fn needs_primary(&self, secret: &str) -> bool {
        let access = &self.0.access;
        access.is_secondary()
            && self.0.store.read_local(|state| access.needs_primary(state, secret))
            && (secret.is_empty() || !(self.0.is_recovery)(secret))
    }

    /// In a secondary datacenter: waits for the newest tokens of the primary one, if it responds soon.
    pub async fn catch_up_with_primary(&self) {
        if let Some(primary) = self.0.store.read_local(|state| self.0.access.followed(state)) {
            primary.catch_up().await;
        }
    }

    /// Waits while [`AuthorizedStore::lacks_acl_state`] or [`AuthorizedStore::needs_primary`], so that a valid token is
    /// not called unknown.
    ///
    /// # Errors
    /// As [`AuthorizedStore::wait_for_acl`].
    pub async fn wait_for_token(&self, caller: &Caller) -> Result<(), Error> {
        // Each datacenter has its own users.
        if caller.may_be_user && self.0.store.read_local(|state| self.user(caller, state).is_some()) {
            return Ok(());
        }
        let waited = if self.lacks_acl_state(caller) { self.wait_for_acl().await } else { Ok(()) };
        // Even the first copy of the tokens counts only when the primary datacenter has confirmed it.
        if self.needs_primary(caller.token()) {
            self.catch_up_with_primary().await;
        }
        // If the primary datacenter has resolved the token, a failed wait for the local tokens does not matter.
        if self.resolve_in_primary(caller.token()).await? { Ok(()) } else { waited }
    }

    /// Asks the primary datacenter about a token, if this one gets no copy of the tokens. Returns whether it did.
    ///
    /// # Errors
    /// The primary datacenter does not respond.
    pub async fn resolve_in_primary(&self, secret: &str) -> Result<bool, Error> {
        match self.0.store.read_local(|state| self.0.access.resolver_for(state, secret).cloned()) {
            Some(resolver) if self.needs_primary(secret) => resolver.resolve(secret).await.map(|()| true),
            _ => Ok(false),
        }
    }

    fn has_acl_state(&self) -> bool {
        self.0.store.read_local(|state| self.has_tokens_in(state))
    }

    /// Whether a state can tell that a token does not exist. One entry creates the anonymous token and the
    /// configured management token. In a secondary datacenter, the first copy does.
    fn has_tokens_in(&self, state: &State) -> bool {
        let awaits_copy = || state.bootstrapped() == 0 && self.0.access.is_secondary();
        !self.0.access.is_on_in(state) || (state.acl().token(ANONYMOUS).is_some() && !awaits_copy())
    }

    /// Checks that this server has the first tokens.
    ///
    /// # Errors
    /// [`Error::Retry`] if it does not.
    pub fn require_acl_state(&self) -> Result<(), Error> {
        if self.has_acl_state() { Ok(()) } else { Err(self.not_ready()) }
    }

    fn not_ready(&self) -> Error {
        let reason = match self.0.access.is_secondary() {
            true => "The primary datacenter has not given this server the tokens yet: see GET /v1/acl/replication",
            false => "No cluster leader has given this server the tokens yet; repeat the request",
        };
        Error::Retry(reason.into())
    }

    /// Waits for the first tokens, as long as a request waits for a leader.
    ///
    /// # Errors
    /// As [`AuthorizedStore::require_acl_state`].
    pub async fn wait_for_acl(&self) -> Result<(), Error> {
        let world = self.0.store.world();
        let begun = world.clock.now();
        while !self.has_acl_state()
            && !self.0.access.primary_refuses()
            && world.clock.now().since(begun) < limits::LEADER_WAIT
            && !*self.0.stopping.borrow()
        {
            world.sleep(limits::FORWARD_RETRY).await;
        }
        self.require_acl_state()
    }
}
