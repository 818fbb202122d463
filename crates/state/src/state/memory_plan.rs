//! The one plan of a server's memory (`limits.memory`). Its parts add up to the whole.
//!
//! The worst procedure holds two states at once: a restore, or a snapshot that a follower receives. `ceiling.rs` keeps
//! each of them within its part. While no procedure runs, clients and caches may borrow whatever is free, and the backstop
//! of the crate `store` takes it back.

use crate::limits::{MAX_DEFAULT_QUOTA, MEMORY_PARTS};

/// The parts for the state, and again for the second state of a restore or a snapshot.
const MEMORY_FOR_STATE: u64 = 25;
/// The parts for log entries in memory.
const MEMORY_FOR_LOG: u64 = 4;
/// The parts that clients and caches have even while there are two states.
const MEMORY_FOR_CLIENTS: u64 = 5;
/// The parts for threads, buffers and the allocator's losses.
const MEMORY_FOR_PROCESS: u64 = 5;
/// The default quota is the smallest server's memory divided by this number, so that a restore fits beside the data.
const QUOTA_MEMORY_DIVISOR: u64 = 3;

/// In bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemoryPlan {
    /// All tables: the data up to the default quota, what a full cluster still accepts, and the histories.
    pub state: u64,
    /// The state of a restore or a snapshot. At other times, the replaced rows that a checkpoint or a reader holds.
    pub second_state: u64,
    pub log: u64,
    /// What requests, responses, watches and caches have even during the worst procedure.
    pub clients: u64,
    /// Threads, buffers, and what the allocator loses.
    pub process: u64,
}

impl MemoryPlan {
    pub fn of(memory: u64) -> MemoryPlan {
        let part = |parts: u64| memory / MEMORY_PARTS * parts;
        MemoryPlan {
            state: part(MEMORY_FOR_STATE),
            second_state: part(MEMORY_FOR_STATE),
            log: part(MEMORY_FOR_LOG),
            clients: part(MEMORY_FOR_CLIENTS),
            process: part(MEMORY_FOR_PROCESS),
        }
    }
}

/// The quota of a cluster whose smallest server has this much memory, unless an operator has set one.
pub(super) fn default_quota(memory: u64) -> u64 {
    (memory / QUOTA_MEMORY_DIVISOR).clamp(1, MAX_DEFAULT_QUOTA)
}
