//! `gossip_lan { … }` and `gossip_wan { … }`: how fast gossip spreads news and detects failures.

use std::time::Duration;

use super::rules::SettingReader;
use crate::error::Result;
use crate::gossip::GossipLan;

/// Largest `gossip_lan.suspicion_mult`. With this value, detecting a failed node takes hours.
const SUSPICION_MULT_MAX: u32 = 10_000;
/// Shortest interval in `gossip_lan`. Timers are not finer.
const GOSSIP_TIME_MIN: Duration = Duration::from_millis(1);
/// Largest `gossip_lan.gossip_nodes`.
const GOSSIP_FANOUT_MAX: u32 = 1_000;
/// Largest `gossip_lan.retransmit_mult`. The gossip library, foca, counts transmissions in one byte, which must suffice
/// even with `GOSSIP_MEMBERS` nodes.
const RETRANSMIT_MULT_MAX: u32 = 50;

pub(super) fn read(read: &SettingReader, section: &str, default: GossipLan) -> Result<GossipLan> {
    let key = |name: &str| format!("{section}.{name}");
    let number = |name: &str, max: u32| -> Result<Option<u32>> {
        read.value(&key(name))
            .filter(|value| !value.is_null())
            .map(|_| Ok(read.number(&key(name), 1, 1, max.into())?.unsigned_abs() as u32))
            .transpose()
    };
    let time = |name: &str, default: Duration| match read.duration(&key(name), default)? {
        time if time < GOSSIP_TIME_MIN => {
            Err(read.wrong(&key(name), format!("must be at least {:?}", GOSSIP_TIME_MIN)))
        }
        time => Ok(time),
    };
    let probe_interval = time("probe_interval", default.probe_interval)?;
    // Bound the default timeout: by half of an interval that was shortened, and otherwise by the whole interval.
    let fitting = if probe_interval < default.probe_interval { probe_interval / 2 } else { probe_interval };
    let probe_timeout = read.duration(&key("probe_timeout"), default.probe_timeout.min(fitting))?;
    if probe_timeout > probe_interval {
        let reason =
            format!("a probe must end before the next one: raise {section}.probe_interval ({probe_interval:?})");
        return Err(read.wrong(&key("probe_timeout"), reason));
    }
    Ok(GossipLan {
        gossip_interval: time("gossip_interval", default.gossip_interval)?,
        gossip_nodes: number("gossip_nodes", GOSSIP_FANOUT_MAX)?.unwrap_or(default.gossip_nodes),
        probe_interval,
        probe_timeout,
        retransmit_mult: number("retransmit_mult", RETRANSMIT_MULT_MAX)?,
        suspicion_mult: number("suspicion_mult", SUSPICION_MULT_MAX)?.unwrap_or(default.suspicion_mult),
    })
}
