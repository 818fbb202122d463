//! The bodies of `/v1/lock`: locks with queues (G6). Consul does not have them.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The answer to a successful request for a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Granted {
    /// The fencing token. Each later holder gets a larger one.
    pub fence: u64,
    /// The revision that granted the lock. It equals the fence.
    pub index: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Lock {
    pub key: String,
    /// The session that holds the lock, or null.
    pub session: Option<Uuid>,
    /// 0 if nobody holds the lock.
    pub fence: u64,
    /// The waiting sessions, in their order.
    pub queue: Vec<Waiting>,
    /// The ended session whose lease must run out before the lock passes on. Absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revoked_session: Option<Uuid>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Waiting {
    /// The id of the waiting session.
    pub session: Uuid,
    /// The revision at which the session joined the queue.
    pub place: u64,
}

/// The answer to a request for a lock that was not granted. It has no fence, so no script can take the holder's for its own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct NotGranted {
    pub key: String,
    /// The session that holds the lock, or null.
    pub session: Option<Uuid>,
    /// The waiting sessions, in their order.
    pub queue: Vec<Waiting>,
    /// The ended session whose lease must run out before the lock passes on. Absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revoked_session: Option<Uuid>,
}

/// The response to a request of a campaign.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Campaigned {
    /// The secret to send as `candidate` in the next request.
    pub candidate: String,
    /// The fencing token, if the candidate leads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<u64>,
    /// If the candidate leads: for how many milliseconds after it has sent the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_ms: Option<u64>,
}
