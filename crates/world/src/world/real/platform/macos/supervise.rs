//! A supervisor without help from the kernel. No time-out counts while the machine sleeps, so it waits in short steps.

use std::io;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::SendFlags;
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};

use crate::world::Instant;
use crate::world::real::platform::portable::tick;
use crate::world::real::platform::unix::supervise::Descendant;

/// What a supervisor cannot promise on this platform, as a sentence for the user.
pub const CAVEAT: Option<&str> = Some(
    "on macOS, CHILD outlives the lock if its supervisor is killed while this command hangs or is killed too, as by \
     `killall -9 quorate`; let CHILD pass QUORATE_LOCK_FENCE to what it writes to",
);

/// Rust programs ignore SIGPIPE.
pub const SEND_QUIETLY: SendFlags = SendFlags::empty();

pub fn own_program() -> io::Result<PathBuf> {
    std::env::current_exe()
}

/// macOS has no such signal. [`CAVEAT`] tells the user.
pub fn die_with_parent() -> io::Result<()> {
    Ok(())
}

/// On macOS, orphans go to process 1. So the supervisor knows only the job's group.
pub fn adopt_orphans() {}

pub fn reap_orphans_of(_job: Pid) {}

pub fn descendants() -> Vec<Descendant> {
    Vec::new()
}

pub struct Waiter(Pid);

impl Waiter {
    pub fn new(child: Pid) -> io::Result<Waiter> {
        Ok(Waiter(child))
    }

    /// Waits until `next` at most. Returns whether the child has ended, and whether the owner has sent something.
    pub fn wait(&self, next: Option<Instant>, owner: Option<&UnixStream>) -> io::Result<(bool, bool)> {
        let mut watched = Vec::from_iter(owner.map(|owner| PollFd::new(owner, PollFlags::IN)));
        let step = Timespec::try_from(tick(next)).map_err(io::Error::other)?;
        let spoken = match poll(&mut watched, Some(&step)) {
            Err(rustix::io::Errno::INTR) => false,
            ready => ready? > 0,
        };
        // The child stays a zombie, so the number of its group stays reserved.
        let status =
            waitid(WaitId::Pid(self.0), WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT)?;
        // macOS can report a stopped child here, too.
        Ok((status.is_some_and(|status| status.exited() || status.killed() || status.dumped()), spoken))
    }
}
