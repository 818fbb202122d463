//! The store as a client may use it: each read, wait, stream and write takes a [`Caller`], and checks its permissions
//! (A1, A2).
//!
//! A read checks the permissions in the same state that serves it. If the permissions change while it waits, it is
//! served again. A write carries the index of the permissions that allowed it, and the state refuses it if they have
//! changed since. So a permission that was taken away before a request came never counts for it.
//!
//! This module knows no protocol. Start with [`AuthorizedStore::read`] and [`AuthorizedWriter::write`]. This file finds
//! the permissions of a caller, and decides in which state they count.

mod anti_entropy;
mod caller;
mod campaign;
mod denials;
mod folder;
mod group;
mod read;
mod readiness;
mod stream;
mod subscriptions;
#[cfg(test)]
mod tests;
mod usage;
mod users;
mod validate;
mod write;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::{ReadConsistency, ReadOptions, Store};
use crate::acl::{AccessControl, Authorizer, PermissionDenied, Permissions, UnknownToken};
use crate::budget::BudgetClient;
use crate::error::Error;
use crate::opaque::Opaque;
use crate::state::State;
use crate::state::acl::ANONYMOUS;
use crate::sync::Mutex;

pub use caller::{Caller, ConfirmWithLeader};
pub use campaign::{CampaignOutcome, CampaignRequest};
pub use denials::DenialReporter;
pub use group::CallerGroup;
pub use stream::AuthorizedStream;
pub use usage::{ChildUsage, PrefixViewer};
pub use validate::WriteOptions;
pub use write::AuthorizedWriter;
pub(super) use write::attempts_exhausted;

/// How long a server tries to confirm a token's permissions with the leader, if it may fall back on its own copy.
const TOKEN_CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

/// Why the request of a caller has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AccessError {
    /// The caller lacks a permission. Nothing was done.
    #[error(transparent)]
    Denied(#[from] PermissionDenied),
    /// The caller's token does not exist. Nothing was done.
    #[error(transparent)]
    UnknownToken(#[from] UnknownToken),
    /// The store has failed, or could not decide about the permissions.
    #[error(transparent)]
    Failed(#[from] Error),
}

/// Looks at a state with the caller's permissions in that state. As a trait object, it lets all handlers share one copy
/// of the code that waits.
type AuthorizedReadFn<'a, T, E> = &'a (dyn Fn(&State, &Authorizer) -> Result<T, E> + Sync + 'a);

/// A [`Store`] that checks permissions. Cloning it returns another handle.
#[derive(Clone)]
pub struct AuthorizedStore(Opaque<AuthorizedStoreInner>);

struct AuthorizedStoreInner {
    store: Store,
    access: Arc<AccessControl>,
    is_recovery: Box<dyn Fn(&str) -> bool + Send + Sync>,
    subscriptions: Mutex<subscriptions::TokenSubscriptions>,
    warnings: anti_entropy::AntiEntropyWarnings,
    parsers: validate::SharedParserState,
    stopping: watch::Receiver<bool>,
}

impl AuthorizedStore {
    /// Begins to serve callers. It starts one task, which follows the changes of permissions.
    ///
    /// `is_recovery` says whether a secret is this server's recovery token, which can be replaced at any time. All waits
    /// and the task end when `stopping` turns true or loses its sender.
    pub fn start(
        store: Store,
        access: Arc<AccessControl>,
        is_recovery: Box<dyn Fn(&str) -> bool + Send + Sync>,
        stopping: watch::Receiver<bool>,
    ) -> AuthorizedStore {
        let subscriptions = Mutex::default();
        let warnings = Default::default();
        let parsers = validate::SharedParserState::new();
        let this = AuthorizedStore(Opaque::new(AuthorizedStoreInner {
            store,
            access,
            is_recovery,
            subscriptions,
            warnings,
            parsers,
            stopping,
        }));
        this.0.store.world().spawn(this.clone().follow_acl());
        this
    }

    /// The store without a check of permissions: for what everybody may know, or after [`AuthorizedStore::authorize`].
    pub fn unchecked(&self) -> &Store {
        &self.0.store
    }

    pub fn access(&self) -> &AccessControl {
        &self.0.access
    }

    /// What the caller may see according to this server's state, however old that is.
    ///
    /// # Errors
    /// The token is unknown or lacks a permission that the caller needs, or this server has no tokens yet.
    pub fn local_authorizer(&self, caller: &Caller) -> Result<Authorizer, AccessError> {
        self.0.store.read_local(|state| self.authorizer(caller, state))
    }

    /// Who is charged for the caller's requests, according to this server's state.
    pub fn client(&self, caller: &Caller) -> BudgetClient {
        let host = || caller.host();
        let is_on = self.0.access.is_on()
            || (caller.may_be_user && self.0.store.read_local(|state| caller.must_authenticate(state)));
        if !is_on || caller.is_agent() {
            return BudgetClient::Host(host());
        }
        let accessor = |state: &State| {
            if let Some(user) = self.user(caller, state) {
                return Some(user.id);
            }
            let (accessor, row) = state.acl().by_secret(caller.token())?;
            (accessor != ANONYMOUS && !row.has_expired(state, || self.0.access.time())).then_some(accessor)
        };
        match self.0.store.read_local(accessor) {
            Some(accessor) => BudgetClient::Token(accessor),
            None if self.has_recovery_token(caller) => BudgetClient::Host(host()),
            None => BudgetClient::Anonymous(host()),
        }
    }

    /// Checks the caller's permissions for a request that reads no state: one about this node, or about the cluster as
    /// a whole.
    ///
    /// # Errors
    /// A permission is missing, or no leader confirms the permissions (see [`ConfirmWithLeader`]).
    pub async fn authorize(
        &self,
        caller: &Caller,
        may: &(dyn Fn(&Authorizer) -> Result<(), PermissionDenied> + Sync),
    ) -> Result<Authorizer, AccessError> {
        let permitted = |_: &State, authorizer: &Authorizer| Ok(may(authorizer).map(|()| authorizer.clone())?);
        self.decide(caller, caller.confirm != ConfirmWithLeader::AtStart, &permitted).await
    }

    /// What the caller may see according to this state.
    pub(super) fn authorizer(&self, caller: &Caller, state: &State) -> Result<Authorizer, AccessError> {
        let filtered = caller.filtered();
        let is_on = self.enforces(caller, state);
        let authorizer = if is_on && self.is_exempt(caller, state) {
            Authorizer::new(anti_entropy::exempt_permissions(caller.agent()), filtered.clone())
        } else if is_on && self.has_recovery_token(caller) {
            Authorizer::new(Permissions::recovery(caller.agent()), filtered.clone())
        } else {
            self.token_authorizer(caller, state)?
        };
        if is_on {
            authorizer.authorize_endpoint(caller.needs, &self.0.store.identity().name)?;
        }
        Ok(authorizer)
    }

    /// Whether the caller has the recovery token of this server.
    pub fn has_recovery_token(&self, caller: &Caller) -> bool {
        !caller.token().is_empty() && (self.0.is_recovery)(caller.token())
    }

    /// Runs `evaluate` with the caller's permissions. Unless `newest` is set, it tries this server's state first. If
    /// that refuses the caller, it tries a state that the leader has confirmed, because another server may have just
    /// added the permission. The caller's `ConfirmWithLeader` says what happens without a leader.
    async fn decide<T, E: From<AccessError>>(
        &self,
        caller: &Caller,
        newest: bool,
        evaluate: AuthorizedReadFn<'_, T, E>,
    ) -> Result<T, E> {
        let store = &self.0.store;
        let at = |state: &State| evaluate(state, &self.authorizer(caller, state)?);
        let stale = caller.confirm == ConfirmWithLeader::IfPossible;
        if (!newest || stale)
            && let Ok(found) = store.read_local(at)
        {
            return Ok(found);
        }
        // These callers do without a leader: catch up if one responds, and then decide here. `AtStart` needs one
        // contact since the start, because before it this server may not have applied its own log.
        if stale || (caller.confirm == ConfirmWithLeader::AtStart && self.leader_contact().await.is_some()) {
            Box::pin(self.catch_up()).await;
            return store.read_local(at);
        }
        let newest = self.fresh_view(caller, &ReadOptions::default()).await.map_err(AccessError::from)?;
        at(&newest.view.state)
    }

    /// Whether this server hears a leader. `None` if it has heard none since its start.
    async fn leader_contact(&self) -> Option<bool> {
        let stale = ReadOptions { consistency: ReadConsistency::Stale, ..ReadOptions::default() };
        let response = self.0.store.read_once(&stale, |_| ()).await.ok()?;
        (response.last_contact != Duration::MAX).then_some(response.known_leader)
    }

    /// Brings this server's state up to date if a leader responds at once, and says whether it did.
    pub async fn catch_up(&self) -> bool {
        let store = &self.0.store;
        let newest = async { store.fresh_view(&ReadOptions::default()).await.is_ok() };
        self.leader_contact().await == Some(true)
            && store.world().timeout(TOKEN_CONFIRM_TIMEOUT, newest).await == Some(true)
    }
}

/// Waits until the server stops.
async fn stopped(mut stopping: watch::Receiver<bool>) {
    let _ = stopping.wait_for(|stopping| *stopping).await;
}
