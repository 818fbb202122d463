//! `/v1/folder` (docs/reference/folders.md): rules, pushes, drafts, the log and reports.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

use super::locks::has_lock_flags;
use super::rollouts::is_unlimited;
use super::{ADDS_UP_SINCE, protects};
use crate::expected::{ExpectedResponse, Refusable, at_least, ok, require, status};
use crate::log::Write;
use crate::model::permissions::{Level, prefix_end};
use crate::model::{Model, ModelPast, Permissions, rows, under};
use crate::request::{Request, list, number, text};

/// In milliseconds.
const REPORT_TTL: u64 = 300_000;

/// The word after `/v1/folder/`.
fn kind(request: &Request) -> &'static str {
    request.route.split('/').nth(3).unwrap_or_default()
}

/// The key of the draft or the report that a request names.
fn row_key(request: &Request) -> String {
    let field = if kind(request) == "content" { "Draft" } else { "Host" };
    let parameter = ["name", "draft", "host"].into_iter().find_map(|name| request.get(name));
    format!("{}\0{}", request.name, parameter.unwrap_or(text(&request.body[field])))
}

/// The keys that a push or a draft writes, each with its row, or with null to delete it.
pub(super) fn edits(change: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let deleted = list(&change["Delete"]).iter().map(|key| (text(key), &Value::Null));
    list(&change["Set"]).iter().map(|row| (text(&row["Key"]), row)).chain(deleted)
}

/// A rule without the fields that released clients refuse.
fn released(rule: &Value) -> Value {
    let mut rule = rule.clone();
    rule["Inherit"] = Value::Null;
    rule
}

impl Model {
    /// The innermost rule with the protection that it inherits, or null.
    fn effective_rule(&self, prefix: &str) -> Value {
        if self.rule(prefix).is_null() {
            return Value::Null;
        }
        let mut rule = released(self.rule(prefix));
        rule["Versions"] = self.versions_kept(prefix).into();
        ["Secret", "Review"].into_iter().for_each(|setting| rule[setting] = self.has_setting(prefix, setting).into());
        rule
    }

    fn extended(&self, rule: &Value) -> Value {
        let outer = self.protecting(text(&rule["Prefix"])).rev().skip(1);
        let outer = Vec::from_iter(outer.filter(|it| protects(it) && it["Inherit"] != true).map(|it| &it["Prefix"]));
        let mut rule = rule.clone();
        rule["ProtectedBy"] = if outer.is_empty() { Value::Null } else { json!(outer) };
        rule
    }

    /// The generator approves no merged value, so every key that has diverged stops a draft.
    fn refuse_diverged(&self, draft: &Value) -> Refusable<()> {
        require(!edits(draft).any(|(key, row)| self.has_diverged(draft, key, row)), 409)
    }

    /// The revision of the last change of each key that counts for its folder.
    fn changes(&self) -> &BTreeMap<String, u64> {
        if self.spares_locks() { &self.tables.folders.changed_files } else { &self.tables.folders.changed }
    }

    /// The last change under a prefix. A server may name a later revision.
    pub(super) fn last_change(&self, prefix: &str) -> u64 {
        let changes = self.changes().iter().filter(|(key, _)| key.starts_with(prefix));
        changes.map(|(_, revision)| *revision).fold(self.tables.epoch, u64::max)
    }

    /// Null if there is none.
    pub(super) fn draft(&self, request: &Request) -> &Value {
        self.tables.folders.drafts.get(&row_key(request)).map_or(&Value::Null, |draft| draft)
    }

    fn write_edits(&mut self, prefix: &str, change: &Value) -> ExpectedResponse {
        let (change, skipped) = self.leave_out(change, Model::skips);
        for (key, row) in edits(&change) {
            match row {
                Value::Null => self.delete(key, None),
                row => self.set(key, (text(&row["Value"]), number(&row["Flags"])), None),
            };
            self.adopt(key);
        }
        ok(json!({"Revision": at_least(self.last_change(prefix)), "Skipped": skipped})).unordered()
    }
}

pub fn read(
    model: &Model,
    request: &Request,
    permissions: &Permissions,
    past: ModelPast<'_>,
) -> Refusable<ExpectedResponse> {
    // The entry that raises the cluster version has followed the old rules, and reads follow the new ones.
    if model.version != past.last().version {
        return read(&Model { version: past.last().version, ..model.clone() }, request, permissions, past);
    }
    let (prefix, folders) = (&*request.name, &model.tables.folders);
    let sees = |key: &str| permissions.allows("key", key, Level::Read);
    let is_operator = permissions.allows("operator", "", Level::Read);
    let is_seen = |rule: &&Value| is_operator || permissions.allows_some("key", text(&rule["Prefix"]), Level::Read);
    match (request.method, kind(request)) {
        ("PUT", _) => {
            admit(model, request, permissions)?;
            model.check_fence(request)?;
            let mut copy = Model { revision: past.last().revision.max(1) + 1, ..model.clone() };
            let checked = push(&mut copy, request, &Write::default()).map_or_else(|refusal| refusal, |_| status(200));
            let is_old = request.body["Base"].as_u64().is_some_and(|base| model.is_beyond_history(base, past));
            Ok(if is_old { checked.or(status(409)) } else { checked })
        }
        (_, "rules") => {
            let rendered = |rule: &Value| if request.has("extended") { model.extended(rule) } else { released(rule) };
            Ok(ok(Value::from_iter(rows(&folders.rules).filter(is_seen).map(rendered))).shared())
        }
        (_, "content") => read_content(model, request, permissions, past),
        (_, "rollout") => super::rollouts::read(model, request, permissions, past),
        (_, "draft") => model.preview(prefix, model.draft(request), permissions),
        (_, "log") => {
            let mut log: BTreeMap<u64, Value> = BTreeMap::new();
            for (key, versions) in folders.versions.iter().filter(|(key, _)| key.starts_with(prefix) && sees(key)) {
                for version in
                    versions.iter().filter(|own| request.number("before").is_none_or(|end| own.revision < end))
                {
                    let entry = log.entry(version.revision).or_insert_with(|| version.stamp.clone());
                    let own = json!({"Key": key, "Deleted": version.row.is_null()});
                    entry["Keys"] = list(&entry["Keys"]).iter().cloned().chain([own]).collect();
                    entry["Revision"] = version.revision.into();
                }
            }
            for (revision, change) in folders.rule_log.range(..request.number("before").unwrap_or(u64::MAX)) {
                let ruled = text(&change["Rule"]["Prefix"]);
                if request.has("rules")
                    && is_seen(&&change["Rule"])
                    && (ruled.starts_with(prefix) || prefix.starts_with(ruled))
                {
                    log.entry(*revision).or_insert_with(|| Value::clone(change))["Rule"] = change["Rule"].clone();
                }
            }
            Ok(ok(Value::from_iter(log.into_values().rev().take(request.number("limit").unwrap_or(100) as usize))))
        }
        (_, "drafts") => {
            let rendered = |(_, draft): (_, &Value)| {
                let mut rendered = draft["Stamp"].clone();
                ["Prefix", "Canary", "Revision"].iter().for_each(|field| rendered[field] = draft[field].clone());
                (rendered["Name"], rendered["Keys"]) =
                    (draft["Draft"].clone(), edits(draft).filter(|(key, _)| sees(key)).count().into());
                (rendered["Keys"] != 0 || sees(text(&draft["Prefix"]))).then_some(rendered)
            };
            Ok(ok(Value::from_iter(under(&folders.drafts, prefix).filter_map(rendered))))
        }
        _ => {
            permissions.demand("key", prefix, Level::Read)?;
            let (own, last) = (format!("{prefix}\0"), model.last_change(prefix));
            // A host that has missed no change is shown at the revision of the folder.
            let rendered = |(_, report): (_, &Value)| {
                let (mut report, revision) = (report.clone(), number(&report["Revision"]));
                if report["Draft"] == "" && revision >= last {
                    report["Revision"] = at_least(revision);
                }
                report
            };
            Ok(ok(
                json!({"Revision": at_least(last), "Hosts": Value::from_iter(under(&folders.reports, &own).map(rendered))}),
            ))
        }
    }
}

fn read_content(
    model: &Model,
    request: &Request,
    permissions: &Permissions,
    past: ModelPast<'_>,
) -> Refusable<ExpectedResponse> {
    let (prefix, tables) = (&*request.name, &model.tables);
    let sees = |key: &str| permissions.allows("key", key, Level::Read);
    require(if request.has("host") { sees(prefix) } else { permissions.allows_some("key", prefix, Level::Read) }, 403)?;
    let mut keys =
        request.number("at").map_or_else(|| Ok(tables.keys.clone()), |at| model.keys_at(prefix, at, past))?;
    let draft = if request.has("draft") { model.draft(request) } else { model.canary_draft(request) };
    require(!request.has("draft") || !draft.is_null(), 404)?;
    // Versions from before a restore know only the flags.
    let is_lock_key = |key: &String, row: &Value| match request.number("at") {
        _ if !model.spares_locks() => false,
        None => model.belongs_to_lock(key, row),
        Some(at) if at < tables.epoch => has_lock_flags(row),
        Some(at) => past.at_revision(at).belongs_to_lock(key, row),
    };
    let mut locks =
        Vec::from_iter(under(&keys, prefix).filter(|(key, row)| is_lock_key(key, row)).map(|it| it.0.clone()));
    if request.has("contains") {
        locks.clear();
    }
    keys.retain(|key, _| !locks.contains(key));
    for (key, row) in edits(draft).filter(|(key, row)| !model.skips_in_draft(key, row)) {
        locks.retain(|lock| lock != key);
        let row =
            json!({"Value": row["Value"], "Flags": row["Flags"], "ModifyIndex": draft["Revision"], "Kept": row["Key"]});
        if row["Kept"].is_null() {
            keys.remove(key)
        } else {
            keys.insert(key.into(), row.into())
        };
    }
    let wanted = request.get("contains").unwrap_or_default().to_ascii_lowercase();
    let rendered = |(key, row): (&String, &Value)| {
        let value = String::from_utf8(BASE64_STANDARD.decode(text(&row["Value"])).ok()?).ok()?;
        let mut rendered = json!({"Key": key, "Value": row["Value"], "Flags": row["Flags"], "Secret": model.has_setting(key, "Secret")});
        row.get("ModifyIndex").into_iter().for_each(|index| rendered["ModifyIndex"] = index.clone());
        (sees(key) && (key.contains(&wanted) || value.contains(&wanted))).then_some(rendered)
    };
    let all = Vec::from_iter(under(&keys, prefix).filter_map(rendered));
    let locks = Value::from_iter(locks.iter().filter(|key| sees(key)).map(|key| json!({"Key": key})));
    let response_of = |keys: Vec<&Value>, deleted: Vec<&String>, is_complete: bool| {
        ok(json!({
            "Revision": request.number("at").map_or(at_least(model.last_change(prefix)), Value::from),
            "Rule": if is_complete { model.effective_rule(prefix) } else { Value::Null },
            "Draft": draft["Draft"],
            "DraftRevision": draft["Revision"],
            "Complete": is_complete,
            "Keys": keys,
            "Deleted": deleted,
            "Locks": if is_complete { &locks } else { &Value::Null },
        }))
    };
    let complete = response_of(all.iter().collect(), Vec::new(), true);
    let Some(since) = request.number("since").filter(|since| draft.is_null() && *since >= tables.epoch) else {
        return Ok(complete);
    };
    let gone = model.changes().iter().filter(|(key, revision)| **revision > since && model.file(key).is_none());
    let deleted = gone.map(|(key, _)| key).filter(|key| key.starts_with(prefix) && sees(key)).collect();
    Ok(response_of(all.iter().filter(|row| number(&row["ModifyIndex"]) > since).collect(), deleted, false).or(complete))
}

pub fn admit(model: &Model, request: &Request, permissions: &Permissions) -> Refusable<()> {
    let (prefix, draft) = (&*request.name, model.draft(request));
    let authorize = |change: &Value| match edits(change).count() {
        0 => permissions.demand("key", prefix, Level::Write),
        _ => edits(change).try_for_each(|(key, _)| permissions.demand("key", key, Level::Write)),
    };
    match (request.method, kind(request)) {
        (_, "rule") => {
            permissions.demand("operator", "", Level::Write)?;
            permissions.demand_range("key", (prefix, &prefix_end(prefix)), Level::Write)
        }
        (_, "report") => permissions.demand("key", prefix, Level::Read),
        ("DELETE", _) => authorize(draft),
        (_, "draft") => {
            authorize(draft)?;
            model.check_canaries(request, draft)?;
            if request.has("merge") && draft["Revision"].as_u64() == request.number("revision") {
                model.refuse_diverged(draft)?;
            }
            validate(model, draft)
        }
        _ => {
            let mut allowed = authorize(&request.body).and(if draft.is_null() { Ok(()) } else { authorize(draft) });
            let mut rules =
                under(&model.tables.folders.rules, prefix).map(|(_, rule)| rule).chain(model.protecting(prefix));
            if is_unlimited(text(&request.body["Canary"])) && rules.any(|rule| rule["Review"] == true) {
                allowed = allowed.and(permissions.demand("operator", "", Level::Write));
            }
            // A push in parts ends with the first part that is refused.
            match (allowed, validate(model, &request.body)) {
                (Err(denied), Err(invalid)) => Err(denied.or(invalid)),
                (allowed, valid) => allowed.and(valid),
            }
        }
    }
}

fn validate(model: &Model, change: &Value) -> Refusable<()> {
    list(&change["Set"]).iter().try_for_each(|row| model.validate_value(text(&row["Key"]), text(&row["Value"])))
}

pub fn write(model: &mut Model, request: &Request, write: &Write) -> Refusable<ExpectedResponse> {
    let (name, folders) = (row_key(request), &mut model.tables.folders);
    match (request.method, kind(request)) {
        (_, "rule") => set_rule(model, request),
        (_, "content") => return push(model, request, write),
        ("PUT", "draft") => return publish(model, request, write),
        (_, "draft") => drop(folders.drafts.remove(&name)),
        ("PUT", _) => {
            require(number(&request.body["Revision"]) < model.revision, 400)?;
            model.set_report(&name, Some(&request.body));
            model.timers.reports.insert(name, model.time + REPORT_TTL);
        }
        _ => {
            model.set_report(&name, None);
            model.timers.reports.remove(&name);
            if request.has("retire") {
                model.retire_host(&name);
            }
        }
    }
    Ok(ok(true))
}

fn set_rule(model: &mut Model, request: &Request) {
    let (prefix, folders) = (&request.name, &mut model.tables.folders);
    let rule = Some(&request.body).filter(|rule| !rule.is_null());
    let is_old = rule.is_some() && model.version < ADDS_UP_SINCE;
    if folders.rules.get(prefix).map(|old| &**old) == rule && folders.old_rules.contains(prefix) == is_old {
        return;
    }
    folders.set_age(prefix, is_old);
    folders.rules.remove(prefix);
    folders.rules.extend(rule.map(|rule| (prefix.clone(), rule.clone().into())));
    folders.ruled = model.revision;
    let mut change = model.stamp.clone();
    change["Revision"] = model.revision.into();
    change["Rule"] = json!({"Prefix": prefix});
    folders.rule_log.insert(model.revision, change.into());
    Vec::from_iter(folders.versions.keys().cloned()).iter().for_each(|key| model.trim_versions(key));
    for key in Vec::from_iter(model.tables.keys.keys().cloned()) {
        if !model.tables.folders.versions.contains_key(&key) {
            model.record_version(&key);
        }
    }
}

/// Who tells the authors of a draft apart: the subject of a login, the token, or without access control the address.
fn client(model: &Model, request: &Request, write: &Write) -> Value {
    let subject = model.token_with(&request.token).and_then(|token| token["Subject"].as_str());
    if model.setup.management.is_some() { json!(subject.unwrap_or(&request.token)) } else { json!(write.author) }
}

fn push(model: &mut Model, request: &Request, write: &Write) -> Refusable<ExpectedResponse> {
    let (prefix, body, base) = (&*request.name, &request.body, request.body["Base"].as_u64());
    // A server may also refuse if it has forgotten what happened since the base, or has dropped the parts.
    let may_conflict =
        write.is_staged || base.is_some_and(|base| model.may_be_trimmed(base, model.revision, write.history_floor));
    require(!(write.is_conflict && may_conflict), 409)?;
    validate(model, body)?;
    require(base.is_none_or(|base| (model.last_change(prefix)..model.revision).contains(&base)), 409)?;
    if body["Message"] != "" {
        model.stamp["Message"] = body["Message"].clone();
    }
    if body["Draft"] == "" {
        edits(body).try_for_each(|(key, _)| model.refuse_reviewed(key))?;
        return Ok(model.write_edits(prefix, body));
    }
    require(request.number("cas").is_none_or(|cas| cas == number(&model.draft(request)["Revision"])), 409)?;
    let (mut draft, skipped) = model.leave_out(body, Model::skips_in_draft);
    draft["Bases"] = model.bases(&draft);
    draft["Since"] = model.revision.into();
    draft["Authors"] =
        list(&model.draft(request)["Authors"]).iter().cloned().chain([client(model, request, write)]).collect();
    (draft["Prefix"], draft["Folder"]) = (prefix.into(), model.indexes_under(prefix));
    (draft["Revision"], draft["Stamp"]) = (model.revision.into(), model.stamp.clone());
    model.tables.folders.drafts.insert(row_key(request), draft.into());
    Ok(ok(json!({"Revision": model.revision, "Skipped": skipped})).unordered())
}

fn publish(model: &mut Model, request: &Request, write: &Write) -> Refusable<ExpectedResponse> {
    let draft = model.tables.folders.drafts.remove(&row_key(request)).ok_or(status(404))?;
    require(draft["Revision"].as_u64() == request.number("revision"), 409)?;
    match write.is_merge {
        true => model.refuse_diverged(&draft)?,
        false if draft["Folder"] == model.indexes_under(&request.name) => {}
        false => {
            // A server may have forgotten that only locks have changed.
            let since = number(&draft["Since"]);
            let is_forgotten = write.is_conflict && model.may_be_trimmed(since, model.revision, write.history_floor);
            require(model.spares_locks() && model.last_change(&request.name) <= since && !is_forgotten, 409)?;
        }
    }
    if list(&draft["Authors"]).contains(&client(model, request, write)) {
        require(edits(&draft).all(|(key, _)| model.refuse_reviewed(key).is_ok()), 403)?;
    }
    validate(model, &draft)?;
    // The versions name who wrote the draft, with the messages of both.
    model.stamp = draft["Stamp"].get("Accessor").map_or(Value::Null, |accessor| json!({"Accessor": accessor}));
    Ok(model.write_edits(&request.name, &draft))
}
