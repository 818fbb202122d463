//! Tries one request at the servers, the best one first.
//!
//! A request that may be repeated is hedged: when [probes](super::health) find a better server than the one where it
//! waits, a copy goes there. The first copy stays open, so a server that was only slow can still respond.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;

use super::{Inner, Server};

/// One pass over the servers. Dropping it cancels the open attempts.
pub(super) struct Attempts<'a, F> {
    inner: &'a Inner,
    hedged: bool,
    tried: Vec<Server>,
    /// At most one for each server.
    open: Vec<Attempt<F>>,
}

struct Attempt<F> {
    server: Server,
    outcome: Pin<Box<F>>,
    _tracked: Arc<()>,
}

impl<'a, F: Future> Attempts<'a, F> {
    pub fn new(inner: &'a Inner, hedged: bool) -> Self {
        Attempts { inner, hedged, tried: Vec::new(), open: Vec::new() }
    }

    /// The outcome of the next attempt that ends. `None` when all servers were tried.
    pub async fn next(&mut self, mut start: impl FnMut(Server) -> F) -> Option<F::Output> {
        let (inner, health) = (self.inner, &self.inner.health);
        let mut changed = health.changed();
        let mut candidate = inner.servers().into_iter().find(|server| !self.tried.contains(server));
        loop {
            if let Some(server) = candidate
                && self.open.iter().all(|open| health.prefers(server, open.server))
            {
                if !self.tried.contains(&server) {
                    self.tried.push(server);
                }
                self.open.push(Attempt { server, outcome: Box::pin(start(server)), _tracked: health.track(server) });
            }
            let hedged = self.hedged;
            tokio::select! {
                biased;
                outcome = self.next_open() => return outcome,
                () = changed, if hedged => {}
            }
            changed = health.changed();
            // A query can wait for minutes, so a server that has failed it may be the best one by now.
            candidate = inner.servers().first().copied();
        }
    }

    /// Like [`Attempts::next`], but starts no attempt.
    pub async fn next_open(&mut self) -> Option<F::Output> {
        poll_fn(|cx| {
            for position in 0..self.open.len() {
                if let Poll::Ready(outcome) = self.open[position].outcome.as_mut().poll(cx) {
                    self.open.remove(position);
                    return Poll::Ready(Some(outcome));
                }
            }
            if self.open.is_empty() { Poll::Ready(None) } else { Poll::Pending }
        })
        .await
    }
}
