//! The auth method `oidc`: the authorization code flow of OpenID Connect, with PKCE.
//!
//! [`OidcVerifier::auth_url`] sends a browser to the provider, and [`OidcVerifier::exchange`] redeems the code that it
//! brings back. The provider accepts each code once. The provider's tokens are neither stored nor logged.

mod config;
mod flow;
mod user_info;

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::StatusCode;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};
use serde_json::Value;

use super::failure::LoginError;
use super::issuer::OidcProvider;
use super::remote::IdentityProviderError;
use super::{VerifiedCredential, claims, identity, jwt};
use crate::api::decode::Unknown;
use crate::api::login::{OidcAuthUrlRequest, OidcCallbackRequest};
use crate::limits;
use crate::state::acl::AuthMethod;
use crate::world::World;
use config::OidcConfig;
pub use config::without_unset;
use flow::{OidcFlow, OidcFlowHmacKey};

/// Longest `state` parameter in an OIDC provider's URL, in bytes. Web servers commonly take request lines of 8 KiB.
const OIDC_STATE: usize = 4096;
/// The shortest nonce that may be the only secret of a login.
const OIDC_NONCE_MIN: usize = 16;

pub struct OidcVerifier {
    method: String,
    config: OidcConfig,
    pub id_tokens: jwt::JwtVerifier,
}

impl OidcVerifier {
    pub fn new(method: &AuthMethod, unknown: Unknown) -> Result<OidcVerifier, String> {
        let (config, shared) = OidcConfig::parse(&method.config, unknown)?;
        Ok(OidcVerifier { method: method.name.clone(), config, id_tokens: jwt::JwtVerifier::new(shared)? })
    }

    pub async fn auth_url(&self, world: &World, request: &OidcAuthUrlRequest) -> Result<String, LoginError> {
        let config = &self.config;
        config.check_redirect(&request.redirect_uri)?;
        let key = self.key(&request.client_nonce)?;
        let flow = OidcFlow {
            id: world.entropy.uuid(),
            expires: world.clock.wall().0 + limits::OIDC_LOGIN.as_millis() as u64,
            redirect_uri: request.redirect_uri.clone(),
            meta: request.meta.clone(),
        };
        let state = key.encode(&flow);
        if state.len() > OIDC_STATE {
            return Err("Meta and RedirectURI do not fit into the provider's URL: shorten them".into());
        }
        let provider = self.id_tokens.provider(world).await?;
        let endpoint = provider.endpoint("authorization_endpoint")?;
        let scopes = config.scopes.iter().map(String::as_str).filter(|scope| *scope != "openid");
        let mut parameters = vec![
            ("response_type", "code".into()),
            ("client_id", config.client_id.clone()),
            ("redirect_uri", flow.redirect_uri.clone()),
            ("scope", Vec::from_iter(["openid"].into_iter().chain(scopes)).join(" ")),
            ("state", state),
            ("nonce", key.nonce(&flow)),
            ("acr_values", config.acr_values.join(" ")),
        ];
        if config.uses_pkce() {
            parameters
                .extend([("code_challenge", key.code_challenge(&flow)), ("code_challenge_method", "S256".into())]);
        }
        Ok(format!("{endpoint}{}{}", if endpoint.contains('?') { '&' } else { '?' }, form(&parameters)))
    }

    /// Finishes a login: checks its `state`, redeems the code, and verifies the ID token. Also returns the `Meta` of
    /// the first request.
    pub async fn exchange(
        &self,
        world: &World,
        request: &OidcCallbackRequest,
    ) -> Result<(VerifiedCredential, BTreeMap<String, String>), LoginError> {
        let key = self.key(&request.client_nonce)?;
        let flow = key.decode(&request.state).filter(|flow| world.clock.wall().0 < flow.expires);
        let flow = flow.ok_or("the State has expired, or is for another AuthMethod or ClientNonce: log in again")?;
        // Check the URI again: without a client secret, the caller knows the key, and can sign any state.
        self.config.check_redirect(&flow.redirect_uri)?;
        let provider = self.id_tokens.provider(world).await?;
        let tokens = self.redeem(world, &provider, &request.code, &key, &flow).await?;
        // The provider itself has sent these tokens, so the client is not to blame for a fault in them.
        let id_token = self.id_token(world, &tokens).await.map_err(LoginError::outage)?;
        if id_token["nonce"] != key.nonce(&flow) {
            return Err("the ID token is from another login (nonce)".into());
        }
        let mappings = &self.id_tokens.config;
        let mut user_info = Value::Null;
        if !claims::is_complete(mappings, &id_token) && !provider.metadata["userinfo_endpoint"].is_null() {
            // Without the groups, a selector with `not in` would admit everybody.
            let fetch = self.user_info(world, &provider, &tokens, &id_token);
            user_info = Box::pin(fetch).await.map_err(LoginError::outage)?;
        }
        let all = user_info::merged(&id_token, &user_info);
        if self.config.logs_claims {
            tracing::debug!(method = self.method, claims = %all, "claims of a login");
        }
        let claims = claims::mapped(mappings, &[&id_token, &user_info])?;
        Ok((VerifiedCredential { claims, identity: identity::of_claims(&all) }, flow.meta))
    }

    fn key(&self, client_nonce: &str) -> Result<OidcFlowHmacKey, String> {
        let min = OIDC_NONCE_MIN;
        if self.config.client_secret.is_empty() && client_nonce.len() < min {
            return Err(format!("the method has no client secret: send a random ClientNonce of {min} bytes or more"));
        }
        Ok(OidcFlowHmacKey::new(&self.method, &self.config.client_secret, client_nonce))
    }

    /// Exchanges the code for tokens at the provider's token endpoint, and returns that response.
    async fn redeem(
        &self,
        world: &World,
        provider: &OidcProvider<'_>,
        code: &str,
        key: &OidcFlowHmacKey,
        flow: &OidcFlow,
    ) -> Result<Value, LoginError> {
        if code.is_empty() {
            return Err("the request has no Code: pass the parameter code of the provider's redirect".into());
        }
        let OidcConfig { client_id, client_secret, .. } = &self.config;
        let (url, verifier) = (provider.endpoint("token_endpoint")?, key.code_verifier(flow));
        let (escaped_secret, escaped_code) = (escaped(client_secret).to_string(), escaped(code).to_string());
        let credentials = STANDARD.encode(format!("{}:{escaped_secret}", escaped(client_id)));
        // Every form of a secret that the provider could quote in an error, which must not reach the log.
        let secrets: [&str; 6] = [&credentials, &escaped_secret, client_secret, &verifier, &escaped_code, code];
        let mut parameters = vec![
            ("grant_type", "authorization_code".into()),
            ("code", code.into()),
            ("redirect_uri", flow.redirect_uri.clone()),
        ];
        parameters.extend(self.config.uses_pkce().then(|| ("code_verifier", verifier.clone())));
        let methods = provider.metadata["token_endpoint_auth_methods_supported"].as_array();
        let offers = |name: &str| methods.is_none_or(|all| all.iter().any(|method| method == name));
        // A provider can offer both ways to send the secret, and accept only one of them from each client.
        let mut attempts = Vec::new();
        if offers("client_secret_basic") && !client_secret.is_empty() {
            attempts.push((Some(format!("Basic {credentials}")), form(&parameters)));
        }
        if offers("client_secret_post") || attempts.is_empty() {
            parameters.extend([("client_id", client_id.clone()), ("client_secret", client_secret.clone())]);
            attempts.push((None, form(&parameters)));
        }
        let mut errors = Vec::new();
        for (authorization, body) in attempts {
            let mut remote = provider.with_credentials(authorization);
            remote.headers.push(("Content-Type".into(), "application/x-www-form-urlencoded".into()));
            match remote.json(world, url, Some(body), &secrets).await {
                Ok(tokens) => return Ok(tokens),
                Err(error) => errors.push(error),
            }
            if !errors.iter().all(leaves_code_unused) {
                break;
            }
        }
        // Anybody can send a wrong code, so that does not count as an outage of the method.
        let is_wrong_code = errors.iter().any(|error| error.code == "invalid_grant")
            || errors.iter().all(|error| error.code == "invalid_request");
        let mut causes = Vec::from_iter(errors.iter().map(ToString::to_string));
        causes.dedup();
        let cure = "log in again. If that fails too, check OIDCClientSecret and the server's log";
        let error = LoginError::new(format!("the provider has not accepted the Code: {cure}"), causes.join("; "));
        Err(LoginError { is_outage: !is_wrong_code, ..error })
    }

    /// The claims of the ID token in `tokens`. Beyond a valid JWT of the issuer, it checks what OpenID Connect Core, 2
    /// and 3.1.3.7, demand. The caller checks the nonce.
    async fn id_token(&self, world: &World, tokens: &Value) -> Result<Value, LoginError> {
        let jwt = tokens["id_token"].as_str().ok_or("the provider has sent no ID token")?;
        let claims = self.id_tokens.claims(world, jwt).await?;
        let is_client = |party: &Value| *party == self.config.client_id;
        let other_client = "the ID token is for another client than OIDCClientID (aud, azp)";
        if !jwt::list(&claims["aud"]).iter().any(is_client) {
            return Err(jwt::mismatch(other_client, &claims, "aud"));
        }
        if !jwt::list(&claims["azp"]).iter().all(is_client) {
            return Err(jwt::mismatch(other_client, &claims, "azp"));
        }
        if claims["sub"].as_str().is_none_or(str::is_empty) {
            return Err("the ID token names no subject (sub)".into());
        }
        if let Some(name) = ["exp", "iat"].into_iter().find(|name| claims[*name].is_null()) {
            return Err(format!("the ID token lacks the claim {name}, which OpenID Connect requires").into());
        }
        Ok(claims)
    }
}

/// Whether the provider has refused the request before it came to the code. A code may be sent once (RFC 6749, 4.1.2), and
/// a provider can revoke the tokens of one that comes again.
fn leaves_code_unused(error: &IdentityProviderError) -> bool {
    let is_refusal =
        matches!(error.status, Some(StatusCode::BAD_REQUEST | StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN));
    is_refusal && error.code != "invalid_grant"
}

/// Leaves out empty values.
fn form(parameters: &[(&str, String)]) -> String {
    let filled = parameters.iter().filter(|(_, value)| !value.is_empty());
    Vec::from_iter(filled.map(|(name, value)| format!("{name}={}", escaped(value)))).join("&")
}

fn escaped(text: &str) -> PercentEncode<'_> {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, RESERVED)
}
