//! Drops the bodies of refused requests, and keeps permits until a response is sent.

use std::pin::Pin;
use std::time::Duration;

use axum::body::{Body, HttpBody};
use bytes::Bytes;
use http::HeaderMap;
use http::header::EXPECT;
use http_body_util::BodyExt;

use super::Response;
use crate::budget::BudgetPermit;
use crate::limits;
use crate::world::World;

/// How long the server reads a refused body.
const DRAIN_TIME: Duration = Duration::from_secs(2);

/// Drains the unread body of a refused request, so that its client gets to read the response, and returns `refusal`.
pub async fn refuse<E>(world: &World, headers: &HeaderMap, mut body: Body, refusal: E) -> E {
    if !headers.contains_key(EXPECT) {
        Box::pin(drain(world, Pin::new(&mut body))).await;
    }
    refusal
}

/// Drops what arrives of a refused body of any size for a while, so that its client gets to read the refusal. Reading
/// would tell a client with `Expect` to send its body.
pub fn discard(world: &World, headers: &HeaderMap, mut body: Body) {
    if headers.contains_key(EXPECT) || body.size_hint().upper().is_some_and(|size| size <= limits::SMALL_REQUEST as u64)
    {
        return;
    }
    let (task_world, draining) = (world.clone(), async move { while let Some(Ok(_)) = body.frame().await {} });
    world.spawn(async move { task_world.timeout(DRAIN_TIME, draining).await });
}

/// Reads a bounded part of a refused body and drops it, so that the client gets to read the refusal; see
/// [`limits::DRAIN_BYTES`]. A client with `Expect: 100-continue` has not sent its body yet, and does not need this.
pub async fn drain(world: &World, mut body: Pin<&mut Body>) {
    let draining = async {
        let mut drained = 0;
        while let Some(Ok(frame)) = body.frame().await {
            drained += frame.data_ref().map_or(0, Bytes::len);
            if drained > limits::DRAIN_BYTES {
                break;
            }
        }
    };
    world.timeout(DRAIN_TIME, draining).await;
}

/// Bytes that keep a permit until the connection has written them. A few bytes need none.
pub fn with_permit(bytes: Bytes, permit: BudgetPermit) -> Bytes {
    if bytes.len() <= limits::UNCOUNTED_BYTES { bytes } else { with_whole_permit(bytes, permit) }
}

/// Like `with_permit`, but keeps the permit even for a few bytes.
pub fn with_whole_permit(bytes: Bytes, permit: BudgetPermit) -> Bytes {
    struct Owner(Bytes, #[expect(dead_code, reason = "it is dropped with the bytes")] BudgetPermit);
    impl AsRef<[u8]> for Owner {
        fn as_ref(&self) -> &[u8] {
            &self.0
        }
    }
    if permit.is_free() { bytes } else { Bytes::from_owner(Owner(bytes, permit)) }
}

/// Keeps a value until the body of a response is sent or dropped.
pub fn holding<T: Send + 'static>(
    response: Response,
    held: T,
) -> hyper::Response<impl HttpBody<Data = Bytes, Error = axum::Error> + Send + 'static> {
    // The closure changes no error. It only makes the body own `held`.
    response.map(|body| {
        body.map_err(move |error| {
            let _ = &held;
            error
        })
    })
}
