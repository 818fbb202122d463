//! Counts and reports the connections that a port has no room for. Most protocols cannot tell their client why.

use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::PortCapacity;
use crate::api::metrics::Labels;
use crate::telemetry::metrics::MetricValue;
use crate::world::{ProblemKind, World};

/// The limit that a connection exceeds.
#[derive(Clone, Copy)]
pub enum ExceededLimit {
    Port,
    Client,
    Memory,
}

/// The rejected connections of one port.
pub(super) struct ConnectionRejections {
    capacity: PortCapacity,
    /// The connections that the open files allow.
    affordable: usize,
    /// By [`ExceededLimit`].
    counts: [AtomicU64; 3],
}

impl ConnectionRejections {
    pub fn new(capacity: PortCapacity, affordable: usize) -> Self {
        ConnectionRejections { capacity, affordable, counts: Default::default() }
    }

    pub fn record(&self, limit: ExceededLimit, client: IpAddr, world: &World) {
        self.counts[limit as usize].fetch_add(1, Relaxed);
        let subject = format!("{} to ports.{}", client.to_canonical(), self.capacity.port);
        world.problems().report(ProblemKind::ConnectionRejected, subject, self.cause(limit));
    }

    fn cause(&self, limit: ExceededLimit) -> String {
        let PortCapacity { connections, per_client, per_client_setting, .. } = self.capacity;
        let max = self.affordable;
        let grow = match max < connections {
            true => "raise the limit of open files (ulimit -Hn, or LimitNOFILE in systemd)",
            false => "spread the clients over more nodes",
        };
        match limit {
            ExceededLimit::Port => format!("the port has its {max} connections; {grow}"),
            ExceededLimit::Memory => "this node is nearly out of memory (limits.memory); spread the clients over more nodes, or give it more memory".into(),
            ExceededLimit::Client => format!(
                "one address may have {per_client} connections{}, and never the last of the port's {max}; have the client \
                 reuse its connections, or {grow}",
                per_client_setting.map(|setting| format!(" ({setting})")).unwrap_or_default()
            ),
        }
    }

    pub fn samples(&self) -> [(Labels, MetricValue); 3] {
        [(ExceededLimit::Port, "port"), (ExceededLimit::Client, "client"), (ExceededLimit::Memory, "memory")].map(
            |(limit, name)| {
                let labels = Labels::from([("port", self.capacity.port.into()), ("limit", name.into())]);
                (labels, MetricValue::Counter(self.counts[limit as usize].load(Relaxed)))
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_names_its_cure() {
        let capacity =
            PortCapacity { port: "http", connections: 900, per_client: 9, per_client_setting: Some("key"), files: 1 };
        let rejections = ConnectionRejections::new(capacity, 448);
        let full = rejections.cause(ExceededLimit::Port);
        assert!(full.contains("448 connections; raise the limit of open files"), "{full}");
        assert!(rejections.cause(ExceededLimit::Client).contains("9 connections (key)"));
    }
}
