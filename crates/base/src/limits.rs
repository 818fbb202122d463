//! The limits that several crates share, with their reasons.
//!
//! Everything that can grow has a limit: queues, sizes, waits, lists. It stands in `limits.rs` of the lowest crate that
//! uses it. If an operator can change a limit, the number is the default, and the comment names the configuration key.
//!
//! A comment begins with `User-facing:` if a user can meet the limit, for example as a refused request or a timeout.
//! The manual's page of limits lists those constants, each with the first paragraph of its comment.

use std::time::Duration;

/// Bytes in a kibibyte.
pub const KIB: usize = 1024;
/// Bytes in a mebibyte.
pub const MIB: usize = 1024 * KIB;

// --- Keys and transactions -------------------------------------------------------------------------------------------

/// User-facing: Largest allowed `limits.kv_max_value_size`. An entry must fit into a quarter of a log segment.
pub const MAX_VALUE_CEILING: usize = 4 * MIB;

// --- Blocking queries ------------------------------------------------------------------------------------------------

/// Timeout of a blocking query without `?wait`. `default_query_time` changes it.
pub const DEFAULT_QUERY_TIME: Duration = Duration::from_secs(300);
/// User-facing: Longest wait of a blocking query. `max_query_time` changes it.
pub const MAX_QUERY_TIME: Duration = Duration::from_secs(600);
/// Each wait is extended by a random part of up to 1/16, so that many clients do not return at the same moment.
pub const WAIT_JITTER_FRACTION: u32 = 16;
/// How often an idle event stream sends a bookmark, a line with the current index. Shorter than the idle timeouts of
/// proxies.
pub const BOOKMARK_INTERVAL: Duration = Duration::from_secs(15);

// --- The Raft log ----------------------------------------------------------------------------------------------------

/// Largest encoded log entry: the largest value, plus its key and framing.
pub const MAX_ENTRY: usize = MAX_VALUE_CEILING + 2 * MIB;
/// Largest encoded value that releases before storage format 10 can read. It still bounds responses, and all log
/// entries except those of large znodes.
pub const MAX_PORTABLE_ENCODING: usize = MAX_ENTRY + 64 * KIB;

// --- ZooKeeper's protocol --------------------------------------------------------------------------------------------

/// User-facing: Largest `zookeeper.max_request_bytes`, and so the most data in a znode. Matches Pulsar's
/// `jute.maxbuffer`.
///
/// Only writing or restoring a large znode can exceed [`MAX_ENTRY`], and only from cluster version 10 on.
pub const MAX_ZNODE_DATA: usize = 10 * MIB;

// --- The process -----------------------------------------------------------------------------------------------------

/// File descriptors that are reserved for the Raft log, the checkpoint and connections to other servers.
pub const RESERVED_FILES: usize = 512;

// --- Network coordinates ---------------------------------------------------------------------------------------------

/// Largest relative error that a node reports for its round-trip estimates. As in Consul.
pub const WORST_ESTIMATE: f64 = 1.5;
/// Smallest height of a coordinate. The height models the latency of the node's own link. As in Consul.
pub const LEAST_HEIGHT: Duration = Duration::from_micros(10);

// --- Checkpoints -----------------------------------------------------------------------------------------------------

/// Longest key of a row. The storage engine, fjall, accepts 64 KiB, and the checkpoint needs a few bytes for itself.
pub const MAX_CHECKPOINT_KEY: usize = 32 * KIB;
