//! Starts and stops the HTTP API of a node. The other files read bodies and write responses.

pub mod body;
pub(crate) mod charging;
pub(super) mod document;
mod in_process;
pub(super) mod offload;
mod refusal;
pub(super) mod rendered;
pub(super) mod reply;
pub(super) mod shared_body;
#[cfg(test)]
mod testing;

use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use arc_swap::ArcSwap;
use async_trait::async_trait;
use axum::body::Body;
use tokio::sync::Semaphore;

use self::offload::BackgroundRunner;
use self::rendered::RenderedBodyCache;
use self::reply::{HttpError, Response};
use super::lists::{ListCache, ListSubscriptions, MaterializedViews};
use super::middleware::traffic::HttpTraffic;
use super::router::HttpRouter;
use super::v1::folder::CanaryFilterCache;
use super::v1::{activity, metrics};
use super::{HttpContext, HttpSettings, NodeParts};
use crate::budget::NodeMemory;
use crate::budget::eviction::{evicted, on_pressure};
use crate::budget::pace::paced;
use crate::config::Config;
use crate::context::{self, ProtocolContext};
use crate::error::{Error, Result};
use crate::forward::{ResponseCache, SharedQueries};
use crate::limits;
use crate::lru::LruCache;
use crate::opaque::Opaque;
use crate::serve::browser::HostCheck;
use crate::serve::{
    self, HttpAcceptor, ListenerTls, PortCapacity, PortPlanner, PreparedReload, ProtocolPort, ProtocolServer,
};
use crate::telemetry::log;
use crate::world::{BoxListener, World};

/// A server caches results of catalog queries as *lists*. A client agent subscribes to a list's changes (deltas) and
/// keeps a copy, a *view*. Lists or views may take the node's memory divided by this number. At the limit, a server
/// evicts lists, and an agent forwards queries.
const LIST_MEMORY_DIVISOR: usize = 32;
/// A server's subscriptions, and the shared response bodies being sent, may take the node's memory divided by these
/// numbers.
const SUBSCRIPTION_MEMORY_DIVISOR: usize = 32;
const SHARED_BODY_MEMORY_DIVISOR: usize = 64;

/// A running HTTP server.
pub struct HttpServer {
    addrs: Vec<SocketAddr>,
    secure: Vec<SocketAddr>,
    port: ProtocolPort,
    /// Keeps the router alive for requests that client agents send here.
    router: Arc<HttpRouter>,
}

/// Listens on all addresses. The API takes all open files that the ports before it have left.
///
/// # Errors
/// [`Error::Operator`] if an address cannot be used. Then the server listens on none.
pub async fn start(ports: &mut PortPlanner, node: NodeParts, config: HttpSettings) -> Result<HttpServer> {
    let common = ports.context.clone();
    let listeners = listen(&common.world, &config).await?;
    let capacity = PortCapacity {
        port: "http",
        connections: limits::HTTP_CONNECTIONS,
        per_client: config.connections_per_client,
        per_client_setting: Some("limits.http_max_conns_per_client"),
        files: usize::MAX,
    };
    let port = ports.open("HTTP", capacity);
    let context = Opaque::new(HttpContext::new(common, node, config, &port));
    metrics::register(&context);
    let weak = Opaque::downgrade(&context);
    on_pressure(&context.budgets, move || weak.upgrade().iter().for_each(|context| context.shed_caches()));
    if let Some(store) = context.backend.store() {
        context.world.spawn(activity::note(context.clone(), store.clone()));
    }
    let router = Arc::new(HttpRouter::new(&context));
    let (mut addrs, mut secure) = (Vec::new(), Vec::new());
    for HttpListener { listener, addr, tls } in listeners {
        if tls.is_some() { &mut secure } else { &mut addrs }.extend(addr);
        let host_check = HostCheck::of(addr, tls.is_some());
        HttpAcceptor { router: router.clone(), host_check, tls }.spawn(&port, listener);
    }
    Ok(HttpServer { addrs, secure, port, router })
}

/// Empties a cache, and returns its values. Freeing them takes long, so the caller should first release the cache's
/// lock.
pub(super) fn take_all<K: Ord, V>(cache: &mut LruCache<K, V>) -> Vec<V> {
    std::iter::from_fn(|| cache.evict_if(|_| true)).collect()
}

struct HttpListener {
    listener: BoxListener,
    /// `None` for a Unix socket.
    addr: Option<SocketAddr>,
    tls: Option<ListenerTls>,
}

async fn listen(world: &World, config: &HttpSettings) -> Result<Vec<HttpListener>> {
    let (secure, sockets) = (config.secure.as_ref(), &config.sockets);
    let tls =
        secure.map(|secure| ListenerTls { acceptor: secure.acceptor.clone(), handshake_timeout: config.handshake });
    let kinds = [
        ("HTTP", &config.listen[..], &sockets.http, None),
        ("HTTPS", secure.map_or(&[][..], |secure| &secure.listen), &sockets.https, tls),
    ];
    let mut all = Vec::new();
    for (name, addrs, paths, tls) in kinds {
        for addr in addrs {
            let (addr, listener) = serve::listen(world, *addr, name).await?;
            all.push(HttpListener { listener, addr: Some(addr), tls: tls.clone() });
        }
        for path in paths {
            let listener = world.net.listen_path(path, &sockets.owner).await;
            let listener =
                listener.map_err(|error| Error::io(format!("cannot listen on {}", path.display()), &error))?;
            all.push(HttpListener { listener, addr: None, tls: tls.clone() });
        }
    }
    Ok(all)
}

impl HttpContext {
    fn new(common: Arc<ProtocolContext>, node: NodeParts, config: HttpSettings, port: &ProtocolPort) -> HttpContext {
        let world = &common.world;
        let memory = usize::try_from(common.budgets.memory().bytes()).unwrap_or(usize::MAX);
        let max_whole_body = (memory / limits::WHOLE_BODY_MEMORY_DIVISOR).min(limits::MAX_VIEW_BYTES);
        let shared_body_capacity = memory / SHARED_BODY_MEMORY_DIVISOR;
        // The bounds of the caches are given for a node with the default memory, and scale with this node's.
        let scaled =
            |bound: usize| (bound as u128 * memory as u128 / u128::from(NodeMemory::default().bytes())) as usize;
        HttpContext {
            domain: ArcSwap::from_pointee(config.domain.clone()),
            log_level: ArcSwap::from_pointee(config.log_level),
            stopping: port.stopping(),
            offload: match &node.background {
                Some((pool, threads)) => BackgroundRunner::on(pool, *threads),
                None => BackgroundRunner::new(world),
            },
            autopilot: Default::default(),
            traffic: HttpTraffic::new(),
            activity: Default::default(),
            clients: Default::default(),
            backups: Default::default(),
            bodies: RenderedBodyCache::new(scaled(limits::RENDERED_BYTES)),
            lists: ListCache::new(memory / LIST_MEMORY_DIVISOR),
            subscriptions: ListSubscriptions::new(memory / SUBSCRIPTION_MEMORY_DIVISOR),
            shared_bodies: Arc::new(Semaphore::new(shared_body_capacity)),
            shared_body_capacity,
            max_whole_body,
            views: MaterializedViews::new(memory / LIST_MEMORY_DIVISOR, max_whole_body),
            shared_queries: SharedQueries::default(),
            cache: ResponseCache::with_capacity(scaled(limits::CACHED_RESPONSES_KIB)),
            verifiers: Default::default(),
            leaves: Default::default(),
            canaries: Arc::new(CanaryFilterCache::new(scaled(limits::CANARY_CACHE_BYTES))),
            common,
            node,
            config,
        }
    }

    /// Empties all caches. Requests build their contents again, and the watchers of a view are forwarded meanwhile.
    pub(crate) fn shed_caches(&self) {
        self.bodies.clear();
        self.lists.clear();
        self.subscriptions.clear();
        self.canaries.clear();
        self.views.shed();
        self.cache.clear();
    }
}

impl HttpServer {
    /// What serves the requests of client agents.
    pub fn forwarded(&self) -> ForwardedRequestHandler {
        ForwardedRequestHandler(Arc::downgrade(&self.router))
    }

    /// Changes the DNS domain.
    pub fn rename(&self, domain: &str) {
        self.router.context.domain.store(Arc::new(domain.into()));
    }
}

#[async_trait]
impl ProtocolServer for HttpServer {
    fn addrs(&self, port: &str) -> &[SocketAddr] {
        match port {
            "http" => &self.addrs,
            "https" => &self.secure,
            _ => &[],
        }
    }

    async fn prepare_reload<'a>(&'a self, config: &'a Config) -> Result<PreparedReload<'a>> {
        Ok(Box::new(|| {
            self.rename(&config.dns.domain);
            self.router.context.log_level.store(Arc::new(log::level(config.log_level).as_str()));
            Ok(())
        }))
    }

    async fn shutdown(self: Box<Self>) {
        drop(self.router);
        self.port.shutdown().await;
    }
}

/// Serves requests that client agents send here. The default is that of a server that is starting: it refuses them.
#[derive(Clone, Default)]
pub struct ForwardedRequestHandler(Weak<HttpRouter>);

impl ForwardedRequestHandler {
    pub async fn handle(self, mut request: hyper::Request<Body>) -> Response {
        // A server that stops waits for the requests that hold its router. So it must refuse new ones, or those of a
        // busy agent would keep it waiting for ever.
        let Some(router) = self.0.upgrade().filter(|router| !router.context.is_stopping()) else {
            return HttpError::from(context::not_serving()).into_response();
        };
        let connection = router.context.budgets.forwarded();
        // Memory pressure can evict the connection. That ends only a read, because the outcome of a write that is cut
        // short would be unknown.
        let (evicted, is_read) = (evicted(&connection), request.method() == http::Method::GET);
        request.extensions_mut().insert(connection.clone());
        let routed = std::pin::pin!(router.route(request, None));
        let mut response = tokio::select! {
            biased;
            () = evicted, if is_read => return HttpError::from(crate::serve::view::out_of_memory()).into_response(),
            response = paced(&connection, routed) => response,
        };
        // Only a response above the flow-control window can stay in this server's memory, so only that keeps its
        // connection's budget. The agent takes a shorter one at once, whether its client reads or not.
        if hyper::body::Body::size_hint(response.body()).upper().is_none_or(|size| size > limits::CARRIED_WINDOW.into())
        {
            response.extensions_mut().insert(connection);
        }
        response
    }
}
