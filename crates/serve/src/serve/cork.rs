//! Sends the frames of many HTTP/2 responses with one system call.
//!
//! h2 flushes after each data frame above 256 bytes. So a flush does nothing here, and the owner of the connection
//! calls [`CorkedStream::poll_send`] after each poll of it, with the same waker.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::limits::{HTTP2_FRAME, KIB};
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::{BoxStream, Sleep, World};

/// Write buffer of an HTTP/2 connection, and how long a ping's acknowledgement waits to share a write with other
/// frames.
const HTTP2_WRITE_BUFFER: usize = 64 * KIB;
const HTTP2_DELAYED_ACK: Duration = Duration::from_millis(20);

/// The header of the response to a ping. Eight bytes follow.
const PING_ACK: [u8; 9] = [0, 0, 8, 6, 1, 0, 0, 0, 0];

/// A stream that collects what is written. Clones share it.
#[derive(Clone)]
pub(super) struct CorkedStream(Arc<Mutex<CorkState>>);

struct CorkState {
    stream: BoxStream,
    buffer: BytesMut,
    /// When a response to a ping is sent by itself.
    ack_due: Option<Sleep>,
}

impl CorkedStream {
    pub fn new(stream: BoxStream) -> CorkedStream {
        CorkedStream(Arc::new(Mutex::new(CorkState { stream, buffer: BytesMut::new(), ack_due: None })))
    }

    /// Sends what was written. Go's gRPC pings after each message that it gets, so with `delays_ack` the response to
    /// a ping waits a moment for other frames, like a delayed ACK of TCP.
    pub fn poll_send(&self, world: &World, delays_ack: bool, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut corked = self.lock();
        if delays_ack && corked.buffer.len() == PING_ACK.len() + 8 && corked.buffer.starts_with(&PING_ACK) {
            // TLS may still hold earlier frames.
            ready!(Pin::new(&mut corked.stream).poll_flush(cx))?;
            ready!(corked.ack_due.get_or_insert_with(|| world.sleep(HTTP2_DELAYED_ACK)).as_mut().poll(cx));
            corked.ack_due = None;
        }
        ready!(corked.poll_drain(cx))?;
        Pin::new(&mut corked.stream).poll_flush(cx)
    }

    fn lock(&self) -> MutexGuard<'_, CorkState> {
        self.0.locked()
    }
}

impl CorkState {
    fn poll_drain(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.buffer.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.buffer))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => self.buffer.advance(sent),
            }
        }
        // An idle connection keeps no memory.
        (self.buffer, self.ack_due) = (BytesMut::new(), None);
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for CorkedStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.lock().stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for CorkedStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let (mut corked, length) = (self.lock(), parts.iter().map(|part| part.len()).sum::<usize>());
        if corked.buffer.len() + length > HTTP2_WRITE_BUFFER {
            ready!(corked.poll_drain(cx))?;
        }
        // A write that is larger than the whole buffer bypasses it. The buffer was drained above, so the order holds.
        if length > HTTP2_WRITE_BUFFER {
            return Pin::new(&mut corked.stream).poll_write_vectored(cx, parts);
        }
        // More follows a full frame, and growing the buffer then would copy that frame again.
        let room = if length >= HTTP2_FRAME { HTTP2_WRITE_BUFFER - corked.buffer.len() } else { length };
        corked.buffer.reserve(room);
        parts.iter().for_each(|part| corked.buffer.extend_from_slice(part));
        Poll::Ready(Ok(length))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut corked = self.lock();
        ready!(corked.poll_drain(cx))?;
        Pin::new(&mut corked.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use futures_util::FutureExt;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;
    use crate::world::real::block_on;

    #[test]
    fn a_slow_reader_gets_all_in_order_and_stops_the_writer() {
        let run = block_on(async |_| {
            let (near, mut far) = duplex(1_000);
            let mut cork = CorkedStream::new(Box::new(near));
            let sent = Vec::from_iter((0..500_000u32).map(|number| (number % 251) as u8));
            let (small, large) = sent.split_at(300_000);
            let shared = cork.clone();
            let write = async {
                for frame in small.chunks(7_000).chain([large, &[]]) {
                    cork.write_all(frame).await?;
                    assert!(shared.lock().buffer.len() <= HTTP2_WRITE_BUFFER);
                }
                cork.write_all(b"end").await?;
                cork.shutdown().await
            };
            let mut received = Vec::new();
            tokio::try_join!(write, far.read_to_end(&mut received)).unwrap();
            assert!(received == [&sent[..], b"end"].concat());
        });
        run.unwrap();
    }

    #[test]
    fn the_answer_to_a_ping_leaves_with_the_next_frame_or_by_itself() {
        let run = block_on(async |world| {
            let (near, mut far) = duplex(1_000);
            let (mut cork, ack, mut read) =
                (CorkedStream::new(Box::new(near)), [&PING_ACK[..], &[7; 8]].concat(), [0; 100]);
            cork.write_all(&ack).await.unwrap();
            assert!(poll_fn(|cx| cork.poll_send(&world, true, cx)).now_or_never().is_none());
            cork.write_all(b"frame").await.unwrap();
            assert!(poll_fn(|cx| cork.poll_send(&world, true, cx)).now_or_never().is_some());
            assert_eq!(far.read(&mut read).await.unwrap(), ack.len() + 5);

            cork.write_all(&ack).await.unwrap();
            poll_fn(|cx| cork.poll_send(&world, true, cx)).await.unwrap();
            assert_eq!(far.read(&mut read).await.unwrap(), ack.len());

            cork.write_all(&ack).await.unwrap();
            assert!(poll_fn(|cx| cork.poll_send(&world, false, cx)).now_or_never().is_some());
            assert_eq!(far.read(&mut read).await.unwrap(), ack.len());
        });
        run.unwrap();
    }
}
