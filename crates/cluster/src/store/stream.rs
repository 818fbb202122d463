//! The event stream: every change of the keys under a prefix, once and in order, from any revision in the history (R5).
//!
//! A reader is a position in the replicated [history](crate::state::History), and a wait. Nothing is queued for it, so
//! a slow reader costs no more than a fast one. A reader that falls behind the history is told so. The stream never
//! skips a change without saying so.
//!
//! Start at [`Stream::ready`].

use std::sync::Arc;

use super::query::{Answer, ReadOptions};
use super::watch::{Scope, Wait};
use super::{Found, Store};
use crate::error::{Error, Result};
use crate::limits;
use crate::raft::View;
use crate::state::{Change, Key, KvTable, Subject, history};
use crate::world::{FaultPoint, Instant};

/// The history no longer reaches back to what was asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Forgotten {
    /// The oldest revision in the history.
    pub oldest: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// All changes of one revision under the prefix.
    Changes {
        revision: u64,
        /// At least one. Each key comes once.
        changes: Vec<Arc<Change>>,
    },
    /// There is no other change up to this revision.
    Bookmark(u64),
    /// The last event: the history has lost the changes after this revision.
    Gone {
        /// The last revision that the reader has got.
        after: u64,
        forgotten: Forgotten,
    },
    /// The last event: a backup was restored. No changes lead from the old content to the new one.
    Restored {
        /// The last revision that the reader has got.
        after: u64,
        forgotten: Forgotten,
        /// The revision of the restore.
        epoch: u64,
    },
}

pub struct Stream {
    store: Store,
    prefix: Key,
    wait: Wait,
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
    /// changes, the result contains [`Forgotten`].
    pub async fn stream(
        &self,
        options: &ReadOptions,
        prefix: Key,
        since: Option<u64>,
    ) -> Result<Result<Stream, Forgotten>> {
        let view = self.look(options).await?.view;
        let (position, view) = match since {
            None => (view.state.revision(), view),
            Some(since) => (since, self.reached(view, since).await?),
        };
        let floor = view.state.kv().history().floor();
        if position < floor {
            return Ok(Err(Forgotten { oldest: floor }));
        }
        let (epoch, wait) = (view.state.epoch(), self.inner.watch.wait(Scope::Prefix(Subject::Kv, prefix.clone()))?);
        let bookmark = self.inner.world.clock.now();
        Ok(Ok(Stream { store: self.clone(), prefix, wait, position, bookmark, epoch, over: false }))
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
    ) -> Result<Result<Answer<KvTable>, Forgotten>> {
        let now = match self.remembering(options, at).await? {
            Ok(now) => now,
            forgotten => return Ok(forgotten),
        };
        // Undoing the whole history can take a while.
        let undo = move || now.map(|table| Some(table.as_of(at, prefix.as_bytes())));
        self.inner.world.blocking(undo).await.map(Ok).map_err(|lost| Error::Retry(lost.to_string()))
    }

    /// The keys as they are now, with a history that reaches back to a revision. The answer has that index.
    ///
    /// # Errors
    /// As [`Store::stream`].
    pub async fn remembering(&self, options: &ReadOptions, at: u64) -> Result<Result<Answer<KvTable>, Forgotten>> {
        let mut look = self.look(options).await?;
        look.view = self.reached(look.view, at).await?;
        let table = look.view.state.kv();
        if at < table.history().floor() {
            return Ok(Err(Forgotten { oldest: table.history().floor() }));
        }
        Ok(Ok(self.answer(Found { value: Some(table.clone()), index: at }, &look)))
    }

    /// A view that has reached a revision. If this server is behind, it reads linearizably.
    async fn reached(&self, view: Arc<View>, revision: u64) -> Result<Arc<View>> {
        // Clients see the empty store as index 1.
        let reaches = |view: &View| view.state.revision().max(1) >= revision;
        if reaches(&view) {
            return Ok(view);
        }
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

impl Stream {
    /// The reader has got all changes up to this revision.
    pub fn position(&self) -> u64 {
        self.position
    }

    /// The next event, if there is one now. No event follows [`Event::Gone`] or [`Event::Restored`].
    pub fn ready(&mut self) -> Option<Event> {
        let event = self.next_event()?;
        if matches!(event, Event::Changes { .. }) {
            self.postpone_bookmark();
        }
        Some(event)
    }

    /// [`Stream::ready`] for a caller that may leave changes out. It postpones the bookmark for those that it delivers.
    pub(super) fn next_event(&mut self) -> Option<Event> {
        if self.over {
            return None;
        }
        self.position = self.wait.quiet_after(self.position);
        let inner = &self.store.inner;
        let view = inner.raft.view();
        let table = view.state.kv();
        let oldest = table.history().floor();
        if self.position < oldest {
            self.over = true;
            let (after, forgotten, epoch) = (self.position, Forgotten { oldest }, view.state.epoch());
            return Some(match epoch == self.epoch {
                true => Event::Gone { after, forgotten },
                false => Event::Restored { after, forgotten, epoch },
            });
        }
        while let Some(changes) = next_revision(table, self.prefix.as_bytes(), self.position) {
            let revision = changes[0].revision;
            self.position = revision;
            let changes = history::net(&changes);
            if !changes.is_empty() {
                return Some(Event::Changes { revision, changes });
            }
        }
        self.position = self.position.max(view.state.revision());
        if inner.world.clock.now() < self.bookmark {
            return None;
        }
        self.rest();
        Some(Event::Bookmark(self.position))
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

    /// A stream that delivers changes needs no bookmark, unless one is due already.
    pub(super) fn postpone_bookmark(&mut self) {
        if self.store.inner.world.clock.now() < self.bookmark {
            self.rest();
        }
    }

    fn rest(&mut self) {
        self.bookmark = self.store.inner.world.clock.now() + limits::BOOKMARK_INTERVAL;
    }
}

/// The changes under a prefix in the next revision that has any.
fn next_revision(table: &KvTable, prefix: &[u8], position: u64) -> Option<Vec<Arc<Change>>> {
    let mut changes = table.history().after(position).filter(|change| change.key.as_bytes().starts_with(prefix));
    let first = changes.next()?;
    let rest = changes.take_while(|change| change.revision == first.revision);
    Some([first].into_iter().chain(rest).cloned().collect())
}
