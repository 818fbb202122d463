//! Makes the sockets of Windows behave as those of Unix, and refuses Unix sockets, which tokio lacks here.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use socket2::{Domain, SockRef, Socket, Type};
use tokio::net::{TcpSocket, UdpSocket};

use crate::world::{BoxListener, BoxStream, Requester, SocketOwner};

/// A datagram was longer than the buffer.
const WSAEMSGSIZE: i32 = 10040;
/// A datagram that was sent has passed too many routers.
const WSAENETRESET: i32 = 10052;

pub async fn connect_path(_path: &Path) -> io::Result<BoxStream> {
    Err(no_unix_sockets())
}

pub async fn listen_path(_path: &Path, _owner: &SocketOwner) -> io::Result<BoxListener> {
    Err(no_unix_sockets())
}

fn no_unix_sockets() -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, "quorate has no Unix sockets on Windows: use an address with a port")
}

/// No `SO_REUSEADDR`: Windows frees a port at once, and with this option a second server would get the same port.
pub fn prepare_listener(socket: &TcpSocket, addr: SocketAddr) -> io::Result<()> {
    serve_both_families(&SockRef::from(socket), addr)
}

pub async fn bind_datagrams(addr: SocketAddr) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::for_address(addr), Type::DGRAM, None)?;
    serve_both_families(&socket, addr)?;
    socket.set_nonblocking(true)?;
    socket.bind(&addr.into())?;
    UdpSocket::from_std(socket.into())
}

/// `[::]` also means all addresses of IPv4.
fn serve_both_families(socket: &Socket, addr: SocketAddr) -> io::Result<()> {
    if addr.is_ipv6() { socket.set_only_v6(false) } else { Ok(()) }
}

/// Whether an error of a receive says nothing about the socket. Windows also reports there that an earlier datagram
/// was refused.
pub fn is_about_one_datagram(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::ConnectionReset || matches!(error.raw_os_error(), Some(WSAEMSGSIZE | WSAENETRESET))
}

/// Fails if the peer of a connected socket has refused a datagram.
pub fn refusal(socket: &UdpSocket) -> io::Result<()> {
    match socket.take_error()?.or_else(|| socket.try_peek_sender().err()) {
        Some(error) if error.kind() == io::ErrorKind::ConnectionReset => Err(io::ErrorKind::ConnectionRefused.into()),
        Some(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
        _ => Ok(()),
    }
}

/// Does not wait, and does not learn the asked address.
pub fn receive_request(socket: &UdpSocket, buffer: &mut [u8]) -> io::Result<(usize, Requester)> {
    let (len, address) = socket.try_recv_from(buffer)?;
    Ok((len, Requester { address, asked: None }))
}

/// Does not wait. The route chooses the source.
pub fn send_from(socket: &UdpSocket, datagram: &[u8], _from: IpAddr, to: SocketAddr) -> io::Result<()> {
    socket.try_send_to(datagram, to).map(drop)
}

pub fn host_name() -> String {
    sysinfo::System::host_name().unwrap_or_default()
}
