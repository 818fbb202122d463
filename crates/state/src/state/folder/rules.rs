//! The rules of folders. The rule with the longest prefix applies to a key, and inherits nothing.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::row;
use crate::limits::{MAX_RULES, MAX_SCHEMA, MAX_VERSION_GAPS, MAX_VERSIONS};
use crate::state::index::OrdMap;
use crate::state::kv::check_length;
use crate::state::refusal::{Refusal, Result};
use crate::state::revocations::rule_key;
use crate::state::table::Table;
use crate::state::{ISOLATION_VERSION, Key, State, Step, Subject};

/// The beginning of the refusal of a value that breaks its rule.
pub const INVALID_VALUE: &str = "Invalid value";

/// Add new formats at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Format {
    /// By the ending of the key.
    Auto,
    Json,
    Yaml,
    Toml,
    Properties,
    Csv,
}

impl Format {
    pub const ALL: [Format; 6] =
        [Format::Auto, Format::Json, Format::Yaml, Format::Toml, Format::Properties, Format::Csv];

    pub fn name(self) -> &'static str {
        crate::api::folder::FORMATS[self as usize]
    }

    fn by_ending(key: &[u8]) -> Option<Format> {
        let ending = &key[key.iter().rposition(|byte| *byte == b'.')? + 1..];
        let known = Format::ALL[1..].iter().map(|format| (format.name(), *format));
        known
            .chain([("yml", Format::Yaml)])
            .find(|(name, _)| ending.eq_ignore_ascii_case(name.as_bytes()))
            .map(|it| it.1)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Rule {
    /// The versions that each key keeps, with the current one.
    pub versions: u32,
    pub format: Option<Format>,
    /// A JSON Schema, or empty.
    pub schema: String,
    pub secret: bool,
    pub review: bool,
}

impl Rule {
    /// The format that a value must have, if any. Never [`Format::Auto`].
    pub fn format_of(&self, key: &[u8], value: &[u8]) -> Option<Format> {
        match self.format {
            // Consul's page and its clients create such a key for an empty folder.
            _ if value.is_empty() && key.ends_with(b"/") => None,
            None if self.schema.is_empty() => None,
            None => Format::by_ending(key).or(Some(Format::Json)),
            Some(Format::Auto) => Format::by_ending(key),
            named => named,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::state) struct RuleRow {
    rule: Rule,
    /// Every change from this revision on has made a version.
    since: u64,
    /// Longer prefixes that have had a rule of their own. For their keys, that holds only from these later revisions on.
    gaps: Vec<(Key, u64)>,
}

impl RuleRow {
    /// If the gaps are too many, the oldest ones count for all keys.
    fn new(rule: &Rule, since: u64, gaps: impl IntoIterator<Item = (Key, u64)>) -> RuleRow {
        let mut gaps = Vec::from_iter(gaps);
        gaps.sort_by_key(|(_, own)| *own);
        let since = gaps.iter().rev().nth(MAX_VERSION_GAPS).map_or(since, |(_, own)| since.max(*own));
        gaps.retain(|(_, own)| *own > since);
        RuleRow { rule: rule.clone(), since, gaps }
    }

    /// The gaps that concern keys with a prefix.
    fn gaps_of<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = &'a (Key, u64)> {
        self.gaps
            .iter()
            .filter(move |(gap, _)| gap.as_bytes().starts_with(prefix) || prefix.starts_with(gap.as_bytes()))
    }
}

row!(RuleRow, RULES, "rule of a folder");

#[derive(Debug, Clone, PartialEq, Default)]
pub struct Rules {
    pub(super) rows: Table<RuleRow>,
    /// The same rows in a map that finds a predecessor. Not stored.
    sorted: OrdMap<Key, Arc<RuleRow>>,
}

impl Rules {
    pub fn is_empty(&self) -> bool {
        self.sorted.is_empty()
    }

    /// The rule that applies to a key, with its prefix.
    pub fn of(&self, key: &[u8]) -> Option<(&Key, &Rule)> {
        self.row_of(key).map(|(prefix, row)| (prefix, &row.rule))
    }

    /// The rules whose prefixes begin with this one.
    pub fn under<'a>(&'a self, prefix: &[u8]) -> impl Iterator<Item = (&'a Key, &'a Rule)> + use<'a> {
        self.rows.prefix(prefix, None).map(|(prefix, row)| (prefix, &row.rule))
    }

    pub(super) fn versions_of(&self, key: &[u8]) -> u32 {
        self.of(key).map_or(0, |(_, rule)| rule.versions)
    }

    /// The revision from which on all keys with this prefix have versions, if they all do.
    pub(super) fn versioned_since(&self, prefix: &[u8]) -> Option<u64> {
        let mut all = [self.row_of(prefix)?].into_iter().chain(self.rows.prefix(prefix, None));
        all.try_fold(0, |since, (_, row)| {
            let gaps = row.gaps_of(prefix).map(|(_, own)| *own);
            (row.rule.versions > 0).then(|| gaps.fold(row.since.max(since), u64::max))
        })
    }

    fn row_of(&self, mut key: &[u8]) -> Option<(&Key, &Arc<RuleRow>)> {
        loop {
            let (prefix, row) = self.sorted.get_prev(key)?;
            if key.starts_with(prefix.as_bytes()) {
                return Some((prefix, row));
            }
            // A prefix of the key that sorts before this rule is a prefix of both.
            key = &key[..key.iter().zip(prefix.as_bytes()).take_while(|(a, b)| a == b).count()];
        }
    }

    pub(super) fn load(&mut self, prefix: Key, row: RuleRow) {
        let row = Arc::new(row);
        self.rows.insert(prefix.clone(), row.clone());
        self.sorted.insert(prefix, row);
    }
}

impl State {
    pub(super) fn set_rule(&mut self, prefix: &Key, rule: Option<&Rule>, step: &mut Step<'_>) -> Result<()> {
        check_length(prefix)?;
        let (bytes, rules) = (prefix.as_bytes(), self.rules());
        let old = rules.rows.get(bytes).map(|row| &row.rule);
        if old == rule {
            return Ok(());
        }
        if old.is_none() && rules.rows.len() >= MAX_RULES {
            return Err(Refusal::TooManyRules);
        }
        if rule.is_some_and(|rule| rule.versions > MAX_VERSIONS || rule.schema.len() > MAX_SCHEMA) {
            return Err(Refusal::RuleTooLarge);
        }
        let versioned = rules.row_of(bytes).filter(|(_, row)| row.rule.versions > 0);
        let since = versioned.map_or(step.revision, |(_, row)| row.since);
        let gaps = Vec::from_iter(versioned.into_iter().flat_map(|(_, row)| row.gaps_of(bytes)).cloned());
        let before = rules.versions_of(bytes);
        let rules = &mut self.tracking_mut().rules;
        rules.rows.remove(bytes);
        rules.sorted.remove(bytes);
        match (rule, rules.row_of(bytes)) {
            (Some(rule), _) => rules.load(prefix.clone(), RuleRow::new(rule, since, gaps)),
            (None, Some((outer, row))) => {
                let inner = gaps.into_iter().chain([(prefix.clone(), since)]).filter(|gap| !row.gaps.contains(gap));
                rules.load(outer.clone(), RuleRow::new(&row.rule, row.since, row.gaps.iter().cloned().chain(inner)));
            }
            (None, None) => {}
        }
        self.adapt_versions(prefix, before, step)?;
        // What was validated under the old rules must not be written under the new ones.
        if self.cluster_version() < ISOLATION_VERSION {
            self.folders_mut().uploads = Default::default();
        }
        self.folders_mut().uploads.drop_under(bytes);
        step.touch(Subject::Revoked, rule_key(bytes));
        step.touch(Subject::Folder, prefix.clone());
        Ok(())
    }
}
