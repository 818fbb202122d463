//! `/v1/kv` (docs/guides/keys.md).

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

use super::permissions::{Level, prefix_end};
use super::{Model, ModelPast, Permissions, modify_index, under, upsert};
use crate::expected::{ExpectedResponse, Refusable, ok, require, status};
use crate::request::{Request, millis, text};

/// What a write stores: a value in base64, and flags.
pub type Content<'a> = (&'a str, u64);

pub fn read(
    now: &Model,
    request: &Request,
    permissions: &Permissions,
    past: ModelPast<'_>,
) -> Refusable<ExpectedResponse> {
    let (key, at) = (&request.name, request.number("at"));
    let then = at.map(|at| now.keys_at(key, at, past)).transpose()?;
    let (keys, model) = (then.as_ref().unwrap_or(&now.tables.keys), at.map_or(now, |at| past.at_revision(at)));
    if !request.has("keys") && !request.has("recurse") {
        permissions.demand("key", key, Level::Read)?;
        let row = keys.get(key).ok_or(status(404))?;
        let raw = || String::from_utf8(BASE64_STANDARD.decode(text(&row["Value"])).unwrap_or_default()).ok();
        let body = if request.has("raw") { json!(raw()) } else { json!([**row]) };
        return Ok(ok(body).fenced(row.get("Session").and(model.tables.fences.get(key).copied())));
    }
    let separator = request.get("separator").or(request.get("seperator")).filter(|_| request.has("keys"));
    let mut found: Vec<(&str, &Value)> = Vec::new();
    for (name, row) in under(keys, key).filter(|(name, _)| permissions.allows("key", name, Level::Read)) {
        let cut = separator.and_then(|separator| Some(name[key.len()..].find(separator)? + separator.len()));
        let name = cut.map_or(&**name, |cut| &name[..key.len() + cut]);
        if name > request.get("start_after").unwrap_or_default() && found.last().is_none_or(|last| last.0 != name) {
            found.push((name, row));
        }
    }
    require(!found.is_empty(), 404)?;
    let limit = request.number("limit").map_or(found.len(), |limit| found.len().min(limit as usize));
    let next = (limit < found.len()).then(|| found[limit - 1].0.into());
    let bodies = found[..limit].iter().map(|(name, row)| if request.has("keys") { json!(name) } else { json!(row) });
    Ok(ExpectedResponse { next, ..ok(Value::from_iter(bodies)) })
}

pub fn admit(model: &Model, request: &Request, permissions: &Permissions) -> Refusable<()> {
    let key = &request.name;
    match request.has("recurse") {
        true => permissions.demand_range("key", (key, &prefix_end(key)), Level::Write)?,
        false => permissions.demand("key", key, Level::Write)?,
    }
    model.authorize_locker(request.get("acquire").unwrap_or_default(), permissions)
}

pub fn write(model: &mut Model, request: &Request) -> Refusable<ExpectedResponse> {
    let (key, cas, fence) = (&request.name, request.number("cas"), request.number("fence"));
    let value = BASE64_STANDARD.encode(text(&request.body));
    let content = (&*value, request.number("flags").unwrap_or_default());
    model.check_fence(request)?;
    let granted = request.get("acquire").map(|session| model.acquire(key, content, session)).transpose()?;
    let done = match request.get("release") {
        _ if let Some(fence) = granted => fence.is_some(),
        Some(session) => {
            model.release_revoked(key, session, fence);
            model.release(key, Some(content), session, fence)
        }
        None if request.method == "PUT" => model.set(key, content, cas),
        None if request.has("recurse") => model.delete_tree(key),
        None => model.delete(key, cas),
    };
    if let Some(life) = request.get("expire").filter(|_| done) {
        model.timers.keys.insert(key.clone(), model.time + millis(life));
    }
    Ok(ok(done).fenced(granted.flatten()))
}

impl Model {
    /// Refuses a request whose lock is not held with its fence (G3).
    pub(super) fn check_fence(&self, request: &Request) -> Refusable<()> {
        let is_held = |lock| self.tables.fences.get(lock).copied() == request.number("fence");
        require(request.get("lock").is_none_or(is_held), 409)
    }

    /// Changes a key, or creates it.
    pub(super) fn update(&mut self, key: &str, content: Option<Content<'_>>, change: impl FnOnce(&mut Value)) {
        let displaced = content.map(|(value, _)| self.revoke_displaced(key, Some(value))).unwrap_or_default();
        let new = || json!({"Key": key, "Value": "", "Flags": 0, "LockIndex": 0, "Session": ""});
        let old = self.tables.keys.get(key).cloned();
        let mut row = old.as_deref().map_or_else(new, Value::clone);
        if let Some((value, flags)) = content {
            (row["Value"], row["Flags"]) = (value.into(), flags.into());
        }
        change(&mut row);
        upsert(&mut self.tables.keys, key, row, self.revision);
        self.track(key, old.as_ref());
        displaced.iter().for_each(|id| self.end_session(id));
    }

    pub(super) fn set(&mut self, key: &str, content: Content<'_>, cas: Option<u64>) -> bool {
        let index = modify_index(self.tables.keys.get(key));
        let holds = cas.is_none_or(|cas| cas == index) && !self.takes_reserved_slot(key, content.0, cas.is_some());
        if holds {
            self.update(key, Some(content), |_| {});
            self.edited.extend(self.timers.keys.remove(key).map(|_| key.into()));
        }
        holds
    }

    /// A missing key counts as deleted.
    pub(super) fn delete(&mut self, key: &str, cas: Option<u64>) -> bool {
        let index = modify_index(self.tables.keys.get(key));
        let holds = index == 0 || cas.is_none_or(|cas| cas == index);
        if holds {
            self.delete_all(&[key.into()]);
        }
        holds
    }

    pub(super) fn delete_tree(&mut self, prefix: &str) -> bool {
        self.delete_all(&Vec::from_iter(under(&self.tables.keys, prefix).map(|(key, _)| key.clone())));
        true
    }

    /// The sessions that it revokes end last, so none of these keys gets a lock-delay.
    pub(super) fn delete_all(&mut self, keys: &[String]) {
        let displaced = Vec::from_iter(keys.iter().flat_map(|key| self.revoke_displaced(key, None)));
        for key in keys {
            if let Some(old) = self.tables.keys.remove(key) {
                self.track(key, Some(&old));
                self.freed.extend(self.tables.fences.remove(key).map(|_| key.into()));
            }
        }
        displaced.iter().for_each(|id| self.end_session(id));
    }
}
