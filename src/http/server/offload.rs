//! Makes the bodies of long answers on another thread.
//!
//! On the main thread, one long list would delay all other clients. Only one chunk is made at a time for all answers
//! together, so that long lists use at most one processor.

use std::sync::Arc;

use axum::body::Body;
use futures_util::stream;
use tokio::sync::Mutex;

use crate::world::{TaskLost, World};

/// Makes chunks on other threads.
#[derive(Clone)]
pub struct Offload {
    world: World,
    turn: Arc<Mutex<()>>,
}

impl Offload {
    /// Uses the world's threads for blocking work.
    pub fn new(world: &World) -> Offload {
        Offload { world: world.clone(), turn: Arc::default() }
    }

    /// Runs one piece of work.
    pub async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, TaskLost> {
        let _turn = self.turn.lock().await;
        self.world.blocking(work).await
    }

    /// A body of chunks. Each chunk is made after the client has taken the one before.
    pub fn body(&self, chunks: impl Iterator<Item = Vec<u8>> + Send + 'static) -> Body {
        let offload = self.clone();
        Body::from_stream(stream::try_unfold(chunks, move |mut chunks| {
            let Offload { world, turn } = offload.clone();
            async move {
                let _turn = turn.lock().await;
                world.blocking(move || chunks.next().map(|chunk| (chunk, chunks))).await
            }
        }))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::thread;
    use std::time::Duration;

    use http_body_util::BodyExt;

    use super::*;
    use crate::http::testing::test_world;

    #[tokio::test]
    #[allow(clippy::disallowed_methods, reason = "real threads get real time to meet each other")]
    async fn chunks_are_made_on_other_threads_and_one_at_a_time() {
        let (world, _clock) = test_world();
        let offload = Offload::new(&world);
        let (at_once, server) = (Arc::new(AtomicUsize::new(0)), thread::current().id());
        let body = || {
            let at_once = at_once.clone();
            offload.body((0..20).map(move |number| {
                assert_ne!(thread::current().id(), server);
                assert_eq!(at_once.fetch_add(1, Ordering::SeqCst), 0, "another chunk is being made");
                thread::sleep(Duration::from_millis(1));
                at_once.fetch_sub(1, Ordering::SeqCst);
                vec![number]
            }))
        };
        // If the other thread panics, the body ends early with an error.
        let (one, other) = tokio::join!(body().collect(), body().collect());
        for body in [one, other] {
            assert_eq!(body.unwrap().to_bytes(), (0..20).collect::<Vec<u8>>());
        }
    }
}
