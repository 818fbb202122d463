//! The nodes against a model of plain maps, and the cases that random operations do not reach.

mod imports;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::limits::{EPHEMERALS_ABOVE_QUOTA, LOCK_VALUE_ABOVE_QUOTA, ZNODE_EVENT_BYTES, ZNODE_EVENT_GRACE};
use crate::state::restore::RestoreStage;
use crate::state::{ClusterChange, Command, CommandEntry, STATE_FORMAT};

const TIMEOUT: Duration = Duration::from_secs(10);

/// A state with a clock.
#[derive(Clone)]
struct Cluster {
    state: State,
    now: LogTime,
}

impl Cluster {
    fn new() -> Cluster {
        let mut state = State::default();
        state.upgrade(STATE_FORMAT, true);
        Cluster { state, now: LogTime(0) }
    }

    fn run(&mut self, command: Command) -> crate::state::refusal::Result<CommandReply> {
        self.state.apply(1, &CommandEntry::new(self.now, command), &mut Vec::new()).reply
    }

    fn change(&mut self, change: ZooKeeperChange) -> ZooKeeperOutcome {
        match self.run(Command::ZooKeeper(change.into())) {
            Ok(CommandReply::ZooKeeper(outcome)) => outcome,
            other => panic!("{other:?}"),
        }
    }

    fn try_open(&mut self, session: i64) -> ZooKeeperOutcome {
        self.change(ZooKeeperChange::Open(handshake(session), SessionQuota { client: "c".into(), sessions: 3 }))
    }

    fn open(&mut self, session: i64) -> Uuid {
        timer(self.try_open(session))
    }

    fn send(
        &mut self,
        timer: Uuid,
        credentials: &ZooKeeperCredentials,
        request: ZnodeWriteRequest,
    ) -> ZooKeeperOutcome {
        self.change(ZooKeeperChange::Write(ZnodeWriteBatch {
            timer,
            time: 7,
            credentials: credentials.clone(),
            requests: vec![request],
        }))
    }

    fn write_as(
        &mut self,
        timer: Uuid,
        credentials: &ZooKeeperCredentials,
        ops: Vec<ZnodeOp>,
    ) -> Result<Vec<ZnodeOpResult>, FailedZnodeOp> {
        match self.send(timer, credentials, ZnodeWriteRequest::Ops(ops)) {
            ZooKeeperOutcome::Written(mut written) => written.remove(0).result,
            other => panic!("{other:?}"),
        }
    }

    fn write(&mut self, timer: Uuid, op: ZnodeOp) -> Result<(), ZooKeeperErrorCode> {
        self.write_as(timer, &ZooKeeperCredentials::default(), vec![op]).map(drop).map_err(|failure| failure.code)
    }

    fn paths(&self) -> Vec<String> {
        let all = self.state.zookeeper.nodes.rows.prefix(b"", None).map(|(key, _)| path::of(key));
        Vec::from_iter(BTreeSet::from_iter(all.filter(|path| !path::SYSTEM.contains(&path.as_str()))))
    }

    fn reload(&mut self) {
        let mut loader = State::loader();
        self.state.rows(&mut |row| loader.row(row).unwrap());
        self.state = loader.finish().unwrap();
    }

    fn restore(&mut self, backup: &State) {
        let mut parts = Vec::new();
        backup.backup().pack(&mut |part| parts.push(part));
        let seal = RestoreStage::Seal { parts: parts.len() as u32 };
        let parts = (0..).zip(parts).map(|(number, rows)| RestoreStage::Part { number, rows });
        for stage in
            [RestoreStage::Begin { foreign: false }].into_iter().chain(parts).chain([seal, RestoreStage::Switch])
        {
            assert_eq!(self.run(Command::Restore { id: Uuid::max(), stage }), Ok(CommandReply::Done(true)));
        }
    }
}

fn handshake(session: i64) -> SessionHandshake {
    SessionHandshake { session, password: [1; 32], timeout: TIMEOUT, zxid: 0 }
}

fn timer(outcome: ZooKeeperOutcome) -> Uuid {
    match outcome {
        ZooKeeperOutcome::Connected(session) => session.timer(),
        other => panic!("{other:?}"),
    }
}

fn create(path: &str, mode: CreateMode) -> ZnodeOp {
    sized(path, mode, 0)
}

fn sized(path: &str, mode: CreateMode, size: usize) -> ZnodeOp {
    ZnodeOp::Create {
        path: path.into(),
        data: Some(vec![0; size].into()),
        acl: ZnodeAcl::default(),
        mode,
        is_sequential: false,
    }
}

fn delete(path: &str) -> ZnodeOp {
    ZnodeOp::Delete { path: path.into(), version: -1 }
}

fn set(path: &str, size: usize) -> ZnodeOp {
    ZnodeOp::SetData { path: path.into(), data: Some(vec![0; size].into()), version: -1 }
}

/// Stats that are counted one by one, and the number of creations below each node.
#[derive(Clone)]
struct Model {
    zxid: u64,
    nodes: BTreeMap<String, (ZnodeStat, u64)>,
    events: Vec<(ZnodeEventKind, String)>,
}

impl Model {
    fn parent(&mut self, path: &str) -> (String, Result<&mut (ZnodeStat, u64), ZooKeeperErrorCode>) {
        let parent = path[..path.rfind('/').unwrap().max(1)].to_owned();
        (parent.clone(), self.nodes.get_mut(&parent).ok_or(ZooKeeperErrorCode::NoNode))
    }

    fn count_child(&mut self, path: &str, kind: ZnodeEventKind) {
        let zxid = self.zxid + 1;
        let (parent, row) = self.parent(path);
        let (stat, created) = row.unwrap();
        (stat.cversion, stat.pzxid) = (stat.cversion + 1, zxid);
        stat.children = if kind == ZnodeEventKind::Created { stat.children + 1 } else { stat.children - 1 };
        *created += u64::from(kind == ZnodeEventKind::Created);
        self.events.extend([(kind, path.into()), (ZnodeEventKind::Children, parent)]);
    }

    fn versioned(&mut self, path: &str, version: i32) -> Result<&mut ZnodeStat, ZooKeeperErrorCode> {
        let (stat, _) = self.nodes.get_mut(path).ok_or(ZooKeeperErrorCode::NoNode)?;
        if version == -1 || version == stat.version { Ok(stat) } else { Err(ZooKeeperErrorCode::BadVersion) }
    }

    fn apply(&mut self, session: i64, op: &ZnodeOp) -> Result<ZnodeOpResult, ZooKeeperErrorCode> {
        let zxid = self.zxid + 1;
        match op {
            ZnodeOp::Create { path, mode, is_sequential, .. } => {
                let (parent, created) = *self.parent(path).1?;
                let path = if *is_sequential { format!("{path}{created:010}") } else { path.clone() };
                match () {
                    () if self.nodes.contains_key(&path) => return Err(ZooKeeperErrorCode::NodeExists),
                    () if parent.ephemeral_owner != 0 => return Err(ZooKeeperErrorCode::NoChildrenForEphemerals),
                    () => self.count_child(&path, ZnodeEventKind::Created),
                }
                let ephemeral_owner = if *mode == CreateMode::Ephemeral { session } else { 0 };
                let stat = ZnodeStat {
                    czxid: zxid,
                    mzxid: zxid,
                    pzxid: zxid,
                    ctime: 7,
                    mtime: 7,
                    ephemeral_owner,
                    ..ZnodeStat::default()
                };
                self.nodes.insert(path.clone(), (stat, 0));
                Ok(ZnodeOpResult::Created(path, stat))
            }
            ZnodeOp::Delete { path, version } if self.versioned(path, *version)?.children > 0 => {
                Err(ZooKeeperErrorCode::NotEmpty)
            }
            ZnodeOp::Delete { path, .. } => {
                self.nodes.remove(path);
                self.count_child(path, ZnodeEventKind::Deleted);
                Ok(ZnodeOpResult::Done)
            }
            ZnodeOp::SetData { path, version, .. } => {
                let stat = self.versioned(path, *version)?;
                (stat.version, stat.mzxid, stat.mtime, stat.data_length) = (stat.version + 1, zxid, 7, 1);
                let changed = ZnodeOpResult::Changed(*stat);
                self.events.push((ZnodeEventKind::Changed, path.clone()));
                Ok(changed)
            }
            ZnodeOp::Check { path, version } => self.versioned(path, *version).map(|_| ZnodeOpResult::Done),
            ZnodeOp::SetAcl { .. } | ZnodeOp::Refused(_) => unreachable!(),
        }
    }
}

fn op() -> impl Strategy<Value = ZnodeOp> {
    // `a.` and `a0` sort just before and after the descendants of `a`.
    let path = || vec(prop::sample::select(&["/a", "/a0", "/a."][..]), 1..4).prop_map(|names| names.concat());
    let mode = prop::sample::select(&[CreateMode::Persistent, CreateMode::Persistent, CreateMode::Ephemeral][..]);
    prop_oneof![
        4 => (path(), mode, prop::bool::weighted(0.2))
            .prop_map(|(path, mode, is_sequential)| ZnodeOp::Create { path, data: None, acl: ZnodeAcl::default(), mode, is_sequential }),
        2 => (path(), -1..2).prop_map(|(path, version)| ZnodeOp::Delete { path, version }),
        2 => (path(), -1..2).prop_map(|(path, version)| ZnodeOp::SetData { path, data: Some("v".into()), version }),
        1 => (path(), -1..2).prop_map(|(path, version)| ZnodeOp::Check { path, version }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, rng_seed: proptest::test_runner::RngSeed::Fixed(58), ..ProptestConfig::default() })]

    #[test]
    fn results_stats_and_events_are_those_of_a_model(writes in vec(prop_oneof![3 => vec(op(), 1), 1 => vec(op(), 0..4)], 1..80)) {
        let mut cluster = Cluster::new();
        let session = cluster.open(5);
        let root = cluster.state.zookeeper.get("/").unwrap().stat();
        let mut model = Model { zxid: 0, nodes: BTreeMap::from([("/".into(), (root, 0))]), events: Vec::new() };
        for ops in writes {
            let (mut next, before) = (Model { events: Vec::new(), ..model.clone() }, model.zxid);
            let apply = |(op, operation)| next.apply(5, op).map_err(|code| FailedZnodeOp { operation, code });
            let expected: Result<Vec<_>, _> = ops.iter().zip(0..).map(apply).collect();
            prop_assert_eq!(&cluster.write_as(session, &ZooKeeperCredentials::default(), ops), &expected);
            model.events.clear();
            if expected.is_ok() {
                model = Model { zxid: before + u64::from(!next.events.is_empty()), ..next };
            }
            let namespace = cluster.state.zookeeper();
            let events = namespace.events_after(before).unwrap().map(|event| (event.kind, event.path.to_string()));
            prop_assert_eq!((namespace.zxid(), &Vec::from_iter(events)), (model.zxid, &model.events));
        }
        cluster.reload();
        let namespace = cluster.state.zookeeper();
        for (path, (stat, _)) in model.nodes.iter().skip(1) {
            let below = Vec::from_iter(model.nodes.keys().filter_map(|other| other.strip_prefix(&format!("{path}/"))));
            let names = Vec::from_iter(below.iter().filter(|name| !name.contains('/')).map(|name| name.as_bytes()));
            let children = namespace.children(path);
            prop_assert_eq!((namespace.get(path).unwrap().stat(), namespace.descendants(path)), (*stat, below.len()));
            prop_assert_eq!(Vec::from_iter(children.after("").map(|(name, _)| name)), names);
        }
        prop_assert_eq!(namespace.descendants("/"), model.nodes.len() + 2);

        let lasting = model.nodes.iter().skip(1).filter(|(_, (stat, _))| stat.ephemeral_owner == 0);
        let lasting = Vec::from_iter(lasting.map(|(path, _)| path.clone()));
        cluster.send(session, &ZooKeeperCredentials::default(), ZnodeWriteRequest::Close);
        prop_assert_eq!(cluster.state.zookeeper.zxid(), model.zxid + u64::from(lasting.len() + 1 < model.nodes.len()));
        prop_assert_eq!(cluster.paths(), lasting);
    }
}

#[test]
fn only_the_newest_connection_of_a_session_can_write_or_expire() {
    let mut cluster = Cluster::new();
    let old = cluster.open(5);
    cluster.write(old, create("/e", CreateMode::Ephemeral)).unwrap();
    for wrong in [
        SessionHandshake { password: [2; 32], ..handshake(5) },
        SessionHandshake { zxid: 2, ..handshake(5) },
        handshake(6),
    ] {
        assert_eq!(cluster.change(ZooKeeperChange::Resume(wrong)), ZooKeeperOutcome::Expired);
    }
    cluster.write(old, set("/e", 1)).expect("a wrong password does not disturb the connection");

    let new = timer(cluster.change(ZooKeeperChange::Resume(handshake(5))));
    assert_eq!(
        cluster.send(old, &ZooKeeperCredentials::default(), ZnodeWriteRequest::Ops(vec![delete("/e")])),
        ZooKeeperOutcome::Expired
    );
    assert_eq!(cluster.change(ZooKeeperChange::Expire { timer: old, term: 1 }), ZooKeeperOutcome::Expired);
    assert_eq!(cluster.change(ZooKeeperChange::Expire { timer: new, term: 2 }), ZooKeeperOutcome::Expired);
    assert_eq!(cluster.paths(), ["/e"]);
    cluster.change(ZooKeeperChange::Expire { timer: new, term: 1 });
    assert_eq!(cluster.paths(), [""; 0]);
}

#[test]
fn a_client_has_a_quota_of_sessions() {
    let mut cluster = Cluster::new();
    let [first, ..] = [1, 2, 3].map(|id| cluster.open(id));
    cluster.change(ZooKeeperChange::Resume(handshake(2)));
    cluster.reload();
    assert_eq!(cluster.try_open(4), ZooKeeperOutcome::TooManySessions);
    cluster.send(first, &ZooKeeperCredentials::default(), ZnodeWriteRequest::Close);
    cluster.open(4);
}

#[test]
fn a_path_can_be_longer_than_a_key_from_version_13_on() {
    let path = format!("/{}", "a".repeat(crate::limits::MAX_ZNODE_PATH - 1));
    for (version, expected) in [(12, Err(ZooKeeperErrorCode::BadArguments)), (13, Ok(()))] {
        let mut cluster = Cluster { state: State::default(), now: LogTime(0) };
        cluster.state.upgrade(version, true);
        let session = cluster.open(5);
        assert_eq!(cluster.write(session, create(&path, CreateMode::Ephemeral)).map(drop), expected);
    }
}

#[test]
fn bad_paths_and_the_nodes_of_the_system_are_refused() {
    let mut cluster = Cluster::new();
    let session = cluster.open(5);
    for path in [
        "",
        "a",
        "//a",
        "/.",
        "/..",
        "/a\0b",
        "/\u{7f}",
        "/\u{1f600}",
        &format!("/{}", "a".repeat(crate::limits::MAX_ZNODE_PATH)),
    ] {
        for op in [create(path, CreateMode::Persistent), delete(path), set(path, 0)] {
            assert_eq!(cluster.write(session, op), Err(ZooKeeperErrorCode::BadArguments), "{path:?}");
        }
    }
    for path in path::SYSTEM {
        assert_eq!(cluster.write(session, delete(path)), Err(ZooKeeperErrorCode::BadArguments));
    }
    assert_eq!(cluster.write(session, create("/", CreateMode::Persistent)), Err(ZooKeeperErrorCode::NodeExists));
    assert_eq!(
        cluster.write(session, create("/zookeeper/quota/a", CreateMode::Persistent)),
        Err(ZooKeeperErrorCode::Unimplemented)
    );
    let superuser = ZooKeeperCredentials { is_superuser: true, ..ZooKeeperCredentials::default() };
    assert!(cluster.write_as(session, &superuser, vec![set(path::CONFIG, 1)]).is_err());
}

#[test]
fn access_lists_apply_to_addresses_and_identities() {
    let identity = |scheme: &str, id: &str| ZooKeeperIdentity { scheme: scheme.into(), id: id.into() };
    let grant = |permission: ZnodePermission, scheme, id| ZnodeAclEntry {
        permissions: permission as i32,
        identity: identity(scheme, id),
    };
    let user =
        ZooKeeperCredentials { identities: vec![identity("digest", "u:hash")], ..ZooKeeperCredentials::default() };
    let near = ZooKeeperCredentials { address: Some([10, 1, 2, 3].into()), ..ZooKeeperCredentials::default() };
    let sent = ZnodeAcl::from(vec![
        grant(ZnodePermission::Create, "auth", ""),
        grant(ZnodePermission::Write, "ip", "10.1.0.9/16"),
    ]);
    assert_eq!((sent.resolve(&near, 999), sent.resolve(&user, 30)), (None, None));
    for invalid in [
        grant(ZnodePermission::Read, "sasl", ""),
        grant(ZnodePermission::Read, "ip", "x"),
        grant(ZnodePermission::Read, "digest", "u"),
    ] {
        assert_eq!(ZnodeAcl::from(vec![invalid]).resolve(&user, 999), None);
    }
    let acl = sent.resolve(&user, 999).unwrap();
    assert_eq!(acl.redacted().grants()[0].identity.id, "u:x");

    let mut cluster = Cluster::new();
    let session = cluster.open(5);
    cluster.write(session, create("/a", CreateMode::Persistent)).unwrap();
    cluster.write(session, ZnodeOp::SetAcl { path: "/a".into(), acl, version: 0 }).unwrap();
    let mut may = |credentials, op| cluster.write_as(session, credentials, vec![op]).is_ok();
    assert_eq!([may(&near, set("/a", 1)), may(&user, set("/a", 1))], [true, false]);
    assert_eq!(
        [may(&near, create("/a/b", CreateMode::Persistent)), may(&user, create("/a/b", CreateMode::Persistent))],
        [false, true]
    );
    let superuser = ZooKeeperCredentials { is_superuser: true, ..ZooKeeperCredentials::default() };
    assert_eq!([may(&user, delete("/a/b")), may(&superuser, delete("/a/b"))], [false, true]);
}

#[test]
fn containers_that_had_a_child_and_nodes_after_their_ttl_are_reaped() {
    let mut cluster = Cluster::new();
    let session = cluster.open(5);
    let nodes = [
        ("/new", CreateMode::Container),
        ("/used", CreateMode::Container),
        ("/used/c", CreateMode::Ttl(50)),
        ("/t", CreateMode::Ttl(100)),
    ];
    nodes.into_iter().for_each(|(path, mode)| cluster.write(session, create(path, mode)).unwrap());
    let reaped_at = |cluster: &mut Cluster, time| {
        cluster.now = LogTime(time);
        cluster.reload();
        cluster.change(ZooKeeperChange::Reap);
        cluster.paths()
    };
    assert_eq!(reaped_at(&mut cluster, 49).len(), 4);
    assert_eq!(reaped_at(&mut cluster, 50), ["/new", "/t", "/used"]);
    cluster.write(session, set("/t", 0)).unwrap();
    assert_eq!(reaped_at(&mut cluster, 149), ["/new", "/t"]);
    assert_eq!(reaped_at(&mut cluster, 150), ["/new"]);
}

#[test]
fn a_full_cluster_still_has_locks() {
    let mut cluster = Cluster::new();
    let session = cluster.open(5);
    cluster.write(session, sized("/a", CreateMode::Persistent, 9)).unwrap();
    cluster
        .run(Command::Cluster(ClusterChange::Configure {
            enforce_agent_tokens: None,
            lock_delay: None,
            quota: Some(1),
        }))
        .unwrap();
    let session = cluster.open(6);
    for op in [
        create("/b", CreateMode::Persistent),
        set("/a", 10),
        sized("/e", CreateMode::Ephemeral, LOCK_VALUE_ABOVE_QUOTA + 1),
    ] {
        assert_eq!(cluster.write(session, op), Err(ZooKeeperErrorCode::QuotaExceeded));
    }
    for op in [
        set("/a", 9),
        create("/c", CreateMode::Container),
        sized("/c/e", CreateMode::Ephemeral, LOCK_VALUE_ABOVE_QUOTA),
        delete("/a"),
    ] {
        cluster.write(session, op).unwrap();
    }
    let many =
        Vec::from_iter((0..EPHEMERALS_ABOVE_QUOTA).map(|number| create(&format!("/{number}"), CreateMode::Ephemeral)));
    let refused = cluster.write_as(session, &ZooKeeperCredentials::default(), many).unwrap_err();
    assert_eq!(
        refused,
        FailedZnodeOp { operation: EPHEMERALS_ABOVE_QUOTA as u32 - 1, code: ZooKeeperErrorCode::QuotaExceeded }
    );
}

#[test]
fn a_restore_ends_all_sessions_and_opens_none_while_a_client_may_rely_on_one() {
    let mut cluster = Cluster::new();
    let session = cluster.open(5);
    for op in [create("/a", CreateMode::Persistent), create("/a/lock", CreateMode::Ephemeral)] {
        cluster.write(session, op).unwrap();
    }
    let backup = cluster.state.clone();
    (0..5).for_each(|_| cluster.write(session, set("/a", 1)).unwrap());
    let seen = cluster.state.zookeeper.zxid();

    cluster.now = LogTime(1_000);
    cluster.restore(&backup);
    let (namespace, saved) = (cluster.state.zookeeper(), backup.zookeeper.get("/a").unwrap().stat());
    assert!(namespace.zxid() > seen && namespace.events_after(seen).is_none());
    assert_eq!(
        namespace.get("/a").unwrap().stat(),
        ZnodeStat { children: 0, cversion: 2, pzxid: namespace.zxid(), ..saved }
    );
    assert_eq!(cluster.change(ZooKeeperChange::Resume(handshake(5))), ZooKeeperOutcome::Expired);

    // A second restore does not shorten the delay.
    cluster.now = LogTime(2_000);
    cluster.restore(&Cluster::new().state);
    cluster.now = LogTime(999) + TIMEOUT * 7 / 6;
    assert_eq!(cluster.try_open(6), ZooKeeperOutcome::Delayed);
    assert!(cluster.state.delays_zookeeper() && cluster.state.next_due().is_some(), "the leader lets that time pass");
    cluster.now = LogTime(1_000) + TIMEOUT * 7 / 6;
    let session = cluster.open(6);
    cluster.write(session, create("/a", CreateMode::Persistent)).unwrap();

    cluster.state.recover().unwrap();
    cluster.now = cluster.now + TIMEOUT * 2;
    assert_eq!(cluster.try_open(7), ZooKeeperOutcome::Delayed, "the lost servers may have opened longer sessions");
}

#[test]
fn a_condemned_session_keeps_its_nodes_and_cannot_be_resumed() {
    let mut cluster = Cluster::new();
    let old = cluster.open(5);
    let resumed = timer(cluster.change(ZooKeeperChange::Resume(handshake(5))));
    assert_eq!(
        cluster.change(ZooKeeperChange::Condemn(old)),
        ZooKeeperOutcome::Expired,
        "another connection can have another token"
    );
    cluster.write(resumed, create("/a", CreateMode::Ephemeral)).unwrap();
    cluster.change(ZooKeeperChange::Condemn(resumed));
    cluster.reload();
    assert_eq!(cluster.change(ZooKeeperChange::Resume(handshake(5))), ZooKeeperOutcome::Expired);
    assert_eq!(cluster.paths(), ["/a"]);
}

#[test]
fn an_import_keeps_stats_and_counters_and_is_done_whole_or_not_at_all() {
    let mut cluster = Cluster::new();
    let node = Znode {
        data: Some(Bytes::from("v").into()),
        czxid: 3,
        mzxid: 8,
        pzxid: 9,
        version: 2,
        created: 41,
        ..Znode::default()
    };
    let import = |paths: &[&str]| {
        ZooKeeperChange::Import(ZnodeImport {
            zxid: 9,
            nodes: paths.iter().map(|path| ((*path).into(), node.clone())).collect(),
        })
    };
    for refused in [&["/a", "/b/c"][..], &["/a", "/a"], &["/zookeeper"], &["a"]] {
        assert!(cluster.run(Command::ZooKeeper(import(refused).into())).is_err());
        assert_eq!(cluster.state.zookeeper.counts().nodes, 0);
    }
    assert_eq!(cluster.change(import(&["/", "/a", "/a/b"])), ZooKeeperOutcome::Done { zxid: 10, has_more: false });
    assert_eq!(
        cluster.state.zookeeper.get("/a").unwrap().stat(),
        ZnodeStat { children: 1, cversion: 81, ..node.stat() }
    );

    let session = cluster.open(5);
    let next = ZnodeOp::Create {
        path: "/a/".into(),
        data: None,
        acl: ZnodeAcl::default(),
        mode: CreateMode::Persistent,
        is_sequential: true,
    };
    cluster.write(session, next).unwrap();
    assert_eq!(cluster.paths(), ["/a", "/a/0000000041", "/a/b"]);
}

#[test]
fn a_burst_of_events_is_kept_for_a_while_and_forgotten_ones_are_never_taken_for_none() {
    let mut events = RecentZnodeEvents::default();
    let path = Key::from(&vec![b'a'; ZNODE_EVENT_BYTES / 2][..]);
    let mut add = |zxid, now| {
        events.extend(
            [ZnodeEvent { zxid, kind: ZnodeEventKind::Changed, path: path.clone(), acl: ZnodeAcl::default() }]
                .into_iter(),
            now,
        );
        [0, 1, 2].map(|zxid| events.after(zxid, 0).map(Iterator::count))
    };
    assert_eq!([1, 2, 3].map(|zxid| add(zxid, LogTime(0)))[2], [Some(3), Some(2), Some(1)]);
    assert_eq!(add(4, LogTime(0) + ZNODE_EVENT_GRACE), [None, None, Some(2)]);
}

#[test]
fn events_count_the_access_list_that_they_share_once() {
    let mut cluster = Cluster::new();
    let session = cluster.open(5);
    let grant =
        |id: String| ZnodeAclEntry { permissions: 31, identity: ZooKeeperIdentity { scheme: "digest".into(), id } };
    let acl = ZnodeAcl::from(vec![ZnodeAclEntry::everybody(31), grant("u".repeat(60_000))]);
    cluster.write(session, ZnodeOp::SetAcl { path: "/".into(), acl, version: -1 }).unwrap();
    cluster.write_as(session, &ZooKeeperCredentials::default(), vec![set("/", 0); 300]).unwrap();
    cluster.now = LogTime(60_000);
    cluster.write(session, set("/", 0)).unwrap();
    assert_eq!(cluster.state.zookeeper.events_after(0).map(Iterator::count), Some(301));
}
