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

/// The share of requests that an instance gets. A missing field is read as 0. The catalog stores 1 if the weight
/// `Passing` is 0.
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
    /// The service that the proxy stands for.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub destination_service_name: String,
    /// The id of the instance, if the proxy is its sidecar.
    #[serde(rename = "DestinationServiceID", skip_serializing_if = "String::is_empty")]
    pub destination_service_id: String,
    /// The address at which the proxy reaches the instance.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub local_service_address: String,
    /// The port at which the proxy reaches the instance.
    #[serde(skip_serializing_if = "is_zero")]
    pub local_service_port: u16,
    /// A Unix socket, instead of the local address and port.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub local_service_socket_path: String,
    pub mode: String,
    /// Consul's settings for transparent proxies.
    #[serde(skip_serializing_if = "Fields::is_empty")]
    pub transparent_proxy: Fields,
    /// Settings that the proxy interprets.
    #[serde(skip_serializing_if = "Fields::is_empty")]
    pub config: Fields,
    /// The services that the proxy offers locally, each with `DestinationName` and `LocalBindPort`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub upstreams: Vec<Fields>,
    /// Consul's settings for mesh gateways.
    pub mesh_gateway: Fields,
    /// Consul's settings for paths that need no mutual TLS.
    pub expose: Fields,
    /// Consul's settings for Envoy's access logs.
    #[serde(skip_serializing_if = "Fields::is_empty")]
    pub access_logs: Fields,
    /// Consul's settings for Envoy's extensions.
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
    /// The path of a Unix socket. Empty if the instance has a port.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub socket_path: String,
    /// Whether other clients may change the tags in the catalog.
    pub enable_tag_override: bool,
    /// The settings of a mesh proxy. Never null, because programs in Go read its fields without a check.
    pub proxy: Proxy,
    /// How the instance takes part in the service mesh. Never null either.
    pub connect: Connect,
    /// The region and zone of the instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub locality: Option<Locality>,
    /// Always empty, because there is no cluster peering.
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
    /// The id of the node, or empty.
    #[serde(rename = "ID")]
    pub id: String,
    pub node: String,
    /// The address of the node.
    pub address: String,
    pub datacenter: String,
    /// More addresses of the node, by their purpose.
    #[serde(with = "or_null")]
    pub tagged_addresses: Pairs,
    #[serde(with = "or_null")]
    pub node_meta: Pairs,
    /// The role in a service mesh. Empty for an ordinary service.
    pub service_kind: String,
    /// The id of the instance, which is unique on its node.
    #[serde(rename = "ServiceID")]
    pub service_id: String,
    pub service_name: String,
    pub service_tags: Vec<String>,
    /// Empty if the instance has its node's address.
    pub service_address: String,
    /// More addresses of the instance, by their purpose.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub service_tagged_addresses: BTreeMap<String, ServiceAddress>,
    /// The weights of the instance in DNS SRV records.
    pub service_weights: Weights,
    /// The metadata of the instance.
    pub service_meta: Pairs,
    /// The port of the instance.
    pub service_port: u16,
    /// The path of a Unix socket. Empty if the instance has a port.
    pub service_socket_path: String,
    /// Whether other clients may change the tags in the catalog.
    pub service_enable_tag_override: bool,
    /// The settings of a proxy in the service mesh.
    pub service_proxy: Proxy,
    /// How the instance takes part in the service mesh.
    pub service_connect: Connect,
    /// The region and zone of the instance.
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
    /// A name for people.
    pub name: String,
    /// `passing`, `warning` or `critical`.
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
    /// How to run the check, for an external monitor.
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
    /// The node of the instance.
    pub node: Node,
    /// The instance.
    pub service: Service,
    /// The checks of the instance and of the node.
    pub checks: Vec<Check>,
}

/// The body of `GET /v1/catalog/node/:node`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct NodeServices {
    /// The node.
    pub node: Node,
    /// The instances on the node, by id.
    pub services: BTreeMap<String, Service>,
}

/// The body of `GET /v1/catalog/node-services/:node`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct NodeServiceList {
    /// The node. Null if it is unknown.
    pub node: Option<Node>,
    /// The instances on the node. Null if the node is unknown.
    pub services: Option<Vec<Service>>,
}
