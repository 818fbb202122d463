//! TCP, UDP and Unix sockets, the resolver, trusted certificates, and the addresses of this machine.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};

use async_trait::async_trait;
use rustls::RootCertStore;
use tokio::io::{Interest, ReadBuf};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};

use super::resolver::{self, LookupPurpose};
use super::stream::MovableStream;
use super::{blocking, platform};
use crate::world::{
    BoxListener, BoxStream, Connection, Interface, Link, Listener, Network, Requester, Socket, SocketOwner,
};

/// The length of the kernel's queue for new connections. A burst of clients must fit.
const BACKLOG: u32 = 4096;

pub struct RealNetwork;

#[async_trait]
impl Network for RealNetwork {
    async fn listen(&self, addr: SocketAddr) -> io::Result<BoxListener> {
        let socket = if addr.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        platform::prepare_listener(&socket, addr)?;
        socket.bind(addr)?;
        Ok(Box::new(RealListener(socket.listen(BACKLOG)?)))
    }

    async fn connect(&self, addr: SocketAddr) -> io::Result<BoxStream> {
        MovableStream::boxed(TcpStream::connect(addr).await?)
    }

    async fn connect_with_control(&self, addr: SocketAddr) -> io::Result<Connection> {
        MovableStream::with_control(TcpStream::connect(addr).await?)
    }

    async fn bind(&self, addr: SocketAddr) -> io::Result<Arc<dyn Socket>> {
        Ok(Arc::new(RealSocket(platform::bind_datagrams(addr).await?)))
    }

    async fn connect_path(&self, path: &Path) -> io::Result<BoxStream> {
        platform::connect_path(path).await
    }

    async fn listen_path(&self, path: &Path, owner: &SocketOwner) -> io::Result<BoxListener> {
        platform::listen_path(path, owner).await
    }

    fn links(&self) -> io::Result<Vec<Link>> {
        let (mut all, default) = (if_addrs::get_if_addrs()?, platform::default_interface());
        all.sort_by_key(|one| one.index);
        let link = |one: if_addrs::Interface| Link {
            addr: one.ip(),
            prefix: match &one.addr {
                if_addrs::IfAddr::V4(addr) => addr.prefixlen,
                if_addrs::IfAddr::V6(addr) => addr.prefixlen,
            },
            is_up: one.is_oper_up() || one.is_loopback(),
            is_point_to_point: one.is_p2p(),
            is_default: default.as_ref() == Some(&one.name),
            name: one.name,
        };
        Ok(all.into_iter().map(link).collect())
    }

    async fn authorities(&self) -> io::Result<Arc<RootCertStore>> {
        /// Read only once, because some systems have hundreds of files.
        static TRUSTED: OnceLock<Arc<RootCertStore>> = OnceLock::new();
        let read = || {
            let mut store = RootCertStore::empty();
            // Ignores invalid certificates. If a server uses one of them, the connection fails with a message.
            store.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
            Arc::new(store)
        };
        match TRUSTED.get() {
            Some(store) => Ok(store.clone()),
            None => blocking::on_path(Path::new("authorities"), move |_| Ok(TRUSTED.get_or_init(read).clone())).await,
        }
    }

    async fn resolve(&self, host: &str) -> io::Result<Vec<IpAddr>> {
        resolver::SYSTEM.resolve(host, LookupPurpose::Node).await
    }

    async fn resolve_for_check(&self, host: &str) -> io::Result<Vec<IpAddr>> {
        resolver::SYSTEM.resolve(host, LookupPurpose::Check).await
    }

    fn interfaces(&self) -> io::Result<Vec<Interface>> {
        let mut interfaces: Vec<Interface> =
            if_addrs::get_if_addrs()?.into_iter().map(|i| Interface { addr: i.ip(), name: i.name }).collect();
        interfaces.sort_by(|a, b| (&a.name, a.addr).cmp(&(&b.name, b.addr)));
        Ok(interfaces)
    }

    fn host_name(&self) -> String {
        platform::host_name()
    }
}

struct RealListener(TcpListener);

#[async_trait]
impl Listener for RealListener {
    async fn accept(&self) -> io::Result<(BoxStream, SocketAddr)> {
        let (stream, peer) = self.0.accept().await?;
        super::platform::limit_unsent(&stream);
        Ok((MovableStream::boxed(stream)?, peer))
    }

    async fn accept_with_control(&self) -> io::Result<(Connection, SocketAddr)> {
        let (stream, peer) = self.0.accept().await?;
        Ok((MovableStream::with_control(stream)?, peer))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

struct RealSocket(UdpSocket);

#[async_trait]
impl Socket for RealSocket {
    async fn send_to(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        // A datagram is sent as a whole.
        self.0.send_to(datagram, to).await.map(drop)
    }

    fn poll_recv_from(&self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<(usize, SocketAddr)>> {
        let mut buffer = ReadBuf::new(buffer);
        loop {
            match ready!(self.0.poll_recv_from(cx, &mut buffer)) {
                Err(error) if platform::is_about_one_datagram(&error) => {}
                from => return Poll::Ready(from.map(|from| (buffer.filled().len(), from))),
            }
        }
    }

    fn poll_request(&self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<(usize, Requester)>> {
        loop {
            ready!(self.0.poll_recv_ready(cx))?;
            match self.0.try_io(Interest::READABLE, || platform::receive_request(&self.0, buffer)) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock || platform::is_about_one_datagram(&error) => {}
                received => return Poll::Ready(received),
            }
        }
    }

    async fn reply(&self, datagram: &[u8], to: Requester) -> io::Result<()> {
        let Some(from) = to.asked else { return self.send_to(datagram, to.address).await };
        self.0.async_io(Interest::WRITABLE, || platform::send_from(&self.0, datagram, from, to.address)).await
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    async fn ask(&self, datagram: &[u8], peer: SocketAddr) -> io::Result<()> {
        // Only a connected socket reports that nobody listens.
        self.0.connect(peer).await?;
        self.0.send(datagram).await?;
        // Waiting only for a datagram would miss this report.
        self.0.ready(Interest::READABLE | Interest::ERROR).await?;
        platform::refusal(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::limits::MAX_DATAGRAM;
    use crate::world::World;
    use crate::world::real::block_on;

    /// Long enough for a busy machine. Only a failing test waits that long.
    const TIMEOUT: Duration = Duration::from_secs(60);

    async fn bind(world: &World, addr: &str) -> Arc<dyn Socket> {
        world.net.bind(addr.parse().unwrap()).await.unwrap()
    }

    async fn next(world: &World, socket: &Arc<dyn Socket>, buffer: &mut [u8]) -> (Vec<u8>, SocketAddr) {
        let (len, from) = world.timeout(TIMEOUT, socket.recv_from(buffer)).await.expect("it comes").unwrap();
        (buffer[..len].to_vec(), from)
    }

    #[test]
    fn datagrams_go_between_sockets_as_they_were_sent() {
        block_on(async |world| {
            let (one, other) = (bind(&world, "127.0.0.1:0").await, bind(&world, "127.0.0.1:0").await);
            let (from, to) = (one.local_addr().unwrap(), other.local_addr().unwrap());
            assert!(from.port() != 0 && from != to);
            let mut buffer = vec![0; MAX_DATAGRAM + 1];
            for len in [0, 1, 1_400, MAX_DATAGRAM] {
                let sent: Vec<u8> = (0..len).map(|position| position as u8).collect();
                one.send_to(&sent, to).await.unwrap();
                assert!(next(&world, &other, &mut buffer).await == (sent, from), "{len} bytes");
            }
            assert!(one.send_to(&vec![0; MAX_DATAGRAM + 1], to).await.is_err());
            // The rest of a cut datagram is lost.
            one.send_to(b"long", to).await.unwrap();
            one.send_to(b"next", to).await.unwrap();
            assert_eq!(next(&world, &other, &mut buffer[..3]).await.0, b"lon");
            assert_eq!(next(&world, &other, &mut buffer).await.0, b"next");
        })
        .unwrap();
    }

    #[test]
    fn a_receive_that_is_given_up_loses_nothing() {
        block_on(async |world| {
            let (one, other) = (bind(&world, "127.0.0.1:0").await, bind(&world, "127.0.0.1:0").await);
            let mut buffer = [0; 16];
            for number in 0..100_u8 {
                assert!(world.timeout(Duration::ZERO, other.recv_from(&mut buffer)).await.is_none());
                one.send_to(&[number], other.local_addr().unwrap()).await.unwrap();
                assert_eq!(next(&world, &other, &mut buffer).await.0, [number]);
            }
        })
        .unwrap();
    }

    #[test]
    fn nobody_there_is_no_error_and_a_port_is_free_again_at_once() {
        block_on(async |world| {
            let one = bind(&world, "127.0.0.1:0").await;
            let gone = bind(&world, "127.0.0.1:0").await.local_addr().unwrap();
            for _ in 0..3 {
                one.send_to(b"anybody?", gone).await.unwrap();
            }
            let again = world.net.bind(gone).await.unwrap();
            assert_eq!(world.net.bind(gone).await.err().map(|error| error.kind()), Some(io::ErrorKind::AddrInUse));
            one.send_to(b"somebody", gone).await.unwrap();
            assert_eq!(next(&world, &again, &mut [0; 16]).await.0, b"somebody");
        })
        .unwrap();
    }
}
