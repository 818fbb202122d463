//! The HTTP API: reads a request, calls the store, and writes the answer as Consul would.
//!
//! It holds none of the cluster's data. No input of a client may make it panic, and it checks the bound of every size,
//! wait and count before it allocates memory.
//!
//! Start with [`routes`], the table of all endpoints. A request passes these parts:
//!
//! 1. `server` accepts the connection. It also reads bodies and writes answers.
//! 2. `router` finds the row of the table. `middleware` refuses what the operator has forbidden, and checks what the row
//!    declares.
//! 3. The handler does the work. Each family of endpoints has a file in `v1`. `extract` reads the path and the
//!    parameters. A handler for servers gets the store (`server_call`), which decides what the client may see and do.
//!    `authorize` decides for the others. `admission` charges the body to its client before it is read.
//!
//! All other paths belong to the web page (`ui`).

mod admission;
mod authorize;
mod enforcement;
mod extract;
mod failover;
mod middleware;
pub mod parameters;
mod primary_tokens;
pub mod remote_rights;
mod router;
pub mod routes;
mod server;
mod server_call;
mod subrequest;
#[cfg(test)]
mod testing;
mod token_cache;
mod transit;
pub(crate) mod ui;
mod unsupported;
mod v1;

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use http::request::Parts;
use http::{HeaderMap, HeaderValue};
use ipnet::IpNet;
use tokio::sync::{mpsc, oneshot, watch};

use crate::acl::{AccessControl, DownPolicy};
use crate::agent::Agent;
use crate::agent::tokens::Tokens;
use crate::api::json::Style;
use crate::budget::{Account, Budgets, Permit, Resource};
use crate::error::Error;
use crate::forward::{AnswerCache, Data, Forwarder, SharedQueries};
use crate::gossip::Gossip;
use crate::identity::Identity;
use crate::limits;
use crate::meter::Meter;
use crate::replication::Replication;
use crate::store::{AuthorizedStore, Caller};
use crate::telemetry::audit::Audit;
use crate::telemetry::log::Logs;
use crate::telemetry::metrics::Registry;
use crate::tls;
use crate::wan::Wan;
use crate::world::World;

use admission::{BodyPermits, Source};
use extract::Query;
pub(crate) use middleware::browser::refused as refuse_browser;
use middleware::rates;
pub use middleware::rates::Rates;
use middleware::traffic::Traffic;
use routes::Route;
use server::reply::{Failure, Response};
pub(crate) use server::{
    Acceptor, Answers, Client, Tls, body::refuse as refuse_body, held::with_permit, holding, serve_federated,
};
pub use server::{Carried, Server, serve};
use server::{offload, rendered};
use server_call::ServerCall;
use ui::Ui;
use v1::activity::Activity;
use v1::{monitor, snapshot, stream};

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

/// The addresses and the certificate of HTTPS.
#[derive(Debug, Clone)]
pub struct Secure {
    pub listen: Vec<SocketAddr>,
    /// Does the TLS handshakes.
    pub acceptor: tls::Acceptor,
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

/// A request that only the program around the node can fulfil.
pub enum Ask {
    /// Read the configuration again. The answer is the outcome.
    Reload(oneshot::Sender<Result<(), Error>>),
    /// Leave the cluster for good, and stop. The answer says whether the node has left.
    Leave(oneshot::Sender<Result<(), Error>>),
    /// Give access to the log.
    Logs(oneshot::Sender<Logs>),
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

/// What the node knows of other datacenters.
#[derive(Default)]
pub(crate) struct Federation {
    /// `None` on a client agent, like the next.
    pub wan: Option<Wan>,
    pub replication: Option<Replication>,
    /// `translate_wan_addrs`
    pub translate: bool,
    /// The primary datacenter, if it is another one.
    pub primary: Option<String>,
}

/// The settings of a node's API that [`HttpConfig`] does not have.
#[derive(Default)]
pub(crate) struct Options {
    pub sockets: crate::config::Sockets,
    /// Further names under which browsers may reach this agent (`http_config.allowed_hosts`).
    pub allowed_hosts: Vec<String>,
    pub telemetry: crate::config::Telemetry,
    /// `GET /v1/agent/self` shows this and the next.
    pub dns_addrs: Vec<SocketAddr>,
    pub enable_debug: bool,
    pub mesh: crate::config::Mesh,
    /// Eighths of the open files that the API leaves to another port.
    pub ceded_files: usize,
    /// Where long answers are made, and its number of threads.
    pub background: Option<(World, usize)>,
    /// No connection is accepted until its sender is dropped.
    pub opened: Option<watch::Receiver<()>>,
}

/// What all requests share.
pub(crate) struct Edge {
    node: Served,
    federation: Federation,
    options: Options,
    autopilot: v1::metrics::Autopilot,
    backend: Backend,
    /// Only a server has one.
    relay: Option<crate::forward::Relay>,
    /// The name and the datacenter of this node, which the callers of its requests share.
    names: (Arc<str>, Arc<str>),
    traffic: Traffic,
    activity: Activity,
    token_cache: Arc<token_cache::TokenCache>,
    enforcement: enforcement::Enforcement,
    clients: rates::Clients,
    /// See [`HttpConfig::domain`].
    domain: Arc<ArcSwap<String>>,
    config: HttpConfig,
    /// Turns true, or loses its sender, when the server stops.
    stopping: watch::Receiver<bool>,
    backups: snapshot::Turns,
    budgets: Arc<Budgets>,
    bodies: rendered::Bodies,
    offload: offload::Offload,
    /// On a client agent: the reads that several clients share, and the cache.
    shared_queries: SharedQueries,
    cache: AnswerCache,
    metrics: Registry,
    verifiers: crate::login::Verifiers,
    leaves: v1::leaf::Leaves,
}

/// What answers the requests for the cluster's data.
enum Backend {
    Server(AuthorizedStore),
    /// A client agent forwards them.
    Client(Forwarder),
}

impl std::ops::Deref for Edge {
    type Target = Served;

    fn deref(&self) -> &Served {
        &self.node
    }
}

impl Edge {
    /// Waits until the server stops.
    fn stopped(&self) -> impl Future<Output = ()> + use<> {
        let mut stopping = self.stopping.clone();
        async move {
            let _ = stopping.wait_for(|stopping| *stopping).await;
        }
    }
}

/// A request on its way to its handler. The body is separate, because it cannot be shared between threads.
pub(crate) struct Call {
    edge: Arc<Edge>,
    route: &'static Route,
    head: Parts,
    /// The address of the client, unless a client agent sent the request here.
    peer: Option<IpAddr>,
    query: Query,
    caller: Caller,
    /// Whether the request may wait: a blocking query, a request for a lock, or a stream.
    waits: bool,
    account: Account,
    /// See [`Source::is_charged`].
    is_charged: bool,
    body_permits: OnceLock<BodyPermits>,
}

/// Routes whose answers do not end by themselves.
const ENDLESS: [&str; 2] = [stream::ROUTE, monitor::ROUTE];

/// Whether a request is a blocking query, a request for a lock, or a stream.
fn may_wait(uri: &http::Uri) -> bool {
    let waits =
        |part: &str| part != "index=0" && ["index=", "hash=", "session="].iter().any(|name| part.starts_with(name));
    uri.query().is_some_and(|query| query.split('&').any(waits)) || ENDLESS.contains(&uri.path())
}

/// What a handler returns.
pub(crate) type Outcome = Result<Response, Failure>;

impl Call {
    fn new(
        edge: Arc<Edge>,
        route: &'static Route,
        head: Parts,
        Source { peer, connection, is_charged }: Source,
        query: Query,
        caller: Caller,
    ) -> Self {
        let waits = may_wait(&head.uri);
        let (head, account) = (if waits { on_its_own(head) } else { head }, connection.account(edge.client(&caller)));
        Call { edge, route, head, peer, query, caller, waits, account, is_charged, body_permits: OnceLock::new() }
    }

    /// Charges a request that may wait to its client.
    fn wait_permit(&self) -> Result<Permit, Failure> {
        match admission::waits_of(&self.head.uri, self.waits, &self.query) {
            0 => Ok(Permit::default()),
            waits => Ok(self.account.acquire_now(Resource::Waits, waits)?),
        }
    }

    /// Returns a function that tells whether the answer hides something from the client. Clients without a token are
    /// not told.
    fn left_out(&self) -> impl Fn() -> bool + use<> {
        let caller = &self.caller;
        let (filtered, known) = (caller.filtered().clone(), !caller.token().is_empty() || caller.is_agent());
        move || known && filtered.get()
    }

    /// Refuses a request that needs the service mesh, if it is off.
    fn require_mesh(&self) -> Result<(), Failure> {
        let text =
            "Connect must be enabled in order to use this endpoint: see connect.enabled, and the agent's warnings";
        if self.edge.options.mesh.enabled { Ok(()) } else { Err(Failure::internal(text)) }
    }

    /// Whether the client has asked an agent of another datacenter.
    fn is_from_other_datacenter(&self) -> bool {
        self.caller.datacenter() != self.edge.identity.datacenter
    }

    /// How to lay out the JSON.
    fn style(&self) -> Style {
        match self.edge.config.pretty {
            _ if self.query.has("pretty") => Style::Pretty,
            true => Style::Indented,
            false => Style::Compact,
        }
    }
}

/// Copies a head into memory of its own. The head from hyper is a part of an 8 KiB read buffer, which is too much to
/// keep while a blocking query waits.
fn on_its_own(mut head: Parts) -> Parts {
    if let Ok(uri) = head.uri.to_string().parse() {
        head.uri = uri;
    }
    for value in head.headers.values_mut() {
        if let Ok(copy) = HeaderValue::from_bytes(value.as_bytes()) {
            *value = copy;
        }
    }
    head
}
