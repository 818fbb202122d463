//! Makes long answers on background threads.
//!
//! On a worker, one long list would delay all other clients of that worker. The answers take turns, one piece at a time.

use std::sync::Arc;

use axum::body::Body;
use futures_util::{TryStreamExt, stream};
use tokio::sync::Semaphore;

use super::reply::Failure;
use crate::error::Error;
use crate::limits;
use crate::serve::list_timeout;
use crate::world::{TaskLost, World};

pub fn busy() -> Error {
    Error::Busy("Too many expensive reads wait on this server; repeat the request later".into())
}

/// Runs work on other threads.
#[derive(Clone)]
pub struct Offload {
    world: World,
    turns: Arc<Semaphore>,
}

impl Offload {
    /// Uses one of the world's threads for blocking work.
    pub fn new(world: &World) -> Offload {
        Offload { world: world.clone(), turns: Arc::new(Semaphore::new(1)) }
    }

    /// Uses a pool. Each of its threads finds its next piece waiting.
    pub fn on(pool: &World, threads: usize) -> Offload {
        Offload { world: pool.clone(), turns: Arc::new(Semaphore::new((threads * 2).max(1))) }
    }

    /// Runs one piece of work.
    ///
    /// # Errors
    /// 503 if its turn does not come within [`limits::OFFLOAD_WAIT`].
    pub async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, Failure> {
        let turn =
            self.world.timeout(limits::OFFLOAD_WAIT, self.turns.clone().acquire_owned()).await.ok_or_else(busy)?;
        self.in_turn(turn, work).await.map_err(|lost| Failure::internal(lost.to_string()))
    }

    /// [`Offload::run`] if the work `is_long`. Otherwise it runs on this thread.
    ///
    /// # Errors
    /// The same.
    pub async fn run_if<T: Send + 'static>(
        &self,
        is_long: bool,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Failure> {
        if is_long { self.run(work).await } else { Ok(work()) }
    }

    /// A body of chunks. Each chunk is made after the client has taken the one before.
    pub fn body(&self, chunks: impl Iterator<Item = Vec<u8>> + Send + 'static) -> Body {
        let offload = self.clone();
        let chunks = stream::try_unfold(chunks, move |mut chunks| {
            let offload = offload.clone();
            async move {
                let turn = offload.turns.clone().acquire_owned().await;
                offload.in_turn(turn, move || chunks.next().map(|chunk| (chunk, chunks))).await
            }
        });
        let chunks = chunks.map_err(|lost| Error::Retry(lost.to_string()));
        Body::from_stream(list_timeout::bounded(&self.world, Box::pin(chunks)))
    }

    /// The turn lasts as long as the work, also if the client leaves.
    async fn in_turn<T: Send + 'static>(
        &self,
        turn: impl Send + 'static,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, TaskLost> {
        self.world.blocking(move || (work(), turn).0).await
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::thread;
    use std::time::Duration;

    use http_body_util::BodyExt;

    use super::*;
    use crate::serve::testing::test_world;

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
