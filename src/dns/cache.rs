//! The last DNS answers of a client agent, for `dns_config.use_cache`.
//!
//! Consul keeps its cached nodes and services current, so its users expect no delay from this setting. Here a server
//! answers such names as long as one can, and the cache only when none can. As in Consul, `cache_max_age` is about
//! prepared queries: their answers are reused up to this age, and not beyond it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use domain::base::header::HeaderSection;
use domain::base::iana::{Class, Rtype};

use super::names::{self, Asked};
use super::question::{Question, Way};
use super::settings::Settings;
use crate::config::{Dns, DnsCache};
use crate::limits;
use crate::sync::{Mutex, MutexGuard, PoisonError};
use crate::world::Instant;

pub struct Cache {
    /// The settings that its answers were made with.
    pub config: (DnsCache, Dns),
    entries: Mutex<Entries>,
}

/// Everything but the state and the settings that an answer depends on.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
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

pub enum Cached {
    /// No server needs to be asked.
    Fresh(Vec<u8>),
    /// Good only if no server answers.
    Stale(Vec<u8>),
}

#[derive(Default)]
struct Entries {
    answers: BTreeMap<Arc<Key>, (Instant, Vec<u8>)>,
    by_age: BTreeSet<(Instant, Arc<Key>)>,
    bytes: usize,
}

impl Key {
    pub fn new(question: &Question, settings: &Settings, client: IpAddr, token: &str, generation: u64) -> Key {
        let Question { name, kind, .. } = question;
        let datacenter = names::datacenter(question, settings).unwrap_or_default();
        let asked = settings.zone_of(name).and_then(|zone| names::in_zone(name, &zone, *kind, &datacenter));
        Key {
            name: name.as_slice().to_ascii_lowercase(),
            kind: *kind,
            class: question.class,
            tcp: question.way == Way::Tcp,
            datagram: question.datagram,
            subnet: question.subnet.map(|subnet| (subnet.addr(), subnet.source_prefix_len())),
            token: token.into(),
            query_client: matches!(asked, Some(Asked::Query(_))).then_some(client),
            generation,
        }
    }
}

impl Cache {
    pub fn new(config: (DnsCache, Dns)) -> Cache {
        Cache { config, entries: Mutex::default() }
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The last answer, with the id and the spelling of this question.
    pub fn get(&self, key: &Key, question: &Question, now: Instant) -> Option<Cached> {
        let (stored, mut answer) = self.entries().answers.get(key)?.clone();
        let name = question.name.as_slice();
        answer.get_mut(size_of::<HeaderSection>()..)?.get_mut(..name.len())?.copy_from_slice(name);
        let header = HeaderSection::for_message_slice_mut(&mut answer).header_mut();
        header.set_id(question.id);
        header.set_rd(question.recursion);
        match self.config.0.max_age.filter(|_| key.query_client.is_some()) {
            Some(max_age) => (now.since(stored) <= max_age).then_some(Cached::Fresh(answer)),
            None => Some(Cached::Stale(answer)),
        }
    }

    /// Replaces an answer, or removes it. The oldest answers make room.
    pub fn set(&self, key: Key, answer: Option<&[u8]>, now: Instant) {
        match answer {
            Some(answer) => self.entries().insert(key, answer, now),
            None => self.entries().remove(&key),
        }
    }
}

impl Entries {
    fn insert(&mut self, key: Key, answer: &[u8], now: Instant) {
        self.remove(&key);
        let key = Arc::new(key);
        self.bytes += answer.len();
        self.by_age.insert((now, key.clone()));
        self.answers.insert(key, (now, answer.into()));
        while (self.answers.len() > limits::DNS_CACHE_ANSWERS || self.bytes > limits::DNS_CACHE_BYTES)
            && let Some((_, oldest)) = self.by_age.pop_first()
        {
            self.remove(&oldest);
        }
    }

    fn remove(&mut self, key: &Key) {
        if let Some((key, (stored, answer))) = self.answers.remove_entry(key) {
            self.bytes -= answer.len();
            self.by_age.remove(&(stored, key));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: usize) -> Key {
        let (name, kind, class, token) = (number.to_be_bytes().into(), Rtype::A, Class::IN, String::new());
        Key { name, kind, class, tcp: false, datagram: None, subnet: None, token, query_client: None, generation: 0 }
    }

    #[test]
    fn the_oldest_answers_make_room() {
        for (size, capacity) in [(1, limits::DNS_CACHE_ANSWERS), (limits::DNS_CACHE_BYTES / 8, 8)] {
            let mut entries = Entries::default();
            for (time, number) in (0..capacity).chain([0, capacity]).enumerate() {
                entries.insert(key(number), &vec![0; size], Instant(time as u64));
            }
            assert_eq!((entries.answers.len(), entries.by_age.len()), (capacity, capacity));
            assert_eq!([0, 1].map(|number| entries.answers.contains_key(&key(number))), [true, false]);
        }
    }
}
