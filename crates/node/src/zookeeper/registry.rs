//! The connections of this server that have a session, for the words `cons` and `stat`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::wire::Hello;
use crate::sync::{Mutex, MutexExt};
use crate::world::WallTime;

#[derive(Default)]
pub(super) struct Registry {
    next_id: AtomicU64,
    connections: Mutex<BTreeMap<u64, Arc<ConnectionStats>>>,
}

pub(super) struct ConnectionStats {
    peer: SocketAddr,
    session: i64,
    timeout: i32,
    established: WallTime,
    received: AtomicU64,
    replied: AtomicU64,
    events: AtomicU64,
}

/// The connection is listed until this is dropped.
pub(super) struct Registration<'a> {
    registry: &'a Registry,
    id: u64,
    pub stats: Arc<ConnectionStats>,
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        self.registry.connections.locked().remove(&self.id);
    }
}

impl Registry {
    /// `hello` is the server's response to the handshake, which counts as the first request.
    pub fn register(&self, peer: SocketAddr, hello: &Hello, established: WallTime) -> Registration<'_> {
        let Hello { session, timeout, .. } = *hello;
        let stats = Arc::new(ConnectionStats {
            peer,
            session,
            timeout,
            established,
            received: 1.into(),
            replied: 1.into(),
            events: 0.into(),
        });
        let id = self.next_id.fetch_add(1, Relaxed);
        self.connections.locked().insert(id, stats.clone());
        Registration { registry: self, id, stats }
    }

    /// The oldest first.
    pub fn list(&self) -> Vec<Arc<ConnectionStats>> {
        self.connections.locked().values().cloned().collect()
    }
}

impl ConnectionStats {
    pub fn receive(&self, requests: usize) {
        self.received.fetch_add(requests as u64, Relaxed);
    }

    pub fn reply(&self) {
        self.replied.fetch_add(1, Relaxed);
    }

    pub fn send_events(&self, events: usize) {
        self.events.fetch_add(events as u64, Relaxed);
    }

    /// The line of `stat`, or with the session that of `cons`.
    pub fn line(&self, with_session: bool) -> String {
        let ConnectionStats { peer, session, timeout, established, .. } = self;
        let replied = self.replied.load(Relaxed);
        let received = self.received.load(Relaxed);
        let queued = received.saturating_sub(replied);
        let sent = replied + self.events.load(Relaxed);
        let details = with_session.then(|| format!(",sid={session:#x},est={},to={timeout}", established.0));
        format!(" /{peer}[1](queued={queued},recved={received},sent={sent}{})\n", details.unwrap_or_default())
    }
}
