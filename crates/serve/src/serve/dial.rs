//! Connects to the server of another store.

use std::io;
use std::net::SocketAddr;

use crate::client::address::Address;
use crate::tls;
use crate::world::{BoxStream, World};

/// Tries each address of the host, and does the handshake of TLS for a protocol. The caller bounds the time.
pub async fn dial(world: &World, address: &Address, protocol: Option<&str>) -> io::Result<BoxStream> {
    let ips = match address.host.parse() {
        Ok(ip) => vec![ip],
        Err(_) => world.net.resolve(&address.host).await?,
    };
    let mut stream = Err(io::ErrorKind::NotFound.into());
    for ip in ips {
        stream = world.net.connect(SocketAddr::new(ip, address.port)).await;
        if stream.is_ok() {
            break;
        }
    }
    match &address.tls {
        Some(client) => tls::connect(world, stream?, &address.host, client, protocol).await,
        None => stream,
    }
}
