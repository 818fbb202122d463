//! The fields of config entries and of a proxy's registration that no client or proxy applies.
//!
//! A new write with such a field is refused. Stored data keeps it, and is reported. Start with [`of_entry`].

use std::fmt;

use serde_json::Value;

use super::catalog::Proxy;
use super::config_entry::{ConfigEntry, MESH, PROXY_DEFAULTS, SERVICE_DEFAULTS, SERVICE_RESOLVER};
use super::decode::says_nothing;
use super::proxy_config::{JsonObject, field};

/// A field, the feature that it needs, and the value with which it needs none.
type Rule = (&'static str, &'static str, &'static str);

const TRANSPARENT: &str = "transparent proxies";
const LOCALITY: &str = "routing by locality";
const RAW_ENVOY: &str = "raw configurations of Envoy";
const OTHER_METRICS: &str = "outlets for Envoy's metrics other than envoy_prometheus_bind_addr";

const GATEWAY: Rule = ("MeshGateway.Mode", "gateways", "none");
/// The rules for both kinds of defaults, and for a registration.
const OF_PROXIES: &[Rule] = &[
    ("Mode", TRANSPARENT, "direct"),
    GATEWAY,
    ("TransparentProxy", TRANSPARENT, ""),
    ("MutualTLSMode", "connections without mutual TLS", "strict"),
    ("Expose.Checks", "exposed checks (list their paths in Expose.Paths)", ""),
    ("AccessLogs.Enabled", "Envoy's access logs", ""),
    ("EnvoyExtensions", "Envoy's extensions", ""),
    ("ExternalSNI", "services outside the mesh", ""),
    ("FailoverPolicy", LOCALITY, ""),
    ("PrioritizeByLocality", LOCALITY, ""),
];
const OF_UPSTREAMS: &[Rule] = &[GATEWAY, ("EnvoyListenerJSON", RAW_ENVOY, ""), ("EnvoyClusterJSON", RAW_ENVOY, "")];
const OF_MESH: &[Rule] = &[
    ("TransparentProxy", TRANSPARENT, ""),
    ("AllowEnablingPermissiveMutualTLS", "connections without mutual TLS", ""),
];

/// The keys of a `Config` that replace parts of Envoy's configuration. These parts can hold a protection.
pub const RAW_ENVOY_KEYS: [&str; 4] =
    ["envoy_public_listener_json", "envoy_local_cluster_json", "envoy_listener_json", "envoy_cluster_json"];

/// The key of a `Config` that replaces Envoy's bootstrap file. That file can hold a protection.
pub const BOOTSTRAP_TEMPLATE_KEY: &str = "envoy_bootstrap_json_tpl";

/// The other keys of a `Config` that Consul applies to Envoy, with their features. A sidecar is safe without them.
const OPTIONAL_ENVOY_KEYS: [(&str, &str); 11] = [
    ("envoy_dogstatsd_url", OTHER_METRICS),
    ("envoy_extra_static_clusters_json", RAW_ENVOY),
    ("envoy_extra_static_listeners_json", RAW_ENVOY),
    ("envoy_extra_stats_sinks_json", OTHER_METRICS),
    ("envoy_listener_tracing_json", RAW_ENVOY),
    ("envoy_stats_bind_addr", OTHER_METRICS),
    ("envoy_stats_config_json", RAW_ENVOY),
    ("envoy_stats_flush_interval", OTHER_METRICS),
    ("envoy_statsd_url", OTHER_METRICS),
    ("envoy_telemetry_collector_bind_socket_dir", OTHER_METRICS),
    ("envoy_tracing_json", RAW_ENVOY),
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnappliedField {
    /// Such as `MeshGateway.Mode`.
    pub path: String,
    pub feature: &'static str,
}

impl fmt::Display for UnappliedField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "quorate lacks {}: remove {}", self.feature, self.path)
    }
}

pub fn of_entry(entry: &ConfigEntry) -> Vec<UnappliedField> {
    let mut found = Vec::new();
    match entry.kind.as_str() {
        SERVICE_DEFAULTS | PROXY_DEFAULTS => {
            let fields = Value::Object(entry.fields.clone());
            let upstreams = &fields["UpstreamConfig"];
            search(&mut found, "", &fields, OF_PROXIES);
            search_config(&mut found, "", fields["Config"].as_object().unwrap_or(&JsonObject::new()));
            search(&mut found, "UpstreamConfig.Defaults.", &upstreams["Defaults"], OF_UPSTREAMS);
            for (number, upstream) in upstreams["Overrides"].as_array().into_iter().flatten().enumerate() {
                search(&mut found, &format!("UpstreamConfig.Overrides[{number}]."), upstream, OF_UPSTREAMS);
            }
        }
        SERVICE_RESOLVER => {
            for (name, failover) in entry.fields.get("Failover").and_then(Value::as_object).into_iter().flatten() {
                search(&mut found, &format!("Failover[{name:?}]."), failover, &[("Policy.Regions", LOCALITY, "")]);
            }
        }
        MESH => search(&mut found, "", &entry.fields.clone().into(), OF_MESH),
        _ => {}
    }
    found
}

pub fn of_registration(proxy: &Proxy) -> Vec<UnappliedField> {
    let mut found = Vec::new();
    search(&mut found, "Proxy.", &serde_json::json!(proxy), OF_PROXIES);
    search_config(&mut found, "Proxy.", &proxy.config);
    for (number, upstream) in proxy.upstreams.iter().enumerate() {
        let place = format!("Proxy.Upstreams[{number}].");
        search(&mut found, &place, &upstream.clone().into(), &[GATEWAY]);
        if let Some(config) = field(upstream, "Config").and_then(Value::as_object) {
            search_config(&mut found, &place, config);
        }
    }
    found
}

pub fn of_config(config: &JsonObject) -> Vec<UnappliedField> {
    let mut found = Vec::new();
    search_config(&mut found, "", config);
    found
}

fn search(found: &mut Vec<UnappliedField>, place: &str, object: &Value, rules: &[Rule]) {
    for &(path, feature, harmless) in rules {
        // A registration keeps the spelling of its author, and HCL makes a list of a block.
        let value =
            path.split('.').try_fold(object, |block, name| field(block.get(0).unwrap_or(block).as_object()?, name));
        if value.is_some_and(|value| !says_nothing(value) && value != harmless) {
            found.push(UnappliedField { path: format!("{place}{path}"), feature });
        }
    }
}

/// Other keys of a `Config` stay allowed, because they are for proxies of any kind.
fn search_config(found: &mut Vec<UnappliedField>, place: &str, config: &JsonObject) {
    let protecting = RAW_ENVOY_KEYS.into_iter().chain([BOOTSTRAP_TEMPLATE_KEY]).map(|key| (key, RAW_ENVOY));
    for (key, feature) in protecting.chain(OPTIONAL_ENVOY_KEYS) {
        if config.get(key).is_some_and(|value| !says_nothing(value)) {
            found.push(UnappliedField { path: format!("{place}Config.{key}"), feature });
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::api::sidecar::Registration;

    fn paths(found: Vec<UnappliedField>) -> Vec<String> {
        found.into_iter().map(|field| field.path).collect()
    }

    #[test]
    fn defaults_and_zero_values_are_applied() {
        let entry = json!({"Kind": "service-defaults", "Name": "db", "Mode": "direct", "MutualTLSMode": "strict",
            "MeshGateway": {"Mode": "none"}, "TransparentProxy": {"OutboundListenerPort": 0}, "Expose": {"Checks": false},
            "UpstreamConfig": {"Defaults": {"MeshGateway": {"Mode": ""}, "EnvoyClusterJSON": ""}}});
        assert_eq!(of_entry(&ConfigEntry::read(entry).unwrap()), []);
    }

    #[test]
    fn each_field_is_named_in_any_spelling() {
        let entry = json!({"Kind": "service-defaults", "Name": "db", "Mode": "transparent",
            "UpstreamConfig": {"Overrides": [{"Name": "a"}, {"Name": "b", "EnvoyListenerJSON": "{}"}]}});
        let found = of_entry(&ConfigEntry::read(entry).unwrap());
        assert_eq!(paths(found), ["Mode", "UpstreamConfig.Overrides[1].EnvoyListenerJSON"]);

        let entry = json!({"Kind": "proxy-defaults", "Name": "global",
            "Config": {"envoy_dogstatsd_url": "udp://127.0.0.1:8125", "envoy_statsd_url": "", "other": 1}});
        assert_eq!(paths(of_entry(&ConfigEntry::read(entry).unwrap())), ["Config.envoy_dogstatsd_url"]);

        let text = r#"name = "web" connect { sidecar_service { proxy { expose { checks = true }
            config { envoy_public_listener_json = "{}" envoy_stats_tags = ["a=b"] }
            upstreams { destination_name = "db" local_bind_port = 1 mesh_gateway { mode = "local" } } } } }"#;
        let sidecar = Registration::read(crate::hcl::parse(text).unwrap()).unwrap().sidecar.unwrap();
        assert_eq!(
            paths(of_registration(&sidecar.proxy)),
            ["Proxy.Expose.Checks", "Proxy.Config.envoy_public_listener_json", "Proxy.Upstreams[0].MeshGateway.Mode"]
        );
    }
}
