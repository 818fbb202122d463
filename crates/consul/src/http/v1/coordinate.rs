//! `/v1/coordinate`: the positions of nodes in the network.

use std::collections::BTreeMap;

use axum::body::Body;
use http::{HeaderMap, Method, StatusCode};

use crate::acl::{AccessLevel, AclResource, Authorizer};
use crate::api::coordinate::{Datacenter, Place, Update};
use crate::api::decode::Unknown;
use crate::api::json;
use crate::coordinate::Coordinate;
use crate::gossip::{Gossip, MemberStatus};
use crate::http::parameters::{FRESH, SEGMENT, WAIT};
use crate::http::routes::{Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::body::{self, BodyLimit};
use crate::http::server::document::LazyJson;
use crate::http::server::reply::{self, HttpError};
use crate::http::server_call::BodyReuse;
use crate::http::{HandlerResult, HttpCall, ServerCall, extract};
use crate::state::{Key, State, WatchSubject};
use crate::store::{ReadResult, WatchScope};
use crate::wan::Wan;

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/coordinate/datacenters",
        docs: "Lists the network coordinates of each datacenter's servers.",
        parameters: &[FRESH],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Node(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(datacenters(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/coordinate/nodes",
        docs: "Lists the nodes' network coordinates, from which round-trip times are estimated (blocking).",
        parameters: &[FRESH, WAIT, &[SEGMENT]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Node(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(nodes(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/coordinate/node/{*node}",
        docs: "Shows the network coordinate of a node (blocking).",
        parameters: &[FRESH, WAIT, &[SEGMENT]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Node(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(node(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/coordinate/update",
        docs: "Updates the network coordinate of a node, with a delay of a few seconds.",
        parameters: &[],
        body: RequestBodyKind::Json("A `Node` and its `Coord`."),
        needs: &[Permission::Node(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(update(call, body))),
    },
];

const NODE: &str = "/v1/coordinate/node/";

/// All servers are instances of this service.
const SERVERS: &str = "consul";

/// `GET /v1/coordinate/datacenters`
pub async fn datacenters(call: ServerCall) -> HandlerResult {
    check_on(&call)?;
    let pool = call.context.node.wan.as_ref().and_then(Wan::pool).filter(Gossip::has_datacenters);
    let read = |state: &State, authorizer: &Authorizer| {
        if let Some(pool) = &pool {
            return Ok(of_wan(pool, authorizer));
        }
        // There is only one datacenter, so distances within it are right.
        let catalog = state.catalog();
        let coordinate_of = |node: &str| {
            let at = catalog.coordinate(node).map_or_else(Coordinate::default, |at| **at);
            to_api(node, &at)
        };
        let servers = catalog.instances(SERVERS).filter(|row| authorizer.node(&row.node_name));
        let coordinates = servers.map(|row| coordinate_of(&row.node_name)).collect();
        Ok(vec![Datacenter {
            datacenter: call.context.identity.datacenter.clone(),
            area_id: "wan".into(),
            coordinates,
        }])
    };
    let all = call.read_once(&call.query.freshness()?, read).await?.value;
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&all, call.style())))
}

/// The servers of each datacenter that have a coordinate in the WAN pool.
fn of_wan(pool: &Gossip, authorizer: &Authorizer) -> Vec<Datacenter> {
    let mut datacenters: BTreeMap<String, Vec<Place>> = BTreeMap::new();
    for member in pool.members().iter().filter(|member| member.life != MemberStatus::Left) {
        let name = super::members::node_name(member);
        let coordinate =
            pool.coordinate_of(member.id).or((member.life == MemberStatus::Alive).then(Coordinate::default));
        let nodes = datacenters.entry(member.datacenter.clone()).or_default();
        nodes.extend(coordinate.filter(|_| authorizer.node(name)).map(|at| to_api(name, &at)));
    }
    let to_api = |(datacenter, coordinates)| Datacenter { datacenter, area_id: "wan".into(), coordinates };
    datacenters.into_iter().map(to_api).collect()
}

/// `GET /v1/coordinate/nodes`
pub async fn nodes(call: ServerCall) -> HandlerResult {
    check_on(&call)?;
    let in_segment = is_of_this_segment(&call);
    let nodes = move |state: &State, authorizer: &Authorizer| {
        let all = state.catalog().coordinates().filter(|(node, _)| in_segment && authorizer.node(node));
        let all = Vec::from_iter(all.map(|(node, at)| (node.to_owned(), at.clone())));
        let names = all.iter().map(|(node, _)| node.len()).sum();
        LazyJson::list(all, |(node, at)| to_api(node, at)).holding(names)
    };
    call.respond_with_subject(WatchScope::Prefix(WatchSubject::Coordinate, "".into()), BodyReuse::Watchers, nodes).await
}

/// `GET /v1/coordinate/node/:node`
pub async fn node(call: ServerCall) -> HandlerResult {
    check_on(&call)?;
    let name = extract::rest(&call.head.uri, NODE)?;
    let in_segment = is_of_this_segment(&call);
    let read = |state: &State, authorizer: &Authorizer| {
        authorizer.demand(AclResource::Node, &name, AccessLevel::Read)?;
        let catalog = state.catalog();
        let at = catalog
            .node(&name)
            .filter(|row| in_segment && authorizer.node(&row.node.name))
            .and_then(|row| Some((&row.node.name, catalog.coordinate(&name)?)));
        Ok(ReadResult {
            value: at.map(|(node, at)| [to_api(node, at)]),
            index: state.index_of(WatchSubject::Coordinate),
        })
    };
    let scope = WatchScope::Key(WatchSubject::Coordinate, Key::from(&*name.to_ascii_lowercase()));
    let response = call.read(&call.query.read_options()?, scope, read).await?;
    let unknown = || HttpError::new(StatusCode::NOT_FOUND, format!("The node {name:?} has no coordinate"));
    let found = response.value.as_ref().ok_or_else(unknown)?;
    Ok(reply::json(&call.head.headers, reply::indexed(&response), json::to_vec(found, call.style())))
}

/// `PUT /v1/coordinate/update`
pub async fn update(call: ServerCall, body: Body) -> HandlerResult {
    check_on(&call)?;
    let limit = BodyLimit::new("Request body", call.context.config.max_body, "limits.txn_max_req_len");
    let body = call.read_body(body, &limit).await?;
    let Update { node, segment, coord, .. } = body::json(&call, &body, Unknown::Refused)?;
    if node.is_empty() {
        return Err(HttpError::bad_request("Node is missing"));
    }
    if !segment.is_empty() {
        return Err(HttpError::bad_request("Segment must be empty: there are no network segments"));
    }
    // Consul responds with 500 here.
    let at =
        Coordinate::try_from(coord).map_err(|reason| HttpError::internal(format!("Invalid coordinate: {reason}")))?;
    call.store.update_coordinate(&call.caller, node, at).await?;
    Ok(reply::empty(StatusCode::OK, HeaderMap::new()))
}

fn to_api(node: &str, at: &Coordinate) -> Place {
    Place { node: node.into(), segment: String::new(), coord: at.into() }
}

/// There are no network segments, so a named segment has no nodes.
fn is_of_this_segment(call: &HttpCall) -> bool {
    call.query.text("segment").is_none_or(|segment| segment.is_empty())
}

fn check_on(call: &HttpCall) -> Result<(), HttpError> {
    let off =
        || HttpError::new(StatusCode::UNAUTHORIZED, "Coordinates are turned off on this server (disable_coordinates)");
    if call.context.config.coordinates { Ok(()) } else { Err(off()) }
}
