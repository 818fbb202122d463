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

// --- The catalog -----------------------------------------------------------------------------------------------------

/// A server's liveness check, `serfHealth`, becomes critical after this time without contact, as in Consul on a LAN.
pub const SILENCE: Duration = Duration::from_secs(5);
/// How often the leader compares the catalog with the servers of the cluster.
pub const RECONCILE: Duration = Duration::from_millis(250);
/// Catalog nodes that the leader compares with the gossip members in one step, and the pause between steps.
pub(crate) const HOSTS_AT_ONCE: usize = 128;
pub(crate) const HOSTS_PAUSE: Duration = Duration::from_millis(10);
/// How long a catalog node may be missing from gossip before the leader marks it as failed. A new leader learns of all
/// members by gossip within this time.
pub const UNKNOWN_NODE_GRACE: Duration = Duration::from_secs(60);

// --- Cluster settings and clocks -------------------------------------------------------------------------------------

/// How often a server asks the others for their settings and clocks.
pub(crate) const PROFILE_POLL: Duration = Duration::from_secs(5);
/// Replaces [`PROFILE_POLL`] while no quorum responds.
pub(crate) const PROFILE_RETRY: Duration = Duration::from_millis(500);
/// Timeout for fetching a server's settings and clock. Connecting to a distant server takes several round trips.
pub(crate) const PROFILE_WAIT: Duration = Duration::from_secs(2);

// --- The service mesh ------------------------------------------------------------------------------------------------

/// A root certificate whose validity begins further in the future was made with a wrong clock, and is replaced.
pub(crate) const ROOT_TOO_EARLY: Duration = Duration::from_secs(24 * 60 * 60);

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
/// User-facing: Timeout of a write. The outcome is then reported as unknown (guarantee R3).
pub const WRITE_WAIT: Duration = Duration::from_secs(10);
/// User-facing: How long a request waits for a leader before it fails with `No cluster leader`. Consul's
/// `rpc_hold_timeout`.
pub const LEADER_WAIT: Duration = Duration::from_secs(7);
/// User-facing: How long a new blocking query or `consistent` read waits at a node that has been cut off for
/// [`LEADER_WAIT`]. Enough to reconnect, and short because a lock's holder repeats such a read before it gives up.
pub const LAG_GRACE: Duration = Duration::from_secs(2);
/// How long a linearizable read waits for its read-index round.
pub const READ_WAIT: Duration = Duration::from_secs(10);
/// Rows that the Raft thread changes without yielding, which takes a few milliseconds. A log entry that changes more
/// rows is *heavy*, and another thread applies it.
pub(crate) const APPLY_ROWS: usize = 2_000;
/// Bytes of a log entry that count as one row towards [`APPLY_ROWS`].
pub(crate) const APPLY_ROW_BYTES: usize = 2 * KIB;

// --- The Raft log ----------------------------------------------------------------------------------------------------

/// Bytes of log that stay in memory after a checkpoint, for followers that lag. `raft_trailing_logs` can reduce it.
pub const TRAILING_LOG_BYTES: u64 = 8 * MIB as u64;
/// User-facing: How long a write waits for room in the log before it is refused with 503.
pub(crate) const LOG_ROOM_WAIT: Duration = Duration::from_secs(10);

// --- The checkpoint --------------------------------------------------------------------------------------------------

/// A checkpoint begins after this many bytes of log. This limits the log's memory and disk space, and a restart's time.
pub const CHECKPOINT_LOG_BYTES: u64 = 32 * MIB as u64;
/// A checkpoint begins this long after the last one if there were writes since. `raft_snapshot_interval` changes it.
pub const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(30);
/// A leader whose log makes writes wait hands over if no checkpoint ends within this time.
pub(crate) const CHECKPOINT_STALL: Duration = Duration::from_secs(30);
/// How often a server reads the free space of its disk, besides after each checkpoint. While it refuses growth for lack of
/// space, it also writes checkpoints this often, so that deletions make room.
pub(crate) const DISK_POLL: Duration = Duration::from_secs(1);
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
/// Timeout of a heartbeat, at `raft_multiplier` 1. Far above a round trip of 300 ms. A follower has one open heartbeat
/// at a time, so this and [`HEARTBEAT`] must fit into the leader's lease, which is twice [`ELECTION`].
pub(crate) const HEARTBEAT_TIMEOUT: Duration = Duration::from_millis(500);
/// A leader without a quorum alternately suspends and resumes its heartbeats for this long. Long enough for an election
/// among distant servers.
pub(crate) const QUORUM_LOSS_PAUSE: Duration = Duration::from_millis(2_500);
/// How often a server checks whether it is fit to lead, and whether it lags.
pub(crate) const FITNESS_POLL: Duration = Duration::from_millis(250);
/// A server is not fit to lead if a write of its log takes this long.
pub(crate) const SLOW_SYNC: Duration = Duration::from_secs(2);
/// A slow leader transfers leadership only to a server whose slowest recent log write was this many times faster.
pub(crate) const SUCCESSOR_SPEEDUP: u32 = 4;
/// User-facing: A cluster that had no leader for this long was down, and yields to a successor that was declared meanwhile.
pub(crate) const OUTAGE: Duration = Duration::from_secs(30);
/// While a write of the log has waited this long, a server accepts no more entries.
pub(crate) const DISK_STALL: Duration = Duration::from_secs(5);
/// A leader transfers leadership if an entry is not committed in this time, because its network may be the cause.
pub(crate) const COMMIT_STALL: Duration = Duration::from_secs(5);
/// Consul's range for `performance.raft_multiplier`.
pub const RAFT_MULTIPLIER: std::ops::RangeInclusive<u32> = 1..=10;
/// Longest name and longest address of a server in a message from another server, in bytes.
pub const MEMBER_TEXT: usize = 256;
/// Entries in one append message.
pub const APPEND_ENTRIES: usize = 1024;
/// Bytes of entries in one append message. A larger entry is a message by itself.
pub const APPEND_BYTES: usize = MIB;
/// While writes follow each other within this time, the news of a commit waits this long at most for the next write. It
/// waits only for a follower on which no client has lately waited for an entry. So do the entries for a spare follower.
pub(crate) const COMMIT_DELAY: Duration = Duration::from_millis(20);
/// Least time between two heartbeats for a follower that read-index rounds do not need. Below [`HEARTBEAT`], so the
/// regular heartbeats do not wait.
pub(crate) const SPARE_HEARTBEAT: Duration = Duration::from_millis(50);
/// The majority counts as late if it takes this much longer than a spare follower did, beyond a quarter of that time.
pub(crate) const HEDGE_MARGIN: Duration = Duration::from_millis(1);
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
/// Pause between rounds of hellos while any server responds.
pub const HELLO_INTERVAL: Duration = Duration::from_millis(500);
/// After this time without a leader, a member asks to join again, because it may have been removed while it was away.
/// Longer than an election.
pub const LOST: Duration = Duration::from_secs(5);
/// How long a change of the membership may take.
pub const MEMBERSHIP_WAIT: Duration = Duration::from_secs(15);

// --- Recovery from a lost quorum -------------------------------------------------------------------------------------

/// User-facing: How long a server waits for the others in `peers.json`. An operator starts them one after the other.
pub(crate) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30 * 60);

// --- Memory pressure -------------------------------------------------------------------------------------------------

/// A log entry with a lock's largest value at the quota fits.
pub(crate) const SPARED_ENTRY: usize = LOCK_VALUE_ABOVE_QUOTA + KIB;
/// A node reads its use of memory before this many bytes per second could take it to `DROP_CACHES_PERCENT`, and at an
/// interval within the given range.
pub const FASTEST_GROWTH: u64 = 2048 * MIB as u64;
pub const BACKSTOP_POLL: std::ops::RangeInclusive<Duration> = Duration::from_millis(20)..=Duration::from_secs(1);

// --- Folders ---------------------------------------------------------------------------------------------------------

/// Memory that one validation may use, and the additional bytes for each byte of the value.
pub const VALIDATION_MEMORY: usize = 128 * MIB;
pub const VALIDATION_MEMORY_PER_BYTE: usize = 64;

// --- Network coordinates ---------------------------------------------------------------------------------------------

/// Bytes of admitted commands that have no response yet. `segment` is the size of a log segment. All of these commands
/// must fit into one segment after the disk has become full, so this is half a segment.
pub const fn admitted_bytes(segment: usize) -> usize {
    segment / 2
}
