//! Limits the memory of large answers that clients have not read yet. All of them together have one bound, because a
//! thousand slow clients must not use up the memory that the state needs.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::body::Body;
use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::{Body as _, Frame, SizeHint};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::reply::{Failure, Response};
use crate::error::Error;
use crate::limits::{self, KIB};
use crate::world::World;

/// The free room for such answers, in units of [`UNIT`].
#[derive(Clone)]
pub struct Held(Arc<Semaphore>);

/// Answers smaller than this are not counted.
const UNIT: usize = 256 * KIB;
const UNITS: usize = limits::HELD_ANSWERS / UNIT;

impl Default for Held {
    fn default() -> Self {
        Held(Arc::new(Semaphore::new(UNITS)))
    }
}

impl Held {
    /// Makes an answer that can be made again, as reads can. Its room is free again when the client has read the answer
    /// or has gone. If there is no room, the answer is dropped, and made again when there is. So waiting answers use no
    /// memory.
    ///
    /// # Errors
    /// 503 if there is no room for [`limits::HELD_WAIT`].
    pub async fn make(&self, world: &World, make: impl Fn() -> Response) -> Result<Response, Failure> {
        self.make_with(world, || std::future::ready(Ok(make()))).await
    }

    /// [`Held::make`] for an answer that takes time.
    ///
    /// # Errors
    /// The same, and those of `make`.
    pub async fn make_with<F>(&self, world: &World, make: impl Fn() -> F) -> Result<Response, Failure>
    where
        F: Future<Output = Result<Response, Failure>>,
    {
        let units = {
            let response = make().await?;
            let units = units(&response);
            match self.0.clone().try_acquire_many_owned(units) {
                Ok(_) if units == 0 => return Ok(response),
                Ok(room) => return sent(response, room).await,
                Err(_) => units,
            }
        };
        let room = self.room(world, units).await?;
        sent(make().await?, room).await
    }

    /// Waits for room for an answer of this size. The room is free again when the result is dropped.
    ///
    /// # Errors
    /// [`Error::Busy`] if there is none for [`limits::HELD_WAIT`].
    pub async fn reserve(&self, world: &World, size: usize) -> Result<Option<OwnedSemaphorePermit>, Error> {
        match u32::try_from(UNITS.min(size / UNIT)).unwrap_or(u32::MAX) {
            0 => Ok(None),
            units => self.room(world, units).await.map(Some),
        }
    }

    /// The approximate number of bytes that clients have not read yet.
    pub fn bytes(&self) -> usize {
        UNITS.saturating_sub(self.0.available_permits()) * UNIT
    }

    async fn room(&self, world: &World, units: u32) -> Result<OwnedSemaphorePermit, Error> {
        match world.timeout(limits::HELD_WAIT, self.0.clone().acquire_many_owned(units)).await {
            Some(Ok(room)) => Ok(room),
            _ => {
                let text = "Too many large answers wait for clients that read slowly; repeat the request later";
                Err(Error::Busy(text.into()))
            }
        }
    }
}

/// The room that an answer needs. Even the largest answer fits if no other is there.
fn units(response: &Response) -> u32 {
    let size = response.body().size_hint().lower();
    u32::try_from(UNITS).unwrap_or(u32::MAX).min(u32::try_from(size / UNIT as u64).unwrap_or(u32::MAX))
}

async fn sent(response: Response, room: OwnedSemaphorePermit) -> Result<Response, Failure> {
    let (head, body) = response.into_parts();
    let rest = body.collect().await.map_err(|error| Failure::internal(error.to_string()))?.to_bytes();
    Ok(Response::from_parts(head, Body::new(Sent { rest, _room: room })))
}

/// A body that is sent in pieces. The unsent part stays here and counts.
struct Sent {
    rest: Bytes,
    _room: OwnedSemaphorePermit,
}

impl hyper::body::Body for Sent {
    type Data = Bytes;
    type Error = std::convert::Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let next = self.rest.len().min(limits::LIST_CHUNK);
        Poll::Ready((next > 0).then(|| Ok(Frame::data(self.rest.split_to(next)))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.rest.len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;
    use crate::http::testing::test_world;

    #[tokio::test]
    async fn large_answers_wait_for_each_other_and_not_for_ever() {
        let (world, clock) = test_world();
        let held = Held::default();
        let memory = Arc::new(vec![7; limits::HELD_ANSWERS]);
        struct Shared(Arc<Vec<u8>>);
        impl AsRef<[u8]> for Shared {
            fn as_ref(&self) -> &[u8] {
                &self.0
            }
        }
        let whole = || Response::new(Body::from(Bytes::from_owner(Shared(memory.clone()))));
        let first = held.make(&world, whole).await.unwrap();
        assert_eq!(held.bytes(), limits::HELD_ANSWERS);
        assert!(held.make(&world, || Response::new(Body::from("small"))).await.is_ok(), "small ones take no room");
        let in_use = Arc::strong_count(&memory);
        let (mut second, mut third) = (pin!(held.make(&world, whole)), pin!(held.make(&world, whole)));
        assert!(second.as_mut().now_or_never().is_none());
        clock.advance(limits::HELD_WAIT / 2);
        assert!(third.as_mut().now_or_never().is_none());
        assert_eq!(Arc::strong_count(&memory), in_use, "who waits takes no memory");
        clock.advance(limits::HELD_WAIT / 2);
        assert!(second.now_or_never().expect("it has waited long enough").is_err());
        assert_eq!(first.into_body().collect().await.unwrap().to_bytes().len(), limits::HELD_ANSWERS);
        assert!(third.now_or_never().expect("the room is free again").is_ok());
        assert_eq!(held.bytes(), 0);
    }
}
