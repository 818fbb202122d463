//! The holders and waiters of each lock that is held, revoked or waited for.

use std::collections::BTreeMap;

use super::ScrapeView;
use super::selection::{SeriesSelection, Urgency};
use crate::limits::MAX_LOCKS_IN_METRICS;
use crate::state::Key;
use crate::telemetry::metrics::MetricFamily;
use crate::telemetry::metrics::MetricValue::Gauge;

pub(super) type LockSelection = SeriesSelection<LockTally>;

#[derive(Default)]
pub(super) struct LockTally {
    holders: u64,
    waiters: u64,
    /// Whether the token may not read the key of a contender for this semaphore.
    is_hidden: bool,
}

impl LockTally {
    fn urgency(&self) -> Urgency {
        let rank = if self.holders == 0 { 2 } else { u64::from(self.waiters > 0) };
        Urgency { is_failing: self.holders == 0 && self.waiters > 0, rank }
    }
}

pub(super) fn select(view: &ScrapeView) -> LockSelection {
    let mut tallies = count_holds(view);
    for key in view.state.revoked_locks() {
        tallies.entry(key.clone()).or_default();
    }
    for key in view.state.queues().locks() {
        tallies.entry(key).or_default().waiters += 1;
    }

    let mut selection = SeriesSelection::new(MAX_LOCKS_IN_METRICS);
    for (key, tally) in tallies {
        let is_visible = view.has_rule_for(key.as_bytes()) || (!tally.is_hidden && view.shows_key(&key));
        selection.offer(key.as_bytes(), is_visible, tally.urgency(), tally);
    }
    selection
}

/// A semaphore counts as one lock, with the key of its list. Otherwise each session would add new series.
fn count_holds(view: &ScrapeView) -> BTreeMap<Key, LockTally> {
    let state = &view.state;
    let mut tallies: BTreeMap<Key, LockTally> = BTreeMap::new();
    // Each list is parsed once.
    let mut slots = BTreeMap::new();
    for (_, key) in state.kv().holds() {
        if let Some(list) = state.semaphore_of(key)
            && let Some((_, holders)) = slots.entry(list.clone()).or_insert_with(|| state.slots(&list))
        {
            let tally = tallies.entry(list).or_default();
            tally.is_hidden |= !view.shows_key(key);
            if holders.contains(key) {
                tally.holders += 1;
            } else {
                tally.waiters += 1;
            }
        } else {
            tallies.entry(key.clone()).or_default().holders += 1;
        }
    }
    tallies
}

pub(super) fn families(selection: &LockSelection) -> [MetricFamily; 2] {
    [
        MetricFamily {
            name: "quorate_lock_holders",
            help: "Sessions that hold the lock or a slot. Only on the leader. Needs metric:read or key:read.",
            samples: selection.samples("key", |tally| Gauge(tally.holders)),
        },
        MetricFamily {
            name: "quorate_lock_queue_length",
            help: "Sessions that wait for the lock or a slot. Only on the leader. Needs metric:read or key:read.",
            samples: selection.samples("key", |tally| Gauge(tally.waiters)),
        },
    ]
}
