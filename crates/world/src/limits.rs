//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_base::limits::*;

// --- TLS certificates ------------------------------------------------------------------------------------------------

/// User-facing: Largest certificate file. The bundle of all CAs that browsers trust takes 220 KB.
pub const PEM_FILE: usize = 4 * MIB;
/// The log warns about a certificate that expires within this time.
pub(crate) const CERTIFICATE_WARNING: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// How often the warning about an expiring certificate is repeated.
pub(crate) const CERTIFICATE_CHECK_INTERVAL: Duration = Duration::from_secs(60 * 60);
/// How long the cluster CA that `quorate agent -init` creates is valid.
pub(crate) const CLUSTER_CA_LIFE: Duration = Duration::from_secs(100 * 365 * 24 * 60 * 60);
/// User-facing: Longest chain of an operator's cluster CA, in bytes of PEM: three certificates with the largest RSA
/// keys. A host gets it twice, with those of the former CAs, in one message of 64 KiB.
pub(crate) const CLUSTER_CA_BYTES: usize = 7 * 1024;
/// User-facing: Most certificates in the chain of an operator's cluster CA, with its root.
pub(crate) const CLUSTER_CA_CERTIFICATES: usize = 6;
/// Most certificates that a host sends in a handshake. Java refuses more (`jdk.tls.maxCertificateChainLength`).
pub(crate) const SENT_CERTIFICATES: usize = 10;
/// Certificates of the cluster CA are backdated by this time, so that a wrong time zone cannot split a cluster.
pub(crate) const CLUSTER_CA_BACKDATE: Duration = Duration::from_secs(24 * 60 * 60);

// --- The process -----------------------------------------------------------------------------------------------------

/// Stack size of each thread in a debug build, where the deepest schema validation needs more than the default of 2 MiB.
pub(crate) const DEBUG_THREAD_STACK: usize = 12 * MIB;
/// Stack size of each thread in an optimized build. It is smaller because `ulimit -d` counts whole stacks.
pub(crate) const THREAD_STACK: usize = 4 * MIB;
/// When quorate runs as PID 1: how often it looks for orphaned processes without being signalled. The kernel's list of
/// children can miss a process while the list changes.
pub const ORPHAN_SWEEP: Duration = Duration::from_secs(5);
/// Blocking calls that run at once for one file, directory or program. Further ones wait without a thread.
pub(crate) const CALLS_PER_PATH: usize = 8;

// --- Requests --------------------------------------------------------------------------------------------------------

/// Idle time before a TCP keep-alive probe, and the interval between probes. They close a connection whose peer's host
/// has died. As in Go.
pub const TCP_KEEPALIVE: Duration = Duration::from_secs(15);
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
/// Concurrent lookups of names whose last lookup was slow, in addition to each of [`CHECK_LOOKUPS`] and
/// [`NODE_LOOKUPS`].
pub(crate) const SLOW_LOOKUPS: usize = 32;
/// A lookup that takes this long counts as slow. It is the shortest timeout that the resolver of a system can have.
pub(crate) const SLOW_LOOKUP: Duration = Duration::from_secs(1);
/// Slow names that are remembered: one for each check that an agent can have.
pub(crate) const SLOW_NAMES: usize = 100_000;
/// How long resolving the name of a node to join may take.
pub const RESOLVE_WAIT: Duration = Duration::from_secs(2);

// --- Logging ---------------------------------------------------------------------------------------------------------

/// How long logging blocks on standard output. After that, lines are buffered until the reader has caught up.
pub(crate) const OUTPUT_WAIT: Duration = Duration::from_millis(100);
/// Bytes of log lines that are buffered for standard output. Further lines are dropped.
pub(crate) const OUTPUT_BACKLOG: usize = 4 << 20;

// --- Problem reports -------------------------------------------------------------------------------------------------

/// The pauses of a task that fails again and again double up to this. So a cure takes effect soon.
pub(crate) const MAX_RETRY_PAUSE: Duration = Duration::from_secs(2);
/// A failure that also occurs during normal restarts and elections is reported only after it has lasted this long.
pub(crate) const PROBLEM_DELAY: Duration = Duration::from_secs(10);
/// A recurring problem is cleared this long after it last occurred. Longer than the pauses between retries.
pub(crate) const PROBLEM_TTL: Duration = Duration::from_secs(60);
/// Replaces [`PROBLEM_TTL`] for an operation that the node itself retries within the timeout of a call.
pub(crate) const PROBLEM_RETRY_TTL: Duration = Duration::from_secs(30);
/// Subjects, such as peers or files, that are listed for one kind of problem. Further subjects share one entry.
pub(crate) const PROBLEM_SUBJECTS: usize = 32;
/// Longest subject and longest cause of a problem, in characters.
pub(crate) const PROBLEM_TEXT: usize = 600;
/// The problems of one kind whose start is logged within [`PROBLEM_LOG_WINDOW`].
pub(crate) const PROBLEM_LOG_LINES: usize = 10;
pub(crate) const PROBLEM_LOG_WINDOW: Duration = Duration::from_secs(60);
/// The least time between two lines about one subject whose cause changes, such as a client that lacks permissions.
pub(crate) const PROBLEM_UPDATE: Duration = Duration::from_secs(15);
/// The different causes that are kept of such a subject.
pub(crate) const PROBLEM_CAUSES: usize = 4;
/// How often a persistent problem is logged again, so that it also appears after a log rotation.
pub(crate) const PROBLEM_REMINDER: Duration = Duration::from_secs(3600);

/// The limits of the machine's and the cgroups' memory, and what else is charged to them, are read again after this time.
#[allow(dead_code, reason = "only Linux has limits that change")]
pub(crate) const MEMORY_BOUNDS_AGE: Duration = Duration::from_millis(100);
