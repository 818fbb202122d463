//! A watch: every change of a range, once and in order, from any revision that is not compacted (E2).
//!
//! Like a reader of the event stream, it is a position in a history and a wait. Nothing is queued for it, and it
//! searches the history for its range. A batch of events is bounded, and a revision that exceeds the bound is read from
//! the history in steps ([`LongRevision`]).

use std::sync::Arc;

use futures_util::stream::{self, Stream};
use quorate_base::probe;
use quorate_base::probe::expensive_check;

use super::{EtcdError, EtcdStore};
use crate::acl::{AccessLevel, Authorizer};
use crate::limits;
use crate::state::State;
use crate::state::cursor::TableCursor;
use crate::state::etcd::{EtcdEvent, EtcdKeyRow, EtcdKeySpace, KeyRange};
use crate::state::history::{KeyHistory, SearchStep};
use crate::store::watch::WatchRegistration;
use crate::store::{AccessError, Caller, ConfirmWithLeader};

pub struct EtcdWatch {
    range: KeyRange,
    wait: Arc<WatchRegistration>,
    /// The client has got all changes up to this revision.
    position: u64,
    /// The revision that it begins with.
    start: u64,
    /// Whether the start is known not to be compacted.
    has_started: bool,
}

/// What a watch has found.
pub enum EtcdWatchBatch {
    Events {
        /// Whole revisions. Can be empty.
        events: Vec<Arc<EtcdEvent>>,
        /// Whether there are no more in this state.
        is_complete: bool,
    },
    /// The watch is over: the next revision is before this one, which is the oldest.
    Compacted(u64),
}

/// The next changes of a watch.
pub enum EtcdWatchChanges {
    Batch(EtcdWatchBatch),
    /// More may follow it in the same state.
    Long(Box<LongRevision>),
}

/// A revision with too many changes for a [`EtcdWatchBatch`]. It keeps its history in memory.
pub struct LongRevision {
    pub revision: u64,
    history: KeyHistory<EtcdKeyRow>,
    range: KeyRange,
    /// The revision whose old rows are gone.
    compacted: u64,
}

impl LongRevision {
    /// The events of the revision. Other work yields `None`, so that the reader can pause.
    pub fn events(self) -> impl TableCursor<Option<Arc<EtcdEvent>>> {
        let LongRevision { revision, history, range, compacted } = self;
        history.into_revision(revision, range).map(move |event| Some(visible(&event?, compacted)))
    }
}

/// How far a batch had come at some point of its scan.
#[derive(Default)]
struct BatchProgress {
    /// The changes examined, also those outside the range.
    seen: usize,
    bytes: usize,
    events: usize,
}

fn is_batch_full(seen: usize, bytes: usize, max_seen: usize) -> bool {
    seen >= max_seen || bytes >= limits::ETCD_WATCH_BYTES
}

/// The event as a client gets it. As in etcd, an event of the compacted revision has no previous row. Kubernetes relies
/// on that.
fn visible(event: &Arc<EtcdEvent>, compacted: u64) -> Arc<EtcdEvent> {
    if event.revision == compacted { Arc::new(EtcdEvent::clone(event).without_before()) } else { event.clone() }
}

impl EtcdStore {
    /// Begins a watch at a revision, or after this server's own, which it also returns.
    ///
    /// As in etcd, this server's revision can be behind the cluster's. A client can filter out events that are too
    /// early, but could not notice missing ones.
    ///
    /// # Errors
    /// The caller may not read the whole range, or too many reads are waiting.
    pub async fn watch(
        &self,
        caller: &Caller,
        range: KeyRange,
        start: Option<u64>,
    ) -> Result<(EtcdWatch, u64), EtcdError> {
        let may = |authorizer: &Authorizer| authorizer.permissions().demand_range(&range, AccessLevel::Read);
        let revision = self.store().read_local(|state| state.etcd().revision());
        if self.authorized.may_enforce(caller) {
            self.authorized.authorize(&caller.clone().confirming(ConfirmWithLeader::IfPossible), &may).await?;
        }
        let wait = Arc::new(self.store().inner.watch.wait_for_range(&range)?);
        // The history may already have changes for the watch, so its first wait ends at once.
        wait.wake();
        let (has_started, start) = (start.is_none(), start.unwrap_or(revision + 1));
        Ok((EtcdWatch { range, wait, position: start.saturating_sub(1), start, has_started }, revision))
    }

    /// The next changes of a watch in a state of this server. No state may be older than the one before.
    ///
    /// # Errors
    /// The caller has lost the permission to the range.
    pub fn changes(
        &self,
        caller: &Caller,
        watch: &mut EtcdWatch,
        state: &State,
    ) -> Result<EtcdWatchChanges, AccessError> {
        self.permit(caller, state, |permissions| permissions.demand_range(&watch.range, AccessLevel::Read))?;
        let delivered = watch.position;
        let changes = watch.advance(state.etcd(), self.store().world().entropy.portion(limits::ETCD_WATCH_SCAN));
        expensive_check(|| watch.assert_complete(state.etcd(), delivered, &changes));
        Ok(changes)
    }
}

impl EtcdWatch {
    /// Has an item whenever there may be something for [`EtcdStore::changes`].
    pub fn wakes(&self) -> impl Stream<Item = ()> + Send + use<> {
        stream::unfold(self.wait.clone(), |wait| async move {
            wait.changed().await;
            Some(((), wait))
        })
    }

    /// Whether it begins later than with the revision after this one.
    pub fn is_ahead_of(&self, revision: u64) -> bool {
        self.start > revision + 1
    }

    /// Moves the position forward, and returns the events that it has passed. It stops at the end of the revision in
    /// which it has seen `scan` changes, or before a single revision that has more. Searching blocks of the history
    /// can stop it earlier.
    fn advance(&mut self, keys: &EtcdKeySpace, scan: usize) -> EtcdWatchChanges {
        // A compaction refuses only a new watch. A running one goes on while the history has its changes.
        let compacted = if self.has_started { 0 } else { keys.compacted() };
        self.has_started = true;
        // Skip the revisions without a change in the range, so that a compaction does not end a watch that has missed nothing.
        self.position = self.wait.quiet_after(self.position);
        if self.start < compacted || self.position < keys.history().floor() {
            probe!("an etcd watch needs a revision that is compacted");
            return EtcdWatchChanges::Batch(EtcdWatchBatch::Compacted(keys.compacted()));
        }
        if self.position >= keys.revision() {
            return EtcdWatchChanges::Batch(EtcdWatchBatch::Events { events: Vec::new(), is_complete: true });
        }

        // Collect whole revisions until the batch is full.
        let (mut events, mut bytes) = (Vec::new(), 0);
        let (mut seen, mut searched) = (0, 0);
        let mut revision_start = BatchProgress::default();
        let first_revision = self.position + 1;
        for step in self.changes_to_scan(keys) {
            let event = match step {
                SearchStep::Change(event) => event,
                SearchStep::Block(block) => {
                    // After a pause, the block's revision is searched again. So pause only if that gets further: an
                    // earlier revision is done, or the block is sorted now.
                    searched += block.visits();
                    if seen + searched < scan || (block.revision == first_revision && !block.was_unsorted) {
                        continue;
                    }
                    if block.revision == self.position {
                        events.truncate(revision_start.events);
                    }
                    self.position = block.revision - 1;
                    return self.pause(events);
                }
            };
            if event.revision > self.position {
                // A batch can end only here, between two revisions.
                if is_batch_full(seen, bytes, scan) {
                    return self.pause(events);
                }
                revision_start = BatchProgress { seen, bytes, events: events.len() };
            } else if is_batch_full(seen - revision_start.seen, bytes - revision_start.bytes, scan) {
                // This revision alone fills a batch, so take its events out again.
                events.truncate(revision_start.events);
                return self.leave_long_revision(events, keys, compacted);
            }
            seen += 1;
            self.position = event.revision;
            if self.range.contains(event.key.as_bytes()) {
                let rows = [&event.before, &event.after].into_iter().flatten();
                bytes += rows.map(|row| event.key.as_bytes().len() + row.value.len()).sum::<usize>();
                events.push(visible(event, compacted));
            }
        }
        self.position = self.position.max(keys.revision());
        EtcdWatchChanges::Batch(EtcdWatchBatch::Events { events, is_complete: true })
    }

    /// The changes after the position that can be in the range. It skips the revisions between the watch's last wake-up
    /// and the last one that the watch index has seen, because none of them has changed the range. So a watch that runs
    /// late does not search all other writes of that time.
    fn changes_to_scan<'a>(
        &self,
        keys: &'a EtcdKeySpace,
    ) -> impl Iterator<Item = SearchStep<'a, EtcdKeyRow>> + use<'a> {
        let (woken, published) = self.wait.quiet_etcd_span();
        let announced = keys.history().search(self.range.clone(), self.position, woken);
        // The state can be ahead of the index.
        let unannounced = keys.history().search(self.range.clone(), published.max(self.position), keys.revision());
        announced.chain(unannounced)
    }

    /// Asserts that a step, whatever it has skipped, returns the events that a plain scan of the history finds.
    fn assert_complete(&self, keys: &EtcdKeySpace, delivered: u64, changes: &EtcdWatchChanges) {
        assert!(delivered <= self.position, "E2: a watch goes back");
        let (events, upto) = match changes {
            EtcdWatchChanges::Batch(EtcdWatchBatch::Events { events, .. }) => (&events[..], self.position),
            EtcdWatchChanges::Long(long) => (&[][..], long.revision - 1),
            EtcdWatchChanges::Batch(EtcdWatchBatch::Compacted(_)) => return,
        };
        let passed = keys.history().after(delivered).take_while(|event| event.revision <= upto);
        let expected = passed.filter(|event| self.range.contains(event.key.as_bytes()));
        assert!(
            expected
                .map(|event| (event.revision, &event.key))
                .eq(events.iter().map(|event| (event.revision, &event.key))),
            "E2: a watch skips or repeats an event after revision {delivered}"
        );
    }

    /// Returns an incomplete batch, and wakes the watch so that it continues without another change.
    fn pause(&self, events: Vec<Arc<EtcdEvent>>) -> EtcdWatchChanges {
        self.wait.wake();
        EtcdWatchChanges::Batch(EtcdWatchBatch::Events { events, is_complete: false })
    }

    /// The revision at the position is too long for a batch. It comes alone, after the events before it.
    fn leave_long_revision(
        &mut self,
        earlier: Vec<Arc<EtcdEvent>>,
        keys: &EtcdKeySpace,
        compacted: u64,
    ) -> EtcdWatchChanges {
        if !earlier.is_empty() {
            // Step back, so that the next call begins with the long revision.
            self.position -= 1;
            return self.pause(earlier);
        }
        self.wait.wake();
        let (history, range) = (keys.history().clone(), self.range.clone());
        EtcdWatchChanges::Long(Box::new(LongRevision { revision: self.position, history, range, compacted }))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::raft::{StateView, StateViewObserver};
    use crate::state::etcd::{EtcdChange, EtcdOp, EtcdTxn, PutOp, TxnBlock};
    use crate::state::{Command, CommandEntry};
    use crate::store::watch::WatchIndex;

    fn numbered(number: u32) -> Vec<u8> {
        format!("{number:05}").into_bytes()
    }

    fn transact(state: &mut State, success: Vec<EtcdOp>) {
        let txn = EtcdTxn(vec![TxnBlock { success, ..TxnBlock::default() }]);
        let entry = CommandEntry::new(state.log_time(), Command::Etcd(EtcdChange::Txn(txn).into()));
        state.apply(1, &entry, &mut Vec::new()).reply.unwrap();
    }

    fn put_all(state: &mut State, numbers: impl Iterator<Item = u32>) {
        let puts = numbers.map(|number| {
            let key = numbered(number)[..].into();
            EtcdOp::Put(PutOp { key, value: Some("v".into()), lease: Some(0), returns_old: false })
        });
        Vec::from_iter(puts).chunks(100).for_each(|batch| transact(state, batch.to_vec()));
    }

    fn delete(state: &mut State, from: u32, end: u32) {
        let range = KeyRange::new(&numbered(from), &numbered(end));
        transact(state, vec![EtcdOp::Delete { range, returns_old: false }]);
    }

    /// The events of each step of a watch that resumes after a revision, and the most visits of one step.
    fn catch_up(state: &State, range: KeyRange, after: u64, scan: usize) -> (Vec<Vec<Arc<EtcdEvent>>>, u64) {
        let wait = Arc::new(Arc::<WatchIndex>::default().wait_for_range(&range).unwrap());
        let mut watch = EtcdWatch { range, wait, position: after, start: after + 1, has_started: true };
        let (mut steps, mut max_visits) = (Vec::new(), 0);
        while watch.position < state.etcd().revision() {
            assert!(steps.len() < 1_000, "the watch gets no further");
            let before = quorate_base::visits::total();
            let changes = watch.advance(state.etcd(), scan);
            max_visits = max_visits.max(quorate_base::visits::total() - before);
            steps.push(match changes {
                EtcdWatchChanges::Batch(EtcdWatchBatch::Events { events, .. }) => events,
                EtcdWatchChanges::Long(long) => long.events().flatten().collect(),
                EtcdWatchChanges::Batch(EtcdWatchBatch::Compacted(_)) => panic!("the history has all changes"),
            });
        }
        (steps, max_visits)
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 12, rng_seed: proptest::test_runner::RngSeed::Fixed(7), ..ProptestConfig::default() })]

        #[test]
        fn a_watch_gets_the_changes_of_its_range_in_order_and_in_whole_revisions(
            writes in prop::collection::vec((0..1_000u32, 1..900u32, prop::sample::select(&[0u32, 1, 37][..])), 8..14),
            watches in prop::collection::vec((0..1_000u32, prop_oneof![1..8u32, 8..400u32], 1..20u64, 1..400usize), 20),
        ) {
            let mut state = State::default();
            for (first, count, stride) in writes {
                if stride == 0 {
                    delete(&mut state, first, first + count);
                } else {
                    put_all(&mut state, (0..count).map(|step| (first + step * stride) % 1_000));
                }
            }
            for (from, len, after, scan) in watches {
                let range = KeyRange::new(&numbered(from), &numbered(from + len));
                let (mut steps, _) = catch_up(&state, range.clone(), after, scan);
                let expected = state.etcd().history().after(after).filter(|event| range.contains(event.key.as_bytes()));
                prop_assert!(steps.iter().flatten().eq(expected));
                steps.retain(|events| !events.is_empty());
                prop_assert!(steps.windows(2).all(|pair| pair[0].last().unwrap().revision < pair[1][0].revision));
            }
        }
    }

    #[test]
    #[cfg_attr(not(debug_assertions), ignore = "only a build with debug assertions counts visits")]
    fn a_watch_of_one_key_costs_little_in_a_large_deletion_and_far_back() {
        for count in [1_000, 10_000] {
            let mut state = State::default();
            put_all(&mut state, (0..count).map(|number| number * 7_919 % count));
            let before_deletion = state.etcd().revision();
            delete(&mut state, 0, count);
            for (after, events) in [(before_deletion, 1), (1, 2)] {
                let watch =
                    |number| catch_up(&state, KeyRange::new(&numbered(number), b""), after, limits::ETCD_WATCH_SCAN);
                // The first watch sorts the blocks, in bounded steps.
                assert!(watch(count - 1).1 <= 2_100);
                for number in (0..count).step_by(97) {
                    let (steps, visits) = watch(number);
                    assert_eq!(Vec::from_iter(steps.iter().map(Vec::len)), [events]);
                    assert!(visits <= 450, "{visits} visits among {count} keys");
                }
            }
        }
    }

    #[test]
    fn a_late_watch_skips_the_changes_of_other_keys_but_none_that_the_index_lacks() {
        let index = Arc::<WatchIndex>::default();
        index.starting_at(&StateView::default());
        let wait = Arc::new(index.wait_for_range(&KeyRange::new(b"own", b"")).unwrap());
        let mut watch = EtcdWatch { range: KeyRange::new(b"own", b""), wait, position: 1, start: 2, has_started: true };
        let mut state = State::default();
        let others = std::iter::repeat_n(("other", true), limits::ETCD_WATCH_SCAN);
        for (key, is_published) in [("own", true)].into_iter().chain(others).chain([("own", false)]) {
            let put = PutOp { key: key.into(), value: Some("v".into()), lease: Some(0), returns_old: false };
            let command = Command::Etcd(EtcdChange::Txn(EtcdTxn::of(EtcdOp::Put(put))).into());
            let mut touched = Vec::new();
            state.apply(1, &CommandEntry::new(state.log_time(), command), &mut touched);
            if is_published {
                let mut view = StateView::default();
                view.state.clone_from(&state);
                index.published(&Arc::new(view), Some(&touched));
            }
        }
        let changes = watch.advance(state.etcd(), limits::ETCD_WATCH_SCAN);
        let EtcdWatchChanges::Batch(EtcdWatchBatch::Events { events, is_complete: true }) = changes else {
            panic!("it needs two turns")
        };
        assert_eq!(Vec::from_iter(events.iter().map(|event| event.revision)), [2, state.etcd().revision()]);
    }

    #[test]
    fn a_long_revision_comes_alone_and_whole_after_a_bounded_step() {
        let mut state = State::default();
        let put = |key: String| {
            EtcdOp::Put(PutOp { key: key.as_str().into(), value: Some("v".into()), lease: Some(0), returns_old: false })
        };
        let deletion = EtcdOp::Delete { range: KeyRange::new(b"a", b"c"), returns_old: false };
        let puts = (0..200).map(|number| put(format!("{}{number}", ["a", "b"][number % 2])));
        for operation in puts.chain([deletion, put("a".into())]) {
            let command = Command::Etcd(EtcdChange::Txn(EtcdTxn::of(operation)).into());
            state.apply(1, &CommandEntry::new(state.log_time(), command), &mut Vec::new());
        }
        let range = KeyRange::prefix(b"a");
        let wait = Arc::new(Arc::<WatchIndex>::default().wait_for_range(&range).unwrap());
        let mut watch = EtcdWatch { range, wait, position: 199, start: 200, has_started: true };
        let revisions = [(); 3].map(|()| {
            let before = quorate_base::visits::total();
            let changes = watch.advance(state.etcd(), 10);
            assert!(quorate_base::visits::total() - before <= 2 * 10);
            let events = match changes {
                EtcdWatchChanges::Batch(EtcdWatchBatch::Events { events, .. }) => events,
                EtcdWatchChanges::Long(long) => long.events().flatten().collect(),
                EtcdWatchChanges::Batch(EtcdWatchBatch::Compacted(_)) => panic!("the history has all changes"),
            };
            Vec::from_iter(events.iter().map(|event| event.revision))
        });
        assert_eq!(revisions, [vec![200], vec![202; 100], vec![203]]);
    }
}
