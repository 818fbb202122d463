//! Cluster ids that tell which cluster is a *fork* of which, and the rule by which a host follows a fork.
//!
//! A fork has a new id, so the handshake keeps it apart from its original, and the refusal itself tells how the two are
//! related. The id of a recovered cluster differs from the old one only in its last 32 bits, which count up. Nobody has decided
//! that a copy replaces its original, so the id of a copy supersedes none: it keeps the first half, and names the original by
//! a checksum.

use uuid::Uuid;

use crate::world::Entropy;

/// The largest step from an id to its successor. The step is random, so that two recoveries of one cluster differ.
const STEP: u64 = 1 << 20;

/// The *lineage* of an id, which is its first 96 bits, and its *generation*, which is its last 32.
fn split(id: Uuid) -> (u128, u32) {
    (id.as_u128() >> 32, id.as_u128() as u32)
}

/// An id for a cluster that is recovered from this one.
pub fn successor(id: Uuid, entropy: &dyn Entropy) -> Uuid {
    let (lineage, generation) = split(id);
    Uuid::from_u128(lineage << 32 | u128::from(generation.wrapping_add(1 + entropy.below(STEP) as u32)))
}

/// Whether the cluster `new` was recovered from `old`, in one or more steps.
pub fn supersedes(new: Uuid, old: Uuid) -> bool {
    let (new, old) = (split(new), split(old));
    // The same lineage, and a later generation. The signed difference stays right when the generation wraps around.
    new.0 == old.0 && new.1.wrapping_sub(old.1).cast_signed() > 0
}

/// An id for the copy of a cluster's only server. It begins a lineage of its own, so it supersedes no other copy either.
pub fn copy_of(original: Uuid, entropy: &dyn Entropy) -> Uuid {
    // Flip at least one of the last 32 bits of the lineage. The first 64 bits stay, and mark the two as relatives.
    let lineage = split(original).0 ^ u128::from((entropy.u64() as u32).max(1));
    // In place of a generation, the copy has the checksum of the original's id.
    Uuid::from_u128(lineage << 32 | u128::from(crc32c::crc32c(original.as_bytes())))
}

/// Whether two ids can come from one cluster, by any number of copies and recoveries.
pub fn are_relatives(one: Uuid, other: Uuid) -> bool {
    one != other && one.as_u64_pair().0 == other.as_u64_pair().0
}

/// Whether the cluster `new` says that it has started from a copy of the only server of `old`. Anybody can make up an `old`
/// that fits, so a copy itself knows its original from its state.
fn is_copy_of(new: Uuid, old: Uuid) -> bool {
    are_relatives(new, old) && split(new).0 != split(old).0 && split(new).1 == crc32c::crc32c(old.as_bytes())
}

/// Whether `new` was recovered from `old`, or has started from a copy of the only server of `old`.
pub fn is_fork_of(new: Uuid, old: Uuid) -> bool {
    supersedes(new, old) || is_copy_of(new, old)
}

/// What a client agent or a datacenter has found when it has asked a fork, and all servers of its own cluster.
#[derive(Debug, Clone, Copy)]
pub struct ForkSighting {
    /// A server of the original responds, with or without a leader.
    pub has_original: bool,
    /// The follower has no join tokens, and the fork responds at an address that it dials anyway. That is how Consul's
    /// operators recover a cluster. With join tokens, an address is no consent.
    pub is_dialed: bool,
    /// An administrator has declared the fork the successor.
    pub is_declared: bool,
    /// An operator has taken the follower back from this fork.
    pub is_rejected: bool,
}

/// Why a follower stays with its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ReasonNotToFollow {
    #[error("it is a fork of a cluster that still answers. To follow the fork, stop all servers of the original")]
    OriginalResponds,
    #[error(
        "it is a fork that nobody has declared. If it replaces its original, run quorate operator declare-successor there"
    )]
    Undeclared,
    #[error("quorate operator unfollow has rejected this fork. To replace its original, make a new fork")]
    Rejected,
}

impl ForkSighting {
    /// The one rule by which client agents and datacenters change their cluster. How long the original has been silent is
    /// no part of it, because silence proves nothing.
    ///
    /// # Errors
    /// The reason to stay.
    pub fn may_follow(self) -> Result<(), ReasonNotToFollow> {
        // Whoever has stolen a backup can declare a successor too, so nothing takes a host from a cluster that runs.
        if self.has_original {
            return Err(ReasonNotToFollow::OriginalResponds);
        }
        if self.is_rejected {
            return Err(ReasonNotToFollow::Rejected);
        }
        if self.is_dialed || self.is_declared { Ok(()) } else { Err(ReasonNotToFollow::Undeclared) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_follows_a_fork_at_an_old_address_or_a_declared_one_and_only_without_its_original() {
        for (has_original, is_dialed, is_declared, expected) in [
            (false, false, false, Err(ReasonNotToFollow::Undeclared)),
            (false, true, false, Ok(())),
            (false, false, true, Ok(())),
            (true, true, false, Err(ReasonNotToFollow::OriginalResponds)),
            (true, false, true, Err(ReasonNotToFollow::OriginalResponds)),
        ] {
            let sighting = ForkSighting { has_original, is_dialed, is_declared, is_rejected: false };
            assert_eq!(sighting.may_follow(), expected, "{sighting:?}");
            assert!(ForkSighting { is_rejected: true, ..sighting }.may_follow().is_err(), "{sighting:?}");
        }
    }

    #[test]
    fn a_copy_knows_its_original_and_supersedes_nothing() {
        let original = Uuid::from_u128(0x1234 << 90 | 7);
        let (copy, sibling) = (copy_of(original, &Always(1)), copy_of(original, &Always(2)));
        assert!(is_copy_of(copy, original) && is_fork_of(copy, original) && !supersedes(copy, original));
        assert!(!is_fork_of(original, copy) && !is_fork_of(copy, sibling) && !is_fork_of(sibling, copy));
        assert_eq!(copy.as_bytes()[..8], original.as_bytes()[..8], "the id has the cluster's first version");
    }

    struct Always(u8);

    impl Entropy for Always {
        fn fill(&self, buffer: &mut [u8]) {
            buffer.fill(self.0);
        }
    }

    #[test]
    fn a_successor_supersedes_its_ancestors_and_no_other_cluster() {
        for (first, entropy) in [(7 << 32, Always(0)), (u128::MAX, Always(0)), (u128::MAX, Always(255))] {
            let first = Uuid::from_u128(first);
            let second = successor(first, &entropy);
            let third = successor(second, &entropy);
            assert!(supersedes(second, first) && supersedes(third, first) && supersedes(third, second));
            assert!(!supersedes(first, second) && !supersedes(first, first));
            assert!(!supersedes(second, Uuid::from_u128(6 << 32)));
        }
    }
}
