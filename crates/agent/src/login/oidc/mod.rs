//! The auth method `oidc`: the authorization code flow of OpenID Connect, with PKCE.
//!
//! [`Verifier::auth_url`] sends a browser to the provider, and [`Verifier::exchange`] redeems the code that it brings back.
//! The provider accepts each code once. The provider's tokens are neither stored nor logged.

mod config;
mod flow;

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};
use serde_json::Value;

use super::issuer::Provider;
use super::{Verified, jwt};
use crate::api::decode::Unknown;
use crate::api::login::{OidcAuthUrlRequest, OidcCallbackRequest};
use crate::limits;
use crate::state::acl::AuthMethod;
use crate::world::World;
use config::Config;
pub use config::without_unset;
use flow::{Flow, FlowKey};

pub struct Verifier {
    method: String,
    config: Config,
    pub id_tokens: jwt::Verifier,
}

impl Verifier {
    pub fn new(method: &AuthMethod, unknown: Unknown) -> Result<Verifier, String> {
        let (config, shared) = Config::parse(&method.config, unknown)?;
        Ok(Verifier { method: method.name.clone(), config, id_tokens: jwt::Verifier::new(shared)? })
    }

    pub async fn auth_url(&self, world: &World, request: &OidcAuthUrlRequest) -> Result<String, String> {
        let config = &self.config;
        config.check_redirect(&request.redirect_uri)?;
        let key = self.key(&request.client_nonce)?;
        let flow = Flow {
            id: world.entropy.uuid(),
            expires: world.clock.wall().0 + limits::OIDC_LOGIN.as_millis() as u64,
            redirect_uri: request.redirect_uri.clone(),
            meta: request.meta.clone(),
        };
        let state = key.encode(&flow);
        if state.len() > limits::OIDC_STATE {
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

    /// Also returns the `Meta` of the first request.
    pub async fn exchange(
        &self,
        world: &World,
        request: &OidcCallbackRequest,
    ) -> Result<(Verified, BTreeMap<String, String>), String> {
        let key = self.key(&request.client_nonce)?;
        let flow = key.decode(&request.state).filter(|flow| world.clock.wall().0 < flow.expires);
        let flow = flow.ok_or("the State has expired, or is for another AuthMethod or ClientNonce: log in again")?;
        // Without a client secret, the caller knows the key.
        self.config.check_redirect(&flow.redirect_uri)?;
        let provider = self.id_tokens.provider(world).await?;
        let tokens = self.redeem(world, &provider, &request.code, &key, &flow).await?;
        let id_token = tokens["id_token"].as_str().ok_or("the provider has sent no ID token")?;
        let mut claims = self.id_tokens.claims(world, id_token).await?;
        self.check_id_token(&claims, &key.nonce(&flow))?;
        if let Some(access_token) = tokens["access_token"].as_str()
            && self.id_tokens.lacks_mapped(&claims)
            && !provider.metadata["userinfo_endpoint"].is_null()
        {
            // Without the groups, a selector with `not in` would admit everybody.
            add_user_info(world, &provider, access_token, &mut claims).await?;
        }
        if self.config.logs_claims {
            tracing::debug!(method = self.method, %claims, "claims of a login");
        }
        Ok((self.id_tokens.verified(&claims)?, flow.meta))
    }

    fn key(&self, client_nonce: &str) -> Result<FlowKey, String> {
        let least = limits::OIDC_NONCE_MIN;
        if self.config.client_secret.is_empty() && client_nonce.len() < least {
            return Err(format!("the method has no client secret: send a random ClientNonce of {least} bytes or more"));
        }
        Ok(FlowKey::new(&self.method, &self.config.client_secret, client_nonce))
    }

    async fn redeem(
        &self,
        world: &World,
        provider: &Provider<'_>,
        code: &str,
        key: &FlowKey,
        flow: &Flow,
    ) -> Result<Value, String> {
        let Config { client_id, client_secret, .. } = &self.config;
        let mut parameters = vec![
            ("grant_type", "authorization_code".into()),
            ("code", code.into()),
            ("redirect_uri", flow.redirect_uri.clone()),
        ];
        parameters.extend(self.config.uses_pkce().then(|| ("code_verifier", key.code_verifier(flow))));
        let methods = provider.metadata["token_endpoint_auth_methods_supported"].as_array();
        let offers = |name: &str| methods.is_none_or(|all| all.iter().any(|method| method == name));
        // A provider can offer both ways to send the secret, and accept only one of them from each client.
        let mut attempts = Vec::new();
        if offers("client_secret_basic") && !client_secret.is_empty() {
            let credentials = STANDARD.encode(format!("{}:{}", escaped(client_id), escaped(client_secret)));
            attempts.push((Some(format!("Basic {credentials}")), form(&parameters)));
        }
        if offers("client_secret_post") || attempts.is_empty() {
            parameters.extend([("client_id", client_id.clone()), ("client_secret", client_secret.clone())]);
            attempts.push((None, form(&parameters)));
        }
        let mut errors = Vec::new();
        for (authorization, body) in attempts {
            match provider.request(world, "token_endpoint", authorization, Some(body)).await {
                Ok(tokens) => return Ok(tokens),
                Err(error) => errors.push(error),
            }
        }
        tracing::warn!(method = self.method, ?errors, "cannot redeem the code of a login");
        let cure = "log in again. If that fails too, check OIDCClientSecret and the server's log";
        Err(format!("the provider has not accepted the Code: {cure}"))
    }

    /// What OpenID Connect Core, 3.1.3.7, demands beyond a valid JWT of the issuer.
    fn check_id_token(&self, claims: &Value, nonce: &str) -> Result<(), String> {
        let is_client = |party: &Value| *party == self.config.client_id;
        if !jwt::list(&claims["aud"]).iter().any(is_client) || !jwt::list(&claims["azp"]).iter().all(is_client) {
            return Err("the ID token is for another client than OIDCClientID (aud, azp)".into());
        }
        if claims["nonce"] != nonce {
            return Err("the ID token is from another login (nonce)".into());
        }
        if claims["sub"].as_str().is_none_or(str::is_empty) {
            return Err("the ID token names no subject (sub)".into());
        }
        Ok(())
    }
}

/// Some providers tell groups only here. The claims of the ID token stay.
async fn add_user_info(
    world: &World,
    provider: &Provider<'_>,
    access_token: &str,
    claims: &mut Value,
) -> Result<(), String> {
    let response = provider.request(world, "userinfo_endpoint", Some(format!("Bearer {access_token}")), None).await;
    let user_info = response.map_err(|error| {
        tracing::warn!(error, "cannot get the user info of a login");
        "the provider has not sent the user info: log in again. If that fails too, check the server's log"
    })?;
    match user_info {
        Value::Object(mut merged) if merged.get("sub") == claims.get("sub") => {
            merged.extend(claims.as_object().cloned().unwrap_or_default());
            *claims = merged.into();
            Ok(())
        }
        _ => Err("the user info is about another subject".into()),
    }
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
