//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_api::limits::*;
pub use quorate_world::limits::*;

// --- Backups ---------------------------------------------------------------------------------------------------------

/// How long the client waits for a backup to begin, and for a restore to end. A backup that is not streamed must also
/// be transferred in this time.
pub const SNAPSHOT_TIME: Duration = Duration::from_secs(3600);
/// A streamed backup fails after this time without progress. Longer than a server queues one restore behind another.
pub(crate) const SNAPSHOT_STALL: Duration = Duration::from_secs(120);

// --- The client and the command line ---------------------------------------------------------------------------------

/// How long the client tries to connect.
pub const CLIENT_CONNECT: Duration = Duration::from_secs(5);
/// User-facing: The client's request timeout. Longer than a server waits for a leader and then for a write's outcome.
pub const CLIENT_PATIENCE: Duration = Duration::from_secs(30);
/// Largest token file, in bytes.
pub(crate) const TOKEN_FILE: usize = 64 * 1024;
/// How long the client waits for the reason why a connection has ended.
pub const CLIENT_CAUSE: Duration = Duration::from_millis(100);
/// User-facing: Largest response that the client accepts. A much larger list of keys is a mistake.
pub const CLIENT_REPLY: usize = 1024 * MIB;
/// User-facing: Longest line of the event stream that the client accepts. The deletion of a prefix names all keys in
/// one line, with their values if the client asked for them.
pub const STREAM_LINE: usize = 256 * MIB;
/// The client treats an event stream as lost after this time without data. An idle stream would have sent three
/// bookmarks.
pub const STREAM_SILENCE: Duration = Duration::from_secs(3 * BOOKMARK_INTERVAL.as_secs());
/// First pause before a lost event stream is opened again. Each further failure doubles it, up to [`STREAM_RETRY_CAP`].
pub const STREAM_RETRY: Duration = Duration::from_millis(250);
/// Longest pause before a lost event stream is opened again.
pub const STREAM_RETRY_CAP: Duration = Duration::from_secs(5);

// --- Sessions and locks ----------------------------------------------------------------------------------------------

/// Default TTL of the session that the client creates for a lock. Consul's default.
pub const LOCK_TTL: Duration = Duration::from_secs(15);
/// The client divides a session's TTL into this many parts. A renewal begins after two parts, and each attempt may take
/// one part. So two attempts can fail before only a third of the lease is left, which is when the locked program is
/// asked to stop.
pub const LEASE_PARTS: u32 = 6;
/// Longest pause before a failed request for a lock is retried. Shorter for short leases.
pub const LOCK_RETRY: Duration = Duration::from_millis(250);
/// Pause before an instance that cannot lead asks for its lock again. It can be unhealthy for long, and each request
/// writes to the log.
pub(crate) const LOCK_UNFIT_RETRY: Duration = Duration::from_secs(1);
/// Timeout of one request for a lock. The client then retries, and keeps its position in the queue. Below proxies' idle
/// timeouts.
pub const LOCK_TURN: Duration = Duration::from_secs(30);
/// How long requests for a lock may continue after the caller's timeout. Longer than a server waits for a leader.
pub(crate) const LOCK_OVERTIME: Duration = Duration::from_secs(8);
/// How long a lock holder retries if reading its key is denied, for example while its ACL token is replaced.
pub(crate) const LOCK_REFUSAL: Duration = Duration::from_secs(5);
/// How long a client tries to release a lock. If that fails, the session ends by itself.
pub const LOCK_FAREWELL: Duration = Duration::from_secs(5);

// --- Folders ---------------------------------------------------------------------------------------------------------

/// The client's timeout for pushing a folder, setting a folder rule or erasing a value. A server checks and replicates
/// them in many steps.
pub(crate) const FOLDER_TIMEOUT: Duration = Duration::from_secs(300);
/// After this many failures in a row, a client that follows a folder rereads the whole folder, because the cluster may
/// have been replaced.
pub(crate) const FOLLOW_FAILURES: u32 = 4;
