//! Connections that can be reset, held up and slowed down, on engines whose own cannot; and datagrams.

mod datagrams;
mod link;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::ops::Range;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use quorate::world::{BoxStream, Sleep, Stream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use self::datagrams::DatagramsInFlight;
use self::link::Inbound;
use super::hold;
use super::primitives::Time;
use crate::rng::Rng;

/// What a slow reader takes at a time, in bytes.
const SIP: usize = 400;

/// The connections of all hosts, and what is wrong with them.
pub struct SimConnections {
    servers: BTreeSet<IpAddr>,
    hosts: Mutex<BTreeMap<IpAddr, Host>>,
    /// Held connections, each with the time at which it is released.
    thawing: Mutex<Vec<(Duration, Arc<Wire>)>>,
    post: Mutex<DatagramsInFlight>,
}

/// Which connections of a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConnectionFilter {
    /// All of them.
    All,
    /// Those with servers.
    Servers,
}

impl ConnectionFilter {
    /// The indexes into the arrays of `Host` that this filter selects.
    fn sides(self) -> Range<usize> {
        if self == ConnectionFilter::All { 0..2 } else { 1..2 }
    }
}

/// The connections of a host, and the trouble that new ones start with. In both arrays, index 1 is for peers that are
/// servers, and index 0 for all other peers.
#[derive(Default)]
struct Host {
    trouble: [Trouble; 2],
    wires: [Vec<Arc<Wire>>; 2],
}

/// What is wrong with a connection.
#[derive(Debug, Clone, Copy, Default)]
struct Trouble {
    reset: bool,
    /// Nothing passes, in either direction.
    held: bool,
    /// For a slow reader, the pause after each read of at most `SIP` bytes.
    pause_after_read: Option<Duration>,
}

/// One end of a connection.
struct Wire {
    /// Whether this host opened it.
    opened: bool,
    /// Its trouble, and who waits on it.
    state: Mutex<(Trouble, Vec<Waker>)>,
}

impl SimConnections {
    /// No connection yet. The servers are at these addresses.
    pub fn new(seed: u64, servers: impl IntoIterator<Item = IpAddr>) -> Self {
        SimConnections {
            servers: servers.into_iter().collect(),
            hosts: Mutex::default(),
            thawing: Mutex::default(),
            post: Mutex::new(DatagramsInFlight::new(Rng::named(seed, "datagrams"))),
        }
    }

    /// This host's end of a connection that it opened.
    pub fn opened<S: Stream + 'static>(
        &self,
        host: IpAddr,
        peer: IpAddr,
        time: &Arc<dyn Time>,
        stream: S,
    ) -> BoxStream {
        self.stream(host, peer, true, time, stream)
    }

    /// This host's end of a connection that its peer opened.
    pub fn accepted<S: Stream + 'static>(
        &self,
        host: IpAddr,
        peer: IpAddr,
        time: &Arc<dyn Time>,
        stream: S,
    ) -> BoxStream {
        self.stream(host, peer, false, time, stream)
    }

    fn stream<S: Stream + 'static>(
        &self,
        host: IpAddr,
        peer: IpAddr,
        opened: bool,
        time: &Arc<dyn Time>,
        stream: S,
    ) -> BoxStream {
        let side = self.side(peer);
        let mut hosts = hold(&self.hosts);
        let Host { trouble, wires } = hosts.entry(host).or_default();
        let wire = Arc::new(Wire { opened, state: Mutex::new((trouble[side], Vec::new())) });
        // Forget closed connections, to which only this list still refers.
        wires[side].retain(|wire| Arc::strong_count(wire) > 1);
        wires[side].push(wire.clone());
        let inbound = Inbound::new(hold(&self.post).link(peer, host), opened);
        Box::new(End { stream, inbound, wire, time: time.clone(), current_pause: None, written: false })
    }

    /// Resets every connection of a host: both ends fail at their next use.
    pub fn reset(&self, host: IpAddr) {
        let wires = hold(&self.hosts).get_mut(&host).map(|host| std::mem::take(&mut host.wires)).unwrap_or_default();
        wires.iter().flatten().for_each(|wire| wire.change(|trouble| trouble.reset = true));
    }

    /// Lets nothing pass on the chosen connections of a host, including future ones, until `thaw`.
    pub fn hold(&self, host: IpAddr, which: ConnectionFilter) {
        self.change(host, which, |trouble| trouble.held = true);
        // Cancel the releases that an earlier `thaw` has scheduled for these connections.
        let hosts = hold(&self.hosts);
        let held =
            |wire: &Arc<Wire>| hosts[&host].wires[which.sides()].iter().flatten().any(|other| Arc::ptr_eq(wire, other));
        hold(&self.thawing).retain(|(_, wire)| !held(wire));
    }

    /// Releases held connections one by one, at intervals of `apart`. What was sent on each then arrives at once. With
    /// an `order` of 0 they go in the order of their creation, those with servers last. Any other value seeds a shuffle
    /// (see [`Fault::order`](crate::nemesis::Fault::order)).
    pub fn thaw(&self, host: IpAddr, which: ConnectionFilter, now: Duration, apart: Duration, order: u64) {
        let mut hosts = hold(&self.hosts);
        let Host { trouble, wires } = hosts.entry(host).or_default();
        trouble[which.sides()].iter_mut().for_each(|trouble| trouble.held = false);
        let times = (0..).map(|position| now + apart * position);
        let mut held: Vec<_> = wires[which.sides()].iter().flatten().cloned().collect();
        if order > 0 {
            let mut rng = Rng::new(order);
            // The connections that this host opened go first.
            held.sort_by_cached_key(|wire| (!wire.opened, rng.u64()));
        }
        hold(&self.thawing).extend(times.zip(held));
        drop(hosts);
        self.step(now);
        self.wake_receivers();
    }

    /// Releases the held connections whose time in `thaw` has come.
    pub fn step(&self, now: Duration) {
        let due: Vec<_> = hold(&self.thawing).extract_if(.., |(at, _)| *at <= now).collect();
        due.iter().for_each(|(_, wire)| wire.change(|trouble| trouble.held = false));
    }

    /// Makes a host read a few bytes at a time, with a pause after each.
    pub fn trickle(&self, host: IpAddr, pause_after_read: Option<Duration>) {
        self.change(host, ConnectionFilter::All, |trouble| trouble.pause_after_read = pause_after_read);
    }

    /// The index into the arrays of `Host` for connections with `peer`.
    fn side(&self, peer: IpAddr) -> usize {
        usize::from(self.servers.contains(&peer))
    }

    /// Whether nothing passes between two hosts because one of them is held.
    pub fn is_held(&self, one: IpAddr, other: IpAddr) -> bool {
        let hosts = hold(&self.hosts);
        let holds = |host, peer| hosts.get(host).is_some_and(|host| host.trouble[self.side(peer)].held);
        one != other && (holds(&one, other) || holds(&other, one))
    }

    fn change(&self, host: IpAddr, which: ConnectionFilter, change: impl Fn(&mut Trouble)) {
        let mut hosts = hold(&self.hosts);
        let Host { trouble, wires } = hosts.entry(host).or_default();
        trouble[which.sides()].iter_mut().for_each(&change);
        wires[which.sides()].iter().flatten().for_each(|wire| wire.change(&change));
    }
}

impl Wire {
    fn change(&self, change: impl FnOnce(&mut Trouble)) {
        let waiting = {
            let (trouble, waiting) = &mut *hold(&self.state);
            change(trouble);
            std::mem::take(waiting)
        };
        waiting.into_iter().for_each(Waker::wake);
    }

    /// Pending while the connection is held, and an error once it is reset. Otherwise returns the pause that a slow
    /// reader makes after each read, if any.
    fn pass(&self, cx: &Context<'_>) -> Poll<io::Result<Option<Duration>>> {
        let (trouble, waiting) = &mut *hold(&self.state);
        if trouble.reset {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        if !waiting.iter().any(|waker| waker.will_wake(cx.waker())) {
            // Keep two wakers, for the reader and the writer. An older one belongs to a task that has handed the stream
            // on.
            if waiting.len() > 1 {
                waiting.remove(0);
            }
            waiting.push(cx.waker().clone());
        }
        if trouble.held { Poll::Pending } else { Poll::Ready(Ok(trouble.pause_after_read)) }
    }
}

/// One end of a connection.
struct End<S> {
    stream: S,
    inbound: Inbound,
    wire: Arc<Wire>,
    time: Arc<dyn Time>,
    /// The pause of a slow reader since its last read.
    current_pause: Option<Sleep>,
    /// Whether there is anything to flush. Madsim sends a message for each flush, and a message without bytes wakes the
    /// other end, which flushes: two ends would go on like that for ever.
    written: bool,
}

impl<S: Stream> AsyncRead for End<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let pause_after_read = ready!(self.wire.pass(cx))?;
        // Wait for the end of the pause that the last read began.
        if let Some(current_pause) = &mut self.current_pause {
            ready!(current_pause.as_mut().poll(cx));
            self.current_pause = None;
        }
        let End { stream, inbound, time, .. } = &mut *self;
        let Some(pause) = pause_after_read else { return inbound.poll_read(stream, &**time, cx, buffer) };
        // A slow reader takes at most `SIP` bytes, and pauses before its next read.
        let mut few_bytes = vec![0; buffer.remaining().min(SIP)];
        let mut small_buffer = ReadBuf::new(&mut few_bytes);
        ready!(inbound.poll_read(stream, &**time, cx, &mut small_buffer))?;
        buffer.put_slice(small_buffer.filled());
        self.current_pause = Some(self.time.sleep(pause));
        Poll::Ready(Ok(()))
    }
}

impl<S: Stream> AsyncWrite for End<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.wire.pass(cx))?;
        self.written = true;
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.written {
            ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
            self.written = false;
        }
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // A shutdown implies a flush, and that of madsim does nothing.
        ready!(self.as_mut().poll_flush(cx))?;
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::DuplexStream;

    use super::*;
    use crate::world::primitives::StandingStill;

    const HOST: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 1));
    const SERVER: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 2));
    const CLIENT: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 9));
    const LATER: Duration = Duration::from_millis(20);

    fn connect(wires: &SimConnections, peer: IpAddr) -> (BoxStream, DuplexStream) {
        let (near, far) = tokio::io::duplex(64);
        let time: Arc<dyn Time> = Arc::new(StandingStill);
        (wires.opened(HOST, peer, &time, near), far)
    }

    fn passes((stream, _far): &mut (BoxStream, DuplexStream)) -> bool {
        let written = Pin::new(stream).poll_write(&mut Context::from_waker(Waker::noop()), b"x");
        matches!(written, Poll::Ready(Ok(1)))
    }

    #[test]
    fn connections_with_servers_are_held_and_others_are_not() {
        let wires = SimConnections::new(1, [HOST, SERVER]);
        let (mut server, mut client) = (connect(&wires, SERVER), connect(&wires, CLIENT));
        wires.hold(HOST, ConnectionFilter::Servers);
        assert_eq!((passes(&mut server), passes(&mut client)), (false, true));
        assert!(!passes(&mut connect(&wires, SERVER)), "one that begins meanwhile is held as well");
        wires.hold(HOST, ConnectionFilter::All);
        assert!(!passes(&mut client));
    }

    #[test]
    fn connections_go_on_one_after_the_other() {
        let wires = SimConnections::new(1, [HOST, SERVER]);
        let (mut one, mut other) = (connect(&wires, SERVER), connect(&wires, SERVER));
        wires.hold(HOST, ConnectionFilter::All);
        wires.thaw(HOST, ConnectionFilter::All, LATER, LATER, 0);
        assert_eq!((passes(&mut one), passes(&mut other)), (true, false));
        assert!(passes(&mut connect(&wires, SERVER)), "one that begins now was never held");
        wires.step(LATER);
        assert!(!passes(&mut other));
        wires.step(2 * LATER);
        assert!(passes(&mut other));
    }

    #[test]
    fn connections_that_the_host_opened_go_on_in_any_order_before_the_others() {
        let first = |order| {
            let wires = SimConnections::new(1, [HOST, SERVER]);
            let (near, far) = tokio::io::duplex(64);
            let time: Arc<dyn Time> = Arc::new(StandingStill);
            let mut all = vec![(wires.accepted(HOST, SERVER, &time, near), far)];
            all.extend((0..4).map(|_| connect(&wires, SERVER)));
            wires.hold(HOST, ConnectionFilter::All);
            wires.thaw(HOST, ConnectionFilter::All, LATER, LATER, order);
            all.iter_mut().position(passes)
        };
        let seen: BTreeSet<_> = (1..50).map(first).collect();
        assert_eq!(seen, (1..5).map(Some).collect());
        assert_eq!(first(0), Some(0));
    }

    #[test]
    fn a_connection_that_is_held_again_does_not_go_on_for_the_first_time() {
        let wires = SimConnections::new(1, [HOST, SERVER]);
        let (_one, mut other) = (connect(&wires, SERVER), connect(&wires, SERVER));
        wires.hold(HOST, ConnectionFilter::All);
        wires.thaw(HOST, ConnectionFilter::All, LATER, LATER, 0);
        wires.hold(HOST, ConnectionFilter::Servers);
        wires.step(2 * LATER);
        assert!(!passes(&mut other));
        wires.thaw(HOST, ConnectionFilter::Servers, 2 * LATER, Duration::ZERO, 0);
        assert!(passes(&mut other));
    }

    #[test]
    fn a_connection_that_was_reset_fails() {
        let wires = SimConnections::new(1, [SERVER]);
        let mut server = connect(&wires, SERVER);
        wires.reset(HOST);
        assert!(!passes(&mut server));
    }
}
