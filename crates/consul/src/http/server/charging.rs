//! Charges responses to their clients until they are sent, because slow clients must not use up the memory that the
//! state needs.
//!
//! A response that is whole is made with [`make`]. Every other one passes [`metered`]. A [`MemoryReservation`] pays for
//! a body while it is being built.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use axum::body::Body;
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use http_body_util::BodyExt;
use hyper::body::{Body as _, Frame, SizeHint};

use super::reply::{HttpError, Response};
use crate::budget::BudgetResource::{self, Responses};
use crate::budget::{BudgetAccount, BudgetPermit};
use crate::limits;
use crate::serve::body::{with_permit, with_whole_permit};

/// Marks a response that has its permit.
#[derive(Clone)]
pub struct ChargedMarker;

/// Makes a response that can be made again, as reads can. If the client's share has no capacity for it, it is dropped,
/// and made again when there is. So waiting responses use no memory.
///
/// # Errors
/// 503 if there is no capacity for [`limits::BUDGET_WAIT`].
pub async fn make(account: &BudgetAccount, make: impl Fn() -> Response) -> Result<Response, HttpError> {
    make_with(account, || std::future::ready(Ok(make()))).await
}

/// [`make`] for a response that takes time.
///
/// # Errors
/// The same, and those of `make`.
pub async fn make_with<F>(account: &BudgetAccount, make: impl Fn() -> F) -> Result<Response, HttpError>
where
    F: Future<Output = Result<Response, HttpError>>,
{
    // The block drops a response that does not fit, before the wait for its permit.
    let size = {
        let response = make().await?;
        if response.extensions().get::<ChargedMarker>().is_some() {
            return Ok(response);
        }
        let size = size(&response);
        match account.try_acquire(Responses, size) {
            Some(permit) => return charged(response, permit),
            None => size,
        }
    };
    let permit = account.acquire(Responses, size).await?;
    charged(make().await?, permit)
}

fn size(response: &Response) -> usize {
    usize::try_from(response.body().size_hint().lower()).unwrap_or(usize::MAX)
}

/// Ties the permit to the bytes of a whole response, so that it is released when they have been sent.
fn charged(response: Response, permit: BudgetPermit) -> Result<Response, HttpError> {
    if size(&response) <= limits::UNCOUNTED_BYTES || response.extensions().get::<ChargedMarker>().is_some() {
        return Ok(response);
    }
    let (mut head, body) = response.into_parts();
    let whole = body.collect().now_or_never().and_then(Result::ok);
    let whole = whole.ok_or_else(|| HttpError::internal("bug: an answer is not in memory"))?;
    head.extensions.insert(ChargedMarker);
    Ok(Response::from_parts(head, Body::from(with_permit(whole.to_bytes(), permit))))
}

/// Charges memory that grows, one step after the other. Its first chunk is free.
pub struct MemoryReservation {
    account: BudgetAccount,
    resource: BudgetResource,
    bytes: usize,
    permits: Vec<BudgetPermit>,
}

impl MemoryReservation {
    pub fn new(account: &BudgetAccount, resource: BudgetResource) -> MemoryReservation {
        MemoryReservation { account: account.clone(), resource, bytes: 0, permits: Vec::new() }
    }

    /// What it has charged.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Raises the charge to this total, and returns whether the client's share has capacity for that. It charges only
    /// when the total is more than a chunk ahead, so small steps take no permit.
    pub fn grow_to(&mut self, bytes: usize) -> bool {
        if bytes > self.bytes + limits::LIST_CHUNK {
            let Some(permit) = self.account.try_acquire(self.resource, bytes - self.bytes) else { return false };
            self.permits.push(permit);
            self.bytes = bytes;
        }
        true
    }

    /// Appends to a buffer, if the share can take its whole allocation.
    pub fn append(&mut self, buffer: &mut Vec<u8>, piece: &[u8]) -> bool {
        let length = buffer.len() + piece.len();
        if length > buffer.capacity() {
            // Grow by a quarter. Doubling, as a `Vec` does, would use up the share when the body has half its size.
            let capacity = length + length / 4;
            if !self.grow_to(capacity) {
                return false;
            }
            buffer.reserve_exact(capacity - buffer.len());
        }
        buffer.extend_from_slice(piece);
        true
    }
}

/// Charges each piece of a response, and makes the next one only while the share has capacity. Without capacity, a
/// large response that `is_read` is refused. That of a write is sent anyway, because the write is done. `wait` is kept
/// as long as a stream lasts.
pub fn metered(response: Response, account: BudgetAccount, wait: BudgetPermit, is_read: bool) -> Response {
    let exact = response.body().size_hint().exact();
    if exact.is_some_and(|size| size <= limits::UNCOUNTED_BYTES as u64)
        || response.extensions().get::<ChargedMarker>().is_some()
    {
        return response;
    }
    if is_read && size(&response) > limits::CONNECTION_ALLOWANCE_BYTES && !account.has_capacity(Responses) {
        return HttpError::from(account.refuse(Responses)).into_response();
    }
    response.map(|body| Body::new(MeteredBody { body, account, capacity_wait: None, _wait: wait }))
}

struct MeteredBody {
    body: Body,
    account: BudgetAccount,
    capacity_wait: Option<BoxFuture<'static, ()>>,
    _wait: BudgetPermit,
}

impl hyper::body::Body for MeteredBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let MeteredBody { body, account, capacity_wait, .. } = &mut *self;
        if let Some(waiting) = capacity_wait {
            ready!(waiting.poll_unpin(cx));
            *capacity_wait = None;
        }
        let frame = ready!(Pin::new(&mut *body).poll_frame(cx));
        let charge = |bytes: Bytes| {
            let permit = account.charge(Responses, account.event_charge(bytes.len()));
            with_whole_permit(bytes, permit)
        };
        let frame = frame.map(|frame| frame.map(|frame| frame.map_data(charge)));
        // This frame goes out in any case. If the share is full now, the next poll first waits for capacity.
        if !body.is_end_stream() && !account.has_capacity(Responses) {
            let account = account.clone();
            *capacity_wait = Some(async move { account.wait_for_capacity(Responses).await }.boxed());
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::pin::pin;
    use std::sync::Arc;

    use futures_util::stream;

    use super::*;
    use crate::budget::{BudgetClient, ClientBudgets, ClientHost};
    use quorate_testkit::clock::test_world;

    fn account(budgets: &Arc<ClientBudgets>) -> BudgetAccount {
        budgets.connection().account(BudgetClient::Host(ClientHost::new(None, "")))
    }

    #[tokio::test]
    async fn large_answers_wait_for_each_other_and_not_for_ever() {
        let (world, clock) = test_world();
        let budgets = ClientBudgets::new(&world.with_memory_limit(4 << 30));
        let (account, held) = (account(&budgets), || budgets.usage(Responses).used);
        let memory = Arc::new(vec![7; limits::RESPONSE_BYTES]);
        struct Shared(Arc<Vec<u8>>);
        impl AsRef<[u8]> for Shared {
            fn as_ref(&self) -> &[u8] {
                &self.0
            }
        }
        let whole = || Response::new(Body::from(Bytes::from_owner(Shared(memory.clone()))));
        let first = make(&account, whole).await.unwrap();
        assert_eq!(held(), limits::RESPONSE_BYTES);
        assert!(make(&account, || Response::new(Body::from("small"))).await.is_ok(), "small ones take no room");
        let in_use = Arc::strong_count(&memory);
        let (mut second, mut third) = (pin!(make(&account, whole)), pin!(make(&account, whole)));
        assert!(second.as_mut().now_or_never().is_none());
        clock.advance(limits::BUDGET_WAIT / 2);
        assert!(third.as_mut().now_or_never().is_none());
        assert_eq!(Arc::strong_count(&memory), in_use, "who waits takes no memory");
        clock.advance(limits::BUDGET_WAIT / 2);
        assert!(second.now_or_never().expect("it has waited long enough").is_err());
        assert_eq!(first.into_body().collect().await.unwrap().to_bytes().len(), limits::RESPONSE_BYTES);
        assert!(third.now_or_never().expect("the room is free again").is_ok());
        assert_eq!(held(), 0);
    }

    #[tokio::test]
    async fn a_stream_waits_for_other_clients_only_for_a_while() {
        let (world, clock) = test_world();
        let budgets = ClientBudgets::new(&world.with_memory_limit(4 << 30));
        let other = budgets.connection().account(BudgetClient::Host(ClientHost::new(None, "other")));
        let _all = Vec::from_iter((0..300).map(|_| other.charge(Responses, limits::MIB)));
        let own = account(&budgets);
        let [mut first, mut again] = [&own, &other].map(|it| it.acquire_eventually(Responses, limits::MIB).boxed());
        assert!((&mut first).now_or_never().is_none() && (&mut again).now_or_never().is_none());
        clock.advance(limits::BUDGET_WAIT);
        assert!(first.now_or_never().is_some() && again.now_or_never().is_none());
    }

    #[test]
    fn a_stream_pauses_while_its_unsent_pieces_fill_the_share() {
        let budgets = ClientBudgets::new(&test_world().0.with_memory_limit(4 << 30));
        let (account, piece) = (account(&budgets), Bytes::from(vec![0; limits::MIB]));
        let large = || Response::new(Body::from(piece.clone()));
        let endless = Body::from_stream(stream::repeat(Ok::<_, Infallible>(piece.clone())));
        let mut body = metered(Response::new(endless), account.clone(), BudgetPermit::default(), true).into_body();
        let mut unsent = Vec::from_iter(std::iter::from_fn(|| body.frame().now_or_never()).take(1000));
        assert_eq!(unsent.len(), 96);
        let status = |is_read| metered(large(), account.clone(), BudgetPermit::default(), is_read).status().as_u16();
        assert_eq!([status(true), status(false)], [503, 200]);
        unsent.pop();
        assert!(body.frame().now_or_never().is_some());
    }
}
