//! `/v1/txn` (docs/guides/keys.md). Each operation sees those before it, and the response names every one that has
//! failed.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::permissions::{Level, prefix_end};
use super::{Model, Permissions, WriteOutcome, catalog, modify_index, under};
use crate::expected::{ExpectedResponse, Refusable, ok, require, status};
use crate::request::{Request, list, number, text};

/// The kind of an operation, its verb, and all its fields.
fn parts(operation: &Value) -> (&str, &str, &Value) {
    let (kind, fields) = operation.as_object().and_then(|one| one.iter().next()).expect("an operation has a kind");
    (kind, text(&fields["Verb"]), fields)
}

/// Runs `each` on all operations, and refuses the transaction if it fails for any.
fn for_all(request: &Request, mut each: impl FnMut(&Value) -> Refusable<()>) -> Refusable<()> {
    let failed = list(&request.body).iter().enumerate().filter(|(_, operation)| each(operation).is_err());
    let errors = Vec::from_iter(failed.map(|(number, _)| json!({"OpIndex": number})));
    let body = Some(json!({"Results": null, "Errors": errors}));
    if errors.is_empty() { Ok(()) } else { Err(ExpectedResponse { body, ..status(409) }) }
}

pub fn admit(model: &Model, request: &Request, permissions: &Permissions) -> Refusable<()> {
    let verdict = authorize(model, request, permissions);
    let could_use = |resource| permissions.allows_some(resource, "", Level::Read);
    if ["key", "node", "service", "session"].into_iter().any(could_use) || request.body.to_string().len() <= 16 << 10 {
        return verdict;
    }
    // A large body is not decoded for a token without any permission (docs/operate/access.md), unless the server knows
    // an older one.
    Err(verdict.err().map_or(status(403), |refusal| status(403).or(refusal)))
}

fn authorize(model: &Model, request: &Request, permissions: &Permissions) -> Refusable<()> {
    let mut services = BTreeMap::new();
    let only_reads = |verb: &str| verb.starts_with("get") || verb.starts_with("check");
    let writes = !list(&request.body).iter().all(|operation| only_reads(parts(operation).1));
    for_all(request, |operation| {
        let (kind, verb, fields) = parts(operation);
        let (key, node, row) = (text(&fields["Key"]), text(&fields["Node"]), &fields[kind]);
        match (kind, verb) {
            (_, "get" | "get-or-empty" | "get-tree") if !writes => Ok(()),
            ("KV", "get-tree") => permissions.demand_range("key", (key, &prefix_end(key)), Level::Read),
            ("KV", "get" | "get-or-empty") => permissions.demand("key", key, Level::Read),
            (_, "get") => require(permissions.allows_some("node", "", Level::Read), 403),
            ("KV", "check-session" | "check-index" | "check-fence") => permissions.demand("key", key, Level::Read),
            ("KV", "delete-tree") => permissions.demand_range("key", (key, &prefix_end(key)), Level::Write),
            ("KV", "lock") => {
                permissions.demand("key", key, Level::Write)?;
                model.authorize_locker(text(&fields["Session"]), permissions)
            }
            ("KV", _) => permissions.demand("key", key, Level::Write),
            ("Session", _) => model.authorize_session(text(&row["ID"]), permissions),
            ("Node", _) => model.authorize_new_node(row, permissions),
            ("Service", "set" | "cas") => {
                services.insert(catalog::key(node, text(&row["ID"])), row.clone());
                model.authorize_service(node, row, permissions)
            }
            ("Service", _) => {
                let names =
                    model.service(node, text(&row["ID"])).into_iter().chain([row]).map(|entry| &entry["Service"]);
                names.into_iter().try_for_each(|name| permissions.demand("service", text(name), Level::Write))
            }
            (_, "set" | "cas") => {
                let beside = services.get(&catalog::key(text(&row["Node"]), text(&row["ServiceID"])));
                model.authorize_check(text(&row["Node"]), row, beside.unwrap_or(&Value::Null), permissions)
            }
            _ => model.authorize_old_check(text(&row["Node"]), text(&row["CheckID"]), permissions),
        }
    })
}

pub fn read(model: &Model, request: &Request, permissions: &Permissions) -> Refusable<ExpectedResponse> {
    admit(model, request, permissions)?;
    request.get("lock").map_or(Ok(()), |lock| permissions.demand("key", lock, Level::Read))?;
    model.check_fence(request)?;
    Ok(to_api(&execute(&mut model.clone(), request, Some(permissions))?, Some(permissions)))
}

pub fn write(model: &mut Model, request: &Request) -> Refusable<WriteOutcome> {
    let (results, request) = (execute(model, request, None)?, request.clone());
    Ok(Box::new(move |later| Some(to_api(&results, later.permissions(&request).ok().as_ref()))))
}

/// A result, with the node that it belongs to.
type OperationResult = (Value, String);

fn to_api(results: &[OperationResult], permissions: Option<&Permissions>) -> ExpectedResponse {
    let is_seen = |(result, node): &&OperationResult| {
        let (kind, _, row) = parts(result);
        permissions.is_some_and(|permissions| match kind {
            "KV" => permissions.sees("key", text(&row["Key"])),
            "Node" => permissions.sees("node", text(&row["Node"])),
            "Service" => permissions.sees("node", node) && permissions.sees("service", text(&row["Service"])),
            _ => permissions.sees_check(row),
        })
    };
    let results = Value::from_iter(results.iter().filter(is_seen).map(|(result, _)| result.clone()));
    ok(json!({"Results": results, "Errors": null}))
}

/// With `permissions`, a read of what they hide finds nothing, and does not fail.
fn execute(model: &mut Model, request: &Request, permissions: Option<&Permissions>) -> Refusable<Vec<OperationResult>> {
    let mut results = Vec::new();
    // Freed locks wait for the last deletion.
    let mut deletions = list(&request.body).iter().filter(|operation| parts(operation).1.starts_with("delete")).count();
    for_all(request, |operation| {
        let (kind, verb, fields) = parts(operation);
        deletions -= usize::from(verb.starts_with("delete"));
        let hides = |row: &Value| {
            permissions.filter(|_| verb.starts_with("get")).is_some_and(|permissions| match kind {
                "KV" => !permissions.allows("key", text(&row["Key"]), Level::Read),
                _ => !permissions.allows_some("node", "", Level::Read),
            })
        };
        let rows = match kind {
            _ if verb == "get" && hides(fields) => Vec::new(),
            "KV" => on_key(model, verb, fields)?.into_iter().filter(|row| !hides(row)).collect(),
            "Session" => {
                model.destroy_session(text(&fields["Session"]["ID"]));
                Vec::new()
            }
            _ => on_catalog(model, kind, verb, fields)?,
        };
        let node = text(&fields["Node"]).to_ascii_lowercase();
        results.extend(rows.into_iter().map(|row| (json!({kind: row}), node.clone())));
        if deletions == 0 { model.hand_over() } else { Ok(()) }
    })?;
    Ok(results)
}

fn on_key(model: &mut Model, verb: &str, fields: &Value) -> Refusable<Vec<Value>> {
    let (key, session, index) = (text(&fields["Key"]), text(&fields["Session"]), number(&fields["Index"]));
    let (content, old) = ((text(&fields["Value"]), number(&fields["Flags"])), model.tables.keys.get(key).cloned());
    let holds = match verb {
        "get" => return Ok(vec![Value::clone(&*old.ok_or(status(409))?)]),
        "get-or-empty" => return Ok(vec![old.map_or(json!({"Key": key, "ModifyIndex": 0}), |old| json!(*old))]),
        "get-tree" => return Ok(under(&model.tables.keys, key).map(|(_, row)| row.clone()).collect()),
        "set" => model.set(key, content, None),
        "cas" => model.set(key, content, Some(index)),
        "lock" => model.lock_in_txn(key, content, session)?.is_some(),
        "unlock" => model.release(key, Some(content), session, Some(index).filter(|fence| *fence > 0)),
        "delete" => model.delete(key, None),
        "delete-cas" => model.delete(key, Some(index)),
        "delete-tree" => model.delete_tree(key),
        "check-session" => old.is_some_and(|old| old["Session"] == session),
        "check-index" => old.is_some() && modify_index(old.as_ref()) == index,
        "check-fence" => model.tables.fences.get(key) == Some(&index),
        _ => old.is_none(),
    };
    require(holds, 409)?;
    // Only reads return values.
    let mut row = model.tables.keys.get(key).map(|row| Value::clone(row));
    row.iter_mut().for_each(|row| row["Value"] = Value::Null);
    Ok(Vec::from_iter(row))
}

fn on_catalog(model: &mut Model, kind: &str, verb: &str, fields: &Value) -> Refusable<Vec<Value>> {
    let row = &fields[kind];
    let mut node = text(if kind == "Service" { &fields["Node"] } else { &row["Node"] }).to_owned();
    if let Some(known) = model.node_with(&row["ID"]).filter(|_| kind == "Node" && !["set", "cas"].contains(&verb)) {
        node = text(&known["Node"]).into();
    }
    let id = text(&row[if kind == "Service" { "ID" } else { "CheckID" }]);
    let find = |model: &Model| match kind {
        "Node" => model.node(&node).cloned(),
        "Service" => model.service(&node, id).cloned(),
        _ => model.check(&node, id).cloned(),
    };
    let index = find(model).map_or(0, |old| number(&old["ModifyIndex"]));
    require(!verb.ends_with("cas") || index == number(&row["ModifyIndex"]) && (index > 0 || verb == "cas"), 409)?;
    match (verb, kind) {
        ("get", _) => {}
        ("set" | "cas", "Node") => model.put_node(row),
        ("set" | "cas", "Service") => model.put_service(&node, row)?,
        ("set" | "cas", _) => model.put_check(&node, row)?,
        _ => {
            model.deregister(&node, (kind == "Service").then_some(id), (kind == "Check").then_some(id));
            return Ok(Vec::new());
        }
    }
    Ok(vec![find(model).ok_or(status(409))?])
}
