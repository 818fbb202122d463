//! Ranges of keys, and reads of them.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::EtcdKeyRow;
use crate::limits::ETCD_ROW_OVERHEAD;
use crate::state::Key;
use crate::state::digest::StateDigest;
use crate::state::table::Table;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRange {
    pub from: Key,
    pub end: RangeEnd,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RangeEnd {
    /// The range has only its first key.
    Single,
    Before(Key),
    Open,
}

impl KeyRange {
    /// A range as the protocol writes it: an empty end means one key, and a zero byte means no end.
    pub fn new(from: &[u8], end: &[u8]) -> KeyRange {
        let end = match end {
            [] => RangeEnd::Single,
            [0] => RangeEnd::Open,
            end => RangeEnd::Before(end.into()),
        };
        KeyRange { from: from.into(), end }
    }

    /// All keys with a prefix.
    pub fn prefix(prefix: &[u8]) -> KeyRange {
        // The range ends at the prefix with its last byte raised by one. Trailing bytes of 0xff cannot be raised, and
        // are dropped.
        let last = prefix.iter().rposition(|byte| *byte < u8::MAX);
        let end = last.map(|last| Key::from(&[&prefix[..last], &[prefix[last] + 1]].concat()[..]));
        KeyRange { from: prefix.into(), end: end.map_or(RangeEnd::Open, RangeEnd::Before) }
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        let from = self.from.as_bytes();
        match &self.end {
            RangeEnd::Single => key == from,
            RangeEnd::Before(end) => from <= key && key < end.as_bytes(),
            RangeEnd::Open => from <= key,
        }
    }

    /// A prefix of all its keys.
    pub fn common_prefix(&self) -> &[u8] {
        let from = self.from.as_bytes();
        let RangeEnd::Before(end) = &self.end else { return if self.end == RangeEnd::Single { from } else { b"" } };
        let shared = from.iter().zip(end.as_bytes()).take_while(|(one, other)| one == other).count();
        // The range of a prefix, such as `a/` to `a0`, has one more common byte than its two ends share.
        let longer = from.get(..=shared).filter(|longer| KeyRange::prefix(longer).end == self.end);
        longer.unwrap_or(&from[..shared])
    }
}

/// A read of a range.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeQuery {
    pub range: KeyRange,
    /// The most rows. `None` for all.
    pub limit: Option<u64>,
    /// `None` for the newest.
    pub revision: Option<u64>,
    pub sort: SortTarget,
    pub descending: bool,
    pub count_only: bool,
    /// The lowest and the highest mod revision of a row.
    pub modified: (u64, u64),
    /// The same for its create revision.
    pub created: (u64, u64),
}

impl RangeQuery {
    /// All rows of a range, in the order of their keys.
    pub fn all(range: KeyRange) -> RangeQuery {
        let (sort, modified, created) = (SortTarget::Key, (0, u64::MAX), (0, u64::MAX));
        RangeQuery { range, limit: None, revision: None, sort, descending: false, count_only: false, modified, created }
    }

    fn selects(&self, row: &EtcdKeyRow) -> bool {
        let within = |(min, max), revision| (min..=max).contains(&revision);
        within(self.modified, row.mod_revision) && within(self.created, row.create_revision)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SortTarget {
    Key,
    Version,
    Created,
    Modified,
    Value,
}

impl SortTarget {
    fn compare(self, (key, row): &RowRef<'_>, (other_key, other): &RowRef<'_>) -> Ordering {
        match self {
            SortTarget::Key => key.cmp(other_key),
            SortTarget::Version => row.version.cmp(&other.version),
            SortTarget::Created => row.create_revision.cmp(&other.create_revision),
            SortTarget::Modified => row.mod_revision.cmp(&other.mod_revision),
            SortTarget::Value => row.value.cmp(&other.value),
        }
    }
}

type RowRef<'a> = (&'a Key, &'a Arc<EtcdKeyRow>);

/// The response to a [`RangeQuery`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangePage {
    pub rows: Vec<(Key, Arc<EtcdKeyRow>)>,
    /// Whether the limit has cut the rows.
    pub more: bool,
    /// The number of keys in the range, whatever the limit and the filters are.
    pub count: u64,
}

/// The bytes that reads may still visit.
pub(super) struct RangeReadBudget {
    bytes: usize,
    /// The end of the budget decides the result of an entry. So every release must visit the same rows.
    is_in_log: bool,
}

impl RangeReadBudget {
    pub fn of(bytes: usize) -> RangeReadBudget {
        RangeReadBudget { bytes, is_in_log: false }
    }

    pub fn in_log(bytes: usize) -> RangeReadBudget {
        RangeReadBudget { bytes, is_in_log: true }
    }

    /// Charges one visited row to the budget. `None` if the row does not fit.
    pub fn spend(&mut self, key: &Key, row: &EtcdKeyRow) -> Option<()> {
        let left = self.bytes.checked_sub(ETCD_ROW_OVERHEAD + key.as_bytes().len() + row.value.len());
        self.bytes = left.unwrap_or(0);
        left.map(drop)
    }
}

/// All keys at one revision. Cloning is O(1).
#[derive(Debug, Clone)]
pub struct KeySpaceSnapshot(pub(super) Table<EtcdKeyRow>);

impl KeySpaceSnapshot {
    /// Reads these keys, whatever revision the query names.
    pub fn read(&self, query: &RangeQuery) -> RangePage {
        self.0.read(query, &mut RangeReadBudget::of(usize::MAX)).unwrap_or_default()
    }

    /// The same on every server that has these keys, with these values, revisions and leases.
    pub fn digest(&self) -> StateDigest {
        self.0.digest()
    }

    /// Replaces the rows of some keys. `None` removes one.
    pub(super) fn with_rows(mut self, rows: BTreeMap<&Key, &Option<Arc<EtcdKeyRow>>>) -> KeySpaceSnapshot {
        for (key, row) in rows {
            match row {
                Some(row) => self.0.insert(key.clone(), row.clone()),
                None => self.0.remove(key.as_bytes()),
            };
        }
        self
    }
}

impl Table<EtcdKeyRow> {
    pub(super) fn within<'a>(&'a self, range: &'a KeyRange) -> impl Iterator<Item = RowRef<'a>> {
        let from = range.from.as_bytes();
        let (one, many) = match range.end {
            RangeEnd::Single => (self.get(from).map(|row| (&range.from, row)), None),
            _ => (None, Some(self.starting_at(from).take_while(|(key, _)| range.contains(key.as_bytes())))),
        };
        one.into_iter().chain(many.into_iter().flatten())
    }

    pub(super) fn count_within(&self, range: &KeyRange) -> usize {
        let from = range.from.as_bytes();
        match &range.end {
            RangeEnd::Single => self.get(from).into_iter().count(),
            RangeEnd::Before(end) => self.count_from(from).saturating_sub(self.count_from(end.as_bytes())),
            RangeEnd::Open => self.count_from(from),
        }
    }

    /// Narrows an unfiltered query by descending key to the end of its range: `limit` keys, and one more to show that
    /// others follow. `None` for any other query, or if the range has fewer keys.
    fn last_keys(&self, query: &RangeQuery) -> Option<KeyRange> {
        let has_filter = [query.modified, query.created].iter().any(|(min, max)| *min > 0 || *max < u64::MAX);
        if query.sort != SortTarget::Key || !query.descending || has_filter {
            return None;
        }
        let needed = usize::try_from(query.limit?).ok()?.checked_add(1)?;
        let skipped = self.count_within(&query.range).checked_sub(needed)?;
        // The number of keys in the table before the range.
        let before = self.len() - self.count_from(query.range.from.as_bytes());
        Some(KeyRange { from: self.nth_key(before + skipped)?.clone(), end: query.range.end.clone() })
    }

    /// Filters, then sorts, then limits. `None` if that takes more than the budget.
    pub(super) fn read(&self, query: &RangeQuery, budget: &mut RangeReadBudget) -> Option<RangePage> {
        let count = self.count_within(&query.range) as u64;
        if query.count_only {
            return Some(RangePage { count, ..RangePage::default() });
        }
        let limit = query.limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
        let is_sorted = query.sort == SortTarget::Key && !query.descending;
        let mut matching = Vec::new();
        // A log entry takes no shortcut, because the rows that it visits decide its result on every server.
        let last_keys = if budget.is_in_log { None } else { self.last_keys(query) };
        for (key, row) in self.within(last_keys.as_ref().unwrap_or(&query.range)) {
            budget.spend(key, row)?;
            matching.extend(query.selects(row).then_some((key, row)));
            if is_sorted && matching.len() > limit {
                break;
            }
        }
        match query.descending {
            _ if is_sorted => {}
            false => matching.sort_by(|one, other| query.sort.compare(one, other)),
            true => matching.sort_by(|one, other| query.sort.compare(other, one)),
        }
        let more = matching.len() > limit;
        let rows = matching.into_iter().take(limit).map(|(key, row)| (key.clone(), row.clone())).collect();
        Some(RangePage { rows, more, count })
    }
}
