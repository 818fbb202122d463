//! Queued locks for the protocols, on any server (G6).
//!
//! The queues are in the [state](crate::state::LockQueues), and log entries pass locks on. Here a request waits for its
//! turn. If its client closes the connection, the request leaves the queue. `leader::queues` proposes entries when time
//! has passed.

use std::future::Future;
use std::time::Duration;

use quorate_base::probe;
use uuid::Uuid;

use super::watch::WatchScope;
use super::{Store, WriteError};
use crate::error::{Error, Result};
use crate::limits;
use crate::state::campaign::{Campaign, CampaignInstance, CampaignTerms};
use crate::state::refusal::Refusal;
use crate::state::{Command, CommandReply, Key, WatchSubject, WriteOrigin};
use crate::world::FaultPoint;

/// A session that wants a lock.
#[derive(Clone)]
pub(crate) struct LockRequest {
    pub lock: Key,
    pub session: Uuid,
    /// The instance that leads its service while the session holds the lock.
    pub instance: Option<CampaignInstance>,
}

impl LockRequest {
    pub fn command(&self, wait: Duration) -> Command {
        let LockRequest { lock, session, instance } = self.clone();
        if instance.is_none() {
            return Command::LockQueue { lock, session, wait };
        }
        let terms = CampaignTerms { lock, value: None, instance };
        Command::Campaign(Campaign { session, terms, wait: Some(wait) }.into())
    }
}

impl Store {
    /// Waits in the queue of a lock, and returns the fence. Returns `None` if the session has not got the lock when the
    /// wait is over. The wait is in log time, which stands still without a leader. Without `wait` it is as long as that
    /// of a blocking query, and zero asks only once.
    ///
    /// A session has one position in the queue. If it asks again, on any server, it keeps its position. If this future
    /// is dropped, the session leaves the queue. If `stopping` is ready first, or this server lags, the session
    /// stays in the queue.
    ///
    /// # Errors
    /// As [`Store::submit`]. It is refused if the session does not exist.
    pub(crate) async fn acquire_lock(
        &self,
        origin: impl Into<WriteOrigin>,
        request: LockRequest,
        wait: Option<Duration>,
        stopping: impl Future<Output = ()>,
    ) -> Result<Option<u64>, WriteError<Error>> {
        let settings = &self.inner.settings;
        let wait = wait.unwrap_or(settings.default_query_time).min(settings.max_query_time).min(limits::MAX_LOCK_WAIT);
        // Join in a task that continues if the request is dropped. Only the reply to the entry yields the guard that
        // leaves the queue again.
        let (store, origin) = (self.clone(), origin.into());
        let response = self.inner.world.spawn(async move { store.join(origin, request, wait).await }).await;
        let mut line =
            match response.unwrap_or_else(|_| Err(Error::Unknown("this server has stopped".into()).into()))? {
                AcquireOutcome::Held(fence) => return Ok(Some(fence)),
                AcquireOutcome::Refused => return Ok(None),
                AcquireOutcome::Waits(line) => line,
            };
        let grant = async {
            // The log normally ends the wait. This timeout is for when log time stands still, or the session has asked
            // again with a longer wait.
            let grant = self.inner.world.timeout(wait + limits::LEADER_WAIT, line.wait_for_grant()).await;
            grant.unwrap_or_else(|| {
                let reason = "this wait is over, but the session may still get the lock: there is no leader to end the \
                           wait, or another request of the session waits longer";
                Err(Error::Unknown(reason.into()).into())
            })
        };
        // `keeps` says whether the session keeps its position although this request fails.
        let (grant, keeps) = tokio::select! {
            biased;
            grant = grant => (grant, false),
            () = self.inner.raft.stale() => {
                probe!("a server that lags ends a wait for a lock");
                let reason = "this server lags, and cannot see the lock pass on. The session stays in the queue, and may \
                           get the lock: repeat the request";
                (Err(Error::Unknown(reason.into()).into()), true)
            }
            () = stopping => {
                (Err(Error::Retry("This server is shutting down; repeat the request at another one".into()).into()), true)
            }
        };
        // Unless `over` is set, dropping the guard takes the session out of the queue.
        line.over = keeps || grant.is_ok();
        grant
    }

    /// Writes the request for the lock to the log. The state grants it, refuses it, or queues the session.
    async fn join(
        self,
        origin: WriteOrigin,
        request: LockRequest,
        wait: Duration,
    ) -> Result<AcquireOutcome, WriteError<Error>> {
        let response = self.submit(origin, request.command(wait)).await?;
        let LockRequest { lock, session, .. } = request;
        match response.reply.map_err(WriteError::Refused)? {
            CommandReply::Granted { fence } => Ok(AcquireOutcome::Held(fence)),
            CommandReply::Done(_) => Ok(AcquireOutcome::Refused),
            CommandReply::Queued { position } => Ok(AcquireOutcome::Waits(LockQueueGuard {
                store: self,
                lock,
                session,
                position,
                request_revision: response.revision,
                over: false,
            })),
            CommandReply::PermissionsChanged => Err(WriteError::PermissionsChanged(response.revision)),
            other => Err(Error::Unknown(format!("the session may or may not wait for the lock: {other:?}")).into()),
        }
    }
}

/// The result of requesting a lock.
enum AcquireOutcome {
    /// With this fence.
    Held(u64),
    Refused,
    Waits(LockQueueGuard),
}

/// A position in a queue. Dropping it before the session's turn leaves the queue.
struct LockQueueGuard {
    store: Store,
    lock: Key,
    session: Uuid,
    position: u64,
    /// The revision of the request that got the position.
    request_revision: u64,
    /// Whether dropping the guard leaves the queue as it is: the wait has ended, or the session is to stay queued.
    over: bool,
}

impl LockQueueGuard {
    /// Waits until the session has the lock, and returns the fence. `None` if the session has lost its position
    /// instead.
    async fn wait_for_grant(&self) -> Result<Option<u64>, WriteError<Error>> {
        let inner = &self.store.inner;
        // Registers the wait before it looks at the state, so that it misses no change.
        let wait = inner.watch.wait(WatchScope::Key(WatchSubject::Lock, self.lock.clone()))?;
        loop {
            let view = inner.raft.view();
            let state = &view.state;
            // Until this server has applied the request's own entry, a missing position means nothing.
            let there = state.revision() >= self.request_revision;
            probe!(!there, "a wait for a lock begins before its server has the entry");
            if there && state.queues().position_of(&self.lock, self.session) != Some(self.position) {
                let holder = state.kv().get(self.lock.as_bytes()).and_then(|row| row.holder);
                if let Some(holder) = holder.filter(|holder| holder.session == self.session) {
                    return Ok(Some(holder.fence));
                }
                if state.sessions().get(self.session).is_none() {
                    probe!("a request for a lock learns that its session has ended");
                    return Err(WriteError::Refused(Refusal::SessionEnded { session: self.session }));
                }
                return Ok(None);
            }
            inner.world.stall_point(FaultPoint::LockWait).await;
            wait.changed().await;
        }
    }
}

impl Drop for LockQueueGuard {
    fn drop(&mut self) {
        if self.over {
            return;
        }
        probe!("a wait for a lock is called off");
        let command = Command::LockCallOff {
            lock: self.lock.clone(),
            session: self.session,
            request_revision: self.request_revision,
        };
        let store = self.store.clone();
        self.store.inner.world.spawn(async move {
            // If this fails, the session leaves the queue when its wait is over.
            if let Err(error) = store.submit(None, command).await {
                tracing::debug!(%error, "a wait for a lock was not called off");
            }
        });
    }
}
