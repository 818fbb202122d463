//! The auth method `jwt`. The library verifies signatures. Times are checked here, with the world's clock and the
//! leeways that Consul has.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jsonwebtoken::{Algorithm, AlgorithmFamily};
use serde::Deserialize;
use serde_json::Value;

use super::issuer::{Issuer, Location, Provider};
use super::keys::KeySet;
use super::{Remote, Verified, identity, is_https};
use crate::api::duration::GoDuration;
use crate::api::login::Claims;
use crate::world::World;

/// The default for the life of a JWT that names only its beginning or only its end, in seconds.
const CLAIM_LEEWAY: f64 = 150.0;
/// The default for the difference between clocks.
const CLOCK_SKEW_LEEWAY: f64 = 60.0;

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Config {
    #[serde(rename = "JWTValidationPubKeys")]
    public_keys: Vec<String>,
    #[serde(rename = "JWKSURL")]
    jwks_url: String,
    #[serde(rename = "JWKSCACert")]
    jwks_authorities: String,
    #[serde(rename = "OIDCDiscoveryURL")]
    pub discovery_url: String,
    #[serde(rename = "OIDCDiscoveryCACert")]
    discovery_authorities: String,
    #[serde(rename = "JWTSupportedAlgs")]
    algorithms: Vec<String>,
    bound_audiences: Vec<String>,
    bound_issuer: String,
    /// From the name of a claim, or a JSON pointer, to the name in binding rules.
    pub claim_mappings: BTreeMap<String, String>,
    pub list_claim_mappings: BTreeMap<String, String>,
    expiration_leeway: GoDuration,
    not_before_leeway: GoDuration,
    clock_skew_leeway: GoDuration,
}

pub struct Verifier {
    pub config: Config,
    /// Empty for all that have public keys.
    algorithms: Vec<Algorithm>,
    keys: Keys,
}

enum Keys {
    Configured(KeySet),
    Fetched(Arc<Issuer>),
}

impl Config {
    /// Refuses authorities that no connection would be checked with.
    pub fn check_authorities(&self) -> Result<(), String> {
        let pairs = [
            ("JWKSCACert", &self.jwks_authorities, "JWKSURL", &self.jwks_url),
            ("OIDCDiscoveryCACert", &self.discovery_authorities, "OIDCDiscoveryURL", &self.discovery_url),
        ];
        match pairs.into_iter().find(|(_, pem, _, url)| !pem.is_empty() && !is_https(url)) {
            Some((pem, _, url, _)) => Err(format!("{pem} counts only for a {url} with https: change one of them")),
            None => Ok(()),
        }
    }
}

impl Verifier {
    pub fn new(config: Config) -> Result<Verifier, String> {
        let (jwks, discovery) = (&config.jwks_url, &config.discovery_url);
        let keys = match (config.public_keys.is_empty(), jwks.is_empty(), discovery.is_empty()) {
            (false, true, true) => Keys::Configured(KeySet::of_pem(&config.public_keys)?),
            (true, false, true) => {
                let remote = Remote::new(("JWKSURL", jwks), ("JWKSCACert", &config.jwks_authorities))?;
                Keys::Fetched(Issuer::new(remote, Location::Jwks(jwks.clone())))
            }
            (true, true, false) => {
                let authorities = ("OIDCDiscoveryCACert", &*config.discovery_authorities);
                let remote = Remote::new(("OIDCDiscoveryURL", discovery), authorities)?;
                Keys::Fetched(Issuer::new(remote, Location::Discovery(discovery.clone())))
            }
            _ => return Err("set exactly one of JWTValidationPubKeys, JWKSURL and OIDCDiscoveryURL".into()),
        };
        let parse =
            |name: &String| name.parse::<Algorithm>().ok().filter(|known| known.family() != AlgorithmFamily::Hmac);
        // Lists of all of Consul's algorithms have ES512, which the library lacks.
        let algorithms: Vec<Algorithm> = config.algorithms.iter().filter_map(parse).collect();
        let is_wrong = |name: &&String| parse(name).is_none() && (*name != "ES512" || algorithms.is_empty());
        if let Some(name) = config.algorithms.iter().find(is_wrong) {
            return Err(format!(
                "JWTSupportedAlgs has {name:?}: use RS256 to RS512, PS256 to PS512, ES256, ES384 or EdDSA"
            ));
        }
        for mappings in [&config.claim_mappings, &config.list_claim_mappings] {
            let mut seen = BTreeSet::new();
            if let Some(name) = mappings.values().find(|name| !seen.insert(*name)) {
                return Err(format!("two claims are mapped to {name:?}"));
            }
        }
        Ok(Verifier { config, algorithms, keys })
    }

    pub async fn provider(&self, world: &World) -> Result<Provider<'_>, String> {
        match &self.keys {
            Keys::Fetched(issuer) => issuer.provider(world).await,
            Keys::Configured(_) => Err("the method has no OIDCDiscoveryURL".into()),
        }
    }

    /// All claims of a valid JWT.
    pub async fn claims(&self, world: &World, jwt: &str) -> Result<Value, String> {
        let (jwt, began) = (jwt.trim(), world.clock.now());
        let header = jsonwebtoken::decode_header(jwt).map_err(|_| "this is no signed JWT with a known algorithm")?;
        let is_allowed = self.algorithms.is_empty() || self.algorithms.contains(&header.alg);
        if !is_allowed || header.alg.family() == AlgorithmFamily::Hmac || header.crit.is_some() {
            return Err(format!(
                "the JWT is signed with {:?}, or has extensions, which this method refuses",
                header.alg
            ));
        }
        let claims = match &self.keys {
            Keys::Configured(keys) => keys.verify(jwt, &header)?,
            Keys::Fetched(issuer) => {
                let cached = issuer.keys(world, began).await?;
                let mut verified = cached.verify(jwt, &header);
                if verified.is_err()
                    && let Some(coming) = issuer.coming_keys(world).await
                {
                    verified = coming.verify(jwt, &header);
                }
                match verified {
                    Ok(claims) => claims,
                    Err(why) => match issuer.newest_keys(world, began).await? {
                        newest if Arc::ptr_eq(&newest, &cached) => return Err(why),
                        newest => newest.verify(jwt, &header)?,
                    },
                }
            }
        };
        self.check_times(&claims, world.clock.wall().0 as f64 / 1000.0)?;
        self.check_parties(&claims)?;
        Ok(claims)
    }

    pub fn verified(&self, claims: &Value) -> Result<Verified, String> {
        Ok(Verified { claims: self.mapped(claims)?, identity: identity::of_claims(claims) })
    }

    pub fn lacks_mapped(&self, claims: &Value) -> bool {
        let mut names = self.config.claim_mappings.keys().chain(self.config.list_claim_mappings.keys());
        names.any(|name| find(claims, name).is_none())
    }

    fn check_times(&self, claims: &Value, now: f64) -> Result<(), String> {
        // Zero means the default, and less means none.
        let leeway = |setting: GoDuration, default| match setting.to_std() {
            Some(time) if time.is_zero() => default,
            time => time.unwrap_or_default().as_secs_f64(),
        };
        let time = |name: &str| match &claims[name] {
            Value::Null => Ok(None),
            value => value.as_f64().map(Some).ok_or_else(|| format!("the claim {name} is no time")),
        };
        let (config, issued, not_before) = (&self.config, time("iat")?, time("nbf")?);
        let latest = issued.into_iter().chain(not_before).reduce(f64::max);
        let end = time("exp")?.or(latest.map(|start| start + leeway(config.expiration_leeway, CLAIM_LEEWAY)));
        let end = end.ok_or("the JWT has none of the claims exp, nbf and iat, so it would never end")?;
        let is_oidc = !config.discovery_url.is_empty();
        let start = latest.or((!is_oidc).then(|| end - leeway(config.not_before_leeway, CLAIM_LEEWAY)));
        let skew = leeway(config.clock_skew_leeway, CLOCK_SKEW_LEEWAY);
        if now - skew > end {
            return Err("token is expired (exp)".into());
        }
        match (start.filter(|start| now + skew < *start), latest) {
            (None, _) => Ok(()),
            (_, Some(_)) => Err("token not valid yet (nbf)".into()),
            (_, None) => {
                Err("token not valid yet (nbf): without iat or nbf, it begins NotBeforeLeeway before exp".into())
            }
        }
    }

    fn check_parties(&self, claims: &Value) -> Result<(), String> {
        let Config { bound_issuer, discovery_url, bound_audiences, .. } = &self.config;
        if [bound_issuer, discovery_url].iter().any(|issuer| !issuer.is_empty() && claims["iss"] != ***issuer) {
            return Err("invalid issuer claim (iss)".into());
        }
        let audiences = list(&claims["aud"]);
        match bound_audiences.is_empty() {
            // A JWT for another service must not work here by default.
            true if !audiences.is_empty() && discovery_url.is_empty() => {
                Err("the JWT has an audience (aud), and the method has no BoundAudiences".into())
            }
            false if !audiences.iter().any(|own| bound_audiences.iter().any(|bound| own == bound)) => {
                Err("aud claim does not match any bound audience".into())
            }
            _ => Ok(()),
        }
    }

    fn mapped(&self, claims: &Value) -> Result<Claims, String> {
        let text = |name: &str, value: &Value| match value {
            Value::String(text) => Ok(text.clone()),
            // Some issuers write every number with a fraction.
            Value::Number(number)
                if let Some(whole) = number.as_f64().filter(|n| number.is_f64() && n.fract() == 0.0) =>
            {
                Ok(whole.to_string())
            }
            Value::Bool(_) | Value::Number(_) => Ok(value.to_string()),
            _ => Err(format!("the claim {name} is no text, number or truth value")),
        };
        let mut mapped = Claims::default();
        for (name, target) in &self.config.claim_mappings {
            let Some(value) = find(claims, name) else { continue };
            mapped.value.insert(target.clone(), text(name, value)?);
        }
        for (name, target) in &self.config.list_claim_mappings {
            let Some(values) = find(claims, name).map(list) else { continue };
            let texts: Result<Vec<String>, String> = values.iter().map(|value| text(name, value)).collect();
            mapped.list.insert(target.clone(), texts?.into_iter().filter(|text| !text.is_empty()).collect());
        }
        Ok(mapped)
    }
}

/// By its name, or by a JSON pointer.
fn find<'a>(claims: &'a Value, name: &str) -> Option<&'a Value> {
    let found = if name.starts_with('/') { claims.pointer(name) } else { claims.get(name) };
    found.filter(|value| !value.is_null())
}

/// A single value counts as a list.
pub fn list(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(list) => list,
        one => std::slice::from_ref(one),
    }
}
