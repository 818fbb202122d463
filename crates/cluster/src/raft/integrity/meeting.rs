//! Decides what a server does when it meets a fork of its cluster, the original of its own fork, or a cluster in which
//! its machine was a server.
//!
//! The handshake keeps the two clusters apart in any case. But clients can still reach both, and then a lock has two holders.
//! So the server stops for good where it is certain that the other cluster is the one that counts.

use uuid::Uuid;

use crate::rpc::supersedes;

/// This server has met a server of another cluster.
#[derive(Debug, Clone, Copy)]
pub(super) struct ForeignClusterMeeting {
    pub own_cluster: Uuid,
    pub other_cluster: Uuid,
    /// The other server has responded at the address that this cluster's membership has for it.
    pub is_at_member_address: bool,
    /// The state of this server has the other cluster among those from which it was copied.
    pub is_copy_of_other: bool,
    /// This server is the only member of its cluster.
    pub is_alone: bool,
    /// An administrator has declared this cluster the successor of its original.
    pub is_declared: bool,
    /// This cluster serves clients, but has no data of theirs.
    pub is_empty: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum ForeignClusterReaction {
    /// Refuses the other server, and goes on.
    Refuse,
    StopAsLost,
    StopAsCopy,
    AwaitRestore,
}

impl ForeignClusterMeeting {
    pub fn reaction(self) -> ForeignClusterReaction {
        // An operator has recovered a member in its place, and has left this server off the list. A drill or a stolen disk
        // can announce any other address.
        if supersedes(self.other_cluster, self.own_cluster) && self.is_at_member_address {
            return ForeignClusterReaction::StopAsLost;
        }
        // The original runs, and nobody has decided for this copy, by a declaration or by adding servers to it.
        if self.is_copy_of_other && self.is_alone && !self.is_declared {
            return ForeignClusterReaction::StopAsCopy;
        }
        // The first server has started with its usual command on a new disk, and would tell clients that nothing exists. Anybody
        // can claim to be a server, so this never concerns a cluster that clients use.
        if self.is_empty && self.is_alone {
            return ForeignClusterReaction::AwaitRestore;
        }
        ForeignClusterReaction::Refuse
    }
}

#[cfg(test)]
mod tests {
    use super::ForeignClusterReaction::*;
    use super::*;
    use crate::rpc::lineage::{copy_of, successor};
    use crate::world::Entropy;

    struct Always(u8);

    impl Entropy for Always {
        fn fill(&self, buffer: &mut [u8]) {
            buffer.fill(self.0);
        }
    }

    #[test]
    fn only_a_lost_server_and_a_lone_undeclared_copy_stop_and_an_empty_cluster_waits() {
        let (original, stranger) = (Uuid::from_u128(7 << 90), Uuid::from_u128(9 << 90));
        let (recovered, copy) = (successor(original, &Always(1)), copy_of(original, &Always(1)));
        let sibling = copy_of(original, &Always(2));
        // The two clusters, and then: at a member's address, alone, declared.
        for (name, own_cluster, other_cluster, [is_at_member_address, is_alone, is_declared], expected) in [
            ("a lost server meets the survivor", original, recovered, [true, false, false], StopAsLost),
            ("a server meets a drill", original, recovered, [false, false, false], Refuse),
            ("a server meets an old copy of a member", original, copy, [true, false, false], Refuse),
            ("a survivor meets a lost server", recovered, original, [true, true, false], Refuse),
            ("a copy meets its original", copy, original, [false, true, false], StopAsCopy),
            ("a declared copy does", copy, original, [false, true, true], Refuse),
            ("a copy with further servers does", copy, original, [false, false, false], Refuse),
            ("a copy meets a second one in a member's place", copy, sibling, [true, false, false], Refuse),
            ("a second copy meets the first", sibling, copy, [true, false, false], Refuse),
            ("a copy meets a copy of itself", copy, copy_of(copy, &Always(1)), [false, true, false], Refuse),
            ("a copy meets a stranger", copy, stranger, [true, true, false], Refuse),
        ] {
            let is_copy_of_other = own_cluster == copy && other_cluster == original;
            let meeting = ForeignClusterMeeting {
                own_cluster,
                other_cluster,
                is_copy_of_other,
                is_at_member_address,
                is_alone,
                is_declared,
                is_empty: false,
            };
            assert_eq!(meeting.reaction(), expected, "{name}");
            let if_empty = if expected == Refuse && is_alone { AwaitRestore } else { expected };
            assert_eq!(ForeignClusterMeeting { is_empty: true, ..meeting }.reaction(), if_empty, "{name}");
        }
    }
}
