//! Responses that the leader has got from the servers. New servers are asked at once. All are asked again after
//! `VERSION_POLL`, because a restarted server can have another version and configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use uuid::Uuid;

use crate::raft::RaftServerInfo;
use crate::world::Instant;

/// How often the leader asks the servers for their versions.
const VERSION_POLL: Duration = Duration::from_secs(10);

/// The responses of the servers to one request.
#[derive(Debug)]
pub(super) struct ServerResponses<T> {
    responses: BTreeMap<Uuid, T>,
    /// When all servers were last asked.
    polled_at: Option<Instant>,
}

impl<T> Default for ServerResponses<T> {
    fn default() -> Self {
        ServerResponses { responses: BTreeMap::new(), polled_at: None }
    }
}

impl<T> ServerResponses<T> {
    /// The live servers that must be asked now.
    pub(super) fn due<'a>(
        &mut self,
        servers: impl Iterator<Item = &'a RaftServerInfo>,
        alive: &BTreeSet<Uuid>,
        now: Instant,
    ) -> Vec<&'a RaftServerInfo> {
        let all = self.polled_at.is_none_or(|polled_at| now.since(polled_at) >= VERSION_POLL);
        if all {
            self.polled_at = Some(now);
        }
        let is_due = |id: &Uuid| alive.contains(id) && (all || !self.responses.contains_key(id));
        servers.filter(|server| is_due(&server.id)).collect()
    }

    /// Stores responses, and removes those of servers that are gone.
    pub(super) fn learn(&mut self, responses: Vec<(Uuid, T)>, there: impl Fn(&Uuid) -> bool) {
        self.responses.extend(responses);
        self.responses.retain(|id, _| there(id));
    }

    /// The response of a server.
    pub(super) fn of(&self, id: Uuid) -> Option<&T> {
        self.responses.get(&id)
    }
}
