//! The HTTP API without a node around it.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http::HeaderMap;
use ipnet::IpNet;
use tokio::sync::mpsc;

use crate::acl::{AccessControl, DownPolicy};
use crate::agent::Agent;
use crate::context::{self, Context, Stop, remote_rights};
use crate::error::Result;
use crate::forward::Data;
use crate::gossip::Gossip;
use crate::http::ui::Ui;
use crate::http::{Ask, Forwarded, NodeParts, Rates, Secure, Settings};
use crate::identity::Identity;
use crate::limits;
use crate::meter::Meter;
use crate::serve::{Ports, Protocol};
use crate::telemetry::audit::Audit;
use crate::tokens::Tokens;
use crate::world::World;

/// The configuration of the HTTP API.
#[derive(Debug, Clone)]
pub struct HttpConfig {
    /// Addresses to listen on (`addresses.http`, `ports.http`).
    pub listen: Vec<SocketAddr>,
    /// HTTPS, if it is on (`addresses.https`, `ports.https`).
    pub secure: Option<Secure>,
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
    /// What happens to a request that no policy covers: `allow` or `deny`. A header of every answer shows it.
    pub default_acl_policy: &'static str,
    /// How long a client agent caches the rights of a token (`acl.token_ttl`), and what it does without servers.
    pub tokens: (Duration, DownPolicy),
    /// Paths that begin with one of these are blocked (`http_config.block_endpoints`).
    pub closed: Vec<String>,
    /// How many requests one client may send (`limits.request_limits`).
    pub rates: Rates,
    /// Only clients in these networks may write; empty for all (`http_config.allow_write_http_from`).
    pub writers: Vec<IpNet>,
    /// Headers of every answer that does not set them itself (`http_config.response_headers`).
    pub headers: HeaderMap,
    /// Whether a client agent may answer `?cached` from its cache (`http_config.use_cache`).
    pub cached: bool,
    /// The web page, if it is on.
    pub ui: Option<Ui>,
    /// The DNS domain. [`Server::rename`] changes it.
    pub domain: String,
    /// The DNS port, if this node answers DNS.
    pub dns_port: Option<u16>,
    /// Whether `/v1/coordinate` is on (`disable_coordinates`).
    pub coordinates: bool,
}

impl Default for HttpConfig {
    /// Consul's defaults, without an address to listen on.
    fn default() -> Self {
        HttpConfig {
            listen: Vec::new(),
            secure: None,
            handshake: limits::HTTPS_HANDSHAKE,
            max_value: limits::MAX_VALUE,
            max_body: limits::MAX_BODY,
            connections_per_client: limits::HTTP_CONNECTIONS_PER_CLIENT,
            sessions_per_client: None,
            discovery_max_stale: None,
            pretty: false,
            data_dir: "/".into(),
            default_acl_policy: "allow",
            tokens: (Duration::ZERO, DownPolicy::Extend),
            closed: Vec::new(),
            rates: Rates::default(),
            writers: Vec::new(),
            headers: HeaderMap::new(),
            cached: true,
            ui: None,
            domain: String::new(),
            dns_port: None,
            coordinates: true,
        }
    }
}

/// The node that is served.
pub struct Served {
    /// The clock, network, disk, randomness and tasks.
    pub world: World,
    /// The node's name, id and datacenter.
    pub identity: Identity,
    /// The store on a server, or the way to the servers on a client agent.
    pub data: Data,
    /// The members; `None` if the node does not gossip.
    pub gossip: Option<Gossip>,
    /// The node's services and checks.
    pub agent: Agent,
    /// Finds the rights of a token.
    pub access: Arc<AccessControl>,
    /// The tokens that the agent itself uses.
    pub tokens: Arc<Tokens>,
    /// Requests for the program around the node.
    pub asks: mpsc::Sender<Ask>,
    /// Counts the answers to DNS questions.
    pub dns: Arc<Meter>,
    /// The audit log, if it is on.
    pub audit: Option<Audit>,
}

/// A running HTTP server. Dropping it stops it too, without waiting.
pub struct Server {
    server: Box<crate::http::Server>,
    stop: Stop,
}

/// Listens on all addresses and serves until the server is shut down. Also returns what answers the requests of client
/// agents.
///
/// # Errors
/// If an address cannot be used. Then the server listens on none.
pub async fn serve(node: Served, config: HttpConfig) -> Result<(Server, Carried)> {
    let Served { world, identity, data, gossip, agent, access, tokens, asks, dns, audit } = node;
    let (context, stop) = Context::start(context::Setup {
        machine: world.clone(),
        world,
        identity,
        data,
        wan: None,
        access,
        tokens,
        audit,
        data_dir: Some(config.data_dir.clone()),
        token_ttl: config.tokens.0,
        down_policy: config.tokens.1,
    })
    .await;
    let settings = Settings {
        listen: config.listen,
        secure: config.secure,
        handshake: config.handshake,
        max_value: config.max_value,
        max_body: config.max_body,
        connections_per_client: config.connections_per_client,
        sessions_per_client: config.sessions_per_client,
        discovery_max_stale: config.discovery_max_stale,
        pretty: config.pretty,
        data_dir: config.data_dir,
        default_acl_policy: config.default_acl_policy,
        closed: config.closed,
        rates: config.rates,
        writers: config.writers,
        headers: config.headers,
        cached: config.cached,
        ui: config.ui,
        domain: config.domain,
        log_level: tracing::level_filters::LevelFilter::current().into_level().map_or("OFF", |level| level.as_str()),
        dns_port: config.dns_port,
        coordinates: config.coordinates,
        sockets: Default::default(),
        allowed_hosts: Vec::new(),
        telemetry: Default::default(),
        dns_addrs: Vec::new(),
        enable_debug: false,
        client_addrs: Vec::new(),
        bind_addr: None,
        bootstrap_expect: 0,
        node_meta: Default::default(),
        bootstrap: false,
        mesh: Default::default(),
        translate: false,
        primary: context.access.primary.clone(),
    };
    let parts = NodeParts { agent, gossip, wan: None, replication: None, asks, dns, details: None, background: None };
    let weak = Arc::downgrade(&context);
    let server = crate::http::start(&mut Ports::new(context, limits::HTTP_FILES, None), parts, settings).await?;
    let carried = Carried { forwarded: server.forwarded(), context: weak };
    Ok((Server { server: server.into(), stop }, carried))
}

impl Server {
    /// The HTTP addresses. A port that was configured as 0 has its real number.
    pub fn addrs(&self) -> &[SocketAddr] {
        self.server.addrs("http")
    }

    /// The HTTPS addresses.
    pub fn secure_addrs(&self) -> &[SocketAddr] {
        self.server.addrs("https")
    }

    /// Changes the DNS domain.
    pub fn rename(&self, domain: &str) {
        self.server.rename(domain);
    }

    /// Stops accepting connections, answers blocking queries, lets other requests finish, and returns when all
    /// connections are closed.
    pub async fn shutdown(self) {
        drop(self.stop);
        self.server.shutdown().await;
    }
}

/// Answers requests that client agents send here. The default is that of a server that is starting: it refuses them.
#[derive(Clone, Default)]
pub struct Carried {
    forwarded: Forwarded,
    context: Weak<Context>,
}

impl Carried {
    /// Answers one request.
    pub async fn answer(self, request: hyper::Request<Body>) -> http::Response<Body> {
        self.forwarded.answer(request).await
    }

    /// Answers the question for the rights of a token.
    ///
    /// # Errors
    /// The question is malformed, or this server is stopping.
    pub async fn rights(&self, question: &[u8]) -> Result<Bytes> {
        let context = self.context.upgrade().ok_or_else(context::not_serving)?;
        remote_rights::answer(context.serving_store()?, question).await
    }
}
