//! Which token has the most request ids. All of this is derived from the rows, and not stored.
//!
//! An incarnation belongs to the token of its first response. The incarnations of servers belong to nobody: there are few, and
//! their writes should not pay for this index.

use std::cmp::Reverse;

use uuid::Uuid;

use crate::state::Key;
use crate::state::index::{OrdMap, OrdSet};

/// The accessor id of a token. All writes without a token have one owner.
pub(super) type RequestIdOwner = Option<Uuid>;

/// What one incarnation takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct IncarnationUsage {
    pub owner: RequestIdOwner,
    /// The last entry that used it. No two incarnations have the same.
    pub used: u64,
    pub responses: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct RequestIdTotals {
    incarnations: usize,
    responses: usize,
}

/// For each owner, a count and the last use of its idlest incarnation. Among equal counts, the idlest one is the greatest.
type OwnerRanking = OrdSet<(usize, Reverse<u64>)>;

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct RequestIdUsage {
    by_incarnation: OrdMap<Key, IncarnationUsage>,
    by_owner: OrdSet<(RequestIdOwner, u64)>,
    totals: OrdMap<RequestIdOwner, RequestIdTotals>,
    by_incarnations: OwnerRanking,
    by_responses: OwnerRanking,
}

impl RequestIdUsage {
    /// Replaces what an incarnation counts for its token. `None` removes it.
    pub fn set(&mut self, incarnation: &[u8], share: Option<IncarnationUsage>) {
        let old = self.by_incarnation.get(incarnation).copied();
        if old == share {
            return;
        }
        if let Some(old) = old {
            self.by_incarnation.remove(incarnation);
            self.change(old.owner, |by_owner, totals| {
                by_owner.remove(&(old.owner, old.used));
                totals.incarnations -= 1;
                totals.responses -= old.responses;
            });
        }
        if let Some(new) = share {
            self.by_incarnation.insert(incarnation.into(), new);
            self.change(new.owner, |by_owner, totals| {
                by_owner.insert((new.owner, new.used));
                totals.incarnations += 1;
                totals.responses += new.responses;
            });
        }
    }

    /// The last use of the idlest incarnation of the owner with the most incarnations.
    pub fn idlest_of_most_incarnations(&self) -> Option<u64> {
        self.by_incarnations.get_max().map(|(_, Reverse(used))| *used)
    }

    /// The same for the owner with the most responses.
    pub fn idlest_of_most_responses(&self) -> Option<u64> {
        self.by_responses.get_max().map(|(_, Reverse(used))| *used)
    }

    /// Applies a change to an owner's incarnations and totals. The rankings are keyed by those, so the owner leaves
    /// them before the change, and returns after it if it still has an incarnation.
    fn change(
        &mut self,
        owner: RequestIdOwner,
        change: impl FnOnce(&mut OrdSet<(RequestIdOwner, u64)>, &mut RequestIdTotals),
    ) {
        let mut totals = self.totals.remove(&owner).unwrap_or_default();
        if let Some(idlest) = self.idlest(owner) {
            self.by_incarnations.remove(&(totals.incarnations, idlest));
            self.by_responses.remove(&(totals.responses, idlest));
        }
        change(&mut self.by_owner, &mut totals);
        if let Some(idlest) = self.idlest(owner) {
            self.totals.insert(owner, totals);
            self.by_incarnations.insert((totals.incarnations, idlest));
            self.by_responses.insert((totals.responses, idlest));
        }
    }

    fn idlest(&self, owner: RequestIdOwner) -> Option<Reverse<u64>> {
        self.by_owner.group(owner).next().copied().map(Reverse)
    }
}

impl RequestIdUsage {
    pub(super) fn assert_consistent(&self, shares: impl Iterator<Item = (Key, IncarnationUsage)>) {
        self.by_incarnation.assert_entries(shares);
        self.by_owner.assert_entries(self.by_incarnation.values().map(|share| (share.owner, share.used)));
        let mut totals = std::collections::BTreeMap::<RequestIdOwner, RequestIdTotals>::new();
        for share in self.by_incarnation.values() {
            let total = totals.entry(share.owner).or_default();
            total.incarnations += 1;
            total.responses += share.responses;
        }
        self.by_incarnations.assert_entries(
            totals.iter().filter_map(|(owner, total)| Some((total.incarnations, self.idlest(*owner)?))),
        );
        self.by_responses
            .assert_entries(totals.iter().filter_map(|(owner, total)| Some((total.responses, self.idlest(*owner)?))));
        self.totals.assert_entries(totals.into_iter());
    }
}
