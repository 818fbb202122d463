//! The operator's settings, with the domains as DNS names.

use std::collections::BTreeMap;
use std::sync::Arc;

use sha2::{Digest, Sha256};

use super::names;
use super::wire::DomainName;
use crate::config::Dns;
use crate::error::{Error, Result};
use crate::lru::LruCache;
use crate::sync::{Mutex, MutexExt};

/// A client agent with more rules in `service_ttl` sends only a fingerprint of its DNS settings with a forwarded query.
const DNS_INLINE_TTLS: usize = 4;
/// Distinct DNS settings of client agents that a server caches by fingerprint.
const DNS_SETTINGS_CACHED: usize = 256;

#[derive(Debug, Clone)]
pub struct DnsSettings {
    /// As in the configuration.
    pub dns: Dns,
    /// The datacenter of this agent.
    pub datacenter: String,
    /// `domain` and `alt_domain`.
    pub zones: Vec<DomainName>,
    /// `translate_wan_addrs`
    pub translate: bool,
    /// Stands for `dns` in questions to a server. `None` if `dns` is short.
    pub fingerprint: Option<DnsSettingsHash>,
}

pub type DnsSettingsHash = [u8; 32];

/// The long settings that client agents have sent to this server.
pub struct DnsSettingsCache(Mutex<LruCache<(DnsSettingsHash, bool), Arc<DnsSettings>>>);

impl Default for DnsSettingsCache {
    fn default() -> Self {
        DnsSettingsCache(Mutex::new(LruCache::counting(DNS_SETTINGS_CACHED)))
    }
}

impl DnsSettingsCache {
    pub fn get(&self, fingerprint: DnsSettingsHash, translate: bool) -> Option<Arc<DnsSettings>> {
        self.0.locked().get(&(fingerprint, translate)).cloned()
    }

    pub fn insert(&self, settings: &Arc<DnsSettings>) {
        let Some(fingerprint) = settings.fingerprint else { return };
        let mut cached = self.0.locked();
        cached.insert((fingerprint, settings.translate), settings.clone(), 0);
    }
}

impl DnsSettings {
    /// Reads the domains of a configuration.
    ///
    /// # Errors
    /// `Operator` if a domain is not a valid name.
    pub fn new(dns: Dns, datacenter: &str) -> Result<DnsSettings> {
        let zone = |(key, text): (&str, &String)| {
            names::absolute(text).ok_or_else(|| {
                Error::Operator(format!(
                    "{key}: \"{text}\" is not a domain: it has parts of 1 to 63 characters, between dots"
                ))
            })
        };
        let texts = [("domain", &dns.domain)].into_iter().chain(dns.alt_domain.iter().map(|alt| ("alt_domain", alt)));
        let zones = texts.map(zone).collect::<Result<Vec<DomainName>>>()?;
        let is_long = dns.service_ttls.len() > DNS_INLINE_TTLS;
        let fingerprint =
            is_long.then(|| serde_json::to_vec(&dns).ok()).flatten().map(|json| Sha256::digest(json).into());
        Ok(DnsSettings { dns, datacenter: datacenter.into(), zones, translate: false, fingerprint })
    }

    /// The settings that travel with a question to a server: `dns` without its long parts.
    pub fn sent(&self) -> Dns {
        let Dns { domain, alt_domain, recursors, service_ttls, .. } = &self.dns;
        Dns {
            domain: domain.clone(),
            alt_domain: alt_domain.clone(),
            // The server only needs to know whether there are any.
            recursors: recursors.iter().take(1).copied().collect(),
            service_ttls: if self.fingerprint.is_some() { BTreeMap::new() } else { service_ttls.clone() },
            ..self.dns
        }
    }

    /// The zone at the end of a name, in the spelling of the name.
    pub fn zone_of(&self, name: &DomainName) -> Option<DomainName> {
        let ours = self.zones.iter().filter(|zone| name.ends_with(*zone)).max_by_key(|zone| zone.len())?;
        Some(name.range_from(name.len() - ours.len()))
    }
}
