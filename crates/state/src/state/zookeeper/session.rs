//! Sessions. The state has their timeouts, and only the leader knows when they were renewed.
//!
//! Each connection of a session has its own generation, and only the newest one can write. So a write whose outcome a
//! client has not learned is done before the client returns, or never (Z1).

use std::sync::Arc;
use std::time::Duration;

use quorate_base::probe;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{ZnodeTreeHeader, ZooKeeperOutcome, ZooKeeperTree, path};
use crate::codec::stored;
use crate::limits::{MAX_NAME, MAX_ZOOKEEPER_TIMEOUT};
use crate::state::index::OrdMap;
use crate::state::refusal::{Refusal, Result};
use crate::state::table::{Table, TableRow, id};
use crate::state::{CommandExecution, Key, LogTime, SessionQuota, WatchSubject};

/// The hash of no known password.
const NO_PASSWORD: [u8; 32] = [0xff; 32];

/// What a new connection says about its session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionHandshake {
    pub session: i64,
    /// The SHA-256 of the password.
    pub password: [u8; 32],
    pub timeout: Duration,
    /// The newest zxid that the client has seen.
    pub zxid: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZooKeeperSessionRow {
    pub id: i64,
    /// The number of its connections so far.
    generation: u64,
    pub timeout: Duration,
    password: [u8; 32],
    /// Whose quota it counts against.
    client: String,
}

stored!(ZooKeeperSessionRow, "ZooKeeper session", version 1);

impl TableRow for ZooKeeperSessionRow {
    const TABLE: u8 = id::ZOOKEEPER_SESSIONS;
}

impl ZooKeeperSessionRow {
    /// Names the session with its generation. Each has a lease of its own, because resuming can shorten the timeout.
    pub fn timer(&self) -> Uuid {
        Uuid::from_u64_pair(self.generation, self.id.cast_unsigned())
    }

    /// How long it lives after a renewal. A server serves requests for a sixth of the timeout without another one, and
    /// the whole timeout must follow the last of them (Z3).
    pub fn life(&self) -> Duration {
        self.timeout + self.timeout / 6
    }

    fn touch(&self, step: &mut CommandExecution<'_>) {
        step.touch(WatchSubject::ZooKeeperSession, Key::from(&self.timer().as_bytes()[..]));
    }
}

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct ZooKeeperSessionTable {
    pub rows: Table<ZooKeeperSessionRow>,
    /// The number of sessions of each client. Derived from the rows, not stored.
    counts: OrdMap<String, u32>,
}

impl ZooKeeperSessionTable {
    fn get(&self, id: i64) -> Option<&Arc<ZooKeeperSessionRow>> {
        self.rows.get(&id.to_be_bytes())
    }

    pub fn of_timer(&self, timer: Uuid) -> Option<&Arc<ZooKeeperSessionRow>> {
        self.get(timer.as_u64_pair().1.cast_signed()).filter(|session| session.timer() == timer)
    }

    pub fn load(&mut self, session: ZooKeeperSessionRow) {
        let client = session.client.clone();
        if self.rows.insert(Key::from(&session.id.to_be_bytes()[..]), session).is_none() {
            *self.counts.entry(client).or_default() += 1;
        }
    }

    fn remove(&mut self, session: &ZooKeeperSessionRow) {
        self.rows.remove(&session.id.to_be_bytes());
        match self.counts.get_mut(&session.client) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(self.counts.remove(&session.client)),
        }
    }
}

impl SessionHandshake {
    fn check(&self) -> Result<()> {
        match self.session != 0 && !self.timeout.is_zero() && self.timeout <= MAX_ZOOKEEPER_TIMEOUT {
            true => Ok(()),
            false => Err(Refusal::InvalidHandshake),
        }
    }
}

impl ZooKeeperTree {
    pub(super) fn open(
        &mut self,
        handshake: &SessionHandshake,
        quota: &SessionQuota,
        step: &mut CommandExecution<'_>,
    ) -> Result<ZooKeeperOutcome> {
        let SessionHandshake { session: id, password, timeout, zxid } = *handshake;
        handshake.check()?;
        if quota.client.len() > MAX_NAME || self.sessions.get(id).is_some() {
            return Err(Refusal::InvalidZooKeeperSession);
        }
        // The client has seen writes that this state lacks.
        if zxid > self.zxid() {
            return Ok(ZooKeeperOutcome::Expired);
        }
        if self.sessions.counts.get(&quota.client).unwrap_or(&0) >= &quota.sessions {
            return Ok(ZooKeeperOutcome::TooManySessions);
        }
        // The first session creates the system nodes and the header's row.
        self.nodes.initialize();
        self.set_head(self.head());
        Ok(self
            .connect(ZooKeeperSessionRow { id, generation: 1, timeout, password, client: quota.client.clone() }, step))
    }

    pub(super) fn resume(
        &mut self,
        handshake: &SessionHandshake,
        step: &mut CommandExecution<'_>,
    ) -> Result<ZooKeeperOutcome> {
        handshake.check()?;
        let is_known = |session: &&Arc<ZooKeeperSessionRow>| {
            session.password == handshake.password && handshake.zxid <= self.zxid()
        };
        let Some(old) = self.sessions.get(handshake.session).filter(is_known).cloned() else {
            return Ok(ZooKeeperOutcome::Expired);
        };
        probe!("a ZooKeeper session is resumed");
        old.touch(step);
        Ok(self.connect(
            ZooKeeperSessionRow { generation: old.generation + 1, timeout: handshake.timeout, ..(*old).clone() },
            step,
        ))
    }

    /// Replaces a session's password with one that nobody knows, so that it cannot be resumed and its lease runs out.
    pub(super) fn condemn(&mut self, timer: Uuid) -> ZooKeeperOutcome {
        let Some(session) = self.sessions.of_timer(timer) else { return ZooKeeperOutcome::Expired };
        let condemned = ZooKeeperSessionRow { password: NO_PASSWORD, ..ZooKeeperSessionRow::clone(session) };
        self.sessions.load(condemned);
        ZooKeeperOutcome::Done { zxid: self.zxid(), has_more: false }
    }

    /// Lets new sessions open at once. The present ones keep their nodes, but cannot be resumed, and count against no
    /// client's quota.
    pub(in crate::state) fn admit_only_new_sessions(&mut self) {
        for session in Vec::from_iter(self.sessions().map(|session| ZooKeeperSessionRow::clone(session))) {
            self.sessions.remove(&session);
            self.sessions.load(ZooKeeperSessionRow { password: NO_PASSWORD, client: String::new(), ..session });
        }
        self.set_head(ZnodeTreeHeader { closed_until: LogTime(0), ..self.head() });
    }

    fn connect(&mut self, session: ZooKeeperSessionRow, step: &mut CommandExecution<'_>) -> ZooKeeperOutcome {
        session.touch(step);
        self.sessions.load(session.clone());
        ZooKeeperOutcome::Connected(session)
    }

    /// Ends a session, and deletes its nodes in one write (Z3). Returns the zxid after that.
    pub(super) fn close(&mut self, session: &ZooKeeperSessionRow, step: &mut CommandExecution<'_>) -> u64 {
        self.sessions.remove(session);
        session.touch(step);
        let owned = Vec::from_iter(self.nodes.owned_by(session.id).map(path::of));
        probe!(!owned.is_empty(), "a ZooKeeper session ends with ephemeral nodes");
        self.write(step, |writer| writer.remove_all(owned.iter().map(String::as_str)));
        self.zxid()
    }
}

impl ZooKeeperTree {
    pub(in crate::state) fn assert_consistent(&self) {
        self.nodes.assert_consistent();
        self.sessions.counts.assert_counts(self.sessions.rows.prefix(b"", None).map(|(_, row)| row.client.clone()));
        for (owner, key) in self.nodes.ephemeral.iter() {
            debug_assert!(self.sessions.get(*owner).is_some(), "Z3: {key:?} outlives its session");
        }
    }
}
