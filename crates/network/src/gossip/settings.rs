//! What an operator sets for gossip: its encryption and its timing.

use std::time::Duration;

use crate::limits;
use crate::limits::{PROBE_PERIOD, SUSPICION};

/// Timeout of a direct probe, after which other nodes probe indirectly. Far above a round trip in a datacenter.
const ALIVE_RESPONSE: Duration = Duration::from_millis(400);
/// `SUSPICION` in probe intervals: the default of `gossip_lan.suspicion_mult`.
const SUSPICION_MULT: u32 = (SUSPICION.as_millis() / PROBE_PERIOD.as_millis()) as u32;
/// Members to which a node sends updates in each round. Consul's default (`gossip_lan.gossip_nodes`).
const GOSSIP_FANOUT: u32 = 3;
/// How many times a node sends each update. Enough for thousands of nodes to receive it almost certainly.
const GOSSIP_TRANSMISSIONS: u8 = 15;

/// The encryption of the traffic between agents.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Encrypt {
    /// `encrypt`: the key that all agents of the datacenter share.
    pub key: Option<Secret>,
    /// The opposite of `encrypt_verify_incoming`: whether to accept unencrypted traffic.
    pub accepts_plain: bool,
    /// The opposite of `encrypt_verify_outgoing`: whether to send unencrypted traffic.
    pub connects_plain: bool,
    /// Whether to store the keys in the data directory.
    pub keyring_file: bool,
}

impl Default for Encrypt {
    fn default() -> Self {
        Encrypt { key: None, accepts_plain: false, connects_plain: false, keyring_file: true }
    }
}

/// Bytes that must not appear in a log.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub Vec<u8>);

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("(secret)")
    }
}

/// The timing of gossip. The names are Consul's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GossipLan {
    pub gossip_interval: Duration,
    pub gossip_nodes: u32,
    pub probe_interval: Duration,
    pub probe_timeout: Duration,
    /// Without it, the number of transmissions is the same in clusters of all sizes.
    pub retransmit_mult: Option<u32>,
    pub suspicion_mult: u32,
}

impl Default for GossipLan {
    fn default() -> GossipLan {
        GossipLan {
            gossip_interval: limits::GOSSIP_PERIOD,
            gossip_nodes: GOSSIP_FANOUT,
            probe_interval: limits::PROBE_PERIOD,
            probe_timeout: ALIVE_RESPONSE,
            retransmit_mult: None,
            suspicion_mult: SUSPICION_MULT,
        }
    }
}

impl GossipLan {
    /// The defaults of `gossip_wan`, which are Consul's. A server fails after about half a minute of silence.
    pub const WAN: GossipLan = GossipLan {
        gossip_interval: Duration::from_millis(500),
        gossip_nodes: 4,
        probe_interval: Duration::from_secs(5),
        probe_timeout: Duration::from_secs(3),
        retransmit_mult: None,
        suspicion_mult: 6,
    };

    /// How long a suspect has to refute. News takes longer to reach everybody in a larger cluster.
    pub(crate) fn suspicion_timeout(&self, members: usize) -> Duration {
        // Consul's formula: `suspicion_mult` probe intervals, times log10 of the members if there are more than ten.
        self.probe_interval.mul_f64(f64::from(self.suspicion_mult) * (members as f64).log10().max(1.0))
    }

    /// How often a node sends each piece of news.
    pub(crate) fn transmissions(&self, members: usize) -> u8 {
        // `retransmit_mult` times the number of decimal digits of `members`, which is about log10.
        let scaled = |mult| u8::try_from(mult * (members.max(1).ilog10() + 1)).unwrap_or(u8::MAX);
        self.retransmit_mult.map_or(GOSSIP_TRANSMISSIONS, scaled)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suspicions_and_transmissions_grow_with_the_logarithm_of_the_cluster() {
        let default = GossipLan::default();
        assert_eq!([1, 10, 100, 1_000].map(|n| default.suspicion_timeout(n).as_secs()), [4, 4, 8, 12]);
        let tuned = GossipLan { retransmit_mult: Some(3), suspicion_mult: 6, ..default };
        assert_eq!(tuned.suspicion_timeout(100), Duration::from_secs(12));
        assert_eq!([1, 9, 10, 1_000].map(|n| tuned.transmissions(n)), [3, 3, 6, 12]);
    }
}
