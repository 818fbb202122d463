//! The TCP proxy of the service mesh. It accepts mutual TLS for its service, and offers other services on local ports.
//!
//! It is a client of an agent's HTTP API, and follows what it needs with blocking queries (`watch.rs`). So a connection
//! asks nobody, and the proxy goes on with what it knows while the agent is away. It never reads what it relays.
//!
//! Start with [`run`]. `inbound.rs` decides who may connect, and `outbound.rs` connects to an instance of an upstream.

mod defaults;
mod discovery;
mod identity;
mod inbound;
mod limit;
mod outbound;
mod port;
mod relay;
mod settings;
mod watch;

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{FutureExt, TryFutureExt};
use quorate_base::connection_limiter::affordable;
use tokio::sync::{Semaphore, oneshot};

use self::discovery::DiscoveryRegistry;
use self::identity::MeshIdentity;
use self::limit::OpenConnections;
use self::port::{OpenPort, ProxyPort};
use self::settings::ProxySettings;
use crate::client::http::Http;
use crate::error::{Error, Result};
use crate::limits;
use crate::world::{Connection, Listener, World};

pub(crate) use self::settings::{ProxySettingsSource, find_sidecar};

/// What all connections share.
struct MeshProxy {
    world: World,
    client: Http,
    service: String,
    identity: tokio::sync::watch::Receiver<MeshIdentity>,
    /// One permit for each connection.
    connections: Arc<Semaphore>,
    /// Clients that have not proved who they are get only half of the connections.
    handshakes: Semaphore,
    open: OpenConnections,
    discoveries: DiscoveryRegistry,
}

/// Runs a proxy, and tells `ready` when its ports are open. If its registration changes, new connections get the new
/// settings, and open ones go on.
///
/// # Errors
/// The first settings cannot be read or used.
pub(crate) async fn run(client: Http, source: ProxySettingsSource, ready: oneshot::Sender<()>) -> Result<Infallible> {
    // Its own requests go over connections that end with them.
    let (world, mut settings) = (client.world().clone(), source.follow(&client.another()).await?);
    let service = settings.borrow().service.clone();
    let identity = identity::follow(&client.another(), &service).await?;
    let policy = inbound::follow(&client, &service);
    // Each connection has two sockets, so the connections may number four eighths of the open files.
    let max = affordable(world.disk.open_files(), limits::PROXY_CONNECTIONS, 4);
    let proxy = Arc::new(MeshProxy {
        world,
        client,
        service,
        identity,
        connections: Arc::new(Semaphore::new(max)),
        handshakes: Semaphore::new(max.div_ceil(2)),
        open: OpenConnections::default(),
        discoveries: DiscoveryRegistry::default(),
    });
    let (mut open, mut ready): (Vec<OpenPort<'_>>, _) = (Vec::new(), Some(ready));
    loop {
        let ProxySettings { service, public, upstreams } = settings.borrow_and_update().clone();
        if service != proxy.service {
            return Err(Error::Operator(format!("this is now the proxy of {service:?}: start it again")));
        }
        proxy.discoveries.retain(&upstreams);
        let wanted = Vec::from_iter(
            public.map(ProxyPort::Public).into_iter().chain(upstreams.into_iter().map(ProxyPort::Upstream)),
        );
        // Close the ports whose address is no longer wanted. Those with other new settings keep their listener.
        open.retain(|running| wanted.iter().any(|port| port.address() == running.port.address()));
        let mut changed = Vec::from_iter(open.extract_if(.., |running| !wanted.contains(&running.port)));
        for port in &wanted {
            if open.iter().any(|running| running.port == *port) {
                continue;
            }
            let before = changed.extract_if(.., |running| running.port.address() == port.address()).next();
            match port.clone().open(&proxy, &policy, before.map(|running| running.listener)).await {
                Ok(port) => open.push(port),
                // Once the proxy has started, a port that cannot be opened no longer ends it.
                Err(error) if ready.is_none() => {
                    tracing::error!(%error, "a port of the proxy stays closed; trying again")
                }
                Err(error) => return Err(error),
            }
        }
        drop(changed);
        if let Some(ready) = ready.take() {
            let _ = ready.send(());
            tracing::info!(service, "the proxy is ready");
        }
        // Serve the open ports until the settings change, or it is time to retry a port that is still closed.
        let (has_any, has_all) = (!open.is_empty(), open.len() == wanted.len());
        tokio::select! {
            _ = join_all(open.iter_mut().map(|running| &mut running.serving)), if has_any => {}
            () = proxy.world.sleep(limits::PROXY_HANDSHAKE), if !has_all => {}
            () = watch::changed(&mut settings) => tracing::info!("the settings of the proxy have changed"),
        }
    }
}

impl MeshProxy {
    async fn resolve(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        let ips = match host.trim_matches(['[', ']']).parse() {
            Ok(ip) => vec![ip],
            Err(_) => self.world.net.resolve(host).await?,
        };
        Ok(ips.into_iter().map(|ip| SocketAddr::new(ip, port)).collect())
    }

    /// Connects to the first address of a host that responds.
    async fn dial(&self, host: &str, port: u16) -> io::Result<Connection> {
        let mut outcome = Err(io::Error::new(io::ErrorKind::NotFound, "the name has no address"));
        for address in self.resolve(host, port).await? {
            outcome = self.world.net.connect_with_control(address).await;
            if outcome.is_ok() {
                break;
            }
        }
        outcome
    }

    fn within<T>(
        &self,
        time: Duration,
        work: impl Future<Output = io::Result<T>>,
    ) -> impl Future<Output = io::Result<T>> {
        self.world.timeout(time, work).map(|done| done.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into())))
    }

    /// Serves each connection in a task of its own. At the bound, new ones wait in the queue of the port.
    async fn accept<F>(&self, listener: Arc<dyn Listener>, serve: impl Fn(Connection) -> F) -> Infallible
    where
        F: Future<Output = io::Result<()>> + Send + 'static,
    {
        loop {
            match listener.accept_with_control().await {
                Ok((connection, client)) => {
                    let permit = self.connections.clone().acquire_owned().await;
                    let ended = move |error| tracing::debug!(%client, %error, "a connection has failed");
                    self.world.spawn(serve(connection).unwrap_or_else(ended).map(|()| drop(permit)));
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    self.world.sleep(limits::PROXY_RETRY).await;
                }
            }
        }
    }
}
