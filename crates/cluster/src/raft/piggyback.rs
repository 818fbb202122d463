//! While writes flow, a commit needs no messages of its own.
//!
//! After each commit, openraft sends every follower a *notice*, a message without entries, and the follower responds to
//! it. So a lone write takes two rounds of messages. While entries follow each other within [`limits::COMMIT_DELAY`],
//! the second round waits for the next write instead, and at most for that time:
//!
//! - The leader drops the notice, because the next entries carry the commit too. It does that only for a follower
//!   that *defers commits*, because no client has lately waited for an entry there.
//! - A follower that gets a notice applies the entries at once, and sends its response together with the next one.
//!
//! If such a follower is also a [spare](super::spare), its entries wait as well, and those of several writes become one
//! message and one sync.
//!
//! No guarantee depends on this, because a network can delay these messages as well.
//!
//! A client counts as having waited if its watch has woken, its linearizable read has arrived, or its write was
//! forwarded.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use futures_util::stream::{Fuse, Peekable};
use futures_util::{Stream, StreamExt};
use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use quorate_base::probe;
use tokio::sync::watch;
use uuid::Uuid;

use super::spare::{SpareFollower, UnacknowledgedMessage};
use super::types::{LogId, RaftEntry, TypeConfig};
use crate::limits;
use crate::limits::KIB;
use crate::sync::{Mutex, MutexExt};
use crate::world::{Instant, World};

/// Up to this size, the first entries for a follower are sent as a call, not a stream. Heartbeats queue behind a call.
/// Larger entries do not wait for others either.
const SMALL_APPEND_BYTES: usize = 16 * KIB;
/// After this many append messages for which none of its clients has waited, a follower accepts `COMMIT_DELAY`.
const UNAWAITED_APPENDS: usize = 256;

type Request = AppendEntriesRequest<TypeConfig>;

/// Whether a client of this server has waited for an entry: a watch that it woke, a read, or a forwarded write.
#[derive(Clone, Default)]
pub struct CommitDemand(Arc<AtomicBool>);

impl CommitDemand {
    pub fn note(&self) {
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
struct AppendPace {
    last: Option<Instant>,
    is_flowing: bool,
}

impl AppendPace {
    fn note_entries(&mut self, now: Instant) {
        self.is_flowing = self.last.replace(now).is_some_and(|last| now.since(last) < limits::COMMIT_DELAY);
    }
}

/// Which followers defer commits, by their last responses.
#[derive(Default)]
pub(super) struct CommitDeferrals(Mutex<BTreeMap<Uuid, watch::Sender<bool>>>);

impl CommitDeferrals {
    /// Begins a new stream to a follower.
    pub(super) fn of(&self, follower: Uuid) -> watch::Sender<bool> {
        let (mut streams, defers_commit) = (self.0.locked(), watch::Sender::new(false));
        // Forget the streams that have ended: only this map still has their sender.
        streams.retain(|_, other| other.sender_count() > 1);
        streams.insert(follower, defers_commit.clone());
        defers_commit
    }

    /// A follower has sent the request of a client, so it gets at once what is held back for it.
    pub(super) fn end(&self, follower: Uuid) {
        if let Some(defers_commit) = self.0.locked().get(&follower) {
            defers_commit.send_if_modified(std::mem::take);
        }
    }
}

/// What the sending and the receiving half of a stream share to decide whether its follower is a spare (`spare.rs`).
#[derive(Default)]
pub(super) struct AppendStreamRace {
    spare: SpareFollower,
    committed: Mutex<Option<LogId>>,
}

impl AppendStreamRace {
    /// The follower has stored a message whose entries end with `last`.
    pub(super) fn note_response(&self, sent: UnacknowledgedMessage, last: Option<LogId>, now: Instant) {
        // The follower was needed if these entries were not committed yet.
        self.spare.note_response(sent, *self.committed.locked() < last, now);
    }
}

/// The oldest held entry that has no majority yet.
#[derive(Clone, Copy)]
struct AwaitedCommit {
    entry: Option<LogId>,
    /// If it is not committed by then, the spare follower is needed.
    late_at: Instant,
}

impl AwaitedCommit {
    /// The entry to await: `current` until it is committed, and then the last one of `held`. `None` if both are
    /// committed.
    fn advance(current: Option<AwaitedCommit>, held: &Request, late_at: Instant) -> Option<AwaitedCommit> {
        if let Some(current) = current
            && held.leader_commit < current.entry
        {
            return Some(current);
        }
        let entry = held.last_log_id();
        if held.leader_commit < entry { Some(AwaitedCommit { entry, late_at }) } else { None }
    }
}

/// The leader's requests for one follower. Those that can wait are joined with the following ones.
pub(super) struct AppendRequestBatcher<'a, S> {
    world: &'a World,
    input: Fuse<S>,
    /// A request that did not fit into the last message.
    carried: Option<Request>,
    defers_commit: watch::Receiver<bool>,
    race: &'a AppendStreamRace,
    pace: AppendPace,
}

impl<'a, S: Stream<Item = Request> + Unpin> AppendRequestBatcher<'a, S> {
    pub(super) fn new(
        world: &'a World,
        input: S,
        defers_commit: watch::Receiver<bool>,
        race: &'a AppendStreamRace,
    ) -> Self {
        AppendRequestBatcher {
            world,
            input: input.fuse(),
            carried: None,
            defers_commit,
            race,
            pace: AppendPace::default(),
        }
    }

    /// The next message, and whether entries of it have waited.
    pub(super) async fn next(&mut self) -> Option<(Request, bool)> {
        let mut request = match self.carried.take() {
            Some(request) => request,
            None => self.input.next().await.inspect(|request| self.note(request))?,
        };
        let deadline = self.world.clock.now() + limits::COMMIT_DELAY;
        let mut awaited: Option<AwaitedCommit> = None;
        let mut was_held = false;
        // Hold the request only while more writes are likely, and no client waits at the follower.
        while self.pace.is_flowing && *self.defers_commit.borrow() {
            let now = self.world.clock.now();
            if !self.may_hold(&request, &mut awaited, now) {
                break;
            }
            if deadline <= now {
                probe!(request.entries.len() > 1, "a spare follower gets the entries of several writes at once");
                break;
            }
            was_held |= !request.entries.is_empty();

            // Wait for the next request, until the deadline or until the awaited commit is late.
            let wake_at = awaited.map_or(deadline, |awaited| awaited.late_at.min(deadline));
            let wait = wake_at.since(now);
            let received = tokio::select! {
                biased;
                received = self.world.timeout(wait, self.input.next()) => received,
                _ = self.defers_commit.wait_for(|defers_commit| !defers_commit) => break,
            };
            // After a timeout, the checks above decide. At the end of the input, nothing is left to wait for.
            let Some(next_input) = received else { continue };
            let Some(later) = next_input else { break };

            // Join the two. A request that does not fit begins the next message.
            self.note(&later);
            self.carried = join(&mut request, later);
            if self.carried.is_some() {
                break;
            }
        }
        Some((request, was_held))
    }

    /// Whether a request can wait. A notice always can. Entries can if they are small, the follower is a spare, and the
    /// other followers commit them in time. If the commit is late, the follower stops being a spare.
    fn may_hold(&self, request: &Request, awaited: &mut Option<AwaitedCommit>, now: Instant) -> bool {
        if request.entries.is_empty() {
            probe!("a commit waits for the next entries to carry it");
            return true;
        }
        let Some(hedge) = self.race.spare.hedge() else { return false };
        if !is_small(request) {
            return false;
        }
        *awaited = AwaitedCommit::advance(*awaited, request, now + hedge);
        if awaited.is_some_and(|awaited| awaited.late_at <= now) {
            probe!("a late commit calls up a spare follower");
            self.race.spare.call_up();
            return false;
        }
        true
    }

    fn note(&mut self, request: &Request) {
        *self.race.committed.locked() = request.leader_commit;
        if !request.entries.is_empty() {
            self.pace.note_entries(self.world.clock.now());
        }
    }
}

/// Adds `later` to `held`, a request of the same stream. Gives `later` back if it does not continue `held`, or does not
/// fit.
fn join(held: &mut Request, later: Request) -> Option<Request> {
    let continues = later.vote == held.vote && later.prev_log_id == held.last_log_id();
    let fits = is_small(&later) && held.entries.len() + later.entries.len() <= limits::APPEND_ENTRIES;
    if !continues || !(fits || held.entries.is_empty()) {
        return Some(later);
    }
    held.leader_commit = later.leader_commit;
    held.entries.extend(later.entries);
    None
}

pub(super) fn is_small(request: &Request) -> bool {
    let bytes = |entry: &RaftEntry| match &entry.payload {
        EntryPayload::Normal(proposal) => proposal.0.len(),
        _ => 0,
    };
    request.entries.iter().map(bytes).sum::<usize>() <= SMALL_APPEND_BYTES
}

/// A follower's side of one stream of requests.
pub(super) struct ResponseBatcher<'a> {
    world: &'a World,
    demand: &'a CommitDemand,
    pace: AppendPace,
    /// The messages with entries since the last demand.
    unawaited: usize,
    /// See `UNAWAITED_APPENDS`.
    enough: usize,
}

impl<'a> ResponseBatcher<'a> {
    pub(super) fn new(world: &'a World, demand: &'a CommitDemand) -> Self {
        let enough = world.entropy.portion(UNAWAITED_APPENDS);
        ResponseBatcher { world, demand, pace: AppendPace::default(), unawaited: 0, enough }
    }

    /// Counts an accepted message, and returns whether the follower defers commits.
    pub(super) fn note(&mut self, has_entries: bool) -> bool {
        if has_entries {
            self.pace.note_entries(self.world.clock.now());
        }
        // Count the messages with entries since a client last waited on this server.
        self.unawaited = if self.demand.take() { 0 } else { self.unawaited.saturating_add(has_entries.into()) };
        self.unawaited >= self.enough
    }

    /// Delays the response to a notice until the next response is ready, so that both share a packet.
    pub(super) async fn await_company(&self, later: Pin<&mut Peekable<impl Stream>>) {
        if self.pace.is_flowing {
            self.world.timeout(limits::COMMIT_DELAY, async { _ = later.peek().await }).await;
        }
    }
}
