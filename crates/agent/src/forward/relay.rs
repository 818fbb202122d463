//! The way from a server that lags to one that does not (R9).
//!
//! A server with a full disk, a slow link, or no link to the leader cannot serve its clients itself. So it acts
//! as a client agent of the other servers until it has caught up. It probes them only while it lags. If none of them is
//! better off, it responds itself. All protocols of a node share one [`LaggingServerRelay`].

use http::request::Parts;
use http::{HeaderMap, HeaderName};
use quorate_base::probe;

use super::health::ServerProbeStatus;
use super::read_key::with_wait;
use super::{Forwarder, ServerListSource};
use crate::raft::LagReason;
use crate::store::Store;
use crate::world::{Instant, World};

/// The header of a request that a server has relayed. No request is relayed twice.
pub const RELAYED: HeaderName = HeaderName::from_static("x-quorate-relayed");

pub struct LaggingServerRelay {
    store: Store,
    forwarder: Forwarder,
}

impl LaggingServerRelay {
    pub fn new(world: &World, store: &Store) -> LaggingServerRelay {
        let (identity, name) = (store.raft().rpc_identity(), &store.identity().name);
        LaggingServerRelay {
            store: store.clone(),
            forwarder: Forwarder::start(world, identity, name, ServerListSource::Raft(store.clone()), None, None),
        }
    }

    /// The forwarder to the other servers, if this server lags for a reason that `matters` accepts, and a probe has
    /// found another server healthy.
    pub(crate) fn diversion(&self, matters: fn(LagReason) -> bool) -> Option<&Forwarder> {
        let has_better = self.forwarder.inner.health.has(ServerProbeStatus::Healthy);
        (has_better && self.store.raft().lag().is_some_and(matters)).then_some(&self.forwarder)
    }

    /// Waits until there is a [`LaggingServerRelay::diversion`].
    pub(crate) async fn diverted(&self, matters: fn(LagReason) -> bool) {
        loop {
            self.store.raft().wait_for_lag(|lag| lag.is_some_and(matters)).await;
            let changed = self.forwarder.inner.health.changed();
            if self.forwarder.inner.health.has(ServerProbeStatus::Healthy) {
                return;
            }
            changed.await;
        }
    }

    /// The forwarder, if another server should serve a request with these headers.
    pub fn route(&self, headers: &HeaderMap) -> Option<&Forwarder> {
        self.diversion(|_| true).filter(|_| !headers.contains_key(RELAYED))
    }

    /// Waits until a blocking query must be relayed. Returns it with what is left of its wait, which ends at `until`.
    pub async fn take_over(&self, head: &Parts, until: Instant) -> Parts {
        if head.headers.contains_key(RELAYED) {
            return std::future::pending().await;
        }
        self.diverted(|_| true).await;
        probe!("a lagging server relays a query that already waits");
        with_wait(head, until.since(self.forwarder.now()))
    }

    /// The number of requests that were relayed.
    pub fn requests(&self) -> u64 {
        self.forwarder.counts()[0]
    }
}
