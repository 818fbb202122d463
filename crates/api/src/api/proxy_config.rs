//! The settings of a proxy: the `Config` of its registration, with `service-defaults` and `proxy-defaults` as defaults.
//!
//! The built-in proxy and Envoy both get their settings from here. Start with [`DefaultsEntries`].

use std::time::Duration;

use serde_json::{Map, Value};

use super::catalog::Proxy;
use super::config_entry::schema;
use super::decode::same_name;
use super::sidecar::whole;

pub type JsonObject = Map<String, Value>;

/// A proxy's timeout for connecting to its local service. Consul's default.
pub const LOCAL_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Settings, each with its name in a `Config` and in `service-defaults`.
type Names = &'static [(&'static str, &'static str)];

const OF_PROXY: Names = &[
    ("protocol", "Protocol"),
    ("max_inbound_connections", "MaxInboundConnections"),
    ("local_connect_timeout_ms", "LocalConnectTimeoutMs"),
    ("local_request_timeout_ms", "LocalRequestTimeoutMs"),
    ("balance_inbound_connections", "BalanceInboundConnections"),
];
const OF_UPSTREAM: Names = &[
    ("protocol", "Protocol"),
    ("connect_timeout_ms", "ConnectTimeoutMs"),
    ("balance_outbound_connections", "BalanceOutboundConnections"),
    ("envoy_listener_json", "EnvoyListenerJSON"),
    ("envoy_cluster_json", "EnvoyClusterJSON"),
];
const LIMITS: Names = &[
    ("max_connections", "MaxConnections"),
    ("max_pending_requests", "MaxPendingRequests"),
    ("max_concurrent_requests", "MaxConcurrentRequests"),
];
/// The settings in the block `passive_health_check` of an upstream.
pub const PASSIVE_HEALTH_CHECK: Names = &[
    ("interval", "Interval"),
    ("max_failures", "MaxFailures"),
    ("enforcing_consecutive_5xx", "EnforcingConsecutive5xx"),
    ("max_ejection_percent", "MaxEjectionPercent"),
    ("base_ejection_time", "BaseEjectionTime"),
];
const UPSTREAM_BLOCKS: [(&str, Names); 2] = [("Limits", LIMITS), ("PassiveHealthCheck", PASSIVE_HEALTH_CHECK)];

/// The versions of TLS in the entry `mesh`. The position of each is its number in Envoy.
const TLS_VERSIONS: [&str; 5] = ["TLS_AUTO", "TLSv1_0", "TLSv1_1", "TLSv1_2", "TLSv1_3"];
/// The cipher suites that work with the CA's keys, by their names in the entry `mesh` and in Envoy.
const CIPHER_SUITES: [(&str, &str); 5] = [
    ("TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "ECDHE-ECDSA-AES128-GCM-SHA256"),
    ("TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "ECDHE-ECDSA-AES256-GCM-SHA384"),
    ("TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-ECDSA-CHACHA20-POLY1305"),
    ("TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA", "ECDHE-ECDSA-AES128-SHA"),
    ("TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA", "ECDHE-ECDSA-AES256-SHA"),
];

/// The entries `proxy-defaults` and `service-defaults`. One that does not exist is null.
#[derive(Default)]
pub struct DefaultsEntries {
    pub proxy: Value,
    pub service: Value,
}

impl DefaultsEntries {
    /// The `Config` of the proxy: its own over that of its service, over that of all proxies.
    pub fn of_proxy(&self, specific: &JsonObject) -> JsonObject {
        let mut config = self.proxy["Config"].as_object().cloned().unwrap_or_default();
        fill(&mut config, OF_PROXY, &self.service);
        config.extend(specific.clone());
        config
    }

    /// The `Config` of an upstream: its own over the override for its service, over that of all upstreams. The settings
    /// in blocks such as `limits` move to the top. A prepared query has no `service`.
    pub fn of_upstream(&self, service: Option<&str>, specific: &JsonObject) -> JsonObject {
        let (all, mut config) = (&self.service["UpstreamConfig"], JsonObject::new());
        let overrides =
            all["Overrides"].as_array().into_iter().flatten().filter(|layer| layer["Name"].as_str() == service);
        for layer in std::iter::once(&all["Defaults"]).chain(overrides) {
            fill(&mut config, OF_UPSTREAM, layer);
            for (block, names) in UPSTREAM_BLOCKS {
                fill(&mut config, names, &layer[block]);
            }
        }
        config.extend(specific.clone());
        for (block, names) in UPSTREAM_BLOCKS {
            // HCL makes a list of a block.
            let block = field(specific, block).map(|block| block.get(0).unwrap_or(block));
            fill(&mut config, names, block.unwrap_or_default());
        }
        config
    }

    /// The paths that need no mutual TLS, in their normal form: those of the first place that has any.
    ///
    /// # Errors
    /// The registration's `Expose` is malformed.
    pub fn exposed_paths(&self, proxy: &Proxy) -> Result<Vec<Value>, String> {
        let places = [&expose(proxy)?, &self.service["Expose"], &self.proxy["Expose"]];
        Ok(places.into_iter().find_map(|expose| expose["Paths"].as_array()).cloned().unwrap_or_default())
    }
}

/// The normal form of a registration's `Expose`.
pub(crate) fn expose(proxy: &Proxy) -> Result<Value, String> {
    let normal = schema::normalize(proxy.expose.clone().into(), &[schema::EXPOSE], "Proxy.Expose.");
    normal.map(Value::Object).map_err(|invalid| invalid.to_string())
}

/// A field in any spelling that Consul takes.
pub(super) fn field<'a>(fields: &'a JsonObject, name: &str) -> Option<&'a Value> {
    fields.iter().find(|(key, _)| same_name(key, name)).map(|(_, value)| value)
}

/// Copies the settings that `layer` has.
fn fill(config: &mut JsonObject, names: Names, layer: &Value) {
    for (key, name) in names {
        if let Some(value) = layer.as_object().and_then(|layer| field(layer, name)).filter(|value| !value.is_null()) {
            config.insert((*key).into(), value.clone());
        }
    }
}

/// # Errors
/// The setting is no whole number.
pub fn number(config: &JsonObject, key: &str) -> Result<Option<u64>, String> {
    let parse = |value: &Value| value.as_str().map_or_else(|| whole(value), |text| text.parse().ok());
    let wrong = || format!("{key} in the Config of the proxy must be a whole number, 0 or more");
    config.get(key).filter(|value| !value.is_null()).map(|value| parse(value).ok_or_else(wrong)).transpose()
}

/// 0 is no limit.
///
/// # Errors
/// Those of [`number`].
pub fn limit(config: &JsonObject, key: &str) -> Result<Option<u64>, String> {
    Ok(number(config, key)?.filter(|limit| *limit > 0))
}

/// A time in milliseconds.
///
/// # Errors
/// Those of [`number`].
pub fn timeout(config: &JsonObject, key: &str, default: Duration) -> Result<Duration, String> {
    Ok(limit(config, key)?.map_or(default, Duration::from_millis))
}

/// The port for other services. It is 0 if the proxy has none.
///
/// # Errors
/// `bind_port` is no port.
pub fn public_port(config: &JsonObject, registered: u16) -> Result<u16, String> {
    let port = number(config, "bind_port")?.map_or(Ok(registered), u16::try_from);
    port.map_err(|_| "bind_port must be at most 65535".into())
}

/// `TLS.Incoming` or `TLS.Outgoing` of the entry `mesh`, with Envoy's numbers and names.
pub struct TlsSettings {
    pub min_version: i32,
    pub max_version: i32,
    pub cipher_suites: Vec<String>,
}

impl TlsSettings {
    /// Without a setting, it allows TLS 1.2 and 1.3.
    ///
    /// # Errors
    /// The field that Envoy cannot use, and why.
    pub fn read(written: &Value) -> Result<TlsSettings, String> {
        let max_version = tls_version(written, "TLSMaxVersion")?.unwrap_or(4);
        let min_version = tls_version(written, "TLSMinVersion")?.unwrap_or(max_version.min(3));
        if min_version > max_version {
            return Err("TLSMinVersion is above TLSMaxVersion".into());
        }
        let listed = Vec::from_iter(written["CipherSuites"].as_array().into_iter().flatten());
        // A suite for RSA keys is never chosen, so it can be left out.
        let usable =
            listed.iter().filter_map(|name| CIPHER_SUITES.iter().find(|(known, _)| name.as_str() == Some(*known)));
        let cipher_suites = Vec::from_iter(usable.map(|(_, name)| (*name).to_owned()));
        if cipher_suites.is_empty() && !listed.is_empty() {
            return Err(format!("CipherSuites needs one of {}", CIPHER_SUITES.map(|(name, _)| name).join(", ")));
        }
        Ok(TlsSettings { min_version, max_version, cipher_suites })
    }
}

fn tls_version(written: &Value, field: &str) -> Result<Option<i32>, String> {
    let Some(name) = written[field].as_str() else { return Ok(None) };
    match (0..).zip(TLS_VERSIONS).find(|(_, known)| *known == name) {
        Some((number, _)) => Ok((number > 0).then_some(number)),
        None => Err(format!("{field} is one of {}, not {name:?}", TLS_VERSIONS.join(", "))),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_more_specific_setting_wins() {
        let upstreams = json!({"Defaults": {"ConnectTimeoutMs": 7, "Limits": {"MaxConnections": 1}},
            "Overrides": [{"Name": "db", "Limits": {"MaxConnections": 2}}]});
        let defaults = DefaultsEntries {
            proxy: json!({"Config": {"max_inbound_connections": 1, "local_connect_timeout_ms": 7}}),
            service: json!({"MaxInboundConnections": 2, "UpstreamConfig": upstreams}),
        };
        let fields = |value: Value| value.as_object().cloned().unwrap();
        let inbound = |value| Value::from(defaults.of_proxy(&fields(value)));
        assert_eq!(inbound(json!({})), json!({"max_inbound_connections": 2, "local_connect_timeout_ms": 7}));
        assert_eq!(inbound(json!({"max_inbound_connections": 3}))["max_inbound_connections"], 3);
        let max = |name, value| defaults.of_upstream(Some(name), &fields(value))["max_connections"].clone();
        let value = json!({"max_connections": 3});
        assert_eq!([max("api", json!({})), max("db", json!({}))], [1, 2]);
        assert_eq!([max("db", json!({"limits": value})), max("db", json!({"Limits": [value]}))], [3, 3]);
        assert_eq!(max("db", json!({"limits": {"max_connections": 0}})), 0);
        assert_eq!(
            Value::from(defaults.of_upstream(None, &JsonObject::new())),
            json!({"connect_timeout_ms": 7, "max_connections": 1})
        );
    }
}
