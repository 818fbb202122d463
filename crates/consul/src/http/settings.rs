//! The settings of the HTTP API.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use http::{HeaderMap, HeaderValue};
use ipnet::IpNet;

use super::RateLimits;
use super::ui::UiAssets;
use crate::acl::AccessLevel;
use crate::config::{Config, Mesh, Sockets, Telemetry};
use crate::telemetry::log;
use crate::tls;

#[cfg_attr(test, derive(Default))]
pub struct HttpSettings {
    /// Addresses to listen on (`addresses.http`, `ports.http`).
    pub listen: Vec<SocketAddr>,
    /// HTTPS, if it is on (`addresses.https`, `ports.https`).
    pub secure: Option<HttpsSettings>,
    /// The longest time for a TLS handshake (`limits.https_handshake_timeout`).
    pub handshake: Duration,
    /// Largest value of a key, in bytes (`limits.kv_max_value_size`).
    pub max_value: usize,
    /// Largest JSON body, in bytes (`limits.txn_max_req_len`).
    pub max_body: usize,
    /// The most connections from one client address at a time (`limits.http_max_conns_per_client`).
    pub connections_per_client: usize,
    /// The most sessions of one client at a time (`limits.sessions_per_client`).
    pub sessions_per_client: Option<u32>,
    /// If set, reads of the catalog and of health without a mode accept data of this age (`discovery_max_stale`).
    pub discovery_max_stale: Option<Duration>,
    /// Whether JSON is always indented, as in `-dev` mode.
    pub pretty: bool,
    /// `GET /v1/agent/host` describes the disk of this directory (`data_dir`).
    pub data_dir: PathBuf,
    /// What happens to a request that no policy covers: `allow` or `deny`. A header of every response shows it.
    pub default_acl_policy: &'static str,
    /// Paths that begin with one of these are blocked (`http_config.block_endpoints`).
    pub closed: Vec<String>,
    /// How many requests one client may send (`limits.request_limits`).
    pub rates: RateLimits,
    /// Only clients in these networks may write; empty for all (`http_config.allow_write_http_from`).
    pub writers: Vec<IpNet>,
    /// Headers of every response that does not set them itself (`http_config.response_headers`).
    pub headers: HeaderMap,
    /// Whether a client agent may serve `?cached` from its cache (`http_config.use_cache`).
    pub cached: bool,
    /// The web page, if it is on.
    pub ui: Option<UiAssets>,
    /// The DNS domain. A reload changes it.
    pub domain: String,
    /// `GET /v1/agent/self` shows it, as the logger names it. A reload changes it.
    pub log_level: &'static str,
    /// The DNS port, if this node serves DNS.
    pub dns_port: Option<u16>,
    /// Whether `/v1/coordinate` is on (`disable_coordinates`).
    pub coordinates: bool,
    pub sockets: Sockets,
    /// Further names under which browsers may reach this agent (`http_config.allowed_hosts`).
    pub allowed_hosts: Vec<String>,
    /// Whether scheduled backups are encrypted (`backup.recipients`).
    pub encrypts_backups: bool,
    pub telemetry: Telemetry,
    /// `GET /v1/agent/self` shows this and the next four.
    pub dns_addrs: Vec<SocketAddr>,
    pub enable_debug: bool,
    pub client_addrs: Vec<IpAddr>,
    pub bind_addr: Option<IpAddr>,
    pub bootstrap_expect: u32,
    pub node_meta: BTreeMap<String, String>,
    /// Whether this server bootstraps a cluster alone.
    pub bootstrap: bool,
    pub mesh: Mesh,
    pub grpc: crate::config::Grpc,
    /// `translate_wan_addrs`
    pub translate: bool,
    /// The primary datacenter, if it is another one.
    pub primary: Option<String>,
}

/// The addresses and the certificate of HTTPS.
#[derive(Debug, Clone)]
pub struct HttpsSettings {
    pub listen: Vec<SocketAddr>,
    /// Does the TLS handshakes.
    pub acceptor: tls::Acceptor,
}

impl HttpSettings {
    /// Those of a configuration. The node adds HTTPS, the web page, and the addresses of DNS.
    pub fn of(config: &Config) -> HttpSettings {
        let mut headers = config.http.headers.clone();
        if config.wan.translate {
            headers.insert("x-consul-translate-addresses", HeaderValue::from_static("true"));
        }
        let (limits, denies) = (&config.limits, config.acl.enabled && config.acl.default_policy == AccessLevel::Deny);
        HttpSettings {
            listen: config.http_addrs(),
            secure: None,
            handshake: limits.https_handshake_timeout,
            max_value: limits.kv_max_value_size,
            max_body: limits.txn_max_req_len,
            connections_per_client: limits.http_max_conns_per_client,
            sessions_per_client: limits.sessions_per_client,
            discovery_max_stale: config.discovery_max_stale,
            pretty: config.pretty_json,
            data_dir: config.data_dir.clone().unwrap_or_else(|| "/".into()),
            default_acl_policy: if denies { "deny" } else { "allow" },
            closed: config.http.closed.clone(),
            rates: RateLimits {
                read: limits.requests.read,
                write: limits.requests.write,
                permissive: limits.requests.permissive,
            },
            writers: config.http.writers.clone(),
            headers,
            cached: config.http.cached,
            ui: None,
            domain: config.dns.domain.clone(),
            log_level: log::level(config.log_level).as_str(),
            dns_port: config.ports.dns,
            coordinates: config.coordinates,
            sockets: config.sockets.clone(),
            allowed_hosts: config.allowed_hosts.clone(),
            encrypts_backups: config.backup.as_ref().is_some_and(crate::backup::details::is_encrypted),
            telemetry: config.telemetry.clone(),
            dns_addrs: Vec::new(),
            enable_debug: config.enable_debug,
            client_addrs: config.client_addr.clone(),
            bind_addr: None,
            bootstrap_expect: config.bootstrap_expect,
            node_meta: config.node_meta.clone(),
            bootstrap: config.bootstrap,
            mesh: config.mesh.clone(),
            grpc: config.grpc.clone(),
            translate: config.wan.translate,
            primary: config.other_primary.clone(),
        }
    }
}
