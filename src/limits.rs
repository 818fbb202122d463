//! The limits of this crate, with their reasons, and those of the crates below it.

use std::time::Duration;

pub use quorate_node::limits::*;

// --- The client and the command line ---------------------------------------------------------------------------------

/// User-facing: Largest standard input or file that a command reads as data. Only `kv import` needs more than the size
/// of a value.
pub const MAX_INPUT: usize = 1024 * MIB;
/// Problems of one kind that `quorate doctor` prints for people.
pub(crate) const DOCTOR_LINES: usize = 20;
/// How long `quorate status` waits for all its responses. An agent collects the problems of its members for up to 20 s.
pub(crate) const STATUS_WAIT: Duration = Duration::from_secs(25);
/// The servers that `quorate status` lists, and its rows of each other list. Then it has at most 23 lines.
pub(crate) const STATUS_SERVERS: usize = 5;
pub(crate) const STATUS_ROWS: usize = 3;
/// Characters that `quorate status` prints of a name, of the summary of a part, and of a line below it.
pub(crate) const STATUS_NAME: usize = 32;
pub(crate) const STATUS_SUMMARY: usize = 160;
pub(crate) const STATUS_LINE: usize = 96;
/// `quorate status` warns from this use of the storage quota on, as the servers do.
pub(crate) const STATUS_QUOTA_PERCENT: u64 = 80;
/// `quorate status` warns if the last backup is older than this and than two intervals.
pub(crate) const STATUS_BACKUP_AGE: Duration = Duration::from_secs(5 * 60);
/// Connections on which `quorate services health` reads the services.
pub(crate) const HEALTH_READS: usize = 8;
/// Characters of a name or of a check's output that `quorate services health` prints for people.
pub(crate) const HEALTH_TEXT: usize = 400;
/// Largest file of contexts. The bundle of all CAs that browsers trust takes 220 KB.
pub(crate) const CONTEXTS_FILE: usize = 16 * MIB;
/// User-facing: Longest name of a context.
pub(crate) const CONTEXT_NAME: usize = 64;
/// Most symbolic links on the way to the file of contexts. Linux follows as many.
pub(crate) const CONTEXTS_LINKS: usize = 40;
/// How long a command waits while another one changes the contexts, and how often it looks.
pub(crate) const CONTEXTS_LOCK_WAIT: Duration = Duration::from_secs(10);
pub(crate) const CONTEXTS_LOCK_POLL: Duration = Duration::from_millis(20);
/// How often `quorate rotate` requests the progress.
pub(crate) const ROTATE_POLL: Duration = Duration::from_secs(1);
/// How long `quorate rotate` waits for another datacenter, before it goes on and names that datacenter.
pub(crate) const ROTATE_DATACENTER_WAIT: Duration = Duration::from_secs(10);
/// How long `quorate rotate` repeats a request. That covers an election, and a restart of its agent.
pub(crate) const ROTATE_RETRY: Duration = Duration::from_secs(60);
/// Clients of one `bench`. A process may usually open this many connections and its other files.
pub const MAX_BENCH_CLIENTS: usize = 16_384;
/// Keys of one `bench`, so that its records fit in memory.
pub const MAX_BENCH_KEYS: u64 = 10_000_000;
/// How long `bench` waits for one response before it counts an error and connects again.
pub const BENCH_TIMEOUT: Duration = Duration::from_secs(15);
/// Pause of a `bench` client after a failed connection. Otherwise a dead server would keep the client's processor busy.
pub const BENCH_RECONNECT: Duration = Duration::from_millis(20);
/// How long `bench -check` tries to read a key. A restarted cluster must elect a leader first.
pub const BENCH_VERIFY: Duration = Duration::from_secs(60);
/// The most bytes of log in the archive of `quorate debug`.
pub(crate) const DEBUG_LOG: usize = 256 * MIB;

// --- Sessions and locks ----------------------------------------------------------------------------------------------

/// How often `quorate lock` checks whether a killed program has ended.
pub const LOCK_GONE_POLL: Duration = Duration::from_millis(20);

// --- Folders ---------------------------------------------------------------------------------------------------------

/// User-facing: Files and directories that `kv push` reads. Links inside a directory can multiply them without end.
pub(crate) const DIRECTORY_ENTRIES: usize = 1_000_000;
/// Files that `kv push` reads concurrently. Sequential reads would spend most of their time waking threads.
pub(crate) const DIRECTORY_READS: usize = 16;
/// How long `-wait` waits by default for hosts to apply a change.
pub(crate) const ROLLOUT_TIMEOUT: Duration = Duration::from_secs(300);
/// The pause between two queries of `-wait`.
pub(crate) const ROLLOUT_POLL: Duration = Duration::from_millis(50);
/// Timeout of each blocking query of `-wait`. Short, because the end of a draft may not wake the query.
pub(crate) const ROLLOUT_QUERY: Duration = Duration::from_secs(5);
/// Attempts of `-rollback-on-failure`, if other keys of the folder keep changing.
pub(crate) const ROLLBACK_ATTEMPTS: usize = 10;
/// How long git may take to list the files of a checkout.
pub(crate) const GIT_TIMEOUT: Duration = Duration::from_secs(60);
/// Keys that `kv import` sends in one push, and their size as JSON.
pub(crate) const IMPORT_PUSH_KEYS: usize = 10_000;
pub(crate) const IMPORT_PUSH_BYTES: usize = 16 * MIB;
/// Hosts or files that one line of a command's output names.
pub(crate) const ROLLOUT_NAMES: usize = 5;
/// How often `kv sync` checks its files and repeats its report.
pub(crate) const SYNC_INTERVAL: Duration = Duration::from_secs(60);
/// First pause of `kv sync` after a failed request. Each further failure doubles it, up to [`SYNC_RETRY_CAP`].
pub(crate) const SYNC_RETRY: Duration = Duration::from_millis(250);
pub(crate) const SYNC_RETRY_CAP: Duration = Duration::from_secs(10);
/// How long a stopping `kv sync` tries to delete its report.
pub(crate) const SYNC_FAREWELL: Duration = Duration::from_secs(2);
/// The numbers among which a `kv sync` draws its instance. `kv status` shows it for hosts with one name.
pub(crate) const SYNC_INSTANCES: u64 = 999_999_999_999;
/// Files that `kv sync` writes concurrently, so that they share disk flushes.
pub(crate) const SYNC_WRITES: usize = 16;
/// How often `kv sync` checks whether a command that prints nothing has ended.
pub(crate) const SYNC_COMMAND_POLL: Duration = Duration::from_millis(50);
/// Bytes from the end of a failed command's output that `kv sync` includes in its report.
pub(crate) const SYNC_OUTPUT: usize = 300;
/// Longest error message that `kv sync` reports, in bytes. Less than a server accepts.
pub(crate) const SYNC_ERROR: usize = 1000;

// --- TLS certificates ------------------------------------------------------------------------------------------------

/// How long an agent waits for its first certificate before it tells systemd that it is ready.
pub(crate) const ENROLLMENT_READY: Duration = Duration::from_secs(30);
/// How often an agent updates its line in `systemctl status`.
pub(crate) const SERVICE_STATUS: Duration = Duration::from_secs(2);

// --- The service mesh ------------------------------------------------------------------------------------------------

/// User-facing: Connections of a proxy. Each needs two file descriptors, so a low limit on open files reduces this
/// number.
pub(crate) const PROXY_CONNECTIONS: usize = 100_000;
/// A proxy's timeout for a TLS handshake, and for connecting to an upstream. Consul's default.
pub(crate) const PROXY_HANDSHAKE: Duration = Duration::from_secs(10);
/// A proxy's timeout for connecting to its local service. Consul's default.
pub(crate) const PROXY_LOCAL_CONNECT: Duration = Duration::from_secs(5);
/// Instances that a proxy tries for one connection.
pub(crate) const PROXY_ATTEMPTS: usize = 3;
/// The bytes that a proxy reads at once in each direction: two records of TLS.
pub(crate) const PROXY_BUFFER: usize = 32 * KIB;
/// When one side of a proxied connection has failed, the other side has this long to read the remaining data.
pub(crate) const PROXY_LINGER: Duration = Duration::from_secs(30);
/// Timeout of a proxy's blocking queries. The proxy notices an unresponsive agent after this time.
pub(crate) const PROXY_WAIT: Duration = Duration::from_secs(60);
/// A proxy's pause after a failed query or accept, and the shortest time between two queries that return no change.
pub(crate) const PROXY_RETRY: Duration = Duration::from_millis(250);
/// The most threads of a proxy.
pub(crate) const PROXY_THREADS: usize = 8;

// --- Imports from etcd and ZooKeeper ---------------------------------------------------------------------------------

/// How often an importer asks its source for changes, prints its lag, and reconnects after a failure.
pub(crate) const IMPORT_POLL: Duration = Duration::from_millis(100);
pub(crate) const IMPORT_REPORT: Duration = Duration::from_secs(5);
pub(crate) const IMPORT_RETRY: Duration = Duration::from_secs(1);
/// An importer's timeout for a response from its source, and for connecting to one of several source servers.
pub(crate) const IMPORT_TIMEOUT: Duration = Duration::from_secs(60);
pub(crate) const IMPORT_CONNECT: Duration = Duration::from_secs(15);
/// A cutover fails if the importer that follows the source makes no progress for this long.
pub(crate) const IMPORT_FOLLOWER_TIMEOUT: Duration = Duration::from_secs(15);
/// Problems that the check before an import lists.
pub(crate) const IMPORT_PROBLEMS: usize = 20;
/// Keys or znodes that the check before an import tries to read without a token.
pub(crate) const IMPORT_ACCESS_PROBES: usize = 200;
/// Leases that are checked for conflicts in the request that begins an import. Conflicts of further leases appear
/// during the copy.
pub(crate) const IMPORT_CHECKED_LEASES: usize = 400_000;
/// An importer that is catching up writes its buffered events when they reach this size.
pub(crate) const ETCD_IMPORT_EVENTS: usize = 8 * MIB;
/// The bytes of events that an importer holds while it copies. Further ones wait in the history of the source.
pub(crate) const ETCD_IMPORT_BACKLOG: usize = 512 * MIB;
/// The expected size of the responses that an importer has requested and not yet read. The source holds them in memory.
pub(crate) const IMPORT_IN_FLIGHT: usize = 4 * MIB;
/// Most keys in a page that an import reads from etcd. It bounds the first page that has unexpectedly large values.
pub(crate) const ETCD_IMPORT_PAGE: i64 = 100;
/// An importer narrows a range with more keys, because etcd counts the whole range for each page.
pub(crate) const ETCD_IMPORT_RANGE: i64 = 4_000;
/// How often an importer logs in again for one request to etcd.
pub(crate) const ETCD_IMPORT_LOGINS: usize = 3;
/// The session timeout that an importer asks ZooKeeper for. It pings three times within the timeout that it gets.
pub(crate) const ZOOKEEPER_IMPORT_SESSION: Duration = Duration::from_secs(30);
/// The expected size of each name in a znode's list of children.
pub(crate) const ZOOKEEPER_IMPORT_NAME: usize = 256;
/// Most znodes that `quorate zookeeper import` requests concurrently. While it follows the source, it also checks this
/// many `Stat`s per poll.
pub(crate) const ZOOKEEPER_IMPORT_WINDOW: usize = 500;
/// The longest path whose Stat the importer reads in a `multiRead`. It keeps the request below ZooKeeper's limit of 1 MiB.
pub(crate) const ZOOKEEPER_IMPORT_BATCHED_PATH: usize = KIB;
/// The largest node whose Stat the importer reads in a `multiRead`, which also returns the node's data.
pub(crate) const ZOOKEEPER_IMPORT_BATCHED_DATA: usize = 4 * KIB;

// --- Logins ----------------------------------------------------------------------------------------------------------

/// How long `quorate login` waits for a browser to start, and to return from the provider.
pub(crate) const BROWSER_START: Duration = Duration::from_secs(10);
pub(crate) const BROWSER_LOGIN: Duration = Duration::from_secs(10 * 60);
/// Concurrent connections to the callback port of `quorate login`.
pub(crate) const BROWSER_CONNECTIONS: usize = 64;
