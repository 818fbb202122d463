//! What Linux and macOS share. `os` is the rest of one of them.

pub mod files;
pub mod net;
pub mod process;
pub mod program;
pub mod shell;
pub mod signals;
pub mod supervise;
pub mod syslog;

#[cfg(all(target_os = "linux", not(feature = "portable-unix")))]
use super::linux as os;
#[cfg(any(target_os = "macos", feature = "portable-unix"))]
use super::macos as os;

pub use os::{
    CAVEAT, cpu_of, default_interface, describe, lower_thread_priority, memory_available, memory_limit, memory_used,
    reap_orphans, since_boot, systemd, usage,
};
