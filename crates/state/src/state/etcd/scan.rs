//! A read of a range that goes on piece by piece, and holds no list of its rows.
//!
//! It serves a range without sorting or filters. A sorted range and a transaction collect pointers to their rows
//! instead.

use super::{EtcdKeyRow, KeyRange, KeySpaceSnapshot, RangeQuery, SortTarget};
use crate::state::Key;

/// The remaining rows of a query. Cloning is O(1).
#[derive(Debug, Clone)]
pub struct RangeScan {
    snapshot: KeySpaceSnapshot,
    /// It begins with the next row.
    range: KeyRange,
    remaining: u64,
    /// As in [`RangePage`](super::RangePage).
    pub more: bool,
    pub count: u64,
}

impl RangeScan {
    /// Whether a query neither filters nor sorts.
    pub fn supports(query: &RangeQuery) -> bool {
        query.sort == SortTarget::Key && !query.descending && [query.modified, query.created] == [(0, u64::MAX); 2]
    }

    /// Begins a [supported](RangeScan::supports) query on these keys, whatever revision it names.
    pub fn new(snapshot: KeySpaceSnapshot, query: RangeQuery) -> RangeScan {
        let count = snapshot.0.count_within(&query.range) as u64;
        let remaining = if query.count_only { 0 } else { query.limit.unwrap_or(count).min(count) };
        RangeScan { snapshot, range: query.range, remaining, more: !query.count_only && remaining < count, count }
    }

    pub fn is_finished(&self) -> bool {
        self.remaining == 0
    }

    /// The remaining rows, without advancing.
    pub fn rows(&self) -> impl Iterator<Item = (&Key, &EtcdKeyRow)> {
        let remaining = usize::try_from(self.remaining).unwrap_or(usize::MAX);
        self.snapshot.0.within(&self.range).take(remaining).map(|(key, row)| (key, &**row))
    }

    /// Consumes rows up to the first one after which `wants_more` is false.
    pub fn advance(&mut self, wants_more: &mut dyn FnMut(&Key, &EtcdKeyRow) -> bool) {
        // The number of consumed rows and the key to go on with, or `None` if no row is left.
        let next = {
            let mut rows = self.rows();
            let last = rows.position(|(key, row)| !wants_more(key, row));
            last.and_then(|last| Some((last as u64 + 1, rows.next()?.0.clone())))
        };
        match next {
            Some((consumed, key)) => {
                self.remaining -= consumed;
                self.range.from = key;
            }
            None => self.remaining = 0,
        }
    }
}
