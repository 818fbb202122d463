//! The delay and the bandwidth of the link from one host to another.
//!
//! The engines know neither for a single link. So the receiving end of a connection takes bytes from the engine, and
//! holds them back until they would have arrived. It takes one segment at a time, so connections share a link fairly.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Buf, Bytes};
use quorate::world::Sleep;
use tokio::io::{AsyncRead, ReadBuf};

use crate::world::hold;
use crate::world::primitives::Time;

/// The bytes of one connection that can be under way, as with the window of TCP.
const WINDOW: usize = 4 << 20;
/// The longest segment on a link without a bandwidth.
const SEGMENT: usize = 16 << 10;
/// A link with a bandwidth carries so many segments in a second.
const SEGMENTS: u64 = 50;

/// One direction between two hosts.
#[derive(Default)]
pub(super) struct Link {
    /// The sum of the faults that delay it.
    pub delay: Duration,
    /// In bytes a second.
    pub bandwidth: Option<u64>,
    /// When all bytes so far have left the sender.
    pub free: Duration,
}

impl Link {
    fn is_plain(&self) -> bool {
        self.delay.is_zero() && self.bandwidth.is_none()
    }

    /// Sends so many bytes. Returns when they have left the sender.
    pub fn send(&mut self, bytes: usize, now: Duration) -> Duration {
        let Some(bandwidth) = self.bandwidth else { return now };
        self.free = self.free.max(now) + Duration::from_micros(bytes as u64 * 1_000_000 / bandwidth);
        self.free
    }
}

/// What is on its way to one end of a connection.
pub(super) struct Inbound {
    link: Arc<Mutex<Link>>,
    /// With the time of its arrival. No bytes mean the end of the stream.
    segments: VecDeque<(Duration, io::Result<Bytes>)>,
    bytes: usize,
    /// When the next segment may be taken. Never after the last one.
    next: Option<Duration>,
    /// Whether the round trip of TCP's handshake is still to be added.
    connects: bool,
    timer: Option<Sleep>,
}

impl Inbound {
    pub fn new(link: Arc<Mutex<Link>>, connects: bool) -> Self {
        Inbound { link, segments: VecDeque::new(), bytes: 0, next: Some(Duration::ZERO), connects, timer: None }
    }

    /// Reads what has arrived.
    pub fn poll_read(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        time: &dyn Time,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        // Read straight from the engine if nothing is queued, and the stream has ended or the link adds no delay.
        if self.segments.is_empty() && (self.next.is_none() || hold(&self.link).is_plain()) {
            self.connects = false;
            return Pin::new(stream).poll_read(cx, buffer);
        }
        let now = time.elapsed();
        self.take(stream, now, cx);
        if let Some((due, segment)) = self.segments.pop_front_if(|(due, _)| *due <= now) {
            let mut segment = segment?;
            let len = segment.len().min(buffer.remaining());
            buffer.put_slice(&segment[..len]);
            segment.advance(len);
            self.bytes -= len;
            if !segment.is_empty() {
                self.segments.push_front((due, Ok(segment)));
            }
            return Poll::Ready(Ok(()));
        }
        // Nothing has arrived. Wake up when the first segment arrives, or when the link can take the next one.
        let wake = self.segments.front().map(|(due, _)| *due).into_iter().chain(self.next.filter(|next| *next > now));
        self.timer = wake.min().map(|wake| time.sleep(wake - now));
        if self.timer.as_mut().is_some_and(|timer| timer.as_mut().poll(cx).is_ready()) {
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }

    /// Takes from the engine what the link can carry now.
    fn take(&mut self, stream: &mut (impl AsyncRead + Unpin), now: Duration, cx: &mut Context<'_>) {
        let mut space = [0; SEGMENT];
        while self.next.is_some_and(|next| next <= now) && self.bytes < WINDOW {
            let max_bytes = hold(&self.link).bandwidth.map_or(SEGMENT, |bandwidth| (bandwidth / SEGMENTS) as usize);
            let mut part = ReadBuf::new(&mut space[..max_bytes.clamp(1, SEGMENT)]);
            let Poll::Ready(read) = Pin::new(&mut *stream).poll_read(cx, &mut part) else { return };
            let (len, mut link) = (part.filled().len(), hold(&self.link));
            let sent = link.send(len, now);
            // The first response also pays for the two trips of TCP's handshake.
            let ways = if std::mem::take(&mut self.connects) { 3 } else { 1 };
            self.segments.push_back((sent + link.delay * ways, read.map(|()| Bytes::copy_from_slice(part.filled()))));
            self.bytes += len;
            // A read of no bytes is the end of the stream, or an error.
            self.next = (len > 0).then_some(sent);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    struct At(Duration);

    impl Time for At {
        fn elapsed(&self) -> Duration {
            self.0
        }

        fn sleep(&self, _: Duration) -> Sleep {
            Box::pin(std::future::pending())
        }
    }

    /// How many of 10,000 bytes have arrived after so many milliseconds.
    fn arrived(link: Link, millis: u64) -> usize {
        let (mut inbound, mut stream, mut total) =
            (Inbound::new(Arc::new(Mutex::new(link)), false), &[7; 10_000][..], 0);
        for now in (0..=millis).map(Duration::from_millis) {
            let mut space = [0; 20_000];
            let mut buffer = ReadBuf::new(&mut space);
            let _ = inbound.poll_read(&mut stream, &At(now), &mut Context::from_waker(Waker::noop()), &mut buffer);
            total += buffer.filled().len();
        }
        total
    }

    #[test]
    fn bytes_arrive_after_the_delay_and_no_faster_than_the_bandwidth() {
        let link = |bandwidth| Link { delay: Duration::from_millis(100), bandwidth, ..Link::default() };
        assert_eq!(arrived(Link::default(), 0), 10_000);
        assert_eq!((arrived(link(None), 99), arrived(link(None), 100)), (0, 10_000));
        assert_eq!((arrived(link(Some(10_000)), 600), arrived(link(Some(10_000)), 1_100)), (5_000, 10_000));
    }
}
