//! Connects the clients of a shared blocking query with the one task that polls a server for them.
//!
//! It only waits and wakes. `queries.rs` decides.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;

use super::queries::{PlannedPoll, PollScheduler, PollSource};
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::World;

/// The queries that share their polls.
pub struct PollGroup<S: PollSource> {
    queries: Mutex<PollScheduler<S>>,
    /// A query has come, or the last one has gone.
    changed: Notify,
}

/// Takes a query, whose id this holds, out of its group when the client disconnects.
pub struct PollGroupMembership<S: PollSource>(Arc<PollGroup<S>>, u64);

impl<S: PollSource> PollGroup<S> {
    pub fn new(source: S) -> Arc<Self> {
        Arc::new(PollGroup { queries: Mutex::new(PollScheduler::new(source)), changed: Notify::new() })
    }

    pub fn queries(&self) -> MutexGuard<'_, PollScheduler<S>> {
        self.queries.locked()
    }

    /// `None` if the source does not admit the query.
    pub fn join(self: &Arc<Self>, query: S::Query) -> Option<PollGroupMembership<S>> {
        let id = self.queries().add(query)?;
        self.changed.notify_one();
        Some(PollGroupMembership(self.clone(), id))
    }

    /// Waits until a poll is due. `None` when the group has had no query for the time `idle`.
    pub async fn next_poll(&self, world: &World, idle: Duration) -> Option<PlannedPoll<S::Request>> {
        loop {
            let has_queries = {
                let mut queries = self.queries();
                if let Some(poll) = queries.next_poll(world.clock.now()) {
                    return Some(poll);
                }
                !queries.is_empty()
            };
            if has_queries {
                self.alarm(world).await;
            } else if idle.is_zero() || world.timeout(idle, self.changed.notified()).await.is_none() {
                return None;
            }
        }
    }

    /// Waits until a query needs a new poll, or no query is left. Then an open poll that waits must be given up.
    pub async fn alarm(&self, world: &World) {
        loop {
            let left = match &*self.queries() {
                queries if queries.is_empty() => return,
                queries => queries.alarm().map(|alarm| alarm.since(world.clock.now())),
            };
            match left {
                Some(Duration::ZERO) => return,
                Some(left) => _ = world.timeout(left, self.changed.notified()).await,
                None => self.changed.notified().await,
            }
        }
    }
}

impl<S: PollSource> Drop for PollGroupMembership<S> {
    fn drop(&mut self) {
        let mut queries = self.0.queries();
        queries.cancel(self.1);
        if queries.is_empty() {
            self.0.changed.notify_one();
        }
    }
}
