//! What a login with OIDC must remember between its two requests.
//!
//! No server stores it: it travels through the provider as the signed `state`. So any server can finish a login, and a
//! stranger who begins many takes no memory. The key depends on the method's client secret and on the caller's nonce,
//! and neither is ever in a URL. The verifier of PKCE and the nonce of the ID token are derived with the same key.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::{digest, hmac};
use serde::{Deserialize, Serialize};
use serde_json::json;
use uuid::Uuid;

#[derive(Serialize, Deserialize)]
pub struct OidcFlow {
    /// Random.
    pub id: Uuid,
    /// In milliseconds since 1970.
    pub expires: u64,
    pub redirect_uri: String,
    pub meta: BTreeMap<String, String>,
}

pub struct OidcFlowHmacKey(hmac::Key);

impl OidcFlowHmacKey {
    pub fn new(method: &str, client_secret: &str, client_nonce: &str) -> OidcFlowHmacKey {
        let material = json!([method, client_secret, client_nonce]).to_string();
        OidcFlowHmacKey(hmac::Key::new(hmac::HMAC_SHA256, material.as_bytes()))
    }

    pub fn encode(&self, flow: &OidcFlow) -> String {
        let payload = URL_SAFE_NO_PAD.encode(json!(flow).to_string());
        format!("{payload}.{}", self.sign(&format!("state {payload}")))
    }

    /// `None` unless this key has encoded the state.
    pub fn decode(&self, state: &str) -> Option<OidcFlow> {
        let (payload, signature) = state.split_once('.')?;
        hmac::verify(&self.0, format!("state {payload}").as_bytes(), &URL_SAFE_NO_PAD.decode(signature).ok()?).ok()?;
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(payload).ok()?).ok()
    }

    pub fn nonce(&self, flow: &OidcFlow) -> String {
        self.sign(&format!("nonce {}", flow.id))
    }

    pub fn code_verifier(&self, flow: &OidcFlow) -> String {
        self.sign(&format!("verifier {}", flow.id))
    }

    /// By the method S256 of RFC 7636.
    pub fn code_challenge(&self, flow: &OidcFlow) -> String {
        URL_SAFE_NO_PAD.encode(digest::digest(&digest::SHA256, self.code_verifier(flow).as_bytes()))
    }

    fn sign(&self, message: &str) -> String {
        URL_SAFE_NO_PAD.encode(hmac::sign(&self.0, message.as_bytes()))
    }
}
