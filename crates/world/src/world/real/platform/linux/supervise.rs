//! What Linux gives a supervisor: a signal for the death of a parent, orphans, and one `poll` for all that it waits for.

use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::net::SendFlags;
use rustix::process::{
    Pid, PidfdFlags, Signal, WaitOptions, getpid, pidfd_open, set_child_subreaper, set_parent_process_death_signal,
    waitpid,
};
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};

use super::children;
use crate::world::Instant;
use crate::world::real::clock::HEAD_START;
use crate::world::real::platform::unix::supervise::Descendant;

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

/// Makes this process the parent of the orphans among its descendants, so that it finds them.
pub fn adopt_orphans() {
    // Without the list they would stay zombies, and a sandbox can refuse it. Then only the job's group is stopped.
    if has_own_proc() && Path::new("/proc/thread-self/children").exists() {
        let _ = set_child_subreaper(Some(getpid()));
    }
}

/// In a new namespace of processes, `/proc` can still have the numbers of the old one.
fn has_own_proc() -> bool {
    fs::read_link("/proc/self").is_ok_and(|target| target == Path::new(&getpid().to_string()))
}

fn own_children() -> Vec<Pid> {
    if has_own_proc() { children(getpid()) } else { Vec::new() }
}

/// Waits for the children that have ended, apart from the job.
pub fn reap_orphans_of(job: Pid) {
    for orphan in own_children().into_iter().filter(|child| *child != job) {
        // It may still run.
        let _ = waitpid(Some(orphan), WaitOptions::NOHANG);
    }
}

/// The group and the session of a running process. rustix cannot return the 0 that stands for one in another namespace.
fn group_and_session(process: Pid) -> Option<(i32, i32)> {
    let stat = super::proc::read_text(format!("/proc/{process}/stat")).ok()?;
    let mut fields = stat.rsplit_once(") ").filter(|(_, rest)| !rest.starts_with('Z'))?.1.split(' ').skip(2);
    fields.next()?.parse().ok().zip(fields.next()?.parse().ok())
}

/// A daemon has left on purpose, so the processes of another session do not count.
pub fn descendants() -> Vec<Descendant> {
    let (our_session, mut descendants) = (group_and_session(getpid()).map(|(_, session)| session), Vec::new());
    let mut left = Vec::from_iter(own_children().into_iter().map(|child| (child, true)));
    while let Some((pid, is_child)) = left.pop() {
        if let Some((group, _)) = group_and_session(pid).filter(|(_, session)| Some(*session) == our_session) {
            left.extend(children(pid).into_iter().map(|child| (child, false)));
            descendants.push(Descendant { pid, group, is_child });
        }
    }
    descendants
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
