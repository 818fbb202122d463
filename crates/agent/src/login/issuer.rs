//! Fetches the keys of a JWT method from their issuer, and caches them.
//!
//! They are used for [`limits::JWKS_FRESH`]. A signature that none of them verifies fetches them again, because the
//! issuer may have a new one. Logins share a fetch, so nobody can flood the issuer through them. It has a task of its own,
//! so a login can go on with the cached keys while the issuer hangs.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tokio::sync::watch;

use super::failure::LoginError;
use super::is_https;
use super::keys::JwtKeySet;
use super::remote::IdentityProviderClient;
use crate::limits;
use crate::world::{Instant, World};

/// For this long after a fetch of signing keys has begun, logins wait for the result instead of using cached keys.
const JWKS_WAIT: Duration = Duration::from_secs(2);
/// Shortest pause between two fetches of an auth method's signing keys.
const JWKS_PAUSE: Duration = Duration::from_secs(1);

/// Where an issuer publishes its keys.
pub enum JwksLocation {
    Jwks(String),
    /// The issuer, whose OIDC discovery document names the URL.
    Discovery(String),
}

pub struct JwtIssuer {
    remote: IdentityProviderClient,
    location: JwksLocation,
    cache: watch::Sender<IssuerKeyCache>,
}

/// Each `Instant` here is the time at which a fetch began.
#[derive(Default)]
struct IssuerKeyCache {
    keys: Option<(Instant, Arc<JwtKeySet>)>,
    /// The discovery document that has named the keys.
    metadata: Arc<Value>,
    running: Option<Instant>,
    /// The last fetch that has ended, and whether it has succeeded.
    last: Option<(Instant, bool)>,
    /// Why the last fetch that has failed did so.
    error: String,
}

/// An issuer with its discovery document.
pub struct OidcProvider<'a> {
    remote: &'a IdentityProviderClient,
    pub metadata: Arc<Value>,
}

impl OidcProvider<'_> {
    pub fn endpoint(&self, name: &str) -> Result<&str, LoginError> {
        let allows_http = !self.metadata["issuer"].as_str().is_some_and(is_https);
        let url =
            self.metadata[name].as_str().filter(|url| is_https(url) || (allows_http && url.starts_with("http://")));
        url.ok_or_else(|| {
            LoginError::from(format!("the provider's discovery document has no {name} with HTTPS")).outage()
        })
    }

    /// For requests with credentials, which follow no redirect.
    pub fn with_credentials(&self, authorization: Option<String>) -> IdentityProviderClient {
        let mut remote = self.remote.clone();
        remote.headers.retain(|(name, _)| name != "Content-Type");
        remote.headers.extend(authorization.map(|value| ("Authorization".into(), value)));
        remote.redirects = false;
        remote
    }
}

impl JwtIssuer {
    pub fn new(remote: IdentityProviderClient, location: JwksLocation) -> Arc<JwtIssuer> {
        Arc::new(JwtIssuer { remote, location, cache: watch::Sender::default() })
    }

    /// The keys for a login that has begun at this moment.
    pub async fn keys(self: &Arc<Self>, world: &World, requested_at: Instant) -> Result<Arc<JwtKeySet>, LoginError> {
        let cached = self.cache.borrow().keys.as_ref().map(|(fetched, _)| requested_at.since(*fetched));
        match cached {
            Some(age) if age < limits::JWKS_FRESH => {}
            // An issuer that is down for a while must neither stop nor delay all logins.
            Some(age) if age < limits::JWKS_STALE => {
                let last = self.cache.borrow().last;
                let is_down = last.is_some_and(|(began, ok)| !ok && requested_at.since(began) < limits::JWKS_FRESH);
                let began = self.start(world);
                if !is_down {
                    world.timeout((began + JWKS_WAIT).since(requested_at), self.fetched_since(world, began)).await;
                }
            }
            // There are no keys, or they are too old to use.
            _ => {
                // The running fetch may have begun before this login. If it fails, the login gets one of its own.
                let began = self.start(world);
                if !self.fetched_since(world, began).await {
                    return self.newest_keys(world, requested_at).await;
                }
            }
        }
        self.cached()
    }

    /// The discovery document is as fresh as the keys.
    pub async fn provider<'a>(self: &'a Arc<Self>, world: &World) -> Result<OidcProvider<'a>, LoginError> {
        self.keys(world, world.clock.now()).await?;
        Ok(OidcProvider { remote: &self.remote, metadata: self.cache.borrow().metadata.clone() })
    }

    /// The keys of the fetch that is running, if there is one and it succeeds.
    pub async fn coming_keys(self: &Arc<Self>, world: &World) -> Option<Arc<JwtKeySet>> {
        let began = self.cache.borrow().running?;
        self.fetched_since(world, began).await.then(|| self.cached().ok())?
    }

    /// Keys that were fetched after this moment.
    pub async fn newest_keys(self: &Arc<Self>, world: &World, since: Instant) -> Result<Arc<JwtKeySet>, LoginError> {
        if self.fetched_since(world, since).await { self.cached() } else { Err(self.unreachable()) }
    }

    fn cached(&self) -> Result<Arc<JwtKeySet>, LoginError> {
        let keys = self.cache.borrow().keys.as_ref().map(|(_, keys)| keys.clone());
        keys.ok_or_else(|| self.unreachable())
    }

    fn unreachable(&self) -> LoginError {
        let cause = self.cache.borrow().error.clone();
        LoginError::new("cannot fetch the keys of the issuer: the server's log says why", cause).outage()
    }

    /// Waits for the end of a fetch that began at this moment or later. Returns whether it has succeeded.
    async fn fetched_since(self: &Arc<Self>, world: &World, since: Instant) -> bool {
        let mut cache = self.cache.subscribe();
        loop {
            if let Some((_, ok)) = cache.borrow_and_update().last.filter(|(began, _)| *began >= since) {
                return ok;
            }
            self.start(world);
            // This cannot fail, because `self` has the sender.
            let _ = cache.changed().await;
        }
    }

    /// Starts a fetch, unless one is running. Returns the time at which the fetch begins, at least `JWKS_PAUSE` after
    /// the last one.
    fn start(self: &Arc<Self>, world: &World) -> Instant {
        let (mut begins, mut is_new) = (world.clock.now(), false);
        self.cache.send_if_modified(|cache| {
            let next = cache.last.map_or(begins, |(began, _)| begins.max(began + JWKS_PAUSE));
            is_new = cache.running.is_none();
            begins = *cache.running.get_or_insert(next);
            false
        });
        if is_new {
            drop(world.spawn(self.clone().refresh(world.clone(), begins)));
        }
        begins
    }

    async fn refresh(self: Arc<Self>, world: World, begins: Instant) {
        world.clock.sleep_until(begins).await;
        let fetched = self.fetch(&world).await;
        if let Err(error) = &fetched {
            // Logins may go on with the cached keys, and then log nothing.
            tracing::warn!(error, "cannot fetch the keys of an auth method");
        }
        self.cache.send_modify(|cache| {
            (cache.running, cache.last) = (None, Some((begins, fetched.is_ok())));
            match fetched {
                Ok((keys, metadata)) => (cache.keys, cache.metadata) = (Some((begins, keys.into())), metadata.into()),
                Err(error) => cache.error = error,
            }
        });
    }

    async fn fetch(&self, world: &World) -> Result<(JwtKeySet, Value), String> {
        let (url, metadata) = match &self.location {
            JwksLocation::Jwks(url) => (url.clone(), Value::Null),
            JwksLocation::Discovery(issuer) => {
                let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
                let document = self.document(world, &url).await?;
                if document["issuer"] != **issuer {
                    return Err(format!("OIDCDiscoveryURL must be the issuer, which is {}", document["issuer"]));
                }
                let url = document["jwks_uri"].as_str().ok_or("the discovery document has no jwks_uri")?;
                if is_https(issuer) && !is_https(url) {
                    return Err("the issuer has HTTPS, and its jwks_uri has not: anybody could replace the keys".into());
                }
                (url.into(), document)
            }
        };
        Ok((JwtKeySet::of_jwks(&self.document(world, &url).await?)?, metadata))
    }

    async fn document(&self, world: &World, url: &str) -> Result<Value, String> {
        let document = self.remote.json(world, url, None, &[]).await;
        document.map_err(|error| error.to_string().chars().take(limits::LOGIN_CAUSE).collect())
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use futures_util::future::join;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;
    use crate::world::real::block_on;

    #[test]
    fn a_login_during_a_fetch_takes_its_keys() {
        block_on(async |world| {
            let listener = world.net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
            let url = format!("http://{}/keys", listener.local_addr().unwrap());
            let issuer =
                JwtIssuer::new(IdentityProviderClient::new(("", &url), ("", "")).unwrap(), JwksLocation::Jwks(url));
            issuer.start(&world);
            let (mut only, _) = listener.accept().await.unwrap();
            drop(listener);
            let response = async {
                assert!(only.read(&mut [0; 4096]).await.unwrap() > 0);
                only.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 11\r\n\r\n{\"keys\":[]}").await.unwrap();
            };
            let logins = join(issuer.keys(&world, world.clock.now()), issuer.coming_keys(&world));
            let ((first, rotated), ()) = join(logins, response).await;
            assert!(first.is_ok() && rotated.is_some());
        })
        .unwrap();
    }

    #[test]
    fn logins_go_on_with_cached_keys_while_the_issuer_hangs() {
        block_on(async |world| {
            let listener = world.net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
            let url = format!("http://{}/keys", listener.local_addr().unwrap());
            let issuer =
                JwtIssuer::new(IdentityProviderClient::new(("", &url), ("", "")).unwrap(), JwksLocation::Jwks(url));
            let (old, now) = (Arc::new(JwtKeySet::default()), world.clock.now());
            // The machine may have started less than five minutes ago, so the logins are dated ahead.
            let later = now + limits::JWKS_FRESH;
            issuer.cache.send_modify(|cache| cache.keys = Some((now, old.clone())));
            let is_old = |keys: Option<Result<Arc<JwtKeySet>, LoginError>>| Arc::ptr_eq(&keys.unwrap().unwrap(), &old);

            assert!(is_old(Some(issuer.keys(&world, later + JWKS_PAUSE).await)));
            let (mut hanging, _) = listener.accept().await.unwrap();
            assert!(issuer.cache.borrow().running.is_some(), "the login has not waited for the end of the fetch");
            assert!(issuer.keys(&world, now + limits::JWKS_STALE).now_or_never().is_none(), "these keys are too old");

            assert!(hanging.read(&mut [0; 4096]).await.unwrap() > 0);
            hanging.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 11\r\n\r\n{\"keys\":[]}").await.unwrap();
            assert!(!is_old(Some(issuer.newest_keys(&world, now).await)), "the fetch has gone on");

            issuer
                .cache
                .send_modify(|cache| (cache.keys, cache.last) = (Some((now, old.clone())), Some((later, false))));
            assert!(is_old(issuer.keys(&world, later).now_or_never()), "nobody waits after a failure");
        })
        .unwrap();
    }
}
