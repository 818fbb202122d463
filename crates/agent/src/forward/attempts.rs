//! Tries one request at the servers, the best one first.
//!
//! A request that may be repeated is hedged: when [probes](super::health) find a better server than the one where it
//! waits, a copy goes there. The first copy stays open, so a server that was only slow can still respond.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

use quorate_base::probe;

use super::suspects::{Dispatch, Suspects};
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
    copy: Dispatch,
    outcome: Pin<Box<F>>,
}

impl<'a, F: Future> Attempts<'a, F> {
    pub fn new(inner: &'a Inner, hedged: bool) -> Self {
        Attempts { inner, hedged, tried: Vec::new(), open: Vec::new() }
    }

    /// The next attempt that ends, and its outcome. `None` when all servers were tried that `suspects` allows.
    pub async fn next(
        &mut self,
        suspects: &Suspects,
        mut start: impl FnMut(Server) -> F,
    ) -> Option<(Dispatch, F::Output)> {
        let (inner, health) = (self.inner, &self.inner.health);
        let mut changed = health.changed();
        let mut candidate =
            inner.servers().into_iter().find(|server| !self.tried.contains(server) && self.allows(suspects, *server));
        loop {
            if let Some(server) = candidate
                && self.open.iter().all(|open| health.prefers(server, open.copy.server))
            {
                if !self.tried.contains(&server) {
                    self.tried.push(server);
                }
                probe!(!self.open.is_empty(), "a request is hedged at a better server");
                debug_assert!(self.hedged || self.open.is_empty(), "R3: a write without an id is at two servers");
                let copy = Dispatch::new(health, server, inner.world.clock.now());
                self.open.push(Attempt { copy, outcome: Box::pin(start(server)) });
            }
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

    fn allows(&self, suspects: &Suspects, server: Server) -> bool {
        suspects.allows(server, self.open.iter().map(|open| &open.copy), &self.inner.health)
    }

    /// Like [`Attempts::next`], but starts no attempt.
    pub async fn next_open(&mut self) -> Option<(Dispatch, F::Output)> {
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
