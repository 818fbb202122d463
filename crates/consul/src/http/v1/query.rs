//! `/v1/query`: prepared queries.

use axum::body::Body;
use http::{HeaderMap, Method, StatusCode};
use uuid::Uuid;

use super::acl;
use super::health::service_entries;
use crate::acl::{AccessLevel, AclResource, Authorizer};
use crate::api::decode::Unknown;
use crate::api::query::{Created, Execution, Explanation, Origin, Query};
use crate::api::{json, phrase};
use crate::http::parameters::{CACHED, FRESH, NEAR, WAIT, flag, number};
use crate::http::routes::{Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::body::{self, BodyLimit};
use crate::http::server::document::LazyJson;
use crate::http::server::reply::{self, HttpError};
use crate::http::server_call::{BodyReuse, seen};
use crate::http::{HandlerResult, HttpCall, ServerCall, extract};
use crate::prepared_query::near::QuerySource;
use crate::prepared_query::{self};
use crate::state::{Command, CommandReply, Key, PreparedQueryRow, State, WatchSubject, catalog};
use crate::store::{ReadResponse, ReadResult, WatchScope};
use crate::wan::instances::find_instances;
use crate::wan::query::{fail_over, resolve_token};

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/query",
        docs: "Lists the prepared queries (blocking).",
        parameters: &[FRESH, WAIT],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Query(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(all(call))),
    },
    HttpRoute {
        method: Method::POST,
        path: "/v1/query",
        docs: "Creates a prepared query, which is a stored service lookup, and returns its id.",
        parameters: &[],
        body: RequestBodyKind::Json("The query: its `Name`, and the `Service` that it asks for."),
        needs: &[Permission::Query(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(create(call, body))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/query/{id}",
        docs: "Shows a prepared query (blocking).",
        parameters: &[FRESH, WAIT],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Query(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(get(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/query/{id}",
        docs: "Replaces a prepared query.",
        parameters: &[],
        body: RequestBodyKind::Json("The whole query."),
        needs: &[Permission::Query(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(update(call, body))),
    },
    HttpRoute {
        method: Method::DELETE,
        path: "/v1/query/{id}",
        docs: "Deletes a prepared query.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Query(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(delete(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/query/{name}/execute",
        docs: "Lists the instances that a prepared query finds, in the order in which clients should try them.",
        parameters: &[
            FRESH,
            &[
                CACHED,
                NEAR,
                number("limit", "The maximum number of instances."),
                flag("connect", "Finds the instances in the service mesh."),
            ],
        ],
        body: RequestBodyKind::Nothing,
        needs: &[
            Permission::Query(AccessLevel::Read),
            Permission::Node(AccessLevel::Read),
            Permission::Service(AccessLevel::Read),
        ],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(execute(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/query/{name}/explain",
        docs: "Shows the prepared query that matches a name, with its template variables filled in.",
        parameters: &[FRESH],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Query(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(explain(call))),
    },
];

/// The beginning of the paths. The rest is an id or a name.
const QUERY: &str = "/v1/query/";

/// `GET /v1/query`
pub async fn all(call: ServerCall) -> HandlerResult {
    let all = |state: &State, authorizer: &Authorizer| {
        let rows = state.queries().iter().filter(|(_, row)| authorizer.query(&row.query.name, row.query.template));
        let authorizer_copy = authorizer.clone();
        LazyJson::list(rows.map(|(id, row)| (id, row.clone())), move |(id, row)| to_api_for(&authorizer_copy, *id, row))
    };
    call.respond_with_subject(WatchScope::Prefix(WatchSubject::Query, "".into()), BodyReuse::Watchers, all).await
}

/// `POST /v1/query`
pub async fn create(call: ServerCall, body: Body) -> HandlerResult {
    let query = read(&call, body).await?;
    if !query.id.is_empty() {
        return Err(HttpError::internal("A new query gets its ID from the cluster: leave it out"));
    }
    let id = store(&call, call.context.world.entropy.uuid(), true, query).await?;
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&Created { id }, call.style())))
}

/// `GET /v1/query/:id`
pub async fn get(call: ServerCall) -> HandlerResult {
    let id = id(&call)?;
    let one = |state: &State, authorizer: &Authorizer| {
        let row = state.queries().get(id);
        row.map_or(Ok(()), |row| readable(authorizer, &row.query.name, row.query.template))?;
        Ok(ReadResult {
            value: row.map(|row| [to_api_for(authorizer, id, row)]),
            index: state.index_of(WatchSubject::Query),
        })
    };
    let scope = WatchScope::Key(WatchSubject::Query, Key::from(&id.as_bytes()[..]));
    let response = call.read(&call.query.read_options()?, scope, one).await?;
    let Some(query) = &response.value else { return Err(unknown()) };
    Ok(reply::json(&call.head.headers, reply::discovered(&response), json::to_vec(query, call.style())))
}

/// `PUT /v1/query/:id`
pub async fn update(call: ServerCall, body: Body) -> HandlerResult {
    let id = id(&call)?;
    let query = read(&call, body).await?;
    store(&call, id, false, query).await?;
    Ok(reply::empty(StatusCode::OK, HeaderMap::new()))
}

/// `DELETE /v1/query/:id`
pub async fn delete(call: ServerCall) -> HandlerResult {
    let id = id(&call)?;
    match call.write(Command::QueryDelete { id }).await? {
        CommandReply::Done(true) => Ok(reply::empty(StatusCode::OK, HeaderMap::new())),
        // Consul responds with 500 here.
        CommandReply::Done(false) => Err(HttpError::internal(format!("There is no query {id} to delete"))),
        reply => super::kv::done(reply),
    }
}

/// `GET /v1/query/:name/execute`
pub async fn execute(call: ServerCall) -> HandlerResult {
    let limit = call.query.number("limit")?.filter(|limit| *limit > 0);
    let limit = limit.map_or(usize::MAX, |limit| usize::try_from(limit).unwrap_or(usize::MAX));
    let requested_near = call.query.text("near").filter(|near| !near.is_empty()).map(|near| near.into_owned());
    let (identity, seed) = (&call.context.identity, call.context.world.entropy.u64());
    let in_mesh = call.query.switch("connect")?;
    let name = extract::rest(&call.head.uri, QUERY)?;
    // A query can have a token of its own, which only the primary datacenter may know.
    let token = |state: &State| Some(prepared_query::resolve(state, name.strip_suffix("/execute")?).ok()??.token);
    resolve_token((call.store.unchecked(), &call.context.access), &token).await?;
    let result = resolved(&call, "/execute", |state, authorizer, mut query| {
        query.service.connect |= in_mesh;
        query.service.near = requested_near.clone().unwrap_or(query.service.near);
        Ok((seen(state, authorizer), query))
    });
    let (origin, headers, result) = result.await?;
    let Some((seen, query)) = result else { return Ok(missing(&origin, headers)) };
    let service = &query.service.service;
    let listing = if query.service.connect { catalog::in_mesh(service) } else { service.clone() };
    let is_long = call.is_long(seen.0.catalog().instance_count(&listing));
    // Find the instances in this datacenter. `nodes` is `None` if there are none, and then the query fails over.
    let (context, caller, client) = (call.context.clone(), call.caller.clone(), call.query_source().client);
    let agent = call.query_source().agent.to_owned();
    let select = move || {
        let ((state, authorizer), order) = (&*seen, (QuerySource { agent: &agent, client }, seed, limit));
        let rows = find_instances((state, &context.access), (&caller, authorizer), &query, order)?;
        Ok::<_, HttpError>(((!rows.is_empty()).then(|| service_entries(state.catalog(), rows)), query))
    };
    let (nodes, query) = call.offload().run_if(is_long, select).await??;
    let (service, dns, datacenter) = (query.service.service.clone(), query.dns.clone(), identity.datacenter.clone());
    let mut execution = Execution { service, dns, datacenter, ..Execution::default() };
    if let Some(wan) = call.context.node.wan.as_ref().filter(|_| nodes.is_none()) {
        fail_over(wan, &call.store, &call.caller, query, limit, &call.query.freshness()?, &mut execution).await;
    }
    execution.origin = Origin { results_filtered_by_acls: call.left_out()(), ..origin };
    let remote = std::mem::take(&mut execution.nodes);
    let nodes = nodes.map_or_else(|| LazyJson::built(&call.account, remote), Ok)?;
    let document = LazyJson::envelope(&execution, [("Nodes", nodes)]);
    call.send(headers, document).await
}

/// `GET /v1/query/:name/explain`
pub async fn explain(call: ServerCall) -> HandlerResult {
    let (origin, headers, query) = resolved(&call, "/explain", |_, authorizer, query| {
        readable(authorizer, &query.name, !query.template.kind.is_empty())?;
        Ok(Query { token: hidden(authorizer, query.token), ..query })
    })
    .await?;
    let Some(query) = query else { return Ok(missing(&origin, headers)) };
    Ok(reply::json(&call.head.headers, headers, json::to_vec(&Explanation { query, origin }, call.style())))
}

/// Finds the query for the name in the path, and describes how fresh the response is.
async fn resolved<T>(
    call: &ServerCall,
    end: &str,
    evaluate: impl Fn(&State, &Authorizer, Query) -> Result<T, HttpError>,
) -> Result<(Origin, HeaderMap, Option<T>), HttpError> {
    let name = extract::rest(&call.head.uri, QUERY)?;
    let name = name.strip_suffix(end).unwrap_or(&name);
    let resolve = |state: &State, authorizer: &Authorizer| {
        let query = prepared_query::resolve(state, name).map_err(HttpError::internal)?;
        query.map(|query| evaluate(state, authorizer, query)).transpose()
    };
    let response = call.read_once(&call.query.freshness()?, resolve).await?;
    // This is no blocking query, so the index is always 1.
    let response = ReadResponse { index: 1, ..response };
    let origin = origin(&response);
    let headers = reply::discovered(&response);
    Ok((origin, headers, response.value.flatten()))
}

/// The 404 for an unknown query. A server that lags may just not know the query yet, so its headers say how old its
/// state can be (R7).
fn missing(origin: &Origin, headers: HeaderMap) -> reply::Response {
    let mut response = unknown().into_response();
    if origin.last_contact > 0 {
        response.headers_mut().extend(headers);
    }
    response
}

/// How fresh a response is, for bodies that repeat their headers.
pub fn origin<T>(response: &ReadResponse<T>) -> Origin {
    Origin {
        consistency_level: reply::freshness(response.consistency).into(),
        index: response.index,
        known_leader: response.known_leader,
        last_contact: i64::try_from(response.last_contact.as_nanos()).unwrap_or(i64::MAX).unsigned_abs(),
        ..Origin::default()
    }
}

/// Checks the permission to read a query. A query without a name needs none, because only those who have its id know
/// it.
fn readable(authorizer: &Authorizer, name: &str, template: bool) -> Result<(), HttpError> {
    let named = !name.is_empty() || template;
    if named {
        authorizer.demand(AclResource::Query, name, AccessLevel::Read)?;
    }
    Ok(())
}

/// A query, without its token if the client may not see it.
fn to_api_for(authorizer: &Authorizer, id: Uuid, row: &PreparedQueryRow) -> Query {
    let query = prepared_query::to_api(id, row);
    Query { token: hidden(authorizer, query.token), ..query }
}

/// The token of a query. Only clients that may see all tokens get it.
fn hidden(authorizer: &Authorizer, token: String) -> String {
    let is_visible = token.is_empty() || authorizer.permissions().allows(AclResource::Acl, "", AccessLevel::Write);
    if is_visible { token } else { acl::HIDDEN.into() }
}

fn unknown() -> HttpError {
    HttpError::new(StatusCode::NOT_FOUND, phrase::QUERY_NOT_FOUND)
}

/// The id in the path.
fn id(call: &HttpCall) -> Result<Uuid, HttpError> {
    let text = extract::rest(&call.head.uri, QUERY)?;
    // Consul responds with 500 here.
    prepared_query::id(&text)
        .ok_or_else(|| HttpError::internal(format!("{text:?} is not an id: GET /v1/query shows all ids")))
}

async fn read(call: &HttpCall, body: Body) -> Result<Query, HttpError> {
    let limit = BodyLimit::new("Request body", call.context.config.max_body, "limits.txn_max_req_len");
    let body = call.read_body(body, &limit).await?;
    body::json(call, &body, Unknown::Refused)
}

/// Stores a query and returns its id. If the request is a repeat, that is the id from the first time.
async fn store(call: &ServerCall, id: Uuid, new: bool, query: Query) -> Result<Uuid, HttpError> {
    acl::check_not_hidden(&query.token)?;
    // Consul responds with 500 to an invalid query.
    let wrong = |reason: String| HttpError::internal(format!("Invalid prepared query: {reason}"));
    let query = Box::new(prepared_query::checked(query).map_err(wrong)?);
    match call.write_or(Command::QuerySet { id, new, query }, wrong).await? {
        CommandReply::Query(id) => Ok(id),
        reply => {
            super::kv::done(reply).and_then(|_| Err(HttpError::internal("bug: the answer to another kind of write")))
        }
    }
}
