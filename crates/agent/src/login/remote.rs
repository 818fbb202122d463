//! Requests to an identity provider, and the provider's words for a refusal.

use std::fmt;

use http::StatusCode;
use serde_json::Value;

use crate::agent::probe::{self, FetchedResponse, ProbeRequest};
use crate::limits;
use crate::tls::{self, Trust};
use crate::world::World;

/// The fields of an error in OAuth (RFC 6749, 5.2), and in Kubernetes.
const ERROR_FIELDS: [&str; 3] = ["error", "error_description", "message"];

/// A server that a method names.
#[derive(Clone)]
pub struct IdentityProviderClient {
    tls: tls::Client,
    pub headers: Vec<(String, String)>,
    /// Whether it may redirect, on its own host.
    pub redirects: bool,
}

/// A failed request. Only the operator may see it, because it has the URL.
#[derive(Debug)]
pub struct IdentityProviderError {
    /// `None` without a response. The server may still have acted on the request.
    pub status: Option<StatusCode>,
    /// The error code of OAuth, such as `invalid_grant`, or empty.
    pub code: String,
    text: String,
}

impl fmt::Display for IdentityProviderError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl From<String> for IdentityProviderError {
    fn from(text: String) -> IdentityProviderError {
        IdentityProviderError { status: None, code: String::new(), text }
    }
}

impl IdentityProviderClient {
    /// `url` and `authorities` are each the name of a setting and its value.
    pub fn new(url: (&str, &str), authorities: (&str, &str)) -> Result<IdentityProviderClient, String> {
        let parsed = url.1.parse::<http::Uri>();
        if !parsed.is_ok_and(|url| matches!(url.scheme_str(), Some("http" | "https")) && url.host().is_some()) {
            return Err(format!("{} is not of the form https://HOST:PORT/PATH", url.0));
        }
        let trust = match authorities.1 {
            "" => Trust::Authorities,
            pem => {
                Trust::These(tls::authorities_in(pem).map_err(|reason| format!("{}: {reason}", authorities.0))?.into())
            }
        };
        // Kubernetes has its keys only as `application/jwk-set+json`.
        let headers =
            [("Accept", "application/json, */*"), ("Content-Type", "application/json"), ("User-Agent", "quorate")];
        let headers = headers.map(|(name, value)| (name.into(), value.into())).into();
        Ok(IdentityProviderClient { tls: tls::Client { trust, ..tls::Client::default() }, headers, redirects: true })
    }

    /// Posts the body, if there is one, and returns that of the response. An error has none of the `secrets`.
    pub async fn request(
        &self,
        world: &World,
        url: &str,
        body: Option<String>,
        secrets: &[&str],
    ) -> Result<Vec<u8>, IdentityProviderError> {
        let (method, body) = body.map_or(("GET", String::new()), |body| ("POST", body));
        let probe_request = ProbeRequest {
            url,
            method,
            headers: &self.headers,
            body: &body,
            redirects: self.redirects,
            tls: &self.tls,
        };
        let fetch = probe::fetch_response(world, &probe_request, limits::LOGIN_FETCH, limits::LOGIN_DOCUMENT);
        accepted(Box::pin(fetch).await?, secrets)
    }

    /// [`IdentityProviderClient::request`] for a response in JSON.
    pub async fn json(
        &self,
        world: &World,
        url: &str,
        body: Option<String>,
        secrets: &[&str],
    ) -> Result<Value, IdentityProviderError> {
        serde_json::from_slice(&self.request(world, url, body, secrets).await?)
            .map_err(|error| format!("the answer of the identity provider is not JSON: {error}").into())
    }
}

/// The body of a success. Some providers send an error with the status 200.
fn accepted(
    FetchedResponse { summary, status, challenge, body }: FetchedResponse,
    secrets: &[&str],
) -> Result<Vec<u8>, IdentityProviderError> {
    let document = serde_json::from_slice::<Value>(&body).unwrap_or_default();
    let code = document["error"].as_str().unwrap_or_default();
    if status.is_success() && code.is_empty() {
        return Ok(body);
    }
    let plain = std::str::from_utf8(&body).unwrap_or_default().trim();
    let mut words = Vec::from_iter(ERROR_FIELDS.iter().filter_map(|field| document[*field].as_str()));
    if words.is_empty() {
        // UserInfo has its error in this header (RFC 6750, 3).
        words.push(&challenge);
        words.extend(Some(plain).filter(|text| document.is_null() && !text.starts_with(['<', '{'])));
    }
    words.retain(|text| !text.is_empty());
    let text = if words.is_empty() { summary } else { format!("{summary}: {}", redacted(&words.join(": "), secrets)) };
    Err(IdentityProviderError { status: Some(status), code: code.into(), text })
}

/// Replaces the secrets in a provider's words, because providers quote the credentials that they refuse. List those
/// that the client has chosen last: one could be a part of another secret, which would then no longer be found.
pub fn redacted(words: &str, secrets: &[&str]) -> String {
    let secrets = secrets.iter().filter(|secret| !secret.is_empty());
    secrets.fold(words.to_owned(), |words, secret| words.replace(*secret, "***"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_has_the_words_of_the_provider_and_no_secret() {
        for (status, challenge, body, words) in [
            (
                400,
                "",
                r#"{"error": "invalid_client", "error_description": "hunter2 is old"}"#,
                ": invalid_client: *** is old",
            ),
            (200, "", r#"{"error": "bad_code", "access_token": "other"}"#, ": bad_code"),
            (403, "", r#"{"kind": "Status", "message": "forbidden"}"#, ": forbidden"),
            (401, r#"Bearer error="invalid_token""#, "", r#": Bearer error="invalid_token""#),
            (503, "", "no healthy upstream\n", ": no healthy upstream"),
            (502, "", "<html>", ""),
            (500, "", r#"{"id_token": "other"}"#, ""),
        ] {
            let status = StatusCode::from_u16(status).unwrap();
            let fetched =
                FetchedResponse { summary: "GET".into(), status, challenge: challenge.into(), body: body.into() };
            assert_eq!(accepted(fetched, &["", "hunter2"]).unwrap_err().to_string(), format!("GET{words}"));
        }
    }
}
