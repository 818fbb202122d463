//! No entry lets a table or a response grow without a bound, and none stops the servers.

use std::time::Duration;

use super::*;
use crate::limits::{
    INCIDENTS_PER_CLIENT, MAX_KEY, MAX_NAME, MAX_REPORT_ERROR, MAX_VALUE_CEILING, MIN_QUOTA_MARGIN,
    TRANSIENT_TABLE_BYTES,
};
use crate::state::folder::{AuthorStamp, FolderChange, RolloutReport};
use crate::state::txn::{CatalogVerb, KvVerb, TxnOperation};

const A: Uuid = Uuid::from_u128(0xa);
const B: Uuid = Uuid::from_u128(0xb);

fn apply(state: &mut State, command: Command) -> Result<CommandReply, Refusal> {
    state.apply(1, &entry(command), &mut Vec::new()).reply
}

fn session(id: Uuid) -> Command {
    Command::SessionCreate { id, session: Session { node: "n".into(), ..Session::default() } }
}

fn lock(key: &str, session: Uuid) -> Command {
    Command::LockQueue { lock: key.into(), session, wait: Duration::from_secs(9) }
}

/// A cluster of the last version without the bounds, with the session [`A`].
fn released() -> State {
    let mut state = State::default();
    state.upgrade(9, false);
    apply(&mut state, register("n")).unwrap();
    apply(&mut state, session(A)).unwrap();
    state
}

/// Fills a table up to the smallest ceiling with large values.
fn overfilled(write: impl Fn(u64, &str) -> Command) -> State {
    let mut state = released();
    let value = "x".repeat(MAX_VALUE_CEILING);
    for number in 0..MIN_QUOTA_MARGIN / MAX_VALUE_CEILING as u64 {
        apply(&mut state, write(number, &value)).unwrap();
    }
    let quota = ClusterChange::Configure { enforce_agent_tokens: None, lock_delay: None, quota: Some(1) };
    apply(&mut state, Command::Cluster(quota)).unwrap();
    state
}

#[test]
fn a_table_at_its_ceiling_only_shrinks_and_stops_no_other() {
    let mut state = overfilled(|number, value| set(&number.to_string(), value));
    apply(&mut state, lock("old", A)).unwrap();
    state.upgrade(10, false);
    assert!(matches!(apply(&mut state, lock("new", A)), Err(Refusal::QuotaExceeded { .. })));
    for command in [session(B), register("m"), Command::KvDelete { key: "0".into(), cas: None }, lock("new", A)] {
        apply(&mut state, command).unwrap();
    }
}

#[test]
fn at_the_ceiling_an_ephemeral_node_gets_the_error_of_its_protocol() {
    use zookeeper::{
        CreateMode, SessionHandshake, Znode, ZnodeImport, ZnodeOp, ZnodeWriteBatch, ZnodeWriteRequest, ZooKeeperChange,
        ZooKeeperErrorCode, ZooKeeperOutcome,
    };
    let command = |change: ZooKeeperChange| Command::ZooKeeper(change.into());
    let mut state = overfilled(|number, value| {
        let node = Znode { data: Some(bytes::Bytes::from(value.to_owned()).into()), ..Znode::default() };
        command(ZooKeeperChange::Import(ZnodeImport { zxid: 1, nodes: vec![(format!("/{number}"), node)] }))
    });
    let handshake = SessionHandshake { session: 1, password: [0; 32], timeout: Duration::from_secs(9), zxid: 0 };
    apply(&mut state, command(ZooKeeperChange::Open(handshake, SessionQuota { client: String::new(), sessions: 1 })))
        .unwrap();
    let timer = state.zookeeper().sessions().next().unwrap().timer();
    for (version, expected) in [(9, None), (10, Some(ZooKeeperErrorCode::QuotaExceeded))] {
        state.upgrade(version, false);
        let acl = Default::default();
        let create =
            ZnodeOp::Create { path: "/e".into(), data: None, acl, mode: CreateMode::Ephemeral, is_sequential: true };
        let batch = ZnodeWriteBatch {
            timer,
            time: 0,
            credentials: Default::default(),
            requests: vec![ZnodeWriteRequest::Ops(vec![create])],
        };
        let reply = apply(&mut state, command(ZooKeeperChange::Write(batch)));
        let Ok(CommandReply::ZooKeeper(ZooKeeperOutcome::Written(written))) = reply else { panic!("{reply:?}") };
        assert_eq!(written[0].result.as_ref().err().map(|failure| failure.code), expected);
    }
}

#[test]
fn long_keys_fill_neither_the_tombstones_nor_the_reports() {
    let report = |prefix: &str| {
        let report = Some(RolloutReport { error: "e".repeat(MAX_REPORT_ERROR), ..RolloutReport::default() });
        Command::from(FolderChange::Report { prefix: prefix.into(), host: "h".into(), report })
    };
    let mut state = released();
    for number in 0..TRANSIENT_TABLE_BYTES / MAX_KEY as u64 {
        state.kv.tombstones.bury(Key::from(&*format!("{number:04}").repeat(MAX_KEY / 4)), 1, LogTime(0));
    }
    for number in 0..TRANSIENT_TABLE_BYTES / MAX_REPORT_ERROR as u64 {
        apply(&mut state, report(&number.to_string())).unwrap();
    }
    assert!(state.kv.tombstones.rows.bytes() > TRANSIENT_TABLE_BYTES);
    state.upgrade(10, false);
    assert_eq!(apply(&mut state, report(&"p".repeat(MAX_NAME + 1))), Err(Refusal::NoSpaceForLongName));
    apply(&mut state, report("short")).unwrap();
    assert_eq!(state.reports(b"short").next().unwrap().1.report.error.len(), MAX_NAME);
    assert!(state.kv.tombstones.rows.bytes() <= TRANSIENT_TABLE_BYTES && state.kv.tombstones.floor() > 0);
}

#[test]
fn a_flood_of_dropouts_displaces_only_those_of_its_own_client() {
    let drop_out = |state: &mut State, client: &str, host: usize| {
        for report in [Some(RolloutReport::default()), None] {
            let report = Command::from(FolderChange::Report { prefix: client.into(), host: host.to_string(), report });
            apply(
                state,
                report.annotated(AuthorStamp { author: client.into(), ..AuthorStamp::default() }, None).unwrap(),
            )
            .unwrap();
        }
    };
    let mut state = released();
    apply(&mut state, set("before/key", "")).unwrap();
    drop_out(&mut state, "before", 0);
    state.upgrade(10, false);
    apply(&mut state, set("quiet/key", "")).unwrap();
    apply(&mut state, set("flood/key", "")).unwrap();
    drop_out(&mut state, "quiet", 0);
    (0..=INCIDENTS_PER_CLIENT).for_each(|host| drop_out(&mut state, "flood", host));
    assert_eq!(
        Vec::from_iter(state.failed_rollouts()),
        [(Key::from("flood"), INCIDENTS_PER_CLIENT), (Key::from("quiet"), 1)]
    );
    assert_eq!(state.rollout(&Key::from("flood"), 2)[0].host, "1");
}

#[test]
fn every_verb_that_returns_a_row_counts_its_size() {
    let mut state = released();
    let large = "x".repeat(10_000);
    let service =
        catalog::Service { id: "s".into(), name: "s".into(), tags: vec![large.clone()], ..Default::default() };
    let check = catalog::Check { id: "c".into(), output: large.clone(), ..Default::default() };
    let on_catalog = |verb| {
        vec![
            TxnOperation::Service { node: "n".into(), service: service.clone(), verb },
            TxnOperation::Check { node: "n".into(), check: check.clone(), verb },
        ]
    };
    apply(&mut state, set("k", &large)).unwrap();
    apply(&mut state, Command::Txn(on_catalog(CatalogVerb::Set))).unwrap();
    let on_key =
        [KvVerb::Get, KvVerb::GetOrEmpty, KvVerb::GetTree].map(|verb| TxnOperation::Kv { key: "k".into(), verb });
    let ranges = TxnOperation::GetRanges(vec![etcd::KeyRange::prefix(b"")]);
    for (number, read) in on_catalog(CatalogVerb::Get).into_iter().chain(on_key).chain([ranges]).enumerate() {
        assert_eq!(state.returned_bytes(&vec![read; 3], usize::MAX) / large.len(), 3, "read {number}");
    }
}

/// No command is known to do this, so the test plays one.
#[test]
fn a_command_that_fails_after_it_has_granted_and_freed_a_lock_stops_no_server() {
    let mut state = released();
    for command in [session(B), lock("l", A), lock("l", B)] {
        apply(&mut state, command).unwrap();
    }
    let mut touched = Vec::new();
    state.revision += 1;
    let mut step = CommandExecution::new(state.revision, 1, LogTime(0), &mut touched);
    step.grant(&"l".into()).unwrap();
    state.kv.let_go(&"l".into(), &mut step);
    assert_eq!(state.conclude(Err(Refusal::EmptyKey), &mut step), Err(Refusal::PartlyApplied));
    assert!(load(rows(&state)).unwrap() == state);

    let time = state.next_due().unwrap();
    state.apply(1, &CommandEntry { time, ..entry(Command::LockPass) }, &mut Vec::new());
    assert_eq!(state.kv.get(b"l").unwrap().holder, Some(LockHolder { session: B, fence: step.revision + 1 }));
}
