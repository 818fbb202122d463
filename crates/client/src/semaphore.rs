//! A semaphore: a limited number of clients hold it at the same time. Consul's clients can use the same semaphore.
//!
//! Every client locks its own key, PREFIX/SESSION, as long as its session lives. PREFIX/.lock lists the holders, and
//! clients change it with compare-and-set. They remove holders whose sessions are gone. A holder's fence is that of its
//! own key. There is no queue, so a later client can overtake an earlier one.
//!
//! Start with [`Semaphore::acquire`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::contend::Contest;
use super::http::Http;
use super::keeper::{Keeper, KeeperOptions, Loss};
use super::kv::{Delete, Pair, PutOptions, Under, When};
use super::lock::{LOCK_FLAGS, SEMAPHORE_FLAGS, beyond, next_index, outlasts_refusal};
use super::retry::persist;
use crate::api::session::Behavior;
use crate::error::{Error, Result};
use crate::limits;
use crate::world::Instant;

/// A semaphore that this client can acquire.
pub struct Semaphore {
    slots: Slots,
    session: KeeperOptions,
}

/// A place that this client holds. If it is dropped, the place becomes free when its lease ends. [`Place::release`]
/// frees it at once.
pub struct Place {
    slots: Slots,
    fence: Option<u64>,
    keeper: Keeper,
}

struct Slots {
    http: Arc<Http>,
    prefix: String,
    limit: usize,
}

/// The value of PREFIX/.lock.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SemaphoreHolders {
    limit: usize,
    #[serde(deserialize_with = "map_or_null")]
    holders: BTreeMap<String, bool>,
}

fn map_or_null<'de, D: serde::Deserializer<'de>>(input: D) -> std::result::Result<BTreeMap<String, bool>, D::Error> {
    Option::<BTreeMap<String, bool>>::deserialize(input).map(Option::unwrap_or_default)
}

/// The current state of a semaphore.
struct SemaphoreState {
    /// Without holders whose sessions are gone.
    holders: SemaphoreHolders,
    /// The ModifyIndex of PREFIX/.lock, or 0.
    modified: u64,
    /// The sessions that hold their own key.
    contenders: Vec<String>,
}

impl Semaphore {
    /// A semaphore at an agent, for at most `limit` holders.
    pub fn new(http: &Http, prefix: &str, limit: usize) -> Semaphore {
        let prefix = prefix.trim_end_matches('/').to_string();
        let name = format!("semaphore {prefix}");
        let session = KeeperOptions { name, ttl: limits::LOCK_TTL, behavior: Behavior::Delete };
        Semaphore { slots: Slots { http: http.another().into(), prefix, limit }, session }
    }

    /// Sets the name and the TTL of the session.
    pub fn session(self, name: &str, ttl: Duration) -> Semaphore {
        Semaphore { session: KeeperOptions { name: name.into(), ttl, ..self.session }, ..self }
    }

    /// Waits for a place. `retry` limits the wait, and zero asks only once. Returns `None` if there is still no
    /// place. If the future is dropped, the session ends with its TTL.
    ///
    /// # Errors
    /// `Request` if other clients use another limit, or if the prefix contains other data. Otherwise as
    /// [`super::lock::Lock::acquire`].
    pub async fn acquire(&self, patience: Option<Duration>) -> Result<Option<Place>> {
        self.acquire_unless(patience, std::future::pending()).await
    }

    /// As [`Semaphore::acquire`], but also returns `None` as soon as `called_off` is ready.
    ///
    /// # Errors
    /// As [`Semaphore::acquire`].
    pub async fn acquire_unless(
        &self,
        patience: Option<Duration>,
        called_off: impl Future<Output = ()>,
    ) -> Result<Option<Place>> {
        let http = &self.slots.http;
        let contest = Contest { http, session: &self.session, end: patience.map(|patience| http.now() + patience) };
        let key = |session: Uuid| self.slots.key(&session.to_string());
        let won = contest.win(called_off, key, |session| self.take(session, &contest)).await?;
        Ok(won.map(|(keeper, Taken { fence })| Place { slots: self.slots.with(http.another().into()), fence, keeper }))
    }

    /// Gives a place to a session. It is safe to repeat this.
    async fn take(&self, session: Uuid, contest: &Contest<'_>) -> Result<Option<Taken>> {
        let slots = &self.slots;
        let session_id = session.to_string();
        let taken = || {
            Error::Request(format!(
                "another session holds {}, which bears the name of this one",
                slots.key(&session_id)
            ))
        };
        let mut fence = self.contend(session, contest).await?.ok_or_else(taken)?.fence;
        let (mut index, mut refused) = (0, None);
        loop {
            let wait = contest.left().min(limits::LOCK_TURN);
            let state = match slots.find(index, wait).await {
                Ok((state, next)) => {
                    index = next;
                    state
                }
                Err(error) => {
                    contest.wait_out(error).await?;
                    continue;
                }
            };
            // Somebody has deleted the key. A place without it counts for nobody.
            if !state.contenders.contains(&session_id) {
                match self.contend(session, contest).await? {
                    _ if contest.left().is_zero() => return Ok(None),
                    Some(taken) => fence = taken.fence,
                    // A lock-delay runs, or the session has ended.
                    None => slots.http.world().sleep(limits::LOCK_RETRY).await,
                }
                index = 0;
                continue;
            }
            if state.holders.holders.contains_key(&session_id) {
                return Ok(Some(Taken { fence }));
            }
            if state.holders.holders.len() < slots.limit {
                index = 0;
                let mut holders = state.holders;
                holders.holders.insert(session_id.clone(), true);
                match slots.write(&holders, state.modified).await {
                    Ok(true) => return Ok(Some(Taken { fence })),
                    // Another client has changed the list.
                    Ok(false) if refused.replace(state.modified) != Some(state.modified) => {}
                    // Nobody has, so the places are delayed (G1.8).
                    Ok(false) if contest.left().is_zero() => return Ok(None),
                    Ok(false) => slots.http.world().sleep(limits::LOCK_RETRY).await,
                    Err(error) => contest.wait_out(error).await?,
                }
            } else if contest.left().is_zero() {
                return Ok(None);
            }
        }
    }

    /// Locks the session's own key, if it can.
    async fn contend(&self, session: Uuid, contest: &Contest<'_>) -> Result<Option<Taken>> {
        let (http, key) = (&self.slots.http, self.slots.key(&session.to_string()));
        let when = When::Acquire(session.to_string());
        let options = PutOptions { flags: SEMAPHORE_FLAGS, when, ..PutOptions::default() };
        let put = || http.kv_put_fenced(&key, Bytes::new(), &options);
        let (is_locked, fence) = persist(http.world(), contest.last_try(), put).await?;
        Ok(is_locked.then_some(Taken { fence }))
    }

    /// Deletes PREFIX/.lock if nobody holds the semaphore. Otherwise returns `false`.
    ///
    /// # Errors
    /// As [`Http::kv_delete`].
    pub async fn remove(&self) -> Result<bool> {
        let (state, _) = self.slots.find(0, Duration::ZERO).await?;
        match state.modified {
            _ if !state.holders.holders.is_empty() => Ok(false),
            0 => Ok(true),
            modified => {
                let (http, key) = (&self.slots.http, self.slots.key(LOCK));
                http.kv_delete(&key, &Delete::Unchanged(modified), None, None).await
            }
        }
    }
}

struct Taken {
    fence: Option<u64>,
}

/// The name of the key that lists the holders.
const LOCK: &str = ".lock";

impl Slots {
    /// The same places, by another client.
    fn with(&self, http: Arc<Http>) -> Slots {
        Slots { http, prefix: self.prefix.clone(), limit: self.limit }
    }

    fn key(&self, name: &str) -> String {
        format!("{}/{name}", self.prefix)
    }

    /// Waits for a change after `index`. Returns the semaphore, and the index for the next wait.
    async fn find(&self, index: u64, wait: Duration) -> Result<(SemaphoreState, u64)> {
        let response = self.http.kv_list(&self.key(""), &beyond(index, wait)).await?;
        let index = next_index(index, &response);
        self.read(&response.data).map(|state| (state, index))
    }

    fn read(&self, pairs: &[Pair]) -> Result<SemaphoreState> {
        let lock = self.key(LOCK);
        let pair = pairs.iter().find(|pair| pair.key == lock);
        let mut holders = pair.map_or_else(|| Ok(SemaphoreHolders::default()), |pair| self.decode(pair))?;
        holders.limit = self.limit;
        let holds = |pair: &&Pair| pair.session.as_ref().is_some_and(|session| pair.key == self.key(session));
        let contenders: Vec<String> = pairs.iter().filter(holds).filter_map(|pair| pair.session.clone()).collect();
        holders.holders.retain(|session, _| contenders.contains(session));
        Ok(SemaphoreState { holders, modified: pair.map_or(0, |pair| pair.modify_index), contenders })
    }

    fn decode(&self, pair: &Pair) -> Result<SemaphoreHolders> {
        let wrong = |what: String| Error::Request(format!("{} {what}", pair.key));
        match pair.flags {
            SEMAPHORE_FLAGS => {}
            LOCK_FLAGS => {
                return Err(wrong(format!("is used by a lock, which one may hold (lock -n=1), not {}", self.limit)));
            }
            _ => {
                let reason = "is not a semaphore: the key contains other data. Choose another name, or delete the key if nobody needs it";
                return Err(wrong(reason.into()));
            }
        }
        if pair.value.is_empty() {
            return Ok(SemaphoreHolders::default());
        }
        let holders: SemaphoreHolders =
            serde_json::from_slice(&pair.value).map_err(|e| wrong(format!("does not say who holds it: {e}")))?;
        if holders.limit != self.limit {
            let (theirs, ours) = (holders.limit, self.limit);
            return Err(wrong(format!(
                "is held by up to {theirs}, not {ours}: all who use it must agree on the number"
            )));
        }
        Ok(holders)
    }

    async fn write(&self, holders: &SemaphoreHolders, modified: u64) -> Result<bool> {
        let value = serde_json::to_vec(holders).map_err(|e| Error::Bug(format!("a map has no JSON: {e}")))?;
        let options = PutOptions { flags: SEMAPHORE_FLAGS, when: When::Unchanged(modified), ..PutOptions::default() };
        self.http.kv_put(&self.key(LOCK), value.into(), &options).await
    }

    /// Gives up the place of a session. Returns `false` if it was not among the holders.
    async fn leave(&self, session: &str) -> Result<bool> {
        let (mut state, _) = self.find(0, Duration::ZERO).await?;
        // The release frees the place. Any other step would only revoke it, until the end of the lease.
        let key = self.key(session);
        let options =
            PutOptions { flags: SEMAPHORE_FLAGS, when: When::Release(session.into(), None), ..PutOptions::default() };
        self.http.kv_put(&key, Bytes::new(), &options).await?;
        self.http.kv_delete(&key, &Delete::Key, None, None).await?;
        let was_holder = state.holders.holders.remove(session).is_some();
        if was_holder {
            // If another client has changed the list, the next one to write it drops this session.
            self.write(&state.holders, state.modified).await?;
        }
        Ok(was_holder)
    }
}

impl Place {
    /// The fence of the holder's own key. Consul has none.
    pub fn fence(&self) -> Option<u64> {
        self.fence
    }

    /// The holder's own key.
    pub fn key(&self) -> String {
        self.slots.key(&self.keeper.session().to_string())
    }

    /// The keeper of the session that holds the place.
    pub fn keeper(&self) -> &Keeper {
        &self.keeper
    }

    /// How long this client holds the place, if no renewal extends the lease. `None` if the place is lost.
    pub fn until(&self) -> Option<Instant> {
        self.keeper.until()
    }

    /// The place as a condition for writes ([`PutOptions::under`]).
    pub fn under(&self) -> Option<Under> {
        self.fence.map(|fence| Under { lock: self.key(), fence })
    }

    /// Waits until the place is lost, as [`super::lock::Guard::lost`] does.
    pub async fn lost(&self) -> Loss {
        tokio::select! {
            biased;
            loss = self.keeper.lost() => loss,
            loss = self.monitor() => loss,
        }
    }

    async fn monitor(&self) -> Loss {
        let world = self.slots.http.world();
        let session_id = self.keeper.session().to_string();
        let (mut index, mut refused) = (0, None);
        loop {
            let left = self.until().map_or(Duration::ZERO, |until| until.since(world.clock.now()));
            // The keeper deals with an agent that does not respond.
            match world.timeout(left, self.slots.find(index, left / 2)).await {
                Some(Ok((state, _))) if !state.contenders.contains(&session_id) => {
                    return Loss::Taken(format!(
                        "{} was released or may no longer be read, or the session was ended",
                        self.key()
                    ));
                }
                Some(Ok((state, _))) if !state.holders.holders.contains_key(&session_id) => {
                    return Loss::Taken(format!(
                        "{} does not count it among the holders any more",
                        self.slots.key(LOCK)
                    ));
                }
                Some(Ok((_, next))) => (index, refused) = (next, None),
                Some(Err(error)) if error.is_permission_denied() => {
                    index = 0;
                    if !outlasts_refusal(world, &mut refused).await {
                        return Loss::Taken(format!("{} cannot be watched: {error}", self.key()));
                    }
                }
                Some(Err(error)) if !error.may_pass() => return Loss::Taken(error.to_string()),
                Some(Err(_)) | None => world.sleep(limits::LOCK_RETRY).await,
            }
        }
    }

    /// Asks the servers whether this session is among the holders.
    ///
    /// # Errors
    /// As [`Http::send`].
    pub async fn is_held(&self) -> Result<bool> {
        let world = self.slots.http.world();
        let find = || async {
            match self.slots.find(0, Duration::ZERO).await {
                Err(Error::Retry(_)) => self.slots.with(self.keeper.http().clone()).find(0, Duration::ZERO).await,
                state => state,
            }
        };
        let read = persist(world, world.clock.now() + limits::LOCK_FAREWELL, find);
        Ok(read.await?.0.holders.holders.contains_key(&self.keeper.session().to_string()))
    }

    /// Releases the place, deletes the holder's key and ends the session. Returns `false` if the place was already
    /// lost, or if a request had to be repeated.
    ///
    /// # Errors
    /// As [`Http::send`]. The place becomes free when its lease ends.
    pub async fn release(self) -> Result<bool> {
        let session = self.keeper.session().to_string();
        let (world, slots) = (self.slots.http.world(), self.slots.with(self.keeper.http().clone()));
        let end = world.clock.now() + limits::LOCK_FAREWELL;
        let released = persist(world, end, || slots.leave(&session)).await;
        // If this fails, the session ends with its TTL.
        let _ = self.keeper.end().await;
        released
    }
}
