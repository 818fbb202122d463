//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_agent::limits::*;

// --- Requests --------------------------------------------------------------------------------------------------------

/// User-facing: Memory for decoding a request body of up to [`MAX_BODY`]. A body that needs more gets status 413. More
/// than 15,000 small objects fit.
pub const MAX_DECODED_REQUEST: usize = 48 * MIB;
/// User-facing: A client must send its request line and headers within this time. Otherwise it is disconnected.
pub const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// User-facing: A client must send its whole body within this time. A backup may take longer if it keeps coming
/// ([`UPLOAD_RATE`]).
pub const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// User-facing: An HTTP connection is closed if it transfers nothing for this long, between two requests or while a
/// response is sent. Far above the idle time of clients' connection pools (90 s in Go), so that the client closes
/// first.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
/// Bytes of a refused body that the server still reads. Closing the socket earlier would reset the connection, and the
/// client could not read the error.
pub const DRAIN_BYTES: usize = 4 * MIB;
/// Timeout for sending the error "too many connections".
pub const REFUSAL_TIME: Duration = Duration::from_secs(1);
/// User-facing: A node that is nearly out of memory checks at this interval whether a new connection of HTTP/2 still has an
/// open request, and ends it otherwise.
pub const LATE_CONNECTION_TIME: Duration = Duration::from_secs(5);
/// User-facing: Concurrent requests on one HTTP/2 connection, as in Go. At the limit, a client opens another
/// connection.
pub(crate) const HTTP2_STREAMS: u32 = 250;
/// Largest frame that a client may send. It is the default of HTTP/2.
pub(crate) const HTTP2_FRAME: usize = 16 * KIB;

// --- Resource budgets ------------------------------------------------------------------------------------------------

/// A write is charged this multiple of its size, for its copies: the command, the log entry and the entry's frames.
pub const REQUEST_COPIES: usize = 4;
/// A waiting request takes one more unit of the `waits` budget for this many bytes of its keys or URL, because it holds
/// several copies of them.
pub const WAIT_BYTES: usize = KIB;

// --- Backups ---------------------------------------------------------------------------------------------------------

/// User-facing: Lowest average rate of a backup upload, in bytes per second. A slower download is ended if another
/// download is waiting.
pub const UPLOAD_RATE: u64 = 150_000;
/// User-facing: Backups that a server sends at once. Further downloads wait. Each download keeps overwritten rows in
/// memory.
pub const SNAPSHOT_DOWNLOADS: usize = 2;
/// User-facing: How long a backup or a restore waits behind other backups or restores on the same node.
pub const SNAPSHOT_TURN: Duration = Duration::from_secs(60);

// --- etcd's API ------------------------------------------------------------------------------------------------------

/// User-facing: Connections from one address. One kube-apiserver holds about 60, and one more for each custom resource.
pub const ETCD_CONNECTIONS_PER_CLIENT: usize = 2048;
/// Eighths of the unreserved file descriptors that etcd connections may use. They are part of `HTTP_FILES`.
pub const ETCD_FILES: usize = 1;
/// User-facing: Largest request to the JSON gateway, where keys and values are in base64.
pub const ETCD_JSON_REQUEST: usize = 3 * MIB;

// --- Logins ----------------------------------------------------------------------------------------------------------

/// User-facing: After this many wrong passwords for a user, an address is limited to one attempt per interval.
pub(crate) const LOGIN_BURST: u32 = 10;
pub(crate) const LOGIN_INTERVAL: Duration = Duration::from_secs(1);
/// Pairs of address and user that each port tracks to throttle logins.
pub(crate) const LOGIN_CLIENTS: usize = 16_384;
/// How long an etcd login waits for the throttle, and then for a thread that hashes the password.
pub const LOGIN_TIMEOUT: Duration = Duration::from_secs(5);
/// User-facing: The bcrypt cost of new passwords, as in etcd, and the allowed costs of hashes that clients supply. Each
/// step doubles the time.
pub const PASSWORD_COST: u32 = 10;
pub const PASSWORD_COSTS: std::ops::RangeInclusive<u32> = 4..=14;
