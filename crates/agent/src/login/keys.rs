//! The public keys of a JWT method: from its configuration, or fetched from their issuer.
//!
//! Fetched keys are used for [`limits::JWKS_FRESH`]. A signature that none of them verifies fetches them again, because
//! the issuer may have a new one. Logins share such a fetch, so nobody can flood the issuer through them.

use std::sync::Arc;

use arc_swap::ArcSwapOption;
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
        /// How the base64 of each public key on that curve begins.
        const P521: &str = "MIGbMBAGByqGSM49AgEGBSuBBAAj";
        if texts.iter().all(|text| text.contains(P521)) {
            return Err("JWTValidationPubKeys has only keys on P-521, and ES512 is refused: use another kind".into());
        }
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
    /// With the time of their fetch. Logins that they serve never wait for another fetch.
    keys: ArcSwapOption<(Instant, Arc<KeySet>)>,
    /// When the last fetch began, and whether it has succeeded.
    attempt: tokio::sync::Mutex<Option<(Instant, bool)>>,
}

impl Fetched {
    pub fn new(remote: Remote, location: Location) -> Fetched {
        Fetched { remote, location, keys: Default::default(), attempt: Default::default() }
    }

    /// The keys. With `since`, they were fetched after that moment.
    pub async fn get(&self, world: &World, since: Option<Instant>) -> Result<Arc<KeySet>, String> {
        let asked = world.clock.now();
        let younger = |age| self.keys.load_full().filter(|kept| asked.since(kept.0) < age).map(|kept| kept.1.clone());
        if let Some(keys) = younger(limits::JWKS_FRESH).filter(|_| since.is_none()) {
            return Ok(keys);
        }
        let mut attempt = self.attempt.lock().await;
        if attempt.is_none_or(|(began, _)| began < since.unwrap_or(asked)) {
            if let Some((began, _)) = *attempt {
                world.clock.sleep_until(began + limits::JWKS_PAUSE).await;
            }
            let began = world.clock.now();
            // Counts also if the client leaves.
            *attempt = Some((began, false));
            let fetched = self.fetch(world).await.map(|keys| self.keys.store(Some((began, keys.into()).into())));
            // The client has no token, so it does not learn the URL.
            let fetched =
                fetched.inspect_err(|error| tracing::warn!(%error, "cannot fetch the keys of an auth method"));
            *attempt = Some((began, fetched.is_ok()));
        }
        // An issuer that is down for a while must not stop all logins.
        let keys = younger(limits::JWKS_STALE).filter(|_| attempt.is_some_and(|(_, ok)| ok) || since.is_none());
        keys.ok_or_else(|| "cannot fetch the keys of the issuer: the server's log says why".into())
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
