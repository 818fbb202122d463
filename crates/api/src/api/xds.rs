//! The bodies below `/v1/agent/xds`, and what `GET /v1/agent/self` says about xDS.

use serde::{Deserialize, Serialize};

/// The versions of Envoy with which sidecars are tested, the newest first. Nomad runs the first one.
pub const ENVOY_VERSIONS: &[&str] = &["1.40.0"];

/// A client with an open stream of the discovery service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct XdsClient {
    /// The id that the client gives itself. That of a sidecar is the id of its proxy service.
    pub node: String,
    /// `grpc` or `sidecar`.
    pub kind: String,
    /// The library or program, with its version.
    pub user_agent: String,
    /// The IP address of the client.
    pub address: String,
    /// When the stream began, in RFC 3339.
    pub since: String,
    /// The types of resources whose last update the client has rejected.
    pub rejected: Vec<RejectedUpdate>,
}

/// An update that a client has rejected. The client goes on with what it had before.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct RejectedUpdate {
    /// The type of the resources, such as `Listener`.
    #[serde(rename = "Type")]
    pub kind: String,
    /// The version of the update.
    pub version: String,
    /// The client's own words.
    pub reason: String,
}

/// Where an agent serves the discovery service. Each address is `IP:PORT` or `unix://PATH`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct XdsAddresses {
    /// The addresses without TLS.
    pub plaintext: Vec<String>,
    /// The addresses with TLS.
    #[serde(rename = "TLS")]
    pub tls: Vec<String>,
}

/// What an agent offers to sidecars.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct XdsSupport {
    /// The proxies that can be sidecars.
    pub supported_proxies: SupportedProxies,
    /// The port with TLS, or else the one without.
    pub port: i32,
    /// Both ports.
    pub ports: XdsPorts,
}

#[derive(Debug, Serialize)]
pub struct SupportedProxies {
    /// The versions of Envoy, the newest first.
    pub envoy: Vec<String>,
}

/// The ports of the discovery service. One that does not listen is -1.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct XdsPorts {
    /// The port without TLS.
    pub plaintext: i32,
    /// The port with TLS.
    #[serde(rename = "TLS")]
    pub tls: i32,
}
