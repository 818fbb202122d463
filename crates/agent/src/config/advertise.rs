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
    let listens_on = |one: &&Interface| one.addr.is_ipv4() || config.bind_addr == Some(Ipv6Addr::UNSPECIFIED.into());
    let previous = facts.previous.filter(listens_on);
    if let Some(previous) = previous
        && facts.interfaces.iter().any(|one| one.addr == previous.addr)
    {
        return AddressChoice::Use(previous.addr);
    }

    // A lost address is replaced only by its like on the same interface, as after a new lease of DHCP. Any other one
    // may belong to a bridge for containers, which is up before the real network.
    let usable = Vec::from_iter(facts.interfaces.iter().filter(listens_on).filter(|one| scope(one.addr).is_some()));
    let preferred = usable.iter().filter_map(|one| scope(one.addr)).min();
    let is_candidate = |one: &&Interface| match previous {
        Some(previous) => one.name == previous.name && scope(one.addr) == scope(previous.addr),
        None => scope(one.addr) == preferred,
    };
    let candidates = Vec::from_iter(usable.iter().copied().filter(is_candidate));
    match candidates[..] {
        [only] => return AddressChoice::Use(only.addr),
        [_, _, ..] => {
            return AddressChoice::Refuse(format!(
                "this machine has several addresses: {}; {CURE} to one",
                list(&candidates)
            ));
        }
        [] => {}
    }

    let reason = match previous {
        Some(Interface { name, addr }) => {
            let others = if usable.is_empty() { "no other one".into() } else { list(&usable) };
            format!(
                "this host has advertised {addr} ({name}), but the machine has lost that address, and has {others}; {CURE}"
            )
        }
        None => format!("this machine has no address at which other hosts can reach it; {CURE}"),
    };
    if facts.has_remote_peers {
        AddressChoice::Wait(reason)
    } else if usable.is_empty() {
        // Nobody on another machine needs this host, or could reach it.
        AddressChoice::Use(Ipv4Addr::LOCALHOST.into())
    } else {
        AddressChoice::Refuse(reason)
    }
}

fn list(interfaces: &[&Interface]) -> String {
    Vec::from_iter(interfaces.iter().map(|one| format!("{} ({})", one.addr, one.name))).join(", ")
}
