//! The protocols of systemd: notifications (sd_notify(3)), and the streams of its journal (systemd.exec(5)).

use std::ffi::OsString;
use std::io;
use std::os::fd::AsFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// Whether a service manager waits for the notifications of this process.
pub fn is_service() -> bool {
    notify_socket().is_some()
}

/// Tells the service manager that the agent is ready, if `NOTIFY_SOCKET` names one.
///
/// # Errors
/// Its socket cannot be reached.
pub fn notify_ready() -> io::Result<()> {
    notify(&UnixDatagram::unbound()?, "READY=1\n")
}

/// Sets the line that `systemctl status` shows. Never waits.
///
/// # Errors
/// The service manager cannot be reached, or is busy.
pub fn notify_status(status: &str) -> io::Result<()> {
    let socket = UnixDatagram::unbound()?;
    socket.set_nonblocking(true)?;
    // A further line would be a further assignment.
    notify(&socket, &format!("STATUS={}\n", status.replace(char::is_control, " ")))
}

fn notify(socket: &UnixDatagram, message: &str) -> io::Result<()> {
    let Some(name) = notify_socket() else { return Ok(()) };
    let address = match name.as_encoded_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(name)?,
    };
    socket.send_to_addr(message.as_bytes(), &address).map(drop)
}

fn notify_socket() -> Option<OsString> {
    std::env::var_os("NOTIFY_SOCKET").filter(|name| !name.is_empty())
}

/// Whether a stream leads to the journal. The variable alone does not say that, because a shell can redirect the stream.
pub fn is_journal(stream: impl AsFd) -> bool {
    let Ok(journal) = std::env::var("JOURNAL_STREAM") else { return false };
    rustix::fs::fstat(stream).is_ok_and(|stat| journal == format!("{}:{}", stat.st_dev, stat.st_ino))
}
