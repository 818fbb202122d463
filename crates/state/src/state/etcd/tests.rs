//! The key space against a model that keeps a copy of every revision, and the cases that random commands do not reach.

mod shortcuts;

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::state::restore::RestoreStage;
use crate::state::{ClusterChange, Command, CommandEntry, CommandReply, LogTime, STATE_FORMAT, SessionStatus, State};

fn state() -> State {
    let mut state = State::default();
    run(&mut state, Command::Cluster(ClusterChange::Upgrade { version: 8, new: true })).unwrap();
    state
}

fn run(state: &mut State, command: Command) -> crate::state::refusal::Result<CommandReply> {
    state.apply(1, &CommandEntry::new(LogTime(0), command), &mut Vec::new()).reply
}

fn apply(state: &mut State, change: EtcdChange) -> EtcdOutcome {
    match run(state, Command::Etcd(change.into())) {
        Ok(CommandReply::Etcd(outcome)) => outcome,
        other => panic!("{other:?}"),
    }
}

fn put(key: &[u8], value: &[u8], lease: i64) -> EtcdOp {
    EtcdOp::Put(PutOp { key: key.into(), value: Some(value.to_vec().into()), lease: Some(lease), returns_old: true })
}

fn write(state: &mut State, operation: EtcdOp) -> ExecutedEtcdChange {
    apply(state, EtcdChange::Txn(EtcdTxn::of(operation))).unwrap()
}

fn read(state: &State, query: RangeQuery) -> Result<RangePage, EtcdRefusal> {
    let etcd = state.etcd();
    match etcd
        .read(&EtcdTxn::of(EtcdOp::Range(query)), usize::MAX, &|at, _| etcd.snapshot_at(at))?
        .results
        .unwrap()
        .pop()
    {
        Some(EtcdOpResult::Range { page, .. }) => Ok(page),
        other => panic!("{other:?}"),
    }
}

fn at(revision: u64) -> RangeQuery {
    RangeQuery { revision: Some(revision), ..RangeQuery::all(KeyRange::new(b"\0", b"\0")) }
}

fn reloaded(state: &State) -> State {
    let mut loader = State::loader();
    state.rows(&mut |row| loader.row(row).unwrap());
    loader.finish().unwrap()
}

fn key() -> impl Strategy<Value = Vec<u8>> + Clone {
    vec(prop::sample::select(&[0, 1, b'a', b'b', 0xff][..]), 1..4)
}

fn range() -> impl Strategy<Value = KeyRange> {
    (key(), prop_oneof![Just(Vec::new()), key()]).prop_map(|(from, end)| KeyRange::new(&from, &end))
}

fn change() -> impl Strategy<Value = EtcdChange> {
    let operation = prop_oneof![
        4 => (key(), key(), 0..3i64).prop_map(|(key, value, lease)| put(&key, &value, lease)),
        1 => range().prop_map(|range| EtcdOp::Delete { range, returns_old: true }),
        1 => range().prop_map(|range| EtcdOp::Range(RangeQuery::all(range))),
    ];
    let txn = vec(operation, 1..4).prop_map(|success| EtcdTxn(vec![TxnBlock { success, ..TxnBlock::default() }]));
    prop_oneof![
        8 => txn.prop_map(EtcdChange::Txn),
        2 => (1..3i64).prop_map(|lease| EtcdChange::Grant { lease, ttl: 5 }),
        1 => (1..3i64).prop_map(EtcdChange::Revoke),
        1 => (0..20u64).prop_map(EtcdChange::Compact),
    ]
}

#[derive(Default)]
struct Model {
    /// The keys at each revision from 1 on.
    past: Vec<BTreeMap<Key, EtcdKeyRow>>,
    leases: Vec<i64>,
    compacted: u64,
}

impl Model {
    fn apply(&mut self, change: &EtcdChange) -> Result<u64, EtcdRefusal> {
        let (mut keys, revision) = (self.past.last().unwrap().clone(), self.past.len() as u64);
        // A put takes a revision even if its key is deleted again.
        let mut has_put = false;
        match change {
            EtcdChange::Txn(txn) => {
                for operation in txn.operations() {
                    match operation {
                        EtcdOp::Put(PutOp { key, value: Some(value), lease: Some(lease), .. }) => {
                            if *lease != 0 && !self.leases.contains(lease) {
                                return Err(EtcdRefusal::LeaseNotFound);
                            }
                            let new = EtcdKeyRow { create_revision: revision + 1, ..EtcdKeyRow::default() };
                            let row = keys.entry(key.clone()).or_insert(new);
                            (row.value, row.lease, row.mod_revision) = (value.clone(), *lease, revision + 1);
                            row.version += 1;
                            has_put = true;
                        }
                        EtcdOp::Delete { range, .. } => keys.retain(|key, _| !range.contains(key.as_bytes())),
                        _ => {}
                    }
                }
            }
            EtcdChange::Grant { lease, .. } if self.leases.contains(lease) => return Err(EtcdRefusal::LeaseExists),
            EtcdChange::Grant { lease, .. } => self.leases.push(*lease),
            EtcdChange::Revoke(lease) => {
                self.leases
                    .remove(self.leases.iter().position(|granted| granted == lease).ok_or(EtcdRefusal::LeaseNotFound)?);
                keys.retain(|_, row| row.lease != *lease);
            }
            EtcdChange::Compact(future) if *future > revision => return Err(EtcdRefusal::FutureRevision),
            EtcdChange::Compact(old) if *old <= self.compacted => return Err(EtcdRefusal::Compacted),
            EtcdChange::Compact(compacted) => self.compacted = *compacted,
            other => unreachable!("{other:?}"),
        }
        self.past.extend((has_put || self.past.last() != Some(&keys)).then_some(keys));
        Ok(self.past.len() as u64)
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: proptest::test_runner::RngSeed::Fixed(44), ..ProptestConfig::default() })]

    #[test]
    fn every_revision_reads_as_in_the_model(changes in vec(change(), 1..40), range in range(), limit in 1..5u64) {
        let (mut state, mut model) = (state(), Model { past: vec![BTreeMap::new()], ..Model::default() });
        for change in changes {
            let outcome = apply(&mut state, change.clone());
            prop_assert_eq!(outcome.clone().map(|executed| executed.revision), model.apply(&change));
            if let (EtcdChange::Txn(txn), Ok(executed)) = (&change, outcome) {
                prop_assert_eq!(EtcdKeySpace::evaluate(txn, &executed, &|at, _| state.etcd().snapshot_at(at)), executed.results);
            }
        }
        let state = reloaded(&state);
        for (revision, keys) in (1..).zip(&model.past) {
            let all = keys.iter().filter(|(key, _)| range.contains(key.as_bytes()));
            let all = Vec::from_iter(all.map(|(key, row)| (key.clone(), Arc::new(row.clone()))));
            prop_assert!(all.iter().all(|(key, _)| key.as_bytes().starts_with(range.common_prefix())));
            let count = all.len() as u64;
            let page = RangePage { rows: all.into_iter().take(limit as usize).collect(), more: count > limit, count };
            let then = state.etcd().snapshot_at(revision).unwrap();
            for base in (1..=state.etcd().revision()).step_by(5) {
                let derived = state.etcd().snapshot_from((base, state.etcd().snapshot_at(base).unwrap()), revision);
                prop_assert_eq!(derived.unwrap().digest(), then.digest());
            }
            let mut scan = RangeScan::new(then, RangeQuery { limit: Some(limit), ..RangeQuery::all(range.clone()) });
            let mut rows = Vec::new();
            while !scan.is_finished() {
                scan.advance(&mut |key, row| {
                    rows.push((key.clone(), Arc::new(row.clone())));
                    rows.len() % 2 == 0
                });
            }
            prop_assert_eq!(&RangePage { rows, more: scan.more, count: scan.count }, &page);
            let found = read(&state, RangeQuery { range: range.clone(), limit: Some(limit), ..at(revision) });
            prop_assert_eq!(found, if revision < model.compacted { Err(EtcdRefusal::Compacted) } else { Ok(page) });
        }
    }
}

#[test]
fn a_large_answer_is_not_in_the_log_and_is_built_from_the_history() {
    let mut state = state();
    for key in [b"a", b"b", b"c"] {
        write(&mut state, put(key, &[7; 1 << 20], 0));
    }
    let success = vec![EtcdOp::Delete { range: KeyRange::new(b"a", b"d"), returns_old: true }, put(b"d", b"", 0)];
    let txn = EtcdTxn(vec![TxnBlock { success, ..TxnBlock::default() }]);
    let executed = apply(&mut state, EtcdChange::Txn(txn.clone())).unwrap();
    assert_eq!((executed.revision, &executed.results, state.etcd().key_count()), (5, &None, 1));
    write(&mut state, put(b"a", b"later", 0));
    let results = EtcdKeySpace::evaluate(&txn, &executed, &|at, _| state.etcd().snapshot_at(at)).unwrap();
    assert!(
        matches!(&results[1], EtcdOpResult::Delete { revision: 5, count: 3, old } if old[0].1.value.len() == 1 << 20)
    );
}

#[test]
fn a_full_history_counts_as_a_compaction_and_a_compaction_frees_the_history() {
    let mut state = state();
    for _ in 0..ETCD_COMPACTION_GRACE + 100 {
        write(&mut state, put(b"a", b"", 0));
    }
    let newest = state.etcd().revision();
    apply(&mut state, EtcdChange::Compact(newest - 50)).unwrap();
    assert_eq!(state.etcd().history().len() as u64, ETCD_COMPACTION_GRACE + 50);
    apply(&mut state, EtcdChange::KeepHistory(4_000)).unwrap();
    let state = reloaded(&state);
    assert_eq!((state.etcd().history().len(), state.etcd().compacted()), (5, newest - 4));
    assert_eq!([newest - 5, newest - 4].map(|revision| read(&state, at(revision)).is_ok()), [false, true]);
}

#[test]
fn the_history_takes_the_free_quota_and_yields_to_the_data_of_any_protocol() {
    let mut state = state();
    run(&mut state, Command::Cluster(ClusterChange::Upgrade { version: 10, new: true })).unwrap();
    let quota = ClusterChange::Configure { enforce_agent_tokens: None, lock_delay: None, quota: Some(24 << 20) };
    run(&mut state, Command::Cluster(quota)).unwrap();
    apply(&mut state, EtcdChange::KeepHistory(EtcdKeySpace::HISTORY_WITHIN_QUOTA)).unwrap();
    let value = Bytes::from(vec![7; 1 << 20]);
    let mebibytes = |state: &State| state.etcd().history().bytes() >> 20;
    for written in 1..=26 {
        write(&mut state, put(b"a", &value, 0));
        assert_eq!(read(&state, at(2)).is_ok(), written <= 23, "after {written} writes");
    }
    assert_eq!(mebibytes(&state), 22);
    for stored in 1..=9 {
        let set = Command::KvSet { key: stored.to_string().as_str().into(), value: value.clone(), flags: 0, cas: None };
        assert_eq!(run(&mut state, set), Ok(CommandReply::Done(true)));
        assert_eq!(mebibytes(&state), u64::max(22 - stored, 15), "the reserve stays");
    }
    assert_eq!(reloaded(&state).etcd().compacted(), state.etcd().revision() - 14);
}

#[test]
fn the_history_fits_into_the_smallest_server_with_any_quota() {
    for quota in [Some(0), Some(8 << 30)] {
        let mut state = state();
        for change in [
            ClusterChange::Upgrade { version: 10, new: true },
            ClusterChange::Configure { enforce_agent_tokens: None, lock_delay: None, quota },
            ClusterChange::ServerMemory(48 << 20),
        ] {
            run(&mut state, Command::Cluster(change)).unwrap();
        }
        apply(&mut state, EtcdChange::KeepHistory(EtcdKeySpace::HISTORY_WITHIN_QUOTA)).unwrap();
        let value = vec![7; 1 << 20];
        for _ in 0..26 {
            write(&mut state, put(b"a", &value, 0));
        }
        assert_eq!(state.etcd().history().bytes() >> 20, 22, "with the quota {quota:?}");
    }
}

#[test]
fn an_expiry_hits_neither_a_later_lease_with_the_same_id_nor_a_later_term() {
    let mut state = state();
    let grant = EtcdChange::Grant { lease: 7, ttl: 5 };
    apply(&mut state, grant.clone()).unwrap();
    let earlier = state.etcd().lease(7).unwrap().timer();
    apply(&mut state, EtcdChange::Revoke(7)).unwrap();
    apply(&mut state, grant).unwrap();
    write(&mut state, put(b"a", b"", 7));
    let timer = state.etcd().lease(7).unwrap().timer();
    for (timer, term, keys) in [(earlier, 1, 1), (timer, 0, 1), (timer, 1, 0)] {
        let _ = apply(&mut state, EtcdChange::Expire { timer, term });
        assert_eq!(state.etcd().key_count(), keys);
    }
}

#[test]
fn a_restore_keeps_keys_and_leases_and_no_watch_can_continue_across_it() {
    let mut state = state();
    apply(&mut state, EtcdChange::Grant { lease: 7, ttl: 5 }).unwrap();
    write(&mut state, put(b"a", b"saved", 7));
    let (saved, mut stages) = (read(&state, at(2)).unwrap(), vec![RestoreStage::Begin { foreign: false }]);
    state.backup().pack(&mut |rows| stages.push(RestoreStage::Part { number: 0, rows }));
    let last = write(&mut state, put(b"b", b"lost", 0)).revision;
    for stage in stages.into_iter().chain([RestoreStage::Seal { parts: 1 }, RestoreStage::Switch]) {
        assert_eq!(run(&mut state, Command::Restore { id: Uuid::nil(), stage }), Ok(CommandReply::Done(true)));
    }
    let mut state = reloaded(&state);
    let etcd = state.etcd();
    assert!(etcd.compacted() > last + 1 && etcd.compacted() == etcd.revision());
    assert_eq!(read(&state, at(etcd.revision())), Ok(saved));
    apply(&mut state, EtcdChange::Revoke(7)).unwrap();
    assert_eq!(state.etcd().key_count(), 0);
}

/// Whether a lease may try for a key at a second of log time, or else why not.
fn claim(state: &State, key: &str, lease: i64, second: u64) -> Result<bool> {
    put_if(state, Some(CompareTarget::Version(0)), key, lease, second)
}

/// The same with any comparison of the key, or none.
fn put_if(state: &State, target: Option<CompareTarget>, key: &str, lease: i64, second: u64) -> Result<bool> {
    let range = KeyRange::new(key.as_bytes(), b"");
    let compare = Vec::from_iter(target.map(|target| TxnCompare { range, relation: CompareOperator::Equal, target }));
    let txn = EtcdTxn(vec![TxnBlock { compare, success: vec![put(key.as_bytes(), b"", lease)], failure: Vec::new() }]);
    let entry = CommandEntry::new(LogTime(second * 1_000), Command::Etcd(EtcdChange::Txn(txn).into()));
    state.clone().apply(1, &entry, &mut Vec::new()).reply.map(|reply| matches!(reply, CommandReply::Etcd(Ok(_))))
}

const DELAYED: Result<bool> = Err(refusal::Refusal::EtcdClaimDelayed);

/// Since the backup, lease 1 has kept the lock `a`, and the lock `b` has passed from lease 2 to lease 3.
fn restored_locks(version: u8) -> State {
    let mut state = state();
    state.upgrade(version, false);
    for (lease, ttl) in [(1, 90), (2, 5), (3, 3_600)] {
        apply(&mut state, EtcdChange::Grant { lease, ttl }).unwrap();
    }
    write(&mut state, put(b"a/1", b"", 1));
    write(&mut state, put(b"b/2", b"", 2));
    let mut stages = vec![RestoreStage::Begin { foreign: false }];
    state.backup().pack(&mut |rows| stages.push(RestoreStage::Part { number: 0, rows }));
    write(&mut state, EtcdOp::Delete { range: KeyRange::prefix(b"b/"), returns_old: false });
    write(&mut state, put(b"b/3", b"", 3));
    for stage in stages.into_iter().chain([RestoreStage::Seal { parts: 1 }, RestoreStage::Switch]) {
        assert_eq!(run(&mut state, Command::Restore { id: Uuid::nil(), stage }), Ok(CommandReply::Done(true)));
    }
    reloaded(&state)
}

fn renewable(state: &State) -> Vec<i64> {
    let leases = state
        .etcd()
        .leases()
        .filter(|lease| matches!(state.etcd_lease_status(lease.timer()), SessionStatus::Renewable(_)));
    leases.map(|lease| lease.id).collect()
}

#[test]
fn a_restore_condemns_only_the_leases_whose_keys_it_changes() {
    let state = restored_locks(10);
    assert_eq!(renewable(&state), [1]);
    assert_eq!(state.lock_delay().as_secs(), 3_600);
    assert!(state.etcd().get(&"a/1".into()).is_some() && state.etcd().get(&"b/2".into()).is_none());
    assert_eq!([claim(&state, "c/1", 1, 0), claim(&state, "c/2", 2, 0)], [Ok(true), Ok(false)]);
    assert_eq!([3_599, 3_600].map(|second| claim(&state, "b/1", 1, second)), [DELAYED, Ok(true)]);
    assert_eq!(serde_json::to_string(&refusal::Refusal::EtcdClaimDelayed).unwrap(), "[170]");
}

/// Since the backup, the lease 1 has taken the key `job/lock`. It has had `job/kept` before. The lease 2 is a rival.
fn restored_key(version: u8) -> State {
    let mut state = state();
    state.upgrade(version, false);
    apply(&mut state, EtcdChange::Grant { lease: 1, ttl: 60 }).unwrap();
    write(&mut state, put(b"job/kept", b"", 1));
    let mut stages = vec![RestoreStage::Begin { foreign: false }];
    state.backup().pack(&mut |rows| stages.push(RestoreStage::Part { number: 0, rows }));
    write(&mut state, put(b"job/lock", b"", 1));
    for stage in stages.into_iter().chain([RestoreStage::Seal { parts: 1 }, RestoreStage::Switch]) {
        assert_eq!(run(&mut state, Command::Restore { id: Uuid::nil(), stage }), Ok(CommandReply::Done(true)));
    }
    apply(&mut state, EtcdChange::Grant { lease: 2, ttl: 60 }).unwrap();
    reloaded(&state)
}

#[test]
fn no_comparison_gives_a_rival_a_key_that_a_restore_has_taken_from_a_lease() {
    let state = &restored_key(STATE_FORMAT);
    for target in
        [CompareTarget::Version(0), CompareTarget::Created(0), CompareTarget::Modified(0), CompareTarget::Lease(0)]
    {
        for lease in [0, 2] {
            let outcomes = [59, 60].map(|second| put_if(state, Some(target.clone()), "job/lock", lease, second));
            assert_eq!(outcomes, [DELAYED, Ok(true)], "{target:?} with the lease {lease}");
        }
    }
    let by_revision = |state: &State, key, lease| put_if(state, Some(CompareTarget::Modified(0)), key, lease, 0);
    assert_eq!([1, 9].map(|lease| by_revision(state, "job/lock", lease)), [Ok(false), Ok(false)]);
    assert_eq!(by_revision(state, "job/2", 2), DELAYED, "it would queue beside the holder");
    // Kubernetes writes like this, and a service registers itself again.
    assert_eq!(["job/other", "job/kept"].map(|key| by_revision(state, key, 2)), [Ok(true), Ok(true)]);
    assert_eq!(put_if(state, None, "job/lock", 2, 0), Ok(true));

    let older = &restored_key(10);
    assert_eq!(["job/lock", "job/2"].map(|key| by_revision(older, key, 2)), [Ok(true), Ok(true)]);
    assert_eq!(older.delays.iter().count(), 1);
}

#[test]
fn a_recovery_delays_every_conditional_put_with_a_lease_that_is_short_enough_for_a_lock() {
    let mut state = restored_key(STATE_FORMAT);
    state.recover().unwrap();
    for (lease, ttl) in [(3, 600), (4, 601)] {
        apply(&mut state, EtcdChange::Grant { lease, ttl }).unwrap();
    }
    let outcomes = [3, 4, 0].map(|lease| put_if(&state, Some(CompareTarget::Modified(0)), "unknown", lease, 0));
    assert_eq!(outcomes, [DELAYED, Ok(true), Ok(true)]);
}

#[test]
fn a_restore_at_version_9_condemns_and_delays_nothing() {
    let state = restored_locks(9);
    assert_eq!(renewable(&state), [1, 2, 3]);
    assert_eq!((state.etcd().key_count(), state.delays.iter().count(), state.recovery_delay().as_secs()), (2, 0, 60));
}

#[test]
fn a_long_lease_delays_only_its_own_locks_in_a_recovery_until_the_operator_ends_that() {
    let mut state = restored_locks(10);
    state.recover().unwrap();
    apply(&mut state, EtcdChange::Grant { lease: 4, ttl: 5 }).unwrap();
    assert_eq!(renewable(&state), [4]);
    assert_eq!([89, 90].map(|second| claim(&state, "c/4", 4, second)), [DELAYED, Ok(true)]);
    assert_eq!(claim(&state, "b/4", 4, 90), DELAYED);
    let lock_delay = Some(std::time::Duration::ZERO);
    run(&mut state, Command::Cluster(ClusterChange::Configure { enforce_agent_tokens: None, lock_delay, quota: None }))
        .unwrap();
    assert_eq!(claim(&state, "b/4", 4, 0), Ok(true));
}

#[test]
fn a_transaction_whose_blocks_form_no_tree_is_refused() {
    let block = |success| TxnBlock { success, ..TxnBlock::default() };
    for blocks in
        [vec![], vec![block(vec![EtcdOp::Txn(0)])], vec![block(vec![EtcdOp::Txn(1), EtcdOp::Txn(1)]), block(vec![])]]
    {
        assert!(run(&mut state(), Command::Etcd(EtcdChange::Txn(EtcdTxn(blocks)).into())).is_err());
    }
}

#[test]
fn a_long_transaction_is_refused_before_format_9() {
    let puts = |count: usize| {
        let success = (0..count).map(|number| put(&number.to_be_bytes(), b"", 0)).collect();
        Command::Etcd(EtcdChange::Txn(EtcdTxn(vec![TxnBlock { success, ..TxnBlock::default() }])).into())
    };
    let mut state = state();
    assert!(run(&mut state, puts(129)).is_err());
    run(&mut state, Command::Cluster(ClusterChange::Upgrade { version: 9, new: false })).unwrap();
    assert!(run(&mut state, puts(4097)).is_err());
    run(&mut state, puts(4096)).unwrap();
    assert_eq!(state.etcd().key_count(), 4096);
}

#[test]
fn a_higher_limit_of_operations_allows_no_deeper_transaction() {
    let chain = |depth: u32| {
        let nesting = (1..=depth).map(|next| TxnBlock { success: vec![EtcdOp::Txn(next)], ..TxnBlock::default() });
        EtcdTxn(nesting.chain([TxnBlock::default()]).collect())
    };
    assert_eq!(chain(128).check(), Ok(()));
    assert_eq!(chain(129).check_within(4096), Err(InvalidTxn::TooManyOperations));
}

#[test]
fn a_branch_cannot_put_a_key_and_delete_it_unless_the_deletion_has_no_end() {
    for (from, end, collides) in
        [("b", "", true), ("a", "", false), ("a", "b", false), ("a", "c", true), ("c", "e", true), ("c", "\0", false)]
    {
        let range = KeyRange::new(from.as_bytes(), end.as_bytes());
        let mut success = vec![put(b"b", b"", 0), put(b"d", b"", 0), EtcdOp::Delete { range, returns_old: false }];
        for _ in 0..2 {
            let checked = EtcdTxn(vec![TxnBlock { success: success.clone(), ..TxnBlock::default() }]).check();
            assert_eq!(checked.err(), collides.then_some(InvalidTxn::DuplicateKey), "{success:?}");
            success.reverse();
        }
    }
}

#[test]
fn only_a_nested_deletion_may_follow_a_nested_put_of_its_key() {
    let (put, delete) = (put(b"k", b"", 0), EtcdOp::Delete { range: KeyRange::new(b"k", b""), returns_old: false });
    let block = |success| TxnBlock { success, ..TxnBlock::default() };
    for (branch, nested, is_accepted) in [
        ([EtcdOp::Txn(1), EtcdOp::Txn(2)], vec![&put, &delete], true),
        ([EtcdOp::Txn(1), EtcdOp::Txn(2)], vec![&delete, &put], false),
        ([EtcdOp::Txn(1), EtcdOp::Txn(2)], vec![&put, &put], false),
        ([put.clone(), EtcdOp::Txn(1)], vec![&delete], false),
        ([EtcdOp::Txn(1), delete.clone()], vec![&put], false),
    ] {
        let nested = nested.into_iter().map(|operation| block(vec![operation.clone()]));
        let txn = EtcdTxn([block(branch.into())].into_iter().chain(nested).collect());
        assert_eq!(txn.check().err(), (!is_accepted).then_some(InvalidTxn::DuplicateKey), "{txn:?}");
    }
}

#[test]
fn the_stored_bytes_stay_the_same() {
    let mut state = state();
    let success = vec![
        put(b"a", b"1", 7),
        EtcdOp::Range(at(1)),
        EtcdOp::Delete { range: KeyRange::prefix(b"b"), returns_old: false },
    ];
    let compare = vec![TxnCompare {
        range: KeyRange::new(b"a", b""),
        relation: CompareOperator::Less,
        target: CompareTarget::Lease(9),
    }];
    let changes = [
        EtcdChange::Grant { lease: 7, ttl: 5 },
        EtcdChange::Txn(EtcdTxn(vec![TxnBlock { compare, success, failure: Vec::new() }])),
        EtcdChange::Advertise { server: Uuid::nil(), url: Some("u".into()) },
    ];
    let mut bytes = Vec::new();
    for change in changes {
        let entry = CommandEntry::new(LogTime(0), Command::Etcd(change.into()));
        bytes.extend(crate::codec::encode(&entry).unwrap());
        bytes.extend(crate::codec::encode(&state.apply(1, &entry, &mut Vec::new()).encode()).unwrap());
    }
    state.rows(&mut |row| bytes.extend(row.row.unwrap()));
    assert_eq!((bytes.len(), twox_hash::XxHash3_128::oneshot(&bytes) as u64), (269, 15_071_742_919_641_101_479));
}

#[test]
fn no_lock_of_consul_has_the_key_of_a_delay_of_claims() {
    let mut state = State::default();
    state.upgrade(10, true);
    let key = Key::from("\0etcd\0jobs/");
    let session = uuid::Uuid::max();
    for command in [
        Command::KvAcquire { key: key.clone(), value: Default::default(), flags: 0, session },
        Command::LockQueue { lock: key, session, wait: Default::default() },
    ] {
        let entry = CommandEntry::new(LogTime(0), command);
        let response = state.apply(1, &entry, &mut Vec::new());
        assert_eq!(response.reply, Err(crate::state::refusal::Refusal::ReservedLock));
        assert_eq!(crate::codec::encode(&response.encode()).unwrap().last(), Some(&179));
    }
}

#[test]
fn the_last_keys_of_a_range_cost_what_they_return() {
    let mut state = state();
    for number in 0..=u8::MAX {
        write(&mut state, put(&[b'a' + number / 128, number], b"", 0));
    }
    let all = |range| RangeQuery { descending: true, ..RangeQuery::all(range) };
    for range in [KeyRange::prefix(b"a"), KeyRange::new(b"a\x70", b"\0"), KeyRange::new(b"a\x01", b"a\x03")] {
        let (expected, etcd) = (read(&state, all(range.clone())).unwrap(), state.etcd());
        let last = EtcdTxn::of(EtcdOp::Range(RangeQuery { limit: Some(2), ..all(range) }));
        let three_rows = 3 * (crate::limits::ETCD_ROW_OVERHEAD + 2);
        let page = RangePage { rows: expected.rows[..2].to_vec(), more: expected.count > 2, count: expected.count };
        let results = etcd.read(&last, three_rows, &|_, _| None).unwrap().results.unwrap();
        assert_eq!(results.last(), Some(&EtcdOpResult::Range { revision: etcd.revision(), page }));
    }
}
