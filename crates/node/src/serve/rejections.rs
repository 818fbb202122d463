//! Counts and logs the connections that a port has no room for. Most protocols cannot tell their client why.

use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::Capacity;
use crate::api::metrics::Labels;
use crate::limits;
use crate::sync::{Mutex, MutexExt};
use crate::telemetry::metrics::Value;
use crate::world::Instant;

/// The limit that a connection exceeds.
#[derive(Clone, Copy)]
pub(super) enum Limit {
    Port,
    Client,
}

/// Those of one port.
pub(super) struct Rejections {
    capacity: Capacity,
    /// The connections that the open files allow.
    affordable: usize,
    /// By [`Limit`], like the next.
    counts: [AtomicU64; 2],
    logged: [Mutex<Option<Instant>>; 2],
}

impl Rejections {
    pub fn new(capacity: Capacity, affordable: usize) -> Self {
        Rejections { capacity, affordable, counts: Default::default(), logged: Default::default() }
    }

    pub fn record(&self, limit: Limit, client: IpAddr, now: Instant) {
        let total = self.counts[limit as usize].fetch_add(1, Relaxed) + 1;
        if let Some(why) = self.warning(limit, now) {
            tracing::warn!(port = self.capacity.port, %client, total, "rejected a connection: {why}");
        }
    }

    /// The cause and the cure, unless they were logged recently.
    fn warning(&self, limit: Limit, now: Instant) -> Option<String> {
        let mut logged = self.logged[limit as usize].locked();
        if logged.is_some_and(|at| now.since(at) < limits::REJECTION_LOG_INTERVAL) {
            return None;
        }
        *logged = Some(now);
        let Capacity { connections, per_client, per_client_setting, .. } = self.capacity;
        let most = self.affordable;
        let grow = match most < connections {
            true => "raise the limit of open files (ulimit -Hn, or LimitNOFILE in systemd)",
            false => "spread the clients over more nodes",
        };
        Some(match limit {
            Limit::Port => format!("the port has its {most} connections; {grow}"),
            Limit::Client => format!(
                "one address may have {per_client} connections{}, and never the last of the port's {most}; have the client \
                 reuse its connections, or {grow}",
                per_client_setting.map(|setting| format!(" ({setting})")).unwrap_or_default()
            ),
        })
    }

    pub fn samples(&self) -> [(Labels, Value); 2] {
        [(Limit::Port, "port"), (Limit::Client, "client")].map(|(limit, name)| {
            let labels = Labels::from([("port", self.capacity.port.into()), ("limit", name.into())]);
            (labels, Value::Counter(self.counts[limit as usize].load(Relaxed)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_is_logged_with_its_cure_once_in_an_interval() {
        let capacity =
            Capacity { port: "http", connections: 900, per_client: 9, per_client_setting: Some("key"), files: 1 };
        let rejections = Rejections::new(capacity, 448);
        let full = rejections.warning(Limit::Port, Instant(0)).unwrap();
        assert!(full.contains("448 connections; raise the limit of open files"), "{full}");
        assert_eq!(rejections.warning(Limit::Port, Instant(1)), None);
        assert!(rejections.warning(Limit::Client, Instant(1)).unwrap().contains("9 connections (key)"));
        assert_eq!(rejections.warning(Limit::Port, Instant(0) + limits::REJECTION_LOG_INTERVAL), Some(full));
    }
}
