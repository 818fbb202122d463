//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_api::limits::*;
pub use quorate_world::limits::*;

// --- Backups ---------------------------------------------------------------------------------------------------------

/// How long the client waits for a backup to begin, and for a restore to end. A backup that is not in pieces must also
/// be transferred in this time.
pub const SNAPSHOT_TIME: Duration = Duration::from_secs(3600);
/// How long a backup in pieces may stand still. Longer than a server lets a restore wait for another one.
pub(crate) const SNAPSHOT_STALL: Duration = Duration::from_secs(120);

// --- The client and the command line ---------------------------------------------------------------------------------

/// How long the client tries to connect.
pub const CLIENT_CONNECT: Duration = Duration::from_secs(5);
/// How long the client waits for an answer. Longer than a server waits for a leader and then for the outcome.
pub const CLIENT_PATIENCE: Duration = Duration::from_secs(30);
/// The largest file with a token.
pub(crate) const TOKEN_FILE: usize = 64 * 1024;
/// How long the client waits for the reason why a connection has ended.
pub const CLIENT_CAUSE: Duration = Duration::from_millis(100);
/// Largest answer that the client accepts. A much larger list of keys is a mistake.
pub const CLIENT_REPLY: usize = 1024 * MIB;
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
/// How long the requests of a waiter may go on after the end of its wait. Longer than a server waits for a leader.
pub(crate) const LOCK_OVERTIME: Duration = Duration::from_secs(8);
/// How long a holder may be refused the read of its key, for example while its token is replaced.
pub(crate) const LOCK_REFUSAL: Duration = Duration::from_secs(5);
/// How long a client tries to release a lock. If that fails, the session ends by itself.
pub const LOCK_FAREWELL: Duration = Duration::from_secs(5);
/// Longest line of the event stream that the client accepts. The deletion of a prefix names all keys in one line, with
/// their values if the client asked for them.
pub const STREAM_LINE: usize = 256 * MIB;
/// An event stream without data for this long is lost. An idle one would have sent three bookmarks.
pub const STREAM_SILENCE: Duration = Duration::from_secs(3 * BOOKMARK_INTERVAL.as_secs());
/// First pause before a lost event stream is opened again. Each further failure doubles it, up to [`STREAM_RETRY_CAP`].
pub const STREAM_RETRY: Duration = Duration::from_millis(250);
/// Longest pause before a lost event stream is opened again.
pub const STREAM_RETRY_CAP: Duration = Duration::from_secs(5);
/// How long the client waits for a push, a rule or an erasure. A server checks and replicates them in many steps.
pub(crate) const FOLDER_TIMEOUT: Duration = Duration::from_secs(300);
/// After this many failures in a row, a follower reads its whole folder again, because the cluster may be another one.
pub(crate) const FOLLOW_FAILURES: u32 = 4;
