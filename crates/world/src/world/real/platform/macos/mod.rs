//! macOS. It uses only calls that Linux has too, so tests on Linux run it (the feature `portable-unix`).

mod children;
mod supervise;

use std::fs::File;
use std::io;
use std::path::Path;
use std::time::Duration;

use rustix::net::sockopt::set_socket_send_buffer_size;
use rustix::process::Rlimit;
use rustix::time::ClockId;

use super::portable;
use super::unix::files::space;
use super::unix::process::{own_cpu, read_clock};
use crate::limits;
use crate::world::{Machine, Usage};

pub use children::{Claim, Starting, children};
pub use portable::{
    cpu_of, default_interface, lower_thread_priority, memory_available, memory_limit, memory_used, reap_orphans,
    systemd,
};
pub use supervise::{
    CAVEAT, SEND_QUIETLY, Waiter, adopt_orphans, descendants, die_with_parent, own_program, reap_orphans_of,
};

/// `OPEN_MAX`. The hard limit is usually "unlimited", but the kernel allows less, and may refuse a higher soft limit.
const OPEN_MAX: u64 = 10_240;

/// On macOS this clock also counts while the machine sleeps. That of `std::time::Instant` does not.
pub fn since_boot() -> Duration {
    read_clock(ClockId::Monotonic)
}

pub fn describe(dir: &Path) -> io::Result<Machine> {
    portable::describe(space(dir)?)
}

pub fn usage() -> Option<Usage> {
    Some(Usage { cpu: own_cpu(), ..portable::usage()? })
}

/// A datagram must fit the buffer for sending, which has 9 KiB at first.
pub fn prepare_datagrams(socket: &tokio::net::UdpSocket) -> io::Result<()> {
    Ok(set_socket_send_buffer_size(socket, 2 * limits::MAX_DATAGRAM)?)
}

/// Never less than the present limit.
pub fn max_open_files(limit: Rlimit) -> Option<u64> {
    limit.current.map(|current| current.max(limit.maximum.unwrap_or(OPEN_MAX).min(OPEN_MAX)))
}

/// The signals without a use that not every Unix has. macOS ignores SIGINFO by itself.
pub fn unused_signals() -> impl Iterator<Item = i32> {
    std::iter::empty()
}

pub fn nameless_file() -> io::Result<File> {
    tempfile::tempfile()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_of_open_files_rises_to_what_the_kernel_takes_and_never_falls() {
        let max = |current, maximum| max_open_files(Rlimit { current, maximum });
        assert_eq!(max(Some(256), None), Some(10_240));
        assert_eq!(max(Some(256), Some(4096)), Some(4096));
        assert_eq!(max(Some(65_536), None), Some(65_536));
        assert_eq!(max(None, None), None);
    }
}
