//! `/v1/query`: prepared queries (docs/guides/services.md).

use serde_json::{Value, json};

use super::permissions::Level;
use super::{Model, Permissions, rows, upsert};
use crate::expected::{ExpectedResponse, Refusable, ok, require, status};
use crate::log::Write;
use crate::request::{Request, list, text};

fn is_template(query: &Value) -> bool {
    query["Template"]["Type"] != ""
}

/// Whoever has the id of a query without a name may read it. Writing one needs any query, session or service.
fn authorize(query: &Value, permissions: &Permissions, level: Level) -> Refusable<()> {
    let is_open =
        level == Level::Read || ["query", "session", "service"].iter().any(|it| permissions.allows_some(it, "", level));
    if query["Name"] == "" && is_open { Ok(()) } else { permissions.demand("query", text(&query["Name"]), level) }
}

/// The query with this id or name, or else the template with the longest prefix of the name, filled in.
fn resolve(model: &Model, requested: &str) -> Refusable<Value> {
    if let Some(query) = model.tables.queries.get(requested) {
        return require(!is_template(query), 500).map(|()| Value::clone(query));
    }
    let responses = |query: &&Value| {
        query["Name"] == requested || is_template(query) && requested.starts_with(text(&query["Name"]))
    };
    let found = rows(&model.tables.queries).filter(responses).max_by_key(|query| text(&query["Name"]).len());
    let mut query = found.ok_or(status(404))?.clone();
    if is_template(&query) {
        let suffix = &requested[text(&query["Name"]).len()..];
        // The only regular expression of the generator captures the suffix.
        let service = text(&query["Service"]["Service"]).replace("${name.suffix}", suffix);
        query["Service"]["Service"] = service.replace("${match(1)}", suffix).into();
        if query["Template"]["RemoveEmptyTags"] == true {
            query["Service"]["Tags"] =
                list(&query["Service"]["Tags"]).iter().filter(|tag| **tag != "").cloned().collect();
        }
    }
    Ok(query)
}

fn to_api(query: &Value, permissions: &Permissions) -> Value {
    let mut query = query.clone();
    if query["Token"] != "" && !permissions.allows("acl", "", Level::Write) {
        query["Token"] = "<hidden>".into();
    }
    query
}

fn has_meta(row: &Value, wanted: &Value) -> bool {
    wanted.as_object().into_iter().flatten().all(|(name, value)| row["Meta"][name] == *value)
}

pub fn read(model: &Model, request: &Request, permissions: &Permissions) -> Refusable<ExpectedResponse> {
    match request.route {
        "/v1/query" => {
            let is_seen = |query: &&Value| match text(&query["Name"]) {
                "" => permissions.allows("acl", "", Level::Write),
                name => permissions.sees("query", name),
            };
            Ok(ok(Value::from_iter(
                rows(&model.tables.queries).filter(is_seen).map(|query| to_api(query, permissions)),
            ))
            .shared())
        }
        "/v1/query/{id}" => {
            let query = model.tables.queries.get(&request.name).ok_or(status(404))?;
            authorize(query, permissions, Level::Read).map(|()| ok(json!([to_api(query, permissions)])))
        }
        "/v1/query/{name}/explain" => {
            let query = resolve(model, &request.name)?;
            authorize(&query, permissions, Level::Read).map(|()| ok(json!({"Query": to_api(&query, permissions)})))
        }
        _ => {
            let query = resolve(model, &request.name)?;
            let wanted = &query["Service"];
            // A query lends the permissions of its token.
            let permissions = match text(&query["Token"]) {
                "" => permissions,
                token => &model.permissions(&Request { token: token.into(), ..Request::default() })?,
            };
            let allowed = if wanted["OnlyPassing"] == true { &["passing"][..] } else { &["passing", "warning"] };
            let is_ignored = |check: &Value| list(&wanted["IgnoreCheckIDs"]).contains(&check["CheckID"]);
            let found = model.instances().filter(|instance| {
                let fits =
                    |tag: &str| tag.strip_prefix('!').map_or(instance.has_tag(tag), |tag| !instance.has_tag(tag));
                instance.serves(text(&wanted["Service"]), request.has("connect") || wanted["Connect"] == true)
                    && has_meta(instance.node, &wanted["NodeMeta"])
                    && has_meta(instance.service, &wanted["ServiceMeta"])
                    && list(&wanted["Tags"]).iter().map(text).all(fits)
                    && instance
                        .checks
                        .iter()
                        .all(|check| allowed.contains(&text(&check["Status"])) || is_ignored(check))
                    && instance.is_seen(permissions)
            });
            let mut nodes = Vec::from_iter(found.map(|instance| instance.with_health()));
            // Any of them can come first.
            if let Some(limit) = request.number("limit").filter(|limit| nodes.len() > *limit as usize) {
                nodes = vec![json!({}); limit as usize];
            }
            Ok(ok(json!({"Service": wanted["Service"], "Nodes": nodes, "DNS": query["DNS"]})).unordered())
        }
    }
}

pub fn admit(model: &Model, request: &Request, permissions: &Permissions) -> Refusable<()> {
    let new = Some(&request.body).filter(|body| !body.is_null());
    let old = model.tables.queries.get(&request.name).map(|query| &**query);
    old.into_iter().chain(new).try_for_each(|query| authorize(query, permissions, Level::Write))
}

pub fn write(model: &mut Model, request: &Request, write: &Write) -> Refusable<ExpectedResponse> {
    let (queries, mut query) = (&mut model.tables.queries, request.body.clone());
    require(request.method == "POST" || queries.contains_key(&request.name), 500)?;
    if request.method == "DELETE" {
        queries.remove(&request.name);
        return Ok(status(200));
    }
    let id = if request.method == "POST" { &write.id } else { &request.name };
    require(query["Session"] == "" || model.tables.sessions.contains_key(text(&query["Session"])), 500)?;
    require(
        query["Name"] == "" || rows(queries).all(|other| other["Name"] != query["Name"] || other["ID"] == **id),
        500,
    )?;
    query["ID"] = json!(id);
    upsert(queries, id, query, model.revision);
    Ok(if request.method == "POST" { ok(json!({"ID": id})) } else { status(200) })
}
