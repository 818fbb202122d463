//! Ties a log entry to its caller: whose permissions allowed it (A1), and which request its id belongs to (R3).

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{Entry, GROWN, ISOLATION_VERSION, Origin, RequestId};
use crate::codec::{Grown, Stored};

/// The caller of a write. Entries have one from [`ISOLATION_VERSION`] on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Guard {
    /// The accessor id of the token that allowed the write. `None` if no token was needed.
    pub token: Option<Uuid>,
    /// See [`IdempotencyKey::fingerprint`]. `None` if the request id is a server's own.
    pub fingerprint: Option<u64>,
}

/// An entry as the log stores it. Without a guard it has the bytes of its [`Entry`], which older servers read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuardedEntry {
    pub entry: Entry,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guard: Option<Guard>,
}

impl Stored for GuardedEntry {
    const NAME: &'static str = Entry::NAME;
    const VERSION: u8 = ISOLATION_VERSION;
    const GROWN: &'static [Grown] = GROWN;

    fn written_version(&self) -> u8 {
        if self.guard.is_some() { Self::VERSION } else { Entry::VERSION }
    }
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

/// An [`Origin`] with its guard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct GuardedOrigin {
    /// See [`Entry::request`].
    pub request: Option<RequestId>,
    /// See [`Entry::rights`].
    pub rights: Option<u64>,
    pub guard: Option<Guard>,
}

impl GuardedOrigin {
    /// The origin of a client's write, which this token allowed at the index `rights`.
    pub fn new(key: Option<IdempotencyKey>, token: Option<Uuid>, rights: Option<u64>) -> Self {
        let guard = Guard { token, fingerprint: key.map(|key| key.fingerprint) };
        GuardedOrigin { request: key.map(|key| key.id), rights, guard: Some(guard) }
    }
}

impl From<Origin> for GuardedOrigin {
    fn from(Origin { request, rights }: Origin) -> Self {
        GuardedOrigin { request, rights, guard: None }
    }
}

impl From<Option<RequestId>> for GuardedOrigin {
    fn from(request: Option<RequestId>) -> Self {
        Origin::from(request).into()
    }
}
