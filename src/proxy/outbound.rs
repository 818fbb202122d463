//! Connections of the service to an upstream. They go to its healthy instances in turn, and to the next if one fails.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use serde::Deserialize;

use super::Proxy;
use super::limit::Destination;
use super::relay::{buffered, relay};
use super::settings::Outbound;
use super::watch::{self, Followed, newest};
use crate::api::catalog::ServiceEntry;
use crate::api::sidecar::PROXY;
use crate::client::http::{Http, Reply};
use crate::client::path::Path;
use crate::error::{Error, Result};
use crate::limits;
use crate::world::{Connection, SocketOwner};

#[derive(PartialEq)]
struct Endpoint {
    host: String,
    port: u16,
    /// The name that its certificate must have.
    service: String,
}

type Endpoints = Arc<[Endpoint]>;

enum Discovery {
    Service(Followed<Endpoints>),
    /// A prepared query is no blocking query, so each connection executes it.
    Query(Path),
}

struct Target {
    name: String,
    discovery: Discovery,
    timeout: Duration,
    max_connections: Option<u64>,
    /// Counts the connections.
    turn: AtomicUsize,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Executed {
    nodes: Option<Vec<ServiceEntry>>,
}

fn endpoints(entries: impl IntoIterator<Item = ServiceEntry>) -> impl Iterator<Item = Endpoint> {
    entries.into_iter().map(|ServiceEntry { node, service, .. }| Endpoint {
        host: if service.address.is_empty() { node.address } else { service.address },
        port: service.port,
        service: if service.kind == PROXY { service.proxy.destination_service_name } else { service.service },
    })
}

/// Opens the local port of an upstream. The result serves it.
pub(super) async fn listen<'a>(proxy: &'a Arc<Proxy>, port: &Outbound) -> Result<BoxFuture<'a, Infallible>> {
    let Outbound { ref upstream, connect_timeout: timeout, max_connections } = *port;
    let (name, address) = (upstream.destination_name.clone(), upstream.local_address());
    if !upstream.datacenter.is_empty() && !upstream.datacenter.eq_ignore_ascii_case(&proxy.identity.borrow().datacenter)
    {
        return Err(Error::Operator(format!(
            "the upstream {name} is in another datacenter, and a mesh spans only one"
        )));
    }
    let listener = match upstream.local_bind_socket_path.as_str() {
        "" => proxy.listen(upstream.local_host(), upstream.local_bind_port).await?,
        path => {
            let mode = Some(&upstream.local_bind_socket_mode).filter(|mode| !mode.is_empty());
            let mode = mode.map(|mode| u32::from_str_radix(mode, 8)).transpose();
            let mode = mode.map_err(|_| Error::Operator(format!("LocalBindSocketMode of {name} must be octal")))?;
            let listener =
                proxy.world.net.listen_path(path.as_ref(), &SocketOwner { mode, ..SocketOwner::default() }).await;
            listener.map_err(|error| Error::io(format!("cannot listen on {path}"), &error))?
        }
    };
    tracing::info!(upstream = name, address, "listening for an upstream");
    let discovery = match upstream.destination_type.as_str() {
        "prepared_query" => {
            let path = format!("{}/execute", String::from(Path::named("/v1/query/", &name)));
            Discovery::Query(Path::new(path).with("connect", Some("true")).with("cached", None))
        }
        _ => {
            let wanted = name.clone();
            let read = move |client: &Http, reply: &Reply| {
                // The catalog ignores the case of names, and certificates do not.
                Ok(endpoints(watch::json::<Vec<_>>(client, reply)?).filter(|own| own.service == wanted).collect())
            };
            Discovery::Service(watch::follow(
                &proxy.client,
                Path::named("/v1/health/connect/", &name).with("passing", None),
                read,
            ))
        }
    };
    // Proxies begin at different instances.
    let turn = AtomicUsize::new(proxy.world.entropy.below(1 << 16) as usize);
    let target = Arc::new(Target { name, discovery, timeout, max_connections, turn });
    Ok(proxy.accept(listener, move |client| serve(proxy.clone(), target.clone(), client)).boxed())
}

async fn serve(proxy: Arc<Proxy>, target: Arc<Target>, client: Connection) -> io::Result<()> {
    let warn = |error: &io::Error| tracing::warn!(upstream = target.name, %error, "cannot connect");
    let destination = match target.discovery {
        Discovery::Service(_) => Destination::Upstream(target.name.clone()),
        Discovery::Query(_) => Destination::Query(target.name.clone()),
    };
    let _admitted = proxy.open.admit(destination, target.max_connections).inspect_err(warn)?;
    // Boxed, because an open connection would keep the room of its handshake.
    relay(&proxy.world, client, Box::pin(connect(&proxy, &target)).await.inspect_err(warn)?).await
}

async fn connect(proxy: &Proxy, target: &Target) -> io::Result<Connection> {
    let discover = async {
        match &target.discovery {
            Discovery::Service(followed) => {
                Ok((newest(&mut followed.clone()).await, target.turn.fetch_add(1, Ordering::Relaxed)))
            }
            // A query has its own order.
            Discovery::Query(path) => match watch::get::<Executed>(&proxy.client, path.clone()).await {
                Ok(executed) => Ok((endpoints(executed.nodes.into_iter().flatten()).collect(), 0)),
                Err(error) => Err(io::Error::other(error)),
            },
        }
    };
    let (all, first): (Endpoints, usize) = proxy.within(target.timeout, discover).await?;
    let (tls, mut outcome) = (proxy.identity.borrow().tls.clone(), Err(io::Error::other("it has no healthy instance")));
    for attempt in 0..all.len().min(limits::PROXY_ATTEMPTS) {
        let Endpoint { host, port, service } = &all[first.wrapping_add(attempt) % all.len()];
        let connected = async {
            let Connection { stream, control } = proxy.dial(host, *port).await?;
            Ok(Connection { stream: tls.connect(buffered(stream), service).await?, control })
        };
        match proxy.within(target.timeout, connected).await {
            Ok(connection) => return Ok(connection),
            Err(error) => outcome = Err(io::Error::other(format!("{host}:{port}: {error}"))),
        }
    }
    outcome
}
