//! Builds an axum router from the table of routes. Also responds with 404 with a hint, 405 with `Allow`, `OPTIONS`, and
//! redirects.
//!
//! axum finds the path, and a [`PathEndpoint`] finds the method. axum's own routing by method would respond to `HEAD`
//! with the handler of `GET`, and write another `Allow` than Consul does. Handlers read names from the path themselves,
//! because axum's extractor refuses a key that is not UTF-8.

use std::convert::Infallible;
use std::future::ready;
use std::mem;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use arc_swap::ArcSwap;
use axum::body::Body;
use axum::extract::Request;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use http::header::{ALLOW, DATE, LOCATION};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, StatusCode, Uri};
use tower::{Service, service_fn};

use super::lists::POLL;
use super::middleware::gate::{self, Admitted, BoundHandler};
use super::middleware::{datacenter, rules};
use super::routes::{self, HttpRoute, RequestBodyKind};
use super::server::body;
use super::server::charging;
use super::server::reply::{self, Response};
use super::ui;
use super::{HttpCall, HttpContext, RequestOrigin, RoutedRequest, extract, on_its_own};
use crate::api::intention;
use crate::api::phrase::INVALID_PATH;
use crate::client::hidden::ANONYMOUS;
use crate::forward::{AGENT, CAMPAIGN, ITSELF, ORIGIN, RELAYED, is_campaign};
use crate::opaque::Opaque;
use crate::serve::browser::HostCheck;
use crate::serve::{ClientInfo, RequestHandler, browser};
use crate::world::ProblemKind;

/// Serves the requests to one node.
pub(crate) struct HttpRouter {
    pub(super) context: Opaque<HttpContext>,
    paths: axum::Router,
    /// A second since 1970, and its `Date` header, which is formatted only once.
    date: ArcSwap<(u64, HeaderValue)>,
}

impl HttpRouter {
    /// Creates the router of a node.
    pub fn new(context: &Opaque<HttpContext>) -> Self {
        let mut endpoints = axum::Router::new();
        let mut patterns: Vec<&'static str> = routes::all().map(|route| route.path).collect();
        patterns.sort_unstable();
        patterns.dedup();
        for pattern in patterns {
            // axum clones the service for each request.
            let endpoint = Arc::new(PathEndpoint::new(pattern, context.clone()));
            let service = service_fn(move |request| endpoint.serve(request).map(Ok::<_, Infallible>));
            // `{*key}` needs at least one byte, but the empty key is valid too: it is the prefix of all keys.
            for path in prefix(pattern).into_iter().chain([pattern]) {
                endpoints = endpoints.route_service(path, service.clone());
            }
        }
        let fallback = FallbackHandler { context: context.clone(), endpoints: endpoints.clone() };
        let paths = endpoints.fallback_service(service_fn(move |request: Request| {
            fallback.clone().serve(request.into_parts().0).map(Ok::<_, Infallible>)
        }));
        HttpRouter {
            context: context.clone(),
            paths,
            date: ArcSwap::from_pointee((u64::MAX, HeaderValue::from_static(""))),
        }
    }
}

impl RequestHandler for HttpRouter {
    fn may_wait(uri: &Uri) -> bool {
        super::may_wait(uri)
    }

    // Not an `async fn`: it would hold the request, and hyper copies the future of each request several times.
    fn handle(&self, mut request: Request, client: ClientInfo) -> impl Future<Output = Response> + Send {
        // Only agents send these headers, and their requests do not come through this function.
        for internal in [ITSELF, AGENT, ORIGIN, RELAYED, POLL] {
            request.headers_mut().remove(internal);
        }
        if is_campaign(request.uri()) {
            request.headers_mut().insert(CAMPAIGN, HeaderValue::from_static("1"));
        }
        let (config, method, path) = (&self.context.config, request.method(), request.uri().path());
        let now = || self.context.world.clock.now();
        // The checks before routing: requests of foreign web pages, the operator's rules, and the client's rate.
        let refused = browser::refused(
            method,
            request.headers(),
            client.host_check,
            || self.context.is_open(),
            &config.allowed_hosts,
        )
        .map(|reason| reply::HttpError::new(StatusCode::FORBIDDEN, reason))
        .or_else(|| rules::refused(config, method, path, client.address))
        .or_else(|| {
            let refusal = self.context.clients.refused(&config.rates, method, client.address, now)?;
            let cause = format!("{} sends more requests than it allows", client.address);
            self.context.world.problems().report(ProblemKind::LimitReached, "limits.request_limits", cause);
            (!config.rates.permissive).then_some(refusal)
        });
        let reply = match refused {
            Some(refused) => ready(refused.into_response()).left_future(),
            None => self.route(request, Some(client)).right_future(),
        };
        reply.map(|response| self.with_common_headers(response))
    }
}

impl HttpRouter {
    /// Handles a request that has passed the checks of this node or of another agent. `client` is there if it is
    /// connected to this node.
    pub fn route(
        &self,
        mut request: Request,
        client: Option<ClientInfo>,
    ) -> impl Future<Output = Response> + Send + use<> {
        if let Some(client) = client {
            request.extensions_mut().insert(client);
        }
        dispatch(&self.paths, request)
    }

    fn date(&self) -> HeaderValue {
        let (now, last) = (self.context.world.clock.wall().0 / 1000, self.date.load());
        if last.0 == now {
            return last.1.clone();
        }
        let text = httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_secs(now));
        let date = HeaderValue::try_from(text).expect("a date is header text");
        self.date.store(Arc::new((now, date.clone())));
        date
    }

    fn with_common_headers(&self, mut response: Response) -> Response {
        let (config, headers) = (&self.context.config, response.headers_mut());
        headers.insert(reply::DEFAULT_ACL_POLICY, HeaderValue::from_static(self.context.default_acl_policy()));
        headers.insert(DATE, self.date());
        if self.context.config.mesh.overrides_default()
            && let Some(default) = headers.get_mut(intention::DEFAULT_HEADER)
        {
            *default = HeaderValue::from_static(intention::DENY);
        }
        for (name, value) in &config.headers {
            headers.entry(name).or_insert_with(|| value.clone());
        }
        response
    }
}

fn dispatch(router: &axum::Router, request: Request) -> impl Future<Output = Response> + Send + use<> {
    // The clone counts a reference. A router is always ready, and `oneshot` would make the future larger.
    router.clone().call(request).map(|Ok(response)| response)
}

/// Serves the paths outside of the table.
#[derive(Clone)]
struct FallbackHandler {
    context: Opaque<HttpContext>,
    /// The paths of the table alone.
    endpoints: axum::Router,
}

impl FallbackHandler {
    /// Responds with the web page, a redirect, or 404.
    async fn serve(self, head: Parts) -> Response {
        let page = match &self.context.config.ui {
            Some(ui) => ui::handler::get(ui, &head).await,
            None if head.uri.path().split('/').nth(1) == Some("ui") => {
                Some(reply::text(StatusCode::NOT_FOUND, ui::handler::OFF))
            }
            None => None,
        };
        match page {
            Some(page) => page,
            None => self.unknown(&head).await,
        }
    }

    async fn unknown(&self, head: &Parts) -> Response {
        let path = head.uri.path();
        // Go's router redirects `/v1/kv` to `/v1/kv/`, and so does this one. If it took the path for the empty key, a
        // `DELETE /v1/kv?recurse` without its slash, which is harmless with Consul, would delete all keys.
        if routes::all().filter_map(|route| prefix(route.path)).any(|prefix| prefix.strip_suffix('/') == Some(path)) {
            return moved(head, &format!("{path}/"));
        }
        // For clients whose base address ends with a slash. Only for GET, because clients follow a redirect with a GET.
        let normalized = without_doubled_slashes(path);
        if normalized != path && head.method == Method::GET && self.is_endpoint(&normalized).await {
            return moved(head, &normalized);
        }
        match super::unsupported::refusal(path) {
            Some(text) => reply::text(StatusCode::NOT_IMPLEMENTED, text),
            None => reply::text(StatusCode::NOT_FOUND, hint(path)),
        }
    }

    /// Whether the table has this path. It asks with `OPTIONS`, to which every endpoint responds without calling a
    /// handler.
    async fn is_endpoint(&self, path: &str) -> bool {
        let Ok(request) = Request::options(path).body(Body::empty()) else { return false };
        dispatch(&self.endpoints, request).await.status() == StatusCode::OK
    }
}

fn moved(head: &Parts, path: &str) -> Response {
    let query = head.uri.query().map_or(String::new(), |query| format!("?{query}"));
    let location = HeaderValue::from_bytes(format!("{path}{query}").as_bytes());
    let headers = location.into_iter().map(|location| (LOCATION, location)).collect();
    reply::empty(StatusCode::MOVED_PERMANENTLY, headers)
}

/// Replaces several slashes by one, except in the name at the end of the path, which may contain any.
fn without_doubled_slashes(path: &str) -> String {
    let mut clean = String::new();
    let mut rest = path;
    while let Some(after) = rest.strip_prefix('/') {
        rest = after.trim_start_matches('/');
        clean.push('/');
        if routes::all().any(|route| prefix(route.path) == Some(&clean)) {
            return clean + after;
        }
        let end = rest.find('/').unwrap_or(rest.len());
        clean.push_str(&rest[..end]);
        rest = &rest[end..];
    }
    clean
}

/// The part of a path before `{*key}`, if it has one.
pub(super) fn prefix(path: &'static str) -> Option<&'static str> {
    path.split_once("{*").map(|(prefix, _)| prefix)
}

/// All methods of one path.
struct PathEndpoint {
    context: Opaque<HttpContext>,
    /// The routes, with their positions in the table.
    routes: Vec<(usize, &'static HttpRoute)>,
    /// `OPTIONS,GET,…`
    allow: HeaderValue,
}

impl PathEndpoint {
    fn new(path: &str, context: Opaque<HttpContext>) -> Self {
        let routes: Vec<(usize, &HttpRoute)> =
            routes::all().enumerate().filter(|(_, route)| route.path == path).collect();
        let allow = routes.iter().fold("OPTIONS".to_string(), |allow, (_, route)| allow + "," + route.method.as_str());
        let allow = HeaderValue::try_from(allow).expect("method names are header text");
        PathEndpoint { context, routes, allow }
    }

    /// Finds the route for the method, parses the request, and serves it in this datacenter or in another one.
    fn serve(&self, request: Request) -> BoxFuture<'static, Response> {
        let (mut head, body) = request.into_parts();
        // axum has added a decoded copy of the path, which a waiting query should not hold.
        let mut extensions = mem::take(&mut head.extensions);
        // A request without `ClientInfo` was forwarded by another agent.
        let (peer, connection, host_check) = match extensions.remove() {
            Some(ClientInfo { address, connection, host_check }) => (Some(address), connection, host_check),
            None => (None, extensions.remove().unwrap_or_else(|| self.context.budgets.forwarded()), HostCheck::Nobody),
        };
        let source = RequestOrigin { peer, connection, is_charged: false };
        let Some(&(route_index, route)) = self.routes.iter().find(|(_, route)| route.method == head.method) else {
            return ready(self.other_method(&head.method)).boxed();
        };
        let body = if route.body == RequestBodyKind::Nothing { Body::empty() } else { body };
        let checked = |incoming| gate::check_page(&self.context, &incoming, host_check).map(|()| incoming);
        let incoming = match RoutedRequest::parse(route, head, source).and_then(checked) {
            Ok(incoming) => incoming,
            Err(refused) => return refuse(&self.context, route_index, refused),
        };
        if !datacenter::may_leave(&self.context, &incoming) {
            return serve_locally(&self.context, route_index, incoming, body);
        }
        // `serve_locally` counts its own responses in the metrics, so count only the others here.
        let (context, count) = (self.context.clone(), counter(&self.context, route_index, true));
        async move {
            let mut is_local = false;
            let serve_local = Box::new(|incoming, body| {
                is_local = true;
                serve_locally(&context, route_index, incoming, body)
            });
            let response = datacenter::serve(&context, incoming, body, serve_local).await;
            let response = response.unwrap_or_else(reply::HttpError::into_response);
            if !is_local {
                count(&response);
            }
            response
        }
        .boxed()
    }

    /// Responds to a method that has no route.
    fn other_method(&self, method: &Method) -> Response {
        let mut response = match *method {
            Method::OPTIONS => reply::empty(StatusCode::OK, HeaderMap::new()),
            _ => reply::text(StatusCode::METHOD_NOT_ALLOWED, format!("method {method} not allowed")),
        };
        response.headers_mut().insert(ALLOW, self.allow.clone());
        response
    }
}

/// Serves a request in this datacenter. `route_index` is that of the route in the table.
pub(super) fn serve_locally(
    context: &Opaque<HttpContext>,
    route_index: usize,
    incoming: RoutedRequest,
    body: Body,
) -> BoxFuture<'static, Response> {
    match gate::relayable_wait(context, &incoming) {
        None => start(context, route_index, incoming, body),
        Some(wait) => wait_or_relay(context.clone(), route_index, incoming, wait),
    }
}

/// Serves a blocking query here, until this server lags and another one must do it.
fn wait_or_relay(
    context: Opaque<HttpContext>,
    route_index: usize,
    incoming: RoutedRequest,
    wait: Duration,
) -> BoxFuture<'static, Response> {
    let (route, source, until) = (incoming.route, incoming.source.clone(), context.world.clock.now() + wait);
    let head = on_its_own(incoming.head.clone());
    let serve_local = start(&context, route_index, incoming, Body::empty());
    async move {
        let Some(relay) = &context.relay else { return serve_local.await };
        let head = tokio::select! {
            biased;
            handle = serve_local => return handle,
            head = relay.take_over(&head, until) => head,
        };
        let remote = match RoutedRequest::parse(route, head, source) {
            Ok(incoming) => serve_locally(&context, route_index, incoming, Body::empty()),
            Err(refused) => refuse(&context, route_index, refused),
        };
        remote.await
    }
    .boxed()
}

/// Passes a request through the gate, and then runs its handler or forwards it to a server.
fn start(
    context: &Opaque<HttpContext>,
    route_index: usize,
    incoming: RoutedRequest,
    body: Body,
) -> BoxFuture<'static, Response> {
    match gate::admit(context, incoming) {
        Ok(Admitted::Local(call, handler)) => {
            let count = counter(context, route_index, call.waits);
            run_handler(call, handler, body).inspect(count).boxed()
        }
        Ok(Admitted::Remote(carrier, incoming)) => {
            let (count, context, carrier) = (counter(context, route_index, true), context.clone(), carrier.clone());
            async move { gate::carry(&context, &carrier, incoming, body).await }.inspect(count).boxed()
        }
        Err(refused) => refuse(context, route_index, refused),
    }
}

fn refuse(
    context: &Opaque<HttpContext>,
    route_index: usize,
    refused: reply::HttpError,
) -> BoxFuture<'static, Response> {
    ready(refused.into_response()).inspect(counter(context, route_index, false)).boxed()
}

/// Counts the response to a request that begins now, and its time unless it `waits`.
fn counter(context: &Opaque<HttpContext>, route_index: usize, waits: bool) -> impl FnOnce(&Response) + use<> {
    let (context, begun) = (context.clone(), context.world.clock.now());
    move |response| {
        context.traffic.of(route_index).add(response.status(), (!waits).then(|| context.world.clock.now().since(begun)))
    }
}

/// Calls the handler if the client has the declared permissions. A header says if something was left out of the
/// response.
async fn run_handler(call: Box<HttpCall>, handler: BoundHandler, body: Body) -> Response {
    let record = call.context.common.audit(&call.caller, call.head.method.as_str(), || without_secrets(&call.head.uri));
    let admitted = call.admit().await.and_then(|()| call.wait_permit());
    let (account, is_read) = (call.account.clone(), call.route.method == Method::GET);
    // The handler consumes the call, so first take what the response's headers need of it.
    let left_out = call.left_out();
    let may_hide = call.head.headers.contains_key(ANONYMOUS) && Box::pin(call.may_hide_from_anonymous()).await;
    let refuse = call.refuser();
    // This node has served `?cached` without a cache, but clients read the header, so it says `MISS`.
    let is_first = call.peer.is_some() || call.head.headers.contains_key(RELAYED);
    let is_miss = is_first && call.route.declares("cached") && call.query.has("cached");
    let mut reply = match admitted {
        Err(refused) => {
            body::discard(&call.context.world, &call.head.headers, body);
            refuse(refused)
        }
        Ok(wait) => {
            let response = handler.run(call, body).await.unwrap_or_else(refuse);
            charging::metered(response, account, wait, is_read)
        }
    };
    if left_out() {
        reply.headers_mut().insert(reply::FILTERED, HeaderValue::from_static("true"));
    }
    if may_hide {
        reply.headers_mut().insert(ANONYMOUS, HeaderValue::from_static("true"));
    }
    if is_miss && reply.status().is_success() {
        reply.headers_mut().insert("x-cache", HeaderValue::from_static("MISS"));
    }
    if let Some(record) = record {
        record.end(reply.status().as_u16());
    }
    reply
}

/// The path and the parameters that are no secrets, for the audit log.
fn without_secrets(uri: &Uri) -> String {
    let query = uri.query().unwrap_or_default().split('&');
    let query: Vec<&str> = query.filter(|part| !part.is_empty() && !extract::is_secret(part)).collect();
    if query.is_empty() { uri.path().into() } else { format!("{}?{}", uri.path(), query.join("&")) }
}

/// A sentence that names the most similar path.
fn hint(path: &str) -> String {
    let alike = |route: &&HttpRoute| route.path.bytes().zip(path.bytes()).take_while(|(a, b)| a == b).count();
    // `max_by_key` returns the last of equal routes, so the reversal makes it the first in the table.
    match routes::all().rev().max_by_key(alike).filter(|route| alike(route) > "/v1/".len()) {
        Some(route) => {
            format!("{INVALID_PATH}: the closest endpoint is {}", route.documented_path())
        }
        None => format!("{INVALID_PATH}: the HTTP API is under /v1/"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It has room for the request, and points to the future of the handler. Above 5 KiB, it made a read cost a quarter more.
    #[test]
    fn the_future_of_a_request_is_small() {
        fn size<'a, F>(_: impl Fn(&'a HttpRouter, Request, ClientInfo) -> F) -> usize {
            size_of::<F>()
        }
        let size = size(|router, request, client| router.handle(request, client));
        assert!(size <= 512, "{size} bytes");
    }

    #[test]
    fn doubled_slashes_are_taken_out_of_a_route_and_left_in_a_name() {
        for (path, clean) in [
            ("//v1/status/leader", "/v1/status/leader"),
            ("/v1///status//leader", "/v1/status/leader"),
            ("//v1/kv/a//b", "/v1/kv/a//b"),
            ("//v1/kv//a", "/v1/kv//a"),
            ("//v1/kv", "/v1/kv"),
            ("//", "/"),
            ("*", ""),
        ] {
            assert_eq!(without_doubled_slashes(path), clean, "{path}");
        }
    }

    #[test]
    fn a_path_outside_the_table_is_answered_with_the_closest_one() {
        for (path, closest) in [
            ("/v1/kvs", "/v1/kv/:key"),
            ("/v1/status", "/v1/status/leader"),
            ("/v1/status/peer", "/v1/status/peers"),
            ("/v1/agent/", "/v1/agent/self"),
        ] {
            assert_eq!(hint(path), format!("Invalid URL path: the closest endpoint is {closest}"), "{path}");
        }
        for path in ["", "*", "/v1/", "/v1/yyy", "/favicon.ico", "//"] {
            assert_eq!(hint(path), "Invalid URL path: the HTTP API is under /v1/", "{path}");
        }
    }
}
