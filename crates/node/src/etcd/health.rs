//! What probes ask: `/health`, `/livez`, `/readyz`, and the service `grpc.health.v1.Health`. None needs a token.
//!
//! A probe of liveness never needs a leader. Otherwise an outage would restart the servers that have survived it.

use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use http::{StatusCode, Uri};
use serde_json::{Value, json};

use super::messages::{HealthCheckRequest, HealthCheckResponse};
use super::status::{Code, Status};
use super::{Call, Service};
use crate::store::ReadOptions;

const SERVING: i32 = 1;
const SERVICE_UNKNOWN: i32 = 3;

/// Whether a probe asks for a linearizable read. `None` if the path is no probe.
pub(super) fn needs_leader(uri: &Uri) -> Option<bool> {
    let has = |wanted: &[&str]| uri.query().unwrap_or_default().split('&').any(|pair| wanted.contains(&pair));
    match uri.path() {
        "/health" | "/readyz" => Some(!has(&["serializable=true", "exclude=linearizable_read"])),
        "/readyz/linearizable_read" => Some(true),
        // A server whose data differs from the others' stops.
        "/livez" | "/livez/serializable_read" | "/readyz/serializable_read" | "/readyz/data_corruption" => Some(false),
        _ => None,
    }
}

pub(super) async fn probe(service: &Service, needs_leader: bool) -> (StatusCode, Value) {
    let store = service.store();
    match !needs_leader || (store.knows_leader() && store.glance(&ReadOptions::default(), |_| ()).await.is_ok()) {
        true => (StatusCode::OK, json!({"health": "true"})),
        false => (StatusCode::SERVICE_UNAVAILABLE, json!({"health": "false", "reason": "RAFT NO LEADER"})),
    }
}

/// As in etcd, it is a probe of liveness, and only the whole server has a status.
pub(super) async fn check(_: &Call, request: HealthCheckRequest) -> Result<HealthCheckResponse, Status> {
    match request.service.is_empty() {
        true => Ok(HealthCheckResponse { status: SERVING }),
        false => Err(Status::new(Code::NotFound, "unknown service: ask for the empty name, which is the whole server")),
    }
}

/// The status never changes. The stream ends when the server stops.
pub(super) async fn watch(
    _: &Call,
    request: HealthCheckRequest,
) -> Result<BoxStream<'static, Result<HealthCheckResponse, Status>>, Status> {
    let status = if request.service.is_empty() { SERVING } else { SERVICE_UNKNOWN };
    Ok(stream::iter([Ok(HealthCheckResponse { status })]).chain(stream::pending()).boxed())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_probe_of_readiness_needs_a_leader() {
        for (target, expected) in [
            ("/health", Some(true)),
            ("/health?exclude=NOSPACE&serializable=false", Some(true)),
            ("/health?exclude=NOSPACE&serializable=true", Some(false)),
            ("/health?serializable=true&exclude=NOSPACE", Some(false)),
            ("/readyz?verbose", Some(true)),
            ("/readyz?verbose&exclude=linearizable_read", Some(false)),
            ("/livez?verbose", Some(false)),
            ("/livez/other", None),
        ] {
            assert_eq!(needs_leader(&Uri::from_static(target)), expected, "{target}");
        }
    }
}
