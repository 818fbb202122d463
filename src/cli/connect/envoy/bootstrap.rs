//! Builds Envoy's bootstrap file: the way to the agent, the admin port, and the ports for probes and metrics.
//!
//! All that can change while Envoy runs comes from the agent instead.

use std::net::{IpAddr, SocketAddr};

use anyhow::{Context as _, anyhow, bail};
use serde_json::{Map, Value, json};

use super::bind_address;
use crate::api::decode::says_nothing;
use crate::api::unapplied::BOOTSTRAP_TEMPLATE_KEY;
use crate::client::address::Address;

/// The names of the static clusters, as in Consul.
const AGENT_CLUSTER: &str = "local_agent";
const ADMIN_CLUSTER: &str = "self_admin";
const TOKEN_SECRET: &str = "agent_token";

/// The largest regular expression that Envoy accepts, in RE2's instructions. With its default of 100 it would reject
/// the intentions, which come as one expression.
const REGEX_PROGRAM_SIZE: u32 = 1 << 30;

pub struct EnvoyBootstrap {
    pub proxy_id: String,
    /// The name of the service that the proxy stands for.
    pub service: String,
    pub token: Option<String>,
    pub agent: Address,
    pub agent_tls: Option<AgentTls>,
    pub admin: SocketAddr,
    pub admin_log: Option<String>,
    /// Where to answer `GET /ready`.
    pub ready: Option<SocketAddr>,
    pub metrics_path: String,
    /// The proxy's `Config`.
    pub settings: Map<String, Value>,
}

/// Certificates and keys are in PEM.
pub struct AgentTls {
    pub authorities: String,
    /// The name or the IP address that the agent's certificate must have.
    pub name: String,
    /// Envoy's certificate and its key.
    pub credential: Option<(String, String)>,
}

impl EnvoyBootstrap {
    /// # Errors
    /// If a setting is invalid or not supported.
    pub fn to_json(&self) -> anyhow::Result<Value> {
        if self.settings.get(BOOTSTRAP_TEMPLATE_KEY).is_some_and(|template| !says_nothing(template)) {
            bail!(
                "the proxy's setting {BOOTSTRAP_TEMPLATE_KEY} is not supported. Remove it from the registration or \
                 from proxy-defaults, or pass -no-central-config"
            );
        }
        let (mut clusters, mut listeners) = (vec![self.agent_cluster()], Vec::new());
        if let Some(address) = self.ready.or(self.address_setting("envoy_ready_bind_addr")?) {
            // Envoy serves no listener before it has its configuration.
            let route = json!({ "match": { "path": "/ready" }, "direct_response": { "status": 200 } });
            listeners.push(http_listener("envoy_ready", address, &route));
        }
        if let Some(address) = self.address_setting("envoy_prometheus_bind_addr")? {
            let to_admin = json!({ "cluster": ADMIN_CLUSTER, "prefix_rewrite": "/stats/prometheus" });
            let route = json!({ "match": { "path": self.metrics_path }, "route": to_admin });
            listeners.push(http_listener("envoy_prometheus_metrics", address, &route));
            clusters.push(cluster(ADMIN_CLUSTER, &Address::of(&self.admin)));
        }
        let secret = |token| json!({ "name": TOKEN_SECRET, "generic_secret": { "secret": inline(token) } });
        let secrets = Vec::from_iter(self.token.as_deref().map(secret));
        // With a timeout, Envoy would call itself ready although it has nothing.
        let from_agent = json!({ "ads": {}, "resource_api_version": "V3", "initial_fetch_timeout": "0s" });
        let ads = json!({
            "api_type": "GRPC",
            "transport_api_version": "V3",
            "set_node_on_first_message_only": true,
            "grpc_services": [{ "envoy_grpc": { "cluster_name": AGENT_CLUSTER } }],
        });
        let runtime = json!({ "re2.max_program_size.error_level": REGEX_PROGRAM_SIZE });
        Ok(json!({
            "node": { "id": self.proxy_id, "cluster": self.service, "metadata": { "sidecar": true } },
            "admin": self.admin_port(),
            "layered_runtime": { "layers": [{ "name": "base", "static_layer": runtime }] },
            "stats_config": { "stats_tags": self.stats_tags()? },
            "static_resources": { "clusters": clusters, "listeners": listeners, "secrets": secrets },
            "dynamic_resources": { "ads_config": ads, "cds_config": from_agent, "lds_config": from_agent },
        }))
    }

    fn admin_port(&self) -> Value {
        let mut admin = json!({ "address": socket_address(&self.admin.ip().to_string(), self.admin.port()) });
        if let Some(path) = &self.admin_log {
            let log = typed("access_loggers.file.v3.FileAccessLog", json!({ "path": path }));
            admin["access_log"] = json!([{ "name": "envoy.access_loggers.file", "typed_config": log }]);
        }
        admin
    }

    fn agent_cluster(&self) -> Value {
        // Without pings, Envoy would never notice that the host of a remote agent has gone.
        let http2 = json!({ "connection_keepalive": { "interval": "30s", "timeout": "20s" } });
        let mut options = json!({ "explicit_http_config": { "http2_protocol_options": http2 } });
        if self.token.is_some() {
            options["http_filters"] = token_filters();
        }
        let options = typed("upstreams.http.v3.HttpProtocolOptions", options);
        let mut cluster = cluster(AGENT_CLUSTER, &self.agent);
        cluster["typed_extension_protocol_options"] =
            json!({ "envoy.extensions.upstreams.http.v3.HttpProtocolOptions": options });
        if let Some(tls) = &self.agent_tls {
            cluster["transport_socket"] =
                json!({ "name": "envoy.transport_sockets.tls", "typed_config": tls.context() });
        }
        cluster
    }

    fn address_setting(&self, name: &str) -> anyhow::Result<Option<SocketAddr>> {
        let Some(value) = self.settings.get(name) else { return Ok(None) };
        let address = bind_address(value.as_str().unwrap_or_default());
        address.map(Some).map_err(|cure| anyhow!("the proxy's setting {name} is {value}: {cure}"))
    }

    /// Nomad labels the metrics of each sidecar with its job in this way. A tag without a value has the value 1.
    fn stats_tags(&self) -> anyhow::Result<Vec<Value>> {
        let tags = self.settings.get("envoy_stats_tags").cloned().unwrap_or_default();
        let tags: Option<Vec<String>> = serde_json::from_value(tags)
            .context("the proxy's setting envoy_stats_tags must be a list of NAME=VALUE")?;
        let mut values = Map::from_iter([("local_cluster".to_owned(), self.service.as_str().into())]);
        for tag in tags.iter().flatten() {
            let (name, value) = tag.split_once('=').unwrap_or((tag, "1"));
            values.insert(name.into(), value.into());
        }
        Ok(values.into_iter().map(|(name, value)| json!({ "tag_name": name, "fixed_value": value })).collect())
    }
}

impl AgentTls {
    fn context(&self) -> Value {
        let is_ip = self.name.parse::<IpAddr>().is_ok();
        let name = json!({ "san_type": if is_ip { "IP_ADDRESS" } else { "DNS" }, "matcher": { "exact": self.name } });
        let mut common = json!({
            "alpn_protocols": ["h2"],
            "tls_params": { "tls_maximum_protocol_version": "TLSv1_3" },
            "validation_context": { "trusted_ca": inline(&self.authorities), "match_typed_subject_alt_names": [name] },
        });
        if let Some((certificate, key)) = &self.credential {
            common["tls_certificates"] =
                json!([{ "certificate_chain": inline(certificate), "private_key": inline(key) }]);
        }
        let context = json!({ "common_tls_context": common, "sni": if is_ip { "" } else { &self.name } });
        typed("transport_sockets.tls.v3.UpstreamTlsContext", context)
    }
}

/// Adds the token to the requests of a cluster. The admin port hides a secret, but would show `initial_metadata` to
/// every user of the host.
fn token_filters() -> Value {
    let header = json!({ "credential": { "name": TOKEN_SECRET }, "header": "x-consul-token" });
    let credential = json!({
        "name": "envoy.http.injected_credentials.generic",
        "typed_config": typed("http.injected_credentials.generic.v3.Generic", header),
    });
    let injector = typed("filters.http.credential_injector.v3.CredentialInjector", json!({ "credential": credential }));
    let codec = typed("filters.http.upstream_codec.v3.UpstreamCodec", json!({}));
    json!([
        { "name": "envoy.filters.http.credential_injector", "typed_config": injector },
        { "name": "envoy.filters.http.upstream_codec", "typed_config": codec },
    ])
}

/// A cluster with one endpoint.
fn cluster(name: &str, target: &Address) -> Value {
    let address = match target.socket() {
        Some(path) => json!({ "pipe": { "path": path.to_string_lossy() } }),
        None => socket_address(&target.host, target.port),
    };
    let endpoints = json!([{ "lb_endpoints": [{ "endpoint": { "address": address } }] }]);
    let mut cluster = json!({
        "name": name,
        "connect_timeout": "5s",
        "load_assignment": { "cluster_name": name, "endpoints": endpoints },
    });
    if target.socket().is_none() && target.host.parse::<IpAddr>().is_err() {
        cluster["type"] = "STRICT_DNS".into();
        cluster["dns_lookup_family"] = "V4_PREFERRED".into();
    }
    cluster
}

/// A port with one route.
fn http_listener(name: &str, address: SocketAddr, route: &Value) -> Value {
    let router = typed("filters.http.router.v3.Router", json!({}));
    let manager = json!({
        "stat_prefix": name,
        "route_config": { "virtual_hosts": [{ "name": name, "domains": ["*"], "routes": [route] }] },
        "http_filters": [{ "name": "envoy.filters.http.router", "typed_config": router }],
    });
    let filter = json!({
        "name": "envoy.filters.network.http_connection_manager",
        "typed_config": typed("filters.network.http_connection_manager.v3.HttpConnectionManager", manager),
    });
    let address = socket_address(&address.ip().to_string(), address.port());
    json!({ "name": name, "address": address, "filter_chains": [{ "filters": [filter] }] })
}

fn socket_address(host: &str, port: u16) -> Value {
    json!({ "socket_address": { "address": host, "port_value": port } })
}

fn inline(text: &str) -> Value {
    json!({ "inline_string": text })
}

/// The settings of one of Envoy's extensions.
fn typed(extension: &str, mut fields: Value) -> Value {
    fields["@type"] = format!("type.googleapis.com/envoy.extensions.{extension}").into();
    fields
}
