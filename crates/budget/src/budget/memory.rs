//! How a node divides its memory (`limits.memory`).

use super::BudgetResource;
use crate::limits;
use crate::limits::MIB;
use crate::world::World;

/// Connections of client agents to one port. Each agent has one or two.
const AGENT_CONNECTIONS: usize = 40_000;
/// The `request_bytes` budget: incoming request bodies.
const REQUEST_BYTES: usize = 128 * MIB;
/// The `decoded_bytes` budget: decoded requests, and events that are not encoded yet.
const DECODED_BYTES: usize = 192 * MIB;

/// The memory of a node. Every bound that grows with the machine follows from it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeMemory(u64);

impl Default for NodeMemory {
    /// For a world that knows no limit.
    fn default() -> NodeMemory {
        NodeMemory(limits::REFERENCE_MEMORY)
    }
}

impl NodeMemory {
    pub fn of(world: &World) -> NodeMemory {
        world.spawn.memory_limit().map_or_else(NodeMemory::default, NodeMemory::new)
    }

    pub fn new(bytes: u64) -> NodeMemory {
        NodeMemory(bytes.max(limits::MIN_MEMORY))
    }

    pub fn bytes(self) -> u64 {
        self.0
    }

    /// What all clients share of a resource.
    pub fn capacity(self, resource: BudgetResource) -> usize {
        match resource {
            BudgetResource::Streams | BudgetResource::Waits => {
                self.scale(limits::MAX_WAITS).min(limits::MAX_STORE_WAITS / 2)
            }
            // More requests would only wait longer for the log.
            BudgetResource::Requests => self.scale(REQUEST_BYTES).min(REQUEST_BYTES),
            BudgetResource::Decoded => self.scale(DECODED_BYTES),
            BudgetResource::Responses => self.scale(limits::RESPONSE_BYTES),
            BudgetResource::Watches => self.scale(limits::WATCH_BYTES),
        }
    }

    /// The connections of other nodes to one port, if the process has the open files for them.
    pub fn connections(self) -> usize {
        self.scale(AGENT_CONNECTIONS).max(limits::RPC_CONNECTIONS)
    }

    /// The members that gossip can know.
    pub fn members(self) -> usize {
        (self.0 / limits::MEMORY_PER_MEMBER).clamp(limits::GOSSIP_MEMBERS as u64, limits::MAX_MEMBERS as u64) as usize
    }

    /// Scales a bound that is given for `REFERENCE_MEMORY` to this node's memory. The result is capped, so that the
    /// ledger can multiply it by three.
    fn scale(self, bound: usize) -> usize {
        let scaled = bound as u128 * u128::from(self.0) / u128::from(limits::REFERENCE_MEMORY);
        scaled.min(usize::MAX as u128 / 3) as usize
    }
}
