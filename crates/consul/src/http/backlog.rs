//! Charges a forwarded stream to its client while that client is behind.
//!
//! This node receives up to one window of each stream in advance, and all windows share one link to the server. Most
//! streams are read at once, so reserving a window for each would allow only a few.

use std::pin::pin;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures_util::{FutureExt, stream};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use tokio::sync::mpsc;

use crate::budget::BudgetPermit;
use crate::error::Result;
use crate::world::World;

/// How long a client may lag behind a forwarded stream before the backlog is charged to its budget. One change can
/// reach thousands of streams.
const UNCHARGED_BACKLOG: Duration = Duration::from_secs(2);

type BodyFrameResult = Result<Frame<Bytes>, axum::Error>;

/// Wraps a forwarded stream. When the client falls behind, `acquire` takes the permit for the stream's window. If that
/// fails, the stream ends with the error, and the client can resume it after its last whole record.
pub(super) fn charged<F>(world: &World, body: Body, acquire: impl Fn() -> F + Send + 'static) -> Body
where
    F: Future<Output = Result<BudgetPermit>> + Send,
{
    let (task_world, (sender, mut receiver)) = (world.clone(), mpsc::channel(1));
    // A body that nobody reads is not polled, so only a task can notice the backlog.
    world.spawn(async move {
        tokio::select! {
            biased;
            () = sender.closed() => {}
            ended = forward(&task_world, body, &sender, acquire) => if let Err(refused) = ended {
                let _ = sender.send(Err(axum::Error::new(refused))).await;
            }
        }
    });
    Body::new(StreamBody::new(stream::poll_fn(move |cx| receiver.poll_recv(cx))))
}

/// Passes the frames on, burst by burst. A burst that the client does not take within `UNCHARGED_BACKLOG` holds a
/// permit until the client has caught up.
async fn forward<F>(
    world: &World,
    mut body: Body,
    sender: &mpsc::Sender<BodyFrameResult>,
    acquire: impl Fn() -> F,
) -> Result<()>
where
    F: Future<Output = Result<BudgetPermit>>,
{
    while let Some(first) = body.frame().await {
        let mut draining = pin!(drain(first, &mut body, sender));
        let is_open = match world.timeout(UNCHARGED_BACKLOG, &mut draining).await {
            Some(is_open) => is_open,
            None => {
                let _permit = acquire().await?;
                draining.await
            }
        };
        if !is_open {
            break;
        }
    }
    Ok(())
}

/// Sends frames until the client has all that have arrived. Returns whether more can come.
async fn drain(mut frame: BodyFrameResult, body: &mut Body, sender: &mpsc::Sender<BodyFrameResult>) -> bool {
    loop {
        let is_error = frame.is_err();
        if sender.send(frame).await.is_err() || is_error {
            return false;
        }
        match body.frame().now_or_never() {
            Some(Some(next)) => frame = next,
            Some(None) => return false,
            None => return true,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::future::ready;

    use tokio::task::yield_now;

    use super::*;
    use crate::error::Error;
    use quorate_testkit::clock::test_world;

    /// The server's end of a stream, and that of a client whose share is used up.
    fn open(world: &World) -> (mpsc::UnboundedSender<Result<&'static str, Infallible>>, Body) {
        let (server, mut sent) = mpsc::unbounded_channel();
        let body = Body::from_stream(stream::poll_fn(move |cx| sent.poll_recv(cx)));
        (server, charged(world, body, || ready(Err(Error::Busy("used up".into())))))
    }

    #[tokio::test]
    async fn without_room_a_stream_ends_only_if_its_client_stays_behind() {
        for (reads, is_ended) in [(0, true), (1, true), (4, false)] {
            let (world, clock) = test_world();
            let (server, mut client) = open(&world);
            for _ in 0..4 {
                (0..4).for_each(|_| server.send(Ok("event")).unwrap());
                yield_now().await;
                clock.advance(UNCHARGED_BACKLOG / 4);
                for _ in 0..reads {
                    client.frame().await.unwrap().unwrap();
                }
                yield_now().await;
            }
            assert_eq!(server.is_closed(), is_ended, "it reads {reads} of 4 events");
            drop(server);
            assert_eq!(client.collect().await.is_err(), is_ended);
        }
    }

    #[tokio::test]
    async fn a_quiet_stream_ends_with_its_client() {
        let (server, client) = open(&test_world().0);
        yield_now().await;
        drop(client);
        yield_now().await;
        assert!(server.is_closed());
    }
}
