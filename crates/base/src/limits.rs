//! The limits that several crates share, with their reasons.
//!
//! Everything that can grow has a limit: queues, sizes, waits, lists. It stands in `limits.rs` of the lowest crate that
//! uses it. If an operator can change a limit, the number is the default, and the comment names the configuration key.

use std::time::Duration;

/// Bytes in a kibibyte.
pub const KIB: usize = 1024;
/// Bytes in a mebibyte.
pub const MIB: usize = 1024 * KIB;

// --- Requests --------------------------------------------------------------------------------------------------------

/// Largest number for `limits.kv_max_value_size`. An entry must fit into a quarter of a log segment.
pub const MAX_VALUE_CEILING: usize = 4 * MIB;

// --- Blocking queries ------------------------------------------------------------------------------------------------

/// How long a blocking query waits if it names no time. `default_query_time` changes it.
pub const DEFAULT_QUERY_TIME: Duration = Duration::from_secs(300);
/// Longest wait of a blocking query. `max_query_time` changes it.
pub const MAX_QUERY_TIME: Duration = Duration::from_secs(600);
/// Each wait is extended by a random part of up to 1/16, so that many clients do not return at the same moment.
pub const WAIT_JITTER_FRACTION: u32 = 16;
/// An idle event stream sends a bookmark this often. Shorter than the idle timeouts of proxies.
pub const BOOKMARK_INTERVAL: Duration = Duration::from_secs(15);

// --- The log ---------------------------------------------------------------------------------------------------------

/// Largest encoded entry: the largest value, its key and its frame.
pub const MAX_ENTRY: usize = MAX_VALUE_CEILING + 2 * MIB;
/// Largest number for `zookeeper.max_request_bytes`, and so the most data of a node. Pulsar's `jute.maxbuffer`. Only such
/// a write and the restore of such a node exceed [`MAX_ENTRY`], and only from cluster version 10 on.
pub const MAX_ZNODE_DATA: usize = 10 * MIB;
/// The largest encoded value that the releases before format 10 read. It still bounds all other entries, and responses.
pub const MAX_PORTABLE_ENCODING: usize = MAX_ENTRY + 64 * KIB;

// --- The client and the command line ---------------------------------------------------------------------------------

/// Open files that are reserved for the log, the checkpoint and the other servers.
pub const FILES_KEPT: usize = 512;
/// One address may have this many times as many connections to a port as are still free.
pub(crate) const CONNECTION_SHARE: usize = 7;

// --- Gossip ----------------------------------------------------------------------------------------------------------

/// Largest relative error of its estimates that a node reports. Consul's number.
pub const WORST_ESTIMATE: f64 = 1.5;
/// Smallest height of a coordinate. Consul's number.
pub const LEAST_HEIGHT: Duration = Duration::from_micros(10);
/// Largest number in a coordinate. No round trip on Earth takes nearly as long.
pub const FARTHEST: Duration = Duration::from_secs(3600);
/// A coordinate that has moved by less need not be sent again. Round trips within a rack take this long.
pub const LEAST_MOVE: Duration = Duration::from_micros(100);
