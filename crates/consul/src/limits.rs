//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_serve::limits::*;

// --- Requests --------------------------------------------------------------------------------------------------------

/// User-facing: Query parameters of one request. The API has about forty names, and some can repeat.
pub const MAX_PARAMETERS: usize = 256;

// --- Keys and transactions -------------------------------------------------------------------------------------------

/// User-facing: Largest page size (`?limit=`). A larger number gets status 400. The server finds the end of a page
/// before it sends the first byte.
pub const MAX_PAGE: usize = 10_000;
/// User-facing: Bytes of keys and values that one transaction may return. A transaction that reads more gets status
/// 413.
pub const MAX_TXN_ANSWER: usize = 32 * MIB;

// --- The web UI ------------------------------------------------------------------------------------------------------

/// Default number of rows in a response of `/v1/summary`.
pub const SUMMARY_ROWS: usize = 100;
/// Activity samples in memory. They cover the last hour in full, and earlier times with growing gaps.
pub const ACTIVITY_MOMENTS: usize = 1_440;

// --- Metrics ---------------------------------------------------------------------------------------------------------

/// User-facing: Jobs that the metrics name, with two series each. Overdue jobs come first.
pub const MAX_JOBS_IN_METRICS: usize = 1_000;
/// User-facing: Services that the metrics name, with four series each. Failing services come first.
pub const MAX_SERVICES_IN_METRICS: usize = 1_000;
/// User-facing: Locks that the metrics name, with two series each. Locks without a holder come first.
pub const MAX_LOCKS_IN_METRICS: usize = 1_000;
/// User-facing: Quotas that the metrics name, with two series each. The fullest come first.
pub const MAX_QUOTAS_IN_METRICS: usize = 1_000;
/// User-facing: Bytes of a key that the metrics name. A job or a lock with a longer key is only counted.
pub const MAX_KEY_IN_METRICS: usize = 512;

// --- Caches and views ------------------------------------------------------------------------------------------------

/// Total size of the cached lists, including their queries, on a server with 4 GiB. It is proportional to the memory.
pub const RENDERED_BYTES: usize = 64 * MIB;
/// A body that clients share may take the node's memory divided by this number, and at most [`MAX_VIEW_BYTES`]. A larger
/// one is encoded for each client, in chunks.
pub(crate) const WHOLE_BODY_MEMORY_DIVISOR: usize = 64;
/// Memory charged for an empty list or subscription.
pub(crate) const LIST_OVERHEAD: usize = 4 * KIB;
/// Bytes charged for each row of a list, in addition to its data.
pub(crate) const LIST_ROW_OVERHEAD: usize = 128;
/// The rows of a long list are about this many times as large as their compressed form.
pub(crate) const LIST_COMPRESSION: usize = 16;
/// A larger list is compressed on a background thread.
pub(crate) const INLINE_LIST_BYTES: usize = 128 * KIB;
/// Views of one client agent. Beyond this or any other size limit of views, the agent forwards queries to a server.
pub(crate) const VIEWS: usize = 4_096;
/// ACL tokens that share one view, and the classes among them. Tokens in a class may see the same rows. Each class adds
/// a little work to every poll.
pub(crate) const VIEW_MEMBERS: usize = 16_384;
pub(crate) const VIEW_CLASSES: usize = 64;
/// Size of the rows that one class of tokens sees in a view. About 40,000 instances fit.
pub(crate) const MAX_VIEW_BYTES: usize = 64 * MIB;
/// Longest URL and longest ACL token of a query that a view serves, in bytes.
pub(crate) const MAX_VIEW_TARGET: usize = 4 * KIB;
pub(crate) const MAX_VIEW_TOKEN: usize = 128;
/// A view, or a token in a view, is dropped after this time without a query.
pub(crate) const VIEW_IDLE: Duration = Duration::from_secs(60);
/// How long an agent forwards the queries of a view that has failed.
pub(crate) const VIEW_RETRY: Duration = Duration::from_secs(30);

// --- DNS -------------------------------------------------------------------------------------------------------------

/// User-facing: Largest datagram that every DNS client accepts, in bytes (RFC 1035).
pub const DNS_DATAGRAM: usize = 512;
/// User-facing: Most records in a response of [`DNS_DATAGRAM`] bytes, even if `udp_answer_limit` allows more. As in
/// Consul.
pub const DNS_DATAGRAM_RECORDS: usize = 8;
/// User-facing: Longest chain of CNAME records that is followed, because a chain can loop. As in Consul.
pub const DNS_ALIAS_STEPS: usize = 3;
/// Records that a response includes for each external CNAME target.
pub const DNS_ALIAS_RECORDS: usize = 32;
/// User-facing: UDP queries that can wait for a recursor or for the leader. Further queries are dropped.
pub const DNS_PENDING: usize = 1_024;
/// User-facing: TCP connections from one client address.
pub const DNS_CONNECTIONS_PER_CLIENT: usize = 64;

// --- Access control --------------------------------------------------------------------------------------------------

/// User-facing: Longest name of a policy or a role, in bytes. As in Consul.
pub const MAX_ACL_NAME: usize = 128;
/// User-facing: Shortest lifetime of a token that expires. As in Consul.
pub const TOKEN_LIFE_MIN: Duration = Duration::from_secs(60);

// --- The process -----------------------------------------------------------------------------------------------------

/// How long a node may take to stop after a signal. Then the process ends. As in Consul.
pub const LEAVE_WAIT: Duration = Duration::from_secs(15);
/// Eighths of the unreserved file descriptors that DNS connections may use.
pub const DNS_FILES: usize = 1;

// --- Folders ---------------------------------------------------------------------------------------------------------

/// User-facing: Largest request body of a folder push, with its values in base64. Decoding it must fit into one
/// client's share of the budget.
pub(crate) const MAX_PUSH: usize = 24 * MIB;
/// User-facing: Bytes of keys and values in a response about a folder.
pub(crate) const MAX_FOLDER_ANSWER: usize = 48 * MIB;
/// The cache of compiled canary filters on a server with 4 GiB. It is proportional to the memory. Ordinary filters of all
/// drafts fit.
pub(crate) const CANARY_CACHE_BYTES: usize = 32 * MIB;
/// User-facing: Most lines of a value that a draft can merge. The memory of a merge grows with the number of lines.
pub(crate) const MERGE_LINES: usize = 100_000;

// --- Forwarding ------------------------------------------------------------------------------------------------------

/// Largest request body that a client agent buffers until the response arrives, so that it can retry on another server.
pub const CARRIED_BODY: usize = MAX_VALUE_CEILING;

// --- TLS certificates ------------------------------------------------------------------------------------------------

/// User-facing: How long the certificate of a host that was set up with `-init` or a join token is valid.
pub const HOST_CERTIFICATE_LIFE: Duration = Duration::from_secs(90 * 24 * 60 * 60);
/// How often the leader compares the servers and the members with the roll of hosts.
pub const ROLL_POLL: Duration = Duration::from_millis(250);
/// The hosts that a response or a problem names as not yet enrolled, while a cluster moves to join tokens.
pub const UNENROLLED_NAMES: usize = 100;

// --- Joining and leaving ---------------------------------------------------------------------------------------------

/// User-facing: The default and the longest life of a join token.
pub(crate) const JOIN_TOKEN_TTL: Duration = Duration::from_secs(60 * 60);
pub(crate) const MAX_JOIN_TOKEN_TTL: Duration = Duration::from_secs(366 * 24 * 60 * 60);

// --- The catalog -----------------------------------------------------------------------------------------------------

/// A catalog read that visits more rows runs on a background thread. A smaller read costs less than switching threads.
pub(crate) const INLINE_ROWS: usize = 100;
/// Steps that patterns may take on a worker, a fraction of a millisecond. Work that needs more starts again on a
/// background thread.
pub(crate) const INLINE_STEPS: u64 = 100_000;
/// How long work for a background thread waits behind other work of the same client before it is refused.
pub(crate) const OFFLOAD_WAIT: Duration = Duration::from_secs(10);

// --- Usage -----------------------------------------------------------------------------------------------------------

/// User-facing: The default and the largest number of prefixes in a response of `GET /v1/usage`.
pub(crate) const DEFAULT_USAGE_PREFIXES: usize = 20;
pub(crate) const MAX_USAGE_PREFIXES: usize = 1_000;

// --- The service mesh ------------------------------------------------------------------------------------------------

/// How long an agent that still has a valid leaf certificate waits for the servers, and its pause before a retry.
pub(crate) const LEAF_RETRY: Duration = Duration::from_secs(1);
/// Largest response to a request that an agent sends to itself. The intentions of a service and of `*` fit.
pub(crate) const SUBREQUEST_BODY: usize = 8 * MIB;

// --- etcd's API ------------------------------------------------------------------------------------------------------

/// Keys in one response of `GET /v1/etcd/keys`, and in one request of an import.
pub const ETCD_LISTED_KEYS: usize = 1_000;
