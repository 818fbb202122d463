//! Copies bytes between two connections. A connection that waits has no buffer.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio_util::io::poll_read_buf;

use crate::limits::PROXY_BUFFER;
use crate::world::BoxStream;

/// Reads into a new buffer, which is freed if nothing has arrived. It is empty at the end of the stream.
fn poll_chunk(from: &mut (impl AsyncRead + Unpin), cx: &mut Context<'_>) -> Poll<io::Result<Bytes>> {
    let mut chunk = Vec::with_capacity(PROXY_BUFFER);
    poll_read_buf(Pin::new(from), cx, &mut chunk).map_ok(|_| chunk.into())
}

/// TLS alone would read 4 KiB with each system call.
pub(super) fn buffered(stream: BoxStream) -> BoxStream {
    Box::new(Buffered { stream, unread: Bytes::new() })
}

struct Buffered {
    stream: BoxStream,
    unread: Bytes,
}

impl AsyncRead for Buffered {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.unread.is_empty() {
            self.unread = ready!(poll_chunk(&mut self.stream, cx))?;
        }
        let length = self.unread.len().min(buffer.remaining());
        // Taking the last bytes takes the buffer.
        buffer.put_slice(&self.unread.split_to(length));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Buffered {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, parts)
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

/// Copies in both directions until both have ended. The end of one direction is passed on.
pub(super) async fn relay(one: BoxStream, other: BoxStream) -> io::Result<()> {
    let ((from_one, to_one), (from_other, to_other)) = (tokio::io::split(one), tokio::io::split(other));
    tokio::try_join!(copy(from_one, to_other), copy(from_other, to_one)).map(drop)
}

async fn copy(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> io::Result<()> {
    loop {
        let chunk = poll_fn(|cx| poll_chunk(&mut from, cx)).await?;
        if chunk.is_empty() {
            return to.shutdown().await;
        }
        to.write_all(&chunk).await?;
        to.flush().await?;
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;

    #[test]
    fn the_answer_to_a_closed_request_arrives_whole() {
        crate::world::real::block_on(async |_| {
            let ((mut client, one), (other, mut server)) = (tokio::io::duplex(50_000), tokio::io::duplex(50_000));
            let sent = Vec::from_iter((0..300_000u32).map(|number| (number % 251) as u8));
            let ask = async {
                client.write_all(&sent).await?;
                client.shutdown().await?;
                let mut answer = Vec::new();
                client.read_to_end(&mut answer).await.map(|_| answer)
            };
            let echo = async {
                let mut request = Vec::new();
                server.read_to_end(&mut request).await?;
                server.write_all(&request).await?;
                server.shutdown().await
            };
            let (answer, (), ()) =
                tokio::try_join!(ask, echo, relay(buffered(Box::new(one)), Box::new(other))).unwrap();
            assert!(answer == sent);
        })
        .unwrap();
    }
}
