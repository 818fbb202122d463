//! The bodies of `/v1/agent`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::catalog::{Check, Connect, Locality, Proxy, ServiceAddress, Weights};
use super::coordinate::Coord;

/// The revision of the source code. Empty unless the build sets `QUORATE_REVISION`.
pub const REVISION: &str = match option_env!("QUORATE_REVISION") {
    Some(revision) => revision,
    None => "",
};

/// The time of the build (RFC 3339), from `QUORATE_BUILD_DATE`. Programs parse this field, so it cannot be empty.
/// Without a date, it is the one that Consul uses then.
pub const BUILD_DATE: &str = match option_env!("QUORATE_BUILD_DATE") {
    Some(date) => date,
    None => "1970-01-01T00:00:01Z",
};

/// The version that programs see. They compare it with the oldest Consul that they support. For example, Nomad needs
/// 1.8.0 for services. The version of quorate is behind the plus.
pub const CONSUL_VERSION: &str = concat!("1.17.0+quorate.", env!("CARGO_PKG_VERSION"));

/// `GET /v1/agent/self`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct AgentSelf<'a> {
    /// The part that clients read.
    pub config: AgentConfig<'a>,
    /// More about the configuration. Clients must not depend on it.
    pub debug_config: DebugConfig,
    /// The position of the node in the network. Null until the node has measured it.
    pub coord: Option<Coord>,
    /// The node as a member of the cluster.
    pub member: Member,
    /// Statistics for people, by section and name.
    pub stats: BTreeMap<&'static str, BTreeMap<&'static str, String>>,
    pub meta: BTreeMap<&'static str, &'a str>,
    /// Only if sidecars work at this agent: a port for gRPC listens, and the service mesh is on.
    #[serde(rename = "xDS", skip_serializing_if = "Option::is_none")]
    pub xds: Option<super::xds::XdsSupport>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct AgentConfig<'a> {
    pub datacenter: &'a str,
    /// The datacenter that has the tokens and policies.
    pub primary_datacenter: &'a str,
    pub node_name: &'a str,
    /// The id of the node.
    #[serde(rename = "NodeID")]
    pub node_id: uuid::Uuid,
    /// The revision of the source code, or empty.
    pub revision: &'static str,
    /// Whether the node is a server.
    pub server: bool,
    /// A compatible version of Consul, with the version of quorate after a plus sign.
    pub version: &'static str,
    /// The time of the build, in RFC 3339.
    pub build_date: &'static str,
}

#[derive(Debug, Serialize)]
pub struct DebugConfig {
    /// Whether the agent runs with `-dev`.
    #[serde(rename = "DevMode")]
    pub dev_mode: bool,
    /// The largest value of a key, in bytes.
    #[serde(rename = "KVMaxValueSize")]
    pub kv_max_value_size: usize,
    /// The largest body of a transaction, in bytes.
    #[serde(rename = "TxnMaxReqLen")]
    pub txn_max_req_len: usize,
    /// The limit for one client address.
    #[serde(rename = "HTTPMaxConnsPerClient")]
    pub http_max_conns_per_client: usize,
    /// What happens to requests without a matching policy.
    #[serde(rename = "ACLDefaultPolicy")]
    pub acl_default_policy: &'static str,
    /// The gossip address of this node, as `tcp://IP:PORT`. Some scripts read their own address here.
    #[serde(rename = "SerfAdvertiseAddrLAN")]
    pub serf_advertise_addr_lan: String,
    /// The DNS domain, with a dot at its end.
    #[serde(rename = "DNSDomain")]
    pub dns_domain: String,
    /// -1 if the node does not answer DNS.
    #[serde(rename = "DNSPort")]
    pub dns_port: i32,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Member {
    pub name: String,
    /// The IP address for gossip.
    pub addr: std::net::IpAddr,
    /// The port for other nodes.
    pub port: u16,
    /// Facts about the member under Consul's names, such as `role` and `dc`.
    pub tags: BTreeMap<String, String>,
    /// 0 for none, 1 for alive, 2 for leaving, 3 for left and 4 for failed.
    pub status: u8,
    #[serde(flatten)]
    pub protocol: Protocol,
}

/// The meaning of [`Member::status`].
pub const STATUS: [&str; 5] = ["none", "alive", "leaving", "left", "failed"];

/// The protocol versions that Consul 1.x reports. Clients only show them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Protocol {
    /// A constant, for Consul's clients.
    protocol_min: u8,
    /// A constant, for Consul's clients.
    protocol_max: u8,
    /// A constant, for Consul's clients.
    protocol_cur: u8,
    /// A constant, for Consul's clients.
    delegate_min: u8,
    /// A constant, for Consul's clients.
    delegate_max: u8,
    /// A constant, for Consul's clients.
    delegate_cur: u8,
}

impl Default for Protocol {
    fn default() -> Self {
        Protocol {
            protocol_min: 1,
            protocol_max: 5,
            protocol_cur: 2,
            delegate_min: 2,
            delegate_max: 5,
            delegate_cur: 4,
        }
    }
}

/// The body of `GET /v1/agent/version`.
#[derive(Debug, Serialize)]
pub struct Version {
    /// The revision of the source code, or empty.
    #[serde(rename = "SHA")]
    pub sha: &'static str,
    /// The time of the build, in RFC 3339.
    #[serde(rename = "BuildDate")]
    pub build_date: &'static str,
    /// The version of quorate.
    #[serde(rename = "HumanVersion")]
    pub human_version: &'static str,
    /// Always empty, because there is no FIPS-certified build.
    #[serde(rename = "FIPS")]
    pub fips: &'static str,
}

/// An element of `GET /v1/agent/services`: a service of this node.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct AgentService {
    /// The role in a service mesh. Missing for an ordinary service.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub kind: String,
    #[serde(rename = "ID")]
    pub id: String,
    pub service: String,
    pub tags: Vec<String>,
    pub meta: BTreeMap<String, String>,
    pub port: u16,
    /// Empty if the service has its node's address.
    pub address: String,
    /// The path of a Unix socket.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub socket_path: String,
    /// More addresses, by their purpose.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tagged_addresses: BTreeMap<String, ServiceAddress>,
    pub weights: Weights,
    /// Whether other clients may change the tags in the catalog.
    pub enable_tag_override: bool,
    /// For a service mesh, like the next two fields.
    #[serde(skip_serializing_if = "is_default", serialize_with = "without_empty_mode")]
    pub proxy: Proxy,
    #[serde(skip_serializing_if = "is_default")]
    pub connect: Connect,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub locality: Option<Locality>,
    pub datacenter: String,
    /// Changes with any other field. Only in the answer for a single service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_hash: Option<String>,
}

/// Consul's catalog shows an empty `Mode`, and its agents do not.
fn without_empty_mode<S: serde::Serializer>(proxy: &Proxy, serializer: S) -> Result<S::Ok, S::Error> {
    let mut fields = serde_json::json!(proxy);
    if let Some(fields) = fields.as_object_mut().filter(|_| proxy.mode.is_empty()) {
        fields.shift_remove("Mode");
    }
    fields.serialize(serializer)
}

/// An element of `GET /v1/agent/checks`: a check of this node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct AgentCheck {
    #[serde(flatten)]
    pub check: Check,
    /// How often the status changed in the last hour. Only if the client asks for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changes: Option<usize>,
}

/// The body of `GET /v1/agent/health/service/id/:id`: the health of a service of this node.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ServiceHealth {
    /// The worst status of the checks of the service and the node, or `maintenance`.
    pub aggregated_status: &'static str,
    /// The checks of the instance. Null for an unknown id.
    pub checks: Option<Vec<Check>>,
    /// The instance. Null for an unknown id.
    pub service: Option<AgentService>,
}

/// The body of `PUT /v1/agent/check/update/:id`.
#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct CheckUpdate {
    /// `passing`, `warning` or `critical`.
    pub status: String,
    /// The output to show with the status.
    pub output: String,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A version of quorate in the form of [`CONSUL_VERSION`].
pub fn compatible_version(version: &str) -> String {
    format!("{}{version}", CONSUL_VERSION.trim_end_matches(env!("CARGO_PKG_VERSION")))
}
