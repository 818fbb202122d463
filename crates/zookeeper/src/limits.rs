//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

pub(crate) use quorate_serve::limits::*;

// --- ZooKeeper's protocol --------------------------------------------------------------------------------------------

/// User-facing: ZooKeeper connections from one client address, as for etcd.
pub(crate) const ZOOKEEPER_CONNECTIONS_PER_CLIENT: usize = ETCD_CONNECTIONS_PER_CLIENT;
/// User-facing: Sessions of one client address. `limits.sessions_per_client` changes it. Opening a session needs no
/// token.
pub(crate) const ZOOKEEPER_SESSIONS_PER_CLIENT: u32 = 16_384;
/// Read buffer and write buffer of a connection.
pub(crate) const ZOOKEEPER_READ: usize = 8 * KIB;
pub(crate) const ZOOKEEPER_WRITE: usize = 32 * KIB;
/// User-facing: The output of a four-letter command is truncated at this size, which is enough for 50,000 sessions. It
/// is truncated earlier if the client's share of the memory for responses is used up.
pub(crate) const ZOOKEEPER_LISTING: usize = 8 * MIB;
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
/// User-facing: Authenticated identities of one connection, and the longest `user:password`. Each log entry carries the
/// identities.
pub(crate) const ZOOKEEPER_IDENTITIES: usize = 16;
pub(crate) const ZOOKEEPER_SECRET: usize = KIB;
