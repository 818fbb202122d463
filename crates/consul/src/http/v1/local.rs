//! `/v1/agent/service`, `check`, `health` and `maintenance`: the services and checks of this node.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use axum::body::Body;
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use serde::de::DeserializeOwned;
use twox_hash::XxHash3_128;

use super::local_permissions::{LocalAuthorizer, RegistrationOwner};
use crate::acl::{AccessLevel, AclResource, Authorizer, PermissionDenied};
use crate::agent::Agent;
use crate::agent::local::{
    LocalCheck, LocalService, LocalState, NODE_MAINTENANCE, RegistrationError, SERVICE_MAINTENANCE,
};
use crate::api::agent::{AgentCheck, AgentService, CheckUpdate, ServiceHealth};
use crate::api::decode::Unknown;
use crate::api::definition::CheckDefinition;
use crate::api::sidecar::{PROXY, Registration};
use crate::api::{catalog as api, json};
use crate::budget::admission::admit_work;
use crate::convert::to_api;
use crate::http::parameters::{FILTER, FORMAT, FRESH, MAINTENANCE, NOTE, WAIT, flag, text};
use crate::http::routes::{Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::body::{self, BodyLimit};
use crate::http::server::document::LazyJson;
use crate::http::server::reply::{self, HttpError};
use crate::http::{HandlerResult, HttpCall, HttpContext, extract};
use crate::limits;
use crate::state::catalog::CheckStatus;

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/agent/services",
        docs: "Lists the services of this node.",
        parameters: &[&[FILTER]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Service(AccessLevel::Read)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(services(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/agent/checks",
        docs: "Lists the health checks of this node.",
        parameters: &[&[
            flag("changes", "Adds each check's number of status changes in the last hour, to reveal flapping."),
            FILTER,
        ]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Service(AccessLevel::Read)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(checks(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/agent/service/register",
        docs: "Registers a service of this node with its checks.",
        parameters: &[&[flag(
            "replace-existing-checks",
            "Removes the old checks of the service that the body does not contain.",
        )]],
        body: RequestBodyKind::Json("A service, with its `Check` or `Checks`, and its `Connect.SidecarService`."),
        needs: &[Permission::Service(AccessLevel::Write)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, body| boxed(register(call, body))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/agent/service/deregister/{*id}",
        docs: "Removes a service of this node with its checks.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Service(AccessLevel::Write)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(deregister(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/agent/service/maintenance/{*id}",
        docs: "Starts or ends maintenance mode, which marks a service instance as critical.",
        parameters: &[MAINTENANCE],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Service(AccessLevel::Write)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(service_maintenance(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/agent/service/{*id}",
        docs: "Shows a service of this node, or waits until it changes.",
        parameters: &[FRESH, WAIT, &[text("hash", "Waits until the service's `ContentHash` differs from this value.")]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Service(AccessLevel::Read)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(service(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/agent/maintenance",
        docs: "Starts or ends maintenance mode, which marks this node as critical.",
        parameters: &[MAINTENANCE],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Node(AccessLevel::Write)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(node_maintenance(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/agent/check/register",
        docs: "Registers a check of this node, or of a service on it.",
        parameters: &[],
        body: RequestBodyKind::Json("The definition of the check."),
        needs: &[Permission::Service(AccessLevel::Write)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, body| boxed(register_check(call, body))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/agent/check/deregister/{*id}",
        docs: "Removes a check.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Service(AccessLevel::Write)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(deregister_check(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/agent/check/pass/{*id}",
        docs: "Sets the status of a TTL check to `passing`.",
        parameters: &[&[NOTE]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Service(AccessLevel::Write)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(pass(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/agent/check/warn/{*id}",
        docs: "Sets the status of a TTL check to `warning`.",
        parameters: &[&[NOTE]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Service(AccessLevel::Write)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(warn(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/agent/check/fail/{*id}",
        docs: "Sets the status of a TTL check to `critical`.",
        parameters: &[&[NOTE]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Service(AccessLevel::Write)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(fail(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/agent/check/update/{*id}",
        docs: "Sets the status and the output of a TTL check.",
        parameters: &[],
        body: RequestBodyKind::Json("`Status` and `Output`."),
        needs: &[Permission::Service(AccessLevel::Write)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, body| boxed(update(call, body))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/agent/health/service/id/{*id}",
        docs: "Shows the health of a local service instance: status 200 if passing, 429 if warning, 503 if critical.",
        parameters: &[&[FORMAT]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Service(AccessLevel::Read)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(health_by_id(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/agent/health/service/name/{*name}",
        docs: "Shows the combined health of a service's instances on this node.",
        parameters: &[&[FORMAT]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Service(AccessLevel::Read)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(health_by_name(call))),
    },
];

const CONTENT_HASH: HeaderName = HeaderName::from_static("x-consul-contenthash");
const REASON: HeaderName = HeaderName::from_static("x-consul-reason");

/// `GET /v1/agent/services`
pub async fn services(call: HttpCall) -> HandlerResult {
    let filter = call.filter::<AgentService>().await?;
    let authorizer = call.demand(&|_| Ok(())).await?;
    let (context, account) = (call.context.clone(), call.account.clone());
    let is_long =
        call.is_long(context.node.agent.read_local(|local| local.services().take(limits::INLINE_ROWS + 1).count()));
    let select = move || {
        let services = context.node.agent.read_local(|local| {
            let seen = local.services().filter(|entry| authorizer.service(&entry.service.name));
            seen.map(|entry| service_of(&context, entry)).collect()
        });
        let services = filter.of(services).into_iter().map(|service| (service.id.clone(), service));
        LazyJson::built_map(&account, BTreeMap::from_iter(services))
    };
    call.respond(HeaderMap::new(), is_long, None, select).await
}

/// `GET /v1/agent/checks`
pub async fn checks(call: HttpCall) -> HandlerResult {
    let (filter, counted) = (call.filter::<api::Check>().await?, call.query.has("changes"));
    let authorizer = call.demand(&|_| Ok(())).await?;
    let (context, account, now) = (call.context.clone(), call.account.clone(), call.context.world.clock.now());
    let is_long =
        call.is_long(context.node.agent.read_local(|local| local.checks().take(limits::INLINE_ROWS + 1).count()));
    let select = move || {
        let seen = |entry: &&LocalCheck| match &entry.check.service_name {
            node if node.is_empty() => authorizer.node(&context.identity.name),
            service => authorizer.service(service),
        };
        let to_body = |entry: &LocalCheck| {
            let check = to_api::check_on(&context.identity.name, &entry.check);
            AgentCheck { check, changes: counted.then(|| LocalState::status_changes(entry, now)) }
        };
        // A pattern can take long, and all checks of the agent would wait for its lock.
        let all: Vec<AgentCheck> =
            context.node.agent.read_local(|local| local.checks().filter(seen).map(to_body).collect());
        let wanted = all.into_iter().filter(|entry| filter.wants(&entry.check));
        LazyJson::built_map(&account, BTreeMap::from_iter(wanted.map(|entry| (entry.check.check_id.clone(), entry))))
    };
    call.respond(HeaderMap::new(), is_long, None, select).await
}

/// `GET /v1/agent/service/:id`. With `hash`, it waits until the service has another hash.
pub async fn service(call: HttpCall) -> HandlerResult {
    let (query, id) = (&call.query, named(&call, "/v1/agent/service/", "service ID")?);
    let known = query.text("hash");
    let wait = query.read_options()?.wait.unwrap_or(limits::DEFAULT_QUERY_TIME).min(limits::MAX_QUERY_TIME);
    let until = call.context.world.clock.now() + wait;
    loop {
        let (value, seen) = read_service(&call, &id, |_, entry| service_of(&call.context, entry)).await?;
        let mut service =
            value.ok_or_else(|| HttpError::new(StatusCode::NOT_FOUND, format!("unknown service ID: {id}")))?;
        let text = json::to_vec(&service, json::Style::Compact);
        let hash = format!("{:016x}", XxHash3_128::oneshot(&text) as u64);
        let left = until.since(call.context.world.clock.now());
        if known.as_deref() != Some(&hash) || left.is_zero() {
            let headers = HeaderMap::from_iter([(CONTENT_HASH, HeaderValue::try_from(&hash).expect("hex digits"))]);
            service.content_hash = Some(hash);
            return Ok(reply::json(&call.head.headers, headers, json::to_vec(&service, call.style())));
        }
        tokio::select! {
            () = call.context.node.agent.service_changed(&id, seen, left) => {}
            () = call.context.stopped() => return Err(HttpError::internal("This agent is shutting down")),
        }
    }
}

/// `PUT /v1/agent/service/register`
pub async fn register(call: HttpCall, body: Body) -> HandlerResult {
    let replace = call.query.switch("replace-existing-checks")?;
    let all = Registration::read(read(&call, body).await?);
    let mut all = all.map_err(|reason| HttpError::bad_request(format!("Request decode failed: {reason}")))?;
    all.service.check_proxy().map_err(|reason| HttpError::bad_request(format!("Validation failed: {reason}")))?;
    let requested = Vec::from_iter(all.clone().definitions());
    for definition in requested.iter().filter(|definition| definition.kind == PROXY) {
        let checked = quorate_api::validate::registration(&definition.proxy, &call.context.identity.datacenter);
        checked.map_err(|reason| HttpError::bad_request(format!("Validation failed: {reason}")))?;
    }
    let authorized =
        authorize(&call, move |authorizer| requested.iter().try_for_each(|one| authorizer.service(one))).await?;
    for definition in [&mut all.service].into_iter().chain(&mut all.sidecar) {
        definition.token = call.caller.token().into();
        // The checks get the token of their service.
        definition.check.iter_mut().chain(&mut definition.checks).for_each(|check| check.token.clear());
    }
    admit_work(&call.context.budgets, "a registration")?;
    authorized.respond(authorized.agent.register_all(all, replace).await)
}

/// `PUT /v1/agent/service/deregister/:id`
pub async fn deregister(call: HttpCall) -> HandlerResult {
    let id = named(&call, "/v1/agent/service/deregister/", "service ID")?;
    let authorized = demand(&call, RegistrationOwner::Service(id.clone())).await?;
    authorized.respond(authorized.agent.deregister(&id).await)
}

/// `PUT /v1/agent/service/maintenance/:id`
pub async fn service_maintenance(call: HttpCall) -> HandlerResult {
    let id = named(&call, "/v1/agent/service/maintenance/", "service ID")?;
    maintain(&call, Some(&id)).await
}

/// `PUT /v1/agent/maintenance`
pub async fn node_maintenance(call: HttpCall) -> HandlerResult {
    maintain(&call, None).await
}

async fn maintain(call: &HttpCall, service: Option<&str>) -> HandlerResult {
    let query = &call.query;
    if query.bytes("enable").is_none() {
        return Err(HttpError::bad_request("Missing value for enable: use true or false"));
    }
    let authorized =
        demand(call, service.map_or(RegistrationOwner::Node, |id| RegistrationOwner::Service(id.into()))).await?;
    let reason = query.text("reason").unwrap_or_default();
    let reason = query.switch("enable")?.then_some(&*reason);
    authorized.respond(authorized.agent.maintain_with(service, reason, call.caller.token().into()).await)
}

/// `PUT /v1/agent/check/register`
pub async fn register_check(call: HttpCall, body: Body) -> HandlerResult {
    let mut definition: CheckDefinition = read(&call, body).await?;
    let requested = definition.clone();
    let authorized = authorize(&call, move |authorizer| authorizer.check(&requested, None)).await?;
    definition.token = call.caller.token().into();
    admit_work(&call.context.budgets, "a registration")?;
    authorized.respond(authorized.agent.register_check(definition).await)
}

/// `PUT /v1/agent/check/deregister/:id`
pub async fn deregister_check(call: HttpCall) -> HandlerResult {
    let id = named(&call, "/v1/agent/check/deregister/", "check ID")?;
    let authorized = demand(&call, RegistrationOwner::Check(id.clone())).await?;
    authorized.respond(authorized.agent.deregister_check(&id).await)
}

/// `PUT /v1/agent/check/pass/:id`
pub async fn pass(call: HttpCall) -> HandlerResult {
    report(&call, "/v1/agent/check/pass/", CheckStatus::Passing).await
}

/// `PUT /v1/agent/check/warn/:id`
pub async fn warn(call: HttpCall) -> HandlerResult {
    report(&call, "/v1/agent/check/warn/", CheckStatus::Warning).await
}

/// `PUT /v1/agent/check/fail/:id`
pub async fn fail(call: HttpCall) -> HandlerResult {
    report(&call, "/v1/agent/check/fail/", CheckStatus::Critical).await
}

async fn report(call: &HttpCall, route: &str, status: CheckStatus) -> HandlerResult {
    let (query, id) = (&call.query, named(call, route, "check ID")?);
    let authorized = demand(call, RegistrationOwner::Check(id.clone())).await?;
    let note = query.text("note").unwrap_or_default();
    authorized.respond(authorized.agent.report(&id, status, &note).await)
}

/// `PUT /v1/agent/check/update/:id`
pub async fn update(call: HttpCall, body: Body) -> HandlerResult {
    let id = named(&call, "/v1/agent/check/update/", "check ID")?;
    let CheckUpdate { status, output } = read(&call, body).await?;
    let authorized = demand(&call, RegistrationOwner::Check(id.clone())).await?;
    let known = to_api::status_named(&status);
    let status = known.ok_or_else(|| {
        HttpError::bad_request(format!("Invalid check status {status:?}: use passing, warning or critical"))
    })?;
    authorized.respond(authorized.agent.report(&id, status, &output).await)
}

/// `GET /v1/agent/health/service/id/:id`
pub async fn health_by_id(call: HttpCall) -> HandlerResult {
    let id = named_or(&call, "/v1/agent/health/service/id/", || HttpError::internal("Missing service ID"))?;
    match read_service(&call, &id, |local, entry| health(&call, local, entry)).await?.0 {
        Some(health) => healthy(&call, health.aggregated_status, &health),
        None => {
            let none = ServiceHealth { aggregated_status: "critical", checks: None, service: None };
            unknown(&call, format!("ServiceId {id} not found"), &none)
        }
    }
}

/// `GET /v1/agent/health/service/name/:name`
pub async fn health_by_name(call: HttpCall) -> HandlerResult {
    let name = named_or(&call, "/v1/agent/health/service/name/", || HttpError::internal("Missing service name"))?;
    let authorizer =
        call.demand(&|authorizer| authorizer.demand(AclResource::Service, &name, AccessLevel::Read)).await?;
    let all: Vec<ServiceHealth> = call.context.node.agent.read_local(|local| {
        let of_it = local.services_named(&name);
        of_it.filter(|entry| authorizer.service(&entry.service.name)).map(|entry| health(&call, local, entry)).collect()
    });
    match all.iter().map(|health| health.aggregated_status).max_by_key(|status| rank(status)) {
        Some(worst) => healthy(&call, worst, &all),
        None => unknown(&call, format!("ServiceName {name} Not Found"), &all),
    }
}

/// The aggregated statuses, best first, with the HTTP status for load balancers that look only at that.
const AGGREGATED: [(&str, StatusCode); 4] = [
    ("passing", StatusCode::OK),
    ("warning", StatusCode::TOO_MANY_REQUESTS),
    ("critical", StatusCode::SERVICE_UNAVAILABLE),
    ("maintenance", StatusCode::SERVICE_UNAVAILABLE),
];

fn rank(status: &str) -> Option<usize> {
    AGGREGATED.iter().position(|(word, _)| *word == status)
}

fn health(call: &HttpCall, local: &LocalState, entry: &LocalService) -> ServiceHealth {
    let (id, node) = (&entry.service.id, &call.context.identity.name);
    let maintained = |id: &str| id == NODE_MAINTENANCE || id.starts_with(SERVICE_MAINTENANCE);
    let status = match local.checks_of(id).map(|check| check.status).max() {
        _ if local.checks_of(id).any(|check| maintained(&check.id)) => "maintenance",
        worst => to_api::status(worst.unwrap_or(CheckStatus::Passing)),
    };
    let checks = local.checks_of(id).filter(|check| !check.service_id.is_empty());
    ServiceHealth {
        aggregated_status: status,
        checks: Some(checks.map(|check| to_api::check_on(node, check)).collect()),
        service: Some(service_of(&call.context, entry)),
    }
}

fn healthy(call: &HttpCall, status: &'static str, body: &impl serde::Serialize) -> HandlerResult {
    let code = rank(status).map_or(StatusCode::SERVICE_UNAVAILABLE, |rank| AGGREGATED[rank].1);
    health_response(call, code, status.into(), body)
}

fn unknown(call: &HttpCall, reason: String, body: &impl serde::Serialize) -> HandlerResult {
    health_response(call, StatusCode::NOT_FOUND, reason, body)
}

/// Responds with JSON, or with the reason alone if the client wants text.
fn health_response(call: &HttpCall, status: StatusCode, reason: String, body: &impl serde::Serialize) -> HandlerResult {
    let query = &call.query;
    let accepts = call.head.headers.get(ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or_default();
    let text = query.text("format").is_some_and(|format| format == "text") || accepts.starts_with("text/plain");
    let header = HeaderValue::from_bytes(reason.as_bytes()).unwrap_or_else(|_| HeaderValue::from_static("unknown"));
    let mut response = match text {
        true => reply::text(status, reason),
        false => reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(body, call.style())),
    };
    *response.status_mut() = status;
    response.headers_mut().insert(REASON, header);
    if text {
        // Load balancers compare the whole header.
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain"));
    }
    Ok(response)
}

/// A service of this node as the API shows it.
fn service_of(context: &HttpContext, entry: &LocalService) -> AgentService {
    let api::Service { kind, id, service, tags, address, tagged_addresses, meta, port, weights, socket_path, .. } =
        to_api::instance(&entry.service);
    AgentService {
        kind,
        id,
        service,
        tags,
        meta,
        port,
        address,
        socket_path,
        tagged_addresses,
        weights,
        enable_tag_override: entry.service.enable_tag_override,
        proxy: entry.definition.proxy.clone(),
        connect: entry.definition.connect.shown(),
        locality: entry.definition.locality.clone(),
        datacenter: context.identity.datacenter.clone(),
        content_hash: None,
    }
}

/// Checks the client's permission to something of this node. If that does not exist, the handler says so.
async fn demand(call: &HttpCall, owner: RegistrationOwner) -> Result<AuthorizedAgent, HttpError> {
    authorize(call, move |authorizer| authorizer.item(&owner, AccessLevel::Write)).await
}

/// Checks the client's permissions for a change. The result checks them again when it makes the change, because another
/// client can register the same id meanwhile.
async fn authorize(
    call: &HttpCall,
    check: impl Fn(&LocalAuthorizer<'_>) -> Result<(), PermissionDenied> + Send + Sync + 'static,
) -> Result<AuthorizedAgent, HttpError> {
    let context = call.context.clone();
    let check = move |authorizer: &Authorizer, local: &LocalState| {
        check(&LocalAuthorizer { permissions: authorizer.permissions(), node: &context.identity, local })
    };
    let authorizer =
        call.demand(&|authorizer| call.context.node.agent.read_local(|local| check(authorizer, local))).await?;
    let denied = Arc::new(OnceLock::new());
    let noted = denied.clone();
    let precondition = move |local: &LocalState| {
        check(&authorizer, local).map_err(|denied| RegistrationError::Denied(noted.get_or_init(|| denied).to_string()))
    };
    Ok(AuthorizedAgent { agent: call.context.node.agent.with_precondition(precondition), denied })
}

/// The agent, for one change of one client.
struct AuthorizedAgent {
    agent: Agent,
    /// The permission that the client lacked at the moment of the change. [`RegistrationError`] has no variant for it.
    denied: Arc<OnceLock<PermissionDenied>>,
}

impl AuthorizedAgent {
    fn respond(&self, result: Result<(), RegistrationError>) -> HandlerResult {
        self.denied.get().map_or_else(|| done(result), |denied| Err(denied.clone().into()))
    }
}

/// Reads a service of this node with the client's permission to it. Also returns the number of the agent's changes.
async fn read_service<T>(
    call: &HttpCall,
    id: &str,
    show: impl Fn(&LocalState, &LocalService) -> T,
) -> Result<(Option<T>, u64), HttpError> {
    let (name, service, changes) = call.context.node.agent.read_local(|local| {
        let entry = local.service(id);
        (entry.map(|entry| entry.service.name.clone()), entry.map(|entry| show(local, entry)), local.changes())
    });
    call.demand(&|authorizer| {
        name.iter().try_for_each(|name| authorizer.demand(AclResource::Service, name, AccessLevel::Read))
    })
    .await?;
    Ok((service, changes))
}

pub(super) async fn read<T: DeserializeOwned>(call: &HttpCall, body: Body) -> Result<T, HttpError> {
    let limit = BodyLimit::new("Request body", call.context.config.max_body, "limits.txn_max_req_len");
    let body = call.read_body(body, &limit).await?;
    body::json(call, &body, Unknown::Refused)
}

fn named(call: &HttpCall, route: &str, what: &str) -> Result<String, HttpError> {
    named_or(call, route, || HttpError::bad_request(format!("Missing {what}")))
}

fn named_or(call: &HttpCall, route: &str, missing: impl FnOnce() -> HttpError) -> Result<String, HttpError> {
    let name = extract::rest(&call.head.uri, route)?;
    if name.is_empty() { Err(missing()) } else { Ok(name) }
}

fn done(done: Result<(), RegistrationError>) -> HandlerResult {
    let status = match &done {
        Ok(()) => return Ok(reply::empty(StatusCode::OK, HeaderMap::new())),
        Err(RegistrationError::Invalid(_)) => StatusCode::BAD_REQUEST,
        Err(RegistrationError::Missing(_)) => StatusCode::NOT_FOUND,
        Err(RegistrationError::Denied(_)) => StatusCode::INTERNAL_SERVER_ERROR,
    };
    Err(HttpError::new(status, done.map_or_else(|refused| refused.text().to_string(), |()| String::new())))
}
