//! A config entry as reads need it, and the edit of one of its intentions.
//!
//! The row of an entry has all its intentions in one JSON text. [`ParsedConfigEntry::edit`] cuts one intention out of
//! that text or pastes one in. It parses no other intention, and shares them with the former version of the entry.

use std::borrow::Cow;
use std::ops::Deref;
use std::sync::Arc;

use serde_json::{Map, Value};

use super::{IntentionSelector, StoredConfigEntry};
use crate::api::config_entry::{ConfigEntry, Requirement};
use crate::api::intention::{self, Intention, Source};

const SOURCES: &str = "Sources";

#[derive(Debug, PartialEq)]
pub struct ParsedConfigEntry {
    /// The entry with an empty list in place of its sources.
    frame: ConfigEntry,
    /// The revisions that have created it and changed it last.
    indexes: (u64, u64),
    /// By precedence.
    sources: Vec<Arc<ParsedSource>>,
    /// The offset of the first source in the text. `None` unless the entry is *normal*: its sources are valid, their
    /// ids differ, and [`ConfigEntry::replace_sources`] would leave its text as it is.
    sources_offset: Option<usize>,
}

#[derive(Debug, PartialEq)]
struct ParsedSource {
    json: Value,
    /// Its bytes in the text of a normal entry.
    length: usize,
    has_permissions: bool,
    /// Without indexes, because those change with every other intention of the entry.
    intention: Intention,
}

/// An intention in its entry. It dereferences to an [`Intention`] whose indexes are 0.
#[derive(Clone, Copy)]
pub struct IntentionRef<'a> {
    entry: &'a ParsedConfigEntry,
    position: usize,
}

impl IntentionRef<'_> {
    /// See [`ParsedConfigEntry::intention_at`].
    pub fn position(self) -> usize {
        self.position
    }

    /// The whole intention, as the API shows it.
    pub fn with_indexes(self) -> Intention {
        let mut intention = Intention::clone(&self);
        (intention.create_index, intention.modify_index) = self.entry.indexes;
        intention
    }
}

impl Deref for IntentionRef<'_> {
    type Target = Intention;

    fn deref(&self) -> &Intention {
        &self.entry.sources[self.position].intention
    }
}

impl ParsedConfigEntry {
    /// A text that is no JSON object gives an entry without fields.
    pub(super) fn new(stored: &StoredConfigEntry, indexes: (u64, u64)) -> ParsedConfigEntry {
        let fields = serde_json::from_str(&stored.fields).unwrap_or_default();
        let mut frame = ConfigEntry { kind: stored.kind.clone(), name: stored.name.clone(), fields };
        let mut sources = frame.sources();
        let values = frame.fields.get_mut(SOURCES).and_then(Value::as_array_mut).map(std::mem::take);
        let intentions = Vec::from_iter(sources.iter().map(|source| source.towards(&frame.name, (0, 0))));

        // Write the sources as an edit would, to see whether that gives the stored text.
        let is_valid = !sources.is_empty() && intention::complete(&mut sources, &frame.name).is_ok();
        let texts = Vec::from_iter(sources.iter().map(to_json));
        let mut sources_offset = None;
        if is_valid && ids_differ(&intentions) {
            let (mut text, offset) = (to_json(&frame.fields), offset_of_sources(&frame.fields));
            text.insert_str(offset, &texts.join(","));
            sources_offset = (text == stored.fields).then_some(offset);
        }

        let mut parsed = Vec::with_capacity(texts.len());
        for ((json, intention), text) in values.into_iter().flatten().zip(intentions).zip(texts) {
            let has_permissions = json.get("Permissions").is_some();
            parsed.push(Arc::new(ParsedSource { json, length: text.len(), has_permissions, intention }));
        }
        ParsedConfigEntry { frame, indexes, sources: parsed, sources_offset }
    }

    pub fn kind(&self) -> &str {
        &self.frame.kind
    }

    pub fn name(&self) -> &str {
        &self.frame.name
    }

    /// The whole entry. One with intentions is a copy.
    pub fn entry(&self) -> Cow<'_, ConfigEntry> {
        self.entry_with(&self.sources)
    }

    /// The body of the API.
    pub fn shown(&self) -> Value {
        let mut body = self.frame.shown(self.indexes);
        if !self.sources.is_empty() {
            body[SOURCES] = json_list(&self.sources);
        }
        body
    }

    /// By precedence.
    pub fn intentions(&self) -> impl Iterator<Item = IntentionRef<'_>> {
        (0..self.sources.len()).map(|position| IntentionRef { entry: self, position })
    }

    pub fn intention_at(&self, position: usize) -> Option<IntentionRef<'_>> {
        (position < self.sources.len()).then_some(IntentionRef { entry: self, position })
    }

    pub fn intention(&self, selector: &IntentionSelector) -> Option<IntentionRef<'_>> {
        self.intentions().find(|intention| match selector {
            IntentionSelector::Source(name) => intention.source_name == *name,
            IntentionSelector::Id(id) => intention.id == *id,
        })
    }

    pub(super) fn indexes(&self) -> (u64, u64) {
        self.indexes
    }

    pub(super) fn protocol(&self) -> Option<&str> {
        self.frame.protocol()
    }

    pub(super) fn requirements(&self) -> Vec<Requirement> {
        // All sources with permissions need the same, and the others need nothing.
        let first = self.sources.iter().position(|source| source.has_permissions);
        self.entry_with(first.map_or(&[][..], |first| &self.sources[first..=first])).requirements()
    }

    fn entry_with(&self, sources: &[Arc<ParsedSource>]) -> Cow<'_, ConfigEntry> {
        let mut entry = Cow::Borrowed(&self.frame);
        if !sources.is_empty() {
            entry.to_mut().fields.insert(SOURCES.into(), json_list(sources));
        }
        entry
    }

    /// An entry of this destination that has only one source, which is given in JSON. `None` if that is invalid.
    pub(super) fn with_only(&self, source: &str) -> Option<ParsedConfigEntry> {
        let mut entry = ConfigEntry { kind: self.kind().into(), name: self.name().into(), fields: Map::new() };
        entry.replace_sources(vec![serde_json::from_str::<Source>(source).ok()?]).ok()?;
        let parsed = ParsedConfigEntry::new(&(&entry).into(), self.indexes);
        parsed.sources_offset.is_some().then_some(parsed)
    }

    /// The entry and its text after `revision` has replaced the intention at `old` by that of `new`, which comes from
    /// [`ParsedConfigEntry::with_only`]. `None` unless the entry is normal before and after.
    pub(super) fn edit(
        &self,
        text: &str,
        old: Option<usize>,
        new: Option<&ParsedConfigEntry>,
        revision: u64,
    ) -> Option<(ParsedConfigEntry, String)> {
        let offset = self.sources_offset?;
        let mut sources = self.sources.clone();

        // In `list`, a comma follows each source, also the last.
        let end = offset + listed_length(&sources) - 1;
        let mut list = format!("{},", &text[offset..end]);
        if let Some(old) = old {
            list.replace_range(listed_length(&sources[..old])..listed_length(&sources[..=old]), "");
            sources.remove(old);
        }

        if let Some(new) = new.and_then(|new| new.sources.first()) {
            if sources.iter().any(|source| collide(&source.intention, &new.intention)) {
                return None;
            }
            // It takes the place of the old one or else the last, as far as its precedence allows.
            let precedence = new.intention.precedence;
            let first = sources.partition_point(|source| source.intention.precedence > precedence);
            let last = sources.partition_point(|source| source.intention.precedence >= precedence);
            let position = old.unwrap_or(last).clamp(first, last);
            list.insert_str(listed_length(&sources[..position]), &format!("{},", new.json));
            sources.insert(position, new.clone());
        }

        let text = [&text[..offset], list.strip_suffix(',')?, &text[end..]].concat();
        let indexes = (self.indexes.0, revision);
        Some((ParsedConfigEntry { frame: self.frame.clone(), indexes, sources, sources_offset: Some(offset) }, text))
    }
}

/// The bytes of these sources with a comma after each.
fn listed_length(sources: &[Arc<ParsedSource>]) -> usize {
    sources.iter().map(|source| source.length + 1).sum()
}

fn json_list(sources: &[Arc<ParsedSource>]) -> Value {
    sources.iter().map(|source| source.json.clone()).collect()
}

fn collide(one: &Intention, other: &Intention) -> bool {
    one.source_name == other.source_name || (!one.id.is_empty() && one.id == other.id)
}

fn ids_differ(intentions: &[Intention]) -> bool {
    let mut ids = Vec::from_iter(intentions.iter().map(|intention| &intention.id).filter(|id| !id.is_empty()));
    ids.sort_unstable();
    ids.is_sorted_by(|one, next| one < next)
}

/// The offset just after the bracket that opens the empty list of sources, in the JSON of these fields.
fn offset_of_sources(fields: &Map<String, Value>) -> usize {
    let mut start = Map::from_iter(fields.clone().into_iter().take_while(|(name, _)| name != SOURCES));
    start.insert(SOURCES.into(), Value::Array(Vec::new()));
    to_json(&start).len() - "]}".len()
}

fn to_json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).expect("JSON can be written as JSON")
}
