//! The network: TCP, datagrams, host names, trusted certificates, and the addresses of this machine.

use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::task::{Context, Poll};

use async_trait::async_trait;
use rustls::RootCertStore;
use tokio::io::{AsyncRead, AsyncWrite};

/// A byte stream between two processes.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

pub type BoxStream = Box<dyn Stream>;
pub type BoxListener = Box<dyn Listener>;

/// A stream whose owner decides how it ends. It is closed when both parts are dropped.
pub struct Connection {
    pub stream: BoxStream,
    /// It still works when TLS has taken the stream.
    pub control: Box<dyn Control>,
}

/// The socket below a stream. The defaults are for a stream that has no reset, such as a Unix socket.
pub trait Control: Send + Sync {
    /// Whether closing resets the connection, also if the process is killed. A reset drops what is unsent.
    fn set_reset_on_close(&self, _on: bool) {}
    /// Ready when no written byte waits for room at the peer, or if the system does not tell. Ask after the last write,
    /// because it slows down later ones, and before a shutdown, after which it is always ready.
    fn poll_sent(&self, _cx: &mut Context<'_>) -> Poll<()> {
        Poll::Ready(())
    }
    /// Whether the connection was reset or has timed out. A read still gets what came before, and then the error.
    fn has_failed(&self) -> bool {
        false
    }
}

impl From<BoxStream> for Connection {
    fn from(stream: BoxStream) -> Connection {
        struct Without;
        impl Control for Without {}
        Connection { stream, control: Box::new(Without) }
    }
}

#[async_trait]
pub trait Listener: Send + Sync {
    /// Waits for the next connection. After an error, the caller pauses and tries again: the error concerns only this
    /// connection, or a shortage such as too many open files.
    async fn accept(&self) -> io::Result<(BoxStream, SocketAddr)>;
    /// [`Listener::accept`] with a [`Control`].
    async fn accept_with_control(&self) -> io::Result<(Connection, SocketAddr)> {
        self.accept().await.map(|(stream, peer)| (stream.into(), peer))
    }
    /// If the given port was 0, this address contains the port that was chosen.
    fn local_addr(&self) -> io::Result<SocketAddr>;
}

/// A socket for datagrams (UDP). A datagram can be lost, arrive twice, or arrive late, but always arrives as a whole.
///
/// Clients drop a response from another address than they asked. So a server on all addresses responds with
/// [`Socket::reply`].
#[async_trait]
pub trait Socket: Send + Sync {
    /// Sends a datagram of at most [`MAX_DATAGRAM`](crate::limits::MAX_DATAGRAM) bytes. It is not an error if nobody
    /// receives it. If the future is dropped, nothing was sent.
    async fn send_to(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()>;
    /// As [`recv_from`](#method.recv_from), for callers that poll. If several tasks wait, only the last one wakes up.
    fn poll_recv_from(&self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<(usize, SocketAddr)>>;
    /// [`Socket::poll_recv_from`] for a server.
    fn poll_request(&self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<(usize, Requester)>> {
        self.poll_recv_from(cx, buffer).map_ok(|(len, address)| (len, Requester { address, asked: None }))
    }
    /// [`Socket::send_to`] from the address that was asked.
    async fn reply(&self, datagram: &[u8], to: Requester) -> io::Result<()> {
        self.send_to(datagram, to.address).await
    }
    /// If the given port was 0, this address contains the port that was chosen.
    fn local_addr(&self) -> io::Result<SocketAddr>;
    /// Sends a datagram and waits for a response, which the caller then receives. Fails if the network reports that
    /// nobody listens. After that, the socket receives only from this peer.
    async fn ask(&self, _datagram: &[u8], _peer: SocketAddr) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// The sender of a datagram.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Requester {
    pub address: SocketAddr,
    /// The address of this machine that it has asked, if the socket has several.
    pub asked: Option<IpAddr>,
}

impl dyn Socket + '_ {
    /// Waits for a datagram and returns its length and its sender. A datagram that is longer than the buffer is cut. It
    /// is safe to drop the future. Only one task can receive at a time.
    ///
    /// # Errors
    /// After an error, the caller pauses and tries again.
    pub async fn recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        poll_fn(|cx| self.poll_recv_from(cx, buffer)).await
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Interface {
    /// Such as `eth0`.
    pub name: String,
    pub addr: IpAddr,
}

/// An [`Interface`] with what templates for addresses can ask about it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    pub name: String,
    pub addr: IpAddr,
    /// The length of its network's prefix, in bits.
    pub prefix: u8,
    pub is_up: bool,
    pub is_point_to_point: bool,
    /// Whether the default route uses this card.
    pub is_default: bool,
}

/// Who may use a Unix socket. Users and groups are names or numbers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SocketOwner {
    pub user: Option<String>,
    pub group: Option<String>,
    pub mode: Option<u32>,
}

#[async_trait]
pub trait Network: Send + Sync {
    /// Listens for TCP connections.
    async fn listen(&self, addr: SocketAddr) -> io::Result<BoxListener>;
    /// Opens a TCP connection. The caller limits the time.
    async fn connect(&self, addr: SocketAddr) -> io::Result<BoxStream>;
    /// [`Network::connect`] with a [`Control`].
    async fn connect_with_control(&self, addr: SocketAddr) -> io::Result<Connection> {
        self.connect(addr).await.map(Connection::from)
    }
    /// Opens a socket for datagrams. Some test worlds have none.
    async fn bind(&self, _addr: SocketAddr) -> io::Result<Arc<dyn Socket>> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Connects to a Unix socket. Some test worlds have none.
    async fn connect_path(&self, _path: &Path) -> io::Result<BoxStream> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Listens on a Unix socket, and replaces one that nobody listens on. Its clients have the address 127.0.0.1.
    async fn listen_path(&self, _path: &Path, _owner: &SocketOwner) -> io::Result<BoxListener> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// [`Network::interfaces`] with more about each, in the order of the system.
    fn links(&self) -> io::Result<Vec<Link>> {
        let link = |Interface { name, addr }| {
            let prefix = if addr.is_ipv4() { 32 } else { 128 };
            Link { name, addr, prefix, is_up: true, is_point_to_point: false, is_default: false }
        };
        Ok(self.interfaces()?.into_iter().map(link).collect())
    }
    /// The certificate authorities that this machine trusts.
    async fn authorities(&self) -> io::Result<Arc<RootCertStore>> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// The addresses of a host name, in the order of the resolver.
    async fn resolve(&self, host: &str) -> io::Result<Vec<IpAddr>>;
    /// The same for a health check. An agent can have thousands, and they must not hold up its other lookups.
    async fn resolve_for_check(&self, host: &str) -> io::Result<Vec<IpAddr>> {
        self.resolve(host).await
    }
    /// The addresses of all network cards.
    fn interfaces(&self) -> io::Result<Vec<Interface>>;
    fn host_name(&self) -> String;
}
