//! Unix sockets, the address that a datagram was sent to, and the name of this machine.

use std::fs;
use std::io::{self, IoSlice, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileTypeExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use nix::libc::{in_addr, in_pktinfo, in6_addr, in6_pktinfo};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg, setsockopt, sockopt,
};
use nix::unistd::{Group, User};
use tokio::net::{TcpSocket, UdpSocket, UnixListener, UnixStream};

use crate::world::{BoxListener, BoxStream, Listener, Requester, SocketOwner};

/// The address of every client of a Unix socket.
const LOCAL: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

pub async fn connect_path(path: &Path) -> io::Result<BoxStream> {
    Ok(Box::new(UnixStream::connect(path).await?))
}

pub async fn listen_path(path: &Path, owner: &SocketOwner) -> io::Result<BoxListener> {
    let is_socket = fs::symlink_metadata(path).is_ok_and(|old| old.file_type().is_socket());
    if is_socket && UnixStream::connect(path).await.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
    {
        fs::remove_file(path)?;
    }
    let user = id(&owner.user, |name| Ok(User::from_name(name)?.map(|user| user.uid.as_raw())))?;
    let group = id(&owner.group, |name| Ok(Group::from_name(name)?.map(|group| group.gid.as_raw())))?;
    // Nobody can connect before it listens, and by then it has its permissions.
    let socket = tokio::net::UnixSocket::new_stream()?;
    socket.bind(path)?;
    let bound = SocketFileGuard(path.into());
    chown(path, user, group)?;
    owner.mode.map_or(Ok(()), |mode| fs::set_permissions(path, fs::Permissions::from_mode(mode)))?;
    Ok(Box::new(PathListener { listener: socket.listen(4096)?, _bound: bound }))
}

fn id(text: &Option<String>, find: impl Fn(&str) -> io::Result<Option<u32>>) -> io::Result<Option<u32>> {
    let Some(text) = text else { return Ok(None) };
    let found = text.parse().map_or_else(|_| find(text), |number| Ok(Some(number)))?;
    found.map(Some).ok_or_else(|| io::Error::other(format!("there is no user or group {text:?}")))
}

/// Removes the name of a socket when it is dropped.
struct SocketFileGuard(PathBuf);

impl Drop for SocketFileGuard {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

struct PathListener {
    listener: UnixListener,
    _bound: SocketFileGuard,
}

#[async_trait]
impl Listener for PathListener {
    async fn accept(&self) -> io::Result<(BoxStream, SocketAddr)> {
        Ok((Box::new(self.listener.accept().await?.0), LOCAL))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(LOCAL)
    }
}

/// A restarted node can use its port again at once.
pub fn prepare_listener(socket: &TcpSocket, _addr: SocketAddr) -> io::Result<()> {
    socket.set_reuseaddr(true)
}

pub async fn bind_datagrams(addr: SocketAddr) -> io::Result<UdpSocket> {
    let socket = UdpSocket::bind(addr).await?;
    if addr.ip().is_unspecified() {
        report_asked_address(&socket)?;
    }
    super::os::prepare_datagrams(&socket)?;
    Ok(socket)
}

/// Whether an error of a receive says nothing about the socket. There are no such errors here.
pub fn is_about_one_datagram(_error: &io::Error) -> bool {
    false
}

/// Fails if the peer of a connected socket has refused a datagram.
pub fn refusal(socket: &UdpSocket) -> io::Result<()> {
    socket.take_error()?.map_or(Ok(()), Err)
}

/// Makes [`receive_request`] learn the asked address.
fn report_asked_address(socket: &UdpSocket) -> io::Result<()> {
    match socket.local_addr()? {
        SocketAddr::V4(_) => Ok(setsockopt(socket, sockopt::Ipv4PacketInfo, &true)?),
        SocketAddr::V6(_) => Ok(setsockopt(socket, sockopt::Ipv6RecvPacketInfo, &true)?),
    }
}

/// Does not wait.
pub fn receive_request(socket: &UdpSocket, buffer: &mut [u8]) -> io::Result<(usize, Requester)> {
    let (mut parts, mut control) = ([IoSliceMut::new(buffer)], nix::cmsg_space!(in6_pktinfo));
    let message = recvmsg::<SockaddrStorage>(socket.as_raw_fd(), &mut parts, Some(&mut control), MsgFlags::empty())?;
    let asked = message.cmsgs()?.find_map(|control| match control {
        ControlMessageOwned::Ipv4PacketInfo(info) => {
            // macOS fills in only the address of the header.
            let asked = if info.ipi_spec_dst.s_addr == 0 { info.ipi_addr } else { info.ipi_spec_dst };
            Some(IpAddr::from(asked.s_addr.to_ne_bytes()))
        }
        ControlMessageOwned::Ipv6PacketInfo(info) => Some(IpAddr::from(info.ipi6_addr.s6_addr)),
        _ => None,
    });
    let address = message.address.and_then(|from| match from.as_sockaddr_in() {
        Some(from) => Some(SocketAddr::from(*from)),
        None => from.as_sockaddr_in6().map(|from| SocketAddr::from(*from)),
    });
    let address = address.ok_or(io::ErrorKind::InvalidData)?;
    Ok((message.bytes, Requester { address, asked: asked.filter(|asked| !asked.is_multicast()) }))
}

/// Does not wait.
pub fn send_from(socket: &UdpSocket, datagram: &[u8], from: IpAddr, to: SocketAddr) -> io::Result<()> {
    let (parts, to) = ([IoSlice::new(datagram)], SockaddrStorage::from(to));
    let send = |control| sendmsg(socket.as_raw_fd(), &parts, &[control], MsgFlags::empty(), Some(&to)).map(drop);
    let (v4, v6);
    Ok(send(match from {
        IpAddr::V4(from) => {
            let ipi_spec_dst = in_addr { s_addr: u32::from_ne_bytes(from.octets()) };
            v4 = in_pktinfo { ipi_ifindex: 0, ipi_spec_dst, ipi_addr: in_addr { s_addr: 0 } };
            ControlMessage::Ipv4PacketInfo(&v4)
        }
        IpAddr::V6(from) => {
            v6 = in6_pktinfo { ipi6_addr: in6_addr { s6_addr: from.octets() }, ipi6_ifindex: 0 };
            ControlMessage::Ipv6PacketInfo(&v6)
        }
    })?)
}

pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}
