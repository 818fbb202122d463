//! What a cancelled import leaves of the nodes that the cluster had.

use super::*;
use crate::state::migration::{
    self, MigratedKeyOrZnode, MigrationAction, MigrationProgress, MigrationProtocol, MigrationTransaction,
};

impl Cluster {
    fn migrate(&mut self, root: &str, action: MigrationAction) -> crate::state::refusal::Result<CommandReply> {
        let change = migration::MigrationChange {
            protocol: MigrationProtocol::ZooKeeper,
            root: root.into(),
            importer: Uuid::max(),
            action,
        };
        self.run(Command::Migration(change.into()))
    }

    fn begin_import(&mut self, root: &str, local: &[&str]) -> crate::state::refusal::Result<CommandReply> {
        let local = local.iter().map(|path| path.to_string()).collect();
        self.migrate(
            root,
            MigrationAction::Begin { source: String::new(), excluded: Vec::new(), local, leases: Vec::new() },
        )
    }

    fn apply(&mut self, root: &str, batch: u64, paths: &[&str], record: Option<MigratedKeyOrZnode>) {
        let updates = paths.iter().map(|path| (Key::from(*path), record.clone())).collect();
        let transactions = vec![MigrationTransaction { revision: None, updates }];
        let progress = MigrationProgress { position: Some(90), ..MigrationProgress::default() };
        assert_eq!(
            self.migrate(root, MigrationAction::Apply { batch, transactions, progress }),
            Ok(CommandReply::Done(true))
        );
    }

    /// The first batch. Its nodes differ in all that a client can see.
    fn copy(&mut self, root: &str, paths: &[&str]) {
        let data = Some(Bytes::from("source").into());
        let acl = ZnodeAcl::from(vec![ZnodeAclEntry::everybody(7)]);
        let node = Znode { data, acl, czxid: 80, mzxid: 90, ctime: 1, mtime: 2, version: 3, ..Znode::default() };
        self.apply(root, 0, paths, Some(MigratedKeyOrZnode::Node(Znode { aversion: 4, ..node })));
    }

    fn cancel(&mut self, root: &str, paths: &[&str]) {
        self.apply(root, 1, paths, None);
        assert_eq!(self.migrate(root, MigrationAction::Cancel), Ok(CommandReply::Done(true)));
    }

    /// All nodes, without the counters that only rise.
    fn contents(&self) -> Vec<(String, Znode)> {
        let content =
            |(key, node): (&Key, &Arc<Znode>)| (path::of(key), Znode { created: 0, pzxid: 0, ..Znode::clone(node) });
        self.state.zookeeper.nodes.rows.prefix(b"", None).map(content).collect()
    }
}

#[test]
fn a_cancellation_puts_back_the_shared_nodes_also_after_a_restart_and_a_restore() {
    let mut cluster = Cluster::new();
    let session = cluster.open(5);
    for op in [
        create("/a", CreateMode::Persistent),
        sized("/a/b", CreateMode::Persistent, 3),
        create("/a/b/own", CreateMode::Persistent),
    ] {
        cluster.write(session, op).unwrap();
    }
    let before = cluster.contents();
    assert_eq!(cluster.begin_import("/", &["/a/b/own"]), Ok(CommandReply::Done(true)));
    cluster.copy("/", &["/", "/a", "/a/b", "/a/b/copy"]);
    cluster.reload();
    let mut restored = cluster.clone();
    restored.restore(&cluster.state);
    let take_over = migration::MigrationChange {
        protocol: MigrationProtocol::ZooKeeper,
        root: "/".into(),
        importer: Uuid::nil(),
        action: MigrationAction::TakeOver(Uuid::max()),
    };
    restored.run(Command::Migration(take_over.into())).unwrap();
    restored.apply("/", 0, &[], None);
    // The importer need not name the shared nodes.
    for (mut cluster, deleted) in [(cluster, &["/a/b/copy", "/a/b", "/a", "/"][..]), (restored, &["/a/b/copy"][..])] {
        assert_ne!(cluster.contents()[0], before[0]);
        cluster.cancel("/", deleted);
        assert_eq!((cluster.contents(), cluster.state.originals.len()), (before.clone(), 0));
    }
}

#[test]
fn a_shared_leaf_is_never_deleted_and_its_watchers_hear_that_it_is_back() {
    let mut cluster = Cluster::new();
    let session = cluster.open(5);
    cluster.write(session, create("/kafka", CreateMode::Persistent)).unwrap();
    let before = cluster.contents();
    cluster.begin_import("/kafka", &[]).unwrap();
    cluster.copy("/kafka", &["/kafka"]);
    let seen = cluster.state.zookeeper.zxid();
    cluster.cancel("/kafka", &["/kafka"]);
    let events = cluster.state.zookeeper.events_after(seen).unwrap().map(|event| event.kind);
    assert_eq!((Vec::from_iter(events), cluster.contents()), (vec![ZnodeEventKind::Changed], before));
    cluster.write(session, ZnodeOp::SetData { path: "/kafka".into(), data: None, version: 0 }).unwrap();
}

#[test]
fn the_root_of_an_unused_key_space_gets_its_open_access_list_back() {
    let mut cluster = Cluster::new();
    cluster.begin_import("/", &[]).unwrap();
    cluster.copy("/", &["/"]);
    cluster.cancel("/", &["/"]);
    let root = cluster.state.zookeeper.get("/").unwrap();
    assert_eq!((&root.acl, root.data_length()), (&ZnodeAcl::default(), 0));
}

#[test]
fn a_cancellation_deletes_the_ancestors_that_only_its_import_has_needed() {
    let mut cluster = Cluster::new();
    let session = cluster.open(5);
    cluster.write(session, create("/own", CreateMode::Persistent)).unwrap();
    cluster.begin_import("/own/a/b/root", &[]).unwrap();
    cluster.copy("/own/a/b/root", &["/own", "/own/a", "/own/a/b", "/own/a/b/root"]);
    let left = |change: &dyn Fn(&mut Cluster)| {
        let mut cluster = cluster.clone();
        change(&mut cluster);
        cluster.cancel("/own/a/b/root", &["/own/a/b/root"]);
        cluster.paths()
    };
    assert_eq!(left(&|_| {}), ["/own"]);
    assert_eq!(left(&|it| it.write(session, set("/own/a", 1)).unwrap()), ["/own", "/own/a"]);
    let child = create("/own/a/c", CreateMode::Persistent);
    assert_eq!(left(&|it| it.write(session, child.clone()).unwrap()), ["/own", "/own/a", "/own/a/c"]);
    assert_eq!(left(&|it| drop(it.begin_import("/own/a/other", &[]))), ["/own", "/own/a"]);
}

#[test]
fn a_cutover_forgets_the_saved_nodes_and_version_10_saves_none() {
    for (version, saved) in [(10, 0), (STATE_FORMAT, 1)] {
        let mut cluster = Cluster { state: State::default(), now: LogTime(0) };
        cluster.state.upgrade(version, true);
        let session = cluster.open(5);
        cluster.write(session, create("/a", CreateMode::Persistent)).unwrap();
        cluster.begin_import("/a", &[]).unwrap();
        cluster.copy("/a", &["/a"]);
        assert_eq!(cluster.state.originals.len(), saved);
        assert_eq!(cluster.migrate("/a", MigrationAction::Cutover { writes: 0 }), Ok(CommandReply::Done(true)));
        assert_eq!((cluster.state.originals.len(), cluster.state.zookeeper.get("/a").unwrap().version), (0, 3));
    }
}

#[test]
fn an_import_does_not_begin_on_a_lock_and_its_copy_knows_no_session_of_the_source() {
    let mut cluster = Cluster::new();
    let session = cluster.open(5);
    cluster.write(session, create("/lock", CreateMode::Ephemeral)).unwrap();
    assert!(matches!(cluster.begin_import("/lock", &[]), Err(reason) if reason.to_string().contains("conflicts")));

    cluster.begin_import("/a", &[]).unwrap();
    let held = Znode { kind: ZnodeKind::Ephemeral(6), ..Znode::default() };
    cluster.apply("/a", 0, &["/a"], Some(MigratedKeyOrZnode::Node(held)));
    assert_eq!(cluster.change(ZooKeeperChange::Resume(handshake(6))), ZooKeeperOutcome::Expired);
    assert_eq!(cluster.write(session, create("/a/lock", CreateMode::Ephemeral)), Err(ZooKeeperErrorCode::NoAuth));
}
