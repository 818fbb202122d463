//! Fetches the keys of a JWT method from their issuer, and caches them.
//!
//! They are used for [`limits::JWKS_FRESH`]. A signature that none of them verifies fetches them again, because the
//! issuer may have a new one. Logins share a fetch, so nobody can flood the issuer through them. It has a task of its own,
//! so a login can go on with the cached keys while the issuer hangs.

use std::sync::Arc;

use serde_json::Value;
use tokio::sync::watch;

use super::keys::KeySet;
use super::{Remote, is_https};
use crate::limits;
use crate::world::{Instant, World};

/// Where an issuer publishes its keys.
pub enum Location {
    Jwks(String),
    /// The issuer, whose OIDC discovery document names the URL.
    Discovery(String),
}

pub struct Issuer {
    remote: Remote,
    location: Location,
    cache: watch::Sender<Cache>,
}

/// A fetch has the time at which it began.
#[derive(Default)]
struct Cache {
    keys: Option<(Instant, Arc<KeySet>)>,
    /// The discovery document that has named the keys.
    metadata: Arc<Value>,
    running: Option<Instant>,
    /// The last fetch that has ended, and whether it has succeeded.
    last: Option<(Instant, bool)>,
}

/// An issuer with its discovery document.
pub struct Provider<'a> {
    remote: &'a Remote,
    pub metadata: Arc<Value>,
}

impl Provider<'_> {
    pub fn endpoint(&self, name: &str) -> Result<&str, String> {
        let allows_http = !self.metadata["issuer"].as_str().is_some_and(is_https);
        let url =
            self.metadata[name].as_str().filter(|url| is_https(url) || (allows_http && url.starts_with("http://")));
        url.ok_or_else(|| format!("the provider's discovery document has no {name} with HTTPS"))
    }

    /// Posts the form, if there is one. The request has credentials, so it follows no redirect.
    pub async fn request(
        &self,
        world: &World,
        endpoint: &str,
        authorization: Option<String>,
        form: Option<String>,
    ) -> Result<Value, String> {
        let mut headers = self.remote.headers.clone();
        headers.retain(|(name, _)| name != "Content-Type");
        headers.extend(form.as_ref().map(|_| ("Content-Type".into(), "application/x-www-form-urlencoded".into())));
        headers.extend(authorization.map(|value| ("Authorization".into(), value)));
        let remote = Remote { tls: self.remote.tls.clone(), headers, redirects: false };
        remote.json(world, self.endpoint(endpoint)?, form).await
    }
}

impl Issuer {
    pub fn new(remote: Remote, location: Location) -> Arc<Issuer> {
        Arc::new(Issuer { remote, location, cache: watch::Sender::default() })
    }

    /// The keys for a login that has begun at this moment.
    pub async fn keys(self: &Arc<Self>, world: &World, asked: Instant) -> Result<Arc<KeySet>, String> {
        let cached = self.cache.borrow().keys.as_ref().map(|(fetched, _)| asked.since(*fetched));
        match cached {
            Some(age) if age < limits::JWKS_FRESH => {}
            // An issuer that is down for a while must neither stop nor delay all logins.
            Some(age) if age < limits::JWKS_STALE => {
                let last = self.cache.borrow().last;
                let is_down = last.is_some_and(|(began, ok)| !ok && asked.since(began) < limits::JWKS_FRESH);
                let began = self.start(world);
                if !is_down {
                    world.timeout((began + limits::JWKS_WAIT).since(asked), self.fetched_since(world, began)).await;
                }
            }
            _ => {
                // The running fetch may have begun before this login. If it fails, the login gets one of its own.
                let began = self.start(world);
                if !self.fetched_since(world, began).await {
                    return self.newest_keys(world, asked).await;
                }
            }
        }
        self.cached()
    }

    /// The discovery document is as fresh as the keys.
    pub async fn provider<'a>(self: &'a Arc<Self>, world: &World) -> Result<Provider<'a>, String> {
        self.keys(world, world.clock.now()).await?;
        Ok(Provider { remote: &self.remote, metadata: self.cache.borrow().metadata.clone() })
    }

    /// The keys of the fetch that is running, if there is one and it succeeds.
    pub async fn coming_keys(self: &Arc<Self>, world: &World) -> Option<Arc<KeySet>> {
        let began = self.cache.borrow().running?;
        self.fetched_since(world, began).await.then(|| self.cached().ok())?
    }

    /// Keys that were fetched after this moment.
    pub async fn newest_keys(self: &Arc<Self>, world: &World, since: Instant) -> Result<Arc<KeySet>, String> {
        if self.fetched_since(world, since).await { self.cached() } else { Err(unreachable()) }
    }

    fn cached(&self) -> Result<Arc<KeySet>, String> {
        self.cache.borrow().keys.as_ref().map(|(_, keys)| keys.clone()).ok_or_else(unreachable)
    }

    /// Waits for the end of a fetch that began at this moment or later. Returns whether it has succeeded.
    async fn fetched_since(self: &Arc<Self>, world: &World, since: Instant) -> bool {
        let mut cache = self.cache.subscribe();
        loop {
            if let Some((_, ok)) = cache.borrow_and_update().last.filter(|(began, _)| *began >= since) {
                return ok;
            }
            self.start(world);
            // `self` has the sender.
            let _ = cache.changed().await;
        }
    }

    /// Starts a fetch, unless one is running. Returns when it begins.
    fn start(self: &Arc<Self>, world: &World) -> Instant {
        let (mut begins, mut is_new) = (world.clock.now(), false);
        self.cache.send_if_modified(|cache| {
            let next = cache.last.map_or(begins, |(began, _)| begins.max(began + limits::JWKS_PAUSE));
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
        let keys = fetched.inspect_err(|error| tracing::warn!(%error, "cannot fetch the keys of an auth method")).ok();
        self.cache.send_modify(|cache| {
            (cache.running, cache.last) = (None, Some((begins, keys.is_some())));
            if let Some((keys, metadata)) = keys {
                cache.keys = Some((begins, keys.into()));
                cache.metadata = metadata.into();
            }
        });
    }

    async fn fetch(&self, world: &World) -> Result<(KeySet, Value), String> {
        let (url, metadata) = match &self.location {
            Location::Jwks(url) => (url.clone(), Value::Null),
            Location::Discovery(issuer) => {
                let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
                let document = self.remote.json(world, &url, None).await?;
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
        Ok((KeySet::of_jwks(&self.remote.json(world, &url, None).await?)?, metadata))
    }
}

/// The client has no token, so it does not learn the URL.
fn unreachable() -> String {
    "cannot fetch the keys of the issuer: the server's log says why".into()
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
            let issuer = Issuer::new(Remote::new(("", &url), ("", "")).unwrap(), Location::Jwks(url));
            issuer.start(&world);
            let (mut only, _) = listener.accept().await.unwrap();
            drop(listener);
            let answer = async {
                assert!(only.read(&mut [0; 4096]).await.unwrap() > 0);
                only.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 11\r\n\r\n{\"keys\":[]}").await.unwrap();
            };
            let logins = join(issuer.keys(&world, world.clock.now()), issuer.coming_keys(&world));
            let ((first, rotated), ()) = join(logins, answer).await;
            assert!(first.is_ok() && rotated.is_some());
        })
        .unwrap();
    }

    #[test]
    fn logins_go_on_with_cached_keys_while_the_issuer_hangs() {
        block_on(async |world| {
            let listener = world.net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
            let url = format!("http://{}/keys", listener.local_addr().unwrap());
            let issuer = Issuer::new(Remote::new(("", &url), ("", "")).unwrap(), Location::Jwks(url));
            let (old, now) = (Arc::new(KeySet::default()), world.clock.now());
            // The machine may have started less than five minutes ago, so the logins are dated ahead.
            let later = now + limits::JWKS_FRESH;
            issuer.cache.send_modify(|cache| cache.keys = Some((now, old.clone())));
            let is_old = |keys: Option<Result<Arc<KeySet>, String>>| Arc::ptr_eq(&keys.unwrap().unwrap(), &old);

            assert!(is_old(Some(issuer.keys(&world, later + limits::JWKS_PAUSE).await)));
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
