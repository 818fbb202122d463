//! The reads of a connection, and the watches that they set.

use std::sync::Arc;

use super::{Permissions, ZnodeWatchKinds};
use crate::acl::AccessLevel;
use crate::limits;
use crate::state::zookeeper::{
    Znode, ZnodeAcl, ZnodeChildren, ZnodeEvent, ZnodeEventKind, ZnodePermission, ZnodeStat, ZooKeeperCredentials,
    ZooKeeperErrorCode, ZooKeeperTree, path,
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ZnodeRead {
    pub query: ZnodeReadKind,
    pub path: String,
    /// Whether it sets a watch that fires once.
    pub watch: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ZnodeReadKind {
    Exists,
    Data,
    Children,
    Acl,
    Descendants,
    /// The session's own ephemeral nodes whose paths begin with a text.
    Ephemerals,
}

/// The response to a [`ZnodeReadKind`]. Only [`ZnodeReadResult::Paths`] takes memory of its own.
pub enum ZnodeReadResult {
    Stat(ZnodeStat),
    Data(Arc<Znode>),
    Children(ZnodeChildren, ZnodeStat),
    Acl(ZnodeAcl, ZnodeStat),
    Count(usize),
    Paths(Vec<String>),
}

/// The watches that a client had on its last connection.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ResumedWatches {
    /// It has all events up to this zxid.
    pub zxid: u64,
    pub data: Vec<String>,
    /// For nodes that did not exist.
    pub missing: Vec<String>,
    pub children: Vec<String>,
    pub persistent: Vec<String>,
    pub recursive: Vec<String>,
}

/// One connection's view of one state.
pub(super) struct ZnodeReader<'a> {
    pub namespace: &'a ZooKeeperTree,
    pub session: i64,
    pub permissions: Permissions,
    pub credentials: &'a ZooKeeperCredentials,
}

impl ZnodeReader<'_> {
    /// Serves one read, if the caller's token and the node's access list allow it.
    pub fn read(&self, read: &ZnodeRead) -> Result<ZnodeReadResult, ZooKeeperErrorCode> {
        const READ: &[ZnodePermission] = &[ZnodePermission::Read];
        let path = &read.path;
        Ok(match read.query {
            ZnodeReadKind::Exists => ZnodeReadResult::Stat(self.find_node(read, READ)?.stat()),
            ZnodeReadKind::Data => ZnodeReadResult::Data(self.find_node(read, READ)?.clone()),
            ZnodeReadKind::Children => {
                ZnodeReadResult::Children(self.namespace.children(path), self.find_node(read, READ)?.stat())
            }
            ZnodeReadKind::Descendants => {
                self.find_node(read, READ)?;
                ZnodeReadResult::Count(self.namespace.descendants(path))
            }
            ZnodeReadKind::Acl => {
                let node = self.find_node(read, &[ZnodePermission::Read, ZnodePermission::Admin])?;
                let is_admin = self.is_listed(&node.acl, ZnodePermission::Admin);
                let acl = if is_admin { node.acl.clone() } else { node.acl.redacted() };
                ZnodeReadResult::Acl(acl, node.stat())
            }
            ZnodeReadKind::Ephemerals => {
                let owned = self.namespace.ephemerals(self.session);
                ZnodeReadResult::Paths(owned.filter(|ephemeral| ephemeral.starts_with(path.trim())).collect())
            }
        })
    }

    /// The node of a read, if the token may read its path, and its access list grants one of the permissions.
    fn find_node(&self, read: &ZnodeRead, any_of: &[ZnodePermission]) -> Result<&Arc<Znode>, ZooKeeperErrorCode> {
        let path = &read.path;
        if let Err(denied) = self.permissions.demand(path.as_bytes(), AccessLevel::Read) {
            // A denied client may learn that the node is missing, unless it sets a watch for the creation: it would
            // wait for an event that it may not get.
            let awaits_creation = read.watch && read.query == ZnodeReadKind::Exists;
            if !awaits_creation && self.sees_absence(path) {
                return Err(ZooKeeperErrorCode::NoNode);
            }
            return Err(denied);
        }
        let node = self.namespace.get(path).ok_or(ZooKeeperErrorCode::NoNode)?;
        if !any_of.iter().any(|wanted| self.is_listed(&node.acl, *wanted)) {
            return Err(ZooKeeperErrorCode::NoAuth);
        }
        Ok(node)
    }

    /// Whether a node is missing, and the client may list the last node on the way to it. Then "no node" tells it nothing
    /// new. Clients rely on that response when they probe for other servers, as ClickHouse does below `/keeper`.
    fn sees_absence(&self, path: &str) -> bool {
        // From the root down, so that a long path costs no more than the depth of the tree.
        let mut parent = path::ROOT;
        for end in path.match_indices('/').map(|(at, _)| at).filter(|at| *at > 0).chain([path.len()]) {
            if self.namespace.get(&path[..end]).is_none() {
                return self.permissions.demand(parent.as_bytes(), AccessLevel::Read).is_ok()
                    && self.namespace.get(parent).is_some_and(|node| self.is_listed(&node.acl, ZnodePermission::Read));
            }
            parent = &path[..end];
        }
        false
    }

    pub fn may_hear(&self, event: &ZnodeEvent) -> bool {
        self.permissions.demand(event.path.as_bytes(), AccessLevel::Read).is_ok()
            && self.is_listed(&event.acl, ZnodePermission::Read)
    }

    fn is_listed(&self, acl: &ZnodeAcl, wanted: ZnodePermission) -> bool {
        self.permissions.is_listed(acl, self.credentials, wanted)
    }
}

impl ZnodeRead {
    /// The watch that this read sets, given its result. Only `Exists` sets one on a missing node.
    pub(super) fn watches(&self, result: &Result<ZnodeReadResult, ZooKeeperErrorCode>) -> Option<ZnodeWatchKinds> {
        match (self.query, result) {
            _ if !self.watch => None,
            (ZnodeReadKind::Exists, Ok(_) | Err(ZooKeeperErrorCode::NoNode)) | (ZnodeReadKind::Data, Ok(_)) => {
                Some(ZnodeWatchKinds::DATA)
            }
            (ZnodeReadKind::Children, Ok(_)) => Some(ZnodeWatchKinds::CHILDREN),
            _ => None,
        }
    }
}

impl ResumedWatches {
    /// Removes and returns the watches whose events the client may not read. For a persistent or recursive watch only
    /// the token counts, because an event that the node's access list hides does not use such a watch up.
    pub(super) fn take_unreadable(&mut self, reader: &ZnodeReader<'_>) -> ResumedWatches {
        let is_denied = |path: &mut String| reader.permissions.demand(path.as_bytes(), AccessLevel::Read).is_err();
        let is_unreadable = |path: &mut String| {
            is_denied(path)
                || reader.namespace.get(path).is_some_and(|node| !reader.is_listed(&node.acl, ZnodePermission::Read))
        };
        ResumedWatches {
            zxid: self.zxid,
            data: self.data.extract_if(.., is_unreadable).collect(),
            missing: self.missing.extract_if(.., is_unreadable).collect(),
            children: self.children.extract_if(.., is_unreadable).collect(),
            persistent: self.persistent.extract_if(.., is_denied).collect(),
            recursive: self.recursive.extract_if(.., is_denied).collect(),
        }
    }

    /// The memory that its watches take.
    pub(super) fn bytes(&self) -> usize {
        let paths =
            [&self.data, &self.missing, &self.children, &self.persistent, &self.recursive].into_iter().flatten();
        paths.map(|path| limits::ZOOKEEPER_WATCH_OVERHEAD + path.len()).sum()
    }

    /// Each watch with the event that it has missed, if it has. Persistent watches get no replay.
    ///
    /// Such an event has the zxid 0. A Stat does not tell when a node was deleted, and a client that resumed after a
    /// newer zxid would lose the events of its other watches.
    pub(super) fn missed<'a>(
        &'a self,
        namespace: &'a ZooKeeperTree,
    ) -> impl Iterator<Item = (&'a str, ZnodeWatchKinds, Option<ZnodeEvent>)> {
        let lists = [
            (&self.data, ResumedList::Data),
            (&self.missing, ResumedList::Missing),
            (&self.children, ResumedList::Children),
            (&self.persistent, ResumedList::Persistent),
            (&self.recursive, ResumedList::Recursive),
        ];
        lists.into_iter().flat_map(move |(paths, list)| {
            paths.iter().map(move |path| (path.as_str(), list.kinds(), self.missed_event(namespace, list, path)))
        })
    }

    /// The event that one watch has missed, judged by its node as it is now.
    fn missed_event(&self, namespace: &ZooKeeperTree, list: ResumedList, path: &str) -> Option<ZnodeEvent> {
        let node = namespace.get(path);
        // `mzxid` is the last change of the node's data, and `pzxid` that of its list of children.
        let kind = match (list, node) {
            (ResumedList::Data | ResumedList::Children, None) => ZnodeEventKind::Deleted,
            (ResumedList::Data, Some(node)) if node.mzxid > self.zxid => ZnodeEventKind::Changed,
            (ResumedList::Children, Some(node)) if node.pzxid > self.zxid => ZnodeEventKind::Children,
            (ResumedList::Missing, Some(_)) => ZnodeEventKind::Created,
            _ => return None,
        };
        let acl = node.map(|node| node.acl.clone()).unwrap_or_default();
        Some(ZnodeEvent { zxid: 0, kind, path: path.into(), acl })
    }
}

/// The list of [`ResumedWatches`] that a watch is in.
#[derive(Clone, Copy)]
enum ResumedList {
    Data,
    Missing,
    Children,
    Persistent,
    Recursive,
}

impl ResumedList {
    fn kinds(self) -> ZnodeWatchKinds {
        match self {
            ResumedList::Data | ResumedList::Missing => ZnodeWatchKinds::DATA,
            ResumedList::Children => ZnodeWatchKinds::CHILDREN,
            ResumedList::Persistent => ZnodeWatchKinds::PERSISTENT,
            ResumedList::Recursive => ZnodeWatchKinds::RECURSIVE,
        }
    }
}
