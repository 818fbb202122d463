//! Connections and datagrams between machines in memory. Each direction of a link can be slow or cut.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join;
use quorate_world::world::{BoxListener, BoxStream, Interface, Listener, Network, Socket};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, duplex, split};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};

use super::{Machine, Site, spawn};
use crate::hold;

const BUFFER: usize = 1 << 16;
/// How soon what a cut has held back is sent again.
const RETRANSMISSION: Duration = Duration::from_millis(200);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Link {
    Open,
    Slow(Duration),
    /// Each connection carries so many bytes in a second.
    Narrow(u32),
    /// Datagrams are lost, and connections stand still.
    Cut,
    /// A connection ends in place of its next segment.
    Reset,
}

type Ports<T> = Mutex<BTreeMap<SocketAddr, UnboundedSender<(T, SocketAddr)>>>;

#[derive(Default)]
pub struct Switch {
    /// By sender and receiver. All others are open.
    pub links: Mutex<BTreeMap<(IpAddr, IpAddr), Link>>,
    listeners: Ports<BoxStream>,
    sockets: Ports<Vec<u8>>,
    bytes: AtomicU64,
    /// The segments of connections, by sender and receiver.
    packets: Mutex<BTreeMap<[IpAddr; 2], u64>>,
    /// By sender.
    datagrams: Mutex<BTreeMap<IpAddr, u64>>,
}

impl Switch {
    /// What all connections between machines have sent.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Relaxed)
    }

    /// How many segments the connections between these machines have sent.
    pub fn packets_among(&self, machines: &[IpAddr]) -> u64 {
        let packets = hold(&self.packets);
        packets.iter().filter(|(ends, _)| ends.iter().all(|end| machines.contains(end))).map(|(_, count)| count).sum()
    }

    pub fn datagrams_from(&self, machine: IpAddr) -> u64 {
        hold(&self.datagrams).get(&machine).copied().unwrap_or(0)
    }
}

impl Site {
    fn link(&self, from: IpAddr, to: IpAddr) -> Link {
        hold(&self.network.links).get(&(from, to)).copied().unwrap_or(Link::Open)
    }

    async fn await_link(&self, from: IpAddr, to: IpAddr) {
        while self.link(from, to) == Link::Cut {
            self.sleep(RETRANSMISSION).await;
        }
    }

    fn delay(&self, from: IpAddr, to: IpAddr) -> Duration {
        if let Link::Slow(delay) = self.link(from, to) { delay } else { Duration::ZERO }
    }

    /// One direction of a connection. An empty segment is its end.
    async fn carry(
        &self,
        [from, to]: [IpAddr; 2],
        mut source: ReadHalf<DuplexStream>,
        mut sink: WriteHalf<DuplexStream>,
    ) {
        let (sender, mut segments) = mpsc::channel(64);
        let send = async move {
            let (mut buffer, mut len) = (vec![0; BUFFER], 1);
            while len > 0 && !sender.is_closed() {
                len = source.read(&mut buffer).await.unwrap_or(0);
                self.network.bytes.fetch_add(len as u64, Relaxed);
                *hold(&self.network.packets).entry([from, to]).or_default() += 1;
                let _ = sender.send((self.now() + self.delay(from, to), buffer[..len].to_vec())).await;
            }
        };
        let deliver = async move {
            while let Some((arrival, segment)) = segments.recv().await {
                if arrival > self.now() {
                    self.sleep_until(arrival).await;
                }
                if let Link::Narrow(rate) = self.link(from, to) {
                    self.sleep(Duration::from_secs(segment.len() as u64) / rate).await;
                }
                self.await_link(from, to).await;
                if segment.is_empty() || self.link(from, to) == Link::Reset || sink.write_all(&segment).await.is_err() {
                    return drop(sink.shutdown().await);
                }
            }
        };
        join(send, deliver).await;
    }
}

struct Port<T> {
    site: Arc<Site>,
    address: SocketAddr,
    incoming: Mutex<UnboundedReceiver<(T, SocketAddr)>>,
}

impl Machine {
    fn open<T>(&self, ports: &Ports<T>, port: u16) -> Port<T> {
        let (address, (sender, receiver)) = (SocketAddr::new(self.ip, port), mpsc::unbounded_channel());
        hold(ports).insert(address, sender);
        Port { site: self.site.clone(), address, incoming: receiver.into() }
    }
}

impl<T> Port<T> {
    fn poll(&self, cx: &mut Context<'_>) -> Poll<io::Result<(T, SocketAddr)>> {
        hold(&self.incoming).poll_recv(cx).map(|next| next.ok_or(io::ErrorKind::NotConnected.into()))
    }
}

#[async_trait]
impl Listener for Port<BoxStream> {
    async fn accept(&self) -> io::Result<(BoxStream, SocketAddr)> {
        std::future::poll_fn(|cx| self.poll(cx)).await
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }
}

#[async_trait]
impl Socket for Port<Vec<u8>> {
    async fn send_to(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        let (site, from, datagram) = (self.site.clone(), self.address, datagram.to_vec());
        *hold(&site.network.datagrams).entry(from.ip()).or_default() += 1;
        let socket = hold(&site.network.sockets).get(&to).cloned();
        if let Some(socket) = socket.filter(|_| site.link(from.ip(), to.ip()) != Link::Cut) {
            spawn(async move {
                site.sleep(site.delay(from.ip(), to.ip())).await;
                let _ = socket.send((datagram, from));
            });
        }
        Ok(())
    }

    fn poll_recv_from(&self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<(usize, SocketAddr)>> {
        self.poll(cx).map_ok(|(datagram, from)| {
            let len = datagram.len().min(buffer.len());
            buffer[..len].copy_from_slice(&datagram[..len]);
            (len, from)
        })
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }
}

#[async_trait]
impl Network for Machine {
    async fn listen(&self, at: SocketAddr) -> io::Result<BoxListener> {
        Ok(Box::new(self.open(&self.site.network.listeners, at.port())))
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<BoxStream> {
        let (site, here, there) = (self.site.clone(), self.ip, to.ip());
        join(site.await_link(here, there), site.await_link(there, here)).await;
        let listener = hold(&site.network.listeners).get(&to).cloned();
        let (near, mut far) = duplex(BUFFER);
        if here != there {
            let (middle, end) = duplex(BUFFER);
            let [(requests, to_client), (responses, to_server)] = [std::mem::replace(&mut far, end), middle].map(split);
            spawn(async move {
                let forth = site.carry([here, there], requests, to_server);
                join(forth, site.carry([there, here], responses, to_client)).await;
            });
        }
        let sent = listener.and_then(|port| port.send((Box::new(far), SocketAddr::new(here, 1))).ok());
        sent.map(|()| Box::new(near) as BoxStream).ok_or(io::ErrorKind::ConnectionRefused.into())
    }

    async fn bind(&self, at: SocketAddr) -> io::Result<Arc<dyn Socket>> {
        Ok(Arc::new(self.open(&self.site.network.sockets, at.port())))
    }

    async fn resolve(&self, host: &str) -> io::Result<Vec<IpAddr>> {
        host.parse().map(|ip| vec![ip]).map_err(|_| io::ErrorKind::NotFound.into())
    }

    fn interfaces(&self) -> io::Result<Vec<Interface>> {
        Ok(vec![Interface { name: "eth0".into(), addr: self.ip }])
    }

    fn host_name(&self) -> String {
        "n1".into()
    }
}
