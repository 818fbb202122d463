//! The writes that wait for a request id. A burst waits, and overload is refused at once.
//!
//! The queue counts as overloaded while its oldest write has waited for [`limits::BACKLOG_AGE`]. No further write joins
//! it then.

use std::collections::BTreeMap;
use std::pin::pin;

use futures_util::future::poll_immediate;

use crate::busy;
use crate::error::{Error, Result};
use crate::limits;
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::{Instant, ProblemKind, World};

/// When each waiting write has come, in that order.
#[derive(Default)]
pub(super) struct WriteBacklog(Mutex<BTreeMap<u64, Instant>>);

struct WriteBacklogGuard<'a>(&'a WriteBacklog, u64);

impl WriteBacklog {
    /// # Errors
    /// [`Error::Busy`] if the queue is overloaded, or if the turn does not come within [`limits::ADMISSION_WAIT`].
    pub async fn wait<T>(&self, world: &World, turn: impl Future<Output = T>) -> Result<T> {
        let mut turn = pin!(turn);
        // A write whose turn is free skips the backlog. `unconstrained` keeps tokio's budget from faking a wait.
        if let Some(admitted) = poll_immediate(tokio::task::unconstrained(&mut turn)).await {
            return Ok(admitted);
        }
        let _waiting = self.join(world.clock.now()).ok_or_else(busy)?;
        world.timeout(limits::ADMISSION_WAIT, turn).await.ok_or_else(busy)
    }

    fn join(&self, now: Instant) -> Option<WriteBacklogGuard<'_>> {
        let mut waiting = self.lock();
        if waiting.first_key_value().is_some_and(|(_, oldest)| now.since(*oldest) >= limits::BACKLOG_AGE) {
            return None;
        }
        let position = waiting.last_key_value().map_or(0, |(last, _)| last + 1);
        debug_assert!(!waiting.contains_key(&position), "two writes have one position in the backlog");
        waiting.insert(position, now);
        Some(WriteBacklogGuard(self, position))
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Instant>> {
        self.0.locked()
    }
}

impl Drop for WriteBacklogGuard<'_> {
    fn drop(&mut self) {
        debug_assert!(self.0.lock().contains_key(&self.1), "a waiting write is not in the backlog");
        self.0.lock().remove(&self.1);
    }
}

fn busy() -> Error {
    busy::reported_as(ProblemKind::Overloaded, "write refused: too many are waiting for their turn on this server")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_takes_no_write_while_its_oldest_has_waited_too_long() {
        let (backlog, began) = (WriteBacklog::default(), Instant(0));
        let oldest = backlog.join(began).unwrap();
        let _burst = backlog.join(began + limits::BACKLOG_AGE / 2).unwrap();
        assert!(backlog.join(began + limits::BACKLOG_AGE).is_none());
        drop(oldest);
        assert!(backlog.join(began + limits::BACKLOG_AGE).is_some());
    }
}
