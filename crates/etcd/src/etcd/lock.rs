//! The service Lock, and the wait that it shares with a campaign. [`EtcdStore`](crate::store::etcd::EtcdStore) has the
//! queue.

use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;

use super::messages::{DeleteRangeRequest, HeaderOnly, LockRequest, LockResponse, UnlockRequest};
use super::status::{self, GrpcStatus};
use super::{EtcdCall, EtcdService, delay, kv};
use crate::budget::BudgetResource;
use crate::limits;
use crate::state::etcd::EtcdRefusal;
use crate::store::WriteError;
use crate::store::etcd::{EtcdError, LockCandidate, WaitOutcome};

/// TTL in seconds of the lease that is created for a lock or campaign request without a lease. As in etcd.
const ETCD_LOCK_TTL: u64 = 60;
/// Attempts to delete the key of a client that has stopped waiting for a lock, and the pause between attempts. If all
/// fail, the key expires with its lease.
const ETCD_WITHDRAWALS: u32 = 8;
const ETCD_WITHDRAWAL_PAUSE: Duration = Duration::from_secs(1);

/// A key that is the first of its queue.
pub(super) struct AcquiredLock {
    pub key: Bytes,
    pub created: u64,
    pub lease: i64,
    /// A revision at which it was the first.
    pub revision: u64,
}

pub(super) async fn lock(
    call: &EtcdCall,
    LockRequest { name, lease }: LockRequest,
) -> Result<LockResponse, GrpcStatus> {
    let AcquiredLock { key, revision, .. } = acquire(call, name, lease, None).await?.ok_or(status::SESSION_EXPIRED)?;
    Ok(LockResponse { header: call.service.header(revision), key })
}

pub(super) async fn unlock(call: &EtcdCall, UnlockRequest { key }: UnlockRequest) -> Result<HeaderOnly, GrpcStatus> {
    let deleted = kv::delete_range(call, DeleteRangeRequest { key, ..DeleteRangeRequest::default() }).await?;
    Ok(HeaderOnly { header: deleted.head.header })
}

/// Waits until the key of a lease is the first below a name. `None` if the lease ends before, or a restore takes
/// the key away.
pub(super) async fn acquire(
    call: &EtcdCall,
    name: Bytes,
    lease: i64,
    value: Option<Bytes>,
) -> Result<Option<AcquiredLock>, GrpcStatus> {
    delay::retry(call, || contend(call, name.clone(), lease, value.clone())).await
}

/// Makes one attempt to queue for a lock and wait for it. A task does the waiting, because this future is dropped when
/// the client leaves, even in the middle of a write. The task then still takes the key out of the queue.
async fn contend(
    call: &EtcdCall,
    name: Bytes,
    lease: i64,
    value: Option<Bytes>,
) -> Result<Option<AcquiredLock>, GrpcStatus> {
    // A waiter waits for two keys, and keeps its value. The permits stay with the task, so clients that leave cannot
    // pile tasks up.
    let retained_bytes = 2 * name.len() + value.as_ref().map_or(0, Bytes::len);
    let waits = call.account.acquire_now(BudgetResource::Waits, 2 + retained_bytes / limits::WAIT_BYTES)?;
    // A slice would keep the whole request in memory.
    let (name, value) = (name.to_vec(), value.as_deref().map(Bytes::copy_from_slice));
    let (mut responder, response) = oneshot::channel();
    let task_call = call.clone();
    call.service.world.spawn(async move {
        let (call, _waits) = (task_call, waits);

        // Join the queue, and wait.
        let (mut candidate, lease) = match Box::pin(begin(&call, &name, lease, &value)).await {
            Ok(enqueued) => enqueued,
            Err(status) => return drop(responder.send(Err(status))),
        };
        let grant = match wait_in_queue(&call, &mut candidate, &name, lease, &value, &mut responder).await {
            QueueExit::Granted { revision } => {
                let key = Bytes::copy_from_slice(candidate.key.as_bytes());
                Ok(Some(AcquiredLock { key, created: candidate.created, lease, revision }))
            }
            QueueExit::GivenUp => Ok(None),
            QueueExit::Failed(status) => Err(status),
            // The key has ended with its lease, so there is nothing to withdraw.
            QueueExit::LeaseEnded => return drop(responder.send(Ok(None))),
        };

        // The key stays only if the client learns that it holds the lock.
        let is_granted = matches!(grant, Ok(Some(_)));
        if responder.send(grant).is_err() || !is_granted {
            Box::pin(withdraw(&call.service, &candidate)).await;
        }
    });
    response.await.unwrap_or(Err(status::STOPPED))
}

/// How the wait in the queue of a lock ends.
enum QueueExit {
    /// The key was the first at this revision.
    Granted {
        revision: u64,
    },
    /// The client has left, or the wait is [lost](WaitOutcome::Lost).
    GivenUp,
    /// The key was deleted, and cannot be put again, because its lease has ended.
    LeaseEnded,
    Failed(GrpcStatus),
}

/// Waits until the candidate is the first. If its key is deleted meanwhile, a new candidate replaces it.
async fn wait_in_queue(
    call: &EtcdCall,
    candidate: &mut LockCandidate,
    name: &[u8],
    lease: i64,
    value: &Option<Bytes>,
    responder: &mut oneshot::Sender<Result<Option<AcquiredLock>, GrpcStatus>>,
) -> QueueExit {
    let writer = call.writer();
    loop {
        let outcome = tokio::select! {
            biased;
            () = responder.closed() => return QueueExit::GivenUp,
            outcome = Box::pin(writer.wait_for_turn(candidate)) => outcome,
            status = call.interrupted() => return QueueExit::Failed(status),
        };
        let enqueued = match outcome {
            Ok(WaitOutcome::Granted(revision)) => return QueueExit::Granted { revision },
            Ok(WaitOutcome::Lost) => return QueueExit::GivenUp,
            Ok(WaitOutcome::Deleted) => Box::pin(enqueue(call, name, lease, value)).await,
            Err(error) => Err(error),
        };
        match enqueued {
            Ok(next) => *candidate = next,
            Err(WriteError::Failed(EtcdError::Refused(EtcdRefusal::LeaseNotFound))) => return QueueExit::LeaseEnded,
            Err(error) => return QueueExit::Failed(GrpcStatus::from(error)),
        }
    }
}

/// Puts the caller's key into the queue, and returns it with its lease. As in etcd, a call without a lease (0) gets a
/// new one that nobody renews.
async fn begin(
    call: &EtcdCall,
    name: &[u8],
    lease: i64,
    value: &Option<Bytes>,
) -> Result<(LockCandidate, i64), GrpcStatus> {
    let lease = if lease == 0 { call.writer().grant(0, ETCD_LOCK_TTL).await?.0 } else { lease };
    Ok((enqueue(call, name, lease, value).await?, lease))
}

async fn enqueue(
    call: &EtcdCall,
    name: &[u8],
    lease: i64,
    value: &Option<Bytes>,
) -> Result<LockCandidate, WriteError<EtcdError>> {
    let _copies =
        call.account.charge(BudgetResource::Decoded, value.as_ref().map_or(0, Bytes::len) * limits::REQUEST_COPIES);
    call.writer().enqueue(name, lease, value.clone()).await
}

/// Deletes the key of a waiter that has given up. It retries a few times, unless the server stops.
async fn withdraw(service: &EtcdService, candidate: &LockCandidate) {
    for _ in 0..ETCD_WITHDRAWALS {
        let Err(error) = service.keys.withdraw(candidate).await else { return };
        tracing::debug!(%error, "cannot take a waiter that has left out of the queue of a lock");
        if service.world.timeout(ETCD_WITHDRAWAL_PAUSE, service.context.stopped()).await.is_some() {
            return;
        }
    }
}
