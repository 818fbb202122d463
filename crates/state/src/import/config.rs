//! Config entries and intentions.
//!
//! An intention that cannot be taken over becomes a denial. Leaving it out could allow what it has denied. Other
//! entries lose the settings that quorate lacks, and are left out if others do not meet their requirements.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::fields::{INTENTION, INTENTIONS};
use super::record::ConsulRecord;
use super::report::ImportReport;
use crate::api::config_entry::{
    ConfigEntry, Invalid, Requirement, SERVICE_INTENTIONS, SERVICE_RESOLVER, SERVICE_ROUTER, SERVICE_SPLITTER,
    check_kind,
};
use crate::api::decode::says_nothing;
use crate::api::intention::{ANY, DENY, Source};
use crate::api::time::date;
use crate::state::ImportedStateBuilder;

const DENIED: &str = "intentions deny, because quorate cannot enforce their rules";
const REPLACED: &str = "intentions replace one with the same names and a lower precedence";

#[derive(Default)]
pub struct ImportedConfigEntries {
    /// Without their intentions.
    entries: BTreeMap<(String, String), ConfigEntry>,
    /// By destination.
    sources: BTreeMap<String, Vec<Source>>,
    /// By destination and source. With the namespaces `*` and `default`, two intentions can have the same names.
    precedences: BTreeMap<(String, String), u64>,
    /// The JSON values that all of this holds.
    pub values: u64,
}

impl ImportedConfigEntries {
    /// An intention of Consul before 1.9.
    pub fn intention(&mut self, record: &ConsulRecord, report: &mut ImportReport) {
        let names = ["SourceName", "ID", "Meta", "CreatedAt", "UpdatedAt"];
        self.add_source(&record.text("DestinationName"), record, names, false, report);
    }

    pub fn entry(&mut self, record: &ConsulRecord, report: &mut ImportReport) -> Result<(), String> {
        let mut content = record.content();
        let kind = String::from_utf8_lossy(ConsulRecord::read(&mut content)?.content()).into_owned();
        let entry =
            ConsulRecord::read(&mut content)?.part("Entry").ok_or("a config entry has no content")?.unwrapped()?;
        let name = entry.text("Name");
        let mut fields = without_empty(entry.json());
        fields.insert("Kind".into(), kind.clone().into());
        if kind == SERVICE_INTENTIONS {
            let names = ["Name", "LegacyID", "LegacyMeta", "LegacyCreateTime", "LegacyUpdateTime"];
            let needs_jwt = fields.contains_key("JWT");
            INTENTIONS.report(&entry, "config entries", &|| format!("{kind}/{name}"), report);
            entry.list("Sources").for_each(|source| self.add_source(&name, &source, names, needs_jwt, report));
            let fields = Map::from_iter(fields.shift_remove_entry("Meta"));
            self.values += values_of(&fields);
            self.entries.insert((kind.clone(), name.clone()), ConfigEntry { kind, name, fields });
            return Ok(());
        }
        self.values += values_of(&fields);
        let label = || format!("{kind}/{name}");
        match read_supported(&kind, fields) {
            Ok((entry, lost)) => {
                lost.iter()
                    .for_each(|reason| report.note(&format!("config entries lose a setting: {reason}"), Some(&label)));
                self.entries.insert((entry.kind.clone(), entry.name.clone()), entry);
            }
            Err(invalid) => report.count("config entries", &label, Err(invalid.to_string())),
        }
        Ok(())
    }

    /// The record has its own names for five fields.
    fn add_source(
        &mut self,
        destination: &str,
        record: &ConsulRecord,
        names: [&str; 5],
        needs_jwt: bool,
        report: &mut ImportReport,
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
            report.note(DENIED, Some(&label));
            read(serde_json::json!({"Name": record.text(name), "Action": DENY}))
        });
        let of_destination = self.sources.entry(destination.into()).or_default();
        let precedence = record.number("Precedence");
        let highest = self.precedences.entry((destination.into(), record.text(name))).or_insert(precedence);
        if precedence > *highest && sources.is_ok() {
            *highest = precedence;
            of_destination.retain(|old| old.name != record.text(name));
            report.note(REPLACED, Some(&label));
        }
        let added =
            sources.and_then(|new| match new.iter().any(|new| of_destination.iter().any(|old| old.name == new.name)) {
                true => Err("they are there twice".into()),
                false => {
                    if new.iter().any(|source| !source.permissions.is_empty()) {
                        report.note(DENIED, Some(&label));
                    }
                    of_destination.extend(new);
                    Ok(())
                }
            });
        report.record("intentions", (record, &INTENTION), &label, added);
    }

    pub fn import(self, builder: &mut ImportedStateBuilder, report: &mut ImportReport) -> Result<(), String> {
        let (mut intentions, others): (BTreeMap<_, _>, BTreeMap<_, _>) =
            self.entries.into_iter().partition(|((kind, _), _)| kind == SERVICE_INTENTIONS);
        import_entries(&Vec::from_iter(others.into_values()), builder, report);
        for (name, sources) in self.sources.into_iter().filter(|(_, sources)| !sources.is_empty()) {
            let known = intentions.remove(&(SERVICE_INTENTIONS.into(), name.clone()));
            let fields = known.map(|entry| entry.fields).unwrap_or_default();
            let all = if name == ANY { "all services".into() } else { name.clone() };
            import_intentions(ConfigEntry { kind: SERVICE_INTENTIONS.into(), name, fields }, sources, builder, report).map_err(|reason| {
                format!("the intentions of {all} cannot be stored: {reason}. Delete some in Consul, and save another snapshot")
            })?;
        }
        Ok(())
    }
}

/// Reads an entry without the fields that quorate lacks, and says why it has left them out.
fn read_supported(kind: &str, mut fields: Map<String, Value>) -> Result<(ConfigEntry, Vec<String>), Invalid> {
    check_kind(kind)?;
    let (whole, mut lost) = (ConfigEntry::read(fields.clone().into()), Vec::new());
    // These have only one field.
    if whole.is_ok() || [SERVICE_ROUTER, SERVICE_SPLITTER].contains(&kind) {
        return whole.map(|entry| (entry, lost));
    }
    fields.retain(|name, value| {
        let alone = Map::from_iter([("Kind".into(), kind.into()), (name.clone(), value.clone())]);
        let Err(Invalid::Malformed(reason) | Invalid::Unsupported(reason)) = ConfigEntry::read(alone.into()) else {
            return true;
        };
        lost.push(format!("{name} ({reason})"));
        false
    });
    Ok((ConfigEntry::read(fields.into())?, lost))
}

/// An entry with an unmet requirement would make later writes of other entries fail.
fn import_entries(entries: &[ConfigEntry], builder: &mut ImportedStateBuilder, report: &mut ImportReport) {
    let mut outcomes = Vec::from_iter(entries.iter().map(|entry| builder.config_entry(entry)));
    // The entries that need a subset of each service.
    let mut dependents: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    let mut broken = Vec::new();
    for (position, entry) in entries.iter().enumerate() {
        for requirement in entry.requirements() {
            if let Requirement::Subset { service, .. } = &requirement {
                dependents.entry(service.clone()).or_default().push(position);
            }
            broken.extend(builder.state().config().unmet(&requirement).map(|reason| (position, reason.to_string())));
        }
    }
    while let Some((position, reason)) = broken.pop() {
        let ConfigEntry { kind, name, .. } = &entries[position];
        if outcomes[position].is_ok() {
            outcomes[position] = Err(reason);
            builder.remove_config_entry(kind, name);
        }
        if kind == SERVICE_RESOLVER {
            let reason = format!("they need the resolver of {name:?}");
            broken.extend(dependents.remove(name).into_iter().flatten().map(|position| (position, reason.clone())));
        }
    }
    for (ConfigEntry { kind, name, .. }, outcome) in entries.iter().zip(outcomes) {
        let label = || format!("{kind}/{name}");
        if outcome.is_ok() && [SERVICE_RESOLVER, SERVICE_ROUTER, SERVICE_SPLITTER].contains(&&**kind) {
            report.note(
                "config entries are only stored: the proxy has no subsets, redirects, splits or routes",
                Some(&label),
            );
        }
        report.count("config entries", &label, outcome);
    }
}

/// Stores the intentions of one destination.
fn import_intentions(
    mut entry: ConfigEntry,
    mut sources: Vec<Source>,
    builder: &mut ImportedStateBuilder,
    report: &mut ImportReport,
) -> Result<(), String> {
    let name = entry.name.clone();
    let has_permissions = |source: &Source| !source.permissions.is_empty();
    let lacks_http = builder.state().config().unmet(&Requirement::Http { service: name.clone() }).is_some();
    for source in sources.iter_mut().filter(|source| lacks_http && has_permissions(source)) {
        (source.action, source.permissions) = (DENY.into(), Vec::new());
        let label = || format!("{} => {name}", source.name);
        report.note("intentions lose their permissions, because their service has no HTTP protocol", Some(&label));
    }
    entry.set_sources(sources.clone())?;
    if builder.config_entry(&entry).is_ok() {
        return Ok(());
    }
    for source in &mut sources {
        (source.description, source.legacy_meta) = Default::default();
        (source.legacy_create_time, source.legacy_update_time) = Default::default();
    }
    let sentence = "services have so many intentions that these lose their descriptions, metadata and times";
    report.note(sentence, Some(&|| name.clone()));
    entry.set_sources(sources).and_then(|()| builder.config_entry(&entry))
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
