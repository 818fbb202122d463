//! The messages between a view and a server.
//!
//! A poll is an ordinary `GET` of the list with the header [`POLL`], so it is hedged, relayed and made fresh like any read.
//! A second copy of it does no harm. Messages of another format need another header.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use http::{HeaderMap, HeaderName, HeaderValue};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::rows::ListDelta;
use crate::secret::Secret;

/// Carries a [`PollRequest`]. In a response it is empty, and says that the body is a [`PollResponse`].
pub const POLL: HeaderName = HeaderName::from_static("x-quorate-poll");

/// Whether a view has sent a request. An agent removes the header from its clients' requests.
pub fn is_poll(headers: &HeaderMap) -> bool {
    headers.contains_key(POLL)
}

/// Identifies the tokens that see the same rows: a hash of their visibility.
pub type VisibilityClass = u64;

#[derive(Default, Serialize, Deserialize)]
pub struct PollRequest {
    /// A server that does not know it begins a new one.
    pub subscription: Uuid,
    /// New members. Their numbers rise, and are never used again.
    pub joins: BTreeMap<u64, Secret>,
    pub leaves: Vec<u64>,
    /// Those of the rows that the agent has.
    pub digests: BTreeMap<VisibilityClass, u64>,
}

#[derive(Serialize, Deserialize)]
pub struct PollResponse {
    /// Its only members are those that this poll has added.
    pub new_subscription: Option<NewSubscription>,
    /// For the accepted joins.
    pub grants: BTreeMap<u64, Grant>,
    /// The members whose permissions may have changed. Every response names them, until they leave.
    pub evicted: BTreeSet<u64>,
    /// One for each class that has a member.
    pub updates: BTreeMap<VisibilityClass, Update>,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct NewSubscription {
    pub id: Uuid,
    /// The server's `default_query_time` and `max_query_time`.
    pub default_wait: Duration,
    pub max_wait: Duration,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Grant {
    pub class: VisibilityClass,
    /// A hash of all permissions of the token. Another one ends its blocking queries (A2).
    pub permissions: u64,
}

#[derive(Serialize, Deserialize)]
pub struct Update {
    pub position: Position,
    /// Whether the deltas begin with an empty list.
    pub is_snapshot: bool,
    pub deltas: Vec<ListDelta>,
    /// That of the rows after the deltas.
    pub digest: u64,
}

/// What a response needs beside the rows.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Position {
    pub index: u64,
    /// No row has changed after this revision. A blocking query with a lower index does not wait.
    pub last_change: u64,
    /// A restore ends every wait, also if it changes no row.
    pub epoch: u64,
    /// Whether the class lacks the permission for some row.
    pub is_filtered: bool,
}

pub fn encode(message: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(message).expect("every sequence has a length")
}

impl PollRequest {
    pub fn to_header(&self) -> HeaderValue {
        let mut header = HeaderValue::try_from(STANDARD_NO_PAD.encode(encode(self))).expect("base64 is header text");
        header.set_sensitive(true);
        header
    }

    pub fn from_header(header: &HeaderValue) -> Option<PollRequest> {
        postcard::from_bytes(&STANDARD_NO_PAD.decode(header).ok()?).ok()
    }
}
