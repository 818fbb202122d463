//! The last DNS answers of a client agent, for `dns_config.use_cache`.
//!
//! Consul keeps its cached nodes and services current, so its users expect no delay from this setting. Here a server
//! answers such names as long as one can, and the cache only when none can. As in Consul, `cache_max_age` is about
//! prepared queries: their answers are reused up to this age, and not beyond it.

use std::net::IpAddr;

use domain::base::header::HeaderSection;
use domain::base::iana::{Class, Rtype};

use super::names::{self, NameTarget};
use super::question::{DnsTransport, Question};
use super::settings::DnsSettings;
use crate::config::{Dns, DnsCache};
use crate::limits::MIB;
use crate::lru::LruCache;
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::Instant;

/// DNS responses that a client agent caches with `dns_config.use_cache`.
const DNS_CACHE_ANSWERS: usize = 16_384;
/// Total size of a client agent's DNS cache.
const DNS_CACHE_BYTES: usize = 16 * MIB;

pub struct DnsAnswerCache {
    /// The settings that its answers were made with.
    pub config: (DnsCache, Dns),
    entries: Mutex<DnsCacheEntries>,
}

/// Everything but the state and the settings that an answer depends on.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct DnsCacheKey {
    name: Vec<u8>,
    kind: Rtype,
    class: Class,
    tcp: bool,
    datagram: Option<u16>,
    subnet: Option<(IpAddr, u8)>,
    token: String,
    /// The client of a prepared query, which can sort by the distance to it. `None` for other names.
    query_client: Option<IpAddr>,
    /// Answers of an earlier generation of the servers' data are never found again, and are the first to make room.
    generation: u64,
}

pub enum CachedDnsAnswer {
    /// No server needs to be asked.
    Fresh(Vec<u8>),
    /// Good only if no server answers.
    Stale(Vec<u8>),
}

/// Each answer with the time at which it was stored.
type DnsCacheEntries = LruCache<DnsCacheKey, (Instant, Vec<u8>)>;

impl DnsCacheKey {
    pub fn new(
        question: &Question,
        settings: &DnsSettings,
        client: IpAddr,
        token: &str,
        generation: u64,
    ) -> DnsCacheKey {
        let Question { name, kind, .. } = question;
        let datacenter = names::datacenter(question, settings).unwrap_or_default();
        let asked = settings.zone_of(name).and_then(|zone| names::in_zone(name, &zone, *kind, &datacenter));
        DnsCacheKey {
            name: name.as_slice().to_ascii_lowercase(),
            kind: *kind,
            class: question.class,
            tcp: question.way == DnsTransport::Tcp,
            datagram: question.datagram,
            subnet: question.subnet.map(|subnet| (subnet.addr(), subnet.source_prefix_len())),
            token: token.into(),
            query_client: matches!(asked, Some(NameTarget::Query(_))).then_some(client),
            generation,
        }
    }
}

impl DnsAnswerCache {
    pub fn new(config: (DnsCache, Dns)) -> DnsAnswerCache {
        DnsAnswerCache { config, entries: Mutex::new(LruCache::new(DNS_CACHE_ANSWERS, DNS_CACHE_BYTES)) }
    }

    fn entries(&self) -> MutexGuard<'_, DnsCacheEntries> {
        self.entries.locked()
    }

    /// The last answer, with the id and the spelling of this question.
    pub fn get(&self, key: &DnsCacheKey, question: &Question, now: Instant) -> Option<CachedDnsAnswer> {
        let (stored, mut answer) = self.entries().get(key)?.clone();
        let name = question.name.as_slice();
        // The name in the question follows the header. The key ignores its case, so it has the same length.
        answer.get_mut(size_of::<HeaderSection>()..)?.get_mut(..name.len())?.copy_from_slice(name);
        let header = HeaderSection::for_message_slice_mut(&mut answer).header_mut();
        header.set_id(question.id);
        header.set_rd(question.recursion);
        // Only the answer to a prepared query can be fresh, and only with `cache_max_age`.
        match self.config.0.max_age.filter(|_| key.query_client.is_some()) {
            Some(max_age) => (now.since(stored) <= max_age).then_some(CachedDnsAnswer::Fresh(answer)),
            None => Some(CachedDnsAnswer::Stale(answer)),
        }
    }

    /// Replaces an answer, or removes it.
    pub fn set(&self, key: DnsCacheKey, answer: Option<&[u8]>, now: Instant) {
        match answer {
            Some(answer) => drop(self.entries().insert(key, (now, answer.into()), answer.len())),
            None => drop(self.entries().remove(&key)),
        }
    }
}
