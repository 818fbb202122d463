//! Caches the permissions of tokens on a client agent, and applies `acl.down_policy` if no server resolves them in
//! time.
//!
//! One task at a time resolves a token. Requests wait for it only during its first moments, so silent servers do not
//! delay one request after the other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use quorate_base::probe;
use quorate_base::probe::expensive_check;
use tokio::sync::watch;

use crate::acl::{AccessLevel, AclRules, DownPolicy, Permissions, TokenBearer, TokenResolution, UnknownToken};
use crate::budget::NodeMemory;
use crate::error::{Error, Result};
use crate::store::AccessError;
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::{FaultPoint, Instant, World};
use crate::{busy, limits};

/// The rules of the tokens that other nodes have resolved take at most `limits.memory` divided by this number.
const PERMISSIONS_MEMORY_DIVISOR: u64 = 16;
/// With the down policy `extend-cache`: how long a request waits for a cached token to be refreshed, before it uses the
/// expired cache entry.
const TOKEN_REFRESH_WAIT: Duration = Duration::from_millis(500);
/// Total timeout for resolving a token, across all servers.
const TOKEN_RESOLVE_TIMEOUT: Duration = Duration::from_secs(15);

type ResolutionResult = Result<TokenResolution>;

pub(super) struct TokenCache {
    world: World,
    ttl: Duration,
    down_policy: DownPolicy,
    async_cache: bool,
    tables: Mutex<TokenCacheTables>,
}

/// Both maps are by secret.
#[derive(Default)]
struct TokenCacheTables {
    /// The last response, with the time of its request. That a token is unknown counts only while no server responds,
    /// because the token can be created at any moment.
    cached: BTreeMap<String, (Instant, TokenResolution)>,
    /// The secrets of `cached` in the order of eviction: whether the token is known, and the time. Unknown tokens go first,
    /// so that wrong secrets cannot push out what an outage needs.
    eviction: BTreeSet<(bool, Instant, String)>,
    /// The memory of the rules in `cached`.
    bytes: usize,
    pending: BTreeMap<String, PendingTokenLookup>,
    /// The forwarder's generation, which rises when the servers' data is replaced, and since when this cache knows it.
    generation: (u64, Instant),
}

#[derive(Clone)]
struct PendingTokenLookup {
    started: Instant,
    result: watch::Receiver<Option<ResolutionResult>>,
}

impl super::ProtocolContext {
    /// `acl.down_policy`, as the configuration names it.
    pub fn down_policy(&self) -> &'static str {
        match self.token_cache.down_policy {
            DownPolicy::Allow => "allow",
            DownPolicy::Deny => "deny",
            DownPolicy::Extend if self.token_cache.async_cache => "async-cache",
            DownPolicy::Extend => "extend-cache",
        }
    }
}

impl TokenCache {
    pub fn new(world: &World, (ttl, down_policy): (Duration, DownPolicy), async_cache: bool) -> Arc<TokenCache> {
        Arc::new(TokenCache { world: world.clone(), ttl, down_policy, async_cache, tables: Mutex::default() })
    }

    /// The permissions of a token. `resolve` asks the servers.
    ///
    /// # Errors
    /// No token has this secret, or no server responds and the down policy needs a cached response.
    pub async fn permissions<F, R>(
        self: &Arc<Self>,
        secret: &str,
        resolve: impl FnOnce() -> F,
    ) -> Result<Permissions, AccessError>
    where
        F: Future<Output = Result<R>> + Send + 'static,
        R: Into<TokenResolution>,
    {
        Ok(self.resolve(secret, resolve).await?.ok_or(UnknownToken)?)
    }

    /// The permissions of a token, or `None` if no token has the secret. They come from the cache within the TTL, or
    /// else from the servers by `resolve`, or else from the down policy.
    pub async fn resolve<F, R>(
        self: &Arc<Self>,
        secret: &str,
        resolve: impl FnOnce() -> F,
    ) -> Result<Option<Permissions>>
    where
        F: Future<Output = Result<R>> + Send + 'static,
        R: Into<TokenResolution>,
    {
        let now = self.world.clock.now();
        let cached = self.cached(secret).map(|(since, resolution)| (since, resolution.permissions));
        let fresh = cached.as_ref().filter(|(since, _)| now.since(*since) < self.ttl).and_then(|it| it.1.clone());
        // Choose how long to wait for the servers. `Some((_, Some(_)))` is a known token whose entry has expired.
        let wait = match (self.down_policy, &cached) {
            // All is denied only because the primary datacenter was down. It can be back at any moment, so ask again.
            _ if fresh.as_ref().is_some_and(Permissions::is_unconfirmed) => TOKEN_REFRESH_WAIT,
            _ if fresh.is_some() => return Ok(fresh),
            (DownPolicy::Extend, Some((_, Some(_)))) if self.async_cache => Duration::ZERO,
            (DownPolicy::Extend, Some((_, Some(_)))) => TOKEN_REFRESH_WAIT,
            (DownPolicy::Extend, None) => limits::LEADER_WAIT,
            _ => limits::DOWN_POLICY_WAIT,
        };
        let PendingTokenLookup { started, mut result } = self.lookup(secret, resolve)?;
        let done = async { result.wait_for(Option::is_some).await.ok().and_then(|done| done.clone()) };
        // The wait counts from the start of the lookup, which an earlier request may have begun.
        let left = wait.saturating_sub(now.since(started));
        let resolved = if left.is_zero() { None } else { self.world.timeout(left, done).await.flatten() };
        probe!(resolved.is_none() && !left.is_zero(), "no server resolves a token in time");
        probe!(wait.is_zero(), "a token is refreshed behind its cached answer");
        // If no server has responded in time and the cache has nothing fresh, the down policy decides.
        Ok(match (resolved.unwrap_or_else(|| Err(timed_out())), self.down_policy) {
            (Ok(resolution), _) => resolution.permissions,
            (Err(_), _) if fresh.is_some() => fresh,
            (Err(_), DownPolicy::Allow) => Some(Permissions::everything()),
            (Err(_), DownPolicy::Deny) => {
                Some(Permissions::new(TokenBearer::Anonymous, AclRules::default(), AccessLevel::Deny))
            }
            // Use the expired entry. Without one the error is `Retry`, because the client's request was not executed.
            (Err(error), DownPolicy::Extend) => {
                probe!(cached.is_some(), "the down policy extends the cached rights of a token");
                self.cached(secret).ok_or_else(|| Error::Retry(error.to_string()))?.1.permissions
            }
        })
    }

    /// The last response as it counts now, with the time of its request. A token that has expired since is unknown.
    pub fn cached(&self, secret: &str) -> Option<(Instant, TokenResolution)> {
        let (since, TokenResolution { permissions, life }) = self.tables().cached.get(secret)?.clone();
        let life = life.map(|life| life.saturating_sub(self.world.clock.now().since(since)));
        Some((since, TokenResolution { permissions: permissions.filter(|_| life != Some(Duration::ZERO)), life }))
    }

    /// Forgets all permissions if the servers have been restored or replaced.
    pub fn follow(&self, generation: u64) {
        let mut tables = self.tables();
        if generation > tables.generation.0 {
            probe!(!tables.cached.is_empty(), "replaced data empties the token cache");
            tables.eviction.clear();
            tables.bytes = 0;
            (tables.cached, tables.generation) = (BTreeMap::new(), (generation, self.world.clock.now()));
        }
    }

    /// Asks again in the background.
    pub fn refresh<F: Future<Output = ResolutionResult> + Send + 'static>(
        self: &Arc<Self>,
        secret: &str,
        resolve: impl FnOnce() -> F,
    ) {
        // The next use tries again.
        let _ = self.lookup(secret, resolve);
    }

    /// Whose token this was when a server last resolved it.
    pub fn bearer(&self, secret: &str) -> Option<TokenBearer> {
        Some(self.tables().cached.get(secret)?.1.permissions.as_ref()?.bearer().clone())
    }

    /// The running lookup of a token, or a new one.
    fn lookup<F, R>(self: &Arc<Self>, secret: &str, resolve: impl FnOnce() -> F) -> Result<PendingTokenLookup>
    where
        F: Future<Output = Result<R>> + Send + 'static,
        R: Into<TokenResolution>,
    {
        let (started, mut tables) = (self.world.clock.now(), self.tables());
        if let Some(lookup) = tables.pending.get(secret) {
            debug_assert!(lookup.result.borrow().is_none(), "A4: a finished lookup answers a later request");
            probe!("a request joins the running lookup of its token");
            return Ok(lookup.clone());
        }
        // Only lookups of uncached secrets are refused, so that a flood of them cannot block the refresh of a token.
        if tables.pending.len() >= limits::CACHED_PERMISSIONS && !tables.cached.contains_key(secret) {
            let reason = "This agent is resolving too many tokens; repeat the request later";
            return Err(busy::overload(&self.world, "tokens", reason));
        }
        debug_assert_eq!(
            tables.cached.len(),
            tables.eviction.len(),
            "the order of eviction differs from the cached tokens"
        );
        debug_assert!(tables.cached.len() <= limits::CACHED_PERMISSIONS, "too many tokens are cached");
        expensive_check(|| {
            for (is_known, since, secret) in &tables.eviction {
                let cached =
                    tables.cached.get(secret).map(|(since, resolution)| (resolution.permissions.is_some(), *since));
                debug_assert!(
                    cached == Some((*is_known, *since)),
                    "a token has a wrong position in the order of eviction"
                );
                debug_assert!(*since >= tables.generation.1, "A4: cached rights outlive their generation");
            }
        });
        let (done, result) = watch::channel(None);
        let lookup = PendingTokenLookup { started, result };
        tables.pending.insert(secret.into(), lookup.clone());
        drop(tables);
        let (cache, secret, resolving) =
            (self.clone(), secret.to_owned(), resolve().map(|resolved| resolved.map(R::into)));
        // The lookup has its own task, so it fills the cache even if no request waits for it any more.
        self.world.spawn(async move {
            let resolved = cache.world.timeout(TOKEN_RESOLVE_TIMEOUT, resolving).await;
            let resolved = resolved.unwrap_or_else(|| Err(timed_out()));
            let resolved = cache.world.fault_point(FaultPoint::TokenResolution).await.and(resolved);
            let max_bytes = NodeMemory::of(&cache.world).bytes() / PERMISSIONS_MEMORY_DIVISOR;
            cache.tables().finish(secret, started, &resolved, max_bytes as usize);
            done.send_replace(Some(resolved));
        });
        Ok(lookup)
    }

    fn tables(&self) -> MutexGuard<'_, TokenCacheTables> {
        self.tables.locked()
    }
}

impl TokenCacheTables {
    /// Ends the lookup that began at `started`, caches its response, and evicts entries until the cache is within its
    /// bounds.
    fn finish(&mut self, secret: String, started: Instant, resolved: &ResolutionResult, max_bytes: usize) {
        self.pending.remove(&secret);
        // Neither an error is cached, nor the response to a lookup from before the servers' data was replaced.
        let Some(resolution) = resolved.as_ref().ok().filter(|_| started >= self.generation.1) else { return };
        if let Some((since, old)) = self.cached.insert(secret.clone(), (started, resolution.clone())) {
            self.eviction.remove(&(old.permissions.is_some(), since, secret.clone()));
            self.bytes -= footprint(&old);
        }
        self.bytes += footprint(resolution);
        self.eviction.insert((resolution.permissions.is_some(), started, secret));
        // The last entry stays, even if it alone exceeds `max_bytes`.
        while (self.cached.len() > limits::CACHED_PERMISSIONS || (self.bytes > max_bytes && self.cached.len() > 1))
            && let Some((_, _, secret)) = self.eviction.pop_first()
        {
            self.bytes -= self.cached.remove(&secret).map_or(0, |(_, old)| footprint(&old));
        }
    }
}

fn footprint(resolution: &TokenResolution) -> usize {
    resolution.permissions.as_ref().map_or(0, Permissions::footprint)
}

fn timed_out() -> Error {
    Error::Retry("No server has resolved the token in time; repeat the request".into())
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use futures_util::FutureExt;

    use super::*;
    use crate::world::real;

    fn reader() -> Permissions {
        Permissions::new(TokenBearer::Anonymous, AclRules::default(), AccessLevel::Read)
    }

    #[test]
    fn silent_servers_delay_at_most_the_first_request() {
        real::block_on(async |world| {
            for async_cache in [false, true] {
                let cache = TokenCache::new(&world, (Duration::ZERO, DownPolicy::Extend), async_cache);
                cache.permissions("t", || ready(Ok(Some(reader())))).await.unwrap();
                assert_eq!(cache.permissions("t", pending::<ResolutionResult>).now_or_never().is_some(), async_cache);
                assert_eq!(cache.permissions("t", pending::<ResolutionResult>).await.unwrap(), reader());
                assert_eq!(
                    cache.permissions("t", pending::<ResolutionResult>).now_or_never().unwrap().unwrap(),
                    reader()
                );
            }
        })
        .unwrap();
    }

    #[test]
    fn cached_rights_end_with_their_token_and_with_the_generation() {
        real::block_on(async |world| {
            let cache = TokenCache::new(&world, (Duration::from_secs(600), DownPolicy::Extend), false);
            for (secret, life) in [("expiring", Some(Duration::from_millis(20))), ("lasting", None)] {
                cache
                    .permissions(secret, || ready(Ok(TokenResolution { permissions: Some(reader()), life })))
                    .await
                    .unwrap();
            }
            world.sleep(Duration::from_millis(20)).await;
            let down = || ready(Err::<TokenResolution, _>(timed_out()));
            assert_eq!(cache.resolve("expiring", down).await, Ok(None));
            assert_eq!(cache.resolve("lasting", down).await, Ok(Some(reader())));
            cache.follow(1);
            assert!(cache.resolve("lasting", down).await.is_err());
        })
        .unwrap();
    }

    #[test]
    fn wrong_secrets_do_not_evict_a_valid_token() {
        let mut tables = TokenCacheTables::default();
        tables.finish("valid".into(), Instant(0), &Ok(Some(reader()).into()), 0);
        (0..=limits::CACHED_PERMISSIONS)
            .for_each(|number| tables.finish(number.to_string(), Instant(1), &Ok(None.into()), 0));
        assert!(tables.cached.contains_key("valid"));
        tables.finish("valid".into(), Instant(2), &Ok(Some(reader()).into()), 0);
        assert_eq!([tables.cached.len(), tables.eviction.len()], [limits::CACHED_PERMISSIONS; 2]);
    }

    #[test]
    fn tokens_with_large_rules_evict_the_oldest() {
        let rules = AclRules::one(crate::acl::AclResource::Key, &"k".repeat(10_000), AccessLevel::Read);
        let (mut tables, large) =
            (TokenCacheTables::default(), Permissions::new(TokenBearer::Anonymous, rules, AccessLevel::Deny));
        for number in 0..5 {
            tables.finish(number.to_string(), Instant(number), &Ok(Some(large.clone()).into()), 25_000);
        }
        assert_eq!(Vec::from_iter(tables.cached.keys()), ["3", "4"]);
    }
}
