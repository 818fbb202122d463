//! Only the fastest followers that make a majority are asked at once. The others are *spares*, and get fewer messages.
//!
//! Nobody ranks the followers. They race, and one whose response comes after the majority's becomes a spare. Entries
//! and heartbeats have a race each, because only entries wait for a disk. A spare's messages wait for a moment, so that
//! several become one. If the majority takes longer than the spare itself would have, the spare is asked at once, and
//! races again. So this works for every membership, and a non-voter is always a spare.
//!
//! No guarantee depends on this, because a network can delay the same messages. `piggyback.rs` holds back the entries.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use quorate_base::probe;
use tokio::sync::watch;

use crate::limits;
use crate::sync::{Mutex, MutexExt};
use crate::world::{Instant, World};

/// Whether a follower is a spare. If so, it has the time that its last response took.
#[derive(Default)]
pub(super) struct SpareFollower(Mutex<Option<Duration>>);

/// A message that is not acknowledged yet.
#[derive(Clone, Copy)]
pub(super) struct UnacknowledgedMessage {
    pub(super) at: Instant,
    /// Whether it has waited, so that its follower had no chance to be first.
    pub(super) was_held: bool,
}

impl SpareFollower {
    /// How long the majority may take before this follower is asked: a quarter more than its last response took, plus a
    /// margin. `None` if it is no spare.
    pub(super) fn hedge(&self) -> Option<Duration> {
        self.0.locked().map(|latency| latency + latency / 4 + limits::HEDGE_MARGIN)
    }

    /// Makes this follower no longer a spare, because the majority is late without it.
    pub(super) fn call_up(&self) {
        *self.0.locked() = None;
    }

    /// The follower has responded. It `was_needed` if the leader still lacked a majority for that message.
    pub(super) fn note_response(&self, sent: UnacknowledgedMessage, was_needed: bool, now: Instant) {
        let mut latency = self.0.locked();
        // A follower becomes a spare only by losing with a message that was sent at once. A spare stays one until it is
        // needed.
        let is_spare = !was_needed && (latency.is_some() || !sent.was_held);
        *latency = is_spare.then(|| now.since(sent.at));
    }
}

/// The leader's read-index rounds, by the time at which they began.
#[derive(Default)]
pub(super) struct ReadIndexRoundTracker {
    open: watch::Sender<Option<Instant>>,
    /// The last one that was still open when a follower responded to its heartbeat. Acknowledged entries can end a
    /// round too.
    won: Mutex<Option<Instant>>,
}

/// The round ends when this is dropped.
pub(super) struct OpenRound<'a>(&'a ReadIndexRoundTracker);

impl ReadIndexRoundTracker {
    pub(super) fn open(&self, now: Instant) -> OpenRound<'_> {
        self.open.send_replace(Some(now));
        OpenRound(self)
    }

    fn current(&self) -> Option<Instant> {
        *self.open.borrow()
    }
}

impl Drop for OpenRound<'_> {
    fn drop(&mut self) {
        self.0.open.send_replace(None);
    }
}

/// The heartbeats for one follower. Each read-index round causes one, and openraft drops those that find another one open.
#[derive(Default)]
pub(super) struct FollowerHeartbeats {
    spare: SpareFollower,
    /// When the last one was sent.
    last: AtomicU64,
}

impl FollowerHeartbeats {
    /// Runs `call`, which sends a heartbeat, and notes whether a read-index round has needed the response. A spare's
    /// heartbeat first waits until [`limits::SPARE_HEARTBEAT`] after the last one.
    pub(super) async fn send<T, E>(
        &self,
        world: &World,
        rounds: &ReadIndexRoundTracker,
        call: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let round = rounds.current();
        let was_held = self.hold(world, rounds).await;
        let sent = UnacknowledgedMessage { at: world.clock.now(), was_held };
        self.last.store(sent.at.0, Relaxed);
        let response = call.await?;
        // If the round is still open, it has needed this follower. If it is over and another follower's heartbeat has
        // ended it or a later one, it has not. A round that entries have ended says nothing.
        let mut won = rounds.won.locked();
        if round.is_some() && rounds.current() == round {
            *won = round;
            self.spare.note_response(sent, true, world.clock.now());
        } else if round.is_some() && *won >= round {
            self.spare.note_response(sent, false, world.clock.now());
        }
        Ok(response)
    }

    /// Delays a spare's heartbeat until it is due, or until an open round is late. Returns whether it has waited.
    async fn hold(&self, world: &World, rounds: &ReadIndexRoundTracker) -> bool {
        let Some(hedge) = self.spare.hedge() else { return false };
        let due = Instant(self.last.load(Relaxed)) + limits::SPARE_HEARTBEAT;
        let (mut rounds, mut was_held) = (rounds.open.subscribe(), false);
        loop {
            let now = world.clock.now();
            let late = rounds.borrow_and_update().map(|began| began + hedge);
            if late.is_some_and(|late| late <= now) {
                probe!("a late read-index round calls up a spare follower");
                self.spare.call_up();
                return was_held;
            }
            if due <= now {
                probe!(was_held, "a spare follower gets one heartbeat for several read-index rounds");
                return was_held;
            }
            was_held = true;
            world.timeout(late.map_or(due, |late| late.min(due)).since(now), rounds.changed()).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;
    use crate::raft::tests::stepped_world;
    use crate::world::Clock;

    const MILLI: Duration = Duration::from_millis(1);

    #[test]
    fn a_follower_becomes_a_spare_only_by_losing_a_fair_race() {
        let spare = SpareFollower::default();
        let response = |was_held, was_needed| {
            spare.note_response(UnacknowledgedMessage { at: Instant(0), was_held }, was_needed, Instant(0) + 4 * MILLI);
            spare.hedge()
        };
        let hedge = Some(5 * MILLI + limits::HEDGE_MARGIN);
        assert_eq!([response(false, true), response(true, false)], [None, None]);
        assert_eq!([response(false, false), response(true, false)], [hedge, hedge]);
        assert_eq!(response(true, true), None, "the majority has waited even for a held message");
    }

    #[test]
    fn a_spare_gets_a_heartbeat_when_it_is_due_or_when_a_round_is_late() {
        let (world, clock) = stepped_world();
        let (heartbeats, rounds) = (FollowerHeartbeats::default(), ReadIndexRoundTracker::default());
        let response = || ready(Ok::<(), ()>(()));
        for has_rival in [false, true] {
            let round = rounds.open(clock.now());
            let too_late = async {
                if has_rival {
                    FollowerHeartbeats::default().send(&world, &rounds, response()).await?;
                }
                drop(round);
                response().await
            };
            assert_eq!(heartbeats.send(&world, &rounds, too_late).now_or_never(), Some(Ok(())));
        }

        let mut held = pin!(heartbeats.send(&world, &rounds, response()));
        for _ in 0..limits::SPARE_HEARTBEAT.as_millis() {
            let _punctual = rounds.open(clock.now());
            assert!(held.as_mut().now_or_never().is_none());
            clock.pass(MILLI);
        }
        assert!(held.now_or_never().is_some());

        let _late = rounds.open(clock.now());
        let mut held = pin!(heartbeats.send(&world, &rounds, response()));
        assert!(held.as_mut().now_or_never().is_none());
        clock.pass(limits::HEDGE_MARGIN);
        assert!(held.now_or_never().is_some());
        assert!(heartbeats.send(&world, &rounds, response()).now_or_never().is_some(), "it is no spare any more");
    }
}
