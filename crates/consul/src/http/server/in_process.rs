//! Connections to the HTTP server from inside the process, for the agent's watches, remote commands and xDS.
//!
//! They need neither a port nor a certificate. Their requests pass all checks, as those of a client on this host
//! do. They do not count as connections of this address: each watch and each command has one, and
//! [`limits::WATCHES`] and [`limits::EXECS`] bound those. The reads of xDS are charged to the budgets of its clients.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Weak};

use async_trait::async_trait;

use super::HttpServer;
use crate::client::address::Address;
use crate::http::router::HttpRouter;
use crate::limits::KIB;
use crate::serve::browser::HostCheck;
use crate::serve::{ClientInfo, serve_connection};
use crate::world::{BoxListener, BoxStream, Interface, Network, World};

/// Buffer for each direction of an in-process connection. When the buffer is full, the writer waits.
const IN_PROCESS_BUFFER: usize = 64 * KIB;

/// The host in the errors of such requests.
const HOST: &str = "in-process";

impl HttpServer {
    /// A world in which every connection leads to this server, and an address for a client in that world.
    pub fn in_process(&self, world: &World) -> (World, Address) {
        // The address that a connection to the agent's own port would have, which `allow_write_http_from` may name.
        let address = match self.addrs.iter().chain(&self.secure).next() {
            Some(bound) if !bound.ip().is_unspecified() => bound.ip(),
            Some(SocketAddr::V6(_)) => Ipv6Addr::LOCALHOST.into(),
            _ => Ipv4Addr::LOCALHOST.into(),
        };
        self.in_process_for_clients(world)(address)
    }

    /// The same for requests on behalf of clients. The function takes the address from which they seem to come.
    pub fn in_process_for_clients(&self, world: &World) -> Box<dyn Fn(IpAddr) -> (World, Address) + Send + Sync> {
        let (router, world) = (Arc::downgrade(&self.router), world.clone());
        Box::new(move |address| {
            let net = Arc::new(InProcessTransport { router: router.clone(), address });
            (World { net, ..world.clone() }, Address::open(HOST, 0))
        })
    }
}

struct InProcessTransport {
    /// Weak, because the server's shutdown waits until the router is dropped.
    router: Weak<HttpRouter>,
    address: IpAddr,
}

#[async_trait]
impl Network for InProcessTransport {
    async fn connect(&self, _: SocketAddr) -> io::Result<BoxStream> {
        let router = self.router.upgrade().filter(|router| !router.context.is_stopping());
        let router = router.ok_or_else(|| io::Error::other("the agent is stopping"))?;
        let (world, stopping) = (router.context.world.clone(), router.context.stopping.clone());
        let (ours, theirs) = tokio::io::duplex(IN_PROCESS_BUFFER);
        let client = ClientInfo {
            address: self.address,
            connection: router.context.budgets.connection(),
            host_check: HostCheck::AllClients,
        };
        world.spawn(serve_connection(world.clone(), router, stopping, client, Box::new(theirs), false));
        Ok(Box::new(ours))
    }

    async fn resolve(&self, _: &str) -> io::Result<Vec<IpAddr>> {
        Ok(vec![self.address])
    }

    async fn listen(&self, _: SocketAddr) -> io::Result<BoxListener> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn interfaces(&self) -> io::Result<Vec<Interface>> {
        Ok(Vec::new())
    }

    fn host_name(&self) -> String {
        HOST.into()
    }
}
