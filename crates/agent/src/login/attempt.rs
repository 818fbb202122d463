//! One request of a login. It knows its sender, so that the log can bound the lines of each sender separately.

use std::collections::BTreeMap;

use super::failure::{LoginError, log_failed_login};
use super::{AuthMethodVerifier, VerifiedCredential, VerifierCache};
use crate::api::login::{OidcAuthUrlRequest, OidcCallbackRequest};
use crate::state::acl::{AuthMethod, IndexedRow};
use crate::world::{ProblemKind, World};

const NOT_OIDC: &str = "the auth method is not of the type oidc: log in with a bearer token";

/// Does the work of [`VerifierCache`] for one sender.
pub struct LoginAttempt<'a> {
    verifiers: &'a VerifierCache,
    world: &'a World,
    sender: String,
}

impl<'a> LoginAttempt<'a> {
    /// The client must not be able to choose `sender`.
    pub fn new(verifiers: &'a VerifierCache, world: &'a World, sender: impl Into<String>) -> LoginAttempt<'a> {
        LoginAttempt { verifiers, world, sender: sender.into() }
    }

    /// See [`VerifierCache::authenticate`].
    pub async fn authenticate(
        &self,
        method: &IndexedRow<AuthMethod>,
        credential: &str,
    ) -> Result<VerifiedCredential, String> {
        let verification = async {
            match &*self.verifiers.of(method)? {
                AuthMethodVerifier::Jwt(verifier) => verifier.verify(self.world, credential).await,
                AuthMethodVerifier::Kubernetes(verifier) => verifier.verify(self.world, credential).await,
                AuthMethodVerifier::Oidc(_) => {
                    Err("an auth method of the type oidc takes no bearer token: leave it out".into())
                }
            }
        };
        self.conclude(method, Box::pin(verification).await)
    }

    /// See [`VerifierCache::oidc_auth_url`].
    pub async fn oidc_auth_url(
        &self,
        method: &IndexedRow<AuthMethod>,
        request: &OidcAuthUrlRequest,
    ) -> Result<String, String> {
        let url = async {
            match &*self.verifiers.of(method)? {
                AuthMethodVerifier::Oidc(verifier) => verifier.auth_url(self.world, request).await,
                _ => Err(NOT_OIDC.into()),
            }
        };
        url.await.map_err(|error: LoginError| error.record(self.world, &self.sender, &method.value.name))
    }

    /// See [`VerifierCache::oidc_callback`].
    pub async fn oidc_callback(
        &self,
        method: &IndexedRow<AuthMethod>,
        request: &OidcCallbackRequest,
    ) -> Result<(VerifiedCredential, BTreeMap<String, String>), String> {
        let exchange = async {
            match &*self.verifiers.of(method)? {
                AuthMethodVerifier::Oidc(verifier) => verifier.exchange(self.world, request).await,
                _ => Err(NOT_OIDC.into()),
            }
        };
        self.conclude(method, Box::pin(exchange).await)
    }

    /// Logs a failure outside the verification.
    pub fn log_failure(&self, method: &str, cause: &str) {
        log_failed_login(&self.sender, method, cause);
    }

    /// Ends a verification. Only a whole one shows that the method works again.
    fn conclude<T>(&self, method: &IndexedRow<AuthMethod>, outcome: Result<T, LoginError>) -> Result<T, String> {
        let verified = outcome.map_err(|error| error.record(self.world, &self.sender, &method.value.name))?;
        self.world.problems().resolve(ProblemKind::LoginsFail, &method.value.name);
        Ok(verified)
    }
}
