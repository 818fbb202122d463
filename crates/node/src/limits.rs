//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_agent::limits::*;

// --- Requests --------------------------------------------------------------------------------------------------------

/// The memory that the objects and values of a body of up to [`MAX_BODY`] may take. More than 15,000 small objects fit.
pub(crate) const MAX_DECODED_REQUEST: usize = 48 * MIB;
/// The copies of a request's bytes on its way to the log: the command, its entry, and the frames of that.
pub(crate) const REQUEST_COPIES: usize = 4;
/// A wait counts once more for this many bytes of its keys or its URL, which it keeps several times.
pub(crate) const WAIT_BYTES: usize = KIB;
/// How long `/v1/agent/host` waits for the data of the machine. A disk that hangs never gives its size.
pub(crate) const HOST_TIMEOUT: Duration = Duration::from_secs(30);
/// A client must send its whole request head within this time. Otherwise it is disconnected.
pub const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// A client must send its whole body within this time. A backup may take longer if it keeps coming ([`UPLOAD_RATE`]).
pub const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// An HTTP connection is closed if it transfers nothing for this long, between two requests or while an answer is sent.
/// Far above the idle time of clients' connection pools (90 s in Go), so that the client closes first.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
/// A client must read a streamed list within this time, because the list keeps replaced rows in memory. That is enough
/// for 7 GB at 100 Mbit/s.
pub(crate) const LIST_TIMEOUT: Duration = Duration::from_secs(600);
/// Query parameters of one request. The API has about forty names, and some can repeat.
pub const MAX_PARAMETERS: usize = 256;
/// Entries of one page (`?limit=`). The server finds the end of a page before it sends the first byte.
pub const MAX_PAGE: usize = 10_000;
/// Rows of a summary if the request has no limit.
pub const SUMMARY_ROWS: usize = 100;
/// Names in one row of a summary, such as the first waiters of a lock.
pub const SUMMARY_NAMES: usize = 20;
/// Characters of a check's output in a summary.
pub const SUMMARY_OUTPUT: usize = 400;
/// Largest file of the web page, if the page comes from a directory.
pub const PAGE_FILE: usize = 4 * MIB;
/// How often a node records its activity for the web page.
pub const ACTIVITY_INTERVAL: Duration = Duration::from_secs(5);
/// Records of activity in memory. They cover the last hour, and the time before with larger and larger gaps.
pub const ACTIVITY_MOMENTS: usize = 1_440;
/// Bodies of answers about services that a server keeps for the next client. Above that, it forgets all of them.
pub const RENDERED_BODIES: usize = 16_384;
/// The bytes of these bodies and of their questions. The newest body can exceed the bound.
pub const RENDERED_BYTES: usize = 64 * MIB;
/// Bytes of a refused body that the server still reads. Closing the socket earlier would reset the connection, and the
/// client could not read the error.
pub const DRAIN_BYTES: usize = 4 * MIB;
/// How long the server reads a refused body.
pub const DRAIN_TIME: Duration = Duration::from_secs(2);
/// How long the answer "too many connections" may take.
pub const REFUSAL_TIME: Duration = Duration::from_secs(1);

/// The connections that a full port still accepts for probes. They take files of `FILES_KEPT`.
pub(crate) const PROBE_CONNECTIONS: usize = 16;
/// Those of one client address.
pub(crate) const PROBE_CONNECTIONS_PER_CLIENT: usize = 4;
/// The life of such a connection.
pub(crate) const PROBE_CONNECTION_TIME: Duration = Duration::from_secs(2);
/// Shortest JSON body that is compressed for clients that accept gzip. Consul's number.
pub const GZIP_MIN: usize = 1_400;

// --- Lists and views -------------------------------------------------------------------------------------------------

/// The lists of a server, or the views of a client agent, may take the memory of the node divided by this. A server then
/// evicts lists, and an agent forwards queries.
pub(crate) const LIST_MEMORY_DIVISOR: usize = 32;
/// The same for the subscriptions at a server, and for the shared bodies that are being sent.
pub(crate) const SUBSCRIPTION_MEMORY_DIVISOR: usize = 32;
pub(crate) const SHARED_BODY_MEMORY_DIVISOR: usize = 64;
/// What an empty list or subscription takes, what a row takes beside its bytes, and what a member takes at a server.
pub(crate) const LIST_OVERHEAD: usize = 4 * KIB;
pub(crate) const LIST_ROW_OVERHEAD: usize = 128;
pub(crate) const MEMBER_BYTES: usize = KIB;
/// The rows of a long list are about this many times as large as their compressed form.
pub(crate) const LIST_COMPRESSION: usize = 16;
/// More bytes of rows are compressed in the background.
pub(crate) const INLINE_LIST_BYTES: usize = 128 * KIB;
/// Deltas that a server retains of a list. An agent that has missed more gets a snapshot.
pub(crate) const LIST_DELTAS: usize = 1_024;
/// A longer delta is compressed.
pub(crate) const PLAIN_DELTA_BYTES: usize = 512;
/// Views of one client agent. Beyond this bound and the next ones, it forwards queries.
pub(crate) const VIEWS: usize = 4_096;
/// Tokens of one view, and the different visibilities among them. Each poll costs a little for each visibility.
pub(crate) const VIEW_MEMBERS: usize = 16_384;
pub(crate) const VIEW_CLASSES: usize = 64;
/// Bytes of the rows of one class. About 40,000 instances fit.
pub(crate) const MAX_VIEW_BYTES: usize = 64 * MIB;
/// Bytes of a URL and of a token, and the members that join or leave with one poll. Together they fit into its head.
pub(crate) const MAX_VIEW_TARGET: usize = 4 * KIB;
pub(crate) const MAX_VIEW_TOKEN: usize = 128;
pub(crate) const POLL_JOINS: usize = 256;
pub(crate) const POLL_LEAVES: usize = 1_024;
/// How long the body of the response to a poll may take. It cannot be hedged.
pub(crate) const POLL_BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// The time between two confirmations, for each watcher of the view. That is about what sending it the body takes.
pub(crate) const CONFIRMATION_SPACING: Duration = Duration::from_micros(100);
pub(crate) const MAX_CONFIRMATION_SPACING: Duration = Duration::from_millis(250);
/// How long a view or a member outlives its last query.
pub(crate) const VIEW_IDLE: Duration = Duration::from_secs(60);
/// How long an agent forwards the queries of a view that has failed.
pub(crate) const VIEW_RETRY: Duration = Duration::from_secs(30);
/// How long a subscription outlives its last poll. Longer than a poll usually waits.
pub(crate) const SUBSCRIPTION_IDLE: Duration = Duration::from_secs(15 * 60);

// --- DNS -------------------------------------------------------------------------------------------------------------

/// Largest datagram that every DNS client accepts, in bytes (RFC 1035).
pub const DNS_DATAGRAM: usize = 512;
/// Records in such a datagram, even if `udp_answer_limit` allows more. Consul's number.
pub const DNS_DATAGRAM_RECORDS: usize = 8;
/// Longest question, in bytes. Its name has at most 255 bytes; the rest is for options.
pub const DNS_QUESTION: usize = 4 * KIB;
/// Name servers in the answer for a zone. Consul's number.
pub const DNS_NAME_SERVERS: usize = 3;
/// Aliases that are followed one after the other, because they can form a ring. Consul's number.
pub const DNS_ALIAS_STEPS: usize = 3;
/// Aliases to names outside our zones that are looked up for one answer.
pub const DNS_ALIASES: usize = 8;
/// Records that an answer takes from the lookup of such an alias.
pub const DNS_ALIAS_RECORDS: usize = 32;
/// UDP questions that wait for another name server or for the leader. If there are more, they are dropped.
pub const DNS_PENDING: usize = 1_024;
/// How long a server that lags waits for the answer of another one, before it answers itself. Half of [`DNS_LOOK`].
pub(crate) const DNS_RELAY_TIMEOUT: Duration = Duration::from_secs(1);
/// Questions that wait for a recursor. Further ones fail at once, so that those for our own zones keep their room.
pub(crate) const DNS_RECURSIONS: usize = DNS_PENDING * 3 / 4;
/// How long a thread answers datagrams before its other clients get a turn. About twenty usual answers, or one large one.
pub(crate) const DNS_TIME_SLICE: Duration = Duration::from_micros(100);
/// TCP connections from one client address.
pub const DNS_CONNECTIONS_PER_CLIENT: usize = 64;
/// How long a connection may be idle between two questions, and how long sending an answer may take.
pub const DNS_IDLE: Duration = Duration::from_secs(10);

// --- The state -------------------------------------------------------------------------------------------------------

/// Clients whose requests are counted, if the configuration limits their rate.
pub const RATED_CLIENTS: usize = 16_384;
/// Longest name of a policy or a role, in bytes. Consul's number.
pub const MAX_ACL_NAME: usize = 128;
/// Shortest lifetime of a token that expires. Consul's number.
pub const TOKEN_LIFE_MIN: Duration = Duration::from_secs(60);

// --- Backups ---------------------------------------------------------------------------------------------------------

/// Bytes per second that the upload of a backup needs on average. A slower download gives way to one that waits.
pub const UPLOAD_RATE: u64 = 150_000;
/// A transfer that was faster may be slower for this long.
pub(crate) const TRANSFER_CREDIT: Duration = Duration::from_secs(300);
/// How often a slow download looks whether another one waits.
pub(crate) const SLOW_DOWNLOAD_CHECK: Duration = Duration::from_secs(1);
/// Backups that a server sends at a time. Each keeps the rows in memory that are replaced meanwhile.
pub(crate) const SNAPSHOT_DOWNLOADS: usize = 2;
/// How long a backup or a restore waits until this node has finished another one.
pub const SNAPSHOT_TURN: Duration = Duration::from_secs(60);

// --- Log lines -------------------------------------------------------------------------------------------------------

/// After this time without a log line, the reader gets a line that says so. Shorter than the idle timeouts of proxies.
pub const LOG_SILENCE: Duration = Duration::from_secs(45);
/// How often the right of such a reader is checked again.
pub(crate) const MONITOR_AUTHORIZATION: Duration = Duration::from_secs(2);

// --- The client and the command line ---------------------------------------------------------------------------------

/// How long a node may take to stop after a signal. Then the process ends. Consul's number.
pub const LEAVE_WAIT: Duration = Duration::from_secs(15);
/// Bytes in each direction of a connection inside the process that the reader has not taken yet. The writer then waits.
pub(crate) const IN_PROCESS_BUFFER: usize = 64 * KIB;
/// Eighths of the remaining open files that connections to the HTTP port may take.
pub const HTTP_FILES: usize = 5;
/// The same for DNS.
pub const DNS_FILES: usize = 1;
/// Largest body of a push, with its values in base64. Decoding it must fit into the share of one client.
pub(crate) const MAX_PUSH: usize = 24 * MIB;
/// Bytes of keys and values in an answer about a folder.
pub(crate) const MAX_FOLDER_ANSWER: usize = 48 * MIB;
/// The changes of a folder are sent from the thread of their request up to this size, and this many drafts to search.
pub(crate) const INLINE_CHANGE: usize = 64 * KIB;
pub(crate) const INLINE_DRAFTS: usize = 16;
/// The compiled filters of canaries that a server caches. Ordinary filters of all drafts fit.
pub(crate) const CANARY_CACHE_BYTES: usize = 32 * MIB;
/// The automaton for a search in a folder, for each byte of its text, and the cache that it fills as it runs.
pub(crate) const SEARCH_BYTES: usize = 512;
pub(crate) const SEARCH_CACHE_BYTES: usize = 256 * KIB;
/// Values that one entry erases. That many of the longest keys fit into it.
pub(crate) const ERASED_AT_ONCE: usize = 512;
/// Bytes of keys and values in the answer of one transaction.
pub const MAX_TXN_ANSWER: usize = 32 * MIB;
/// Bytes of complete answers that clients have not read yet, over all clients.
pub const HELD_ANSWERS: usize = ANSWER_BYTES;
/// How long a large answer waits for room.
pub const HELD_WAIT: Duration = BUDGET_WAIT;

// --- Forwarding ------------------------------------------------------------------------------------------------------

/// Largest request body that a client agent keeps until the answer arrives, so that it can ask another server.
pub const CARRIED_BODY: usize = MAX_VALUE_CEILING;
/// How long a client may be behind a forwarded stream before it is charged. One change can reach thousands of streams.
pub(crate) const UNCHARGED_BACKLOG: Duration = Duration::from_secs(2);
/// DNS answers that a client agent caches with `dns_config.use_cache`.
pub(crate) const DNS_CACHE_ANSWERS: usize = 16_384;
/// Bytes of these answers together.
pub(crate) const DNS_CACHE_BYTES: usize = 16 * MIB;

// --- Datacenters -----------------------------------------------------------------------------------------------------

/// Largest answer whose addresses an agent translates: more than 100,000 instances.
pub(crate) const MAX_TRANSLATED: usize = 256 * MIB;
/// The largest file in the data directory of a Consul agent, and how many of its members are joined.
pub(crate) const CONSUL_FILE: usize = 64 * MIB;
pub(crate) const CONSUL_MEMBERS: usize = 64;
/// How long the certificate of a client agent is valid (`auto_encrypt`), as in Consul.
pub(crate) const AGENT_CERTIFICATE_LIFE: Duration = Duration::from_secs(72 * 60 * 60);
/// The shortest and the longest time between two requests for one.
pub(crate) const ENROLLMENT_RETRY: Duration = Duration::from_millis(250);
pub(crate) const ENROLLMENT_PAUSE: Duration = Duration::from_secs(15);

/// How long the certificate of a managed host is valid.
pub(crate) const HOST_CERTIFICATE_LIFE: Duration = Duration::from_secs(90 * 24 * 60 * 60);
/// It is renewed this long before it expires, which is a month before any warning about that.
pub(crate) const HOST_RENEWAL: Duration = Duration::from_secs(60 * 24 * 60 * 60);
/// The longest time between two checks of a host's credentials.
pub(crate) const RENEWAL_POLL: Duration = Duration::from_secs(5);
/// The local addresses in the certificate of a server, besides the advertised one.
pub(crate) const CERTIFIED_INTERFACES: usize = 32;
/// The time between two searches for the hosts that `absent_host_ttl` revokes.
pub(crate) const HOST_EXPIRY_POLL: Duration = Duration::from_secs(30);
/// How long a host that has just joined keeps its name without appearing in gossip.
pub(crate) const NAME_RESERVATION: Duration = Duration::from_secs(60);
/// How long `-init` tries one of its writes.
pub(crate) const INIT_TIMEOUT: Duration = Duration::from_secs(120);
/// The default and the longest life of a join token.
pub(crate) const JOIN_TOKEN_TTL: Duration = Duration::from_secs(60 * 60);
pub(crate) const MAX_JOIN_TOKEN_TTL: Duration = Duration::from_secs(366 * 24 * 60 * 60);
/// The open requests on one HTTP/2 connection of a client, as in Go. A client then opens another one.
pub(crate) const HTTP2_STREAMS: u32 = 250;
/// Bytes of one request that its client may send before the server reads them.
pub(crate) const HTTP2_STREAM_WINDOW: u32 = 256 * KIB as u32;
/// The same for all requests of a connection. h2 counts 256 bytes for each small frame that is unread, and ends the
/// connection at half of this. So it is 128 times [`ETCD_STREAM_WINDOW`]: a window full of the smallest messages fits.
pub(crate) const HTTP2_CONNECTION_WINDOW: u32 = 16 * MIB as u32;
/// Largest frame that a client may send. It is the default of HTTP/2.
pub(crate) const HTTP2_FRAME: usize = 16 * KIB;
/// How often in [`IDLE_TIMEOUT`] such a connection looks whether its client still reads.
pub(crate) const HTTP2_IDLE_CHECKS: u32 = 20;
/// The frames that such a connection collects for one write, and how long the answer to a ping waits for others.
pub(crate) const HTTP2_WRITE_BUFFER: usize = 64 * KIB;
pub(crate) const HTTP2_DELAYED_ACK: Duration = Duration::from_millis(20);
/// Between two messages to statsd, and the size of one.
pub(crate) const STATSD_PERIOD: Duration = Duration::from_secs(2);
/// How long a request for the metrics waits for autopilot.
pub(crate) const METRICS_WAIT: Duration = Duration::from_secs(1);
/// The most worker threads that a server and a client agent start by default, and the most that can be configured.
pub(crate) const SERVER_WORKERS: usize = 32;
pub(crate) const CLIENT_WORKERS: usize = 4;
/// A read of the catalog that looks at more rows runs in the background. Fewer cost less than the way there and back.
pub(crate) const INLINE_ROWS: usize = 100;
/// How long such a read waits for its turn before it is refused.
pub(crate) const OFFLOAD_WAIT: Duration = Duration::from_secs(10);
/// A client agent with more rules in `service_ttl` sends only a fingerprint of its DNS settings with a question.
pub(crate) const DNS_INLINE_TTLS: usize = 4;
/// How many such settings a server remembers.
pub(crate) const DNS_SETTINGS_CACHED: usize = 256;

// --- The service mesh ------------------------------------------------------------------------------------------------

/// Services whose certificates an agent caches. Above it, the one that nobody has asked for longest goes.
pub(crate) const CACHED_LEAVES: usize = 4096;
/// The longest wait for the servers while the agent has a valid certificate, and the pause before it asks them again.
pub(crate) const LEAF_RETRY: Duration = Duration::from_secs(1);
/// Largest answer to a request that an agent sends to itself. The intentions of a service and of `*` fit.
pub(crate) const SUBREQUEST_BODY: usize = 8 * MIB;
/// How often a server looks whether it has become the leader, and must write the mesh's settings of its configuration.
pub(crate) const MESH_BOOTSTRAP: Duration = Duration::from_millis(250);

// --- etcd's API ------------------------------------------------------------------------------------------------------

/// Streams of one connection, however little memory a server has. etcd's client sends all its calls over one.
pub(crate) const ETCD_STREAMS: u32 = 4096;
/// [`HTTP2_STREAM_WINDOW`] for a call. It makes a burst of messages wait at its client, and still lets the largest
/// request arrive within etcdctl's 5 s over a round trip of 300 ms.
pub(crate) const ETCD_STREAM_WINDOW: u32 = 128 * KIB as u32;
/// Connections from one address. One kube-apiserver holds about 60, and one more for each custom resource.
pub(crate) const ETCD_CONNECTIONS_PER_CLIENT: usize = 2048;
/// Eighths of the open files that its connections may take. They are part of [`HTTP_FILES`].
pub(crate) const ETCD_FILES: usize = 1;
/// A request in JSON, whose bytes are in base64.
pub(crate) const ETCD_JSON_REQUEST: usize = 3 * MIB;
/// The memory of a decoded comparison or operation, with its copies and its result.
pub(crate) const ETCD_OPERATION_BYTES: usize = KIB;
/// The memory of a key in an answer or of an event before it is sent, beside the bytes of its key and its value.
pub(crate) const ETCD_ROW_BYTES: usize = 320;
/// Largest answer. etcd's client accepts no more.
pub(crate) const ETCD_ANSWER: usize = i32::MAX as usize;
/// An answer above this size is encoded on another thread.
pub(crate) const ETCD_LONG_ANSWER: usize = 2 * MIB;
/// A larger list of keys is sent in chunks.
pub(crate) const ETCD_WHOLE_LIST: usize = 256 * KIB;
/// What the values in a result count at most, because only a few of its chunks exist at a time. Two of the largest fit.
pub(crate) const ETCD_CHUNKED_VALUES: usize = 4 * MIB;
/// Rows of a list that are measured before other tasks get a turn.
pub(crate) const ETCD_MEASURED_ROWS: usize = 2_048;
/// Renewals of one stream that are under way.
pub(crate) const ETCD_RENEWALS: usize = 64;
/// Those of all streams. Beyond it, a stream has one at a time, because reads wait behind them on the link to the leader.
pub(crate) const ETCD_PIPELINED_RENEWALS: usize = 2_048;
/// Bytes of the events that a stream of watches prepares ahead, to catch up for a report of progress.
pub(crate) const ETCD_PREPARED_BYTES: usize = 32 * MIB;
/// How often a quiet watch with `progress_notify` hears of progress, and how soon it notices a lost right.
pub(crate) const ETCD_PROGRESS: Duration = Duration::from_secs(5);
/// How often the port looks at its leader, its cache and its settings in the state.
pub(crate) const ETCD_UPKEEP: Duration = Duration::from_millis(500);
/// After this time without a leader, streams that require one end. An ordinary election takes less.
pub(crate) const ETCD_LEADERLESS: Duration = Duration::from_secs(2);
/// How long a watch or a wait for a lock lasts at least at a server that lags. Some clients repeat it without a pause.
pub(crate) const ETCD_DIVERSION_PAUSE: Duration = Duration::from_millis(500);
/// How often a server without the port looks whether it has still advertised one.
pub(crate) const ETCD_WITHDRAW: Duration = Duration::from_secs(30);
/// The TTL in seconds of the lease that a lock or a campaign gets if it names none. etcd's number.
pub(crate) const ETCD_LOCK_TTL: u64 = 60;
/// How often a server tries to delete the key of a waiter that has left, and the pause in between. Its lease is the
/// last resort.
pub(crate) const ETCD_WITHDRAWALS: u32 = 8;
pub(crate) const ETCD_WITHDRAWAL_PAUSE: Duration = Duration::from_secs(1);
/// How often a call tries to get a lock that a restore delays, and the time between two attempts.
pub(crate) const ETCD_DELAYED_ATTEMPTS: u32 = 600;
pub(crate) const ETCD_DELAYED_PAUSE: Duration = Duration::from_secs(1);
/// A longer `grpc-timeout` counts as this one, so that no clock overflows.
pub(crate) const ETCD_LONGEST_TIMEOUT: Duration = Duration::from_secs(10 * 365 * 24 * 60 * 60);
/// Bytes of a backup in one message.
pub(crate) const ETCD_SNAPSHOT_PIECE: usize = 64 * KIB;
/// Keys in one answer of `GET /v1/etcd/keys`, and in one request of an import.
pub const ETCD_LISTED_KEYS: usize = 1_000;
/// How long the source may take for them.
pub(crate) const ETCD_IMPORT_TIMEOUT: Duration = Duration::from_secs(60);

// --- Settings and procedures -----------------------------------------------------------------------------------------

/// How often a server compares its configuration with the facts of the cluster, and with the other servers.
pub(crate) const SETTINGS_POLL: Duration = Duration::from_millis(500);
/// How often a node compares its use with its limits, and its clock with the cluster's.
pub(crate) const MONITOR_INTERVAL: Duration = Duration::from_secs(5);
/// The same for its memory. Measuring that also counts the open files, so it costs more.
pub(crate) const MEMORY_INTERVAL: Duration = Duration::from_secs(20);
/// From this share of a limit on, its use is a problem.
pub(crate) const NEAR_LIMIT_PERCENT: u64 = 80;
/// The free space that a server needs for its log, beyond that for another checkpoint.
pub(crate) const DISK_HEADROOM: u64 = 256 << 20;
/// How often certificate files are read. A change counts once two reads agree.
pub(crate) const CERTIFICATE_POLL: Duration = Duration::from_secs(2);
/// How often a leader with a wrong configuration looks for a successor.
pub(crate) const SETTINGS_HANDOVER: Duration = Duration::from_secs(5);
/// How long the refusal of a delayed semaphore is held back. Consul's clients try again at once.
pub(crate) const SEMAPHORE_PAUSE: Duration = Duration::from_millis(500);
/// The tokens of an auth method that are deleted in the primary datacenter at a time.
pub(crate) const TOKEN_DELETIONS: usize = 16;

// --- ZooKeeper's protocol --------------------------------------------------------------------------------------------

/// Connections of one client address, and the eighths of the open files that all may take, as for etcd.
pub(crate) const ZOOKEEPER_CONNECTIONS_PER_CLIENT: usize = ETCD_CONNECTIONS_PER_CLIENT;
pub(crate) const ZOOKEEPER_FILES: usize = ETCD_FILES;
/// Sessions of one client address, unless `limits.sessions_per_client` says otherwise. Opening one needs no token.
pub(crate) const ZOOKEEPER_SESSIONS_PER_CLIENT: u32 = 16_384;
/// Largest first frame.
pub(crate) const ZOOKEEPER_HANDSHAKE: usize = KIB;
/// Bytes that a connection reads at once, and that it collects before it writes.
pub(crate) const ZOOKEEPER_READ: usize = 8 * KIB;
pub(crate) const ZOOKEEPER_WRITE: usize = 32 * KIB;
/// The list of a four-letter word is cut at this size, which is enough for 50,000 sessions.
pub(crate) const ZOOKEEPER_LISTING: usize = 8 * MIB;
/// The memory of a request on its way to the log, as a multiple of its frame.
pub(crate) const ZOOKEEPER_REQUEST_COPIES: usize = 12;
/// The writes of a connection that share an entry. A larger one has its own.
pub(crate) const ZOOKEEPER_BATCH: usize = 1_000;
pub(crate) const ZOOKEEPER_BATCH_BYTES: usize = MIB;
/// Largest reply that is built whole: a multiRead of 128 full nodes.
pub(crate) const ZOOKEEPER_REPLY: usize = 128 * MIB;
/// A reply with more children is measured on another thread. It is streamed, unless it answers a multiRead.
pub(crate) const ZOOKEEPER_LONG_LIST: usize = 2_000;
/// The identities of a connection, and the bytes of a user with a password. Each entry carries the identities.
pub(crate) const ZOOKEEPER_IDENTITIES: usize = 16;
pub(crate) const ZOOKEEPER_SECRET: usize = KIB;
/// The limit of RFC 2831.
pub(crate) const ZOOKEEPER_SASL_RESPONSE: usize = 4 * KIB;
/// How long a server that stops goes on with the requests that it has.
pub(crate) const ZOOKEEPER_STOP: Duration = Duration::from_secs(1);
/// Children in an answer of the HTTP API, and nodes in a part of an import.
pub const ZOOKEEPER_LISTED_NODES: usize = 1_000;
/// Largest body of such a part. A client agent can forward it.
pub(crate) const ZOOKEEPER_IMPORT_REQUEST: usize = CARRIED_BODY;

/// After this many wrong passwords for a user, an address may try one in each interval.
pub(crate) const LOGIN_BURST: u32 = 10;
pub(crate) const LOGIN_INTERVAL: Duration = Duration::from_secs(1);
/// The pairs of address and user whose logins a port remembers.
pub(crate) const LOGIN_CLIENTS: usize = 16_384;
/// How long a login of etcd's API waits for its attempt, and then for a thread.
pub(crate) const LOGIN_TIMEOUT: Duration = Duration::from_secs(5);
/// The passwords that are hashed at once. The other cores stay free for requests.
pub(crate) const PASSWORD_THREADS: usize = 2;
/// The cost of bcrypt, as in etcd, and the costs of hashes that clients may bring. Each step doubles the time.
pub(crate) const PASSWORD_COST: u32 = 10;
pub(crate) const PASSWORD_COSTS: std::ops::RangeInclusive<u32> = 4..=14;

/// The lines of a value that can be merged. The memory of a merge grows with them.
pub(crate) const MERGE_LINES: usize = 100_000;
/// The steps for finding the differences in one request. A value takes about half the square of its added and removed lines.
pub(crate) const MERGE_STEPS: usize = 50_000_000;

/// How often a login verifies its credential, if the auth method changes during each verification.
pub(crate) const LOGIN_ATTEMPTS: usize = 16;
