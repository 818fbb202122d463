//! Tells the budgets while a connection's client reads nothing, for the protocols without flow control of their own.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::budget::BudgetConnection;
use crate::budget::backlog::UnsentChunk;
use crate::world::BoxStream;

/// A stream whose connection has a backlog while a write waits. It belongs below TLS, which has a buffer of its own.
pub struct BacklogTrackedStream {
    stream: BoxStream,
    connection: BudgetConnection,
    blocked: Option<UnsentChunk>,
}

impl BacklogTrackedStream {
    pub fn new(stream: BoxStream, connection: BudgetConnection) -> BacklogTrackedStream {
        BacklogTrackedStream { stream, connection, blocked: None }
    }

    /// Holds an empty `UnsentChunk` while a write is blocked. Its existence tells the budgets that the client is
    /// stalled.
    fn note<T>(&mut self, written: Poll<T>) -> Poll<T> {
        match written {
            Poll::Ready(_) => self.blocked = None,
            Poll::Pending => _ = self.blocked.get_or_insert_with(|| UnsentChunk::new(&self.connection, Bytes::new())),
        }
        written
    }
}

impl AsyncRead for BacklogTrackedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for BacklogTrackedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.note(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        self.note(written)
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
