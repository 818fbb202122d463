//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_serve::limits::*;

// --- Requests --------------------------------------------------------------------------------------------------------

/// Timeout of `/v1/agent/host`. A disk that hangs never reports its size.
pub(crate) const HOST_TIMEOUT: Duration = Duration::from_secs(30);
/// User-facing: Query parameters of one request. The API has about forty names, and some can repeat.
pub const MAX_PARAMETERS: usize = 256;
/// Shortest JSON body that is compressed for clients that accept gzip. As in Consul.
pub const GZIP_MIN: usize = 1_400;
/// Clients that the rate limiter tracks. At the limit it forgets idle clients, or all clients if most are active.
pub const RATED_CLIENTS: usize = 16_384;

// --- Keys and transactions -------------------------------------------------------------------------------------------

/// User-facing: Largest page size (`?limit=`). A larger number gets status 400. The server finds the end of a page
/// before it sends the first byte.
pub const MAX_PAGE: usize = 10_000;
/// A transaction that writes is charged this multiple of what it reads: for the results, their stored form and the JSON.
pub(crate) const TXN_RESULT_COPIES: usize = 4;
/// Changes that an event stream examines before other tasks run. A background thread collects a revision with more.
pub(crate) const STREAM_SCAN: usize = 1_000;
/// User-facing: Bytes of keys and values that one transaction may return. A transaction that reads more gets status
/// 413.
pub const MAX_TXN_ANSWER: usize = 32 * MIB;

// --- The web UI ------------------------------------------------------------------------------------------------------

/// Default number of rows in a response of `/v1/summary`.
pub const SUMMARY_ROWS: usize = 100;
/// Names in one row of a summary, such as the first waiters of a lock.
pub const SUMMARY_NAMES: usize = 20;
/// Characters of a check's output in a summary.
pub const SUMMARY_OUTPUT: usize = 1024;
/// The body of `POST /v1/diff`, and the line breaks in its two texts.
pub const MAX_DIFF: usize = 16 * MIB;
pub const MAX_DIFF_LINES: usize = 600_000;
/// Largest file of the web UI, if the UI is served from a directory.
pub const PAGE_FILE: usize = 4 * MIB;
/// How often a node samples its read and write counts for the web UI.
pub const ACTIVITY_INTERVAL: Duration = Duration::from_secs(5);
/// Activity samples in memory. They cover the last hour in full, and earlier times with growing gaps.
pub const ACTIVITY_MOMENTS: usize = 1_440;

// --- Caches and views ------------------------------------------------------------------------------------------------

/// Encoded lists that a server caches. At the limit, the least recently used one is evicted.
pub const RENDERED_BODIES: usize = 16_384;
/// Total size of the cached lists, including their queries, on a server with 4 GiB. It is proportional to the memory.
pub const RENDERED_BYTES: usize = 64 * MIB;
/// A body that clients share may take the node's memory divided by this number, and at most [`MAX_VIEW_BYTES`]. A larger
/// one is encoded for each client, in chunks.
pub(crate) const WHOLE_BODY_MEMORY_DIVISOR: usize = 64;
/// Before its compression, a shared body may be this many times as large. That bounds the wait for its first byte.
pub(crate) const WHOLE_BODY_COMPRESSION: usize = 4;
/// Memory charged for the compressor of a response that is sent in chunks.
pub(crate) const GZIP_MEMORY: usize = 352 * KIB;
/// A server caches results of catalog queries as *lists*. A client agent subscribes to a list's changes (deltas) and
/// keeps a copy, a *view*. Lists or views may take the node's memory divided by this number. At the limit, a server
/// evicts lists, and an agent forwards queries.
pub(crate) const LIST_MEMORY_DIVISOR: usize = 32;
/// A server's subscriptions, and the shared response bodies being sent, may take the node's memory divided by these
/// numbers.
pub(crate) const SUBSCRIPTION_MEMORY_DIVISOR: usize = 32;
pub(crate) const SHARED_BODY_MEMORY_DIVISOR: usize = 64;
/// Memory charged for an empty list or subscription.
pub(crate) const LIST_OVERHEAD: usize = 4 * KIB;
/// Bytes charged for each row of a list, in addition to its data.
pub(crate) const LIST_ROW_OVERHEAD: usize = 128;
/// Memory that a server charges for each ACL token in a subscription.
pub(crate) const MEMBER_BYTES: usize = KIB;
/// The rows of a long list are about this many times as large as their compressed form.
pub(crate) const LIST_COMPRESSION: usize = 16;
/// A larger list is compressed on a background thread.
pub(crate) const INLINE_LIST_BYTES: usize = 128 * KIB;
/// Deltas that a server retains of a list. An agent that has missed more gets a snapshot.
pub(crate) const LIST_DELTAS: usize = 1_024;
/// A longer delta is compressed.
pub(crate) const PLAIN_DELTA_BYTES: usize = 512;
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
/// Tokens that one poll adds to a subscription, and removes from it. Together with the URL, they fit into the poll's
/// headers.
pub(crate) const POLL_JOINS: usize = 256;
pub(crate) const POLL_LEAVES: usize = 1_024;
/// Timeout for the response body of a view's poll. At that stage, the poll cannot be hedged with another server.
pub(crate) const POLL_BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause between two requests that confirm that a view is current: per watcher, and at most. Sending the response to
/// one watcher takes about the first value.
pub(crate) const CONFIRMATION_SPACING: Duration = Duration::from_micros(100);
pub(crate) const MAX_CONFIRMATION_SPACING: Duration = Duration::from_millis(250);
/// A view, or a token in a view, is dropped after this time without a query.
pub(crate) const VIEW_IDLE: Duration = Duration::from_secs(60);
/// How long an agent forwards the queries of a view that has failed.
pub(crate) const VIEW_RETRY: Duration = Duration::from_secs(30);
/// A server drops a subscription after this time without a poll. Longer than a poll usually waits.
pub(crate) const SUBSCRIPTION_IDLE: Duration = Duration::from_secs(15 * 60);

// --- DNS -------------------------------------------------------------------------------------------------------------

/// User-facing: Largest datagram that every DNS client accepts, in bytes (RFC 1035).
pub const DNS_DATAGRAM: usize = 512;
/// User-facing: Most records in a response of [`DNS_DATAGRAM`] bytes, even if `udp_answer_limit` allows more. As in
/// Consul.
pub const DNS_DATAGRAM_RECORDS: usize = 8;
/// Largest DNS query. Its name has at most 255 bytes; the rest is for options.
pub const DNS_QUESTION: usize = 4 * KIB;
/// Name servers in the response for a zone. As in Consul.
pub const DNS_NAME_SERVERS: usize = 3;
/// User-facing: Longest chain of CNAME records that is followed, because a chain can loop. As in Consul.
pub const DNS_ALIAS_STEPS: usize = 3;
/// CNAME targets outside quorate's zones that are resolved for one response.
pub const DNS_ALIASES: usize = 8;
/// Records that a response includes for each external CNAME target.
pub const DNS_ALIAS_RECORDS: usize = 32;
/// User-facing: UDP queries that can wait for a recursor or for the leader. Further queries are dropped.
pub const DNS_PENDING: usize = 1_024;
/// How long a lagging server waits for another server's DNS response before it uses its own data. Half of
/// [`DNS_FORWARD_TIMEOUT`].
pub(crate) const DNS_RELAY_TIMEOUT: Duration = Duration::from_secs(1);
/// Queries that can wait for a recursor. Further queries fail at once, which leaves capacity for quorate's own zones.
pub(crate) const DNS_RECURSIONS: usize = DNS_PENDING * 3 / 4;
/// How long a thread serves UDP queries before it yields to other clients. About twenty usual responses, or one large
/// response.
pub(crate) const DNS_TIME_SLICE: Duration = Duration::from_micros(100);
/// User-facing: TCP connections from one client address.
pub const DNS_CONNECTIONS_PER_CLIENT: usize = 64;
/// Idle timeout of a DNS connection over TCP, and the timeout for sending a response.
pub const DNS_IDLE: Duration = Duration::from_secs(10);
/// DNS responses that a client agent caches with `dns_config.use_cache`.
pub(crate) const DNS_CACHE_ANSWERS: usize = 16_384;
/// Total size of a client agent's DNS cache.
pub(crate) const DNS_CACHE_BYTES: usize = 16 * MIB;
/// A client agent with more rules in `service_ttl` sends only a fingerprint of its DNS settings with a forwarded query.
pub(crate) const DNS_INLINE_TTLS: usize = 4;
/// Distinct DNS settings of client agents that a server caches by fingerprint.
pub(crate) const DNS_SETTINGS_CACHED: usize = 256;

// --- Access control --------------------------------------------------------------------------------------------------

/// User-facing: Longest name of a policy or a role, in bytes. As in Consul.
pub const MAX_ACL_NAME: usize = 128;
/// User-facing: Shortest lifetime of a token that expires. As in Consul.
pub const TOKEN_LIFE_MIN: Duration = Duration::from_secs(60);

// --- Logging ---------------------------------------------------------------------------------------------------------

/// After this time without a log line, `quorate monitor` receives a keep-alive line. Shorter than the idle timeouts of
/// proxies.
pub const LOG_SILENCE: Duration = Duration::from_secs(45);
/// How often the permission of a `quorate monitor` client is checked again.
pub(crate) const MONITOR_AUTHORIZATION: Duration = Duration::from_secs(2);

// --- The process -----------------------------------------------------------------------------------------------------

/// How long a node may take to stop after a signal. Then the process ends. As in Consul.
pub const LEAVE_WAIT: Duration = Duration::from_secs(15);
/// Buffer for each direction of an in-process connection. When the buffer is full, the writer waits.
pub(crate) const IN_PROCESS_BUFFER: usize = 64 * KIB;
/// Eighths of the unreserved file descriptors that DNS connections may use.
pub const DNS_FILES: usize = 1;

// --- Folders ---------------------------------------------------------------------------------------------------------

/// User-facing: Largest request body of a folder push, with its values in base64. Decoding it must fit into one
/// client's share of the budget.
pub(crate) const MAX_PUSH: usize = 24 * MIB;
/// User-facing: Bytes of keys and values in a response about a folder.
pub(crate) const MAX_FOLDER_ANSWER: usize = 48 * MIB;
/// A response with a folder's changes is built on the request's thread up to this size, and up to this many drafts to
/// search.
pub(crate) const INLINE_CHANGE: usize = 64 * KIB;
pub(crate) const INLINE_DRAFTS: usize = 16;
/// The cache of compiled canary filters on a server with 4 GiB. It is proportional to the memory. Ordinary filters of all
/// drafts fit.
pub(crate) const CANARY_CACHE_BYTES: usize = 32 * MIB;
/// Memory of a text search in a folder: the automaton's bytes per byte of the search string, and the automaton's cache.
pub(crate) const SEARCH_BYTES: usize = 512;
pub(crate) const SEARCH_CACHE_BYTES: usize = 256 * KIB;
/// The automaton of a search string up to this length fits into its cache, so the search looks at each byte once.
pub(crate) const LINEAR_SEARCH: usize = 128;
/// Values that one log entry erases. That many of the longest keys fit into it.
pub(crate) const ERASED_AT_ONCE: usize = 512;
/// User-facing: Most lines of a value that a draft can merge. The memory of a merge grows with the number of lines.
pub(crate) const MERGE_LINES: usize = 100_000;
/// Most lines that one request merges. The base and both sides of each value count. The merge cannot be interrupted, and
/// lines that all differ take far longer than ordinary ones.
pub(crate) const MERGE_REQUEST_LINES: usize = 3 * MERGE_LINES;

// --- Forwarding ------------------------------------------------------------------------------------------------------

/// Largest request body that a client agent buffers until the response arrives, so that it can retry on another server.
pub const CARRIED_BODY: usize = MAX_VALUE_CEILING;
/// How long a client may lag behind a forwarded stream before the backlog is charged to its budget. One change can
/// reach thousands of streams.
pub(crate) const UNCHARGED_BACKLOG: Duration = Duration::from_secs(2);

// --- Datacenters -----------------------------------------------------------------------------------------------------

/// Largest JSON of one node or instance whose addresses an agent translates to WAN addresses. The response to a query for
/// a larger one is aborted.
pub(crate) const MAX_TRANSLATED: usize = 8 * MIB;

// --- TLS certificates ------------------------------------------------------------------------------------------------

/// User-facing: How long the certificate of a host that was set up with `-init` or a join token is valid.
pub const HOST_CERTIFICATE_LIFE: Duration = Duration::from_secs(90 * 24 * 60 * 60);
/// How often the leader compares the servers and the members with the roll of hosts.
pub const ROLL_POLL: Duration = Duration::from_millis(250);
/// The hosts that a response or a problem names as not yet enrolled, while a cluster moves to join tokens.
pub const UNENROLLED_NAMES: usize = 100;
/// How long the revocation of a host waits until that host is out of Raft and the catalog.
pub(crate) const REVOCATION_WAIT: Duration = Duration::from_secs(10);
/// For how long clients that trust only the former CA keep working, by default.
pub(crate) const CA_OVERLAP: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// Auth methods, and etcd users, that a rotation names as still to be replaced.
pub(crate) const REMAINING_SECRETS: usize = 200;

// --- Joining and leaving ---------------------------------------------------------------------------------------------

/// User-facing: The default and the longest life of a join token.
pub(crate) const JOIN_TOKEN_TTL: Duration = Duration::from_secs(60 * 60);
pub(crate) const MAX_JOIN_TOKEN_TTL: Duration = Duration::from_secs(366 * 24 * 60 * 60);

// --- Metrics ---------------------------------------------------------------------------------------------------------

/// How often metrics are sent to statsd.
pub(crate) const STATSD_PERIOD: Duration = Duration::from_secs(2);
/// How long a request for the metrics waits for autopilot.
pub(crate) const METRICS_WAIT: Duration = Duration::from_secs(1);

// --- The catalog -----------------------------------------------------------------------------------------------------

/// A catalog read that visits more rows runs on a background thread. A smaller read costs less than switching threads.
pub(crate) const INLINE_ROWS: usize = 100;
/// The same for a list of keys, whose rows are cheaper.
pub(crate) const INLINE_KEYS: usize = 1_000;
/// A longer filter runs on a background thread, like one with a pattern, however few rows it tests.
pub(crate) const INLINE_FILTER: usize = 256;
/// Steps that patterns may take on a worker, a fraction of a millisecond. Work that needs more starts again on a
/// background thread.
pub(crate) const INLINE_STEPS: u64 = 100_000;
/// How long work for a background thread waits behind other work of the same client before it is refused.
pub(crate) const OFFLOAD_WAIT: Duration = Duration::from_secs(10);

// --- The service mesh ------------------------------------------------------------------------------------------------

/// Services whose leaf certificates an agent caches. The least recently used certificate is evicted.
pub(crate) const CACHED_LEAVES: usize = 4096;
/// How long an agent that still has a valid leaf certificate waits for the servers, and its pause before a retry.
pub(crate) const LEAF_RETRY: Duration = Duration::from_secs(1);
/// Largest response to a request that an agent sends to itself. The intentions of a service and of `*` fit.
pub(crate) const SUBREQUEST_BODY: usize = 8 * MIB;

// --- etcd's API ------------------------------------------------------------------------------------------------------

/// Keys in one response of `GET /v1/etcd/keys`, and in one request of an import.
pub const ETCD_LISTED_KEYS: usize = 1_000;

// --- Imports from etcd and ZooKeeper ---------------------------------------------------------------------------------

/// Largest request body of a ZooKeeper import. Small enough for a client agent to forward.
pub(crate) const ZOOKEEPER_IMPORT_REQUEST: usize = CARRIED_BODY;

// --- Sessions and locks ----------------------------------------------------------------------------------------------

/// While locks are delayed, an attempt to acquire a semaphore fails only after this pause, because Consul's clients
/// retry at once.
pub(crate) const SEMAPHORE_PAUSE: Duration = Duration::from_millis(500);

// --- Logins ----------------------------------------------------------------------------------------------------------

/// The tokens of an auth method that are deleted in the primary datacenter at a time.
pub(crate) const TOKEN_DELETIONS: usize = 16;
/// Attempts to verify a login's credential, if the auth method changes during each attempt.
pub(crate) const LOGIN_ATTEMPTS: usize = 16;

// --- ZooKeeper's protocol --------------------------------------------------------------------------------------------

/// Children in one response of `GET /v1/zookeeper/nodes`, and znodes in one request of an import.
pub const ZOOKEEPER_LISTED_NODES: usize = 1_000;
