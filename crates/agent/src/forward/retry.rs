//! Sends the copies of a request to the servers, for HTTP and for calls.
//!
//! `retry_state.rs` decides whether there is another copy, and `attempts.rs` where it goes. It goes to no further
//! server if it may have stopped some (`suspects.rs`).

use std::sync::atomic::Ordering::Relaxed;

use futures_util::FutureExt;
use quorate_base::probe;

use super::attempts::ServerAttempts;
use super::retry_state::{AttemptOutcome, RetryAction, RetryState};
use super::suspects::{RequestRisk, SuspectedServers};
use super::{Forwarder, ForwarderInner, ServerEndpoint, ServerListSource};
use crate::error::{Error, Result};
use crate::world::Instant;
use crate::{busy, limits};

/// How long a request looks for a server that does it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetryPolicy {
    /// Asks each server once, also after a refusal. For callers that have something else to try.
    EachServerOnce,
    /// Asks the servers again and again for [`limits::LEADER_WAIT`], until one does or refuses it.
    UntilLeaderWait,
}

/// What the forwarder knows of a request.
pub(super) struct RetryRule {
    /// Whether a second copy does no harm, even without a request id.
    pub harmless: bool,
    pub has_id: bool,
    /// Whether there can be a second copy at all. A body that is still arriving has none.
    pub whole: bool,
    pub risk: RequestRisk,
    pub retry: RetryPolicy,
    pub begun: Instant,
}

impl RetryRule {
    /// Sends copies with `attempt` until the request has an outcome.
    pub fn run<T, F>(
        &self,
        forwarder: &Forwarder,
        attempt: impl FnMut(ServerEndpoint) -> F,
    ) -> impl Future<Output = Result<T>>
    where
        F: Future<Output = AttemptOutcome<T>>,
    {
        let inner = &*forwarder.inner;
        inner.requests.fetch_add(1, Relaxed);
        let demand = (!forwarder.is_background).then(|| inner.demand.begin(self.begun));
        self.repeat(inner, attempt).inspect(move |result| {
            drop(demand);
            inner.failures.fetch_add(result.is_err().into(), Relaxed);
        })
    }

    /// Does what `RetryState` decides, and tells it each result, until the request has an outcome. A pass tries each
    /// server once.
    async fn repeat<T, F>(&self, inner: &ForwarderInner, mut attempt: impl FnMut(ServerEndpoint) -> F) -> Result<T>
    where
        F: Future<Output = AttemptOutcome<T>>,
    {
        let (mut repetition, mut suspects) = (RetryState::new(self), SuspectedServers::new(self.risk));
        let mut attempts = ServerAttempts::new(inner, self.is_repeatable());
        let mut action = repetition.begin_pass(inner.obstacle());
        loop {
            let ended = match action {
                RetryAction::Send => attempts.next(&suspects, &mut attempt).await,
                RetryAction::AwaitOpen => attempts.next_open().await,
                RetryAction::BeginPass { after_pause } => {
                    if after_pause {
                        inner.world.sleep(limits::FORWARD_RETRY).await;
                    }
                    attempts = ServerAttempts::new(inner, self.is_repeatable());
                    action = repetition.begin_pass(inner.obstacle());
                    continue;
                }
                RetryAction::Return(result) => return result,
                RetryAction::GiveUp(result) => return result.map_err(|error| explain(error, inner, &suspects)),
            };
            let now = inner.world.clock.now();
            // `None` means that the pass is over: no copy is open, and no further one is sent.
            action = match ended {
                Some((copy, outcome)) => {
                    // True for a blocking query whose server was still healthy well after its arrival.
                    let has_waited = suspects.has_survived(&copy);
                    // The server got the copy and gave no response, so the request may have crashed it.
                    if matches!(outcome, AttemptOutcome::Lost(_) | AttemptOutcome::Interrupted(_)) {
                        suspects.add(copy, now);
                    }
                    repetition.end_copy(outcome, has_waited, || inner.obstacle().is_some())
                }
                None => repetition.end_pass(now.since(self.begun) >= inner.world.entropy.timeout(limits::LEADER_WAIT)),
            };
        }
    }

    /// Whether a copy may follow one that was perhaps applied.
    pub fn is_repeatable(&self) -> bool {
        self.whole && (self.harmless || self.has_id)
    }
}

/// Adds to an error that the request was kept from some servers, if so, because it may have crashed another one.
fn explain(error: Error, inner: &ForwarderInner, suspects: &SuspectedServers) -> Error {
    const WITHHELD: &str = "The request goes to no further server, because it may be what has stopped a server";
    if inner.known().into_iter().all(|server| suspects.allows(server, std::iter::empty(), &inner.health)) {
        return error;
    }
    probe!("a request that may have stopped servers goes to no other");
    match (error, &inner.members) {
        // A relaying server reports that it is busy. After `Retry`, the agent in front of it would send the request to
        // the other servers itself.
        (Error::Retry(reason), ServerListSource::Raft(_)) => busy::relayed(format!("{reason}. {WITHHELD}")),
        (Error::Retry(reason), _) => Error::Retry(format!("{reason}. {WITHHELD}")),
        (Error::Unknown(reason), _) => Error::Unknown(format!("{reason}. {WITHHELD}")),
        (other, _) => other,
    }
}

pub(super) fn nobody() -> Error {
    Error::Retry("No known servers: this agent has found none, or all of them have failed".into())
}
