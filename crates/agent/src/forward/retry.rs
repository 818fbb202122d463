//! The one rule by which a request goes to another server, for HTTP and for calls.
//!
//! A request goes on if nothing was done. If its outcome is unknown, it goes on only if a second copy does no harm:
//! because it changes nothing, or because it has a request id (R3). It does not go on if it may have stopped its servers
//! (`suspects.rs`).

use std::sync::atomic::Ordering::Relaxed;

use futures_util::TryFutureExt;
use quorate_base::internal::probe;

use super::attempts::Attempts;
use super::suspects::{Risk, Suspects};
use super::{Inner, Server, Servers};
use crate::error::{Error, Result};
use crate::limits;
use crate::world::Instant;

/// How long a request looks for a server that does it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Retry {
    /// Asks each server once, also after a refusal. For callers that have something else to try.
    EachServerOnce,
    /// Asks the servers again and again for [`limits::LEADER_WAIT`], until one does or refuses it.
    UntilLeaderWait,
}

/// What became of one copy of a request.
pub(super) enum Outcome<T> {
    Done(T),
    /// Nothing was done that matters, and another server may be able to do it.
    Elsewhere(Result<T>),
    /// The server cannot reach the datacenter of the request. Each other server is asked once.
    Unreachable(Result<T>),
    /// The server has refused it.
    Refused(Result<T>),
    /// The server does not know whether it was done.
    Unknown(Result<T>),
    /// It may have been done, but the response was lost.
    Lost(Error),
    /// The same for a request that changes nothing.
    Interrupted(Error),
}

/// What the forwarder knows of a request.
pub(super) struct Rule {
    /// Whether a second copy does no harm, even without a request id.
    pub harmless: bool,
    pub has_id: bool,
    /// Whether there can be a second copy at all. A body that is still arriving has none.
    pub whole: bool,
    pub risk: Risk,
    pub retry: Retry,
    pub begun: Instant,
}

impl Rule {
    /// Sends copies with `attempt` until the request has an outcome.
    pub fn run<T, F>(&self, inner: &Inner, attempt: impl FnMut(Server) -> F) -> impl Future<Output = Result<T>>
    where
        F: Future<Output = Outcome<T>>,
    {
        inner.requests.fetch_add(1, Relaxed);
        self.repeat(inner, attempt).inspect_err(|_| _ = inner.failures.fetch_add(1, Relaxed))
    }

    async fn repeat<T, F>(&self, inner: &Inner, mut attempt: impl FnMut(Server) -> F) -> Result<T>
    where
        F: Future<Output = Outcome<T>>,
    {
        let repeatable = self.whole && (self.harmless || self.has_id);
        let once = self.retry == Retry::EachServerOnce;
        // The outcome of a copy that may have been applied. Only the success of another copy overrides it, because a
        // server can refuse a copy before it looks at its id.
        let mut unknown = None;
        let mut suspects = Suspects::new(self.risk);
        let mut has_spare_pass = true;
        loop {
            if let Some(down) = inner.unreachable() {
                return unknown.unwrap_or(Err(down));
            }
            let mut attempts = Attempts::new(inner, repeatable);
            let (mut last, mut retry, mut again) = (Err(nobody()), true, !once);
            let mut has_waited = false;
            while let Some((copy, outcome)) = match retry {
                true => attempts.next(&suspects, &mut attempt).await,
                false => attempts.next_open().await,
            } {
                has_waited = suspects.has_survived(&copy);
                debug_assert!(
                    repeatable || unknown.is_none(),
                    "R3: a write without an id was repeated after it may have been done"
                );
                probe!(
                    self.has_id && matches!(outcome, Outcome::Lost(_)),
                    "a forwarded write with a request id loses its response"
                );
                probe!(
                    !repeatable && matches!(outcome, Outcome::Lost(_)),
                    "a forwarded write without a request id loses its response"
                );
                probe!(
                    unknown.is_some() && matches!(outcome, Outcome::Done(_)),
                    "a second copy of a forwarded write succeeds"
                );
                probe!(
                    matches!(outcome, Outcome::Unknown(_)),
                    "a server does not know the outcome of a forwarded write"
                );
                probe!(
                    has_waited && matches!(outcome, Outcome::Interrupted(_)),
                    "a forwarded blocking query loses its server"
                );
                if matches!(outcome, Outcome::Lost(_) | Outcome::Interrupted(_)) {
                    suspects.add(copy, inner.world.clock.now());
                }
                match outcome {
                    Outcome::Done(response) => return Ok(response),
                    Outcome::Elsewhere(refusal) => last = if retry { refusal } else { last },
                    Outcome::Interrupted(error) => last = if retry { Err(error) } else { last },
                    Outcome::Unreachable(refusal) => (last, again) = (if retry { refusal } else { last }, false),
                    // No open copy of a read has to be waited for.
                    Outcome::Refused(refusal) if self.harmless && !once => return refusal,
                    Outcome::Refused(refusal) => (last, retry) = (refusal, retry && once),
                    Outcome::Unknown(response) => (unknown, retry) = (Some(response), false),
                    Outcome::Lost(error) => (unknown, retry) = (Some(Err(error)), retry && repeatable),
                }
                retry &= self.whole && inner.unreachable().is_none();
            }
            // A rolling restart ends a blocking query at each server in turn, and by then the first one is back.
            if again && retry && has_waited && std::mem::take(&mut has_spare_pass) {
                continue;
            }
            if !again
                || !retry
                || inner.world.clock.now().since(self.begun) >= inner.world.entropy.timeout(limits::LEADER_WAIT)
            {
                return unknown.unwrap_or(last).map_err(|error| explain(error, inner, &suspects));
            }
            inner.world.sleep(limits::FORWARD_RETRY).await;
        }
    }
}

/// Says so if a server was left out to protect it.
fn explain(error: Error, inner: &Inner, suspects: &Suspects) -> Error {
    const WITHHELD: &str = "The request goes to no further server, because it may be what has stopped a server";
    if inner.known().into_iter().all(|server| suspects.allows(server, std::iter::empty(), &inner.health)) {
        return error;
    }
    probe!("a request that may have stopped servers goes to no other");
    match (error, &inner.members) {
        // After `Retry`, an agent in front of this server would try the others itself.
        (Error::Retry(why), Servers::Raft(_)) => Error::Busy(format!("{why}. {WITHHELD}")),
        (Error::Retry(why), _) => Error::Retry(format!("{why}. {WITHHELD}")),
        (Error::Unknown(why), _) => Error::Unknown(format!("{why}. {WITHHELD}")),
        (other, _) => other,
    }
}

pub(super) fn nobody() -> Error {
    Error::Retry("No known servers: this agent has found none, or all of them have failed".into())
}
