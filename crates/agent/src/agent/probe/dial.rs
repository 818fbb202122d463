//! Connects to the target of a probe.

use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::time::Duration;

use super::within;
use crate::tls;
use crate::world::{BoxStream, World};

/// Connects to `host:port`, with TLS if `tls` is given. If the name has several addresses, each gets an equal part of
/// the time, so that a silent one does not use up the time of the others.
///
/// # Errors
/// The error of the last address.
pub async fn connect(
    world: &World,
    address: &str,
    tls: Option<&tls::Client>,
    protocol: Option<&str>,
    timeout: Duration,
) -> io::Result<BoxStream> {
    let (host, port) = split(address)?;
    let addresses = resolve(world, host, port).await?;
    let share = timeout / u32::try_from(addresses.len()).unwrap_or(u32::MAX).max(1);
    let mut outcome = Err(nowhere());
    for address in addresses {
        outcome = within(world, share, world.net.connect(address)).await;
        if outcome.is_ok() {
            break;
        }
    }
    let stream = outcome?;
    let Some(tls) = tls else { return Ok(stream) };
    tls::connect(world, stream, host, tls, protocol).await
}

/// The first address of `host:port`.
///
/// # Errors
/// The name has no address.
pub async fn first(world: &World, address: &str) -> io::Result<SocketAddr> {
    let (host, port) = split(address)?;
    resolve(world, host, port).await?.first().copied().ok_or_else(nowhere)
}

async fn resolve(world: &World, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Some((address, zone)) = host.split_once('%')
        && let Ok(address) = address.parse()
    {
        return Ok(vec![SocketAddrV6::new(address, port, 0, scope(address, zone)?).into()]);
    }
    let addresses = match host.parse::<IpAddr>() {
        Ok(address) => vec![address],
        Err(_) => world.net.resolve_for_check(host).await?,
    };
    Ok(addresses.into_iter().map(|address| SocketAddr::new(address, port)).collect())
}

/// The interface of an IPv6 address with a zone. Java adds a zone to every address, but only a link-local one needs it.
fn scope(address: Ipv6Addr, zone: &str) -> io::Result<u32> {
    if !address.is_unicast_link_local() {
        return Ok(0);
    }
    zone.parse().map_err(|_| io::Error::other("give the zone of a link-local address as the number of its interface"))
}

/// `host:port`, `[::1]:port` or `:port`.
pub(super) fn split(address: &str) -> io::Result<(&str, u16)> {
    let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    let (host, port) = parts.ok_or_else(|| io::Error::other("the address is not of the form HOST:PORT"))?;
    // As in Go, no host means this one.
    let host = if host.is_empty() { "127.0.0.1" } else { host };
    Ok((host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host), port))
}

fn nowhere() -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, "the name has no address")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_link_local_address_needs_its_zone() {
        let scope = |address: &str, zone| scope(address.parse().unwrap(), zone).ok();
        assert_eq!([scope("::1", "lo"), scope("fe80::1", "3"), scope("fe80::1", "eth0")], [Some(0), Some(3), None]);
    }
}
