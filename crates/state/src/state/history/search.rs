//! Finds the changes of a range of keys in a history, without reading the changes of other keys.
//!
//! The history is cut into aligned blocks of a few sizes. The first search that needs a block sorts it by key, and all
//! clones of the history share that order. So a write sorts nothing, and a history that nobody searches has no orders.
//! With all orders, the index takes less than 10 bytes of the `HISTORY_OVERHEAD` that each change is charged.
//!
//! Start at [`KeyHistory::search`].

use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::{fmt, iter};

use imbl::Vector;
use quorate_base::visits;

use super::{KeyChange, KeyHistory};
use crate::state::cursor::TableCursor;
use crate::state::etcd::KeyRange;

/// The numbers of changes in blocks. Each divides the next. A reader cannot pause while it sorts a block, which limits
/// the largest one.
const BLOCK_SIZES: [usize; 3] = [64, 256, 1024];
const SMALLEST_BLOCK: usize = BLOCK_SIZES[0];
/// The changes that a binary search in a block visits, roughly.
const BLOCK_SEARCH_VISITS: usize = 12;
/// While at least one in so many changes is in the range, reading all of them is cheaper than sorting them.
const DENSE: usize = 8;

/// The offsets of a block's changes, in the order of their keys.
type BlockOrder = OnceLock<Box<[u16]>>;

/// The orders of a history's blocks. Derived from the changes, not stored.
#[derive(Clone, Default)]
pub(super) struct BlockIndex {
    /// The number of changes that the history has dropped. Blocks are aligned to the first one that it ever had.
    dropped: usize,
    /// For each end of a smallest block, the order of each size that ends there. An entry is added only after its
    /// changes, so histories that share it also share those.
    ends: Arc<Vector<Arc<[BlockOrder; BLOCK_SIZES.len()]>>>,
}

impl BlockIndex {
    /// Follows a new change, with which the history has `len` changes.
    pub fn note_appended(&mut self, len: usize) {
        if (self.dropped + len).is_multiple_of(SMALLEST_BLOCK) {
            Arc::make_mut(&mut self.ends).push_back(Arc::default());
        }
    }

    /// Follows the loss of the oldest change.
    pub fn note_dropped(&mut self) {
        self.dropped += 1;
        if self.dropped.is_multiple_of(SMALLEST_BLOCK) {
            Arc::make_mut(&mut self.ends).pop_front();
        }
    }

    /// The largest block that begins with these positions and lies within them, with its size.
    fn first_block(&self, positions: &Range<usize>) -> Option<(usize, &BlockOrder)> {
        let start = self.dropped + positions.start;
        let level = BLOCK_SIZES.iter().rposition(|size| start.is_multiple_of(*size) && *size <= positions.len())?;
        let size = BLOCK_SIZES[level];
        let end = self.ends.get((start + size) / SMALLEST_BLOCK - self.dropped / SMALLEST_BLOCK - 1)?;
        Some((size, &end[level]))
    }

    /// The number of changes from a position to the end of its smallest block.
    fn until_next_block(&self, position: usize) -> usize {
        SMALLEST_BLOCK - (self.dropped + position) % SMALLEST_BLOCK
    }
}

/// The index is no part of a history's content.
impl PartialEq for BlockIndex {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl fmt::Debug for BlockIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BlockIndex")
    }
}

/// A bounded piece of a search's work.
pub enum SearchStep<'a, R> {
    /// It can be outside the range. Changes come in the order of the history.
    Change(&'a Arc<KeyChange<R>>),
    /// The block's changes in the range follow.
    Block(SearchedBlock),
}

pub struct SearchedBlock {
    /// That of its first change. All changes of the range in earlier revisions have come.
    pub revision: u64,
    pub len: usize,
    /// Whether this search had to sort it, which no later one must.
    pub was_unsorted: bool,
}

impl SearchedBlock {
    /// The changes that the search has visited in the block, beside those in the range.
    pub fn visits(&self) -> usize {
        BLOCK_SEARCH_VISITS + if self.was_unsorted { self.len } else { 0 }
    }
}

/// How far a search has come. It goes piece by piece, and either reads all changes of a piece or searches it as a block.
#[derive(Clone)]
struct HistorySearch {
    range: KeyRange,
    /// The positions after the current piece.
    rest: Range<usize>,
    /// What is left of the current piece if all of it is read.
    unread: Range<usize>,
    /// What is left of it if it is a block, with the next position last.
    found: Vec<usize>,
    piece_len: usize,
    /// The changes of the current piece that were in the range.
    matches: usize,
}

impl HistorySearch {
    /// A search in the revisions after `after`, up to `last`.
    fn new<R>(history: &KeyHistory<R>, range: KeyRange, after: u64, last: u64) -> HistorySearch {
        let rest = if after < last { history.position_after(after)..history.position_after(last) } else { 0..0 };
        HistorySearch { range, rest, unread: 0..0, found: Vec::new(), piece_len: 0, matches: 0 }
    }

    /// `history` must be the one that the search has begun in. The steps do not depend on which blocks are sorted.
    fn next_step<'a, R>(&mut self, history: &'a KeyHistory<R>) -> Option<SearchStep<'a, R>> {
        loop {
            if let Some(position) = self.found.pop().or_else(|| self.unread.next()) {
                let change = history.get(position)?;
                self.matches += usize::from(self.range.contains(change.key.as_bytes()));
                return Some(SearchStep::Change(change));
            }
            if self.rest.is_empty() {
                return None;
            }

            // Search a block only after a piece with few matches. So the first piece is always read.
            let is_sparse = self.matches * DENSE < self.piece_len;
            let block = if is_sparse { history.blocks.first_block(&self.rest) } else { None };
            if let Some((size, order)) = block {
                let piece = self.begin_piece(size);
                return Some(SearchStep::Block(self.search_block(history, piece, order)));
            }
            self.unread = self.begin_piece(history.blocks.until_next_block(self.rest.start).min(self.rest.len()));
        }
    }

    /// Takes the next positions.
    fn begin_piece(&mut self, len: usize) -> Range<usize> {
        let start = self.rest.start;
        (self.rest.start, self.piece_len, self.matches) = (start + len, len, 0);
        start..start + len
    }

    /// Fills `found` with the positions of a block that are in the range.
    fn search_block<R>(&mut self, history: &KeyHistory<R>, block: Range<usize>, order: &BlockOrder) -> SearchedBlock {
        let was_unsorted = order.get().is_none();
        let order = order.get_or_init(|| history.order_of(block.clone()));
        let position = |offset: &u16| block.start + usize::from(*offset);
        let is_below = |offset: &u16| history.key_at(position(offset)) < self.range.from.as_bytes();

        // Look at both ends first, because the keys of one deletion or one client often lie all on one side.
        let first = if order.last().is_some_and(is_below) {
            order.len()
        } else if order.first().is_some_and(is_below) {
            order.partition_point(is_below)
        } else {
            0
        };
        let positions = order[first..].iter().map(position);
        self.found.extend(positions.take_while(|position| self.range.contains(history.key_at(*position))));
        self.found.sort_unstable_by(|one, other| other.cmp(one));
        SearchedBlock { revision: history.changes[block.start].revision, len: block.len(), was_unsorted }
    }
}

impl<R> KeyHistory<R> {
    /// The changes of a range in the revisions after `after`, up to `last`, among few others. They are complete only if
    /// `after` is not below the [floor](KeyHistory::floor).
    pub fn search(&self, range: KeyRange, after: u64, last: u64) -> impl Iterator<Item = SearchStep<'_, R>> {
        let mut search = HistorySearch::new(self, range, after, last);
        iter::from_fn(move || search.next_step(self))
    }

    /// The changes of one revision in a range. Other work yields `None`, so that the reader can pause.
    pub fn into_revision(self, revision: u64, range: KeyRange) -> impl TableCursor<Option<Arc<KeyChange<R>>>>
    where
        R: Clone + Send + Sync + 'static,
    {
        let mut search = HistorySearch::new(&self, range, revision.saturating_sub(1), revision);
        let steps = iter::from_fn(move || {
            Some(match search.next_step(&self)? {
                SearchStep::Change(change) if search.range.contains(change.key.as_bytes()) => {
                    iter::repeat_n(Some(change.clone()), 1)
                }
                SearchStep::Change(_) => iter::repeat_n(None, 1),
                // A clone of the cursor must yield the same items, so a block counts as work even if it was sorted.
                SearchStep::Block(block) => iter::repeat_n(None, block.len / 2),
            })
        });
        steps.flatten()
    }

    fn key_at(&self, position: usize) -> &[u8] {
        visits::record();
        self.changes[position].key.as_bytes()
    }

    fn order_of(&self, block: Range<usize>) -> Box<[u16]> {
        let keys = Vec::from_iter(block.map(|position| self.key_at(position)));
        let mut order = Box::from_iter(0..keys.len() as u16);
        order.sort_unstable_by_key(|offset| keys[usize::from(*offset)]);
        order
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_index_takes_less_than_ten_bytes_for_each_change_and_goes_with_its_changes() {
        // An entry has two reference counts, and a pointer in the vector.
        let entry = size_of::<[BlockOrder; BLOCK_SIZES.len()]>() + 3 * size_of::<usize>();
        assert!(entry.div_ceil(SMALLEST_BLOCK) + BLOCK_SIZES.len() * size_of::<u16>() < 10);

        let mut index = BlockIndex::default();
        (1..=10 * SMALLEST_BLOCK).for_each(|len| index.note_appended(len));
        (0..9 * SMALLEST_BLOCK).for_each(|_| index.note_dropped());
        assert_eq!(index.ends.len(), 1);
    }
}
