//! The CPU time of processes, and the limit of open files.

use std::fs;
use std::io;
use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::time::ClockId;

use super::clock;

/// The CPU time that this process has used, with all its threads.
pub fn own_cpu() -> Duration {
    clock::read(ClockId::ProcessCPUTime)
}

/// The CPU time that another process has used, to a hundredth of a second.
///
/// # Errors
/// If there is no such process, or no `/proc`.
pub fn cpu_of(pid: u32) -> io::Result<Duration> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // The second field is the name of the program in parentheses. It can contain spaces and parentheses.
    let fields: Vec<&str> =
        stat.rsplit_once(')').map(|(_, rest)| rest.split_whitespace().collect()).unwrap_or_default();
    // utime and stime are the fields 14 and 15 of proc(5). These are the fields 11 and 12 after the name.
    let ticks = |i: usize| fields.get(i).and_then(|field| field.parse::<u64>().ok());
    match (ticks(11), ticks(12)) {
        (Some(user), Some(system)) => Ok(Duration::from_millis((user + system) * TICK_MILLIS)),
        _ => Err(io::Error::other(format!("/proc/{pid}/stat is not in the form of proc(5)"))),
    }
}

/// Linux always reports a hundred ticks per second.
const TICK_MILLIS: u64 = 10;

/// How many files this process may have open.
pub fn open_files() -> usize {
    let most = getrlimit(Resource::Nofile).current;
    most.and_then(|most| usize::try_from(most).ok()).unwrap_or(usize::MAX)
}

/// Lets this process open as many files as the system allows. The usual limit is 1024, but a server has one connection
/// for each client.
///
/// # Errors
/// Those of the operating system. The limit does not change then.
pub fn raise_open_files() -> io::Result<()> {
    let limit = getrlimit(Resource::Nofile);
    Ok(setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })?)
}

/// Tells the service manager that the agent is ready, if `NOTIFY_SOCKET` names one.
///
/// # Errors
/// Its socket cannot be reached.
pub fn notify_ready() -> io::Result<()> {
    sd_notify::notify(&[sd_notify::NotifyState::Ready])
}

/// Lets the other threads go first. On Linux, each thread has its own priority.
pub fn lower_thread_priority() {
    // Without it, they only wait longer.
    let _ = rustix::process::nice(10);
}
