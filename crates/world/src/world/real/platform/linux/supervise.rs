//! What Linux gives a supervisor: a signal for the death of a parent, and one `poll` for all that it waits for.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::net::SendFlags;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, set_parent_process_death_signal};
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};

use crate::world::Instant;
use crate::world::real::clock::HEAD_START;

/// What a supervisor cannot promise on this platform, as a sentence for the user.
pub const CAVEAT: Option<&str> = None;

/// Sends without SIGPIPE.
pub const SEND_QUIETLY: SendFlags = SendFlags::NOSIGNAL;

/// This program, even if its file was replaced.
pub fn own_program() -> io::Result<PathBuf> {
    Ok("/proc/self/exe".into())
}

pub fn die_with_parent() -> io::Result<()> {
    Ok(set_parent_process_death_signal(Some(Signal::KILL))?)
}

pub struct Waiter {
    ended: OwnedFd,
    /// It also counts while the machine is suspended.
    timer: OwnedFd,
}

impl Waiter {
    pub fn new(child: Pid) -> io::Result<Waiter> {
        let ended = pidfd_open(child, PidfdFlags::empty())?;
        Ok(Waiter { ended, timer: timerfd_create(TimerfdClockId::Boottime, TimerfdFlags::CLOEXEC)? })
    }

    /// Waits until `next` at most. Returns whether the child has ended, and whether the owner has sent something.
    pub fn wait(&self, next: Option<Instant>, owner: Option<&UnixStream>) -> io::Result<(bool, bool)> {
        self.arm(next)?;
        let mut watched = vec![PollFd::new(&self.ended, PollFlags::IN), PollFd::new(&self.timer, PollFlags::IN)];
        watched.extend(owner.map(|owner| PollFd::new(owner, PollFlags::IN)));
        match poll(&mut watched, None) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        let happened = |at: usize| watched.get(at).is_some_and(|fd| !fd.revents().is_empty());
        Ok((happened(0), happened(2)))
    }

    fn arm(&self, next: Option<Instant>) -> io::Result<()> {
        let since_boot = |at: Instant| at.since(Instant::default() + HEAD_START);
        // Zero turns the timer off, which is right if there is no deadline.
        let at = next.map_or(Duration::ZERO, |at| since_boot(at).max(Duration::from_nanos(1)));
        let it_value =
            Timespec { tv_sec: at.as_secs().try_into().unwrap_or(i64::MAX), tv_nsec: at.subsec_nanos().into() };
        let it_interval = Timespec { tv_sec: 0, tv_nsec: 0 };
        timerfd_settime(&self.timer, TimerfdTimerFlags::ABSTIME, &Itimerspec { it_interval, it_value })?;
        Ok(())
    }
}
