//! Makes long responses on background threads, and meters their patterns and filters.
//!
//! On a worker, one long list would delay all other clients of that worker. Here clients take turns, one piece of work at
//! a time. The pieces of a request share one budget of steps. A piece stops when that is spent or nobody waits for it any
//! more, and its result is then dropped, so a search that was cut off is never taken for "no match".

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

use axum::body::Body;
use futures_util::stream;
use quorate_api::limits::REQUEST_STEPS;
use quorate_api::steps;
use quorate_budget::fair_queue::FairQueue;

use super::reply::HttpError;
use crate::budget::{BudgetAccount, BudgetClient, ClientHost};
use crate::error::Error;
use crate::http::HttpCall;
use crate::serve::view;
use crate::world::World;
use crate::{busy, limits};

/// A longer filter runs on a background thread, like one with a pattern, however few rows it tests.
const INLINE_FILTER: usize = 256;

pub fn busy() -> Error {
    busy::client_excess("Too many expensive reads wait on this server; repeat the request later")
}

fn exhausted() -> Error {
    Error::Request(format!(
        "The filter or pattern takes more than {} million steps: simplify it, or ask for fewer rows",
        REQUEST_STEPS / 1_000_000
    ))
}

/// Runs work on other threads, for one request or for the node itself.
#[derive(Clone)]
pub struct BackgroundRunner {
    pool: Arc<BackgroundPool>,
    client: BudgetClient,
    /// The steps that the request has left. Without a request, each piece has a whole budget.
    steps: Option<Arc<AtomicU64>>,
    /// Whether the request has a filter that can take long for a single row.
    is_costly: bool,
}

struct BackgroundPool {
    world: World,
    queue: FairQueue,
}

/// Stops a piece when its future is dropped.
struct CancelFlag(Arc<AtomicBool>);

impl Drop for CancelFlag {
    fn drop(&mut self) {
        self.0.store(true, Relaxed);
    }
}

impl HttpCall {
    /// Runs work with a permit of this request's client, and within this request's budget of steps.
    pub(in crate::http) fn offload(&self) -> BackgroundRunner {
        let filter = self.route.declares("filter").then(|| self.query.text("filter")).flatten();
        BackgroundRunner {
            pool: self.context.offload.pool.clone(),
            client: self.account.client(),
            steps: Some(self.steps.get_or_init(|| Arc::new(REQUEST_STEPS.into())).clone()),
            is_costly: filter.is_some_and(|text| text.len() > INLINE_FILTER || text.contains("matches")),
        }
    }
}

impl BackgroundRunner {
    /// Uses the world's threads for blocking work.
    pub fn new(world: &World) -> BackgroundRunner {
        BackgroundRunner::on(world, 1)
    }

    /// Runs work on the threads of `pool`.
    pub fn on(pool: &World, threads: usize) -> BackgroundRunner {
        // Two permits for each thread, so that a thread finds its next piece waiting. One client gets one permit less
        // than there are threads, so that it leaves a thread to the others.
        let queue = FairQueue::new(2 * threads.max(1), threads.saturating_sub(1).max(1));
        let pool = Arc::new(BackgroundPool { world: pool.clone(), queue });
        BackgroundRunner { pool, client: BudgetClient::Host(ClientHost::new(None, "")), steps: None, is_costly: false }
    }

    /// Runs one piece of work.
    ///
    /// # Errors
    /// 503 if it waits for [`limits::OFFLOAD_WAIT`] behind other work of its client. 400 if it runs out of steps.
    pub async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, HttpError> {
        let timeout = async { self.pool.world.sleep(limits::OFFLOAD_WAIT).await };
        // Boxed, because the future of a waiting query would have room for it.
        Ok(Box::pin(self.in_turn(timeout, work)).await?)
    }

    /// [`BackgroundRunner::run`] without a timeout, for a stream: it is delayed, and never refused.
    pub async fn run_eventually<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        Box::pin(self.in_turn(pending(), work)).await.ok()
    }

    /// [`BackgroundRunner::run`] if the work `is_long`, or the request has a costly filter. Otherwise it runs on this
    /// thread.
    ///
    /// # Errors
    /// The same.
    pub async fn run_if<T: Send + 'static>(
        &self,
        is_long: bool,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, HttpError> {
        if is_long || self.is_costly { self.run(work).await } else { Ok(work()) }
    }

    /// Tries work without side effects on this thread. After [`limits::INLINE_STEPS`], it starts again as
    /// [`BackgroundRunner::run`].
    ///
    /// # Errors
    /// The same.
    pub async fn run_if_costly<T: Send + 'static>(
        &self,
        work: impl Fn() -> T + Send + 'static,
    ) -> Result<T, HttpError> {
        if let Some(result) = steps::within(limits::INLINE_STEPS, &work) {
            return Ok(result);
        }
        self.run(work).await
    }

    /// A body of chunks. Each chunk is made after the client has taken the one before.
    pub fn body(&self, account: &BudgetAccount, chunks: impl Iterator<Item = Vec<u8>> + Send + 'static) -> Body {
        let offload = self.clone();
        let chunks = stream::try_unfold(chunks, move |mut chunks| {
            let offload = offload.clone();
            async move { offload.in_turn(pending(), move || chunks.next().map(|chunk| (chunk, chunks))).await }
        });
        Body::from_stream(view::evictable(account, Box::pin(chunks)))
    }

    /// Waits for the client's turn, runs the work within the steps that are left, and deducts those that it has spent.
    /// The permit lasts as long as the work, also if the client leaves.
    async fn in_turn<T: Send + 'static>(
        &self,
        timeout: impl Future<Output = ()>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Error> {
        let permit = self.pool.queue.take(self.client, timeout).await.ok_or_else(busy)?;
        let max_steps = self.steps.as_ref().map_or(REQUEST_STEPS, |left| left.load(Relaxed));
        // If this future is dropped, the flag stops the piece, or keeps it from starting.
        let cancel = CancelFlag(Arc::default());
        let cancelled = cancel.0.clone();
        let piece = move || {
            let _permit = permit;
            if cancelled.load(Relaxed) { (None, 0) } else { steps::metered(max_steps, Some(cancelled), work) }
        };
        let (result, spent) = self.pool.world.blocking(piece).await.map_err(|lost| Error::Retry(lost.to_string()))?;
        if let Some(left) = &self.steps {
            let _ = left.try_update(Relaxed, Relaxed, |left| Some(left.saturating_sub(spent)));
        }
        result.ok_or_else(exhausted)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::mpsc;
    use std::thread;
    use std::time::Duration;

    use futures_util::FutureExt;
    use http_body_util::BodyExt;

    use super::*;
    use crate::http::server::testing::test_account;
    use quorate_testkit::clock::test_world;

    fn request(node: &BackgroundRunner, client: &str, steps: u64) -> BackgroundRunner {
        BackgroundRunner {
            client: BudgetClient::Host(ClientHost::new(None, client)),
            steps: Some(Arc::new(steps.into())),
            ..node.clone()
        }
    }

    #[tokio::test]
    async fn the_pieces_of_a_request_share_its_steps() {
        let offload = request(&BackgroundRunner::new(&test_world().0), "a", 100);
        assert!(offload.run(|| steps::spend(60)).await.is_ok_and(|is_granted| is_granted));
        let refused = offload.run(|| steps::spend(60)).await.unwrap_err();
        assert_eq!(refused.into_response().status(), 400);
        let body = offload.body(&test_account(&test_world().0), (0..9).map(|_| vec![u8::from(steps::spend(30))]));
        assert!(body.collect().await.is_err());
    }

    #[tokio::test]
    async fn only_costly_work_leaves_its_thread() {
        let (offload, here) = (BackgroundRunner::new(&test_world().0), thread::current().id());
        for (needed, stays) in [(limits::INLINE_STEPS, true), (limits::INLINE_STEPS + 1, false)] {
            let done = offload.run_if_costly(move || (steps::spend(needed as usize), thread::current().id() == here));
            assert_eq!(done.await.ok(), Some((true, stays)));
        }
    }

    #[tokio::test]
    async fn endless_work_delays_only_its_own_client_and_stops_when_that_leaves() {
        let node = BackgroundRunner::new(&test_world().0);
        let (greedy, (began, has_begun)) = (request(&node, "greedy", u64::MAX), mpsc::channel());
        let endless = || {
            let began = began.clone();
            Box::pin(greedy.run(move || {
                let _ = began.send(());
                while steps::spend(1) {}
            }))
        };
        let mut queue = Vec::from_iter((0..10).map(|_| endless()));
        assert!(queue.iter_mut().all(|piece| piece.now_or_never().is_none()));
        has_begun.recv().unwrap();
        assert!(request(&node, "other", 0).run(|| ()).await.is_ok());
        drop(queue);
        assert!(greedy.run(|| ()).await.is_ok());
    }

    #[tokio::test]
    #[allow(clippy::disallowed_methods, reason = "real threads get real time to meet each other")]
    async fn chunks_are_made_on_other_threads_and_one_at_a_time() {
        let (world, _clock) = test_world();
        let offload = BackgroundRunner::new(&world);
        let (at_once, server) = (Arc::new(AtomicUsize::new(0)), thread::current().id());
        let body = || {
            let at_once = at_once.clone();
            offload.body(
                &test_account(&world),
                (0..20).map(move |number| {
                    assert_ne!(thread::current().id(), server);
                    assert_eq!(at_once.fetch_add(1, Ordering::SeqCst), 0, "another chunk is being made");
                    thread::sleep(Duration::from_millis(1));
                    at_once.fetch_sub(1, Ordering::SeqCst);
                    vec![number]
                }),
            )
        };
        // If the other thread panics, the body ends early with an error.
        let (one, other) = tokio::join!(body().collect(), body().collect());
        for body in [one, other] {
            assert_eq!(body.unwrap().to_bytes(), (0..20).collect::<Vec<u8>>());
        }
    }
}
