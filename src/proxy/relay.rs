//! Copies bytes between two connections. A connection that waits has no buffer.
//!
//! Each side sees the other end as it has ended: first all that it has sent, and then a clean end or a reset.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{Either, pending, select};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio_util::io::poll_read_buf;

use crate::limits::KIB;
use crate::world::{BoxStream, Connection, Control, World};

/// The bytes that a proxy reads at once in each direction: two records of TLS.
const PROXY_BUFFER: usize = 32 * KIB;
/// When one side of a proxied connection has failed, the other side has this long to read the remaining data.
const PROXY_LINGER: Duration = Duration::from_secs(30);

/// Reads into a new buffer, which is freed if nothing has arrived. It is empty at the end of the stream.
fn poll_chunk(from: &mut (impl AsyncRead + Unpin), cx: &mut Context<'_>) -> Poll<io::Result<Bytes>> {
    let mut chunk = Vec::with_capacity(PROXY_BUFFER);
    poll_read_buf(Pin::new(from), cx, &mut chunk).map_ok(|_| chunk.into())
}

/// TLS alone would read 4 KiB with each system call.
pub(super) fn buffered(stream: BoxStream) -> BoxStream {
    Box::new(BufferedStream { stream, unread: Bytes::new() })
}

struct BufferedStream {
    stream: BoxStream,
    unread: Bytes,
}

impl AsyncRead for BufferedStream {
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

impl AsyncWrite for BufferedStream {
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

/// What both directions know of one connection.
struct RelaySide<'a> {
    world: &'a World,
    /// The time that the other side has after a failure of this one.
    linger: Duration,
    control: Box<dyn Control>,
    /// The system reports a reset only once. If a write has got the report, a read finds what looks like a clean end.
    is_reset: AtomicBool,
}

impl<'a> RelaySide<'a> {
    /// Until a clean end is passed on, any other end is a reset: also a denial, or the death of this process.
    fn new(world: &'a World, linger: Duration, control: Box<dyn Control>) -> RelaySide<'a> {
        control.set_reset_on_close(true);
        RelaySide { world, linger, control, is_reset: false.into() }
    }

    async fn sent(&self) {
        poll_fn(|cx| self.control.poll_sent(cx)).await;
    }

    /// Runs `wait`, during which nothing reads from this side and would notice its failure. So this polls for a
    /// failure, and returns `None` if `wait` has not ended `linger` after one.
    async fn unless_failed<T>(&self, wait: impl Future<Output = T>) -> Option<T> {
        let expired = async {
            while !self.control.has_failed() {
                self.world.sleep(self.linger / 2).await;
            }
            self.world.sleep(self.linger).await;
        };
        match select(pin!(wait), pin!(expired)).await {
            Either::Left((done, _)) => Some(done),
            Either::Right(_) => None,
        }
    }

    /// After this side has failed, gives `deliver` a bounded time to pass its last bytes to the other side. `drain`
    /// reads from that side meanwhile, because it may read only after it has sent all. Callers box this future, because
    /// every open connection would otherwise keep memory for it.
    async fn linger(&self, deliver: impl Future<Output = ()>, drain: impl Future<Output = ()>) {
        let drain = async {
            drain.await;
            pending::<()>().await;
        };
        self.world.timeout(self.linger, select(pin!(deliver), pin!(drain))).await;
    }
}

/// Why one direction has stopped.
enum RelayFailure<R> {
    /// Reading from the source has failed. All that was read before is written to the sink.
    Read(io::Error),
    /// Writing to the sink has failed. It has the reader of the source, which may still be sending.
    Write(io::Error, R),
    /// The source has failed, and the sink has not taken the rest in time.
    Expired,
}

/// Copies in both directions until both have ended. The end of one direction is passed on.
pub(super) fn relay(world: &World, one: Connection, other: Connection) -> impl Future<Output = io::Result<()>> {
    relay_with(world, PROXY_LINGER, one, other)
}

async fn relay_with(world: &World, linger: Duration, one: Connection, other: Connection) -> io::Result<()> {
    let ((from_one, to_one), (from_other, to_other)) = (tokio::io::split(one.stream), tokio::io::split(other.stream));
    let (one, other) = (RelaySide::new(world, linger, one.control), RelaySide::new(world, linger, other.control));
    let (there, back) = (pin!(copy(from_one, to_other, &one, &other)), pin!(copy(from_other, to_one, &other, &one)));
    // `ended` is the outcome of the direction that stops first, from `source` to `sink`. `opposite` still runs.
    let (ended, opposite, source, sink) = match select(there, back).await {
        Either::Left((ended, back)) => (ended, back, &one, &other),
        Either::Right((ended, there)) => (ended, there, &other, &one),
    };
    let error = match ended {
        // The source has ended cleanly. The other direction goes on until its own end.
        Ok(()) => match source.unless_failed(opposite).await {
            Some(Ok(())) => return Ok(()),
            Some(Err(RelayFailure::Read(error))) => {
                Box::pin(sink.linger(source.sent(), async {})).await;
                error
            }
            Some(Err(RelayFailure::Write(error, _))) => error,
            Some(Err(RelayFailure::Expired)) | None => io::ErrorKind::TimedOut.into(),
        },
        // The source has failed. Let the sink take what was written to it, and discard what it still sends.
        Err(RelayFailure::Read(error)) => {
            let drain = async {
                if let Err(RelayFailure::Write(_, from)) = opposite.await {
                    discard(from).await;
                }
            };
            Box::pin(source.linger(sink.sent(), drain)).await;
            error
        }
        // The sink has failed, but may have responded before. Deliver that, and discard what the source still sends.
        Err(RelayFailure::Write(error, from)) => {
            let deliver = async {
                if opposite.await.is_err() {
                    source.sent().await;
                }
            };
            Box::pin(sink.linger(deliver, discard(from))).await;
            error
        }
        Err(RelayFailure::Expired) => io::ErrorKind::TimedOut.into(),
    };
    Err(error)
}

async fn discard(mut from: impl AsyncRead + Unpin) {
    while poll_fn(|cx| poll_chunk(&mut from, cx)).await.is_ok_and(|chunk| !chunk.is_empty()) {}
}

/// Copies one direction. At a clean end of the source, it closes the sending side of the sink.
async fn copy<R: AsyncRead + Unpin>(
    mut from: R,
    mut to: impl AsyncWrite + Unpin,
    source: &RelaySide<'_>,
    sink: &RelaySide<'_>,
) -> Result<(), RelayFailure<R>> {
    let error = loop {
        let chunk = match poll_fn(|cx| poll_chunk(&mut from, cx)).await {
            // Many programs end TLS without its last message.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Bytes::new(),
            read => read.map_err(RelayFailure::Read)?,
        };
        if chunk.is_empty() {
            if source.is_reset.load(Ordering::Relaxed) {
                return Err(RelayFailure::Read(io::ErrorKind::ConnectionReset.into()));
            }
            // Wait until the sink has room for all bytes before passing the end on. Closing a connection with unread
            // bytes resets it, and the system would then drop the unsent ones.
            source.unless_failed(sink.sent()).await.ok_or(RelayFailure::Expired)?;
            sink.control.set_reset_on_close(false);
            match to.shutdown().await {
                Ok(()) => return Ok(()),
                Err(error) => break error,
            }
        }
        if let Err(error) = source.unless_failed(write(&mut to, &chunk)).await.ok_or(RelayFailure::Expired)? {
            break error;
        }
    };
    // Tell the opposite direction if the sink was reset. After its clean end, the error is a broken pipe instead.
    sink.is_reset.store(error.kind() == io::ErrorKind::ConnectionReset, Ordering::Relaxed);
    Err(RelayFailure::Write(error, from))
}

async fn write(to: &mut (impl AsyncWrite + Unpin), chunk: &[u8]) -> io::Result<()> {
    to.write_all(chunk).await?;
    to.flush().await
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;

    #[test]
    fn the_answer_to_a_closed_request_arrives_whole() {
        crate::world::real::block_on(async |world| {
            let ((mut client, one), (other, mut server)) = (tokio::io::duplex(50_000), tokio::io::duplex(50_000));
            let sent = Vec::from_iter((0..300_000u32).map(|number| (number % 251) as u8));
            let ask = async {
                client.write_all(&sent).await?;
                client.shutdown().await?;
                let mut response = Vec::new();
                client.read_to_end(&mut response).await.map(|_| response)
            };
            let echo = async {
                let mut request = Vec::new();
                server.read_to_end(&mut request).await?;
                server.write_all(&request).await?;
                server.shutdown().await
            };
            let relayed = relay(&world, buffered(Box::new(one)).into(), (Box::new(other) as BoxStream).into());
            let (response, (), ()) = tokio::try_join!(ask, echo, relayed).unwrap();
            assert!(response == sent);
        })
        .unwrap();
    }

    /// Both ends of a TCP connection.
    async fn pair(world: &World) -> (Connection, Connection) {
        let listener = world.net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let near = world.net.connect_with_control(listener.local_addr().unwrap()).await.unwrap();
        (near, listener.accept_with_control().await.unwrap().0)
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_slow_client_gets_all_that_came_before_a_reset_and_then_the_reset() {
        crate::world::real::block_on(async |world| {
            let ((mut client, one), (other, mut server)) = (pair(&world).await, pair(&world).await);
            let response = async move {
                server.stream.write_all(&vec![7; 1 << 20]).await.unwrap();
                poll_fn(|cx| server.control.poll_sent(cx)).await;
                server.control.set_reset_on_close(true);
            };
            let read = async {
                let (mut part, mut total) = (vec![0; 16_384], 0);
                loop {
                    world.sleep(Duration::from_millis(1)).await;
                    match client.stream.read(&mut part).await {
                        Ok(length @ 1..) => total += length,
                        end => return (total, end.map_err(|error| error.kind())),
                    }
                }
            };
            let (_, (), read) = tokio::join!(relay(&world, one, other), response, read);
            assert_eq!(read, (1 << 20, Err(io::ErrorKind::ConnectionReset)));
        })
        .unwrap();
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_server_that_never_reads_does_not_keep_the_connection_of_a_failed_client() {
        crate::world::real::block_on(async |world| {
            for uploads in [false, true] {
                let ((mut client, one), (other, _server)) = (pair(&world).await, pair(&world).await);
                let give_up = async {
                    let moment = Duration::from_millis(200);
                    if uploads {
                        while world.timeout(moment, client.stream.write_all(&[7; 1 << 16])).await.is_some() {}
                    } else {
                        client.stream.shutdown().await.unwrap();
                        world.sleep(moment).await;
                    }
                    client.control.set_reset_on_close(true);
                    drop(client);
                };
                let relayed =
                    world.timeout(Duration::from_secs(20), relay_with(&world, Duration::from_millis(50), one, other));
                let (relayed, ()) = tokio::join!(relayed, give_up);
                assert!(matches!(relayed, Some(Err(_))), "uploads: {uploads}, {relayed:?}");
            }
        })
        .unwrap();
    }
}
