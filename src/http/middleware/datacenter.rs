//! Sends a request to the datacenter that must answer it (D1).
//!
//! That is the one in the body's `Datacenter`, or else in `?dc=`. Changes of policies, roles, global tokens and config
//! entries belong to the primary datacenter. A client agent leaves the way to its server. The other datacenter checks the rights, with
//! its own policies.
//!
//! Start with [`serve`].

use axum::body::Body;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::header::{ACCEPT_ENCODING, AUTHORIZATION};
use http::request::Parts;
use http::{HeaderValue, Method};
use hyper::body::Body as _;
use serde_json::Value;
use uuid::Uuid;

use super::{gate, translate};
use crate::api::decode::{self, same_name};
use crate::error::Error;
use crate::forward::{self, AGENT, ELSEWHERE, ORIGIN, OtherDatacenter};
use crate::http::extract::{self, Query};
use crate::http::routes::{Access, By, Content, Right, Route};
use crate::http::server::body::Limit;
use crate::http::server::reply::{Failure, Response};
use crate::http::{Backend, BodyPermits, Edge, Outcome, Source};
use crate::limits;
use crate::state::State;
use crate::state::replica::Dataset;
use crate::store::AuthorizedStore;
use crate::wan::{NO_PATH, Wan};

/// Answers a request in this datacenter.
pub type Local<'a> = Box<dyn FnOnce(Parts, Source, Body) -> BoxFuture<'static, Response> + Send + 'a>;

/// Whether a request needs [`serve`]. If this misses one, its target is refused later.
pub fn may_leave(edge: &Edge, route: &Route, head: &Parts) -> bool {
    // Of the endpoints about one node, only events can be for another datacenter.
    if route.by == By::Node && route.needs != [Right::Event(Access::Write)] {
        return false;
    }
    let is_server = matches!(edge.backend, Backend::Server(_));
    head.uri.query().is_some_and(|query| query.contains("dc=") || query.contains("datacenter="))
        || (matches!(route.body, Content::Json(_))
            && (!is_server || edge.federation.wan.as_ref().is_some_and(Wan::has_others)))
        || (is_server && edge.access.primary.is_some() && route.path.starts_with("/v1/acl/"))
        || (is_server && edge.federation.primary.is_some() && writes_config(route))
        || (edge.federation.translate && route.path == translate::EXECUTE)
}

pub async fn serve(
    edge: &Edge,
    route: &'static Route,
    (mut head, body): (Parts, Body),
    mut source: Source,
    local: Local<'_>,
) -> Outcome {
    let query = Query::parse(head.uri.query().unwrap_or_default(), route.parameters)?;
    let (json, body, permits) = read_json(edge, (route, &head, &source), body).await?;
    source.is_charged |= permits.is_some();
    let mut named = query.datacenter().map(|name| name.to_ascii_lowercase());
    if let Some(name) = field(&json, "Datacenter").and_then(|name| Some(name.as_str()?.to_ascii_lowercase()))
        && !name.is_empty()
    {
        retarget(&mut head, &name)?;
        named = Some(name);
    }
    let target = named.filter(|name| *name != edge.identity.datacenter);
    let translates = source.peer.is_some() && edge.federation.translate && translate::applies(route, target.is_some());
    let asked = translates.then(|| head.headers.clone());
    if translates {
        head.headers.remove(ACCEPT_ENCODING);
    }
    let response = match (&edge.backend, target) {
        (Backend::Client(forwarder), Some(_)) => {
            head.extensions.insert(OtherDatacenter);
            gate::carry(edge, forwarder, route, head, source, body).await
        }
        (Backend::Server(_), Some(_)) if head.headers.contains_key(ORIGIN) => return Err(Failure::internal(NO_PATH)),
        (Backend::Server(_), Some(target)) => forward(edge, &target, route, (head, body), source).await?,
        (Backend::Server(store), None) if let Some(primary) = primary_for(edge, store, route, &head, &json)? => {
            retarget(&mut head, primary)?;
            let response = forward(edge, primary, route, (head, body), source).await?;
            // So the client can use here at once what it has written.
            if route.method != Method::GET && response.status().is_success() {
                store.catch_up_with_primary().await;
            }
            response
        }
        (Backend::Server(store), None) if let Some(primary) = config_owner(edge, store, route, &head)? => {
            retarget(&mut head, primary)?;
            forward(edge, primary, route, (head, body), source).await?
        }
        (_, None) => local(head, source, body).await,
    };
    match asked {
        Some(asked) => translate::response(edge, &asked, query.has("pretty"), response).await,
        None => Ok(response),
    }
}

/// The bytes of a JSON body, and the body again. A client agent passes a large one on unread.
async fn read_json(
    edge: &Edge,
    (route, head, source): (&Route, &Parts, &Source),
    body: Body,
) -> Result<(Bytes, Body, Option<BodyPermits>), Failure> {
    let most = match edge.backend {
        _ if !matches!(route.body, Content::Json(_)) => return Ok((Bytes::new(), body, None)),
        Backend::Server(_) => edge.config.max_body.max(edge.config.max_value),
        Backend::Client(_) if body.size_hint().exact().is_some_and(|size| size <= limits::CARRIED_BODY as u64) => {
            limits::CARRIED_BODY
        }
        Backend::Client(_) => return Ok((Bytes::new(), body, None)),
    };
    let limit = Limit::new("Request body", most, "limits.txn_max_req_len");
    let (bytes, permits) = edge.read_in_transit((route, head, source), body, &limit).await?;
    Ok((bytes.clone(), Body::from(bytes), Some(permits)))
}

/// A field of a JSON object. The handler reports a malformed one.
fn field(json: &[u8], name: &str) -> Option<Value> {
    let may_have = json.windows(name.len()).any(|text| text.eq_ignore_ascii_case(name.as_bytes()));
    let is_object = json.trim_ascii_start().starts_with(b"{");
    let Value::Object(fields) = (is_object && may_have).then(|| decode::document(json).ok())?? else { return None };
    fields.into_iter().rfind(|(own, _)| same_name(own, name)).map(|(_, value)| value)
}

/// Makes a request name this datacenter.
fn retarget(head: &mut Parts, datacenter: &str) -> Result<(), Failure> {
    let is_name = datacenter.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    let named = is_name.then(|| forward::with_parameters(head, &format!("datacenter={datacenter}"))).flatten();
    *head = named.ok_or_else(|| Failure::internal(NO_PATH))?;
    Ok(())
}

/// The primary datacenter, if this is a secondary one and cannot answer the request.
fn primary_for<'a>(
    edge: &Edge,
    store: &'a AuthorizedStore,
    route: &Route,
    head: &Parts,
    json: &[u8],
) -> Result<Option<&'a str>, Failure> {
    let Some((primary, rest)) = store.access().primary.as_deref().zip(head.uri.path().strip_prefix("/v1/acl/")) else {
        return Ok(None);
    };
    let (kind, id) = rest.split_once('/').unwrap_or((rest, ""));
    let is_joined =
        edge.federation.wan.as_ref().is_some_and(|wan| wan.is_joining() || wan.known_link(primary).is_some());
    let secret = || {
        let query = Query::parse(head.uri.query().unwrap_or_default(), route.parameters)?;
        Ok::<_, Failure>(gate::token(edge, &query, &head.headers))
    };
    let is_for_primary = |state: &State| {
        let hashed = match state.replicas().acl() {
            Some(replica) => replica.source.hashed,
            // It has its own tokens until replication begins. That would undo a change made here shortly before.
            None if id == "self" && store.access().resolver_for(state, &secret()?).is_some() => return Ok(true),
            None if state.bootstrapped() > 0 && (route.method == Method::GET || !is_joined) => return Ok(false),
            None => true,
        };
        let accessor = Uuid::try_parse(id.trim_end_matches("/clone")).ok();
        let is_local = match accessor {
            Some(accessor) => state.acl().token(accessor).is_some_and(|row| row.token.local),
            None => id.is_empty() && field(json, "Local") == Some(Value::Bool(true)),
        };
        match (kind, route.method == Method::GET) {
            ("token", false) if is_local && hashed && accessor.is_none() => Err(Failure::internal(
                "Local tokens are disabled: set acl.enable_token_replication on the servers of this datacenter",
            )),
            ("token", false) => Ok(!is_local),
            // The copy has no secrets.
            ("token" | "tokens", true) => Ok(hashed && id != "self" && !is_local),
            ("policy" | "role", false) => Ok(true),
            ("logout", false) => Ok(state.acl().borne(&secret()?).is_none_or(|(_, row)| !row.token.local)),
            _ => Ok(false),
        }
    };
    if !store.unchecked().here(is_for_primary)? {
        return Ok(None);
    }
    check_hops(head).map(|()| Some(primary))
}

fn writes_config(route: &Route) -> bool {
    route.method != Method::GET
        && ["/v1/config", "/v1/connect/intentions"].iter().any(|own| route.path.starts_with(own))
}

/// The primary datacenter, if the request changes a config entry and they are its. A datacenter that had entries before
/// it became a secondary one keeps them until replication begins.
fn config_owner<'a>(
    edge: &'a Edge,
    store: &AuthorizedStore,
    route: &Route,
    head: &Parts,
) -> Result<Option<&'a str>, Failure> {
    let is_copy = |state: &State| state.replicas().get(&Dataset::Config).is_some() || !state.has_own(&Dataset::Config);
    match edge.federation.primary.as_deref() {
        Some(primary) if writes_config(route) && store.unchecked().here(is_copy) => {
            check_hops(head).map(|()| Some(primary))
        }
        _ => Ok(None),
    }
}

fn check_hops(head: &Parts) -> Result<(), Failure> {
    match head.headers.get_all(ORIGIN).iter().count() {
        0 | 1 => Ok(()),
        _ => Err(Failure::internal("The datacenters do not agree on primary_datacenter")),
    }
}

/// Sends a request from this server to another datacenter.
async fn forward(edge: &Edge, target: &str, route: &Route, (mut head, body): (Parts, Body), source: Source) -> Outcome {
    let Some(wan) = edge.federation.wan.as_ref().filter(|wan| wan.pool().is_some()) else {
        // Other servers of this datacenter may be in the WAN pool.
        let mut refusal = Failure::internal(NO_PATH).into_response();
        refusal.headers_mut().extend(source.peer.is_none().then_some((ELSEWHERE, forward::ONCE)));
        return Ok(refusal);
    };
    let link = wan.link(target).await?;
    let query = Query::parse(head.uri.query().unwrap_or_default(), route.parameters)?;
    gate::add_default_token(edge, &mut head);
    if wan.is_local_token(&edge.access, &gate::token(edge, &query, &head.headers)) {
        remove_token(&mut head)?;
    }
    let text = |text: &str| HeaderValue::from_str(text).map_err(|error| Error::Bug(error.to_string()));
    head.headers.entry(AGENT).or_insert(text(&edge.identity.name)?);
    head.headers.append(ORIGIN, text(&edge.identity.datacenter)?);
    let mut response = gate::carry(edge, &link, route, head, source, body).await;
    // This server has tried all of theirs. Another one here helps only if it has a link that this one lacks.
    if !*edge.stopping.borrow() && response.headers_mut().remove(ELSEWHERE).is_some() && link.is_cut_off() {
        response.headers_mut().insert(ELSEWHERE, forward::ONCE);
    }
    Ok(response)
}

fn remove_token(head: &mut Parts) -> Result<(), Failure> {
    head.headers.remove(gate::TOKEN);
    head.headers.remove(AUTHORIZATION);
    let parts: Vec<&str> =
        head.uri.query().unwrap_or_default().split('&').filter(|part| !extract::is_token(part)).collect();
    let uri = format!("{}?{}", head.uri.path(), parts.join("&"));
    head.uri = uri.parse().map_err(|_| Failure::bad_request("Invalid query parameters"))?;
    Ok(())
}
