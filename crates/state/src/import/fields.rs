//! The fields of Consul's records that an import takes over, or that say nothing to a user. Any other field with a value
//! goes into the report, so that a later Consul loses nothing in silence.

use rmpv::Value;

use super::record::ConsulRecord;
use super::report::ImportReport;

/// The names of the fields of an object, and the fields of the objects in it.
pub struct FieldNameTree(&'static str, &'static [(&'static str, FieldNameTree)]);

/// Consul's bookkeeping.
const EVERYWHERE: [&str; 3] = ["CreateIndex", "ModifyIndex", "Hash"];

pub const KEY: FieldNameTree = FieldNameTree("Key Value Flags LockIndex Session", &[]);
pub const NODE: FieldNameTree =
    FieldNameTree("Node ID Address Datacenter TaggedAddresses NodeMeta SkipNodeUpdate", &[]);
pub const SERVICE: FieldNameTree = FieldNameTree(
    "Service ID Kind Tags Address TaggedAddresses Meta Port Ports SocketPath Weights EnableTagOverride Locality \
     LocallyRegisteredAsSidecar",
    &[("Connect", FieldNameTree("Native", &[])), ("Proxy", PROXY)],
);
const PROXY: FieldNameTree = FieldNameTree(
    "DestinationServiceName DestinationServiceID LocalServiceAddress LocalServicePort LocalServiceSocketPath Mode \
     TransparentProxy Config Upstreams MeshGateway Expose AccessLogs EnvoyExtensions",
    &[],
);
pub const CHECK: FieldNameTree = FieldNameTree(
    "Node CheckID Name Status Notes Output ServiceID ServiceName ServiceTags Type Interval Timeout Definition",
    &[],
);
pub const AUTOPILOT: FieldNameTree =
    FieldNameTree("CleanupDeadServers LastContactThreshold MaxTrailingLogs MinQuorum ServerStabilizationTime", &[]);
pub const QUERY: FieldNameTree = FieldNameTree(
    "ID Name Session Token",
    &[
        ("Template", FieldNameTree("Type Regexp RemoveEmptyTags", &[])),
        (
            "Service",
            FieldNameTree("Service Failover OnlyPassing IgnoreCheckIDs Near Tags NodeMeta ServiceMeta Connect", &[]),
        ),
        ("DNS", FieldNameTree("TTL", &[])),
    ],
);
pub const POLICY: FieldNameTree = FieldNameTree("ID Name Description Rules Datacenters", &[]);
pub const ROLE: FieldNameTree =
    FieldNameTree("ID Name Description Policies ServiceIdentities NodeIdentities TemplatedPolicies", &[]);
pub const TOKEN: FieldNameTree = FieldNameTree(
    "AccessorID SecretID Description Policies Roles ServiceIdentities NodeIdentities TemplatedPolicies Type Rules Local \
     AuthMethod CreateTime ExpirationTime ExpirationTTL",
    &[],
);
pub const AUTH_METHOD: FieldNameTree =
    FieldNameTree("Name Type DisplayName Description MaxTokenTTL TokenLocality Config", &[]);
pub const BINDING_RULE: FieldNameTree =
    FieldNameTree("ID Description AuthMethod Selector BindType BindName BindVars", &[]);
pub const INTENTIONS: FieldNameTree = FieldNameTree("Kind Name Meta Sources JWT", &[]);
/// In a config entry, or as a record of Consul before 1.9.
pub const INTENTION: FieldNameTree = FieldNameTree(
    "Name Namespace Partition Action Permissions Precedence Type Description LegacyID LegacyMeta LegacyCreateTime \
     LegacyUpdateTime ID SourceNS SourceName SourceType DestinationNS DestinationName Meta CreatedAt UpdatedAt",
    &[],
);

impl FieldNameTree {
    /// Notes the fields that an imported record loses. `what` is its kind, in the plural.
    pub fn report(&self, record: &ConsulRecord, what: &str, name: &dyn Fn() -> String, report: &mut ImportReport) {
        self.lost(record.value(), "", &mut |path| report.note(&format!("{what} lose the field {path}"), Some(name)));
    }

    fn lost(&self, object: &Value, path: &str, report: &mut dyn FnMut(&str)) {
        for (name, value) in object.as_map().into_iter().flatten().filter(|(_, value)| !is_empty(value)) {
            let name = String::from_utf8_lossy(name.as_slice().unwrap_or_default());
            if let Some((_, inner)) = self.1.iter().find(|(key, _)| *key == name) {
                inner.lost(value, &format!("{path}{name}."), report);
            } else if !self.0.split(' ').chain(EVERYWHERE).any(|key| key == name) {
                report(&format!("{path}{name}"));
            }
        }
    }
}

/// Go writes empty fields, too.
fn is_empty(value: &Value) -> bool {
    match value {
        Value::Nil | Value::Boolean(false) => true,
        Value::Array(list) => list.is_empty(),
        Value::Map(fields) => fields.iter().all(|(_, value)| is_empty(value)),
        other => other.as_f64() == Some(0.0) || other.as_slice().is_some_and(<[u8]>::is_empty),
    }
}
