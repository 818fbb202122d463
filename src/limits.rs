//! The limits of this crate, with their reasons, and those of the crates below it.

use std::time::Duration;

pub use quorate_node::limits::*;

// --- The client and the command line ---------------------------------------------------------------------------------

/// User-facing: Largest standard input or file that a command reads as data. Only `kv import` needs more than the size
/// of a value.
pub const MAX_INPUT: usize = 1024 * MIB;
/// Characters that `quorate status` prints of a name, of the summary of a part, and of a line below it.
pub(crate) const STATUS_NAME: usize = 32;
pub(crate) const STATUS_SUMMARY: usize = 160;
pub(crate) const STATUS_LINE: usize = 96;
/// User-facing: Longest name of a context.
pub(crate) const CONTEXT_NAME: usize = 64;
/// User-facing: How long `quorate lock -every` tries to record a successful run, if it holds its lock for that long. The
/// other hosts wait meanwhile.
pub(crate) const JOB_RECORD: Duration = Duration::from_secs(600);
/// How often `quorate rotate` requests the progress.
pub(crate) const ROTATE_POLL: Duration = Duration::from_secs(1);
/// Clients of one `bench`. A process may usually open this many connections and its other files.
pub const MAX_BENCH_CLIENTS: usize = 16_384;
/// Pause of a `bench` client after a failed connection. Otherwise a dead server would keep the client's processor busy.
pub const BENCH_RECONNECT: Duration = Duration::from_millis(20);

// --- Folders ---------------------------------------------------------------------------------------------------------

/// User-facing: Files and directories that `kv push` reads. Links inside a directory can multiply them without end.
pub(crate) const DIRECTORY_ENTRIES: usize = 1_000_000;
/// How often `kv sync` checks its files and repeats its report.
pub(crate) const SYNC_INTERVAL: Duration = Duration::from_secs(60);
/// First pause of `kv sync` after a failed request. Each further failure doubles it, up to [`SYNC_RETRY_CAP`].
pub(crate) const SYNC_RETRY: Duration = Duration::from_millis(250);
pub(crate) const SYNC_RETRY_CAP: Duration = Duration::from_secs(10);
/// Files that `kv sync` writes concurrently, so that they share disk flushes.
pub(crate) const SYNC_WRITES: usize = 16;

// --- TLS certificates ------------------------------------------------------------------------------------------------

/// How often an agent updates its line in `systemctl status`.
pub(crate) const SERVICE_STATUS: Duration = Duration::from_secs(2);

// --- The service mesh ------------------------------------------------------------------------------------------------

/// User-facing: Connections of a proxy. Each needs two file descriptors, so a low limit on open files reduces this
/// number.
pub(crate) const PROXY_CONNECTIONS: usize = 100_000;
/// A proxy's timeout for a TLS handshake, and for connecting to an upstream. Consul's default.
pub(crate) const PROXY_HANDSHAKE: Duration = Duration::from_secs(10);
/// A proxy's pause after a failed query or accept, and the shortest time between two queries that return no change.
pub(crate) const PROXY_RETRY: Duration = Duration::from_millis(250);

// --- Imports from etcd and ZooKeeper ---------------------------------------------------------------------------------

/// How often an importer asks its source for changes, prints its lag, and reconnects after a failure.
pub(crate) const IMPORT_POLL: Duration = Duration::from_millis(100);
pub(crate) const IMPORT_REPORT: Duration = Duration::from_secs(5);
pub(crate) const IMPORT_RETRY: Duration = Duration::from_secs(1);
/// An importer's timeout for a response from its source, and for connecting to one of several source servers.
pub(crate) const IMPORT_TIMEOUT: Duration = Duration::from_secs(60);
pub(crate) const IMPORT_CONNECT: Duration = Duration::from_secs(15);
/// The expected size of the responses that an importer has requested and not yet read. The source holds them in memory.
pub(crate) const IMPORT_IN_FLIGHT: usize = 4 * MIB;
/// Most znodes that `quorate zookeeper import` requests concurrently. While it follows the source, it also checks this
/// many `Stat`s per poll.
pub(crate) const ZOOKEEPER_IMPORT_WINDOW: usize = 500;
