//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_client::limits::*;
pub use quorate_store::limits::*;

// --- Joining and leaving ---------------------------------------------------------------------------------------------

/// Longest join token. The addresses of [`MAX_SERVERS`] servers fit.
pub(crate) const MAX_JOIN_TOKEN: usize = 8 * KIB;
/// User-facing: How long after its preparation an init file creates a cluster. Later, a server with that file only
/// joins one.
pub(crate) const INIT_FILE_WINDOW: Duration = Duration::from_secs(24 * 60 * 60);

// --- Keys and transactions -------------------------------------------------------------------------------------------

/// User-facing: Largest value of a key. A larger value gets status 413. Consul's default. `limits.kv_max_value_size`
/// changes it.
pub const MAX_VALUE: usize = 512 * KIB;
/// User-facing: Largest body of a transaction or other JSON request. A larger body gets status 413.
/// `limits.txn_max_req_len` changes it.
pub const MAX_BODY: usize = 512 * KIB;
/// User-facing: Largest allowed `history.revisions`.
pub const MAX_HISTORY_REVISIONS: u64 = 10_000_000;
/// User-facing: Largest allowed `history.bytes`.
pub const MAX_HISTORY_BYTES: u64 = 4096 * MIB as u64;

// --- Requests --------------------------------------------------------------------------------------------------------

/// User-facing: Longest request line and headers together. A longer request gets status 431.
pub const MAX_HEAD: usize = 32 * KIB;
/// User-facing: HTTP connections from one client address. Further connections are refused. Consul's default.
/// `limits.http_max_conns_per_client` changes it.
pub const HTTP_CONNECTIONS_PER_CLIENT: usize = 200;
/// User-facing: HTTP connections of all clients together. Further connections are refused. Below the usual limit of
/// open files, with room for everything else.
pub const HTTP_CONNECTIONS: usize = 16_384;
/// A longer list response is sent in chunks of about this size, so that it takes little memory and other requests do
/// not wait for the whole list.
pub const LIST_CHUNK: usize = 64 * KIB;
/// User-facing: How long the TLS handshake of a client may take. `limits.https_handshake_timeout` changes it. Consul's
/// default.
pub const HTTPS_HANDSHAKE: Duration = Duration::from_secs(5);
/// How long a stopping server waits for requests in flight. Blocking queries return at once.
pub const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);

// --- DNS -------------------------------------------------------------------------------------------------------------

/// User-facing: TCP connections of all DNS clients together. Only long responses need TCP.
pub const DNS_CONNECTIONS: usize = 1_024;
/// Timeout of a DNS lookup that a client agent forwards to a server. Resolvers retry after five seconds.
pub const DNS_FORWARD_TIMEOUT: Duration = Duration::from_secs(2);

// --- Logging ---------------------------------------------------------------------------------------------------------

/// Lines of the audit log that can be queued for the disk.
pub const AUDIT_LINES: usize = 8192;
/// User-facing: Clients that can follow an agent's log at once (`quorate monitor`). Further clients are refused. The
/// limit is low because the readers are people, not programs.
pub const LOG_READERS: usize = 8;

// --- The Raft log ----------------------------------------------------------------------------------------------------

/// Smallest log segment size that can be configured. [`MAX_ENTRY`] fits, and a larger entry gets a segment of its own.
pub const MIN_SEGMENT_BYTES: usize = 8 * MIB;

// --- Backups ---------------------------------------------------------------------------------------------------------

/// Bytes of a backup's file that are read at once.
pub(crate) const BACKUP_READ: usize = 256 * KIB;
/// A download keeps its file in memory, up to `limits.memory` divided by this number. It must know its size first, so it
/// compresses the rest twice.
pub(crate) const KEPT_BACKUP_DIVISOR: u64 = 64;
/// User-facing: The recipients of one backup. The header of so many post-quantum ones fits into [`MAX_AGE_HEADER`].
pub(crate) const MAX_RECIPIENTS: usize = 32;
/// Largest header of an encrypted backup.
pub(crate) const MAX_AGE_HEADER: usize = 64 * KIB;
/// The free space that backups leave on the disk of the data, beyond what the server needs. The data can grow into it until
/// the next backup.
pub(crate) const BACKUP_MARGIN: u64 = 64 << 20;

// --- Configuration ---------------------------------------------------------------------------------------------------

/// User-facing: Largest configuration file that is read.
pub const MAX_CONFIG_FILE: u64 = 16 * MIB as u64;

// --- Watch handlers --------------------------------------------------------------------------------------------------

/// Timeout of the request to a watch's HTTP handler. As in Consul.
pub const HANDLER_TIMEOUT: Duration = Duration::from_secs(10);
/// User-facing: Default timeout of the handler program of an agent's watch. The watch delivers no updates while the
/// program runs.
pub const WATCH_PROGRAM: Duration = Duration::from_secs(10 * 60);
/// User-facing: Watches in one agent's configuration. Each watch has an in-process connection, and can run a program.
pub const WATCHES: usize = 100;

// --- Health checks ---------------------------------------------------------------------------------------------------

/// User-facing: Shortest interval of a health check. A shorter interval is raised to this value.
pub const PROBE_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// User-facing: Redirects that one HTTP check follows. As in Consul.
pub const PROBE_REDIRECTS: usize = 10;
/// A check stops reading a response at this size. The output is for people, who do not read more.
pub const PROBE_RESPONSE_BYTES: u64 = MIB as u64;
/// User-facing: A check fails if its command prints more than this, because such a command probably never ends.
pub const COMMAND_PRINTS: u64 = 64 * MIB as u64;
/// User-facing: Bytes of a check's output that are kept. The configuration and the check can change it.
pub const CHECK_OUTPUT: usize = 4 * KIB;
/// User-facing: Request headers of an HTTP check. The HTTP library panics at about 25,000.
pub(crate) const CHECK_HEADERS: usize = 1_000;
/// After a start, or if it has no initial status, a check first runs after a delay of one to two times this value.
pub const FIRST_PROBE: Duration = Duration::from_millis(500);
/// If the timer of a TTL check fires this late, the agent was paused and could not receive reports. The check then gets
/// more time.
pub const LATE_MIN: Duration = Duration::from_secs(1);
/// User-facing: Shortest time after which a critical service is deregistered, even if its check sets a shorter time. As
/// in Consul.
pub const DEREGISTER_MIN: Duration = Duration::from_secs(60);
/// How often an agent looks for services that have been critical for too long.
pub const REAP_INTERVAL: Duration = Duration::from_secs(30);
/// The window in which a check's status changes are counted to detect flapping.
pub const FLAPPING: Duration = Duration::from_secs(60 * 60);
/// Changes within [`FLAPPING`] that count as flapping. A restart of the service causes two.
pub const FLAPS: usize = 6;
/// User-facing: Checks that one agent runs at once. Further checks wait. The limit is high, so that thousands of
/// unresponsive targets do not delay the other checks.
pub const PROBES: usize = 4_096;
/// User-facing: Command checks that one agent runs at once. They also count towards [`PROBES`].
pub const COMMANDS: usize = 256;

// --- Syncing agents with the catalog ---------------------------------------------------------------------------------

/// An agent syncs registrations with about this much memory at once.
pub(crate) const SYNC_BYTES: usize = 4 * MIB;
/// User-facing: Services and checks of one agent together. Further registrations are refused.
pub const AGENT_ITEMS: usize = 100_000;
/// User-facing: Checks in one request that registers a service with an agent. They are stored and synced in one step.
pub(crate) const REGISTERED_CHECKS: usize = 1_000;
/// User-facing: Each check of an agent has a copy of its service's tags. A request is refused if these copies would
/// take more memory for one service.
pub(crate) const COPIED_TAG_BYTES: usize = 8 * MIB;
/// Pause before an agent retries a write to the catalog that failed.
pub const SYNC_RETRY: Duration = Duration::from_secs(1);
/// Pause before an agent retries a write to the catalog that was refused.
pub const REFUSED_AGAIN: Duration = Duration::from_secs(15);
/// How often an agent compares the catalog with its own services and checks, even if nothing seems to have changed.
pub const FULL_SYNC_INTERVAL: Duration = Duration::from_secs(60);
/// Largest response that an agent accepts when it reads its own node from the catalog. Enough for ten thousand checks
/// with their output.
pub const MAX_NODE_RESPONSE: usize = 64 * MIB;
/// Page size when an agent reads its node from the catalog. A page ends with the row that reaches this size. Small,
/// because other calls queue behind a page.
pub(crate) const NODE_PAGE: usize = 256 * KIB;

// --- Access control --------------------------------------------------------------------------------------------------

/// How long a request waits for its token to be resolved before `acl.down_policy` applies. Long enough to try two
/// unresponsive servers.
pub(crate) const DOWN_POLICY_WAIT: Duration = Duration::from_millis(2500);

// --- Forwarding ------------------------------------------------------------------------------------------------------

/// User-facing: Requests that one client agent can have open at a server, including blocking queries. If the server's
/// `waits` budget is larger, that number applies.
pub const CARRIED_AT_ONCE: u32 = 32_768;
/// Units of the `waits` budget that a forwarded blocking request takes, so that the budget runs out before
/// [`CARRIED_AT_ONCE`] is reached.
pub const FORWARDED_WAIT_WEIGHT: usize = 4;
const _: () = assert!(MAX_WAITS / FORWARDED_WAIT_WEIGHT < CARRIED_AT_ONCE as usize);
/// Flow-control window of a forwarded response: the bytes that a client agent buffers until its client reads them.
pub const CARRIED_WINDOW: u32 = 1024 * 1024;
/// Flow-control window of the whole connection between an agent and a server. Large, so that stalled clients and
/// requests that wait for a budget do not block other requests.
pub(crate) const CARRIED_CONNECTION_WINDOW: u32 = 1024 * CARRIED_WINDOW;
/// How often a client agent probes a server that it uses. With [`SERVER_SLOW`], the agent switches away from an
/// unresponsive server within 1.5 s.
pub(crate) const SERVER_PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// The same for a healthy server while the agent is idle. The probes still replace the pings of their connection, and
/// still keep request ids available.
pub(crate) const IDLE_PROBE_INTERVAL: Duration = Duration::from_millis(1_800);
const _: () = assert!(IDLE_PROBE_INTERVAL.as_millis() < RPC_PING.as_millis());
const _: () = assert!(IDLE_PROBE_INTERVAL.as_millis() + SERVER_SLOW.as_millis() < ENTRIES_MAX_AGE.as_millis());
/// If a probe of a server takes longer, the agent prefers other servers. TCP retransmits twice in this time.
pub(crate) const SERVER_SLOW: Duration = Duration::from_secs(1);
/// If a server crashes while it handles a request with a larger body, the request is not retried on another server.
/// Parsing can take 1 KiB of memory per byte, so the request may be the cause.
pub(crate) const COSTLY_BODY: usize = 64 * KIB;
/// User-facing: After this long without a healthy server, a client agent that no server responds to fails its blocking
/// queries and `consistent` reads. A server that is cut off takes about as long.
pub(crate) const AGENT_CUT_OFF: Duration = Duration::from_secs(10);
/// A request id contains a server's count of applied log entries, which may be at most this old. Longer than an agent
/// needs to switch servers.
pub(crate) const ENTRIES_MAX_AGE: Duration = Duration::from_secs(3);

// --- Caches and views ------------------------------------------------------------------------------------------------

/// KiB of all cached responses together, on an agent with 4 GiB. It is proportional to the memory.
pub const CACHED_RESPONSES_KIB: usize = 64 * 1024;

// --- Network coordinates ---------------------------------------------------------------------------------------------

/// Coordinates that all agents together send in a second.
pub const COORDINATES_PER_SECOND: u64 = 64;

// --- Remote commands -------------------------------------------------------------------------------------------------

/// User-facing: Commands of `quorate exec` that an agent runs at once. Further commands are ignored, with a warning.
pub const EXECS: usize = 16;
/// User-facing: A remote command that prints more is ended, because its output goes through the Raft log.
pub const EXEC_OUTPUT: usize = 4 * MIB;

// --- Datacenters -----------------------------------------------------------------------------------------------------

/// User-facing: Memory for the requests that a server queues for one remote datacenter: 12,288 requests without a body.
/// Requests beyond a client's share are refused.
pub(crate) const WAN_QUEUE_BYTES: usize = 96 * MIB;
/// How long a prepared query waits for one datacenter before it fails over to the next. Below [`DNS_FORWARD_TIMEOUT`],
/// to leave time for that.
pub const WAN_FAILOVER: Duration = Duration::from_millis(1_500);
/// A batch of replicated changes is split into parts of this size. With the largest value, a part still fits into
/// [`MAX_ENTRY`].
pub(crate) const REPLICA_PART: usize = MIB;
/// How often a server asks a replica's source datacenter for its newest change, to confirm that the replica is current.
/// The source checks as often that it has a leader.
pub(crate) const REPLICA_CHECK: Duration = Duration::from_secs(1);
/// Replicated tokens are trusted for at least this long after the source has confirmed them, even if `acl.token_ttl` is
/// shorter.
pub(crate) const REPLICA_TTL_MIN: Duration = Duration::from_secs(3);
/// How long a request waits for the newest tokens of the primary datacenter.
pub(crate) const REPLICA_CATCH_UP: Duration = Duration::from_secs(3);
/// Pause before the leader subscribes to a replica's source again.
pub(crate) const REPLICA_RETRY: Duration = Duration::from_millis(500);

// --- Logins ----------------------------------------------------------------------------------------------------------

/// User-facing: Timeout of a request to an identity provider, and the largest response.
pub(crate) const LOGIN_FETCH: Duration = Duration::from_secs(5);
pub(crate) const LOGIN_DOCUMENT: usize = MIB;
/// Characters of the cause of a failed login in the log.
pub(crate) const LOGIN_CAUSE: usize = 2000;
/// User-facing: How long a user may take to log in at an OIDC provider.
pub(crate) const OIDC_LOGIN: Duration = Duration::from_secs(10 * 60);
/// User-facing: How long the token of a login with OIDC lives, unless its auth method has a `MaxTokenTTL`.
pub const OIDC_TOKEN_LIFE: Duration = Duration::from_hours(8);
/// User-facing: Shortest RSA key for verifying a JWT, in bits. The library refuses shorter keys, as Go does.
pub(crate) const RSA_BITS_MIN: usize = 1024;
/// User-facing: How long an issuer's signing keys (JWKS) are cached, and so how long a removed key still works.
pub(crate) const JWKS_FRESH: Duration = Duration::from_secs(5 * 60);
/// User-facing: How long cached signing keys are used while their issuer cannot be reached.
pub(crate) const JWKS_STALE: Duration = Duration::from_secs(60 * 60);

// --- ZooKeeper's protocol --------------------------------------------------------------------------------------------

/// User-facing: Default minimum and maximum of a session timeout, as in ZooKeeper.
pub(crate) const ZOOKEEPER_TIMEOUTS: (Duration, Duration) = (Duration::from_secs(4), Duration::from_secs(40));
/// User-facing: Default of the largest request in bytes, as in ZooKeeper.
pub(crate) const ZOOKEEPER_REQUEST: usize = MIB - 1;
/// Default interval at which empty container znodes are deleted, as in ZooKeeper.
pub const ZOOKEEPER_REAP_INTERVAL: Duration = Duration::from_secs(60);
