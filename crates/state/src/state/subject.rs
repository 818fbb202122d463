//! Subjects: kinds of data that a change can concern, and the newest change of each.
//!
//! Keys have their own, finer indexes (`kv.rs`). Every other read responds with the index of its whole subject. This
//! index never goes back, even if rows are deleted (R4). So it can be higher than the newest change of the rows that
//! were read, but never lower. A read that waits wakes up only for rows that it looks at.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::digest::RowHash;

/// A change can concern several subjects. A change of a check is also a change of its service's instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum WatchSubject {
    /// By key.
    Kv,
    /// By id.
    Session,
    /// By name in lower case.
    Node,
    /// Nodes with their services, by name in lower case.
    NodeServices,
    /// Instances of services with their nodes and checks, by service, node and id. See [`super::catalog`].
    Service,
    /// By node and id.
    Check,
    Root,
    /// By key. A change of the holder or of the queue.
    Lock,
    /// Prepared queries, by id.
    Query,
    /// Tokens, policies and roles, by id.
    Acl,
    /// The first token that may do everything, by accessor.
    Bootstrap,
    /// The settings of autopilot.
    Autopilot,
    /// Coordinates of nodes, by name in lower case.
    Coordinate,
    /// Changes that can take permissions away, by the id of the token, policy or role. The rules of folders count, too,
    /// by `rule:` and their prefix. The empty key concerns everybody.
    Revoked,
    /// Config entries, by [`key`](super::config::key).
    Config,
    /// The keys of etcd's API, by key.
    Etcd,
    /// Its leases, by their [timer](super::etcd::EtcdLease::timer).
    EtcdLease,
    /// Rules and drafts, by prefix. A change also concerns the longer prefixes.
    Folder,
    /// The reports of hosts, by prefix. A change also concerns the waits for longer prefixes.
    Report,
    /// The nodes of ZooKeeper's protocol, all with the empty key. Their events say which have changed.
    Znode,
    /// Its sessions, by their [timer](super::zookeeper::ZooKeeperSessionRow::timer).
    ZooKeeperSession,
    /// The deletion of many keys, by their prefix. It is a change of [`WatchSubject::Kv`] for each key with this
    /// prefix.
    KvTree,
    // The following subjects only select the reads to wake. Each has the index of its `parent`, and is never stored.
    /// Checks that do not pass, or did not before the change, by [status](super::catalog::CheckStatus::watch_key).
    FailingCheck,
    /// The set of the names and tags of all services, with the empty key.
    ServiceNames,
    /// Sessions, by the name of their node in lower case.
    NodeSessions,
    /// Intentions, by destination in lower case.
    Intention,
}

impl WatchSubject {
    /// The subject whose index and whose waits a change of this one concerns.
    pub fn watched(self) -> WatchSubject {
        if self == WatchSubject::KvTree { WatchSubject::Kv } else { self }
    }

    /// The subject whose index this one has. Every change of this subject is also one of its parent.
    pub fn parent(self) -> WatchSubject {
        match self {
            WatchSubject::FailingCheck => WatchSubject::Check,
            WatchSubject::ServiceNames => WatchSubject::NodeServices,
            WatchSubject::NodeSessions => WatchSubject::Session,
            WatchSubject::Intention => WatchSubject::Config,
            stored => stored,
        }
    }
}

/// All subjects with an index. The position in this list is the number of the subject in stored data, so add new ones at
/// the end.
const ALL: [WatchSubject; 21] = [
    WatchSubject::Kv,
    WatchSubject::Session,
    WatchSubject::Node,
    WatchSubject::NodeServices,
    WatchSubject::Service,
    WatchSubject::Check,
    WatchSubject::Root,
    WatchSubject::Lock,
    WatchSubject::Query,
    WatchSubject::Acl,
    WatchSubject::Bootstrap,
    WatchSubject::Autopilot,
    WatchSubject::Coordinate,
    WatchSubject::Revoked,
    WatchSubject::Config,
    WatchSubject::Etcd,
    WatchSubject::EtcdLease,
    WatchSubject::Folder,
    WatchSubject::Report,
    WatchSubject::Znode,
    WatchSubject::ZooKeeperSession,
];

/// The number of subjects in the first version. Every digest contains them.
const FIRST: usize = 8;
/// The number of subjects in format 7. Every header contains them.
const SEVENTH: u8 = 14;

/// The newest change of each subject, or 0.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "BTreeMap<u8, u64>", into = "BTreeMap<u8, u64>")]
pub(super) struct SubjectIndexes([u64; ALL.len()]);

impl SubjectIndexes {
    /// All subjects have changed at this revision.
    pub fn all(revision: u64) -> SubjectIndexes {
        SubjectIndexes([revision; ALL.len()])
    }

    pub fn of(&self, subject: WatchSubject) -> u64 {
        self.0[subject.watched().parent() as usize]
    }

    pub fn raise(&mut self, subject: WatchSubject, revision: u64) {
        self.0[subject.watched().parent() as usize] = revision;
    }

    pub fn fields(&self, hash: &mut RowHash) {
        let (first, later) = self.0.split_at(FIRST);
        first.iter().for_each(|index| hash.number(*index));
        // Later subjects count only after their first change. So states without such a change keep their old digests.
        for (number, index) in (0..).zip(later).filter(|(_, index)| **index > 0) {
            hash.number(number);
            hash.number(*index);
        }
    }
}

impl From<BTreeMap<u8, u64>> for SubjectIndexes {
    fn from(stored: BTreeMap<u8, u64>) -> Self {
        let mut indexes = SubjectIndexes::default();
        for (number, index) in stored {
            if let Some(known) = indexes.0.get_mut(usize::from(number)) {
                *known = index;
            }
        }
        indexes
    }
}

impl From<SubjectIndexes> for BTreeMap<u8, u64> {
    fn from(indexes: SubjectIndexes) -> Self {
        (0..).zip(indexes.0).filter(|(number, index)| *number < SEVENTH || *index > 0).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subjects_number_is_its_place_in_the_list() {
        assert!(ALL.iter().enumerate().all(|(position, subject)| *subject as usize == position));
    }
}
