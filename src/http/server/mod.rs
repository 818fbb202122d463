//! Accepts a bounded number of connections, and closes them.
//!
//! hyper speaks HTTP over the streams of any world. The loop around it is our own, because a server that spawns tasks
//! or sleeps by itself could not run in the simulator.

pub(super) mod body;
pub(crate) mod held;
mod http2;
mod in_process;
pub(super) mod offload;
pub(super) mod patience;
pub(super) mod rendered;
pub(super) mod reply;
mod request_line;
#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use arc_swap::ArcSwap;
use axum::body::{Body, HttpBody};
use bytes::Bytes;
use futures_util::FutureExt;
use http_body_util::BodyExt;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::sync::watch;

use self::offload::Offload;
use self::patience::{Patience, Watched};
use self::reply::{Failure, Response};
use super::enforcement::{self, Enforcement};
use super::middleware::traffic::Traffic;
use super::remote_rights;
use super::token_cache::TokenCache;
use super::v1::{activity, metrics};
use super::{Backend, Edge, Federation, HttpConfig, Options, Served, failover, router};
use crate::acl::Purpose;
use crate::error::{Error, Result};
use crate::forward::{AnswerCache, Data, SharedQueries};
use crate::limits;
use crate::seats::{Admission, Seats, affordable};
use crate::store::AuthorizedStore;
use crate::telemetry::metrics::{Metric, certificates};
use crate::tls;
use crate::world::{BoxListener, BoxStream, World};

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
    let per_client = config.connections_per_client;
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
        held: Default::default(),
        shared_queries: SharedQueries::default(),
        cache: AnswerCache::new(),
        metrics: Default::default(),
        verifiers: Default::default(),
        leaves: Default::default(),
        offload,
    };
    let edge = Arc::new(edge);
    metrics::register(&edge);
    if let Data::Here(store) = &edge.data {
        world.spawn(activity::note(edge.clone(), store.clone()));
    } else if !edge.access.is_on() {
        world.spawn(enforcement::follow(edge.clone()));
    }
    let router = Arc::new(router::Router::new(&edge));
    let most = affordable(world.disk.open_files(), limits::HTTP_CONNECTIONS, limits::HTTP_FILES);
    let seats = Seats::new(most, per_client);
    for (listener, loopback, tls) in listeners {
        let (world, router, stopping, seats) = (world.clone(), router.clone(), stopping.clone(), seats.clone());
        Acceptor { world, router, stopping, seats, loopback, tls }.spawn(listener, opened.clone());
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
    /// Answers one request.
    pub async fn answer(self, request: hyper::Request<Body>) -> Response {
        match self.0.upgrade() {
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

    /// The store of this server, for the calls of agents.
    pub(crate) fn store(&self) -> Result<AuthorizedStore> {
        match &self.0.upgrade().ok_or_else(no_router)?.edge.backend {
            Backend::Server(store) => Ok(store.clone()),
            Backend::Client(_) => Err(Error::Request("This agent is no server".into())),
        }
    }
}

fn no_router() -> Error {
    Error::Retry("This server is starting or shutting down; ask another".into())
}

/// Answers the requests of a connection: the router, etcd's API, or a replacement in tests.
pub(crate) trait Answers: Send + Sync + 'static {
    /// The open requests of one connection with HTTP/2.
    const STREAMS: u32 = limits::HTTP2_STREAMS;
    /// Whether clients may speak HTTP/2 without TLS.
    const PLAIN_HTTP2: bool = false;

    /// Whether the answer to a request is a stream that can be silent for any time. It must close its connection.
    fn is_silent(_uri: &http::Uri) -> bool {
        false
    }

    /// What answers a client whose certificate has this name.
    fn for_certificate(self: Arc<Self>, _common_name: String) -> Arc<Self> {
        self
    }

    /// Answers one request.
    fn answer(&self, request: hyper::Request<Body>, client: Client) -> impl Future<Output = Response> + Send;
}

/// The client of a request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Client {
    pub address: IpAddr,
    /// Whether it connected to a loopback address.
    pub loopback: bool,
}

/// Accepts the connections of one listener.
pub(crate) struct Acceptor<R> {
    pub world: World,
    pub router: Arc<R>,
    pub stopping: watch::Receiver<bool>,
    pub seats: Arc<Seats>,
    /// Whether the listener has a loopback address.
    pub loopback: bool,
    /// Does the TLS handshakes, if the listener is for HTTPS.
    pub tls: Option<Tls>,
}

/// The TLS settings of a listener.
#[derive(Clone)]
pub(crate) struct Tls {
    pub acceptor: tls::Acceptor,
    /// The longest time for a handshake.
    pub patience: Duration,
}

impl Tls {
    async fn accept(&self, world: &World, stream: BoxStream) -> Option<tls::Negotiated> {
        match world.timeout(self.patience, self.acceptor.negotiate(stream)).await {
            Some(Ok(stream)) => Some(stream),
            Some(Err(error)) => {
                tracing::debug!(error = tls::explain(&error), "a TLS handshake with a client failed");
                None
            }
            None => None,
        }
    }
}

/// A client that speaks HTTP/2 without TLS begins with `PRI`.
async fn detect_http2(world: &World, stream: BoxStream) -> Option<tls::Negotiated> {
    let mut stream = BufReader::with_capacity(4, stream);
    let is_http2 = world.timeout(limits::HEAD_TIMEOUT, stream.fill_buf()).await?.ok()?.starts_with(b"PR");
    Some(tls::Negotiated { stream: Box::new(stream), is_http2, common_name: None })
}

impl<R: Answers> Acceptor<R> {
    /// Accepts connections in a task of its own, once the sender of `opened` is dropped.
    pub fn spawn(self, listener: BoxListener, opened: Option<watch::Receiver<()>>) {
        self.world.clone().spawn(async move {
            if let Some(mut opened) = opened {
                // Nothing is ever sent.
                let _ = opened.changed().await;
            }
            self.accept(listener).await;
        });
    }

    async fn accept(mut self, listener: BoxListener) {
        loop {
            let accepted = tokio::select! {
                biased;
                _ = self.stopping.wait_for(|stopping| *stopping) => return,
                accepted = listener.accept() => accepted,
            };
            match accepted {
                Ok((stream, peer)) => self.admit(stream, peer),
                Err(error) => {
                    tracing::warn!(%error, "cannot accept an HTTP connection");
                    self.world.sleep(limits::ACCEPT_PAUSE).await;
                }
            }
        }
    }

    fn admit(&self, stream: BoxStream, peer: SocketAddr) {
        match self.seats.admit(peer.ip()) {
            Admission::Granted(seat) => {
                let (world, router, stopping) = (self.world.clone(), self.router.clone(), self.stopping.clone());
                let client = Client { address: peer.ip(), loopback: self.loopback };
                let tls = self.tls.clone();
                self.world.spawn(async move {
                    let negotiated = match tls {
                        Some(tls) => tls.accept(&world, stream).await,
                        None if R::PLAIN_HTTP2 => detect_http2(&world, stream).await,
                        None => Some(tls::Negotiated { stream, is_http2: false, common_name: None }),
                    };
                    let Some(tls::Negotiated { stream, is_http2, common_name }) = negotiated else { return };
                    let router = common_name.into_iter().fold(router, R::for_certificate);
                    match is_http2 {
                        true => Box::pin(http2::serve(world, router, stopping, client, stream)).await,
                        false => serve_connection(world, router, stopping, client, stream).await,
                    }
                    drop(seat);
                });
            }
            // An answer would need a handshake.
            Admission::ClientFull(_) if self.tls.is_some() => drop(stream),
            Admission::ClientFull(seat) => {
                let world = self.world.clone();
                self.world.spawn(async move {
                    world.timeout(limits::REFUSAL_TIME, refuse(stream)).await;
                    drop(seat);
                });
            }
            // There may be no file descriptors left.
            Admission::Full => drop(stream),
        }
    }
}

/// Serves one connection until it ends. If the client closes it, a request that waits ends at once: hyper reads on while
/// a handler runs, and drops the handler's future when the stream ends.
async fn serve_connection<R: Answers>(
    world: World,
    router: Arc<R>,
    mut stopping: watch::Receiver<bool>,
    client: Client,
    stream: BoxStream,
) {
    let patience = Patience::new(world.clone());
    let service = service_fn(|request: hyper::Request<hyper::body::Incoming>| {
        let (patience, is_silent) = (&patience, R::is_silent(request.uri()));
        let answering = patience.busy(is_silent || super::may_wait(request.uri()));
        router.answer(request.map(|body| patience.body(body)), client).map(move |answer| {
            if !is_silent {
                patience.answered();
            }
            Ok::<_, Infallible>(holding(answer, answering))
        })
    });
    let stream = TokioIo::new(Watched::new(stream, patience.clone()));
    let connection = http1::Builder::new()
        // The router writes it, with the clock of the world.
        .auto_date_header(false)
        // See `patience`.
        .header_read_timeout(None)
        .max_buf_size(limits::MAX_HEAD)
        // Writes `X-Consul-Index` as Go does, because scripts search for it.
        .title_case_headers(true)
        .serve_connection(stream, service);
    let mut connection = pin!(connection);
    // It does not matter how the connection ended.
    tokio::select! {
        biased;
        _ = connection.as_mut() => return,
        () = patience.exhausted() => return,
        _ = stopping.wait_for(|stopping| *stopping) => {}
    }
    connection.as_mut().graceful_shutdown();
    world.timeout(limits::SHUTDOWN_GRACE, connection).await;
}

/// Keeps a value until the body of an answer is sent or dropped.
fn holding<T: Send + 'static>(
    answer: Response,
    held: T,
) -> hyper::Response<impl HttpBody<Data = Bytes, Error = axum::Error> + Send + 'static> {
    answer.map(|body| {
        body.map_err(move |error| {
            let _ = &held;
            error
        })
    })
}

/// Answers a client with too many connections, as Consul does, without waiting for a request.
async fn refuse(mut stream: BoxStream) {
    const TEXT: &str = "Too many connections from this address (limits.http_max_conns_per_client)";
    let head = "HTTP/1.1 429 Too Many Requests\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n";
    let answer = format!("{head}Content-Length: {}\r\n\r\n{TEXT}", TEXT.len());
    if stream.write_all(answer.as_bytes()).await.is_ok() {
        let _: Result<(), std::io::Error> = stream.shutdown().await;
    }
}
