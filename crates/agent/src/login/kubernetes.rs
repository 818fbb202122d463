//! The auth method `kubernetes`: the API server reviews the token of a service account.

use http::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};

use super::failure::LoginError;
use super::remote::{IdentityProviderClient, redacted};
use super::{VerifiedCredential, identity};
use crate::api::login::Claims;
use crate::world::World;

pub const CLAIMS: [&str; 3] = ["namespace", "name", "uid"];
/// The annotation of a service account that replaces its name.
const SERVICE_NAME: &str = "consul.hashicorp.com/service-name";

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct KubernetesAuthConfig {
    #[serde(rename = "Host")]
    host: String,
    #[serde(rename = "CACert")]
    authorities: String,
    /// May create token reviews and read service accounts.
    #[serde(rename = "ServiceAccountJWT")]
    reviewer: String,
}

pub struct KubernetesVerifier {
    remote: IdentityProviderClient,
    url: String,
    reviewer: String,
    /// As configured, in PEM.
    pub authorities: String,
}

impl KubernetesVerifier {
    pub fn new(
        KubernetesAuthConfig { host, authorities, reviewer }: KubernetesAuthConfig,
    ) -> Result<KubernetesVerifier, String> {
        if host.is_empty() || authorities.is_empty() || reviewer.trim().is_empty() {
            return Err("set Host, CACert and ServiceAccountJWT".into());
        }
        let url = if host.contains("://") { host } else { format!("https://{host}") };
        let mut remote = IdentityProviderClient::new(("Host", &url), ("CACert", &authorities))?;
        remote.headers.push(("Authorization".into(), format!("Bearer {}", reviewer.trim())));
        // The requests have credentials.
        remote.redirects = false;
        Ok(KubernetesVerifier {
            remote,
            url: url.trim_end_matches('/').into(),
            reviewer: reviewer.trim().into(),
            authorities,
        })
    }

    pub async fn verify(&self, world: &World, token: &str) -> Result<VerifiedCredential, LoginError> {
        let secrets = [self.reviewer.as_str(), token.trim()];
        let review =
            json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token.trim()}});
        let url = format!("{}/apis/authentication.k8s.io/v1/tokenreviews", self.url);
        let status = &self.request(world, &url, Some(review), &secrets).await?["status"];
        if status["authenticated"] != true {
            let words = status["error"].as_str().map_or("not authenticated".into(), |words| redacted(words, &secrets));
            return Err(format!("Kubernetes refuses the token: {words}").into());
        }
        let is_name =
            |name: &str| !name.is_empty() && name.bytes().all(|c| c.is_ascii_alphanumeric() || b"-.".contains(&c));
        let user = status["user"]["username"].as_str().and_then(|user| user.strip_prefix("system:serviceaccount:"));
        let user =
            user.and_then(|user| user.split_once(':')).filter(|(namespace, name)| is_name(namespace) && is_name(name));
        let (namespace, name) = user.ok_or("the token is not that of a service account")?;
        let url = format!("{}/api/v1/namespaces/{namespace}/serviceaccounts/{name}", self.url);
        let account = self.request(world, &url, None, &secrets).await?;
        let name = account["metadata"]["annotations"][SERVICE_NAME].as_str().unwrap_or(name);
        let values = [namespace, name, status["user"]["uid"].as_str().unwrap_or_default()];
        let serviceaccount =
            CLAIMS.into_iter().zip(values).map(|(claim, value)| (claim.into(), value.into())).collect();
        let identity = identity::of_claims(&json!({"iss": self.url, "sub": status["user"]["username"]}));
        Ok(VerifiedCredential { claims: Claims { serviceaccount, ..Claims::default() }, identity })
    }

    async fn request(
        &self,
        world: &World,
        url: &str,
        body: Option<Value>,
        secrets: &[&str],
    ) -> Result<Value, LoginError> {
        self.remote.json(world, url, body.map(|body| body.to_string()), secrets).await.map_err(|error| {
            // 400 is the response to an empty token, and so the client's fault.
            let is_outage = error.status != Some(StatusCode::BAD_REQUEST);
            LoginError {
                is_outage,
                ..LoginError::new("cannot ask Kubernetes about the token: the server's log says why", error)
            }
        })
    }
}
