//! The service Election. A campaign waits as a call for a [lock](super::lock) does.

use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};

use super::kv::key_value;
use super::lock::{self, AcquiredLock};
use super::messages::{
    CampaignRequest, CampaignResponse, HeaderOnly, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ResignRequest,
};
use super::status::{self, GrpcStatus};
use super::{EtcdCall, EtcdService};
use crate::budget::BudgetResource;
use crate::limits;
use crate::store::etcd::ElectionLeader;

pub(super) async fn campaign(call: &EtcdCall, request: CampaignRequest) -> Result<CampaignResponse, GrpcStatus> {
    let CampaignRequest { name, lease, value } = request;
    let granted = lock::acquire(call, name.clone(), lease, Some(value)).await?;
    let AcquiredLock { key, created, lease, revision } = granted.ok_or(status::NOT_ELECTED)?;
    let leader = Some(LeaderKey { name, key, rev: created.cast_signed(), lease });
    Ok(CampaignResponse { header: call.service.header(revision), leader })
}

pub(super) async fn proclaim(
    call: &EtcdCall,
    ProclaimRequest { leader, value }: ProclaimRequest,
) -> Result<HeaderOnly, GrpcStatus> {
    let LeaderKey { key, rev, .. } = leader.ok_or(status::NO_LEADER_KEY)?;
    // A slice would keep the whole request in memory.
    let value = Some(Bytes::copy_from_slice(&value));
    let revision = call.writer().update(&key[..].into(), rev.cast_unsigned(), value).await?;
    Ok(HeaderOnly { header: call.service.header(revision.ok_or(status::NOT_ELECTED)?) })
}

pub(super) async fn resign(call: &EtcdCall, ResignRequest { leader }: ResignRequest) -> Result<HeaderOnly, GrpcStatus> {
    let LeaderKey { key, rev, .. } = leader.ok_or(status::NO_LEADER_KEY)?;
    let revision = call.writer().resign(&key[..].into(), rev).await?;
    Ok(HeaderOnly { header: call.service.header(revision) })
}

pub(super) async fn leader(
    call: &EtcdCall,
    LeaderRequest { name }: LeaderRequest,
) -> Result<LeaderResponse, GrpcStatus> {
    let (leader, _) = call.service.keys.observe(&call.caller, &name).await?;
    Ok(response(&call.service, &leader.ok_or(status::NOBODY_ELECTED)?))
}

/// The leader if there is one, and then every new leader and value.
pub(super) async fn observe(
    call: &EtcdCall,
    LeaderRequest { name }: LeaderRequest,
) -> Result<BoxStream<'static, Result<LeaderResponse, GrpcStatus>>, GrpcStatus> {
    // One wait, and more for the copies of a long name.
    let permit = call.account.acquire_now(BudgetResource::Waits, 1 + 2 * name.len() / limits::WAIT_BYTES)?;
    let (first, observer) = call.service.keys.observe(&call.caller, &name).await?;
    let later = stream::try_unfold((call.clone(), observer, permit), |(call, mut observer, permit)| async move {
        let leader = Box::pin(call.service.keys.next_leader(&call.caller, &mut observer)).await?;
        Ok::<_, GrpcStatus>(Some((leader, (call, observer, permit))))
    });
    let service = call.service.clone();
    Ok(stream::iter(first.map(Ok)).chain(later).map_ok(move |leader| response(&service, &leader)).boxed())
}

fn response(service: &EtcdService, ElectionLeader { key, row, revision, .. }: &ElectionLeader) -> LeaderResponse {
    LeaderResponse { header: service.header(*revision), kv: Some(key_value(key.as_bytes(), row)) }
}
