//! CPU time, open files, unused signals, and the permissions of new files.

use std::fs;
use std::io;
use std::time::Duration;

use rustix::fs::Mode;
use rustix::process::{Resource, Rlimit, Signal, getrlimit, setrlimit};
use rustix::time::{ClockId, clock_gettime};
use tokio::signal::unix::{SignalKind, signal};

/// The CPU time that this process has used, with all its threads.
pub fn own_cpu() -> Duration {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    Duration::new(time.tv_sec.unsigned_abs(), u32::try_from(time.tv_nsec).unwrap_or(0))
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

/// Lets this process open as many files as the system allows. The usual limit is 1024, but a server has one connection
/// for each client.
///
/// # Errors
/// Those of the operating system. The limit does not change then.
pub fn raise_open_files() -> io::Result<()> {
    let limit = getrlimit(Resource::Nofile);
    Ok(setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })?)
}

/// From now on, this process survives the signals that have no effect on a Go program such as Consul.
///
/// They get a handler, which tokio never removes. Child programs would inherit `SIG_IGN`, but not a handler.
///
/// # Errors
/// Those of the operating system.
pub fn discard_unused_signals() -> io::Result<()> {
    const REAL_TIME: std::ops::RangeInclusive<i32> = 34..=64;
    for unused in [
        Signal::USR1,
        Signal::USR2,
        Signal::ALARM,
        Signal::VTALARM,
        Signal::PROF,
        Signal::IO,
        Signal::POWER,
        Signal::XCPU,
        Signal::XFSZ,
    ] {
        drop(signal(SignalKind::from_raw(unused.as_raw()))?);
    }
    // The C library can reserve some of these, and then refuses a handler.
    REAL_TIME.for_each(|number| drop(signal(SignalKind::from_raw(number))));
    Ok(())
}

pub fn own_pid() -> u32 {
    std::process::id()
}

/// From now on, only the owner can read the files that this process creates.
pub fn create_private_files() {
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
}
