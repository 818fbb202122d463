//! A lock with a queue and a fence (G2, G6).
//!
//! The lock is a key, and Consul's own clients can use the same lock. While it is held, the key has their flags. With a
//! real Consul, which has no queues, this client does the same as Consul's clients. It never relies on the lock after
//! the lease of its session.
//!
//! Start with [`Lock::acquire`].

use std::time::Duration;

use bytes::Bytes;
use uuid::Uuid;

use super::cause::FailureCause;
use super::contend::Contest;
use super::http::Http;
use super::keeper::{Keeper, KeeperOptions, Loss};
use super::kv::{Answer, Consistency, Delete, Pair, PutOptions, ReadOptions, Under, When};
use super::queue::{NamedInstance, Turn, wait_in_queue};
use super::retry::persist;
use crate::api::job::{JobRuns, NewJobRun};
use crate::api::session::Behavior;
use crate::error::{Error, Result};
use crate::limits;
use crate::world::{Instant, World};

/// Consul's clients recognize the key of a lock by these flags.
pub const LOCK_FLAGS: u64 = 0x2ddc_cbc0_58a5_0c18;
/// Consul's clients recognize the keys of a semaphore by these flags.
pub const SEMAPHORE_FLAGS: u64 = 0xe0f6_9a2b_aa41_4de0;

/// Zero would stand for the agent's default, which is several minutes.
pub(super) const SHORTEST_WAIT: Duration = Duration::from_millis(1);

/// A lock that this client can acquire.
pub struct Lock {
    http: Http,
    key: String,
    /// The value to write. `None` keeps the old value.
    value: Option<Bytes>,
    session: KeeperOptions,
    instance: Option<NamedInstance>,
}

/// A lock that this client holds. If the guard is dropped, the lock becomes free when its lease ends.
/// [`Guard::release`] frees it at once.
pub struct Guard {
    http: Http,
    key: String,
    fence: Option<u64>,
    keeper: Keeper,
}

impl Lock {
    /// A lock at an agent.
    pub fn new(http: &Http, key: &str) -> Lock {
        let session = KeeperOptions { name: format!("lock {key}"), ttl: limits::LOCK_TTL, behavior: Behavior::Release };
        Lock { http: http.another(), key: key.into(), value: None, session, instance: None }
    }

    /// Sets the value that the holder writes into the key.
    pub fn value(self, value: impl Into<Bytes>) -> Lock {
        Lock { value: Some(value.into()), ..self }
    }

    /// Sets the name and the TTL of the session.
    pub fn session(self, name: &str, ttl: Duration) -> Lock {
        Lock { session: KeeperOptions { name: name.into(), ttl, ..self.session }, ..self }
    }

    /// Gives an instance of the agent the tag `leader` while the lock is held (G7). [`Lock::acquire`] waits while that
    /// instance is unhealthy or missing, and passes each such refusal to `on_unfit`.
    #[doc(hidden)]
    pub fn for_instance(self, id: &str, on_unfit: impl Fn(&Error) + Send + Sync + 'static) -> Lock {
        Lock { instance: Some(NamedInstance { id: id.into(), on_unfit: Box::new(on_unfit) }), ..self }
    }

    /// Reads the record of this lock's job without the lock, in one attempt. `patience` is that of [`Lock::acquire`].
    #[doc(hidden)]
    pub async fn job_runs(&self, patience: Option<Duration>) -> Result<JobRuns> {
        let timeout = patience.unwrap_or(Duration::MAX).saturating_add(limits::LOCK_OVERTIME);
        // This connection closes afterwards, so that a waiter needs no further one.
        let http = self.http.another();
        let read = http.world().timeout(timeout, http.job_runs(&self.key)).await;
        read.unwrap_or_else(|| Err(Error::Retry(format!("{} did not answer within {timeout:?}", http.address()))))
    }

    /// Waits for the lock. `retry` limits the wait, and zero asks only once. Returns `None` if another client still
    /// holds the lock. If the future is dropped, the session ends with its TTL.
    ///
    /// # Errors
    /// `Request` if the key contains other data, or if the cluster's quota refuses the value. As [`Keeper::start`] for
    /// the first session. Later errors count only if the time ends with one.
    pub async fn acquire(&self, patience: Option<Duration>) -> Result<Option<Guard>> {
        self.acquire_unless(patience, std::future::pending()).await
    }

    /// As [`Lock::acquire`], but also returns `None` as soon as `called_off` is ready.
    ///
    /// # Errors
    /// As [`Lock::acquire`].
    pub async fn acquire_unless(
        &self,
        patience: Option<Duration>,
        called_off: impl Future<Output = ()>,
    ) -> Result<Option<Guard>> {
        let end = patience.map(|patience| self.http.now() + patience);
        let contest = Contest { http: &self.http, session: &self.session, end };
        let won = contest.win(called_off, |_| self.key.clone(), |session| self.take(session, &contest)).await?;
        Ok(won.map(|(keeper, (held, http))| Guard { http, key: self.key.clone(), fence: held.fence, keeper }))
    }

    /// Locks the key for a session. It is safe to repeat this. One connection serves all steps and then the guard,
    /// because the other waiters of this host can have all that the agent allows.
    async fn take(&self, session: Uuid, contest: &Contest<'_>) -> Result<Option<(HeldLock, Http)>> {
        let mut http = self.http.another();
        self.read_key(&http, contest).await?;
        if self.instance.is_some() {
            // An older server would ignore the instance, and grant the lock. This read succeeds only if there is none.
            persist(http.world(), contest.last_try(), || http.job_runs(&self.key)).await?;
        }
        loop {
            let turn;
            (turn, http) = wait_in_queue(http, &self.key, session, self.instance.as_ref(), contest).await?;
            let held = match turn {
                Turn::Granted(fence) => self.mark(&http, session, fence, contest).await?,
                Turn::NoQueues => self.take_by_recipe(&http, session, contest).await?,
                Turn::Held => None,
            };
            if held.is_some() || contest.left().is_zero() {
                return Ok(held.map(|held| (held, http)));
            }
            self.http.world().sleep(limits::LOCK_RETRY).await;
        }
    }

    /// Writes the value and Consul's flags into a granted key. Returns `None` if the session has lost the key since.
    async fn mark(&self, http: &Http, session: Uuid, fence: u64, contest: &Contest<'_>) -> Result<Option<HeldLock>> {
        loop {
            let pair = self.read_key(http, contest).await?;
            let Some(pair) = pair.filter(|pair| pair.session == Some(session.to_string())) else { return Ok(None) };
            let value = self.value.clone().unwrap_or_else(|| pair.value.clone());
            if pair.flags == LOCK_FLAGS && value == pair.value {
                return Ok(Some(HeldLock { fence: Some(fence) }));
            }
            // Another client can write data into the key at this moment. This write must not replace data that nobody
            // has checked.
            let (when, under) = (When::Unchanged(pair.modify_index), Some(Under { lock: self.key.clone(), fence }));
            let options = PutOptions { flags: LOCK_FLAGS, when, under, ..PutOptions::default() };
            let put = || async { http.kv_put(&self.key, value.clone(), &options).await.map_err(final_at_quota) };
            if persist(self.http.world(), contest.last_try(), put).await? {
                return Ok(Some(HeldLock { fence: Some(fence) }));
            }
        }
    }

    /// The key, if it can be a lock.
    async fn read_key(&self, http: &Http, contest: &Contest<'_>) -> Result<Option<Pair>> {
        let options = ReadOptions { consistency: Consistency::Consistent, ..ReadOptions::default() };
        let get = || http.kv_get(&self.key, &options);
        self.check(persist(self.http.world(), contest.last_try(), get).await?.data)
    }

    fn check(&self, pair: Option<Pair>) -> Result<Option<Pair>> {
        let Some(found) = &pair else { return Ok(None) };
        match found.flags {
            LOCK_FLAGS => Ok(pair),
            // The key is locked and empty, so there is no data to lose.
            0 if found.lock_index > 0 && found.value.is_empty() => Ok(pair),
            SEMAPHORE_FLAGS => Err(Error::Request(format!(
                "{} is used by a semaphore: all who use it must agree on how many may hold it (lock -n)",
                self.key
            ))),
            _ => Err(Error::Request(format!(
                "{} is not a lock: the key contains other data. Choose another name, or delete the key if nobody needs it",
                self.key
            ))),
        }
    }

    /// Waits until the key is free and then tries to lock it, as Consul's clients do.
    async fn take_by_recipe(&self, http: &Http, session: Uuid, contest: &Contest<'_>) -> Result<Option<HeldLock>> {
        let mut index = 0;
        loop {
            let wait = contest.left().clamp(SHORTEST_WAIT, limits::LOCK_TURN);
            let response = match http.kv_get(&self.key, &beyond(index, wait)).await {
                Ok(response) => response,
                Err(error) => {
                    contest.wait_out(error).await?;
                    continue;
                }
            };
            index = next_index(index, &response);
            let pair = self.check(response.data)?;
            let is_ours = |holder: &str| holder == session.to_string();
            if pair.as_ref().and_then(|pair| pair.session.as_deref()).is_none_or(is_ours) {
                let value = self.value.clone().or_else(|| pair.map(|pair| pair.value)).unwrap_or_default();
                let when = When::Acquire(session.to_string());
                let options = PutOptions { flags: LOCK_FLAGS, when, ..PutOptions::default() };
                index = 0;
                match http.kv_put_fenced(&self.key, value, &options).await {
                    Ok((true, fence)) => return Ok(Some(HeldLock { fence })),
                    // A lock-delay runs, or another client was faster. Nothing tells when a delay ends.
                    Ok((false, _)) => self.http.world().sleep(limits::LOCK_RETRY.min(contest.left())).await,
                    Err(error) => contest.wait_out(error).await?,
                }
            }
            if contest.left().is_zero() {
                return Ok(None);
            }
        }
    }

    /// Deletes the key if nobody holds the lock or waits for it. Otherwise returns `false`.
    ///
    /// # Errors
    /// As [`Http::kv_delete`]. `Request` if the key is not a lock.
    pub async fn remove(&self) -> Result<bool> {
        let options = ReadOptions { consistency: Consistency::Consistent, ..ReadOptions::default() };
        match self.check(self.http.kv_get(&self.key, &options).await?.data)? {
            None => Ok(true),
            Some(pair) if pair.session.is_some() => Ok(false),
            // If another client takes the lock now, the index no longer matches.
            Some(pair) => self.http.kv_delete(&self.key, &Delete::Unchanged(pair.modify_index), None, None).await,
        }
    }
}

/// A holder that repeated its write until the quota has room would keep the lock from all others.
fn final_at_quota(error: Error) -> Error {
    if FailureCause::of(&error) == Some(FailureCause::QuotaExceeded) {
        Error::Request(error.to_string())
    } else {
        error
    }
}

struct HeldLock {
    fence: Option<u64>,
}

/// A linearizable read that waits for a change after `index`.
pub(super) fn beyond(index: u64, wait: Duration) -> ReadOptions {
    let wait = Some(wait.max(SHORTEST_WAIT));
    ReadOptions { consistency: Consistency::Consistent, index, wait, ..ReadOptions::default() }
}

/// Pauses after a holder was refused the read of its key. Returns `false` if that has lasted too long: its session would
/// live on, and nobody would notice that the key is taken away.
pub(super) async fn outlasts_refusal(world: &World, since: &mut Option<Instant>) -> bool {
    let since = *since.get_or_insert(world.clock.now());
    world.sleep(limits::LOCK_RETRY).await;
    world.clock.now().since(since) < limits::LOCK_REFUSAL
}

/// The index for the next wait. Starts again if the index went back, as it does when a backup is restored in Consul.
pub(super) fn next_index<T>(index: u64, response: &Answer<T>) -> u64 {
    if response.index < index { 0 } else { response.index }
}

impl Guard {
    /// The fence, for writes with [`Under`] and for other resources that check fences. Consul has none.
    pub fn fence(&self) -> Option<u64> {
        self.fence
    }

    /// The key of the lock.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// The keeper of the session that holds the lock.
    pub fn keeper(&self) -> &Keeper {
        &self.keeper
    }

    /// How long no other client can hold the lock, if no renewal extends the lease. `None` if the lock is lost.
    pub fn until(&self) -> Option<Instant> {
        self.keeper.until()
    }

    /// The lock as a condition for writes ([`PutOptions::under`]).
    pub fn under(&self) -> Option<Under> {
        self.fence.map(|fence| Under { lock: self.key.clone(), fence })
    }

    /// Waits until the lock is lost. This happens when the session ends or another session holds the key, when the
    /// token may not read the key for 5 seconds, and at the latest when the lease ends.
    pub async fn lost(&self) -> Loss {
        tokio::select! {
            biased;
            loss = self.keeper.lost() => loss,
            loss = self.monitor() => loss,
        }
    }

    /// Watches the key until another session holds it.
    async fn monitor(&self) -> Loss {
        let world = self.http.world();
        let (mut index, mut refused) = (0, None);
        loop {
            let left = self.until().map_or(Duration::ZERO, |until| until.since(world.clock.now()));
            // The keeper deals with an agent that does not respond.
            match world.timeout(left, self.http.kv_get(&self.key, &beyond(index, left / 2))).await {
                Some(Ok(response)) => {
                    (index, refused) = (next_index(index, &response), None);
                    let Some(pair) = response.data else {
                        return Loss::Taken(format!("{} was deleted", self.key));
                    };
                    match pair.session {
                        Some(holder) if holder == self.keeper.session().to_string() => {}
                        Some(holder) => return Loss::Taken(format!("session {holder} holds {} now", self.key)),
                        None => return Loss::Taken(format!("{} was released, or the session was ended", self.key)),
                    }
                }
                Some(Err(error)) if error.is_permission_denied() => {
                    index = 0;
                    if !outlasts_refusal(world, &mut refused).await {
                        return Loss::Taken(format!("{} cannot be watched: {error}", self.key));
                    }
                }
                Some(Err(_)) | None => world.sleep(limits::LOCK_RETRY).await,
            }
        }
    }

    /// Asks the servers whether this session holds the key.
    ///
    /// # Errors
    /// As [`Http::send`].
    pub async fn is_held(&self) -> Result<bool> {
        let options = beyond(0, Duration::ZERO);
        let read = self.persist(limits::LOCK_FAREWELL, |http| http.kv_get(&self.key, &options));
        Ok(read.await?.data.and_then(|pair| pair.session) == Some(self.keeper.session().to_string()))
    }

    /// Reads the record of this lock's job, linearizably. It tries for `patience`, unless the session is lost.
    #[doc(hidden)]
    pub async fn job_runs(&self, patience: Duration) -> Result<JobRuns> {
        self.unless_lost(self.persist(patience, |http| http.job_runs(&self.key))).await
    }

    /// Records a successful run of this lock's job with the fence. It tries for `patience`, unless the session is lost.
    #[doc(hidden)]
    pub async fn record_run(&self, run: &NewJobRun, patience: Duration) -> Result<()> {
        let fence = self.fence.ok_or_else(|| self.http.lacks_campaigns())?;
        self.unless_lost(self.persist(patience, |http| http.job_record(&self.key, fence, run))).await
    }

    /// Repeats a request after errors that can pass. It also tries the keeper's connection, because the agent may have
    /// no room for a new one.
    async fn persist<'a, T, F>(&'a self, patience: Duration, request: impl Fn(&'a Http) -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let attempt = || async {
            match request(&self.http).await {
                Err(Error::Retry(_)) => request(self.keeper.http()).await,
                response => response,
            }
        };
        persist(self.http.world(), self.http.now() + patience, attempt).await
    }

    async fn unless_lost<T>(&self, request: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            biased;
            response = request => response,
            loss = self.keeper.lost() => Err(Error::Unknown(format!("the lock is lost: {loss}"))),
        }
    }

    /// Releases the lock and ends the session. Returns `false` if the lock was already lost, or if the request had to
    /// be repeated.
    ///
    /// # Errors
    /// As [`Http::send`]. The lock becomes free when its lease ends.
    pub async fn release(self) -> Result<bool> {
        let session = self.keeper.session();
        let world = self.http.world();
        let end = world.clock.now() + limits::LOCK_FAREWELL;
        let released = match self.fence {
            // With a fence, a repeated release cannot end a later hold.
            Some(fence) => persist(world, end, || self.keeper.http().lock_release(&self.key, session, fence)).await,
            None => persist(world, end, || self.release_by_recipe(session)).await,
        };
        // If this fails, the session ends with its TTL.
        let _ = self.keeper.end().await;
        released
    }

    async fn release_by_recipe(&self, session: Uuid) -> Result<bool> {
        let http = self.keeper.http();
        let pair = http.kv_get(&self.key, &ReadOptions::default()).await?.data;
        let Some(pair) = pair.filter(|pair| pair.session == Some(session.to_string())) else { return Ok(false) };
        let when = When::Release(session.to_string(), None);
        let options = PutOptions { flags: LOCK_FLAGS, when, ..PutOptions::default() };
        http.kv_put(&self.key, pair.value, &options).await
    }
}
