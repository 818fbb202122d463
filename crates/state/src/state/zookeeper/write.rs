//! The writes of a client, with ZooKeeper's errors in the order of its checks. Start at [`ZnodeWriteBatch`].

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::events::RecentZnodeEvents;
use super::nodes::ZnodeTable;
use super::{
    Znode, ZnodeAcl, ZnodeData, ZnodeEvent, ZnodeEventKind, ZnodeKind, ZnodePermission, ZnodeStat,
    ZooKeeperCredentials, ZooKeeperOutcome, ZooKeeperTree, path,
};
use crate::limits::{EPHEMERALS_ABOVE_QUOTA, LOCK_VALUE_ABOVE_QUOTA, MAX_ENTRY, MAX_ZNODE_ACL, MAX_ZNODE_GRANTS, MIB};
use crate::state::footprint::{CollectionFootprint, row_overhead};
use crate::state::formats::Semantics;
use crate::state::prefix_quota::{KeySpace, PrefixQuotaTable, ScopedQuota};
use crate::state::refusal::Refusal;
use crate::state::table::id;
use crate::state::{CommandExecution, LogTime};

/// Bytes above the quota in which containers can still be created.
const CONTAINER_RESERVE: u64 = 16 * MIB as u64;

/// Consecutive writes of one connection. Each has its own result and its own zxid.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZnodeWriteBatch {
    /// See [`ZooKeeperSessionRow::timer`](super::ZooKeeperSessionRow::timer).
    pub timer: Uuid,
    /// In milliseconds since 1970.
    pub time: u64,
    pub credentials: ZooKeeperCredentials,
    pub requests: Vec<ZnodeWriteRequest>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ZnodeWriteRequest {
    /// All of these or none. Each sees those before it.
    Ops(Vec<ZnodeOp>),
    /// Ends the session. Nothing can follow it.
    Close,
}

/// A version of -1 matches every version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ZnodeOp {
    Create {
        path: String,
        data: Option<Bytes>,
        acl: ZnodeAcl,
        mode: CreateMode,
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
        acl: ZnodeAcl,
        version: i32,
    },
    Check {
        path: String,
        version: i32,
    },
    /// An operation that the server has refused already. It fails in its turn.
    Refused(ZooKeeperErrorCode),
}

/// The [`ZnodeKind`] that a client requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CreateMode {
    Persistent,
    Ephemeral,
    Container,
    /// In milliseconds.
    Ttl(u64),
}

/// ZooKeeper's errors, with their numbers. Add new ones at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ZooKeeperErrorCode {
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
    /// A write to a read-only server. It never enters the log.
    NotReadOnly = -119,
}

/// The result of a [`ZnodeWriteRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZnodeWriteResult {
    /// The zxid after it.
    pub zxid: u64,
    pub result: Result<Vec<ZnodeOpResult>, FailedZnodeOp>,
}

/// The result of a [`ZnodeOp`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ZnodeOpResult {
    Created(String, ZnodeStat),
    Changed(ZnodeStat),
    Done,
}

/// The first operation of a request that has failed. Nothing was changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedZnodeOp {
    pub operation: u32,
    pub code: ZooKeeperErrorCode,
}

/// How full the cluster or a subtree with a quota is. Later variants admit less.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum QuotaFullness {
    Free,
    /// Only empty containers still fit, because the recipes for locks need them.
    Reserve,
    Full,
    /// The nodes have reached their ceiling, so not even an ephemeral one fits.
    Exhausted,
}

impl QuotaFullness {
    pub fn of(bytes: u64, quota: u64) -> QuotaFullness {
        match bytes.checked_sub(quota) {
            None => QuotaFullness::Free,
            Some(above) if above < CONTAINER_RESERVE => QuotaFullness::Reserve,
            Some(_) => QuotaFullness::Full,
        }
    }

    /// Whether a node may be created, or become larger.
    fn admits(self, node: &Znode) -> Result<(), ZooKeeperErrorCode> {
        let is_small = || node.data_length() + node.acl.bytes() <= LOCK_VALUE_ABOVE_QUOTA;
        match (self, node.kind) {
            (QuotaFullness::Free, _) => Ok(()),
            (QuotaFullness::Reserve | QuotaFullness::Full, ZnodeKind::Ephemeral(_))
            | (QuotaFullness::Reserve, ZnodeKind::Container)
                if is_small() =>
            {
                Ok(())
            }
            _ => Err(ZooKeeperErrorCode::QuotaExceeded),
        }
    }
}

impl ZnodeWriteBatch {
    /// The most that it adds to the footprint of the nodes.
    pub(in crate::state) fn growth(&self) -> u64 {
        let length = |data: &Option<Bytes>| data.as_ref().map_or(0, Bytes::len) as u64;
        let growth = |op: &ZnodeOp| match op {
            ZnodeOp::Create { path, data, acl, .. } => {
                2 * row_overhead(id::ZNODES) + (path.len() + acl.bytes()) as u64 + length(data) + acl.overhead()
            }
            ZnodeOp::SetData { data, .. } => length(data),
            ZnodeOp::SetAcl { acl, .. } => acl.bytes() as u64 + acl.overhead(),
            _ => 0,
        };
        let of_request = |request: &ZnodeWriteRequest| match request {
            ZnodeWriteRequest::Ops(ops) => ops.iter().map(growth).sum(),
            ZnodeWriteRequest::Close => 0,
        };
        self.requests.iter().map(of_request).sum()
    }
}

impl ZnodeOp {
    pub fn path(&self) -> Option<&str> {
        match self {
            ZnodeOp::Create { path, .. }
            | ZnodeOp::Delete { path, .. }
            | ZnodeOp::SetData { path, .. }
            | ZnodeOp::SetAcl { path, .. }
            | ZnodeOp::Check { path, .. } => Some(path),
            ZnodeOp::Refused(_) => None,
        }
    }

    /// The most bytes of its encoded result.
    fn result_bytes(&self) -> usize {
        const STAT: usize = 100;
        match self {
            ZnodeOp::Create { path, .. } => STAT + path.len(),
            ZnodeOp::SetData { .. } | ZnodeOp::SetAcl { .. } => STAT,
            ZnodeOp::Delete { .. } | ZnodeOp::Check { .. } | ZnodeOp::Refused(_) => 4,
        }
    }
}

impl ZooKeeperTree {
    pub(super) fn execute(
        &mut self,
        batch: &ZnodeWriteBatch,
        space: QuotaFullness,
        quotas: &PrefixQuotaTable,
        semantics: Semantics,
        step: &mut CommandExecution<'_>,
    ) -> Result<ZooKeeperOutcome, Refusal> {
        // The requests up to a `Close`, after which nothing counts.
        let writes =
            batch.requests.iter().map_while(|it| if let ZnodeWriteRequest::Ops(ops) = it { Some(ops) } else { None });
        // The state stores the results for a repeat of the entry, so they must fit. 24 bytes stand for the zxid and the
        // framing of each request's result.
        if writes.clone().map(|ops| 24 + ops.iter().map(ZnodeOp::result_bytes).sum::<usize>()).sum::<usize>()
            > MAX_ENTRY
        {
            return Err(Refusal::MultiResultsTooLarge);
        }
        let Some(session) = self.session(batch.timer).cloned() else { return Ok(ZooKeeperOutcome::Expired) };
        let author = ZnodeWriteContext {
            session: session.id,
            credentials: &batch.credentials,
            time: batch.time,
            space,
            quotas,
            semantics,
        };
        let mut written = self.write(step, |writer| Vec::from_iter(writes.map(|ops| writer.transact(&author, ops))));
        // The batch has a `Close`.
        if written.len() < batch.requests.len() {
            written.push(ZnodeWriteResult { zxid: self.close(&session, step), result: Ok(Vec::new()) });
        }
        Ok(ZooKeeperOutcome::Written(written))
    }
}

/// What all operations of a batch share.
struct ZnodeWriteContext<'a> {
    session: i64,
    credentials: &'a ZooKeeperCredentials,
    time: u64,
    /// How full the cluster is.
    space: QuotaFullness,
    quotas: &'a PrefixQuotaTable,
    semantics: Semantics,
}

impl ZnodeWriteContext<'_> {
    fn accepts(&self, path: &str) -> bool {
        path::is_valid_up_to(path, self.semantics.max_znode_path())
    }
}

/// Changes nodes, one write after the other.
pub(super) struct ZnodeWriter<'a> {
    nodes: &'a mut ZnodeTable,
    events: &'a mut RecentZnodeEvents,
    /// That of the write under way.
    zxid: u64,
    now: LogTime,
    /// What this write has done so far.
    pending: Vec<ZnodeEvent>,
    has_changed: bool,
}

impl<'a> ZnodeWriter<'a> {
    /// A writer whose first write gets the zxid after `zxid`.
    pub fn new(
        nodes: &'a mut ZnodeTable,
        events: &'a mut RecentZnodeEvents,
        zxid: u64,
        now: LogTime,
    ) -> ZnodeWriter<'a> {
        ZnodeWriter { nodes, events, zxid: zxid + 1, now, pending: Vec::new(), has_changed: false }
    }

    /// The zxid of the last finished write.
    pub fn zxid(&self) -> u64 {
        self.zxid - 1
    }

    /// Deletes nodes without children, in one write.
    pub fn remove_all<'p>(&mut self, paths: impl IntoIterator<Item = &'p str>) {
        paths.into_iter().for_each(|path| self.remove(path));
        self.commit();
    }

    /// Executes the operations of one request, all or none.
    fn transact(&mut self, author: &ZnodeWriteContext<'_>, ops: &[ZnodeOp]) -> ZnodeWriteResult {
        // A single operation changes nothing before its last check, so only several need a copy to go back to.
        let before = (ops.len() > 1).then(|| self.nodes.clone());
        let apply = |(op, operation)| self.apply(author, op).map_err(|code| FailedZnodeOp { operation, code });
        let result: Result<Vec<ZnodeOpResult>, FailedZnodeOp> = ops.iter().zip(0..).map(apply).collect();
        if let (Err(_), Some(before)) = (&result, before) {
            (*self.nodes, self.pending, self.has_changed) = (before, Vec::new(), false);
        }
        self.commit();
        ZnodeWriteResult { zxid: self.zxid(), result }
    }

    /// Ends a write. It takes its zxid only if it has changed a node.
    pub fn commit(&mut self) {
        if std::mem::take(&mut self.has_changed) {
            self.events.extend(self.pending.drain(..), self.now);
            self.zxid += 1;
        }
    }

    fn apply(&mut self, author: &ZnodeWriteContext<'_>, op: &ZnodeOp) -> Result<ZnodeOpResult, ZooKeeperErrorCode> {
        match op {
            ZnodeOp::Create { path, data, acl, mode, is_sequential } => {
                let kind = match *mode {
                    CreateMode::Persistent => ZnodeKind::Persistent,
                    CreateMode::Ephemeral => ZnodeKind::Ephemeral(author.session),
                    CreateMode::Container => ZnodeKind::Container,
                    CreateMode::Ttl(millis) => self.ttl(millis),
                };
                self.create(
                    author,
                    path,
                    *is_sequential,
                    Znode { data: data.clone().map(ZnodeData::from), acl: acl.clone(), kind, ..Znode::default() },
                )
            }
            ZnodeOp::Delete { path, version } => self.delete(author, path, *version),
            ZnodeOp::SetData { path, data, version } => {
                let old = self.find(author, path, ZnodePermission::Write)?;
                let kind = if let ZnodeKind::Ttl { millis, .. } = old.kind { self.ttl(millis) } else { old.kind };
                let (data, version) = (data.clone().map(ZnodeData::from), next_version(old.version, *version)?);
                let new = Znode { data, version, kind, mzxid: self.zxid, mtime: author.time, ..Znode::clone(&old) };
                let changed = self.replace(author, path, &old, new)?;
                self.announce(ZnodeEventKind::Changed, path, &old.acl);
                Ok(changed)
            }
            ZnodeOp::SetAcl { path, acl, version } => {
                let old = self.find(author, path, ZnodePermission::Admin)?;
                let aversion = next_version(old.aversion, *version)?;
                self.events.charge(acl);
                self.replace(author, path, &old, Znode { acl: acl.clone(), aversion, ..Znode::clone(&old) })
            }
            ZnodeOp::Check { path, version } => {
                next_version(self.find(author, path, ZnodePermission::Read)?.version, *version)
                    .map(|_| ZnodeOpResult::Done)
            }
            ZnodeOp::Refused(code) => Err(*code),
        }
    }

    fn ttl(&self, millis: u64) -> ZnodeKind {
        ZnodeKind::Ttl { millis, until: self.now + Duration::from_millis(millis) }
    }

    fn find(
        &self,
        author: &ZnodeWriteContext<'_>,
        path: &str,
        wanted: ZnodePermission,
    ) -> Result<Arc<Znode>, ZooKeeperErrorCode> {
        let missing =
            || if author.accepts(path) { ZooKeeperErrorCode::NoNode } else { ZooKeeperErrorCode::BadArguments };
        let node = self.nodes.get(path).ok_or_else(missing)?;
        if node.acl.allows(author.credentials, wanted) { Ok(node.clone()) } else { Err(ZooKeeperErrorCode::NoAuth) }
    }

    fn create(
        &mut self,
        author: &ZnodeWriteContext<'_>,
        path: &str,
        is_sequential: bool,
        node: Znode,
    ) -> Result<ZnodeOpResult, ZooKeeperErrorCode> {
        let parent_path = path::parent(path).ok_or(ZooKeeperErrorCode::BadArguments)?;
        let parent = self.find(author, parent_path, ZnodePermission::Create)?;
        let path = if is_sequential { format!("{path}{:010}", parent.created) } else { path.into() };
        let space = self.fullness(author, &path);
        match () {
            () if !author.accepts(&path) => return Err(ZooKeeperErrorCode::BadArguments),
            () if self.nodes.get(&path).is_some() => return Err(ZooKeeperErrorCode::NodeExists),
            () if parent.owner().is_some() => return Err(ZooKeeperErrorCode::NoChildrenForEphemerals),
            // Nothing would enforce such a quota.
            () if parent_path == path::QUOTA => return Err(ZooKeeperErrorCode::Unimplemented),
            () if space != QuotaFullness::Free && self.owns_many(&node) => {
                return Err(ZooKeeperErrorCode::QuotaExceeded);
            }
            () => check_size(&node, author.semantics.max_znode_data()).and(space.admits(&node))?,
        }
        // Equal lists share their memory.
        let acl = if node.acl == parent.acl { parent.acl.clone() } else { node.acl.clone() };
        let (zxid, time) = (self.zxid, author.time);
        let node = Znode { acl, czxid: zxid, mzxid: zxid, pzxid: zxid, ctime: time, mtime: time, ..node };
        let stat = node.stat();
        let (children, created) = (parent.children + 1, parent.created + 1);
        self.insert(&path, node, Znode { children, created, pzxid: zxid, ..Znode::clone(&parent) });
        Ok(ZnodeOpResult::Created(path, stat))
    }

    /// The fullest of the cluster, and of the subtrees with a quota that have this path. It sees the earlier operations
    /// of the batch, so only one of them can exceed a quota.
    fn fullness(&self, author: &ZnodeWriteContext<'_>, path: &str) -> QuotaFullness {
        let mut fullest = author.space;
        author.quotas.visit_covering(KeySpace::ZooKeeper, path.as_bytes(), |ScopedQuota { prefix, quota, .. }| {
            fullest = fullest.max(match self.nodes.usage(prefix).bytes {
                bytes if bytes < quota.limit => QuotaFullness::Free,
                bytes if bytes < quota.ceiling => QuotaFullness::Reserve,
                _ => QuotaFullness::Exhausted,
            });
        });
        fullest
    }

    /// Whether the node is ephemeral, and its session already has as many such nodes as a full cluster allows.
    fn owns_many(&self, node: &Znode) -> bool {
        node.owner().is_some_and(|session| self.nodes.owned_by(session).nth(EPHEMERALS_ABOVE_QUOTA - 1).is_some())
    }

    /// Adds a node, and replaces the row of its parent.
    pub fn insert(&mut self, path: &str, node: Znode, parent: Znode) {
        self.events.charge(&node.acl);
        self.announce(ZnodeEventKind::Created, path, &node.acl);
        self.nodes.set(path, Some(node));
        self.set_parent(path, parent);
    }

    fn delete(
        &mut self,
        author: &ZnodeWriteContext<'_>,
        path: &str,
        version: i32,
    ) -> Result<ZnodeOpResult, ZooKeeperErrorCode> {
        let parent = path::parent(path).filter(|_| author.accepts(path) && !path::SYSTEM.contains(&path));
        self.find(author, parent.ok_or(ZooKeeperErrorCode::BadArguments)?, ZnodePermission::Delete)?;
        let node = self.nodes.get(path).ok_or(ZooKeeperErrorCode::NoNode)?;
        next_version(node.version, version)?;
        if node.children > 0 {
            return Err(ZooKeeperErrorCode::NotEmpty);
        }
        self.remove(path);
        Ok(ZnodeOpResult::Done)
    }

    pub fn remove(&mut self, path: &str) {
        let rows = self.nodes.get(path).zip(path::parent(path).and_then(|parent| self.nodes.get(parent)));
        let Some((node, parent)) = rows.map(|(node, parent)| (node.clone(), Znode::clone(parent))) else { return };
        self.announce(ZnodeEventKind::Deleted, path, &node.acl);
        self.nodes.set(path, None);
        self.set_parent(path, Znode { children: parent.children.saturating_sub(1), pzxid: self.zxid, ..parent });
    }

    fn set_parent(&mut self, child: &str, parent: Znode) {
        let path = path::parent(child).unwrap_or(path::ROOT);
        self.announce(ZnodeEventKind::Children, path, &parent.acl);
        self.nodes.set(path, Some(parent));
    }

    fn replace(
        &mut self,
        author: &ZnodeWriteContext<'_>,
        path: &str,
        old: &Znode,
        new: Znode,
    ) -> Result<ZnodeOpResult, ZooKeeperErrorCode> {
        if path == path::CONFIG {
            return Err(ZooKeeperErrorCode::BadArguments);
        }
        check_size(&new, author.semantics.max_znode_data())?;
        if new.data_length() + new.acl.bytes() > old.data_length() + old.acl.bytes() {
            self.fullness(author, path).admits(&new)?;
        }
        let stat = new.stat();
        self.nodes.set(path, Some(new));
        self.has_changed = true;
        Ok(ZnodeOpResult::Changed(stat))
    }

    /// Replaces the row of an existing node.
    pub fn overwrite(&mut self, path: &str, node: Znode) {
        self.announce(ZnodeEventKind::Changed, path, &node.acl);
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

    fn announce(&mut self, kind: ZnodeEventKind, path: &str, acl: &ZnodeAcl) {
        self.has_changed = true;
        self.pending.push(ZnodeEvent { zxid: self.zxid, kind, path: path.into(), acl: acl.clone() });
    }
}

pub(super) fn check_size(node: &Znode, max_data: usize) -> Result<(), ZooKeeperErrorCode> {
    match () {
        () if node.data_length() > max_data => Err(ZooKeeperErrorCode::BadArguments),
        () if node.acl.bytes() > MAX_ZNODE_ACL || node.acl.grants().len() > MAX_ZNODE_GRANTS => {
            Err(ZooKeeperErrorCode::InvalidAcl)
        }
        () => Ok(()),
    }
}

/// Checks the `expected` version, and returns the version after a change. An expected -1 matches any, so the count
/// skips -1 when it wraps around.
fn next_version(current: i32, expected: i32) -> Result<i32, ZooKeeperErrorCode> {
    match current.wrapping_add(1) {
        _ if expected != -1 && expected != current => Err(ZooKeeperErrorCode::BadVersion),
        -1 => Ok(0),
        next => Ok(next),
    }
}
