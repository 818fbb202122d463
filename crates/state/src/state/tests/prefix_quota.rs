//! The quotas of prefixes, where a script would be too long: etcd and ZooKeeper, the reserve, large commands, and the
//! usage against a recount.

pub(super) mod token_share;

use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::*;
use quorate_base::visits;

use super::lifecycle::{empty, must, restored, run};
use super::*;
use crate::limits::{KIB, LOCK_VALUE_ABOVE_QUOTA, MIB, MIN_PREFIX_RESERVE, PREFIX_OVERSHOOT};
use crate::state::campaign::{Campaign, CampaignTerms};
use crate::state::etcd::{
    CompareOperator, CompareTarget, EtcdChange, EtcdImport, EtcdKeyRow, EtcdOp, EtcdTxn, KeyRange, PutOp, RangeEnd,
    TxnCompare,
};
use crate::state::folder::{AuthorStamp, FlaggedValue, FolderChange, FolderCommit, FolderRule, KeyEdit, NewDraft};
use crate::state::prefix_quota::{KeySpace, PrefixUsage};
use crate::state::relocation::HeapRelocation;
use crate::state::replica::{
    ReplicaChange, ReplicaPosition, ReplicaRecord, ReplicaRecordId, ReplicaSource, ReplicaUpdate, ReplicatedDataset,
    StagedReplicaBatch,
};
use crate::state::table::id;
use crate::state::tables::TABLES;
use crate::state::txn::{KvVerb, TxnOperation};
use crate::state::zookeeper::{
    CreateMode, SessionHandshake, ZnodeImport, ZnodeOp, ZnodeWriteBatch, ZnodeWriteRequest, ZooKeeperChange,
    ZooKeeperErrorCode, ZooKeeperOutcome,
};

fn quota(space: KeySpace, prefix: &str, bytes: u64) -> Command {
    Command::SetPrefixQuota { space, prefix: prefix.into(), bytes: Some(bytes) }
}

fn with_quota(space: KeySpace, prefix: &str, bytes: u64) -> State {
    let mut state = empty();
    must(&mut state, quota(space, prefix, bytes));
    state
}

/// Whether the quota of a prefix refuses a command, which then must have changed no row. Panics at any other refusal.
fn is_refused(state: &mut State, command: Command) -> bool {
    let before = state.clone();
    match run(state, command) {
        Ok(_) => false,
        Err(Refusal::PrefixQuotaExceeded { .. }) => {
            state.changes_since(&before, &mut |row| assert_eq!(row.table, id::HEADER));
            true
        }
        Err(other) => panic!("{other}"),
    }
}

/// Sends commands until one is refused.
fn flood(state: &mut State, command: impl Fn(usize) -> Command) {
    assert!((0..10_000).any(|number| is_refused(state, command(number))), "nothing stops the flood");
}

fn session(state: &mut State, number: u128) -> Uuid {
    let (id, ttl) = (Uuid::from_u128(number), Duration::from_secs(9));
    must(state, register("n"));
    must(
        state,
        Command::SessionCreate { id, session: Session { node: "n".into(), ttl, exact: true, ..Session::default() } },
    );
    id
}

fn acquire(key: &str, size: usize, session: Uuid) -> Command {
    Command::KvAcquire { key: key.into(), value: vec![0; size].into(), flags: 0, session }
}

fn rule(prefix: &str, versions: u32) -> Command {
    FolderChange::SetRule { prefix: prefix.into(), rule: Some(FolderRule { versions, ..FolderRule::default() }) }.into()
}

fn with_message(command: Command, size: usize) -> Command {
    command.annotated(AuthorStamp { message: "m".repeat(size), ..AuthorStamp::default() }, None).unwrap()
}

fn edit(key: &str, size: usize) -> KeyEdit {
    KeyEdit { key: key.into(), value: Some(FlaggedValue { bytes: vec![1; size].into(), flags: 0 }) }
}

fn commit(prefix: &str, edits: Vec<KeyEdit>, draft: Option<&str>) -> FolderCommit {
    let draft = draft.map(|name| NewDraft { name: name.into(), canary: String::new(), cas: None });
    FolderCommit { prefix: prefix.into(), base: None, upload: None, edits, draft }
}

fn put_op(key: &str, size: usize, lease: i64) -> EtcdOp {
    EtcdOp::Put(PutOp { key: key.into(), value: Some(vec![0; size].into()), lease: Some(lease), returns_old: false })
}

fn etcd_put(key: &str, size: usize, lease: i64, condition: Option<CompareTarget>) -> Command {
    let mut txn = EtcdTxn::of(put_op(key, size, lease));
    let range = KeyRange { from: key.into(), end: RangeEnd::Single };
    txn.0[0].compare.extend(condition.map(|target| TxnCompare { range, relation: CompareOperator::Equal, target }));
    Command::Etcd(EtcdChange::Txn(txn).into())
}

fn open_zookeeper(state: &mut State, session: i64) -> Uuid {
    let handshake = SessionHandshake { session, password: [0; 32], timeout: Duration::from_secs(9), zxid: 0 };
    let open = ZooKeeperChange::Open(handshake, SessionQuota { client: String::new(), sessions: 9 });
    match run(state, Command::ZooKeeper(open.into())) {
        Ok(CommandReply::ZooKeeper(ZooKeeperOutcome::Connected(session))) => session.timer(),
        other => panic!("{other:?}"),
    }
}

fn create(path: &str, size: usize, mode: CreateMode) -> ZnodeOp {
    let data = Some(vec![0; size].into());
    ZnodeOp::Create { path: path.into(), data, acl: Default::default(), mode, is_sequential: false }
}

/// Sends one batch with a request for each operation. Returns which have passed the quotas.
fn write_znodes(state: &mut State, timer: Uuid, ops: Vec<ZnodeOp>) -> Vec<bool> {
    let requests = ops.into_iter().map(|op| ZnodeWriteRequest::Ops(vec![op])).collect();
    let batch = ZnodeWriteBatch { timer, time: 0, credentials: Default::default(), requests };
    let reply = run(state, Command::ZooKeeper(ZooKeeperChange::Write(batch).into()));
    let Ok(CommandReply::ZooKeeper(ZooKeeperOutcome::Written(results))) = reply else { panic!("{reply:?}") };
    let errors = Vec::from_iter(results.into_iter().map(|it| it.result.err().map(|failed| failed.code)));
    assert!(errors.iter().flatten().all(|code| *code == ZooKeeperErrorCode::QuotaExceeded), "{errors:?}");
    errors.iter().map(Option::is_none).collect()
}

fn assert_within_reserve(state: &State, space: KeySpace, prefix: &str) {
    let bytes = state.prefix_usage(space, prefix.as_bytes()).bytes;
    assert!((MIN_PREFIX_RESERVE..MIN_PREFIX_RESERVE + 64 * KIB as u64).contains(&bytes), "{bytes}");
}

#[test]
fn after_a_flood_of_locks_only_those_that_exist_go_on() {
    let mut state = with_quota(KeySpace::Consul, "a/", 1);
    let [one, two] = [1, 2].map(|number| session(&mut state, number));
    must(&mut state, acquire("a/lock", 0, one));
    flood(&mut state, |number| acquire(&format!("a/{number}"), LOCK_VALUE_ABOVE_QUOTA, one));
    assert_within_reserve(&state, KeySpace::Consul, "a/");

    let campaign = |size| {
        let terms = CampaignTerms { lock: "a/lock".into(), value: Some(vec![0; size].into()), instance: None };
        Command::Campaign(Campaign { session: two, terms, wait: None }.into())
    };
    let record = Command::RecordRun { lock: "a/lock".into(), run: Box::default() };
    let queue = Command::LockQueue { lock: "a/new".into(), session: two, wait: Duration::ZERO };
    for command in [acquire("a/lock", KIB, one), campaign(KIB), record, queue] {
        assert!(is_refused(&mut state, command.clone()), "{command:?}");
    }
    must(&mut state, acquire("a/lock", 20, one));
    must(&mut state, campaign(30));
    must(&mut state, Command::LockRelease { lock: "a/lock".into(), session: one, fence: None });
    assert_eq!(state.kv.holder(&"a/lock".into()).map(|holder| holder.session), Some(two));
    must(&mut state, acquire("b/lock", KIB, one));
}

#[test]
fn neither_a_lock_nor_a_deletion_piles_up_versions_beyond_the_reserve() {
    let mut state = empty();
    let one = session(&mut state, 1);
    must(&mut state, rule("a/", 10_000));
    must(&mut state, set("a/file", &"v".repeat(LOCK_VALUE_ABOVE_QUOTA)));
    must(&mut state, set("a/other", "v"));
    must(&mut state, quota(KeySpace::Consul, "a/", 1));
    let value = bytes::Bytes::from("v".repeat(LOCK_VALUE_ABOVE_QUOTA));
    flood(&mut state, |number| Command::KvAcquire {
        key: "a/file".into(),
        value: value.clone(),
        flags: number as u64,
        session: one,
    });
    assert_within_reserve(&state, KeySpace::Consul, "a/");

    let delete = Command::KvDelete { key: "a/other".into(), cas: None };
    assert!(is_refused(&mut state, with_message(delete.clone(), 16 * KIB)));
    must(&mut state, with_message(delete, 100));
}

#[test]
fn drafts_that_only_delete_stop_at_the_end_of_the_reserve() {
    let mut state = with_quota(KeySpace::Consul, "a/", 1);
    must(&mut state, set("a/k", "v"));
    let draft = |prefix: &str, name: usize| {
        let deletion = KeyEdit { key: format!("{prefix}{}", "k".repeat(4 * KIB)).as_str().into(), value: None };
        Command::from(FolderChange::Commit(commit(prefix, vec![deletion], Some(&name.to_string()))))
    };
    flood(&mut state, |number| draft("a/", number));
    assert_within_reserve(&state, KeySpace::Consul, "a/");
    must(&mut state, draft("b/", 0));
    must(&mut state, FolderChange::Commit(commit("a/", vec![KeyEdit { key: "a/k".into(), value: None }], None)).into());
}

#[test]
fn a_quota_far_below_the_usage_leaves_locks_their_reserve() {
    let mut state = empty();
    let one = session(&mut state, 1);
    (0..3).for_each(|number| must(&mut state, set(&format!("a/{number}"), &"v".repeat(2 * MIB))));
    must(&mut state, quota(KeySpace::Consul, "a/", 1));
    must(&mut state, acquire("a/lock", 20, one));
}

#[test]
fn renewing_an_expiry_makes_no_room() {
    let mut state = with_quota(KeySpace::Consul, "a/", 1);
    let expiring = |value| set("a/k", value).annotated(AuthorStamp::default(), Some(Duration::from_secs(9))).unwrap();
    must(&mut state, expiring("v"));
    must(&mut state, expiring("w"));
    assert!(is_refused(&mut state, expiring("vw")));
}

#[test]
fn a_large_command_cannot_end_far_above_the_quota() {
    let size = PREFIX_OVERSHOOT as usize / 4;
    let keys = |count| (0..count).map(|number| format!("a/{number}"));
    let txn = |count| {
        let verb = KvVerb::Set { value: vec![0; size].into(), flags: 0 };
        Command::Txn(keys(count).map(|key| TxnOperation::Kv { key: key.as_str().into(), verb: verb.clone() }).collect())
    };
    let edits = |count| Vec::from_iter(keys(count).map(|key| edit(&key, size)));
    let push = |count| Command::from(FolderChange::Commit(commit("", edits(count), None)));
    let draft = |count| Command::from(FolderChange::Commit(commit("", edits(count), Some("d"))));
    let etcd = |count| {
        let mut txn = EtcdTxn(vec![Default::default()]);
        txn.0[0].success.extend(keys(count).map(|key| put_op(&key, size, 0)));
        Command::Etcd(EtcdChange::Txn(txn).into())
    };
    let mut state = with_quota(KeySpace::Consul, "a/", 1_000);
    must(&mut state, quota(KeySpace::Etcd, "a/", 1_000));
    let commands: [&dyn Fn(usize) -> Command; 4] = [&txn, &push, &draft, &etcd];
    for command in commands {
        assert!(is_refused(&mut state, command(5)));
        assert!(!is_refused(&mut state.clone(), command(3)));
    }

    let upload = Uuid::max();
    must(&mut state, FolderChange::Stage { upload, part: 0, edits: edits(5) }.into());
    let staged = FolderCommit { upload: Some((upload, 1)), ..commit("", Vec::new(), None) };
    assert!(is_refused(&mut state, FolderChange::Commit(staged).into()));
}

#[test]
fn etcd_refuses_puts_and_gives_the_keys_of_locks_the_reserve() {
    let mut state = with_quota(KeySpace::Etcd, "/a/", 1);
    must(&mut state, Command::Etcd(EtcdChange::Grant { lease: 0x1f, ttl: 9 }.into()));
    must(&mut state, Command::Etcd(EtcdChange::Grant { lease: 0x2f, ttl: 3_600 }.into()));
    let claim = |key: &str, size| etcd_put(key, size, 0x1f, Some(CompareTarget::Created(0)));
    for (command, is_expected_to_fail) in [
        (etcd_put("/a/k", 9, 0, None), false),
        (etcd_put("/a/l", 9, 0, None), true),
        // As Kubernetes renews a lock.
        (etcd_put("/a/k", 10, 0, None), false),
        (etcd_put("/a/k", 10 + 257, 0, None), true),
        (etcd_put("/a/k", 9, 0, None), false),
        (etcd_put("/b/k", 9, 0, None), false),
        (set("/a/k", "of Consul"), false),
        // As Kubernetes writes an event.
        (etcd_put("/a/event", 9, 0x2f, Some(CompareTarget::Modified(0))), true),
        // As Patroni registers a member.
        (etcd_put("/a/member", 9, 0x1f, None), false),
        (etcd_put("/a/unleased", 9, 0, Some(CompareTarget::Created(0))), true),
        (claim("/a/large", LOCK_VALUE_ABOVE_QUOTA + 1), true),
        (claim("/a/leader", 9), false),
        (etcd_put("/a/lock/1f", 0, 0x1f, None), false),
    ] {
        assert_eq!(is_refused(&mut state, command.clone()), is_expected_to_fail, "{command:?}");
    }
    flood(&mut state, |number| claim(&format!("/a/{number}"), LOCK_VALUE_ABOVE_QUOTA));
    assert_within_reserve(&state, KeySpace::Etcd, "/a/");
    // Keys that are created if they are missing have used up the reserve, but leases can still queue for locks.
    assert!(!is_refused(&mut state, claim("/a/election/1f", 9)));
    flood(&mut state, |number| claim(&format!("/a/{number}/1f"), LOCK_VALUE_ABOVE_QUOTA));
    let bytes = state.prefix_usage(KeySpace::Etcd, b"/a/").bytes;
    assert!(bytes < MIN_PREFIX_RESERVE + (2 * MIB + 64 * KIB) as u64, "{bytes}");
    must(&mut state, Command::Etcd(EtcdChange::Revoke(0x1f).into()));
    assert_eq!(state.prefix_usage(KeySpace::Etcd, b"/a/").keys, 1);
}

#[test]
fn updates_in_etcds_history_do_not_count() {
    let mut state = empty();
    must(&mut state, etcd_put("k", 100, 0, None));
    let usage = state.prefix_usage(KeySpace::Etcd, b"");
    must(&mut state, quota(KeySpace::Etcd, "", usage.bytes));
    (0..50).for_each(|_| must(&mut state, etcd_put("k", 100, 0, None)));
    assert_eq!(state.prefix_usage(KeySpace::Etcd, b""), usage);
}

#[test]
fn zookeeper_refuses_each_operation_by_its_subtree() {
    use CreateMode::{Container, Ephemeral, Persistent};
    let mut state = with_quota(KeySpace::ZooKeeper, "/team", 1_000);
    let timer = open_zookeeper(&mut state, 1);
    let set_data = |size| ZnodeOp::SetData { path: "/team/a".into(), data: Some(vec![0; size].into()), version: -1 };
    let (ops, expected): (Vec<ZnodeOp>, Vec<bool>) = [
        (create("/team", 0, Persistent), true),
        (create("/team/a", 1_000, Persistent), true),
        (create("/team/b", 0, Persistent), false),
        (create("/team/a/deep", 0, Persistent), false),
        (create("/teammate", 1_000, Persistent), true),
        (set_data(1_001), false),
        (set_data(999), true),
        (create("/team/lock", 0, Container), true),
        (create("/team/lock/contender", 9, Ephemeral), true),
        (create("/team/lock/large", LOCK_VALUE_ABOVE_QUOTA + 1, Ephemeral), false),
    ]
    .into_iter()
    .unzip();
    assert_eq!(write_znodes(&mut state, timer, ops), expected);
    assert_eq!(state.prefix_usage(KeySpace::ZooKeeper, b"/team").keys, 4);

    let containers = (0..1_100).map(|number| create(&format!("/team/{number}"), 4_000, Container));
    assert_eq!(write_znodes(&mut state, timer, containers.collect()).last(), Some(&false));
    assert_within_reserve(&state, KeySpace::ZooKeeper, "/team");
    let delete = ZnodeOp::Delete { path: "/team/a".into(), version: -1 };
    assert_eq!(write_znodes(&mut state, timer, vec![delete, create("/other", 0, Ephemeral)]), [true, true]);

    let largest = state.largest_prefixes(KeySpace::ZooKeeper, b"/", 9);
    let names = Vec::from_iter(largest.iter().map(|(path, _)| path.to_string()));
    assert_eq!(names, ["/team", "/teammate", "/zookeeper", "/other"]);
    let sum: u64 = largest.iter().map(|(_, usage)| usage.keys).sum();
    assert_eq!(sum + 1, state.prefix_usage(KeySpace::ZooKeeper, b"").keys);
}

#[test]
fn an_import_is_refused_as_a_whole() {
    let mut state = with_quota(KeySpace::Etcd, "/a/", 0);
    must(&mut state, quota(KeySpace::ZooKeeper, "/a", 0));
    let row = EtcdKeyRow { create_revision: 1, mod_revision: 1, version: 1, ..EtcdKeyRow::default() };
    let keys = |last: &str| {
        let rows = vec![("/b/k".into(), row.clone()), (last.into(), row.clone())];
        Command::Etcd(EtcdChange::Import(EtcdImport { revision: 1, leases: Vec::new(), rows }).into())
    };
    let nodes = |last: &str| {
        let nodes = vec![("/b".into(), Default::default()), (last.into(), Default::default())];
        Command::ZooKeeper(ZooKeeperChange::Import(ZnodeImport { zxid: 1, nodes }).into())
    };
    assert!(is_refused(&mut state, keys("/a/k")) && is_refused(&mut state, nodes("/a")));
    assert!(!is_refused(&mut state, keys("/c/k")) && !is_refused(&mut state, nodes("/ab")));
}

#[test]
fn a_replica_stops_at_the_end_of_the_reserve() {
    let mut state = with_quota(KeySpace::Consul, "a/copy/team/", 1);
    let dataset = ReplicatedDataset::Prefix("a/copy/".into());
    let replica = |change: ReplicaChange| Command::Replica { dataset: dataset.clone(), change: change.into() };
    let source = ReplicaSource { datacenter: "dc2".into(), hashed: false };
    must(&mut state, replica(ReplicaChange::Start { source, overwrite: false }));
    let batch = |state: &State, index, staged, updates| {
        let (after, position) =
            (state.replicas().get(&dataset).unwrap().cursor, ReplicaPosition { cluster: Uuid::max(), index });
        replica(ReplicaChange::Apply { after, position, staged, updates })
    };
    let put = |number: u64| {
        let key = format!("a/copy/team/{number}").as_str().into();
        ReplicaUpdate::Put(ReplicaRecord::Key { key, value: vec![0; MIB].into(), flags: 0 })
    };

    let first = StagedReplicaBatch { batch: Uuid::max(), parts: 0 };
    must(&mut state, replica(ReplicaChange::Stage { staged: first, updates: (1..=6).map(put).collect() }));
    let staged = batch(&state, 1, Some(StagedReplicaBatch { parts: 1, ..first }), Vec::new());
    assert!(is_refused(&mut state, staged));

    for index in 1..=5 {
        let command = batch(&state, index, None, vec![put(index)]);
        assert_eq!(is_refused(&mut state, command), index == 5);
    }
    let deletion = ReplicaUpdate::Delete(ReplicaRecordId::Key("a/copy/team/1".into()));
    let exchange = batch(&state, 5, None, vec![deletion, put(5)]);
    must(&mut state, exchange);
    assert_eq!(state.prefix_usage(KeySpace::Consul, b"a/").keys, 4);
}

#[test]
fn a_write_visits_as_much_with_10_000_quotas_as_with_ten_and_allocates_nothing_for_them() {
    let cost = |quotas| {
        let mut state = empty();
        for number in 0..quotas {
            state
                .set_prefix_quota(KeySpace::Consul, &format!("team-{number}/").as_str().into(), Some(1 << 30))
                .unwrap();
        }
        (0..100).for_each(|number| must(&mut state, set(&format!("team-7/{number}"), "v")));
        let (command, memory) = (set("team-7/50", "w"), quorate_testkit::memory::Measurement::start());
        let visits = visits::total();
        must(&mut state, command);
        (visits::total() - visits, memory.peak())
    };
    let [without, ten, many] = [0, 10, 10_000].map(cost);
    assert!(many.0 <= ten.0 + 1 && ten.0 <= without.0 + 1, "{without:?} {ten:?} {many:?}");
    assert_eq!(many.1, without.1, "the quotas make a write allocate");
}

#[test]
fn the_largest_prefix_is_found_among_many_keys_without_visiting_them() {
    let mut state = empty();
    let row = |size| KvRow { value: vec![0; size].into(), ..KvRow::default() };
    (0..50_000).for_each(|number| state.kv.load(format!("{number}").as_str().into(), row(0)));
    (0..100).for_each(|number| state.kv.load(format!("25000x/{number}").as_str().into(), row(100)));
    let before = visits::total();
    let largest = state.largest_prefixes(KeySpace::Consul, b"", 1);
    assert!(visits::total() - before < 5_000);
    assert_eq!(largest, [("25000x/".into(), state.prefix_usage(KeySpace::Consul, b"25000x/"))]);
}

const PREFIXES: [&str; 4] = ["", "a/", "a/b/", "c/"];

fn key() -> impl Strategy<Value = String> {
    (prop::sample::select(&PREFIXES[..]), 0..3u8).prop_map(|(prefix, number)| format!("{prefix}{number}"))
}

fn command() -> impl Strategy<Value = Command> {
    let prefix = || prop::sample::select(&PREFIXES[..]);
    let edits = || vec((key(), 0..700usize).prop_map(|(key, size)| edit(&key, size)), 1..4);
    let write = prop_oneof![
        4 => (key(), 0..700usize).prop_map(|(key, size)| set(&key, &"v".repeat(size))),
        2 => key().prop_map(|key| Command::KvDelete { key: key.as_str().into(), cas: None }),
        1 => prefix().prop_map(|prefix| Command::KvDeleteTree { prefix: prefix.into() }),
        2 => (prefix(), 0..3u32).prop_map(|(prefix, versions)| rule(prefix, versions)),
        3 => edits().prop_map(|edits| FolderChange::Commit(commit("", edits, None)).into()),
        2 => (prefix(), edits()).prop_map(|(prefix, edits)| FolderChange::Commit(commit(prefix, edits, Some("d"))).into()),
        1 => prefix().prop_map(|prefix| FolderChange::Discard { prefix: prefix.into(), name: "d".into() }.into()),
        1 => (prefix(), 0..5_000u64).prop_map(|(prefix, bytes)| quota(KeySpace::Consul, prefix, bytes)),
    ];
    (write, 0..600usize).prop_map(|(command, message)| with_message(command, message))
}

fn usages(state: &State) -> [PrefixUsage; 4] {
    PREFIXES.map(|prefix| state.prefix_usage(KeySpace::Consul, prefix.as_bytes()))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, rng_seed: proptest::test_runner::RngSeed::Fixed(134), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_usage_adds_up_and_depends_only_on_the_rows(commands in vec(command(), 1..40)) {
        let mut state = empty();
        state.kv.history.bind(history::HistoryLimits { revisions: 2, ..Default::default() });
        for command in commands {
            let _ = run(&mut state, command);
            state.versions().assert_charges();
        }
        let counted = [id::KV, id::RULES, id::VERSIONS, id::STAMPS, id::DRAFTS, id::DRAFT_KEYS, id::DRAFT_BASES];
        let tables = TABLES.iter().filter(|table| counted.contains(&table.id()));
        assert_eq!(usages(&state)[0].bytes, tables.map(|table| table.footprint(&state)).sum::<u64>());
        for prefix in PREFIXES.map(str::as_bytes) {
            let children = state.largest_prefixes(KeySpace::Consul, prefix, 100);
            let sum = children.iter().fold(PrefixUsage::default(), |sum, (_, usage)| sum + *usage);
            assert_eq!(sum, state.prefix_usage(KeySpace::Consul, prefix), "{children:?}");
        }

        let (mut moved, mut relocation) = (state.clone(), HeapRelocation::default());
        while !relocation.is_done() {
            relocation.step(&mut moved, 1_000);
        }
        for other in [moved, load(rows(&state)).unwrap(), load(rows(&state).into_iter().rev()).unwrap()] {
            assert_eq!(usages(&other), usages(&state));
        }
        // A restore gives drafts another base, whose encoding can have another length.
        let after_restore = restored(empty(), &state);
        assert!(after_restore.prefix_quotas().map(|it| (it.prefix, it.limit)).eq(state.prefix_quotas().map(|it| (it.prefix, it.limit))));
        for (after, before) in usages(&after_restore).into_iter().zip(usages(&state)) {
            assert!(after.keys == before.keys && after.bytes.abs_diff(before.bytes) <= 8 * state.draft_count() as u64);
        }
    }
}
