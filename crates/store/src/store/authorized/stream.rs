//! The event stream of a caller. It shows only what the caller may see when a change is read (A2).

use std::time::Duration;

use super::{AccessError, AuthorizedStore, Caller};
use crate::acl::Authorizer;
use crate::error::Error;
use crate::state::Key;
use crate::store::stream::{HistoryScanResult, ScanBudget};
use crate::store::{HistoryCompacted, KeyChangeStream, KeyStreamEvent, ReadConsistency, ReadOptions};

/// A [`KeyChangeStream`] without the changes that its caller may not see.
pub struct AuthorizedStream {
    stream: KeyChangeStream,
    store: AuthorizedStore,
    caller: Caller,
    prefix: Key,
    options: ReadOptions,
    /// Whether the caller's token has been deleted or may no longer list the prefix, which ends the stream.
    revoked: bool,
}

impl AuthorizedStore {
    /// Begins a stream of the changes under a prefix: those after `since`, or from now on.
    ///
    /// # Errors
    /// The token is unknown or may not list the prefix, or as [`Store::stream`](crate::store::Store::stream).
    pub async fn stream(
        &self,
        caller: &Caller,
        options: &ReadOptions,
        prefix: Key,
        since: Option<u64>,
    ) -> Result<Result<AuthorizedStream, HistoryCompacted>, AccessError> {
        let begun = self.0.store.stream(options, prefix.clone(), since).await?;
        // An unknown token gets an error, and not an empty stream.
        let view = self.fresh_view(caller, options).await?.view;
        if self.0.access.permissions(&view.state, caller.token()).is_ok_and(|permissions| permissions.is_unconfirmed())
        {
            let cause =
                "The primary datacenter does not confirm the token (see /v1/acl/replication); repeat the request";
            return Err(Error::Retry(cause.into()).into());
        }
        let authorizer = self.authorizer(caller, &view.state)?;
        self.0.access.authorize_listing(&authorizer, prefix.as_bytes())?;
        let (store, caller, options) = (self.clone(), caller.clone(), options.clone());
        Ok(begun.map(|stream| AuthorizedStream { stream, store, caller, prefix, options, revoked: false }))
    }
}

impl AuthorizedStream {
    /// [`AuthorizedStream::ready`] within a budget, for a thread that also serves others.
    pub fn scan(&mut self, budget: &mut ScanBudget) -> Option<HistoryScanResult> {
        while !self.revoked {
            let scanned = self.stream.scan(budget)?;
            if self.stream.is_over() {
                return Some(scanned);
            }
            // This server's state is at least as new as the event, so its permissions apply.
            let may_list = |it: &Authorizer| {
                !it.permissions().is_unconfirmed()
                    && self.store.0.access.authorize_listing(it, self.prefix.as_bytes()).is_ok()
            };
            let Some(authorizer) = self.store.local_authorizer(&self.caller).ok().filter(may_list) else {
                self.revoked = true;
                break;
            };
            let (revision, mut changes) = match scanned {
                HistoryScanResult::Event(KeyStreamEvent::Changes { revision, changes }) => (revision, changes),
                // Only a bookmark is left here. It tells the client that it is up to date, so a stale server sends
                // none.
                HistoryScanResult::Event(_) => return self.is_fresh().then_some(scanned),
                HistoryScanResult::Long(mut long) => {
                    long.authorizer = authorizer;
                    return Some(HistoryScanResult::Long(long));
                }
                HistoryScanResult::Paused => return Some(scanned),
            };
            changes.retain(|change| authorizer.key(change.key.as_bytes()));
            if !changes.is_empty() {
                self.stream.postpone_bookmark();
                return Some(HistoryScanResult::Event(KeyStreamEvent::Changes { revision, changes }));
            }
        }
        None
    }
}

impl AuthorizedStream {
    /// See [`KeyChangeStream::position`].
    pub fn position(&self) -> u64 {
        self.stream.position()
    }

    /// The next event that the caller may see, if there is one now.
    pub fn ready(&mut self) -> Option<KeyStreamEvent> {
        self.scan(&mut ScanBudget::new(usize::MAX))?.into_event()
    }

    /// Whether this server is as fresh as the caller has requested.
    fn is_fresh(&self) -> bool {
        let raft = self.store.0.store.raft();
        match self.options.max_stale {
            Some(max_age) => !raft.lags() || raft.last_contact().is_some_and(|age| age < max_age),
            None => !raft.lags() || self.options.consistency == ReadConsistency::Stale,
        }
    }

    /// Waits until there may be an event, or the stream may be over.
    pub async fn changed(&self) {
        let store = &self.store.0.store;
        // Ends when this server lags, and its last contact with the leader is older than `max_stale`.
        let too_stale = async {
            store.raft().stale().await;
            let age = store.raft().last_contact().unwrap_or(Duration::MAX);
            store.world().sleep(self.options.max_stale.unwrap_or_default().saturating_sub(age)).await;
        };
        let has_bound = self.options.max_stale.is_some() || self.options.consistency != ReadConsistency::Stale;
        tokio::select! {
            biased;
            () = self.stream.changed() => {}
            () = too_stale, if has_bound => {}
        }
    }

    /// Whether the last event has come, the caller has lost the permission to the stream, or this server is too stale
    /// for it. In the last case, the caller continues at another server (R9).
    pub fn is_over(&self) -> bool {
        self.revoked || self.stream.is_over() || !self.is_fresh()
    }
}
