//! Locks with queues, `/v1/lock`. Only quorate has them (G6).

use std::time::Duration;

use hyper::{Method, StatusCode};
use serde::de::DeserializeOwned;
use uuid::Uuid;

use super::contend::Contest;
use super::http::{Http, Request};
use super::kv::key_after;
use super::path::Path;
use super::retry::left;
use crate::api::lock::{Granted, Lock};
use crate::error::{Error, Result};
use crate::limits::{LOCK_RETRY, LOCK_TURN, LOCK_UNFIT_RETRY};

const ROUTE: &str = "/v1/lock/";

/// The result of a request for a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Turn {
    /// The session holds the lock with this fence.
    Granted(u64),
    /// The wait is over, and another session holds the lock.
    Held,
    /// The agent has no queues, so it is not quorate.
    NoQueues,
}

/// The service instance that has the tag `leader` while a session holds the lock (G7).
pub(super) struct NamedInstance {
    pub id: String,
    /// Hears each refusal because the instance is unhealthy, or not in the catalog yet.
    pub on_unfit: Box<dyn Fn(&Error) + Send + Sync>,
}

impl Http {
    /// Waits in the queue of a lock. It is safe to repeat this, because a session has only one place. If the future is
    /// dropped, the session leaves the queue.
    ///
    /// # Errors
    /// As [`Http::send`], and errors of the server. `Unknown` if the session may hold the lock or wait for it.
    pub async fn lock_queue(&self, key: &str, session: Uuid, wait: Duration) -> Result<Turn> {
        self.lock_queue_for(key, session, wait, None).await
    }

    async fn lock_queue_for(
        &self,
        key: &str,
        session: Uuid,
        wait: Duration,
        instance: Option<&NamedInstance>,
    ) -> Result<Turn> {
        let mut path =
            Path::with_query(format!("{}?session={session}&wait={}ms", key_after(ROUTE, key), wait.as_millis()));
        if let Some(instance) = instance {
            path = path.with("service", Some(&instance.id));
        }
        let mut request = Request::new(Method::PUT, path.into());
        request.patience += wait;
        let reply = self.send(request).await?;
        match reply.status {
            StatusCode::OK => self.decode_lock(&reply.body).map(|granted: Granted| Turn::Granted(granted.fence)),
            StatusCode::LOCKED => Ok(Turn::Held),
            StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED => match instance {
                // Consul's recipe would take the lock without the name.
                Some(_) => Err(self.lacks_campaigns()),
                None => Ok(Turn::NoQueues),
            },
            _ => Err(reply.error(self.address())),
        }
    }

    /// Releases a lock that is held with this fence. Returns `false` if it is not. It is safe to repeat this (G5). If
    /// the hold was revoked, the result is `false`, but the lock passes on.
    ///
    /// # Errors
    /// As [`Http::send`], and errors of the server. `Unknown` if the lock may have been released.
    pub async fn lock_release(&self, key: &str, session: Uuid, fence: u64) -> Result<bool> {
        self.release_hold(key, session, Some(fence)).await
    }

    /// Releases a lock in the name of its holder, also if the hold is revoked (G1.11). The lock passes on even if that
    /// holder still runs. Returns `false` if the session has no such hold.
    ///
    /// # Errors
    /// As [`Http::lock_release`].
    pub async fn lock_force(&self, key: &str, session: Uuid) -> Result<bool> {
        // The release of a revoked hold responds with `false`.
        let is_revoked = || async { Ok::<_, Error>(self.revoked_session(key).await? == Some(session)) };
        let was_revoked = is_revoked().await?;
        Ok(self.release_hold(key, session, None).await? || (was_revoked && !is_revoked().await?))
    }

    /// The ended session for whose lease a lock waits.
    async fn revoked_session(&self, key: &str) -> Result<Option<Uuid>> {
        let reply = self.send(Request::new(Method::GET, key_after(ROUTE, key))).await?;
        match reply.status {
            StatusCode::OK => self.decode_lock(&reply.body).map(|lock: Lock| lock.revoked_session),
            StatusCode::NOT_FOUND => Ok(None),
            _ => Err(reply.error(self.address())),
        }
    }

    fn decode_lock<T: DeserializeOwned>(&self, body: &[u8]) -> Result<T> {
        serde_json::from_slice(body)
            .map_err(|e| Error::Unknown(format!("{} sent an unexpected answer: {e}", self.address())))
    }

    /// Without a fence, it releases whatever hold the session has.
    pub(super) async fn release_hold(&self, key: &str, session: Uuid, fence: Option<u64>) -> Result<bool> {
        let fence = fence.map(|fence| format!("&fence={fence}")).unwrap_or_default();
        let path = format!("{}?session={session}{fence}", key_after(ROUTE, key));
        let reply = self.send(Request::new(Method::DELETE, path)).await?;
        match reply.status {
            StatusCode::OK => Ok(reply.body.trim_ascii() == b"true"),
            _ => Err(reply.error(self.address())),
        }
    }
}

/// The end of one request in the queue.
struct QueueRequestOutcome {
    turn: Result<Turn>,
    http: Http,
}

/// Waits in the queue until the contest ends. Also returns the client whose connection has brought the response.
///
/// A place ends with the wait or the connection of its last request. So each request waits for two turns, and the next
/// one starts after the first turn, on a second connection. If the agent has no room for it, the waiter keeps the first.
pub(super) async fn wait_in_queue(
    http: Http,
    key: &str,
    session: Uuid,
    instance: Option<&NamedInstance>,
    contest: &Contest<'_>,
) -> Result<(Turn, Http)> {
    let world = contest.http.world();
    let send = |http: Http| {
        let wait = contest.left().min(2 * LOCK_TURN);
        let request =
            async move { QueueRequestOutcome { turn: http.lock_queue_for(key, session, wait, instance).await, http } };
        (Box::pin(request), (wait > LOCK_TURN).then(|| world.clock.now() + LOCK_TURN))
    };
    let (mut request, mut due) = send(http);
    loop {
        let mut outcome = world.timeout(left(world, due), &mut request).await;
        while outcome.is_none() {
            let (mut next, next_due) = send(contest.http.another());
            // The next request extends the place. So the server would not end this one at its time, but fail it later.
            let rest = left(world, due.map(|due| due + LOCK_TURN));
            tokio::select! {
                biased;
                old = world.timeout(rest, &mut request) => {
                    outcome = old.filter(|old| matches!(old.turn, Ok(Turn::Granted(_))));
                    (request, due) = (next, next_due);
                    break;
                }
                new = &mut next => outcome = match &new.turn {
                    Err(error) if error.may_pass() => world.timeout(LOCK_RETRY, &mut request).await,
                    _ => Some(new),
                },
            }
        }
        let Some(QueueRequestOutcome { turn, http }) = outcome else { continue };
        match turn {
            // A server can end a wait early (G6).
            Ok(Turn::Held) if !contest.left().is_zero() => {}
            Ok(turn) => return Ok((turn, http)),
            // The instance can still reach the catalog, or recover.
            Err(error)
                if let Some(instance) = instance
                    && error.http_status() == Some(409)
                    && !contest.left().is_zero() =>
            {
                (instance.on_unfit)(&error);
                world.sleep(LOCK_UNFIT_RETRY.min(contest.left())).await;
            }
            Err(error) => contest.wait_out(error).await?,
        }
        (request, due) = send(http);
    }
}
