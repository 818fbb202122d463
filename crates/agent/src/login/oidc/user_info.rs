//! The UserInfo endpoint (OpenID Connect Core, 5.3). Some providers tell groups only there.

use serde_json::Value;

use super::OidcVerifier;
use crate::login::failure::LoginError;
use crate::login::issuer::OidcProvider;
use crate::login::jwt;
use crate::world::World;

const MISSING: &str =
    "the provider has not sent the user info: log in again. If that fails too, check the server's log";
/// Between the five parts of an encrypted JWT.
const DOTS_OF_JWE: usize = 4;

impl OidcVerifier {
    /// The claims that the provider has about the subject of an ID token. `tokens` is the response of the token endpoint.
    pub(super) async fn user_info(
        &self,
        world: &World,
        provider: &OidcProvider<'_>,
        tokens: &Value,
        id_token: &Value,
    ) -> Result<Value, LoginError> {
        let access_token = tokens["access_token"].as_str().filter(|token| !token.is_empty());
        let access_token = access_token.ok_or_else(|| LoginError::new(MISSING, "it has issued no access token"))?;
        let url = provider.endpoint("userinfo_endpoint")?;
        let remote = provider.with_credentials(Some(format!("Bearer {access_token}")));
        let body = remote.request(world, url, None, &[access_token]).await;
        let body = body.map_err(|error| LoginError::new(MISSING, error))?;
        let claims = match serde_json::from_slice::<Value>(&body) {
            Ok(claims) => claims,
            Err(_) => self.signed_user_info(world, &String::from_utf8_lossy(&body), id_token).await?,
        };
        if claims["sub"] != id_token["sub"] {
            return Err(jwt::mismatch("the user info is about another subject", &claims, "sub"));
        }
        Ok(claims)
    }

    /// Verifies user info that comes as a JWT. Unlike an ID token, it needs no times, and older providers leave out
    /// `iss` and `aud` (Core, 5.3.2).
    async fn signed_user_info(&self, world: &World, text: &str, id_token: &Value) -> Result<Value, LoginError> {
        if text.starts_with("ey") && text.matches('.').count() == DOTS_OF_JWE {
            return Err("the user info is encrypted: turn that off for this client at the provider".into());
        }
        let invalid = |error: LoginError| {
            LoginError::new(
                MISSING,
                format!("it is neither JSON nor a valid JWT: {} {}", error.message, error.detail).trim(),
            )
        };
        let claims = self.id_tokens.signed_claims(world, text).await.map_err(invalid)?;
        if !claims["exp"].is_null() {
            let times = serde_json::json!({"exp": claims["exp"]});
            self.id_tokens.check_times(&times, world).map_err(invalid)?;
        }
        if !claims["iss"].is_null() && claims["iss"] != id_token["iss"] {
            return Err(jwt::mismatch("the user info is from another issuer (iss)", &claims, "iss"));
        }
        let audiences = jwt::list(&claims["aud"]);
        if !audiences.is_empty() && !audiences.iter().any(|party| *party == self.config.client_id) {
            return Err(jwt::mismatch("the user info is for another client than OIDCClientID (aud)", &claims, "aud"));
        }
        Ok(claims)
    }
}

/// The claims of an ID token, and those that only the user info has.
pub(super) fn merged(id_token: &Value, user_info: &Value) -> Value {
    let mut all = id_token.as_object().cloned().unwrap_or_default();
    for (name, value) in user_info.as_object().into_iter().flatten() {
        if all.get(name).is_none_or(|existing| existing.is_null() || existing.as_str() == Some("")) {
            all.insert(name.clone(), value.clone());
        }
    }
    all.into()
}
