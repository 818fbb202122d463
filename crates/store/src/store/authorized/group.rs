//! Authorizes many callers once, and then finds those whose permissions may have changed (A1, A2).
//!
//! A client agent watches a list for thousands of tokens. The group files each one under the sources of its permissions,
//! so a change of access control costs only the members that it concerns.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::sync::watch;
use uuid::Uuid;

use super::{AuthorizedStore, Caller};
use crate::acl::{Authorizer, Permissions};
use crate::state::acl::TokenRow;
use crate::state::{State, WatchSubject};
use crate::store::WatchScope;
use crate::sync::MutexExt;

/// Callers, by numbers that its owner chooses.
pub struct CallerGroup {
    store: AuthorizedStore,
    id: Uuid,
    members: BTreeMap<u64, CallerGroupMember>,
    /// Pairs of a source and a member's number. A source is the token, a role or a policy that gives a member
    /// permissions.
    by_source: BTreeSet<(Uuid, u64)>,
    /// A token expires without a change of the state (A3).
    expiring: BTreeMap<u64, Arc<TokenRow>>,
    /// The members have been checked up to this index of [`WatchSubject::Acl`].
    checked: u64,
    changes: watch::Sender<()>,
}

struct CallerGroupMember {
    caller: Caller,
    authorizer: Authorizer,
    sources: BTreeSet<Uuid>,
    /// The revision that has authorized it.
    revision: u64,
}

impl CallerGroup {
    /// No other group may have this id.
    pub fn new(store: &AuthorizedStore, id: Uuid) -> CallerGroup {
        CallerGroup {
            store: store.clone(),
            id,
            members: BTreeMap::new(),
            by_source: BTreeSet::new(),
            expiring: BTreeMap::new(),
            checked: store.unchecked().read_local(|state| state.index_of(WatchSubject::Acl)),
            changes: watch::Sender::new(()),
        }
    }

    /// Authorizes a caller in this server's state. `None` unless its permissions follow from that state alone.
    pub fn join(&mut self, number: u64, caller: Caller) -> Option<Permissions> {
        let view = self.store.unchecked().raft().view();
        let state = &view.state;
        let authorizer = self.store.authorizer(&caller, state).ok()?;
        if !authorizer.is_open() {
            let row =
                state.acl().token(authorizer.accessor()?).filter(|_| !self.store.needs_primary(caller.token()))?;
            // `life` only tells here whether the token expires at all, so the time does not matter.
            self.expiring.extend(row.life(state, || 0).map(|_| (number, row.clone())));
        }
        let sources = sources_of(state, &authorizer);
        for source in &sources {
            self.by_source.insert((*source, number));
            self.store.0.subscriptions.locked().groups.insert((*source, self.id), self.changes.clone());
        }
        let permissions = authorizer.permissions().clone();
        self.members.insert(number, CallerGroupMember { caller, authorizer, sources, revision: state.revision() });
        Some(permissions)
    }

    pub fn leave(&mut self, number: u64) {
        self.expiring.remove(&number);
        for source in self.members.remove(&number).into_iter().flat_map(|member| member.sources) {
            self.by_source.remove(&(source, number));
            if self.members_with(source).next().is_none() {
                self.store.0.subscriptions.locked().groups.remove(&(source, self.id));
            }
        }
    }

    /// Changes when there may be new [`CallerGroup::outdated`] members. Call this first, so that no change is missed.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// The members that must leave. All others have had the permissions with which they joined in every state from the
    /// revision `since` up to this server's newest.
    pub fn outdated(&mut self, since: u64) -> BTreeSet<u64> {
        let view = self.store.unchecked().raft().view();
        let state = &view.state;
        let index = state.index_of(WatchSubject::Acl);
        // If the recent changes do not tell which members are concerned, check each member.
        let mut outdated = self.changed_up_to(index).unwrap_or_else(|| {
            self.select(|CallerGroupMember { caller, authorizer, sources, revision }| {
                *sources != sources_of(state, authorizer)
                    || !self.store.is_authorized_since(caller, authorizer, since.max(*revision))
            })
        });
        self.checked = index;
        let now = LazyCell::new(|| self.store.access().time());
        outdated.extend(self.expiring.iter().filter(|(_, row)| row.has_expired(state, || *now)).map(|(it, _)| *it));
        // `acl.down_policy` begins to apply without a change of the state.
        let access = self.store.access();
        if access.followed(state).map_or_else(|| access.is_secondary(), |primary| primary.is_down()) {
            outdated.extend(self.select(|member| access.needs_primary(state, member.caller.token())));
        }
        outdated
    }

    /// The members with a source that has changed. `None` if all may have one.
    fn changed_up_to(&self, index: u64) -> Option<BTreeSet<u64>> {
        let scope = WatchScope::Prefix(WatchSubject::Acl, "".into());
        let mut changed = BTreeSet::new();
        for (key, revision) in self.store.unchecked().changes_between(&scope, self.checked, index)? {
            // The empty key stands for a change that concerns everybody.
            if key.as_bytes().is_empty() {
                return None;
            }
            let Ok(source) = Uuid::from_slice(key.as_bytes()) else { continue };
            changed.extend(self.members_with(source).filter(|number| self.members[number].revision < revision));
        }
        Some(changed)
    }

    fn members_with(&self, source: Uuid) -> impl Iterator<Item = u64> {
        self.by_source.range((source, 0)..=(source, u64::MAX)).map(|(_, number)| *number)
    }

    fn select(&self, is_selected: impl Fn(&CallerGroupMember) -> bool) -> BTreeSet<u64> {
        self.members.iter().filter(|(_, member)| is_selected(member)).map(|(number, _)| *number).collect()
    }
}

impl Drop for CallerGroup {
    fn drop(&mut self) {
        for (source, _) in &self.by_source {
            self.store.0.subscriptions.locked().groups.remove(&(*source, self.id));
        }
    }
}

/// The ids of the token, roles and policies that give a caller its permissions. While access control is off, the nil id
/// stands in, so that the group hears when it is turned on.
fn sources_of(state: &State, authorizer: &Authorizer) -> BTreeSet<Uuid> {
    state.acl().sources_of(authorizer.accessor().unwrap_or_default())
}

impl AuthorizedStore {
    /// Whether it is certain that the caller has had these permissions in every state from a revision up to this server's
    /// newest, and that no backup was restored meanwhile.
    pub fn is_authorized_since(&self, caller: &Caller, authorizer: &Authorizer, revision: u64) -> bool {
        self.0.store.read_local(|state| {
            state.epoch() <= revision
                && self.authorizer(caller, state).is_ok_and(|now| now.permissions() == authorizer.permissions())
                && !state.is_revoked_since(revision, authorizer.accessor(), &|_| false)
        })
    }
}
