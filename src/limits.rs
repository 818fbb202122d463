//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_client::limits::*;
pub use quorate_cluster::limits::*;

// --- Requests --------------------------------------------------------------------------------------------------------

/// Largest value of a key, in bytes. Consul's default. `limits.kv_max_value_size` changes it.
pub const MAX_VALUE: usize = 512 * KIB;
/// Largest body of a transaction and of other JSON requests. `limits.txn_max_req_len` changes it.
pub const MAX_BODY: usize = 512 * KIB;
/// The memory that the objects and values of a body of up to [`MAX_BODY`] may take. More than 15,000 small objects fit.
pub(crate) const MAX_DECODED_REQUEST: usize = 48 * MIB;
/// The copies of a request's bytes on its way to the log: the command, its entry, and the frames of that.
pub(crate) const REQUEST_COPIES: usize = 4;
/// A wait counts once more for this many bytes of its keys or its URL, which it keeps several times.
pub(crate) const WAIT_BYTES: usize = KIB;
/// Longest request head (request line and headers). hyper answers a longer one with 431.
pub const MAX_HEAD: usize = 32 * KIB;
/// A client must send its whole request head within this time. Otherwise it is disconnected.
pub const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// A client must send its whole body within this time. A backup may take longer if it keeps coming ([`UPLOAD_RATE`]).
pub const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// Connections from one client address at a time. Consul's default. `limits.http_max_conns_per_client` changes it.
pub const HTTP_CONNECTIONS_PER_CLIENT: usize = 200;
/// Connections of all clients to the HTTP port. Below the usual limit of open files, with room for everything else.
pub const HTTP_CONNECTIONS: usize = 16_384;
/// An HTTP connection is closed if it transfers nothing for this long, between two requests or while an answer is sent.
/// Far above the idle time of clients' connection pools (90 s in Go), so that the client closes first.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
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
/// Bytes of a list that are written before the socket takes them. Longer lists are sent in chunks of about this size.
/// So they take little memory, and other requests do not wait for the whole list.
pub const LIST_CHUNK: usize = 64 * KIB;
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
/// How long the TLS handshake of a client may take. `limits.https_handshake_timeout` changes it. Consul's default.
pub const HTTPS_HANDSHAKE: Duration = Duration::from_secs(5);
/// How long a stopping server waits for requests in flight. It answers blocking queries at once.
pub const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);
/// Shortest JSON body that is compressed for clients that accept gzip. Consul's number.
pub const GZIP_MIN: usize = 1_400;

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
/// How long another name server may take. `dns_config.recursor_timeout` changes it. Consul's default.
pub const RECURSOR_TIMEOUT: Duration = Duration::from_secs(2);
/// UDP questions that wait for another name server or for the leader. If there are more, they are dropped.
pub const DNS_PENDING: usize = 1_024;
/// TCP connections of all clients. Only long answers need TCP.
pub const DNS_CONNECTIONS: usize = 1_024;
/// TCP connections from one client address.
pub const DNS_CONNECTIONS_PER_CLIENT: usize = 64;
/// How long a connection may be idle between two questions, and how long sending an answer may take.
pub const DNS_IDLE: Duration = Duration::from_secs(10);

// --- The state -------------------------------------------------------------------------------------------------------

/// Largest number for `history.revisions`.
pub const MAX_HISTORY_REVISIONS: u64 = 10_000_000;
/// Largest number for `history.bytes`.
pub const MAX_HISTORY_BYTES: u64 = 4096 * MIB as u64;
/// Clients whose requests are counted, if the configuration limits their rate.
pub const RATED_CLIENTS: usize = 16_384;
/// Lines of the audit log that wait for the disk.
pub const AUDIT_LINES: usize = 8192;
/// Size of a file of the audit log before the next one begins. The configuration can change it. Consul's default.
pub const AUDIT_BYTES: u64 = 25_165_824;
/// Old files of the audit log that are kept. The configuration can change it. Consul's default.
pub const AUDIT_FILES: usize = 15;
/// Longest name of a policy or a role, in bytes. Consul's number.
pub const MAX_ACL_NAME: usize = 128;
/// Shortest lifetime of a token that expires. Consul's number.
pub const TOKEN_LIFE_MIN: Duration = Duration::from_secs(60);

// --- The log ---------------------------------------------------------------------------------------------------------

/// Smallest segment in a configuration. [`MAX_ENTRY`] must fit, whatever the other servers admit.
pub const MIN_SEGMENT_BYTES: usize = 8 * MIB;

// --- Backups ---------------------------------------------------------------------------------------------------------

/// Largest backup after compression that earlier releases save and restore. Here the quota bounds a restore.
pub const MAX_SNAPSHOT_UPLOAD: usize = 1024 * MIB;
/// Bytes per second that the upload of a backup needs on average. A slower download gives way to one that waits.
pub const UPLOAD_RATE: u64 = 150_000;
/// A transfer that was faster may be slower for this long.
pub(crate) const TRANSFER_CREDIT: Duration = Duration::from_secs(300);
/// How often a slow download looks whether another one waits.
pub(crate) const SLOW_DOWNLOAD_CHECK: Duration = Duration::from_secs(1);
/// Backups that a server sends at a time. Each keeps the rows in memory that are replaced meanwhile.
pub(crate) const SNAPSHOT_DOWNLOADS: usize = 2;
/// Bytes of a backup's file that are read at once.
pub(crate) const BACKUP_READ: usize = 256 * KIB;
/// How long a backup or a restore waits until this node has finished another one.
pub const SNAPSHOT_TURN: Duration = Duration::from_secs(60);
/// The default of `backup.interval`, as in Consul's snapshot agent, and its least value.
pub(crate) const BACKUP_INTERVAL: Duration = Duration::from_secs(3600);
pub(crate) const MIN_BACKUP_INTERVAL: Duration = Duration::from_secs(1);
/// The default of `backup.retain`, as in Consul's snapshot agent, and its largest value.
pub(crate) const BACKUPS_RETAINED: i64 = 30;
pub(crate) const MAX_BACKUPS_RETAINED: i64 = 100_000;
/// The pause after a failed scheduled backup doubles from the first value to the second.
pub(crate) const BACKUP_RETRY: Duration = Duration::from_secs(1);
pub(crate) const MAX_BACKUP_RETRY: Duration = Duration::from_secs(10 * 60);
/// A scheduled backup that stands still for this long has failed, for example on a network disk that hangs.
pub(crate) const BACKUP_TIME: Duration = Duration::from_secs(3600);

// --- Configuration ---------------------------------------------------------------------------------------------------

/// Largest configuration file that is read.
pub const MAX_CONFIG_FILE: u64 = 16 * MIB as u64;

// --- Log lines -------------------------------------------------------------------------------------------------------

/// The same message of a library is logged only once in this time.
pub const LIBRARY_LOG_PAUSE: Duration = Duration::from_secs(10);
/// Clients that follow the log of an agent at the same time (`quorate monitor`). People do this, not programs.
pub const LOG_READERS: usize = 8;
/// Lines that wait for such a client. A burst fits. If the client is too slow, it loses further lines.
pub const LOG_READER_LINES: usize = 512;
/// After this time without a log line, the reader gets a line that says so. Shorter than the idle timeouts of proxies.
pub const LOG_SILENCE: Duration = Duration::from_secs(45);

// --- Metrics ---------------------------------------------------------------------------------------------------------

/// The upper bounds of the buckets of a histogram of times, in seconds: from a read in memory to a write that waits for
/// an election. Each is one more series for every route that was used.
pub(crate) const LATENCY_BUCKETS: [f64; 16] =
    [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

// --- The client and the command line ---------------------------------------------------------------------------------

/// Largest standard input or file that a command reads as data. Only `kv import` needs more than the size of a value.
pub const MAX_INPUT: usize = 1024 * MIB;
/// How long a node may take to stop after a signal. Then the process ends. Consul's number.
pub const LEAVE_WAIT: Duration = Duration::from_secs(15);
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
/// How long one blocking query of `quorate watch` waits. A dead connection is noticed within this time.
pub const WATCH_WAIT: Duration = Duration::from_secs(60);
/// Pause of `quorate watch` after a failed query. After n refusals in a row it is n² times as long. Consul's number.
pub const WATCH_RETRY: Duration = Duration::from_secs(5);
/// Longest pause of `quorate watch` after a refused query. Consul's number.
pub const WATCH_RETRY_CAP: Duration = Duration::from_secs(180);
/// How long the HTTP handler of a watch may take to answer. Consul's number.
pub const HANDLER_PATIENCE: Duration = Duration::from_secs(10);
/// How long the program of an agent's watch may run, if the watch names no time. It gets no new answers meanwhile.
pub const WATCH_PROGRAM: Duration = Duration::from_secs(10 * 60);
/// Bytes of a failed handler's output in the log.
pub const HANDLER_OUTPUT: usize = 512;
/// Watches of one agent. Each has a connection inside the process, and can run a program.
pub const WATCHES: usize = 100;
/// Bytes in each direction of a connection inside the process that the reader has not taken yet. The writer then waits.
pub(crate) const IN_PROCESS_BUFFER: usize = 64 * KIB;
/// Shortest interval of a check. A shorter one in a definition counts as this.
pub const PROBE_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// How long one run of a check may take, if the check names no time.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the command of a check may run, unless the check names a time.
pub const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
/// Redirects that one HTTP check follows. Consul's number.
pub const PROBE_REDIRECTS: usize = 10;
/// Bytes of an answer that a check reads. People do not read more.
pub const PROBE_ANSWER: u64 = MIB as u64;
/// Bytes that the command of a check may print. A command that prints more probably never ends.
pub const COMMAND_PRINTS: u64 = 64 * MIB as u64;
/// How long a check waits for the end of its killed command. A process that waits for a dead disk does not end.
pub const COMMAND_KILLED: Duration = Duration::from_secs(5);
/// How long a UDP check waits for a refusal. A network reports it within one round trip, or never.
pub const PROBE_REFUSAL: Duration = Duration::from_secs(1);
/// Bytes of a check's output that are kept. The configuration and the check can change it.
pub const CHECK_OUTPUT: usize = 4 * KIB;
/// How long a new output of a check may be missing in the catalog while its status is the same.
pub const OUTPUT_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// Pause before the first run of a check without a status. The run begins within the same time after this pause.
pub const FIRST_PROBE: Duration = Duration::from_millis(500);
/// How often an alias check reads the checks of another node.
pub const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);
/// If an agent is later than this, it did not run for a while. Then programs could not report to it either.
pub const LATE_MIN: Duration = Duration::from_secs(1);
/// Shortest time after which a critical service is deregistered, whatever its check says. Consul's number.
pub const DEREGISTER_MIN: Duration = Duration::from_secs(60);
/// How often an agent looks for services that have been critical for too long.
pub const REAP_INTERVAL: Duration = Duration::from_secs(30);
/// A check flaps if its status changes too often within this time.
pub const FLAPPING: Duration = Duration::from_secs(60 * 60);
/// Changes within [`FLAPPING`] that count as flapping. A restart of the service causes two.
pub const FLAPS: usize = 6;
/// Changes of a check's status that are remembered.
pub const STATUS_CHANGES: usize = 100;
/// Services and checks of one agent together.
pub const AGENT_ITEMS: usize = 100_000;
/// Changes that an agent writes to the catalog at once. Further ones wait.
pub const TOLD_AT_ONCE: usize = 64;
/// Pause before an agent repeats a write to the catalog that failed.
pub const TELL_AGAIN: Duration = Duration::from_secs(1);
/// Pause before an agent repeats a write to the catalog that was refused.
pub const REFUSED_AGAIN: Duration = Duration::from_secs(15);
/// How often an agent compares the catalog with its own services and checks, even if nothing seems to have changed.
pub const LOOK_INTERVAL: Duration = Duration::from_secs(60);
/// Pause between two such comparisons.
pub const LOOK_PAUSE: Duration = Duration::from_secs(1);
/// How long a registration waits until it is in the catalog. After that, the agent continues in the background.
pub const TOLD_WAIT: Duration = Duration::from_secs(2);
/// Checks of one agent that run at the same time. Thousands without an answer must not delay the others.
pub const PROBES: usize = 4_096;
/// Checks with a command that run at the same time, as a part of these.
pub const COMMANDS: usize = 256;
/// Shortest time between two writes of the checks' status to the agent's files.
pub const STATES_INTERVAL: Duration = Duration::from_secs(1);
/// Free space at the end of the file with registrations. About a hundred fit before the file is written again.
pub const REGISTRATIONS_ROOM: usize = 256 * KIB;
/// Eighths of the remaining open files that connections to the HTTP port may take.
pub const HTTP_FILES: usize = 5;
/// The same for DNS.
pub const DNS_FILES: usize = 1;
/// Bytes of keys and values in the answer of one transaction.
pub const MAX_TXN_ANSWER: usize = 32 * MIB;
/// Bytes of complete answers that clients have not read yet, over all clients.
pub const HELD_ANSWERS: usize = ANSWER_BYTES;
/// How long a large answer waits for room.
pub const HELD_WAIT: Duration = BUDGET_WAIT;

// --- Tokens ----------------------------------------------------------------------------------------------------------

/// How long a client agent waits for one server to resolve a token, before it asks the next one.
pub(crate) const TOKEN_CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// How long requests wait for the refresh of a token under `extend-cache`, before they use its expired rights.
pub(crate) const TOKEN_REFRESH_WAIT: Duration = Duration::from_millis(500);
/// How long requests wait for a token before the down policy decides. Two silent servers fit into this time.
pub(crate) const DOWN_POLICY_WAIT: Duration = Duration::from_millis(2500);
/// The longest time for resolving a token, with all servers together.
pub(crate) const TOKEN_RESOLVE_TIMEOUT: Duration = Duration::from_secs(15);
/// How often a client agent without `acl.enabled` asks whether its cluster enforces tokens. A shorter `acl.token_ttl`
/// counts instead, down to [`ENFORCEMENT_RETRY`].
pub(crate) const ENFORCEMENT_POLL: Duration = Duration::from_secs(30);
/// Pause before it asks again, if no server has answered.
pub(crate) const ENFORCEMENT_RETRY: Duration = Duration::from_secs(1);

// --- Forwarding ------------------------------------------------------------------------------------------------------

/// Requests of one client agent at a server, including waiting ones. Enough for some thousands of watches on one host.
pub const CARRIED_AT_ONCE: u32 = 32_768;
/// A forwarded request that may wait counts as this many waits. So the budget ends before [`CARRIED_AT_ONCE`] does.
pub(crate) const FORWARDED_WAIT_WEIGHT: usize = 4;
const _: () = assert!(MAX_WAITS / FORWARDED_WAIT_WEIGHT < CARRIED_AT_ONCE as usize);
/// Bytes of an answer that a client agent receives before its client has read the previous ones.
pub const CARRIED_WINDOW: u32 = 1024 * 1024;
/// The same for all requests and answers between an agent and a server. So much that those of stalled clients, and those
/// that wait for their share, do not hold up the others.
pub(crate) const CARRIED_CONNECTION_WINDOW: u32 = 1024 * CARRIED_WINDOW;
/// Largest answer about one node that its agent reads. Enough for ten thousand checks with their output.
pub const MAX_NODE_ANSWER: usize = 64 * MIB;
/// A page of such an answer ends with the row that reaches this size. Small, because other calls wait behind it.
pub(crate) const NODE_PAGE: usize = 256 * KIB;
/// Bytes of such pages that a server holds until their agents take them. Further agents are told to ask again.
pub(crate) const UNSENT_NODE_PAGES: usize = 64 * MIB;
/// How long a client agent waits for one server to sync or to read its node, besides the wait for a change. Longer than
/// a server needs to give up: it may wait for its tokens, for a read index, and for a forwarded write.
pub(crate) const SYNC_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a server may take for a DNS lookup of a client agent. Resolvers ask again after five seconds.
pub const DNS_LOOK: Duration = Duration::from_secs(2);
/// Largest request body that a client agent keeps until the answer arrives, so that it can ask another server.
pub const CARRIED_BODY: usize = MAX_VALUE_CEILING;
/// Answers that a client agent caches for `?cached`.
pub const KEPT_ANSWERS: usize = 1_000;
/// KiB of all cached answers together.
pub const KEPT_ANSWERS_KIB: usize = 64 * 1024;
/// Largest cached answer, in bytes.
pub const KEPT_ANSWER: usize = 4 * MIB;
/// A cached answer is removed when nobody has asked for it for this long, unless no server can be reached.
pub const KEPT_UNASKED: Duration = Duration::from_secs(10 * 60);
/// How long a blocking query waits that keeps a cached answer current.
pub const KEPT_LOOK: Duration = Duration::from_secs(60);
/// How often a cached answer is read again if its endpoint has no blocking queries.
pub const KEPT_AGAIN: Duration = Duration::from_secs(10);
/// How often a client agent probes a server that it uses. With [`SERVER_SLOW`], it leaves a silent one within 1.5 s.
pub(crate) const SERVER_PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// How often a server checks whether it lags, and so needs the other servers.
pub(crate) const RELAY_POLL: Duration = Duration::from_millis(500);
/// Other servers are preferred to one that takes longer for a probe. TCP repeats a lost segment twice in this time.
pub(crate) const SERVER_SLOW: Duration = Duration::from_secs(1);
/// A server that takes longer for a probe would fail a DNS lookup too, so names with another source do not wait for it.
pub(crate) const SERVER_DOWN: Duration = DNS_LOOK;
/// How old a count of applied entries may be to go into a request id. Longer than it takes to leave a server.
pub(crate) const ENTRIES_MAX_AGE: Duration = Duration::from_secs(3);
/// DNS answers that a client agent caches with `dns_config.use_cache`.
pub(crate) const DNS_CACHE_ANSWERS: usize = 16_384;
/// Bytes of these answers together.
pub(crate) const DNS_CACHE_BYTES: usize = 16 * MIB;

// --- Gossip ----------------------------------------------------------------------------------------------------------

/// Largest `gossip_lan.suspicion_mult`: hours of suspicion.
pub(crate) const SUSPICION_MULT_MAX: u32 = 10_000;
/// Shortest interval in `gossip_lan`. Timers are not finer.
pub(crate) const GOSSIP_TIME_MIN: Duration = Duration::from_millis(1);
/// Largest `gossip_lan.gossip_nodes`.
pub(crate) const GOSSIP_FANOUT_MAX: u32 = 1_000;
/// Largest `gossip_lan.retransmit_mult`. foca counts transmissions in a byte, also among [`GOSSIP_MEMBERS`].
pub(crate) const RETRANSMIT_MULT_MAX: u32 = 50;
/// How often an agent sends its coordinate if it has moved. Less often in large clusters, because of [`PLACES_TOLD`].
/// Consul's numbers.
pub const TELL_PLACE: Duration = Duration::from_secs(15);
/// Coordinates that all agents together send in a second.
pub const PLACES_TOLD: u64 = 64;
/// How often an agent sends a coordinate that has not moved. An earlier one may be lost, because the leader has failed.
pub const TELL_PLACE_ANYWAY: Duration = Duration::from_secs(5 * 60);
/// Remote commands that an agent runs at the same time.
pub const EXECS: usize = 16;
/// Most bytes of output of a remote command. The output goes through the log of the cluster.
pub const EXEC_OUTPUT: usize = 4 * MIB;
/// Bytes of output in one key.
pub const EXEC_CHUNK: usize = 64 * KIB;
/// How long an agent collects output before it sends it. Consul's number.
pub const EXEC_MOMENT: Duration = Duration::from_millis(500);
/// Shortest heartbeat of a silent remote command.
pub const EXEC_HEARTBEAT_MIN: Duration = Duration::from_millis(100);
/// Longest heartbeat of a silent remote command. With each one the agent notices whether anybody still waits.
pub const EXEC_HEARTBEAT_MAX: Duration = Duration::from_secs(10);
/// How long an agent tries to send the output of a remote command. The session of the waiting client lasts as long.
pub const EXEC_PATIENCE: Duration = LOCK_TTL;

// --- Datacenters -----------------------------------------------------------------------------------------------------

/// Memory for the requests that wait at one server for one other datacenter: 12,288 of them without a body.
pub(crate) const WAN_QUEUE_BYTES: usize = 96 * MIB;
/// What a request counts there besides its body.
pub(crate) const WAN_REQUEST_BYTES: u32 = 8 * 1024;
/// How long requests for an unknown datacenter wait at a server that has just started, and is still joining.
pub(crate) const WAN_JOIN: Duration = Duration::from_secs(5);
/// How often a server looks for new datacenters, and for servers of its own that are not in the WAN pool.
pub(crate) const WAN_UPKEEP: Duration = Duration::from_millis(500);
/// The pause before it asks the same server again to join.
pub(crate) const WAN_FLOOD_PAUSE: Duration = Duration::from_secs(5);
/// How long a prepared query waits for one datacenter. Within [`DNS_LOOK`] there is still time for the next.
pub(crate) const WAN_FAILOVER: Duration = Duration::from_millis(1_500);
/// How long another datacenter may take to ask all its agents for their keys.
pub(crate) const WAN_KEYRING: Duration = Duration::from_secs(30);
/// Largest answer whose addresses an agent translates: more than 100,000 instances.
pub(crate) const MAX_TRANSLATED: usize = 256 * MIB;
/// The size of the parts of a replicated batch. With the largest value, a part still fits into [`MAX_ENTRY`].
pub(crate) const REPLICA_PART: usize = MIB;
/// Batches of one replica that wait for the log together.
pub(crate) const REPLICA_PIPELINE: usize = 64;
/// How often a server asks the source of a replica for its newest change, and a source checks that it has a leader.
pub(crate) const REPLICA_CHECK: Duration = Duration::from_secs(1);
/// The shortest time for which such a check counts for tokens, whatever `acl.token_ttl` says.
pub(crate) const REPLICA_TTL_MIN: Duration = Duration::from_secs(3);
/// How often a server looks whether it has that change, and the shortest pause between two checks.
pub(crate) const REPLICA_POLL: Duration = Duration::from_millis(20);
/// After this time without the change, it reports an error.
pub(crate) const REPLICA_BEHIND: Duration = Duration::from_secs(10);
/// How long a request waits for the newest tokens of the primary datacenter.
pub(crate) const REPLICA_CATCH_UP: Duration = Duration::from_secs(3);
/// The pause before the leader subscribes again.
pub(crate) const REPLICA_RETRY: Duration = Duration::from_millis(500);
/// The pause doubles up to this while attempts fetch much and apply nothing.
pub(crate) const MAX_REPLICA_RETRY: Duration = Duration::from_secs(5 * 60);
/// What a copy of tokens or of config entries may have above the storage quota.
pub(crate) const REPLICA_RIGHTS_MARGIN: u64 = 64 * MIB as u64;
/// How often a server compares its replicas with the state and with its role.
pub(crate) const REPLICA_UPKEEP: Duration = Duration::from_millis(250);

/// The most headers in the answer to a check, and their size.
pub(crate) const PROBE_HEADERS: usize = 4096;
pub(crate) const PROBE_HEAD: usize = MIB;

/// The longest time for a request to an identity provider, and the largest answer.
pub(crate) const LOGIN_FETCH: Duration = Duration::from_secs(5);
pub(crate) const LOGIN_DOCUMENT: usize = MIB;
/// How many auth methods keep their keys in memory.
pub(crate) const LOGIN_VERIFIERS: usize = 1024;
/// The most keys of one issuer.
pub(crate) const JWKS_KEYS: usize = 256;
/// How long a key that its issuer has removed still works.
pub(crate) const JWKS_FRESH: Duration = Duration::from_secs(5 * 60);
/// The same while the issuer cannot be reached.
pub(crate) const JWKS_STALE: Duration = Duration::from_secs(60 * 60);
/// Between two fetches of the keys of one method.
pub(crate) const JWKS_PAUSE: Duration = Duration::from_secs(1);

/// The largest file in the data directory of a Consul agent, and how many of its members are joined.
pub(crate) const CONSUL_FILE: usize = 64 * MIB;
pub(crate) const CONSUL_MEMBERS: usize = 64;

/// How long the certificate of a client agent is valid (`auto_encrypt`), as in Consul.
pub(crate) const AGENT_CERTIFICATE_LIFE: Duration = Duration::from_secs(72 * 60 * 60);
/// The shortest and the longest time between two requests for one.
pub(crate) const ENROLLMENT_RETRY: Duration = Duration::from_millis(250);
pub(crate) const ENROLLMENT_PAUSE: Duration = Duration::from_secs(15);
/// How long an agent waits for its first one before it tells systemd that it is ready.
pub(crate) const ENROLLMENT_READY: Duration = Duration::from_secs(30);

/// The open requests on one HTTP/2 connection of a client, as in Go. A client then opens another one.
pub(crate) const HTTP2_STREAMS: u32 = 250;
/// Bytes of one request that its client may send before the server reads them.
pub(crate) const HTTP2_STREAM_WINDOW: u32 = 256 * KIB as u32;
/// The same for all requests of a connection. h2 counts 256 bytes for each small frame that is unread, and ends the
/// connection at half of this. So it is 128 times [`ETCD_STREAM_WINDOW`]: a window full of the smallest messages fits.
pub(crate) const HTTP2_CONNECTION_WINDOW: u32 = 16 * MIB as u32;
/// How often in [`IDLE_TIMEOUT`] such a connection looks whether its client still reads.
pub(crate) const HTTP2_IDLE_CHECKS: u32 = 20;
/// The frames that such a connection collects for one write, and how long the answer to a ping waits for others.
pub(crate) const HTTP2_WRITE_BUFFER: usize = 64 * KIB;
pub(crate) const HTTP2_DELAYED_ACK: Duration = Duration::from_millis(20);
/// Between two messages to statsd, and the size of one.
pub(crate) const STATSD_PERIOD: Duration = Duration::from_secs(2);
pub(crate) const STATSD_DATAGRAM: usize = 1400;
/// How long a request for the metrics waits for autopilot.
pub(crate) const METRICS_WAIT: Duration = Duration::from_secs(1);
/// The most bytes of log in the archive of `quorate debug`.
pub(crate) const DEBUG_LOG: usize = 256 * MIB;

/// The most worker threads that a server and a client agent start by default, and the most that can be configured.
pub(crate) const SERVER_WORKERS: usize = 32;
pub(crate) const CLIENT_WORKERS: usize = 4;
pub(crate) const MAX_WORKERS: i64 = 256;
/// A read of the catalog that looks at more rows runs in the background. Fewer cost less than the way there and back.
pub(crate) const INLINE_ROWS: usize = 100;
/// How long such a read waits for its turn before it is refused.
pub(crate) const OFFLOAD_WAIT: Duration = Duration::from_secs(10);
/// From this share of the storage quota on, servers warn. They look this often, and repeat the warning that often.
pub(crate) const QUOTA_WARNING_PERCENT: u64 = 80;
pub(crate) const QUOTA_POLL: Duration = Duration::from_secs(5);
pub(crate) const QUOTA_WARNING_PAUSE: Duration = Duration::from_secs(10 * 60);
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
/// How long a query of a proxy waits for a change. An agent that has fallen silent is noticed after that.
pub(crate) const PROXY_WAIT: Duration = Duration::from_secs(60);
/// The pause of a proxy after a failed query or accept, and the shortest time between two queries without news.
pub(crate) const PROXY_RETRY: Duration = Duration::from_millis(250);
/// The most threads of a proxy.
pub(crate) const PROXY_THREADS: usize = 8;

// --- etcd's API ------------------------------------------------------------------------------------------------------

/// Open calls on one connection. etcd's client sends all its calls over one.
pub(crate) const ETCD_STREAMS: u32 = 4096;
/// [`HTTP2_STREAM_WINDOW`] for a call. It makes a burst of messages wait at its client, and still lets the largest
/// request arrive within etcdctl's 5 s over a round trip of 300 ms.
pub(crate) const ETCD_STREAM_WINDOW: u32 = 128 * KIB as u32;
/// Connections from one address. One kube-apiserver holds about 60, and one more for each custom resource.
pub(crate) const ETCD_CONNECTIONS_PER_CLIENT: usize = 2048;
/// Eighths of the open files that its connections may take. They are part of [`HTTP_FILES`].
pub(crate) const ETCD_FILES: usize = 1;
/// The smallest history. It holds several of the largest values, so that no put cancels a watch.
pub(crate) const MIN_ETCD_HISTORY_BYTES: i64 = 16 * MIB as i64;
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
/// Renewals of one stream that are under way.
pub(crate) const ETCD_RENEWALS: usize = 64;
/// Bytes of the events that a stream of watches prepares ahead, to catch up for a report of progress.
pub(crate) const ETCD_PREPARED_BYTES: usize = 32 * MIB;
/// How often a quiet watch with `progress_notify` hears of progress, and how soon it notices a lost right.
pub(crate) const ETCD_PROGRESS: Duration = Duration::from_secs(5);
/// How often the port looks at its leader, its cache and its settings in the state.
pub(crate) const ETCD_UPKEEP: Duration = Duration::from_millis(500);
/// After this time without a leader, streams that require one end. An ordinary election takes less.
pub(crate) const ETCD_LEADERLESS: Duration = Duration::from_secs(2);
/// How often a server without the port looks whether it has still advertised one.
pub(crate) const ETCD_WITHDRAW: Duration = Duration::from_secs(30);
/// Keys in one answer of `GET /v1/etcd/keys`, and in one request of an import.
pub(crate) const ETCD_LISTED_KEYS: usize = 1_000;
/// Bytes of keys and values in one request of an import, unless it has only one key.
pub(crate) const ETCD_IMPORT_BYTES: usize = MIB;
/// Keys that an import reads from its source at once: at first, and at most. etcd counts all further keys for each page,
/// so pages grow while their bytes stay below the third number.
pub(crate) const ETCD_IMPORT_PAGE: (i64, i64, usize) = (100, 10_000, 4 * MIB);
/// How long the source may take for them.
pub(crate) const ETCD_IMPORT_TIMEOUT: Duration = Duration::from_secs(60);

// --- Settings and procedures -----------------------------------------------------------------------------------------

/// How often a server compares its configuration with the facts of the cluster, and with the other servers.
pub(crate) const SETTINGS_POLL: Duration = Duration::from_millis(500);
/// How often a leader with a wrong configuration looks for a successor.
pub(crate) const SETTINGS_HANDOVER: Duration = Duration::from_secs(5);
/// How long the refusal of a delayed semaphore is held back. Consul's clients try again at once.
pub(crate) const SEMAPHORE_PAUSE: Duration = Duration::from_millis(500);
/// The tokens of an auth method that are deleted in the primary datacenter at a time.
pub(crate) const TOKEN_DELETIONS: usize = 16;
