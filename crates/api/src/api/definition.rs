//! The definitions of services and checks. Users send them to `PUT /v1/agent/service/register` and `check/register`, or
//! write them into configuration files. An agent stores those from HTTP in the same form.

use std::collections::BTreeMap;

use serde::de::{Deserializer, Error};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::catalog::{Connect, Locality, Proxy, ServiceAddress, Weights};
use super::decode::{self, Unknown};
use super::duration::GoDuration;
use super::register::NewService;

type Pairs = BTreeMap<String, String>;

#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ServiceDefinition {
    /// Unique on its node. If empty, the name is the id.
    #[serde(rename = "ID")]
    pub id: String,
    pub name: String,
    pub tags: Vec<String>,
    /// Empty if the service has its node's address.
    pub address: String,
    /// More addresses, by their purpose.
    pub tagged_addresses: BTreeMap<String, ServiceAddress>,
    pub meta: Pairs,
    pub port: u16,
    /// The path of a Unix socket, if there is no port.
    pub socket_path: String,
    pub weights: Weights,
    /// Whether other clients may change the tags in the catalog.
    pub enable_tag_override: bool,
    /// A health check of the service.
    pub check: Option<CheckDefinition>,
    /// More health checks.
    pub checks: Vec<CheckDefinition>,
    /// The token with which the agent syncs this. Over HTTP, the token of the request replaces it.
    pub token: String,
    /// The role in a service mesh. Empty for an ordinary service.
    pub kind: String,
    /// The settings of a proxy in the service mesh.
    pub proxy: Proxy,
    pub connect: Connect,
    pub locality: Option<Locality>,
}

impl ServiceDefinition {
    /// The id, or the name if there is no id.
    pub fn own_id(&self) -> &str {
        if self.id.is_empty() { &self.name } else { &self.id }
    }
}

/// Checks the keys of metadata that a user is about to write. Stored metadata may fail this.
///
/// # Errors
/// The first invalid key, and the rule.
pub fn check_meta_keys(meta: &BTreeMap<String, String>) -> Result<(), String> {
    let is_valid =
        |key: &str| !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    match meta.keys().find(|key| !is_valid(key)) {
        Some(key) => Err(format!("the Meta key {key:?} must consist of letters, digits, '-' and '_'")),
        None => Ok(()),
    }
}

/// The form that the catalog needs.
impl From<&ServiceDefinition> for NewService {
    fn from(definition: &ServiceDefinition) -> NewService {
        let copy = definition.clone();
        let mut new = NewService::default();
        (new.id, new.service, new.kind) = (copy.id, copy.name, copy.kind);
        (new.tags, new.meta, new.weights) = (copy.tags, copy.meta, copy.weights);
        (new.address, new.port, new.socket_path) = (copy.address, copy.port, copy.socket_path);
        new.tagged_addresses = copy.tagged_addresses;
        new.enable_tag_override = copy.enable_tag_override;
        (new.proxy, new.connect, new.locality) = (copy.proxy, copy.connect, copy.locality);
        new
    }
}

#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct CheckDefinition {
    /// Unique on its node. If empty, the agent chooses an id.
    #[serde(rename = "CheckID", alias = "ID")]
    pub id: String,
    pub name: String,
    pub notes: String,
    /// The status until the first result: `passing`, `warning` or `critical`. Empty means critical.
    pub status: String,
    /// The id of the service. Empty for a check of the node.
    #[serde(rename = "ServiceID")]
    pub service_id: String,
    /// The token with which the agent syncs this. Over HTTP, the token of the request replaces it.
    pub token: String,

    /// The program must report at least this often.
    #[serde(rename = "TTL")]
    pub ttl: GoDuration,
    /// The time between two runs.
    pub interval: GoDuration,
    /// The longest time for one run.
    pub timeout: GoDuration,

    /// A command. Its exit code is the result.
    #[serde(rename = "Args", alias = "ScriptArgs")]
    pub args: Vec<String>,
    /// A command for a shell. Consul had this field before version 1.0.
    pub script: String,
    /// The container in which to run the command.
    #[serde(rename = "DockerContainerID")]
    pub docker_container_id: String,
    /// The shell in this container. Empty means `/bin/sh`.
    pub shell: String,

    /// The URL for a request.
    #[serde(rename = "HTTP")]
    pub http: String,
    /// The method of the request. Empty means `GET`.
    pub method: String,
    /// The headers of the HTTP request.
    pub header: BTreeMap<String, Vec<String>>,
    /// The body of the HTTP request.
    pub body: String,
    /// Whether a redirect is the result. Otherwise the check follows it.
    pub disable_redirects: bool,

    /// A `host:port` that must accept a TCP connection.
    #[serde(rename = "TCP")]
    pub tcp: String,
    /// Whether the connection must also support TLS.
    #[serde(rename = "TCPUseTLS")]
    pub tcp_use_tls: bool,
    /// A `host:port` that must not refuse a datagram.
    #[serde(rename = "UDP")]
    pub udp: String,
    /// A `host:port` or `host:port/service` with the gRPC health protocol.
    #[serde(rename = "GRPC")]
    pub grpc: String,
    /// Whether the gRPC check uses TLS.
    #[serde(rename = "GRPCUseTLS")]
    pub grpc_use_tls: bool,
    /// A `host:port` that must answer an HTTP/2 ping.
    #[serde(rename = "H2PING", alias = "H2Ping")]
    pub h2_ping: String,
    /// The default is `true`.
    #[serde(rename = "H2PingUseTLS")]
    pub h2_ping_use_tls: Option<bool>,
    /// The name in the server's certificate. Empty means the host.
    #[serde(rename = "TLSServerName")]
    pub tls_server_name: String,
    /// Whether to accept every certificate.
    #[serde(rename = "TLSSkipVerify")]
    pub tls_skip_verify: bool,
    /// A service of the operating system.
    #[serde(rename = "OSService")]
    pub os_service: String,
    /// The node whose checks count. Empty means the agent's own node.
    pub alias_node: String,
    /// The id of the service whose checks count.
    pub alias_service: String,

    /// The number of good results in a row that change the status to passing.
    pub success_before_passing: u32,
    /// The number of bad results in a row that change the status to warning. 0 means the same as for critical.
    pub failures_before_warning: u32,
    /// The number of bad results in a row that change the status to critical.
    pub failures_before_critical: u32,
    /// The largest output in bytes. 0 means the agent's default.
    pub output_max_size: u32,
    /// Deregisters the service when it was critical for this time. 0 means never.
    pub deregister_critical_service_after: GoDuration,
}

impl CheckDefinition {
    /// Clients send an empty check if they want none.
    pub fn is_empty(&self) -> bool {
        *self == CheckDefinition::default()
    }
}

/// An element of `watches` in the configuration: what to watch, and the handler for new results.
#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct WatchDefinition {
    /// `key`, `keyprefix`, `services`, `nodes`, `service`, `checks` or `event`.
    #[serde(rename = "Type")]
    pub kind: String,
    pub key: Option<String>,
    /// For `keyprefix`.
    pub prefix: Option<String>,
    pub service: Option<String>,
    /// For `service`: only instances with all of these tags.
    #[serde(deserialize_with = "one_or_several")]
    pub tag: Vec<String>,
    /// For `service`: only instances whose checks all pass.
    pub passing_only: bool,
    pub state: Option<String>,
    pub name: Option<String>,
    /// A filter expression for the server.
    pub filter: Option<String>,
    pub datacenter: Option<String>,
    pub token: Option<String>,
    /// Whether any server may answer.
    pub stale: bool,
    /// `script` or `http`. Empty means `script`.
    pub handler_type: String,
    pub args: Vec<String>,
    /// A command line for a shell. Old files have this field.
    pub handler: String,
    #[serde(rename = "HTTPHandlerConfig")]
    pub http: HttpHandler,
    /// The longest time for the program.
    pub timeout: GoDuration,
}

#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct HttpHandler {
    pub path: String,
    /// Empty means `POST`.
    pub method: String,
    pub header: BTreeMap<String, Vec<String>>,
    /// The longest time for the answer.
    pub timeout: GoDuration,
    /// Whether to accept every certificate.
    #[serde(rename = "TLSSkipVerify")]
    pub tls_skip_verify: bool,
}

/// Reads a text, or a list of texts.
fn one_or_several<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<String>, D::Error> {
    match Value::deserialize(input)? {
        Value::String(one) => Ok(vec![one]),
        several => decode::from_value(several, Unknown::Refused).map_err(D::Error::custom),
    }
}

/// Writes a definition as JSON, without empty fields.
pub fn written(definition: &impl Serialize) -> Value {
    let mut value = serde_json::to_value(definition).expect("texts, numbers and lists are JSON");
    prune(&mut value);
    value
}

/// The fields whose keys are the user's. There an empty value says something.
const USERS_OWN: [&str; 3] = ["Meta", "Header", "Config"];
const TIMES: [&str; 4] = ["Interval", "Timeout", "TTL", "DeregisterCriticalServiceAfter"];

fn prune(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields
                .iter_mut()
                .filter(|(name, _)| !USERS_OWN.contains(&name.as_str()))
                .for_each(|(_, value)| prune(value));
            fields.retain(|name, value| !(is_empty(value) || (*value == "0s" && TIMES.contains(&name.as_str()))));
        }
        Value::Array(list) => list.iter_mut().for_each(prune),
        _ => {}
    }
}

/// `false` does not count as empty, because the default of a field can be `true`.
fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(_) => false,
        Value::Number(number) => number.as_u64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(list) => list.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::decode::{self, Unknown};
    use super::*;

    #[test]
    fn what_is_written_is_short_and_reads_back() {
        let text = r#"{"Name": "web", "Port": 80, "Weights": {"Passing": 5}, "Checks": [
            {"H2PING": "a:1", "H2PingUseTLS": false, "Interval": "10s"}, {"TTL": "1m", "CheckID": "c"}]}"#;
        let read: ServiceDefinition = decode::read(text.as_bytes(), Unknown::Refused).unwrap();
        let written = written(&read);
        assert!(written["Checks"][1].get("HTTP").is_none() && written.get("Meta").is_none(), "{written}");
        assert_eq!(decode::from_value::<ServiceDefinition>(written, Unknown::Refused).unwrap(), read);
    }
}
