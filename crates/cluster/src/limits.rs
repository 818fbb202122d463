//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_state::limits::*;
pub use quorate_world::limits::*;

// --- Requests --------------------------------------------------------------------------------------------------------

/// Pause after a failed accept. The usual reason is a lack of open files, which passes when connections end.
pub const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How long a list of members waits for the leader. Short, because people need this list most when there is no leader.
pub const MEMBERS_WAIT: Duration = Duration::from_secs(1);

// --- DNS -------------------------------------------------------------------------------------------------------------

/// Attempts to find a free port if the system chooses it. The port must be free for both UDP and TCP.
pub const DNS_PORT_TRIES: usize = 16;

// --- Access control --------------------------------------------------------------------------------------------------

/// How often a write checks its rights again at least, if they change while it runs.
pub const RIGHTS_TRIES: usize = 4;
/// How long a server tries to confirm rights with its leader, if its own state may answer as well.
pub(crate) const TOKEN_CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the log repeats that a sync lacks a right.
pub const SYNC_WARNING_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// Different warnings of this kind that a server writes in that time.
pub(crate) const SYNC_WARNINGS: usize = 10_000;

// --- Blocking queries ------------------------------------------------------------------------------------------------

/// The budget for blocking queries, event streams and watches, for each 4 GiB of `limits.memory`. Each takes a few
/// kilobytes. The open calls of etcd's API have a budget of the same size.
pub const MAX_WAITS: usize = 100_000;
/// The waits of a store, also of a program that embeds it without budgets. The budget of waits is at most half of it, so
/// that clients never reach it.
pub const MAX_STORE_WAITS: usize = 16_000_000;
/// Recent changes that the watch index remembers. With them, repeating a query of unchanged data costs one comparison.
pub const WATCH_RECENT: usize = 16_384;
/// Services whose last change it remembers beyond those. Each takes about 100 bytes.
pub(crate) const WATCH_SERVICES: usize = 65_536;
/// The most recent changes that a read looks through to save making its answer. The state machine waits meanwhile.
pub const WATCH_SCAN: usize = 2_048;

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
/// The same while gossip lists the server as alive. Its connection may be all that is broken, and is replaced first.
pub(crate) const LIVE_SERVER_SILENCE: Duration = RPC_SILENCE.saturating_add(SILENCE);
/// A leader's time counts against nobody while its majority is this much later than two heartbeats. Well below
/// [`SILENCE`] and [`SUSPICION`], after which a leader that is cut off takes all others for dead.
pub(crate) const MAJORITY_SILENCE: Duration = Duration::from_secs(1);
/// How often the leader compares the catalog with the servers of the cluster.
pub const RECONCILE: Duration = Duration::from_millis(250);
/// How often the leader of a cluster with older servers asks whether they have been upgraded.
pub(crate) const UPGRADE_POLL: Duration = Duration::from_secs(1);
/// How often the leader asks the servers for their versions.
pub const VERSION_POLL: Duration = Duration::from_secs(10);
/// The leader replaces a root certificate when one in so many parts of its life is left.
pub const ROOT_RENEWAL_SHARE: u64 = 10;

// --- Autopilot -------------------------------------------------------------------------------------------------------

/// How often the leader checks the health of the servers.
pub const HEALTH_POLL: Duration = Duration::from_millis(500);
/// After a longer pause between two checks, the leader did not run itself. It forgets what it knew about other servers.
pub const HEALTH_GAP: Duration = Duration::from_secs(3);
/// A server stays healthy if one check within this time found it healthy. So a single late answer does not count.
pub const HEALTH_DOUBT: Duration = Duration::from_millis(1_750);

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
/// While one has waited this long, further writes that would have to wait are refused at once.
pub(crate) const BACKLOG_AGE: Duration = Duration::from_secs(1);
/// How long a write waits for its outcome before the answer is "unknown" (R3).
pub const WRITE_WAIT: Duration = Duration::from_secs(10);
/// How long a request waits for a leader before the answer is `No cluster leader`. Consul's `rpc_hold_timeout`.
pub const LEADER_WAIT: Duration = Duration::from_secs(7);
/// How often a request waits while access control is being turned on. A secondary datacenter can get its own first
/// tokens, and a moment later replace them with a copy that the primary datacenter must confirm.
pub(crate) const TOKEN_WAITS: u8 = 2;
/// How long a write waits on a leader whose lease has lapsed. Between distant servers, the next heartbeat renews it.
pub(crate) const LEASE_WAIT: Duration = Duration::from_secs(1);
/// Pause before a new leader checks again whether it is ready.
pub const LEADER_RETRY: Duration = Duration::from_millis(10);
/// Linearizable reads that wait for the next read-index round. Further reads wait before they join.
pub const READ_QUEUE: usize = 65_536;
/// How long one read-index round may take. That of a follower can wait for two rounds of the leader.
pub const READ_ROUND: Duration = Duration::from_secs(3);
/// How long a linearizable read waits for its read-index round.
pub const READ_WAIT: Duration = Duration::from_secs(10);
/// The rows that raft's thread changes without a pause, which takes some milliseconds. An entry with more is heavy, and
/// another thread applies it.
pub(crate) const APPLY_ROWS: usize = 2_000;
/// So many bytes of an entry count as one row.
pub(crate) const APPLY_ROW_BYTES: usize = 2 * KIB;
/// The commits that can wait for a heavy entry. Each takes a few words, and a full queue would stop the heartbeats.
pub(crate) const APPLY_QUEUE: u64 = 1 << 20;
/// How long a renewal waits for committed entries, before the leader reads ahead whether they concern it.
pub(crate) const APPLY_WAIT: Duration = Duration::from_millis(10);
/// After a longer wait for entries, the renewals that have waited too get this time before their leases expire.
pub(crate) const EXPIRY_GRACE: Duration = Duration::from_millis(50);
/// How long the state before a heavy entry is kept, so that none of its readers is the one who frees its rows.
pub(crate) const RETIRED_STATE: Duration = Duration::from_secs(2);
/// The nodes that the leader compares with the members in one step, and the pause before the next step.
pub(crate) const HOSTS_AT_ONCE: usize = 128;
pub(crate) const HOSTS_PAUSE: Duration = Duration::from_millis(10);

// --- The state -------------------------------------------------------------------------------------------------------

/// The revisions that a restore leaves to other writes, for each of its parts but the first.
pub(crate) const RESTORE_HEADROOM: u64 = 4_096;
/// Pause before a failed step of a restore is repeated.
pub const RESTORE_RETRY: Duration = Duration::from_millis(100);

// --- The log ---------------------------------------------------------------------------------------------------------

/// Size of a log segment on disk. `raft_logstore.wal.segment_size_mb` changes it. Half of Consul's default, because an
/// empty log already has two segments, and two more are kept for reuse.
pub const SEGMENT_BYTES: usize = 32 * MIB;
/// Largest segment that is read. It limits how much memory a damaged file can make us allocate.
pub const MAX_SEGMENT_BYTES: usize = 8 * SEGMENT_BYTES;
/// Largest record in a log with small segments. One that is larger than a segment gets a segment of its own.
pub(crate) const MAX_LOG_RECORD: usize = crate::codec::MAX_SEALED + KIB;
/// Zeros that are written and synced at once while a segment is prepared. A batch in the meantime waits only for these.
pub const PREPARE_STEP_BYTES: usize = 256 * KIB;
/// Largest batch for one sync. A larger entry is a batch by itself.
pub const BATCH_BYTES: usize = 4 * MIB;
/// Bytes of evicted entries that are read from the disk at once. A larger batch is read whole.
pub(crate) const LOG_EXTENT_BYTES: u64 = 256 * KIB as u64;
/// Segments that are kept for reuse after a purge. The others are removed.
pub const SPARE_SEGMENTS: usize = 2;
/// Pause before the next attempt to write to a full disk.
pub const FULL_DISK_RETRY: Duration = Duration::from_millis(500);

// --- The checkpoint --------------------------------------------------------------------------------------------------

/// A checkpoint begins after this many bytes of log. This limits the log's memory and disk space, and a restart's time.
pub const CHECKPOINT_LOG_BYTES: u64 = 32 * MIB as u64;
/// A checkpoint begins this long after the last one if there were writes since. `raft_snapshot_interval` changes it.
pub const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(30);
/// Bytes of log that stay in memory after a checkpoint, for followers that lag. `raft_trailing_logs` can reduce it.
pub const KEEP_LOG_BYTES: u64 = 8 * MIB as u64;
/// Bytes of log that a leader keeps for a follower that answers, even if it makes no progress.
pub(crate) const FOLLOWER_LOG_BYTES: u64 = 48 * MIB as u64;
/// The log on disk may be this many times the size of the state. The writes during the transfer of a snapshot are smaller
/// than the state if the link is faster than they are. The rest is for the time that the follower needs to store it.
pub(crate) const RETAINED_LOG_FACTOR: u64 = 4;
/// The log on disk may have this size however small the state is.
pub(crate) const RETAINED_LOG_BYTES: u64 = 1024 * MIB as u64;
/// A follower counts as catching up for this long after its last progress. It outlasts a lost connection.
pub(crate) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);
/// With more log in memory, writes are refused: it means that checkpoints fail. A follower takes twice as much.
pub const MAX_LOG_BYTES: u64 = 256 * MIB as u64;
/// The longest delay of a part of a restore while the log is half that full. Far below [`RESTORE_PATIENCE`].
pub(crate) const BULK_WRITE_DELAY: Duration = Duration::from_secs(2);
/// Cache of the checkpoint's database, in bytes. A checkpoint is read once, from start to end, so more would not help.
pub const CHECKPOINT_CACHE_BYTES: u64 = MIB as u64;
/// Files that the checkpoint's database keeps open. It opens further ones for each read.
pub const CHECKPOINT_OPEN_FILES: usize = 64;
/// Each checkpoint adds a run of sorted files, and this many runs are merged. A merge delays its checkpoint, so it is
/// rare: a server under full load has written as much as the default quota by then.
pub(crate) const CHECKPOINT_MERGE_RUNS: usize = 64;
/// A failed merge is repeated after this many checkpoints, because each attempt can fill the disk for a moment.
pub(crate) const CHECKPOINT_MERGE_RETRY_RUNS: usize = 8;
/// With this many runs, a checkpoint fails unless they can be merged. fjall's format ends at 255, and a merge opens a
/// file of each run.
pub(crate) const CHECKPOINT_MAX_RUNS: usize = 128;
/// Size of the files that a merge of all runs writes, in bytes. fjall's size for all other files.
pub(crate) const CHECKPOINT_TABLE_BYTES: u64 = 64 * MIB as u64;
/// How often the lock of the checkpoint's database is tried. Its last user may be about to close it.
pub(crate) const CHECKPOINT_LOCK_RETRIES: usize = 3;
/// Pause between these attempts.
pub(crate) const CHECKPOINT_LOCK_PAUSE: Duration = Duration::from_millis(100);
/// Block size of the checkpoint's files, in bytes. Large, because loading reads all blocks in order.
pub const CHECKPOINT_BLOCK_BYTES: u32 = 32 * KIB as u32;
/// How often the server compares the length of the log with [`CHECKPOINT_LOG_BYTES`].
pub const CHECKPOINT_POLL: Duration = Duration::from_millis(200);
/// Pause after a failed checkpoint.
pub const CHECKPOINT_RETRY: Duration = Duration::from_secs(1);

// --- Agreement -------------------------------------------------------------------------------------------------------

/// Time between heartbeats of the leader at `raft_multiplier` 1. Longer than the usual pause of a disk.
pub const HEARTBEAT: Duration = Duration::from_millis(100);
/// Election timeouts are random, between this and twice this, at `raft_multiplier` 1. They begin when the leader's
/// lease ends, which is twice this after its last message. So a follower waits for 1.05 to 1.4 s, which is more than
/// ten heartbeats, and writes continue within 1.5 s after the leader has failed.
pub const ELECTION: Duration = Duration::from_millis(350);
/// How long a follower votes for nobody after a message that requests a lease. Three heartbeats, and below [`ELECTION`]. It
/// does not grow with `raft_multiplier`, in which servers can differ.
pub(crate) const READ_LEASE: Duration = Duration::from_millis(300);
/// How long a leader that refuses connections must also be silent before it is replaced. A firewall can refuse them for a leader
/// that lives. It does not grow with `raft_multiplier`, in which servers can differ.
pub(crate) const FAILOVER_SILENCE: Duration = Duration::from_millis(170);
/// So a leader calls its data current for this long after a majority has followed it. Less, because clocks drift.
pub(crate) const LEADER_FRESHNESS: Duration = Duration::from_millis(160);
/// How long a follower tries to replace a leader that refuses connections, before it leaves that to its timers.
pub(crate) const FAILOVER: Duration = Duration::from_millis(500);
/// The pause between these attempts is between this and twice this.
pub(crate) const FAILOVER_RETRY: Duration = Duration::from_millis(15);
/// How often a follower tries the port of a leader whose connection has ended.
pub(crate) const FAILOVER_PROBES: usize = 4;
/// How long the answer to a heartbeat may take, at `raft_multiplier` 1. Far above a round trip of 300 ms. A follower has
/// one open heartbeat at a time, so this and [`HEARTBEAT`] must fit into the leader's lease, which is twice [`ELECTION`].
pub(crate) const HEARTBEAT_TIMEOUT: Duration = Duration::from_millis(500);
/// How long the answer to a vote may take, at `raft_multiplier` 1. It includes a sync of the voter.
pub(crate) const VOTE_TIMEOUT: Duration = Duration::from_secs(1);
/// A leader stops its heartbeats after this time without a majority, at `raft_multiplier` 1. Above the longest gap
/// between two answers that arrive in time.
pub(crate) const QUORUM_LOSS: Duration = Duration::from_millis(1_500);
/// For how long, and for how long it then tries again. An election among distant servers fits into it.
pub(crate) const QUORUM_LOSS_PAUSE: Duration = Duration::from_millis(2_500);
/// A server lags if its state can be older than this and two leases of a leader.
pub(crate) const LAG: Duration = Duration::from_secs(2);
/// How often a server checks whether it is fit to lead, and whether it lags.
pub(crate) const FITNESS_POLL: Duration = Duration::from_millis(250);
/// A server is not fit to lead if a write of its log takes this long.
pub(crate) const SLOW_SYNC: Duration = Duration::from_secs(2);
/// How long that counts if no other write follows.
pub(crate) const SLOW_SYNC_MEMORY: Duration = Duration::from_secs(10);
/// A leader hands over only if its disk stays that slow for this long, because a busy disk has single slow writes.
pub(crate) const SLOW_SYNC_GRACE: Duration = Duration::from_secs(2);
/// A slow leader hands over only to servers whose slowest recent write was this many times quicker.
pub(crate) const SUCCESSOR_SPEEDUP: u32 = 4;
/// A quicker write keeps no server from succeeding a leader: [`SLOW_SYNC`] divided by [`SUCCESSOR_SPEEDUP`].
pub(crate) const BUSY_SYNC: Duration = Duration::from_millis(500);
/// How long a slower one does. Above [`SLOW_SYNC_MEMORY`], so that the leader forgets a common stall first.
pub(crate) const BUSY_SYNC_MEMORY: Duration = Duration::from_secs(12);
/// While a write of its log has waited this long, a server is no successor. It is below [`SLOW_SYNC`], because a follower
/// begins a write later than its leader: if all disks stall together, the leader must stay.
pub(crate) const SUCCESSOR_STALL: Duration = Duration::from_secs(1);
/// While a write of the log has waited this long, a server accepts no more entries.
pub(crate) const DISK_STALL: Duration = Duration::from_secs(5);
/// After this time it takes no part in raft at all, so that no messages pile up behind the write.
pub(crate) const DISK_HALT: Duration = Duration::from_secs(60);
/// A leader hands over if an entry is not committed in this time, because its own network may be the cause.
pub(crate) const COMMIT_STALL: Duration = Duration::from_secs(5);
/// Unless it commits this many bytes in a second meanwhile. Then the entry only waits behind others.
pub(crate) const OVERLOAD_COMMIT_RATE: u64 = 512 * KIB as u64;
/// A forwarded write has stalled after this time. Far above two round trips and a sync.
pub(crate) const FORWARD_STALL: Duration = Duration::from_secs(3);
/// How long a server then avoids its link to that leader.
pub(crate) const FORWARD_STALL_MEMORY: Duration = Duration::from_secs(15);
/// How often a leader asks the voters whether their writes stall.
pub(crate) const FITNESS_SURVEY: Duration = Duration::from_secs(2);
/// A server hands over because of its network at most once in this time, because all servers may be equally slow.
pub(crate) const RESIGNATION_PAUSE: Duration = Duration::from_secs(60);
/// Consul's range for `performance.raft_multiplier`.
pub const RAFT_MULTIPLIER: std::ops::RangeInclusive<u32> = 1..=10;
/// Servers of one cluster. It limits how much we remember from a list of servers.
pub const MAX_SERVERS: usize = 64;
/// Longest name and longest address of a server in a message from another server, in bytes.
pub const MEMBER_TEXT: usize = 256;
/// Entries in one append message.
pub const APPEND_ENTRIES: usize = 1024;
/// Bytes of entries in one append message. A larger entry is a message by itself.
pub const APPEND_BYTES: usize = MIB;
/// Up to this size, the first entries for a follower go as a call. Heartbeats wait behind it.
pub(crate) const APPEND_CALL_BYTES: usize = 16 * KIB;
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
/// [`REQUEST_MEMORY`], and below `CLIENT_PATIENCE`.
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
/// Unused: the register of problems limits the log.
pub const DIGEST_COMPLAINT: u64 = 60;
/// How long a leader waits until the server that it has chosen as the next leader leads.
pub const HAND_OVER_WAIT: Duration = Duration::from_secs(3);

// --- Recovery from a lost majority -----------------------------------------------------------------------------------

/// How long a server waits for the others in `peers.json`. An operator starts them one after the other.
pub(crate) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// The pause between the two times that a recovery looks for the lost servers. One of them may have just recovered the
/// cluster itself, and does not listen between that and its normal start.
pub(crate) const RECOVERY_RECHECK: Duration = Duration::from_secs(2);

// --- Between nodes ---------------------------------------------------------------------------------------------------

/// Largest body of one frame, in bytes: an encoded entry with its envelope. A snapshot takes many frames.
pub const RPC_BODY: usize = 16 * MIB;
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
/// Connections of all peers except the other servers of the cluster, however little memory a node has.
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
/// Unused: the register of problems limits the log.
pub const KEYLESS_LOG_PAUSE: Duration = Duration::from_secs(10);
/// Peers that a pool remembers. The least recently used one is forgotten first.
pub const RPC_POOL: usize = 4_096;

// --- The client and the command line ---------------------------------------------------------------------------------

/// How long a stopping node tries to leave its cluster. The rest of `LEAVE_WAIT` is for all other steps.
pub const LEAVE_TRIES: Duration = Duration::from_secs(10);
/// After a failed leave, a server that is stopping has this long before it would join again.
pub(crate) const REJOIN_PAUSE: Duration = Duration::from_secs(30);
/// Largest of the small files beside the log. The largest has the status and the output of all checks of an agent.
pub const SMALL_FILE: usize = 64 * MIB;
/// The same for each port that other nodes call: that of a server, and that for gossip.
pub const RPC_FILES: usize = 1;

// --- Forwarding ------------------------------------------------------------------------------------------------------

/// How long a node of the catalog may be unknown to a leader before it counts as failed. A new leader learns of all
/// members by gossip within this time.
pub const UNKNOWN_NODE_GRACE: Duration = Duration::from_secs(60);
/// The same if nothing listens for gossip at its address. With an election and the probe, it is within N1's 15 s.
pub(crate) const ABSENT_NODE_GRACE: Duration = Duration::from_secs(8);

// --- Gossip ----------------------------------------------------------------------------------------------------------

/// The port for gossip. Consul uses the same.
pub const GOSSIP_PORT: u16 = 8301;
/// The port for other datacenters. Consul uses the same for its gossip.
pub const WAN_PORT: u16 = 8302;
/// The port for servers. Consul uses the same.
pub const SERVER_PORT: u16 = 8300;
/// How often a server measures the round trip to each server of the WAN pool, and asks for its cluster.
pub(crate) const SURVEY_PERIOD: Duration = Duration::from_secs(3);
/// How long a failed node is remembered, so that it can return. Consul's default (`reconnect_timeout`).
pub const RECONNECT: Duration = Duration::from_secs(72 * 60 * 60);
/// How often a node probes another one. The other times of this section depend on this one.
pub const PROBE_PERIOD: Duration = Duration::from_secs(1);
/// How long a node waits for the answer before other nodes probe for it. Far above a round trip in a datacenter.
pub const ALIVE_ANSWER: Duration = Duration::from_millis(400);
/// How long a suspected node has to answer before it counts as failed, among up to ten nodes. So a machine must not
/// pause for longer.
pub const SUSPICION: Duration = Duration::from_secs(4);
/// The same in probe intervals: the default of `gossip_lan.suspicion_mult`.
pub(crate) const SUSPICION_MULT: u32 = (SUSPICION.as_millis() / PROBE_PERIOD.as_millis()) as u32;
/// To how many members a node sends news at a time. Consul's default (`gossip_lan.gossip_nodes`).
pub(crate) const GOSSIP_FANOUT: u32 = 3;
/// How often a node sends each piece of news. Enough for thousands of nodes to receive it almost certainly.
pub(crate) const GOSSIP_TRANSMISSIONS: u8 = 15;
/// Least time that a probe over TCP gets, with its handshakes.
pub(crate) const TCP_PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Probes over TCP that a node makes at once. A rack that loses its power takes one round.
pub(crate) const TCP_PROBES: usize = 128;
/// A node detects a failure within this many timeouts of a suspicion (N1).
pub(crate) const DETECTION_SUSPICIONS: u32 = 4;
/// How long a member has to answer when its id appears at another address. Below [`EXCHANGE_WAIT`], which includes it.
pub(crate) const ID_PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// Longest time between two attempts of a node without a server to reach members that it remembers.
pub(crate) const SEARCH_PERIOD: Duration = Duration::from_secs(3);
/// The most recent servers, which each of these attempts includes. Few clusters have more voters.
pub(crate) const SEARCHED_SERVERS: usize = 5;
/// Records of members that have failed or left, also of removed ones. The oldest is dropped first.
pub(crate) const GOSSIP_DEPARTURES: usize = MAX_MEMBERS;
/// How often a node sends news, while it has any.
pub const GOSSIP_PERIOD: Duration = Duration::from_millis(200);
/// How often a node contacts failed nodes, in case only the network had failed.
pub const CALL_BACK: Duration = Duration::from_secs(10);
/// Longest time between two full exchanges of a node's knowledge with another node. The shortest is half of it.
pub const EXCHANGE_PERIOD: Duration = Duration::from_secs(30);
/// The same for the first exchange after the start. It doubles until it is [`EXCHANGE_PERIOD`].
pub const FIRST_EXCHANGE: Duration = Duration::from_secs(3);
/// How long a full exchange may take.
pub const EXCHANGE_WAIT: Duration = Duration::from_secs(5);
/// How many times a leaving node sends the news that it leaves.
pub const LEAVE_REPEATS: usize = 3;
/// Largest datagram of gossip. It fits into one packet in nearly every network.
pub const GOSSIP_DATAGRAM: usize = 1400;
/// Nodes that a node can know, however little memory it has.
pub const GOSSIP_MEMBERS: usize = 20_000;
/// It can know one for this much of its memory.
pub(crate) const MEMORY_PER_MEMBER: u64 = 12 * KIB as u64;
/// The most with any memory, because a full exchange is one frame of [`RPC_BODY`].
pub(crate) const MAX_MEMBERS: usize = 80_000;
/// Gossip shares its thread with raft. It pauses after so many updates of an exchange, and with more members than this
/// after each datagram.
pub(crate) const GOSSIP_STEP: usize = 256;
/// Longest name, datacenter or version of a node, in bytes. Three of them fit into a datagram.
pub const CARD_TEXT: usize = 255;
/// Nodes that a node joins at once, and addresses that it stores for its next start.
pub const JOINED_AT_ONCE: usize = 32;
/// Pause between a change of the members and storing their addresses.
pub const KNOWN_PAUSE: Duration = Duration::from_secs(5);
/// Keys of a datacenter at a time. Usually one, or two while it is replaced. Every datagram is tried with all of them.
pub const KEYS: usize = 8;
/// Members that are told about a changed key at once.
pub const KEYS_TOLD_AT_ONCE: usize = 64;
/// First pause after a failed attempt to join. It doubles up to `retry_interval`.
pub(crate) const JOIN_RETRY: Duration = Duration::from_millis(500);
/// UDP counts as blocked if only TCP has answered this many of a node's last 32 probes.
pub(crate) const TCP_ONLY_PROBES: u32 = 8;
/// Members that a node asks for their problems at once, for all its clients together.
pub(crate) const DIAGNOSIS_CALLS: usize = 64;
/// How long it asks them. The command line waits 30 s.
pub(crate) const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(20);
/// The response of one member, in bytes: about 2,000 problems, which is more than its register holds.
pub(crate) const DIAGNOSIS_BYTES: usize = MIB;
/// The problems of all members that are listed. Further ones are only counted.
pub(crate) const DIAGNOSIS_PROBLEMS: usize = 20_000;
/// Keys that a node remembers. It keeps a mark of removed ones, so that no other node can bring them back.
pub const KEY_MARKS: usize = 256;
/// How often a node measures a distance after [`MEASURED_OFTEN`] measurements. Before, it uses [`PROBE_PERIOD`].
pub const MEASURE_PERIOD: Duration = Duration::from_secs(10);
/// After this many measurements, most estimates are within a third of the truth.
pub const MEASURED_OFTEN: u64 = 100;
/// How often a node asks the same node in a row. With one answer, the error of the estimates is three times as large.
pub const MEASURED_IN_A_ROW: usize = 3;
/// How long an answer may take. No gossip network has such round trips.
pub const ROUND_TRIP_WAIT: Duration = Duration::from_secs(1);
/// How long the leader collects coordinates before it writes them.
pub const PLACES_PERIOD: Duration = Duration::from_secs(3);
/// Coordinates in one entry. So the leader can write more than `PLACES_TOLD` in a second.
pub const PLACES_AT_ONCE: usize = 256;
/// Coordinates that wait to be written. Further ones are dropped, and their agents send them again later.
pub const PLACES_WAITING: usize = 20_000;
/// User events that an agent remembers. Consul's number.
pub const EVENTS: usize = 256;
/// Largest user event with all its fields, in bytes. Two fit into a datagram.
pub const EVENT_BYTES: usize = 512;
/// How far one event can advance the clock of events.
pub const EVENT_JUMP: u64 = 1 << 20;

/// The longest time and output of a command that prints the nodes to join.
pub(crate) const JOIN_COMMAND_TIME: Duration = Duration::from_secs(60);
pub(crate) const JOIN_COMMAND_OUTPUT: u64 = 1 << 20;
/// How long a node that cannot be joined has to show that it is a Consul.
pub(crate) const CONSUL_PROBE: Duration = Duration::from_millis(500);
/// How much room a checkpoint may take beyond twice its rows, before it is written anew.
pub const CHECKPOINT_SLACK: u64 = 16 * MIB as u64;

// --- etcd's key space ------------------------------------------------------------------------------------------------

/// Earlier revisions whose keys a server keeps, so that each page of a long list does not undo the history again.
pub(crate) const ETCD_SNAPSHOTS: usize = 16;
/// How long it keeps one that nobody reads. A snapshot holds rows that would be freed otherwise.
pub(crate) const ETCD_SNAPSHOT_IDLE: Duration = Duration::from_secs(30);
/// A revision that is at most this far back is undone at once, on the thread of its request.
pub(crate) const ETCD_NEAR_PAST: usize = 256;
/// Long reads that run at a time. Others wait, at most as long as for a leader.
pub(crate) const ETCD_LONG_READS: usize = 2;
/// Changes that a watch looks at in one turn, and the bytes that it takes. It always finishes a revision.
pub(crate) const ETCD_WATCH_SCAN: usize = 1_000;
pub(crate) const ETCD_WATCH_BYTES: usize = MIB;
/// Events of one revision for one watch, unless `etcd.history_bytes` bounds them. Each watch builds them all at once.
pub(crate) const ETCD_WATCH_EVENTS: usize = 500_000;
/// How soon a call that waits for a lock or observes an election notices a lost right.
pub(crate) const ETCD_RIGHTS_CHECK: Duration = Duration::from_secs(5);
/// The shortest TTL of a lease, in seconds: an election must fit into it. etcd's number.
pub(crate) const MIN_ETCD_TTL: u64 = 2;

// --- The budgets of clients ------------------------------------------------------------------------------------------

/// The budgets here, [`MAX_WAITS`] and [`WATCH_BYTES`] are those of a node with this much memory. `budget::Memory` scales
/// them.
pub(crate) const REFERENCE_MEMORY: u64 = 4096 * MIB as u64;
/// The smallest `limits.memory`. A node with less has the budgets of this much.
pub const MIN_MEMORY: u64 = 256 * MIB as u64;
/// Connections of client agents to one port. Each agent has one or two.
pub(crate) const AGENT_CONNECTIONS: usize = 40_000;
/// Bytes of requests as they arrive.
pub(crate) const REQUEST_BYTES: usize = 128 * MIB;
/// Bytes of decoded requests, and of events that are not encoded yet.
pub(crate) const DECODED_BYTES: usize = 192 * MIB;
/// Bytes of answers that clients have not read yet.
pub const ANSWER_BYTES: usize = 256 * MIB;
/// A larger request is read only after a look at its token.
pub const SMALL_REQUEST: usize = 16 * KIB;
/// Less memory than this counts as a part of its request.
pub const UNCOUNTED_BYTES: usize = 4 * KIB;
/// What each connection may hold of each budget, beside its share: of memory, and of streams and waits.
pub const CONNECTION_ALLOWANCE_BYTES: usize = 64 * KIB;
pub(crate) const CONNECTION_ALLOWANCE: usize = 16;
/// Requests of a connection that wait unread. Their windows must leave a part of the connection's window to the others.
pub const CONNECTION_QUEUE: usize = 48;
/// How long a request waits for room in its client's share.
pub const BUDGET_WAIT: Duration = Duration::from_secs(10);
/// Waiters without room that one release looks at.
pub(crate) const BUDGET_SCAN: usize = 32;
/// The pause after which a waiter looks for room itself doubles from the first value to the second.
pub(crate) const BUDGET_RETRY: Duration = Duration::from_millis(20);
pub(crate) const MAX_BUDGET_RETRY: Duration = Duration::from_secs(1);

// --- What servers agree on -------------------------------------------------------------------------------------------

/// How often a server asks the others for their settings and clocks.
pub(crate) const PROFILE_POLL: Duration = Duration::from_secs(5);
/// The same while no majority answers.
pub(crate) const PROFILE_RETRY: Duration = Duration::from_millis(500);
/// How long it waits for an answer. A new connection to a distant server takes several round trips.
pub(crate) const PROFILE_WAIT: Duration = Duration::from_secs(2);
/// How long an answer counts.
pub(crate) const PROFILE_TTL: Duration = Duration::from_secs(60);
/// The most bytes of a server's settings. Each replicated prefix can be as long as a key.
pub(crate) const PROFILE_BYTES: usize = MIB;
/// The paths that monitoring reads from a table of ZooKeeper's watches while it holds the lock.
pub(crate) const WATCHED_PATHS_PAGE: usize = 1_024;
/// Between two checks whether the cluster still waits for a restore.
pub(crate) const RESTORE_WAIT_POLL: Duration = Duration::from_secs(1);
/// Clocks that differ by less agree. An answer can be as old as [`PROFILE_WAIT`] when it arrives.
pub(crate) const CLOCK_TOLERANCE: Duration = Duration::from_secs(3);
/// A clock that differs by more is reported.
pub const CLOCK_WARNING: Duration = Duration::from_secs(30);
/// A root that begins later than this from now was made with a wrong clock, and is replaced.
pub(crate) const ROOT_TOO_EARLY: Duration = Duration::from_secs(24 * 60 * 60);
/// A clock before this time, the year 2026 in seconds, was never set. It does not replace such a root.
pub(crate) const EARLIEST_TIME: u64 = 1_767_225_600;
/// The cross-signed roots that come with a certificate. Some libraries accept at most six between it and their root.
pub(crate) const CROSS_SIGNED_ROOTS: usize = 5;
/// How long a write is authorized again and again, while the permissions or the folder rules of its own caller keep changing.
pub(crate) const REAUTHORIZE_TIMEOUT: Duration = Duration::from_secs(10);

// --- Folders ---------------------------------------------------------------------------------------------------------

/// Bytes of keys and values in one entry of a push. A larger push is staged in such parts.
pub(crate) const PUSH_PART: usize = MIB;
/// Values up to this size are validated on the thread of their request, unless they have a schema or aliases.
pub(crate) const INLINE_VALIDATION: usize = 4 * KIB;
/// Validations that run on other threads at once, each for another client, and how long one waits behind its client's others.
pub(crate) const VALIDATIONS: usize = 2;
pub(crate) const VALIDATION_WAIT: Duration = Duration::from_secs(10);
/// The memory of one such turn, and what each byte of a value adds to it.
pub(crate) const VALIDATION_MEMORY: usize = 128 * MIB;
pub(crate) const VALIDATION_MEMORY_PER_BYTE: usize = 64;
/// The compiled schemas that a server caches. No schema may be larger.
pub(crate) const SCHEMA_CACHE_BYTES: usize = 64 * MIB;
/// One compiled pattern of a schema. It is enough for `.{1,300000}`.
pub(crate) const MAX_SCHEMA_PATTERN: usize = 16 * MIB;
/// The subschemas of one schema.
pub(crate) const MAX_SUBSCHEMAS: usize = 16_384;
/// How deep a validated value may be nested. The parser of JSON has the same bound.
pub(crate) const MAX_DOCUMENT_DEPTH: usize = 128;
/// The size of a parsed value, with its aliases expanded. A value has at most [`MAX_VALUE_CEILING`].
pub(crate) const MAX_DOCUMENT: usize = 128 * MIB;
/// A key of YAML that is a list or a map, as JSON.
pub(crate) const MAX_COMPOUND_NAME: usize = 4 * KIB;
/// The steps that the aliases and the schema of one value may take.
pub(crate) const VALIDATION_STEPS: usize = 2_000_000;
/// All values of a write share those steps, and each of their bytes adds this many.
pub(crate) const STEPS_PER_BYTE: usize = 16;
/// Subschemas that are applied inside of each other, also by references. Each takes stack.
pub(crate) const MAX_SCHEMA_NESTING: usize = 400;
/// How deep the text of a schema may be nested. Compiling it applies five subschemas of the standard to each level.
pub(crate) const MAX_SCHEMA_DEPTH: usize = 64;
/// Characters of the cause in the refusal of a value.
pub(crate) const MAX_CAUSE: usize = 500;

// --- ZooKeeper's protocol --------------------------------------------------------------------------------------------

/// Bytes of the watches on one server, and of their events. About two million watches fit.
pub(crate) const WATCH_BYTES: usize = 1024 * MIB;
/// What the first watch of a path takes beside that path, and what each further one takes.
pub(crate) const ZOOKEEPER_WATCH_OVERHEAD: usize = 400;
pub(crate) const ZOOKEEPER_SHARED_WATCH: usize = 128;
/// The steps in which a connection is charged.
pub(crate) const ZOOKEEPER_WATCH_STEP: usize = 16 * KIB;
/// The handshakes of one address that have presented no token. ZooKeeper allows an address 60 connections.
pub(crate) const ZOOKEEPER_ANONYMOUS_HANDSHAKES: usize = 64;
/// Beyond that, a session can still be resumed while it has fewer than this.
pub(crate) const ZOOKEEPER_ANONYMOUS_RESUMES: usize = 2;
/// Such a handshake counts at least this long, and for so many addresses.
pub(crate) const ZOOKEEPER_ANONYMOUS_WINDOW: Duration = Duration::from_secs(10);
pub(crate) const ZOOKEEPER_ANONYMOUS_ADDRESSES: usize = 4096;
/// Events that a connection takes before it looks whether its client reads them.
pub(crate) const ZOOKEEPER_EVENTS_AT_ONCE: usize = 64;
/// Renewals in one question to the leader, and how long an open question holds up the next.
pub(crate) const ZOOKEEPER_RENEWALS: usize = 4096;
pub(crate) const ZOOKEEPER_RENEWAL_PAUSE: Duration = Duration::from_millis(50);
/// Bytes that the identities of a client may add to the access lists of one entry.
pub(crate) const ZOOKEEPER_ACL_GROWTH: usize = MIB;
