//! What the leader holds back for one follower, on a clock that the test moves.

use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::stream::BoxStream;
use tokio::sync::mpsc;

use super::*;
use crate::raft::message::log_id;
use crate::raft::network::tests::request;
use crate::raft::tests::{SteppedClock, stepped_world};
use crate::world::Clock;

const FOLLOWER: Uuid = Uuid::from_u128(2);

struct Leader<'a> {
    clock: Arc<SteppedClock>,
    input: mpsc::UnboundedSender<Request>,
    deferrals: &'a CommitDeferrals,
}

impl Leader<'_> {
    /// openraft makes a request with the entries after `prev`.
    fn offer(&self, prev: u64, last: u64, commit: u64) {
        self.input.send(Request { leader_commit: Some(log_id((1, commit))), ..request(prev, last) }).unwrap();
    }
}

/// The index before the entries, the last one, and the commit. `None` while the message is held.
fn sent(next: impl Future<Output = Option<(Request, bool)>>) -> Option<[u64; 3]> {
    let (request, _) = next.now_or_never()?.unwrap();
    Some([request.prev_log_id, request.last_log_id(), request.leader_commit].map(|id| id.unwrap().index))
}

/// Writes flow, and the follower that defers commits has lost the race for entry 2.
fn with_spare(test: impl FnOnce(Leader, &mut AppendRequestBatcher<BoxStream<Request>>)) {
    let ((world, clock), (input, mut offered)) = (stepped_world(), mpsc::unbounded_channel());
    let (deferrals, race) = (CommitDeferrals::default(), AppendStreamRace::default());
    let defers_commit = deferrals.of(FOLLOWER);
    defers_commit.send_replace(true);
    let offered = futures_util::stream::poll_fn(move |cx| offered.poll_recv(cx)).boxed();
    let mut requests = AppendRequestBatcher::new(&world, offered, defers_commit.subscribe(), &race);
    let leader = Leader { clock, input, deferrals: &deferrals };
    for last in [1, 2] {
        leader.offer(last - 1, last, last);
        assert_eq!(sent(requests.next()), Some([last - 1, last, last]));
    }
    let now = leader.clock.now();
    race.note_response(UnacknowledgedMessage { at: now, was_held: false }, Some(log_id((1, 2))), now);
    test(leader, &mut requests);
}

#[test]
fn a_spare_gets_the_writes_of_a_whole_delay_in_one_message() {
    with_spare(|leader, requests| {
        let mut next = pin!(requests.next());
        for last in 3..=6 {
            leader.offer(last - 1, last, last - 1);
            assert_eq!(sent(next.as_mut()), None);
            leader.offer(last, last, last);
            assert_eq!(sent(next.as_mut()), None);
            leader.clock.pass(limits::COMMIT_DELAY / 4);
        }
        assert_eq!(sent(next), Some([2, 6, 6]));
    });
}

#[test]
fn a_late_commit_calls_up_the_spare_and_a_later_write_does_not_postpone_that() {
    with_spare(|leader, requests| {
        {
            let mut next = pin!(requests.next());
            for last in [3, 4] {
                leader.offer(last - 1, last, 2);
                assert_eq!(sent(next.as_mut()), None);
                leader.clock.pass(limits::HEDGE_MARGIN / 2);
            }
            assert_eq!(sent(next), Some([2, 4, 2]));
        }
        leader.offer(4, 5, 4);
        assert_eq!(sent(requests.next()), Some([4, 5, 4]));
    });
}

#[test]
fn a_spare_gets_its_entries_at_once_when_its_client_waits() {
    with_spare(|leader, requests| {
        let mut next = pin!(requests.next());
        leader.offer(2, 3, 3);
        leader.deferrals.end(Uuid::from_u128(3));
        assert_eq!(sent(next.as_mut()), None);
        leader.deferrals.end(FOLLOWER);
        assert_eq!(sent(next), Some([2, 3, 3]));
    });
}

#[test]
fn a_message_does_not_outgrow_its_limit_and_a_rare_write_does_not_wait() {
    with_spare(|leader, requests| {
        let full = 3 + limits::APPEND_ENTRIES as u64;
        leader.offer(2, 3, 3);
        leader.offer(3, full, full);
        assert_eq!(sent(requests.next()), Some([2, 3, 3]));
        {
            let mut next = pin!(requests.next());
            assert_eq!(sent(next.as_mut()), None);
            leader.clock.pass(Duration::from_secs(1));
            assert_eq!(sent(next), Some([3, full, full]));
        }
        leader.offer(full, full + 1, full + 1);
        assert_eq!(sent(requests.next()), Some([full, full + 1, full + 1]));
    });
}
