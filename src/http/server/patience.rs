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

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::limits;
use crate::world::{BoxStream, Instant, World};

/// Between requests: no byte of the next head has arrived. The last answer may still be on its way.
const RESTING: u8 = 0;
/// Some bytes of a head have arrived.
const HEAD: u8 = 1;
/// A handler is running. It has its own time limits.
const BUSY: u8 = 2;

/// How often the timer looks at the deadline. A connection can exceed it by this time.
const TICK: Duration = Duration::from_millis(limits::HEAD_TIMEOUT.as_millis() as u64 / 4);

/// The deadline of one connection. The connection runs in one task. The atomics are only needed for `Send`.
pub struct Patience {
    world: World,
    phase: AtomicU8,
    /// The nanoseconds of an [`Instant`].
    deadline: AtomicU64,
}

impl Patience {
    /// For a new connection. Its first head has the same time as all others.
    pub fn new(world: World) -> Arc<Self> {
        let deadline = world.clock.now() + limits::HEAD_TIMEOUT;
        Arc::new(Patience { world, phase: AtomicU8::new(HEAD), deadline: AtomicU64::new(deadline.0) })
    }

    /// Call this when a whole head has arrived and its handler begins.
    pub fn busy(&self) {
        self.enter(BUSY, Instant(u64::MAX));
    }

    /// Call this when the handler has returned its answer, which is not sent yet.
    pub fn answered(&self) {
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

    /// A client can read a long answer slowly, as long as it reads.
    fn has_written(&self) {
        if self.phase.load(Relaxed) == RESTING {
            self.enter(RESTING, self.world.clock.now() + limits::IDLE_TIMEOUT);
        }
    }
}

/// A stream that tells its [`Patience`] when bytes move. It supports vectored writes, so that the head and the body of
/// an answer leave in one system call.
pub struct Watched {
    stream: BoxStream,
    patience: Arc<Patience>,
}

impl Watched {
    /// Wraps a stream.
    pub fn new(stream: BoxStream, patience: Arc<Patience>) -> Self {
        Watched { stream, patience }
    }
}

impl AsyncRead for Watched {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        if buffer.filled().len() > before {
            self.patience.has_read();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Watched {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.stream).poll_write(cx, bytes))?;
        self.patience.has_written();
        Poll::Ready(Ok(written))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.stream).poll_write_vectored(cx, slices))?;
        self.patience.has_written();
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
