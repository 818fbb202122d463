//! Where a node listens for clients: Unix sockets, and ports that collide.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use serde::Deserialize;

use super::rules::SettingReader;
use super::{Addresses, Config, Ports, address};
use crate::api::decode::{self, Unknown};
use crate::error::{Error, Result};
use crate::world::SocketOwner;

/// The `unix://` addresses of the HTTP API.
#[derive(Debug, Clone, Default)]
pub struct Sockets {
    pub http: Vec<PathBuf>,
    pub https: Vec<PathBuf>,
    /// `unix_sockets`
    pub owner: SocketOwner,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct UnixSocketsSection {
    user: String,
    group: String,
    mode: String,
}

/// The value of a key such as `addresses.http`.
pub(super) struct ListenTargets {
    pub addresses: Vec<IpAddr>,
    pub sockets: Vec<PathBuf>,
}

/// Reads `addresses` and `unix_sockets`.
pub(super) fn read(read: &SettingReader, ports: &Ports) -> Result<(Addresses, Sockets)> {
    let http = read_targets(read, "addresses.http", ports.http)?;
    let https = read_targets(read, "addresses.https", ports.https)?;
    let has_sockets = !http.sockets.is_empty() || !https.sockets.is_empty();
    let owner = if has_sockets { read_socket_owner(read)? } else { SocketOwner::default() };
    let addresses = Addresses { http: http.addresses, https: https.addresses, dns: read.addrs("addresses.dns")? };
    Ok((addresses, Sockets { http: http.sockets, https: https.sockets, owner }))
}

/// Splits a key into IP addresses and Unix sockets. As in Consul, a port that is off turns its sockets off, too.
pub(super) fn read_targets(read: &SettingReader, key: &str, port: Option<u16>) -> Result<ListenTargets> {
    let words = read.parsed(key, |text| address::words(text, read.net))?.unwrap_or_default();
    let mut targets = ListenTargets { addresses: Vec::new(), sockets: Vec::new() };
    for word in &words {
        match word.strip_prefix("unix://") {
            Some(path) if port.is_some() => targets.sockets.push(PathBuf::from(path)),
            Some(_) => {}
            None => targets.addresses.push(address::plain(word).map_err(|reason| read.wrong(key, reason))?),
        }
    }
    Ok(targets)
}

/// Reads `unix_sockets`. An empty value counts as unset.
pub(super) fn read_socket_owner(read: &SettingReader) -> Result<SocketOwner> {
    const KEY: &str = "unix_sockets";
    let written = read.value(KEY).cloned().unwrap_or_default();
    let section: Option<UnixSocketsSection> =
        decode::from_value(written, Unknown::Refused).map_err(|reason| read.wrong(KEY, reason))?;
    let UnixSocketsSection { user, group, mode } = section.unwrap_or_default();
    let mode = match u32::from_str_radix(&mode, 8) {
        Ok(bits) => Some(bits),
        Err(_) if mode.is_empty() => None,
        Err(_) => return Err(read.wrong(KEY, format!("mode {mode:?} is not like \"0660\""))),
    };
    let [user, group] = [user, group].map(|name| if name.is_empty() { None } else { Some(name) });
    Ok(SocketOwner { user, group, mode })
}

impl Config {
    /// # Errors
    /// Two listeners need the same port.
    #[doc(hidden)]
    pub fn check_ports(&self) -> Result<()> {
        let listeners = self.listeners();
        for (position, &(name, addr)) in listeners.iter().enumerate() {
            let earlier = &listeners[..position];
            if let Some((other_name, other_addr)) = earlier.iter().find(|(_, other)| collides(addr, *other)) {
                return Err(Error::Operator(format!(
                    "ports.{name} at {addr} collides with ports.{other_name} at {other_addr}: change one"
                )));
            }
        }
        Ok(())
    }

    /// Each address that the node needs for its start, with its name in `ports`.
    fn listeners(&self) -> Vec<(&'static str, SocketAddr)> {
        let for_clients = [
            ("http", self.http_addrs()),
            ("https", self.https_addrs()),
            ("dns", self.dns_addrs()),
            ("etcd", self.etcd_addrs()),
            ("zookeeper", self.zookeeper_addrs()),
            ("zookeeper_tls", self.zookeeper_tls_addrs()),
        ];
        let mut listeners = Vec::new();
        for (name, addrs) in for_clients {
            listeners.extend(addrs.into_iter().map(|addr| (name, addr)));
        }

        // The ports for other nodes.
        let bind = self.bind_addr.unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        if self.server
            && let Some(port) = self.ports.server
        {
            listeners.push(("server", SocketAddr::new(bind, port)));
        }
        if let Some(port) = self.ports.serf_lan {
            listeners.push(("serf_lan", SocketAddr::new(bind, port)));
        }
        if self.server
            && self.wan.open
            && let Some(port) = self.ports.serf_wan
        {
            listeners.push(("serf_wan", SocketAddr::new(self.wan.bind.unwrap_or(bind), port)));
        }
        listeners
    }
}

/// Port 0 collides with nothing, because the system chooses a free one.
fn collides(a: SocketAddr, b: SocketAddr) -> bool {
    a.port() != 0 && a.port() == b.port() && (covers(a.ip(), b.ip()) || covers(b.ip(), a.ip()))
}

/// Whether a listener on `bound` takes the address `other`. `::` takes the addresses of IPv4, too.
fn covers(bound: IpAddr, other: IpAddr) -> bool {
    bound == other || (bound.is_unspecified() && (bound.is_ipv6() || other.is_ipv4()))
}
