//! How old the state of this server can be.
//!
//! The time since the last message from a leader is not enough:
//!
//! - A message can be on its way for seconds. So a follower sends the time of its own clock with each response, and the
//!   leader's next message repeats it. The leader made this message later than that.
//! - The message can contain or announce entries that the follower has not applied yet. So it also says what the leader
//!   has applied. The leader has acknowledged nothing else. The state is as new as the message when it contains that.
//! - A leader that has lost its majority can still reach some followers, while the other servers elect a new leader. So
//!   each message says how long ago a majority followed the leader, and the follower adds that time.
//! - An election usually needs a time of silence first. After a hand-over it does not, and the old leader may not notice
//!   that it has a successor.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use openraft::RaftMetrics;
use openraft::alias::WatchReceiverOf;
use openraft::async_runtime::WatchReceiver;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::lease::LeaderReadLease;
use super::types::{LogId, TypeConfig, to_position};
use super::view::ViewPublisher;
use crate::sync::{Mutex, MutexExt};
use crate::world::{Instant, World};

/// A leader reports its data as current for this long after a quorum has acknowledged it. Below `FAILOVER_SILENCE`,
/// because clocks drift.
const LEADER_FRESHNESS: Duration = Duration::from_millis(160);

pub(super) struct LeaderContact {
    world: World,
    /// This server.
    id: Uuid,
    published: Arc<ViewPublisher>,
    /// When a leader was heard. This is on the clock of this server, and 0 means never.
    heard: AtomicU64,
    /// When a majority followed that leader, on the same clock.
    followed: AtomicU64,
    /// The last term in which this server asked another one to take the lead.
    handed_over: AtomicU64,
    fresh: Mutex<StateFreshness>,
    metrics: OnceLock<MetricsReceiver>,
    pub(super) lease: LeaderReadLease,
}

/// What a leader's message says about the age of a follower's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename = "News")]
pub(super) struct LeaderProgress {
    /// How long ago a majority followed the leader, in milliseconds.
    pub silence: u64,
    /// The follower's clock in the last response that the leader has. 0 means none.
    #[serde(default)]
    pub follower_clock: u64,
    /// Term and index of the last entry that the leader has applied.
    #[serde(default)]
    pub applied: Option<(u64, u64)>,
    /// Whether the leader requests a lease for its reads.
    #[serde(default)]
    pub lease: bool,
}

/// Since when the state of this server can be out of date.
#[derive(Default)]
struct StateFreshness {
    since: Option<Instant>,
    /// An index, and the value that `since` gets once that entry is applied.
    next: Option<(u64, Instant)>,
}

impl StateFreshness {
    fn applied(&mut self, index: Option<u64>) {
        if let Some((_, since)) = self.next.take_if(|(next, _)| index.is_some_and(|index| index >= *next)) {
            self.since = self.since.max(Some(since));
        }
    }
}

/// What openraft knows about this server.
type MetricsReceiver = WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>;

impl LeaderContact {
    pub(super) fn new(world: &World, id: Uuid, published: Arc<ViewPublisher>) -> Self {
        let (heard, followed, handed_over, fresh, metrics, lease) = Default::default();
        LeaderContact { world: world.clone(), id, published, heard, followed, handed_over, fresh, metrics, lease }
    }

    /// Must be called once, after openraft has started.
    pub(super) fn watch(&self, metrics: MetricsReceiver) {
        let _ = self.metrics.set(metrics);
    }

    /// A leader's message has arrived. Its response can wait for a sync, and the leader is not silent meanwhile.
    pub(super) fn receive(&self) {
        self.heard.fetch_max(self.world.clock.now().0.max(1), Ordering::Relaxed);
    }

    /// Updates the age of this follower's state. Must be called after each message from the leader of `term`.
    pub(super) fn hear(&self, term: u64, progress: LeaderProgress) {
        let (now, silence) = (self.world.clock.now(), Duration::from_millis(progress.silence));
        self.receive();
        self.followed.store((now - silence).0.max(1), Ordering::Relaxed);
        // Before a new leader has applied an entry of its own term, it does not know everything that was acknowledged.
        // And a time before a restart of this machine can be later than now.
        if let Some((_, index)) = progress.applied.filter(|(applied, _)| *applied == term)
            && (1..=now.0).contains(&progress.follower_clock)
        {
            let mut fresh = self.fresh.locked();
            // The leader made the message after `follower_clock`, and had a majority `silence` before that.
            // Keep waiting for an earlier index. If each message replaced it, a follower that is always a little behind
            // would never reach the awaited one.
            if fresh.next.is_none_or(|(next, _)| next >= index) {
                fresh.next = Some((index, Instant(progress.follower_clock) - silence));
            }
            fresh.applied(self.applied().map(|(_, index)| index));
            debug_assert!(
                fresh.since.is_none_or(|since| since <= self.world.clock.now()),
                "a state counts as fresh in the future"
            );
        }
    }

    /// Must be called before the leader of a term sends a request for a hand-over. The request can arrive at any later
    /// time, so it counts for the rest of the term.
    pub(super) fn hand_over(&self, term: u64) {
        self.handed_over.fetch_max(term, Ordering::SeqCst);
    }

    /// How old the state of this server can be, if it does not lead. `None` if it never heard from a leader.
    pub(super) fn age(&self) -> Option<Duration> {
        let mut fresh = self.fresh.locked();
        fresh.applied(self.applied().map(|(_, index)| index));
        fresh.since.map(|since| self.world.clock.now().since(since))
    }

    /// Term and index of the last entry that this server has applied.
    fn applied(&self) -> Option<(u64, u64)> {
        let position = to_position(self.published.view().applied.as_ref()?);
        Some((position.term, position.index))
    }

    /// How long ago a leader was heard. `None` if there never was one.
    pub(super) fn heard(&self) -> Option<Duration> {
        self.since(&self.heard)
    }

    /// On a follower, how long ago a majority followed the leader that it hears.
    pub(super) fn as_follower(&self) -> Option<Duration> {
        self.since(&self.followed)
    }

    /// On a leader, how long ago a majority followed it. It counts as now if the others cannot have started an election
    /// since then.
    pub(super) fn as_leader(&self) -> Option<Duration> {
        let metrics = self.metrics.get()?.borrow_watched();
        // The only voter is a majority by itself.
        if matches!(&metrics.membership_config.get_joint_config()[..], [voters] if voters.iter().eq([&self.id])) {
            return Some(Duration::ZERO);
        }
        // The caller may not know yet that this server has stepped down.
        if !metrics.state.is_leader() {
            return self.age();
        }
        // A new leader has heard nobody yet, but it has heard its predecessor.
        let Some(acked) = metrics.last_quorum_acked else { return self.as_follower() };
        let silent = self.world.clock.now().since(acked.into_inner().0);
        let handed_over = self.handed_over.load(Ordering::SeqCst) >= metrics.current_term;
        Some(if handed_over || silent >= LEADER_FRESHNESS { silent } else { Duration::ZERO })
    }

    /// How old the state of a server can be that was a ready leader in this term. If it leads in a later one, it may not
    /// have applied what another leader acknowledged in between.
    pub(super) fn as_leader_in(&self, term: u64) -> Option<Duration> {
        let silence = self.as_leader();
        if self.metrics.get()?.borrow_watched().current_term <= term { silence } else { self.age() }
    }

    /// On a leader that has not handed over: its term, and when it sent the last messages that a majority has
    /// acknowledged.
    pub(super) fn majority(&self) -> Option<(u64, Instant)> {
        let metrics = self.metrics.get()?.borrow_watched();
        let leads = metrics.state.is_leader() && self.handed_over.load(Ordering::SeqCst) < metrics.current_term;
        Some((metrics.current_term, metrics.last_quorum_acked.filter(|_| leads)?.into_inner().0))
    }

    /// What a leader says in a message with this commit index. `follower_clock` is from the follower's last response.
    pub(super) fn leader_progress(&self, follower_clock: u64, commit: Option<LogId>) -> LeaderProgress {
        let silence = self.as_leader().unwrap_or_default().as_millis();
        let lease = self.lease.request(commit, self.world.clock.now());
        LeaderProgress {
            silence: u64::try_from(silence).unwrap_or(u64::MAX),
            follower_clock,
            applied: self.applied(),
            lease,
        }
    }

    /// What a follower puts into its responses.
    pub(super) fn clock(&self) -> u64 {
        self.world.clock.now().0
    }

    fn since(&self, moment: &AtomicU64) -> Option<Duration> {
        let moment = moment.load(Ordering::Relaxed);
        (moment > 0).then(|| self.world.clock.now().since(Instant(moment)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::view::StateView;
    use crate::world::real;

    /// Tests a follower that has applied nothing.
    fn test(of: impl FnOnce(LeaderContact, Arc<ViewPublisher>, World)) {
        real::block_on(|world| async move {
            let published = Arc::new(ViewPublisher::new(StateView::default(), Vec::new()));
            of(LeaderContact::new(&world, Uuid::from_u128(1), published.clone()), published, world);
        })
        .unwrap();
    }

    #[test]
    fn a_follower_adds_the_time_for_which_its_leader_has_been_alone() {
        test(|contact, _, _| {
            assert_eq!((contact.heard(), contact.as_follower(), contact.age()), (None, None, None));
            contact.hear(1, LeaderProgress { silence: 10, ..LeaderProgress::default() });
            assert!(contact.heard().unwrap() < Duration::from_millis(10));
            assert!(contact.as_follower().unwrap() >= Duration::from_millis(10));
        });
    }

    #[test]
    fn the_state_is_as_old_as_the_last_answer_that_the_leader_had() {
        test(|contact, published, world| {
            published.publish(StateView::after(5), None);
            let then = world.clock.now() - Duration::from_millis(20);
            contact.hear(1, LeaderProgress { silence: 0, follower_clock: then.0, applied: Some((1, 5)), lease: false });
            let age = contact.age().unwrap();
            assert!(age >= Duration::from_millis(20), "{age:?}");
            contact.hear(
                1,
                LeaderProgress { silence: 0, follower_clock: contact.clock(), applied: Some((1, 5)), lease: false },
            );
            assert!(contact.age().unwrap() < age);
            let later = world.clock.now() + Duration::from_secs(60);
            contact
                .hear(1, LeaderProgress { silence: 0, follower_clock: later.0, applied: Some((1, 5)), lease: false });
            assert!(contact.age().unwrap() > Duration::ZERO, "this clock has not been there yet");
        });
    }

    #[test]
    fn a_state_is_new_only_when_it_has_what_the_leader_had() {
        test(|contact, published, _| {
            let at = |index| LeaderProgress {
                silence: 0,
                follower_clock: contact.clock(),
                applied: Some((2, index)),
                lease: false,
            };
            contact.hear(3, at(0));
            assert_eq!(contact.age(), None, "the leader of term 3 does not know yet what the one before acknowledged");
            contact.hear(2, at(4));
            published.publish(StateView::after(3), None);
            assert_eq!(contact.age(), None);
            // Newer messages do not move the goal away.
            contact.hear(2, at(9));
            published.publish(StateView::after(4), None);
            assert!(contact.age().is_some());
        });
    }
}
