//! A world that reaches nothing but the clients that connect to it on loopback.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use async_trait::async_trait;

use super::{BoxListener, BoxStream, Interface, MemoryDisk, Network, World};

/// The same clock and threads, with an empty disk in memory. It opens no connection, sends no datagram, looks up no
/// name, starts no program, and has no environment variables. It listens only on loopback.
pub fn isolate(world: &World) -> World {
    let net = Arc::new(ListenOnlyNetwork(world.net.clone()));
    World { net, disk: Arc::new(MemoryDisk::default()), ..world.without_host() }
}

/// The error for whatever an isolated world does not do.
pub(super) fn refusal() -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, "this process is isolated from its host and its network")
}

/// The methods that [`Network`] provides itself refuse datagrams and Unix sockets.
struct ListenOnlyNetwork(Arc<dyn Network>);

#[async_trait]
impl Network for ListenOnlyNetwork {
    async fn listen(&self, addr: SocketAddr) -> io::Result<BoxListener> {
        if addr.ip().is_loopback() { self.0.listen(addr).await } else { Err(refusal()) }
    }

    async fn connect(&self, _addr: SocketAddr) -> io::Result<BoxStream> {
        Err(refusal())
    }

    async fn resolve(&self, _host: &str) -> io::Result<Vec<IpAddr>> {
        Err(refusal())
    }

    fn interfaces(&self) -> io::Result<Vec<Interface>> {
        Ok(vec![Interface { name: "lo".into(), addr: Ipv4Addr::LOCALHOST.into() }])
    }

    fn host_name(&self) -> String {
        "localhost".into()
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::world::real::block_on;
    use crate::world::{Given, Pool};

    #[test]
    fn an_isolated_world_and_its_pools_only_listen_on_loopback() {
        block_on(|host: World| async move {
            let world = isolate(&host).with_problems().pool(Pool::Workers, 1).unwrap();
            let listener = world.net.listen((Ipv4Addr::LOCALHOST, 0).into()).await.unwrap();
            let addr = listener.local_addr().unwrap();
            assert!(host.net.connect(addr).await.is_ok());
            assert!(world.net.connect(addr).await.is_err());
            assert!(world.net.bind((Ipv4Addr::LOCALHOST, 0).into()).await.is_err());
            assert!(world.net.listen((Ipv4Addr::UNSPECIFIED, 0).into()).await.is_err());
            assert!(world.net.resolve("localhost").await.is_err());
            assert!(world.spawn.program(&["true".into()], &Given::default()).await.is_err());
            assert!(host.spawn.variable("PATH").is_some() && world.spawn.variable("PATH").is_none());
            assert!(world.disk.read_all(Path::new("Cargo.toml"), 1 << 20).await.is_err());
        })
        .unwrap();
    }
}
