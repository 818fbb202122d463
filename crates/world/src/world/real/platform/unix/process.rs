//! The start of this process, its CPU time, and its limit of open files.

use std::io;
use std::process::ExitCode;
use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::time::{ClockId, clock_gettime};

/// Runs the program. Only Windows has to prepare something, or to know whether the program can be a service.
pub fn run_main(_can_be_service: bool, main: fn() -> ExitCode) -> ExitCode {
    main()
}

/// Tells the operator of a Windows service why it ends. Here the service manager keeps standard error.
pub fn report_failure(_reason: &str) {}

pub fn read_clock(clock: ClockId) -> Duration {
    let time = clock_gettime(clock);
    Duration::new(time.tv_sec.unsigned_abs(), u32::try_from(time.tv_nsec).unwrap_or(0))
}

/// The CPU time that this process has used, with all its threads.
pub fn own_cpu() -> Duration {
    read_clock(ClockId::ProcessCPUTime)
}

/// How many files this process may have open.
pub fn open_files() -> usize {
    let max = getrlimit(Resource::Nofile).current;
    max.and_then(|max| usize::try_from(max).ok()).unwrap_or(usize::MAX)
}

/// Lets this process open as many files as the system allows. The usual limit is 1024, but a server has one connection
/// for each client.
///
/// # Errors
/// Those of the operating system. The limit does not change then.
pub fn raise_open_files() -> io::Result<()> {
    let limit = getrlimit(Resource::Nofile);
    Ok(setrlimit(Resource::Nofile, Rlimit { current: super::os::max_open_files(limit), ..limit })?)
}
