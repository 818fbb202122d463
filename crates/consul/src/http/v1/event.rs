//! `/v1/event`: sends short messages to all agents, and lists those that this agent has received.

use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, Method};

use crate::acl::{AccessLevel, AclResource};
use crate::agent::pattern;
use crate::api::event::UserEvent;
use crate::api::exec::EVENT;
use crate::api::json;
use crate::gossip::GossipUserEvent;
use crate::http::parameters::{FRESH, WAIT, text};
use crate::http::routes::{Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::body::BodyLimit;
use crate::http::server::reply::{self, HttpError};
use crate::http::{HandlerResult, HttpCall, extract};
use crate::limits;

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::PUT,
        path: "/v1/event/fire/{*name}",
        docs: "Broadcasts an event, a short message, to all agents or to the agents that match the filters.",
        parameters: &[&[
            text("node", "Only nodes whose names match this regular expression."),
            text("service", "Only nodes with a service whose name matches this regular expression."),
            text("tag", "With `service`: a tag of the service must match this regular expression."),
        ]],
        body: RequestBodyKind::Bytes("The event's payload."),
        needs: &[Permission::Event(AccessLevel::Write)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, body| boxed(fire(call, body))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/event/list",
        docs: "Lists the events that this agent has received (blocking).",
        parameters: &[FRESH, WAIT, &[text("name", "Only events with this name.")]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Event(AccessLevel::Read)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(list(call))),
    },
];

/// `PUT /v1/event/fire/:name`
pub async fn fire(call: HttpCall, body: Body) -> HandlerResult {
    let name = extract::rest(&call.head.uri, "/v1/event/fire/")?;
    if name.is_empty() {
        return Err(HttpError::bad_request("Missing name"));
    }
    let known = call.context.checks_tokens().await || call.context.enforces_tokens().is_some();
    call.demand(&|authorizer| authorizer.demand(AclResource::Event, &name, AccessLevel::Write)).await?;
    // No server checks an event before gossip spreads it, so this agent must know whether tokens are enforced.
    if !known {
        let reason = "No known servers: this agent cannot tell yet whether events need a token; repeat the request";
        return Err(HttpError::internal(reason));
    }
    let filter = |name: &str| call.query.text(name).unwrap_or_default().into_owned();
    let (node, service, tag) = (filter("node"), filter("service"), filter("tag"));
    if !tag.is_empty() && service.is_empty() {
        return Err(HttpError::internal("A tag needs a service: name the service as well"));
    }
    for (what, text) in [("node", &node), ("service", &service), ("tag", &tag)] {
        let text = text.clone();
        let compiled = call.offload().run_if(!text.is_empty(), move || pattern(&text).map(drop)).await?;
        compiled.map_err(|error| HttpError::internal(format!("Invalid pattern for the {what}: {error}")))?;
    }
    let limit = BodyLimit::new("Payload", limits::EVENT_BYTES, "a datagram takes no more");
    let payload = call.read_body(body, &limit).await?.to_vec();
    let gossip = call.context.node.gossip.as_ref();
    let gossip = gossip.ok_or_else(|| HttpError::internal("This agent does not gossip (ports.serf_lan is -1)"))?;
    let id = call.context.world.entropy.uuid();
    let event = GossipUserEvent { id, time: gossip.events().next_time(), name, payload, node, service, tag };
    gossip.fire(event.clone()).await?;
    let fired = UserEvent { time: 0, ..to_api(&event) };
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&fired, call.style())))
}

/// `GET /v1/event/list`
pub async fn list(call: HttpCall) -> HandlerResult {
    let options = call.query.read_options()?;
    let name = call.query.text("name").filter(|name| !name.is_empty());
    let wait = options.wait.unwrap_or(limits::DEFAULT_QUERY_TIME).min(limits::MAX_QUERY_TIME);
    let until = call.context.world.clock.now() + wait;
    let mut events = call.context.node.agent.events();
    loop {
        let authorizer = call.demand(&|_| Ok(())).await?;
        let heard = events.borrow_and_update().clone();
        // Internal messages of `quorate exec` are not shown.
        let wanted =
            |event: &GossipUserEvent| event.name != EVENT && name.as_ref().is_none_or(|name| event.name == *name);
        let visible = heard.iter().filter(|event| wanted(event) && authorizer.event(&event.name));
        let visible: Vec<UserEvent> = visible.map(|event| to_api(event)).collect();
        // Agents receive different events, so the index comes from the newest event of this agent.
        let index = visible.last().map_or(1, |event| index_of(event.id));
        let left = until.since(call.context.world.clock.now());
        if options.index != index || left.is_zero() {
            let headers = HeaderMap::from_iter([(reply::INDEX, index.into())]);
            return Ok(reply::json(&call.head.headers, headers, json::to_vec(&visible, call.style())));
        }
        tokio::select! {
            _ = call.context.world.timeout(left, events.changed()) => {}
            () = call.context.stopped() => return Err(HttpError::internal("This agent is shutting down")),
        }
    }
}

/// Go's `IDToIndex`, with which its clients find their position in the list.
fn index_of(id: uuid::Uuid) -> u64 {
    let (high, low) = id.as_u64_pair();
    high ^ low
}

fn to_api(event: &GossipUserEvent) -> UserEvent {
    let GossipUserEvent { id, time, name, payload, node, service, tag } = event.clone();
    UserEvent {
        id,
        name,
        payload: (!payload.is_empty()).then(|| STANDARD.encode(payload)),
        node_filter: node,
        service_filter: service,
        tag_filter: tag,
        version: 1,
        time,
    }
}
