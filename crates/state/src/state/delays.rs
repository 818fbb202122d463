//! Lock-delays: after a session has ended, nobody gets its locks for a while. Delays are rows and are measured in log
//! time, so they survive elections, restarts and snapshots (G1.6).
//!
//! Writes bound their number: each delay belongs to a lock that was freed within the last minute, which is the longest
//! delay. A restored backup delays every lock that was held, for as long as its session could live. The row with
//! the empty key, which is no lock, delays all locks (`recovery.rs`).

use serde::{Deserialize, Serialize};

use super::digest::RowHash;
use super::index::OrdSet;
use super::table::{self, Table, TableRow};
use super::{Key, LogTime};
use crate::codec::stored;

/// Expired lock-delays that one log entry removes. Later entries remove the rest, which block no lock meanwhile.
const DUE_DELAYS: usize = 256;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LockDelayRow {
    /// The first moment at which the key can be locked again.
    pub until: LogTime,
}

stored!(LockDelayRow, "lock-delay", version 1);

impl TableRow for LockDelayRow {
    const TABLE: u8 = table::id::DELAYS;

    fn fields(&self, hash: &mut RowHash) -> bool {
        hash.number(self.until.0);
        true
    }
}

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct LockDelayTable {
    pub(super) rows: Table<LockDelayRow>,
    /// The same, ordered by their ends. Derived from the rows, not stored.
    by_end: OrdSet<(LogTime, Key)>,
}

impl LockDelayTable {
    /// Whether a delay blocks this key now.
    pub fn holds(&self, key: &Key, now: LogTime) -> bool {
        self.until(key).is_some_and(|until| until > now)
    }

    /// Whether a key is delayed by its own row, and not just by the delay of all locks.
    pub fn holds_own(&self, key: &Key, now: LogTime) -> bool {
        self.rows.get(key.as_bytes()).is_some_and(|delay| delay.until > now)
    }

    /// When the key's delay ends. This moment may be over.
    pub fn until(&self, key: &Key) -> Option<LogTime> {
        self.rows.get(key.as_bytes()).map(|delay| delay.until).max(self.all())
    }

    /// When the delay of all locks ends. This moment may be over.
    pub fn all(&self) -> Option<LogTime> {
        self.rows.get(b"").map(|delay| delay.until)
    }

    /// Delays all locks until this moment, also if their delay was longer.
    pub fn set_all(&mut self, until: LogTime) {
        self.load(Key::from(""), LockDelayRow { until });
    }

    /// All keys with the ends of their delays, which may be over.
    pub fn iter(&self) -> impl Iterator<Item = (&Key, LogTime)> {
        self.rows.prefix(b"", None).map(|(key, delay)| (key, delay.until))
    }

    /// The delays that last beyond a moment, the longest first.
    pub fn beyond(&self, now: LogTime) -> impl Iterator<Item = &(LogTime, Key)> {
        self.by_end.iter().rev().take_while(move |(until, _)| *until > now)
    }

    /// Delays a key until this moment. A longer delay stays.
    pub fn set(&mut self, key: Key, until: LogTime) {
        if self.rows.get(key.as_bytes()).is_none_or(|delay| delay.until <= until) {
            self.load(key, LockDelayRow { until });
        }
    }

    /// Removes delays that are over, except where a session waits for the lock. Looks at no more than `DUE_DELAYS`.
    pub fn end_due(&mut self, now: LogTime, waited_for: impl Fn(&Key) -> bool) {
        let ended = self.by_end.iter().take(DUE_DELAYS).take_while(|(until, _)| *until <= now);
        let ended: Vec<_> = ended.filter(|(_, key)| !waited_for(key)).cloned().collect();
        for end in ended {
            debug_assert!(!self.holds_own(&end.1, now), "G1.6: a lock-delay ends early");
            self.rows.remove(end.1.as_bytes());
            self.by_end.remove(&end);
        }
    }

    /// The delays of some keys.
    pub fn filtered(&self, is_wanted: impl Fn(&Key) -> bool) -> LockDelayTable {
        let mut delays = LockDelayTable::default();
        self.iter().filter(|(key, _)| is_wanted(key)).for_each(|(key, until)| delays.set(key.clone(), until));
        delays
    }

    /// Removes the own delay of one key, if it is over.
    pub fn end(&mut self, key: &Key, now: LogTime) {
        if let Some(until) = self.rows.get(key.as_bytes()).map(|delay| delay.until).filter(|until| *until <= now) {
            self.rows.remove(key.as_bytes());
            self.by_end.remove(&(until, key.clone()));
        }
    }

    pub fn load(&mut self, key: Key, delay: LockDelayRow) {
        let until = delay.until;
        if let Some(old) = self.rows.insert(key.clone(), delay) {
            self.by_end.remove(&(old.until, key.clone()));
        }
        self.by_end.insert((until, key));
    }
}

impl LockDelayTable {
    pub(super) fn assert_consistent(&self) {
        self.by_end.assert_entries(self.iter().map(|(key, until)| (until, key.clone())));
    }
}
