//! Sockets of the clients. Each site has its own address, and its clients send from there.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use async_trait::async_trait;
use quorate::world::{BoxListener, BoxStream, Interface, Network, Socket};
use quorate_sim::world::primitives::Time;
use quorate_sim::world::wires::SimConnections;
use tokio::io::ReadBuf;
use tokio::net::{TcpSocket, UdpSocket};

/// The network as one site sees it.
pub struct Sockets {
    ip: IpAddr,
    wires: Arc<SimConnections>,
    time: Arc<dyn Time>,
}

impl Sockets {
    /// The sockets of the site at this address.
    pub fn new(ip: IpAddr, wires: Arc<SimConnections>, time: Arc<dyn Time>) -> Self {
        Sockets { ip, wires, time }
    }
}

#[async_trait]
impl Network for Sockets {
    async fn listen(&self, addr: SocketAddr) -> io::Result<BoxListener> {
        // Only the server of another datacenter listens.
        let ip = if addr.ip().is_unspecified() { self.ip } else { addr.ip() };
        quorate::world::real::world().net.listen((ip, addr.port()).into()).await
    }

    async fn connect(&self, addr: SocketAddr) -> io::Result<BoxStream> {
        let socket = TcpSocket::new_v4()?;
        // A port can be used again at once after its connection has ended.
        socket.set_reuseaddr(true)?;
        socket.bind((self.ip, 0).into())?;
        let stream = socket.connect(addr).await?;
        stream.set_nodelay(true)?;
        // The wires make slow readers.
        Ok(self.wires.opened(self.ip, addr.ip(), &self.time, stream))
    }

    #[expect(clippy::disallowed_methods, reason = "this is where a world's sockets come from")]
    async fn bind(&self, addr: SocketAddr) -> io::Result<Arc<dyn Socket>> {
        let ip = if addr.ip().is_unspecified() { self.ip } else { addr.ip() };
        Ok(Arc::new(Datagrams(UdpSocket::bind((ip, addr.port())).await?)))
    }

    async fn resolve(&self, host: &str) -> io::Result<Vec<IpAddr>> {
        let unknown = |_| io::Error::new(io::ErrorKind::NotFound, format!("no host {host}"));
        Ok(vec![host.parse().map_err(unknown)?])
    }

    fn interfaces(&self) -> io::Result<Vec<Interface>> {
        Ok(vec![Interface { name: "eth0".into(), addr: self.ip }])
    }

    fn host_name(&self) -> String {
        self.ip.to_string()
    }
}

struct Datagrams(UdpSocket);

#[async_trait]
impl Socket for Datagrams {
    async fn send_to(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        self.0.send_to(datagram, to).await.map(drop)
    }

    fn poll_recv_from(&self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<(usize, SocketAddr)>> {
        let mut buffer = ReadBuf::new(buffer);
        let from = ready!(self.0.poll_recv_from(cx, &mut buffer))?;
        Poll::Ready(Ok((buffer.filled().len(), from)))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}
