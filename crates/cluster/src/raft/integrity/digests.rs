//! Digests of the state, so that servers can compare their data (R6).
//!
//! Two servers are rarely at the same entry at the same time. So each server remembers its recent digests, and asks the
//! others for theirs after an entry that all have applied. A server only decides about itself: it stops if a majority
//! of the voters agrees on another digest.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::identity::VERSION;
use crate::raft::view::StateView;
use crate::sync::MutexExt;

/// Log entries between two state digests, which servers compare to detect divergence. A digest costs less than an
/// entry.
const DIGEST_STRIDE: u64 = 64;
/// Digests that a server remembers. They cover the last 262,144 entries, which are some seconds of the fastest writers.
const DIGEST_MARKS: usize = 4_096;

/// The digest of a state, with what it depends on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StateFingerprint {
    /// Another version can compute another state or another digest from the same entries.
    version: u32,
    /// The raft index of the last applied entry.
    index: Option<u64>,
    digest: u128,
}

impl StateFingerprint {
    fn of(view: &StateView) -> Self {
        StateFingerprint {
            version: version(view.state.cluster_version()),
            index: view.applied_index(),
            digest: view.state.digest().0,
        }
    }

    fn is_comparable(&self, other: &Self) -> bool {
        (self.version, self.index) == (other.version, other.index)
    }
}

/// A number for the version of the program and of its cluster.
fn version(cluster: u8) -> u32 {
    crc32c::crc32c_append(u32::from(cluster), VERSION.as_bytes())
}

/// The recent digests of this server.
#[derive(Default)]
pub(crate) struct RecentDigests(Mutex<DigestHistory>);

#[derive(Default)]
struct DigestHistory {
    /// The digests after every `DIGEST_STRIDE`th entry, ascending.
    marks: VecDeque<StateFingerprint>,
    /// The state at the last call of [`RecentDigests::chosen`].
    looked_at: Option<StateFingerprint>,
    /// The newest digest at that time. The other servers have reached it by now.
    passed: Option<StateFingerprint>,
    /// See [`RecentDigests::undecided`].
    undecided: Vec<Uuid>,
}

impl RecentDigests {
    fn marks(&self) -> MutexGuard<'_, DigestHistory> {
        // A panic cannot leave the data half changed.
        self.0.locked()
    }

    /// Remembers the digest after every `DIGEST_STRIDE`th entry. Must be called after each applied entry.
    pub(crate) fn applied(&self, view: &StateView) {
        if view.applied_index().is_some_and(|index| index.is_multiple_of(DIGEST_STRIDE)) {
            let mut marks = self.marks();
            marks.marks.push_back(StateFingerprint::of(view));
            if marks.marks.len() > DIGEST_MARKS {
                marks.marks.pop_front();
            }
            debug_assert!(marks.marks.len() <= DIGEST_MARKS, "too many digests are kept");
        }
    }

    /// The state came from another server, so the old digests are useless.
    pub(crate) fn replaced(&self) {
        *self.marks() = DigestHistory::default();
    }

    /// This server's digest for the same entry as `other`, if it is known.
    pub(crate) fn like(&self, other: &StateFingerprint, view: &StateView) -> Option<StateFingerprint> {
        let now = (view.applied_index() == other.index).then(|| StateFingerprint::of(view));
        now.or_else(|| self.marks().marks.iter().find(|mark| mark.is_comparable(other)).copied())
    }

    /// The digest to compare next. While nothing is written, this is the current one. Otherwise it is an older one,
    /// which the other servers also know.
    pub(crate) fn chosen(&self, view: &StateView) -> StateFingerprint {
        let now = StateFingerprint::of(view);
        let marks = &mut *self.marks();
        // Both fields hold their values from the previous call, and get those for the next one.
        let idle = marks.looked_at.replace(now) == Some(now);
        let passed = std::mem::replace(&mut marks.passed, marks.marks.back().copied());
        passed.filter(|_| !idle).unwrap_or(now)
    }

    /// The reason to stop, if a majority of the voters agrees on another digest.
    pub(crate) fn find_divergence(
        &self,
        local: &StateFingerprint,
        others: &[(Uuid, StateFingerprint)],
        voters: usize,
    ) -> Option<String> {
        let differs = |other: &StateFingerprint| local.is_comparable(other) && other.digest != local.digest;
        let differ: Vec<_> = others.iter().filter(|(_, other)| differs(other)).collect();
        let mut votes: BTreeMap<u128, usize> = BTreeMap::new();
        differ.iter().for_each(|(_, other)| *votes.entry(other.digest).or_default() += 1);
        if let Some((digest, count)) = votes.into_iter().find(|(_, count)| *count > voters / 2) {
            return Some(format!(
                "this server's data differs from that of the others: after raft index {} its digest is {:032x}, and {count} of \
                 {voters} servers have {digest:032x}",
                local.index.unwrap_or_default(),
                local.digest
            ));
        }
        self.marks().undecided = differ.iter().map(|(id, _)| *id).collect();
        None
    }

    /// The servers that differed at the last comparison, without a majority for either side.
    pub(crate) fn undecided(&self) -> Vec<Uuid> {
        self.marks().undecided.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(index: u64, digest: u128) -> StateFingerprint {
        StateFingerprint { version: version(StateView::default().state.cluster_version()), index: Some(index), digest }
    }

    #[test]
    fn only_a_majority_that_agrees_stops_a_server() {
        let (digests, local) = (RecentDigests::default(), at(5, 1));
        let stops = |others: &[StateFingerprint], voters| {
            let others: Vec<_> = others.iter().map(|other| (Uuid::nil(), *other)).collect();
            digests.find_divergence(&local, &others, voters).is_some()
        };
        assert!(stops(&[at(5, 2), at(5, 2)], 3));
        assert!(!stops(&[at(5, 2)], 3), "one is missing, and may agree with either");
        assert!(!stops(&[at(5, 2), at(5, 3)], 3), "all differ");
        assert!(!stops(&[at(5, 2), at(6, 2)], 3), "another entry");
        assert!(!stops(&[at(5, 2), StateFingerprint { version: 0, ..at(5, 2) }], 3), "another version");
        assert!(!stops(&[at(5, 1), at(5, 1)], 3));
        assert!(!stops(&[at(5, 2), at(5, 2)], 5));
        assert!(stops(&[at(5, 2), at(5, 1), at(5, 2), at(5, 2)], 5));
    }

    #[test]
    fn a_server_compares_its_state_while_it_is_idle_and_else_what_the_others_have_passed() {
        let digests = RecentDigests::default();
        let view = |index| StateView::after(index);
        let stride = DIGEST_STRIDE;
        let indexes = |from: u64, to: u64| (from..=to).for_each(|index| digests.applied(&view(index)));
        indexes(1, stride + 3);
        assert_eq!(digests.chosen(&view(stride + 3)).index, Some(stride + 3), "nothing was passed yet");
        assert_eq!(digests.chosen(&view(stride + 3)).index, Some(stride + 3), "it is idle");
        indexes(stride + 4, 2 * stride + 1);
        assert_eq!(digests.chosen(&view(2 * stride + 1)).index, Some(stride));
        assert_eq!(digests.like(&at(stride, 0), &view(9 * stride)).unwrap().index, Some(stride));
        assert_eq!(digests.like(&at(stride + 1, 0), &view(9 * stride)), None);
    }
}
