//! Finds the prefixes that are near their quotas, and the tokens that are near their shares.
//!
//! It only counts the prefixes, because the name of a prefix needs the permission to read its keys. `quorate doctor` adds the names.

use std::collections::BTreeMap;

use uuid::Uuid;

use crate::api::quota::{KeySpace, NEAR_QUOTA_PERCENT, percent_used};
use crate::state::State;
use crate::world::{Instant, ProblemKind, World};

/// A search is followed by a pause of so many times its duration. So it takes at most 2 % of a thread, however many
/// quotas there are.
const PAUSE_FACTOR: u32 = 50;

/// The result of the last search.
#[derive(Default)]
pub(super) struct NearPrefixQuotas {
    next_search: Instant,
    /// The number of entries in the state that was searched. An idle cluster needs no further search.
    entries: u64,
    /// The subjects and causes: at most one for each key space.
    prefixes: Vec<(String, String)>,
    /// The same for each token.
    tokens: Vec<(String, String)>,
}

impl NearPrefixQuotas {
    /// Reports the problems of a state. A server that does not lead has none, and clears them.
    pub async fn report(&mut self, world: &World, state: Option<Box<State>>) {
        match state {
            Some(state) => self.refresh(world, state).await,
            None => *self = NearPrefixQuotas::default(),
        }
        world.problems().replace(ProblemKind::PrefixQuotaNear, self.prefixes.clone());
        world.problems().replace(ProblemKind::TokenShareNear, self.tokens.clone());
    }

    async fn refresh(&mut self, world: &World, state: Box<State>) {
        let (began, entries) = (world.clock.now(), state.entries());
        if state.prefix_quotas().next().is_none() {
            *self = NearPrefixQuotas::default();
        } else if began >= self.next_search
            && entries != self.entries
            && let Ok((prefixes, tokens)) = world.blocking(move || (near_prefixes(&state), near_tokens(&state))).await
        {
            let next_search = began + world.clock.now().since(began) * PAUSE_FACTOR;
            *self = NearPrefixQuotas { next_search, entries, prefixes, tokens };
        }
    }
}

fn near_prefixes(state: &State) -> Vec<(String, String)> {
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

fn near_tokens(state: &State) -> Vec<(String, String)> {
    let Some(share) = state.token_share() else { return Vec::new() };
    let near = state.charged_bytes().filter(|(_, bytes)| percent_used(*bytes, share) >= NEAR_QUOTA_PERCENT);
    let cause = |bytes| format!("its sessions, candidates and leases take {bytes} of {share} bytes");
    near.map(|(principal, bytes)| (name_of(state, principal), cause(bytes))).collect()
}

/// As in the problem `permission_denied`.
fn name_of(state: &State, principal: Uuid) -> String {
    if let Some((name, _)) = state.users().by_id(principal) {
        return format!("user {name:?}");
    }
    match state.acl().token_of_principal(principal) {
        Some(accessor) => format!("token with accessor {accessor}"),
        None => format!("deleted token or user {principal}"),
    }
}
