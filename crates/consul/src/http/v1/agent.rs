//! `/v1/agent` and `/`: describes this node.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use http::{HeaderMap, Method, StatusCode};
use tokio::sync::oneshot;

use super::members;
use crate::api::agent::{AgentConfig, AgentSelf, BUILD_DATE, CONSUL_VERSION, DebugConfig, REVISION, Version};
use crate::api::coordinate::Coord;
use crate::api::json;
use crate::api::xds::{ENVOY_VERSIONS, SupportedProxies, XdsAddresses, XdsPorts, XdsSupport};
use crate::context::DataBackend;
use crate::gossip::{Gossip, MemberStatus};
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::reply::{self, HttpError};
use crate::http::ui;
use crate::http::{Ask, HandlerResult, HttpCall, HttpContext};

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/agent/self",
        docs: "Describes this node: its configuration, its membership and its metrics.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Agent(AccessLevel::Read)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(get_self(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/agent/reload",
        docs: "Reads the configuration again: services, checks and the log level take effect at once.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Agent(AccessLevel::Write)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(reload(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/agent/version",
        docs: "Shows this program's version.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(version(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/agent/xds",
        docs: "Lists the gRPC clients and sidecars that follow this agent by xDS, with the updates that they reject.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Agent(AccessLevel::Read)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(xds_clients(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/agent/xds/addresses",
        docs: "Lists the addresses at which this agent serves xDS, for the bootstrap file of a client.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(xds_addresses(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/",
        docs: "Redirects to the web UI, or returns the program's name if the UI is off.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(root(call))),
    },
];

/// `GET /v1/agent/self`
pub async fn get_self(call: HttpCall) -> HandlerResult {
    let style = call.style();
    let (identity, grpc) = (&call.context.identity, sidecar_ports(&call));
    let body = AgentSelf {
        config: AgentConfig {
            datacenter: &identity.datacenter,
            primary_datacenter: call.context.config.primary.as_ref().unwrap_or(&identity.datacenter),
            node_name: &identity.name,
            node_id: identity.id,
            revision: REVISION,
            server: identity.server,
            version: CONSUL_VERSION,
            build_date: BUILD_DATE,
        },
        debug_config: debug_config(&call.context),
        coord: call.context.node.gossip.as_ref().and_then(Gossip::coordinate).as_ref().map(Coord::from),
        member: members::local_member(&call.context).await?,
        stats: stats(&call.context),
        meta: BTreeMap::from([("consul-network-segment", ""), ("consul-version", CONSUL_VERSION)]),
        xds: grpc.map(xds_support),
    };
    let mut body = serde_json::to_value(&body).unwrap_or_default();
    for (name, value) in &call.context.config.node_meta {
        body["Meta"][name] = value.as_str().into();
    }
    for (name, value) in fingerprint(&call.context, grpc) {
        body["DebugConfig"][name] = value;
    }
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&body, style)))
}

/// The ports of xDS at which the caller's sidecars work. Nomad places them on every host that reports a port, and by
/// default dials it at the address of the HTTP API. An operator who has chosen a port's address tells Nomad too.
fn sidecar_ports(call: &HttpCall) -> Option<XdsPorts> {
    let (config, mut ports) = (&call.context.config, *call.context.xds.ports.get()?);
    let is_on_loopback = call.peer.is_none_or(|peer| peer.to_canonical().is_loopback());
    for (listener, port) in [(&config.grpc.plain, &mut ports.plaintext), (&config.grpc.tls, &mut ports.tls)] {
        if !is_on_loopback && matches!(listener, Some(Ok(listener)) if listener.has_default_address) {
            *port = -1;
        }
    }
    (config.mesh.enabled && ports.plaintext.max(ports.tls) >= 0).then_some(ports)
}

fn xds_support(ports: XdsPorts) -> XdsSupport {
    let envoy = ENVOY_VERSIONS.iter().map(ToString::to_string).collect();
    let port = if ports.tls > 0 { ports.tls } else { ports.plaintext };
    XdsSupport { supported_proxies: SupportedProxies { envoy }, port, ports }
}

/// `GET /v1/agent/xds`
async fn xds_clients(call: HttpCall) -> HandlerResult {
    let clients = call.context.xds.clients();
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&clients, call.style())))
}

/// `GET /v1/agent/xds/addresses`
async fn xds_addresses(call: HttpCall) -> HandlerResult {
    let (grpc, mut addresses) = (&call.context.config.grpc, XdsAddresses::default());
    if let Some(ports) = call.context.xds.ports.get() {
        for (listener, port, list) in
            [(&grpc.plain, ports.plaintext, &mut addresses.plaintext), (&grpc.tls, ports.tls, &mut addresses.tls)]
        {
            let (Some(Ok(listener)), Ok(port)) = (listener, u16::try_from(port)) else { continue };
            list.extend(listener.addrs.iter().map(|addr| std::net::SocketAddr::new(addr.ip(), port).to_string()));
            list.extend(listener.sockets.iter().map(|path| format!("unix://{}", path.display())));
        }
    }
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&addresses, call.style())))
}

/// The further fields of `DebugConfig`, from which Nomad and other programs learn what this agent offers.
fn fingerprint(context: &HttpContext, grpc: Option<XdsPorts>) -> [(&'static str, serde_json::Value); 12] {
    let dns = context.config.dns_addrs.iter().flat_map(|addr| ["tcp", "udp"].map(|way| format!("{way}://{addr}")));
    let grpc = grpc.unwrap_or(XdsPorts { plaintext: -1, tls: -1 });
    [
        ("ACLsEnabled", context.access.is_on().into()),
        ("AdvertiseAddrLAN", context.identity.advertise.to_string().into()),
        ("BindAddr", context.config.bind_addr.unwrap_or(context.identity.advertise).to_string().into()),
        ("Bootstrap", context.config.bootstrap.into()),
        ("BootstrapExpect", context.config.bootstrap_expect.into()),
        ("ClientAddrs", context.config.client_addrs.iter().map(ToString::to_string).collect()),
        ("ConnectEnabled", context.config.mesh.enabled.into()),
        ("DNSAddrs", dns.collect()),
        ("EnableDebug", context.config.enable_debug.into()),
        ("GRPCPort", grpc.plaintext.into()),
        ("GRPCTLSPort", grpc.tls.into()),
        ("Logging", serde_json::json!({"LogLevel": **context.log_level.load()})),
    ]
}

/// Metrics for people, in sections. They have Consul's names where Consul has them.
fn stats(context: &HttpContext) -> AgentStats {
    let mut stats = match &context.backend {
        DataBackend::Server(store) => store.unchecked().stats(),
        DataBackend::Client(carrier) => BTreeMap::from([
            ("build", BTreeMap::from([("version", context.identity.version.to_string())])),
            ("consul", BTreeMap::from([("known_servers", carrier.servers().to_string()), ("server", "false".into())])),
        ]),
    };
    let agent = context.node.agent.read_local(|local| {
        let of_kind = |kind: &str| local.checks().filter(|entry| entry.check.kind == kind).count();
        [
            ("check_monitors", of_kind("script")),
            ("check_ttls", of_kind("ttl")),
            ("checks", local.checks().count()),
            ("services", local.services().count()),
        ]
    });
    if let Some((wan, consul)) = context.node.wan.as_ref().zip(stats.get_mut("consul")) {
        consul.insert("known_datacenters", (wan.datacenters().len() + 1).to_string());
    }
    stats.insert("agent", agent.into_iter().map(|(name, count)| (name, count.to_string())).collect());
    let runtime = [("arch", std::env::consts::ARCH), ("os", std::env::consts::OS)];
    stats.insert("runtime", runtime.into_iter().map(|(name, text)| (name, text.to_string())).collect());
    if let Some(gossip) = &context.node.gossip {
        let members = gossip.members();
        let count = |life: MemberStatus| members.iter().filter(|member| member.life == life).count().to_string();
        let serf_stats = [
            ("members", members.len().to_string()),
            ("failed", count(MemberStatus::Failed)),
            ("left", count(MemberStatus::Left)),
            ("event_time", gossip.events().next_time().to_string()),
        ];
        stats.insert("serf_lan", serf_stats.into());
    }
    stats
}

type AgentStats = BTreeMap<&'static str, BTreeMap<&'static str, String>>;

fn debug_config(context: &HttpContext) -> DebugConfig {
    let (config, nowhere) = (&context.config, SocketAddr::new(context.identity.advertise, 0));
    DebugConfig {
        dev_mode: config.pretty,
        kv_max_value_size: config.max_value,
        txn_max_req_len: config.max_body,
        http_max_conns_per_client: config.connections_per_client,
        acl_default_policy: context.default_acl_policy(),
        serf_advertise_addr_lan: format!("tcp://{}", context.node.gossip.as_ref().map_or(nowhere, Gossip::address)),
        dns_domain: format!("{}.", context.domain.load()),
        dns_port: config.dns_port.map_or(-1, i32::from),
    }
}

/// `PUT /v1/agent/reload`
pub async fn reload(call: HttpCall) -> HandlerResult {
    let (responder, done) = oneshot::channel();
    let sent = call.context.node.requests.send(Ask::Reload(responder)).await.is_ok();
    match done.await {
        Ok(done) if sent => done.map(|()| reply::empty(StatusCode::OK, HeaderMap::new())).map_err(HttpError::from),
        _ => Err(HttpError::internal("This agent has no configuration to reload")),
    }
}

/// `GET /v1/agent/version`
pub async fn version(call: HttpCall) -> HandlerResult {
    let style = call.style();
    let human_version = call.context.identity.version;
    let body = Version { sha: REVISION, build_date: BUILD_DATE, human_version, fips: "" };
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&body, style)))
}

/// `GET /`
pub async fn root(call: HttpCall) -> HandlerResult {
    Ok(match &call.context.config.ui {
        Some(ui) => ui::handler::to(ui.path()),
        None => {
            reply::text(StatusCode::OK, format!("quorate agent: the HTTP API is under /v1/\n{}\n", ui::handler::OFF))
        }
    })
}
