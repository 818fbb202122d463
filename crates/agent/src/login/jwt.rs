//! The auth method `jwt`. The library verifies signatures. Times are checked here, with the world's clock and the
//! leeways that Consul has.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jsonwebtoken::{Algorithm, AlgorithmFamily};
use serde::Deserialize;
use serde_json::Value;

use super::failure::LoginError;
use super::issuer::{JwksLocation, JwtIssuer, OidcProvider};
use super::keys::JwtKeySet;
use super::remote::IdentityProviderClient;
use super::{VerifiedCredential, check_certificates, claims, identity, is_https};
use crate::api::duration::GoDuration;
use crate::world::World;

/// The default for the life of a JWT that names only its beginning or only its end, in seconds.
const CLAIM_LEEWAY: f64 = 150.0;
/// The default for the difference between clocks.
const CLOCK_SKEW_LEEWAY: f64 = 60.0;

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct JwtConfig {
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

pub struct JwtVerifier {
    pub config: JwtConfig,
    /// Empty for all that have public keys.
    algorithms: Vec<Algorithm>,
    keys: JwtKeySource,
}

enum JwtKeySource {
    Configured(JwtKeySet),
    Fetched(Arc<JwtIssuer>),
}

impl JwtConfig {
    /// With other sources of keys and no `BoundAudiences`, only a JWT without an audience is valid.
    pub fn accepts_any_audience(&self) -> bool {
        self.bound_audiences.is_empty() && !self.discovery_url.is_empty()
    }

    /// Refuses authorities that no connection would be checked with, or that cannot be read.
    pub fn check_authorities(&self) -> Result<(), String> {
        let pairs = [
            ("JWKSCACert", &self.jwks_authorities, "JWKSURL", &self.jwks_url),
            ("OIDCDiscoveryCACert", &self.discovery_authorities, "OIDCDiscoveryURL", &self.discovery_url),
        ];
        match pairs.into_iter().find(|(_, pem, _, url)| !pem.is_empty() && !is_https(url)) {
            Some((pem, _, url, _)) => Err(format!("{pem} counts only for a {url} with https: change one of them")),
            None => pairs.into_iter().try_for_each(|(setting, pem, ..)| check_certificates(setting, pem)),
        }
    }
}

impl JwtVerifier {
    pub fn new(config: JwtConfig) -> Result<JwtVerifier, String> {
        let (jwks, discovery) = (&config.jwks_url, &config.discovery_url);
        let keys = match (config.public_keys.is_empty(), jwks.is_empty(), discovery.is_empty()) {
            (false, true, true) => JwtKeySource::Configured(JwtKeySet::of_pem(&config.public_keys)?),
            (true, false, true) => {
                let remote = IdentityProviderClient::new(("JWKSURL", jwks), ("JWKSCACert", &config.jwks_authorities))?;
                JwtKeySource::Fetched(JwtIssuer::new(remote, JwksLocation::Jwks(jwks.clone())))
            }
            (true, true, false) => {
                let authorities = ("OIDCDiscoveryCACert", &*config.discovery_authorities);
                let remote = IdentityProviderClient::new(("OIDCDiscoveryURL", discovery), authorities)?;
                JwtKeySource::Fetched(JwtIssuer::new(remote, JwksLocation::Discovery(discovery.clone())))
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
        Ok(JwtVerifier { config, algorithms, keys })
    }

    pub async fn provider(&self, world: &World) -> Result<OidcProvider<'_>, LoginError> {
        match &self.keys {
            JwtKeySource::Fetched(issuer) => issuer.provider(world).await,
            JwtKeySource::Configured(_) => Err("the method has no OIDCDiscoveryURL".into()),
        }
    }

    pub async fn verify(&self, world: &World, jwt: &str) -> Result<VerifiedCredential, LoginError> {
        let all = self.claims(world, jwt).await?;
        Ok(VerifiedCredential { claims: claims::mapped(&self.config, &[&all])?, identity: identity::of_claims(&all) })
    }

    /// All claims of a valid JWT.
    pub async fn claims(&self, world: &World, jwt: &str) -> Result<Value, LoginError> {
        let claims = self.signed_claims(world, jwt).await?;
        self.check_times(&claims, world)?;
        self.check_parties(&claims)?;
        Ok(claims)
    }

    /// Checks only the signature.
    pub async fn signed_claims(&self, world: &World, jwt: &str) -> Result<Value, LoginError> {
        let (jwt, began) = (jwt.trim(), world.clock.now());
        let header = jsonwebtoken::decode_header(jwt).map_err(|_| "this is no signed JWT with a known algorithm")?;
        let is_allowed = self.algorithms.is_empty() || self.algorithms.contains(&header.alg);
        if !is_allowed || header.alg.family() == AlgorithmFamily::Hmac || header.crit.is_some() {
            return Err(format!(
                "the JWT is signed with {:?}, or has extensions, which this method refuses",
                header.alg
            )
            .into());
        }
        let claims = match &self.keys {
            JwtKeySource::Configured(keys) => keys.verify(jwt, &header)?,
            JwtKeySource::Fetched(issuer) => {
                // The issuer may have a new key. So try the cached keys, then those of a running fetch, and at last
                // keys that were fetched after this login began.
                let cached = issuer.keys(world, began).await?;
                let mut verified = cached.verify(jwt, &header);
                if verified.is_err()
                    && let Some(coming) = issuer.coming_keys(world).await
                {
                    verified = coming.verify(jwt, &header);
                }
                match verified {
                    Ok(claims) => claims,
                    Err(reason) => match issuer.newest_keys(world, began).await? {
                        newest if Arc::ptr_eq(&newest, &cached) => return Err(reason.into()),
                        newest => newest.verify(jwt, &header)?,
                    },
                }
            }
        };
        Ok(claims)
    }

    pub fn check_times(&self, claims: &Value, world: &World) -> Result<(), LoginError> {
        let now = world.clock.wall().0 as f64 / 1000.0;
        self.check_times_at(claims, now).map_err(|reason| {
            let [iat, nbf, exp] = ["iat", "nbf", "exp"].map(|name| &claims[name]);
            LoginError::new(reason, format!("it has iat {iat}, nbf {nbf} and exp {exp}, and the time is {now:.0}"))
        })
    }

    /// Checks that `now`, in seconds since 1970, is within the life of a JWT, give or take the allowed clock skew.
    fn check_times_at(&self, claims: &Value, now: f64) -> Result<(), String> {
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
        // The life begins with the later of `iat` and `nbf`, and ends with `exp`. A missing end is a leeway after the
        // beginning. A missing beginning is a leeway before the end, except with OIDC discovery, which then has none.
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

    fn check_parties(&self, claims: &Value) -> Result<(), LoginError> {
        let JwtConfig { bound_issuer, discovery_url, bound_audiences, .. } = &self.config;
        if [bound_issuer, discovery_url].iter().any(|issuer| !issuer.is_empty() && claims["iss"] != ***issuer) {
            return Err(mismatch("invalid issuer claim (iss)", claims, "iss"));
        }
        let audiences = list(&claims["aud"]);
        match bound_audiences.is_empty() {
            // A JWT for another service must not work here by default.
            true if !audiences.is_empty() && discovery_url.is_empty() => {
                Err(mismatch("the JWT has an audience (aud), and the method has no BoundAudiences", claims, "aud"))
            }
            false if !audiences.iter().any(|audience| bound_audiences.iter().any(|bound| audience == bound)) => {
                Err(mismatch("aud claim does not match any bound audience", claims, "aud"))
            }
            _ => Ok(()),
        }
    }
}

/// A refusal because of a claim, whose value goes into the log.
pub fn mismatch(message: &str, claims: &Value, name: &str) -> LoginError {
    LoginError::new(message, format!("its {name} is {}", claims[name]))
}

/// A single value counts as a list.
pub fn list(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(list) => list,
        one => std::slice::from_ref(one),
    }
}
