//! The flags that say how a client of xDS reaches its agent, and the choice of a port if they name none.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use anyhow::{Context as _, bail, ensure};
use clap::Args;

use crate::api::xds::XdsAddresses;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::client::address::Address;
use crate::client::http::Http;

#[derive(Args)]
#[command(next_help_heading = "gRPC options")]
pub struct GrpcFlags {
    /// The agent's port for xDS: HOST:PORT, https://HOST:PORT or unix://PATH [env: CONSUL_GRPC_ADDR] [default: what
    /// the agent reports]
    #[arg(long, value_name = "ADDRESS")]
    grpc_addr: Option<String>,
    /// A file with the CAs of that port; turns on TLS [env: CONSUL_GRPC_CACERT] [default: those of -ca-file]
    #[arg(long, value_name = "FILE")]
    grpc_ca_file: Option<PathBuf>,
    /// A directory with the CAs of that port; turns on TLS [env: CONSUL_GRPC_CAPATH]
    #[arg(long, value_name = "DIR")]
    grpc_ca_path: Option<PathBuf>,
    /// A client certificate, for an agent with tls.grpc.verify_incoming; turns on TLS
    #[arg(long, value_name = "FILE", requires = "grpc_client_key")]
    grpc_client_cert: Option<PathBuf>,
    /// The private key of -grpc-client-cert
    #[arg(long, value_name = "FILE", requires = "grpc_client_cert")]
    grpc_client_key: Option<PathBuf>,
}

/// How to reach an agent's discovery service.
pub struct XdsPort {
    /// Its field `tls` is unused.
    pub address: Address,
    /// `None` for a port without TLS.
    pub tls: Option<GrpcTlsFiles>,
}

/// The files that the flags and their variables name.
#[derive(Default)]
pub struct GrpcTlsFiles {
    pub ca_file: Option<PathBuf>,
    pub ca_path: Option<PathBuf>,
    /// A certificate and its key.
    pub credential: Option<(PathBuf, PathBuf)>,
}

impl GrpcTlsFiles {
    fn has_authorities(&self) -> bool {
        self.ca_file.is_some() || self.ca_path.is_some()
    }

    fn implies_tls(&self) -> bool {
        self.has_authorities() || self.credential.is_some()
    }
}

impl GrpcFlags {
    /// Finds the port. If it has TLS, the CAs of the HTTP API are its default.
    pub async fn port(&self, cx: &CliContext, http: &HttpFlags, agent: &Http) -> anyhow::Result<XdsPort> {
        let mut port = self.named_or_open_port(cx, agent).await?;
        if let Some(files) = port.tls.as_mut().filter(|files| !files.has_authorities()) {
            let of_http = http.files(cx);
            (files.ca_file, files.ca_path) = (of_http.ca_file, of_http.ca_path);
        }
        Ok(port)
    }

    /// A port is never guessed, because whoever listens there gets the token.
    async fn named_or_open_port(&self, cx: &CliContext, agent: &Http) -> anyhow::Result<XdsPort> {
        let files = GrpcTlsFiles {
            ca_file: self.grpc_ca_file.clone().or_else(|| (cx.var)("CONSUL_GRPC_CACERT").map(PathBuf::from)),
            ca_path: self.grpc_ca_path.clone().or_else(|| (cx.var)("CONSUL_GRPC_CAPATH").map(PathBuf::from)),
            credential: self.grpc_client_cert.clone().zip(self.grpc_client_key.clone()),
        };
        if let Some(text) = &self.grpc_addr {
            return named_port(text, files).context("-grpc-addr");
        }
        if let Some(text) = (cx.var)("CONSUL_GRPC_ADDR") {
            return named_port(&text, files).context("CONSUL_GRPC_ADDR");
        }
        let open = agent.xds_addresses().await.context("cannot ask the agent for its gRPC port")?;
        let port = choose_port(&open, agent.address(), files)?;
        if is_local(&port.address) && !is_local(agent.address()) {
            cx.warn(&format!(
                "the port {} works only on the agent's own host. For other hosts, set ports.grpc_tls and \
                 addresses.grpc_tls at the agent",
                port.address
            ));
        }
        Ok(port)
    }
}

fn named_port(text: &str, files: GrpcTlsFiles) -> anyhow::Result<XdsPort> {
    let address: Address = text.parse()?;
    // Otherwise it would have the port of the HTTP API.
    let has_port = text.trim_end_matches('/').ends_with(&format!(":{}", address.port));
    ensure!(has_port || address.socket().is_some(), "{text} has no port: use HOST:PORT");
    ensure!(
        !(text.starts_with("http://") && files.implies_tls()),
        "a certificate for gRPC is given, but {text} has no TLS: write https://, or leave the certificate out"
    );
    let has_tls = address.tls.is_some() || files.implies_tls();
    Ok(XdsPort { address, tls: has_tls.then_some(files) })
}

/// On the agent's own host the plain port is best, because it needs no CA. From elsewhere, TLS protects the token.
fn choose_port(open: &XdsAddresses, agent: &Address, files: GrpcTlsFiles) -> anyhow::Result<XdsPort> {
    let (plain, secure) = (nearest(&open.plaintext, agent), nearest(&open.tls, agent));
    let is_plain_best = is_local(agent) && plain.as_ref().is_some_and(is_local);
    match (plain, secure) {
        (_, Some(address)) if files.implies_tls() || !is_plain_best => Ok(XdsPort { address, tls: Some(files) }),
        (_, None) if files.implies_tls() => bail!(
            "a certificate for gRPC is given, but the agent has no gRPC port with TLS: set ports.grpc_tls = 8503 in \
             its configuration, and restart it"
        ),
        (Some(address), _) => Ok(XdsPort { address, tls: None }),
        (None, _) => bail!(
            "the agent has no open gRPC port: set ports.grpc = 8502 in its configuration, and restart it. If that is \
             set already, quorate doctor says why the port is closed"
        ),
    }
}

/// The address of the listener that is on the same host address as the HTTP API, or else of one that is as near.
fn nearest(listeners: &[String], agent: &Address) -> Option<Address> {
    let (agent_ip, mut others) = (agent.host.parse::<IpAddr>().ok(), Vec::new());
    for text in listeners {
        let Ok(listener) = text.parse::<SocketAddr>() else {
            others.extend(text.parse::<Address>().ok());
            continue;
        };
        if agent.socket().is_none() && (listener.ip().is_unspecified() || Some(listener.ip()) == agent_ip) {
            return Some(Address::open(&agent.host, listener.port()));
        }
        others.push(Address::of(&listener));
    }
    others.into_iter().min_by_key(|address| is_local(address) != is_local(agent))
}

fn is_local(address: &Address) -> bool {
    let is_loopback = address.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    is_loopback || address.host == "localhost" || address.socket().is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_plain_port_wins_only_on_the_agents_own_host() {
        for (plain, tls, agent, expected) in [
            ("127.0.0.1:8502", "127.0.0.1:8503", "127.0.0.1:8500", "127.0.0.1:8502"),
            ("127.0.0.1:8502", "", "unix:///run/agent.sock", "127.0.0.1:8502"),
            ("0.0.0.0:8502", "", "unix:///run/agent.sock", "127.0.0.1:8502"),
            ("", "127.0.0.1:8503", "127.0.0.1:8500", "127.0.0.1:8503 with TLS"),
            ("0.0.0.0:8502", "0.0.0.0:8503", "https://agent.example:8501", "agent.example:8503 with TLS"),
            ("", "127.0.0.1:8503 10.0.0.1:8503", "agent.example:8500", "10.0.0.1:8503 with TLS"),
            ("10.0.0.1:8502 10.0.0.2:8502", "", "10.0.0.2:8500", "10.0.0.2:8502"),
            ("127.0.0.1:8502", "", "10.0.0.2:8500", "127.0.0.1:8502"),
            ("10.0.0.1:8502 unix:///run/xds.sock", "", "127.0.0.1:8500", "unix:///run/xds.sock"),
            ("127.0.0.1:8502", "10.0.0.2:8503", "10.0.0.2:8500", "10.0.0.2:8503 with TLS"),
        ] {
            let mut open = XdsAddresses::default();
            open.plaintext.extend(plain.split_whitespace().map(String::from));
            open.tls.extend(tls.split_whitespace().map(String::from));
            let port = choose_port(&open, &agent.parse().unwrap(), GrpcTlsFiles::default()).unwrap();
            assert_eq!(format!("{}{}", port.address, port.tls.map_or("", |_| " with TLS")), expected, "{agent}");
        }
    }
}
