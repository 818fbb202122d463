//! The key space of ZooKeeper's protocol: a tree of nodes, and the sessions that own its ephemeral nodes (Z1 to Z3).
//!
//! It has its own counter, the zxid, which rises by one with each write that changes nodes. While nobody uses it, it has
//! no rows.
//!
//! A node is stored under its path, with a zero byte in place of the last slash: `/a/b` becomes `/a\0b`. A scan of the
//! prefix `/a\0` thus finds the children of `/a`, but not its grandchildren.
//!
//! No old versions of nodes are kept, because the protocol cannot read them. They would also be expensive: creating a
//! child changes its parent, so each new child would add a copy of the parent's data. The only history is a list of
//! recent watch events in memory.
//!
//! Start at [`ZooKeeperChange`]. `write.rs` has what a client can do to nodes, and `session.rs` who may do it.

mod acl;
mod events;
mod import;
mod migration;
mod node;
mod nodes;
pub mod path;
mod session;
pub(super) mod tables;
#[cfg(test)]
mod tests;
mod write;

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use self::events::RecentZnodeEvents;
use self::nodes::ZnodeTable;
use self::session::ZooKeeperSessionTable;
use self::write::{QuotaFullness, ZnodeWriter};
use super::digest::RowHash;
use super::formats::Semantics;
use super::lifecycle::RestoreContext;
use super::memory_plan::MemoryPlan;
use super::prefix_quota::PrefixUsage;
use super::table::{Table, TableRow, id};
use super::{CommandExecution, CommandReply, Key, LogTime, SessionQuota, State, WatchSubject};
use crate::codec::stored;
use crate::limits::{DUE_ZNODES, MAX_ZXID};
use crate::state::refusal::Result;

pub use acl::{ZnodeAcl, ZnodeAclEntry, ZnodePermission, ZooKeeperCredentials, ZooKeeperIdentity};
pub use events::{ZnodeEvent, ZnodeEventKind};
pub use import::ZnodeImport;
pub(super) use migration::check_migrated;
pub use node::{Znode, ZnodeData, ZnodeKind, ZnodeStat};
pub use nodes::ZnodeChildren;
pub use session::{SessionHandshake, ZooKeeperSessionRow};
pub use write::{
    CreateMode, FailedZnodeOp, ZnodeOp, ZnodeOpResult, ZnodeWriteBatch, ZnodeWriteRequest, ZnodeWriteResult,
    ZooKeeperErrorCode,
};

/// All changes of the key space. Add new ones at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ZooKeeperChange {
    /// Creates a session.
    Open(SessionHandshake, SessionQuota),
    /// Gives a session to a new connection. The writes of the earlier one do not count any more.
    Resume(SessionHandshake),
    Write(ZnodeWriteBatch),
    /// Ends a session whose lease has run out. It counts only in the term of the leader that decided it.
    Expire {
        timer: Uuid,
        term: u64,
    },
    /// Deletes empty containers, and nodes whose TTL is over.
    Reap,
    Import(ZnodeImport),
    /// Lets nobody resume the session with this timer, so that its lease runs out (G1.10).
    Condemn(Uuid),
}

/// The result of a [`ZooKeeperChange`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ZooKeeperOutcome {
    Connected(ZooKeeperSessionRow),
    /// The session does not exist, or belongs to another connection. Nothing was changed.
    Expired,
    /// No session can be opened yet, because clients may still rely on those from before a restore (G1.8).
    Delayed,
    TooManySessions,
    /// A result for each request of the batch.
    Written(Vec<ZnodeWriteResult>),
    /// The zxid after the change, and whether the same change would find more to do.
    Done {
        zxid: u64,
        has_more: bool,
    },
}

/// What belongs to no node and no session.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ZnodeTreeHeader {
    zxid: u64,
    /// The first moment at which a session can be opened.
    closed_until: LogTime,
}

stored!(ZnodeTreeHeader, "zxid", version 1);

impl TableRow for ZnodeTreeHeader {
    const TABLE: u8 = id::ZXID;

    fn fields(&self, hash: &mut RowHash) -> bool {
        [self.zxid, self.closed_until.0].into_iter().for_each(|number| hash.number(number));
        true
    }
}

/// The nodes and sessions. Cloning is O(1).
#[derive(Debug, Clone, Default)]
pub struct ZooKeeperTree {
    head: Table<ZnodeTreeHeader>,
    nodes: ZnodeTable,
    sessions: ZooKeeperSessionTable,
    events: RecentZnodeEvents,
}

/// The events belong to one server.
impl PartialEq for ZooKeeperTree {
    fn eq(&self, other: &Self) -> bool {
        (&self.head, &self.nodes, &self.sessions) == (&other.head, &other.nodes, &other.sessions)
    }
}

impl ZooKeeperTree {
    pub(super) fn relocate(&mut self, portion: super::relocation::RelocationPortion<'_>) {
        let copy = |data: &ZnodeData| super::relocation::copy(data).into();
        self.nodes.rows.relocate(portion, &|node| Some(Znode { data: node.data.as_ref().map(copy), ..node.clone() }));
    }

    /// The number of the last write that has changed nodes.
    pub fn zxid(&self) -> u64 {
        self.head().zxid
    }

    /// `None` also for the root, until the first session or import has created it.
    pub fn get(&self, path: &str) -> Option<&Arc<Znode>> {
        self.nodes.get(path)
    }

    pub fn children(&self, path: &str) -> ZnodeChildren {
        self.nodes.children(path)
    }

    /// The number of all nodes below a node. The cost does not depend on that number.
    pub fn descendants(&self, path: &str) -> usize {
        self.nodes.descendants(path)
    }

    /// See [`ZnodeTable::usage`].
    pub(super) fn usage(&self, path: &[u8]) -> PrefixUsage {
        self.nodes.usage(path)
    }

    /// See [`ZnodeTable::largest_children`].
    pub(super) fn largest_children(&self, path: &[u8], count: usize) -> Vec<Key> {
        self.nodes.largest_children(path, count)
    }

    /// The paths of the ephemeral nodes of a session.
    pub fn ephemerals(&self, session: i64) -> impl Iterator<Item = String> {
        self.nodes.owned_by(session).map(path::of)
    }

    /// The session with this [timer](ZooKeeperSessionRow::timer).
    pub fn session(&self, timer: Uuid) -> Option<&Arc<ZooKeeperSessionRow>> {
        self.sessions.of_timer(timer)
    }

    pub fn sessions(&self) -> impl Iterator<Item = &Arc<ZooKeeperSessionRow>> {
        self.sessions.rows.prefix(b"", None).map(|(_, session)| session)
    }

    pub(super) fn session_rows(&self) -> &Table<ZooKeeperSessionRow> {
        &self.sessions.rows
    }

    pub(super) fn ephemeral_index(&self) -> &super::index::OrdSet<(i64, super::Key)> {
        &self.nodes.ephemeral
    }

    /// The events of the writes after a zxid, in order. `None` if some of them are forgotten.
    pub fn events_after(&self, zxid: u64) -> Option<impl Iterator<Item = &ZnodeEvent>> {
        self.events_skipping(zxid, 0)
    }

    pub(super) fn events_skipping(&self, zxid: u64, skipped: usize) -> Option<impl Iterator<Item = &ZnodeEvent>> {
        self.events.after(zxid, skipped)
    }

    /// Whether [`ZooKeeperChange::Reap`] would delete a node at this time.
    pub fn is_reapable(&self, now: LogTime) -> bool {
        self.nodes.due(now).next().is_some()
    }

    /// Whether it has more than the nodes with which every ZooKeeper begins.
    pub(super) fn has_own_nodes(&self) -> bool {
        self.nodes.rows.len() > 0 && self.descendants(path::ROOT) > ZooKeeperTree::default().descendants(path::ROOT)
    }

    pub fn counts(&self) -> ZooKeeperCounts {
        let ZnodeTable { rows, ephemeral, .. } = &self.nodes;
        ZooKeeperCounts {
            nodes: rows.len(),
            ephemeral: ephemeral.len(),
            sessions: self.sessions.rows.len(),
            bytes: rows.bytes(),
        }
    }

    /// How long clients may rely on the sessions of this state, or on those that a restore has ended before.
    pub(super) fn reliance(&self, now: LogTime, semantics: Semantics) -> Duration {
        let closed = Duration::from_millis(self.head().closed_until.0.saturating_sub(now.0));
        let life = |session: &Arc<ZooKeeperSessionRow>| {
            if semantics.relies_on_zookeeper_session_life() { session.life() } else { session.timeout }
        };
        self.sessions().map(life).fold(closed, Duration::max)
    }

    fn head(&self) -> ZnodeTreeHeader {
        self.head.get(b"").map_or_else(ZnodeTreeHeader::default, |head| **head)
    }

    fn set_head(&mut self, head: ZnodeTreeHeader) {
        self.head.insert(Key::from(""), head);
    }

    /// Runs writes, and stores the zxid that they have reached.
    fn write<T>(&mut self, step: &mut CommandExecution<'_>, writes: impl FnOnce(&mut ZnodeWriter<'_>) -> T) -> T {
        let head = self.head();
        let mut writer = ZnodeWriter::new(&mut self.nodes, &mut self.events, head.zxid, step.time);
        let result = writes(&mut writer);
        let zxid = writer.zxid();
        if zxid != head.zxid {
            self.set_head(ZnodeTreeHeader { zxid, ..head });
            step.touch(WatchSubject::Znode, Key::from(""));
        }
        result
    }

    fn reap(&mut self, step: &mut CommandExecution<'_>) -> ZooKeeperOutcome {
        let due = Vec::from_iter(self.nodes.due(step.time).take(DUE_ZNODES).map(path::of));
        self.write(step, |writer| due.iter().for_each(|path| writer.remove_all([path.as_str()])));
        ZooKeeperOutcome::Done { zxid: self.zxid(), has_more: due.len() == DUE_ZNODES }
    }

    /// Continues above the zxids of both states, without the ephemeral nodes of the backup.
    fn restore_head(&mut self, at: &RestoreContext<'_>) {
        let (current, backup) = (&at.current.zookeeper, &at.backup.zookeeper);
        let zxid = (at.jump.beyond(current.zxid(), backup.zxid()) + 1).min(MAX_ZXID);
        let semantics = at.current.semantics();
        // No new session opens while a client may still rely on one of either state.
        let closed_until = at.now
            + current.reliance(at.current.log_time, semantics).max(backup.reliance(at.backup.log_time, semantics));
        self.load_without_ephemerals(ZnodeTreeHeader { zxid, closed_until }, at.now);
    }

    /// Removes all ephemeral nodes without a new zxid, and returns their number.
    pub(super) fn remove_ephemerals(&mut self, now: LogTime) -> usize {
        let count = self.nodes.ephemeral.len();
        if count > 0 {
            self.load_without_ephemerals(self.head(), now);
        }
        count
    }

    fn load_without_ephemerals(&mut self, head: ZnodeTreeHeader, now: LogTime) {
        let ephemeral = Vec::from_iter(self.nodes.ephemeral.iter().map(|(_, key)| path::of(key)));
        // The writer starts one below, so that the removal gets the zxid of the head.
        ZnodeWriter::new(&mut self.nodes, &mut self.events, head.zxid.saturating_sub(1), now)
            .remove_all(ephemeral.iter().map(String::as_str));
        self.load_head(head);
    }

    fn load_head(&mut self, head: ZnodeTreeHeader) {
        self.events = RecentZnodeEvents::after_zxid(head.zxid);
        self.set_head(head);
    }
}

/// The size of the key space.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ZooKeeperCounts {
    pub nodes: usize,
    pub ephemeral: usize,
    pub sessions: usize,
    /// Of the nodes.
    pub bytes: u64,
}

impl State {
    /// The nodes and sessions of ZooKeeper's protocol.
    pub fn zookeeper(&self) -> &ZooKeeperTree {
        &self.zookeeper
    }

    /// Whether no session of ZooKeeper's protocol can be opened, because of a restore or a recovery (G1.8).
    pub fn delays_zookeeper(&self) -> bool {
        self.delays.all().max(Some(self.zookeeper.head().closed_until)) > Some(self.log_time)
    }

    /// The end of the delay that a restore has put on ZooKeeper's sessions alone. It may be over.
    pub(super) fn zookeeper_closed_until(&self) -> LogTime {
        self.zookeeper.head().closed_until
    }

    fn zookeeper_mut(&mut self) -> &mut ZooKeeperTree {
        Arc::make_mut(&mut self.zookeeper)
    }

    pub(super) fn change_zookeeper(
        &mut self,
        change: &ZooKeeperChange,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        let change = &*self.without_writes_to_copies(change)?;
        let is_delayed = self.delays_zookeeper();
        // How full the cluster is, which decides what the writes of a batch may still add.
        let space = match self
            .storage_quota()
            .map_or(QuotaFullness::Free, |quota| QuotaFullness::of(self.stored_bytes(), quota))
        {
            _ if matches!(change, ZooKeeperChange::Write(batch) if !self.has_capacity_for_data(batch.growth())) => {
                QuotaFullness::Exhausted
            }
            QuotaFullness::Full if self.tables_at_ceiling().iter().any(|table| table.id() == id::ZNODES) => {
                QuotaFullness::Exhausted
            }
            space => space,
        };
        let semantics = self.semantics();
        // Recent watch events may take half of the memory that is planned for clients.
        let event_memory = self.server_memory().map(|memory| MemoryPlan::of(memory).clients / 2);
        let namespace = Arc::make_mut(&mut self.zookeeper);
        namespace.events.memory = event_memory;
        Ok(CommandReply::ZooKeeper(match change {
            ZooKeeperChange::Open(..) if is_delayed => ZooKeeperOutcome::Delayed,
            ZooKeeperChange::Open(handshake, quota) => namespace.open(handshake, quota, step)?,
            ZooKeeperChange::Resume(handshake) => namespace.resume(handshake, step)?,
            ZooKeeperChange::Write(batch) => namespace.execute(batch, space, &self.prefix_quotas, semantics, step)?,
            ZooKeeperChange::Expire { timer, term } => match namespace.session(*timer).filter(|_| *term == step.term) {
                Some(session) => {
                    ZooKeeperOutcome::Done { zxid: namespace.close(&session.clone(), step), has_more: false }
                }
                None => ZooKeeperOutcome::Expired,
            },
            ZooKeeperChange::Condemn(timer) => namespace.condemn(*timer),
            ZooKeeperChange::Reap => namespace.reap(step),
            ZooKeeperChange::Import(import) => {
                return self.all_or_nothing(step, |state, step| import.apply(state, step));
            }
        }))
    }
}
