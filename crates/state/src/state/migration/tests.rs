//! What the importer's tests cannot arrange: delayed batches, wrong steps, and the state after each of them.

use super::*;
use crate::codec;
use crate::state::etcd::{self, EtcdKeyRow};
use crate::state::restore::RestoreStage;
use crate::state::{Command, CommandEntry, CommandResponse, STATE_FORMAT, SessionStatus};

const FIRST: Uuid = Uuid::from_u128(1);
const SECOND: Uuid = Uuid::from_u128(2);

pub(in crate::state) fn begin(protocol: MigrationProtocol, root: &str) -> Command {
    let action =
        MigrationAction::Begin { source: "source".into(), excluded: Vec::new(), local: Vec::new(), leases: Vec::new() };
    Command::Migration(MigrationChange { protocol, root: root.into(), importer: FIRST, action }.into())
}

fn step(importer: Uuid, action: MigrationAction) -> Command {
    Command::Migration(
        MigrationChange { protocol: MigrationProtocol::Etcd, root: "a/".into(), importer, action }.into(),
    )
}

/// The event of a put with the lease 7.
fn event(batch: u64, key: &str, revision: u64) -> MigrationAction {
    let row = EtcdKeyRow { create_revision: 2, mod_revision: revision, version: 1, lease: 7, ..EtcdKeyRow::default() };
    let updates = vec![(key.into(), Some(MigratedKeyOrZnode::Key { row, ttl: 5 }))];
    let progress = MigrationProgress { position: Some(revision), writes: revision, ephemerals: 0 };
    MigrationAction::Apply {
        batch,
        transactions: vec![MigrationTransaction { revision: Some(revision), updates }],
        progress,
    }
}

fn put(key: &str, lease: i64) -> Command {
    let put = etcd::PutOp { key: key.into(), value: Some("v".into()), lease: Some(lease), returns_old: false };
    Command::Etcd(etcd::EtcdChange::Txn(etcd::EtcdTxn::of(etcd::EtcdOp::Put(put))).into())
}

/// Whether it was done.
fn run(state: &mut State, command: Command) -> Result<bool> {
    let entry = CommandEntry::new(state.log_time, command);
    state.apply(1, &entry, &mut Vec::new()).reply.map(|reply| reply != CommandReply::Done(false))
}

fn following() -> State {
    let mut state = State::default();
    state.upgrade(STATE_FORMAT, true);
    assert_eq!(run(&mut state, begin(MigrationProtocol::Etcd, "a/")), Ok(true));
    assert_eq!(run(&mut state, step(FIRST, event(0, "a/1", 10))), Ok(true));
    state
}

#[test]
fn a_batch_counts_once_and_only_from_the_last_importer() {
    let state = &mut following();
    assert_eq!(run(state, step(FIRST, event(0, "a/1", 10))), Ok(false));
    assert_eq!(run(state, step(FIRST, MigrationAction::TakeOver(SECOND))), Ok(true));
    assert_eq!(run(state, step(FIRST, event(0, "a/2", 11))), Ok(false));
    assert_eq!(run(state, step(SECOND, event(0, "a/2", 11))), Ok(true));
    assert_eq!(run(state, step(SECOND, MigrationAction::Cutover { writes: 10 })), Ok(false));
    assert_eq!(run(state, step(SECOND, MigrationAction::Cutover { writes: 11 })), Ok(true));
    assert_eq!(run(state, step(SECOND, event(1, "a/3", 12))), Ok(false));
    assert_eq!((state.etcd.key_count(), state.etcd.revision()), (2, 13));
}

#[test]
fn the_latest_cutovers_are_recorded_and_do_not_count_as_imports() {
    let state = &mut State::default();
    state.upgrade(STATE_FORMAT, true);
    let importers = Vec::from_iter((0..MAX_MIGRATIONS as u128 + 2).map(Uuid::from_u128));
    let progress = MigrationProgress { position: Some(1), ..MigrationProgress::default() };
    for importer in &importers {
        for command in [
            begin(MigrationProtocol::Etcd, "a/"),
            step(FIRST, MigrationAction::Cancel),
            begin(MigrationProtocol::Etcd, "a/"),
            step(FIRST, MigrationAction::TakeOver(*importer)),
            step(*importer, MigrationAction::Apply { batch: 0, transactions: Vec::new(), progress }),
            step(*importer, MigrationAction::Cutover { writes: 0 }),
        ] {
            assert_eq!(run(state, command), Ok(true));
        }
    }
    assert_eq!(state.migration_status(MigrationProtocol::Etcd, String::new()).cutovers, importers[2..]);
}

#[test]
fn a_lease_of_the_copy_runs_only_after_the_cutover() {
    let state = &mut following();
    let timer = |state: &State| state.etcd.lease(7).unwrap().timer();
    assert_eq!(state.etcd_lease_status(timer(state)), SessionStatus::Endless);
    let ends = [etcd::EtcdChange::Revoke(7), etcd::EtcdChange::Expire { timer: timer(state), term: 1 }];
    for command in ends.map(|change| Command::Etcd(change.into())).into_iter().chain([put("b", 7)]) {
        assert_eq!(run(state, command), Err(Refusal::ReadOnlyImport { root: "a/".into() }));
    }
    assert_eq!(run(state, step(FIRST, MigrationAction::Cutover { writes: 10 })), Ok(true));
    assert!(matches!(state.etcd_lease_status(timer(state)), SessionStatus::Renewable(_)));
}

#[test]
fn a_restored_copy_is_read_only_and_has_no_cutover_until_it_is_compared() {
    let state = &mut following();
    run(state, Command::Restore { id: Uuid::max(), stage: RestoreStage::Again }).unwrap();
    assert!(run(state, put("a/1", 0)).is_err());
    assert_eq!(run(state, step(FIRST, event(1, "a/2", 11))), Ok(false));
    assert_eq!(run(state, step(Uuid::nil(), MigrationAction::Cutover { writes: 10 })), Ok(false));
}

#[test]
fn a_migration_touches_nothing_of_others() {
    let state = &mut following();
    assert_eq!(run(state, put("b", 0)), Ok(true));
    assert_eq!(run(state, begin(MigrationProtocol::Etcd, "a")), Err(Refusal::ImportsOverlap { root: "a/".into() }));
    assert_eq!(run(state, begin(MigrationProtocol::Etcd, "b")), Err(Refusal::ImportConflict { name: "b".into() }));
    assert_eq!(run(state, step(FIRST, event(1, "b", 11))), Err(Refusal::ImportConflict { name: "b".into() }));
    assert_eq!(run(state, step(FIRST, MigrationAction::Cancel)), Err(Refusal::ImportConflict { name: "a/1".into() }));
    assert_eq!(run(state, begin(MigrationProtocol::Etcd, "c/")), Ok(true));
    let other = MigrationChange {
        protocol: MigrationProtocol::Etcd,
        root: "c/".into(),
        importer: FIRST,
        action: event(0, "c/1", 5),
    };
    let in_use = Refusal::ImportedLeaseInUse { lease: 7, key: "a/1".into() };
    assert_eq!(run(state, Command::Migration(other.into())), Err(in_use));
    let many = (0..MAX_MIGRATIONS).map(|number| run(state, begin(MigrationProtocol::Etcd, &format!("{number}/"))));
    assert_eq!(many.filter(|done| *done == Err(Refusal::TooManyImports)).count(), 2);
}

#[test]
fn the_refusals_have_pinned_bytes() {
    for (refusal, pinned) in [
        (Refusal::ReadOnlyImport { root: "a".into() }, "02ea0161"),
        (Refusal::TooManyImports, "01eb"),
        (Refusal::ImportsOverlap { root: "a".into() }, "02ec0161"),
        (Refusal::ImportConflict { name: "a".into() }, "02ed0161"),
        (Refusal::ImportedLeaseInUse { lease: 7, key: "a".into() }, "03ee0e0161"),
        (Refusal::ImportedLeaseExists { lease: 7 }, "02fbfb000e"),
    ] {
        let response = CommandResponse { revision: 1, reply: Err(refusal) }.encode();
        let found = codec::hex(&codec::encode(&response).unwrap());
        assert!(found.ends_with(pinned), "{found}");
    }
}

fn grant(lease: i64) -> Command {
    Command::Etcd(etcd::EtcdChange::Grant { lease, ttl: 5 }.into())
}

#[test]
fn an_import_adopts_no_lease_that_a_client_has_just_granted() {
    let exists = Err(Refusal::ImportedLeaseExists { lease: 7 });
    for (version, expected) in [(10, Ok(true)), (STATE_FORMAT, exists)] {
        let state = &mut State::default();
        state.upgrade(version, true);
        run(state, grant(7)).unwrap();
        let checked =
            MigrationAction::Begin { source: String::new(), excluded: vec![], local: vec![], leases: vec![7] };
        assert_eq!(run(&mut state.clone(), step(FIRST, checked)), expected);
        run(state, begin(MigrationProtocol::Etcd, "a/")).unwrap();
        assert_eq!(run(state, step(FIRST, event(0, "a/1", 10))), expected);
        assert_eq!(run(state, put("own", 7)).is_ok(), expected.is_err());
    }
}

#[test]
fn an_import_goes_on_with_a_lease_whose_last_key_a_restore_has_taken() {
    let state = &mut State::default();
    state.upgrade(STATE_FORMAT, true);
    run(state, begin(MigrationProtocol::Etcd, "a/")).unwrap();
    run(state, step(FIRST, event(0, "a/7", 10))).unwrap();
    run(state, Command::Restore { id: Uuid::max(), stage: RestoreStage::Again }).unwrap();
    assert_eq!((state.etcd.key_count(), state.etcd.lease_count()), (0, 1));
    assert_eq!(run(state, step(Uuid::nil(), MigrationAction::TakeOver(SECOND))), Ok(true));
    assert_eq!(run(state, step(SECOND, event(0, "a/7", 10))), Ok(true));
}

#[test]
fn a_backup_from_before_the_cutover_and_a_cancellation_free_no_lock() {
    let state = &mut following();
    let mut stages = vec![RestoreStage::Begin { foreign: false }];
    state.backup().pack(&mut |rows| stages.push(RestoreStage::Part { number: 0, rows }));
    run(state, step(FIRST, MigrationAction::Cutover { writes: 10 })).unwrap();
    for stage in stages.into_iter().chain([RestoreStage::Seal { parts: 1 }, RestoreStage::Switch]) {
        assert_eq!(run(state, Command::Restore { id: Uuid::max(), stage }), Ok(true));
    }
    let transactions = vec![MigrationTransaction { revision: None, updates: vec![("a/1".into(), None)] }];
    let delete = MigrationAction::Apply { batch: 1, transactions, progress: MigrationProgress::default() };
    for command in [step(Uuid::nil(), delete), step(Uuid::nil(), MigrationAction::Cancel), grant(8)] {
        assert_eq!(run(state, command), Ok(true));
    }
    let put = etcd::PutOp { key: "a/1".into(), value: Some("v".into()), lease: Some(8), returns_old: false };
    let range = etcd::KeyRange::new(b"a/1", b"");
    let compare = vec![etcd::TxnCompare {
        range,
        relation: etcd::CompareOperator::Equal,
        target: etcd::CompareTarget::Modified(0),
    }];
    let txn =
        etcd::EtcdTxn(vec![etcd::TxnBlock { compare, success: vec![etcd::EtcdOp::Put(put)], failure: Vec::new() }]);
    assert_eq!(run(state, Command::Etcd(etcd::EtcdChange::Txn(txn).into())), Err(Refusal::EtcdClaimDelayed));
}
