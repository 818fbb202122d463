//! The service Auth: logging in, users and roles. Start with [`authenticate`].

pub(super) mod messages;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;

use self::messages::{
    ChangePasswordRequest, GrantPermissionRequest, GrantRoleRequest, NameRequest, Permission, PermissionsResponse,
    RevokePermissionRequest, RevokeRoleRequest, RoleRequest, RolesResponse, UserAddRequest, UsersResponse,
};
use super::EtcdCall;
use super::chunked::{ChunkedResponse, RepeatedElement, RepeatedField};
use super::messages::{AuthStatusResponse, AuthenticateRequest, AuthenticateResponse, Empty, HeaderOnly};
use super::status::{self, GrpcCode, GrpcStatus};
use crate::limits;
use crate::secret::Secret;
use crate::serve::PasswordHasher;
use crate::state::cursor::{TableCursor, role_names, user_names};
use crate::state::etcd::{KeyRange, RangeEnd};
use crate::state::refusal::Refusal;
use crate::state::users::change::NO_PASSWORD;
use crate::state::users::{self, EtcdAuthChange, EtcdAuthTables, EtcdPassword, EtcdUser, InvalidAuthChange, ROOT};
use crate::state::{AclMode, Key, State, WatchSubject};
use crate::store::etcd::EtcdError;
use crate::store::{ReadOptions, WriteError};

/// Whether each type of permission reads and writes.
const PERMISSION_TYPES: [(bool, bool); 3] = [(true, false), (false, true), (true, true)];

/// Whether a client must log in.
pub(super) async fn status(call: &EtcdCall, _: Empty) -> Result<AuthStatusResponse, GrpcStatus> {
    let enabled = is_enabled(call).await;
    let auth_revision = call.service.store().read_local(|state| state.index_of(WatchSubject::Acl));
    Ok(AuthStatusResponse { header: call.service.current_header(), enabled, auth_revision })
}

async fn is_enabled(call: &EtcdCall) -> bool {
    let authorized = call.service.keys.authorized();
    if !authorized.access().is_on() {
        authorized.catch_up().await;
    }
    call.service.store().read_local(|state| authorized.enforces(&call.caller, state))
}

/// The password is that of a user, or with any name the secret of a token. The client gets a token that exists already,
/// so a login writes nothing, and works on every server.
pub(super) async fn authenticate(
    call: &EtcdCall,
    request: AuthenticateRequest,
) -> Result<AuthenticateResponse, GrpcStatus> {
    let AuthenticateRequest { name, password } = request;
    let service = &call.service;
    if !is_enabled(call).await {
        return Err(status::NO_AUTHENTICATION);
    }
    // This server's data is stale, so the client should log in at another one.
    if service.context.diversion().is_some() {
        return Err(status::LAGGING);
    }
    let find = |state: &State| (state.users().user(&name).cloned(), state.acl().by_secret(&password).is_some());
    let (user, is_stored) = service.store().read_once(&ReadOptions::default(), find).await?.value.unwrap_or_default();
    // Try the password as a token, which can ask another datacenter. A user's password must not go there, so for a
    // known user this is tried only if the password is the secret of a token in this state.
    let token = if (user.is_none() || is_stored) && is_token(call, &password).await? {
        password
    } else {
        log_in(call, &name, user.as_deref(), password).await?.0
    };
    Ok(AuthenticateResponse { header: service.current_header(), token })
}

async fn is_token(call: &EtcdCall, secret: &str) -> Result<bool, GrpcStatus> {
    let authorized = call.service.keys.authorized();
    let caller = call.service.context.caller(Secret(secret.into()), call.caller.address());
    Ok(authorized.access().is_on() && !secret.is_empty() && Box::pin(authorized.knows_token(&caller)).await?)
}

async fn log_in(call: &EtcdCall, name: &str, user: Option<&EtcdUser>, password: String) -> Result<Secret, GrpcStatus> {
    let address = call.caller.address();
    let attempt = call.service.logins.admit(address, user.map(|_| name), limits::LOGIN_TIMEOUT).await?;
    let is_right = match user.and_then(|user| user.password.as_ref()).filter(|stored| stored.hash.0 != NO_PASSWORD) {
        Some(stored) => call.service.passwords.verify(address, password, &stored.hash).await?,
        None => false,
    };
    attempt.end(is_right);
    user.and_then(EtcdUser::token).filter(|_| is_right).ok_or(status::WRONG_PASSWORD)
}

pub(super) async fn enable(call: &EtcdCall, _: Empty) -> Result<HeaderOnly, GrpcStatus> {
    let response = write(call, EtcdAuthChange::Enable).await?;
    if call.service.context.access.mode() != AclMode::Deny {
        tracing::warn!(
            "auth enable protects only ports.etcd, and the HTTP API still reaches etcd's keys: set acl.enabled and \
             acl.default_policy = \"deny\""
        );
    }
    Ok(response)
}

pub(super) async fn disable(call: &EtcdCall, _: Empty) -> Result<HeaderOnly, GrpcStatus> {
    // The state refuses it too, but may not have the default policy of this server yet.
    if call.service.context.access.mode() == AclMode::Deny {
        read(call).await?;
        return Err(WriteError::<EtcdError>::Refused(Refusal::AuthenticationRequired).into());
    }
    let salt = call.service.world.entropy.uuid();
    write(call, EtcdAuthChange::DisableAndLogOut(salt)).await
}

pub(super) async fn add_user(call: &EtcdCall, request: UserAddRequest) -> Result<HeaderOnly, GrpcStatus> {
    let password = match request.options {
        Some(options) if options.no_password => Some(with_new_secret(call, Secret(NO_PASSWORD.into()))),
        _ => stored_password(call, request.password, &request.hashed_password).await?,
    };
    write(call, EtcdAuthChange::AddUser { user: request.name, id: call.service.world.entropy.uuid(), password }).await
}

pub(super) async fn change_password(call: &EtcdCall, request: ChangePasswordRequest) -> Result<HeaderOnly, GrpcStatus> {
    let password = stored_password(call, request.password, &request.hashed_password).await?;
    write(call, EtcdAuthChange::SetPassword { user: request.name, password }).await
}

/// `None` for an empty password, with which nobody can log in.
async fn stored_password(call: &EtcdCall, password: String, hashed: &str) -> Result<Option<EtcdPassword>, GrpcStatus> {
    let hash = if !password.is_empty() {
        // Check the caller's permission first, because a hash is expensive.
        read(call).await?;
        call.service.passwords.hash(call.caller.address(), password).await?
    } else if !hashed.is_empty() {
        let text = STANDARD.decode(hashed).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        text.filter(|text| PasswordHasher::accepts(text)).map(Secret).ok_or_else(|| {
            let max = limits::PASSWORD_COSTS.end();
            let reason = format!("hashedPassword must be a hash of bcrypt in base64, with a cost of at most {max}");
            GrpcStatus::new(GrpcCode::InvalidArgument, reason)
        })?
    } else {
        return Ok(None);
    };
    Ok(Some(with_new_secret(call, hash)))
}

fn with_new_secret(call: &EtcdCall, hash: Secret) -> EtcdPassword {
    EtcdPassword { hash, secret: Secret(call.service.world.entropy.uuid().simple().to_string()) }
}

pub(super) async fn delete_user(call: &EtcdCall, request: NameRequest) -> Result<HeaderOnly, GrpcStatus> {
    write(call, EtcdAuthChange::DeleteUser { user: request.name }).await
}

pub(super) async fn grant_role(call: &EtcdCall, request: GrantRoleRequest) -> Result<HeaderOnly, GrpcStatus> {
    write(call, EtcdAuthChange::GrantRole { user: request.user, role: request.role }).await
}

pub(super) async fn revoke_role(call: &EtcdCall, request: RevokeRoleRequest) -> Result<HeaderOnly, GrpcStatus> {
    write(call, EtcdAuthChange::RevokeRole { user: request.name, role: request.role }).await
}

pub(super) async fn add_role(call: &EtcdCall, request: NameRequest) -> Result<HeaderOnly, GrpcStatus> {
    write(call, EtcdAuthChange::AddRole { role: request.name }).await
}

pub(super) async fn delete_role(call: &EtcdCall, request: RoleRequest) -> Result<HeaderOnly, GrpcStatus> {
    write(call, EtcdAuthChange::DeleteRole { role: request.role }).await
}

pub(super) async fn grant_permission(
    call: &EtcdCall,
    request: GrantPermissionRequest,
) -> Result<HeaderOnly, GrpcStatus> {
    let Permission { perm_type, key, range_end } = request.perm.ok_or(status::NO_PERMISSION)?;
    let kind = usize::try_from(perm_type).ok().and_then(|number| PERMISSION_TYPES.get(number));
    let (reads, writes) = *kind.ok_or(status::INVALID_AUTH_MANAGEMENT)?;
    let permission = users::KeyRangePermission { range: KeyRange::new(&key, &range_end), reads, writes };
    write(call, EtcdAuthChange::GrantPermission { role: request.name, permission }).await
}

pub(super) async fn revoke_permission(
    call: &EtcdCall,
    request: RevokePermissionRequest,
) -> Result<HeaderOnly, GrpcStatus> {
    let range = KeyRange::new(&request.key, &request.range_end);
    write(call, EtcdAuthChange::RevokePermission { role: request.role, range }).await
}

pub(super) async fn list_users(call: &EtcdCall, _: Empty) -> Result<ChunkedResponse<UsersResponse>, GrpcStatus> {
    let users = names(user_names(&read(call).await?));
    Ok(ChunkedResponse::new(UsersResponse { header: call.service.current_header(), users: Vec::new() }, Some(users)))
}

pub(super) async fn list_roles(call: &EtcdCall, _: Empty) -> Result<ChunkedResponse<RolesResponse>, GrpcStatus> {
    let roles = names(role_names(&read(call).await?));
    Ok(ChunkedResponse::new(RolesResponse { header: call.service.current_header(), roles: Vec::new() }, Some(roles)))
}

fn names(keys: impl TableCursor<Key>) -> RepeatedField {
    RepeatedField::new(keys.map(|key| Some(RepeatedElement::Name(String::from_utf8_lossy(key.as_bytes()).into()))))
}

pub(super) async fn get_user(call: &EtcdCall, NameRequest { name }: NameRequest) -> Result<RolesResponse, GrpcStatus> {
    let is_own = |users: &EtcdAuthTables, caller_user: &EtcdUser| {
        users.user(&name).is_some_and(|user| user.id == caller_user.id)
    };
    let users = call.service.keys.authorized().read_users(&call.caller, &is_own).await?;
    let roles = users.user(&name).ok_or(InvalidAuthChange::UserNotFound)?.roles.clone();
    Ok(RolesResponse { header: call.service.current_header(), roles })
}

pub(super) async fn get_role(
    call: &EtcdCall,
    RoleRequest { role }: RoleRequest,
) -> Result<PermissionsResponse, GrpcStatus> {
    let users =
        call.service.keys.authorized().read_users(&call.caller, &|_, caller_user| caller_user.has_role(&role)).await?;
    let granted = &users.role(&role).ok_or(InvalidAuthChange::RoleNotFound)?.permissions[..];
    let everything = [users::KeyRangePermission { range: KeyRange::prefix(b""), reads: true, writes: true }];
    let permissions = if role == ROOT { &everything[..] } else { granted };
    Ok(PermissionsResponse { header: call.service.current_header(), perm: permissions.iter().map(encode).collect() })
}

fn encode(users::KeyRangePermission { range, reads, writes }: &users::KeyRangePermission) -> Permission {
    let end: &[u8] = match &range.end {
        RangeEnd::Single => &[],
        RangeEnd::Before(end) => end.as_bytes(),
        RangeEnd::Open => &[0],
    };
    Permission {
        perm_type: PERMISSION_TYPES.iter().position(|kind| *kind == (*reads, *writes)).unwrap_or(0) as i32,
        key: Bytes::copy_from_slice(range.from.as_bytes()),
        range_end: Bytes::copy_from_slice(end),
    }
}

/// All users and roles, for a caller who may see them.
async fn read(call: &EtcdCall) -> Result<EtcdAuthTables, GrpcStatus> {
    Ok(call.service.keys.authorized().read_users(&call.caller, &|_, _| false).await?)
}

async fn write(call: &EtcdCall, change: EtcdAuthChange) -> Result<HeaderOnly, GrpcStatus> {
    Box::pin(call.writer().change_users(change)).await?;
    Ok(HeaderOnly { header: call.service.current_header() })
}
