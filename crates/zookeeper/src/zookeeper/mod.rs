//! ZooKeeper's client protocol. It reads frames, calls the store, and writes ZooKeeper's replies.
//!
//! It holds none of the cluster's data, and decides about no permission: [`ZooKeeperStore`] does.
//!
//! Start with `connection.rs`, and then read `pipeline.rs`. `requests.rs` and `replies.rs` have the frames.

mod chunked;
pub mod client;
mod connection;
mod metrics;
mod pipeline;
mod registry;
mod replies;
pub mod requests;
mod sasl;
mod transport;
pub mod wire;
mod words;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use async_trait::async_trait;
use tokio::sync::Semaphore;

use self::metrics::ZooKeeperCounters;
use self::transport::TlsMode;
use crate::config::{Config, ZooKeeper, ZooKeeperUser};
use crate::context::{DataBackend, ProtocolContext};
use crate::error::{Error, Result};
use crate::limits;
use crate::limits::ETCD_FILES;
use crate::opaque::Opaque;
use crate::serve::{
    self, ListenerTls, LoginThrottle, PortCapacity, PortPlanner, PreparedReload, ProtocolPort, ProtocolServer,
    certificates,
};
use crate::store::Store;
use crate::store::zookeeper::{self, ZooKeeperStore};
use crate::world::{Instant, Task, World};

/// Eighths of the unreserved file descriptors that ZooKeeper connections may use, as for etcd.
const ZOOKEEPER_FILES: usize = ETCD_FILES;

/// The protocol in messages.
const NAME: &str = "ZooKeeper's protocol";

/// The part of one server.
struct ZooKeeperServer {
    /// `None` if the port is off.
    listening: Option<ZooKeeperListener>,
    task: BackgroundTask,
}

struct ZooKeeperListener {
    addrs: Vec<SocketAddr>,
    service: Opaque<ZooKeeperService>,
    port: ProtocolPort,
}

/// It ends with the server, after its connections.
struct BackgroundTask(Task<()>);

impl Drop for BackgroundTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// What all connections share.
struct ZooKeeperService {
    world: World,
    context: Arc<ProtocolContext>,
    nodes: Arc<ZooKeeperStore>,
    settings: ZooKeeper,
    port: u16,
    sessions_per_client: u32,
    tls: Option<ListenerTls>,
    certificate_tokens: serve::CertificateTokens,
    users: ArcSwap<BTreeMap<String, ZooKeeperUser>>,
    logins: LoginThrottle,
    long_lists: Arc<Semaphore>,
    counters: ZooKeeperCounters,
    connections: registry::ConnectionRegistry,
    started: Instant,
}

/// Listens on `ports.zookeeper`, if it is on. `None` on a client agent.
///
/// # Errors
/// [`Error::Operator`] if an address or a certificate cannot be used.
pub async fn start(
    ports: &mut PortPlanner,
    config: &Config,
    workers: usize,
) -> Result<Option<Box<dyn ProtocolServer>>> {
    let context = ports.context.clone();
    let (DataBackend::Server(store), world) = (&context.backend, &context.world) else { return Ok(None) };
    // Even a server without the port runs the reaper, because it may lead while other servers have clients.
    let interval = config.zookeeper.as_ref().map_or(limits::ZOOKEEPER_REAP_INTERVAL, |it| it.reap_interval);
    let reaping = zookeeper::reap(store.unchecked().clone(), interval);
    let Some(settings) = config.zookeeper.clone() else {
        return Ok(Some(Box::new(ZooKeeperServer { listening: None, task: BackgroundTask(world.spawn(reaping)) })));
    };
    let mut listeners = Vec::new();
    for (addr, transport) in TlsMode::of_addrs(config, &settings) {
        let (addr, listener) = serve::listen(world, addr, NAME).await?;
        listeners.push((addr, listener, transport));
    }
    let addrs = Vec::from_iter(listeners.iter().map(|(addr, ..)| *addr));
    let acceptor = certificates::acceptor(&context, settings.tls.as_ref()).await?;
    let (nodes, serving) = ZooKeeperStore::new(store.clone(), workers);
    let service = Opaque::new(ZooKeeperService {
        world: world.clone(),
        context: context.clone(),
        nodes,
        port: addrs.first().map_or(0, SocketAddr::port),
        sessions_per_client: config.limits.sessions_per_client.unwrap_or(limits::ZOOKEEPER_SESSIONS_PER_CLIENT),
        tls: acceptor
            .map(|acceptor| ListenerTls { acceptor, handshake_timeout: config.limits.https_handshake_timeout }),
        certificate_tokens: ArcSwap::from_pointee(settings.certificate_tokens.clone()),
        users: ArcSwap::from_pointee(settings.users.clone()),
        logins: LoginThrottle::new(world, NAME),
        long_lists: Arc::new(Semaphore::new(workers.max(1))),
        counters: ZooKeeperCounters::default(),
        connections: registry::ConnectionRegistry::default(),
        started: world.clock.now(),
        settings,
    });
    // Weak, because the service holds the registry.
    let weak = Opaque::downgrade(&service);
    context.metrics.register(move || weak.upgrade().map(|service| metrics::collect(&service)).unwrap_or_default());
    let (per_client, files) = (limits::ZOOKEEPER_CONNECTIONS_PER_CLIENT, ZOOKEEPER_FILES);
    let port = ports.open(
        NAME,
        PortCapacity {
            port: "zookeeper",
            per_client_setting: None,
            connections: limits::HTTP_CONNECTIONS,
            per_client,
            files,
        },
    );
    let port = port.with_probes();
    for (_, listener, transport) in listeners {
        let service = service.clone();
        port.accept(listener, None, move |accepted| connection::serve(service.clone(), transport, accepted));
    }
    let task = BackgroundTask(world.spawn(async { _ = tokio::join!(reaping, serving) }));
    Ok(Some(Box::new(ZooKeeperServer { listening: Some(ZooKeeperListener { addrs, service, port }), task })))
}

#[async_trait]
impl ProtocolServer for ZooKeeperServer {
    fn addrs(&self, port: &str) -> &[SocketAddr] {
        self.listening.as_ref().filter(|_| port == "zookeeper").map_or(&[], |listening| &listening.addrs)
    }

    fn tls(&self) -> Option<(&'static str, crate::tls::Acceptor)> {
        Some(("zookeeper", self.listening.as_ref()?.service.tls.as_ref()?.acceptor.clone()))
    }

    /// New connections get the new certificates, and all of them the new tokens and users.
    async fn prepare_reload<'a>(&'a self, config: &'a Config) -> Result<PreparedReload<'a>> {
        let Some((ZooKeeperListener { service, .. }, settings)) =
            self.listening.as_ref().zip(config.zookeeper.as_ref())
        else {
            return Ok(Box::new(|| Ok(())));
        };
        let acceptor = service.tls.as_ref().map(|tls| &tls.acceptor);
        let renew =
            certificates::prepare_reload(&service.context, acceptor, settings.tls.as_ref(), "ports.zookeeper").await?;
        Ok(Box::new(move || {
            renew()?;
            service.certificate_tokens.store(settings.certificate_tokens.clone().into());
            service.users.store(settings.users.clone().into());
            Ok(())
        }))
    }

    /// The clients take their sessions to other servers.
    async fn shutdown(self: Box<Self>) {
        let ZooKeeperServer { listening, task } = *self;
        if let Some(listening) = listening {
            listening.port.shutdown().await;
        }
        drop(task);
    }
}

impl ZooKeeperService {
    fn store(&self) -> &Store {
        self.nodes.authorized().unchecked()
    }

    /// Does long work on another thread, where it delays no other client.
    async fn compute<T: Send + 'static>(&self, is_long: bool, work: impl FnOnce() -> T + Send + 'static) -> Result<T> {
        if !is_long {
            return Ok(work());
        }
        let permit = self.long_lists.clone().acquire_owned().await;
        Box::pin(self.world.blocking(move || (work(), permit).0)).await.map_err(|lost| Error::Retry(lost.to_string()))
    }
}
