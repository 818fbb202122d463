//! The names and addresses by which hosts are known: those in their certificates, and those of the servers.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use uuid::Uuid;

use crate::config::HostIdentity;
use crate::gossip::{GossipMember, MemberStatus};
use crate::limits;
use crate::tls::cluster_ca;
use crate::tls::issue::Wanted;

/// The name that only servers have. It ignores `domain`, which hosts need not share.
pub(crate) fn server_name(datacenter: &str) -> String {
    format!("server.{datacenter}.consul")
}

/// The names and addresses in the certificate of every host. A host chooses its node name, so that must yield no name
/// of a server or of a user.
pub(super) fn common_names(identity: &HostIdentity, domain: &str, address: Option<IpAddr>) -> Wanted {
    let HostIdentity { name, datacenter, .. } = identity;
    let names = ["localhost".into(), format!("{name}.node.{domain}"), format!("{name}.node.{datacenter}.{domain}")];
    let is_allowed =
        |name: &String| cluster_ca::is_dns_name(name) && !name.eq_ignore_ascii_case(&server_name(datacenter));
    Wanted {
        name: format!("quorate node {name:.50}"),
        names: names.into_iter().filter(is_allowed).collect(),
        addresses: [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()].into_iter().chain(address).collect(),
        uri: None,
        life: limits::HOST_CERTIFICATE_LIFE,
    }
}

/// The servers other than this node. Failed ones count, because this node may be the one that is cut off.
pub(super) fn other_servers(members: &[GossipMember], local_id: Uuid) -> Vec<SocketAddr> {
    let mut servers = Vec::from_iter(members.iter().filter(|it| it.server_port.is_some() && it.id != local_id));
    servers.retain(|server| server.life != MemberStatus::Left);
    servers.sort_by_key(|server| server.life != MemberStatus::Alive);
    let address = |server: &GossipMember| Some(SocketAddr::new(server.address.ip(), server.server_port?));
    let mut addresses = Vec::from_iter(servers.into_iter().take(limits::MAX_SERVERS).filter_map(address));
    addresses.sort_unstable();
    addresses.dedup();
    addresses
}
