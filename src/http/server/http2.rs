//! Serves a connection whose client has chosen HTTP/2.
//!
//! One task runs the connection and all its streams. So a batch of answers wakes one task, and leaves with one write.

use std::convert::Infallible;
use std::future::poll_fn;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::Poll;

use axum::body::Body;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use http::header::HOST;
use http::{HeaderValue, Request, Uri};
use hyper::body::Incoming;
use hyper::rt::Executor;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::sync::watch;
use tokio::task::unconstrained;

use super::cork::Cork;
use super::listener::{Answers, Client, holding};
use crate::limits;
use crate::sync::{Mutex, PoisonError};
use crate::world::{BoxStream, World};

/// What has ended.
#[derive(PartialEq)]
enum Ended {
    Stream,
    Connection,
}

/// The streams that hyper has accepted, and that do not run yet.
#[derive(Clone, Default)]
struct Accepted(Arc<Mutex<Vec<BoxFuture<'static, Ended>>>>);

impl<F: Future + Send + 'static> Executor<F> for Accepted {
    fn execute(&self, stream: F) {
        // A panic resets only its own stream.
        let stream = AssertUnwindSafe(stream).catch_unwind().map(|_| Ended::Stream).boxed();
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(stream);
    }
}

pub(super) async fn serve<R: Answers>(
    world: World,
    router: Arc<R>,
    stopping: watch::Receiver<bool>,
    client: Client,
    stream: BoxStream,
) {
    let (accepted, cork) = (Accepted::default(), Cork::new(stream));
    let connection = run_connection(world.clone(), router, stopping, client, cork.clone(), accepted.clone());
    let mut connection = pin!(connection);
    // A socket keeps only one waker for writing. So one future does all the writing.
    let connection = poll_fn(|cx| {
        let has_ended = connection.as_mut().poll(cx).is_ready();
        // The streams may have used up this task's turn.
        let sent = unconstrained(poll_fn(|cx| cork.poll_send(&world, cx))).poll_unpin(cx);
        if has_ended || matches!(sent, Poll::Ready(Err(_))) { Poll::Ready(Ended::Connection) } else { Poll::Pending }
    });
    let mut running = FuturesUnordered::from_iter([connection.boxed()]);
    poll_fn(|cx| {
        while let Poll::Ready(Some(ended)) = running.poll_next_unpin(cx) {
            if ended == Ended::Connection {
                return Poll::Ready(());
            }
        }
        let mut new = accepted.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !new.is_empty() {
            running.extend(new.drain(..));
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    })
    .await;
}

/// Reads and writes frames until the client leaves, the connection is idle, or the server stops.
async fn run_connection<R: Answers>(
    world: World,
    router: Arc<R>,
    mut stopping: watch::Receiver<bool>,
    client: Client,
    stream: Cork,
    accepted: Accepted,
) {
    // Each open request holds a reference.
    let was_used = Arc::new(AtomicBool::new(false));
    let service = service_fn(|request: Request<Incoming>| {
        let (router, open) = (router.clone(), was_used.clone());
        open.store(true, Relaxed);
        async move {
            let is_head = request.method() == http::Method::HEAD;
            let answer = router.answer(as_http1(request), client).await;
            // hyper leaves it out only in HTTP/1.
            Ok::<_, Infallible>(holding(if is_head { answer.map(|_| Body::empty()) } else { answer }, open))
        }
    });
    let mut builder = http2::Builder::new(accepted);
    builder
        .auto_date_header(false)
        .max_concurrent_streams(R::STREAMS)
        // A client that gives up its calls while the server stalls must keep its connection.
        .max_pending_accept_reset_streams(R::STREAMS as usize)
        .max_header_list_size(limits::MAX_HEAD as u32);
    let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service));
    let idle = async {
        loop {
            world.sleep(limits::IDLE_TIMEOUT).await;
            if !was_used.swap(false, Relaxed) && Arc::strong_count(&was_used) == 1 {
                break;
            }
        }
    };
    tokio::select! {
        biased;
        _ = connection.as_mut() => return,
        () = idle => {}
        _ = stopping.wait_for(|stopping| *stopping) => {}
    }
    connection.as_mut().graceful_shutdown();
    world.timeout(limits::SHUTDOWN_GRACE, connection).await;
}

/// Moves the host from the target into its header, where all other code looks for it.
fn as_http1(request: Request<Incoming>) -> Request<Body> {
    let (mut head, body) = request.into_parts();
    let host = head.uri.authority().and_then(|host| HeaderValue::from_str(host.as_str()).ok());
    head.headers.extend(host.map(|host| (HOST, host)));
    head.uri = head.uri.path_and_query().cloned().map(Uri::from).unwrap_or_default();
    head.version = http::Version::HTTP_11;
    Request::from_parts(head, Body::new(body))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bytes::Bytes;
    use http_body_util::BodyExt;

    use super::*;
    use crate::forward::Tasks;
    use crate::http::server::reply::Response;
    use crate::world::real::block_on;

    const LARGE: usize = 3_000_000;

    struct Large;

    impl Answers for Large {
        async fn answer(&self, request: Request<Body>, _: Client) -> Response {
            assert!(request.uri() != "/panic", "in a handler");
            Response::new(Bytes::from(vec![7; LARGE]).into())
        }
    }

    /// The client's windows are so large that it sends nothing while it reads. Only the socket wakes the server.
    #[test]
    fn large_answers_pass_a_full_socket_beside_a_stream_that_panics() {
        let run = block_on(async |world| {
            let ((near, far), (_stop, stopping)) = (tokio::io::duplex(1_000), watch::channel(false));
            let client = Client { address: [127, 0, 0, 1].into(), loopback: true };
            world.spawn(serve(world.clone(), Arc::new(Large), stopping, client, Box::new(far)));
            let mut builder = hyper::client::conn::http2::Builder::new(Tasks(world.clone()));
            builder.initial_stream_window_size(1 << 30).initial_connection_window_size(1 << 30);
            let (sender, connection) = builder.handshake(TokioIo::new(near)).await.unwrap();
            world.spawn(connection);
            let get = async |path: &str| {
                let request = Request::get(format!("http://agent{path}")).body(Body::empty()).unwrap();
                let answer = sender.clone().send_request(request).await.ok()?;
                Some(answer.into_body().collect().await.ok()?.to_bytes().len())
            };
            let all = async { tokio::join!(get("/"), get("/panic"), get("/")) };
            let lengths = world.timeout(Duration::from_secs(60), Box::pin(all)).await;
            assert_eq!(lengths, Some((Some(LARGE), None, Some(LARGE))));
        });
        run.unwrap();
    }
}
