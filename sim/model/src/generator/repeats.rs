//! Repeats an earlier write: with one field changed, or at once after what it has created was removed.
//!
//! A comparison that forgets a field loses the first kind, and what a removal leaves behind shows in the second.

use std::collections::VecDeque;

use serde_json::Value;

use super::draw::RandomDraw;
use crate::choose::Choose;
use crate::request::{Request, text};

/// How many successful writes it remembers.
const KEPT: usize = 40;
/// These fields must agree with the path, or with each other.
const BOUND: &str = "ID AccessorID SecretID Name Kind ExpirationTTL ExpirationTime Prefix Node Check Checks Set Delete Draft \
                     Canary DryRun Template BindType BindName BindVars";

#[derive(Default)]
pub struct Repeats {
    /// The newest first.
    writes: VecDeque<Request>,
    /// The write that would bring back what was just removed.
    revival: Option<Request>,
}

impl Repeats {
    /// Call it for each successful write.
    pub fn learn(&mut self, request: &Request) {
        let removes = ["deregister", "deleterange", "revoke"].iter().any(|verb| request.route.contains(verb));
        if request.method != "DELETE" && !removes {
            self.writes.truncate(KEPT);
            return self.writes.push_front(request.clone());
        }
        let fields = ["ServiceID", "CheckID", "Node", "key", "ID"].map(|field| &request.body[field]);
        let named = fields.into_iter().find(|field| !field.is_null()).map(Value::to_string);
        let last = request.name.rsplit('/').next().unwrap_or_default();
        let family = |request: &Request| request.route.split('/').nth(2);
        let is_about = |write: &&Request| match &named {
            Some(name) => write.body.to_string().contains(name),
            None => write.name == request.name || [&write.body["ID"], &write.body["Name"]].map(text).contains(&last),
        };
        self.revival = self.writes.iter().filter(|write| family(write) == family(request)).find(is_about).cloned();
    }
}

impl RandomDraw<'_> {
    /// The write that brings back what was just removed, if there is any.
    pub fn revival(&mut self) -> Option<Request> {
        let old = self.memory.repeats.revival.take().filter(|_| self.chance(50))?;
        self.memory.writes += 1;
        Some(old.renumbered(self.memory.writes))
    }

    /// Replaces the request with the last successful one of its route, but keeps one of its own fields.
    pub fn amend(&mut self, number: u64) {
        let current = &self.request;
        let is_like =
            |old: &&Request| (old.method, old.route) == (current.method, current.route) && old.request_id.is_some();
        let Some(old) = self.memory.repeats.writes.iter().find(is_like).filter(|_| current.request_id.is_some()) else {
            return;
        };
        let mut amended = old.clone().renumbered(number);
        let fields = current.body.as_object().into_iter().flatten();
        let fields = Vec::from_iter(
            fields.filter(|(name, _)| BOUND.split(' ').all(|bound| bound != *name) && old.body.get(name).is_some()),
        );
        match &current.body {
            Value::String(_) if self.chance(50) => amended.body = current.body.clone(),
            Value::String(_) => {
                amended.query.retain(|(name, _)| *name != "flags");
                amended.query.push(("flags", self.below(3).to_string()));
            }
            _ if fields.is_empty() => {}
            _ => {
                let (name, value) = self.pick(&fields);
                amended.body[name] = value.clone();
            }
        }
        self.request = amended;
    }
}
