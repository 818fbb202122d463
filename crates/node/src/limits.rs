//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_agent::limits::*;

// --- Requests --------------------------------------------------------------------------------------------------------

/// User-facing: Memory for decoding a request body of up to [`MAX_BODY`]. A body that needs more gets status 413. More
/// than 15,000 small objects fit.
pub(crate) const MAX_DECODED_REQUEST: usize = 48 * MIB;
/// Timeout of `/v1/agent/host`. A disk that hangs never reports its size.
pub(crate) const HOST_TIMEOUT: Duration = Duration::from_secs(30);
/// User-facing: A client must send its request line and headers within this time. Otherwise it is disconnected.
pub const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// User-facing: A client must send its whole body within this time. A backup may take longer if it keeps coming
/// ([`UPLOAD_RATE`]).
pub const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// User-facing: An HTTP connection is closed if it transfers nothing for this long, between two requests or while a
/// response is sent. Far above the idle time of clients' connection pools (90 s in Go), so that the client closes
/// first.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
/// User-facing: Query parameters of one request. The API has about forty names, and some can repeat.
pub const MAX_PARAMETERS: usize = 256;
/// Bytes of a refused body that the server still reads. Closing the socket earlier would reset the connection, and the
/// client could not read the error.
pub const DRAIN_BYTES: usize = 4 * MIB;
/// How long the server reads a refused body.
pub const DRAIN_TIME: Duration = Duration::from_secs(2);
/// Timeout for sending the error "too many connections".
pub const REFUSAL_TIME: Duration = Duration::from_secs(1);
/// Extra connections that a full port accepts for health probes, so that a supervisor does not restart a busy server.
/// Their file descriptors come from `RESERVED_FILES`.
pub(crate) const PROBE_CONNECTIONS: usize = 16;
/// Extra connections for health probes from one client address.
pub(crate) const PROBE_CONNECTIONS_PER_CLIENT: usize = 4;
/// User-facing: A node that is nearly out of memory checks at this interval whether a new connection of HTTP/2 still has an
/// open request, and ends it otherwise.
pub(crate) const LATE_CONNECTION_TIME: Duration = Duration::from_secs(5);
/// An extra connection for health probes is closed after this time.
pub(crate) const PROBE_CONNECTION_TIME: Duration = Duration::from_secs(2);
/// Shortest JSON body that is compressed for clients that accept gzip. As in Consul.
pub const GZIP_MIN: usize = 1_400;
/// Clients that the rate limiter tracks. At the limit it forgets idle clients, or all clients if most are active.
pub const RATED_CLIENTS: usize = 16_384;
/// User-facing: Concurrent requests on one HTTP/2 connection, as in Go. At the limit, a client opens another
/// connection.
pub(crate) const HTTP2_STREAMS: u32 = 250;
/// HTTP/2 flow-control window of one request: the bytes that a client may send before the server reads them.
pub(crate) const HTTP2_STREAM_WINDOW: u32 = 256 * KIB as u32;
/// HTTP/2 flow-control window of a whole connection. The h2 library charges 256 bytes for each small unread frame, and
/// closes the connection at half of this window. At 128 times [`ETCD_STREAM_WINDOW`], a stream window full of the
/// smallest messages fits.
pub(crate) const HTTP2_CONNECTION_WINDOW: u32 = 16 * MIB as u32;
/// An HTTP/2 stream produces its next piece only while it has fewer unsent bytes than this.
pub(crate) const HTTP2_SEND_BUFFER: usize = 16 * KIB;
/// Largest frame that a client may send. It is the default of HTTP/2.
pub(crate) const HTTP2_FRAME: usize = 16 * KIB;
/// How many times per [`IDLE_TIMEOUT`] an HTTP/2 connection checks whether its client is still reading.
pub(crate) const HTTP2_IDLE_CHECKS: u32 = 20;
/// Write buffer of an HTTP/2 connection, and how long a ping's acknowledgement waits to share a write with other
/// frames.
pub(crate) const HTTP2_WRITE_BUFFER: usize = 64 * KIB;
pub(crate) const HTTP2_DELAYED_ACK: Duration = Duration::from_millis(20);

// --- Resource budgets ------------------------------------------------------------------------------------------------

/// A write is charged this multiple of its size, for its copies: the command, the log entry and the entry's frames.
pub(crate) const REQUEST_COPIES: usize = 4;
/// A waiting request takes one more unit of the `waits` budget for this many bytes of its keys or URL, because it holds
/// several copies of them.
pub(crate) const WAIT_BYTES: usize = KIB;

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

// --- Backups ---------------------------------------------------------------------------------------------------------

/// User-facing: Lowest average rate of a backup upload, in bytes per second. A slower download is ended if another
/// download is waiting.
pub const UPLOAD_RATE: u64 = 150_000;
/// How long a backup transfer that was faster earlier may stay below [`UPLOAD_RATE`].
pub(crate) const TRANSFER_CREDIT: Duration = Duration::from_secs(300);
/// How often a slow backup download checks whether another download is waiting.
pub(crate) const SLOW_DOWNLOAD_CHECK: Duration = Duration::from_secs(1);
/// User-facing: Backups that a server sends at once. Further downloads wait. Each download keeps overwritten rows in
/// memory.
pub(crate) const SNAPSHOT_DOWNLOADS: usize = 2;
/// User-facing: How long a backup or a restore waits behind other backups or restores on the same node.
pub const SNAPSHOT_TURN: Duration = Duration::from_secs(60);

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
/// Eighths of the unreserved file descriptors that HTTP connections may use.
pub const HTTP_FILES: usize = 5;
/// Eighths of the unreserved file descriptors that DNS connections may use.
pub const DNS_FILES: usize = 1;
/// Most worker threads that a server and a client agent start by default.
pub(crate) const SERVER_WORKERS: usize = 32;
pub(crate) const CLIENT_WORKERS: usize = 4;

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

// --- Imports from Consul ---------------------------------------------------------------------------------------------

/// When an agent replaces a Consul agent: the largest file that it reads from Consul's data directory, and the most
/// former members that it joins.
pub(crate) const CONSUL_FILE: usize = 64 * MIB;
pub(crate) const CONSUL_MEMBERS: usize = 64;

// --- TLS certificates ------------------------------------------------------------------------------------------------

/// How long the certificate of a client agent is valid (`auto_encrypt`), as in Consul.
pub(crate) const AGENT_CERTIFICATE_LIFE: Duration = Duration::from_secs(72 * 60 * 60);
/// Shortest and longest pause between an agent's requests for a certificate.
pub(crate) const ENROLLMENT_RETRY: Duration = Duration::from_millis(250);
pub(crate) const ENROLLMENT_PAUSE: Duration = Duration::from_secs(15);
/// User-facing: How long the certificate of a host that was set up with `-init` or a join token is valid.
pub(crate) const HOST_CERTIFICATE_LIFE: Duration = Duration::from_secs(90 * 24 * 60 * 60);
/// A host's certificate is renewed this long before it expires, which is a month before any expiry warning.
pub(crate) const HOST_RENEWAL: Duration = Duration::from_secs(60 * 24 * 60 * 60);
/// The longest time between two checks of a host's credentials.
pub(crate) const RENEWAL_POLL: Duration = Duration::from_secs(5);
/// The longest time after which a host enrolls again, in case it has missed a notice of the leader.
pub(crate) const HOST_REFRESH: Duration = Duration::from_secs(10 * 60);
/// How often the leader compares the servers and the members with the roll of hosts.
pub(crate) const ROLL_POLL: Duration = Duration::from_millis(250);
/// The hosts that the leader tells of a new roll at once.
pub(crate) const NOTICES_AT_ONCE: usize = 64;
/// The members without a row that the leader excludes with one entry.
pub(crate) const STRANGERS_AT_ONCE: usize = 32;
/// The hosts that a response or a problem names as not yet enrolled, while a cluster moves to join tokens.
pub(crate) const UNENROLLED_NAMES: usize = 100;
/// How long the revocation of a host waits until that host is out of Raft and the catalog.
pub(crate) const REVOCATION_WAIT: Duration = Duration::from_secs(10);
/// How often a server looks for changes that concern the datacenters which have joined with a token.
pub(crate) const FEDERATION_POLL: Duration = Duration::from_millis(500);
/// How often a leader repeats its report to such a datacenter: after a failure, and while nothing changes.
pub(crate) const REPORT_RETRY: Duration = Duration::from_secs(1);
pub(crate) const REPORT_PERIOD: Duration = Duration::from_secs(15);
/// User-facing: How long the copy of an only server listens for the servers of its original, before it serves clients.
pub(crate) const COPY_LISTENS: Duration = Duration::from_secs(10);
/// How often a declared successor calls the hosts that are missing, and how many of them at a time.
pub(crate) const SUCCESSOR_POLL: Duration = Duration::from_secs(2);
pub(crate) const SUCCESSOR_CALLS: usize = 32;
/// User-facing: For how long after its declaration a successor calls the hosts and datacenters that have not followed it.
pub(crate) const SUCCESSOR_SEARCH: Duration = Duration::from_secs(3 * 24 * 3600);
/// User-facing: How often it calls the servers of its original after that time.
pub(crate) const LATE_SUCCESSOR_POLL: Duration = Duration::from_secs(20);
/// How many of its client agents a successor names to its original.
pub(crate) const CLAIMED_HOSTS: usize = 32;
/// How often a client agent looks whether it has followed another cluster.
pub(crate) const FORMER_CLUSTER_POLL: Duration = Duration::from_secs(10);
/// User-facing: For how long a client agent or a datacenter reports that it has followed another cluster.
pub(crate) const CLUSTER_CHANGE_NOTICE: Duration = Duration::from_secs(24 * 3600);
/// How long an agent that joins others waits at its start for the machine to get an address.
pub(crate) const NETWORK_WAIT: Duration = Duration::from_secs(120);
/// How often it lists the machine's addresses meanwhile.
pub(crate) const NETWORK_POLL: Duration = Duration::from_millis(500);
/// The local addresses in the certificate of a server, besides the advertised one.
pub(crate) const CERTIFIED_INTERFACES: usize = 32;
/// How often the leader looks at a rotation of secrets, and records its progress.
pub(crate) const ROTATION_POLL: Duration = Duration::from_secs(1);
/// User-facing: Most servers that are enrolled, with those that are gone and not revoked. Each host gets their keys in
/// one message.
pub(crate) const ENROLLED_SERVERS: usize = 256;
/// The pause after each step of a rotation. Hosts reread their certificate files in it, and requests with old tokens end.
pub(crate) const ROTATION_STEP_PAUSE: Duration = Duration::from_secs(5);
/// How long a step of a rotation waits for hosts if the old secrets were stolen.
pub(crate) const COMPROMISED_STEP_WAIT: Duration = Duration::from_secs(10);
/// For how long clients that trust only the former CA keep working, by default.
pub(crate) const CA_OVERLAP: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// The later CAs of its cluster that a host remembers, to recognize a join token as one of that cluster.
pub(crate) const KNOWN_CAS: usize = 16;
/// Auth methods, and etcd users, that a rotation names as still to be replaced.
pub(crate) const REMAINING_SECRETS: usize = 200;
/// How often certificate files are reread. A change takes effect once two reads agree.
pub(crate) const CERTIFICATE_POLL: Duration = Duration::from_secs(2);

// --- Joining and leaving ---------------------------------------------------------------------------------------------

/// The time between two searches for the hosts that `absent_host_ttl` revokes.
pub(crate) const HOST_EXPIRY_POLL: Duration = Duration::from_secs(30);
/// How long a host that has just joined keeps its name without appearing in gossip.
pub(crate) const NAME_RESERVATION: Duration = Duration::from_secs(60);
/// How long `quorate agent -init` retries each of its writes.
pub(crate) const INIT_TIMEOUT: Duration = Duration::from_secs(120);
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
/// How often a server checks whether it has become the leader, and must store the mesh settings from its configuration.
pub(crate) const MESH_BOOTSTRAP: Duration = Duration::from_millis(250);

// --- etcd's API ------------------------------------------------------------------------------------------------------

/// User-facing: Concurrent gRPC streams that one connection may have, however little memory the server has. etcd's
/// client sends all its calls over one connection.
pub(crate) const ETCD_STREAMS: u32 = 4096;
/// HTTP/2 flow-control window of one gRPC call. It makes a burst of messages wait at its client, and still lets the
/// largest request arrive within etcdctl's 5 s over a round trip of 300 ms.
pub(crate) const ETCD_STREAM_WINDOW: u32 = 128 * KIB as u32;
/// User-facing: Connections from one address. One kube-apiserver holds about 60, and one more for each custom resource.
pub(crate) const ETCD_CONNECTIONS_PER_CLIENT: usize = 2048;
/// Eighths of the unreserved file descriptors that etcd connections may use. They are part of [`HTTP_FILES`].
pub(crate) const ETCD_FILES: usize = 1;
/// User-facing: Largest request to the JSON gateway, where keys and values are in base64.
pub(crate) const ETCD_JSON_REQUEST: usize = 3 * MIB;
/// Memory charged for each comparison or operation of a transaction, including its copies and its result.
pub(crate) const ETCD_OPERATION_BYTES: usize = KIB;
/// Memory charged for each unsent key or event, in addition to the bytes of its key and value.
pub(crate) const ETCD_ROW_BYTES: usize = 320;
/// User-facing: Largest response. etcd's client accepts no more.
pub(crate) const ETCD_ANSWER: usize = i32::MAX as usize;
/// A response above this size is encoded on another thread.
pub(crate) const ETCD_LONG_RESPONSE: usize = 2 * MIB;
/// A larger list of keys is sent in chunks.
pub(crate) const ETCD_WHOLE_LIST: usize = 256 * KIB;
/// Most memory charged for the values of one result, because only a few chunks exist at a time. Two of the largest
/// values fit.
pub(crate) const ETCD_CHUNKED_VALUES: usize = 4 * MIB;
/// Chunks of a revision that is too long for one batch of a watch. They are larger than those of lists, because some
/// clients of the JSON gateway take each chunk of HTTP for a whole message.
pub(crate) const ETCD_WATCH_CHUNK: usize = 512 * KIB;
/// While a server computes the size of a list, or encodes it, it yields to other tasks after this many rows.
pub(crate) const ETCD_MEASURED_ROWS: usize = 1_024;
/// Rows in one message of RangeStream. Each is visited twice, and a connection can take two messages in one step.
pub(crate) const ETCD_STREAMED_ROWS: usize = 256;
/// Lease renewals in flight on one keep-alive stream.
pub(crate) const ETCD_RENEWALS: usize = 64;
/// Lease renewals in flight on all streams together. Beyond that, each stream renews one lease at a time, because reads
/// queue behind renewals on the link to the leader.
pub(crate) const ETCD_PIPELINED_RENEWALS: usize = 2_048;
/// Bytes of events that a watch stream buffers while it catches up for a progress notification.
pub(crate) const ETCD_PREPARED_BYTES: usize = 32 * MIB;
/// How often an idle watch with `progress_notify` gets a notification, and how soon a watch notices a revoked
/// permission.
pub(crate) const ETCD_PROGRESS: Duration = Duration::from_secs(5);
/// How often a server's etcd service checks the leader, its cache and its stored settings.
pub(crate) const ETCD_UPKEEP: Duration = Duration::from_millis(500);
/// Streams that require a leader are closed after this time without a leader. An ordinary election takes less.
pub(crate) const ETCD_LEADERLESS: Duration = Duration::from_secs(2);
/// A lagging server waits this long before it ends a new watch or lock call, because some clients retry without a
/// pause.
pub(crate) const ETCD_DIVERSION_PAUSE: Duration = Duration::from_millis(500);
/// How often a server without an etcd port checks whether it must withdraw an etcd URL that it advertised earlier.
pub(crate) const ETCD_WITHDRAW: Duration = Duration::from_secs(30);
/// TTL in seconds of the lease that is created for a lock or campaign request without a lease. As in etcd.
pub(crate) const ETCD_LOCK_TTL: u64 = 60;
/// Attempts to delete the key of a client that has stopped waiting for a lock, and the pause between attempts. If all
/// fail, the key expires with its lease.
pub(crate) const ETCD_WITHDRAWALS: u32 = 8;
pub(crate) const ETCD_WITHDRAWAL_PAUSE: Duration = Duration::from_secs(1);
/// Attempts to acquire a lock that is delayed after a restore, and the pause between attempts.
pub(crate) const ETCD_DELAYED_ATTEMPTS: u32 = 600;
pub(crate) const ETCD_DELAYED_PAUSE: Duration = Duration::from_secs(1);
/// A longer `grpc-timeout` is reduced to this value, so that no clock overflows.
pub(crate) const ETCD_LONGEST_TIMEOUT: Duration = Duration::from_secs(10 * 365 * 24 * 60 * 60);
/// Bytes of a backup in one message.
pub(crate) const ETCD_SNAPSHOT_PIECE: usize = 64 * KIB;
/// Keys in one response of `GET /v1/etcd/keys`, and in one request of an import.
pub const ETCD_LISTED_KEYS: usize = 1_000;

// --- Imports from etcd and ZooKeeper ---------------------------------------------------------------------------------

/// Timeout for connecting to the source etcd of an import, and for each call to it.
pub(crate) const ETCD_IMPORT_TIMEOUT: Duration = Duration::from_secs(60);
/// Largest request body of a ZooKeeper import. Small enough for a client agent to forward.
pub(crate) const ZOOKEEPER_IMPORT_REQUEST: usize = CARRIED_BODY;

// --- Cluster settings and clocks -------------------------------------------------------------------------------------

/// How often a server compares its configuration with the cluster's stored settings, and with the other servers.
pub(crate) const SETTINGS_POLL: Duration = Duration::from_millis(500);
/// How often a misconfigured leader tries to transfer leadership.
pub(crate) const SETTINGS_HANDOVER: Duration = Duration::from_secs(5);

// --- Problem reports -------------------------------------------------------------------------------------------------

/// How often a node compares its resource usage with its limits, and its clock with the cluster's.
pub(crate) const MONITOR_INTERVAL: Duration = Duration::from_secs(5);
/// How often a node checks its memory usage. This check also counts the open files, so it costs more.
pub(crate) const MEMORY_INTERVAL: Duration = Duration::from_secs(20);
/// An import whose importer has written nothing for this long is reported as a problem. An idle one writes every 5 s.
pub(crate) const IMPORTER_SILENCE: Duration = Duration::from_secs(45);
/// Usage of this percentage of a limit is reported as a problem.
pub(crate) const NEAR_LIMIT_PERCENT: u64 = 80;

// --- Sessions and locks ----------------------------------------------------------------------------------------------

/// While locks are delayed, an attempt to acquire a semaphore fails only after this pause, because Consul's clients
/// retry at once.
pub(crate) const SEMAPHORE_PAUSE: Duration = Duration::from_millis(500);

// --- Logins ----------------------------------------------------------------------------------------------------------

/// The tokens of an auth method that are deleted in the primary datacenter at a time.
pub(crate) const TOKEN_DELETIONS: usize = 16;
/// User-facing: After this many wrong passwords for a user, an address is limited to one attempt per interval.
pub(crate) const LOGIN_BURST: u32 = 10;
pub(crate) const LOGIN_INTERVAL: Duration = Duration::from_secs(1);
/// Pairs of address and user that each port tracks to throttle logins.
pub(crate) const LOGIN_CLIENTS: usize = 16_384;
/// How long an etcd login waits for the throttle, and then for a thread that hashes the password.
pub(crate) const LOGIN_TIMEOUT: Duration = Duration::from_secs(5);
/// The passwords that are hashed at once. The other cores stay free for requests.
pub(crate) const PASSWORD_THREADS: usize = 2;
/// User-facing: The bcrypt cost of new passwords, as in etcd, and the allowed costs of hashes that clients supply. Each
/// step doubles the time.
pub(crate) const PASSWORD_COST: u32 = 10;
pub(crate) const PASSWORD_COSTS: std::ops::RangeInclusive<u32> = 4..=14;
/// Attempts to verify a login's credential, if the auth method changes during each attempt.
pub(crate) const LOGIN_ATTEMPTS: usize = 16;

// --- ZooKeeper's protocol --------------------------------------------------------------------------------------------

/// User-facing: ZooKeeper connections from one client address, as for etcd.
pub(crate) const ZOOKEEPER_CONNECTIONS_PER_CLIENT: usize = ETCD_CONNECTIONS_PER_CLIENT;
/// Eighths of the unreserved file descriptors that ZooKeeper connections may use, as for etcd.
pub(crate) const ZOOKEEPER_FILES: usize = ETCD_FILES;
/// User-facing: Sessions of one client address. `limits.sessions_per_client` changes it. Opening a session needs no
/// token.
pub(crate) const ZOOKEEPER_SESSIONS_PER_CLIENT: u32 = 16_384;
/// Largest connect request, the first frame of a connection.
pub(crate) const ZOOKEEPER_HANDSHAKE: usize = KIB;
/// Read buffer and write buffer of a connection.
pub(crate) const ZOOKEEPER_READ: usize = 8 * KIB;
pub(crate) const ZOOKEEPER_WRITE: usize = 32 * KIB;
/// User-facing: The output of a four-letter command is truncated at this size, which is enough for 50,000 sessions. It
/// is truncated earlier if the client's share of the memory for responses is used up.
pub(crate) const ZOOKEEPER_LISTING: usize = 8 * MIB;
/// Memory charged for a write request, as a multiple of its size on the wire.
pub(crate) const ZOOKEEPER_REQUEST_COPIES: usize = 12;
/// Writes of one connection that are batched into one log entry, and their total size. A larger write gets its own
/// entry.
pub(crate) const ZOOKEEPER_BATCH: usize = 1_000;
pub(crate) const ZOOKEEPER_BATCH_BYTES: usize = MIB;
/// User-facing: Largest response to a `multiRead`: 128 full znodes. It bounds the work of a request that repeats its
/// reads.
pub(crate) const ZOOKEEPER_REPLY: usize = 128 * MIB;
/// A larger response, or one with more znodes, is sent in chunks. Other tasks run after this many of its znodes.
pub(crate) const ZOOKEEPER_WHOLE_REPLY: usize = MIB;
pub(crate) const ZOOKEEPER_LONG_LIST: usize = 2_000;
/// Watches of an earlier connection that are set again before other tasks run.
pub(crate) const ZOOKEEPER_RESUMED_AT_ONCE: usize = 500;
/// User-facing: Authenticated identities of one connection, and the longest `user:password`. Each log entry carries the
/// identities.
pub(crate) const ZOOKEEPER_IDENTITIES: usize = 16;
pub(crate) const ZOOKEEPER_SECRET: usize = KIB;
/// Largest SASL DIGEST-MD5 response, as in RFC 2831.
pub(crate) const ZOOKEEPER_SASL_RESPONSE: usize = 4 * KIB;
/// How long a stopping server continues with the ZooKeeper requests in flight.
pub(crate) const ZOOKEEPER_STOP: Duration = Duration::from_secs(1);
/// Children in one response of `GET /v1/zookeeper/nodes`, and znodes in one request of an import.
pub const ZOOKEEPER_LISTED_NODES: usize = 1_000;
