//! Connections of the service to an upstream. They go to its healthy instances in turn, and to the next if one fails.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::MeshProxy;
use super::discovery::{UpstreamDiscovery, UpstreamEndpoint};
use super::relay::{buffered, relay};
use super::settings::UpstreamListener;
use crate::error::{Error, Result};
use crate::world::{Connection, Listener};

/// Instances that a proxy tries for one connection.
const PROXY_ATTEMPTS: usize = 3;

/// # Errors
/// The proxy cannot reach this upstream.
pub(super) fn check(proxy: &MeshProxy, UpstreamListener { upstream, .. }: &UpstreamListener) -> Result<()> {
    if upstream.is_in(&proxy.identity.borrow().datacenter) {
        return Ok(());
    }
    let name = &upstream.destination_name;
    Err(Error::Operator(format!("the upstream {name} is in another datacenter, and a mesh spans only one")))
}

/// Serves the local port of an upstream.
pub(super) fn accept<'a>(
    proxy: &'a Arc<MeshProxy>,
    listener: Arc<dyn Listener>,
    port: &UpstreamListener,
) -> BoxFuture<'a, Infallible> {
    let (upstream, address) = (&port.upstream.destination_name, port.upstream.local_address());
    tracing::info!(upstream, address, "listening for an upstream");
    let (discovery, port) = (proxy.discoveries.of(&proxy.client, port), Arc::new(port.clone()));
    proxy.accept(listener, move |client| serve(proxy.clone(), port.clone(), discovery.clone(), client)).boxed()
}

async fn serve(
    proxy: Arc<MeshProxy>,
    port: Arc<UpstreamListener>,
    discovery: Arc<UpstreamDiscovery>,
    client: Connection,
) -> io::Result<()> {
    // A failure must reset the connection. A client that only sends would take a clean end for a delivery.
    client.control.set_reset_on_close(true);
    let warn = |error: &io::Error| tracing::warn!(upstream = port.upstream.destination_name, %error, "cannot connect");
    let _admitted = proxy.open.admit(port.destination(), port.max_connections).inspect_err(warn)?;
    let revocation = super::identity::revocation(&proxy.identity);
    // Boxed, because this future would otherwise keep the handshake's memory as long as the connection is open.
    let instance = Box::pin(connect(&proxy, &port, discovery)).await.inspect_err(warn)?;
    tokio::select! {
        biased;
        done = revocation => done,
        done = relay(&proxy.world, client, instance) => done,
    }
}

async fn connect(
    proxy: &MeshProxy,
    port: &UpstreamListener,
    discovery: Arc<UpstreamDiscovery>,
) -> io::Result<Connection> {
    let timeout = port.connect_timeout;
    let (all, first) = discovery.find(proxy, timeout).await?;
    let (tls, mut outcome) = (proxy.identity.borrow().tls.clone(), Err(io::Error::other("it has no healthy instance")));
    for attempt in 0..all.len().min(PROXY_ATTEMPTS) {
        let UpstreamEndpoint { host, port, service } = &all[first.wrapping_add(attempt) % all.len()];
        let connected = async {
            let Connection { stream, control } = proxy.dial(host, *port).await?;
            Ok(Connection { stream: tls.connect(buffered(stream), service).await?, control })
        };
        match proxy.within(timeout, connected).await {
            Ok(connection) => return Ok(connection),
            Err(error) => outcome = Err(io::Error::other(format!("{host}:{port}: {error}"))),
        }
    }
    outcome
}
