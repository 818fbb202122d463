//! The operator's settings, with the domains as DNS names.

use super::names;
use super::wire::Name;
use crate::config::Dns;
use crate::error::{Error, Result};

#[derive(Debug, Clone)]
pub struct Settings {
    /// As in the configuration.
    pub dns: Dns,
    /// The datacenter of this agent.
    pub datacenter: String,
    /// `domain` and `alt_domain`.
    pub zones: Vec<Name>,
    /// `translate_wan_addrs`
    pub translate: bool,
}

impl Settings {
    /// Reads the domains of a configuration.
    ///
    /// # Errors
    /// `Operator` if a domain is not a valid name.
    pub fn new(dns: Dns, datacenter: &str) -> Result<Settings> {
        let zone = |(key, text): (&str, &String)| {
            names::absolute(text).ok_or_else(|| {
                Error::Operator(format!(
                    "{key}: \"{text}\" is not a domain: it has parts of 1 to 63 characters, between dots"
                ))
            })
        };
        let texts = [("domain", &dns.domain)].into_iter().chain(dns.alt_domain.iter().map(|alt| ("alt_domain", alt)));
        let zones = texts.map(zone).collect::<Result<Vec<Name>>>()?;
        Ok(Settings { dns, datacenter: datacenter.into(), zones, translate: false })
    }

    /// The zone at the end of a name, in the spelling of the name.
    pub fn zone_of(&self, name: &Name) -> Option<Name> {
        let ours = self.zones.iter().filter(|zone| name.ends_with(*zone)).max_by_key(|zone| zone.len())?;
        Some(name.range_from(name.len() - ours.len()))
    }
}
