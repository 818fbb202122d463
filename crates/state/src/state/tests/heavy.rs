//! Entries that change many rows: their estimate, and the shortcuts of a large deletion.

use super::*;
use crate::limits::{HISTORY_OVERHEAD, LARGE_REVISION, TOUCHED_KEYS};
use crate::state::history::HistoryLimits;
use crate::state::txn::{KvVerb, TxnOperation};

const MANY: usize = TOUCHED_KEYS + 1;
const SESSION: Uuid = Uuid::from_u128(1);

fn apply(state: &mut State, command: Command) -> Vec<TouchedRow> {
    let mut touched = Vec::new();
    state.apply(1, &entry(command), &mut touched).reply.unwrap();
    touched
}

fn delete_tree(prefix: &str) -> Command {
    Command::KvDeleteTree { prefix: prefix.into() }
}

/// One session holds `b`, and many keys under `a/`.
fn locked() -> State {
    let mut state = State::default();
    apply(&mut state, register("n"));
    let session = Session { node: "n".into(), ..Session::default() };
    apply(&mut state, Command::SessionCreate { id: SESSION, session });
    for key in (0..MANY).map(|number| format!("a/{number}")).chain(["b".into()]) {
        apply(&mut state, Command::KvAcquire { key: Key::from(&*key), value: "v".into(), flags: 0, session: SESSION });
    }
    state
}

#[test]
fn the_estimate_counts_the_rows_that_a_command_does_not_name() {
    let mut state = locked();
    let etcd = |change: etcd::EtcdChange| Command::Etcd(change.into());
    let txn = |operation| etcd(etcd::EtcdChange::Txn(etcd::EtcdTxn::of(operation)));
    let put = |key: &str| {
        txn(etcd::EtcdOp::Put(etcd::PutOp {
            key: key.into(),
            value: Some("v".into()),
            lease: Some(7),
            returns_old: false,
        }))
    };
    apply(&mut state, etcd(etcd::EtcdChange::Grant { lease: 7, ttl: 60 }));
    (0..MANY).for_each(|number| drop(apply(&mut state, put(&format!("a/{number}")))));
    for heavy in [
        delete_tree("a/"),
        delete_tree("a/").annotated(Default::default(), None).unwrap(),
        Command::Txn(vec![TxnOperation::Kv { key: "a".into(), verb: KvVerb::DeleteTree }]),
        Command::SessionDestroy { id: SESSION },
        Command::Deregister { node: "N".into(), service: None, check: None },
        etcd(etcd::EtcdChange::Revoke(7)),
        txn(etcd::EtcdOp::Delete { range: etcd::KeyRange::prefix(b"a/"), returns_old: false }),
    ] {
        assert_eq!(state.work(&entry(heavy.clone()), MANY), MANY, "{heavy:?}");
    }
    for light in [set("a/1", "w"), delete_tree("b"), register("n"), put("a/1"), etcd(etcd::EtcdChange::Revoke(8))] {
        assert_eq!(state.work(&entry(light.clone()), MANY), 1, "{light:?}");
    }
}

#[test]
fn a_small_write_is_heavy_if_it_pushes_a_large_revision_out_of_the_history() {
    let mut state = State::default();
    (0..3 * LARGE_REVISION).for_each(|_| state.kv.history.note(1, "a".into(), None, None));
    assert_eq!(state.work(&entry(set("a", "v")), MANY), 1);
    state.kv.history.bind(HistoryLimits { revisions: 1, ..HistoryLimits::default() });
    assert_eq!(state.work(&entry(set("a", "v")), MANY), MANY);
}

#[test]
fn a_large_deletion_touches_its_prefix_and_leaves_what_single_deletions_would() {
    let locked = locked();
    let exact: usize = locked.kv.prefix(b"a/").map(|(key, _)| HISTORY_OVERHEAD + key.as_bytes().len() + 1).sum();
    for (bytes, changes) in [(exact - 1, 0), (exact, MANY)] {
        let mut state = locked.clone();
        state.kv.history.bind(HistoryLimits { bytes: bytes as u64, ..HistoryLimits::default() });
        let mut single = state.kv.clone();
        let mut touched = apply(&mut state, delete_tree("a/"));
        touched.retain(|change| change.subject != WatchSubject::Lock);
        assert_eq!(
            touched,
            [TouchedRow { revision: locked.revision + 1, subject: WatchSubject::KvTree, key: "a/".into() }]
        );

        let mut step = CommandExecution::new(state.revision, 1, LogTime(0), &mut touched);
        locked.kv.prefix(b"a/").for_each(|(key, _)| single.take(key, &mut step));
        assert!(state.kv.rows == single.rows && state.kv.history == single.history);
        assert_eq!((state.kv.history.len(), state.indexes.of(WatchSubject::Kv)), (changes, state.revision));
        assert!(load(rows(&state)).unwrap() == state);
    }
}

#[test]
fn the_estimate_counts_the_tags_that_checks_copy() {
    let work = |tags: usize| {
        let service = catalog::Service { id: "web".into(), tags: vec!["tag".into(); tags], ..Default::default() };
        let checks = vec![catalog::Check { service_id: "web".into(), ..Default::default() }; 100];
        let registration =
            CatalogRegistration { skip_node: true, service: Some(service), checks, ..Default::default() };
        State::default().own_work(&Command::Register(registration.into()), 2_000)
    };
    assert_eq!([work(3), work(4_000)], [101, 2_000]);
}
