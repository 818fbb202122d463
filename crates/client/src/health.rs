//! Instances with their checks, and checks by node, service and state.
//!
//! Every read can be a blocking query ([`ReadOptions::index`]). Start with [`Http::passing_instances`].

use super::catalog::{Check, Filter};
use super::http::Http;
use super::kv::{Answer, ReadOptions};
use super::path::Path;
pub use crate::api::catalog::ServiceEntry;
pub use crate::api::register::Status;
use crate::error::Result;

impl Http {
    /// The instances of a service whose checks all pass, including the checks of their nodes.
    ///
    /// # Errors
    /// As [`Http::kv_get`].
    pub async fn passing_instances(
        &self,
        service: &str,
        filter: &Filter,
        options: &ReadOptions,
    ) -> Result<Answer<Vec<ServiceEntry>>> {
        self.read_filtered(Path::named("/v1/health/service/", service).with("passing", None), filter, options).await
    }

    /// All instances of a service, each with its node and its checks.
    ///
    /// # Errors
    /// As [`Http::kv_get`].
    pub async fn health_instances(
        &self,
        service: &str,
        filter: &Filter,
        options: &ReadOptions,
    ) -> Result<Answer<Vec<ServiceEntry>>> {
        self.read_filtered(Path::named("/v1/health/service/", service), filter, options).await
    }

    /// The checks of a node and of its instances.
    ///
    /// # Errors
    /// As [`Http::kv_get`].
    pub async fn node_checks(&self, node: &str, filter: &Filter, options: &ReadOptions) -> Result<Answer<Vec<Check>>> {
        self.read_filtered(Path::named("/v1/health/node/", node), filter, options).await
    }

    /// The checks of all instances of a service, without those of their nodes.
    ///
    /// # Errors
    /// As [`Http::kv_get`].
    pub async fn service_checks(
        &self,
        service: &str,
        filter: &Filter,
        options: &ReadOptions,
    ) -> Result<Answer<Vec<Check>>> {
        self.read_filtered(Path::named("/v1/health/checks/", service), filter, options).await
    }

    /// The checks with a status. `None` returns all checks.
    ///
    /// # Errors
    /// As [`Http::kv_get`].
    pub async fn checks_in_state(
        &self,
        status: Option<Status>,
        filter: &Filter,
        options: &ReadOptions,
    ) -> Result<Answer<Vec<Check>>> {
        self.read_filtered(Path::named("/v1/health/state/", status.map_or("any", status_name)), filter, options).await
    }
}

pub(super) fn status_name(status: Status) -> &'static str {
    match status {
        Status::Passing => "passing",
        Status::Warning => "warning",
        Status::Critical => "critical",
    }
}
