//! The address that a node advertises: gathers the facts for [`choose_address`], waits for a network, and stores the
//! choice for the next start.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use super::Node;
use crate::config::Config;
use crate::config::advertise::{AddressChoice, AddressFacts, choose_address};
use crate::error::{Error, Result};
use crate::storage::small;
use crate::world::problems::StartupWait;
use crate::world::{Interface, World};

/// How long an agent that joins others waits at its start for the machine to get an address.
const NETWORK_WAIT: Duration = Duration::from_secs(120);
/// How often it lists the machine's addresses meanwhile.
const NETWORK_POLL: Duration = Duration::from_millis(500);

/// The file with the last address and its interface, as in `10.0.0.5 eth0`.
pub(super) const FILE: &str = "address";

/// The address that a running node advertises.
pub fn advertised_address(node: &Node) -> IpAddr {
    node.context.identity.advertise
}

/// Chooses the address, and waits for a network if the node needs one.
///
/// # Errors
/// [`Error::Operator`] if the choice is not plain, or if no network comes up.
pub(super) async fn choose(world: &World, config: &Config) -> Result<IpAddr> {
    let deadline = world.clock.now() + NETWORK_WAIT;
    let mut has_warned = false;
    loop {
        match choice(world, config).await? {
            AddressChoice::Use(address) => {
                world.problems().set_startup_wait(None);
                return Ok(address);
            }
            AddressChoice::Wait(reason) if world.clock.now() < deadline => {
                world.problems().set_startup_wait(Some(format!("a network: {reason}")));
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!("waits for a network: {reason}");
                }
                world.sleep(NETWORK_POLL).await;
            }
            AddressChoice::Wait(reason) | AddressChoice::Refuse(reason) => return Err(Error::Operator(reason)),
        }
    }
}

/// Fails if `choose` would refuse at once. A missing network is no error, because it can still come up.
pub(super) async fn check(world: &World, config: &Config) -> Result<()> {
    match choice(world, config).await? {
        AddressChoice::Use(_) | AddressChoice::Wait(_) => Ok(()),
        AddressChoice::Refuse(reason) => Err(Error::Operator(reason)),
    }
}

/// Like [`check`], but a host that has had an address passes, because a late network can bring that address back.
pub(super) async fn check_first_choice(world: &World, config: &Config) -> Result<()> {
    match &config.data_dir {
        Some(dir) if read(world, &dir.join(FILE)).await.is_ok_and(|stored| !stored.is_empty()) => Ok(()),
        _ => check(world, config).await,
    }
}

/// Stores the address in a locked data directory, if it is one of the machine's own and no loopback address.
pub(super) async fn store(world: &World, config: &Config, address: IpAddr) {
    let Some(dir) = &config.data_dir else { return };
    let interfaces = world.net.interfaces().unwrap_or_default();
    let Some(interface) = interfaces.iter().find(|one| one.addr == address && !address.is_loopback()) else { return };
    let (path, line) = (dir.join(FILE), format!("{address} {}\n", interface.name));
    if read(world, &path).await.is_ok_and(|stored| stored == line) {
        return;
    }
    // A full disk does not stop a node.
    if let Err(error) = small::replace(world, &path, |_| line.into_bytes()).await {
        tracing::warn!(%error, path = %path.display(), "cannot store the advertised address");
    }
}

/// Gathers the machine's addresses, the last choice and the known peers, and lets `choose_address` decide.
async fn choice(world: &World, config: &Config) -> Result<AddressChoice> {
    let interfaces = world.net.interfaces().map_err(|e| Error::io("cannot list this machine's addresses", &e))?;
    let (mut previous, mut peers) = (None, Vec::new());
    if let Some(dir) = &config.data_dir {
        // If the directory cannot be read, opening it fails next, and names the cure.
        let stored = async |name| read(world, &dir.join(name)).await.unwrap_or_default();
        previous = parse(&stored(FILE).await);
        for known_members in ["gossip", "gossip-wan"] {
            peers.extend(stored(known_members).await.lines().map(String::from));
        }
    }
    let join_token = config.managed.as_ref().and_then(|managed| managed.join_token.as_ref());
    peers.extend(join_token.into_iter().flat_map(|token| token.addresses.clone()));
    peers.extend([&config.join.retry_join[..], &config.join.start_join[..], &config.wan.join[..]].concat());
    // A host that has had a network needs it again, even if it has stored no peers. A server would publish its loopback address.
    let has_remote_peers = peers.iter().any(|peer| !is_loopback(peer)) || previous.is_some();
    Ok(choose_address(config, AddressFacts { interfaces: &interfaces, previous: previous.as_ref(), has_remote_peers }))
}

/// The text of a file, which is empty if there is no such file.
async fn read(world: &World, path: &Path) -> std::io::Result<String> {
    Ok(String::from_utf8_lossy(&small::read(world, path).await?.unwrap_or_default()).into_owned())
}

fn parse(line: &str) -> Option<Interface> {
    let (address, name) = line.trim_end().split_once(' ')?;
    Some(Interface { name: name.into(), addr: address.parse().ok()? })
}

/// Whether `HOST` or `HOST:PORT` is on this machine. No name can be resolved without a network.
fn is_loopback(peer: &str) -> bool {
    let address = peer.parse::<SocketAddr>().map(|address| address.ip());
    match address.or_else(|_| peer.trim_matches(['[', ']']).parse::<IpAddr>()) {
        Ok(address) => address.to_canonical().is_loopback(),
        Err(_) => peer.split(':').next() == Some("localhost"),
    }
}
