//! What Linux tells about a TCP connection.

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::net::TcpStream;

/// With a low-water mark of one byte, a socket is writable only when it has sent all, or has failed.
pub fn has_unsent(stream: &TcpStream) -> bool {
    socket2::SockRef::from(stream).set_tcp_notsent_lowat(1).is_ok()
        && poll(&mut [PollFd::new(stream, PollFlags::OUT)], Some(&Timespec { tv_sec: 0, tv_nsec: 0 })) == Ok(0)
}

/// Keeps few unsent bytes in the kernel. Otherwise a socket takes megabytes, and is writable again only when a third of them
/// has left, so a slow reader would look like one that has stopped.
pub fn limit_unsent(stream: &TcpStream) {
    // A connection works without it.
    let _ = socket2::SockRef::from(stream).set_tcp_notsent_lowat(crate::limits::TCP_UNSENT);
}
