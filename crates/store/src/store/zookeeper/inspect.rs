//! What monitoring sees of sessions and watches, without a session of its own.

use std::collections::BTreeSet;
use std::iter::{Peekable, from_fn, successors};

use super::{ZooKeeperCaller, ZooKeeperStore};
use crate::acl::{AccessLevel, AclResource};
use crate::error::Result;
use crate::state::zookeeper::{ZnodePermission, path};
use crate::state::{Key, State};

impl ZooKeeperStore {
    /// The paths that connections to this server watch, in order, each with their sessions.
    pub fn watches_by_path(&self) -> impl Iterator<Item = (Key, BTreeSet<i64>)> {
        self.merged_paths().map(move |path| {
            let sessions = self.tables.iter().flat_map(|table| table.sessions_of(&path)).collect();
            (path, sessions)
        })
    }

    /// The session of each connection that has a watch, with its paths.
    pub fn watches_by_session(&self) -> impl Iterator<Item = (i64, impl Iterator<Item = Key>)> {
        self.tables.iter().flat_map(|table| {
            let connections = successors(table.connection_after(0), move |(id, _)| table.connection_after(*id));
            connections.map(move |(id, session)| {
                (session, successors(table.path_after(id, None), move |last| table.path_after(id, Some(last))))
            })
        })
    }

    /// Whether a client may know of a path: it is valid, and the client may list the nearest ancestor that exists.
    pub fn may_see(&self, client: &ZooKeeperCaller, state: &State, path: &str) -> bool {
        let Ok(permissions) = self.permissions(&client.caller, state) else { return false };
        // A client can watch any text, of any length and with line breaks.
        if !path::is_valid(path) {
            return false;
        }
        // Each lookup copies its path, and a path can have thousands of ancestors. So the search is binary.
        let ancestors = Vec::from_iter(path.match_indices('/').map(|(slash, _)| &path[..slash.max(1)]));
        let existing = ancestors.partition_point(|ancestor| state.zookeeper().get(ancestor).is_some());
        let Some(nearest) = ancestors[..existing].last().copied() else { return false };
        let node = state.zookeeper().get(nearest);
        permissions.demand(nearest.as_bytes(), AccessLevel::Read).is_ok()
            && node.is_some_and(|node| permissions.is_listed(&node.acl, &client.credentials, ZnodePermission::Read))
    }
}

impl ZooKeeperStore {
    /// Whether a client may see the sessions and addresses of others. It needs no leader.
    pub fn may_inspect(&self, client: &ZooKeeperCaller) -> bool {
        let authorizer = self.authorized.local_authorizer(&client.caller);
        authorizer.is_ok_and(|authorizer| authorizer.demand(AclResource::Operator, "", AccessLevel::Read).is_ok())
    }

    /// The ephemeral nodes of a session that the client could also find by listing their parents.
    ///
    /// # Errors
    /// This server has no tokens yet.
    pub fn visible_ephemerals(
        &self,
        client: &ZooKeeperCaller,
        state: &State,
        session: i64,
    ) -> Result<impl Iterator<Item = String>> {
        let permissions = self.permissions(&client.caller, state)?;
        let may_list = move |parent: &str| {
            let node = state.zookeeper().get(parent);
            permissions.demand(parent.as_bytes(), AccessLevel::Read).is_ok()
                && node.is_some_and(|node| permissions.is_listed(&node.acl, &client.credentials, ZnodePermission::Read))
        };
        Ok(state
            .zookeeper()
            .ephemerals(session)
            .filter(move |ephemeral| path::parent(ephemeral).is_some_and(&may_list)))
    }

    /// The number of connections to this server that have a watch.
    pub fn watching_connections(&self) -> usize {
        self.tables.iter().map(|table| table.watching_connections()).sum()
    }

    /// The number of different paths that they watch. It visits all of them.
    pub fn watched_paths(&self) -> usize {
        self.merged_paths().count()
    }

    fn merged_paths(&self) -> impl Iterator<Item = Key> {
        // Each table's paths are sorted, so merging them needs only a page of each.
        let mut tables = Vec::from_iter(self.tables.iter().map(|table| {
            let pages = successors(Some(table.paths_after(None)), move |page| {
                Some(table.paths_after(Some(page.last()?.clone())))
            });
            pages.flatten().peekable()
        }));
        // Yield the smallest next path, and take it from every table that has it.
        from_fn(move || {
            let min = tables.iter_mut().filter_map(Peekable::peek).min().cloned()?;
            tables.iter_mut().for_each(|paths| drop(paths.next_if_eq(&min)));
            Some(min)
        })
    }
}
