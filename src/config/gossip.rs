//! `gossip_lan { … }`: how fast gossip spreads news and detects failures.

use std::time::Duration;

use super::rules::Read;
use crate::error::Result;
use crate::gossip::GossipLan;
use crate::limits;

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
