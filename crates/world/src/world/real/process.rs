//! CPU time, open files, unused signals, the service manager, syslog, and the permissions of new files.

pub use super::linux::{
    Syslog, cpu_of, create_private_files, discard_unused_signals, notify_ready, own_cpu, raise_open_files,
};

pub fn own_pid() -> u32 {
    std::process::id()
}
