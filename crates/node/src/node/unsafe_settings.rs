//! Finds the settings with which other hosts can read, change or run more than the operator may expect.
//!
//! `protection.rs` checks the ports for other nodes, because their keys can come from the data directory.

use std::net::SocketAddr;

use crate::config::{Certificates, Config};
use crate::state::AclMode;

/// The key at fault, and the risk with its cure.
pub(super) fn find(config: &Config) -> Vec<(&'static str, String)> {
    let mode = super::access_control(config).configured_mode();
    let denies = mode == AclMode::Deny;
    let exposed = |addrs: Vec<SocketAddr>| addrs.into_iter().find(|addr| !addr.ip().to_canonical().is_loopback());
    // With a port for TLS of its own, the usual port accepts plain connections.
    let zookeeper = config.zookeeper.as_ref().filter(|zookeeper| zookeeper.tls_port.is_none());
    let ports: [(_, _, Option<&Certificates>); 4] = [
        ("ports.http", config.http_addrs(), None),
        ("ports.https", config.https_addrs(), Some(&config.tls.https)),
        ("ports.etcd", config.etcd_addrs(), config.etcd.as_ref().and_then(|etcd| etcd.tls.as_ref())),
        ("ports.zookeeper", config.zookeeper_addrs(), zookeeper.and_then(|it| it.tls.as_ref())),
    ];
    let mut found = Vec::new();
    for (key, addrs, tls) in ports {
        let Some(addr) = exposed(addrs) else { continue };
        if !denies && !tls.is_some_and(|tls| tls.verify_incoming) {
            let cure = "set acl.enabled with acl.default_policy = \"deny\", or require certificates (verify_incoming)";
            found.push((key, format!("whoever reaches {addr} can read and change data without a token: {cure}")));
        } else if tls.is_none() {
            found.push((key, format!("tokens and data reach {addr} unencrypted: use TLS, or listen on loopback")));
        }
    }
    if config.check_rules.remote_scripts && !denies {
        let risk = "every client of the HTTP API can run commands on this host: use enable_local_script_checks";
        found.push(("enable_script_checks", risk.into()));
    }
    if config.remote_exec && !denies {
        let risk = "every client of any agent can run commands on this host: set it to true, or deny by default";
        found.push(("disable_remote_exec", risk.into()));
    }
    let rpc = &config.tls.internal_rpc;
    if rpc.verify_outgoing && !rpc.verify_server_hostname {
        let risk = "every certificate of the CA can act as a server: set it to true";
        found.push(("tls.internal_rpc.verify_server_hostname", risk.into()));
    }
    found
}
