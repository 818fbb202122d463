//! `/v1/config` and `/v1/connect/intentions` (docs/guides/mesh.md).

use serde_json::{Value, json};

use super::filter::passes;
use super::permissions::Level;
use super::{Model, Permissions, array, modify_index, rows, under, upsert};
use crate::expected::{ExpectedResponse, Refusable, exact, ok, require, status};
use crate::request::{Request, text};

/// The key of the intention that a request names.
fn pair(request: &Request, source: Option<&str>) -> String {
    format!("{}/{}", request.get("destination").unwrap_or_default(), source.unwrap_or_default())
}

/// The kind and the name of the entry that a request names, such as `service-defaults/web`.
fn target(request: &Request) -> String {
    let body = &request.body;
    if body.is_null() { request.name.clone() } else { format!("{}/{}", text(&body["Kind"]), text(&body["Name"])) }
}

pub fn read(model: &Model, request: &Request, permissions: &Permissions) -> Refusable<ExpectedResponse> {
    let (entries, intentions) = (&model.tables.entries, &model.tables.intentions);
    let exact = intentions.get(&pair(request, request.get("source")));
    match (request.route, request.name.split_once('/')) {
        ("/v1/connect/intentions", _) => {
            Ok(ok(array(rows(intentions).filter(|row| passes(request, row)))).shared().unordered())
        }
        ("/v1/connect/intentions/exact", _) => Ok(ok(Value::clone(exact.ok_or(status(404))?))),
        ("/v1/connect/intentions/check", _) => Ok(match exact.or(intentions.get(&pair(request, Some("*")))) {
            Some(intention) => ok(json!({"Allowed": intention["Action"] == "allow"})),
            None if model.setup.alone => ok(json!({"Allowed": model.setup.management.is_none()})),
            // Other clients can have intentions for all destinations.
            None => status(200),
        }),
        (_, Some((_, name))) => {
            permissions.demand("service", name, Level::Read)?;
            Ok(ok(Value::clone(entries.get(&request.name).ok_or(status(404))?)))
        }
        (_, None) => {
            let of_kind = under(entries, &request.name).map(|(_, entry)| entry).filter(|entry| passes(request, entry));
            Ok(ok(array(of_kind.filter(|entry| permissions.sees("service", text(&entry["Name"]))))).shared())
        }
    }
}

/// Only a token with all permissions is used for intentions.
pub fn admit(request: &Request, permissions: &Permissions) -> Refusable<()> {
    target(request).split_once('/').map_or(Ok(()), |(_, name)| permissions.demand("service", name, Level::Write))
}

pub fn write(model: &mut Model, request: &Request) -> Refusable<ExpectedResponse> {
    let (entries, intentions) = (&mut model.tables.entries, &mut model.tables.intentions);
    if let Some(source) = request.get("source") {
        let (key, destination) = (pair(request, Some(source)), request.get("destination"));
        let row = json!({
            "ID": "",
            "SourceName": source,
            "DestinationName": destination,
            "Precedence": if source == "*" { 8 } else { 9 },
            "Action": request.body["Action"],
            "Description": request.body["Description"],
            "Meta": exact(&request.body["Meta"]),
        });
        if request.method == "PUT" {
            intentions.insert(key, row.into())
        } else {
            intentions.remove(&key)
        };
        return Ok(ok(true));
    }
    let (key, cas) = (target(request), request.number("cas"));
    if cas.is_some_and(|cas| cas != modify_index(entries.get(&key))) {
        return Ok(ok(false));
    }
    match request.method {
        "PUT" => upsert(entries, &key, request.body.clone(), model.revision),
        _ => drop(entries.remove(&key)),
    }
    // A router needs a service that speaks HTTP.
    for (_, router) in under(entries, "service-router/") {
        let defaults = entries.get(&format!("service-defaults/{}", text(&router["Name"])));
        require(defaults.is_some_and(|defaults| defaults["Protocol"] != "tcp"), 500)?;
    }
    Ok(if request.method == "PUT" || cas.is_some() { ok(true) } else { status(200) })
}
