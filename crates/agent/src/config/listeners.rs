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

/// Reads `addresses` and `unix_sockets`. As in Consul, a port that is off turns its sockets off, too.
pub(super) fn read(read: &SettingReader, ports: &Ports) -> Result<(Addresses, Sockets)> {
    let split = |key: &str, port: Option<u16>| -> Result<(Vec<IpAddr>, Vec<PathBuf>)> {
        let words = read.parsed(key, |text| address::words(text, read.net))?.unwrap_or_default();
        let addresses = words.iter().filter(|word| !word.starts_with("unix://")).map(|word| address::plain(word));
        let paths = words.iter().filter_map(|word| word.strip_prefix("unix://").filter(|_| port.is_some()));
        Ok((
            addresses.collect::<Result<_, _>>().map_err(|reason| read.wrong(key, reason))?,
            paths.map(PathBuf::from).collect(),
        ))
    };
    let (http, https) = (split("addresses.http", ports.http)?, split("addresses.https", ports.https)?);
    let mut owner = SocketOwner::default();
    if !http.1.is_empty() || !https.1.is_empty() {
        let wrong = |reason: String| read.wrong("unix_sockets", reason);
        let written = read.value("unix_sockets").cloned().unwrap_or_default();
        let written: Option<UnixSocketsSection> =
            decode::from_value(written, Unknown::Refused).map_err(|reason| wrong(reason.to_string()))?;
        let UnixSocketsSection { user, group, mode } = written.unwrap_or_default();
        let [user, group, mode] = [user, group, mode].map(|text| Some(text).filter(|text| !text.is_empty()));
        let octal = |mode: String| {
            u32::from_str_radix(&mode, 8).map_err(|_| wrong(format!("mode {mode:?} is not like \"0660\"")))
        };
        owner = SocketOwner { user, group, mode: mode.map(octal).transpose()? };
    }
    let addresses = Addresses { http: http.0, https: https.0, dns: read.addrs("addresses.dns")? };
    Ok((addresses, Sockets { http: http.1, https: https.1, owner }))
}

impl Config {
    /// # Errors
    /// Two listeners need the same port.
    #[doc(hidden)]
    pub fn check_ports(&self) -> Result<()> {
        let (ports, bind) = (&self.ports, self.bind_addr.unwrap_or(Ipv4Addr::UNSPECIFIED.into()));
        let at = |address, port: Option<u16>| Vec::from_iter(port.map(|port| SocketAddr::new(address, port)));
        let listeners = [
            ("http", self.http_addrs()),
            ("https", self.https_addrs()),
            ("dns", self.dns_addrs()),
            ("etcd", self.etcd_addrs()),
            ("zookeeper", self.zookeeper_addrs()),
            ("zookeeper_tls", self.zookeeper_tls_addrs()),
            ("server", at(bind, ports.server.filter(|_| self.server))),
            ("serf_lan", at(bind, ports.serf_lan)),
            ("serf_wan", at(self.wan.bind.unwrap_or(bind), ports.serf_wan.filter(|_| self.server && self.wan.open))),
        ];
        let all = Vec::from_iter(listeners.iter().flat_map(|(name, addrs)| addrs.iter().map(move |addr| (name, addr))));
        // `::` takes the addresses of IPv4, too.
        let covers = |a: IpAddr, b: IpAddr| a == b || (a.is_unspecified() && (a.is_ipv6() || b.is_ipv4()));
        for (position, (name, addr)) in all.iter().enumerate().filter(|(_, (_, addr))| addr.port() != 0) {
            let overlaps = |other: &SocketAddr| covers(addr.ip(), other.ip()) || covers(other.ip(), addr.ip());
            if let Some((other, at)) =
                all[..position].iter().find(|(_, other)| other.port() == addr.port() && overlaps(other))
            {
                return Err(Error::Operator(format!(
                    "ports.{name} at {addr} collides with ports.{other} at {at}: change one"
                )));
            }
        }
        Ok(())
    }
}
