//! What the generator remembers of earlier responses. Much of it is out of date when it is used.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use serde_json::Value;

use super::races::Races;
use super::repeats::Repeats;
use crate::model::SpacePrefix;
use crate::request::{HttpResponse, MARK, Request, list, number, text};

/// How many ids of each kind it keeps.
const KEPT: usize = 4;

#[derive(Default)]
pub struct GeneratorMemory {
    /// The number of the last request.
    pub writes: u64,
    /// The newest ids of each kind, which is the word after `/v1/` or `/v1/acl/` in their routes.
    pub ids: BTreeMap<&'static str, VecDeque<String>>,
    /// Sessions, tokens and rules that it has forgotten. They are deleted, so that they do not pile up.
    pub retired: Vec<(&'static str, String)>,
    /// The sessions with a short TTL, which it leaves to expire.
    expiring: BTreeSet<String>,
    /// By accessor.
    pub secrets: BTreeMap<String, String>,
    /// The ModifyIndex of each name, and the mod revision of etcd's keys.
    pub indexes: BTreeMap<String, u64>,
    /// The session and the fence of each lock.
    pub holders: BTreeMap<String, (String, u64)>,
    /// The highest index and etcd revision that it has seen.
    pub index: u64,
    pub etcd_revision: u64,
    pub backup: Bytes,
    /// The body of the last successful registration.
    pub registration: Option<Value>,
    /// The lookup that clients repeat, by its route and by whether it is `cached`.
    pub popular: BTreeMap<(&'static str, bool), Request>,
    /// The prefixes that have a quota.
    pub quotas: BTreeSet<SpacePrefix>,
    pub races: Races,
    pub repeats: Repeats,
    /// The last operation that was drawn for ZooKeeper's protocol.
    pub znode_write: Option<crate::zookeeper::Op>,
}

/// The name under which the index of a row of Consul's API is kept.
pub fn name_of(node: &str, row: &Value) -> String {
    let names = ["Key", "CheckID", "Kind", "Name", "Service", "Node"].map(|field| text(&row[field]));
    match names {
        [_, "", _, _, "", _] => names.concat(),
        [_, "", ..] => format!("{node}/{}", text(&row["ID"])),
        [_, check, .., node] => format!("{node}/{check}"),
    }
}

impl GeneratorMemory {
    pub fn learn(&mut self, request: &Request, response: &HttpResponse, bytes: Bytes) {
        if response.status != 200 {
            return;
        }
        if (request.method, request.route) == ("GET", "/v1/snapshot") {
            self.backup = bytes;
        }
        if request.route == "/v1/catalog/register" {
            self.registration = Some(request.body.clone());
        }
        match (request.method, request.route) {
            ("PUT", "/v1/quota") => drop(self.quotas.insert(SpacePrefix::named_by(request))),
            ("DELETE", "/v1/quota") => drop(self.quotas.remove(&SpacePrefix::named_by(request))),
            _ => {}
        }
        self.races.learn(request, &response.body);
        if request.tag.is_some() || request.is_for_agent() && request.method == "PUT" {
            self.repeats.learn(request);
        }
        self.index = self.index.max(response.index.unwrap_or_default());
        self.etcd_revision = self.etcd_revision.max(number(&response.body["header"]["revision"]));
        if let Some((session, fence)) = request.get("acquire").or(request.get("session")).zip(response.fence) {
            self.holders.insert(request.name.clone(), (session.into(), fence));
        }
        self.learn_indexes(&request.name, &response.body);
        if let Some(revision) = response.body["Revision"].as_u64() {
            self.indexes.insert(format!("{}{}", request.name, text(&request.body["Draft"])), revision);
        }

        if request.route == "/v1/acl/login" {
            self.ids.insert("login", [text(&response.body["AccessorID"]).into()].into());
        }
        let kind = match request.route.trim_start_matches("/v1/").trim_start_matches("acl/").split('/').next() {
            Some("session") if request.route.ends_with("create") => "session",
            Some("token" | "login") if request.tag.is_some() => "token",
            Some("binding-rule") if request.tag.is_some() => "binding-rule",
            Some("policy" | "policies") => "policy",
            Some("role" | "roles") => "role",
            Some("query") => "query",
            _ => return,
        };
        let listed = list(&response.body).iter().filter(|row| text(&row["Name"]).contains(MARK));
        for row in listed.chain([&response.body]) {
            let Some(id) = row["AccessorID"].as_str().or(row["ID"].as_str()) else { continue };
            self.secrets.extend(row["SecretID"].as_str().map(|secret| (id.into(), secret.into())));
            self.expiring.extend(["1s", "2s"].contains(&text(&request.body["TTL"])).then(|| id.into()));
            let ids = self.ids.entry(kind).or_default();
            if !ids.iter().any(|known| known == id) {
                ids.push_front(id.into());
            }
            if ids.len() > KEPT {
                self.retired.extend(ids.pop_back().filter(|old| !self.expiring.remove(old)).map(|old| (kind, old)));
            }
        }
    }

    /// `node` is the node of the services in a value that does not name one.
    fn learn_indexes(&mut self, node: &str, value: &Value) {
        let node = value["Node"]["Node"].as_str().unwrap_or(node);
        match value {
            Value::Array(items) => items.iter().for_each(|item| self.learn_indexes(node, item)),
            Value::Object(fields) => {
                if let Some(index) = value["ModifyIndex"].as_u64() {
                    self.indexes.insert(name_of(node, value), index);
                } else if let Some(key) = value["key"].as_str() {
                    self.indexes.insert(key.into(), number(&value["mod_revision"]));
                }
                fields.values().for_each(|field| self.learn_indexes(node, field));
            }
            _ => {}
        }
    }
}
