//! The ports of a proxy. A listener stays open while only the settings behind it change.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::Proxy;
use super::inbound::{self, Policy};
use super::outbound;
use super::settings::{Outbound, Public};
use super::watch::{Followed, newest};
use crate::error::{Error, Result};
use crate::world::{BoxListener, Listener, SocketOwner};

#[derive(Clone, PartialEq)]
pub(super) enum Port {
    Public(Public),
    Upstream(Outbound),
}

/// What a listener depends on.
#[derive(PartialEq)]
pub(super) enum Address<'a> {
    /// An empty host stands for all addresses.
    Tcp(&'a str, u16),
    Socket {
        path: &'a str,
        mode: &'a str,
    },
}

pub(super) struct OpenPort<'a> {
    pub port: Port,
    pub listener: Arc<dyn Listener>,
    pub serving: BoxFuture<'a, Infallible>,
}

impl Port {
    pub fn address(&self) -> Address<'_> {
        match self {
            Port::Public(public) => Address::Tcp(&public.host, public.port),
            Port::Upstream(Outbound { upstream, .. }) => match upstream.local_bind_socket_path.as_str() {
                "" => Address::Tcp(upstream.local_host(), upstream.local_bind_port),
                path => Address::Socket { path, mode: &upstream.local_bind_socket_mode },
            },
        }
    }

    /// Takes over `listener`, or opens one. The public port opens only when the intentions are known.
    pub async fn open<'a>(
        self,
        proxy: &'a Arc<Proxy>,
        policy: &Followed<Arc<Policy>>,
        listener: Option<Arc<dyn Listener>>,
    ) -> Result<OpenPort<'a>> {
        match &self {
            Port::Public(_) => drop(newest(&mut policy.clone()).await),
            Port::Upstream(upstream) => outbound::check(proxy, upstream)?,
        }
        let listener = match listener {
            Some(listener) => listener,
            None => self.address().listen(proxy).await?.into(),
        };
        let serving = match &self {
            Port::Public(public) => inbound::accept(proxy, listener.clone(), public, policy.clone()),
            Port::Upstream(upstream) => outbound::accept(proxy, listener.clone(), upstream),
        };
        Ok(OpenPort { port: self, listener, serving })
    }
}

impl Address<'_> {
    async fn listen(&self, proxy: &Proxy) -> Result<BoxListener> {
        match *self {
            Address::Tcp("", port) => {
                // If the first listener serves both families, the second cannot be opened.
                let both = listen(proxy, "::", port).await;
                listen(proxy, "0.0.0.0", port).await.or_else(|error| both.map_err(|_| error))
            }
            Address::Tcp(host, port) => listen(proxy, host, port).await,
            Address::Socket { path, mode } => {
                let mode = Some(mode).filter(|mode| !mode.is_empty()).map(|mode| u32::from_str_radix(mode, 8));
                let wrong = |_| Error::Operator(format!("LocalBindSocketMode of {path} must be octal"));
                let owner = SocketOwner { mode: mode.transpose().map_err(wrong)?, ..SocketOwner::default() };
                let listener = proxy.world.net.listen_path(path.as_ref(), &owner).await;
                listener.map_err(|error| Error::io(format!("cannot listen on {path}"), &error))
            }
        }
    }
}

async fn listen(proxy: &Proxy, host: &str, port: u16) -> Result<BoxListener> {
    let listen = async {
        let address = proxy.resolve(host, port).await?.into_iter().next().ok_or(io::ErrorKind::NotFound)?;
        proxy.world.net.listen(address).await
    };
    listen.await.map_err(|error| Error::io(format!("cannot listen on {host}:{port}"), &error))
}
