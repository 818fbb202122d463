//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_base::limits::*;

// --- TLS certificates ------------------------------------------------------------------------------------------------

/// User-facing: Largest certificate file. The bundle of all CAs that browsers trust takes 220 KB.
pub const PEM_FILE: usize = 4 * MIB;
/// User-facing: Longest chain of an operator's cluster CA, in bytes of PEM: three certificates with the largest RSA
/// keys. A host gets it twice, with those of the former CAs, in one message of 64 KiB.
pub(crate) const CLUSTER_CA_BYTES: usize = 7 * 1024;
/// User-facing: Most certificates in the chain of an operator's cluster CA, with its root.
pub(crate) const CLUSTER_CA_CERTIFICATES: usize = 6;

// --- The process -----------------------------------------------------------------------------------------------------

/// Stack size of each thread in an optimized build. It is smaller because `ulimit -d` counts whole stacks.
pub(crate) const THREAD_STACK: usize = 4 * MIB;

// --- Requests --------------------------------------------------------------------------------------------------------

/// The unsent bytes that an accepted connection leaves with the kernel.
#[allow(dead_code, reason = "only Linux has this option")]
pub(crate) const TCP_UNSENT: u32 = 128 * 1024;

// --- The service mesh ------------------------------------------------------------------------------------------------

/// A root certificate is valid from this long before its creation, because clocks differ.
pub const ROOT_LEEWAY: Duration = Duration::from_secs(60);

// --- RPC between nodes -----------------------------------------------------------------------------------------------

/// Largest datagram, in bytes: 64 KiB without the headers of IPv4 and UDP. Most networks split datagrams above about
/// 1,400 bytes, and one lost part loses the whole datagram.
pub const MAX_DATAGRAM: usize = 65_507;

// --- Configuration ---------------------------------------------------------------------------------------------------

/// User-facing: Files read from one configuration directory.
pub const MAX_CONFIG_FILES: usize = 10_000;

// --- Sessions and locks ----------------------------------------------------------------------------------------------

/// User-facing: Time between SIGTERM and SIGKILL for a program that runs under a lock. Shorter for short leases.
/// Consul's default.
pub const LOCK_STOP: Duration = Duration::from_secs(5);
/// A program that runs under a lock is killed this long before the lease ends. Longer than a busy machine keeps a
/// process waiting.
pub const LOCK_KILL_MARGIN: Duration = Duration::from_millis(500);
/// How often the supervisor of `quorate lock` polls the processes of a stopped job. On systems whose timers pause
/// during sleep, it also polls the clock. Far below [`LOCK_KILL_MARGIN`].
pub const LOCK_TICK: Duration = Duration::from_millis(20);

// --- Host names ------------------------------------------------------------------------------------------------------

/// Concurrent host name lookups for health checks. Each has a thread and a socket. Further ones wait.
pub(crate) const CHECK_LOOKUPS: usize = 256;
/// Concurrent host name lookups for all other purposes, such as joins.
pub(crate) const NODE_LOOKUPS: usize = 64;

// --- Problem reports -------------------------------------------------------------------------------------------------

/// A failure that also occurs during normal restarts and elections is reported only after it has lasted this long.
pub(crate) const PROBLEM_DELAY: Duration = Duration::from_secs(10);
/// A recurring problem is cleared this long after it last occurred. Longer than the pauses between retries.
pub(crate) const PROBLEM_TTL: Duration = Duration::from_secs(60);
/// Subjects, such as peers or files, that are listed for one kind of problem. Further subjects share one entry.
pub(crate) const PROBLEM_SUBJECTS: usize = 32;
/// The problems of one kind whose start is logged within [`PROBLEM_LOG_WINDOW`].
pub(crate) const PROBLEM_LOG_LINES: usize = 10;
pub(crate) const PROBLEM_LOG_WINDOW: Duration = Duration::from_secs(60);
/// The least time between two lines about one subject whose cause changes, such as a client that lacks permissions.
pub(crate) const PROBLEM_UPDATE: Duration = Duration::from_secs(15);

/// The limits of the machine's and the cgroups' memory, and what else is charged to them, are read again after this time.
#[allow(dead_code, reason = "only Linux has limits that change")]
pub(crate) const MEMORY_BOUNDS_AGE: Duration = Duration::from_millis(100);
