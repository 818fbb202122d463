//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_world::limits::*;

// --- Blocking queries ------------------------------------------------------------------------------------------------

/// User-facing: The `waits` budget: blocking queries, event streams and watches per 4 GiB of `limits.memory`. Each
/// takes a few kilobytes. The open calls of etcd's API have a budget of the same size.
pub const MAX_WAITS: usize = 100_000;
/// Hard limit on waiting queries, even in a program that embeds the store without budgets. The `waits` budget is at
/// most half as large, so clients never reach this limit.
pub const MAX_STORE_WAITS: usize = 16_000_000;

// --- RPC between nodes -----------------------------------------------------------------------------------------------

/// Connections from peers that are not servers of the cluster. A node with enough memory accepts more.
pub const RPC_CONNECTIONS: usize = 8_192;

// --- Resource budgets ------------------------------------------------------------------------------------------------

/// The budgets in this section, [`MAX_WAITS`] and `WATCH_BYTES` are given for a node with this much memory. They
/// scale with `limits.memory`.
pub const REFERENCE_MEMORY: u64 = 4096 * MIB as u64;
/// User-facing: Smallest `limits.memory`. A node with less memory gets the budgets of this size.
pub const MIN_MEMORY: u64 = 256 * MIB as u64;
/// The `answer_bytes` budget: responses that clients have not read yet.
pub const RESPONSE_BYTES: usize = 256 * MIB;
/// A larger request body is read only after the request's ACL token has been checked.
pub const SMALL_REQUEST: usize = 16 * KIB;
/// An allocation up to this size is not charged to a budget.
pub const UNCOUNTED_BYTES: usize = 4 * KIB;
/// Each connection's allowance beyond its client's share: bytes per memory budget, streams, and waiting requests.
pub const CONNECTION_ALLOWANCE_BYTES: usize = 64 * KIB;
pub(crate) const ALLOWED_STREAMS: usize = 16;
pub(crate) const ALLOWED_WAITS: usize = 4;
/// User-facing: A port accepts one connection of clients for this much of `limits.memory`.
pub(crate) const CONNECTION_MEMORY: u64 = 64 * KIB as u64;
/// User-facing: A connection that has read nothing of its responses for this time is closed as soon as another connection
/// waits for a budget that it holds.
pub(crate) const STALL_TIME: Duration = Duration::from_secs(5);
/// Requests per connection that can wait for a budget with unread bodies. Further requests are refused, so that unread
/// bodies do not fill the connection's flow-control window.
pub const CONNECTION_QUEUE: usize = 48;
/// User-facing: How long a request waits for capacity in its client's share of a budget. Then the request gets status
/// 503.
pub const BUDGET_WAIT: Duration = Duration::from_secs(10);
/// When capacity is released, at most this many waiting requests that still do not fit are examined.
pub const BUDGET_SCAN: usize = 32;

// --- Memory pressure -------------------------------------------------------------------------------------------------

/// At this percentage of `limits.memory`, a node drops its caches and writes a checkpoint.
pub(crate) const DROP_CACHES_PERCENT: u64 = 80;
/// User-facing: While a node is nearly out of memory, each port accepts one further connection for this much of `limits.memory`.
pub(crate) const LATE_CONNECTION_MEMORY: u64 = 2 * MIB as u64;
/// At this percentage, a leader refuses writes that can enlarge the data, and large requests and responses wait. A restore
/// at the default quota stays below it.
pub(crate) const REFUSE_GROWTH_PERCENT: u64 = 92;
/// Connections read the use of memory themselves before they can have used up what is free, if each of their steps takes this much.
pub(crate) const STEP_MEMORY: u64 = MIB as u64;
/// The memory that an eviction assumes for a waiting request, a watch or a stream.
pub(crate) const WAIT_MEMORY: u64 = 8 * KIB as u64;

// --- ZooKeeper's protocol --------------------------------------------------------------------------------------------

/// The `watch_bytes` budget: ZooKeeper watches on one server, and their events. About two million watches fit.
pub(crate) const WATCH_BYTES: usize = 1024 * MIB;

// --- Gossip ----------------------------------------------------------------------------------------------------------

/// User-facing: Smallest capacity of a node's member list, however little memory the node has.
pub const GOSSIP_MEMBERS: usize = 20_000;
/// User-facing: The member list can hold one member for this much of the node's memory.
pub(crate) const MEMORY_PER_MEMBER: u64 = 12 * KIB as u64;
/// User-facing: Largest capacity of the member list, because a full exchange must fit into one RPC frame.
pub const MAX_MEMBERS: usize = 80_000;
