//! Tombstones: deleted keys, and when they were deleted. Because of them, the index of a list does not go back when its
//! newest key is deleted (R4).
//!
//! A tombstone lives for [`TOMBSTONE_TTL`] of log time, or until they are too many or too large. When a
//! tombstone is removed, the floor rises to its revision. No list responds with an index below the floor. So indexes do
//! not go back even when tombstones are gone.

use quorate_base::probe;
use serde::{Deserialize, Serialize};

use super::digest::RowHash;
use super::index::OrdSet;
use super::table::{self, Table, TableRow};
use super::{Key, LogTime};
use crate::codec::stored;
use crate::limits::TOMBSTONE_TTL;

/// Most tombstones. If there are more, the oldest is removed early, which raises the smallest index of every list
/// (guarantee R4).
const MAX_TOMBSTONES: usize = 100_000;
/// Tombstones that one log entry removes. An entry creates fewer, so the removal keeps up.
const DUE_TOMBSTONES: usize = 128;

/// A deleted key, or a prefix whose keys were all deleted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Tombstone {
    pub revision: u64,
    pub time: LogTime,
}

stored!(Tombstone, "tombstone", version 1);

impl TableRow for Tombstone {
    const TABLE: u8 = table::id::TOMBSTONES;

    fn fields(&self, hash: &mut RowHash) -> bool {
        hash.number(self.revision);
        hash.number(self.time.0);
        true
    }

    fn changed(&self) -> u64 {
        self.revision
    }
}

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct Tombstones {
    pub(super) rows: Table<Tombstone>,
    /// The tombstones by age. Derived from the rows, not stored.
    by_age: OrdSet<(u64, Key)>,
    floor: u64,
}

impl Tombstones {
    /// No list responds with an index below this.
    pub fn floor(&self) -> u64 {
        self.floor
    }

    /// The newest deletion that a list of this prefix must count: the newest tombstone under the prefix, or the floor.
    ///
    /// Tombstones of shorter prefixes do not matter. Such a deletion removed all keys under this prefix, so the keys
    /// that exist now are newer.
    pub fn newest_under(&self, prefix: &[u8]) -> u64 {
        self.rows.newest(prefix).unwrap_or_default().max(self.floor)
    }

    /// The same with the tombstones of shorter prefixes, for a list that can be empty.
    pub fn newest_around(&self, prefix: &[u8]) -> u64 {
        let shorter = self.rows.prefixes_of(prefix).filter(|(key, _)| !key.as_bytes().is_empty());
        shorter.map(|(_, tombstone)| tombstone.revision).fold(self.newest_under(prefix), u64::max)
    }

    /// Adds a tombstone.
    pub fn bury(&mut self, key: Key, revision: u64, time: LogTime) {
        self.load(key, Tombstone { revision, time });
        if self.rows.len() > MAX_TOMBSTONES {
            self.reap_oldest();
        }
    }

    /// All keys were deleted. The floor covers all lists at once, so no tombstone is needed.
    pub fn bury_all(&mut self, revision: u64) {
        *self = Tombstones { floor: revision, ..Tombstones::default() };
    }

    /// Removes old tombstones, at most `DUE_TOMBSTONES`.
    pub fn reap_due(&mut self, now: LogTime) {
        for _ in 0..DUE_TOMBSTONES {
            let oldest = self.by_age.get_min().and_then(|(_, key)| self.rows.get(key.as_bytes()));
            if oldest.is_none_or(|tombstone| tombstone.time + TOMBSTONE_TTL > now) {
                return;
            }
            probe!("a tombstone expires");
            self.reap_oldest();
        }
    }

    pub fn reap_oldest(&mut self) {
        if let Some((revision, key)) = self.by_age.remove_min() {
            self.rows.remove(key.as_bytes());
            self.floor = self.floor.max(revision);
        }
    }

    pub fn load(&mut self, key: Key, tombstone: Tombstone) {
        let revision = tombstone.revision;
        if let Some(old) = self.rows.insert(key.clone(), tombstone) {
            self.by_age.remove(&(old.revision, key.clone()));
        }
        self.by_age.insert((revision, key));
    }

    pub fn load_floor(&mut self, floor: u64) {
        self.floor = floor;
    }
}

impl Tombstones {
    pub(super) fn assert_consistent(&self) {
        self.by_age.assert_entries(self.rows.prefix(b"", None).map(|(key, row)| (row.revision, key.clone())));
        debug_assert!(self.rows.len() <= MAX_TOMBSTONES, "there are too many tombstones");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_tombstone_too_many_reaps_the_oldest_and_raises_the_floor() {
        let mut tombstones = Tombstones::default();
        for revision in 1..=MAX_TOMBSTONES as u64 {
            tombstones.bury(Key::from(&revision.to_be_bytes()[..]), revision, LogTime(0));
        }
        assert_eq!((tombstones.floor(), tombstones.rows.len()), (0, MAX_TOMBSTONES));

        tombstones.bury("one more".into(), 1_000_000, LogTime(0));
        assert_eq!((tombstones.floor(), tombstones.rows.len()), (1, MAX_TOMBSTONES));
        assert_eq!(tombstones.rows.get(&1u64.to_be_bytes()), None);
    }

    #[test]
    fn an_entry_reaps_a_bounded_number_and_the_next_goes_on() {
        let mut tombstones = Tombstones::default();
        for revision in 1..=DUE_TOMBSTONES as u64 + 1 {
            tombstones.bury(Key::from(&revision.to_be_bytes()[..]), revision, LogTime(0));
        }
        let due = LogTime(0) + TOMBSTONE_TTL;
        tombstones.reap_due(due);
        assert_eq!(tombstones.floor(), DUE_TOMBSTONES as u64);
        tombstones.reap_due(due);
        assert_eq!((tombstones.floor(), tombstones.rows.len()), (DUE_TOMBSTONES as u64 + 1, 0));
    }

    #[test]
    fn a_key_deleted_again_is_reaped_by_its_last_deletion() {
        let mut tombstones = Tombstones::default();
        tombstones.bury("k".into(), 1, LogTime(0));
        tombstones.bury("k".into(), 2, LogTime(10));
        tombstones.reap_due(LogTime(9) + TOMBSTONE_TTL);
        assert_eq!((tombstones.floor(), tombstones.rows.len()), (0, 1));
        tombstones.reap_due(LogTime(10) + TOMBSTONE_TTL);
        assert_eq!((tombstones.floor(), tombstones.rows.len()), (2, 0));
    }
}
