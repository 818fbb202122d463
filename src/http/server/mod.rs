//! Starts and stops the HTTP API of a node. `listener.rs` accepts its connections, and the other files read bodies and
//! write answers.

pub(crate) mod body;
mod cork;
pub(crate) mod held;
mod http2;
mod in_process;
mod listener;
pub(super) mod offload;
pub(super) mod patience;
pub(super) mod rendered;
pub(super) mod reply;
mod request_line;

use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use arc_swap::ArcSwap;
use axum::body::Body;
use bytes::Bytes;
use tokio::sync::watch;

pub(crate) use self::listener::{Acceptor, Answers, Client, Tls, holding};
use self::offload::Offload;
use self::reply::{Failure, Response};
use super::enforcement::{self, Enforcement};
use super::middleware::traffic::Traffic;
use super::remote_rights;
use super::token_cache::TokenCache;
use super::v1::{activity, metrics};
use super::{Backend, Edge, Federation, HttpConfig, Options, Served, failover, router};
use crate::acl::Purpose;
use crate::budget::Budgets;
use crate::error::{Error, Result};
use crate::forward::{AnswerCache, Data, SharedQueries};
use crate::limits;
use crate::seats::{Seats, affordable};
use crate::store::AuthorizedStore;
use crate::telemetry::metrics::{Metric, certificates};
use crate::tls;

/// A running HTTP server. Dropping it stops it too, without waiting.
pub struct Server {
    addrs: Vec<SocketAddr>,
    secure: Vec<SocketAddr>,
    stop: watch::Sender<bool>,
    /// Ends the waits in the store. It is not `stop`, because a shutdown must not wait for all handles of the store.
    stop_waits: watch::Sender<bool>,
    domain: Arc<ArcSwap<String>>,
    /// Keeps the router alive for requests that client agents send here.
    router: Option<Arc<router::Router>>,
}

/// Listens on all addresses and serves until the server is shut down. Also returns what answers the requests of client
/// agents.
///
/// # Errors
/// [`Error::Operator`] if an address cannot be used. Then the server listens on none.
pub async fn serve(node: Served, config: HttpConfig) -> Result<(Server, Carried)> {
    serve_federated(node, config, Federation::default(), Options::default()).await
}

/// [`serve`] with other datacenters.
pub(crate) async fn serve_federated(
    node: Served,
    config: HttpConfig,
    federation: Federation,
    options: Options,
) -> Result<(Server, Carried)> {
    let world = node.world.clone();
    let (mut listeners, mut addrs, mut secure) = (Vec::new(), Vec::new(), Vec::new());
    let encrypted =
        config.secure.iter().flat_map(|secure| secure.listen.iter().map(|addr| (addr, Some(&secure.acceptor))));
    // A closure that lives across an await would keep this future from being `Send`.
    let wanted: Vec<_> = config.listen.iter().map(|addr| (addr, None)).chain(encrypted).collect();
    for (addr, tls) in wanted {
        let name = if tls.is_some() { "HTTPS" } else { "HTTP" };
        let failed = |error| Error::io(format!("cannot listen on {addr} for {name}"), &error);
        let listener = world.net.listen(*addr).await.map_err(failed)?;
        let addr = listener.local_addr().map_err(failed)?;
        if tls.is_some() { &mut secure } else { &mut addrs }.push(addr);
        let tls = tls.map(|acceptor| Tls { acceptor: acceptor.clone(), patience: config.handshake });
        // With TLS, a browser has checked the name of the host.
        listeners.push((listener, tls.is_none() && addr.ip().to_canonical().is_loopback(), tls));
    }
    let tls =
        config.secure.as_ref().map(|secure| Tls { acceptor: secure.acceptor.clone(), patience: config.handshake });
    for (paths, tls) in [(&options.sockets.http, None), (&options.sockets.https, tls)] {
        for path in paths {
            let listener = world.net.listen_path(path, &options.sockets.owner).await;
            listeners.push((
                listener.map_err(|error| Error::io(format!("cannot listen on {}", path.display()), &error))?,
                false,
                tls.clone(),
            ));
        }
    }
    let (stop, stopping) = watch::channel(false);
    let opened = options.opened.clone();
    let (per_client, files) = (config.connections_per_client, limits::HTTP_FILES - options.ceded_files);
    let offload = options
        .background
        .as_ref()
        .map_or_else(|| Offload::new(&world), |(world, threads)| Offload::on(world, *threads));
    let domain = Arc::new(ArcSwap::from_pointee(config.domain.clone()));
    let stop_waits = watch::Sender::new(false);
    let backend = match &node.data {
        Data::Here(store) => {
            let tokens = node.tokens.clone();
            let is_recovery = Box::new(move |secret: &str| secret == tokens.get(Purpose::Recovery));
            Backend::Server(AuthorizedStore::start(
                store.clone(),
                node.access.clone(),
                is_recovery,
                stop_waits.subscribe(),
            ))
        }
        Data::Elsewhere(carrier) => Backend::Client(carrier.clone()),
    };
    let edge = Edge {
        backend,
        relay: match &node.data {
            Data::Here(store) => Some(crate::forward::Relay::new(&world, store)),
            Data::Elsewhere(_) => None,
        },
        names: (node.identity.name.as_str().into(), node.identity.datacenter.as_str().into()),
        token_cache: TokenCache::new(&world, config.tokens, node.access.async_cache),
        enforcement: Enforcement::load(&node, &config.data_dir).await,
        node,
        federation,
        options,
        autopilot: Default::default(),
        traffic: Traffic::new(),
        activity: Default::default(),
        clients: Default::default(),
        domain: domain.clone(),
        config,
        stopping: stopping.clone(),
        backups: Default::default(),
        bodies: Default::default(),
        budgets: Budgets::new(&world),
        shared_queries: SharedQueries::default(),
        cache: AnswerCache::new(),
        metrics: Default::default(),
        verifiers: Default::default(),
        leaves: Default::default(),
        offload,
    };
    let edge = Arc::new(edge);
    metrics::register(&edge);
    super::primary_tokens::install(&edge);
    if let Data::Here(store) = &edge.data {
        world.spawn(activity::note(edge.clone(), store.clone()));
    } else if !edge.access.is_on() {
        world.spawn(enforcement::follow(edge.clone()));
    }
    let router = Arc::new(router::Router::new(&edge));
    let most = affordable(world.disk.open_files(), limits::HTTP_CONNECTIONS, files);
    let seats = Seats::new(most, per_client);
    for (listener, loopback, tls) in listeners {
        let (world, router, stopping, seats) = (world.clone(), router.clone(), stopping.clone(), seats.clone());
        let budgets = edge.budgets.clone();
        Acceptor { world, router, stopping, seats, budgets, loopback, tls }.spawn(listener, opened.clone());
    }
    let carried = Carried(Arc::downgrade(&router));
    Ok((Server { addrs, secure, stop, stop_waits, domain, router: Some(router) }, carried))
}

impl Server {
    /// The HTTP addresses. A port that was configured as 0 has its real number.
    pub fn addrs(&self) -> &[SocketAddr] {
        &self.addrs
    }

    /// The HTTPS addresses.
    pub fn secure_addrs(&self) -> &[SocketAddr] {
        &self.secure
    }

    /// Adds the certificates of this node to the metrics.
    pub(crate) fn report_expiry(&self, monitor: Arc<tls::expiry::ExpiryMonitor>) {
        if let Some(router) = &self.router {
            let clock = router.edge.world.clock.clone();
            router.edge.metrics.register(move || certificates::collect(&monitor.expiries(), clock.wall()));
        }
    }

    /// Adds metrics to those of this node.
    pub(crate) fn report(&self, collect: impl Fn() -> Vec<Metric> + Send + Sync + 'static) {
        if let Some(router) = &self.router {
            router.edge.metrics.register(collect);
        }
    }

    /// Changes the DNS domain.
    pub fn rename(&self, domain: &str) {
        self.domain.store(Arc::new(domain.into()));
    }

    /// Stops accepting connections, answers blocking queries, lets other requests finish within
    /// [`limits::SHUTDOWN_GRACE`], and returns when all connections are closed.
    pub async fn shutdown(self) {
        self.stop.send_replace(true);
        self.stop_waits.send_replace(true);
        drop(self.router);
        // Every connection's task holds a receiver.
        self.stop.closed().await;
    }
}

/// Answers requests that client agents send here. The default is that of a server that is starting: it refuses them.
#[derive(Clone, Default)]
pub struct Carried(Weak<router::Router>);

impl Carried {
    /// A server that stops waits for the requests that hold its router. Those of a busy agent would overlap for ever.
    fn router(&self) -> Option<Arc<router::Router>> {
        self.0.upgrade().filter(|router| !*router.edge.stopping.borrow())
    }

    /// Answers one request.
    pub async fn answer(self, request: hyper::Request<Body>) -> Response {
        match self.router() {
            Some(router) => router.route(request, None).await,
            None => Failure::from(no_router()).into_response(),
        }
    }

    /// Answers the question for the rights of a token.
    ///
    /// # Errors
    /// The question is malformed, or this server is stopping.
    pub async fn rights(&self, question: &[u8]) -> Result<Bytes> {
        remote_rights::answer(&self.store()?, question).await
    }

    /// Answers the request to resolve a token.
    pub(crate) async fn resolve_token(&self, request: &[u8]) -> Result<Bytes> {
        remote_rights::resolve_here(&self.store()?, request).await
    }

    /// Executes a prepared query of another datacenter.
    pub(crate) async fn execute_query(&self, request: &[u8]) -> Result<Bytes> {
        failover::answer(&self.store()?, request).await
    }

    /// The budgets of this node, which its other ports share.
    pub(crate) fn budgets(&self) -> Result<Arc<Budgets>> {
        Ok(self.0.upgrade().ok_or_else(no_router)?.edge.budgets.clone())
    }

    /// The store of this server, for the calls of agents.
    pub(crate) fn store(&self) -> Result<AuthorizedStore> {
        match &self.router().ok_or_else(no_router)?.edge.backend {
            Backend::Server(store) => Ok(store.clone()),
            Backend::Client(_) => Err(Error::Request("This agent is no server".into())),
        }
    }
}

fn no_router() -> Error {
    Error::Retry("This server is starting or shutting down; ask another".into())
}
