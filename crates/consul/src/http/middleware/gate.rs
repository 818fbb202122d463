//! Checks what the route declares about a request, before the handler gets it.
//!
//! 1. It reads the parameters. A read ignores those that its route does not declare, and a write refuses them.
//! 2. It refuses a request for a target that the route cannot act on, such as a peer ([`target`]), or with a fence that
//!    it cannot honour ([`fence`]).
//! 3. It finds out who may respond (`ServedBy`). A client agent has no data, so it sends the whole request to a server,
//!    also if the response waits or never ends. Clients that wait for the same change share one request or a view, and
//!    `?cached` is served from a cache (`carry`).
//! 4. It builds the [`Caller`], with the token from the request, or else the agent's default token, and with the fence.

use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use http::header::AUTHORIZATION;
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use hyper::body::Body as _;

use super::{fence, target};
use crate::acl::AgentTokenPurpose;
use crate::context::DataBackend;
use crate::error::Error;
use crate::forward::{self, CacheAgeLimits, ForwardedBody, Forwarder};
use crate::http::extract::QueryParams;
use crate::http::lists::{MaterializedViews, ViewRequest};
use crate::http::routes::{Handler, NodeHandler, ResponseFuture, ServerHandler};
use crate::http::server::body::BodyLimit;
use crate::http::server::reply::{HttpError, Response};
use crate::http::transit::RequestInTransit;
use crate::http::v1::diff;
use crate::http::v1::near::FORWARDED_FOR;
use crate::http::{ENDLESS, HttpCall, HttpContext, RoutedRequest, ServerCall, extract, may_wait, on_its_own};
use crate::limits;
use crate::opaque::Opaque;
use crate::secret::Secret;
use crate::serve::browser::{HostCheck, foreign_page};
use crate::store::{AuthorizedStore, Caller, ConfirmWithLeader};

/// The header with the client's token.
pub const TOKEN: HeaderName = HeaderName::from_static("x-consul-token");

/// A request that passed the checks.
#[allow(clippy::large_enum_variant, reason = "it is taken apart at once, and a box would cost each request")]
pub(in crate::http) enum Admitted<'a> {
    /// The handler of this node serves it. The call is boxed, because each future on its way would hold it twice.
    Local(Box<HttpCall>, BoundHandler),
    /// A server serves it.
    Remote(&'a Forwarder, RoutedRequest),
}

/// A handler, with what it needs of this node.
pub enum BoundHandler {
    Node(NodeHandler),
    Server(ServerHandler, AuthorizedStore),
}

impl BoundHandler {
    /// Starts the handler.
    pub fn run(self, call: Box<HttpCall>, body: Body) -> ResponseFuture {
        match self {
            BoundHandler::Node(handler) => handler(*call, body),
            BoundHandler::Server(handler, store) => handler(ServerCall { call, store }, body),
        }
    }
}

/// Denies a web page of another site the permissions of the anonymous token, and the creation of the first token.
pub(in crate::http) fn check_page(
    context: &HttpContext,
    incoming: &RoutedRequest,
    check: HostCheck,
) -> Result<(), HttpError> {
    let RoutedRequest { route, head, query, .. } = incoming;
    let Some(reason) = foreign_page(&head.headers, check, &context.config.allowed_hosts) else { return Ok(()) };
    let is_anonymous = matches!(&*token(context, query, &head.headers), "" | "anonymous");
    if (is_anonymous && !route.needs.is_empty()) || route.path == "/v1/acl/bootstrap" {
        return Err(HttpError::new(http::StatusCode::FORBIDDEN, reason));
    }
    Ok(())
}

/// Decides whether this node or a server serves a request. For this node, it checks the fence and the target, and
/// builds the caller.
///
/// # Errors
/// What is wrong with it, as its client sees it.
pub(in crate::http) fn admit(
    context: &Opaque<HttpContext>,
    mut incoming: RoutedRequest,
) -> Result<Admitted<'_>, HttpError> {
    if let Some(forwarder) = relay(context, &incoming) {
        incoming.head.headers.insert(forward::RELAYED, HeaderValue::from_static("true"));
        return Ok(Admitted::Remote(forwarder, incoming));
    }
    let handler = match (incoming.route.handler, &context.backend) {
        (Handler::Node(handler), _) => BoundHandler::Node(handler),
        (Handler::Server(handler) | Handler::Primary(_, handler), DataBackend::Server(store)) => {
            BoundHandler::Server(handler, store.clone())
        }
        (_, DataBackend::Client(carrier)) => return Ok(Admitted::Remote(carrier, incoming)),
    };
    check_read_only(context, &incoming)?;
    let fence = fence::of(incoming.route, &incoming.query)?;
    if fence.is_some() {
        fence::unmark(&mut incoming.head.headers);
    }
    let RoutedRequest { route, head, query, source } = &incoming;
    target::check(route, query, &head.headers, &context.identity.datacenter)?;
    let caller = caller_of(context, query, &head.headers, source.peer).under(fence);
    let reads = route.method == Method::GET;
    let has = |name: &str| route.declares(name) && query.has(name);
    let is_stale = || if has("max_stale") { is_fresh_enough(context, query) } else { has("stale") };
    // Choose whether a server needs its leader before it refuses a token or a permission that its own state lacks.
    let confirm = match route.handler {
        _ if reads && context.access.may_be_on() && is_stale() => ConfirmWithLeader::IfPossible,
        Handler::Node(_) => ConfirmWithLeader::AtStart,
        Handler::Server(_) | Handler::Primary(..) => ConfirmWithLeader::Always,
    };
    // etcd's users protect etcd's keys on this port too.
    let caller = if route.has_etcd_keys() { caller.with_users(None) } else { caller };
    let caller = caller.needing(if reads { route.needs } else { &[] }).confirming(confirm);
    Ok(Admitted::Local(Box::new(HttpCall::new(context.clone(), incoming, caller)), handler))
}

/// A server that shows a backup also refuses the writes that need no log, such as those to its agent.
fn check_read_only(context: &HttpContext, incoming: &RoutedRequest) -> Result<(), Error> {
    // These change nothing, whatever their method says. The log refuses a transaction that writes.
    const READS: [&str; 4] =
        ["/v1/txn", diff::PATH, "/v1/agent/connect/authorize", "/v1/acl/templated-policy/preview/{*name}"];
    match context.backend.store() {
        Some(store) if incoming.route.method != Method::GET && !READS.contains(&incoming.route.path) => {
            store.raft().refuse_if_read_only()
        }
        _ => Ok(()),
    }
}

/// Whether this server has heard from the leader within `max_stale`. Otherwise its state may lack a new token, so it
/// must not refuse the token without asking the leader (R7).
fn is_fresh_enough(context: &HttpContext, query: &QueryParams) -> bool {
    // The handler refuses an invalid value.
    let (DataBackend::Server(store), Ok(options)) = (&context.backend, query.freshness()) else { return true };
    let is_within = |max_age| store.unchecked().metrics().raft.last_contact.is_some_and(|age| age <= max_age);
    options.max_stale.map_or_else(|| query.has("stale"), is_within)
}

/// Who sends a request to this node.
pub fn caller_of(context: &HttpContext, query: &QueryParams, headers: &HeaderMap, peer: Option<IpAddr>) -> Caller {
    caller(context.names.clone(), Secret(token(context, query, headers)), headers, peer)
}

/// The forwarder to a server that is current, if this server lags and the request may be relayed.
fn relay<'a>(context: &'a HttpContext, incoming: &RoutedRequest) -> Option<&'a Forwarder> {
    context.relay.as_ref()?.route(&incoming.head.headers).filter(|_| can_relay(incoming))
}

/// Whether another server may serve the request. Not if it is about this node, or accepts `stale` data of any age.
fn can_relay(RoutedRequest { route, query, .. }: &RoutedRequest) -> bool {
    let has = |name: &str| route.declares(name) && query.has(name);
    !matches!(route.handler, Handler::Node(_)) && (!has("stale") || has("max_stale"))
}

/// How long a blocking query waits, if this server serves it now and must relay it once it begins to lag (R8). `None`
/// for any other request.
pub(in crate::http) fn relayable_wait(context: &HttpContext, incoming: &RoutedRequest) -> Option<Duration> {
    let RoutedRequest { route, head, query, .. } = incoming;
    let is_query = may_wait(&head.uri) && route.method == Method::GET && !ENDLESS.contains(&route.path);
    let options = (is_query && route.declares("index") && can_relay(incoming)).then(|| query.read_options())?.ok()?;
    let DataBackend::Server(store) = &context.backend else { return None };
    (options.index > 0 && relay(context, incoming).is_none()).then(|| store.unchecked().query_time(options.wait))
}

/// Who sends a request. Only the headers of a request that an agent has forwarded are believed.
fn caller(
    (name, datacenter): (Arc<str>, Arc<str>),
    token: Secret,
    headers: &HeaderMap,
    peer: Option<IpAddr>,
) -> Caller {
    if let Some(peer) = peer {
        return Caller::client(token, Some(peer.to_canonical()), name, datacenter);
    }
    // The state keeps these names, and no node has a longer one.
    let text = |name: HeaderName| str::from_utf8(headers.get(name)?.as_bytes()).ok();
    let text = |name: HeaderName| text(name).map(|text| &text[..text.floor_char_boundary(limits::MAX_NAME)]);
    let agent = text(forward::AGENT).map_or(name, Arc::from);
    let datacenter = text(forward::ORIGIN).map_or(datacenter, Arc::from);
    Caller::client(token, text(forward::CLIENT).and_then(|address| address.parse().ok()), agent, datacenter)
}

/// The secret of the request's token. Without one, the default token of the agent that the client asked counts.
pub fn token(context: &HttpContext, query: &QueryParams, headers: &HeaderMap) -> String {
    // Also without access control: a wait, a stream or a registration can last until it is turned on.
    let from_query = query.text("token").filter(|token| !token.is_empty()).map(Cow::into_owned);
    match from_query.or_else(|| bearer_token(headers)) {
        Some(token) => token,
        None if headers.contains_key(forward::AGENT) => String::new(),
        None => context.tokens.get(AgentTokenPurpose::Default),
    }
}

/// The token in the headers. Any bytes are a token: otherwise a damaged one would get the default token's permissions.
fn bearer_token(headers: &HeaderMap) -> Option<String> {
    let bytes = |name: HeaderName| headers.get(name).map(HeaderValue::as_bytes);
    let bearer = || {
        let (scheme, token) = bytes(AUTHORIZATION)?.split_at_checked("bearer".len())?;
        (scheme.eq_ignore_ascii_case(b"bearer") && !token.first()?.is_ascii_graphic()).then(|| token.trim_ascii())
    };
    let token = bytes(TOKEN).filter(|token| !token.is_empty()).or_else(bearer)?;
    Some(String::from_utf8_lossy(token).into_owned())
}

/// Whether a request can share its response with others.
enum SharingMode {
    Nothing,
    /// With all requests that wait for the same change. They wait at most this long.
    Wait(Duration),
    /// With a cached response of this age. If the client names an index, the agent waits this long for a newer
    /// response.
    Cached(CacheAgeLimits, (u64, Duration)),
}

/// How a request can be shared. If the request is malformed, the server will say so.
fn sharing(context: &HttpContext, incoming: &RoutedRequest) -> Result<SharingMode, HttpError> {
    let RoutedRequest { route, head, query, source } = incoming;
    let waits = route.declares("index") && !ENDLESS.contains(&route.path);
    // Only the agent that the client has asked may use its cache. It would take a response from the cache of a later
    // agent for a fresh one.
    let is_first = source.peer.is_some() && !head.headers.contains_key(forward::RELAYED);
    let cached = route.declares("cached") && context.config.cached && is_first;
    if route.method != Method::GET || !(waits || cached) {
        return Ok(SharingMode::Nothing);
    }
    let options = if waits { query.read_options()? } else { query.freshness()? };
    let wait = options.wait.unwrap_or(limits::DEFAULT_QUERY_TIME).min(limits::MAX_QUERY_TIME);
    Ok(match options.index {
        index if cached && query.has("cached") => {
            SharingMode::Cached(CacheAgeLimits::from_headers(&head.headers)?, (index, wait))
        }
        0 => SharingMode::Nothing,
        _ => SharingMode::Wait(wait),
    })
}

/// Gives a request without a token the default token, if its client has asked this agent.
pub fn add_default_token(context: &HttpContext, head: &mut Parts) {
    let named = head.uri.query().is_some_and(|query| query.split('&').any(extract::is_token));
    if !named
        && !head.headers.contains_key(forward::AGENT)
        && bearer_token(&head.headers).is_none()
        && let Ok(token) = HeaderValue::from_bytes(context.tokens.get(AgentTokenPurpose::Default).as_bytes())
    {
        head.headers.insert(TOKEN, token);
    }
}

/// Sends a request to a server, and returns its response.
pub(in crate::http) async fn carry(
    context: &HttpContext,
    carrier: &Forwarder,
    mut incoming: RoutedRequest,
    body: Body,
) -> Response {
    let ForwardingPlan { is_fence_marked, sharing } = match prepare_forwarding(context, &mut incoming) {
        Ok(plan) => plan,
        Err(refused) => return refused.into_response(),
    };

    // Keep a small body, so that the request can be repeated at another server.
    let is_small = body.size_hint().exact().is_some_and(|size| size <= limits::CARRIED_BODY as u64);
    let (content, _permits) = if is_small {
        let limit = BodyLimit::new("Request body", limits::CARRIED_BODY, "limits.txn_max_req_len");
        match Box::pin(context.read_in_transit(&incoming, body, &limit)).await {
            Ok((body, permits)) => (ForwardedBody::Whole(body), Some(permits)),
            Err(refused) => return refused.into_response(),
        }
    } else {
        (ForwardedBody::Once(body), None)
    };

    // Take what is needed from the request, and free the rest, because the request may wait for long.
    let transit = RequestInTransit::new(context, &incoming);
    // Only a server has queues for other datacenters.
    if context.identity.server {
        incoming.head.extensions.insert(transit.client());
    }
    let view = ViewRequest::of(context, &incoming);
    let RoutedRequest { route, head, query, .. } = incoming;
    drop(query);
    let head = if matches!(sharing, SharingMode::Nothing) { head } else { on_its_own(head) };

    // A read can be sent again, if the client's budget has no capacity for its first response.
    let second_attempt = if route.method == Method::GET {
        let head = head.clone();
        Some(async { Box::pin(send(context, carrier, &sharing, head, ForwardedBody::nothing())).await })
    } else {
        None
    };
    // The first attempt uses a materialized view, if one can serve the request.
    let first_attempt = async {
        let mut head = head;
        let Some(request) = view else { return send(context, carrier, &sharing, head, content).await };
        let uri = head.uri.clone();
        match MaterializedViews::respond(context, carrier, &request, &mut head, transit.account()).await {
            Some(response) => Ok(response),
            None if head.uri == uri => send(context, carrier, &sharing, head, content).await,
            // The view has shortened `wait` in the URI. So the query has less time left than the shared queries that it
            // would join, and is sent alone.
            None => carrier.send(head, content).await,
        }
    };
    let reply = transit.respond(Box::pin(first_attempt), second_attempt);

    // Wait for the response, or until this agent stops.
    // A write runs to its end, because a server may have it already (R3). A wait for a lock is safe to repeat.
    let repeatable = route.method.is_safe() || route.declares("wait");
    let reply = tokio::select! {
        reply = reply => reply,
        () = context.stopped(), if repeatable => {
            Err(Error::Retry("This agent is shutting down; repeat the query at another one".into()))
        }
    };
    let reply = reply.unwrap_or_else(|error| HttpError::from(error).into_response());
    if is_fence_marked { Box::pin(fence::explained(reply)).await } else { reply }
}

/// How a request is forwarded.
struct ForwardingPlan {
    /// Whether [`fence::mark`] has marked it.
    is_fence_marked: bool,
    sharing: SharingMode,
}

/// Adds to a request what only this agent knows: its default token, the client's address and its settings.
fn prepare_forwarding(context: &HttpContext, incoming: &mut RoutedRequest) -> Result<ForwardingPlan, HttpError> {
    add_default_token(context, &mut incoming.head);
    if let Some(peer) = incoming.source.peer
        && let Ok(address) = HeaderValue::try_from(peer.to_canonical().to_string())
    {
        incoming.head.headers.insert(forward::CLIENT, address.clone());
        // Otherwise the server would take this agent for the client.
        incoming.head.headers.entry(FORWARDED_FOR).or_insert(address);
    }
    super::forwarded::apply_settings(&context.config, incoming)?;
    let is_fence_marked = fence::mark(incoming)?;
    Ok(ForwardingPlan { is_fence_marked, sharing: sharing(context, incoming)? })
}

/// Gets the response to a request: alone, together with the same blocking queries, or through the cache.
async fn send(
    context: &HttpContext,
    carrier: &Forwarder,
    sharing: &SharingMode,
    head: Parts,
    content: ForwardedBody,
) -> Result<Response, Error> {
    match *sharing {
        SharingMode::Nothing => carrier.send(head, content).await,
        SharingMode::Wait(wait) => context.shared_queries.serve(carrier, head, wait).await,
        SharingMode::Cached(age, newer) => context.cache.serve(carrier, head, age, newer).await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_forwarded_request_can_name_its_agent_and_its_client() {
        let sender = |headers: &[(HeaderName, &'static str)], peer: Option<[u8; 4]>| {
            let headers = headers.iter().map(|(name, value)| (name.clone(), HeaderValue::from_static(value))).collect();
            let caller = caller(("s1".into(), "dc1".into()), Secret::default(), &headers, peer.map(IpAddr::from));
            (caller.agent().to_owned(), caller.address(), caller.is_agent())
        };
        let all = [(forward::AGENT, "c1"), (forward::CLIENT, "10.0.0.1")];
        assert_eq!(sender(&all, Some([10, 0, 0, 9])), ("s1".into(), Some([10, 0, 0, 9].into()), false));
        assert_eq!(sender(&all, None), ("c1".into(), Some([10, 0, 0, 1].into()), false));
    }
}
