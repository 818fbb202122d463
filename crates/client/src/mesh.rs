//! The service mesh: config entries, intentions, certificates and sidecars.
//!
//! Config entries are JSON with Consul's names. [`ConfigEntry::read`](crate::api::config_entry::ConfigEntry::read)
//! checks one without a server.

use hyper::{Method, StatusCode};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::body;
use super::http::{Http, Request};
use super::path::Path;
use crate::api::ca::Configuration;
use crate::api::definition::ServiceDefinition;
pub use crate::api::intention::Intention;
use crate::error::{Error, Result};

const INTENTIONS: &str = "/v1/connect/intentions";
const CA_CONFIGURATION: &str = "/v1/connect/ca/configuration";

fn entry(kind: &str, name: &str) -> Path {
    Path::named(&format!("{}/", String::from(Path::named("/v1/config/", kind))), name)
}

fn with_cas(path: Path, cas: Option<u64>) -> Path {
    match cas {
        Some(index) => path.with("cas", Some(&index.to_string())),
        None => path,
    }
}

fn pair(endpoint: &str, source: &str, destination: &str) -> Path {
    Path::new(format!("{INTENTIONS}/{endpoint}")).with("source", Some(source)).with("destination", Some(destination))
}

/// The errors of all these calls are those of [`Http::send`], and of a response with another status than 200.
impl Http {
    /// The config entries of a kind, by name.
    pub async fn config_entries(&self, kind: &str) -> Result<Vec<Value>> {
        self.exchange_json(Method::GET, Path::named("/v1/config/", kind), None).await
    }

    /// The same, but only those that a filter selects.
    pub async fn config_entries_matching(&self, kind: &str, filter: &str) -> Result<Vec<Value>> {
        self.exchange_json(Method::GET, Path::named("/v1/config/", kind).with("filter", Some(filter)), None).await
    }

    /// One config entry. If it does not exist, the error has the status 404.
    pub async fn config_entry(&self, kind: &str, name: &str) -> Result<Value> {
        self.exchange_json(Method::GET, entry(kind, name), None).await
    }

    /// Writes a config entry. With `cas`, only if that is its ModifyIndex, or 0 and it is new.
    pub async fn set_config_entry(&self, entry: &Value, cas: Option<u64>) -> Result<bool> {
        self.exchange_json(Method::PUT, with_cas(Path::new("/v1/config".into()), cas), Some(entry.clone())).await
    }

    /// Deletes a config entry. With `cas`, only if that is its ModifyIndex.
    pub async fn delete_config_entry(&self, kind: &str, name: &str, cas: Option<u64>) -> Result<bool> {
        let response: Value = self.exchange_json(Method::DELETE, with_cas(entry(kind, name), cas), None).await?;
        Ok(response != false)
    }

    /// All intentions, by precedence.
    pub async fn intentions(&self) -> Result<Vec<Intention>> {
        self.exchange_json(Method::GET, Path::new(INTENTIONS.into()), None).await
    }

    /// The intentions that apply to a service, by precedence. `by` is `source` or `destination`.
    pub async fn matching_intentions(&self, by: &str, service: &str) -> Result<Vec<Intention>> {
        let path = Path::new(format!("{INTENTIONS}/match")).with("by", Some(by)).with("name", Some(service));
        let by_name: std::collections::BTreeMap<String, Option<Vec<Intention>>> =
            self.exchange_json(Method::GET, path, None).await?;
        Ok(by_name.into_values().flatten().flatten().collect())
    }

    /// The intention with exactly these names. If it does not exist, the error has the status 404.
    pub async fn intention(&self, source: &str, destination: &str) -> Result<Intention> {
        self.exchange_json(Method::GET, pair("exact", source, destination), None).await
    }

    /// The intention with this id.
    pub async fn intention_by_id(&self, id: &str) -> Result<Intention> {
        self.exchange_json(Method::GET, Path::named(&format!("{INTENTIONS}/"), id), None).await
    }

    /// Creates an intention. It is an error if there is one with its names.
    pub async fn create_intention(&self, intention: &Intention) -> Result<()> {
        self.exchange_json::<Value>(Method::POST, Path::new(INTENTIONS.into()), Some(json!(intention))).await.map(drop)
    }

    /// Creates an intention, or replaces the one with its names.
    pub async fn set_intention(&self, intention: &Intention) -> Result<()> {
        let path = pair("exact", &intention.source_name, &intention.destination_name);
        self.exchange_json::<Value>(Method::PUT, path, Some(json!(intention))).await.map(drop)
    }

    /// Deletes the intention with exactly these names, if there is one.
    pub async fn delete_intention(&self, source: &str, destination: &str) -> Result<()> {
        self.exchange_json::<Value>(Method::DELETE, pair("exact", source, destination), None).await.map(drop)
    }

    /// Whether the intentions allow a connection.
    pub async fn is_allowed(&self, source: &str, destination: &str) -> Result<bool> {
        let response: Value = self.exchange_json(Method::GET, pair("check", source, destination), None).await?;
        Ok(response["Allowed"] == true)
    }

    /// The configuration of the certificate authority, without its private key.
    pub async fn ca_configuration(&self) -> Result<Configuration> {
        self.exchange_json(Method::GET, Path::new(CA_CONFIGURATION.into()), None).await
    }

    /// Sets it. One that requests another key also replaces the root.
    pub async fn set_ca_configuration(&self, configuration: &Configuration) -> Result<()> {
        self.exchange_json::<Value>(Method::PUT, Path::new(CA_CONFIGURATION.into()), Some(json!(configuration)))
            .await
            .map(drop)
    }

    /// Replaces the root, and returns the id of the new one. With `revoke`, no earlier certificate is accepted any more.
    pub async fn rotate_root(&self, revoke: bool) -> Result<String> {
        let path = Path::new("/v1/connect/ca/rotate".into()).with("revoke", Some(&revoke.to_string()));
        let response: Value = self.exchange_json(Method::POST, path, None).await?;
        Ok(response["ActiveRootID"].as_str().unwrap_or_default().into())
    }

    /// Registers a service together with its sidecar, which ends when the service is removed.
    pub async fn register_with_sidecar(&self, service: &ServiceDefinition, sidecar: &ServiceDefinition) -> Result<()> {
        let sidecar = ServiceDefinition { id: String::new(), connect: sidecar.connect.shown(), ..sidecar.clone() };
        let mut body = body::service_definition(service);
        body["Connect"] = json!({"SidecarService": body::service_definition(&sidecar)});
        self.put(Path::new("/v1/agent/service/register".into()), body.to_string()).await
    }

    /// An empty response counts as null.
    async fn exchange_json<T: DeserializeOwned>(&self, method: Method, path: Path, body: Option<Value>) -> Result<T> {
        let body = body.map(|body| body.to_string()).unwrap_or_default();
        let reply = self.send(Request { body: body.into(), ..Request::new(method, path.into()) }).await?;
        if reply.status != StatusCode::OK {
            return Err(reply.error(self.address()));
        }
        serde_json::from_slice(if reply.body.is_empty() { b"null" } else { &reply.body })
            .map_err(|error| Error::Unknown(format!("{} answered with something else: {error}", self.address())))
    }
}
