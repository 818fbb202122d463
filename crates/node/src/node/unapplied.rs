//! Finds the stored config entries that a new write could not create, because a part of them is not applied.

use crate::api::config_entry::{
    ConfigEntry, MESH, PROXY_DEFAULTS, SERVICE_DEFAULTS, SERVICE_RESOLVER, SERVICE_ROUTER, SERVICE_SPLITTER,
};
use crate::api::unapplied;
use crate::state::{State, WatchSubject};
use crate::store::Store;
use crate::world::World;

const KINDS: [&str; 6] = [MESH, PROXY_DEFAULTS, SERVICE_DEFAULTS, SERVICE_RESOLVER, SERVICE_ROUTER, SERVICE_SPLITTER];
/// The fields that the report of one entry names.
const NAMED_FIELDS: usize = 8;

/// Caches the subjects and causes of `config_not_applied`.
#[derive(Default)]
pub(super) struct UnappliedEntries {
    /// The epoch of the state, and the index of its config entries, at the last search.
    searched: Option<(u64, u64)>,
    causes: Vec<(String, String)>,
}

impl UnappliedEntries {
    /// Searches again if an entry has changed.
    pub async fn of(&mut self, world: &World, store: &Store) -> Vec<(String, String)> {
        let (version, table) = store.read_local(|state: &State| {
            ((state.epoch(), state.index_of(WatchSubject::Config)), state.config().clone())
        });
        if table.is_empty() {
            *self = UnappliedEntries::default();
        } else if self.searched != Some(version) {
            // This parses every filter and pattern, so it runs on another thread.
            let search = move || {
                let entries = KINDS.into_iter().flat_map(|kind| table.of_kind(kind));
                entries.filter_map(|parsed| describe(&parsed.entry)).collect()
            };
            if let Ok(causes) = world.blocking(search).await {
                *self = UnappliedEntries { searched: Some(version), causes };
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
