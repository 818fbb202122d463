//! The event stream: every change of the keys under a prefix, once and in order, from any revision in the history (R5).
//!
//! A reader is a position in the replicated [history](crate::state::KeyHistory), and a wait. Nothing is queued for it,
//! so a slow reader costs no more than a fast one. A reader that falls behind the history is told so. The stream never
//! skips a change without saying so.
//!
//! Start at [`KeyChangeStream::ready`].

use std::iter;
use std::sync::Arc;

use quorate_base::probe;
use quorate_base::probe::expensive_check;

use super::query::{ReadOptions, ReadResponse};
use super::watch::{WatchRegistration, WatchScope};
use super::{ReadResult, Store};
use crate::acl::Authorizer;
use crate::error::{Error, Result};
use crate::limits;
use crate::raft::StateView;
use crate::state::{Key, KeyChange, KeyHistory, KvTable, WatchSubject, history};
use crate::world::{FaultPoint, Instant};

/// The history no longer reaches back to what was requested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HistoryCompacted {
    /// The oldest revision in the history.
    pub oldest: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyStreamEvent {
    /// All changes of one revision under the prefix.
    Changes {
        revision: u64,
        /// At least one. Each key comes once.
        changes: Vec<Arc<KeyChange>>,
    },
    /// There is no other change up to this revision.
    Bookmark(u64),
    /// The last event: the history has lost the changes after this revision.
    Gone {
        /// The last revision that the reader has got.
        after: u64,
        forgotten: HistoryCompacted,
    },
    /// The last event: a backup was restored. No changes lead from the old content to the new one.
    Restored {
        /// The last revision that the reader has got.
        after: u64,
        forgotten: HistoryCompacted,
        /// The revision of the restore.
        epoch: u64,
    },
}

/// What a reader finds within a bounded scan of the history.
pub enum HistoryScanResult {
    Event(KeyStreamEvent),
    /// The next revision has too many changes for one step. The position has moved past it, so the caller must collect
    /// and deliver them.
    Long(Box<LongChanges>),
    /// The scan has used up its budget before the end of the history. The reader should scan again without a wait.
    Paused,
}

/// The changes of a revision that has too many for one step.
pub struct LongChanges {
    pub revision: u64,
    history: KeyHistory,
    prefix: Key,
    pub(super) authorizer: Authorizer,
}

impl LongChanges {
    /// The most memory that the result of [`LongChanges::collect`] takes.
    pub fn memory(&self) -> usize {
        // `after` counts the changes after a revision, so the difference below counts those of this one.
        let after = |revision| self.history.after(revision).size_hint().0;
        (after(self.revision - 1) - after(self.revision)) * size_of::<Arc<KeyChange>>()
    }

    /// As in [`KeyStreamEvent::Changes`], but there may be none.
    pub fn collect(self) -> Vec<Arc<KeyChange>> {
        let all = self.history.after(self.revision - 1).take_while(|change| change.revision == self.revision);
        let mut changes = history::net(all.filter(|change| change.key.as_bytes().starts_with(self.prefix.as_bytes())));
        changes.retain(|change| self.authorizer.key(change.key.as_bytes()));
        changes.shrink_to_fit();
        changes
    }
}

/// Bounds the changes that a reader examines.
pub struct ScanBudget {
    max: usize,
    left: usize,
}

impl ScanBudget {
    /// A revision with more changes than this is [long](LongChanges).
    pub fn new(max: usize) -> ScanBudget {
        ScanBudget { max, left: max }
    }

    /// Allows the full number of changes again. Call it after other tasks have run.
    pub fn refill(&mut self) {
        self.left = self.max;
    }
}

impl HistoryScanResult {
    /// For a scan without a bound, which finds only events.
    pub(super) fn into_event(self) -> Option<KeyStreamEvent> {
        if let HistoryScanResult::Event(event) = self { Some(event) } else { None }
    }
}

pub struct KeyChangeStream {
    store: Store,
    prefix: Key,
    wait: WatchRegistration,
    /// The reader has got all changes up to this revision.
    position: u64,
    /// When the next bookmark is due. The first one comes when the reader has all changes from before the stream began.
    bookmark: Instant,
    epoch: u64,
    over: bool,
}

impl Store {
    /// Begins a stream of the changes under a prefix: those after `since`, or from now on.
    ///
    /// # Errors
    /// As [`Store::read`]. [`Error::Request`] if `since` is no revision of this cluster. If the history has lost the
    /// changes, the result contains [`HistoryCompacted`].
    pub async fn stream(
        &self,
        options: &ReadOptions,
        prefix: Key,
        since: Option<u64>,
    ) -> Result<Result<KeyChangeStream, HistoryCompacted>> {
        let view = self.fresh_view(options).await?.view;
        let (position, view) = match since {
            None => (view.state.revision(), view),
            Some(since) => (since, self.reached(view, since).await?),
        };
        let floor = view.state.kv().history().floor();
        if position < floor {
            return Ok(Err(HistoryCompacted { oldest: floor }));
        }
        let (epoch, wait) =
            (view.state.epoch(), self.inner.watch.wait(WatchScope::Prefix(WatchSubject::Kv, prefix.clone()))?);
        let bookmark = self.inner.world.clock.now();
        Ok(Ok(KeyChangeStream { store: self.clone(), prefix, wait, position, bookmark, epoch, over: false }))
    }

    /// The keys under a prefix as they were at a revision.
    ///
    /// # Errors
    /// As [`Store::stream`].
    pub async fn past(
        &self,
        options: &ReadOptions,
        prefix: Key,
        at: u64,
    ) -> Result<Result<ReadResponse<KvTable>, HistoryCompacted>> {
        let now = match self.remembering(options, at).await? {
            Ok(now) => now,
            forgotten => return Ok(forgotten),
        };
        // Undoing the whole history can take a while.
        let undo = move || now.map(|table| Some(table.as_of(at, prefix.as_bytes())));
        self.inner.world.blocking(undo).await.map(Ok).map_err(|lost| Error::Retry(lost.to_string()))
    }

    /// The keys as they are now, with a history that reaches back to a revision. The response has that index.
    ///
    /// # Errors
    /// As [`Store::stream`].
    pub async fn remembering(
        &self,
        options: &ReadOptions,
        at: u64,
    ) -> Result<Result<ReadResponse<KvTable>, HistoryCompacted>> {
        let mut fresh = self.fresh_view(options).await?;
        fresh.view = self.reached(fresh.view, at).await?;
        let table = fresh.view.state.kv();
        if at < table.history().floor() {
            return Ok(Err(HistoryCompacted { oldest: table.history().floor() }));
        }
        Ok(Ok(self.read_response(ReadResult { value: Some(table.clone()), index: at }, &fresh)))
    }

    /// A view that has reached a revision. If this server is behind, it reads linearizably.
    async fn reached(&self, view: Arc<StateView>, revision: u64) -> Result<Arc<StateView>> {
        // Clients see the empty store as index 1.
        let reaches = |view: &StateView| view.state.revision().max(1) >= revision;
        if reaches(&view) {
            return Ok(view);
        }
        probe!("a stream or a read of the past is ahead of its server");
        let view = self.inner.raft.linearizable().await?;
        if reaches(&view) {
            return Ok(view);
        }
        let now = view.state.revision();
        Err(Error::Request(format!(
            "index {revision} is ahead of the store, which is at {now}: it was given by another cluster, or is mistyped"
        )))
    }
}

impl KeyChangeStream {
    /// The reader has got all changes up to this revision.
    pub fn position(&self) -> u64 {
        self.position
    }

    /// The next event, if there is one now. No event follows [`KeyStreamEvent::Gone`] or [`KeyStreamEvent::Restored`].
    pub fn ready(&mut self) -> Option<KeyStreamEvent> {
        let event = self.scan(&mut ScanBudget::new(usize::MAX))?.into_event()?;
        if matches!(event, KeyStreamEvent::Changes { .. }) {
            self.postpone_bookmark();
        }
        Some(event)
    }

    /// Like `ready`, but examines only as many changes as `budget` allows. It does not postpone the bookmark: the
    /// caller may leave changes out, and calls `postpone_bookmark` if it delivers any.
    pub(super) fn scan(&mut self, budget: &mut ScanBudget) -> Option<HistoryScanResult> {
        if self.over {
            return None;
        }
        // Skip the revisions that are known to have no change under the prefix.
        let delivered = self.position;
        self.position = self.wait.quiet_after(self.position);
        let inner = &self.store.inner;
        let view = inner.raft.view();
        let table = view.state.kv();
        expensive_check(|| self.assert_nothing_skipped(table.history(), delivered));

        // The stream ends if the history no longer reaches back to its position.
        let oldest = table.history().floor();
        if self.position < oldest {
            self.over = true;
            return Some(HistoryScanResult::Event(self.last_event(oldest, view.state.epoch())));
        }

        // Find the next revision with changes under the prefix.
        let mut rest = table.history().after(self.position).peekable();
        while let Some(revision) = rest.peek().map(|change| change.revision) {
            if budget.left == 0 {
                return Some(HistoryScanResult::Paused);
            }
            debug_assert!(revision > self.position, "R5: a stream repeats a revision");
            self.position = revision;
            // One change beyond the budget shows that the revision is too long for one step.
            let mut examined = 0;
            let of_revision = iter::from_fn(|| rest.next_if(|change| change.revision == revision));
            let bounded = of_revision.take(budget.max.saturating_add(1)).inspect(|_| examined += 1);
            let changes = history::net(bounded.filter(|change| self.is_under_prefix(change)));
            budget.left = budget.left.saturating_sub(examined);
            if examined > budget.max {
                let (history, prefix, authorizer) = (table.history().clone(), self.prefix.clone(), Authorizer::open());
                return Some(HistoryScanResult::Long(LongChanges { revision, history, prefix, authorizer }.into()));
            }
            if !changes.is_empty() {
                return Some(HistoryScanResult::Event(KeyStreamEvent::Changes { revision, changes }));
            }
        }

        // The reader has all changes. Send a bookmark if one is due.
        self.position = self.position.max(view.state.revision());
        if inner.world.clock.now() < self.bookmark {
            return None;
        }
        self.schedule_bookmark();
        Some(HistoryScanResult::Event(KeyStreamEvent::Bookmark(self.position)))
    }

    fn is_under_prefix(&self, change: &KeyChange) -> bool {
        change.key.as_bytes().starts_with(self.prefix.as_bytes())
    }

    /// Asserts that no change under the prefix lies between `delivered` and the position.
    fn assert_nothing_skipped(&self, history: &KeyHistory, delivered: u64) {
        let mut skipped = history.after(delivered).take_while(|change| change.revision <= self.position);
        assert!(!skipped.any(|change| self.is_under_prefix(change)), "R5: a stream skips a change");
    }

    /// The event that tells why the history begins only at `oldest`. `epoch` is that of the current state.
    fn last_event(&self, oldest: u64, epoch: u64) -> KeyStreamEvent {
        let (after, forgotten) = (self.position, HistoryCompacted { oldest });
        probe!(epoch == self.epoch, "the history overtakes an open event stream");
        probe!(epoch != self.epoch, "a restore ends an event stream");
        if epoch == self.epoch {
            KeyStreamEvent::Gone { after, forgotten }
        } else {
            KeyStreamEvent::Restored { after, forgotten, epoch }
        }
    }

    /// Waits until there may be an event.
    pub async fn changed(&self) {
        let world = &self.store.inner.world;
        world.stall_point(FaultPoint::StreamWait).await;
        let left = self.bookmark.since(world.clock.now());
        let _ = world.timeout(left, self.wait.changed()).await;
    }

    /// Whether the last event has come.
    pub fn is_over(&self) -> bool {
        self.over
    }

    /// Restarts the bookmark's interval, because a stream that delivers changes needs none. A bookmark that is due
    /// stays due.
    pub(super) fn postpone_bookmark(&mut self) {
        if self.store.inner.world.clock.now() < self.bookmark {
            self.schedule_bookmark();
        }
    }

    fn schedule_bookmark(&mut self) {
        self.bookmark = self.store.inner.world.clock.now() + limits::BOOKMARK_INTERVAL;
    }
}
