//! The service Lease.

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use http::Response;
use tokio::sync::Semaphore;

use super::Call;
use super::chunked::{Element, List, Listed};
use super::messages::{
    Empty, HeaderOnly, LeaseGrantRequest, LeaseId, LeaseLeasesResponse, LeaseResponse, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
};
use super::requests::Requests;
use super::status::{self, Status};
use super::transport::Outgoing;
use crate::error::Error;
use crate::limits;
use crate::state::etcd::Change;
use crate::store::etcd::lease::LeaseLeft;

pub(super) async fn grant(
    call: &Call,
    LeaseGrantRequest { ttl, id }: LeaseGrantRequest,
) -> Result<LeaseResponse, Status> {
    let ttl = u64::try_from(ttl).unwrap_or(0);
    if ttl > limits::MAX_ETCD_TTL {
        return Err(status::TTL_TOO_LARGE);
    }
    let (id, ttl, revision) = call.writer().grant(id, ttl).await?;
    Ok(LeaseResponse { header: call.service.header(revision), id, ttl: ttl.cast_signed() })
}

pub(super) async fn revoke(call: &Call, LeaseId { id }: LeaseId) -> Result<HeaderOnly, Status> {
    let done = call.writer().write(Change::Revoke(id)).await?;
    Ok(HeaderOnly { header: call.service.header(done.revision) })
}

/// A client renews all its leases on one stream, so several renewals share a round of the majority.
pub(super) async fn keep_alive(call: &Call, requests: Requests) -> Result<Response<Body>, Status> {
    let (format, own) = (requests.format, call.clone());
    let ids = stream::try_unfold((requests, call.clone()), |(mut requests, call)| async {
        Ok::<_, Status>(requests.next::<LeaseId>(&call).await?.map(|LeaseId { id }| (id, (requests, call))))
    });
    let renewing = Arc::new(Semaphore::new(1));
    let renewals = ids.map_ok(move |id| renew(own.clone(), id, renewing.clone()));
    let responses = renewals.try_buffered(limits::ETCD_RENEWALS).map_ok(Outgoing::Whole).boxed();
    format.stream_responses(call, responses).await
}

/// A lease that is gone has the TTL 0. A stream can always have one renewal under way, by its `renewing`.
async fn renew(mut call: Call, id: i64, renewing: Arc<Semaphore>) -> Result<LeaseResponse, Status> {
    let service = call.service.clone();
    let permit = match service.renewals.clone().try_acquire_owned() {
        Ok(permit) => Some(permit),
        Err(_) => renewing.acquire_owned().await.ok(),
    };
    // A stream that is not read is not polled. Its renewals must still end, because they hold calls to the leader.
    let renewal = service.world.run(Box::pin(async move {
        let _permit = permit;
        call.refresh_token().await?;
        let renewed = call.service.keys.renew(&call.caller, id).await;
        renewed.map_err(Status::from).inspect_err(|status| call.report_denial(status))
    }));
    let lease = renewal.await.map_err(|lost| Error::Retry(lost.to_string()))??;
    Ok(LeaseResponse { header: service.current_header(), id, ttl: lease.map_or(0, |lease| lease.ttl.cast_signed()) })
}

/// A lease that is gone has the TTL -1.
pub(super) async fn time_to_live(
    call: &Call,
    request: LeaseTimeToLiveRequest,
) -> Result<Listed<LeaseTimeToLiveResponse>, Status> {
    let result = call.service.keys.lease_with_keys(&call.caller, request.id, request.keys).await?;
    let gone = LeaseTimeToLiveResponse {
        header: call.service.current_header(),
        id: request.id,
        ttl: -1,
        ..Default::default()
    };
    let Some((LeaseLeft { lease, left }, keys)) = result else { return Ok(Listed::new(gone, None)) };
    let keys = keys.map(|key| Some(Element::Key(Bytes::copy_from_slice(key.as_bytes()))));
    let head =
        LeaseTimeToLiveResponse { ttl: left.as_secs().cast_signed(), granted_ttl: lease.ttl.cast_signed(), ..gone };
    Ok(Listed::new(head, request.keys.then(|| List::new(keys))))
}

pub(super) async fn leases(call: &Call, _: Empty) -> Result<Listed<LeaseLeasesResponse>, Status> {
    let leases = call.service.keys.lease_ids(&call.caller).await?.map(|id| Some(Element::Lease(LeaseId { id })));
    let head = LeaseLeasesResponse { header: call.service.current_header(), leases: Vec::new() };
    Ok(Listed::new(head, Some(List::new(leases))))
}
