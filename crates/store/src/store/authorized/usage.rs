//! What a caller may learn about quotas, and about the usage of prefixes.
//!
//! The name and the size of a prefix are data of its keys. So a caller sees a prefix only if it may read every key that
//! can be under it, and `operator` gives no such permission. Start with [`PrefixViewer::largest`].

use std::cmp::Reverse;

use super::{AccessError, AuthorizedStore, Caller};
use crate::acl::{AccessLevel, AclResource, Authorizer, FilteredByAclFlag, Permissions};
use crate::api::quota::KeySpace;
use crate::state::prefix_quota::{PrefixQuotaUsage, PrefixUsage};
use crate::state::zookeeper::{ZnodePermission, ZooKeeperCredentials};
use crate::state::{Key, State};
use crate::store::zookeeper;

/// Among so many of the largest children of a prefix, a caller who may read only a part of it finds its own.
const SEARCHED_CHILDREN: usize = 10_000;
/// The most prefixes whose children one request lists in one key space.
const SEARCHED_PREFIXES: usize = 32;

/// A key, or a longer prefix, with what it stores.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChildUsage {
    pub space: KeySpace,
    pub name: Key,
    pub usage: PrefixUsage,
    /// Its own quota, in bytes.
    pub limit: Option<u64>,
}

/// One state, as one caller may see it. It notes in the caller whether it has left something out.
#[derive(Clone)]
pub struct PrefixViewer {
    state: State,
    authorizer: Authorizer,
    /// After `auth enable`, etcd's users protect its keys on every port. `None` if they do not know the caller.
    etcd: Option<Permissions>,
    /// What the names of Consul's keys need: see `acl.enable_key_list_policy`.
    key_access: AccessLevel,
    filtered: FilteredByAclFlag,
}

impl AuthorizedStore {
    /// The prefixes of this state that the caller may see.
    ///
    /// # Errors
    /// The token is unknown, or lacks a permission that the caller needs.
    pub fn prefix_viewer(&self, caller: &Caller, state: &State) -> Result<PrefixViewer, AccessError> {
        let etcd = self.authorizer(&caller.clone().with_users(None), state).ok();
        Ok(PrefixViewer {
            state: state.clone(),
            authorizer: self.authorizer(caller, state)?,
            etcd: etcd.map(|authorizer| authorizer.permissions().clone()),
            key_access: if self.0.access.key_lists { AccessLevel::List } else { AccessLevel::Read },
            filtered: caller.filtered().clone(),
        })
    }
}

impl PrefixViewer {
    /// The bytes that the cluster stores, and its quota. They need `operator:read`.
    pub fn cluster_total(&self) -> Option<(u64, Option<u64>)> {
        let is_operator = self.authorizer.permissions().allows(AclResource::Operator, "", AccessLevel::Read);
        is_operator.then(|| (self.state.stored_bytes(), self.state.storage_quota()))
    }

    /// The quotas of a prefix and of the longer ones, by key space and prefix. It visits all quotas.
    pub fn quotas(&self, spaces: &[KeySpace], under: &[u8]) -> Vec<PrefixQuotaUsage> {
        let closed = Vec::from_iter(spaces.iter().copied().filter(|space| !self.shows_some(*space, under)));
        let mut quotas = Vec::new();
        for quota in self.state.prefix_quotas().filter(|quota| spaces.contains(&quota.space)) {
            let (space, prefix) = (quota.space, quota.prefix.as_bytes());
            // The flag must not tell a caller whether it has guessed the name of another team's prefix.
            let is_selected = closed.contains(&space) || space.covers(under, prefix);
            if is_selected && !closed.contains(&space) && self.shows_all(space, prefix) {
                quotas.push(quota);
            } else if is_selected {
                self.filtered.set(true);
            }
        }
        quotas
    }

    /// The largest children of a prefix, largest first. A child that the caller may read only in part is replaced by
    /// its own children, so a team finds its prefix at any depth.
    pub fn largest(&self, spaces: &[KeySpace], under: &[u8], limit: usize) -> Vec<ChildUsage> {
        let mut largest = Vec::from_iter(spaces.iter().flat_map(|space| self.children(*space, under, limit)));
        largest.sort_by_cached_key(|child| (Reverse(child.usage.bytes), child.space, child.name.clone()));
        largest.truncate(limit);
        largest
    }

    fn children(&self, space: KeySpace, under: &[u8], limit: usize) -> Vec<ChildUsage> {
        if !self.shows_some(space, under) {
            // As in `quotas`, the flag does not depend on what is under this prefix.
            if self.state.prefix_usage(space, b"").bytes > 0 {
                self.filtered.set(true);
            }
            return Vec::new();
        }
        let (mut children, mut parents) = (Vec::new(), vec![Key::from(under)]);
        for _ in 0..SEARCHED_PREFIXES {
            let Some(parent) = parents.pop() else { break };
            let parent = parent.as_bytes();
            if space == KeySpace::ZooKeeper && !self.may_list_znode(parent) {
                self.filtered.set(true);
                continue;
            }
            // One more than the limit, because etcd's `/` is replaced by its children.
            let count = if self.shows_all(space, parent) { limit + 1 } else { SEARCHED_CHILDREN };
            for (name, usage) in self.state.largest_prefixes(space, parent, count) {
                let bytes = name.as_bytes();
                let is_key = space != KeySpace::ZooKeeper && (bytes == parent || !bytes.ends_with(b"/"));
                // Most keys of etcd begin with a slash, so this child alone would say nothing.
                let is_root = space == KeySpace::Etcd && bytes == b"/";
                if is_key && self.shows_key(space, bytes) {
                    children.push(ChildUsage { space, name, usage, limit: None });
                } else if !is_key && !is_root && self.shows_all(space, bytes) {
                    children.push(ChildUsage { space, limit: self.state.prefix_quota(space, bytes), name, usage });
                } else if !is_key && self.shows_some(space, bytes) {
                    // A znode has data of its own, which the list of its children lacks.
                    if space == KeySpace::ZooKeeper {
                        self.filtered.set(true);
                    }
                    parents.push(name);
                } else {
                    self.filtered.set(true);
                }
            }
        }
        if !parents.is_empty() {
            self.filtered.set(true);
        }
        children
    }

    /// Whether the caller may read every key that can be under a prefix.
    pub fn shows_all(&self, space: KeySpace, prefix: &[u8]) -> bool {
        let Some((permissions, resource, access)) = self.requirement(space) else { return false };
        match (space, space.canonical(prefix)) {
            (KeySpace::ZooKeeper, path) if path != b"/" => {
                self.shows_key(space, path) && permissions.allows_all(resource, [path, b"/"].concat(), access)
            }
            (_, prefix) => permissions.allows_all(resource, prefix, access),
        }
    }

    fn shows_some(&self, space: KeySpace, prefix: &[u8]) -> bool {
        let Some((permissions, resource, access)) = self.requirement(space) else { return false };
        match (space, space.canonical(prefix)) {
            (KeySpace::ZooKeeper, path) if path != b"/" => {
                self.shows_key(space, path) || permissions.allows_some(resource, [path, b"/"].concat(), access)
            }
            (_, prefix) => permissions.allows_some(resource, prefix, access),
        }
    }

    fn shows_key(&self, space: KeySpace, key: &[u8]) -> bool {
        self.requirement(space).is_some_and(|(permissions, resource, access)| permissions.allows(resource, key, access))
    }

    fn requirement(&self, space: KeySpace) -> Option<(&Permissions, AclResource, AccessLevel)> {
        Some(match space {
            KeySpace::Consul => (self.authorizer.permissions(), AclResource::Key, self.key_access),
            KeySpace::Etcd => (self.etcd.as_ref()?, AclResource::EtcdKey, AccessLevel::Read),
            KeySpace::ZooKeeper => (self.authorizer.permissions(), AclResource::Znode, AccessLevel::Read),
        })
    }

    /// The access list of a znode guards the names of its children, and the caller has no identity of ZooKeeper. As in
    /// ZooKeeper's own quotas, it does not guard the size of a subtree.
    fn may_list_znode(&self, prefix: &[u8]) -> bool {
        let path = String::from_utf8_lossy(KeySpace::ZooKeeper.canonical(prefix));
        let permissions = zookeeper::Permissions::of(Some(&self.authorizer));
        let node = self.state.zookeeper().get(&path);
        node.is_none_or(|node| {
            permissions.is_listed(&node.acl, &ZooKeeperCredentials::default(), ZnodePermission::Read)
        })
    }
}
