//! Lets a call wait while a restore or a recovery delays its lock (G1.8, G1.9). etcd's clients do not repeat a write that
//! has failed, but they expect to wait for a lock.

use std::time::Duration;

use super::EtcdCall;
use super::status::{self, GrpcStatus};
use crate::budget::BudgetResource;

/// Attempts to acquire a lock that is delayed after a restore, and the pause between attempts.
const ETCD_DELAYED_ATTEMPTS: u32 = 600;
const ETCD_DELAYED_PAUSE: Duration = Duration::from_secs(1);

/// Repeats an attempt until the state no longer refuses it as delayed. It has to poll, because the delay ends by the
/// timestamps of log entries, and only a new entry advances those.
pub(super) async fn retry<T, F>(call: &EtcdCall, mut attempt: impl FnMut() -> F) -> Result<T, GrpcStatus>
where
    F: Future<Output = Result<T, GrpcStatus>>,
{
    for _ in 0..ETCD_DELAYED_ATTEMPTS {
        match attempt().await {
            Err(status) if status == status::LOCK_DELAYED => {}
            result => return result,
        }
        Box::pin(pause(call)).await?;
    }
    Err(status::LOCK_DELAYED)
}

/// Sleeps between two attempts. Fails if the client has too many waits, or if the call is interrupted.
async fn pause(call: &EtcdCall) -> Result<(), GrpcStatus> {
    let _permit = call.account.acquire_now(BudgetResource::Waits, 1)?;
    call.service.world.timeout(ETCD_DELAYED_PAUSE, call.interrupted()).await.map_or(Ok(()), Err)
}
