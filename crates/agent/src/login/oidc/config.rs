//! The settings of an auth method of the type `oidc`, by Consul's names.

use serde::Deserialize;
use serde_json::{Map, Value};

use crate::api::decode::{self, Unknown, same_name};
use crate::login::jwt;

/// The settings that it shares with the type `jwt`. They say how ID tokens are verified.
const SHARED: [&str; 7] = [
    "OIDCDiscoveryURL",
    "OIDCDiscoveryCACert",
    "JWTSupportedAlgs",
    "BoundAudiences",
    "ClaimMappings",
    "ListClaimMappings",
    "ClockSkewLeeway",
];

/// The settings of only one of the two types. Consul's Go client has one struct for both, and sends all its fields.
const SPECIFIC: [&str; 14] = [
    "OIDCClientID",
    "OIDCClientSecret",
    "OIDCClientAssertion",
    USE_PKCE,
    "OIDCScopes",
    "OIDCACRValues",
    "AllowedRedirectURIs",
    "VerboseOIDCLogging",
    "JWKSURL",
    "JWKSCACert",
    "JWTValidationPubKeys",
    "BoundIssuer",
    "ExpirationLeeway",
    "NotBeforeLeeway",
];
/// The only setting whose default is `true`.
const USE_PKCE: &str = "OIDCClientUsePKCE";

/// The configuration of either type without the specific settings that have Go's zero value.
pub fn without_unset(text: &str) -> String {
    let Ok(mut fields) = serde_json::from_str::<Map<String, Value>>(text) else { return text.into() };
    let is_unset = |name: &str, value: &Value| match value {
        Value::Bool(is_on) => !is_on && !same_name(name, USE_PKCE),
        Value::Array(items) => items.is_empty(),
        other => other.is_null() || other.as_str() == Some("") || other.as_u64() == Some(0),
    };
    fields.retain(|name, value| !(SPECIFIC.iter().any(|known| same_name(name, known)) && is_unset(name, value)));
    Value::from(fields).to_string()
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct OidcConfig {
    #[serde(rename = "OIDCClientID")]
    pub client_id: String,
    /// Empty for a public client.
    #[serde(rename = "OIDCClientSecret")]
    pub client_secret: String,
    #[serde(rename = "OIDCClientUsePKCE")]
    use_pkce: Option<bool>,
    #[serde(rename = "AllowedRedirectURIs")]
    redirect_uris: Vec<String>,
    #[serde(rename = "OIDCScopes")]
    pub scopes: Vec<String>,
    #[serde(rename = "OIDCACRValues")]
    pub acr_values: Vec<String>,
    #[serde(rename = "VerboseOIDCLogging")]
    pub logs_claims: bool,
}

impl OidcConfig {
    pub fn parse(text: &str, unknown: Unknown) -> Result<(OidcConfig, jwt::JwtConfig), String> {
        let fields: Map<String, Value> = serde_json::from_str(&without_unset(text)).unwrap_or_default();
        let (shared, specific): (Map<_, _>, Map<_, _>) =
            fields.into_iter().partition(|(name, _)| SHARED.iter().any(|shared| same_name(name, shared)));
        let invalid = |error| format!("Config: {error}");
        let specific: OidcConfig = decode::from_value_weakly(specific.into(), unknown).map_err(invalid)?;
        let shared: jwt::JwtConfig = decode::from_value_weakly(shared.into(), unknown).map_err(invalid)?;
        if shared.discovery_url.is_empty() || specific.client_id.is_empty() || specific.redirect_uris.is_empty() {
            return Err("set OIDCDiscoveryURL, OIDCClientID and AllowedRedirectURIs".into());
        }
        if specific.client_secret.is_empty() && !specific.uses_pkce() {
            return Err("a client without PKCE needs an OIDCClientSecret".into());
        }
        if let Some(uri) = specific.redirect_uris.iter().find(|uri| fluent_uri::Uri::parse(uri.as_str()).is_err()) {
            return Err(format!("AllowedRedirectURIs has {uri:?}: use the form https://HOST:PORT/ui/oidc/callback"));
        }
        Ok((specific, shared))
    }

    pub fn uses_pkce(&self) -> bool {
        self.use_pkce.unwrap_or(true)
    }

    pub fn check_redirect(&self, uri: &str) -> Result<(), String> {
        match self.redirect_uris.iter().any(|allowed| without_loopback_port(allowed) == without_loopback_port(uri)) {
            true => Ok(()),
            false => Err(format!("unauthorized redirect_uri {uri:?}: add it to AllowedRedirectURIs")),
        }
    }
}

/// What comes before and after the port. A program on the user's machine may listen on any (RFC 8252, 7.3).
fn without_loopback_port(uri: &str) -> (&str, &str) {
    let split = |origin: &'static str| {
        let rest = uri.strip_prefix(origin)?;
        let path = rest.strip_prefix(':').map_or(rest, |port| port.trim_start_matches(|c: char| c.is_ascii_digit()));
        path.starts_with('/').then_some((origin, path))
    };
    ["http://localhost", "http://127.0.0.1", "http://[::1]"].into_iter().find_map(split).unwrap_or((uri, ""))
}
