//! Competes for a lock or a place with a session, and starts again with a new session if the old one is lost.

use uuid::Uuid;

use super::cause::FailureCause;
use super::http::Http;
use super::keeper::{Keeper, KeeperOptions};
use super::retry::{left, persist};
use crate::error::{Error, Result};
use crate::limits;
use crate::world::Instant;

pub struct Contest<'a> {
    pub http: &'a Http,
    pub session: &'a KeeperOptions,
    /// `None` waits for ever.
    pub end: Option<Instant>,
}

impl Contest<'_> {
    /// Calls `take` with a session until it succeeds. Returns `None`, and ends the session, if the time is over or the
    /// caller has cancelled the contest. `key` names the key that `take` locks for a session.
    ///
    /// # Errors
    /// Those of the first session, and those of `take`. [`Error::Unknown`] if the agent does not respond in time.
    pub async fn win<T, F>(
        &self,
        called_off: impl Future<Output = ()>,
        key: impl Fn(Uuid) -> String,
        take: impl Fn(Uuid) -> F,
    ) -> Result<Option<(Keeper, T)>>
    where
        F: Future<Output = Result<Option<T>>>,
    {
        let mut called_off = std::pin::pin!(self.unless_overdue(called_off));
        let mut keeper = tokio::select! {
            biased;
            ended = &mut called_off => return ended.map(|()| None),
            first = Keeper::start(self.http, self.session) => first?,
        };
        loop {
            let taken = tokio::select! {
                biased;
                ended = &mut called_off => Some(ended.map(|()| None)),
                _ = keeper.lost() => None,
                taken = take(keeper.session()) => match taken {
                    // The keeper would notice it only at its next renewal.
                    Err(error) if FailureCause::of(&error) == Some(FailureCause::InvalidSession) && !self.left().is_zero() => {
                        self.http.world().sleep(limits::LOCK_RETRY.min(self.left() / 2)).await;
                        None
                    }
                    taken => Some(taken),
                },
            };
            match taken {
                Some(Ok(Some(won))) => return Ok(Some((keeper, won))),
                Some(outcome) => {
                    self.give_up(&key(keeper.session()), keeper).await;
                    return outcome.map(|_| None);
                }
                // The session has lost its place in the queue, so a new session starts at the end.
                None => {
                    let again = persist(self.http.world(), self.deadline(), || Keeper::start(self.http, self.session));
                    keeper = tokio::select! {
                        biased;
                        ended = &mut called_off => return ended.map(|()| None),
                        again = again => again?,
                    };
                }
            }
        }
    }

    /// Ends the session, which may have got the key until that moment. Only a release passes such a lock on at once.
    /// If a step fails, the session's lease does the rest.
    async fn give_up(&self, key: &str, keeper: Keeper) {
        let (http, session) = (keeper.http().clone(), keeper.session());
        if keeper.end().await.is_ok() {
            let _ = http.world().timeout(limits::LOCK_FAREWELL, http.release_hold(key, session, None)).await;
        }
    }

    /// Waits for a cancellation. The timeouts of single requests would add up to far more than a short wait.
    async fn unless_overdue(&self, called_off: impl Future<Output = ()>) -> Result<()> {
        let (address, overtime) = (self.http.address(), limits::LOCK_OVERTIME);
        let cancelled = self.http.world().timeout(self.left().saturating_add(overtime), called_off).await;
        cancelled.ok_or_else(|| {
            Error::Unknown(format!(
                "{address} has not decided about the lock {overtime:?} after the end of the wait: check that the agent \
                 runs, and that its cluster has a leader"
            ))
        })
    }

    /// Pauses after an error that can pass, if there is time left.
    ///
    /// # Errors
    /// Otherwise the same error.
    pub async fn wait_out(&self, error: Error) -> Result<()> {
        if !error.may_pass() || self.left().is_zero() {
            return Err(error);
        }
        self.http.world().sleep(limits::LOCK_RETRY).await;
        Ok(())
    }

    pub fn left(&self) -> std::time::Duration {
        left(self.http.world(), self.end)
    }

    /// The end of the contest, or the end of all time.
    fn deadline(&self) -> Instant {
        self.end.unwrap_or(Instant(u64::MAX))
    }

    /// A granted lock needs some small steps. They are repeated until this moment. After that, the session ends.
    pub fn last_try(&self) -> Instant {
        self.deadline().max(self.http.now() + self.session.ttl)
    }
}
