//! What the port counts, for the metrics and for the four-letter words.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::ZooKeeperService;
use crate::api::metrics::Labels;
use crate::error::Error;
use crate::store::zookeeper::LeaseLossReason;
use crate::telemetry::metrics::MetricFamily;
use crate::telemetry::metrics::MetricValue::{Counter, Gauge};
use crate::world::{Instant, ProblemKind, World};

/// Why a connection has ended without closeSession.
#[derive(Debug)]
pub(super) enum ConnectionEndReason {
    ByClient,
    SessionEnded,
    Silent,
    NoLeader,
    Malformed,
    Handshake,
    Failed(Error),
}

/// The labels of [`ConnectionEndReason`].
const REASONS: [&str; 6] = ["client", "session_ended", "silent", "no_leader", "malformed", "failed"];

impl From<io::Error> for ConnectionEndReason {
    fn from(_: io::Error) -> ConnectionEndReason {
        ConnectionEndReason::ByClient
    }
}

impl From<Error> for ConnectionEndReason {
    fn from(error: Error) -> ConnectionEndReason {
        ConnectionEndReason::Failed(error)
    }
}

impl From<LeaseLossReason> for ConnectionEndReason {
    fn from(ended: LeaseLossReason) -> ConnectionEndReason {
        match ended {
            LeaseLossReason::Session => ConnectionEndReason::SessionEnded,
            LeaseLossReason::Silent => ConnectionEndReason::Silent,
            LeaseLossReason::NoLeader => ConnectionEndReason::NoLeader,
        }
    }
}

#[derive(Default)]
pub(super) struct ZooKeeperCounters {
    /// Each connection holds a reference to the first, and each request without a reply to the second.
    connections: Arc<()>,
    outstanding: Arc<()>,
    received: AtomicU64,
    replied: AtomicU64,
    events: AtomicU64,
    /// The times from a request to its reply in microseconds: the complement of the shortest, the sum and the longest.
    latency: [AtomicU64; 3],
    closed: [AtomicU64; REASONS.len()],
}

/// A request counts as outstanding until this is dropped.
pub(super) struct OutstandingRequest {
    arrived: Instant,
    _counted: Arc<()>,
}

/// The counters at one moment.
pub(super) struct TrafficSnapshot {
    pub connections: u64,
    pub outstanding: u64,
    pub received: u64,
    pub sent: u64,
    /// The shortest, the mean and the longest, in milliseconds.
    pub latency: (u64, f64, u64),
}

impl ZooKeeperCounters {
    pub fn open_connection(&self) -> Arc<()> {
        self.connections.clone()
    }

    pub fn receive(&self, arrived: Instant) -> OutstandingRequest {
        self.received.fetch_add(1, Relaxed);
        OutstandingRequest { arrived, _counted: self.outstanding.clone() }
    }

    /// Returns the latency of the request.
    pub fn reply(&self, request: &OutstandingRequest, now: Instant) -> Duration {
        let latency = now.since(request.arrived);
        let ([shortest, sum, longest], micros) = (&self.latency, latency.as_micros() as u64);
        self.replied.fetch_add(1, Relaxed);
        // The maximum of the complements is the complement of the minimum. So the counter can start at 0.
        shortest.fetch_max(!micros, Relaxed);
        sum.fetch_add(micros, Relaxed);
        longest.fetch_max(micros, Relaxed);
        latency
    }

    pub fn send_events(&self, events: usize) {
        self.events.fetch_add(events as u64, Relaxed);
    }

    /// Counts the end of a connection. The client cannot be told why, so the operator is.
    pub fn close(&self, client: IpAddr, closed: &ConnectionEndReason, world: &World) {
        // `reason` is a position in `REASONS`. An end with a `detail` is reported as a problem.
        let (reason, detail) = match closed {
            ConnectionEndReason::ByClient => (0, None),
            ConnectionEndReason::SessionEnded => (1, None),
            ConnectionEndReason::Silent => (2, None),
            // A missing leader and a failed TLS handshake are reported elsewhere.
            ConnectionEndReason::NoLeader => (3, None),
            ConnectionEndReason::Malformed => {
                (4, Some("a frame is malformed, or above zookeeper.max_request_bytes; is TLS on at both ends?".into()))
            }
            ConnectionEndReason::Handshake => (5, None),
            ConnectionEndReason::Failed(error) => (5, Some(error.to_string())),
        };
        self.closed[reason].fetch_add(1, Relaxed);
        tracing::debug!(%client, reason = REASONS[reason], why = detail, "the connection of a ZooKeeper client has ended");
        if let Some(detail) = detail {
            world.problems().report(ProblemKind::ConnectionClosed, client, detail);
        }
    }

    pub fn traffic(&self) -> TrafficSnapshot {
        let [connections, outstanding] =
            [&self.connections, &self.outstanding].map(|it| Arc::strong_count(it) as u64 - 1);
        let [received, replied, events] = [&self.received, &self.replied, &self.events].map(|it| it.load(Relaxed));
        let [shortest, sum, longest] = self.latency.each_ref().map(|it| it.load(Relaxed));
        // Before the first reply, `!shortest` is `u64::MAX`, and `min` makes that 0.
        let latency = ((!shortest).min(longest) / 1_000, sum as f64 / 1e3 / replied.max(1) as f64, longest / 1_000);
        TrafficSnapshot { connections, outstanding, received, sent: replied + events, latency }
    }
}

pub(super) fn collect(service: &ZooKeeperService) -> Vec<MetricFamily> {
    let (zxid, counts) = service.store().read_local(|state| (state.zookeeper().zxid(), state.zookeeper().counts()));
    let (counters, traffic) = (&service.counters, service.counters.traffic());
    let closed = REASONS.iter().zip(&counters.closed);
    let closed = MetricFamily {
        name: "quorate_zookeeper_closed_connections_total",
        help: "Connections that have ended without closing their session.",
        samples: closed
            .map(|(reason, count)| (Labels::from([("reason", (*reason).into())]), Counter(count.load(Relaxed))))
            .collect(),
    };
    let others = [
        ("quorate_zookeeper_zxid", "The zxid of ZooKeeper's key space.", Gauge(zxid)),
        ("quorate_zookeeper_nodes", "Stored znodes.", Gauge(counts.nodes as u64)),
        ("quorate_zookeeper_ephemeral_nodes", "Ephemeral znodes.", Gauge(counts.ephemeral as u64)),
        ("quorate_zookeeper_sessions", "ZooKeeper sessions in the cluster.", Gauge(counts.sessions as u64)),
        ("quorate_zookeeper_connections", "ZooKeeper connections to this server.", Gauge(traffic.connections)),
        ("quorate_zookeeper_watches", "Paths watched on this server.", Gauge(service.nodes.watches() as u64)),
        ("quorate_zookeeper_outstanding_requests", "ZooKeeper requests in flight.", Gauge(traffic.outstanding)),
        ("quorate_zookeeper_requests_total", "ZooKeeper requests, including pings.", Counter(traffic.received)),
        ("quorate_zookeeper_events_total", "Watch events sent to clients.", Counter(counters.events.load(Relaxed))),
    ];
    others.into_iter().map(|(name, help, value)| MetricFamily::one(name, help, value)).chain([closed]).collect()
}
