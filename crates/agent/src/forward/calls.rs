//! Sends calls to a server. The row of a call says whether it may be repeated.

use std::time::Duration;

use bytes::Bytes;

use super::retry::{RetryPolicy, RetryRule};
use super::retry_state::AttemptOutcome;
use super::suspects::RequestRisk;
use super::{Forwarder, ServerEndpoint};
use crate::error::{Error, Result};
use crate::rpc::call::TypedCall;
use crate::rpc::{RetrySafety, RpcError};
use crate::state::RequestId;

/// Whether an encoded response is a success.
type SuccessPredicate<'a> = &'a (dyn Fn(&[u8]) -> bool + Sync);

impl Forwarder {
    /// A handle for periodic requests that no client waits for. They do not keep the agent from being idle
    /// (`demand.rs`).
    pub fn in_background(&self) -> Forwarder {
        Forwarder { is_background: true, ..self.clone() }
    }

    /// Sends a call to a server and returns its response. Each server has `timeout` for it.
    ///
    /// # Errors
    /// [`Error::Unknown`] if a server may have executed it. Otherwise the error of the last server.
    pub async fn invoke<C: TypedCall>(
        &self,
        request: &C::Request,
        timeout: Duration,
        retry: RetryPolicy,
    ) -> Result<C::Response> {
        let rule = self.rule(C::TYPE.repeat() == RetrySafety::Always, retry);
        C::decode_response(
            &self.forward(C::TYPE.number(), C::encode_request(request)?, timeout, rule, &|_| true).await?,
        )
    }
}

impl Forwarder {
    /// Sends a call that may be repeated with a request id. `request` puts the id into it, if there is one. `is_done`
    /// tells success from a refusal, which says nothing about another copy.
    ///
    /// # Errors
    /// As [`Forwarder::invoke`].
    pub(crate) async fn invoke_write<C: TypedCall>(
        &self,
        request: impl FnOnce(Option<RequestId>) -> C::Request,
        is_done: fn(&C::Response) -> bool,
        timeout: Duration,
    ) -> Result<C::Response> {
        const { assert!(matches!(C::TYPE.repeat(), RetrySafety::WithId)) };
        let write = self.inner.open_write();
        let body = C::encode_request(&request(write.as_ref().map(|write| write.id)))?;
        let rule = RetryRule { has_id: write.is_some(), ..self.rule(false, RetryPolicy::UntilLeaderWait) };
        let is_done = |body: &[u8]| C::decode_response(body).is_ok_and(|response| is_done(&response));
        C::decode_response(&self.forward(C::TYPE.number(), body, timeout, rule, &is_done).await?)
    }

    /// Sends a call that changes nothing to a server, and returns its response.
    ///
    /// # Errors
    /// The error of the last server.
    pub async fn call(&self, kind: u8, body: Bytes, deadline: Duration) -> Result<Bytes> {
        self.forward(kind, body, deadline, self.rule(true, RetryPolicy::EachServerOnce), &|_| true).await
    }

    /// The requests so far, and those that have failed.
    pub fn counts(&self) -> [u64; 2] {
        [&self.inner.requests, &self.inner.failures].map(|count| count.load(std::sync::atomic::Ordering::Relaxed))
    }

    fn rule(&self, harmless: bool, retry: RetryPolicy) -> RetryRule {
        RetryRule { harmless, has_id: false, whole: true, risk: RequestRisk::default(), retry, begun: self.now() }
    }

    /// Sends an encoded call to one server after the other, as often as `rule` allows.
    async fn forward(
        &self,
        kind: u8,
        body: Bytes,
        timeout: Duration,
        rule: RetryRule,
        is_done: SuccessPredicate<'_>,
    ) -> Result<Bytes> {
        let harmless = rule.harmless;
        let attempt = |(address, id): ServerEndpoint| {
            let (client, body) = (self.inner.pool.get(address, Some(id)), body.clone());
            async move { outcome(client.call(kind, body, timeout).await, harmless, is_done) }
        };
        rule.run(self, attempt).await
    }
}

/// Classifies the result of one copy of a call. `harmless` says that a second copy would do no harm.
fn outcome(response: Result<Bytes, RpcError>, harmless: bool, is_done: SuccessPredicate<'_>) -> AttemptOutcome<Bytes> {
    match response {
        Ok(body) if is_done(&body) => AttemptOutcome::Done(body),
        Ok(refusal) => AttemptOutcome::Refused(Ok(refusal)),
        Err(RpcError::Remote(error @ Error::Retry(_))) => AttemptOutcome::TryAnother(Err(error)),
        Err(RpcError::Remote(error @ (Error::Unknown(_) | Error::Bug(_)))) if !harmless => {
            AttemptOutcome::Unknown(Err(error))
        }
        Err(error @ (RpcError::Remote(_) | RpcError::TooLarge(_))) => AttemptOutcome::Refused(Err(error.into())),
        Err(error) if error.nothing_was_done() => AttemptOutcome::TryAnother(Err(error.into())),
        Err(error) if harmless => AttemptOutcome::Interrupted(error.into()),
        Err(error) => AttemptOutcome::Lost(error.into()),
    }
}
