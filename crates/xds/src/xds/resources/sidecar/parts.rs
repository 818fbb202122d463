//! The parts that a sidecar's listeners and clusters have in both directions.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use quorate_api::api::config_entry::is_http;
use quorate_api::api::decode::says_nothing;
use quorate_api::api::proxy_config::{JsonObject, limit};
use quorate_api::api::unapplied::RAW_ENVOY_KEYS;
use serde_json::Value;

use crate::xds::messages::{
    Address, Any, CircuitBreakers, ConnectionBalanceConfig, Empty, ExplicitHttpConfig, Filter, FilterChain,
    HttpConnectionManager, HttpProtocolOptions, Listener, TcpProxy, Thresholds, UpgradeConfig,
};
use crate::xds::resources::balancing::UNLIMITED;
use crate::xds::resources::reader::{Checked, text};

/// The default timeout for a connection between two proxies, with its handshake. The built-in proxy has the same.
pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The values of `TrafficDirection`.
pub(super) const INBOUND: i32 = 1;
pub(super) const OUTBOUND: i32 = 2;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Protocol {
    Tcp,
    Http,
    /// Also gRPC.
    Http2,
}

impl Protocol {
    /// A missing one is TCP.
    pub fn read(written: &Value) -> Checked<Protocol> {
        match text(written).to_ascii_lowercase().as_str() {
            "" | "tcp" => Ok(Protocol::Tcp),
            "http" => Ok(Protocol::Http),
            name if is_http(name) => Ok(Protocol::Http2),
            name => Err(format!("the protocol is tcp, http, http2 or grpc, not {name:?}")),
        }
    }

    /// The `typed_extension_protocol_options` of a cluster.
    pub fn cluster_options(self) -> BTreeMap<String, Any> {
        if self != Protocol::Http2 {
            return BTreeMap::new();
        }
        let explicit_http_config = Some(ExplicitHttpConfig { http2_protocol_options: Some(Empty {}) });
        let name = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions".into();
        BTreeMap::from([(name, HttpProtocolOptions { explicit_http_config }.to_any())])
    }
}

pub(super) fn setting<'a>(config: &'a JsonObject, key: &str) -> &'a Value {
    config.get(key).unwrap_or_default()
}

/// A raw configuration can hold a protection, so the port does not open without it.
pub(super) fn forbid_raw_envoy(config: &JsonObject) -> Checked<()> {
    match RAW_ENVOY_KEYS.into_iter().find(|key| !says_nothing(setting(config, key))) {
        Some(key) => Err(format!("quorate lacks raw configurations of Envoy: remove {key}")),
        None => Ok(()),
    }
}

/// Envoy resolves no name for a listener.
pub(super) fn bind_address(host: &str, port: u16) -> Checked<Address> {
    let ip: IpAddr = match host.trim_matches(['[', ']']) {
        "localhost" => Ipv4Addr::LOCALHOST.into(),
        host => host.parse().map_err(|_| format!("Envoy cannot listen on {host:?}: give an IP address to bind to"))?,
    };
    let mut address = Address::tcp(ip.to_string(), port);
    if let Some(socket) = &mut address.socket_address {
        socket.ipv4_compat = ip.is_ipv6() && ip.is_unspecified();
    }
    Ok(address)
}

/// `balance` is the setting that spreads connections over Envoy's threads.
pub(super) fn listener(name: &str, address: Address, direction: i32, balance: &Value, chain: FilterChain) -> Listener {
    let exact = ConnectionBalanceConfig { exact_balance: Some(Empty {}) };
    Listener {
        name: name.into(),
        address: Some(address),
        filter_chains: vec![chain],
        traffic_direction: direction,
        api_listener: None,
        connection_balance_config: (balance == "exact_balance").then_some(exact),
        // Otherwise the sidecar of another service could open the same port, and take connections under its own identity.
        enable_reuse_port: Some(false),
    }
}

pub(super) fn tcp_filter(proxy: &TcpProxy) -> Filter {
    Filter::new("envoy.filters.network.tcp_proxy", proxy.to_any())
}

/// Adds the router after the manager's own filters.
pub(super) fn http_filter(mut manager: HttpConnectionManager) -> Filter {
    manager.http_filters.push(Filter::router());
    manager.upgrade_configs.push(UpgradeConfig { upgrade_type: "websocket".into() });
    Filter::new("envoy.filters.network.http_connection_manager", manager.to_any())
}

/// What the `Config` of an upstream does not limit is unlimited, as in the built-in proxy.
pub(super) fn circuit_breakers(config: &JsonObject) -> Checked<CircuitBreakers> {
    let thresholds = Thresholds {
        max_connections: Some(threshold(config, "max_connections")?),
        max_pending_requests: Some(threshold(config, "max_pending_requests")?),
        max_requests: Some(threshold(config, "max_concurrent_requests")?),
        max_retries: Some(UNLIMITED),
    };
    Ok(CircuitBreakers { thresholds: vec![thresholds] })
}

fn threshold(config: &JsonObject, key: &str) -> Checked<u32> {
    Ok(limit(config, key)?.and_then(|limit| limit.try_into().ok()).unwrap_or(UNLIMITED))
}
