//! `PUT /v1/lock/:key?ttl=` and `DELETE /v1/lock/:key?candidate=`: leader election in one request (guarantees.md G7).

use axum::body::Body;
use bytes::Bytes;
use http::{HeaderMap, StatusCode};

use super::session::{quota, too_many_sessions};
use crate::api::json;
use crate::api::lock::Campaigned;
use crate::forward;
use crate::http::server::body::BodyLimit;
use crate::http::server::reply::{self, HttpError};
use crate::http::{HandlerResult, ServerCall};
use crate::secret::Secret;
use crate::state::{Key, SessionQuota};
use crate::store::{CampaignOutcome, CampaignRequest};

/// Creates a candidate, or renews it and tells whether it leads.
pub(super) async fn campaign(call: &ServerCall, lock: Key, body: Body) -> HandlerResult {
    let query = &call.query;
    // An agent of 0.5.0 forwards this route without its body, so the leader would lack its value.
    if call.head.headers.contains_key(forward::AGENT) && !call.head.headers.contains_key(forward::CAMPAIGN) {
        return Err(HttpError::bad_request("The agent that you have called is too old for campaigns: upgrade it"));
    }
    query.check_exclusive(&["ttl", "session"])?;
    query.check_exclusive(&["ttl", "wait"])?;
    let missing = || HttpError::bad_request("Missing ttl: say how long the candidate lives, such as ?ttl=15s");
    let ttl = query.life("ttl")?.ok_or_else(missing)?;
    let candidate = Secret(query.text("candidate").unwrap_or_default().into());
    let service = service(call)?;
    let value = value(call, body).await?;
    // The agent of a client in another datacenter is no node here.
    let (node, quota) = match call.is_from_other_datacenter() {
        true => (call.context.identity.name.clone(), Some(SessionQuota::remote(call.caller.datacenter(), quota(call)))),
        false => (call.caller.agent().into(), quota(call)),
    };
    let value = (!value.is_empty()).then(|| value.to_vec().into());
    let request = CampaignRequest { lock, candidate, ttl, value, service, node, quota };

    // An invalid request id is refused as in every write. A valid one is not needed, because each request is safe to
    // repeat.
    let outcome = Box::pin(call.writer()?.with_request(None).campaign(&request, || call.charge_wait(1))).await?;
    let waits = Campaigned { candidate: request.candidate.0, fence: None, lease_ms: None };
    let body = match outcome {
        CampaignOutcome::TooManySessions => return Err(too_many_sessions()),
        CampaignOutcome::MayNotWait(busy) => return Err(busy),
        CampaignOutcome::Created(candidate) => Campaigned { candidate: candidate.0, ..waits },
        CampaignOutcome::Waits => waits,
        CampaignOutcome::Leads { fence, lease } => {
            Campaigned { fence: Some(fence), lease_ms: u64::try_from(lease.as_millis()).ok(), ..waits }
        }
    };
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&body, call.style())))
}

pub(super) async fn resign(call: &ServerCall, lock: Key) -> HandlerResult {
    let query = &call.query;
    query.check_exclusive(&["candidate", "session"])?;
    query.check_exclusive(&["candidate", "fence"])?;
    let candidate = Secret(query.text("candidate").unwrap_or_default().into());
    // It may be an unset variable of a script, whose real candidate still leads.
    if candidate.0.is_empty() {
        return Err(HttpError::bad_request("Missing candidate: send the Candidate of the last response"));
    }
    super::kv::done(call.writer()?.resign(lock, &candidate).await?)
}

pub(super) async fn value(call: &ServerCall, body: Body) -> Result<Bytes, HttpError> {
    call.read_body(body, &BodyLimit::new("Value", call.context.config.max_value, "limits.kv_max_value_size")).await
}

/// The id of the instance for which a request wants the lock.
pub(super) fn service(call: &ServerCall) -> Result<Option<String>, HttpError> {
    match call.query.text("service") {
        None => Ok(None),
        Some(id) if id.is_empty() => Err(HttpError::bad_request("Missing service: name the id of an instance")),
        Some(_) if call.is_from_other_datacenter() => Err(HttpError::new(
            StatusCode::BAD_REQUEST,
            "A lock in another datacenter cannot name a service: use a lock in the instance's datacenter",
        )),
        Some(id) => Ok(Some(id.into())),
    }
}
