//! Nodes, services and checks in the HTTP API.

use std::collections::BTreeMap;

use serde::de::{Deserializer, Error};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::json::or_null;

type Pairs = BTreeMap<String, String>;
/// A JSON object that is returned unchanged.
type Fields = serde_json::Map<String, Value>;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Node {
    /// A UUID, or empty.
    #[serde(rename = "ID")]
    pub id: String,
    pub node: String,
    pub address: String,
    pub datacenter: String,
    /// More addresses, by their purpose.
    #[serde(with = "or_null")]
    pub tagged_addresses: Pairs,
    #[serde(with = "or_null")]
    pub meta: Pairs,
    /// The revision that registered the node.
    pub create_index: u64,
    /// The revision of its last change.
    pub modify_index: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ServiceAddress {
    pub address: String,
    pub port: u16,
}

/// The share of requests that an instance gets. A missing field is read as 0. The catalog takes a passing weight
/// of 0 for 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Weights {
    /// While all checks pass.
    #[serde(default)]
    pub passing: u32,
    /// While a check warns.
    #[serde(default)]
    pub warning: u32,
}

impl Default for Weights {
    fn default() -> Self {
        Weights { passing: 1, warning: 1 }
    }
}

/// The settings for a proxy of the service mesh.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Proxy {
    #[serde(skip_serializing_if = "String::is_empty")]
    pub destination_service_name: String,
    #[serde(rename = "DestinationServiceID", skip_serializing_if = "String::is_empty")]
    pub destination_service_id: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub local_service_address: String,
    #[serde(skip_serializing_if = "is_zero")]
    pub local_service_port: u16,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub local_service_socket_path: String,
    pub mode: String,
    #[serde(skip_serializing_if = "Fields::is_empty")]
    pub transparent_proxy: Fields,
    #[serde(skip_serializing_if = "Fields::is_empty")]
    pub config: Fields,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub upstreams: Vec<Fields>,
    pub mesh_gateway: Fields,
    pub expose: Fields,
    #[serde(skip_serializing_if = "Fields::is_empty")]
    pub access_logs: Fields,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub envoy_extensions: Vec<Fields>,
}

/// Whether an instance supports a service mesh itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Connect {
    /// Whether the instance needs no proxy.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub native: bool,
    #[serde(skip_serializing)]
    sidecar_service: NoSidecar,
    /// Only its agent stores this.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_sidecar: bool,
    /// Whether it is a sidecar that has not got its usual checks yet.
    #[serde(skip)]
    pub(super) wants_checks: bool,
}

impl Connect {
    /// Whether the instance was registered as the sidecar of a service. Then it ends with that service.
    pub fn is_sidecar(self) -> bool {
        self.is_sidecar
    }

    /// Without what only its agent knows.
    pub fn shown(self) -> Connect {
        Connect { native: self.native, ..Connect::default() }
    }
}

/// [`Registration`](super::sidecar::Registration) takes this field out where it has a meaning.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct NoSidecar;

impl<'de> Deserialize<'de> for NoSidecar {
    fn deserialize<D: Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
        Err(D::Error::custom(
            "is possible only in the definition of a service on an agent: register the proxy as a service of its own",
        ))
    }
}

/// Where an instance runs.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Locality {
    /// Such as `eu-west-1`.
    pub region: String,
    /// Such as `eu-west-1a`.
    pub zone: String,
}

/// The fields of an instance that only a service mesh reads.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Mesh {
    pub proxy: Proxy,
    pub connect: Connect,
    pub locality: Option<Locality>,
    /// The path of a Unix socket. Empty if the instance has a port.
    pub socket_path: String,
}

fn is_zero(number: &u16) -> bool {
    *number == 0
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Service {
    /// The role in a service mesh, such as `connect-proxy`. Empty for an ordinary service.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub kind: String,
    /// Unique on its node.
    #[serde(rename = "ID")]
    pub id: String,
    pub service: String,
    pub tags: Vec<String>,
    /// Empty if the instance has its node's address.
    pub address: String,
    /// More addresses, by their purpose.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tagged_addresses: BTreeMap<String, ServiceAddress>,
    #[serde(with = "or_null")]
    pub meta: Pairs,
    #[serde(skip_serializing_if = "is_zero")]
    pub port: u16,
    pub weights: Weights,
    /// See [`Mesh`].
    #[serde(skip_serializing_if = "String::is_empty")]
    pub socket_path: String,
    /// Whether other clients may change the tags in the catalog.
    pub enable_tag_override: bool,
    /// See [`Mesh`]. Never null, because programs in Go read its fields without a check.
    pub proxy: Proxy,
    /// See [`Mesh`]. Never null, as `proxy`.
    pub connect: Connect,
    /// See [`Mesh`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub locality: Option<Locality>,
    pub peer_name: String,
    /// The revision that registered the instance.
    pub create_index: u64,
    /// The revision of its last change.
    pub modify_index: u64,
}

/// An element of `GET /v1/catalog/service/:name`: an instance with the fields of its node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct CatalogService {
    #[serde(rename = "ID")]
    pub id: String,
    pub node: String,
    pub address: String,
    pub datacenter: String,
    #[serde(with = "or_null")]
    pub tagged_addresses: Pairs,
    #[serde(with = "or_null")]
    pub node_meta: Pairs,
    pub service_kind: String,
    #[serde(rename = "ServiceID")]
    pub service_id: String,
    pub service_name: String,
    pub service_tags: Vec<String>,
    pub service_address: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub service_tagged_addresses: BTreeMap<String, ServiceAddress>,
    pub service_weights: Weights,
    pub service_meta: Pairs,
    pub service_port: u16,
    /// See [`Mesh`], as the next fields.
    pub service_socket_path: String,
    pub service_enable_tag_override: bool,
    pub service_proxy: Proxy,
    pub service_connect: Connect,
    pub service_locality: Option<Locality>,
    /// The revision that registered the instance.
    pub create_index: u64,
    /// The revision of its last change.
    pub modify_index: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Check {
    pub node: String,
    /// Unique on its node.
    #[serde(rename = "CheckID")]
    pub check_id: String,
    /// For people.
    pub name: String,
    pub status: String,
    pub notes: String,
    /// The output of the last run.
    pub output: String,
    /// The id of the instance. Empty for a check of the node.
    #[serde(rename = "ServiceID")]
    pub service_id: String,
    pub service_name: String,
    pub service_tags: Vec<String>,
    /// The kind of check, such as `http`.
    #[serde(rename = "Type")]
    pub kind: String,
    /// The time between two runs.
    pub interval: String,
    /// The longest time for one run.
    pub timeout: String,
    /// Always 0, because proxies expose no checks.
    pub exposed_port: u16,
    pub definition: Value,
    /// The revision that registered the check.
    pub create_index: u64,
    /// The revision of its last change.
    pub modify_index: u64,
}

/// An element of `GET /v1/health/service/:name`: an instance with its node and its checks.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ServiceEntry {
    pub node: Node,
    pub service: Service,
    /// The checks of the instance and of the node.
    pub checks: Vec<Check>,
}

/// The body of `GET /v1/catalog/node/:node`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct NodeServices {
    pub node: Node,
    pub services: BTreeMap<String, Service>,
}

/// The body of `GET /v1/catalog/node-services/:node`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct NodeServiceList {
    pub node: Option<Node>,
    pub services: Option<Vec<Service>>,
}
