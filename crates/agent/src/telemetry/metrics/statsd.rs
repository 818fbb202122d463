//! Sends the metrics with Consul's names to statsd or DogStatsD.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::consul::{ConsulMetric, ConsulMetricValue, millis, prefixed};
use crate::config::Telemetry;
use crate::error::{Error, Result};
use crate::world::{ProblemKind, World};

/// Largest datagram that is sent to statsd, in bytes.
const STATSD_DATAGRAM: usize = 1400;

const PORT: u16 = 8125;

pub struct StatsdSink {
    address: String,
    /// Comes between the prefix and the name of a gauge.
    host: String,
    /// Ends each line.
    tags: String,
    /// The count of each counter and timer at the last message.
    sent: BTreeMap<&'static str, u64>,
}

impl StatsdSink {
    /// Those that the settings name.
    pub fn all(settings: &Telemetry, host: &str) -> Vec<StatsdSink> {
        let host = if settings.disable_hostname { String::new() } else { format!("{host}.") };
        let tags =
            Vec::from_iter(settings.dogstatsd_tags.iter().map(|tag| tag.replace(['|', ',', '\n'], "_"))).join(",");
        let tags = if tags.is_empty() { tags } else { format!("|#{tags}") };
        let sinks = [(&settings.statsd_address, host, String::new()), (&settings.dogstatsd_addr, String::new(), tags)];
        let sink = |(address, host, tags): (&String, _, _)| StatsdSink {
            address: address.clone(),
            host,
            tags,
            sent: BTreeMap::new(),
        };
        sinks.into_iter().filter(|(address, ..)| !address.is_empty()).map(sink).collect()
    }

    pub async fn send(&mut self, world: &World, all: &[ConsulMetric], settings: &Telemetry) {
        let lines = self.lines(all, settings);
        let sent = self.transmit(world, lines).await;
        world.problems().observe(ProblemKind::MetricsFailed, &self.address, &sent);
    }

    fn lines(&mut self, all: &[ConsulMetric], settings: &Telemetry) -> Vec<String> {
        let mut lines = Vec::new();
        for ConsulMetric { name, reading, .. } in all {
            let host = if matches!(reading, ConsulMetricValue::Gauge(_)) { &*self.host } else { "" };
            let full = prefixed(settings, &format!("{host}{name}")).replace([':', '|', ' ', '\n'], "_");
            // statsd takes the increase since the last message, and not the total.
            let mut added = |count: u64| count.saturating_sub(self.sent.insert(name, count).unwrap_or(0));
            let values = match reading {
                ConsulMetricValue::Gauge(number) => vec![format!("{number}|g")],
                ConsulMetricValue::Counter(count) => vec![format!("{}|c", added(*count))],
                ConsulMetricValue::Timer(times) => {
                    let added = added(times.total.times);
                    let recent = &times.recent[times.recent.len().saturating_sub(added as usize)..];
                    // Only the last times are kept. If some are missing, the sample rate lets the receiver scale its
                    // count.
                    let rate = if (recent.len() as u64) < added {
                        format!("|@{}", recent.len() as f64 / added as f64)
                    } else {
                        String::new()
                    };
                    recent.iter().map(|time| format!("{}|ms{rate}", millis(*time))).collect()
                }
            };
            lines.extend(values.iter().map(|value| format!("{full}:{value}{}\n", self.tags)));
        }
        lines
    }

    /// Looks the name up each time, because the receiver may move.
    async fn transmit(&self, world: &World, lines: Vec<String>) -> Result<()> {
        let failed = |error| Error::io("cannot send a datagram", &error);
        let mut addresses = world.addresses(&self.address, PORT).await?;
        addresses.sort_by_key(std::net::SocketAddr::is_ipv6);
        let to = *addresses.first().ok_or_else(|| Error::Operator("the name has no address".into()))?;
        let any: IpAddr = if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let (socket, mut datagram) = (world.net.bind((any, 0).into()).await.map_err(failed)?, String::new());
        for (position, line) in lines.iter().enumerate() {
            datagram += line;
            if lines.get(position + 1).is_none_or(|next| datagram.len() + next.len() > STATSD_DATAGRAM) {
                socket.send_to(std::mem::take(&mut datagram).as_bytes(), to).await.map_err(failed)?;
            }
        }
        Ok(())
    }
}
