//! What counts towards the usage of a prefix: the footprint of all rows that a client can pile up there, and delete.
//!
//! In Consul's key space, those are keys, the runs of jobs, and what folders keep (`folder/usage.rs`). The histories do
//! not count, because mere updates fill them. Neither do sessions and leases, which have no prefix
//! (`token_share.rs`).

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Add;

use super::{KeySpace, subtree};
use crate::state::table::{KeySelection, Table, TableRow};
use crate::state::{Key, State};

/// The fewest and the most children that each table proposes for a list of the largest. The sum of several tables decides
/// the order, so each proposes more than a short list shows.
const MIN_CANDIDATES: usize = 256;
const MAX_CANDIDATES: usize = 10_000;

/// The size of the data under a prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PrefixUsage {
    /// Its memory, as the cluster's quota counts it.
    pub bytes: u64,
    /// The number of keys or nodes.
    pub keys: u64,
}

impl Add for PrefixUsage {
    type Output = PrefixUsage;

    fn add(self, other: PrefixUsage) -> PrefixUsage {
        PrefixUsage { bytes: self.bytes + other.bytes, keys: self.keys + other.keys }
    }
}

impl State {
    /// The usage of any prefix, whether it has a quota or not. The cost does not depend on the number of its keys.
    pub fn prefix_usage(&self, space: KeySpace, prefix: &[u8]) -> PrefixUsage {
        self.usage_of(space, KeySelection::Prefix(prefix))
    }

    /// The largest children of a prefix, largest first. A child is a key, or a longer prefix up to its next slash. In
    /// ZooKeeper's key space, it is a node with its subtree.
    ///
    /// The work depends only on `limit`. So among very many children, the list can lack one that has a tiny share of
    /// the whole. The usage of those in the list is exact.
    pub fn largest_prefixes(&self, space: KeySpace, under: &[u8], limit: usize) -> Vec<(Key, PrefixUsage)> {
        let count = limit.clamp(MIN_CANDIDATES, MAX_CANDIDATES);
        let candidates = match space {
            KeySpace::Consul => {
                let mut keys = largest_children(&self.kv.rows, under, count);
                keys.extend(largest_children(&self.job_runs, under, count));
                keys.extend(self.keys_in_largest_folders(under, count));
                keys
            }
            KeySpace::Etcd => largest_children(&self.etcd.rows, under, count),
            KeySpace::ZooKeeper => self.zookeeper.largest_children(subtree(under), count),
        };
        let children = BTreeSet::from_iter(candidates.iter().map(|key| match space {
            KeySpace::Consul | KeySpace::Etcd => child_of(under, key.as_bytes()),
            KeySpace::ZooKeeper => KeySelection::Prefix(key.as_bytes()),
        }));
        let mut largest =
            Vec::from_iter(children.into_iter().map(|it| (Key::from(it.name()), self.usage_of(space, it))));
        largest.sort_by(|(a, of_a), (b, of_b)| (Reverse(of_a.bytes), a).cmp(&(Reverse(of_b.bytes), b)));
        largest.truncate(limit);
        largest
    }

    /// At least the bytes under a prefix. Unlike the exact number, this visits no draft.
    pub(super) fn prefix_bytes_at_most(&self, space: KeySpace, prefix: &[u8]) -> u64 {
        match space {
            KeySpace::Consul => self.undrafted_usage(KeySelection::Prefix(prefix)).bytes + self.bytes_of_all_drafts(),
            KeySpace::Etcd | KeySpace::ZooKeeper => self.prefix_usage(space, prefix).bytes,
        }
    }

    fn usage_of(&self, space: KeySpace, keys: KeySelection<'_>) -> PrefixUsage {
        match space {
            KeySpace::Consul => self.undrafted_usage(keys) + PrefixUsage { bytes: self.draft_bytes(keys), keys: 0 },
            KeySpace::Etcd => self.etcd.rows.usage(keys),
            KeySpace::ZooKeeper => self.zookeeper.usage(subtree(keys.name())),
        }
    }

    /// The usage of Consul's keys without their drafts.
    fn undrafted_usage(&self, keys: KeySelection<'_>) -> PrefixUsage {
        let bytes = self.job_runs.usage(keys).bytes + self.version_and_rule_bytes(keys);
        self.kv.rows.usage(keys) + PrefixUsage { bytes, keys: 0 }
    }
}

/// A key from each of the largest children of a prefix.
fn largest_children<R: TableRow>(table: &Table<R>, under: &[u8], count: usize) -> Vec<Key> {
    table.largest_groups(under, b"/", count).into_iter().cloned().collect()
}

/// The child of the prefix `under` to which a key with that prefix belongs.
fn child_of<'a>(under: &[u8], key: &'a [u8]) -> KeySelection<'a> {
    match key.iter().skip(under.len()).position(|byte| *byte == b'/') {
        Some(slash) => KeySelection::Prefix(&key[..=under.len() + slash]),
        None => KeySelection::Exact(key),
    }
}
