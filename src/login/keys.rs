//! The public keys of a JWT method: from its configuration, or fetched from their issuer.
//!
//! Fetched keys are used for [`limits::JWKS_FRESH`]. A signature that none of them verifies fetches them again, because
//! the issuer may have a new one. Logins share such a fetch, so nobody can flood the issuer through them.

use std::sync::Arc;

use jsonwebtoken::jwk::{Jwk, PublicKeyUse};
use jsonwebtoken::{AlgorithmFamily, DecodingKey};
use serde_json::Value;

use super::Remote;
use crate::limits;
use crate::world::{Instant, World};

#[derive(Default)]
pub struct KeySet {
    /// With their ids, if they have any.
    pub keys: Vec<(Option<String>, DecodingKey)>,
}

impl KeySet {
    pub fn of_pem(texts: &[String]) -> Result<KeySet, String> {
        let readers = [DecodingKey::from_rsa_pem, DecodingKey::from_ec_pem, DecodingKey::from_ed_pem];
        let key = |(place, text): (usize, &String)| {
            let key =
                readers.iter().filter(|_| !text.contains("PRIVATE KEY")).find_map(|read| read(text.as_bytes()).ok());
            let wrong = || format!("JWTValidationPubKeys[{place}] is no public key of RSA, ECDSA or Ed25519 in PEM");
            Ok((None, key.ok_or_else(wrong)?))
        };
        Ok(KeySet { keys: texts.iter().enumerate().map(key).collect::<Result<_, String>>()? })
    }

    /// Leaves out the keys that cannot verify a signature. A shared secret is not public, so it is one of them.
    fn of_jwks(document: &Value) -> Result<KeySet, String> {
        let key = |jwk: &Value| {
            let jwk: Jwk = serde_json::from_value(jwk.clone()).ok()?;
            let key = DecodingKey::from_jwk(&jwk).ok().filter(|key| key.family() != AlgorithmFamily::Hmac)?;
            (jwk.common.public_key_use != Some(PublicKeyUse::Encryption)).then_some((jwk.common.key_id, key))
        };
        let keys = document["keys"].as_array().ok_or("the key set has no list of keys")?;
        Ok(KeySet { keys: keys.iter().filter_map(key).take(limits::JWKS_KEYS).collect() })
    }
}

/// Where an issuer publishes its keys.
pub enum Location {
    Jwks(String),
    /// The issuer, whose OIDC discovery document names the URL.
    Discovery(String),
}

pub struct Fetched {
    remote: Remote,
    location: Location,
    cache: tokio::sync::Mutex<Cache>,
}

#[derive(Default)]
struct Cache {
    keys: Option<(Instant, Arc<KeySet>)>,
    /// When the last fetch began, and its error.
    attempt: Option<(Instant, Option<String>)>,
}

impl Fetched {
    pub fn new(remote: Remote, location: Location) -> Fetched {
        Fetched { remote, location, cache: Default::default() }
    }

    /// The keys. With `since`, they were fetched after that moment.
    pub async fn get(&self, world: &World, since: Option<Instant>) -> Result<Arc<KeySet>, String> {
        let asked = world.clock.now();
        let mut cache = self.cache.lock().await;
        let younger =
            |cache: &Cache, age| cache.keys.clone().filter(|(at, _)| asked.since(*at) < age).map(|(_, keys)| keys);
        if let Some(keys) = younger(&cache, limits::JWKS_FRESH).filter(|_| since.is_none()) {
            return Ok(keys);
        }
        let last = cache.attempt.as_ref().map(|(began, _)| *began);
        if last.is_none_or(|began| began < since.unwrap_or(asked)) {
            if let Some(began) = last {
                world.clock.sleep_until(began + limits::JWKS_PAUSE).await;
            }
            let began = world.clock.now();
            // Counts also if the client leaves.
            cache.attempt = Some((began, Some("the keys of the issuer are not known yet: log in again".into())));
            let fetched = self.fetch(world).await.map(|keys| cache.keys = Some((began, keys.into())));
            cache.attempt = Some((began, fetched.err()));
        }
        // An issuer that is down for a while must not stop all logins.
        let error = cache.attempt.as_ref().and_then(|(_, error)| error.clone());
        match younger(&cache, limits::JWKS_STALE).filter(|_| error.is_none() || since.is_none()) {
            Some(keys) => Ok(keys),
            None => Err(format!("cannot fetch the keys: {}", error.unwrap_or_default())),
        }
    }

    async fn fetch(&self, world: &World) -> Result<KeySet, String> {
        let url = match &self.location {
            Location::Jwks(url) => url.clone(),
            Location::Discovery(issuer) => {
                let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
                let document = self.remote.json(world, &url, None).await?;
                if document["issuer"] != **issuer {
                    return Err(format!("OIDCDiscoveryURL must be the issuer, which is {}", document["issuer"]));
                }
                document["jwks_uri"].as_str().ok_or("the discovery document has no jwks_uri")?.into()
            }
        };
        KeySet::of_jwks(&self.remote.json(world, &url, None).await?)
    }
}
