//! The services and checks of the agent's own node.

use std::collections::BTreeMap;

use http::{Method, StatusCode};

use super::body;
use super::health::{Status, status_name};
use super::http::{Http, Request};
use super::path::Path;
use crate::api::agent::AgentCheck;
use crate::api::catalog::{Check, Service};
pub use crate::api::definition::{CheckDefinition, ServiceDefinition};
use crate::error::Result;

impl Http {
    /// Registers a service on the agent's node, or replaces the one with this id.
    ///
    /// # Errors
    /// `Request` if the definition is invalid. Otherwise as [`Http::leader`].
    pub async fn register_service(&self, service: &ServiceDefinition) -> Result<()> {
        let body = body::service_definition(service).to_string();
        self.put(Path::new("/v1/agent/service/register".into()), body).await
    }

    /// Removes a service and its checks from the agent's node.
    ///
    /// # Errors
    /// `Request` if the service does not exist. Otherwise as [`Http::leader`].
    pub async fn deregister_service(&self, id: &str) -> Result<()> {
        self.put(Path::named("/v1/agent/service/deregister/", id), String::new()).await
    }

    /// Registers a check on the agent's node, or replaces the one with this id.
    ///
    /// # Errors
    /// `Request` if the definition is invalid. Otherwise as [`Http::leader`].
    pub async fn register_check(&self, check: &CheckDefinition) -> Result<()> {
        self.put(Path::new("/v1/agent/check/register".into()), body::check_definition(check).to_string()).await
    }

    /// Removes a check from the agent's node.
    ///
    /// # Errors
    /// `Request` if the check does not exist. Otherwise as [`Http::leader`].
    pub async fn deregister_check(&self, id: &str) -> Result<()> {
        self.put(Path::named("/v1/agent/check/deregister/", id), String::new()).await
    }

    /// Reports the status and the output of a TTL check, and starts its TTL again. It is safe to repeat this.
    ///
    /// # Errors
    /// `Request` with the status 404 if the agent does not know the check: register it again. Old versions of Consul
    /// respond with 500. Otherwise as [`Http::leader`].
    pub async fn update_ttl(&self, id: &str, status: Status, output: &str) -> Result<()> {
        let body = serde_json::json!({"Status": status_name(status), "Output": output});
        self.put(Path::named("/v1/agent/check/update/", id), body.to_string()).await
    }

    /// Starts maintenance of the agent's node, or of one service on it, with a reason. `None` as the reason ends it.
    ///
    /// # Errors
    /// `Request` if the service does not exist. Otherwise as [`Http::leader`].
    pub async fn maintain(&self, service: Option<&str>, reason: Option<&str>) -> Result<()> {
        let path = match service {
            Some(id) => Path::named("/v1/agent/service/maintenance/", id),
            None => Path::new("/v1/agent/maintenance".into()),
        };
        let path = path.with("enable", Some(if reason.is_some() { "true" } else { "false" }));
        let path = match reason {
            None | Some("") => path,
            Some(reason) => path.with("reason", Some(reason)),
        };
        self.put(path, String::new()).await
    }

    /// What is in maintenance: the id of a service, or `None` for the whole node; the name of the node; the reason.
    ///
    /// # Errors
    /// As [`Http::leader`].
    pub async fn maintained(&self) -> Result<Vec<(Option<String>, String, String)>> {
        let checks: BTreeMap<String, Check> = self.get_json("/v1/agent/checks").await?;
        let checks = checks.into_values().filter(|check| check.kind == "maintenance");
        Ok(checks.map(|check| (Some(check.service_id).filter(|id| !id.is_empty()), check.node, check.notes)).collect())
    }

    /// The services of the agent's node, by id.
    ///
    /// # Errors
    /// As [`Http::leader`].
    pub async fn own_services(&self) -> Result<BTreeMap<String, Service>> {
        self.get_json("/v1/agent/services").await
    }

    /// The checks of the agent's node, by id. Only quorate says how often they have changed.
    ///
    /// # Errors
    /// As [`Http::leader`].
    pub async fn own_checks(&self) -> Result<BTreeMap<String, AgentCheck>> {
        self.get_json("/v1/agent/checks?changes").await
    }

    /// Makes the agent read its configuration again.
    ///
    /// # Errors
    /// `Unknown` with the mistake in the configuration. Otherwise as [`Http::leader`].
    pub async fn reload(&self) -> Result<()> {
        self.put(Path::new("/v1/agent/reload".into()), String::new()).await
    }

    pub(super) async fn put(&self, path: Path, body: String) -> Result<()> {
        let request = Request { body: body.into(), ..Request::new(Method::PUT, path.into()) };
        let reply = self.send(request).await?;
        if reply.status == StatusCode::OK { Ok(()) } else { Err(reply.error(self.address())) }
    }
}
