//! The two pools of gossip. Their calls have different numbers, so that a wrong address cannot merge them.

use std::sync::Arc;

use super::datacenters::DatacenterDirectory;
use crate::limits;
use crate::rpc;

/// What the WAN pool adds to the numbers of gossip's calls.
const WAN_CALLS: u8 = 32;

pub(super) enum GossipPool {
    /// All agents of one datacenter.
    Lan,
    /// The servers of all datacenters.
    Wan {
        /// Handles the other calls and the streams on its port.
        service: Arc<dyn rpc::RpcService>,
        directory: DatacenterDirectory,
    },
}

impl GossipPool {
    pub(super) fn is_wan(&self) -> bool {
        matches!(self, GossipPool::Wan { .. })
    }

    /// As in the names of settings: `serf_lan`.
    pub(super) fn name(&self) -> &'static str {
        if self.is_wan() { "wan" } else { "lan" }
    }

    pub(super) fn default_port(&self) -> u16 {
        if self.is_wan() { limits::WAN_PORT } else { limits::GOSSIP_PORT }
    }

    /// The number that a call of gossip has in this pool.
    pub(super) fn number(&self, call: u8) -> u8 {
        if self.is_wan() { call + WAN_CALLS } else { call }
    }

    /// The inverse of [`GossipPool::number`].
    pub(super) fn call(&self, number: u8) -> Option<u8> {
        if self.is_wan() { number.checked_sub(WAN_CALLS).filter(|call| *call < WAN_CALLS) } else { Some(number) }
    }
}
