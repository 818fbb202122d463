//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_base::limits::*;

// --- Requests --------------------------------------------------------------------------------------------------------

/// Largest file with certificates. Those of all authorities that browsers trust take 220 KB.
pub const PEM_FILE: usize = 4 * MIB;
/// The log warns about a certificate that expires within this time.
pub(crate) const CERTIFICATE_WARNING: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// How often it repeats the warning.
pub(crate) const CERTIFICATE_CHECK_INTERVAL: Duration = Duration::from_secs(60 * 60);

/// The stack of each thread. Without optimization, the deepest check of a schema needs more than the default of 2 MiB.
pub(crate) const THREAD_STACK: usize = 12 * MIB;

// --- The catalog -----------------------------------------------------------------------------------------------------

/// A silent connection is probed after this time, and again after each such time. So it ends if its peer's host has died.
/// Go's number.
pub const TCP_KEEPALIVE: Duration = Duration::from_secs(15);
/// A root certificate is valid from this long before its creation, because clocks differ.
pub const ROOT_LEEWAY: Duration = Duration::from_secs(60);
/// How long the CA of `-init` is valid. Nothing rotates it.
pub(crate) const CLUSTER_CA_LIFE: Duration = Duration::from_secs(100 * 365 * 24 * 60 * 60);
/// Its certificates are valid from this long before their creation, so that a wrong time zone splits no cluster.
pub(crate) const CLUSTER_CA_BACKDATE: Duration = Duration::from_secs(24 * 60 * 60);

// --- Between nodes ---------------------------------------------------------------------------------------------------

/// Largest datagram, in bytes: 64 KiB without the headers of IPv4 and UDP. Most networks split datagrams above about
/// 1,400 bytes, and one lost part loses the whole datagram.
pub const MAX_DATAGRAM: usize = 65_507;

// --- Configuration ---------------------------------------------------------------------------------------------------

/// Files read from one configuration directory.
pub const MAX_CONFIG_FILES: usize = 10_000;

// --- The client and the command line ---------------------------------------------------------------------------------

/// Time between SIGTERM and SIGKILL for a program that runs under a lock. Shorter for short leases. Consul's default.
pub const LOCK_STOP: Duration = Duration::from_secs(5);
/// The program is killed this long before the end of the lease. Longer than a busy machine keeps a process waiting.
pub const LOCK_KILL_MARGIN: Duration = Duration::from_millis(500);
/// How often a supervisor looks at the processes of a stopped job, and at the clock where no timer counts during sleep.
/// Far below [`LOCK_KILL_MARGIN`].
pub const LOCK_TICK: Duration = Duration::from_millis(20);

// --- The process -----------------------------------------------------------------------------------------------------

/// How often process 1 looks for orphans without a signal. The kernel's list of children can miss one while it changes.
pub const ORPHAN_SWEEP: Duration = Duration::from_secs(5);
/// Blocking calls that run at once for one file, directory or program. Further ones wait without a thread.
pub(crate) const CALLS_PER_PATH: usize = 8;

// --- Host names ------------------------------------------------------------------------------------------------------

/// Lookups that run at once for health checks. Each has a thread and a socket. Further ones wait.
pub(crate) const CHECK_LOOKUPS: usize = 256;
/// The same for all other purposes, such as joins.
pub(crate) const NODE_LOOKUPS: usize = 64;
/// The same for names whose last lookup was slow, once beside each of these two.
pub(crate) const SLOW_LOOKUPS: usize = 32;
/// From this time on a lookup is slow. It is the shortest timeout that the resolver of a system can have.
pub(crate) const SLOW_LOOKUP: Duration = Duration::from_secs(1);
/// Slow names that are remembered: one for each check that an agent can have.
pub(crate) const SLOW_NAMES: usize = 100_000;

// --- Gossip ----------------------------------------------------------------------------------------------------------

/// How long resolving the name of a node to join may take.
pub const RESOLVE_WAIT: Duration = Duration::from_secs(2);

// --- The log ---------------------------------------------------------------------------------------------------------

/// How long a line of the log waits for standard output. Then no line waits until the reader has caught up.
pub(crate) const OUTPUT_WAIT: Duration = Duration::from_millis(100);
/// The bytes of the lines that this reader has not taken yet.
pub(crate) const OUTPUT_BACKLOG: usize = 4 << 20;

// --- The register of problems ----------------------------------------------------------------------------------------

/// How long a failure that restarts and elections cause too must last to be a problem.
pub(crate) const PROBLEM_DELAY: Duration = Duration::from_secs(10);
/// How long a recurring problem lasts after its last report. It is longer than the pauses of retries.
pub(crate) const PROBLEM_TTL: Duration = Duration::from_secs(60);
/// The same if the node itself tries again, within the timeout of a call.
pub(crate) const PROBLEM_RETRY_TTL: Duration = Duration::from_secs(30);
/// The subjects of one kind. All further ones share an entry.
pub(crate) const PROBLEM_SUBJECTS: usize = 32;
/// The characters of a subject, and of a cause.
pub(crate) const PROBLEM_TEXT: usize = 600;
/// The problems of one kind whose start is logged within [`PROBLEM_LOG_WINDOW`].
pub(crate) const PROBLEM_LOG_LINES: usize = 10;
pub(crate) const PROBLEM_LOG_WINDOW: Duration = Duration::from_secs(60);
/// When a problem is logged again, so that a rotated log has it too.
pub(crate) const PROBLEM_REMINDER: Duration = Duration::from_secs(3600);
