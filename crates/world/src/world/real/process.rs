//! The start of the program, CPU time, open files, unused signals, orphans, the service manager, syslog, and the
//! permissions of new files.

#[doc(hidden)]
pub use super::output::LogOutput;
pub use super::platform::systemd::notify_ready;
pub use super::platform::{
    Syslog, cpu_of, create_private_files, discard_unused_signals, hide_arguments, own_cpu, raise_open_files,
    reap_orphans, replace_process, report_failure, run_main,
};

pub fn own_pid() -> u32 {
    std::process::id()
}
