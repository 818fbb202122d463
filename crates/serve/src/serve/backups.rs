//! What the transfers of backups share in all protocols. One takes as long as it needs, but a slow one cannot keep
//! others out.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures_util::stream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};

use super::view;
use crate::backup::AsyncBackupEncoder;
use crate::budget::BudgetAccount;
use crate::busy;
use crate::error::{Error, Result};
use crate::limits;
use crate::world::World;

/// How long a backup transfer that was faster earlier may stay below `UPLOAD_RATE`.
const TRANSFER_CREDIT: Duration = Duration::from_secs(300);
/// How often a slow backup download checks whether another download is waiting.
const SLOW_DOWNLOAD_CHECK: Duration = Duration::from_secs(1);

/// The permits for the transfers in one direction.
#[derive(Clone)]
pub struct TransferPermits {
    free: Arc<Semaphore>,
    /// Each request that waits holds a receiver.
    waiting: watch::Sender<()>,
}

impl TransferPermits {
    pub fn new(count: usize) -> TransferPermits {
        TransferPermits { free: Arc::new(Semaphore::new(count)), waiting: watch::Sender::default() }
    }

    pub async fn acquire(&self, world: &World) -> Result<OwnedSemaphorePermit> {
        let _waiting = self.waiting.subscribe();
        let permit = world.timeout(limits::SNAPSHOT_TURN, self.free.clone().acquire_owned()).await;
        permit.and_then(Result::ok).ok_or_else(|| {
            let reason = "This server is busy with other backups; repeat the request later, or at another server";
            busy::overload(world, "backups", reason)
        })
    }

    fn are_contended(&self) -> bool {
        self.waiting.receiver_count() > 0
    }
}

/// How much longer a transfer may wait for its client. Each wait is subtracted, and each piece adds the time that it
/// would take at `UPLOAD_RATE`. So a client at that rate never runs out, and the server's own work does not count.
pub struct TransferTimeCredit(Duration);

impl Default for TransferTimeCredit {
    fn default() -> TransferTimeCredit {
        TransferTimeCredit(limits::BODY_TIMEOUT)
    }
}

impl TransferTimeCredit {
    /// How long to wait for the client to send or take the next piece.
    pub fn timeout(&self) -> Duration {
        self.0.min(limits::BODY_TIMEOUT)
    }

    /// Accounts for a piece of `bytes` for which the server has `waited`.
    pub fn record(&mut self, waited: Duration, bytes: usize) {
        let earned = Duration::from_nanos(bytes as u64 * 1_000_000_000 / limits::UPLOAD_RATE);
        self.0 = (self.0.saturating_sub(waited) + earned).min(TRANSFER_CREDIT);
    }
}

/// The body of a download. A task makes it, because nobody polls the body of a client that has stopped reading, and its
/// state and its permit must be freed all the same.
pub fn send(
    world: &World,
    account: &BudgetAccount,
    encoder: AsyncBackupEncoder,
    permits: &TransferPermits,
    permit: OwnedSemaphorePermit,
) -> Body {
    let ((sender, pieces), size) = (mpsc::channel(1), encoder.size);
    let (task_world, permits) = (world.clone(), permits.clone());
    world.spawn(async move {
        if let Err(error) = produce(&task_world, encoder, &sender, &permits).await {
            tracing::warn!(%error, "the download of a backup was ended");
        }
        drop(permit);
    });
    // `left` counts the bytes still to come, so that a task that ends early fails the body.
    let pieces = stream::try_unfold((pieces, size), |(mut pieces, left)| async move {
        match pieces.recv().await {
            Some(piece) => {
                let left = left.saturating_sub(Bytes::len(&piece) as u64);
                Ok(Some((piece, (pieces, left))))
            }
            None if left == 0 => Ok(None),
            None => Err(Error::Retry("the backup is not complete".into())),
        }
    });
    // The task ends with its receiver.
    Body::from_stream(view::evictable(account, Box::pin(pieces)))
}

/// Hands the pieces of a backup to its body as the client reads them. A client that has used up its time may go on,
/// until another download waits for a permit or the client reads nothing for `IDLE_TIMEOUT`.
async fn produce(
    world: &World,
    mut encoder: AsyncBackupEncoder,
    sender: &mpsc::Sender<Bytes>,
    permits: &TransferPermits,
) -> Result<()> {
    let mut credit = TransferTimeCredit::default();
    while let Some(piece) = encoder.next().await? {
        let (began, mut timeout) = (world.clock.now(), credit.timeout());
        let slot = loop {
            match world.timeout(timeout, sender.reserve()).await {
                Some(Ok(slot)) => break slot,
                // The client has left.
                Some(Err(_)) => return Ok(()),
                None if permits.are_contended() => {
                    return Err(busy::client_excess("its client reads slowly, and another one waits"));
                }
                None if world.clock.now().since(began) >= limits::IDLE_TIMEOUT => {
                    return Err(Error::Request("its client has stopped reading".into()));
                }
                None => timeout = SLOW_DOWNLOAD_CHECK,
            }
        };
        credit.record(world.clock.now().since(began), piece.len());
        slot.send(piece.into());
    }
    Ok(())
}

#[cfg(test)]
mod tests;
