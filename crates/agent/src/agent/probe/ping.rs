//! Sends an HTTP/2 ping.

use std::io;
use std::time::Duration;

use h2::{Ping, client};

use super::dial;
use crate::tls;
use crate::world::World;

/// Sends a ping and waits for the response.
///
/// # Errors
/// There is no connection, or the server does not speak HTTP/2.
pub async fn run_probe(world: &World, address: &str, tls: Option<&tls::Client>, timeout: Duration) -> io::Result<()> {
    let stream = dial::connect(world, address, tls, Some("h2"), timeout).await?;
    // The connection would close without a sender.
    let (_sender, mut connection) = client::handshake(stream).await.map_err(io::Error::other)?;
    let mut pings = connection.ping_pong().ok_or(io::ErrorKind::Unsupported)?;
    tokio::select! {
        pong = pings.ping(Ping::opaque()) => pong.map(drop).map_err(io::Error::other),
        ended = connection => Err(ended.err().map_or_else(closed, io::Error::other)),
    }
}

/// The error of a connection that the server has closed.
pub fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "the server closed the connection")
}
