//! The header in which a client agent and its server tell each other their points, and how a server evaluates a request
//! by it.
//!
//! `witness.rs` has the agent's side.

use axum::body::Body;
use base64::prelude::{BASE64_STANDARD, Engine};
use futures_util::FutureExt;
use http::{HeaderName, HeaderValue, Request, Response, StatusCode};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{AGENT, ELSEWHERE, ITSELF, ONCE, has_parameter, witness};
use crate::api::NO_LEADER;
use crate::codec::{self, stored};
use crate::error::Error;
use crate::limits;
use crate::state::State;
use crate::state::timeline::{TimelinePoint, TimelineVerdict};
use crate::store::Store;

/// In a request, the agent's [`ClusterHistoryPoint`]. In a response, that of a server which has confirmed it, or
/// [`REFUSED`].
pub(super) const POINT: HeaderName = HeaderName::from_static("x-quorate-point");
pub(super) const REFUSED: HeaderValue = HeaderValue::from_static("refused");

/// A point in the history of a cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ClusterHistoryPoint {
    pub cluster: Uuid,
    pub point: TimelinePoint,
}

stored!(ClusterHistoryPoint, "testimony", version 1);

impl ClusterHistoryPoint {
    pub fn of(header: &HeaderValue) -> Option<ClusterHistoryPoint> {
        codec::decode(&BASE64_STANDARD.decode(header).ok()?).ok()
    }

    pub fn header(self) -> HeaderValue {
        let bytes = codec::encode(&self).expect("an id and numbers can be encoded");
        BASE64_STANDARD.encode(bytes).try_into().expect("base64 is valid in a header")
    }
}

/// On a server: passes a request to `handler`, unless its agent has seen a point of the history that this cluster
/// lacks, as after a rollback.
pub async fn check_point_and_serve<F: Future<Output = Response<Body>>>(
    store: &Store,
    mut request: Request<Body>,
    handler: impl FnOnce(Request<Body>) -> F,
) -> Response<Body> {
    // The point of another cluster is replaced by the default, which every history has: the rules for forks have let
    // that host change its cluster.
    let testimony =
        request.headers_mut().remove(POINT).as_ref().and_then(ClusterHistoryPoint::of).zip(store.cluster_id());
    let point = testimony
        .map(|(it, local_cluster)| if it.cluster == local_cluster { it.point } else { TimelinePoint::default() });
    let mut is_confirmed = point.is_some_and(|point| store.confirms(point));

    // This server may only lag, so the leader's state decides.
    if let Some(point) = point.filter(|_| !is_confirmed && awaits_verdict(store, &request)) {
        // An agent of 0.5.0 passes on the header of a client, but marks only its own probes.
        let name = request.headers().get(AGENT).filter(|_| request.headers().contains_key(ITSELF));
        let prober = name.map(|name| String::from_utf8_lossy(name.as_bytes()).into_owned());
        if let Some(refusal) = Box::pin(call_leader(store, prober, point)).await {
            return refusal;
        }
        is_confirmed = true;
    }

    let mut response = handler(request).await;
    // An agent whose point was confirmed gets this server's point, which it remembers from then on.
    if let Some(((_, cluster), point)) = testimony.filter(|_| is_confirmed).zip(store.read_local(State::point)) {
        response.headers_mut().insert(POINT, ClusterHistoryPoint { cluster, point }.header());
    }
    response
}

/// Whether a request with an unconfirmed point waits for the leader's verdict. Stale reads and `/v1/status/` must work
/// without a leader, so they do not. The agent's own probes do, if this server is up to date.
fn awaits_verdict(store: &Store, request: &Request<Body>) -> bool {
    let uri = request.uri();
    if uri.path().starts_with("/v1/status/") {
        return request.headers().contains_key(ITSELF) && store.knows_leader() && store.raft().lag().is_none();
    }
    !(request.method().is_safe() && (has_parameter(uri, "stale") || has_parameter(uri, "max_stale")))
}

/// Evaluates a point in a state that the leader has confirmed. Returns the refusal, or `None` if the host may be
/// served. `prober` is the host's name if the request is its own probe.
async fn call_leader(store: &Store, prober: Option<String>, point: TimelinePoint) -> Option<Response<Body>> {
    let refuse = |error: Error, try_another| {
        let mut response = Response::new(Body::from(error.to_string()));
        *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
        response.headers_mut().insert(ELSEWHERE, try_another);
        response
    };
    let verdict = match &prober {
        Some(host) => store.hear_witness(host, point).boxed(),
        None => store.evaluate_point(point).boxed(),
    };
    match store.world().timeout(limits::LEADER_WAIT, verdict).await {
        Some(Ok(TimelineVerdict::Serve)) => None,
        Some(Ok(TimelineVerdict::Refuse)) => {
            let mut response = refuse(witness::refusal(), ONCE);
            response.headers_mut().insert(POINT, REFUSED);
            Some(response)
        }
        // There is no verdict, or the host has seen higher fences than this cluster has. The agent asks again, and in
        // the second case its next probe makes the cluster raise its fences.
        Some(Ok(TimelineVerdict::LiftFences) | Err(_)) | None => {
            Some(refuse(Error::Retry(NO_LEADER.into()), HeaderValue::from_static("true")))
        }
    }
}
