//! Resolves tokens in the primary datacenter, for a server of a secondary one that gets no copy of them (D4).
//!
//! The server then acts like a client agent of the primary datacenter: it asks about each token, and caches the
//! response for `acl.token_ttl`.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;

use super::token_cache::TokenCache;
use super::{ContextSetup, remote_permissions};
use crate::acl::{DownPolicy, TokenResolution, TokenResolver};
use crate::error::{Error, Result};
use crate::limits;
use crate::secret::Secret;
use crate::wan::WeakWan;
use crate::world::{Instant, World};

struct PrimaryTokens {
    world: World,
    cache: Arc<TokenCache>,
    ttl: Duration,
    down_policy: DownPolicy,
    wan: WeakWan,
    primary: String,
    datacenter: String,
}

/// Gives access control the resolver, on a server of a secondary datacenter.
pub(super) fn install(setup: &ContextSetup) {
    let Some((wan, primary)) = setup.wan.as_ref().zip(setup.access.primary.clone()) else { return };
    let (ttl, down_policy) = (setup.token_ttl.max(limits::REPLICA_TTL_MIN), setup.down_policy);
    // The cache always gets `Extend`, even if the down policy is `allow`: a missing replication token must not open the
    // datacenter.
    let cache = TokenCache::new(&setup.world, (ttl, DownPolicy::Extend), setup.access.async_cache);
    let (world, wan, datacenter) = (setup.world.clone(), wan.downgrade(), setup.identity.datacenter.clone());
    setup.access.resolve_with(Arc::new(PrimaryTokens { world, cache, ttl, down_policy, wan, primary, datacenter }));
}

impl PrimaryTokens {
    fn fetch(&self, secret: &str) -> impl Future<Output = Result<TokenResolution>> + use<> {
        let link = self.wan.upgrade().and_then(|wan| wan.known_link(&self.primary));
        let (datacenter, secret) = (self.datacenter.clone(), Secret(secret.into()));
        async move {
            let link = link.ok_or_else(|| Error::Retry("this server does not know it".into()))?;
            remote_permissions::resolve_for(datacenter, link, secret).await
        }
    }

    fn is_outdated(&self, requested_at: Instant) -> bool {
        self.world.clock.now().since(requested_at) > self.ttl
    }
}

impl fmt::Debug for PrimaryTokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PrimaryTokens").field("primary", &self.primary).finish_non_exhaustive()
    }
}

impl TokenResolver for PrimaryTokens {
    fn cached(&self, secret: &str) -> Option<TokenResolution> {
        let (requested_at, resolution) = self.cache.cached(secret)?;
        // A stream sends no new request that would renew its permissions.
        if self.is_outdated(requested_at) {
            self.cache.refresh(secret, || self.fetch(secret));
        }
        Some(resolution)
    }

    fn resolve<'a>(&'a self, secret: &'a str) -> BoxFuture<'a, Result<()>> {
        let failed = |reason: &dyn fmt::Display| {
            let primary = &self.primary;
            Error::Retry(format!(
                "The primary datacenter {primary} gives this one no copy of the tokens (see GET /v1/acl/replication), and has not resolved the token: {reason}"
            ))
        };
        Box::pin(async move {
            self.cache.resolve(secret, || self.fetch(secret)).await.map_err(|error| failed(&error))?;
            // The cache falls back to an outdated response if the primary datacenter is silent. Only the down policy
            // `Extend` accepts that.
            let is_outdated = self.cache.cached(secret).is_none_or(|(requested_at, _)| self.is_outdated(requested_at));
            if is_outdated && self.down_policy != DownPolicy::Extend {
                Err(failed(&"it does not answer"))
            } else {
                Ok(())
            }
        })
    }
}
