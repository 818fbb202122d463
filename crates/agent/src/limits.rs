//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_client::limits::*;
pub use quorate_cluster::limits::*;

/// The text of a join token. The addresses of [`MAX_SERVERS`] servers fit.
pub(crate) const MAX_JOIN_TOKEN: usize = 8 * KIB;

// --- Requests --------------------------------------------------------------------------------------------------------

/// Largest value of a key, in bytes. Consul's default. `limits.kv_max_value_size` changes it.
pub const MAX_VALUE: usize = 512 * KIB;
/// Largest body of a transaction and of other JSON requests. `limits.txn_max_req_len` changes it.
pub const MAX_BODY: usize = 512 * KIB;
/// Longest request head (request line and headers). hyper answers a longer one with 431.
pub const MAX_HEAD: usize = 32 * KIB;
/// Connections from one client address at a time. Consul's default. `limits.http_max_conns_per_client` changes it.
pub const HTTP_CONNECTIONS_PER_CLIENT: usize = 200;
/// Connections of all clients to the HTTP port. Below the usual limit of open files, with room for everything else.
pub const HTTP_CONNECTIONS: usize = 16_384;
/// Bytes of a list that are written before the socket takes them. Longer lists are sent in chunks of about this size.
/// So they take little memory, and other requests do not wait for the whole list.
pub const LIST_CHUNK: usize = 64 * KIB;
/// How long the TLS handshake of a client may take. `limits.https_handshake_timeout` changes it. Consul's default.
pub const HTTPS_HANDSHAKE: Duration = Duration::from_secs(5);
/// The same if the setting is `0s`, which means no limit in Consul. A silent client must not keep a connection for ever.
pub(crate) const HTTPS_HANDSHAKE_UNLIMITED: Duration = Duration::from_secs(300);
/// How long a stopping server waits for requests in flight. It answers blocking queries at once.
pub const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);

// --- DNS -------------------------------------------------------------------------------------------------------------

/// How long another name server may take. `dns_config.recursor_timeout` changes it. Consul's default.
pub const RECURSOR_TIMEOUT: Duration = Duration::from_secs(2);
/// TCP connections of all clients. Only long answers need TCP.
pub const DNS_CONNECTIONS: usize = 1_024;

// --- The state -------------------------------------------------------------------------------------------------------

/// Largest number for `history.revisions`.
pub const MAX_HISTORY_REVISIONS: u64 = 10_000_000;
/// Largest number for `history.bytes`.
pub const MAX_HISTORY_BYTES: u64 = 4096 * MIB as u64;
/// Lines of the audit log that wait for the disk.
pub const AUDIT_LINES: usize = 8192;
/// How soon lines go to a new file, after another program has moved a log file.
pub(crate) const LOG_REOPEN: Duration = Duration::from_secs(1);
/// Size of a file of the audit log before the next one begins. The configuration can change it. Consul's default.
pub const AUDIT_BYTES: u64 = 25_165_824;
/// Old files of the audit log that are kept. The configuration can change it. Consul's default.
pub const AUDIT_FILES: usize = 15;

// --- The log ---------------------------------------------------------------------------------------------------------

/// Smallest segment in a configuration. [`MAX_ENTRY`] fits, and a larger entry gets a segment of its own.
pub const MIN_SEGMENT_BYTES: usize = 8 * MIB;

// --- Backups ---------------------------------------------------------------------------------------------------------

/// Bytes of a backup's file that are read at once.
pub(crate) const BACKUP_READ: usize = 256 * KIB;
/// The bytes at the beginning of a backup that are searched for its description.
pub(crate) const BACKUP_HEAD: usize = 16 * KIB;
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

// --- Metrics ---------------------------------------------------------------------------------------------------------

/// The upper bounds of the buckets of a histogram of times, in seconds: from a read in memory to a write that waits for
/// an election. Each is one more series for every route that was used.
pub(crate) const LATENCY_BUCKETS: [f64; 16] =
    [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

// --- The client and the command line ---------------------------------------------------------------------------------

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
/// Headers of an HTTP check. The library panics at about 25,000.
pub(crate) const CHECK_HEADERS: usize = 1_000;
/// How long a new output of a check may be missing in the catalog while its status is the same.
pub const OUTPUT_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// Pause before the first run of a check without a status. The run begins within the same time after this pause.
pub const FIRST_PROBE: Duration = Duration::from_millis(500);
/// The longest wait of the first sync for those runs, after a move from Consul. It exceeds the default timeout of HTTP.
pub(crate) const FIRST_RESULTS_TIMEOUT: Duration = Duration::from_secs(12);
/// Aliases of aliases on one node that follow a change at once. Further ones follow with the next change.
pub(crate) const ALIAS_DEPTH: usize = 16;
/// Rows of other nodes that an agent caches for its alias checks.
pub(crate) const ALIASED_ROWS: usize = 20_000;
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

/// Requests of one client agent at a server, including waiting ones. A server with a larger budget of waits takes more.
pub const CARRIED_AT_ONCE: u32 = 32_768;
/// A forwarded request that may wait counts as this many waits. So the budget ends before [`CARRIED_AT_ONCE`] does.
pub const FORWARDED_WAIT_WEIGHT: usize = 4;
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
/// A blocking query that is answered this long before its end has not timed out. Clocks and rounding explain less.
pub(crate) const EARLY_ANSWER: Duration = Duration::from_millis(100);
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
/// A request with a larger body goes to no other server after one has crashed with it. A parser takes up to a KiB for a byte.
pub(crate) const COSTLY_BODY: usize = 64 * KIB;
/// A server that is healthy this long after it got a blocking query has survived that query.
pub(crate) const QUERY_PROBATION: Duration = Duration::from_secs(1);
/// After so long without a healthy server, cached answers are read again. It is half of the 10 s that R7 allows.
pub(crate) const SERVER_OUTAGE: Duration = Duration::from_secs(5);
/// How old a count of applied entries may be to go into a request id. Longer than it takes to leave a server.
pub(crate) const ENTRIES_MAX_AGE: Duration = Duration::from_secs(3);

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
pub const WAN_FAILOVER: Duration = Duration::from_millis(1_500);
/// How long another datacenter may take to ask all its agents for their keys.
pub(crate) const WAN_KEYRING: Duration = Duration::from_secs(30);
/// The size of the parts of a replicated batch. With the largest value, a part still fits into [`MAX_ENTRY`].
pub(crate) const REPLICA_PART: usize = MIB;
/// Batches of one replica that wait for the log together.
pub(crate) const REPLICA_PIPELINE: usize = 64;
/// How often a server asks the source of a replica for its newest change, and a source checks that it has a leader.
pub(crate) const REPLICA_CHECK: Duration = Duration::from_secs(1);
/// How often a replica asks whether it and its source have been upgraded.
pub(crate) const REPLICA_UPGRADE_CHECK: Duration = Duration::from_secs(10);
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
/// How long a user may take at an OIDC provider.
pub(crate) const OIDC_LOGIN: Duration = Duration::from_secs(10 * 60);
/// The `state` in a provider's URL. Web servers commonly take request lines of 8 KiB.
pub(crate) const OIDC_STATE: usize = 4096;
/// The shortest nonce that may be the only secret of a login.
pub(crate) const OIDC_NONCE_MIN: usize = 16;
/// The characters of a subject, and of its name, that a token stores. OpenID Connect allows no longer subject.
pub(crate) const SUBJECT_NAME: usize = 255;
/// How many auth methods keep their keys in memory.
pub(crate) const LOGIN_VERIFIERS: usize = 1024;
/// The most keys that are tried for one JWT. `JWTValidationPubKeys` has no room for more.
pub(crate) const JWKS_KEYS: usize = 1200;
/// The library refuses shorter RSA keys, as Go does.
pub(crate) const RSA_BITS_MIN: usize = 1024;
/// What RFC 7518 demands. Consul accepts less, so less is only a warning.
pub(crate) const RSA_BITS_ADVISED: usize = 2048;
/// How long a key that its issuer has removed still works.
pub(crate) const JWKS_FRESH: Duration = Duration::from_secs(5 * 60);
/// The same while the issuer cannot be reached.
pub(crate) const JWKS_STALE: Duration = Duration::from_secs(60 * 60);
/// For this long after a fetch has begun, logins wait for it although they could use older keys.
pub(crate) const JWKS_WAIT: Duration = Duration::from_secs(2);
/// Between two fetches of the keys of one method.
pub(crate) const JWKS_PAUSE: Duration = Duration::from_secs(1);
pub(crate) const STATSD_DATAGRAM: usize = 1400;
pub(crate) const MAX_WORKERS: i64 = 256;

// --- etcd's API ------------------------------------------------------------------------------------------------------

/// The smallest history. It holds several of the largest values, so that no put cancels a watch.
pub(crate) const MIN_ETCD_HISTORY_BYTES: i64 = 16 * MIB as i64;

// --- ZooKeeper's protocol --------------------------------------------------------------------------------------------

/// The defaults of the shortest and the longest timeout of a session, of the largest request, and of the time between two
/// deletions of empty containers. They are ZooKeeper's.
pub(crate) const ZOOKEEPER_TIMEOUTS: (Duration, Duration) = (Duration::from_secs(4), Duration::from_secs(40));
pub(crate) const ZOOKEEPER_REQUEST: usize = MIB - 1;
pub const ZOOKEEPER_REAP_INTERVAL: Duration = Duration::from_secs(60);
/// The least of these times. A renewal must take less than a sixth of a timeout.
pub(crate) const MIN_ZOOKEEPER_TIME: Duration = Duration::from_millis(100);
