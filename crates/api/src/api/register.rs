//! The bodies of `PUT /v1/catalog/register` and `deregister`, and the catalog operations of a transaction.
//!
//! Clients send back what they have read. So these bodies accept indexes and other fields that have no effect.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::catalog::{Connect, Locality, Mesh, Proxy, ServiceAddress, Weights};
use super::decode::{same_name, says_nothing};

type Pairs = BTreeMap<String, String>;

/// The body of `PUT /v1/catalog/register`: a node with services and checks.
#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Registration {
    /// A UUID, or empty.
    #[serde(rename = "ID")]
    pub id: String,
    pub node: String,
    pub address: String,
    /// Empty means the agent's datacenter.
    pub datacenter: String,
    /// More addresses, by their purpose.
    pub tagged_addresses: Pairs,
    pub node_meta: Pairs,
    /// Whether to leave the node unchanged.
    pub skip_node_update: bool,
    /// An instance to register on the node.
    pub service: Option<NewService>,
    /// A check to register on the node.
    pub check: Option<NewCheck>,
    /// More checks.
    pub checks: Vec<NewCheck>,
    /// Clients send this field, but quorate does not use it.
    locality: IgnoredAny,
}

impl Registration {
    /// Splits the body into the node, the service and the checks.
    pub fn into_parts(self) -> (NewNode, Option<NewService>, Vec<NewCheck>) {
        let Registration { id, node, address, datacenter, tagged_addresses, node_meta: meta, .. } = self;
        let node = NewNode { id, node, address, datacenter, tagged_addresses, meta, ..NewNode::default() };
        (node, self.service, self.check.into_iter().chain(self.checks).collect())
    }
}

/// The body of `PUT /v1/catalog/deregister`.
#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Deregistration {
    pub node: String,
    /// The id of a service to remove, or empty.
    #[serde(rename = "ServiceID")]
    pub service_id: String,
    /// The id of a check to remove, or empty.
    #[serde(rename = "CheckID")]
    pub check_id: String,
    /// Empty means the agent's datacenter.
    pub datacenter: String,
    address: IgnoredAny,
}

#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NewNode {
    /// A UUID, or empty.
    #[serde(rename = "ID")]
    pub id: String,
    pub node: String,
    pub address: String,
    /// Empty means the agent's datacenter.
    pub datacenter: String,
    /// More addresses, by their purpose.
    pub tagged_addresses: Pairs,
    pub meta: Pairs,
    /// For `cas` and `delete-cas`.
    pub modify_index: u64,
    create_index: IgnoredAny,
}

#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NewService {
    /// Unique on its node. If empty, the name is the id.
    #[serde(rename = "ID")]
    pub id: String,
    pub service: String,
    pub tags: Vec<String>,
    /// Empty if the service has its node's address.
    pub address: String,
    /// More addresses, by their purpose.
    pub tagged_addresses: BTreeMap<String, ServiceAddress>,
    pub meta: Pairs,
    pub port: u16,
    pub weights: Weights,
    /// Whether other clients may change the tags in the catalog.
    pub enable_tag_override: bool,
    /// For `cas` and `delete-cas`.
    pub modify_index: u64,
    /// The role in a service mesh. Empty for an ordinary service.
    pub kind: String,
    /// The path of a Unix socket, if there is no port.
    pub(super) socket_path: String,
    pub(super) proxy: Proxy,
    pub(super) connect: Connect,
    pub(super) locality: Option<Locality>,
    create_index: IgnoredAny,
    content_hash: IgnoredAny,
}

impl NewService {
    /// Removes and returns the fields for a service mesh.
    pub fn take_mesh(&mut self) -> Mesh {
        Mesh {
            proxy: std::mem::take(&mut self.proxy),
            connect: self.connect.shown(),
            locality: self.locality.take(),
            socket_path: std::mem::take(&mut self.socket_path),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NewCheck {
    pub node: String,
    /// Unique on its node. If empty, the name is the id.
    #[serde(rename = "CheckID")]
    pub check_id: String,
    /// A name for people.
    pub name: String,
    /// `passing`, `warning` or `critical`.
    pub status: Status,
    pub notes: String,
    /// The output of the last run.
    pub output: String,
    /// The id of the service. Empty for a check of the node.
    #[serde(rename = "ServiceID")]
    pub service_id: String,
    /// The kind of check. If empty, the definition decides.
    #[serde(rename = "Type")]
    pub kind: String,
    /// The time between two runs.
    pub interval: String,
    /// The longest time for one run.
    pub timeout: String,
    /// How to run the check, for an external monitor.
    pub definition: Value,
    /// For `cas` and `delete-cas`.
    pub modify_index: u64,
    create_index: IgnoredAny,
    service_name: IgnoredAny,
    service_tags: IgnoredAny,
    exposed_port: IgnoredAny,
}

impl NewCheck {
    /// The id, or the name if there is no id.
    pub fn own_id(&self) -> &str {
        if self.check_id.is_empty() { &self.name } else { &self.check_id }
    }

    /// The kind of check, in one word.
    pub fn own_kind(&self) -> &str {
        let defined = |field: &str| {
            let fields = self.definition.as_object().into_iter().flatten();
            fields.into_iter().any(|(name, value)| same_name(name, field) && !says_nothing(value))
        };
        match KINDS.iter().find(|(field, _)| defined(field)) {
            Some((_, kind)) if self.kind.is_empty() => kind,
            _ => &self.kind,
        }
    }
}

/// Kinds of checks, with the field of the definition that only this kind has.
const KINDS: [(&str, &str); 11] = [
    ("GRPC", "grpc"),
    ("HTTP", "http"),
    ("TTL", "ttl"),
    ("TCP", "tcp"),
    ("UDP", "udp"),
    ("AliasNode", "alias"),
    ("AliasService", "alias"),
    ("DockerContainerID", "docker"),
    ("ScriptArgs", "script"),
    ("H2PING", "h2ping"),
    ("OSService", "os_service"),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    Passing,
    Warning,
    #[default]
    #[serde(alias = "")]
    Critical,
}

#[cfg(test)]
mod tests {
    use super::super::decode::{self, Unknown};
    use super::*;

    fn read(body: &str) -> Result<Registration, String> {
        decode::document(body.as_bytes())
            .and_then(|body| decode::from_value(body, Unknown::Refused))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn a_registration_is_read_as_clients_send_it() {
        let body = r#"{"node": "n", "Address": "10.0.0.1", "NodeMeta": {"a": "b"}, "Service": {"Service": "web", "Port": 80,
            "Tags": null, "Weights": null, "Proxy": null, "Connect": {}, "CreateIndex": 7, "Namespace": ""},
            "Check": {"Name": "alive", "Status": ""}, "Checks": [{"CheckID": "c", "Status": "passing"}]}"#;
        let read = read(body).unwrap();
        assert_eq!((read.node.as_str(), read.node_meta["a"].as_str()), ("n", "b"));
        let service = read.service.unwrap();
        assert_eq!((service.service.as_str(), service.port, service.weights), ("web", 80, Weights::default()));
        assert_eq!((read.check.unwrap().status, read.checks[0].status), (Status::Critical, Status::Passing));
    }

    #[test]
    fn the_kind_of_a_check_follows_from_its_definition() {
        for (check, kind) in [
            (r#"{"Definition": {"TCP": "10.0.0.1:80", "HTTP": "", "Interval": "5s"}}"#, "tcp"),
            (r#"{"definition": {"http": "http://10.0.0.1"}}"#, "http"),
            (r#"{"Type": "ttl", "Definition": {"HTTP": "http://10.0.0.1"}}"#, "ttl"),
            (r#"{"Type": "own"}"#, "own"),
            (r#"{"Definition": null}"#, ""),
        ] {
            let read = read(&format!("{{\"Check\": {check}}}")).unwrap();
            assert_eq!(read.check.unwrap().own_kind(), kind, "{check}");
        }
    }

    #[test]
    fn what_is_not_understood_is_refused() {
        for (body, said) in [
            (r#"{"Nod": "n"}"#, r#"unknown field "Nod", did you mean "Node"?"#),
            (r#"{"Service": {"Porte": 1}}"#, r#"unknown field "Porte" in Service, did you mean "Port"?"#),
            (r#"{"Service": {"Port": 65536}}"#, "Service.Port must be a whole number from 0 to 65535, found 65536"),
            (r#"{"Service": {"Proxy": {"Mode": 1}}}"#, "Service.Proxy.Mode must be a string, found 1"),
            (
                r#"{"Service": {"Connect": {"SidecarService": {}}}}"#,
                "Service.Connect.SidecarService: is possible only in the definition of a service on an agent: \
                 register the proxy as a service of its own",
            ),
            (
                r#"{"Checks": [{"Status": "green"}]}"#,
                r#"Checks[0].Status must be one of passing, warning, critical, found "green""#,
            ),
            (r#"{"NodeMeta": {"a": 1}}"#, "NodeMeta.a must be a string, found 1"),
        ] {
            assert_eq!(read(body).unwrap_err(), said, "{body}");
        }
    }
}
