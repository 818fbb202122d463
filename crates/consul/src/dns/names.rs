//! Reads names in our zones, and builds them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use bytes::Bytes;
use domain::base::iana::Rtype;

use super::question::Question;
use super::settings::DnsSettings;
use super::wire::DomainName;
use crate::state::catalog::in_mesh;

/// The meaning of a name in one of our zones.
#[derive(Debug, PartialEq, Eq)]
pub enum NameTarget {
    /// `NODE.node`
    Node(String),
    /// `TAG.SERVICE.service`, `_SERVICE._TAG.service`. For `SERVICE.connect`, the name is that in the mesh.
    Service {
        name: String,
        /// Selects the instances with this tag.
        tag: Option<String>,
    },
    /// `QUERY.query`, `_QUERY._tcp.query`
    Query(String),
    /// `7f000001.addr`
    Address(IpAddr),
    /// `7f0001.addr`: hexadecimal digits, but no address.
    Nothing,
}

const KINDS: [&str; 5] = ["node", "service", "connect", "query", "addr"];

/// Reads a name that ends with this zone.
pub fn in_zone(name: &DomainName, zone: &DomainName, kind: Rtype, datacenter: &str) -> Option<NameTarget> {
    let labels: Vec<&str> = name.iter().map(|label| str::from_utf8(label.as_slice()).ok()).collect::<Option<_>>()?;
    read(&labels[..labels.len().saturating_sub(zone.label_count())], kind, datacenter)
}

/// Whether a name without records of its own has others below it, such as `service.consul`.
pub fn has_children(name: &DomainName, zone: &DomainName, datacenter: &str) -> bool {
    let labels = name.iter().take(name.label_count().saturating_sub(zone.label_count()));
    let labels = Vec::from_iter(labels.map(|label| String::from_utf8_lossy(label.as_slice()).to_ascii_lowercase()));
    let is_kind = |label: &str| KINDS.contains(&label);
    let is_local = |rest: &[&str]| matches!(rest, [] | ["dc"]) || rest == [datacenter] || rest == [datacenter, "dc"];
    match &*Vec::from_iter(labels.iter().map(String::as_str)) {
        [kind, rest @ ..] if is_kind(kind) => rest.len() <= 2,
        rest => is_local(rest),
    }
}

/// The datacenter in the name of a question, in lower case.
pub fn datacenter(Question { name, kind, .. }: &Question, settings: &DnsSettings) -> Option<String> {
    let zone = settings.zone_of(name)?;
    // The datacenter is the last label before the zone, or the one before a final `dc`.
    let last = name.iter().rev().skip(zone.label_count()).take(2);
    let mut candidates = last.filter_map(|label| str::from_utf8(label.as_slice()).ok());
    // A label is the datacenter if the name is valid with it as the datacenter, and invalid without one.
    let needs =
        |label: &&str| in_zone(name, &zone, *kind, label).is_some() && in_zone(name, &zone, *kind, "").is_none();
    candidates.find(needs).map(str::to_ascii_lowercase)
}

/// The prepared query in the name of a question, in lower case.
pub(super) fn query(Question { name, kind, .. }: &Question, settings: &DnsSettings) -> Option<String> {
    match in_zone(name, &settings.zone_of(name)?, *kind, &settings.datacenter)? {
        NameTarget::Query(query) => Some(query.to_ascii_lowercase()),
        _ => None,
    }
}

/// Reads the labels before the zone. `None` if no name can have this form.
pub fn read(labels: &[&str], kind: Rtype, datacenter: &str) -> Option<NameTarget> {
    // The last keyword, such as `service`, splits the name into its subject and its datacenter.
    let at = labels.iter().rposition(|label| implies_service(label, kind) || is_keyword(label))?;
    let (keyword, subject) =
        if implies_service(labels[at], kind) { ("service", &labels[..=at]) } else { (labels[at], &labels[..at]) };

    // An address is the same in all datacenters.
    if keyword.eq_ignore_ascii_case("addr") {
        return if let [text] = subject { address(text) } else { None };
    }
    if !is_in_datacenter(&labels[at + 1..], datacenter) {
        return None;
    }
    let (last, others) = subject.split_last()?;
    if keyword.eq_ignore_ascii_case("node") {
        return Some(NameTarget::Node(subject.join(".")));
    }

    // The subject is `_NAME._TAG`, the name of a query, or `TAG.NAME` with an optional tag.
    let is_query = keyword.eq_ignore_ascii_case("query");
    let (name, tag) = match subject {
        [name, tag] if name.starts_with('_') && tag.starts_with('_') => {
            // RFC 2782 puts the protocol here, which is always TCP for us. Anything else is a tag.
            let tag = if tag.eq_ignore_ascii_case("_tcp") { None } else { Some(tag[1..].to_owned()) };
            (name[1..].to_owned(), tag)
        }
        _ if is_query => (subject.join("."), None),
        _ => ((*last).to_owned(), Some(others.join(".")).filter(|tag| !tag.is_empty())),
    };
    if is_query {
        return Some(NameTarget::Query(name));
    }
    let name = if keyword.eq_ignore_ascii_case("connect") { in_mesh(&name) } else { name };
    Some(NameTarget::Service { name, tag })
}

fn is_keyword(label: &str) -> bool {
    KINDS.iter().any(|keyword| label.eq_ignore_ascii_case(keyword))
}

/// In a question for `SRV` records, `_web._tcp` is a service even without `.service`.
fn implies_service(label: &str, kind: Rtype) -> bool {
    kind == Rtype::SRV && label.starts_with('_')
}

/// Whether the labels after the keyword name this datacenter, as `NAME` or `NAME.dc`, or none at all.
fn is_in_datacenter(labels: &[&str], datacenter: &str) -> bool {
    match labels {
        [] => true,
        [name] => name.eq_ignore_ascii_case(datacenter),
        [name, marker] => name.eq_ignore_ascii_case(datacenter) && marker.eq_ignore_ascii_case("dc"),
        _ => false,
    }
}

/// Reads the label before `addr`: 8 hexadecimal digits for IPv4, or 32 for IPv6.
fn address(text: &str) -> Option<NameTarget> {
    let number = |text| u128::from_str_radix(text, 16).ok();
    match text.len() {
        8 => Some(NameTarget::Address(Ipv4Addr::from_bits(number(text)? as u32).into())),
        32 => Some(NameTarget::Address(Ipv6Addr::from_bits(number(text)?).into())),
        _ => Some(NameTarget::Nothing),
    }
}

/// An address as one label, as [`read`] expects it for `addr`.
pub fn hexadecimal(address: IpAddr) -> String {
    match address {
        IpAddr::V4(address) => format!("{:08x}", address.to_bits()),
        IpAddr::V6(address) => format!("{:032x}", address.to_bits()),
    }
}

/// The address in a name under `in-addr.arpa` or `ip6.arpa`.
pub fn reverse(name: &DomainName) -> Option<IpAddr> {
    let mut labels: Vec<&str> =
        name.iter().map(|label| str::from_utf8(label.as_slice())).collect::<Result<_, _>>().ok()?;
    // The root.
    labels.pop();
    let top = labels.pop()?;
    let tree = labels.pop().filter(|_| top.eq_ignore_ascii_case("arpa"))?;
    labels.reverse();
    match labels.len() {
        4 if tree.eq_ignore_ascii_case("in-addr") => labels.join(".").parse().ok().map(IpAddr::V4),
        32 if tree.eq_ignore_ascii_case("ip6") && labels.iter().all(|label| label.len() == 1) => {
            Some(Ipv6Addr::from_bits(u128::from_str_radix(&labels.concat(), 16).ok()?).into())
        }
        _ => None,
    }
}

/// Whether the name stands for an address. Such names can always belong to another name server.
pub fn is_reverse(name: &DomainName) -> bool {
    name.iter().rev().nth(1).is_some_and(|label| label.as_slice().eq_ignore_ascii_case(b"arpa"))
}

/// Builds a name from parts, which can contain dots, and a zone. `None` if it is too long for DNS.
pub fn within(zone: &[u8], parts: &[&str]) -> Option<DomainName> {
    let mut bytes = Vec::with_capacity(parts.iter().map(|part| part.len() + 1).sum::<usize>() + zone.len());
    for label in parts.iter().flat_map(|part| part.split('.')) {
        // A label has 1 to 63 bytes, and follows its length.
        let len = u8::try_from(label.len()).ok().filter(|len| (1..64).contains(len))?;
        bytes.push(len);
        bytes.extend_from_slice(label.as_bytes());
    }
    bytes.extend_from_slice(zone);
    DomainName::from_octets(Bytes::from(bytes)).ok()
}

/// Reads a full name, with or without the dot at its end.
pub fn absolute(text: &str) -> Option<DomainName> {
    within(&[0], &[text.strip_suffix('.').unwrap_or(text)])
}
