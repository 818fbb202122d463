//! A machine in memory. Its clock jumps to the next timer whenever all tasks wait, so no test waits for time.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use quorate_node::world::{
    Abort, BoxListener, BoxStream, BoxTask, Clock, Entropy, Instant, Interface, Listener, MemoryDisk, Network, Sleep,
    Socket, Spawn, WallTime, World,
};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{mpsc, oneshot};

/// The first of January 2030.
const EPOCH_MILLIS: u64 = 1_893_456_000_000;

#[derive(Default)]
struct Machine {
    now: AtomicU64,
    random: AtomicU64,
    timers: Mutex<BTreeMap<Instant, Vec<oneshot::Sender<()>>>>,
    ports: Mutex<BTreeMap<u16, mpsc::UnboundedSender<BoxStream>>>,
}

pub fn address(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

pub fn world(seed: u64) -> (Runtime, World) {
    let machine = Arc::new(Machine { random: (seed << 32).into(), ..Machine::default() });
    let idle = machine.clone();
    let runtime = Builder::new_current_thread().on_thread_park(move || idle.advance()).build().unwrap();
    let (clock, net, entropy, spawn) = (machine.clone(), machine.clone(), machine.clone(), machine);
    (runtime, World { clock, net, disk: Arc::new(MemoryDisk::default()), entropy, spawn })
}

impl Machine {
    fn advance(&self) {
        loop {
            let (at, timers) = self.timers.lock().unwrap().pop_first().expect("all tasks wait for each other");
            if timers.iter().any(|timer| !timer.is_closed()) {
                self.now.fetch_max(at.0, Relaxed);
                return timers.into_iter().for_each(|timer| timer.send(()).unwrap_or_default());
            }
        }
    }
}

impl Clock for Machine {
    fn now(&self) -> Instant {
        Instant(self.now.load(Relaxed))
    }

    fn wall(&self) -> WallTime {
        WallTime(EPOCH_MILLIS + self.now().0 / 1_000_000)
    }

    fn sleep_until(&self, deadline: Instant) -> Sleep {
        let (timer, due) = oneshot::channel();
        self.timers.lock().unwrap().entry(deadline).or_default().push(timer);
        Box::pin(async { due.await.unwrap_or_default() })
    }
}

impl Entropy for Machine {
    /// SplitMix64.
    fn fill(&self, buffer: &mut [u8]) {
        for chunk in buffer.chunks_mut(8) {
            let mut bits = self.random.fetch_add(0x9e37_79b9_7f4a_7c15, Relaxed);
            for (shift, factor) in [(30, 0xbf58_476d_1ce4_e5b9), (27, 0x94d0_49bb_1331_11eb), (31, 1)] {
                bits = (bits ^ bits >> shift).wrapping_mul(factor);
            }
            chunk.copy_from_slice(&bits.to_le_bytes()[..chunk.len()]);
        }
    }
}

struct Spawned(tokio::task::AbortHandle);

impl Abort for Spawned {
    fn abort(&self) {
        self.0.abort();
    }
}

impl Spawn for Machine {
    #[expect(clippy::disallowed_methods, reason = "this is a world")]
    fn spawn(&self, task: BoxTask) -> Box<dyn Abort> {
        Box::new(Spawned(tokio::spawn(task).abort_handle()))
    }

    fn blocking(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }
}

struct Port(tokio::sync::Mutex<mpsc::UnboundedReceiver<BoxStream>>, SocketAddr);

#[async_trait]
impl Listener for Port {
    async fn accept(&self) -> io::Result<(BoxStream, SocketAddr)> {
        Ok((self.0.lock().await.recv().await.ok_or(io::ErrorKind::NotConnected)?, address(1)))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.1)
    }
}

#[async_trait]
impl Network for Machine {
    async fn listen(&self, at: SocketAddr) -> io::Result<BoxListener> {
        let (sender, receiver) = mpsc::unbounded_channel();
        self.ports.lock().unwrap().insert(at.port(), sender);
        Ok(Box::new(Port(receiver.into(), at)))
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<BoxStream> {
        let (near, far) = tokio::io::duplex(1 << 16);
        let sent = self.ports.lock().unwrap().get(&to.port()).and_then(|port| port.send(Box::new(far)).ok());
        sent.map(|()| Box::new(near) as BoxStream).ok_or(io::ErrorKind::ConnectionRefused.into())
    }

    async fn bind(&self, _at: SocketAddr) -> io::Result<Arc<dyn Socket>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    async fn resolve(&self, host: &str) -> io::Result<Vec<IpAddr>> {
        host.parse().map(|ip| vec![ip]).map_err(|_| io::ErrorKind::NotFound.into())
    }

    fn interfaces(&self) -> io::Result<Vec<Interface>> {
        Ok(vec![Interface { name: "lo".into(), addr: address(0).ip() }])
    }

    fn host_name(&self) -> String {
        "n1".into()
    }
}
