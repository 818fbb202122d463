//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_cluster::limits::*;

// --- Access control --------------------------------------------------------------------------------------------------

/// A write is authorized again at least this many times, if its caller's permissions change while it runs.
pub const AUTHORIZATION_TRIES: usize = 4;
/// How long a server tries to confirm a token's permissions with the leader, if it may fall back on its own copy.
pub(crate) const TOKEN_CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a server repeats the warning that an agent lacks a permission to sync with the catalog.
pub const SYNC_WARNING_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// Distinct warnings about missing permissions that a server logs per [`SYNC_WARNING_INTERVAL`].
pub(crate) const SYNC_WARNINGS: usize = 10_000;
/// How many times a request waits for tokens while ACLs are being enabled. A secondary datacenter can get its own first
/// tokens, and a moment later replace them with a copy that the primary datacenter must confirm.
pub(crate) const TOKEN_WAITS: u8 = 2;
/// How long a write is retried while its caller's permissions or its folder rules keep changing.
pub(crate) const REAUTHORIZE_TIMEOUT: Duration = Duration::from_secs(10);

// --- Blocking queries ------------------------------------------------------------------------------------------------

/// Recent changes that a server remembers, so that repeating a query of unchanged data costs one comparison.
pub const WATCH_RECENT: usize = 16_384;
/// Services whose last change a server remembers beyond [`WATCH_RECENT`]. Each takes about 100 bytes.
pub(crate) const WATCH_SERVICES: usize = 65_536;
/// Most recent changes that a read scans to avoid rebuilding its response. The scan blocks the state machine.
pub const WATCH_SCAN: usize = 2_048;

// --- Sessions and locks ----------------------------------------------------------------------------------------------

/// User-facing: Shortest TTL of a session. `session_ttl_min` changes it. A session must survive an election, which
/// takes a second.
pub const SESSION_TTL_MIN: Duration = Duration::from_secs(1);

// --- Cluster settings and clocks -------------------------------------------------------------------------------------

/// A clock that differs from the cluster's time by more than this is reported as a problem.
pub const CLOCK_WARNING: Duration = Duration::from_secs(30);

// --- Backups ---------------------------------------------------------------------------------------------------------

/// Revisions that a restore reserves for concurrent writes, for each part of the backup after the first.
pub(crate) const RESTORE_HEADROOM: u64 = 4_096;
/// The deleted tokens that a restore names when it brings them back, and the characters of each description.
pub(crate) const REVIVED_TOKENS: usize = 1_000;
pub(crate) const REVIVED_DESCRIPTION: usize = 200;
/// Pause before a failed step of a restore is retried.
pub const RESTORE_RETRY: Duration = Duration::from_millis(100);
/// How often a server checks whether the cluster still waits for a restore.
pub(crate) const RESTORE_WAIT_POLL: Duration = Duration::from_secs(1);

// --- Joining and leaving ---------------------------------------------------------------------------------------------

/// How many hosts a server names that remember a later point of the history. Further ones are refused all the same.
pub(crate) const MAX_DISSENTERS: usize = 1000;
/// For how long a server names such a host after its last request. The host asks twice a second.
pub(crate) const DISSENT_TTL: Duration = Duration::from_secs(15);

// --- etcd's API ------------------------------------------------------------------------------------------------------

/// Snapshots of past revisions that a server caches, so that each page of a long list need not rebuild its revision.
pub(crate) const ETCD_SNAPSHOTS: usize = 16;
/// An unused snapshot of a past revision is evicted after this time, because it keeps old rows in memory.
pub(crate) const ETCD_SNAPSHOT_IDLE: Duration = Duration::from_secs(30);
/// A read at most this many revisions in the past is served directly on the request's thread.
pub(crate) const ETCD_NEAR_PAST: usize = 256;
/// Expensive reads that run at once, one for each client. A read waits for at most [`LEADER_WAIT`] behind those of its own
/// client.
pub(crate) const ETCD_LONG_READS: usize = 2;
/// A transaction that only reads is expensive if its comparisons cover more keys.
pub(crate) const ETCD_INLINE_COMPARED: usize = 1_000;
/// Memory charged while an expensive read collects and sorts a row, and while a transaction whose results were too large
/// for the log repeats a change on a copy of the earlier keys.
pub(crate) const ETCD_COLLECTED_ROW: usize = 80;
pub(crate) const ETCD_REPEATED_CHANGE: usize = 384;
/// Changes that a watch scans per batch, and the bytes that it collects. A batch never splits a revision. A revision
/// that exceeds these bounds by itself is sent in chunks.
pub(crate) const ETCD_WATCH_SCAN: usize = 1_000;
pub(crate) const ETCD_WATCH_BYTES: usize = MIB;
/// How soon a call that waits for a lock or observes an election notices a revoked permission.
pub(crate) const ETCD_PERMISSIONS_CHECK: Duration = Duration::from_secs(5);
/// While a server checks the permissions for a list of all leases, it yields to other tasks after this many.
pub(crate) const ETCD_AUTHORIZED_LEASES: usize = 256;
/// User-facing: A shorter lease TTL is raised to this many seconds, so that a lease survives an election. As in etcd.
pub(crate) const MIN_ETCD_TTL: u64 = 2;

// --- Memory pressure -------------------------------------------------------------------------------------------------

/// The allocator returns freed memory within this time. Caches are not dropped again meanwhile, and no further client is
/// evicted unless the use rises.
pub(crate) const BACKSTOP_PAUSE: Duration = Duration::from_secs(1);
/// Other programs in its container never lower a node's limit below this. So little could not save the container.
pub(crate) const LEAST_AVAILABLE_MEMORY: u64 = 128 * MIB as u64;
/// Idle threads return their free memory at this interval, while so much is neither state nor charged to a client.
pub(crate) const TRIM_PAUSE: Duration = Duration::from_secs(5);
pub(crate) const WORTH_TRIMMING: u64 = 32 * MIB as u64;
/// A client that holds less memory is never evicted.
pub(crate) const NEGLIGIBLE_HOLDING: usize = 256 * KIB;
/// Clients are evicted only if they hold the memory divided by this number together, because less would not help.
pub(crate) const WORTHWHILE_DIVISOR: u64 = 64;
/// From [`REFUSE_GROWTH_PERCENT`], the backstop closes all connections whose responses have not moved for this time.
pub(crate) const CRITICAL_STALL_TIME: Duration = Duration::from_secs(1);
/// There it also closes a part of the other connections with each percent by which the use rises: the first time the
/// connections divided by this number, and then twice as many each time.
pub(crate) const FIRST_CLOSED_DIVISOR: usize = 8;
/// A server moves its values when the memory divided by this number is neither state nor charged to a client.
pub(crate) const UNEXPLAINED_DIVISOR: u64 = 3;
/// It does so again only after rows with the memory divided by this number were freed, and with half of the state.
pub(crate) const FREED_DIVISOR: u64 = 16;
/// A relocation that has ended early begins again after this time.
pub(crate) const RELOCATION_RETRY: Duration = Duration::from_secs(30);

// --- ZooKeeper's protocol --------------------------------------------------------------------------------------------

/// Watched paths that a monitoring command reads each time it locks the table of watches.
pub(crate) const WATCHED_PATHS_PAGE: usize = 1_024;
/// Bytes charged for the first watch of a path, in addition to the path, and for each further watch of that path.
pub(crate) const ZOOKEEPER_WATCH_OVERHEAD: usize = 400;
pub(crate) const ZOOKEEPER_SHARED_WATCH: usize = 128;
/// A connection's watches are charged to the budget in increments of this size.
pub(crate) const ZOOKEEPER_WATCH_STEP: usize = 16 * KIB;
/// User-facing: Session handshakes from one address that have not presented an ACL token. Further handshakes are
/// refused. ZooKeeper allows an address 60 connections.
pub(crate) const ZOOKEEPER_ANONYMOUS_HANDSHAKES: usize = 64;
/// When its address is at the limit, a session can still reconnect while it has fewer anonymous handshakes than this.
pub(crate) const ZOOKEEPER_ANONYMOUS_RESUMES: usize = 2;
/// Shortest time for which an anonymous handshake counts against its address, and the most addresses tracked.
pub(crate) const ZOOKEEPER_ANONYMOUS_WINDOW: Duration = Duration::from_secs(10);
pub(crate) const ZOOKEEPER_ANONYMOUS_ADDRESSES: usize = 4096;
/// Watch events that a connection dequeues before it checks whether its client is reading.
pub(crate) const ZOOKEEPER_EVENTS_AT_ONCE: usize = 64;
/// Events that the table of watches examines, plus the watches that they fire, before other tasks run.
pub(crate) const ZOOKEEPER_FIRED_AT_ONCE: usize = 1_000;
/// Session renewals in one request to the leader, and how long a pending request delays the next request.
pub(crate) const ZOOKEEPER_RENEWALS: usize = 4096;
pub(crate) const ZOOKEEPER_RENEWAL_PAUSE: Duration = Duration::from_millis(50);
/// Bytes that expanding a client's identities may add to the znode ACLs of one log entry.
pub(crate) const ZOOKEEPER_ACL_GROWTH: usize = MIB;

// --- Folders ---------------------------------------------------------------------------------------------------------

/// Bytes of keys and values in one log entry of a folder push. A larger push is staged in parts of this size.
pub(crate) const PUSH_PART: usize = MIB;
/// Values up to this size are validated on the request's thread, unless they have a schema or YAML aliases.
pub(crate) const INLINE_VALIDATION: usize = 4 * KIB;
/// Background validations that run at once, at most one per client. Further validations wait.
pub(crate) const VALIDATIONS: usize = 2;
/// User-facing: A validation gets status 503 after waiting this long behind validations of the same client.
pub(crate) const VALIDATION_WAIT: Duration = Duration::from_secs(10);
/// How long the search for the smallest difference of two texts may take.
pub(crate) const DIFF_TIME: Duration = Duration::from_secs(1);
/// The compiled schemas that a server caches. No schema may be larger.
pub(crate) const SCHEMA_CACHE_BYTES: usize = 64 * MIB;
/// User-facing: Largest compiled regular expression in a schema. It is enough for `.{1,300000}`.
pub(crate) const MAX_SCHEMA_PATTERN: usize = 16 * MIB;
/// User-facing: The subschemas of one schema.
pub(crate) const MAX_SUBSCHEMAS: usize = 16_384;
/// User-facing: How deep a validated value may be nested. The parser of JSON has the same bound.
pub(crate) const MAX_DOCUMENT_DEPTH: usize = 128;
/// User-facing: Largest value after parsing, with YAML aliases expanded. Before parsing, the bound is
/// [`MAX_VALUE_CEILING`].
pub(crate) const MAX_DOCUMENT: usize = 128 * MIB;
/// Largest YAML mapping key that is itself a list or a map, measured as JSON.
pub(crate) const MAX_COMPOUND_NAME: usize = 4 * KIB;
/// User-facing: Work steps for expanding one value's YAML aliases and checking its schema. A value that needs more is
/// refused.
pub(crate) const VALIDATION_STEPS: usize = 2_000_000;
/// All values of a write share [`VALIDATION_STEPS`], and each byte of a value adds this many steps.
pub(crate) const STEPS_PER_BYTE: usize = 16;
/// Deepest nesting of subschemas during a validation, including references. Each level takes stack space.
pub(crate) const MAX_SCHEMA_NESTING: usize = 400;
/// User-facing: Deepest nesting of a schema document. Compiling applies five subschemas of the meta-schema to each
/// level.
pub(crate) const MAX_SCHEMA_DEPTH: usize = 64;
/// Longest explanation in a validation error, in characters.
pub(crate) const MAX_CAUSE: usize = 500;
