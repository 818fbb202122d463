//! The CPU time of other processes, and the limits, signals and priorities of this one.

use std::fs;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::time::Duration;

use rustix::fs::{MemfdFlags, memfd_create};
use rustix::process::{Rlimit, Signal};

use super::proc::read_text;

/// The CPU time that another process has used, to a hundredth of a second.
///
/// # Errors
/// If there is no such process, or no `/proc`.
pub fn cpu_of(pid: u32) -> io::Result<Duration> {
    let stat = read_text(format!("/proc/{pid}/stat"))?;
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

/// Lets the other threads go first. On Linux, each thread has its own priority.
pub fn lower_thread_priority() {
    // Without it, they only wait longer.
    let _ = rustix::process::nice(10);
}

pub fn max_open_files(limit: Rlimit) -> Option<u64> {
    limit.maximum
}

/// The signals without a use that not every Unix has: SIGPWR, and the real-time signals.
pub fn unused_signals() -> impl Iterator<Item = i32> {
    std::iter::once(Signal::POWER.as_raw()).chain(34..=64)
}

/// A file in memory.
pub fn nameless_file() -> io::Result<fs::File> {
    Ok(memfd_create("input", MemfdFlags::CLOEXEC)?.into())
}

/// Overwrites these bytes of the command line, which every user of the machine can read. Each argument ends with a zero
/// byte there.
///
/// # Errors
/// If there is no `/proc`.
pub fn hide_arguments(secrets: &[Range<usize>]) -> io::Result<()> {
    /// The place of `arg_start` among the fields after the program's name, which can contain spaces.
    const START: usize = 45;
    if secrets.is_empty() {
        return Ok(());
    }
    let status = read_text("/proc/self/stat")?;
    let start =
        status.rsplit_once(')').and_then(|(_, fields)| fields.split_whitespace().nth(START)?.parse::<u64>().ok());
    let start = start.filter(|start| *start > 0).ok_or(io::ErrorKind::Unsupported)?;
    let memory = fs::OpenOptions::new().write(true).open("/proc/self/mem")?;
    secrets.iter().try_for_each(|bytes| memory.write_all_at(&vec![b'x'; bytes.len()], start + bytes.start as u64))
}
