//! A TCP stream that follows its task to another pool. Otherwise the thread that has opened it would still wait for all
//! its events. Only one task may wait for it at a time.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;

use super::platform;
use super::threads::POOL;
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::{BoxStream, Connection, Control};

/// Idle time before a TCP keep-alive probe, and the interval between probes. They close a connection whose peer's host
/// has died. As in Go.
const TCP_KEEPALIVE: Duration = Duration::from_secs(15);

pub(super) struct MovableStream {
    /// `None` if a move has failed.
    stream: Option<TcpStream>,
    /// The pool whose event queue has the stream.
    pool: usize,
}

impl MovableStream {
    pub fn boxed(stream: TcpStream) -> io::Result<BoxStream> {
        Ok(Box::new(MovableStream::new(stream)?))
    }

    pub fn with_control(stream: TcpStream) -> io::Result<Connection> {
        let shared = SharedStream(Arc::new(Mutex::new(MovableStream::new(stream)?)));
        Ok(Connection { stream: Box::new(shared.clone()), control: Box::new(shared) })
    }

    fn new(stream: TcpStream) -> io::Result<MovableStream> {
        stream.set_nodelay(true)?;
        // A connection works without it, and some systems refuse it for one that has just ended.
        let keepalive = socket2::TcpKeepalive::new().with_time(TCP_KEEPALIVE);
        let _ = socket2::SockRef::from(&stream).set_tcp_keepalive(&keepalive.with_interval(TCP_KEEPALIVE));
        Ok(MovableStream { stream: Some(stream), pool: POOL.get() })
    }

    fn on_this_runtime(&mut self) -> io::Result<Pin<&mut TcpStream>> {
        if std::mem::replace(&mut self.pool, POOL.get()) != self.pool {
            self.stream = self.stream.take().map(|stream| TcpStream::from_std(stream.into_std()?)).transpose()?;
        }
        self.stream.as_mut().map(Pin::new).ok_or_else(|| io::ErrorKind::NotConnected.into())
    }
}

impl AsyncRead for MovableStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.on_this_runtime()?.poll_read(cx, buffer)
    }
}

impl AsyncWrite for MovableStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.on_this_runtime()?.poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.on_this_runtime()?.poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.on_this_runtime()?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.on_this_runtime()?.poll_shutdown(cx)
    }
}

/// Both parts of a [`Connection`]. A second descriptor would double the open files of a proxy.
#[derive(Clone)]
struct SharedStream(Arc<Mutex<MovableStream>>);

impl SharedStream {
    fn lock(&self) -> MutexGuard<'_, MovableStream> {
        self.0.locked()
    }
}

impl Control for SharedStream {
    fn set_reset_on_close(&self, on: bool) {
        if let Some(stream) = &self.lock().stream {
            // Some systems refuse it for a connection that has ended.
            let _ = socket2::SockRef::from(stream).set_linger(on.then_some(Duration::ZERO));
        }
    }

    fn poll_sent(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut guard = self.lock();
        let Ok(stream) = guard.on_this_runtime() else { return Poll::Ready(()) };
        let sent = || if platform::has_unsent(&stream) { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(()) };
        // An attempt that would block clears the readiness, so the next round waits for the system.
        while sent().is_err() && ready!(stream.poll_write_ready(cx)).is_ok() {
            let _: io::Result<()> = stream.try_io(Interest::WRITABLE, sent);
        }
        Poll::Ready(())
    }

    fn has_failed(&self) -> bool {
        // The event queue knows it. Asking the socket would take the error away from the next read.
        self.lock().on_this_runtime().and_then(|stream| stream.try_io(Interest::ERROR, || Ok(()))).is_ok()
    }
}

impl AsyncRead for SharedStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.lock().on_this_runtime()?.poll_read(cx, buffer)
    }
}

impl AsyncWrite for SharedStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.lock().on_this_runtime()?.poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.lock().on_this_runtime()?.poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.lock().on_this_runtime()?.poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.lock().on_this_runtime()?.poll_shutdown(cx)
    }
}
