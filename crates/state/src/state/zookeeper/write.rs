//! The writes of a client, with ZooKeeper's errors in the order of its checks. Start at [`Batch`].

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::events::Events;
use super::nodes::Nodes;
use super::{Acl, Credentials, Data, Event, EventKind, Kind, Namespace, Outcome, Permission, Stat, Znode, path};
use crate::limits::{
    CONTAINER_RESERVE, EPHEMERALS_ABOVE_QUOTA, LOCK_VALUE_ABOVE_QUOTA, MAX_ENTRY, MAX_ZNODE_ACL, MAX_ZNODE_GRANTS,
};
use crate::state::footprint::{Collections, row_overhead};
use crate::state::formats::Semantics;
use crate::state::refusal::Refusal;
use crate::state::table::id;
use crate::state::{LogTime, Step};

/// Consecutive writes of one connection. Each has its own result and its own zxid.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// See [`Session::timer`](super::Session::timer).
    pub timer: Uuid,
    /// In milliseconds since 1970.
    pub time: u64,
    pub credentials: Credentials,
    pub requests: Vec<Request>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// All of these or none. Each sees those before it.
    Ops(Vec<Op>),
    /// Ends the session. Nothing can follow it.
    Close,
}

/// A version of -1 matches every version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Op {
    Create {
        path: String,
        data: Option<Bytes>,
        acl: Acl,
        mode: Mode,
        is_sequential: bool,
    },
    Delete {
        path: String,
        version: i32,
    },
    SetData {
        path: String,
        data: Option<Bytes>,
        version: i32,
    },
    SetAcl {
        path: String,
        acl: Acl,
        version: i32,
    },
    Check {
        path: String,
        version: i32,
    },
    /// An operation that the server has refused already. It fails in its turn.
    Refused(Code),
}

/// The [`Kind`] that a client asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    Persistent,
    Ephemeral,
    Container,
    /// In milliseconds.
    Ttl(u64),
}

/// ZooKeeper's errors, with their numbers. Add new ones at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Code {
    Marshalling = -5,
    Unimplemented = -6,
    BadArguments = -8,
    NoNode = -101,
    NoAuth = -102,
    BadVersion = -103,
    NoChildrenForEphemerals = -108,
    NodeExists = -110,
    NotEmpty = -111,
    InvalidAcl = -114,
    AuthFailed = -115,
    NoWatcher = -121,
    ReconfigDisabled = -123,
    QuotaExceeded = -125,
}

/// The result of a [`Request`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    /// The zxid after it.
    pub zxid: u64,
    pub result: Result<Vec<Applied>, Failure>,
}

/// The result of an [`Op`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Applied {
    Created(String, Stat),
    Changed(Stat),
    Done,
}

/// The first operation of a request that has failed. Nothing was changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    pub operation: u32,
    pub code: Code,
}

/// How full the cluster is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Space {
    Free,
    /// Only empty containers still fit, because the recipes for locks need them.
    Reserve,
    Full,
    /// The nodes have reached their ceiling, so not even an ephemeral one fits.
    Exhausted,
}

impl Space {
    pub fn of(bytes: u64, quota: u64) -> Space {
        match bytes.checked_sub(quota) {
            None => Space::Free,
            Some(above) if above < CONTAINER_RESERVE => Space::Reserve,
            Some(_) => Space::Full,
        }
    }

    /// Whether a node may be created, or become larger.
    fn admits(self, node: &Znode) -> Result<(), Code> {
        let is_small = || node.data_length() + node.acl.bytes() <= LOCK_VALUE_ABOVE_QUOTA;
        match (self, node.kind) {
            (Space::Free, _) => Ok(()),
            (Space::Reserve | Space::Full, Kind::Ephemeral(_)) | (Space::Reserve, Kind::Container) if is_small() => {
                Ok(())
            }
            _ => Err(Code::QuotaExceeded),
        }
    }
}

impl Batch {
    /// The most that it adds to the footprint of the nodes.
    pub(in crate::state) fn growth(&self) -> u64 {
        let length = |data: &Option<Bytes>| data.as_ref().map_or(0, Bytes::len) as u64;
        let growth = |op: &Op| match op {
            Op::Create { path, data, acl, .. } => {
                2 * row_overhead(id::ZNODES) + (path.len() + acl.bytes()) as u64 + length(data) + acl.overhead()
            }
            Op::SetData { data, .. } => length(data),
            Op::SetAcl { acl, .. } => acl.bytes() as u64 + acl.overhead(),
            _ => 0,
        };
        let of_request = |request: &Request| match request {
            Request::Ops(ops) => ops.iter().map(growth).sum(),
            Request::Close => 0,
        };
        self.requests.iter().map(of_request).sum()
    }
}

impl Op {
    pub fn path(&self) -> Option<&str> {
        match self {
            Op::Create { path, .. }
            | Op::Delete { path, .. }
            | Op::SetData { path, .. }
            | Op::SetAcl { path, .. }
            | Op::Check { path, .. } => Some(path),
            Op::Refused(_) => None,
        }
    }

    /// The most bytes of its encoded result.
    fn result_bytes(&self) -> usize {
        const STAT: usize = 100;
        match self {
            Op::Create { path, .. } => STAT + path.len(),
            Op::SetData { .. } | Op::SetAcl { .. } => STAT,
            Op::Delete { .. } | Op::Check { .. } | Op::Refused(_) => 4,
        }
    }
}

impl Namespace {
    pub(super) fn execute(
        &mut self,
        batch: &Batch,
        space: Space,
        semantics: Semantics,
        step: &mut Step<'_>,
    ) -> Result<Outcome, Refusal> {
        let writes = batch.requests.iter().map_while(|it| if let Request::Ops(ops) = it { Some(ops) } else { None });
        // The state stores the results for a repeat of the entry.
        if writes.clone().map(|ops| 24 + ops.iter().map(Op::result_bytes).sum::<usize>()).sum::<usize>() > MAX_ENTRY {
            return Err(Refusal::MultiResultsTooLarge);
        }
        let Some(session) = self.session(batch.timer).cloned() else { return Ok(Outcome::Expired) };
        let author =
            Author { session: session.id, credentials: &batch.credentials, time: batch.time, space, semantics };
        let mut written = self.write(step, |writer| Vec::from_iter(writes.map(|ops| writer.transact(&author, ops))));
        if written.len() < batch.requests.len() {
            written.push(Written { zxid: self.close(&session, step), result: Ok(Vec::new()) });
        }
        Ok(Outcome::Written(written))
    }
}

/// What all operations of a batch share.
struct Author<'a> {
    session: i64,
    credentials: &'a Credentials,
    time: u64,
    space: Space,
    semantics: Semantics,
}

impl Author<'_> {
    fn accepts(&self, path: &str) -> bool {
        path::is_valid_up_to(path, self.semantics.max_znode_path())
    }
}

/// Changes nodes, one write after the other.
pub(super) struct Writer<'a> {
    nodes: &'a mut Nodes,
    events: &'a mut Events,
    /// That of the write under way.
    zxid: u64,
    now: LogTime,
    /// What this write has done so far.
    pending: Vec<Event>,
    has_changed: bool,
}

impl<'a> Writer<'a> {
    /// Its first write follows `zxid`.
    pub fn new(nodes: &'a mut Nodes, events: &'a mut Events, zxid: u64, now: LogTime) -> Writer<'a> {
        Writer { nodes, events, zxid: zxid + 1, now, pending: Vec::new(), has_changed: false }
    }

    /// That of the last write.
    pub fn zxid(&self) -> u64 {
        self.zxid - 1
    }

    /// Deletes nodes without children, in one write.
    pub fn remove_all<'p>(&mut self, paths: impl IntoIterator<Item = &'p str>) {
        paths.into_iter().for_each(|path| self.remove(path));
        self.commit();
    }

    fn transact(&mut self, author: &Author<'_>, ops: &[Op]) -> Written {
        // One operation changes nothing before its last check.
        let before = (ops.len() > 1).then(|| self.nodes.clone());
        let apply = |(op, operation)| self.apply(author, op).map_err(|code| Failure { operation, code });
        let result: Result<Vec<Applied>, Failure> = ops.iter().zip(0..).map(apply).collect();
        if let (Err(_), Some(before)) = (&result, before) {
            (*self.nodes, self.pending, self.has_changed) = (before, Vec::new(), false);
        }
        self.commit();
        Written { zxid: self.zxid(), result }
    }

    /// Ends a write. It takes its zxid only if it has changed a node.
    pub fn commit(&mut self) {
        if std::mem::take(&mut self.has_changed) {
            self.events.extend(self.pending.drain(..), self.now);
            self.zxid += 1;
        }
    }

    fn apply(&mut self, author: &Author<'_>, op: &Op) -> Result<Applied, Code> {
        match op {
            Op::Create { path, data, acl, mode, is_sequential } => {
                let kind = match *mode {
                    Mode::Persistent => Kind::Persistent,
                    Mode::Ephemeral => Kind::Ephemeral(author.session),
                    Mode::Container => Kind::Container,
                    Mode::Ttl(millis) => self.ttl(millis),
                };
                self.create(
                    author,
                    path,
                    *is_sequential,
                    Znode { data: data.clone().map(Data::from), acl: acl.clone(), kind, ..Znode::default() },
                )
            }
            Op::Delete { path, version } => self.delete(author, path, *version),
            Op::SetData { path, data, version } => {
                let old = self.find(author, path, Permission::Write)?;
                let kind = if let Kind::Ttl { millis, .. } = old.kind { self.ttl(millis) } else { old.kind };
                let (data, version) = (data.clone().map(Data::from), next_version(old.version, *version)?);
                let new = Znode { data, version, kind, mzxid: self.zxid, mtime: author.time, ..Znode::clone(&old) };
                let changed = self.replace(author, path, &old, new)?;
                self.announce(EventKind::Changed, path, &old.acl);
                Ok(changed)
            }
            Op::SetAcl { path, acl, version } => {
                let old = self.find(author, path, Permission::Admin)?;
                let aversion = next_version(old.aversion, *version)?;
                self.events.charge(acl);
                self.replace(author, path, &old, Znode { acl: acl.clone(), aversion, ..Znode::clone(&old) })
            }
            Op::Check { path, version } => {
                next_version(self.find(author, path, Permission::Read)?.version, *version).map(|_| Applied::Done)
            }
            Op::Refused(code) => Err(*code),
        }
    }

    fn ttl(&self, millis: u64) -> Kind {
        Kind::Ttl { millis, until: self.now + Duration::from_millis(millis) }
    }

    fn find(&self, author: &Author<'_>, path: &str, wanted: Permission) -> Result<Arc<Znode>, Code> {
        let missing = || if author.accepts(path) { Code::NoNode } else { Code::BadArguments };
        let node = self.nodes.get(path).ok_or_else(missing)?;
        if node.acl.allows(author.credentials, wanted) { Ok(node.clone()) } else { Err(Code::NoAuth) }
    }

    fn create(&mut self, author: &Author<'_>, path: &str, is_sequential: bool, node: Znode) -> Result<Applied, Code> {
        let parent_path = path::parent(path).ok_or(Code::BadArguments)?;
        let parent = self.find(author, parent_path, Permission::Create)?;
        let path = if is_sequential { format!("{path}{:010}", parent.created) } else { path.into() };
        match () {
            () if !author.accepts(&path) => return Err(Code::BadArguments),
            () if self.nodes.get(&path).is_some() => return Err(Code::NodeExists),
            () if parent.owner().is_some() => return Err(Code::NoChildrenForEphemerals),
            // Nothing would enforce such a quota.
            () if parent_path == path::QUOTA => return Err(Code::Unimplemented),
            () if author.space != Space::Free && self.owns_many(&node) => return Err(Code::QuotaExceeded),
            () => check_size(&node, author.semantics.max_znode_data()).and(author.space.admits(&node))?,
        }
        // Equal lists share their memory.
        let acl = if node.acl == parent.acl { parent.acl.clone() } else { node.acl.clone() };
        let (zxid, time) = (self.zxid, author.time);
        let node = Znode { acl, czxid: zxid, mzxid: zxid, pzxid: zxid, ctime: time, mtime: time, ..node };
        let stat = node.stat();
        let (children, created) = (parent.children + 1, parent.created + 1);
        self.insert(&path, node, Znode { children, created, pzxid: zxid, ..Znode::clone(&parent) });
        Ok(Applied::Created(path, stat))
    }

    fn owns_many(&self, node: &Znode) -> bool {
        node.owner().is_some_and(|session| self.nodes.owned_by(session).nth(EPHEMERALS_ABOVE_QUOTA - 1).is_some())
    }

    /// Adds a node, and replaces the row of its parent.
    pub fn insert(&mut self, path: &str, node: Znode, parent: Znode) {
        self.events.charge(&node.acl);
        self.announce(EventKind::Created, path, &node.acl);
        self.nodes.set(path, Some(node));
        self.set_parent(path, parent);
    }

    fn delete(&mut self, author: &Author<'_>, path: &str, version: i32) -> Result<Applied, Code> {
        let parent = path::parent(path).filter(|_| author.accepts(path) && !path::SYSTEM.contains(&path));
        self.find(author, parent.ok_or(Code::BadArguments)?, Permission::Delete)?;
        let node = self.nodes.get(path).ok_or(Code::NoNode)?;
        next_version(node.version, version)?;
        if node.children > 0 {
            return Err(Code::NotEmpty);
        }
        self.remove(path);
        Ok(Applied::Done)
    }

    pub fn remove(&mut self, path: &str) {
        let rows = self.nodes.get(path).zip(path::parent(path).and_then(|parent| self.nodes.get(parent)));
        let Some((node, parent)) = rows.map(|(node, parent)| (node.clone(), Znode::clone(parent))) else { return };
        self.announce(EventKind::Deleted, path, &node.acl);
        self.nodes.set(path, None);
        self.set_parent(path, Znode { children: parent.children.saturating_sub(1), pzxid: self.zxid, ..parent });
    }

    fn set_parent(&mut self, child: &str, parent: Znode) {
        let path = path::parent(child).unwrap_or(path::ROOT);
        self.announce(EventKind::Children, path, &parent.acl);
        self.nodes.set(path, Some(parent));
    }

    fn replace(&mut self, author: &Author<'_>, path: &str, old: &Znode, new: Znode) -> Result<Applied, Code> {
        if path == path::CONFIG {
            return Err(Code::BadArguments);
        }
        check_size(&new, author.semantics.max_znode_data())?;
        if new.data_length() + new.acl.bytes() > old.data_length() + old.acl.bytes() {
            author.space.admits(&new)?;
        }
        let stat = new.stat();
        self.nodes.set(path, Some(new));
        self.has_changed = true;
        Ok(Applied::Changed(stat))
    }

    /// Replaces the row of an existing node.
    pub fn overwrite(&mut self, path: &str, node: Znode) {
        self.announce(EventKind::Changed, path, &node.acl);
        self.nodes.set(path, Some(node));
    }

    /// The same without an event, for a node whose data stay.
    pub fn amend(&mut self, path: &str, node: Znode) {
        self.nodes.set(path, Some(node));
        self.has_changed = true;
    }

    pub fn get(&self, path: &str) -> Option<&Arc<Znode>> {
        self.nodes.get(path)
    }

    fn announce(&mut self, kind: EventKind, path: &str, acl: &Acl) {
        self.has_changed = true;
        self.pending.push(Event { zxid: self.zxid, kind, path: path.into(), acl: acl.clone() });
    }
}

pub(super) fn check_size(node: &Znode, max_data: usize) -> Result<(), Code> {
    match () {
        () if node.data_length() > max_data => Err(Code::BadArguments),
        () if node.acl.bytes() > MAX_ZNODE_ACL || node.acl.grants().len() > MAX_ZNODE_GRANTS => Err(Code::InvalidAcl),
        () => Ok(()),
    }
}

/// The version after a change. It wraps around, and leaves out -1.
fn next_version(current: i32, expected: i32) -> Result<i32, Code> {
    match current.wrapping_add(1) {
        _ if expected != -1 && expected != current => Err(Code::BadVersion),
        -1 => Ok(0),
        next => Ok(next),
    }
}
