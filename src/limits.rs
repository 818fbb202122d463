//! All limits of the system, with their reasons.
//!
//! Everything that can grow has a limit here: queues, sizes, waits, lists. If an operator can change a limit, the
//! number here is the default, and the comment names the configuration key.

mod acl;
mod forward;
mod gossip;

use std::time::Duration;

pub(crate) use acl::*;
pub use forward::*;
pub use gossip::*;

/// Bytes in a kibibyte.
pub const KIB: usize = 1024;
/// Bytes in a mebibyte.
pub const MIB: usize = 1024 * KIB;

// --- Requests --------------------------------------------------------------------------------------------------------

/// Largest value of a key, in bytes. Consul's default. `limits.kv_max_value_size` changes it.
pub const MAX_VALUE: usize = 512 * KIB;
/// Largest number for `limits.kv_max_value_size`. An entry must fit into a quarter of a log segment.
pub const MAX_VALUE_CEILING: usize = 4 * MIB;
/// Longest key, in bytes after percent-decoding. Consul has no limit. hyper's default for all headers is close to this.
pub const MAX_KEY: usize = 8 * KIB;
/// Largest body of a transaction and of other JSON requests. `limits.txn_max_req_len` changes it.
pub const MAX_BODY: usize = 512 * KIB;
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
/// Longest filter expression, in bytes.
pub const FILTER_TEXT: usize = 4 * KIB;
/// Nested `not` and parentheses of a filter. Each one is a nested call.
pub const FILTER_DEPTH: usize = 64;
/// Patterns in one filter. A waiting query keeps them in memory.
pub const FILTER_PATTERNS: usize = 4;
/// Bytes of one compiled pattern, and the same again while it runs. Five times what `\w` takes.
pub const FILTER_PATTERN: usize = 256 * KIB;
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
pub const RENDERED_BODIES: usize = 4_096;
/// The bytes of these bodies and of their questions. The newest body can exceed the bound.
pub const RENDERED_BYTES: usize = 16 * MIB;
/// Bytes of a refused body that the server still reads. Closing the socket earlier would reset the connection, and the
/// client could not read the error.
pub const DRAIN_BYTES: usize = 4 * MIB;
/// How long the server reads a refused body.
pub const DRAIN_TIME: Duration = Duration::from_secs(2);
/// How long the answer "too many connections" may take.
pub const REFUSAL_TIME: Duration = Duration::from_secs(1);
/// How long the TLS handshake of a client may take. `limits.https_handshake_timeout` changes it. Consul's default.
pub const HTTPS_HANDSHAKE: Duration = Duration::from_secs(5);
/// Largest file with certificates. Those of all authorities that browsers trust take 220 KB.
pub const PEM_FILE: usize = 4 * MIB;
/// The log warns about a certificate that expires within this time.
pub(crate) const CERTIFICATE_WARNING: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// How often it repeats the warning.
pub(crate) const CERTIFICATE_CHECK_INTERVAL: Duration = Duration::from_secs(60 * 60);
/// Pause after a failed accept. The usual reason is a lack of open files, which passes when connections end.
pub const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How long a stopping server waits for requests in flight. It answers blocking queries at once.
pub const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);
/// Shortest JSON body that is compressed for clients that accept gzip. Consul's number.
pub const GZIP_MIN: usize = 1_400;

/// How long a list of members waits for the leader. Short, because people need this list most when there is no leader.
pub const MEMBERS_WAIT: Duration = Duration::from_secs(1);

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
/// Attempts to find a free port if the system chooses it. The port must be free for both UDP and TCP.
pub const DNS_PORT_TRIES: usize = 16;

// --- Blocking queries ------------------------------------------------------------------------------------------------

/// How long a blocking query waits if it names no time. `default_query_time` changes it.
pub const DEFAULT_QUERY_TIME: Duration = Duration::from_secs(300);
/// Longest wait of a blocking query. `max_query_time` changes it.
pub const MAX_QUERY_TIME: Duration = Duration::from_secs(600);
/// Each wait is extended by a random part of up to 1/16, so that many clients do not return at the same moment.
pub const WAIT_JITTER_FRACTION: u32 = 16;
/// Blocking queries that wait on one node. Each takes a few kilobytes. The node refuses more with 503.
pub const MAX_WAITS: usize = 100_000;
/// An idle event stream sends a bookmark this often. Shorter than the idle timeouts of proxies.
pub const BOOKMARK_INTERVAL: Duration = Duration::from_secs(15);
/// Recent changes that the watch index remembers. With them, repeating a query of unchanged data costs one comparison.
pub const WATCH_RECENT: usize = 16_384;

// --- Leases (guarantees.md G1) ---------------------------------------------------------------------------------------

/// How much the rate of a clock may differ from real time, in millionths. 1 % is far more than on a working machine.
pub const CLOCK_RATE_PPM: u32 = 10_000;
/// A lease is shorter by this than the clocks require, because times are rounded to milliseconds on their way.
pub const LEASE_MARGIN: Duration = Duration::from_millis(10);

/// Shortest TTL of a session. `session_ttl_min` changes it. A session must survive an election, which takes a second.
pub const SESSION_TTL_MIN: Duration = Duration::from_secs(1);
/// Pause before a leader again proposes the end of a session, if the last attempt was not committed.
pub const EXPIRY_RETRY: Duration = Duration::from_millis(250);
/// Ends of sessions that are proposed and not committed yet. After an election, very many can be due at once.
pub const EXPIRIES_IN_FLIGHT: usize = 256;

// --- The catalog -----------------------------------------------------------------------------------------------------

/// After this time without contact to a server, its `serfHealth` becomes critical. Consul takes as long on a LAN.
pub const SILENCE: Duration = Duration::from_secs(5);
/// How often the leader compares the catalog with the servers of the cluster.
pub const RECONCILE: Duration = Duration::from_millis(250);
/// How often the leader of a cluster with older servers asks whether they have been upgraded.
pub(crate) const UPGRADE_POLL: Duration = Duration::from_secs(1);
/// How often the leader asks the servers for their versions.
pub const VERSION_POLL: Duration = Duration::from_secs(10);

/// How long a root certificate is valid. Consul's number.
pub const ROOT_LIFE: Duration = Duration::from_secs(10 * 365 * 24 * 3600);
/// A root certificate is valid from this long before its creation, because clocks differ.
pub const ROOT_LEEWAY: Duration = Duration::from_secs(60);
/// Longest root certificate, in bytes of PEM. Ours have about 700.
pub const MAX_ROOT: usize = 16 * KIB;

// --- Autopilot -------------------------------------------------------------------------------------------------------

/// How often the leader checks the health of the servers.
pub const HEALTH_POLL: Duration = Duration::from_millis(500);
/// After a longer pause between two checks, the leader did not run itself. It forgets what it knew about other servers.
pub const HEALTH_GAP: Duration = Duration::from_secs(3);
/// A server stays healthy if one check within this time found it healthy. So a single late answer does not count.
pub const HEALTH_DOUBT: Duration = Duration::from_millis(1_750);
/// How long a server may be silent beyond a heartbeat. `autopilot.last_contact_threshold` changes it. Consul's default.
pub const LAST_CONTACT_THRESHOLD: Duration = Duration::from_millis(200);
/// How many entries a server may lag behind. `autopilot.max_trailing_logs` changes it. Consul's default.
pub const MAX_TRAILING_LOGS: u64 = 250;
/// How long a server must be healthy before it gets a vote, and dead before it is removed.
/// `autopilot.server_stabilization_time` changes it. Consul's default.
pub const STABILIZATION_TIME: Duration = Duration::from_secs(10);

// --- Writes ----------------------------------------------------------------------------------------------------------

/// Bytes of admitted commands that have no answer yet. `segment` is the size of a log segment. All of these commands
/// must fit into one segment after the disk has become full, so this is half a segment.
pub const fn admitted_bytes(segment: usize) -> usize {
    segment / 2
}
/// Admitted commands that have no answer yet. Further commands wait for at most [`ADMISSION_WAIT`].
pub const ADMITTED_COMMANDS: usize = 16_384;
/// How long a write waits for admission before it is refused with 503.
pub const ADMISSION_WAIT: Duration = Duration::from_secs(5);
/// How long a write waits for its outcome before the answer is "unknown" (R3).
pub const WRITE_WAIT: Duration = Duration::from_secs(10);
/// How long a request waits for a leader before the answer is `No cluster leader`. Consul's `rpc_hold_timeout`.
pub const LEADER_WAIT: Duration = Duration::from_secs(7);
/// Pause before a new leader checks again whether it is ready.
pub const LEADER_RETRY: Duration = Duration::from_millis(10);
/// Linearizable reads that wait for the next read-index round. Further reads wait before they join.
pub const READ_QUEUE: usize = 65_536;
/// How long one read-index round may take.
pub const READ_ROUND: Duration = Duration::from_secs(2);
/// How long a linearizable read waits for its read-index round.
pub const READ_WAIT: Duration = Duration::from_secs(10);

// --- The state -------------------------------------------------------------------------------------------------------

/// All indexes are below this, so that every JSON parser can represent them exactly.
pub const MAX_REVISION: u64 = 1 << 53;
/// How long a tombstone is kept, in log time. Consul's number.
pub const TOMBSTONE_TTL: Duration = Duration::from_secs(15 * 60);
/// Most tombstones. If there are more, the oldest is removed early, which raises the smallest index of every list (R4).
pub const MAX_TOMBSTONES: usize = 100_000;
/// Revisions of keys with a history. Slow readers of the event stream and reads of the past use it. `history.revisions`
/// changes it. This covers a few seconds of the fastest writers.
pub const HISTORY_REVISIONS: u64 = 100_000;
/// Bytes of the history, in memory and in each checkpoint. `history.bytes` changes it.
pub const HISTORY_BYTES: u64 = 64 * MIB as u64;
/// Largest number for `history.revisions`.
pub const MAX_HISTORY_REVISIONS: u64 = 10_000_000;
/// Largest number for `history.bytes`.
pub const MAX_HISTORY_BYTES: u64 = 4096 * MIB as u64;
/// Bytes of a change beside its key and value. Measured: 100,000 overwritten values of 256 bytes take 103 MB.
pub const HISTORY_OVERHEAD: usize = 768;
/// Bytes of one part of a backup in the log. Less than the smallest log admits at once.
pub const RESTORE_PART: usize = MIB;
/// Most bytes of rows in a restore. They stay in memory beside the old content until they replace it.
pub const MAX_RESTORE: u64 = 4096 * MIB as u64;
/// A restore is cancelled after this time without progress, in log time.
pub const RESTORE_PATIENCE: Duration = Duration::from_secs(60);
/// The same for a sealed restore, which stops all leases. It needs only one more entry, so this is shorter.
pub const SEAL_PATIENCE: Duration = Duration::from_secs(5);
/// Pause before a failed step of a restore is repeated.
pub const RESTORE_RETRY: Duration = Duration::from_millis(100);
/// A restored backup of another cluster raises the revision by this much. So new fences are larger than all that the
/// other cluster can have given since the backup, at one fence for each revision.
pub const FOREIGN_JUMP: u64 = 1 << 40;
/// Lock-delays that one entry ends. The others end with the next entries, and delay nothing.
pub const DUE_DELAYS: usize = 256;
/// Sessions that wait for locks, over all locks. Each is a row.
pub const MAX_WAITERS: usize = 100_000;
/// Longest wait of one request for a lock. The client can repeat the request, and keeps its place.
pub const MAX_LOCK_WAIT: Duration = MAX_QUERY_TIME;
/// Waits that one entry ends, and locks that it hands over.
pub const DUE_WAITERS: usize = 256;
/// Longest TTL of a session. Consul's number.
pub const MAX_SESSION_TTL: Duration = Duration::from_secs(24 * 60 * 60);
/// Longest lock-delay. Consul's number.
pub const MAX_LOCK_DELAY: Duration = Duration::from_secs(60);
/// Checks of one session.
pub const MAX_SESSION_CHECKS: usize = 64;
/// Expired tokens that one entry deletes.
pub const DUE_TOKENS: usize = 256;
/// Policies, roles or identities of one token or role.
pub const MAX_ACL_LINKS: usize = 256;
/// Longest text of a policy's rules, in bytes.
pub const MAX_POLICY: usize = 128 * KIB;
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
/// How often a write checks its rights again, if they change while it runs.
pub const RIGHTS_TRIES: usize = 4;
/// Tokens whose computed rights a node remembers.
pub const RIGHTS_KEPT: usize = 4096;
/// Longest secret of a token, in bytes. Usually it is an id, which is several times shorter.
pub const MAX_SECRET: usize = 128;
/// Longest prepared query, in bytes of JSON. Far more than real queries need.
pub const MAX_PREPARED_QUERY: usize = 16 * KIB;
/// Longest name of a node, service, check, session or query, in bytes. Far more than DNS allows.
pub const MAX_NAME: usize = 512;
/// Pairs of metadata, tags or tagged addresses of one node or service. Consul's number for metadata.
pub const MAX_PAIRS: usize = 64;
/// Longest key of metadata, in bytes. Consul's number.
pub const MAX_META_KEY: usize = 128;
/// Longest value of metadata, in bytes. Consul's number.
pub const MAX_META_VALUE: usize = 512;
/// Longest output or notes of a check, in bytes. Consul cuts the output of its own checks at 4 KiB.
pub const MAX_CHECK_OUTPUT: usize = 64 * KIB;
/// Longest settings of a service instance for a service mesh, in bytes.
pub const MAX_MESH: usize = 64 * KIB;
/// Operations of one transaction. Consul's number.
pub const MAX_TXN_OPERATIONS: usize = 128;
/// Bytes of keys and values that a transaction with writes may read. The answer is remembered, and sent in one frame.
pub const MAX_TXN_RESULTS: usize = 2 * MIB;
/// Tombstones that one entry removes. An entry creates fewer, so the removal keeps up.
pub const DUE_TOMBSTONES: usize = 128;
/// Open request ids that are remembered for each incarnation (R3).
pub const OPEN_REQUESTS: usize = 4_096;
/// Incarnations whose request ids are remembered. The least recently used one is forgotten first.
pub const MAX_INCARNATIONS: usize = 16_384;
/// Answers that are remembered for all incarnations, about 40 MiB. The least recently used incarnation is forgotten
/// first. This is many times [`OPEN_REQUESTS`], so an incarnation in use is not forgotten.
pub const MAX_ANSWERS: usize = 262_144;
/// An incarnation is forgotten after this idle time, in log time (W of R3). An agent stops repeating after half of it.
pub const REQUEST_MEMORY: Duration = Duration::from_secs(10 * 60);

// --- The log ---------------------------------------------------------------------------------------------------------

/// Size of a log segment on disk. `raft_logstore.wal.segment_size_mb` changes it. Half of Consul's default, because an
/// empty log already has two segments, and two more are kept for reuse.
pub const SEGMENT_BYTES: usize = 32 * MIB;
/// Smallest segment in a configuration. [`MAX_ENTRY`] must fit, whatever the other servers admit.
pub const MIN_SEGMENT_BYTES: usize = 8 * MIB;
/// Largest segment that is read. It limits how much memory a damaged file can make us allocate.
pub const MAX_SEGMENT_BYTES: usize = 8 * SEGMENT_BYTES;
/// Zeros that are written and synced at once while a segment is prepared. A batch in the meantime waits only for these.
pub const PREPARE_STEP_BYTES: usize = 256 * KIB;
/// Largest batch for one sync. A larger entry is a batch by itself.
pub const BATCH_BYTES: usize = 4 * MIB;
/// Largest encoded entry: the largest value, its key and its frame.
pub const MAX_ENTRY: usize = MAX_VALUE_CEILING + 2 * MIB;
/// Segments that are kept for reuse after a purge. The others are removed.
pub const SPARE_SEGMENTS: usize = 2;
/// Pause before the next attempt to write to a full disk.
pub const FULL_DISK_RETRY: Duration = Duration::from_millis(500);

// --- The checkpoint --------------------------------------------------------------------------------------------------

/// A checkpoint begins after this many bytes of log. This limits the log's memory and disk space, and a restart's time.
pub const CHECKPOINT_LOG_BYTES: u64 = 32 * MIB as u64;
/// A checkpoint begins this long after the last one if there were writes since. `raft_snapshot_interval` changes it.
pub const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(30);
/// Bytes of log that are kept before the checkpoint, for followers that lag. `raft_trailing_logs` can reduce it.
pub const KEEP_LOG_BYTES: u64 = 8 * MIB as u64;
/// With a longer log, writes are refused: it means that checkpoints fail.
pub const MAX_LOG_BYTES: u64 = 256 * MIB as u64;
/// Longest key of a row, in bytes. fjall accepts 64 KiB, and the checkpoint needs a few bytes for itself.
pub const MAX_CHECKPOINT_KEY: usize = 32 * KIB;
/// Cache of the checkpoint's database, in bytes. A checkpoint is read once, from start to end, so more would not help.
pub const CHECKPOINT_CACHE_BYTES: u64 = MIB as u64;
/// Files that the checkpoint's database keeps open. Each has 64 MiB, so any state that fits in memory needs fewer.
pub const CHECKPOINT_OPEN_FILES: usize = 64;
/// Block size of the checkpoint's files, in bytes. Large, because loading reads all blocks in order.
pub const CHECKPOINT_BLOCK_BYTES: u32 = 32 * KIB as u32;
/// How often the server compares the length of the log with [`CHECKPOINT_LOG_BYTES`].
pub const CHECKPOINT_POLL: Duration = Duration::from_millis(200);
/// Pause after a failed checkpoint.
pub const CHECKPOINT_RETRY: Duration = Duration::from_secs(1);

// --- Backups ---------------------------------------------------------------------------------------------------------

/// Largest backup before compression. A restore accepts as much.
pub const MAX_ARCHIVE: u64 = MAX_RESTORE;
/// Largest of the small files in a backup. The description of [`MAX_SERVERS`] servers takes some tens of KiB.
pub const MAX_ARCHIVE_META: u64 = MIB as u64;
/// Largest backup after compression. Saving and restoring both need it in memory. Saving fails already if it is larger.
pub const MAX_SNAPSHOT_UPLOAD: usize = 1024 * MIB;
/// How long the transfer of a backup may take. The largest one needs this time at 300 KB/s.
pub const SNAPSHOT_TIME: Duration = Duration::from_secs(3600);
/// Bytes per second that the upload of a backup needs on average. Half of what the largest one needs to arrive in time.
pub const UPLOAD_RATE: u64 = 150_000;
/// How long a backup or a restore waits until this node has finished another one.
pub const SNAPSHOT_TURN: Duration = Duration::from_secs(60);

// --- Agreement -------------------------------------------------------------------------------------------------------

/// Time between heartbeats of the leader at `raft_multiplier` 1. Longer than the usual pause of a disk.
pub const HEARTBEAT: Duration = Duration::from_millis(100);
/// Election timeouts are random, between this and twice this, at `raft_multiplier` 1. They begin when the leader's
/// lease ends, which is twice this after its last message. So a follower waits for 1.05 to 1.4 s, which is more than
/// ten heartbeats, and writes continue within 1.5 s after the leader has failed.
pub const ELECTION: Duration = Duration::from_millis(350);
/// Consul's range for `performance.raft_multiplier`.
pub const RAFT_MULTIPLIER: std::ops::RangeInclusive<u32> = 1..=10;

/// Servers of one cluster. It limits how much we remember from a list of servers.
pub const MAX_SERVERS: usize = 64;
/// Longest name and longest address of a server in a message from another server, in bytes.
pub const MEMBER_TEXT: usize = 256;
/// Entries in one append message. openraft's own default is lower.
pub const APPEND_ENTRIES: usize = 1024;
/// Bytes of entries in one append message. A larger entry is a message by itself.
pub const APPEND_BYTES: usize = MIB;
/// Append messages that a follower has not answered yet. Further ones wait.
pub const APPENDS_IN_FLIGHT: usize = 64;
/// How long a follower may take to answer an append message. Longer than a disk can pause.
pub const APPEND_WAIT: Duration = Duration::from_secs(5);
/// Bytes of one chunk of a snapshot. A larger row is a chunk by itself.
pub const SNAPSHOT_CHUNK: usize = MIB;
/// Bytes of a snapshot that are encoded before the network takes them.
pub const SNAPSHOT_WINDOW: usize = 64 * MIB;
/// How long the transfer of a snapshot may make no progress.
pub const SNAPSHOT_WAIT: Duration = Duration::from_secs(20);
/// How long a server may take to store a whole snapshot.
pub const SNAPSHOT_INSTALL: Duration = Duration::from_secs(600);
/// How long a request is repeated with the same request id until its outcome is known. Far below half of
/// [`REQUEST_MEMORY`], and below [`CLIENT_PATIENCE`].
pub const FORWARD_WAIT: Duration = Duration::from_secs(17);
/// Pause before a request is sent to the leader again.
pub const FORWARD_RETRY: Duration = Duration::from_millis(25);
/// How long another server may take to answer a question about the cluster.
pub const GREETING_WAIT: Duration = Duration::from_secs(3);
/// How long a server remembers the answers to its greetings. This covers a few rounds of greetings.
pub const GREETING_MEMORY: Duration = Duration::from_secs(10);
/// Pause between rounds of greetings while any server answers.
pub const GREETING_PAUSE: Duration = Duration::from_millis(500);
/// Pause before a change of the membership is repeated.
pub const MEMBERSHIP_RETRY: Duration = Duration::from_millis(200);
/// After this time without a leader, a member asks to join again, because it may have been removed while it was away.
/// Longer than an election.
pub const LOST: Duration = Duration::from_secs(5);
/// How long a change of the membership may take.
pub const MEMBERSHIP_WAIT: Duration = Duration::from_secs(15);
/// How often servers tell each other what they remember about the members. What a member has acknowledged since then,
/// only its leader knows.
pub const RECALL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a server may take to answer that. The next round begins when all have answered, or after this time.
pub const RECALL_WAIT: Duration = Duration::from_secs(1);
/// How often a server stores what it remembers about the members, if it has changed.
pub const RECALL_KEEP: Duration = Duration::from_secs(10);
/// Servers compare their states after every this many entries. Computing a digest costs a part of what an entry costs.
pub const DIGEST_STRIDE: u64 = 64;
/// Digests that a server remembers. They cover the last 262,144 entries, which are some seconds of the fastest writers.
pub const DIGEST_MARKS: usize = 4_096;
/// If servers differ and no majority agrees, a server logs this once in so many comparisons.
pub const DIGEST_COMPLAINT: u64 = 60;
/// How long a leader waits until the server that it has chosen as the next leader leads.
pub const HAND_OVER_WAIT: Duration = Duration::from_secs(3);

// --- Recovery from a lost majority -----------------------------------------------------------------------------------

/// A recovery delays all locks by at least this. It covers unknown sessions with a TTL of up to 30 s, and gives the
/// holders of sessions without a TTL the time to notice.
pub(crate) const MIN_RECOVERY_DELAY: Duration = Duration::from_secs(60);
/// The longest delay of all locks: the life of the longest session, and its lock-delay.
pub(crate) const MAX_RECOVERY_DELAY: Duration = MAX_SESSION_TTL.saturating_mul(2).saturating_add(MAX_LOCK_DELAY);
/// How often the leader writes an entry while all locks are delayed.
pub(crate) const RECOVERY_TICK: Duration = Duration::from_secs(1);
/// How long a server waits for the others in `peers.json`. An operator starts them one after the other.
pub(crate) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30 * 60);

// --- Between nodes ---------------------------------------------------------------------------------------------------

/// Largest datagram, in bytes: 64 KiB without the headers of IPv4 and UDP. Most networks split datagrams above about
/// 1,400 bytes, and one lost part loses the whole datagram.
pub const MAX_DATAGRAM: usize = 65_507;
/// Largest body of one frame, in bytes: an encoded entry with its envelope. A snapshot takes many frames.
pub const RPC_BODY: usize = 8 * MIB;
/// A body up to this size is copied next to its head. A larger one is written from where it is.
pub const RPC_COPIED_BODY: usize = KIB;
/// Bytes that each connection reads at once while frames are small.
pub const RPC_READ_BUFFER: usize = 16 * KIB;
/// How long the body of a frame may take once there is room for it. No caller waits longer for an answer.
pub const RPC_FRAME: Duration = Duration::from_secs(20);
/// Queued frames in each direction of a connection. One write can send all of them.
pub const RPC_QUEUE_FRAMES: usize = 256;
/// Queued bytes in each direction of a connection. Two of the largest frames, so that one waits while one is written.
pub const RPC_QUEUE_BYTES: usize = 2 * RPC_BODY;
/// Calls in flight on one connection. Further calls wait at the client. Forwarded blocking queries count, too.
pub const RPC_IN_FLIGHT: usize = 16_384;
/// Calls from the other servers of the cluster that a node handles at once. The answer to further ones is "later".
pub const RPC_CALLS: usize = 65_536;
/// Bytes of those calls. The answer to further ones is "later".
pub const RPC_CALL_BYTES: usize = 256 * MIB;
/// Calls from all other peers that a node handles at once. The answer to further ones is "later".
pub const RPC_STRANGER_CALLS: usize = 32_768;
/// Bytes for all other peers together, once for each of these: incoming frames, running calls, outgoing answers.
pub const RPC_STRANGER_BYTES: usize = 64 * MIB;
/// Longest error message between nodes, in bytes.
pub const RPC_ERROR_TEXT: usize = 4 * KIB;
/// Connections of all peers except the other servers of the cluster. The largest known clusters have a few thousand
/// clients, each with one or two connections.
pub const RPC_CONNECTIONS: usize = 8_192;
/// Connections from one address. Many clients can share an address, but no address may take all connections.
pub const RPC_CONNECTIONS_PER_ADDRESS: usize = 1_024;
/// Connections of one peer: calls and a few streams. Doubled, because it takes [`RPC_SILENCE`] to notice a lost one.
pub const RPC_CONNECTIONS_PER_PEER: usize = 32;
/// Connections with an unfinished handshake. If there are more, the oldest is closed.
pub const RPC_HANDSHAKES: usize = 256;
/// How long a client tries to connect, including the handshake. A lost SYN is repeated after one second.
pub const RPC_CONNECT: Duration = Duration::from_secs(3);
/// How long a server waits for the handshake of a new connection.
pub const RPC_HANDSHAKE: Duration = Duration::from_secs(3);
/// A side that has sent nothing for this long sends a ping.
pub const RPC_PING: Duration = Duration::from_secs(2);
/// A peer that has sent nothing for this long is gone. It has missed three pings.
pub const RPC_SILENCE: Duration = Duration::from_secs(7);
/// A peer that accepts no data for this long is disconnected. Longer than a disk can pause.
pub const RPC_STALL: Duration = Duration::from_secs(20);
/// First pause after a failed connection. Each further failure doubles it, up to [`RPC_BACKOFF_CAP`].
pub const RPC_BACKOFF_FIRST: Duration = Duration::from_millis(50);
/// Longest pause between attempts to connect. A node that returns is noticed within this time.
pub const RPC_BACKOFF_CAP: Duration = Duration::from_secs(1);
/// How long a finished stream waits until the peer has read its end, and a lost stream until its handler has noticed.
pub const RPC_LINGER: Duration = Duration::from_secs(2);
/// Pause after a failed accept. The usual reason is a lack of open files.
pub const RPC_ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How long a connection continues after its key was removed. Longer than any request takes ([`FORWARD_WAIT`]).
pub const OLD_KEY_GRACE: Duration = Duration::from_secs(20);
/// How often the log mentions connections from nodes without our key.
pub const KEYLESS_LOG_PAUSE: Duration = Duration::from_secs(10);
/// Peers that a pool remembers. The least recently used one is forgotten first.
pub const RPC_POOL: usize = 4_096;

// --- Configuration ---------------------------------------------------------------------------------------------------

/// Largest configuration file that is read.
pub const MAX_CONFIG_FILE: u64 = 16 * MIB as u64;
/// Files read from one configuration directory.
pub const MAX_CONFIG_FILES: usize = 10_000;

// --- Log lines -------------------------------------------------------------------------------------------------------

/// The same message of a library is logged only once in this time.
pub const LIBRARY_LOG_PAUSE: Duration = Duration::from_secs(10);
/// Clients that follow the log of an agent at the same time (`quorate monitor`). People do this, not programs.
pub const LOG_READERS: usize = 8;
/// Lines that wait for such a client. A burst fits. If the client is too slow, it loses further lines.
pub const LOG_READER_LINES: usize = 512;
/// After this time without a log line, the reader gets a line that says so. Shorter than the idle timeouts of proxies.
pub const LOG_SILENCE: Duration = Duration::from_secs(45);

// --- The client and the command line ---------------------------------------------------------------------------------

/// How long the client tries to connect.
pub const CLIENT_CONNECT: Duration = Duration::from_secs(5);
/// How long the client waits for an answer. Longer than a server waits for a leader and then for the outcome.
pub const CLIENT_PATIENCE: Duration = Duration::from_secs(30);
/// How long the client waits for the reason why a connection has ended.
pub const CLIENT_CAUSE: Duration = Duration::from_millis(100);
/// Largest answer that the client accepts. A much larger list of keys is a mistake.
pub const CLIENT_REPLY: usize = 1024 * MIB;
/// Largest standard input or file that a command reads as data. Only `kv import` needs more than the size of a value.
pub const MAX_INPUT: usize = 1024 * MIB;
/// How long a node may take to stop after a signal. Then the process ends. Consul's number.
pub const LEAVE_WAIT: Duration = Duration::from_secs(15);
/// How long a stopping node tries to leave its cluster. The rest of [`LEAVE_WAIT`] is for all other steps.
pub const LEAVE_TRIES: Duration = Duration::from_secs(10);
/// TTL of the session for a client's lock, if the client names none. Consul's default.
pub const LOCK_TTL: Duration = Duration::from_secs(15);
/// A TTL has this many parts. A renewal begins after two parts, and each attempt may take one part. So two attempts can
/// fail before only a third of the lease is left, which is when the locked program is asked to stop.
pub const LEASE_PARTS: u32 = 6;
/// Longest pause before a failed request for a lock is repeated. Shorter for short leases.
pub const LOCK_RETRY: Duration = Duration::from_millis(250);
/// How long one request waits for a lock before the client repeats it and keeps its place. Below proxies' idle
/// timeouts.
pub const LOCK_TURN: Duration = Duration::from_secs(30);
/// How long a client tries to release a lock. If that fails, the session ends by itself.
pub const LOCK_FAREWELL: Duration = Duration::from_secs(5);
/// Time between SIGTERM and SIGKILL for a program that runs under a lock. Shorter for short leases. Consul's default.
pub const LOCK_STOP: Duration = Duration::from_secs(5);
/// The program is killed this long before the end of the lease. Longer than a busy machine keeps a process waiting.
pub const LOCK_KILL_MARGIN: Duration = Duration::from_millis(500);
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

/// Longest line of the event stream that the client accepts. The deletion of a prefix names all keys in one line, with
/// their values if the client asked for them.
pub const STREAM_LINE: usize = 256 * MIB;
/// An event stream without data for this long is lost. An idle one would have sent three bookmarks.
pub const STREAM_SILENCE: Duration = Duration::from_secs(3 * BOOKMARK_INTERVAL.as_secs());
/// First pause before a lost event stream is opened again. Each further failure doubles it, up to [`STREAM_RETRY_CAP`].
pub const STREAM_RETRY: Duration = Duration::from_millis(250);
/// Longest pause before a lost event stream is opened again.
pub const STREAM_RETRY_CAP: Duration = Duration::from_secs(10);
/// How long one blocking query of `quorate watch` waits. A dead connection is noticed within this time.
pub const WATCH_WAIT: Duration = Duration::from_secs(60);
/// Pause of `quorate watch` after a failed query. After n failures in a row it is n² times as long. Consul's number.
pub const WATCH_RETRY: Duration = Duration::from_secs(5);
/// Longest pause of `quorate watch` after a failed query. Consul's number.
pub const WATCH_RETRY_CAP: Duration = Duration::from_secs(180);
/// How long the HTTP handler of a watch may take to answer. Consul's number.
pub const HANDLER_PATIENCE: Duration = Duration::from_secs(10);
/// How long the program of an agent's watch may run, if the watch names no time. It gets no new answers meanwhile.
pub const WATCH_PROGRAM: Duration = Duration::from_secs(10 * 60);
/// Bytes of a failed handler's output in the log.
pub const HANDLER_OUTPUT: usize = 512;
/// Watches of one agent. Each has a connection to the agent, which accepts 200 from one address.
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
/// Largest of the small files beside the log. The largest has the status and the output of all checks of an agent.
pub const SMALL_FILE: usize = 64 * MIB;
/// Open files that are reserved for the log, the checkpoint and the other servers.
pub const FILES_KEPT: usize = 512;
/// Eighths of the remaining open files that connections to the HTTP port may take.
pub const HTTP_FILES: usize = 5;
/// The same for each port that other nodes call: that of a server, and that for gossip.
pub const RPC_FILES: usize = 1;
/// The same for DNS.
pub const DNS_FILES: usize = 1;
/// Bytes of keys and values in the answer of one transaction.
pub const MAX_TXN_ANSWER: usize = 32 * MIB;
/// Bytes of complete answers that clients have not read yet, over all clients.
pub const HELD_ANSWERS: usize = 256 * MIB;
/// How long a large answer waits for room.
pub const HELD_WAIT: Duration = Duration::from_secs(10);
