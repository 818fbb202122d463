//! `/v1/health`: checks, and instances with their checks.

use std::sync::Arc;

use http::Method;

use super::catalog::{InstanceFilter, listing};
use super::visible::RowAuthorizer;
use crate::acl::Authorizer;
use crate::convert::filter::{HealthInstance, selector};
use crate::convert::to_api;
use crate::http::extract;
use crate::http::lists::{ListSource, RowSelection};
use crate::http::parameters::{CACHED, FILTER, FRESH, IN_MESH, NEAR, NODE_META, TAG, WAIT, flag};
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::document::LazyJson;
use crate::http::server::reply::HttpError;
use crate::http::server_call::BodyReuse;
use crate::http::{HandlerResult, HttpCall, ServerCall};
use crate::state::catalog::{CheckRow, CheckStatus, ServiceRow, watch_node};
use crate::state::{Catalog, State, WatchSubject};
use crate::store::WatchScope;

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/health/node/{*node}",
        docs: "Lists the checks on a node (blocking).",
        parameters: &[FRESH, WAIT, &[FILTER]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Node(AccessLevel::Read), Permission::Service(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(node(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/health/checks/{*service}",
        docs: "Lists the checks of a service (blocking).",
        parameters: &[FRESH, WAIT, &[NODE_META, NEAR, FILTER]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Node(AccessLevel::Read), Permission::Service(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(checks(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/health/service/{*service}",
        docs: "Lists the instances of a service with their health checks (blocking).",
        parameters: &[
            FRESH,
            WAIT,
            &[CACHED, flag("passing", "Only instances whose checks all pass."), TAG, NODE_META, NEAR, FILTER],
        ],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Node(AccessLevel::Read), Permission::Service(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(service(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/health/connect/{*service}",
        docs: "Lists the proxies of a service in a service mesh, and the instances that need no proxy, with their checks (blocking).",
        parameters: &[
            FRESH,
            WAIT,
            &[CACHED, flag("passing", "Only instances whose checks all pass."), TAG, NODE_META, NEAR, FILTER, IN_MESH],
        ],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Node(AccessLevel::Read), Permission::Service(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(connect(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/health/state/{*state}",
        docs: "Lists the checks with a status: `passing`, `warning`, `critical` or `any` (blocking).",
        parameters: &[FRESH, WAIT, &[NODE_META, NEAR, FILTER]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Node(AccessLevel::Read), Permission::Service(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(state(call))),
    },
];

const NODE: &str = "/v1/health/node/";
const CHECKS: &str = "/v1/health/checks/";
const SERVICE: &str = "/v1/health/service/";
const CONNECT: &str = "/v1/health/connect/";
const STATE: &str = "/v1/health/state/";

/// `GET /v1/health/node/:node`
pub async fn node(call: ServerCall) -> HandlerResult {
    let name = named(&call, NODE, "Missing node name")?;
    let (scope, filter) =
        (WatchScope::Prefix(WatchSubject::Check, watch_node(&name)), call.filter::<CheckRow>().await?);
    let checks = move |state: &State, authorizer: &Authorizer| {
        let mut visible = RowAuthorizer::new(authorizer);
        let checks = state.catalog().checks_on(&name).filter(|row| visible.check(row) && filter.wants(row));
        LazyJson::rows(checks, to_api::check)
    };
    call.respond_with_subject(scope, BodyReuse::Watchers, checks).await
}

/// `GET /v1/health/checks/:service`
pub async fn checks(call: ServerCall) -> HandlerResult {
    let name = named(&call, CHECKS, "Missing service name")?;
    let (wanted, filter, near) = (InstanceFilter::on_nodes(&call.query), call.filter::<CheckRow>().await?, call.near());
    let table = ListSource::Instances(name.clone());
    let checks = move |state: &State, authorizer: &Authorizer, part: RowSelection<'_>| {
        let (catalog, mut visible) = (state.catalog(), RowAuthorizer::new(authorizer));
        let rows = part.instances(catalog, &name).filter(|row| wanted.has(state, row) && visible.instance(row));
        let service_checks = rows.flat_map(|row| catalog.own_checks(&row.node_name, &row.service.id));
        LazyJson::rows(
            near.sorted(catalog, service_checks.filter(|row| filter.wants(row)), |row| &row.node_name),
            to_api::check,
        )
    };
    call.respond_with_rows(table, checks).await
}

/// `GET /v1/health/service/:service`
pub async fn service(call: ServerCall) -> HandlerResult {
    instances(&call, listing(&call, SERVICE)?).await
}

/// `GET /v1/health/connect/:service`
pub async fn connect(call: ServerCall) -> HandlerResult {
    instances(&call, listing(&call, CONNECT)?).await
}

async fn instances(call: &ServerCall, name: String) -> HandlerResult {
    let query = &call.query;
    let table = ListSource::Instances(name.clone());
    let (wanted, near) = (InstanceFilter::tagged(query), call.near());
    let filter = call.filter::<HealthInstance>().await?;
    // Without a value, or with a Boolean, as in Consul.
    let passing = match query.text("passing").as_deref() {
        None | Some("false" | "0" | "f" | "F" | "FALSE" | "False") => false,
        Some("" | "true" | "1" | "t" | "T" | "TRUE" | "True") => true,
        Some(_) => return Err(HttpError::bad_request("Invalid value for ?passing")),
    };
    let instances = move |state: &State, authorizer: &Authorizer, part: RowSelection<'_>| {
        let (catalog, mut visible) = (state.catalog(), RowAuthorizer::new(authorizer));
        let well = |row: &ServiceRow| {
            !passing
                || catalog
                    .checks_of(&row.node_name, &row.service.id)
                    .all(|row| row.check.status == CheckStatus::Passing)
        };
        let rows =
            part.instances(catalog, &name).filter(|row| wanted.has(state, row) && well(row) && visible.instance(row));
        let rows = near.sorted(catalog, rows.filter(selector(&filter, catalog)), |row| &row.node_name);
        service_entries(catalog, rows.cloned())
    };
    call.respond_with_rows(table, instances).await
}

/// The list of [`to_api::service_entry`]. Each instance repeats all checks of its node, so these are a list of their own.
pub(super) fn service_entries(catalog: &Catalog, rows: impl IntoIterator<Item = Arc<ServiceRow>>) -> LazyJson {
    let catalog = catalog.clone();
    LazyJson::nested(rows, move |row| {
        Some(LazyJson::object([
            ("Node", LazyJson::value(&to_api::node(catalog.node(&row.node_name)?))),
            ("Service", LazyJson::value(&to_api::service(row))),
            ("Checks", LazyJson::rows(catalog.checks_of(&row.node_name, &row.service.id), to_api::check)),
        ]))
    })
}

/// `GET /v1/health/state/:state`
pub async fn state(call: ServerCall) -> HandlerResult {
    let name = named(&call, STATE, "Missing check state")?;
    let (wanted, filter, near) = (InstanceFilter::on_nodes(&call.query), call.filter::<CheckRow>().await?, call.near());
    let status = to_api::status_named(&name);
    let failing = status.filter(|status| *status != CheckStatus::Passing);
    let scope = match failing {
        Some(status) => WatchScope::Key(WatchSubject::FailingCheck, status.watch_key()),
        None => WatchScope::Prefix(WatchSubject::Check, "".into()),
    };
    let checks = move |state: &State, authorizer: &Authorizer| {
        let (catalog, mut visible) = (state.catalog(), RowAuthorizer::new(authorizer));
        // An unknown state gives an empty list: some programs request Consul's "maintenance".
        let in_state = |row: &CheckRow| name == "any" || status == Some(row.check.status);
        let candidates: Box<dyn Iterator<Item = _>> = match failing {
            Some(status) => Box::new(catalog.checks_with_status(status)),
            None if status.is_none() && name != "any" => Box::new(std::iter::empty()),
            None => Box::new(wanted.nodes(catalog).flat_map(|row| catalog.checks_on(&row.node.name))),
        };
        let rows =
            candidates.filter(|row| in_state(row) && wanted.has_node(catalog, &row.node_name) && visible.check(row));
        LazyJson::rows(near.sorted(catalog, rows.filter(|row| filter.wants(row)), |row| &row.node_name), to_api::check)
    };
    call.respond_with_list((scope, WatchSubject::Check), checks).await
}

fn named(call: &HttpCall, route: &str, missing: &'static str) -> Result<String, HttpError> {
    let name = extract::rest(&call.head.uri, route)?;
    if name.is_empty() { Err(HttpError::bad_request(missing)) } else { Ok(name) }
}
