//! Counts the sessions of each client (`limits.sessions_per_client`).
//!
//! The count is part of the state. So it is the same on all servers, and it survives restarts. The limit comes with the
//! command, because servers can have different configurations. A session without a quota is not counted.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::index::OrdMap;
use super::refusal::{Refusal, Result};
use super::session::{Session, key_of};
use super::table::{self, Table, TableRow};
use super::{CommandExecution, CommandReply, Key, State};
use crate::codec::stored;
use crate::limits::MAX_NAME;

/// How many sessions a client may have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionQuota {
    /// The address of the client, or the name of its node.
    pub client: String,
    pub sessions: u32,
}

/// The beginning of the name of a client in another datacenter. No node and no address has it.
const REMOTE: char = '\0';

impl SessionQuota {
    /// For a session of a client in another datacenter. Its node is only the server that has responded, so the session
    /// does not end with that node.
    pub fn remote(datacenter: &str, quota: Option<SessionQuota>) -> SessionQuota {
        let (client, sessions) = quota.map_or((String::new(), u32::MAX), |quota| (quota.client, quota.sessions));
        SessionQuota { client: format!("{REMOTE}{datacenter}/{client}"), sessions }
    }
}

/// The client that created a session. The key of the row is the id of the session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SessionOwner {
    pub client: String,
}

stored!(SessionOwner, "owner of a session", version 1);

impl TableRow for SessionOwner {
    const TABLE: u8 = table::id::OWNERS;
}

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct SessionOwnerTable {
    pub rows: Table<SessionOwner>,
    /// The number of sessions of each client. Derived from the rows, not stored.
    counts: OrdMap<String, u32>,
}

impl SessionOwnerTable {
    pub fn load(&mut self, key: Key, row: SessionOwner) {
        *self.counts.entry(row.client.clone()).or_default() += 1;
        self.rows.insert(key, row);
    }

    /// Whether the session was created with [`SessionQuota::remote`].
    pub fn is_remote(&self, session: Uuid) -> bool {
        self.rows.get(session.as_bytes()).is_some_and(|owner| owner.client.starts_with(REMOTE))
    }

    pub fn remove(&mut self, session: Uuid) {
        let Some(owner) = self.rows.remove(session.as_bytes()) else { return };
        match self.counts.get_mut(&owner.client) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(self.counts.remove(&owner.client)),
        }
    }
}

impl State {
    /// Creates a session, unless its client has too many.
    pub(super) fn create_session_within(
        &mut self,
        id: Uuid,
        session: &Session,
        SessionQuota { client, sessions }: &SessionQuota,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        if client.len() > MAX_NAME {
            return Err(Refusal::ClientNameTooLong);
        }
        if self.sessions.owners.counts.get(client).unwrap_or(&0) >= sessions {
            return Ok(CommandReply::Done(false));
        }
        let created = self.create_session(id, session, step)?;
        self.sessions.owners.load(key_of(id), SessionOwner { client: client.clone() });
        Ok(created)
    }
}

impl SessionOwnerTable {
    pub(super) fn assert_consistent(&self) {
        self.counts.assert_counts(self.rows.prefix(b"", None).map(|(_, row)| row.client.clone()));
    }
}
