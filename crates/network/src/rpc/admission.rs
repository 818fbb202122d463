//! The setting of a pool of nodes that says which peers belong to it. The handshake and gossip both ask it.

use uuid::Uuid;

/// Which peers a pool admits. By default only those of its own cluster and datacenter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PeerAdmission {
    /// Whether the handshake accepts another cluster id. Both sides must do so.
    pub other_clusters: bool,
    /// Whether gossip accepts members of another datacenter.
    pub other_datacenters: bool,
}

impl PeerAdmission {
    /// The WAN pool.
    pub const ALL: PeerAdmission = PeerAdmission { other_clusters: true, other_datacenters: true };

    /// Whether two nodes with these cluster ids may talk. A node without a cluster may talk to all.
    pub(crate) fn admits_cluster(self, local: Option<Uuid>, peer: Option<Uuid>) -> bool {
        self.other_clusters || local.zip(peer).is_none_or(|(local, peer)| local == peer)
    }

    pub(crate) fn admits_datacenter(self, local: &str, peer: &str) -> bool {
        self.other_datacenters || local == peer
    }
}
