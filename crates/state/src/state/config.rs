//! Config entries, by kind and name. The intentions of a destination are one of them.
//!
//! The proposer has checked an entry alone. The state checks what entries need of each other, so that two writes at the
//! same time cannot break it. Names are compared exactly, as in certificates and in the rules of policies.
//!
//! Start at [`ConfigChange`].

mod parsed;
#[cfg(test)]
mod tests;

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
use crate::api::intention::{ALLOW, ANY, Source};
use crate::codec::stored;
use crate::limits::{MAX_CONFIG_ENTRY, MAX_NAME};

pub use parsed::{IntentionRef, ParsedConfigEntry};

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
    /// How many mentions of an id are not its first. No change adds one, but an entry that was copied can.
    repeated_ids: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum ConfigEntryReference {
    IntentionId(Key),
    /// The source of an intention.
    Source(Key),
    /// The service of a requirement.
    Required(Key),
}

/// The mentions of an entry, if it had only these of its intentions.
fn mentions_of<'a>(
    entry: &ParsedConfigEntry,
    intentions: impl IntoIterator<Item = IntentionRef<'a>>,
) -> BTreeSet<ConfigEntryReference> {
    let mut mentions = BTreeSet::new();
    if entry.kind() == SERVICE_INTENTIONS {
        for intention in intentions {
            mentions.insert(ConfigEntryReference::Source(intention.source_name.as_str().into()));
            if !intention.id.is_empty() {
                mentions.insert(ConfigEntryReference::IntentionId(intention.id.as_str().into()));
            }
        }
    }
    for Requirement::Http { service } | Requirement::Subset { service, .. } in entry.requirements() {
        mentions.insert(ConfigEntryReference::Required(service.as_str().into()));
    }
    mentions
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
        for entry in before.of_kind(SERVICE_INTENTIONS).chain(other.of_kind(SERVICE_INTENTIONS)) {
            self.take_entry_of(other, SERVICE_INTENTIONS, entry.name());
            let requirements = other.requirements.get(&key(SERVICE_INTENTIONS, entry.name()));
            for (kind, name) in [(SERVICE_DEFAULTS, entry.name()), (PROXY_DEFAULTS, GLOBAL)] {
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
        self.parsed.range(key(kind, "")..).map(|(_, parsed)| &**parsed).take_while(move |entry| entry.kind() == kind)
    }

    /// All intentions, by destination.
    pub fn intentions(&self) -> impl Iterator<Item = IntentionRef<'_>> {
        self.of_kind(SERVICE_INTENTIONS).flat_map(|parsed| parsed.intentions())
    }

    /// The intentions that apply to connections to a service. Consul ignores the case of a destination, so the denials
    /// for other spellings are among them.
    pub fn intentions_to<'a>(&'a self, service: &'a str) -> impl Iterator<Item = IntentionRef<'a>> {
        let names = [service].into_iter().chain((service != ANY).then_some(ANY));
        let of = |name: &str| self.get(SERVICE_INTENTIONS, name).into_iter().flat_map(|parsed| parsed.intentions());
        let lower = service.to_ascii_lowercase();
        let alike = self.spellings.range((lower.clone(), String::new())..).take_while(move |(to, _)| *to == lower);
        let others = alike.filter(move |(_, name)| name != service).flat_map(move |(_, name)| of(name));
        names.flat_map(of).chain(others.filter(|intention| intention.action != ALLOW))
    }

    /// The intentions that apply to connections from a service, by destination.
    pub fn intentions_from<'a>(&'a self, service: &'a str) -> impl Iterator<Item = IntentionRef<'a>> {
        let sources = [service, ANY];
        let candidates = self.intentions_mentioning(&sources.map(|name| ConfigEntryReference::Source(name.into())));
        candidates.filter(move |intention| sources.contains(&&*intention.source_name))
    }

    pub fn intention_by_id(&self, id: &str) -> Option<IntentionRef<'_>> {
        self.intentions_mentioning(&[ConfigEntryReference::IntentionId(id.into())]).find(|intention| intention.id == id)
    }

    /// All intentions of the entries that have one of these mentions.
    fn intentions_mentioning(
        &self,
        mentions: &[ConfigEntryReference],
    ) -> impl Iterator<Item = IntentionRef<'_>> + use<'_> {
        let keys = BTreeSet::from_iter(mentions.iter().flat_map(|mention| self.mentions.group(mention.clone())));
        keys.into_iter().filter_map(|key| self.parsed.get(key)).flat_map(|parsed| parsed.intentions())
    }

    /// Replaces or removes the parsed form of an entry, with its mentions and its requirements.
    fn set_parsed(&mut self, key: &Key, parsed: Option<ParsedConfigEntry>) {
        let old = self.parsed.get(key).map(|old| mentions_of(old, old.intentions())).unwrap_or_default();
        let new = parsed.as_ref().map(|new| mentions_of(new, new.intentions())).unwrap_or_default();
        self.replace_mentions(key, &old, &new);
        self.set_parsed_without_mentions(key, parsed);
    }

    fn set_parsed_without_mentions(&mut self, key: &Key, parsed: Option<ParsedConfigEntry>) {
        match parsed.as_ref().map(ParsedConfigEntry::requirements).unwrap_or_default() {
            none if none.is_empty() => self.requirements.remove(key),
            requirements => self.requirements.insert(key.clone(), requirements),
        };
        match parsed {
            Some(parsed) => self.parsed.insert(key.clone(), Arc::new(parsed)),
            None => self.parsed.remove(key),
        };
    }

    fn replace_mentions(
        &mut self,
        key: &Key,
        old: &BTreeSet<ConfigEntryReference>,
        new: &BTreeSet<ConfigEntryReference>,
    ) {
        for mention in old.difference(new) {
            self.mentions.remove(&(mention.clone(), key.clone()));
            self.repeated_ids -= usize::from(self.is_used_id(mention));
        }
        for mention in new.difference(old) {
            self.repeated_ids += usize::from(self.is_used_id(mention));
            self.mentions.insert((mention.clone(), key.clone()));
        }
    }

    fn is_used_id(&self, mention: &ConfigEntryReference) -> bool {
        matches!(mention, ConfigEntryReference::IntentionId(_)) && self.mentions.group(mention.clone()).next().is_some()
    }

    pub(super) fn load(&mut self, key: Key, row: ConfigRow) {
        let StoredConfigEntry { kind, name, .. } = &row.entry;
        self.spellings.extend((kind == SERVICE_INTENTIONS).then(|| (name.to_ascii_lowercase(), name.clone())));
        self.set_parsed(&key, Some(ParsedConfigEntry::new(&row.entry, (row.create_index, row.modify_index))));
        self.rows.insert(key, row);
    }

    /// The caller undoes a change that is refused.
    pub(super) fn change(&mut self, change: &ConfigChange, step: &mut CommandExecution<'_>) -> Result<bool> {
        if let ConfigChange::Intention { destination, old, new } = change
            && self.edit_intention(destination, old.as_ref(), new.as_deref(), step).is_some()
        {
            return self.check_requirements(SERVICE_INTENTIONS, destination).map(|()| true);
        }
        self.change_whole_entry(change, step)
    }

    /// A shortcut for [`ConfigTable::replace_intention`] and [`ConfigTable::check_ids`] that parses only the new
    /// intention. It changes nothing and returns `None` if they might refuse, or would create or remove the entry.
    fn edit_intention(
        &mut self,
        destination: &str,
        old: Option<&IntentionSelector>,
        new: Option<&str>,
        step: &mut CommandExecution<'_>,
    ) -> Option<()> {
        let key = key(SERVICE_INTENTIONS, destination);
        let (before, row) = (self.parsed.get(&key)?.clone(), self.rows.get(key.as_bytes())?.clone());
        let removed = old.and_then(|selector| before.intention(selector));
        if removed.is_none() && matches!(old, Some(IntentionSelector::Id(_))) {
            return None;
        }
        let new = match new {
            Some(source) => Some(before.with_only(source)?),
            None => None,
        };
        let position = removed.map(IntentionRef::position);
        let (after, fields) = before.edit(&row.entry.fields, position, new.as_ref(), step.revision)?;

        // The entry must fit, and no other may have one of its ids.
        let old_mentions = mentions_of(&before, removed);
        let new_mentions = mentions_of(&after, new.iter().flat_map(ParsedConfigEntry::intentions));
        let takes_id = new_mentions.difference(&old_mentions).any(|mention| self.is_used_id(mention));
        if takes_id || self.repeated_ids > 0 || destination.len() > MAX_NAME || fields.len() > MAX_CONFIG_ENTRY {
            return None;
        }

        if fields != row.entry.fields {
            let entry = StoredConfigEntry { kind: SERVICE_INTENTIONS.into(), name: destination.into(), fields };
            self.touch_written(&entry, step);
            self.replace_mentions(&key, &old_mentions, &new_mentions);
            self.set_parsed_without_mentions(&key, Some(after));
            self.rows.insert(key, ConfigRow { entry, create_index: row.create_index, modify_index: step.revision });
        }
        Some(())
    }

    fn change_whole_entry(&mut self, change: &ConfigChange, step: &mut CommandExecution<'_>) -> Result<bool> {
        let (kind, name) = change.target();
        let index = self.get(kind, name).map_or(0, |parsed| parsed.indexes().1);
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
        let stored = self.get(kind, name).into_iter().flat_map(|parsed| parsed.intentions());
        let stored = Vec::from_iter(stored.filter(|intention| !intention.id.is_empty()));
        let ids = BTreeSet::from_iter(stored.iter().map(|intention| intention.id.as_str()));
        let mentions = Vec::from_iter(ids.iter().map(|id| ConfigEntryReference::IntentionId((*id).into())));
        let with_these_ids = self.intentions_mentioning(&mentions).filter(|other| ids.contains(other.id.as_str()));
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
            self.touch_written(entry, step);
            self.load(key, ConfigRow { entry: entry.clone(), create_index, modify_index: step.revision });
        }
        Ok(())
    }

    /// Call it before the entry is stored.
    fn touch_written(&self, entry: &StoredConfigEntry, step: &mut CommandExecution<'_>) {
        if entry.kind == SERVICE_INTENTIONS {
            // The first intentions can change the default of all destinations.
            step.touch(WatchSubject::Intention, node_key(if self.spellings.is_empty() { ANY } else { &entry.name }));
        }
        step.touch(WatchSubject::Config, key(&entry.kind, &entry.name));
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
        let stored = self.get(SERVICE_INTENTIONS, destination);
        let fields = stored.map(|stored| stored.entry().into_owned().fields).unwrap_or_default();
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
                let has =
                    self.get(SERVICE_RESOLVER, service).is_some_and(|resolver| resolver.entry().has_subset(subset));
                (!has).then(|| Unmet::Subset { service: service.clone(), subset: subset.clone() })
            }
        }
    }

    fn protocol(&self, service: &str) -> &str {
        let of = |kind, name| self.get(kind, name).and_then(ParsedConfigEntry::protocol);
        of(SERVICE_DEFAULTS, service).or_else(|| of(PROXY_DEFAULTS, GLOBAL)).unwrap_or("tcp")
    }
}
