//! The quotas of prefixes, and what each prefix stores (docs/reference/quotas.md).
//!
//! The model does not know how much memory a row takes. It knows the rows, and a lower and an upper bound for each.
//! `check/quotas.rs` judges a server's decision by these bounds.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::permissions::Level;
use super::{Model, Permissions, etcd, under};
use crate::expected::{ExpectedResponse, Refusable, at_least, ok, require};
use crate::request::{Request, list, text};

/// The first cluster version with quotas.
const SINCE: u8 = 13;
/// What a generated row takes beside its name and its value, at least and at most.
const MIN_OVERHEAD: u64 = 100;
const MAX_OVERHEAD: u64 = 1_024;

/// A prefix in the key space of one protocol.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SpacePrefix {
    pub space: String,
    pub prefix: String,
}

impl SpacePrefix {
    pub fn named_by(request: &Request) -> SpacePrefix {
        let [space, prefix] = ["space", "prefix"].map(|name| request.get(name).unwrap_or_default().to_owned());
        SpacePrefix { space, prefix }
    }

    /// In ZooKeeper's key space, a prefix is a subtree.
    pub fn covers(&self, space: &str, name: &str) -> bool {
        let Some(rest) = name.strip_prefix(&self.prefix) else { return false };
        self.space == space && (space != "zookeeper" || rest.is_empty() || rest.starts_with('/'))
    }
}

/// The rows under a prefix, each with the bytes of its name and its value. A row whose size can have changed in
/// another way gets another id.
#[derive(Debug, Default)]
pub struct StoredRows(BTreeMap<String, u64>);

impl StoredRows {
    pub fn add(&mut self, id: String, name: &str, value_bytes: usize) {
        self.0.insert(id, (name.len() + value_bytes) as u64);
    }

    pub fn min_bytes(&self) -> u64 {
        self.0.values().map(|bytes| bytes + MIN_OVERHEAD).sum()
    }

    pub fn max_bytes(&self) -> u64 {
        self.0.values().map(|bytes| bytes + MAX_OVERHEAD).sum()
    }

    /// Whether `other` has each of these rows, and none of them is smaller there.
    pub fn fit_into(&self, other: &StoredRows) -> bool {
        self.0.iter().all(|(id, bytes)| other.0.get(id) >= Some(bytes))
    }
}

/// A key or a folder to which a request writes.
pub struct DataWrite {
    pub name: String,
    /// Whether a server may take it for the write of a lock or a semaphore.
    pub may_be_lock: bool,
}

/// The length of a value that is in base64.
pub(super) fn decoded_length(value: &Value) -> usize {
    text(value).trim_end_matches('=').len() * 3 / 4
}

pub fn admit(request: &Request, permissions: &Permissions) -> Refusable<()> {
    permissions.demand("operator", "", Level::Write)?;
    require(request.number("bytes") != Some(0), 400)
}

/// Until the cluster version has risen, a server refuses a change of a quota before it proposes an entry.
pub fn require_version(version: u8) -> Refusable<()> {
    require(version >= SINCE, 400)
}

pub fn write(model: &mut Model, request: &Request) -> Refusable<ExpectedResponse> {
    let scope = SpacePrefix::named_by(request);
    let is_valid = match &*scope.space {
        "consul" => !scope.prefix.starts_with('/'),
        "zookeeper" => scope.prefix.starts_with('/'),
        _ => true,
    };
    require_version(model.version)?;
    require(is_valid, 400)?;
    match request.number("bytes") {
        Some(limit) => model.quotas.insert(scope, limit),
        None => model.quotas.remove(&scope),
    };
    Ok(ok(true))
}

/// Only a token with all permissions reads these routes.
pub fn read(model: &Model, request: &Request) -> ExpectedResponse {
    let selected = SpacePrefix::named_by(request);
    if request.route == "/v1/quotas" {
        let quotas = model.quotas.keys().filter(|scope| selected.covers(&scope.space, &scope.prefix));
        return ok(Value::from_iter(quotas.map(|scope| model.usage(scope))));
    }
    // The generator asks only for etcd's keys, because no other rows can make a child there.
    let keys = under(&model.tables.etcd_keys, &selected.prefix).map(|(key, _)| key);
    let children = BTreeSet::from_iter(keys.map(|key| match key[selected.prefix.len()..].find('/') {
        Some(slash) => &key[..=selected.prefix.len() + slash],
        None => key,
    }));
    // The bounds do not tell which children are the largest.
    if let Some(limit) = request.number("limit").filter(|limit| *limit < children.len() as u64) {
        return ok(json!({"Prefixes": vec![json!({"Space": selected.space, "Keys": at_least(1)}); limit as usize]}));
    }
    let usage = |child: &str| match child.ends_with('/') {
        true => model.usage(&SpacePrefix { prefix: child.into(), ..selected.clone() }),
        false => json!({"Space": selected.space, "Prefix": child, "Keys": 1, "Bytes": at_least(MIN_OVERHEAD)}),
    };
    ok(json!({"Prefixes": Value::from_iter(children.into_iter().map(usage))})).unordered()
}

impl Model {
    /// The pattern for a prefix in a response. The tree of znodes is no part of this model.
    fn usage(&self, scope: &SpacePrefix) -> Value {
        let mut usage = json!({"Space": scope.space, "Prefix": scope.prefix, "Limit": self.quotas.get(scope)});
        let keys = match &*scope.space {
            "consul" => &self.tables.keys,
            "etcd" => &self.tables.etcd_keys,
            _ => return usage,
        };
        usage["Keys"] = under(keys, &scope.prefix).count().into();
        usage["Bytes"] = at_least(self.stored_rows(scope).min_bytes());
        usage
    }

    /// What counts against the quota of a prefix of Consul's or etcd's keys. etcd's history does not.
    pub fn stored_rows(&self, SpacePrefix { space, prefix }: &SpacePrefix) -> StoredRows {
        let mut rows = StoredRows::default();
        if space == "etcd" {
            for (key, row) in under(&self.tables.etcd_keys, prefix) {
                rows.add(key.clone(), key, decoded_length(&row["value"]));
            }
            return rows;
        }
        for (key, row) in under(&self.tables.keys, prefix) {
            rows.add(format!("key {key} {}", row["Session"]), key, decoded_length(&row["Value"]));
        }
        self.add_folder_rows(prefix, &mut rows);
        rows
    }

    /// The names under which a write stores data. Deletions and the writes of locks have none, so no quota stops them.
    pub fn data_writes(&self, request: &Request) -> Vec<DataWrite> {
        let certain = |name: &str| DataWrite { name: name.into(), may_be_lock: false };
        let (key, is_lock) = (&request.name, request.has("acquire") || request.has("release"));
        match (request.method, request.route) {
            ("PUT", "/v1/kv/{*key}") if !is_lock && request.get("lock") != Some(key) => {
                vec![DataWrite { name: key.clone(), may_be_lock: key.ends_with("/.lock") && request.has("cas") }]
            }
            ("PUT", "/v1/txn") => {
                let operations = list(&request.body).iter().map(|operation| &operation["KV"]);
                let sets = operations.filter(|fields| fields["Verb"] == "set" || fields["Verb"] == "cas");
                sets.map(|fields| certain(text(&fields["Key"]))).collect()
            }
            ("PUT", route) if route.starts_with("/v1/folder/") => {
                self.names_written_by_folder(request).into_iter().map(certain).collect()
            }
            (_, "/v3/kv/put" | "/v3/kv/txn") => etcd::data_writes(self, request),
            _ => Vec::new(),
        }
    }

    /// Whether a request stores Consul's keys under a prefix that can have reached its quota.
    pub(super) fn may_meet_full_quota(&self, request: &Request) -> bool {
        let writes = if request.is_etcd() { Vec::new() } else { self.data_writes(request) };
        self.quotas.iter().any(|(scope, limit)| {
            writes.iter().any(|write| scope.covers("consul", &write.name))
                && self.stored_rows(scope).max_bytes() >= *limit
        })
    }

    /// A backup replaces the quotas, unless it is too old to have any.
    pub(super) fn restore_quotas(&mut self, backup: &Model, version_of_backup: u8) {
        if version_of_backup >= SINCE {
            self.quotas = backup.quotas.clone();
        }
    }
}
