//! Addresses in the configuration: plain, or as go-sockaddr templates. Also chooses the address that this node
//! advertises.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::sockaddr;
use crate::world::{Interface, Network};

/// One address or template.
pub fn one(text: &str, net: &dyn Network) -> Result<IpAddr, String> {
    match several(text, net)?.as_slice() {
        [addr] => Ok(*addr),
        [] => Err("is empty: write an IP address".into()),
        _ => Err(format!("\"{text}\" is more than one address")),
    }
}

/// Addresses or templates, separated by spaces. Each address counts once.
pub fn several(text: &str, net: &dyn Network) -> Result<Vec<IpAddr>, String> {
    words(text, net)?.iter().map(|word| plain(word)).collect()
}

/// The different words of a text, with its templates replaced.
pub fn words(text: &str, net: &dyn Network) -> Result<Vec<String>, String> {
    let links = if text.contains("{{") { net.links() } else { Ok(Vec::new()) };
    let expanded = sockaddr::expand(text, &links.map_err(|e| format!("cannot list the network cards: {e}"))?)?;
    if expanded.trim().is_empty() && !text.trim().is_empty() {
        return Err(format!("{text} finds no address on this machine"));
    }
    let mut seen = std::collections::BTreeSet::new();
    Ok(expanded.split_whitespace().filter(|word| seen.insert(*word)).map(String::from).collect())
}

pub fn plain(word: &str) -> Result<IpAddr, String> {
    if word.starts_with("unix://") {
        return Err(format!("{word}: only addresses.http and addresses.https take a Unix socket"));
    }
    let bare = word.strip_prefix('[').and_then(|w| w.strip_suffix(']')).unwrap_or(word);
    bare.parse().map_err(|_| format!("\"{word}\" is not an IP address"))
}

/// The interfaces with an address of RFC 1918.
fn private(interfaces: &[Interface]) -> Vec<&Interface> {
    interfaces.iter().filter(|i| matches!(i.addr, IpAddr::V4(addr) if addr.is_private())).collect()
}

/// The address to advertise if none is configured: the only private IPv4 address of the machine, or else its only
/// public one, or else loopback. If `bind` is `::`, the only global IPv6 address comes first, as in Consul.
pub fn choose(interfaces: &[Interface], bind: Option<IpAddr>) -> Result<IpAddr, String> {
    let public = |i: &&Interface| match i.addr {
        IpAddr::V4(addr) => {
            !addr.is_loopback() && !addr.is_link_local() && !addr.is_unspecified() && !addr.is_private()
        }
        IpAddr::V6(_) => false,
    };
    // Global addresses are in 2000::/3.
    let global = |i: &&Interface| match i.addr {
        IpAddr::V6(addr) => bind == Some(Ipv6Addr::UNSPECIFIED.into()) && addr.segments()[0] & 0xe000 == 0x2000,
        IpAddr::V4(_) => false,
    };
    let [global, public] =
        [interfaces.iter().filter(global).collect::<Vec<_>>(), interfaces.iter().filter(public).collect()];
    for candidates in [global, private(interfaces), public] {
        match candidates.as_slice() {
            [] => {}
            [only] => return Ok(only.addr),
            many => {
                let names: Vec<String> = many.iter().map(|i| format!("{} ({})", i.addr, i.name)).collect();
                let names = names.join(", ");
                return Err(format!(
                    "this machine has several addresses: {names}; set bind_addr or advertise_addr to one"
                ));
            }
        }
    }
    Ok(IpAddr::V4(Ipv4Addr::LOCALHOST))
}

/// Whether this is `0.0.0.0` or `::`.
pub fn is_any(addr: IpAddr) -> bool {
    addr == IpAddr::V4(Ipv4Addr::UNSPECIFIED) || addr == IpAddr::V6(Ipv6Addr::UNSPECIFIED)
}
