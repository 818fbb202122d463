//! The calls with which a client agent asks a server for the rights of a token. `token_cache.rs` caches the answers.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::acl::Rights;
use crate::codec::Stored;
use crate::error::{Error, Result};
use crate::forward::{Forwarder, Retry};
use crate::limits;
use crate::rpc::{Call, CallKind};
use crate::secret::Secret;
use crate::state::State;
use crate::store::{AuthorizedStore, ReadOptions};

/// The number of the call that waits for a leader. Servers of all versions know it.
pub const CALL: u8 = CallKind::Rights.number();

struct RightsCall;

impl Call for RightsCall {
    const KIND: CallKind = CallKind::Rights;
    type Request = Question;
    type Response = Answer;
}

struct ResolveToken;

impl Call for ResolveToken {
    const KIND: CallKind = CallKind::ResolveToken;
    type Request = ResolveTokenRequest;
    type Response = ResolveTokenResponse;
}

/// The secret of the token.
#[derive(Debug, Serialize, Deserialize)]
struct Question(Secret);

impl Stored for Question {
    const NAME: &'static str = "question for the rights of a token";
    const VERSION: u8 = 1;
}

/// The rights, or `None` if no token has the secret.
#[derive(Debug, Serialize, Deserialize)]
struct Answer(Option<Rights>);

impl Stored for Answer {
    const NAME: &'static str = "rights of a token";
    const VERSION: u8 = 1;
}

#[derive(Debug, Serialize, Deserialize)]
struct ResolveTokenRequest {
    secret: Secret,
    /// Whether the server answers from its own state, however old that is.
    stale: bool,
}

impl Stored for ResolveTokenRequest {
    const NAME: &'static str = "request to resolve a token";
    const VERSION: u8 = 1;
}

#[derive(Debug, Serialize, Deserialize)]
struct ResolveTokenResponse {
    /// `None` if no token has the secret.
    rights: Option<Rights>,
    /// Whether the cluster has access control, and applies it to its agents.
    enforced: bool,
}

impl Stored for ResolveTokenResponse {
    const NAME: &'static str = "resolved token";
    const VERSION: u8 = 1;
}

/// The rights of a token, or `None` if no token has the secret. A server without a leader is believed only if no other
/// one has a leader, because it may be cut off and have missed a revocation.
pub(super) async fn resolve(forwarder: Forwarder, secret: Secret) -> Result<Option<Rights>> {
    for stale in [false, true] {
        if let Ok(response) = call(&forwarder, secret.clone(), stale).await {
            return Ok(response.rights);
        }
    }
    // The servers are of an older version, slow, or still starting.
    let Answer(rights) =
        forwarder.request::<RightsCall>(&Question(secret), limits::LEADER_WAIT, Retry::EachServerOnce).await?;
    Ok(rights)
}

/// Whether the cluster has access control, and applies it to its agents.
///
/// # Errors
/// [`Error::Request`] from a server that does not know the call.
pub(super) async fn is_enforced(forwarder: &Forwarder) -> Result<bool> {
    Ok(call(forwarder, Secret::default(), true).await?.enforced)
}

async fn call(forwarder: &Forwarder, secret: Secret, stale: bool) -> Result<ResolveTokenResponse> {
    let request = ResolveTokenRequest { secret, stale };
    forwarder.request::<ResolveToken>(&request, limits::TOKEN_CALL_TIMEOUT, Retry::EachServerOnce).await
}

/// Answers [`CALL`].
pub(super) async fn answer(store: &AuthorizedStore, question: &[u8]) -> Result<Bytes> {
    let Question(Secret(secret)) = RightsCall::decode_request(question)?;
    store.wait_for_acl().await?;
    // Agents of earlier releases use this call.
    let rights = |state: &State| store.access().rights(state, &secret).ok().map(|rights| rights.without_mesh());
    let rights = store.unchecked().glance(&ReadOptions::default(), rights).await?;
    RightsCall::encode_response(&Answer(rights.value.flatten()))
}

/// Answers [`CallKind::ResolveToken`].
pub(super) async fn resolve_here(store: &AuthorizedStore, request: &[u8]) -> Result<Bytes> {
    let ResolveTokenRequest { secret, stale } = ResolveToken::decode_request(request)?;
    if !stale && !store.catch_up().await {
        return Err(Error::Retry("No cluster leader".into()));
    }
    if store.needs_primary(&secret.0) {
        store.catch_up_with_primary().await;
    }
    store.require_acl_state()?;
    let response = store.unchecked().here(|state: &State| ResolveTokenResponse {
        rights: store.access().rights(state, &secret.0).ok(),
        enforced: store.access().is_on() && state.enforces_agent_tokens(),
    });
    ResolveToken::encode_response(&response)
}
