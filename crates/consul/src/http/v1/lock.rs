//! `/v1/lock`: locks with queues (guarantees.md G6).
//!
//! Lock K is key K. So `?acquire=`, `?release=` and `DELETE` of the key affect the lock too, and writes can be fenced
//! by it.

use std::time::Duration;

use axum::body::Body;
use http::{Method, StatusCode};
use uuid::Uuid;

use super::campaign;
use crate::acl::{AccessLevel, AclResource, Authorizer};
use crate::api::duration::GoDuration;
use crate::api::json;
use crate::api::lock::{Granted, Lock, NotGranted, Waiting};
use crate::api::phrase;
use crate::http::extract::{self, QueryParams};
use crate::http::parameters::{FRESH, QueryParameterSpec, SESSION, WAIT, duration, number, text};
use crate::http::routes::{Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::reply::{self, HttpError};
use crate::http::{HandlerResult, HttpCall, ServerCall};
use crate::limits;
use crate::state::{Command, Key, State, WatchSubject};
use crate::store::{ReadResult, WatchScope, WriteError};

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/lock/{*key}",
        docs: "Shows who holds a lock and who waits for it (blocking).",
        parameters: &[FRESH, WAIT],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Key(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(get(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/lock/{*key}",
        docs: "Campaigns for a lock with `ttl`, or acquires it for a `session`, waiting in a first-come, first-served queue.",
        parameters: &[&[
            duration("ttl", "Campaigns: how long the candidate lives after each request."),
            CANDIDATE,
            text("service", "The id of an instance at this agent, which has the tag `leader` while it holds the lock."),
            SESSION,
            duration("wait", "How long a session waits in the queue."),
        ]],
        body: RequestBodyKind::Bytes(
            "The value that a campaign publishes when it gets the lock. Without one, the key keeps its value.",
        ),
        needs: &[Permission::Key(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(put(call, body))),
    },
    HttpRoute {
        method: Method::DELETE,
        path: "/v1/lock/{*key}",
        docs: "Ends a `candidate`, or releases the lock of a `session`, and keeps the lock's value.",
        parameters: &[&[
            CANDIDATE,
            SESSION,
            number("fence", "Releases the lock only if it is held with this fencing token."),
        ]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Key(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(delete(call))),
    },
];

const CANDIDATE: QueryParameterSpec = text("candidate", "The `Candidate` of the campaign's last response.");

/// The beginning of the path. The rest is the key.
const ROUTE: &str = "/v1/lock/";

/// `GET /v1/lock/:key`
pub async fn get(call: ServerCall) -> HandlerResult {
    let query = &call.query;
    let key = named(&call)?;
    let options = query.read_options()?;
    let scope = WatchScope::Key(WatchSubject::Lock, key.clone());
    let read = |state: &State, authorizer: &Authorizer| {
        authorizer.demand(AclResource::Key, key.as_bytes(), AccessLevel::Read)?;
        Ok(ReadResult { value: to_api(state, &key), index: state.index_of(WatchSubject::Lock) })
    };
    let response = call.read(&options, scope, read).await?;
    let headers = reply::indexed(&response);
    match response.value {
        Some(lock) => Ok(reply::json(&call.head.headers, headers, json::to_vec(&lock, call.style()))),
        None => Ok(reply::empty(StatusCode::NOT_FOUND, headers)),
    }
}

/// `PUT /v1/lock/:key`
pub async fn put(call: ServerCall, body: Body) -> HandlerResult {
    let query = &call.query;
    let style = call.style();
    let key = named(&call)?;
    if query.has("ttl") || query.has("candidate") {
        return campaign::campaign(&call, key, body).await;
    }
    let session = session(query)?;
    let wait = wait(query)?;
    if !campaign::value(&call, body).await?.is_empty() {
        return Err(HttpError::bad_request("Only a campaign publishes a value: write it with the fence instead"));
    }
    let service = campaign::service(&call)?;
    let fence = call.writer()?.lock(key.clone(), session, wait, service.as_deref()).await.map_err(not_granted)?;
    let headers = http::HeaderMap::new();
    if let Some(fence) = fence {
        let granted = json::to_vec(&Granted { fence, index: fence }, style);
        return Ok(reply::fenced(reply::json(&call.head.headers, headers, granted), fence));
    }
    // The lock was not granted in time. Respond with 423, and with the holder and the queue.
    let current = call.store.unchecked().read_once(&Default::default(), |state| to_api(state, &key)).await?;
    // The client can have lost its permission while it waited.
    let may_read = call.store.local_authorizer(&call.caller).is_ok_and(|authorizer| authorizer.key(key.as_bytes()));
    let lock = match current.value.flatten() {
        Some(Lock { key, session, queue, revoked_session, .. }) if may_read => {
            NotGranted { key, session, queue, revoked_session }
        }
        _ => NotGranted { key: key.to_string(), session: None, queue: Vec::new(), revoked_session: None },
    };
    let mut response = reply::json(&call.head.headers, headers, json::to_vec(&lock, style));
    *response.status_mut() = StatusCode::LOCKED;
    Ok(response)
}

/// `DELETE /v1/lock/:key`
pub async fn delete(call: ServerCall) -> HandlerResult {
    let query = &call.query;
    let key = named(&call)?;
    if query.has("candidate") {
        return campaign::resign(&call, key).await;
    }
    let (session, fence) = (session(query)?, query.number("fence")?);
    super::kv::done(call.write(Command::LockRelease { lock: key, session, fence }).await?)
}

/// Responds with 500 if the session does not exist, as `?acquire=` does. A refusal by a folder's rule, or because the
/// key is a read-only replica, is final and gets 400.
fn not_granted(error: WriteError) -> HttpError {
    HttpError::of_write(error, HttpError::internal)
}

fn to_api(state: &State, key: &Key) -> Option<Lock> {
    let holder = state.kv().get(key.as_bytes()).and_then(|row| row.holder);
    let waiting = state.queues().of(key).take(limits::MAX_PAGE);
    let queue: Vec<Waiting> =
        waiting.map(|(position, waiter)| Waiting { session: waiter.session, place: position }).collect();
    let revoked_session = state.revoked_hold(key).map(|hold| hold.session);
    (holder.is_some() || revoked_session.is_some() || !queue.is_empty()).then(|| Lock {
        key: key.to_string(),
        session: holder.map(|holder| holder.session),
        fence: holder.map_or(0, |holder| holder.fence),
        queue,
        revoked_session,
    })
}

fn named(call: &HttpCall) -> Result<Key, HttpError> {
    let key = extract::key_after(&call.head.uri, ROUTE)?;
    if key.as_bytes().is_empty() { Err(HttpError::bad_request("Missing key name")) } else { Ok(key) }
}

fn session(query: &QueryParams) -> Result<Uuid, HttpError> {
    match query.text("session").as_deref() {
        None | Some("") => {
            Err(HttpError::bad_request("Missing session: name the session that wants the lock, ?session="))
        }
        Some(text) => {
            Uuid::try_parse(text).map_err(|_| HttpError::internal(format!("{} {text:?}", phrase::INVALID_SESSION)))
        }
    }
}

fn wait(query: &QueryParams) -> Result<Option<Duration>, HttpError> {
    let Some(text) = query.text("wait").filter(|text| !text.is_empty()) else { return Ok(None) };
    let wait = text.parse::<GoDuration>().ok().and_then(GoDuration::to_std);
    wait.map(Some).ok_or_else(|| HttpError::bad_request(format!("Invalid wait {text:?}: expected a time such as 60s")))
}
