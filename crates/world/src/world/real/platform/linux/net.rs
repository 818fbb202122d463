//! What Linux tells about a TCP connection.

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::net::TcpStream;

/// With a low-water mark of one byte, a socket is writable only when it has sent all, or has failed.
pub fn has_unsent(stream: &TcpStream) -> bool {
    socket2::SockRef::from(stream).set_tcp_notsent_lowat(1).is_ok()
        && poll(&mut [PollFd::new(stream, PollFlags::OUT)], Some(&Timespec { tv_sec: 0, tv_nsec: 0 })) == Ok(0)
}
