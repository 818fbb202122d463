//! A ZooKeeper as a source. It has no history, so the importer remembers each Stat, and reads the nodes that have changed.
//!
//! A recursive watch names them. But `setACL` has no event, nor has a node that the importer may not read. So a *sweep*
//! compares the Stats, a window with each poll. Without a watch, each poll sweeps them all.

mod connection;
mod session;
mod window;
mod write_back;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

use indicatif::ProgressBar;
use quorate_node::zookeeper::client::ReplyFrame;
use quorate_node::zookeeper::wire::{JuteReader, opcode};
use quorate_state::state::Key;
use quorate_state::state::migration::{MigratedKeyOrZnode, MigrationScope, MigrationTransaction};
use quorate_state::state::zookeeper::{Znode, ZnodeAcl, ZnodeAclEntry, ZnodeStat, ZooKeeperIdentity, path};

use self::session::{LOG_IN, ZooKeeperSourceSession};
use self::write_back::WriteBack;
use super::diff::RecordDiff;
use super::fatal;
use super::source::{ImportSource, RecordsByName, SourceChanges, SourceEndpoint, SourceSnapshot};
use crate::client::address::Address;
use crate::limits::ZOOKEEPER_IMPORT_WINDOW as WINDOW;
use crate::world::World;

/// The expected size of each name in a znode's list of children.
const ZOOKEEPER_IMPORT_NAME: usize = 256;

type RecordUpdates = Vec<(Key, Option<MigratedKeyOrZnode>)>;

pub struct ZooKeeperSource {
    session: ZooKeeperSourceSession,
    /// An ensemble has no id, so its servers stand for it.
    servers: BTreeSet<String>,
    scope: MigrationScope,
    has_watch: bool,
    has_snapshot: bool,
    /// The nodes as they were last read. Each but the root has its parent here.
    stats: BTreeMap<String, ZnodeStat>,
    ephemerals: BTreeSet<String>,
    /// The last path that was swept.
    cursor: String,
    /// How many nodes have not been swept since the zxid last changed.
    unswept: usize,
    write_back: WriteBack,
}

impl ImportSource for ZooKeeperSource {
    const RECORDS: &str = "nodes";
    const POSITION: &str = "zxid";
    const REPORTS_ALL_CHANGES: bool = false;

    fn show(position: u64) -> String {
        format!("{position:#x}")
    }

    async fn connect(
        world: &World,
        address: &Address,
        endpoint: &SourceEndpoint,
        follows: bool,
    ) -> anyhow::Result<Self> {
        let mut session = ZooKeeperSourceSession::open(world, address, &endpoint.logins).await?;
        let has_watch = follows && session.watch(&endpoint.scope.root).await;
        // A server that lacks recursive watches has closed the connection.
        if follows && !has_watch {
            session = ZooKeeperSourceSession::open(world, address, &endpoint.logins).await?;
        }
        Ok(ZooKeeperSource {
            session,
            servers: endpoint.addresses.iter().map(Address::to_string).collect(),
            scope: endpoint.scope.clone(),
            has_watch,
            has_snapshot: false,
            stats: BTreeMap::new(),
            ephemerals: BTreeSet::new(),
            cursor: String::new(),
            unswept: 0,
            write_back: WriteBack::new(endpoint),
        })
    }

    fn identity(&self) -> String {
        Vec::from_iter(self.servers.iter().map(String::as_str)).join(",")
    }

    async fn head(&mut self) -> anyhow::Result<u64> {
        self.session.sync().await
    }

    async fn snapshot(&mut self, bar: &ProgressBar) -> anyhow::Result<SourceSnapshot> {
        let position = self.head().await?;
        let root = self.scope.root.clone();
        self.forget(&root, &mut RecordUpdates::new());
        let mut updates = RecordUpdates::new();
        self.refresh(BTreeSet::from([root.clone()]), &mut updates, bar).await?;
        if self.stats.is_empty() {
            return Err(fatal(format!("the source has no node {root:?}. Check the path in the connect string")));
        }
        let mut records =
            RecordsByName::from_iter(updates.into_iter().filter_map(|(name, record)| Some((name, record?))));
        let warnings = warnings(&self.scope, &records);
        records.retain(|name, _| self.scope.covers(name.as_bytes()));
        // The copy also needs the nodes above the root: `/a` and `/a/b` for `/a/b/c`.
        let ancestors = Vec::from_iter(root.match_indices('/').skip(1).map(|(slash, _)| root[..slash].to_owned()));
        for (ancestor, znode) in ancestors.iter().zip(self.read_nodes(&ancestors).await?) {
            records.extend(znode.map(|(node, _)| (ancestor.as_str().into(), MigratedKeyOrZnode::Node(node))));
        }
        self.has_snapshot = true;
        Ok(SourceSnapshot { position, records, warnings })
    }

    async fn poll(&mut self, after: u64) -> anyhow::Result<Option<SourceChanges>> {
        if !self.has_snapshot {
            return Ok(None);
        }
        let position = self.head().await?;
        if position != after {
            self.unswept = self.stats.len();
        }
        let mut stale = std::mem::take(&mut self.session.changed);
        stale.extend(self.stats.is_empty().then(|| self.scope.root.clone()));
        self.sweep(&mut stale).await?;
        while !self.has_watch && self.unswept > 0 {
            self.sweep(&mut stale).await?;
        }
        let mut updates = RecordUpdates::new();
        self.refresh(stale, &mut updates, &ProgressBar::hidden()).await?;
        updates.retain(|(name, _)| self.scope.covers(name.as_bytes()));
        let written = updates.last().map(|(name, _)| name.clone());
        let transactions =
            Vec::from_iter(written.is_some().then_some(MigrationTransaction { revision: None, updates }));
        Ok(Some(SourceChanges { position, transactions, written }))
    }

    async fn find_outdated(&mut self, copy: &RecordsByName) -> anyhow::Result<Option<Key>> {
        for window in Vec::from_iter(nodes(copy)).chunks(WINDOW) {
            let sizes = Vec::from_iter(window.iter().map(|(path, node)| (path.as_str(), node.data_length())));
            for ((path, node), stat) in window.iter().zip(self.session.stats(&sizes).await?) {
                // A creation or a deletion shows in the parent.
                let Some(stat) = stat else { continue };
                if stat.aversion != node.aversion || stat.mzxid != node.mzxid || stat.pzxid > node.pzxid {
                    return Ok(Some(path.as_str().into()));
                }
            }
        }
        Ok(None)
    }

    fn ephemerals(&self) -> u64 {
        self.ephemerals.len() as u64
    }

    async fn write_back(&mut self, difference: &RecordDiff<'_>) -> anyhow::Result<()> {
        self.write_back.node(&mut self.session, difference).await.map_err(|error| self.write_back.explain(error))
    }

    async fn complete_write_back(&mut self, source: &RecordsByName, copy: &RecordsByName) -> anyhow::Result<()> {
        let ZooKeeperSource { session, write_back, .. } = self;
        for (path, node) in nodes(copy) {
            let before =
                if let Some(MigratedKeyOrZnode::Node(old)) = source.get(path.as_bytes()) { old.created } else { 0 };
            if before < node.created {
                write_back.sequence_number(session, &path, node.created).await.map_err(|it| write_back.explain(it))?;
            }
        }
        write_back.finish(session).await.map_err(|error| write_back.explain(error))
    }

    async fn close(self) {
        self.session.close().await;
    }
}

impl ZooKeeperSource {
    /// Reads nodes again, each after its parent, and the whole subtrees of new ones.
    async fn refresh(
        &mut self,
        mut stale: BTreeSet<String>,
        updates: &mut RecordUpdates,
        bar: &ProgressBar,
    ) -> anyhow::Result<()> {
        while !stale.is_empty() {
            let paths = std::iter::from_fn(|| stale.pop_first()).filter(|path| self.scope.contains(path.as_bytes()));
            let window = Vec::from_iter(paths.take(WINDOW));
            let nodes = self.read_nodes(&window).await?;
            let mut new_parents = Vec::new();
            for (path, znode) in window.into_iter().zip(nodes) {
                let has_parent = path == self.scope.root || path::parent(&path).is_some_and(|it| self.is_lasting(it));
                // An orphan is read again with its parent.
                let znode = znode.filter(|_| has_parent);
                let known = self.stats.get(&path).copied();
                // Another `czxid` means that the node is new, deleted or created again, so its known subtree is void.
                let is_replaced = known.map(|stat| stat.czxid) != znode.as_ref().map(|(_, stat)| stat.czxid);
                if is_replaced {
                    self.forget(&path, updates);
                }
                let Some((node, stat)) = znode.filter(|(_, stat)| known != Some(*stat)) else { continue };
                // Without a watch, nothing else tells of a child that is newer than the sweep.
                let may_lack_children = stat.children > 0 && (is_replaced || !self.has_watch);
                new_parents.extend(may_lack_children.then(|| (path.clone(), stat)));
                match stat.ephemeral_owner {
                    0 => updates.push((path.as_str().into(), Some(MigratedKeyOrZnode::Node(node)))),
                    _ => self.ephemerals.extend([path.clone()]),
                }
                self.stats.insert(path, stat);
            }
            stale.extend(self.unknown_children(&new_parents).await?);
            bar.set_length((self.stats.len() + stale.len()) as u64);
            bar.set_position(self.stats.len() as u64);
        }
        Ok(())
    }

    /// Compares the next window of Stats, and adds to the paths to read again.
    async fn sweep(&mut self, stale: &mut BTreeSet<String>) -> anyhow::Result<()> {
        self.unswept = self.unswept.min(self.stats.len());
        // Go on after the cursor, and wrap around to the first path.
        let around = self.stats.range::<String, _>((Excluded(&self.cursor), Unbounded)).chain(&self.stats);
        let window = Vec::from_iter(around.take(self.unswept.min(WINDOW)).map(|(path, stat)| (path.clone(), *stat)));
        self.unswept -= window.len();
        // A node that has changed can have any size by now.
        let size =
            |path: &str, known: &ZnodeStat| if stale.contains(path) { usize::MAX } else { known.data_length as usize };
        let sizes = Vec::from_iter(window.iter().map(|(path, known)| (path.as_str(), size(path, known))));
        let current = self.session.stats(&sizes).await?;
        let mut incomplete = Vec::new();
        for ((path, known), stat) in window.into_iter().zip(current) {
            let children = self.descendants(&path).filter(|child| path::parent(child) == Some(&path)).count();
            stale.extend((stat != Some(known)).then(|| path.clone()));
            incomplete.extend(stat.filter(|stat| stat.children as usize != children).map(|stat| (path.clone(), stat)));
            self.cursor = path;
        }
        stale.extend(self.unknown_children(&incomplete).await?);
        Ok(())
    }

    async fn unknown_children(&mut self, parents: &[(String, ZnodeStat)]) -> anyhow::Result<Vec<String>> {
        let size = |stat: &ZnodeStat| ZOOKEEPER_IMPORT_NAME.saturating_mul(stat.children as usize);
        let sizes = Vec::from_iter(parents.iter().map(|(path, stat)| (path.as_str(), size(stat))));
        let mut unknown = Vec::new();
        for ((parent, _), reply) in parents.iter().zip(self.session.read_all(opcode::GET_CHILDREN, &sizes).await?) {
            let Some(reply) = reply else { continue };
            let children = reply.fields().list(JuteReader::text)?.into_iter().map(|name| path::join(parent, &name));
            unknown.extend(children.filter(|child| !self.stats.contains_key(child)));
        }
        Ok(unknown)
    }

    /// Deletes a subtree, each node before its parent.
    fn forget(&mut self, root: &str, updates: &mut RecordUpdates) {
        let subtree = Vec::from_iter([root].into_iter().chain(self.descendants(root)).map(str::to_owned));
        for path in subtree.iter().rev() {
            if self.stats.remove(path).is_some() && !self.ephemerals.remove(path) {
                updates.push((path.as_str().into(), None));
            }
        }
    }

    fn descendants(&self, root: &str) -> impl Iterator<Item = &str> {
        let prefix = path::join(root, "");
        let following = self.stats.range::<String, _>((Excluded(prefix.clone()), Unbounded));
        following.map(|(path, _)| path.as_str()).take_while(move |path| path.starts_with(&prefix))
    }

    fn is_lasting(&self, path: &str) -> bool {
        self.stats.get(path).is_some_and(|stat| stat.ephemeral_owner == 0)
    }

    /// The access lists come first, because their Stats tell how large the data are.
    async fn read_nodes(&mut self, paths: &[String]) -> anyhow::Result<Vec<Option<(Znode, ZnodeStat)>>> {
        let mut sizes = Vec::from_iter(paths.iter().map(|path| (path.as_str(), 0)));
        let replies = self.session.read_all(opcode::GET_ACL, &sizes).await?;
        let mut lists = Vec::new();
        for ((path, size), reply) in sizes.iter_mut().zip(replies) {
            let list = reply.map(|reply| decode_acl(path, &reply)).transpose()?;
            *size = list.as_ref().map_or(0, |(_, stat)| stat.data_length as usize);
            lists.push(list);
        }
        let replies = self.session.read_all(opcode::GET_DATA, &sizes).await?;
        let both = lists.into_iter().zip(replies).map(|(list, reply)| list.zip(reply));
        both.map(|both| both.map_or(Ok(None), |((acl, stat), reply)| decode_node(acl, &stat, &reply))).collect()
    }
}

fn decode_acl(path: &str, reply: &ReplyFrame) -> anyhow::Result<(ZnodeAcl, ZnodeStat)> {
    let mut fields = reply.fields();
    let acl = fields.acl()?;
    let is_hidden = |ZnodeAclEntry { identity, .. }: &ZnodeAclEntry| {
        identity.scheme == ZooKeeperIdentity::DIGEST && identity.id.ends_with(":x")
    };
    if acl.grants().iter().any(is_hidden) {
        return Err(fatal(format!("the source hides the access list of {path:?}. {LOG_IN}")));
    }
    Ok((acl, fields.stat()?))
}

/// Joins data with an access list that was read `before`. `None` if the node of that list has been deleted since.
fn decode_node(acl: ZnodeAcl, before: &ZnodeStat, reply: &ReplyFrame) -> anyhow::Result<Option<(Znode, ZnodeStat)>> {
    let mut fields = reply.fields();
    let data = fields.data()?.map(Into::into);
    // Keep the list's older `aversion`. If the list has changed between the two replies, a later sweep notices that.
    let stat = ZnodeStat { aversion: before.aversion, ..fields.stat()? };
    let ZnodeStat { czxid, mzxid, pzxid, ctime, mtime, version, aversion, .. } = stat;
    let created = created(&stat);
    let node = Znode { data, acl, czxid, mzxid, pzxid, ctime, mtime, version, aversion, created, ..Znode::default() };
    Ok((czxid == before.czxid).then_some((node, stat)))
}

fn nodes(records: &RecordsByName) -> impl Iterator<Item = (String, &Znode)> {
    records.iter().filter_map(|(name, record)| match record {
        MigratedKeyOrZnode::Node(node) => Some((name.to_string(), node)),
        MigratedKeyOrZnode::Key { .. } => None,
    })
}

/// The next sequence number of a node, which is how many children were ever created. `cversion` is creations plus
/// deletions, and `children` is creations minus deletions, so their sum is twice that. `cversion` wraps around.
fn created(stat: &ZnodeStat) -> u64 {
    (stat.cversion.cast_unsigned().wrapping_add(stat.children) / 2).into()
}

fn warnings(scope: &MigrationScope, records: &RecordsByName) -> Vec<String> {
    let mut warnings = BTreeSet::new();
    for (name, record) in records {
        let MigratedKeyOrZnode::Node(Znode { acl, .. }) = record else { continue };
        let path = name.to_string();
        warnings.extend(write_back::leftover(&path, acl));
        if path::parent(&path) == Some(path::QUOTA) {
            warnings
                .insert(format!("the quotas below {} are left out. Only the whole cluster has one here", path::QUOTA));
        } else if !scope.covers(name.as_bytes()) && path != path::CONFIG && *acl != ZnodeAcl::default() {
            warnings.insert(format!("the access list of {path} is left out. Set it again with setAcl"));
        }
        for ZnodeAclEntry { identity: ZooKeeperIdentity { scheme, id }, .. } in acl.grants() {
            warnings.insert(match scheme.as_str() {
                "world" | ZooKeeperIdentity::IP | ZooKeeperIdentity::DIGEST | ZooKeeperIdentity::X509 => continue,
                ZooKeeperIdentity::SASL => {
                    format!("access lists name the SASL user {id:?}. It must be in zookeeper.users of the servers")
                }
                _ => format!(
                    "access lists have the scheme {scheme:?}, which no client can use here. Change them with setAcl"
                ),
            });
        }
    }
    warnings.into_iter().collect()
}
