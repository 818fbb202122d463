//! The calls with which a client agent asks a server for the permissions of a token. `token_cache.rs` caches the
//! responses.

use std::time::Duration;

use bytes::Bytes;
use quorate_base::probe;
use serde::{Deserialize, Serialize};

use crate::acl::{Permissions, TokenResolution};
use crate::codec::{Grown, Stored, stored};
use crate::error::{Error, Result};
use crate::forward::{Forwarder, RetryPolicy};
use crate::limits;
use crate::rpc::call::TypedCall;
use crate::rpc::table::CallType;
use crate::secret::Secret;
use crate::state::State;
use crate::store::{AuthorizedStore, ReadOptions};

/// How long a client agent waits for one server to resolve a token, before it asks the next one.
const TOKEN_CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// The last resort, when no server has responded to [`ResolveToken`] at once. The server waits for its first tokens and
/// for a linearizable read.
struct RightsCall;

impl TypedCall for RightsCall {
    const TYPE: CallType = CallType::Rights;
    type Request = PermissionsRequest;
    type Response = PermissionsResponse;
}

struct ResolveToken;

impl TypedCall for ResolveToken {
    const TYPE: CallType = CallType::ResolveToken;
    type Request = ResolveTokenRequest;
    type Response = ResolveTokenResponse;
}

/// The secret of the token.
#[derive(Debug, Serialize, Deserialize)]
struct PermissionsRequest(Secret);

stored!(PermissionsRequest, "question for the rights of a token", version 1);

/// The permissions, or `None` if no token has the secret.
#[derive(Debug, Serialize, Deserialize)]
struct PermissionsResponse(Option<Permissions>);

stored!(PermissionsResponse, "rights of a token", version 1);

#[derive(Debug, Serialize, Deserialize)]
struct ResolveTokenRequest {
    secret: Secret,
    /// Whether the server responds from its own state, however old that is.
    stale: bool,
    /// Always true, because a server of 0.5.0 otherwise leaves out [`ResolveTokenResponse::life`] and rules about znodes.
    #[serde(default)]
    life: bool,
    /// The secondary datacenter that asks, and in which the permissions are to count.
    #[serde(default)]
    datacenter: Option<String>,
}

impl Stored for ResolveTokenRequest {
    const NAME: &'static str = "request to resolve a token";
    const VERSION: u8 = 2;
    // 0.5.0 writes the oldest version that holds the value.
    const GROWN: &'static [Grown] = &[Grown { name: "ResolveTokenRequest", until: 1, fields: 2 }];
}

#[derive(Debug, Serialize, Deserialize)]
struct ResolveTokenResponse {
    /// `None` if no token has the secret.
    permissions: Option<Permissions>,
    /// Whether the cluster has access control, and applies it to its agents.
    enforced: bool,
    #[serde(default)]
    life: Option<Duration>,
}

impl Stored for ResolveTokenResponse {
    const NAME: &'static str = "resolved token";
    const VERSION: u8 = 2;
    // 0.5.0 writes the oldest version that holds the value.
    const GROWN: &'static [Grown] = &[Grown { name: "ResolveTokenResponse", until: 1, fields: 2 }];
}

/// The permissions of a token, or `None` if no token has the secret. A server without a leader is believed only if no
/// other one has a leader, because it may be cut off and have missed a revocation.
pub async fn resolve(forwarder: Forwarder, secret: Secret) -> Result<TokenResolution> {
    // First ask for a server that can catch up with a leader, and then for any server's own state.
    for stale in [false, true] {
        let request = ResolveTokenRequest { secret: secret.clone(), stale, life: true, datacenter: None };
        if let Ok(ResolveTokenResponse { permissions, life, .. }) = call(&forwarder, request).await {
            probe!(stale, "a server without a leader resolves a token for an agent");
            return Ok(TokenResolution { permissions, life });
        }
    }
    // The servers are slow, or still starting. Without one call that waits for them, the down policy would decide.
    let PermissionsResponse(permissions) = forwarder
        .invoke::<RightsCall>(&PermissionsRequest(secret), limits::LEADER_WAIT, RetryPolicy::EachServerOnce)
        .await?;
    Ok(permissions.into())
}

/// The permissions that a token of the primary datacenter has in this one.
pub(super) async fn resolve_for(datacenter: String, primary: Forwarder, secret: Secret) -> Result<TokenResolution> {
    let request = ResolveTokenRequest { secret, stale: false, life: true, datacenter: Some(datacenter) };
    let ResolveTokenResponse { permissions, life, .. } =
        primary.invoke::<ResolveToken>(&request, limits::LEADER_WAIT, RetryPolicy::EachServerOnce).await?;
    Ok(TokenResolution { permissions, life })
}

/// Whether the cluster has access control, and applies it to its agents.
pub(super) async fn is_enforced(forwarder: &Forwarder) -> Result<bool> {
    let request = ResolveTokenRequest { secret: Secret::default(), stale: true, life: true, datacenter: None };
    Ok(call(&forwarder.in_background(), request).await?.enforced)
}

async fn call(forwarder: &Forwarder, request: ResolveTokenRequest) -> Result<ResolveTokenResponse> {
    forwarder.invoke::<ResolveToken>(&request, TOKEN_CALL_TIMEOUT, RetryPolicy::EachServerOnce).await
}

/// Holds back the answer that a token is unknown while the cluster awaits a restore. An agent or another datacenter
/// would cache that answer, although the backup may have the token.
async fn require_restored_token(store: &AuthorizedStore, secret: &str) -> Result<()> {
    let is_unknown = store.unchecked().awaits_restore()
        && store.unchecked().read_local(|state| store.access().permissions(state, secret).is_err());
    if is_unknown { store.unchecked().require_data().await } else { Ok(()) }
}

/// Handles [`CallType::Rights`].
pub async fn handle(store: &AuthorizedStore, request: &[u8]) -> Result<Bytes> {
    let PermissionsRequest(Secret(secret)) = RightsCall::decode_request(request)?;
    store.wait_for_acl().await?;
    let permissions = |state: &State| store.access().permissions(state, &secret).ok();
    require_restored_token(store, &secret).await?;
    let permissions = store.unchecked().read_once(&ReadOptions::default(), permissions).await?;
    RightsCall::encode_response(&PermissionsResponse(permissions.value.flatten()))
}

/// Handles [`CallType::ResolveToken`].
pub async fn resolve_locally(store: &AuthorizedStore, request: &[u8]) -> Result<Bytes> {
    let ResolveTokenRequest { secret: Secret(secret), stale, datacenter, .. } = ResolveToken::decode_request(request)?;
    if !stale && !store.catch_up().await {
        return Err(Error::Retry("No cluster leader".into()));
    }
    let access = store.access();
    // A secondary datacenter asks. Only a primary one with access control can answer it.
    if datacenter.is_some() && (!access.is_on() || access.primary.is_some()) {
        return Err(Error::Operator(
            "it is no primary datacenter with access control: turn that on there first".into(),
        ));
    }
    // In a secondary datacenter the token may be new. Wait for the newest copy of the tokens, or, without a copy, ask
    // the primary datacenter about this token.
    if store.needs_primary(&secret) {
        store.catch_up_with_primary().await;
    }
    if !store.resolve_in_primary(&secret).await? {
        store.require_acl_state()?;
    }
    require_restored_token(store, &secret).await?;
    // A server that has not caught up may wrongly find access control off, and give everybody all permissions.
    if access.may_be_on() && !access.is_on() && stale {
        return Err(Error::Retry("This server does not know yet whether its cluster has access control".into()));
    }
    let response = store.unchecked().read_local(|state: &State| ResolveTokenResponse {
        permissions: match &datacenter {
            Some(datacenter) => access.permissions_in(datacenter, state, &secret),
            None => access.permissions(state, &secret).ok(),
        },
        enforced: access.is_on_in(state) && state.enforces_agent_tokens(),
        life: access.life(state, &secret),
    });
    ResolveToken::encode_response(&response)
}
