//! Config entries and intentions.
//!
//! An intention that cannot be taken over becomes a denial. Leaving it out could allow what it has denied.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::record::Record;
use super::report::Report;
use crate::api::config_entry::{ConfigEntry, SERVICE_INTENTIONS};
use crate::api::decode::says_nothing;
use crate::api::intention::{ANY, DENY, Source};
use crate::api::time::date;
use crate::state::Builder;

#[derive(Default)]
pub struct Entries {
    /// Without their intentions.
    entries: BTreeMap<(String, String), ConfigEntry>,
    /// By destination.
    sources: BTreeMap<String, Vec<Source>>,
    /// The JSON values that all of this holds.
    pub values: u64,
}

impl Entries {
    /// An intention of Consul before 1.9.
    pub fn intention(&mut self, record: &Record, report: &mut Report) {
        let names = ["SourceName", "ID", "Meta", "CreatedAt", "UpdatedAt"];
        self.add_source(&record.text("DestinationName"), record, names, false, report);
    }

    pub fn entry(&mut self, record: &Record, report: &mut Report) -> Result<(), String> {
        let mut content = record.content();
        let kind = String::from_utf8_lossy(Record::read(&mut content)?.content()).into_owned();
        let entry = Record::read(&mut content)?.part("Entry").ok_or("a config entry has no content")?.unwrapped()?;
        let name = entry.text("Name");
        let mut fields = without_empty(entry.json());
        fields.insert("Kind".into(), kind.clone().into());
        if kind == SERVICE_INTENTIONS {
            let names = ["Name", "LegacyID", "LegacyMeta", "LegacyCreateTime", "LegacyUpdateTime"];
            let needs_jwt = fields.contains_key("JWT");
            entry.list("Sources").for_each(|source| self.add_source(&name, &source, names, needs_jwt, report));
            let fields = Map::from_iter(fields.shift_remove_entry("Meta"));
            self.values += values_of(&fields);
            self.entries.insert((kind.clone(), name.clone()), ConfigEntry { kind, name, fields });
            return Ok(());
        }
        self.values += values_of(&fields);
        let read = ConfigEntry::read(fields.into()).map_err(|invalid| invalid.to_string());
        let added = read.map(|entry| drop(self.entries.insert((entry.kind.clone(), entry.name.clone()), entry)));
        report.count("config entries", &|| format!("{kind}/{name}"), added);
        Ok(())
    }

    /// The record has its own names for five fields.
    fn add_source(
        &mut self,
        destination: &str,
        record: &Record,
        names: [&str; 5],
        needs_jwt: bool,
        report: &mut Report,
    ) {
        let [name, id, meta, created, updated] = names;
        let label = || format!("{} => {destination}", record.text(name));
        if ["Peer", "SamenessGroup"].iter().any(|field| !record.bytes(field).is_empty()) {
            return report.count("intentions", &label, Err("their source is a peer".into()));
        }
        let is_default = |field: &&str| ["", "default", ANY].contains(&&*record.text(field));
        if !["SourceNS", "DestinationNS", "Namespace", "Partition"].iter().all(is_default) {
            let label =
                || format!("{}/{}", ["SourceNS", "Namespace"].map(|field| record.text(field)).concat(), label());
            return report.count("intentions", &label, Err("they are for another namespace".into()));
        }
        let time = |field| record.time(field).ok().flatten().map_or(String::new(), |millis| date(millis / 1000));
        let mut fields = without_empty(record.json());
        fields.retain(|field, _| ["Action", "Permissions", "Description"].contains(&&**field));
        fields.extend([
            ("Name".into(), record.text(name).into()),
            ("LegacyID".into(), record.text(id).into()),
            ("LegacyMeta".into(), record.part(meta).map(|meta| meta.json()).unwrap_or_default()),
            ("LegacyCreateTime".into(), time(created).into()),
            ("LegacyUpdateTime".into(), time(updated).into()),
        ]);
        self.values += values_of(&fields);
        let read = |source: Value| {
            let entry = serde_json::json!({"Kind": SERVICE_INTENTIONS, "Name": destination, "Sources": [source]});
            ConfigEntry::read(entry).map(|entry| entry.sources()).map_err(|invalid| invalid.to_string())
        };
        let sources = read(fields.into()).ok().filter(|_| !needs_jwt).map(Ok).unwrap_or_else(|| {
            report.note("intentions deny, because quorate cannot enforce their rules", Some(&label));
            read(serde_json::json!({"Name": record.text(name), "Action": DENY}))
        });
        let own = self.sources.entry(destination.into()).or_default();
        let added = sources.and_then(|new| match new.iter().any(|new| own.iter().any(|old| old.name == new.name)) {
            true => Err("they are there twice".into()),
            false => {
                own.extend(new);
                Ok(())
            }
        });
        report.count("intentions", &label, added);
    }

    pub fn import(mut self, builder: &mut Builder) -> Result<(), String> {
        for (name, sources) in self.sources.into_iter().filter(|(_, sources)| !sources.is_empty()) {
            let known = self.entries.remove(&(SERVICE_INTENTIONS.into(), name.clone()));
            let fields = known.map(|entry| entry.fields).unwrap_or_default();
            let mut entry = ConfigEntry { kind: SERVICE_INTENTIONS.into(), name, fields };
            let stored = entry.set_sources(sources).and_then(|()| builder.config_entry(&entry));
            let all = || if entry.name == ANY { "all services" } else { &entry.name };
            stored.map_err(|why| format!("the intentions of {} cannot be stored: {why}", all()))?;
        }
        let mut others = self.entries.values().filter(|entry| entry.kind != SERVICE_INTENTIONS);
        others.try_for_each(|entry| builder.config_entry(entry))
    }
}

/// Consul writes every field of its version, also those that are unknown here. An empty one says nothing.
fn without_empty(value: Value) -> Map<String, Value> {
    let Value::Object(fields) = value else { return Map::new() };
    let clean = |(name, value): (String, Value)| match (&*name, value) {
        // The user has chosen what is inside these.
        ("Config" | "Meta" | "Subsets", value) if !value.is_null() => Some((name, value)),
        (_, value) if says_nothing(&value) => None,
        (_, Value::Array(list)) if list.iter().all(Value::is_object) => {
            Some((name, list.into_iter().map(without_empty).collect()))
        }
        (_, value @ Value::Object(_)) => Some((name, without_empty(value).into())),
        (_, value) => Some((name, value)),
    };
    fields.into_iter().filter_map(clean).collect()
}

/// The values in an object. A list or an object counts as four, because it has an allocation of its own.
fn values_of(fields: &Map<String, Value>) -> u64 {
    fn count(value: &Value) -> u64 {
        match value {
            Value::Array(list) => 4 + list.iter().map(count).sum::<u64>(),
            Value::Object(fields) => values_of(fields),
            _ => 1,
        }
    }
    4 + fields.values().map(count).sum::<u64>()
}
