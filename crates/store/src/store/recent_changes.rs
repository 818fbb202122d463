//! The recent changes that the watch index remembers.

use std::collections::{BTreeMap, VecDeque};

use quorate_base::probe::expensive_check;

use super::watch::WatchScope;
use crate::limits;
use crate::state::{Key, TouchedRow, WatchSubject};

/// Services whose last change a server remembers beyond `WATCH_RECENT`. Each takes about 100 bytes.
const WATCH_SERVICES: usize = 65_536;

/// The recent changes, oldest first.
pub(super) struct RecentChanges {
    pub max: usize,
    pub changes: VecDeque<TouchedRow>,
    /// Every change after this revision is in `changes`.
    pub complete_after: u64,
    /// For each service, the newest change that has left `changes`. With it, a read of a quiet service can still learn
    /// that nothing has changed, long after busy services have filled `changes`.
    services: BTreeMap<Key, u64>,
    /// The other services have no such change after this revision.
    services_complete_after: u64,
}

impl Default for RecentChanges {
    fn default() -> Self {
        RecentChanges::after(0, limits::WATCH_RECENT)
    }
}

impl RecentChanges {
    pub(super) fn after(complete_after: u64, max: usize) -> RecentChanges {
        RecentChanges {
            max,
            changes: VecDeque::new(),
            complete_after,
            services: BTreeMap::new(),
            services_complete_after: complete_after,
        }
    }

    /// Every change of the scope after this revision is in `changes`.
    pub(super) fn floor(&self, scope: &WatchScope) -> u64 {
        let (WatchScope::Key(subject, key) | WatchScope::Prefix(subject, key)) = scope;
        service_of(*subject, key)
            .map_or(self.complete_after, |name| *self.services.get(name).unwrap_or(&self.services_complete_after))
    }

    /// Adds the changes of a new state, and evicts the oldest ones that no longer fit.
    pub(super) fn remember(&mut self, touched: &[TouchedRow]) {
        // Of too many changes, copy one more than fits. Evicting it moves `complete_after` past the skipped ones.
        let skipped = touched.len().saturating_sub(self.max + 1);
        self.changes.extend(touched[skipped..].iter().cloned());
        while self.changes.len() > self.max {
            if let Some(oldest) = self.changes.pop_front() {
                self.evict(&oldest);
            }
        }
        // A skipped change never passes through `evict`, so `services` could call its service unchanged.
        let may_have_skipped = touched.len() > self.max;
        if may_have_skipped || self.services.len() > WATCH_SERVICES {
            self.forget_services();
        }
        debug_assert!(self.services.len() <= WATCH_SERVICES, "too many services are remembered");
        expensive_check(|| {
            let newest_lost = touched.iter().rev().nth(self.changes.len());
            assert!(
                newest_lost.is_none_or(|lost| lost.revision <= self.complete_after),
                "a forgotten change counts as remembered"
            );
            assert!(
                self.services_complete_after <= self.complete_after,
                "services are forgotten beyond the other changes"
            );
        });
    }

    fn evict(&mut self, oldest: &TouchedRow) {
        // `complete_after` never goes back: changes that were replayed at the start can be older than it.
        self.complete_after = self.complete_after.max(oldest.revision);
        if let Some(name) = service_of(oldest.subject, &oldest.key) {
            self.services.insert(name.into(), oldest.revision);
        }
    }

    pub(super) fn forget_services(&mut self) {
        self.services.clear();
        self.services_complete_after = self.complete_after;
    }
}

/// The service's name with its separator (a zero byte), if a key or a prefix of service instances has all of it.
fn service_of(subject: WatchSubject, key: &Key) -> Option<&[u8]> {
    let bytes = (subject == WatchSubject::Service).then(|| key.as_bytes())?;
    // The name of a service in the mesh begins with the separator.
    Some(&bytes[..=bytes.iter().skip(1).position(|byte| *byte == 0)?])
}
