//! The settings for several datacenters: the WAN pool, and what is replicated.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use ipnet::IpNet;

use super::rules::{RETRY_INTERVAL, SettingReader, networks};
use super::{acl, address, gossip};
use crate::error::Result;
use crate::gossip::GossipLan;
use crate::limits;

/// With one of these keys, a server opens its port for other datacenters when it starts.
const OPENING: [&str; 5] = ["ports.serf_wan", "serf_wan", "advertise_addr_wan", "retry_join_wan", "start_join_wan"];

#[derive(Debug, Clone)]
pub struct Wan {
    /// Whether the port opens at the start. Otherwise it opens when it is first needed.
    pub open: bool,
    /// `serf_wan`: the address to listen on.
    pub bind: Option<IpAddr>,
    /// The addresses of this node for other datacenters, by their tags in the catalog: `wan`, `wan_ipv4`, `wan_ipv6`.
    pub advertise: BTreeMap<&'static str, IpAddr>,
    pub join: Vec<String>,
    pub retry_interval: Duration,
    pub retry_max: u32,
    pub reconnect: Duration,
    pub allowed: Vec<IpNet>,
    pub timing: GossipLan,
    /// `translate_wan_addrs`
    pub translate: bool,
}

#[derive(Debug, Clone)]
pub struct Replication {
    /// `acl.enable_token_replication`
    pub tokens: bool,
    /// The source datacenter of each prefix. `None` ends its replication.
    pub prefixes: BTreeMap<String, Option<String>>,
    /// Whether `primary_datacenter` names this datacenter.
    pub is_primary: bool,
    /// Whether a first copy may replace data of this datacenter.
    pub overwrite: bool,
}

/// Reads the settings of the WAN pool. Only a server with `ports.serf_wan` `takes_part` in it.
pub(super) fn read(read: &SettingReader, takes_part: bool, warnings: &mut Vec<String>) -> Result<Wan> {
    let bind = read_address(read, "serf_wan", |_| true, warnings);
    let advertise = read_advertised(read, bind, warnings);
    for key in ["retry_join_wan", "start_join_wan"] {
        if !takes_part && !read.texts(key).is_empty() {
            let source = read.source_of(key);
            warnings.push(format!("{source} has no effect: only servers with ports.serf_wan join datacenters"));
        }
    }
    Ok(Wan {
        open: OPENING.iter().any(|key| read.value(key).is_some()),
        bind,
        advertise,
        join: [read.nodes_to_join("retry_join_wan")?, read.nodes_to_join("start_join_wan")?].concat(),
        retry_interval: read.duration("retry_interval_wan", RETRY_INTERVAL)?,
        retry_max: read.limit("retry_max_wan", 0, i64::from(u32::MAX))?.unsigned_abs() as u32,
        reconnect: read.duration_or_default("reconnect_timeout_wan", limits::RECONNECT)?,
        allowed: networks(read, "serf_wan_allowed_cidrs")?,
        timing: gossip::read(read, "gossip_wan", GossipLan::WAN)?,
        translate: read.flag("translate_wan_addrs", false),
    })
}

/// The addresses for other datacenters, by their tags in the catalog.
fn read_advertised(
    read: &SettingReader,
    bind: Option<IpAddr>,
    warnings: &mut Vec<String>,
) -> BTreeMap<&'static str, IpAddr> {
    let mut by_tag = BTreeMap::new();

    // The main address defaults to the bound one, and also stands for its IP version.
    let configured = read_address(read, "advertise_addr_wan", |ip| !ip.is_unspecified(), warnings);
    if let Some(ip) = configured.or(bind.filter(|ip| !ip.is_unspecified())) {
        by_tag.insert("wan", ip);
        by_tag.insert(if ip.is_ipv4() { "wan_ipv4" } else { "wan_ipv6" }, ip);
    }

    // The key of an IP version overrides that.
    if let Some(ip) = read_address(read, "advertise_addr_wan_ipv4", |ip| ip.is_ipv4() && !ip.is_unspecified(), warnings)
    {
        by_tag.insert("wan_ipv4", ip);
    }
    if let Some(ip) = read_address(read, "advertise_addr_wan_ipv6", |ip| ip.is_ipv6() && !ip.is_unspecified(), warnings)
    {
        by_tag.insert("wan_ipv6", ip);
    }
    by_tag
}

/// Reads one address. A wrong one is only a warning, because a configuration that 0.5.0 starts with must keep starting.
fn read_address(
    read: &SettingReader,
    key: &str,
    is_allowed: fn(&IpAddr) -> bool,
    warnings: &mut Vec<String>,
) -> Option<IpAddr> {
    let parsed = read.parsed(key, |text| {
        let address = address::one(text, read.net)?;
        if !is_allowed(&address) {
            return Err(format!("other datacenters cannot reach {address} by this key"));
        }
        Ok(address)
    });
    parsed.unwrap_or_else(|error| {
        warnings.push(format!("{error}. Other datacenters get the address that this one uses"));
        None
    })
}

/// Reads what this datacenter copies from others. `is_excluded` says that this is a server without `ports.serf_wan`.
pub(super) fn replication(read: &SettingReader, datacenter: &str, is_excluded: bool) -> Result<Replication> {
    const KEY: &str = "replication.prefixes";
    let source = |name: String| Some(name.to_ascii_lowercase()).filter(|name| !name.is_empty() && name != datacenter);
    let prefixes: BTreeMap<_, _> = read.labels(KEY).into_iter().map(|(prefix, name)| (prefix, source(name))).collect();
    let copied: Vec<&String> =
        prefixes.iter().filter(|(_, source)| source.is_some()).map(|(prefix, _)| prefix).collect();
    if let Some(prefix) = copied.iter().find(|prefix| prefix.is_empty() || prefix.starts_with('/')) {
        return Err(read.wrong(KEY, format!("{prefix:?}: a prefix is the beginning of keys, such as \"global/\"")));
    }
    // The prefixes are sorted, so one that contains others is directly followed by one of them.
    if let Some(pair) = copied.windows(2).find(|pair| pair[1].starts_with(pair[0])) {
        return Err(
            read.wrong(KEY, format!("{:?} is a part of {:?}: a key can have only one source", pair[1], pair[0]))
        );
    }
    let is_name = |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    if let Some(name) = prefixes.values().flatten().find(|name| !is_name(name)) {
        return Err(read.wrong(KEY, format!("{name:?}: the name of a datacenter has only letters, digits, - and _")));
    }
    if is_excluded && !copied.is_empty() {
        return Err(read.wrong(KEY, "needs the port for other datacenters: do not set ports.serf_wan to -1"));
    }
    // Tokens and config entries are replicas, too.
    if copied.len() > limits::MAX_REPLICAS - 2 {
        return Err(read.wrong(KEY, format!("has more than {} prefixes: use a common one", limits::MAX_REPLICAS - 2)));
    }
    Ok(Replication {
        tokens: read.flag("acl.enable_token_replication", read.flag("enable_acl_replication", false)),
        is_primary: acl::primary(read).is_some_and(|name| name == datacenter),
        overwrite: read.flag("replication.overwrite", false),
        prefixes,
    })
}
