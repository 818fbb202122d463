//! The way from a server that lags to one that does not (R9).
//!
//! A server with a full disk, a slow link, or no link to the leader cannot serve its clients itself. So it acts
//! as a client agent of the other servers until it has caught up. It probes them only while it lags. If none of them is
//! better off, it answers itself.

use http::request::Parts;
use http::{HeaderMap, HeaderName};

use super::health::Status;
use super::shared_queries::shortened;
use super::{Forwarder, Servers};
use crate::store::Store;
use crate::world::{Instant, World};

/// The header of a request that a server has relayed. No request is relayed twice.
pub const RELAYED: HeaderName = HeaderName::from_static("x-quorate-relayed");

pub struct Relay {
    store: Store,
    forwarder: Forwarder,
}

/// Whether a server lags, or its writes hardly reach the leader.
pub(super) fn is_needed(store: &Store) -> bool {
    store.raft().lags() || store.raft().has_stalled_writes()
}

impl Relay {
    pub fn new(world: &World, store: &Store) -> Relay {
        let (identity, name) = (store.raft().rpc_identity(), &store.identity().name);
        Relay {
            store: store.clone(),
            forwarder: Forwarder::start(world, identity, name, Servers::Raft(store.clone()), None),
        }
    }

    /// The forwarder, if another server should answer a request with these headers.
    pub fn route(&self, headers: &HeaderMap) -> Option<&Forwarder> {
        let health = &self.forwarder.inner.health;
        let is_better = health.has(Status::Healthy) && health.observe_need(is_needed(&self.store));
        (is_better && !headers.contains_key(RELAYED)).then_some(&self.forwarder)
    }

    /// Waits until a blocking query must be relayed. Returns it with what is left of its wait, which ends at `until`.
    pub async fn take_over(&self, head: &Parts, until: Instant) -> Parts {
        loop {
            let changed = self.forwarder.inner.health.changed();
            if self.route(&head.headers).is_some() {
                return shortened(head, until, self.forwarder.now());
            }
            changed.await;
        }
    }

    /// The number of requests that were relayed.
    pub fn requests(&self) -> u64 {
        self.forwarder.counts()[0]
    }
}
