//! Config entries, by kind and name. The intentions of a destination are one of them.
//!
//! The proposer has checked an entry alone. The state checks what entries need of each other, so that two writes at the
//! same time cannot break it. Names are compared exactly, as in certificates and in the rules of policies.
//!
//! Start at [`ConfigChange`].

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::catalog::node_key;
use super::footprint::CollectionFootprint;
use super::index::{OrdMap, OrdSet};
use super::refusal::{Refusal, Result, Unmet};
use super::table::{self, Table, TableRow};
use super::{CommandExecution, Key, WatchSubject};
use crate::api::config_entry::{
    ConfigEntry, GLOBAL, PROXY_DEFAULTS, Requirement, SERVICE_DEFAULTS, SERVICE_INTENTIONS, SERVICE_RESOLVER, is_http,
};
use crate::api::intention::{ALLOW, ANY, Intention, Source};
use crate::codec::stored;
use crate::limits::{MAX_CONFIG_ENTRY, MAX_NAME};

/// An entry as it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredConfigEntry {
    pub kind: String,
    pub name: String,
    /// [`ConfigEntry::fields`] in JSON.
    pub fields: String,
}

impl From<&ConfigEntry> for StoredConfigEntry {
    fn from(ConfigEntry { kind, name, fields }: &ConfigEntry) -> Self {
        let fields = serde_json::to_string(fields).expect("JSON can be written as JSON");
        StoredConfigEntry { kind: kind.clone(), name: name.clone(), fields }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ConfigRow {
    pub entry: StoredConfigEntry,
    pub create_index: u64,
    pub modify_index: u64,
}

stored!(ConfigRow, "config entry", version 1);

impl TableRow for ConfigRow {
    const TABLE: u8 = table::id::CONFIG_ENTRIES;

    fn overhead(&self) -> u64 {
        self.entry.overhead()
    }
}

/// Add new changes at the end. The reply is `false` if `cas` does not hold, or if the intention with the id is gone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigChange {
    Set {
        entry: StoredConfigEntry,
        /// 0 writes only a new entry. N writes only if its ModifyIndex is N.
        cas: Option<u64>,
    },
    Delete {
        kind: String,
        name: String,
        cas: Option<u64>,
    },
    /// Changes one intention of a destination. The entry comes with its first intention, and goes with its last.
    Intention {
        destination: String,
        /// The intention to remove. `None` only adds one.
        old: Option<IntentionSelector>,
        /// The [`Source`] to add, in JSON.
        new: Option<String>,
    },
}

/// Selects one of the intentions of a destination.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum IntentionSelector {
    /// It need not exist.
    Source(String),
    Id(String),
}

impl ConfigChange {
    /// The kind and the name of the entry.
    pub fn target(&self) -> (&str, &str) {
        match self {
            ConfigChange::Set { entry: StoredConfigEntry { kind, name, .. }, .. }
            | ConfigChange::Delete { kind, name, .. } => (kind, name),
            ConfigChange::Intention { destination, .. } => (SERVICE_INTENTIONS, destination),
        }
    }
}

/// An entry as reads need it.
#[derive(Debug, PartialEq)]
pub struct ParsedConfigEntry {
    pub entry: ConfigEntry,
    /// The revisions that have created it and changed it last.
    pub indexes: (u64, u64),
    /// By precedence.
    pub intentions: Vec<Intention>,
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct ConfigTable {
    pub(super) rows: Table<ConfigRow>,
    /// Derived from the rows like the next, not stored.
    parsed: OrdMap<Key, Arc<ParsedConfigEntry>>,
    /// Only of the entries that have any.
    requirements: OrdMap<Key, Vec<Requirement>>,
    /// The destinations that have intentions, after their names in lower case.
    spellings: OrdSet<(String, String)>,
    /// The keys of the entries, by what they mention.
    mentions: OrdSet<(ConfigEntryReference, Key)>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum ConfigEntryReference {
    IntentionId(Key),
    /// The source of an intention.
    Source(Key),
    /// The service of a requirement.
    Required(Key),
}

impl ParsedConfigEntry {
    fn mentions(&self) -> BTreeSet<ConfigEntryReference> {
        let mut mentions = BTreeSet::new();
        for Intention { id, source_name, .. } in
            self.intentions.iter().filter(|_| self.entry.kind == SERVICE_INTENTIONS)
        {
            mentions.insert(ConfigEntryReference::Source(source_name.as_str().into()));
            mentions.extend((!id.is_empty()).then(|| ConfigEntryReference::IntentionId(id.as_str().into())));
        }
        for Requirement::Http { service } | Requirement::Subset { service, .. } in self.entry.requirements() {
            mentions.insert(ConfigEntryReference::Required(service.as_str().into()));
        }
        mentions
    }
}

/// The key of an entry. With an empty name it is the prefix of all entries of the kind.
pub fn key(kind: &str, name: &str) -> Key {
    Key::from(&*format!("{kind}\0{name}"))
}

impl ConfigTable {
    pub fn is_empty(&self) -> bool {
        self.parsed.is_empty()
    }

    /// Replaces the intentions with those of another table. Their destinations keep a protocol that they need.
    pub(super) fn take_intentions_of(&mut self, other: &ConfigTable) {
        let before = self.clone();
        for ParsedConfigEntry { entry, .. } in
            before.of_kind(SERVICE_INTENTIONS).chain(other.of_kind(SERVICE_INTENTIONS))
        {
            self.take_entry_of(other, SERVICE_INTENTIONS, &entry.name);
            let requirements = other.requirements.get(&key(SERVICE_INTENTIONS, &entry.name));
            for (kind, name) in [(SERVICE_DEFAULTS, &*entry.name), (PROXY_DEFAULTS, GLOBAL)] {
                if requirements.into_iter().flatten().any(|requirement| self.unmet(requirement).is_some()) {
                    self.take_entry_of(other, kind, name);
                }
            }
        }
    }

    fn take_entry_of(&mut self, other: &ConfigTable, kind: &str, name: &str) {
        self.unload(kind, name);
        let key = key(kind, name);
        if let Some(row) = other.rows.get(key.as_bytes()) {
            self.load(key, ConfigRow::clone(row));
        }
    }

    pub fn get(&self, kind: &str, name: &str) -> Option<&ParsedConfigEntry> {
        self.parsed.get(&key(kind, name)).map(|parsed| &**parsed)
    }

    /// By name.
    pub fn of_kind<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a ParsedConfigEntry> {
        self.parsed
            .range(key(kind, "")..)
            .map(|(_, parsed)| &**parsed)
            .take_while(move |entry| entry.entry.kind == kind)
    }

    /// All intentions, by destination.
    pub fn intentions(&self) -> impl Iterator<Item = &Intention> {
        self.of_kind(SERVICE_INTENTIONS).flat_map(|parsed| &parsed.intentions)
    }

    /// The intentions that apply to connections to a service. Consul ignores the case of a destination, so the denials
    /// for other spellings are among them.
    pub fn intentions_to<'a>(&'a self, service: &'a str) -> impl Iterator<Item = &'a Intention> {
        let names = [service].into_iter().chain((service != ANY).then_some(ANY));
        let of = |name: &str| self.get(SERVICE_INTENTIONS, name).into_iter().flat_map(|parsed| &parsed.intentions);
        let lower = service.to_ascii_lowercase();
        let alike = self.spellings.range((lower.clone(), String::new())..).take_while(move |(to, _)| *to == lower);
        let others = alike.filter(move |(_, name)| name != service).flat_map(move |(_, name)| of(name));
        names.flat_map(of).chain(others.filter(|intention| intention.action != ALLOW))
    }

    /// The intentions that apply to connections from a service, by destination.
    pub fn intentions_from<'a>(&'a self, service: &'a str) -> impl Iterator<Item = &'a Intention> {
        let sources = [service, ANY];
        let candidates = self.intentions_mentioning(&sources.map(|name| ConfigEntryReference::Source(name.into())));
        candidates.filter(move |intention| sources.contains(&&*intention.source_name))
    }

    pub fn intention_by_id(&self, id: &str) -> Option<&Intention> {
        self.intentions_mentioning(&[ConfigEntryReference::IntentionId(id.into())]).find(|intention| intention.id == id)
    }

    /// All intentions of the entries that have one of these mentions.
    fn intentions_mentioning(&self, mentions: &[ConfigEntryReference]) -> impl Iterator<Item = &Intention> + use<'_> {
        let keys = BTreeSet::from_iter(mentions.iter().flat_map(|mention| self.mentions.group(mention.clone())));
        keys.into_iter().filter_map(|key| self.parsed.get(key)).flat_map(|parsed| &parsed.intentions)
    }

    /// Replaces or removes the parsed form of an entry, with its mentions.
    fn set_parsed(&mut self, key: &Key, parsed: Option<ParsedConfigEntry>) {
        let new = parsed.as_ref().map(ParsedConfigEntry::mentions).unwrap_or_default();
        let old = match parsed {
            Some(parsed) => self.parsed.insert(key.clone(), Arc::new(parsed)),
            None => self.parsed.remove(key),
        };
        let old = old.map(|old| old.mentions()).unwrap_or_default();
        old.difference(&new).for_each(|mention| drop(self.mentions.remove(&(mention.clone(), key.clone()))));
        self.mentions.extend(new.difference(&old).map(|mention| (mention.clone(), key.clone())));
    }

    pub(super) fn load(&mut self, key: Key, row: ConfigRow) {
        let StoredConfigEntry { kind, name, fields } = row.entry.clone();
        // `put` has checked the text.
        let entry = ConfigEntry { kind, name, fields: serde_json::from_str(&fields).unwrap_or_default() };
        let indexes = (row.create_index, row.modify_index);
        let intentions = entry.sources().iter().map(|source| source.towards(&entry.name, indexes)).collect();
        match entry.requirements() {
            none if none.is_empty() => self.requirements.remove(&key),
            requirements => self.requirements.insert(key.clone(), requirements),
        };
        self.spellings
            .extend((entry.kind == SERVICE_INTENTIONS).then(|| (entry.name.to_ascii_lowercase(), entry.name.clone())));
        self.set_parsed(&key, Some(ParsedConfigEntry { entry, indexes, intentions }));
        self.rows.insert(key, row);
    }

    /// The caller undoes a change that is refused.
    pub(super) fn change(&mut self, change: &ConfigChange, step: &mut CommandExecution<'_>) -> Result<bool> {
        let (kind, name) = change.target();
        let index = self.get(kind, name).map_or(0, |parsed| parsed.indexes.1);
        match change {
            ConfigChange::Set { cas: Some(cas), .. } | ConfigChange::Delete { cas: Some(cas), .. } if *cas != index => {
                return Ok(false);
            }
            ConfigChange::Set { entry, .. } => self.put(entry, step)?,
            ConfigChange::Delete { .. } => self.remove(kind, name, step),
            ConfigChange::Intention { old, new, .. } => {
                if !self.replace_intention(name, old.as_ref(), new.as_deref(), step)? {
                    return Ok(false);
                }
            }
        }
        self.check_ids(kind, name)?;
        self.check_requirements(kind, name).map(|()| true)
    }

    /// Otherwise the owner of one destination could catch the requests for an intention of another.
    fn check_ids(&self, kind: &str, name: &str) -> Result<()> {
        let stored = self.get(kind, name).into_iter().flat_map(|parsed| &parsed.intentions);
        let stored = Vec::from_iter(stored.map(|intention| &intention.id).filter(|id| !id.is_empty()));
        let ids = BTreeSet::from_iter(&stored);
        let mentions = Vec::from_iter(stored.iter().map(|id| ConfigEntryReference::IntentionId(id.as_str().into())));
        let with_these_ids = self.intentions_mentioning(&mentions).filter(|other| ids.contains(&&other.id));
        match ids.len() == stored.len() && with_these_ids.count() == stored.len() {
            true => Ok(()),
            false => Err(Refusal::IntentionIdTaken),
        }
    }

    /// Stores an entry, whatever it needs of others.
    pub(super) fn put(&mut self, entry: &StoredConfigEntry, step: &mut CommandExecution<'_>) -> Result<()> {
        if entry.name.len().max(entry.kind.len()) > MAX_NAME || entry.fields.len() > MAX_CONFIG_ENTRY {
            return Err(Refusal::ConfigEntryTooLarge);
        }
        if serde_json::from_str::<serde_json::Map<_, _>>(&entry.fields).is_err() {
            return Err(Refusal::MalformedConfigEntry);
        }
        let key = key(&entry.kind, &entry.name);
        let old = self.rows.get(key.as_bytes());
        if old.is_none_or(|old| old.entry != *entry) {
            let create_index = old.map_or(step.revision, |old| old.create_index);
            if entry.kind == SERVICE_INTENTIONS {
                // The first intentions can change the default of all destinations.
                step.touch(
                    WatchSubject::Intention,
                    node_key(if self.spellings.is_empty() { ANY } else { &entry.name }),
                );
            }
            self.load(key.clone(), ConfigRow { entry: entry.clone(), create_index, modify_index: step.revision });
            step.touch(WatchSubject::Config, key);
        }
        Ok(())
    }

    pub(super) fn remove(&mut self, kind: &str, name: &str, step: &mut CommandExecution<'_>) {
        if self.unload(kind, name) {
            if kind == SERVICE_INTENTIONS {
                step.touch(WatchSubject::Intention, node_key(name));
            }
            step.touch(WatchSubject::Config, key(kind, name));
        }
    }

    /// Returns whether the entry existed.
    fn unload(&mut self, kind: &str, name: &str) -> bool {
        let key = key(kind, name);
        if self.rows.remove(key.as_bytes()).is_none() {
            return false;
        }
        self.set_parsed(&key, None);
        self.requirements.remove(&key);
        if kind == SERVICE_INTENTIONS {
            self.spellings.remove(&(name.to_ascii_lowercase(), name.into()));
        }
        true
    }

    fn replace_intention(
        &mut self,
        destination: &str,
        old: Option<&IntentionSelector>,
        new: Option<&str>,
        step: &mut CommandExecution<'_>,
    ) -> Result<bool> {
        let fields =
            self.get(SERVICE_INTENTIONS, destination).map(|stored| stored.entry.fields.clone()).unwrap_or_default();
        let mut entry = ConfigEntry { kind: SERVICE_INTENTIONS.into(), name: destination.into(), fields };
        let mut sources = entry.sources();
        let position = sources.iter().position(|source| match old {
            Some(IntentionSelector::Source(name)) => source.name == *name,
            Some(IntentionSelector::Id(id)) => source.legacy_id == *id,
            None => false,
        });
        if position.is_none() && matches!(old, Some(IntentionSelector::Id(_))) {
            return Ok(false);
        }
        let new = new.map(serde_json::from_str::<Source>).transpose();
        let new = new.map_err(|_| Refusal::MalformedIntention)?;
        sources.splice(position.map_or(sources.len()..sources.len(), |position| position..position + 1), new);
        if sources.is_empty() {
            self.remove(SERVICE_INTENTIONS, destination, step);
        } else {
            entry.replace_sources(sources).map_err(|reason| Refusal::InvalidIntentions { reason })?;
            self.put(&(&entry).into(), step)?;
        }
        Ok(true)
    }

    /// Checks what a change of this entry can have broken.
    fn check_requirements(&self, kind: &str, name: &str) -> Result<()> {
        let changed = key(kind, name);
        let dependents: BTreeSet<&Key> = match kind {
            PROXY_DEFAULTS => self.requirements.keys().collect(),
            _ => self.mentions.group(ConfigEntryReference::Required(name.into())).chain([&changed]).collect(),
        };
        for dependent in dependents {
            let Some(requirements) = self.requirements.get(dependent) else { continue };
            let is_affected = |requirement: &&Requirement| match requirement {
                _ if *dependent == changed => true,
                Requirement::Http { service } => kind == PROXY_DEFAULTS || (kind, name) == (SERVICE_DEFAULTS, service),
                Requirement::Subset { service, .. } => (kind, name) == (SERVICE_RESOLVER, service),
            };
            let broken = requirements.iter().filter(is_affected).find_map(|requirement| self.unmet(requirement));
            if let Some(reason) = broken {
                return Err(Refusal::UnmetRequirement { entry: dependent.clone(), reason });
            }
        }
        Ok(())
    }

    /// Why the entries do not meet a requirement.
    pub(crate) fn unmet(&self, requirement: &Requirement) -> Option<Unmet> {
        match requirement {
            Requirement::Http { service } => {
                let protocol = self.protocol(service);
                (!is_http(protocol)).then(|| Unmet::Http { service: service.clone(), protocol: protocol.into() })
            }
            Requirement::Subset { service, subset } => {
                let has = self.get(SERVICE_RESOLVER, service).is_some_and(|resolver| resolver.entry.has_subset(subset));
                (!has).then(|| Unmet::Subset { service: service.clone(), subset: subset.clone() })
            }
        }
    }

    fn protocol(&self, service: &str) -> &str {
        let of = |kind, name| self.get(kind, name).and_then(|parsed| parsed.entry.protocol());
        of(SERVICE_DEFAULTS, service).or_else(|| of(PROXY_DEFAULTS, GLOBAL)).unwrap_or("tcp")
    }
}
