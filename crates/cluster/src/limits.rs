//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_network::limits::*;

// --- Requests --------------------------------------------------------------------------------------------------------

/// How long a list of members waits for the leader. Short, because people need this list most when there is no leader.
pub const MEMBERS_WAIT: Duration = Duration::from_secs(1);

// --- Sessions and locks ----------------------------------------------------------------------------------------------

/// User-facing: Clock drift that leases tolerate (guarantee G1), in parts per million. A working machine drifts far
/// less.
pub const CLOCK_RATE_PPM: u32 = 10_000;
/// A lease is shortened by this margin in addition to clock drift, because times are rounded to milliseconds.
pub const LEASE_MARGIN: Duration = Duration::from_millis(10);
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

/// How long each part of a restore waits for checkpoints before it is proposed, in addition to [`LOG_ROOM_WAIT`]. Far below
/// [`RESTORE_PATIENCE`].
pub(crate) const BULK_WRITE_DELAY: Duration = Duration::from_secs(2);

// --- The Raft log ----------------------------------------------------------------------------------------------------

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
/// The log since the last checkpoint is also limited to `limits.memory` divided by this, because the rows that it has replaced
/// stay in memory. [`CHECKPOINT_LOG_BYTES`] and [`TRAILING_LOG_BYTES`] shrink with it.
pub(crate) const LOG_LENGTH_DIVISOR: u64 = 8;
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
/// A compaction for lack of room must gain at least this much. After a failure, so much new room makes it try again.
pub(crate) const COMPACTION_GAIN: u64 = 4 * MIB as u64;
/// Pause after a failed compaction, unless there is new room. Each attempt can fill the disk for a moment.
pub(crate) const COMPACTION_RETRY: Duration = Duration::from_secs(60);
/// How often a server reads the free space of its disk, besides after each checkpoint. While it refuses growth for lack of
/// space, it also writes checkpoints this often, so that deletions make room.
pub(crate) const DISK_POLL: Duration = Duration::from_secs(1);
/// Free disk space in bytes that a server needs for its Raft log, in addition to the space for another checkpoint.
pub(crate) const DISK_HEADROOM: u64 = 256 * MIB as u64;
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
/// A leader transfers leadership only if its disk stays slow for this long. A busy disk has isolated slow writes.
pub(crate) const SLOW_SYNC_GRACE: Duration = Duration::from_secs(2);
/// A slow leader transfers leadership only to a server whose slowest recent log write was this many times faster.
pub(crate) const SUCCESSOR_SPEEDUP: u32 = 4;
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

// --- Recovery from a lost quorum -------------------------------------------------------------------------------------

/// User-facing: How long a server waits for the others in `peers.json`. An operator starts them one after the other.
pub(crate) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// A recovery probes the lost servers twice, with this pause. A server that has just recovered the cluster itself does
/// not listen until its normal start.
pub(crate) const RECOVERY_RECHECK: Duration = Duration::from_secs(2);

// --- Memory pressure -------------------------------------------------------------------------------------------------

/// A validation begins only if [`VALIDATION_MEMORY`] is free below [`REFUSE_GROWTH_PERCENT`], or the memory divided by this
/// number.
pub(crate) const VALIDATION_MEMORY_DIVISOR: u64 = 8;
/// A log entry with a lock's largest value at the quota fits.
pub(crate) const SPARED_ENTRY: usize = LOCK_VALUE_ABOVE_QUOTA + KIB;
/// A node reads its use of memory before this many bytes per second could take it to [`DROP_CACHES_PERCENT`], and at an
/// interval within the given range.
pub const FASTEST_GROWTH: u64 = 2048 * MIB as u64;
pub const BACKSTOP_POLL: std::ops::RangeInclusive<Duration> = Duration::from_millis(20)..=Duration::from_secs(1);
/// A server that has given up a snapshot for lack of memory begins the next one after this time, or when it has more room.
pub(crate) const UNFIT_SNAPSHOT_PAUSE: Duration = Duration::from_secs(60);
/// It moves this many bytes between two entries of the log, and then pauses.
pub(crate) const RELOCATION_STEP: usize = 256 * KIB;
pub(crate) const RELOCATION_PAUSE: Duration = Duration::from_millis(1);
/// The values that exist twice meanwhile take at most the memory divided by this number.
pub(crate) const RELOCATED_DIVISOR: u64 = 128;

// --- Folders ---------------------------------------------------------------------------------------------------------

/// Memory that one validation may use, and the additional bytes for each byte of the value.
pub const VALIDATION_MEMORY: usize = 128 * MIB;
pub const VALIDATION_MEMORY_PER_BYTE: usize = 64;

// --- Network coordinates ---------------------------------------------------------------------------------------------

/// How long the leader collects coordinates before it writes them.
pub const COORDINATES_PERIOD: Duration = Duration::from_secs(3);
/// Coordinates in one log entry. So the leader can write more than `COORDINATES_PER_SECOND` in a second.
pub const COORDINATES_AT_ONCE: usize = 256;
/// Coordinates that wait to be written. Further ones are dropped, and their agents send them again later.
pub const COORDINATES_WAITING: usize = 20_000;

/// Bytes of admitted commands that have no response yet. `segment` is the size of a log segment. All of these commands
/// must fit into one segment after the disk has become full, so this is half a segment.
pub const fn admitted_bytes(segment: usize) -> usize {
    segment / 2
}
