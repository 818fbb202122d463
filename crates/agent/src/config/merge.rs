//! Combines layers by Consul's rules: later values replace earlier ones, maps are merged, lists are appended.
//!
//! Each value keeps the name of its last source, so that an error can say where it is.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use serde_json::{Map, Value};

use super::keys::{self, Fate, Key, Kind};
use super::raw::{Layer, parts};
use super::secrets;

/// The combined layers.
#[derive(Debug, Default)]
pub struct MergedLayers {
    tree: BTreeMap<String, MergedSetting>,
    /// Warnings about keys that one source has under two names.
    replaced: Vec<String>,
}

/// The value of one key of the table.
#[derive(Debug)]
pub struct MergedSetting {
    pub value: Value,
    /// The last source that has set it.
    pub source: String,
    /// The key as it is written there. It can be an old name.
    pub written: String,
    /// Whether an earlier source has had a text that is not empty.
    pub has_replaced_text: bool,
}

/// A value of a layer, with the current path of its key.
struct LayerValue {
    path: String,
    written: String,
    value: Value,
}

impl MergedLayers {
    /// Adds a layer, which overrides the earlier ones.
    pub fn add(&mut self, layer: Layer) {
        let mut leaves = Vec::new();
        collect("", &layer.tree, &mut leaves);
        // If a layer has a key under its old and its new name, the new one is sorted last, and so it counts.
        leaves.sort_by_key(|leaf| leaf.path == leaf.written);
        for LayerValue { path, written, value } in leaves {
            let source = layer.source.clone();
            match self.tree.entry(path) {
                Entry::Vacant(free) => {
                    free.insert(MergedSetting { value, source, written, has_replaced_text: false });
                }
                Entry::Occupied(mut taken) => {
                    let below = taken.get_mut();
                    // Warn if one source gives a key different scalars under two names. Lists and maps are merged
                    // instead.
                    let replaces = !value.is_array() && !value.is_object() && value != below.value;
                    if replaces && below.source == source && below.written != written {
                        let old = &below.written;
                        self.replaced.push(format!("{source}: \"{old}\" has no effect: \"{written}\" replaces it"));
                    }
                    below.has_replaced_text |= below.value.as_str().is_some_and(|text| !text.is_empty());
                    overlay(&mut below.value, value);
                    (below.source, below.written) = (source, written);
                }
            }
        }
    }

    /// Replaces the value of one key.
    pub fn set(&mut self, source: &str, path: &str, value: Value) {
        let setting = MergedSetting { value, source: source.into(), written: path.into(), has_replaced_text: false };
        self.tree.insert(path.into(), setting);
    }

    /// The value of a key, if a layer has one.
    pub fn get(&self, path: &str) -> Option<&MergedSetting> {
        debug_assert!(keys::find(path).is_some(), "{path} is not in the table of keys");
        self.tree.get(path)
    }

    /// Whether a key has a value, or a section has a key.
    pub(super) fn has(&self, path: &str) -> bool {
        self.tree.keys().filter_map(|key| key.strip_prefix(path)).any(|rest| rest.is_empty() || rest.starts_with('.'))
    }

    /// All keys with their values, to compare two configurations.
    pub fn values(&self) -> BTreeMap<String, Value> {
        self.tree.iter().map(|(path, setting)| (path.clone(), setting.value.clone())).collect()
    }

    /// All keys that have a value.
    pub fn settings(&self) -> impl Iterator<Item = (&'static Key, &MergedSetting)> {
        self.tree.iter().filter_map(|(path, setting)| Some((keys::find(path)?, setting)))
    }

    /// A warning for each key that has no effect or a new name.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        let of_keys = self.settings().filter_map(|(key, MergedSetting { value, source, written, .. })| {
            let idle = match key.fate {
                Fate::Idle(reason) if !keys::asks_for_nothing(value) => Some(format!("has no effect: {reason}")),
                _ => None,
            };
            let old = keys::find(written).is_some_and(|written| matches!(written.fate, Fate::Old(_)));
            let renamed = old.then(|| format!("is called {} now", key.path));
            let parts: Vec<String> = idle.into_iter().chain(renamed).collect();
            (!parts.is_empty()).then(|| format!("{source}: \"{written}\" {}", parts.join("; it ")))
        });
        of_keys.chain(self.replaced.iter().cloned())
    }
}

/// Flattens a section into `leaves`: one value for each known key. A single element becomes a list where one is due.
fn collect(prefix: &str, section: &Map<String, Value>, leaves: &mut Vec<LayerValue>) {
    for (name, value) in section {
        let written = format!("{prefix}{name}");
        let Some(key) = keys::find(&written).map(keys::current) else { continue };
        let mut value = match key.kind {
            Kind::Section => {
                parts(value).for_each(|part| collect(&format!("{written}."), part, leaves));
                continue;
            }
            // As in Consul, null means that there is no value, so it replaces nothing.
            _ if value.is_null() => continue,
            Kind::Texts if value.is_string() => Value::Array(vec![value.clone()]),
            Kind::Services | Kind::Checks | Kind::Watches if value.is_object() => Value::Array(vec![value.clone()]),
            // Each file adds its entries.
            Kind::Any if key.path == "config_entries" && value.is_object() => Value::Array(vec![value.clone()]),
            _ => value.clone(),
        };
        secrets::trim(key, &mut value);
        leaves.push(LayerValue { path: key.path.into(), written, value });
    }
}

fn overlay(below: &mut Value, above: Value) {
    match (below, above) {
        (Value::Object(below), Value::Object(above)) => {
            for (key, value) in above {
                match below.get_mut(&key) {
                    Some(under) => overlay(under, value),
                    None => drop(below.insert(key, value)),
                }
            }
        }
        (Value::Array(below), Value::Array(above)) => below.extend(above),
        (below, above) => *below = above,
    }
}
