//! Time limits for a connection: one deadline that moves when bytes arrive or leave.
//!
//! hyper's own timeout for heads would also close connections that are idle between two requests, and so break the
//! connection pools of clients. It also allocates a timer for each request. Here each connection has one timer, which
//! looks at the deadline every few seconds, and a request only stores numbers.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, HttpBody};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::request_line::RequestLine;
use crate::limits;
use crate::world::{BoxStream, Instant, World};

/// Between requests: no byte of the next head has arrived. The last response may still be on its way.
const RESTING: u8 = 0;
/// Some bytes of a head have arrived.
const HEAD: u8 = 1;
/// A handler is running. It has its own time limits.
const BUSY: u8 = 2;
/// A handler is running, and the client does not read what it has written. Only a stream writes so early.
const STALLED: u8 = 3;

/// The first value of `response_state`: no response must be sent if the client closes its side of the connection.
const SETTLED: u8 = 0;
/// A request that does not wait is being handled. Its response is sent even if the client closes its side, as tools
/// such as nc do before they read.
const OWED: u8 = 1;
/// hyper has the whole of that response, and has not flushed it yet.
const BUFFERED: u8 = 2;

/// How often the timer looks at the deadline. A connection can exceed it by this time.
const TICK: Duration = Duration::from_millis(limits::HEAD_TIMEOUT.as_millis() as u64 / 4);

/// The deadline of one connection. The connection runs in one task. The atomics are only needed for `Send`.
pub struct IdleDeadline {
    world: World,
    phase: AtomicU8,
    /// The nanoseconds of an [`Instant`].
    deadline: AtomicU64,
    response_state: AtomicU8,
    /// The bodies of requests that were not read to their end.
    open_bodies: AtomicU64,
}

impl IdleDeadline {
    /// For a new connection. Its first head has the same time as all others.
    pub fn new(world: World) -> Arc<Self> {
        let deadline = world.clock.now() + limits::HEAD_TIMEOUT;
        let (phase, deadline, response) = (HEAD.into(), deadline.0.into(), SETTLED.into());
        Arc::new(IdleDeadline { world, phase, deadline, response_state: response, open_bodies: 0.into() })
    }

    /// Call this when a whole head has arrived and its handler begins.
    /// A request that `waits` ends as soon as its client closes. The caller keeps the result until the body is sent.
    pub fn busy(self: &Arc<Self>, waits: bool) -> ResponseGuard {
        self.enter(BUSY, Instant(u64::MAX));
        self.response_state.store(if waits { SETTLED } else { OWED }, Relaxed);
        ResponseGuard(self.clone())
    }

    /// Wraps the body of a request, so that it counts in `open_bodies` until it is read to its end.
    pub fn body(self: &Arc<Self>, body: Incoming) -> Body {
        if body.is_end_stream() {
            return Body::empty();
        }
        let idle_deadline = self.clone();
        idle_deadline.open_bodies.fetch_add(1, Relaxed);
        // The future for the trailers runs at the end of the body. It adds none.
        Body::new(body.with_trailers(async move {
            idle_deadline.open_bodies.fetch_sub(1, Relaxed);
            None
        }))
    }

    /// Call this when the handler has returned its response, which is not sent yet.
    pub fn responded(&self) {
        self.enter(RESTING, self.world.clock.now() + limits::IDLE_TIMEOUT);
    }

    /// Waits until the deadline has passed.
    pub async fn exhausted(&self) {
        loop {
            let (now, deadline) = (self.world.clock.now(), Instant(self.deadline.load(Relaxed)));
            if now >= deadline {
                return;
            }
            // The deadline can move closer while this task sleeps, so it never sleeps long.
            self.world.clock.sleep_until(deadline.min(now + TICK)).await;
        }
    }

    fn enter(&self, phase: u8, deadline: Instant) {
        self.phase.store(phase, Relaxed);
        self.deadline.store(deadline.0, Relaxed);
    }

    fn has_read(&self) {
        if self.phase.load(Relaxed) == RESTING {
            self.enter(HEAD, self.world.clock.now() + limits::HEAD_TIMEOUT);
        }
    }

    /// Moves the deadline after an attempt to write. A client can read a long response slowly, as long as it reads.
    fn note_write(&self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        let idle = || self.world.clock.now() + limits::IDLE_TIMEOUT;
        match (self.phase.load(Relaxed), written.is_ready()) {
            (RESTING, true) => self.enter(RESTING, idle()),
            // The socket is full. `u64::MAX` means that no deadline is set yet.
            (BUSY, false) if self.deadline.load(Relaxed) == u64::MAX => self.enter(STALLED, idle()),
            (STALLED, true) => self.enter(BUSY, Instant(u64::MAX)),
            _ => {}
        }
        written
    }
}

/// Lives as long as the body of a response.
pub struct ResponseGuard(Arc<IdleDeadline>);

impl Drop for ResponseGuard {
    fn drop(&mut self) {
        let _ = self.0.response_state.compare_exchange(OWED, BUFFERED, Relaxed, Relaxed);
    }
}

/// A stream that tells its [`IdleDeadline`] when bytes move. It supports vectored writes, so that the head and the body
/// of a response leave in one system call.
pub struct IdleTrackedStream {
    stream: BoxStream,
    idle_deadline: Arc<IdleDeadline>,
    line: RequestLine,
    has_read: bool,
    /// Whether the client has closed its side, and hyper does not know yet.
    is_closed: bool,
}

impl IdleTrackedStream {
    /// Wraps a stream.
    pub fn new(stream: BoxStream, idle_deadline: Arc<IdleDeadline>) -> Self {
        IdleTrackedStream { stream, idle_deadline, line: RequestLine::default(), has_read: false, is_closed: false }
    }
}

impl AsyncRead for IdleTrackedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let (this, before) = (&mut *self, buffer.filled().len());
        // Bytes that an earlier read has escaped come first.
        if this.line.drain(buffer) {
            return Poll::Ready(Ok(()));
        }
        if !this.is_closed {
            ready!(Pin::new(&mut this.stream).poll_read(cx, buffer))?;
        }
        let idle_deadline = &this.idle_deadline;
        if buffer.filled().len() > before {
            // A request line begins with the first bytes of the connection, or with the first after a response.
            let begins = !std::mem::replace(&mut this.has_read, true) || idle_deadline.phase.load(Relaxed) == RESTING;
            this.line.escape(buffer, before, begins && idle_deadline.open_bodies.load(Relaxed) == 0);
            idle_deadline.has_read();
        } else if idle_deadline.response_state.load(Relaxed) != SETTLED {
            // The client has closed its side, and hyper would drop the response if it knew. So hide the end until
            // `poll_flush` has sent the response. The request may also be incomplete, so a deadline bounds this.
            if !std::mem::replace(&mut this.is_closed, true) {
                idle_deadline.deadline.store((idle_deadline.world.clock.now() + limits::HEAD_TIMEOUT).0, Relaxed);
            }
            return Poll::Pending;
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for IdleTrackedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.idle_deadline.note_write(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        self.idle_deadline.note_write(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
        // Once the response is sent, wake the task, so that `poll_read` reports the end that it has hidden.
        if self.idle_deadline.response_state.compare_exchange(BUFFERED, SETTLED, Relaxed, Relaxed).is_ok()
            && self.is_closed
        {
            cx.waker().wake_by_ref();
        }
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
