//! The config entries `proxy-defaults` and `service-defaults`, as defaults for the `Config` of a registration.

use http::{Method, StatusCode};
use serde_json::{Map, Value};
use tokio::sync::watch::Sender;

use super::watch::{self, WatchedValue, changed, newest};
use crate::api::config_entry::{GLOBAL, PROXY_DEFAULTS, SERVICE_DEFAULTS};
use crate::api::decode::same_name;
use crate::client::http::{Http, Reply, Request};
use crate::client::path::Path;
use crate::error::{Error, Result};

pub(super) type JsonObject = Map<String, Value>;

/// Both entries. One that does not exist is null.
#[derive(Default)]
pub(super) struct DefaultsEntries {
    proxy: Value,
    service: Value,
}

impl DefaultsEntries {
    /// The `Config` of the proxy: its own over that of its service, over that of all proxies.
    pub fn of_proxy(&self, specific: &JsonObject) -> JsonObject {
        let mut config = self.proxy["Config"].as_object().cloned().unwrap_or_default();
        fill(&mut config, "max_inbound_connections", &self.service["MaxInboundConnections"]);
        fill(&mut config, "local_connect_timeout_ms", &self.service["LocalConnectTimeoutMs"]);
        config.extend(specific.clone());
        config
    }

    /// The `Config` of an upstream: its own over the override for its service, over that of all upstreams. A prepared
    /// query has no `service`.
    pub fn of_upstream(&self, service: Option<&str>, specific: &JsonObject) -> JsonObject {
        let (all, mut config) = (&self.service["UpstreamConfig"], JsonObject::new());
        let overrides =
            all["Overrides"].as_array().into_iter().flatten().filter(|layer| layer["Name"].as_str() == service);
        for layer in std::iter::once(&all["Defaults"]).chain(overrides) {
            fill(&mut config, "connect_timeout_ms", &layer["ConnectTimeoutMs"]);
            fill(&mut config, "max_connections", &layer["Limits"]["MaxConnections"]);
        }
        config.extend(specific.clone());
        // HCL makes a list of a block.
        let limits = field(specific, "limits").and_then(|limits| limits.get(0).unwrap_or(limits).as_object());
        let max = limits.and_then(|limits| field(limits, "max_connections"));
        fill(&mut config, "max_connections", max.unwrap_or_default());
        config
    }
}

/// A field in any spelling that Consul takes.
fn field<'a>(fields: &'a JsonObject, name: &str) -> Option<&'a Value> {
    fields.iter().find(|(key, _)| same_name(key, name)).map(|(_, value)| value)
}

/// Sets a field, unless the value is missing.
fn fill(config: &mut JsonObject, key: &str, value: &Value) {
    if !value.is_null() {
        config.insert(key.into(), value.clone());
    }
}

/// The entries of one service, as they change.
pub(super) struct FollowedDefaults {
    proxy: WatchedValue<Value>,
    service: WatchedValue<Value>,
}

impl FollowedDefaults {
    /// Only a proxy that `is_registered` has `proxy-defaults`, which would otherwise override the flags.
    ///
    /// # Errors
    /// The agent refuses the request, so that waiting is of no use.
    pub async fn start(client: &Http, service: &str, is_registered: bool) -> Result<FollowedDefaults> {
        let path = |kind: &str, name: &str| Path::named(&format!("/v1/config/{kind}/"), name);
        let first = client.send(Request::new(Method::GET, path(SERVICE_DEFAULTS, service).into())).await;
        if let Err(error @ Error::Request(_)) = first.and_then(|reply| entry(client, &reply)) {
            return Err(error);
        }
        let proxy = match is_registered {
            true => watch::follow(client, path(PROXY_DEFAULTS, GLOBAL), entry),
            false => Sender::new(Some(Value::Null)).subscribe(),
        };
        Ok(FollowedDefaults { proxy, service: watch::follow(client, path(SERVICE_DEFAULTS, service), entry) })
    }

    pub async fn newest(&mut self) -> DefaultsEntries {
        DefaultsEntries { proxy: newest(&mut self.proxy).await, service: newest(&mut self.service).await }
    }

    pub async fn changed(&mut self) {
        tokio::select! {
            () = changed(&mut self.proxy) => {}
            () = changed(&mut self.service) => {}
        }
    }
}

fn entry(client: &Http, reply: &Reply) -> Result<Value> {
    if reply.status == StatusCode::NOT_FOUND { Ok(Value::Null) } else { watch::json(client, reply) }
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
