//! Sessions, and the locks that end with them (docs/reference/guarantees.md, G1).
//!
//! A session is a row. Its leader watches whether it is renewed (`leader::leases`), and proposes an entry to end it.
//! The same entry frees its locks (L9).
//!
//! In Consul, a session ends when one of its checks or its node is gone. In quorate, this holds only for a session
//! without a TTL. A session with a TTL is *condemned*: it cannot be renewed any more, and ends when its lease ends. So
//! its client can rely on the whole lease (G1.7).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_base::probe;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::catalog::{CheckStatus, inner_key, node_key};
use super::footprint::CollectionFootprint;
use super::index::OrdSet;
use super::quota::SessionOwnerTable;
use super::refusal::{Refusal, Result};
use super::table::{self, Table, TableRow};
use super::{CommandExecution, CommandReply, Key, State, WatchSubject};
use crate::limits::{MAX_LOCK_DELAY, MAX_NAME, MAX_SESSION_CHECKS, MAX_SESSION_TTL};

/// The check that shows whether a node is alive. Sessions use it by default.
pub const SERF_HEALTH: &str = "serfHealth";

/// What happens to a session's locks when it ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum SessionBehavior {
    #[default]
    Release,
    /// The locked keys are deleted.
    Delete,
}

/// The properties of a session. They never change.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Session {
    /// For people. Several sessions can have the same name.
    pub name: String,
    pub node: String,
    /// How long nobody can get a lock after this session has lost it. At most [`MAX_LOCK_DELAY`].
    pub lock_delay: Duration,
    pub behavior: SessionBehavior,
    /// The client must renew the session within this time, which is at most [`MAX_SESSION_TTL`]. Zero if the session
    /// needs no renewal. See [`Session::life`].
    pub ttl: Duration,
    /// Checks of the node that the session depends on.
    pub node_checks: Vec<String>,
    /// Checks of services on the node that the session depends on.
    pub service_checks: Vec<String>,
    /// Whether the session ends after one TTL, and not after two.
    #[serde(default)]
    pub exact: bool,
}

impl Session {
    /// How long the session lives after its creation or last renewal. Zero if it needs no renewal. By default it is
    /// twice the TTL: Consul's sessions can live that long, and clients depend on it.
    pub fn life(&self) -> Duration {
        if self.exact { self.ttl } else { self.ttl.saturating_mul(2) }
    }

    /// The checks that the session depends on.
    pub(super) fn checks(&self) -> impl Iterator<Item = &String> + Clone {
        self.node_checks.iter().chain(&self.service_checks)
    }

    /// The keys of the checks whose failure ends the session at once. A session with a TTL has none: it is only
    /// condemned.
    fn binding_checks(&self) -> impl Iterator<Item = Key> {
        self.checks().filter(|_| self.ttl.is_zero()).map(|check| inner_key(&self.node, check))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionRow {
    pub session: Session,
    /// The revision that created the session.
    pub create_index: u64,
}

impl TableRow for SessionRow {
    const TABLE: u8 = table::id::SESSIONS;

    fn overhead(&self) -> u64 {
        self.session.overhead()
    }
}

/// Whether a session can be renewed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SessionStatus {
    /// It does not exist.
    Gone,
    /// It has no TTL, so it needs no renewal.
    Endless,
    /// It can be renewed for this time.
    Renewable(Duration),
    /// Its node or one of its checks is gone or critical. It cannot be renewed, and ends with its lease. Or it has
    /// ended, and its [revoked holds](super::RevokedHold) do so.
    Condemned(Duration),
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct SessionTable {
    pub(super) rows: Table<SessionRow>,
    /// The sessions of each node. Derived from the rows, not stored.
    by_node: OrdSet<(Key, Uuid)>,
    /// The sessions without a TTL, by the keys of their checks. Also derived.
    pub(super) by_check: OrdSet<(Key, Uuid)>,
    pub(super) owners: SessionOwnerTable,
}

impl SessionTable {
    pub fn get(&self, id: Uuid) -> Option<&Arc<SessionRow>> {
        self.rows.get(id.as_bytes())
    }

    pub fn iter(&self) -> impl Iterator<Item = (Uuid, &Arc<SessionRow>)> {
        self.rows.prefix(b"", None).map(|(key, row)| (id_of(key), row))
    }

    pub fn on_node(&self, node: &str) -> impl Iterator<Item = (Uuid, &Arc<SessionRow>)> {
        self.by_node.group(node_key(node)).filter_map(|id| Some((*id, self.get(*id)?)))
    }

    pub fn len(&self) -> usize {
        self.rows.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(super) fn load(&mut self, key: Key, row: SessionRow) {
        self.by_node.insert((node_key(&row.session.node), id_of(&key)));
        self.by_check.extend(row.session.binding_checks().map(|check| (check, id_of(&key))));
        self.rows.insert(key, row);
    }

    fn remove(&mut self, id: Uuid) -> Option<Arc<SessionRow>> {
        let row = self.rows.remove(id.as_bytes())?;
        self.by_node.remove(&(node_key(&row.session.node), id));
        row.session.binding_checks().for_each(|check| drop(self.by_check.remove(&(check, id))));
        self.owners.remove(id);
        Some(row)
    }
}

/// The key of a session's row.
pub(super) fn key_of(id: Uuid) -> Key {
    Key::from(&id.as_bytes()[..])
}

fn id_of(key: &Key) -> Uuid {
    // The loader accepts only valid keys.
    Uuid::from_slice(key.as_bytes()).unwrap_or_default()
}

impl State {
    pub fn session_status(&self, id: Uuid) -> SessionStatus {
        // A revoked session has no row, but its locks stay closed until its lease runs out.
        let Some(row) = self.sessions.get(id) else {
            return self.revoked.life_of(id).map_or(SessionStatus::Gone, SessionStatus::Condemned);
        };
        let session = &row.session;
        // `serfHealth` only says that the node does not respond. A renewal proves that the client is alive.
        let mut named = session.checks().filter(|check| *check != SERF_HEALTH);
        match () {
            () if session.ttl.is_zero() => SessionStatus::Endless,
            () if self.campaign_instance(id).is_some_and(|instance| !self.is_fit_to_lead(instance)) => {
                SessionStatus::Condemned(session.life())
            }
            // A candidate may send each request to another agent.
            () if self.is_candidate(id) => SessionStatus::Renewable(session.life()),
            // The node of a session from another datacenter is only the server that responded, so its loss does not
            // count.
            () if self.sessions.owners.is_remote(id) && named.clone().next().is_none() => {
                SessionStatus::Renewable(session.life())
            }
            () if self.catalog.node(&session.node).is_none() => SessionStatus::Condemned(session.life()),
            () if named.any(|check| !self.passes(&session.node, check)) => SessionStatus::Condemned(session.life()),
            () => SessionStatus::Renewable(session.life()),
        }
    }

    /// Whether a check exists and is not critical.
    fn passes(&self, node: &str, check: &str) -> bool {
        self.catalog.check(node, check).is_some_and(|row| row.check.status != CheckStatus::Critical)
    }

    /// Locks a key for a session. The session must exist (G1.5), and no lock-delay may run (G1.6).
    pub(super) fn acquire(
        &mut self,
        key: &Key,
        value: &Bytes,
        flags: u64,
        session: Uuid,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        self.check_lockable(key)?;
        self.existing(session)?;
        let held = self.kv.get(key.as_bytes()).is_some_and(|row| row.holder.is_some());
        // A free lock can still be delayed, revoked, or due to an earlier waiter. A session's own key in a semaphore is
        // granted all the same.
        if !held && !self.may_take(key, session, step) && !self.is_contender(key, flags, session) {
            return Ok(CommandReply::Done(false));
        }
        // `K` and `K/.lock` are twins: both name the same lock, so a lease on one blocks the other.
        if !held && self.has_leased_twin(key, session) {
            return Ok(CommandReply::Done(false));
        }
        let Some(fence) = self.kv.acquire(key, value, flags, session, step)? else {
            return Ok(CommandReply::Done(false));
        };
        self.granted(key, session, step);
        Ok(CommandReply::Granted { fence })
    }

    /// Refuses a session that does not exist.
    pub(super) fn existing(&self, session: Uuid) -> Result<()> {
        if self.sessions.get(session).is_some() {
            return Ok(());
        }
        Err(Refusal::SessionNotFound { session })
    }

    /// Creates a session with an id that the proposer drew.
    pub(super) fn create_session(
        &mut self,
        id: Uuid,
        session: &Session,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        check(session)?;
        if id.is_nil() || self.session_status(id) != SessionStatus::Gone {
            return Err(Refusal::SessionIdTaken { id });
        }
        let node = self.catalog.node(&session.node);
        let node = node.ok_or_else(|| Refusal::NodeNotFound { node: session.node.clone() })?;
        // Uses the node's name as it is registered.
        let session = Session { node: node.node.name.clone(), ..session.clone() };
        for check in session.checks() {
            let row = self.catalog.check(&session.node, check);
            let row =
                row.ok_or_else(|| Refusal::SessionCheckNotFound { check: check.clone(), node: session.node.clone() })?;
            if row.check.status == CheckStatus::Critical {
                return Err(Refusal::SessionCheckCritical { check: check.clone() });
            }
        }
        step.touch(WatchSubject::NodeSessions, node_key(&session.node));
        self.sessions.load(key_of(id), SessionRow { session, create_index: step.revision });
        step.touch(WatchSubject::Session, key_of(id));
        Ok(CommandReply::Session(id))
    }

    /// Ends a session on request. A missing session counts as ended.
    pub(super) fn destroy_session(&mut self, id: Uuid, step: &mut CommandExecution<'_>) -> Result<bool> {
        if self.is_revocable(id) {
            self.revoke_session(id, step);
        } else {
            self.end_session(id, step);
        }
        Ok(true)
    }

    /// Ends a session whose lease has run out, if the leader of this entry's term decided that (G1.3, L7).
    pub(super) fn expire_session(&mut self, id: Uuid, term: u64, step: &mut CommandExecution<'_>) -> Result<bool> {
        if term != step.term {
            return Ok(false);
        }
        let exists = self.sessions.get(id).is_some();
        self.end_session(id, step);
        Ok(exists || self.expire_revoked(id, step))
    }

    /// Ends a session, frees its locks and starts their delays (L9).
    pub(super) fn end_session(&mut self, id: Uuid, step: &mut CommandExecution<'_>) {
        let Some(row) = self.sessions.remove(id) else { return };
        step.touch(WatchSubject::Session, key_of(id));
        step.touch(WatchSubject::NodeSessions, node_key(&row.session.node));
        self.end_campaign(id, step);
        self.leave_all(id, step);
        self.end_queries(id, step);
        let Session { behavior, lock_delay, .. } = row.session;
        for key in self.kv.held_by(id) {
            match behavior {
                SessionBehavior::Release => self.kv.let_go(&key, step),
                SessionBehavior::Delete => self.kv.take(&key, step),
            }
            // The lock-delay of a revoked hold starts later, when its lease runs out (`expire_revoked`).
            if self.revoked_hold(&key).is_some() {
                continue;
            }
            if !lock_delay.is_zero() {
                self.delays.set(key, step.time + lock_delay);
            }
        }
    }

    /// Ends the sessions without a TTL of a node that is gone.
    pub(super) fn end_sessions_of_node(&mut self, node: &str, step: &mut CommandExecution<'_>) {
        let ended = self.sessions.on_node(node).filter(|(_, row)| row.session.ttl.is_zero());
        Vec::from_iter(ended.map(|(id, _)| id)).into_iter().for_each(|id| self.end_session(id, step));
    }

    /// Ends the sessions without a TTL that depend on a check that is gone or critical.
    pub(super) fn end_sessions_of_check(&mut self, check: Key, step: &mut CommandExecution<'_>) {
        let ended = Vec::from_iter(self.sessions.by_check.group(check).copied());
        probe!(!ended.is_empty(), "a session ends with its check");
        ended.into_iter().for_each(|id| self.end_session(id, step));
    }
}

// The protocols check this first and give better messages. This check covers everything that gets into the log.
fn check(session: &Session) -> Result<()> {
    if session.ttl > MAX_SESSION_TTL {
        return Err(Refusal::SessionTtlTooLong { ttl: session.ttl });
    }
    if session.lock_delay > MAX_LOCK_DELAY {
        return Err(Refusal::SessionLockDelayTooLong { delay: session.lock_delay });
    }
    if session.checks().count() > MAX_SESSION_CHECKS {
        return Err(Refusal::TooManySessionChecks);
    }
    if [&session.name, &session.node].into_iter().chain(session.checks()).any(|name| name.len() > MAX_NAME) {
        return Err(Refusal::SessionNameTooLong);
    }
    Ok(())
}

impl SessionTable {
    pub(super) fn assert_consistent(&self) {
        self.by_node.assert_entries(self.iter().map(|(id, row)| (node_key(&row.session.node), id)));
        let bound = self.iter().flat_map(|(id, row)| row.session.binding_checks().map(move |check| (check, id)));
        self.by_check.assert_entries(bound);
        self.owners.assert_consistent();
        for (key, _) in self.owners.rows.prefix(b"", None) {
            debug_assert!(self.get(id_of(key)).is_some(), "an ended session counts against a quota");
        }
    }
}
