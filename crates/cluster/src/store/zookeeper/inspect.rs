//! What monitoring sees of sessions and watches, without a session of its own.

use std::iter::{Peekable, successors};

use super::{Client, ZooKeeperStore};
use crate::acl::{Access, Resource};
use crate::error::Result;
use crate::state::State;
use crate::state::zookeeper::{Permission, path};

impl ZooKeeperStore {
    /// Whether a client may see the sessions and addresses of others. It needs no leader.
    pub fn may_inspect(&self, client: &Client) -> bool {
        let authorizer = self.authorized.authorizer_here(&client.caller);
        authorizer.is_ok_and(|authorizer| authorizer.demand(Resource::Operator, "", Access::Read).is_ok())
    }

    /// The ephemeral nodes of a session that the client could also find by listing their parents.
    ///
    /// # Errors
    /// This server has no tokens yet.
    pub fn visible_ephemerals(
        &self,
        client: &Client,
        state: &State,
        session: i64,
    ) -> Result<impl Iterator<Item = String>> {
        let rights = self.rights(&client.caller, state)?;
        let may_list = move |parent: &str| {
            let node = state.zookeeper().get(parent);
            rights.demand(parent.as_bytes(), Access::Read).is_ok()
                && node.is_some_and(|node| rights.is_listed(&node.acl, &client.credentials, Permission::Read))
        };
        Ok(state.zookeeper().ephemerals(session).filter(move |own| path::parent(own).is_some_and(&may_list)))
    }

    /// The number of connections to this server that have a watch.
    pub fn watching_connections(&self) -> usize {
        self.tables.iter().map(|table| table.watching_connections()).sum()
    }

    /// The number of different paths that they watch. It visits all of them.
    pub fn watched_paths(&self) -> usize {
        // Each table's paths are sorted, so merging them needs only a page of each.
        let mut tables = Vec::from_iter(self.tables.iter().map(|table| {
            let pages =
                successors(Some(table.paths_after(None)), |page| Some(table.paths_after(Some(page.last()?.clone()))));
            pages.flatten().peekable()
        }));
        let mut count = 0;
        while let Some(least) = tables.iter_mut().filter_map(Peekable::peek).min().cloned() {
            tables.iter_mut().for_each(|paths| drop(paths.next_if_eq(&least)));
            count += 1;
        }
        count
    }
}
