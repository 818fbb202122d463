//! Serves a connection whose client has chosen HTTP/2.
//!
//! One task runs the connection and all its streams. So a batch of responses wakes one task, and leaves with one write.

use std::convert::Infallible;
use std::future::poll_fn;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::task::Poll;

use axum::body::Body;
use bytes::Bytes;
use futures_util::future::{BoxFuture, select};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use http::header::HOST;
use http::{HeaderValue, Request, Uri};
use http_body_util::BodyExt;
use hyper::body::{Frame, Incoming};
use hyper::rt::Executor;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::sync::watch;
use tokio::task::coop::{has_budget_remaining, unconstrained};

use super::authority::AuthorityRewriter;
use super::body::holding;
use super::cork::CorkedStream;
use super::{ClientInfo, RequestHandler};
use crate::budget::BudgetConnection;
use crate::budget::admission::is_still_late;
use crate::budget::backlog::{UnsentChunk, stalled_for};
use crate::budget::eviction::evicted;
use crate::budget::pace::{must_pause, paced};
use crate::connection_limiter::ConnectionPermit;
use crate::limits;
use crate::limits::{KIB, MIB};
use crate::sync::{Mutex, MutexExt};
use crate::world::{BoxStream, World};

/// HTTP/2 flow-control window of a whole connection. The h2 library charges 256 bytes for each small unread frame, and
/// closes the connection at half of this window. At 128 times `ETCD_STREAM_WINDOW`, a stream window full of the
/// smallest messages fits.
const HTTP2_CONNECTION_WINDOW: u32 = 16 * MIB as u32;
/// An HTTP/2 stream produces its next piece only while it has fewer unsent bytes than this.
const HTTP2_SEND_BUFFER: usize = 16 * KIB;
/// How many times per `IDLE_TIMEOUT` an HTTP/2 connection checks whether its client is still reading.
const HTTP2_IDLE_CHECKS: u32 = 20;

/// What has ended.
#[derive(PartialEq)]
enum FinishedTask {
    Stream,
    Connection,
}

/// The streams that hyper has accepted, and that do not run yet.
type AcceptedStreams = Mutex<Vec<BoxFuture<'static, FinishedTask>>>;

/// Adds streams to the queue. Each of them keeps a clone, so a strong reference would be a cycle.
#[derive(Clone)]
struct StreamExecutor(Weak<AcceptedStreams>);

impl<F: Future + Send + 'static> Executor<F> for StreamExecutor {
    fn execute(&self, stream: F) {
        let Some(queue) = self.0.upgrade() else { return };
        // A panic resets only its own stream.
        let stream = AssertUnwindSafe(stream).catch_unwind().map(|_| FinishedTask::Stream).boxed();
        queue.locked().push(stream);
    }
}

/// Makes a [`FuturesUnordered`] yield when the task has used up its turn. tokio's own deferred wakes would let it poll
/// all its other members in vain, and reverse their order. It also yields when the connection must pause.
fn cooperative<'a>(
    connection: &'a BudgetConnection,
    mut member: BoxFuture<'a, FinishedTask>,
) -> impl Future<Output = FinishedTask> {
    poll_fn(move |cx| {
        if has_budget_remaining() && !must_pause(connection) {
            return member.poll_unpin(cx);
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
}

/// Runs a connection and all its streams in this task, until it ends or is evicted to free memory. `late` is set if the
/// connection came while the node was nearly out of memory.
pub(super) async fn serve<R: RequestHandler>(
    world: World,
    router: Arc<R>,
    stopping: watch::Receiver<bool>,
    client: ClientInfo,
    stream: BoxStream,
    late: Option<ConnectionPermit>,
) {
    let (queue, cork) = (Arc::<AcceptedStreams>::default(), CorkedStream::new(stream));
    let accepted = StreamExecutor(Arc::downgrade(&queue));
    let budget = client.connection.clone();
    let connection = run_connection(world.clone(), router, stopping, client, cork.clone(), accepted, late);
    let mut connection = pin!(connection);
    // A socket keeps only one waker for writing. So one future does all the writing.
    let connection = poll_fn(|cx| {
        let has_ended = connection.as_mut().poll(cx).is_ready();
        // Send what h2 has written, even if polling the connection has used up tokio's budget for this task.
        let sent = unconstrained(poll_fn(|cx| cork.poll_send(&world, R::DELAYS_PING_ACK, cx))).poll_unpin(cx);
        if has_ended || matches!(sent, Poll::Ready(Err(_))) {
            Poll::Ready(FinishedTask::Connection)
        } else {
            Poll::Pending
        }
    });
    let mut running = FuturesUnordered::from_iter([cooperative(&budget, connection.boxed())]);
    let serving = pin!(poll_fn(|cx| {
        while let Poll::Ready(Some(ended)) = running.poll_next_unpin(cx) {
            if ended == FinishedTask::Connection {
                return Poll::Ready(());
            }
        }
        // Add the streams that hyper has just accepted, and wake this task so that they get their first poll.
        let mut new = queue.locked();
        if !new.is_empty() {
            running.extend(new.drain(..).map(|stream| cooperative(&budget, stream)));
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }));
    tokio::select! {
        biased;
        () = evicted(&budget) => {}
        () = paced(&budget, serving) => {}
    }
}

/// Reads and writes frames until the client leaves or stops reading, the connection is idle, or the server stops.
async fn run_connection<R: RequestHandler>(
    world: World,
    router: Arc<R>,
    mut stopping: watch::Receiver<bool>,
    client: ClientInfo,
    stream: CorkedStream,
    accepted: StreamExecutor,
    late: Option<ConnectionPermit>,
) {
    // Each request sets the flag, and holds a reference to it until its response is sent.
    let was_used = Arc::new(AtomicBool::new(false));
    let service = service_fn(|request: Request<Incoming>| {
        let (router, client, open) = (router.clone(), client.clone(), was_used.clone());
        open.store(true, Relaxed);
        async move {
            let (is_head, connection) = (request.method() == http::Method::HEAD, client.connection.clone());
            let response = router.handle(as_http1(request, R::IGNORES_AUTHORITY), client).await;
            // hyper leaves out the body of a response to HEAD only in HTTP/1.
            let response = if is_head { response.map(|_| Body::empty()) } else { response };
            let response = holding(response, open);
            // Track each chunk until it is sent. The socket cannot tell whether the client reads, because pings go on
            // while flow control holds all responses back.
            let track_unsent = move |frame: Frame<Bytes>| frame.map_data(|bytes| UnsentChunk::new(&connection, bytes));
            Ok::<_, Infallible>(response.map(|body| body.map_frame(track_unsent)))
        }
    });
    let builder = configure_http2(&*router, accepted);
    let stream = tokio::io::join(AuthorityRewriter::new(stream.clone(), R::IGNORES_AUTHORITY), stream);
    let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service));

    // Serve until the connection ends by itself, or there is a reason to end it.
    let idle = wait_until_idle(&world, &client.connection, &was_used, late);
    tokio::select! {
        biased;
        _ = stopping.wait_for(|stopping| *stopping) => {}
        _ = connection.as_mut() => return,
        () = idle => {}
    }

    // Send GOAWAY, and give the open requests some time to finish.
    connection.as_mut().graceful_shutdown();
    // The timer comes first, because a client that never pauses uses up each turn.
    select(world.sleep(limits::SHUTDOWN_GRACE), connection).await;
}

/// Sets the limits and the flow control windows of a connection.
fn configure_http2<R: RequestHandler>(router: &R, accepted: StreamExecutor) -> http2::Builder<StreamExecutor> {
    let mut builder = http2::Builder::new(accepted);
    builder
        .auto_date_header(false)
        .max_concurrent_streams(router.max_streams())
        .initial_stream_window_size(R::STREAM_WINDOW)
        .initial_connection_window_size(HTTP2_CONNECTION_WINDOW)
        // A client that gives up its calls while the server stalls must keep its connection.
        .max_pending_accept_reset_streams(router.max_streams() as usize)
        .max_send_buf_size(HTTP2_SEND_BUFFER)
        .max_frame_size(limits::HTTP2_FRAME as u32)
        .max_header_list_size(limits::MAX_HEAD as u32);
    builder
}

/// Returns when the client has sent no request for long, or has stopped reading its responses.
async fn wait_until_idle(
    world: &World,
    budget: &BudgetConnection,
    was_used: &Arc<AtomicBool>,
    late: Option<ConnectionPermit>,
) {
    // While the node stays nearly out of memory, a connection that came in that time is kept only for an open request,
    // such as the stream that keeps a lease alive.
    if let Some(_permit) = late {
        while is_still_late(budget) {
            world.sleep(limits::LATE_CONNECTION_TIME).await;
            if !has_open_request(was_used) && is_still_late(budget) {
                return;
            }
        }
    }
    // The connection is idle when all checks of one `IDLE_TIMEOUT` in a row find it unused.
    let mut idle_checks = 0;
    while idle_checks < HTTP2_IDLE_CHECKS {
        world.sleep(limits::IDLE_TIMEOUT / HTTP2_IDLE_CHECKS).await;
        let stalled = stalled_for(budget);
        let is_used = was_used.swap(false, Relaxed) || has_open_request(was_used) || stalled.is_some();
        if stalled.is_some_and(|time| time >= limits::IDLE_TIMEOUT) {
            return;
        }
        idle_checks = if is_used { 0 } else { idle_checks + 1 };
    }
}

/// The connection holds one reference to the flag, and each open request another.
fn has_open_request(was_used: &Arc<AtomicBool>) -> bool {
    Arc::strong_count(was_used) > 1
}

/// Moves the host from the target into its header, where all other code looks for it.
fn as_http1(request: Request<Incoming>, ignores_authority: bool) -> Request<Body> {
    let (mut head, body) = request.into_parts();
    if ignores_authority {
        // A proxy can repeat the authority in it.
        head.headers.remove(HOST);
    } else {
        let host = head.uri.authority().and_then(|host| HeaderValue::from_str(host.as_str()).ok());
        head.headers.extend(host.map(|host| (HOST, host)));
    }
    head.uri = head.uri.path_and_query().cloned().map(Uri::from).unwrap_or_default();
    head.version = http::Version::HTTP_11;
    Request::from_parts(head, Body::new(body))
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::pin::Pin;
    use std::task::Context;
    use std::time::Duration;

    use tokio::io::{AsyncRead, AsyncReadExt, ReadBuf};

    use super::*;
    use crate::budget::ClientBudgets;
    use crate::forward::HyperExecutor;
    use crate::serve::Response;
    use crate::world::real::block_on;

    const LARGE: usize = 3_000_000;

    struct Large;

    fn client(world: &World) -> ClientInfo {
        ClientInfo {
            address: [127, 0, 0, 1].into(),
            connection: ClientBudgets::new(world).connection(),
            host_check: crate::serve::browser::HostCheck::AllClients,
        }
    }

    impl RequestHandler for Large {
        async fn handle(&self, request: Request<Body>, _: ClientInfo) -> Response {
            assert!(request.uri() != "/panic", "in a handler");
            Response::new(Bytes::from(vec![7; LARGE]).into())
        }
    }

    /// Returns the headers of the request.
    struct Echo;

    impl RequestHandler for Echo {
        const IGNORES_AUTHORITY: bool = true;

        async fn handle(&self, request: Request<Body>, _: ClientInfo) -> Response {
            let mut response = Response::default();
            *response.headers_mut() = request.into_parts().0.headers;
            response
        }
    }

    /// The client's table of headers overflows many times, and earlier than the server's.
    #[test]
    fn other_headers_stay_the_same_beside_a_replaced_authority() {
        let run = block_on(async |world| {
            let ((near, far), (_stop, stopping)) = (tokio::io::duplex(100), watch::channel(false));
            world.spawn(serve(world.clone(), Arc::new(Echo), stopping, client(&world), Box::new(far), None));
            let (mut sender, connection) = h2::client::handshake(near).await.unwrap();
            world.spawn(connection);
            for number in 0..300 {
                let (often, once) = (format!("{:050}", number % 7), format!("{number:0200}"));
                let request = Request::get(format!("http://{}/", "a".repeat(200))).header("often", &often);
                let request = request.header(HOST, "etcd.example").header("once", &once);
                let (response, _) = sender.send_request(request.body(()).unwrap(), true).unwrap();
                let headers = response.await.unwrap().into_parts().0.headers;
                assert!(headers["often"] == often && headers["once"] == once && !headers.contains_key(HOST));
            }
        });
        run.unwrap();
    }

    /// Has nothing for so many reads, and then ends.
    struct EndsAfter(u8);

    impl AsyncRead for EndsAfter {
        fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, _: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
            let Some(reads) = self.0.checked_sub(1) else { return Poll::Ready(Ok(())) };
            self.0 = reads;
            cx.waker().wake_by_ref();
            Poll::Pending
        }
    }

    #[test]
    fn a_stream_that_is_accepted_as_its_connection_ends_is_freed() {
        let run = block_on(async |world| {
            let (preface, settings) = (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", [0, 0, 0, 4, 0, 0, 0, 0, 0]);
            let get = b"\0\0\x06\x01\x04\0\0\0\x01\x82\x86\x84\x01\x01a";
            // With one of these, hyper meets the end in the poll in which it has accepted the stream.
            for reads in 0..4 {
                let sent = io::Cursor::new([&preface[..], &settings, get].concat()).chain(EndsAfter(reads));
                let stream = Box::new(tokio::io::join(sent, tokio::io::sink()));
                let (router, (_stop, stopping)) = (Arc::new(Large), watch::channel(false));
                let served = Box::pin(serve(world.clone(), router.clone(), stopping, client(&world), stream, None));
                world.timeout(Duration::from_secs(60), served).await.unwrap();
                assert_eq!(Arc::strong_count(&router), 1, "after {reads} reads");
            }
        });
        run.unwrap();
    }

    #[tokio::test]
    async fn a_client_keeps_its_answer_only_while_it_reads() {
        let (world, clock) = quorate_testkit::clock::test_world();
        let ((near, far), (_stop, stopping)) = (tokio::io::duplex(100_000), watch::channel(false));
        let router = Arc::new(Large);
        world.spawn(serve(world.clone(), router.clone(), stopping, client(&world), Box::new(far), None));
        let (mut sender, connection) = h2::client::handshake(near).await.unwrap();
        world.spawn(connection);
        let (response, _) = sender.send_request(Request::get("http://agent/").body(()).unwrap(), true).unwrap();
        let mut body = response.await.unwrap().into_body();
        let pass = async |checks| {
            for _ in 0..checks {
                for _ in 0..100 {
                    tokio::task::yield_now().await;
                }
                clock.advance(limits::IDLE_TIMEOUT / HTTP2_IDLE_CHECKS);
            }
        };
        for _ in 0..3 {
            pass(HTTP2_IDLE_CHECKS - 2).await;
            while let Some(data) = unconstrained(body.data()).now_or_never() {
                body.flow_control().release_capacity(data.unwrap().unwrap().len()).unwrap();
            }
        }
        assert!(Arc::strong_count(&router) > 1, "a slow reader is served");
        pass(HTTP2_IDLE_CHECKS + 4).await;
        assert_eq!(Arc::strong_count(&router), 1);
    }

    /// The client's windows are so large that it sends nothing while it reads. Only the socket wakes the server.
    #[test]
    fn large_answers_pass_a_full_socket_beside_a_stream_that_panics() {
        let run = block_on(async |world| {
            let ((near, far), (_stop, stopping)) = (tokio::io::duplex(1_000), watch::channel(false));
            let client = client(&world);
            world.spawn(serve(world.clone(), Arc::new(Large), stopping, client, Box::new(far), None));
            let mut builder = hyper::client::conn::http2::Builder::new(HyperExecutor(world.clone()));
            builder.initial_stream_window_size(1 << 30).initial_connection_window_size(1 << 30);
            let (sender, connection) = builder.handshake(TokioIo::new(near)).await.unwrap();
            world.spawn(connection);
            let get = async |path: &str| {
                let request = Request::get(format!("http://agent{path}")).body(Body::empty()).unwrap();
                let response = sender.clone().send_request(request).await.ok()?;
                Some(response.into_body().collect().await.ok()?.to_bytes().len())
            };
            let all = async { tokio::join!(get("/"), get("/panic"), get("/")) };
            let lengths = world.timeout(Duration::from_secs(60), Box::pin(all)).await;
            assert_eq!(lengths, Some((Some(LARGE), None, Some(LARGE))));
        });
        run.unwrap();
    }
}
