//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_node::limits::*;

// --- Backups ---------------------------------------------------------------------------------------------------------

/// Largest backup after compression that earlier releases save and restore. Here the quota bounds a restore.
pub const MAX_SNAPSHOT_UPLOAD: usize = 1024 * MIB;

// --- The client and the command line ---------------------------------------------------------------------------------

/// Largest standard input or file that a command reads as data. Only `kv import` needs more than the size of a value.
pub const MAX_INPUT: usize = 1024 * MIB;
/// How often the supervisor checks whether the killed program has ended.
pub const LOCK_GONE_POLL: Duration = Duration::from_millis(20);
/// Clients of one `bench`. A process may usually open this many connections and its other files.
pub const MAX_BENCH_CLIENTS: usize = 16_384;
/// Keys of one `bench`, so that its records fit in memory.
pub const MAX_BENCH_KEYS: u64 = 10_000_000;
/// How long `bench` waits for one answer before it counts an error and connects again.
pub const BENCH_PATIENCE: Duration = Duration::from_secs(15);
/// Pause of a `bench` client after a failed connection. Otherwise a dead server would keep the client's processor busy.
pub const BENCH_RECONNECT: Duration = Duration::from_millis(20);
/// How long `bench -check` tries to read a key. A restarted cluster must elect a leader first.
pub const BENCH_VERIFY: Duration = Duration::from_secs(60);

// --- Folders ---------------------------------------------------------------------------------------------------------

/// Files and directories that `kv push` reads. Links inside a directory can multiply them without end.
pub(crate) const DIRECTORY_ENTRIES: usize = 1_000_000;
/// Those that are read at once. One by one, most of the time would go to waking the thread of each call.
pub(crate) const DIRECTORY_READS: usize = 16;
/// How long the shortest diff of one value is searched. After that, a longer one is printed.
pub(crate) const DIFF_TIME: Duration = Duration::from_secs(1);
/// How long `-wait` waits for the hosts by default.
pub(crate) const ROLLOUT_TIMEOUT: Duration = Duration::from_secs(300);
/// The pause between two queries of `-wait`.
pub(crate) const ROLLOUT_POLL: Duration = Duration::from_millis(50);
/// How long one of them waits. The end of a draft may not wake it.
pub(crate) const ROLLOUT_QUERY: Duration = Duration::from_secs(5);
/// The hosts that one line names.
pub(crate) const ROLLOUT_NAMES: usize = 5;
/// How often `kv sync` checks its files and repeats its report.
pub(crate) const SYNC_INTERVAL: Duration = Duration::from_secs(60);
/// Its first pause after a failed request. Each further failure doubles it, up to [`SYNC_RETRY_CAP`].
pub(crate) const SYNC_RETRY: Duration = Duration::from_millis(250);
pub(crate) const SYNC_RETRY_CAP: Duration = Duration::from_secs(10);
/// How long it tries to delete its report when it is stopped.
pub(crate) const SYNC_FAREWELL: Duration = Duration::from_secs(2);
/// The files that it writes at once, so that they share the flushes of the disk.
pub(crate) const SYNC_WRITES: usize = 16;
/// How often it checks whether a silent command has ended.
pub(crate) const SYNC_COMMAND_POLL: Duration = Duration::from_millis(50);
/// The last bytes of a failed command's output, for the report.
pub(crate) const SYNC_OUTPUT: usize = 300;
/// The bytes of the error in a report. Less than a server accepts.
pub(crate) const SYNC_ERROR: usize = 1000;

// --- Datacenters -----------------------------------------------------------------------------------------------------

/// How long an agent waits for its first one before it tells systemd that it is ready.
pub(crate) const ENROLLMENT_READY: Duration = Duration::from_secs(30);
/// The most bytes of log in the archive of `quorate debug`.
pub(crate) const DEBUG_LOG: usize = 256 * MIB;

// --- The service mesh ------------------------------------------------------------------------------------------------

/// Connections of a proxy. Each needs two open files, and fewer of those lower the bound.
pub(crate) const PROXY_CONNECTIONS: usize = 100_000;
/// A TLS handshake of a proxy, and a connection to an upstream. Consul's default.
pub(crate) const PROXY_HANDSHAKE: Duration = Duration::from_secs(10);
/// A connection of a proxy to its own service. Consul's default.
pub(crate) const PROXY_LOCAL_CONNECT: Duration = Duration::from_secs(5);
/// Instances that a proxy tries for one connection.
pub(crate) const PROXY_ATTEMPTS: usize = 3;
/// The bytes that a proxy reads at once in each direction: two records of TLS.
pub(crate) const PROXY_BUFFER: usize = 32 * KIB;
/// When one side of a connection has failed, the other has this long to take what was sent before.
pub(crate) const PROXY_LINGER: Duration = Duration::from_secs(30);
/// How long a query of a proxy waits for a change. An agent that has fallen silent is noticed after that.
pub(crate) const PROXY_WAIT: Duration = Duration::from_secs(60);
/// The pause of a proxy after a failed query or accept, and the shortest time between two queries without news.
pub(crate) const PROXY_RETRY: Duration = Duration::from_millis(250);
/// The most threads of a proxy.
pub(crate) const PROXY_THREADS: usize = 8;

// --- etcd's API ------------------------------------------------------------------------------------------------------

/// Bytes of keys and values in one request of an import, unless it has only one key.
pub(crate) const ETCD_IMPORT_BYTES: usize = MIB;
/// Keys that an import reads from its source at once: at first, and at most. etcd counts all further keys for each page,
/// so pages grow while their bytes stay below the third number.
pub(crate) const ETCD_IMPORT_PAGE: (i64, i64, usize) = (100, 10_000, 4 * MIB);

/// The nodes that `quorate zookeeper import` asks for at once, and how long it waits for an answer.
pub(crate) const ZOOKEEPER_IMPORT_WINDOW: usize = 100;
pub(crate) const ZOOKEEPER_IMPORT_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(60);
/// The largest data of a node that fits into a request in base64, beside its path and its access list.
pub(crate) const ZOOKEEPER_IMPORT_DATA: usize = 2_800 * KIB;
