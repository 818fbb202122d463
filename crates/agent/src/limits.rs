//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_client::limits::*;
pub use quorate_store::limits::*;

// --- Joining and leaving ---------------------------------------------------------------------------------------------

/// Longest join token. The addresses of [`MAX_SERVERS`] servers fit.
pub(crate) const MAX_JOIN_TOKEN: usize = 8 * KIB;
/// Longest text of `init_file`, which has two join tokens and a CA.
pub(crate) const MAX_INIT_FILE: usize = 3 * MAX_JOIN_TOKEN;
/// User-facing: How long after its preparation an init file creates a cluster. Later, a server with that file only
/// joins one.
pub(crate) const INIT_FILE_WINDOW: Duration = Duration::from_secs(24 * 60 * 60);
/// The longest life of the join tokens of an init file, as that of any other.
pub(crate) const MAX_PREPARED_TTL: Duration = Duration::from_secs(366 * 24 * 60 * 60);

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
/// The TLS handshake timeout if `limits.https_handshake_timeout` is `0s`, which means no limit in Consul. A silent
/// client must not keep a connection for ever.
pub(crate) const HTTPS_HANDSHAKE_UNLIMITED: Duration = Duration::from_secs(300);
/// How long a stopping server waits for requests in flight. Blocking queries return at once.
pub const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);

// --- DNS -------------------------------------------------------------------------------------------------------------

/// Timeout of a query to a recursor (an upstream name server). `dns_config.recursor_timeout` changes it. Consul's
/// default.
pub const RECURSOR_TIMEOUT: Duration = Duration::from_secs(2);
/// User-facing: TCP connections of all DNS clients together. Only long responses need TCP.
pub const DNS_CONNECTIONS: usize = 1_024;
/// Timeout of a DNS lookup that a client agent forwards to a server. Resolvers retry after five seconds.
pub const DNS_FORWARD_TIMEOUT: Duration = Duration::from_secs(2);

// --- Logging ---------------------------------------------------------------------------------------------------------

/// Lines of the audit log that can be queued for the disk.
pub const AUDIT_LINES: usize = 8192;
/// How soon the agent opens a new log file after another program, such as logrotate, has moved the file.
pub(crate) const LOG_REOPEN: Duration = Duration::from_secs(1);
/// The audit log is rotated at this file size. The configuration can change it. Consul's default.
pub const AUDIT_BYTES: u64 = 25_165_824;
/// Old files of the audit log that are kept. The configuration can change it. Consul's default.
pub const AUDIT_FILES: usize = 15;
/// The same message of a library is logged only once in this time. So is a failed login of a sender that has used up its
/// burst.
pub const LIBRARY_LOG_PAUSE: Duration = Duration::from_secs(10);
/// Failed logins of one sender that are logged without a pause. A person who tries out an auth method stays below that.
pub(crate) const LOG_SENDER_BURST: u32 = 30;
/// Senders and messages of libraries whose lines are counted separately. Further senders share one count.
pub(crate) const LOG_SENDERS: usize = 1024;
/// User-facing: Clients that can follow an agent's log at once (`quorate monitor`). Further clients are refused. The
/// limit is low because the readers are people, not programs.
pub const LOG_READERS: usize = 8;
/// Log lines that are buffered for each `quorate monitor` client. A burst fits. If the client is too slow, it loses
/// further lines.
pub const LOG_READER_LINES: usize = 512;

// --- The Raft log ----------------------------------------------------------------------------------------------------

/// Smallest log segment size that can be configured. [`MAX_ENTRY`] fits, and a larger entry gets a segment of its own.
pub const MIN_SEGMENT_BYTES: usize = 8 * MIB;

// --- Backups ---------------------------------------------------------------------------------------------------------

/// Bytes of a backup's file that are read at once.
pub(crate) const BACKUP_READ: usize = 256 * KIB;
/// The bytes at the beginning of a backup that are searched for its description.
pub(crate) const BACKUP_HEAD: usize = 16 * KIB;
/// User-facing: The recipients of one backup. The header of so many post-quantum ones fits into [`MAX_AGE_HEADER`].
pub(crate) const MAX_RECIPIENTS: usize = 32;
/// Largest header of an encrypted backup.
pub(crate) const MAX_AGE_HEADER: usize = 64 * KIB;
/// Largest file with the identities that decrypt a backup.
pub(crate) const MAX_IDENTITY_FILE: usize = MIB;
/// The default of `backup.interval`, as in Consul's snapshot agent, and its least value.
pub(crate) const BACKUP_INTERVAL: Duration = Duration::from_secs(3600);
pub(crate) const MIN_BACKUP_INTERVAL: Duration = Duration::from_secs(1);
/// The default of `backup.retain`, as in Consul's snapshot agent, and its largest value.
pub(crate) const BACKUPS_RETAINED: i64 = 30;
pub(crate) const MAX_BACKUPS_RETAINED: i64 = 100_000;
/// The free space that backups leave on the disk of the data, beyond what the server needs. The data can grow into it until
/// the next backup.
pub(crate) const BACKUP_MARGIN: u64 = 64 << 20;
/// The pause after a failed scheduled backup doubles from the first value to the second.
pub(crate) const BACKUP_RETRY: Duration = Duration::from_secs(1);
pub(crate) const MAX_BACKUP_RETRY: Duration = Duration::from_secs(10 * 60);
/// A scheduled backup fails after this time without progress, for example on a network disk that hangs.
pub(crate) const BACKUP_TIME: Duration = Duration::from_secs(3600);
/// How often a server looks whether its newest backups still exist, and whether a rotation has outdated them.
pub(crate) const BACKUP_POLL: Duration = Duration::from_secs(10);

// --- Configuration ---------------------------------------------------------------------------------------------------

/// User-facing: Largest configuration file that is read.
pub const MAX_CONFIG_FILE: u64 = 16 * MIB as u64;

// --- Metrics ---------------------------------------------------------------------------------------------------------

/// Upper bounds of the buckets of latency histograms, in seconds: from a read in memory to a write that waits for an
/// election. Each bucket adds a time series for every route in use.
pub(crate) const LATENCY_BUCKETS: [f64; 16] =
    [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];
/// Largest datagram that is sent to statsd, in bytes.
pub(crate) const STATSD_DATAGRAM: usize = 1400;

// --- Watch handlers --------------------------------------------------------------------------------------------------

/// How long one blocking query of `quorate watch` waits. A dead connection is noticed within this time.
pub const WATCH_WAIT: Duration = Duration::from_secs(60);
/// Pause of `quorate watch` after a failed query. After n refusals in a row it is n² times as long. As in Consul.
pub const WATCH_RETRY: Duration = Duration::from_secs(5);
/// Longest pause of `quorate watch` after a refused query. As in Consul.
pub const WATCH_RETRY_CAP: Duration = Duration::from_secs(180);
/// Timeout of the request to a watch's HTTP handler. As in Consul.
pub const HANDLER_TIMEOUT: Duration = Duration::from_secs(10);
/// User-facing: Default timeout of the handler program of an agent's watch. The watch delivers no updates while the
/// program runs.
pub const WATCH_PROGRAM: Duration = Duration::from_secs(10 * 60);
/// Bytes of a failed watch handler's output that are logged.
pub const HANDLER_OUTPUT: usize = 512;
/// User-facing: Watches in one agent's configuration. Each watch has an in-process connection, and can run a program.
pub const WATCHES: usize = 100;

// --- Health checks ---------------------------------------------------------------------------------------------------

/// User-facing: Shortest interval of a health check. A shorter interval is raised to this value.
pub const PROBE_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// Default timeout of one run of a health check.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// Default timeout of a check that runs a command.
pub const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
/// User-facing: Redirects that one HTTP check follows. As in Consul.
pub const PROBE_REDIRECTS: usize = 10;
/// A check stops reading a response at this size. The output is for people, who do not read more.
pub const PROBE_RESPONSE_BYTES: u64 = MIB as u64;
/// User-facing: A check fails if its command prints more than this, because such a command probably never ends.
pub const COMMAND_PRINTS: u64 = 64 * MIB as u64;
/// How long a check waits for the end of its killed command. A process that waits for a dead disk does not end.
pub const COMMAND_KILLED: Duration = Duration::from_secs(5);
/// How long a UDP check waits for a "port unreachable" error. The error arrives within one round trip, or never.
pub const PROBE_REFUSAL: Duration = Duration::from_secs(1);
/// User-facing: Bytes of a check's output that are kept. The configuration and the check can change it.
pub const CHECK_OUTPUT: usize = 4 * KIB;
/// User-facing: Request headers of an HTTP check. The HTTP library panics at about 25,000.
pub(crate) const CHECK_HEADERS: usize = 1_000;
/// Longest delay before a check's new output is written to the catalog, if the check's status has not changed.
pub const OUTPUT_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// After a start, or if it has no initial status, a check first runs after a delay of one to two times this value.
pub const FIRST_PROBE: Duration = Duration::from_millis(500);
/// How long an agent that replaces a Consul agent waits for its checks' first results before it syncs to the catalog.
/// Longer than the default timeout of an HTTP check.
pub(crate) const FIRST_RESULTS_TIMEOUT: Duration = Duration::from_secs(12);
/// A status change passes at once through a chain of this many alias checks on one node. The rest of a longer chain is
/// updated with the next change.
pub(crate) const ALIAS_DEPTH: usize = 16;
/// Catalog rows of other nodes that an agent caches for its alias checks. The least recently used node is evicted.
pub(crate) const ALIASED_ROWS: usize = 20_000;
/// How often an alias check reads the checks of another node.
pub const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);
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
/// Changes of a check's status that are remembered.
pub const STATUS_CHANGES: usize = 100;
/// User-facing: Checks that one agent runs at once. Further checks wait. The limit is high, so that thousands of
/// unresponsive targets do not delay the other checks.
pub const PROBES: usize = 4_096;
/// User-facing: Command checks that one agent runs at once. They also count towards [`PROBES`].
pub const COMMANDS: usize = 256;
/// Shortest time between two writes of the checks' status to the agent's files.
pub const STATES_INTERVAL: Duration = Duration::from_secs(1);
/// Most headers in the response to an HTTP check, and their total size.
pub(crate) const PROBE_HEADERS: usize = 4096;
pub(crate) const PROBE_HEAD: usize = MIB;

// --- Syncing agents with the catalog ---------------------------------------------------------------------------------

/// The services and checks that programs register take at most `limits.memory` divided by the first number on a server,
/// and by the second on a client agent.
pub(crate) const REGISTRATION_MEMORY_DIVISORS: [u64; 2] = [16, 4];
/// A registration takes about this many times the length of its JSON in memory.
pub(crate) const REGISTRATION_COPIES: usize = 3;
/// An agent syncs registrations with about this much memory at once.
pub(crate) const SYNC_BYTES: usize = 4 * MIB;
/// The file of registrations is written in pieces of about this size.
pub(crate) const REGISTRATIONS_PIECE: usize = 256 * KIB;
/// The outputs of all checks that an agent stores for its next start. Further checks begin without an output.
pub(crate) const STORED_OUTPUT_BYTES: usize = 4 * MIB;
/// The rules of the tokens that other nodes have resolved take at most `limits.memory` divided by this number.
pub(crate) const PERMISSIONS_MEMORY_DIVISOR: u64 = 16;
/// User-facing: Services and checks of one agent together. Further registrations are refused.
pub const AGENT_ITEMS: usize = 100_000;
/// User-facing: Checks in one request that registers a service with an agent. They are stored and synced in one step.
pub(crate) const REGISTERED_CHECKS: usize = 1_000;
/// User-facing: Each check of an agent has a copy of its service's tags. A request is refused if these copies would
/// take more memory for one service.
pub(crate) const COPIED_TAG_BYTES: usize = 8 * MIB;
/// Changes that an agent writes to the catalog at once. Further ones wait.
pub const SYNC_CONCURRENCY: usize = 64;
/// Pause before an agent retries a write to the catalog that failed.
pub const SYNC_RETRY: Duration = Duration::from_secs(1);
/// Pause before an agent retries a write to the catalog that was refused.
pub const REFUSED_AGAIN: Duration = Duration::from_secs(15);
/// How often an agent compares the catalog with its own services and checks, even if nothing seems to have changed.
pub const FULL_SYNC_INTERVAL: Duration = Duration::from_secs(60);
/// Shortest pause between two comparisons of the catalog with an agent's services and checks.
pub const COMPARISON_PAUSE: Duration = Duration::from_secs(1);
/// How long a registration request waits for the catalog to be updated. After that, the agent responds and continues in
/// the background.
pub const SYNC_WAIT: Duration = Duration::from_secs(2);
/// Space reserved at the end of an agent's file of registrations. About a hundred registrations can be appended before
/// the file is rewritten.
pub const REGISTRATIONS_RESERVE: usize = 256 * KIB;
/// Largest response that an agent accepts when it reads its own node from the catalog. Enough for ten thousand checks
/// with their output.
pub const MAX_NODE_RESPONSE: usize = 64 * MIB;
/// Page size when an agent reads its node from the catalog. A page ends with the row that reaches this size. Small,
/// because other calls queue behind a page.
pub(crate) const NODE_PAGE: usize = 256 * KIB;
/// Bytes of catalog pages that a server buffers for agents. Beyond that, agents are told to retry.
pub(crate) const UNSENT_NODE_PAGES: usize = 64 * MIB;
/// Timeout of a client agent's call to one server to sync or read its node, excluding any wait for a change. Longer
/// than the server's own timeouts for tokens, a read index and a forwarded write.
pub(crate) const SYNC_TIMEOUT: Duration = Duration::from_secs(60);

// --- Access control --------------------------------------------------------------------------------------------------

/// How long a client agent waits for one server to resolve a token, before it asks the next one.
pub(crate) const TOKEN_CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// With the down policy `extend-cache`: how long a request waits for a cached token to be refreshed, before it uses the
/// expired cache entry.
pub(crate) const TOKEN_REFRESH_WAIT: Duration = Duration::from_millis(500);
/// How long a request waits for its token to be resolved before `acl.down_policy` applies. Long enough to try two
/// unresponsive servers.
pub(crate) const DOWN_POLICY_WAIT: Duration = Duration::from_millis(2500);
/// Total timeout for resolving a token, across all servers.
pub(crate) const TOKEN_RESOLVE_TIMEOUT: Duration = Duration::from_secs(15);
/// How often a client agent without `acl.enabled` asks whether its cluster enforces ACLs. A shorter `acl.token_ttl`
/// applies instead, down to [`ENFORCEMENT_RETRY`].
pub(crate) const ENFORCEMENT_POLL: Duration = Duration::from_secs(30);
/// Pause before a client agent asks again whether ACLs are enforced, if no server has responded.
pub(crate) const ENFORCEMENT_RETRY: Duration = Duration::from_secs(1);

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
/// A blocking query that returns this long before its deadline is not treated as timed out. Clock and rounding errors
/// are smaller.
pub(crate) const EARLY_RESPONSE: Duration = Duration::from_millis(100);
/// How often a client agent probes a server that it uses. With [`SERVER_SLOW`], the agent switches away from an
/// unresponsive server within 1.5 s.
pub(crate) const SERVER_PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// Between two writes of the point that a client agent remembers. An agent that crashes forgets this much.
pub(crate) const WITNESS_PAUSE: Duration = Duration::from_secs(10);
/// The same for a healthy server while the agent is idle. The probes still replace the pings of their connection, and
/// still keep request ids available.
pub(crate) const IDLE_PROBE_INTERVAL: Duration = Duration::from_millis(1_800);
const _: () = assert!(IDLE_PROBE_INTERVAL.as_millis() < RPC_PING.as_millis());
const _: () = assert!(IDLE_PROBE_INTERVAL.as_millis() + SERVER_SLOW.as_millis() < ENTRIES_MAX_AGE.as_millis());
/// An agent without an open request is idle this long after its last one. Clients poll and renew more often.
pub(crate) const FORWARDER_IDLE: Duration = Duration::from_secs(15);
/// How often a server checks whether it lags, and must therefore forward requests to other servers.
pub(crate) const RELAY_POLL: Duration = Duration::from_millis(500);
/// If a probe of a server takes longer, the agent prefers other servers. TCP retransmits twice in this time.
pub(crate) const SERVER_SLOW: Duration = Duration::from_secs(1);
/// If a probe of a server takes longer, the server is treated as down. A DNS lookup would time out too, so lookups that
/// have another source do not wait for this server.
pub(crate) const SERVER_DOWN: Duration = DNS_FORWARD_TIMEOUT;
/// If a server crashes while it handles a request with a larger body, the request is not retried on another server.
/// Parsing can take 1 KiB of memory per byte, so the request may be the cause.
pub(crate) const COSTLY_BODY: usize = 64 * KIB;
/// If a server is still healthy this long after it received a blocking query, the query is not blamed for a later
/// crash.
pub(crate) const QUERY_PROBATION: Duration = Duration::from_secs(1);
/// After this long without a healthy server, a client agent refreshes its cached responses. Half of the 10 s that
/// guarantee R7 allows.
pub(crate) const SERVER_OUTAGE: Duration = Duration::from_secs(5);
/// User-facing: After this long without a healthy server, a client agent that no server responds to fails its blocking
/// queries and `consistent` reads. A server that is cut off takes about as long.
pub(crate) const AGENT_CUT_OFF: Duration = Duration::from_secs(10);
/// A request id contains a server's count of applied log entries, which may be at most this old. Longer than an agent
/// needs to switch servers.
pub(crate) const ENTRIES_MAX_AGE: Duration = Duration::from_secs(3);

// --- Caches and views ------------------------------------------------------------------------------------------------

/// Responses that a client agent caches for `?cached`. The least recently used response is evicted.
pub const CACHED_RESPONSES: usize = 1_000;
/// KiB of all cached responses together, on an agent with 4 GiB. It is proportional to the memory.
pub const CACHED_RESPONSES_KIB: usize = 64 * 1024;
/// A larger response is not cached.
pub const CACHED_RESPONSE_BYTES: usize = 4 * MIB;
/// A cached response is evicted after this time without a request, unless no server can be reached.
pub const CACHE_IDLE_TTL: Duration = Duration::from_secs(10 * 60);
/// Timeout of the blocking query that keeps a cached response up to date.
pub const CACHE_BLOCKING_WAIT: Duration = Duration::from_secs(60);
/// How often a cached response is read again if its endpoint has no blocking queries.
pub const CACHE_POLL: Duration = Duration::from_secs(10);

// --- Gossip ----------------------------------------------------------------------------------------------------------

/// Largest `gossip_lan.suspicion_mult`. With this value, detecting a failed node takes hours.
pub(crate) const SUSPICION_MULT_MAX: u32 = 10_000;
/// Shortest interval in `gossip_lan`. Timers are not finer.
pub(crate) const GOSSIP_TIME_MIN: Duration = Duration::from_millis(1);
/// Largest `gossip_lan.gossip_nodes`.
pub(crate) const GOSSIP_FANOUT_MAX: u32 = 1_000;
/// Largest `gossip_lan.retransmit_mult`. The gossip library, foca, counts transmissions in one byte, which must suffice
/// even with [`GOSSIP_MEMBERS`] nodes.
pub(crate) const RETRANSMIT_MULT_MAX: u32 = 50;

// --- Network coordinates ---------------------------------------------------------------------------------------------

/// How often an agent sends its network coordinate to the servers, if the coordinate has changed. Less often in large
/// clusters, because of [`COORDINATES_PER_SECOND`]. As in Consul.
pub const COORDINATE_UPDATE: Duration = Duration::from_secs(15);
/// Coordinates that all agents together send in a second.
pub const COORDINATES_PER_SECOND: u64 = 64;
/// How often an agent resends an unchanged coordinate, which a failed leader may have lost.
pub const COORDINATE_REFRESH: Duration = Duration::from_secs(5 * 60);

// --- Remote commands -------------------------------------------------------------------------------------------------

/// User-facing: Commands of `quorate exec` that an agent runs at once. Further commands are ignored, with a warning.
pub const EXECS: usize = 16;
/// User-facing: A remote command that prints more is ended, because its output goes through the Raft log.
pub const EXEC_OUTPUT: usize = 4 * MIB;
/// Bytes of a remote command's output that are stored in one key.
pub const EXEC_CHUNK: usize = 64 * KIB;
/// How long an agent buffers a remote command's output before sending it. As in Consul.
pub const EXEC_MOMENT: Duration = Duration::from_millis(500);
/// Shortest heartbeat interval of a remote command that prints nothing.
pub const EXEC_HEARTBEAT_MIN: Duration = Duration::from_millis(100);
/// Longest heartbeat interval of a remote command that prints nothing. At each heartbeat, the agent learns whether the
/// caller still waits.
pub const EXEC_HEARTBEAT_MAX: Duration = Duration::from_secs(10);
/// How long an agent tries to send the output of a remote command. The session of the waiting client lasts as long.
pub const EXEC_TIMEOUT: Duration = LOCK_TTL;

// --- Datacenters -----------------------------------------------------------------------------------------------------

/// User-facing: Memory for the requests that a server queues for one remote datacenter: 12,288 requests without a body.
/// Requests beyond a client's share are refused.
pub(crate) const WAN_QUEUE_BYTES: usize = 96 * MIB;
/// Bytes that each request is charged against [`WAN_QUEUE_BYTES`], in addition to its body.
pub(crate) const WAN_REQUEST_BYTES: u32 = 8 * 1024;
/// How long requests for an unknown datacenter wait at a server that has just started, and is still joining.
pub(crate) const WAN_JOIN: Duration = Duration::from_secs(5);
/// How often a server looks for new datacenters, and for local servers that are missing from the WAN pool (the gossip
/// between datacenters).
pub(crate) const WAN_UPKEEP: Duration = Duration::from_millis(500);
/// Pause between two attempts to bring the same server into the WAN pool.
pub(crate) const WAN_FLOOD_PAUSE: Duration = Duration::from_secs(5);
/// How long a prepared query waits for one datacenter before it fails over to the next. Below [`DNS_FORWARD_TIMEOUT`],
/// to leave time for that.
pub const WAN_FAILOVER: Duration = Duration::from_millis(1_500);
/// Timeout for another datacenter to collect the gossip encryption keys of all its agents.
pub(crate) const WAN_KEYRING: Duration = Duration::from_secs(30);
/// A batch of replicated changes is split into parts of this size. With the largest value, a part still fits into
/// [`MAX_ENTRY`].
pub(crate) const REPLICA_PART: usize = MIB;
/// Batches of one replica that can be in flight to the Raft log at once.
pub(crate) const REPLICA_PIPELINE: usize = 64;
/// How often a server asks a replica's source datacenter for its newest change, to confirm that the replica is current.
/// The source checks as often that it has a leader.
pub(crate) const REPLICA_CHECK: Duration = Duration::from_secs(1);
/// Replicated tokens are trusted for at least this long after the source has confirmed them, even if `acl.token_ttl` is
/// shorter.
pub(crate) const REPLICA_TTL_MIN: Duration = Duration::from_secs(3);
/// How often a server checks whether the source's newest change has arrived. Also the shortest pause between two
/// queries to the source.
pub(crate) const REPLICA_POLL: Duration = Duration::from_millis(20);
/// A server reports a replication error if the source's newest change has not arrived after this time.
pub(crate) const REPLICA_BEHIND: Duration = Duration::from_secs(10);
/// How long a request waits for the newest tokens of the primary datacenter.
pub(crate) const REPLICA_CATCH_UP: Duration = Duration::from_secs(3);
/// Pause before the leader subscribes to a replica's source again.
pub(crate) const REPLICA_RETRY: Duration = Duration::from_millis(500);
/// [`REPLICA_RETRY`] doubles up to this value while attempts fetch much data and apply none of it.
pub(crate) const MAX_REPLICA_RETRY: Duration = Duration::from_secs(5 * 60);
/// Bytes by which replicated tokens or config entries may exceed the storage quota.
pub(crate) const REPLICA_ACL_MARGIN: u64 = 64 * MIB as u64;
/// How often a server adjusts its replication tasks to the stored state and to its Raft role.
pub(crate) const REPLICA_UPKEEP: Duration = Duration::from_millis(250);

// --- Logins ----------------------------------------------------------------------------------------------------------

/// User-facing: Timeout of a request to an identity provider, and the largest response.
pub(crate) const LOGIN_FETCH: Duration = Duration::from_secs(5);
pub(crate) const LOGIN_DOCUMENT: usize = MIB;
/// Characters of the cause of a failed login in the log.
pub(crate) const LOGIN_CAUSE: usize = 2000;
/// Faulty binding rules that this cause names.
pub(crate) const LOGIN_RULES_NAMED: usize = 5;
/// User-facing: How long a user may take to log in at an OIDC provider.
pub(crate) const OIDC_LOGIN: Duration = Duration::from_secs(10 * 60);
/// Longest `state` parameter in an OIDC provider's URL, in bytes. Web servers commonly take request lines of 8 KiB.
pub(crate) const OIDC_STATE: usize = 4096;
/// The shortest nonce that may be the only secret of a login.
pub(crate) const OIDC_NONCE_MIN: usize = 16;
/// Characters of a login's subject, and of the subject's name, that a token stores. OpenID Connect allows no longer
/// subject.
pub(crate) const SUBJECT_NAME: usize = 255;
/// Auth methods whose verification keys are cached. A further auth method evicts another.
pub(crate) const LOGIN_VERIFIERS: usize = 1024;
/// User-facing: How long the token of a login with OIDC lives, unless its auth method has a `MaxTokenTTL`.
pub const OIDC_TOKEN_LIFE: Duration = Duration::from_hours(8);
/// The most keys that are tried for one JWT. `JWTValidationPubKeys` has no room for more.
pub(crate) const JWKS_KEYS: usize = 1200;
/// User-facing: Shortest RSA key for verifying a JWT, in bits. The library refuses shorter keys, as Go does.
pub(crate) const RSA_BITS_MIN: usize = 1024;
/// The RSA key size that RFC 7518 requires. Consul accepts shorter keys, so they cause only a warning.
pub(crate) const RSA_BITS_ADVISED: usize = 2048;
/// User-facing: How long an issuer's signing keys (JWKS) are cached, and so how long a removed key still works.
pub(crate) const JWKS_FRESH: Duration = Duration::from_secs(5 * 60);
/// User-facing: How long cached signing keys are used while their issuer cannot be reached.
pub(crate) const JWKS_STALE: Duration = Duration::from_secs(60 * 60);
/// For this long after a fetch of signing keys has begun, logins wait for the result instead of using cached keys.
pub(crate) const JWKS_WAIT: Duration = Duration::from_secs(2);
/// Shortest pause between two fetches of an auth method's signing keys.
pub(crate) const JWKS_PAUSE: Duration = Duration::from_secs(1);

// --- The process -----------------------------------------------------------------------------------------------------

/// Most worker threads that can be configured.
pub(crate) const MAX_WORKERS: i64 = 256;

// --- etcd's API ------------------------------------------------------------------------------------------------------

/// Smallest `etcd.history_bytes`. Several of the largest values fit, so that no single put cancels a watch.
pub(crate) const MIN_ETCD_HISTORY_BYTES: i64 = 16 * MIB as i64;

// --- ZooKeeper's protocol --------------------------------------------------------------------------------------------

/// User-facing: Default minimum and maximum of a session timeout, as in ZooKeeper.
pub(crate) const ZOOKEEPER_TIMEOUTS: (Duration, Duration) = (Duration::from_secs(4), Duration::from_secs(40));
/// User-facing: Default of the largest request in bytes, as in ZooKeeper.
pub(crate) const ZOOKEEPER_REQUEST: usize = MIB - 1;
/// Default interval at which empty container znodes are deleted, as in ZooKeeper.
pub const ZOOKEEPER_REAP_INTERVAL: Duration = Duration::from_secs(60);
/// Smallest configurable session timeout, and interval for deleting containers. A renewal must take less than a sixth
/// of a timeout.
pub(crate) const MIN_ZOOKEEPER_TIME: Duration = Duration::from_millis(100);
