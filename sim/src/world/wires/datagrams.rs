//! Datagrams between hosts, the same on every engine: lost, repeated, late, and one before the other.
//!
//! A datagram waits at its receiver until its time has come. So a receiver that stands still loses what does not fit into its
//! queue, as with a kernel, and what is held up arrives at once when it goes on.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use async_trait::async_trait;
use quorate::limits::MAX_DATAGRAM;
use quorate::world::{Sleep, Socket};

use super::SimConnections;
use super::link::Link;
use crate::rng::Rng;
use crate::world::hold;
use crate::world::primitives::Time;

/// Datagrams that a socket holds. More are lost.
const QUEUE: usize = 256;
/// Until the calm phase, so many of a thousand datagrams are duplicated, and as many are lost without any fault.
const MISHAPS: u64 = 10;
/// A link with a bandwidth loses a packet that would wait for longer.
const BUFFER: Duration = Duration::from_millis(200);
/// Ports that are given for port 0.
const GIVEN: std::ops::RangeInclusive<u16> = 49_152..=65_535;

/// What is under way, and what becomes of it.
pub(super) struct DatagramsInFlight {
    rng: Rng,
    inboxes: BTreeMap<Endpoint, Arc<Mutex<Inbox>>>,
    /// Who no longer reaches whom.
    cuts: BTreeSet<(IpAddr, IpAddr)>,
    links: BTreeMap<(IpAddr, IpAddr), Arc<Mutex<Link>>>,
    /// Longest latency.
    latency: Duration,
    lost_per_mille: u64,
    twice_per_mille: u64,
    /// Numbers the datagrams, so that those with the same arrival time are received in the order of sending.
    sent: u64,
}

/// A host, and where on it a socket is bound.
type Endpoint = (IpAddr, SocketAddr);

/// What waits at a socket.
#[derive(Default)]
struct Inbox {
    letters: Vec<Letter>,
    /// Who waits for it.
    waker: Option<Waker>,
}

struct Letter {
    /// When it comes, and its number.
    due: (Duration, u64),
    from: SocketAddr,
    bytes: Vec<u8>,
}

impl DatagramsInFlight {
    pub fn new(rng: Rng) -> Self {
        DatagramsInFlight {
            rng,
            inboxes: BTreeMap::new(),
            cuts: BTreeSet::new(),
            links: BTreeMap::new(),
            latency: Duration::ZERO,
            lost_per_mille: MISHAPS,
            twice_per_mille: MISHAPS,
            sent: 0,
        }
    }

    pub fn link(&mut self, from: IpAddr, to: IpAddr) -> Arc<Mutex<Link>> {
        self.links.entry((from, to)).or_default().clone()
    }

    fn bind(&mut self, host: IpAddr, mut addr: SocketAddr) -> io::Result<(SocketAddr, Arc<Mutex<Inbox>>)> {
        let ip = addr.ip();
        if !ip.is_unspecified() && !ip.is_loopback() && ip != host {
            return Err(ErrorKind::AddrNotAvailable.into());
        }
        let taken = |port| {
            let meets = |other: IpAddr| other == ip || other.is_unspecified() || ip.is_unspecified();
            self.inboxes.keys().any(|(on, bound)| *on == host && bound.port() == port && meets(bound.ip()))
        };
        if addr.port() == 0 {
            addr.set_port(GIVEN.into_iter().find(|port| !taken(*port)).ok_or(ErrorKind::AddrInUse)?);
        } else if taken(addr.port()) {
            return Err(ErrorKind::AddrInUse.into());
        }
        let inbox = Arc::<Mutex<Inbox>>::default();
        self.inboxes.insert((host, addr), inbox.clone());
        Ok((addr, inbox))
    }

    /// Queues a datagram at its receiver, unless it is lost. Returns the waker of a waiting receiver, for the caller to
    /// wake.
    fn send(
        &mut self,
        (host, bound): Endpoint,
        bytes: &[u8],
        to: SocketAddr,
        now: Duration,
    ) -> io::Result<Option<Waker>> {
        if bytes.len() > MAX_DATAGRAM {
            return Err(io::Error::new(ErrorKind::InvalidInput, "the datagram is too long"));
        }
        // `ip` is the source address that the receiver sees, and `target` is the host that receives.
        let (ip, target) = if to.ip().is_loopback() { (to.ip(), host) } else { (host, to.ip()) };
        if bound.ip().is_loopback() && target != host {
            return Err(io::Error::new(ErrorKind::InvalidInput, "the loopback address reaches no other host"));
        }
        // A socket that is bound to the exact address takes precedence over one on the wildcard address.
        let any = SocketAddr::new(if to.is_ipv4() { [0; 4].into() } else { [0; 16].into() }, to.port());
        let inbox = self.inboxes.get(&(target, to)).or_else(|| self.inboxes.get(&(target, any))).cloned();
        let arrivals = match inbox {
            None => Vec::new(),
            _ if target == host => vec![Duration::ZERO],
            _ => self.arrivals(host, target, bytes.len(), now),
        };
        // One letter for each copy that arrives. `cycle` repeats the only inbox.
        let mut waker = None;
        for (inbox, late) in inbox.iter().cycle().zip(arrivals) {
            self.sent += 1;
            let mut inbox = hold(inbox);
            if inbox.letters.len() < QUEUE {
                let (due, from) = ((now + late, self.sent), SocketAddr::new(ip, bound.port()));
                inbox.letters.push(Letter { due, from, bytes: bytes.to_vec() });
                waker = waker.or(inbox.waker.take());
            }
        }
        Ok(waker)
    }

    /// How long each copy of a packet takes.
    fn arrivals(&mut self, from: IpAddr, to: IpAddr, bytes: usize, now: Duration) -> Vec<Duration> {
        let link = self.link(from, to);
        let mut link = hold(&link);
        if link.bandwidth.is_some() && link.free > now + BUFFER {
            return Vec::new();
        }
        // The wait for the link's bandwidth, plus the link's delay. Each copy adds a random latency of its own.
        let way = link.send(bytes, now) - now + link.delay;
        (0..self.copies(from, to)).map(|_| way + self.delay()).collect()
    }

    /// How many copies of a datagram arrive.
    fn copies(&mut self, from: IpAddr, to: IpAddr) -> usize {
        if self.cuts.contains(&(from, to)) || self.rng.chance(self.lost_per_mille) {
            return 0;
        }
        1 + usize::from(self.rng.chance(self.twice_per_mille))
    }

    /// How long a datagram takes. Most take little time, so few overtake others while nothing is wrong.
    fn delay(&mut self) -> Duration {
        // Squaring a uniform fraction favours short delays.
        let share = self.rng.below(1_000) as u32;
        self.latency * share / 1_000 * share / 1_000
    }
}

impl SimConnections {
    /// When each copy of a packet arrives, for an engine that moves real packets.
    pub fn arrivals(&self, from: IpAddr, to: IpAddr, bytes: usize, now: Duration) -> Vec<Duration> {
        hold(&self.post).arrivals(from, to, bytes, now)
    }

    /// Adds a delay to one direction of a link, or takes it away again.
    pub fn delay(&self, from: IpAddr, to: IpAddr, delay: Duration, on: bool) {
        let link = hold(&self.post).link(from, to);
        let current = &mut hold(&link).delay;
        *current = if on { *current + delay } else { current.saturating_sub(delay) };
    }

    /// Limits one direction of a link to so many bytes a second.
    pub fn throttle(&self, from: IpAddr, to: IpAddr, bandwidth: Option<u64>) {
        let link = hold(&self.post).link(from, to);
        hold(&link).bandwidth = bandwidth;
    }

    /// Binds a socket of a host.
    ///
    /// # Errors
    /// As a kernel's.
    pub fn bind(self: &Arc<Self>, host: IpAddr, addr: SocketAddr, time: &Arc<dyn Time>) -> io::Result<Arc<dyn Socket>> {
        let (bound, inbox) = hold(&self.post).bind(host, addr)?;
        let (wires, time) = (self.clone(), time.clone());
        Ok(Arc::new(Bound { wires, time, endpoint: (host, bound), inbox, nap: Mutex::default() }))
    }

    /// Closes the sockets of a host whose process has ended.
    pub fn close(&self, host: IpAddr) {
        hold(&self.post).inboxes.retain(|(on, _), _| *on != host);
    }

    /// Starts or stops losing all datagrams in one direction. The engine cuts connections itself.
    pub fn cut(&self, from: IpAddr, to: IpAddr, cut: bool) {
        let cuts = &mut hold(&self.post).cuts;
        if cut {
            cuts.insert((from, to))
        } else {
            cuts.remove(&(from, to))
        };
    }

    /// The longest latency of a datagram.
    pub fn set_latency(&self, max_latency: Duration) {
        hold(&self.post).latency = max_latency;
    }

    /// Loses so many of a thousand datagrams. `None` returns to the usual loss, `MISHAPS`.
    pub fn lose(&self, per_mille: Option<u64>) {
        hold(&self.post).lost_per_mille = per_mille.unwrap_or(MISHAPS);
    }

    /// From now on every datagram comes, once.
    pub fn calm(&self) {
        let mut post = hold(&self.post);
        (post.lost_per_mille, post.twice_per_mille) = (0, 0);
    }

    /// Wakes whoever waits for a datagram, to look whether it may come now.
    pub(super) fn wake_receivers(&self) {
        let inboxes: Vec<_> = hold(&self.post).inboxes.values().cloned().collect();
        let wakers: Vec<Waker> = inboxes.iter().filter_map(|inbox| hold(inbox).waker.take()).collect();
        wakers.into_iter().for_each(Waker::wake);
    }
}

/// A socket.
struct Bound {
    wires: Arc<SimConnections>,
    time: Arc<dyn Time>,
    endpoint: Endpoint,
    inbox: Arc<Mutex<Inbox>>,
    /// The timer that wakes the receiver when the next datagram is due. It is kept here so that it stays armed.
    nap: Mutex<Option<Sleep>>,
}

impl Bound {
    /// The position in the inbox and the arrival time of the earliest datagram that is not held up.
    fn first(&self, inbox: &Inbox) -> Option<(usize, Duration)> {
        let free = |letter: &Letter| !self.wires.is_held(self.endpoint.0, letter.from.ip());
        let letters = inbox.letters.iter().enumerate().filter(|(_, letter)| free(letter));
        letters.min_by_key(|(_, letter)| letter.due).map(|(position, letter)| (position, letter.due.0))
    }
}

#[async_trait]
impl Socket for Bound {
    async fn send_to(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        let waiting = hold(&self.wires.post).send(self.endpoint, datagram, to, self.time.elapsed())?;
        waiting.into_iter().for_each(Waker::wake);
        Ok(())
    }

    fn poll_recv_from(&self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<(usize, SocketAddr)>> {
        let mut inbox = hold(&self.inbox);
        loop {
            let now = self.time.elapsed();
            let nap = match self.first(&inbox) {
                Some((position, due)) if due <= now => {
                    let Letter { from, bytes, .. } = inbox.letters.remove(position);
                    let len = bytes.len().min(buffer.len());
                    buffer[..len].copy_from_slice(&bytes[..len]);
                    return Poll::Ready(Ok((len, from)));
                }
                Some((_, due)) => {
                    let mut nap = self.time.sleep(due - now);
                    if nap.as_mut().poll(cx).is_ready() {
                        continue;
                    }
                    Some(nap)
                }
                None => None,
            };
            inbox.waker = Some(cx.waker().clone());
            *hold(&self.nap) = nap;
            return Poll::Pending;
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.endpoint.1)
    }
}

/// Another process may have bound the port since this one's was killed.
impl Drop for Bound {
    fn drop(&mut self) {
        let inboxes = &mut hold(&self.wires.post).inboxes;
        if inboxes.get(&self.endpoint).is_some_and(|inbox| Arc::ptr_eq(inbox, &self.inbox)) {
            inboxes.remove(&self.endpoint);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::task::Wake;

    use super::*;
    use crate::world::wires::ConnectionFilter;

    const ONE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 1));
    const OTHER: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 2));
    const LATE: Duration = Duration::from_millis(100);

    /// Two hosts, and time that the test lets pass.
    struct Net {
        wires: Arc<SimConnections>,
        time: Arc<Hand>,
    }

    #[derive(Default)]
    struct Hand(Mutex<Duration>);

    impl Time for Hand {
        fn elapsed(&self) -> Duration {
            *hold(&self.0)
        }

        fn sleep(&self, _: Duration) -> Sleep {
            Box::pin(std::future::pending())
        }
    }

    impl Net {
        fn new() -> Self {
            let wires = Arc::new(SimConnections::new(7, [ONE, OTHER]));
            wires.set_latency(LATE);
            Net { wires, time: Arc::default() }
        }

        fn socket(&self, host: IpAddr, addr: &str) -> io::Result<Arc<dyn Socket>> {
            self.wires.bind(host, addr.parse().unwrap(), &(self.time.clone() as Arc<dyn Time>))
        }

        fn pass(&self, time: Duration) {
            *hold(&self.time.0) += time;
        }
    }

    fn now<T>(future: impl Future<Output = T>) -> Option<T> {
        match std::pin::pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(output) => Some(output),
            Poll::Pending => None,
        }
    }

    /// Sends so many, a byte each.
    fn send(socket: &Arc<dyn Socket>, to: &str, count: u8) {
        let to = to.parse().unwrap();
        (0..count).for_each(|number| now(socket.send_to(&[number], to)).unwrap().unwrap());
    }

    /// All that has come.
    fn received(socket: &Arc<dyn Socket>) -> Vec<u8> {
        let mut buffer = [0; 4];
        std::iter::from_fn(|| {
            let (len, _) = now(socket.recv_from(&mut buffer))?.unwrap();
            assert_eq!(len, 1);
            Some(buffer[0])
        })
        .collect()
    }

    #[test]
    fn datagrams_are_lost_and_repeated_until_calm_and_always_late_and_out_of_order() {
        let net = Net::new();
        let (one, other) = (net.socket(ONE, "0.0.0.0:1").unwrap(), net.socket(OTHER, "10.0.0.2:2").unwrap());
        // Of 10,000: how many were lost, came twice, and came before one that was sent earlier.
        let mishaps = || {
            let mut sums = [0; 3];
            for _ in 0..100 {
                send(&one, "10.0.0.2:2", 100);
                let mut all = received(&other);
                assert!(all.len() < 50, "they take time");
                net.pass(LATE);
                all.extend(received(&other));
                let distinct = all.iter().collect::<BTreeSet<_>>().len();
                let swapped = all.windows(2).filter(|two| two[1] < two[0]).count();
                sums = [sums[0] + 100 - distinct, sums[1] + all.len() - distinct, sums[2] + swapped];
            }
            sums
        };
        let [lost, twice, swapped] = mishaps();
        assert!((50..200).contains(&lost) && (50..200).contains(&twice) && swapped > 1_000, "{lost} {twice} {swapped}");
        net.wires.calm();
        let [lost, twice, swapped] = mishaps();
        assert!((lost, twice) == (0, 0) && swapped > 1_000, "{lost} {twice} {swapped}");
    }

    #[test]
    fn cuts_are_one_way_and_end_as_losses_do() {
        let net = Net::new();
        net.wires.calm();
        let (one, other) = (net.socket(ONE, "0.0.0.0:1").unwrap(), net.socket(OTHER, "0.0.0.0:2").unwrap());
        let passed = || {
            send(&one, "10.0.0.2:2", 10);
            send(&other, "10.0.0.1:1", 10);
            net.pass(LATE);
            (received(&other).len(), received(&one).len())
        };
        net.wires.cut(ONE, OTHER, true);
        assert_eq!(passed(), (0, 10));
        net.wires.cut(ONE, OTHER, false);
        assert_eq!(passed(), (10, 10));
        net.wires.lose(Some(1_000));
        assert_eq!(passed(), (0, 0));
        net.wires.calm();
        assert_eq!(passed(), (10, 10));
    }

    #[test]
    fn what_is_held_up_comes_at_once_as_far_as_there_was_room() {
        struct Woken(AtomicBool);
        impl Wake for Woken {
            fn wake(self: Arc<Self>) {
                self.0.store(true, Ordering::Relaxed);
            }
        }
        let net = Net::new();
        net.wires.calm();
        let (one, other) = (net.socket(ONE, "0.0.0.0:1").unwrap(), net.socket(OTHER, "0.0.0.0:2").unwrap());
        for held in [ONE, OTHER] {
            net.wires.hold(held, ConnectionFilter::All);
            send(&one, "10.0.0.2:2", 200);
            send(&one, "10.0.0.2:2", 200);
            net.pass(LATE);
            let woken = Arc::new(Woken(AtomicBool::new(false)));
            let waker = Waker::from(woken.clone());
            assert!(other.poll_recv_from(&mut Context::from_waker(&waker), &mut [0]).is_pending());
            net.wires.thaw(held, ConnectionFilter::All, Duration::ZERO, Duration::ZERO, 0);
            assert!(woken.0.load(Ordering::Relaxed));
            assert_eq!(received(&other).len(), QUEUE);
        }
    }

    #[test]
    fn sockets_are_bound_as_by_a_kernel() {
        let net = Net::new();
        let kind = |host, addr| net.socket(host, addr).err().map(|error| error.kind());
        let any = net.socket(ONE, "0.0.0.0:53").unwrap();
        assert_eq!(kind(ONE, "127.0.0.1:53"), Some(ErrorKind::AddrInUse));
        assert_eq!(kind(ONE, "10.0.0.2:53"), Some(ErrorKind::AddrNotAvailable));
        assert_eq!(kind(OTHER, "0.0.0.0:53"), None);
        let given = [(); 2].map(|()| net.socket(ONE, "127.0.0.1:0").unwrap());
        let [one, other] = given.each_ref().map(|socket| socket.local_addr().unwrap());
        assert!(one != other && one.port() > 0);
        // A host reaches itself, whatever is cut, and sees from where it was asked.
        send(&given[0], "127.0.0.1:53", 1);
        assert_eq!(now(any.recv_from(&mut [0; 9])).unwrap().unwrap(), (1, one));
        assert!(now(given[0].send_to(&[1], "10.0.0.2:53".parse().unwrap())).unwrap().is_err());
        assert!(now(any.send_to(&vec![1; MAX_DATAGRAM + 1], one)).unwrap().is_err());
        // A process is killed, and its sockets are dropped when the next one has bound the port.
        net.wires.close(ONE);
        let again = net.socket(ONE, "0.0.0.0:53").unwrap();
        drop(any);
        assert_eq!(kind(ONE, "0.0.0.0:53"), Some(ErrorKind::AddrInUse));
        drop(again);
        assert_eq!(kind(ONE, "0.0.0.0:53"), None);
    }
}
