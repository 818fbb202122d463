//! Keys that expire (C5). They count in log time, so a key never ends early.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{KeyChangeTracking, row};
use crate::limits::DUE_KEYS;
use crate::state::index::OrdSet;
use crate::state::lifecycle::RestoreContext;
use crate::state::table::Table;
use crate::state::{CommandExecution, Key, LogTime, State};

/// While any key has an expiry time, the leader writes a log entry at least this often, to advance log time.
const EXPIRY_TICK: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::state) struct Expiry {
    until: LogTime,
}

row!(Expiry, EXPIRIES, "expiry of a key");

impl Expiry {
    /// The key has the time left that it had in the backup.
    pub(super) fn restored(&self, at: &RestoreContext<'_>) -> Option<Expiry> {
        Some(Expiry { until: at.now + Duration::from_millis(self.until.0.saturating_sub(at.backup.log_time.0)) })
    }
}

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct KeyExpiryTable {
    pub rows: Table<Expiry>,
    /// Derived from the rows, not stored.
    by_end: OrdSet<(LogTime, Key)>,
}

impl KeyExpiryTable {
    pub fn load(&mut self, key: Key, expiry: Expiry) {
        self.by_end.insert((expiry.until, key.clone()));
        self.rows.insert(key, expiry);
    }
}

impl KeyChangeTracking {
    /// Removes the expiry of a key. Returns whether it had one.
    pub(super) fn clear_expiry(this: &mut Arc<KeyChangeTracking>, key: &Key) -> bool {
        let Some(until) = this.expiries.rows.get(key.as_bytes()).map(|expiry| expiry.until) else { return false };
        let expiries = &mut Arc::make_mut(this).expiries;
        expiries.rows.remove(key.as_bytes());
        expiries.by_end.remove(&(until, key.clone()));
        true
    }
}

impl State {
    pub fn has_expiry(&self, key: &Key) -> bool {
        self.kv.tracking.expiries.rows.get(key.as_bytes()).is_some()
    }

    /// The keys with a prefix that have an expiry.
    pub fn expiring_keys(&self, prefix: &Key) -> impl Iterator<Item = &Key> {
        self.kv.tracking.expiries.rows.under(prefix.clone()).map(|(key, _)| key)
    }

    pub(super) fn set_expiry(&mut self, key: &Key, life: Duration, step: &mut CommandExecution<'_>) {
        if self.kv.get(key.as_bytes()).is_some() {
            KeyChangeTracking::clear_expiry(&mut self.kv.tracking, key);
            self.wake_at(step.time + life.min(EXPIRY_TICK), step);
            self.tracking_mut().expiries.load(key.clone(), Expiry { until: step.time + life });
        }
    }

    /// Removes the expiries of all keys with a prefix.
    pub(in crate::state) fn keep_keys(&mut self, prefix: &Key) {
        for key in Vec::from_iter(self.expiring_keys(prefix).cloned()) {
            KeyChangeTracking::clear_expiry(&mut self.kv.tracking, &key);
        }
    }

    /// When the next entry is due for expiring keys: at the first expiry, or after `EXPIRY_TICK`. A new leader
    /// continues log time from the last entry, so without these ticks all idle time would be lost.
    pub(super) fn next_expiry(&self) -> Option<LogTime> {
        self.kv.tracking.expiries.by_end.get_min().map(|(until, _)| (self.log_time + EXPIRY_TICK).min(*until))
    }

    pub(super) fn expire_keys(&mut self, step: &mut CommandExecution<'_>) {
        let due = self.kv.tracking.expiries.by_end.iter().take_while(|(until, _)| *until <= step.time);
        // A revision grants a lock only once, so the next waiter needs the next entry.
        let due = due.filter(|(_, key)| !(step.granted.contains(key) && self.queues.waited_for(key)));
        for key in Vec::from_iter(due.take(DUE_KEYS).map(|(_, key)| key.clone())) {
            KeyChangeTracking::clear_expiry(&mut self.kv.tracking, &key);
            // A key that has become a copy ends when its source says so.
            if self.kv.get(key.as_bytes()).is_some() && self.check_own_key(&key).is_ok() {
                self.kv.take(&key, step);
            }
        }
    }
}
