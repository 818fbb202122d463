//! All that differs between platforms. A port provides the names below, and nothing else.
//!
//! `unix` has what Linux and macOS share, and takes the rest from `linux` or `macos`. With the feature `portable-unix`,
//! Linux uses `macos`, so that its tests run that code.
//!
//! No other file of the product uses rustix, `std::os` or `/proc`. `tests/tidy.rs` checks that.

#[cfg(all(target_os = "linux", not(feature = "portable-unix")))]
mod linux;
#[cfg(any(target_os = "macos", all(unix, feature = "portable-unix")))]
mod macos;
#[cfg(any(not(target_os = "linux"), feature = "portable-unix"))]
mod portable;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
use unix as own;
#[cfg(windows)]
use windows as own;

#[cfg(all(target_os = "linux", not(feature = "portable-unix")))]
pub use linux::{has_unsent, hide_arguments, limit_unsent, reserve_heap};
#[cfg(any(not(target_os = "linux"), feature = "portable-unix"))]
pub use portable::{has_unsent, hide_arguments, limit_unsent, reserve_heap};

pub use own::files::{
    create_private, create_private_dirs, create_private_files, created, is_file_name, make_executable, make_private,
    mode, open_lock, other_owner, read_at, space, symlink, sync_dir, write_all_at,
};
pub use own::net::{
    bind_datagrams, connect_path, host_name, is_about_one_datagram, listen_path, prepare_listener, receive_request,
    refusal, send_from,
};
pub use own::process::{open_files, own_cpu, raise_open_files, report_failure, run_main};
pub use own::program::{Running, replace_process};
pub use own::shell::{DISCARDED_OUTPUT, SHELL, SHELL_FLAGS, SHELL_VARIABLE, STDIN_PATH, command};
pub use own::signals::{Signals, discard_unused_signals};
pub use own::supervise::{Supervised, hidden, start};
pub use own::syslog::Syslog;
pub use own::{
    CAVEAT, cpu_of, default_interface, describe, lower_thread_priority, memory_available, memory_limit, memory_used,
    reap_orphans, since_boot, systemd, usage,
};
