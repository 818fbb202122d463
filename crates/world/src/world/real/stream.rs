//! A TCP stream that follows its task to another pool. Otherwise the thread that has opened it would still wait for all
//! its events. Only one task may wait for it at a time.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use super::threads::POOL;
use crate::world::BoxStream;

pub(super) struct MovableStream {
    /// `None` if a move has failed.
    stream: Option<TcpStream>,
    /// The pool whose event queue has the stream.
    pool: usize,
}

impl MovableStream {
    pub fn boxed(stream: TcpStream) -> io::Result<BoxStream> {
        stream.set_nodelay(true)?;
        // A connection works without it, and some systems refuse it for one that has just ended.
        let keepalive = socket2::TcpKeepalive::new().with_time(crate::limits::TCP_KEEPALIVE);
        let _ =
            socket2::SockRef::from(&stream).set_tcp_keepalive(&keepalive.with_interval(crate::limits::TCP_KEEPALIVE));
        Ok(Box::new(MovableStream { stream: Some(stream), pool: POOL.get() }))
    }

    fn here(&mut self) -> io::Result<Pin<&mut TcpStream>> {
        if std::mem::replace(&mut self.pool, POOL.get()) != self.pool {
            self.stream = self.stream.take().map(|stream| TcpStream::from_std(stream.into_std()?)).transpose()?;
        }
        self.stream.as_mut().map(Pin::new).ok_or_else(|| io::ErrorKind::NotConnected.into())
    }
}

impl AsyncRead for MovableStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.here()?.poll_read(cx, buffer)
    }
}

impl AsyncWrite for MovableStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.here()?.poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.here()?.poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.here()?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.here()?.poll_shutdown(cx)
    }
}
