//! The start of this process, its CPU time, and its open files.

use std::io;
use std::process::ExitCode;
use std::thread;
use std::time::Duration;

use super::{calls, service};

/// The stack of the first thread on Unix. Windows gives it 1 MiB.
const STACK: usize = 8 << 20;

/// Runs the program. If it can be a service and the service control manager has started it, it runs as one.
pub fn run_main(can_be_service: bool, main: fn() -> ExitCode) -> ExitCode {
    // Old consoles show the codes of colours unless they are told.
    anstyle_query::windows::enable_ansi_colors();
    can_be_service.then(|| service::run(main)).flatten().unwrap_or_else(|| with_large_stack(main))
}

pub(super) fn with_large_stack(main: fn() -> ExitCode) -> ExitCode {
    match thread::Builder::new().name("main".into()).stack_size(STACK).spawn(main) {
        // A panic has printed its message.
        Ok(thread) => thread.join().unwrap_or(ExitCode::FAILURE),
        Err(error) => {
            eprintln!("Error! the operating system starts no thread: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Tells the operator of a service why it ends. A service has no standard error, so this goes to the event log.
pub fn report_failure(reason: &str) {
    if service::is_service() {
        calls::log_event(service::NAME, reason);
    }
}

/// The CPU time that this process has used, with all its threads.
pub fn own_cpu() -> Duration {
    super::cpu_of(std::process::id()).unwrap_or_default()
}

/// The number of handles that a process can have.
pub fn open_files() -> usize {
    1 << 24
}

/// Does nothing: there is no lower limit to raise.
///
/// # Errors
/// None on this platform.
pub fn raise_open_files() -> io::Result<()> {
    Ok(())
}
