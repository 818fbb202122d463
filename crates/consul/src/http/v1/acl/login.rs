//! `/v1/acl/login` and `logout`, auth methods and binding rules.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use futures_util::future::try_join_all;
use http::{Method, StatusCode};
use uuid::Uuid;

use super::{
    accessor, change_or_refuse, delete, delete_route, everything, fine_name, id_to_set, is_on, made, named, no_token,
    one, read, read_route, resolve, respond, stored, token_of, write_route,
};
use crate::acl::{AccessLevel, Authorizer};
use crate::api::login as api;
use crate::convert::acl::{auth_method, binding_rule};
use crate::http::parameters::{FRESH, WAIT, text};
use crate::http::routes::{Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::document::LazyJson;
use crate::http::server::reply::{self, HttpError, Response};
use crate::http::server_call::BodyReuse;
use crate::http::v1::kv;
use crate::http::{HandlerResult, ServerCall, extract};
use crate::limits;
use crate::login::attempt::LoginAttempt;
use crate::login::binding::{self, LoginBindings};
use crate::login::unbound::unbound_reason;
use crate::login::{VerifiedCredential, accepts_any_audience};
use crate::secret::Secret;
use crate::state::acl::{
    AclChange, AclExtension, AclLink, AclToken, AuthMethod, BindingRule, IdentityChange, IndexedRow,
};
use crate::state::replica::ReplicatedDataset;
use crate::state::{AclTables, Command, CommandReply, State};

/// The tokens of an auth method that are deleted in the primary datacenter at a time.
const TOKEN_DELETIONS: usize = 16;
/// Attempts to verify a login's credential, if the auth method changes during each attempt.
const LOGIN_ATTEMPTS: usize = 16;

const METHOD: &str = "/v1/acl/auth-method/";
const RULE: &str = "/v1/acl/binding-rule/";
const READ: &[Permission] = &[Permission::Acl(AccessLevel::Read)];
const A_METHOD: RequestBodyKind = RequestBodyKind::Json("The auth method's `Name`, `Type` and `Config`.");
const A_RULE: RequestBodyKind =
    RequestBodyKind::Json("The rule's `AuthMethod`, `Selector`, `BindType` and `BindName`.");

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::POST,
        path: "/v1/acl/login",
        docs: "Exchanges a credential of another system for a token.",
        parameters: &[],
        body: RequestBodyKind::Json("The name of an `AuthMethod`, and the `BearerToken`."),
        needs: &[],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(login(call, body))),
    },
    HttpRoute {
        method: Method::POST,
        path: "/v1/acl/logout",
        docs: "Deletes the request's own token, which must come from a login.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(logout(call))),
    }
    .in_primary(super::primary::logout),
    read_route(
        "/v1/acl/auth-methods",
        "Lists the auth methods, without their configurations (blocking).",
        &[FRESH, WAIT],
        READ,
        |call, _| boxed(methods(call)),
    ),
    write_route(
        "/v1/acl/auth-method",
        "Creates an auth method, which lets clients log in with credentials of another system.",
        A_METHOD,
        |call, body| boxed(set_method(call, body)),
    ),
    read_route("/v1/acl/auth-method/{*name}", "Shows an auth method (blocking).", &[FRESH, WAIT], READ, |call, _| {
        boxed(method(call))
    }),
    write_route("/v1/acl/auth-method/{*name}", "Replaces an auth method.", A_METHOD, |call, body| {
        boxed(set_method(call, body))
    }),
    delete_route(
        "/v1/acl/auth-method/{*name}",
        "Deletes an auth method, its binding rules and the tokens that it has issued.",
        |call, _| boxed(delete_method(call)),
    ),
    read_route(
        "/v1/acl/binding-rules",
        "Lists the binding rules (blocking).",
        &[FRESH, WAIT, &[text("authmethod", "Only the rules of this auth method.")]],
        READ,
        |call, _| boxed(rules(call)),
    ),
    write_route(
        "/v1/acl/binding-rule",
        "Creates a binding rule, which grants permissions to matching logins of an auth method.",
        A_RULE,
        |call, body| boxed(set_rule(call, body)),
    ),
    read_route("/v1/acl/binding-rule/{*id}", "Shows a binding rule (blocking).", &[FRESH, WAIT], READ, |call, _| {
        boxed(rule(call))
    }),
    write_route("/v1/acl/binding-rule/{*id}", "Replaces a binding rule.", A_RULE, |call, body| {
        boxed(set_rule(call, body))
    }),
    delete_route("/v1/acl/binding-rule/{*id}", "Deletes a binding rule.", |call, _| boxed(delete_rule(call))),
];

async fn login(call: ServerCall, body: Body) -> HandlerResult {
    is_on(&call)?;
    let api::Login { auth_method: name, bearer_token, meta } = read(&call, body).await?;
    for _ in 0..LOGIN_ATTEMPTS {
        let row = usable_method(&call, &name).await?;
        let verified = attempt(&call).authenticate(&row, &bearer_token).await;
        if let Some(response) = issue_token(&call, &row, verified.map_err(HttpError::internal)?, &meta).await? {
            return Ok(response);
        }
    }
    Err(method_changed(&call, &name))
}

/// Begins a login attempt of this client. The client's name includes its agent, because each host has its own loopback
/// address.
pub(super) fn attempt(call: &ServerCall) -> LoginAttempt<'_> {
    let agent = call.caller.agent();
    let sender = call.caller.address().map_or_else(|| format!("agent {agent}"), |ip| format!("{ip} at agent {agent}"));
    LoginAttempt::new(&call.context.verifiers, &call.context.world, sender)
}

/// Logs why a login has failed. The verifiers log their own refusals, because they know more than the response says.
fn logged(call: &ServerCall, method: &str, failure: HttpError) -> HttpError {
    attempt(call).log_failure(method, &failure.to_string());
    failure
}

pub(super) fn method_changed(call: &ServerCall, method: &str) -> HttpError {
    logged(call, method, HttpError::internal("The auth method has just changed: log in again"))
}

/// The method of a login, if this datacenter can store its tokens.
pub(super) async fn usable_method(call: &ServerCall, name: &str) -> Result<Arc<IndexedRow<AuthMethod>>, HttpError> {
    let unknown = || HttpError::new(StatusCode::FORBIDDEN, format!("ACL not found: auth method {name:?} not found"));
    let row = stored(call, |acl| acl.auth_method(name).cloned()).await.map_err(HttpError::from);
    let row = row.and_then(|row| row.ok_or_else(unknown)).map_err(|failure| logged(call, name, failure))?;
    check_locality(call, &row.value).and_then(|()| check_copy(call)).map_err(|failure| logged(call, name, failure))?;
    Ok(row)
}

/// Ends a login with a token that has the permissions of the method's binding rules. `None` if the method has changed
/// since `row`.
pub(super) async fn issue_token(
    call: &ServerCall,
    row: &IndexedRow<AuthMethod>,
    verified: VerifiedCredential,
    meta: &BTreeMap<String, String>,
) -> Result<Option<Response>, HttpError> {
    let (method, subject) = (&row.value.name, verified.identity.name.clone());
    match try_issue_token(call, row, verified, meta).await.map_err(|failure| logged(call, method, failure))? {
        LoginOutcome::Token(response) => Ok(Some(response)),
        LoginOutcome::MethodChanged => Ok(None),
        LoginOutcome::Unbound(reason) => {
            attempt(call).log_failure(method, &format!("the login of {subject:?} gets no permissions: {reason}"));
            Err(HttpError::new(StatusCode::FORBIDDEN, "Permission denied"))
        }
    }
}

enum LoginOutcome {
    Token(Response),
    MethodChanged,
    /// Why the binding rules give nothing. Only the operator learns it.
    Unbound(String),
}

async fn try_issue_token(
    call: &ServerCall,
    row: &IndexedRow<AuthMethod>,
    VerifiedCredential { claims, identity, .. }: VerifiedCredential,
    meta: &BTreeMap<String, String>,
) -> Result<LoginOutcome, HttpError> {
    let world = &call.context.world;
    let method = &row.value;
    let datacenter = &call.context.identity.datacenter;
    // The verification can take seconds, so check that the method is still the one that has verified the credential.
    let is_current = |acl: &AclTables| {
        acl.auth_method(&method.name).is_some_and(|now| (now.create_index, &now.value) == (row.create_index, method))
    };
    let Some(acl) = stored(call, |acl| is_current(acl).then(|| Box::new(acl.clone()))).await? else {
        return Ok(LoginOutcome::MethodChanged);
    };
    let bind = {
        let (method, datacenter) = (method.clone(), datacenter.clone());
        move || {
            let bound = binding::bind(&acl, &method, &claims, &datacenter)?;
            let unbound = (bound == LoginBindings::default()).then(|| unbound_reason(&acl, &method, &claims));
            Ok::<_, String>((bound, unbound))
        }
    };
    let bound = call.offload().run_if_costly(bind).await?;
    let (bound, unbound) = bound.map_err(|reason| HttpError::internal(format!("A binding rule fails: {reason}")))?;
    if let Some(reason) = unbound {
        return Ok(LoginOutcome::Unbound(reason));
    }
    let (id, created) = (world.entropy.uuid(), call.context.access.time());
    let life = crate::login::token_life(method);
    let meta = if meta.is_empty() { String::new() } else { format!(": {}", super::json_of(meta)) };
    let token = AclToken {
        secret: Secret(world.entropy.uuid().to_string()),
        description: format!("token created via login{meta}"),
        grants: bound.grants,
        local: method.token_locality != "global",
        created,
        ends: life.map(|life| created.saturating_add(u64::try_from(life.as_millis()).unwrap_or(u64::MAX))),
    };
    let extension = AclExtension { auth_method: Some(method.name.clone()), templates: bound.templates };
    let change = IdentityChange::CreateToken { accessor: id, token, life, extension, identity };
    write_unchecked(call, AclChange::Identity(change)).await?;
    respond(call, &made(call, |acl| acl.token(id).map(|row| token_of(acl, id, row, true))).await?)
        .map(LoginOutcome::Token)
}

async fn logout(call: ServerCall) -> HandlerResult {
    is_on(&call)?;
    let find =
        |acl: &AclTables| acl.by_secret(call.caller.token()).map(|(id, _)| (id, acl.auth_method_of(id).is_some()));
    match stored(&call, find).await?.ok_or_else(no_token)? {
        (id, true) => write_unchecked(&call, AclChange::DropToken(id)).await,
        (_, false) => Err(HttpError::new(StatusCode::FORBIDDEN, "Permission denied: token wasn't created via login")),
    }
}

/// Writes without a check of permissions, for a login or a logout: the credential or the token itself is the
/// permission. A repeated login must not return another client's token, so there is no request id.
async fn write_unchecked(call: &ServerCall, change: AclChange) -> HandlerResult {
    let response = call.store.unchecked().submit(None, Command::Acl(Box::new(change))).await?;
    match response.reply.map_err(|refusal| HttpError::refused(&refusal, HttpError::internal))? {
        CommandReply::Done(false) => Err(no_token()),
        reply => kv::done(reply),
    }
}

/// Refuses a method whose tokens this datacenter could not store.
fn check_locality(call: &ServerCall, method: &AuthMethod) -> Result<(), HttpError> {
    let is_hashed = |state: &State| state.replicas().acl().is_some_and(|row| row.source.hashed);
    let reason = match (&*method.token_locality, &call.context.access.primary) {
        ("global", Some(primary)) => format!("only the primary datacenter {primary} has methods with global tokens"),
        ("" | "local", Some(_)) if call.store.unchecked().read_local(is_hashed) => {
            "local tokens are disabled: set acl.enable_token_replication on the servers of this datacenter".into()
        }
        ("" | "local" | "global", _) => return Ok(()),
        (other, _) => format!("TokenLocality is local or global, not {other:?}"),
    };
    Err(invalid_method(reason))
}

/// Refuses a login in a secondary datacenter that waits for its first copy of the primary's tokens. Once it had a token
/// of its own, it would not take that copy.
fn check_copy(call: &ServerCall) -> Result<(), HttpError> {
    let awaits_copy = |state: &State| state.replicas().acl().is_none() && !state.has_own(&ReplicatedDataset::Acl);
    match &call.context.access.primary {
        Some(primary) if call.store.unchecked().read_local(awaits_copy) => Err(HttpError::internal(format!(
            "Local tokens are disabled until this datacenter has a copy of the tokens of {primary}: set \
             acl.enable_token_replication and acl.tokens.replication on its servers"
        ))),
        _ => Ok(()),
    }
}

fn invalid_method(reason: String) -> HttpError {
    HttpError::internal(format!("Invalid Auth Method: {reason}"))
}

async fn methods(call: ServerCall) -> HandlerResult {
    is_on(&call)?;
    let all = |state: &State, _: &Authorizer| {
        LazyJson::rows(state.acl().all_auth_methods(), |row| api::AuthMethod { config: None, ..auth_method(row) })
    };
    call.respond_with_subject(everything(), BodyReuse::Watchers, all).await
}

async fn method(call: ServerCall) -> HandlerResult {
    is_on(&call)?;
    let name = named(&call, METHOD, "auth method name")?;
    one(&call, |acl| acl.auth_method(&name).map(|row| (auth_method(row), None))).await
}

async fn set_method(call: ServerCall, body: Body) -> HandlerResult {
    is_on(&call)?;
    let request: api::AuthMethod = read(&call, body).await?;
    if request.max_token_ttl.is_some_and(|ttl| {
        ttl.to_std().is_none_or(|ttl| (Duration::from_nanos(1)..limits::TOKEN_LIFE_MIN).contains(&ttl))
    }) {
        return Err(invalid_method("MaxTokenTTL must be a minute at least".into()));
    }
    let mut method = AuthMethod::from(request);
    match extract::rest(&call.head.uri, METHOD)? {
        path if path.is_empty() => {}
        path if resolve(&call, |acl| acl.auth_method(&path).is_none()).await? => {
            return Err(HttpError::internal(format!("cannot find auth method {path:?}")));
        }
        path if method.name.is_empty() || method.name == path => method.name = path,
        _ => return Err(HttpError::bad_request("The name in the path differs from that in the body")),
    }
    fine_name("auth method", &method.name, "-_")?;
    if method.kind.is_empty() {
        let kind = resolve(&call, |acl| acl.auth_method(&method.name).map(|row| row.value.kind.clone())).await?;
        method.kind = kind.unwrap_or_default();
    }
    check_locality(&call, &method)?;
    // A local method could not tell these tokens from those of a method of the primary datacenter.
    if call.context.access.primary.is_some()
        && resolve(&call, |acl| !stranded_tokens(&call, acl, &method.name).is_empty()).await?
    {
        return Err(invalid_method(
            "it has global tokens from before a promotion: delete it, and create it again".into(),
        ));
    }
    crate::login::check(&method).map_err(invalid_method)?;
    check_audience(&call, &method).await?;
    let name = method.name.clone();
    change_or_refuse(&call, AclChange::SetAuthMethod(method)).await?;
    respond(&call, &made(&call, |acl| acl.auth_method(&name).map(|row| auth_method(row))).await?)
}

/// Refuses a method that takes the JWTs of other services, unless it did so before.
async fn check_audience(call: &ServerCall, method: &AuthMethod) -> Result<(), HttpError> {
    let did_before =
        |acl: &AclTables| acl.auth_method(&method.name).is_some_and(|old| accepts_any_audience(&old.value));
    if accepts_any_audience(method) && !resolve(call, did_before).await? {
        let reason = "set BoundAudiences, because otherwise a JWT that is meant for any other service would log in";
        return Err(invalid_method(reason.into()));
    }
    Ok(())
}

async fn delete_method(call: ServerCall) -> HandlerResult {
    is_on(&call)?;
    let name = named(&call, METHOD, "auth method name")?;
    let (stranded, exists) =
        resolve(&call, |acl| (stranded_tokens(&call, acl, &name), acl.auth_method(&name).is_some())).await?;
    // Delete each stranded token by a request of its own, which goes to the datacenter that owns the token.
    let deletion = async |accessor| match call
        .subrequest::<bool>(Method::DELETE, &format!("{}{accessor}", super::TOKEN), Vec::new())
        .await
    {
        Err(failure) if !failure.is_not_found() => Err(failure),
        _ => Ok(()),
    };
    for accessors in stranded.chunks(TOKEN_DELETIONS) {
        try_join_all(accessors.iter().copied().map(deletion)).await?;
    }
    if !exists && !stranded.is_empty() {
        return Ok(reply::done(true));
    }
    delete(&call, AclChange::DropAuthMethod(name), "auth method").await
}

/// The global tokens of an auth method that were separated from it when another datacenter became the primary. The
/// method stays in the former primary datacenter, or is lost with it, and the tokens belong to the new one.
fn stranded_tokens(call: &ServerCall, acl: &AclTables, name: &str) -> Vec<Uuid> {
    let is_stranded = match (acl.auth_method(name), &call.context.access.primary) {
        // This is the former primary: it is a secondary now, and still has a method for global tokens.
        (Some(method), Some(_)) => method.value.token_locality == "global",
        // This is a primary without the method, so any token that names the method is left over.
        (None, None) => true,
        _ => false,
    };
    let links = [AclLink::AuthMethod(name)];
    let tokens = acl.tokens_with(&links).take_while(|_| is_stranded).filter(|(_, row)| !row.token.local);
    tokens.map(|(id, _)| id).collect()
}

async fn rules(call: ServerCall) -> HandlerResult {
    is_on(&call)?;
    let method = call.query.texts("authmethod").next().filter(|name| !name.is_empty());
    let all = move |state: &State, _: &Authorizer| {
        LazyJson::list(super::owned(state.acl().binding_rules_of(method.as_deref())), |(id, row)| {
            binding_rule(*id, row)
        })
    };
    call.respond_with_subject(everything(), BodyReuse::Watchers, all).await
}

async fn rule(call: ServerCall) -> HandlerResult {
    is_on(&call)?;
    let id = Uuid::try_parse(&named(&call, RULE, "binding rule ID")?).unwrap_or_default();
    one(&call, |acl| acl.binding_rule(id).map(|row| (binding_rule(id, row), None))).await
}

async fn set_rule(call: ServerCall, body: Body) -> HandlerResult {
    is_on(&call)?;
    let request: api::BindingRule = read(&call, body).await?;
    let ((id, new), mut rule) = (id_to_set(&call, RULE, &request.id).await?, BindingRule::from(request));
    let find = |acl: &AclTables| {
        let old = acl.binding_rule(id).map(|row| &row.value.auth_method).filter(|_| rule.auth_method.is_empty());
        acl.auth_method(old.unwrap_or(&rule.auth_method)).cloned()
    };
    let unknown = || HttpError::internal(format!("cannot find auth method with name {:?}", rule.auth_method));
    let method = resolve(&call, find).await?.ok_or_else(unknown)?;
    rule.auth_method = method.value.name.clone();
    let checked = rule.clone();
    let checked = call.offload().run_if_costly(move || binding::check(&checked, &method.value)).await?;
    checked.map_err(|reason| HttpError::internal(format!("Invalid Binding Rule: {reason}")))?;
    change_or_refuse(&call, AclChange::SetBindingRule { id, new, rule }).await?;
    respond(&call, &made(&call, |acl| acl.binding_rule(id).map(|row| binding_rule(id, row))).await?)
}

async fn delete_rule(call: ServerCall) -> HandlerResult {
    is_on(&call)?;
    let id = accessor(&named(&call, RULE, "binding rule ID")?)?;
    delete(&call, AclChange::DropBindingRule(id), "binding rule").await
}
