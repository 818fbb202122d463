//! `/v1/session`: sessions and their leases (G1).

use std::sync::Arc;

use axum::body::Body;
use http::{Method, StatusCode};
use uuid::Uuid;

use crate::acl::Authorizer;
use crate::api::decode::Unknown;
use crate::api::json;
use crate::api::session::{Created, NewSession};
use crate::convert::to_api;
use crate::error::Error;
use crate::http::extract;
use crate::http::parameters::{FRESH, WAIT, flag};
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::body::{self, BodyLimit};
use crate::http::server::document::LazyJson;
use crate::http::server::reply::{self, HttpError};
use crate::http::server_call::BodyReuse;
use crate::http::{HandlerResult, HttpCall, ServerCall};
use crate::state::{Command, Key, SessionQuota, SessionRow, State, WatchSubject};
use crate::store::{AccessError, WatchScope, WriteError};

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/session/list",
        docs: "Lists the sessions (blocking).",
        parameters: &[FRESH, WAIT],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Session(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(all(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/session/info/{*id}",
        docs: "Shows a session, or an empty list if the session does not exist (blocking).",
        parameters: &[FRESH, WAIT],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Session(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(info(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/session/node/{*node}",
        docs: "Lists the sessions of a node (blocking).",
        parameters: &[FRESH, WAIT],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Session(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(node(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/session/create",
        docs: "Creates a session, which can hold locks.",
        parameters: &[&[flag("exact", "The session expires one TTL after its last renewal. The default is two TTLs.")]],
        body: RequestBodyKind::Json("The properties of the session. Can be empty."),
        needs: &[Permission::Session(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(create(call, body))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/session/destroy/{*id}",
        docs: "Ends a session, whose locks pass on at once or, if it is exact, after its lease.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Session(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(destroy(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/session/renew/{*id}",
        docs: "Renews a session, and says how long its client may rely on it.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Session(AccessLevel::Write)],
        by: ServedBy::Leader,
        handler: Handler::Server(|call, _| boxed(renew(call))),
    },
];

/// The beginnings of the paths. The rest is an id or the name of a node.
const DESTROY: &str = "/v1/session/destroy/";
const RENEW: &str = "/v1/session/renew/";
const INFO: &str = "/v1/session/info/";
const NODE: &str = "/v1/session/node/";

/// `PUT /v1/session/create`
pub async fn create(call: ServerCall, body: Body) -> HandlerResult {
    let query = &call.query;
    let style = call.style();
    let limit = BodyLimit::new("Request body", call.context.config.max_body, "limits.txn_max_req_len");
    let body = call.read_body(body, &limit).await?;
    // An empty body means all defaults.
    let new = if body.is_empty() { NewSession::default() } else { body::json(&call, &body, Unknown::Ignored)? };
    let mut new = NewSession { exact: query.has("exact"), ..new };
    let mut quota = quota(&call);
    if call.is_from_other_datacenter() && new.node.is_empty() {
        // The client's agent is no node here, so no check can tell whether the client lives.
        if !matches!(new.parsed_ttl(), Ok(Some(_)) | Err(_)) {
            return Err(HttpError::internal(
                "A session in another datacenter needs a TTL, or a Node of that datacenter",
            ));
        }
        // Put the session on this server's node, without the default check of that node.
        new.node = call.context.identity.name.clone();
        new.node_checks.get_or_insert_default();
        quota = Some(SessionQuota::remote(call.caller.datacenter(), quota));
    }
    let alive = call.writer()?.create_session(new, quota).await.map_err(not_created)?;
    let alive = alive.ok_or_else(too_many_sessions)?;
    let created = Created { id: alive.id };
    Ok(reply::json(&call.head.headers, reply::leased(alive.lease), json::to_vec(&created, style)))
}

pub(super) fn too_many_sessions() -> HttpError {
    let text = "Too many sessions of this client (limits.sessions_per_client): destroy one, or wait until one ends";
    HttpError::new(StatusCode::TOO_MANY_REQUESTS, text)
}

/// The client's limit, if the operator has set one. Every host has the loopback addresses, so the programs that use
/// them count under the name of their agent.
pub(super) fn quota(call: &HttpCall) -> Option<SessionQuota> {
    let sessions = call.context.config.sessions_per_client?;
    let address = call.caller.address().filter(|address| !address.is_loopback());
    Some(SessionQuota {
        client: address.map_or_else(|| call.caller.agent().into(), |address| address.to_string()),
        sessions,
    })
}

/// Consul responds with 500 to an invalid session.
fn not_created(error: WriteError) -> HttpError {
    match error {
        WriteError::Failed(AccessError::Failed(Error::Request(text))) => HttpError::internal(text),
        error => HttpError::of_write(error, HttpError::internal),
    }
}

/// `PUT /v1/session/destroy/:id`
pub async fn destroy(call: ServerCall) -> HandlerResult {
    // An invalid id names no session, and destroying a missing session succeeds.
    let Some(id) = named(&call, DESTROY)? else { return Ok(reply::done(true)) };
    super::kv::done(call.write(Command::SessionDestroy { id }).await?)
}

/// `PUT /v1/session/renew/:id`
pub async fn renew(call: ServerCall) -> HandlerResult {
    let style = call.style();
    let alive = match named(&call, RENEW)? {
        Some(id) => {
            // A renewal has no use for an id, but an invalid one is refused as in every write.
            call.request_id()?;
            call.store.renew_session(&call.caller, id).await?
        }
        None => None,
    };
    let Some(alive) = alive else {
        let requested = extract::rest(&call.head.uri, RENEW)?;
        return Ok(reply::text(StatusCode::NOT_FOUND, format!("Session id '{requested}' not found")));
    };
    let body = json::to_vec(&[to_api::session(alive.id, &alive.row)], style);
    Ok(reply::json(&call.head.headers, reply::leased(alive.lease), body))
}

/// `GET /v1/session/info/:id`
pub async fn info(call: ServerCall) -> HandlerResult {
    let id = named(&call, INFO)?.unwrap_or_default();
    let scope = WatchScope::Key(WatchSubject::Session, Key::from(&id.as_bytes()[..]));
    let one =
        move |state: &State, authorizer: &Authorizer| list(authorizer, state.sessions().get(id).map(|row| (id, row)));
    // A session has one owner, so its watchers have nothing to share.
    call.respond_with_subject(scope, BodyReuse::Never, one).await
}

/// `GET /v1/session/node/:node`
pub async fn node(call: ServerCall) -> HandlerResult {
    let node = extract::rest(&call.head.uri, NODE)?;
    if node.is_empty() {
        return Err(HttpError::bad_request("Missing node name"));
    }
    let scope = WatchScope::Key(WatchSubject::NodeSessions, Key::from(&*node.to_ascii_lowercase()));
    call.respond_with_subject(scope, BodyReuse::Watchers, move |state, authorizer| {
        list(authorizer, state.sessions().on_node(&node))
    })
    .await
}

/// `GET /v1/session/list`
pub async fn all(call: ServerCall) -> HandlerResult {
    let scope = WatchScope::Prefix(WatchSubject::Session, "".into());
    call.respond_with_subject(scope, BodyReuse::Watchers, |state, authorizer| list(authorizer, state.sessions().iter()))
        .await
}

fn list<'a>(authorizer: &Authorizer, rows: impl IntoIterator<Item = (Uuid, &'a Arc<SessionRow>)>) -> LazyJson {
    let rows = rows.into_iter().filter(|(_, row)| authorizer.session(row)).map(|(id, row)| (id, row.clone()));
    LazyJson::list(rows, |(id, row)| to_api::session(*id, row))
}

/// The session in the path, or `None` if the id is invalid.
fn named(call: &HttpCall, route: &str) -> Result<Option<Uuid>, HttpError> {
    let text = extract::rest(&call.head.uri, route)?;
    if text.is_empty() {
        return Err(HttpError::bad_request("Missing session"));
    }
    Ok(Uuid::try_parse(&text).ok())
}
