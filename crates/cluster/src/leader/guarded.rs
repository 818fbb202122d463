//! Requests that the leader executes only if the permissions that allowed them still hold (A1).
//!
//! A renewal has no log entry that a revocation could refuse, and the server that has authorized it may lag. A read index
//! would make every renewal wait for the entries of other clients (R10). So the request carries an
//! [`AuthorizationStamp`], as an entry does.
//!
//! The stamp has the token's id, and the index of the last revocation that the follower has applied. If the leader
//! finds a newer revocation that affects the token, the follower must catch up and authorize the request again.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::messages::{decode_response, encode};
use super::requests::{self, Request};
use super::{LeaderDutiesInner, LeaderRequest};
use crate::codec::{self, CodecError, Stored, stored};
use crate::error::Result;
use crate::raft::Raft;

/// The permissions that have allowed a request.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct AuthorizationStamp {
    /// The accessor id of the token.
    pub token: Option<Uuid>,
    /// The index of the newest revocation that the authorizing server has applied.
    pub permissions_index: u64,
}

/// The second version of a [`LeaderRequest`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct GuardedRequest {
    stamp: Option<AuthorizationStamp>,
    request: LeaderRequest,
}

impl Stored for GuardedRequest {
    const NAME: &'static str = LeaderRequest::NAME;
    const VERSION: u8 = 2;

    fn upgrade(_: u8, body: &[u8]) -> Result<Self, CodecError> {
        Ok(GuardedRequest { stamp: None, request: codec::decode_body(Self::NAME, body)? })
    }
}

#[derive(Debug, Serialize, Deserialize)]
enum GuardedResponse {
    /// The encoded response to the request.
    Executed(Bytes),
    /// The request must be authorized again, in a state with this revision.
    PermissionsChanged(u64),
}

stored!(GuardedResponse, "response to a guarded question", version 1);

/// Sends a request to the leader. Returns `None` if the permissions have changed, once this server has applied the change.
///
/// # Errors
/// Those of [`Raft::request_leader`], or this server lags for too long.
pub async fn send<R: Request>(
    raft: &Raft,
    stamp: Option<AuthorizationStamp>,
    request: R,
) -> Result<Option<R::Response>> {
    if stamp.is_none() {
        return requests::send(raft, request).await.map(Some);
    }
    let response = raft.request_leader(encode(&GuardedRequest { stamp, request: request.into() })?).await?;
    match decode_response(&response)? {
        GuardedResponse::Executed(response) => decode_response(&response).map(Some),
        GuardedResponse::PermissionsChanged(revision) => raft.reach(revision).await.map(|()| None),
    }
}

impl LeaderDutiesInner {
    pub(super) async fn execute_unless_revoked(
        &self,
        GuardedRequest { stamp, request }: GuardedRequest,
    ) -> Result<Bytes> {
        let Some(AuthorizationStamp { token, permissions_index }) = stamp else { return self.execute(request).await };
        let refusal = || {
            let state = &self.raft.view().state;
            state
                .is_revoked_since(permissions_index, token, &|_| false)
                .then(|| GuardedResponse::PermissionsChanged(state.revision()))
        };
        if let Some(refusal) = refusal() {
            return encode(&refusal);
        }
        let response = self.execute(request).await?;
        // A new leader may have applied its predecessor's revocations only while it confirmed its leadership.
        encode(&refusal().unwrap_or(GuardedResponse::Executed(response)))
    }
}
