//! Finds the stored config entries that a new write could not create, because a part of them is not applied.

use std::time::Duration;

use crate::api::config_entry::{
    ConfigEntry, MESH, PROXY_DEFAULTS, SERVICE_DEFAULTS, SERVICE_RESOLVER, SERVICE_ROUTER, SERVICE_SPLITTER,
};
use crate::api::unapplied;
use crate::state::{State, WatchSubject};
use crate::store::Store;
use crate::world::{Instant, World};

const KINDS: [&str; 6] = [MESH, PROXY_DEFAULTS, SERVICE_DEFAULTS, SERVICE_RESOLVER, SERVICE_ROUTER, SERVICE_SPLITTER];
/// The fields that the report of one entry names.
const NAMED_FIELDS: usize = 8;
/// The time between searches that only a server of an older release can make necessary, by a write or as a primary.
const SEARCH_INTERVAL: Duration = Duration::from_hours(1);

/// Caches the subjects and causes of `config_not_applied`.
#[derive(Default)]
pub(super) struct UnappliedEntries {
    /// The epoch of the state, and the index of its config entries, at the last search.
    searched: Option<(u64, u64)>,
    next_search: Instant,
    causes: Vec<(String, String)>,
}

impl UnappliedEntries {
    /// Searches again if entries have changed. New writes are validated, so that is urgent only after a restore, or if a
    /// write may have cured a problem.
    pub async fn of(&mut self, world: &World, store: &Store) -> Vec<(String, String)> {
        let (version, table) = store.read_local(|state: &State| {
            ((state.epoch(), state.index_of(WatchSubject::Config)), state.config().clone())
        });
        let now = world.clock.now();
        let is_restored = self.searched.is_none_or(|(epoch, _)| epoch != version.0);
        let is_due = is_restored || !self.causes.is_empty() || now >= self.next_search;
        if table.is_empty() {
            *self = UnappliedEntries::default();
        } else if is_due && self.searched != Some(version) {
            // This parses every filter and pattern, so it runs on another thread.
            let search = move || {
                let entries = KINDS.into_iter().flat_map(|kind| table.of_kind(kind));
                entries.filter_map(|parsed| describe(&parsed.entry())).collect()
            };
            if let Ok(causes) = world.blocking(search).await {
                *self = UnappliedEntries { searched: Some(version), next_search: now + SEARCH_INTERVAL, causes };
            }
        }
        self.causes.clone()
    }
}

fn describe(entry: &ConfigEntry) -> Option<(String, String)> {
    let mut reasons = Vec::from_iter(unapplied::of_entry(entry).iter().take(NAMED_FIELDS).map(ToString::to_string));
    reasons.extend(entry.validate().err().map(|invalid| invalid.to_string()));
    (!reasons.is_empty()).then(|| (format!("{}/{}", entry.kind, entry.name), reasons.join("; ")))
}
