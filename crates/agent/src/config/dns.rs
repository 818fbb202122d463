//! `dns_config` and the other keys about DNS.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::address;
use super::rules::SettingReader;
use crate::error::Result;
use crate::world::World;

/// Timeout of a query to a recursor (an upstream name server). `dns_config.recursor_timeout` changes it. Consul's
/// default.
const RECURSOR_TIMEOUT: Duration = Duration::from_secs(2);

/// The port of a name server without one.
const DNS_PORT: u16 = 53;

/// The settings of DNS.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dns {
    /// The domain of all nodes and services, without a dot at its end.
    pub domain: String,
    /// A second domain, to change from one to another.
    pub alt_domain: Option<String>,
    /// The name servers for all other names.
    pub recursors: Vec<SocketAddr>,
    /// Which name server is asked first.
    pub recursor_strategy: RecursorStrategy,
    /// The longest time for each name server.
    pub recursor_timeout: Duration,
    /// Whether a server answers from its own state. Otherwise the leader must confirm that this is the newest.
    pub allow_stale: bool,
    /// With [`Dns::allow_stale`]: the longest time since the last contact with the leader. `None` means no limit.
    pub max_stale: Option<Duration>,
    /// The TTL of answers about nodes, in seconds.
    pub node_ttl: u32,
    /// The TTL of answers about services, by name in lower case, or by the beginning of the name and a star.
    pub service_ttls: BTreeMap<String, u32>,
    /// Whether to leave out instances with a warning.
    pub only_passing: bool,
    /// Whether a shortened answer has the truncation flag.
    pub enable_truncate: bool,
    /// The most records in the smallest datagram.
    pub udp_answer_limit: usize,
    /// The most addresses in an answer. 0 means no limit.
    pub a_record_limit: usize,
    /// Whether to write names without compression.
    pub disable_compression: bool,
    /// Whether to add the metadata of nodes to their addresses.
    pub node_meta_txt: bool,
    /// The numbers of the SOA record.
    pub soa: Soa,
}

/// The cache of a client agent. It is no part of [`Dns`], which travels to the servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DnsCache {
    /// How long the answer to a prepared query is reused.
    pub max_age: Option<Duration>,
}

/// The order in which name servers are asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecursorStrategy {
    /// As configured.
    Sequential,
    /// Random.
    Random,
}

/// The numbers of the SOA record, in seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Soa {
    /// How often a secondary server looks for changes.
    pub refresh: u32,
    /// How soon it tries again after a failure.
    pub retry: u32,
    /// How long it can use its copy without the primary server.
    pub expire: u32,
    /// How long a resolver can cache that a name does not exist.
    pub min_ttl: u32,
}

impl Dns {
    /// The TTL of answers about a service: that of its own name, or else of the longest matching beginning.
    pub fn service_ttl(&self, name: &str) -> u32 {
        if self.service_ttls.is_empty() {
            return 0;
        }
        let name = name.to_ascii_lowercase();
        let begins = |rule: &str| rule.strip_suffix('*').is_some_and(|start| name.starts_with(start));
        let longest = || self.service_ttls.iter().filter(|(rule, _)| begins(rule)).max_by_key(|(rule, _)| rule.len());
        self.service_ttls.get(&name).or_else(|| longest().map(|(_, ttl)| ttl)).copied().unwrap_or(0)
    }
}

pub fn read(read: &SettingReader) -> Result<Dns> {
    let domain =
        |key| read.text(key).map(|text| text.trim_end_matches('.')).filter(|text| !text.is_empty()).map(str::to_owned);
    let seconds =
        |key, default| -> Result<u32> { Ok(read.number(key, default, 0, i64::from(i32::MAX))?.unsigned_abs() as u32) };
    let count = |key, default| -> Result<usize> { Ok(seconds(key, default)? as usize) };
    Ok(Dns {
        domain: domain("domain").unwrap_or_else(|| "consul".into()),
        alt_domain: domain("alt_domain"),
        // They may be names, which [`recursors`] resolves.
        recursors: Vec::new(),
        recursor_strategy: read
            .parsed("dns_config.recursor_strategy", strategy)?
            .unwrap_or(RecursorStrategy::Sequential),
        recursor_timeout: read.duration_or_default("dns_config.recursor_timeout", RECURSOR_TIMEOUT)?,
        allow_stale: read.flag("dns_config.allow_stale", true),
        max_stale: read.optional_duration("dns_config.max_stale")?,
        node_ttl: read.optional_duration("dns_config.node_ttl")?.map_or(0, whole_seconds),
        service_ttls: service_ttls(read)?,
        only_passing: read.flag("dns_config.only_passing", false),
        enable_truncate: read.flag("dns_config.enable_truncate", false),
        udp_answer_limit: count("dns_config.udp_answer_limit", 3)?,
        a_record_limit: count("dns_config.a_record_limit", 0)?,
        disable_compression: read.flag("dns_config.disable_compression", false),
        node_meta_txt: read.flag("dns_config.enable_additional_node_meta_txt", true),
        soa: Soa {
            refresh: seconds("dns_config.soa.refresh", 3600)?,
            retry: seconds("dns_config.soa.retry", 600)?,
            expire: seconds("dns_config.soa.expire", 86400)?,
            min_ttl: seconds("dns_config.soa.min_ttl", 0)?,
        },
    })
}

pub(super) fn cache(read: &SettingReader) -> Result<Option<DnsCache>> {
    let max_age = read.optional_duration("dns_config.cache_max_age")?;
    Ok(read.flag("dns_config.use_cache", false).then_some(DnsCache { max_age }))
}

pub(super) async fn recursors(read: &SettingReader<'_>, world: &World) -> Result<Vec<SocketAddr>> {
    let mut all = Vec::new();
    for text in read.texts("recursors") {
        for word in address::words(&text, read.net).map_err(|reason| read.not_yet("recursors", reason))? {
            all.extend(world.addresses(&word, DNS_PORT).await.map_err(|reason| read.not_yet("recursors", reason))?);
        }
    }
    Ok(all)
}

fn service_ttls(read: &SettingReader) -> Result<BTreeMap<String, u32>> {
    let one = |(name, text): (String, String)| {
        let ttl = super::rules::time(&text).map_err(|reason| read.wrong("dns_config.service_ttl", reason))?;
        Ok((name.to_ascii_lowercase(), ttl.map_or(0, whole_seconds)))
    };
    read.labels("dns_config.service_ttl").into_iter().map(one).collect()
}

fn strategy(text: &str) -> Result<RecursorStrategy, String> {
    match text {
        "sequential" => Ok(RecursorStrategy::Sequential),
        "random" => Ok(RecursorStrategy::Random),
        _ => Err(format!("\"{text}\" is not a strategy: use sequential or random")),
    }
}

fn whole_seconds(duration: Duration) -> u32 {
    // The largest TTL in DNS.
    u32::try_from(duration.as_secs()).unwrap_or(u32::MAX).min(i32::MAX.unsigned_abs())
}
