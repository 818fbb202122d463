//! Reads the fence of a request. A fence is honoured or refused, and never dropped (G3).
//!
//! A route that declares [`UNDER`](crate::http::parameters::UNDER) honours it: the gate gives the fence to the caller, and
//! the store makes each write of that caller depend on it. All other routes refuse it here.

use axum::body::Body;
use http::{HeaderMap, HeaderValue, StatusCode};

use crate::api::fence::{self, MARKER};
use crate::http::RoutedRequest;
use crate::http::extract::{KV, QueryParams};
use crate::http::routes::HttpRoute;
use crate::http::server::reply::{HttpError, Response};
use crate::limits;
use crate::state::{CommandReply, Key, LockFence, State};
use crate::store::Caller;

/// The fence under which the request writes, from `?lock=&fence=`. The `?fence=` of a release is not returned: it names
/// the hold to end (G5).
///
/// # Errors
/// The route cannot honour it, or it is incomplete or ambiguous.
pub(super) fn of(route: &HttpRoute, query: &QueryParams) -> Result<Option<LockFence>, HttpError> {
    for name in ["lock", "fence"] {
        let reason = match query.sent(name).count() {
            0 => continue,
            _ if !route.declares(name) => "only writes of keys, folders and transactions can be fenced; leave it out",
            1 => continue,
            _ => "a write can have only one fence; use a transaction with check-fence for several",
        };
        return Err(HttpError::bad_request(format!("Invalid query parameter: {name:?} - {reason}")));
    }
    let token = if query.sent("fence").next().is_some() { query.number("fence")? } else { None };
    match (query.sent("lock").next(), token) {
        (None, None) => Ok(None),
        (Some(b""), _) => Err(HttpError::bad_request("Missing key name: ?lock= names the lock that is held")),
        (Some(lock), Some(token)) => Ok(Some(LockFence { lock: Key::from(lock), token })),
        (Some(_), None) => Err(HttpError::bad_request("Missing fence: ?lock= needs the &fence= that it is held under")),
        // A release of a lock, whose handler reads `?fence=` itself.
        (None, Some(_)) if !route.declares("lock") || (route.declares("release") && query.has("release")) => Ok(None),
        (None, Some(_)) => {
            Err(HttpError::bad_request("Missing lock: ?fence= needs the &lock= that it belongs to, or &release="))
        }
    }
}

/// Refuses a caller whose fence is outdated in this state. It is for a request that may get no entry in the log.
pub(in crate::http) fn check(caller: &Caller, state: &State) -> Result<(), HttpError> {
    match caller.fence().and_then(|fence| state.fenced_off(&fence.lock, fence.token)) {
        Some(CommandReply::FencedOff { current }) => Err(HttpError::fenced_off(current)),
        _ => Ok(()),
    }
}

/// Checks the fence of a request that will be forwarded. Adds the marker if a server of 0.5.0 would ignore the fence:
/// it is a partition header, which makes such a server refuse the request. Returns whether the request is marked.
pub(super) fn mark(RoutedRequest { route, head, query, .. }: &mut RoutedRequest) -> Result<bool, HttpError> {
    let needs_marker = of(route, query)?.is_some() && !route.path.starts_with(KV);
    if needs_marker && !head.headers.get_all(MARKER.0).iter().any(|value| value == MARKER.1) {
        head.headers.append(MARKER.0, HeaderValue::from_static(MARKER.1));
    }
    Ok(needs_marker)
}

/// Removes the marker, unless the client has named a partition too.
pub(super) fn unmark(headers: &mut HeaderMap) {
    if headers.get_all(MARKER.0).iter().all(|value| value.is_empty() || value == MARKER.1) {
        headers.remove(MARKER.0);
    }
}

/// Replaces an old server's refusal of the marker with a text that names the cause and the cure. Any other response
/// stays as it is.
pub(super) async fn explained(response: Response) -> Response {
    if response.status() != StatusCode::BAD_REQUEST {
        return response;
    }
    let (head, body) = response.into_parts();
    match axum::body::to_bytes(body, limits::SUBREQUEST_BODY).await {
        Ok(text) if fence::is_marker_refused(&text) => HttpError::bad_request(fence::old_server()).into_response(),
        Ok(text) => Response::from_parts(head, Body::from(text)),
        Err(error) => HttpError::bad_request(format!("Cannot read the server's refusal: {error}")).into_response(),
    }
}
