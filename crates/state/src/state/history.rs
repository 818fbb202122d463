//! The history of the keys: each change in the newest revisions, with the row that it replaced (R5).
//!
//! Read forward, the history is the event stream. Undone backward from now, it gives the keys as they were. It is part
//! of the replicated state, and its size is bounded. It loses whole revisions, the oldest first. [`KeyHistory::floor`]
//! says which are lost, so no reader takes a part for the whole.
//!
//! The keys of Consul's API have one history, and those of etcd's another.
//!
//! If a transaction changes a key twice, the history has both changes. Use [`net`] to combine them. Start at
//! [`KeyHistory::after`].

mod search;

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::Vector;
use quorate_base::probe::expensive_check;
use serde::{Deserialize, Serialize};

use self::search::BlockIndex;
use super::digest::{RowHash, StateDigest};
use super::footprint::rounding;
use super::table::{self, Table, TableRow, encode};
use super::{Key, KvRow, StoredRow};
use crate::limits::{HISTORY_BYTES, HISTORY_OVERHEAD, HISTORY_REVISIONS, LARGE_REVISION};

pub use search::{SearchStep, SearchedBlock};

/// A row of a table with a history.
pub(super) trait HistoryRow: TableRow + Clone {
    /// The number of the table in which its history is stored.
    const HISTORY: u8;
    /// Whether the history has blocks for [`KeyHistory::search`], which otherwise reads all changes.
    const HAS_BLOCKS: bool = false;

    fn value(&self) -> &[u8];
}

impl HistoryRow for KvRow {
    const HISTORY: u8 = table::id::HISTORY;

    fn value(&self) -> &[u8] {
        &self.value
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyChange<R = KvRow> {
    pub revision: u64,
    /// The position among the changes of this revision, from 0.
    ordinal: u32,
    pub key: Key,
    /// The old row, or `None` if the key was new.
    pub before: Option<Arc<R>>,
    /// The new row, or `None` if the key was deleted. It is not stored, because the next change of the key, or the
    /// table, has it.
    pub after: Option<Arc<R>>,
}

/// The stored form of a change. Its key is the revision and the ordinal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoredKeyChange<R = KvRow> {
    pub key: Key,
    pub before: Option<Arc<R>>,
}

/// The limits of the history. Both apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryLimits {
    /// The number of revisions that changed keys. 0 keeps nothing.
    pub revisions: u64,
    /// The size of keys and old values, with [`HISTORY_OVERHEAD`] for each change.
    pub bytes: u64,
}

impl Default for HistoryLimits {
    fn default() -> Self {
        HistoryLimits { revisions: HISTORY_REVISIONS, bytes: HISTORY_BYTES }
    }
}

/// The data of the history that belong to no row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(super) struct HistoryHeader {
    pub floor: u64,
    pub bounds: HistoryLimits,
}

#[derive(Debug, Clone, PartialEq)]
pub struct KeyHistory<R = KvRow> {
    changes: Vector<Arc<KeyChange<R>>>,
    frame: HistoryHeader,
    digest: StateDigest,
    /// The number of different revisions. Derived from the changes like `bytes`, not stored.
    revisions: u64,
    bytes: u64,
    /// The [`rounding`] of the old values.
    rounding: u64,
    blocks: BlockIndex,
}

impl<R> Default for KeyHistory<R> {
    fn default() -> Self {
        KeyHistory::beginning(0, HistoryLimits::default())
    }
}

impl<R> KeyHistory<R> {
    /// An empty history that knows nothing about the time before a revision.
    pub(super) fn beginning(floor: u64, bounds: HistoryLimits) -> Self {
        let frame = HistoryHeader { floor, bounds };
        KeyHistory {
            changes: Vector::new(),
            frame,
            digest: StateDigest::default(),
            revisions: 0,
            bytes: 0,
            rounding: 0,
            blocks: BlockIndex::default(),
        }
    }

    /// The history has every change after this revision.
    pub fn floor(&self) -> u64 {
        self.frame.floor
    }

    pub fn bounds(&self) -> HistoryLimits {
        self.frame.bounds
    }

    /// The size of the history, as [`HistoryLimits::bytes`] counts it.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn rounding(&self) -> u64 {
        self.rounding
    }

    pub(super) fn revisions(&self) -> u64 {
        self.revisions
    }

    pub fn len(&self) -> usize {
        self.changes.len()
    }

    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// The changes after a revision, in order. They are complete only if the revision is not below the
    /// [floor](KeyHistory::floor).
    pub fn after(&self, revision: u64) -> impl Iterator<Item = &Arc<KeyChange<R>>> {
        let start = self.position_after(revision);
        expensive_check(|| {
            debug_assert!(
                self.changes.get(start).is_none_or(|first| first.revision > revision),
                "R5: a change is repeated"
            );
            debug_assert!(start == 0 || self.changes[start - 1].revision <= revision, "R5: a change is skipped");
        });
        self.changes.focus().narrow(start..).into_iter().inspect(|_| quorate_base::visits::record())
    }

    pub(super) fn get(&self, position: usize) -> Option<&Arc<KeyChange<R>>> {
        quorate_base::visits::record();
        self.changes.get(position)
    }

    /// The position of the first change after a revision.
    pub(super) fn position_after(&self, revision: u64) -> usize {
        // The comparison is never equal, so the search ends between the last change of `revision` and the next one.
        let search = || {
            let (Ok(start) | Err(start)) = self.changes.binary_search_by(|change| match change.revision <= revision {
                true => std::cmp::Ordering::Less,
                false => std::cmp::Ordering::Greater,
            });
            start
        };
        // Most readers are only a few changes behind, so try the last 16 first. Each step of the binary search has to
        // descend the vector's tree.
        let behind = self.changes.iter().rev().take(16).position(|change| change.revision <= revision);
        behind.map_or_else(search, |behind| self.changes.len() - behind)
    }
}

#[expect(private_bounds, reason = "only the state changes a history")]
impl<R: HistoryRow> KeyHistory<R> {
    /// Undoes the changes after a revision, for some keys.
    pub(super) fn undo(&self, rows: &mut Table<R>, wanted: impl Fn(&[u8]) -> bool, revision: u64) {
        // The oldest change of a key has the row that was there before all changes.
        let mut before = BTreeMap::new();
        for change in self.after(revision).filter(|change| wanted(change.key.as_bytes())) {
            before.entry(&change.key).or_insert(&change.before);
        }
        for (key, row) in before {
            match row {
                Some(row) => drop(rows.insert(key.clone(), row.clone())),
                None => drop(rows.remove(key.as_bytes())),
            }
        }
    }

    /// Adds a change of the newest revision.
    pub(super) fn note(&mut self, revision: u64, key: Key, before: Option<Arc<R>>, after: Option<Arc<R>>) {
        // This revision was too large, and shrinking has dropped it already.
        if revision <= self.frame.floor {
            return;
        }
        let last = self.changes.last().filter(|last| last.revision == revision);
        let ordinal = last.map_or(0, |last| last.ordinal + 1);
        self.append(KeyChange { revision, ordinal, key, before, after });
        self.shrink();
    }

    /// Adds the deletion of the rows with a prefix. If they alone exceed the bounds, they would displace all changes and
    /// then themselves, so the history begins after them.
    pub(super) fn note_deleted_tree(&mut self, revision: u64, prefix: &[u8], rows: &Table<R>) {
        let deleted = || rows.prefix(prefix, None).map(|(key, row)| (key.clone(), Some(row.clone())));
        let mut sizes =
            deleted().map(|(key, before)| KeyChange { revision, ordinal: 0, key, before, after: None }.bytes());
        // Subtracts each size from the limit, and stops at the first that does not fit.
        if sizes.try_fold(self.frame.bounds.bytes, u64::checked_sub).is_some() {
            deleted().for_each(|(key, before)| self.note(revision, key, before, None));
        } else {
            *self = KeyHistory::beginning(revision.max(self.frame.floor), self.frame.bounds);
        }
    }

    /// Whether a small write may have to drop a revision with more than `LARGE_REVISION` changes, either because the
    /// history is nearly full, or because the revisions up to `forgotten` are due to be dropped.
    pub(super) fn may_drop_large_revision(&self, forgotten: u64) -> bool {
        let HistoryLimits { revisions, bytes } = self.frame.bounds;
        let is_full = self.revisions >= revisions || self.bytes + (LARGE_REVISION * HISTORY_OVERHEAD) as u64 > bytes;
        let is_due = |change: &Arc<KeyChange<R>>| {
            change.ordinal as usize >= LARGE_REVISION && (is_full || change.revision <= forgotten)
        };
        // One lookup is enough: if the change at this position has such a high ordinal, its revision is large and
        // begins near the oldest end.
        self.changes.get(2 * LARGE_REVISION).is_some_and(is_due)
    }

    /// Sets new limits, and drops what exceeds them.
    pub(super) fn bind(&mut self, bounds: HistoryLimits) {
        self.frame.bounds = bounds;
        self.shrink();
    }

    pub(super) fn assert_consistent(&self) {
        let (mut last, mut revisions, mut bytes) = ((0, 0), 0, 0);
        for change in &self.changes {
            debug_assert!(change.revision > self.frame.floor, "R5: the history has a change below its floor");
            let follows = if change.ordinal == 0 {
                change.revision > last.0
            } else {
                (change.revision, change.ordinal - 1) == last
            };
            debug_assert!(follows, "R5: the history is out of order, or has a part of a revision");
            revisions += u64::from(change.revision != last.0);
            bytes += change.bytes();
            last = (change.revision, change.ordinal);
        }
        debug_assert_eq!((self.revisions, self.bytes), (revisions, bytes), "the history has miscounted its size");
    }

    fn append(&mut self, change: KeyChange<R>) {
        self.revisions += u64::from(change.ordinal == 0);
        self.bytes += change.bytes();
        self.rounding += change.rounding();
        self.digest.add(change.hash());
        self.changes.push_back(Arc::new(change));
        if R::HAS_BLOCKS {
            self.blocks.note_appended(self.changes.len());
        }
    }

    /// Drops whole revisions, the oldest first, until the history is within its bounds.
    fn shrink(&mut self) {
        let HistoryLimits { revisions, bytes } = self.frame.bounds;
        while (self.revisions > revisions || self.bytes > bytes) && !self.changes.is_empty() {
            self.drop_oldest();
        }
    }

    /// Drops revisions up to this one, but stops when about `max` changes are dropped.
    pub(super) fn forget(&mut self, revision: u64, max: usize) {
        let min = self.len().saturating_sub(max);
        while self.len() > min && self.changes.front().is_some_and(|oldest| oldest.revision <= revision) {
            self.drop_oldest();
        }
    }

    /// Drops revisions until this many bytes are left, but stops when about `max` changes are dropped.
    pub(super) fn shrink_towards(&mut self, bytes: u64, max: usize) {
        let min = self.len().saturating_sub(max);
        while self.len() > min && self.bytes > bytes {
            self.drop_oldest();
        }
    }

    /// Drops the oldest revision, and returns the number of its changes.
    pub(super) fn drop_oldest(&mut self) -> usize {
        let Some(oldest) = self.changes.front().map(|change| change.revision) else { return 0 };
        let before = self.len();
        while let Some(change) = self.changes.front().filter(|change| change.revision == oldest).cloned() {
            self.changes.pop_front();
            if R::HAS_BLOCKS {
                self.blocks.note_dropped();
            }
            self.digest.remove(change.hash());
            self.bytes -= change.bytes();
            self.rounding -= change.rounding();
        }
        self.revisions -= 1;
        self.frame.floor = oldest;
        before - self.len()
    }
}

/// The history as rows of the state.
#[expect(private_bounds, reason = "only the state stores a history")]
impl<R: HistoryRow> KeyHistory<R> {
    pub(super) fn frame(&self) -> HistoryHeader {
        self.frame
    }

    pub(super) fn digest(&self) -> StateDigest {
        self.digest
    }

    /// The stored rows of the changes that follow the row with this key, or all of them.
    pub(super) fn stored_after<'a>(&'a self, key: Option<&'a [u8]>) -> impl Iterator<Item = StoredRow> + 'a {
        // A key begins with its revision. Start with that revision's first change, and skip up to the key.
        let revision = key.and_then(<[u8]>::first_chunk).map_or(0, |revision| u64::from_be_bytes(*revision));
        let changes = self.after(revision.saturating_sub(1));
        changes
            .skip_while(move |change| key.is_some_and(|key| change.position()[..] <= *key))
            .map(|change| change.stored(true))
    }

    /// Changes are added at one end and dropped at the other, so all differences are at the ends.
    pub(super) fn visit_changes(&self, older: &Self, visit: &mut dyn FnMut(StoredRow)) {
        let dropped = older.changes.iter().take_while(|change| change.revision <= self.frame.floor);
        dropped.for_each(|change| visit(change.stored(false)));
        let newest = older.changes.last().map_or(0, |change| change.revision).max(older.frame.floor);
        self.after(newest).for_each(|change| visit(change.stored(true)));
    }

    /// Builds the history from its stored rows and the current keys.
    pub(super) fn load(frame: HistoryHeader, stored: BTreeMap<Position, StoredKeyChange<R>>, rows: &Table<R>) -> Self {
        let mut history = KeyHistory { frame, ..KeyHistory::default() };
        // Goes from the newest change to the oldest. The old row of a change is the new row of the change before.
        let mut since: BTreeMap<Key, Option<Arc<R>>> = BTreeMap::new();
        let newest_first = stored.into_iter().rev().map(|((revision, ordinal), StoredKeyChange { key, before })| {
            let after = since.insert(key.clone(), before.clone()).unwrap_or_else(|| rows.get(key.as_bytes()).cloned());
            KeyChange { revision, ordinal, key, before, after }
        });
        let changes: Vec<KeyChange<R>> = newest_first.collect();
        changes.into_iter().rev().for_each(|change| history.append(change));
        history
    }
}

/// The revision and the ordinal of a change.
pub(super) type Position = (u64, u32);

/// Reads a position from the key of a stored row.
pub(super) fn position(key: &Key) -> Option<Position> {
    let (revision, ordinal) = key.as_bytes().split_first_chunk()?;
    Some((u64::from_be_bytes(*revision), u32::from_be_bytes(ordinal.try_into().ok()?)))
}

impl<R> KeyChange<R> {
    /// The same change for a reader that must not see the old row.
    pub fn without_before(self) -> Self {
        KeyChange { before: None, ..self }
    }
}

#[expect(private_bounds, reason = "its functions are private, too")]
impl<R: HistoryRow> KeyChange<R> {
    fn bytes(&self) -> u64 {
        let value = self.before.as_ref().map_or(0, |row| row.value().len());
        (HISTORY_OVERHEAD + self.key.as_bytes().len() + value) as u64
    }

    fn rounding(&self) -> u64 {
        self.before.as_ref().map_or(0, |row| rounding(row.value().len()))
    }

    /// Big-endian, so that the order of the keys is the order of the changes.
    fn position(&self) -> [u8; 12] {
        let mut position = [0; 12];
        position[..8].copy_from_slice(&self.revision.to_be_bytes());
        position[8..].copy_from_slice(&self.ordinal.to_be_bytes());
        position
    }

    fn hash(&self) -> StateDigest {
        let mut hash = RowHash::new(R::HISTORY, &self.position());
        hash.bytes(self.key.as_bytes());
        hash.option(self.before.as_ref().map(|_| &b""[..]));
        if let Some(row) = &self.before {
            row.fields(&mut hash);
        }
        hash.finish()
    }

    /// The change as a stored row, or as the removal of that row unless `kept`.
    fn stored(&self, kept: bool) -> StoredRow {
        let row = kept.then(|| encode(&StoredKeyChange { key: self.key.clone(), before: self.before.clone() }));
        StoredRow { table: R::HISTORY, key: self.position().to_vec(), row }
    }
}

/// Combines the changes of one revision: each key comes once, with its first old row and its last new row. A key that
/// was created and deleted in the same revision is left out.
pub fn net<'a>(changes: impl IntoIterator<Item = &'a Arc<KeyChange>>) -> Vec<Arc<KeyChange>> {
    let mut positions: BTreeMap<&Key, usize> = BTreeMap::new();
    let mut net: Vec<Arc<KeyChange>> = Vec::new();
    for change in changes {
        match positions.get(&change.key) {
            Some(position) => {
                let first = &mut net[*position];
                *first = Arc::new(KeyChange { after: change.after.clone(), ..KeyChange::clone(first) });
            }
            None => {
                positions.insert(&change.key, net.len());
                net.push(change.clone());
            }
        }
    }
    net.retain(|change| change.before.is_some() || change.after.is_some());
    net
}
