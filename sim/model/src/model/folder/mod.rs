//! Rules, versions and expiries: what a folder adds to every write of its keys (C1, C3 to C5).
//!
//! `routes.rs` has `/v1/folder` itself, `merge.rs` the drafts whose folder has changed, `locks.rs` the keys of locks, and
//! `usage.rs` what counts against a quota.

mod locks;
mod merge;
mod rollouts;
mod routes;
mod usage;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

pub use self::routes::{admit, read, write};
use super::{Model, ModelPast, Table, under};
use crate::expected::{Refusable, require};
use crate::request::{Request, list, number, text};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Folders {
    rules: Table,
    /// The prefixes of the rules that were set before protections added up.
    old_rules: BTreeSet<String>,
    /// The revision of the last change of a rule.
    pub(super) ruled: u64,
    /// What the log shows of each change of a rule, by revision.
    rule_log: BTreeMap<u64, Arc<Value>>,
    versions: Versions,
    /// The revision of the last change of each key, also if it was a deletion.
    changed: BTreeMap<String, u64>,
    /// The same without the changes of locks.
    changed_files: BTreeMap<String, u64>,
    /// The keys that taking their lock has created, and that nobody has written while it was free.
    made_by_locks: BTreeSet<String>,
    /// These two by prefix and name.
    drafts: Table,
    reports: Table,
    /// The last reports of the hosts that have left, and by host and draft those with an error.
    dropouts: Table,
    failures: Table,
}

/// The first cluster version whose protections add up.
const ADDS_UP_SINCE: u8 = 13;

fn protects(rule: &Value) -> bool {
    rule["Secret"] == true || rule["Review"] == true
}

impl Folders {
    /// The rule with the longest prefix.
    fn rule(&self, key: &str) -> Option<(&String, &Arc<Value>)> {
        self.rules.iter().rfind(|(prefix, _)| key.starts_with(*prefix))
    }

    /// A restore keeps the protections of the cluster. The other settings of their keys are those of the backup.
    pub(super) fn add_protections(&mut self, cluster: &Folders) {
        for (prefix, protected) in cluster.rules.iter().filter(|(_, rule)| protects(rule)) {
            let saved = self.rule(prefix);
            let is_old = saved.is_none_or(|(rule_prefix, _)| self.old_rules.contains(rule_prefix))
                && cluster.old_rules.contains(prefix);
            let mut rule = saved.map_or(json!({"Versions": 0, "Format": "", "Schema": ""}), |(_, rule)| json!(**rule));
            rule["Prefix"] = prefix.as_str().into();
            for setting in ["Secret", "Review"] {
                rule[setting] = (rule[setting] == true || protected[setting] == true).into();
            }
            self.rules.insert(prefix.clone(), rule.into());
            self.set_age(prefix, is_old);
        }
    }

    fn set_age(&mut self, prefix: &str, is_old: bool) {
        self.old_rules.remove(prefix);
        self.old_rules.extend(is_old.then(|| prefix.to_owned()));
    }
}

/// By key, oldest first.
pub type Versions = BTreeMap<String, Vec<Arc<Version>>>;

#[derive(Debug, PartialEq, Eq)]
pub struct Version {
    revision: u64,
    /// Null for a deletion.
    row: Value,
    /// What the log must show of its author and message.
    stamp: Value,
    is_first: bool,
}

/// The log times at which keys and reports end. They can change without a revision.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Timers {
    pub keys: BTreeMap<String, u64>,
    pub reports: BTreeMap<String, u64>,
}

/// What a request does to a key that it names.
struct KeyWrite<'a> {
    key: &'a str,
    is_tree: bool,
    /// In base64.
    value: Option<String>,
    /// The session that takes the lock.
    locker: Option<&'a str>,
}

fn key_writes(request: &Request) -> Vec<KeyWrite<'_>> {
    let plain = KeyWrite { key: &request.name, is_tree: request.has("recurse"), value: None, locker: None };
    match (request.method, request.route) {
        ("PUT", "/v1/kv/{*key}") => {
            let value = Some(BASE64_STANDARD.encode(text(&request.body)));
            vec![KeyWrite { value, locker: request.get("acquire"), ..plain }]
        }
        ("DELETE", "/v1/kv/{*key}") => vec![plain],
        ("PUT", "/v1/lock/{*key}") => vec![KeyWrite { locker: request.get("session"), ..plain }],
        (_, "/v1/txn") => Vec::from_iter(list(&request.body).iter().filter_map(|operation| {
            let (fields, verb) = (&operation["KV"], operation["KV"]["Verb"].as_str()?);
            let value = ["set", "cas", "lock", "unlock"].contains(&verb).then(|| text(&fields["Value"]).into());
            let (key, locker) = (text(&fields["Key"]), (verb == "lock").then(|| text(&fields["Session"])));
            let write = KeyWrite { key, is_tree: verb == "delete-tree", value, locker };
            Some(write).filter(|write| write.value.is_some() || verb.starts_with("delete"))
        })),
        _ => Vec::new(),
    }
}

/// A key without its lock and its indexes.
fn content(row: Option<&Arc<Value>>) -> Value {
    row.map_or(Value::Null, |row| json!({"Key": row["Key"], "Value": row["Value"], "Flags": row["Flags"]}))
}

impl Model {
    /// The rule with the longest prefix, or null.
    fn rule(&self, key: &str) -> &Value {
        self.tables.folders.rule(key).map_or(&Value::Null, |(_, rule)| rule)
    }

    /// That rule, and those above it that are inherited.
    fn rules<'a>(&'a self, key: &'a str) -> impl Iterator<Item = &'a Value> {
        let above = super::rows(&self.tables.folders.rules).filter(move |rule| key.starts_with(text(&rule["Prefix"])));
        above.filter(move |rule| rule["Inherit"] == true || *rule == self.rule(key))
    }

    /// The rules whose review and secrecy hold for a key. Only an old rule ends those of another old one.
    fn protecting<'a>(&'a self, key: &'a str) -> impl DoubleEndedIterator<Item = &'a Value> {
        let is_old = |rule: &Value| self.tables.folders.old_rules.contains(text(&rule["Prefix"]));
        let above = self.tables.folders.rules.iter().filter(move |(prefix, _)| key.starts_with(*prefix));
        let is_ended =
            move |rule: &Value| is_old(rule) && is_old(self.rule(key)) && self.rules(key).all(|it| it != rule);
        above.map(|(_, rule)| &**rule).filter(move |rule| !is_ended(rule))
    }

    fn has_setting(&self, key: &str, setting: &str) -> bool {
        self.protecting(key).any(|rule| rule[setting] == true)
    }

    fn versions_kept(&self, key: &str) -> usize {
        self.rules(key).map(|rule| number(&rule["Versions"]) as usize).max().unwrap_or(0)
    }

    /// The only schema of the generator demands a number. No key has the ending of a format.
    fn validate_value(&self, key: &str, value: &str) -> Refusable<()> {
        let bytes = BASE64_STANDARD.decode(value).unwrap_or_default();
        let parsed = serde_json::from_slice::<Value>(&bytes);
        self.rules(key).try_for_each(|rule| match (text(&rule["Format"]), text(&rule["Schema"])) {
            ("auto", _) | ("", "") => Ok(()),
            (_, schema) => require(parsed.as_ref().is_ok_and(|value| schema.is_empty() || value.is_number()), 400),
        })
    }

    pub(super) fn validate_values(&self, request: &Request) -> Refusable<()> {
        let validate = |write: &KeyWrite<'_>| Some(self.validate_value(write.key, write.value.as_ref()?));
        key_writes(request).iter().filter_map(validate).collect()
    }

    /// The lock of a missing key creates it without a value.
    pub(super) fn validate_lock(&self, key: &str) -> Refusable<()> {
        if self.tables.keys.contains_key(key) { Ok(()) } else { self.validate_value(key, "") }
    }

    /// Whether a waiter may not create this key.
    pub(super) fn checks_creation(&self, key: &str) -> bool {
        self.refuse_reviewed(key).and_then(|()| self.validate_value(key, "")).is_err()
    }

    fn refuse_reviewed(&self, key: &str) -> Refusable<()> {
        require(!self.has_setting(key, "Review"), 400)
    }

    /// Under review, no write may prepare a later change: by an expiry, or by a lock that creates or deletes its key.
    pub(super) fn review_before(&self, request: &Request) -> Refusable<()> {
        let deletes = |session: &str| self.tables.sessions.get(session).is_some_and(|row| row["Behavior"] == "delete");
        let prepares = |write: &&KeyWrite<'_>| {
            request.has("expire")
                || write.locker.is_some_and(|id| !self.tables.keys.contains_key(write.key) || deletes(id))
        };
        key_writes(request).iter().filter(prepares).try_for_each(|write| self.refuse_reviewed(write.key))
    }

    /// A write that names a key with a rule changes no value that needs a review.
    pub(super) fn review_after(&self, request: &Request) -> Refusable<()> {
        let has_rule = |write: &KeyWrite<'_>| {
            !self.rule(write.key).is_null() || write.is_tree && under(&self.tables.folders.rules, write.key).count() > 0
        };
        if key_writes(request).iter().any(has_rule) {
            // A session that a lone write revokes ends after the review, and takes its keys along as if it were destroyed.
            let is_named = |key: &str| key == request.name || request.has("recurse") && key.starts_with(&request.name);
            let mut reviewed = self.edited.iter().filter(|key| !request.route.starts_with("/v1/kv/") || is_named(key));
            reviewed.try_for_each(|key| self.refuse_reviewed(key))
        } else {
            Ok(())
        }
    }

    /// Follows each change of a key. `old` is the row that it had.
    pub(super) fn track(&mut self, key: &str, old: Option<&Arc<Value>>) {
        self.track_file(key, old);
        let new = self.tables.keys.get(key);
        if new != old {
            self.tables.folders.changed.insert(key.into(), self.revision);
        }
        if content(new) != content(old) {
            self.timers.keys.remove(key);
            self.edited.insert(key.into());
            self.record_version(key);
        }
    }

    pub(super) fn names_ruled_key(&self, request: &Request) -> bool {
        let is_below = |prefix: &String| request.has("recurse") && prefix.starts_with(&request.name);
        self.tables.folders.rules.keys().any(|prefix| request.name.starts_with(prefix) || is_below(prefix))
    }

    fn record_version(&mut self, key: &str) {
        let (revision, row) = (self.revision, content(self.file(key)));
        let newest = self.tables.folders.versions.get(key).and_then(|of_key| of_key.last());
        if self.spares_locks() && row.is_null() && newest.is_none_or(|version| version.row.is_null()) {
            return;
        }
        let versions = self.tables.folders.versions.entry(key.into()).or_default();
        // Only the last change of an entry counts.
        *versions = self.earlier_versions.entry(key.into()).or_insert_with(|| versions.clone()).clone();
        let is_first = versions.is_empty();
        versions.push(Version { revision, row, stamp: self.stamp.clone(), is_first }.into());
        self.trim_versions(key);
    }

    /// A deleted key keeps as many values as one that exists.
    fn trim_versions(&mut self, key: &str) {
        let kept = self.versions_kept(key);
        let kept = kept + usize::from(kept > 0 && self.file(key).is_none());
        let all = &mut self.tables.folders.versions;
        all.get_mut(key).into_iter().for_each(|of_key| drop(of_key.drain(..of_key.len().saturating_sub(kept))));
        all.retain(|_, of_key| !of_key.is_empty());
    }

    /// The keys at a revision. Beyond the history only versions can respond, which know neither locks nor indexes.
    pub(super) fn keys_at(&self, prefix: &str, at: u64, past: ModelPast<'_>) -> Refusable<Table> {
        require(at <= past.last().revision.max(1), 400)?;
        let (is_versioned, then) = (self.versions_kept(prefix) > 0, past.at_revision(at));
        if at < self.tables.epoch {
            require(is_versioned, 410)?;
            let then = |(key, versions): (&String, &Vec<Arc<Version>>)| {
                let row = &versions.iter().rfind(|version| version.revision <= at)?.row;
                (!row.is_null()).then(|| (key.clone(), row.clone().into()))
            };
            return Ok(self.tables.folders.versions.iter().filter_map(then).collect());
        }
        let mut keys = then.tables.keys.clone();
        if self.spares_locks() && is_versioned && at < past.last().history_floor {
            let is_unchanged = |key: &str| (1..=at).contains(&super::modify_index(self.tables.keys.get(key)));
            let has_version = |key: &str| {
                let of_key = self.tables.folders.versions.get(key).into_iter().flatten();
                of_key.rev().find(|version| version.revision <= at).is_some_and(|version| !version.row.is_null())
            };
            keys.retain(|key, row| !then.belongs_to_lock(key, row) || is_unchanged(key) || has_version(key));
        }
        match is_versioned && self.is_beyond_history(at, past) {
            true => Ok(keys.iter().map(|(key, row)| (key.clone(), content(Some(row)).into())).collect()),
            false => Ok(keys),
        }
    }

    /// Whether the keys under a prefix have all their versions from a revision on.
    pub(super) fn versions_reach(&self, prefix: &str, at: u64) -> bool {
        let Folders { rules, ruled, versions, .. } = &self.tables.folders;
        let mut prefixes = under(rules, prefix).map(|(rule_prefix, _)| &**rule_prefix).chain([prefix]);
        let mut oldest =
            versions.iter().filter(|(key, _)| key.starts_with(prefix)).map(|(_, rule_prefix)| &rule_prefix[0]);
        *ruled <= at
            && !self.is_lock_key(prefix)
            && prefixes.all(|rule_prefix| self.versions_kept(rule_prefix) > 0)
            && oldest.all(|version| version.is_first || version.revision <= at)
    }

    pub(super) fn expire(&mut self) {
        let (now, Timers { keys, reports }) = (self.time, self.timers.clone());
        let mut due = Vec::from_iter(keys.into_iter().filter(|(_, until)| *until <= now).map(|(key, _)| key));
        // The next waiter needs another revision for its fence.
        due.retain(|key| !(self.granted.contains(key) && self.tables.queues.contains_key(key)));
        self.delete_all(&due);
        reports.iter().filter(|(_, until)| **until <= now).for_each(|(name, _)| self.set_report(name, None));
        self.timers.reports.retain(|_, until| *until > now);
    }

    /// The tables are those of `backup` already. A key has the time left that it had at the log time `then`.
    pub(super) fn restore_folders(&mut self, backup: &Model, then: u64) {
        let left = |(key, until): (&String, &u64)| (key.clone(), self.time + until.saturating_sub(then));
        self.timers = Timers { keys: backup.timers.keys.iter().map(left).collect(), ..Timers::default() };
        backup.tables.keys.iter().for_each(|(key, old)| self.track(key, Some(old)));
        self.tables.folders.reports.clear();
        self.tables.folders.dropouts.clear();
        self.tables.folders.failures.clear();
        for draft in self.tables.folders.drafts.values_mut().map(Arc::make_mut) {
            if draft["Folder"] == backup.indexes_under(text(&draft["Prefix"])) {
                draft["Folder"]
                    .as_object_mut()
                    .into_iter()
                    .flatten()
                    .for_each(|(_, since)| *since = self.revision.into());
                draft["Since"] = self.revision.into();
            }
        }
    }

    /// The index of each key under a prefix.
    fn indexes_under(&self, prefix: &str) -> Value {
        under(&self.tables.keys, prefix).map(|(key, row)| (key, row["ModifyIndex"].clone())).collect()
    }
}
