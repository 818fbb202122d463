//! Chooses the address that a host advertises to the others. [`choose_address`] only decides: the start of a node lists
//! the machine's addresses, waits, and stores the choice.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::Config;
use crate::world::Interface;

/// What a host knows when it starts, besides its configuration.
#[derive(Debug, Clone, Copy)]
pub struct AddressFacts<'a> {
    /// The addresses that the machine has now.
    pub interfaces: &'a [Interface],
    /// The address that the host advertised in its last run.
    pub previous: Option<&'a Interface>,
    /// Whether the host joins agents on other machines, which cannot reach its loopback address.
    pub has_remote_peers: bool,
}

/// A text has the cause and the cure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AddressChoice {
    Use(IpAddr),
    /// The network may not be up yet.
    Wait(String),
    Refuse(String),
}

/// The kinds of addresses that a host can choose, the preferred one first. The order is Consul's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum AddressScope {
    GlobalV6,
    PrivateV4,
    PublicV4,
}

fn scope(address: IpAddr) -> Option<AddressScope> {
    match address {
        IpAddr::V4(v4) if v4.is_loopback() || v4.is_link_local() || v4.is_unspecified() => None,
        IpAddr::V4(v4) if v4.is_private() => Some(AddressScope::PrivateV4),
        IpAddr::V4(_) => Some(AddressScope::PublicV4),
        // Global addresses are in 2000::/3.
        IpAddr::V6(v6) => (v6.segments()[0] & 0xe000 == 0x2000).then_some(AddressScope::GlobalV6),
    }
}

const CURE: &str = "set bind_addr or advertise_addr (-bind, -advertise)";

/// Decides which address a host advertises.
pub fn choose_address(config: &Config, facts: AddressFacts<'_>) -> AddressChoice {
    // The operator has chosen.
    let bound = config.bind_addr.filter(|address| !address.is_unspecified());
    if let Some(configured) = config.advertise.or(bound) {
        return AddressChoice::Use(configured);
    }

    // The host keeps its address while the machine has it, whatever else has appeared.
    let previous = facts.previous.filter(|previous| listens_on(config, previous));
    if let Some(previous) = previous
        && facts.interfaces.iter().any(|one| one.addr == previous.addr)
    {
        return AddressChoice::Use(previous.addr);
    }

    // Otherwise it takes the only candidate, and never guesses between several.
    let usable =
        Vec::from_iter(facts.interfaces.iter().filter(|one| listens_on(config, one) && scope(one.addr).is_some()));
    let candidates = find_candidates(&usable, previous);
    if let [only] = candidates[..] {
        return AddressChoice::Use(only.addr);
    }
    if !candidates.is_empty() {
        let several = list(&candidates);
        return AddressChoice::Refuse(format!("this machine has several addresses: {several}; {CURE} to one"));
    }

    // There is no candidate.
    let reason = explain_missing_address(&usable, previous);
    if facts.has_remote_peers {
        AddressChoice::Wait(reason)
    } else if usable.is_empty() {
        // Nobody on another machine needs this host, or could reach it.
        AddressChoice::Use(Ipv4Addr::LOCALHOST.into())
    } else {
        AddressChoice::Refuse(reason)
    }
}

/// A host listens on IPv6 only if it is bound to `::`.
fn listens_on(config: &Config, interface: &Interface) -> bool {
    interface.addr.is_ipv4() || config.bind_addr == Some(Ipv6Addr::UNSPECIFIED.into())
}

/// The usable addresses that can replace the `previous` one. At a first start, those of the preferred scope.
fn find_candidates<'a>(usable: &[&'a Interface], previous: Option<&Interface>) -> Vec<&'a Interface> {
    let Some(previous) = previous else {
        let preferred = usable.iter().filter_map(|one| scope(one.addr)).min();
        return usable.iter().copied().filter(|one| scope(one.addr) == preferred).collect();
    };
    // A lost address is replaced only by one of the same scope on the same interface, as after a new lease of DHCP. Any
    // other one may belong to a bridge for containers, which is up before the real network.
    usable.iter().copied().filter(|one| one.name == previous.name && scope(one.addr) == scope(previous.addr)).collect()
}

fn explain_missing_address(usable: &[&Interface], previous: Option<&Interface>) -> String {
    match previous {
        Some(Interface { name, addr }) => {
            let others = if usable.is_empty() { "no other one".into() } else { list(usable) };
            format!(
                "this host has advertised {addr} ({name}), but the machine has lost that address, and has {others}; {CURE}"
            )
        }
        None => format!("this machine has no address at which other hosts can reach it; {CURE}"),
    }
}

fn list(interfaces: &[&Interface]) -> String {
    Vec::from_iter(interfaces.iter().map(|one| format!("{} ({})", one.addr, one.name))).join(", ")
}
