//! While writes flow, a commit needs no messages of its own.
//!
//! After each commit, openraft sends every follower a *notice*, a message without entries, and the follower answers it.
//! So a lone write takes two rounds of messages. While entries follow each other within [`limits::COMMIT_DELAY`], the
//! second round waits for the next write instead, and at most for that time:
//!
//! - The leader drops the notice, because the next entries carry the commit too. It does that only for a *patient*
//!   follower, on which no client has lately waited for an entry.
//! - A follower that gets a notice applies the entries at once, and sends its answer together with the next one.
//!
//! No guarantee depends on this, because a network can delay both messages as well.
//!
//! A client counts as having waited if its watch has woken, its linearizable read has arrived, or its write was
//! forwarded.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use futures_util::stream::{Fuse, Peekable};
use futures_util::{Stream, StreamExt};
use openraft::raft::AppendEntriesRequest;
use quorate_base::internal::probe;
use tokio::sync::watch;

use super::types::TypeConfig;
use crate::limits;
use crate::world::{Instant, World};

type Request = AppendEntriesRequest<TypeConfig>;

/// Whether a client of this server has waited for an entry: a watch that it woke, a read, or a forwarded write.
#[derive(Clone, Default)]
pub(crate) struct Demand(Arc<AtomicBool>);

impl Demand {
    pub(crate) fn note(&self) {
        // Many threads come here, and a store would take the cache line from the others.
        if !self.0.load(Relaxed) {
            self.0.store(true, Relaxed);
        }
    }

    fn take(&self) -> bool {
        self.0.swap(false, Relaxed)
    }
}

/// Whether the last two messages with entries were close enough to expect a third one soon.
#[derive(Default)]
struct Pace {
    last: Option<Instant>,
    is_flowing: bool,
}

impl Pace {
    fn note_entries(&mut self, now: Instant) {
        self.is_flowing = self.last.replace(now).is_some_and(|last| now.since(last) < limits::COMMIT_DELAY);
    }
}

/// The leader's requests for one follower, without the notices that later requests replace.
pub(super) struct Requests<'a, S> {
    world: &'a World,
    input: Fuse<S>,
    /// From the follower's last answer.
    is_patient: watch::Receiver<bool>,
    pace: Pace,
}

impl<'a, S: Stream<Item = Request> + Unpin> Requests<'a, S> {
    pub(super) fn new(world: &'a World, input: S, is_patient: watch::Receiver<bool>) -> Self {
        Requests { world, input: input.fuse(), is_patient, pace: Pace::default() }
    }

    pub(super) async fn next(&mut self) -> Option<Request> {
        let mut request = self.input.next().await?;
        if request.entries.is_empty() && self.pace.is_flowing && *self.is_patient.borrow() {
            probe!("a commit waits for the next entries to carry it");
            let entries = async {
                while request.entries.is_empty()
                    && let Some(later) = self.input.next().await
                {
                    request = later;
                }
            };
            tokio::select! {
                biased;
                _ = self.world.timeout(limits::COMMIT_DELAY, entries) => {}
                _ = self.is_patient.wait_for(|is_patient| !is_patient) => {}
            }
        }
        if !request.entries.is_empty() {
            self.pace.note_entries(self.world.clock.now());
        }
        Some(request)
    }
}

/// A follower's side of one stream of requests.
pub(super) struct Answers<'a> {
    world: &'a World,
    demand: &'a Demand,
    pace: Pace,
    /// The messages with entries since the last demand.
    unawaited: usize,
    /// See [`limits::UNAWAITED_APPENDS`].
    enough: usize,
}

impl<'a> Answers<'a> {
    pub(super) fn new(world: &'a World, demand: &'a Demand) -> Self {
        let enough = world.entropy.portion(limits::UNAWAITED_APPENDS);
        Answers { world, demand, pace: Pace::default(), unawaited: 0, enough }
    }

    /// Counts an accepted message, and returns whether the follower is patient.
    pub(super) fn note(&mut self, has_entries: bool) -> bool {
        if has_entries {
            self.pace.note_entries(self.world.clock.now());
        }
        self.unawaited = if self.demand.take() { 0 } else { self.unawaited.saturating_add(has_entries.into()) };
        self.unawaited >= self.enough
    }

    /// Delays the answer to a notice until the next answer is ready, so that both share a packet.
    pub(super) async fn await_company(&self, later: Pin<&mut Peekable<impl Stream>>) {
        if self.pace.is_flowing {
            self.world.timeout(limits::COMMIT_DELAY, async { _ = later.peek().await }).await;
        }
    }
}
