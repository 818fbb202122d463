//! The changes of one node since a revision, with which an agent updates its copy of the node.
//!
//! A server keeps nothing for an agent. The tables know which rows are newer than a revision, and [`RecentRemovals`]
//! has the recent deletions. A deletion that it lacks leaves a row too many in the copy, which the counts of the delta
//! reveal.
//!
//! An agent reads all rows of its node instead if it has no copy yet, the node was deleted since the copy, the changes
//! exceed 256 KiB, a backup was restored, the server no longer remembers a deletion that the agent has missed, or
//! the agent's token may read only some services.

use serde::{Deserialize, Serialize};

use super::{Catalog, CheckRow, NodeRow, ServiceRow, count_on, inner_key, node_key};
use crate::state::Key;
use crate::state::index::OrdSet;
use crate::state::table::{Table, TableRow, encode};

/// Removals of instances and checks that a server remembers. An agent that has missed an older removal rereads its
/// whole node.
const CATALOG_REMOVALS: usize = 4096;

/// The ids of the last removed instances and checks. They are not stored, so servers differ in them.
#[derive(Debug, Clone, Default)]
pub(super) struct RecentRemovals {
    /// Node, revision and id.
    by_node: OrdSet<(Key, u64, Key)>,
    by_age: OrdSet<(u64, Key, Key)>,
}

impl RecentRemovals {
    pub fn record(&mut self, node: &str, id: &str, revision: u64) {
        let node = node_key(node);
        let id = Key::from(id);
        self.by_node.insert((node.clone(), revision, id.clone()));
        self.by_age.insert((revision, node, id));
        if self.by_age.len() > CATALOG_REMOVALS
            && let Some((revision, node, id)) = self.by_age.remove_min()
        {
            self.by_node.remove(&(node, revision, id));
        }
        debug_assert_eq!(self.by_node.len(), self.by_age.len(), "the indexes of the removals differ");
        debug_assert!(self.by_age.len() <= CATALOG_REMOVALS, "too many removals are remembered");
    }

    fn since(&self, node: Key, revision: u64) -> impl Iterator<Item = &Key> {
        let later = self.by_node.range((node.clone(), revision.saturating_add(1), Key::default())..);
        later.take_while(move |(owner, ..)| *owner == node).map(|(.., id)| id)
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct NodeDelta {
    /// `None` if it has not changed.
    node: Option<NodeRow>,
    services: TableDelta<ServiceRow>,
    checks: TableDelta<CheckRow>,
}

#[derive(Debug, Serialize, Deserialize)]
struct TableDelta<R> {
    written: Vec<R>,
    /// Ids that the node does not have in this table.
    absent: Vec<String>,
    /// The number of the node's rows.
    count: u64,
}

impl Catalog {
    /// `None` if the node has not existed since that revision, or if its changes have more than `max_bytes`.
    pub fn node_delta(&self, node: &str, since: u64, mut max_bytes: usize) -> Option<NodeDelta> {
        let row = self.node(node).filter(|row| row.create_index <= since)?;
        Some(NodeDelta {
            node: (row.modify_index > since).then(|| NodeRow::clone(row)),
            services: self.table_delta(&self.services, node, since, &mut max_bytes)?,
            checks: self.table_delta(&self.checks, node, since, &mut max_bytes)?,
        })
    }

    fn table_delta<R: TableRow + Clone>(
        &self,
        table: &Table<R>,
        node: &str,
        since: u64,
        bytes_left: &mut usize,
    ) -> Option<TableDelta<R>> {
        let mut delta = TableDelta { written: Vec::new(), absent: Vec::new(), count: count_on(table, node) as u64 };
        for (_, row) in table.newer(inner_key(node, "").as_bytes(), since) {
            *bytes_left = bytes_left.checked_sub(encode(&**row).len())?;
            delta.written.push(R::clone(row));
        }
        for id in self.removals.since(node_key(node), since).map(Key::to_string) {
            if table.get(inner_key(node, &id).as_bytes()).is_none() {
                *bytes_left = bytes_left.checked_sub(id.len())?;
                delta.absent.push(id);
            }
        }
        Some(delta)
    }

    /// Applies a delta to a copy that had all rows of the node at its revision. `None` if the delta lacks a deletion.
    pub fn with_node_delta(mut self, name: &str, NodeDelta { node, services, checks }: NodeDelta) -> Option<Catalog> {
        node.into_iter().for_each(|row| self.load_node(node_key(name), row));
        services.absent.iter().for_each(|id| drop(self.forget_service(&inner_key(name, id))));
        services.written.into_iter().for_each(|row| self.load_service(inner_key(name, &row.service.id), row));
        checks.absent.iter().for_each(|id| drop(self.forget_check(&inner_key(name, id))));
        checks.written.into_iter().for_each(|row| self.load_check(inner_key(name, &row.check.id), row));
        let counts = [count_on(&self.services, name) as u64, count_on(&self.checks, name) as u64];
        (self.node(name).is_some() && counts == [services.count, checks.count]).then_some(self)
    }

    /// The ids in lower case of a node's instances, and of its checks, that differ in an older catalog. It skips what both
    /// catalogs share.
    pub fn changed_ids(&self, older: &Catalog, node: &str) -> [Vec<String>; 2] {
        [changed_ids(&self.services, &older.services, node), changed_ids(&self.checks, &older.checks, node)]
    }
}

fn changed_ids<R: TableRow>(table: &Table<R>, older: &Table<R>, node: &str) -> Vec<String> {
    let prefix = inner_key(node, "");
    let mut ids = Vec::new();
    table.changes(older, &mut |key, _| {
        ids.extend(key.as_bytes().strip_prefix(prefix.as_bytes()).map(|id| String::from_utf8_lossy(id).into_owned()));
    });
    ids
}
