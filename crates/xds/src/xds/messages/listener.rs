//! Listeners, and the filters through which their connections and requests pass.

use std::collections::BTreeMap;

use super::{Address, Any, ConfigSource, Duration, Empty, RouteConfiguration, StringMatcher, TransportSocket};

messages! {
    Listener = "envoy.config.listener.v3.Listener" {
        1 name: String = (string),
        2 address: Option<Address> = (message, optional),
        3 filter_chains: Vec<FilterChain> = (message, repeated),
        16 traffic_direction: i32 = (int32),
        /// A gRPC client has this instead of an address and filters.
        19 api_listener: Option<ApiListener> = (message, optional),
        20 connection_balance_config: Option<ConnectionBalanceConfig> = (message, optional),
        29 enable_reuse_port: Option<bool> = (message, optional),
    }
    ApiListener {
        /// An [`HttpConnectionManager`].
        1 api_listener: Option<Any> = (message, optional),
    }
    ConnectionBalanceConfig {
        1 exact_balance: Option<Empty> = (message, optional),
    }
    FilterChain {
        3 filters: Vec<Filter> = (message, repeated),
        6 transport_socket: Option<TransportSocket> = (message, optional),
        7 name: String = (string),
        9 transport_socket_connect_timeout: Option<Duration> = (message, optional),
    }
    /// Also an `HttpFilter`, whose fields have the same numbers.
    Filter {
        1 name: String = (string),
        4 typed_config: Option<Any> = (message, optional),
    }

    TcpProxy = "envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy" {
        1 stat_prefix: String = (string),
        2 cluster: String = (string),
        7 max_connect_attempts: Option<u32> = (message, optional),
        8 idle_timeout: Option<Duration> = (message, optional),
    }
    ConnectionLimit = "envoy.extensions.filters.network.connection_limit.v3.ConnectionLimit" {
        1 stat_prefix: String = (string),
        2 max_connections: Option<u64> = (message, optional),
    }
    HttpConnectionManager = "envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager" {
        2 stat_prefix: String = (string),
        3 rds: Option<Rds> = (message, optional),
        4 route_config: Option<RouteConfiguration> = (message, optional),
        5 http_filters: Vec<Filter> = (message, repeated),
        16 forward_client_cert_details: i32 = (int32),
        17 set_current_client_cert_details: Option<ClientCertDetails> = (message, optional),
        23 upgrade_configs: Vec<UpgradeConfig> = (message, repeated),
    }
    Rds {
        1 config_source: Option<ConfigSource> = (message, optional),
        2 route_config_name: String = (string),
    }
    ClientCertDetails {
        1 subject: Option<bool> = (message, optional),
        3 cert: bool = (bool),
        5 uri: bool = (bool),
    }
    UpgradeConfig {
        1 upgrade_type: String = (string),
    }
    Router = "envoy.extensions.filters.http.router.v3.Router" {}

    NetworkRbac = "envoy.extensions.filters.network.rbac.v3.RBAC" {
        1 rules: Option<RbacRules> = (message, optional),
        3 stat_prefix: String = (string),
    }
    HttpRbac = "envoy.extensions.filters.http.rbac.v3.RBAC" {
        1 rules: Option<RbacRules> = (message, optional),
    }
    /// They allow what matches one of the policies, and deny all else.
    RbacRules {
        2 policies: BTreeMap<String, RbacPolicy> = (btree_map = "string, message"),
    }
    RbacPolicy {
        1 permissions: Vec<Permission> = (message, repeated),
        2 principals: Vec<Principal> = (message, repeated),
    }
    Permission {
        3 any: bool = (bool),
    }
    Principal {
        4 authenticated: Option<Authenticated> = (message, optional),
    }
    Authenticated {
        2 principal_name: Option<StringMatcher> = (message, optional),
    }
}

impl Filter {
    pub fn new(name: &str, config: Any) -> Filter {
        Filter { name: name.into(), typed_config: Some(config) }
    }

    /// The last filter of every request.
    pub fn router() -> Filter {
        Filter::new("envoy.filters.http.router", Router {}.to_any())
    }
}
