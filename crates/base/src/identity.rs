//! The identity of this node, and the releases beside which it can run.

use std::net::IpAddr;

use uuid::Uuid;

use crate::error::Error;

pub const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The previous release, whose format is `OLDEST_RUNNING_FORMAT` of the crate `state`.
pub const OLDEST_RUNNING_RELEASE: &str = "0.5.0";

#[derive(Debug, Clone)]
pub struct LocalNodeInfo {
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

/// Whether this version of quorate is older than [`OLDEST_RUNNING_RELEASE`].
pub fn is_outdated(version: &str) -> bool {
    minor_release(version).is_some_and(|release| Some(release) < minor_release(OLDEST_RUNNING_RELEASE))
}

fn minor_release(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.split('.').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

/// The error of a host that starts beside an outdated server of its cluster.
pub fn refuse_start(server: &str, address: &str) -> Error {
    Error::Operator(format!(
        "server {server} at {address} runs a release before quorate {OLDEST_RUNNING_RELEASE}, and a running cluster \
         upgrades only from {OLDEST_RUNNING_RELEASE}. Start this host with {OLDEST_RUNNING_RELEASE} or its former \
         release, and upgrade the whole cluster to {OLDEST_RUNNING_RELEASE} first. Or, with an outage, stop every older \
         server, and then start the servers with this release"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_are_compared_by_their_numbers() {
        assert!(["0.1.0", "0.4.0", "0.4.17"].into_iter().all(is_outdated));
        assert!(![VERSION, OLDEST_RUNNING_RELEASE, "0.10.0", "1.0.0-rc.1", ""].into_iter().any(is_outdated));
    }
}
