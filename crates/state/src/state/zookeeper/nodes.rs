//! The table of nodes, with its indexes.

use std::sync::Arc;

use bytes::Bytes;

use super::{Znode, ZnodeAcl, ZnodeAclEntry, ZnodePermission, path};
use crate::state::index::OrdSet;
use crate::state::prefix_quota::PrefixUsage;
use crate::state::table::{KeySelection, Table};
use crate::state::{Key, LogTime};

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct ZnodeTable {
    pub rows: Table<Znode>,
    /// The nodes of each session. Derived from the rows like `reapable`, not stored.
    pub ephemeral: OrdSet<(i64, Key)>,
    /// By [`Znode::due`].
    reapable: OrdSet<(LogTime, Key)>,
}

/// The children of a node at one moment. Taking it costs nothing, however many there are.
#[derive(Debug, Clone)]
pub struct ZnodeChildren {
    rows: Table<Znode>,
    prefix: Vec<u8>,
}

impl ZnodeChildren {
    /// Their names with their rows, in the order of the names, from the first one after a name on.
    pub fn after(&self, name: impl AsRef<[u8]>) -> impl Iterator<Item = (&[u8], &Arc<Znode>)> {
        let after = [&self.prefix, name.as_ref()].concat();
        let rows = self.rows.prefix(&self.prefix, Some(&after));
        rows.map(|(key, row)| (&key.as_bytes()[self.prefix.len()..], row))
    }
}

impl ZnodeTable {
    pub fn get(&self, path: &str) -> Option<&Arc<Znode>> {
        self.rows.get(path::key(path)?.as_bytes())
    }

    pub fn children(&self, path: &str) -> ZnodeChildren {
        ZnodeChildren { rows: self.rows.clone(), prefix: path::below(path, 0) }
    }

    pub fn descendants(&self, path: &str) -> usize {
        let from = |byte| self.rows.count_from(&path::below(path, byte));
        // The keys of children begin with the path and a zero byte, and those of deeper nodes with the path and a
        // slash. Each difference counts the keys with one of these prefixes.
        from(0) - from(1) + from(b'/') - from(b'/' + 1)
    }

    /// The usage of a node with all nodes below it. The cost does not depend on their number.
    pub fn usage(&self, path: &[u8]) -> PrefixUsage {
        if path == path::ROOT.as_bytes() {
            return self.rows.usage(KeySelection::Prefix(b""));
        }
        let Some(slash) = path.iter().rposition(|byte| *byte == b'/') else { return PrefixUsage::default() };
        let own = Key::joined(&[&path[..slash], b"\0", &path[slash + 1..]]);
        let (children, deeper) = (Key::joined(&[path, b"\0"]), Key::joined(&[path, b"/"]));
        self.rows.usage(KeySelection::Exact(own.as_bytes()))
            + self.rows.usage(KeySelection::Prefix(children.as_bytes()))
            + self.rows.usage(KeySelection::Prefix(deeper.as_bytes()))
    }

    /// The paths of the `count` largest children of a node, and of the `count` children with the most below them.
    pub fn largest_children(&self, path: &[u8], count: usize) -> Vec<Key> {
        let parent = path.strip_suffix(b"/").unwrap_or(path);
        let mut keys = self.rows.largest_groups(&[parent, b"\0"].concat(), b"", count);
        keys.extend(self.rows.largest_groups(&[parent, b"/"].concat(), b"/\0", count));
        let names = keys
            .into_iter()
            .filter_map(|key| key.as_bytes()[parent.len() + 1..].split(|it| b"/\0".contains(it)).next());
        names.map(|name| Key::joined(&[parent, b"/", name])).collect()
    }

    pub fn owned_by(&self, session: i64) -> impl Iterator<Item = &Key> {
        let from = self.ephemeral.range((session, Key::from(""))..);
        from.take_while(move |(owner, _)| *owner == session).map(|(_, key)| key)
    }

    pub fn due(&self, now: LogTime) -> impl Iterator<Item = &Key> {
        self.reapable.iter().take_while(move |(due, _)| *due <= now).map(|(_, key)| key)
    }

    /// Creates the nodes that always exist, with the Stats that they have in ZooKeeper.
    pub fn initialize(&mut self) {
        if self.rows.len() > 0 {
            return;
        }
        let node = |children| Znode { data: Some(Bytes::new().into()), children, ..Znode::default() };
        let read_only = ZnodeAcl::from(vec![ZnodeAclEntry::everybody(ZnodePermission::Read as i32)]);
        let rows = [node(1), node(2), Znode { acl: read_only, aversion: -1, ..node(0) }, node(0)];
        path::SYSTEM.into_iter().zip(rows).for_each(|(path, row)| self.set(path, Some(row)));
    }

    /// Writes or removes the row of a valid path.
    pub fn set(&mut self, path: &str, row: Option<Znode>) {
        self.load(path::key(path).expect("a valid path has a slash"), row);
    }

    pub fn load(&mut self, key: Key, row: Option<Znode>) {
        let indexed = |row: Option<&Znode>| (row.and_then(Znode::owner), row.and_then(Znode::due));
        let (owner, due) = indexed(row.as_ref());
        let old = match row {
            Some(row) => self.rows.insert(key.clone(), row),
            None => self.rows.remove(key.as_bytes()),
        };
        let (old_owner, old_due) = indexed(old.as_deref());
        reindex(&mut self.ephemeral, &key, old_owner, owner);
        reindex(&mut self.reapable, &key, old_due, due);
    }
}

fn reindex<T: Ord + Copy>(index: &mut OrdSet<(T, Key)>, key: &Key, old: Option<T>, new: Option<T>) {
    if old != new {
        old.into_iter().for_each(|old| drop(index.remove(&(old, key.clone()))));
        new.into_iter().for_each(|new| drop(index.insert((new, key.clone()))));
    }
}

impl ZnodeTable {
    pub(super) fn assert_consistent(&self) {
        self.ephemeral
            .assert_entries(self.rows.prefix(b"", None).filter_map(|(key, row)| Some((row.owner()?, key.clone()))));
        self.reapable
            .assert_entries(self.rows.prefix(b"", None).filter_map(|(key, row)| Some((row.due()?, key.clone()))));
        for (key, row) in self.rows.prefix(b"", None) {
            let path = path::of(key);
            let parent = path::parent(&path).and_then(|parent| self.get(parent));
            debug_assert!(parent.is_some_and(|parent| parent.owner().is_none()), "{path} has no lasting parent");
            debug_assert_eq!(
                row.children as usize,
                self.rows.count(&path::below(&path, 0)),
                "the children of {path} are miscounted"
            );
        }
    }
}
