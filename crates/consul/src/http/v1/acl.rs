//! `/v1/acl`: tokens, policies and roles. `login.rs` has auth methods and binding rules.

mod bodies;
mod expiration;
mod grants;
pub mod login;
mod lookup;
pub(crate) mod oidc;
pub(super) mod primary;
pub mod templates;

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use http::{HeaderMap, Method, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use uuid::Uuid;

use self::bodies::{behind, policy_of, role_of, token_of};
use self::expiration::{check_same_expiration, life};
use self::grants::resolve_grants;
use self::lookup::{made, resolve, stored};
use crate::acl::{AccessLevel, AclResource, AclRules, AgentTokenPurpose, Authorizer};
use crate::api::decode::Unknown;
use crate::api::login::Extended;
use crate::api::{acl as api, json, phrase};
use crate::http::parameters::{ETAG, FRESH, QueryParameterSpec, WAIT, flag, text};
use crate::http::routes::{Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, ServerHandler, boxed};
use crate::http::server::body::{self, BodyLimit};
use crate::http::server::document::LazyJson;
use crate::http::server::reply::{self, HttpError};
use crate::http::server_call::BodyReuse;
use crate::http::{HandlerResult, HttpCall, ServerCall, extract};
use crate::secret::Secret;
use crate::state::acl::identity::create_token;
use crate::state::acl::{
    ANONYMOUS, AclChange, AclExtension, AclExtensionOwner, AclLink, AclPolicy, AclRole, AclToken, IdentityChange,
    TokenPrincipal, TokenRow,
};
use crate::state::etag::EditableObject;
use crate::state::{AclTables, Command, CommandReply, CommandResponse, State, WatchSubject, WriteOrigin};
use crate::store::{ReadResult, WatchScope};
use crate::world::WallTime;
use crate::{acl, limits, tokens};

const WITH_POLICY: QueryParameterSpec = text("policy", "Only results linked to the policy with this id.");

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::PUT,
        path: "/v1/acl/bootstrap",
        docs: "Creates the first ACL token, which has all permissions.",
        parameters: &[],
        body: RequestBodyKind::Json("The secret of the token (`BootstrapSecret`). Can be empty."),
        needs: &[],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(bootstrap(call, body))),
    },
    read_route(
        "/v1/acl/tokens",
        "Lists the tokens (blocking).",
        &[
            FRESH,
            WAIT,
            &[
                WITH_POLICY,
                text("role", "Only tokens linked to the role with this id."),
                text("servicename", "Only tokens with this service identity."),
                text("authmethod", "Only tokens issued by this auth method."),
            ],
        ],
        &[Permission::Acl(AccessLevel::Read)],
        |call, _| boxed(tokens(call)),
    )
    .in_primary(primary::token_read),
    write_route(
        "/v1/acl/token",
        "Creates a token.",
        RequestBodyKind::Json("The token's policies and roles."),
        |call, body| boxed(set_token(call, body)),
    )
    .in_primary(primary::token_change),
    read_route(
        "/v1/acl/token/self",
        "Shows the token of the request (blocking).",
        &[FRESH, WAIT, &[flag("subject", "Adds `Subject`, the identity that logged in.")]],
        &[],
        |call, _| boxed(own_token(call)),
    )
    .in_primary(primary::own_token),
    read_route(
        "/v1/acl/token/{*accessor}",
        "Shows a token by its accessor, the token's public id (blocking).",
        &[FRESH, WAIT, &[flag("expanded", "Adds the token's policies and roles in full.")]],
        &[Permission::Acl(AccessLevel::Read)],
        |call, _| boxed(token(call)),
    )
    .in_primary(primary::token_read),
    conditional(write_route(
        "/v1/acl/token/{*accessor}",
        "Replaces a token or, if the path ends in `/clone`, creates a token with the same permissions.",
        RequestBodyKind::Json("The whole token."),
        |call, body| boxed(set_token(call, body)),
    ))
    .in_primary(primary::token_change),
    conditional(delete_route("/v1/acl/token/{*accessor}", "Deletes a token.", |call, _| boxed(delete_token(call))))
        .in_primary(primary::token_change),
    read_route(
        "/v1/acl/policies",
        "Lists the policies, without their rules (blocking).",
        &[FRESH, WAIT],
        &[Permission::Acl(AccessLevel::Read)],
        |call, _| boxed(policies(call)),
    ),
    write_route(
        "/v1/acl/policy",
        "Creates a policy.",
        RequestBodyKind::Json("The policy's `Name` and `Rules`."),
        |call, body| boxed(set_policy(call, body)),
    )
    .in_primary(primary::always),
    read_route(
        "/v1/acl/policy/{*id}",
        "Shows a policy by its id, or by its name at `/v1/acl/policy/name/NAME` (blocking).",
        &[FRESH, WAIT],
        &[Permission::Acl(AccessLevel::Read)],
        |call, _| boxed(policy(call)),
    ),
    conditional(write_route(
        "/v1/acl/policy/{*id}",
        "Replaces a policy.",
        RequestBodyKind::Json("The whole policy."),
        |call, body| boxed(set_policy(call, body)),
    ))
    .in_primary(primary::always),
    conditional(delete_route("/v1/acl/policy/{*id}", "Deletes a policy.", |call, _| boxed(delete_policy(call))))
        .in_primary(primary::always),
    read_route(
        "/v1/acl/roles",
        "Lists the roles (blocking).",
        &[FRESH, WAIT, &[WITH_POLICY]],
        &[Permission::Acl(AccessLevel::Read)],
        |call, _| boxed(roles(call)),
    ),
    write_route(
        "/v1/acl/role",
        "Creates a role.",
        RequestBodyKind::Json("The role's `Name` and policies."),
        |call, body| boxed(set_role(call, body)),
    )
    .in_primary(primary::always),
    read_route(
        "/v1/acl/role/{*id}",
        "Shows a role by its id, or by its name at `/v1/acl/role/name/NAME` (blocking).",
        &[FRESH, WAIT],
        &[Permission::Acl(AccessLevel::Read)],
        |call, _| boxed(role(call)),
    ),
    conditional(write_route(
        "/v1/acl/role/{*id}",
        "Replaces a role.",
        RequestBodyKind::Json("The whole role."),
        |call, body| boxed(set_role(call, body)),
    ))
    .in_primary(primary::always),
    conditional(delete_route("/v1/acl/role/{*id}", "Deletes a role.", |call, _| boxed(delete_role(call))))
        .in_primary(primary::always),
    HttpRoute {
        method: Method::PUT,
        path: "/v1/agent/token/{*kind}",
        docs: "Sets an ACL token of this agent, such as `default`, which applies to requests without a token.",
        parameters: &[],
        body: RequestBodyKind::Json("The secret, as `Token`. An empty string removes the token."),
        needs: &[Permission::Agent(AccessLevel::Write)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, body| boxed(agent_token(call, body))),
    },
];

const fn read_route(
    path: &'static str,
    docs: &'static str,
    parameters: &'static [&'static [QueryParameterSpec]],
    needs: &'static [Permission],
    handler: ServerHandler,
) -> HttpRoute {
    HttpRoute {
        method: Method::GET,
        path,
        docs,
        parameters,
        body: RequestBodyKind::Nothing,
        needs,
        by: ServedBy::Server,
        handler: Handler::Server(handler),
    }
}

const fn write_route(
    path: &'static str,
    docs: &'static str,
    body: RequestBodyKind,
    handler: ServerHandler,
) -> HttpRoute {
    HttpRoute {
        method: Method::PUT,
        path,
        docs,
        parameters: &[],
        body,
        needs: &[Permission::Acl(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(handler),
    }
}

/// The same route with the parameter `etag`.
const fn conditional(mut route: HttpRoute) -> HttpRoute {
    route.parameters = &[ETAG];
    route
}

const fn delete_route(path: &'static str, docs: &'static str, handler: ServerHandler) -> HttpRoute {
    let (method, body) = (Method::DELETE, RequestBodyKind::Nothing);
    HttpRoute {
        method,
        path,
        docs,
        parameters: &[],
        body,
        needs: &[Permission::Acl(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(handler),
    }
}

const TOKEN: &str = "/v1/acl/token/";
const POLICY: &str = "/v1/acl/policy/";
const ROLE: &str = "/v1/acl/role/";
/// Replaces a secret that the client may not see.
pub(crate) const HIDDEN: &str = "<hidden>";

/// `PUT /v1/acl/bootstrap`
pub async fn bootstrap(call: ServerCall, body: Body) -> HandlerResult {
    is_on(&call)?;
    // In a secondary datacenter, the operator expects the primary's tokens, and so would never claim the first token.
    if let Some(primary) = &call.context.config.primary {
        return Err(HttpError::internal(format!(
            "Only the primary datacenter {primary} can bootstrap access control: send the request there. Its tokens count \
             here once the servers have acl.tokens.replication"
        )));
    }
    // A configured management token must come first.
    call.store.wait_for_acl().await?;
    let bytes = read_bytes(&call, body).await?;
    let result =
        if bytes.is_empty() { api::Bootstrap::default() } else { body::json(&call, &bytes, Unknown::Refused)? };
    let world = &call.context.world;
    let secret = Some(result.bootstrap_secret).filter(|secret| !secret.is_empty());
    // Only a client that has chosen the secret can repeat the request. Otherwise a request id would be enough to get it.
    let request = call.request_id()?.filter(|_| secret.is_some());
    let secret = secret.map_or_else(|| Ok(world.entropy.uuid().to_string()), |secret| new_secret(&secret))?;
    let accessor = if request.is_some() { call.new_id()? } else { world.entropy.uuid() };
    let dir = &call.context.config.data_dir;
    let token = acl::manager(Secret(secret.clone()), "Bootstrap Token (Global Management)", world.clock.wall().0);
    let reset = tokens::reset(world, dir).await;
    let change = AclChange::Bootstrap { accessor, token: token.clone(), reset };
    // Nobody has a token yet, so no permission is checked.
    let origin = WriteOrigin::new(request, None, None);
    let CommandResponse { revision, reply } =
        call.store.unchecked().write_if_effective(origin, Command::Acl(Box::new(change))).await?;
    match reply.map_err(|refusal| HttpError::refused(&refusal, HttpError::internal))? {
        CommandReply::Done(true) => {
            tokens::has_reset(world, dir).await;
            // Nobody else knows the secret, so the response must not depend on another read.
            let row = TokenRow { token, until: None, create_index: revision, modify_index: revision };
            let created = call.store.unchecked().read_local(|state| token_of(state.acl(), accessor, &row, true));
            respond(&call, &api::Token { id: secret, ..created.base })
        }
        CommandReply::Done(false) => {
            let index = call.store.unchecked().read_local(State::bootstrapped);
            Err(HttpError::new(
                StatusCode::FORBIDDEN,
                format!(
                    "{}: {} (reset index: {index}). If the first token is lost, write \
                     {index} into {} in the data directory of a server, and send this request to that server again",
                    phrase::PERMISSION_DENIED,
                    phrase::BOOTSTRAP_DONE,
                    tokens::RESET
                ),
            ))
        }
        reply => super::kv::done(reply),
    }
}

/// `GET /v1/acl/tokens`
pub async fn tokens(call: ServerCall) -> HandlerResult {
    is_on(&call)?;
    let id =
        |name| call.query.text(name).filter(|id| !id.is_empty()).map(|id| Uuid::try_parse(&id).unwrap_or_default());
    let (policy, role) = (id("policy"), id("role"));
    let [service, method] =
        ["servicename", "authmethod"].map(|name| call.query.texts(name).next().filter(|name| !name.is_empty()));
    let context = call.context.clone();
    let all = move |state: &State, authorizer: &Authorizer| {
        // The first link is likely to have the fewest tokens.
        let links = [
            service.as_deref().map(AclLink::Service),
            role.map(AclLink::Role),
            policy.map(AclLink::Policy),
            method.as_deref().map(AclLink::AuthMethod),
        ];
        let links = Vec::from_iter(links.into_iter().flatten());
        let (acl, now, has_secrets) = (state.acl().clone(), context.access.time(), may_write(authorizer));
        let mut rows = owned(acl.tokens_with(&links).filter(|(_, row)| !row.has_expired(state, || now)));
        // By age, with the anonymous token last, as in Consul.
        rows.sort_by_key(|(id, row)| (*id == ANONYMOUS, row.create_index));
        LazyJson::list(rows, move |(id, row)| token_of(&acl, *id, row, has_secrets))
    };
    call.respond_with_subject(everything(), BodyReuse::Never, all).await
}

/// The handles of rows for a [`LazyJson`].
fn owned<'a, R: 'a>(rows: impl Iterator<Item = (Uuid, &'a Arc<R>)>) -> Vec<(Uuid, Arc<R>)> {
    rows.map(|(id, row)| (id, row.clone())).collect()
}

/// `GET /v1/acl/token/self`
pub async fn own_token(call: ServerCall) -> HandlerResult {
    is_on(&call)?;
    let wants_subject = call.query.switch("subject")?;
    let read = |state: &State, _: &Authorizer| {
        let acl = state.acl();
        let (id, row) = acl.by_secret(call.caller.token()).ok_or_else(no_token)?;
        let mut token = token_of(acl, id, row, false);
        token.secret_id = call.caller.token().into();
        let body = if wants_subject { bodies::with_subject(acl, id, &token) } else { json_of(&token) };
        Ok(ReadResult { value: Some(body), index: state.index_of(WatchSubject::Acl) })
    };
    let response = call.read(&call.query.read_options()?, everything(), read).await?;
    Ok(reply::json(&call.head.headers, reply::indexed(&response), json::to_vec(&response.value, call.style())))
}

/// `GET /v1/acl/token/:accessor`
pub async fn token(call: ServerCall) -> HandlerResult {
    is_on(&call)?;
    let id = accessor(&named(&call, TOKEN, "token AccessorID")?)?;
    let expanded = call.query.switch("expanded")?;
    let read = |state: &State, authorizer: &Authorizer| {
        let acl = state.acl();
        let row =
            acl.token(id).filter(|row| !row.has_expired(state, || call.context.access.time())).ok_or_else(no_token)?;
        let token = token_of(acl, id, row, may_write(authorizer));
        let body = if expanded { behind(&call, acl, row, token) } else { LazyJson::value(&token) };
        Ok(ReadResult {
            value: Some((body, state.etag(&EditableObject::Token(id)))),
            index: state.index_of(WatchSubject::Acl),
        })
    };
    let response = call.read(&call.query.read_options()?, everything(), read).await?;
    let (headers, (body, etag)) = (reply::indexed(&response), response.value.ok_or_else(no_token)?);
    call.send(reply::with_etag(headers, etag.as_deref()), body).await
}

/// `PUT /v1/acl/token`, also with an accessor at the end.
pub async fn set_token(call: ServerCall, body: Body) -> HandlerResult {
    is_on(&call)?;
    let path = extract::rest(&call.head.uri, TOKEN)?;
    if let Some(of) = path.strip_suffix("/clone") {
        return clone_token(&call, accessor(of)?, body).await;
    }
    let (request, mut extension) = read_extended::<api::Token>(&call, body).await?;

    // An accessor in the path makes the request an update.
    let updated_id = if path.is_empty() { None } else { Some(accessor(&path)?) };
    if let Some(id) = updated_id
        && !request.accessor_id.is_empty()
        && accessor(&request.accessor_id)? != id
    {
        return Err(HttpError::bad_request("The accessor in the path differs from that in the body"));
    }

    // Only a new token can choose when it expires.
    let created = call.context.access.time();
    let life = match updated_id {
        None => life(&request, WallTime(created))?,
        Some(id) => {
            check_expiration_unchanged(&call, id, &request)?;
            None
        }
    };

    // Clients send back what they have read, so the body may repeat the token's auth method.
    if let Some(method) = extension.auth_method.take()
        && !resolve(&call, |acl| updated_id.and_then(|id| acl.auth_method_of(id)) == Some(&method)).await?
    {
        return Err(HttpError::internal("Only a login sets the AuthMethod of a token: leave it out"));
    }

    // Build the token.
    let grants = resolve(&call, |acl| resolve_grants(acl, &request)).await?.map_err(HttpError::internal)?;
    let secret = match updated_id {
        None if request.secret_id.is_empty() => call.context.world.entropy.uuid().to_string(),
        None => new_secret(&request.secret_id)?,
        // An update may send back the placeholder. Like an empty secret, it keeps the stored one.
        Some(_) if request.secret_id == HIDDEN => String::new(),
        Some(_) => request.secret_id,
    };
    let token = AclToken {
        secret: Secret(secret),
        description: request.description,
        grants,
        local: request.local,
        created,
        ends: life.map(|life| created.saturating_add(u64::try_from(life.as_millis()).unwrap_or(u64::MAX))),
    };

    // Store it. A new token first needs an accessor.
    if let Some(id) = updated_id {
        let change = AclChange::SetToken { accessor: id, new: false, token, life }.extended(extension);
        return store_token(&call, change, id).await;
    }
    let id = if request.accessor_id.is_empty() { call.new_id()? } else { accessor(&request.accessor_id)? };
    if call.store.unchecked().read_local(|state| publishes_a_secret(state.acl(), id, &token.secret.0)) {
        return Err(HttpError::internal(
            "An AccessorID is public, and must not be the SecretID of any token: choose another",
        ));
    }
    let change = create_token((id, &request.accessor_id), token, life, extension);
    store_token(&call, change, id).await
}

/// Refuses an update that would change when the token expires.
fn check_expiration_unchanged(call: &ServerCall, id: Uuid, request: &api::Token) -> Result<(), HttpError> {
    if request.expiration_ttl.is_some_and(|ttl| ttl.0 != 0) {
        return Err(HttpError::internal(format!(
            "Cannot change expiration time of {id}: leave out ExpirationTTL, or make a new token"
        )));
    }
    if let Some(row) = call.store.unchecked().read_local(|state| state.acl().token(id).cloned()) {
        check_same_expiration(&request.expiration_time, row.token.ends)?;
    }
    Ok(())
}

/// Whether a new token would make a secret public: its secret is an accessor, or its accessor is a token's secret.
fn publishes_a_secret(acl: &AclTables, accessor: Uuid, secret: &str) -> bool {
    let is_accessor = Uuid::try_parse(secret).is_ok_and(|id| id == accessor || acl.token(id).is_some());
    is_accessor || acl.by_secret(&accessor.to_string()).is_some()
}

async fn clone_token(call: &ServerCall, of: Uuid, body: Body) -> HandlerResult {
    let api::Copied { description } = body::json(call, &read_bytes(call, body).await?, Unknown::Ignored)?;
    let (world, id) = (&call.context.world, call.new_id()?);
    let find = |acl: &AclTables| {
        (acl.token(of).cloned(), acl.extension(AclExtensionOwner::Token(of)).cloned(), acl.principal(of))
    };
    let (row, extension, principal) = resolve(call, find).await?;
    let (row, extension) = (row.ok_or_else(no_token)?, extension.as_deref().cloned().unwrap_or_default());
    if extension.auth_method.is_some() {
        return Err(HttpError::internal("A token from a login cannot be cloned: log in again"));
    }
    let description = if description.is_empty() { row.token.description.clone() } else { description };
    let (secret, created) = (Secret(world.entropy.uuid().to_string()), call.context.access.time());
    let life = row.token.ends.map(|ends| Duration::from_millis(ends.saturating_sub(created)));
    let mut token = AclToken { secret, description, created, ..row.token.clone() };
    // A token keeps its links to what was deleted, and a new one may have none.
    call.store.unchecked().read_local(|state| {
        token.grants.policies.retain(|id| state.acl().policy(*id).is_some());
        token.grants.roles.retain(|id| state.acl().role(*id).is_some());
    });
    let identity = TokenPrincipal::new(principal, String::new());
    let change = IdentityChange::CreateToken { accessor: id, token, life, extension, identity };
    store_token(call, AclChange::Identity(change), id).await
}

async fn store_token(call: &ServerCall, change: AclChange, id: Uuid) -> HandlerResult {
    change_or_refuse(call, change).await?;
    let stored = made(call, |acl| acl.token(id).map(|row| token_of(acl, id, row, true))).await?;
    respond(call, &stored)
}

/// `DELETE /v1/acl/token/:accessor`
pub async fn delete_token(call: ServerCall) -> HandlerResult {
    is_on(&call)?;
    let id = accessor(&named(&call, TOKEN, "token AccessorID")?)?;
    // A token cannot delete itself, so whoever deletes tokens keeps one that can create others. The local state is
    // enough, because this server has just authorized the caller's token.
    if call.store.unchecked().read_local(|state| {
        state.acl().by_secret(call.caller.token()).is_some_and(|(caller_accessor, _)| caller_accessor == id)
    }) {
        return Err(HttpError::internal("A token cannot delete itself: use another token with the right acl:write"));
    }
    delete(&call, AclChange::DropToken(id), "token").await
}

/// `GET /v1/acl/policies`
pub async fn policies(call: ServerCall) -> HandlerResult {
    is_on(&call)?;
    let all = |state: &State, _: &Authorizer| {
        let mut rows = owned(state.acl().all_policies());
        rows.sort_by(|(_, a), (_, b)| a.policy.name.cmp(&b.policy.name));
        LazyJson::list(rows, |(id, row)| api::PolicyHead::from(policy_of(*id, row)))
    };
    call.respond_with_subject(everything(), BodyReuse::Watchers, all).await
}

/// `GET /v1/acl/policy/:id`, and `name/:name`
pub async fn policy(call: ServerCall) -> HandlerResult {
    is_on(&call)?;
    let requested = named(&call, POLICY, "policy ID")?;
    one(&call, |acl| {
        let id = requested
            .strip_prefix("name/")
            .map_or_else(|| Uuid::try_parse(&requested).ok(), |name| acl.policy_named(name))?;
        Some((policy_of(id, acl.policy(id)?), Some(EditableObject::Policy(id))))
    })
    .await
}

/// The checked text of a new policy. One that the state refuses for its length is not parsed.
fn storable(rules: String) -> Result<String, String> {
    if rules.len() > limits::MAX_POLICY {
        return Ok(rules);
    }
    let rules = AclRules::storable(rules);
    AclRules::check_storable(&rules).map(|()| rules)
}

/// `PUT /v1/acl/policy`, also with an id at the end.
pub async fn set_policy(call: ServerCall, body: Body) -> HandlerResult {
    is_on(&call)?;
    let request: api::Policy = read(&call, body).await?;
    let (id, new) = id_to_set(&call, POLICY, &request.id).await?;
    fine_name("policy", &request.name, "/-_")?;
    let rules = call.store.run_parser(&call.caller, request.rules.len(), move || storable(request.rules)).await?;
    let rules = rules.map_err(|reason| HttpError::internal(format!("The rules cannot be read: {reason}")))?;
    let policy = AclPolicy {
        name: request.name.clone(),
        description: request.description,
        rules,
        datacenters: request.datacenters.unwrap_or_default(),
    };
    // A management policy for other datacenters only would leave nobody here with the permission to undo that.
    if id == crate::state::acl::MANAGEMENT && !policy.datacenters.is_empty() {
        return Err(HttpError::internal(
            "Changing the Datacenters of the builtin global-management policy is not permitted",
        ));
    }
    change_or_refuse(&call, AclChange::SetPolicy { id, new, policy }).await?;
    respond(&call, &made(&call, |acl| acl.policy(id).map(|row| policy_of(id, row))).await?)
}

/// `DELETE /v1/acl/policy/:id`
pub async fn delete_policy(call: ServerCall) -> HandlerResult {
    is_on(&call)?;
    let id = accessor(&named(&call, POLICY, "policy ID")?)?;
    delete(&call, AclChange::DropPolicy(id), "policy").await
}

/// `GET /v1/acl/roles`
pub async fn roles(call: ServerCall) -> HandlerResult {
    is_on(&call)?;
    let policy =
        call.query.text("policy").filter(|id| !id.is_empty()).map(|id| Uuid::try_parse(&id).unwrap_or_default());
    let all = move |state: &State, _: &Authorizer| {
        let acl = state.acl().clone();
        let mut rows = owned(acl.roles_with(policy));
        rows.sort_by(|(_, a), (_, b)| a.role.name.cmp(&b.role.name));
        LazyJson::list(rows, move |(id, row)| role_of(&acl, *id, row))
    };
    call.respond_with_subject(everything(), BodyReuse::Watchers, all).await
}

/// `GET /v1/acl/role/:id`, and `name/:name`
pub async fn role(call: ServerCall) -> HandlerResult {
    is_on(&call)?;
    let requested = named(&call, ROLE, "role ID")?;
    one(&call, |acl| {
        let id = requested
            .strip_prefix("name/")
            .map_or_else(|| Uuid::try_parse(&requested).ok(), |name| acl.role_named(name))?;
        Some((role_of(acl, id, acl.role(id)?), Some(EditableObject::Role(id))))
    })
    .await
}

/// `PUT /v1/acl/role`, also with an id at the end.
pub async fn set_role(call: ServerCall, body: Body) -> HandlerResult {
    is_on(&call)?;
    let (request, extension) = read_extended::<api::Role>(&call, body).await?;
    if extension.auth_method.is_some() {
        return Err(HttpError::bad_request("A role has no AuthMethod: a binding rule gives it to logins"));
    }
    let (id, new) = id_to_set(&call, ROLE, &request.id).await?;
    fine_name("role", &request.name, "-_")?;
    let links = api::Token {
        policies: request.policies,
        service_identities: request.service_identities,
        node_identities: request.node_identities,
        ..Default::default()
    };
    let grants = resolve(&call, |acl| resolve_grants(acl, &links)).await?.map_err(HttpError::internal)?;
    let role = AclRole { name: request.name.clone(), description: request.description, grants };
    change_or_refuse(&call, AclChange::SetRole { id, new, role }.extended(extension)).await?;
    respond(&call, &made(&call, |acl| acl.role(id).map(|row| role_of(acl, id, row))).await?)
}

/// `DELETE /v1/acl/role/:id`
pub async fn delete_role(call: ServerCall) -> HandlerResult {
    is_on(&call)?;
    let id = accessor(&named(&call, ROLE, "role ID")?)?;
    delete(&call, AclChange::DropRole(id), "role").await
}

/// `PUT /v1/agent/token/:kind`
pub async fn agent_token(call: HttpCall, body: Body) -> HandlerResult {
    is_on(&call)?;
    let kind = extract::rest(&call.head.uri, "/v1/agent/token/")?;
    let request: api::AgentToken = read(&call, body).await?;
    check_not_hidden(&request.token)?;
    let purpose = AgentTokenPurpose::named(&kind).ok_or_else(|| {
        let text = format!(
            "An agent has no token {kind:?}: there are default, agent, agent_recovery, replication, \
             config_file_service_registration and dns"
        );
        HttpError::new(StatusCode::NOT_FOUND, text)
    })?;
    call.context.tokens.give(purpose, Secret(request.token)).await?;
    Ok(reply::empty(StatusCode::OK, HeaderMap::new()))
}

/// Consul's clients recognize a datacenter without access control by this status.
fn is_on(call: &HttpCall) -> Result<(), HttpError> {
    if call.context.access.is_on() {
        return Ok(());
    }
    Err(HttpError::new(StatusCode::UNAUTHORIZED, phrase::ACL_DISABLED))
}

fn everything() -> WatchScope {
    WatchScope::Prefix(WatchSubject::Acl, "".into())
}

fn may_write(authorizer: &Authorizer) -> bool {
    authorizer.permissions().allows(AclResource::Acl, "", AccessLevel::Write)
}

fn no_token() -> HttpError {
    HttpError::new(StatusCode::FORBIDDEN, phrase::ACL_NOT_FOUND)
}

fn respond(call: &HttpCall, body: &impl Serialize) -> HandlerResult {
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(body, call.style())))
}

fn json_of(body: &impl Serialize) -> serde_json::Value {
    serde_json::to_value(body).unwrap_or_default()
}

async fn read_bytes(call: &HttpCall, body: Body) -> Result<bytes::Bytes, HttpError> {
    let limit = BodyLimit::new("Request body", call.context.config.max_body, "limits.txn_max_req_len");
    call.read_body(body, &limit).await
}

async fn read<T: DeserializeOwned>(call: &HttpCall, body: Body) -> Result<T, HttpError> {
    body::json(call, &read_bytes(call, body).await?, Unknown::Refused)
}

/// Reads a token or a role.
async fn read_extended<T: DeserializeOwned>(call: &HttpCall, body: Body) -> Result<(T, AclExtension), HttpError> {
    let document = body::json(call, &read_bytes(call, body).await?, Unknown::Refused)?;
    let Extended { base, extension } = Extended::decode(document, Unknown::Refused)
        .map_err(|error| HttpError::bad_request(format!("Request decode failed: {error}")))?;
    let extension = AclExtension::from(extension);
    extension.templates.iter().try_for_each(|templated| templated.rules().map(drop)).map_err(HttpError::internal)?;
    Ok((base, extension))
}

/// One object with its ETag, if it has one, or 404.
async fn one<T: Serialize + Send + 'static>(
    call: &ServerCall,
    find: impl Fn(&AclTables) -> Option<(T, Option<EditableObject>)> + Sync,
) -> HandlerResult {
    let read = |state: &State, _: &Authorizer| {
        let value = find(state.acl()).map(|(body, object)| (body, object.and_then(|object| state.etag(&object))));
        Ok(ReadResult { value, index: state.index_of(WatchSubject::Acl) })
    };
    let response = call.read(&call.query.read_options()?, everything(), read).await?;
    let Some((found, etag)) = &response.value else {
        return Err(HttpError::new(StatusCode::NOT_FOUND, "ACL not found: there is none with this id or name"));
    };
    let headers = reply::with_etag(reply::indexed(&response), etag.as_deref());
    Ok(reply::json(&call.head.headers, headers, json::to_vec(found, call.style())))
}

async fn change_or_refuse(call: &ServerCall, change: AclChange) -> Result<(), HttpError> {
    super::kv::done(write_change(call, change).await?).map(drop)
}

/// Consul responds with 500 to an invalid change.
async fn write_change(call: &ServerCall, change: AclChange) -> Result<CommandReply, HttpError> {
    call.write_or(Command::Acl(Box::new(change)), HttpError::internal).await
}

async fn delete(call: &ServerCall, change: AclChange, what: &str) -> HandlerResult {
    match write_change(call, change).await? {
        CommandReply::Done(false) => Err(HttpError::new(StatusCode::NOT_FOUND, phrase::nothing_to_delete(what))),
        reply => super::kv::done(reply),
    }
}

/// The rest of the path after a route.
fn named(call: &HttpCall, route: &str, what: &str) -> Result<String, HttpError> {
    let name = extract::rest(&call.head.uri, route)?;
    if name.is_empty() { Err(HttpError::bad_request(format!("Missing {what}"))) } else { Ok(name) }
}

/// The id of the policy or role to store, and whether it is new.
async fn id_to_set(call: &ServerCall, route: &str, requested: &str) -> Result<(Uuid, bool), HttpError> {
    match extract::rest(&call.head.uri, route)? {
        path if !path.is_empty() && (requested.is_empty() || requested == path) => Ok((accessor(&path)?, false)),
        path if !path.is_empty() => Err(HttpError::bad_request("The id in the path differs from that in the body")),
        _ if requested.is_empty() => Ok((call.new_id()?, true)),
        _ => Err(HttpError::bad_request("A new policy or role gets its ID from the cluster: leave it out")),
    }
}

/// Parses an id. Consul responds with 500 to an invalid one.
fn accessor(text: &str) -> Result<Uuid, HttpError> {
    let known = if text == "anonymous" { Some(ANONYMOUS) } else { Uuid::try_parse(text).ok() };
    known.ok_or_else(|| HttpError::internal(format!("{text:?} is not an id: an id is a UUID with 36 characters")))
}

/// Refuses the placeholder that a client has read instead of a secret, and now writes back. The stored secret cannot
/// stand in for it: the client could then use permissions that it does not have.
pub(crate) fn check_not_hidden(secret: &str) -> Result<(), HttpError> {
    if secret != HIDDEN {
        return Ok(());
    }
    Err(HttpError::internal(format!(
        "Token is {HIDDEN:?}, which stands for a secret that only acl:write may see: send a real secret, or none"
    )))
}

/// Checks a secret that the client has chosen. It keeps its spelling, because secrets are compared byte by byte.
fn new_secret(text: &str) -> Result<String, HttpError> {
    match Uuid::try_parse(text) {
        Err(_) => Err(HttpError::internal("A secret of your own must be a UUID, so that nobody can guess it")),
        // Consul reserves these.
        Ok(id) if id.as_u128() < 0x100 => Err(HttpError::internal("Secrets that begin with zeros are reserved")),
        Ok(_) => Ok(text.into()),
    }
}

fn fine_name(what: &str, name: &str, also: &str) -> Result<(), HttpError> {
    let fine = |c: char| c.is_ascii_alphanumeric() || also.contains(c);
    if !name.is_empty() && name.len() <= limits::MAX_ACL_NAME && name.chars().all(fine) {
        return Ok(());
    }
    Err(HttpError::internal(format!(
        "The name of a {what} has 1 to {} letters, digits and any of {also:?}; found {name:?}",
        limits::MAX_ACL_NAME
    )))
}
