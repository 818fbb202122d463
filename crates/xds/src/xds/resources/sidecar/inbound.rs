//! The way into a sidecar's service: the public listener, the listeners of exposed paths, and the local clusters.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use quorate_api::api::config_entry::MESH;
use quorate_api::api::proxy_config::{JsonObject, LOCAL_CONNECT_TIMEOUT, limit, number, public_port, timeout};
use quorate_api::api::sidecar::{LOOPBACK, host_and_port, whole};
use quorate_api::validate;
use serde_json::Value;

use super::parts::{self, HANDSHAKE_TIMEOUT, INBOUND, Protocol, setting};
use super::{Sidecar, callers, tls};
use crate::xds::messages::{
    Address, Authenticated, ClientCertDetails, Cluster, ClusterLoadAssignment, ConnectionLimit, Filter, FilterChain,
    HttpConnectionManager, HttpRbac, LbEndpoint, Listener, LocalityLbEndpoints, NetworkRbac, Permission, Principal,
    RbacPolicy, RbacRules, Route, RouteAction, RouteConfiguration, RouteMatch, StringMatcher, TcpProxy,
};
use crate::xds::resources::reader::{Checked, InputReader, text};
use crate::xds::resources::{Input, Known, ResourceType, matching};

const PUBLIC: &str = "public_listener";
const EXPOSED: &str = "exposed_paths";
const LOCAL_APP: &str = "local_app";
/// The values of `DiscoveryType`, and `DnsLookupFamily.V4_PREFERRED`.
const STATIC: i32 = 0;
const LOGICAL_DNS: i32 = 2;
const V4_PREFERRED: i32 = 3;
/// The values of `ForwardClientCertDetails`. Both remove the header that the caller has sent.
const SANITIZE: i32 = 0;
const SANITIZE_SET: i32 = 3;

/// A path that needs no mutual TLS.
struct ExposedPath {
    path: String,
    listener_port: u16,
    local_port: u16,
    protocol: Protocol,
}

impl ExposedPath {
    fn all(sidecar: &Sidecar<'_>) -> Checked<Vec<ExposedPath>> {
        sidecar.defaults.exposed_paths(&sidecar.registration.proxy)?.iter().map(ExposedPath::read).collect()
    }

    fn read(written: &Value) -> Checked<ExposedPath> {
        validate::exposed_path(written).map_err(|reason| format!("no path is exposed: Expose.Paths: {reason}"))?;
        let [listener_port, local_port] = ["ListenerPort", "LocalPathPort"]
            .map(|field| whole(&written[field]).and_then(|port| port.try_into().ok()).unwrap_or_default());
        let is_http2 = Protocol::read(&written["Protocol"])? == Protocol::Http2;
        let protocol = if is_http2 { Protocol::Http2 } else { Protocol::Http };
        Ok(ExposedPath { path: text(&written["Path"]).into(), listener_port, local_port, protocol })
    }

    fn cluster_name(&self) -> String {
        format!("{LOCAL_APP}:{}:{}", self.local_port, if self.protocol == Protocol::Http2 { "http2" } else { "http" })
    }
}

/// The names of the listeners or of the clusters.
pub(super) fn names(reader: &mut InputReader<'_>, sidecar: &Sidecar<'_>, kind: ResourceType) -> Vec<String> {
    let exposed = ExposedPath::all(sidecar).inspect_err(|reason| reader.warn(reason.clone())).unwrap_or_default();
    let port = public_port(&sidecar.config, sidecar.registration.port);
    let has_port = port.clone().inspect_err(|reason| reader.warn(reason.clone())).is_ok_and(|port| port > 0);
    let mut names = BTreeSet::new();
    if kind == ResourceType::Listener {
        names.extend(port.ok().filter(|port| *port > 0).map(|port| listener_name(sidecar, PUBLIC, port)));
        names.extend(exposed.iter().map(|path| listener_name(sidecar, EXPOSED, path.listener_port)));
    } else {
        names.extend(has_port.then(|| LOCAL_APP.into()));
        names.extend(exposed.iter().map(ExposedPath::cluster_name));
    }
    names.into_iter().collect()
}

fn bind_host<'a>(sidecar: &'a Sidecar<'_>) -> &'a str {
    match setting(&sidecar.config, "bind_address").as_str().unwrap_or(&sidecar.registration.address) {
        "" => "0.0.0.0",
        host => host,
    }
}

fn listener_name(sidecar: &Sidecar<'_>, role: &str, port: u16) -> String {
    format!("{role}:{}", host_and_port(bind_host(sidecar), port))
}

pub(super) fn listener(reader: &mut InputReader<'_>, sidecar: &Sidecar<'_>, name: &str) -> Checked<Option<Listener>> {
    let Some(port) = name.rsplit(':').next().and_then(|port| port.parse().ok()) else { return Ok(None) };
    let is_public = public_port(&sidecar.config, sidecar.registration.port) == Ok(port);
    let chain = if is_public && name == listener_name(sidecar, PUBLIC, port) {
        public_chain(reader, sidecar)?
    } else if name == listener_name(sidecar, EXPOSED, port) {
        if is_public {
            return Err("a ListenerPort of Expose.Paths is the port of the proxy: choose another one".into());
        }
        let Some(chain) = exposed_chain(sidecar, port)? else { return Ok(None) };
        chain
    } else {
        return Ok(None);
    };
    let balance = setting(&sidecar.config, "balance_inbound_connections");
    Ok(Some(parts::listener(name, parts::bind_address(bind_host(sidecar), port)?, INBOUND, balance, chain)))
}

fn public_chain(reader: &mut InputReader<'_>, sidecar: &Sidecar<'_>) -> Checked<FilterChain> {
    let (config, service) = (&sidecar.config, sidecar.service);
    parts::forbid_raw_envoy(config)?;
    if !sidecar.registration.proxy.envoy_extensions.is_empty() {
        return Err("quorate lacks Envoy's extensions: remove Proxy.EnvoyExtensions".into());
    }
    let policy = reader.required(Input::Intentions(service.into()));
    let trust_domain = tls::own_id(reader, service)?.trust_domain;
    let Some(Known::Intentions { intentions, allows_by_default }) = policy else {
        return Err(format!("the token may not read the intentions of {service}"));
    };
    let admitted = StringMatcher::regex(callers::admitted(&trust_domain, intentions, *allows_by_default)?);
    let rules = Some(allowing(admitted.clone()));

    let mut filters = Vec::new();
    if let max_connections @ Some(_) = limit(config, "max_inbound_connections")? {
        let limit = ConnectionLimit { stat_prefix: PUBLIC.into(), max_connections };
        filters.push(Filter::new("envoy.filters.network.connection_limit", limit.to_any()));
    }
    let protocol = Protocol::read(setting(config, "protocol"))?;
    let clients = if protocol == Protocol::Tcp {
        let rbac = NetworkRbac { rules, stat_prefix: PUBLIC.into() };
        filters.push(Filter::new("envoy.filters.network.rbac", rbac.to_any()));
        filters.push(parts::tcp_filter(&TcpProxy {
            stat_prefix: PUBLIC.into(),
            cluster: LOCAL_APP.into(),
            max_connect_attempts: None,
            idle_timeout: milliseconds(config, "local_idle_timeout_ms")?.map(Into::into),
        }));
        // The filter decides only at the client's first byte. Until then, a denied one could read what the service sends.
        admitted
    } else {
        filters.push(public_http_filter(reader, config, HttpRbac { rules })?);
        StringMatcher::regex(callers::all(&trust_domain))
    };
    Ok(FilterChain {
        filters,
        transport_socket: Some(tls::accepting(reader, protocol, clients)?),
        transport_socket_connect_timeout: Some(timeout(config, "handshake_timeout_ms", HANDSHAKE_TIMEOUT)?.into()),
        ..FilterChain::default()
    })
}

fn allowing(callers: StringMatcher) -> RbacRules {
    let principal = Principal { authenticated: Some(Authenticated { principal_name: Some(callers) }) };
    let policy = RbacPolicy { permissions: vec![Permission { any: true }], principals: vec![principal] };
    RbacRules { policies: BTreeMap::from([("intentions".into(), policy)]) }
}

fn public_http_filter(reader: &mut InputReader<'_>, config: &JsonObject, rbac: HttpRbac) -> Checked<Filter> {
    let names_caller = reader.entry(MESH, MESH)?.get("HTTP")["SanitizeXForwardedClientCert"] != true;
    let details = ClientCertDetails { subject: Some(true), cert: true, uri: true };
    let route = local_route(config, matching::everything(), LOCAL_APP.into())?;
    Ok(parts::http_filter(HttpConnectionManager {
        stat_prefix: PUBLIC.into(),
        route_config: Some(RouteConfiguration::of(PUBLIC, vec![route])),
        http_filters: vec![Filter::new("envoy.filters.http.rbac", rbac.to_any())],
        forward_client_cert_details: if names_caller { SANITIZE_SET } else { SANITIZE },
        set_current_client_cert_details: names_caller.then_some(details),
        ..HttpConnectionManager::default()
    }))
}

/// `None` if no path has this port.
fn exposed_chain(sidecar: &Sidecar<'_>, port: u16) -> Checked<Option<FilterChain>> {
    let mut routes = Vec::new();
    for exposed in ExposedPath::all(sidecar)?.iter().filter(|exposed| exposed.listener_port == port) {
        let matched = RouteMatch { path: Some(exposed.path.clone()), ..RouteMatch::default() };
        routes.push(local_route(&sidecar.config, matched, exposed.cluster_name())?);
    }
    if routes.is_empty() {
        return Ok(None);
    }
    let route_config = Some(RouteConfiguration::of(EXPOSED, routes));
    let manager = HttpConnectionManager { stat_prefix: EXPOSED.into(), route_config, ..Default::default() };
    Ok(Some(FilterChain { filters: vec![parts::http_filter(manager)], ..FilterChain::default() }))
}

fn local_route(config: &JsonObject, matched: RouteMatch, cluster: String) -> Checked<Route> {
    let action = RouteAction {
        cluster: Some(cluster),
        timeout: Some(milliseconds(config, "local_request_timeout_ms")?.unwrap_or_default().into()),
        idle_timeout: milliseconds(config, "local_idle_timeout_ms")?.map(Into::into),
        ..RouteAction::default()
    };
    Ok(Route { route_match: Some(matched), route: Some(action), ..Route::default() })
}

/// A timeout for which 0 is no limit.
fn milliseconds(config: &JsonObject, key: &str) -> Checked<Option<Duration>> {
    Ok(number(config, key)?.map(Duration::from_millis))
}

pub(super) fn cluster(sidecar: &Sidecar<'_>, name: &str) -> Checked<Option<Cluster>> {
    let proxy = &sidecar.registration.proxy;
    let (port, protocol) = if name == LOCAL_APP {
        (proxy.local_service_port, Protocol::read(setting(&sidecar.config, "protocol"))?)
    } else if let Some(exposed) = ExposedPath::all(sidecar)?.iter().find(|exposed| exposed.cluster_name() == name) {
        (exposed.local_port, exposed.protocol)
    } else {
        return Ok(None);
    };
    let host = if proxy.local_service_address.is_empty() { LOOPBACK } else { &proxy.local_service_address };
    let host = host.trim_matches(['[', ']']);
    let is_socket = name == LOCAL_APP && !proxy.local_service_socket_path.is_empty();
    let is_named = !is_socket && host.parse::<IpAddr>().is_err();
    let address =
        if is_socket { Address::unix(&proxy.local_service_socket_path, 0) } else { Address::tcp(host.into(), port) };
    let endpoints = LocalityLbEndpoints { lb_endpoints: vec![LbEndpoint::at(address, None)], ..Default::default() };
    Ok(Some(Cluster {
        name: name.into(),
        discovery_type: Some(if is_named { LOGICAL_DNS } else { STATIC }),
        dns_lookup_family: if is_named { V4_PREFERRED } else { 0 },
        connect_timeout: Some(timeout(&sidecar.config, "local_connect_timeout_ms", LOCAL_CONNECT_TIMEOUT)?.into()),
        circuit_breakers: Some(parts::circuit_breakers(&JsonObject::new())?),
        load_assignment: Some(ClusterLoadAssignment { cluster_name: name.into(), endpoints: vec![endpoints] }),
        typed_extension_protocol_options: protocol.cluster_options(),
        ..Cluster::default()
    }))
}
