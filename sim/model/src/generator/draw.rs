//! A request while it is drawn, and the choices that all families share.

use quorate_node::world::Entropy;
use serde_json::Value;

use super::memory::GeneratorMemory;
use crate::choose::Choose;
use crate::request::Request;

/// An id that nothing has.
const NO_ID: &str = "0e0e0e0e-0000-4000-8000-000000000000";

pub const KEYS: &[&str] = &["gen-/a", "gen-/a/x", "gen-/a/y", "gen-/ab", "gen-/b/c/d", "gen-/b/e"];
/// Locks use fewer keys, so that sessions meet. The last two are twins.
pub const LOCKS: &[&str] = &["gen-/a", "gen-/a", "gen-/a", "gen-/a/x", "gen-/b/e", "gen-/b/e/.lock"];
pub const PREFIXES: &[&str] = &["gen-/", "gen-/a", "gen-/a/", "gen-/b/", "gen-/b/c"];
pub const NODES: &[&str] = &["gen-a", "gen-a", "gen-b", "gen-c"];
/// Only requests that create no node use another spelling.
pub const SPELLED_NODES: &[&str] = &["gen-a", "gen-a", "gen-b", "gen-c", "gen-A"];
pub const SERVICES: &[&str] = &["gen-web", "gen-web", "gen-db", "gen-WEB"];
pub const INSTANCES: &[&str] = &["gen-i1", "gen-i2"];
pub const CHECKS: &[&str] = &["gen-c1", "gen-c2", "gen-c3"];

pub struct RandomDraw<'a> {
    pub request: Request,
    pub memory: &'a mut GeneratorMemory,
    pub entropy: &'a dyn Entropy,
    /// The secret of the token with all permissions.
    pub management: String,
}

impl Choose for RandomDraw<'_> {
    fn below(&self, bound: u64) -> u64 {
        self.entropy.below(bound)
    }
}

impl RandomDraw<'_> {
    /// Up to so many values.
    pub fn some(&self, max: u64, one: impl Fn(&Self) -> Value) -> Value {
        (0..self.below(max + 1)).map(|_| one(self)).collect()
    }

    /// Each of these names, or not.
    pub fn subset(&self, percent: u64, names: &[&'static str]) -> Vec<&'static str> {
        names.iter().copied().filter(|_| self.chance(percent)).collect()
    }

    /// An id of an earlier response, most often a new one.
    pub fn id(&self, kind: &str) -> String {
        let ids = self.memory.ids.get(kind);
        let id = ids.and_then(|ids| ids.get(self.below(ids.len() as u64).min(self.below(8)) as usize));
        id.map_or(NO_ID, String::as_str).into()
    }

    /// An index for a check-and-set.
    pub fn index(&self, name: &str) -> u64 {
        match self.below(10) {
            0 | 1 => 0,
            2 => self.memory.index.max(1),
            _ => self.memory.indexes.get(name).copied().unwrap_or_default(),
        }
    }

    /// A session and a fence, most often those with which a lock was granted last.
    pub fn holder(&self, lock: &str) -> (String, u64) {
        let (session, fence) = self.memory.holders.get(lock).cloned().unwrap_or((self.id("session"), 1));
        (if self.chance(15) { self.id("session") } else { session }, fence - u64::from(self.chance(15)))
    }

    pub fn name(&mut self, among: &[&str]) -> &mut Self {
        self.request.name = self.pick(among).into();
        self
    }

    pub fn name_id(&mut self, kind: &str) -> &mut Self {
        self.request.name = self.id(kind);
        self
    }

    pub fn with(&mut self, parameter: &'static str, value: impl ToString) -> &mut Self {
        self.request.query.push((parameter, value.to_string()));
        self
    }

    /// Adds a parameter with one of these values, or not.
    pub fn maybe(&mut self, percent: u64, parameter: &'static str, among: &[&str]) -> &mut Self {
        if self.chance(percent) { self.with(parameter, self.pick(among)) } else { self }
    }

    /// Sends the request with a token of an earlier response, and returns its accessor.
    pub fn use_token(&mut self, kind: &str) -> String {
        let accessor = self.id(kind);
        self.request.token = self.secret(&accessor).into();
        accessor
    }

    pub fn secret(&self, accessor: &str) -> &str {
        self.memory.secrets.get(accessor).map_or(NO_ID, String::as_str)
    }

    /// The id in the path, which the body of an update may repeat.
    pub fn repeated_id(&self) -> &str {
        if self.chance(50) { &self.request.name } else { "" }
    }

    /// Sends the request with all permissions.
    pub fn as_manager(&mut self) -> &mut Self {
        self.request.token = self.management.clone();
        self
    }

    /// Sends a write without a request id. The returned text must be in the request, so that its entry can be found.
    pub fn mark(&mut self) -> String {
        self.request.request_id = None;
        format!("gen-{}", self.request.tag.as_deref().unwrap_or_default())
    }

    /// Sends a write without a request id and without a mark. Equal requests have the same tag.
    pub fn tag(&mut self, tag: String) {
        (self.request.tag, self.request.request_id) = (Some(tag), None);
    }

    pub fn freshness(&mut self) -> &mut Self {
        match self.below(10) {
            _ if self.request.has("cached") => self,
            0 | 1 => self.with("stale", ""),
            2 => self.maybe(100, "max_stale", &["100ms", "2s"]),
            3 => self.with("consistent", ""),
            4 => self.with("leader", ""),
            _ => self,
        }
    }

    /// Reads one of the last revisions.
    pub fn in_the_past(&mut self) {
        let at = self.memory.index.saturating_sub(self.below(30)).max(1);
        self.with("at", at).freshness().request.blocks = false;
    }

    /// Turns the write into the deletion of something that the memory has forgotten, if there is any.
    pub fn retire(&mut self) -> bool {
        let Some((kind, id)) = self.memory.retired.pop() else { return false };
        (self.request.method, self.request.route) = match kind {
            "session" => ("PUT", "/v1/session/destroy/{*id}"),
            "token" => ("DELETE", "/v1/acl/token/{*accessor}"),
            "binding-rule" => ("DELETE", "/v1/acl/binding-rule/{*id}"),
            _ => return false,
        };
        self.as_manager().request.name = id;
        true
    }
}
