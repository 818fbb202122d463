//! Tells waiting reads that the permissions of their token may have changed (A2).
//!
//! All reads of a token share one subscription, which is filed under the token, its roles and its policies. So a change costs
//! only the tokens that it concerns. A subscription ends with the first change, because the token may have other links then.

use std::collections::{BTreeMap, BTreeSet};

use tokio::sync::watch;
use uuid::Uuid;

use super::{AuthorizedStore, Caller, stopped};
use crate::limits;
use crate::state::acl::ANONYMOUS;
use crate::state::{AclTables, Key, WatchSubject};
use crate::store::WatchScope;
use crate::sync::{Mutex, MutexExt};

/// The accessor id of a token. `None` stands for all secrets that the state lacks, such as those that the primary
/// datacenter resolves. Every change concerns these.
type SubscribedToken = Option<Uuid>;

#[derive(Default)]
pub(super) struct TokenSubscriptions {
    /// With the sources of the token's permissions. Dropping the sender wakes the reads.
    tokens: BTreeMap<SubscribedToken, (watch::Sender<()>, BTreeSet<Uuid>)>,
    by_source: BTreeSet<(Uuid, SubscribedToken)>,
    /// Each [`CallerGroup`](super::CallerGroup), by the sources of its members and its id.
    pub groups: BTreeMap<(Uuid, Uuid), watch::Sender<()>>,
}

impl TokenSubscriptions {
    fn subscribe(&mut self, acl: &AclTables, token: SubscribedToken) -> watch::Receiver<()> {
        let (sender, _) = self.tokens.entry(token).or_insert_with(|| {
            let sources = token.map(|accessor| acl.sources_of(accessor)).unwrap_or_default();
            self.by_source.extend(sources.iter().map(|source| (*source, token)));
            (watch::Sender::new(()), sources)
        });
        sender.subscribe()
    }

    fn end(&mut self, token: SubscribedToken) {
        for source in self.tokens.remove(&token).into_iter().flat_map(|(_, sources)| sources) {
            self.by_source.remove(&(source, token));
        }
    }

    /// Ends the subscriptions that a changed key of [`WatchSubject::Acl`] concerns. The empty key concerns all.
    fn notify(&mut self, changed: &Key) {
        // Every change concerns the secrets that the state lacks.
        self.end(None);
        if changed.as_bytes().is_empty() {
            self.tokens.clear();
            self.by_source.clear();
            self.groups.values().for_each(|group| group.send_replace(()));
        }
        let Ok(source) = Uuid::from_slice(changed.as_bytes()) else { return };
        self.groups.range((source, Uuid::nil())..=(source, Uuid::max())).for_each(|(_, group)| group.send_replace(()));
        while let Some(&(_, token)) = self.by_source.range((source, None)..=(source, Some(Uuid::max()))).next() {
            self.end(token);
        }
    }
}

/// One read's part in the subscription of its token.
pub(super) struct TokenSubscriber<'a> {
    all: &'a Mutex<TokenSubscriptions>,
    token: SubscribedToken,
    receiver: Option<watch::Receiver<()>>,
}

impl TokenSubscriber<'_> {
    /// Waits for the first change since the subscription began.
    pub async fn changed(mut self) {
        if let Some(receiver) = &mut self.receiver {
            let _ = receiver.changed().await;
        }
    }
}

impl Drop for TokenSubscriber<'_> {
    fn drop(&mut self) {
        // The last reader of a token ends its subscription.
        self.receiver = None;
        let mut all = self.all.locked();
        if all.tokens.get(&self.token).is_some_and(|(sender, _)| sender.is_closed()) {
            all.end(self.token);
        }
    }
}

impl AuthorizedStore {
    pub(super) fn subscribe(&self, caller: &Caller) -> TokenSubscriber<'_> {
        let all = &self.0.subscriptions;
        // The state is read under the lock. So a change is either in this state, or ends the subscription later.
        let mut locked = all.locked();
        self.0.store.read_local(|state| {
            let token = match caller.token() {
                "" => Some(ANONYMOUS),
                secret => state.acl().by_secret(secret).map(|(accessor, _)| accessor),
            };
            TokenSubscriber { all, token, receiver: Some(locked.subscribe(state.acl(), token)) }
        })
    }

    /// Passes every change of access control on to the subscriptions, until the server stops.
    pub(super) async fn follow_acl(self) {
        let store = &self.0.store;
        let following = async {
            let wait = loop {
                // Register only when access control is on, or the wait would count as a blocking query that no client
                // has sent.
                if self.0.access.is_on()
                    && let Ok(wait) = store.inner.watch.wait(WatchScope::Prefix(WatchSubject::Acl, "".into()))
                {
                    break wait;
                }
                store.world().sleep(limits::RECONCILE).await;
            };
            let mut seen = 0;
            loop {
                // If the changes are forgotten, the empty key ends all subscriptions.
                for changed in wait.changed_keys(&mut seen).unwrap_or_else(|| vec!["".into()]) {
                    self.0.subscriptions.locked().notify(&changed);
                }
                wait.changed().await;
            }
        };
        tokio::select! {
            biased;
            () = stopped(self.0.stopping.clone()) => {}
            () = following => {}
        }
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::secret::Secret;
    use crate::state::acl::{self, AclChange, AclGrants, MANAGEMENT, READ_ONLY};
    use crate::state::{Command, CommandEntry, LogTime, State};

    #[test]
    fn a_change_wakes_only_the_tokens_that_it_concerns() {
        let [manager, reader, other] = [10, 11, 12].map(Uuid::from_u128);
        let grants = AclGrants { policies: vec![READ_ONLY], ..AclGrants::default() };
        let token = acl::AclToken { secret: Secret("reader".into()), grants, ..acl::AclToken::default() };
        let mut state = State::default();
        for change in [
            crate::acl::initial_acl(Some((manager, Secret("manager".into()))), 0),
            AclChange::SetToken { accessor: reader, new: true, token, life: None },
        ] {
            let entry = CommandEntry::new(LogTime(0), Command::Acl(change.into()));
            state.apply(1, &entry, &mut Vec::new()).reply.unwrap();
        }
        for (changed, woken) in [
            (&other.as_bytes()[..], [false, false, true]),
            (reader.as_bytes(), [false, true, true]),
            (MANAGEMENT.as_bytes(), [true, false, true]),
            (b"", [true, true, true]),
        ] {
            let all = Mutex::new(TokenSubscriptions::default());
            let subscribe = |token| TokenSubscriber {
                all: &all,
                token,
                receiver: Some(all.locked().subscribe(state.acl(), token)),
            };
            let reads = [Some(manager), Some(reader), None].map(subscribe);
            drop(subscribe(Some(manager)));
            all.locked().notify(&Key::from(changed));
            assert_eq!(reads.map(|read| read.receiver.as_ref().unwrap().has_changed().is_err()), woken);
            let left = all.locked();
            assert!(left.tokens.is_empty() && left.by_source.is_empty());
        }
    }
}
