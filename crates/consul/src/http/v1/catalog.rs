//! `/v1/catalog`: reads and registers nodes and services.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::body::Body;
use http::{HeaderMap, Method};

use super::visible::RowAuthorizer;
use crate::acl::{AccessLevel, Authorizer};
use crate::api::catalog::{Node, NodeServiceList, NodeServices};
use crate::api::decode::Unknown;
use crate::api::json;
use crate::api::register::Deregistration;
use crate::convert::filter::{CatalogInstance, selector};
use crate::convert::{to_api, to_state};
use crate::filter::Filter;
use crate::http::extract::{self, QueryParams};
use crate::http::lists::{ListSource, RowSelection};
use crate::http::parameters::{CACHED, FILTER, FRESH, IN_MESH, NEAR, NODE_META, TAG, WAIT};
use crate::http::routes::{Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::body::{self, BodyLimit};
use crate::http::server::document::LazyJson;
use crate::http::server::reply::{self, HttpError};
use crate::http::server_call::BodyReuse;
use crate::http::{HandlerResult, HttpCall, ServerCall};
use crate::state::catalog::{NodeRow, ServiceRow, first_id, in_mesh};
use crate::state::{Catalog, Command, Key, State, WatchSubject};
use crate::store::WatchScope;
use crate::wan::Wan;

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/catalog/datacenters",
        docs: "Lists the datacenters.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(datacenters(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/catalog/nodes",
        docs: "Lists the nodes (blocking).",
        parameters: &[FRESH, WAIT, &[NODE_META, NEAR, FILTER]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Node(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(nodes(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/catalog/services",
        docs: "Lists the services with their tags (blocking).",
        parameters: &[FRESH, WAIT, &[CACHED, NODE_META, FILTER]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Service(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(services(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/catalog/service/{*name}",
        docs: "Lists the instances of a service with their nodes (blocking).",
        parameters: &[FRESH, WAIT, &[CACHED, TAG, NODE_META, NEAR, FILTER]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Node(AccessLevel::Read), Permission::Service(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(service(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/catalog/connect/{*name}",
        docs: "Lists the proxies of a service in a service mesh, and the instances that need no proxy (blocking).",
        parameters: &[FRESH, WAIT, &[CACHED, TAG, NODE_META, NEAR, FILTER, IN_MESH]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Node(AccessLevel::Read), Permission::Service(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(connect(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/catalog/node/{*node}",
        docs: "Shows a node with its services (blocking).",
        parameters: &[FRESH, WAIT, &[FILTER]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Node(AccessLevel::Read), Permission::Service(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(node(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/catalog/node-services/{*node}",
        docs: "Shows a node with its services as a list (blocking).",
        parameters: &[FRESH, WAIT, &[FILTER]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Node(AccessLevel::Read), Permission::Service(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(node_services(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/catalog/register",
        docs: "Registers a node, a service and checks.",
        parameters: &[],
        body: RequestBodyKind::Json("A node, and a service and checks on it."),
        needs: &[Permission::Node(AccessLevel::Write), Permission::Service(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(register(call, body))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/catalog/deregister",
        docs: "Deregisters a node, a service or a check.",
        parameters: &[],
        body: RequestBodyKind::Json("The `Node`, and optionally a `ServiceID` or `CheckID`."),
        needs: &[Permission::Node(AccessLevel::Write), Permission::Service(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(deregister(call, body))),
    },
];

const SERVICE: &str = "/v1/catalog/service/";
const CONNECT: &str = "/v1/catalog/connect/";
const NODE: &str = "/v1/catalog/node/";
const NODE_SERVICES: &str = "/v1/catalog/node-services/";

/// `GET /v1/catalog/datacenters`
pub async fn datacenters(call: ServerCall) -> HandlerResult {
    let style = call.style();
    let others = call.context.node.wan.iter().flat_map(Wan::datacenters).map(|datacenter| datacenter.name);
    let names: Vec<String> = [call.context.identity.datacenter.clone()].into_iter().chain(others).collect();
    let body = json::to_vec(&names, style);
    Ok(reply::json(&call.head.headers, HeaderMap::new(), body))
}

/// `GET /v1/catalog/nodes`
pub async fn nodes(call: ServerCall) -> HandlerResult {
    let query = &call.query;
    let (wanted, filter, near) = (InstanceFilter::on_nodes(query), call.filter::<NodeRow>().await?, call.near());
    let table = ListSource::Nodes(wanted.meta.clone());
    let nodes = move |state: &State, authorizer: &Authorizer, part: RowSelection<'_>| {
        let catalog = state.catalog();
        let nodes = part.nodes(catalog, &wanted.meta);
        let nodes = nodes.filter(|row| wanted.has_meta(&row.node.meta) && authorizer.node(&row.node.name));
        LazyJson::rows(near.sorted(catalog, nodes.filter(|row| filter.wants(row)), |row| &row.node.name), to_api::node)
    };
    call.respond_with_rows(table, nodes).await
}

/// `GET /v1/catalog/services`
pub async fn services(call: ServerCall) -> HandlerResult {
    let query = &call.query;
    let (wanted, filter) = (InstanceFilter::on_nodes(query), call.filter::<CatalogInstance>().await?);
    let services = move |state: &State, authorizer: &Authorizer| {
        let catalog = state.catalog();
        if wanted.meta.is_empty() && filter.wants_all() {
            let offers = catalog.offers().filter(|offer| authorizer.service(split_offer(offer).0));
            return service_map(offers.cloned(), split_offer);
        }
        // Collect each name once without a tag, and once with each of its tags. `position` is that of the tag in its
        // row.
        let mut by_name = BTreeMap::new();
        let rows = wanted.nodes(catalog).flat_map(|row| catalog.services_on(&row.node.name));
        for row in rows.filter(selector(&filter, catalog)).filter(|row| authorizer.service(&row.service.name)) {
            for position in (0..row.service.tags.len()).map(Some).chain([None]) {
                by_name.insert((&row.service.name, position.map(|at| &row.service.tags[at])), (row, position));
            }
        }
        service_map(by_name.into_values().map(|(row, position)| (row.clone(), position)), |(row, position)| {
            (&*row.service.name, position.map(|at| &*row.service.tags[at]))
        })
    };
    // Checks do not change the list, so they end no wait. They do raise its index.
    call.respond_with_list((WatchScope::Prefix(WatchSubject::NodeServices, "".into()), WatchSubject::Service), services)
        .await
}

/// The name and the tag in one of [`Catalog::offers`].
fn split_offer(offer: &Key) -> (&str, Option<&str>) {
    let offer = str::from_utf8(offer.as_bytes()).unwrap_or_default();
    offer.split_once('\0').map_or((offer, None), |(name, tag)| (name, Some(tag)))
}

/// The tags of each service. `split` tells the service and the tag of an offer, and the offers are in that order.
fn service_map<H: Send + Sync + 'static>(
    offers: impl Iterator<Item = H>,
    split: fn(&H) -> (&str, Option<&str>),
) -> LazyJson {
    let mut services: Vec<(String, Vec<H>)> = Vec::new();
    for offer in offers {
        let (name, tag) = split(&offer);
        if services.last().is_none_or(|(last, _)| last != name) {
            services.push((name.into(), Vec::new()));
        }
        if let (Some(_), Some((_, tags))) = (tag, services.last_mut()) {
            tags.push(offer);
        }
    }
    let list = |tags: Vec<H>| LazyJson::filter_list(tags, move |offer| split(offer).1.map(String::from));
    LazyJson::object(services.into_iter().map(|(name, tags)| (name, list(tags))))
}

/// `GET /v1/catalog/service/:name`
pub async fn service(call: ServerCall) -> HandlerResult {
    listed(&call, listing(&call, SERVICE)?).await
}

/// `GET /v1/catalog/connect/:name`
pub async fn connect(call: ServerCall) -> HandlerResult {
    listed(&call, listing(&call, CONNECT)?).await
}

async fn listed(call: &ServerCall, name: String) -> HandlerResult {
    let query = &call.query;
    let table = ListSource::Instances(name.clone());
    let (wanted, near) = (InstanceFilter::tagged(query), call.near());
    let filter = call.filter::<CatalogInstance>().await?;
    let instances = move |state: &State, authorizer: &Authorizer, part: RowSelection<'_>| {
        let (catalog, mut visible) = (state.catalog(), RowAuthorizer::new(authorizer));
        let rows = part.instances(catalog, &name).filter(|row| wanted.has(state, row) && visible.instance(row));
        let rows = near.sorted(catalog, rows.filter(selector(&filter, catalog)), |row| &row.node_name);
        let catalog = catalog.clone();
        LazyJson::filter_list(rows.cloned(), move |row| to_api::catalog_service(&catalog, row))
    };
    call.respond_with_rows(table, instances).await
}

/// The name under which the catalog lists the instances that the client requests.
///
/// # Errors
/// If the service has no name.
pub fn listing(call: &HttpCall, route: &str) -> Result<String, HttpError> {
    match extract::rest(&call.head.uri, route)? {
        name if name.is_empty() => Err(HttpError::bad_request("Missing service name")),
        name if route.ends_with("/connect/") => Ok(in_mesh(&name)),
        name => Ok(name),
    }
}

/// `GET /v1/catalog/node/:node`
pub async fn node(call: ServerCall) -> HandlerResult {
    let name = node_named(&call, NODE)?;
    let (scope, filter) = (on_node(&name), call.filter().await?);
    let evaluate = move |state: &State, authorizer: &Authorizer| {
        let Some((node, mut services)) = with_services(state, authorizer, &name, &filter) else {
            return LazyJson::value(&());
        };
        services.sort_by(|one, other| one.service.id.cmp(&other.service.id));
        let services = LazyJson::map(services, |row| &row.service.id, |row| to_api::service(row));
        LazyJson::envelope(&NodeServices { node, services: BTreeMap::new() }, [("Services", services)])
    };
    call.respond_with_subject(scope, BodyReuse::Watchers, evaluate).await
}

/// `GET /v1/catalog/node-services/:node`
pub async fn node_services(call: ServerCall) -> HandlerResult {
    let name = node_named(&call, NODE_SERVICES)?;
    call.store.warn_if_read_is_exempt(&call.caller, &name);
    let (scope, filter) = (on_node(&name), call.filter().await?);
    let evaluate = move |state: &State, authorizer: &Authorizer| {
        let Some((node, services)) = with_services(state, authorizer, &name, &filter) else {
            return LazyJson::value(&NodeServiceList::default());
        };
        let services = LazyJson::list(services, |row| to_api::service(row));
        LazyJson::envelope(&NodeServiceList { node: Some(node), services: None }, [("Services", services)])
    };
    call.respond_with_subject(scope, BodyReuse::Watchers, evaluate).await
}

/// A node and the services on it, as far as the client may see them and wants them.
fn with_services(
    state: &State,
    authorizer: &Authorizer,
    name: &str,
    filter: &Filter<ServiceRow>,
) -> Option<(Node, Vec<Arc<ServiceRow>>)> {
    let row = state.catalog().node_called(name).filter(|row| authorizer.node(&row.node.name))?;
    let services = state.catalog().services_on(&row.node.name);
    let services = services.filter(|row| authorizer.service(&row.service.name) && filter.wants(row));
    Some((to_api::node(row), services.cloned().collect()))
}

fn node_named(call: &HttpCall, route: &str) -> Result<String, HttpError> {
    let name = extract::rest(&call.head.uri, route)?;
    if name.is_empty() { Err(HttpError::bad_request("Missing node name")) } else { Ok(name) }
}

/// What a blocking query for a node and its services waits for.
fn on_node(name: &str) -> WatchScope {
    match first_id(name) {
        // Another node can get this id, so the query waits for all nodes.
        Some(_) => WatchScope::Prefix(WatchSubject::NodeServices, "".into()),
        None => WatchScope::Key(WatchSubject::NodeServices, Key::from(&*name.to_ascii_lowercase())),
    }
}

/// `PUT /v1/catalog/register`
pub async fn register(call: ServerCall, body: Body) -> HandlerResult {
    let body = read(&call, body).await?;
    let registration = body::json(&call, &body, Unknown::Refused)?;
    let datacenter = &call.context.identity.datacenter;
    // Consul responds with 500 to an invalid registration.
    let registration = to_state::registration(registration, datacenter).map_err(HttpError::internal)?;
    write(&call, Command::Register(registration.into())).await
}

/// `PUT /v1/catalog/deregister`
pub async fn deregister(call: ServerCall, body: Body) -> HandlerResult {
    let body = read(&call, body).await?;
    let Deregistration { node, service_id, check_id, .. } = body::json(&call, &body, Unknown::Refused)?;
    if node.is_empty() {
        return Err(HttpError::internal("Must provide node"));
    }
    let filled = |text: String| Some(text).filter(|text| !text.is_empty());
    let service = filled(service_id);
    // If both are given, only the service is deregistered, as in Consul.
    let check = filled(check_id).filter(|_| service.is_none());
    write(&call, Command::Deregister { node, service, check }).await
}

async fn read(call: &HttpCall, body: Body) -> Result<bytes::Bytes, HttpError> {
    let limit = BodyLimit::new("Request body", call.context.config.max_body, "limits.txn_max_req_len");
    call.read_body(body, &limit).await
}

async fn write(call: &ServerCall, command: Command) -> HandlerResult {
    let written = call.writer()?.write_catalog(command).await;
    // Consul responds with 500 to an invalid registration.
    super::kv::done(written.map_err(|error| HttpError::of_write(error, HttpError::internal))?)
}

/// Selects instances by tags, and by the metadata of their nodes. Each given tag and pair must be there.
pub struct InstanceFilter {
    tags: Vec<String>,
    meta: Vec<(String, String)>,
}

impl InstanceFilter {
    /// Reads `node-meta`, which can be repeated.
    pub fn on_nodes(query: &QueryParams) -> Self {
        let pair = |text: String| match text.split_once(':') {
            Some((key, value)) => (key.to_string(), value.to_string()),
            None => (text, String::new()),
        };
        InstanceFilter { tags: Vec::new(), meta: query.texts("node-meta").map(pair).collect() }
    }

    /// Reads `node-meta` and `tag`, which can be repeated.
    pub fn tagged(query: &QueryParams) -> Self {
        let tags = query.texts("tag").map(|tag| tag.to_lowercase()).collect();
        InstanceFilter { tags, ..InstanceFilter::on_nodes(query) }
    }

    /// Whether an instance is selected.
    pub fn has(&self, state: &State, row: &ServiceRow) -> bool {
        let tagged = |tag: &String| {
            row.service.tags.iter().any(|own| own.to_lowercase() == *tag) || state.is_leader_tag_of(row, tag)
        };
        self.tags.iter().all(tagged) && self.has_node(state.catalog(), &row.node_name)
    }

    /// The selected nodes, by name.
    pub(super) fn nodes<'a>(&'a self, catalog: &'a Catalog) -> impl Iterator<Item = &'a Arc<NodeRow>> {
        catalog.nodes_with_meta(&self.meta)
    }

    /// Whether a node is selected.
    pub fn has_node(&self, catalog: &Catalog, name: &str) -> bool {
        self.meta.is_empty() || catalog.node(name).is_some_and(|row| self.has_meta(&row.node.meta))
    }

    /// Whether a node with this metadata is selected.
    pub fn has_meta(&self, meta: &BTreeMap<String, String>) -> bool {
        self.meta.iter().all(|(key, value)| meta.get(key) == Some(value))
    }
}
