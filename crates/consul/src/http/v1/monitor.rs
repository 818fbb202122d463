//! `/v1/agent/monitor`: streams the log of this node, at the level that the reader requests.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method};
use tokio::sync::oneshot;

use crate::http::parameters::{flag, text};
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::reply::{self, HttpError};
use crate::http::{Ask, HandlerResult, HttpCall};
use crate::telemetry::log;

/// After this time without a log line, `quorate monitor` receives a keep-alive line. Shorter than the idle timeouts of
/// proxies.
const LOG_SILENCE: Duration = Duration::from_secs(45);
/// How often the permission of a `quorate monitor` client is checked again.
const MONITOR_AUTHORIZATION: Duration = Duration::from_secs(2);

pub const ROUTE: &str = "/v1/agent/monitor";

pub static ROUTES: &[HttpRoute] = &[HttpRoute {
    method: Method::GET,
    path: ROUTE,
    docs: "Streams the log of this node.",
    parameters: &[&[
        text("loglevel", "The lowest level to show: `trace`, `debug`, `info`, `warn` or `error`."),
        flag("logjson", "Formats each line as JSON."),
    ]],
    body: RequestBodyKind::Nothing,
    needs: &[Permission::Agent(AccessLevel::Read)],
    by: ServedBy::Node,
    handler: Handler::Node(|call, _| boxed(get(call))),
}];

/// `GET /v1/agent/monitor`
pub async fn get(call: HttpCall) -> HandlerResult {
    let name = call.query.text("loglevel").filter(|name| !name.is_empty()).unwrap_or("info".into());
    let level =
        log::level_named(&name).map_err(|reason| HttpError::bad_request(format!("Invalid loglevel: {reason}")))?;
    let (responder, logs) = oneshot::channel();
    let sent = call.context.node.requests.send(Ask::Logs(responder)).await;
    let (Ok(()), Ok(logs)) = (sent, logs.await) else {
        return Err(HttpError::internal("This agent runs inside another program, which keeps the log to itself"));
    };
    let reader = logs.read(level, call.query.has("logjson"))?;
    let world = call.context.world.clone();
    let stopped = Box::pin(async move {
        tokio::select! {
            biased;
            () = call.context.stopped() => {}
            () = revoked(&call) => {}
        }
    });
    let lines = futures_util::stream::unfold((reader, world, stopped), |(mut reader, world, mut stopped)| async {
        let lines = tokio::select! {
            biased;
            () = &mut stopped => return None,
            lines = world.timeout(LOG_SILENCE, reader.next()) => lines,
        };
        let lines = lines.unwrap_or_else(|| reader.silence());
        Some((Ok::<_, Infallible>(lines), (reader, world, stopped)))
    });
    let headers = [(CONTENT_TYPE, "text/plain; charset=utf-8"), (CACHE_CONTROL, "no-store")];
    let headers: HeaderMap = headers.into_iter().map(|(name, value)| (name, HeaderValue::from_static(value))).collect();
    Ok(reply::endless(headers, Body::from_stream(lines)))
}

/// Waits until the client has lost its permission. Other failures do not count, because an outage is when the log is
/// needed.
async fn revoked(call: &HttpCall) {
    while !call.admit().await.is_err_and(|failure| failure.is_forbidden()) {
        call.context.world.sleep(MONITOR_AUTHORIZATION).await;
    }
}
