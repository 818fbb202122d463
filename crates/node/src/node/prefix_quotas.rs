//! Finds the prefixes that are near their quotas, for the problem `prefix_quota_near`.
//!
//! It only counts them, because the name of a prefix needs the permission to read its keys. `quorate doctor` adds the names.

use std::collections::BTreeMap;

use crate::api::quota::{KeySpace, NEAR_QUOTA_PERCENT, percent_used};
use crate::state::State;
use crate::world::{Instant, World};

/// A search is followed by a pause of so many times its duration. So it takes at most 2 % of a thread, however many
/// quotas there are.
const PAUSE_FACTOR: u32 = 50;

/// The result of the last search.
#[derive(Default)]
pub(super) struct NearPrefixQuotas {
    next_search: Instant,
    /// The number of entries in the state that was searched. An idle cluster needs no further search.
    entries: u64,
    causes: Vec<(String, String)>,
}

impl NearPrefixQuotas {
    /// The subjects and causes: at most one for each key space.
    pub async fn of(&mut self, world: &World, state: Box<State>) -> Vec<(String, String)> {
        let (began, entries) = (world.clock.now(), state.entries());
        if state.prefix_quotas().next().is_none() {
            *self = NearPrefixQuotas::default();
        } else if began >= self.next_search
            && entries != self.entries
            && let Ok(causes) = world.blocking(move || search(&state)).await
        {
            let next_search = began + world.clock.now().since(began) * PAUSE_FACTOR;
            *self = NearPrefixQuotas { next_search, entries, causes };
        }
        self.causes.clone()
    }
}

fn search(state: &State) -> Vec<(String, String)> {
    let mut counts = BTreeMap::<KeySpace, (usize, usize)>::new();
    for quota in state.prefix_quotas() {
        let percent = percent_used(quota.usage.bytes, quota.limit);
        if percent >= NEAR_QUOTA_PERCENT {
            let (near, full) = counts.entry(quota.space).or_default();
            *near += 1;
            *full += usize::from(percent >= 100);
        }
    }
    let cause =
        |(near, full)| format!("prefixes at {NEAR_QUOTA_PERCENT}% of their quota or more: {near}, and full: {full}");
    counts.into_iter().map(|(space, counts)| (space.to_string(), cause(counts))).collect()
}
