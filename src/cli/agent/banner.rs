//! The banner of a started node.

use std::fmt::{self, Write};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use quorate_agent::config::Config;
use quorate_node::node::Node;
use quorate_node::node::address::advertised_address;

use crate::cli::version::VERSION;

/// The banner in Consul's form. Names are aligned at the colon.
pub fn banner(config: &Config, node: &Node) -> String {
    let mut text = String::from("==> quorate agent running!\n");
    let mut row = |name: &str, value: fmt::Arguments<'_>| {
        // Writing to a String cannot fail.
        let _ = writeln!(text, "{name:>20}: {value}");
    };
    row("Version", format_args!("'v{VERSION}'"));
    row("Node ID", format_args!("'{}'", node.node_id()));
    row("Node name", format_args!("'{}'", config.node_name));
    row("Datacenter", format_args!("'{}'", config.datacenter));
    row("Server", format_args!("{} (Bootstrap: {})", config.server, config.bootstrap));
    let [http, https, dns] = [node.http_addrs(), node.https_addrs(), node.dns_addrs()].map(list);
    row("Client Addr", format_args!("{http} (HTTP), {https} (HTTPS), {dns} (DNS)"));
    if !node.etcd_addrs().is_empty() {
        let has_tls = config.etcd.as_ref().is_some_and(|etcd| etcd.tls.is_some());
        row("etcd API", format_args!("{} (TLS: {has_tls})", list(node.etcd_addrs())));
    }
    if let Some(zookeeper) = &config.zookeeper {
        let tls = zookeeper.tls_port.map_or(zookeeper.tls.is_some().to_string(), |port| format!("at port {port}"));
        row("ZooKeeper", format_args!("{} (TLS: {tls})", list(node.zookeeper_addrs())));
    }
    for (name, addrs) in [("xDS", node.grpc_addrs()), ("xDS with TLS", node.grpc_tls_addrs())] {
        if !addrs.is_empty() {
            row(name, format_args!("{}", list(addrs)));
        }
    }
    for path in config.sockets.http.iter().chain(&config.sockets.https) {
        row("Unix socket", format_args!("{}", path.display()));
    }
    if let (Some(ui), Some(addr)) = (&config.ui, node.http_addrs().first()) {
        row("Web page", format_args!("http://{}{}", reached(*addr), ui.content_path));
    }
    let cluster = advertised_address(node);
    let port = |port: Option<u16>| port.map_or(-1, i32::from);
    let (server, lan, wan) = (config.ports.server, config.ports.serf_lan, config.ports.serf_wan);
    row("Cluster Addr", format_args!("{cluster} (Server: {}, LAN: {}, WAN: {})", port(server), port(lan), port(wan)));
    match &config.data_dir {
        Some(dir) => row("Data", format_args!("{}", dir.display())),
        None => row("Data", format_args!("in memory, nothing is kept")),
    }
    text.push_str("\n==> Log data will now stream in as it occurs:\n\n");
    text
}

/// An address at which this machine reaches a listening socket.
fn reached(addr: SocketAddr) -> SocketAddr {
    let loopback = match addr {
        _ if !addr.ip().is_unspecified() => return addr,
        SocketAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
        SocketAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
    };
    SocketAddr::new(loopback, addr.port())
}

fn list(addrs: &[SocketAddr]) -> String {
    let addrs: Vec<String> = addrs.iter().map(SocketAddr::to_string).collect();
    if addrs.is_empty() { "off".to_owned() } else { addrs.join(" ") }
}
