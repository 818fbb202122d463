//! etcd's keys and leases, through its JSON gateway (docs/guides/etcd.md).

use std::cmp::Ordering;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

use super::permissions::Level;
use super::quotas::DataWrite;
use super::{Model, ModelPast, Permissions, Table};
use crate::expected::{ExpectedResponse, Refusable, ok, status};
use crate::request::{Request, list, number, text};

const INVALID_ARGUMENT: u64 = 3;
const NOT_FOUND: u64 = 5;
const FAILED_PRECONDITION: u64 = 9;
const OUT_OF_RANGE: u64 = 11;

fn error(code: u64) -> ExpectedResponse {
    ExpectedResponse { status: if code == NOT_FOUND { 404 } else { 400 }, ..ok(json!({"code": code})) }
}

fn decoded(value: &Value) -> String {
    String::from_utf8(BASE64_STANDARD.decode(text(value)).unwrap_or_default()).unwrap_or_default()
}

/// The first key of a range, and the first one after it.
pub fn bounds(range: &Value) -> (String, String) {
    let (from, end) = (decoded(&range["key"]), decoded(&range["range_end"]));
    let end = if end.is_empty() { format!("{from}\0") } else { end };
    (from, end)
}

fn within<'a>(keys: &'a Table, range: &Value) -> Vec<&'a Value> {
    let (from, end) = bounds(range);
    keys.iter().filter(|(key, _)| from <= **key && **key < end).map(|(_, row)| &**row).collect()
}

/// A request as an operation of a transaction.
fn operation(request: &Request) -> Value {
    let kind = match request.route {
        "/v3/kv/range" => "request_range",
        "/v3/kv/put" => "request_put",
        "/v3/kv/deleterange" => "request_delete_range",
        _ => "request_txn",
    };
    json!({kind: request.body})
}

fn parts(operation: &Value) -> (&str, &Value) {
    let (kind, fields) = operation.as_object().and_then(|one| one.iter().next()).expect("an operation has a kind");
    (kind.trim_start_matches("request_"), fields)
}

/// A transaction needs the permissions for both of its branches, and a put those for all keys of its lease. Only a
/// token with all permissions uses the routes of leases.
fn authorize(model: &Model, operation: &Value, permissions: &Permissions) -> Refusable<()> {
    let demand = |range: &Value, level| {
        let (from, end) = bounds(range);
        permissions.demand("etcd_key", &from, level)?;
        permissions.demand_range("etcd_key", (&from, &end), level)
    };
    match parts(operation) {
        ("range", range) => demand(range, Level::Read),
        ("txn", txn) => {
            list(&txn["compare"]).iter().try_for_each(|compare| demand(compare, Level::Read))?;
            list(&txn["success"])
                .iter()
                .chain(list(&txn["failure"]))
                .try_for_each(|op| authorize(model, op, permissions))
        }
        ("put", put) if number(&put["lease"]) != 0 => {
            demand(put, Level::Write)?;
            let attached = model.leased_keys(number(&put["lease"]));
            attached.iter().try_for_each(|(key, _)| permissions.demand("etcd_key", key, Level::Write))
        }
        (_, range) => demand(range, Level::Write),
    }
}

pub fn admit(model: &Model, request: &Request, permissions: &Permissions) -> Refusable<()> {
    authorize(model, &operation(request), permissions)
}

pub fn read(
    model: &Model,
    request: &Request,
    permissions: &Permissions,
    past: ModelPast<'_>,
) -> Refusable<ExpectedResponse> {
    let (body, tables) = (&request.body, &model.tables);
    match request.route {
        "/v3/lease/keepalive" => {
            let id = number(&body["ID"]);
            let ttl = tables.leases.get(&id).filter(|_| !tables.condemned.contains(&id));
            Ok(ok(json!({"result": {"ID": id, "TTL": ttl}})))
        }
        "/v3/lease/timetolive" => {
            let Some(ttl) = tables.leases.get(&number(&body["ID"])) else { return Ok(ok(json!({"TTL": "-1"}))) };
            let keys = tables.etcd_keys.values().filter(|row| row["lease"] == body["ID"]).map(|row| &row["key"]);
            Ok(ok(json!({"grantedTTL": ttl, "keys": Vec::from_iter(keys)})))
        }
        _ => {
            authorize(model, &operation(request), permissions)?;
            match request.route {
                "/v3/kv/range" => range_at(model, body, past).map(ok),
                _ => transact(&mut model.clone(), request, past).map(ok),
            }
        }
    }
}

fn range_at(model: &Model, requested: &Value, past: ModelPast<'_>) -> Refusable<Value> {
    let now = past.last();
    match number(&requested["revision"]) {
        0 => Ok(range(model, requested)),
        revision if (now.compacted.min(now.etcd_revision)..=now.etcd_revision).contains(&revision) => {
            Ok(range(past.at_etcd_revision(revision), requested))
        }
        _ => Err(error(OUT_OF_RANGE)),
    }
}

/// Filters, then sorts, then limits. The count is that of the whole range.
fn range(model: &Model, requested: &Value) -> Value {
    let mut found = within(&model.tables.etcd_keys, requested);
    let count = found.len();
    found.retain(|row| {
        let fits = |field: &str| {
            let [min, max] = ["min", "max"].map(|bound| number(&requested[format!("{bound}_{field}")]));
            number(&row[field]) >= min && (max == 0 || number(&row[field]) <= max)
        };
        requested["count_only"] != true && fits("mod_revision") && fits("create_revision")
    });
    found.sort_by(|one, other| {
        let order = order(one, other, text(&requested["sort_target"]));
        if requested["sort_order"] == "DESCEND" { order.reverse() } else { order }
    });
    let limit = Some(number(&requested["limit"]) as usize).filter(|limit| *limit > 0).unwrap_or(usize::MAX);
    let mut kvs = Vec::from_iter(found.iter().take(limit).map(|row| Value::clone(row)));
    kvs.iter_mut().filter(|_| requested["keys_only"] == true).for_each(|row| row["value"] = Value::Null);
    json!({"kvs": kvs, "count": count, "more": found.len() > limit})
}

/// Compares two rows by the target of a sort or of a comparison.
fn order(one: &Value, other: &Value, target: &str) -> Ordering {
    let by_number = |field: &str| number(&one[field]).cmp(&number(&other[field]));
    match target {
        "VERSION" => by_number("version"),
        "CREATE" => by_number("create_revision"),
        "MOD" => by_number("mod_revision"),
        "LEASE" => by_number("lease"),
        "VALUE" => decoded(&one["value"]).cmp(&decoded(&other["value"])),
        _ => decoded(&one["key"]).cmp(&decoded(&other["key"])),
    }
}

/// It must hold for all keys of its range. A missing key has 0 in each number, and no value to compare.
fn holds(keys: &Table, compare: &Value) -> bool {
    let (found, target) = (within(keys, compare), text(&compare["target"]));
    let fits = |row: &Value| match (text(&compare["result"]), order(row, compare, target)) {
        ("GREATER", order) => order.is_gt(),
        ("LESS", order) => order.is_lt(),
        ("NOT_EQUAL", order) => order.is_ne(),
        (_, order) => order.is_eq(),
    };
    if found.is_empty() { target != "VALUE" && fits(&Value::Null) } else { found.into_iter().all(fits) }
}

pub fn write(model: &mut Model, request: &Request, past: ModelPast<'_>) -> Refusable<ExpectedResponse> {
    let (id, before) = (number(&request.body["ID"]), model.tables.etcd_keys.clone());
    let mut response = match request.route {
        "/v3/lease/grant" => match model.tables.leases.insert(id, number(&request.body["TTL"])) {
            Some(_) => return Err(error(FAILED_PRECONDITION)),
            None => request.body.clone(),
        },
        "/v3/kv/compaction" => match number(&request.body["revision"]) {
            revision if (model.compacted + 1..model.etcd_revision).contains(&revision) => json!({}),
            _ => return Err(error(OUT_OF_RANGE)),
        },
        "/v3/lease/revoke" => model.revoke(id).then(|| json!({})).ok_or(error(NOT_FOUND))?,
        _ => {
            check_claims(model, &operation(request))?;
            transact(model, request, past)?
        }
    };
    response["header"] = json!({"revision": model.etcd_revision - u64::from(model.tables.etcd_keys == before)});
    Ok(ok(response))
}

/// An operation, and all that are nested in it. Both branches of a transaction come before those of its nested transactions.
fn flattened(operation: &Value) -> Vec<(&str, &Value)> {
    let (kind, fields) = parts(operation);
    let branches = || list(&fields["success"]).iter().chain(list(&fields["failure"]));
    let nested = branches().flat_map(|op| flattened(op).into_iter().skip(1));
    [(kind, fields)].into_iter().chain(branches().map(parts)).chain(nested).collect()
}

/// The puts of all branches. One with a lease, or of a key that exists, can belong to a lock.
pub(super) fn data_writes(model: &Model, request: &Request) -> Vec<DataWrite> {
    let operation = operation(request);
    let puts = flattened(&operation).into_iter().filter(|(kind, _)| *kind == "put");
    puts.map(|(_, put)| {
        let name = decoded(&put["key"]);
        let may_be_lock = number(&put["lease"]) != 0 || model.tables.etcd_keys.contains_key(&name);
        DataWrite { name, may_be_lock }
    })
    .collect()
}

/// The name under which the directory of a key is delayed.
fn delay_name(key: &str) -> String {
    format!("etcd:{}", key.rfind('/').map_or(key, |slash| &key[..=slash]))
}

/// The name under which a key is delayed that a restore has taken from its lease.
fn taken_name(key: &str) -> String {
    format!("etcd key:{key}")
}

/// Whether a name is one of these two.
pub(super) fn is_claim_delay(name: &str) -> bool {
    name.starts_with("etcd:") || name.starts_with("etcd key:")
}

/// After a restore, a condemned lease claims no key, and no claim is executed during its delay (G1.8).
fn check_claims(model: &Model, operation: &Value) -> Refusable<()> {
    let operations = flattened(operation);
    let comparisons = Vec::from_iter(operations.iter().flat_map(|(_, fields)| list(&fields["compare"])));
    for (_, put) in operations.iter().filter(|(kind, _)| *kind == "put" && !comparisons.is_empty()) {
        let key = decoded(&put["key"]);
        let is_taken = model.has_own_delay(&taken_name(&key));
        if !is_taken && comparisons.iter().all(|compare| compare["target"] == "MOD") {
            continue;
        }
        let holder = model.tables.etcd_keys.get(&key).map_or(0, |row| number(&row["lease"]));
        let lease = if put["ignore_lease"] == true { holder } else { number(&put["lease"]) };
        if model.tables.condemned.contains(&lease) {
            return Err(error(NOT_FOUND));
        }
        let is_rival = lease != holder && model.tables.leases.contains_key(&lease);
        if (is_taken && (is_rival || lease == 0)) || (is_rival && model.is_delayed(&delay_name(&key))) {
            return Err(status(503));
        }
    }
    Ok(())
}

/// As in etcd, the error of a put comes before that of a read.
fn transact(model: &mut Model, request: &Request, past: ModelPast<'_>) -> Refusable<Value> {
    let before = model.tables.etcd_keys.clone();
    let mut failed_read = None;
    let mut read = |model: &Model, requested: &Value| {
        range_at(model, requested, past).map_err(|refusal| failed_read = Some(refusal)).unwrap_or_default()
    };
    let response = execute(model, &before, &operation(request), &mut read)?;
    failed_read.map_or(Ok(response), Err)
}

/// All comparisons see the keys `before` the transaction.
fn execute(
    model: &mut Model,
    before: &Table,
    operation: &Value,
    read: &mut dyn FnMut(&Model, &Value) -> Value,
) -> Refusable<Value> {
    let (kind, requested) = parts(operation);
    let (keys, wants_old) = (&mut model.tables.etcd_keys, requested["prev_kv"] == true);
    match kind {
        "range" => Ok(read(model, requested)),
        "put" => {
            let (key, revision) = (decoded(&requested["key"]), model.etcd_revision);
            let old = keys.get(&key).map_or(Value::Null, |old| Value::clone(old));
            let kept = |field: &str| match requested[format!("ignore_{field}")] == true {
                true if old.is_null() => Err(error(INVALID_ARGUMENT)),
                true => Ok(old[field].clone()),
                false => Ok(requested[field].clone()),
            };
            let (value, lease) = (kept("value")?, number(&kept("lease")?));
            if lease != 0 && !model.tables.leases.contains_key(&lease) {
                return Err(error(NOT_FOUND));
            }
            let row = json!({
                "key": requested["key"],
                "value": value,
                "lease": lease,
                "version": number(&old["version"]) + 1,
                "create_revision": old["create_revision"].as_u64().unwrap_or(revision),
                "mod_revision": revision,
            });
            keys.insert(key, row.into());
            Ok(json!({"prev_kv": wants_old.then_some(old)}))
        }
        "delete_range" => {
            let old = Vec::from_iter(within(keys, requested).into_iter().cloned());
            old.iter().for_each(|row| drop(keys.remove(&decoded(&row["key"]))));
            Ok(json!({"deleted": old.len(), "prev_kvs": wants_old.then_some(old)}))
        }
        _ => {
            let succeeded = list(&requested["compare"]).iter().all(|compare| holds(before, compare));
            let mut responses = Vec::new();
            for op in list(&requested[if succeeded { "success" } else { "failure" }]) {
                responses.push(json!({format!("response_{}", parts(op).0): execute(model, before, op, read)?}));
            }
            Ok(json!({"succeeded": succeeded, "responses": responses}))
        }
    }
}

impl Model {
    pub fn may_watch(&self, request: &Request) -> bool {
        let range = json!({"request_range": request.body["create_request"]});
        self.permissions(request).and_then(|permissions| authorize(self, &range, &permissions)).is_ok()
    }

    /// The events that a watch gets for the entry that leads from `before` to this model, and has this revision.
    pub fn etcd_events(&self, before: &Model, requested: &Value, revision: u64) -> Vec<Value> {
        let (old, new) = (&before.tables.etcd_keys, &self.tables.etcd_keys);
        let previous = |row: &Value| {
            let row = old.get(&decoded(&row["key"])).filter(|_| requested["prev_kv"] == true);
            row.map_or(json!({"key": null}), |row| Value::clone(row))
        };
        let is_wanted = |filter: &str| !list(&requested["filters"]).contains(&filter.into());
        let puts = within(new, requested)
            .into_iter()
            .filter(|row| old.get(&decoded(&row["key"])).is_none_or(|it| **it != **row));
        let deletions = within(old, requested).into_iter().filter(|row| !new.contains_key(&decoded(&row["key"])));
        let puts =
            puts.filter(|_| is_wanted("NOPUT")).map(|row| json!({"type": null, "kv": row, "prev_kv": previous(row)}));
        let deletions = deletions.filter(|_| is_wanted("NODELETE")).map(|row| {
            json!({"type": "DELETE", "kv": {"key": row["key"], "mod_revision": revision}, "prev_kv": previous(row)})
        });
        puts.chain(deletions).collect()
    }

    /// The keys of a lease, with their create revisions.
    fn leased_keys(&self, id: u64) -> Vec<(&String, u64)> {
        let rows = self.tables.etcd_keys.iter().filter(|(_, row)| row["lease"] == id);
        rows.map(|(key, row)| (key, number(&row["create_revision"]))).collect()
    }

    /// Condemns the restored leases that differ from those `before` the restore, and delays what those had.
    pub(super) fn restore_leases(&mut self, before: &Model, is_foreign: bool) {
        self.tables.condemned = self.tables.leases.keys().copied().collect();
        for (id, ttl) in &before.tables.leases {
            let keys = before.leased_keys(*id);
            let is_same = self.tables.leases.get(id) == Some(ttl) && self.leased_keys(*id) == keys;
            if is_same && !is_foreign && !before.tables.condemned.contains(id) {
                self.tables.condemned.remove(id);
            } else {
                let lasts = self.tables.leases.get(id) >= Some(ttl);
                for (key, _) in keys {
                    self.delay(&delay_name(key), ttl * 1_000);
                    let stays = lasts && self.tables.etcd_keys.get(key).is_some_and(|row| row["lease"] == *id);
                    if !stays {
                        self.delay(&taken_name(key), ttl * 1_000);
                    }
                }
            }
        }
    }

    /// Ends a lease with its keys. Returns whether it existed.
    pub(super) fn revoke(&mut self, id: u64) -> bool {
        self.tables.etcd_keys.retain(|_, row| row["lease"] != id);
        self.tables.condemned.remove(&id);
        self.tables.leases.remove(&id).is_some()
    }
}
