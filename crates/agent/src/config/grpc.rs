//! `ports.grpc` and `ports.grpc_tls`: where an agent serves the discovery service (xDS).
//!
//! 0.5.0 starts with any value of their addresses and certificates. So a wrong one only keeps its port closed.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use super::rules::SettingReader;
use super::{Certificates, Ports, certificates, listeners};
use crate::error::Result;
use crate::world::SocketOwner;

/// A port is `None` if it is off, and an error says why it cannot be opened.
#[derive(Debug, Clone, Default)]
pub struct Grpc {
    pub plain: Option<Result<GrpcListener>>,
    pub tls: Option<Result<GrpcListener>>,
}

#[derive(Debug, Clone)]
pub struct GrpcListener {
    pub addrs: Vec<SocketAddr>,
    pub sockets: Vec<PathBuf>,
    /// Whether it is on loopback only because the configuration has no address for it.
    pub has_default_address: bool,
    pub socket_owner: SocketOwner,
    /// `None` without TLS.
    pub certificates: Option<Certificates>,
}

impl Grpc {
    /// The certificates of `ports.grpc_tls`.
    pub fn certificates(&self) -> Option<&Certificates> {
        self.tls.as_ref()?.as_ref().ok()?.certificates.as_ref()
    }
}

pub(super) fn read(read: &SettingReader, ports: &Ports) -> Grpc {
    Grpc {
        plain: ports.grpc.map(|port| listener(read, "addresses.grpc", port, None)),
        tls: ports.grpc_tls.map(|port| listener(read, "addresses.grpc_tls", port, Some(certificates(read)?))),
    }
}

fn certificates(read: &SettingReader) -> Result<Certificates> {
    let certificates = certificates::kind(read, "grpc")?;
    if certificates.cert_file.is_none() {
        let reason = "TLS needs a certificate: set tls.grpc.cert_file and tls.grpc.key_file";
        return Err(read.wrong("ports.grpc_tls", reason));
    }
    Ok(certificates)
}

/// The port hands out private keys, so `client_addr` does not open it to other hosts.
fn listener(read: &SettingReader, key: &str, port: u16, certificates: Option<Certificates>) -> Result<GrpcListener> {
    let listeners::ListenTargets { mut addresses, sockets } = listeners::read_targets(read, key, Some(port))?;
    let has_default_address = addresses.is_empty() && sockets.is_empty();
    if has_default_address {
        addresses.push(Ipv4Addr::LOCALHOST.into());
    }
    let socket_owner = if sockets.is_empty() { SocketOwner::default() } else { listeners::read_socket_owner(read)? };
    let addrs = addresses.into_iter().map(|address| SocketAddr::new(address, port)).collect();
    Ok(GrpcListener { addrs, sockets, has_default_address, socket_owner, certificates })
}
