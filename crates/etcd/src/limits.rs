//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_serve::limits::*;

// --- etcd's API ------------------------------------------------------------------------------------------------------

/// User-facing: Concurrent gRPC streams that one connection may have, however little memory the server has. etcd's
/// client sends all its calls over one connection.
pub(crate) const ETCD_STREAMS: u32 = 4096;
/// HTTP/2 flow-control window of one gRPC call. It makes a burst of messages wait at its client, and still lets the
/// largest request arrive within etcdctl's 5 s over a round trip of 300 ms.
pub(crate) const ETCD_STREAM_WINDOW: u32 = 128 * KIB as u32;
/// Memory charged for each comparison or operation of a transaction, including its copies and its result.
pub(crate) const ETCD_OPERATION_BYTES: usize = KIB;
/// Memory charged for each unsent key or event, in addition to the bytes of its key and value.
pub(crate) const ETCD_ROW_BYTES: usize = 320;
/// User-facing: Largest response. etcd's client accepts no more.
pub(crate) const ETCD_ANSWER: usize = i32::MAX as usize;
/// A response above this size is encoded on another thread.
pub(crate) const ETCD_LONG_RESPONSE: usize = 2 * MIB;
/// A larger list of keys is sent in chunks.
pub(crate) const ETCD_WHOLE_LIST: usize = 256 * KIB;
/// Most memory charged for the values of one result, because only a few chunks exist at a time. Two of the largest
/// values fit.
pub(crate) const ETCD_CHUNKED_VALUES: usize = 4 * MIB;
/// Chunks of a revision that is too long for one batch of a watch. They are larger than those of lists, because some
/// clients of the JSON gateway take each chunk of HTTP for a whole message.
pub(crate) const ETCD_WATCH_CHUNK: usize = 512 * KIB;
/// While a server computes the size of a list, or encodes it, it yields to other tasks after this many rows.
pub(crate) const ETCD_MEASURED_ROWS: usize = 1_024;
/// Rows in one message of RangeStream. Each is visited twice, and a connection can take two messages in one step.
pub(crate) const ETCD_STREAMED_ROWS: usize = 256;
/// Lease renewals in flight on one keep-alive stream.
pub(crate) const ETCD_RENEWALS: usize = 64;
/// Lease renewals in flight on all streams together. Beyond that, each stream renews one lease at a time, because reads
/// queue behind renewals on the link to the leader.
pub(crate) const ETCD_PIPELINED_RENEWALS: usize = 2_048;
/// Bytes of events that a watch stream buffers while it catches up for a progress notification.
pub(crate) const ETCD_PREPARED_BYTES: usize = 32 * MIB;
/// How often an idle watch with `progress_notify` gets a notification, and how soon a watch notices a revoked
/// permission.
pub(crate) const ETCD_PROGRESS: Duration = Duration::from_secs(5);
/// How often a server's etcd service checks the leader, its cache and its stored settings.
pub(crate) const ETCD_UPKEEP: Duration = Duration::from_millis(500);
/// Streams that require a leader are closed after this time without a leader. An ordinary election takes less.
pub(crate) const ETCD_LEADERLESS: Duration = Duration::from_secs(2);
/// A lagging server waits this long before it ends a new watch or lock call, because some clients retry without a
/// pause.
pub(crate) const ETCD_DIVERSION_PAUSE: Duration = Duration::from_millis(500);
/// How often a server without an etcd port checks whether it must withdraw an etcd URL that it advertised earlier.
pub(crate) const ETCD_WITHDRAW: Duration = Duration::from_secs(30);
/// TTL in seconds of the lease that is created for a lock or campaign request without a lease. As in etcd.
pub(crate) const ETCD_LOCK_TTL: u64 = 60;
/// Attempts to delete the key of a client that has stopped waiting for a lock, and the pause between attempts. If all
/// fail, the key expires with its lease.
pub(crate) const ETCD_WITHDRAWALS: u32 = 8;
pub(crate) const ETCD_WITHDRAWAL_PAUSE: Duration = Duration::from_secs(1);
/// Attempts to acquire a lock that is delayed after a restore, and the pause between attempts.
pub(crate) const ETCD_DELAYED_ATTEMPTS: u32 = 600;
pub(crate) const ETCD_DELAYED_PAUSE: Duration = Duration::from_secs(1);
/// A longer `grpc-timeout` is reduced to this value, so that no clock overflows.
pub(crate) const ETCD_LONGEST_TIMEOUT: Duration = Duration::from_secs(10 * 365 * 24 * 60 * 60);
/// Bytes of a backup in one message.
pub(crate) const ETCD_SNAPSHOT_PIECE: usize = 64 * KIB;

// --- Imports from etcd and ZooKeeper ---------------------------------------------------------------------------------

/// Timeout for connecting to the source etcd of an import, and for each call to it.
pub(crate) const ETCD_IMPORT_TIMEOUT: Duration = Duration::from_secs(60);
