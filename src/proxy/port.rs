//! The ports of a proxy. A listener stays open while only the settings behind it change.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::MeshProxy;
use super::inbound::{self, InboundPolicy};
use super::outbound;
use super::settings::{PublicListener, UpstreamListener};
use super::watch::{WatchedValue, newest};
use crate::error::{Error, Result};
use crate::world::{BoxListener, Listener, SocketOwner};

#[derive(Clone, PartialEq)]
pub(super) enum ProxyPort {
    Public(PublicListener),
    Upstream(UpstreamListener),
}

/// What a listener depends on.
#[derive(PartialEq)]
pub(super) enum ListenAddress<'a> {
    /// An empty host stands for all addresses.
    Tcp(&'a str, u16),
    Socket {
        path: &'a str,
        mode: &'a str,
    },
}

pub(super) struct OpenPort<'a> {
    pub port: ProxyPort,
    pub listener: Arc<dyn Listener>,
    pub serving: BoxFuture<'a, Infallible>,
}

impl ProxyPort {
    pub fn address(&self) -> ListenAddress<'_> {
        match self {
            ProxyPort::Public(public) => ListenAddress::Tcp(&public.host, public.port),
            ProxyPort::Upstream(UpstreamListener { upstream, .. }) => match upstream.local_bind_socket_path.as_str() {
                "" => ListenAddress::Tcp(upstream.local_host(), upstream.local_bind_port),
                path => ListenAddress::Socket { path, mode: &upstream.local_bind_socket_mode },
            },
        }
    }

    /// Takes over `listener`, or opens one. The public port opens only when the intentions are known.
    pub async fn open<'a>(
        self,
        proxy: &'a Arc<MeshProxy>,
        policy: &WatchedValue<Arc<InboundPolicy>>,
        listener: Option<Arc<dyn Listener>>,
    ) -> Result<OpenPort<'a>> {
        match &self {
            ProxyPort::Public(_) => drop(newest(&mut policy.clone()).await),
            ProxyPort::Upstream(upstream) => outbound::check(proxy, upstream)?,
        }
        let listener = match listener {
            Some(listener) => listener,
            None => self.address().listen(proxy).await?.into(),
        };
        let serving = match &self {
            ProxyPort::Public(public) => inbound::accept(proxy, listener.clone(), public, policy.clone()),
            ProxyPort::Upstream(upstream) => outbound::accept(proxy, listener.clone(), upstream),
        };
        Ok(OpenPort { port: self, listener, serving })
    }
}

impl ListenAddress<'_> {
    async fn listen(&self, proxy: &MeshProxy) -> Result<BoxListener> {
        match *self {
            ListenAddress::Tcp("", port) => {
                // If the first listener serves both families, the second cannot be opened.
                let both = listen(proxy, "::", port).await;
                listen(proxy, "0.0.0.0", port).await.or_else(|error| both.map_err(|_| error))
            }
            ListenAddress::Tcp(host, port) => listen(proxy, host, port).await,
            ListenAddress::Socket { path, mode } => {
                let mode = Some(mode).filter(|mode| !mode.is_empty()).map(|mode| u32::from_str_radix(mode, 8));
                let wrong = |_| Error::Operator(format!("LocalBindSocketMode of {path} must be octal"));
                let owner = SocketOwner { mode: mode.transpose().map_err(wrong)?, ..SocketOwner::default() };
                let listener = proxy.world.net.listen_path(path.as_ref(), &owner).await;
                listener.map_err(|error| Error::io(format!("cannot listen on {path}"), &error))
            }
        }
    }
}

async fn listen(proxy: &MeshProxy, host: &str, port: u16) -> Result<BoxListener> {
    let listen = async {
        let address = proxy.resolve(host, port).await?.into_iter().next().ok_or(io::ErrorKind::NotFound)?;
        proxy.world.net.listen(address).await
    };
    listen.await.map_err(|error| Error::io(format!("cannot listen on {host}:{port}"), &error))
}
