//! The identity of this node.

use std::net::IpAddr;

use uuid::Uuid;

pub const VERSION: &str = env!("CARGO_PKG_VERSION");

#[derive(Debug, Clone)]
pub struct Identity {
    /// A random id that never changes.
    pub id: Uuid,
    pub name: String,
    pub datacenter: String,
    pub server: bool,
    /// The address for other nodes.
    pub advertise: IpAddr,
    /// The port for other nodes.
    pub server_port: u16,
    pub version: &'static str,
}
