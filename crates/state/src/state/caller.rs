//! Ties a log entry to its caller: whose permissions allowed it (A1), and which request its id belongs to (R3).

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::RequestId;

/// The caller of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct EntryCaller {
    /// The accessor id of the token that allowed the write. `None` if no token was needed.
    pub token: Option<Uuid>,
    /// See [`IdempotencyKey::fingerprint`]. `None` if the request id is a server's own.
    pub fingerprint: Option<u64>,
}

/// A client's request id, with the request that it belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IdempotencyKey {
    pub id: RequestId,
    /// A hash of what the client has sent. A hash of the command would not do: each copy draws its own ids and secrets.
    pub fingerprint: u64,
}

/// For a sender that never uses an id for two requests, such as an agent.
impl From<RequestId> for IdempotencyKey {
    fn from(id: RequestId) -> Self {
        IdempotencyKey { id, fingerprint: 0 }
    }
}
