//! The aggregated discovery service in its state-of-the-world form, for gRPC clients and for Envoy as a sidecar.
//!
//! It never reads the store: it reads the agent's HTTP API with each client's token, so it works alike on all agents.
//!
//! Start with `stream.rs`, which serves one client. `feed.rs` follows the data, [`resources`] turns it into resources,
//! `cache.rs` shares those between streams, and `subscriptions.rs` decides what a stream sends next.

mod access;
mod cache;
mod feed;
mod instances;
pub mod messages;
mod report;
mod requests;
pub mod resources;
mod router;
mod status;
mod stream;
mod subscriptions;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use async_trait::async_trait;
use tokio::sync::{Notify, watch};

use self::cache::CacheRegistry;
use self::report::XdsCounters;
use self::router::XdsRouter;
use crate::api::xds::XdsPorts;
use crate::client::address::Address;
use crate::config::{Config, GrpcListener};
use crate::context::ProtocolContext;
use crate::error::{Error, Result};
use crate::opaque::Opaque;
use crate::serve::browser::HostCheck;
use crate::serve::{
    self, HttpAcceptor, ListenerTls, PortCapacity, PortPlanner, PreparedReload, ProtocolPort, ProtocolServer,
    certificates,
};
use crate::world::{ProblemKind, World};
use crate::{limits, tls};

/// The protocol in messages.
const NAME: &str = "xDS";

/// Gives a world and an address in it, with which requests reach the agent's HTTP API as if they came from this client.
pub type ApiConnector = Box<dyn Fn(IpAddr) -> (World, Address) + Send + Sync>;

/// The ports of one agent. One that is off or closed has no addresses.
struct XdsServer {
    plain: OpenPort,
    secure: OpenPort,
    context: Arc<ProtocolContext>,
    port: ProtocolPort,
}

#[derive(Default)]
struct OpenPort {
    addrs: Vec<SocketAddr>,
    acceptor: Option<tls::Acceptor>,
    has_sockets: bool,
}

/// What all streams share.
struct XdsService {
    context: Arc<ProtocolContext>,
    connector: ApiConnector,
    caches: CacheRegistry,
    allowed_hosts: Vec<String>,
    has_mesh: bool,
    /// Numbers the streams and the feeds.
    ids: AtomicU64,
    counters: XdsCounters,
    /// Notified when a rejection or a warning begins or ends.
    problems_changed: Notify,
}

/// Sets open files aside for the connections, if a port is on. The HTTP API starts after this, and before [`start`].
pub fn reserve(ports: &mut PortPlanner, config: &Config) -> Option<ProtocolPort> {
    let capacity = PortCapacity {
        port: "grpc",
        per_client_setting: None,
        connections: limits::HTTP_CONNECTIONS,
        per_client: limits::XDS_CONNECTIONS_PER_CLIENT,
        files: limits::XDS_FILES,
    };
    (config.grpc.plain.is_some() || config.grpc.tls.is_some()).then(|| ports.open(NAME, capacity))
}

/// Listens on `ports.grpc` and `ports.grpc_tls`. A port that cannot be opened is a problem, and no error, because
/// configurations from Consul set these ports whether or not anything uses them.
pub async fn start(
    port: ProtocolPort,
    context: Arc<ProtocolContext>,
    config: &Config,
    connector: ApiConnector,
) -> Box<dyn ProtocolServer> {
    let service = Opaque::new(XdsService {
        context: context.clone(),
        connector,
        caches: CacheRegistry::default(),
        allowed_hosts: config.allowed_hosts.clone(),
        has_mesh: config.mesh.enabled,
        ids: AtomicU64::new(0),
        counters: XdsCounters::default(),
        problems_changed: Notify::new(),
    });
    report::start(&service, port.stopping());

    let (mut plain, mut secure) = (OpenPort::default(), OpenPort::default());
    let both = [("ports.grpc", &config.grpc.plain, &mut plain), ("ports.grpc_tls", &config.grpc.tls, &mut secure)];
    for (key, wanted, opened) in both {
        let outcome = match wanted {
            None => continue,
            Some(Ok(wanted)) => Box::pin(OpenPort::open(&service, &port, wanted, config)).await,
            Some(Err(error)) => Err(error.clone()),
        };
        context.world.problems().observe(ProblemKind::PortClosed, key, &outcome);
        *opened = outcome.unwrap_or_default();
    }
    let server = XdsServer { plain, secure, context, port };
    if let (plaintext, tls) = (server.plain.number(config.ports.grpc), server.secure.number(config.ports.grpc_tls))
        && plaintext.max(tls) >= 0
    {
        server.context.xds.ports.get_or_init(|| XdsPorts { plaintext, tls });
    }
    Box::new(server)
}

impl OpenPort {
    /// Listens on all addresses of a port, or on none.
    async fn open(
        service: &Opaque<XdsService>,
        port: &ProtocolPort,
        wanted: &GrpcListener,
        config: &Config,
    ) -> Result<OpenPort> {
        let world = &service.context.world;
        let acceptor = certificates::acceptor(&service.context, wanted.certificates.as_ref()).await?;
        let mut listeners = Vec::new();
        for addr in &wanted.addrs {
            let (addr, listener) = serve::listen(world, *addr, NAME).await?;
            listeners.push((Some(addr), listener));
        }
        for path in &wanted.sockets {
            let failed = |error| Error::io(format!("cannot listen on {} for {NAME}", path.display()), &error);
            listeners.push((None, world.net.listen_path(path, &wanted.socket_owner).await.map_err(failed)?));
        }

        let addrs = listeners.iter().filter_map(|(addr, _)| *addr).collect();
        let router = Arc::new(XdsRouter { service: service.clone(), stopping: port.stopping() });
        let handshake_timeout = config.limits.https_handshake_timeout;
        for (addr, listener) in listeners {
            let tls = acceptor.clone().map(|acceptor| ListenerTls { acceptor, handshake_timeout });
            let host_check = HostCheck::of(addr, tls.is_some());
            HttpAcceptor { router: router.clone(), host_check, tls }.spawn(port, listener);
        }
        Ok(OpenPort { addrs, acceptor, has_sockets: !wanted.sockets.is_empty() })
    }

    /// -1 if it is closed. A port with only Unix sockets has its configured number, as in Consul.
    fn number(&self, configured: Option<u16>) -> i32 {
        match self.addrs.first() {
            Some(addr) => addr.port().into(),
            None if self.has_sockets => configured.map_or(-1, i32::from),
            None => -1,
        }
    }
}

#[async_trait]
impl ProtocolServer for XdsServer {
    fn addrs(&self, port: &str) -> &[SocketAddr] {
        match port {
            "grpc" => &self.plain.addrs,
            "grpc_tls" => &self.secure.addrs,
            _ => &[],
        }
    }

    fn tls(&self) -> Option<(&'static str, tls::Acceptor)> {
        Some(("grpc_tls", self.secure.acceptor.clone()?))
    }

    /// New connections get the new certificates. A closed port stays closed.
    async fn prepare_reload<'a>(&'a self, config: &'a Config) -> Result<PreparedReload<'a>> {
        let Some(acceptor) = &self.secure.acceptor else { return Ok(Box::new(|| Ok(()))) };
        match &config.grpc.tls {
            Some(Ok(GrpcListener { certificates: wanted, .. })) => {
                certificates::prepare_reload(&self.context, Some(acceptor), wanted.as_ref(), "ports.grpc_tls").await
            }
            Some(Err(error)) => Err(error.clone()),
            None => Ok(Box::new(|| Ok(()))),
        }
    }

    async fn shutdown(self: Box<Self>) {
        self.port.shutdown().await;
    }
}

/// Waits until the port stops.
async fn stopped(stopping: &mut watch::Receiver<bool>) {
    drop(stopping.wait_for(|stopping| *stopping).await);
}
