//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

mod gossip;

use std::time::Duration;

pub use gossip::*;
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

/// User-facing: The `waits` budget: blocking queries, event streams and watches per 4 GiB of `limits.memory`. Each
/// takes a few kilobytes. The open calls of etcd's API have a budget of the same size.
pub const MAX_WAITS: usize = 100_000;
/// Hard limit on waiting queries, even in a program that embeds the store without budgets. The `waits` budget is at
/// most half as large, so clients never reach this limit.
pub const MAX_STORE_WAITS: usize = 16_000_000;
/// Recent changes that a server remembers, so that repeating a query of unchanged data costs one comparison.
pub const WATCH_RECENT: usize = 16_384;
/// Services whose last change a server remembers beyond [`WATCH_RECENT`]. Each takes about 100 bytes.
pub(crate) const WATCH_SERVICES: usize = 65_536;
/// Most recent changes that a read scans to avoid rebuilding its response. The scan blocks the state machine.
pub const WATCH_SCAN: usize = 2_048;

// --- Sessions and locks ----------------------------------------------------------------------------------------------

/// User-facing: Clock drift that leases tolerate (guarantee G1), in parts per million. A working machine drifts far
/// less.
pub const CLOCK_RATE_PPM: u32 = 10_000;
/// A lease is shortened by this margin in addition to clock drift, because times are rounded to milliseconds.
pub const LEASE_MARGIN: Duration = Duration::from_millis(10);
/// User-facing: Shortest TTL of a session. `session_ttl_min` changes it. A session must survive an election, which
/// takes a second.
pub const SESSION_TTL_MIN: Duration = Duration::from_secs(1);
/// Pause before the leader proposes a session's expiry again, if the last attempt was not committed.
pub const EXPIRY_RETRY: Duration = Duration::from_millis(250);
/// Session expiries that can be proposed but uncommitted. After an election, very many can be due at once.
pub const EXPIRIES_IN_FLIGHT: usize = 256;
/// Leases that a leader loads or updates in one step, which takes about a millisecond. Heartbeats and renewals run
/// between the steps.
pub(crate) const LEASES_AT_ONCE: usize = 512;

// --- The catalog -----------------------------------------------------------------------------------------------------

/// A server's liveness check, `serfHealth`, becomes critical after this time without contact, as in Consul on a LAN.
pub const SILENCE: Duration = Duration::from_secs(5);
/// Replaces [`SILENCE`] unless gossip also misses the server, to leave time to replace a broken connection.
pub(crate) const LIVE_SERVER_SILENCE: Duration = RPC_SILENCE.saturating_add(SILENCE);
/// A leader that has not heard from a quorum for two heartbeats plus this time stops timing out other nodes. Well below
/// [`SILENCE`] and [`SUSPICION`], after which a partitioned leader would consider all other nodes dead.
pub(crate) const MAJORITY_SILENCE: Duration = Duration::from_secs(1);
/// How often the leader compares the catalog with the servers of the cluster.
pub const RECONCILE: Duration = Duration::from_millis(250);
/// Catalog nodes that the leader compares with the gossip members in one step, and the pause between steps.
pub(crate) const HOSTS_AT_ONCE: usize = 128;
pub(crate) const HOSTS_PAUSE: Duration = Duration::from_millis(10);
/// How long a catalog node may be missing from gossip before the leader marks it as failed. A new leader learns of all
/// members by gossip within this time.
pub const UNKNOWN_NODE_GRACE: Duration = Duration::from_secs(60);
/// Replaces [`UNKNOWN_NODE_GRACE`] if nothing listens on the node's gossip port. With an election and the probe,
/// detection stays within the 15 s of guarantee N1.
pub(crate) const ABSENT_NODE_GRACE: Duration = Duration::from_secs(8);

// --- Cluster settings and clocks -------------------------------------------------------------------------------------

/// How often the leader asks whether the servers of the previous release have been upgraded.
pub(crate) const UPGRADE_POLL: Duration = Duration::from_secs(1);
/// How often the leader asks the servers for their versions.
pub const VERSION_POLL: Duration = Duration::from_secs(10);
/// How often a server asks the others for their settings and clocks.
pub(crate) const PROFILE_POLL: Duration = Duration::from_secs(5);
/// Replaces [`PROFILE_POLL`] while no quorum responds.
pub(crate) const PROFILE_RETRY: Duration = Duration::from_millis(500);
/// Timeout for fetching a server's settings and clock. Connecting to a distant server takes several round trips.
pub(crate) const PROFILE_WAIT: Duration = Duration::from_secs(2);
/// How long the settings and clock that a server has reported stay valid.
pub(crate) const PROFILE_TTL: Duration = Duration::from_secs(60);
/// The most bytes of a server's settings. Each replicated prefix can be as long as a key.
pub(crate) const PROFILE_BYTES: usize = MIB;
/// Clocks that differ by less count as equal, because a reading can be [`PROFILE_WAIT`] old when it arrives.
pub(crate) const CLOCK_TOLERANCE: Duration = Duration::from_secs(3);
/// A clock that differs from the cluster's time by more than this is reported as a problem.
pub const CLOCK_WARNING: Duration = Duration::from_secs(30);

// --- The service mesh ------------------------------------------------------------------------------------------------

/// The leader rotates a root certificate when the time left is its lifetime divided by this number.
pub const ROOT_RENEWAL_SHARE: u64 = 10;
/// A root certificate whose validity begins further in the future was made with a wrong clock, and is replaced.
pub(crate) const ROOT_TOO_EARLY: Duration = Duration::from_secs(24 * 60 * 60);
/// The start of 2026 in Unix time. An earlier clock was never set, and does not trigger [`ROOT_TOO_EARLY`].
pub(crate) const EARLIEST_TIME: u64 = 1_767_225_600;
/// Cross-signed roots in the chain of a leaf certificate. Some TLS libraries accept at most six intermediates.
pub(crate) const CROSS_SIGNED_ROOTS: usize = 5;

// --- Autopilot -------------------------------------------------------------------------------------------------------

/// How often the leader checks the health of the servers.
pub const HEALTH_POLL: Duration = Duration::from_millis(500);
/// A longer gap between two health polls means that the leader was paused. It then discards the earlier results.
pub const HEALTH_GAP: Duration = Duration::from_secs(3);
/// A server stays healthy if any poll within this time found it healthy, so a single late response is ignored.
pub const HEALTH_DOUBT: Duration = Duration::from_millis(1_750);

// --- Reads and writes ------------------------------------------------------------------------------------------------

/// Bytes of admitted commands that have no response yet. `segment` is the size of a log segment. All of these commands
/// must fit into one segment after the disk has become full, so this is half a segment.
pub const fn admitted_bytes(segment: usize) -> usize {
    segment / 2
}
/// User-facing: Writes that can be in flight at once. Further writes wait for at most [`ADMISSION_WAIT`].
pub const ADMITTED_COMMANDS: usize = 16_384;
/// User-facing: How long a write waits for admission before it is refused with 503.
pub const ADMISSION_WAIT: Duration = Duration::from_secs(5);
/// While a write has waited this long for admission, new writes of its client that would queue behind it are refused at
/// once.
pub(crate) const BACKLOG_AGE: Duration = Duration::from_secs(1);
/// Rows that the admitted writes of one client may change or visit, which takes some tens of milliseconds. A write with
/// more is admitted alone. Small and large writes count separately.
pub(crate) const CLIENT_WORK: usize = 16_000;
/// The admitted writes of all clients together may have this many times [`CLIENT_WORK`]. So a small write, or the expiry of
/// a session, waits for at most this many heavy entries.
pub(crate) const HEAVY_ENTRIES: usize = 4;
/// A write with more bytes, or more rows, is *large*. Large writes have their own queues, so small ones pass them.
pub(crate) const SMALL_WRITE_BYTES: usize = 16 * KIB;
pub(crate) const SMALL_WRITE_ROWS: usize = 64;
/// User-facing: Timeout of a write. The outcome is then reported as unknown (guarantee R3).
pub const WRITE_WAIT: Duration = Duration::from_secs(10);
/// User-facing: How long a request waits for a leader before it fails with `No cluster leader`. Consul's
/// `rpc_hold_timeout`.
pub const LEADER_WAIT: Duration = Duration::from_secs(7);
/// User-facing: How long a new blocking query or `consistent` read waits at a node that has been cut off for
/// [`LEADER_WAIT`]. Enough to reconnect, and short because a lock's holder repeats such a read before it gives up.
pub const LAG_GRACE: Duration = Duration::from_secs(2);
/// How long a write waits on a leader whose Raft lease has lapsed. On slow links, the next heartbeat renews the lease.
pub(crate) const LEASE_WAIT: Duration = Duration::from_secs(1);
/// Pause before a new leader checks again whether it is ready.
pub const LEADER_RETRY: Duration = Duration::from_millis(10);
/// Linearizable reads that can be queued for the next read-index round, in which the leader confirms that it still
/// leads. Further reads wait to enter the queue.
pub const READ_QUEUE: usize = 65_536;
/// Renewals that wait for a round that happens anyway. The next one begins a round. Below the renewals in flight on
/// one of etcd's streams, so that such a stream does not stand still.
pub(crate) const RIDERS: usize = 32;
/// A renewal waits for such a round for at most this part of its session's lifetime.
pub(crate) const RIDE_PARTS: usize = 50;
/// Timeout of one read-index round. A follower's round can span two rounds of the leader.
pub const READ_ROUND: Duration = Duration::from_secs(3);
/// How long a linearizable read waits for its read-index round.
pub const READ_WAIT: Duration = Duration::from_secs(10);
/// Rows that the Raft thread changes without yielding, which takes a few milliseconds. A log entry that changes more
/// rows is *heavy*, and another thread applies it.
pub(crate) const APPLY_ROWS: usize = 2_000;
/// Bytes of a log entry that count as one row towards [`APPLY_ROWS`].
pub(crate) const APPLY_ROW_BYTES: usize = 2 * KIB;
/// Commits that can queue behind a heavy entry. Each takes little memory, and a full queue would stop the heartbeats.
pub(crate) const APPLY_QUEUE: u64 = 1 << 20;
/// How long a session renewal waits for committed entries to be applied. The leader then inspects those entries to see
/// whether they affect the session.
pub(crate) const APPLY_WAIT: Duration = Duration::from_millis(10);
/// After applying entries has stalled, the renewals that were held up get this long before their leases expire.
pub(crate) const EXPIRY_GRACE: Duration = Duration::from_millis(50);
/// How long the state from before a heavy entry is retained, so that no read request has to free its memory.
pub(crate) const RETIRED_STATE: Duration = Duration::from_secs(2);

// --- Backups ---------------------------------------------------------------------------------------------------------

/// Revisions that a restore reserves for concurrent writes, for each part of the backup after the first.
pub(crate) const RESTORE_HEADROOM: u64 = 4_096;
/// The deleted tokens that a restore names when it brings them back, and the characters of each description.
pub(crate) const REVIVED_TOKENS: usize = 1_000;
pub(crate) const REVIVED_DESCRIPTION: usize = 200;
/// Pause before a failed step of a restore is retried.
pub const RESTORE_RETRY: Duration = Duration::from_millis(100);
/// How long each part of a restore waits for checkpoints before it is proposed, in addition to [`LOG_ROOM_WAIT`]. Far below
/// [`RESTORE_PATIENCE`].
pub(crate) const BULK_WRITE_DELAY: Duration = Duration::from_secs(2);
/// How often a server checks whether the cluster still waits for a restore.
pub(crate) const RESTORE_WAIT_POLL: Duration = Duration::from_secs(1);

// --- The Raft log ----------------------------------------------------------------------------------------------------

/// Size of a log segment on disk. `raft_logstore.wal.segment_size_mb` changes it. Half of Consul's default, because an
/// empty log already has two segments, and two more are kept for reuse.
pub const SEGMENT_BYTES: usize = 32 * MIB;
/// Largest segment that is read. It limits how much memory a damaged file can make a server allocate.
pub const MAX_SEGMENT_BYTES: usize = 8 * SEGMENT_BYTES;
/// Largest record in a log with small segments. A record that exceeds a segment gets a segment of its own.
pub(crate) const MAX_LOG_RECORD: usize = crate::codec::MAX_ENCODED + KIB;
/// A new segment is filled with zeros and synced in steps of this size. A concurrent write waits for only one step.
pub const PREPARE_STEP_BYTES: usize = 256 * KIB;
/// Largest batch of entries for one fsync. A larger entry is a batch by itself.
pub const BATCH_BYTES: usize = 4 * MIB;
/// Read size for log entries that are no longer in memory. A larger batch is read whole.
pub(crate) const LOG_EXTENT_BYTES: u64 = 256 * KIB as u64;
/// Segment files that are kept for reuse after the log is compacted. The others are removed.
pub const SPARE_SEGMENTS: usize = 2;
/// Pause before the next attempt to write to a full disk.
pub const FULL_DISK_RETRY: Duration = Duration::from_millis(500);
/// Bytes of log that stay in memory after a checkpoint, for followers that lag. `raft_trailing_logs` can reduce it.
pub const TRAILING_LOG_BYTES: u64 = 8 * MIB as u64;
/// Bytes of log that the leader retains for a responsive follower, even if the follower makes no progress.
pub(crate) const FOLLOWER_LOG_BYTES: u64 = 48 * MIB as u64;
/// For a follower that is catching up, the log on disk may grow to this multiple of the state's size. If the link is
/// faster than the write rate, the writes during a snapshot transfer are smaller than the state. The rest covers the
/// time to store the snapshot.
pub(crate) const RETAINED_LOG_FACTOR: u64 = 4;
/// The log on disk may have this size however small the state is.
pub(crate) const RETAINED_LOG_BYTES: u64 = 1024 * MIB as u64;
/// A follower counts as catching up for this long after its last progress. Long enough to survive a reconnect.
pub(crate) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);
/// Longest log since the last checkpoint, with 2 GiB of `limits.memory` or more. A follower accepts twice as much.
pub const MAX_LOG_BYTES: u64 = 256 * MIB as u64;
/// The log since the last checkpoint is also limited to `limits.memory` divided by this, because the rows that it has replaced
/// stay in memory. [`CHECKPOINT_LOG_BYTES`] and [`TRAILING_LOG_BYTES`] shrink with it.
pub(crate) const LOG_LENGTH_DIVISOR: u64 = 8;
/// Log entries take at most `limits.memory` divided by this, and at most [`MAX_LOG_BYTES`].
pub(crate) const LOG_MEMORY_DIVISOR: u64 = 16;
/// Applied entries may take that memory divided by this. Older ones are read from the disk when they are needed.
pub(crate) const LOADED_LOG_DIVISOR: u64 = 4;
/// A write of at least this size waits for a checkpoint once the log is three quarters full. A smaller one waits at seven eighths,
/// and a deletion only when the log is full.
pub(crate) const MEDIUM_WRITE_BYTES: usize = KIB;
/// A write of at least this size waits once the log is five eighths full.
pub(crate) const LARGE_WRITE_BYTES: usize = 16 * KIB;
/// User-facing: How long a write waits for room in the log before it is refused with 503.
pub(crate) const LOG_ROOM_WAIT: Duration = Duration::from_secs(10);
/// Replaces [`CHECKPOINT_POLL`] while writes wait for room in the log.
pub(crate) const LOG_CAPACITY_POLL: Duration = Duration::from_millis(10);

// --- The checkpoint --------------------------------------------------------------------------------------------------

/// A checkpoint begins after this many bytes of log. This limits the log's memory and disk space, and a restart's time.
pub const CHECKPOINT_LOG_BYTES: u64 = 32 * MIB as u64;
/// A checkpoint begins this long after the last one if there were writes since. `raft_snapshot_interval` changes it.
pub const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(30);
/// Cache of the checkpoint's database, in bytes. A checkpoint is read once, from start to end, so more would not help.
pub const CHECKPOINT_CACHE_BYTES: u64 = MIB as u64;
/// Files that the checkpoint's database keeps open. It opens further ones for each read.
pub const CHECKPOINT_OPEN_FILES: usize = 64;
/// Each checkpoint adds a run of sorted files, and this many runs are merged. A merge delays its checkpoint, so it is
/// rare: a server under full load has written as much as the default quota by then.
pub(crate) const CHECKPOINT_MERGE_RUNS: usize = 64;
/// A failed merge is retried after this many checkpoints, because each attempt can fill the disk for a moment.
pub(crate) const CHECKPOINT_MERGE_RETRY_RUNS: usize = 8;
/// With this many sorted runs, a checkpoint fails unless they can be merged. The storage engine, fjall, allows 255
/// runs, and a merge opens a file of each run.
pub(crate) const CHECKPOINT_MAX_RUNS: usize = 128;
/// Size of the files that a merge of all runs writes, in bytes. fjall's size for all other files.
pub(crate) const CHECKPOINT_TABLE_BYTES: u64 = 64 * MIB as u64;
/// Retries to lock the checkpoint's database, whose previous user may be about to close it.
pub(crate) const CHECKPOINT_LOCK_RETRIES: usize = 3;
/// Pause between attempts to lock the checkpoint's database.
pub(crate) const CHECKPOINT_LOCK_PAUSE: Duration = Duration::from_millis(100);
/// Block size of the checkpoint's files, in bytes. Large, because loading reads all blocks in order.
pub const CHECKPOINT_BLOCK_BYTES: u32 = 32 * KIB as u32;
/// How often the server compares the length of the log with [`CHECKPOINT_LOG_BYTES`].
pub const CHECKPOINT_POLL: Duration = Duration::from_millis(200);
/// Pause after a failed checkpoint.
pub const CHECKPOINT_RETRY: Duration = Duration::from_secs(1);
/// A leader whose log makes writes wait hands over if no checkpoint ends within this time.
pub(crate) const CHECKPOINT_STALL: Duration = Duration::from_secs(30);
/// A leader that has refused growth for lack of memory for this long hands over. Dropping caches and clients takes less.
pub(crate) const MEMORY_GRACE: Duration = Duration::from_secs(10);
/// A leader whose disk stays full for this long, or up to twice as long, drops the histories of keys if that makes enough room.
pub(crate) const HISTORY_TRIM_DELAY: Duration = Duration::from_secs(5);
/// What each history keeps then, for the watches that are running.
pub(crate) const TRIMMED_HISTORY_BYTES: u64 = MIB as u64;
/// Runs are merged early once their largest rows add up to this, because a merge and a start hold a row of each run.
pub(crate) const CHECKPOINT_MERGE_MEMORY: u64 = 16 * MIB as u64;
/// A compaction in place copies this much in one step, or the checkpoint divided by [`COMPACTION_PIECES`] if that is more.
pub(crate) const COMPACTION_PIECE_BYTES: u64 = 8 * MIB as u64;
/// Each piece is a file, and costs several syncs.
pub(crate) const COMPACTION_PIECES: u64 = 256;
/// A compaction for lack of room must gain at least this much. After a failure, so much new room makes it try again.
pub(crate) const COMPACTION_GAIN: u64 = 4 * MIB as u64;
/// Pause after a failed compaction, unless there is new room. Each attempt can fill the disk for a moment.
pub(crate) const COMPACTION_RETRY: Duration = Duration::from_secs(60);
/// How often a server reads the free space of its disk, besides after each checkpoint. While it refuses growth for lack of
/// space, it also writes checkpoints this often, so that deletions make room.
pub(crate) const DISK_POLL: Duration = Duration::from_secs(1);
/// Free disk space in bytes that a server needs for its Raft log, in addition to the space for another checkpoint.
pub(crate) const DISK_HEADROOM: u64 = 256 * MIB as u64;
/// Free space that growth leaves for deletions, besides a log segment and the old values that deletions add to the histories.
pub(crate) const DELETION_RESERVE: u64 = 16 * MIB as u64;
/// Free space that a byte of log can take until it is compacted: itself, its row and the row's old value in the checkpoint, and
/// a copy of both during the compaction.
pub(crate) const LOG_DISK_FACTOR: u64 = 5;
/// A server refuses growth if its disk has room for less log than this between two checkpoints.
pub(crate) const MIN_LOG_CAPACITY: u64 = 2 * MIB as u64;
/// A checkpoint is rewritten when it takes more disk space than twice its data plus this margin.
pub const CHECKPOINT_SLACK: u64 = 16 * MIB as u64;

// --- Raft ------------------------------------------------------------------------------------------------------------

/// Time between heartbeats of the leader at `raft_multiplier` 1. Longer than the usual pause of a disk.
pub const HEARTBEAT: Duration = Duration::from_millis(100);
/// Election timeouts are random, between this and twice this, at `raft_multiplier` 1. They begin when the leader's
/// lease ends, which is twice this after its last message. So a follower waits for 1.05 to 1.4 s, which is more than
/// ten heartbeats, and writes continue within 1.5 s after the leader has failed.
pub const ELECTION: Duration = Duration::from_millis(350);
/// How long a follower refuses to vote after the leader has requested a read lease. Three heartbeats, and below
/// [`ELECTION`]. It does not grow with `raft_multiplier`, in which servers can differ.
pub(crate) const READ_LEASE: Duration = Duration::from_millis(300);
/// A leader that refuses connections is replaced early if it is also silent for this long. Refusals alone could come
/// from a firewall. Independent of `raft_multiplier`, which can differ between servers.
pub(crate) const FAILOVER_SILENCE: Duration = Duration::from_millis(170);
/// A leader reports its data as current for this long after a quorum has acknowledged it. Below [`FAILOVER_SILENCE`],
/// because clocks drift.
pub(crate) const LEADER_FRESHNESS: Duration = Duration::from_millis(160);
/// How long a follower tries to replace a leader that refuses connections. Then the election timeout applies.
pub(crate) const FAILOVER: Duration = Duration::from_millis(500);
/// The pause between attempts to replace a leader early is one to two times this value.
pub(crate) const FAILOVER_RETRY: Duration = Duration::from_millis(15);
/// How many times a follower probes the leader's port after the leader's connection has closed.
pub(crate) const FAILOVER_PROBES: usize = 4;
/// Timeout of a heartbeat, at `raft_multiplier` 1. Far above a round trip of 300 ms. A follower has one open heartbeat
/// at a time, so this and [`HEARTBEAT`] must fit into the leader's lease, which is twice [`ELECTION`].
pub(crate) const HEARTBEAT_TIMEOUT: Duration = Duration::from_millis(500);
/// Timeout of a vote request, at `raft_multiplier` 1. It includes the voter's fsync.
pub(crate) const VOTE_TIMEOUT: Duration = Duration::from_secs(1);
/// A leader stops its heartbeats after this time without a quorum, at `raft_multiplier` 1. Above the longest gap
/// between two responses that arrive in time.
pub(crate) const QUORUM_LOSS: Duration = Duration::from_millis(1_500);
/// A leader without a quorum alternately suspends and resumes its heartbeats for this long. Long enough for an election
/// among distant servers.
pub(crate) const QUORUM_LOSS_PAUSE: Duration = Duration::from_millis(2_500);
/// A server counts as lagging if its data can be older than this time plus two leader leases.
pub(crate) const LAG: Duration = Duration::from_secs(2);
/// How often a server checks whether it is fit to lead, and whether it lags.
pub(crate) const FITNESS_POLL: Duration = Duration::from_millis(250);
/// A server is not fit to lead if a write of its log takes this long.
pub(crate) const SLOW_SYNC: Duration = Duration::from_secs(2);
/// How long one slow log write makes a server unfit to lead, if no other write follows.
pub(crate) const SLOW_SYNC_MEMORY: Duration = Duration::from_secs(10);
/// A leader transfers leadership only if its disk stays slow for this long. A busy disk has isolated slow writes.
pub(crate) const SLOW_SYNC_GRACE: Duration = Duration::from_secs(2);
/// A slow leader transfers leadership only to a server whose slowest recent log write was this many times faster.
pub(crate) const SUCCESSOR_SPEEDUP: u32 = 4;
/// A faster log write never disqualifies a server as the next leader: [`SLOW_SYNC`] divided by [`SUCCESSOR_SPEEDUP`].
pub(crate) const BUSY_SYNC: Duration = Duration::from_millis(500);
/// How long a log write slower than [`BUSY_SYNC`] can disqualify a server as the next leader. Above
/// [`SLOW_SYNC_MEMORY`], so that the leader is the first to forget a stall of all disks.
pub(crate) const BUSY_SYNC_MEMORY: Duration = Duration::from_secs(12);
/// Leadership is not transferred to a server whose log write has been pending this long. Below [`SLOW_SYNC`], because a
/// follower begins a write later than the leader: if all disks stall together, the leader must stay.
pub(crate) const SUCCESSOR_STALL: Duration = Duration::from_secs(1);
/// User-facing: A cluster that had no leader for this long was down, and yields to a successor that was declared meanwhile.
pub(crate) const OUTAGE: Duration = Duration::from_secs(30);
/// While a write of the log has waited this long, a server accepts no more entries.
pub(crate) const DISK_STALL: Duration = Duration::from_secs(5);
/// While a log write has been pending this long, a server takes no part in Raft, so that no messages pile up.
pub(crate) const DISK_HALT: Duration = Duration::from_secs(60);
/// A leader transfers leadership if an entry is not committed in this time, because its network may be the cause.
pub(crate) const COMMIT_STALL: Duration = Duration::from_secs(5);
/// [`COMMIT_STALL`] does not apply while the leader commits this many bytes per second: the entry is only queued.
pub(crate) const OVERLOAD_COMMIT_RATE: u64 = 512 * KIB as u64;
/// A forwarded write has stalled after this time. Far above two round trips and a sync.
pub(crate) const FORWARD_STALL: Duration = Duration::from_secs(3);
/// How long a server avoids its link to the leader after a forwarded write has stalled.
pub(crate) const FORWARD_STALL_MEMORY: Duration = Duration::from_secs(15);
/// How often a leader asks the voters whether their writes stall.
pub(crate) const FITNESS_SURVEY: Duration = Duration::from_secs(2);
/// A server gives up leadership because of its network at most once in this time. All servers may be equally slow.
pub(crate) const RESIGNATION_PAUSE: Duration = Duration::from_secs(60);
/// Consul's range for `performance.raft_multiplier`.
pub const RAFT_MULTIPLIER: std::ops::RangeInclusive<u32> = 1..=10;
/// User-facing: Most servers in one cluster. This also bounds the memory for a received list of servers.
pub const MAX_SERVERS: usize = 64;
/// Longest name and longest address of a server in a message from another server, in bytes.
pub const MEMBER_TEXT: usize = 256;
/// Entries in one append message.
pub const APPEND_ENTRIES: usize = 1024;
/// Bytes of entries in one append message. A larger entry is a message by itself.
pub const APPEND_BYTES: usize = MIB;
/// Up to this size, the first entries for a follower are sent as a call, not a stream. Heartbeats queue behind a call.
/// Larger entries do not wait for others either.
pub(crate) const SMALL_APPEND_BYTES: usize = 16 * KIB;
/// Unacknowledged append messages per follower. Further messages wait.
pub const APPENDS_IN_FLIGHT: usize = 64;
/// While writes follow each other within this time, the news of a commit waits this long at most for the next write. It
/// waits only for a follower on which no client has lately waited for an entry. So do the entries for a spare follower.
pub(crate) const COMMIT_DELAY: Duration = Duration::from_millis(20);
/// After this many append messages for which none of its clients has waited, a follower accepts [`COMMIT_DELAY`].
pub(crate) const UNAWAITED_APPENDS: usize = 256;
/// Least time between two heartbeats for a follower that read-index rounds do not need. Below [`HEARTBEAT`], so the
/// regular heartbeats do not wait.
pub(crate) const SPARE_HEARTBEAT: Duration = Duration::from_millis(50);
/// The majority counts as late if it takes this much longer than a spare follower did, beyond a quarter of that time.
pub(crate) const HEDGE_MARGIN: Duration = Duration::from_millis(1);
/// How long a follower may take to acknowledge an append message. Longer than a disk can pause.
pub const APPEND_WAIT: Duration = Duration::from_secs(5);
/// Bytes of one chunk of a snapshot. A larger row is a chunk by itself.
pub const SNAPSHOT_CHUNK: usize = MIB;
/// Bytes of a snapshot that are encoded ahead of being sent. At most a quarter of the memory that is planned for the log.
pub const SNAPSHOT_WINDOW: usize = 64 * MIB;
/// How long the transfer of a snapshot may make no progress.
pub const SNAPSHOT_WAIT: Duration = Duration::from_secs(20);
/// How long a server may take to store a whole snapshot.
pub const SNAPSHOT_INSTALL: Duration = Duration::from_secs(600);
/// How often servers exchange their records of what each member has acknowledged, to detect a server that has lost
/// data. Only the leader knows of later acknowledgements.
pub const DATA_LOSS_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout of one exchange of acknowledgement records. The next round waits for all servers, or for this timeout.
pub const DATA_LOSS_CHECK_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a server persists its acknowledgement records, if they have changed.
pub const DATA_LOSS_SAVE_INTERVAL: Duration = Duration::from_secs(10);
/// Log entries between two state digests, which servers compare to detect divergence. A digest costs less than an
/// entry.
pub const DIGEST_STRIDE: u64 = 64;
/// Digests that a server remembers. They cover the last 262,144 entries, which are some seconds of the fastest writers.
pub const DIGEST_MARKS: usize = 4_096;
/// Timeout of a leadership transfer.
pub const HAND_OVER_WAIT: Duration = Duration::from_secs(3);

// --- Forwarding ------------------------------------------------------------------------------------------------------

/// How long a request is retried with the same request id until its outcome is known. Far below half of
/// [`REQUEST_MEMORY`], and below `CLIENT_PATIENCE`.
pub const FORWARD_WAIT: Duration = Duration::from_secs(17);
/// Pause before a request is sent to the leader again.
pub const FORWARD_RETRY: Duration = Duration::from_millis(25);

// --- Joining and leaving ---------------------------------------------------------------------------------------------

/// Timeout of a hello, the call in which a server asks another server about its cluster.
pub const HELLO_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a server remembers the responses to its hellos. This covers a few rounds of hellos.
pub const HELLO_MEMORY: Duration = Duration::from_secs(10);
/// Pause between rounds of hellos while any server responds.
pub const HELLO_INTERVAL: Duration = Duration::from_millis(500);
/// Pause before a change of the membership is retried.
pub const MEMBERSHIP_RETRY: Duration = Duration::from_millis(200);
/// After this time without a leader, a member asks to join again, because it may have been removed while it was away.
/// Longer than an election.
pub const LOST: Duration = Duration::from_secs(5);
/// How long a change of the membership may take.
pub const MEMBERSHIP_WAIT: Duration = Duration::from_secs(15);
/// How long a stopping node tries to leave its cluster. The rest of `LEAVE_WAIT` is for all other steps.
pub const LEAVE_TRIES: Duration = Duration::from_secs(10);
/// After a failed leave, a server that is stopping has this long before it would join again.
pub(crate) const REJOIN_PAUSE: Duration = Duration::from_secs(30);
/// Nodes that a node joins at once, and addresses that it stores for its next start.
pub const JOINED_AT_ONCE: usize = 32;
/// Pause between a change of the members and storing their addresses.
pub const KNOWN_PAUSE: Duration = Duration::from_secs(5);
/// How many hosts a server names that remember a later point of the history. Further ones are refused all the same.
pub(crate) const MAX_DISSENTERS: usize = 1000;
/// For how long a server names such a host after its last request. The host asks twice a second.
pub(crate) const DISSENT_TTL: Duration = Duration::from_secs(15);
/// First pause after a failed attempt to join. It doubles up to `retry_interval`.
pub(crate) const JOIN_RETRY: Duration = Duration::from_millis(500);
/// User-facing: Timeout of a command that prints the addresses to join, and its largest output in bytes.
pub(crate) const JOIN_COMMAND_TIME: Duration = Duration::from_secs(60);
pub(crate) const JOIN_COMMAND_OUTPUT: u64 = 1 << 20;
/// After a failed join, the timeout of the probe that detects whether the other node runs Consul.
pub(crate) const CONSUL_PROBE: Duration = Duration::from_millis(500);

// --- Recovery from a lost quorum -------------------------------------------------------------------------------------

/// User-facing: How long a server waits for the others in `peers.json`. An operator starts them one after the other.
pub(crate) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// A recovery probes the lost servers twice, with this pause. A server that has just recovered the cluster itself does
/// not listen until its normal start.
pub(crate) const RECOVERY_RECHECK: Duration = Duration::from_secs(2);

// --- RPC between nodes -----------------------------------------------------------------------------------------------

/// Largest body of one frame, in bytes: an encoded entry with its envelope. A snapshot takes many frames.
pub const RPC_BODY: usize = 16 * MIB;
/// A frame body up to this size is copied next to its header. A larger body is sent without a copy.
pub const RPC_COPIED_BODY: usize = KIB;
/// Bytes that each connection reads at once while frames are small.
pub const RPC_READ_BUFFER: usize = 16 * KIB;
/// Timeout for receiving a frame's body, once memory is available for it. No caller waits longer for a response.
pub const RPC_FRAME: Duration = Duration::from_secs(20);
/// Queued frames in each direction of a connection. One write can send all of them.
pub const RPC_QUEUE_FRAMES: usize = 256;
/// Queued bytes in each direction of a connection. Two of the largest frames, so that one waits while one is written.
pub const RPC_QUEUE_BYTES: usize = 2 * RPC_BODY;
/// Calls in flight on one connection. Further calls wait at the client. Forwarded blocking queries count, too.
pub const RPC_IN_FLIGHT: usize = 16_384;
/// Calls from the cluster's other servers that a node handles at once. Further callers are told to retry.
pub const RPC_CALLS: usize = 65_536;
/// Total size of the calls in flight from the cluster's other servers. Further callers are told to retry.
pub const RPC_CALL_BYTES: usize = 256 * MIB;
/// Concurrent calls from peers that are not servers of the cluster. Further callers are told to retry.
pub const RPC_STRANGER_CALLS: usize = 32_768;
/// Memory shared by peers that are not servers of the cluster: this much each for incoming frames, running calls and
/// outgoing responses.
pub const RPC_STRANGER_BYTES: usize = 64 * MIB;
/// Longest error message between nodes, in bytes.
pub const RPC_ERROR_TEXT: usize = 4 * KIB;
/// Connections from peers that are not servers of the cluster. A node with enough memory accepts more.
pub const RPC_CONNECTIONS: usize = 8_192;
/// User-facing: Connections from one address. Many clients can share an address, but no address may take all
/// connections.
pub const RPC_CONNECTIONS_PER_ADDRESS: usize = 1_024;
/// Connections of one peer: calls and a few streams. Doubled, because it takes [`RPC_SILENCE`] to notice a lost one.
pub const RPC_CONNECTIONS_PER_PEER: usize = 32;
/// Connections with an unfinished handshake. If there are more, the oldest is closed.
pub const RPC_HANDSHAKES: usize = 256;
/// How long a client tries to connect, including the handshake. A lost SYN is resent after one second.
pub const RPC_CONNECT: Duration = Duration::from_secs(3);
/// How long a server waits for the handshake of a new connection.
pub const RPC_HANDSHAKE: Duration = Duration::from_secs(3);
/// The waits of a busy connection share one timer for this long, so their timeouts can be shorter by this time.
pub(crate) const TIMER_REUSE: Duration = Duration::from_millis(100);
/// A side that has sent nothing for this long sends a ping.
pub const RPC_PING: Duration = Duration::from_secs(2);
/// A peer that has sent nothing for this long is disconnected. It has missed three pings.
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
/// How long a connection stays open after its encryption key is removed. Above a request's [`FORWARD_WAIT`].
pub const OLD_KEY_GRACE: Duration = Duration::from_secs(20);
/// User-facing: The generations of servers that a host can miss while it is off. After more, it needs a new join token.
pub(crate) const ENDORSEMENTS: usize = 32;
/// How long a host has to enroll again after the leader's notice. Then the leader repeats the notice.
pub(crate) const NOTICE_WAIT: Duration = Duration::from_secs(5);
/// Peers in a connection pool. The least recently used peer is evicted.
pub const RPC_POOL: usize = 4_096;
/// The port for servers. Consul uses the same.
pub const SERVER_PORT: u16 = 8300;

// --- The process -----------------------------------------------------------------------------------------------------

/// Largest metadata file in the data directory. The biggest holds the status and output of all checks of an agent.
pub const SMALL_FILE: usize = 64 * MIB;
/// Eighths of the unreserved file descriptors that the server port and the gossip port may each use.
pub const RPC_FILES: usize = 1;

// --- Problem reports -------------------------------------------------------------------------------------------------

/// Members that a node requests their problems at once, for all its clients together.
pub(crate) const DIAGNOSIS_CALLS: usize = 64;
/// Timeout for collecting the problems of all members. The command line waits 30 s.
pub(crate) const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(20);
/// Largest problem report of one member: about 2,000 problems, which is more than a node records.
pub(crate) const DIAGNOSIS_BYTES: usize = MIB;
/// The problems of all members that are listed. Further ones are only counted.
pub(crate) const DIAGNOSIS_PROBLEMS: usize = 20_000;
/// The certificates and the backups that the details of one member list.
pub(crate) const DETAIL_CERTIFICATES: usize = 8;
pub const DETAIL_BACKUPS: usize = 10;
/// The hosts that the details name as holding up a rotation.
pub(crate) const DETAIL_HOSTS: usize = 3;
/// Bytes of each text in these details. A longer path is cut.
pub(crate) const DETAIL_TEXT: usize = 512;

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

// --- Resource budgets ------------------------------------------------------------------------------------------------

/// The budgets in this section, [`MAX_WAITS`] and [`WATCH_BYTES`] are given for a node with this much memory. They
/// scale with `limits.memory`.
pub(crate) const REFERENCE_MEMORY: u64 = 4096 * MIB as u64;
/// User-facing: Smallest `limits.memory`. A node with less memory gets the budgets of this size.
pub const MIN_MEMORY: u64 = 256 * MIB as u64;
/// Connections of client agents to one port. Each agent has one or two.
pub(crate) const AGENT_CONNECTIONS: usize = 40_000;
/// The `request_bytes` budget: incoming request bodies.
pub(crate) const REQUEST_BYTES: usize = 128 * MIB;
/// The `decoded_bytes` budget: decoded requests, and events that are not encoded yet.
pub(crate) const DECODED_BYTES: usize = 192 * MIB;
/// The `answer_bytes` budget: responses that clients have not read yet.
pub const RESPONSE_BYTES: usize = 256 * MIB;
/// A larger request body is read only after the request's ACL token has been checked.
pub const SMALL_REQUEST: usize = 16 * KIB;
/// An allocation up to this size is not charged to a budget.
pub const UNCOUNTED_BYTES: usize = 4 * KIB;
/// Each connection's allowance beyond its client's share: bytes per memory budget, streams, and waiting requests.
pub const CONNECTION_ALLOWANCE_BYTES: usize = 64 * KIB;
pub(crate) const ALLOWED_STREAMS: usize = 16;
pub(crate) const ALLOWED_WAITS: usize = 4;
/// User-facing: A port accepts one connection of clients for this much of `limits.memory`.
pub(crate) const CONNECTION_MEMORY: u64 = 64 * KIB as u64;
/// What a piece of a response takes besides its bytes, while it waits in the queue of an HTTP/2 stream.
pub(crate) const UNSENT_OVERHEAD: usize = 256;
/// Small events are charged while their connection has more unsent bytes than this.
pub(crate) const EVENT_BACKLOG: usize = 64 * KIB;
/// User-facing: A connection that has read nothing of its responses for this time is closed as soon as another connection
/// waits for a budget that it holds.
pub(crate) const STALL_TIME: Duration = Duration::from_secs(5);
/// Those who wait for one budget look for such connections at most at this interval.
pub(crate) const STALL_SEARCH: Duration = Duration::from_millis(500);
/// Requests per connection that can wait for a budget with unread bodies. Further requests are refused, so that unread
/// bodies do not fill the connection's flow-control window.
pub const CONNECTION_QUEUE: usize = 48;
/// User-facing: How long a request waits for capacity in its client's share of a budget. Then the request gets status
/// 503.
pub const BUDGET_WAIT: Duration = Duration::from_secs(10);
/// When capacity is released, at most this many waiting requests that still do not fit are examined.
pub(crate) const BUDGET_SCAN: usize = 32;
/// A waiting request also polls for capacity, at an interval that doubles from the first value to the second.
pub(crate) const BUDGET_RETRY: Duration = Duration::from_millis(20);
pub(crate) const MAX_BUDGET_RETRY: Duration = Duration::from_secs(1);
/// Each memory budget divided by this number is available however full the memory is.
pub(crate) const BUDGET_FLOOR_DIVISOR: usize = 16;

// --- Memory pressure -------------------------------------------------------------------------------------------------

/// At this percentage of `limits.memory`, a node drops its caches and writes a checkpoint.
pub(crate) const DROP_CACHES_PERCENT: u64 = 80;
/// At this percentage, a node closes connections of the client that holds most memory.
pub(crate) const EVICT_CLIENTS_PERCENT: u64 = 85;
/// At this percentage, a node keeps no new connection, and admits no more waits and no local registration.
pub(crate) const REFUSE_WORK_PERCENT: u64 = 88;
/// User-facing: While a node is nearly out of memory, each port accepts one further connection for this much of `limits.memory`.
pub(crate) const LATE_CONNECTION_MEMORY: u64 = 2 * MIB as u64;
/// At this percentage, a leader refuses writes that can enlarge the data, and large requests and responses wait. A restore
/// at the default quota stays below it.
pub(crate) const REFUSE_GROWTH_PERCENT: u64 = 92;
/// At this percentage, a server gives up a snapshot or a restore, and a leader also refuses the writes of up to
/// [`SPARED_ENTRY`] that can enlarge the data.
pub(crate) const END_PROCEDURES_PERCENT: u64 = 96;
/// A validation begins only if [`VALIDATION_MEMORY`] is free below [`REFUSE_GROWTH_PERCENT`], or the memory divided by this
/// number.
pub(crate) const VALIDATION_MEMORY_DIVISOR: u64 = 8;
/// A log entry with a lock's largest value at the quota fits.
pub(crate) const SPARED_ENTRY: usize = LOCK_VALUE_ABOVE_QUOTA + KIB;
/// A node reads its use of memory before this many bytes per second could take it to [`DROP_CACHES_PERCENT`], and at an
/// interval within the given range.
pub(crate) const FASTEST_GROWTH: u64 = 2048 * MIB as u64;
pub(crate) const BACKSTOP_POLL: std::ops::RangeInclusive<Duration> = Duration::from_millis(20)..=Duration::from_secs(1);
/// The allocator returns freed memory within this time. Caches are not dropped again meanwhile, and no further client is
/// evicted unless the use rises.
pub(crate) const BACKSTOP_PAUSE: Duration = Duration::from_secs(1);
/// Other programs in its container never lower a node's limit below this. So little could not save the container.
pub(crate) const LEAST_AVAILABLE_MEMORY: u64 = 128 * MIB as u64;
/// Idle threads return their free memory at this interval, while so much is neither state nor charged to a client.
pub(crate) const TRIM_PAUSE: Duration = Duration::from_secs(5);
pub(crate) const WORTH_TRIMMING: u64 = 32 * MIB as u64;
/// A server that has given up a snapshot for lack of memory begins the next one after this time, or when it has more room.
pub(crate) const UNFIT_SNAPSHOT_PAUSE: Duration = Duration::from_secs(60);
/// A client that holds less memory is never evicted.
pub(crate) const NEGLIGIBLE_HOLDING: usize = 256 * KIB;
/// Clients are evicted only if they hold the memory divided by this number together, because less would not help.
pub(crate) const WORTHWHILE_DIVISOR: u64 = 64;
/// From [`REFUSE_GROWTH_PERCENT`], the backstop closes all connections whose responses have not moved for this time.
pub(crate) const CRITICAL_STALL_TIME: Duration = Duration::from_secs(1);
/// There it also closes a part of the other connections with each percent by which the use rises: the first time the
/// connections divided by this number, and then twice as many each time.
pub(crate) const FIRST_CLOSED_DIVISOR: usize = 8;
/// Connections read the use of memory themselves before they can have used up what is free, if each of their steps takes this much.
pub(crate) const STEP_MEMORY: u64 = MIB as u64;
/// From [`REFUSE_GROWTH_PERCENT`], they pause when the use has risen by the memory divided by this number since the backstop's
/// last reading, and wait for the next one at most for this time.
pub(crate) const PACE_DIVISOR: u64 = 200;
pub(crate) const PACE_WAIT: Duration = Duration::from_secs(1);
/// A server moves its values when the memory divided by this number is neither state nor charged to a client.
pub(crate) const UNEXPLAINED_DIVISOR: u64 = 3;
/// It does so again only after rows with the memory divided by this number were freed, and with half of the state.
pub(crate) const FREED_DIVISOR: u64 = 16;
/// It moves this many bytes between two entries of the log, and then pauses.
pub(crate) const RELOCATION_STEP: usize = 256 * KIB;
pub(crate) const RELOCATION_PAUSE: Duration = Duration::from_millis(1);
/// The values that exist twice meanwhile take at most the memory divided by this number.
pub(crate) const RELOCATED_DIVISOR: u64 = 128;
/// A relocation that has ended early begins again after this time.
pub(crate) const RELOCATION_RETRY: Duration = Duration::from_secs(30);
/// The memory that an eviction assumes for a waiting request, a watch or a stream.
pub(crate) const WAIT_MEMORY: u64 = 8 * KIB as u64;
/// The memory that an eviction assumes at most for a request that waits with an unread body: the window of an HTTP/2 stream.
pub(crate) const UNREAD_BODY: usize = 256 * KIB;

// --- ZooKeeper's protocol --------------------------------------------------------------------------------------------

/// Watched paths that a monitoring command reads each time it locks the table of watches.
pub(crate) const WATCHED_PATHS_PAGE: usize = 1_024;
/// The `watch_bytes` budget: ZooKeeper watches on one server, and their events. About two million watches fit.
pub(crate) const WATCH_BYTES: usize = 1024 * MIB;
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
/// Memory that one validation may use, and the additional bytes for each byte of the value.
pub(crate) const VALIDATION_MEMORY: usize = 128 * MIB;
pub(crate) const VALIDATION_MEMORY_PER_BYTE: usize = 64;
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
