//! Tells the operator about the discovery service, by problems and metrics.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::sync::watch;

use super::{XdsService, stopped};
use crate::api::metrics::Labels;
use crate::api::xds::XdsClient;
use crate::opaque::Opaque;
use crate::telemetry::metrics::{MetricFamily, MetricValue};
use crate::world::ProblemKind;

/// The kinds of clients.
pub(super) const GRPC_CLIENT: &str = "grpc";
pub(super) const SIDECAR: &str = "sidecar";

/// The shortest time between two collections of the problems.
const REPORT_PAUSE: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct XdsCounters {
    pub encodings: AtomicU64,
    pub responses: AtomicU64,
}

pub(super) fn start(service: &Opaque<XdsService>, mut stopping: watch::Receiver<bool>) {
    // Weak, because the service holds the registry.
    let weak = Opaque::downgrade(service);
    service.context.metrics.register(move || weak.upgrade().map(|service| metrics(&service)).unwrap_or_default());
    let reported = service.clone();
    service.context.world.spawn(async move {
        tokio::select! {
            biased;
            () = stopped(&mut stopping) => {}
            () = report_problems(&reported) => {}
        }
    });
}

async fn report_problems(service: &XdsService) {
    let world = &service.context.world;
    loop {
        service.problems_changed.notified().await;
        let clients = service.context.xds.clients();
        world.problems().replace(ProblemKind::UpdateRejected, clients.iter().filter_map(rejection));
        world.problems().replace(ProblemKind::ResourceIncomplete, service.caches.warnings());
        world.sleep(REPORT_PAUSE).await;
    }
}

/// The subject and the cause of a client's problem, if it has one.
fn rejection(client: &XdsClient) -> Option<(String, String)> {
    let reasons = Vec::from_iter(client.rejected.iter().map(|update| format!("{}: {}", update.kind, update.reason)));
    (!reasons.is_empty()).then(|| (format!("{} at {}", client.node, client.address), reasons.join("; ")))
}

fn metrics(service: &XdsService) -> Vec<MetricFamily> {
    let (clients, counters) = (&service.context.xds, &service.counters);
    let by_kind = [GRPC_CLIENT, SIDECAR].map(|kind| {
        (Labels::from([("kind", kind.into())]), MetricValue::Gauge(clients.count(|client| client.kind == kind)))
    });
    vec![
        MetricFamily { name: "quorate_xds_clients", help: "Open streams of xDS.", samples: by_kind.into() },
        MetricFamily::one(
            "quorate_xds_rejecting_clients",
            "Streams whose client has rejected its last update.",
            MetricValue::Gauge(clients.count(|client| !client.rejected.is_empty())),
        ),
        MetricFamily::one(
            "quorate_xds_feeds",
            "Blocking queries that follow data for xDS. Streams with the same token share them.",
            MetricValue::Gauge(service.caches.feeds()),
        ),
        MetricFamily::one(
            "quorate_xds_encodings_total",
            "Resources that were built and encoded. Streams with the same token share them.",
            MetricValue::Counter(counters.encodings.load(Relaxed)),
        ),
        MetricFamily::one(
            "quorate_xds_responses_total",
            "Updates that were sent to xDS clients.",
            MetricValue::Counter(counters.responses.load(Relaxed)),
        ),
    ]
}
