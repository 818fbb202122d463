//! What only Linux has: `/proc`, timers that count during sleep, the death signal, systemd, and the duty of process 1.

mod cgroup;
mod children;
mod heap;
mod machine;
mod memory;
mod net;
mod proc;
mod process;
mod supervise;
pub mod systemd;

pub use children::{Claim, Starting, children, reap_orphans};
pub use heap::reserve_heap;
pub use machine::{default_interface, describe, prepare_datagrams, since_boot, usage};
pub use memory::{memory_available, memory_limit, memory_used};
pub use net::{has_unsent, limit_unsent};
pub use process::{cpu_of, hide_arguments, lower_thread_priority, max_open_files, nameless_file, unused_signals};
pub use supervise::{
    CAVEAT, SEND_QUIETLY, Waiter, adopt_orphans, descendants, die_with_parent, own_program, reap_orphans_of,
};
