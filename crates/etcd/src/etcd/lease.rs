//! The service Lease.

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use http::Response;
use tokio::sync::Semaphore;

use super::EtcdCall;
use super::chunked::{ChunkedResponse, RepeatedElement, RepeatedField};
use super::messages::{
    Empty, HeaderOnly, LeaseGrantRequest, LeaseId, LeaseLeasesResponse, LeaseResponse, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
};
use super::requests::RequestStream;
use super::status::{self, GrpcStatus};
use super::transport::OutgoingMessage;
use crate::error::Error;
use crate::limits;
use crate::state::etcd::EtcdChange;
use crate::store::etcd::lease::LeaseLeft;

/// Lease renewals in flight on one keep-alive stream.
const ETCD_RENEWALS: usize = 64;

pub(super) async fn grant(
    call: &EtcdCall,
    LeaseGrantRequest { ttl, id }: LeaseGrantRequest,
) -> Result<LeaseResponse, GrpcStatus> {
    let ttl = u64::try_from(ttl).unwrap_or(0);
    if ttl > limits::MAX_ETCD_TTL {
        return Err(status::TTL_TOO_LARGE);
    }
    let (id, ttl, revision) = call.writer().grant(id, ttl).await?;
    Ok(LeaseResponse { header: call.service.header(revision), id, ttl: ttl.cast_signed() })
}

pub(super) async fn revoke(call: &EtcdCall, LeaseId { id }: LeaseId) -> Result<HeaderOnly, GrpcStatus> {
    let done = call.writer().write(EtcdChange::Revoke(id)).await?;
    Ok(HeaderOnly { header: call.service.header(done.revision) })
}

/// A client renews all its leases on one stream. Several renewals run at once, so that they share one confirmation by a
/// quorum. The responses keep the order of the requests.
pub(super) async fn keep_alive(call: &EtcdCall, requests: RequestStream) -> Result<Response<Body>, GrpcStatus> {
    let (format, task_call) = (requests.format, call.clone());
    let ids = stream::try_unfold((requests, call.clone()), |(mut requests, call)| async {
        Ok::<_, GrpcStatus>(requests.next::<LeaseId>(&call).await?.map(|LeaseId { id }| (id, (requests, call))))
    });
    let renewing = Arc::new(Semaphore::new(1));
    let renewals = ids.map_ok(move |id| renew(task_call.clone(), id, renewing.clone()));
    let responses = renewals.try_buffered(ETCD_RENEWALS).map_ok(OutgoingMessage::Whole).boxed();
    format.stream_responses(call, responses).await
}

/// Renews one lease, and responds with the TTL 0 if it is gone. It takes one of the server's permits for renewals. If
/// none is free, it waits for `renewing`, the stream's own permit, so every stream can have one renewal under way.
async fn renew(mut call: EtcdCall, id: i64, renewing: Arc<Semaphore>) -> Result<LeaseResponse, GrpcStatus> {
    let service = call.service.clone();
    let permit = match service.renewals.clone().try_acquire_owned() {
        Ok(permit) => Some(permit),
        Err(_) => renewing.acquire_owned().await.ok(),
    };
    // The renewal runs in its own task, because a stream that is not read is not polled. It must still end, because it
    // holds a call to the leader.
    let renewal = service.world.run(Box::pin(async move {
        let _permit = permit;
        call.refresh_token().await?;
        let renewed = call.service.keys.renew(&call.caller, id).await;
        renewed.map_err(GrpcStatus::from).inspect_err(|status| call.report_denial(status))
    }));
    let lease = renewal.await.map_err(|lost| Error::Retry(lost.to_string()))??;
    Ok(LeaseResponse { header: service.current_header(), id, ttl: lease.map_or(0, |lease| lease.ttl.cast_signed()) })
}

/// A lease that is gone has the TTL -1.
pub(super) async fn time_to_live(
    call: &EtcdCall,
    request: LeaseTimeToLiveRequest,
) -> Result<ChunkedResponse<LeaseTimeToLiveResponse>, GrpcStatus> {
    let result = call.service.keys.lease_with_keys(&call.caller, request.id, request.keys).await?;
    let gone = LeaseTimeToLiveResponse {
        header: call.service.current_header(),
        id: request.id,
        ttl: -1,
        ..Default::default()
    };
    let Some((LeaseLeft { lease, left }, keys)) = result else { return Ok(ChunkedResponse::new(gone, None)) };
    let keys = keys.map(|key| Some(RepeatedElement::Key(Bytes::copy_from_slice(key.as_bytes()))));
    let head =
        LeaseTimeToLiveResponse { ttl: left.as_secs().cast_signed(), granted_ttl: lease.ttl.cast_signed(), ..gone };
    Ok(ChunkedResponse::new(head, request.keys.then(|| RepeatedField::new(keys))))
}

pub(super) async fn leases(call: &EtcdCall, _: Empty) -> Result<ChunkedResponse<LeaseLeasesResponse>, GrpcStatus> {
    let leases =
        call.service.keys.lease_ids(&call.caller).await?.map(|id| Some(RepeatedElement::Lease(LeaseId { id })));
    let head = LeaseLeasesResponse { header: call.service.current_header(), leases: Vec::new() };
    Ok(ChunkedResponse::new(head, Some(RepeatedField::new(leases))))
}
