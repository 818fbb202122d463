//! The rules of folders. The rule with the longest prefix applies to a key, and so does each inherited rule above it.
//!
//! A rule's *protections* are its secrecy, its review and its publisher. They add up: they hold below every longer prefix,
//! unless both rules are older than cluster version 13.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::protection::KeyProtectionTable;
use super::rule_log;
use crate::api::glob;
use crate::limits::{MAX_FILE_RULES, MAX_NAME, MAX_RULES, MAX_SCHEMA, MAX_VERSION_GAPS, MAX_VERSIONS};
use crate::state::index::OrdMap;
use crate::state::kv::check_length;
use crate::state::refusal::{Refusal, Result};
use crate::state::revocations::rule_key;
use crate::state::table::{Table, TableRow, id};
use crate::state::{CommandExecution, Key, State, WatchSubject};

/// The beginning of the refusal of a value that breaks its rule.
pub const INVALID_VALUE: &str = "Invalid value";

/// Add new formats at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ValueFormat {
    /// By the ending of the key.
    Auto,
    Json,
    Yaml,
    Toml,
    Properties,
    Csv,
}

impl ValueFormat {
    pub const ALL: [ValueFormat; 6] = [
        ValueFormat::Auto,
        ValueFormat::Json,
        ValueFormat::Yaml,
        ValueFormat::Toml,
        ValueFormat::Properties,
        ValueFormat::Csv,
    ];

    pub fn name(self) -> &'static str {
        crate::api::folder::FORMATS[self as usize]
    }

    pub(super) fn by_ending(key: &[u8]) -> Option<ValueFormat> {
        let ending = &key[key.iter().rposition(|byte| *byte == b'.')? + 1..];
        let known = ValueFormat::ALL[1..].iter().map(|format| (format.name(), *format));
        known
            .chain([("yml", ValueFormat::Yaml)])
            .find(|(name, _)| ending.eq_ignore_ascii_case(name.as_bytes()))
            .map(|it| it.1)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct FolderRule {
    /// The versions that each key keeps, with the current one.
    pub versions: u32,
    pub format: Option<ValueFormat>,
    /// A JSON Schema, or empty.
    pub schema: String,
    pub secret: bool,
    pub review: bool,
}

impl FolderRule {
    /// Whether it has a protection. A publisher needs a review.
    pub fn protects(&self) -> bool {
        self.secret || self.review
    }

    /// The format that a value must have, if any. Never [`ValueFormat::Auto`].
    pub fn format_of(&self, key: &[u8], value: &[u8]) -> Option<ValueFormat> {
        match self.format {
            // Consul's page and its clients create such a key for an empty folder.
            _ if value.is_empty() && key.ends_with(b"/") => None,
            None if self.schema.is_empty() => None,
            None => ValueFormat::by_ending(key).or(Some(ValueFormat::Json)),
            Some(ValueFormat::Auto) => ValueFormat::by_ending(key),
            named => named,
        }
    }
}

/// The settings of a rule beyond those of [`FolderRule`].
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RuleExtension {
    /// Whether the rule also holds below rules with longer prefixes.
    pub inherit: bool,
    /// The name of the role that a token needs to publish a draft, or empty.
    pub publisher: String,
    /// The first one that matches applies.
    pub files: Vec<FileRule>,
}

/// The settings for the files that match a [pattern](glob::matches). An empty one is as in the rule.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct FileRule {
    pub pattern: String,
    pub format: String,
    pub encoding: String,
    pub schema: String,
}

impl RuleExtension {
    fn check(&self, rule: &FolderRule) -> Result<()> {
        let schemas = rule.schema.len() + self.files.iter().map(|file| file.schema.len()).sum::<usize>();
        if rule.versions > MAX_VERSIONS || schemas > MAX_SCHEMA {
            return Err(Refusal::RuleTooLarge);
        }
        let is_valid = |FileRule { pattern, format, encoding, .. }: &FileRule| {
            !pattern.is_empty() && [pattern, format, encoding].iter().all(|text| text.len() <= MAX_NAME)
        };
        if self.files.len() > MAX_FILE_RULES || !self.files.iter().all(is_valid) {
            return Err(Refusal::InvalidFileRules);
        }
        if !self.publisher.is_empty() && !rule.review {
            return Err(Refusal::PublisherWithoutReview);
        }
        Ok(())
    }
}

/// A stored rule with all its settings.
#[derive(Debug, Clone, Copy)]
pub struct AppliedRule<'a> {
    pub prefix: &'a Key,
    pub rule: &'a FolderRule,
    pub extension: &'a RuleExtension,
    /// Whether [`ValueFormat::Auto`] knew XML and JSON with comments when it was set.
    pub knows_all_endings: bool,
    /// Whether protections added up when it was set.
    pub adds_up: bool,
}

impl<'a> AppliedRule<'a> {
    fn of((prefix, row): (&'a Key, &'a Arc<RuleRow>)) -> AppliedRule<'a> {
        let RuleRow { rule, extension, knows_all_endings, adds_up, .. } = &**row;
        AppliedRule { prefix, rule, extension, knows_all_endings: *knows_all_endings, adds_up: *adds_up }
    }

    /// Whether its protections hold for the keys of an inner rule.
    fn reaches(&self, inner: &AppliedRule<'_>) -> bool {
        self.extension.inherit || self.adds_up || inner.adds_up
    }

    /// The settings for a key under this rule. Patterns see what follows the last `/` of the prefix.
    pub fn file(&self, key: &[u8]) -> Option<&'a FileRule> {
        let folder = self.prefix.as_bytes().iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1);
        let path = key.get(folder..)?;
        self.extension.files.iter().find(|file| glob::matches(&file.pattern, path))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(in crate::state) struct RuleRow {
    rule: FolderRule,
    /// Every change from this revision on has made a version.
    since: u64,
    /// Longer prefixes that have had a rule of their own. For their keys, that holds only from these later revisions on.
    gaps: Vec<(Key, u64)>,
    #[serde(default)]
    extension: RuleExtension,
    #[serde(default)]
    knows_all_endings: bool,
    #[serde(default)]
    adds_up: bool,
}

impl RuleRow {
    /// If the gaps are too many, the oldest ones count for all keys.
    fn new(
        AppliedRule { rule, extension, knows_all_endings, adds_up, .. }: AppliedRule<'_>,
        since: u64,
        gaps: impl IntoIterator<Item = (Key, u64)>,
    ) -> RuleRow {
        let mut gaps = Vec::from_iter(gaps);
        gaps.sort_by_key(|(_, at_revision)| *at_revision);
        let since = gaps.iter().rev().nth(MAX_VERSION_GAPS).map_or(since, |(_, at_revision)| since.max(*at_revision));
        gaps.retain(|(_, at_revision)| *at_revision > since);
        RuleRow { rule: rule.clone(), since, gaps, extension: extension.clone(), knows_all_endings, adds_up }
    }

    /// The gaps that concern keys with a prefix.
    fn gaps_of<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = &'a (Key, u64)> {
        self.gaps
            .iter()
            .filter(move |(gap, _)| gap.as_bytes().starts_with(prefix) || prefix.starts_with(gap.as_bytes()))
    }
}

impl TableRow for RuleRow {
    const TABLE: u8 = id::RULES;

    fn overhead(&self) -> u64 {
        const FILE_RULE: u64 = 128;
        self.extension.files.len() as u64 * FILE_RULE
    }
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct FolderRuleTable {
    pub(super) rows: Table<RuleRow>,
    /// The same rows in a map that finds a predecessor. Not stored.
    sorted: OrdMap<Key, Arc<RuleRow>>,
    pub(super) protections: KeyProtectionTable,
}

/// The entry with the longest prefix of a key.
pub(super) fn longest_prefix<'a, T: Clone>(map: &'a OrdMap<Key, T>, mut key: &[u8]) -> Option<(&'a Key, &'a T)> {
    loop {
        let (prefix, row) = map.get_prev(key)?;
        if key.starts_with(prefix.as_bytes()) {
            return Some((prefix, row));
        }
        // A prefix of the key that sorts before this entry is a prefix of both.
        key = &key[..key.iter().zip(prefix.as_bytes()).take_while(|(a, b)| a == b).count()];
    }
}

impl FolderRuleTable {
    pub fn is_empty(&self) -> bool {
        self.sorted.is_empty()
    }

    /// The innermost rule of a key, with its prefix. [`FolderRuleTable::applying`] also has the inherited ones.
    pub fn of(&self, key: &[u8]) -> Option<(&Key, &FolderRule)> {
        self.row_of(key).map(|(prefix, row)| (prefix, &row.rule))
    }

    /// The rules whose prefixes begin with this one.
    pub fn under<'a>(&'a self, prefix: &[u8]) -> impl Iterator<Item = (&'a Key, &'a FolderRule)> + use<'a> {
        self.rows.prefix(prefix, None).map(|(prefix, row)| (prefix, &row.rule))
    }

    /// The rule with exactly this prefix.
    pub fn at(&self, prefix: &Key) -> Option<AppliedRule<'_>> {
        self.sorted.get_key_value(prefix).map(AppliedRule::of)
    }

    /// The rules that hold for a key: the one with the longest prefix, and then the inherited ones from the inside out.
    pub fn applying<'a>(&'a self, key: &[u8]) -> impl Iterator<Item = AppliedRule<'a>> + use<'a> {
        let mut enclosing = self.enclosing(key);
        enclosing.next().into_iter().chain(enclosing.filter(|outer| outer.extension.inherit))
    }

    /// The rules whose protections hold for a key, from the inside out.
    pub fn protecting<'a>(&'a self, key: &[u8]) -> impl Iterator<Item = AppliedRule<'a>> + use<'a> {
        let mut enclosing = self.enclosing(key);
        let inner = enclosing.next();
        inner.into_iter().chain(enclosing.filter(move |outer| inner.is_some_and(|inner| outer.reaches(&inner))))
    }

    /// All rules whose prefixes a key has, from the inside out.
    fn enclosing<'a>(&'a self, key: &[u8]) -> impl Iterator<Item = AppliedRule<'a>> + use<'a> {
        let outer = |(prefix, _): &(&Key, _)| self.row_of(prefix.as_bytes().split_last()?.1);
        std::iter::successors(self.row_of(key), outer).map(AppliedRule::of)
    }

    /// The prefix of each old rule that ends a protection of an outer rule, with the prefix of that one.
    pub fn gaps(&self) -> impl Iterator<Item = (&Key, &Key)> {
        self.sorted.iter().filter(|(_, row)| !row.adds_up).filter_map(|(inner, _)| {
            let key = inner.as_bytes();
            let is_ended = |outer: &AppliedRule<'_>| {
                let role = &outer.extension.publisher;
                (outer.rule.secret && !self.is_secret(key))
                    || (outer.rule.review && self.review_of(key).is_none())
                    || (!role.is_empty() && self.protecting(key).all(|held| held.extension.publisher != *role))
            };
            self.enclosing(key).find(is_ended).map(|outer| (inner, outer.prefix))
        })
    }

    /// Whether a rule marks a key as secret, here or in the datacenter that it is copied from.
    pub fn is_secret(&self, key: &[u8]) -> bool {
        self.protecting(key).any(|applied| applied.rule.secret) || self.protections.is_secret(key)
    }

    /// The prefix of a rule that demands a review for a key.
    pub fn review_of(&self, key: &[u8]) -> Option<&Key> {
        self.protecting(key).find(|applied| applied.rule.review).map(|applied| applied.prefix)
    }

    /// Adds the protections of other rules to these. A new rule takes its remaining settings from the one that its keys had.
    fn add_protections(&mut self, other: &FolderRuleTable) {
        for protected in other.sorted.iter().map(AppliedRule::of).filter(|it| it.rule.protects()) {
            let prefix = protected.prefix;
            let mut row = match self.row_of(prefix.as_bytes()) {
                Some((_, row)) => RuleRow::clone(row),
                None => RuleRow { knows_all_endings: protected.knows_all_endings, ..RuleRow::default() },
            };
            row.rule.secret |= protected.rule.secret;
            row.rule.review |= protected.rule.review;
            row.adds_up |= protected.adds_up;
            if !protected.extension.publisher.is_empty() {
                row.extension.publisher.clone_from(&protected.extension.publisher);
            }
            self.load(prefix.clone(), row);
        }
    }

    /// The number of versions that a key keeps.
    pub fn versions_of(&self, key: &[u8]) -> u32 {
        self.applying(key).map(|applied| applied.rule.versions).max().unwrap_or(0)
    }

    /// The revision from which on all keys with this prefix have versions, if they all do.
    pub fn versioned_since(&self, prefix: &[u8]) -> Option<u64> {
        let mut all = [self.row_of(prefix)?].into_iter().chain(self.rows.prefix(prefix, None));
        all.try_fold(0, |since, (ruled, row)| {
            let gaps = row.gaps_of(prefix).map(|(_, at_revision)| *at_revision);
            (self.versions_of(ruled.as_bytes()) > 0).then(|| gaps.fold(row.since.max(since), u64::max))
        })
    }

    fn row_of(&self, key: &[u8]) -> Option<(&Key, &Arc<RuleRow>)> {
        longest_prefix(&self.sorted, key)
    }

    pub(super) fn load(&mut self, prefix: Key, row: RuleRow) {
        let row = Arc::new(row);
        self.rows.insert(prefix.clone(), row.clone());
        self.sorted.insert(prefix, row);
    }
}

/// A rule below an inherited rule that is being changed.
struct HeirRule {
    prefix: Key,
    /// The number of versions that its keys kept before the change.
    versions_before: u32,
}

/// Since when the keys of a prefix have versions. The fields are as in [`RuleRow`].
struct VersionCoverage {
    since: u64,
    gaps: Vec<(Key, u64)>,
}

impl FolderRuleTable {
    /// The rules with longer prefixes, if the rule of this prefix is inherited.
    fn find_heirs(&self, prefix: &Key, is_inherited: bool) -> Vec<HeirRule> {
        let mut heirs = Vec::new();
        for (inner, _) in self.under(prefix.as_bytes()) {
            if !is_inherited {
                break;
            }
            if inner != prefix {
                heirs.push(HeirRule { prefix: inner.clone(), versions_before: self.versions_of(inner.as_bytes()) });
            }
        }
        heirs
    }

    /// If the keys of the prefix keep no versions yet, their coverage begins at `revision`.
    fn version_coverage(&self, prefix: &[u8], revision: u64) -> VersionCoverage {
        match self.row_of(prefix) {
            Some((_, row)) if self.versions_of(prefix) > 0 => {
                VersionCoverage { since: row.since, gaps: Vec::from_iter(row.gaps_of(prefix).cloned()) }
            }
            _ => VersionCoverage { since: revision, gaps: Vec::new() },
        }
    }

    /// The keys of a removed rule follow the next outer one, which must remember since when they have versions.
    fn add_gaps_to_outer_rule(&mut self, removed: &Key, coverage: VersionCoverage) {
        let Some((outer, row)) = self.row_of(removed.as_bytes()) else { return };
        let inner_gaps = coverage.gaps.into_iter().chain([(removed.clone(), coverage.since)]);
        let gaps = row.gaps.iter().cloned().chain(inner_gaps.filter(|gap| !row.gaps.contains(gap)));
        let new_row = RuleRow::new(AppliedRule::of((outer, row)), row.since, gaps);
        let outer = outer.clone();
        self.load(outer, new_row);
    }

    /// If the keys of an heir begin to keep versions, notes that they have them from this revision on.
    fn note_first_versions(&mut self, heir: &HeirRule, revision: u64) {
        let begins_versions = heir.versions_before == 0 && self.versions_of(heir.prefix.as_bytes()) > 0;
        if let Some(applied) = self.at(&heir.prefix)
            && begins_versions
        {
            let row = RuleRow::new(applied, revision, []);
            self.load(heir.prefix.clone(), row);
        }
    }
}

impl State {
    /// See [`FolderRuleTable::add_protections`].
    pub(in crate::state) fn add_protections(&mut self, other: &FolderRuleTable) {
        self.tracking_mut().rules.add_protections(other);
    }

    /// Sets or removes the rule of a prefix, and adapts the versions of its keys.
    pub(super) fn set_rule(
        &mut self,
        prefix: &Key,
        rule: Option<(&FolderRule, &RuleExtension)>,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        // Check the request. Setting the same rule again changes nothing.
        check_length(prefix)?;
        let (bytes, rules) = (prefix.as_bytes(), self.rules());
        let old = rules.at(prefix);
        let adds_up = self.semantics().protections_add_up();
        if old.map(|old| (old.rule, old.extension)) == rule && old.is_none_or(|old| old.adds_up == adds_up) {
            return Ok(());
        }
        if old.is_none() && rules.rows.len() >= MAX_RULES {
            return Err(Refusal::TooManyRules);
        }
        if let Some((rule, extension)) = rule {
            self.check_rule_settings(rule, extension)?;
        }

        // Note what holds under the old rules.
        let old_settings = old.map(rule_log::settings).unwrap_or_default();
        let is_inherited = old.is_some_and(|old| old.extension.inherit) || rule.is_some_and(|(_, new)| new.inherit);
        let heirs = rules.find_heirs(prefix, is_inherited);
        let coverage = rules.version_coverage(bytes, step.revision);
        let versions_before = rules.versions_of(bytes);

        // Replace the row.
        let knows_all_endings = self.semantics().rules_know_all_endings();
        let rules = &mut self.tracking_mut().rules;
        rules.rows.remove(bytes);
        rules.sorted.remove(bytes);
        match rule {
            Some((rule, extension)) => {
                let applied = AppliedRule { prefix, rule, extension, knows_all_endings, adds_up };
                rules.load(prefix.clone(), RuleRow::new(applied, coverage.since, coverage.gaps));
            }
            None => rules.add_gaps_to_outer_rule(prefix, coverage),
        }

        // Make or drop versions, first under the rules that inherit from this one.
        let mut work = 0;
        for heir in heirs {
            self.tracking_mut().rules.note_first_versions(&heir, step.revision);
            self.adapt_versions(&heir.prefix, heir.versions_before, &mut work, step)?;
        }
        self.adapt_versions(prefix, versions_before, &mut work, step)?;

        if rule.is_some_and(|(rule, _)| rule.secret) {
            self.take_over_secrecy(prefix);
        }
        self.log_rule(prefix, old_settings, step);
        // What was validated under the old rules must not be written under the new ones.
        if !self.semantics().rule_change_spares_other_uploads() {
            self.folders_mut().uploads = Default::default();
        }
        self.folders_mut().uploads.drop_under(bytes);
        self.invalidate_campaign_values(prefix);
        step.touch(WatchSubject::Revoked, rule_key(bytes));
        step.touch(WatchSubject::Folder, prefix.clone());
        Ok(())
    }

    /// Refuses settings that exceed their limits, or that name an unknown role as the publisher.
    fn check_rule_settings(&self, rule: &FolderRule, extension: &RuleExtension) -> Result<()> {
        extension.check(rule)?;
        if !extension.publisher.is_empty() && self.acl.role_named(&extension.publisher).is_none() {
            return Err(Refusal::UnknownPublisher { role: extension.publisher.chars().take(MAX_NAME).collect() });
        }
        Ok(())
    }
}
