//! Login: exchanges a credential of another system for a token.
//!
//! An auth method verifies the credential and returns its [`Claims`]. Its binding rules then turn the claims into
//! permissions (`binding.rs`). This module never writes to the state. It logs each credential that it refuses
//! (`failure.rs`). Start with [`VerifierCache::authenticate`].

pub mod attempt;
pub mod binding;
mod claims;
mod failure;
mod identity;
mod issuer;
mod jwt;
mod keys;
mod kubernetes;
mod oidc;
mod remote;
#[cfg(test)]
mod tests;
pub mod unbound;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;

use crate::api::decode::{self, Unknown};
use crate::api::login::{Claims, OidcAuthUrlRequest, OidcCallbackRequest};
use crate::import::ImportReport;
use crate::limits;
use crate::state::AclTables;
use crate::state::acl::{AuthMethod, IndexedRow, TokenPrincipal};
use crate::sync::{Mutex, MutexExt};
use crate::world::World;

use attempt::LoginAttempt;
use failure::LoginError;

/// Auth methods whose verification keys are cached. A further auth method evicts another.
const LOGIN_VERIFIERS: usize = 1024;

/// For the callers of [`VerifierCache`], which name none.
const UNKNOWN_SENDER: &str = "unknown";

/// What a credential proves.
#[non_exhaustive]
pub struct VerifiedCredential {
    pub claims: Claims,
    pub identity: TokenPrincipal,
}

enum AuthMethodVerifier {
    Jwt(Box<jwt::JwtVerifier>),
    Kubernetes(kubernetes::KubernetesVerifier),
    Oidc(Box<oidc::OidcVerifier>),
}

impl AuthMethodVerifier {
    fn new(method: &AuthMethod, unknown: Unknown) -> Result<AuthMethodVerifier, String> {
        fn config<T: DeserializeOwned>(text: &str, unknown: Unknown) -> Result<T, String> {
            decode::read(text.as_bytes(), unknown).map_err(|error| format!("Config: {error}"))
        }
        match &*method.kind {
            "jwt" => Ok(AuthMethodVerifier::Jwt(
                jwt::JwtVerifier::new(config(&oidc::without_unset(&method.config), unknown)?)?.into(),
            )),
            "kubernetes" => Ok(AuthMethodVerifier::Kubernetes(kubernetes::KubernetesVerifier::new(config(
                &method.config,
                unknown,
            )?)?)),
            "oidc" => Ok(AuthMethodVerifier::Oidc(oidc::OidcVerifier::new(method, unknown)?.into())),
            other => Err(format!("there is no type {other:?}: use jwt, kubernetes or oidc")),
        }
    }
}

/// Checks a method before it is stored.
///
/// # Errors
/// What is wrong with it.
pub fn check(method: &AuthMethod) -> Result<(), String> {
    match AuthMethodVerifier::new(method, Unknown::Refused)? {
        AuthMethodVerifier::Jwt(verifier) => verifier.config.check_authorities(),
        AuthMethodVerifier::Oidc(verifier) => verifier.id_tokens.config.check_authorities(),
        AuthMethodVerifier::Kubernetes(verifier) => check_certificates("CACert", &verifier.authorities),
    }
}

/// Whether a method takes the JWTs that its issuer has made for any other service. Only old and imported ones may.
pub fn accepts_any_audience(method: &AuthMethod) -> bool {
    matches!(AuthMethodVerifier::new(method, Unknown::Ignored), Ok(AuthMethodVerifier::Jwt(jwt)) if jwt.config.accepts_any_audience())
}

/// How long the token of a login lives. That of a program may have no end, because Nomad cannot renew its tokens.
pub fn token_life(method: &AuthMethod) -> Option<Duration> {
    let default = (method.kind == "oidc").then_some(limits::OIDC_TOKEN_LIFE);
    Some(method.max_token_ttl).filter(|life| !life.is_zero()).or(default)
}

/// Refuses a setting in PEM of which a login would not use every certificate.
fn check_certificates(setting: &str, text: &str) -> Result<(), String> {
    if text.is_empty() {
        return Ok(());
    }
    crate::tls::pem::check_storable(text).map_err(|reason| format!("{setting}: {reason}"))
}

fn is_https(url: &str) -> bool {
    url.parse::<http::Uri>().is_ok_and(|url| url.scheme_str() == Some("https"))
}

/// Adds the imported methods and rules that would be refused as new ones to a report. They stay, because the tokens of a
/// method go with it, and because its operator can repair them.
pub(crate) fn check_imported(acl: &AclTables, report: &mut ImportReport) {
    // The import itself reports other types.
    let methods = acl
        .all_auth_methods()
        .map(|row| &row.value)
        .filter(|method| ["jwt", "kubernetes", "oidc"].contains(&&*method.kind));
    let mut claims = BTreeMap::new();
    for method in methods {
        if let Err(refusal_if_new) = check(method) {
            // A new method is checked more strictly than a login needs, as for unknown settings. So this one may work.
            let sentence = match AuthMethodVerifier::new(method, Unknown::Ignored) {
                Ok(_) => format!("auth methods have a setting without effect: {refusal_if_new}"),
                Err(reason) => format!("auth methods refuse new logins: {reason}"),
            };
            report.note(&sentence, Some(&|| method.name.clone()));
        }
        claims.insert(method.name.to_ascii_lowercase(), binding::variables(method));
    }
    for (id, row) in acl.binding_rules_of(None) {
        let known = claims.get(&row.value.auth_method.to_ascii_lowercase());
        if let Some(Err(reason)) = known.map(|known| binding::check_with(&row.value, known)) {
            report.note(&format!("binding rules give no rights, or fail logins: {reason}"), Some(&|| id.to_string()));
        }
    }
}

/// The claims that the rules of a method can use, such as `value.name` and `list.groups`.
pub fn variables(method: &AuthMethod) -> Vec<String> {
    if method.kind == "kubernetes" {
        return kubernetes::CLAIMS.map(|name| format!("serviceaccount.{name}")).into();
    }
    let config: jwt::JwtConfig = decode::read(method.config.as_bytes(), Unknown::Ignored).unwrap_or_default();
    let lists = config.list_claim_mappings.values().map(|name| format!("list.{name}"));
    config.claim_mappings.values().map(|name| format!("value.{name}")).chain(lists).collect()
}

/// The verifier of each method that was used, with the keys that it has fetched. By the index of the method's creation,
/// and its name.
#[derive(Default)]
pub struct VerifierCache(Mutex<BTreeMap<(u64, String), CachedVerifier>>);

/// A verifier, with the method that it was made of.
type CachedVerifier = (AuthMethod, Arc<AuthMethodVerifier>);

impl VerifierCache {
    /// # Errors
    /// Why the credential is refused. The text never contains it.
    pub async fn verify(
        &self,
        world: &World,
        method: &IndexedRow<AuthMethod>,
        credential: &str,
    ) -> Result<Claims, String> {
        Ok(self.authenticate(world, method, credential).await?.claims)
    }

    /// [`VerifierCache::verify`], with the identity of the bearer.
    ///
    /// # Errors
    /// The same.
    pub async fn authenticate(
        &self,
        world: &World,
        method: &IndexedRow<AuthMethod>,
        credential: &str,
    ) -> Result<VerifiedCredential, String> {
        LoginAttempt::new(self, world, UNKNOWN_SENDER).authenticate(method, credential).await
    }

    /// Begins a login in a browser, and returns the provider's URL for it.
    ///
    /// # Errors
    /// Why the request is refused.
    pub async fn oidc_auth_url(
        &self,
        world: &World,
        method: &IndexedRow<AuthMethod>,
        request: &OidcAuthUrlRequest,
    ) -> Result<String, String> {
        LoginAttempt::new(self, world, UNKNOWN_SENDER).oidc_auth_url(method, request).await
    }

    /// Finishes a login that any server has begun. Also returns the `Meta` of the first request.
    ///
    /// # Errors
    /// Why the login is refused. The text never contains the code.
    pub async fn oidc_callback(
        &self,
        world: &World,
        method: &IndexedRow<AuthMethod>,
        request: &OidcCallbackRequest,
    ) -> Result<(VerifiedCredential, BTreeMap<String, String>), String> {
        LoginAttempt::new(self, world, UNKNOWN_SENDER).oidc_callback(method, request).await
    }

    fn of(&self, method: &IndexedRow<AuthMethod>) -> Result<Arc<AuthMethodVerifier>, LoginError> {
        let (key, mut known) = ((method.create_index, method.value.name.clone()), self.0.locked());
        // A method that is written again keeps its keys, which matters while their issuer is down.
        if let Some((former, verifier)) = known.get(&key)
            && (&former.kind, &former.config) == (&method.value.kind, &method.value.config)
        {
            return Ok(verifier.clone());
        }
        // An imported method may have settings of a later Consul.
        let verifier = AuthMethodVerifier::new(&method.value, Unknown::Ignored)
            .map_err(|reason| LoginError::from(reason).outage())?;
        let verifier = Arc::new(verifier);
        known.retain(|(_, name), _| *name != key.1);
        if known.len() >= LOGIN_VERIFIERS {
            known.pop_first();
        }
        known.insert(key, (method.value.clone(), verifier.clone()));
        Ok(verifier)
    }
}
