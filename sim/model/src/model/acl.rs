//! `/v1/acl`: tokens, policies, roles, auth methods, binding rules and logins (docs/operate/access.md).
//!
//! Tokens and roles have their links in the field `Links`, which the API does not show.

use serde_json::{Value, json};

use super::permissions::Level;
use super::{Model, ModelTables, Permissions, Table, WriteOutcome, at_once, replace, rows};
use crate::expected::{ExpectedResponse, Refusable, closed, ok, require, status};
use crate::log::Write;
use crate::request::{Request, list, number, text};

/// The claim `job` of the only JWT that the generator has.
const JOB: &str = "web";

/// The sources of permissions that a token or a role contains, and does not link.
const EMBEDDED: [&str; 3] = ["ServiceIdentities", "NodeIdentities", "TemplatedPolicies"];

/// `token`, `policy`, `role`, `auth-method` or `binding-rule`, also for the route of a list.
fn kind(request: &Request) -> &'static str {
    match request.route.split('/').nth(3).unwrap_or_default() {
        "policies" => "policy",
        "login" | "logout" => "token",
        other => other.trim_end_matches('s'),
    }
}

impl ModelTables {
    fn of_kind(&self, kind: &str) -> &Table {
        match kind {
            "token" => &self.tokens,
            "policy" => &self.policies,
            "role" => &self.roles,
            "auth-method" => &self.methods,
            _ => &self.rules,
        }
    }

    fn of_kind_mut(&mut self, kind: &str) -> &mut Table {
        match kind {
            "token" => &mut self.tokens,
            "policy" => &mut self.policies,
            "role" => &mut self.roles,
            "auth-method" => &mut self.methods,
            _ => &mut self.rules,
        }
    }
}

fn named<'a>(table: &'a Table, name: &str) -> Option<&'a Value> {
    rows(table).find(|row| text(&row["Name"]).eq_ignore_ascii_case(name))
}

/// A row as the API shows it. Links to what was deleted are left out.
fn to_api(model: &Model, row: &Value, with_secret: bool) -> Value {
    let mut row = row.clone();
    row.as_object_mut().and_then(|fields| fields.remove("Subject"));
    if !row["Links"].is_null() {
        let links = row["Links"].take();
        for (field, table) in [("Policies", &model.tables.policies), ("Roles", &model.tables.roles)] {
            let linked = list(&links[field]).iter().filter_map(|id| table.get(text(id)));
            row[field] = linked.map(|target| json!({"ID": target["ID"], "Name": target["Name"]})).collect();
        }
        EMBEDDED.into_iter().chain(["Local"]).for_each(|field| row[field] = links[field].clone());
    }
    if !with_secret && !row["SecretID"].is_null() {
        row["SecretID"] = "<hidden>".into();
    }
    row
}

pub fn read(model: &Model, request: &Request, permissions: &Permissions) -> Refusable<ExpectedResponse> {
    if request.route == "/v1/acl/token/self" {
        return Ok(ok(to_api(model, model.token_with(&request.token).ok_or(status(403))?, true)).unordered());
    }
    permissions.demand("acl", "", Level::Read)?;
    let (kind, with_secret) = (kind(request), permissions.allows("acl", "", Level::Write));
    let table = model.tables.of_kind(kind);
    if request.route.ends_with('}') {
        let by_id = || table.get(&request.name).map(|row| &**row);
        let row = request.name.strip_prefix("name/").map_or_else(by_id, |name| named(table, name));
        let row = row.ok_or(status(if kind == "token" { 403 } else { 404 }))?;
        return Ok(ok(to_api(model, row, with_secret)).unordered());
    }
    let is_wanted = |row: &&Value| {
        let links = [("policy", "Policies"), ("role", "Roles"), ("servicename", "ServiceIdentities")];
        let has = |(parameter, field): (&str, &str)| {
            request.get(parameter).is_none_or(|wanted| {
                list(&row["Links"][field]).iter().any(|link| text(link.get("ServiceName").unwrap_or(link)) == wanted)
            })
        };
        links.into_iter().all(has) && request.get("authmethod").is_none_or(|name| row["AuthMethod"] == name)
    };
    let mut found = Vec::from_iter(rows(table).filter(is_wanted).map(|row| to_api(model, row, with_secret)));
    found.iter_mut().filter(|_| kind == "policy").for_each(|policy| policy["Rules"] = Value::Null);
    Ok(ok(found).shared().unordered())
}

/// The sources of permissions of a token or a role, in one order. `row` has its policies and roles as ids.
pub fn links(row: &Value) -> Value {
    let sorted = |field: &'static str| {
        let mut links = Vec::from_iter(list(&row[field]).iter().map(closed));
        links.sort_by_cached_key(Value::to_string);
        links.dedup();
        (field, Value::from(links))
    };
    ["Policies", "Roles"]
        .into_iter()
        .chain(EMBEDDED)
        .map(sorted)
        .chain([("Local", json!(row["Local"] == true))])
        .collect()
}

/// Returns the links that a token or a role gets.
pub fn admit(model: &Model, request: &Request, permissions: &Permissions) -> Refusable<Value> {
    let (tables, body, caller) = (&model.tables, &request.body, model.token_with(&request.token));
    match request.route {
        "/v1/acl/bootstrap" => return Ok(Value::Null),
        "/v1/acl/login" => return bind(model, text(&body["AuthMethod"])),
        "/v1/acl/logout" => {
            return require(caller.is_some_and(|caller| caller["AuthMethod"] != ""), 403).map(|()| Value::Null);
        }
        _ => permissions.demand("acl", "", Level::Write)?,
    }
    let resolve = |field: &str, table| -> Refusable<Vec<&str>> {
        let by_name = |link: &Value| named(table, text(&link["Name"])).map(|row| text(&row["ID"]));
        list(&body[field]).iter().map(|link| link["ID"].as_str().or(by_name(link)).ok_or(status(500))).collect()
    };
    let resolved = match (request.method, kind(request)) {
        ("DELETE", _) => {
            require(caller.is_none_or(|caller| caller["AccessorID"] != *request.name), 500)?;
            Value::Null
        }
        (_, "token") if let Some(of) = request.name.strip_suffix("/clone") => {
            let original = tables.tokens.get(of).ok_or(status(403))?;
            require(original["AuthMethod"] == "", 500)?;
            let mut links = original["Links"].clone();
            for (field, table) in [("Policies", &tables.policies), ("Roles", &tables.roles)] {
                links[field] = list(&links[field]).iter().filter(|id| table.contains_key(text(id))).cloned().collect();
            }
            links
        }
        (_, "token" | "role") => {
            let mut row = body.clone();
            row["Policies"] = resolve("Policies", &tables.policies)?.into();
            row["Roles"] = resolve("Roles", &tables.roles)?.into();
            links(&row)
        }
        (_, "auth-method") => {
            require(request.name.is_empty() || tables.methods.contains_key(&request.name), 500)?;
            Value::Null
        }
        (_, "binding-rule") => {
            require(tables.methods.contains_key(text(&body["AuthMethod"])), 500)?;
            Value::Null
        }
        _ => Value::Null,
    };
    Ok(resolved)
}

/// What the rules of an auth method give to a login. A role or a policy that does not exist is left out.
fn bind(model: &Model, method: &str) -> Refusable<Value> {
    let tables = &model.tables;
    let is_local = tables.methods.get(method).ok_or(status(403))?["TokenLocality"] != "global";
    let selects = |rule: &Value| rule["Selector"] == "" || text(&rule["Selector"]).ends_with(JOB);
    let fill = |name: &Value| text(name).replace("${value.job}", JOB);
    let mut token = Value::Null;
    for rule in rows(&tables.rules).filter(|rule| rule["AuthMethod"] == method && selects(rule)) {
        let name = fill(&rule["BindName"]);
        let variables = json!({"name": fill(&rule["BindVars"]["name"])});
        let (field, link) = match text(&rule["BindType"]) {
            "service" => ("ServiceIdentities", json!({"ServiceName": name})),
            "node" => ("NodeIdentities", json!({"NodeName": name, "Datacenter": "dc1"})),
            "templated-policy" => ("TemplatedPolicies", json!({"TemplateName": name, "TemplateVariables": variables})),
            "role" if let Some(role) = named(&tables.roles, &name) => ("Roles", role["ID"].clone()),
            "policy" if let Some(policy) = named(&tables.policies, &name) => ("Policies", policy["ID"].clone()),
            _ => continue,
        };
        token[field] = list(&token[field]).iter().cloned().chain([link]).collect();
    }
    require(!token.is_null(), 403)?;
    token["Local"] = is_local.into();
    Ok(links(&token))
}

pub fn write(model: &mut Model, request: &Request, write: &Write) -> Refusable<WriteOutcome> {
    let (kind, body, tables) = (kind(request), &request.body, &mut model.tables);
    // The configuration has made the first token, and no restore forgets that.
    require(request.route != "/v1/acl/bootstrap", 403)?;
    if request.route == "/v1/acl/logout" {
        tables.tokens.remove(write.tag.trim_start_matches("logout ")).ok_or(status(403))?;
        return Ok(at_once(ok(true)));
    } else if request.method == "DELETE" {
        tables.of_kind_mut(kind).remove(&request.name).ok_or(status(404))?;
        if kind == "auth-method" {
            tables.rules.retain(|_, rule| rule["AuthMethod"] != *request.name);
            tables.tokens.retain(|_, token| token["AuthMethod"] != *request.name);
        }
        return Ok(at_once(ok(true)));
    }
    let is_new = request.name.is_empty() || request.name.ends_with("/clone");
    let id = match kind {
        "auth-method" => text(&body["Name"]),
        _ if is_new => body["AccessorID"].as_str().unwrap_or(&write.id),
        _ => &request.name,
    };
    let old = tables.of_kind(kind).get(id).cloned();
    require(kind == "auth-method" || old.is_none() == is_new, 500)?;
    let mut row = json!({"Description": body["Description"]});
    let mut copy = |fields: &[&str]| fields.iter().for_each(|field| row[field] = body[field].clone());
    match kind {
        "policy" => copy(&["Name", "Rules", "Datacenters"]),
        "role" => copy(&["Name"]),
        "auth-method" => copy(&["Name", "Type", "DisplayName", "MaxTokenTTL", "TokenLocality"]),
        "binding-rule" => copy(&["AuthMethod", "Selector", "BindType", "BindName", "BindVars"]),
        _ => {
            row["SecretID"] = old.as_deref().unwrap_or(body)["SecretID"].as_str().unwrap_or(&write.secret).into();
            row["AuthMethod"] = text(&old.as_deref().unwrap_or(body)["AuthMethod"]).into();
            // All logins have the same JWT.
            let subject = json!(write.has_identity.then_some("the bearer of the JWT"));
            row["Subject"] = old.as_ref().map_or(subject, |old| old["Subject"].clone());
        }
    }
    if request.route == "/v1/acl/login" {
        row["Description"] = format!("token created via login: {}", body["Meta"]).into();
    }
    if kind != "auth-method" {
        row[if kind == "token" { "AccessorID" } else { "ID" }] = id.into();
    }
    row["Links"] = write.resolved.clone();
    let exist = |field: &str, table: &Table| list(&row["Links"][field]).iter().all(|id| table.contains_key(text(id)));
    require(exist("Policies", &tables.policies) && exist("Roles", &tables.roles), 500)?;
    let method = text(&row["AuthMethod"]);
    require(method.is_empty() || tables.methods.contains_key(method), 500)?;
    let is_same =
        |old: &Value| old["AuthMethod"] == row["AuthMethod"] && old["Links"]["Local"] == row["Links"]["Local"];
    require(old.as_deref().is_none_or(is_same), 500)?;
    let owner = named(tables.of_kind(kind), text(&row["Name"])).filter(|_| ["policy", "role"].contains(&kind));
    require(owner.is_none_or(|owner| owner["ID"] == id), 500)?;
    let has_secret = |other: &Value| other["SecretID"] == row["SecretID"] && other["AccessorID"] != id;
    require(!rows(&tables.tokens).any(has_secret), 500)?;
    replace(tables.of_kind_mut(kind), id, row, model.revision);

    // The response is read after the write.
    let (id, revision) = (id.to_owned(), model.revision);
    Ok(Box::new(move |later| {
        let row = later.tables.of_kind(kind).get(&id).filter(|row| number(&row["ModifyIndex"]) >= revision);
        Some(row.map_or(status(500), |row| ok(to_api(later, row, true)).unordered()))
    }))
}
