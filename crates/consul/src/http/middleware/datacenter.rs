//! Sends a request to the datacenter that must serve it (D1).
//!
//! That is the one in the body's `Datacenter`, or else in `?dc=`. Otherwise the rule of the route can name the primary
//! datacenter. A client agent passes the request to its server, which forwards it. The other datacenter checks the
//! permissions, with its own policies.
//!
//! Start with [`serve`].

use axum::body::Body;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::HeaderValue;
use http::header::{ACCEPT_ENCODING, AUTHORIZATION};
use http::request::Parts;
use hyper::body::Body as _;
use serde_json::Value;

use super::{gate, translate};
use crate::api::decode::{self, same_name};
use crate::context::DataBackend;
use crate::error::Error;
use crate::forward::{self, AGENT, ELSEWHERE, ORIGIN, OtherDatacenter};
use crate::http::extract;
use crate::http::routes::{AccessLevel, Handler, Owner, Permission, RequestBodyKind, ServedBy};
use crate::http::server::body::BodyLimit;
use crate::http::server::reply::{HttpError, Response};
use crate::http::{BodyPermits, HandlerResult, HttpContext, RoutedRequest};
use crate::limits;
use crate::store::Store;
use crate::wan::{NO_PATH, Wan};

/// Serves a request in this datacenter.
pub(in crate::http) type Local<'a> = Box<dyn FnOnce(RoutedRequest, Body) -> BoxFuture<'static, Response> + Send + 'a>;

/// A request at a server of a secondary datacenter, as the rule of its route sees it.
pub(in crate::http) struct SecondaryDatacenterRequest<'a> {
    pub context: &'a HttpContext,
    pub store: &'a Store,
    pub incoming: &'a RoutedRequest,
    json: &'a [u8],
}

impl SecondaryDatacenterRequest<'_> {
    /// A field of the body.
    pub fn field(&self, name: &str) -> Option<Value> {
        field(self.json, name)
    }

    /// The secret of the token.
    pub fn token(&self) -> String {
        gate::token(self.context, &self.incoming.query, &self.incoming.head.headers)
    }
}

/// Whether a request needs [`serve`], because it may be for another datacenter, or its response may need WAN addresses.
/// If this check misses a request for another datacenter, the gate refuses that request later.
pub(in crate::http) fn may_leave(context: &HttpContext, incoming: &RoutedRequest) -> bool {
    let route = incoming.route;
    // Of the endpoints about one node, only events can be for another datacenter.
    if route.by == ServedBy::Node && route.needs != [Permission::Event(AccessLevel::Write)] {
        return false;
    }
    let is_server = matches!(context.backend, DataBackend::Server(_));
    incoming.query.datacenter().is_some()
        || (can_name_datacenter(incoming) && (!is_server || context.node.wan.as_ref().is_some_and(Wan::has_others)))
        || (is_server && context.config.primary.is_some() && matches!(route.handler, Handler::Primary(..)))
        || (context.config.translate && translate::applies(route, false))
}

/// Whether the body can have the field `Datacenter`. The bodies of folder routes cannot, and they may be larger than
/// the limit with which `read_json` reads.
fn can_name_datacenter(RoutedRequest { route, .. }: &RoutedRequest) -> bool {
    matches!(route.body, RequestBodyKind::Json(_)) && !route.path.starts_with("/v1/folder/")
}

/// Finds the datacenter that a request is for. Forwards the request there, or passes it to `local`.
pub(in crate::http) async fn serve(
    context: &HttpContext,
    mut incoming: RoutedRequest,
    body: Body,
    local: Local<'_>,
) -> HandlerResult {
    let route = incoming.route;
    // The body's `Datacenter` overrides `?dc=`, so copy it into the parameters. `target` is `None` for this datacenter.
    let (json, body, permits) = read_json(context, &incoming, body).await?;
    incoming.source.is_charged |= permits.is_some();
    if let Some(name) = field(&json, "Datacenter").and_then(|name| Some(name.as_str()?.to_ascii_lowercase()))
        && !name.is_empty()
    {
        incoming = retarget(incoming, &name)?;
    }
    let named = incoming.query.datacenter().map(|name| name.to_ascii_lowercase());
    let target = named.filter(|name| *name != context.identity.datacenter);
    // Only the agent that the client has asked translates addresses, and it needs an uncompressed response for that.
    let translates =
        incoming.source.peer.is_some() && context.config.translate && translate::applies(route, target.is_some());
    let request_headers = translates.then(|| incoming.head.headers.clone());
    if translates {
        incoming.head.headers.remove(ACCEPT_ENCODING);
    }
    let response = match (&context.backend, target) {
        (DataBackend::Client(forwarder), Some(_)) => {
            incoming.head.extensions.insert(OtherDatacenter);
            gate::carry(context, forwarder, incoming, body).await
        }
        // The request comes from another datacenter already, and is not passed on to a third one.
        (DataBackend::Server(_), Some(_)) if incoming.head.headers.contains_key(ORIGIN) => {
            return Err(HttpError::internal(NO_PATH));
        }
        (DataBackend::Server(_), Some(target)) => forward(context, &target, incoming, body).await?,
        // This is a secondary datacenter, and the route's rule leaves the request to the primary one.
        (DataBackend::Server(store), None)
            if let (Some(primary), Handler::Primary(rule, _)) = (&context.config.primary, route.handler)
                && let Owner::Primary { awaits_copy } = rule(&SecondaryDatacenterRequest {
                    context,
                    store: store.unchecked(),
                    incoming: &incoming,
                    json: &json,
                })? =>
        {
            check_hops(&incoming.head)?;
            let response = forward(context, primary, retarget(incoming, primary)?, body).await?;
            if awaits_copy && response.status().is_success() {
                store.catch_up_with_primary().await;
            }
            response
        }
        (_, None) => local(incoming, body).await,
    };
    match request_headers {
        Some(headers) => translate::response(context, route, &headers, response).await,
        None => Ok(response),
    }
}

/// Reads a body that can name a datacenter. Returns its bytes, the body for the handler, and the permits for its
/// memory. The bytes are empty if the body is left unread, as a client agent does with a large one.
async fn read_json(
    context: &HttpContext,
    incoming: &RoutedRequest,
    body: Body,
) -> Result<(Bytes, Body, Option<BodyPermits>), HttpError> {
    let max_bytes = match context.backend {
        _ if !can_name_datacenter(incoming) => return Ok((Bytes::new(), body, None)),
        DataBackend::Server(_) => context.config.max_body.max(context.config.max_value),
        DataBackend::Client(_) if body.size_hint().exact().is_some_and(|size| size <= limits::CARRIED_BODY as u64) => {
            limits::CARRIED_BODY
        }
        DataBackend::Client(_) => return Ok((Bytes::new(), body, None)),
    };
    let limit = BodyLimit::new("Request body", max_bytes, "limits.txn_max_req_len");
    let (bytes, permits) = context.read_in_transit(incoming, body, &limit).await?;
    Ok((bytes.clone(), Body::from(bytes), Some(permits)))
}

/// A field of a JSON object, by its name in any case. `None` also for malformed JSON, which the handler reports.
fn field(json: &[u8], name: &str) -> Option<Value> {
    // Search the bytes first, so that a body without the name is not parsed.
    let may_have = json.windows(name.len()).any(|text| text.eq_ignore_ascii_case(name.as_bytes()));
    let is_object = json.trim_ascii_start().starts_with(b"{");
    let Value::Object(fields) = (is_object && may_have).then(|| decode::document(json).ok())?? else { return None };
    fields.into_iter().rfind(|(key, _)| same_name(key, name)).map(|(_, value)| value)
}

/// Sets the parameter `datacenter` of a request, which overrides `dc`.
fn retarget(incoming: RoutedRequest, datacenter: &str) -> Result<RoutedRequest, HttpError> {
    let is_name = datacenter.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    let named =
        is_name.then(|| forward::with_parameters(&incoming.head, &format!("datacenter={datacenter}"))).flatten();
    RoutedRequest::parse(incoming.route, named.ok_or_else(|| HttpError::internal(NO_PATH))?, incoming.source)
}

/// Ends a loop between datacenters that each take another one for the primary. Each hop adds an `ORIGIN` header.
fn check_hops(head: &Parts) -> Result<(), HttpError> {
    match head.headers.get_all(ORIGIN).iter().count() {
        0 | 1 => Ok(()),
        _ => Err(HttpError::internal("The datacenters do not agree on primary_datacenter")),
    }
}

/// Sends a request from this server to another datacenter.
async fn forward(context: &HttpContext, target: &str, mut incoming: RoutedRequest, body: Body) -> HandlerResult {
    let Some(wan) = context.node.wan.as_ref().filter(|wan| wan.pool().is_some()) else {
        // Other servers of this datacenter may be in the WAN pool, so tell a forwarding agent to try one of them.
        let mut refusal = HttpError::internal(NO_PATH).into_response();
        refusal.headers_mut().extend(incoming.source.peer.is_none().then_some((ELSEWHERE, forward::ONCE)));
        return Ok(refusal);
    };
    let link = wan.link(target).await?;
    // Send the client's token, unless it is a local token, whose secret must stay in this datacenter.
    let RoutedRequest { head, query, .. } = &mut incoming;
    gate::add_default_token(context, head);
    if wan.is_local_token(&context.access, &gate::token(context, query, &head.headers)) {
        remove_token(head)?;
    }
    let text = |text: &str| HeaderValue::from_bytes(text.as_bytes()).map_err(|error| Error::Bug(error.to_string()));
    head.headers.entry(AGENT).or_insert(text(&context.identity.name)?);
    head.headers.append(ORIGIN, text(&context.identity.datacenter)?);
    let mut response = gate::carry(context, &link, incoming, body).await;
    // This server has tried all servers of the target. So the agent should try another server of this datacenter only
    // if the fault can be in this server's link.
    if !context.is_stopping() && response.headers_mut().remove(ELSEWHERE).is_some() && link.is_cut_off() {
        response.headers_mut().insert(ELSEWHERE, forward::ONCE);
    }
    Ok(response)
}

fn remove_token(head: &mut Parts) -> Result<(), HttpError> {
    head.headers.remove(gate::TOKEN);
    head.headers.remove(AUTHORIZATION);
    let parts: Vec<&str> =
        head.uri.query().unwrap_or_default().split('&').filter(|part| !extract::is_token(part)).collect();
    let uri = format!("{}?{}", head.uri.path(), parts.join("&"));
    head.uri = uri.parse().map_err(|_| HttpError::bad_request("Invalid query parameters"))?;
    Ok(())
}
