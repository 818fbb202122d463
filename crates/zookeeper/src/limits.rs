//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_serve::limits::*;

// --- ZooKeeper's protocol --------------------------------------------------------------------------------------------

/// User-facing: ZooKeeper connections from one client address, as for etcd.
pub(crate) const ZOOKEEPER_CONNECTIONS_PER_CLIENT: usize = ETCD_CONNECTIONS_PER_CLIENT;
/// Eighths of the unreserved file descriptors that ZooKeeper connections may use, as for etcd.
pub(crate) const ZOOKEEPER_FILES: usize = ETCD_FILES;
/// User-facing: Sessions of one client address. `limits.sessions_per_client` changes it. Opening a session needs no
/// token.
pub(crate) const ZOOKEEPER_SESSIONS_PER_CLIENT: u32 = 16_384;
/// Largest connect request, the first frame of a connection.
pub(crate) const ZOOKEEPER_HANDSHAKE: usize = KIB;
/// Read buffer and write buffer of a connection.
pub(crate) const ZOOKEEPER_READ: usize = 8 * KIB;
pub(crate) const ZOOKEEPER_WRITE: usize = 32 * KIB;
/// User-facing: The output of a four-letter command is truncated at this size, which is enough for 50,000 sessions. It
/// is truncated earlier if the client's share of the memory for responses is used up.
pub(crate) const ZOOKEEPER_LISTING: usize = 8 * MIB;
/// Memory charged for a write request, as a multiple of its size on the wire.
pub(crate) const ZOOKEEPER_REQUEST_COPIES: usize = 12;
/// Writes of one connection that are batched into one log entry, and their total size. A larger write gets its own
/// entry.
pub(crate) const ZOOKEEPER_BATCH: usize = 1_000;
pub(crate) const ZOOKEEPER_BATCH_BYTES: usize = MIB;
/// User-facing: Largest response to a `multiRead`: 128 full znodes. It bounds the work of a request that repeats its
/// reads.
pub(crate) const ZOOKEEPER_REPLY: usize = 128 * MIB;
/// A larger response, or one with more znodes, is sent in chunks. Other tasks run after this many of its znodes.
pub(crate) const ZOOKEEPER_WHOLE_REPLY: usize = MIB;
pub(crate) const ZOOKEEPER_LONG_LIST: usize = 2_000;
/// Watches of an earlier connection that are set again before other tasks run.
pub(crate) const ZOOKEEPER_RESUMED_AT_ONCE: usize = 500;
/// User-facing: Authenticated identities of one connection, and the longest `user:password`. Each log entry carries the
/// identities.
pub(crate) const ZOOKEEPER_IDENTITIES: usize = 16;
pub(crate) const ZOOKEEPER_SECRET: usize = KIB;
/// Largest SASL DIGEST-MD5 response, as in RFC 2831.
pub(crate) const ZOOKEEPER_SASL_RESPONSE: usize = 4 * KIB;
/// How long a stopping server continues with the ZooKeeper requests in flight.
pub(crate) const ZOOKEEPER_STOP: Duration = Duration::from_secs(1);
