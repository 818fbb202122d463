//! Sends a datagram, and fails if it is refused. Few services respond to an empty datagram, so silence counts as
//! success.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use super::{dial, within};
use crate::world::World;

/// How long a UDP check waits for a "port unreachable" error. The error arrives within one round trip, or never.
const PROBE_REFUSAL: Duration = Duration::from_secs(1);

/// Sends an empty datagram and waits for a refusal.
///
/// # Errors
/// The datagram is refused or cannot be sent.
pub async fn run_probe(world: &World, address: &str, timeout: Duration) -> io::Result<()> {
    let opened = async {
        let peer = dial::first(world, address).await?;
        let any = if peer.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        Ok((world.net.bind(SocketAddr::new(any, 0)).await?, peer))
    };
    let (socket, peer) = within(world, timeout, opened).await?;
    let wait = timeout.min(PROBE_REFUSAL);
    world.timeout(wait, socket.ask(&[], peer)).await.unwrap_or(Ok(()))
}
