//! The watch index: which reads wait for which rows, and what changed recently.
//!
//! A read waits for one key of a [`WatchSubject`], for a prefix, or for a range of etcd's keys. When the server
//! publishes a new state, it wakes only the reads that wait for a changed row. A read registers its wait before it
//! looks at the state, so it misses no change.
//!
//! The index also remembers recent changes. So a read that asks again "did anything change after index N?" often gets
//! its response without a look at the rows.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};

use quorate_base::probe;
use quorate_base::probe::expensive_check;

use super::intervals::{IntervalTree, KeyInterval};
use super::recent_changes::RecentChanges;
use crate::error::Result;
use crate::raft::{CommitDemand, StateView, StateViewObserver};
use crate::state::etcd::{KeyRange, RangeEnd};
use crate::state::{Key, TouchedRow, WatchSubject};
use crate::sync::{Mutex, MutexExt, MutexGuard, Notify};
use crate::world::ProblemKind;
use crate::{busy, limits};

/// Most recent changes that a read scans to avoid rebuilding its response. The scan blocks the state machine.
const WATCH_SCAN: usize = 2_048;

/// The rows that a read waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WatchScope {
    Key(WatchSubject, Key),
    /// All keys with this prefix.
    Prefix(WatchSubject, Key),
}

/// The waits and the recent changes of one node.
#[derive(Default)]
pub struct WatchIndex {
    inner: Mutex<WatchIndexInner>,
    demand: OnceLock<CommitDemand>,
}

#[derive(Default)]
struct WatchIndexInner {
    subjects: BTreeMap<WatchSubject, SubjectWaiters>,
    /// The waits for ranges of etcd's keys.
    ranges: IntervalTree<WaitersById>,
    waiting: usize,
    next_id: u64,
    recent: RecentChanges,
    /// All changes up to this revision have been published.
    notified: u64,
    /// `notified` in the revisions of etcd's key space, which the waits for etcd's keys use.
    notified_etcd: u64,
    /// etcd's revision in the state that is being published.
    newest_etcd: u64,
    /// Counts the publications.
    round: u64,
}

/// The waits for one subject.
#[derive(Default)]
struct SubjectWaiters {
    keys: BTreeMap<Key, WaitersById>,
    prefixes: BTreeMap<Key, WaitersById>,
    /// The lengths of all registered prefixes, with their numbers. Only these prefixes of a changed key must be looked
    /// up.
    lengths: BTreeMap<usize, usize>,
}

/// The waits for one key or prefix, by id.
type WaitersById = BTreeMap<u64, Arc<WatchWaiter>>;

/// The state of one wait. The lock of the index protects its numbers.
struct WatchWaiter {
    changed: Notify,
    /// All changes up to this revision had been published when the wait was registered, or last
    /// [asked](WatchRegistration::quiet_after).
    since: AtomicU64,
    /// The first change since then, or 0.
    first: AtomicU64,
    /// The last publication that has woken it.
    round: AtomicU64,
    /// etcd's revision after that publication, or at the registration.
    woken_at_etcd: AtomicU64,
}

impl WatchWaiter {
    fn hear(&self, revision: u64, etcd: u64) {
        self.woken_at_etcd.store(etcd, Relaxed);
        if self.first.load(Relaxed) == 0 {
            self.first.store(revision, Relaxed);
        }
        self.changed.notify_one();
    }
}

impl WatchIndex {
    /// An index that remembers this many recent changes.
    pub fn remembering(max: usize) -> Self {
        let inner = Mutex::new(WatchIndexInner { recent: RecentChanges::after(0, max), ..WatchIndexInner::default() });
        WatchIndex { inner, demand: OnceLock::new() }
    }

    fn lock(&self) -> MutexGuard<'_, WatchIndexInner> {
        // A panic cannot leave the data half changed.
        self.inner.locked()
    }

    /// Registers a wait for the next change in `scope`. Dropping the wait removes it.
    ///
    /// # Errors
    /// [`Error::Busy`](crate::error::Error::Busy) if [`limits::MAX_STORE_WAITS`] reads are waiting.
    pub(super) fn wait(self: &Arc<Self>, scope: WatchScope) -> Result<WatchRegistration> {
        self.register(scope, None)
    }

    /// Registers a wait for the next change in a range of etcd's keys.
    pub(super) fn wait_for_range(self: &Arc<Self>, range: &KeyRange) -> Result<WatchRegistration> {
        match range.end {
            RangeEnd::Single => self.wait(WatchScope::Key(WatchSubject::Etcd, range.from.clone())),
            _ => self.register(WatchScope::Prefix(WatchSubject::Etcd, Key::default()), Some(Box::new(range.into()))),
        }
    }

    fn register(self: &Arc<Self>, scope: WatchScope, range: Option<Box<KeyInterval>>) -> Result<WatchRegistration> {
        let mut inner = self.lock();
        if inner.waiting >= limits::MAX_STORE_WAITS {
            let max = limits::MAX_STORE_WAITS;
            let reason = format!("this node already holds {max} blocking queries: ask another, or later");
            return Err(busy::reported_as(ProblemKind::LimitNear, reason));
        }
        inner.waiting += 1;
        inner.next_id += 1;
        let id = inner.next_id;
        let since = inner.notified_of(scope.subject()).into();
        let woken_at_etcd = inner.notified_etcd.into();
        let waiter =
            Arc::new(WatchWaiter { changed: Notify::new(), since, first: 0.into(), round: 0.into(), woken_at_etcd });
        let join = |waits: &mut WaitersById| waits.insert(id, waiter.clone()).is_none();
        let WatchIndexInner { subjects, ranges, .. } = &mut *inner;
        let waiting = subjects.entry(scope.subject()).or_default();
        match (&scope, &range) {
            (_, Some(range)) => ranges.update(range, join),
            (WatchScope::Key(_, key), None) => _ = join(waiting.keys.entry(key.clone()).or_default()),
            (WatchScope::Prefix(_, prefix), None) => {
                *waiting.lengths.entry(prefix.as_bytes().len()).or_default() += 1;
                join(waiting.prefixes.entry(prefix.clone()).or_default());
            }
        }
        expensive_check(|| inner.assert_counted());
        Ok(WatchRegistration { index: self.clone(), scope, range, id, waiter })
    }

    /// Whether anything in `scope` changed after `revision`. `None` if the index does not remember that far.
    pub(super) fn changed_since(&self, scope: &WatchScope, revision: u64) -> Option<bool> {
        let inner = self.lock();
        let recent = &inner.recent;
        if revision < recent.floor(scope) {
            probe!("a blocking query is older than the recent changes");
            return None;
        }
        let start = recent.changes.partition_point(|change| change.revision <= revision);
        // The rows of keys know their own indexes, so a long search would save nothing.
        if scope.subject() == WatchSubject::Kv && recent.changes.len() - start > WATCH_SCAN {
            return None;
        }
        // Newest first, because a read that has just been woken usually looks for the last change.
        Some(recent.changes.range(start..).rev().any(|change| scope.holds(change)))
    }

    /// Whether it is certain that nothing in `scope` changed after `from` and up to `to`. A view is published before
    /// this index hears of it, so another thread can be ahead of the index.
    pub(super) fn unchanged_between(&self, scope: &WatchScope, from: u64, to: u64) -> bool {
        let inner = self.lock();
        let changes = &inner.recent.changes;
        let [start, end] = [from, to].map(|revision| changes.partition_point(|change| change.revision <= revision));
        let is_known = inner.recent.complete_after <= from && from <= to && to <= inner.notified;
        is_known && end - start <= WATCH_SCAN && !changes.range(start..end).any(|change| scope.holds(change))
    }

    /// See [`Store::changes_between`](super::Store::changes_between).
    pub(super) fn changes_between(&self, scope: &WatchScope, from: u64, to: u64) -> Option<Vec<(Key, u64)>> {
        let inner = self.lock();
        let changes = &inner.recent.changes;
        let [start, end] = [from, to].map(|revision| changes.partition_point(|change| change.revision <= revision));
        (inner.recent.floor(scope) <= from && from <= to && to <= inner.notified).then(|| {
            let held = changes.range(start..end).filter(|change| scope.holds(change));
            held.map(|change| (change.key.clone(), change.revision)).collect()
        })
    }

    /// See [`Store::last_change`](super::Store::last_change).
    pub(super) fn last_change(&self, scope: &WatchScope, to: u64) -> u64 {
        let inner = self.lock();
        let last = inner.recent.changes.iter().rfind(|change| change.revision <= to && scope.holds(change));
        if to > inner.notified { to } else { last.map_or(inner.recent.floor(scope).min(to), |change| change.revision) }
    }

    /// The number of waiting reads.
    pub(super) fn waiting(&self) -> usize {
        self.lock().waiting
    }

    fn leave(&self, scope: &WatchScope, range: Option<&KeyInterval>, id: u64) {
        let mut inner = self.lock();
        inner.waiting -= 1;
        if let Some(range) = range {
            return inner.ranges.update(range, |waits| {
                waits.remove(&id);
                !waits.is_empty()
            });
        }
        let Some(waiting) = inner.subjects.get_mut(&scope.subject()) else { return };
        match scope {
            WatchScope::Key(_, key) => remove(&mut waiting.keys, key, id),
            WatchScope::Prefix(_, prefix) => {
                remove(&mut waiting.prefixes, prefix, id);
                let length = prefix.as_bytes().len();
                let count = waiting.lengths.get_mut(&length).map_or(0, |count| {
                    *count -= 1;
                    *count
                });
                if count == 0 {
                    waiting.lengths.remove(&length);
                }
            }
        }
    }
}

fn remove(waits: &mut BTreeMap<Key, WaitersById>, key: &Key, id: u64) {
    debug_assert!(
        waits.get(key).is_some_and(|of_key| of_key.contains_key(&id)),
        "a wait has left the index before its end"
    );
    if let Some(of_key) = waits.get_mut(key) {
        of_key.remove(&id);
        if of_key.is_empty() {
            waits.remove(key);
        }
    }
}

impl WatchScope {
    pub fn subject(&self) -> WatchSubject {
        match self {
            WatchScope::Key(subject, _) | WatchScope::Prefix(subject, _) => *subject,
        }
    }

    /// Whether a change concerns this scope. That of a tree, folder or report also concerns scopes below its prefix.
    fn holds(&self, change: &TouchedRow) -> bool {
        let is_in_scope = match self {
            WatchScope::Key(_, inner) | WatchScope::Prefix(_, inner)
                if change.subject == WatchSubject::KvTree && inner.as_bytes().starts_with(change.key.as_bytes()) =>
            {
                true
            }
            WatchScope::Key(_, watched) => *watched == change.key,
            WatchScope::Prefix(WatchSubject::Folder | WatchSubject::Report, inner)
                if inner.as_bytes().starts_with(change.key.as_bytes()) =>
            {
                true
            }
            WatchScope::Prefix(_, prefix) => change.key.as_bytes().starts_with(prefix.as_bytes()),
        };
        is_in_scope && change.subject.watched() == self.subject()
    }
}

impl SubjectWaiters {
    fn wake(&self, TouchedRow { subject, key, .. }: &TouchedRow, revision: u64, round: u64, etcd: u64) {
        // All waits of a scope wake together. So stop at the first one that this round has woken already.
        let wake = |waits: &WaitersById| {
            let asleep = waits.values().take_while(|waiter| waiter.round.swap(round, Relaxed) != round);
            asleep.for_each(|waiter| waiter.hear(revision, etcd));
        };
        if let Some(waits) = self.keys.get(key) {
            wake(waits);
        }
        let bytes = key.as_bytes();
        // A change of a whole prefix also wakes the waits below that prefix.
        let nested: &[_] = match subject {
            WatchSubject::Folder | WatchSubject::Report => &[&self.prefixes],
            WatchSubject::KvTree => &[&self.prefixes, &self.keys],
            _ => &[],
        };
        for scopes in nested {
            let inner = scopes.range(key.clone()..).take_while(|(inner, _)| inner.as_bytes().starts_with(bytes));
            inner.for_each(|(_, waits)| wake(waits));
        }
        // Wake the waits for prefixes of the key.
        for (length, _) in self.lengths.range((Bound::Unbounded, Bound::Included(bytes.len()))) {
            if let Some(waits) = self.prefixes.get(&bytes[..*length]) {
                wake(waits);
            }
        }
    }
}

impl WatchIndexInner {
    fn notified_of(&self, subject: WatchSubject) -> u64 {
        if subject == WatchSubject::Etcd { self.notified_etcd } else { self.notified }
    }

    fn wake(&self, change: &TouchedRow) {
        if let Some(waiting) = self.subjects.get(&change.subject.watched()) {
            // A change does not carry etcd's revision, so use the earliest possible one: the first that is new.
            let revision = if change.subject == WatchSubject::Etcd { self.notified_etcd + 1 } else { change.revision };
            waiting.wake(change, revision, self.round, self.newest_etcd);
        }
    }

    fn wake_ranges(&self, touched: &[TouchedRow]) {
        if self.ranges.is_empty() {
            return;
        }
        let changes = touched.iter().filter(|change| change.subject == WatchSubject::Etcd);
        let mut keys = Vec::from_iter(changes.map(|change| &change.key));
        keys.sort_unstable();
        self.ranges.containing(&keys, &mut |waits| self.wake_range(waits));
    }

    fn wake_range(&self, waits: &WaitersById) {
        waits.values().for_each(|waiter| waiter.hear(self.notified_etcd + 1, self.newest_etcd));
    }

    /// Checks by brute force that every wait for one of these rows was woken.
    fn assert_woken(&self, touched: &[TouchedRow]) {
        for change in touched {
            let Some(SubjectWaiters { keys, prefixes, .. }) = self.subjects.get(&change.subject) else { continue };
            let exact = keys.iter().filter(|(key, _)| **key == change.key);
            let above = prefixes.iter().filter(|(prefix, _)| change.key.as_bytes().starts_with(prefix.as_bytes()));
            let mut waiters = exact.chain(above).flat_map(|(_, waits)| waits.values());
            assert!(waiters.all(|waiter| waiter.first.load(Relaxed) > 0), "R8: a wait sleeps through {change:?}");
        }
    }

    /// Waking and [`WatchScope::holds`] agree: this round has woken the waits whose scope has changed, and no others.
    fn assert_round(&self, touched: &[TouchedRow]) {
        for (subject, waiting) in &self.subjects {
            let keys = waiting.keys.iter().map(|(key, waits)| (WatchScope::Key(*subject, key.clone()), waits));
            let prefixes =
                waiting.prefixes.iter().map(|(key, waits)| (WatchScope::Prefix(*subject, key.clone()), waits));
            for (scope, waits) in keys.chain(prefixes) {
                let has_changed = touched.iter().any(|change| scope.holds(change));
                for waiter in waits.values() {
                    assert_eq!(
                        waiter.round.load(Relaxed) == self.round,
                        has_changed,
                        "R8: the wake-up of {scope:?} is wrong"
                    );
                }
            }
        }
    }

    /// The number of waits and the lengths of their prefixes equal a recount.
    fn assert_counted(&self) {
        let mut count = 0;
        let mut add = |waits: &WaitersById| {
            assert!(!waits.is_empty(), "a scope without waits stays in the index");
            count += waits.len();
        };
        self.ranges.for_each(&mut add);
        for waiting in self.subjects.values() {
            waiting.keys.values().chain(waiting.prefixes.values()).for_each(&mut add);
            let mut lengths = BTreeMap::new();
            for (prefix, waits) in &waiting.prefixes {
                *lengths.entry(prefix.as_bytes().len()).or_default() += waits.len();
            }
            assert_eq!(waiting.lengths, lengths, "the lengths of the prefixes are wrong");
        }
        assert_eq!(self.waiting, count, "the number of waits is wrong");
    }

    /// Wakes every wait, after a snapshot or a restore that can have changed any row.
    fn wake_all(&self) {
        self.ranges.for_each(&mut |waits| self.wake_range(waits));
        for (subject, waiting) in &self.subjects {
            let waiters = waiting.keys.values().chain(waiting.prefixes.values()).flat_map(BTreeMap::values);
            waiters.for_each(|waiter| waiter.hear(self.notified_of(*subject) + 1, self.newest_etcd));
        }
    }
}

impl StateViewObserver for WatchIndex {
    fn published(&self, view: &Arc<StateView>, touched: Option<&[TouchedRow]>) {
        let mut inner = self.lock();
        probe!(touched.is_none() && inner.waiting > 0, "a snapshot or a restore wakes all waits");
        inner.newest_etcd = view.state.etcd().revision();
        match touched {
            Some([]) => {}
            Some(touched) => {
                inner.round += 1;
                inner.recent.remember(touched);
                touched.iter().for_each(|change| inner.wake(change));
                inner.wake_ranges(touched);
                expensive_check(|| inner.assert_round(touched));
            }
            None => {
                inner.recent = RecentChanges::after(view.state.revision(), inner.recent.max);
                inner.wake_all();
            }
        }
        if cfg!(debug_assertions) {
            inner.assert_woken(touched.unwrap_or_default());
        }
        (inner.notified, inner.notified_etcd) = (view.state.revision(), view.state.etcd().revision());
    }
}

impl WatchIndex {
    /// Forgets all changes up to the state that the node starts with.
    pub(super) fn starting_at(&self, StateView { state, .. }: &StateView) {
        let mut inner = self.lock();
        (inner.recent.complete_after, inner.notified, inner.notified_etcd) =
            (state.revision(), state.revision(), state.etcd().revision());
        inner.recent.forget_services();
    }

    /// Makes each woken wait tell Raft, through `demand`, that a client has waited for an entry.
    pub(super) fn report_to(&self, demand: CommitDemand) {
        let _ = self.demand.set(demand);
    }
}

pub(super) struct WatchRegistration {
    index: Arc<WatchIndex>,
    scope: WatchScope,
    /// The part of the scope that wakes it, if that is not all.
    range: Option<Box<KeyInterval>>,
    id: u64,
    waiter: Arc<WatchWaiter>,
}

impl WatchRegistration {
    /// Waits for a change in the scope after the wait was registered, or last woke up.
    pub(super) async fn changed(&self) {
        self.waiter.changed.notified().await;
        self.index.demand.get().inspect(|demand| demand.note());
    }

    /// The keys of the scope that have changed after `seen`, which moves on to the newest revision. `None` if the index does
    /// not remember that far.
    pub(super) fn changed_keys(&self, seen: &mut u64) -> Option<Vec<Key>> {
        let after = self.quiet_after(*seen);
        let inner = self.index.lock();
        *seen = inner.notified;
        let later = inner.recent.changes.iter().rev().take_while(|change| change.revision > after);
        let keys = later.filter(|change| self.scope.holds(change)).map(|change| change.key.clone());
        (inner.recent.complete_after <= after).then(|| keys.collect())
    }

    /// etcd's revisions at the last wake-up and at the last publication. Nothing in the scope has changed between them.
    pub(super) fn quiet_etcd_span(&self) -> (u64, u64) {
        let inner = self.index.lock();
        (self.waiter.woken_at_etcd.load(Relaxed), inner.notified_etcd)
    }

    /// Ends the next wait at once.
    pub(super) fn wake(&self) {
        self.waiter.changed.notify_one();
    }

    /// The caller has seen all changes of the scope up to `seen`. Returns a later revision if there was no other change
    /// up to it. So a reader of a quiet scope keeps up with a busy store.
    pub(super) fn quiet_after(&self, seen: u64) -> u64 {
        let inner = self.index.lock();
        let notified = inner.notified_of(self.scope.subject());
        let (since, first) = (self.waiter.since.load(Relaxed), self.waiter.first.load(Relaxed));
        self.waiter.since.store(notified, Relaxed);
        self.waiter.first.store(0, Relaxed);
        match first {
            // The wait knows nothing of changes before `since`. After it, `first` is the first change, or 0 for none.
            _ if seen < since => seen,
            0 => seen.max(notified),
            first => seen.max(first - 1),
        }
    }
}

impl Drop for WatchRegistration {
    fn drop(&mut self) {
        self.index.leave(&self.scope, self.range.as_deref(), self.id);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    /// The view of a state with one key, which was written until the state had this revision.
    fn view_at(revision: u64) -> StateView {
        let mut view = StateView::default();
        while view.state.revision() < revision {
            let value = vec![view.state.revision() as u8].into();
            let command = crate::state::Command::KvSet { key: "a".into(), value, flags: 0, cas: None };
            let entry = crate::state::CommandEntry::new(view.state.log_time(), command);
            view.state.apply(1, &entry, &mut Vec::new());
        }
        view
    }

    fn key(key: &str) -> WatchScope {
        WatchScope::Key(WatchSubject::Kv, key.into())
    }

    fn prefix(prefix: &str) -> WatchScope {
        WatchScope::Prefix(WatchSubject::Kv, prefix.into())
    }

    fn touch(index: &WatchIndex, revision: u64, key: &str) {
        index.published(&Arc::default(), Some(&[TouchedRow { revision, subject: WatchSubject::Kv, key: key.into() }]));
    }

    fn woken(wait: &WatchRegistration) -> bool {
        wait.changed().now_or_never().is_some()
    }

    #[test]
    fn a_watch_of_etcd_skips_nothing_from_before_the_start_of_its_server() {
        use crate::state::etcd::{EtcdChange, EtcdImport};
        let (index, mut view) = (Arc::<WatchIndex>::default(), StateView::default());
        let command =
            crate::state::Command::Etcd(EtcdChange::Import(EtcdImport { revision: 8, ..EtcdImport::default() }).into());
        let entry = crate::state::CommandEntry::new(view.state.log_time(), command);
        view.state.apply(1, &entry, &mut Vec::new());
        index.starting_at(&view);
        let wait = index.wait(WatchScope::Key(WatchSubject::Etcd, "a".into())).unwrap();
        index.published(&Arc::new(view), Some(&[]));
        assert_eq!([3, 10].map(|seen| wait.quiet_after(seen)), [3, 10]);
    }

    #[test]
    fn what_a_start_has_forgotten_stays_forgotten() {
        let index = WatchIndex::remembering(2);
        [8, 9].into_iter().for_each(|revision| touch(&index, revision, "a"));
        index.starting_at(&view_at(10));
        touch(&index, 11, "a");
        assert_eq!(index.changed_since(&key("b"), 9), None);
    }

    #[test]
    fn a_key_wakes_its_own_waits_and_every_prefix_it_is_under() {
        let index = Arc::new(WatchIndex::default());
        let own = index.wait(key("a/b")).unwrap();
        let longer = index.wait(key("a/bc")).unwrap();
        let prefixes = ["", "a", "a/", "a/b"].map(|under| index.wait(prefix(under)).unwrap());
        let beside = ["b", "a/b/", "a/bc"].map(|under| index.wait(prefix(under)).unwrap());
        touch(&index, 1, "a/b");
        assert!(woken(&own) && prefixes.iter().all(woken));
        assert!(!woken(&longer) && !beside.iter().any(woken));
        assert!(!woken(&own), "a change wakes once");
    }

    #[test]
    fn a_put_costs_the_same_beside_many_overlapping_ranges_and_a_deletion_visits_each_once() {
        for count in [500, 5_000] {
            let index = Arc::new(WatchIndex::default());
            let range =
                |from: String, end: String| index.wait_for_range(&KeyRange::new(from.as_bytes(), end.as_bytes()));
            let around = (0..count).map(|n| if n % 2 == 0 { ('a', 'l', n) } else { ('n', 'z', n) });
            let others = Vec::from_iter(around.map(|(a, z, n)| range(format!("{a}{n}"), format!("{z}{n}")).unwrap()));
            let own = range("l9999".into(), "n".into()).unwrap();
            let visits = |keys: &[String]| {
                let change =
                    |key: &String| TouchedRow { revision: 1, subject: WatchSubject::Etcd, key: key.as_str().into() };
                let before = quorate_base::visits::total();
                index.published(&Arc::default(), Some(&Vec::from_iter(keys.iter().map(change))));
                quorate_base::visits::total() - before
            };
            assert!(visits(&["m".into()]) <= 30);
            assert!(woken(&own) && !others.iter().any(woken));
            assert!(visits(&Vec::from_iter((0..1_000).map(|n| format!("{}{n}", ["b", "y"][n % 2])))) <= count + 30);
            assert!(!woken(&own) && others.iter().all(woken));
            index.published(&Arc::default(), None);
            assert!(woken(&own));
            drop((own, others));
            assert!(index.lock().ranges.is_empty());
        }
    }

    #[test]
    fn a_deleted_tree_wakes_the_waits_in_it_and_above_it() {
        let index = Arc::new(WatchIndex::default());
        let concerned = [key("a/"), key("a/b"), prefix(""), prefix("a/"), prefix("a/b/")].map(|scope| (scope, true));
        let others =
            [key("a"), prefix("a0"), WatchScope::Key(WatchSubject::Lock, "a/b".into())].map(|scope| (scope, false));
        let scopes = concerned.into_iter().chain(others);
        let waits = Vec::from_iter(scopes.map(|(scope, wakes)| (index.wait(scope).unwrap(), wakes)));
        index.published(
            &Arc::default(),
            Some(&[TouchedRow { revision: 1, subject: WatchSubject::KvTree, key: "a/".into() }]),
        );
        for (wait, wakes) in waits {
            assert_eq!((woken(&wait), index.changed_since(&wait.scope, 0)), (wakes, Some(wakes)), "{:?}", wait.scope);
        }
    }

    #[test]
    fn many_changes_at_once_wake_every_wait_with_the_first_revision() {
        let index = Arc::new(WatchIndex::default());
        let waits = [(); 3].map(|()| index.wait(prefix("a")).unwrap());
        let touched = [(4, "a1"), (5, "a2")].map(|(revision, key)| TouchedRow {
            revision,
            subject: WatchSubject::Kv,
            key: key.into(),
        });
        index.published(&Arc::default(), Some(&touched));
        assert!(waits.iter().all(|wait| woken(wait) && wait.quiet_after(0) == 3));
        touch(&index, 6, "a1");
        assert!(waits.iter().all(woken));
    }

    #[test]
    fn a_change_concerns_its_own_subject_only() {
        let index = Arc::new(WatchIndex::default());
        let other = index.wait(WatchScope::Key(WatchSubject::Session, "a".into())).unwrap();
        touch(&index, 1, "a");
        assert!(!woken(&other));
        assert_eq!(index.changed_since(&WatchScope::Prefix(WatchSubject::Session, "".into()), 0), Some(false));
        assert_eq!(index.changed_since(&prefix(""), 0), Some(true));
    }

    #[test]
    fn a_change_before_the_first_poll_is_not_lost() {
        let index = Arc::new(WatchIndex::default());
        let wait = index.wait(key("k")).unwrap();
        touch(&index, 1, "k");
        touch(&index, 2, "k");
        assert!(woken(&wait));
    }

    #[test]
    fn an_installed_snapshot_wakes_everyone() {
        let index = Arc::new(WatchIndex::default());
        let waits = [key("k"), prefix("p")].map(|scope| index.wait(scope).unwrap());
        index.published(&Arc::default(), None);
        assert!(waits.iter().all(woken));
    }

    #[test]
    fn a_dropped_wait_leaves_nothing_behind() {
        let index = Arc::new(WatchIndex::default());
        let waits = [key("k"), prefix("p"), prefix("p")].map(|scope| index.wait(scope).unwrap());
        assert_eq!(index.waiting(), 3);
        drop(waits);
        let inner = index.lock();
        let waiting = &inner.subjects[&WatchSubject::Kv];
        assert!(waiting.keys.is_empty() && waiting.prefixes.is_empty() && waiting.lengths.is_empty());
        assert_eq!(inner.waiting, 0);
    }

    #[test]
    fn a_reader_of_a_quiet_scope_keeps_up_with_the_store() {
        let index = Arc::new(WatchIndex::default());
        let at = |revision| Arc::new(view_at(revision));
        let publish = |revision: u64, key: &str| {
            let touched = [TouchedRow { revision, subject: WatchSubject::Kv, key: key.into() }];
            index.published(&at(revision), Some(&touched));
        };
        index.starting_at(&view_at(10));
        let wait = index.wait(prefix("a/")).unwrap();
        assert_eq!(wait.quiet_after(8), 8, "what came before the wait is not known");
        publish(11, "b");
        publish(12, "b");
        assert_eq!(wait.quiet_after(10), 12);
        publish(13, "b");
        publish(14, "a/x");
        publish(15, "b");
        assert_eq!(wait.quiet_after(12), 13, "up to the change");
        assert_eq!(wait.quiet_after(13), 13, "which is not looked at yet");
        assert_eq!(wait.quiet_after(14), 14, "nor what came after it");
        publish(16, "b");
        assert_eq!(wait.quiet_after(15), 16);
        index.published(&at(20), None);
        assert_eq!(wait.quiet_after(16), 16, "a snapshot may hold anything");
        assert_eq!(wait.quiet_after(20), 20);
    }

    #[test]
    fn changes_of_other_services_do_not_make_a_quiet_one_unknown() {
        let index = WatchIndex::remembering(2);
        index.starting_at(&view_at(10));
        let publish = |revision, keys: &[&str]| {
            let touched =
                keys.iter().map(|key| TouchedRow { revision, subject: WatchSubject::Service, key: (*key).into() });
            index.published(&Arc::new(view_at(revision)), Some(&Vec::from_iter(touched)));
        };
        let [quiet, unused] = ["db\0", "dns\0"].map(|name| WatchScope::Prefix(WatchSubject::Service, name.into()));
        publish(11, &["db\0a"]);
        (12..=20).for_each(|revision| publish(revision, &["web\0a"]));
        assert_eq!([10, 11].map(|seen| index.changed_since(&quiet, seen)), [None, Some(false)]);
        assert_eq!([&quiet, &unused].map(|scope| index.last_change(scope, 20)), [11, 10]);
        publish(21, &["db\0a", "web\0a", "web\0b", "web\0c"]);
        assert_eq!(index.changed_since(&quiet, 20), None, "its change never was in the index");
    }

    #[test]
    fn recent_changes_answer_for_as_long_as_they_are_remembered() {
        let index = Arc::new(WatchIndex::default());
        index.starting_at(&view_at(10));
        let scope = prefix("a/");
        assert_eq!(index.changed_since(&scope, 9), None, "before the node started");
        touch(&index, 11, "b");
        assert_eq!(index.changed_since(&scope, 10), Some(false));
        touch(&index, 12, "a/x");
        assert_eq!(index.changed_since(&scope, 10), Some(true));
        assert_eq!(index.changed_since(&scope, 12), Some(false));
        for revision in 0..limits::WATCH_RECENT as u64 {
            touch(&index, 13 + revision, "b");
        }
        assert_eq!(index.changed_since(&scope, 11), None, "forgotten by now");
        assert_eq!(index.changed_since(&scope, 12), None, "the keys themselves tell it sooner");
        assert_eq!(index.changed_since(&WatchScope::Prefix(WatchSubject::Service, "".into()), 12), Some(false));
    }
}
