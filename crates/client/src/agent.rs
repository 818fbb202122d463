//! Information about an agent and about the members of the cluster.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::http::Http;
use super::path::Path;
use crate::api::agent::Member;
use crate::api::xds::{XdsAddresses, XdsClient};
use crate::error::Result;

/// Metrics by section and name.
pub type Stats = BTreeMap<String, BTreeMap<String, String>>;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AgentSelf {
    config: AgentSelfConfig,
    stats: Stats,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AgentSelfConfig {
    datacenter: String,
    node_name: String,
}

/// The version and the datacenter of an agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Facts {
    /// The version of the agent's program.
    pub version: String,
    /// The name of the agent's node.
    pub node: String,
    /// The agent's datacenter.
    pub datacenter: String,
}

impl Http {
    /// The members of the cluster.
    ///
    /// # Errors
    /// As [`Http::leader`].
    pub async fn members(&self, wan: bool, filter: Option<&str>) -> Result<Vec<Member>> {
        let mut path = Path::new("/v1/agent/members".into());
        if wan {
            path = path.with("wan", Some("1"));
        }
        if filter.is_some() {
            path = path.with("filter", filter);
        }
        // A client agent responds with null for the WAN pool.
        self.get_json::<Option<_>>(&String::from(path)).await.map(Option::unwrap_or_default)
    }

    /// The agent's metrics.
    ///
    /// # Errors
    /// As [`Http::leader`].
    pub async fn stats(&self) -> Result<Stats> {
        let agent: AgentSelf = self.get_json("/v1/agent/self").await?;
        Ok(agent.stats)
    }

    /// The gRPC clients and sidecars that follow this agent's discovery service.
    ///
    /// # Errors
    /// As [`Http::leader`].
    pub async fn xds_clients(&self) -> Result<Vec<XdsClient>> {
        self.get_json("/v1/agent/xds").await
    }

    /// Where this agent serves its discovery service. It needs no permission.
    ///
    /// # Errors
    /// As [`Http::leader`].
    pub async fn xds_addresses(&self) -> Result<XdsAddresses> {
        self.get_json("/v1/agent/xds/addresses").await
    }

    /// The version and the datacenter of the agent.
    ///
    /// # Errors
    /// As [`Http::leader`].
    pub async fn facts(&self) -> Result<Facts> {
        let agent: AgentSelf = self.get_json("/v1/agent/self").await?;
        // `AgentSelfConfig` contains the version of Consul that quorate is compatible with.
        let version = agent.stats.get("build").and_then(|build| build.get("version")).cloned();
        let AgentSelfConfig { datacenter, node_name: node } = agent.config;
        Ok(Facts { version: version.unwrap_or_default(), node, datacenter })
    }
}
