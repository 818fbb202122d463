//! Tries one request at the servers, the best one first.
//!
//! A request that may be repeated is hedged: when [probes](super::health) find a better server than the one where it
//! waits, a copy goes there. The first copy stays open, so a server that was only slow can still respond.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

use quorate_base::probe;

use super::suspects::{DispatchedRequest, SuspectedServers};
use super::{ForwarderInner, ServerEndpoint};

/// One pass over the servers. Dropping it cancels the open attempts.
pub(super) struct ServerAttempts<'a, F> {
    inner: &'a ForwarderInner,
    hedged: bool,
    tried: Vec<ServerEndpoint>,
    /// At most one for each server.
    open: Vec<ServerAttempt<F>>,
}

struct ServerAttempt<F> {
    copy: DispatchedRequest,
    outcome: Pin<Box<F>>,
}

impl<'a, F: Future> ServerAttempts<'a, F> {
    pub fn new(inner: &'a ForwarderInner, hedged: bool) -> Self {
        ServerAttempts { inner, hedged, tried: Vec::new(), open: Vec::new() }
    }

    /// Sends a copy of the request with `start`, and returns the next copy that ends, with its outcome. `None` when no
    /// copy is open, and all servers that `suspects` allows were tried.
    pub async fn next(
        &mut self,
        suspects: &SuspectedServers,
        mut start: impl FnMut(ServerEndpoint) -> F,
    ) -> Option<(DispatchedRequest, F::Output)> {
        let (inner, health) = (self.inner, &self.inner.health);
        let mut changed = health.changed();
        let mut candidate =
            inner.servers().into_iter().find(|server| !self.tried.contains(server) && self.allows(suspects, *server));
        loop {
            // The candidate gets a copy if none is open, or if probes rank it above every server that has one.
            if let Some(server) = candidate
                && self.open.iter().all(|open| health.prefers(server, open.copy.server))
            {
                if !self.tried.contains(&server) {
                    self.tried.push(server);
                }
                probe!(!self.open.is_empty(), "a request is hedged at a better server");
                debug_assert!(self.hedged || self.open.is_empty(), "R3: a write without an id is at two servers");
                let copy = DispatchedRequest::new(health, server, inner.world.clock.now());
                self.open.push(ServerAttempt { copy, outcome: Box::pin(start(server)) });
            }
            // Wait for a copy to end. A hedged request also wakes when a server's status changes, and chooses again.
            let hedged = self.hedged;
            tokio::select! {
                biased;
                outcome = self.next_open() => return outcome,
                () = changed, if hedged => {}
            }
            changed = health.changed();
            // A query can wait for minutes, so a server that has failed it may be the best one by now.
            candidate = inner.servers().first().copied().filter(|server| self.allows(suspects, *server));
        }
    }

    fn allows(&self, suspects: &SuspectedServers, server: ServerEndpoint) -> bool {
        suspects.allows(server, self.open.iter().map(|open| &open.copy), &self.inner.health)
    }

    /// Like [`ServerAttempts::next`], but starts no attempt.
    pub async fn next_open(&mut self) -> Option<(DispatchedRequest, F::Output)> {
        poll_fn(|cx| {
            for position in 0..self.open.len() {
                if let Poll::Ready(outcome) = self.open[position].outcome.as_mut().poll(cx) {
                    return Poll::Ready(Some((self.open.remove(position).copy, outcome)));
                }
            }
            if self.open.is_empty() { Poll::Ready(None) } else { Poll::Pending }
        })
        .await
    }
}
