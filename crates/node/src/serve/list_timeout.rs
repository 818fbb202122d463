//! Bounds how long a streamed list keeps its view, and with it all rows that have been replaced since.

use std::sync::Arc;
use std::task::{Poll, Waker};

use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt};
use tokio::sync::oneshot;

use crate::error::{Error, Result};
use crate::limits;
use crate::sync::{Mutex, MutexExt};
use crate::world::World;

/// The same chunks for [`limits::LIST_TIMEOUT`], and an error from then on.
///
/// Nobody polls the body of a client that has stopped reading, so a task drops the chunks.
pub(crate) fn bounded<T: Send + 'static>(
    world: &World,
    chunks: BoxStream<'static, Result<T>>,
) -> impl Stream<Item = Result<T>> + Send + use<T> {
    let open = Arc::new(Mutex::new(Some((chunks, Waker::noop().clone()))));
    let watched = Arc::downgrade(&open);
    let (reading, finished) = oneshot::channel::<()>();
    let timeout = world.sleep(limits::LIST_TIMEOUT);
    world.spawn(async move {
        tokio::select! {
            biased;
            _ = finished => return,
            () = timeout => {}
        }
        if let Some((_chunks, reader)) = watched.upgrade().and_then(|open| open.locked().take()) {
            tracing::warn!(error = %too_slow(), "ended a response");
            reader.wake();
        }
    });
    stream::poll_fn(move |cx| {
        let _held = &reading;
        let mut open = open.locked();
        let Some((chunks, reader)) = &mut *open else { return Poll::Ready(Some(Err(too_slow()))) };
        reader.clone_from(cx.waker());
        chunks.poll_next_unpin(cx)
    })
}

pub(crate) fn too_slow() -> Error {
    let seconds = limits::LIST_TIMEOUT.as_secs();
    Error::Request(format!("the client has not read its list within {seconds} s: read it faster, or in parts"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::serve::testing::test_world;

    #[tokio::test]
    async fn a_reader_loses_its_view_at_the_timeout_without_being_polled() {
        let (world, clock) = test_world();
        let view = Arc::new(());
        let mut list = bounded(&world, stream::repeat(view.clone()).map(Ok).boxed());
        for (holders, is_open) in [(2, true), (1, false)] {
            clock.advance(limits::LIST_TIMEOUT / 2);
            tokio::task::yield_now().await;
            assert_eq!(Arc::strong_count(&view), holders);
            assert_eq!(list.next().await.unwrap().is_ok(), is_open);
        }
    }
}
