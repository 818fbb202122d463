//! `/v1/config`: the config entries of the service mesh.

use axum::body::Body;
use http::{HeaderMap, Method, StatusCode};
use serde_json::Value;

use super::local::read;
use crate::acl::{self, AccessLevel, AclResource, Authorizer};
use crate::api::config_entry::{ConfigEntry, Invalid, check_kind, has_field};
use crate::api::{phrase, unapplied};
use crate::filter;
use crate::http::middleware::datacenter::SecondaryDatacenterRequest;
use crate::http::parameters::{FILTER, FRESH, QueryParameterSpec, WAIT, number};
use crate::http::routes::{Handler, HttpRoute, Owner, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::document::LazyJson;
use crate::http::server::reply::{self, HttpError};
use crate::http::server_call::BodyReuse;
use crate::http::{HandlerResult, ServerCall, extract};
use crate::state::config::{self, ConfigChange, ParsedConfigEntry};
use crate::state::replica::ReplicatedDataset;
use crate::state::{Command, CommandReply, State, WatchSubject};
use crate::store::WatchScope;

const CAS: QueryParameterSpec =
    number("cas", "Check-and-set: the `ModifyIndex` that the entry must have, or 0 if it must not exist.");
const ENTRY: &str = "/v1/config/";

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::PUT,
        path: "/v1/config",
        docs: "Creates or replaces a config entry, which holds settings of the service mesh.",
        parameters: &[&[CAS]],
        body: RequestBodyKind::Json("The entry, with its `Kind` and `Name`."),
        needs: &[Permission::Service(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(set(call, body))),
    }
    .in_primary(owner),
    HttpRoute {
        method: Method::GET,
        path: "/v1/config/{*entry}",
        docs: "Lists the config entries of `KIND`, or shows the entry `KIND/NAME` (blocking).",
        parameters: &[FRESH, WAIT, &[FILTER]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Service(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(get(call))),
    },
    HttpRoute {
        method: Method::DELETE,
        path: "/v1/config/{*entry}",
        docs: "Deletes the config entry `KIND/NAME`.",
        parameters: &[&[CAS]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Service(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(delete(call))),
    }
    .in_primary(owner),
];

/// Config entries belong to the primary datacenter. One that had entries before it became a secondary one keeps them
/// until replication begins.
pub(in crate::http) fn owner(request: &SecondaryDatacenterRequest<'_>) -> Result<Owner, HttpError> {
    let is_copy = |state: &State| {
        state.replicas().get(&ReplicatedDataset::Config).is_some() || !state.has_own(&ReplicatedDataset::Config)
    };
    let leaves = request.context.node.wan.is_some() && request.store.read_local(is_copy);
    Ok(if leaves { Owner::Primary { awaits_copy: false } } else { Owner::Local })
}

/// The statuses are Consul's.
impl From<Invalid> for HttpError {
    fn from(invalid: Invalid) -> Self {
        match invalid {
            Invalid::Malformed(reason) => HttpError::bad_request(format!("Request decoding failed: {reason}")),
            Invalid::Rejected(reason) => HttpError::internal(reason),
            Invalid::Unsupported(_) => HttpError::new(StatusCode::NOT_IMPLEMENTED, invalid.to_string()),
        }
    }
}

/// The kind in the path, and the name, which can be empty.
fn target(call: &ServerCall) -> Result<(String, String), HttpError> {
    let rest = extract::rest(&call.head.uri, ENTRY)?;
    let (kind, name) = rest.split_once('/').unwrap_or((&rest, ""));
    check_kind(kind)?;
    Ok((kind.into(), name.into()))
}

/// `GET /v1/config/:kind` and `GET /v1/config/:kind/:name`
async fn get(call: ServerCall) -> HandlerResult {
    let (kind, name) = target(&call)?;
    if name.is_empty() { list_entries(&call, kind).await } else { show_entry(&call, &kind, &name).await }
}

async fn list_entries(call: &ServerCall, kind: String) -> HandlerResult {
    // The filter may only name fields that this kind has.
    let entry_filter = call.filter::<Value>().await?;
    let paths = filter::paths(&call.query.text("filter").unwrap_or_default());
    if let Some(path) = paths.iter().find(|path| !has_field(&kind, path)) {
        return Err(HttpError::internal(format!("Invalid filter: entries of the kind {kind} have no field {path}")));
    }

    let scope = WatchScope::Prefix(WatchSubject::Config, config::key(&kind, ""));
    let select = move |state: &State, authorizer: &Authorizer| {
        let mut names = Vec::new();
        for parsed in state.config().of_kind(&kind) {
            if authorizer.config_entry(&kind, parsed.name())
                && (entry_filter.wants_all() || entry_filter.wants(&parsed.shown()))
            {
                names.push(parsed.name().to_owned());
            }
        }
        render_entries(state, kind.clone(), names)
    };
    call.respond_with_subject(scope, BodyReuse::Watchers, select).await
}

/// The list holds only the names. It looks up each entry when that is encoded.
fn render_entries(state: &State, kind: String, names: Vec<String>) -> LazyJson {
    let table = state.config().clone();
    let names_size = names.iter().map(String::len).sum();
    LazyJson::filter_list(names, move |name: &String| table.get(&kind, name).map(ParsedConfigEntry::shown))
        .holding(names_size)
}

async fn show_entry(call: &ServerCall, kind: &str, name: &str) -> HandlerResult {
    let find = |state: &State, authorizer: &Authorizer| {
        match acl::guarding(kind) {
            // Everybody may read the settings of the whole mesh.
            AclResource::Mesh => {}
            resource => authorizer.demand(resource, name, AccessLevel::Read)?,
        }
        Ok(state.config().get(kind, name).map(ParsedConfigEntry::shown))
    };
    let missing = || HttpError::new(StatusCode::NOT_FOUND, phrase::no_config_entry(kind, name));
    call.respond_checked(&[WatchScope::Key(WatchSubject::Config, config::key(kind, name))], find, missing).await
}

/// `PUT /v1/config`
async fn set(call: ServerCall, body: Body) -> HandlerResult {
    let entry = ConfigEntry::read(read::<Value>(&call, body).await?)?;
    entry.validate()?;
    if let Some(field) = unapplied::of_entry(&entry).first() {
        return Err(Invalid::Unsupported(field.to_string()).into());
    }
    write(&call, ConfigChange::Set { entry: (&entry).into(), cas: call.query.precondition("cas")? })
        .await
        .map(reply::done)
}

/// `DELETE /v1/config/:kind/:name`
async fn delete(call: ServerCall) -> HandlerResult {
    let ((kind, name), cas) = (target(&call)?, call.query.precondition("cas")?);
    if name.is_empty() {
        return Err(HttpError::bad_request("Must provide both a kind and name to delete"));
    }
    let done = write(&call, ConfigChange::Delete { kind, name, cas }).await?;
    Ok(if cas.is_some() { reply::done(done) } else { reply::json(&call.head.headers, HeaderMap::new(), b"{}".into()) })
}

pub async fn write(call: &ServerCall, change: ConfigChange) -> Result<bool, HttpError> {
    // Consul responds with 500 to an entry that does not fit the others.
    match call.write_or(Command::Config(change.into()), HttpError::internal).await? {
        CommandReply::Done(done) => Ok(done),
        other => super::kv::done(other).map(|_| true),
    }
}
