//! Cluster ids that tell which cluster was recovered from which.
//!
//! A recovered cluster has a new id, so the handshake keeps the lost servers out. The id differs from the old one only
//! in its last 32 bits, which count up. So the refusal itself tells a node that its cluster has a successor.

use uuid::Uuid;

use crate::world::Entropy;

/// The largest step from an id to its successor. The step is random, so that two recoveries of one cluster differ.
const STEP: u64 = 1 << 20;

fn split(id: Uuid) -> (u128, u32) {
    (id.as_u128() >> 32, id.as_u128() as u32)
}

/// An id for a cluster that is recovered from this one.
pub(crate) fn successor(id: Uuid, entropy: &dyn Entropy) -> Uuid {
    let (lineage, generation) = split(id);
    Uuid::from_u128(lineage << 32 | u128::from(generation.wrapping_add(1 + entropy.below(STEP) as u32)))
}

/// Whether the cluster `new` was recovered from `old`, in one or more steps.
pub fn supersedes(new: Uuid, old: Uuid) -> bool {
    let (new, old) = (split(new), split(old));
    new.0 == old.0 && new.1.wrapping_sub(old.1).cast_signed() > 0
}

#[cfg(test)]
mod tests {
    use super::*;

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
