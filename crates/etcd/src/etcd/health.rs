//! What probes ask: `/health`, `/livez`, `/readyz`, and the service `grpc.health.v1.Health`. None needs a token.
//!
//! A probe of liveness never needs a leader. Otherwise an outage would restart the servers that have survived it.

use axum::body::Body;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use http::header::{CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use http::{Response, StatusCode, Uri};
use serde_json::json;

use super::messages::{HealthCheckRequest, HealthCheckResponse};
use super::status::{GrpcCode, GrpcStatus};
use super::{EtcdCall, EtcdService};
use crate::store::ReadOptions;

const SERVING: i32 = 1;
const SERVICE_UNKNOWN: i32 = 3;

/// The only check of readiness that can fail. The data is in memory, and a server whose data differs from the others' stops.
const LINEARIZABLE_READ: &str = "linearizable_read";
/// Unlike in etcd, only a probe that names it gets it, because a server without a vote serves clients too.
const NON_LEARNER: &str = "non_learner";
const LIVENESS: &[&str] = &["serializable_read"];
const READINESS: &[&str] = &["data_corruption", "serializable_read", LINEARIZABLE_READ];

fn parameters(uri: &Uri) -> impl Iterator<Item = (&str, &str)> {
    uri.query().unwrap_or_default().split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")))
}

/// The checks that a probe requests. `None` if the path is no probe.
fn checks(uri: &Uri) -> Option<Vec<&'static str>> {
    let has = |name: &str, value: &str| parameters(uri).any(|pair| pair == (name, value));
    let one = |all: &[&'static str], name: &str| all.iter().find(|check| **check == name).map(|check| vec![*check]);
    let all = match uri.path().rsplit_once('/')? {
        ("", "health" | "readyz") if !has("serializable", "true") => READINESS,
        ("", "health" | "readyz" | "livez") => LIVENESS,
        ("/livez", name) => return one(LIVENESS, name),
        ("/readyz", NON_LEARNER) => &[NON_LEARNER],
        ("/readyz", name) => return one(READINESS, name),
        _ => return None,
    };
    Some(all.iter().copied().filter(|check| !has("exclude", check)).collect())
}

/// Why a client cannot read here, or would not find this server.
async fn read_failure(service: &EtcdService) -> Option<&'static str> {
    let store = service.store();
    if !store.knows_leader() || store.read_once(&ReadOptions::default(), |_| ()).await.is_err() {
        return Some("RAFT NO LEADER");
    }
    if store.awaits_restore() {
        return Some("the cluster waits for its data");
    }
    store.read_local(|state| service.has_moved(state)).then_some("the member list lacks this server's URL")
}

fn is_voter(service: &EtcdService) -> bool {
    let store = service.store();
    store.raft().voters().iter().any(|(id, _)| *id == store.identity().id)
}

/// `None` if the path is no probe.
pub(super) async fn probe(service: &EtcdService, uri: &Uri) -> Option<Response<Body>> {
    const JSON: &str = "application/json";
    const TEXT: &str = "text/plain; charset=utf-8";
    let checks = checks(uri)?;
    let failure = match checks[..] {
        [NON_LEARNER] => (!is_voter(service)).then_some("not supported for learner"),
        _ if checks.contains(&LINEARIZABLE_READ) => read_failure(service).await,
        _ => None,
    };
    let lines = String::from_iter(checks.into_iter().map(|check| match failure {
        Some(reason) if [LINEARIZABLE_READ, NON_LEARNER].contains(&check) => format!("[-]{check} failed: {reason}\n"),
        _ => format!("[+]{check} ok\n"),
    }));
    let (kind, body) = match (uri.path(), failure) {
        ("/health", None) => (JSON, json!({"health": "true"}).to_string()),
        ("/health", Some(reason)) => (JSON, json!({"health": "false", "reason": reason}).to_string()),
        (_, None) if parameters(uri).any(|(name, _)| name == "verbose") => (TEXT, lines + "ok\n"),
        (_, None) => (TEXT, "ok\n".into()),
        (_, Some(_)) => (TEXT, lines + "\n"),
    };
    let status = if failure.is_some() { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK };
    let response = Response::builder().status(status).header(CONTENT_TYPE, kind);
    response.header(X_CONTENT_TYPE_OPTIONS, "nosniff").body(body.into()).ok()
}

/// As in etcd, it is a probe of liveness, and only the whole server has a status.
pub(super) async fn check(_: &EtcdCall, request: HealthCheckRequest) -> Result<HealthCheckResponse, GrpcStatus> {
    match request.service.is_empty() {
        true => Ok(HealthCheckResponse { status: SERVING }),
        false => Err(GrpcStatus::new(
            GrpcCode::NotFound,
            "unknown service: ask for the empty name, which is the whole server",
        )),
    }
}

/// The status never changes. The stream ends when the server stops.
pub(super) async fn watch(
    _: &EtcdCall,
    request: HealthCheckRequest,
) -> Result<BoxStream<'static, Result<HealthCheckResponse, GrpcStatus>>, GrpcStatus> {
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
            assert_eq!(
                checks(&Uri::from_static(target)).map(|checks| checks.contains(&LINEARIZABLE_READ)),
                expected,
                "{target}"
            );
        }
    }
}
