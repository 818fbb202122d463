//! Windows. The calls that no library wraps are in `calls` and `access`, which alone may be unsafe.

mod access;
mod calls;
pub mod files;
pub mod net;
pub mod process;
pub mod program;
mod service;
pub mod shell;
pub mod signals;
pub mod supervise;
pub mod syslog;

pub use super::portable::{
    cpu_of, default_interface, lower_thread_priority, memory_available, memory_limit, memory_used, reap_orphans,
    systemd, usage,
};
pub use calls::since_boot;
pub use supervise::CAVEAT;

pub fn describe(dir: &std::path::Path) -> std::io::Result<crate::world::Machine> {
    super::portable::describe(files::space(dir)?)
}
