//! The real use of the process's memory, as the backstop has last read it.

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};

use crate::limits;

/// At this percentage, a node closes connections of the client that holds most memory.
const EVICT_CLIENTS_PERCENT: u64 = 85;
/// At this percentage, a node keeps no new connection, and admits no more waits and no local registration.
const REFUSE_WORK_PERCENT: u64 = 88;
/// At this percentage, a server gives up a snapshot or a restore, and a leader also refuses the writes of up to
/// `SPARED_ENTRY` that can enlarge the data.
const END_PROCEDURES_PERCENT: u64 = 96;

/// How full the memory is. Each level includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemoryPressure {
    None,
    /// Caches are dropped.
    DropCaches,
    /// The client that holds most loses it.
    EvictClients,
    /// The node admits no new work.
    RefuseWork,
    /// The leader refuses growth, and connections are closed.
    RefuseGrowth,
    /// A snapshot or a restore is given up.
    AbortProcedures,
}

impl MemoryPressure {
    pub fn of(used: u64, limit: u64) -> MemoryPressure {
        let levels = [
            MemoryPressure::AbortProcedures,
            MemoryPressure::RefuseGrowth,
            MemoryPressure::RefuseWork,
            MemoryPressure::EvictClients,
            MemoryPressure::DropCaches,
        ];
        levels.into_iter().find(|level| used >= level.threshold(limit)).unwrap_or(MemoryPressure::None)
    }

    /// The bytes at which the level begins.
    pub fn threshold(self, limit: u64) -> u64 {
        limit / 100
            * match self {
                MemoryPressure::None => 0,
                MemoryPressure::DropCaches => limits::DROP_CACHES_PERCENT,
                MemoryPressure::EvictClients => EVICT_CLIENTS_PERCENT,
                MemoryPressure::RefuseWork => REFUSE_WORK_PERCENT,
                MemoryPressure::RefuseGrowth => limits::REFUSE_GROWTH_PERCENT,
                MemoryPressure::AbortProcedures => END_PROCEDURES_PERCENT,
            }
    }
}

/// Before the first reading, there is no pressure and capacity for everything.
pub struct MemoryGauge {
    used: AtomicU64,
    limit: AtomicU64,
    /// What was free below [`MemoryPressure::RefuseGrowth`] at the reading, less what has been charged since.
    headroom: AtomicI64,
}

impl Default for MemoryGauge {
    fn default() -> MemoryGauge {
        MemoryGauge { used: 0.into(), limit: u64::MAX.into(), headroom: (i64::MAX / 2).into() }
    }
}

impl MemoryGauge {
    pub fn set(&self, used: u64, limit: u64) {
        self.used.store(used, Relaxed);
        self.limit.store(limit, Relaxed);
        self.headroom.store(signed(MemoryPressure::RefuseGrowth.threshold(limit)) - signed(used), Relaxed);
    }

    /// The used bytes, and the limit.
    pub fn reading(&self) -> (u64, u64) {
        (self.used.load(Relaxed), self.limit.load(Relaxed))
    }

    /// The use and the limit, for a sentence about a node.
    pub fn describe(&self) -> String {
        let (used, limit) = self.reading();
        let [used, limit] = [used, limit].map(|bytes| bytes / limits::MIB as u64);
        format!(
            "uses {used} of the {limit} MiB of memory that it can have (limits.memory, or what its container has left)"
        )
    }

    /// What is left of the limit.
    pub fn free(&self) -> u64 {
        let (used, limit) = self.reading();
        limit.saturating_sub(used)
    }

    pub fn pressure(&self) -> MemoryPressure {
        let (used, limit) = self.reading();
        MemoryPressure::of(used, limit)
    }

    pub fn has_capacity(&self, bytes: usize) -> bool {
        signed(bytes as u64) <= self.headroom.load(Relaxed)
    }

    /// Counts memory that is about to be used, because many clients can be admitted between two readings.
    pub fn take(&self, bytes: usize) {
        self.headroom.fetch_sub(signed(bytes as u64), Relaxed);
    }

    pub fn give_back(&self, bytes: usize) {
        self.headroom.fetch_add(signed(bytes as u64), Relaxed);
    }
}

/// Converts bytes for the signed headroom, capped so that sums do not overflow.
fn signed(bytes: u64) -> i64 {
    bytes.min(1 << 56).cast_signed()
}
