//! Finds the settings with which other hosts can read, change or run more than the operator may expect.
//!
//! `protection.rs` checks the ports for other nodes, because their keys can come from the data directory.

use std::net::SocketAddr;

use crate::config::{Certificates, Config};
use crate::state::AclMode;

const AUTHENTICATE: &str =
    "set acl.enabled with acl.default_policy = \"deny\", or require certificates (verify_incoming)";

/// A port for clients that other hosts can reach.
pub(super) struct ExposedPort {
    addr: SocketAddr,
    has_tls: bool,
    /// Whether a client needs a token or a certificate.
    authenticates: bool,
}

impl ExposedPort {
    fn new(config: &Config, addrs: Vec<SocketAddr>, tls: Option<&Certificates>) -> Option<ExposedPort> {
        let addr = addrs.into_iter().find(|addr| !addr.ip().to_canonical().is_loopback())?;
        let authenticates = denies_by_default(config) || tls.is_some_and(|tls| tls.verify_incoming);
        Some(ExposedPort { addr, has_tls: tls.is_some(), authenticates })
    }

    /// The port of etcd's API, if other hosts can reach it. `find` leaves it out, because `etcdctl auth enable` can
    /// protect it at any time.
    pub fn of_etcd(config: &Config) -> Option<ExposedPort> {
        ExposedPort::new(config, config.etcd_addrs(), config.etcd.as_ref()?.tls.as_ref())
    }

    /// The error is the risk with its cure.
    pub fn check(&self, needs_password: bool) -> Result<(), String> {
        let addr = self.addr;
        if !self.authenticates && !needs_password {
            Err(format!("whoever reaches {addr} can read and change data without a token: {AUTHENTICATE}"))
        } else if !self.has_tls {
            Err(format!("tokens and data reach {addr} unencrypted: use TLS, or listen on loopback"))
        } else {
            Ok(())
        }
    }

    /// The same for a port of xDS, which changes no data.
    fn check_grpc(&self) -> Result<(), String> {
        if self.authenticates {
            return self.check(false);
        }
        Err(format!(
            "whoever reaches {} can get the private keys of sidecars without a token: {AUTHENTICATE}",
            self.addr
        ))
    }
}

pub(super) fn denies_by_default(config: &Config) -> bool {
    super::access_control(config).configured_mode() == AclMode::Deny
}

/// The key at fault, and the risk with its cure.
pub(super) fn find(config: &Config) -> Vec<(&'static str, String)> {
    // With a port for TLS of its own, the usual port accepts plain connections.
    let zookeeper = config.zookeeper.as_ref().filter(|zookeeper| zookeeper.tls_port.is_none());
    let ports = [
        ("ports.http", config.http_addrs(), None),
        ("ports.https", config.https_addrs(), Some(&config.tls.https)),
        ("ports.zookeeper", config.zookeeper_addrs(), zookeeper.and_then(|it| it.tls.as_ref())),
    ];
    let mut findings = Vec::new();
    for (key, addrs, tls) in ports {
        findings.extend(ExposedPort::new(config, addrs, tls).and_then(|port| Some((key, port.check(false).err()?))));
    }
    for (key, port) in [("ports.grpc", &config.grpc.plain), ("ports.grpc_tls", &config.grpc.tls)] {
        if let Some(Ok(port)) = port {
            let exposed = ExposedPort::new(config, port.addrs.clone(), port.certificates.as_ref());
            findings.extend(exposed.and_then(|exposed| Some((key, exposed.check_grpc().err()?))));
        }
    }
    let denies = denies_by_default(config);
    if config.check_rules.remote_scripts && !denies {
        let risk = "every client of the HTTP API can run commands on this host: use enable_local_script_checks";
        findings.push(("enable_script_checks", risk.into()));
    }
    if config.remote_exec && !denies {
        let risk = "every client of any agent can run commands on this host: set it to true, or deny by default";
        findings.push(("disable_remote_exec", risk.into()));
    }
    let rpc = &config.tls.internal_rpc;
    if rpc.verify_outgoing && !rpc.verify_server_hostname {
        let risk = "every certificate of the CA can act as a server: set it to true";
        findings.push(("tls.internal_rpc.verify_server_hostname", risk.into()));
    }
    findings
}
