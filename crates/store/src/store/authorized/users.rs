//! Callers who can be users with roles. Who they are is decided in the state that authorizes them, as for a token (A1).

use std::sync::Arc;

use super::{AccessError, AuthorizedStore, Caller};
use crate::acl::{self, AccessLevel, Permissions, UnknownToken};
use crate::state::State;
use crate::state::users::{EtcdAuthTables, EtcdUser};
use crate::store::ReadOptions;

impl AuthorizedStore {
    /// Whether this state limits what the caller may do.
    pub fn enforces(&self, caller: &Caller, state: &State) -> bool {
        self.0.access.is_on_in(state) || caller.must_authenticate(state)
    }

    /// [`AccessControl::may_be_on`](crate::acl::AccessControl::may_be_on) for a caller who can be a user.
    pub fn may_enforce(&self, caller: &Caller) -> bool {
        self.0.access.may_be_on() || self.0.store.read_local(|state| caller.must_authenticate(state))
    }

    /// Whether `auth enable` applies to a caller, whatever access control does.
    pub fn requires_login(&self, caller: &Caller) -> bool {
        caller.may_be_user && self.0.store.read_local(|state| caller.must_authenticate(state))
    }

    /// The user that the caller is, by a login or by a certificate.
    pub fn user<'a>(&self, caller: &Caller, state: &'a State) -> Option<&'a Arc<EtcdUser>> {
        match &caller.common_name {
            _ if !(caller.may_be_user && self.enforces(caller, state)) => None,
            Some(name) => state.users().user(name),
            None => state.users().by_token(caller.token()),
        }
    }

    /// The caller's permissions according to etcd's users and roles. `None` if only its ACL token decides.
    pub(super) fn permissions_by_users(
        &self,
        caller: &Caller,
        state: &State,
    ) -> Option<Result<Permissions, UnknownToken>> {
        let access = &self.0.access;
        match self.user(caller, state) {
            Some(user) => Some(Ok(access.user_permissions(state, user))),
            None => caller.must_authenticate(state).then(|| access.permissions_beside_users(state, caller.token())),
        }
    }

    /// The newest users and roles. A user may read what `is_own` accepts, and the rest needs [`acl::permit_users`].
    ///
    /// # Errors
    /// The permission is missing, or there is no leader.
    pub async fn read_users(
        &self,
        caller: &Caller,
        is_own: &(dyn Fn(&EtcdAuthTables, &EtcdUser) -> bool + Sync),
    ) -> Result<EtcdAuthTables, AccessError> {
        let state = &self.fresh_view(caller, &ReadOptions::default()).await?.view.state;
        if !self.user(caller, state).is_some_and(|user| is_own(state.users(), user)) {
            acl::permit_users(state, self.authorizer(caller, state)?.permissions(), AccessLevel::Read)?;
        }
        Ok(state.users().clone())
    }
}
