//! A cache of responses for requests with `?cached`.
//!
//! A response stays in the cache as long as clients request it from time to time. Meanwhile a blocking query at a
//! server keeps it up to date. So clients get it at once, and also when no server responds. `Age` says how old it can
//! be. Responses without an index cannot be waited for, and are read again every few seconds.
//!
//! Only requests with `?cached` get responses from the cache.

use std::sync::{Arc, Weak};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http::header::{AGE, CACHE_CONTROL};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Response, response};
use http_body_util::BodyExt;
use quorate_base::probe;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use super::read_key::{ReadKey, index_of, read_key, with};
use super::{ForwardedBody, Forwarder};
use crate::error::{Error, Result};
use crate::limits;
use crate::limits::MIB;
use crate::lru::LruCache;
use crate::opaque::{Opaque, WeakOpaque};
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::{FaultPoint, Instant, Task};

/// Responses that a client agent caches for `?cached`. The least recently used response is evicted.
const CACHED_RESPONSES: usize = 1_000;
/// A larger response is not cached.
const CACHED_RESPONSE_BYTES: usize = 4 * MIB;
/// A cached response is evicted after this time without a request, unless no server can be reached.
const CACHE_IDLE_TTL: Duration = Duration::from_secs(10 * 60);
/// Timeout of the blocking query that keeps a cached response up to date.
const CACHE_BLOCKING_WAIT: Duration = Duration::from_secs(60);
/// How often a cached response is read again if its endpoint has no blocking queries.
const CACHE_POLL: Duration = Duration::from_secs(10);

/// Whether the response was in the cache: `HIT` or `MISS`.
const X_CACHE: HeaderName = HeaderName::from_static("x-cache");

/// Parameters that do not change what is asked.
const NOT_IN_KEY: [&str; 3] = ["cached", "index", "wait"];

/// The cached responses of this host.
pub struct ResponseCache {
    inner: Arc<ResponseCacheInner>,
}

struct ResponseCacheInner {
    /// Only the request of a client counts as a use. The task that refreshes an entry must not save it from eviction.
    entries: Mutex<LruCache<ReadKey, ResponseCacheEntry>>,
    /// One permit for each KiB.
    capacity: Arc<Semaphore>,
}

/// A response in the cache, or one that is being read.
struct ResponseCacheEntry {
    known: watch::Receiver<CacheEntryState>,
    /// When a client last requested it.
    requested_at: Instant,
    /// The forwarder that has read it. A datacenter that was built anew gets a new one, which must not use this entry.
    forwarder: WeakOpaque<super::ForwarderInner>,
    /// See [`Forwarder::generation`].
    generation: u64,
    refresher: Task<()>,
}

impl ResponseCacheEntry {
    fn is_from(&self, forwarder: &Forwarder, generation: u64) -> bool {
        self.forwarder.points_to(&forwarder.inner) && self.generation == generation
    }
}

impl Drop for ResponseCacheEntry {
    fn drop(&mut self) {
        self.refresher.abort();
    }
}

/// What the cache knows about a read.
#[derive(Clone, Default)]
enum CacheEntryState {
    /// No server has responded yet.
    #[default]
    Nothing,
    /// The newest response, and since when no server has confirmed it.
    Cached(Arc<CachedResponse>, Option<Instant>),
    /// The error of a server, or of the connection. It is not cached.
    Failed(Result<Arc<CachedResponse>>),
    /// The response is too large for the cache.
    TooLarge,
}

impl CacheEntryState {
    /// Whether this state ends the wait of a client that has seen `index`. `first_body` remembers the first body of the
    /// wait, because other permissions change a response without raising its index.
    fn ends_wait(&self, index: u64, first_body: &mut Option<Bytes>) -> bool {
        match self {
            CacheEntryState::Nothing => false,
            CacheEntryState::Cached(response, _) => {
                index == 0
                    || response.index > index
                    || *first_body.get_or_insert_with(|| response.body.clone()) != response.body
            }
            CacheEntryState::Failed(_) | CacheEntryState::TooLarge => true,
        }
    }
}

/// The response that was in the cache when a request arrived.
struct CacheHit {
    response: Arc<CachedResponse>,
    unconfirmed_since: Option<Instant>,
}

impl CacheHit {
    fn age(&self, forwarder: &Forwarder) -> Duration {
        self.response.age(self.unconfirmed_since, forwarder)
    }
}

struct CachedResponse {
    head: response::Parts,
    body: Bytes,
    index: u64,
    /// When its request was sent.
    requested_at: Instant,
    /// The share of [`ResponseCacheInner::capacity`]. A refusal has none, because it is not cached.
    _permits: Vec<OwnedSemaphorePermit>,
}

/// How old a response may be, from `Cache-Control`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CacheAgeLimits {
    /// The largest age. Zero means that a server must respond.
    max: Option<Duration>,
    /// The largest age if no server responds.
    without_server: Option<Duration>,
}

impl CacheAgeLimits {
    /// Reads the header of a request.
    ///
    /// # Errors
    /// [`Error::Request`] if a number of seconds is invalid.
    pub fn from_headers(headers: &HeaderMap) -> Result<CacheAgeLimits> {
        let mut age = CacheAgeLimits::default();
        let texts = headers.get_all(CACHE_CONTROL).iter().filter_map(|value| value.to_str().ok());
        for word in texts.flat_map(|text| text.split([',', ' '])).filter(|word| !word.is_empty()) {
            let (name, value) = word.split_once('=').unwrap_or((word, ""));
            let seconds = || {
                let seconds = value.trim_matches('"').parse().map(Duration::from_secs);
                let text = || format!("Invalid Cache-Control: {name} needs a number of seconds, not {value:?}");
                seconds.map(Some).map_err(|_| Error::Request(text()))
            };
            match name.to_ascii_lowercase().as_str() {
                "max-age" => age.max = seconds()?,
                "stale-if-error" => age.without_server = seconds()?,
                "must-revalidate" | "no-cache" => age.max = Some(Duration::ZERO),
                _ => {}
            }
        }
        Ok(age)
    }
}

impl ResponseCache {
    /// An empty cache for so many KiB.
    pub fn with_capacity(kib: usize) -> ResponseCache {
        let (entries, capacity) = (Mutex::new(LruCache::counting(CACHED_RESPONSES)), Arc::new(Semaphore::new(kib)));
        ResponseCache { inner: Arc::new(ResponseCacheInner { entries, capacity }) }
    }

    /// Drops all responses. Queries that wait for one go to a server.
    pub fn clear(&self) {
        let evicted = std::mem::replace(&mut *self.inner.entries(), LruCache::counting(CACHED_RESPONSES));
        drop(evicted);
    }

    /// Responds from the cache, or asks a server. With an index, it waits for a newer response, but not longer than
    /// `wait`.
    ///
    /// # Errors
    /// Those of [`Forwarder::send`].
    pub async fn serve(
        &self,
        forwarder: &Forwarder,
        mut head: Parts,
        age: CacheAgeLimits,
        (mut index, wait): (u64, Duration),
    ) -> Result<Response<Body>> {
        loop {
            let generation = forwarder.generation();
            tokio::select! {
                biased;
                () = forwarder.generation_ended(generation) => {}
                response = self.respond(forwarder, &head, age, index, wait) => return response,
            }
            probe!("the servers' data is replaced during a cached query");
            // The client's index is one of the replaced data, so any response is newer.
            index = 0;
            head = with(&head, "index=0").unwrap_or(head);
        }
    }

    /// One attempt of [`Self::serve`], within one generation of the servers' data.
    async fn respond(
        &self,
        forwarder: &Forwarder,
        head: &Parts,
        age_limits: CacheAgeLimits,
        index: u64,
        wait: Duration,
    ) -> Result<Response<Body>> {
        let deadline = forwarder.now() + wait;
        let mut known = self.inner.follow(forwarder, head);
        let hit = match &*known.borrow() {
            CacheEntryState::Cached(response, since) => {
                Some(CacheHit { response: response.clone(), unconfirmed_since: *since })
            }
            _ => None,
        };

        // A server must respond if the client says so, or if the cached response is too old for it.
        if let Some(max_age) = age_limits.max
            && (max_age.is_zero() || hit.as_ref().is_some_and(|hit| hit.age(forwarder) > max_age))
        {
            return revalidate(forwarder, head, age_limits, hit.as_ref()).await;
        }

        // Wait for a response that is new to the client. The wait fails if the entry is evicted.
        let mut first_body = None;
        let waiting = async { known.wait_for(|state| state.ends_wait(index, &mut first_body)).await.is_err() };
        let is_evicted = forwarder.world().timeout(deadline.since(forwarder.now()), waiting).await == Some(true);
        if is_evicted {
            // Send the rest of the wait to a server. If the client got the unchanged response instead, it would ask
            // again at once, and its new entry would evict that of another waiting client.
            let remaining_ms = deadline.since(forwarder.now()).as_millis().max(1);
            let request = with(head, &format!("wait={remaining_ms}ms")).unwrap_or_else(|| head.clone());
            return forwarder.send(request, ForwardedBody::nothing()).await.map(missed);
        }

        // After the wait, the newest response counts, even if it has not changed.
        let newest = known.borrow().clone();
        match newest {
            CacheEntryState::Cached(response, unconfirmed_since) => {
                let age = if hit.is_some() { Some(response.age(unconfirmed_since, forwarder)) } else { None };
                Ok(response.to_response(age))
            }
            CacheEntryState::Failed(refusal) => refusal.map(|refusal| refusal.to_response(None)),
            CacheEntryState::Nothing | CacheEntryState::TooLarge => {
                forwarder.send(head.clone(), ForwardedBody::nothing()).await.map(missed)
            }
        }
    }
}

/// Sends the request to a server. If that fails, the cached response serves as far as `stale-if-error` allows.
async fn revalidate(
    forwarder: &Forwarder,
    head: &Parts,
    age_limits: CacheAgeLimits,
    hit: Option<&CacheHit>,
) -> Result<Response<Body>> {
    let fresh = forwarder.send(head.clone(), ForwardedBody::nothing()).await;
    let has_failed = fresh.as_ref().map_or(true, |fresh| fresh.status().is_server_error());
    let age = hit.map(|hit| hit.age(forwarder));
    let serves_stale = has_failed && age.zip(age_limits.without_server).is_some_and(|(age, max_age)| age <= max_age);
    probe!(serves_stale, "stale-if-error answers from the cache");
    match hit {
        Some(hit) if serves_stale => Ok(hit.response.to_response(age)),
        _ => fresh.map(missed),
    }
}

impl ResponseCacheInner {
    fn entries(&self) -> MutexGuard<'_, LruCache<ReadKey, ResponseCacheEntry>> {
        self.entries.locked()
    }

    /// What the cache knows about a read. If the read is new, a task begins to keep its response up to date.
    fn follow(self: &Arc<Self>, forwarder: &Forwarder, head: &Parts) -> watch::Receiver<CacheEntryState> {
        let key = read_key(head, &NOT_IN_KEY);
        let mut entries = self.entries();
        let (weak, generation) = (Opaque::downgrade(&forwarder.inner), forwarder.generation());
        if let Some(entry) = entries.get(&key).filter(|entry| entry.is_from(forwarder, generation)) {
            entry.requested_at = forwarder.now();
            return entry.known.clone();
        }
        let (send, known) = watch::channel(CacheEntryState::Nothing);
        let refresher = forwarder.world().spawn(refresh_task(
            Arc::downgrade(self),
            forwarder.clone(),
            (key.clone(), generation),
            head.clone(),
            send,
        ));
        let entry = ResponseCacheEntry {
            known: known.clone(),
            requested_at: forwarder.now(),
            forwarder: weak,
            generation,
            refresher,
        };
        entries.insert(key, entry, 0);
        known
    }

    /// Whether a client has asked recently.
    fn is_wanted(&self, key: &ReadKey, now: Instant) -> bool {
        self.entries().peek(key).is_some_and(|entry| now.since(entry.requested_at) < CACHE_IDLE_TTL)
    }
}

/// Keeps the response of an entry up to date, and removes the entry when the refreshing or the generation ends.
async fn refresh_task(
    inner: Weak<ResponseCacheInner>,
    forwarder: Forwarder,
    (key, generation): (ReadKey, u64),
    head: Parts,
    known: watch::Sender<CacheEntryState>,
) {
    tokio::select! {
        biased;
        () = forwarder.generation_ended(generation) => {}
        () = refresh(&inner, &forwarder, &key, &head, &known) => {}
    }
    if let Some(inner) = inner.upgrade() {
        let mut entries = inner.entries();
        // Dropping the entry also ends this task.
        if entries.peek(&key).is_some_and(|entry| entry.is_from(&forwarder, generation)) {
            entries.remove(&key);
        }
    }
}

/// Keeps a response up to date until clients no longer request it, or a server refuses it.
async fn refresh(
    inner: &Weak<ResponseCacheInner>,
    forwarder: &Forwarder,
    key: &ReadKey,
    head: &Parts,
    known: &watch::Sender<CacheEntryState>,
) {
    // After a failure or an outage the query does not wait, to notice soon when a server responds again.
    let mut index = 0;
    while let Some(cache) = inner.upgrade() {
        // A response that nobody requests is given up, but not while the servers fail.
        let is_unconfirmed = matches!(&*known.borrow(), CacheEntryState::Cached(_, Some(_)));
        if !is_unconfirmed && !cache.is_wanted(key, forwarder.now()) {
            break;
        }
        // This task must not keep the cache alive while it waits.
        let capacity = cache.capacity.clone();
        drop(cache);

        // Send a blocking query. The end of an outage cancels it.
        let wait = CACHE_BLOCKING_WAIT.as_secs();
        let Some(request) = with(head, &format!("index={index}&wait={wait}s")) else { break };
        let before = known.borrow().clone();
        let result = tokio::select! {
            biased;
            () = wait_for_recovery(forwarder, &before, index) => {
                probe!("a cached answer is read again after an outage");
                index = 0;
                continue;
            }
            result = read(forwarder, &capacity, request) => result,
        };

        let Some(next) = publish_result(forwarder, known, result, before, index) else { break };
        index = next.index;
        forwarder.world().sleep(next.pause).await;
    }
}

/// Returns when an outage has ended since the cached response was requested. Never returns for a query that does not wait.
async fn wait_for_recovery(forwarder: &Forwarder, state: &CacheEntryState, index: u64) {
    match state {
        CacheEntryState::Cached(response, _) if index > 0 => {
            forwarder.inner.health.recovered_since(response.requested_at).await
        }
        _ => std::future::pending().await,
    }
}

/// The next query of [`refresh`].
struct NextQuery {
    /// Zero if the query must not wait.
    index: u64,
    /// The pause before it.
    pause: Duration,
}

/// Gives the clients the result of the query that had `index`. Returns `None` if the refreshing ends.
fn publish_result(
    forwarder: &Forwarder,
    known: &watch::Sender<CacheEntryState>,
    result: CacheEntryState,
    before: CacheEntryState,
    index: u64,
) -> Option<NextQuery> {
    match (result, before) {
        (CacheEntryState::Cached(response, unconfirmed_since), _) => {
            // An index of 1 means that a query cannot wait for this response, so it is polled.
            let next = if response.index > 1 {
                NextQuery { index: response.index, pause: Duration::ZERO }
            } else {
                NextQuery { index: 0, pause: CACHE_POLL }
            };
            known.send_replace(CacheEntryState::Cached(response, unconfirmed_since));
            Some(next)
        }
        // After a failure of the connection or of a server, the old response stays, and begins to age.
        (CacheEntryState::Failed(failure), CacheEntryState::Cached(response, unconfirmed_since))
            if failure.as_ref().map_or(true, |refusal| refusal.is_transient()) =>
        {
            probe!("a cached answer outlasts a failed refresh");
            known.send_replace(CacheEntryState::Cached(response, unconfirmed_since.or(Some(forwarder.now()))));
            Some(NextQuery { index: 0, pause: limits::SYNC_RETRY })
        }
        // The entry stays for a while, so that its clients go straight to a server.
        (CacheEntryState::TooLarge, _) => {
            known.send_replace(CacheEntryState::TooLarge);
            Some(NextQuery { index, pause: CACHE_IDLE_TTL })
        }
        (failed, _) => {
            known.send_replace(failed);
            None
        }
    }
}

/// Sends one query, and buffers its response. `TooLarge` also if the cache has no capacity left for it.
async fn read(forwarder: &Forwarder, capacity: &Arc<Semaphore>, request: Parts) -> CacheEntryState {
    let requested_at = forwarder.now();
    let (head, mut frames) = match forwarder.send(request, ForwardedBody::nothing()).await {
        Ok(response) => response.into_parts(),
        Err(error) => return CacheEntryState::Failed(Err(error)),
    };
    // All entries can be read at once, so a response takes its capacity while it arrives.
    let (is_success, mut body, mut permits, mut kib) = (head.status.is_success(), Vec::new(), Vec::new(), 0);
    while let Some(frame) = frames.frame().await {
        match frame {
            Ok(frame) => body.extend_from_slice(&frame.into_data().unwrap_or_default()),
            Err(error) => {
                return CacheEntryState::Failed(Err(Error::Retry(format!(
                    "the answer of a server was cut off: {error}"
                ))));
            }
        }
        if body.len() > CACHED_RESPONSE_BYTES {
            return CacheEntryState::TooLarge;
        }
        // One permit for each KiB that the body has begun, less the `kib` permits that it already holds.
        let more = u32::try_from(body.len() / 1024 + 1).unwrap_or(u32::MAX) - kib;
        if is_success && more > 0 {
            let Ok(permit) = capacity.clone().try_acquire_many_owned(more) else { return CacheEntryState::TooLarge };
            permits.push(permit);
            kib += more;
        }
    }
    if let Err(error) = forwarder.world().fault_point(FaultPoint::CacheRefresh).await {
        return CacheEntryState::Failed(Err(error));
    }
    let index = index_of(&head.headers).unwrap_or(0);
    debug_assert!(
        !is_success || permits.iter().map(OwnedSemaphorePermit::num_permits).sum::<usize>() * 1024 >= body.len(),
        "a cached answer is not charged"
    );
    let response =
        Arc::new(CachedResponse { head, body: body.into_boxed_slice().into(), index, requested_at, _permits: permits });
    if is_success { CacheEntryState::Cached(response, None) } else { CacheEntryState::Failed(Ok(response)) }
}

impl CachedResponse {
    /// Whether another server or a later attempt may give a better response.
    fn is_transient(&self) -> bool {
        self.head.status.is_server_error()
    }

    /// How long ago the response was last known to be the newest. Zero while a blocking query keeps it up to date.
    fn age(&self, unconfirmed_since: Option<Instant>, forwarder: &Forwarder) -> Duration {
        let (now, health) = (forwarder.now(), &forwarder.inner.health);
        // A query fails only long after its server was cut off from the leader, and the probes show that sooner. This
        // is read before the recovery below, because the outage can end in between.
        let leaderless = health.leaderless_since(now);
        // No query vouches for the response if it has no index to wait for, or if an outage has ended since its
        // request: a probe can succeed before the query does.
        let unwatched = (self.index <= 1 || health.has_recovered_since(self.requested_at)).then_some(self.requested_at);
        let since = [unconfirmed_since, unwatched, leaderless].into_iter().flatten().min();
        since.map_or(Duration::ZERO, |since| now.since(since))
    }

    /// A copy for a client. `age` is `None` if the response was not in the cache.
    fn to_response(&self, age: Option<Duration>) -> Response<Body> {
        debug_assert!(age.is_none() || self.head.status.is_success(), "a refusal was cached");
        let mut response = Response::from_parts(self.head.clone(), Body::from(self.body.clone()));
        match age {
            None => missed(response),
            Some(age) => {
                response.headers_mut().insert(X_CACHE, HeaderValue::from_static("HIT"));
                response.headers_mut().insert(AGE, age.as_secs().into());
                response
            }
        }
    }
}

fn missed(mut response: Response<Body>) -> Response<Body> {
    response.headers_mut().insert(X_CACHE, HeaderValue::from_static("MISS"));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from_headers(text: &'static str) -> Result<CacheAgeLimits> {
        CacheAgeLimits::from_headers(&HeaderMap::from_iter([(CACHE_CONTROL, HeaderValue::from_static(text))]))
    }

    #[test]
    fn cache_control_is_read_with_commas_and_without() {
        let seconds = |max: Option<u64>, without: Option<u64>| {
            let seconds = |number: Option<u64>| number.map(Duration::from_secs);
            Ok(CacheAgeLimits { max: seconds(max), without_server: seconds(without) })
        };
        assert_eq!(CacheAgeLimits::from_headers(&HeaderMap::new()), seconds(None, None));
        assert_eq!(from_headers("max-age=30"), seconds(Some(30), None));
        assert_eq!(from_headers("max-age=30 stale-if-error=259200"), seconds(Some(30), Some(259_200)));
        assert_eq!(from_headers("Must-Revalidate, stale-if-error=9"), seconds(Some(0), Some(9)));
        assert_eq!(from_headers("no-cache,private"), seconds(Some(0), None));
        assert!(from_headers("max-age=soon").is_err() && from_headers("max-age=-1").is_err());
    }
}
