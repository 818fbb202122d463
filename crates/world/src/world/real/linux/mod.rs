//! All that only Linux can do. A port to another platform provides the names below, and nothing else.
//!
//! No other file of the product uses rustix, `std::os` or `/proc`. `tests/tidy.rs` checks that.

mod clock;
mod files;
mod machine;
mod net;
mod process;
mod program;
mod shell;
mod signals;
mod supervise;
mod syslog;

pub use clock::since_boot;
pub use files::{
    create_private_dirs, create_private_files, make_private, other_owner, private_options, read_at, sync_dir,
    write_all_at,
};
pub use machine::{describe, usage};
pub use net::{
    connect_path, default_interface, host_name, listen_path, receive_request, report_asked_address, send_from,
};
pub use process::{cpu_of, lower_thread_priority, notify_ready, open_files, own_cpu, raise_open_files};
pub use program::Running;
pub use shell::{SHELL, STDIN_PATH, shell_command};
pub use signals::{Signals, discard_unused_signals};
pub use supervise::{Supervised, hidden, start};
pub use syslog::Syslog;
