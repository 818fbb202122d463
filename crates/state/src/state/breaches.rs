//! Which sessions the writes of some commands may [revoke](super::revoked), without applying them.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::folder::KeyWrite;
use super::replica::ReplicatedDataset;
use super::semaphore::{list_of, prefix_of_list};
use super::{Command, Key, State};
use crate::limits::COUNTED_ROWS;

/// The writes of some commands that can take a lock or a slot from its holder.
#[derive(Debug, Clone, Default)]
pub(super) struct LockBreakingWrites {
    deleted: BTreeSet<Key>,
    /// The deleted prefixes. None begins with another.
    trees: BTreeSet<Key>,
    /// The lists of semaphores that are written.
    lists: BTreeSet<Key>,
    /// The locks that each session requests.
    requested: BTreeMap<Uuid, BTreeSet<Key>>,
    /// Whether keys can expire.
    expires: bool,
}

impl LockBreakingWrites {
    /// Notes the keys that a command may delete, write as a semaphore's list, or lock. `expires` says whether the
    /// command gives its key an expiry.
    pub fn add(&mut self, command: &Command, expires: bool) {
        match command {
            // Changes of folders leave locks alone.
            Command::Folder(_) => return,
            Command::Replica { dataset: ReplicatedDataset::Prefix(prefix), .. } => self.add_tree(prefix),
            Command::LockPass => self.expires = true,
            _ => {}
        }
        command.key_writes(&mut |write| match write {
            KeyWrite::Delete(key) => self.deleted.extend([key.clone()]),
            KeyWrite::Set(key, _) if expires => self.deleted.extend([key.clone()]),
            KeyWrite::Set(key, _) => self.lists.extend(prefix_of_list(key).map(|_| key.clone())),
            KeyWrite::DeleteTree(prefix) => self.add_tree(prefix),
            KeyWrite::Lock(key, session) => {
                self.lists.extend(prefix_of_list(key).map(|_| key.clone()));
                self.requested.entry(session).or_default().insert(key.clone());
            }
        });
    }

    /// Adds a deleted prefix, unless a shorter one covers it, and drops the longer ones that it covers.
    fn add_tree(&mut self, prefix: &Key) {
        if !self.is_in_tree(prefix) {
            let inner =
                self.trees.range::<Key, _>(prefix..).take_while(|tree| tree.as_bytes().starts_with(prefix.as_bytes()));
            for tree in Vec::from_iter(inner.cloned()) {
                self.trees.remove(&tree);
            }
            self.trees.insert(prefix.clone());
        }
    }

    /// Whether a deleted prefix covers the key. No prefix begins with another, so only the last one up to the key can.
    fn is_in_tree(&self, key: &Key) -> bool {
        self.trees.range::<Key, _>(..=key).next_back().is_some_and(|tree| key.as_bytes().starts_with(tree.as_bytes()))
    }

    /// Whether a session keeps all that it holds, or may get from these commands. A session with too many locks to
    /// look at counts as concerned by any deletion.
    pub fn spare(&self, state: &State, id: Uuid) -> bool {
        if !state.is_revocable(id) {
            return true;
        }
        let is_deleted =
            |key: &Key| self.deleted.contains(key) || self.is_in_tree(key) || (self.expires && state.has_expiry(key));
        // A list that is also a lock can be deleted with the session of its holder.
        let is_lock = |list: &Key| state.kv.holder(list).is_some() || state.queues.waited_for(list);
        let may_change = |list: Key| is_deleted(&list) || self.lists.contains(&list) || is_lock(&list);
        let of_session = state.kv.locks_of(id).chain(self.requested.get(&id).into_iter().flatten()).cloned();
        let mut locks = of_session.chain(state.queues.locks_awaited_by(id));
        // The session loses a lock if its key is deleted, and a slot if its semaphore's list changes.
        let is_concerned = |key: Key| is_deleted(&key) || list_of(&key, id).is_some_and(may_change);
        let breaks_nothing = self.deleted.is_empty() && self.trees.is_empty() && self.lists.is_empty() && !self.expires;
        // Locks beyond the first `COUNTED_ROWS` are not looked at, so they are safe only if no command can break any.
        !locks.by_ref().take(COUNTED_ROWS).any(is_concerned) && (breaks_nothing || locks.next().is_none())
    }
}
