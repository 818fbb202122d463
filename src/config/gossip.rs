//! `gossip_lan { … }`: how fast gossip spreads news and detects failures.

use std::time::Duration;

use super::rules::Read;
use crate::error::Result;
use crate::limits;

/// The timing of gossip. The names are Consul's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct GossipLan {
    pub(crate) gossip_interval: Duration,
    pub(crate) gossip_nodes: u32,
    pub(crate) probe_interval: Duration,
    pub(crate) probe_timeout: Duration,
    /// Without it, the number of transmissions is the same in clusters of all sizes.
    retransmit_mult: Option<u32>,
    suspicion_mult: u32,
}

impl Default for GossipLan {
    fn default() -> GossipLan {
        GossipLan {
            gossip_interval: limits::GOSSIP_PERIOD,
            gossip_nodes: limits::GOSSIP_FANOUT,
            probe_interval: limits::PROBE_PERIOD,
            probe_timeout: limits::ALIVE_ANSWER,
            retransmit_mult: None,
            suspicion_mult: limits::SUSPICION_MULT,
        }
    }
}

impl GossipLan {
    /// How long a suspect has to refute. News takes longer to reach everybody in a larger cluster.
    pub(crate) fn suspicion_timeout(&self, members: usize) -> Duration {
        self.probe_interval.mul_f64(f64::from(self.suspicion_mult) * (members as f64).log10().max(1.0))
    }

    /// How often a node sends each piece of news.
    pub(crate) fn transmissions(&self, members: usize) -> u8 {
        let scaled = |mult| u8::try_from(mult * (members.max(1).ilog10() + 1)).unwrap_or(u8::MAX);
        self.retransmit_mult.map_or(limits::GOSSIP_TRANSMISSIONS, scaled)
    }
}

pub(super) fn read(read: &Read) -> Result<GossipLan> {
    let default = GossipLan::default();
    let number = |key: &str, most: u32| -> Result<Option<u32>> {
        read.value(key)
            .filter(|value| !value.is_null())
            .map(|_| Ok(read.number(key, 1, 1, most.into())?.unsigned_abs() as u32))
            .transpose()
    };
    let time = |key: &str, default: Duration| match read.duration(key, default)? {
        time if time < limits::GOSSIP_TIME_MIN => {
            Err(read.wrong(key, format!("must be at least {:?}", limits::GOSSIP_TIME_MIN)))
        }
        time => Ok(time),
    };
    let probe_interval = time("gossip_lan.probe_interval", default.probe_interval)?;
    let probe_timeout = read.duration("gossip_lan.probe_timeout", default.probe_timeout.min(probe_interval / 2))?;
    if probe_timeout > probe_interval {
        let why = format!("a probe must end before the next one: raise gossip_lan.probe_interval ({probe_interval:?})");
        return Err(read.wrong("gossip_lan.probe_timeout", why));
    }
    Ok(GossipLan {
        gossip_interval: time("gossip_lan.gossip_interval", default.gossip_interval)?,
        gossip_nodes: number("gossip_lan.gossip_nodes", limits::GOSSIP_FANOUT_MAX)?.unwrap_or(default.gossip_nodes),
        probe_interval,
        probe_timeout,
        retransmit_mult: number("gossip_lan.retransmit_mult", limits::RETRANSMIT_MULT_MAX)?,
        suspicion_mult: number("gossip_lan.suspicion_mult", limits::SUSPICION_MULT_MAX)?
            .unwrap_or(default.suspicion_mult),
    })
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
