//! Writes the nodes of a [migration](crate::state::migration) with their Stats, and keeps clients from writing them.

use std::borrow::Cow;

use super::write::{ZnodeWriter, check_size};
use super::{
    Znode, ZnodeKind, ZnodeOp, ZnodeTreeHeader, ZnodeWriteRequest, ZooKeeperChange, ZooKeeperErrorCode, ZooKeeperTree,
    path,
};
use crate::limits::{MAX_IMPORTED_ZXID, MAX_MIGRATED_ZNODE};
use crate::state::formats::Semantics;
use crate::state::migration::{MigratedKeyOrZnode, MigrationProtocol, MigrationScope, MigrationTransaction};
use crate::state::refusal::{InvalidZnode, Refusal, Result};
use crate::state::{CommandExecution, Key, State, WatchSubject};

pub(in crate::state) fn check_migrated(name: &Key, node: &Znode, semantics: Semantics) -> Result<()> {
    let path = name.to_string();
    let reason = match () {
        () if !path::is_valid_up_to(&path, semantics.max_znode_path()) => InvalidZnode::Path,
        () if check_size(node, MAX_MIGRATED_ZNODE).is_err() => InvalidZnode::TooLarge,
        () if node.created >= MAX_IMPORTED_ZXID => InvalidZnode::NewerThanZxid,
        () => return Ok(()),
    };
    Err(Refusal::ZnodeImport { path, reason })
}

impl ZooKeeperTree {
    /// A subtree in the order of its table: the root, its children, and the deeper nodes.
    pub(in crate::state) fn records(
        &self,
        root: &str,
        after: Option<&[u8]>,
    ) -> impl Iterator<Item = (Key, MigratedKeyOrZnode)> {
        let after = after.and_then(|name| path::key(&String::from_utf8_lossy(name)));
        let top = self.get(root).filter(|_| after.is_none()).map(|node| (root.to_owned(), node));
        let ranges =
            [0, b'/'].map(|byte| self.nodes.rows.prefix(&path::below(root, byte), after.as_ref().map(Key::as_bytes)));
        let below = ranges.into_iter().flatten().map(|(key, node)| (path::of(key), node));
        top.into_iter()
            .chain(below)
            .map(|(path, node)| (path.as_str().into(), MigratedKeyOrZnode::Node(Znode::clone(node))))
    }

    /// `original` gives the node that this cluster had at a path before the migration.
    pub(in crate::state) fn apply_migrated(
        &mut self,
        scope: &MigrationScope,
        transaction: &MigrationTransaction,
        original: &dyn Fn(&str) -> Option<Znode>,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        self.raise_zxid(transaction.position().saturating_sub(1), step);
        self.write(step, |writer| {
            for (name, record) in &transaction.updates {
                let path = name.to_string();
                match record {
                    Some(MigratedKeyOrZnode::Node(node)) => {
                        put(writer, scope, &path, node).map_err(|reason| Refusal::ZnodeImport { path, reason })?;
                    }
                    _ => match original(&path) {
                        Some(node) => put_back(writer, &path, &node),
                        None => delete(writer, scope, &path),
                    },
                }
            }
            writer.commit();
            Ok(())
        })
    }

    pub(in crate::state) fn put_back(&mut self, path: &str, original: &Znode, step: &mut CommandExecution<'_>) {
        self.write(step, |writer| {
            put_back(writer, path, original);
            writer.commit();
        });
    }

    /// Deletes a node that has no children, and that no client has changed since it was `created`.
    pub(in crate::state) fn remove_if_unused(&mut self, path: &str, created: &Znode, step: &mut CommandExecution<'_>) {
        let identity = |node: &Znode| (node.czxid, node.mzxid, node.aversion);
        if self.get(path).is_some_and(|node| node.children == 0 && identity(node) == identity(created)) {
            self.write(step, |writer| writer.remove_all([path]));
        }
    }

    pub(in crate::state) fn cut_over(&mut self, step: &mut CommandExecution<'_>) {
        self.raise_zxid(self.zxid() + 1, step);
    }

    pub(in crate::state) fn raise_zxid(&mut self, zxid: u64, step: &mut CommandExecution<'_>) {
        self.nodes.initialize();
        self.set_head(ZnodeTreeHeader { zxid: zxid.max(self.zxid()), ..self.head() });
        step.touch(WatchSubject::Znode, Key::default());
    }
}

fn put(writer: &mut ZnodeWriter<'_>, scope: &MigrationScope, path: &str, node: &Znode) -> Result<(), InvalidZnode> {
    let mut node = Znode { kind: ZnodeKind::Persistent, children: 0, ..node.clone() };
    let Some(old) = writer.get(path).cloned() else { return create(writer, scope, path, node) };
    if scope.is_below(path.as_bytes()) {
        return Ok(());
    }
    node.children = old.children;
    // Its children come from both clusters, and no sequence number may repeat.
    if scope.shares(path.as_bytes()) {
        node.created = node.created.max(old.created);
        node.pzxid = node.pzxid.max(old.pzxid);
    }
    if node.mzxid == old.mzxid {
        writer.amend(path, node)
    } else {
        writer.overwrite(path, node)
    }
    Ok(())
}

/// The counters of the children stay, because clients may have added some, and no sequence number may repeat.
fn put_back(writer: &mut ZnodeWriter<'_>, path: &str, original: &Znode) {
    let Some(copy) = writer.get(path).cloned() else { return };
    let node = Znode { children: copy.children, created: copy.created, pzxid: copy.pzxid, ..original.clone() };
    if (node.mzxid, &node.data) != (copy.mzxid, &copy.data) {
        writer.overwrite(path, node);
    } else if node != *copy {
        writer.amend(path, node);
    }
}

fn create(writer: &mut ZnodeWriter<'_>, scope: &MigrationScope, path: &str, node: Znode) -> Result<(), InvalidZnode> {
    let parent_path = path::parent(path).ok_or(InvalidZnode::Path)?;
    let mut parent = Znode::clone(writer.get(parent_path).ok_or(InvalidZnode::NoParent)?);
    if parent.owner().is_some() {
        return Err(InvalidZnode::EphemeralParent);
    }
    parent.children += 1;
    if !scope.covers(parent_path.as_bytes()) {
        parent.created += 1;
        parent.pzxid = writer.zxid() + 1;
    }
    writer.insert(path, node, parent);
    Ok(())
}

/// A node with children stays, because these are outside of the scope.
fn delete(writer: &mut ZnodeWriter<'_>, scope: &MigrationScope, path: &str) {
    let is_leaf = writer.get(path).is_some_and(|node| node.children == 0);
    let Some(parent_path) = path::parent(path).filter(|_| is_leaf) else { return };
    let copied_parent = writer.get(parent_path).filter(|_| scope.covers(parent_path.as_bytes())).cloned();
    writer.remove(path);
    // It keeps the `pzxid` of the source.
    if let Some(parent) = copied_parent {
        writer.amend(parent_path, Znode { children: parent.children.saturating_sub(1), ..Znode::clone(&parent) });
    }
}

impl State {
    /// The change, with each operation refused that would write to a copy. A refusal of the entry would end the connection.
    pub(super) fn without_writes_to_copies<'a>(&self, change: &'a ZooKeeperChange) -> Result<Cow<'a, ZooKeeperChange>> {
        let check =
            |path: &str| self.check_not_migrating(MigrationProtocol::ZooKeeper, |scope| scope.covers(path.as_bytes()));
        let is_refused = |op: &ZnodeOp| match op {
            ZnodeOp::Check { .. } => false,
            ZnodeOp::Create { path, is_sequential: true, .. } => {
                let parent = path::parent(path).and_then(|parent| self.zookeeper.get(parent));
                check(&format!("{path}{:010}", parent.map_or(0, |parent| parent.created))).is_err()
            }
            _ => op.path().is_some_and(|path| check(path).is_err()),
        };
        match change {
            ZooKeeperChange::Write(batch) if self.migrations(MigrationProtocol::ZooKeeper).next().is_some() => {
                let mut batch = batch.clone();
                for request in &mut batch.requests {
                    let ZnodeWriteRequest::Ops(ops) = request else { continue };
                    ops.iter_mut()
                        .filter(|op| is_refused(op))
                        .for_each(|op| *op = ZnodeOp::Refused(ZooKeeperErrorCode::NoAuth));
                }
                return Ok(Cow::Owned(ZooKeeperChange::Write(batch)));
            }
            ZooKeeperChange::Import(import) => import.nodes.iter().try_for_each(|(path, _)| check(path))?,
            _ => {}
        }
        Ok(Cow::Borrowed(change))
    }
}
