//! The reads that skip rows or changes: they return what a read of all would, and cost no more beside many others.

use proptest::collection::vec;
use proptest::prelude::*;
use quorate_base::visits;

use super::{apply, put, state, write};
use crate::state::cursor::etcd_changes;
use crate::state::etcd::{EtcdChange, EtcdOp, EtcdTxn, KeyRange, RangeQuery, TxnBlock};
use crate::state::history::SearchStep;
use crate::state::{Key, State};

fn numbered(number: u32) -> Vec<u8> {
    format!("k/{number:05}").into_bytes()
}

/// Different numbers below 100,000, in no order.
fn scattered(number: u32) -> u32 {
    number * 7_919 % 100_000
}

fn transact(state: &mut State, success: Vec<EtcdOp>) -> bool {
    let txn = EtcdTxn(vec![TxnBlock { success, ..TxnBlock::default() }]);
    apply(state, EtcdChange::Txn(txn)).unwrap().results.is_some()
}

fn put_all(state: &mut State, numbers: impl Iterator<Item = u32>) {
    for batch in Vec::from_iter(numbers).chunks(100) {
        transact(state, batch.iter().map(|number| put(&numbered(*number), b"", 0)).collect());
    }
}

fn visits_of<T>(work: impl FnOnce() -> T) -> u64 {
    let before = visits::total();
    work();
    visits::total() - before
}

/// One key, a few, many, or all from one on.
fn numbered_range() -> impl Strategy<Value = KeyRange> {
    (0..1_000u32, prop_oneof![Just(0), 1..20u32, 20..400u32, Just(u32::MAX)]).prop_map(|(from, len)| match len {
        0 => KeyRange::new(&numbered(from), b""),
        u32::MAX => KeyRange::new(&numbered(from), b"\0"),
        len => KeyRange::new(&numbered(from), &numbered(from + len)),
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, rng_seed: proptest::test_runner::RngSeed::Fixed(7), ..ProptestConfig::default() })]

    #[test]
    fn a_search_and_an_old_range_have_what_the_whole_history_has(
        writes in vec((0..1_000u32, 1..300u32, prop::sample::select(&[0u32, 1, 37][..])), 25..35),
        retained in 1_500..4_000u64,
        reads in vec((numbered_range(), 0..100u64, 0..100u64), 20),
    ) {
        let mut state = state();
        // The history drops changes, so its blocks do not begin with its first one.
        apply(&mut state, EtcdChange::KeepHistory(retained * crate::limits::HISTORY_OVERHEAD as u64)).unwrap();
        for (first, count, stride) in writes {
            if stride == 0 {
                let range = KeyRange::new(&numbered(first), &numbered(first + count));
                write(&mut state, EtcdOp::Delete { range, returns_old: false });
            } else {
                put_all(&mut state, (0..count).map(|step| (first + step * stride) % 1_000));
            }
        }
        let (keys, history) = (state.etcd(), state.etcd().history());
        for (range, age, len) in reads {
            let after = keys.revision().saturating_sub(age).max(history.floor());
            let is_within = |key: &Key| range.contains(key.as_bytes());
            let found = history.search(range.clone(), after, after + len).filter_map(|step| match step {
                SearchStep::Change(change) if is_within(&change.key) => Some(change),
                _ => None,
            });
            let all = history.after(after).take_while(|change| change.revision <= after + len);
            prop_assert!(found.eq(all.filter(|change| is_within(&change.key))));

            let of_revision = etcd_changes(history, after + 1).filter(|change| is_within(&change.key));
            prop_assert!(history.clone().into_revision(after + 1, range.clone()).flatten().eq(of_revision));

            let query = RangeQuery::all(range.clone());
            let partial = keys.range_at(&range, after, usize::MAX, usize::MAX).unwrap();
            prop_assert_eq!(partial.read(&query), keys.snapshot_at(after).unwrap().read(&query));
        }
        if let Some(lost) = history.floor().checked_sub(1) {
            prop_assert!(keys.range_at(&KeyRange::prefix(b""), lost, usize::MAX, usize::MAX).is_none());
        }
    }
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "only a build with debug assertions counts visits")]
fn an_old_range_costs_its_own_changes_and_a_search_of_each_block() {
    for others in [1_000, 10_000] {
        let mut state = state();
        put_all(&mut state, 0..100);
        let old = state.etcd().revision();
        put_all(&mut state, (0..others).map(scattered));
        let range = KeyRange::new(&numbered(0), &numbered(100));
        let read = |max_visits| state.etcd().range_at(&range, old, 100, max_visits);
        assert!(read(500).is_none(), "sorting the blocks is long work");
        assert!(read(usize::MAX).is_some());
        let visits = visits_of(|| read(500).unwrap());
        assert!(visits <= 350, "{visits} visits beside {others} changes");
    }
}
