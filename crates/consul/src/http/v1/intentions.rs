//! `/v1/connect/intentions` and `/v1/agent/connect/authorize`: which services may connect to which.
//!
//! An intention is found by its two names. One that was created by `POST` also has an id.

use std::collections::{BTreeMap, BTreeSet};

use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use serde_json::json;
use sha2::{Digest, Sha256};

use super::authority::ROOTS;
use super::config::write;
use super::local::read;
use crate::acl::{AccessLevel, AclResource, Authorizer};
use crate::api::ca::Roots;
use crate::api::config_entry::{ConfigEntry, SERVICE_INTENTIONS};
use crate::api::intention::{
    ALLOW, ANY, AuthorizeRequest, DEFAULT_HEADER, DENY, Decision, Intention, decide, service_in,
};
use crate::api::json;
use crate::api::phrase;
use crate::api::time::date;
use crate::client::path::Path;
use crate::http::parameters::{CACHED, ETAG, FILTER, FRESH, QueryParameterSpec, WAIT, text, texts};
use crate::http::routes::{Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::document::LazyJson;
use crate::http::server::reply::{self, HttpError};
use crate::http::server_call::{BodyReuse, no_state, seen};
use crate::http::{HandlerResult, HttpCall, HttpContext, ServerCall, extract};
use crate::state::config::{self, ConfigChange, IntentionRef, IntentionSelector};
use crate::state::etag::EditableObject;
use crate::state::replica::ReplicatedDataset;
use crate::state::{AclMode, State, WatchSubject};
use crate::store::{ReadOptions, ReadResult, WatchScope};
use crate::tls::mesh::ServiceId;

const ALL: &str = "/v1/connect/intentions";
const MATCH: &str = "/v1/connect/intentions/match";
const EXACT: &str = "/v1/connect/intentions/exact";
const BY_ID: &str = "/v1/connect/intentions/{id}";
const PAIR: &[QueryParameterSpec] = &[
    text("source", "The service that connects, or `*`."),
    text("destination", "The service that receives the connection, or `*`."),
];
const INTENTION: RequestBodyKind = RequestBodyKind::Json("The intention, with its `Action`.");
const READ: &[Permission] = &[Permission::Intention(AccessLevel::Read)];
const WRITE: &[Permission] = &[Permission::Intention(AccessLevel::Write)];

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute::summary(
        ALL,
        "Lists the intentions, which allow or deny connections between services, by precedence (blocking).",
        &[FRESH, WAIT, &[FILTER]],
        READ,
        |call, _| boxed(list(call)),
    ),
    HttpRoute {
        method: Method::POST,
        path: ALL,
        docs: "Creates an intention, and returns its id.",
        parameters: &[],
        body: INTENTION,
        needs: WRITE,
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(create(call, body))),
    }
    .in_primary(super::config::owner),
    HttpRoute::summary(
        MATCH,
        "Lists the intentions that apply to services, by precedence (blocking).",
        &[
            FRESH,
            WAIT,
            &[
                CACHED,
                text("by", "The side that `name` must match: `source` or `destination`."),
                texts("name", "The name of a service."),
            ],
        ],
        READ,
        |call, _| boxed(matching(call)),
    ),
    HttpRoute::summary(
        "/v1/connect/intentions/check",
        "Checks whether the intentions allow a connection from `source` to `destination`.",
        &[FRESH, PAIR, &[text("source-type", "Must be `consul`.")]],
        &[Permission::Service(AccessLevel::Read)],
        |call, _| boxed(check(call)),
    ),
    HttpRoute::summary(
        EXACT,
        "Shows the intention from `source` to `destination`.",
        &[FRESH, PAIR],
        READ,
        |call, _| boxed(get(call)),
    ),
    HttpRoute {
        method: Method::PUT,
        path: EXACT,
        docs: "Creates or replaces the intention from `source` to `destination`.",
        parameters: &[PAIR, ETAG],
        body: INTENTION,
        needs: WRITE,
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(set(call, body))),
    }
    .in_primary(super::config::owner),
    HttpRoute {
        method: Method::DELETE,
        path: EXACT,
        docs: "Deletes the intention from `source` to `destination`.",
        parameters: &[PAIR, ETAG],
        body: RequestBodyKind::Nothing,
        needs: WRITE,
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(delete(call))),
    }
    .in_primary(super::config::owner),
    HttpRoute::summary(BY_ID, "Shows the intention with this id.", &[FRESH], READ, |call, _| boxed(get(call))),
    HttpRoute {
        method: Method::PUT,
        path: BY_ID,
        docs: "Replaces the intention with this id.",
        parameters: &[ETAG],
        body: INTENTION,
        needs: WRITE,
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(update(call, body))),
    }
    .in_primary(super::config::owner),
    HttpRoute {
        method: Method::DELETE,
        path: BY_ID,
        docs: "Deletes the intention with this id.",
        parameters: &[ETAG],
        body: RequestBodyKind::Nothing,
        needs: WRITE,
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(delete_by_id(call))),
    }
    .in_primary(super::config::owner),
    HttpRoute {
        method: Method::POST,
        path: "/v1/agent/connect/authorize",
        docs: "Checks whether a client may connect to a service; the caller must verify the client's certificate.",
        parameters: &[],
        body: RequestBodyKind::Json("`Target` and `ClientCertURI`."),
        needs: &[Permission::Service(AccessLevel::Write)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, body| boxed(authorize(call, body))),
    },
];

fn scope() -> WatchScope {
    WatchScope::Prefix(WatchSubject::Config, config::key(SERVICE_INTENTIONS, ""))
}

fn respond(call: &HttpCall, body: &impl serde::Serialize) -> HandlerResult {
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(body, call.style())))
}

fn missing() -> HttpError {
    HttpError::new(StatusCode::NOT_FOUND, phrase::INTENTION_NOT_FOUND)
}

fn service(call: &HttpCall, parameter: &str) -> Result<String, HttpError> {
    let text = call.query.text(parameter).unwrap_or_default();
    service_in(&text)
        .map(str::to_owned)
        .map_err(|reason| HttpError::bad_request(format!("Invalid {parameter}: {reason}")))
}

fn pair(call: &HttpCall) -> Result<(String, String), HttpError> {
    call.require_mesh()?;
    Ok((service(call, "source")?, service(call, "destination")?))
}

/// Whether a connection that no intention covers is allowed. Never while the first intentions are still to come: from
/// the primary datacenter, or from the configuration.
fn allows_by_default(context: &HttpContext, state: &State) -> bool {
    let mesh = &context.config.mesh;
    // A restored backup brings back a copy that was complete.
    let was_complete =
        || state.has_own(&ReplicatedDataset::Config) || state.replicas().lineage(&ReplicatedDataset::Config).is_some();
    let is_complete = match state.replicas().get(&ReplicatedDataset::Config) {
        Some(copy) => copy.cursor.position.is_some() || was_complete(),
        None if context.config.primary.is_some() => was_complete(),
        None => {
            state.index_of(WatchSubject::Config) > 1
                || mesh.bootstrap.iter().all(|entry| entry.kind != SERVICE_INTENTIONS)
        }
    };
    is_complete
        && mesh.allows_by_default.unwrap_or(context.default_acl_policy() == ALLOW && state.acl_mode() < AclMode::Deny)
}

fn to_api(intention: IntentionRef<'_>) -> Intention {
    let mut body = intention.with_indexes();
    if !body.id.is_empty() {
        body.hash = STANDARD.encode(Sha256::digest(json::to_vec(&body, json::Style::Compact)));
    }
    body
}

fn sorted<'a>(intentions: impl Iterator<Item = IntentionRef<'a>>) -> Vec<IntentionRef<'a>> {
    let mut all = Vec::from_iter(intentions);
    all.sort_by(|one, other| Intention::order(one, other));
    all
}

/// The intentions as a list, by precedence. The handle of each is its destination, and its position in that
/// destination's config entry.
fn document<'a>(state: &'a State, intentions: impl Iterator<Item = IntentionRef<'a>>) -> LazyJson {
    let table = state.config().clone();
    let handles = sorted(intentions).into_iter().map(|one| (one.destination_name.clone(), one.position()));
    let handles = Vec::from_iter(handles);
    let names = handles.iter().map(|(name, _)| name.len()).sum();
    let find = move |(name, position): &(String, usize)| {
        table.get(SERVICE_INTENTIONS, name)?.intention_at(*position).map(to_api)
    };
    LazyJson::filter_list(handles, find).holding(names)
}

/// `GET /v1/connect/intentions`
async fn list(call: ServerCall) -> HandlerResult {
    call.require_mesh()?;
    let filter = call.filter::<Intention>().await?;
    let all = move |state: &State, authorizer: &Authorizer| {
        let wanted = state.config().intentions().filter(|one| filter.wants_all() || filter.wants(&one.with_indexes()));
        document(state, wanted.filter(|intention| authorizer.intention(intention)))
    };
    call.respond_with_subject(scope(), BodyReuse::Watchers, all).await
}

/// `GET /v1/connect/intentions/match`
async fn matching(call: ServerCall) -> HandlerResult {
    call.require_mesh()?;
    let (by, names) = (call.query.text("by").unwrap_or_default(), Vec::from_iter(call.query.texts("name")));
    if !["source", "destination"].contains(&&*by) || names.is_empty() || names.len() > crate::limits::MAX_PAIRS {
        return Err(HttpError::bad_request("Give by=source or by=destination, and one name or a few"));
    }
    let is_by_source = by == "source";

    // Wait for a change. The client must be allowed to read the intentions of each name.
    let scopes = match &names[..] {
        // Every proxy waits for one destination, so a change of another one must not wake it.
        [name] if !is_by_source => vec![destination_scope(service_in(name).unwrap_or(ANY)), destination_scope(ANY)],
        _ => vec![scope()],
    };
    let authorized_state = |state: &State, authorizer: &Authorizer| {
        for name in &names {
            let service = service_in(name).map_err(HttpError::bad_request)?;
            authorizer.demand(AclResource::Intention, service, AccessLevel::Read)?;
        }
        Ok(ReadResult { value: Some(seen(state, authorizer)), index: state.index_of(scopes[0].subject()) })
    };
    let response = call.read_any(&call.query.read_options()?, &scopes, authorized_state).await?;
    let (state, _) = response.value.as_deref().ok_or_else(no_state)?;

    // A header says what applies if no intention matches.
    let mut headers = reply::discovered(&response);
    let default = if allows_by_default(&call.context, state) { ALLOW } else { DENY };
    headers.insert(DEFAULT_HEADER, HeaderValue::from_static(default));

    // Count just far enough to know whether the response must be built on another thread.
    let mut rows = 0;
    for name in &names {
        rows += matches(state, name, is_by_source).take(crate::limits::INLINE_ROWS + 1).count();
    }
    let is_long = call.is_long(rows);
    let names = BTreeSet::from_iter(names);
    let select = move |state: &State, _: &Authorizer| Ok(render_matches(state, &names, is_by_source));
    call.show((response, headers), is_long, BodyReuse::Watchers, select).await
}

fn destination_scope(name: &str) -> WatchScope {
    WatchScope::Key(WatchSubject::Intention, name.to_ascii_lowercase().as_str().into())
}

/// A JSON object with the intentions of each name.
fn render_matches(state: &State, names: &BTreeSet<String>, is_by_source: bool) -> LazyJson {
    LazyJson::object(names.iter().map(|name| (name.clone(), document(state, matches(state, name, is_by_source)))))
}

fn matches<'a>(state: &'a State, text: &'a str, is_by_source: bool) -> Box<dyn Iterator<Item = IntentionRef<'a>> + 'a> {
    let (name, config) = (service_in(text).unwrap_or(text), state.config());
    if is_by_source { Box::new(config.intentions_from(name)) } else { Box::new(config.intentions_to(name)) }
}

/// `GET /v1/connect/intentions/check`
async fn check(call: ServerCall) -> HandlerResult {
    let (source, destination) = pair(&call)?;
    if call.query.text("source-type").is_some_and(|kind| !["", "consul"].contains(&&*kind)) {
        return Err(HttpError::bad_request("Invalid source-type: the only one is consul"));
    }
    let allowed = |state: &State, authorizer: &Authorizer| {
        authorizer.demand(AclResource::Service, &destination, AccessLevel::Read)?;
        let intentions = Vec::from_iter(
            sorted(state.config().intentions_to(&destination)).into_iter().map(IntentionRef::with_indexes),
        );
        Ok(decide(&intentions, &source, allows_by_default(&call.context, state)).authorized)
    };
    respond(&call, &json!({"Allowed": call.read_once(&call.query.freshness()?, allowed).await?.value == Some(true)}))
}

/// The intention that the path or the parameters name, with its ETag.
async fn find(call: &ServerCall, options: &ReadOptions) -> Result<(Intention, Option<String>), HttpError> {
    call.require_mesh()?;
    let names = (call.route.path == EXACT).then(|| pair(call)).transpose()?;
    let id = extract::rest(&call.head.uri, "/v1/connect/intentions/")?;
    let find = |state: &State, authorizer: &Authorizer| {
        let config = state.config();
        let intention = match &names {
            Some((source, destination)) => config
                .get(SERVICE_INTENTIONS, destination)
                .and_then(|entry| entry.intention(&IntentionSelector::Source(source.clone()))),
            None => config.intention_by_id(&id),
        };
        let intention = intention.ok_or_else(missing)?;
        if !authorizer.intention(&intention) {
            authorizer.demand(AclResource::Intention, &intention.destination_name, AccessLevel::Read)?;
        }
        let object = EditableObject::Intention(
            intention.destination_name.clone(),
            IntentionSelector::Source(intention.source_name.clone()),
        );
        Ok((to_api(intention), state.etag(&object)))
    };
    call.read_once(options, find).await?.value.ok_or_else(missing)
}

/// `GET /v1/connect/intentions/exact` and `GET /v1/connect/intentions/:id`
async fn get(call: ServerCall) -> HandlerResult {
    let (intention, etag) = find(&call, &call.query.freshness()?).await?;
    let headers = reply::with_etag(HeaderMap::new(), etag.as_deref());
    Ok(reply::json(&call.head.headers, headers, json::to_vec(&intention, call.style())))
}

/// Puts an intention in the place of another, or adds it.
async fn replace(call: &ServerCall, old: Option<IntentionSelector>, new: Intention) -> Result<(), HttpError> {
    let (destination, source) = new.into_source().map_err(HttpError::bad_request)?;
    // It takes the way of a config entry, so that both have the same rules.
    let entry = json!({"Kind": SERVICE_INTENTIONS, "Name": destination, "Sources": [source]});
    drop(source);
    let new = Some(ConfigEntry::read(entry)?.fields["Sources"][0].to_string());
    write(call, ConfigChange::Intention { destination, old, new }).await?.then_some(()).ok_or_else(missing)
}

fn now(call: &HttpCall) -> String {
    date(call.context.world.clock.wall().0 / 1000)
}

/// `POST /v1/connect/intentions`
async fn create(call: ServerCall, body: Body) -> HandlerResult {
    call.require_mesh()?;
    let mut new: Intention = read(&call, body).await?;
    if !new.id.is_empty() {
        return Err(HttpError::bad_request("ID must be empty when creating a new intention"));
    }
    let id = call.new_id()?.to_string();
    (new.id, new.created_at, new.updated_at) = (id.clone(), now(&call), now(&call));
    replace(&call, None, new).await?;
    respond(&call, &json!({"ID": id}))
}

/// `PUT /v1/connect/intentions/exact`
async fn set(call: ServerCall, body: Body) -> HandlerResult {
    let (mut new, (source, destination)) = (read::<Intention>(&call, body).await?, pair(&call)?);
    (new.source_name, new.destination_name) = (source.clone(), destination);
    (new.id, new.created_at, new.updated_at) = Default::default();
    replace(&call, Some(IntentionSelector::Source(source)), new).await.map(|()| reply::done(true))
}

/// `PUT /v1/connect/intentions/:id`
async fn update(call: ServerCall, body: Body) -> HandlerResult {
    let (mut new, old) = (read::<Intention>(&call, body).await?, find(&call, &ReadOptions::default()).await?.0);
    if new.destination_name != old.destination_name {
        return Err(HttpError::internal("Cannot modify DestinationName: delete the intention, and create another"));
    }
    (new.id, new.created_at, new.updated_at) = (old.id.clone(), old.created_at, now(&call));
    replace(&call, Some(IntentionSelector::Id(old.id.clone())), new).await?;
    respond(&call, &json!({"ID": old.id}))
}

/// `DELETE /v1/connect/intentions/exact`
async fn delete(call: ServerCall) -> HandlerResult {
    let (source, destination) = pair(&call)?;
    write(&call, ConfigChange::Intention { destination, old: Some(IntentionSelector::Source(source)), new: None })
        .await
        .map(reply::done)
}

/// `DELETE /v1/connect/intentions/:id`
async fn delete_by_id(call: ServerCall) -> HandlerResult {
    let Intention { id, destination_name: destination, .. } = find(&call, &ReadOptions::default()).await?.0;
    write(&call, ConfigChange::Intention { destination, old: Some(IntentionSelector::Id(id)), new: None })
        .await
        .map(reply::done)
}

/// `POST /v1/agent/connect/authorize`. A client agent responds from its cache, also while no server does.
async fn authorize(call: HttpCall, body: Body) -> HandlerResult {
    call.require_mesh()?;
    let AuthorizeRequest { target, client_cert_uri, .. } = read(&call, body).await?;
    if target.is_empty() {
        return Err(HttpError::bad_request("Target service must be specified"));
    }
    let client = ServiceId::parse(&client_cert_uri);
    let client = client.ok_or_else(|| HttpError::bad_request("ClientCertURI not a valid Connect identifier"))?;
    call.demand(&|authorizer| authorizer.demand(AclResource::Service, &target, AccessLevel::Write)).await?;
    let (_, roots) = call.subrequest::<Roots>(Method::GET, &format!("{ROOTS}?cached&stale"), Vec::new()).await?;
    if client.trust_domain != roots.trust_domain {
        return respond(&call, &Decision { authorized: false, reason: "The client is of another trust domain".into() });
    }
    let path = String::from(
        Path::new(MATCH.into()).with("by", Some("destination")).with("name", Some(&target)).with("cached", None),
    );
    let (headers, by_name) =
        call.subrequest::<BTreeMap<String, Vec<Intention>>>(Method::GET, &path, Vec::new()).await?;
    let allows = headers.get(DEFAULT_HEADER).is_some_and(|default| default == ALLOW)
        && !call.context.config.mesh.overrides_default();
    respond(&call, &decide(&Vec::from_iter(by_name.into_values().flatten()), &client.name, allows))
}
