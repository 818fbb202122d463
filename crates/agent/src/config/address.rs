//! Addresses in the configuration: plain, or as go-sockaddr templates.

use std::net::{IpAddr, Ipv6Addr};

use super::rules::SettingReader;
use super::sockaddr;
use crate::error::Error;
use crate::world::Network;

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

/// `bind_addr`. Without it, a node listens on IPv4, unless it advertises an address of IPv6.
pub(super) fn bind_addr(read: &SettingReader) -> Result<Option<IpAddr>, Error> {
    let address = |key| read.parsed(key, |text| one(text, read.net));
    Ok(match (address("bind_addr")?, address("advertise_addr")?) {
        (None, Some(advertised)) if advertised.to_canonical().is_ipv6() => Some(Ipv6Addr::UNSPECIFIED.into()),
        (bind, _) => bind,
    })
}
